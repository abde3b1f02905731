//! What must hold between the files of any run: totals are the sums of the CSV files, a rate times
//! its window is a count, and percentiles are those of `latency.hlog`. It reads only files, and is
//! included by `#[path]`, so it must not use the library.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::ops::Range;
use std::path::Path;

use base64::Engine as _;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::Deserializer;
use serde_json::{Value, json};

const SECOND_US: i64 = 1_000_000;
const OUTCOMES: [&str; 5] = ["due", "sent", "ok", "failed", "indeterminate"];
const WHOLE_RUN: Range<i64> = i64::MIN..i64::MAX;

/// Checks `run.json` and the summary, which may be newer than the other files in the folder.
pub(crate) fn assert_hold(name: &str, folder: &Path, run_json: &str, summary: &str) {
    let run: Value = serde_json::from_str(run_json).unwrap();
    let files = Files::read(name, folder);
    files.assert_totals(&run);
    files.assert_rates(&run);
    files.assert_percentiles(&run);
    assert_summary(name, &run, summary);
}

type Row = BTreeMap<String, String>;

struct Files<'a> {
    name: &'a str,
    folder: &'a Path,
    seconds: Vec<Row>,
    /// The seconds of each window.
    warm_up: Range<i64>,
    baseline: Range<i64>,
    after: Range<i64>,
    /// The first second that the load or the recording did not fill.
    load_end: i64,
    /// The histograms of `latency.hlog`, each with its tag, second and maximum.
    intervals: Vec<(String, i64, u64, Histogram<u64>)>,
}

/// A file that the run did not need has no rows.
fn rows(folder: &Path, file: &str) -> Vec<Row> {
    if !folder.join(file).exists() {
        return Vec::new();
    }
    csv::Reader::from_path(folder.join(file))
        .unwrap()
        .deserialize()
        .map(Result::unwrap)
        .collect()
}

