//! ACLs, bootstrap lists, an upgrade and ZooKeeper mode, each on one broker. `full` has the larger
//! clusters.

use crate::plans::{one_node, steps};
use crate::program::{leftovers, run_text, run_text_once};
use crate::results::{Results, named};
use crate::{audit, repeats, support};

/// The details of the steps with this action, all of which are done.
pub(crate) fn details(results: &Results, action: &str) -> Vec<String> {
    let rows = results.rows_with("steps.csv", "action", action);
    assert!(rows.iter().all(|row| row["outcome"] == "done"), "{rows:?}");
    rows.into_iter().map(|row| row["detail"].clone()).collect()
}

const DENIED: &str = r#"
name = "denied"
topic = [{ name = "orders", partitions = 1, replication = 1 }, { name = "other", partitions = 1, replication = 1 }]
producers = [
    { name = "denied", topics = ["orders"], rate = "10/s", bootstrap = ["CLOSED", "broker(1)"] },
    { name = "other", topics = ["other"], rate = "10/s", bootstrap = ["CLOSED", "broker(1)"], engine = "librdkafka" },
    { name = "java", topics = ["other"], rate = "10/s", bootstrap = ["CLOSED", "broker(1)"], engine = "java" },
]
consumer-groups = [{ name = "billing", topics = ["other"], bootstrap = ["CLOSED", "broker(1)"] }]
phases = { warmup = "3s", steady = "2s", recovery = "1s" }
step = [
    # The Java client may still be starting.
    { at = "0s", wait = { for = "clients-recovered" } },
    { at = "0s", acl = { revoke = "write", topic = "orders", for = "2s" } },
    { at = "0s", wait = { for = "clients-recovered" } },
    { at = "0s", acl = { revoke = "read", group = "billing" } },
    { at = "0s", acl = { grant = "read", group = "billing" } },
    { at = "0s", acl = { revoke = "read", topic = "orders" } },
]
expect = [
    { metric = "records.failed", group = "denied", is = "> 0" },
    { metric = "records.lost", is = "== 0" },
]

[cluster]
nodes = 1
security = { protocol = "SSL" }
"#;

/// `records.lost` is known only if the audit may read `orders`, which the last step denies.
#[tokio::test]
async fn a_revoked_permission_fails_only_its_records_and_is_restored_for_the_audit() {
    let _turn = support::turn(2).await;
    // Bound but not listening, so the first bootstrap address refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let plan = DENIED.replace("CLOSED", &closed.local_addr().unwrap().to_string());
    repeats::until_on_time(&["records.failed"], |_| {
        with_denial_checked(run_text_once(&plan, &[]))
    })
    .assert_passed();
}

fn with_denial_checked(results: Results) -> Results {
    assert_eq!(
        details(&results, "acl")
            .iter()
            .filter(|detail| detail.ends_with("deny User:CN=chaos"))
            .count(),
        3
    );
    let errors = results.rows_with("errors.csv", "kind", "TopicAuthorizationException");
    assert!(
        !errors.is_empty() && errors.iter().all(|row| row["group"] == "denied"),
        "{errors:?}"
    );
    let incident = named(
        &results.run["incidents"],
        "acl write on topic orders revoked",
    );
    assert_eq!(
        (incident["cause"].as_str(), incident["group"].as_str()),
        (Some("not_authorized"), Some("denied")),
        "{incident}"
    );
    results.assert_all_acknowledged("other");
    results.assert_all_acknowledged("java");
    results
}

/// [`one_node`] on Kafka 3.9, with more `[cluster]` keys and these steps.
fn on_kafka_3_9(cluster: &str, actions: &[&str]) -> String {
    one_node("2s", &steps(actions.iter().copied())).replace(
        "kafka = \"4.3.0\"\nnodes = 1",
        &format!("kafka = '3.9.2'\n{cluster}"),
    )
}

#[tokio::test]
async fn an_upgraded_node_keeps_its_records() {
    let _turn = support::turn(1).await;
    let actions = [
        "upgrade = { kafka = '4.3.0', down = '0s' }",
        "feature = {}",
        "wait = { for = 'clients-recovered' }",
    ];
    let results = run_text(&on_kafka_3_9("nodes = 1", &actions), &[]);
    results.assert_passed();
    assert_eq!(
        details(&results, "start"),
        ["node 1 supports metadata.version up to 30"]
    );
    assert!(
        details(&results, "feature")[0].starts_with("metadata.version changed from 21 to 30"),
        "{}",
        results.stdout
    );
    results.assert_all_acknowledged("lone");
    audit::assert_nothing_lost(&results);
    assert_eq!(leftovers(&results.run), [""; 0]);
}

#[tokio::test]
async fn changes_in_zookeeper_mode_are_read_from_the_znodes() {
    let _turn = support::turn(2).await;
    let actions = [
        "config = { topic = 'orders', set = { 'retention.ms' = 600000 } }",
        "add-partitions = { topic = 'orders', to = 3 }",
        "wait = { for = 'leader-of(orders/2)', is = 1 }",
    ];
    let results = run_text(
        &on_kafka_3_9(
            "metadata = 'zookeeper'\nbrokers = 1\ncontrollers = 1",
            &actions,
        ),
        &[],
    );
    results.assert_passed();
    let records = results.events(&["controller_record"]);
    for change in ["config", "partition_made"] {
        assert!(
            records.iter().any(|record| record["change"] == change),
            "no {change} in {records:#?}"
        );
    }
    results.assert_all_acknowledged("lone");
    audit::assert_nothing_lost(&results);
    assert_eq!(leftovers(&results.run), [""; 0]);
}
