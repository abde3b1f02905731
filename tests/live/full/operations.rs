//! Upgrades, replacements, ACLs, bootstrap lists and a plan's own image, beyond what the shipped plans cover.

use kafka_chaos::cluster::daemon::Daemon;
use kafka_chaos::cluster::image;

use crate::plans::{one_node, steps};
use crate::program::{left_of, run_command, run_text_once};
use crate::results::Results;
use crate::{repeats, support};

async fn image_of(kafka: &str) -> String {
    image::find(&Daemon::connect().await.unwrap(), kafka).await.unwrap().unwrap()
}

/// The details of the steps with this action, all of which are done.
fn details(results: &Results, action: &str) -> Vec<String> {
    let rows = results.rows_with("steps.csv", "action", action);
    assert!(rows.iter().all(|row| row["outcome"] == "done"), "{rows:?}");
    rows.into_iter().map(|row| row["detail"].clone()).collect()
}

const UPGRADED: &str = r#"
name = "upgraded"
topic = [{ name = "orders", assignment = [[1, 2], [2, 1]] }, { name = "unreplicated", assignment = [[2]] }]
producers = [
    { name = "replicated", topics = ["orders"], rate = "10/s" },
    { name = "unreplicated", topics = ["unreplicated"], rate = "10/s", active = { until = "1s" } },
]
phases = { warmup = "1s", steady = "2s", recovery = "3s" }
expect = [
    { metric = "records.lost", group = "replicated", is = "== 0" },
    { metric = "records.failed", is = "== 0" },
    { metric = "records.lost", group = "unreplicated", is = "== 10" },
]

[cluster]
kafka = "3.9.2"
image = "IMAGE"
brokers = 2
controllers = 1
security = { protocol = "SASL_PLAINTEXT", mechanism = "SCRAM-SHA-256" }
"#;

/// The unreplicated topic shows that the disk is really empty. The request log makes the run save the logs.
#[tokio::test]
async fn a_secured_cluster_is_rolled_back_upgraded_and_replaced() {
    let _turn = support::turn(3).await;
    let (old, new) = (image_of("3.9.2").await, image_of("4.3.0").await);
    let actions = [
        &format!("upgrade = {{ kafka = '4.3.0', image = '{new}', nodes = [1], down = '0s' }}"),
        &format!("upgrade = {{ kafka = '3.9.2', image = '{old}', nodes = [1], down = '0s' }}"),
        &format!("upgrade = {{ kafka = '4.3.0', image = '{new}', down = '0s' }}"),
        "feature = {}",
        "replace = { broker = 2, address = 'new', how = 'stop', down = '0s' }",
        // This holds once broker 2 responds. It then reports its new log directory, which no condition shows.
        "wait = { for = 'leader-of(orders/0)' }",
        "wait = { for = '5s' }",
        "elect-leaders = { topic = 'unreplicated' }",
        "wait = { for = 'isr-full' }",
        "link = { from = 'clients', to = 2, delay = '5ms', for = '1s' }",
        "elect-leaders = { topic = 'orders' }",
    ];
    let plan = UPGRADED.replace("IMAGE", &old) + &steps(actions);
    let results = repeats::until_on_time(&["records.lost"], |_| run_text_once(&plan, &["--allow-exec", "--request-log"]));
    let starts = details(&results, "start");
    let levels =
        [(1, 30), (1, 21), (3, 30), (1, 30), (2, 30)].map(|(node, level)| format!("node {node} supports metadata.version up to {level}"));
    assert_eq!(starts[..5], levels);
    assert!(starts[5].starts_with("moved from 127.0.0.1:"), "{starts:?}");
    assert_eq!(details(&results, "feature"), ["metadata.version changed from 21 to 30 on all 3 running nodes"]);
    let log = results.text("logs/controller-3.log");
    assert!(log.contains("Kafka version: 3.9.2") && log.contains("Kafka version: 4.3.0"), "the log of the first container is kept");
    assert_eq!(left_of(&results.run), [""; 0]);
    results.assert_passed();
}

const DENIED: &str = r#"
name = "denied"
topic = [{ name = "orders", partitions = 1, replication = 1 }, { name = "other", partitions = 1, replication = 1 }]
producers = [
    { name = "denied", topics = ["orders"], rate = "10/s", bootstrap = ["127.0.0.1:9", "broker(1)"] },
    { name = "other", topics = ["other"], rate = "10/s", bootstrap = ["127.0.0.1:9", "broker(1)"], engine = "librdkafka" },
    { name = "java", topics = ["other"], rate = "10/s", bootstrap = ["127.0.0.1:9", "broker(1)"], engine = "java" },
]
consumer-groups = [{ name = "billing", topics = ["other"], bootstrap = ["127.0.0.1:9", "broker(1)"] }]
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
    repeats::until_on_time(&["records.failed"], |_| with_denial_checked(run_text_once(DENIED, &[]))).assert_passed();
}

fn with_denial_checked(results: Results) -> Results {
    assert_eq!(details(&results, "acl").iter().filter(|detail| detail.ends_with("deny User:CN=chaos")).count(), 3);
    let errors = results.rows_with("errors.csv", "kind", "TopicAuthorizationException");
    assert!(!errors.is_empty() && errors.iter().all(|row| row["group"] == "denied"), "{errors:?}");
    let incident = results.run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .find(|incident| incident["name"] == "acl write on topic orders revoked")
        .unwrap();
    assert_eq!((incident["cause"].as_str(), incident["group"].as_str()), (Some("not_authorized"), Some("denied")), "{incident}");
    results.assert_all_acknowledged("other");
    results.assert_all_acknowledged("java");
    results
}

#[tokio::test]
async fn an_image_of_another_release_is_rejected() {
    let _turn = support::turn(1).await;
    let (folder, image) = (tempfile::tempdir().unwrap(), image_of("3.9.2").await);
    let (mut command, _) = run_command(folder.path(), &one_node("1s", ""));
    let output = command.args(["--allow-exec", "--set", &format!("cluster.image={image}")]).output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(message.contains("supports metadata.version up to 21, so it is not Kafka 4.3.0"), "{message}");
    assert_eq!(output.status.code(), Some(2));
}
