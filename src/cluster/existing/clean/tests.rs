//! Tests that clean the journals of killed runs, against fake brokers that share one cluster ID.

use std::fs;
use std::time::SystemTime;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::clock::Clock;
use crate::kafka::admin::Security;
use crate::kafka::admin::fake::{FakeBroker, Shared, one_broker};

const RUN: &str = "1a2b3c4d";
const BROKER: (i8, &str) = (4, "1");

struct Cluster {
    state: Shared,
    broker: FakeBroker,
}

impl Cluster {
    /// Its broker has a dynamic property.
    async fn start() -> Self {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().configs.insert((BROKER.0, BROKER.1.to_owned()), [("num.io.threads".to_owned(), "9".to_owned())].into());
        Self { state, broker }
    }

    fn is_restored(&self) -> bool {
        self.state.lock().unwrap().configs[&(BROKER.0, BROKER.1.to_owned())].is_empty()
    }

    /// Writes a format 1 journal with these fields changed. Its owner is unknown.
    fn journal(&self, changes: &Value) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = json!({
            "format": 1, "run": RUN, "cluster_id": "fake", "addresses": [self.broker.host_port().to_string()], "owner": {},
            "directory": folder.path(), "has_groups": false, "faults": [], "disturbed": [],
            "configs": [{ "broker": 1, "set": {}, "unset": ["num.io.threads"] }],
        });
        journal.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        fs::write(folder.path().join(format!("{RUN}.json")), journal.to_string()).unwrap();
        folder
    }

    async fn clean(&self, journals: &TempDir) -> Result<(), ClusterError> {
        let bootstrap = vec![self.broker.host_port()];
        let endpoint = ClusterEndpoint { bootstrap, controllers: Vec::new(), security: Security::default(), clock: Clock::real() };
        clean(&endpoint, journals.path(), CleanScope { all: true, dry_run: false }, &mut |_| {}).await
    }
}

fn exists(journals: &TempDir) -> bool {
    journals.path().join(format!("{RUN}.json")).exists()
}

/// Each command appends its name to the file `actions`.
fn stop(stage: &str) -> Value {
    let command = |name: &str| json!(["sh", "-c", format!("echo {name} >>actions")]);
    let control = json!({ "commands": { "commands": { "stop": command("stop"), "start": command("start") }, "secrets": [] } });
    let fault = json!({ "node": 1, "action": "stop", "grace": { "secs": 30, "nanos": 0 }, "control": control, "stage": stage });
    json!({ "faults": [fault], "disturbed": [1] })
}

fn actions(journals: &TempDir) -> String {
    fs::read_to_string(journals.path().join("actions")).unwrap_or_default()
}

#[tokio::test]
async fn the_journal_of_another_cluster_with_the_same_id_is_left_alone() {
    let (own, other) = (Cluster::start().await, Cluster::start().await);
    let journals = own.journal(&stop("done"));
    other.clean(&journals).await.unwrap();
    assert!(exists(&journals) && !other.is_restored() && actions(&journals).is_empty());
    own.clean(&journals).await.unwrap();
    assert!(!exists(&journals) && own.is_restored() && !other.is_restored());
}

#[tokio::test]
async fn a_cluster_at_the_same_address_must_have_the_runs_topics() {
    let cluster = Cluster::start().await;
    let journal = Journal::all(cluster.journal(&json!({ "has_topics": true })).path()).unwrap().remove(0);
    let mut view = ClusterView { cluster_id: Some("fake".to_owned()), ..ClusterView::default() };
    let addresses = [cluster.broker.host_port()];
    let scope = CleanScope { all: false, dry_run: false };
    assert!(is_of_cluster(&journal, &view, &addresses, scope).is_err());
    assert_eq!(is_of_cluster(&journal, &view, &addresses, CleanScope { all: true, ..scope }), Ok(true));
    let name = format!("chaos-{RUN}-orders").as_str().into();
    view.topics.push(crate::kafka::admin::TopicView { name, ..crate::kafka::admin::TopicView::orders(Vec::new()) });
    assert_eq!(is_of_cluster(&journal, &view, &[], scope), Ok(true));
}

#[tokio::test]
async fn an_unfinished_stop_is_not_repeated_on_a_healthy_broker() {
    let cluster = Cluster::start().await;
    let journals = cluster.journal(&stop("begun"));
    let file = fs::File::open(journals.path().join(format!("{RUN}.json"))).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    cluster.clean(&journals).await.unwrap();
    assert_eq!((actions(&journals).as_str(), exists(&journals)), ("start\n", false));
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
        let journals = cluster.journal(&json!({ "configs": [{ "broker": 1, "set": {}, "unset": [property] }] }));
        cluster.state.lock().unwrap().errors.push_back(CLUSTER_AUTHORIZATION_FAILED);
        assert_eq!((cluster.clean(&journals).await.is_ok(), !exists(&journals)), (is_done, is_done), "{property}");
    }
}
