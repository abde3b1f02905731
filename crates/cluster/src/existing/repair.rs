//! Repairs node faults. A fault leaves the journal only when its node is back. The repair is
//! repeated until then, because in ZooKeeper mode a broker exits during startup while its previous
//! session exists. A repair that fails is retried, unless it was denied.
//!
//! This module never takes a node down. If a fault was still in progress when its run was killed,
//! it waits for the fault to complete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::sleep;

use super::control::{COMMAND_TIMEOUT, ControlledNode, RuntimeClients};
use super::journal::{FaultStage, Journal, NodeFault};
use super::survey::ClusterEndpoint;
use crate::ClusterError;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Tree;
use chaos_model::NodeControl;

/// The time allowed for brokers to recover their logs and for killed group members to leave.
pub(super) const RESTORE_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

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

/// A node whose repair has failed, and has not succeeded since.
#[derive(Clone, Debug)]
pub(super) struct FailedRepair {
    /// The start of the first attempt that failed.
    since: Moment,
    reason: String,
    pub(super) is_denied: bool,
    /// `None`: it was denied, or its time is over.
    pub(super) retry_at: Option<Moment>,
}

impl FailedRepair {
    /// `began` and `now` are the start and the end of the attempt that has just failed.
    pub(super) fn new(
        earlier: Option<&Self>,
        error: &ClusterError,
        control: &NodeControl,
        (began, now): (Moment, Moment),
    ) -> Self {
        let since = earlier.map_or(began, |earlier| earlier.since);
        // A command may log in somewhere, where frequent failures could lock its user out.
        let backoff = match control {
            NodeControl::Commands { .. } => now.since(since).clamp(RETRY_BACKOFF, REPEAT_INTERVAL),
            NodeControl::Container(_) | NodeControl::Pod(_) => RETRY_BACKOFF,
        };
        let is_denied = error.is_denial();
        let retry_at = now + backoff;
        Self {
            since,
            reason: error.to_string(),
            is_denied,
            retry_at: (!is_denied && retry_at <= since + RESTORE_TIMEOUT).then_some(retry_at),
        }
    }

    pub(super) fn error(&self) -> ClusterError {
        if self.is_denied {
            ClusterError::Denied(self.reason.clone())
        } else {
            ClusterError::unusable(self.reason.clone())
        }
    }
}

/// One node's faults, the latest first.
struct NodeRepair {
    node: BrokerId,
    faults: Vec<NodeFault>,
    /// Until this time, a node that is up may still be about to go down.
    settled_at: Moment,
    /// `None`: no further attempt is made.
    repeat_at: Option<Moment>,
    failed: Option<FailedRepair>,
}

impl NodeRepair {
    fn of(journal: &Journal, node: BrokerId, failed: Option<FailedRepair>, now: Moment) -> Self {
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
            repeat_at: Some(now).filter(|_| failed.as_ref().is_none_or(|failed| !failed.is_denied)),
            failed,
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
        if self.repeat_at.is_some_and(|at| now >= at) {
            let performed = self.perform(journal).await;
            let ended = endpoint.clock.now();
            let control = &self.faults[0].control;
            self.failed = performed.err().map(|error| {
                FailedRepair::new(self.failed.as_ref(), &error, control, (now, ended))
            });
            self.repeat_at = match &self.failed {
                Some(failed) => failed.retry_at,
                None => Some(ended + REPEAT_INTERVAL),
            };
        }
        let Err(why) = check().await else {
            return Ok(true);
        };
        match &self.failed {
            Some(failed) if self.repeat_at.is_none() || now >= deadline => Err(failed.error()),
            None if now >= deadline => Err(ClusterError::unusable(format!(
                "node {node} is not back: {why}"
            ))),
            _ => Ok(false),
        }
    }
}

/// Undoes all node faults of the journal, even if one fails. `endpoint` should have every broker as
/// a bootstrap server. `failed` has the repairs that this process has tried in vain.
pub(super) async fn repair_nodes(
    endpoint: &ClusterEndpoint,
    journal: &mut Journal,
    mut failed: BTreeMap<BrokerId, FailedRepair>,
) -> Result<(), ClusterError> {
    let now = endpoint.clock.now();
    let nodes = BTreeSet::of(journal.faults.iter().map(|fault| fault.node));
    let mut pending: Vec<NodeRepair> = nodes
        .into_iter()
        .map(|node| NodeRepair::of(journal, node, failed.remove(&node), now))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The times in ms of all attempts, each of which fails at once.
    fn attempts(error: &ClusterError, control: &NodeControl) -> Vec<u64> {
        let mut times = Vec::new();
        let mut failed = None;
        let mut next = Some(Moment(0));
        while let Some(now) = next {
            times.push(now.0 / 1_000);
            let latest = FailedRepair::new(failed.as_ref(), error, control, (now, now));
            next = latest.retry_at;
            failed = Some(latest);
        }
        times
    }

    #[test]
    fn a_failed_repair_is_retried_for_two_minutes_unless_it_is_denied() {
        let engine = |status_code| ClusterError::Engine {
            doing: String::new(),
            source: Box::new(bollard::errors::Error::DockerResponseServerError {
                status_code,
                message: String::new(),
            }),
        };
        let container = NodeControl::Container("c9".to_owned());
        assert_eq!(
            attempts(&engine(500), &container),
            Vec::from_iter((0..=120_000).step_by(500))
        );
        assert_eq!(attempts(&engine(403), &container), [0]);

        let commands = NodeControl::Commands {
            commands: BTreeMap::new(),
            shell: Vec::new(),
            secrets: Vec::new(),
        };
        let mut expected = vec![0, 500, 1_000, 2_000, 4_000, 8_000];
        expected.extend((16_000..120_000).step_by(10_000));
        assert_eq!(
            attempts(&ClusterError::unusable(String::new()), &commands),
            expected
        );
    }
}
