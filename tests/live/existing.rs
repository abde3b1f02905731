//! `--bootstrap` and `chaos watch`, on a cluster that `chaos` did not start.

pub(crate) mod canary;
pub(crate) mod front;
pub(crate) mod project;
pub(crate) mod raw;
mod sweep;

use self::project::{Project, docker};
use crate::program::text;
use crate::results::Results;
use crate::support;

/// A plan for broker 0. The cluster's owner has a topic `orders` too.
pub(crate) fn plan(more: &str) -> String {
    format!(
        "name = 'existing'\noutage-threshold = '1s'\nphases = {{ warmup = '1s', steady = '1s', \
         recovery = '2s' }}\n[[topic]]\nname = 'orders'\npartitions = 2\nreplication = \
         1\n[[producers]]\nname = 'steady'\ntopics = ['orders']\nrate = '20/s'\nrecord = {{ keys \
         = 100 }}\n{more}"
    )
}

const FAULTS: &str = "[[step]]\nat = '0s'\nconfig = { broker = 0, set = { log.cleaner.backoff.ms \
                      = 20000 } }\n[[step]]\nat = '0s'\nwait = { for = '1s' }\n[[step]]\nat = \
                      '0s'\npause = { broker = 'leader-of(orders/0)' }\n[[step]]\nat = '0s'\nwait \
                      = { for = '10m' }\n";

pub(crate) fn incidents(results: &Results) -> Vec<(&str, &str)> {
    let all = results.run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|incident| !incident["steps"].as_array().unwrap().is_empty());
    all.map(|incident| {
        (
            incident["name"].as_str().unwrap(),
            incident["cause"].as_str().unwrap(),
        )
    })
    .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_exit_leaves_the_cluster_unchanged() {
    let _turn = support::turn(2).await;
    let project = Project::start(1).await;
    let before =
        support::eventually(async || project.state().await, |state| state.len() == 2).await;
    mistakes_are_named(&project);
    clients_use_only_prefixed_names(&project);
    project.assert_state(&before).await;

    project.write(
        "abort.toml",
        &plan(&format!(
            "{FAULTS}[[abort-if]]\nmetric = 'outage.max'\nis = '> 2s'"
        )),
    );
    let faults = format!("--allow-faults --compose {}", project.name);
    let aborted = project.results(
        project.spawn(&format!("run abort.toml --out aborted {faults}")),
        "aborted",
    );
    aborted.assert_verdict("FAIL", 1);
    assert_eq!(aborted.run["reason_codes"][0], "aborted");
    project.assert_state(&before).await;

    project.write("faults.toml", &plan(FAULTS));
    let mut killed = project.spawn(&format!("run faults.toml {faults}"));
    killed.wait_for("the container is paused");
    killed.signal("KILL");
    killed.end();
    let cleaned = project.chaos("clean").output().unwrap();
    for expected in [
        "undoing the pause of node 0",
        "restoring the properties of broker 0",
        "deleting 1 topics and 0 groups",
    ] {
        assert!(
            cleaned.status.success() && text(&cleaned).contains(expected),
            "{}",
            text(&cleaned)
        );
    }
    project.assert_state(&before).await;

    let mut watch = project.spawn("watch --out watched");
    watch.wait_for("start the maintenance");
    docker(&["pause", &project.container(0)]);
    watch.wait_for("broker 0 is unresponsive");
    docker(&["unpause", &project.container(0)]);
    watch.wait_for("canary: recovered");
    watch.signal("INT");
    let watched = project.results(watch, "watched");
    assert!(
        watched.run["interrupted"].is_null() && watched.code != Some(130),
        "{}",
        watched.stdout
    );
    assert!(
        matches!(
            incidents(&watched)[..], [(name, _)] if name.starts_with("broker 0 unresponsive at ")
        ),
        "{}",
        watched.stdout
    );
    project.assert_state(&before).await;
}

fn mistakes_are_named(project: &Project) {
    project.write("quiet.toml", &plan(""));
    for (properties, expected) in [
        (
            Project::properties("app", "wrong-pencil", "truststore.jks"),
            "rejected the credentials",
        ),
        (
            Project::properties("app", "pencil", "client.pem"),
            "not signed by a trusted CA",
        ),
        (
            Project::properties("stranger", "pencil", "truststore.jks"),
            "an ACL is missing: Create, Describe, Write, Read, Delete on",
        ),
        (String::new(), "the listener is not plaintext"),
    ] {
        project.write("client.properties", &properties);
        let output = project.chaos("run quiet.toml").output().unwrap();
        assert!(
            output.status.code() == Some(3)
                && text(&output).contains(expected)
                && !text(&output).contains("pencil"),
            "{}",
            text(&output)
        );
    }
    project.write(
        "client.properties",
        &Project::properties("app", "pencil", "truststore.jks"),
    );
}

fn clients_use_only_prefixed_names(project: &Project) {
    let clients = "[[producers]]\nname = 'atomic'\nengine = 'librdkafka'\ntopics = \
                   ['orders']\nrate = '10/s'\ntransaction = {}\n[[consumer-groups]]\nname = \
                   'billing'\ntopics = ['orders']\nconfig = { metadata.max.age.ms = 1000 \
                   }\n[[step]]\nat = '0s'\nwait = { for = 'clients-recovered' }\n[[step]]\nat = \
                   '0s'\nlink = { from = 'clients', to = 0, group = 'steady', fault = \
                   'black-hole', for = '6s' }\n[[step]]\nat = '0s'\nwait = { for = \
                   'clients-recovered' }\n[[step]]\nat = '0s'\nadd-partitions = { topic = \
                   'orders', to = 3 }\n";
    project.write("clients.toml", &plan(clients));
    let controller = project.all("CONTROLLER");
    let results = project.results(
        project.spawn(&format!(
            "run clients.toml --out clients --controller {controller}"
        )),
        "clients",
    );
    assert!(
        results
            .rows("steps.csv")
            .iter()
            .all(|step| step["outcome"] == "done"),
        "{}",
        results.stdout
    );
    for group in ["steady", "atomic"] {
        results.assert_all_acknowledged(group);
    }
    let topic = format!("chaos-{}-orders", results.run["run_id"].as_str().unwrap());
    assert!(
        results
            .events(&["audit_partition"])
            .iter()
            .map(|event| &event["topic"])
            .eq([&topic; 3].map(String::as_str))
    );
    assert_eq!(
        (
            &results.run["audit"]["totals"]["lost"],
            results.run["versions"].get("kafka")
        ),
        (&0.into(), None)
    );
    assert!(
        incidents(&results)
            .iter()
            .any(|(name, cause)| name.starts_with("link") && *cause == "unanswered_request"),
        "{}",
        results.stdout
    );
    assert!(!results.events(&["node_fetched"]).is_empty());
}
