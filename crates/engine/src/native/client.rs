//! Implements a group's `Client` trait with the native producer.

use std::sync::Arc;
use std::time::Duration;

use crate::evidence::problem_observations;
use crate::group::client::{Client, ClientFactory, ClientStatus};
use crate::recorder::client::ClientRecorder;
use crate::recorder::supported::SupportedMetrics;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, TopicName};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::core::open_batch::OpenBatch;
use chaos_kafka::event::Failure;
use chaos_kafka::net::producer::{Producer, Record, TrySendError};
use chaos_kafka::net::resolver::NameCache;
use chaos_kafka::net::security::Security;
use chaos_metadata::ViewPool;
use chaos_recording::evidence::WAITING_AFTER;

impl Client for Producer {
    fn burst(&self) -> impl FnMut(Moment, &Record<'_>) -> Result<(), TrySendError> {
        Self::burst(self)
    }

    fn fill_open_batch(
        &self,
        now: Moment,
        topic: &TopicName,
        value_bytes: usize,
        fill: impl FnOnce(OpenBatch<'_>),
    ) {
        Self::fill_open_batch(self, now, topic, value_bytes, fill);
    }

    async fn send(&self, record: &Record<'_>) -> Result<(), Failure> {
        Self::send(self, record).await
    }

    async fn close(&self, timeout: Duration) {
        Self::close(self, timeout).await;
    }

    fn view(&self) -> ClientStatus {
        let view = Self::view(self);
        let obstacles = self.take_obstacles(WAITING_AFTER);
        ClientStatus {
            metadata_age: view.metadata_age,
            partition_counts: Some(view.partition_counts),
            buffer_free_bytes: Some(view.buffer_free_bytes as u64),
            throttle_ms: obstacles.throttle_ms.into(),
            observed: problem_observations(obstacles.problems),
            waiting_requests: problem_observations(obstacles.waiting_requests),
            held_by_leader: obstacles.memory_by_leader,
            busy_us: Some(self.take_busy_us()),
            unserved: view
                .unserved
                .into_iter()
                .map(|(topic, partition, oldest, _)| (topic, partition, oldest))
                .collect(),
        }
    }
}

#[derive(Debug)]
pub(crate) struct ProducerFactory {
    pub(crate) config: ProducerConfig,
    pub(crate) bootstrap: Vec<HostPort>,
    pub(crate) security: Security,
    pub(crate) clock: Clock,
    pub(crate) views: ViewPool,
    pub(crate) names: Arc<NameCache>,
}

impl ClientFactory for ProducerFactory {
    type Client = Producer;
    const SUPPORTED: SupportedMetrics = SupportedMetrics::ALL;

    fn create(&self, client_id: &str, seed: u64, recorder: Arc<ClientRecorder>) -> Producer {
        let names = Arc::clone(&self.names);
        let identity = self.security.named(client_id);
        Producer::start_resolving(
            names,
            self.config.clone(),
            self.bootstrap.clone(),
            identity,
            self.clock.clone(),
            seed,
            recorder,
        )
        .sharing(self.views.clone())
    }
}
