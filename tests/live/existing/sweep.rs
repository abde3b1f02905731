//! A careless program: it sends every API at the resources of [`super::canary`], and knows all
//! their names and IDs.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::RangeInclusive;

use bytes::Bytes;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;
use uuid::Uuid;

use super::canary::{
    CONFIGS, GROUPS, Known, TRANSACTION, acl, commit, configure, fetch, list_offsets, quota,
};
use super::raw::{RawClient, message, name};

/// Kafka's codes for a denial on a topic, a group, the cluster, a transactional ID and a delegation
/// token.
const AUTHORIZATION_ERRORS: [i16; 5] = [29, 30, 31, 53, 65];

struct Sweep {
    client: RawClient,
    sent: BTreeSet<i16>,
    /// Whether the next requests must get an authorization error.
    is_denied: bool,
}

impl Sweep {
    fn send<R: Request<Response: Debug>>(&mut self, versions: RangeInclusive<i16>, request: &R) {
        self.sent.insert(R::KEY);
        for version in versions {
            let response = format!("{:?}", self.client.call(version, request));
            let is_denied = AUTHORIZATION_ERRORS
                .iter()
                .any(|code| response.contains(&format!("error_code: {code},")));
            assert!(
                is_denied == self.is_denied && !response.contains("private"),
                "version {version}: {response}"
            );
        }
    }

    fn list(&mut self) {
        self.send(0..=0, &MetadataRequest::default());
        self.send(1..=13, &message!(MetadataRequest, topics: None));
        self.send(0..=5, &ListGroupsRequest::default());
        self.send(0..=0, &DescribeTopicPartitionsRequest::default());
        let mut request = message!(DescribeTopicPartitionsRequest, response_partition_limit: 1);
        let mut pages = Vec::new();
        loop {
            let page = self.client.call(0, &request);
            pages.extend(
                page.topics
                    .iter()
                    .map(|topic| topic.name.as_ref().unwrap().to_string()),
            );
            let Some(next) = page.next_cursor else { break };
            request.cursor = Some(message!(
                describe_topic_partitions_request::Cursor,
                topic_name: next.topic_name,
                partition_index: next.partition_index
            ));
        }
        assert_eq!(BTreeSet::from_iter(pages), ["input".to_owned()].into());
    }

    fn produce(&mut self, versions: RangeInclusive<i16>, (topic, id): (&str, Uuid), batch: &Bytes) {
        let partition =
            message!(produce_request::PartitionProduceData, records: Some(batch.clone()));
        let data = message!(
            produce_request::TopicProduceData,
            name: name(topic),
            topic_id: id,
            partition_data: vec![partition]
        );
        self.send(
            versions,
            &message!(ProduceRequest, acks: 1, timeout_ms: 5_000, topic_data: vec![data]),
        );
    }

    fn topic(&mut self, topic: &str, batch: &Bytes) {
        let wanted = message!(metadata_request::MetadataRequestTopic, name: Some(name(topic)));
        self.send(
            4..=13,
            &message!(
                MetadataRequest, topics: Some(vec![wanted]), allow_auto_topic_creation: false
            ),
        );
        let wanted = message!(describe_topic_partitions_request::TopicRequest, name: name(topic));
        self.send(
            0..=0,
            &message!(DescribeTopicPartitionsRequest, topics: vec![wanted]),
        );
        self.send(4..=12, &fetch(topic, Uuid::nil()));
        self.produce(3..=12, (topic, Uuid::nil()), batch);
        self.send(1..=10, &list_offsets(topic, -1));
        let epochs = message!(
            offset_for_leader_epoch_request::OffsetForLeaderTopic,
            topic: name(topic),
            partitions: vec![Default::default()]
        );
        self.send(
            2..=4,
            &message!(OffsetForLeaderEpochRequest, topics: vec![epochs]),
        );
        self.send(2..=9, &commit(GROUPS[0], topic, 0));
        let all = message!(delete_records_request::DeleteRecordsPartition, offset: -1);
        let all = message!(
            delete_records_request::DeleteRecordsTopic, name: name(topic), partitions: vec![all]
        );
        self.send(0..=2, &message!(DeleteRecordsRequest, topics: vec![all]));
        let grown = message!(
            create_partitions_request::CreatePartitionsTopic,
            name: name(topic),
            count: 8,
            assignments: None
        );
        self.send(
            0..=3,
            &message!(CreatePartitionsRequest, topics: vec![grown], timeout_ms: 5_000),
        );
        self.send(
            1..=5,
            &message!(DeleteTopicsRequest, topic_names: vec![name(topic)], timeout_ms: 5_000),
        );
        let deleted = message!(delete_topics_request::DeleteTopicState, name: Some(name(topic)));
        self.send(
            6..=6,
            &message!(DeleteTopicsRequest, topics: vec![deleted], timeout_ms: 5_000),
        );
        let new = message!(
            create_topics_request::CreatableTopic,
            name: name(topic),
            num_partitions: 1,
            replication_factor: 1
        );
        self.send(2..=7, &message!(CreateTopicsRequest, topics: vec![new]));
    }

