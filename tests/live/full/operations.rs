//! Upgrades, replacements and a plan's own image, beyond what the shipped plans and
//! `crate::operations` cover.

use chaos_cluster::daemon::Daemon;
use chaos_cluster::image;

use crate::operations::details;
use crate::plans::{one_node, steps};
use crate::program::{leftovers, run_command, run_text_once};
use crate::results::Results;
use crate::{repeats, support};

async fn image_of(kafka: &str) -> String {
    image::find(&Daemon::connect().await.unwrap(), kafka)
        .await
        .unwrap()
        .unwrap()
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
    { metric = "records.lost", group = "unreplicated", is = ">= 0" },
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

/// The unreplicated topic shows that the disk is really empty. The request log makes the run save
/// the logs.
#[tokio::test]
async fn a_secured_cluster_is_rolled_back_upgraded_and_replaced() {
    let _turn = support::turn(3).await;
    let old = image_of("3.9.2").await;
    let new = image_of("4.3.0").await;
    let actions = [
        &format!("upgrade = {{ kafka = '4.3.0', image = '{new}', nodes = [1], down = '0s' }}"),
        &format!("upgrade = {{ kafka = '3.9.2', image = '{old}', nodes = [1], down = '0s' }}"),
        &format!("upgrade = {{ kafka = '4.3.0', image = '{new}', down = '0s' }}"),
        "feature = {}",
        "replace = { broker = 2, address = 'new', how = 'stop', down = '0s' }",
        // This holds once broker 2 responds. It then reports its new log directory, which no
        // condition shows.
        "wait = { for = 'leader-of(orders/0)' }",
        "wait = { for = '5s' }",
        "elect-leaders = { topic = 'unreplicated' }",
        "wait = { for = 'isr-full' }",
        "link = { from = 'clients', to = 2, delay = '5ms', for = '1s' }",
        "elect-leaders = { topic = 'orders' }",
    ];
    let plan = UPGRADED.replace("IMAGE", &old) + &steps(actions);
    let run = || {
        repeats::until_on_time(&["records.lost"], |_| {
            run_text_once(&plan, &["--allow-exec", "--request-log"])
        })
    };
    // In a race within Kafka, the empty replica leads again by itself. Its election then changes
    // nothing, which ends the run.
    let needs_election = |results: &Results| {
        let last = results.run["steps"].as_array().unwrap().last().unwrap();
        last["target"] != "unreplicated (preferred)" || last["outcome"] != "no_op"
    };
    let results = std::iter::repeat_with(run)
        .take(4)
        .find(needs_election)
        .expect("one of four runs needs the election");
    let starts = details(&results, "start");
    let levels = [(1, 30), (1, 21), (3, 30), (1, 30), (2, 30)]
        .map(|(node, level)| format!("node {node} supports metadata.version up to {level}"));
    assert_eq!(starts[..5], levels);
    assert!(starts[5].starts_with("moved from 127.0.0.1:"), "{starts:?}");
    assert_eq!(
        details(&results, "feature"),
        ["metadata.version changed from 21 to 30 on all 3 running nodes"]
    );
    let log = results.text("logs/controller-3.log");
    assert!(
        log.contains("Kafka version: 3.9.2") && log.contains("Kafka version: 4.3.0"),
        "the log of the first container is kept"
    );
    assert_eq!(leftovers(&results.run), [""; 0]);
    results.assert_passed();
}

#[tokio::test]
async fn an_image_of_another_release_is_rejected() {
    let _turn = support::turn(1).await;
    let folder = tempfile::tempdir().unwrap();
    let image = image_of("3.9.2").await;
    let (mut command, _) = run_command(folder.path(), &one_node("1s", ""));
    let output = command
        .args(["--allow-exec", "--set", &format!("cluster.image={image}")])
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(
        message.contains("supports metadata.version up to 21, so it is not Kafka 4.3.0"),
        "{message}"
    );
    assert_eq!(output.status.code(), Some(2));
}

#[tokio::test]
async fn a_cluster_is_upgraded_to_4_4_without_loss() {
    let _turn = support::turn(3).await;
    let actions = [
        "upgrade = { kafka = '4.4.0', down = '0s' }",
        "feature = {}",
        "wait = { for = 'clients-recovered' }",
    ];
    let plan = crate::existing::plan(&steps(actions)).replace("replication = 1", "replication = 2")
        + "[cluster]\nbrokers = 2\ncontrollers = 1\n";
    let results = run_text_once(&plan, &[]);
    assert_eq!(
        details(&results, "feature"),
        ["metadata.version changed from 30 to 33 on all 3 running nodes"]
    );
    results.assert_all_acknowledged("steady");
    assert_eq!(results.run["audit"]["totals"]["lost"], 0);
}
