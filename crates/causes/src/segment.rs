//! A part of an outage, with the observed reason for it.

use super::cause::Cause;
use chaos_common::ids::{AccessEvent, BrokerId};
use chaos_recording::evidence::Stage;
use chaos_recording::layer_events::Layer;
use chaos_recording::steps::InternalTopic;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// The broker was fenced afterwards.
    Fenced,
    /// The broker was down, and came back or the run ended before it was fenced.
    NotFenced,
    /// The controllers elected a new leader.
    ControllerElection,
    /// Half of them were down.
    NoMajority,
    /// None was active for longer than an election takes.
    NoController,
    NoZooKeeper,
    /// A new controller in ZooKeeper mode first removes a failed leader, and then elects another.
    Electing,
    NoLeader,
    /// The topic was deleted.
    Gone,
    BelowMinIsr,
    /// The same for the coordinator's partition.
    InternalBelowMinIsr {
        topic: InternalTopic,
        partition: u32,
        isr: usize,
        min_isr: usize,
    },
    /// The coordinator's partition had no replica in sync.
    InternalOffline {
        topic: InternalTopic,
        partition: u32,
        replicas: usize,
    },
    /// The leader removed the follower from the ISR afterwards.
    RemovedFromIsr,
    /// The leader appended records, and its high watermark did not advance.
    NotReplicated,
    /// Its high watermark advanced, but over a second late.
    SlowCommits,
    /// A broker kept rejecting one batch for its sequence number.
    OutOfSequence,
    LogDirectory,
    /// The broker ran, but did not respond to the probes either.
    Unresponsive,
    Uncommitted,
    /// The former leader had not applied the change.
    StaleLeader,
    /// Another broker had not applied the change.
    NotApplied,
    NotRefreshed,
    /// The client used one bootstrap address, and resumed there once that broker was back.
    OneBootstrapAddress,
    /// The client refreshed its metadata only after a request timed out.
    RefreshedOnTimeout,
    /// A Metadata request or a new connection got no response.
    Unanswered,
    /// Earlier batches were still in flight to the former leader.
    InFlight,
    /// The new leader did not serve the probes yet.
    NotServing,
    /// The client knew the new leader, and had not sent to it yet.
    NotRouted,
    Rejected(i16),
    /// The client's own request timeout ended the connection.
    TimedOut,
    /// The leader's log did not grow.
    NotAppended,
    /// The client's connections to the leader failed or ended.
    ConnectionsFailed,
    /// The leader was running, and the client's new connections were closed before their first
    /// response.
    ConnectionsClosed,
    /// With the error, if the fault put one into a response.
    Injected(Option<i16>),
    Rebalancing,
    /// The process that had been reading the partition exited or was paused.
    ProcessDown,
    /// An application sent requests of this API in a loop.
    Loop(i16),
    /// Its request of this API had no response.
    NoResponse(i16),
    /// The response came, but late.
    LateResponse(i16),
    /// Its requests of this API kept failing with this code.
    Repeats(i16, i16),
    /// It kept sending to this broker after it had been given another leader.
    Misrouted,
    InTransaction,
    /// It had lost its transaction coordinator.
    NoCoordinator,
    /// The same, after another broker must have taken over.
    FormerCoordinator,
    /// The writing process had ended, or was paused or starting.
    WriterDown,
    UnsupportedVersion {
        api: i16,
        version: i16,
        lowest: i16,
        highest: i16,
    },
    Reauthenticating,
    /// The last event before the client had a working connection again.
    Access(AccessEvent),
    OldAddress,
    OldCoordinatorAddress,
    /// The analysis of its consumer group gives the cause.
    OfGroup,
    Observed(Observed),
    /// It kept trying, and got errors that prove no cause.
    Failing,
    /// It could reach the cluster, but made no progress.
    Idle,
    Unobserved,
}

impl Reason {
    /// Whether there is nothing to say of it, apart from the client's requests.
    pub fn is_blank(self) -> bool {
        matches!(self.why, Why::Idle | Why::Unobserved | Why::Failing)
    }

