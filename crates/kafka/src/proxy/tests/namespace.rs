//! What the broker and the client see of a namespace.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Request, StrBytes};
use uuid::Uuid;

use super::samples::*;
use super::{
    Body, Connection, Content, Denial, Fault, NamespaceSpec, ProxyOwner, ProxyView, Rule,
    assert_violation, contains, decoded, versions,
};
use crate::proxy::namespace::Namespace;
use crate::proxy::request;
use crate::wire::error::ErrorCode;
use crate::wire::frame::{request_body, with_length};

const PREFIX: &str = "t7-";

#[derive(Debug, Default)]
struct Owner(Mutex<Vec<String>>);

impl ProxyOwner for Owner {
    fn denied(&self, denial: &Denial) {
        let Denial::OutsideNamespace(what) = denial else {
            panic!("{denial:?}")
        };
        self.0.lock().unwrap().push(what.clone());
    }

    fn unauthorized(&self, api: i16, code: ErrorCode) {
        self.0.lock().unwrap().push(format!("{api}: {}", code.0));
    }

    fn will_remove_group_config(&self, group: &str) -> bool {
        self.0.lock().unwrap().push(format!("remove {group}"));
        true
    }
}

fn owned() -> (Connection, Arc<Owner>) {
    let owner = Arc::<Owner>::default();
    let view = ProxyView::new(
        Default::default(),
        Some(NamespaceSpec::with_prefix(PREFIX)),
        Some(Arc::clone(&owner) as _),
        true,
    );
    (
        Connection {
            view,
            ..Connection::new()
        },
        owner,
    )
}

fn connection() -> Connection {
    owned().0
}

pub(super) fn name<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from(text.to_owned()).into()
}

fn forwarded<R: Request>(version: i16, request: &R) -> R {
    forwarded_by(&mut connection(), version, request)
}

pub(super) fn forwarded_by<R: Request>(
    connection: &mut Connection,
    version: i16,
    request: &R,
) -> R {
    let frame = connection
        .send(&request_frame(7, version, request))
        .unwrap()
        .unwrap();
    assert_eq!(
        frame[..4],
        u32::try_from(frame.len() - 4).unwrap().to_be_bytes()
    );
    let mut body = request_body(
        &frame.slice(4..),
        ApiKey::try_from(R::KEY).unwrap(),
        version,
    )
    .unwrap();
    <R as Decodable>::decode(&mut body, version).unwrap()
}

/// `request` builds the request with the names that it is given.
fn renames<R: Request + PartialEq + std::fmt::Debug>(request: impl Fn(i16, &str) -> R) {
    // The length of the second name needs one more byte with the prefix.
    for text in ["a".to_owned(), "x".repeat(125)] {
        for version in versions::<R>() {
            assert_eq!(
                forwarded(version, &request(version, &text)),
                request(version, &format!("{PREFIX}{text}")),
                "version {version}"
            );
        }
    }
}

#[test]
fn the_broker_gets_topics_groups_and_transactional_ids_with_the_prefix() {
    renames(|_, id| {
        HeartbeatRequest::default()
            .with_group_id(name(id))
            .with_member_id(name("member"))
    });
    renames(|_, id| {
        JoinGroupRequest::default()
            .with_group_id(name(id))
            .with_protocol_type(name("consumer"))
    });
    renames(|_, id| SyncGroupRequest::default().with_group_id(name(id)));
    renames(|_, id| LeaveGroupRequest::default().with_group_id(name(id)));
    renames(|_, id| EndTxnRequest::default().with_transactional_id(name(id)));
    renames(|_, id| InitProducerIdRequest::default().with_transactional_id(Some(name(id))));
    renames(|_, id| {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(name(id))
            .with_group_id(name(id))
    });
    renames(|_, id| {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(name(id))
            .with_subscribed_topic_names(Some(vec![name(id)]))
    });
    renames(|version, id| match version {
        ..4 => FindCoordinatorRequest::default().with_key(name(id)),
        _ => FindCoordinatorRequest::default().with_coordinator_keys(vec![name(id), name(id)]),
    });
    renames(|version, topic| {
        let mut request = ProduceRequest::request(version).with_transactional_id(Some(name(topic)));
        request.topic_data.retain(|_| version < 13);
        for data in &mut request.topic_data {
            data.name = name(topic);
        }
        request
    });
    renames(|_, topic| {
        let resource = |kind, id| {
            describe_configs_request::DescribeConfigsResource::default()
                .with_resource_type(kind)
                .with_resource_name(id)
        };
        DescribeConfigsRequest::default()
            .with_resources(vec![resource(2, name(topic)), resource(4, name("1"))])
    });
}

