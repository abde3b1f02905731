//! Polls the nodes for `fault_watch`, for as long as a run has the lease. Read-only.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use super::ExistingCluster;
use crate::existing::fault_watch::{FaultWatch, POLL_INTERVAL, Poll};
use crate::existing::journal::FaultStage;
use crate::{Cluster, NodeState};
use chaos_common::ordering::CollectTree;

impl ExistingCluster {
    /// Returns the first danger. `None`: the run changes no broker.
    pub(super) async fn watch_faults(&self) -> Option<String> {
        let lease = &self.admission.claim.as_ref()?.lease;
        let topics = lease.deciding_topics();
        let admin = self.endpoint.admin(Vec::new());
        let mut watch = FaultWatch::default();
        let mut seen_running = BTreeSet::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let began = self.endpoint.clock.now();
            let before = self.shared.state().down();
            let others = || self.nodes.iter().filter(|node| !before.contains(&node.id));
            let brokers =
                others().filter_map(|node| Some((node.id, node.client_listener.as_ref()?)));
            let view = async |(broker, listener)| {
                (
                    broker,
                    admin.metadata_of(listener, Some(&topics)).await.ok(),
                )
            };
            let mut views = join_all(Vec::from_iter(brokers.map(view))).await;
            let mut stopped_controllers = BTreeSet::new();
            for controller in Vec::from_iter(
                others()
                    .filter(|node| !node.is_broker && self.observes_process(node.id))
                    .map(|node| node.id),
            ) {
                match self.state(controller).await {
                    Ok(NodeState::Running) => {
                        seen_running.insert(controller);
                    }
                    Ok(_) if seen_running.contains(&controller) => {
                        stopped_controllers.insert(controller);
                    }
                    _ => {}
                }
            }
            // The run may have begun another fault meanwhile.
            let state = self.shared.state();
            let down = state.down();
            views.retain(|(broker, _)| !down.contains(broker));
            stopped_controllers.retain(|controller| !down.contains(controller));
            let has_fault = !state.journal.configs.is_empty()
                || state
                    .journal
                    .faults
                    .iter()
                    .any(|fault| fault.stage != FaultStage::Repairing);
            if let Some(danger) = watch.observe(
                &Poll {
                    began,
                    has_fault,
                    views: views.into_iter().collect_tree(),
                    stopped_controllers,
                },
                lease,
            ) {
                return Some(danger.to_string());
            }
        }
    }
}
