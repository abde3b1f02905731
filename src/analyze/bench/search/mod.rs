//! The order of a benchmark's runs.
//!
//! ```text
//! plan -> trials of client settings -> maximum -> hold -> maximum, for the limit -> the starting settings -> latency levels -> broker down
//! ```
//!
//! The search is written as if it ran them. It replays the runs so far, and stops at the first one that is missing.

use std::time::Duration;

use super::burst::BURST_FACTOR;
use super::{Assignment, Bench, BenchRun, Capacity, Goal, Held, Purpose, Results, Variation, describe_changes};
use crate::analyze::load_test::model::{Limit, LimitKind, LoadTest};
use crate::analyze::load_test::window::{Measurement, QUOTA_SECONDS};
use crate::digits::grouped;
use crate::ids::BrokerId;

/// The latency levels in percent. Each round has another order, so that a drift does not look like an effect of the load.
const LEVEL_ROUNDS: [[u64; 4]; 3] = [[90, 25, 75, 50], [25, 90, 50, 75], [50, 75, 25, 90]];
/// A client setting is kept if it gives this multiple of the rate.
const GAIN: f64 = 1.1;
/// Maxima that differ by this factor show a change, and not noise.
const CHANGE: f64 = 1.25;
/// A hold stays below the maximum by half of its standard deviation, within these shares of it.
const MARGIN: [f64; 2] = [0.05, 0.12];
/// Each attempt at a hold has at most this share of the lowest rate that has failed.
const SHARES_OF_FAILED: [f64; 6] = [0.95, 0.95, 0.9, 0.75, 0.5, 0.5];
/// The multiples of a throttled maximum that are tried for one window of the quota each.
const QUOTA_STEPS: [f64; 4] = [1.02, 1.09, 1.16, 1.24];
/// Each attempt without a broker stops it once more.
const SHARES_WITHOUT_BROKER: [f64; 3] = [0.9, 0.8, 0.6];
/// How often a maximum, a hold or the levels are repeated because the cluster has changed.
const REPEATS_MAX: usize = 3;

const MAXIMUM_SECONDS: i64 = 6;
const LIMIT_SECONDS: i64 = 10;
const LEVEL_SECONDS: i64 = 4;
const HOLD_SECONDS: i64 = 60;
/// For the starting settings, and for a hold that begins late.
const SHORT_HOLD_SECONDS: i64 = 20;
/// A longer hold is divided into runs, each of which deletes its topics.
const RUN_SECONDS_MAX: i64 = 300;
/// Such a run measures this share of its record limit. The rest is for the warm-up and the start of the next run.
const MEASURED_SHARE: f64 = 0.7;

/// No trial, long hold or third round of levels begins after these seconds, so that a benchmark takes about five minutes.
const LAST_TRIAL_SECOND: i64 = 65;
const LAST_LONG_HOLD_SECOND: i64 = 180;
const LAST_ROUND_SECOND: i64 = 260;

impl Bench {
    pub(crate) fn results(&self) -> Results<'_> {
        let mut search = Search { bench: self, replayed: 0, results: Results::default(), ruled_out: Vec::new() };
        search.all();
        search.results.burst = self.burst(&search.results.cluster);
        search.results
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Settings {
    Tuned,
    Starting,
}

/// Each method returns `None` if the search cannot go on.
struct Search<'a> {
    bench: &'a Bench,
    replayed: usize,
    results: Results<'a>,
    /// The limits that a trial has ruled out.
    ruled_out: Vec<LimitKind>,
}

fn rate_of(test: &LoadTest) -> f64 {
    test.records_per_second().unwrap_or(0.0)
}