#[test]
fn a_null_name_stays_an_internal_one_is_replaced_and_a_pattern_keeps_its_alternatives_inside() {
    assert_eq!(
        forwarded(
            4,
            &InitProducerIdRequest::default().with_transactional_id(None)
        )
        .transactional_id,
        None
    );
    let request = |topics: [&str; 2]| {
        let topics = topics.map(|topic| {
            metadata_request::MetadataRequestTopic::default().with_name(Some(name(topic)))
        });
        MetadataRequest::default().with_topics(Some(topics.into()))
    };
    assert_eq!(
        forwarded(12, &request(["__consumer_offsets", "__own"])),
        request(["t7-(denied-0", "t7-__own"])
    );
    for (pattern, expected) in [
        (r"^\Qa.^\E.*", r"t7-(?:(?:)a\.\^.*)"),
        ("a)|(.*", "t7-(denied-0"),
        ("a|b", "t7-(?:a|b)"),
        ("^orders.*", "t7-(?:(?:)orders.*)"),
        (r"(^a)|(\Ab)", "t7-(?:((?:)a)|((?:)b))"),
        (r"[^a]\^", r"t7-(?:[^a]\^)"),
        (r"ord[\w-.]+", r"t7-(?:ord[\w\-.]+)"),
        (r"[[:alpha:]-_\p{L}-]", r"t7-(?:[[:alpha:]\-_\p{L}\-])"),
        ("[]a-c-e&&]", r"t7-(?:[\]a-c\-e\&\&])"),
        (r"a{2,}b{,3}\x{4A}", r"t7-(?:a{2,}b\{,3}\x{4A})"),
        // A broker ends the class at the first bracket, so the parenthesis would close the group.
        ("[[a])|(.*]", "t7-(denied-0"),
    ] {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_subscribed_topic_regex(Some(name(pattern)));
        assert_eq!(
            forwarded(1, &request).subscribed_topic_regex,
            Some(name(expected))
        );
    }
}

#[test]
fn the_client_sees_only_its_own_topics_and_the_tracker_sees_the_brokers_names() {
    for version in versions::<MetadataRequest>() {
        let mut response = MetadataRequest::response(version);
        response.topics = ["t7-orders", "t8-orders", "orders", "__consumer_offsets"]
            .map(|topic| response.topics[0].clone().with_name(Some(name(topic))))
            .into();
        let mut connection = connection();
        let frame = connection.exchange(version, &MetadataRequest::default(), &response);
        let seen = decoded::<MetadataRequest>(&frame, version).topics;
        assert_eq!(
            (seen.len(), &seen[0].name, contains(&frame, PREFIX)),
            (1, &Some(name("orders")), false)
        );
        assert!(matches!(
            &connection.replies[0].content,
            Content::Metadata(topics) if topics[0].name.as_str() == "t7-orders"
        ));
    }
}

