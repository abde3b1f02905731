//! An observation of a healthy cluster, and helpers that inject faults into it.
//!
//! Three combined nodes at `b1:9092` to `b3:9092`; the topic `orders` with three replicas and three
//! partitions, partition N led by node N + 1 in epoch 4. The active controller is node 1 in epoch
//! 7, its log ends at 500.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::trace::observation::{
    AddressResponses, ControllerLog, FailureKind, HighWatermarks, ProbeFailure, ProbeResult,
    TraceRound, View,
};
use crate::trace::zookeeper::{ZnodeError, Znodes};
pub(crate) use chaos_common::ids::orders;
use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch, TopicId};
use chaos_kafka::admin::{
    BrokerView, ClusterDescription, EligibleReplicas, ErrorCode, PartitionView, QuorumView,
    ReplicaView, TopicView,
};
use chaos_kafka::raft::image::Image;
use chaos_kafka::raft::record::{BrokerRegistration, MetadataRecord, PartitionRecord};
use chaos_kafka::raft::sample;
use chaos_kafka::zookeeper::{Ensemble, Metadata, ReadError};
pub use chaos_recording::sample::layers::nodes as ids;

/// "Now" on the active controller's clock.
pub(crate) const NOW_MS: i64 = 1_000_000;

pub fn address(id: i32) -> HostPort {
    HostPort::new(&format!("b{id}"), 9092)
}

pub fn failure(why: FailureKind) -> ProbeFailure {
    ProbeFailure {
        why,
        detail: format!("{why:?}"),
    }
}

pub fn partition(index: i32) -> PartitionView {
    PartitionView {
        leader: Some(BrokerId(index + 1)),
        ..PartitionView::sample(index, Some(4), &[1, 2, 3], &[1, 2, 3])
    }
}

pub fn topic(name: &str, partitions: Vec<PartitionView>) -> TopicView {
    TopicView {
        name: name.into(),
        id: Some(TopicId(uuid::Uuid::from_u128(7))),
        is_internal: false,
        error: None,
        partitions,
    }
}

fn broker(id: i32) -> BrokerView {
    BrokerView {
        id: BrokerId(id),
        listener: address(id),
        rack: None,
        is_fenced: false,
    }
}

pub(crate) fn replica(id: i32) -> ReplicaView {
    let ms = Some(if id == 1 { NOW_MS } else { NOW_MS - 300 });
    ReplicaView {
        id: BrokerId(id),
        log_end_offset: Some(500),
        last_fetch_ms: ms,
        last_caught_up_ms: ms,
    }
}

fn quorum() -> QuorumView {
    QuorumView {
        leader: BrokerId(1),
        leader_epoch: LeaderEpoch(7),
        high_watermark: 500,
        voters: [1, 2, 3].map(replica).to_vec(),
        observers: vec![],
    }
}

pub fn healthy() -> TraceRound {
    let orders_topic = Arc::new(topic("orders", [0, 1, 2].map(partition).to_vec()));
    let responses = |id| AddressResponses {
        address: address(id),
        view: Ok(View {
            cluster_id: Some("prod".into()),
            brokers: [1, 2, 3].map(broker).to_vec(),
            topics: vec![Arc::clone(&orders_topic)],
        }),
        cluster: Ok(ClusterDescription {
            cluster_id: "prod".into(),
            controller: None,
            brokers: [1, 2, 3].map(broker).to_vec(),
            includes_fenced: true,
        }),
        quorum: Ok(quorum()),
    };
    let served = |id| {
        (
            BrokerId(id),
            Ok(HighWatermarks::from([(orders(id - 1), Ok(90))])),
        )
    };
    TraceRound {
        scope: super::Scope::default(),
        ended_at: Duration::from_secs(1_800_000_000),
        took: Duration::from_millis(80),
        bootstrap: vec![address(1)],
        responses: [1, 2, 3].map(responses).to_vec(),
        controllers: vec![],
        log: Err(ProbeFailure::not_asked("--controller was not specified")),
        log_before: None,
        served: [1, 2, 3].map(served).into(),
        eligible: Err(ProbeFailure::not_asked("not needed for any partition")),
        topics_left_out: 0,
        brokers_left_out: 0,
        partitions_left_out: 0,
        znodes: None,
    }
}

fn responses(observation: &mut TraceRound, id: i32) -> &mut AddressResponses {
    observation
        .responses
        .iter_mut()
        .find(|responses| responses.address == address(id))
        .unwrap()
}