/// The rate that these overloaded runs promise: that of the latest, or their mean if that is lower.
fn rate_to_hold(tests: &[&LoadTest]) -> f64 {
    let of_one = |test: &&LoadTest| {
        // A throttled client sends in bursts, but its quota is exact.
        let deviation = if test.is_throttled { 0.0 } else { test.written_deviation.unwrap_or(0.0) };
        rate_of(test) - (deviation / 2.0).clamp(MARGIN[0] * rate_of(test), MARGIN[1] * rate_of(test))
    };
    (tests.iter().map(of_one).sum::<f64>() / tests.len() as f64).min(tests.last().map_or(0.0, of_one))
}

/// To three significant digits, since a search is less precise than that.
fn rounded_down(rate: f64) -> u64 {
    let rate = (rate as u64).max(1);
    rate - rate % 10_u64.pow(rate.ilog10().saturating_sub(2))
}

fn variation(purpose: Purpose, rate: Option<u64>, changes: &[String], measurement: Measurement) -> Variation {
    Variation { purpose, rate, changes: changes.to_vec(), measurement: Some(measurement), ..Variation::PLAN }
}

impl<'a> Search<'a> {
    fn all(&mut self) -> Option<()> {
        let goal = self.bench.goal;
        if goal == Goal::Run {
            self.results.limit = self.run(Variation { names_limit: true, ..Variation::PLAN })?.load_test.as_ref()?.limit.clone();
            return Some(());
        }
        let seconds = if goal == Goal::Limit { self.chosen_seconds().unwrap_or(MAXIMUM_SECONDS) } else { MAXIMUM_SECONDS };
        let (_, first) = self.measure(variation(Purpose::Plan, None, &[], Measurement::Maximum(seconds)))?;
        self.results.cluster.maxima.push(first);
        self.tune(first)?;
        if goal == Goal::SustainedRate {
            self.settle()?;
            self.hold(Settings::Tuned)?;
        }
        self.confirm()?;
        let tuned = rate_of(self.results.cluster.maxima.last()?);
        // A trial can have gained by chance.
        if self.results.starting.is_some() && rate_of(self.maximum(Settings::Starting, false)?) > GAIN * tuned {
            (self.results.cluster, self.results.limit) = (self.results.starting.take()?, None);
            if goal == Goal::SustainedRate {
                self.hold(Settings::Tuned)?;
            }
            self.confirm()?;
        }
        if goal == Goal::Limit {
            return Some(());
        }
        let confirmed = self.results.cluster.rate()? as f64;
        self.levels()?;
        // A burst may have ended after the cluster's rate was held.
        if BURST_FACTOR * self.results.starting().maximum()?[1] < rate_of(first).min(confirmed) {
            self.confirm()?;
            self.levels()?;
        }
        self.without_broker(self.bench.broker_down?)
    }

