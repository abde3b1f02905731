//! Commands on clusters that differ from plain KRaft. Each must agree with its dry run, and leave
//! the cluster as it was.

mod bench;
mod cluster;
mod settings;

use std::collections::BTreeMap;
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use self::cluster::{Cluster, Service, Topic};
use crate::program::{chaos, signal, text};
use crate::released::files;

const PLAN: &str = "name = 'p'\nphases = { warmup = '0s', steady = '1s', recovery = '0s' \
                    }\nproducers = [{ name = 'g', topics = ['t'], rate = '10/s' \
                    }]\n[[topic]]\nname = 't'\n";
const COUNTED: &str = "partitions = 4\nreplication = 3";

const BENCH: &str = "bench --rate 10 --for 3s --partitions 3";

struct Fake {
    cluster: Arc<Mutex<Cluster>>,
    before: BTreeMap<String, Topic>,
    folder: TempDir,
    /// The index of the address for `--bootstrap`.
    bootstrap: usize,
}

impl Fake {
    /// `rest` completes the topic of `plan.toml`.
    fn start(service: Service, rest: &str) -> Self {
        let cluster = cluster::start(service);
        let before = cluster.lock().unwrap().topics.clone();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("plan.toml"), format!("{PLAN}{rest}")).unwrap();
        Self {
            cluster,
            before,
            folder,
            bootstrap: 0,
        }
    }

    fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.cluster.lock().unwrap()
    }

    fn chaos(&self, arguments: &str) -> Command {
        let mut command = chaos(&Vec::from_iter(arguments.split(' ')));
        command.args([
            "--bootstrap",
            &self.cluster().addresses[self.bootstrap].to_string(),
        ]);
        command
            .current_dir(&self.folder)
            .env("XDG_STATE_HOME", self.folder.path());
        command
    }

    /// Whether a busy machine has made runs UNKNOWN, and nothing else has.
    fn was_only_late(&self) -> bool {
        let mut codes = Vec::new();
        for (_, bytes) in files(self.folder.path())
            .into_iter()
            .filter(|(path, _)| path.ends_with("run.json"))
        {
            let run: Value = serde_json::from_slice(&bytes).unwrap();
            codes.extend_from_slice(run["reason_codes"].as_array().unwrap());
        }
        !codes.is_empty()
            && codes
                .iter()
                .all(|code| code == "generator_late" || code == "generator_stalled")
    }

    /// Asserts the exit code, and that the cluster is as it was. Returns the output on one line.
    fn checked(&self, arguments: &str, output: &Output, code: i32) -> String {
        let is_excused = code == 0 && output.status.code() == Some(4) && self.was_only_late();
        assert!(
            output.status.code() == Some(code) || is_excused,
            "{arguments}: {}\n{}",
            output.status,
            text(output)
        );
        assert_eq!(self.cluster().topics, self.before, "{arguments}");
        Vec::from_iter(text(output).split_whitespace()).join(" ")
    }

    fn output(&self, arguments: &str, code: i32) -> String {
        self.checked(arguments, &self.chaos(arguments).output().unwrap(), code)
    }

    /// The outputs of the dry run and of the run.
    fn both(&self, arguments: &str, code: i32) -> [String; 2] {
        [
            self.output(&format!("{arguments} --dry-run"), code),
            self.output(arguments, code),
        ]
    }

    fn file(&self, path: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(path)).unwrap()
    }

    /// The records in the topics that exist.
    fn records(&self) -> i64 {
        self.cluster()
            .topics
            .values()
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.end)
            .sum()
    }
}

