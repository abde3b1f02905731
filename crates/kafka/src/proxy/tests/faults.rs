//! What the client and the broker get under each fault.

use std::time::Duration;

use kafka_protocol::messages::*;
use rand::SeedableRng;
use rand_chacha::ChaCha12Rng;

use super::samples::*;
use super::{
    CloseReason, Connection, Content, Fault, LISTENER, PartitionLeader, Rule, Rules, contains,
    decoded, versions,
};
use crate::proxy::errors::{error_apis, errors_of};
use crate::wire::error::ErrorCode;
use crate::wire::frame::{correlation_id_of, with_length};
use crate::wire::log::next_batch;
use crate::wire::names::{api_key, api_name, api_names, error_named, error_names};

const CODE: ErrorCode = ErrorCode::REQUEST_TIMED_OUT;
const SECOND: Duration = Duration::from_secs(1);

fn error(api: ApiKey, code: ErrorCode) -> Fault {
    Fault::Error {
        api: api as i16,
        code,
    }
}

/// Returns the name of the API.
fn fails<R: Sample>(is_forwarded: bool, code_in: fn(&R::Response) -> i16) -> String {
    let faults = [
        (
            Fault::Error {
                api: R::KEY,
                code: CODE,
            },
            is_forwarded,
        ),
        (
            Fault::ErrorAfter {
                api: R::KEY,
                code: CODE,
            },
            true,
        ),
    ];
    // Only brokers send the later versions of AddPartitionsToTxn.
    let of_clients = versions::<R>()
        .filter(|version| R::KEY != ApiKey::AddPartitionsToTxn as i16 || *version <= 3);
    for (version, (fault, is_forwarded)) in
        of_clients.flat_map(|version| faults.map(|fault| (version, fault)))
    {
        let mut connection = Connection::with(fault);
        let frame = connection.exchange(version, &R::request(version), &R::response(version));
        let observed = match &connection.replies[0].content {
            Content::Partitions(partitions) if !partitions.is_empty() => partitions[0]
                .error
                .filter(|_| partitions[0].offset.is_none()),
            Content::Metadata(topics) => topics[0].error.filter(|_| topics[0].leaders.is_empty()),
            _ => connection.replies[0].error,
        };
        let row = format!("{} {version}", api_name(R::KEY));
        assert_eq!(
            (code_in(&decoded::<R>(&frame, version)), observed),
            (CODE.0, Some(CODE)),
            "{row}"
        );
        assert_eq!(
            (connection.forwarded, connection.injected.len()),
            (usize::from(is_forwarded), 1),
            "{row}"
        );
        assert!(
            !contains(&frame, HOST) && !contains(&frame, "value"),
            "{row}"
        );
    }
    api_name(R::KEY)
}

#[test]
fn an_error_reaches_the_client_and_a_change_reaches_the_broker_only_if_that_is_wanted() {
    let tested = [
        fails::<ProduceRequest>(false, |got| {
            got.responses[0].partition_responses[0].error_code
        }),
        fails::<FetchRequest>(true, |got| got.responses[0].partitions[0].error_code),
        fails::<MetadataRequest>(true, |got| got.topics[0].error_code),
        fails::<ListOffsetsRequest>(true, |got| got.topics[0].partitions[0].error_code),
        fails::<OffsetForLeaderEpochRequest>(true, |got| got.topics[0].partitions[0].error_code),
        fails::<FindCoordinatorRequest>(true, |got| {
            got.coordinators
                .first()
                .map_or(got.error_code, |coordinator| coordinator.error_code)
        }),
        fails::<OffsetCommitRequest>(false, |got| got.topics[0].partitions[0].error_code),
        fails::<OffsetFetchRequest>(true, |got| {
            let of_partition = got
                .topics
                .first()
                .map(|topic| topic.partitions[0].error_code);
            of_partition
                .or(got.groups.first().map(|group| group.error_code))
                .unwrap_or(got.error_code)
        }),
        fails::<JoinGroupRequest>(false, |got| got.error_code),
        fails::<SyncGroupRequest>(false, |got| got.error_code),
        fails::<HeartbeatRequest>(false, |got| got.error_code),
        fails::<LeaveGroupRequest>(false, |got| got.error_code),
        fails::<ConsumerGroupHeartbeatRequest>(false, |got| got.error_code),
        fails::<ShareGroupHeartbeatRequest>(false, |got| got.error_code),
        fails::<ShareFetchRequest>(false, |got| got.error_code),
        fails::<ShareAcknowledgeRequest>(false, |got| got.error_code),
        fails::<InitProducerIdRequest>(false, |got| got.error_code),
        fails::<AddPartitionsToTxnRequest>(false, |got| {
            got.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        }),
        fails::<AddOffsetsToTxnRequest>(false, |got| got.error_code),
        fails::<TxnOffsetCommitRequest>(false, |got| got.topics[0].partitions[0].error_code),
        fails::<EndTxnRequest>(false, |got| got.error_code),
        fails::<CreateTopicsRequest>(false, |got| got.topics[0].error_code),
    ];
    assert_eq!(tested[..], Vec::from_iter(error_apis()));
}

