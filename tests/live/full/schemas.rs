//! confluent-kafka's deserializers read the Protobuf and JSON that chaos writes. They need
//! `examples/build schemas`.

use serde_json::{Value, json};

use super::flows::path;
use crate::program::run_once;
use crate::results::Results;
use crate::support;

/// The orders that the application has logged.
fn decoded(results: &Results, topic: &str) -> Vec<Value> {
    let log = results.text("apps/app-0.log");
    log.lines()
        .filter_map(|line| serde_json::from_str(line.strip_prefix(topic)?).ok())
        .collect()
}

fn count_between(orders: &[Value], above: i64, up_to: i64) -> usize {
    orders
        .iter()
        .filter(|order| (above + 1..=up_to).contains(&order["price"]["cents"].as_i64().unwrap()))
        .count()
}

#[tokio::test]
async fn records_are_decoded_and_a_filter_is_judged_by_its_condition() {
    let _turn = support::turn(1).await;
    let plan = path("tests/data/flows/schemas/plan.toml");
    let results = run_once(&plan, &["--allow-exec"]);
    assert_eq!(results.run["verdict"], "PASS", "{}", results.stdout);
    let orders = decoded(&results, "protobuf");
    let flows = &results.run["flows"];
    let fields = ["at", "tier", "items", "flags"].map(|name| &orders[0][name]);
    assert_eq!(
        json!(fields),
        json!(["2026-01-01T00:00:00Z", "GOLD", [{ "count": -3 }], { "gift": true }])
    );
    assert_eq!(flows[0]["delivered"], orders.len());
    assert_eq!(
        flows[1]["filtered"],
        count_between(&decoded(&results, "json"), 0, 100)
    );

    let results = run_once(
        &plan,
        &[
            "--allow-exec",
            "--set",
            "flow.filter.when=/price/cents > 50",
        ],
    );
    let flow = &results.run["flows"][1];
    assert_eq!(
        json!([flow["verdict"], flow["missing"]]),
        json!(["FAIL", count_between(&decoded(&results, "json"), 50, 100)])
    );

    let results = run_once(
        &plan,
        &[
            "--allow-exec",
            "--set",
            "flow.filter.when=/price/cents > 150",
        ],
    );
    let flow = &results.run["flows"][1];
    assert_eq!(
        json!([flow["verdict"], flow["unexpected"]]),
        json!(["FAIL", count_between(&decoded(&results, "json"), 100, 150)])
    );
}
