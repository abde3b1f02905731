//! The records that a steady writer did not make up after a stall.
//!
//! The wire does not show a record that a client drops without sending it. A writer that blocks has
//! the same shortfall and drops nothing, so a shortfall is a failure only if the log confirms it.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::analyze::Analysis;
use crate::analyze::apps::model::App;
use crate::analyze::findings::Findings;
use crate::analyze::incident::advice::is_about;

/// Fewer seconds do not show that a rate is steady.
const BASELINE_SECONDS_MIN: usize = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Shortfall {
    pub(crate) records: u64,
    pub(crate) per_second: f64,
    /// The number of errors that it logged, if that is about the same.
    pub(crate) logged: Option<u64>,
}

/// `None` if it is unknown.
pub(super) fn of_app(app: &App, analysis: &Analysis, findings: &Findings) -> Option<Shortfall> {
    if !is_independent_writer(app, analysis, findings) {
        return None;
    }
    let mut incidents = findings.incidents.iter();
    let first = incidents.find(|incident| incident.by_client.contains_key(&app.name));
    let Some(first) = first.filter(|_| app.longest_outage_ms > 0) else {
        return Some(Shortfall::default());
    };
    let written = written_by_second(app);
    let shortfall = estimate(
        &written,
        first.start_ms.div_euclid(1_000),
        &downtimes(app, &written),
    )?;

    let errors = app
        .logged
        .iter()
        .filter(|lines| lines.is_error && lines.end_ms >= first.start_ms);
    // One statement of a program logs several kinds of line if it ends with the client's error.
    let mut by_statement: BTreeMap<Vec<&str>, u64> = BTreeMap::new();
    for lines in errors.clone() {
        *by_statement.entry(first_words(&lines.message)).or_default() += lines.count;
    }
    // The sum comes last, because it also has the errors of connections.
    let counts = errors.map(|lines| lines.count);
    let mut candidates = by_statement
        .into_values()
        .chain(counts.clone())
        .chain([counts.sum()]);
    Some(Shortfall {
        logged: candidates.find(|count| is_about(*count, shortfall.records)),
        ..shortfall
    })
}

/// Without numbers and IDs.
fn first_words(message: &str) -> Vec<&str> {
    let words = message.split_whitespace();
    words
        .filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()))
        .take(3)
        .collect()
}

/// The rate of an application that reads follows its input. A flow, a crash, a hang and reported
/// failures have exact figures of their own.
fn is_independent_writer(app: &App, analysis: &Analysis, findings: &Findings) -> bool {
    let mut specs = analysis.settings.plan.iter().flat_map(|plan| &plan.apps);
    let is_irregular = specs.any(|spec| spec.name == app.name && spec.writes_irregularly);
    let has_flow = findings
        .flows
        .iter()
        .any(|flow| flow.apps.contains(&app.name));
    let has_own_figures =
        has_flow || app.has_crashed() || !app.stalls().is_empty() || app.is_verifiable();
    app.is_process() && !app.reads() && !is_irregular && !has_own_figures && !app.is_unmeasured()
}

/// Only the seconds with records.
fn written_by_second(app: &App) -> BTreeMap<i64, u64> {
    let mut written = BTreeMap::new();
    for second in &app.seconds {
        let records = second.counts.acknowledged + second.counts.sent_without_acks;
        if records > 0 {
            *written.entry(second.second).or_insert(0) += records;
        }
    }
    written
}

/// The seconds from each exit of a process up to the first record of its successor, in which no
/// record was due.
fn downtimes(app: &App, written: &BTreeMap<i64, u64>) -> Vec<Range<i64>> {
    let mut downtimes = Vec::new();
    for exit in &app.exits {
        let from = exit.at_ms.div_euclid(1_000);
        let of_successor = app
            .seconds
            .iter()
            .filter(|second| second.instance == exit.what.exit.instance && second.second > from);
        let resumed = of_successor
            .filter(|second| second.counts.served > 0 && written.contains_key(&second.second))
            .map(|second| second.second);
        downtimes.push(from..resumed.min().map_or(i64::MAX, |second| second + 1));
    }
    downtimes
}

/// The records in each of several seconds.
struct Seconds(Vec<u64>);

impl Seconds {
    fn mean(&self) -> f64 {
        self.0.iter().sum::<u64>() as f64 / self.0.len() as f64
    }

    /// The largest difference between two seconds, if the rate was steady.
    fn jitter(&self) -> Option<f64> {
        let fewest = *self.0.iter().min()?;
        let most = *self.0.iter().max()?;
        let jitter = (most - fewest).max(1) as f64;
        // A record near the end of a second can count in the next one, which makes a difference of two.
        let is_steady = self.0.len() >= BASELINE_SECONDS_MIN
            && fewest > 0
            && jitter <= (self.mean() / 4.0).max(2.0);
        is_steady.then_some(jitter)
    }
}

