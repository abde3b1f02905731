//! The runtime for a cluster that chaos did not start.
//!
//! ```text
//! survey -> versions -> mapping -> guard -> journal begun -> lease -> marker topic -> for each fault: guard, control -> repair -> restore
//!                                                                                              after a kill: clean -> repair -> restore
//! ```
//!
//! It changes only the topics, groups and transactions that have the run's prefix, and the nodes
//! that the plan maps. It never removes a node's container.

mod acls;
mod clean;
mod contact;
mod control;
mod deletion;
mod deployment;
mod fault_watch;
mod guard;
mod identity;
mod journal;
mod lease;
mod mapping;
mod marker;
mod ownership;
mod repair;
mod restore;
mod survey;
mod thread_pools;
mod tolerance;
mod transactions;
mod versions;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use self::acls::AclCheck;
pub use self::acls::{StepAccess, missing_acl};
pub use self::clean::{CleanScope, clean, unfinished};
use self::control::RuntimeClients;
use self::deployment::ExistingCluster;
pub use self::deployment::GroupJournal;
use self::guard::SafetyCheck;
pub use self::guard::Waiting;
use self::journal::Journal;
pub use self::journal::directory as journal_directory;
use self::lease::{Claim, Claimant, Lease};
use self::mapping::Mapping;
pub use self::mapping::Topology;
use self::marker::Marker;
pub use self::ownership::{prefix_of, with_checksum};
pub use self::survey::{ClusterEndpoint, Survey};
use self::tolerance::Candidate;
use self::transactions::{OpenTransactions, cannot_list};
pub use self::versions::ApiUse;
use super::daemon::Daemon;
use super::kubernetes::{self, brokers::BrokerPods};
use super::runtime::{Capability, Deployment, Operation, Runtime};
use super::{ClusterError, LinkProxy, Progress, RunId, UpOptions};
use chaos_common::ids::{BrokerId, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::NewTopic;
use chaos_model::describe::join;
use chaos_model::{ClusterConfig, NodeAction, NodeControl, NodeMap, PropertyChange};

/// For a check whose request meets a change of the controller.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub struct ClusterNeeds {
    /// The faults that its steps can inject.
    pub faults: BTreeSet<(BrokerId, NodeAction)>,
    /// Each fault that is certain to come while other nodes are down, with those nodes.
    pub overlaps: BTreeSet<(BrokerId, BTreeSet<BrokerId>)>,
    /// In the order of the steps, each with the brokers that it can reach.
    pub property_changes: Vec<(Vec<BrokerId>, PropertyChange)>,
    pub topics: Vec<TopicName>,
    /// The first of the topics that it begins with. A topic policy that accepts the plan accepts a
    /// topic like this one.
    pub first_topic: Option<NewTopic>,
    /// An outage of any length is what a watch measures.
    pub is_watch: bool,
    /// Whether one of its topics exists for the whole run.
    pub keeps_topics: bool,
    /// The IDs of its `[[consumer-groups]]`.
    pub groups: Vec<String>,
    /// One for each of its transactional producer groups and consumer groups.
    pub transactional_ids: Vec<String>,
    /// The transactional ID of each of its producers.
    pub producer_transactional_ids: BTreeSet<String>,
    /// The `existing-topics` that its own consumers read, and those that its own producers write
    /// to.
    pub read_topics: BTreeSet<TopicName>,
    pub written_topics: BTreeSet<TopicName>,
    pub has_apps: bool,
    /// Applications, checks, helpers or the commands of flows. They can create topics and groups.
    pub has_programs: bool,
    /// Whether its command makes no other run.
    pub is_only_run: bool,
    pub has_client_containers: bool,
    /// How long its workers and other writers can outlive this process.
    pub writers_stop_time: Duration,
    pub uses: Vec<ApiUse>,
    pub steps: Vec<StepAccess>,
}

impl ClusterNeeds {
    fn changes_brokers(&self) -> bool {
        !self.faults.is_empty() || !self.property_changes.is_empty()
    }

    fn creates_topics(&self) -> bool {
        !self.topics.is_empty() || self.has_programs || self.changes_brokers()
    }

    fn has_groups(&self) -> bool {
        !self.groups.is_empty() || self.has_programs
    }

    fn targets(&self) -> BTreeSet<BrokerId> {
        self.faults.iter().map(|(node, _)| *node).collect_tree()
    }

