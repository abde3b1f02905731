//! The sequence numbers of one partition (KIP-98): assignment, acknowledgement and renumbering.
//!
//! Java's counterpart: `TxnPartitionEntry` and the sequence rules of `TransactionManager` (4.3.0),
//! without transactions. Batches hold only a ticket, so that renumbering reaches both queued and
//! in-flight batches. Batches are ordered by assignment, not by their numbers, which wrap around
//! after 2^31-1 (Java compares the numbers and stalls there).

use crate::core::batch::Batch;
use crate::wire::batch::Stamp;
use chaos_common::ids::ProducerIdAndEpoch;

/// Identifies a batch within its partition's sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket(u64);

/// The sequence state of one partition.
#[derive(Debug, Default)]
pub(crate) struct Sequences {
    /// The producer id and epoch of all batches in flight.
    producer: Option<ProducerIdAndEpoch>,
    /// Sequence number of the next record.
    next: i32,
    last_acked: Option<i32>,
    /// Numbered batches without an outcome, in order. They are in flight or queued for a retry.
    in_flight: Vec<NumberedBatch>,
    /// The sequence number after an expired batch that may or may not have been written.
    unresolved: Option<i32>,
    next_ticket: u64,
}

#[derive(Clone, Copy, Debug)]
struct NumberedBatch {
    ticket: Ticket,
    base: i32,
    records: i32,
    /// Whether it was renumbered since it was last sent. If so, errors about its old number are
    /// ignored.
    is_renumbered: bool,
}

/// The sequence number with which a batch was sent, kept after the batch is abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SentNumber {
    producer: ProducerIdAndEpoch,
    last: i32,
}

/// The state of a partition that had an unresolved batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resolution {
    /// It depends on the batches in flight.
    Pending,
    /// Nothing is missing.
    Resolved,
    /// There is a gap, so the sequence must restart.
    Gap,
}

/// The number `count` records further on; 0 follows 2^31-1 (Java:
/// `DefaultRecordBatch.incrementSequence`).
pub(crate) fn advanced(sequence: i32, count: i32) -> i32 {
    sequence.wrapping_add(count) & i32::MAX
}

/// Whether `first` comes after `other`, by less than half the range of sequence numbers.
fn is_later(first: i32, other: i32) -> bool {
    const HALF: i32 = 1 << 30;
    let distance = first.wrapping_sub(other) & i32::MAX;
    (1..HALF).contains(&distance)
}

impl NumberedBatch {
    fn last(&self) -> i32 {
        advanced(self.base, self.records - 1)
    }
}

impl Sequences {
    /// Whether the head of the queue must wait. An unnumbered batch waits while others are in
    /// flight under an older id or epoch, or while a sequence is unresolved. A numbered batch is
    /// retried only when all earlier ones have their outcome.
    pub(crate) fn blocks(&self, head: Option<Ticket>, current: ProducerIdAndEpoch) -> bool {
        match head {
            None => {
                (!self.in_flight.is_empty() && self.producer != Some(current))
                    || self.unresolved.is_some()
            }
            Some(ticket) => self
                .in_flight
                .first()
                .is_some_and(|first| first.ticket != ticket),
        }
    }

    /// Numbers a batch that is sent for the first time.
    pub(crate) fn assign(&mut self, records: usize, current: ProducerIdAndEpoch) -> Ticket {
        if self.producer != Some(current) && self.in_flight.is_empty() {
            self.restart(current);
        }
        let ticket = self.ticket();
        let numbered = NumberedBatch {
            ticket,
            base: self.next,
            records: signed(records),
            is_renumbered: false,
        };
        self.next = advanced(self.next, numbered.records);
        self.in_flight.reserve_exact(1);
        self.in_flight.push(numbered);
        ticket
    }

    /// Numbers an outgoing batch unless it already has a number. Returns the stamp for its header.
    pub(crate) fn number(
        &mut self,
        batch: &mut Batch,
        current: ProducerIdAndEpoch,
    ) -> Option<Stamp> {
        let ticket = *batch
            .ticket
            .get_or_insert_with(|| self.assign(batch.tags.len(), current));
        self.stamp(ticket)
    }

    fn ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    /// The stamp for the header of a batch that is being sent now.
    pub(crate) fn stamp(&mut self, ticket: Ticket) -> Option<Stamp> {
        let producer = self.producer?;
        let numbered = self
            .in_flight
            .iter_mut()
            .find(|numbered| numbered.ticket == ticket)?;
        numbered.is_renumbered = false;
        Some(Stamp {
            producer,
            base_sequence: numbered.base,
        })
    }

    /// How many batches in flight come before this one.
    pub(crate) fn place_of(&self, ticket: Ticket) -> Option<usize> {
        self.in_flight
            .iter()
            .position(|numbered| numbered.ticket == ticket)
    }

    /// Records that the batch was acknowledged.
    pub(crate) fn acked(&mut self, ticket: Ticket) {
        if let Some(numbered) = self.forget(ticket) {
            self.raise_acked(numbered.last());
        }
    }

