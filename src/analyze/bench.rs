//! The runs of a benchmark, and what they show together. Pure.
//!
//! ```text
//! plan -> maximum -> a trial for each suspected limit -> maximum -> search for the sustained rate -> latency at shares of that rate
//! ```
//!
//! The first run also warms the brokers up. A benchmark with a given rate, or a given amount of work, leaves out what it does not need.

#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::Serialize;

use super::capacity::{Axis, Outcome, Search, SearchRun};
use super::findings::{Findings, Verdict};
use super::incident::model::Diagnosis;
use super::load_test::model::{Backlog, Limit, LimitKind, LoadTest};
use super::verdict::Class;
use crate::digits::grouped;

const LEVELS_PERCENT: [u64; 4] = [25, 50, 75, 90];
/// The search begins at this share of the maximum.
const SEARCH_FROM: f64 = 0.8;
const PRECISION_PERCENT: u64 = 15;
/// A trial confirms a limit if it is this much faster. Runs of one plan differ by far less.
const CONFIRMING_GAIN: f64 = 1.5;
/// A trial that is this much faster is worth a comparison.
const PROMISING_GAIN: f64 = 1.2;
const WARMUP: Duration = Duration::from_secs(2);
const DURATION: Duration = Duration::from_secs(4);
const SEARCH_DURATION: Duration = Duration::from_secs(6);
/// Kafka measures a quota over 11 s, and lets a client use all of it at once.
const THROTTLED_PHASES: [Duration; 2] = [Duration::from_secs(12), Duration::from_secs(22)];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "purpose", content = "of")]
pub(crate) enum Purpose {
    Plan,
    Maximum,
    Trial(LimitKind),
    Search,
    /// A percentage of the sustained rate.
    Level(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    /// The plan alone.
    Run,
    /// Also the limit of its maximum rate.
    Limit,
    /// Also the sustained rate, and the latency below it.
    SustainedRate,
}

/// How a run differs from the plan.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Variation {
    #[serde(flatten)]
    pub(crate) purpose: Purpose,
    /// Records per second. `None`: the plan's rate.
    pub(crate) rate: Option<u64>,
    /// The warm-up and the measured time. `None`: those of the plan.
    #[serde(skip)]
    pub(crate) phases: Option<[Duration; 2]>,
    /// Assignments of `--set`.
    pub(crate) changes: Vec<String>,
}

impl Variation {
    pub(crate) const PLAN: Self = Self { purpose: Purpose::Plan, rate: None, phases: None, changes: Vec::new() };

    pub(crate) fn describe(&self) -> String {
        let rate = grouped(self.rate.unwrap_or(0));
        match self.purpose {
            Purpose::Plan => "the plan".to_owned(),
            Purpose::Maximum => "maximum rate".to_owned(),
            Purpose::Trial(_) => {
                format!("maximum rate with {}", self.changes.iter().map(|change| short(change)).collect::<Vec<_>>().join(", "))
            }
            Purpose::Search => format!("{rate} records/s"),
            Purpose::Level(percent) => format!("{rate} records/s ({percent} %)"),
        }
    }
}

