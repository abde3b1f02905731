//! Batches that an idempotent producer retries without end because the leader has accepted a later
//! sequence number.

use std::ops::RangeInclusive;

use super::clients::{ClientHistory, OUT_OF_ORDER};
use super::index::{PartitionKey, ProducerKey};
use crate::evidence::proof::{CandidateReason, Proof, Rank};
use chaos_causes::Cause;
use chaos_causes::{Reason, Why};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_recording::layer_events::Layer;

/// Sequence errors that only follow another error end sooner than this.
pub(super) const LOOP_MIN_US: i64 = 3 * SECOND_US;

/// Errors further apart than this are not retries of one batch.
const RETRY_INTERVAL_MAX_US: i64 = 3 * SECOND_US;

/// Fewer errors can belong to different batches.
const RETRIES_MIN: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct RetryLoop {
    pub(crate) during: RangeInclusive<i64>,
    pub(crate) node: BrokerId,
}

impl RetryLoop {
    pub(crate) fn reason(&self) -> Reason {
        Reason {
            cause: Cause::SequenceStuck,
            layer: Layer::Delivery,
            node: Some(self.node),
            why: Why::OutOfSequence,
        }
    }

    pub(crate) fn proof(&self) -> Option<Proof> {
        let during = *self.during.start()..*self.during.end();
        let candidate = CandidateReason::during(Rank::ClientCause, &during, self.reason(), &during);
        Proof::from_candidates(&during, Vec::from_iter(candidate)).pop()
    }
}

/// A retry loop that no outage shows, because later records were acknowledged.
#[derive(Clone, Debug)]
pub(crate) struct StuckBatch {
    pub(crate) group: String,
    pub(crate) producer: u32,
    pub(crate) partition: String,
    pub(crate) retries: RetryLoop,
}

pub(super) fn retry_loops(
    clients: &ClientHistory,
    partition: PartitionKey,
    producer_key: ProducerKey,
) -> Vec<RetryLoop> {
    // With slow responses, each new batch can arrive before the retry of the previous one. The
    // errors look the same, but none is stuck.
    if clients.is_in_order(partition, producer_key) {
        return Vec::new();
    }
    let errors = clients.errors(partition, producer_key, i64::MIN..=i64::MAX);
    let series = errors.chunk_by(|error, next| {
        (error.code, error.node) == (next.code, next.node)
            && next.time_us - error.time_us <= RETRY_INTERVAL_MAX_US
    });
    series
        .filter(|errors| errors.len() >= RETRIES_MIN)
        .map(|errors| (errors[0], errors[errors.len() - 1]))
        .filter(|(first, last)| {
            first.code == OUT_OF_ORDER && last.time_us - first.time_us > LOOP_MIN_US
        })
        .map(|(first, last)| RetryLoop {
            during: first.time_us..=last.time_us,
            node: last.node,
        })
        .collect()
}
