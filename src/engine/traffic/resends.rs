//! The records that a broker has rejected with a retriable error, until the client sends them again. Pure.
//!
//! Clients may rebuild their batches, so a record is identified by its key and value. Errors after which the records may be in the log do
//! not count: a producer that is not idempotent has a reason not to retry those.

use rustc_hash::FxHashMap;

use crate::clock::Moment;
use crate::kafka::proxy::errors::{Effect, Reaction, broker_error};
use crate::kafka::proxy::{Body, Call, Content, Reply};
use crate::kafka::wire::error::ErrorCode;
use crate::record::apps::AppEvent;

const RECORDS_MAX: usize = 100_000;

#[derive(Clone, Copy, Debug)]
struct Rejection {
    at: Moment,
    instance: u32,
    error: ErrorCode,
}

#[derive(Debug, Default)]
pub(super) struct Resends {
    pending: FxHashMap<u64, Rejection>,
}

fn must_be_retried(code: ErrorCode) -> bool {
    broker_error("Produce", &code.name()).is_some_and(|known| known.effect == Effect::NotApplied && known.reaction != Reaction::MayStop)
}

impl Resends {
    pub(super) fn request(&mut self, call: &Call) {
        if let Body::Produce(produce) = &call.body {
            produce.records.iter().flatten().for_each(|record| _ = self.pending.remove(record));
        }
    }

    pub(super) fn response(&mut self, at: Moment, instance: u32, call: &Call, reply: &Reply) {
        let (Body::Produce(produce), Content::Partitions(replies)) = (&call.body, &reply.content) else { return };
        for (partition, error) in replies.iter().filter_map(|one| Some((&one.partition, one.error.filter(|code| must_be_retried(*code))?)))
        {
            let records = produce.batches.iter().zip(&produce.records).filter(|((name, _), _)| name == partition).flat_map(|(_, all)| all);
            let room = RECORDS_MAX.saturating_sub(self.pending.len());
            self.pending.extend(records.take(room).map(|record| (*record, Rejection { at, instance, error })));
        }
    }

    /// A process that has ended cannot send them.
    pub(super) fn forget(&mut self, instance: u32) {
        self.pending.retain(|_, rejection| rejection.instance != instance);
    }

    pub(super) fn pending_since(&self) -> Option<Moment> {
        self.pending.values().map(|rejection| rejection.at).min()
    }

    /// The records whose time has run out, dated to the first rejection.
    pub(super) fn take_dropped(&mut self, is_overdue: impl Fn(Moment) -> bool) -> Option<(Moment, AppEvent)> {
        let dropped: Vec<Rejection> = self.pending.drain().map(|(_, rejection)| rejection).filter(|one| is_overdue(one.at)).collect();
        let Rejection { at, instance, error } = *dropped.iter().min_by_key(|one| one.at)?;
        Some((at, AppEvent::NotResent { instance, records: dropped.len() as u64, error: error.name() }))
    }
}
