//! Every stored run gives the reports that `chaos report` of `0c850cb` gives for it, or of a later release that recorded it. Only the
//! corrected throughput, two limits, parts of a few outages and some explanations differ, and the reports have more rows and fields.
//!
//! A run with applications, or one before `0cbd7b34` with damage, keeps every value. Its text has snapshots.

use std::fs;
use std::path::{Path, PathBuf};

use super::{CORRECTED, assert_stored, assert_superset, chaos_in, read_json, rewritten, runs_in, unpack};

const THIRD_RELEASE: &str = "0cbd7b34";
const FIFTH_RELEASE: &str = "bd2a6543";
const SIXTH_RELEASE: &str = "c5fd12c2";

/// A part of an outage in these runs was charged to stale metadata, although the client had the right leader.
const WITHOUT_STALE_METADATA: [&str; 2] = ["5fcbe246/history/", "0c850cb/runs/watch/"];

/// The last in-sync replica was killed before the other had returned, so the advice is now to wait for a full ISR.
const WITH_EARLY_STOP: &str = "0c850cb/recordings/groups/unclean-election/";

/// The explanation gave 4.7 s for an outage of 4.8 s that the table charged to one cause.
const WITH_TWO_LENGTHS: &str = "0c850cb/recordings/blind/causes/follower-frozen/";

/// The warm-up was faster than the baseline, so the warning no longer advises a longer one.
const WITH_FAST_WARM_UP: [&str; 3] = ["bd2a6543/bench/runs/06/", "bd2a6543/bench/runs/08/", "bd2a6543/bench/runs/10/"];

/// In parts of two pauses, the only member of a group was said to wait for its own session.
const WITH_OWN_SESSION: &str = "0c850cb/runs/groups/";

/// The release whose reports are stored for an archive or a file in it, unless that is `0c850cb`.
fn later_release(name: &str) -> Option<&'static str> {
    [THIRD_RELEASE, "5fcbe246", FIFTH_RELEASE, SIXTH_RELEASE].into_iter().find(|release| name.starts_with(release))
}

fn has_applications(run_json: &Path) -> bool {
    read_json(run_json)["apps"].as_array().is_some_and(|apps| apps.iter().any(|app| app["kind"] == "process"))
}

fn has_damage(run_json: &Path) -> bool {
    let run = read_json(run_json);
    let of_producers = ["lost", "duplicated", "out_of_order"].map(|count| &run["audit"]["totals"][count]);
    let of_groups = run["consumer_groups"].as_array().into_iter().flatten().map(|group| &group["skipped"]);
    let of_apps = run["apps"]
        .as_array()
        .into_iter()
        .flatten()
        .flat_map(|app| ["lost", "duplicated", "out_of_order", "skipped"].map(|count| &app[count]));
    of_producers.into_iter().chain(of_groups).chain(of_apps).any(|count| count.as_u64() > Some(0))
}

/// The fourth release named these limits on a healthy broker on loopback, from one connection's padding and from waiting requests.
fn has_unproven_limit(run_json: &Path) -> bool {
    matches!(read_json(run_json)["load_test"]["limit"]["kind"].as_str(), Some("link" | "batching"))
}

/// These explanations claimed more than had been observed, lacked advice, or spoke of one producer as of several.
fn has_replaced_explanation(run_json: &Path) -> bool {
    let text = fs::read_to_string(run_json).unwrap();
    let replaced = ["reported no failure", "leader and coordinator were running", "\"broker CPU limit\"", "\"not_authorized\""];
    let has_one_producer = read_json(run_json)["growth"].as_array().into_iter().flatten().any(|growth| growth["producers"] == 1);
    has_one_producer || replaced.iter().any(|words| text.contains(words))
}

/// `run.json` without the sentence about errors, which no release had.
fn without_errors(found: &[u8]) -> serde_json::Value {
    let mut found: serde_json::Value = serde_json::from_slice(found).unwrap();
    if let Some(sentences) = found.get_mut("summary").and_then(serde_json::Value::as_array_mut) {
        sentences.retain(|sentence| !sentence.as_str().unwrap().starts_with("Errors: "));
    }
    found
}

