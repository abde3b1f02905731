//! `pause` and its repair `unpause`.

use super::member::{self, MEMBER, NODE_OR_MEMBER};
use super::node::{self, BROKER, NODE};
use super::prelude::*;
use chaos_member::control::Act;

static PAUSE_KEYS: Table = arguments(
    "`pause`",
    "pause",
    "Freezes a node or member.",
    &[BROKER, NODE, MEMBER],
    NODE_OR_MEMBER,
);
static UNPAUSE_KEYS: Table = arguments(
    "`unpause`",
    "unpause",
    "Resumes a paused node or member.",
    &[BROKER, NODE, MEMBER],
    NODE_OR_MEMBER,
);

pub(super) static PAUSE: Definition = define(
    &PAUSE_KEYS,
    Effect::Fault(NodeEffect::Paused),
    Footprint::of(Change::Node(NodeAction::Pause)),
    read_pause,
    "pause = { broker = 2 }",
)
.about("Freezes a node or member without closing its connections.");
pub(super) static UNPAUSE: Definition = define(
    &UNPAUSE_KEYS,
    Effect::Repair(NodeEffect::Running),
    Footprint::of(Change::Node(NodeAction::Unpause)),
    read_unpause,
    "unpause = { broker = 2 }",
)
.about("Resumes a paused node or member.");

fn read_pause(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if arguments.has("member") {
        return member::read(arguments, Act::Pause, plan_state);
    }
    node::read(arguments, NodeChange::Pause, plan_state)
        .as_ref()
        .map(pause)
}

fn read_unpause(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if arguments.has("member") {
        return member::read(arguments, Act::Unpause, plan_state);
    }
    node::read(arguments, NodeChange::Unpause, plan_state)
        .as_ref()
        .map(unpause)
}

pub fn pause(target: &Target) -> Operation {
    let call = |node| Call::new(inject, node);
    node::each(PAUSE.kind(), target, "", call).needs(Capability::Pause)
}

pub(crate) fn unpause(target: &Target) -> Operation {
    let call = |node| Call::new(repair, node);
    node::each(UNPAUSE.kind(), target, "", call).needs(Capability::Pause)
}

async fn inject(step: Attempt, node: BrokerId) -> Confirmed {
    step.admit(node, NodeAction::Pause).await?;
    step.fault(step.cluster().pause(node), Duration::ZERO, undo(node))
        .await?;
    let check = async |state| match state {
        NodeState::Paused if step.cluster().observes_process(node) => {
            PollResult::Met("the container is paused".to_owned())
        }
        NodeState::Paused => {
            step.poller
                .poll_unresponsive(node, node::UNRESPONSIVE.to_owned())
                .await
        }
        _ => node::not_yet(state),
    };
    step.confirm_state(node, check).await
}

async fn repair(step: Attempt, node: BrokerId) -> Confirmed {
    step.require(node, NodeEffect::Paused).await?;
    step.repair(step.cluster().unpause(node), undo(node))
        .await?;
    step.confirm_state(node, |state| step.poll_recovered(node, state))
        .await
}

/// The undo also runs before teardown, because a paused process does not react to `stop`.
fn undo(node: BrokerId) -> Undo {
    Undo::new(UndoKey::Unpause(node), move |cluster, _| {
        cluster.unpause(node).err_into().boxed()
    })
    .before_teardown()
}
