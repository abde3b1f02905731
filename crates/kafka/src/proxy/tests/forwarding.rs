//! Without faults: what is observed, what is rewritten, and what passes untouched.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::*;

use super::samples::*;
use super::{
    Body, Connection, Content, LISTENER, PartitionLeader, Produce, assert_violation, contains,
    decoded, partition, versions,
};
use crate::wire::frame::with_length;

#[track_caller]
fn assert_passes(connection: &mut Connection, request: &Bytes, response: &Bytes) {
    let sent = connection.send(request).unwrap().unwrap();
    let received = connection.receive(Some(response.clone())).unwrap().unwrap();
    assert_eq!(
        (sent.as_ptr_range(), received.as_ptr_range()),
        (request.as_ptr_range(), response.as_ptr_range())
    );
}

fn passed<R: Sample>(version: i16) -> Connection {
    let mut connection = Connection::with(None);
    assert_passes(
        &mut connection,
        &request_frame(7, version, &R::request(version)),
        &response_frame(7, version, &R::response(version)),
    );
    connection
}

/// The only partition of the last response is the sample's, and has no error. Returns its offset
/// and records.
fn result(connection: &Connection) -> (Option<i64>, u64) {
    let [only] = connection.partitions() else {
        panic!("{:?}", connection.replies)
    };
    assert_eq!(
        (&only.partition, only.error, only.hint),
        (&partition(&TOPIC.into(), 0), None, None)
    );
    (only.offset, only.records)
}

#[test]
fn produce_is_observed_by_topic_name_and_not_copied() {
    for version in versions::<ProduceRequest>() {
        let connection = passed::<ProduceRequest>(version);
        let Body::Produce(Produce {
            acks: -1, batches, ..
        }) = &connection.calls[0].body
        else {
            panic!("{:?}", connection.calls)
        };
        let seen: Vec<_> = batches
            .iter()
            .map(|(partition, batch)| {
                (
                    partition.clone(),
                    batch.records,
                    batch.bytes,
                    batch.timestamp_ms,
                )
            })
            .collect();
        assert_eq!(
            seen,
            [(partition(&TOPIC.into(), 0), 3, batch().len(), 1_700)]
        );
        assert_eq!(result(&connection), (Some(42), 0));
    }
}

#[test]
fn fetch_is_observed_by_topic_name_and_not_copied() {
    for version in versions::<FetchRequest>() {
        let connection = passed::<FetchRequest>(version);
        let Body::Fetch(fetch) = &connection.calls[0].body else {
            panic!("{:?}", connection.calls)
        };
        assert_eq!(fetch.offsets, [(partition(&TOPIC.into(), 0), Some(2))]);
        assert_eq!(
            fetch.forgotten,
            Vec::from_iter((version >= 7).then(|| partition(&TOPIC.into(), 1)))
        );
        assert_eq!(
            (fetch.max_wait, fetch.is_incremental),
            (Duration::from_millis(500), version >= 7)
        );
        assert_eq!(result(&connection), (Some(3), 3));
    }
}

#[test]
fn an_unknown_topic_id_stands_for_the_name() {
    let mut connection = Connection::new();
    connection.sample::<ProduceRequest>(13);
    assert_eq!(
        connection.partitions()[0].partition,
        partition(&TOPIC_ID.to_string().as_str().into(), 0)
    );
}

#[test]
fn commits_and_committed_offsets_are_observed() {
    let mut by_id = Connection::with(None);
    assert_passes(
        &mut by_id,
        &commit_by_id(),
        &response_frame(7, 10, &OffsetCommitRequest::response(10)),
    );
    for connection in versions::<OffsetCommitRequest>()
        .map(passed::<OffsetCommitRequest>)
        .chain([by_id])
    {
        assert!(matches!(
            &connection.calls[0].body,
            Body::Commit(commit) if commit.offsets == [(partition(&TOPIC.into(), 0), 42)]
        ));
        assert_eq!(result(&connection), (None, 0));
    }
    for version in versions::<OffsetFetchRequest>() {
        assert_eq!(
            result(&passed::<OffsetFetchRequest>(version)),
            (Some(42), 0)
        );
    }
}

#[test]
fn a_commit_with_binary_metadata_is_forwarded() {
    let mut request = request_frame(7, 7, &OffsetCommitRequest::request(7)).to_vec();
    *request.last_mut().unwrap() = 0xff;
    assert_passes(
        &mut Connection::new(),
        &request.into(),
        &response_frame(7, 7, &OffsetCommitRequest::response(7)),
    );
}

