//! The files of a run, and assertions that many tests make about them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

/// A row of a CSV file, by column name.
pub(crate) type Row = BTreeMap<String, String>;

/// A numeric cell.
pub(crate) fn number(row: &Row, column: &str) -> f64 {
    row[column]
        .parse()
        .unwrap_or_else(|_| panic!("{column} is not a number in {row:?}"))
}

/// The item with this name in a list of `run.json`.
#[track_caller]
pub(crate) fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    let Some(item) = list
        .as_array()
        .and_then(|items| items.iter().find(|item| item["name"] == name))
    else {
        panic!("no {name} in {list}");
    };
    item
}

/// An event's time in milliseconds, on the same axis as the CSV files.
pub(crate) fn time_ms(event: &Value) -> f64 {
    event["time_us"].as_f64().unwrap() / 1e3
}

/// The `run.json` of a run, which may still be in progress.
pub(crate) fn run_json(folder: &Path) -> Value {
    let text = std::fs::read_to_string(folder.join("run.json"));
    serde_json::from_str(
        &text.unwrap_or_else(|error| panic!("no run.json in {}: {error}", folder.display())),
    )
    .unwrap()
}

/// The events of these kinds that a run has written so far, in order.
pub(crate) fn events(folder: &Path, kinds: &[&str]) -> Vec<Value> {
    let text = std::fs::read_to_string(folder.join("facts.jsonl")).unwrap();
    let lines = text
        .split_inclusive('\n')
        .filter(|line| line.ends_with('\n'));
    let events = lines.map(|line| serde_json::from_str::<Value>(line).unwrap());
    events
        .filter(|event| kinds.contains(&event["fact"].as_str().unwrap()))
        .collect()
}

/// Whether a file of a run in progress contains this text yet.
pub(crate) fn has_written(folder: &Path, file: &str, text: &str) -> bool {
    std::fs::read_to_string(folder.join(file)).is_ok_and(|written| written.contains(text))
}

#[derive(Debug)]
pub(crate) struct Results {
    pub(crate) folder: PathBuf,
    pub(crate) run: Value,
    /// `None` for a run inside the test's process.
    pub(crate) code: Option<i32>,
    /// The summary.
    pub(crate) stdout: String,
    /// The progress output.
    pub(crate) stderr: String,
    owned: Option<TempDir>,
}

impl Results {
    pub(crate) fn of(folder: &Path, code: Option<i32>, stdout: String, stderr: String) -> Self {
        Self {
            run: run_json(folder),
            folder: folder.to_path_buf(),
            code,
            stdout,
            stderr,
            owned: None,
        }
    }

    /// Removes `folder` when the results are dropped, unless the test fails.
    pub(crate) fn owning(mut self, folder: TempDir) -> Self {
        self.owned = Some(folder);
        self
    }

    pub(crate) fn rows(&self, file: &str) -> Vec<Row> {
        let mut reader = csv::Reader::from_path(self.folder.join(file)).unwrap();
        reader.deserialize().map(|row| row.unwrap()).collect()
    }

    pub(crate) fn rows_with(&self, file: &str, column: &str, value: &str) -> Vec<Row> {
        self.rows(file)
            .into_iter()
            .filter(|row| row[column] == value)
            .collect()
    }

    pub(crate) fn step(&self, action: &str) -> Row {
        self.rows_with("steps.csv", "action", action).remove(0)
    }

    /// The events of these kinds, in order.
    pub(crate) fn events(&self, kinds: &[&str]) -> Vec<Value> {
        events(&self.folder, kinds)
    }

    /// When a phase began.
    pub(crate) fn phase_ms(&self, phase: &str) -> f64 {
        time_ms(
            self.events(&["phase_started"])
                .iter()
                .find(|event| event["phase"] == phase)
                .unwrap(),
        )
    }

    pub(crate) fn group(&self, name: &str) -> &Value {
        named(&self.run["groups"], name)
    }

    /// The layer analysis of a step in `run.json`.
    pub(crate) fn layers_of(&self, step: &Row) -> &Value {
        let layers = self.run["layers"].as_array().unwrap();
        layers
            .iter()
            .find(|layers| layers["step"] == number(step, "step"))
            .unwrap_or_else(|| panic!("{step:?} is not in {layers:?}"))
    }

    /// The text of a file.
    pub(crate) fn text(&self, file: &str) -> String {
        std::fs::read_to_string(self.folder.join(file)).unwrap()
    }

    /// The run ended with exactly this verdict and exit code.
    #[track_caller]
    pub(crate) fn assert_verdict(&self, verdict: &str, code: i32) {
        assert_eq!(
            (self.run["verdict"].as_str(), self.code),
            (Some(verdict), Some(code)),
            "{}",
            self.run["reasons"]
        );
    }

    #[track_caller]
    pub(crate) fn assert_passed(&self) {
        self.assert_verdict("PASS", 0);
    }

    /// Every record of a group was acknowledged, and `seconds.csv` adds up to the counts in
    /// `run.json`.
    pub(crate) fn assert_all_acknowledged(&self, name: &str) {
        let (group, seconds) = (
            self.group(name),
            self.rows_with("seconds.csv", "group", name),
        );
        let sum = |column: &str| {
            seconds
                .iter()
                .map(|row| row[column].parse::<u64>().unwrap())
                .sum::<u64>()
        };
        let due = sum("due");
        assert!(due > 0, "{name}");
        for (count, expected) in [
            ("due", due),
            ("sent", due),
            ("ok", due),
            ("failed", 0),
            ("indeterminate", 0),
        ] {
            assert_eq!(
                (group["totals"][count].as_u64(), sum(count)),
                (Some(expected), expected),
                "{count} of {name}"
            );
        }
        assert_eq!(
            group["metadata_requests"]["total"],
            sum("metadata_requests"),
            "{name}"
        );
    }
}

impl Drop for Results {
    fn drop(&mut self) {
        if let Some(folder) = self.owned.take()
            && std::thread::panicking()
        {
            eprintln!("the results are kept in {}", folder.keep().display());
        }
    }
}

/// Metadata requests by client ID, from the brokers' request logs.
pub(crate) fn requests_in_logs(results: &Results, group: &str) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for row in results
        .rows("requests.csv")
        .into_iter()
        .filter(|row| row["request"] == "METADATA")
    {
        if row["client"]
            .strip_prefix(group)
            .is_some_and(|rest| rest.starts_with('-'))
        {
            *counts.entry(row["client"].clone()).or_default() +=
                row["count"].parse::<u64>().unwrap();
        }
    }
    counts
}
