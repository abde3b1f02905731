//! The core's output: actions for the driver, events and deliveries for the observer, and snapshots
//! to publish.

use std::sync::Arc;

use crate::core::connections::{ConnectAttempt, ConnectionId};
use crate::event::{BatchDelivery, ClientEvent, Failure, Outcome, RecordTag};
use crate::wire::outgoing::OutgoingFrame;
use chaos_common::clock::Moment;
use chaos_common::ids::{PartitionIndex, TopicName};
use chaos_metadata::Snapshot;

/// Work for the driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Open a connection.
    Connect(ConnectAttempt),
    /// Write a frame after those queued earlier.
    Write {
        /// The connection to write to.
        connection: ConnectionId,
        /// Length prefix, header and body.
        frame: OutgoingFrame,
    },
    /// Close a connection or cancel an attempt without notifying the core, which already knows.
    Close {
        /// The connection to close.
        connection: ConnectionId,
    },
}

/// Records whose outcome is known.
#[derive(Debug)]
pub(crate) struct Delivery {
    /// When it became known.
    pub(crate) at: Moment,
    topic: TopicName,
    partition: PartitionIndex,
    tags: Vec<RecordTag>,
    outcome: Outcome,
    sends: u32,
}

impl Delivery {
    /// A delivery from its parts.
    pub(crate) fn new(
        at: Moment,
        topic: TopicName,
        partition: PartitionIndex,
        tags: Vec<RecordTag>,
        outcome: Outcome,
        sends: u32,
    ) -> Self {
        Self {
            at,
            topic,
            partition,
            tags,
            outcome,
            sends,
        }
    }

    /// The form that observers receive.
    pub(crate) fn as_seen(&self) -> BatchDelivery<'_> {
        BatchDelivery {
            topic: &self.topic,
            partition: self.partition,
            records: &self.tags,
            outcome: &self.outcome,
            sends: self.sends,
        }
    }
}

/// A snapshot to publish.
#[derive(Clone, Debug)]
pub(crate) struct Publication {
    /// The new metadata.
    pub(crate) snapshot: Arc<Snapshot>,
    /// Whether to wake waiters. A rebootstrap does not.
    pub(crate) wake: bool,
}

/// The output accumulated since it was last taken.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// A TLS or SASL failure. Every `send` that is waiting for metadata fails with it.
    pub(crate) refusal: Option<Failure>,
    /// Work for the driver, in order.
    pub(crate) actions: Vec<Action>,
    /// Client events with their times, in order.
    pub(crate) events: Vec<(Moment, ClientEvent)>,
    /// Record outcomes, in order.
    pub(crate) deliveries: Vec<Delivery>,
    /// New snapshots, in order; each replaces the previous one.
    pub(crate) publications: Vec<Publication>,
    /// Whether a waiting sender was granted memory.
    pub(crate) memory_granted: bool,
}

impl Output {}
