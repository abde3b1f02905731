//! Attributes lost records to leader elections.

use std::collections::{BTreeMap, BTreeSet};

use super::findings::LostFinding;
use super::text;
use chaos_common::ids::{
    BrokerId, LeaderEpoch, ProducerIndex, StepNumber, TopicName, TopicPartition,
};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::audit::{LostPlace, LostRecords};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::layer_events::{ControllerChange, PartitionState};
use chaos_recording::step::StepLedger;
use chaos_recording::steps::{Effect, RunEvent};

/// Only a partition's first elections are kept. With more leader changes than this, no single one
/// explains a loss.
const ELECTIONS_MAX: usize = 1_000;
/// Only the positions with the most lost records are reported.
const POSITIONS_MAX: usize = 50;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Election {
    pub(crate) at_us: i64,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) leader: BrokerId,
    pub(crate) is_unclean: bool,
    /// The offset of its record in the metadata log.
    offset: i64,
}

/// A broker has registered again, or has lost data while it was down.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Restart {
    pub(crate) at_us: i64,
    pub(crate) node: BrokerId,
    /// `None`: nothing is known of its data.
    pub(crate) lost_whole_disk: Option<bool>,
}

/// All observed elections, restarts and topic deletions.
#[derive(Clone, Debug, Default)]
pub(super) struct Elections {
    pub(super) by_partition: BTreeMap<TopicPartition, BTreeMap<LeaderEpoch, Election>>,
    /// The metadata log offset and the time of each deletion.
    pub(super) deleted: BTreeMap<TopicName, (i64, i64)>,
    pub(super) restarts: Vec<Restart>,
}

impl Elections {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        let record = match &timed.event {
            Event::ControllerRecord(record) => record,
            Event::ControllerTruncated { end_offset, .. } => return self.truncated(*end_offset),
            other => {
                if let Some(&RunEvent::DataRemoved {
                    node,
                    is_whole_disk,
                }) = RunEvent::of(other)
                {
                    self.restarts.push(Restart {
                        at_us: timed.time_us,
                        node,
                        lost_whole_disk: Some(is_whole_disk),
                    });
                }
                return;
            }
        };
        match &record.change {
            ControllerChange::BrokerRegistered(state) if self.restarts.len() < ELECTIONS_MAX => {
                self.restarts.push(Restart {
                    at_us: timed.time_us,
                    node: state.broker,
                    lost_whole_disk: None,
                });
            }
            ControllerChange::PartitionCreated(state)
            | ControllerChange::PartitionChanged(state) => {
                self.add_election(timed.time_us, record.offset, state);
            }
            ControllerChange::TopicRemoved { topic, .. } => {
                self.deleted
                    .insert(topic.clone(), (record.offset, timed.time_us));
            }
            _ => {}
        }
    }

    /// Discards the records that the new active controller lacks: they were never committed.
    fn truncated(&mut self, end_offset: i64) {
        for elections in self.by_partition.values_mut() {
            elections.retain(|_, election| election.offset < end_offset);
        }
        self.deleted.retain(|_, (offset, _)| *offset < end_offset);
    }

    fn add_election(&mut self, at_us: i64, offset: i64, state: &PartitionState) {
        let Some(leader) = state.leader else { return };
        let key = TopicPartition {
            topic: state.topic.clone(),
            partition: state.partition,
        };
        let elections = self.by_partition.entry(key).or_default();
        if elections.len() < ELECTIONS_MAX {
            elections.entry(state.leader_epoch).or_insert(Election {
                at_us,
                epoch: state.leader_epoch,
                leader,
                is_unclean: state.is_unclean,
                offset,
            });
        }
    }

    /// Groups lost records by position in the log, largest loss first.
    pub(super) fn explain(&self, lost: &[LostRecords], steps: &StepLedger) -> Vec<LostFinding> {
        let mut positions: BTreeMap<(TopicPartition, PositionKey), Vec<&LostRecords>> =
            BTreeMap::new();
        for records in lost {
            let partition = TopicPartition {
                topic: records.topic.clone(),
                partition: records.partition,
            };
            positions
                .entry((partition, position_key(records.place)))
                .or_default()
                .push(records);
        }
        let mut findings: Vec<LostFinding> = positions
            .into_iter()
            .map(|((partition, _), ranges)| self.finding(&partition, &ranges, steps))
            .collect();
        findings.order_by_key(|finding| std::cmp::Reverse(finding.records));
        findings.truncate(POSITIONS_MAX);
        findings
    }

    fn finding(
        &self,
        partition: &TopicPartition,
        ranges: &[&LostRecords],
        steps: &StepLedger,
    ) -> LostFinding {
        let place = ranges[0].place;
        let producers: BTreeSet<(&str, ProducerIndex)> = ranges
            .iter()
            .map(|lost| (lost.group.as_str(), lost.producer))
            .collect_tree();
        // If one time is unknown, so is the bound.
        let all = |field: fn(&LostRecords) -> Option<i64>| {
            ranges
                .iter()
                .map(|lost| field(lost))
                .collect::<Option<Vec<i64>>>()
        };
        let due_after_us = all(|lost| lost.due_after_us).and_then(|times| times.into_iter().min());
        let due_before_us =
            all(|lost| lost.due_before_us).and_then(|times| times.into_iter().max());
        let (epoch, truncated_at) = match place {
            LostPlace::LeaderChange {
                epoch,
                start_offset,
                ..
            } => (Some(epoch), Some(start_offset)),
            _ => (None, None),
        };
        let election = epoch
            .and_then(|epoch| self.by_partition.get(partition)?.get(&epoch))
            .copied();
        let is_deleted = self.deleted.contains_key(&partition.topic);
        LostFinding {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            records: ranges.iter().map(|lost| lost.records).sum(),
            producers: producers.len() as u64,
            due_after_ms: due_after_us.map(millis),
            due_before_ms: due_before_us.map(millis),
            truncated_at,
            leader_epoch: epoch.map(|epoch| epoch.0),
            leader: election.map(|election| election.leader.0),
            elected_ms: election.map(|election| millis(election.at_us)),
            is_unclean: election.map(|election| election.is_unclean),
            step: election.and_then(|election| last_step(steps, election.at_us)),
            in_words: text::loss_position(place, election, is_deleted),
        }
    }
}

/// The last step, other than a wait, requested by `at_us`.
fn last_step(steps: &StepLedger, at_us: i64) -> Option<u32> {
    let before = steps
        .steps()
        .filter(|step| step.requested_us <= at_us && step.effect != Effect::Wait);
    before
        .last()
        .map(|step| step.step)
        .map(|StepNumber(number)| number)
}

/// Identifies the position of a loss: its kind, epoch and offset.
type PositionKey = (u8, i32, i64);

pub(super) fn position_key(place: LostPlace) -> PositionKey {
    match place {
        LostPlace::LeaderChange {
            epoch,
            start_offset,
            ..
        } => (0, epoch.0, start_offset),
        LostPlace::BeforeStart { log_start_offset } => (1, 0, log_start_offset),
        LostPlace::WithinEpoch { epoch } => (2, epoch.0, 0),
        LostPlace::SinceEpoch { epoch } => (3, epoch.0, 0),
        LostPlace::AtEnd { epoch, end_offset } => (4, epoch.0, end_offset),
        LostPlace::Nowhere => (5, 0, 0),
        LostPlace::NoPartition => (6, 0, 0),
    }
}
