//! Estimates a worker's clock from pings. Pure.
//!
//! The worker reads its clock between a ping and its response, so the midpoint is off by at most
//! half the round trip. The fastest recent ping sets the offset when the load starts. Later pings
//! cannot change it, but add any drift that they prove to its error.

use std::collections::VecDeque;

use chaos_common::clock::Moment;

const SAMPLES_KEPT: usize = 32;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClockSample {
    /// The worker's clock minus the coordinator's.
    offset_us: i64,
    error_us: u64,
    /// The same for the system clocks.
    pub(super) system_offset_us: i64,
}

impl ClockSample {
    /// Each reading is a pair of the monotonic clock and Unix time in microseconds.
    pub(super) fn new(sent: Moment, remote: (u64, i64), received: (Moment, i64)) -> Self {
        let half_us = received.0.0.saturating_sub(sent.0).div_ceil(2);
        let offset_us = Moment(remote.0).micros_from(Moment(sent.0 + half_us));
        Self {
            offset_us,
            error_us: half_us,
            system_offset_us: remote.1 - (received.1 - half_us.cast_signed()),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct ClockOffset {
    recent: VecDeque<ClockSample>,
    fixed: Option<ClockSample>,
    drift_us: u64,
}

impl ClockOffset {
    pub(super) fn add(&mut self, sample: ClockSample) {
        if let Some(fixed) = self.fixed {
            let proven_us = sample
                .offset_us
                .abs_diff(fixed.offset_us)
                .saturating_sub(sample.error_us + fixed.error_us);
            self.drift_us = self.drift_us.max(proven_us);
        }
        self.recent.truncate(SAMPLES_KEPT - 1);
        self.recent.push_front(sample);
    }

    pub(super) fn samples(&self) -> usize {
        self.recent.len()
    }

    /// The sample in use. The first call chooses it.
    pub(super) fn fix(&mut self) -> ClockSample {
        *self.fixed.get_or_insert_with(|| {
            self.recent
                .iter()
                .copied()
                .min_by_key(|sample| sample.error_us)
                .unwrap_or_default()
        })
    }

    pub(super) fn is_fixed(&self) -> bool {
        self.fixed.is_some()
    }

    pub(super) fn error_us(&mut self) -> u64 {
        self.fix().error_us + self.drift_us
    }

    pub(super) fn remote(&mut self, local: Moment) -> u64 {
        local.0.saturating_add_signed(self.fix().offset_us)
    }

    pub(super) fn local(&mut self, remote: u64) -> Moment {
        Moment(remote.saturating_add_signed(-self.fix().offset_us))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ping at `at` to a worker whose clocks are ahead by `ahead`.
    fn ping(at: u64, there: u64, back: u64, ahead: u64) -> ClockSample {
        let remote = at + there + ahead;
        let received = at + there + back;
        ClockSample::new(
            Moment(at),
            (remote, remote.cast_signed()),
            (Moment(received), received.cast_signed()),
        )
    }

    #[test]
    fn the_fastest_ping_sets_the_offset_and_its_error_covers_the_truth() {
        let mut offset = ClockOffset::default();
        for (there, back) in [(9_000, 100), (100, 300), (200, 70_000)] {
            offset.add(ping(1_000_000, there, back, 5_000_000));
        }
        assert_eq!(
            (
                offset.remote(Moment(7)),
                offset.error_us(),
                offset.fix().system_offset_us
            ),
            (4_999_907, 200, 4_999_900)
        );
        assert_eq!(offset.local(4_999_907), Moment(7));
    }

    #[test]
    fn drift_adds_to_the_error_and_a_slow_ping_does_not() {
        let mut offset = ClockOffset::default();
        offset.add(ping(0, 100, 100, 0));
        offset.fix();
        offset.add(ping(1_000_000, 100, 900_000, 0));
        assert_eq!(offset.error_us(), 100);
        offset.add(ping(2_000_000, 100, 100, 30_000));
        assert_eq!((offset.error_us(), offset.remote(Moment(7))), (29_900, 7));
    }
}
