//! A 90 s outage is reported as 90 s: nothing clamps it, times out, or drops waiting records.

use crate::plans::one_node;
use crate::program::{leftovers, run_text};
use crate::results::number;
use crate::{kill, support};

/// Records go to every partition continuously, and the default two-minute delivery timeout outlasts
/// the outage. Rebootstrapping is off: otherwise the clients would discard their metadata after
/// 30 s without a response, and `send` blocks for at most a minute.
const LOAD: &str = "rate = \"20/s\"\nrecord = { keys = 100 }\nconfig = { \
                    \"metadata.recovery.strategy\" = \"none\" }";

/// The only broker is paused for 90 s.
const STEPS: &str = r#"
[[step]]
at = "0s"
pause = { broker = 1 }

[[step]]
at = "0s"
wait = { for = "90s" }

[[step]]
at = "0s"
unpause = { broker = 1 }

[[expect]]
metric = "records.failed"
is = "== 0"
"#;

#[tokio::test]
async fn ninety_seconds_of_outage_read_as_ninety_seconds() {
    let _turn = support::turn(1).await;
    let results = run_text(&one_node("5s", STEPS).replace("rate = \"20/s\"", LOAD), &[]);
    results.assert_passed();
    // The resumed broker's session has expired. If it is fenced before its next heartbeat, a second
    // outage follows.
    let resumed_ms = number(&results.step("unpause"), "requested_ms");
    let mut rows = results.rows_with("recovery.csv", "step", "1");
    rows.retain(|row| number(row, "first_due_unserved_ms") < resumed_ms);
    assert_eq!(
        rows.len(),
        4 * 2,
        "one for each producer and partition: {rows:?}"
    );
    for row in &rows {
        let start_ms = number(row, "first_due_unserved_ms");
        let outage_ms = number(row, "outage_ms");
        // Each pair has a record due within a second of the pause, and none is acknowledged before
        // the broker resumes.
        assert!(
            start_ms < number(&results.step("pause"), "acknowledged_ms") + 1e3,
            "{row:?}"
        );
        assert!(start_ms + outage_ms >= resumed_ms, "{row:?}");
    }
    kill::assert_longest_outage_is_within_latency(&results, "lone");
    let longest_us = results.group("lone")["latency"]["after"]["response"]["max_us"]
        .as_u64()
        .unwrap();
    assert!(
        longest_us >= 89_500_000,
        "the histogram holds it, too: {longest_us} us"
    );
    let totals = &results.run["totals"];
    assert_eq!(
        (&totals["ok"], &totals["failed"], &totals["indeterminate"]),
        (&totals["due"], &0.into(), &0.into())
    );
    let audited = &results.run["audit"]["totals"];
    assert_eq!(
        (&audited["lost"], &audited["duplicated"]),
        (&0.into(), &0.into()),
        "{audited}"
    );
    let incident = results
        .rows_with("incidents.csv", "name", "pause broker 1")
        .remove(0);
    assert_eq!(
        (incident["cause"].as_str(), &incident["stalled_pairs"]),
        ("no_live_replica", &incident["total_pairs"])
    );
    assert_eq!(leftovers(&results.run), [""; 0]);
}
