//! The producing half of a consume-transform-produce member, with or without transactions.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, DeliveryResult};
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};
use rdkafka::{ClientConfig, ClientContext, Message, TopicPartitionList};

use super::Consumer;
use super::host::{Host, name_of};
use super::ranges::{Offsets, list};
use crate::protocol::{MemberEvent, Settings};
use crate::transaction::{self, ATTEMPT_TIMEOUT, retry};
use chaos_common::clock::Moment;
use chaos_common::ids::TopicName;
use chaos_load::payload::COPY_KEY_PREFIX;
use chaos_model::TransactionSpec;
use chaos_recording::groups::TransactionOutcome;

#[derive(Default)]
struct Deliveries(OnceLock<KafkaError>);

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if let Err((error, _)) = result {
            self.0.get_or_init(|| error.clone());
        }
    }
}

pub(super) struct Copier {
    host: Host,
    config: ClientConfig,
    producer: Arc<ThreadedProducer<Deliveries>>,
    group: String,
    topic: TopicName,
    spec: Option<TransactionSpec>,
    open: Option<OpenTransaction>,
    count: u64,
    /// The outcome of the last transaction, until `must_rewind` has acted on it.
    last: Option<TransactionOutcome>,
}

struct OpenTransaction {
    began: Moment,
    offsets: Offsets,
    commits: bool,
}

/// A member that cannot finish is killed after its grace period.
fn never() -> bool {
    false
}

/// Initialising fences any earlier producer with the same ID and completes its transaction.
fn connect(config: &ClientConfig) -> KafkaResult<Arc<ThreadedProducer<Deliveries>>> {
    let producer: ThreadedProducer<_> = config.create_with_context(Deliveries::default())?;
    if config.get("transactional.id").is_some() {
        retry(&never, || producer.init_transactions(ATTEMPT_TIMEOUT))?;
    }
    Ok(Arc::new(producer))
}

impl Copier {
    pub(super) fn new(topic: &TopicName, settings: &Settings, host: &Host) -> KafkaResult<Self> {
        let config: ClientConfig = settings.producer.clone().into_iter().collect();
        let host = host.clone();
        let group = settings.group.clone();
        let topic = topic.clone();
        Ok(Self {
            host,
            producer: connect(&config)?,
            config,
            group,
            topic,
            spec: settings.transaction,
            open: None,
            count: 0,
            last: None,
        })
    }

    pub(super) fn copy(
        &mut self,
        records: &[BorrowedMessage<'_>],
        offsets: &Offsets,
    ) -> KafkaResult<()> {
        let mut result = Ok(());
        if let (Some(spec), None) = (self.spec, &self.open) {
            self.open = Some(OpenTransaction {
                began: self.host.clock.now(),
                offsets: Offsets::new(),
                commits: !spec.aborts(self.count),
            });
            self.count += 1;
            result = self.producer.begin_transaction();
        }
        let result = result.and_then(|()| records.iter().try_for_each(|record| self.send(record)));
        let Some(open) = &mut self.open else {
            return result;
        };
        open.offsets.extend(offsets.clone());
        if let Err(error) = result {
            open.commits = false;
            self.host.report(MemberEvent::ClientError {
                error: name_of(&error),
            });
        }
        Ok(())
    }

    fn send(&self, record: &BorrowedMessage<'_>) -> KafkaResult<()> {
        let key = format!(
            "{COPY_KEY_PREFIX}{}/{}/{}/{}",
            self.group,
            record.topic(),
            record.partition(),
            record.offset()
        );
        loop {
            match self.producer.send(
                BaseRecord::to(self.topic.as_str())
                    .key(&key)
                    .payload(record.payload().unwrap_or_default()),
            ) {
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => {
                    std::thread::sleep(Duration::from_millis(1));
                }
                result => return result.map_err(|(error, _)| error),
            }
        }
    }

    /// Without transactions, offsets may be committed only after every copy is acknowledged.
    pub(super) fn flush(&mut self) -> KafkaResult<()> {
        retry(&never, || self.producer.flush(Duration::ZERO))?;
        self.producer.context().0.get().cloned().map_or(Ok(()), Err)
    }

    /// Ends the open transaction, if any, together with the offsets of its input.
    pub(super) fn end(&mut self, consumer: &Consumer, may_commit: bool) {
        let Some(OpenTransaction {
            began,
            offsets,
            commits,
        }) = self.open.take()
        else {
            return;
        };
        let outcome = match list(&offsets).ok().filter(|_| commits && may_commit) {
            Some(offsets) => {
                self.host.committing();
                let (outcome, result) = self.commit(consumer, &offsets);
                self.host.committed(&result, &offsets);
                outcome
            }
            None => transaction::end(&*self.producer, false, &never)
                .unwrap_or(TransactionOutcome::Indeterminate),
        };
        self.host.report(MemberEvent::TransactionEnded {
            outcome,
            duration_us: self.host.clock.now().0 - began.0,
        });
        self.last = Some(outcome);
    }

    /// librdkafka 2.12 ignores the timeout of `send_offsets_to_transaction` while the group
    /// coordinator in its cache is down, and can wait forever. The call therefore has its own
    /// thread, which is abandoned with its producer when the transaction has timed out.
    fn commit(
        &self,
        consumer: &Consumer,
        offsets: &TopicPartitionList,
    ) -> (TransactionOutcome, KafkaResult<()>) {
        let (tx, rx) = mpsc::channel();
        let producer = Arc::clone(&self.producer);
        let offsets = offsets.clone();
        let group = consumer
            .group_metadata()
            .ok_or(KafkaError::ConsumerCommit(RDKafkaErrorCode::UnknownGroup));
        std::thread::spawn(move || {
            tx.send(
                group
                    .and_then(|group| producer.send_offsets_to_transaction(&offsets, &group, None)),
            )
        });
        let Ok(sent) = rx.recv_timeout(self.spec.map_or(Duration::ZERO, |spec| spec.timeout))
        else {
            return (
                TransactionOutcome::Indeterminate,
                Err(KafkaError::ConsumerCommit(
                    RDKafkaErrorCode::OperationTimedOut,
                )),
            );
        };
        match transaction::end(&*self.producer, sent.is_ok(), &never) {
            Ok(TransactionOutcome::Committed) => (TransactionOutcome::Committed, Ok(())),
            Ok(outcome) => (
                outcome,
                sent.and(Err(KafkaError::ConsumerCommit(RDKafkaErrorCode::Fail))),
            ),
            Err(error) => (TransactionOutcome::Indeterminate, Err(error)),
        }
    }

    /// Ends a transaction that is due. Returns whether the consumer must return to its committed
    /// offsets.
    pub(super) fn must_rewind(&mut self, consumer: &Consumer) -> KafkaResult<bool> {
        if self
            .open
            .as_ref()
            .zip(self.spec)
            .is_some_and(|(open, spec)| self.host.clock.now() >= open.began + spec.duration)
        {
            self.end(consumer, true);
        }
        if self.last == Some(TransactionOutcome::Indeterminate) {
            self.producer = connect(&self.config)?;
        }
        Ok(self
            .last
            .take()
            .is_some_and(|outcome| outcome != TransactionOutcome::Committed))
    }
}
