//! What a namespace allows on the existing topics that the user has named.

use std::sync::{Arc, Mutex};

use kafka_protocol::messages::*;
use uuid::Uuid;

use super::namespace::{echoed, forwarded_by, name};
use super::samples::*;
use super::{Connection, Denial, NamespaceSpec, ProxyOwner, ProxyView, decoded, versions};

const CUSTOMERS_ID: Uuid = Uuid::from_u128(7);

#[derive(Debug, Default)]
struct Owner(Mutex<Vec<Denial>>);

impl ProxyOwner for Owner {
    fn denied(&self, denial: &Denial) {
        self.0.lock().unwrap().push(denial.clone());
    }
}

/// Its client has listed all topics, and got the returned names.
fn connection(allows_writes: bool) -> (Connection, Arc<Owner>, Vec<String>) {
    let existing_topics = ["customers", "eu.rates", "__consumer_offsets"]
        .map(Into::into)
        .into();
    let spec = NamespaceSpec {
        existing_topics,
        allows_writes,
        ..NamespaceSpec::with_prefix("t7-")
    };
    let owner = Arc::<Owner>::default();
    let view = ProxyView::new(
        Default::default(),
        Some(spec),
        Some(Arc::clone(&owner) as _),
        true,
    );
    let mut connection = Connection {
        view,
        ..Connection::new()
    };
    let topics = [
        ("t7-orders", Uuid::from_u128(1)),
        ("customers", CUSTOMERS_ID),
        ("customers2", Uuid::from_u128(2)),
    ]
    .map(|(topic, id)| {
        metadata_response::MetadataResponseTopic::default()
            .with_name(Some(name(topic)))
            .with_topic_id(id)
    });
    let frame = connection.exchange(
        12,
        &MetadataRequest::default().with_topics(None),
        &MetadataResponse::default().with_topics(topics.into()),
    );
    let listed = decoded::<MetadataRequest>(&frame, 12)
        .topics
        .into_iter()
        .map(|topic| topic.name.unwrap().to_string())
        .collect();
    (connection, owner, listed)
}

#[test]
fn it_is_listed_and_read_by_its_name_or_id_and_the_group_keeps_the_prefix() {
    let (mut connection, owner, listed) = connection(false);
    assert_eq!(listed, ["orders", "customers"]);
    let topic = fetch_request::FetchTopic::default;
    for (version, topic) in [
        (12, topic().with_topic(name("customers"))),
        (13, topic().with_topic_id(CUSTOMERS_ID)),
    ] {
        let request = FetchRequest::default().with_topics(vec![topic]);
        assert_eq!(forwarded_by(&mut connection, version, &request), request);
    }
    let commit = |group, topics: [&str; 2]| {
        let topics = topics.map(|topic| {
            offset_commit_request::OffsetCommitRequestTopic::default().with_name(name(topic))
        });
        OffsetCommitRequest::default()
            .with_group_id(name(group))
            .with_topics(topics.into())
    };
    let forwarded = forwarded_by(
        &mut connection,
        8,
        &commit("customers", ["customers", "customers2"]),
    );
    assert_eq!(
        forwarded,
        commit("t7-customers", ["customers", "t7-customers2"])
    );
    assert_eq!(*owner.0.lock().unwrap(), []);
}

#[test]
fn it_is_written_only_with_permission_in_every_version() {
    for allows_writes in [false, true] {
        for version in versions::<ProduceRequest>() {
            let (mut connection, owner, _) = connection(allows_writes);
            let mut request = ProduceRequest::request(version);
            request.topic_data.truncate(1);
            let topic = &mut request.topic_data[0];
            if version < 13 {
                topic.name = name("customers");
            } else {
                topic.topic_id = CUSTOMERS_ID;
            }
            let forwarded = forwarded_by(&mut connection, version, &request);
            assert_eq!(
                forwarded.topic_data == request.topic_data,
                allows_writes,
                "version {version}"
            );
            assert_eq!(
                *owner.0.lock().unwrap() == [Denial::Write("customers".into())],
                !allows_writes
            );
        }
        let topics = vec![
            add_partitions_to_txn_request::AddPartitionsToTxnTopic::default()
                .with_name(name("customers")),
        ];
        let request = AddPartitionsToTxnRequest::default().with_v3_and_below_topics(topics.clone());
        assert_eq!(
            forwarded_by(&mut connection(allows_writes).0, 3, &request).v3_and_below_topics
                == topics,
            allows_writes
        );
    }
}

#[test]
fn it_is_never_deleted_or_changed_and_an_internal_topic_is_not_read() {
    const PLACEHOLDER: &str = "t7-customers(denied)";
    let (mut connection, owner, _) = connection(true);
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name("customers")]);
    let response = echoed(&mut connection, 5, &request, |request| {
        assert_eq!(request.topic_names[0].as_str(), PLACEHOLDER);
        let result = delete_topics_response::DeletableTopicResult::default()
            .with_name(Some(name(PLACEHOLDER)))
            .with_error_code(3);
        DeleteTopicsResponse::default().with_responses(vec![result])
    });
    assert_eq!(
        (
            &response.responses[0].name,
            response.responses[0].error_code
        ),
        (&Some(name("customers")), 29)
    );
    assert_eq!(
        *owner.0.lock().unwrap(),
        [Denial::Change(
            ApiKey::DeleteTopics as i16,
            "customers".into()
        )]
    );

    let request = DeleteTopicsRequest::default().with_topics(vec![
        delete_topics_request::DeleteTopicState::default().with_topic_id(CUSTOMERS_ID),
    ]);
    assert_ne!(
        forwarded_by(&mut connection, 6, &request).topics[0].topic_id,
        CUSTOMERS_ID
    );
    let request = DeleteRecordsRequest::default().with_topics(vec![
        delete_records_request::DeleteRecordsTopic::default().with_name(name("customers")),
    ]);
    assert_eq!(
        forwarded_by(&mut connection, 2, &request).topics[0]
            .name
            .as_str(),
        PLACEHOLDER
    );
    let topic =
        create_partitions_request::CreatePartitionsTopic::default().with_name(name("customers"));
    assert_eq!(
        forwarded_by(
            &mut connection,
            3,
            &CreatePartitionsRequest::default().with_topics(vec![topic])
        )
        .topics[0]
            .name
            .as_str(),
        PLACEHOLDER
    );
    let resource = alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(name("customers"));
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(
        forwarded_by(&mut connection, 2, &request).resources[0]
            .resource_name
            .as_str(),
        PLACEHOLDER
    );
    let request = FetchRequest::default().with_topics(vec![
        fetch_request::FetchTopic::default().with_topic(name("__consumer_offsets")),
    ]);
    assert_eq!(
        forwarded_by(&mut connection, 12, &request).topics[0]
            .topic
            .as_str(),
        "t7-(denied-0"
    );
}

#[test]
fn a_pattern_gets_the_existing_topics_that_it_matches() {
    for (pattern, expected) in [
        ("cust", "t7-(?:cust)"),
        ("^cust.*", "t7-(?:(?:)cust.*)|customers"),
        ("a|eu.*", r"t7-(?:a|eu.*)|eu\.rates"),
    ] {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_subscribed_topic_regex(Some(name(pattern)));
        assert_eq!(
            forwarded_by(&mut connection(false).0, 1, &request).subscribed_topic_regex,
            Some(name(expected))
        );
    }
}
