//! The number of seconds sampled in a bucket, used as the divisor for rates. The last bucket of a
//! killed run is incomplete, and several workers report the same second.

use std::collections::BTreeMap;

use super::scale::Merge;

/// Sampled seconds by worker.
#[derive(Clone, Debug, Default)]
pub(super) struct SampleCount(BTreeMap<u32, u64>);

impl SampleCount {
    /// One second of one worker.
    pub(super) fn once(worker: u32) -> Self {
        Self(BTreeMap::from([(worker, 1)]))
    }

    /// The highest count of any worker.
    pub(super) fn seconds(&self) -> u64 {
        self.0.values().copied().max().unwrap_or(0)
    }
}

impl Merge for SampleCount {
    fn merge(&mut self, later: Self) {
        for (worker, seconds) in later.0 {
            *self.0.entry(worker).or_default() += seconds;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_that_several_workers_report_counts_once() {
        let mut samples = SampleCount::once(0);
        for more in [
            SampleCount::once(1),
            SampleCount::once(0),
            SampleCount::once(1),
            SampleCount::once(0),
        ] {
            samples.merge(more);
        }
        assert_eq!(
            (samples.seconds(), SampleCount::default().seconds()),
            (3, 0)
        );
    }
}
