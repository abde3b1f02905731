//! A producer sends a record again at least once after a broker has rejected it with a retriable
//! error or a sequence error.
//!
//! A client that retries the records of another response with the same error may have let this one
//! expire, which the wire does not show. Clients may rebuild their batches, so a record is
//! identified by its key and value.

use rustc_hash::{FxHashMap, FxHashSet};

use chaos_common::clock::Moment;
use chaos_common::digits::counted;
use chaos_kafka::proxy::{Body, Call, Content, Reply};
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::AppEvent;

#[derive(Clone, Copy, Debug)]
struct Rejection {
    at: Moment,
    instance: u32,
    error: ErrorCode,
}

#[derive(Debug, Default)]
pub(crate) struct Resends {
    pending: FxHashMap<u64, Rejection>,
    /// By error: the first and the last rejection after which it has sent a record again.
    retried: FxHashMap<ErrorCode, [Moment; 2]>,
}

impl Resends {
    pub(crate) fn request(&mut self, instance: u32, call: &Call) {
        match &call.body {
            Body::Produce(produce) => {
                for Rejection { at, error, .. } in produce
                    .resent
                    .iter()
                    .filter_map(|record| self.pending.remove(record))
                {
                    self.retried.entry(error).or_insert([at; 2])[1] = at;
                }
            }
            Body::EndTransaction { commits: false, .. } => self.forget(instance),
            _ => {}
        }
    }

    pub(crate) fn response(&mut self, at: Moment, instance: u32, call: &Call, reply: &Reply) {
        match (&call.body, &reply.content) {
            (Body::Produce(produce), Content::Partitions(replies)) => {
                let retried: FxHashSet<u64> = produce.resent.iter().copied().collect();
                for (records, error) in replies
                    .iter()
                    .filter_map(|reply| Some((reply.to_resend(), reply.error?)))
                {
                    let first = records.iter().filter(|record| !retried.contains(record));
                    self.pending.extend(first.map(|record| {
                        (
                            *record,
                            Rejection {
                                at,
                                instance,
                                error,
                            },
                        )
                    }));
                }
            }
            (_, Content::Metadata(topics))
                if topics
                    .iter()
                    .any(|topic| topic.error.is_some() || topic.lacks_leader()) =>
            {
                self.forget(instance);
            }
            _ => {}
        }
    }

    /// The instance has a reason not to send them: it has ended or aborted, or may have used its
    /// retries on a broker that is down.
    pub(crate) fn forget(&mut self, instance: u32) {
        self.pending
            .retain(|_, rejection| rejection.instance != instance);
    }

    pub(crate) fn pending_since(&self) -> Option<Moment> {
        self.pending.values().map(|rejection| rejection.at).min()
    }

    /// The records that were never sent again, dated to the first rejection.
    pub(crate) fn take_dropped(&mut self) -> Option<(Moment, AppEvent)> {
        self.pending.retain(|_, rejection| {
            self.retried
                .get(&rejection.error)
                .is_none_or(|times| *times == [rejection.at; 2])
        });
        let Rejection {
            at,
            instance,
            error,
        } = *self.pending.values().min_by_key(|batch| batch.at)?;
        Some((
            at,
            AppEvent::NotResent {
                instance,
                records: self.pending.drain().count() as u64,
                error: error.name(),
            },
        ))
    }
}

pub(super) fn evidence(app: &str, second: i64, event: &AppEvent) -> Option<String> {
    let AppEvent::NotResent {
        instance,
        records,
        error,
    } = event
    else {
        return None;
    };
    let records = counted(*records as usize, "record");
    let kind = if *error == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER.name() {
        "error"
    } else {
        "retriable error"
    };
    Some(format!(
        "`{app}/{instance}` never sent {records} again after the {kind} {error} at {second} s."
    ))
}
