//! Emits many events at once, no faster than the writer takes them. Called by groups that have
//! ended, and by the audit.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::channel::{EventSink, POLL_INTERVAL};
use crate::event::Event;
use chaos_common::clock::Moment;

const EVENTS_PER_BURST: usize = 512;

/// A writer that is stuck for this long must not keep the run from ending. The sink counts the
/// events that it then drops.
const WRITER_TIMEOUT: Duration = Duration::from_secs(10);

/// Emits all of them. If the future is dropped while it waits, the rest are emitted at once, and
/// the sink counts those that do not fit.
pub async fn emit_all(
    sink: &EventSink,
    at: Moment,
    events: impl IntoIterator<Item = Event, IntoIter: Send>,
) {
    let mut rest = Remaining {
        sink,
        at,
        events: events.into_iter().fuse(),
    };
    while rest.emit(EVENTS_PER_BURST) == EVENTS_PER_BURST {
        // Always pauses, so that other groups' records are sent on time.
        sleep(POLL_INTERVAL).await;
        if timeout(WRITER_TIMEOUT, sink.until_backlog_within(16))
            .await
            .is_err()
        {
            break;
        }
    }
}

struct Remaining<'a, I: Iterator<Item = Event>> {
    sink: &'a EventSink,
    at: Moment,
    events: I,
}

impl<I: Iterator<Item = Event>> Remaining<'_, I> {
    fn emit(&mut self, limit: usize) -> usize {
        let mut count = 0;
        for event in self.events.by_ref().take(limit) {
            self.sink.emit(self.at, event);
            count += 1;
        }
        count
    }
}

impl<I: Iterator<Item = Event>> Drop for Remaining<'_, I> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.emit(usize::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channel;

    const CAPACITY: usize = 2 * EVENTS_PER_BURST;
    const ALL: usize = 5 * CAPACITY;

    async fn emit_many(events: EventSink) {
        emit_all(
            &events,
            Moment(1),
            std::iter::repeat_with(|| Event::RunEnded {
                interrupted: None,
                cause: Default::default(),
            })
            .take(ALL),
        )
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_writer_gets_every_event() {
        let (events, mut source) = channel::channel(Moment(0), 0, CAPACITY);
        let writer = async {
            let mut seen = 0;
            while let Some(event) = source.next().await {
                assert!(matches!(event.event, Event::RunEnded { .. }), "{event:?}");
                seen += 1;
                sleep(POLL_INTERVAL).await;
            }
            seen
        };
        assert_eq!(tokio::join!(emit_many(events), writer).1, ALL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stuck_writer_loses_events_and_they_are_counted() {
        let (events, mut source) = channel::channel(Moment(0), 0, CAPACITY);
        emit_many(events).await;
        assert_eq!(
            source.try_next().unwrap().event,
            Event::EventsLost {
                count: (ALL - CAPACITY) as u64
            }
        );
    }

    #[tokio::test(start_paused = true)]
    async fn events_that_an_interruption_cuts_off_are_counted() {
        let (events, mut source) = channel::channel(Moment(0), 0, CAPACITY);
        assert!(
            timeout(WRITER_TIMEOUT / 2, emit_many(events))
                .await
                .is_err()
        );
        assert_eq!(
            source.try_next().unwrap().event,
            Event::EventsLost {
                count: (ALL - CAPACITY) as u64
            }
        );
    }
}
