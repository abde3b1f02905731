//! Implements a group's `Client` trait with librdkafka.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rdkafka::config::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::message::Header;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, PurgeConfig};
use rdkafka::types::RDKafkaErrorCode;
use tokio::sync::Notify;
use tokio::time::timeout_at;

use crate::group::client::{Client, ClientFactory, ClientStatus};
use crate::librdkafka::context::Context;
use crate::librdkafka::outcome;
use crate::librdkafka::poller::Pollers;
use crate::librdkafka::transactions::{self, Transactions};
use crate::producers::TransactionConfig;
use crate::recorder::client::ClientRecorder;
use crate::recorder::supported::SupportedMetrics;
use chaos_common::clock::{Clock, Moment};
use chaos_kafka::event::{BlockedOn, ClientEvent, ClientObserver, Failure, RecordTag};
use chaos_kafka::net::producer::{Record, TrySendError};
use chaos_model::ProducerSpec;

/// Java's default for `max.block.ms`. librdkafka never blocks: it reports a full queue, and the
/// engine retries.
const BLOCK_MAX_MS: u64 = 60_000;

/// A send to a full queue is retried when an outcome frees space, or after this long.
const RETRY_BACKOFF: Duration = Duration::from_millis(10);

/// How long to wait for in-flight requests after the queue was purged.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(1);

/// How long to wait for the outcomes of purged records.
const PURGE_MAX: Duration = Duration::from_secs(2);

/// How long to wait for the final statistics, which arrive once a second.
const STATISTICS_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long a record of the group waits for room in a full queue.
pub(super) fn block_max(group: &ProducerSpec) -> Duration {
    let given = group
        .config
        .get("max.block.ms")
        .and_then(|ms| ms.trim().parse().ok());
    Duration::from_millis(given.unwrap_or(BLOCK_MAX_MS))
}

#[derive(derive_more::Debug)]
#[debug("LibrdkafkaFactory")]
pub(super) struct LibrdkafkaFactory {
    pub(super) settings: ClientConfig,
    pub(super) clock: Clock,
    pub(super) block_max: Duration,
    pub(super) pollers: Pollers,
    pub(super) transactions: Option<TransactionConfig>,
}

/// A client. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct LibrdkafkaClient {
    shared: Arc<SharedClient>,
}

#[derive(derive_more::Debug)]
#[debug("SharedClient")]
pub(super) struct SharedClient {
    clock: Clock,
    recorder: Arc<ClientRecorder>,
    block_max: Duration,
    /// Everything but the context.
    settings: ClientConfig,
    /// Set by the polling thread: the client, or the creation error with which every record then
    /// fails.
    producer: OnceLock<Result<BaseProducer<Context>, Failure>>,
    created: Notify,
    /// New records are rejected, so that they do not fill the space that a purge frees.
    is_closing: AtomicBool,
    transactions: Option<Transactions>,
}

impl ClientFactory for LibrdkafkaFactory {
    type Client = LibrdkafkaClient;
    const SUPPORTED: SupportedMetrics = SupportedMetrics::LIBRDKAFKA;

    fn create(
        &self,
        client_id: &str,
        _seed: u64,
        recorder: Arc<ClientRecorder>,
    ) -> LibrdkafkaClient {
        let mut settings = self.settings.clone();
        settings.set("client.id", client_id);
        if let Some(TransactionConfig { id_prefix, .. }) = &self.transactions {
            settings.set("transactional.id", [id_prefix, client_id].concat());
        }
        let shared = Arc::new(SharedClient {
            transactions: self
                .transactions
                .as_ref()
                .map(|config| Transactions::new(config.spec)),
            clock: self.clock.clone(),
            recorder,
            block_max: self.block_max,
            settings,
            producer: OnceLock::new(),
            created: Notify::new(),
            is_closing: AtomicBool::new(false),
        });
        self.pollers.assign(Arc::clone(&shared));
        LibrdkafkaClient { shared }
    }
}

impl Client for LibrdkafkaClient {
    fn burst(&self) -> impl FnMut(Moment, &Record<'_>) -> Result<(), TrySendError> {
        |now, record| self.shared.try_send(now, record)
    }

