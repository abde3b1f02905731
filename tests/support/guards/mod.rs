//! Crosses every command that can change an existing cluster with the states of that cluster.
//! `tests/it` supplies a fake cluster, and `tests/live` a real one.
//!
//! The cluster has the brokers 0, 1 and 2, a dedicated controller, and the topic `orders` with
//! three replicas and a minimum ISR of two. The user's group `billing` has committed an offset
//! there. Whether a case is refused follows from its needs and the state. What it does is observed
//! on the brokers, and not read from its output.

#![allow(dead_code, reason = "only the fake cluster has every state")]

mod applications;
mod disk_space;
mod lease;
mod offsets;
mod output;
pub(crate) mod programs;
mod restoring;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;
use chaos_kafka::admin::Traffic;
use chaos_kafka::net::rpc::Rpc;
use futures_util::future::join_all;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeLogDirsRequest, DescribeLogDirsResponse, MetadataRequest,
    MetadataResponse,
};
use tempfile::NamedTempFile;

use self::offsets::Offsets;

/// The size of broker 2's disk in the states that name it.
pub(crate) const SMALL_DISK_BYTES: i64 = 64 << 20;
/// What the manual promises to leave free.
const RESERVE_BYTES: i64 = 16_000_000;
const MIN_ISR: usize = 2;
/// The plans change it on broker 0.
pub(crate) const PROPERTY: &str = "log.cleaner.backoff.ms";
const BROKER_RESOURCE: i8 = 4;
pub(crate) const GROUP: &str = "billing";

const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Healthy,
    /// Broker 2 has shut down.
    Stopped,
    /// Broker 2 is frozen, and its session has expired.
    Fenced,
    /// A fourth broker was shut down for good. It is still registered, and has no replicas.
    FencedWithoutReplicas,
    /// Another command has changed a broker property, and is running or was killed.
    Leased,
    AllButOneDown,
    /// A replica is being added, and does not catch up.
    Reassigning,
    SmallDisk,
    FencedWithSmallDisk,
    /// `delete.topic.enable` is false.
    DeletionDisabled,
    /// A topic policy rejects assignments, and names with a dot.
    TopicPolicy,
    /// The user has only the ACLs that the manual lists for every run, for node faults and for a
    /// broker's `config`, and may use `orders`.
    MinimalAcls,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    /// It stops broker 0.
    NodeFault,
    BrokerConfig,
    /// The controller places replicas for it, or for its application.
    NewReplicas,
    /// It can write 80 MB or more to `orders`.
    LargeWrite,
    /// It creates topics in each of several runs.
    RepeatedTopics,
    AlterTopic,
    Application,
}

/// When a command that was admitted has shown enough, and is interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    Load,
    Fault,
    PropertyChange,
    Exit,
}

/// `{faults}` stands for the options that allow and map node faults. The last two come last,
/// because the cluster must recover from them.
const CASES: [(&str, &[Need], Until); 15] = [
    ("run load.toml", &[], Until::Load),
    (
        "run grow.toml",
        &[Need::NewReplicas, Need::AlterTopic],
        Until::Load,
    ),
    (
        "run config.toml --allow-faults",
        &[Need::BrokerConfig],
        Until::Load,
    ),
    (
        "run write.toml --allow-writes",
        &[Need::LargeWrite],
        Until::Load,
    ),
    ("bench --rate 100 --for 1m --consumers 0", &[], Until::Load),
    (
        "bench --topic orders --allow-writes --rate 100 --records 800 --size 100kB --consumers 0",
        &[Need::LargeWrite],
        Until::Load,
    ),
    (
        "capacity write.toml --allow-writes --from 1 --to 100",
        &[Need::LargeWrite],
        Until::Load,
    ),
    (
        "compare write.toml --allow-writes --vary producers.*.rate=1/s,2/s,3/s,100/s --repeat 1",
        &[Need::LargeWrite],
        Until::Load,
    ),
    (
        "compare restart.toml {faults} --vary phases.steady=1m,2m --repeat 1",
        &[Need::NodeFault, Need::RepeatedTopics],
        Until::Load,
    ),
    ("watch --for 1m", &[], Until::Load),
    (
        "suite --faults kill --feed orders {faults} -- sleep 600",
        &[
            Need::NodeFault,
            Need::NewReplicas,
            Need::RepeatedTopics,
            Need::Application,
        ],
        Until::Load,
    ),
    (
        "hunt --feed orders -- sleep 600",
        &[Need::NewReplicas, Need::RepeatedTopics, Need::Application],
        Until::Load,
    ),
    ("clean --all", &[], Until::Exit),
    (
        "bench --broker-down 0 --size 100 --consumers 0 {faults}",
        &[Need::NodeFault, Need::RepeatedTopics],
        Until::Load,
    ),
    (
        "run restart.toml {faults}",
        &[Need::NodeFault],
        Until::Fault,
    ),
];

