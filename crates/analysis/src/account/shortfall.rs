//! The records that a steady writer did not make up after a stall.
//!
//! The wire does not show a record that a client drops without sending it. A writer that blocks has
//! the same shortfall and drops nothing, so a shortfall is a failure only if the log confirms it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Shortfall;
use crate::apps::model::App;
use crate::explanation::model::LogLines;
use crate::incident::advice::is_about;
use crate::{Analysis, Findings};
use chaos_common::clock::SECOND_US;

/// Fewer seconds do not show that a rate is steady.
const BASELINE_SECONDS_MIN: usize = 3;
/// The share by which two rates of a steady writer may differ.
const RATE_TOLERANCE: f64 = 0.25;

/// `None` if it is unknown.
pub(super) fn app_shortfall(
    app: &App,
    analysis: &Analysis,
    findings: &Findings,
) -> Option<Shortfall> {
    if !is_independent_writer(app, analysis, findings) {
        return None;
    }
    let incidents = findings.incidents.iter();
    let mut incidents = incidents.filter(|incident| incident.outage_of(&app.name).is_some());
    let outages = incidents
        .clone()
        .filter_map(|incident| incident.outage_of(&app.name));
    let outages_us = Vec::from_iter(outages.map(|outage| outage.stall_us.clone()));
    let Some(first) = incidents.next().filter(|_| app.longest_outage_ms > 0) else {
        return Some(Shortfall::default());
    };
    let written = written_by_second(app);
    let estimate = estimate(
        &written,
        first.start_ms.div_euclid(1_000),
        &downtimes(app, &written),
    )?;

    let mut errors = Vec::from_iter(&app.logged);
    errors.retain(|lines| lines.is_error && lines.end_ms >= first.start_ms);
    let mut shortfall = supported(&estimate, confirming_count(&errors, &outages_us, &estimate))?;
    // The estimate and the log both follow the acknowledgements.
    let stored = app.stored_unknowingly();
    shortfall.records = shortfall.records.saturating_sub(stored);
    shortfall.logged = shortfall
        .logged
        .map(|logged| logged.saturating_sub(stored))
        .filter(|logged| *logged > 0);
    Some(shortfall)
}

/// A busy machine makes a steady writer's seconds uneven, as a writer without a rate does. Only the
/// log tells the two apart.
fn supported(estimate: &Estimate, logged: Option<u64>) -> Option<Shortfall> {
    (estimate.is_steady || logged.is_some()).then(|| Shortfall {
        records: estimate.total(),
        per_second: estimate.per_second,
        logged,
    })
}

