//! The plans and results that the releases wrote (`tests/data/released`) keep their meaning. No
//! cluster is needed.

mod collections;
mod comparison;
mod directories;
mod format;
mod judge;
mod outages;
mod plans;
mod reports;
mod runs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use chaos_recording::event_reader::EventReader;
use chaos_recording::folder::RunFolder;
use chaos_report::results::Results;
use serde_json::Value;
use tempfile::TempDir;

use crate::program::{chaos, text};

/// Unpacks an archive's only folder into a temporary one.
pub(crate) fn unpack(name: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let archive = format!(
        "{}/tests/data/released/{name}.tar.xz",
        env!("CARGO_MANIFEST_DIR")
    );
    let output = Command::new("tar")
        .args(["-xJf", &archive, "--strip-components=1"])
        .current_dir(&folder)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "cannot unpack {archive}: {}",
        text(&output)
    );
    folder
}

/// Runs `chaos` in a folder, without a container engine, so that a regression cannot start a
/// cluster.
fn chaos_in(folder: &Path, arguments: &[&str]) -> Output {
    chaos(arguments)
        .current_dir(folder)
        .env(
            "DOCKER_HOST",
            format!("unix://{}/none.sock", folder.display()),
        )
        .output()
        .unwrap()
}

fn printed_json(folder: &Path, arguments: &[&str]) -> Value {
    let output = chaos_in(folder, arguments);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{arguments:?}: {}",
        text(&output)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// The directories of the runs below a folder, relative to it.
pub(crate) fn runs_in(folder: &Path) -> BTreeSet<PathBuf> {
    let events = files(folder)
        .into_keys()
        .filter(|path| path.ends_with("facts.jsonl") || path.ends_with("facts.jsonl.gz"));
    events
        .map(|path| {
            path.parent()
                .unwrap()
                .strip_prefix(folder)
                .unwrap()
                .to_owned()
        })
        .collect()
}

/// Writes the events of a run into a new directory, as a live run does.
pub(crate) fn rewritten(run: &Path) -> TempDir {
    let new = tempfile::tempdir().unwrap();
    let mut results = Results::create(RunFolder::exactly(new.path()).unwrap()).unwrap();
    for event in EventReader::open(run).unwrap() {
        results.write(&event.unwrap()).unwrap();
    }
    results.finish().unwrap();
    new
}

/// Every file below a folder, with its content.
pub(crate) fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    if path.is_file() {
        return BTreeMap::from([(path.to_owned(), fs::read(path).unwrap())]);
    }
    fs::read_dir(path)
        .unwrap()
        .flat_map(|entry| files(&entry.unwrap().path()))
        .collect()
}

/// Released notes that no longer apply, with their replacements.
const REWORDED: [(&str, &str); 4] = [
    (
        "\"KAFKA_HEAP_OPTS\": \"-Xmx128m -XX:TieredStopAtLevel=1\"",
        "\"KAFKA_HEAP_OPTS\": \"********\"",
    ),
    (" An idle application is not stalled.", ""),
    (
        "records that were written without an acknowledgement",
        "records that may be copies",
    ),
    (
        "\"up to N\" counts records that may be copies.",
        "A flow counts duplicates without them.",
    ),
];

/// The fields of `run.json` that the releases got wrong. `figures` checks them against the CSV
/// files.
const CORRECTED: [&str; 2] = ["traffic/records_per_second", "traffic/bytes_per_second"];

/// The beginnings of the checks that no release had. They are left out where they pass.
const ADDED_CHECKS: [&str; 2] = ["no harm to the records of", "no corrupt record"];

fn is_added(text: &str) -> bool {
    ADDED_CHECKS.iter().any(|start| text.contains(start))
}

fn remove_added_checks(run: &mut Value) {
    if let Some(checks) = run.get_mut("checks").and_then(Value::as_array_mut) {
        checks.retain(|check| {
            check["verdict"] != "PASS" || !is_added(check["name"].as_str().unwrap())
        });
    }
}

/// The metric that the releases got wrong in the same way.
const THROUGHPUT: &str = "records.ok-per-second";

/// Takes that metric out of a `compare.json`.
fn remove_throughput(comparison: &mut Value) -> Vec<Value> {
    comparison["figures"]
        .as_array_mut()
        .unwrap()
        .extract_if(.., |figure| figure["name"]["metric"] == THROUGHPUT)
        .collect()
}

