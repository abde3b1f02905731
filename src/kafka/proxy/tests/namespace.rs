//! What the broker and the client see of a namespace.

use std::net::Ipv4Addr;

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Request, StrBytes};

use super::samples::*;
use super::{Body, Connection, Content, Namespace, ProxyView, assert_violation, contains, decoded, versions};
use crate::kafka::wire::frame::request_body;

const PREFIX: &str = "t7-";

fn connection() -> Connection {
    Connection { view: ProxyView::new(Ipv4Addr::LOCALHOST, Some(Namespace(PREFIX.to_owned())), true), ..Connection::new() }
}

fn name<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from(text.to_owned()).into()
}

fn forwarded<R: Request>(version: i16, request: &R) -> R {
    let frame = connection().send(&request_frame(7, version, request)).unwrap().unwrap();
    assert_eq!(frame[..4], u32::try_from(frame.len() - 4).unwrap().to_be_bytes());
    let mut body = request_body(&frame.slice(4..), ApiKey::try_from(R::KEY).unwrap(), version).unwrap();
    <R as Decodable>::decode(&mut body, version).unwrap()
}

/// `request` builds the request with the names that it is given.
fn renames<R: Request + PartialEq + std::fmt::Debug>(request: impl Fn(i16, &str) -> R) {
    // The length of the second name needs one more byte with the prefix.
    for text in ["a".to_owned(), "x".repeat(125)] {
        for version in versions::<R>() {
            assert_eq!(forwarded(version, &request(version, &text)), request(version, &format!("{PREFIX}{text}")), "version {version}");
        }
    }
}

#[test]
fn the_broker_gets_topics_groups_and_transactional_ids_with_the_prefix() {
    renames(|_, id| HeartbeatRequest::default().with_group_id(name(id)).with_member_id(name("member")));
    renames(|_, id| JoinGroupRequest::default().with_group_id(name(id)).with_protocol_type(name("consumer")));
    renames(|_, id| SyncGroupRequest::default().with_group_id(name(id)));
    renames(|_, id| LeaveGroupRequest::default().with_group_id(name(id)));
    renames(|_, id| EndTxnRequest::default().with_transactional_id(name(id)));
    renames(|_, id| InitProducerIdRequest::default().with_transactional_id(Some(name(id))));
    renames(|_, id| AddOffsetsToTxnRequest::default().with_transactional_id(name(id)).with_group_id(name(id)));
    renames(|_, id| ConsumerGroupHeartbeatRequest::default().with_group_id(name(id)).with_subscribed_topic_names(Some(vec![name(id)])));
    renames(|version, id| match version {
        ..4 => FindCoordinatorRequest::default().with_key(name(id)),
        _ => FindCoordinatorRequest::default().with_coordinator_keys(vec![name(id), name(id)]),
    });
    renames(|version, topic| {
        let mut request = ProduceRequest::request(version).with_transactional_id(Some(name(topic)));
        request.topic_data.iter_mut().filter(|_| version < 13).for_each(|data| data.name = name(topic));
        request
    });
    renames(|_, topic| {
        let resource =
            |kind, id| describe_configs_request::DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(id);
        DescribeConfigsRequest::default().with_resources(vec![resource(2, name(topic)), resource(4, name("1"))])
    });
}

#[test]
fn null_and_internal_names_stay_and_a_pattern_keeps_its_alternatives_inside() {
    assert_eq!(forwarded(4, &InitProducerIdRequest::default().with_transactional_id(None)).transactional_id, None);
    let request = |topics: [&str; 2]| {
        let topics = topics.map(|topic| metadata_request::MetadataRequestTopic::default().with_name(Some(name(topic))));
        MetadataRequest::default().with_topics(Some(topics.into()))
    };
    assert_eq!(forwarded(12, &request(["__consumer_offsets", "__own"])), request(["__consumer_offsets", "t7-__own"]));
    for (pattern, expected) in [
        ("a|b", "t7-(?:a|b)"),
        ("^orders.*", "t7-(?:(?:)orders.*)"),
        (r"(^a)|(\Ab)", "t7-(?:((?:)a)|((?:)b))"),
        (r"[^a]\^", r"t7-(?:[^a]\^)"),
    ] {
        let request = ConsumerGroupHeartbeatRequest::default().with_subscribed_topic_regex(Some(name(pattern)));
        assert_eq!(forwarded(1, &request).subscribed_topic_regex, Some(name(expected)));
    }
}

#[test]
fn the_client_sees_only_its_own_topics_and_the_tracker_sees_the_brokers_names() {
    for version in versions::<MetadataRequest>() {
        let mut response = MetadataRequest::response(version);
        response.topics = ["t7-orders", "t8-orders", "orders"].map(|topic| response.topics[0].clone().with_name(Some(name(topic)))).into();
        let mut connection = connection();
        let frame = connection.exchange(version, &MetadataRequest::default(), &response);
        let seen = decoded::<MetadataRequest>(&frame, version).topics;
        assert_eq!((seen.len(), &seen[0].name, contains(&frame, PREFIX)), (1, &Some(name("orders")), false));
        assert!(matches!(&connection.replies[0].content, Content::Metadata(topics) if topics[0].name.as_str() == "t7-orders"));
    }
}

#[test]
fn a_subscription_reaches_the_tracker_with_the_prefix_and_the_other_members_without_it() {
    let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x06orders\xff\xff\xff\xff");
    let protocol = join_group_request::JoinGroupRequestProtocol::default().with_metadata(subscription);
    let request = JoinGroupRequest::default().with_group_id(name("g")).with_protocol_type(name("consumer")).with_protocols(vec![protocol]);
    let mut connection = connection();
    assert!(!contains(&connection.send(&request_frame(7, 9, &request)).unwrap().unwrap(), "t7-orders"));
    assert!(matches!(&connection.calls[0].body, Body::Member(one) if one.group == "t7-g" && one.topics[0].as_str() == "t7-orders"));
}

#[test]
fn only_topics_and_groups_can_be_reconfigured() {
    let request = |kind, id| {
        let resource = incremental_alter_configs_request::AlterConfigsResource::default().with_resource_type(kind);
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_resource_name(name(id))])
    };
    assert_eq!([2, 32].map(|kind| forwarded(1, &request(kind, "a"))), [2, 32].map(|kind| request(kind, "t7-a")));
    // A broker, all brokers, a broker's loggers, and client metrics.
    for (kind, id) in [(4, "1"), (4, ""), (8, "1"), (16, "a")] {
        let frame = request_frame(7, 1, &request(kind, id));
        assert_violation(connection().send(&frame), "does not offer changes to brokers");
        Connection::new().send(&frame).unwrap();
    }
}

#[test]
fn an_api_that_could_leave_the_namespace_is_neither_offered_nor_forwarded() {
    let offer = |api: ApiKey| ApiVersion::default().with_api_key(api as i16).with_max_version(99);
    let response = ApiVersionsResponse::default().with_api_keys(vec![offer(ApiKey::Heartbeat), offer(ApiKey::OffsetDelete)]);
    let frame = connection().exchange(3, &ApiVersionsRequest::request(3), &response);
    assert_eq!(decoded::<ApiVersionsRequest>(&frame, 3).api_keys, [offer(ApiKey::Heartbeat).with_max_version(4)]);
    assert_violation(connection().send(&request_frame(7, 0, &OffsetDeleteRequest::default())), "does not offer it");
}
