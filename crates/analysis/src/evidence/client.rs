//! The causes that a client's own observations prove, whatever the kind of client.

use std::ops::Range;

use kafka_protocol::messages::ApiKey;

use super::proof::{CandidateReason, Proof, Rank};
use super::{Sample, Series, Signals, What};
use crate::explanation::model::Parts;
use chaos_causes::Cause;
use chaos_causes::{Observed, Reason, Why, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Order;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::evidence::Stage;
use chaos_recording::layer_events::Layer;

/// A failed connection explains the time until the next attempt, up to this.
pub(super) const RECONNECT_US: i64 = 10 * SECOND_US;
/// An error or a full buffer explains the time until the next retry, up to this.
const RETRY_US: i64 = 2_500_000;
/// The first record can have waited this long before a failure was seen.
const SEEN_AFTER_US: i64 = 2 * SECOND_US;
/// A response time, or the throttle time in one second, must reach this to explain a stall.
pub(super) const DELAY_MIN_US: u64 = 500_000;

/// Consecutive seconds with the same observation.
#[derive(Clone, Debug)]
pub(crate) struct Period {
    pub(crate) reason: Reason,
    /// When it was observed.
    pub(crate) seen_us: Range<i64>,
    /// The time that it can explain.
    pub(crate) during_us: Range<i64>,
    pub(crate) message: String,
}

/// What one client has observed.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientEvidence {
    /// The most specific first.
    causes: Vec<Period>,
    /// Waits for a response, other than long polls.
    pub(crate) waits: Vec<Period>,
    /// Errors and failed connections that prove no cause.
    pub(crate) failures: Vec<Period>,
}

impl Period {
    /// Only an observation within a stall explains any of it.
    pub(crate) fn is_within(&self, stall_us: &Range<i64>) -> bool {
        self.seen_us.start < stall_us.end && stall_us.start < self.seen_us.end
    }
}

impl ClientEvidence {
    /// The causes that can explain a stall on a partition with this leader, the most specific
    /// first.
    pub(crate) fn causes(&self, stall_us: &Range<i64>, leader: Option<BrokerId>) -> Vec<&Period> {
        let applies = |period: &&Period| match period.reason.why {
            // If this leader's records fill the buffer, the full buffer is an effect of the stall
            // and not its cause.
            Why::Observed(Observed::BufferFull) => {
                period.reason.node.is_some() && period.reason.node != leader
            }
            // Another broker's throttle or error does not delay this partition.
            Why::Observed(Observed::Throttled(_) | Observed::Error(_)) => leader
                .zip(period.reason.node)
                .is_none_or(|(leader, node)| leader == node),
            _ => true,
        };
        self.causes
            .iter()
            .filter(|period| period.is_within(stall_us))
            .filter(applies)
            .collect()
    }

    /// The candidate reasons for a stall on any partition.
    pub(crate) fn candidates(&self, stall_us: &Range<i64>) -> Vec<CandidateReason> {
        let candidate = |period: &Period| {
            CandidateReason::during(
                Rank::ClientCause,
                &period.during_us,
                period.reason,
                stall_us,
            )
        };
        self.causes(stall_us, None)
            .into_iter()
            .filter_map(candidate)
            .collect()
    }

    /// The end of a sentence about the stall, with the message that came with the reason if that
    /// says more. Also its parts.
    pub(crate) fn sentence(
        &self,
        proof: &Proof,
        group: &str,
        stall_us: &Range<i64>,
    ) -> (String, Parts) {
        let ending = proof.ending(group);
        let mut parts = proof.parts(group);
        let periods = self.causes.iter().filter(|period| {
            period.reason.cause == proof.reason.cause && period.is_within(stall_us)
        });
        let message = periods
            .map(|period| period.message.trim_end_matches('.'))
            .find(|message| !ending.contains(message));
        parts.message = message.map(str::to_owned);
        match message {
            Some(message) => (format!("{ending}. The message was: {message}."), parts),
            None => (format!("{ending}."), parts),
        }
    }
}

/// The cause that an error proves, on any partition and in any response.
pub(crate) fn cause_of_error(code: i16) -> Option<Cause> {
    Some(match ErrorCode(code).name().as_str() {
        "NOT_ENOUGH_REPLICAS" | "NOT_ENOUGH_REPLICAS_AFTER_APPEND" => Cause::NotEnoughReplicas,
        "KAFKA_STORAGE_ERROR" => Cause::StorageError,
        "MESSAGE_TOO_LARGE" | "RECORD_LIST_TOO_LARGE" => Cause::BatchTooLarge,
        "SASL_AUTHENTICATION_FAILED" => Cause::SaslFailed,
        name if name.ends_with("_AUTHORIZATION_FAILED") => Cause::NotAuthorized,
        _ => return None,
    })
}

pub(super) fn is_fetch(api: Option<i16>) -> bool {
    [ApiKey::Fetch, ApiKey::ShareFetch]
        .iter()
        .any(|key| Some(*key as i16) == api)
}

pub(super) fn is_long_poll(api: Option<i16>) -> bool {
    is_fetch(api)
        || [ApiKey::JoinGroup, ApiKey::SyncGroup]
            .iter()
            .any(|key| Some(*key as i16) == api)
}

