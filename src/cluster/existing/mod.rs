//! The runtime for a cluster that chaos did not start.
//!
//! ```text
//! survey (nodes, ACLs) -> journal begun -> control (node faults, journalled) -> restore -> journal removed
//!                                                    after a kill: clean -> restore
//! ```
//!
//! It changes only the topics and groups that have the run's prefix, and the nodes that the plan maps. It removes no container of a node.

mod clean;
mod control;
mod deployment;
mod journal;
mod restore;
mod survey;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use self::clean::{Scope, clean, unfinished};
use self::control::Clients;
use self::deployment::ExistingCluster;
use self::journal::Journal;
pub(crate) use self::journal::directory as journal_directory;
pub(crate) use self::survey::{Endpoint, Survey};
use super::daemon::Daemon;
use super::kubernetes::{self, brokers::BrokerPods};
use super::runtime::{Capability, Deployment, Operation, Runtime};
use super::{ClusterError, Progress, Relay, RunId, UpOptions};
use crate::ids::{BrokerId, TopicName};
use crate::kafka::admin::Admin;
use crate::model::{ClusterConfig, NodeAction, NodeControl, NodeMap};

/// Begins every run's prefix, so that one prefixed ACL covers all runs.
const PREFIX_START: &str = "chaos-";
/// The length of the IDs that [`RunId::fresh`] makes.
const RUN_ID_LENGTH: usize = 8;
/// How long faults wait for replicas that are catching up, as they may be after an earlier run.
const IN_SYNC_WITHIN: Duration = Duration::from_secs(60);

/// Begins the names of a run's topics, groups and transactional IDs.
pub(crate) fn prefix_of(run: &str) -> String {
    format!("{PREFIX_START}{run}-")
}

/// The run whose prefix a name has.
fn run_of(name: &str) -> Option<&str> {
    let (run, _) = name.strip_prefix(PREFIX_START)?.split_once('-')?;
    (run.len() == RUN_ID_LENGTH && run.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))).then_some(run)
}

/// What one plan needs of the cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Needs {
    /// The faults that its steps can inject.
    pub(crate) faults: BTreeSet<(BrokerId, NodeAction)>,
    pub(crate) topics: Vec<TopicName>,
    pub(crate) has_groups: bool,
    pub(crate) has_client_containers: bool,
}

/// An existing cluster, for one run.
#[derive(Debug)]
pub(crate) struct ExistingRuntime<'a> {
    pub(crate) endpoint: &'a Endpoint,
    /// The cluster that the plan was checked against.
    pub(crate) expected: &'a Survey,
    pub(crate) node_map: NodeMap,
    pub(crate) kubernetes: &'a kubernetes::Target,
    pub(crate) needs: Needs,
    pub(crate) journals: PathBuf,
}

impl Runtime for ExistingRuntime<'_> {
    fn supports(&self, _: &ClusterConfig, capability: Capability) -> bool {
        supports(capability)
    }

    fn start<'a>(&'a self, spec: &'a ClusterConfig, run: &'a RunId, options: &'a UpOptions) -> Operation<'a, Arc<dyn Deployment>> {
        Box::pin(async { Ok(Arc::new(self.connect(spec, run, options).await?) as _) })
    }

    fn attach<'a>(&'a self, _: &'a ClusterConfig, _: &'a UpOptions) -> Operation<'a, Option<Arc<dyn Deployment>>> {
        Box::pin(async { Ok(None) })
    }
}

/// Whether it can be done at all. Node faults also need a mapping for their nodes.
pub(crate) fn supports(capability: Capability) -> bool {
    matches!(capability, Capability::Restart | Capability::Pause | Capability::ClientLinks | Capability::ClientContainers)
}

