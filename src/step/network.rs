//! `disconnect` and its repair `connect`.

use super::node::{self, BROKER, NODE, ONE_TARGET};
use super::prelude::*;

static DISCONNECT_KEYS: Table = arguments("`disconnect`", "disconnect", "Takes a node off its network.", &[BROKER, NODE], ONE_TARGET);
static CONNECT_KEYS: Table = arguments("`connect`", "connect", "Brings a node back onto its network.", &[BROKER, NODE], ONE_TARGET);

pub(super) static DISCONNECT: Definition =
    define(&DISCONNECT_KEYS, Effect::Fault(NodeEffect::Disconnected), read_disconnect, "disconnect = { broker = 2 }")
        .about("Takes a node off its network: nobody reaches it, and it reaches nobody.");
pub(super) static CONNECT: Definition =
    define(&CONNECT_KEYS, Effect::Repair(NodeEffect::Connected), read_connect, "connect = { broker = 2 }")
        .about("Brings it back, under the same address.");

fn read_disconnect(arguments: &Fields<'_>, scene: &mut Scene<'_>) -> Option<Operation> {
    read(arguments, Change::Disconnect, scene).map(disconnect)
}

fn read_connect(arguments: &Fields<'_>, scene: &mut Scene<'_>) -> Option<Operation> {
    read(arguments, Change::Connect, scene).map(connect)
}

/// An action on a node's place on the network, which must be the run's own.
fn read(arguments: &Fields<'_>, change: Change, scene: &mut Scene<'_>) -> Option<Target> {
    if scene.network == NetworkMode::Host {
        let message = "on the host's network there is nothing that a node could be taken off";
        scene.report(Problem::error(arguments.span.clone(), message).hint("`network = \"bridge\"` gives the nodes one of their own"));
    }
    node::read(arguments, change, scene)
}

pub(super) fn disconnect(target: Target) -> Operation {
    let call = |node| Call::new(perform, (node, false)).public(Primitive::Node { act: NodeAct::Disconnect, node });
    node::each(StepKind::Disconnect, &target, "", call).needs(Capability::Disconnect).public(Action::Disconnect { target })
}

pub(super) fn connect(target: Target) -> Operation {
    let call = |node| Call::new(perform, (node, true)).public(Primitive::Node { act: NodeAct::Connect, node });
    node::each(StepKind::Connect, &target, "", call).needs(Capability::Disconnect).public(Action::Connect { target })
}

async fn perform(step: Attempt, (node, connects): (BrokerId, bool)) -> Confirmed {
    let cluster = step.cluster();
    let place = |is_connected| if is_connected { "on its network" } else { "off its network" };
    if step.hands.answer(cluster.is_connected(node)).await? == connects {
        return Err(Outcome::NoOp(format!("node {node} is {}", place(connects))));
    }
    let undo = Undo::new(&Heal::Connect(node), move |cluster, _| cluster.connect(node).err_into().boxed());
    if connects {
        step.repair(cluster.connect(node), undo).await?;
    } else {
        step.fault(cluster.disconnect(node), Duration::ZERO, undo).await?;
    }
    let seen = |is_connected| format!("the engine says {}", place(is_connected));
    let serves = async |state| if state == NodeState::Running { step.watch.serves(node, state).await } else { Look::Seen(seen(true)) };
    let look = async |is_connected| match (connects, is_connected) {
        (false, false) => step.watch.is_silent(node, seen(false)).await,
        (true, true) => Look::after(cluster.state(node), serves).await,
        _ => Look::NotYet(seen(is_connected)),
    };
    step.confirm(|| Look::after(cluster.is_connected(node), look)).await
}
