//! The producer's public handle: `send`, `close` and a view of its state.
//!
//! As in Java's `KafkaProducer.doSend`, the waits for metadata and memory share one `max.block.ms`
//! budget. The observer receives the outcome of every appended record exactly once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, TryFutureExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout_at;

use crate::core::client::ProducerCore;
use crate::core::config::ProducerConfig;
use crate::core::failure;
use crate::core::memory::MemoryTicket;
use crate::core::open_batch::OpenBatch;
use crate::core::problems::Problems;
use crate::event::{BlockedOn, ClientEvent, ClientObserver, Failure};
use crate::net::appender::Appender;
use crate::net::connector::{BrokerConnector, Connector, TcpConnector};
use crate::net::driver::{Connect, Driver};
use crate::net::resolver::{NameCache, Resolver};
use crate::net::security::Identity;
use crate::net::shared::ProducerShared;
use crate::wire::headers::Headers;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName};
use chaos_metadata::{Snapshot, TopicView, ViewPool};

/// A record to send.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// Its topic.
    pub topic: &'a TopicName,
    /// Its partition; `None`: by its key, or the sticky one.
    pub partition: Option<PartitionIndex>,
    /// Its key.
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
    /// Its timestamp, in ms since 1970.
    pub timestamp_ms: i64,
    /// An opaque value that is returned with the outcome.
    pub mark: u64,
    /// The sender's number for the record, which is returned with the outcome.
    pub number: u64,
}

/// Why a burst did not take a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrySendError {
    /// `send` would wait.
    WouldBlock(BlockedOn),
    /// It can never succeed.
    Failed(Failure),
}

/// A snapshot of a client's state. Taking it locks the client, so do not take one per record.
#[derive(Clone, Debug, Default)]
pub struct ClientView {
    /// Time since the last accepted full Metadata response; `None` if there was none.
    pub metadata_age: Option<Duration>,
    /// Partition count of every topic in the cache.
    pub partition_counts: Vec<(TopicName, u32)>,
    /// Free `buffer.memory`.
    pub buffer_free_bytes: usize,
    /// For each partition with waiting records: topic, partition, mark of the oldest record, and
    /// record count.
    pub unserved: Vec<(TopicName, PartitionIndex, u64, usize)>,
}

/// What keeps a client from sending.
#[derive(Debug)]
pub struct Obstacles {
    /// The throttle time of a broker that has throttled this client within the last second;
    /// otherwise 0.
    pub throttle_ms: u32,
    /// Since they were last taken.
    pub problems: Problems,
    pub waiting_requests: Problems,
    /// Empty unless a `send` has waited for memory.
    pub memory_by_leader: BTreeMap<Option<BrokerId>, u64>,
}

/// A handle to a producer; clones share the client. If the last handle is dropped without
/// [`Producer::close`], the client ends and its pending records fail.
#[derive(Clone, Debug)]
pub struct Producer {
    shared: Arc<ProducerShared>,
    _last_handle: Arc<LastHandle>,
}

/// Ends the client when the last handle is dropped.
#[derive(Debug)]
struct LastHandle(Arc<ProducerShared>);

impl Drop for LastHandle {
    fn drop(&mut self) {
        if !self.0.is_closing() {
            self.0.begin_close(Duration::ZERO);
        }
    }
}

impl Producer {
    /// Starts a producer over TCP with the identity's security settings, and spawns its driver on
    /// the current tokio runtime. Returns before any I/O happens.
    #[must_use]
    pub fn start(
        config: ProducerConfig,
        bootstrap: Vec<HostPort>,
        client: impl Into<Identity>,
        clock: Clock,
        seed: u64,
        observer: Arc<dyn ClientObserver>,
    ) -> Self {
        Self::start_resolving(
            Arc::new(NameCache::new(clock.clone(), None, None)),
            config,
            bootstrap,
            client.into(),
            clock,
            seed,
            observer,
        )
    }