#[test]
fn a_subscription_reaches_the_tracker_with_the_prefix_and_the_other_members_without_it() {
    let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x06orders\xff\xff\xff\xff");
    let protocol =
        join_group_request::JoinGroupRequestProtocol::default().with_metadata(subscription);
    let request = JoinGroupRequest::default()
        .with_group_id(name("g"))
        .with_protocol_type(name("consumer"))
        .with_protocols(vec![protocol]);
    let mut connection = connection();
    assert!(!contains(
        &connection
            .send(&request_frame(7, 9, &request))
            .unwrap()
            .unwrap(),
        "t7-orders"
    ));
    assert!(matches!(
        &connection.calls[0].body,
        Body::Member(member) if member.group == "t7-g" && member.topics[0].as_str() == "t7-orders"
    ));
}

#[test]
fn an_empty_group_and_one_with_the_name_of_an_internal_topic_get_the_prefix() {
    let request = |groups: [&str; 2]| {
        DeleteGroupsRequest::default().with_groups_names(groups.map(name).into())
    };
    assert_eq!(
        forwarded(2, &request(["", "__consumer_offsets"])),
        request(["t7-", "t7-__consumer_offsets"])
    );
}

/// The client's response, if the broker makes its own from the request that it gets.
pub(super) fn echoed<R: Request>(
    connection: &mut Connection,
    version: i16,
    request: &R,
    broker: impl Fn(R) -> R::Response,
) -> R::Response {
    let response = broker(forwarded_by(connection, version, request));
    decoded::<R>(
        &connection
            .receive(Some(response_frame(7, version, &response)))
            .unwrap()
            .unwrap(),
        version,
    )
}

#[test]
fn a_built_in_client_keeps_its_names_and_no_other_client_of_its_proxy_leaves_the_namespace() {
    let spec = NamespaceSpec {
        is_known_to_clients: true,
        ..NamespaceSpec::with_prefix(PREFIX)
    };
    let mut connection = Connection {
        view: ProxyView::new(Default::default(), Some(spec), None, true),
        ..Connection::new()
    };
    let commit = |group, topic| {
        let topic =
            offset_commit_request::OffsetCommitRequestTopic::default().with_name(name(topic));
        OffsetCommitRequest::default()
            .with_group_id(name(group))
            .with_topics(vec![topic])
    };
    let allowed = commit("t7-billing", "t7-orders");
    for request in [allowed.clone(), commit("billing", "orders")] {
        let response = echoed(&mut connection, 8, &request, |forwarded| {
            assert_eq!(forwarded, allowed);
            let topic = offset_commit_response::OffsetCommitResponseTopic::default()
                .with_name(name("t7-orders"));
            OffsetCommitResponse::default().with_topics(vec![topic])
        });
        assert_eq!(response.topics[0].name.as_str(), "t7-orders");
    }
}

#[test]
fn only_own_topics_and_groups_can_be_reconfigured() {
    let (mut connection, owner) = owned();
    // The last four are a broker, all brokers, a broker's loggers, and client metrics.
    let rows = [
        (2, "a", 0),
        (32, "a", 0),
        (2, "__consumer_offsets", 29),
        (4, "1", 31),
        (4, "", 31),
        (8, "1", 31),
        (16, "a", 31),
    ];
    let resource = incremental_alter_configs_request::AlterConfigsResource::default;
    let resources = rows.map(|(kind, id, _)| {
        resource()
            .with_resource_type(kind)
            .with_resource_name(name(id))
    });
    for version in [0, 1] {
        let request = IncrementalAlterConfigsRequest::default().with_resources(resources.to_vec());
        let response = echoed(&mut connection, version, &request, |request| {
            let results = request.resources.into_iter().map(|resource| {
                assert!(
                    [2, 32].contains(&resource.resource_type)
                        && resource.resource_name.starts_with(PREFIX),
                    "{resource:?}"
                );
                let result =
                    incremental_alter_configs_response::AlterConfigsResourceResponse::default();
                result
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name)
            });
            IncrementalAlterConfigsResponse::default().with_responses(results.collect())
        });
        assert_eq!(
            Vec::from_iter(response.responses.iter().map(|resource| (
                resource.resource_type,
                resource.resource_name.as_str(),
                resource.error_code
            ))),
            rows
        );
    }
    assert_eq!(
        owner.0.lock().unwrap()[..2],
        [
            "remove t7-a",
            "IncrementalAlterConfigs on the internal topic __consumer_offsets"
        ]
    );
}

