//! `restart`: a `kill` or `stop`, a delay, and a `start`.

use std::fmt::Display;

use super::member::{self, MEMBER, NODE_OR_MEMBER};
use super::node::{self, BROKER, NODE};
use super::prelude::*;
use super::process::{GRACE, start, take_down};

pub(super) const DOWN: Key = key(
    "down",
    Kind::Duration,
    Default("4s"),
    "down = \"4s\"",
    "How long it stays down.",
);
pub(super) const HOW: Kind = Kind::Choice {
    words: &["kill", "stop"],
};
const RESTART_HOW: Kind = Kind::Choice {
    words: &["kill", "stop", POWER_LOSS],
};
const POWER_LOSS: &str = "power-loss";

static KEYS: Table = arguments(
    "`restart`",
    "restart",
    "Kills or stops a node or member, waits, and starts it again.",
    &[
        BROKER,
        NODE,
        MEMBER,
        key(
            "how",
            RESTART_HOW,
            Default("kill"),
            "how = \"stop\"",
            "Shutdown method. Only a broker can lose power.",
        ),
        GRACE,
        DOWN,
        key(
            "unchanged",
            Kind::Choice {
                words: &["fail", "continue"],
            },
            Default("fail"),
            "unchanged = \"continue\"",
            "What the run does if the member has already exited. With `continue`, the step only \
             starts it.",
        ),
    ],
    NODE_OR_MEMBER,
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Group,
    Footprint::OWN,
    read,
    "restart = { broker = 2, down = \"4s\" }",
);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let how = shutdown_method("how", arguments, plan_state);
    let loses_power = arguments.choice("how") == Some(POWER_LOSS);
    if loses_power && !arguments.has("broker") {
        return plan_state.reject(
            arguments.span_of("how"),
            "only a broker can lose power",
            "use `how = \"kill\"`",
        );
    }
    if arguments.has("member") {
        return member::read_restart(arguments, how?, arguments.duration("down")?, plan_state);
    }
    if arguments.has("unchanged") {
        plan_state.error(
            arguments.key_span("unchanged"),
            "`unchanged` applies only to a member",
            "remove this key",
        );
    }
    let down = downtime(arguments, plan_state);
    let target = node::read(arguments, NodeChange::Restart, plan_state)?;
    if target == Target::All {
        warn_if_all_restart(arguments.span_of("broker"), plan_state);
    }
    Some(if loses_power {
        by_fault(&target, super::power_loss::operation, POWER_LOSS, down?)
    } else {
        operation(&target, how?, down?)
    })
}

/// How long nodes stay down. Kubernetes restarts a pod as soon as it can.
pub(super) fn downtime(arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Duration> {
    let down = arguments.duration("down")?;
    if plan_state.has_pods && arguments.has("down") && !down.is_zero() {
        let hint =
            "remove `down`, or set it to \"0s\", for example with --set 'step.*.rolling.down=0s'";
        plan_state.error(
            arguments.span_of("down"),
            "Kubernetes restarts a pod by itself, so its downtime cannot be chosen",
            hint,
        );
    }
    Some(if plan_state.has_pods {
        Duration::ZERO
    } else {
        down
    })
}

/// Reads the shutdown method: `kill`, or `stop` with its grace period.
pub(super) fn shutdown_method(
    key: &str,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Down> {
    let how = arguments.choice(key);
    let grace = arguments.duration("grace");
    if let Some(how) = how.filter(|how| *how != "stop" && arguments.has("grace")) {
        let message = format!("`grace` applies to \"stop\", not to \"{how}\"");
        plan_state.error(
            arguments.key_span("grace"),
            message,
            format!("set `{key} = \"stop\"`, or remove `grace`"),
        );
    }
    match how? {
        "stop" => Some(Down::Stop { grace: grace? }),
        _ => Some(Down::Kill),
    }
}

/// Warns that restarting all combined nodes at once loses the quorum temporarily.
fn warn_if_all_restart(span: Range<usize>, plan_state: &PlanState<'_>) {
    let combined = plan_state
        .layout
        .filter(|layout| layout.brokers() == layout.controllers() && layout.nodes().len() > 1);
    if combined.is_some() {
        let message = "restarting all nodes at once makes the metadata quorum unavailable";
        plan_state.report(
            Problem::warning(span, message).hint("use `rolling` to restart one node at a time"),
        );
    }
}

pub(crate) fn operation(target: &Target, how: Down, down: Duration) -> Operation {
    by_fault(target, move |target| take_down(target, how), how, down)
}

fn by_fault(
    target: &Target,
    fault: impl Fn(&Target) -> Operation + Send + Sync + 'static,
    how: impl Display,
    down: Duration,
) -> Operation {
    let role = target.clone();
    let sample = fault(&Target::All);
    let then = Arc::new(move |nodes: Vec<BrokerId>| {
        let target = node::pinned(&role, &nodes);
        Ok(Work::temporary(fault(&target), down, start(&target)))
    });
    // The part that takes the node down records its roles.
    let work = Work::Resolve {
        targets: vec![target.clone()],
        is_fault: false,
        then,
    };
    let operation = Operation::new(
        KIND.kind(),
        format!("{target}: {how}, {} down", show_duration(down)),
        work,
    );
    with_parts(operation, &sample, down).on(text::target(target))
}

/// Gives an operation the parts, details and length of one restart.
pub(super) fn restarting(operation: Operation, how: Down, down: Duration) -> Operation {
    with_parts(operation, &take_down(&Target::All, how), down)
}

fn with_parts(operation: Operation, fault: &Operation, down: Duration) -> Operation {
    let acknowledged = (fault.length)(1).acknowledged + Estimate::exactly(down);
    Operation {
        parts: vec![fault.kind, super::process::START.kind()],
        needs: fault.needs,
        ..operation
    }
    .details(format!(
        "({}, down {})",
        fault.action(),
        text::duration(down)
    ))
    .takes(StepDuration {
        acknowledged,
        observed: acknowledged + StepDuration::start().observed,
    })
}
