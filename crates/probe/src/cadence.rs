//! Decides how often the layers are polled: fast while something changes, slowly otherwise. Pure.
//!
//! A step starts fast polling for a fixed time, because its effect may take long to reach the
//! metadata log. An observed change keeps polling fast until shortly after the layers agree. Both
//! are bounded, so that a stuck node cannot use a core for hours.

use std::time::Duration;

use chaos_common::clock::Moment;

/// The interval of fast polling, from start to start.
const FAST_INTERVAL: Duration = Duration::from_millis(10);
/// The interval of slow polling, from start to start.
const SLOW_INTERVAL: Duration = Duration::from_millis(500);
const AFTER_STEP: Duration = Duration::from_secs(5);
/// How long polling stays fast after the layers agree, because changes tend to come in bursts.
const AFTER_AGREEMENT: Duration = Duration::from_millis(500);
/// How long the layers may disagree, without another change or step, before polling slows down
/// anyway.
const DISAGREE_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Cadence {
    fast_until: Moment,
    /// A disagreement keeps polling fast until this time.
    disagree_until: Moment,
    agrees: bool,
    expiry_reported: bool,
    /// Time spent in fast polling up to `counted_to`, since the last `take_fast_time`.
    fast_time: Duration,
    counted_to: Moment,
}

impl Cadence {
    pub(super) fn new(now: Moment) -> Self {
        Self {
            fast_until: now,
            disagree_until: now,
            agrees: true,
            expiry_reported: false,
            fast_time: Duration::ZERO,
            counted_to: now,
        }
    }

    pub(super) fn step_fired(&mut self, now: Moment) {
        self.accumulate(now);
        self.fast_until = self.fast_until.max(now + AFTER_STEP);
        self.extend_deadline(now);
    }

    pub(super) fn changed(&mut self, now: Moment) {
        self.accumulate(now);
        self.agrees = false;
        self.extend_deadline(now);
    }

    /// Records whether the layers agree. A new disagreement counts as a change.
    pub(super) fn compared(&mut self, now: Moment, agrees: bool) {
        match (self.agrees, agrees) {
            (true, false) => self.changed(now),
            (false, true) => {
                self.accumulate(now);
                self.fast_until = self.fast_until.max(now + AFTER_AGREEMENT);
                self.agrees = true;
            }
            (true, true) | (false, false) => {}
        }
    }

    /// When to start the next poll, after one that ran from `began` to `ended`. Polling takes at
    /// most half of the time, so that it does not flood large clusters. The pause is capped,
    /// because a very slow poll was only waiting.
    pub(super) fn next_poll(&self, began: Moment, ended: Moment, now: Moment) -> Moment {
        let interval = if now < self.fast_end() {
            FAST_INTERVAL
        } else {
            SLOW_INTERVAL
        };
        (began + interval).max(ended + ended.since(began).min(SLOW_INTERVAL))
    }

    /// Whether polling has slowed down although the layers disagree. Returns true once per
    /// occurrence.
    pub(super) fn take_expiry(&mut self, now: Moment) -> bool {
        let is_expired = !self.agrees && now >= self.fast_end();
        is_expired && !std::mem::replace(&mut self.expiry_reported, true)
    }

    /// The time spent in fast polling since the last call.
    pub(super) fn take_fast_time(&mut self, now: Moment) -> Duration {
        self.accumulate(now);
        std::mem::take(&mut self.fast_time)
    }

    fn extend_deadline(&mut self, now: Moment) {
        self.disagree_until = now + DISAGREE_MAX;
        self.expiry_reported = false;
    }

    fn fast_end(&self) -> Moment {
        if self.agrees {
            self.fast_until
        } else {
            self.fast_until.max(self.disagree_until)
        }
    }

    /// Accumulates the fast polling time. Must be called before the state changes.
    fn accumulate(&mut self, now: Moment) {
        self.fast_time += self.fast_end().min(now).since(self.counted_to);
        self.counted_to = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::clock::Clock;

    #[derive(Clone, Copy)]
    enum Event {
        Step,
        Change,
        Agree,
        Differ,
    }
    use Event::{Agree, Change, Differ, Step};

    /// A name, timed events, the end time, and the expected intervals of fast polling.
    type Row<'a> = (&'a str, &'a [(u64, Event)], u64, &'a [(u64, u64)]);

