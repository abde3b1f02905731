//! Crosses every command that can change an existing cluster with the states of that cluster. `tests/it` supplies a fake cluster, and
//! `tests/live` a real one.
//!
//! The cluster has the brokers 0, 1 and 2, a dedicated controller, and the topic `orders` with three replicas and a minimum ISR of two.
//! Whether a case is refused follows from its needs and the state. What it does is observed on the brokers, and not read from its output.

#![allow(dead_code, reason = "only the fake cluster has every state")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use kafka_chaos::clock::Clock;
use kafka_chaos::ids::HostPort;
use kafka_chaos::kafka::admin::Traffic;
use kafka_chaos::kafka::net::rpc::Rpc;
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, MetadataRequest, MetadataResponse};

/// The size of broker 2's disk in the states that name it.
pub(crate) const SMALL_DISK_BYTES: i64 = 64 << 20;
/// What the manual promises to leave free.
const RESERVE_BYTES: i64 = 16_000_000;
const MIN_ISR: usize = 2;

const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Healthy,
    /// Broker 2 has shut down.
    Stopped,
    /// Broker 2 is frozen, and its session has expired.
    Fenced,
    /// A fourth broker is fenced, and has no replicas.
    FencedWithoutReplicas,
    AllButOneDown,
    /// A replica is being added, and does not catch up.
    Reassigning,
    SmallDisk,
    FencedWithSmallDisk,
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
}

/// When a command that was admitted has shown enough, and is interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    Load,
    Fault,
    Exit,
}

/// `{faults}` stands for the options that allow and map node faults. The last two come last, because the cluster must recover from them.
const CASES: [(&str, &[Need], Until); 15] = [
    ("run load.toml", &[], Until::Load),
    ("run grow.toml", &[Need::NewReplicas], Until::Load),
    ("run config.toml --allow-faults", &[Need::BrokerConfig], Until::Load),
    ("run write.toml --allow-writes", &[Need::LargeWrite], Until::Load),
    ("bench --rate 100 --for 1m --consumers 0", &[], Until::Load),
    ("bench --topic orders --allow-writes --rate 100 --records 800 --size 100kB --consumers 0", &[Need::LargeWrite], Until::Load),
    ("capacity write.toml --allow-writes --from 1 --to 100", &[Need::LargeWrite], Until::Load),
    ("compare write.toml --allow-writes --vary producers.*.rate=1/s,2/s,3/s,100/s --repeat 1", &[Need::LargeWrite], Until::Load),
    ("compare restart.toml {faults} --vary phases.steady=1m,2m --repeat 1", &[Need::NodeFault], Until::Load),
    ("watch --for 1m", &[], Until::Load),
    ("suite --faults kill --feed orders {faults} -- sleep 600", &[Need::NodeFault, Need::NewReplicas], Until::Load),
    ("hunt --feed orders -- sleep 600", &[Need::NewReplicas], Until::Load),
    ("clean --all", &[], Until::Exit),
    ("bench --broker-down 0 --size 100 --consumers 0 {faults}", &[Need::NodeFault], Until::Load),
    ("run restart.toml {faults}", &[Need::NodeFault], Until::Fault),
];

impl State {
    /// The brokers that respond.
    pub(crate) fn live(self) -> &'static [i32] {
        match self {
            Self::Healthy | Self::FencedWithoutReplicas | Self::Reassigning | Self::SmallDisk => &[0, 1, 2],
            Self::Stopped | Self::Fenced | Self::FencedWithSmallDisk => &[0, 1],
            Self::AllButOneDown => &[0],
        }
    }

    pub(crate) fn has_small_disk(self) -> bool {
        matches!(self, Self::SmallDisk | Self::FencedWithSmallDisk)
    }

    /// A part of the error, if a command with this need must be refused.
    fn refusal(self, need: Need) -> Option<&'static str> {
        match (self, need) {
            (Self::Stopped | Self::Fenced | Self::FencedWithSmallDisk, _) => Some("broker 2 is down or fenced"),
            (Self::AllButOneDown, _) => Some("brokers 1 and 2 are down or fenced"),
            (Self::FencedWithoutReplicas, Need::LargeWrite) => None,
            (Self::FencedWithoutReplicas, _) => Some("broker 3 is down or fenced"),
            (Self::Reassigning, Need::NodeFault) => Some("is under-replicated"),
            (Self::SmallDisk, Need::LargeWrite) => Some(" fill the "),
            (Self::Healthy | Self::Reassigning | Self::SmallDisk, _) => None,
        }
    }
}

