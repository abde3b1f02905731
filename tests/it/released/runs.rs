//! The analysis of recorded runs, compared exactly with the `run.json` that the release wrote. Each run is replayed once.
//!
//! Sentences are not pinned, nor are the values that the release gets wrong: each test names those.

use serde_json::{Value, json};

use super::{assert_keeps, printed_json, read_json, unpack};

/// Fields that hold prose.
const PROSE: [&str; 6] = ["summary", "warnings", "remarks", "in_words", "value_in_words", "what"];

/// Replays a run and compares all of `run.json` except prose and the `wrong` paths.
fn replay(name: &str, wrong: &[&str]) -> Value {
    let folder = unpack(&format!("runs/{name}"));
    let mut stored = read_json(&folder.path().join("run.json"));
    // The name of a check is prose too; other names are not.
    for check in stored["checks"].as_array_mut().unwrap() {
        check.as_object_mut().unwrap().remove("name");
    }
    let found = printed_json(folder.path(), &["report", "--json", "."]);
    assert_keeps(name, &stored, &found, &[&PROSE, wrong].concat());
    found
}

/// The layer that delayed a step most, its node, and the delay in milliseconds.
fn delay(run: &Value, step: u32) -> Value {
    let held = &run["layers"].as_array().unwrap().iter().find(|layers| layers["step"] == step).unwrap()["held"];
    json!([held["layer"], held["node"], held["for_ms"]])
}

#[test]
fn each_kill_of_a_roll_waits_for_the_session_timeout() {
    // The release blames the starts for outages that the kills caused.
    let run = replay("rolling-kill", &["steps/2/outages", "steps/5/outages", "steps/8/outages", "layers/1", "layers/3", "layers/5"]);
    let expected = [json!(["detected", 1, 9145]), json!(["detected", 2, 9196]), json!(["detected", 3, 9055])];
    assert_eq!([2, 5, 8].map(|step| delay(&run, step)), expected);
    assert_eq!([&run["totals"]["ok"], &run["groups"][0]["metadata_requests"]["total"]], [88_242, 866]);
}

#[test]
fn a_stuck_record_is_not_counted_as_acknowledged() {
    // The release misses that record's outage, and blames the start for the kill.
    let run = replay("stuck-record", &["steps/0/outages", "steps/2/outages", "layers/1"]);
    assert_eq!([&run["totals"]["sent"], &run["totals"]["ok"], &run["audit"]["totals"]["found"]], [6782, 6781, 6781]);
    assert_eq!(delay(&run, 2), json!(["detected", 2, 8247]));
}

#[test]
fn a_half_open_link_delays_delivery() {
    // The release blames the controller for follower lag, and counts one pair too many in the second group.
    let run = replay("lag-then-half-open", &["layers/0", "outages/1"]);
    assert_eq!(delay(&run, 4), json!(["delivery", 1, 20_129]));
    assert_eq!([1, 3].map(|index| &run["steps"][index]["outages"][1]["outage_ms"]["max"]), [11_338, 20_129]);
}

#[test]
fn two_groups_have_their_own_outages() {
    // The release blames the session timeout and the start, but the partition had no live replica.
    let run = replay("two-groups", &["layers", "steps/2/outages"]);
    assert_eq!([0, 1].map(|group| &run["steps"][1]["outages"][group]["outage_ms"]["max"]), [11_265, 11_571]);
}

#[test]
fn sends_fail_while_the_only_broker_is_down() {
    // The release blames the controller, and counts rejected sends as a partition.
    let run = replay("only-broker-down", &["layers", "outages"]);
    assert_eq!([&run["totals"]["failed"], &run["steps"][1]["outages"][0]["outage_ms"]["max"]], [13, 14_041]);
}

#[test]
fn the_audit_counts_duplicated_and_reordered_records() {
    // The release treats lifting the limit as a fault.
    let run = replay("duplicates", &["steps/1/outages", "layers/1"]);
    assert_eq!(["lost", "duplicated", "out_of_order"].map(|count| &run["audit"]["totals"][count]), [0, 816, 997]);
    assert_eq!(delay(&run, 1), json!(["fetched", 2, 8290]));
}

#[test]
fn an_isolated_broker_fetches_metadata_late() {
    // The release counts the outage again for the repair.
    let run = replay("isolated-broker", &["steps/2/outages"]);
    assert_eq!(delay(&run, 2), json!(["fetched", 3, 16_272]));
}

#[test]
fn a_graceful_roll_has_short_outages() {
    // The release draws idle time as a wait.
    let run = replay("graceful-roll", &["waterfall/segments"]);
    assert_eq!([1, 4, 7].map(|index| &run["steps"][index]["outages"][0]["outage_ms"]["max"]), [1460, 1783, 1822]);
}

#[test]
fn a_run_without_faults_finds_every_record() {
    let run = replay("throughput", &[]);
    assert_eq!([&run["totals"]["ok"], &run["audit"]["totals"]["found"]], [20_779_324; 2]);
}
