//! An application's own behaviour during an outage. If the cluster could have served it, that is the better explanation.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::{OutageExplainer, push};
use crate::analyze::outage::OutageInterval;
use crate::ids::TopicName;
use crate::judge::cause::Cause;
use crate::judge::segment::{Origin, OutageSegment, Reason, Why, reason};
use crate::ordering::CollectTree;
use crate::record::apps::{app_of_reader, owner_of};
use crate::record::course::Subject;
use crate::record::layer_events::Layer;

/// To reach its next retry or commit. A shorter remainder of an outage keeps the cause of the part before it.
const CATCH_UP_TIME: Duration = Duration::from_millis(2_500);

const IDLE: Reason = reason(Cause::ApplicationStalled, Layer::Delivery, None, Why::Idle);

/// Periods with their reasons, the most specific first.
pub(crate) type Periods = Vec<(Range<i64>, Reason)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct AppBehaviour {
    pub(crate) topics: BTreeSet<TopicName>,
    /// Periods that explain both reads and writes.
    pub(crate) common: Periods,
    pub(crate) of_writes: Periods,
    /// Periods in which its group could not commit.
    pub(crate) of_commits: Periods,
    /// Periods that explain one instance's writes.
    pub(crate) of_instances: BTreeMap<u32, Periods>,
    /// By instance: since when it has had no process, if it never had one again.
    pub(crate) ended_us: BTreeMap<u32, i64>,
    /// The same for all of its instances.
    pub(crate) all_ended_us: Option<i64>,
    /// By topic and partition.
    pub(crate) of_reads: BTreeMap<(String, i32), Periods>,
    /// Periods that explain only otherwise unexplained time.
    pub(crate) while_idle: Periods,
    /// When it was losing connections, waiting for a leader, or had lost all contact.
    pub(crate) lost_contact: Vec<Range<i64>>,
    /// The waits for a response among those.
    pub(crate) leader_waits: Periods,
}

impl AppBehaviour {
    /// A request that waits for its response may well have reached the leader.
    fn corrected(&self, reason: Reason, at_us: i64) -> Reason {
        match self.leader_waits.iter().find(|(during, waited)| during.contains(&at_us) && waited.node == reason.node) {
            Some((_, waited)) if reason.why == Why::NotReached => *waited,
            _ => reason,
        }
    }
}

/// Whether a reason is only a fallback for lack of evidence. A client that never resumes is not backing off from a protocol fault.
fn is_fallback(why: Why, is_resumed: bool) -> bool {
    matches!(why, Why::Unobserved | Why::NotReached | Why::Late | Why::Unreported | Why::ProcessDown)
        || (why == Why::Injected && !is_resumed)
}

