//! The only module that reads the time.
//!
//! Pure code takes a [`Moment`], and I/O code a [`Clock`]. Callers sleep through
//! [`Clock::instant_of`]. The real clock reads tokio's, so that tokio's paused time drives it in
//! tests.

pub mod as_micros;
#[cfg(any(test, feature = "fixtures"))]
pub mod loopback;

use std::ops::{Add, Sub};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub const SECOND_US: i64 = 1_000_000;

/// A point on the process's monotonic clock, in microseconds since the clock was created. It
/// includes a fixed offset, so that subtracting a configured age never underflows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(pub u64);

/// The first reading of a clock: one day, so that `moment - 300 s` is still a valid moment.
const FIRST_READING_US: u64 = 86_400_000_000;

impl Moment {
    /// Time since `earlier`, or zero if that is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// Signed distance to `origin`, in microseconds: negative before it.
    #[must_use]
    #[inline]
    pub fn micros_from(self, origin: Self) -> i64 {
        i64::try_from(i128::from(self.0) - i128::from(origin.0)).unwrap_or(i64::MAX)
    }
}

/// Whole microseconds, saturating.
pub fn micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}

/// Whole milliseconds, saturating.
pub fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

impl Add<Duration> for Moment {
    type Output = Self;
    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(micros(span)))
    }
}

impl Sub<Duration> for Moment {
    type Output = Self;
    fn sub(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(micros(span)))
    }
}

/// A time source. Cheap to clone; all clones share one origin.
#[derive(Clone, Debug)]
pub struct Clock(Source);

#[derive(Clone, Debug)]
enum Source {
    Real {
        origin: tokio::time::Instant,
        wall_origin: SystemTime,
    },
    #[cfg_attr(
        not(any(test, feature = "fixtures")),
        expect(dead_code, reason = "only tests stop time")
    )]
    Manual(std::sync::Arc<AtomicU64>),
}

impl Clock {
    /// The machine's clock.
    #[must_use]
    #[allow(
        clippy::disallowed_methods,
        reason = "this is the one place that reads time"
    )]
    pub fn real() -> Self {
        Self(Source::Real {
            origin: tokio::time::Instant::now(),
            wall_origin: SystemTime::now(),
        })
    }

    /// A clock that moves only by [`Clock::advance`]; for tests of pure code.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn manual() -> Self {
        Self(Source::Manual(std::sync::Arc::new(AtomicU64::new(
            FIRST_READING_US,
        ))))
    }

    /// The current moment.
    #[must_use]
    #[allow(
        clippy::disallowed_methods,
        reason = "this is the one place that reads time"
    )]
    pub fn now(&self) -> Moment {
        match &self.0 {
            Source::Real { origin, .. } => Moment(
                FIRST_READING_US
                    + u64::try_from(
                        tokio::time::Instant::now()
                            .duration_since(*origin)
                            .as_micros(),
                    )
                    .unwrap_or(u64::MAX),
            ),
            Source::Manual(at) => Moment(at.load(Ordering::Relaxed)),
        }
    }

    /// Advances a manual clock. Has no effect on a real clock.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn advance(&self, span: Duration) {
        if let Source::Manual(at) = &self.0 {
            at.fetch_add(micros(span), Ordering::Relaxed);
        }
    }

    /// Converts a moment to a tokio instant, for sleeping.
    ///
    /// # Panics
    /// On a manual clock, which does not support sleeping.
    #[must_use]
    pub fn instant_of(&self, moment: Moment) -> tokio::time::Instant {
        match &self.0 {
            Source::Real { origin, .. } => {
                *origin + Duration::from_micros(moment.0.saturating_sub(FIRST_READING_US))
            }
            Source::Manual(_) => panic!("a manual clock cannot be slept on"),
        }
    }

    /// Sleeps until `moment`, or forever if it is `None`.
    pub async fn sleep_until(&self, moment: Option<Moment>) {
        match moment {
            Some(moment) => tokio::time::sleep_until(self.instant_of(moment)).await,
            None => std::future::pending().await,
        }
    }

    /// Wall-clock time of a moment, for display and for correlation with broker logs. It is derived
    /// from one reading at the start, so later steps of the system clock do not affect it.
    #[must_use]
    pub fn wall_time_of(&self, moment: Moment) -> SystemTime {
        match &self.0 {
            Source::Real { wall_origin, .. } => {
                *wall_origin + Duration::from_micros(moment.0.saturating_sub(FIRST_READING_US))
            }
            Source::Manual(_) => UNIX_EPOCH + Duration::from_micros(moment.0),
        }
    }

    /// How far the system clock is ahead of [`Self::wall_time_of`], in microseconds: the sum of its
    /// steps and drift since this clock was created.
    #[allow(
        clippy::disallowed_methods,
        reason = "this is the one place that reads time"
    )]
    pub fn wall_set_by_us(&self) -> i64 {
        if let Source::Manual(_) = &self.0 {
            return 0;
        }
        let expected = self.wall_time_of(self.now());
        let micros = |span: Duration| i64::try_from(span.as_micros()).unwrap_or(i64::MAX);
        SystemTime::now()
            .duration_since(expected)
            .map_or_else(|behind| -micros(behind.duration()), micros)
    }

    /// Wall-clock time since the Unix epoch; zero if the system clock is set before that.
    #[must_use]
    pub fn unix_time_of(&self, moment: Moment) -> Duration {
        self.wall_time_of(moment)
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
    }

    /// [`Self::unix_time_of`] in microseconds.
    pub fn unix_us_of(&self, moment: Moment) -> i64 {
        i64::try_from(self.unix_time_of(moment).as_micros()).unwrap_or(0)
    }
}
