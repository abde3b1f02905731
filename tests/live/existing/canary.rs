//! A cluster with a user's topics, groups, transactional ID, quota, ACL and configs, none of which
//! a command may change.

use std::collections::BTreeSet;
use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use uuid::Uuid;

use super::project::Project;
use super::raw::{RawClient, message, name};
use super::sweep;
use crate::program::text;
use crate::support::{self, TIMEOUT};

/// The names that a program guesses. Whatever it must not find contains `private`.
pub(super) const GROUPS: [&str; 3] = ["billing", "", "__consumer_offsets"];
pub(super) const TRANSACTION: &str = "billing-tx";

/// The type and name of a resource, and a property that it has.
pub(super) const CONFIGS: [(i8, &str, &str); 6] = [
    (2, "orders", "file.delete.delay.ms"),
    (2, "__consumer_offsets", "file.delete.delay.ms"),
    (4, "0", "log.cleaner.backoff.ms"),
    (4, "", "log.cleaner.backoff.ms"),
    (16, "metrics", "interval.ms"),
    (32, "billing", "consumer.session.timeout.ms"),
];

pub(crate) struct Known {
    pub(super) topic_ids: Vec<Uuid>,
    pub(super) producer: ProducerId,
    pub(super) batch: Bytes,
}

pub(crate) fn configure(
    (kind, resource, property): (i8, &str, &str),
    value: &str,
) -> IncrementalAlterConfigsRequest {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let configs = vec![message!(AlterableConfig, name: name(property), value: Some(name(value)))];
    let resource = message!(
        AlterConfigsResource, resource_type: kind, resource_name: name(resource), configs: configs
    );
    message!(IncrementalAlterConfigsRequest, resources: vec![resource])
}

/// Allows the user `stranger` an operation on the resources of this type and prefix.
pub(crate) fn acl((kind, prefix): (i8, &str), operation: i8) -> CreateAclsRequest {
    let acl = message!(
        create_acls_request::AclCreation,
        resource_type: kind,
        resource_name: name(prefix),
        resource_pattern_type: 4
    );
    let acl = acl
        .with_principal(name("User:stranger"))
        .with_host(name("*"))
        .with_operation(operation)
        .with_permission_type(3);
    message!(CreateAclsRequest, creations: vec![acl])
}

pub(crate) fn quota(user: &str, key: &str, value: f64) -> AlterClientQuotasRequest {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    let entity = message!(EntityData, entity_type: name("user"), entity_name: Some(name(user)));
    let change = message!(OpData, key: name(key), value: value);
    message!(
        AlterClientQuotasRequest,
        entries: vec![message!(EntryData, entity: vec![entity], ops: vec![change])]
    )
}

pub(super) fn commit(group: &str, topic: &str, offset: i64) -> OffsetCommitRequest {
    use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let metadata = (offset > 0).then(|| name("private"));
    let partition = message!(
        OffsetCommitRequestPartition, committed_offset: offset, committed_metadata: metadata
    );
    let topic = message!(OffsetCommitRequestTopic, name: name(topic), partitions: vec![partition]);
    message!(OffsetCommitRequest, group_id: name(group), topics: vec![topic])
}

pub(super) fn fetch(topic: &str, id: Uuid) -> FetchRequest {
    let partition = message!(fetch_request::FetchPartition, partition_max_bytes: 1 << 20);
    message!(
        FetchRequest,
        topics: vec![
            message!(
                fetch_request::FetchTopic,
                topic: name(topic),
                topic_id: id,
                partitions: vec![partition]
            )
        ]
    )
}

pub(super) fn list_offsets(topic: &str, timestamp: i64) -> ListOffsetsRequest {
    let partition = message!(list_offsets_request::ListOffsetsPartition, timestamp: timestamp);
    let topic = message!(
        list_offsets_request::ListOffsetsTopic, name: name(topic), partitions: vec![partition]
    );
    message!(ListOffsetsRequest, replica_id: (-1).into(), topics: vec![topic])
}

impl Project {
    /// Repeats a request, on each node in turn, until a response has no error.
    pub(crate) async fn succeed<R: Request<Response: Debug>>(
        &self,
        version: i16,
        request: &R,
    ) -> R::Response {
        let servers = self.all("OPEN");
        let mut servers = servers.split(',').cycle();
        let is_good = |response: &R::Response| {
            format!("{response:?}")
                .split("error_code: ")
                .skip(1)
                .all(|code| code.starts_with('0'))
        };
        let response = support::eventually(
            async || RawClient::connect(servers.next().unwrap()).call(version, request),
            is_good,
        )
        .await;
        assert!(is_good(&response), "{response:?}");
        response
    }

