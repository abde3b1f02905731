//! The checks of retention and order, each on a broken case and its healthy twin. They need
//! `examples/build confluent-kafka`.

use serde_json::json;

use super::flows::path;
use crate::program::run_text_once;
use crate::results::named;
use crate::support;

fn python(script: &str) -> String {
    let python = path("examples/out/confluent-kafka/bin/python");
    format!(
        "{python:?}, {:?}",
        path(&format!("tests/data/flows/{script}"))
    )
}

/// The brokers keep records for a second, and look for old ones twice a second.
fn retention_plan(of_topic: &str, more: &str) -> String {
    format!(
        r#"
name = "retention"
cluster = {{ nodes = 1, config = {{ "log.retention.ms" = 1000, "log.retention.check.interval.ms" = 500, "log.initial.task.delay.ms" = 500 }} }}
topic = [{{ name = "orders", partitions = 1, replication = 1, config = {{ "segment.ms" = 1000, "retention.ms" = -1, {of_topic} }} }}]
producers = [{{ name = "steady", topics = ["orders"], rate = "20/s", record = {{ size = "100 B" }} }}]
phases = {{ warmup = "2s", steady = "12s", recovery = "1s" }}
{more}
"#
    )
}

#[tokio::test]
async fn only_a_retention_limit_that_was_reached_excuses_deleted_records() {
    let _turn = support::turn(1).await;
    let reached = run_text_once(&retention_plan(r#""retention.bytes" = 5000"#, ""), &[]);
    reached.assert_passed();
    let deleted = &reached.run["audit"]["totals"]["lost"];
    assert!(deleted.as_u64() > Some(50), "{}", reached.stdout);

    let helper = format!(
        "helper = [{{ name = 'other', command = [{}], env = {{ USES = '{{bootstrap}}' }} }}]",
        python("delete.py")
    );
    let plan = retention_plan(r#""retention.bytes" = 1000000"#, &helper);
    let foreign = run_text_once(&plan, &["--allow-exec"]);
    foreign.assert_verdict("FAIL", 1);
    assert_eq!(
        foreign.run["commands"][0]["last_output"],
        json!(["deleted below 50"])
    );
    let worst = &foreign.run["problems"][0];
    assert_eq!(
        json!([worst["kind"], worst["records"]["at_least"]]),
        json!(["lost", 50])
    );
}

#[tokio::test]
async fn a_flow_with_order_counts_what_a_relay_swaps_and_passes_its_twin() {
    let _turn = support::turn(1).await;
    let mut plan = r#"
name = "order"
cluster = { nodes = 1 }
producers = [{ name = "feed", topics = ["orders"], rate = "10/s", record = { template = '{"id":"{id}"}', key = "one" } }]
phases = { warmup = "8s", steady = "5s", recovery = "2s" }
[[topic]]
name = "orders"
partitions = 1
replication = 1
"#
    .to_owned();
    for name in ["ordered", "swapping"] {
        let relay = python("relay.py");
        plan += &format!(
            "[[topic]]\nname = '{name}'\npartitions = 1\nreplication = 1\n[[apps]]\nname = \
             '{name}'\ncommand = [{relay}, '{name}']\n[[flow]]\nname = '{name}'\napp = \
             '{name}'\nfrom = 'orders'\nto = '{name}'\norder = 'per-key'\n"
        );
    }
    let results = run_text_once(&plan, &["--allow-exec"]);
    results.assert_verdict("FAIL", 1);
    let swapped = results
        .text("apps/swapping-0.log")
        .matches("swapped")
        .count();
    assert_eq!(swapped, 5);
    for (name, expected) in [
        ("ordered", json!(["PASS", 0, 0])),
        ("swapping", json!(["FAIL", 0, swapped])),
    ] {
        let flow = named(&results.run["flows"], name);
        assert_eq!(
            json!([flow["verdict"], flow["missing"], flow["out_of_order"]]),
            expected
        );
    }
}
