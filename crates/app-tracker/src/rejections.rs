//! Counts the records that a broker has rejected and that the application never sent again. Pure.
//!
//! A record is identified by its key and value, so a split batch and the application's own retry
//! count as sent again. So does any later record with the same content, which makes the count a
//! lower bound. The records of a transaction end with its abort instead.
//!
//! A leader can also reject a batch after it has appended it. Such records count once another batch
//! is acknowledged at their offsets.
//!
//! A record whose connection ended without a response can be in the log, which only the audit shows.

use std::collections::BTreeMap;
use std::ops::Range;

use rustc_hash::FxHashMap;

use super::instance::Instance;
use super::outbox::{Outbox, absolute_us};
use super::timing::RESOLUTION;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_kafka::proxy::{Content, Produce, Reply};
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::event::Event;
use chaos_recording::evidence::one_line;

/// The most batches of one partition that may still be in its log. Further ones are not counted.
const APPENDED_MAX: usize = 1_000;

#[derive(Clone, Debug)]
struct Rejection {
    at: Moment,
    instance: u32,
    partition: TopicPartition,
    code: ErrorCode,
    /// The error is not retriable, or the process has gone on without the record.
    is_final: bool,
    /// The offsets at which a leader had appended its batch.
    appended: Option<Range<i64>>,
}

/// A record whose connection has ended without a response.
#[derive(Clone, Debug)]
struct Unanswered {
    at: Moment,
    instance: u32,
    partition: TopicPartition,
    /// Its process has ended, and had gone on without it.
    is_abandoned: bool,
}

/// The application's writes to one partition.
#[derive(Debug, Default)]
struct PartitionWrites {
    sent_at: Moment,
    /// The last run of consecutive acknowledged offsets.
    acknowledged: Range<i64>,
    /// The offsets of batches that were appended and then rejected, and that no acknowledged batch
    /// has taken since.
    maybe_in_log: Vec<Range<i64>>,
}

impl PartitionWrites {
    fn acknowledge(&mut self, offsets: Range<i64>) {
        let start = if offsets.start == self.acknowledged.end {
            self.acknowledged.start
        } else {
            offsets.start
        };
        self.acknowledged = start..offsets.end;
        // A log is truncated by whole batches, so one reused offset shows that the whole batch is
        // gone.
        self.maybe_in_log.retain(|batch| !overlaps(batch, &offsets));
    }
}

fn overlaps(first: &Range<i64>, other: &Range<i64>) -> bool {
    first.start < other.end && other.start < first.end
}

/// The proxy bounds the number of records.
#[derive(Debug, Default)]
pub(super) struct Rejections {
    records: FxHashMap<u64, Rejection>,
    unanswered: FxHashMap<u64, Unanswered>,
    partitions: FxHashMap<TopicPartition, PartitionWrites>,
    /// The broker's first message for each error.
    messages: BTreeMap<ErrorCode, String>,
}

impl Rejections {
    pub(super) fn request(&mut self, at: Moment, produce: &Produce) {
        for record in &produce.resent {
            self.records.remove(record);
            self.unanswered.remove(record);
        }
        for (partition, _) in &produce.batches {
            self.partitions
                .entry(partition.clone())
                .or_default()
                .sent_at = at;
        }
    }

