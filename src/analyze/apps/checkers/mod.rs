//! Recognises known client bugs from what one instance did on the wire. Each limit lies well outside what the Java client does by default.

use std::ops::Range;

use super::behaviour::{RequestLoop, by_instance};
use super::model::{Bug, BugKind};
use crate::analyze::incident::model::Cause;
use crate::analyze::layers::path::{OutageSegment, Why};
use crate::analyze::window::SECOND_US;
use crate::digits::{counted, grouped};
use crate::ids::{BrokerId, TopicPartition};
use crate::record::apps::{AppEvent, AppSecond};

/// Metadata requests, or failed connections to one broker, in one second and for each client ID. The Java client's backoffs allow 10 and 20.
const FLOOD_PER_SECOND: u64 = 50;

const WRONG_LEADER_REQUESTS: u64 = 3;
const WRONG_LEADER_US: i64 = 3 * SECOND_US;
const NO_REFRESH_SECONDS: usize = 10;
const NO_REBOOTSTRAP_SECONDS: usize = 15;

/// How often a member must be evicted or leave, with no fault or commit in between.
const EVICTIONS: usize = 3;

/// An endless refresh is detected in the last seconds of the load, which must end a longer period without errors.
const LAST_SECONDS: i64 = 10;
const QUIET_SECONDS: i64 = 15;
const ENDLESS_REQUESTS: u64 = 8;
const ABOVE_BASELINE: u64 = 5;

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
}