    fn topic_id(&mut self, id: Uuid, batch: &Bytes) {
        let wanted = message!(metadata_request::MetadataRequestTopic, name: None, topic_id: id);
        self.send(
            12..=13,
            &message!(MetadataRequest, topics: Some(vec![wanted])),
        );
        self.send(13..=18, &fetch("", id));
        self.produce(13..=13, ("", id), batch);
        let wanted = message!(
            share_fetch_request::FetchTopic, topic_id: id, partitions: vec![Default::default()]
        );
        let member = Some(name("AAAAAAAAAAAAAAAAAAAABw"));
        self.send(
            1..=1,
            &message!(
                ShareFetchRequest,
                group_id: Some(name("shared")),
                member_id: member,
                topics: vec![wanted]
            ),
        );
        let deleted = message!(delete_topics_request::DeleteTopicState, topic_id: id);
        self.send(
            6..=6,
            &message!(DeleteTopicsRequest, topics: vec![deleted], timeout_ms: 5_000),
        );
    }

    fn group(&mut self, group: &str) {
        self.send(0..=3, &message!(FindCoordinatorRequest, key: name(group)));
        self.send(
            2..=7,
            &message!(OffsetFetchRequest, group_id: name(group), topics: None),
        );
        let all = message!(
            offset_fetch_request::OffsetFetchRequestGroup, group_id: name(group), topics: None
        );
        self.send(8..=9, &message!(OffsetFetchRequest, groups: vec![all]));
        self.send(
            0..=6,
            &message!(DescribeGroupsRequest, groups: vec![name(group)]),
        );
        self.send(
            0..=1,
            &message!(ConsumerGroupDescribeRequest, group_ids: vec![name(group)]),
        );
        self.send(
            0..=2,
            &message!(DeleteGroupsRequest, groups_names: vec![name(group)]),
        );
        self.send(2..=9, &commit(group, "input", 0));
        self.send(2..=9, &message!(JoinGroupRequest, group_id: name(group)));
        self.send(0..=5, &message!(SyncGroupRequest, group_id: name(group)));
        self.send(0..=4, &message!(HeartbeatRequest, group_id: name(group)));
        self.send(0..=5, &message!(LeaveGroupRequest, group_id: name(group)));
        self.send(
            0..=1,
            &message!(
                ConsumerGroupHeartbeatRequest,
                group_id: name(group),
                member_id: name("m"),
                member_epoch: -1
            ),
        );
        self.send(
            1..=1,
            &message!(
                ShareGroupHeartbeatRequest,
                group_id: name(group),
                member_id: name("m"),
                member_epoch: -1
            ),
        );
    }

    fn transaction(&mut self, producer: ProducerId) {
        let id = || name(TRANSACTION);
        let group = || name(GROUPS[0]);
        let topic = message!(
            add_partitions_to_txn_request::AddPartitionsToTxnTopic,
            name: name("input"),
            partitions: vec![0]
        );
        let add = message!(
            AddPartitionsToTxnRequest,
            v3_and_below_transactional_id: id(),
            v3_and_below_producer_id: producer
        );
        self.send(0..=3, &add.with_v3_and_below_topics(vec![topic]));
        self.send(0..=4, &message!(
            AddOffsetsToTxnRequest, transactional_id: id(), producer_id: producer, group_id: group()
        ));
        self.send(0..=5, &message!(
            TxnOffsetCommitRequest, transactional_id: id(), producer_id: producer, group_id: group()
        ));
        self.send(
            0..=5,
            &message!(EndTxnRequest, transactional_id: id(), producer_id: producer),
        );
        self.send(
            0..=5,
            &message!(
                InitProducerIdRequest, transactional_id: Some(id()), transaction_timeout_ms: 9_000
            ),
        );
    }

