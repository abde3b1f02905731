//! The client bugs that per-second counts show. Each file checks one property of one instance.
//!
//! The properties that need single requests or offsets are in `engine::traffic::checkers`, and arrive here as events.

mod endless_refresh;
mod eviction_loop;
mod leak;
mod metadata_storm;
mod no_exit;
mod no_rebootstrap;
mod no_reconnect_backoff;
mod no_refresh;
mod rebalance_loop;
mod request_loop;
mod spin;
#[cfg(test)]
mod tests;
mod wrong_leader;

use std::ops::Range;

use super::behaviour::{RequestLoop, by_instance};
use super::model::{Bug, BugKind};
use super::processes::ProcessFacts;
use crate::analyze::layers::path::OutageSegment;
use crate::analyze::window::SECOND_US;
use crate::digits::counted;
use crate::ids::{BrokerId, TopicPartition};
use crate::model::thresholds::FLOOD_PER_SECOND;
use crate::record::apps::{AppEvent, AppSecond};

/// Returns the second of the first violation, and its evidence.
type Checker = fn(&Instance<'_>) -> Option<(i64, String)>;

const CHECKERS: &[(BugKind, Checker)] = &[
    (BugKind::WrongLeader, wrong_leader::check),
    (BugKind::NoRefresh, no_refresh::check),
    (BugKind::MetadataStorm, metadata_storm::check),
    (BugKind::EndlessRefresh, endless_refresh::check),
    (BugKind::NoReconnectBackoff, no_reconnect_backoff::check),
    (BugKind::NoRebootstrap, no_rebootstrap::check),
    (BugKind::RequestLoop, request_loop::check),
    (BugKind::EvictionLoop, eviction_loop::check),
    (BugKind::RebalanceLoop, rebalance_loop::check),
    (BugKind::NoExit, no_exit::check),
    (BugKind::Leak, leak::check),
    (BugKind::Spin, spin::check),
];

/// Requests for a partition to a broker that the instance knew not to be its leader.
#[derive(Clone, Debug)]
pub(super) struct Misrouted {
    pub(super) instance: u32,
    pub(super) partition: TopicPartition,
    pub(super) node: BrokerId,
    pub(super) leader: BrokerId,
    pub(super) known_since_us: i64,
    pub(super) during: Range<i64>,
    pub(super) requests: u64,
}

/// A part of an outage.
pub(super) struct StallSegment {
    /// `None` for a read outage, which belongs to no single instance.
    pub(super) instance: Option<u32>,
    pub(super) partition: String,
    /// The start of the whole outage.
    pub(super) began_us: i64,
    pub(super) segment: OutageSegment,
}

pub(super) struct BugEvidence<'a> {
    pub(super) app: &'a str,
    /// The number of client IDs it uses. A framework such as Kafka Streams has several clients in one process.
    pub(super) clients: u64,
    pub(super) seconds: &'a [AppSecond],
    pub(super) misrouted: &'a [Misrouted],
    pub(super) stalls: &'a [StallSegment],
    pub(super) loops: &'a [RequestLoop],
    /// When each step was requested.
    pub(super) steps_us: &'a [i64],
    /// From the first step to the end of the load.
    pub(super) faults: Option<Range<i64>>,
    /// `None` for a run without a history, which lacks them.
    pub(super) processes: Option<&'a ProcessFacts>,
}

/// The first finding of each kind.
pub(super) fn of(evidence: &BugEvidence<'_>) -> Vec<Bug> {
    // Skip the first second, which also includes the whole start-up.
    let first = evidence.seconds.first().map(|one| one.second);
    let by_instance = by_instance(evidence.seconds.iter().filter(|one| Some(one.second) != first));
    let instance = |(index, seconds)| Instance { evidence, index, name: format!("`{}/{index}`", evidence.app), seconds };
    let all: Vec<Instance<'_>> = by_instance.iter().map(|(index, seconds)| (*index, seconds.as_slice())).map(instance).collect();
    let first_finding = |(kind, check): &(BugKind, Checker)| all.iter().find_map(check).and_then(|(second, text)| bug(*kind, second, text));
    CHECKERS.iter().filter_map(first_finding).collect()
}

/// The bug that one event proves.
pub(super) fn of_event(app: &str, at_us: i64, event: &AppEvent) -> Option<Bug> {
    let second = at_us / SECOND_US;
    match event {
        AppEvent::CommitRewound { instance, partition, from, to } => {
            let text = format!("`{app}/{instance}` moved the committed offset of {partition} back from {from} to {to}, at {second} s.");
            bug(BugKind::CommitRewind, second, text)
        }
        AppEvent::Jumped { instance, partition, from, to } => {
            let text = format!(
                "`{app}/{instance}` went on with {partition} from offset {to} at {second} s, and never fetched {from} to {}.",
                to - 1
            );
            bug(BugKind::OffsetJump, second, text)
        }
        AppEvent::NotResent { instance, records, error } => {
            let records = counted(*records as usize, "record");
            let text = format!("`{app}/{instance}` never sent {records} again after the retriable error {error} at {second} s.");
            bug(BugKind::NoRetry, second, text)
        }
        AppEvent::Refetched { instance, partition, from, to } => {
            let text = format!(
                "`{app}/{instance}` kept fetching {partition} after its last commit of a rebalance, so offsets {from} to {} were \
                 delivered again at {second} s.",
                to - 1
            );
            bug(BugKind::FetchAfterCommit, second, text)
        }
        _ => None,
    }
}

struct Instance<'a> {
    evidence: &'a BugEvidence<'a>,
    index: u32,
    name: String,
    seconds: &'a [&'a AppSecond],
}

fn bug(bug: BugKind, second: i64, evidence: String) -> Option<Bug> {
    Some(Bug { bug, at_ms: second * 1_000, evidence })
}

fn has_errors(second: &AppSecond) -> bool {
    !second.counts.errors.is_empty() || second.counts.lost_connections + second.counts.injected_faults > 0
}

impl<'a> Instance<'a> {
    /// The whole seconds between two times.
    fn within(&self, from_us: i64, until_us: i64) -> &'a [&'a AppSecond] {
        let start = self.seconds.partition_point(|one| one.second * SECOND_US < from_us);
        &self.seconds[start..self.seconds.partition_point(|one| (one.second + 1) * SECOND_US <= until_us).max(start)]
    }

    fn stalls(&self) -> impl Iterator<Item = &'a StallSegment> {
        self.evidence.stalls.iter().filter(|stall| stall.instance.is_none_or(|instance| instance == self.index))
    }

    /// The longest run of seconds of a stall in which a condition holds.
    fn longest(&self, stall: &StallSegment, holds: impl Fn(&AppSecond) -> bool) -> &'a [&'a AppSecond] {
        self.within(stall.segment.from_us, stall.segment.until_us).split(|one| !holds(one)).max_by_key(|run| run.len()).unwrap_or_default()
    }

    /// The peak second of a flood. A single second does not count: a client sends its queued requests when it reconnects.
    fn flood(&self, count: fn(&AppSecond) -> u64) -> Option<&'a AppSecond> {
        let limit = FLOOD_PER_SECOND * self.evidence.clients;
        let lasting = self.seconds.split(|one| 2 * count(one) < limit).filter(|run| run.len() > 1);
        lasting.flatten().copied().max_by_key(|one| count(one)).filter(|peak| count(peak) >= limit)
    }
}
