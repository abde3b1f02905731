//! Summarises the audit (`chaos_audit`): counts by group, unreadable partitions, and where records
//! were lost.
//!
//! The audit finds the leader epochs between which records are missing. The metadata log shows when
//! that leader was elected, and whether the election was clean. This module joins the two.

mod evidence;
pub mod findings;
mod lost;
#[cfg(test)]
mod tests;
mod text;

pub(super) use evidence::LossAtPosition;
pub(super) use lost::{Election, Restart};
pub use text::remarks;
pub(crate) use text::sentence;

use std::collections::BTreeMap;

use self::findings::{AuditFinding, AuditedGroup, UnreadFinding};
use self::lost::Elections;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_recording::audit::{AuditCounts, AuditEnded, AuditPartition, LostRecords};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::step::StepLedger;

#[derive(Clone, Debug, Default)]
pub(crate) struct Audit {
    partitions: BTreeMap<TopicPartition, AuditPartition>,
    groups: BTreeMap<String, AuditCounts>,
    lost: Vec<LostRecords>,
    /// By group, the partitions with duplicated or reordered records.
    damaged: BTreeMap<String, BTreeMap<TopicPartition, AuditCounts>>,
    /// By group and second, the records in batches that were retried.
    retries: BTreeMap<String, BTreeMap<i64, u64>>,
    /// By group and partition, the indeterminate records that were not found.
    absent: BTreeMap<String, BTreeMap<TopicPartition, u64>>,
    elections: Elections,
    ended: Option<AuditEnded>,
    skipped: Option<String>,
}

impl Audit {
    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        self.elections.fold(timed);
        match &timed.event {
            Event::AuditPartition(partition) => {
                let key = TopicPartition {
                    topic: partition.topic.clone(),
                    partition: partition.partition,
                };
                self.partitions.insert(key, (**partition).clone());
            }
            Event::AuditPair(pair) => {
                self.groups
                    .entry(pair.group.clone())
                    .or_default()
                    .add(&pair.counts);
                let partition = || TopicPartition {
                    topic: pair.topic.clone(),
                    partition: pair.partition,
                };
                if pair.counts.duplicated + pair.counts.out_of_order > 0 {
                    self.damaged
                        .entry(pair.group.clone())
                        .or_default()
                        .entry(partition())
                        .or_default()
                        .add(&pair.counts);
                }
                let absent = pair
                    .counts
                    .indeterminate
                    .saturating_sub(pair.counts.indeterminate_found);
                if absent > 0 {
                    *self
                        .absent
                        .entry(pair.group.clone())
                        .or_default()
                        .entry(partition())
                        .or_default() += absent;
                }
            }
            Event::BatchError {
                group,
                retried: true,
                records: records @ 1..,
                ..
            } => {
                let second = timed.time_us.div_euclid(SECOND_US);
                *self
                    .retries
                    .entry(group.clone())
                    .or_default()
                    .entry(second)
                    .or_default() += u64::from(*records);
            }
            Event::LostRecords(lost) => self.lost.push((**lost).clone()),
            Event::AuditEnded(ended) => self.ended = Some((**ended).clone()),
            Event::AuditSkipped { why } => self.skipped = Some(why.clone()),
            _ => {}
        }
    }

    /// The audit's result, or `None` if no audit finished.
    pub(crate) fn finding(&self, steps: &StepLedger) -> Option<AuditFinding> {
        let ended = self.ended.as_ref()?;
        let mut totals = AuditCounts::default();
        for counts in self.groups.values() {
            totals.add(counts);
        }
        let read = || {
            self.partitions
                .values()
                .filter(|partition| partition.unread.is_none())
        };
        let sum = |field: fn(&AuditPartition) -> u64| read().map(field).sum();
        let unread = |partition: &AuditPartition| {
            let why = partition.unread.clone()?;
            Some(UnreadFinding {
                topic: partition.topic.to_string(),
                partition: partition.partition.0,
                why,
            })
        };
        Some(AuditFinding {
            took_ms: ended.took_us / 1_000,
            partitions: self.partitions.len() as u64,
            records: sum(|partition| partition.records),
            control_records: sum(|partition| partition.control_records),
            missing_offsets: sum(|partition| partition.missing_offsets),
            foreign: sum(|partition| partition.foreign),
            corrupt: sum(|partition| partition.corrupt),
            unchecked: sum(|partition| partition.unchecked),
            sent: ended.sent,
            outcomes: ended.outcomes,
            refused: ended.refused,
            totals,
            groups: self
                .groups
                .iter()
                .map(|(name, counts)| AuditedGroup {
                    name: name.clone(),
                    counts: *counts,
                })
                .collect(),
            unidentified: ended.unidentified.clone(),
            unread: self.partitions.values().filter_map(unread).collect(),
            lost: self.elections.explain(&self.lost, steps),
            lost_unlisted: ended.lost_unlisted,
        })
    }

    /// The indeterminate records of a group that no log ever had. Where records were deleted or
    /// compacted, absence does not prove that.
    pub(crate) fn never_written(
        &self,
        group: &str,
        deleted_topics: &BTreeMap<TopicName, u32>,
    ) -> u64 {
        let has_removals = |partition: &TopicPartition| {
            deleted_topics.contains_key(&partition.topic)
                || self
                    .partitions
                    .get(partition)
                    .is_some_and(|log| log.log_start_offset > 0 || log.missing_offsets > 0)
        };
        self.absent
            .get(group)
            .into_iter()
            .flatten()
            .filter(|(partition, _)| !has_removals(partition))
            .map(|(_, count)| count)
            .sum()
    }

    pub(crate) fn is_unidentified(&self, group: &str) -> bool {
        self.ended
            .as_ref()
            .is_some_and(|ended| ended.unidentified.iter().any(|name| name == group))
    }

    pub(crate) fn skipped(&self) -> Option<&str> {
        self.skipped.as_deref()
    }
}
