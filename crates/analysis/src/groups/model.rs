//! The results of a consumer group as plain values. Serialised names are an interface of
//! `run.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;

use crate::evidence::proof::Proof;
use crate::explanation::model::CauseSegment;
use chaos_causes::Cause;
use chaos_common::ids::{StepNumber, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_recording::files::millis;
use chaos_recording::groups::{
    Anomaly, AnomalyKind, FinalOffsets, MemberFailure, Sample, TransactionCounts,
};

#[derive(Clone, Debug, Serialize)]
pub struct ConsumerGroup {
    pub name: String,
    pub(crate) group_id: String,
    pub(crate) engine: &'static str,
    pub(crate) commit: &'static str,
    pub(crate) reads_committed: bool,
    /// The generation or epoch at the start of the load.
    pub(crate) initial_generation: Option<i32>,
    pub(crate) pause_threshold_ms: i64,
    #[serde(flatten)]
    pub totals: GroupTotals,
    pub final_lag: Option<u64>,
    pub final_committed_lag: Option<u64>,
    pub unread: Option<u64>,
    pub output_duplicated: Option<u64>,
    pub output_lost: Option<u64>,
    pub not_audited: Option<String>,
    pub(crate) transactions: Option<TransactionCounts>,
    pub(crate) failures: Vec<TimedFailure>,
    pub(crate) partitions: Vec<FinalOffsets>,
    /// Whether it was observed on the wire. It then has its application's name.
    #[serde(skip)]
    pub is_app: bool,
    /// A sentence, if it kept working but fell behind its input for good.
    #[serde(skip)]
    pub(crate) growing_lag: Option<String>,
    #[serde(skip)]
    pub history: History,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct TimedFailure {
    pub(crate) at_ms: i64,
    #[serde(flatten)]
    pub(crate) failure: MemberFailure,
}

/// Sums and maxima over a run, a window or an incident. `None` is unknown.
#[derive(Clone, Debug, Serialize)]
pub struct GroupTotals {
    pub rebalances: u64,
    pub longest_rebalance_ms: i64,
    pub revoked: u64,
    pub moved: u64,
    pub(crate) paused_partitions: u64,
    pub(crate) paused_at_end: u64,
    pub longest_pause_ms: i64,
    pub catch_up_ms: Option<i64>,
    pub max_lag: Option<u64>,
    pub max_committed_lag: Option<u64>,
    pub new_partition_ms: Option<i64>,
    pub longest_blocked_ms: i64,
    pub(crate) follower_partitions: Option<u64>,
    pub commits: u64,
    pub commit_failures: u64,
    pub processed: u64,
    pub reprocessed: Option<u64>,
    pub skipped: Option<u64>,
    pub out_of_order: Option<u64>,
    pub truncated: Option<u64>,
    pub aborted_seen: Option<u64>,
    pub two_owners: Option<u64>,
    /// Reports that a process did not finish writing. Their records count as not processed.
    pub uncertain_reports: u64,
}

/// What an observation is attributed to: a time, and the last step before it that concerns the
/// group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    pub step: Option<StepNumber>,
    /// The last step of any kind.
    pub(crate) window: Option<StepNumber>,
    pub at_us: i64,
}

/// The rows behind the totals, for CSV files and charts.
#[derive(Clone, Debug, Default)]
pub struct History {
    pub measured: Range<i64>,
    /// The wire does not show which member processed a record.
    pub is_from_wire: bool,
    /// The proxy could not decode the application's Fetch requests.
    pub(crate) lacks_fetches: bool,
    pub rebalances: Vec<(Source, Rebalance)>,
    pub pauses: Vec<(Source, PartitionPause)>,
    pub samples: Vec<(Source, Sample)>,
    /// `None`: not audited.
    pub anomalies: Option<Vec<(Source, Anomaly)>>,
    /// The member that held each partition, and when.
    pub owners: BTreeMap<TopicPartition, Vec<(u32, Range<i64>)>>,
    pub(super) blocked_us: Vec<(Source, i64)>,
    /// `None`: never consumed.
    pub(super) new_partitions_us: Vec<(Source, Option<i64>)>,
    /// The times of the samples with no more lag than in the baseline.
    pub(super) caught_up_us: Vec<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    MemberJoined,
    MemberLeft,
    SessionTimeout,
    PollTimeout,
    PartitionsAdded,
    /// The second round of a cooperative assignor.
    FollowUp,
    CoordinatorChanged,
    Unknown,
}

#[derive(Clone, Debug)]
pub struct Rebalance {
    pub generation: i32,
    pub during: Range<i64>,
    pub trigger: Trigger,
    pub revoked: u64,
    pub moved: u64,
}

impl Rebalance {
    pub(super) fn new(generation: i32, at_us: i64) -> Self {
        Self {
            generation,
            during: at_us..at_us,
            trigger: Trigger::Unknown,
            revoked: 0,
            moved: 0,
        }
    }
}

#[derive(Clone, Debug)]
pub struct PartitionPause {
    pub partition: TopicPartition,
    pub during: Range<i64>,
    pub resumed: bool,
    /// Of the largest part of the breakdown.
    pub proof: Proof,
    pub breakdown: Vec<CauseSegment>,
}

impl PartitionPause {
    /// Whether the partition was stuck at the end, rather than behind, without members or about to
    /// resume.
    pub(crate) fn is_hang(&self) -> bool {
        self.breakdown
            .last()
            .filter(|_| !self.resumed)
            .is_some_and(|last| match last.cause {
                Cause::MemberSessionTimeout => true,
                Cause::Rebalance => last.duration_ms >= 30_000,
                Cause::MemberDown
                | Cause::StateLoad
                | Cause::MaxPollInterval
                | Cause::SlowProcessing
                | Cause::NoReadableRecords
                | Cause::OpenTransaction
                | Cause::StaleClientMetadata
                | Cause::ApplicationStalled => false,
                _ => last.duration_ms >= 2_000,
            })
    }
}

pub fn length_ms(during: &Range<i64>) -> i64 {
    millis(during.end - during.start)
}

pub(crate) fn kept<'a, T>(rows: &'a [(Source, T)], keep: &dyn Fn(Source) -> bool) -> Vec<&'a T> {
    rows.iter()
        .filter(|(source, _)| keep(*source))
        .map(|(_, row)| row)
        .collect()
}