/// Takes the metrics that no release had out of a `compare.json`.
fn remove_added_metrics(comparison: &mut Value) {
    let figures = comparison["figures"].as_array_mut().unwrap();
    figures.retain(|figure| !is_added_metric(figure["name"]["metric"].as_str().unwrap()));
}

/// `name` may go on with a group and a window.
fn is_added_metric(name: &str) -> bool {
    name.contains(".mean") || name.contains(".p95")
}

/// The rows that show those fields, and the rows that no release had.
const UNPINNED_ROWS: [&str; 6] = [
    "Throughput",
    "Latency",
    "With faults",
    "Errors",
    "Changed",
    "Also seen",
];

/// A report without those rows, and without the end-to-end latency that stood in the row of the
/// consumers.
fn without_corrected_rows(report: &str) -> String {
    let mut is_corrected = false;
    let mut is_in_errors = false;
    let mut kept = String::new();
    for line in report.split_inclusive('\n') {
        // JUnit has the errors as a sentence.
        if is_in_errors || line.starts_with("Errors: ") {
            is_in_errors = !line.ends_with(".\n");
            continue;
        }
        let has_label = |label| {
            line.starts_with(&format!("{label:<12}"))
                || line.starts_with(&format!("- **{label}:**"))
        };
        is_corrected =
            UNPINNED_ROWS.into_iter().any(has_label) || (is_corrected && line.starts_with(' '));
        match line
            .split_once(", end-to-end p99 ")
            .filter(|_| has_label("Consumers"))
        {
            Some((before, after)) => {
                kept.extend([before, &after[after.find([';', '\n']).unwrap()..]]);
            }
            None if is_corrected => {}
            None => kept.push_str(line),
        }
    }
    kept.replace("\n\n\n", "\n\n")
}

fn comparable(stored: &str, found: &str) -> [String; 2] {
    [
        &REWORDED
            .iter()
            .fold(stored.to_owned(), |text, (old, new)| text.replace(old, new)),
        found,
    ]
    .map(without_corrected_rows)
}

/// Asserts that `found` is the content of a stored file. A failure shows the first line that
/// differs.
#[track_caller]
fn assert_stored(what: &str, stored: &Path, found: impl AsRef<[u8]>) {
    let stored =
        fs::read_to_string(stored).unwrap_or_else(|error| panic!("{what} is not stored: {error}"));
    let [stored, found] = comparable(&stored, str::from_utf8(found.as_ref()).unwrap());
    let mut found_lines = found.split_inclusive('\n');
    for (index, line) in stored.split_inclusive('\n').enumerate() {
        assert_eq!(
            found_lines.next(),
            Some(line),
            "{what}, line {}: the left is new, the right is stored",
            index + 1
        );
    }
    assert_eq!(
        found_lines.next(),
        None,
        "{what} has more lines than the stored file"
    );
}

/// Asserts that `found` has every field of `stored` with the same value; it may have more fields.
///
/// A field whose path ends with an entry of `unpinned` need only exist. Integers are exact.
/// Fractions agree to eight digits, because their last bits depend on the math library.
fn assert_superset(path: &str, stored: &Value, found: &Value, unpinned: &[&str]) {
    match (stored, found) {
        _ if unpinned
            .iter()
            .any(|end| path.ends_with(&format!("/{end}"))) => {}
        (Value::Object(stored), Value::Object(found)) => {
            for (key, value) in stored {
                let path = format!("{path}/{key}");
                assert_superset(
                    &path,
                    value,
                    found
                        .get(key)
                        .unwrap_or_else(|| panic!("{path} is missing")),
                    unpinned,
                );
            }
        }
        (Value::Array(stored), Value::Array(found)) => {
            assert_eq!(found.len(), stored.len(), "length of {path}");
            for (index, (stored, found)) in stored.iter().zip(found).enumerate() {
                assert_superset(&format!("{path}/{index}"), stored, found, unpinned);
            }
        }
        _ if stored.is_f64() && found.is_f64() => {
            let stored = stored.as_f64().unwrap();
            let found = found.as_f64().unwrap();
            assert!(
                (found - stored).abs() <= stored.abs() * 1e-8,
                "{path} is {found}, was {stored}"
            );
        }
        _ => assert_eq!(found, stored, "{path}"),
    }
}
