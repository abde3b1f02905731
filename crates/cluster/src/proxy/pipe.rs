//! One direction of a connection: a bounded queue of chunks with due times, followed by the end of
//! the stream.
//!
//! Order is kept regardless of due times, and nothing is lost.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use chaos_common::clock::Moment;

/// Maximum bytes queued per direction. Beyond it the sender blocks, as with a full TCP window.
pub(super) const CAPACITY: usize = 256 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamEnd {
    /// An orderly close (FIN).
    Closed,
    Reset,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due<'a> {
    /// Pass the number of bytes written to [`Pipe::advance`].
    Bytes(&'a [u8]),
    /// The end, after all bytes.
    StreamEnd(StreamEnd),
}

/// Bytes in flight.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    chunks: VecDeque<(Moment, Bytes)>,
    queued_bytes: usize,
    end: Option<(Moment, StreamEnd)>,
    /// Due time of the last chunk. No later chunk may be due earlier.
    last_at: Moment,
    is_held: bool,
    /// Whether everything was forwarded, including the end.
    pub(super) has_ended: bool,
}

impl Pipe {
    /// How many more bytes it accepts; 0 after the end of the stream.
    pub(super) fn room(&self) -> usize {
        if self.end.is_some() {
            0
        } else {
            CAPACITY.saturating_sub(self.queued_bytes)
        }
    }

    /// Queues bytes that are due at `at`: at most [`Pipe::room`], or one whole frame.
    pub(super) fn push(&mut self, at: Moment, bytes: Bytes) {
        self.last_at = self.last_at.max(at);
        self.queued_bytes += bytes.len();
        self.chunks.push_back((self.last_at, bytes));
    }

    /// Queues the end of the stream. Only a reset replaces an earlier end.
    pub(super) fn finish(&mut self, at: Moment, end: StreamEnd) {
        if self.end.is_none() || end == StreamEnd::Reset {
            self.end = Some((self.last_at.max(at), end));
        }
    }