fn until(what: &str, is_met: impl Fn() -> bool) {
    for _ in 0..3_000 {
        if is_met() {
            return;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    panic!("timed out waiting for {what}");
}

fn check_dry_runs_and_runs(service: Service) {
    let fake = Fake::start(service, COUNTED);
    fake.both("run plan.toml", 0);
    fake.output("watch --dry-run", 0);
    fake.output(&format!("{BENCH} --dry-run"), 0);
    fake.cluster().validated.clear();
    fake.output(
        "compare plan.toml --vary producers.g.rate=10/s,20/s --repeat 1",
        0,
    );
    assert_eq!(
        fake.cluster().validated,
        [4],
        "both variants have the same topic"
    );
}

#[test]
fn in_zookeeper_mode() {
    check_dry_runs_and_runs(Service {
        uses_zookeeper: true,
        ..Service::default()
    });
}

#[test]
fn under_a_mutation_quota() {
    check_dry_runs_and_runs(Service {
        has_quota: true,
        ..Service::default()
    });
}

#[test]
fn on_a_service_that_ignores_validate_only() {
    check_dry_runs_and_runs(Service {
        ignores_validate_only: true,
        ..Service::default()
    });
}

#[test]
fn a_hint_names_only_a_change_that_the_policy_accepts() {
    let policy = Service {
        required_factor: Some(2),
        partitions_max: Some(4),
        ..Service::default()
    };
    for (topic, hint) in [
        (COUNTED, Some("--set 'topic.*.replication=2'")),
        (
            "assignment = [[0, 1]]",
            Some("`replication = 2` in place of its `assignment`"),
        ),
        ("partitions = 5\nreplication = 2", None),
        ("partitions = 5\nreplication = 3", None),
    ] {
        for output in Fake::start(policy, topic).both("run plan.toml", 3) {
            assert!(
                output.contains("POLICY_VIOLATION") && output.contains(hint.unwrap_or("")),
                "{topic}: {output}"
            );
            assert_eq!(
                output.contains("the cluster accepts"),
                hint.is_some(),
                "{topic}: {output}"
            );
        }
    }
    Fake::start(policy, COUNTED).both("run plan.toml --set topic.*.replication=2", 0);
}

#[test]
fn a_dry_run_validates_the_topic_of_a_step() {
    let step =
        "[[step]]\nat = '0s'\ncreate-topic = { name = 'late', partitions = 1, replication = 1 }";
    let fake = Fake::start(
        Service {
            required_factor: Some(3),
            ..Service::default()
        },
        &format!("{COUNTED}\n{step}"),
    );
    assert!(
        fake.output("run plan.toml --dry-run", 3)
            .contains("-late: POLICY_VIOLATION")
    );
}

#[test]
fn no_load_goes_to_a_topic_that_the_controller_has_placed_on_a_missing_broker() {
    let without_broker_2 = |service| {
        let fake = Fake::start(service, "partitions = 3\nreplication = 2");
        fake.cluster().live = 0..2;
        fake
    };
    without_broker_2(Service::default()).both("run plan.toml", 0);

    let fake = without_broker_2(Service {
        required_factor: Some(2),
        ..Service::default()
    });
    assert!(
        fake.output("run plan.toml --dry-run", 0)
            .contains("refused if the controller places a replica on broker 2")
    );
    assert!(
        fake.output("run plan.toml", 3)
            .contains("broker 2 is down or fenced, so the plan's topics cannot be used")
    );
    assert!(
        fake.cluster().deleted[0]
            .partitions
            .iter()
            .all(|partition| partition.end == 0)
    );
}

#[test]
fn a_watch_obeys_a_policy_and_writes_to_every_broker() {
    let fake = Fake::start(
        Service {
            required_factor: Some(2),
            ..Service::default()
        },
        COUNTED,
    );
    let [_, output] = fake.both("watch --for 1s", 0);
    assert!(
        !output.contains("writes nothing") && output.contains("and uses replication=2"),
        "{output}"
    );
    let canary = fake.cluster().deleted.pop().unwrap();
    let written = canary
        .partitions
        .iter()
        .filter(|partition| partition.end > 0);
    assert_eq!(
        Vec::from_iter(written.map(|partition| partition.replicas.clone())),
        [[0, 1], [1, 2], [2, 0]]
    );
}

#[test]
fn a_watch_names_the_brokers_that_lead_none_of_its_partitions() {
    let output = Fake::start(
        Service {
            ignores_settings: true,
            ..Service::default()
        },
        COUNTED,
    )
    .output("watch --for 1s", 0);
    assert!(
        output.contains("the watch writes nothing to brokers 1 and 2"),
        "{output}"
    );
}

/// The load balancer's address outlives the maintenance, and that of broker 0 does not.
#[test]
fn a_watch_is_audited_and_cleaned_up_after_every_broker_was_replaced() {
    let watch = |bootstrap| {
        let fake = Fake {
            bootstrap,
            ..Fake::start(Service::default(), COUNTED)
        };
        let child = fake
            .chaos("watch --out watch")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // 30 records per second, so the phases before the watch are over.
        until("six seconds of load", || fake.records() > 180);
        fake.cluster().move_to_new_brokers();
        let moved_at = fake.records();
        until("the clients to learn of the new brokers", || {
            fake.records() > moved_at && fake.cluster().informed.contains("chaos-admin")
        });
        fake.cluster().live = 3..6;
        let retired_at = fake.records();
        until("more records", || fake.records() > retired_at + 30);
        signal(&child, "INT");
        let output = fake.checked("watch", &child.wait_with_output().unwrap(), 0);
        let stored: i64 = fake
            .cluster()
            .deleted
            .last()
            .unwrap()
            .partitions
            .iter()
            .map(|partition| partition.end)
            .sum();
        assert!(
            output.contains(&format!("{stored} acknowledged, 0 failed, 0 lost")),
            "{stored}: {output}"
        );
    };
    std::thread::scope(|scope| {
        scope.spawn(|| watch(6));
        scope.spawn(|| watch(0));
    });
}

const IGNORED: &str = "the cluster did not apply flush.messages=1, and lists no such property";

fn ignoring(topic: &str) -> Fake {
    Fake::start(
        Service {
            ignores_settings: true,
            ..Service::default()
        },
        topic,
    )
}

#[test]
fn a_run_reports_each_setting_that_was_ignored_and_no_other() {
    let topics = "assignment = [[2, 1, 0]]\nconfig = { 'flush.messages' = 1, 'retention.ms' = \
                  600000 }\n[[topic]]\nname = 'u'\npartitions = 1\nreplication = 1\n[[step]]\nat \
                  = '0s'\ncreate-topic = { name = 'late', partitions = 1, replication = 2 }";
    let fake = ignoring(topics);
    let output = fake.output("run plan.toml --out run", 0);
    let stored: Value = serde_json::from_str(&fake.file("run/run.json")).unwrap();
    let expected = [
        "did not apply assignment=[[2, 1, 0]], and uses assignment=[[0, 1, 2]]",
        IGNORED,
        "did not apply replication=1, and uses replication=3",
    ];
    for view in [
        output,
        stored["warnings"].to_string(),
        fake.file("run/report.html"),
    ] {
        assert!(
            expected.iter().all(|part| view.contains(part)) && !view.contains("apply retention.ms"),
            "{view}"
        );
    }
    assert!(
        stored["steps"]
            .to_string()
            .contains("did not apply replication=2, and uses replication=3"),
        "{}",
        stored["steps"]
    );

    let output = Fake::start(Service::default(), topics).output("run plan.toml", 0);
    assert!(
        !output.contains("did not apply") && !output.contains("unknown whether"),
        "{output}"
    );
}

#[test]
fn a_benchmark_reports_an_ignored_property() {
    let fake = ignoring(COUNTED);
    // Whether the rate was sustained depends on the machine.
    let output = fake
        .chaos(&format!(
            "{BENCH} --out bench --set topic.*.config.flush.messages=1"
        ))
        .output()
        .unwrap();
    assert_eq!(fake.cluster().topics, fake.before);
    let summary = Vec::from_iter(
        std::str::from_utf8(&output.stdout)
            .unwrap()
            .split_whitespace(),
    )
    .join(" ");
    let page = fake.file("bench/bench.html");
    let (_, plan) = page.split_once("<h3>Plan</h3>").unwrap();
    for view in [&summary, &fake.file("bench/bench.json"), plan] {
        assert!(view.contains(IGNORED), "{view}\n{}", text(&output));
    }
}

#[test]
fn a_comparison_excludes_a_variant_whose_value_was_ignored_and_warns_of_a_common_one() {
    let fake = ignoring(&format!("{COUNTED}\nconfig = {{ 'flush.messages' = 1 }}"));
    fake.output(
        "compare plan.toml --vary topic.t.replication=3,1 --repeat 1 --out comparison",
        0,
    );
    for view in [
        fake.file("comparison/compare.json"),
        fake.file("comparison/compare.html"),
    ] {
        assert!(
            view.contains(IGNORED) && view.contains("did not apply replication=1"),
            "{view}"
        );
    }
    let runs = fake.file("comparison/runs.csv");
    let excluded = Vec::from_iter(runs.lines().filter(|run| run.contains("did not apply")));
    assert!(
        matches!(excluded[..], [run] if run.contains("replication=1, and uses replication=3")),
        "{runs}"
    );
}