impl History {
    /// Keeps the owners, rebalances and commits. Without its fetches, an application would seem to
    /// pause between any two commits.
    pub(super) fn forget_fetches(&mut self) {
        self.lacks_fetches = true;
        self.pauses.clear();
        self.blocked_us.clear();
        for (_, consumed_us) in &mut self.new_partitions_us {
            *consumed_us = None;
        }
        for (_, sample) in &mut self.samples {
            sample.lag = None;
            sample.from_followers = None;
        }
    }

    /// A value that is derived from fetches. `None` if they were not seen.
    pub fn of_fetches<T>(&self, value: T) -> Option<T> {
        (!self.lacks_fetches).then_some(value)
    }

    pub(crate) fn partitions_at(&self, at_us: i64) -> u64 {
        self.owners.len().saturating_sub(
            self.new_partitions_us
                .iter()
                .filter(|(added, _)| added.at_us > at_us)
                .count(),
        ) as u64
    }

    pub fn totals(&self, keep: &dyn Fn(Source) -> bool) -> GroupTotals {
        let rebalances = kept(&self.rebalances, keep);
        let pauses = kept(&self.pauses, keep);
        let samples = kept(&self.samples, keep);
        let sum = |field: fn(&Sample) -> u64| samples.iter().copied().map(field).sum();
        let max =
            |field: fn(&Sample) -> Option<u64>| samples.iter().copied().filter_map(field).max();
        let anomalies = self
            .anomalies
            .as_ref()
            .map(|anomalies| kept(anomalies, keep));
        let audited = |kind| {
            anomalies.as_ref().map(|all| {
                all.iter()
                    .filter(|found| found.kind == kind)
                    .map(|found| found.records)
                    .sum()
            })
        };
        let new_partitions_us: Option<Vec<i64>> = kept(&self.new_partitions_us, keep)
            .into_iter()
            .copied()
            .collect();
        let blocked_us = kept(&self.blocked_us, keep)
            .into_iter()
            .chain(samples.iter().map(|sample| &sample.blocked_us));
        GroupTotals {
            rebalances: rebalances.len() as u64,
            longest_rebalance_ms: rebalances
                .iter()
                .map(|rebalance| length_ms(&rebalance.during))
                .max()
                .unwrap_or(0),
            revoked: rebalances.iter().map(|rebalance| rebalance.revoked).sum(),
            moved: rebalances.iter().map(|rebalance| rebalance.moved).sum(),
            paused_partitions: pauses
                .iter()
                .map(|pause| &pause.partition)
                .collect_tree::<BTreeSet<_>>()
                .len() as u64,
            paused_at_end: pauses.iter().filter(|pause| !pause.resumed).count() as u64,
            longest_pause_ms: pauses
                .iter()
                .map(|pause| length_ms(&pause.during))
                .max()
                .unwrap_or(0),
            catch_up_ms: self.catch_up_us(keep).map(millis),
            max_lag: max(|sample| sample.lag),
            max_committed_lag: max(|sample| sample.committed_lag),
            new_partition_ms: new_partitions_us
                .and_then(|all| all.into_iter().max())
                .map(millis),
            longest_blocked_ms: blocked_us.copied().max().map_or(0, millis),
            follower_partitions: max(|sample| sample.from_followers),
            commits: sum(|sample| sample.commits),
            commit_failures: sum(|sample| sample.commit_failures),
            processed: sum(|sample| sample.processed),
            reprocessed: audited(AnomalyKind::Reprocessed),
            skipped: audited(AnomalyKind::Skipped),
            out_of_order: audited(AnomalyKind::OutOfOrder),
            truncated: audited(AnomalyKind::Truncated),
            aborted_seen: audited(AnomalyKind::AbortedSeen),
            two_owners: (!self.is_from_wire).then(|| sum(|sample| sample.two_owners)),
            uncertain_reports: sum(|sample| sample.cut_reports),
        }
    }