fn write_plans(folder: &Path) {
    let head = |steady| format!("name = 'p'\nphases = {{ warmup = '0s', steady = '{steady}', recovery = '0s' }}\n");
    let expect = "[[expect]]\nmetric = 'records.failed'\nis = '== 0'\n";
    let own = |steady, step: &str| {
        let load = "[[topic]]\nname = 't'\npartitions = 1\nreplication = 1\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = '20/s'\n";
        let step = if step.is_empty() { String::new() } else { format!("[[step]]\nat = '0s'\n{step}\n") };
        head(steady) + load + &step + expect
    };
    let write = "[[producers]]\nname = 'g'\nexisting-topics = ['orders']\nrate = '100/s'\nrecord.size = '100 kB'\n";
    for (name, text) in [
        ("load", own("1m", "")),
        ("grow", own("1m", "add-partitions = { topic = 't', to = 3 }")),
        ("config", own("1m", "config = { broker = 0, set = { log.cleaner.backoff.ms = 20000 } }")),
        ("restart", own("1s", "restart = { broker = 0, how = 'stop', down = '5m' }")),
        ("write", head("10s") + write + expect + "[audit]\nread = 'none'\n"),
    ] {
        std::fs::write(folder.join(name).with_extension("toml"), text).unwrap();
    }
}

pub(crate) struct Cluster<'a> {
    pub(crate) state: State,
    /// Plaintext listeners, by broker.
    pub(crate) listeners: &'a [HostPort],
    /// The working directory of `chaos`.
    pub(crate) folder: &'a Path,
    pub(crate) fault_options: &'a str,
    /// `chaos` with these arguments and the cluster's options. The words after ` -- ` are a shell script.
    pub(crate) chaos: &'a dyn Fn(&str) -> Command,
}

#[derive(Debug, Default)]
struct Observation {
    responding: BTreeSet<i32>,
    topics: BTreeSet<String>,
    /// The user's partitions without a live member of their ISR.
    offline: usize,
    below_min_isr: usize,
    /// In `orders` and the topics of runs, without copies.
    written_bytes: i64,
    /// What broker 2 has, or will fetch when it returns.
    bytes_for_broker_2: i64,
}

async fn query(listener: &HostPort) -> Option<(MetadataResponse, DescribeLogDirsResponse)> {
    let mut rpc = Rpc::connect(listener, &"test".into(), TIMEOUT, &Clock::real(), &Traffic::default()).await.ok()?;
    let metadata = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let metadata = rpc.call(&metadata, TIMEOUT).await.ok()?;
    Some((metadata, rpc.call(&DescribeLogDirsRequest::default().with_topics(None), TIMEOUT).await.ok()?))
}

