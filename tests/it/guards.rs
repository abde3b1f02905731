//! The guards of an existing cluster, on a fake one. `tests/live/full/guards.rs` has the same cases
//! on real brokers.

mod applications;
mod cluster;
mod denials;
mod groups;
mod lease;
mod load;
mod logs;
#[path = "../support/guards/mod.rs"]
mod matrix;
mod programs;
mod restoring;
mod rules;
mod secrets;

use std::process::Command;

use chaos_common::ids::HostPort;
use tempfile::TempDir;

use self::matrix::{Started, State};
use crate::program::{chaos, chaos_after, text};
use crate::released::files;

const FAULT_OPTIONS: &str = "--allow-faults --allow-exec --node-map nodes.toml";

/// Every node command has it, under a name that does not look like that of a secret.
const SECRET: &str = "made-up-4711";

struct Fake {
    folder: TempDir,
    listeners: Vec<HostPort>,
}

impl Fake {
    fn start(state: State) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let node = |id| {
            let [down, up] = ["'touch'", "'rm', '-f'"]
                .map(|words| format!("['env', 'CODE={SECRET}', {words}, 'down-{id}']"));
            format!("[[node]]\nid = {id}\nkill = {down}\nstop = {down}\nstart = {up}\n")
        };
        std::fs::write(
            folder.path().join("nodes.toml"),
            [0, 1, 2].map(node).concat(),
        )
        .unwrap();
        Self {
            listeners: cluster::start(state, folder.path().to_owned()),
            folder,
        }
    }

    fn chaos(&self, arguments: &str) -> Command {
        let (options, script) = arguments
            .split_once(" -- ")
            .map_or((arguments, None), |(options, script)| {
                (options, Some(script))
            });
        let mut command = chaos(&Vec::from_iter(options.split(' ')));
        command
            .args(["--bootstrap", &self.listeners[0].to_string()])
            .args(script.iter().flat_map(|script| ["--", "sh", "-c", script]));
        command
            .current_dir(&self.folder)
            .env("XDG_STATE_HOME", self.folder.path());
        command
    }

    /// Asserts the exit code, and returns the output.
    fn output(&self, arguments: &str, code: i32) -> String {
        let output = self.chaos(arguments).output().unwrap();
        assert_eq!(
            output.status.code(),
            Some(code),
            "{arguments}: {}",
            text(&output)
        );
        text(&output)
    }
}

async fn with_cluster(state: State, check: impl AsyncFnOnce(matrix::Cluster<'_>)) -> Fake {
    let fake = Fake::start(state);
    let listeners = &fake.listeners[..];
    let folder = fake.folder.path();
    let chaos = &|arguments: &str| fake.chaos(arguments);
    check(matrix::Cluster {
        state,
        listeners,
        folder,
        fault_options: FAULT_OPTIONS,
        chaos,
    })
    .await;
    fake
}

async fn check(state: State) -> Fake {
    with_cluster(state, async |cluster| cluster.check_every_command().await).await
}

#[tokio::test]
async fn on_a_healthy_cluster_every_command_runs_and_stores_no_node_command() {
    let fake = check(State::Healthy).await;
    let results = files(&fake.folder.path().join("results"));
    let with = |part: &str| {
        Vec::from_iter(
            results
                .iter()
                .filter(|(_, bytes)| String::from_utf8_lossy(bytes).contains(part))
                .map(|(path, _)| path),
        )
    };
    assert!(
        with("[[node]]").len() > 4 && with(SECRET).is_empty(),
        "{:?}",
        with(SECRET)
    );

    let dry_run = fake.output(&format!("run restart.toml --dry-run {FAULT_OPTIONS}"), 0);
    assert!(
        dry_run.contains("node 0, stop: env with 3 arguments") && !dry_run.contains(SECRET),
        "{dry_run}"
    );
    let stored = |name: &str| {
        results
            .keys()
            .filter(|path| path.ends_with(name))
            .find(|path| with("[[node]]").contains(path))
            .unwrap()
    };
    // It finds the node map that it began with.
    fake.output(
        &format!(
            "compare --dry-run --allow-faults --resume {}",
            stored("comparison.json").parent().unwrap().display()
        ),
        0,
    );
}

#[tokio::test]
async fn a_stopped_broker() {
    let fake = check(State::Stopped).await;
    // The plan is valid for the whole cluster.
    assert!(
        fake.output("run rolling-restart --dry-run --allow-faults", 3)
            .contains("broker 2 is down or fenced")
    );
    fake.output("run load.toml --dry-run --set topic.t.replication=4", 2);
}

#[tokio::test]
async fn a_fenced_broker() {
    check(State::Fenced).await;
}

#[tokio::test]
async fn a_fenced_broker_without_replicas() {
    let fake = check(State::FencedWithoutReplicas).await;
    let output = fake.output(&format!("run restart.toml --dry-run {FAULT_OPTIONS}"), 0);
    assert!(
        output.contains("broker 3 is registered") && output.contains("unregister"),
        "{output}"
    );
}

#[tokio::test]
async fn another_command_that_is_active_and_then_killed() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_beside_another_command().await;
    })
    .await;
}

#[tokio::test]
async fn commands_that_start_at_the_same_instant() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_simultaneous_commands().await;
    })
    .await;
}

#[tokio::test]
async fn a_broker_that_dies_during_the_fault() {
    with_cluster(State::Healthy, async |cluster| {
        let down = cluster.folder.join("down-1");
        let set_running = |is_running| {
            if is_running {
                std::fs::remove_file(&down)
            } else {
                std::fs::write(&down, "")
            }
            .unwrap();
        };
        cluster.check_failure_during_a_fault(&set_running).await;
    })
    .await;
}

