//! Applications that use the names of the user's topic and group.
//!
//! The application only writes its bootstrap servers into a file, and the test sends its requests.

use bytes::{Bytes, BytesMut};
use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;
use chaos_kafka::admin::Traffic;
use chaos_kafka::net::rpc::Rpc;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    DeleteGroupsRequest, DeleteTopicsRequest, GroupId, MetadataRequest, OffsetCommitRequest,
    ProduceRequest, TopicName,
};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use super::{Cluster, GROUP, Started, TIMEOUT, dry, query, until};

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

const SCRIPT: &str = "echo $KAFKA_BOOTSTRAP_SERVERS >proxy.new; mv proxy.new proxy; exec sleep 600";

/// In each, the run has a topic `orders` of its own.
const COMMANDS: [&str; 6] = [
    "run own.toml --allow-exec",
    "run own.toml --allow-exec --allow-writes",
    "compare own.toml --allow-exec --vary phases.steady=1m,2m --repeat 1",
    "capacity own.toml --allow-exec --from 1 --to 2",
    "suite --faults kill --security PLAINTEXT --feed orders {faults} -- {script}",
    "hunt --security PLAINTEXT --feed orders -- {script}",
];

fn orders() -> TopicName {
    TopicName("orders".into())
}

pub(super) fn one_record(value: Bytes) -> ProduceRequest {
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        // None, so that retention keeps it.
        timestamp: -1,
        key: None,
        value: Some(value),
        headers: Default::default(),
    };
    let mut batch = BytesMut::new();
    RecordBatchEncoder::encode(
        &mut batch,
        [&record],
        &RecordEncodeOptions {
            version: 2,
            compression: Compression::None,
        },
    )
    .unwrap();
    let partition = PartitionProduceData::default().with_records(Some(batch.freeze()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![partition]);
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

pub(super) fn one_commit() -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(7);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(orders())
        .with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(GroupId(GROUP.into()))
        .with_topics(vec![topic])
}

/// A client behind the application's proxy, with a connection to each broker.
struct Client(Vec<Rpc>);

impl Client {
    async fn connect(servers: &str) -> Self {
        let mut connections = Vec::new();
        for server in servers.trim().split(',') {
            let (host, port) = server.rsplit_once(':').unwrap();
            let listener = HostPort::new(host, port.parse().unwrap());
            connections.push(
                Rpc::connect(
                    &listener,
                    &"billing".into(),
                    TIMEOUT,
                    &Clock::real(),
                    &Traffic::default(),
                )
                .await
                .unwrap(),
            );
        }
        Self(connections)
    }

    /// Whether a broker has accepted the record. A denied write ends the run, and with it the
    /// connections.
    async fn write(&mut self) -> bool {
        for rpc in &mut self.0 {
            let topic = MetadataRequestTopic::default().with_name(Some(orders()));
            let metadata = MetadataRequest::default()
                .with_topics(Some(vec![topic]))
                .with_allow_auto_topic_creation(false);
            let Ok(metadata) = rpc.call(&metadata, TIMEOUT).await else {
                continue;
            };
            let mut request = one_record("of the application".into());
            request.topic_data[0].topic_id = metadata.topics[0].topic_id;
            if rpc
                .call(&request, TIMEOUT)
                .await
                .is_ok_and(|response| response.responses[0].partition_responses[0].error_code == 0)
            {
                return true;
            }
        }
        false
    }

    /// Commits until the coordinator accepts it, and then deletes the group.
    async fn commit_and_delete_group(&mut self) {
        let commit = one_commit();
        let delete = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(GROUP.into())]);
        until("a commit", async || {
            for rpc in &mut self.0 {
                if rpc.call(&commit, TIMEOUT).await.unwrap().topics[0].partitions[0].error_code == 0
                {
                    assert_eq!(
                        rpc.call(&delete, TIMEOUT).await.unwrap().results[0].error_code,
                        0
                    );
                    return true;
                }
            }
            false
        })
        .await;
    }

    async fn delete_topic(&mut self) -> i16 {
        let request = DeleteTopicsRequest::default()
            .with_topics(vec![DeleteTopicState::default().with_name(Some(orders()))]);
        self.0[0]
            .call(&request.with_timeout_ms(30_000), TIMEOUT)
            .await
            .unwrap()
            .responses[0]
            .error_code
    }
}

