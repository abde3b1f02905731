//! Counts the records that a broker has rejected and that the application never sent again. Pure.
//!
//! A record is identified by its key and value, so a split batch and the application's own retry count as sent again. So does any
//! later record with the same content, which makes the count a lower bound. The records of a transaction end with its abort instead.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::instance::Instance;
use super::outbox::{Outbox, absolute_us};
use super::timing::RESOLUTION;
use crate::clock::Moment;
use crate::ids::TopicPartition;
use crate::kafka::proxy::{Content, Produce, Reply};
use crate::kafka::wire::error::ErrorCode;
use crate::record::event::Event;
use crate::record::evidence::one_line;

#[derive(Debug)]
struct Rejection {
    at: Moment,
    instance: u32,
    partition: TopicPartition,
    code: ErrorCode,
    /// The error is not retriable, or the process has gone on without the record.
    is_final: bool,
}

/// The proxy bounds the number of records.
#[derive(Debug, Default)]
pub(super) struct Rejections {
    records: FxHashMap<u64, Rejection>,
    /// The broker's first message for each error.
    messages: BTreeMap<ErrorCode, String>,
}

impl Rejections {
    pub(super) fn request(&mut self, produce: &Produce) {
        produce.resent.iter().for_each(|record| _ = self.records.remove(record));
    }

    pub(super) fn response(&mut self, at: Moment, instance: u32, produce: &Produce, reply: &Reply) {
        let (None, Content::Partitions(replies)) = (&produce.transaction, &reply.content) else { return };
        for (one, code) in replies.iter().filter_map(|one| Some((one, one.error?))) {
            if let Some(message) = reply.message(code) {
                self.messages.entry(code).or_insert_with(|| one_line(message).into());
            }
            let rejection = || Rejection { at, instance, partition: one.partition.clone(), code, is_final: one.to_resend().is_empty() };
            self.records.extend(one.rejected.iter().map(|record| (*record, rejection())));
        }
    }

    /// A process that a step or the end of the run has stopped might still have retried, unless it had written later records.
    pub(super) fn ended(&mut self, instance: &Instance, is_planned: bool) {
        self.records.retain(|_, one| {
            if one.instance != instance.index {
                return true;
            }
            one.is_final |= !is_planned || instance.has_written_after(&one.partition, one.at + RESOLUTION);
            one.is_final
        });
    }

    /// Only the end of the run shows that a record is never sent again.
    pub(super) fn report(&mut self, now: Moment, outbox: &mut Outbox) {
        let mut sums: BTreeMap<ErrorCode, (u64, Moment, Moment)> = BTreeMap::new();
        for (_, Rejection { at, code, .. }) in self.records.drain() {
            let (count, first, last) = sums.entry(code).or_insert((0, at, at));
            (*count, *first, *last) = (*count + 1, at.min(*first), at.max(*last));
        }
        for (code, (count, first, last)) in sums {
            let event = Event::RecordErrors {
                group: outbox.name.clone(),
                outcome: "failed".to_owned(),
                kind: code.exception_class().to_owned(),
                code: Some(code.0),
                text: self.messages.remove(&code).unwrap_or_else(|| code.default_message().to_owned()),
                count,
                first_us: absolute_us(first),
                last_us: absolute_us(last),
            };
            outbox.push(now, event);
        }
    }
}
