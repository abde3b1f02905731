//! `kill` and `stop`, and their repair `start`.

use super::member::{self, MEMBER, NODE_OR_MEMBER};
use super::node::{self, BROKER, NODE};
use super::prelude::*;
use chaos_cluster::Replacement;
use chaos_member::control::Act;

/// Time for a controlled shutdown.
pub(super) const GRACE: Key = key(
    "grace",
    Kind::Duration,
    Default("30s"),
    "grace = \"30s\"",
    "Time allowed for a controlled shutdown before SIGKILL.",
);
static KILL_KEYS: Table = arguments(
    "`kill`",
    "kill",
    "Sends SIGKILL to a node or member.",
    &[BROKER, NODE, MEMBER],
    NODE_OR_MEMBER,
);
static STOP_KEYS: Table = arguments(
    "`stop`",
    "stop",
    "Sends SIGTERM, then SIGKILL after the grace period.",
    &[BROKER, NODE, MEMBER, GRACE],
    NODE_OR_MEMBER,
);
static START_KEYS: Table = arguments(
    "`start`",
    "start",
    "Starts a node or member that is down.",
    &[BROKER, NODE, MEMBER],
    NODE_OR_MEMBER,
);

pub(super) static KILL: Definition = define(
    &KILL_KEYS,
    Effect::Fault(NodeEffect::Exited),
    Footprint::of(Change::Node(NodeAction::Kill)),
    read_kill,
    "kill = { broker = 2 }",
);
pub(super) static STOP: Definition = define(
    &STOP_KEYS,
    Effect::Fault(NodeEffect::Exited),
    Footprint::of(Change::Node(NodeAction::Stop)),
    read_stop,
    "stop = { broker = 2, grace = \"30s\" }",
);
pub(super) static START: Definition = define(
    &START_KEYS,
    Effect::Repair(NodeEffect::Running),
    Footprint::of(Change::Node(NodeAction::Start)),
    read_start,
    "start = { broker = 2 }",
);

const SHUTDOWN: Duration = Duration::from_secs(2);

fn read_kill(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if arguments.has("member") {
        return member::read(arguments, Act::Kill, plan_state);
    }
    read_fault(arguments, Some(Down::Kill), plan_state)
}

fn read_stop(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let grace = arguments.duration("grace");
    if arguments.has("member") {
        return member::read(arguments, Act::Stop(grace?), plan_state);
    }
    read_fault(
        arguments,
        grace.map(|grace| Down::Stop { grace }),
        plan_state,
    )
}

/// A pod does not stay down, so its fault is a restart.
fn read_fault(
    arguments: &Fields<'_>,
    how: Option<Down>,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    let target = node::read(
        arguments,
        if plan_state.has_pods {
            NodeChange::Restart
        } else {
            NodeChange::TakeDown
        },
        plan_state,
    )?;
    Some(if plan_state.has_pods {
        super::restart::operation(&target, how?, Duration::ZERO)
    } else {
        take_down(&target, how?)
    })
}

fn read_start(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if arguments.has("member") {
        return member::read(arguments, Act::Start, plan_state);
    }
    if plan_state.has_pods {
        let message = "Kubernetes restarts a pod by itself, so it cannot be started later";
        return plan_state.reject(
            arguments.span.clone(),
            message,
            "remove this step; `kill` and `stop` wait for the pod's return",
        );
    }
    node::read(arguments, NodeChange::Start, plan_state)
        .as_ref()
        .map(start)
}

pub fn take_down(target: &Target, how: Down) -> Operation {
    let call = move |node| Call::new(inject, (node, how));
    let Down::Stop { grace } = how else {
        return node::each(KILL.kind(), target, "", call).needs(Capability::Restart);
    };
    node::each(
        STOP.kind(),
        target,
        &format!(", grace {}", show_duration(grace)),
        call,
    )
    .needs(Capability::Restart)
    .details(format!("(grace {})", text::duration(grace)))
    .takes(StepDuration::both(Estimate::between(SHUTDOWN, grace)))
}

pub fn start(target: &Target) -> Operation {
    let call = |node| Call::new(repair, node);
    node::each(START.kind(), target, "", call)
        .needs(Capability::Restart)
        .takes(StepDuration::start())
}

async fn inject(step: Attempt, (node, how): (BrokerId, Down)) -> Confirmed {
    step.admit(
        node,
        if how == Down::Kill {
            NodeAction::Kill
        } else {
            NodeAction::Stop
        },
    )
    .await?;
    match how {
        Down::Kill => {
            step.fault(step.cluster().kill(node), Duration::ZERO, undo(node))
                .await?;
        }
        Down::Stop { grace } => {
            step.fault(step.cluster().stop(node, grace), grace, undo(node))
                .await?;
        }
    }
    confirm_down(&step, node).await
}

pub(super) async fn confirm_down(step: &Attempt, node: BrokerId) -> Confirmed {
    let check = async |state| match state {
        NodeState::Exited { .. } if !step.cluster().observes_process(node) => {
            step.poller
                .poll_unresponsive(node, node::UNRESPONSIVE.to_owned())
                .await
        }
        NodeState::Exited { code } => {
            step.poller
                .poll_unresponsive(node, format!("exit code {code}"))
                .await
        }
        NodeState::Absent => {
            step.poller
                .poll_unresponsive(node, "the container no longer exists".to_owned())
                .await
        }
        _ => node::not_yet(state),
    };
    step.confirm_state(node, check).await
}

async fn repair(step: Attempt, node: BrokerId) -> Confirmed {
    start_as(&step, node, None, async |detail| PollResult::Met(detail)).await
}

/// Starts a node that is down, or its replacement. Once it serves, `also` continues the
/// confirmation.
pub(super) async fn start_as<L: Future<Output = PollResult<String>>>(
    step: &Attempt,
    node: BrokerId,
    replacement: Option<&Replacement>,
    also: impl Fn(String) -> L,
) -> Confirmed {
    step.require(node, NodeEffect::Exited).await?;
    let start = async {
        if let Some(replacement) = replacement {
            step.cluster().replace(node, replacement).await?;
            if replacement.has_empty_disk {
                step.report_removed_data(node, true);
            }
        }
        step.cluster().start(node).await
    };
    let serves = || step.poller.serves(node, NodeState::Running);
    step.boot(node, step.repair(start.boxed(), undo(node)), serves)
        .await?;
    let check = async |state| match step.poll_recovered(node, state).await {
        PollResult::Met(detail) => also(detail).await,
        other => other,
    };
    step.confirm_state(node, check).await
}

/// Fails the confirmation, because the node exited during startup.
pub(super) fn exited(code: i64) -> PollResult<String> {
    PollResult::Never(format!(
        "the process exited during startup (exit code {code})"
    ))
}

pub(super) fn undo(node: BrokerId) -> Undo {
    Undo::new(UndoKey::Start(node), move |cluster, _| {
        cluster.start(node).err_into().boxed()
    })
}