    pub(crate) async fn populate(&self) -> Known {
        let topic = message!(
            create_topics_request::CreatableTopic, name: name("private"), num_partitions: 1
        );
        let replicas = self.all("OPEN").split(',').count() as i16;
        self.succeed(
            7,
            &message!(CreateTopicsRequest, topics: vec![topic.with_replication_factor(replicas)]),
        )
        .await;
        for key_type in [0, 1] {
            self.succeed(
                3,
                &message!(FindCoordinatorRequest, key: name(TRANSACTION), key_type: key_type),
            )
            .await;
        }
        self.succeed(1, &configure((2, "private", "cleanup.policy"), "compact"))
            .await;
        for resource in CONFIGS {
            self.succeed(1, &configure(resource, "51000")).await;
        }
        self.succeed(3, &acl((2, "private"), 3)).await;
        self.succeed(1, &quota("private", "consumer_byte_rate", 1e6))
            .await;
        // A broker applies the metadata log in order, so it has all the above once it has the
        // quota.
        support::eventually(
            async || {
                self.succeed(1, &DescribeClientQuotasRequest::default())
                    .await
                    .entries
                    .unwrap()
            },
            |all| !all.is_empty(),
        )
        .await;
        let writer: BaseProducer = ClientConfig::new()
            .set("bootstrap.servers", self.all("OPEN"))
            .create()
            .unwrap();
        writer
            .send(BaseRecord::to("orders").key("k").payload("private"))
            .unwrap();
        writer.flush(TIMEOUT).unwrap();
        for group in GROUPS.iter().chain(&["private"]) {
            self.succeed(9, &commit(group, "orders", 1)).await;
        }
        let start = message!(
            InitProducerIdRequest,
            transactional_id: Some(name(TRANSACTION)),
            transaction_timeout_ms: 60_000
        );
        Known {
            topic_ids: self
                .succeed(12, &message!(MetadataRequest, topics: None))
                .await
                .topics
                .iter()
                .map(|topic| topic.topic_id)
                .collect(),
            producer: self.succeed(4, &start).await.producer_id,
            batch: self
                .succeed(10, &fetch("orders", Uuid::nil()))
                .await
                .responses[0]
                .partitions[0]
                .records
                .clone()
                .unwrap(),
        }
    }

    /// [`Self::state`], and everything that `populate` has made.
    pub(crate) async fn whole_state(&self) -> BTreeSet<String> {
        let mut state = self.state().await;
        let mut add = |part: &dyn Debug| _ = state.insert(format!("{part:?}"));
        let topics = self
            .succeed(12, &message!(MetadataRequest, topics: None))
            .await
            .topics;
        for topic in &topics {
            add(&(&topic.name, topic.topic_id, topic.partitions.len()));
        }
        for (kind, resource, _) in CONFIGS {
            let wanted = message!(
                describe_configs_request::DescribeConfigsResource,
                resource_type: kind,
                resource_name: name(resource)
            );
            let found = self.succeed(4, &message!(
                DescribeConfigsRequest, resources: vec![wanted.with_configuration_keys(None)]
            )).await;
            for config in &found.results[0].configs {
                add(&(kind, resource, &config.name, &config.value));
            }
        }
        for listed in self
            .succeed(
                1,
                &message!(ListConfigResourcesRequest, resource_types: vec![16, 32]),
            )
            .await
            .config_resources
        {
            let wanted = message!(
                describe_configs_request::DescribeConfigsResource,
                resource_type: listed.resource_type
            );
            let wanted = wanted
                .with_resource_name(listed.resource_name.clone())
                .with_configuration_keys(None);
            let found = self
                .succeed(
                    4,
                    &message!(DescribeConfigsRequest, resources: vec![wanted]),
                )
                .await;
            // The sources of dynamic properties. A broker can keep listing a group that has none
            // left.
            for config in found.results[0]
                .configs
                .iter()
                .filter(|config| [7, 8].contains(&config.config_source))
            {
                add(&(&listed, config));
            }
        }
        for timestamp in [-2, -1] {
            add(&(
                timestamp,
                self.succeed(1, &list_offsets("orders", timestamp))
                    .await
                    .topics,
            ));
        }
        for group in GROUPS {
            add(&(
                group,
                self.succeed(
                    7,
                    &message!(OffsetFetchRequest, group_id: name(group), topics: None),
                )
                .await,
            ));
        }
        add(&self
            .succeed(
                0,
                &message!(DescribeTransactionsRequest, transactional_ids: vec![name(TRANSACTION)]),
            )
            .await);
        let any = message!(
            DescribeAclsRequest,
            resource_type_filter: 1,
            pattern_type_filter: 1,
            operation: 1,
            permission_type: 1
        );
        add(&self
            .succeed(
                3,
                &any.with_resource_name_filter(None)
                    .with_principal_filter(None)
                    .with_host_filter(None),
            )
            .await);
        add(&self
            .succeed(1, &DescribeClientQuotasRequest::default())
            .await);
        add(&self
            .succeed(0, &DescribeUserScramCredentialsRequest::default())
            .await);
        let versions = message!(
            ApiVersionsRequest,
            client_software_name: name("raw"),
            client_software_version: name("1")
        );
        for feature in &self.succeed(3, &versions).await.finalized_features {
            add(feature);
        }
        state
    }