/// An assignment without the path to its key.
fn short(change: &str) -> String {
    let key = change.split_once(".config.").map(|(_, key)| key).or_else(|| Some(change.rsplit_once('.')?.1));
    key.unwrap_or(change).replace('"', "")
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct BenchRun {
    /// Its directory, relative to that of the benchmark.
    pub(crate) run: String,
    #[serde(flatten)]
    pub(crate) variation: Variation,
    /// Why the run failed, or cannot be trusted.
    pub(crate) problem: Option<String>,
    /// The generator sent late, which adds to the latency.
    pub(crate) is_late: bool,
    pub(crate) load_test: Option<LoadTest>,
    pub(crate) backlogs: Vec<Backlog>,
}

impl BenchRun {
    pub(crate) fn of(run: String, variation: Variation, findings: &Findings, diagnosis: &Diagnosis) -> Self {
        // Near its limit a machine is busy. The latency includes that lateness, and the rates are still exact.
        let is_late = |class: Class| class == Class::GeneratorLate;
        let reasons = || diagnosis.reason_codes.iter().zip(&findings.reasons).filter(|_| findings.verdict != Verdict::Pass);
        let is_measured = diagnosis.load_test.is_some() || diagnosis.backlogs.iter().any(|backlog| backlog.drained.is_some());
        let unmeasured = (!is_measured).then(|| "the load ended before a whole second was measured".to_owned());
        let problem = reasons().find(|(code, _)| !is_late(code.class)).map(|(_, reason)| reason.clone()).or(unmeasured);
        // A shortfall names the error itself.
        let error = diagnosis.main_error.as_ref().filter(|_| diagnosis.load_test.as_ref().is_none_or(|test| test.shortfall.is_none()));
        let error = error.map(|error| format!("; the most frequent error was {error}")).unwrap_or_default();
        Self {
            run,
            variation,
            problem: problem.map(|problem| problem + &error),
            is_late: reasons().any(|(code, _)| is_late(code.class)),
            load_test: diagnosis.load_test.clone(),
            backlogs: diagnosis.backlogs.clone(),
        }
    }

    pub(crate) fn records_per_second(&self) -> Option<f64> {
        self.load_test.as_ref()?.records_per_second()
    }

    pub(crate) fn is_sustained(&self) -> Option<bool> {
        self.load_test.as_ref()?.is_sustained
    }

    fn limit(&self) -> Option<&Limit> {
        self.load_test.as_ref()?.limit.as_ref()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Bench {
    pub(crate) plan: String,
    pub(crate) goal: Goal,
    /// The measured time of every run, if the user chose one.
    pub(crate) duration: Option<Duration>,
    /// The plan sets a quota. New brokers can be too slow to reach it in the first run, and a short run could then exceed it.
    pub(crate) has_quota: bool,
    /// In the order in which they ran.
    pub(crate) runs: Vec<BenchRun>,
}

impl Bench {
    /// `None` if the benchmark is complete.
    pub(crate) fn next(&self) -> Option<Variation> {
        let Some(first) = self.runs.first() else { return Some(Variation::PLAN) };
        let limit = first.limit().filter(|_| self.goal != Goal::Run)?;
        let is_throttled = limit.kind == LimitKind::Quota;
        let variation = |purpose, rate, duration, changes| {
            let is_long = (is_throttled || self.has_quota) && !matches!(purpose, Purpose::Level(_));
            let [warmup, duration] = if is_long { THROTTLED_PHASES } else { [WARMUP, duration] };
            Variation { purpose, rate, phases: Some([warmup, self.duration.unwrap_or(duration)]), changes }
        };
        let Some(maximum) = self.of(Purpose::Maximum) else {
            let is_needed = self.goal == Goal::SustainedRate || is_throttled || !limit.suspects.is_empty();
            return is_needed.then(|| variation(Purpose::Maximum, None, DURATION, Vec::new()));
        };
        let is_open = |suspect: &&Limit| self.of(Purpose::Trial(suspect.kind)).is_none();
        if let Some(suspect) = maximum.limit()?.suspects.iter().find(is_open).filter(|_| self.confirmed_structure().is_none()) {
            return Some(variation(Purpose::Trial(suspect.kind), None, DURATION, suspect.changes.clone()));
        }
        // Brokers get faster for minutes, which must not count as the gain of a trial.
        if self.runs.last().is_some_and(|run| matches!(run.variation.purpose, Purpose::Trial(_))) {
            return Some(variation(Purpose::Maximum, None, DURATION, Vec::new()));
        }
        let search = self.search()?;
        if let Some(rate) = search.next() {
            return Some(variation(Purpose::Search, Some(rate), SEARCH_DURATION, Vec::new()));
        }
        let sustained = self.sustained()?.variation.rate?;
        // A maximum that was sustained may be out of date.
        if sustained == search.to && self.runs.last().is_some_and(|run| run.variation.purpose == Purpose::Search) {
            return Some(variation(Purpose::Maximum, None, DURATION, Vec::new()));
        }
        let percent = LEVELS_PERCENT.into_iter().find(|percent| self.of(Purpose::Level(*percent)).is_none())?;
        Some(variation(Purpose::Level(percent), Some((sustained * percent / 100).max(1)), DURATION, Vec::new()))
    }

    fn of(&self, purpose: Purpose) -> Option<&BenchRun> {
        self.runs.iter().find(|run| run.variation.purpose == purpose)
    }

    /// The run whose rates are the headline.
    pub(crate) fn main_run(&self) -> Option<&BenchRun> {
        let is_throttled = |run: &BenchRun| run.limit().is_some_and(|limit| limit.kind == LimitKind::Quota);
        let highest = self.maxima().max_by(|one, other| one.1.total_cmp(&other.1)).map(|(run, _)| run);
        highest.filter(|run| self.goal == Goal::SustainedRate || is_throttled(run)).or(self.runs.first())
    }

    fn maxima(&self) -> impl Iterator<Item = (&BenchRun, f64)> {
        self.runs.iter().filter(|run| run.variation.purpose == Purpose::Maximum).filter_map(|run| Some((run, run.records_per_second()?)))
    }

    /// The runs at the maximum rate before and after the trials.
    fn baselines(&self) -> impl Iterator<Item = &BenchRun> {
        let before_search = self.runs.iter().take_while(|run| run.variation.purpose != Purpose::Search);
        before_search.filter(|run| run.variation.purpose == Purpose::Maximum)
    }

    /// The rate with which the trial of a suspect is compared.
    fn baseline_rate(&self, suspect: &Limit) -> Option<f64> {
        self.baselines().filter_map(|run| compared_rate(run, suspect)).reduce(f64::max).filter(|rate| *rate > 0.0)
    }

    fn search(&self) -> Option<Search> {
        let first = self.baselines().filter_map(BenchRun::records_per_second).reduce(f64::max);
        let first = first.filter(|rate| *rate >= 2.0 && self.goal == Goal::SustainedRate)?;
        let raised = |highest, (_, rate)| if rate > highest * (1.0 + PRECISION_PERCENT as f64 / 100.0) { rate } else { highest };
        let highest = self.maxima().fold(first, raised);
        let point = |run: &BenchRun| SearchRun {
            run: run.run.clone(),
            load: run.variation.rate.unwrap_or(0),
            outcome: match run.is_sustained() {
                Some(false) => Outcome::Failed,
                Some(true) if run.problem.is_none() => Outcome::Passed,
                _ => Outcome::Unknown,
            },
            reason: None,
            records_per_second: run.records_per_second(),
            latency_p99_us: None,
            longest_outage_ms: 0,
            expectations: Vec::new(),
        };
        let runs = self.runs.iter().filter(|run| run.variation.purpose == Purpose::Search).map(point).collect();
        let [from, to] = [SEARCH_FROM * first, highest].map(rounded_down);
        Some(Search {
            plan: self.plan.clone(),
            raised: Axis::Rate,
            from,
            to,
            precision_percent: PRECISION_PERCENT,
            thresholds: Vec::new(),
            runs,
        })
    }

    /// The run at the highest rate that was sustained.
    pub(crate) fn sustained(&self) -> Option<&BenchRun> {
        let rate = self.search()?.bounds().0?;
        self.runs.iter().rfind(|run| run.variation.purpose == Purpose::Search && run.variation.rate == Some(rate))
    }

    /// The runs below the sustained rate, each with its percentage.
    pub(crate) fn levels(&self) -> impl Iterator<Item = (u64, &BenchRun)> {
        LEVELS_PERCENT.into_iter().filter_map(|percent| Some((percent, self.of(Purpose::Level(percent))?)))
    }

    /// Each suspect that was tried, with the factor by which its trial was faster.
    fn gains(&self) -> impl Iterator<Item = (&Limit, f64)> {
        let suspects = self.of(Purpose::Maximum).and_then(BenchRun::limit).into_iter().flat_map(|limit| &limit.suspects);
        suspects.filter_map(move |suspect| {
            let trial = self.of(Purpose::Trial(suspect.kind)).filter(|trial| trial.problem.is_none())?;
            Some((suspect, compared_rate(trial, suspect)? / self.baseline_rate(suspect)?))
        })
    }

    /// Larger batches and fewer acknowledgements help against any slow response, so a cause in the partitions comes first.
    fn confirmed_structure(&self) -> Option<(&Limit, f64)> {
        self.gains()
            .find(|(suspect, gain)| matches!(suspect.kind, LimitKind::HotPartition | LimitKind::FewPartitions) && *gain >= CONFIRMING_GAIN)
    }

    /// The limit that the runs observed, or that a trial confirmed.
    pub(crate) fn limit(&self) -> Option<Limit> {
        let observed = self.baselines().filter_map(BenchRun::limit).last().or_else(|| self.runs.first()?.limit())?.clone();
        let best = self.confirmed_structure().or_else(|| self.gains().max_by(|one, other| one.1.total_cmp(&other.1)));
        let Some((suspect, gain)) = best else { return Some(observed) };
        let changes = suspect.changes.iter().map(|change| short(change)).collect::<Vec<_>>().join(" and ");
        if gain >= CONFIRMING_GAIN {
            let before = self.baseline_rate(suspect)?;
            let [before, after] = [before, before * gain].map(|rate| grouped(rate.round() as u64));
            let evidence = format!("{}; {changes} raised the rate from {before} to {after} records/s", suspect.evidence);
            return Some(Limit { is_confirmed: true, evidence, ..suspect.clone() });
        }
        if observed.is_confirmed {
            return Some(observed);
        }
        let advice = suspect.advice.clone().filter(|_| gain >= PROMISING_GAIN);
        let tried = format!("the best trial, {changes}, reached {gain:.1} times the rate");
        Some(match observed.kind {
            LimitKind::MachineCpu | LimitKind::Unknown => Limit { evidence: format!("{}; {tried}", observed.evidence), advice, ..observed },
            _ => Limit { kind: LimitKind::Unknown, is_confirmed: false, evidence: tried, advice, ..observed },
        })
    }
}

/// The rate by which a trial is judged. For replication it is that of the writes, since consumers wait for the followers with any `acks`.
fn compared_rate(run: &BenchRun, suspect: &Limit) -> Option<f64> {
    if suspect.kind == LimitKind::Replication { run.load_test.as_ref()?.written_per_second } else { run.records_per_second() }
}

/// To three significant digits, since a search is less precise than that.
fn rounded_down(rate: f64) -> u64 {
    let rate = (rate as u64).max(1);
    rate - rate % 10_u64.pow(rate.ilog10().saturating_sub(2))
}