    async fn send(&self, record: &Record<'_>) -> Result<(), Failure> {
        let called = self.shared.clock.now();
        let mut on = BlockedOn::Memory;
        if !self.shared.is_created() || self.shared.transactions.is_some() {
            self.shared.wait_until_created(called).await?;
            self.shared
                .wait_while(called + self.shared.block_max, Transactions::is_busy)
                .await;
            match self.shared.try_send(called, record) {
                Ok(()) => return Ok(()),
                Err(TrySendError::Failed(failure)) => return Err(failure),
                Err(TrySendError::WouldBlock(blocked)) => on = blocked,
            }
        }
        let begun = self.shared.clock.now();
        let sent = self.shared.send(called, record).await;
        let now = self.shared.clock.now();
        let event = ClientEvent::Blocked {
            on,
            took: now.since(begun),
            satisfied: sent.is_ok(),
        };
        self.shared.recorder.event(now, &event);
        sent
    }

    async fn close(&self, timeout: Duration) {
        self.shared.close(timeout).await;
    }

    fn view(&self) -> ClientStatus {
        self.shared
            .context()
            .map_or_else(ClientStatus::default, Context::view)
    }
}

impl SharedClient {
    /// Creates the client. That starts threads and blocks on the first, so call it only on the
    /// polling thread.
    pub(super) fn create(self: &Arc<Self>) {
        let created = if self.is_closing.load(Ordering::Acquire) {
            Err(closed())
        } else {
            let context = Context::new(self.clock.clone(), Arc::clone(&self.recorder));
            self.settings
                .create_with_context(context)
                .map_err(|error: KafkaError| creation_failed(error.to_string()))
        };
        // Only the polling thread sets it, once.
        let _ = self.producer.set(created);
        self.created.notify_waiters();
        if let Some(transactions) = &self.transactions {
            let shared = Arc::clone(self);
            if let Err(error) = std::thread::Builder::new()
                .name("transactions".to_owned())
                .spawn(move || shared.run_transactions())
            {
                transactions.fail(creation_failed(format!("cannot start a thread: {error}")));
            }
        }
    }

    fn run_transactions(self: Arc<Self>) {
        let Some((transactions, created)) = self.transactions.as_ref().zip(self.producer.get())
        else {
            return;
        };
        // Only this thread and the polling thread hold the client.
        let is_abandoned = &|| Arc::strong_count(&self) <= 2;
        let is_closing = &|| self.is_closing.load(Ordering::Acquire) || is_abandoned();
        let recorder = &*self.recorder;
        let clock = &self.clock;
        match created {
            Ok(producer) => transactions.run(&transactions::ClientParts {
                producer,
                recorder,
                clock,
                is_closing,
                is_abandoned,
            }),
            Err(failure) => transactions.fail(failure.clone()),
        }
    }