    pub(crate) async fn assert_whole_state(&self, expected: &BTreeSet<String>, after: &str) {
        let state =
            support::eventually(async || self.whole_state().await, |state| state == expected).await;
        assert!(
            state == *expected,
            "after {after}: {:#?}",
            state.symmetric_difference(expected)
        );
    }

    /// Runs a command whose program only passes on its address, and sends the sweep there. Returns
    /// the command's standard output.
    pub(crate) async fn sweep_under(&self, arguments: &str, known: &Known) -> String {
        const PROGRAM: &str = "trap '' TERM; echo $KAFKA_BOOTSTRAP_SERVERS >new; mv new address; \
                               while [ -e address ]; do sleep 0.1; done";
        let mut running = self.spawn(&format!("{arguments} -- {PROGRAM}"));
        let file = self.folder.path().join("address");
        support::until("the program has started", || file.exists()).await;
        sweep::run(
            std::fs::read_to_string(&file)
                .unwrap()
                .trim()
                .split(',')
                .next()
                .unwrap(),
            known,
        );
        std::fs::remove_file(file).unwrap();
        running.end().1
    }

    #[track_caller]
    pub(crate) fn assert_ends(&self, arguments: &str, code: i32, expected: &str) {
        let output = self.chaos(arguments).output().unwrap();
        let unwrapped = Vec::from_iter(text(&output).split_whitespace()).join(" ");
        assert!(
            output.status.code() == Some(code) && unwrapped.contains(expected),
            "{arguments}: {}: {}",
            output.status,
            text(&output)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hunted_program_that_sends_every_api_changes_nothing_of_the_users() {
    let _turn = support::turn(2).await;
    let project = Project::start(1).await;
    let known = project.populate().await;
    let before = project.whole_state().await;
    let summary = project
        .sweep_under("hunt --security PLAINTEXT --create-topic input", &known)
        .await;
    let (_, warnings) = summary.split_once("\nWarnings\n").expect(&summary);
    let warnings = Vec::from_iter(warnings.split_whitespace()).join(" ");
    for denied in [
        "DeleteTopics on the internal topic __consumer_offsets",
        "Fetch on a topic ID outside",
        "CreateAcls",
        "version 0 of unknown(99)",
    ] {
        assert!(
            warnings.contains(&format!(
                "the namespace denied a request of `app`: {denied}"
            )),
            "{summary}"
        );
    }
    assert!(!summary.contains("ACL is missing"), "{summary}");
    project.assert_whole_state(&before, "the hunt").await;

    for (options, code, expected) in [
        ("--topic orders --rate 100", 2, "add --allow-writes"),
        ("--topic none --producers 0", 2, "has no topic `none`"),
        (
            "--rate 1M --size 1MB --for 1h -X topic.retention.ms=86400000",
            3,
            "could fill the disk of broker 0",
        ),
        (
            "--rate 100 -X topic.remote.storage.enable=true",
            3,
            "cannot create the plan's topics",
        ),
    ] {
        for mode in &["--dry-run", "--quiet"] {
            project.assert_ends(&format!("bench {options} {mode}"), code, expected);
        }
    }
    for command in [
        "bench --rate 20k --backlog 10MiB --dry-run",
        "watch --dry-run",
        "hunt --dry-run -- true",
    ] {
        project.assert_ends(command, 0, "cluster 4L6g3nShT-eMCtK--X86sw at");
    }
    let keyless =
        "bench --topic private --allow-writes --rate 100 --for 3s --set phases.warmup=0s --quiet";
    project.assert_ends(
        keyless,
        1,
        "Compacted topic cannot accept message without key",
    );
    project.assert_ends(
        "bench --topic private --allow-writes --records 9 --quiet",
        4,
        "Compacted topic cannot accept message without key",
    );
    project.assert_whole_state(&before, "the benchmarks").await;
}
