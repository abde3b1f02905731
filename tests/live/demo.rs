//! The demo's plan at its full rate, with one JVM option that saves CPU time, and at the ordinary
//! priority that a user's run has. `full::shipped` runs it unchanged.

use std::collections::BTreeSet;

use crate::plans::{QUICK_JIT, shipped, with_broker_defaults};
use crate::priority::Priority;
use crate::program::{chaos, leftovers, run_at, text};
use crate::results::{Results, number};
use crate::{audit, kill, repeats, support};

#[tokio::test]
async fn the_demo_passes_and_every_kill_stalls_all_pairs_until_the_broker_is_fenced() {
    let _turn = support::alone().await;
    let doctor = chaos(&["doctor"]).output().unwrap();
    assert!(doctor.status.success(), "{}", text(&doctor));

    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("demo.toml");
    let demo = std::fs::read_to_string(shipped("rolling-restart")).unwrap();
    std::fs::write(&plan, with_broker_defaults(&demo, &[QUICK_JIT])).unwrap();
    let results = repeats::until_on_time(&[], |_| run_at(Priority::Ordinary, &plan, &[]));
    results.assert_passed();
    results.assert_all_acknowledged("steady");
    audit::assert_nothing_lost(&results);
    let audited = &results.run["audit"]["totals"];
    assert_eq!(
        (&audited["duplicated"], &audited["out_of_order"]),
        (&0.into(), &0.into()),
        "the producers are idempotent: {audited}"
    );
    assert_eq!(
        results
            .text("report.html")
            .contains("chaos is not optimised"),
        cfg!(debug_assertions)
    );
    let kills = results.rows_with("steps.csv", "action", "kill");
    assert_eq!(
        kills
            .iter()
            .map(|kill| &kill["resolved_node"])
            .collect::<Vec<_>>(),
        ["1", "2", "3"]
    );
    assert!(
        kills.iter().any(|kill| kill["was_controller"] == "true"),
        "{kills:?}"
    );
    for kill in &kills {
        kill::assert_stalled_until_fenced(&results, kill, "steady", 20 * 6);
    }
    kill::assert_longest_outage_is_within_latency(&results, "steady");
    // A busy machine can add a stall that no step explains.
    let incidents: Vec<_> = results
        .rows("incidents.csv")
        .into_iter()
        .filter(|row| !row["steps"].is_empty())
        .collect();
    let found: Vec<_> = incidents
        .iter()
        .map(|row| {
            ["name", "cause", "total_pairs"]
                .map(|column| row[column].as_str())
                .join(", ")
        })
        .collect();
    assert_eq!(
        found,
        [1, 2, 3].map(|node| format!("kill broker {node}, session_timeout, 120"))
    );
    for (at, incident) in incidents.iter().enumerate() {
        let until_ms = kills
            .get(at + 1)
            .map_or(f64::INFINITY, |next| number(next, "requested_ms"));
        assert_stalled_pairs_match_gaps(
            &results,
            number(incident, "stalled_pairs"),
            number(&kills[at], "requested_ms"),
            until_ms,
        );
    }
    assert_eq!(leftovers(&results.run), [""; 0]);
}

/// An incident counts the pairs with a gap above the outage threshold. On a fast machine these are
/// all pairs, but the threshold follows the baseline latency. `run.json` rounds it to milliseconds,
/// so a gap within 1 ms of it may count or not.
fn assert_stalled_pairs_match_gaps(results: &Results, reported: f64, from_ms: f64, until_ms: f64) {
    let gaps = results.events(&["gap"]);
    let pairs_above = |threshold_ms: f64| {
        let outages = gaps.iter().filter(|gap| {
            let [due_ms, ok_ms] =
                ["first_due_us", "first_ok_us"].map(|field| gap[field].as_f64().unwrap() / 1e3);
            ok_ms - due_ms > threshold_ms && from_ms < ok_ms && due_ms < until_ms
        });
        outages
            .map(|gap| (gap["producer"].as_i64(), gap["partition"].as_i64()))
            .collect::<BTreeSet<_>>()
            .len() as f64
    };
    let threshold_ms = results.group("steady")["outage_threshold_ms"]
        .as_f64()
        .unwrap();
    let recorded = pairs_above(threshold_ms + 1.0)..=pairs_above(threshold_ms - 1.0);
    assert!(
        reported > 0.0 && recorded.contains(&reported),
        "{reported} stalled pairs after {from_ms} ms, but the gaps show {recorded:?}"
    );
}
