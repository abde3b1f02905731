//! Step 4: the highest fixed rate that is sustained.

use super::{
    CHANGE, Failure, HOLD_SECONDS, LEVEL_SECONDS, Search, Settings, Step, Stop, rate_of, variation,
};
use crate::bench::{BenchRun, Capacity, Held, Purpose};
use crate::load_test::model::LoadTest;
use crate::load_test::window::{Measurement, QUOTA_SECONDS};
use chaos_common::ids::BrokerId;

/// A hold stays below the maximum by half of its standard deviation, within these shares. With 5 %,
/// a queue works off a pause of one second within a short hold. The upper bound is a choice between
/// a failed hold and a low result.
const MARGIN: [f64; 2] = [0.05, 0.12];
/// Each attempt has at most this share of the lowest rate that has failed. Small steps suit noise,
/// and the last is at a sixth of the first.
const SHARES_OF_FAILED: [f64; 6] = [0.95, 0.95, 0.9, 0.75, 0.5, 0.5];
/// Multiples of a throttled maximum. Throttled clients can get as little as 75 % of their quota,
/// and steps of 7 % come close to it.
const QUOTA_STEPS: [f64; 4] = [1.02, 1.09, 1.16, 1.24];
/// Each attempt without a broker stops it once more, so there are few, and their steps are large.
const SHARES_WITHOUT_BROKER: [f64; 3] = [0.9, 0.8, 0.6];

/// For the starting settings, and for a hold that begins late. A hold whose queue grows goes on by
/// itself, until that is a trend.
const SHORT_HOLD_SECONDS: i64 = 12;
/// A long hold after this second would leave too little of the four minutes for the later steps.
pub(super) const LAST_LONG_HOLD_SECOND: i64 = 90;
/// A longer hold is divided into runs, each of which deletes its topics. This bounds the use of
/// disks whose free space is unknown.
const RUN_SECONDS_MAX: i64 = 300;
/// A run measures this share of its record limit. The rest is an estimate for the warm-up and the
/// start of the next run.
const MEASURED_SHARE: f64 = 0.7;

/// The rate to try after these overloaded runs: that of the latest, or their mean if that is lower,
/// less the margin.
pub(super) fn rate_below(tests: &[&LoadTest]) -> f64 {
    let of_one = |test: &&LoadTest| {
        // A throttled client sends in bursts, but its quota is exact.
        let deviation = if test.is_throttled {
            0.0
        } else {
            test.written_deviation.unwrap_or(0.0)
        };
        rate_of(test)
            - (deviation / 2.0).clamp(MARGIN[0] * rate_of(test), MARGIN[1] * rate_of(test))
    };
    (tests.iter().map(of_one).sum::<f64>() / tests.len() as f64)
        .min(tests.last().map_or(0.0, of_one))
}

/// To three significant digits, since a search is less precise than that.
fn rounded_down(rate: f64) -> u64 {
    let rate = (rate as u64).max(1);
    rate - rate % 10_u64.pow(rate.ilog10().saturating_sub(2))
}