    fn raise_acked(&mut self, last: i32) {
        if self.last_acked.is_none_or(|acked| is_later(last, acked)) {
            self.last_acked = Some(last);
        }
    }

    /// The number with which a batch in flight was sent; `None` if it has been renumbered since.
    pub(crate) fn sent_number(&self, ticket: Ticket) -> Option<SentNumber> {
        let numbered = self
            .in_flight
            .iter()
            .find(|numbered| numbered.ticket == ticket && !numbered.is_renumbered)?;
        self.producer.map(|producer| SentNumber {
            producer,
            last: numbered.last(),
        })
    }

    /// Records the acknowledgement of an abandoned batch. Ignored if the sequence has restarted
    /// since.
    pub(crate) fn acked_late(&mut self, number: SentNumber) {
        if self.producer == Some(number.producer) {
            self.raise_acked(number.last);
        }
    }

    /// Removes a batch that has failed, or whose records continue under other tickets.
    pub(crate) fn failed(&mut self, ticket: Ticket) {
        self.forget(ticket);
    }

    /// Records an expired batch that the broker may have. No new batch is numbered until those sent
    /// after it have their outcome.
    pub(crate) fn lost(&mut self, ticket: Ticket) {
        let Some(numbered) = self.forget(ticket) else {
            return;
        };
        let after = advanced(numbered.base, numbered.records);
        if self
            .unresolved
            .is_none_or(|unresolved| is_later(after, unresolved))
        {
            self.unresolved = Some(after);
        }
    }

    fn forget(&mut self, ticket: Ticket) -> Option<NumberedBatch> {
        let forgotten = self.in_flight.remove(self.place_of(ticket)?);
        if self.in_flight.is_empty() {
            // In a large fleet, most partitions are idle most of the time.
            self.in_flight.shrink_to_fit();
        }
        Some(forgotten)
    }

    /// Replaces the batch with smaller ones of the given record counts, which take over its
    /// sequence numbers.
    pub(crate) fn split(&mut self, ticket: Ticket, records: &[usize]) -> Vec<Ticket> {
        let Some(position) = self.place_of(ticket) else {
            return Vec::new();
        };
        let mut base = self.in_flight.remove(position).base;
        let mut tickets = Vec::with_capacity(records.len());
        for (offset, count) in records.iter().enumerate() {
            let numbered = NumberedBatch {
                ticket: self.ticket(),
                base,
                records: signed(*count),
                is_renumbered: false,
            };
            base = advanced(base, numbered.records);
            self.in_flight.insert(position + offset, numbered);
            tickets.push(numbered.ticket);
        }
        tickets
    }

    /// Whether OUT_OF_ORDER_SEQUENCE_NUMBER (45) for this batch means a gap, so that the sequence
    /// must restart. Otherwise an earlier batch has failed and a retry is enough.
    pub(crate) fn out_of_order_is_a_gap(&self, ticket: Ticket) -> bool {
        let Some(numbered) = self
            .in_flight
            .iter()
            .find(|numbered| numbered.ticket == ticket)
        else {
            return false;
        };
        match self.unresolved {
            Some(unresolved) => unresolved == numbered.base,
            None => !numbered.is_renumbered && self.is_next(numbered.base),
        }
    }

    /// Whether UNKNOWN_PRODUCER_ID (59) for this batch requires a restart. It does not if the
    /// sequence has restarted since the batch was sent, or if the response has no log start offset.
    pub(crate) fn unknown_producer_needs_restart(
        &self,
        ticket: Ticket,
        log_start_offset: Option<i64>,
    ) -> bool {
        let numbered = self
            .in_flight
            .iter()
            .find(|numbered| numbered.ticket == ticket);
        log_start_offset.is_some() && numbered.is_some_and(|numbered| !numbered.is_renumbered)
    }

    fn is_next(&self, sequence: i32) -> bool {
        sequence == self.last_acked.map_or(0, |acked| advanced(acked, 1))
    }

    /// Resolves the unresolved batch if the outcomes are known by now.
    pub(crate) fn resolve(&mut self) -> Resolution {
        if self.unresolved.is_none() {
            return Resolution::Resolved;
        }
        if !self.in_flight.is_empty() {
            return Resolution::Pending;
        }
        self.unresolved = None;
        if self.is_next(self.next) {
            Resolution::Resolved
        } else {
            Resolution::Gap
        }
    }

    /// Restarts at 0 under a new id or epoch, and renumbers the batches in flight in order.
    pub(crate) fn restart(&mut self, producer: ProducerIdAndEpoch) {
        let mut next = 0;
        for numbered in &mut self.in_flight {
            numbered.base = next;
            numbered.is_renumbered = true;
            next = advanced(next, numbered.records);
        }
        self.producer = Some(producer);
        self.next = next;
        self.last_acked = None;
        self.unresolved = None;
    }
}

/// A batch has at most 2^31-1 records: its header counts them in an i32.
fn signed(records: usize) -> i32 {
    i32::try_from(records).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