    async fn wait_while(&self, until: Moment, condition: fn(&Transactions) -> bool) {
        while self.transactions.as_ref().is_some_and(condition) && self.clock.now() < until {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Whether creation has finished, successfully or not.
    pub(super) fn is_created(&self) -> bool {
        self.producer.get().is_some()
    }

    /// Handles up to `events_max` events. Returns whether there may be more.
    pub(super) fn poll(&self, events_max: usize) -> bool {
        let Some(Ok(producer)) = self.producer.get() else {
            return false;
        };
        // A zero timeout handles at most one event, because the crate checks it after each.
        producer
            .context()
            .poll_round(events_max, || producer.poll(Duration::ZERO))
    }

    fn context(&self) -> Option<&Context> {
        let producer = self.producer.get()?.as_ref().ok()?;
        Some(producer.context())
    }

    async fn wait_until_created(&self, since: Moment) -> Result<(), Failure> {
        let until = self.clock.instant_of(since + self.block_max);
        // Register before the check, so that no notification is missed.
        let created = self.created.notified();
        if !self.is_created() && timeout_at(until, created).await.is_err() && !self.is_created() {
            return Err(creation_failed(format!(
                "the client was not created within {} s",
                self.block_max.as_secs_f64()
            )));
        }
        Ok(())
    }

    fn try_send(&self, now: Moment, record: &Record<'_>) -> Result<(), TrySendError> {
        match &self.transactions {
            Some(transactions) => transactions.send(self.clock.now(), record.number, || {
                self.produce(now, record)
            }),
            None => self.produce(now, record),
        }
    }

    fn produce(&self, now: Moment, record: &Record<'_>) -> Result<(), TrySendError> {
        // This is not a wait for memory, and this engine does not report waits for metadata.
        let Some(created) = self.producer.get() else {
            return Err(TrySendError::WouldBlock(BlockedOn::Metadata));
        };
        let producer = created
            .as_ref()
            .map_err(|failure| TrySendError::Failed(failure.clone()))?;
        if self.is_closing.load(Ordering::Acquire) {
            return Err(TrySendError::Failed(closed()));
        }
        let outstanding = &producer.context().outstanding;
        // Count it first: the outcome may arrive before `send` returns.
        outstanding.fetch_add(1, Ordering::AcqRel);
        let tag = Box::new(RecordTag {
            mark: record.mark,
            number: record.number,
            sent_at: now,
        });
        let mut base =
            BaseRecord::with_opaque_to(record.topic.as_str(), tag).timestamp(record.timestamp_ms);
        base.payload = record.value;
        for (name, value) in record.headers.iter() {
            base.headers = Some(base.headers.unwrap_or_default().insert(Header {
                key: &String::from_utf8_lossy(name),
                value,
            }));
        }
        base.key = record.key;
        base.partition = record.partition.map(|partition| partition.0);
        let Err((error, _)) = producer.send(base) else {
            return Ok(());
        };
        outstanding.fetch_sub(1, Ordering::AcqRel);
        match error.rdkafka_error_code() {
            Some(RDKafkaErrorCode::QueueFull) => Err(TrySendError::WouldBlock(BlockedOn::Memory)),
            Some(code) => Err(TrySendError::Failed(outcome::failure(code))),
            None => Err(TrySendError::Failed(Failure {
                kind: "KafkaError".to_owned(),
                code: None,
                text: error.to_string(),
            })),
        }
    }

    /// Retries until the queue has space, within the group's `max.block.ms`.
    async fn send(&self, sent_at: Moment, record: &Record<'_>) -> Result<(), Failure> {
        let deadline = sent_at + self.block_max;
        loop {
            match self.try_send(sent_at, record) {
                Ok(()) => return Ok(()),
                Err(TrySendError::Failed(failure)) => return Err(failure),
                Err(TrySendError::WouldBlock(_)) if self.clock.now() >= deadline => {
                    return Err(outcome::failure(RDKafkaErrorCode::QueueFull));
                }
                Err(TrySendError::WouldBlock(_)) => {
                    let retry_at = self.clock.instant_of(self.clock.now() + RETRY_BACKOFF);
                    let Some(context) = self.context() else {
                        continue;
                    };
                    let _ = timeout_at(retry_at, context.outcome_known.notified()).await;
                }
            }
        }
    }

    /// Waits for the outcomes, then purges queued records and, after another wait, in-flight ones.
    /// Finally waits for the last statistics, unless `timeout` is zero.
    async fn close(&self, timeout: Duration) {
        self.is_closing.store(true, Ordering::Release);
        let Some(Ok(producer)) = self.producer.get() else {
            return;
        };
        let context = producer.context();
        let queued = PurgeConfig::default().queue().non_blocking();
        let last_transaction = self.wait_while(self.clock.now() + timeout, |transactions| {
            !transactions.has_ended()
        });
        tokio::join!(self.wait_for_outcomes(context, timeout), last_transaction);
        if context.outstanding.load(Ordering::Acquire) > 0 {
            producer.purge(queued);
            self.wait_for_outcomes(context, IN_FLIGHT_MAX).await;
        }
        if context.outstanding.load(Ordering::Acquire) > 0 {
            producer.purge(queued.inflight());
            self.wait_for_outcomes(context, PURGE_MAX).await;
        }
        if !timeout.is_zero() {
            let until = self.clock.instant_of(self.clock.now() + STATISTICS_TIMEOUT);
            let _ = timeout_at(until, context.stats_processed.notified()).await;
        }
    }

    async fn wait_for_outcomes(&self, context: &Context, timeout: Duration) {
        let until = self.clock.now() + timeout;
        while context.outstanding.load(Ordering::Acquire) > 0 && self.clock.now() < until {
            let retry_at = self
                .clock
                .instant_of(until.min(self.clock.now() + RETRY_BACKOFF));
            let _ = timeout_at(retry_at, context.outcome_known.notified()).await;
        }
    }
}

fn creation_failed(text: String) -> Failure {
    Failure {
        kind: "ClientCreation".to_owned(),
        code: None,
        text,
    }
}

pub(super) fn closed() -> Failure {
    let text = "the client was closed while the record waited for buffer space".to_owned();
    Failure {
        kind: "Closed".to_owned(),
        code: None,
        text,
    }
}
