//! The requests of group members and transactional producers, in every version that the codec can
//! write.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, Request, StrBytes};

use super::samples::*;
use super::{Body, Commit, Connection, Membership, partition, versions};
use crate::wire::error::ErrorCode;
use crate::wire::frame::with_length;
use chaos_common::ids::GroupProtocol;

fn text<T: From<StrBytes>>(text: &'static str) -> T {
    StrBytes::from_static_str(text).into()
}

/// Also sends every shorter form of the request, which must pass as it is.
fn observed<R: Request>(version: i16, request: &R) -> Body {
    let frame = request_frame(7, version, request);
    for end in 17..frame.len() {
        assert!(
            Connection::with(None)
                .send(&with_length(&frame[4..end]))
                .is_ok(),
            "version {version}, {end} bytes"
        );
    }
    let mut connection = Connection::with(None);
    connection.send(&frame).unwrap();
    connection.calls.remove(0).body
}

fn member<R: Request>(version: i16, request: &R) -> Membership {
    let Body::Member(member) = observed(version, request) else {
        panic!("version {version} is not read")
    };
    assert_eq!(
        (&*member.group, &*member.member),
        ("billing", "m-1"),
        "version {version}"
    );
    member
}

fn subscription() -> Bytes {
    let owned = message!(consumer_protocol_subscription::TopicPartition {
        topic: text(TOPIC),
        partitions: vec![0]
    });
    let mut bytes = BytesMut::new();
    bytes.put_i16(1);
    message!(ConsumerProtocolSubscription {
        topics: vec![text(TOPIC)],
        owned_partitions: vec![owned]
    })
    .encode(&mut bytes, 1)
    .unwrap();
    bytes.freeze()
}

#[test]
fn list_offsets_shows_the_partitions_whose_latest_offset_it_asks_for() {
    use kafka_protocol::messages::{ListOffsetsRequest, list_offsets_request};

    let (earliest, latest) = (-2, -1);
    let partitions = [(0, earliest), (1, latest), (2, 1_700_000_000_000)].map(|(index, time)| {
        message!(list_offsets_request::ListOffsetsPartition {
            partition_index: index,
            timestamp: time
        })
    });
    let topic = message!(list_offsets_request::ListOffsetsTopic {
        name: text(TOPIC),
        partitions: partitions.to_vec()
    });
    let request = message!(ListOffsetsRequest {
        topics: vec![topic]
    });
    for version in 1..=9 {
        let Body::ListOffsets(listed) = observed(version, &request) else {
            panic!("version {version} is not read")
        };
        let names = Vec::from_iter(listed.iter().map(ToString::to_string));
        assert_eq!(names, [format!("{TOPIC}/1")], "version {version}");
    }
}

#[test]
fn a_classic_member_shows_its_subscription_and_timeouts() {
    let protocol = message!(join_group_request::JoinGroupRequestProtocol {
        name: text("range"),
        metadata: subscription()
    });
    let join = message!(JoinGroupRequest {
        group_id: text("billing"),
        member_id: text("m-1"),
        session_timeout_ms: 6_000,
        protocol_type: text("consumer"),
        protocols: vec![protocol],
    });
    for version in versions::<JoinGroupRequest>() {
        let member = member(
            version,
            &join
                .clone()
                .with_group_instance_id((version >= 5).then(|| text("static"))),
        );
        assert_eq!(
            (member.topics, member.owned),
            (vec![TOPIC.into()], Some(vec![partition(&TOPIC.into(), 0)]))
        );
        assert_eq!(
            (member.session_timeout, member.is_static),
            (Some(Duration::from_secs(6)), version >= 5)
        );
        assert!(matches!(
            observed(version, &join.clone().with_protocol_type(text("connect"))),
            Body::Other
        ));
    }
    for version in versions::<SyncGroupRequest>() {
        assert!(
            !member(
                version,
                &message!(SyncGroupRequest {
                    group_id: text("billing"),
                    member_id: text("m-1")
                })
            )
            .is_leaving
        );
    }
    for version in versions::<LeaveGroupRequest>() {
        let leave = message!(LeaveGroupRequest {
            group_id: text("billing")
        });
        let members = vec![message!(leave_group_request::MemberIdentity {
            member_id: text("m-1")
        })];
        assert!(
            member(
                version,
                &if version < 3 {
                    leave.with_member_id(text("m-1"))
                } else {
                    leave.with_members(members)
                }
            )
            .is_leaving
        );
    }
}

#[test]
fn heartbeats_show_the_subscription_and_the_owned_partitions() {
    let topics = Some(vec![text(TOPIC)]);
    let owned = message!(consumer_group_heartbeat_request::TopicPartitions {
        topic_id: TOPIC_ID,
        partitions: vec![0]
    });
    for version in versions::<ConsumerGroupHeartbeatRequest>() {
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: text("billing"),
            member_id: text("m-1"),
            member_epoch: 4
        });
        assert_eq!(member(version, &request).owned, None);
        let full = member(
            version,
            &request
                .with_subscribed_topic_names(topics.clone())
                .with_topic_partitions(Some(vec![owned.clone()])),
        );
        assert_eq!(
            (full.epoch, full.topics, full.owned),
            (
                Some(4),
                vec![TOPIC.into()],
                Some(vec![partition(&TOPIC.into(), 0)])
            )
        );
    }
    for version in versions::<ShareGroupHeartbeatRequest>() {
        let request = message!(ShareGroupHeartbeatRequest {
            group_id: text("billing"),
            member_id: text("m-1"),
            member_epoch: -1
        });
        let member = member(
            version,
            &request.with_subscribed_topic_names(topics.clone()),
        );
        assert_eq!(
            (member.protocol, member.is_leaving, member.topics),
            (GroupProtocol::Share, true, vec![TOPIC.into()])
        );
    }
}

