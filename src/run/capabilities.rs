//! Rejects a plan that needs more than its runtime or cluster can do. Pure; called before anything starts.

use crate::cluster::ClusterError;
use crate::cluster::runtime::Capability;
use crate::engine::workload;
use crate::plan::model::{Action, Plan, Step};

/// Fails with the first need of the plan's steps and workloads that is not supported.
pub(super) fn check(plan: &Plan, supports: impl Fn(Capability) -> bool) -> Result<(), ClusterError> {
    // A workload that this build lacks is reported by `started::workloads`.
    let of_workloads = workload::of(plan).into_iter().flatten().flat_map(|workload| workload.needs().to_vec());
    let missing = plan.steps.iter().flat_map(needs).chain(of_workloads).find(|capability| !supports(*capability));
    missing.map_or(Ok(()), |capability| Err(ClusterError::Unsupported(capability.to_string())))
}

fn needs(step: &Step) -> Vec<Capability> {
    match &step.action {
        Action::Kill { .. } | Action::Stop { .. } | Action::Start { .. } | Action::Restart { .. } | Action::Rolling { .. } => {
            vec![Capability::Restart]
        }
        Action::Pause { .. } | Action::Unpause { .. } => vec![Capability::Pause],
        Action::Disconnect { .. } | Action::Connect { .. } => vec![Capability::Disconnect],
        Action::Limit { .. } => vec![Capability::Limit],
        Action::AddBroker => vec![Capability::AddBroker],
        Action::NodeLink { .. } => vec![Capability::NodeLinks],
        Action::ClientLink { .. } => vec![Capability::ClientLinks],
        Action::Repeat { steps, .. } => steps.iter().flat_map(needs).collect(),
        // Admin changes and waits use only the Kafka protocol.
        _ => Vec::new(),
    }
}