#[test]
fn an_assignment_ends_a_rebalance() {
    assert!(matches!(
        passed::<JoinGroupRequest>(9).replies[0].content,
        Content::Joined { .. }
    ));
    assert!(matches!(
        passed::<SyncGroupRequest>(5).replies[0].content,
        Content::Assigned(Some(_))
    ));
    let mut connection = passed::<ConsumerGroupHeartbeatRequest>(1);
    let assigned =
        ConsumerGroupHeartbeatResponse::default().with_assignment(Some(Default::default()));
    connection.exchange(1, &ConsumerGroupHeartbeatRequest::default(), &assigned);
    assert!(matches!(
        [
            &connection.replies[0].content,
            &connection.replies[1].content
        ],
        [Content::Other, Content::Assigned(None)]
    ));
}

#[test]
fn every_broker_address_becomes_a_listener() {
    macro_rules! check {
        ($request:ty, $versions:expr, $response:expr, |$got:ident| $entry:expr) => {
            for version in $versions {
                let frame = Connection::with(None).exchange(
                    version,
                    &<$request>::request(version),
                    &$response(version),
                );
                assert!(
                    !contains(&frame, HOST),
                    "{} {version}",
                    stringify!($request)
                );
                let $got = decoded::<$request>(&frame, version);
                assert_eq!(
                    ($entry.host.as_str(), $entry.port),
                    ("127.0.0.1", LISTENER + 2),
                    "{} {version}",
                    stringify!($request)
                );
            }
        };
        ($request:ty, |$got:ident| $entry:expr) => {
            check!(
                $request,
                versions::<$request>(),
                <$request>::response,
                |$got| $entry
            )
        };
    }
    check!(MetadataRequest, |got| got.brokers[1]);
    check!(DescribeClusterRequest, |got| got.brokers[0]);
    check!(ShareFetchRequest, |got| got.node_endpoints[0]);
    check!(ShareAcknowledgeRequest, |got| got.node_endpoints[0]);
    check!(
        FindCoordinatorRequest,
        0..4,
        FindCoordinatorRequest::response,
        |got| got
    );
    check!(
        FindCoordinatorRequest,
        versions::<FindCoordinatorRequest>().skip(4),
        FindCoordinatorRequest::response,
        |got| got.coordinators[0]
    );
    check!(
        ProduceRequest,
        10..=*versions::<ProduceRequest>().end(),
        produce_hint,
        |got| got.node_endpoints[0]
    );
    check!(
        FetchRequest,
        16..=*versions::<FetchRequest>().end(),
        fetch_hint,
        |got| got.node_endpoints[0]
    );
}

#[test]
fn metadata_changes_only_in_its_addresses() {
    for version in versions::<MetadataRequest>() {
        let mut connection = Connection::new();
        assert_eq!(
            connection.sample::<MetadataRequest>(version).topics,
            MetadataRequest::response(version).topics
        );
        assert!(matches!(connection.calls[0].body, Body::Metadata(Some(1))));
        let Content::Metadata(topics) = &connection.replies[0].content else {
            panic!("{:?}", connection.replies)
        };
        assert_eq!(
            topics[0].leaders[0].1,
            PartitionLeader::from_wire(1, if version >= 7 { EPOCH } else { -1 })
        );
    }
}

#[test]
fn a_request_for_all_topics_is_recognised() {
    for (version, topics, named) in [
        (0, Some(vec![]), None),
        (1, Some(vec![]), Some(0)),
        (1, None, None),
        (12, None, None),
    ] {
        let mut connection = Connection::new();
        connection
            .send(&request_frame(
                7,
                version,
                &MetadataRequest::default().with_topics(topics),
            ))
            .unwrap();
        assert!(
            matches!(connection.calls[0].body, Body::Metadata(seen) if seen == named),
            "{version}: {:?}",
            connection.calls
        );
    }
}

#[test]
fn responses_without_a_broker_address_are_not_rewritten() {
    let controllers = DescribeClusterRequest::response(1).with_endpoint_type(2);
    assert_passes(
        &mut Connection::new(),
        &request_frame(7, 1, &DescribeClusterRequest::default()),
        &response_frame(7, 1, &controllers),
    );
    for (version, response) in [
        (3, FindCoordinatorResponse::default().with_error_code(15)),
        (4, FindCoordinatorResponse::default()),
    ] {
        let request = request_frame(7, version, &FindCoordinatorRequest::default());
        assert_passes(
            &mut Connection::new(),
            &request,
            &response_frame(7, version, &response),
        );
    }
}

#[test]
fn a_response_is_not_delivered_without_its_listeners() {
    let mut connection = Connection {
        can_listen: false,
        ..Connection::new()
    };
    connection
        .send(&request_frame(7, 12, &MetadataRequest::request(12)))
        .unwrap();
    let received = connection.receive(Some(response_frame(7, 12, &MetadataRequest::response(12))));
    assert_violation(received, "the proxy cannot listen for broker 1: no ports");
}

