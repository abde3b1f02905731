//! `disconnect` and its repair `connect`.

use super::node::{self, BROKER, NODE, ONE_TARGET};
use super::prelude::*;

static DISCONNECT_KEYS: Table = arguments(
    "`disconnect`",
    "disconnect",
    "Disconnects a node from the network.",
    &[BROKER, NODE],
    ONE_TARGET,
);
static CONNECT_KEYS: Table = arguments(
    "`connect`",
    "connect",
    "Reconnects a node to the network.",
    &[BROKER, NODE],
    ONE_TARGET,
);

pub(super) static DISCONNECT: Definition = define(
    &DISCONNECT_KEYS,
    Effect::Fault(NodeEffect::Disconnected),
    Footprint::OWN,
    read_disconnect,
    "disconnect = { broker = 2 }",
)
.about("Isolates a node from all nodes and clients.");
pub(super) static CONNECT: Definition = define(
    &CONNECT_KEYS,
    Effect::Repair(NodeEffect::Connected),
    Footprint::OWN,
    read_connect,
    "connect = { broker = 2 }",
)
.about("Reconnects a node at its previous address.");

fn read_disconnect(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    read(arguments, NodeChange::Disconnect, plan_state)
        .as_ref()
        .map(disconnect)
}

fn read_connect(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    read(arguments, NodeChange::Connect, plan_state)
        .as_ref()
        .map(connect)
}

/// Reads the target. These steps need the run's own network, not the host's.
fn read(
    arguments: &Fields<'_>,
    change: NodeChange,
    plan_state: &mut PlanState<'_>,
) -> Option<Target> {
    if plan_state.network == NetworkMode::Host {
        let message = "nodes cannot be disconnected from the host network";
        plan_state.error(
            arguments.span.clone(),
            message,
            "set `network = \"bridge\"` in [cluster]",
        );
    }
    node::read(arguments, change, plan_state)
}

pub(crate) fn disconnect(target: &Target) -> Operation {
    let call = |node| Call::new(perform, (node, false));
    node::each(DISCONNECT.kind(), target, "", call).needs(Capability::Disconnect)
}

pub(crate) fn connect(target: &Target) -> Operation {
    let call = |node| Call::new(perform, (node, true));
    node::each(CONNECT.kind(), target, "", call).needs(Capability::Disconnect)
}

async fn perform(step: Attempt, (node, connects): (BrokerId, bool)) -> Confirmed {
    let cluster = step.cluster();
    let state_name = |is_connected| {
        if is_connected {
            "connected"
        } else {
            "disconnected"
        }
    };
    if step
        .injector
        .call_runtime(cluster.is_connected(node))
        .await?
        == connects
    {
        return Err(Outcome::NoOp(format!(
            "node {node} is already {}",
            state_name(connects)
        )));
    }
    let undo = Undo::new(UndoKey::Connect(node), move |cluster, _| {
        cluster.connect(node).err_into().boxed()
    });
    if connects {
        step.repair(cluster.connect(node), undo).await?;
    } else {
        step.fault(cluster.disconnect(node), Duration::ZERO, undo)
            .await?;
    }
    let describe = |is_connected| format!("the container is {}", state_name(is_connected));
    let serves = async |state| {
        if state == NodeState::Running {
            step.poller.serves(node, state).await
        } else {
            PollResult::Met(describe(true))
        }
    };
    let check = async |is_connected| match (connects, is_connected) {
        (false, false) => step.poller.poll_unresponsive(node, describe(false)).await,
        (true, true) => PollResult::after(cluster.state(node), serves).await,
        _ => PollResult::NotYet(describe(is_connected)),
    };
    step.confirm(|| PollResult::after(cluster.is_connected(node), check))
        .await
}
