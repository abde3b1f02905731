//! The README's demo, with one JVM option that saves CPU time. `full::shipped` runs it unchanged.

use crate::plans::{QUICK_JIT, shipped, with_broker_defaults};
use crate::program::{chaos, left_of, run_plan, text};
use crate::{audit, kill, support};

#[tokio::test]
async fn the_demo_passes_and_every_kill_stalls_all_pairs_until_the_broker_is_fenced() {
    let _turn = support::alone().await;
    let doctor = chaos(&["doctor"]).output().unwrap();
    assert!(doctor.status.success(), "{}", text(&doctor));

    let folder = tempfile::tempdir().unwrap();
    let (plan, demo) = (folder.path().join("demo.toml"), std::fs::read_to_string(shipped("rolling-restart")).unwrap());
    std::fs::write(&plan, with_broker_defaults(&demo, &[QUICK_JIT])).unwrap();
    let results = run_plan(&plan, &[]);
    results.assert_passed();
    results.assert_all_acknowledged("steady");
    audit::nothing_is_lost(&results);
    let audited = &results.run["audit"]["totals"];
    assert_eq!((&audited["duplicated"], &audited["out_of_order"]), (&0.into(), &0.into()), "the producers are idempotent: {audited}");
    let kills = results.rows_with("steps.csv", "action", "kill");
    assert_eq!(kills.iter().map(|kill| &kill["resolved_node"]).collect::<Vec<_>>(), ["1", "2", "3"]);
    assert!(kills.iter().any(|kill| kill["was_controller"] == "true"), "{kills:?}");
    for kill in &kills {
        kill::assert_stalled_until_fenced(&results, kill, "steady", 20 * 6);
    }
    kill::assert_longest_outage_is_within_latency(&results, "steady");
    // A busy machine can add a stall that no step explains.
    let incidents: Vec<_> = results.rows("incidents.csv").into_iter().filter(|row| !row["steps"].is_empty()).collect();
    let found: Vec<_> =
        incidents.iter().map(|row| ["name", "cause", "total_pairs"].map(|column| row[column].as_str()).join(", ")).collect();
    assert_eq!(found, [1, 2, 3].map(|node| format!("kill broker {node}, session_timeout, 120")));
    assert_eq!(left_of(&results.run), [""; 0]);
}