#[tokio::test]
async fn a_journal_that_cannot_be_written_stops_no_repair() {
    with_cluster(State::Healthy, async |cluster| {
        let journals = cluster.folder.join("chaos/journal");
        let damage = || {
            std::fs::rename(&journals, journals.with_extension("old"))
                .and_then(|()| std::fs::write(&journals, ""))
                .unwrap();
        };
        cluster.check_repair_without_a_journal(&damage).await;
    })
    .await;
}

#[test]
fn unknown_controllers_cause_no_warning_about_their_majority() {
    let fake = Fake::start(State::Healthy);
    matrix::write_plans(fake.folder.path());
    std::fs::write(fake.folder.path().join("no-quorum"), "").unwrap();
    let output = fake.output(&format!("run restart.toml --dry-run {FAULT_OPTIONS}"), 0);
    assert!(
        output.contains("with nodes 0, 1, 2\n") && !output.contains("no majority"),
        "{output}"
    );
}

#[test]
fn an_error_in_a_file_for_librdkafka_names_its_own_property() {
    let fake = Fake::start(State::Healthy);
    std::fs::write(
        fake.folder.path().join("user"),
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.password=x\n",
    )
    .unwrap();
    let output = fake.output("bench --command-config user --dry-run", 2);
    assert!(output.contains("`sasl.username` is missing"), "{output}");
}

#[test]
fn a_run_and_its_dry_run_name_the_acl_that_a_step_lacks() {
    let fake = Fake::start(State::Healthy);
    matrix::write_plans(fake.folder.path());
    std::fs::write(
        fake.folder.path().join("acls"),
        "topic:Create topic:Describe topic:Write topic:Read topic:Delete",
    )
    .unwrap();
    for (command, expected) in [
        ("run grow.toml", "Alter on the topic"),
        (
            "run config.toml --allow-faults",
            "AlterConfigs on the cluster",
        ),
    ] {
        for command in [command, &format!("{command} --dry-run")] {
            let output = fake.output(command, 3);
            assert!(
                output.contains(&format!("an ACL is missing: {expected}")),
                "{output}"
            );
        }
    }
}

#[tokio::test]
async fn a_watch_under_nohup_ignores_a_hangup_and_says_that_it_ended_early() {
    let fake = Fake::start(State::Healthy);
    // The fake brokers serve no Fetch request, which the audit of `chaos watch` would wait for.
    let plan = "name = 'w'\nwatch = { for = '30m' }\naudit = { read = 'none' }\nphases = { warmup \
                = '0s', steady = '1s', recovery = '1s' }\ntopic = [{ name = 't', partitions = 1, \
                replication = 3 }]\nproducers = [{ name = 'g', topics = ['t'], rate = '10/s' }]";
    std::fs::write(fake.folder.path().join("watch.toml"), plan).unwrap();
    let mut nohup = chaos_after(&["nohup"], &["run", "watch.toml", "--out", "watch"]);
    nohup
        .args(["--bootstrap", &fake.listeners[0].to_string()])
        .current_dir(&fake.folder)
        .env("XDG_STATE_HOME", fake.folder.path());
    let mut started = Started::of(nohup);
    let seconds = || {
        std::fs::read_to_string(fake.folder.path().join("watch/facts.jsonl"))
            .unwrap_or_default()
            .matches("\"ok\"")
            .count()
    };
    matrix::until("the first second", async || seconds() > 0).await;
    started.signal("HUP");
    let before = seconds();
    matrix::until("more seconds", async || seconds() > before + 5).await;
    started.signal("TERM");
    started.assert_end(Some(0), "it ended early").await;
    assert!(
        started.output().contains("SIGTERM") && !started.output().contains("SIGHUP"),
        "{}",
        started.output()
    );
}

#[tokio::test]
async fn all_but_one_broker_down() {
    check(State::AllButOneDown).await;
}

#[tokio::test]
async fn a_running_reassignment() {
    check(State::Reassigning).await;
}

#[test]
fn a_reassignment_that_cannot_be_listed_counts_as_lag() {
    let fake = Fake::start(State::Reassigning);
    matrix::write_plans(fake.folder.path());
    std::fs::write(fake.folder.path().join("no-reassignments"), "").unwrap();
    let refusal = fake.output(&format!("run restart.toml {FAULT_OPTIONS}"), 3);
    assert!(
        refusal.contains("orders/0 is under-replicated")
            && !fake.folder.path().join("down-0").exists(),
        "{refusal}"
    );
}

#[tokio::test]
async fn a_small_disk() {
    let fake = check(State::SmallDisk).await;
    assert!(
        fake.output("capacity write.toml --allow-writes --from 1 --dry-run", 0)
            .contains("so the search ends at")
    );
    // 1 MB/s for 100 s. Without the estimate, only the watch stops it.
    let long = "run write.toml --allow-writes --set producers.g.rate=10/s --set \
                phases.steady=100s --dry-run";
    assert!(fake.output(long, 3).contains("--no-disk-estimate"));
    fake.output(&format!("{long} --no-disk-estimate"), 0);
    let watched = fake.output(
        "run write.toml --allow-writes --set producers.g.rate=50/s --set phases.steady=1h \
         --no-disk-estimate",
        3,
    );
    assert!(
        watched.contains("stopped to protect the disk of broker 2"),
        "{watched}"
    );
}

#[tokio::test]
async fn a_small_disk_on_a_fenced_broker() {
    let fake = check(State::FencedWithSmallDisk).await;
    assert!(
        fake.output("run write.toml --allow-writes --no-disk-estimate", 3)
            .contains("`orders` has replicas there")
    );
}