#[test]
fn the_table_of_errors_has_kafkas_names_once_for_each_api() {
    for api in error_apis() {
        let names: std::collections::BTreeSet<_> = errors_of(api)
            .iter()
            .map(|error| error_named(error.name).unwrap().name())
            .collect();
        assert_eq!(names.len(), errors_of(api).len(), "{api}");
        assert!(
            errors_of(api)
                .iter()
                .all(|error| names.contains(error.name)),
            "{api}"
        );
    }
}

#[test]
fn a_commit_by_topic_id_fails_by_topic_id() {
    let mut connection = Connection::with(error(ApiKey::OffsetCommit, CODE));
    assert_eq!(connection.send(&commit_by_id()), Ok(None));
    let topic =
        &decoded::<OffsetCommitRequest>(&connection.receive(None).unwrap().unwrap(), 10).topics[0];
    assert_eq!(
        (topic.topic_id, topic.partitions[0].error_code),
        (TOPIC_ID, CODE.0)
    );
}

#[test]
fn a_transactional_commit_by_topic_id_fails_by_topic_id() {
    // Header tags; the transactional and group IDs; producer ID and epoch; generation, member and
    // instance ID.
    let head = [&b"\0\x02t\x02g"[..], &[0; 10], b"\0\0\0\x01\x02m\0"].concat();
    // Partition 3, its offset, leader epoch and metadata; the tags of the partition, the topic and
    // the request.
    let topics = [
        &[2][..],
        TOPIC_ID.as_bytes(),
        &[2, 0, 0, 0, 3],
        &[0; 12],
        &[0, 0, 0, 0],
    ]
    .concat();
    let mut connection = Connection::with(error(ApiKey::TxnOffsetCommit, CODE));
    assert_eq!(
        connection.send(&raw_request(
            ApiKey::TxnOffsetCommit as i16,
            6,
            &[head, topics].concat()
        )),
        Ok(None)
    );
    let expected = [
        &[0, 0, 0, 7, 0, 0, 0, 0, 0, 2][..],
        TOPIC_ID.as_bytes(),
        &[2, 0, 0, 0, 3, 0, 7, 0, 0, 0],
    ]
    .concat();
    assert_eq!(connection.receive(None), Ok(Some(with_length(&expected))));
}

#[test]
fn errors_of_partitions_fail_the_partitions() {
    let got = Connection::with(error(ApiKey::Metadata, ErrorCode::LEADER_NOT_AVAILABLE))
        .sample::<MetadataRequest>(12);
    assert_eq!(
        (
            got.topics[0].error_code,
            got.topics[0].partitions[0].error_code,
            got.topics[0].partitions[0].leader_id.0
        ),
        (0, 5, -1)
    );
    let unstable = || {
        Connection::with(error(
            ApiKey::OffsetFetch,
            error_named("UNSTABLE_OFFSET_COMMIT").unwrap(),
        ))
    };
    let got = unstable().sample::<OffsetFetchRequest>(7);
    assert_eq!(
        (
            got.error_code,
            got.topics[0].partitions[0].error_code,
            got.topics[0].partitions[0].committed_offset
        ),
        (0, 88, -1)
    );
    let got = &unstable().sample::<OffsetFetchRequest>(9).groups[0];
    assert_eq!(
        (
            got.error_code,
            got.topics[0].partitions[0].error_code,
            got.topics[0].partitions[0].committed_offset
        ),
        (0, 88, -1)
    );
}

