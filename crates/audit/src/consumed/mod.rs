//! Audits the offsets that consumer groups processed and the records that transactions wrote
//! against the final logs. No I/O.
//!
//! `shape` summarizes each log while the audit reads it, `offsets` compares a group's ranges with
//! it, and `transactions` checks atomicity.

mod offsets;
pub(super) mod shape;
#[cfg(test)]
mod tests;
pub mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use self::shape::{Copies, LogShape};
use self::transactions::Transactions;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_recording::event::Event;
use chaos_recording::groups::{GroupAudit, GroupEvent};

/// Consecutive offsets that one process read without a pause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessedRange {
    pub offsets: Range<u64>,
    /// Fingerprints of the first and last record.
    pub fingerprints: Option<[u32; 2]>,
    pub times_us: [i64; 2],
}

#[derive(Clone, Debug, Default)]
pub struct PartitionHistory {
    /// In order of time.
    pub segments: Vec<ProcessedRange>,
    pub committed: Option<u64>,
    /// The last position that a member reported. It reveals an offset reset on a partition that was
    /// never processed.
    pub position: u64,
    pub last_us: i64,
}

#[derive(Clone, Debug, Default)]
pub struct GroupHistory {
    pub name: String,
    pub reads_committed: bool,
    /// Whether its input can contain markers and aborted records.
    pub has_transactions: bool,
    pub output: Option<TopicName>,
    pub partitions: BTreeMap<TopicPartition, PartitionHistory>,
    pub incomplete: Option<String>,
}

/// The audit inputs from applications, consumer groups and transactional producers.
#[derive(Debug, Default)]
pub struct Claims {
    pub apps: super::apps::AppAuditor,
    pub groups: Vec<GroupHistory>,
    pub transactions: Transactions,
    /// Topics that the plan deletes or recreates.
    pub deleted: BTreeSet<TopicName>,
}

/// The logs that were read, and why the others were not.
pub(super) struct Logs<'a> {
    pub(super) shapes: &'a BTreeMap<TopicPartition, LogShape>,
    pub(super) unread: &'a BTreeMap<TopicPartition, String>,
}

impl Claims {
    /// The offsets whose fingerprints the audit needs; `None` if it needs no shapes at all.
    pub(super) fn sampled_offsets(&self, partition: &TopicPartition) -> Option<BTreeSet<u64>> {
        let segments = self
            .groups
            .iter()
            .filter_map(|group| group.partitions.get(partition))
            .flat_map(|history| &history.segments);
        let is_needed = !self.groups.is_empty() || !self.transactions.is_empty();
        is_needed.then(|| {
            segments
                .flat_map(|segment| [segment.offsets.start, segment.offsets.end - 1])
                .collect_tree()
        })
    }

    pub(super) fn events(&self, logs: &Logs<'_>) -> Vec<Event> {
        let of_groups = self.groups.iter().flat_map(|group| {
            group
                .audit(logs, &self.deleted)
                .into_iter()
                .map(|event| event.of(&group.name))
        });
        of_groups
            .chain(
                self.transactions.events(
                    logs.unread
                        .is_empty()
                        .then_some((logs.shapes, self.deleted.is_empty())),
                ),
            )
            .collect()
    }
}

impl GroupHistory {
    /// The reason, if any, why the logs do not show which records the group should have received.
    fn why_incomplete(&self, logs: &Logs<'_>, deleted: &BTreeSet<TopicName>) -> Option<String> {
        let topics: BTreeSet<&TopicName> = self
            .partitions
            .keys()
            .map(|partition| &partition.topic)
            .chain(&self.output)
            .collect_tree();
        let unread = logs
            .unread
            .iter()
            .find(|(partition, _)| topics.contains(&partition.topic));
        let is_trimmed = |partition: &&TopicPartition| {
            logs.shapes
                .get(partition)
                .is_some_and(|log| log.offsets.start > 0)
        };
        let trimmed = self
            .partitions
            .keys()
            .find(is_trimmed)
            .filter(|_| self.has_transactions);
        (unread.map(|(partition, why)| format!("{partition} was not read: {why}")))
            .or(deleted
                .iter()
                .find(|topic| topics.contains(topic))
                .map(|topic| format!("the plan deletes topic `{topic}`")))
            .or(trimmed.map(|partition| {
                format!(
                    "the deleted offsets of {partition} may have been markers or aborted records"
                )
            }))
    }

    fn audit(&self, logs: &Logs<'_>, deleted: &BTreeSet<TopicName>) -> Vec<GroupEvent> {
        let incomplete = self
            .incomplete
            .clone()
            .or_else(|| self.why_incomplete(logs, deleted));
        if incomplete.is_some() {
            return vec![GroupEvent::Audited(GroupAudit {
                incomplete,
                ..GroupAudit::default()
            })];
        }
        let mut events = Vec::new();
        let mut unread = 0;
        let mut duplicated = 0;
        let mut lost = 0;
        for (partition, history) in &self.partitions {
            // A partition that disappeared without a step has an empty log.
            let gone = LogShape::default();
            let log = logs.shapes.get(partition).unwrap_or(&gone);
            let checked = offsets::check(partition, history, log, self.reads_committed);
            events.extend(checked.anomalies.into_iter().map(GroupEvent::Anomaly));
            unread += checked.unread;
            if self.output.is_some() {
                let source = format!("{}/{partition}", self.name);
                let mut copies = Copies::default();
                for more in logs
                    .shapes
                    .values()
                    .filter_map(|shape| shape.copies.get(&source))
                {
                    copies.merge(more);
                }
                let mut expected = log.visible(self.reads_committed);
                expected.remove_range(history.committed.unwrap_or(0)..);
                duplicated += copies.count - copies.committed.len();
                lost += (expected - copies.committed - copies.open).len();
            }
        }
        // Copies that were deleted from the output cannot be distinguished from lost ones.
        let is_untrimmed = |topic: &TopicName| {
            logs.shapes
                .iter()
                .all(|(partition, log)| partition.topic != *topic || log.offsets.start == 0)
        };
        let known = |count| {
            self.output
                .as_ref()
                .is_some_and(is_untrimmed)
                .then_some(count)
        };
        events.push(GroupEvent::Audited(GroupAudit {
            incomplete,
            unread,
            output_duplicated: known(duplicated),
            output_lost: known(lost),
        }));
        events
    }
}
