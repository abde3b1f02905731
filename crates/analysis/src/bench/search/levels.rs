//! Steps 6 and 7: the rate of the starting settings, and the latency below the sustained rates.

use super::{LEVEL_SECONDS, REPEATS_MAX, Search, Settings, Step, Stop, variation};
use crate::bench::Purpose;
use crate::load_test::window::Measurement;

/// In percent. Each round has another order, so that a drift does not look like an effect of the
/// load.
const ROUNDS: [&[u64]; 3] = [&[90, 25, 75, 50], &[25, 90, 50, 75], &[50, 75, 25, 90]];
/// The hold is the last point of this curve. With one round of the starting settings, these take
/// less time than [`ROUNDS`].
const TUNED_ROUNDS: [&[u64]; 2] = [&[75, 25, 50], &[25, 50, 75]];
/// From this multiple of the rate, the tuned settings get a curve. The other curve then ends at 60
/// % of their rate or less.
const LARGE_GAIN: f64 = 1.5;
/// A round takes up to 30 s. Starting a cluster, the first warm-up and the removal take 35 s more,
/// so a later round would exceed the four minutes.
const LAST_ROUND_SECOND: i64 = 175;

impl<'a> Search<'a> {
    pub(super) fn measure_latency(&mut self) -> Step<'a> {
        let starting = self.require_sustained_rate(Settings::Starting)?;
        if (self.sustained_rate(Settings::Tuned)? as f64) < LARGE_GAIN * starting as f64 {
            return self.measure_curve(Settings::Starting, &ROUNDS, 1);
        }
        self.measure_curve(Settings::Starting, &ROUNDS[..1], 1)?;
        match self.measure_curve(Settings::Tuned, &TUNED_ROUNDS, 0) {
            Err(Stop::GivesUp(failure)) => self.abandon_tuning(failure)?,
            other => other?,
        }
        // This needs no run, unless the tuned rate has fallen below that of the starting settings.
        self.measure_curve(Settings::Starting, &ROUNDS[..1], 1)
    }

    /// Holds a rate if there is none yet. That of the starting settings is never above the
    /// cluster's.
    fn require_sustained_rate(&mut self, settings: Settings) -> Step<'a, u64> {
        let of_cluster = self.results.cluster.rate();
        self.capacity(settings)
            .held
            .take_if(|held| Some(held.rate) > of_cluster);
        if self.capacity(settings).rate().is_none() {
            self.find_sustained_rate(settings)?;
        }
        self.sustained_rate(settings)
    }

    /// A level that is not sustained lowers the rate, and the rounds begin again. Those after the
    /// `required` ones need spare time.
    fn measure_curve(
        &mut self,
        settings: Settings,
        rounds: &[&[u64]],
        required: usize,
    ) -> Step<'a> {
        'curve: for _ in 0..REPEATS_MAX {
            let sustained = self.require_sustained_rate(settings)?;
            let finished = self
                .capacity(settings)
                .levels()
                .map(|(_, runs)| runs.len())
                .min()
                .unwrap_or(0);
            for (round, levels) in rounds.iter().enumerate().skip(finished) {
                if round >= required
                    && (!self.is_before(LAST_ROUND_SECOND) || self.has_mutation_quota())
                {
                    break;
                }
                for percent in *levels {
                    self.measure_level(settings, sustained, *percent)?;
                    if self.capacity(settings).rate().is_none() {
                        continue 'curve;
                    }
                }
            }
            break;
        }
        self.require_sustained_rate(settings).map(drop)
    }

    fn measure_level(&mut self, settings: Settings, sustained: u64, percent: u64) -> Step<'a> {
        let changes = self.capacity(settings).changes.clone();
        let rate = (sustained * percent / 100).max(1);
        let purpose = if changes.is_empty() {
            Purpose::Level(percent)
        } else {
            Purpose::TunedLevel(percent)
        };
        let (run, test) = self.measure(variation(
            purpose,
            Some(rate),
            &changes,
            Measurement::Hold(LEVEL_SECONDS),
        ))?;
        if test.is_sustained == Some(false) {
            self.record_failure(settings, rate);
        } else if let Some(held) = &mut self.capacity(settings).held {
            held.levels.entry(percent).or_default().push(run);
        }
        Ok(())
    }
}