    /// The longest time from the end of a step's pauses to baseline lag. Waiting behind a backlog
    /// is part of catching up.
    fn catch_up_us(&self, keep: &dyn Fn(Source) -> bool) -> Option<i64> {
        // An overloaded group falls behind without any pause.
        let last_us = self
            .samples
            .iter()
            .rfind(|(source, sample)| keep(*source) && sample.lag.is_some())
            .map(|(source, _)| source.at_us);
        if self.lacks_fetches || self.caught_up_us.last() < last_us.as_ref() {
            return None;
        }
        let mut resumed_us: BTreeMap<Option<StepNumber>, i64> = BTreeMap::new();
        for (source, pause) in self.pauses.iter().filter(|(source, _)| keep(*source)) {
            pause.resumed.then_some(())?;
            if let Some(last) = pause
                .breakdown
                .iter()
                .rfind(|part| part.cause != Cause::SlowProcessing)
            {
                let end_us = (last.start_ms + last.duration_ms) * 1_000;
                resumed_us
                    .entry(source.step)
                    .and_modify(|known_us| *known_us = end_us.max(*known_us))
                    .or_insert(end_us);
            }
        }
        let took = |from_us| {
            Some(
                self.caught_up_us
                    .get(self.caught_up_us.partition_point(|at_us| *at_us < from_us))?
                    - from_us,
            )
        };
        resumed_us.into_values().try_fold(0, |longest_us, from_us| {
            Some(took(from_us)?.max(longest_us))
        })
    }
}