fn sum(rows: &[Row], group: &Value, column: &str, seconds: &Range<i64>) -> u64 {
    let is_in = |row: &Row| {
        row.get("second")
            .is_none_or(|second| seconds.contains(&second.parse().unwrap()))
    };
    rows.iter()
        .filter(|row| *group == row["group"] && is_in(row))
        .map(|row| row[column].parse::<u64>().unwrap())
        .sum()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn events(folder: &Path) -> impl Iterator<Item = Value> {
    let file: Box<dyn Read> = match File::open(folder.join("facts.jsonl")) {
        Ok(file) => Box::new(file),
        Err(_) => Box::new(flate2::read::MultiGzDecoder::new(
            File::open(folder.join("facts.jsonl.gz")).unwrap(),
        )),
    };
    let lines = BufReader::new(file).lines().map(Result::unwrap);
    let is_wanted = |line: &String| {
        ["run_started", "phase_started", "second"]
            .iter()
            .any(|kind| line.contains(&format!("\"fact\":\"{kind}\"")))
    };
    lines
        .filter(is_wanted)
        .map(|line| serde_json::from_str(&line).unwrap())
}

impl<'a> Files<'a> {
    fn read(name: &'a str, folder: &'a Path) -> Self {
        let mut phases_us = Value::Null;
        let mut ended_us = i64::MAX;
        let mut reported_us = i64::MIN;
        for event in events(folder) {
            let time_us = event["time_us"].as_i64().unwrap();
            match (event["fact"].as_str().unwrap(), event["phase"].as_str()) {
                ("run_started", _) => phases_us = event["phases_us"].clone(),
                ("phase_started", Some("drain" | "end")) => ended_us = ended_us.min(time_us),
                ("second", _) => reported_us = reported_us.max(time_us),
                _ => {}
            }
        }
        let [warm_up_us, steady_us] = [0, 1].map(|phase| phases_us[phase].as_i64().unwrap());
        let first_second = (-warm_up_us).div_euclid(SECOND_US);
        let log = fs::read_to_string(folder.join("latency.hlog")).unwrap();
        let interval = |line: &str| {
            let [tag, start_s, _, max_ms, encoded] = Vec::from_iter(line.split(','))[..] else {
                panic!("{line}")
            };
            let bytes = base64::engine::general_purpose::STANDARD
                .decode(encoded)
                .unwrap();
            let [start_s, max_ms] = [start_s, max_ms].map(|number| number.parse::<f64>().unwrap());
            let histogram = Deserializer::new()
                .deserialize(&mut bytes.as_slice())
                .unwrap();
            (
                tag.to_owned(),
                first_second + start_s as i64,
                (max_ms * 1e3).round() as u64,
                histogram,
            )
        };
        Self {
            name,
            folder,
            seconds: rows(folder, "seconds.csv"),
            warm_up: i64::MIN..0,
            baseline: 0..steady_us / SECOND_US,
            after: steady_us / SECOND_US..i64::MAX,
            load_end: ended_us.min(reported_us).div_euclid(SECOND_US),
            intervals: log
                .lines()
                .filter_map(|line| line.strip_prefix("Tag="))
                .map(interval)
                .collect(),
        }
    }

    fn assert_totals(&self, run: &Value) {
        let name = self.name;
        for outcome in OUTCOMES {
            let mut all = 0;
            for group in list(&run["groups"]) {
                let [total, warm_up] = [&WHOLE_RUN, &self.warm_up]
                    .map(|seconds| sum(&self.seconds, &group["name"], outcome, seconds));
                assert_eq!(
                    group["totals"][outcome], total,
                    "{name}: {outcome} of {}",
                    group["name"]
                );
                assert_eq!(
                    group["warmup_totals"][outcome], warm_up,
                    "{name}: {outcome} of {} in the warm-up",
                    group["name"]
                );
                all += total;
            }
            assert_eq!(run["totals"][outcome], all, "{name}: {outcome}");
        }
        let files: [(&Value, &str, &[&str]); 3] = [
            (
                &run["consumers"],
                "consumers.csv",
                &["records", "undated", "bytes"],
            ),
            (
                &run["requesters"],
                "requesters.csv",
                &[
                    "due",
                    "sent",
                    "ok",
                    "failed",
                    "request_bytes",
                    "response_bytes",
                ],
            ),
            (
                &run["apps"],
                "app-seconds.csv",
                &["acknowledged", "fetched", "commits"],
            ),
        ];
        for (clients, file, columns) in files {
            let mut rows = rows(self.folder, file);
            for row in &mut rows {
                row.extend(row.get("app").map(|app| ("group".to_owned(), app.clone())));
            }
            for (client, column) in list(clients)
                .iter()
                .flat_map(|client| columns.iter().map(move |column| (client, *column)))
            {
                assert_eq!(
                    client[column],
                    sum(&rows, &client["name"], column, &WHOLE_RUN),
                    "{name}: {column} of {}",
                    client["name"]
                );
            }
        }
        let audited = rows(self.folder, "audit.csv");
        if run["audit"].is_object() {
            for column in [
                "acknowledged",
                "found",
                "lost",
                "duplicated",
                "out_of_order",
            ] {
                assert_eq!(
                    run["audit"]["totals"][column],
                    audited
                        .iter()
                        .map(|row| row[column].parse::<u64>().unwrap())
                        .sum::<u64>(),
                    "{name}"
                );
            }
        }
    }

    fn assert_rates(&self, run: &Value) {
        let name = self.name;
        let traffic = &run["traffic"];
        let has_producers = list(&run["groups"])
            .iter()
            .any(|group| group["engine"] != "app");
        let writers = Vec::from_iter(
            list(&run["groups"])
                .iter()
                .filter(|group| group["engine"] != "app" || !has_producers),
        );
        if run["plan_text"]
            .as_str()
            .is_some_and(|text| text.lines().any(|line| line.starts_with("records = ")))
        {
            // The time of a number of records ends within the last second that has an
            // acknowledgement.
            let until = |end: f64| {
                writers
                    .iter()
                    .map(|group| sum(&self.seconds, &group["name"], "ok", &(0..end as i64)))
                    .sum::<u64>()
            };
            let window = &traffic["baseline"];
            let length = traffic["baseline"]["seconds"].as_f64().unwrap();
            let records = until(self.load_end as f64);
            assert!(
                window["records"] == records
                    && until(length.ceil()) == records
                    && until(length.ceil() - 1.0) < records,
                "{name}: {window}"
            );
            return assert!(
                (window["records_per_second"].as_f64().unwrap() - records as f64 / length).abs()
                    <= 0.005_001,
                "{name}: {window}"
            );
        }
        for (window, seconds) in [
            (&traffic["baseline"], &self.baseline),
            (&traffic["after"], &self.after),
            (traffic, &(0..i64::MAX)),
        ] {
            let seconds = seconds.start..seconds.end.min(self.load_end);
            if seconds.is_empty() {
                assert_eq!(
                    window["records_per_second"],
                    Value::Null,
                    "{name}: a rate over no time"
                );
                continue;
            }
            let length = (seconds.end - seconds.start) as f64;
            let records: u64 = writers
                .iter()
                .map(|group| sum(&self.seconds, &group["name"], "ok", &seconds))
                .sum();
            // A rate has two decimal places.
            let error =
                (window["records_per_second"].as_f64().unwrap() * length - records as f64).abs();
            assert!(
                error <= 0.005_001 * length,
                "{name}: {records} records in {seconds:?}, but {window}"
            );
            if window != traffic {
                assert_eq!(
                    json!([window["records"], window["seconds"]]),
                    json!([records, length]),
                    "{name}: {seconds:?}"
                );
            }
        }
    }

    /// The count, median, 99th percentile and maximum of these series, by nearest rank.
    fn latency(&self, is_wanted: impl Fn(&str) -> bool, seconds: &Range<i64>) -> Value {
        let mut counts = BTreeMap::<u64, u64>::new();
        let mut max_us = 0;
        for (_, _, interval_max_us, histogram) in self
            .intervals
            .iter()
            .filter(|(tag, second, ..)| is_wanted(tag) && seconds.contains(second))
        {
            max_us = max_us.max(*interval_max_us);
            for step in histogram.iter_recorded() {
                *counts.entry(step.value_iterated_to()).or_default() += step.count_at_value();
            }
        }
        let count: u64 = counts.values().sum();
        let at = |percent: u64| {
            let mut below = 0;
            let mut ranks = counts
                .iter()
                .map(|(us, count)| (*us, (below += count, below).1));
            ranks
                .find(|(_, rank)| 100 * rank >= percent * count)
                .map(|(us, _)| us.min(max_us))
        };
        if count == 0 {
            Value::Null
        } else {
            json!({"count": count, "p50_us": at(50), "p99_us": at(99), "max_us": max_us})
        }
    }

    fn assert_percentiles(&self, run: &Value) {
        let name = self.name;
        let traffic = &run["traffic"];
        for group in list(&run["groups"]) {
            let group_name = group["name"].as_str().unwrap();
            for (window, seconds) in [
                ("warmup", &self.warm_up),
                ("baseline", &self.baseline),
                ("after", &self.after),
            ] {
                for (field, series) in [
                    ("response", "response_ok"),
                    ("service", "service_ok"),
                    ("response_bad", "response_bad"),
                ] {
                    let expected =
                        self.latency(|tag| tag == format!("{group_name}/{series}"), seconds);
                    assert_eq!(
                        group["latency"][window][field], expected,
                        "{name}: {field} of {group_name} in {window}"
                    );
                }
            }
        }
        for (found, seconds) in [
            (&traffic["baseline"]["latency"], &self.baseline),
            (&traffic["baseline_latency"], &self.baseline),
            (&traffic["after"]["latency"], &self.after),
            (&traffic["after_latency"], &self.after),
            (&traffic["latency"], &(0..i64::MAX)),
        ] {
            assert_eq!(
                *found,
                self.latency(|tag| tag.ends_with("/response_ok"), seconds),
                "{name}: latency in {seconds:?}"
            );
        }
    }
}

/// Each rate and p99 of the summary is that of its window in `run.json`, to the digits that it
/// shows.
fn assert_summary(name: &str, run: &Value, summary: &str) {
    let baseline = &run["traffic"]["baseline"];
    let after = &run["traffic"]["after"];
    let rows = match (
        list(&run["steps"]).is_empty(),
        baseline["seconds"].is_null(),
    ) {
        _ if run["totals"]["due"] == 0 => {
            return assert!(!summary.contains("records/s"), "{name}: {summary}");
        }
        (false, _) => [
            ("Throughput", "Throughput", baseline),
            ("With faults", "With faults", after),
        ]
        .to_vec(),
        (true, false) => [("Throughput", "Latency", baseline)].to_vec(),
        (true, true) => [("Throughput", "Latency", after)].to_vec(),
    };
    let unwrapped = summary.replace("\n            ", " ");
    let words = |label: &str| {
        Vec::from_iter(
            unwrapped
                .lines()
                .filter_map(|line| line.strip_prefix(label))
                .flat_map(str::split_whitespace),
        )
    };
    for (rate_label, latency_label, window) in rows {
        let number = |word: &str| word.replace(',', "").parse::<f64>().unwrap();
        let rate = words(rate_label)
            .windows(2)
            .find(|pair| pair[1].starts_with("records/s"))
            .map(|pair| number(pair[0]));
        let expected = window["records_per_second"].as_f64();
        let is_rounded = |(shown, exact): (f64, f64)| {
            (shown - exact).abs() <= if exact < 10.0 { 0.050_001 } else { 0.5 }
        };
        assert!(
            rate.is_some() == expected.is_some() && rate.zip(expected).is_none_or(is_rounded),
            "{name}: {window} in {summary}"
        );

        let unit_us = |unit: &str| {
            [("us", 1.0), ("ms", 1e3), ("s", 1e6)]
                .into_iter()
                .find(|(name, _)| unit.starts_with(name))
                .unwrap()
                .1
        };
        let words = words(latency_label);
        let shown = Vec::from_iter(
            words
                .windows(3)
                .filter(|words| words[0] == "p99")
                .map(|words| number(words[1]) * unit_us(words[2])),
        );
        let enough = [&window["latency"], &window["end_to_end"]]
            .into_iter()
            .filter(|times| times["count"].as_u64() >= Some(100));
        let expected = Vec::from_iter(enough.map(|times| times["p99_us"].as_f64().unwrap()));
        let are_close = shown
            .iter()
            .zip(&expected)
            .all(|(shown, exact)| (shown - exact).abs() <= 0.006 * exact);
        assert!(
            shown.len() == expected.len() && are_close,
            "{name}: {window} in {summary}"
        );
    }
}
