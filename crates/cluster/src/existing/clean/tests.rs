//! Tests that clean the journals of killed runs, against fake brokers that share one cluster ID.

use std::fs;
use std::time::SystemTime;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::existing::with_checksum;
use crate::{RunId, fixtures};
use chaos_common::clock::Clock;
use chaos_kafka::admin::fake::{FakeBroker, Shared, one_broker};

const RUN: &str = "1a2b3c4d";
const ALL: CleanScope<'_> = CleanScope {
    all: true,
    run: None,
    dry_run: false,
};
const BROKER: (i8, &str) = (4, "1");

struct Cluster {
    state: Shared,
    broker: FakeBroker,
}

impl Cluster {
    /// Its broker has a dynamic property.
    async fn start() -> Self {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().configs.insert(
            (BROKER.0, BROKER.1.to_owned()),
            [("num.io.threads".to_owned(), "9".to_owned())].into(),
        );
        Self { state, broker }
    }

    fn is_restored(&self) -> bool {
        self.state.lock().unwrap().configs[&(BROKER.0, BROKER.1.to_owned())].is_empty()
    }

    /// Writes a format 1 journal with these fields changed. Its owner is unknown.
    fn journal(&self, changes: &Value) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = json!({
            "format": 1, "run": RUN, "cluster_id": "fake", "addresses": [
                self.broker.host_port().to_string()
            ], "owner": {},
            "directory": folder.path(), "has_groups": false, "faults": [], "disturbed": [],
            "configs": [{ "broker": 1, "set": {}, "unset": ["num.io.threads"] }],
        });
        journal
            .as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        fs::write(
            folder.path().join(format!("{RUN}.json")),
            journal.to_string(),
        )
        .unwrap();
        folder
    }

    async fn clean(&self, journals: &TempDir) -> Result<(), ClusterError> {
        clean_at(self.broker.host_port(), journals, ALL)
            .await
            .map(drop)
    }

    fn add_topics(&self, names: &[&str]) {
        self.state
            .lock()
            .unwrap()
            .topics
            .extend(names.iter().map(|name| ((*name).to_owned(), vec![vec![1]])));
    }

    fn topics(&self) -> Vec<String> {
        self.state.lock().unwrap().topics.keys().cloned().collect()
    }
}

/// Returns the report.
async fn clean_at(
    server: HostPort,
    journals: &TempDir,
    scope: CleanScope<'_>,
) -> Result<String, ClusterError> {
    let mut lines = String::new();
    clean(
        &fixtures::endpoint(vec![server]),
        journals.path(),
        scope,
        &mut |line| lines.extend([&line, "\n"]),
    )
    .await
    .map(|()| lines)
}

fn exists(journals: &TempDir) -> bool {
    journals.path().join(format!("{RUN}.json")).exists()
}

/// Each command appends its name to the file `actions`.
fn stop(stage: &str) -> Value {
    let command = |name: &str| json!(["sh", "-c", format!("echo {name} >>actions")]);
    let control = json!(
        {
            "commands": {
                "commands": { "stop": command("stop"), "start": command("start") }, "secrets": []
            }
        }
    );
    let fault = json!(
        {
            "node": 1,
            "action": "stop",
            "grace": { "secs": 30, "nanos": 0 },
            "control": control,
            "stage": stage
        }
    );
    json!({ "faults": [fault], "disturbed": [1] })
}

fn actions(journals: &TempDir) -> String {
    fs::read_to_string(journals.path().join("actions")).unwrap_or_default()
}

#[tokio::test]
async fn the_journal_of_another_cluster_with_the_same_id_is_left_alone() {
    let cluster = Cluster::start().await;
    let other = Cluster::start().await;
    let journals = cluster.journal(&stop("done"));
    other.clean(&journals).await.unwrap();
    assert!(exists(&journals) && !other.is_restored() && actions(&journals).is_empty());
    cluster.clean(&journals).await.unwrap();
    assert!(!exists(&journals) && cluster.is_restored() && !other.is_restored());
}

#[tokio::test]
async fn a_cluster_at_the_same_address_must_have_the_runs_topics() {
    let cluster = Cluster::start().await;
    let journal = Journal::all(cluster.journal(&json!({ "has_topics": true })).path())
        .unwrap()
        .remove(0);
    let mut view = ClusterView {
        cluster_id: Some("fake".to_owned()),
        ..ClusterView::default()
    };
    let addresses = [cluster.broker.host_port()];
    let scope = CleanScope::default();
    assert!(is_of_cluster(&journal, &view, &addresses, scope).is_err());
    assert_eq!(
        is_of_cluster(
            &journal,
            &view,
            &addresses,
            CleanScope { all: true, ..scope }
        ),
        Ok(true)
    );
    let name = format!("chaos-{RUN}-orders").as_str().into();
    view.topics.push(chaos_kafka::admin::TopicView {
        name,
        ..chaos_kafka::admin::TopicView::orders(Vec::new())
    });
    assert_eq!(is_of_cluster(&journal, &view, &[], scope), Ok(true));
}

