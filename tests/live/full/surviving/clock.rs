//! The system clock is changed during a run. Metrics use the monotonic clock, and the report warns
//! of the jump.

use std::path::Path;

use crate::command::chaos_after;
use crate::plans::one_node;
use crate::program::{Running, leftovers, run_command};
use crate::results::events;
use crate::support;

/// Paths of libfaketime on Debian-based systems.
const LIBRARIES: [&str; 2] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketime.so.1",
];

#[tokio::test]
async fn a_clock_jump_during_a_run_changes_no_metric() {
    let _turn = support::turn(1).await;
    let library = LIBRARIES
        .into_iter()
        .find(|library| Path::new(library).exists())
        .expect("libfaketime is missing: scripts/setup clock");
    let folder = tempfile::tempdir().unwrap();
    let offset = folder.path().join("offset");
    std::fs::write(&offset, "+0").unwrap();
    let (program, out) = run_command(folder.path(), &one_node("5s", ""));
    // Only `chaos` may load the library: a program before it would leave its shared memory behind.
    let arguments = program.get_args().skip_while(|word| *word != "run");
    let mut faked = chaos_after(&[&format!("LD_PRELOAD={library}")], &[]);
    faked.args(arguments);
    // Fake only the wall clock, and reread the offset file on every call.
    faked
        .env("FAKETIME_TIMESTAMP_FILE", &offset)
        .env("FAKETIME_NO_CACHE", "1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    let mut running = Running::of(&mut faked);
    running.wait_for("steady");
    std::fs::write(&offset, "-2h").unwrap();
    let is_set_back = |event: &serde_json::Value| {
        event["wall_set_by_us"]
            .as_i64()
            .is_some_and(|by_us| by_us < -3_600_000_000)
    };
    support::until("the new time is recorded", || {
        events(&out, &["generator"]).iter().any(is_set_back)
    })
    .await;
    std::fs::write(&offset, "+3h").unwrap();
    let results = running.results(&out);
    assert_eq!(leftovers(&results.run), [""; 0]);

    results.assert_all_acknowledged("lone");
    assert_eq!(
        results.run["totals"]["due"],
        80 * 8,
        "80 records per second for 1, 5 and 2 s"
    );
    let ended_ms = results.run["ended_ms"].as_i64().unwrap();
    assert!(
        (7_000..21_000).contains(&ended_ms),
        "{ended_ms} ms from the start of `steady`"
    );
    let response = &results.group("lone")["latency"]["baseline"]["response"];
    assert!(response["max_us"].as_u64() < Some(5_000_000), "{response}");
    let warnings = results.run["warnings"].to_string();
    assert!(warnings.contains("the system clock jumped"), "{warnings}");
}
