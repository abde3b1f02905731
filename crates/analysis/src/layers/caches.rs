//! Brokers' responses to the probes: the partition state in each metadata cache, and whether
//! leaders served requests.

use std::collections::BTreeMap;

use super::index::{Index, NodeSet, PartitionKey, Quota};
use super::log::{ChangeKind, KEPT_MAX, PartitionChange};
use super::order::TimeBounds;
use chaos_common::ids::{BrokerId, LeaderEpoch};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::layer_events::BrokerReport;

#[derive(Clone, Copy, Debug)]
pub(crate) struct CachedState {
    pub(crate) bounds: TimeBounds,
    topic_id: Option<u32>,
    pub(crate) leader: Option<BrokerId>,
    pub(crate) epoch: Option<LeaderEpoch>,
    isr: NodeSet,
}

/// When a broker reported a topic, and the interned topic ID. `None` if it did not know the topic.
type CachedTopicId = (TimeBounds, Option<u32>);

#[derive(Clone, Copy, Debug)]
struct LeaderProbe {
    bounds: TimeBounds,
    node: BrokerId,
    /// The topic ID that this broker reported at the time.
    topic_id: Option<u32>,
    epoch: LeaderEpoch,
    error: Option<i16>,
}

impl LeaderProbe {
    /// Whether the probe concerned this change or a later state. A recreated topic reuses the
    /// epochs of its predecessor.
    fn is_after(&self, change: &PartitionChange) -> bool {
        let is_of_topic = self.topic_id.is_none_or(|id| id == change.after.topic_id);
        self.epoch >= change.after.epoch
            && (is_of_topic || self.bounds.time_us >= change.written.earliest_us())
    }
}

/// Whether a new leader served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Serving {
    /// It has served since this observation.
    Since(TimeBounds),
    /// It rejected every probe, most recently with this error.
    Rejected(i16),
    /// It was never probed in this epoch.
    NotProbed,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct BrokerCaches {
    cached: BTreeMap<PartitionKey, BTreeMap<BrokerId, Vec<CachedState>>>,
    /// The id under which each broker knew a topic.
    topics: BTreeMap<u32, BTreeMap<BrokerId, Vec<CachedTopicId>>>,
    probes: BTreeMap<PartitionKey, Vec<LeaderProbe>>,
    /// When each broker began to respond (`None`) or stopped responding (with the reason).
    silence: BTreeMap<BrokerId, Vec<(i64, Option<String>)>>,
    pub(crate) quota: Quota<KEPT_MAX>,
}