/// The steady rate times the time since the fault, less the records written since. 0 if that is
/// within the error of the rate, and `None` if the writer was not steady.
fn estimate(
    written: &BTreeMap<i64, u64>,
    fault_second: i64,
    downtimes: &[Range<i64>],
) -> Option<Shortfall> {
    // The writer ended at some moment of its last second, so that second is left out.
    let (&last_second, &last_records) = written.last_key_value()?;
    let is_due = |second: &i64| !downtimes.iter().any(|downtime| downtime.contains(second));
    let records_in = |second: i64| written.get(&second).copied().unwrap_or(0);
    let before = Seconds((0..fault_second).filter(is_due).map(records_in).collect());
    let latest_first = (fault_second..last_second).rev().filter(is_due);
    let at_end = Seconds(latest_first.take(before.0.len()).map(records_in).collect());
    // A slow broker moves acknowledgements between the seconds of a steady writer. The end of the run
    // then shows its rate, unless it is catching up there.
    let (per_second, jitter, measured_seconds) = [&before, &at_end]
        .into_iter()
        .filter(|seconds| (seconds.mean() - before.mean()).abs() <= before.mean() / 4.0)
        .find_map(|seconds| Some((seconds.mean(), seconds.jitter()?, seconds.0.len())))?;
    let due_seconds = (fault_second..last_second).filter(is_due).count() as f64;
    let written_since: u64 = written
        .range(fault_second..)
        .map(|(_, records)| records)
        .sum();
    // What it wrote in that second beyond its rate made up for earlier ones.
    let missing =
        per_second * due_seconds - written_since as f64 + per_second.min(last_records as f64);
    let error = per_second + jitter * (1.0 + due_seconds / measured_seconds as f64);
    Some(Shortfall {
        records: if missing > error {
            missing.round() as u64
        } else {
            0
        },
        per_second,
        logged: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A writer of 20 records/s for 40 s, with a fault at 8 s and these other counts.
    fn shortfall(
        changed: impl IntoIterator<Item = (i64, u64)>,
        downtimes: &[Range<i64>],
    ) -> Option<u64> {
        let mut written = BTreeMap::from_iter((0..40).map(|second| (second, 20)));
        written.extend(changed);
        written.retain(|_, records| *records > 0);
        estimate(&written, 8, downtimes).map(|shortfall| shortfall.records)
    }

    fn silent(seconds: Range<i64>) -> impl Iterator<Item = (i64, u64)> {
        seconds.map(|second| (second, 0))
    }

    #[test]
    fn a_stall_that_is_not_made_up_is_a_shortfall() {
        assert_eq!(shortfall(silent(8..17), &[]), Some(180));
        assert_eq!(shortfall(silent(8..17).chain([(17, 120)]), &[]), Some(80));
        assert_eq!(shortfall(silent(8..17).chain([(39, 7)]), &[]), Some(180));
    }

    #[test]
    fn a_writer_that_catches_up_or_ends_has_none() {
        assert_eq!(shortfall([], &[]), Some(0));
        assert_eq!(shortfall(silent(8..17).chain([(17, 200)]), &[]), Some(0));
        assert_eq!(shortfall(silent(8..17).chain([(39, 200)]), &[]), Some(0));
        assert_eq!(shortfall(silent(20..40), &[]), Some(0));
        assert_eq!(
            shortfall(silent(8..17), std::slice::from_ref(&(8..18))),
            Some(0)
        );
    }

    #[test]
    fn late_acknowledgements_before_the_fault_do_not_hide_a_shortfall() {
        let late = [(0, 25), (1, 36), (2, 5), (3, 35)];
        assert_eq!(shortfall(silent(8..17).chain(late), &[]), Some(180));
        assert_eq!(
            shortfall(silent(8..17).chain(late).chain([(17, 200)]), &[]),
            Some(0)
        );
        // It writes 40 records/s until it has caught up, which is not its rate.
        let catching_up = (30..39).map(|second| (second, 40));
        assert_eq!(
            shortfall(silent(8..17).chain(late).chain(catching_up), &[]),
            None
        );
    }

    #[test]
    fn an_irregular_writer_has_no_rate() {
        let irregular = [(2, 5), (3, 35), (35, 5), (36, 35)];
        assert_eq!(shortfall(silent(8..17).chain(irregular), &[]), None);
        assert_eq!(
            shortfall(silent(8..17).chain([(2, 19), (3, 21)]), &[]),
            Some(180)
        );
    }
}
