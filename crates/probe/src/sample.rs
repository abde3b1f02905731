//! Test helpers that build broker responses and partition states.

use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch, PartitionIndex};
use chaos_kafka::admin::{BrokerView, ClusterView, ErrorCode, PartitionView, TopicView};
pub(super) use chaos_kafka::raft::sample::topic_id;
use chaos_recording::layer_events::{BrokerState, PartitionState};

/// A topic's name, its ID as a number (0 for an unknown topic), and the leader (-1 for none) and
/// epoch of each partition.
pub(super) type TopicSample<'a> = (&'a str, u128, &'a [(i32, i32)]);

/// Replicas and ISR of every partition in a sample.
const REPLICAS: [BrokerId; 2] = [BrokerId(1), BrokerId(2)];

pub(super) fn view(brokers: &[i32], topics: &[TopicSample<'_>]) -> ClusterView {
    let broker = |id: &i32| BrokerView {
        id: BrokerId(*id),
        listener: HostPort::new("127.0.0.1", 1),
        rack: None,
        is_fenced: false,
    };
    let mut topics: Vec<_> = topics
        .iter()
        .map(|(name, id, partitions)| topic_view(name, *id, partitions))
        .collect();
    topics.sort_by(|left, right| left.name.cmp(&right.name));
    ClusterView {
        cluster_id: None,
        controller: None,
        brokers: brokers.iter().map(broker).collect(),
        topics,
    }
}

fn topic_view(name: &str, id: u128, partitions: &[(i32, i32)]) -> TopicView {
    let partition = |(index, (leader, epoch)): (i32, &(i32, i32))| PartitionView {
        error: (*leader < 0).then_some(ErrorCode::LEADER_NOT_AVAILABLE),
        leader: (*leader >= 0).then_some(BrokerId(*leader)),
        ..PartitionView::sample(
            index,
            Some(*epoch),
            &REPLICAS.map(|id| id.0),
            &REPLICAS.map(|id| id.0),
        )
    };
    TopicView {
        name: name.into(),
        id: (id != 0).then(|| topic_id(id)),
        is_internal: false,
        error: (id == 0).then_some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        partitions: (0..).zip(partitions).map(partition).collect(),
    }
}

/// The same partitions in the controller's representation.
pub(super) fn partitions(topics: &[TopicSample<'_>]) -> Vec<PartitionState> {
    let topic_view = |(name, id, partitions): &TopicSample<'_>| {
        let state = |(index, (leader, epoch)): (i32, &(i32, i32))| PartitionState {
            topic: (*name).into(),
            topic_id: topic_id(*id),
            partition: PartitionIndex(index),
            leader: (*leader >= 0).then_some(BrokerId(*leader)),
            leader_epoch: LeaderEpoch(*epoch),
            partition_epoch: *epoch,
            replicas: REPLICAS.to_vec(),
            isr: REPLICAS.to_vec(),
            elr: Vec::new(),
            is_unclean: false,
        };
        (0..).zip(*partitions).map(state).collect::<Vec<_>>()
    };
    topics.iter().flat_map(topic_view).collect()
}

/// Brokers in the controller's representation. A negative ID means fenced.
pub(super) fn brokers(ids: &[i32]) -> Vec<BrokerState> {
    let state = |id: &i32| BrokerState {
        broker: BrokerId(id.abs()),
        broker_epoch: 1,
        is_fenced: *id < 0,
        in_controlled_shutdown: false,
    };
    ids.iter().map(state).collect()
}
