//! The audit data from which the causes of loss, duplication and reordering are derived.

use std::collections::BTreeMap;

use super::lost::position_key;
use super::{Audit, Election, Restart};
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_recording::audit::{AuditCounts, LostPlace};

/// The records that one group lost at one position in a log.
#[derive(Clone, Debug)]
pub(crate) struct LossAtPosition<'a> {
    pub(crate) group: &'a str,
    pub(crate) partition: TopicPartition,
    pub(crate) place: LostPlace,
    pub(crate) records: u64,
    /// The latest due time of a record before them, and the earliest of one after them.
    pub(crate) due_us: (Option<i64>, Option<i64>),
}

impl Audit {
    pub(crate) fn lost_by_position(&self) -> Vec<LossAtPosition<'_>> {
        let mut positions = BTreeMap::new();
        for lost in &self.lost {
            let partition = TopicPartition {
                topic: lost.topic.clone(),
                partition: lost.partition,
            };
            let new = LossAtPosition {
                group: &lost.group,
                partition: partition.clone(),
                place: lost.place,
                records: 0,
                due_us: (None, None),
            };
            let at = positions
                .entry((&lost.group, partition, position_key(lost.place)))
                .or_insert(new);
            at.records += lost.records;
            at.due_us = (
                at.due_us.0.max(lost.due_after_us),
                at.due_us.1.into_iter().chain(lost.due_before_us).min(),
            );
        }
        positions.into_values().collect()
    }

    /// Lost records beyond the ranges that the audit keeps.
    pub(crate) fn lost_without_position(&self) -> u64 {
        self.ended.as_ref().map_or(0, |ended| ended.lost_unlisted)
    }

    pub(crate) fn damaged(&self) -> &BTreeMap<String, BTreeMap<TopicPartition, AuditCounts>> {
        &self.damaged
    }

    /// The start of each second with retries, in milliseconds, and their records.
    pub(crate) fn retries_of(&self, group: &str) -> impl Iterator<Item = (i64, u64)> {
        self.retries
            .get(group)
            .into_iter()
            .flatten()
            .map(|(second, records)| (second * 1_000, *records))
    }

    /// In epoch order. Empty unless the metadata log was read.
    pub(crate) fn elections_of(&self, partition: &TopicPartition) -> Vec<Election> {
        self.elections
            .by_partition
            .get(partition)
            .into_iter()
            .flat_map(BTreeMap::values)
            .copied()
            .collect()
    }

    pub(crate) fn elections_in<'a>(
        &'a self,
        topic: &'a TopicName,
    ) -> impl Iterator<Item = (&'a TopicPartition, Election)> {
        let partitions = self
            .elections
            .by_partition
            .iter()
            .filter(move |(partition, _)| partition.topic == *topic);
        partitions.flat_map(|(partition, elections)| {
            elections
                .values()
                .map(move |election| (partition, *election))
        })
    }

    pub(crate) fn restarts(&self) -> &[Restart] {
        &self.elections.restarts
    }

    /// The markers of a partition, and the offsets that compaction has left empty.
    pub(crate) fn offsets_without_data(&self, partition: &TopicPartition) -> u64 {
        self.partitions
            .get(partition)
            .map_or(0, |log| log.control_records + log.missing_offsets)
    }

    pub(crate) fn log_bytes(&self, partition: &TopicPartition) -> Option<u64> {
        self.partitions.get(partition)?.bytes
    }

    /// The first offset that the audit found in a partition's log. `None` if it was not read.
    pub(crate) fn log_start_offset(&self, partition: &TopicPartition) -> Option<u64> {
        self.partitions
            .get(partition)
            .filter(|log| log.unread.is_none())?
            .log_start_offset
            .try_into()
            .ok()
    }

    pub(crate) fn deleted_at(&self, topic: &TopicName) -> Option<i64> {
        self.elections.deleted.get(topic).map(|(_, at_us)| *at_us)
    }
}
