//! The runs of a suite, for the regression gate.

use super::input::{App, Run, RunFile};
use super::score::sanitize;
use super::{FAULTS, Scorecard};
use crate::analyze::compare::gate::GateSubject;
use crate::analyze::problems::Kind;
use crate::digits::grouped;

/// The metrics that a suite measures for each application. The first one is per fault.
pub(crate) const GATED_METRICS: [&str; 6] = [
    "outage.max",
    "records.lost",
    "records.duplicated",
    "records.failed",
    "metadata-requests.total",
    "flow.missing",
];

pub(crate) fn subjects(runs: &[Run]) -> Vec<GateSubject> {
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
    let mut problems: Vec<(String, String)> = Vec::new();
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
        // A crash needs no trusted measurement.
        let symptoms = [
            ("hangs", sample.is_hang && is_trusted),
            ("crashes", sample.is_crash),
        ];
        problems.extend(
            symptoms
                .into_iter()
                .filter(|(_, is_seen)| *is_seen)
                .map(|(verb, _)| format!("{verb} {when}"))
                .map(|text| (text.clone(), text)),
        );
        if fault.is_some() && is_trusted {
            subject
                .values
                .entry((GATED_METRICS[0], when))
                .or_default()
                .extend(sample.outage_ms.map(|ms| ms as f64));
        }
    }
    problems.extend(app.lost.filter(|lost| *lost > 0).map(|lost| {
        (
            "lost".to_owned(),
            format!("loses {} records", grouped(lost)),
        )
    }));
    problems.extend(
        app.bugs
            .iter()
            .filter(|_| app.fails_for_bugs())
            .map(|bug| (bug.bug.clone(), format!("{}: {}", bug.bug, bug.evidence))),
    );
    problems.extend(
        app.failures()
            .into_iter()
            .map(|(code, reason)| (code.to_owned(), reason.to_owned())),
    );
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
    for (key, text) in problems {
        subject
            .problems
            .entry(key)
            .or_insert_with(|| sanitize(&text));
    }
}