    /// Applies events at the given times (in ms), and returns the intervals of fast polling at a
    /// resolution of 100 ms.
    fn fast_times(events: &[(u64, Event)], end_ms: u64) -> Vec<(u64, u64)> {
        let clock = Clock::manual();
        let mut cadence = Cadence::new(clock.now());
        let mut events = events.iter().peekable();
        let mut spans = Vec::<(u64, u64)>::new();
        for at_ms in (0..end_ms).step_by(100) {
            let now = clock.now();
            while let Some((_, event)) = events.next_if(|(event_ms, _)| *event_ms == at_ms) {
                match event {
                    Step => cadence.step_fired(now),
                    Change => cadence.changed(now),
                    Agree => cadence.compared(now, true),
                    Differ => cadence.compared(now, false),
                }
            }
            if cadence.next_poll(now, now, now) == now + FAST_INTERVAL {
                match spans.last_mut() {
                    Some((_, until)) if *until == at_ms => *until = at_ms + 100,
                    _ => spans.push((at_ms, at_ms + 100)),
                }
            }
            clock.advance(Duration::from_millis(100));
        }
        let counted = cadence.take_fast_time(clock.now());
        let sum: u64 = spans.iter().map(|(from, until)| until - from).sum();
        assert_eq!(
            counted,
            Duration::from_millis(sum),
            "the reported time is the time spent polling fast"
        );
        spans
    }

    #[test]
    fn polling_is_fast_while_something_changes() {
        let rows: [Row<'_>; 10] = [
            ("nothing happens", &[], 3_000, &[]),
            (
                "nothing but agreement",
                &[(100, Agree), (600, Agree)],
                3_000,
                &[],
            ),
            ("a step", &[(1_000, Step)], 9_000, &[(1_000, 6_000)]),
            (
                "a step that is settled stays fast",
                &[(1_000, Step), (1_100, Change), (1_300, Agree)],
                9_000,
                &[(1_000, 6_000)],
            ),
            (
                "a change by itself",
                &[(1_000, Change), (1_400, Agree), (1_500, Agree)],
                9_000,
                &[(1_000, 1_900)],
            ),
            (
                "a difference by itself",
                &[(1_000, Differ), (1_200, Differ), (1_400, Agree)],
                9_000,
                &[(1_000, 1_900)],
            ),
            (
                "a change without a step",
                &[(1_000, Change)],
                70_000,
                &[(1_000, 61_000)],
            ),
            (
                "each change restarts the limit",
                &[(1_000, Change), (31_000, Change)],
                99_000,
                &[(1_000, 91_000)],
            ),
            (
                "agreement after all",
                &[(1_000, Change), (65_000, Agree)],
                70_000,
                &[(1_000, 61_000), (65_000, 65_500)],
            ),
            (
                "a step while layers differ",
                &[(1_000, Change), (70_000, Step)],
                140_000,
                &[(1_000, 61_000), (70_000, 130_000)],
            ),
        ];
        for (name, events, end_ms, expected) in rows {
            assert_eq!(fast_times(events, end_ms), expected, "{name}");
        }
    }

    #[test]
    fn a_slow_poll_is_followed_by_an_equal_pause() {
        let begun = Moment(1_000_000);
        let mut cadence = Cadence::new(begun);
        let ms = Duration::from_millis;
        let rows = [
            (true, 2, 10),
            (true, 7, 14),
            (true, 40, 80),
            (true, 3_000, 3_500),
            (false, 40, 500),
            (false, 400, 800),
        ];
        for (is_fast, took, expected) in rows {
            if is_fast {
                cadence.step_fired(begun);
            }
            let now = if is_fast {
                begun + ms(took)
            } else {
                begun + AFTER_STEP
            };
            assert_eq!(
                cadence.next_poll(begun, begun + ms(took), now),
                begun + ms(expected),
                "{is_fast} {took}"
            );
        }
    }

    #[test]
    fn a_lasting_disagreement_is_reported_once_per_change() {
        let start = Moment(0);
        let mut cadence = Cadence::new(start);
        assert!(!cadence.take_expiry(start), "nothing differs");
        cadence.changed(start);
        assert!(!cadence.take_expiry(start + DISAGREE_MAX - Duration::from_millis(1)));
        assert!(cadence.take_expiry(start + DISAGREE_MAX));
        assert!(!cadence.take_expiry(start + DISAGREE_MAX * 2), "said once");
        cadence.changed(start + DISAGREE_MAX * 2);
        assert!(
            cadence.take_expiry(start + DISAGREE_MAX * 3),
            "and again after another change"
        );
        cadence.compared(start + DISAGREE_MAX * 4, true);
        cadence.changed(start + DISAGREE_MAX * 4);
        cadence.compared(start + DISAGREE_MAX * 4, true);
        assert!(
            !cadence.take_expiry(start + DISAGREE_MAX * 6),
            "they agreed in time"
        );
    }
}
