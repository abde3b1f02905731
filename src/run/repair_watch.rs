//! Notices a step whose failure leaves a node down for longer than the plan says.
//!
//! No step starts after a failed one. The clients would therefore stall until the end of the run,
//! and be blamed for that. The run must end instead, so that its faults are undone.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::SetOnce;

use chaos_cluster::runtime::Deployment;
use chaos_common::ids::StepNumber;
use chaos_common::masking::Masked;
use chaos_recording::steps::{Effect, NodeEffect, Subject};
use chaos_steps::fault::{NumberedStep, Outcome};

#[derive(Debug)]
pub(super) struct RepairWatch {
    cluster: Arc<dyn Deployment>,
    /// The name and effect of each step that is running, apart from those on members.
    running: Mutex<BTreeMap<StepNumber, (&'static str, Effect)>>,
    /// Receives the first reason to end the run.
    reason: Arc<SetOnce<String>>,
}

impl RepairWatch {
    pub(super) fn new(cluster: Arc<dyn Deployment>, reason: Arc<SetOnce<String>>) -> Self {
        Self {
            cluster,
            running: Mutex::default(),
            reason,
        }
    }

    pub(super) fn requested(&self, step: &NumberedStep) {
        let operation = &step.operation;
        // A step on a member can fail because of the client, which the verdict must then say.
        if !matches!(operation.subject, Subject::Members { .. }) {
            self.running
                .lock()
                .insert(step.number, (operation.kind.name, operation.effect()));
        }
    }

    pub(super) fn finished(&self, step: StepNumber, outcome: &Outcome) {
        let Some((name, effect)) = self.running.lock().remove(&step) else {
            return;
        };
        if leaves_node_down(effect, outcome, self.cluster.has_unrepaired_node()) {
            // Only the first failure is the cause.
            let _ = self.reason.set(format!(
                "the step `{name}` did not succeed, so a fault was not undone in time, and the run \
                 ended early: {}",
                Masked::new(outcome.reason())
            ));
        }
    }
}

/// `has_unrepaired_node` is known only for an existing cluster. On a cluster that chaos has started,
/// a broker that does not come back is a result of the experiment.
fn leaves_node_down(effect: Effect, outcome: &Outcome, has_unrepaired_node: bool) -> bool {
    match (effect, outcome) {
        (_, Outcome::Done | Outcome::NoOp(_)) => false,
        // A wait can fail because of the clients, and a group only repeats the failure of its part.
        (Effect::Wait | Effect::Group, _) => false,
        (Effect::Repair(NodeEffect::Running | NodeEffect::Connected), Outcome::Failed(_)) => true,
        _ => has_unrepaired_node,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_that_prolongs_a_node_fault_ends_the_run() {
        let repair = Effect::Repair(NodeEffect::Running);
        let fault = Effect::Fault(NodeEffect::Paused);
        let failed = Outcome::Failed(String::new());
        // Without an unrepaired node of an existing cluster, and with one.
        for (effect, outcome, expected) in [
            (repair, &failed, [true, true]),
            (repair, &Outcome::NotObserved(String::new()), [false, true]),
            (repair, &Outcome::NoOp(String::new()), [false, false]),
            (repair, &Outcome::Done, [false, false]),
            (fault, &failed, [false, true]),
            (Effect::AdminChange, &failed, [false, true]),
            (Effect::Wait, &failed, [false, false]),
            (Effect::Group, &failed, [false, false]),
        ] {
            assert_eq!(
                [false, true].map(|is_down| leaves_node_down(effect, outcome, is_down)),
                expected,
                "{effect:?}, {outcome:?}"
            );
        }
    }
}
