//! An existing cluster during a run. Every node fault goes through the journal.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::ready;

use super::control::{Clients, Controlled};
use super::journal::{ConfigRestore, Journal, NodeFault, Stage};
use super::restore::{Restorer, repair_nodes};
use super::survey::{Endpoint, Survey};
use crate::cluster::kubernetes::brokers::{BrokerPods, RESTART_WITHIN};
use crate::cluster::runtime::{Capability, Deployment, Operation};
use crate::cluster::{
    Access, Cluster, ClusterError, GuestHost, Limits, Node, NodeState, NodeUsage, Relay, RunId, SavedLogs, UpOptions, bootstrap, remove,
};
use crate::ids::{BrokerId, HostPort};
use crate::kafka::admin::ConfigChange;
use crate::model::{ClusterConfig, NodeAction, NodeControl};

/// Dropping it without a teardown leaves the journal for `chaos clean`.
#[derive(Debug)]
pub(super) struct ExistingCluster {
    endpoint: Endpoint,
    run: RunId,
    nodes: Vec<Node>,
    relay: Option<Relay>,
    /// Held during an action on the node, so that a repair waits for the fault to complete.
    turns: BTreeMap<BrokerId, Arc<tokio::sync::Mutex<()>>>,
    shared: Arc<Shared>,
}

/// What an action needs after the step that requested it was cancelled.
#[derive(Debug)]
struct Shared {
    controls: BTreeMap<BrokerId, NodeControl>,
    clients: Clients,
    journal: Mutex<Journal>,
}

impl Shared {
    fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn controlled(&self, node: BrokerId) -> Option<Controlled<'_>> {
        Some(Controlled { node, control: self.controls.get(&node)?, clients: &self.clients, directory: Path::new(".") })
    }

    async fn perform(&self, node: BrokerId, is_broker: bool, action: NodeAction, grace: Duration) -> Result<(), ClusterError> {
        let controlled = self.controlled(node).ok_or(ClusterError::NoSuchNode(node))?;
        if action.repair().is_none() {
            controlled.perform(action, grace).await?;
            return self
                .journal()
                .update(|journal| journal.faults.retain(|fault| (fault.node, fault.action.repair()) != (node, Some(action))));
        }
        let fault = NodeFault { node, action, grace, control: controlled.control.clone(), stage: Stage::Begun };
        let is_begun = |fault: &NodeFault| fault.node == node && fault.stage == Stage::Begun;
        let written = self.journal().update(|journal| {
            journal.faults.push(fault);
            journal.disturbed.extend(is_broker.then_some(node));
        });
        written.inspect_err(|_| self.journal().faults.retain(|fault| !is_begun(fault)))?;
        let outcome = controlled.perform(action, grace).await;
        let stage = if outcome.is_ok() { Stage::Done } else { Stage::Failed };
        let written = self
            .journal()
            .update(|journal| journal.faults.iter_mut().filter(|fault| is_begun(fault)).for_each(|fault| fault.stage = stage));
        outcome.and(written)
    }
}

impl ExistingCluster {
    pub(super) fn new(
        endpoint: Endpoint,
        survey: &Survey,
        run: RunId,
        controls: BTreeMap<BrokerId, NodeControl>,
        clients: Clients,
        relay: Option<Relay>,
        journal: Journal,
    ) -> Self {
        let turns = controls.keys().map(|node| (*node, Arc::default())).collect();
        let shared = Arc::new(Shared { controls, clients, journal: Mutex::new(journal) });
        Self { endpoint, run, nodes: survey.nodes(), relay, turns, shared }
    }

    /// The action runs to its end even if the caller is cancelled: a stop that outlived its repair would leave the node down.
    fn act(&self, node: BrokerId, action: NodeAction, grace: Duration) -> Operation<'_, ()> {
        Box::pin(async move {
            let turn = Arc::clone(self.turns.get(&node).ok_or(ClusterError::NoSuchNode(node))?).lock_owned().await;
            let (shared, is_broker) = (Arc::clone(&self.shared), self.nodes.iter().any(|known| known.id == node && known.is_broker));
            let task = tokio::spawn(async move { shared.perform(node, is_broker, action, grace).inspect(|_| drop(turn)).await });
            task.await.map_err(|error| ClusterError::unusable(format!("the {} of node {node} ended early: {error}", action.name())))?
        })
    }

    async fn restore(&self) -> Result<(), ClusterError> {
        for turn in self.turns.values() {
            drop(turn.lock().await);
        }
        let mut journal = self.shared.journal().clone();
        let repaired = repair_nodes(&mut journal).await;
        // The run's client containers carry its label; the nodes' containers do not.
        let removed =
            if let Some(daemon) = &self.shared.clients.daemon { remove::run(daemon, self.run.as_str()).await.map(drop) } else { Ok(()) };
        let restored = Restorer::new(&self.endpoint, &bootstrap(&self.nodes)).finish(&mut journal).await;
        *self.shared.journal() = journal;
        repaired.and(restored).and(removed)
    }
}

fn unsupported<T: Send + 'static>(capability: Capability) -> Operation<'static, T> {
    ready(Err(ClusterError::Unsupported(capability.to_string()))).boxed()
}