impl Cluster<'_> {
    fn write_plans_with_applications(&self) {
        let head = "name = 'p'\nphases = { warmup = '0s', steady = '1m', recovery = '0s' \
                    }\nexpect = [{ metric = 'records.lost', is = '== 0' }]\n";
        let app = format!(
            "[[apps]]\nname = 'app'\nsecurity.protocol = 'PLAINTEXT'\ncommand = ['sh', '-c', \
             '{SCRIPT}']\n"
        );
        let load = "topic = [{ name = 'orders', partitions = 1, replication = 1 }]\nproducers = \
                    [{ name = 'feed', topics = ['orders'], rate = '1/s' }]\n";
        std::fs::write(self.folder.join("own.toml"), format!("{head}{load}{app}")).unwrap();
        std::fs::write(
            self.folder.join("named.toml"),
            format!("{head}{app}existing-topics = ['orders']\n"),
        )
        .unwrap();
    }

    async fn start_with_client(&self, command: &str) -> (Started, Client) {
        let file = self.folder.join("proxy");
        let mut started = self.start(command);
        until("the application", async || {
            file.exists() || started.has_ended()
        })
        .await;
        let servers = std::fs::read_to_string(&file)
            .unwrap_or_else(|_| panic!("`{command}`\n{}", started.output()));
        std::fs::remove_file(file).unwrap();
        (started, Client::connect(&servers).await)
    }

    /// On all brokers together.
    pub(super) async fn bytes_in_orders(&self) -> i64 {
        let mut bytes = 0;
        for listener in self.listeners {
            let (_, directories) = query(listener).await.unwrap();
            for topic in directories
                .results
                .iter()
                .flat_map(|directory| &directory.topics)
                .filter(|topic| topic.name == orders())
            {
                bytes += topic
                    .partitions
                    .iter()
                    .map(|partition| partition.partition_size)
                    .sum::<i64>();
            }
        }
        bytes
    }

    pub(crate) async fn check_applications_with_the_users_names(&self) {
        self.write_plans_with_applications();
        let before = self.observe().await;
        let bytes = self.bytes_in_orders().await;
        assert!(!before.committed.is_empty());
        for command in COMMANDS.map(|command| command.replace("{script}", SCRIPT)) {
            self.start(&dry(&command))
                .assert_end(Some(0), "It reaches none of yours")
                .await;
            let (mut started, mut client) = self.start_with_client(&command).await;
            until("a write", async || client.write().await).await;
            client.commit_and_delete_group().await;
            assert_eq!(
                self.observe().await.committed,
                before.committed,
                "`{command}`"
            );
            started.signal("INT");
            started.assert_end(Some(130), "").await;
            self.until_restored(&before).await;
            assert_eq!(self.bytes_in_orders().await, bytes, "`{command}`");
        }
    }

    /// The brokers do not report their free space, and take a request of any size.
    pub(crate) async fn check_application_that_writes_without_end(&self) {
        const REQUEST_BYTES: usize = 4_000_000;
        self.write_plans_with_applications();
        let before = self.observe().await;
        let (mut started, mut client) = self
            .start_with_client("run own.toml --allow-exec --set phases.steady=1h")
            .await;
        until("a write", async || client.write().await).await;
        let request = one_record(vec![0; REQUEST_BYTES].into());
        let mut written = 0;
        while client.0[0].call(&request, TIMEOUT).await.is_ok() {
            written += REQUEST_BYTES;
            if written > 1_010_000_000 {
                break;
            }
        }
        assert!(
            written >= 1_000_000_000 - REQUEST_BYTES,
            "{written}\n{}",
            started.output()
        );
        started
            .assert_end(Some(3), "its programs have written 1.0 GB")
            .await;
        self.until_restored(&before).await;
    }

    pub(crate) async fn check_applications_with_an_existing_topic(&self) {
        self.write_plans_with_applications();
        let before = self.observe().await;
        let bytes = self.bytes_in_orders().await;
        self.start("run named.toml --dry-run")
            .assert_end(Some(0), "it can read only `orders`")
            .await;
        for allows_writes in [false, true] {
            let command = if allows_writes {
                "run named.toml --allow-exec --allow-writes"
            } else {
                "run named.toml --allow-exec"
            };
            let (mut started, mut client) = self.start_with_client(command).await;
            client.commit_and_delete_group().await;
            assert_eq!(client.delete_topic().await, TOPIC_AUTHORIZATION_FAILED);
            let is_written = client.write().await;
            if allows_writes {
                started.signal("INT");
                started
                    .assert_end(Some(130), "DeleteTopics on the existing topic")
                    .await;
            } else {
                started.assert_end(Some(2), "add --allow-writes").await;
            }
            self.until_restored(&before).await;
            assert_eq!(
                (is_written, self.bytes_in_orders().await > bytes),
                (allows_writes, allows_writes)
            );
        }
    }
}
