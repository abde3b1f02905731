//! The events that a producer emits, and the trait that receives them.
//!
//! Events are timestamped by the producer's clock. Record outcomes are reported once per batch,
//! never per record.

use std::fmt::Debug;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::wire::error::ErrorCode;
use chaos_common::clock::Moment;
use chaos_common::ids::{
    BrokerId, LeaderEpoch, PartitionIndex, ProducerIdAndEpoch, TopicId, TopicName, TopicPartition,
    UpdateVersion,
};

/// Observes one producer. Called from the driver and from senders, without holding any lock that
/// the observer could need. Must be fast.
pub trait ClientObserver: Debug + Send + Sync {
    /// Receives a client event.
    fn event(&self, at: Moment, event: &ClientEvent);

    /// Receives the outcome of a batch's records.
    fn delivered(&self, at: Moment, delivery: &BatchDelivery<'_>);
}

/// A batch whose outcome is known.
#[derive(Debug)]
pub struct BatchDelivery<'a> {
    /// Its topic.
    pub topic: &'a TopicName,
    /// Its partition.
    pub partition: PartitionIndex,
    /// Its records, in order.
    pub records: &'a [RecordTag],
    /// The outcome of all its records.
    pub outcome: &'a Outcome,
    /// How often it was sent.
    pub sends: u32,
}

/// The data that the client keeps about a record and returns with its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordTag {
    /// An opaque value from the sender. A load generator stores the time at which the record was
    /// due.
    pub mark: u64,
    /// A second opaque value from the sender. A load generator stores the record's number.
    pub number: u64,
    /// When `send` was called.
    pub sent_at: Moment,
}

/// Whether a record was written: yes, no or unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Acknowledged as `acks` requires (with `acks=0`: written to the socket).
    Ok {
        /// Offset of the first record of the batch; -1 if the broker reports none.
        base_offset: i64,
    },
    /// Certainly not in the log: it was never sent, or a broker rejected it.
    Failed(Failure),
    /// May be in the log: it was sent, but no conclusive response arrived in time.
    Indeterminate(Failure),
}

/// Why a record failed, with the Java client's exception and message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The Java client's exception class, such as `TimeoutException`.
    pub kind: String,
    /// The error code from the broker or the client, if any.
    pub code: Option<ErrorCode>,
    /// The message.
    pub text: String,
}

/// Why a metadata update was requested. A request carries the first reason that made it necessary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateReason {
    /// The client has just started.
    Start,
    /// A topic (or an explicit partition) that the snapshot does not hold.
    NewTopic,
    /// `metadata.max.age.ms` has passed since the last full response.
    Age,
    /// A connection was lost or could not be established.
    Disconnect,
    /// A Produce response had an error that indicates stale metadata.
    ProduceError(ErrorCode),
    /// A Metadata response had an error that indicates stale metadata.
    MetadataError(ErrorCode),
    /// Batches wait for a partition without a leader.
    NoLeader,
    /// The client went back to its bootstrap list.
    Rebootstrap,
    /// The node chosen for InitProducerId was not ready.
    ProducerId,
}

/// How a Metadata request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MetadataOutcome {
    /// A new snapshot was published.
    Updated,
    /// The broker list was empty: counts as a failed attempt.
    Empty,
    /// The connection was lost before the response arrived.
    Disconnected,
    /// No response arrived within `request.timeout.ms`.
    TimedOut,
    /// REBOOTSTRAP_REQUIRED.
    RebootstrapRequired,
    /// The response could not be decoded.
    Malformed,
}

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DisconnectCause {
    /// The other side closed it, or the network failed.
    Lost,
    /// The connection attempt failed.
    Refused,
    /// TLS or SASL authentication failed.
    Authentication,
    /// It was not established within `socket.connection.setup.timeout.ms`.
    SetupTimeout,
    /// A request on it got no response within `request.timeout.ms`.
    RequestTimeout,
    /// Nothing was sent for `connections.max.idle.ms`.
    Idle,
    /// The broker violated the protocol.
    Protocol,
    /// The client goes back to its bootstrap list.
    Rebootstrap,
    /// The client closes.
    Closing,
}

/// What a `send` waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockedOn {
    /// Metadata for the topic or partition.
    Metadata,
    /// Room in `buffer.memory`.
    Memory,
}