/// The number of errors that is about the shortfall of the outages in which they were logged. A
/// later stall without errors adds to the shortfall, but does not contradict the log.
fn confirming_count(
    errors: &[&LogLines],
    outages_us: &[Range<i64>],
    estimate: &Estimate,
) -> Option<u64> {
    // One statement of a program logs several kinds of line if it ends with the client's error.
    let mut by_statement: BTreeMap<Vec<&str>, Vec<&LogLines>> = BTreeMap::new();
    for lines in errors {
        let statement = first_words(&lines.message);
        by_statement.entry(statement).or_default().push(lines);
    }
    let mut candidates = Vec::from_iter(by_statement.into_values());
    candidates.extend(errors.iter().map(|lines| vec![*lines]));
    // The sum comes last, because it also has the errors of connections.
    candidates.push(errors.to_vec());

    candidates.iter().find_map(|kinds| {
        let count = kinds.iter().map(|lines| lines.count).sum();
        let last_line_us = kinds.iter().map(|lines| lines.end_ms).max()? * 1_000;
        let begun = outages_us
            .iter()
            .filter(|outage| outage.start <= last_line_us);
        let end_us = begun.map(|outage| outage.end).fold(last_line_us, i64::max);
        is_about(count, estimate.until(end_us.div_euclid(SECOND_US))).then_some(count)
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
    fn total(&self) -> f64 {
        self.0.iter().sum::<u64>() as f64
    }

    fn mean(&self) -> f64 {
        self.total() / self.0.len() as f64
    }

    /// The mean, if the seconds are even.
    fn steady_rate(&self) -> Option<Rate> {
        let rate = self.with_rate(self.mean())?;
        // A record near the end of a second can count in the next one, which makes a difference of two.
        let is_even = rate.jitter <= (rate.per_second * RATE_TOLERANCE).max(2.0);
        (is_even && !self.0.contains(&0)).then_some(rate)
    }

    /// The median of the seconds with records, which neither late acknowledgements nor a short
    /// catch-up move.
    fn usual_rate(mut self) -> Option<Rate> {
        self.0.retain(|records| *records > 0);
        self.0.sort_unstable();
        self.with_rate(*self.0.get(self.0.len() / 2)? as f64)
    }

    /// `None` unless there are enough seconds.
    fn with_rate(&self, per_second: f64) -> Option<Rate> {
        let fewest = *self.0.iter().min()?;
        let most = *self.0.iter().max()?;
        (self.0.len() >= BASELINE_SECONDS_MIN).then(|| Rate {
            per_second,
            jitter: (most - fewest).max(1) as f64,
            measured_seconds: self.0.len(),
        })
    }
}

struct Rate {
    per_second: f64,
    /// The largest difference between two seconds.
    jitter: f64,
    measured_seconds: usize,
}

/// How far a writer was behind its rate after a fault.
struct Estimate {
    per_second: f64,
    is_steady: bool,
    /// The records that were due and not written, at the end of each second.
    behind: BTreeMap<i64, f64>,
    /// The error of the rate, over the whole time.
    error: f64,
}

impl Estimate {
    /// The records that were due by the end of that second and never made up. 0 if that is within
    /// the error.
    fn until(&self, second: i64) -> u64 {
        let at_end = self.behind.values().next_back();
        let later = self.behind.range(second..).map(|(_, records)| records);
        let missing = later.chain(at_end).copied().reduce(f64::min);
        match missing {
            Some(missing) if missing > self.error => missing.round() as u64,
            _ => 0,
        }
    }

    fn total(&self) -> u64 {
        self.until(i64::MAX)
    }
}

/// `None` if no period shows a rate.
fn estimate(
    written: &BTreeMap<i64, u64>,
    fault_second: i64,
    downtimes: &[Range<i64>],
) -> Option<Estimate> {
    // The writer ended at some moment of its last second, so that second is left out.
    let (&last_second, &last_records) = written.last_key_value()?;
    let is_due = |second: &i64| !downtimes.iter().any(|downtime| downtime.contains(second));
    let records_in = |second: i64| written.get(&second).copied().unwrap_or(0);
    let before = Seconds((0..fault_second).filter(is_due).map(records_in).collect());
    let latest_first = (fault_second..last_second).rev().filter(is_due);
    let at_end = Seconds(latest_first.take(before.0.len()).map(records_in).collect());
    // A slow broker moves acknowledgements between the seconds of a steady writer. The end of the run
    // then shows its rate, unless it is catching up there.
    let steady = [&before, &at_end]
        .into_iter()
        .filter(|seconds| (seconds.mean() - before.mean()).abs() <= before.mean() * RATE_TOLERANCE)
        .find_map(Seconds::steady_rate);
    let is_steady = steady.is_some();
    let rate = steady.or_else(|| {
        let usual = Seconds((0..last_second).map(records_in).collect()).usual_rate()?;
        // A writer that pauses between batches has never kept up the rate of its busy seconds.
        let due_before = usual.per_second * before.0.len() as f64;
        (before.total() >= due_before * (1.0 - RATE_TOLERANCE)).then_some(usual)
    })?;
    let per_second = rate.per_second;

    let mut behind = BTreeMap::new();
    let mut records = 0.0;
    for second in fault_second..last_second {
        if is_due(&second) {
            records += per_second;
        }
        records -= records_in(second) as f64;
        behind.insert(second, records);
    }
    // What it wrote in its last second beyond its rate made up for earlier ones.
    let made_up = (last_records as f64 - per_second).max(0.0);
    behind.insert(last_second, records - made_up);

    let due_seconds = (fault_second..last_second).filter(is_due).count() as f64;
    Some(Estimate {
        per_second,
        is_steady,
        behind,
        error: per_second + rate.jitter * (1.0 + due_seconds / rate.measured_seconds as f64),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A writer of 20 records/s for 40 s, with a fault at 8 s and these other counts.
    fn writer(
        changed: impl IntoIterator<Item = (i64, u64)>,
        downtimes: &[Range<i64>],
    ) -> Option<Estimate> {
        let mut written = BTreeMap::from_iter((0..40).map(|second| (second, 20)));
        written.extend(changed);
        written.retain(|_, records| *records > 0);
        estimate(&written, 8, downtimes)
    }

    fn shortfall(
        changed: impl IntoIterator<Item = (i64, u64)>,
        downtimes: &[Range<i64>],
    ) -> Option<u64> {
        Some(supported(&writer(changed, downtimes)?, None)?.records)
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
    fn the_log_is_compared_with_the_outages_in_which_it_was_written() {
        let outages_us = [8..13, 30..34].map(|at| at.start * SECOND_US..at.end * SECOND_US);
        let confirmed = |estimate: &Estimate, count, end_ms| {
            let lines = LogLines {
                count,
                start_ms: 8_500,
                end_ms,
                message: "could not publish".to_owned(),
                is_error: true,
                kinds: Vec::new(),
            };
            confirming_count(&[&lines], &outages_us, estimate)
        };
        // It lacks 5 s of records from the first outage, and 4 s from the second.
        let stalls = || silent(8..13).chain(silent(30..34));
        let dropping = writer(stalls(), &[]).unwrap();
        assert_eq!(dropping.total(), 180);
        assert_eq!(confirmed(&dropping, 100, 12_900), Some(100));
        assert_eq!(confirmed(&dropping, 180, 33_900), Some(180));
        assert_eq!(confirmed(&dropping, 180, 12_900), None);
        assert_eq!(confirmed(&dropping, 100, 33_900), None);
        // Two seconds of errors do not account for an outage of five.
        assert_eq!(confirmed(&dropping, 40, 9_900), None);

        // The healthy twin logs each retry, and then writes those records.
        let retrying = writer(stalls().chain([(14, 120)]), &[]).unwrap();
        assert_eq!(retrying.total(), 80);
        assert_eq!(confirmed(&retrying, 100, 12_900), None);
    }

    #[test]
    fn uneven_seconds_give_a_shortfall_only_if_the_log_confirms_it() {
        let uneven = || [(2, 17), (3, 23), (35, 17), (36, 23)];
        let judged = |estimate: Option<Estimate>, count| {
            let estimate = estimate.unwrap();
            let lines = LogLines {
                count,
                start_ms: 8_500,
                end_ms: 16_900,
                message: "could not publish".to_owned(),
                is_error: true,
                kinds: Vec::new(),
            };
            let outage_us = 8 * SECOND_US..17 * SECOND_US;
            let logged = confirming_count(&[&lines], &[outage_us], &estimate);
            supported(&estimate, logged).map(|shortfall| (shortfall.records, shortfall.logged))
        };
        let dropping = || writer(silent(8..17).chain(uneven()), &[]);
        assert_eq!(judged(dropping(), 180), Some((180, Some(180))));
        assert_eq!(judged(dropping(), 9), None);
        // Before the fault it was making up for a slow start. That rate would confirm a higher count.
        let slow_start = || (1..8).map(|second| (second, 28));
        let hurried = || writer(silent(8..17).chain(uneven()).chain(slow_start()), &[]);
        assert_eq!(judged(hurried(), 180), Some((180, Some(180))));
        assert_eq!(judged(hurried(), 260), None);
        // The healthy twin logs each retry, and then writes those records.
        let retrying = writer(silent(8..17).chain(uneven()).chain([(17, 200)]), &[]);
        assert_eq!(judged(retrying, 180), None);
        // The acknowledgements of one second before the fault came in the next.
        let late = || silent(8..17).chain(uneven()).chain([(5, 0), (6, 40)]);
        assert_eq!(judged(writer(late(), &[]), 180), Some((180, Some(180))));
        assert_eq!(judged(writer(late().chain([(17, 200)]), &[]), 180), None);
    }

    #[test]
    fn an_outage_from_the_first_second_leaves_the_usual_rate() {
        let written = BTreeMap::from_iter((9..40).map(|second| (second, 20)));
        assert_eq!(estimate(&written, 0, &[]).unwrap().total(), 180);
    }

    #[test]
    fn a_writer_that_pauses_between_batches_has_no_rate() {
        for period in [2, 3] {
            let pauses = (0..40).step_by(period).map(|second| (second, 0));
            assert!(writer(pauses.chain(silent(8..17)), &[]).is_none());
        }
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
