//! Rejects a plan that needs more than its runtime or cluster can do. Called before anything
//! starts.

use chaos_cluster::ClusterError;
use chaos_cluster::runtime::{self, Capability};
use chaos_engine::workload;
use chaos_plan::Scenario;
use chaos_steps::fault::operation::flatten;

/// Fails with the first need of the plan's steps and workloads that is not supported.
pub(super) fn check(
    plan: &Scenario,
    supports: impl Fn(Capability) -> bool,
) -> Result<(), ClusterError> {
    // A workload that this build lacks is reported by `started::workloads`.
    let of_workloads = workload::workloads_of(plan)
        .into_iter()
        .flatten()
        .flat_map(|workload| workload.needs().to_vec());
    let of_steps: Vec<_> = flatten(&plan.steps)
        .iter()
        .filter_map(|step| step.operation.needs)
        .collect();
    let missing = of_steps
        .into_iter()
        .chain(of_workloads)
        .find(|capability| !supports(*capability));
    missing.map_or(Ok(()), |capability| {
        Err(ClusterError::Unsupported(capability.to_string()))
    })
}

/// Fails if this machine lacks what the plan's steps need on a cluster of its own.
pub(super) async fn check_machine(plan: &Scenario) -> Result<(), ClusterError> {
    if plan.existing.is_none() {
        for capability in Vec::from_iter(
            flatten(&plan.steps)
                .iter()
                .filter_map(|step| step.operation.needs),
        ) {
            runtime::DEFAULT.check_machine(capability).await?;
        }
    }
    Ok(())
}