impl OutageExplainer<'_> {
    pub(crate) fn with_behaviours(self, behaviours: BTreeMap<String, AppBehaviour>) -> Self {
        Self { behaviours, ..self }
    }

    /// Whether the topic or client that a step names belongs to this application. Plans often apply the same step to several in turn.
    pub(crate) fn targets(&self, subject: &Subject, group: &str) -> Option<bool> {
        let behaviour = self.behaviours.get(owner_of(group))?;
        match subject {
            Subject::Topic { name, .. } => Some(behaviour.topics.contains(name)),
            Subject::Protocol { group: Some(name) } => Some(name == owner_of(group)),
            other => Some(other.group()? == owner_of(group)),
        }
    }

    pub(super) fn apply_behaviour(&self, interval: &OutageInterval, segments: Vec<OutageSegment>) -> Vec<OutageSegment> {
        let group = self.intervals.groups.name(interval.pair.group);
        let Some(behaviour) = self.behaviours.get(owner_of(group)) else { return segments };
        let explained = self.with_own_periods(behaviour, interval, &segments);
        let (ended_us, why) = match app_of_reader(group) {
            Some(_) => (behaviour.all_ended_us, Why::OfGroup),
            None => (behaviour.ended_us.get(&interval.pair.producer).copied(), Why::WriterDown),
        };
        let Some(ended_us) = ended_us.filter(|_| interval.first_ok_us.is_none()) else { return explained };
        // No later fault adds to the outage of an application that is gone for good.
        let mut segments = Vec::from_iter(explained.iter().filter_map(|segment| segment.clipped(i64::MIN, ended_us)));
        let (from_us, until_us) = (ended_us.max(interval.first_due_us), explained.last().map_or(i64::MIN, |last| last.until_us));
        if from_us < until_us {
            let reason = reason(Cause::MemberDown, Layer::Delivery, None, why);
            push(&mut segments, OutageSegment { reason, origin: Origin::at(None, ended_us), from_us, until_us });
        }
        segments
    }

    fn with_own_periods(&self, behaviour: &AppBehaviour, interval: &OutageInterval, segments: &[OutageSegment]) -> Vec<OutageSegment> {
        let group = self.intervals.groups.name(interval.pair.group);
        let outage = interval.first_due_us..interval.first_ok_us.unwrap_or(self.end_us);
        let overlaps = |during: &Range<i64>| during.start < outage.end && outage.start < during.end;

        let blocks = self.wait(interval).map(|wait| self.blocks(wait.partition, self.needs_followers(group))).unwrap_or_default();
        let leader = self.wait(interval).and_then(|wait| self.last_leader(wait));
        let interruptions = self.layers.interruptions.of((group, interval.pair.producer), leader, &outage);
        let injected = interruptions.into_iter().filter(|(_, reason)| matches!(reason.why, Why::Injected | Why::Access(_)));
        let certain: Vec<Range<i64>> =
            blocks.iter().map(|block| block.from_us..block.until_us).filter(overlaps).chain(injected.map(|(during, _)| during)).collect();
        let partition = (self.intervals.topics.name(interval.pair.topic).to_owned(), interval.pair.partition);
        let specific = if app_of_reader(group).is_some() { behaviour.of_reads.get(&partition) } else { Some(&behaviour.of_writes) };
        let first =
            if app_of_reader(group).is_some() { Some(&behaviour.of_commits) } else { behaviour.of_instances.get(&interval.pair.producer) };
        let own: Vec<_> =
            [first, Some(&behaviour.common), specific].into_iter().flatten().flatten().filter(|(during, _)| overlaps(during)).collect();
        let while_idle: Vec<_> = behaviour.while_idle.iter().filter(|(during, _)| overlaps(during)).collect();
        let borrowed = self.other_blocks(group, &outage);
        let lost_contact: Vec<&Range<i64>> = behaviour.lost_contact.iter().filter(|during| overlaps(during)).collect();

        let periods = certain.iter().chain(own.iter().chain(&while_idle).map(|(during, _)| during)).chain(lost_contact.iter().copied());
        let mut cuts: BTreeSet<i64> = periods.flat_map(|during| [during.start, during.end]).collect_tree();
        cuts.extend(borrowed.iter().chain(segments).flat_map(|segment| [segment.from_us, segment.until_us]));
        let mut explained = Vec::new();
        for segment in segments {
            let inner: Vec<i64> = cuts.range(segment.from_us..=segment.until_us.max(segment.from_us)).copied().collect();
            let mut pieces = Vec::new();
            for cut in inner.windows(2) {
                let at_us = cut[0];
                // A client that had already stopped does not wait for metadata.
                let was_idle = explained.last().is_some_and(|last: &OutageSegment| last.reason == IDLE);
                let is_fallback = is_fallback(segment.reason.why, interval.first_ok_us.is_some())
                    || (was_idle && matches!(segment.reason.why, Why::NotRefreshed | Why::HadLeader));
                let own = own.iter().find(|(during, _)| during.contains(&at_us));
                let is_consequence = own.map_or(is_fallback, |(_, reason)| reason.why == Why::InTransaction);
                let block = borrowed.iter().find(|block| is_consequence && (block.from_us..block.until_us).contains(&at_us));
                let (reason, origin) = match (block, own) {
                    _ if certain.iter().any(|during| during.contains(&at_us)) => (segment.reason, segment.origin),
                    (Some(block), _) => (block.reason, block.origin),
                    (None, Some((during, reason))) => (*reason, Origin::at(reason.node, during.start.max(outage.start))),
                    _ if is_fallback && !lost_contact.iter().any(|during| during.contains(&at_us)) => (IDLE, Origin::at(None, at_us)),
                    _ => (behaviour.corrected(segment.reason, at_us), segment.origin),
                };
                let reason =
                    while_idle.iter().find(|(during, _)| reason == IDLE && during.contains(&at_us)).map_or(reason, |(_, reason)| *reason);
                push(&mut pieces, OutageSegment { reason, origin, from_us: at_us, until_us: cut[1] });
            }
            for piece in pieces {
                let before = explained.last().copied().filter(|_| is_fallback(segment.reason.why, true)).unwrap_or(*segment);
                // A rebalance is not retried, and already includes the first fetch.
                let is_brief =
                    piece.reason == IDLE && piece.for_us() < (CATCH_UP_TIME.as_micros() as i64) && before.reason.cause != Cause::Rebalance;
                push(
                    &mut explained,
                    if is_brief { OutageSegment { reason: before.reason, origin: before.origin, ..piece } } else { piece },
                );
            }
        }
        explained
    }

    /// Whether the segment's reason is that of the outage's own partition.
    pub(crate) fn is_blocked(&self, interval: &OutageInterval, segment: &OutageSegment) -> bool {
        let needs_followers = self.needs_followers(self.intervals.groups.name(interval.pair.group));
        let is_same = |block: &OutageSegment| block.reason == segment.reason && block.clipped(segment.from_us, segment.until_us).is_some();
        self.wait(interval).is_some_and(|wait| self.blocks(wait.partition, needs_followers).iter().any(is_same))
    }

    /// One blocked partition can stop a whole application, as when it is part of a transaction.
    fn other_blocks(&self, group: &str, outage: &Range<i64>) -> Vec<OutageSegment> {
        let mut all = Vec::new();
        for (producer_key, waits) in &self.waits {
            let other = self.layers.index.group_name(producer_key.group);
            let is_concurrent =
                |wait: &&super::Wait| wait.from_us < outage.end && wait.until_us.is_none_or(|until_us| outage.start < until_us);
            for wait in waits.iter().filter(|_| owner_of(other) == owner_of(group)).filter(is_concurrent) {
                let blocks = self.blocks(wait.partition, self.needs_followers(other));
                all.extend(blocks.iter().filter_map(|block| block.clipped(outage.start, outage.end)));
            }
        }
        all
    }
}