#[test]
fn a_transaction_shows_its_id_offsets_and_outcome() {
    for version in versions::<InitProducerIdRequest>() {
        let request = message!(InitProducerIdRequest {
            transactional_id: Some(text("copier")),
            transaction_timeout_ms: 9_000
        });
        assert!(matches!(
            observed(version, &request),
            Body::InitTransactions { id, timeout } if id == "copier" && timeout.as_secs() == 9
        ));
        assert!(matches!(
            observed(version, &request.with_transactional_id(None)),
            Body::Other
        ));
    }
    let entry = message!(txn_offset_commit_request::TxnOffsetCommitRequestPartition {
        committed_offset: 42
    });
    let topics = vec![message!(
        txn_offset_commit_request::TxnOffsetCommitRequestTopic {
            name: text(TOPIC),
            partitions: vec![entry]
        }
    )];
    let request = message!(TxnOffsetCommitRequest {
        transactional_id: text("copier"),
        group_id: text("billing"),
        topics: topics
    });
    let offsets = vec![(partition(&TOPIC.into(), 0), 42)];
    let expected = Commit {
        group: "billing".to_owned(),
        offsets,
        transaction: Some("copier".to_owned()),
    };
    for version in versions::<TxnOffsetCommitRequest>() {
        assert!(
            matches!(observed(version, &request), Body::Commit(commit) if commit == expected),
            "version {version}"
        );
    }
    for (version, committed) in
        versions::<EndTxnRequest>().flat_map(|version| [(version, true), (version, false)])
    {
        let request = message!(EndTxnRequest {
            transactional_id: text("copier"),
            committed: committed
        });
        assert!(matches!(
            observed(version, &request),
            Body::EndTransaction { id, commits } if id == "copier" && commits == committed
        ));
    }
}

#[track_caller]
fn assert_error_is_read<R: Request + Default>(
    versions: impl Iterator<Item = i16>,
    response: &R::Response,
) {
    for version in versions {
        let mut connection = Connection::new();
        connection.exchange(version, &R::default(), response);
        assert_eq!(
            connection.replies[0].error,
            Some(ErrorCode(74)),
            "version {version}"
        );
    }
}

#[test]
fn the_errors_of_responses_that_are_not_decoded_are_counted() {
    macro_rules! in_second_partition {
        ($module:ident: $response:ident, $topic:ident, $partition:ident) => {{
            let partitions = vec![
                $module::$partition::default(),
                message!($module::$partition { error_code: 74 }),
            ];
            message!($response {
                topics: vec![message!($module::$topic {
                    partitions: partitions
                })]
            })
        }};
    }
    let epochs = in_second_partition!(
        offset_for_leader_epoch_response: OffsetForLeaderEpochResponse,
        OffsetForLeaderTopicResult,
        EpochEndOffset
    );
    assert_error_is_read::<OffsetForLeaderEpochRequest>(
        versions::<OffsetForLeaderEpochRequest>(),
        &epochs,
    );
    let offsets = in_second_partition!(
        list_offsets_response: ListOffsetsResponse,
        ListOffsetsTopicResponse,
        ListOffsetsPartitionResponse
    );
    assert_error_is_read::<ListOffsetsRequest>(versions::<ListOffsetsRequest>(), &offsets);
    let commit = in_second_partition!(
        txn_offset_commit_response: TxnOffsetCommitResponse,
        TxnOffsetCommitResponseTopic,
        TxnOffsetCommitResponsePartition
    );
    assert_error_is_read::<TxnOffsetCommitRequest>(versions::<TxnOffsetCommitRequest>(), &commit);
    assert_error_is_read::<AddOffsetsToTxnRequest>(
        versions::<AddOffsetsToTxnRequest>(),
        &message!(AddOffsetsToTxnResponse { error_code: 74 }),
    );
}

/// The codec lacks these versions: OffsetCommit 10, and TxnOffsetCommit 6 of Kafka 4.4.
#[test]
fn the_error_of_a_commit_by_topic_id_is_read() {
    // No tagged fields, the throttle time, one topic with its ID, and one partition with
    // ILLEGAL_GENERATION.
    let response = [
        &[0, 0, 0, 0, 0, 2][..],
        &[7; 16],
        &[2, 0, 0, 0, 3, 0, 22, 0, 0, 0],
    ]
    .concat();
    for (api, version) in [(ApiKey::OffsetCommit, 10), (ApiKey::TxnOffsetCommit, 6)] {
        assert_eq!(
            crate::proxy::coordination::first_error(api as i16, version, response.clone().into()),
            Some(22),
            "{api:?}"
        );
    }
}