    fn run(&mut self, mut variation: Variation) -> Option<&'a BenchRun> {
        let Some(run) = self.bench.runs.get(self.replayed) else {
            // Kafka would throttle any rate while the last run's bursts are in the quota's window.
            let is_over_quota = self.latest().is_some_and(|(_, test)| test.is_throttled && test.is_sustained != Some(true));
            if is_over_quota && variation.rate.is_some() {
                variation.pause = Duration::from_secs(QUOTA_SECONDS.unsigned_abs());
            }
            self.results.next = Some(variation);
            return None;
        };
        self.replayed += 1;
        Some(run)
    }

    /// A run without a usable result ends the search.
    fn measure(&mut self, variation: Variation) -> Option<(&'a BenchRun, &'a LoadTest)> {
        let run = self.run(variation)?;
        let is_trusted = run.problem.is_none() || run.catch_up.is_some_and(|catch_up| catch_up.duration_ms.is_none());
        let is_usable = |test: &&LoadTest| match test.is_sustained {
            Some(is_sustained) => is_trusted || !is_sustained,
            None => is_trusted && run.variation.rate.is_none() && rate_of(test) > 0.0 && !run.is_too_short(),
        };
        let test = run.load_test.as_ref().filter(is_usable);
        self.results.unusable = test.is_none().then_some(run);
        Some((run, test?))
    }

    /// The inner `None` is a trial that the cluster refused, in which records failed, or that was too short.
    fn trial(&mut self, kind: LimitKind, changes: &[String]) -> Option<Option<&'a LoadTest>> {
        let kept = self
            .results
            .cluster
            .changes
            .iter()
            .filter(|old| changes.iter().all(|new| Assignment::of(new).path != Assignment::of(old).path));
        let changes = Vec::from_iter(kept.chain(changes).cloned());
        let run = self.run(variation(Purpose::Trial(kind), None, &changes, Measurement::Maximum(MAXIMUM_SECONDS)))?;
        Some(run.load_test.as_ref().filter(|test| test.unacknowledged == 0 && !run.is_too_short()))
    }

    fn latest(&self) -> Option<(&'a BenchRun, &'a LoadTest)> {
        self.bench.runs[..self.replayed].iter().rev().find_map(|run| Some((run, run.load_test.as_ref()?)))
    }

    fn chosen_seconds(&self) -> Option<i64> {
        self.bench.duration.map(|duration| duration.as_secs().cast_signed())
    }

    /// A longer duration that the user has chosen moves every deadline.
    fn is_before(&self, second: i64) -> bool {
        let now = self.latest().map_or(0, |(run, test)| run.start_ms.cast_signed() / 1_000 + test.from_second + test.seconds as i64);
        let first = self.bench.runs.first().map_or(0, |run| run.start_ms.cast_signed() / 1_000);
        let usual = if self.bench.goal == Goal::Limit { 0 } else { HOLD_SECONDS };
        now - first < second + self.chosen_seconds().map_or(0, |chosen| (chosen - usual).max(0))
    }

    fn capacity(&mut self, settings: Settings) -> &mut Capacity<'a> {
        match &mut self.results.starting {
            Some(starting) if settings == Settings::Starting => starting,
            _ => &mut self.results.cluster,
        }
    }

    /// Raises the client settings in turn, until none gains. It stops at a quota, which more client IDs would only multiply.
    fn tune(&mut self, first: &'a LoadTest) -> Option<()> {
        let mut open = std::collections::VecDeque::from_iter(self.bench.tunings.iter().map(|tuning| (tuning.kind, &tuning.values[..])));
        let (mut best, mut without_gain, mut postponed) = (first, Vec::new(), None);
        while let Some((kind, values)) = open.pop_front()
            && !best.is_throttled
        {
            let Some((value, higher)) = values.split_first() else { continue };
            let keeps_up = best.written_per_second < Some(GAIN * rate_of(best));
            if kind == LimitKind::Consumers && keeps_up {
                postponed = Some((kind, values));
                continue;
            }
            if !self.is_before(LAST_TRIAL_SECOND) {
                self.results.is_still_rising = without_gain.is_empty();
                break;
            }
            let gains = |test: &&LoadTest| rate_of(test) >= rate_of(best) * if test.is_throttled { 1.0 / GAIN } else { GAIN };
            let Some(test) = self.trial(kind, value)?.filter(gains) else {
                // It was fast enough to use up the records that fit on the disks.
                if self.bench.record_limit.is_some() && self.bench.runs[self.replayed - 1].is_too_short() {
                    self.results.is_still_rising = true;
                    break;
                }
                without_gain.push((kind, values));
                continue;
            };
            best = test;
            let changes = self.latest()?.0.variation.changes.clone();
            let before = std::mem::replace(&mut self.results.cluster, Capacity { changes, maxima: vec![test], ..Capacity::default() });
            self.results.starting.get_or_insert(before);
            postponed.take().into_iter().for_each(|fetches| open.push_front(fetches));
            open.push_back((kind, higher));
            // More clients may have needed this change.
            open.extend(without_gain.drain(..).filter(|(kind, _)| *kind == LimitKind::Generator));
        }
        let adds_consumers = |(kind, values): &(_, &[Vec<String>])| {
            *kind == LimitKind::Generator && values[0].iter().any(|change| Assignment::of(change).table() == "consumers")
        };
        self.ruled_out.extend(without_gain.iter().any(adds_consumers).then_some(LimitKind::Consumers));
        Some(())
    }

    fn maximum(&mut self, settings: Settings, names_limit: bool) -> Option<&'a LoadTest> {
        let changes = self.capacity(settings).changes.clone();
        let purpose = if changes.is_empty() { Purpose::Maximum } else { Purpose::Cluster };
        let measurement = Measurement::Maximum(if names_limit { LIMIT_SECONDS } else { MAXIMUM_SECONDS });
        let (_, test) = self.measure(Variation { names_limit, ..variation(purpose, None, &changes, measurement) })?;
        let maxima = &mut self.capacity(settings).maxima;
        // A wider range than that of noise, so that the spread is not hidden.
        maxima.retain(|earlier| (1.0 / BURST_FACTOR..BURST_FACTOR).contains(&(rate_of(earlier) / rate_of(test))));
        maxima.push(test);
        Some(test)
    }

    /// Repeats the maximum until it has stopped rising or falling. A change of direction is noise.
    fn settle(&mut self) -> Option<()> {
        let mut was_rising = None;
        for _ in 0..REPEATS_MAX {
            let before = *self.results.cluster.maxima.last()?;
            if before.is_throttled {
                break;
            }
            let ratio = rate_of(self.maximum(Settings::Tuned, false)?) / rate_of(before);
            if (1.0 / CHANGE..CHANGE).contains(&ratio) || was_rising == Some(ratio < 1.0) {
                break;
            }
            was_rising = Some(ratio > 1.0);
        }
        Some(())
    }

    /// A throttled client gets less than its quota, so this raises a fixed rate until the brokers throttle it. Returns the rate before that.
    fn highest_unthrottled(&mut self, settings: Settings, maximum: f64) -> Option<f64> {
        let mut highest = maximum;
        for step in QUOTA_STEPS {
            let rate = rounded_down(step * maximum);
            let (_, test) = self.at_rate(settings, rate, QUOTA_SECONDS)?;
            if test.is_sustained == Some(false) {
                self.fail(settings, rate);
            }
            if test.is_throttled || test.is_sustained == Some(false) {
                break;
            }
            highest = rate as f64;
        }
        Some(highest)
    }

    fn at_rate(&mut self, settings: Settings, rate: u64, seconds: i64) -> Option<(&'a BenchRun, &'a LoadTest)> {
        let changes = self.capacity(settings).changes.clone();
        let purpose = if changes.is_empty() { Purpose::Search } else { Purpose::Cluster };
        self.measure(variation(purpose, Some(rate), &changes, Measurement::Hold(seconds)))
    }

    /// Lowers the rate until it holds. Without a quota it is below a maximum that was just measured, so new credit cannot raise it.
    fn hold(&mut self, settings: Settings) -> Option<()> {
        let is_second = settings == Settings::Starting && self.results.starting.is_some();
        let of_cluster = if is_second { self.results.cluster.rate() } else { None };
        for share in SHARES_OF_FAILED {
            let (run, latest) = self.latest()?;
            let overload = if latest.is_sustained == Some(false) { run.variation.rate } else { None };
            let reached = match overload {
                // An overload has measured the maximum, unless that has changed meanwhile.
                Some(offered) if latest.is_throttled || CHANGE * rate_of(latest) > offered as f64 => rate_to_hold(&[latest]),
                Some(_) => rate_to_hold(&[self.maximum(settings, false)?]),
                None if latest.is_throttled && run.variation.rate.is_none() => {
                    let maximum = rate_of(self.capacity(settings).maxima.last()?);
                    (1.0 - MARGIN[0]) * self.highest_unthrottled(settings, maximum)?
                }
                None => rate_to_hold(&self.capacity(settings).maxima),
            };
            let below_failure = self.capacity(settings).failed.map_or(f64::INFINITY, |failed| share * failed as f64);
            let rate = rounded_down(reached.min(below_failure)).min(of_cluster.unwrap_or(u64::MAX));
            let usual = if is_second || !self.is_before(LAST_LONG_HOLD_SECOND) { SHORT_HOLD_SECONDS } else { HOLD_SECONDS };
            let seconds = self.chosen_seconds().map_or(usual, |chosen| if is_second { chosen.min(usual) } else { chosen });
            // If a higher rate fails, the one that was held before stays.
            if self.holds(settings, rate, seconds)? || self.capacity(settings).held.is_some() {
                return Some(());
            }
        }
        None
    }

    /// The longest time that one run can measure at this rate.
    fn fitting_seconds(&self, rate: u64) -> i64 {
        self.bench.record_limit.map_or(i64::MAX, |records| ((MEASURED_SHARE * records as f64 / rate as f64) as i64).max(LEVEL_SECONDS))
    }

    fn holds(&mut self, settings: Settings, rate: u64, seconds: i64) -> Option<bool> {
        let longest = self.fitting_seconds(rate).min(if self.bench.can_overlap { RUN_SECONDS_MAX } else { i64::MAX });
        let earlier = self.capacity(settings).held.clone();
        let mut held = Held { rate, seconds: 0, is_cut_short: false, runs: Vec::new() };
        while held.seconds < seconds && !held.is_cut_short {
            let (run, test) = self.at_rate(settings, rate, (seconds - held.seconds).clamp(LEVEL_SECONDS, longest))?;
            if test.is_sustained == Some(false) {
                self.capacity(settings).held = earlier;
                self.fail(settings, rate);
                return Some(false);
            }
            held.is_cut_short = !held.runs.is_empty() && !run.is_continuous;
            if !held.is_cut_short {
                held.seconds += test.seconds as i64;
                held.runs.push(run);
            }
            self.capacity(settings).held = Some(held.clone());
        }
        Some(true)
    }

    /// No rate from this one on counts as sustained.
    fn fail(&mut self, settings: Settings, rate: u64) {
        let capacity = self.capacity(settings);
        capacity.failed = Some(capacity.failed.map_or(rate, |failed| failed.min(rate)));
        capacity.held.take_if(|held| held.rate >= rate);
    }

    /// Measures the maximum again, names its limit, and repeats the hold if the cluster has changed.
    fn confirm(&mut self) -> Option<()> {
        let before = *self.results.cluster.maxima.last()?;
        let is_known = before.limit.as_ref().is_some_and(|limit| limit.kind == LimitKind::Quota);
        let test = if is_known { before } else { self.maximum(Settings::Tuned, true)? };
        self.name_limit(test)?;
        if is_known {
            return Some(());
        }
        let Some(held) = self.results.cluster.rate() else { return Some(()) };
        let (ratio, has_failed) = (rate_to_hold(&[test]) / held as f64, self.results.cluster.failed.is_some());
        if ratio < 1.0 / CHANGE {
            self.results.cluster.held = None;
            self.hold(Settings::Tuned)?;
        } else if ratio > CHANGE && !has_failed && self.is_before(LAST_LONG_HOLD_SECOND) {
            // The rise can be credit from the first hold, which only a long hold outlasts.
            self.results.cluster.maxima.retain(|earlier| CHANGE * rate_of(earlier) > rate_of(test));
            self.hold(Settings::Tuned)?;
        }
        Some(())
    }

    /// A property of the brokers is the limit only if a topic without it is faster.
    fn name_limit(&mut self, test: &'a LoadTest) -> Option<()> {
        for limit in test.limit.iter().flat_map(|first| std::iter::once(first).chain(&first.alternatives)) {
            let mut limit = limit.clone();
            let is_given = |change: &String| self.bench.topic_properties.iter().any(|name| Assignment::of(change).property() == Some(name));
            let can_try = !limit.changes.is_empty() && !limit.changes.iter().any(is_given);
            if matches!(limit.kind, LimitKind::Recompression | LimitKind::Flush)
                && can_try
                && let Some(trial) = self.trial(limit.kind, &limit.changes)?
            {
                if rate_of(trial) < CHANGE * rate_of(test) {
                    continue;
                }
                let [before, after] = [test, trial].map(|test| grouped(rate_of(test).round() as u64));
                let change = if limit.kind == LimitKind::Flush { "no forced flushes".to_owned() } else { describe_changes(&limit.changes) };
                limit.evidence += &format!("; a topic with {change} took {after} records/s instead of {before}");
                limit.is_confirmed = true;
            }
            if !self.ruled_out.contains(&limit.kind) {
                // Advice without a change of its own is to try larger batches, which a trial has done.
                let has_tried = self.bench.tunings.iter().any(|tuning| tuning.kind == LimitKind::Batching && !tuning.values.is_empty());
                let advice = limit.advice.clone().filter(|advice| !(has_tried && limit.changes.is_empty() && advice.command.is_some()));
                self.results.limit = Some(Limit { advice, ..limit });
                break;
            }
        }
        Some(())
    }

    /// Finds the rate of the starting settings, and visits shares of it. A share that is not sustained lowers that rate.
    fn levels(&mut self) -> Option<()> {
        for repeat in 0..=REPEATS_MAX {
            let of_cluster = self.results.cluster.rate();
            self.capacity(Settings::Starting).held.take_if(|held| Some(held.rate) > of_cluster);
            if self.results.starting().held.is_none() {
                self.results.levels.clear();
                self.hold(Settings::Starting)?;
            }
            if repeat == REPEATS_MAX || self.visit_levels()? {
                break;
            }
        }
        Some(())
    }

    fn visit_levels(&mut self) -> Option<bool> {
        let sustained = self.results.starting().rate()?;
        let rate_at = |percent: u64| (sustained * percent / 100).max(1);
        self.results.levels.retain(|percent, runs| runs[0].variation.rate == Some(rate_at(*percent)));
        let visited = self.results.levels.values().map(Vec::len).min().unwrap_or(0);
        for (round, levels) in LEVEL_ROUNDS.into_iter().enumerate().skip(visited) {
            // A range needs two rounds.
            if round >= 2 && !self.is_before(LAST_ROUND_SECOND) {
                break;
            }
            for percent in levels {
                let (run, test) =
                    self.measure(variation(Purpose::Level(percent), Some(rate_at(percent)), &[], Measurement::Hold(LEVEL_SECONDS)))?;
                if test.is_sustained == Some(false) {
                    self.fail(Settings::Starting, rate_at(percent));
                    return Some(false);
                }
                self.results.levels.entry(percent).or_default().push(run);
            }
        }
        Some(true)
    }

    fn without_broker(&mut self, broker: BrokerId) -> Option<()> {
        let (changes, with_all) = (self.results.cluster.changes.clone(), self.results.cluster.rate()?);
        let run_at = |rate, seconds| variation(Purpose::BrokerDown(broker), rate, &changes, Measurement::WithoutBroker(seconds));
        let (_, test) = self.measure(run_at(None, 2 * QUOTA_SECONDS))?;
        self.results.without_broker = Capacity { changes: changes.clone(), maxima: vec![test], ..Capacity::default() };
        let mut reached = rate_of(test);
        for share in SHARES_WITHOUT_BROKER {
            let rate = rounded_down(share * reached).min(with_all);
            // Half of the records are left for the catch-up.
            let seconds = self.chosen_seconds().unwrap_or(HOLD_SECONDS).min(HOLD_SECONDS).min(self.fitting_seconds(2 * rate));
            let (run, test) = self.measure(run_at(Some(rate), seconds))?;
            if test.is_sustained == Some(true) {
                self.results.without_broker.held = Some(Held { rate, seconds: test.seconds as i64, is_cut_short: false, runs: vec![run] });
                break;
            }
            (self.results.without_broker.failed, reached) = (Some(rate), rate_of(test).min(rate as f64));
        }
        Some(())
    }
}