    pub(super) fn response(
        &mut self,
        (sent_at, at): (Moment, Moment),
        instance: u32,
        produce: &Produce,
        reply: &Reply,
    ) {
        let (None, Content::Partitions(replies)) = (&produce.transaction, &reply.content) else {
            return;
        };
        let batches: FxHashMap<_, _> = produce
            .batches
            .iter()
            .map(|(partition, batch)| (partition, batch))
            .collect();
        for result in replies {
            let (Some(batch), Some(writes)) = (
                batches.get(&result.partition),
                self.partitions.get_mut(&result.partition),
            ) else {
                continue;
            };
            let offsets_from = |base: i64| base..base.saturating_add(batch.records.into());
            let Some(code) = result.error else {
                if let Some(base) = result.offset {
                    writes.acknowledge(offsets_from(base));
                }
                continue;
            };
            // Some clients retry after their timeout without closing the connection. The proxy
            // recognises records only once they have been rejected, so it would have missed that
            // retry.
            let may_be_resent = writes.sent_at.since(sent_at) >= RESOLUTION;
            if result.rejected.is_empty() || may_be_resent {
                continue;
            }
            let appended = result.appended_at().map(offsets_from);
            if let Some(offsets) = &appended
                && !overlaps(offsets, &writes.acknowledged)
            {
                if writes.maybe_in_log.len() >= APPENDED_MAX {
                    continue;
                }
                writes.maybe_in_log.push(offsets.clone());
            }
            if let Some(message) = reply.message(code) {
                self.messages
                    .entry(code)
                    .or_insert_with(|| one_line(message).into());
            }
            let is_final = !code.is_retriable() && result.to_resend().is_empty();
            let rejection = Rejection {
                at,
                instance,
                partition: result.partition.clone(),
                code,
                is_final,
                appended,
            };
            for record in &result.rejected {
                self.records.insert(*record, rejection.clone());
            }
        }
    }

    pub(super) fn unanswered(
        &mut self,
        at: Moment,
        instance: u32,
        partition: &TopicPartition,
        records: &[u64],
    ) {
        for record in records {
            let unanswered = Unanswered {
                at,
                instance,
                partition: partition.clone(),
                is_abandoned: false,
            };
            self.unanswered.insert(*record, unanswered);
        }
    }

    /// The unanswered records that their process went on without, once all processes have ended.
    pub(super) fn abandoned(&self) -> impl Iterator<Item = (&TopicPartition, u64)> {
        let all = self.unanswered.iter();
        all.filter(|(hash, _)| !self.records.contains_key(hash))
            .map(|(hash, record)| (&record.partition, *hash))
    }

    /// A process that a step or the end of the run has stopped might still have retried, unless it
    /// had written later records.
    pub(super) fn ended(&mut self, instance: &Instance, is_planned: bool) {
        self.records.retain(|_, record| {
            if record.instance != instance.index {
                return true;
            }
            record.is_final |= !is_planned
                || instance.has_written_after(&record.partition, record.at + RESOLUTION);
            record.is_final
        });
        self.unanswered.retain(|_, record| {
            if record.instance != instance.index {
                return true;
            }
            record.is_abandoned |=
                instance.has_written_after(&record.partition, record.at + RESOLUTION);
            record.is_abandoned
        });
    }

    /// Only the end of the run shows that a record is never sent again.
    pub(super) fn report(&mut self, now: Moment, outbox: &mut Outbox) {
        let mut sums: BTreeMap<ErrorCode, (u64, Moment, Moment)> = BTreeMap::new();
        for (
            _,
            Rejection {
                at,
                code,
                partition,
                appended,
                ..
            },
        ) in self.records.drain()
        {
            if let (Some(offsets), Some(writes)) = (appended, self.partitions.get(&partition))
                && writes.maybe_in_log.contains(&offsets)
            {
                continue;
            }
            let (count, first, last) = sums.entry(code).or_insert((0, at, at));
            *count += 1;
            *first = at.min(*first);
            *last = at.max(*last);
        }
        for (code, (count, first, last)) in sums {
            let event = Event::RecordErrors {
                group: outbox.name.clone(),
                outcome: "failed".to_owned(),
                kind: code.exception_class().to_owned(),
                code: Some(code.0),
                text: self
                    .messages
                    .remove(&code)
                    .unwrap_or_else(|| code.default_message().to_owned()),
                count,
                first_us: absolute_us(first),
                last_us: absolute_us(last),
            };
            outbox.push(now, event);
        }
    }
}
