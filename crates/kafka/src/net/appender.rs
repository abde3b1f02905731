//! Checks records and appends them to a producer's batches.

use parking_lot::MutexGuard;

use crate::core::accumulator::{Append, Appended};
use crate::core::client::ProducerCore;
use crate::core::failure;
use crate::core::partitioner::partition_of_key;
use crate::event::{Failure, RecordTag};
use crate::net::producer::Record;
use crate::net::shared::ProducerShared;
use crate::wire::batch::single_record_bytes_max;
use chaos_common::clock::Moment;
use chaos_metadata::TopicView;

/// Keeps the core locked from one record to the next, until the driver has work to do or a record
/// is not appended.
pub(super) struct Appender<'a> {
    shared: &'a ProducerShared,
    core: Option<MutexGuard<'a, ProducerCore>>,
}

impl<'a> Appender<'a> {
    pub(super) fn new(shared: &'a ProducerShared) -> Self {
        Self { shared, core: None }
    }

    /// Appends the record, or returns `Some(bytes)` if a new batch needs that much memory and it is
    /// unavailable. `sent_at` is when `send` was called; the batch's age counts from `now`.
    #[inline(always)]
    pub(super) fn append(
        &mut self,
        sent_at: Moment,
        now: Moment,
        record: &Record<'_>,
        view: &TopicView,
        granted_bytes: Option<usize>,
    ) -> Result<Option<usize>, Failure> {
        let bytes_max = single_record_bytes_max(record.key, record.value, record.headers);
        let keyed = record.key.filter(|_| record.partition.is_none());
        // Hash before taking the lock, so that other senders need not wait.
        let by_key = keyed.map(|key| partition_of_key(key, view.partition_count()));
        let mut core = self.core.take().unwrap_or_else(|| self.shared.core());
        if core.is_closing() {
            // Checked under the lock, so that nothing is appended after the driver's last pass.
            return Err(failure::used_after_close());
        }
        if bytes_max > core.config().request_bytes_max {
            return Err(failure::larger_than_request(
                bytes_max,
                core.config().request_bytes_max,
            ));
        }
        if bytes_max > core.config().buffer_bytes {
            return Err(failure::larger_than_buffer(bytes_max));
        }
        let append = Append {
            topic: record.topic,
            partition: record
                .partition
                .or(by_key.filter(|_| !core.config().ignore_keys)),
            key: record.key,
            value: record.value,
            headers: record.headers,
            timestamp_ms: record.timestamp_ms,
            tag: RecordTag {
                mark: record.mark,
                number: record.number,
                sent_at,
            },
        };
        match core.append(&append, view, granted_bytes, now) {
            Appended::Done { wake: false } => self.core = Some(core),
            Appended::Done { wake: true } => {
                drop(core);
                self.shared.wake();
            }
            Appended::NeedsMemory { bytes } => {
                let (total_bytes, _) = core.memory_bytes();
                return if bytes > total_bytes {
                    Err(failure::more_than_buffer(bytes, total_bytes))
                } else {
                    Ok(Some(bytes))
                };
            }
        }
        Ok(None)
    }
}
