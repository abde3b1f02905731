//! The runs of a suite, for the regression gate.

use super::input::{App, Run, RunFile};
use super::score::sanitize;
use super::{FAULTS, Scorecard};
use chaos_analysis::compare::gate::{GateKey, GateSubject};
use chaos_analysis::problems::Kind;
use chaos_common::digits::grouped;

/// The metrics that a suite measures for each application. The first one is per fault.
pub const GATED_METRICS: [&str; 6] = [
    "outage.max",
    "records.lost",
    "records.duplicated",
    "records.failed",
    "metadata-requests.total",
    "flow.missing",
];

pub fn subjects(runs: &[Run]) -> Vec<GateSubject> {
    let scorecard = Scorecard::of(runs);
    let subject = |score: &super::AppScore| {
        let doubts = score
            .unknown
            .iter()
            .cloned()
            .chain(scorecard.incompleteness())
            .collect();
        let mut subject = GateSubject {
            name: score.name.clone(),
            caveats: doubts,
            ..GateSubject::default()
        };
        for file in runs.iter().filter_map(|run| run.file.as_ref()) {
            for app in file
                .apps
                .iter()
                .filter(|app| sanitize(&app.name) == score.name)
            {
                add(file, app, &mut subject);
            }
        }
        subject
    };
    scorecard.apps.iter().map(subject).collect()
}

fn add(file: &RunFile, app: &App, subject: &mut GateSubject) {
    let is_trusted = file.invalid_reasons(app).is_empty();
    for fault in [None].into_iter().chain(
        (0..FAULTS.len())
            .filter(|fault| file.includes(*fault))
            .map(Some),
    ) {
        let when = fault.map_or_else(
            || "before the first fault".to_owned(),
            |fault| format!("at {}", FAULTS[fault].name),
        );
        let sample = file.sample(app, fault);
        if sample.is_hang && is_trusted {
            subject.add_problem(GateKey::Hang { fault }, format!("hangs {when}"));
        }
        // A crash needs no trusted measurement.
        if sample.is_crash {
            subject.add_problem(GateKey::Crash { fault }, format!("crashes {when}"));
        }
        if fault.is_some() && is_trusted {
            subject
                .values
                .entry((GATED_METRICS[0], when))
                .or_default()
                .extend(sample.outage_ms.map(|ms| ms as f64));
        }
    }
    if let Some(lost @ 1..) = app.lost {
        subject.add_problem(GateKey::Loss, format!("loses {} records", grouped(lost)));
    }
    if app.fails_for_bugs() {
        for bug in &app.bugs {
            let description = sanitize(&format!("{}: {}", bug.bug, bug.evidence));
            subject.add_problem(GateKey::Bug(bug.bug.clone()), description);
        }
    }
    for (code, reason) in app.failures() {
        subject.add_problem(GateKey::Reason(code.to_owned()), sanitize(reason));
    }
    if app.lower_bounds.contains(&Kind::Lost) {
        let caveat =
            "its lost records are known only in part, so their number may have grown".to_owned();
        if !subject.caveats.contains(&caveat) {
            subject.caveats.push(caveat);
        }
    }
    if is_trusted {
        let flows = Vec::from_iter(
            file.flows
                .iter()
                .filter(|flow| flow.apps.contains(&app.name)),
        );
        let missing = if flows.is_empty() {
            None
        } else {
            flows.iter().map(|flow| flow.missing).sum()
        };
        for (metric, count) in GATED_METRICS[1..].iter().zip([
            app.lost,
            app.duplicated,
            app.failed,
            Some(app.metadata_requests),
            missing,
        ]) {
            subject
                .values
                .entry((metric, String::new()))
                .or_default()
                .extend(count.map(|count| count as f64));
        }
    }
}
