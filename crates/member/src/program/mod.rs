//! `chaos member`: the poll loop of a librdkafka group member.
//!
//! Writing a `records_consumed` line is the last part of processing a record, and precedes any
//! commit of it. The pipe keeps what was written, so the count is exact after SIGKILL.

mod callbacks;
mod copier;
mod host;
mod ranges;

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message, TopicPartitionList};

use self::callbacks::Callbacks;
use self::copier::Copier;
use self::host::Host;
use self::ranges::{Offsets, first_offsets, list, next_offsets, positions, ranges};
use super::protocol::{MemberEvent, Settings};
use chaos_common::clock::Moment;
use chaos_model::Commit;

/// librdkafka has no batches. The member forms them, with Java's property and default.
const MAX_POLL_RECORDS: (&str, usize) = ("max.poll.records", 500);

const COMMITTED_TIMEOUT: Duration = Duration::from_secs(30);
const COMMIT_INTERVAL: Duration = Duration::from_millis(5);
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
const POSITIONS_INTERVAL: Duration = Duration::from_millis(250);

type Consumer = BaseConsumer<Callbacks>;

pub fn consumer_config(properties: &BTreeMap<String, String>) -> ClientConfig {
    let mut config = ClientConfig::new();
    // Only the debug log has the generation, and only the statistics show where and from which
    // offset a partition is fetched.
    config
        .set("enable.auto.offset.store", "false")
        .set("debug", "cgrp")
        .set_log_level(RDKafkaLogLevel::Debug);
    config.set("statistics.interval.ms", "1000");
    config.extend(
        properties
            .clone()
            .into_iter()
            .filter(|(name, _)| name != MAX_POLL_RECORDS.0),
    );
    config
}

/// Runs until SIGTERM.
pub fn run() -> Result<(), Box<dyn Error + Send + Sync>> {
    let (host, settings) = Host::connect()?;
    let copier = settings
        .output
        .as_ref()
        .map(|topic| Copier::new(topic, &settings, &host))
        .transpose()?;
    let consumer: Consumer = consumer_config(&settings.consumer)
        .create_with_context(Callbacks::new(&host, &settings, copier))?;
    consumer.subscribe(
        &settings
            .topics
            .iter()
            .map(|topic| &*topic.0)
            .collect::<Vec<_>>(),
    )?;
    host.report(MemberEvent::StartupComplete {
        version: Some(rdkafka::util::get_rdkafka_version().1),
    });
    let member = Member {
        consumer: &consumer,
        settings: &settings,
        host: &host,
    };
    let consumed = std::thread::scope(|scope| {
        if settings.commit == Commit::Async {
            scope.spawn(|| member.commit_in_background());
        }
        member.consume().inspect_err(|_| host.stop())
    });
    if let Err(error) = consumed {
        // Closing would commit offsets, and can block after a fatal error.
        std::mem::forget(consumer);
        return Err(error.into());
    }
    drop(consumer);
    host.report(MemberEvent::ShutdownComplete);
    Ok(())
}

struct Member<'a> {
    consumer: &'a Consumer,
    settings: &'a Settings,
    host: &'a Host,
}

impl<'a> Member<'a> {
    fn consume(&self) -> KafkaResult<()> {
        let limit = self
            .settings
            .consumer
            .get(MAX_POLL_RECORDS.0)
            .and_then(|limit| limit.parse().ok())
            .unwrap_or(MAX_POLL_RECORDS.1);
        let mut batch = Vec::new();
        let mut positions_at = Moment(0);
        while !self.host.is_stopping() {
            self.poll(&mut batch, limit)?;
            if self.settle()? {
                self.process(&batch)?;
            }
            batch.clear();
            if self.host.clock.now() >= positions_at && !self.host.is_stopping() {
                self.consumer
                    .context()
                    .report_positions(&self.consumer.position()?);
                positions_at = self.host.clock.now() + POSITIONS_INTERVAL;
            }
        }
        Ok(())
    }

    /// A rebalance ends the batch, and the records of revoked partitions are left to their next
    /// owner.
    fn poll(&self, batch: &mut Vec<BorrowedMessage<'a>>, limit: usize) -> KafkaResult<()> {
        while batch.len() < limit {
            match self.consumer.poll(if batch.is_empty() {
                POLL_TIMEOUT
            } else {
                Duration::ZERO
            }) {
                Some(Ok(record)) => batch.push(record),
                Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => return Err(error),
                Some(Err(error)) => {
                    self.host.report(MemberEvent::ClientError {
                        error: host::name_of(&error),
                    });
                    break;
                }
                None => break,
            }
        }
        for revoked in std::mem::take(&mut self.consumer.context().state().revoked) {
            batch.retain(|record| {
                record.partition() != revoked.partition.0
                    || record.topic() != revoked.topic.as_str()
            });
        }
        if self.settings.commit == Commit::Transaction {
            let mut state = self.consumer.context().state();
            for (partition, offset) in first_offsets(&ranges(batch)) {
                state.first_polled.entry(partition).or_insert(offset);
            }
        }
        Ok(())
    }

