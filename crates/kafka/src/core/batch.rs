//! A batch of records of one partition, from its first record to its outcome.
//!
//! Java's counterpart: `ProducerBatch`. The encoding is in `wire::batch`.

use std::time::Duration;

use bytes::Bytes;
use rand::Rng;

use crate::core::backoff::ExponentialBackoff;
use crate::core::sequences::Ticket;
use crate::event::RecordTag;
use crate::wire::batch::{BatchBuilder, Packing, Stamp, restamped};
use crate::wire::headers::Headers;
use chaos_common::clock::Moment;
use chaos_common::ids::{LeaderEpoch, PartitionIndex, TopicName};

/// A record batch with its retry state.
#[derive(Debug)]
pub struct Batch {
    /// Its topic.
    pub(crate) topic: TopicName,
    /// Its partition.
    pub(crate) partition: PartitionIndex,
    /// One tag per record, in order.
    pub(crate) tags: Vec<RecordTag>,
    /// When its first record was appended; `delivery.timeout.ms` counts from here.
    pub(crate) created_at: Moment,
    /// Bytes of `buffer.memory` reserved for it.
    pub reserved_bytes: usize,
    /// Number of times that it was requeued for a retry.
    pub(crate) attempts: u32,
    /// Number of times that it was sent.
    pub(crate) sends: u32,
    /// Whether a failed attempt may have been written: after a disconnect, a timeout or an "after
    /// append" error.
    pub(crate) may_be_written: bool,
    /// Its place in the partition's sequence, from its first send on; `None` without idempotence.
    pub(crate) ticket: Option<Ticket>,
    /// Whether it results from splitting a batch that was too large.
    pub(crate) is_part: bool,
    content: BatchContent,
    last_attempt: Moment,
    leader_epoch: Option<LeaderEpoch>,
    /// `attempts` when the newest leader epoch was first seen: a retry to a new leader does not
    /// wait.
    attempts_at_leader_change: Option<u32>,
}

/// The size of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BatchSize {
    /// Encoded bytes.
    pub(crate) bytes: usize,
    /// Number of records.
    pub(crate) records: usize,
}

#[derive(Debug)]
enum BatchContent {
    Open(BatchBuilder),
    Closed { bytes: Bytes, stamp: Option<Stamp> },
}

impl Batch {
    /// Creates an empty batch of up to `limit_bytes`, with capacity preallocated for `expected`.
    pub(crate) fn new(
        topic: TopicName,
        partition: PartitionIndex,
        limit_bytes: usize,
        expected: BatchSize,
        reserved_bytes: usize,
        now: Moment,
    ) -> Self {
        Self {
            topic,
            partition,
            tags: Vec::with_capacity(expected.records + expected.records / 8),
            created_at: now,
            reserved_bytes,
            attempts: 0,
            sends: 0,
            may_be_written: false,
            ticket: None,
            is_part: false,
            content: BatchContent::Open(BatchBuilder::new(limit_bytes, expected.bytes)),
            last_attempt: now,
            leader_epoch: None,
            attempts_at_leader_change: None,
        }
    }

    /// Appends a record unless the batch is closed or has no room.
    #[inline(always)]
    pub(crate) fn try_append(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: Headers<'_>,
        tag: RecordTag,
    ) -> bool {
        let BatchContent::Open(builder) = &mut self.content else {
            return false;
        };
        let appended = builder.try_append(timestamp_ms, key, value, headers);
        if appended {
            self.tags.push(tag);
        }
        appended
    }

    pub(super) fn open_parts(&mut self) -> Option<(&mut BatchBuilder, &mut Vec<RecordTag>)> {
        let BatchContent::Open(builder) = &mut self.content else {
            return None;
        };
        Some((builder, &mut self.tags))
    }

    /// Stops accepting records, although the batch is not sent yet.
    pub(crate) fn close_for_appends(&mut self) {
        if let BatchContent::Open(builder) = &mut self.content {
            builder.close_for_appends();
        }
    }

    /// Enables compression.
    pub(crate) fn pack_with(&mut self, packing: Packing) {
        if let BatchContent::Open(builder) = &mut self.content {
            builder.pack_with(packing);
        }
    }

    /// Its bytes before compression, if it is still to be compressed.
    pub(crate) fn bytes_to_pack(&self) -> Option<usize> {
        match &self.content {
            BatchContent::Open(builder) if builder.is_packed() => Some(builder.plain_bytes()),
            _ => None,
        }
    }

    /// Its current encoded size; an estimate until it is compressed.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        match &self.content {
            BatchContent::Open(builder) => builder.bytes(),
            BatchContent::Closed { bytes, .. } => bytes.len(),
        }
    }

    /// Its current size before compression.
    pub(crate) fn size(&self) -> BatchSize {
        BatchSize {
            bytes: self.bytes_to_pack().unwrap_or_else(|| self.bytes()),
            records: self.tags.len(),
        }
    }

    /// Whether it accepts no more records.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        match &self.content {
            BatchContent::Open(builder) => builder.is_full(),
            BatchContent::Closed { .. } => true,
        }
    }

    /// Closes the batch with this stamp in its header. If it is already closed, replaces the stamp.
    pub(crate) fn close(&mut self, stamp: Option<Stamp>) {
        self.content = match std::mem::replace(
            &mut self.content,
            BatchContent::Closed {
                bytes: Bytes::new(),
                stamp: None,
            },
        ) {
            BatchContent::Open(builder) => BatchContent::Closed {
                bytes: builder.finish(stamp),
                stamp,
            },
            BatchContent::Closed { bytes, stamp: old } => match stamp.filter(|_| stamp != old) {
                Some(new) => BatchContent::Closed {
                    bytes: restamped(bytes, new),
                    stamp,
                },
                None => BatchContent::Closed { bytes, stamp: old },
            },
        };
    }

    /// Its bytes, once it is closed; empty before.
    pub(crate) fn content(&self) -> Bytes {
        match &self.content {
            BatchContent::Closed { bytes, .. } => bytes.clone(),
            BatchContent::Open(_) => Bytes::new(),
        }
    }

    /// Time since it was created or last requeued.
    pub(crate) fn waited(&self, now: Moment) -> Duration {
        now.since(self.last_attempt)
    }

    /// Notes the epoch of the partition's leader as the client knows it now.
    pub(crate) fn see_leader_epoch(&mut self, epoch: Option<LeaderEpoch>) {
        if let Some(epoch) = epoch
            && self.leader_epoch.is_none_or(|known| known < epoch)
        {
            self.leader_epoch = Some(epoch);
            self.attempts_at_leader_change = Some(self.attempts);
        }
    }

    /// How long it must still wait before it may be sent again; zero at its first send, and once
    /// after a change of leader (KIP-951).
    pub(crate) fn retry_wait(
        &self,
        now: Moment,
        backoff: &ExponentialBackoff,
        random: &mut impl Rng,
    ) -> Duration {
        if self.attempts == 0 || self.attempts_at_leader_change == Some(self.attempts) {
            return Duration::ZERO;
        }
        backoff
            .wait(self.attempts - 1, random)
            .saturating_sub(self.waited(now))
    }

    /// Records that it was requeued for a retry.
    pub(crate) fn reenqueued(&mut self, now: Moment) {
        self.attempts += 1;
        self.last_attempt = now;
    }

    /// Whether `delivery.timeout.ms` has passed since its creation.
    pub(crate) fn is_expired(&self, now: Moment, delivery_timeout: Duration) -> bool {
        self.created_at + delivery_timeout <= now
    }
}