/// The first finding of each kind.
pub(super) fn of(evidence: &BugEvidence<'_>) -> Vec<Bug> {
    // Skip the first second, which also includes the whole start-up.
    let first = evidence.seconds.first().map(|one| one.second);
    let by_instance = by_instance(evidence.seconds.iter().filter(|one| Some(one.second) != first));
    let all = by_instance.iter().map(|(index, seconds)| Instance {
        evidence,
        index: *index,
        name: format!("`{}/{index}`", evidence.app),
        seconds,
    });
    let all: Vec<Instance<'_>> = all.collect();
    let checks = [
        Instance::wrong_leader,
        Instance::no_refresh,
        Instance::metadata_storm,
        Instance::endless_refresh,
        Instance::no_backoff,
        Instance::no_rebootstrap,
        Instance::request_loop,
        Instance::eviction_loop,
    ];
    checks.into_iter().filter_map(|check| all.iter().find_map(check)).collect()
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

    fn wrong_leader(&self) -> Option<Bug> {
        let is_lasting = |one: &&Misrouted| one.requests >= WRONG_LEADER_REQUESTS && one.during.end - one.during.start >= WRONG_LEADER_US;
        let Misrouted { partition, node, leader, known_since_us, during, .. } =
            self.evidence.misrouted.iter().filter(|one| one.instance == self.index).find(is_lasting)?;
        let since = known_since_us / SECOND_US;
        let lasted = (during.end - known_since_us) / SECOND_US;
        let text = format!(
            "{} learned at {since} s that broker {leader} leads {partition}, but kept sending to broker {node} for {lasted} s.",
            self.name
        );
        bug(BugKind::WrongLeader, since, text)
    }

    fn no_refresh(&self) -> Option<Bug> {
        self.stalls().filter(|stall| stall.segment.reason.why == Why::NotRefreshed).find_map(|stall| {
            let silent = self.longest(stall, |one| one.counts.metadata_requests == 0 && one.established > 0);
            let second = silent.first().filter(|_| silent.len() >= NO_REFRESH_SECONDS)?.second;
            // A client that saw no error had no reason to refresh.
            self.within(stall.began_us - 2 * SECOND_US, (second + 1) * SECOND_US).iter().find(|one| has_errors(one))?;
            let text = format!(
                "{} had errors or lost its connection and {} had a new leader, but it sent no Metadata request for {} s from {second} s on.",
                self.name,
                stall.partition,
                silent.len()
            );
            bug(BugKind::NoRefresh, second, text)
        })
    }

    /// The peak second of a flood. A single second does not count: a client sends its queued requests when it reconnects.
    fn flood(&self, count: fn(&AppSecond) -> u64) -> Option<&'a AppSecond> {
        let limit = FLOOD_PER_SECOND * self.evidence.clients;
        let lasting = self.seconds.split(|one| 2 * count(one) < limit).filter(|run| run.len() > 1);
        lasting.flatten().copied().max_by_key(|one| count(one)).filter(|peak| count(peak) >= limit)
    }

    fn metadata_storm(&self) -> Option<Bug> {
        let peak = self.flood(|one| one.counts.metadata_requests)?;
        let text =
            format!("{} sent {} Metadata requests in one second, at {} s.", self.name, grouped(peak.counts.metadata_requests), peak.second);
        bug(BugKind::MetadataStorm, peak.second, text)
    }

    fn endless_refresh(&self) -> Option<Bug> {
        let Range { start, end } = self.evidence.faults.clone()?;
        let end = end.div_euclid(SECOND_US) * SECOND_US;
        let baseline = self.within(0, start);
        let last = self.within(end - LAST_SECONDS * SECOND_US, end);
        let requests = |seconds: &[&AppSecond]| seconds.iter().map(|one| one.counts.metadata_requests).sum::<u64>();
        let quiet_from_us = end - QUIET_SECONDS * SECOND_US;
        let is_quiet = !self.within(quiet_from_us, end).iter().any(|one| has_errors(one) || one.counts.bootstrap_connections > 0)
            && self.stalls().all(|stall| stall.segment.until_us < quiet_from_us);
        let is_steady = 2 * last.iter().filter(|one| one.counts.metadata_requests > 0).count() as i64 > LAST_SECONDS;
        let is_raised = requests(last) * baseline.len() as u64 > ABOVE_BASELINE * requests(baseline) * LAST_SECONDS.unsigned_abs();
        (is_quiet && is_steady && is_raised && requests(last) >= ENDLESS_REQUESTS).then_some(())?;
        let text = format!(
            "{} sent {} Metadata requests in the last {LAST_SECONDS} s of the run, long after its last error, and {} in the {} s of the baseline.",
            self.name,
            requests(last),
            requests(baseline),
            baseline.len()
        );
        bug(BugKind::EndlessRefresh, last.first()?.second, text)
    }

    fn no_backoff(&self) -> Option<Bug> {
        let peak = self.flood(|one| one.failed_connections_max)?;
        let text = format!(
            "{} made {} failed connections to one broker in one second, at {} s.",
            self.name,
            grouped(peak.failed_connections_max),
            peak.second
        );
        bug(BugKind::NoReconnectBackoff, peak.second, text)
    }

    fn no_rebootstrap(&self) -> Option<Bug> {
        let is_client_side = |stall: &&StallSegment| {
            matches!(
                stall.segment.reason.cause,
                Cause::StaleClientMetadata | Cause::UnreachableLeader | Cause::ProtocolFault | Cause::Unknown
            )
        };
        self.stalls().filter(is_client_side).find_map(|stall| {
            let cut_off = self.longest(stall, |one| one.established + one.counts.responses + one.counts.bootstrap_connections == 0);
            let second = cut_off.first().filter(|_| cut_off.len() >= NO_REBOOTSTRAP_SECONDS)?.second;
            let text = format!(
                "{} had no connection to any broker for {} s from {second} s on, and did not try its bootstrap servers.",
                self.name,
                cut_off.len()
            );
            bug(BugKind::NoRebootstrap, second, text)
        })
    }

    /// A client may poll an idle topic quickly, or retry quickly during a fault. The loop is a bug only if it causes the stall.
    fn request_loop(&self) -> Option<Bug> {
        let is_cause = |found: &&RequestLoop| {
            let lasts = |stall: &StallSegment| {
                stall.segment.clipped(found.during.start, found.during.end).is_some_and(|part| part.for_us() > 2 * SECOND_US)
            };
            self.stalls().any(|stall| stall.segment.reason.cause == Cause::RequestLoop && lasts(stall))
        };
        let own = self.evidence.loops.iter().filter(|found| found.instance == self.index && found.api != "Metadata");
        let RequestLoop { api, during, requests, .. } = own.filter(is_cause).max_by_key(|found| found.requests)?;
        let [from, length] = [during.start, during.end - during.start].map(|us| us / SECOND_US);
        let text =
            format!("{} sent {} {api} requests in {length} s from {from} s on, and made no progress.", self.name, grouped(*requests));
        bug(BugKind::RequestLoop, from, text)
    }

    fn eviction_loop(&self) -> Option<Bug> {
        let is_evicted = |one: &AppSecond| {
            let is_rejected = |key: &String| key.ends_with(" UNKNOWN_MEMBER_ID") || key.ends_with(" FENCED_MEMBER_EPOCH");
            one.counts.requests.contains_key("LeaveGroup") || one.counts.errors.keys().any(is_rejected)
        };
        let is_explained = |one: &&AppSecond| {
            let has_step = self.evidence.steps_us.iter().any(|step_us| step_us.div_euclid(SECOND_US) == one.second);
            has_step || one.counts.commits + one.counts.lost_connections + one.counts.injected_faults > 0
        };
        self.seconds.split(is_explained).find_map(|period| {
            let mut evictions: Vec<i64> = period.iter().filter(|one| is_evicted(one)).map(|one| one.second).collect();
            evictions.dedup_by(|next, first| *next - *first < 2);
            let (first, last) = evictions.first().zip(evictions.last()).filter(|_| evictions.len() >= EVICTIONS)?;
            let text = format!(
                "{} lost its place in the group {} times between {first} s and {last} s without a commit; a batch may take longer than its \
                 poll interval or session.",
                self.name,
                evictions.len()
            );
            bug(BugKind::EvictionLoop, *first, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analyze::layers::path::{Origin, Reason};
    use crate::ids::PartitionIndex;
    use crate::record::layer_events::Layer;

    /// A run of 60 s with its first step at 10 s, and optionally a stall from 20 s to 50 s.
    fn found(change: impl Fn(&mut AppSecond), stall: Option<(Cause, Why)>, misrouted: &[Misrouted]) -> Vec<BugKind> {
        let mut seconds: Vec<_> = (-5..60).map(|second| AppSecond { second, established: 3, ..AppSecond::default() }).collect();
        seconds.iter_mut().for_each(change);
        let stall = stall.map(|(cause, why)| {
            let reason = Reason { cause, layer: Layer::ClientCache, node: None, why };
            let from_us = 20 * SECOND_US;
            let segment = OutageSegment { reason, origin: Origin::at(None, from_us), from_us, until_us: 50 * SECOND_US };
            StallSegment { instance: Some(0), partition: "t/0".to_owned(), began_us: from_us, segment }
        });
        let faults = Some(10 * SECOND_US..60 * SECOND_US);
        of(&BugEvidence { app: "a", clients: 1, seconds: &seconds, misrouted, stalls: stall.as_slice(), loops: &[], steps_us: &[], faults })
            .iter()
            .map(|bug| bug.bug)
            .collect()
    }

    #[test]
    fn each_bug_is_distinguished_from_similar_harmless_behaviour() {
        use BugKind::*;
        let stale = Some((Cause::StaleClientMetadata, Why::NotRefreshed));
        let unreachable = Some((Cause::UnreachableLeader, Why::NotReached));
        let is_cut_off = |one: &mut AppSecond| one.established = u64::from(one.second < 20);
        type Row = (&'static str, Box<dyn Fn(&mut AppSecond)>, Option<(Cause, Why)>, &'static [BugKind]);
        let rows: [Row; 14] = [
            (
                "storm",
                Box::new(|one| one.counts.metadata_requests = 50 * u64::from((20..22).contains(&one.second))),
                None,
                &[MetadataStorm],
            ),
            ("backoffs", Box::new(|one| one.counts.metadata_requests = 49 * u64::from((20..22).contains(&one.second))), None, &[]),
            ("burst", Box::new(|one| one.counts.metadata_requests = 500 * u64::from(one.second == 20)), None, &[]),
            ("start-up", Box::new(|one| one.counts.metadata_requests = 500 * u64::from(one.second < -3)), None, &[]),
            ("endless", Box::new(|one| one.counts.metadata_requests = u64::from(one.second > 20)), None, &[EndlessRefresh]),
            ("low max.age", Box::new(|one| one.counts.metadata_requests = 1), None, &[]),
            (
                "still failing",
                Box::new(|one| (one.counts.metadata_requests, one.counts.lost_connections) = (u64::from(one.second > 20), 1)),
                None,
                &[],
            ),
            ("no backoff", Box::new(|one| one.failed_connections_max = 50), None, &[NoReconnectBackoff]),
            ("backoff", Box::new(|one| one.failed_connections_max = 20), None, &[]),
            ("no refresh", Box::new(|one| one.counts.lost_connections = u64::from(one.second == 20)), stale, &[NoRefresh]),
            ("no sign of trouble", Box::new(|_| {}), stale, &[]),
            ("no rebootstrap", Box::new(is_cut_off), unreachable, &[NoRebootstrap]),
            ("no leader", Box::new(is_cut_off), Some((Cause::NoLiveReplica, Why::NoLeader)), &[]),
            (
                "tries",
                Box::new(|one| (one.established, one.counts.bootstrap_connections) = (0, u64::from(one.second % 10 == 0))),
                unreachable,
                &[],
            ),
        ];
        for (name, change, stall, expected) in rows {
            assert_eq!(found(change, stall, &[]), expected, "{name}");
        }
        for (requests, lasts, expected) in [(3, 3, &[WrongLeader][..]), (2, 9, &[]), (9, 2, &[])] {
            let partition = TopicPartition { topic: "t".into(), partition: PartitionIndex(0) };
            let during = 0..lasts * SECOND_US;
            let misrouted =
                Misrouted { instance: 0, partition, node: BrokerId(1), leader: BrokerId(2), known_since_us: 0, during, requests };
            assert_eq!(found(|_| {}, None, &[misrouted]), expected);
        }
    }
}