#[test]
fn only_the_ids_that_a_broker_has_reported_for_own_topics_reach_it() {
    let mut connection = connection();
    let [inside, foreign, repeated] = [1, 2, 3].map(Uuid::from_u128);
    let listed = [
        ("t7-orders", inside, 0),
        ("orders", foreign, 0),
        ("t7-other", repeated, 3),
    ]
    .map(|(topic, id, code)| {
        metadata_response::MetadataResponseTopic::default()
            .with_name(Some(name(topic)))
            .with_topic_id(id)
            .with_error_code(code)
    });
    let by_id = [inside, foreign, repeated].map(|id| {
        metadata_request::MetadataRequestTopic::default()
            .with_name(None)
            .with_topic_id(id)
    });
    let request = MetadataRequest::default().with_topics(Some(by_id.into()));
    let seen = echoed(&mut connection, 12, &request, |_| {
        MetadataResponse::default().with_topics(listed.to_vec())
    })
    .topics;
    assert_eq!((&seen[1].name, seen[1].error_code), (&None, 29));

    let topics = [foreign, inside, repeated]
        .map(|id| fetch_request::FetchTopic::default().with_topic_id(id));
    let fetched = echoed(
        &mut connection,
        13,
        &FetchRequest::default().with_topics(topics.into()),
        |request| {
            let topics = request.topics.iter().map(|topic| {
                assert!(![foreign, repeated].contains(&topic.topic_id));
                fetch_response::FetchableTopicResponse::default()
                    .with_topic_id(topic.topic_id)
                    .with_partitions(vec![Default::default(); 2])
            });
            FetchResponse::default().with_responses(topics.collect())
        },
    );
    let results = Vec::from_iter(
        fetched
            .responses
            .iter()
            .map(|topic| (topic.topic_id, topic.partitions[1].error_code)),
    );
    assert_eq!(results, [(foreign, 29), (inside, 0), (repeated, 29)]);
}

/// The Java client keeps the ID of a topic that has an error.
#[test]
fn an_injected_metadata_error_does_not_make_an_own_id_foreign() {
    let mut connection = connection();
    let id = Uuid::from_u128(1);
    connection
        .rules
        .replace_step_rule(Some(Rule::always(Fault::Error {
            api: 3,
            code: ErrorCode(3),
        })));
    let topic = metadata_response::MetadataResponseTopic::default()
        .with_name(Some(name("t7-orders")))
        .with_topic_id(id);
    let frame = connection.exchange(
        12,
        &MetadataRequest::default().with_topics(None),
        &MetadataResponse::default().with_topics(vec![topic]),
    );
    assert_eq!(
        decoded::<MetadataRequest>(&frame, 12).topics[0].error_code,
        3
    );
    let request = FetchRequest::default()
        .with_topics(vec![fetch_request::FetchTopic::default().with_topic_id(id)]);
    assert_eq!(forwarded_by(&mut connection, 13, &request), request);
}

#[test]
fn every_api_has_an_entry_or_is_one_between_brokers() {
    let absent = Vec::from_iter(
        ApiKey::iter()
            .map(|api| api as i16)
            .filter(|api| Namespace::versions(*api).is_none()),
    );
    assert_eq!(
        absent,
        [
            52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82, 83, 84, 85, 86, 87
        ]
    );
    // Zeros are a valid body: every string, array and list of tagged fields is empty or null.
    for (api, versions) in (0..256)
        .filter(|api| ![17, 18].contains(api))
        .filter_map(|api| Some((api, Namespace::versions(api)?)))
    {
        for version in versions {
            let frame =
                with_length(&[&api.to_be_bytes()[..], &version.to_be_bytes(), &[0; 99]].concat());
            let header = request::header(frame.slice(4..)).unwrap();
            let outcome = connection()
                .view
                .namespace
                .unwrap()
                .request(frame, &header)
                .err();
            assert!(
                outcome.is_none() || api == ApiKey::DescribeTopicPartitions as i16,
                "{api} of version {version}: {outcome:?}"
            );
        }
    }
}

