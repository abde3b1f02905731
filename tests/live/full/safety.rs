//! Node faults and `chaos clean` must not harm what the run did not create.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, PartitionIndex};
use chaos_kafka::admin::{ConfigChange, NewTopic, PartitionView, Placement, Traffic};
use chaos_kafka::net::rpc::Rpc;
use kafka_protocol::messages::CreateAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::existing::plan;
use crate::existing::project::{Project, docker};
use crate::program::text;
use crate::support::{self, TIMEOUT};

/// Kafka's codes of resource types, pattern types and operations.
const TOPIC: i8 = 2;
const CLUSTER: i8 = 4;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const ALL: i8 = 2;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;

fn steps(actions: &[&str]) -> String {
    actions
        .iter()
        .map(|action| format!("[[step]]\nat = '0s'\n{action}\n"))
        .collect()
}

fn change(set: &[(&str, &str)]) -> ConfigChange {
    ConfigChange {
        set: set
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        unset: [].into(),
    }
}

impl Project {
    async fn allow_stranger(
        &self,
        (resource_type, pattern, name): (i8, i8, &'static str),
        operation: i8,
    ) {
        let acl = AclCreation::default()
            .with_resource_type(resource_type)
            .with_resource_pattern_type(pattern)
            .with_resource_name(name.into());
        let acl = acl
            .with_principal("User:stranger".into())
            .with_host("*".into())
            .with_operation(operation)
            .with_permission_type(3);
        let mut rpc = Rpc::connect(
            &self.listener(0, "OPEN"),
            &"test".into(),
            TIMEOUT,
            &Clock::real(),
            &Traffic::default(),
        )
        .await
        .unwrap();
        assert_eq!(
            rpc.call(
                &CreateAclsRequest::default().with_creations(vec![acl]),
                TIMEOUT
            )
            .await
            .unwrap()
            .results[0]
                .error_code,
            0
        );
    }

    async fn create_topic(&self, name: &str, replicas: &[i32], config: &[(&str, &str)]) {
        let placement = Placement::Assigned(vec![replicas.iter().copied().map(BrokerId).collect()]);
        self.admin()
            .create_topics(&[NewTopic {
                name: name.into(),
                placement,
                config: change(config).set,
            }])
            .await
            .unwrap();
    }

    /// Adds broker 2 to the replicas of a new topic `payments`. It does not catch up until the
    /// [`Self::throttle`] is raised.
    pub(super) async fn start_slow_reassignment(&self) {
        self.create_topic(
            "payments",
            &[0, 1],
            &[("leader.replication.throttled.replicas", "*")],
        )
        .await;
        let fill = "/opt/kafka/bin/kafka-producer-perf-test.sh --topic payments --num-records \
                    1000 --record-size 100000 --throughput -1";
        let fill = format!(
            "unset KAFKA_OPTS; {fill} --producer-props bootstrap.servers={}",
            self.listener(0, "OPEN")
        );
        docker(&["exec", &self.container(0), "sh", "-c", &fill]);
        self.throttle("1").await;
        let third = (PartitionIndex(0), [0, 1, 2].map(BrokerId).into());
        self.admin()
            .reassign(&"payments".into(), &[third])
            .await
            .unwrap();
    }

    pub(super) async fn throttle(&self, rate: &str) {
        let rate = change(&[("leader.replication.throttled.rate", rate)]);
        self.admin()
            .alter_broker_configs(BrokerId(0), &self.listener(0, "OPEN"), &rate)
            .await
            .unwrap();
    }

    pub(super) async fn is_in_sync(&self) -> bool {
        let view = self.admin().metadata(None).await.unwrap();
        view.topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .all(PartitionView::is_full)
    }

    /// The containers' start times and states. The result changes whenever a container starts.
    fn starts(&self) -> String {
        let ids = docker(&[
            "ps",
            "--all",
            "--quiet",
            "--filter",
            &format!("label=com.docker.compose.project={}", self.name),
        ]);
        docker(
            &[
                &["inspect", "--format={{.State.StartedAt}} {{.State.Status}}"],
                &Vec::from_iter(ids.lines())[..],
            ]
            .concat(),
        )
    }

    /// Brokers apply ACLs and properties a moment after the controller, so a dry run comes first.
    async fn assert_rejected(&self, arguments: &str, code: i32, expected: &str) {
        let dry_run = async || {
            text(
                &self
                    .chaos(&format!("{arguments} --dry-run"))
                    .output()
                    .unwrap(),
            )
        };
        let output = support::eventually(dry_run, |output| output.contains(expected)).await;
        assert!(output.contains(expected), "{output}");
        self.assert_run_rejected(arguments, code, expected);
    }

    fn assert_run_rejected(&self, arguments: &str, code: i32, expected: &str) {
        let output = self.chaos(arguments).output().unwrap();
        assert!(
            output.status.code() == Some(code) && text(&output).contains(expected),
            "{expected}: {}",
            text(&output)
        );
    }

    pub(super) fn clean(&self) -> String {
        let output = self.chaos("clean").output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
        text(&output)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_is_rejected_unless_every_topic_can_spare_each_broker() {
    let _turn = support::turn(3).await;
    let project = Project::start(3).await;
    let admin = project.admin();
    let starts = project.starts();
    project.start_slow_reassignment().await;

    project.write(
        "client.properties",
        &Project::properties("stranger", "pencil", "truststore.jks"),
    );
    project.write(
        "roll.toml",
        &plan(&steps(&["rolling = { down = '0s', restart = 'stop' }"])),
    );
    let roll = format!("run roll.toml --allow-faults --compose {}", project.name);
    for (resource, operation, expected) in [
        (
            (TOPIC, PREFIXED, "chaos-"),
            ALL,
            "an ACL is missing: Describe on the cluster",
        ),
        (
            (CLUSTER, LITERAL, "kafka-cluster"),
            DESCRIBE,
            "an ACL is missing: Describe on the topic orders (2 topics hidden)",
        ),
        (
            (TOPIC, LITERAL, "orders"),
            DESCRIBE,
            "an ACL is missing: Describe on the topic payments",
        ),
        (
            (TOPIC, LITERAL, "*"),
            DESCRIBE,
            "an ACL is missing: DescribeConfigs on the topic orders",
        ),
        (
            (TOPIC, LITERAL, "*"),
            DESCRIBE_CONFIGS,
            "a reassignment is adding broker 2 to payments/0",
        ),
    ] {
        project.allow_stranger(resource, operation).await;
        project.assert_rejected(&roll, 3, expected).await;
    }
    project.throttle("1000000000").await;
    assert!(
        support::eventually(
            async || project.is_in_sync().await,
            |is_in_sync| *is_in_sync
        )
        .await
    );
    project.create_topic("single", &[1], &[]).await;
    project
        .assert_rejected(
            &roll,
            3,
            "a fault on node 1 is refused: single/0 would go offline",
        )
        .await;
    admin.delete_topics(&["single".into()]).await.unwrap();
    assert_eq!(project.starts(), starts);

    // The plan has no `then`, so only the guard makes each stop wait for the broker before it.
    let results = project.results(project.spawn(&format!("{roll} --out rolled")), "rolled");
    assert!(
        results
            .rows("steps.csv")
            .iter()
            .all(|step| step["outcome"] == "done"),
        "{}",
        results.stdout
    );

    project.write(
        "both.toml",
        &plan(&steps(&["kill = { broker = 0 }", "kill = { broker = 1 }"])),
    );
    let starts = project.starts();
    project
        .assert_rejected(
            &format!("run both.toml --allow-faults --compose {}", project.name),
            3,
            "only 1 of 3 controllers would remain",
        )
        .await;
    assert_eq!(project.starts(), starts);

    // Which node has a role is known only at the step.
    let roles = steps(&[
        "kill = { broker = 'follower-of(orders/0)' }",
        "kill = { broker = 'leader-of(orders/0)' }",
    ]);
    project.write(
        "both.toml",
        &plan(&roles).replace("replication = 1", "replication = 3"),
    );
    let both = project.results(
        project.spawn(&format!(
            "run both.toml --out both --allow-faults --compose {}",
            project.name
        )),
        "both",
    );
    let kills = both.rows_with("steps.csv", "action", "kill");
    assert_eq!(
        [&kills[0]["outcome"], &kills[1]["outcome"]],
        ["done", "failed"],
        "{}",
        both.stdout
    );
    assert!(
        kills[1]["detail"].contains("only 1 of 3 controllers would remain"),
        "{kills:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_for_one_cluster_changes_another_with_the_same_ids() {
    let _turn = support::turn(2).await;
    let (named, other) = tokio::join!(Project::start(1), Project::start(1));
    let settled = async |project: &Project| {
        support::eventually(async || project.state().await, |state| state.len() == 2).await
    };
    let own_before = settled(&named).await;
    let other_before = settled(&other).await;
    let starts = other.starts();
    let actions = [
        "config = { broker = 0, set = { log.cleaner.backoff.ms = 20000 } }",
        "kill = { broker = 0 }",
        "wait = { for = '10m' }",
    ];
    named.write("kill.toml", &plan(&steps(&actions)));
    let command = |arguments: &str| format!("['docker', {arguments}, '{}'", other.container(0));
    let kill = command("'kill'");
    let start = command("'start'");
    let shell = command("'exec', '-i'");
    named.write(
        "commands.toml",
        &format!("[[node]]\nid = 0\nkill = {kill}]\nstart = {start}]\nshell = {shell}, 'sh']\n"),
    );
    named.write(
        "container.toml",
        &format!("[[node]]\nid = 0\ncontainer = '{}'\n", other.container(0)),
    );
    for mapping in [
        &format!("--compose {}", other.name),
        "--node-map container.toml",
        "--node-map commands.toml --allow-exec",
    ] {
        named.assert_run_rejected(
            &format!("run kill.toml --allow-faults {mapping}"),
            2,
            "belongs to another cluster with the same ID",
        );
    }
    named.assert_state(&own_before).await;

    let run = format!("run kill.toml --allow-faults --compose {}", named.name);
    let mapped = format!(
        "node 0 ({}): the container {}",
        named.listener(0, "CLIENT"),
        named.container(0)
    );
    assert!(text(&named.chaos(&format!("{run} --dry-run")).output().unwrap()).contains(&mapped));
    let mut killed = named.spawn(&run);
    killed.wait_for(&mapped);
    killed.wait_for("exit code 137");
    killed.signal("KILL");
    killed.end();
    let cleaned = other
        .chaos("clean")
        .env("XDG_STATE_HOME", named.folder.path())
        .output()
        .unwrap();
    assert_eq!(
        (text(&cleaned).trim(), named.starts().contains("exited")),
        ("nothing to clean", true)
    );
    assert!(
        named
            .clean()
            .contains("restoring the properties of broker 0")
    );
    named.assert_state(&own_before).await;
    other.assert_state(&other_before).await;
    assert_eq!(other.starts(), starts);
}

/// With eligible leader replicas, Kafka rejects both setting and removing a broker's
/// `min.insync.replicas`.
#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_broker_property_leaves_no_journal() {
    let _turn = support::turn(1).await;
    let project = Project::start(1).await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 2).await;
    project.write(
        "plan.toml",
        &plan(&steps(&[
            "config = { broker = 0, set = { min.insync.replicas = 2 } }",
        ])),
    );
    let results = project.results(
        project.spawn("run plan.toml --out rejected --allow-faults"),
        "rejected",
    );
    assert_eq!(
        results.step("config")["outcome"],
        "failed",
        "{}",
        results.stdout
    );
    project.assert_state(&before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_property_that_could_block_its_repair_is_rejected_and_a_dated_topic_stays() {
    let _turn = support::turn(1).await;
    let project = Project::start(1).await;
    project
        .create_topic("chaos-20261229-notes", &[0], &[])
        .await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 3).await;
    for name in [
        "max.connections.per.ip",
        "listener.name.client.max.connections",
        "max.connection.creation.rate",
    ] {
        project.write(
            "plan.toml",
            &plan(&steps(&[&format!(
                "config = {{ broker = 0, set = {{ '{name}' = 1 }} }}"
            )])),
        );
        project
            .assert_rejected("run plan.toml --allow-faults", 2, name)
            .await;
    }
    let cleaned = project.chaos("clean --all").output().unwrap();
    assert!(
        cleaned.status.success()
            && text(&cleaned).contains("nothing proves that a run created these"),
        "{}",
        text(&cleaned)
    );
    project.assert_state(&before).await;
}

/// The broker is restarted before its znode has expired, so it exits during start-up at least once.
#[tokio::test(flavor = "multi_thread")]
async fn a_killed_broker_returns_in_zookeeper_mode() {
    let _turn = support::turn(2).await;
    let project = Project::with_zookeeper().await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 3).await;
    project.write(
        "plan.toml",
        &plan(&steps(&["restart = { broker = 0, down = '0s' }"])),
    );
    let results = project.results(
        project.spawn(&format!(
            "run plan.toml --out killed --allow-faults --compose {}",
            project.name
        )),
        "killed",
    );
    assert_eq!(
        results.step("start")["outcome"],
        "done",
        "{}",
        results.stdout
    );
    let log = Command::new("docker")
        .args(["logs", &project.container(0)])
        .output()
        .unwrap();
    assert!(text(&log).contains("NodeExists"));
    project.assert_state(&before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clean_restores_the_cluster_after_a_kill_at_any_moment() {
    const MOMENTS: usize = 30;
    // A progress message of each stage, and the maximum delay of the kill after it. This reaches
    // every stage on any machine.
    const STAGES: [(&str, u32); 10] = [
        ("checking the cluster", 300),
        ("with nodes 0, 1, 2", 600),
        ("warm-up", 1_000),
        ("config", 200),
        ("pause broker 0", 300),
        ("stop broker 1", 1_500),
        ("start broker 1", 1_500),
        ("kill broker 2", 200),
        ("start broker 2", 1_500),
        ("restoring the cluster", 300),
    ];
    let _turn = support::turn(3).await;
    let project = Project::start(3).await;
    let user_change = change(&[("num.io.threads", "5")]);
    project
        .admin()
        .alter_broker_configs(BrokerId(1), &project.listener(1, "OPEN"), &user_change)
        .await
        .unwrap();
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 5).await;
    let actions = [
        "config = { broker = 'all', set = { num.io.threads = 6, log.cleaner.backoff.ms = 20000 } }",
        "pause = { broker = 0 }",
        "unpause = { broker = 0 }",
        "stop = { broker = 1 }",
        "start = { broker = 1 }",
        "kill = { broker = 2 }",
        "start = { broker = 2 }",
    ];
    project.write("plan.toml", &plan(&steps(&actions)));
    let mut random = ChaCha8Rng::seed_from_u64(7);
    let mut undone = BTreeMap::<String, u32>::new();
    for (stage, within_ms) in STAGES.into_iter().cycle().take(MOMENTS) {
        let after = Duration::from_millis((random.next_u32() % within_ms).into());
        let mut running = project.spawn(&format!(
            "run plan.toml --allow-faults --compose {}",
            project.name
        ));
        running.wait_for(stage);
        tokio::time::sleep(after).await;
        running.signal("KILL");
        running.end();
        let cleaned = project.clean();
        for line in cleaned.lines() {
            *undone
                .entry(
                    line.split_once(": ")
                        .map_or(line, |(_, action)| action)
                        .to_owned(),
                )
                .or_default() += 1;
        }
        project.assert_state(&before).await;
        assert!(
            support::eventually(
                async || project.is_in_sync().await,
                |is_in_sync| *is_in_sync
            )
            .await,
            "{stage}"
        );
        support::progress(&format!(
            "killed {after:.1?} after `{stage}`: {}",
            cleaned.lines().next().unwrap()
        ));
    }
    support::progress(&format!("{undone:#?}"));
    assert!(
        ["undoing the stop", "undoing the kill", "restoring"]
            .iter()
            .all(|verb| undone.keys().any(|action| action.starts_with(verb))),
        "{undone:?}"
    );
}
