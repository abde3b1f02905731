//! An existing cluster during a run. Every node fault passes the guard, and goes through the
//! journal.

mod actions;
mod polling;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use self::actions::ActionContext;
pub use self::actions::GroupJournal;
use super::contact::Contact;
use super::guard::SafetyCheck;
use super::journal::{ConfigRestore, FaultStage, Journal};
use super::lease::{Claimant, answer_pings};
use super::mapping::Mapping;
use super::marker::Marker;
use super::repair::{REPEAT_INTERVAL, check_rejoined, repair_nodes};
use super::restore::{Remains, Restorer, remove_containers};
use super::survey::{ClusterEndpoint, Survey};
use super::tolerance::Candidate;
use super::{Admission, ClusterNeeds, RETRY_TIMEOUT, prefix_of};
use crate::kubernetes::brokers::RESTART_TIMEOUT;
use crate::runtime::{Capability, Deployment, Operation};
use crate::{
    Access, Cluster, ClusterError, GuestHost, Limits, LinkProxy, Node, NodeState, NodeUsage,
    Progress, ProgressFn, RunId, SavedLogs, UpOptions,
};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::ConfigChange;
use chaos_model::{ClusterConfig, NodeAction, NodeControl};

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
    shared: Arc<ActionContext>,
    #[debug(skip)]
    progress: Arc<ProgressFn>,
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
        let clock = endpoint.clock.clone();
        let shared = Arc::new(ActionContext::new(
            mapping,
            needs.keeps_topics,
            journal,
            clock,
        ));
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
            shared,
        }
    }

    fn is_broker(&self, node: BrokerId) -> bool {
        self.survey.brokers.iter().any(|broker| broker.id == node)
    }

    fn act(&self, node: BrokerId, action: NodeAction, grace: Duration) -> Operation<'_, ()> {
        Box::pin(Arc::clone(&self.shared).act(node, self.is_broker(node), action, grace))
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
        let failed_repairs = self.shared.settle().await;
        let mut journal = self.shared.state().journal.clone();
        let endpoint = || ClusterEndpoint {
            bootstrap: self.contact.servers(),
            ..self.endpoint.clone()
        };
        let repaired = repair_nodes(&endpoint(), &mut journal, failed_repairs).await;
        let daemon = self.shared.mapping.clients.daemon.as_ref();
        let removed = remove_containers(daemon, &mut journal).await;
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

    fn boot_time_max(&self) -> Option<Duration> {
        None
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

    fn is_existing(&self) -> bool {
        true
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

    fn has_unrepaired_node(&self) -> bool {
        !self.shared.state().journal.faults.is_empty()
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
