//! The evidence from an application's processes and requests during an outage.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use super::OutageExplainer;
use super::other_blocks::OtherBlocks;
use crate::evidence::proof::{CandidateReason, Rank, UNOBSERVED};
use crate::outage::OutageInterval;
use chaos_causes::Cause;
use chaos_causes::{OutageSegment, Reason, Why, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::TopicName;
use chaos_recording::apps::{app_of_reader, owner_of};
use chaos_recording::layer_events::Layer;
use chaos_recording::steps::Subject;

pub(crate) const IDLE: Reason = reason(Cause::ApplicationStalled, Layer::Delivery, None, Why::Idle);

/// Periods with their reasons, the most specific first.
pub(crate) type Periods = Vec<(Range<i64>, Reason)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct AppBehaviour {
    pub(crate) topics: BTreeSet<TopicName>,
    /// Periods that explain both reads and writes.
    pub(crate) common: Periods,
    /// Periods that explain the writes of all instances.
    pub(crate) writes: Periods,
    /// Periods in which its group could not commit.
    pub(crate) commits: Periods,
    /// Periods that explain one instance's writes.
    pub(crate) writes_by_instance: BTreeMap<u32, Periods>,
    /// By instance: since when it has had no process, if it never had one again.
    pub(crate) ended_us: BTreeMap<u32, i64>,
    /// The same for all of its instances.
    pub(crate) all_ended_us: Option<i64>,
    /// Periods that explain reads, by topic and partition.
    pub(crate) reads: BTreeMap<(String, i32), Periods>,
    /// Periods that explain only otherwise unexplained time.
    pub(crate) while_idle: Periods,
    /// When it was losing connections, or had lost all contact.
    pub(crate) lost_contact: Vec<Range<i64>>,
    /// From each start of a process to its first response.
    pub(crate) starts: Vec<Range<i64>>,
    /// When it waited for a leader's response.
    pub(crate) leader_waits: Periods,
}

impl OutageExplainer<'_> {
    pub(crate) fn is_application(&self, interval: &OutageInterval) -> bool {
        self.behaviours
            .contains_key(owner_of(self.intervals.groups.name(interval.pair.group)))
    }

    /// Whether the topic or client that a step names is that of the outage. Plans often apply the
    /// same step to several in turn.
    pub(crate) fn targets(&self, subject: &Subject, interval: &OutageInterval) -> Option<bool> {
        let client = owner_of(self.intervals.groups.name(interval.pair.group));
        let Some(behaviour) = self.behaviours.get(client) else {
            return Some(
                subject.guarded_topic()? == self.intervals.topics.name(interval.pair.topic),
            );
        };
        match subject {
            Subject::Topic { name, .. } => Some(behaviour.topics.contains(name)),
            Subject::Protocol { group: Some(name) } => Some(name == client),
            subject => Some(subject.group()? == client),
        }
    }

    pub(super) fn application_candidates(
        &self,
        interval: &OutageInterval,
        outage: &Range<i64>,
    ) -> Vec<CandidateReason> {
        let group = self.intervals.groups.name(interval.pair.group);
        let Some(behaviour) = self.behaviours.get(owner_of(group)) else {
            return Vec::new();
        };
        let partition = (
            self.intervals.topics.name(interval.pair.topic).to_owned(),
            interval.pair.partition,
        );
        let (ended_us, why, first, specific) = match app_of_reader(group) {
            Some(_) => (
                behaviour.all_ended_us,
                Why::OfGroup,
                Some(&behaviour.commits),
                behaviour.reads.get(&partition),
            ),
            None => {
                let instance = &interval.pair.producer;
                (
                    behaviour.ended_us.get(instance).copied(),
                    Why::WriterDown,
                    behaviour.writes_by_instance.get(instance),
                    Some(&behaviour.writes),
                )
            }
        };

        let mut candidates = Vec::new();
        let mut add = |rank, during: &Range<i64>, reason| {
            candidates.extend(CandidateReason::during(rank, during, reason, outage));
        };
        // A process that never ran again explains only an outage that never ended.
        if let Some(ended_us) = ended_us
            && interval.first_ok_us.is_none()
        {
            add(
                Rank::Ended,
                &(ended_us..i64::MAX),
                reason(Cause::MemberDown, Layer::Delivery, None, why),
            );
        }
        for (during, reason) in self.waits_for_bootstrap(group, &behaviour.starts, outage) {
            add(Rank::ApplicationCause, &during, reason);
        }
        for (during, reason) in [first, Some(&behaviour.common), specific]
            .into_iter()
            .flatten()
            .flatten()
        {
            let rank = match reason.why {
                Why::InTransaction => Rank::InTransaction,
                Why::Loop(_)
                | Why::NoResponse(_)
                | Why::LateResponse(_)
                | Why::NoCoordinator
                | Why::OfGroup => Rank::ApplicationState,
                _ => Rank::ApplicationCause,
            };
            add(rank, during, *reason);
        }
        for (during, reason) in &behaviour.leader_waits {
            add(Rank::WaitingForLeader, during, *reason);
        }
        for during in &behaviour.lost_contact {
            add(Rank::LostContact, during, UNOBSERVED);
        }
        for (during, reason) in &behaviour.while_idle {
            add(Rank::Starting, during, *reason);
        }
        // This has almost the lowest rank, so it gets only the time in which the application did
        // nothing else.
        add(Rank::NotAsking, outage, IDLE);
        for block in self.other_blocks_of(owner_of(group)).during(outage) {
            candidates.extend(CandidateReason::from_segment(
                Rank::OtherPartition,
                block,
                outage,
            ));
        }
        candidates
    }

    /// The starts of a process in which the broker behind its only bootstrap address was silent,
    /// and that ended with a connection to that address.
    fn waits_for_bootstrap(
        &self,
        group: &str,
        starts: &[Range<i64>],
        outage: &Range<i64>,
    ) -> Periods {
        let Some((node, connected_us)) = self.layers.interruptions.only_bootstrap(group) else {
            return Vec::new();
        };
        let waiting = reason(
            Cause::StaleClientMetadata,
            Layer::ClientCache,
            Some(node),
            Why::OneBootstrapAddress,
        );
        let mut periods = Vec::new();
        for start in starts {
            if start.end <= outage.start || outage.end <= start.start {
                continue;
            }
            for silence in self.layers.health.silences(node, start) {
                let returned = silence.during.end - SECOND_US..=start.end;
                if silence.during.start <= start.start
                    && connected_us.iter().any(|at_us| returned.contains(at_us))
                {
                    periods.push((start.start..silence.during.end.min(start.end), waiting));
                }
            }
        }
        periods
    }

    /// Whether the segment's reason is that of the outage's own partition.
    pub(crate) fn is_blocked(&self, interval: &OutageInterval, segment: &OutageSegment) -> bool {
        let needs_followers = self.needs_followers(self.intervals.groups.name(interval.pair.group));
        let is_same = |block: &OutageSegment| {
            block.reason == segment.reason
                && block.clipped(segment.from_us, segment.until_us).is_some()
        };
        self.wait(interval).is_some_and(|wait| {
            self.blocks(wait.partition, needs_followers)
                .iter()
                .any(is_same)
        })
    }

    pub(super) fn other_blocks_of(&self, app: &str) -> Rc<OtherBlocks> {
        if let Some(known) = self.other_blocks.borrow().get(app) {
            return Rc::clone(known);
        }
        let mut other_blocks = OtherBlocks::default();
        for (producer_key, waits) in &self.waits {
            let group = self.layers.index.group_name(producer_key.group);
            if owner_of(group) != app {
                continue;
            }
            let needs_followers = self.needs_followers(group);
            for wait in waits {
                other_blocks.add(wait, &self.blocks(wait.partition, needs_followers));
            }
        }
        let other_blocks = Rc::new(other_blocks);
        self.other_blocks
            .borrow_mut()
            .insert(app.to_owned(), Rc::clone(&other_blocks));
        other_blocks
    }
}