    pub(super) fn due(&self, now: Moment) -> Option<Due<'_>> {
        if self.is_held || self.has_ended {
            return None;
        }
        match (self.chunks.front(), self.end) {
            (Some((at, bytes)), _) => (*at <= now).then_some(Due::Bytes(bytes)),
            (None, Some((at, end))) => (at <= now).then_some(Due::StreamEnd(end)),
            (None, None) => None,
        }
    }

    /// Consumes `written` of the bytes that were due.
    pub(super) fn advance(&mut self, written: usize) {
        let Some((_, bytes)) = self.chunks.front_mut() else {
            return;
        };
        let written = written.min(bytes.len());
        bytes.advance(written);
        self.queued_bytes -= written;
        if bytes.is_empty() {
            self.chunks.pop_front();
        }
    }

    /// Removes the first chunk, if it is due.
    pub(super) fn pop(&mut self, now: Moment) -> Option<Bytes> {
        let (_, bytes) =
            matches!(self.due(now), Some(Due::Bytes(_))).then(|| self.chunks.pop_front())??;
        self.queued_bytes -= bytes.len();
        Some(bytes)
    }

    pub(super) fn is_finished(&self) -> bool {
        self.end.is_some()
    }

    /// The next future due time, if any.
    pub(super) fn next_at(&self, now: Moment) -> Option<Moment> {
        if self.is_held || self.has_ended {
            return None;
        }
        let at = self
            .chunks
            .front()
            .map(|(at, _)| *at)
            .or(self.end.map(|(at, _)| at))?;
        (at > now).then_some(at)
    }

    /// Suspends or resumes forwarding. On resume, all queued data is due immediately.
    pub(super) fn hold(&mut self, is_held: bool, now: Moment) {
        if !is_held {
            for (at, _) in &mut self.chunks {
                *at = now.min(*at);
            }
            self.end = self.end.map(|(at, end)| (now.min(at), end));
            self.last_at = now.min(self.last_at);
        }
        self.is_held = is_held;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bytes(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    #[test]
    fn bytes_keep_their_order_regardless_of_due_times_and_the_end_comes_last() {
        let mut pipe = Pipe::default();
        pipe.push(Moment(20), bytes("late"));
        pipe.push(Moment(10), bytes("early"));
        pipe.finish(Moment(5), StreamEnd::Closed);
        assert_eq!(
            (pipe.due(Moment(19)), pipe.next_at(Moment(19))),
            (None, Some(Moment(20)))
        );
        assert_eq!(pipe.due(Moment(20)), Some(Due::Bytes(b"late")));
        pipe.advance(2);
        assert_eq!(pipe.due(Moment(20)), Some(Due::Bytes(b"te")));
        pipe.advance(2);
        assert_eq!(pipe.due(Moment(20)), Some(Due::Bytes(b"early")));
        pipe.advance(5);
        assert_eq!(
            pipe.due(Moment(20)),
            Some(Due::StreamEnd(StreamEnd::Closed))
        );
        pipe.has_ended = true;
        assert_eq!(
            (pipe.due(Moment(99)), pipe.has_ended, pipe.room()),
            (None, true, 0)
        );
    }

    #[test]
    fn held_bytes_are_due_immediately_on_release() {
        let mut pipe = Pipe::default();
        pipe.hold(true, Moment(0));
        pipe.push(Moment(50), bytes("a"));
        pipe.finish(Moment(60), StreamEnd::Reset);
        assert_eq!(
            (pipe.due(Moment(90)), pipe.next_at(Moment(0))),
            (None, None)
        );
        pipe.hold(false, Moment(40));
        assert_eq!(
            pipe.due(Moment(40)),
            Some(Due::Bytes(b"a")),
            "although its own moment is later"
        );
        pipe.advance(1);
        assert_eq!(pipe.due(Moment(40)), Some(Due::StreamEnd(StreamEnd::Reset)));
    }

    #[test]
    fn a_full_pipe_takes_no_more() {
        let mut pipe = Pipe::default();
        pipe.push(Moment(9), Bytes::from(vec![0; CAPACITY - 1]));
        assert_eq!(pipe.room(), 1);
        pipe.advance(10);
        assert_eq!(pipe.room(), 11);
    }

    #[test]
    fn a_reset_overrides_an_orderly_close_but_not_the_reverse() {
        let mut pipe = Pipe::default();
        pipe.finish(Moment(0), StreamEnd::Closed);
        pipe.finish(Moment(0), StreamEnd::Reset);
        pipe.finish(Moment(0), StreamEnd::Closed);
        assert_eq!(pipe.due(Moment(0)), Some(Due::StreamEnd(StreamEnd::Reset)));
    }

    proptest! {
        /// For any sequence of pushes, holds and partial writes, the same bytes come out in the
        /// same order.
        #[test]
        fn nothing_is_lost_or_swapped(
            steps in prop::collection::vec((0_u8..5, 1_usize..40, 0_u64..30), 1..120),
        ) {
            let mut pipe = Pipe::default();
            let mut now = Moment(1000);
            let mut sent = Vec::new();
            let mut got = Vec::new();
            let mut next = 0_u8;
            for (what, count, later) in steps {
                match what {
                    0 | 1 => {
                        let count = count.min(pipe.room());
                        let chunk: Vec<u8> = (0..count)
                            .map(|_| {
                                next = next.wrapping_add(1);
                                next
                            })
                            .collect();
                        sent.extend_from_slice(&chunk);
                        pipe.push(Moment(now.0 + later), Bytes::from(chunk));
                    }
                    2 => pipe.hold(true, now),
                    3 => pipe.hold(false, now),
                    _ => now = Moment(now.0 + later),
                }
                if let Some(Due::Bytes(due)) = pipe.due(now) {
                    let taken = due.len().min(count);
                    got.extend_from_slice(&due[..taken]);
                    pipe.advance(taken);
                }
            }
            pipe.hold(false, now);
            while let Some(Due::Bytes(due)) = pipe.due(now) {
                let taken = due.len();
                got.extend_from_slice(due);
                pipe.advance(taken);
            }
            prop_assert_eq!(got, sent);
            prop_assert_eq!(pipe.room(), CAPACITY);
        }
    }
}