#[test]
fn an_idle_incremental_fetch_gets_the_error_for_the_partitions_that_it_names() {
    for version in [11, 16] {
        let mut connection = Connection::with(error(ApiKey::Fetch, CODE));
        let frame = connection.exchange(
            version,
            &FetchRequest::request(version),
            &FetchResponse::default(),
        );
        assert_eq!(
            decoded::<FetchRequest>(&frame, version),
            Connection::with(error(ApiKey::Fetch, CODE)).sample::<FetchRequest>(version)
        );
        assert_eq!(connection.partitions()[0].error, Some(CODE));
    }
}

#[test]
fn an_error_of_a_whole_request_is_injected_only_where_the_version_has_a_field_for_it() {
    for version in versions::<FetchRequest>() {
        let mut connection = Connection::with(error(
            ApiKey::Fetch,
            error_named("FETCH_SESSION_ID_NOT_FOUND").unwrap(),
        ));
        let expected = if version >= 7 {
            FetchResponse::default().with_error_code(70)
        } else {
            FetchRequest::response(version)
        };
        assert_eq!(
            (
                connection.sample::<FetchRequest>(version),
                connection.injected.len()
            ),
            (expected, usize::from(version >= 7))
        );
    }
    for (version, code, codes_of_topics) in [(12, 0, vec![0]), (13, 129, vec![])] {
        let got = Connection::with(error(ApiKey::Metadata, ErrorCode::REBOOTSTRAP_REQUIRED))
            .sample::<MetadataRequest>(version);
        assert_eq!(
            (
                got.error_code,
                got.topics.iter().map(|topic| topic.error_code).collect()
            ),
            (code, codes_of_topics)
        );
    }
}

#[test]
fn a_local_response_waits_for_earlier_ones() {
    let mut connection = Connection::with(error(ApiKey::Produce, CODE));
    connection
        .send(&request_frame(1, 4, &HeartbeatRequest::default()))
        .unwrap();
    connection
        .send(&request_frame(2, 9, &ProduceRequest::request(9)))
        .unwrap();
    connection
        .send(&request_frame(3, 4, &HeartbeatRequest::default()))
        .unwrap();
    assert_eq!(connection.receive(None), Ok(None));
    let mut arrived = [1, 3]
        .map(|id| response_frame(id, 4, &HeartbeatResponse::default()))
        .into_iter();
    let received = std::iter::from_fn(|| {
        connection
            .in_context(|tap, context| tap.next_response(|| arrived.next(), context))
            .unwrap()
    });
    assert_eq!(
        received
            .map(|frame| correlation_id_of(&frame[4..]).unwrap())
            .collect::<Vec<_>>(),
        [1, 2, 3]
    );
}

#[test]
fn a_dropped_acknowledgement_closes_the_connection_after_the_broker_has_responded() {
    for version in versions::<ProduceRequest>() {
        let mut connection = Connection::with(Fault::LoseResponse(Duration::ZERO));
        assert!(
            connection
                .send(&request_frame(
                    7,
                    version,
                    &ProduceRequest::request(version)
                ))
                .unwrap()
                .is_some()
        );
        assert_eq!(connection.receive(None), Ok(None));
        assert_eq!(
            connection.receive(Some(response_frame(
                7,
                version,
                &ProduceRequest::response(version)
            ))),
            Err(CloseReason::Injected)
        );
        assert_eq!(
            (
                connection.tap.in_flight().count(),
                connection.replies.len(),
                connection.injected.len()
            ),
            (1, 0, 1)
        );
    }
}

#[test]
fn a_delay_holds_back_responses_of_its_api() {
    for [request, response] in exchanges() {
        let api = i16::from_be_bytes([request[4], request[5]]);
        let mut connection = Connection::with(Fault::Delay { api, delay: SECOND });
        let due = connection.now + SECOND;
        assert!(connection.send(&request).unwrap().is_some());
        assert_eq!(
            (
                connection.receive(Some(response)),
                connection.tap.next_at(connection.now)
            ),
            (Ok(None), Some(due))
        );
        connection.now.0 = due.0 - 1;
        assert_eq!(connection.receive(None), Ok(None));
        connection.now = due;
        assert!(connection.receive(None).unwrap().is_some());
        assert_eq!(
            (connection.tap.next_at(due), connection.injected),
            (None, vec![SECOND])
        );
    }
    for (api, delay) in [
        (ApiKey::Produce, SECOND),
        (ApiKey::Heartbeat, Duration::ZERO),
    ] {
        assert_eq!(
            Connection::with(Fault::Delay {
                api: api as i16,
                delay
            })
            .sample::<HeartbeatRequest>(4)
            .error_code,
            0
        );
    }
}

