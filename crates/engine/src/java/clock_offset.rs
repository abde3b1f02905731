//! Converts between the Java driver's clock and this process's.
//!
//! The driver responds to a clock request with `System.nanoTime`, read at some point during the
//! round trip, so the shortest round trip gives the best estimate. On Linux both clocks are
//! `CLOCK_MONOTONIC`, so the offset does not drift.

use std::time::Duration;

use chaos_common::clock::Moment;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RoundTrip {
    pub(super) requested_at: Moment,
    pub(super) responded_at: Moment,
    pub(super) nanos: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClockOffset {
    /// `System.nanoTime` minus this process's clock.
    nanos: i64,
    /// The maximum error.
    uncertainty: Duration,
}

impl ClockOffset {
    /// Estimates it from the shortest round trip; `None` without any.
    pub(super) fn of(rounds: &[RoundTrip]) -> Option<Self> {
        let best = rounds
            .iter()
            .min_by_key(|round| round.responded_at.since(round.requested_at))?;
        let half = best.responded_at.since(best.requested_at) / 2;
        let middle = nanos(best.requested_at + half);
        // Add half a microsecond, because moments are whole microseconds.
        Some(Self {
            nanos: best.nanos.saturating_sub(middle),
            uncertainty: half + Duration::from_nanos(500),
        })
    }

    /// Reports show times in milliseconds, so a smaller error needs no warning.
    pub(super) fn warning(self) -> Option<String> {
        let error_ms = self.uncertainty.as_micros().div_ceil(1_000);
        (error_ms > 1).then(|| {
            format!(
                "the JVM responded slowly at its start, so the times of its events can be off by \
                 {error_ms} ms"
            )
        })
    }

    /// A moment on the driver's clock.
    pub(super) fn nanos_of(self, moment: Moment) -> i64 {
        nanos(moment).saturating_add(self.nanos)
    }
}

fn nanos(moment: Moment) -> i64 {
    i64::try_from(moment.0)
        .unwrap_or(i64::MAX)
        .saturating_mul(1_000)
}

/// `origin` plus `micros`, which may be negative.
pub(super) fn moment(origin: Moment, micros: i64) -> Moment {
    let span = Duration::from_micros(micros.unsigned_abs());
    if micros < 0 {
        origin - span
    } else {
        origin + span
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_round_trip_gives_the_offset_and_its_uncertainty() {
        let round = |requested_at, responded_at, nanos| RoundTrip {
            requested_at: Moment(requested_at),
            responded_at: Moment(responded_at),
            nanos,
        };
        // The driver's clock is 5 s ahead. The second response was read in the middle of a 200 us
        // round trip.
        let rounds = [
            round(1_000, 9_000, 5_008_500_000),
            round(10_000, 10_200, 5_010_100_000),
            round(20_000, 21_000, 5_020_100_000),
        ];
        let offset = ClockOffset::of(&rounds).unwrap();
        assert_eq!(
            offset,
            ClockOffset {
                nanos: 5_000_000_000,
                uncertainty: Duration::from_nanos(100_500)
            }
        );
        assert_eq!(offset.nanos_of(Moment(2_000_000)), 7_000_000_000);
        assert_eq!(ClockOffset::of(&[]), None);
        assert_eq!(offset.warning(), None);
        assert!(
            ClockOffset::of(&[round(0, 7_000, 0)])
                .unwrap()
                .warning()
                .unwrap()
                .ends_with("off by 4 ms")
        );
    }

    #[test]
    fn times_before_the_origin_are_negative() {
        let origin = Moment(1_000);
        assert_eq!(
            [-1, 0, 7].map(|micros| moment(origin, micros)),
            [Moment(999), Moment(1_000), Moment(1_007)]
        );
    }
}
