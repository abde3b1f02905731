//! The bounded channel that carries events from engines, steps and phases, on any thread, to the
//! writer in `run/`.
//!
//! Emitting never blocks. When the channel is full, events are dropped and counted. The receiver
//! reports the loss as an event, which makes the verdict UNKNOWN.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;

use crate::event::{Event, TimedEvent};
use chaos_common::clock::Moment;

/// Channel capacity, sized for a fault that makes thousands of producers emit events at once.
pub const CAPACITY: usize = 65_536;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The sending end of the event channel. Cheap to clone; emitting never blocks.
#[derive(Clone, Debug)]
pub struct EventSink {
    writer: Queue,
    /// For a reader that must not depend on the writer.
    copy: Option<Queue>,
    /// Start of `steady`: time 0 of every event.
    origin: Moment,
    worker: u32,
}

#[derive(Clone, Debug)]
struct Queue {
    tx: mpsc::Sender<TimedEvent>,
    lost: Arc<Lost>,
}

#[derive(Debug, Default)]
struct Lost {
    count: AtomicU64,
    last_us: AtomicI64,
}

/// The receiving end of the event channel. Events arrive in the order in which they were emitted.
#[derive(Debug)]
pub struct EventSource {
    rx: mpsc::Receiver<TimedEvent>,
    lost: Arc<Lost>,
    worker: u32,
}

/// Creates an event channel. `origin` is the start of `steady`, which is known as soon as the load
/// begins.
///
/// # Panics
/// If `capacity` is zero.
#[must_use]
pub fn channel(origin: Moment, worker: u32, capacity: usize) -> (EventSink, EventSource) {
    let (writer, source) = Queue::new(worker, capacity);
    (
        EventSink {
            writer,
            copy: None,
            origin,
            worker,
        },
        source,
    )
}

impl Queue {
    fn new(worker: u32, capacity: usize) -> (Self, EventSource) {
        let (tx, rx) = mpsc::channel(capacity);
        let lost = Arc::new(Lost::default());
        (
            Self {
                tx,
                lost: Arc::clone(&lost),
            },
            EventSource { rx, lost, worker },
        )
    }

    fn push(&self, event: TimedEvent) {
        let time_us = event.time_us;
        if self.tx.try_send(event).is_err() {
            self.lost.last_us.store(time_us, Ordering::Relaxed);
            self.lost.count.fetch_add(1, Ordering::Release);
        }
    }

    fn is_fuller_than(&self, share: usize) -> bool {
        self.tx.max_capacity() - self.tx.capacity() > self.tx.max_capacity() / share
            && !self.tx.is_closed()
    }
}

impl EventSink {
    /// A second reader, which gets the events of this sink and of its later clones, even those that
    /// the writer has no room for.
    pub fn add_reader(&mut self, capacity: usize) -> EventSource {
        let (queue, source) = Queue::new(self.worker, capacity);
        self.copy = Some(queue);
        source
    }

    /// Emits an event that was observed at `at`.
    pub fn emit(&self, at: Moment, event: Event) {
        self.emit_us(self.time_us(at), event);
    }

    /// Emits an event whose time is already relative to the start of `steady`.
    pub fn emit_us(&self, time_us: i64, event: Event) {
        self.push(TimedEvent {
            time_us,
            worker: self.worker,
            event,
        });
    }

    /// The writer gets the event first, so that it is recorded before anything that the other
    /// reader does about it.
    fn push(&self, event: TimedEvent) {
        match &self.copy {
            Some(copy) if !copy.tx.is_closed() => {
                self.writer.push(event.clone());
                copy.push(event);
            }
            _ => self.writer.push(event),
        }
    }

    /// The same stream, for events about a worker.
    pub fn of_worker(&self, worker: u32) -> Self {
        Self {
            worker,
            ..self.clone()
        }
    }

    /// Passes on a worker's event. It waits while the stream is half full, which leaves room for
    /// the writers that never wait.
    pub async fn forward(&self, event: TimedEvent) {
        self.until_backlog_within(2).await;
        self.push(event);
    }

    /// Waits until at most one in `share` of the channel's slots is in use, or the reader is gone.
    pub(super) async fn until_backlog_within(&self, share: usize) {
        while self.writer.is_fuller_than(share)
            || self
                .copy
                .as_ref()
                .is_some_and(|copy| copy.is_fuller_than(share))
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Converts a moment to event time: microseconds since the start of `steady`, negative before
    /// it.
    pub fn time_us(&self, at: Moment) -> i64 {
        at.micros_from(self.origin)
    }

    /// The start of `steady`.
    pub fn origin(&self) -> Moment {
        self.origin
    }
}

impl EventSource {
    /// The next event; `None` once all sinks are dropped and the channel is empty. Cancel-safe.
    pub async fn next(&mut self) -> Option<TimedEvent> {
        if let Some(loss) = self.take_loss() {
            return Some(loss);
        }
        self.rx.recv().await.or_else(|| self.take_loss())
    }

    /// The next event, if one is queued. Drains the channel at the end of a run, when sinks may
    /// still exist.
    pub fn try_next(&mut self) -> Option<TimedEvent> {
        self.take_loss().or_else(|| self.rx.try_recv().ok())
    }

    fn take_loss(&self) -> Option<TimedEvent> {
        let count = self.lost.count.swap(0, Ordering::Acquire);
        let time_us = self.lost.last_us.load(Ordering::Relaxed);
        (count > 0).then_some(TimedEvent {
            time_us,
            worker: self.worker,
            event: Event::EventsLost { count },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Phase;

    fn phase() -> Event {
        Event::PhaseStarted {
            phase: Phase::Steady,
        }
    }

    #[tokio::test]
    async fn times_count_from_the_origin_and_may_be_negative() {
        let origin = Moment(10_000_000);
        let (sink, mut source) = channel(origin, 3, 8);
        sink.emit(origin - Duration::from_secs(2), phase());
        sink.clone()
            .emit(origin + Duration::from_millis(5), phase());
        drop(sink);
        let first = source.next().await.unwrap();
        assert_eq!((first.time_us, first.worker), (-2_000_000, 3));
        assert_eq!(source.next().await.unwrap().time_us, 5_000);
        assert_eq!(source.next().await, None);
    }

    #[tokio::test]
    async fn a_full_stream_counts_dropped_events_and_reports_them_once() {
        let (sink, mut source) = channel(Moment(0), 0, 2);
        for time_us in 0..5 {
            sink.emit_us(time_us, phase());
        }
        let event = source.next().await.unwrap();
        assert_eq!(
            (event.time_us, event.event),
            (4, Event::EventsLost { count: 3 })
        );
        assert_eq!(source.next().await.unwrap().time_us, 0);
        assert_eq!(source.next().await.unwrap().time_us, 1);
        drop(sink);
        assert_eq!(source.next().await, None);
    }

    #[test]
    fn draining_ends_while_sinks_live() {
        let (sink, mut source) = channel(Moment(0), 0, 2);
        sink.emit_us(1, phase());
        assert_eq!(source.try_next().unwrap().time_us, 1);
        assert_eq!(source.try_next(), None);
        drop(sink);
    }
}
