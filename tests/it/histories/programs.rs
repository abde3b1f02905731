//! The default suite on `tests/data/flows/programs.py`, as `tests/live/full/programs.rs` runs it.

use super::*;

/// The lost inputs by each program's own record, and whether `chaos` can know that very number.
///
/// A killed process does not log its last acknowledgements, and the wire shows only the offsets
/// that no instance has fetched.
const DEFECTS: [(&str, u64, bool); 14] = [
    ("batching-acks-1", 111, true),
    ("batching-commits-early", 46, false),
    ("batching-drops-batch", 1, true),
    ("database-commits-early", 28, true),
    ("database-drops-batch", 35, true),
    ("filter-skips-offset", 43, false),
    ("only-reading-skips-offset", 59, false),
    ("plain-acks-1", 116, true),
    ("plain-commits-early", 17, true),
    ("plain-skips-offset", 44, false),
    ("plain-swallows", 23, true),
    ("timer-drops-batch", 204, true),
    ("timestamps-swallows", 7, true),
    ("validating-swallows", 18, true),
];

fn replayed(name: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let status = Command::new("xz")
        .arg("-dc")
        .arg(format!("{FOLDER}/../programs/{name}.jsonl.xz"))
        .stdout(File::create(folder.path().join("facts.jsonl")).unwrap())
        .status()
        .unwrap();
    assert!(status.success(), "{name}");
    report(folder.path())
}

#[test]
fn every_defect_fails_with_the_records_that_it_has_lost() {
    let run = replayed("defects");
    let accounts = run["accounts"].as_array().unwrap();
    for (name, truth, is_exact) in DEFECTS {
        let account = accounts
            .iter()
            .find(|account| account["client"] == name)
            .unwrap();
        let lost = account["lost"]["at_least"].as_u64().unwrap();
        let least = if is_exact { truth } else { 1 };
        assert!((least..=truth).contains(&lost), "{account}");
        assert_eq!(app(&run, name)["verdict"], "FAIL", "{name}");
        // The feed's own count.
        assert_eq!(account["records"]["total"], 12_091, "{account}");
    }
    // Its record does not follow the inputs that were truncated in its retry topic.
    assert_eq!(app(&run, "retry-topic-acks-1")["verdict"], "FAIL");
}

#[test]
fn no_behaviour_is_blamed_for_a_loss() {
    // By their own records, none has lost an input.
    let run = replayed("correct");
    let accounts = run["accounts"].as_array().unwrap();
    assert_eq!(accounts.len(), 14 + 3, "programs and producers");
    for account in accounts {
        assert_eq!(account["lost"]["at_least"], 0, "{account}");
    }
    let apps = run["apps"].as_array().unwrap().iter();
    let others = apps.filter(|app| app["kind"] == "process" && app["verdict"] != "PASS");
    // `transactions` blocked in librdkafka for good. Its own record ends there, and its log says
    // that it has exceeded `max.poll.interval.ms`.
    assert_eq!(
        Value::from_iter(others.map(|app| json!([app["name"], app["verdict"]]))),
        json!([["last-per-key", "UNKNOWN"], ["transactions", "HANG"]])
    );
}