impl BrokerCaches {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, index: &mut Index) {
        match &timed.event {
            Event::BrokerReported {
                node,
                not_before_us,
                report,
            } => {
                self.record_silence(*node, timed.time_us, report);
                if let BrokerReport::Topic {
                    topic, topic_id, ..
                } = report
                    && self.quota.take()
                {
                    let topic_id = topic_id.as_ref().map(|id| index.topic_ids.intern(id));
                    let cached = (
                        TimeBounds {
                            not_before_us: *not_before_us,
                            time_us: timed.time_us,
                        },
                        topic_id,
                    );
                    self.topics
                        .entry(index.topics.intern(topic))
                        .or_default()
                        .entry(*node)
                        .or_default()
                        .push(cached);
                }
                let BrokerReport::Partition {
                    topic,
                    topic_id,
                    partition,
                    leader,
                    leader_epoch,
                    isr,
                    ..
                } = report
                else {
                    return;
                };
                if !self.quota.take() {
                    return;
                }
                let cached = CachedState {
                    bounds: TimeBounds {
                        not_before_us: *not_before_us,
                        time_us: timed.time_us,
                    },
                    topic_id: topic_id.as_ref().map(|id| index.topic_ids.intern(id)),
                    leader: *leader,
                    epoch: *leader_epoch,
                    isr: index.set(isr),
                };
                self.cached
                    .entry(index.partition_key(topic, *partition))
                    .or_default()
                    .entry(*node)
                    .or_default()
                    .push(cached);
            }
            Event::Servable {
                node,
                topic,
                partition,
                leader_epoch,
                not_before_us,
                error,
                ..
            } if self.quota.take() => {
                let bounds = TimeBounds {
                    not_before_us: *not_before_us,
                    time_us: timed.time_us,
                };
                let partition = index.partition_key(topic, *partition);
                let topic_id = self
                    .states(*node, partition)
                    .last()
                    .and_then(|cached| cached.topic_id);
                let probe = LeaderProbe {
                    bounds,
                    node: *node,
                    topic_id,
                    epoch: *leader_epoch,
                    error: *error,
                };
                self.probes.entry(partition).or_default().push(probe);
            }
            _ => {}
        }
    }

    /// The brokers probed by that time. One that joins the cluster later has nothing to report yet.
    pub(crate) fn brokers(&self, time_us: i64) -> impl Iterator<Item = BrokerId> {
        let known = self.silence.iter().filter(move |(_, silence)| {
            silence
                .first()
                .is_some_and(|(first_us, _)| *first_us <= time_us)
        });
        known.map(|(broker, _)| *broker)
    }

    pub(crate) fn is_probed(&self, broker: BrokerId, partition: PartitionKey) -> bool {
        self.cached
            .get(&partition)
            .is_some_and(|brokers| brokers.contains_key(&broker))
    }

    /// When a broker first reported a change, or a later state.
    pub(crate) fn first_reported(
        &self,
        broker: BrokerId,
        change: &PartitionChange,
    ) -> Option<TimeBounds> {
        let cached = self.cached.get(&change.partition)?.get(&broker)?;
        let before = cached
            .iter()
            .rfind(|cached| cached.bounds.time_us < change.written.earliest_us());
        if before.is_some_and(|before| already_matches(before, change)) {
            return Some(TimeBounds {
                not_before_us: None,
                time_us: change.written.time_us,
            });
        }
        cached
            .iter()
            .find(|cached| reflects(cached, change))
            .map(|cached| cached.bounds)
    }

    /// When a broker first reported that a topic was deleted or recreated.
    pub(crate) fn first_dropped(
        &self,
        broker: BrokerId,
        topic: u32,
        topic_id: u32,
        since_us: i64,
    ) -> Option<TimeBounds> {
        let mut cached = self.topics.get(&topic)?.get(&broker)?.iter();
        cached
            .find(|(bounds, id)| bounds.time_us >= since_us && *id != Some(topic_id))
            .map(|(bounds, _)| *bounds)
    }

    /// All states of a partition that a broker reported, in order.
    pub(crate) fn states(&self, broker: BrokerId, partition: PartitionKey) -> &[CachedState] {
        self.cached
            .get(&partition)
            .and_then(|brokers| brokers.get(&broker))
            .map_or(&[], Vec::as_slice)
    }

    /// The state that a broker reported at that time.
    pub(crate) fn at(
        &self,
        broker: BrokerId,
        partition: PartitionKey,
        time_us: i64,
    ) -> Option<&CachedState> {
        self.states(broker, partition)
            .iter()
            .rfind(|cached| cached.bounds.time_us <= time_us)
    }

    pub(crate) fn serving(&self, change: &PartitionChange) -> Serving {
        let (Some(leader), Some(history)) =
            (change.after.leader, self.probes.get(&change.partition))
        else {
            return Serving::NotProbed;
        };
        let probes = || {
            history
                .iter()
                .filter(|probe| probe.node == leader && probe.is_after(change))
        };
        match probes().find(|probe| probe.error.is_none()) {
            Some(probe) => Serving::Since(probe.bounds),
            None => probes()
                .next_back()
                .and_then(|probe| probe.error)
                .map_or(Serving::NotProbed, Serving::Rejected),
        }
    }

    /// The error in the new leader's first response, if it had one.
    pub(crate) fn first_error(&self, change: &PartitionChange) -> Option<i16> {
        let history = self.probes.get(&change.partition)?;
        let mut probes = history
            .iter()
            .filter(|probe| Some(probe.node) == change.after.leader && probe.is_after(change));
        probes.next()?.error
    }

    /// If a broker was not responding at that time: since when, and why.
    pub(crate) fn silent(&self, broker: BrokerId, at_us: i64) -> Option<(i64, &str)> {
        let (time_us, why) = self
            .silence
            .get(&broker)?
            .iter()
            .rfind(|(time_us, _)| *time_us <= at_us)?;
        Some((*time_us, why.as_deref()?))
    }

    fn record_silence(&mut self, broker: BrokerId, time_us: i64, report: &BrokerReport) {
        let why = match report {
            BrokerReport::Nothing { why, .. } => Some(why.clone()),
            _ => None,
        };
        let silence = self.silence.entry(broker).or_default();
        if silence
            .last()
            .is_none_or(|(_, known)| known.is_some() != why.is_some())
        {
            silence.push((time_us, why));
        }
    }
}