#[test]
fn a_throttle_is_announced_and_mutes_the_connection() {
    fn check<R: Sample>(time_in: fn(R::Response) -> i32) {
        for version in versions::<R>() {
            let mut connection = Connection::with(Fault::Throttle(SECOND));
            assert_eq!(time_in(connection.sample::<R>(version)), 1_000);
            assert_eq!(connection.replies[0].throttle_ms, Some(1_000));
            assert_eq!(
                (connection.tap.next_at(connection.now), connection.injected),
                (Some(connection.now + SECOND), vec![SECOND])
            );
        }
    }
    check::<ProduceRequest>(|got| got.throttle_time_ms);
    check::<FetchRequest>(|got| got.throttle_time_ms);
}

#[test]
fn a_throttled_fetch_has_no_records_and_the_next_one_has() {
    for version in versions::<FetchRequest>() {
        let mut connection = Connection::with(Fault::Throttle(SECOND));
        assert_eq!(connection.sample::<FetchRequest>(version).responses, []);
        connection.now = connection.now + SECOND;
        assert_eq!(
            connection.sample::<FetchRequest>(version),
            Connection::with(None).sample::<FetchRequest>(version)
        );
    }
}

#[test]
fn stale_metadata_keeps_the_old_brokers_and_leaders_until_the_fault_ends() {
    for version in versions::<MetadataRequest>() {
        let mut moved = MetadataRequest::response(version);
        moved.brokers.remove(0);
        let partitions = &mut moved.topics[0].partitions;
        partitions[0].leader_id.0 = 2;
        partitions.push(partitions[0].clone().with_partition_index(1));
        let mut connection = Connection::with(Fault::StaleMetadata);
        let stale = connection.exchange(version, &MetadataRequest::request(version), &moved);
        assert_eq!(
            decoded::<MetadataRequest>(&stale, version),
            Connection::new().sample::<MetadataRequest>(version)
        );
        connection.rules = Rules::default();
        let fresh = connection.exchange(version, &MetadataRequest::request(version), &moved);
        assert_eq!(
            decoded::<MetadataRequest>(&fresh, version).topics,
            moved.topics
        );
    }
}

#[test]
fn stale_metadata_keeps_a_partition_without_a_leader() {
    let mut connection = Connection::new();
    let mut leaderless = MetadataRequest::response(12);
    leaderless.topics[0].partitions[0] = message!(metadata_response::MetadataResponsePartition {
        error_code: 5,
        leader_id: BrokerId(-1)
    });
    connection.exchange(12, &MetadataRequest::request(12), &leaderless);
    connection.rules = Rules::new(&[Rule::always(Fault::StaleMetadata)]);
    assert_eq!(
        connection.sample::<MetadataRequest>(12).topics,
        leaderless.topics
    );
}

#[test]
fn stale_metadata_hides_leader_hints_and_their_addresses() {
    for (fault, hint) in [
        (None, Some(PartitionLeader::from_wire(2, EPOCH + 1))),
        (Some(Fault::StaleMetadata), None),
    ] {
        for version in 10..=*versions::<ProduceRequest>().end() {
            let mut connection = Connection::with(fault);
            let frame = connection.exchange(
                version,
                &ProduceRequest::request(version),
                &produce_hint(version),
            );
            let got = &decoded::<ProduceRequest>(&frame, version).responses[0].partition_responses
                [0]
            .current_leader;
            assert_eq!(
                (got.leader_id.0, got.leader_epoch),
                hint.unwrap_or_default().to_wire()
            );
            assert_eq!(
                (
                    connection.partitions()[0].hint,
                    contains(&frame, "127.0.0.1")
                ),
                (hint, hint.is_some())
            );
        }
        for version in 12..=*versions::<FetchRequest>().end() {
            let mut connection = Connection::with(fault);
            let frame = connection.exchange(
                version,
                &FetchRequest::request(version),
                &fetch_hint(version),
            );
            let got =
                &decoded::<FetchRequest>(&frame, version).responses[0].partitions[0].current_leader;
            assert_eq!(
                (got.leader_id.0, got.leader_epoch),
                hint.unwrap_or_default().to_wire()
            );
            assert_eq!(
                (
                    connection.partitions()[0].hint,
                    contains(&frame, "127.0.0.1")
                ),
                (hint, hint.is_some() && version >= 16)
            );
        }
    }
}