impl Cluster for ExistingCluster {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn kill(&self, node: BrokerId) -> Operation<'_, ()> {
        self.act(node, NodeAction::Kill, Duration::ZERO)
    }

    fn stop(&self, node: BrokerId, grace: Duration) -> Operation<'_, ()> {
        self.act(node, NodeAction::Stop, grace)
    }

    fn start(&self, node: BrokerId) -> Operation<'_, ()> {
        self.act(node, NodeAction::Start, Duration::ZERO)
    }

    fn restart_time(&self) -> Duration {
        if self.shared.clients.pods.is_some() { RESTART_WITHIN } else { Duration::ZERO }
    }

    fn pause(&self, node: BrokerId) -> Operation<'_, ()> {
        self.act(node, NodeAction::Pause, Duration::ZERO)
    }

    fn unpause(&self, node: BrokerId) -> Operation<'_, ()> {
        self.act(node, NodeAction::Unpause, Duration::ZERO)
    }

    fn state(&self, node: BrokerId) -> Operation<'_, NodeState> {
        Box::pin(async move {
            if let Some(controlled) = self.shared.controlled(node)
                && let Some(state) = controlled.state().await?
            {
                return Ok(state);
            }
            let journal = self.shared.journal();
            Ok(match journal.faults.iter().rfind(|fault| fault.node == node && fault.stage == Stage::Done).map(|fault| fault.action) {
                None => NodeState::Running,
                Some(NodeAction::Pause) => NodeState::Paused,
                Some(_) => NodeState::Exited { code: -1 },
            })
        })
    }

    fn observes_process(&self, node: BrokerId) -> bool {
        matches!(self.shared.controls.get(&node), Some(NodeControl::Container(_)))
    }

    fn before_config_change(&self, broker: BrokerId, ConfigChange { set, unset }: &ConfigChange) -> Result<(), ClusterError> {
        self.shared.journal().update(|journal| journal.configs.push(ConfigRestore { broker, set: set.clone(), unset: unset.clone() }))
    }

    fn relay(&self) -> Option<&Relay> {
        self.relay.as_ref()
    }

    fn access(&self) -> Access {
        Access::of(&self.endpoint.security)
    }

    /// Unknown: the first process of a user's container may be a shell.
    fn usage(&self, _: BrokerId) -> Operation<'_, NodeUsage> {
        ready(Ok(NodeUsage::default())).boxed()
    }

    fn logs(&self, _: BrokerId) -> Operation<'_, Vec<u8>> {
        ready(Err(ClusterError::Unsupported("read broker logs".to_owned()))).boxed()
    }

    fn disconnect(&self, _: BrokerId) -> Operation<'_, ()> {
        unsupported(Capability::Disconnect)
    }

    fn connect(&self, _: BrokerId) -> Operation<'_, ()> {
        unsupported(Capability::Disconnect)
    }

    fn is_connected(&self, _: BrokerId) -> Operation<'_, bool> {
        unsupported(Capability::Disconnect)
    }

    fn usual_limits(&self) -> Limits {
        Limits { cpu_thousandths: None, memory_bytes: None }
    }

    fn limits(&self, _: BrokerId) -> Operation<'_, Limits> {
        unsupported(Capability::Limit)
    }

    fn limit(&self, _: BrokerId, _: Limits) -> Operation<'_, ()> {
        unsupported(Capability::Limit)
    }

    fn cut_links(&self, _: BrokerId, _: &[BrokerId]) -> Operation<'_, ()> {
        unsupported(Capability::NodeLinks)
    }

    fn mend_links(&self, _: BrokerId, _: &[BrokerId]) -> Operation<'_, ()> {
        unsupported(Capability::NodeLinks)
    }

    fn links_cut(&self, _: BrokerId) -> Operation<'_, Vec<BrokerId>> {
        unsupported(Capability::NodeLinks)
    }
}

impl Deployment for ExistingCluster {
    fn supports(&self, capability: Capability) -> bool {
        super::supports(capability)
    }

    fn versions(&self) -> Vec<(String, String)> {
        self.shared.clients.daemon.iter().map(|daemon| ("docker".to_owned(), daemon.version().to_owned())).collect()
    }

    fn warnings(&self) -> Vec<String> {
        self.shared.clients.pods.iter().filter_map(BrokerPods::warning).collect()
    }

    fn guests(&self) -> Option<GuestHost> {
        self.shared.clients.daemon.clone().map(|daemon| GuestHost::new(daemon, self.run.clone()))
    }

    fn kept_as(&self) -> Option<&RunId> {
        None
    }

    fn outlives_run(&self) -> bool {
        true
    }

    fn other_controllers(&self) -> &[HostPort] {
        &self.endpoint.controllers
    }

    fn is_attached(&self) -> bool {
        true
    }

    fn reset(&self, _: &ClusterConfig, _: &UpOptions) -> Operation<'_, ()> {
        ready(Err(ClusterError::Unsupported("reset the cluster".to_owned()))).boxed()
    }

    /// The logs of an existing cluster are its owner's.
    fn collect_logs(&self, _: &Path) -> Operation<'_, SavedLogs> {
        ready(Ok(SavedLogs::default())).boxed()
    }

    fn teardown(&self) -> Operation<'_, ()> {
        let server = self.endpoint.bootstrap.first().map(ToString::to_string).unwrap_or_default();
        let with_hint = move |error| ClusterError::unusable(format!("{error}\n  try again with: chaos clean --bootstrap {server}"));
        self.restore().map(|restored| restored.map_err(with_hint)).boxed()
    }
}