/// An event in a producer's lifecycle.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientEvent {
    /// A connection attempt began.
    Connecting {
        /// The node being connected to.
        node: BrokerId,
    },
    /// TCP (and TLS) is up, and ApiVersions is being requested.
    Connected {
        /// The connected node.
        node: BrokerId,
        /// The time taken to connect.
        took: Duration,
    },
    /// The ApiVersions response arrived, so the connection can carry requests.
    Ready {
        /// The connected node.
        node: BrokerId,
        /// The round-trip time of ApiVersions.
        took: Duration,
    },
    /// A connection ended, or an attempt failed.
    Disconnected {
        /// The node at the other end.
        node: BrokerId,
        /// Why the connection ended.
        cause: DisconnectCause,
        /// Number of requests that were in flight.
        in_flight: usize,
        /// Whether a Metadata request was among them.
        metadata_in_flight: bool,
    },
    /// A metadata update was requested. It may be merged with one that is already pending.
    UpdateRequested {
        /// Why the update is needed.
        reason: UpdateReason,
    },
    /// A Metadata request was queued on a connection.
    MetadataRequestSent {
        /// The destination node.
        node: BrokerId,
        /// Why the update is needed.
        reason: UpdateReason,
        /// Whether it covers all topics of interest rather than only new ones.
        full: bool,
        /// Number of topics requested.
        topics: usize,
        /// Its size on the wire.
        request_bytes: usize,
    },
    /// A Metadata request completed or failed.
    MetadataRequestDone {
        /// The node that it was sent to.
        node: BrokerId,
        /// Why the update was needed.
        reason: UpdateReason,
        /// Whether it covered all topics of interest rather than only new ones.
        full: bool,
        /// Number of topics requested.
        topics: usize,
        /// Its size on the wire.
        request_bytes: usize,
        /// The size of the response; 0 if there was none.
        response_bytes: usize,
        /// The time from sending to the response or failure.
        round_trip: Duration,
        /// How it ended.
        outcome: MetadataOutcome,
        /// The client's update version afterwards.
        update_version: UpdateVersion,
    },
    /// A topic's partition count changed: from 0 when the topic is first seen, to 0 when it
    /// disappears. Also emitted when its id changes because it was recreated, even if the count is
    /// the same.
    PartitionCountChanged {
        /// The topic's name.
        topic: TopicName,
        /// Its current id; `None` if brokers report none or the topic has disappeared.
        topic_id: Option<TopicId>,
        /// The previous count.
        from: u32,
        /// The new count.
        to: u32,
        /// The broker that reported the change; `None` for a rebootstrap.
        node: Option<BrokerId>,
        /// The client's update version.
        update_version: UpdateVersion,
    },
    /// A partition's leader, leader epoch or topic id changed.
    LeaderChanged {
        /// The affected partition.
        partition: TopicPartition,
        /// The topic's id; `None` if brokers report none.
        topic_id: Option<TopicId>,
        /// The previous leader; `None` if it was unknown or there was none.
        from: Option<BrokerId>,
        /// The new leader, if any.
        to: Option<BrokerId>,
        /// The new epoch, if the broker reported one.
        epoch: Option<LeaderEpoch>,
        /// The broker that reported the change, in a Metadata response or as a leader hint in a
        /// Produce response (KIP-951). `None` for a rebootstrap.
        node: Option<BrokerId>,
        /// The client's update version. A leader hint does not increase it.
        update_version: UpdateVersion,
    },
    /// The client went back to its bootstrap list (KIP-899, KIP-1102).
    Rebootstrapped {
        /// The client's update version.
        update_version: UpdateVersion,
    },
    /// An InitProducerId response arrived.
    ProducerIdResponse {
        /// The node that responded.
        node: BrokerId,
        /// The assigned id and epoch, or the error code.
        given: Result<ProducerIdAndEpoch, ErrorCode>,
        /// The time from sending to the response.
        round_trip: Duration,
    },
    /// The client bumped its epoch locally to restart a partition's sequence (KIP-360).
    ProducerEpochBumped {
        /// The new id and epoch.
        producer: ProducerIdAndEpoch,
    },
    /// A Produce request was queued on a connection.
    ProduceSent {
        /// The destination node.
        node: BrokerId,
        /// Number of batches.
        batches: usize,
        /// Number of records.
        records: usize,
        /// Its size on the wire.
        request_bytes: usize,
    },
    /// A Produce response arrived.
    ProduceDone {
        /// The node that responded.
        node: BrokerId,
        /// The time from sending to the response.
        round_trip: Duration,
    },
    /// A batch attempt failed, with the broker's error or the client's own for a disconnect or
    /// timeout.
    BatchError {
        /// The batch's partition.
        partition: TopicPartition,
        /// The node that it was sent to.
        node: BrokerId,
        /// The error code.
        code: ErrorCode,
        /// Whether the batch will be retried.
        retried: bool,
        /// Number of records in the batch.
        records: usize,
    },
    /// A batch was sent to a different node than the previous batch of its partition.
    RouteChanged {
        /// The batch's partition.
        partition: TopicPartition,
        /// The previous destination; `None` for the partition's first batch.
        from: Option<BrokerId>,
        /// The new destination.
        to: BrokerId,
    },
    /// A `send` that had to wait has succeeded or given up.
    Blocked {
        /// The resource that it waited for.
        on: BlockedOn,
        /// The duration of the wait.
        took: Duration,
        /// Whether the wait succeeded.
        satisfied: bool,
    },
    /// The client is closed.
    Closed,
}