#[tokio::test]
async fn an_unfinished_stop_is_not_repeated_on_a_healthy_broker() {
    let cluster = Cluster::start().await;
    let journals = cluster.journal(&stop("begun"));
    let file = fs::File::open(journals.path().join(format!("{RUN}.json"))).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    cluster.clean(&journals).await.unwrap();
    assert_eq!(
        (actions(&journals).as_str(), exists(&journals)),
        ("start\n", false)
    );
}

#[tokio::test]
async fn a_fault_stays_in_the_journal_until_its_broker_is_back() {
    let cluster = Cluster::start().await;
    let journals = cluster.journal(&stop("done"));
    let port = cluster.state.lock().unwrap().brokers.remove(&1).unwrap();
    let returns = async {
        while actions(&journals) != "start\nstart\n" {
            assert_eq!(Journal::all(journals.path()).unwrap()[0].faults.len(), 1);
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        cluster.state.lock().unwrap().brokers.insert(1, port);
    };
    let (cleaned, ()) = tokio::join!(cluster.clean(&journals), returns);
    assert!(cleaned.is_ok() && !exists(&journals), "{cleaned:?}");
}

#[tokio::test]
async fn a_change_that_kafka_rejected_needs_no_undo() {
    const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
    for (property, is_done) in [("min.insync.replicas", true), ("num.io.threads", false)] {
        let cluster = Cluster::start().await;
        let journals = cluster
            .journal(&json!({ "configs": [{ "broker": 1, "set": {}, "unset": [property] }] }));
        cluster
            .state
            .lock()
            .unwrap()
            .errors
            .push_back(CLUSTER_AUTHORIZATION_FAILED);
        assert_eq!(
            (cluster.clean(&journals).await.is_ok(), !exists(&journals)),
            (is_done, is_done),
            "{property}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_is_deleted_only_with_a_checksum_a_journal_or_the_users_word() {
    let cluster = Cluster::start().await;
    let [first, second, copied] = [
        ("0000000a", "fake"),
        ("0000000b", "fake"),
        ("0000000c", "source"),
    ]
    .map(|(random, cluster_id)| {
        with_checksum(&RunId::new(random).unwrap(), cluster_id)
            .unwrap()
            .to_string()
    });
    let topic = |run: &str| format!("chaos-{run}-t");
    cluster.add_topics(&[
        &topic(&first),
        &topic(&second),
        &topic(&copied),
        &topic(RUN),
        &topic("20261229"),
        &topic("ffffffff"),
    ]);
    let journals = cluster.journal(&json!({}));
    let clean = async |scope| {
        clean_at(cluster.broker.host_port(), &journals, scope)
            .await
            .unwrap()
    };

    clean(CleanScope::default()).await;
    assert_eq!(cluster.topics().len(), 6, "each may be running elsewhere");
    clean(CleanScope {
        run: Some(&first),
        ..CleanScope::default()
    })
    .await;
    assert!(
        cluster.topics().len() == 5
            && cluster.topics()[0] == topic(&second)
            && !cluster.is_restored()
    );
    let report = clean(ALL).await;
    assert_eq!(
        cluster.topics(),
        [&copied, "20261229", "ffffffff"].map(topic)
    );
    assert!(
        report.contains("use --run 20261229)\n  topic chaos-20261229-t\n"),
        "{report}"
    );
    clean(CleanScope {
        run: Some("ffffffff"),
        ..CleanScope::default()
    })
    .await;
    assert_eq!(cluster.topics(), [&copied, "20261229"].map(topic));
}

/// Release 1.2.0 names its lease like this, and answers no ping.
#[tokio::test(start_paused = true)]
async fn a_lease_without_a_journal_is_overcome_also_where_it_cannot_be_deleted() {
    let run = with_checksum(&RunId::new(RUN).unwrap(), "fake")
        .unwrap()
        .to_string();
    let topic = |role: &str| format!("chaos-{run}-{role}-{run}-ann.host.77");
    for (is_deletion_disabled, expected) in [
        (false, Vec::new()),
        (true, Vec::from(["ended", "lease", "ping0"].map(topic))),
    ] {
        let cluster = Cluster::start().await;
        let journals = tempfile::tempdir().unwrap();
        cluster.state.lock().unwrap().is_deletion_disabled = is_deletion_disabled;
        cluster.add_topics(&[&topic("lease")]);
        let clean = async |scope| {
            clean_at(cluster.broker.host_port(), &journals, scope)
                .await
                .unwrap()
        };
        clean(CleanScope::default()).await;
        clean(CleanScope {
            dry_run: true,
            ..ALL
        })
        .await;
        assert_eq!(cluster.topics(), [topic("lease")]);
        for _ in 0..2 {
            clean(CleanScope {
                run: Some(&run),
                ..CleanScope::default()
            })
            .await;
            assert_eq!(cluster.topics(), expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_whose_holder_cannot_be_asked_is_removed_only_by_its_run_id() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
    let cluster = Cluster::start().await;
    let journals = tempfile::tempdir().unwrap();
    let run = with_checksum(&RunId::new(RUN).unwrap(), "fake")
        .unwrap()
        .to_string();
    cluster.add_topics(&[&format!("chaos-{run}-lease-{run}")]);
    for (scope, topics_left) in [
        (ALL, 1),
        (
            CleanScope {
                run: Some(&run),
                ..ALL
            },
            0,
        ),
    ] {
        cluster
            .state
            .lock()
            .unwrap()
            .errors
            .push_back(TOPIC_AUTHORIZATION_FAILED);
        let report = clean_at(cluster.broker.host_port(), &journals, scope)
            .await
            .unwrap();
        assert!(
            cluster.topics().len() == topics_left
                && report.contains("cannot create the topic that asks"),
            "{report}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_names_everything_while_the_bootstrap_server_is_down() {
    let cluster = Cluster::start().await;
    let down = FakeBroker::start(2, 0, &cluster.state).await;
    let address = down.host_port();
    down.stop().await;
    cluster.add_topics(&["chaos-1a2b3c4d-a", "chaos-1a2b3c4d-b"]);
    let mut changes = stop("done");
    changes["addresses"] = json!([address.to_string(), cluster.broker.host_port().to_string()]);
    changes["configs"] = json!(
        [
            { "broker": 1, "set": { "a": "1" }, "unset": ["b"] },
            { "broker": 1, "set": { "b": "2" }, "unset": [] }
        ]
    );
    let journals = cluster.journal(&changes);
    let report = clean_at(
        address,
        &journals,
        CleanScope {
            dry_run: true,
            ..ALL
        },
    )
    .await
    .unwrap();
    let lines = Vec::from_iter(
        report
            .lines()
            .filter(|line| !line.contains(" are unknown: ")),
    );
    let expected = [
        "1a2b3c4d: would undo the stop of node 1",
        "1a2b3c4d: would restore the properties of broker 1",
        "  property a: set to 1",
        "  property b: unset",
        "1a2b3c4d: would delete 2 topics and 0 groups",
        "  topic chaos-1a2b3c4d-a",
        "  topic chaos-1a2b3c4d-b",
    ];
    assert_eq!((lines, report.lines().count()), (expected.to_vec(), 10));
    // Broker 1 has no ListTransactions.
    for unknown in [
        "groups of broker 2",
        "transactions of broker 1",
        "transactions of broker 2",
    ] {
        assert!(report.contains(unknown), "{report}");
    }
    assert!(cluster.topics().len() == 2 && actions(&journals).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_repair_that_cannot_proceed_ends_and_says_what_is_left() {
    let cluster = Cluster::start().await;
    let silent = FakeBroker::start(2, 0, &cluster.state).await;
    silent.freeze(true);
    cluster.add_topics(&["chaos-1a2b3c4d-a"]);
    let unset = |broker: i32, name: &str| json!({ "broker": broker, "set": {}, "unset": [name] });
    let journals = cluster.journal(
        &json!({ "configs": [unset(1, "num.io.threads"), unset(2, "max.connections.per.ip")] }),
    );
    let clock = Clock::real();
    let began = clock.now();
    let error = cluster.clean(&journals).await.unwrap_err().to_string();
    let command = format!(
        "--bootstrap-server '{}' --alter --broker 2 --delete-config max.connections.per.ip",
        cluster.broker.host_port()
    );
    assert!(
        error.starts_with("cannot restore the properties of broker 2") && error.ends_with(&command),
        "{error}"
    );
    assert!(cluster.is_restored() && cluster.topics().is_empty() && exists(&journals));
    assert!(clock.now().since(began) < std::time::Duration::from_secs(180));
}

#[tokio::test]
async fn a_failed_repair_is_retried_and_a_denied_one_is_not() {
    for (first_code, expected) in [(1, "start\nstart\n"), (77, "start\n")] {
        let cluster = Cluster::start().await;
        let script =
            format!("echo start >>actions; [ -e tried ] || {{ touch tried; exit {first_code}; }}");
        let mut changes = stop("done");
        changes["faults"][0]["control"]["commands"]["commands"]["start"] =
            json!(["sh", "-c", script]);
        changes["faults"][0]["node"] = json!(2);
        changes["disturbed"] = json!([2]);
        let journals = cluster.journal(&changes);
        let returns = async {
            while actions(&journals) != "start\nstart\n" {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
            let _broker = FakeBroker::start(2, 0, &cluster.state).await;
            std::future::pending().await
        };
        let cleaned = tokio::select! {
            cleaned = cluster.clean(&journals) => cleaned,
            never = returns => never,
        };
        let is_denied = first_code == 77;
        assert_eq!(
            (
                actions(&journals).as_str(),
                cleaned.is_err(),
                exists(&journals)
            ),
            (expected, is_denied, is_denied),
            "{cleaned:?}"
        );
    }
}