/// Checks that every fault has a way to its node. Nodes that are not in `[[node]]` may be in the Compose project.
pub(crate) fn check_mapping(faults: &BTreeSet<(BrokerId, NodeAction)>, map: &NodeMap, brokers: &[BrokerId]) -> Result<(), ClusterError> {
    for (node, action) in faults {
        let why = match map.nodes.get(node) {
            _ if map.pods.is_some() && matches!(action, NodeAction::Pause | NodeAction::Unpause) => "Kubernetes cannot pause a pod",
            None if map.compose.is_none() && map.pods.is_none() => {
                "it is not mapped; use --compose PROJECT or --broker-pods SELECTOR, or map it with [[node]] in the plan or in --nodes FILE"
            }
            Some(NodeControl::Commands { commands, .. }) if !commands.contains_key(action) => "its [[node]] has no such command; add one",
            Some(NodeControl::Commands { .. }) if !brokers.contains(node) => {
                "a command on a dedicated controller cannot be confirmed; map it to a container"
            }
            _ => continue,
        };
        return Err(ClusterError::misuse(format!("the plan may {} node {node}, but {why}", action.name())));
    }
    Ok(())
}

impl ExistingRuntime<'_> {
    /// Changes nothing in the cluster.
    async fn connect(&self, spec: &ClusterConfig, run: &RunId, options: &UpOptions) -> Result<ExistingCluster, ClusterError> {
        let Self { endpoint, expected, node_map, kubernetes, needs, journals } = self;
        let survey = endpoint.survey().await?;
        if (&survey.cluster_id, survey.broker_ids()) != (&expected.cluster_id, expected.broker_ids()) {
            return Err(ClusterError::unusable("the cluster's brokers have changed since the plan was checked; run it again".to_owned()));
        }
        let has_containers = control::has_containers(node_map);
        let daemon = if has_containers || needs.has_client_containers { Some(Daemon::connect().await?) } else { None };
        let mut nodes = if let Some(daemon) = &daemon { control::resolve(node_map, daemon).await? } else { node_map.nodes.clone() };
        let kills = needs.faults.iter().any(|(_, action)| *action == NodeAction::Kill);
        let pods = match node_map.pods.as_ref().filter(|_| !needs.faults.is_empty()) {
            Some(selector) => Some(BrokerPods::find(kubernetes, selector, &survey.nodes(), kills).await?),
            None => None,
        };
        nodes.extend(pods.iter().flat_map(|pods| &pods.names).map(|(node, name)| (*node, NodeControl::Pod(name.clone()))));
        let resolved = NodeMap { nodes, ..NodeMap::default() };
        check_mapping(&needs.faults, &resolved, &survey.broker_ids())?;
        let admin = endpoint.admin(survey.listeners());
        survey::check_acls(&admin, &needs.topics).await?;
        if !needs.faults.is_empty() {
            self.until_in_sync(&admin, options).await?;
        }
        let relay = spec.links.clients.then(|| Relay::start(&[], &endpoint.clock, options.seed)).transpose();
        let relay = relay.map_err(|source| ClusterError::Relay { source })?;
        let addresses = [endpoint.bootstrap.clone(), survey.listeners()].concat();
        let journal = Journal::begin(journals, run, &survey.cluster_id, &addresses, needs.has_groups)?;
        Ok(ExistingCluster::new((*endpoint).clone(), &survey, run.clone(), resolved.nodes, Clients { daemon, pods }, relay, journal))
    }

    async fn until_in_sync(&self, admin: &Admin, options: &UpOptions) -> Result<(), ClusterError> {
        let give_up_at = self.endpoint.clock.now() + IN_SYNC_WITHIN;
        loop {
            let view = admin.metadata(None).await.map_err(|error| ClusterError::unusable(format!("cannot list the topics: {error}")))?;
            let Some(missing) = survey::degraded(&view) else { return Ok(()) };
            if self.endpoint.clock.now() >= give_up_at {
                return Err(ClusterError::unusable(format!("{missing}, so a node fault could take it offline; repair the cluster first")));
            }
            (options.progress)(Progress::Waiting { missing });
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;

    #[test]
    fn only_names_with_a_whole_prefix_belong_to_a_run() {
        let run = RunId::fresh(&Clock::real());
        assert_eq!(run_of(&format!("{}orders", prefix_of(run.as_str()))), Some(run.as_str()));
        for name in ["chaos-orders", "chaos-1a2b3c4d", "chaos-1a2b3c4-t", "chaos-1A2B3C4D-t", "chaos-payments-t", "x-chaos-1a2b3c4d-t"] {
            assert_eq!(run_of(name), None, "{name}");
        }
    }
}