    pub fn start_resolving(
        names: Arc<NameCache>,
        config: ProducerConfig,
        bootstrap: Vec<HostPort>,
        identity: Identity,
        clock: Clock,
        seed: u64,
        observer: Arc<dyn ClientObserver>,
    ) -> Self {
        let resolver = Arc::new(Resolver::new(names));
        let client_id = Arc::clone(&identity.client_id);
        let tcp = TcpConnector::new(config.send_buffer_bytes, config.receive_buffer_bytes);
        let connector = BrokerConnector::new(tcp, identity);
        let core = ProducerCore::new(config, bootstrap, &client_id, seed);
        Self::spawn(
            Box::new(move |address, _| {
                connector
                    .clone()
                    .open(address, Arc::clone(&resolver))
                    .boxed()
            }),
            core,
            clock,
            observer,
        )
    }

    /// Like `start`, but over any connector and without SASL re-authentication.
    #[must_use]
    pub fn start_with<C: Connector>(
        connector: C,
        config: ProducerConfig,
        bootstrap: Vec<HostPort>,
        client_id: &str,
        clock: Clock,
        seed: u64,
        observer: Arc<dyn ClientObserver>,
    ) -> Self {
        let core = ProducerCore::new(config, bootstrap, client_id, seed);
        let connect = move |address, attempt| {
            connector
                .connect(address, attempt)
                .map_ok(|stream| (stream, None))
                .boxed()
        };
        Self::spawn(Box::new(connect), core, clock, observer)
    }