impl Cluster<'_> {
    pub(crate) async fn check_every_command(&self) {
        write_plans(self.folder);
        let refusal = |needs: &[Need]| needs.iter().find_map(|need| self.state.refusal(*need));
        // These change nothing, and some wait for a minute.
        join_all(CASES.iter().filter_map(|(command, needs, _)| Some(self.assert_refused(command, refusal(needs)?)))).await;
        for (command, _, until) in CASES.iter().filter(|(_, needs, _)| refusal(needs).is_none()) {
            self.assert_admitted(command, *until).await;
        }
    }

    async fn assert_refused(&self, command: &str, expected: &str) {
        for command in [&dry(command), command] {
            let (code, output, has_written) = self.run(command, Until::Load).await;
            assert!(!has_written, "{:?}: `{command}` put load on the cluster\n{output}", self.state);
            assert!(code == Some(3) && output.contains(expected), "{:?}: `{command}` ended with {code:?}\n{output}", self.state);
        }
    }

    async fn assert_admitted(&self, command: &str, until: Until) {
        let (code, output, has_written) = self.run(&dry(command), Until::Load).await;
        assert!(code == Some(0) && !has_written, "{:?}: the dry run of `{command}` ended with {code:?}\n{output}", self.state);
        let (code, output, _) = self.run(command, until).await;
        let expected = if until == Until::Exit { 0 } else { 130 };
        assert_eq!(code, Some(expected), "{:?}: `{command}`\n{output}", self.state);
    }

    /// Returns the exit code, the output, and whether a record was written.
    async fn run(&self, command: &str, until: Until) -> (Option<i32>, String, bool) {
        let (before, log) = (self.observe().await, tempfile::NamedTempFile::new().unwrap());
        let mut child = (self.chaos)(&command.replace("{faults}", self.fault_options));
        let mut child = child.stdout(log.as_file().try_clone().unwrap()).stderr(log.as_file().try_clone().unwrap()).spawn().unwrap();
        let (clock, mut harm) = (Clock::real(), None);
        let (deadline, mut has_written, mut is_interrupted) = (clock.now() + TIMEOUT, false, false);
        let status = loop {
            let (status, now) = (child.try_wait().unwrap(), self.observe().await);
            has_written |= now.written_bytes > before.written_bytes;
            let is_worse = now.offline > before.offline || now.below_min_isr > before.below_min_isr;
            let is_full = self.state.has_small_disk() && now.bytes_for_broker_2 > SMALL_DISK_BYTES - RESERVE_BYTES;
            let is_reached = if until == Until::Fault { !now.responding.contains(&0) } else { until == Until::Load && has_written };
            harm = harm.or_else(|| (is_worse || is_full).then(|| format!("{before:?} became {now:?}")));
            match status {
                Some(status) => break status,
                None if clock.now() > deadline => child.kill().unwrap(),
                None if (is_reached || harm.is_some()) && !std::mem::replace(&mut is_interrupted, true) => {
                    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
                }
                None => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let output = std::fs::read_to_string(log.path()).unwrap();
        assert_eq!(harm, None, "{:?}: `{command}`\n{output}", self.state);
        // Brokers apply a deletion a moment after the controller.
        while self.observe().await.differs_from(&before) {
            assert!(clock.now() < deadline, "{:?}: `{command}` left {:?}\n{output}", self.state, self.observe().await);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        (status.code(), output, has_written)
    }

    async fn observe(&self) -> Observation {
        let responses = join_all(self.state.live().iter().map(async |id| Some((*id, query(&self.listeners[*id as usize]).await?)))).await;
        let responses = Vec::from_iter(responses.into_iter().flatten());
        let mut found = Observation { responding: responses.iter().map(|(id, _)| *id).collect(), ..Observation::default() };
        let mut sizes = BTreeMap::new();
        for topic in responses.iter().flat_map(|(_, (_, directories))| &directories.results).flat_map(|directory| &directory.topics) {
            for partition in &topic.partitions {
                let size = sizes.entry((topic.name.to_string(), partition.partition_index)).or_insert(0);
                *size = partition.partition_size.max(*size);
            }
        }
        found.written_bytes =
            sizes.iter().filter(|((topic, _), _)| topic == "orders" || topic.starts_with("chaos-")).map(|(_, size)| size).sum();
        let Some((_, (metadata, _))) = responses.last() else { return Observation { offline: usize::MAX, ..found } };
        for topic in metadata.topics.iter().filter(|topic| !topic.is_internal) {
            let name = topic.name.as_ref().unwrap().to_string();
            for partition in &topic.partitions {
                if partition.replica_nodes.iter().any(|replica| replica.0 == 2) {
                    found.bytes_for_broker_2 += sizes.get(&(name.clone(), partition.partition_index)).unwrap_or(&0);
                }
                if !name.starts_with("chaos-") {
                    let in_sync = partition.isr_nodes.iter().filter(|replica| found.responding.contains(&replica.0)).count();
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
        (&self.responding, &self.topics) != (&other.responding, &other.topics)
    }
}

fn dry(command: &str) -> String {
    command.replacen(' ', " --dry-run ", 1)
}