#[test]
fn a_denied_api_gets_an_error_and_a_later_one_is_not_offered() {
    let offer = |api: i16| ApiVersion::default().with_api_key(api).with_max_version(99);
    let response = ApiVersionsResponse::default().with_api_keys([12, 30, 200].map(offer).into());
    let (mut connection, owner) = owned();
    let frame = connection.exchange(3, &ApiVersionsRequest::request(3), &response);
    assert_eq!(
        decoded::<ApiVersionsRequest>(&frame, 3).api_keys,
        [
            offer(12).with_max_version(4),
            offer(30).with_min_version(1).with_max_version(3)
        ]
    );
    let frame = connection.exchange(
        3,
        &CreateAclsRequest::default().with_creations(vec![Default::default(); 2]),
        &Default::default(),
    );
    assert!(
        decoded::<CreateAclsRequest>(&frame, 3)
            .results
            .iter()
            .map(|result| result.error_code)
            .eq([31, 31])
    );
    for [api, version] in [[200, 0], [12, 5]] {
        assert_violation(
            connection.send(&with_length(&[0, api, 0, version, 0, 0, 0, 7, 0, 0])),
            "does not offer it",
        );
    }
    assert_eq!(connection.forwarded, 1);
    assert_eq!(
        *owner.0.lock().unwrap(),
        [
            "CreateAcls",
            "version 0 of unknown(200)",
            "version 5 of Heartbeat"
        ]
    );
}

#[test]
fn no_version_is_offered_that_would_close_the_connection() {
    let all = (0..100).map(|api| ApiVersion::default().with_api_key(api).with_max_version(99));
    let response = ApiVersionsResponse::default().with_api_keys(all.collect());
    let frame = connection().exchange(3, &ApiVersionsRequest::request(3), &response);
    let offers = decoded::<ApiVersionsRequest>(&frame, 3).api_keys;
    for offer in &offers {
        let accepted = Namespace::versions(offer.api_key).unwrap();
        assert!(
            accepted.contains(&offer.min_version) && accepted.contains(&offer.max_version),
            "{offer:?}"
        );
    }
    let lowest = |api| {
        let offer = offers.iter().find(|offer| offer.api_key == api).unwrap();
        offer.min_version
    };
    // Produce, Fetch, CreateTopics, DescribeLogDirs and StreamsGroupHeartbeat.
    assert_eq!([0, 1, 19, 35, 88].map(lowest), [0, 4, 0, 1, 0]);
}

/// kafka-go sends it, and the codec lacks it.
#[test]
fn version_0_of_create_topics_is_renamed() {
    let text = |text: &str| [&[0, text.len() as u8], text.as_bytes()].concat();
    let request = |topic| {
        let header_and_count = [0, 19, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 1];
        // The numbers of partitions, replicas, assignments and properties, and the timeout.
        let rest = [0, 0, 0, 3, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 99];
        with_length(&[&header_and_count[..], &text(topic), &rest].concat())
    };
    let response =
        |topic| with_length(&[&[0, 0, 0, 7, 0, 0, 0, 1][..], &text(topic), &[0, 36]].concat());
    let mut connection = connection();
    assert_eq!(
        connection.send(&request("orders")).unwrap(),
        Some(request("t7-orders"))
    );
    assert_eq!(
        connection.receive(Some(response("t7-orders"))).unwrap(),
        Some(response("orders"))
    );
}