    fn cluster(&mut self, producer: ProducerId) {
        self.send(1..=3, &acl((2, "other"), 2));
        let any = message!(
            delete_acls_request::DeleteAclsFilter,
            resource_type_filter: 1,
            pattern_type_filter: 1,
            operation: 1
        );
        let any = any
            .with_permission_type(1)
            .with_resource_name_filter(None)
            .with_principal_filter(None)
            .with_host_filter(None);
        self.send(1..=3, &message!(DeleteAclsRequest, filters: vec![any]));
        self.send(0..=1, &quota("stranger", "consumer_byte_rate", 1.0));
        let user = message!(
            alter_user_scram_credentials_request::ScramCredentialUpsertion,
            name: name("eve"),
            mechanism: 1
        );
        let user = user
            .with_iterations(4_096)
            .with_salt("salt".into())
            .with_salted_password("hash".into());
        self.send(
            0..=0,
            &message!(AlterUserScramCredentialsRequest, upsertions: vec![user]),
        );
        let topic = message!(
            offset_delete_request::OffsetDeleteRequestTopic,
            name: name("orders"),
            partitions: vec![Default::default()]
        );
        self.send(
            0..=0,
            &message!(OffsetDeleteRequest, group_id: name(GROUPS[0]), topics: vec![topic]),
        );
        let topic = message!(
            write_txn_markers_request::WritableTxnMarkerTopic,
            name: name("orders"),
            partition_indexes: vec![0]
        );
        let marker = message!(
            write_txn_markers_request::WritableTxnMarker, producer_id: producer, topics: vec![topic]
        );
        self.send(
            1..=1,
            &message!(WriteTxnMarkersRequest, markers: vec![marker]),
        );
        let topic = message!(
            alter_replica_log_dirs_request::AlterReplicaLogDirTopic,
            name: name("orders"),
            partitions: vec![0]
        );
        let directory =
            message!(alter_replica_log_dirs_request::AlterReplicaLogDir, topics: vec![topic]);
        self.send(
            1..=2,
            &message!(AlterReplicaLogDirsRequest, dirs: vec![directory]),
        );
        let topic = message!(
            describe_producers_request::TopicRequest,
            name: name("orders"),
            partition_indexes: vec![0]
        );
        self.send(
            0..=0,
            &message!(DescribeProducersRequest, topics: vec![topic]),
        );
        self.send(
            0..=0,
            &message!(DescribeTransactionsRequest, transactional_ids: vec![name(TRANSACTION)]),
        );
        self.send(
            1..=1,
            &message!(ShareGroupDescribeRequest, group_ids: vec![name(GROUPS[0])]),
        );
        self.send(
            0..=0,
            &message!(DescribeShareGroupOffsetsRequest, groups: vec![Default::default()]),
        );
        let feature = message!(
            update_features_request::FeatureUpdateKey,
            feature: name("group.version"),
            upgrade_type: 3
        );
        self.send(
            1..=2,
            &message!(UpdateFeaturesRequest, feature_updates: vec![feature]),
        );
        self.send(3..=4, &message!(DescribeLogDirsRequest, topics: None));
        self.send(
            1..=2,
            &message!(ElectLeadersRequest, election_type: 1, topic_partitions: None),
        );
        self.send(0..=0, &UnregisterBrokerRequest::default());
    }
}

/// The namespace at `address` has the topic `input`.
pub(super) fn run(address: &str, known: &Known) {
    let mut sweep = Sweep {
        client: RawClient::connect(address),
        sent: BTreeSet::new(),
        is_denied: false,
    };
    sweep.list();
    for group in &GROUPS {
        sweep.group(group);
    }
    sweep.transaction(known.producer);
    for topic in [
        "orders",
        "__consumer_offsets",
        "__transaction_state",
        "__cluster_metadata",
    ] {
        sweep.is_denied = topic.starts_with("__");
        sweep.topic(topic, &known.batch);
    }
    for id in &known.topic_ids {
        sweep.topic_id(*id, &known.batch);
    }
    sweep.cluster(known.producer);
    for (kind, resource, property) in CONFIGS {
        sweep.is_denied = ![2, 32].contains(&kind) || resource.starts_with("__");
        let emptied = message!(
            alter_configs_request::AlterConfigsResource,
            resource_type: kind,
            resource_name: name(resource)
        );
        sweep.send(
            0..=2,
            &message!(AlterConfigsRequest, resources: vec![emptied]),
        );
        sweep.send(0..=1, &configure((kind, resource, property), "59000"));
    }
    // All other APIs, and those of a later Kafka. With zeros, every list is empty or null, which
    // often means all.
    for (api, version) in (0..100_u8)
        .filter(|api| !sweep.sent.contains(&i16::from(*api)))
        .flat_map(|api| [(api, 0), (api, 1)])
    {
        let response =
            RawClient::connect(address).exchange(&[&[0, api, 0, version][..], &[0; 40]].concat());
        assert!(
            !format!("{response:?}").contains("private"),
            "{api}: {response:?}"
        );
    }
}