#[test]
fn a_wrong_hint_names_the_listener_of_another_broker() {
    for version in versions::<ProduceRequest>() {
        let mut connection = Connection::with(Fault::WrongLeaderHint);
        let ports: Vec<_> = connection
            .sample::<ProduceRequest>(version)
            .node_endpoints
            .iter()
            .map(|endpoint| endpoint.port)
            .collect();
        let partition = &connection.partitions()[0];
        let has_hint = version >= 10;
        assert_eq!(
            (partition.error, partition.hint),
            (
                Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                has_hint.then(|| PartitionLeader::from_wire(2, EPOCH))
            )
        );
        assert_eq!(
            (ports, connection.forwarded),
            (Vec::from_iter(has_hint.then_some(LISTENER + 2)), 0)
        );
    }
}

#[test]
fn only_records_that_the_owner_allows_are_rejected_for_good() {
    #[derive(Debug)]
    struct Allows(bool);
    impl crate::proxy::model::ProxyOwner for Allows {
        fn may_reject(
            &self,
            _: &chaos_common::ids::TopicName,
            _: &crate::wire::log::RecordEntry<'_>,
        ) -> bool {
            self.0
        }
    }
    for version in versions::<ProduceRequest>() {
        for (is_allowed, error, forwarded) in
            [(true, Some(ErrorCode::INVALID_RECORD), 0), (false, None, 1)]
        {
            let mut connection = Connection::with(Fault::Reject);
            connection.view.owner = Some(std::sync::Arc::new(Allows(is_allowed)));
            connection.sample::<ProduceRequest>(version);
            assert_eq!(
                (connection.partitions()[0].error, connection.forwarded),
                (error, forwarded)
            );
        }
    }
}

#[test]
fn a_corrupt_batch_differs_in_one_byte_and_fails_its_checksum() {
    let log =
        |mut response: FetchResponse| response.responses[0].partitions[0].records.take().unwrap();
    for version in versions::<FetchRequest>() {
        let mut connection = Connection::with(Fault::CorruptFetch);
        let mut corrupt = log(connection.sample::<FetchRequest>(version));
        let mut intact = log(FetchRequest::response(version));
        assert_eq!(
            corrupt
                .iter()
                .zip(&intact)
                .filter(|(corrupt, intact)| corrupt != intact)
                .count(),
            1
        );
        assert!(next_batch(&mut intact).is_ok() && next_batch(&mut corrupt).is_err());
        connection.exchange(
            version,
            &FetchRequest::request(version),
            &FetchResponse::default(),
        );
        assert_eq!(
            connection.injected.len(),
            1,
            "an empty response has nothing to corrupt"
        );
    }
}

#[test]
fn new_addresses_hit_no_request() {
    let mut connection = Connection::with(Fault::NewAddresses);
    for [request, response] in exchanges() {
        assert!(
            connection.send(&request).unwrap().is_some()
                && connection.receive(Some(response)).unwrap().is_some()
        );
    }
    assert_eq!(connection.injected, [Duration::ZERO; 0]);
}

#[test]
fn the_seed_decides_which_requests_are_hit() {
    let hits = |seed, share| {
        let rules = Rules::new(&[Rule {
            share,
            ..Rule::always(error(ApiKey::Heartbeat, CODE))
        }]);
        let mut connection = Connection {
            rules,
            rng: ChaCha12Rng::seed_from_u64(seed),
            ..Connection::new()
        };
        (0..400)
            .filter(|_| connection.sample::<HeartbeatRequest>(4).error_code != 0)
            .collect::<Vec<_>>()
    };
    assert_eq!(hits(1, 0.25), hits(1, 0.25));
    assert_ne!(hits(1, 0.25), hits(2, 0.25));
    assert!((70..130).contains(&hits(1, 0.25).len()));
    assert_eq!((hits(1, 0.0).len(), hits(1, 1.0).len()), (0, 400));
}

