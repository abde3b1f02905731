//! A cluster of fake brokers on loopback listeners, for testing fault injection.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::BoxFuture;

use chaos_cluster::proxy::ProxiedBroker;
use chaos_cluster::runtime::{Capability, Deployment, Operation};
use chaos_cluster::{
    Cluster, ClusterError, GuestHost, Limits, LinkProxy, Node, NodeState, NodeUsage, Replacement,
    RunId, SavedLogs, UpOptions, fixtures,
};
use chaos_common::clock::Clock;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::fake::{FakeBroker, Shared, shared};
use chaos_model::ClusterConfig;

/// Combined nodes with ids from 1; node 1 is the active controller.
#[derive(Debug, Default)]
pub struct FakeCluster {
    pub state: Shared,
    pub nodes: Vec<Node>,
    pub unresponsive: Option<BrokerId>,
    up: Mutex<BTreeMap<BrokerId, FakeNode>>,
    /// Nodes that are off the network; their brokers are frozen.
    disconnected: Mutex<BTreeSet<BrokerId>>,
    /// Limits that differ from the defaults.
    limits: Mutex<BTreeMap<BrokerId, Limits>>,
    boot: Duration,
    /// Optional proxy in front of every broker.
    proxy: Option<LinkProxy>,
    /// Cut links, as (sender, receiver).
    cut: Mutex<BTreeSet<(BrokerId, BrokerId)>>,
    pub teardown_error: Option<&'static str>,
    pub(crate) calls: Mutex<Vec<String>>,
}

#[derive(Debug)]
enum FakeNode {
    Running(FakeBroker),
    Paused(FakeBroker),
    Exited(i64),
    NotStarted,
}

impl FakeCluster {
    /// Adds to `calls`, and returns the value.
    pub fn record<T: Send + 'static>(&self, call: &str, value: T) -> Operation<'static, T> {
        self.calls.lock().unwrap().push(call.to_owned());
        Box::pin(async { Ok(value) })
    }

    pub async fn start(nodes: i32) -> Self {
        Self::start_slow(nodes, Duration::ZERO).await
    }

    /// Starts a cluster whose restarted nodes serve only after `boot`.
    pub(crate) async fn start_slow(nodes: i32, boot: Duration) -> Self {
        let state = shared(1);
        let mut up = BTreeMap::new();
        let mut known = Vec::new();
        for id in 1..=nodes {
            let broker = FakeBroker::start(id, 0, &state).await;
            let client_listener = Some(broker.host_port());
            known.push(fixtures::node(id, client_listener));
            up.insert(BrokerId(id), FakeNode::Running(broker));
        }
        Self {
            state,
            nodes: known,
            up: Mutex::new(up),
            boot,
            ..Self::default()
        }
    }

    /// Puts a proxy in front of every broker. The proxy runs while the future is polled.
    pub(crate) fn with_proxy(mut self) -> (Arc<Self>, impl Future<Output = ()>) {
        let target = |node: &Node| {
            (
                Ipv4Addr::LOCALHOST,
                node.client_listener.as_ref().unwrap().port,
            )
                .into()
        };
        let legs: Vec<ProxiedBroker> = self
            .nodes
            .iter()
            .map(|node| ProxiedBroker {
                broker: node.id,
                port: 0,
                target: target(node),
            })
            .collect();
        let (proxy, work) = LinkProxy::split(None, &legs, &Clock::real(), 7).unwrap();
        for node in &mut self.nodes {
            node.proxy_listener = proxy.listener(node.id);
        }
        self.proxy = Some(proxy);
        (Arc::new(self), work())
    }

    pub(crate) async fn with_joiner(mut self) -> Self {
        let id = self.nodes.len() as i32 + 1;
        let broker = FakeBroker::start(id, 0, &self.state).await;
        let client_listener = Some(broker.host_port());
        self.nodes.push(Node {
            is_controller: false,
            joins_later: true,
            ..fixtures::node(id, client_listener)
        });
        broker.stop().await;
        self.state.lock().unwrap().brokers.remove(&id);
        self.up
            .lock()
            .unwrap()
            .insert(BrokerId(id), FakeNode::NotStarted);
        self
    }

