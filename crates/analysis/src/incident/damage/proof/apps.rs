//! The causes of damage that an application's requests show.

use super::{DamageCause, DamageProof, Kind, RESET};
use crate::apps::model::{App, Skip, Timed};
use chaos_common::digits::{counted, listed, seconds};
use chaos_common::ordering::Order;
use chaos_recording::apps::{Resumed, SkipReason};

const JUMPS_NAMED_MAX: usize = 3;

impl DamageProof {
    /// It has no producer ID, and sent a batch again, or lost a response while its process kept
    /// running. Idempotence would not keep a new process from sending a record again.
    pub(in crate::incident::damage) fn from_app_retries(kind: Kind, app: &App) -> Self {
        let counts = &app.counts;
        let has_retried =
            counts.retried_batches > 0 || (counts.unanswered_batches > 0 && app.exits.is_empty());
        if has_retried && !counts.requests.contains_key("InitProducerId") {
            Self::retried(kind)
        } else {
            Self::UNKNOWN
        }
    }

    /// With the number of records that it reported as sent, and that no broker acknowledged.
    pub(in crate::incident::damage) fn from_unacknowledged(app: &App) -> (u64, Self) {
        let records = app
            .lost_without_ack()
            .filter(|_| !app.writes_without_acks());
        let why = "its client reported them as sent, although no broker acknowledged them";
        (
            records.unwrap_or(0),
            Self::new(DamageCause::DroppedByClient, why),
        )
    }

    /// With the number of records whose batch had the sequence numbers of another.
    pub(in crate::incident::damage) fn from_reused_sequences(app: &App) -> (u64, Self) {
        let why = "its client reused sequence numbers, so the broker acknowledged different \
                   batches at one offset";
        (
            app.audit.reused_sequence,
            Self::new(DamageCause::ReusedSequence, why),
        )
    }

    /// For the records that its own report lacks, with the time of the event.
    pub(in crate::incident::damage) fn from_reported_skips(app: &App) -> (Option<i64>, Self) {
        let mut skips = app.skips.iter();
        if let Some(jump) = skips.find(|skip| skip.what.reason != SkipReason::Deleted) {
            return (Some(jump.at_ms), Self::new(DamageCause::OffsetReset, RESET));
        }
        let ended = app.exits.iter().find(|exit| {
            let is_at_commit = |resumed: &Timed<Resumed>| {
                resumed.at_ms >= exit.at_ms && resumed.what.committed == Some(resumed.what.offset)
            };
            exit.what.exit.code != Some(0) && app.resumed.iter().any(is_at_commit)
        });
        let Some(exit) = ended else {
            return (None, Self::UNKNOWN);
        };
        let observation = format!(
            "a process ended at {} s, and the next one resumed at the committed offset",
            seconds(exit.at_ms * 1_000)
        );
        (
            Some(exit.at_ms),
            Self::new(DamageCause::Unknown, observation),
        )
    }

    /// For the offsets that its Fetch requests passed over, as they did this one.
    pub(in crate::incident::damage) fn from_skip(skip: &Skip, app: &App) -> Self {
        match skip.reason {
            SkipReason::Deleted => Self::new(
                DamageCause::Retention,
                "retention or DeleteRecords had removed them before it got there",
            ),
            SkipReason::Jump => Self::new(DamageCause::OffsetReset, describe_jumps(app)),
            SkipReason::TopicRecreated => Self::new(
                DamageCause::TopicRecreated,
                "their topic was created again, and it did not read that from its start",
            ),
        }
    }
}

/// Where an application went on after the offsets that it passed over, the earliest first.
fn describe_jumps(app: &App) -> String {
    let mut jumps = Vec::from_iter(
        app.skips
            .iter()
            .filter(|skip| skip.what.reason == SkipReason::Jump),
    );
    jumps.order_by_key(|jump| jump.at_ms);
    let Some(first) = jumps.first() else {
        return String::new();
    };
    let mut places = Vec::new();
    for Timed {
        what:
            Skip {
                partition,
                offsets,
                to,
                ..
            },
        ..
    } in jumps.iter().take(JUMPS_NAMED_MAX)
    {
        places.push(format!(
            "{partition} at offset {to} instead of {}",
            to.saturating_sub_unsigned(*offsets)
        ));
    }
    if jumps.len() > places.len() {
        places.push(counted(jumps.len() - places.len(), "more jump"));
    }
    let place = if jumps.iter().all(|jump| jump.what.is_to_end) {
        "the end of the log"
    } else {
        "a later offset"
    };
    format!(
        "it went on from {place}, first at {} s: {}",
        seconds(first.at_ms * 1_000),
        listed(&places)
    )
}
