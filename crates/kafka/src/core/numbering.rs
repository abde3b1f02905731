//! Applies batch outcomes to the sequence numbers of their partitions, and tracks which sequences
//! must restart.
//!
//! Java's counterpart: the parts of `TransactionManager` that map a batch to its
//! `TxnPartitionEntry`. Batches without a sequence number are ignored, so callers need not check
//! whether idempotence is on. The per-partition rules are in `sequences`.

use std::collections::BTreeSet;

use crate::core::accumulator::{Accumulator, QueueSlot};
use crate::core::batch::Batch;
use crate::core::in_flight::Abandoned;
use crate::core::sequences::{Resolution, SentNumber, Sequences};
use crate::wire::error::ErrorCode;
use chaos_common::ids::ProducerIdAndEpoch;

/// Partitions whose sequences are unresolved or must restart.
#[derive(Debug, Default)]
pub(crate) struct Unsettled {
    /// Partitions with an expired batch that may or may not have been written.
    unresolved: BTreeSet<QueueSlot>,
    /// Partitions whose sequences restart with the next epoch.
    to_restart: BTreeSet<QueueSlot>,
}

impl Accumulator {
    /// Records that a batch was acknowledged.
    pub(crate) fn sequence_acked(&mut self, batch: &Batch) {
        if let Some(ticket) = batch.ticket {
            self.queue_of(batch).1.sequences.acked(ticket);
        }
    }

    /// Records that a batch failed permanently. `leaves_gap`: its sequence number may be missing
    /// from the log, so the sequence must restart.
    pub(crate) fn sequence_failed(&mut self, batch: &Batch, leaves_gap: bool) {
        let Some(ticket) = batch.ticket else { return };
        let (slot, queue) = self.queue_of(batch);
        queue.sequences.failed(ticket);
        if leaves_gap {
            self.unsettled.to_restart.insert(slot);
        }
    }

    /// Records that a batch expired. If it was retried or results from a split, the broker may have
    /// it; the outcomes of later batches decide. Returns the sequence number that a late response
    /// may still acknowledge.
    pub(super) fn sequence_expired(&mut self, batch: &Batch) -> Option<SentNumber> {
        let ticket = batch.ticket?;
        let (slot, queue) = self.queue_of(batch);
        let number = queue.sequences.sent_number(ticket);
        if batch.attempts > 0 || batch.is_part {
            queue.sequences.lost(ticket);
            self.unsettled.unresolved.insert(slot);
        } else {
            queue.sequences.failed(ticket);
        }
        number
    }

    /// Records that a batch abandoned in flight was acknowledged.
    pub(super) fn sequence_acked_late(&mut self, abandoned: &Abandoned) {
        if let Some(number) = abandoned.number {
            self.queue_in(&abandoned.topic, abandoned.partition)
                .1
                .sequences
                .acked_late(number);
        }
    }

    /// Whether this is a sequence error (45 or 59), which is always safe to retry because a broker
    /// never accepts a sequence number twice. Also notes whether the sequence must restart first.
    pub(crate) fn is_repaired_by_sequence(
        &mut self,
        batch: &Batch,
        code: ErrorCode,
        log_start_offset: Option<i64>,
    ) -> bool {
        let Some(ticket) = batch.ticket else {
            return false;
        };
        let (slot, queue) = self.queue_of(batch);
        let restarts = match code {
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => {
                queue.sequences.out_of_order_is_a_gap(ticket)
            }
            ErrorCode::UNKNOWN_PRODUCER_ID => queue
                .sequences
                .unknown_producer_needs_restart(ticket, log_start_offset),
            _ => return false,
        };
        if restarts {
            self.unsettled.to_restart.insert(slot);
        }
        true
    }

    /// Checks whether the expired batches are now known to be written or missing. A missing batch
    /// makes its sequence restart.
    pub(crate) fn resolve_sequences(&mut self) {
        for slot in std::mem::take(&mut self.unsettled.unresolved) {
            match self.queue_at(slot).map(|queue| queue.sequences.resolve()) {
                Some(Resolution::Pending) => {
                    self.unsettled.unresolved.insert(slot);
                }
                Some(Resolution::Gap) => {
                    self.unsettled.to_restart.insert(slot);
                }
                Some(Resolution::Resolved) | None => {}
            }
        }
    }

    /// Whether any sequence must restart.
    pub(crate) fn needs_restart(&self) -> bool {
        !self.unsettled.to_restart.is_empty()
    }

    /// Discards all sequence state. Only valid once the batches in flight no longer matter.
    pub(crate) fn forget_sequences(&mut self) {
        self.unsettled = Unsettled::default();
        for queue in self.queues_mut() {
            queue.sequences = Sequences::default();
        }
    }

    /// Restarts the marked sequences. The others keep their id and epoch until their batches in
    /// flight complete.
    pub(crate) fn restart_sequences(&mut self, producer: ProducerIdAndEpoch) {
        for slot in std::mem::take(&mut self.unsettled.to_restart) {
            if let Some(queue) = self.queue_at(slot) {
                queue.sequences.restart(producer);
            }
            self.unsettled.unresolved.remove(&slot);
        }
    }
}
