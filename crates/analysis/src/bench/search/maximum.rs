//! Step 3: the maximum rate.

use super::{
    BURST_FACTOR, CHANGE, MAXIMUM_SECONDS, REPEATS_MAX, Search, Settings, Step, rate_of, variation,
};
use crate::bench::{Purpose, Variation};
use crate::load_test::model::LoadTest;
use crate::load_test::window::Measurement;

/// The brokers' metrics are read every 3 s, and this gives them three samples.
const LIMIT_SECONDS: i64 = 10;

impl<'a> Search<'a> {
    /// Until the maximum has stopped rising or falling. A change of direction is noise.
    pub(super) fn repeat_maximum_until_steady(&mut self) -> Step<'a> {
        let mut was_rising = None;
        for _ in 0..REPEATS_MAX {
            let before = self.latest_maximum(Settings::Tuned);
            if before.is_throttled {
                break;
            }
            let ratio = rate_of(self.maximum(Settings::Tuned)?) / rate_of(before);
            if (1.0 / CHANGE..CHANGE).contains(&ratio) || was_rising == Some(ratio < 1.0) {
                break;
            }
            was_rising = Some(ratio > 1.0);
        }
        Ok(())
    }

    pub(super) fn maximum(&mut self, settings: Settings) -> Step<'a, &'a LoadTest> {
        self.add_maximum(settings, false)
    }

    /// It also reads the brokers' metrics, and probes the links.
    pub(super) fn maximum_for_limit(&mut self) -> Step<'a, &'a LoadTest> {
        self.add_maximum(Settings::Tuned, true)
    }

    fn add_maximum(&mut self, settings: Settings, names_limit: bool) -> Step<'a, &'a LoadTest> {
        let changes = self.capacity(settings).changes.clone();
        let purpose = if changes.is_empty() {
            Purpose::Maximum
        } else {
            Purpose::Cluster
        };
        let measurement = Measurement::Maximum(if names_limit {
            LIMIT_SECONDS
        } else {
            MAXIMUM_SECONDS
        });
        let (_, test) = self.measure(Variation {
            names_limit,
            ..variation(purpose, None, &changes, measurement)
        })?;
        let maxima = &mut self.capacity(settings).maxima;
        // The summary shows the range of these maxima. Only a difference as large as a burst
        // removes one, so the range includes the noise.
        maxima.retain(|earlier| {
            (1.0 / BURST_FACTOR..BURST_FACTOR).contains(&(rate_of(earlier) / rate_of(test)))
        });
        maxima.push(test);
        Ok(test)
    }
}
