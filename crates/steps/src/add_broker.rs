//! `add-broker`: starts a broker that has not been part of the cluster.

use super::prelude::*;
use super::{node, process};

static KEYS: Table = arguments(
    "`add-broker`",
    "add-broker",
    "Adds a broker to the cluster.",
    &[],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    Footprint::OWN,
    read,
    "add-broker = {}",
)
.about("Adds a broker with the next free ID.");

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if plan_state.layout.is_some() {
        join(1, arguments.span.clone(), plan_state)?;
    }
    if !plan_state.releases.installed.is_empty() {
        let problem = Problem::warning(
            arguments.span.clone(),
            format!("the new broker runs {}", plan_state.releases.initial),
        );
        plan_state.report(
            problem.hint("an earlier `upgrade` does not apply to it; add the broker first"),
        );
    }
    Some(operation())
}

/// Adds `count` brokers to the plan state, unless that exceeds the node limit.
pub(super) fn join(count: usize, span: Range<usize>, plan_state: &mut PlanState<'_>) -> Option<()> {
    if plan_state.nodes.count() + count > NODES_MAX {
        let message = format!("this step exceeds the limit of {NODES_MAX} nodes per cluster");
        return plan_state.reject(span, message, plan_state.describe_nodes());
    }
    for _ in 0..count {
        plan_state.nodes.join();
    }
    Some(())
}

pub(crate) fn operation() -> Operation {
    let call = |node| Call::new(perform, node);
    Operation::new(KIND.kind(), "", Work::Join(call))
        .needs(Capability::AddBroker)
        .takes(StepDuration::start())
}

pub(super) fn check_state(node: BrokerId, state: NodeState) -> Result<(), Outcome> {
    if state == NodeState::NotStarted {
        Ok(())
    } else {
        Err(Outcome::NoOp(format!(
            "node {node} has already joined the cluster"
        )))
    }
}

async fn perform(step: Attempt, node: BrokerId) -> Confirmed {
    check_state(
        node,
        step.injector
            .call_runtime(step.cluster().state(node))
            .await?,
    )?;
    let start = step.inject(step.injector.call_runtime(step.cluster().start(node)));
    step.boot(node, start, || step.poller.serves(node, NodeState::Running))
        .await?;
    // Metadata lists only brokers that are registered and not fenced.
    let joined = |_: &[BrokerId], view: &ClusterView| {
        if view.lists(node) {
            Ok(())
        } else {
            Err(format!("does not list broker {node}"))
        }
    };
    let check = async |state| match state {
        NodeState::Running => step.poller.poll_metadata(Some(&[]), joined).await,
        NodeState::Exited { code } => process::exited(code),
        _ => node::not_yet(state),
    };
    step.confirm_state(node, check).await
}