pub(crate) fn time_out(observation: &mut TraceRound, nodes: &[i32]) {
    for id in nodes {
        let responses = responses(observation, *id);
        responses.view = Err(failure(FailureKind::Silent));
        responses.cluster = Err(failure(FailureKind::Silent));
        responses.quorum = Err(failure(FailureKind::Silent));
        if let Some(served) = observation.served.get_mut(&BrokerId(*id)) {
            *served = Err(failure(FailureKind::Silent));
        }
    }
}

pub fn view_of(observation: &mut TraceRound, id: i32) -> &mut View {
    responses(observation, id).view.as_mut().unwrap()
}

/// Changes a partition of `orders` in these brokers' Metadata.
pub fn edit(
    observation: &mut TraceRound,
    reported_by: &[i32],
    index: usize,
    change: impl Fn(&mut PartitionView),
) {
    for id in reported_by {
        change(&mut Arc::make_mut(&mut view_of(observation, *id).topics[0]).partitions[index]);
    }
}

/// These brokers report an earlier topic `orders`, with another ID and higher epochs.
pub(crate) fn report_old_topic(observation: &mut TraceRound, reported_by: &[i32]) {
    for id in reported_by {
        let old = Arc::make_mut(&mut view_of(observation, *id).topics[0]);
        old.id = Some(sample::topic_id(6));
        for partition in &mut old.partitions {
            partition.leader_epoch = Some(LeaderEpoch(40));
        }
    }
}

/// Fences a node: these brokers no longer list it, and report it as fenced.
pub fn fence(observation: &mut TraceRound, by: &[i32], node: i32) {
    for id in by {
        let responses = responses(observation, *id);
        responses
            .view
            .as_mut()
            .unwrap()
            .brokers
            .retain(|broker| broker.id != BrokerId(node));
        let registered = &mut responses.cluster.as_mut().unwrap().brokers;
        for broker in registered
            .iter_mut()
            .filter(|broker| broker.id == BrokerId(node))
        {
            broker.is_fenced = true;
        }
    }
}

/// Node 3 is silent, has been fenced, and last fetched this long ago.
pub(crate) fn lose_third(observation: &mut TraceRound, fetched_ms_ago: i64) {
    time_out(observation, &[3]);
    fence(observation, &[1, 2], 3);
    last_fetch(observation, 3, fetched_ms_ago);
}

/// Fences a node as before Kafka 4.0, where brokers do not report fenced ones.
pub(crate) fn unlist(observation: &mut TraceRound, by: &[i32], node: i32) {
    for id in by {
        let responses = responses(observation, *id);
        responses
            .view
            .as_mut()
            .unwrap()
            .brokers
            .retain(|broker| broker.id != BrokerId(node));
    }
    for cluster in observation
        .responses
        .iter_mut()
        .filter_map(|responses| responses.cluster.as_mut().ok())
    {
        cluster.includes_fenced = false;
        cluster.brokers.retain(|broker| broker.id != BrokerId(node));
    }
}

pub(crate) fn edit_quorum(observation: &mut TraceRound, change: impl Fn(&mut QuorumView)) {
    for item in observation
        .responses
        .iter_mut()
        .filter_map(|responses| responses.quorum.as_mut().ok())
    {
        change(item);
    }
}

pub fn last_fetch(observation: &mut TraceRound, node: i32, ms_ago: i64) {
    edit_quorum(observation, |quorum| {
        for voter in quorum
            .voters
            .iter_mut()
            .filter(|voter| voter.id == BrokerId(node))
        {
            voter.last_fetch_ms = Some(NOW_MS - ms_ago);
            voter.last_caught_up_ms = Some(NOW_MS - ms_ago);
            voter.log_end_offset = Some(500 - ms_ago / 500);
        }
    });
}

pub(crate) fn no_quorum(observation: &mut TraceRound, nodes: &[i32], why: FailureKind) {
    for id in nodes {
        responses(observation, *id).quorum = Err(failure(why));
    }
}

pub fn reject(observation: &mut TraceRound, leader: i32, index: i32, code: i16) {
    let served: &mut ProbeResult<HighWatermarks> =
        observation.served.get_mut(&BrokerId(leader)).unwrap();
    served
        .as_mut()
        .unwrap()
        .insert(orders(index), Err(ErrorCode(code)));
}

