//! The analysis of recorded runs, compared exactly with the `run.json` that the release wrote. The
//! summary is a snapshot.
//!
//! Sentences are not pinned, nor are the values that the release gets wrong: each test names those.

use chaos_report::replay::Replay;
use serde_json::{Value, json};

use super::{CORRECTED, assert_superset, chaos_in, read_json, unpack};

/// Fields that hold prose.
const PROSE: [&str; 6] = [
    "summary",
    "warnings",
    "remarks",
    "in_words",
    "value_in_words",
    "what",
];

/// The release divided outages by time window and drew idle time as a route change.
const REDERIVED: [&str; 5] = [
    "held",
    "held_median",
    "waterfall/segments",
    "waterfall/stages",
    "spreads",
];

/// Replays a run and compares all of `run.json` except prose and the `wrong` paths.
fn replay(name: &str, wrong: &[&str]) -> Value {
    let folder = unpack(&format!("runs/{name}"));
    let mut stored = read_json(&folder.path().join("run.json"));
    // The name of a check is prose too; other names are not.
    for check in stored["checks"].as_array_mut().unwrap() {
        check.as_object_mut().unwrap().remove("name");
    }
    let replay = Replay::read(folder.path()).unwrap();
    let mut found: Value = serde_json::from_str(&replay.json().unwrap()).unwrap();
    super::remove_added_checks(&mut found);
    // Failed records did not fail a run of that release. The snapshot has today's verdict.
    let has_failed = found["reason_codes"] == serde_json::json!(["records_failed"]);
    let judged: &[&str] = if has_failed {
        &["verdict", "reasons", "checks"]
    } else {
        &[]
    };
    let summary = replay
        .text(false, false)
        .replace(folder.path().to_str().unwrap(), "DIR");
    // The heading of the incidents is extra.
    assert!(
        summary.lines().count() <= 31 && summary.lines().all(|line| line.len() <= 100),
        "{summary}"
    );
    insta::assert_snapshot!(name, summary);
    assert_superset(
        name,
        &stored,
        &found,
        &[&PROSE[..], &REDERIVED, &CORRECTED, judged, wrong].concat(),
    );
    found
}

/// Steps, cause, layer, node, stalled pairs, all pairs and longest outage of each incident.
fn incidents(run: &Value) -> Value {
    let fields = [
        "steps",
        "cause",
        "layer",
        "node",
        "stalled_pairs",
        "total_pairs",
        "longest_outage_ms",
    ];
    run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|incident| json!(fields.map(|field| &incident[field])))
        .collect()
}

/// The steps that the released field `layers[].held` reports as delayed, with the layer and its
/// node.
fn delayed(run: &Value) -> Value {
    let delayed = run["layers"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|layers| !layers["held"].is_null());
    delayed
        .map(|layers| {
            json!([
                layers["step"],
                layers["held"]["layer"],
                layers["held"]["node"]
            ])
        })
        .collect()
}

#[test]
fn each_kill_of_a_roll_is_an_incident_and_no_start_is_blamed() {
    // The release blames the starts for outages that the kills caused.
    let run = replay("rolling-kill", &["outages", "waits", "waterfall"]);
    let expected = [(2, 1, 14_261), (5, 2, 13_262), (8, 3, 14_753)];
    assert_eq!(
        incidents(&run),
        json!(expected.map(|(kill, node, ms)| json!([
            [kill, kill + 1],
            "session_timeout",
            "detected",
            node,
            300,
            300,
            ms
        ])))
    );
    assert_eq!(
        delayed(&run),
        json!(expected.map(|(kill, node, _)| json!([kill, "detected", node])))
    );
    assert_eq!(
        run["incidents"][2]["overlap"],
        json!({"incidents": [2, 3], "outage_ms": 24_340})
    );
    assert_eq!(
        [2, 5, 8].map(|start| &run["steps"][start]["outages"][0]["own_ms"]),
        [&Value::Null; 3]
    );
}

#[test]
fn a_stuck_record_is_an_incident() {
    // The release blames the start for the kill.
    let run = replay("stuck-record", &["outages", "waits", "waterfall"]);
    let kill = json!([[2, 3], "session_timeout", "detected", 2, 867, 5213, 10_685]);
    assert_eq!(
        incidents(&run),
        json!([
            kill,
            [[2, 3], "sequence_stuck", "delivery", 3, 1, 5213, 44_530]
        ])
    );
    assert_eq!(delayed(&run), json!([[2, "detected", 2]]));
}