    fn process(&self, batch: &[BorrowedMessage<'_>]) -> KafkaResult<()> {
        let Settings {
            commit, process, ..
        } = *self.settings;
        if batch.is_empty() {
            return Ok(());
        }
        if commit == Commit::BeforeProcessing && !self.commit(&list(&next_offsets(&ranges(batch)))?)
        {
            return self.seek(&first_offsets(&ranges(batch)));
        }
        let mut done = Offsets::new();
        let mut rest = batch;
        while !rest.is_empty() && self.host.sleep(process) {
            let records;
            (records, rest) = rest.split_at(if process.is_zero() { rest.len() } else { 1 });
            let partitions = ranges(records);
            let offsets = next_offsets(&partitions);
            self.host.report(MemberEvent::RecordsConsumed {
                count: records.len() as u64,
                partitions,
            });
            self.consumer
                .context()
                .with_copier(|copier| copier.copy(records, &offsets))?;
            if !self.settle()? {
                return Ok(());
            }
            done.extend(offsets);
        }
        if commit != Commit::Transaction {
            self.consumer.context().with_copier(Copier::flush)?;
        }
        if commit == Commit::Transaction || commit == Commit::BeforeProcessing && rest.is_empty() {
            return Ok(());
        }
        // Positions cover all partitions and carry leader epochs, but after SIGTERM in mid-batch
        // they are too far ahead.
        done.extend(first_offsets(&ranges(rest)));
        let offsets = if rest.is_empty() {
            self.consumer.position()?
        } else {
            list(&done)?
        };
        match commit {
            // This fails only for partitions that are no longer assigned.
            Commit::Auto => _ = self.consumer.store_offsets(&offsets),
            Commit::Async => self.consumer.context().state().uncommitted = Some(offsets),
            _ => _ = self.commit(&offsets),
        }
        Ok(())
    }

    fn commit(&self, offsets: &TopicPartitionList) -> bool {
        self.host.committing();
        let result = self.consumer.commit(offsets, CommitMode::Sync);
        self.host.committed(&result, offsets);
        result.is_ok()
    }

    /// One commit is in flight at a time. A commit for every batch would queue without limit behind
    /// a slow coordinator.
    fn commit_in_background(&self) {
        while self.host.sleep(COMMIT_INTERVAL) {
            let uncommitted = self.consumer.context().state().uncommitted.take();
            if let Some(offsets) = uncommitted {
                self.host
                    .committed(&self.consumer.commit(&offsets, CommitMode::Sync), &offsets);
            }
        }
    }

    fn seek(&self, offsets: &Offsets) -> KafkaResult<()> {
        if offsets.is_empty() {
            return Ok(());
        }
        let results = self.consumer.seek_partitions(list(offsets)?, None)?;
        // A partition that is not being fetched will start at its committed offset anyway.
        let is_real =
            |error: &KafkaError| error.rdkafka_error_code() != Some(RDKafkaErrorCode::State);
        results
            .elements()
            .iter()
            .filter_map(|entry| entry.error().err())
            .find(is_real)
            .map_or(Ok(()), Err)
    }

    /// Ends a transaction that is due. Returns false if it had to rewind, which invalidates the
    /// records already polled.
    fn settle(&self) -> KafkaResult<bool> {
        if !self
            .consumer
            .context()
            .with_copier(|copier| copier.must_rewind(self.consumer))?
        {
            return Ok(true);
        }
        while !self.host.is_stopping() && self.consumer.assignment()?.count() > 0 {
            let committed = self.consumer.committed(COMMITTED_TIMEOUT);
            if let Some(committed) = committed
                .ok()
                .filter(|all| all.elements().iter().all(|entry| entry.error().is_ok()))
            {
                let mut offsets = self.consumer.context().state().first_polled.clone();
                offsets.extend(
                    positions(&committed)
                        .into_iter()
                        .map(|entry| (entry.partition, entry.offset)),
                );
                return self.seek(&offsets).map(|()| false);
            }
            self.host.sleep(POLL_TIMEOUT);
        }
        Ok(false)
    }
}