#[test]
fn only_versions_with_addresses_are_capped() {
    let produce = *versions::<ProduceRequest>().end();
    let metadata = *versions::<MetadataRequest>().end();
    for version in versions::<ApiVersionsRequest>() {
        let mut connection = Connection::new();
        let offered = connection.sample::<ApiVersionsRequest>(version).api_keys;
        let offered: Vec<_> = offered
            .iter()
            .map(|api| (api.api_key, api.max_version))
            .collect();
        assert_eq!(offered, [(0, produce), (1, 12), (11, 99), (999, 99)]);
        assert!(matches!(
            &connection.replies[0].content,
            Content::Capped(capped) if *capped == [(0, 99, produce), (3, 99, metadata)]
        ));
        let software = (version >= 3).then(|| ("sarama".to_owned(), "1.2".to_owned()));
        assert!(matches!(&connection.calls[0].body, Body::ApiVersions(seen) if *seen == software));
    }
    assert_violation(
        Connection::new().send(&raw_request(3, metadata + 1, &[])),
        "the proxy offers versions up to",
    );
}

#[test]
fn an_unsupported_api_versions_request_gets_an_error_of_version_zero() {
    let mut connection = Connection::new();
    assert_eq!(connection.send(&raw_request(18, 99, b"anything")), Ok(None));
    let frame = connection.receive(None).unwrap().unwrap();
    let response = decoded::<ApiVersionsRequest>(&frame, 0);
    assert_eq!(
        (response.error_code, response.api_keys[0].max_version),
        (35, *versions::<ApiVersionsRequest>().end())
    );
    // An older broker's identical response is forwarded.
    assert_passes(
        &mut connection,
        &request_frame(7, 4, &ApiVersionsRequest::request(4)),
        &frame,
    );
}

#[test]
fn unknown_apis_and_versions_pass_and_are_observed() {
    let mut connection = Connection::new();
    let rows = [(999, 0), (2, 3), (11, 99), (0, 2), (1, 3), (8, 99)];
    for (api, version) in rows {
        assert_passes(
            &mut connection,
            &raw_request(api, version, b"anything"),
            &with_length(b"\0\0\0\x07anything"),
        );
    }
    assert_eq!(
        connection
            .calls
            .iter()
            .map(|call| (call.api, call.version))
            .collect::<Vec<_>>(),
        rows
    );
    assert_eq!(
        connection
            .calls
            .iter()
            .filter_map(|call| call.client_id.as_deref())
            .collect::<Vec<_>>(),
        ["app"]
    );
    assert_eq!(connection.replies.len(), rows.len());
}

#[test]
fn produce_without_acks_awaits_no_response() {
    let unacknowledged =
        |version| request_frame(1, version, &ProduceRequest::request(version).with_acks(0));
    let drop_ack = super::Rule {
        api: Some(0),
        ..super::Rule::always(super::Fault::LoseResponse(Duration::ZERO))
    };
    let mut connection = Connection {
        rules: super::Rules::new(&[drop_ack]),
        ..Connection::new()
    };
    for frame in versions::<ProduceRequest>()
        .map(unacknowledged)
        .chain([raw_request(0, 2, &[0; 10])])
    {
        assert_eq!(connection.send(&frame), Ok(Some(frame)));
        assert_eq!(connection.tap.in_flight().count(), 0);
        assert_eq!(connection.sample::<HeartbeatRequest>(4).error_code, 0);
    }
}

#[test]
fn bare_sasl_tokens_follow_a_handshake_of_version_zero() {
    for (mechanism, version, tokens) in [
        ("PLAIN", 0, 1),
        ("SCRAM-SHA-512", 0, 2),
        ("PLAIN", 1, 0),
        ("GSSAPI", 1, 0),
    ] {
        let mut connection = Connection::new();
        connection.exchange(
            version,
            &SaslHandshakeRequest::default().with_mechanism(mechanism.into()),
            &Default::default(),
        );
        for _ in 0..tokens {
            assert_passes(&mut connection, &with_length(b"\0u\0p"), &with_length(b""));
        }
        assert_eq!(
            connection.sample::<MetadataRequest>(1).brokers[0].port,
            LISTENER + 1
        );
        assert_eq!(connection.calls.len(), 2, "tokens are not observed");
    }
    let kerberos = request_frame(
        7,
        0,
        &SaslHandshakeRequest::default().with_mechanism("GSSAPI".into()),
    );
    assert_violation(
        Connection::new().send(&kerberos),
        "only after a handshake of version 1",
    );
}

#[test]
fn requests_in_flight_are_bounded() {
    let mut connection = Connection::new();
    let accepted = (0..10_000)
        .take_while(|_| {
            !connection.tap.is_full() && connection.send(&raw_request(999, 0, &[])).is_ok()
        })
        .count();
    assert_eq!(
        (accepted, connection.tap.in_flight().count()),
        (4_096, 4_096)
    );
}
