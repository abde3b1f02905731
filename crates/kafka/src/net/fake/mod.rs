//! A scripted cluster of brokers over in-memory pipes, for tests of the driver under tokio's paused
//! clock.
//!
//! All brokers share one [`ClusterState`], which a test can change while the client runs. They
//! respond like real brokers after 10 ms, unless a [`Reaction`] is scripted for the broker and API.
//! Every request is recorded with its time. TCP, TLS, SASL and Fetch are not simulated.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod responses;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use tokio::io::DuplexStream;
use tokio_util::sync::CancellationToken;

use crate::core::config::ProducerConfig;
use crate::net::connector::Connector;
use crate::net::security::HandshakeError;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;
pub use chaos_fake_broker::Reaction;
use chaos_fake_broker::{Call, Hooks, Reply, serve_pipelined};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConnectMode {
    #[default]
    Accept,
    Refuse,
    FailAuth,
    /// Packets are dropped, so the attempt hangs.
    Blackhole,
}

#[derive(Clone, Debug)]
pub(crate) struct ReceivedRequest {
    /// When it was fully received.
    pub(crate) at: Moment,
    pub(crate) node: i32,
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
}

#[derive(Clone, Debug)]
pub(crate) struct FakePartition {
    /// The leader's ID, or -1 if there is none.
    pub(crate) leader: i32,
    pub(crate) epoch: i32,
    /// The values of all appended records in order, whether acknowledged or not.
    pub(crate) log: Vec<Vec<u8>>,
}

#[derive(Clone, Debug)]
pub(crate) struct FakeTopic {
    pub(crate) id: uuid::Uuid,
    /// By partition index.
    pub(crate) partitions: Vec<FakePartition>,
}

#[derive(Debug, Default)]
pub(crate) struct FakeBroker {
    pub(crate) connect_mode: ConnectMode,
    pub(crate) is_listed: bool,
    /// If set, the outdated topics that its Metadata responses contain.
    pub(crate) stale_topics: Option<BTreeMap<String, FakeTopic>>,
    hooks: Hooks,
    /// Cancel to close all its connections.
    pub(crate) shutdown: CancellationToken,
}

#[derive(Debug)]
pub(crate) struct ClusterState {
    /// By node id.
    pub(crate) brokers: BTreeMap<i32, FakeBroker>,
    /// By name.
    pub(crate) topics: BTreeMap<String, FakeTopic>,
    pub(crate) produce_max: i16,
    pub(crate) api_versions_max: i16,
    /// The capacity of each pipe. A value smaller than a frame causes partial writes.
    pub(crate) pipe_bytes: usize,
    /// In order of arrival.
    pub(crate) requests: Vec<ReceivedRequest>,
    pub(crate) attempts: Vec<(Moment, HostPort)>,
    next_producer_id: i64,
}

/// The cluster, shared between clones. It is also the client's connector.
#[derive(Clone, Debug)]
pub struct FakeCluster {
    state: Arc<Mutex<ClusterState>>,
    /// The clock that the client must use too.
    pub clock: Clock,
}

impl FakeCluster {
    /// Creates running brokers 1 to `brokers`, without topics. Call it inside the test's runtime.
    pub fn new(brokers: i32) -> Self {
        let broker = |id| {
            (
                id,
                FakeBroker {
                    is_listed: true,
                    ..FakeBroker::default()
                },
            )
        };
        let state = ClusterState {
            brokers: (1..=brokers).map(broker).collect(),
            topics: BTreeMap::new(),
            produce_max: 12,
            api_versions_max: 4,
            pipe_bytes: 64 * 1024,
            requests: Vec::new(),
            attempts: Vec::new(),
            next_producer_id: 1_000,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            clock: Clock::real(),
        }
    }

    /// The same with the topic `orders`, whose partitions have these leaders.
    pub(crate) fn with_orders(brokers: i32, leaders: &[i32]) -> Self {
        let cluster = Self::new(brokers);
        cluster.add_topic("orders", leaders);
        cluster
    }