impl<'a> Search<'a> {
    /// Lowers the rate until it is sustained. If a higher rate fails, one that was sustained before
    /// stays.
    pub(super) fn find_sustained_rate(&mut self, settings: Settings) -> Step<'a> {
        let is_secondary = settings == Settings::Starting && self.is_tuned();
        let of_cluster = if is_secondary {
            self.results.cluster.rate()
        } else {
            None
        };
        for share in SHARES_OF_FAILED {
            let estimate = self.estimate_rate(settings)?;
            let below_failure = self
                .capacity(settings)
                .failed
                .map_or(f64::INFINITY, |failed| share * failed as f64);
            let rate =
                rounded_down(estimate.min(below_failure)).min(of_cluster.unwrap_or(u64::MAX));
            let usual = if is_secondary || !self.is_before(LAST_LONG_HOLD_SECOND) {
                SHORT_HOLD_SECONDS
            } else {
                HOLD_SECONDS
            };
            let seconds = self.chosen_seconds().map_or(usual, |chosen| {
                if is_secondary {
                    chosen.min(usual)
                } else {
                    chosen
                }
            });
            self.hold(settings, rate, seconds)?;
            if self.capacity(settings).rate().is_some() {
                return Ok(());
            }
        }
        Err(Stop::GivesUp(Failure::NoSustainedRate))
    }

    /// Without a quota, the estimate is below a maximum that was just measured, so that new burst
    /// credit cannot raise it.
    fn estimate_rate(&mut self, settings: Settings) -> Step<'a, f64> {
        let latest = self.latest().map(|(run, test)| (run.variation.rate, test));
        Ok(match latest {
            Some((Some(offered), test)) if test.is_sustained == Some(false) => {
                // An overload has measured the maximum, unless it fell so far short that the
                // cluster has changed meanwhile.
                let is_maximum = test.is_throttled || CHANGE * rate_of(test) > offered as f64;
                rate_below(&[if is_maximum {
                    test
                } else {
                    self.maximum(settings)?
                }])
            }
            Some((None, test)) if test.is_throttled => {
                (1.0 - MARGIN[0]) * self.highest_unthrottled(settings)?
            }
            _ => rate_below(&self.capacity(settings).maxima),
        })
    }

    /// A throttled client gets less than its quota, so this raises a fixed rate until the brokers
    /// throttle it. Returns the rate before that.
    fn highest_unthrottled(&mut self, settings: Settings) -> Step<'a, f64> {
        let maximum = rate_of(self.latest_maximum(settings));
        let mut highest = maximum;
        for step in QUOTA_STEPS {
            let rate = rounded_down(step * maximum);
            let (_, test) = self.run_at_rate(settings, rate, QUOTA_SECONDS)?;
            if test.is_sustained == Some(false) {
                self.record_failure(settings, rate);
            }
            if test.is_throttled || test.is_sustained == Some(false) {
                break;
            }
            highest = rate as f64;
        }
        Ok(highest)
    }

    /// Records the rate as sustained or as failed.
    fn hold(&mut self, settings: Settings, rate: u64, seconds: i64) -> Step<'a> {
        let longest = self.seconds_that_fit(rate).min(if self.bench.can_overlap {
            RUN_SECONDS_MAX
        } else {
            i64::MAX
        });
        let earlier = self.capacity(settings).held.clone();
        let mut so_far = Held {
            rate,
            ..Held::default()
        };
        while so_far.seconds < seconds && !so_far.is_cut_short {
            let (run, test) = self.run_at_rate(
                settings,
                rate,
                (seconds - so_far.seconds).clamp(LEVEL_SECONDS, longest),
            )?;
            if test.is_sustained == Some(false) {
                self.capacity(settings).held = earlier;
                self.record_failure(settings, rate);
                break;
            }
            so_far.is_cut_short = !so_far.runs.is_empty() && !run.is_continuous;
            if !so_far.is_cut_short {
                so_far.seconds += test.seconds as i64;
                so_far.runs.push(run);
            }
            self.capacity(settings).held = Some(so_far.clone());
        }
        Ok(())
    }

    fn run_at_rate(
        &mut self,
        settings: Settings,
        rate: u64,
        seconds: i64,
    ) -> Step<'a, (&'a BenchRun, &'a LoadTest)> {
        let changes = self.capacity(settings).changes.clone();
        let purpose = if changes.is_empty() {
            Purpose::Search
        } else {
            Purpose::Cluster
        };
        self.measure(variation(
            purpose,
            Some(rate),
            &changes,
            Measurement::Hold(seconds),
        ))
    }

    /// The longest time that one run can measure at this rate without filling the disks.
    fn seconds_that_fit(&self, rate: u64) -> i64 {
        self.bench.record_limit.map_or(i64::MAX, |records| {
            ((MEASURED_SHARE * records as f64 / rate as f64) as i64).max(LEVEL_SECONDS)
        })
    }

    /// No rate from this one on counts as sustained.
    pub(super) fn record_failure(&mut self, settings: Settings, rate: u64) {
        let capacity = self.capacity(settings);
        capacity.failed = Some(capacity.failed.map_or(rate, |failed| failed.min(rate)));
        capacity.held.take_if(|held| held.rate >= rate);
    }

    /// The sustained rate while a broker is stopped.
    pub(super) fn hold_without(&mut self, broker: BrokerId) -> Step<'a> {
        let changes = self.results.cluster.changes.clone();
        let with_all = self.sustained_rate(Settings::Tuned)?;
        let run_at = |rate, seconds| {
            variation(
                Purpose::BrokerDown(broker),
                rate,
                &changes,
                Measurement::WithoutBroker(seconds),
            )
        };
        let (_, test) = self.measure(run_at(None, 2 * QUOTA_SECONDS))?;
        self.results.without_broker = Capacity {
            changes: changes.clone(),
            maxima: vec![test],
            ..Capacity::default()
        };
        let mut reached = rate_of(test);
        for share in SHARES_WITHOUT_BROKER {
            let rate = rounded_down(share * reached).min(with_all);
            // Half of the records are left for the catch-up.
            let seconds = self
                .chosen_seconds()
                .unwrap_or(HOLD_SECONDS)
                .min(HOLD_SECONDS)
                .min(self.seconds_that_fit(2 * rate));
            let (run, test) = self.measure(run_at(Some(rate), seconds))?;
            if test.is_sustained == Some(true) {
                self.results.without_broker.held = Some(Held {
                    rate,
                    seconds: test.seconds as i64,
                    runs: vec![run],
                    ..Held::default()
                });
                break;
            }
            self.results.without_broker.failed = Some(rate);
            reached = rate_of(test).min(rate as f64);
        }
        Ok(())
    }
}