    /// Creates a topic with these replicas per partition. The first replica is the leader.
    pub fn topic(&self, name: &str, partitions: &[&[i32]]) {
        let partitions = partitions
            .iter()
            .map(|replicas| replicas.to_vec())
            .collect();
        self.state
            .lock()
            .unwrap()
            .topics
            .insert(name.to_owned(), partitions);
    }

    pub fn calls(&self) -> Vec<String> {
        self.calls.lock().unwrap().clone()
    }

    fn called(&self, call: &str, node: BrokerId) -> MutexGuard<'_, BTreeMap<BrokerId, FakeNode>> {
        self.calls.lock().unwrap().push(format!("{call} {node}"));
        self.up.lock().unwrap()
    }

    fn end(
        &self,
        call: &str,
        node: BrokerId,
        code: i64,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        let ended = self.called(call, node).insert(node, FakeNode::Exited(code));
        Box::pin(async move {
            if let Some(FakeNode::Running(broker) | FakeNode::Paused(broker)) = ended {
                broker.stop().await;
            }
            Ok(())
        })
    }

    fn freeze(
        &self,
        call: &str,
        node: BrokerId,
        is_frozen: bool,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        let mut up = self.called(call, node);
        if let Some(FakeNode::Running(broker) | FakeNode::Paused(broker)) = up.remove(&node) {
            broker.freeze(is_frozen);
            up.insert(
                node,
                if is_frozen {
                    FakeNode::Paused(broker)
                } else {
                    FakeNode::Running(broker)
                },
            );
        }
        Box::pin(async { Ok(()) })
    }

    fn link(
        &self,
        call: &str,
        node: BrokerId,
        is_connected: bool,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        if let Some(FakeNode::Running(broker)) = self.called(call, node).get(&node) {
            broker.freeze(!is_connected);
        }
        let mut disconnected = self.disconnected.lock().unwrap();
        if is_connected {
            disconnected.remove(&node)
        } else {
            disconnected.insert(node)
        };
        Box::pin(async { Ok(()) })
    }
}

impl Cluster for FakeCluster {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn kill(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.end("kill", node, 137)
    }

