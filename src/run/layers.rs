//! The probes of a run: which nodes they look at.

use super::RunError;
use crate::clock::Clock;
use crate::cluster::runtime::Deployment;
use crate::cluster::{Access, Node};
use crate::ids::{BrokerId, HostPort, TopicName};
use crate::probe::{ProbeConfig, ProbedNode, Prober};
use crate::record::sink::FactSink;

/// Starts to look at all layers of a cluster.
///
/// # Errors
/// The system gives no thread.
pub(super) fn look(cluster: &dyn Deployment, topics: Vec<TopicName>, clock: &Clock, facts: FactSink) -> Result<Prober, RunError> {
    let probed = |node: &Node| ProbedNode {
        id: node.id,
        client_listener: node.client_listener.clone(),
        controller_listener: node.controller_listener.map(HostPort::from),
    };
    let Access { clients, controllers, .. } = cluster.access();
    let unknown = |(listener, number): (&HostPort, i32)| ProbedNode {
        id: BrokerId(-number),
        client_listener: None,
        controller_listener: Some(listener.clone()),
    };
    let nodes = cluster.nodes().iter().map(probed).chain(cluster.other_controllers().iter().zip(1..).map(unknown)).collect();
    let config = ProbeConfig { nodes, topics, clients, controllers, facts };
    Prober::start_with_zookeeper(config, cluster.zookeeper(), clock).map_err(RunError::Thread)
}