    fn spawn<S>(
        connect: Connect<S>,
        core: ProducerCore,
        clock: Clock,
        observer: Arc<dyn ClientObserver>,
    ) -> Self
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let shared = Arc::new(ProducerShared::new(core, clock, observer));
        tokio::spawn(Driver::new(Arc::clone(&shared), connect).run());
        let last_handle = Arc::new(LastHandle(Arc::clone(&shared)));
        Self {
            shared,
            _last_handle: last_handle,
        }
    }

    /// See [`ViewPool`].
    pub fn sharing(self, views: ViewPool) -> Self {
        self.shared.core().share_views(views);
        self
    }

    /// Returns a function that appends a few consecutive records, if that needs no waiting. It
    /// loads the metadata once, and keeps the client locked while records join a batch that is not
    /// full. Drop it before any other call to the producer.
    ///
    /// After [`TrySendError::WouldBlock`], use [`Producer::send`].
    pub fn burst(&self) -> impl FnMut(Moment, &Record<'_>) -> Result<(), TrySendError> {
        let snapshot = self.shared.cell.load();
        let mut appender = Appender::new(&self.shared);
        #[inline(always)]
        move |now, record| {
            self.validate(record).map_err(TrySendError::Failed)?;
            let Some(view) = known_topic(&snapshot, record) else {
                return Err(TrySendError::WouldBlock(BlockedOn::Metadata));
            };
            match appender
                .append(now, now, record, view, None)
                .map_err(TrySendError::Failed)?
            {
                None => Ok(()),
                Some(_) => Err(TrySendError::WouldBlock(BlockedOn::Memory)),
            }
        }
    }

    /// Calls `fill` with the client locked, if the topic has an [`OpenBatch`] for values of up to
    /// `value_bytes`.
    pub fn fill_open_batch(
        &self,
        now: Moment,
        topic: &TopicName,
        value_bytes: usize,
        fill: impl FnOnce(OpenBatch<'_>),
    ) {
        if !self.shared.is_closing()
            && let Some(batch) = self.shared.core().open_batch(topic, value_bytes, now)
        {
            fill(batch);
        }
    }

    /// Appends a record, waiting for metadata and memory for `max.block.ms` at most.
    ///
    /// # Errors
    /// The record was not appended. The failure uses the Java producer's exception and message.
    pub async fn send(&self, record: &Record<'_>) -> Result<(), Failure> {
        self.validate(record)?;
        let called_at = self.shared.clock.now();
        let deadline = called_at + self.shared.core().config().block_max;
        let view = match self.known_topic(record) {
            Some(view) => view,
            None => self.report_wait(
                BlockedOn::Metadata,
                called_at,
                self.wait_for_topic(record, deadline).await,
            )?,
        };
        let append = |granted| {
            Appender::new(&self.shared).append(
                called_at,
                self.shared.clock.now(),
                record,
                &view,
                granted,
            )
        };
        let Some(bytes) = append(None)? else {
            return Ok(());
        };
        let waiting_since = self.shared.clock.now();
        let granted = self.report_wait(
            BlockedOn::Memory,
            waiting_since,
            self.wait_for_memory(bytes, deadline).await,
        )?;
        // With memory granted, an append fails only if the client is closing. Unused memory may go
        // to the next waiter.
        let appended = append(Some(granted));
        self.shared.memory_granted.notify_waiters();
        appended.map(|_| ())
    }

    /// Checks for errors that waiting cannot fix.
    #[inline]
    fn validate(&self, record: &Record<'_>) -> Result<(), Failure> {
        match record.partition {
            _ if self.shared.is_closing() => Err(failure::used_after_close()),
            Some(partition) if partition.0 < 0 => Err(failure::negative_partition(partition)),
            _ => Ok(()),
        }
    }

    fn report_wait<T>(
        &self,
        on: BlockedOn,
        since: Moment,
        result: Result<T, Failure>,
    ) -> Result<T, Failure> {
        let now = self.shared.clock.now();
        let event = ClientEvent::Blocked {
            on,
            took: now.since(since),
            satisfied: result.is_ok(),
        };
        self.shared.observer.event(now, &event);
        result
    }

    /// The record's topic, if the current snapshot has it with enough partitions.
    fn known_topic(&self, record: &Record<'_>) -> Option<Arc<TopicView>> {
        known_topic(&self.shared.cell.load(), record).cloned()
    }

    /// Java: `waitOnMetadata`. Requests another update after each one that lacks the topic.
    async fn wait_for_topic(
        &self,
        record: &Record<'_>,
        deadline: Moment,
    ) -> Result<Arc<TopicView>, Failure> {
        let topic = record.topic;
        let mut versions = self.shared.cell.watch();
        // Ignore earlier authentication failures; this record triggers its own attempt.
        let mut auth_failures = self.shared.auth_failures.subscribe();
        if self.shared.core().is_invalid_topic(topic) {
            return Err(failure::invalid_topic(topic));
        }
        let mut is_first = true;
        loop {
            let requested = {
                let mut core = self.shared.core();
                // The core may have metadata that is not published yet. Another request would cost
                // an update and a backoff.
                if let Some(view) = known_topic(core.snapshot(), record)
                    && is_first
                {
                    return Ok(Arc::clone(view));
                }
                core.request_topic(topic, self.shared.clock.now())
            };
            is_first = false;
            self.shared.wake();
            let updated = timeout_at(
                self.shared.clock.instant_of(deadline),
                versions.wait_for(|version| *version > requested),
            );
            let is_updated = tokio::select! {
                () = self.shared.closing.cancelled() => return Err(failure::closed_while_sending()),
                Ok(()) = auth_failures.changed() => {
                    if let Some(failure) = auth_failures.borrow().clone() {
                        return Err(failure);
                    }
                    continue;
                }
                updated = updated => updated.is_ok(),
            };
            if !is_updated || self.shared.clock.now() >= deadline {
                return Err(self.metadata_timeout(record, is_updated));
            }
            if let Some(code) = self.shared.core().take_topic_error(topic) {
                return Err(failure::topic_error(topic, code));
            }
            if let Some(view) = self.known_topic(record) {
                return Ok(view);
            }
        }
    }

    /// The timeout failure. If a response arrived at the deadline (`is_updated`), its error is the
    /// cause only if it is retriable, as in Java.
    fn metadata_timeout(&self, record: &Record<'_>, is_updated: bool) -> Failure {
        let (cause, block_max) = {
            let core = self.shared.core();
            let cause = core
                .topic_error(record.topic)
                .filter(|cause| !is_updated || cause.is_retriable());
            (cause, core.config().block_max)
        };
        match (
            record.partition,
            self.shared.cell.load().partition_count(record.topic),
        ) {
            (Some(partition), Some(count @ 1..)) => {
                failure::partition_not_present(record.topic, partition, count, block_max, cause)
            }
            _ => failure::topic_not_present(record.topic, block_max, cause),
        }
    }

    async fn wait_for_memory(&self, bytes: usize, deadline: Moment) -> Result<usize, Failure> {
        let waiter = MemoryWaiter {
            shared: &self.shared,
            ticket: self.shared.core().queue_for_memory(bytes),
        };
        self.shared.wake();
        let granted = async {
            loop {
                let notified = self.shared.memory_granted.notified();
                if let Some(granted) = self.shared.core().redeem_memory(waiter.ticket) {
                    return granted;
                }
                notified.await;
            }
        };
        tokio::select! {
            () = self.shared.closing.cancelled() => Err(failure::closed_while_allocating()),
            granted = timeout_at(
                self.shared.clock.instant_of(deadline), granted
            ) => granted.map_err(|_| {
                let core = self.shared.core();
                let (total, free) = core.memory_bytes();
                failure::buffer_exhausted(
                    bytes, core.config().block_max, total, free, core.config().batch_bytes
                )
            }),
        }
    }

    /// Sends the remaining records for at most `timeout`, then fails the rest. On return, every
    /// record has its outcome and the connections are closed.
    pub async fn close(&self, timeout: Duration) {
        self.shared.begin_close(timeout);
        self.shared.finished.cancelled().await;
    }

    /// The client's current state.
    pub fn view(&self) -> ClientView {
        let now = self.shared.clock.now();
        let snapshot = self.shared.cell.load_full();
        let partition_counts = snapshot
            .topics()
            .iter()
            .map(|(name, topic)| (name.clone(), topic.partition_count()))
            .collect();
        let core = self.shared.core();
        ClientView {
            metadata_age: core.last_successful_refresh().map(|last| now.since(last)),
            partition_counts,
            buffer_free_bytes: core.memory_bytes().1,
            unserved: core.unserved(),
        }
    }

    /// The time that it has spent on requests and responses since the last call.
    pub fn take_busy_us(&self) -> u64 {
        self.shared
            .busy_us
            .swap(0, std::sync::atomic::Ordering::Relaxed)
    }

    /// A request counts as waiting after `waiting_after`.
    pub fn take_obstacles(&self, waiting_after: Duration) -> Obstacles {
        let now = self.shared.clock.now();
        let mut core = self.shared.core();
        Obstacles {
            throttle_ms: core.throttle_ms_since(now - Duration::from_secs(1)),
            problems: core.take_problems(),
            waiting_requests: core.waiting_requests(now, waiting_after),
            memory_by_leader: core.take_memory_by_leader(),
        }
    }
}

/// The record's topic, if the snapshot holds it with enough partitions.
#[inline(always)]
fn known_topic<'a>(snapshot: &'a Snapshot, record: &Record<'_>) -> Option<&'a Arc<TopicView>> {
    // A topic without partitions counts as unknown.
    let view = snapshot
        .topic(record.topic)
        .filter(|view| view.partition_count() > 0)?;
    let has_partition = record.partition.is_none_or(|partition| {
        u32::try_from(partition.0).is_ok_and(|index| index < view.partition_count())
    });
    has_partition.then_some(view)
}

/// A position in the queue for memory. Dropping it leaves the queue, so that a cancelled `send`
/// does not block others.
struct MemoryWaiter<'a> {
    shared: &'a ProducerShared,
    ticket: MemoryTicket,
}

impl Drop for MemoryWaiter<'_> {
    fn drop(&mut self) {
        self.shared.core().abandon_memory(self.ticket);
        self.shared.memory_granted.notify_waiters();
    }
}
