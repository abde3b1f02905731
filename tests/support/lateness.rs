//! Decides from `run.json` whether a live test may discard a run because its load generator was
//! late.
//!
//! The verdict is not enough: UNKNOWN outranks FAIL, and a plan without expectations has no reason
//! code for lost records.

use std::collections::BTreeSet;

use serde_json::Value;

const LATE: &str = "generator_late";
const STALLED: &str = "generator_stalled";

/// Metrics that are measured from a record's due time, so that any lateness raises them.
const RAISED_BY_LATENESS: [&str; 3] = ["generator.lateness.", "latency.", "end-to-end."];
/// Metrics that count a stall of the generator as an outage.
const RAISED_BY_A_STALL: [&str; 4] = [
    "outage.max",
    "outage.p99",
    "outage.median",
    "outage.stalled",
];

/// Counts that are 0 in a healthy run: the name (a metric's, where one exists), the section of
/// `run.json`, and the path in it.
const DAMAGE: [(&str, &str, &str); 26] = [
    ("records.failed", "totals", "/failed"),
    ("records.indeterminate", "totals", "/indeterminate"),
    ("records.lost", "audit", "/totals/lost"),
    ("records.duplicated", "audit", "/totals/duplicated"),
    ("records.out-of-order", "audit", "/totals/out_of_order"),
    ("records.failed-found", "audit", "/totals/failed_found"),
    ("records.corrupt", "audit", "/corrupt"),
    ("records.foreign", "audit", "/foreign"),
    ("audit.unreported", "audit", "/totals/untold_found"),
    ("audit.overflow", "audit", "/refused"),
    ("audit.unread", "audit", "/unread"),
    ("group.skipped", "consumer_groups", "/skipped"),
    ("group.reprocessed", "consumer_groups", "/reprocessed"),
    ("group.out-of-order", "consumer_groups", "/out_of_order"),
    ("group.truncated", "consumer_groups", "/truncated"),
    ("group.two-owners", "consumer_groups", "/two_owners"),
    ("group.aborted-seen", "consumer_groups", "/aborted_seen"),
    (
        "group.output.duplicated",
        "consumer_groups",
        "/output_duplicated",
    ),
    ("group.output.lost", "consumer_groups", "/output_lost"),
    ("transactions.not-atomic", "transactions", "/not_atomic"),
    ("app.lost", "apps", "/lost"),
    ("app.duplicated", "apps", "/duplicated"),
    ("app.out-of-order", "apps", "/out_of_order"),
    ("app.failed-found", "apps", "/failed_found"),
    ("app.skipped", "apps", "/skipped"),
    ("app.reprocessed", "apps", "/reprocessed"),
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lateness {
    OnTime,
    /// The run may be repeated.
    OnlyProblem,
    /// The run must be judged as it is, because of these reason codes and counts.
    AlongWith(BTreeSet<String>),
}

/// `provoked` names the reason codes and counts that the plan causes on purpose, and that the test
/// has checked in this run.
///
/// Panics if `run.json` lacks a count, even in a run that was on time, so that a renamed field
/// cannot hide damage.
pub(crate) fn judge(run: &Value, provoked: &[&str]) -> Lateness {
    let codes: Vec<&str> = run["reason_codes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|code| code.as_str().unwrap())
        .collect();
    let has_stalled = run["lateness"]["stall_us"].is_u64();
    let mut unmet = run["expectations"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|expectation| expectation["met"] == false);
    let explains_expectations =
        unmet.all(|expectation| is_explained(expectation["text"].as_str().unwrap(), has_stalled));
    let mut unknown = run["expectations"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|expectation| expectation["met"].is_null());
    let explains_unknown =
        unknown.all(|expectation| is_time(expectation["text"].as_str().unwrap()));
    let reasons = codes.iter().copied().filter(|code| {
        let is_explained = match *code {
            "expectation_not_met" => explains_expectations,
            "expectation_not_measured" => explains_unknown,
            code => is_lateness(code),
        };
        !is_explained
    });
    let damage = DAMAGE
        .iter()
        .filter(|(_, section, path)| is_counted(run, section, path))
        .map(|(name, ..)| *name);
    let problems: BTreeSet<String> = reasons
        .chain(damage)
        .filter(|name| !provoked.contains(name))
        .map(str::to_owned)
        .collect();
    if run["lateness"].is_null() {
        Lateness::OnTime
    } else if problems.is_empty() {
        Lateness::OnlyProblem
    } else {
        Lateness::AlongWith(problems)
    }
}

pub(crate) fn is_lateness(code: &str) -> bool {
    code == LATE || code == STALLED
}

fn is_time(expectation: &str) -> bool {
    let mut metrics = RAISED_BY_LATENESS.iter().chain(&RAISED_BY_A_STALL);
    metrics.any(|metric| expectation.starts_with(metric))
}

/// An expectation is `METRIC COMPARISON VALUE ...`. Lateness only raises a time, so it cannot
/// explain a missed lower bound.
fn is_explained(expectation: &str, has_stalled: bool) -> bool {
    let words: Vec<&str> = expectation.split(' ').collect();
    let is_raised = RAISED_BY_LATENESS
        .iter()
        .any(|prefix| words[0].starts_with(prefix));
    (is_raised || (has_stalled && RAISED_BY_A_STALL.contains(&words[0])))
        && matches!(words[1..], ["<" | "<=", ..] | ["==", "0", ..])
}

/// Whether the count is positive, or the list is not empty, in any entry of the section.
fn is_counted(run: &Value, section: &str, path: &str) -> bool {
    let entries: Vec<&Value> = match run
        .get(section)
        .unwrap_or_else(|| panic!("run.json has no {section}"))
    {
        Value::Null => Vec::new(),
        Value::Array(entries) => entries.iter().collect(),
        Value::Object(by_group) if section == "transactions" => by_group.values().collect(),
        entry => vec![entry],
    };
    entries.into_iter().any(|entry| {
        match entry
            .pointer(path)
            .unwrap_or_else(|| panic!("run.json has no {path} in {section}"))
        {
            Value::Array(items) => !items.is_empty(),
            count => count.as_u64() > Some(0),
        }
    })
}
