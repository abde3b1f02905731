//! The part of a producer's interface that a group needs. The native producer, other in-process
//! clients and test fakes implement it.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use crate::recorder::client::ClientRecorder;
use crate::recorder::supported::SupportedMetrics;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicName};
use chaos_kafka::core::open_batch::OpenBatch;
use chaos_kafka::event::Failure;
use chaos_kafka::net::producer::{Record, TrySendError};
use chaos_recording::evidence::Observation;

pub(crate) trait Client: Clone + Send + Sync + 'static {
    /// Returns a function that accepts a few consecutive records without blocking. It may lock the
    /// client until it is dropped.
    fn burst(&self) -> impl FnMut(Moment, &Record<'_>) -> Result<(), TrySendError>;
    /// A faster way to send records that have only a value. If `fill` is not called, or finds no
    /// room, the next record needs `burst`.
    fn fill_open_batch(
        &self,
        _now: Moment,
        _topic: &TopicName,
        _value_bytes: usize,
        _fill: impl FnOnce(OpenBatch<'_>),
    ) {
    }
    /// Accepts a record once metadata and buffer memory are available.
    fn send(&self, record: &Record<'_>) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Completes or fails all records, so that every accepted record has an outcome.
    fn close(&self, timeout: Duration) -> impl Future<Output = ()> + Send;
    fn view(&self) -> ClientStatus;
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ClientStatus {
    /// Time since the last full Metadata response; for librdkafka, the greatest per-topic age.
    /// `None`: no response yet, or unknown.
    pub(crate) metadata_age: Option<Duration>,
    /// Partition count of every topic in its cache; `None`: unknown.
    pub(crate) partition_counts: Option<Vec<(TopicName, u32)>>,
    /// Free `buffer.memory`; `None`: unknown.
    pub(crate) buffer_free_bytes: Option<u64>,
    /// The throttle time of a broker that has throttled it within the last second; otherwise 0.
    pub(crate) throttle_ms: u64,
    /// The time that it has spent on requests and responses since the last status. Only the native
    /// engine counts it.
    pub(crate) busy_us: Option<u64>,
    /// Per partition with records that wait for an outcome: topic, partition, mark of the oldest.
    pub(crate) unserved: Vec<(TopicName, PartitionIndex, u64)>,
    /// The evidence since the last status that the client has not given to its recorder.
    pub(crate) observed: Vec<Observation>,
    pub(crate) waiting_requests: Vec<Observation>,
    /// How much of the buffer the records for each leader hold, in any unit. It can be empty while
    /// no send waits for memory.
    pub(crate) held_by_leader: BTreeMap<Option<BrokerId>, u64>,
}

pub(crate) trait ClientFactory: Debug + Send + Sync + 'static {
    type Client: Client;
    const SUPPORTED: SupportedMetrics;
    /// Creates a client that reports to `recorder`. Does no I/O.
    fn create(&self, client_id: &str, seed: u64, recorder: Arc<ClientRecorder>) -> Self::Client;
}