    fn stop(&self, node: BrokerId, _grace: Duration) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.end("stop", node, 143)
    }

    fn start(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        drop(self.called("start", node));
        Box::pin(async move {
            let listener = self
                .nodes
                .iter()
                .find(|known| known.id == node)
                .and_then(|known| known.client_listener.clone())
                .unwrap();
            let broker = FakeBroker::start(node.0, listener.port, &self.state).await;
            // The broker listens but does not respond until it has booted.
            broker.freeze_for(self.boot);
            self.up
                .lock()
                .unwrap()
                .insert(node, FakeNode::Running(broker));
            Ok(())
        })
    }

    /// Only the default image of Kafka 4.3 changes what the node supports.
    fn replace<'a>(
        &'a self,
        node: BrokerId,
        replacement: &'a Replacement,
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        drop(self.called(
            if replacement.has_empty_disk {
                "erase"
            } else {
                "replace"
            },
            node,
        ));
        if replacement
            .release
            .as_ref()
            .is_some_and(|release| release.kafka == "4.3.0" && release.image.is_none())
        {
            self.state.lock().unwrap().supported.insert(node.0, 30);
        }
        Box::pin(async { Ok(()) })
    }

    fn pause(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.freeze("pause", node, true)
    }

    fn unpause(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.freeze("unpause", node, false)
    }

    fn disconnect(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.link("disconnect", node, false)
    }

    fn connect(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.link("connect", node, true)
    }

    fn is_connected(&self, node: BrokerId) -> BoxFuture<'_, Result<bool, ClusterError>> {
        let is_connected = !self.disconnected.lock().unwrap().contains(&node);
        Box::pin(async move { Ok(is_connected) })
    }

    fn usual_limits(&self) -> Limits {
        Limits {
            cpu_thousandths: None,
            memory_bytes: Some(768 << 20),
        }
    }

    fn limits(&self, node: BrokerId) -> BoxFuture<'_, Result<Limits, ClusterError>> {
        let limits = self
            .limits
            .lock()
            .unwrap()
            .get(&node)
            .copied()
            .unwrap_or(self.usual_limits());
        Box::pin(async move { Ok(limits) })
    }

    fn limit(&self, node: BrokerId, limits: Limits) -> BoxFuture<'_, Result<(), ClusterError>> {
        drop(self.called(&format!("limit to {limits}:"), node));
        self.limits.lock().unwrap().insert(node, limits);
        Box::pin(async { Ok(()) })
    }

    fn state(&self, node: BrokerId) -> BoxFuture<'_, Result<NodeState, ClusterError>> {
        let state = match self.up.lock().unwrap().get(&node) {
            _ if self.unresponsive == Some(node) => return Box::pin(std::future::pending()),
            None => NodeState::Absent,
            Some(FakeNode::Running(_)) if self.disconnected.lock().unwrap().contains(&node) => {
                NodeState::Disconnected
            }
            Some(FakeNode::Running(_)) => NodeState::Running,
            Some(FakeNode::Paused(_)) => NodeState::Paused,
            Some(FakeNode::NotStarted) => NodeState::NotStarted,
            Some(FakeNode::Exited(code)) => NodeState::Exited { code: *code },
        };
        Box::pin(async move { Ok(state) })
    }

    fn link_proxy(&self) -> Option<&LinkProxy> {
        self.proxy.as_ref()
    }

    fn cut_links<'a>(
        &'a self,
        from: BrokerId,
        to: &'a [BrokerId],
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.calls
            .lock()
            .unwrap()
            .push(format!("cut {from} -> {}", chaos_model::describe::join(to)));
        self.cut
            .lock()
            .unwrap()
            .extend(to.iter().map(|to| (from, *to)));
        Box::pin(async { Ok(()) })
    }

    fn restore_links<'a>(
        &'a self,
        from: BrokerId,
        to: &'a [BrokerId],
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.calls.lock().unwrap().push(format!(
            "restore {from} -> {}",
            chaos_model::describe::join(to)
        ));
        self.cut
            .lock()
            .unwrap()
            .retain(|(cut_from, cut_to)| *cut_from != from || !to.contains(cut_to));
        Box::pin(async { Ok(()) })
    }

    fn links_cut(&self, from: BrokerId) -> BoxFuture<'_, Result<Vec<BrokerId>, ClusterError>> {
        let cut = self
            .cut
            .lock()
            .unwrap()
            .iter()
            .filter(|(cut_from, _)| *cut_from == from)
            .map(|(_, to)| *to)
            .collect();
        Box::pin(async move { Ok(cut) })
    }

    fn usage(&self, node: BrokerId) -> BoxFuture<'_, Result<NodeUsage, ClusterError>> {
        Box::pin(async move {
            Ok(NodeUsage {
                memory_bytes: u64::try_from(node.0).ok(),
                ..NodeUsage::default()
            })
        })
    }

    fn logs(&self, _node: BrokerId) -> BoxFuture<'_, Result<Vec<u8>, ClusterError>> {
        Box::pin(async { Ok(vec![]) })
    }
}

impl Deployment for FakeCluster {
    fn supports(&self, capability: Capability) -> bool {
        capability == Capability::Restart
    }
    fn versions(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    fn guests(&self) -> Option<GuestHost> {
        None
    }
    fn kept_as(&self) -> Option<&RunId> {
        None
    }
    fn is_attached(&self) -> bool {
        false
    }
    fn reset(&self, _: &ClusterConfig, _: &UpOptions) -> Operation<'_, ()> {
        self.record("reset", ())
    }
    fn collect_logs(&self, _: &std::path::Path) -> Operation<'_, SavedLogs> {
        self.record("logs", SavedLogs::default())
    }
    fn teardown(&self) -> Operation<'_, ()> {
        Box::pin(async {
            self.record("teardown", ()).await?;
            self.teardown_error.map_or(Ok(()), |reason| {
                Err(ClusterError::unusable(reason.to_owned()))
            })
        })
    }
}
