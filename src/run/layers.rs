//! Configures and starts the metadata probes of a run.

use super::RunError;
use chaos_cluster::runtime::Deployment;
use chaos_cluster::{Access, Node};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_plan::Scenario;
use chaos_probe::{ProbeConfig, ProbedNode, Prober};
use chaos_recording::channel::EventSink;

/// Starts probing all metadata layers of a cluster.
pub(super) fn start_prober(
    cluster: &dyn Deployment,
    plan: &Scenario,
    clock: &Clock,
    events: EventSink,
) -> Result<Prober, RunError> {
    let probed = |node: &Node| ProbedNode {
        id: node.id,
        client_listener: node.client_listener.clone(),
        controller_listener: node.controller_listener.map(HostPort::from),
    };
    let Access {
        clients,
        controllers,
        ..
    } = cluster.access();
    let unknown = |(listener, number): (&HostPort, i32)| ProbedNode {
        id: BrokerId(-number),
        client_listener: None,
        controller_listener: Some(listener.clone()),
    };
    let nodes = cluster
        .nodes()
        .iter()
        .map(probed)
        .chain(cluster.other_controllers().iter().zip(1..).map(unknown))
        .collect();
    let config = ProbeConfig {
        nodes,
        topics: super::scope::traced(plan).0,
        clients,
        controllers,
        events,
        zookeeper: cluster.zookeeper(),
        adopted_prefix: (!plan.apps.is_empty()).then(|| plan.prefix()),
    };
    Prober::start(config, clock).map_err(RunError::Thread)
}