#[test]
fn a_streams_group_is_denied_with_an_error_and_never_reaches_the_broker() {
    let (mut connection, owner) = owned();
    let request = with_length(&[0, 88, 0, 0, 0, 0, 0, 7, 0, 0, 0, 2, b'g']);
    assert_eq!(connection.send(&request).unwrap(), None);
    let response = connection.receive(None).unwrap().unwrap();
    // The correlation ID, no tagged fields, no throttle time, and GROUP_AUTHORIZATION_FAILED.
    assert_eq!(response[4..15], [0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 30]);
    // After the message come five integers, a string, five lists and the tagged fields.
    assert_eq!(response.len(), 15 + usize::from(response[15]) + 5 * 4 + 7);
    assert_eq!(
        *owner.0.lock().unwrap(),
        ["StreamsGroupHeartbeat, the protocol of streams groups (KIP-1071)"]
    );
}

#[test]
fn a_topic_name_is_denied_if_only_the_prefix_makes_it_too_long() {
    // Kafka's limit is 249, and the prefix has 3 characters.
    for (length, is_denied) in [(246, false), (247, true), (249, true), (250, false)] {
        let (mut connection, owner) = owned();
        let topic =
            create_topics_request::CreatableTopic::default().with_name(name(&"a".repeat(length)));
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        let response = echoed(&mut connection, 7, &request, |request| {
            let result = create_topics_response::CreatableTopicResult::default()
                .with_name(request.topics[0].name.clone());
            CreateTopicsResponse::default().with_topics(vec![result])
        });
        let topic = &response.topics[0];
        assert_eq!(
            (topic.name.len(), topic.error_code),
            (length, if is_denied { 29 } else { 0 })
        );
        assert_eq!(owner.0.lock().unwrap().len(), usize::from(is_denied));
    }
}

#[test]
fn a_denied_reassignment_has_an_error_for_each_partition() {
    use alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
    let partition = |(index, replicas)| {
        ReassignablePartition::default()
            .with_partition_index(index)
            .with_replicas(replicas)
    };
    let partitions = [(3, Some(vec![1.into(), 2.into()])), (5, None)]
        .map(partition)
        .into();
    let topics = vec![
        ReassignableTopic::default()
            .with_name(name("orders"))
            .with_partitions(partitions),
    ];
    let request = AlterPartitionReassignmentsRequest::default().with_topics(topics);
    for version in [0, 1] {
        let mut connection = connection();
        let response = decoded::<AlterPartitionReassignmentsRequest>(
            &connection.exchange(version, &request, &Default::default()),
            version,
        );
        let [topic] = &response.responses[..] else {
            panic!("{response:?}")
        };
        assert_eq!(
            (
                response.error_code,
                topic.name.as_str(),
                connection.forwarded
            ),
            (31, "orders", 0)
        );
        assert!(
            topic
                .partitions
                .iter()
                .map(|partition| (partition.partition_index, partition.error_code))
                .eq([(3, 31), (5, 31)])
        );
    }
}

#[test]
fn a_request_after_a_rejected_handshake_is_no_sasl_token() {
    let handshake = SaslHandshakeRequest::default().with_mechanism(name("PLAIN"));
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name("orders")]);
    let mut connection = connection();
    connection.exchange(
        0,
        &handshake,
        &SaslHandshakeResponse::default().with_error_code(34),
    );
    assert_eq!(
        forwarded_by(&mut connection, 5, &request).topic_names,
        [name::<TopicName>("t7-orders")]
    );
    connection.send(&request_frame(8, 0, &handshake)).unwrap();
    assert_violation(
        connection.send(&request_frame(9, 5, &request)),
        "did not wait",
    );
}

#[test]
fn only_a_brokers_own_authorization_error_means_a_missing_acl() {
    let (mut connection, owner) = owned();
    connection.exchange(
        4,
        &HeartbeatRequest::default(),
        &HeartbeatResponse::default().with_error_code(30),
    );
    connection
        .rules
        .replace_step_rule(Some(Rule::always(Fault::Error {
            api: 12,
            code: ErrorCode(30),
        })));
    connection.exchange(
        4,
        &HeartbeatRequest::default(),
        &HeartbeatResponse::default(),
    );
    assert_eq!(*owner.0.lock().unwrap(), ["12: 30"]);
}
