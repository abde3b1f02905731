//! Templates on every engine, and a flow, a check, helpers and the steps that write records. The
//! flow's processor is a built-in group.

use serde_json::json;

use crate::program::run_text_once;
use crate::results::Results;
use crate::{repeats, support};

const PLAN: &str = r#"
name = "flows"
cluster = { nodes = 1 }
topic = [{ name = "orders", partitions = 2, replication = 1 }, { name = "copies", partitions = 1, replication = 1 }]
consumers = [{ name = "reader", topics = ["orders"] }]
consumer-groups = [{ name = "copier", topics = ["orders"], output = "copies", config = { "auto.offset.reset" = "earliest" } }]
flow = [{ from = "orders", to = "copies" }]
check = [{ name = "count", command = ["sh", "-c", 'grep -c "is_resent.:false.*gold" "$CHAOS_INPUTS"'] }]
helper = [
  { name = "service", command = ["sh", "-c", "echo up; exec sleep 600"], ready = { output = "up" } },
  { name = "driver", command = ["sh", "-c", "echo ${KAFKA_BOOTSTRAP_SERVERS%%:*} done"] },
]
phases = { warmup = "1s", steady = "2s", recovery = "10s" }
step = [{ at = "0s", resend = { topic = "orders", records = 3 } }, { at = "0s", poison = { topic = "orders", partition = 1, kind = "tombstone" } }]
expect = [{ metric = "records.lost", is = "== 0" }, { metric = "records.duplicated", is = "== 0" }]
"#;

const RECORD: &str = r#"{ template = '{"id":"{id}","tier":"gold","key":"{key}"}', key = "k{int:1..5}", headers = { trace = "{uuid}" } }"#;

#[tokio::test]
async fn every_engine_sends_a_template_and_the_flow_accounts_for_each_input() {
    let _turn = support::turn(2).await;
    let producers = |engine| {
        format!(
            "[[producers]]\nname = '{engine}'\nengine = '{engine}'\ntopics = ['orders']\nrate = \
             '20/s'\nrecords = 80\nrecord = {RECORD}\n"
        )
    };
    let plan = PLAN.to_owned() + &["native", "librdkafka", "java"].map(producers).concat();
    repeats::until_on_time(&["records.foreign"], |_| {
        checked(run_text_once(&plan, &["--allow-exec"]))
    })
    .assert_passed();
}

fn checked(results: Results) -> Results {
    let run = &results.run;
    let flow = &results.run["flows"][0];
    assert_eq!(
        [&run["totals"]["ok"], &run["audit"]["totals"]["found"]],
        [240, 240]
    );
    assert_eq!(
        run["audit"]["foreign"], 7,
        "the steps write six repeated records and one tombstone"
    );
    let counts = [
        "inputs",
        "delivered",
        "missing",
        "duplicated",
        "repeated_inputs",
        "poison",
        "without_input",
    ]
    .map(|count| &flow[count]);
    assert_eq!(counts, [240, 240, 0, 6, 6, 1, 1], "{flow}");
    let commands = Vec::from_iter(run["commands"].as_array().unwrap().iter().map(|command| {
        json!([
            command["name"],
            command["exit_code"],
            command["last_output"]
        ])
    }));
    assert_eq!(
        json!(commands),
        json!([
            ["count", 0, ["240"]],
            ["service", 143, ["up"]],
            ["driver", 0, ["127.0.0.1 done"]]
        ])
    );
    for reader in run["consumers"].as_array().unwrap() {
        assert!(
            reader["baseline"]["count"].as_u64() > Some(0),
            "the end-to-end latency needs the ID header: {reader}"
        );
    }
    results
}