#[test]
fn apis_and_errors_are_found_by_name() {
    assert_eq!(
        (
            api_key("joingroup"),
            api_key("Join"),
            api_name(999).as_str()
        ),
        (Some(11), None, "unknown(999)")
    );
    assert_eq!(
        (error_named("request_timed_out"), error_named("NONE")),
        (Some(CODE), None)
    );
    assert!(api_names().len() > 70 && api_names().iter().all(|name| api_key(name).is_some()));
    assert_eq!(
        error_names()[..2],
        ["UNKNOWN_SERVER_ERROR", "OFFSET_OUT_OF_RANGE"]
    );
    assert_eq!(
        error_names()
            .iter()
            .filter(|name| *name == "UNKNOWN_SERVER_ERROR")
            .count(),
        1
    );
}

#[test]
fn rejected_records_are_recognised_when_they_are_sent_again() {
    // After a timeout they may be in the log, and a retry does not help a record that is too large.
    for (code, expected, must_resend) in [
        (ErrorCode::KAFKA_STORAGE_ERROR, true, true),
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, true, false),
        (ErrorCode::REQUEST_TIMED_OUT, false, false),
        (ErrorCode::UNKNOWN_SERVER_ERROR, false, false),
        (ErrorCode::MESSAGE_TOO_LARGE, true, false),
    ] {
        let mut connection = Connection::with(error(ApiKey::Produce, code));
        connection.sample::<ProduceRequest>(9);
        let mut rejected: Vec<u64> = connection
            .partitions()
            .iter()
            .flat_map(|reply| reply.rejected.clone())
            .collect();
        rejected.dedup();
        assert_eq!(
            (
                !rejected.is_empty(),
                !connection.partitions()[0].to_resend().is_empty()
            ),
            (expected, must_resend),
            "{code}"
        );
        connection.rules.replace_step_rule(None);
        for expected in [rejected, Vec::new()] {
            connection.sample::<ProduceRequest>(9);
            assert!(
                matches!(
                    &connection.calls.last().unwrap().body,
                    crate::proxy::Body::Produce(produce) if produce.resent == expected
                ),
                "{code}"
            );
        }
    }
}

#[test]
fn unanswered_records_are_recognised_when_they_are_sent_again() {
    let mut request = ProduceRequest::request(9);
    let id = kafka_protocol::protocol::StrBytes::from_static_str("id");
    for (transaction, is_recognised) in [(None, true), (Some(id.into()), false)] {
        request.transactional_id = transaction;
        let mut connection = Connection::new();
        connection.send(&request_frame(7, 9, &request)).unwrap();
        let unanswered = connection.tap.unanswered_records(&mut connection.view);
        let mut unanswered = Vec::from_iter(unanswered.into_values().flatten());
        unanswered.dedup();
        assert_eq!(!unanswered.is_empty(), is_recognised);
        connection.send(&request_frame(8, 9, &request)).unwrap();
        assert!(matches!(
            &connection.calls.last().unwrap().body,
            crate::proxy::Body::Produce(produce) if produce.resent == unanswered
        ));
    }
}

#[test]
fn records_that_the_broker_has_written_are_not_rejected_by_an_injected_error() {
    let mut connection = Connection::with(Fault::ErrorAfter {
        api: ApiKey::Produce as i16,
        code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
    });
    connection.sample::<ProduceRequest>(9);
    assert!(
        connection
            .partitions()
            .iter()
            .all(|reply| reply.error.is_some() && reply.rejected.is_empty())
    );
}

#[test]
fn the_message_of_a_rejected_record_precedes_that_of_its_batch() {
    use kafka_protocol::messages::produce_response::BatchIndexAndErrorMessage;
    for (of_record, expected) in [(None, "invalid batch"), (Some("no key"), "no key")] {
        let mut connection = Connection::with(Fault::StaleMetadata);
        let mut response = ProduceRequest::response(9);
        let partition = &mut response.responses[0].partition_responses[0];
        partition.error_code = 87;
        partition.error_message = Some("invalid batch".into());
        partition.record_errors.extend(of_record.map(|text| {
            BatchIndexAndErrorMessage::default().with_batch_index_error_message(Some(text.into()))
        }));
        connection.exchange(9, &ProduceRequest::request(9), &response);
        assert_eq!(
            connection.replies.last().unwrap().messages,
            [(ErrorCode(87), expected.into())]
        );
    }
}
