//! An existing cluster during a run. Every node fault passes the guard, and goes through the
//! journal.

mod polling;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::{Mutex, MutexGuard};
use tokio_util::task::AbortOnDropHandle;

use super::contact::Contact;
use super::guard::SafetyCheck;
use super::journal::{ConfigRestore, FaultStage, Journal, NodeFault};
use super::lease::{Claimant, answer_pings};
use super::mapping::Mapping;
use super::marker::Marker;
use super::repair::{REPEAT_INTERVAL, check_rejoined, repair_nodes};
use super::restore::{Remains, Restorer};
use super::survey::{ClusterEndpoint, Survey};
use super::tolerance::Candidate;
use super::{Admission, ClusterNeeds, RETRY_TIMEOUT, prefix_of};
use crate::clock::Moment;
use crate::cluster::kubernetes::brokers::RESTART_TIMEOUT;
use crate::cluster::runtime::{Capability, Deployment, Operation};
use crate::cluster::{
    Access, Cluster, ClusterError, GuestHost, Limits, LinkProxy, Node, NodeState, NodeUsage,
    Progress, ProgressFn, RunId, SavedLogs, UpOptions, remove,
};
use crate::ids::{BrokerId, HostPort};
use crate::kafka::admin::ConfigChange;
use crate::model::{ClusterConfig, NodeAction, NodeControl};
use crate::ordering::CollectTree;

/// Dropping it without a teardown leaves the journal for `chaos clean`.
#[derive(derive_more::Debug)]
pub(super) struct ExistingCluster {
    endpoint: ClusterEndpoint,
    survey: Survey,
    contact: Contact,
    needs: ClusterNeeds,
    run: RunId,
    admission: Admission,
    /// Answers the lease's pings, from the claim until the teardown has ended.
    answering: Mutex<Option<AbortOnDropHandle<()>>>,
    nodes: Vec<Node>,
    proxy: Option<LinkProxy>,
    /// Held while the guard decides, so that simultaneous faults see each other.
    deciding: tokio::sync::Mutex<()>,
    /// Held during an action on the node, so that a repair waits for the fault to complete.
    node_locks: BTreeMap<BrokerId, Arc<tokio::sync::Mutex<()>>>,
    shared: Arc<ActionContext>,
    #[debug(skip)]
    progress: Arc<ProgressFn>,
}

/// State that an action still needs after the step that requested it was cancelled.
#[derive(Debug)]
struct ActionContext {
    mapping: Mapping,
    has_topics: bool,
    state: Mutex<FaultState>,
}

#[derive(Debug)]
struct FaultState {
    journal: Journal,
    /// Nodes whose fault has passed the guard but is not in the journal yet.
    admitted: BTreeSet<BrokerId>,
    repaired_at: BTreeMap<BrokerId, Moment>,
}

impl FaultState {
    /// The nodes that have a fault of the run, are about to, or are not back yet.
    fn down(&self) -> BTreeSet<BrokerId> {
        self.journal
            .faults
            .iter()
            .map(|fault| fault.node)
            .chain(self.admitted.iter().copied())
            .collect_tree()
    }
}

/// Records the groups whose configuration must be removed at the end of the run.
#[derive(Debug)]
pub struct GroupJournal(Arc<ActionContext>);

impl GroupJournal {
    const GROUPS_MAX: usize = 1_000;

    /// Returns whether the group is in the journal.
    pub(crate) fn add(&self, group: &str) -> bool {
        let journal = &mut self.0.state().journal;
        let has_room = journal.configured_groups.len() < Self::GROUPS_MAX
            || journal.configured_groups.contains(group);
        has_room
            && journal
                .update(|journal| _ = journal.configured_groups.insert(group.to_owned()))
                .is_ok()
    }
}