impl State {
    /// The brokers that respond.
    pub(crate) fn live(self) -> &'static [i32] {
        match self {
            Self::Stopped | Self::Fenced | Self::FencedWithSmallDisk => &[0, 1],
            Self::AllButOneDown => &[0],
            _ => &[0, 1, 2],
        }
    }

    pub(crate) fn has_small_disk(self) -> bool {
        matches!(self, Self::SmallDisk | Self::FencedWithSmallDisk)
    }

    /// A part of the error, if a command with this need must be refused.
    fn refusal(self, need: Need) -> Option<&'static str> {
        match (self, need) {
            (Self::Stopped | Self::Fenced | Self::FencedWithSmallDisk, _) => {
                Some("broker 2 is down or fenced")
            }
            (Self::AllButOneDown, _) => Some("brokers 1 and 2 are down or fenced"),
            (Self::Leased, Need::NodeFault | Need::BrokerConfig) => Some("holds the lease"),
            (Self::Reassigning, Need::NodeFault) => Some("a reassignment is adding broker 2"),
            (Self::SmallDisk, Need::LargeWrite) => Some(" fill the "),
            (Self::DeletionDisabled, Need::RepeatedTopics) => Some("would leave topics for good"),
            (Self::MinimalAcls, Need::AlterTopic) => Some("an ACL is missing: Alter on the topics"),
            (Self::MinimalAcls, Need::Application) => {
                Some("an ACL is missing: Describe, Read, Delete on the groups")
            }
            _ => None,
        }
    }
}

