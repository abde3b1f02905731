//! The records that a broker has rejected with a retriable error, until the client sends them again. Pure.
//!
//! Clients may rebuild their batches, so a record is identified by its key and value. Errors after which the records may be in the log do
//! not count: a producer that is not idempotent has a reason not to retry those.

use rustc_hash::FxHashMap;

use crate::clock::Moment;
use crate::kafka::proxy::{Body, Call, Content, Reply};
use crate::kafka::wire::error::ErrorCode;
use crate::record::apps::AppEvent;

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

impl Resends {
    pub(super) fn request(&mut self, call: &Call) {
        if let Body::Produce(produce) = &call.body {
            produce.resent.iter().for_each(|record| _ = self.pending.remove(record));
        }
    }

    pub(super) fn response(&mut self, at: Moment, instance: u32, _: &Call, reply: &Reply) {
        let Content::Partitions(replies) = &reply.content else { return };
        for (records, error) in replies.iter().filter_map(|one| Some((&one.rejected, one.error?))) {
            self.pending.extend(records.iter().map(|record| (*record, Rejection { at, instance, error })));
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