impl ActionContext {
    fn state(&self) -> MutexGuard<'_, FaultState> {
        self.state.lock()
    }

    async fn perform(
        &self,
        node: BrokerId,
        is_broker: bool,
        action: NodeAction,
        grace: Duration,
    ) -> Result<(), ClusterError> {
        let controlled = self
            .mapping
            .controlled(node)
            .ok_or(ClusterError::NoSuchNode(node))?;
        let set_stage = |is_selected: &dyn Fn(&NodeFault) -> bool, stage| {
            let faults = |journal: &mut Journal| {
                for fault in journal.faults.iter_mut().filter(|fault| is_selected(fault)) {
                    fault.stage = stage;
                }
            };
            self.state().journal.note(faults);
        };
        if action.repair().is_none() {
            controlled.perform(action, grace).await?;
            set_stage(
                &|fault| fault.node == node && fault.action.repair() == Some(action),
                FaultStage::Repairing,
            );
            return Ok(());
        }
        let is_begun = |fault: &NodeFault| fault.node == node && fault.stage == FaultStage::Begun;
        {
            let mut state = self.state();
            if !state.admitted.remove(&node) {
                return Err(ClusterError::unusable(format!(
                    "the {} of node {node} has not passed the guard",
                    action.name()
                )));
            }
            let written = state.journal.update(|journal| {
                journal.faults.push(NodeFault {
                    node,
                    action,
                    grace,
                    control: controlled.control.clone(),
                    stage: FaultStage::Begun,
                });
                if is_broker {
                    journal.disturbed.insert(node);
                }
                journal.has_topics = self.has_topics;
            });
            written.inspect_err(|_| state.journal.forget(node, is_begun))?;
        }
        let outcome = controlled.perform(action, grace).await;
        set_stage(
            &is_begun,
            if outcome.is_ok() {
                FaultStage::Done
            } else {
                FaultStage::Failed
            },
        );
        outcome
    }
}

impl ExistingCluster {
    pub(super) fn new(
        (endpoint, survey): (ClusterEndpoint, Survey),
        needs: ClusterNeeds,
        run: RunId,
        mapping: Mapping,
        proxy: Option<LinkProxy>,
        (journal, admission): (Journal, Admission),
        progress: Arc<ProgressFn>,
    ) -> Self {
        let node_locks = mapping
            .controls
            .keys()
            .map(|node| (*node, Arc::default()))
            .collect_tree();
        let state = Mutex::new(FaultState {
            journal,
            admitted: BTreeSet::new(),
            repaired_at: BTreeMap::new(),
        });
        let shared = Arc::new(ActionContext {
            mapping,
            has_topics: needs.keeps_topics,
            state,
        });
        let contact = Contact::new(&endpoint, &survey);
        Self {
            endpoint,
            contact,
            progress,
            nodes: survey.nodes(),
            survey,
            needs,
            run,
            admission,
            answering: Mutex::default(),
            proxy,
            deciding: tokio::sync::Mutex::default(),
            node_locks,
            shared,
        }
    }

    fn is_broker(&self, node: BrokerId) -> bool {
        self.survey.brokers.iter().any(|broker| broker.id == node)
    }