    fn candidates(&self, mapping: &Mapping) -> Vec<Candidate> {
        let restarts = |node| {
            [NodeAction::Kill, NodeAction::Stop]
                .iter()
                .any(|action| self.faults.contains(&(node, *action)))
        };
        let alone = self
            .targets()
            .into_iter()
            .map(|node| Candidate::new(node, restarts(node) && mapping.volatile.contains(&node)));
        alone
            .chain(self.overlaps.iter().map(|(node, down)| Candidate {
                also_down: down.clone(),
                ..Candidate::new(*node, false)
            }))
            .collect()
    }
}

/// The result of checking what the cluster lets this user do.
#[derive(Debug)]
struct Admission {
    /// `None` unless the run changes brokers.
    claim: Option<Claim>,
    warnings: Vec<String>,
}

#[derive(Debug)]
pub struct Preflight {
    pub topology: Topology,
    pub warnings: Vec<String>,
    pub rejection: Option<ClusterError>,
}

#[derive(Debug)]
pub struct ExistingRuntime<'a> {
    pub endpoint: &'a ClusterEndpoint,
    /// The cluster that the plan was checked against.
    pub expected: &'a Survey,
    pub node_map: NodeMap,
    pub kubernetes: &'a kubernetes::KubeTarget,
    pub needs: ClusterNeeds,
    pub journals: PathBuf,
}

impl Runtime for ExistingRuntime<'_> {
    fn supports(&self, _: &ClusterConfig, capability: Capability) -> bool {
        supports(capability)
    }

    fn start<'a>(
        &'a self,
        spec: &'a ClusterConfig,
        run: &'a RunId,
        options: &'a UpOptions,
    ) -> Operation<'a, Arc<dyn Deployment>> {
        Box::pin(async { Ok(Arc::new(self.connect(spec, run, options).await?) as _) })
    }

    fn attach<'a>(
        &'a self,
        _: &'a ClusterConfig,
        _: &'a UpOptions,
    ) -> Operation<'a, Option<Arc<dyn Deployment>>> {
        Box::pin(async { Ok(None) })
    }
}

/// Whether an existing cluster can have this capability. Node faults also need a mapping for their
/// nodes.
pub fn supports(capability: Capability) -> bool {
    matches!(
        capability,
        Capability::Restart
            | Capability::Pause
            | Capability::ClientLinks
            | Capability::ClientContainers
    )
}

/// Checks that every fault's node is mapped. Nodes that are not in `[[node]]` may be in the Compose
/// project.
pub fn check_mapping(
    faults: &BTreeSet<(BrokerId, NodeAction)>,
    map: &NodeMap,
    brokers: &[BrokerId],
) -> Result<(), ClusterError> {
    for (node, action) in faults {
        let why = match map.nodes.get(node) {
            _ if map.pods.is_some()
                && matches!(action, NodeAction::Pause | NodeAction::Unpause) =>
            {
                "Kubernetes cannot pause a pod"
            }
            None if map.compose.is_none() && map.pods.is_none() => {
                "it is not mapped; use --compose PROJECT or --broker-pods SELECTOR, or map it with \
                 [[node]] in the plan or in --node-map FILE"
            }
            Some(NodeControl::Commands { commands, .. }) if !commands.contains_key(action) => {
                "its [[node]] has no such command; add one"
            }
            Some(NodeControl::Commands { commands, .. })
                if commands[action].concat().trim_matches('*').is_empty() =>
            {
                "this is a stored plan, whose commands are masked; add --node-map FILE"
            }
            Some(NodeControl::Commands { .. }) if !brokers.contains(node) => {
                "a command on a dedicated controller cannot be confirmed; map it to a container"
            }
            _ => continue,
        };
        return Err(ClusterError::misuse(format!(
            "the plan may {} node {node}, but {why}",
            action.name()
        )));
    }
    Ok(())
}

/// Risks that the checks before node faults cannot rule out.
fn warnings(mapping: &Mapping, survey: &Survey, needs: &ClusterNeeds) -> Vec<String> {
    let mut warnings = Vec::from_iter(
        mapping
            .clients
            .pods
            .iter()
            .filter_map(BrokerPods::warning)
            .chain(survey.warnings()),
    );
    let unverified = mapping.unverified(&needs.targets());
    if !unverified.is_empty() {
        let nodes = join(&unverified);
        warnings.push(format!(
            "chaos cannot check that the commands of node {nodes} act on this cluster; add \
             `shell` to their [[node]]"
        ));
    }
    if survey.brokers.len() == 1 && !needs.faults.is_empty() {
        warnings.push(
            "the cluster has one broker, so a fault on it takes every partition offline".to_owned(),
        );
    }
    warnings
}

