//! Performs the faults and repairs of a run, and keeps its journal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::ClusterError;
use crate::existing::control::ControlledNode;
use crate::existing::journal::{FaultStage, Journal, NodeFault};
use crate::existing::mapping::Mapping;
use crate::existing::repair::FailedRepair;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_model::NodeAction;

/// State that an action still needs after the step that requested it was cancelled.
#[derive(Debug)]
pub(super) struct ActionContext {
    pub(super) mapping: Mapping,
    pub(super) has_topics: bool,
    clock: Clock,
    /// Held during an action on the node, so that a repair waits for the fault to complete.
    node_locks: BTreeMap<BrokerId, Arc<tokio::sync::Mutex<()>>>,
    state: Mutex<FaultState>,
}

#[derive(Debug)]
pub(super) struct FaultState {
    pub(super) journal: Journal,
    /// Nodes whose fault has passed the guard but is not in the journal yet.
    pub(super) admitted: BTreeSet<BrokerId>,
    pub(super) repaired_at: BTreeMap<BrokerId, Moment>,
    failed_repairs: BTreeMap<BrokerId, FailedRepair>,
}

impl FaultState {
    /// The nodes that have a fault of the run, are about to, or are not back yet.
    pub(super) fn down(&self) -> BTreeSet<BrokerId> {
        self.journal
            .faults
            .iter()
            .map(|fault| fault.node)
            .chain(self.admitted.iter().copied())
            .collect_tree()
    }

    fn set_stage(&mut self, is_selected: impl Fn(&NodeFault) -> bool, stage: FaultStage) {
        self.journal.note(|journal| {
            for fault in journal.faults.iter_mut().filter(|fault| is_selected(fault)) {
                fault.stage = stage;
            }
        });
    }
}

/// Records what the user's programs leave behind, and the brokers do not list.
#[derive(Debug)]
pub struct GroupJournal(pub(super) Arc<ActionContext>);

impl GroupJournal {
    const NAMES_MAX: usize = 1_000;

    /// For a group whose configuration must be removed. Returns whether it is in the journal.
    pub fn add(&self, group: &str) -> bool {
        self.record(group, |journal| Some(&mut journal.configured_groups))
    }

    /// Returns whether the clean-up will find the transactions with this ID.
    pub fn add_transactional_id(&self, id: &str) -> bool {
        self.record(id, |journal| journal.transactional_ids.as_mut())
    }

    /// `names_of` returns `None` if the journal needs no such names.
    fn record(
        &self,
        name: &str,
        names_of: fn(&mut Journal) -> Option<&mut BTreeSet<String>>,
    ) -> bool {
        let journal = &mut self.0.state().journal;
        let Some(names) = names_of(journal) else {
            return true;
        };
        if names.len() >= Self::NAMES_MAX && !names.contains(name) {
            return false;
        }
        names.insert(name.to_owned());
        journal.save().is_ok()
    }
}

impl ActionContext {
    pub(super) fn new(mapping: Mapping, has_topics: bool, journal: Journal, clock: Clock) -> Self {
        let node_locks = mapping
            .controls
            .keys()
            .map(|node| (*node, Arc::default()))
            .collect_tree();
        Self {
            mapping,
            has_topics,
            clock,
            node_locks,
            state: Mutex::new(FaultState {
                journal,
                admitted: BTreeSet::new(),
                repaired_at: BTreeMap::new(),
                failed_repairs: BTreeMap::new(),
            }),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, FaultState> {
        self.state.lock()
    }

    /// The action completes even if the caller is cancelled: a stop that outlived its repair would
    /// leave the node down. A repair that fails returns its error, and is retried in the background.
    pub(super) async fn act(
        self: Arc<Self>,
        node: BrokerId,
        is_broker: bool,
        action: NodeAction,
        grace: Duration,
    ) -> Result<(), ClusterError> {
        let lock = self
            .node_locks
            .get(&node)
            .ok_or(ClusterError::NoSuchNode(node))?;
        let held = Arc::clone(lock).lock_owned().await;
        let task = tokio::spawn(async move {
            let _held = held;
            if action.repair().is_some() {
                return self.inject(node, is_broker, action, grace).await;
            }
            let is_retried = self.state().failed_repairs.contains_key(&node);
            let outcome = self.repair(node, action).await;
            if outcome.is_err() && !is_retried {
                tokio::spawn(self.retry_repair(node, action));
            }
            outcome
        });
        task.await.map_err(|error| {
            ClusterError::unusable(format!(
                "the {} of node {node} ended early: {error}",
                action.name()
            ))
        })?
    }

    /// Waits for the actions in progress, and ends the retries, which the caller takes over.
    pub(super) async fn settle(&self) -> BTreeMap<BrokerId, FailedRepair> {
        let mut failed = BTreeMap::new();
        for (node, lock) in &self.node_locks {
            let _held = lock.lock().await;
            failed.extend(self.state().failed_repairs.remove_entry(node));
        }
        failed
    }

    fn controlled(&self, node: BrokerId) -> Result<ControlledNode<'_>, ClusterError> {
        self.mapping
            .controlled(node)
            .ok_or(ClusterError::NoSuchNode(node))
    }

    async fn inject(
        &self,
        node: BrokerId,
        is_broker: bool,
        action: NodeAction,
        grace: Duration,
    ) -> Result<(), ClusterError> {
        let controlled = self.controlled(node)?;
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
        let stage = if outcome.is_ok() {
            FaultStage::Done
        } else {
            FaultStage::Failed
        };
        self.state().set_stage(is_begun, stage);
        outcome
    }

    async fn repair(&self, node: BrokerId, action: NodeAction) -> Result<(), ClusterError> {
        let controlled = self.controlled(node)?;
        let earlier = self.state().failed_repairs.get(&node).cloned();
        if let Some(denied) = earlier.as_ref().filter(|earlier| earlier.is_denied) {
            return Err(denied.error());
        }
        let began = self.clock.now();
        self.state().repaired_at.insert(node, began);
        let outcome = controlled.perform(action, Duration::ZERO).await;
        let mut state = self.state();
        if let Err(error) = &outcome {
            let times = (began, self.clock.now());
            let failed = FailedRepair::new(earlier.as_ref(), error, controlled.control, times);
            state.failed_repairs.insert(node, failed);
        } else {
            state.failed_repairs.remove(&node);
            state.set_stage(
                |fault| fault.node == node && fault.action.repair() == Some(action),
                FaultStage::Repairing,
            );
        }
        outcome
    }

    async fn retry_repair(self: Arc<Self>, node: BrokerId, action: NodeAction) {
        let retry_at = || self.state().failed_repairs.get(&node)?.retry_at;
        while let Some(at) = retry_at() {
            self.clock.sleep_until(Some(at)).await;
            let _held = self.node_locks[&node].lock().await;
            // Another attempt may have been made meanwhile.
            if retry_at() == Some(at)
                && let Err(error) = self.repair(node, action).await
            {
                tracing::info!(%node, %error, "the repair has failed again");
            }
        }
    }
}