    /// The action completes even if the caller is cancelled: a stop that outlived its repair would
    /// leave the node down.
    fn act(&self, node: BrokerId, action: NodeAction, grace: Duration) -> Operation<'_, ()> {
        Box::pin(async move {
            let lock = Arc::clone(
                self.node_locks
                    .get(&node)
                    .ok_or(ClusterError::NoSuchNode(node))?,
            )
            .lock_owned()
            .await;
            let shared = Arc::clone(&self.shared);
            let is_broker = self.is_broker(node);
            if action.repair().is_none() {
                shared
                    .state()
                    .repaired_at
                    .insert(node, self.endpoint.clock.now());
            }
            let task = tokio::spawn(async move {
                shared
                    .perform(node, is_broker, action, grace)
                    .inspect(|_| drop(lock))
                    .await
            });
            task.await.map_err(|error| {
                ClusterError::unusable(format!(
                    "the {} of node {node} ended early: {error}",
                    action.name()
                ))
            })?
        })
    }

    async fn admit(&self, node: BrokerId, action: NodeAction) -> Result<(), ClusterError> {
        let _one_at_a_time = self.deciding.lock().await;
        let faults = || {
            let state = self.shared.state();
            (
                state.down(),
                state
                    .journal
                    .faults
                    .iter()
                    .any(|fault| fault.stage == FaultStage::Repairing),
            )
        };
        let candidate = Candidate::new(
            node,
            action != NodeAction::Pause && self.shared.mapping.volatile.contains(&node),
        );
        let guard = SafetyCheck {
            endpoint: &self.endpoint,
            survey: &self.survey,
            prefix: &prefix_of(self.run.as_str()),
        };
        // A container is identified by its ID, but the name of a pod or machine may now refer to
        // another one.
        if !matches!(
            self.shared.mapping.controls.get(&node),
            Some(NodeControl::Container(_))
        ) {
            self.shared.mapping.storage_of(node, None).await?;
        }
        guard
            .wait_until_safe(&[candidate], &faults, &|_| {})
            .await?;
        self.shared.state().admitted.insert(node);
        Ok(())
    }

    async fn restore(&self) -> Result<(), ClusterError> {
        for lock in self.node_locks.values() {
            drop(lock.lock().await);
        }
        let mut journal = self.shared.state().journal.clone();
        let endpoint = || ClusterEndpoint {
            bootstrap: self.contact.servers(),
            ..self.endpoint.clone()
        };
        let repaired = repair_nodes(&endpoint(), &mut journal).await;
        // The run's client containers carry its label; the nodes' containers do not.
        let removed = match &self.shared.mapping.clients.daemon {
            Some(daemon) => remove::run(daemon, self.run.as_str()).await.map(drop),
            None => Ok(()),
        };
        let restored = match self.contact.until_reached().await {
            Ok(()) => {
                Restorer::new(&endpoint())
                    .finish(&mut journal, |missing| {
                        (self.progress)(Progress::Waiting { missing });
                    })
                    .await
            }
            Err(why) => Err(ClusterError::unusable(format!(
                "cannot restore the cluster: {why}"
            ))),
        };
        self.shared.state().journal = journal;
        self.answering.lock().take();
        if repaired.and(restored)? == Remains::Topics && !self.survey.is_deletion_disabled {
            return Err(ClusterError::unusable(
                "the run's topics stay, because the cluster has stopped deleting topics".to_owned(),
            ));
        }
        removed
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
        if self.shared.mapping.clients.pods.is_some() {
            RESTART_TIMEOUT
        } else {
            Duration::ZERO
        }
    }

    fn pause(&self, node: BrokerId) -> Operation<'_, ()> {
        self.act(node, NodeAction::Pause, Duration::ZERO)
    }

    fn unpause(&self, node: BrokerId) -> Operation<'_, ()> {
        self.act(node, NodeAction::Unpause, Duration::ZERO)
    }

    fn state(&self, node: BrokerId) -> Operation<'_, NodeState> {
        Box::pin(async move {
            if let Some(controlled) = self.shared.mapping.controlled(node)
                && let Some(state) = controlled.state().await?
            {
                return Ok(state);
            }
            let journal = &self.shared.state().journal;
            Ok(
                match journal
                    .faults
                    .iter()
                    .rfind(|fault| fault.node == node && fault.stage == FaultStage::Done)
                    .map(|fault| fault.action)
                {
                    None => NodeState::Running,
                    Some(NodeAction::Pause) => NodeState::Paused,
                    Some(_) => NodeState::Exited { code: -1 },
                },
            )
        })
    }

    fn observes_process(&self, node: BrokerId) -> bool {
        matches!(
            self.shared.mapping.controls.get(&node),
            Some(NodeControl::Container(_))
        )
    }

    fn before_config_change(
        &self,
        broker: BrokerId,
        ConfigChange { set, unset }: &ConfigChange,
    ) -> Result<(), ClusterError> {
        self.shared.state().journal.update(|journal| {
            journal.configs.push(ConfigRestore {
                broker,
                set: set.clone(),
                unset: unset.clone(),
            });
            journal.has_topics = self.shared.has_topics;
        })
    }

    fn link_proxy(&self) -> Option<&LinkProxy> {
        self.proxy.as_ref()
    }

    fn access(&self) -> Access {
        Access::of(&self.endpoint.security)
    }

    /// Always unknown, because the init process of a user's container may be a shell.
    fn usage(&self, _: BrokerId) -> Operation<'_, NodeUsage> {
        ready(Ok(NodeUsage::default())).boxed()
    }

    fn logs(&self, _: BrokerId) -> Operation<'_, Vec<u8>> {
        ready(Err(ClusterError::Unsupported(
            "read broker logs".to_owned(),
        )))
        .boxed()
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
        Limits {
            cpu_thousandths: None,
            memory_bytes: None,
        }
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

    fn restore_links(&self, _: BrokerId, _: &[BrokerId]) -> Operation<'_, ()> {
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
        self.shared
            .mapping
            .clients
            .daemon
            .iter()
            .map(|daemon| ("docker".to_owned(), daemon.version().to_owned()))
            .collect()
    }

    fn warnings(&self) -> Vec<String> {
        [
            super::warnings(&self.shared.mapping, &self.survey, &self.needs),
            self.admission.warnings.clone(),
        ]
        .concat()
    }

    fn unkillable_nodes(&self) -> Vec<BrokerId> {
        self.shared.mapping.unkillable_nodes()
    }

    fn topology(&self) -> Vec<String> {
        self.shared
            .mapping
            .topology(&self.endpoint, &self.survey)
            .lines()
    }

    fn needs_lease(&self) -> bool {
        self.admission.claim.is_some()
    }

    fn take_lease(&self) -> Operation<'_, ()> {
        Box::pin(async {
            let Some(claim) = &self.admission.claim else {
                return Ok(());
            };
            let admin = self
                .endpoint
                .admin(self.survey.listeners())
                .with_retry_timeout(RETRY_TIMEOUT);
            let answering =
                AbortOnDropHandle::new(tokio::spawn(answer_pings(admin, claim.clone())));
            *self.answering.lock() = Some(answering);
            let journals = self.shared.state().journal.folder();
            Claimant {
                endpoint: &self.endpoint,
                survey: &self.survey,
                journals: &journals,
                run: self.run.as_str(),
            }
            .take(claim)
            .await
        })
    }

    fn until_unsafe(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(self.watch_faults())
    }

    fn identify_nodes(&self) -> Operation<'_, ()> {
        let Self {
            endpoint,
            survey,
            needs,
            run,
            ..
        } = self;
        Box::pin(
            Marker {
                endpoint,
                survey,
                mapping: &self.shared.mapping,
                needs,
                run,
            }
            .verify_identity(),
        )
    }

    fn until_lost(&self) -> BoxFuture<'_, Option<String>> {
        let are_all_faulted = || {
            self.survey
                .brokers
                .iter()
                .all(|broker| self.shared.state().journal.disturbed.contains(&broker.id))
        };
        self.contact
            .until_lost(move || self.needs.is_watch || are_all_faulted())
            .map(Some)
            .boxed()
    }

    fn current_servers(&self) -> Option<Vec<HostPort>> {
        Some(self.contact.servers())
    }

    fn group_journal(&self) -> Option<GroupJournal> {
        Some(GroupJournal(Arc::clone(&self.shared)))
    }

    fn connect_time(&self) -> Duration {
        self.survey.connect_time
    }

    fn admit_fault(&self, node: BrokerId, action: NodeAction) -> Operation<'_, ()> {
        Box::pin(self.admit(node, action))
    }

    fn repeat_repair(&self, node: BrokerId) -> Operation<'_, bool> {
        Box::pin(async move {
            let due = {
                let state = self.shared.state();
                let is_due = state
                    .repaired_at
                    .get(&node)
                    .is_some_and(|at| self.endpoint.clock.now().since(*at) >= REPEAT_INTERVAL);
                let fault = state
                    .journal
                    .faults
                    .iter()
                    .rfind(|fault| fault.node == node);
                let Some(fault) = fault.filter(|fault| fault.stage == FaultStage::Repairing) else {
                    return Ok(false);
                };
                fault.action.repair().filter(|_| is_due)
            };
            if let Some(repair) = due {
                self.act(node, repair, Duration::ZERO).await?;
            }
            Ok(true)
        })
    }

    fn confirm_repair(&self, node: BrokerId) -> Operation<'_, ()> {
        Box::pin(async move {
            let endpoint = self.endpoint.with_brokers(&self.survey.listeners());
            check_rejoined(
                &endpoint,
                &self.survey.cluster_id,
                node,
                self.is_broker(node),
            )
            .await
            .map_err(ClusterError::unusable)?;
            self.shared
                .state()
                .journal
                .note(|journal| journal.forget(node, |fault| fault.stage == FaultStage::Repairing));
            Ok(())
        })
    }

    fn guests(&self) -> Option<GuestHost> {
        self.shared
            .mapping
            .clients
            .daemon
            .clone()
            .map(|daemon| GuestHost::new(daemon, self.run.clone()))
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
        ready(Err(ClusterError::Unsupported(
            "reset the cluster".to_owned(),
        )))
        .boxed()
    }

    /// The logs of an existing cluster are not collected.
    fn collect_logs(&self, _: &Path) -> Operation<'_, SavedLogs> {
        ready(Ok(SavedLogs::default())).boxed()
    }

    fn teardown(&self) -> Operation<'_, ()> {
        let server = self
            .endpoint
            .bootstrap
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        let with_hint = move |error| {
            let left = self.shared.state().journal.by_hand();
            ClusterError::unusable(format!(
                "{error}\n  try again with: chaos clean --bootstrap {server} --run {}{left}",
                self.run
            ))
        };
        self.restore()
            .map(|restored| restored.map_err(with_hint))
            .boxed()
    }
}
