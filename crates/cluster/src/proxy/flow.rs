//! The effect of a link fault on a connection: when bytes are forwarded, and when the connection is
//! reset or becomes half open. No I/O.

use std::time::Duration;

use bytes::Bytes;
use rand_chacha::ChaCha12Rng;

use super::pace::{self, Lane};
use super::pipe::{Due, Pipe, StreamEnd};
use chaos_common::clock::Moment;
use chaos_model::{ClientFault, Pace};

const DISCARD_BYTES: usize = 64 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Broker,
}

impl Side {
    pub(super) fn other(self) -> Self {
        match self {
            Self::Client => Self::Broker,
            Self::Broker => Self::Client,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Directive {
    Continue,
    Reset,
    /// Close the broker's side without notifying the client.
    CloseBroker,
}

/// A connection's bytes in both directions under a fault.
#[derive(Debug)]
pub(super) struct Flow {
    fault: ClientFault,
    /// Indexed by the side that sends.
    pipes: [Pipe; 2],
    is_half_open: bool,
}

impl Flow {
    /// A new connection, opened while `fault` is active.
    pub(super) fn begin(fault: ClientFault, now: Moment) -> (Self, Directive) {
        let mut flow = Self {
            fault: ClientFault::None,
            pipes: Default::default(),
            is_half_open: false,
        };
        let directive = flow.apply_initial(fault, now);
        (flow, directive)
    }

    /// Applies a fault that was active before the client was identified. The connection does not
    /// become half open: that fault affects only connections that exist when it is injected.
    pub(super) fn apply_initial(&mut self, fault: ClientFault, now: Moment) -> Directive {
        match self.change(fault, now) {
            Directive::CloseBroker => {
                self.is_half_open = false;
                Directive::Continue
            }
            directive => directive,
        }
    }

    /// Switches to another fault, or to none.
    pub(super) fn change(&mut self, fault: ClientFault, now: Moment) -> Directive {
        if fault == self.fault {
            return Directive::Continue;
        }
        self.fault = fault;
        if self.is_half_open {
            // The broker's side is closed, so any change resets the client.
            return Directive::Reset;
        }
        for pipe in &mut self.pipes {
            pipe.hold(fault == ClientFault::BlackHole, now);
        }
        match fault {
            ClientFault::Reset => Directive::Reset,
            ClientFault::HalfOpen => {
                self.is_half_open = true;
                Directive::CloseBroker
            }
            ClientFault::None | ClientFault::Slow(_) | ClientFault::BlackHole => {
                Directive::Continue
            }
        }
    }

    /// Whether nothing may pass. Connecting to the broker can then wait.
    pub(super) fn is_black_hole(&self) -> bool {
        self.fault == ClientFault::BlackHole
    }

    pub(super) fn read_capacity(&self, side: Side) -> usize {
        if self.is_half_open {
            return if side == Side::Client && !self.is_finished(side) {
                DISCARD_BYTES
            } else {
                0
            };
        }
        let room = self.pipes[side as usize].room();
        self.pace()
            .map_or(room, |pace| pace::chunk_bytes(pace, room))
    }

    pub(super) fn enqueue(
        &mut self,
        side: Side,
        bytes: Bytes,
        now: Moment,
        lane: &mut Lane,
        rng: &mut ChaCha12Rng,
    ) {
        if self.is_half_open || bytes.is_empty() {
            return;
        }
        let at = self.pace().map_or(now, |pace| {
            lane.reserve(now, bytes.len(), pace) + pace::latency(pace, rng)
        });
        self.pipes[side as usize].push(at, bytes);
    }

    pub(super) fn finish(&mut self, side: Side, end: StreamEnd, now: Moment) {
        let at = now + self.pace().map_or(Duration::ZERO, |pace| pace.delay);
        self.pipes[side as usize].finish(at, end);
    }

    pub(super) fn is_finished(&self, side: Side) -> bool {
        self.pipes[side as usize].is_finished()
    }

    /// The data that may be written to a side now.
    pub(super) fn due(&self, to: Side, now: Moment) -> Option<Due<'_>> {
        self.pipes[to.other() as usize].due(now)
    }

    /// Removes the next chunk that is due to a side, with its original boundaries.
    pub(super) fn pop(&mut self, to: Side, now: Moment) -> Option<Bytes> {
        self.pipes[to.other() as usize].pop(now)
    }

    pub(super) fn advance(&mut self, to: Side, written: usize) {
        self.pipes[to.other() as usize].advance(written);
    }

    pub(super) fn ended(&mut self, to: Side) {
        self.pipes[to.other() as usize].has_ended = true;
    }

    pub(super) fn is_over(&self) -> bool {
        self.pipes.iter().all(|pipe| pipe.has_ended)
    }

    /// The next time at which data becomes due.
    pub(super) fn next_at(&self, now: Moment) -> Option<Moment> {
        self.pipes.iter().filter_map(|pipe| pipe.next_at(now)).min()
    }

    fn pace(&self) -> Option<&Pace> {
        match &self.fault {
            ClientFault::Slow(pace) => Some(pace),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use rand_chacha::rand_core::SeedableRng;

    use super::*;
    use chaos_common::clock::Clock;

    const SLOW: ClientFault = ClientFault::Slow(Pace {
        delay: Duration::from_millis(50),
        jitter: Duration::ZERO,
        bytes_per_second: None,
    });

    /// A connection on a manual clock.
    struct Harness {
        clock: Clock,
        flow: Flow,
        lane: Lane,
        rng: ChaCha12Rng,
    }

    impl Harness {
        fn new(fault: ClientFault) -> Self {
            let clock = Clock::manual();
            let (flow, directive) = Flow::begin(fault, clock.now());
            assert_eq!(
                directive,
                if fault == ClientFault::Reset {
                    Directive::Reset
                } else {
                    Directive::Continue
                }
            );
            Self {
                clock,
                flow,
                lane: Lane::default(),
                rng: ChaCha12Rng::seed_from_u64(7),
            }
        }

        fn enqueue(&mut self, side: Side, text: &'static str) {
            self.flow.enqueue(
                side,
                Bytes::from_static(text.as_bytes()),
                self.clock.now(),
                &mut self.lane,
                &mut self.rng,
            );
        }

        fn change(&mut self, fault: ClientFault) -> Directive {
            self.flow.change(fault, self.clock.now())
        }

        fn wait(&self, ms: u64) {
            self.clock.advance(Duration::from_millis(ms));
        }

        /// Drains everything that is due to a side.
        fn out(&mut self, to: Side) -> String {
            let mut out = String::new();
            while let Some(due) = self.flow.due(to, self.clock.now()) {
                match due {
                    Due::Bytes(bytes) => {
                        out.push_str(std::str::from_utf8(bytes).unwrap());
                        let written = bytes.len();
                        self.flow.advance(to, written);
                    }
                    Due::StreamEnd(end) => {
                        out.push_str(if end == StreamEnd::Closed { "." } else { "!" });
                        self.flow.ended(to);
                    }
                }
            }
            out
        }
    }

    #[test]
    fn without_a_fault_bytes_are_forwarded_immediately_in_both_directions() {
        let mut harness = Harness::new(ClientFault::None);
        harness.enqueue(Side::Client, "request");
        harness.enqueue(Side::Broker, "answer");
        assert_eq!(
            (harness.out(Side::Broker), harness.out(Side::Client)),
            ("request".to_owned(), "answer".to_owned())
        );
        harness
            .flow
            .finish(Side::Broker, StreamEnd::Closed, harness.clock.now());
        assert_eq!(harness.out(Side::Client), ".");
        harness.enqueue(Side::Client, "still heard");
        assert_eq!(
            harness.out(Side::Broker),
            "still heard",
            "one direction may end before the other"
        );
        assert!(!harness.flow.is_over());
        harness
            .flow
            .finish(Side::Client, StreamEnd::Reset, harness.clock.now());
        assert_eq!(
            (harness.out(Side::Broker), harness.flow.is_over()),
            ("!".to_owned(), true)
        );
    }

    #[test]
    fn a_delay_applies_to_bytes_and_to_the_end_of_the_stream() {
        let mut harness = Harness::new(SLOW);
        harness.enqueue(Side::Client, "a");
        harness.wait(20);
        harness.enqueue(Side::Client, "b");
        harness
            .flow
            .finish(Side::Client, StreamEnd::Closed, harness.clock.now());
        assert_eq!(
            harness.flow.next_at(harness.clock.now()),
            Some(harness.clock.now() + Duration::from_millis(30))
        );
        harness.wait(30);
        assert_eq!(harness.out(Side::Broker), "a");
        harness.wait(20);
        assert_eq!(harness.out(Side::Broker), "b.");
    }

    #[test]
    fn clearing_a_delay_flushes_the_bytes_in_flight() {
        let mut harness = Harness::new(SLOW);
        harness.enqueue(Side::Broker, "late");
        assert_eq!(harness.out(Side::Client), "");
        assert_eq!(harness.change(ClientFault::None), Directive::Continue);
        assert_eq!(harness.out(Side::Client), "late");
    }

    #[test]
    fn a_rate_limit_is_shared_by_all_connections_of_a_link() {
        let pace = Pace {
            delay: Duration::ZERO,
            jitter: Duration::ZERO,
            bytes_per_second: NonZeroU64::new(1_000),
        };
        let mut harness = Harness::new(ClientFault::Slow(pace));
        let (mut other, _) = Flow::begin(ClientFault::Slow(pace), harness.clock.now());
        other.enqueue(
            Side::Client,
            Bytes::from(vec![0; 100]),
            harness.clock.now(),
            &mut harness.lane,
            &mut harness.rng,
        );
        harness.enqueue(Side::Client, "0123456789");
        harness.wait(100);
        assert_eq!(harness.out(Side::Broker), "");
        harness.wait(10);
        assert_eq!(harness.out(Side::Broker), "0123456789");
    }

    #[test]
    fn in_a_black_hole_nothing_passes_not_even_an_end_and_nothing_is_lost() {
        let mut harness = Harness::new(ClientFault::None);
        harness.enqueue(Side::Client, "before");
        assert_eq!(harness.change(ClientFault::BlackHole), Directive::Continue);
        harness.enqueue(Side::Client, ", within");
        harness
            .flow
            .finish(Side::Broker, StreamEnd::Reset, harness.clock.now());
        harness.wait(10_000);
        assert_eq!(
            (harness.out(Side::Broker), harness.out(Side::Client)),
            (String::new(), String::new())
        );
        assert_eq!(harness.flow.next_at(harness.clock.now()), None);
        assert_eq!(harness.change(ClientFault::None), Directive::Continue);
        assert_eq!(
            (harness.out(Side::Broker), harness.out(Side::Client)),
            ("before, within".to_owned(), "!".to_owned())
        );
    }

    #[test]
    fn half_open_affects_only_existing_connections() {
        let mut existing = Harness::new(ClientFault::None);
        assert_eq!(
            existing.change(ClientFault::HalfOpen),
            Directive::CloseBroker
        );
        assert!(
            existing.flow.read_capacity(Side::Client) > 0
                && existing.flow.read_capacity(Side::Broker) == 0
        );
        existing.enqueue(Side::Client, "into nothing");
        assert_eq!(existing.out(Side::Broker), "");
        assert_eq!(existing.change(ClientFault::HalfOpen), Directive::Continue);
        assert_eq!(
            existing.change(ClientFault::None),
            Directive::Reset,
            "the client sees the reset after the repair"
        );

        let mut new = Harness::new(ClientFault::HalfOpen);
        new.enqueue(Side::Client, "passes");
        assert_eq!(new.out(Side::Broker), "passes");
        assert_eq!(new.change(ClientFault::None), Directive::Continue);
    }

    #[test]
    fn a_reset_affects_existing_and_new_connections() {
        assert_eq!(
            Harness::new(ClientFault::None).change(ClientFault::Reset),
            Directive::Reset
        );
        let mut unnamed = Harness::new(ClientFault::None);
        assert_eq!(
            unnamed
                .flow
                .apply_initial(ClientFault::Reset, unnamed.clock.now()),
            Directive::Reset
        );
        drop(Harness::new(ClientFault::Reset));
    }
}
