//! The properties that a correct application has. Each file checks one, and has the thresholds that
//! only it uses.

pub(super) mod commit_rewind;
mod cpu_per_record;
pub(super) mod crash_loop;
mod endless_refresh;
mod eviction_loop;
pub(super) mod fetch_after_commit;
mod leak;
pub(super) mod liveness;
mod metadata_storm;
mod no_exit;
mod no_rebootstrap;
mod no_reconnect_backoff;
mod no_refresh;
pub(super) mod no_retry;
pub(super) mod no_retry_backoff;
pub(super) mod offset_jump;
mod open_transaction;
mod rebalance_loop;
mod request_loop;
pub mod silent_member;
mod spin;
mod stopped_in_stall;
#[cfg(test)]
mod tests;
mod wrong_leader;

use std::ops::Range;

use super::bug::{Bug, BugKind};
use super::loops::{RequestLoop, by_instance};
use super::processes::ProcessFacts;
use super::{Ending, Tracker};
use chaos_causes::OutageSegment;
use chaos_common::clock::{Moment, SECOND_US};
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_recording::apps::{AppEvent, AppSecond};

#[derive(Clone, Copy)]
enum Checker {
    /// Decides whether the application has recovered, when the run waits no longer.
    Recovery(fn(&mut Tracker, Moment, Ending)),
    /// Says why a recovery was not seen.
    UnseenRecovery(fn(&BugEvidence<'_>) -> Option<String>),
    /// Warns of an application's processes, given the time of the faults.
    Warning(fn(&str, &ProcessFacts, &Range<i64>) -> Option<String>),
    /// Finds a bug in an instance's counts. Returns the second of its first violation, and the
    /// evidence.
    Counts(BugKind, fn(&Instance<'_>) -> Option<(i64, String)>),
    /// The tracker passes it single requests, and it emits an event that proves the bug. The
    /// function words that event of an application in a second.
    Requests(BugKind, fn(&str, i64, &AppEvent) -> Option<String>),
}

const CHECKERS: &[Checker] = &[
    Checker::Recovery(crash_loop::conclude),
    Checker::Recovery(Tracker::conclude_liveness),
    Checker::Recovery(open_transaction::conclude),
    Checker::UnseenRecovery(stopped_in_stall::check),
    Checker::Warning(cpu_per_record::warning),
    Checker::Counts(BugKind::WrongLeader, wrong_leader::check),
    Checker::Counts(BugKind::NoRefresh, no_refresh::check),
    Checker::Counts(BugKind::MetadataStorm, metadata_storm::check),
    Checker::Counts(BugKind::EndlessRefresh, endless_refresh::check),
    Checker::Counts(BugKind::NoReconnectBackoff, no_reconnect_backoff::check),
    Checker::Counts(BugKind::NoRebootstrap, no_rebootstrap::check),
    Checker::Counts(BugKind::RequestLoop, request_loop::check),
    Checker::Counts(BugKind::EvictionLoop, eviction_loop::check),
    Checker::Counts(BugKind::RebalanceLoop, rebalance_loop::check),
    Checker::Counts(BugKind::NoExit, no_exit::check),
    Checker::Counts(BugKind::Leak, leak::check),
    Checker::Counts(BugKind::Spin, spin::check),
    Checker::Requests(BugKind::CommitRewind, commit_rewind::evidence),
    Checker::Requests(BugKind::OffsetJump, offset_jump::evidence),
    Checker::Requests(BugKind::NoRetry, no_retry::evidence),
    Checker::Requests(BugKind::NoRetryBackoff, no_retry_backoff::evidence),
    Checker::Requests(BugKind::FetchAfterCommit, fetch_after_commit::evidence),
];

/// Requests for a partition to a broker that the instance knew not to be its leader.
#[derive(Clone, Debug)]
pub struct Misrouted {
    pub instance: u32,
    pub partition: TopicPartition,
    pub node: BrokerId,
    pub leader: BrokerId,
    pub known_since_us: i64,
    pub during: Range<i64>,
    pub requests: u64,
}

/// A part of an outage.
pub struct StallSegment {
    /// `None` for a read outage, which belongs to no single instance.
    pub instance: Option<u32>,
    pub partition: String,
    /// The start of the whole outage.
    pub began_us: i64,
    pub segment: OutageSegment,
}

pub struct BugEvidence<'a> {
    pub app: &'a str,
    /// The number of client IDs it uses. A framework such as Kafka Streams has several clients in
    /// one process.
    pub clients: u64,
    pub seconds: &'a [AppSecond],
    pub misrouted: &'a [Misrouted],
    pub stalls: &'a [StallSegment],
    pub loops: &'a [RequestLoop],
    /// When each step was requested.
    pub steps_us: &'a [i64],
    /// From the first step to the end of the load.
    pub faults: Option<Range<i64>>,
    pub processes: &'a ProcessFacts,
}

/// The first finding of each kind.
pub fn find_bugs(evidence: &BugEvidence<'_>) -> Vec<Bug> {
    // Skip the first second, which also includes the whole start-up.
    let first = evidence.seconds.first().map(|second| second.second);
    let by_instance = by_instance(
        evidence
            .seconds
            .iter()
            .filter(|second| Some(second.second) != first),
    );
    let instance = |(index, seconds)| Instance {
        evidence,
        index,
        name: format!("`{}/{index}`", evidence.app),
        seconds,
    };
    let all: Vec<Instance<'_>> = by_instance
        .iter()
        .map(|(index, seconds)| (*index, seconds.as_slice()))
        .map(instance)
        .collect();
    let first_finding = |checker: &Checker| {
        let Checker::Counts(kind, check) = checker else {
            return None;
        };
        all.iter().find_map(check).map(|(second, evidence)| Bug {
            bug: *kind,
            at_ms: second * 1_000,
            evidence,
        })
    };
    CHECKERS.iter().filter_map(first_finding).collect()
}

pub fn unseen_recoveries(evidence: &BugEvidence<'_>) -> Vec<String> {
    CHECKERS
        .iter()
        .filter_map(|checker| {
            if let Checker::UnseenRecovery(check) = checker {
                check(evidence)
            } else {
                None
            }
        })
        .collect()
}

pub fn warnings(app: &str, processes: &ProcessFacts, faults: &Range<i64>) -> Vec<String> {
    CHECKERS
        .iter()
        .filter_map(|checker| {
            if let Checker::Warning(check) = checker {
                check(app, processes, faults)
            } else {
                None
            }
        })
        .collect()
}

/// The bug that one event proves.
pub fn bug_in_event(app: &str, at_us: i64, event: &AppEvent) -> Option<Bug> {
    let second = at_us / SECOND_US;
    CHECKERS.iter().find_map(|checker| {
        let Checker::Requests(kind, evidence) = checker else {
            return None;
        };
        Some(Bug {
            bug: *kind,
            at_ms: second * 1_000,
            evidence: evidence(app, second, event)?,
        })
    })
}

pub(super) fn conclude(tracker: &mut Tracker, now: Moment, steps: Ending) {
    let ending = tracker.rules.ending(steps, now);
    for checker in CHECKERS {
        if let Checker::Recovery(conclude) = checker {
            conclude(tracker, now, ending);
        }
    }
}

struct Instance<'a> {
    evidence: &'a BugEvidence<'a>,
    index: u32,
    name: String,
    seconds: &'a [&'a AppSecond],
}

fn has_errors(second: &AppSecond) -> bool {
    !second.counts.errors.is_empty()
        || second.counts.lost_connections + second.counts.injected_faults > 0
}

impl<'a> Instance<'a> {
    /// The whole seconds between two times.
    fn within(&self, from_us: i64, until_us: i64) -> &'a [&'a AppSecond] {
        let start = self
            .seconds
            .partition_point(|second| second.second * SECOND_US < from_us);
        &self.seconds[start
            ..self
                .seconds
                .partition_point(|second| (second.second + 1) * SECOND_US <= until_us)
                .max(start)]
    }

    fn stalls(&self) -> impl Iterator<Item = &'a StallSegment> {
        self.evidence
            .stalls
            .iter()
            .filter(|stall| stall.instance.is_none_or(|instance| instance == self.index))
    }

    /// The longest run of seconds of a stall in which a condition holds.
    fn longest(
        &self,
        stall: &Range<i64>,
        holds: impl Fn(&AppSecond) -> bool,
    ) -> &'a [&'a AppSecond] {
        self.within(stall.start, stall.end)
            .split(|second| !holds(second))
            .max_by_key(|run| run.len())
            .unwrap_or_default()
    }

    /// The peak second of a flood. A single second does not count: a client sends its queued
    /// requests when it reconnects.
    fn flood(&self, per_client: u64, count: fn(&AppSecond) -> u64) -> Option<&'a AppSecond> {
        let limit = per_client * self.evidence.clients;
        let lasting = self
            .seconds
            .split(|second| count(second) < limit)
            .filter(|run| run.len() > 1);
        lasting
            .flatten()
            .copied()
            .max_by_key(|second| count(second))
    }
}