/// Compares a file with the stored one, which has the stored `run.json` beside it.
fn assert_same(name: &str, stored: &Path, found: &[u8]) {
    const PROSE: [&str; 4] = ["summary", "explanation", "change", "trade_off"];
    let texts = || (fs::read_to_string(stored).unwrap(), str::from_utf8(found).unwrap());
    let run_json = stored.with_file_name("run.json");
    let is_current = name.starts_with(FIFTH_RELEASE) || name.starts_with(SIXTH_RELEASE);
    let is_corrected = !is_current && has_unproven_limit(&run_json);
    let has_new_breakdown = WITHOUT_STALE_METADATA.iter().any(|run| name.starts_with(run)) || name.starts_with(WITH_OWN_SESSION);
    let lists_causes =
        name.ends_with("/incidents.csv") || matches!(name.strip_prefix(WITH_OWN_SESSION), Some("group-incidents.csv" | "group-pauses.csv"));
    let has_new_warning = WITH_FAST_WARM_UP.iter().any(|run| name.starts_with(run));
    let is_explained_again = has_replaced_explanation(&run_json) || name.starts_with(WITH_EARLY_STOP);
    let is_reworded = is_corrected
        || is_explained_again
        || has_new_breakdown
        || name.starts_with(WITH_TWO_LENGTHS)
        || has_new_warning
        || has_applications(&run_json)
        || (later_release(name).is_none() && has_damage(&run_json));
    match stored.extension().and_then(|end| end.to_str()).filter(|end| is_reworded || *end == "json") {
        Some("json") if is_corrected => {
            let found: serde_json::Value = serde_json::from_slice(found).unwrap();
            assert_eq!(found["load_test"]["limit"]["is_confirmed"], false, "{name}");
            assert_superset(name, &read_json(stored), &found, &["load_test/limit"]);
        }
        Some("json") => {
            let unpinned = [
                &CORRECTED[..],
                if is_reworded { &PROSE } else { &[] },
                if is_explained_again { &["advice", "in_words"] } else { &[] },
                if has_new_warning { &["warnings"] } else { &[] },
                if has_new_breakdown { &["breakdown", "waterfall/segments"] } else { &[] },
            ]
            .concat();
            assert_superset(name, &read_json(stored), &without_errors(found), &unpinned);
        }
        Some("txt" | "md") => {
            let (stored, found) = texts();
            assert!(found.starts_with(stored.lines().next().unwrap().trim_end_matches(')')), "{name}");
            insta::assert_snapshot!(name.replace(['/', '.'], "_"), found);
        }
        Some("csv") if (has_new_breakdown || is_explained_again) && lists_causes => {
            insta::assert_snapshot!(name.replace(['/', '.'], "_"), texts().1);
        }
        // The rest is the summary, which has its snapshot.
        Some("xml") => {
            let (stored, found) = texts();
            assert_eq!(found.split("<system-out>").next(), stored.split("<system-out>").next(), "{name}");
        }
        _ => assert_stored(name, stored, found),
    }
}

/// Compares each report of each of an archive's `count` runs with the stored one.
fn assert_reports(archive: &str, count: usize) {
    let folder = unpack(archive);
    let reports = unpack(&format!("{}/reports", later_release(archive).unwrap_or("0c850cb")));
    let runs = runs_in(folder.path());
    assert_eq!(runs.len(), count, "runs in {archive}");
    for run in runs {
        let name = Path::new(archive).join(&run);
        let run = folder.path().join(run);
        let assert_file = |file: &str, found: &[u8]| {
            assert_same(&name.join(file).display().to_string(), &reports.path().join(&name).join(file), found);
        };
        let assert_printed = |file: &str, flags: &[&str]| {
            let output = chaos_in(&run, &[&["report", "."], flags].concat());
            assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{}", name.display());
            assert_file(file, &output.stdout);
            assert_file("exit-code", format!("{}\n", output.status.code().unwrap()).as_bytes());
        };
        assert_printed("run.json", &["--json", "--junit", "junit.xml"]);
        assert_printed("summary.txt", &[]);
        assert_printed("details.txt", &["--details", "--no-html"]);
        assert_printed("report.md", &["--markdown", "--no-html"]);
        for file in ["junit.xml", "incidents.csv"] {
            assert_file(file, &fs::read(run.join(file)).unwrap());
        }
    }
}

/// Writes the events of an archive's runs into new directories, which must get the data files that the live runs wrote.
fn assert_files(archive: &str) {
    let folder = unpack(archive);
    for run in runs_in(folder.path()) {
        let stored = folder.path().join(&run);
        let new = rewritten(&stored);
        let paths = fs::read_dir(&stored).unwrap().map(|entry| entry.unwrap().path());
        let is_data = |path: &PathBuf| path.extension().is_some_and(|end| end == "csv" || end == "hlog" || end == "json");
        let paths: Vec<PathBuf> = paths.filter(is_data).collect();
        assert!(paths.contains(&stored.join("run.json")) && paths.contains(&stored.join("steps.csv")), "{paths:?}");
        for path in paths {
            let file = path.file_name().unwrap();
            let name = Path::new(archive).join(&run).join(file).display().to_string();
            let found = fs::read(new.path().join(file)).unwrap_or_else(|error| panic!("{name} is not written: {error}"));
            assert_same(&name, &path, &found);
        }
    }
}