impl ExistingRuntime<'_> {
    async fn clients(&self) -> Result<RuntimeClients, ClusterError> {
        let Self {
            node_map,
            kubernetes,
            needs,
            ..
        } = self;
        let daemon = if control::has_containers(node_map) || needs.has_client_containers {
            Some(Daemon::connect().await?)
        } else {
            None
        };
        let kills = needs
            .faults
            .iter()
            .any(|(_, action)| *action == NodeAction::Kill);
        let pods = match node_map.pods.as_ref().filter(|_| !needs.faults.is_empty()) {
            Some(selector) => Some(BrokerPods::find(kubernetes, selector, kills).await?),
            None => None,
        };
        Ok(RuntimeClients { daemon, pods })
    }

    fn claimant<'b>(&'b self, survey: &'b Survey, run: &'b RunId) -> Claimant<'b> {
        Claimant {
            endpoint: self.endpoint,
            survey,
            journals: &self.journals,
            run: run.as_str(),
        }
    }

    /// What the loss or reconfiguration of a broker would do cannot be checked beside another such
    /// run, or on a broker that is missing.
    async fn check_may_change_brokers(
        &self,
        survey: &Survey,
        run: &RunId,
    ) -> Result<(), ClusterError> {
        if !self.needs.changes_brokers() {
            return Ok(());
        }
        survey.require_all_brokers("node faults and changes of broker properties are refused")?;
        self.claimant(survey, run).check_free().await
    }

    /// With `waiting`, replicas get time to catch up.
    async fn check_faults(
        &self,
        survey: &Survey,
        mapping: &Mapping,
        run: &RunId,
        waiting: Option<Waiting<'_>>,
    ) -> Result<(), ClusterError> {
        if self.needs.faults.is_empty() {
            return Ok(());
        }
        let guard = SafetyCheck {
            endpoint: self.endpoint,
            survey,
            prefix: &prefix_of(run.as_str()),
        };
        match waiting {
            Some(waiting) => {
                guard
                    .wait_until_safe(&self.needs.candidates(mapping), &Default::default, waiting)
                    .await
            }
            None => guard.check_now(&self.needs.candidates(mapping)).await,
        }
    }

    /// Adds to `survey` whether the cluster deletes topics.
    async fn check_access(
        &self,
        survey: &mut Survey,
        run: &RunId,
    ) -> Result<Admission, ClusterError> {
        let needs = &self.needs;
        let uses = needs
            .uses
            .iter()
            .copied()
            .chain(needs.changes_brokers().then_some(ApiUse::Lease));
        let missing = versions::missing(uses, &survey.versions);
        if !missing.is_empty() {
            let lines = missing.join("\n  ");
            return Err(ClusterError::unusable(format!(
                "the cluster lacks what this plan needs:\n  {lines}\n  remove those parts of the \
                 plan"
            )));
        }
        let admin = self
            .endpoint
            .admin(survey.listeners())
            .with_retry_timeout(RETRY_TIMEOUT);
        survey.is_deletion_disabled =
            needs.creates_topics() && deletion::is_disabled(&admin, run).await?;
        let mut warnings = Vec::new();
        if survey.is_deletion_disabled {
            warnings.push(deletion::admit(needs)?);
        }
        warnings.extend(
            AclCheck {
                admin: &admin,
                survey,
                needs,
                run,
            }
            .check()
            .await?,
        );
        thread_pools::check(&admin, &survey.brokers, &needs.property_changes).await?;
        let mut claim = None;
        if needs.changes_brokers() {
            claim = Some(
                self.claimant(survey, run)
                    .choose(needs.first_topic.as_ref())
                    .await?,
            );
        }
        Ok(Admission { claim, warnings })
    }

    async fn map(&self, clients: RuntimeClients, survey: &Survey) -> Result<Mapping, ClusterError> {
        let mapping = Mapping::resolve(
            &self.node_map,
            clients,
            self.endpoint,
            survey,
            &self.needs.targets(),
        )
        .await?;
        check_mapping(
            &self.needs.faults,
            &NodeMap {
                nodes: mapping.controls.clone(),
                ..NodeMap::default()
            },
            &survey.broker_ids(),
        )?;
        Ok(mapping)
    }

    /// Runs the startup checks. A dry run has no `waiting`. For it, missing access to containers or
    /// pods is only a warning, since it prints the Role for that.
    pub async fn preflight(&self, run: &RunId, waiting: Option<Waiting<'_>>) -> Preflight {
        let survey = &mut self.expected.clone();
        let mut mapping = Mapping::default();
        let mut warnings = Vec::new();
        let checks = async {
            self.check_may_change_brokers(survey, run).await?;
            match self.clients().await {
                Ok(clients) => mapping = self.map(clients, survey).await?,
                Err(error) if waiting.is_some() => return Err(error),
                Err(error) => warnings.push(format!("the node mapping was not checked: {error}")),
            }
            warnings.extend(self::warnings(&mapping, survey, &self.needs));
            warnings.extend(self.check_access(survey, run).await?.warnings);
            Marker {
                endpoint: self.endpoint,
                survey,
                mapping: &mapping,
                needs: &self.needs,
                run,
            }
            .validate()
            .await?;
            self.check_faults(survey, &mapping, run, waiting).await
        };
        let rejection = checks.await.err();
        Preflight {
            topology: mapping.topology(self.endpoint, survey),
            warnings,
            rejection,
        }
    }

    /// The IDs that the journal begins with. `None`: it needs none, because the brokers list them.
    async fn transactional_ids(&self, survey: &Survey) -> Option<BTreeSet<String>> {
        if self.needs.transactional_ids.is_empty() && !self.needs.has_programs {
            return Some(BTreeSet::new());
        }
        let open = OpenTransactions::list(&self.endpoint.admin(Vec::new()), &survey.brokers).await;
        open.errors
            .iter()
            .any(|(_, error)| cannot_list(error))
            .then(|| self.needs.producer_transactional_ids.clone())
    }

    /// Checks the cluster and opens the journal. Changes nothing in the cluster.
    async fn connect(
        &self,
        spec: &ClusterConfig,
        run: &RunId,
        options: &UpOptions,
    ) -> Result<ExistingCluster, ClusterError> {
        let Self {
            endpoint,
            expected,
            needs,
            journals,
            ..
        } = self;
        let mut survey = endpoint.survey().await?;
        let left = Vec::from_iter(
            expected
                .broker_ids()
                .into_iter()
                .filter(|id| !survey.broker_ids().contains(id)),
        );
        if survey.cluster_id == expected.cluster_id && !left.is_empty() {
            return Err(survey.refused_without(
                &left,
                "the cluster's brokers have changed since the plan was checked",
            ));
        }
        if (&survey.cluster_id, survey.broker_ids())
            != (&expected.cluster_id, expected.broker_ids())
        {
            return Err(ClusterError::unusable(
                "the cluster's brokers have changed since the plan was checked; run it again"
                    .to_owned(),
            ));
        }
        self.check_may_change_brokers(&survey, run).await?;
        let mapping = self.map(self.clients().await?, &survey).await?;
        let admission = self.check_access(&mut survey, run).await?;
        // A marker that is rejected only after the claim would leave the lease's topics where none
        // can be deleted.
        if survey.is_deletion_disabled {
            Marker {
                endpoint,
                survey: &survey,
                mapping: &mapping,
                needs,
                run,
            }
            .validate()
            .await?;
        }
        self.check_faults(
            &survey,
            &mapping,
            run,
            Some(&|missing| (options.progress)(Progress::Waiting { missing })),
        )
        .await?;
        let proxy = spec
            .links
            .clients
            .then(|| LinkProxy::start(&[], &endpoint.clock, options.seed))
            .transpose();
        let proxy = proxy.map_err(|source| ClusterError::LinkProxy { source })?;
        let addresses = [endpoint.bootstrap.clone(), survey.listeners()].concat();
        let transactional_ids = self.transactional_ids(&survey).await;
        let mut journal = Journal::begin(
            journals,
            run,
            &survey.cluster_id,
            &addresses,
            needs.has_groups(),
        )?;
        journal.note(|journal| {
            journal.lease_config = admission
                .claim
                .as_ref()
                .map(|claim| claim.topic.config.clone());
            journal.transactional_ids = transactional_ids;
            journal.has_containers = needs.has_client_containers;
            journal.writers_stop_time = needs.writers_stop_time;
        });
        Ok(ExistingCluster::new(
            ((*endpoint).clone(), survey),
            needs.clone(),
            run.clone(),
            mapping,
            proxy,
            (journal, admission),
            Arc::clone(&options.progress),
        ))
    }
}
