//! An application that leaves an open transaction and a static member behind.
//!
//! The application only writes its bootstrap servers into a file, and the test sends its requests.

use bytes::{Bytes, BytesMut};
use chaos_common::ids::HostPort;
use chaos_kafka::net::rpc::Rpc;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest,
    InitProducerIdResponse, JoinGroupRequest, MetadataRequest, ProduceRequest, TopicName,
    TransactionalId,
};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use super::{Cluster, GROUP, Started, TIMEOUT, connect, until};

const PLAN: &str = r#"name = "p"
phases = { warmup = "0s", steady = "30m", recovery = "0s" }
[[apps]]
name = "app"
security.protocol = "PLAINTEXT"
existing-topics = ["orders"]
command = ["sh", "-c", "echo $KAFKA_BOOTSTRAP_SERVERS >proxy.new; mv proxy.new proxy; exec sleep 120"]
"#;

/// It has the prefix of another run.
const OTHER_ID: &str = "chaos-ffffffffgggggg-writer";
/// Of sessions and transactions. No test waits for that long.
const TIMEOUT_MS: i32 = 900_000;
const TRANSACTION_KEY: i8 = 1;
/// Version 0, without topics and user data.
const SUBSCRIPTION: &[u8] = &[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];

/// A connection to each broker. It sends a request to all of them, until one accepts it.
struct Client(Vec<Rpc>);

impl Client {
    async fn connect(listeners: &[HostPort]) -> Self {
        let mut connections = Vec::new();
        for listener in listeners {
            connections.push(connect(listener).await.unwrap());
        }
        Self(connections)
    }

    /// It aborts the open transaction of that ID.
    async fn init_producer(&mut self, id: &'static str) -> InitProducerIdResponse {
        // This creates the transaction log. Before version 4, the request has one key.
        let find = || FindCoordinatorRequest::default().with_key_type(TRANSACTION_KEY);
        let with_keys = find().with_coordinator_keys(vec![id.into()]);
        if self.0[0].call(&with_keys, TIMEOUT).await.is_err() {
            let with_key = find().with_key(id.into());
            self.0[0].call(&with_key, TIMEOUT).await.unwrap();
        }
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(id.into())))
            .with_transaction_timeout_ms(TIMEOUT_MS);
        let mut response = InitProducerIdResponse::default();
        until("a producer ID", async || {
            for rpc in &mut self.0 {
                response = rpc.call(&request, TIMEOUT).await.unwrap();
                if response.error_code == 0 {
                    return true;
                }
            }
            false
        })
        .await;
        response
    }

    /// Writes one record to the first partition of `orders`.
    async fn begin_transaction(&mut self, id: &'static str) {
        let producer = self.init_producer(id).await;
        let orders = TopicName("orders".into());
        let metadata = MetadataRequest::default().with_topics(Some(vec![
            MetadataRequestTopic::default().with_name(Some(orders.clone())),
        ]));
        let topic_id = self.0[0].call(&metadata, TIMEOUT).await.unwrap().topics[0].topic_id;
        let partition = PartitionProduceData::default().with_records(Some(batch(&producer)));
        let topic = TopicProduceData::default()
            .with_name(orders)
            .with_topic_id(topic_id)
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId(id.into())))
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![topic]);
        until("a write", async || {
            for rpc in &mut self.0 {
                let response = rpc.call(&request, TIMEOUT).await.unwrap();
                if response.responses[0].partition_responses[0].error_code == 0 {
                    return true;
                }
            }
            false
        })
        .await;
    }

    async fn join_as_static_member(&mut self) {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name("range".into())
            .with_metadata(Bytes::from_static(SUBSCRIPTION));
        let request = JoinGroupRequest::default()
            .with_group_id(GroupId(GROUP.into()))
            .with_group_instance_id(Some("instance".into()))
            .with_session_timeout_ms(TIMEOUT_MS)
            .with_rebalance_timeout_ms(TIMEOUT_MS)
            .with_protocol_type("consumer".into())
            .with_protocols(vec![protocol]);
        until("the membership", async || {
            for rpc in &mut self.0 {
                if rpc.call(&request, TIMEOUT).await.unwrap().error_code == 0 {
                    return true;
                }
            }
            false
        })
        .await;
    }

    async fn has_member(&mut self) -> bool {
        let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(GROUP.into())]);
        for rpc in &mut self.0 {
            let response = rpc.call(&request, TIMEOUT).await.unwrap();
            if !response.groups[0].members.is_empty() {
                return true;
            }
        }
        false
    }
}

fn batch(producer: &InitProducerIdResponse) -> Bytes {
    let record = Record {
        transactional: true,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: producer.producer_id.0,
        producer_epoch: producer.producer_epoch,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: 0,
        timestamp: 1,
        key: None,
        value: Some("in a transaction".into()),
        headers: Default::default(),
    };
    let options = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    let mut batch = BytesMut::new();
    RecordBatchEncoder::encode(&mut batch, [&record], &options).unwrap();
    batch.freeze()
}

impl Cluster<'_> {
    /// Returns once the application has an open transaction on `orders`, and a static member.
    pub(crate) async fn start_with_transaction_and_member(&self) -> Started {
        std::fs::write(self.folder.join("leaves.toml"), PLAN).unwrap();
        let file = self.folder.join("proxy");
        let mut run = self.start("run leaves.toml --allow-exec --allow-writes");
        until("the application", async || file.exists() || run.has_ended()).await;
        let servers = std::fs::read_to_string(&file).unwrap_or_else(|_| panic!("{}", run.output()));
        std::fs::remove_file(file).unwrap();
        let mut listeners = Vec::new();
        for server in servers.trim().split(',') {
            let (host, port) = server.rsplit_once(':').unwrap();
            listeners.push(HostPort::new(host, port.parse().unwrap()));
        }
        let mut application = Client::connect(&listeners).await;
        application.begin_transaction("writer").await;
        application.join_as_static_member().await;
        run
    }

    /// The run is interrupted, and then killed. Each time, another client has a member in the group
    /// with the application's name, and begins a transaction right after the application.
    pub(crate) async fn check_transactions_and_members_are_ended(&self) {
        let partition = ("orders".to_owned(), 0);
        let mut other = Client::connect(self.listeners).await;
        other.join_as_static_member().await;
        for signal in ["INT", "KILL"] {
            let before = self.observe().await;
            let first_offset = before.offsets.stable[&partition];
            let held_at = async || self.observe().await.offsets.held.get(&partition).copied();
            let mut run = self.start_with_transaction_and_member().await;
            other.begin_transaction(OTHER_ID).await;
            run.signal(signal);
            if signal == "INT" {
                run.assert_end(Some(130), "").await;
            } else {
                run.assert_end(None, "").await;
                self.start("clean --dry-run")
                    .assert_end(Some(0), "would abort 1 transaction")
                    .await;
                assert_eq!(held_at().await, Some(first_offset));
                self.start("clean")
                    .assert_end(Some(0), "aborting 1 transaction")
                    .await;
            }
            assert_eq!(held_at().await, Some(first_offset + 1), "{signal}");
            assert_eq!(self.observe().await.offsets.groups, before.offsets.groups);
            assert!(other.has_member().await, "{signal}");
            other.init_producer(OTHER_ID).await;
            self.until_restored(&before).await;
        }
    }
}
