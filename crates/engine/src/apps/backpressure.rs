//! Limits the feed of a topic to what an application keeps up with.

use std::sync::Arc;
use std::time::Duration;

use super::app::App;
use chaos_app_tracker::TopicProgress;
use chaos_audit::Ledger;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::TopicName;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A rate is measured over at least this time.
const WINDOW: Duration = Duration::from_secs(3);

/// The feed while a reader is behind. It never stops, because some readers commit only after a
/// number of records.
const TRICKLE_PER_SECOND: f64 = 0.5;

/// The rest of its capacity lets a reader catch up after an outage.
const CAPACITY_SHARE: f64 = 0.5;

/// Pure. It learns only from advances, so the feed goes on as before while a reader is stalled.
#[derive(Debug, Default)]
struct RateLimit {
    last: TopicProgress,
    /// The advance with which the current measurement began.
    window_start: Option<(Moment, TopicProgress)>,
    /// The highest rate at which it has worked.
    capacity: f64,
    /// It was behind at both ends of a measurement, so `capacity` is all that it can do.
    is_saturated: bool,
}

impl RateLimit {
    fn observe(&mut self, now: Moment, progress: TopicProgress) {
        if progress.done == std::mem::replace(&mut self.last, progress).done {
            return;
        }
        let (began, first) = *self.window_start.get_or_insert((now, progress));
        if now.since(began) >= WINDOW {
            let records = progress.done.saturating_sub(first.done);
            self.capacity = self
                .capacity
                .max(records as f64 / now.since(began).as_secs_f64());
            self.is_saturated |= first.is_behind && progress.is_behind;
            self.window_start = Some((now, progress));
        }
    }

    fn per_second(&self) -> f64 {
        if self.last.is_behind {
            TRICKLE_PER_SECOND
        } else if self.is_saturated {
            (CAPACITY_SHARE * self.capacity).max(TRICKLE_PER_SECOND)
        } else {
            f64::INFINITY
        }
    }
}

pub(super) async fn follow(app: Arc<App>, topic: TopicName, ledger: Arc<Ledger>, clock: Clock) {
    let mut limit = RateLimit::default();
    loop {
        let progress = app.wire.tracker().topic_progress(&topic);
        if let Some(progress) = progress {
            limit.observe(clock.now(), progress);
            ledger
                .service
                .allow_rate(&app.spec.name, &topic, limit.per_second());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit after commits that are 5 s apart.
    fn limit_after(commits: &[(u64, bool)]) -> f64 {
        let mut limit = RateLimit::default();
        for (number, &(done, is_behind)) in (1..).zip(commits) {
            limit.observe(
                Moment(number * 5_000_000),
                TopicProgress { done, is_behind },
            );
        }
        limit.per_second()
    }

    #[test]
    fn a_reader_that_keeps_up_has_no_limit_also_after_an_outage() {
        assert_eq!(limit_after(&[(100, false), (200, false)]), f64::INFINITY);
        let after_outage = [
            (100, false),
            (200, false),
            (200, false),
            (300, true),
            (500, false),
        ];
        assert_eq!(limit_after(&after_outage), f64::INFINITY);
    }

    #[test]
    fn a_slow_reader_catches_up_and_then_gets_half_of_its_rate() {
        // 30 records in 5 s are 6/s.
        assert_eq!(limit_after(&[(30, true), (60, true)]), TRICKLE_PER_SECOND);
        assert_eq!(limit_after(&[(30, true), (60, true), (90, false)]), 3.0);
    }

    #[test]
    fn a_lower_feed_does_not_lower_the_limit_again() {
        let commits = [(30, true), (60, true), (75, true), (90, true), (95, false)];
        assert_eq!(limit_after(&commits), 3.0);
    }
}