    /// Whether it says only what the client or its leader was doing meanwhile. Only another reason
    /// may follow "because".
    pub fn is_wait_state(self) -> bool {
        !(self.cause.is_mechanism() && self.why.is_mechanism())
    }
}

impl Why {
    /// Every variant is listed, so that a new one is no cause by default.
    fn is_mechanism(self) -> bool {
        use Why::*;
        match self {
            Fenced
            | NotFenced
            | ControllerElection
            | NoMajority
            | NoController
            | NoZooKeeper
            | Electing
            | NoLeader
            | Gone
            | BelowMinIsr
            | InternalBelowMinIsr { .. }
            | InternalOffline { .. }
            | RemovedFromIsr
            | NotReplicated
            | OutOfSequence
            | LogDirectory
            | Unresponsive
            | Uncommitted
            | StaleLeader
            | NotApplied
            | NotRefreshed
            | OneBootstrapAddress
            | RefreshedOnTimeout
            | Unanswered
            | InFlight
            | NotServing
            | NotRouted
            | Rejected(_)
            | TimedOut
            | NotAppended
            | Injected(_)
            | Rebalancing
            | ProcessDown
            | Misrouted
            | FormerCoordinator
            | WriterDown
            | UnsupportedVersion { .. }
            | Access(_)
            | OldAddress
            | OldCoordinatorAddress
            | OfGroup
            | Observed(_) => true,
            SlowCommits | ConnectionsFailed | ConnectionsClosed | Loop(_) | NoResponse(_)
            | LateResponse(_) | Repeats(..) | InTransaction | NoCoordinator | Reauthenticating
            | Failing | Idle | Unobserved => false,
        }
    }
}

/// A cause that the client itself observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observed {
    /// With the API, if it is known.
    Throttled(Option<i16>),
    Error(i16),
    Failed(Stage),
    BufferFull,
}

/// The event that a segment goes back to. It decides which incident the segment belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub node: Option<BrokerId>,
    pub time_us: i64,
    /// The node or its disk failed outright, which no step on another node can bring about.
    pub is_local: bool,
}

impl Origin {
    pub fn at(node: Option<BrokerId>, time_us: i64) -> Self {
        Self {
            node,
            time_us,
            is_local: false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reason {
    pub cause: Cause,
    pub layer: Layer,
    pub node: Option<BrokerId>,
    pub why: Why,
}

pub const fn reason(cause: Cause, layer: Layer, node: Option<BrokerId>, why: Why) -> Reason {
    Reason {
        cause,
        layer,
        node,
        why,
    }
}

/// Whether the time from an assignment to the end of a stall was only that of reading the committed
/// offset, and of the first fetch. If the stall lasted longer, something else delayed the new
/// owner, and the assignment explains none of that time.
pub fn is_first_fetch(assigned_us: i64, stall_end_us: i64) -> bool {
    const FIRST_FETCH_US: i64 = 2_000_000;
    stall_end_us - assigned_us <= FIRST_FETCH_US
}

/// An interval with one reason.
#[derive(Clone, Copy, Debug)]
pub struct OutageSegment {
    pub reason: Reason,
    pub origin: Origin,
    pub from_us: i64,
    pub until_us: i64,
}

impl OutageSegment {
    pub fn for_us(&self) -> i64 {
        self.until_us - self.from_us
    }

    /// Extends the last segment instead, if this one continues it.
    pub fn append_to(self, all: &mut Vec<Self>) {
        match all.last_mut() {
            Some(last)
                if (last.reason, last.origin.node, last.until_us)
                    == (self.reason, self.origin.node, self.from_us) =>
            {
                last.until_us = self.until_us;
            }
            _ => all.push(self),
        }
    }

    /// The part of it between two times.
    pub fn clipped(self, from_us: i64, until_us: i64) -> Option<Self> {
        Some(Self {
            from_us: self.from_us.max(from_us),
            until_us: self.until_us.min(until_us),
            ..self
        })
        .filter(|clipped| clipped.for_us() > 0)
    }
}