/// For the archives that `0c850cb` wrote itself.
fn assert_reports_and_files(archive: &str, count: usize) {
    let archive = format!("0c850cb/{archive}");
    assert_reports(&archive, count);
    assert_files(&archive);
}

#[test]
fn runs_of_the_first_release() {
    let names = [
        "duplicates",
        "graceful-roll",
        "isolated-broker",
        "lag-then-half-open",
        "only-broker-down",
        "rolling-kill",
        "stuck-record",
        "throughput",
        "two-groups",
    ];
    for name in names {
        assert_reports(&format!("runs/{name}"), 1);
    }
}

#[test]
fn compared_runs_of_the_first_release() {
    assert_reports("comparisons/max-age", 14);
}

#[test]
fn recordings_of_groups_applications_and_blind_rounds() {
    assert_reports("0c850cb/recordings", 29);
}

#[test]
fn consumer_groups_with_transactions_and_racks() {
    assert_reports_and_files("runs/groups", 1);
}

#[test]
fn applications_with_protocol_faults() {
    assert_reports_and_files("runs/apps", 1);
}

#[test]
fn workers_with_link_faults_and_topic_changes() {
    assert_reports_and_files("runs/workers", 1);
}

#[test]
fn acl_changes_interrupted_by_a_signal() {
    assert_reports_and_files("runs/acl", 1);
}

#[test]
fn zookeeper_mode() {
    assert_reports_and_files("runs/zookeeper", 1);
}

#[test]
fn an_upgrade_and_failed_steps() {
    assert_reports_and_files("runs/upgrade", 1);
}

#[test]
fn an_existing_cluster() {
    assert_reports_and_files("runs/existing", 1);
}

#[test]
fn a_run_that_abort_if_stopped() {
    assert_reports_and_files("runs/aborted", 1);
}

#[test]
fn a_watch() {
    assert_reports_and_files("runs/watch", 1);
}

#[test]
fn the_run_of_a_suite() {
    assert_reports_and_files("suite", 1);
}

#[test]
fn the_runs_of_a_capacity_search() {
    assert_reports_and_files("capacity", 3);
}

#[test]
fn the_runs_of_a_comparison() {
    assert_reports_and_files("comparison", 4);
}

#[test]
fn runs_of_the_third_release() {
    for (name, count) in [("flows", 1), ("suite", 1), ("baseline", 3), ("hunt", 3)] {
        let archive = format!("{THIRD_RELEASE}/{name}");
        assert_reports(&archive, count);
        assert_files(&archive);
    }
    assert_reports("0cbd7b34/loads", 2);
}

#[test]
fn a_benchmark_and_a_run_with_histories_of_the_fourth_release() {
    for (archive, count) in [("5fcbe246/bench", 13), ("5fcbe246/history", 1)] {
        assert_reports(archive, count);
        assert_files(archive);
    }
    assert!(chaos_in(unpack("5fcbe246/bench").path(), &["plan", "check", "plan.toml"]).status.success());
}

#[test]
fn a_benchmark_and_a_hunt_of_the_fifth_release() {
    for (name, count) in [("bench", 22), ("hunt", 4)] {
        let archive = format!("{FIFTH_RELEASE}/{name}");
        assert_reports(&archive, count);
        assert_files(&archive);
    }
    assert!(chaos_in(unpack("bd2a6543/bench").path(), &["plan", "check", "plan.toml"]).status.success());
}

#[test]
fn a_benchmark_of_the_sixth_release() {
    assert_reports("c5fd12c2/bench", 1);
    assert_files("c5fd12c2/bench");
}

#[test]
fn the_secrets_that_the_sixth_release_stored_are_in_no_report() {
    let run = unpack("c5fd12c2/secrets");
    let read = |name: &str| fs::read_to_string(run.path().join(name)).unwrap();
    assert!(["madeup-python", "madeup-go", "madeup-node", "madeup-check"].iter().all(|secret| read("run.json").contains(secret)));
    let printed = [&["--junit", "junit.xml"][..], &["--json"], &["--details"], &["--markdown"]].map(|flags| {
        let output = chaos_in(run.path(), &[&["report", "."], flags].concat());
        assert_eq!(output.status.code(), Some(1));
        crate::program::text(&output)
    });
    for text in printed.into_iter().chain(["report.html", "junit.xml"].map(read)) {
        assert!(!text.contains("madeup") && text.replace('\\', "").contains("map[password:********]"), "{text}");
    }
}
