//! The order of a benchmark's runs. The steps are those of "The search" in
//! `docs/reference/benchmark.md`.
//!
//! - The *starting* settings are the user's. The *tuned* settings are those of the best trial, or
//!   the same if no trial was faster.
//! - A *maximum* is a run whose producers send as fast as they can. A *trial* is a maximum with one
//!   change.
//! - A *hold* is one or more runs at a fixed rate, which show whether that rate is sustained.
//! - A *level* is a short run at a share of a sustained rate, which measures the latency.
//!
//! The search is written as if it started each run itself. It replays the runs so far, and stops at
//! the first one that is missing.

mod levels;
mod limit;
mod maximum;
mod sustained;
mod tuning;

use std::time::Duration;

use super::burst::BURST_FACTOR;
use super::{Bench, BenchRun, Capacity, Goal, Purpose, Results, Variation, describe_changes};
use crate::load_test::model::LoadTest;
use crate::load_test::window::{Measurement, QUOTA_SECONDS};

/// A setting is worth changing if it gives this multiple of the rate. This is a choice, and noise
/// can exceed it, so step 6 checks the gain.
const GAIN: f64 = 1.1;
/// Maxima that differ by this factor show a change. It is twice the widest margin of a hold, which
/// absorbs smaller differences.
const CHANGE: f64 = 1.25;
/// How often a step is repeated because the cluster has changed. It bounds the time on a cluster
/// that never settles.
const REPEATS_MAX: usize = 3;

/// A trend is judged on the two halves of a maximum, and each half needs three seconds.
const MAXIMUM_SECONDS: i64 = 6;
/// The shortest run at a fixed rate: the interval at which `window` judges a queue.
const LEVEL_SECONDS: i64 = 4;
/// Linux writes dirty pages after 30 to 35 s, so a hold includes the disks.
const HOLD_SECONDS: i64 = 40;

/// Why the search ends before its last step.
enum Stop<'a> {
    /// It goes on when this run has been added.
    NeedsRun(Variation),
    GivesUp(Failure<'a>),
}

enum Failure<'a> {
    /// This run has no result that can be trusted.
    Unusable(&'a BenchRun),
    /// Every attempt at a hold has failed.
    NoSustainedRate,
}

type Step<'a, T = ()> = Result<T, Stop<'a>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Settings {
    Tuned,
    Starting,
}

struct Search<'a> {
    bench: &'a Bench,
    /// The number of runs that the steps so far have used.
    replayed: usize,
    results: Results<'a>,
    /// More consumers were not faster, so they are not the limit.
    has_enough_consumers: bool,
}

impl Bench {
    pub fn results(&self) -> Results<'_> {
        let mut search = Search {
            bench: self,
            replayed: 0,
            results: Results::default(),
            has_enough_consumers: false,
        };
        match search.all_steps() {
            Err(Stop::NeedsRun(variation)) => search.results.next = Some(variation),
            Err(Stop::GivesUp(Failure::Unusable(run))) => search.results.unusable = Some(run),
            Err(Stop::GivesUp(Failure::NoSustainedRate)) | Ok(()) => {}
        }
        search.results.burst = self.burst(&search.results.cluster);
        search.results
    }
}

fn rate_of(test: &LoadTest) -> f64 {
    test.records_per_second().unwrap_or(0.0)
}

fn variation(
    purpose: Purpose,
    rate: Option<u64>,
    changes: &[String],
    measurement: Measurement,
) -> Variation {
    Variation {
        purpose,
        rate,
        changes: changes.to_vec(),
        measurement: Some(measurement),
        ..Variation::PLAN
    }
}