#[test]
fn follower_lag_and_a_half_open_link_have_different_causes() {
    // The release counts rejected sends of the second group as a pair.
    let run = replay("lag-then-half-open", &["outages/1", "waits", "unexplained"]);
    let lag = json!([[2, 3], "follower_lag", "delivery", 2, 2, 3, 11_338]);
    assert_eq!(
        incidents(&run),
        json!([lag, [[4], "unreachable_leader", "route", 1, 3, 3, 20_129]])
    );
    assert_eq!(delayed(&run), json!([[2, "delivery", 2], [4, "route", 1]]));
    assert_eq!(
        ["stalled", "pairs"].map(|count| &run["steps"][3]["outages"][1][count]),
        [1, 1]
    );
}

#[test]
fn pairs_are_counted_over_all_groups() {
    let run = replay("two-groups", &[]);
    assert_eq!(
        incidents(&run),
        json!([[[2, 3], "no_live_replica", "detected", 2, 2, 4, 11_571]])
    );
}

#[test]
fn the_only_broker_leaves_no_live_replica() {
    // The release counts rejected sends as a partition.
    let run = replay("only-broker-down", &["outages", "waits", "unexplained"]);
    assert_eq!(
        incidents(&run),
        json!([[[2, 3], "no_live_replica", "detected", 1, 1, 1, 14_041]])
    );
    assert_eq!(delayed(&run), json!([[2, "detected", 1]]));
}

#[test]
fn lifting_a_limit_is_a_repair() {
    let run = replay("duplicates", &[]);
    assert_eq!(
        incidents(&run),
        json!([[[1, 2], "slow_broker", "fetched", 2, 15, 15, 15_210]])
    );
}

#[test]
fn an_isolated_broker_is_stale_on_the_partition_that_it_led() {
    // The release blames the repair for the last stalls.
    let run = replay(
        "isolated-broker",
        &["steps/2/outages", "waits", "layers/1/waterfall"],
    );
    assert_eq!(
        incidents(&run),
        json!([[[2, 3], "stale_broker", "fetched", 3, 3, 3, 25_315]])
    );
    let remark = run["layers"][0]["remarks"][0].as_str().unwrap();
    assert!(
        remark.contains("on the leader of t/2")
            && remark.contains("broker 3 still returned leader 3"),
        "{remark}"
    );
}

#[test]
fn a_graceful_roll_shows_no_idle_time_and_names_consumer_errors() {
    let run = replay("graceful-roll", &["waterfall"]);
    for waterfall in run["layers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|layers| &layers["waterfall"])
    {
        let mut routes = waterfall["stages"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|stage| stage["layer"] == "route");
        assert!(
            routes.all(|route| route["time_ms"].as_i64() <= waterfall["last_ack_ms"].as_i64()),
            "{waterfall}"
        );
    }
    let error = |error, count| {
        json!(
            {"consumer": "reader", "window": "after", "error": error, "count": count}
        )
    };
    let errors = run["consumer_errors"].as_array().unwrap();
    assert!(
        errors.contains(&error("UNKNOWN_LEADER_EPOCH", 218))
            && errors.contains(&error("FENCED_LEADER_EPOCH", 132)),
        "{errors:?}"
    );
}

#[test]
fn a_run_without_faults_has_no_incident() {
    assert_eq!(incidents(&replay("throughput", &[])), json!([]));
}

#[test]
fn report_adds_incidents_csv_and_prints_each_view() {
    let folder = unpack("runs/two-groups");
    let printed =
        |flag| String::from_utf8(chaos_in(folder.path(), &["report", flag, "."]).stdout).unwrap();
    assert!(
        printed("--markdown").contains("\n| 1 kill broker 2 | 2/4 | 11.6 s | no live replica ")
    );
    assert!(printed("--details").contains("\nLoad generator\n"));
    insta::assert_snapshot!(std::fs::read_to_string(folder.path().join("incidents.csv")).unwrap());
    assert_eq!(
        chaos_in(folder.path(), &["report", "--markdown", "--json", "."])
            .status
            .code(),
        Some(2)
    );
}