pub(crate) fn eligible(observation: &mut TraceRound, index: i32, elr: &[i32]) {
    let replicas = EligibleReplicas {
        elr: ids(elr),
        last_known: vec![],
    };
    observation.eligible = Ok(BTreeMap::from([(orders(index), replicas)]));
}

/// Limits the scope to one topic, for which brokers return `error` if it is given.
pub(crate) fn scope_to(observation: &mut TraceRound, name: &str, error: Option<ErrorCode>) {
    observation.scope.topic = Some(name.into());
    let Some(code) = error else { return };
    for id in [1, 2, 3] {
        view_of(observation, id).topics = vec![Arc::new(TopicView {
            error: Some(code),
            id: None,
            ..topic(name, vec![])
        })];
    }
}

pub fn extra_bootstrap(observation: &mut TraceRound, view: ProbeResult<View>) {
    let address = HostPort::new("lb", 9092);
    let skipped = || failure(FailureKind::NotAsked);
    observation.bootstrap.push(address.clone());
    observation.responses.push(AddressResponses {
        address,
        view,
        cluster: Err(skipped()),
        quorum: Err(skipped()),
    });
}

/// Sets both readings of the metadata log to match the healthy cluster, with `change` applied to
/// `orders/0`. Node 3 is fenced if no broker lists it.
pub fn logged(observation: &mut TraceRound, change: impl Fn(&mut PartitionRecord)) {
    let image = image(observation, change);
    observation.log_before = Some(Arc::clone(&image));
    observation.log = Ok(ControllerLog {
        image,
        offset: 499,
        controller: BrokerId(1),
        pending: 0,
    });
}

/// Sets the metadata log as it was before the brokers were queried.
pub(crate) fn logged_before(observation: &mut TraceRound, change: impl Fn(&mut PartitionRecord)) {
    observation.log_before = Some(image(observation, change));
}

fn image(observation: &TraceRound, change: impl Fn(&mut PartitionRecord)) -> Arc<Image> {
    let topic_id = TopicId(uuid::Uuid::from_u128(7));
    let is_listed = observation
        .views()
        .any(|(_, view)| view.brokers.iter().any(|broker| broker.id == BrokerId(3)));
    let mut records = vec![MetadataRecord::Topic {
        name: "orders".into(),
        id: topic_id,
    }];
    records.extend(
        [1, 2, 3].map(|id| MetadataRecord::RegisterBroker(registration(id, id == 3 && !is_listed))),
    );
    for index in [0, 1, 2] {
        let mut record = PartitionRecord {
            leader: BrokerId(index + 1),
            leader_epoch: 4,
            partition_epoch: 9,
            ..sample::partition_record(7, index)
        };
        if index == 0 {
            change(&mut record);
        }
        records.push(MetadataRecord::Partition(record));
    }
    let mut image = Image::default();
    for record in records {
        image.replay(&record).unwrap();
    }
    Arc::new(image)
}

pub(crate) fn logged_broker(observation: &mut TraceRound, id: i32, is_fenced: bool) {
    let log = observation.log.as_mut().unwrap();
    Arc::make_mut(&mut log.image)
        .replay(&MetadataRecord::RegisterBroker(registration(id, is_fenced)))
        .unwrap();
}

fn registration(id: i32, is_fenced: bool) -> BrokerRegistration {
    BrokerRegistration {
        is_fenced,
        ..sample::registration(id, 10 + i64::from(id))
    }
}

pub(crate) fn with_znodes(
    mut observation: TraceRound,
    reading: Result<Metadata, ReadError>,
) -> TraceRound {
    let after = reading.map(Arc::new).map_err(ZnodeError::Read);
    let ensemble = Ensemble {
        servers: vec![HostPort::new("zk", 2181)],
        chroot: "/kafka".to_owned(),
    };
    observation.add_znodes(Some(Znodes {
        ensemble,
        before: after.clone().ok(),
        after,
    }));
    observation
}

pub fn observed_with_zookeeper(
    reading: Result<Metadata, ReadError>,
    inject: fn(&mut TraceRound),
) -> TraceRound {
    let mut observation = healthy();
    no_quorum(&mut observation, &[1, 2, 3], FailureKind::Unsupported);
    for cluster in observation
        .responses
        .iter_mut()
        .flat_map(|responses| &mut responses.cluster)
    {
        cluster.controller = Some(BrokerId(1));
        cluster.includes_fenced = false;
    }
    inject(&mut observation);
    with_znodes(observation, reading)
}
