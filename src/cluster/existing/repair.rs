//! Repairs node faults. A fault leaves the journal only when its node is back. The repair is
//! repeated until then, because in ZooKeeper mode a broker exits during startup while its previous
//! session exists.
//!
//! This module never takes a node down. If a fault was still in progress when its run was killed,
//! it waits for the fault to complete.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::control::{COMMAND_TIMEOUT, ControlledNode, RuntimeClients};
use super::journal::{FaultStage, Journal, NodeFault};
use super::survey::ClusterEndpoint;
use crate::clock::Moment;
use crate::cluster::ClusterError;
use crate::ids::BrokerId;
use crate::model::NodeControl;
use crate::ordering::Tree;

/// The time allowed for brokers to recover their logs and for killed group members to leave.
pub(super) const RESTORE_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The container engine and Kubernetes end a process within this time after its grace period.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A running voter fetches at least once in this interval.
const FETCH_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Checks that a broker is listed and responds, or that a dedicated controller fetches the metadata
/// log.
pub(super) async fn check_rejoined(
    endpoint: &ClusterEndpoint,
    cluster_id: &str,
    node: BrokerId,
    is_broker: bool,
) -> Result<(), String> {
    let (server, view) = endpoint
        .first_response()
        .await
        .map_err(|error| error.to_string())?;
    if view.cluster_id.as_deref() != Some(cluster_id) {
        return Err(format!("{server} is not in the cluster {cluster_id}"));
    }
    let admin = endpoint.admin(Vec::new());
    if is_broker {
        let broker = view
            .brokers
            .iter()
            .find(|broker| broker.id == node)
            .ok_or_else(|| format!("broker {node} has not rejoined"))?;
        return admin
            .api_versions(&broker.listener)
            .await
            .map(drop)
            .map_err(|error| error.to_string());
    }
    let last_fetch = async || {
        let quorum = admin
            .quorum_of(server)
            .await
            .map_err(|error| error.to_string())?;
        Ok::<_, String>(
            quorum
                .replicas()
                .find(|replica| replica.id == node)
                .and_then(|replica| replica.last_fetch_ms),
        )
    };
    let before = last_fetch().await?;
    sleep(FETCH_INTERVAL_MAX).await;
    if last_fetch().await? > before {
        Ok(())
    } else {
        Err(format!("controller {node} does not fetch the metadata log"))
    }
}

/// One node's faults, the latest first.
struct NodeRepair {
    node: BrokerId,
    faults: Vec<NodeFault>,
    /// Until this time, a node that is up may still be about to go down.
    settled_at: Moment,
    repeat_at: Moment,
}

impl NodeRepair {
    fn of(journal: &Journal, node: BrokerId, now: Moment) -> Self {
        let faults: Vec<NodeFault> = journal
            .faults
            .iter()
            .rev()
            .filter(|fault| fault.node == node)
            .cloned()
            .collect();
        let duration = |fault: &NodeFault| {
            fault.grace
                + if matches!(fault.control, NodeControl::Commands { .. }) {
                    COMMAND_TIMEOUT
                } else {
                    EXIT_TIMEOUT
                }
        };
        let in_progress = faults
            .iter()
            .filter(|fault| fault.stage == FaultStage::Begun)
            .map(duration)
            .max()
            .unwrap_or_default();
        Self {
            node,
            faults,
            settled_at: now + in_progress.saturating_sub(journal.age),
            repeat_at: now,
        }
    }

    /// Repairs are harmless on a running node.
    async fn perform(&self, journal: &Journal) -> Result<(), ClusterError> {
        for NodeFault {
            node,
            action,
            control,
            ..
        } in &self.faults
        {
            let controlled = ControlledNode {
                node: *node,
                control,
                clients: &RuntimeClients::default(),
                directory: &journal.directory,
            };
            if let Some(repair) = action.repair() {
                controlled.perform(repair, Duration::ZERO).await?;
            }
        }
        Ok(())
    }

    /// Returns whether the node is back. A node that was repaired externally counts, even if this
    /// repair fails.
    async fn advance(
        &mut self,
        endpoint: &ClusterEndpoint,
        journal: &Journal,
        deadline: Moment,
    ) -> Result<bool, ClusterError> {
        let now = endpoint.clock.now();
        let node = self.node;
        let check = || {
            check_rejoined(
                endpoint,
                &journal.cluster_id,
                node,
                journal.disturbed.contains(&node),
            )
        };
        if now < self.settled_at && check().await.is_ok() {
            return Ok(false);
        }
        self.settled_at = now;
        let mut performed = Ok(());
        if now >= self.repeat_at {
            performed = self.perform(journal).await;
            self.repeat_at = endpoint.clock.now() + REPEAT_INTERVAL;
        }
        match (check().await, performed) {
            (Ok(()), _) => Ok(true),
            (Err(_), Err(error)) => Err(error),
            (Err(why), Ok(())) if now >= deadline => Err(ClusterError::unusable(format!(
                "node {node} is not back: {why}"
            ))),
            (Err(_), Ok(())) => Ok(false),
        }
    }
}

/// Undoes all node faults of the journal, even if one fails. `endpoint` should have every broker as
/// a bootstrap server.
pub(super) async fn repair_nodes(
    endpoint: &ClusterEndpoint,
    journal: &mut Journal,
) -> Result<(), ClusterError> {
    let now = endpoint.clock.now();
    let nodes = BTreeSet::of(journal.faults.iter().map(|fault| fault.node));
    let mut pending: Vec<NodeRepair> = nodes
        .into_iter()
        .map(|node| NodeRepair::of(journal, node, now))
        .collect();
    let deadline = pending
        .iter()
        .map(|repair| repair.settled_at)
        .fold(now, Moment::max)
        + RESTORE_TIMEOUT;
    let mut outcome = Ok(());
    while !pending.is_empty() {
        let results = futures_util::future::join_all(
            pending
                .iter_mut()
                .map(|repair| repair.advance(endpoint, journal, deadline)),
        )
        .await;
        for (repair, result) in std::mem::take(&mut pending).into_iter().zip(results) {
            match result {
                Ok(true) => journal.note(|journal| journal.forget(repair.node, |_| true)),
                Ok(false) => pending.push(repair),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        if !pending.is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    }
    outcome
}
