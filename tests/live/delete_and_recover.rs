//! `delete-records` and `clients-recovered` on a real broker.

use crate::plans::steps;
use crate::program::{leftovers, run_text_once};
use crate::results::Results;
use crate::{repeats, support};

const HEAD: &str = r#"
name = "delete-and-recover"
cluster = { kafka = "4.3.0", nodes = 1 }
topic = [{ name = "orders", partitions = 1, replication = 1 }]
producers = [{ name = "steady", count = 2, topics = ["orders"], rate = "20/s" }]
consumers = [{ name = "reader", topics = ["orders"] }]
phases = { warmup = "2s", steady = "2s", recovery = "1s" }
"#;

const RECOVERED: (&str, &str, &str) = (
    r#"wait = { for = "clients-recovered" }"#,
    "done",
    "no stall in `steady`",
);

/// Each action, its outcome, and a part of its detail.
const STEPS: &[(&str, &str, &str)] = &[
    RECOVERED,
    (
        r#"delete-records = { topic = "orders", partition = 0, before = 10 }"#,
        "done",
        "advanced by 10 in 1 of 1 partitions",
    ),
    // The reader falls behind, and its position is deleted.
    (
        r#"link = { from = "clients", to = 1, fault = "black-hole" }"#,
        "done",
        "",
    ),
    (
        r#"link = { from = "clients", group = "steady", to = 1, fault = "none" }"#,
        "done",
        "responds",
    ),
    RECOVERED,
    (
        r#"delete-records = { topic = "orders" }"#,
        "done",
        "in 1 of 1 partitions",
    ),
    (
        r#"link = { from = "clients", to = 1, fault = "none" }"#,
        "done",
        "responds",
    ),
    RECOVERED,
    (
        r#"link = { from = "clients", group = "steady", to = 1, delay = "600ms" }"#,
        "done",
        "responds",
    ),
    (
        r#"wait = { for = "clients-recovered", within = "3s" }"#,
        "failed",
        "group `steady` has 2 stalled producer-partition pairs",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_are_not_lost_and_stalled_clients_have_not_recovered() {
    let _turn = support::turn(1).await;
    let plan = format!(
        "{HEAD}\n{}",
        steps(STEPS.iter().map(|(action, ..)| *action))
    );
    let results = repeats::until_on_time(&["step_failed"], |_| checked(run_text_once(&plan, &[])));
    results.assert_verdict("FAIL", 1);
}

fn checked(results: Results) -> Results {
    let rows = results.rows("steps.csv");
    assert_eq!(rows.len(), STEPS.len(), "{rows:?}");
    for ((action, outcome, detail), row) in STEPS.iter().zip(&rows) {
        assert_eq!(action.split(' ').next(), Some(row["action"].as_str()));
        assert!(
            row["outcome"] == *outcome && row["detail"].contains(detail),
            "{action}: {row:?}"
        );
    }
    let deleted = 10
        + rows[5]["detail"]
            .split(' ')
            .find_map(|word| word.parse::<u64>().ok())
            .unwrap();
    let audit = |name: &str| results.run["audit"]["totals"][name].as_u64().unwrap();
    assert_eq!(
        (
            audit("lost"),
            audit("acknowledged") + audit("indeterminate_found")
        ),
        (0, audit("found") + deleted)
    );
    assert!(
        results
            .text("report.html")
            .contains("acknowledged records were deleted by the plan")
    );
    let reader = &results.run["consumers"][0];
    assert_eq!(
        reader["errors"]["1"], 1,
        "one OFFSET_OUT_OF_RANGE: {reader}"
    );
    assert_eq!(leftovers(&results.run), [""; 0]);
    results
}