    /// Locks the state. Do not hold the guard across an await.
    pub(crate) fn state(&self) -> MutexGuard<'_, ClusterState> {
        self.state.lock().unwrap()
    }

    pub fn address(node: i32) -> HostPort {
        HostPort::new(&format!("broker-{node}"), 9092)
    }

    /// Adds a topic whose partitions are led by these brokers, in epoch 0.
    pub fn add_topic(&self, name: &str, leaders: &[i32]) {
        let mut state = self.state();
        let id = uuid::Uuid::from_u128(1 + state.topics.len() as u128);
        let partitions = leaders
            .iter()
            .map(|leader| FakePartition {
                leader: *leader,
                epoch: 0,
                log: Vec::new(),
            })
            .collect();
        state
            .topics
            .insert(name.to_owned(), FakeTopic { id, partitions });
    }

    pub(crate) fn add_partitions(&self, topic: &str, leaders: &[i32]) {
        let added = leaders.iter().map(|leader| FakePartition {
            leader: *leader,
            epoch: 0,
            log: Vec::new(),
        });
        self.state()
            .topics
            .get_mut(topic)
            .unwrap()
            .partitions
            .extend(added);
    }

    pub(crate) fn elect(&self, topic: &str, partition: usize, leader: i32) {
        let mut state = self.state();
        let partition = &mut state.topics.get_mut(topic).unwrap().partitions[partition];
        partition.leader = leader;
        partition.epoch += 1;
    }

    /// Closes a broker's connections, refuses new ones and removes it from metadata. Leaders do not
    /// change: see [`FakeCluster::elect`].
    pub fn kill(&self, node: i32) {
        let mut state = self.state();
        let broker = state.brokers.get_mut(&node).unwrap();
        broker.connect_mode = ConnectMode::Refuse;
        broker.is_listed = false;
        std::mem::take(&mut broker.shutdown).cancel();
    }

    pub fn restart(&self, node: i32) {
        let mut state = self.state();
        let broker = state.brokers.get_mut(&node).unwrap();
        broker.connect_mode = ConnectMode::Accept;
        broker.is_listed = true;
    }

    pub fn set_connect_mode(&self, node: i32, connect_mode: ConnectMode) {
        self.state().brokers.get_mut(&node).unwrap().connect_mode = connect_mode;
    }

    /// Freezes the topics in this broker's Metadata responses at their current state.
    pub(crate) fn freeze_metadata(&self, node: i32) {
        let mut state = self.state();
        let seen = state.topics.clone();
        state.brokers.get_mut(&node).unwrap().stale_topics = Some(seen);
    }

    /// Queues a reaction for a single request of this API.
    pub fn script(&self, node: i32, api: ApiKey, reaction: Reaction) {
        self.state()
            .brokers
            .get_mut(&node)
            .unwrap()
            .hooks
            .once(api, reaction);
    }

    /// Sets the reaction to every request of this API. `None` restores normal responses.
    pub fn always(&self, node: i32, api: ApiKey, reaction: Option<Reaction>) {
        self.state()
            .brokers
            .get_mut(&node)
            .unwrap()
            .hooks
            .always(api, reaction);
    }

    pub(crate) fn requests(&self, api: ApiKey) -> Vec<ReceivedRequest> {
        self.state()
            .requests
            .iter()
            .filter(|request| request.api == api)
            .cloned()
            .collect()
    }

    /// The values in a partition's log.
    pub(crate) fn log(&self, topic: &str, partition: usize) -> Vec<Vec<u8>> {
        self.state().topics[topic].partitions[partition].log.clone()
    }

    fn reply(&self, node: i32, call: &Call) -> Reply {
        let mut state = self.state();
        state.requests.push(ReceivedRequest {
            at: self.clock.now(),
            node,
            api: call.api,
            version: call.version,
        });
        let reply = match state.brokers.get_mut(&node).unwrap().hooks.take(call.api) {
            Some(reaction) => reaction.apply(call, |call| responses::reply(&mut state, node, call)),
            None => responses::reply(&mut state, node, call),
        };
        reply.after(Duration::from_millis(10))
    }
}

impl Connector for FakeCluster {
    type Stream = DuplexStream;

    fn connect(
        &self,
        address: HostPort,
        _attempt: u32,
    ) -> impl Future<Output = io::Result<DuplexStream>> + Send + 'static {
        let cluster = self.clone();
        async move {
            let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            let (node, connect_mode, shutdown, pipe_bytes) = {
                let mut state = cluster.state();
                state.attempts.push((cluster.clock.now(), address.clone()));
                let node = state
                    .brokers
                    .keys()
                    .copied()
                    .find(|node| Self::address(*node) == address)
                    .ok_or_else(refused)?;
                let broker = &state.brokers[&node];
                (
                    node,
                    broker.connect_mode,
                    broker.shutdown.clone(),
                    state.pipe_bytes,
                )
            };
            match connect_mode {
                ConnectMode::Accept => {
                    let (client, broker) = tokio::io::duplex(pipe_bytes);
                    let serving =
                        serve_pipelined(broker, move |call: Call| cluster.reply(node, &call));
                    tokio::spawn(async move {
                        shutdown
                            .run_until_cancelled(serving)
                            .await
                            .transpose()
                            .unwrap()
                    });
                    Ok(client)
                }
                ConnectMode::Refuse => Err(refused()),
                ConnectMode::FailAuth => Err(io::Error::other(HandshakeError::Denied(
                    "wrong password".to_owned(),
                ))),
                ConnectMode::Blackhole => std::future::pending().await,
            }
        }
    }
}

pub fn config(pairs: &[(&str, &str)]) -> ProducerConfig {
    ProducerConfig::from_properties(
        &pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
    )
    .unwrap()
}