/// Samples that are close together become one period, which explains `tail_us` more.
fn periods_of(series: &Series, what: &What, reason: Reason, tail_us: i64) -> Vec<Period> {
    let mut periods: Vec<Period> = Vec::new();
    for (seen_us, lead_us) in series
        .samples
        .iter()
        .filter_map(|sample| seen(what, sample))
    {
        let during_us = seen_us.start - lead_us..seen_us.end + tail_us;
        match periods.last_mut().filter(|last| {
            last.during_us.end >= during_us.start && last.seen_us.end + RETRY_US >= seen_us.start
        }) {
            Some(last) => {
                last.seen_us =
                    last.seen_us.start.min(seen_us.start)..last.seen_us.end.max(seen_us.end);
                last.during_us = last.during_us.start.min(during_us.start)
                    ..last.during_us.end.max(during_us.end);
            }
            None => {
                let message = series
                    .text_at(seen_us.start.div_euclid(SECOND_US))
                    .to_owned();
                periods.push(Period {
                    reason,
                    seen_us,
                    during_us,
                    message,
                });
            }
        }
    }
    periods
}

impl Signals {
    pub(crate) fn evidence(&self, client: &str) -> ClientEvidence {
        let mut evidence = ClientEvidence::default();
        for (key, series) in self.best_series(client) {
            let observed =
                |cause, layer, observed| reason(cause, layer, key.node, Why::Observed(observed));
            let unknown = reason(Cause::Unknown, Layer::Delivery, key.node, Why::Failing);
            let (list, reason, tail_us) = match key.what {
                What::Failed(stage @ (Stage::Tls | Stage::Login | Stage::Lookup)) => {
                    let cause = match stage {
                        Stage::Tls => Cause::TlsFailed,
                        Stage::Login => Cause::SaslFailed,
                        _ => Cause::DnsFailed,
                    };
                    (
                        &mut evidence.causes,
                        observed(cause, Layer::Route, Observed::Failed(stage)),
                        RECONNECT_US,
                    )
                }
                What::Failed(_) => (
                    &mut evidence.failures,
                    Reason {
                        layer: Layer::Route,
                        ..unknown
                    },
                    RETRY_US,
                ),
                // An injected error says nothing about the brokers, and `layers::interruptions` has
                // the time that it explains.
                What::Error(..) if key.is_injected => (&mut evidence.failures, unknown, 0),
                What::Error(code, api) => match cause_of_error(code) {
                    Some(cause) => {
                        // Any broker can return an error for another API, and it then concerns
                        // every partition.
                        let is_partition_error = api == Some(ApiKey::Produce as i16)
                            || api == Some(ApiKey::Fetch as i16);
                        let node = if is_partition_error { key.node } else { None };
                        (
                            &mut evidence.causes,
                            Reason {
                                node,
                                ..observed(cause, Layer::Delivery, Observed::Error(code))
                            },
                            RETRY_US,
                        )
                    }
                    // A client can ask about a topic that it does not need.
                    None if api == Some(ApiKey::Metadata as i16) => continue,
                    None => (&mut evidence.failures, unknown, RETRY_US),
                },
                What::Throttled(api) => (
                    &mut evidence.causes,
                    observed(Cause::Throttled, Layer::Delivery, Observed::Throttled(api)),
                    0,
                ),
                What::BufferFull => (
                    &mut evidence.causes,
                    observed(Cause::BufferFull, Layer::Delivery, Observed::BufferFull),
                    RETRY_US,
                ),
                What::Responses(api) if !is_long_poll(api) => {
                    let late = api.map_or(unknown, |api| {
                        reason(
                            Cause::UnansweredRequest,
                            Layer::Route,
                            key.node,
                            Why::LateResponse(api),
                        )
                    });
                    (&mut evidence.waits, late, 0)
                }
                _ => continue,
            };
            list.extend(periods_of(series, &key.what, reason, tail_us));
        }
        // A full buffer follows from any of the others, and a failed login is more specific than
        // the errors of records after it.
        evidence
            .causes
            .order_by_key(|period| match period.reason.why {
                Why::Observed(Observed::Failed(_)) => 0,
                Why::Observed(Observed::Error(_)) => 1,
                Why::Observed(Observed::Throttled(_)) => 2,
                _ => 3,
            });
        evidence
    }
}

/// When a sample's observation was in force, and how long before that it can have begun. `None` if
/// it was too short to matter.
fn seen(what: &What, sample: &Sample) -> Option<(Range<i64>, i64)> {
    let from_us = sample.second * SECOND_US;
    let until_us = (sample.second + 1) * SECOND_US;
    let max_us = sample.max_us.min(i32::MAX as u64).cast_signed();
    match what {
        What::Throttled(_) => (sample.max_us.saturating_mul(sample.count) >= DELAY_MIN_US)
            .then_some((from_us..until_us + max_us, 0)),
        What::Responses(_) => {
            (sample.max_us >= DELAY_MIN_US).then_some((from_us - max_us..until_us, 0))
        }
        _ => Some((from_us..until_us, SEEN_AFTER_US)),
    }
}