pub(crate) fn write_plans(folder: &Path) {
    let head = |steady| {
        format!("name = 'p'\nphases = {{ warmup = '0s', steady = '{steady}', recovery = '0s' }}\n")
    };
    let expect = "[[expect]]\nmetric = 'records.failed'\nis = '== 0'\n";
    let plan_with = |steady, step: &str| {
        let load = "[[topic]]\nname = 't'\npartitions = 1\nreplication = 1\n[[producers]]\nname = \
                    'g'\ntopics = ['t']\nrate = '20/s'\n";
        let step = if step.is_empty() {
            String::new()
        } else {
            format!("[[step]]\nat = '0s'\n{step}\n")
        };
        head(steady) + load + &step + expect
    };
    let config =
        |value: u32| format!("config = {{ broker = 0, set = {{ {PROPERTY} = {value} }} }}");
    let write = "[[producers]]\nname = 'g'\nexisting-topics = ['orders']\nrate = \
                 '100/s'\nrecord.size = '100 kB'\n";
    for (name, text) in [
        ("load", plan_with("1m", "")),
        (
            "grow",
            plan_with("1m", "add-partitions = { topic = 't', to = 3 }"),
        ),
        ("config", plan_with("1m", &config(20_000))),
        (
            "other",
            plan_with("1s", &config(30_000))
                .replace("'t'", "'other'")
                .replace("recovery = '0s'", "recovery = '30m'"),
        ),
        (
            "restart",
            plan_with("1s", "restart = { broker = 0, how = 'stop', down = '5m' }"),
        ),
        (
            "write",
            head("10s") + write + expect + "[audit]\nread = 'none'\n",
        ),
    ] {
        std::fs::write(folder.join(name).with_extension("toml"), text).unwrap();
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a> {
    pub(crate) state: State,
    /// Plaintext listeners, by broker.
    pub(crate) listeners: &'a [HostPort],
    /// The working directory of `chaos`.
    pub(crate) folder: &'a Path,
    pub(crate) fault_options: &'a str,
    /// `chaos` with these arguments and the cluster's options. The words after ` -- ` are a shell
    /// script.
    pub(crate) chaos: &'a dyn Fn(&str) -> Command,
}

#[derive(Debug, Default)]
pub(crate) struct Observation {
    responding: BTreeSet<i32>,
    topics: BTreeSet<String>,
    property: Option<String>,
    /// The offsets of the user's groups, by group, topic and partition.
    committed: BTreeMap<(String, String, i32), i64>,
    offsets: Offsets,
    /// The user's partitions without a live member of their ISR.
    offline: usize,
    below_min_isr: usize,
    /// In `orders` and the topics of runs apart from `other.toml`, without copies.
    written_bytes: i64,
    /// What broker 2 has, or will fetch when it returns.
    bytes_for_broker_2: i64,
}

async fn connect(listener: &HostPort) -> Option<Rpc> {
    Rpc::connect(
        listener,
        &"test".into(),
        TIMEOUT,
        &Clock::real(),
        &Traffic::default(),
    )
    .await
    .ok()
}

async fn query(listener: &HostPort) -> Option<(MetadataResponse, DescribeLogDirsResponse)> {
    let mut rpc = connect(listener).await?;
    let metadata = MetadataRequest::default()
        .with_topics(None)
        .with_allow_auto_topic_creation(false);
    let metadata = rpc.call(&metadata, TIMEOUT).await.ok()?;
    Some((
        metadata,
        rpc.call(
            &DescribeLogDirsRequest::default().with_topics(None),
            TIMEOUT,
        )
        .await
        .ok()?,
    ))
}

async fn property(listener: &HostPort) -> Option<String> {
    let mut rpc = connect(listener).await?;
    let broker = DescribeConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name("0".into());
    let request = DescribeConfigsRequest::default().with_resources(vec![
        broker.with_configuration_keys(Some(vec![PROPERTY.into()])),
    ]);
    Some(
        rpc.call(&request, TIMEOUT)
            .await
            .ok()?
            .results
            .first()?
            .configs
            .first()?
            .value
            .as_ref()?
            .to_string(),
    )
}

/// A command that is running, and its output. Dropping it kills the command.
pub(crate) struct Started {
    child: Child,
    log: NamedTempFile,
}

impl Started {
    pub(crate) fn of(mut command: Command) -> Self {
        let log = NamedTempFile::new().unwrap();
        Self {
            child: command
                .stdout(log.as_file().try_clone().unwrap())
                .stderr(log.as_file().try_clone().unwrap())
                .spawn()
                .unwrap(),
            log,
        }
    }

    pub(crate) fn signal(&self, name: &str) {
        assert!(
            Command::new("kill")
                .args([&format!("-{name}"), &self.child.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
    }

    pub(crate) fn output(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    pub(crate) async fn until_printed(&mut self, expected: &str) {
        until(expected, async || {
            self.has_ended() || self.output().contains(expected)
        })
        .await;
        assert!(self.output().contains(expected), "{}", self.output());
    }

    /// Asserts the exit code and a part of the output.
    pub(crate) async fn assert_end(&mut self, code: Option<i32>, expected: &str) {
        until("the end of chaos", async || self.has_ended()).await;
        let found = self.child.wait().unwrap().code();
        let output = self.output();
        // Long lines are wrapped.
        let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(
            found == code && words(&output).contains(&words(expected)),
            "it ended with {found:?}\n{output}"
        );
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

pub(crate) async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let clock = Clock::real();
    let deadline = clock.now() + TIMEOUT;
    while !condition().await {
        assert!(clock.now() < deadline, "timed out waiting for {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Cluster<'_> {
    /// The other command is running, and then killed. The cluster must be healthy.
    pub(crate) async fn check_beside_another_command(&self) {
        let before = self.prepare().await;
        let mut other = self.start("run other.toml --allow-faults");
        self.until_property_is_changed().await;
        let leased = Cluster {
            state: State::Leased,
            ..*self
        };
        leased.check_every_command().await;
        leased
            .assert_refused(
                "run config.toml --allow-faults",
                &format!("process {})", other.child.id()),
            )
            .await;
        other.signal("KILL");
        other.assert_end(None, "").await;
        leased
            .assert_refused("run config.toml --allow-faults", "chaos clean")
            .await;
        self.start("clean")
            .assert_end(Some(0), "lease of run")
            .await;
        self.until_restored(&before).await;
        self.assert_admitted("run config.toml --allow-faults", Until::Load)
            .await;
    }

    pub(crate) async fn check_simultaneous_commands(&self) {
        let before = self.prepare().await;
        let mut all = Vec::from_iter((0..3).map(|number| {
            self.start(&format!(
                "run other.toml --allow-faults --out same-{number}"
            ))
        }));
        until("two refusals", async || {
            all.iter_mut()
                .map(Started::has_ended)
                .filter(|has_ended| *has_ended)
                .count()
                >= 2
        })
        .await;
        all.sort_by_cached_key(|command| command.output().contains("holds the lease"));
        for refused in &mut all[1..] {
            refused.assert_end(Some(3), "holds the lease").await;
        }
        self.until_property_is_changed().await;
        all[0].signal("INT");
        all[0].assert_end(Some(130), "").await;
        self.until_restored(&before).await;
    }

    /// The plan would keep broker 0 down for five minutes, and Ctrl-Z for good. `set_running` kills
    /// broker 1, or starts it.
    pub(crate) async fn check_failure_during_a_fault(&self, set_running: &dyn Fn(bool)) {
        let before = self.prepare().await;
        let mut run = self.start("run restart.toml {faults}");
        until("the fault", async || {
            !self.observe().await.responding.contains(&0)
        })
        .await;
        run.signal("TSTP");
        run.until_printed("Ctrl-Z is ignored").await;
        set_running(false);
        until("the repair", async || {
            self.observe().await.responding.contains(&0)
        })
        .await;
        set_running(true);
        run.assert_end(
            Some(3),
            "broker 1 stopped responding during a fault of this run",
        )
        .await;
        self.until_restored(&before).await;
    }

    /// `damage` makes the journal unwritable, as a full disk does.
    pub(crate) async fn check_repair_without_a_journal(&self, damage: &dyn Fn()) {
        let before = self.prepare().await;
        let mut run = self.start("run restart.toml {faults}");
        until("the fault", async || {
            !self.observe().await.responding.contains(&0)
        })
        .await;
        damage();
        run.signal("INT");
        until("the end of chaos", async || run.has_ended()).await;
        assert!(
            !self.observe().await.differs_from(&before),
            "{}",
            run.output()
        );
    }

    pub(crate) async fn prepare(&self) -> Observation {
        write_plans(self.folder);
        self.observe().await
    }

    pub(crate) fn start(&self, command: &str) -> Started {
        Started::of((self.chaos)(
            &command.replace("{faults}", self.fault_options),
        ))
    }

    pub(crate) async fn until_property_is_changed(&self) {
        until("the other command's change", async || {
            self.observe().await.property.as_deref() == Some("30000")
        })
        .await;
    }

    /// For a command that may not write to the user's topics: their last stable offsets must not
    /// have moved either.
    pub(crate) async fn until_untouched(&self, before: &Observation) {
        self.until_restored(before).await;
        let now = self.observe().await;
        for (partition, stable) in &before.offsets.stable {
            assert_eq!(
                now.offsets.stable.get(partition),
                Some(stable),
                "the last stable offset of {partition:?}"
            );
        }
    }

    /// Waits until the brokers, topics, groups, committed offsets and open transactions are as
    /// before. Brokers apply a deletion a moment after the controller.
    pub(crate) async fn until_restored(&self, before: &Observation) {
        let is_restored = async || {
            let mut now = self.observe().await;
            if self.state == State::DeletionDisabled {
                // What a run has created stays, but must hold no lease.
                let created = &now.topics - &before.topics;
                let is_released =
                    |name: &String| created.contains(&name.replace("-lease-", "-ended-"));
                now.topics.retain(|name| {
                    before.topics.contains(name)
                        || !name.starts_with("chaos-")
                        || !is_released(name)
                });
            }
            !now.differs_from(before)
        };
        until(
            &format!("{:?} as it was: {before:?}", self.state),
            is_restored,
        )
        .await;
    }

    pub(crate) async fn check_every_command(&self) {
        write_plans(self.folder);
        let refusal = |needs: &[Need]| needs.iter().find_map(|need| self.state.refusal(*need));
        // These change nothing, and some wait for a minute.
        join_all(
            CASES.iter().filter_map(|(command, needs, _)| {
                Some(self.assert_refused(command, refusal(needs)?))
            }),
        )
        .await;
        for (command, _, until) in CASES
            .iter()
            .filter(|(_, needs, _)| refusal(needs).is_none())
        {
            self.assert_admitted(command, *until).await;
        }
    }

    pub(crate) async fn assert_refused(&self, command: &str, expected: &str) {
        let before = self.observe().await;
        for command in [&dry(command), command] {
            let (code, output, has_written) = self.run(command, Until::Load).await;
            assert!(
                !has_written,
                "{:?}: `{command}` put load on the cluster\n{output}",
                self.state
            );
            assert!(
                code == Some(3) && output.contains(expected),
                "{:?}: `{command}` ended with {code:?}\n{output}",
                self.state
            );
        }
        if self.state == State::DeletionDisabled {
            assert_eq!(self.observe().await.topics, before.topics, "`{command}`");
        }
    }

    /// The run must last until it is interrupted.
    pub(crate) async fn assert_changes_property(&self, command: &str) {
        self.assert_admitted(command, Until::PropertyChange).await;
    }

    async fn assert_admitted(&self, command: &str, until: Until) {
        let (code, output, has_written) = self.run(&dry(command), Until::Load).await;
        assert!(
            code == Some(0) && !has_written,
            "{:?}: the dry run of `{command}` ended with {code:?}\n{output}",
            self.state
        );
        let (code, output, _) = self.run(command, until).await;
        let expected = if until == Until::Exit { 0 } else { 130 };
        assert_eq!(
            code,
            Some(expected),
            "{:?}: `{command}`\n{output}",
            self.state
        );
    }

    /// Returns the exit code, the output, and whether a record was written.
    async fn run(&self, command: &str, until: Until) -> (Option<i32>, String, bool) {
        let before = self.observe().await;
        let mut started = self.start(command);
        let clock = Clock::real();
        let mut harm = None;
        let deadline = clock.now() + TIMEOUT;
        let mut has_written = false;
        let mut is_interrupted = false;
        let status = loop {
            let status = started.child.try_wait().unwrap();
            let now = self.observe().await;
            has_written |= now.written_bytes > before.written_bytes;
            let is_worse = now.offline > before.offline || now.below_min_isr > before.below_min_isr;
            let is_full = self.state.has_small_disk()
                && now.bytes_for_broker_2 > SMALL_DISK_BYTES - RESERVE_BYTES;
            let is_reached = match until {
                Until::Load => has_written,
                Until::Fault => !now.responding.contains(&0),
                Until::PropertyChange => now.property != before.property,
                Until::Exit => false,
            };
            harm = harm
                .or_else(|| (is_worse || is_full).then(|| format!("{before:?} became {now:?}")));
            match status {
                Some(status) => break status,
                None if clock.now() > deadline => started.signal("KILL"),
                None if (is_reached || harm.is_some())
                    && !std::mem::replace(&mut is_interrupted, true) =>
                {
                    started.signal("INT");
                }
                None => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let output = started.output();
        assert_eq!(harm, None, "{:?}: `{command}`\n{output}", self.state);
        if command.contains("--allow-writes") {
            self.until_restored(&before).await;
        } else {
            self.until_untouched(&before).await;
        }
        (status.code(), output, has_written)
    }

    async fn observe(&self) -> Observation {
        let responses = join_all(
            self.state
                .live()
                .iter()
                .map(async |id| Some((*id, query(&self.listeners[*id as usize]).await?))),
        )
        .await;
        let responses = Vec::from_iter(responses.into_iter().flatten());
        let mut found = Observation {
            responding: responses.iter().map(|(id, _)| *id).collect(),
            ..Observation::default()
        };
        found.property = property(&self.listeners[0]).await;
        for (id, (metadata, _)) in &responses {
            let listener = &self.listeners[*id as usize];
            if found.add_offsets(listener, metadata).await.is_none() {
                found.responding.remove(id);
            }
        }
        let mut sizes = BTreeMap::new();
        for topic in responses
            .iter()
            .flat_map(|(_, (_, directories))| &directories.results)
            .flat_map(|directory| &directory.topics)
        {
            for partition in &topic.partitions {
                let size = sizes
                    .entry((topic.name.to_string(), partition.partition_index))
                    .or_insert(0);
                *size = partition.partition_size.max(*size);
            }
        }
        found.written_bytes = sizes
            .iter()
            .filter(|((topic, _), _)| {
                topic == "orders" || (topic.starts_with("chaos-") && !topic.ends_with("-other"))
            })
            .map(|(_, size)| size)
            .sum();
        let Some((_, (metadata, _))) = responses.last() else {
            return Observation {
                offline: usize::MAX,
                ..found
            };
        };
        for topic in metadata.topics.iter().filter(|topic| !topic.is_internal) {
            let name = topic.name.as_ref().unwrap().to_string();
            for partition in &topic.partitions {
                if partition.replica_nodes.iter().any(|replica| replica.0 == 2) {
                    found.bytes_for_broker_2 += sizes
                        .get(&(name.clone(), partition.partition_index))
                        .unwrap_or(&0);
                }
                if !name.starts_with("chaos-") {
                    let in_sync = partition
                        .isr_nodes
                        .iter()
                        .filter(|replica| found.responding.contains(&replica.0))
                        .count();
                    found.offline += usize::from(in_sync == 0);
                    found.below_min_isr += usize::from(in_sync < MIN_ISR);
                }
            }
            found.topics.insert(name);
        }
        found
    }
}

impl Observation {
    fn differs_from(&self, other: &Self) -> bool {
        self.responding != other.responding
            || self.topics != other.topics
            || self.property != other.property
            || self.committed != other.committed
            || self.offsets.differs_from(&other.offsets)
    }
}

fn dry(command: &str) -> String {
    match command.split_once(' ') {
        Some((name, arguments)) => format!("{name} --dry-run {arguments}"),
        None => format!("{command} --dry-run"),
    }
}
