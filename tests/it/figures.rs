//! The figures of every stored run agree with its CSV files and `latency.hlog`.

#[path = "../support/invariants.rs"]
mod invariants;

use std::fs;
use std::path::Path;

use kafka_chaos::report::replay::Replay;

use crate::released::{files, rewritten, runs_in, unpack};

/// The paths below `tests/data` that have this ending, without it.
fn stored(folder: &str, ending: &str) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(folder);
    let paths = files(&root).into_keys();
    paths.filter_map(|path| Some(path.strip_prefix(&root).ok()?.to_str()?.strip_suffix(ending)?.to_owned())).collect()
}

/// A run that was stored without its CSV files gets them from its events. Returns its summary.
fn assert_invariants(name: &str, run: &Path) -> String {
    let written = (!run.join("seconds.csv").exists()).then(|| rewritten(run));
    let replay = Replay::read(run).unwrap();
    let (json, summary) = (replay.json().unwrap(), replay.text(false, false));
    assert!(!json.contains("plan_unreadable"), "{name}: {summary}");
    invariants::assert_hold(name, written.as_ref().map_or(run, |folder| folder.path()), &json, &summary);
    summary
}

#[test]
fn the_runs_of_the_releases() {
    let mut count = 0;
    for archive in stored("released", ".tar.xz") {
        let folder = unpack(&archive);
        for run in runs_in(folder.path()) {
            assert_invariants(&format!("{archive}/{}", run.display()), &folder.path().join(run));
            count += 1;
        }
    }
    assert!(count >= 79, "{count}");
}

#[test]
fn the_recordings_of_other_tests() {
    let names = stored("", ".jsonl.gz");
    assert!(names.len() >= 62, "{names:?}");
    for name in names {
        let folder = tempfile::tempdir().unwrap();
        fs::copy(format!("{}/tests/data/{name}.jsonl.gz", env!("CARGO_MANIFEST_DIR")), folder.path().join("facts.jsonl.gz")).unwrap();
        assert_invariants(&name, folder.path());
    }
}

#[test]
fn the_drain_is_not_in_the_headline_of_a_load_test() {
    let loads = unpack("0cbd7b34/loads");
    for (run, expected) in [
        // 107,310 records in the baseline of 8 s, and 30,721 in the drain.
        ("max", "Throughput  13,414 records/s"),
        // The 7 records of the drain have a p99 of 8.20 ms.
        ("fixed", "p99 76.4 ms, max 125 ms; end-to-end p99 76.7 ms in the baseline"),
    ] {
        let summary = assert_invariants(run, &loads.path().join(run));
        assert!(summary.contains(expected), "{summary}");
    }
}