impl<'a> Search<'a> {
    fn all_steps(&mut self) -> Step<'a> {
        let goal = self.bench.goal;
        if goal == Goal::Run {
            let run = self.run(Variation {
                names_limit: true,
                ..Variation::PLAN
            })?;
            self.results.limit = run.load_test.as_ref().and_then(|test| test.limit.clone());
            return Ok(());
        }
        // Steps 1 and 2.
        let seconds = if goal == Goal::Limit {
            self.chosen_seconds().unwrap_or(MAXIMUM_SECONDS)
        } else {
            MAXIMUM_SECONDS
        };
        let (_, first) = self.measure(variation(
            Purpose::Plan,
            None,
            &[],
            Measurement::Maximum(seconds),
        ))?;
        self.results.cluster.maxima.push(first);
        self.tune(first)?;
        // Steps 3 to 6.
        match self.measure_cluster() {
            Err(Stop::GivesUp(failure)) if self.is_tuned() => self.abandon_tuning(failure)?,
            other => other?,
        }
        if self.is_tuned()
            && rate_of(self.maximum(Settings::Starting)?)
                > GAIN * rate_of(self.latest_maximum(Settings::Tuned))
        {
            self.return_to_starting_settings();
            self.hold_and_name_limit()?;
        }
        if goal == Goal::Limit {
            return Ok(());
        }
        // Step 7. If the starting settings have become much slower, a burst has ended since the
        // cluster's rate was held.
        let earlier = rate_of(first).min(self.sustained_rate(Settings::Tuned)? as f64);
        self.measure_latency()?;
        if self
            .results
            .starting()
            .maximum()
            .is_some_and(|[_, highest]| BURST_FACTOR * highest < earlier)
        {
            self.name_limit_and_check_rate()?;
            self.measure_latency()?;
        }
        self.bench
            .broker_down
            .map_or(Ok(()), |broker| self.hold_without(broker))
    }

    /// Steps 3 to 5.
    fn measure_cluster(&mut self) -> Step<'a> {
        if self.bench.goal == Goal::SustainedRate {
            self.repeat_maximum_until_steady()?;
        }
        self.hold_and_name_limit()
    }

    fn hold_and_name_limit(&mut self) -> Step<'a> {
        if self.bench.goal == Goal::SustainedRate {
            self.find_sustained_rate(Settings::Tuned)?;
        }
        self.name_limit_and_check_rate()
    }

    /// The starting settings get their rate although the tuned ones have none.
    fn abandon_tuning(&mut self, failure: Failure<'a>) -> Step<'a> {
        let reason = match failure {
            Failure::Unusable(run) if run.is_problem_of_cluster => {
                return Err(Stop::GivesUp(failure));
            }
            Failure::Unusable(run) => run.why_unusable(),
            Failure::NoSustainedRate => "no rate was sustained",
        };
        self.results.dropped.push(format!(
            "the benchmark did not keep {}: {reason}",
            describe_changes(&self.results.cluster.changes)
        ));
        self.return_to_starting_settings();
        self.measure_cluster()
    }

    fn return_to_starting_settings(&mut self) {
        if let Some(starting) = self.results.starting.take() {
            self.results.cluster = starting;
            self.results.limit = None;
            self.results.is_still_rising = false;
        }
    }

    /// A run can turn out to be unusable after the next ones have started. The search then needs
    /// other runs, and skips those.
    fn run(&mut self, mut wanted: Variation) -> Step<'a, &'a BenchRun> {
        // Kafka would throttle any rate while the last run's bursts are in the quota's window.
        let is_over_quota = self
            .latest()
            .is_some_and(|(_, test)| test.is_throttled && test.is_sustained != Some(true));
        if is_over_quota && wanted.rate.is_some() {
            wanted.pause = Duration::from_secs(QUOTA_SECONDS.unsigned_abs());
        }
        let unused = &self.bench.runs[self.replayed..];
        let is_wanted = |run: &BenchRun| run.variation == wanted && !run.is_interrupted;
        let Some(at) = unused.iter().position(is_wanted) else {
            return Err(Stop::NeedsRun(wanted));
        };
        self.replayed += at + 1;
        Ok(&unused[at])
    }

    /// A run whose result the search depends on.
    fn measure(&mut self, variation: Variation) -> Step<'a, (&'a BenchRun, &'a LoadTest)> {
        let run = self.run(variation)?;
        // A broker that does not catch up fails its run, but the rate before its start is valid.
        let is_trusted = run.problem.is_none()
            || run
                .catch_up
                .is_some_and(|catch_up| catch_up.duration_ms.is_none());
        let is_usable = |test: &&LoadTest| match test.is_sustained {
            Some(is_sustained) => is_trusted || !is_sustained,
            None => {
                is_trusted
                    && run.variation.rate.is_none()
                    && rate_of(test) > 0.0
                    && !run.is_too_short()
            }
        };
        Ok((
            run,
            run.load_test
                .as_ref()
                .filter(is_usable)
                .ok_or(Stop::GivesUp(Failure::Unusable(run)))?,
        ))
    }

    fn runs_so_far(&self) -> &'a [BenchRun] {
        &self.bench.runs[..self.replayed]
    }

    fn latest(&self) -> Option<(&'a BenchRun, &'a LoadTest)> {
        self.runs_so_far()
            .iter()
            .rev()
            .find_map(|run| Some((run, run.load_test.as_ref()?)))
    }

    /// Whether the controller limits the creation and deletion of partitions, which every run
    /// needs.
    fn has_mutation_quota(&self) -> bool {
        let is_reported = |run: &BenchRun| {
            run.load_test
                .as_ref()
                .is_some_and(|test| test.allowed.has_mutation_quota)
        };
        self.runs_so_far()
            .iter()
            .any(|run| run.controller_wait_ms > 0 || is_reported(run))
    }

    fn chosen_seconds(&self) -> Option<i64> {
        self.bench
            .duration
            .map(|duration| duration.as_secs().cast_signed())
    }

    /// The steps have deadlines, so that a benchmark ends within four minutes. A longer duration
    /// that the user has chosen moves them.
    fn is_before(&self, second: i64) -> bool {
        let now = self.latest().map_or(0, |(run, test)| {
            run.start_ms.cast_signed() / 1_000 + test.from_second + test.seconds as i64
        });
        let first = self
            .bench
            .runs
            .first()
            .map_or(0, |run| run.start_ms.cast_signed() / 1_000);
        let usual = if self.bench.goal == Goal::Limit {
            0
        } else {
            HOLD_SECONDS
        };
        now - first
            < second
                + self
                    .chosen_seconds()
                    .map_or(0, |chosen| (chosen - usual).max(0))
    }

    fn is_tuned(&self) -> bool {
        self.results.starting.is_some()
    }

    fn capacity(&mut self, settings: Settings) -> &mut Capacity<'a> {
        match &mut self.results.starting {
            Some(starting) if settings == Settings::Starting => starting,
            _ => &mut self.results.cluster,
        }
    }

    fn latest_maximum(&mut self, settings: Settings) -> &'a LoadTest {
        self.capacity(settings)
            .maxima
            .last()
            .expect("settings are chosen by a maximum, and the latest is never removed")
    }

    fn sustained_rate(&mut self, settings: Settings) -> Step<'a, u64> {
        self.capacity(settings)
            .rate()
            .ok_or(Stop::GivesUp(Failure::NoSustainedRate))
    }
}