/// Whether a response from before an ISR change already has the resulting ISR. A broker that missed
/// the changes in between reports nothing new.
fn already_matches(before: &CachedState, change: &PartitionChange) -> bool {
    let is_of_isr = matches!(change.kind, ChangeKind::IsrShrunk | ChangeKind::Other);
    is_of_isr && before.epoch == Some(change.after.epoch) && before.isr == change.after.isr
}

/// Whether a response reflects a change or a later state. Responses have no partition epoch, so any
/// ISR other than the previous one counts.
fn reflects(cached: &CachedState, change: &PartitionChange) -> bool {
    if cached.bounds.time_us < change.written.earliest_us()
        || cached
            .topic_id
            .is_some_and(|id| id != change.after.topic_id)
    {
        return false;
    }
    let Some(epoch) = cached.epoch else {
        return change.kind != ChangeKind::Other && cached.leader == change.after.leader;
    };
    match change.kind {
        ChangeKind::Created | ChangeKind::NewEpoch => epoch >= change.after.epoch,
        ChangeKind::IsrShrunk | ChangeKind::Other if epoch == change.after.epoch => {
            change.before.is_some_and(|before| before.isr != cached.isr)
        }
        ChangeKind::IsrShrunk | ChangeKind::Other => epoch > change.after.epoch,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::log::MetadataLog;
    use crate::layers::log::tests::log;
    use chaos_common::ids::TopicId;
    use chaos_recording::layer_events::ControllerChange;
    use chaos_recording::sample::Sample;
    use chaos_recording::sample::layers::PartitionSpec as Partition;

    fn folded(stream: &Sample) -> (BrokerCaches, MetadataLog) {
        let mut caches = BrokerCaches::default();
        let (log, mut index) = log(stream);
        for timed in &stream.events {
            caches.fold(timed, &mut index);
        }
        (caches, log)
    }

    fn moved() -> Sample {
        let old = Partition(0, 2, 4, &[1, 2, 3]);
        let new = Partition(0, 3, 5, &[1, 3]);
        (1..=2)
            .fold(Sample::new(&[]).image(&[old], -1_000), |stream, node| {
                stream.reports_partition(node, old, -900)
            })
            .record(501, new.changed(), 9_000)
            .serves(3, new, Some(74), 9_005)
    }

    #[test]
    fn a_broker_reports_a_change_or_a_later_state() {
        let new = Partition(0, 3, 5, &[1, 3]);
        let later = Partition(0, 2, 7, &[1, 2, 3]);
        let (caches, log) = folded(
            &moved()
                .reports_partition(1, new, 9_020)
                .reports_partition(2, later, 30_000),
        );
        let change = &log.changes()[0];
        let report = |node: i32| {
            caches
                .first_reported(BrokerId(node), change)
                .map(|bounds| bounds.time_us / 1000)
        };
        assert_eq!([1, 2, 3].map(report), [Some(9_020), Some(30_000), None]);
        let epoch_at = |ms: i64| {
            caches
                .at(BrokerId(1), 0, ms * 1000)
                .and_then(|cached| cached.epoch)
                .map(|epoch| epoch.0)
        };
        assert_eq!([-950, 9_000, 9_020].map(epoch_at), [None, Some(4), Some(5)]);
    }

    #[test]
    fn an_isr_shrink_is_detected_from_the_reported_isr() {
        let old = Partition(0, 1, 4, &[1, 2, 3]);
        let new = Partition(0, 1, 4, &[1, 3]);
        let stream = Sample::new(&[])
            .image(&[old], -1_000)
            .reports_partition(1, old, -900)
            .record(501, new.changed(), 9_000)
            .reports_partition(1, new, 9_015);
        let (caches, log) = folded(&stream);
        assert_eq!(
            caches
                .first_reported(BrokerId(1), &log.changes()[0])
                .map(|bounds| bounds.time_us),
            Some(9_015_000)
        );
    }

    #[test]
    fn a_broker_that_missed_an_isr_shrink_already_reports_the_expansion() {
        let full = Partition(0, 1, 4, &[1, 2, 3]);
        let small = Partition(0, 1, 4, &[1, 3]);
        let stream = Sample::new(&[])
            .image(&[full], -1_000)
            .reports_partition(2, full, -900)
            .record(501, small.changed(), 9_000)
            .record(502, full.changed(), 20_000);
        let (caches, log) = folded(&stream);
        let report: Vec<_> = log
            .changes()
            .iter()
            .map(|change| caches.first_reported(BrokerId(2), change))
            .collect();
        assert_eq!(
            report,
            [
                None,
                Some(TimeBounds {
                    not_before_us: None,
                    time_us: 20_000_000
                })
            ]
        );
    }

    #[test]
    fn a_leader_serves_rejects_or_was_not_probed() {
        let new = Partition(0, 3, 5, &[1, 3]);
        let (caches, log) = folded(&moved());
        assert_eq!(caches.serving(&log.changes()[0]), Serving::Rejected(74));
        let (caches, log) = folded(&moved().serves(3, new, None, 9_030));
        assert!(matches!(
            caches.serving(&log.changes()[0]),
            Serving::Since(bounds) if bounds.time_us == 9_030_000
        ));
        let (caches, log) = folded(&Sample::new(&[]).image(&[], -1_000).record(
            501,
            new.created(),
            9_000,
        ));
        assert_eq!(caches.serving(&log.changes()[0]), Serving::NotProbed);
    }

    #[test]
    fn probes_of_a_deleted_topic_do_not_count_for_the_recreated_one() {
        let spec = Partition(0, 3, 0, &[1, 2, 3]);
        let again = |stream: Sample| {
            let ControllerChange::PartitionCreated(mut state) = spec.created() else {
                unreachable!("the change creates a partition")
            };
            state.topic_id = TopicId(uuid::Uuid::from_u128(8));
            stream.record(501, ControllerChange::PartitionCreated(state), 9_000)
        };
        let before = || {
            Sample::new(&[])
                .image(&[spec], -1_000)
                .reports_partition(3, spec, -900)
                .serves(3, spec, None, -800)
        };
        let (caches, log) = folded(&again(before()));
        assert_eq!(caches.serving(&log.changes()[0]), Serving::NotProbed);
        let (caches, log) = folded(
            &again(before())
                .serves(3, spec, Some(3), 9_010)
                .serves(3, spec, None, 9_200),
        );
        assert!(matches!(
            caches.serving(&log.changes()[0]),
            Serving::Since(bounds) if bounds.time_us == 9_200_000
        ));
        assert_eq!(caches.first_error(&log.changes()[0]), Some(3));
    }

    #[test]
    fn a_broker_is_silent_until_it_responds_again() {
        let silent = |stream: Sample| {
            stream.report(
                2,
                BrokerReport::Nothing {
                    why: "timed out".to_owned(),
                    is_timeout: false,
                },
                9_100,
            )
        };
        let (caches, _) = folded(&silent(moved()));
        assert_eq!(
            caches.silent(BrokerId(2), i64::MAX),
            Some((9_100_000, "timed out"))
        );
        let (caches, _) =
            folded(&silent(moved()).reports_partition(2, Partition(0, 3, 5, &[1, 3]), 9_900));
        assert_eq!(
            (
                caches.silent(BrokerId(2), i64::MAX),
                caches.brokers(i64::MAX).count()
            ),
            (None, 2)
        );
    }
}
