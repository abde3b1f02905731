//! `restart`: a `kill` or `stop`, a delay, and a `start`.

use super::member::{self, MEMBER, NODE_OR_MEMBER};
use super::node::{self, BROKER, NODE};
use super::prelude::*;
use super::process::{GRACE, start, take_down};

/// Time between down and up.
pub(super) const DOWN: Key = key("down", Kind::Duration, Default("4s"), "down = \"4s\"", "How long it stays down.");
/// Kill or stop.
pub(super) const HOW: Kind = Kind::Choice { words: &["kill", "stop"] };
static KEYS: Table = arguments(
    "`restart`",
    "restart",
    "Kills or stops a node or member, waits, and starts it again.",
    &[BROKER, NODE, MEMBER, key("how", HOW, Default("kill"), "how = \"stop\"", "Shutdown method."), GRACE, DOWN],
    NODE_OR_MEMBER,
);

pub(super) static KIND: Definition = define(&KEYS, Effect::Group, read, "restart = { broker = 2, down = \"4s\" }");

fn read(arguments: &Fields<'_>, scene: &mut Scene<'_>) -> Option<Operation> {
    let how = down_by("how", arguments, scene);
    if arguments.has("member") {
        return member::read_restart(arguments, how?, arguments.duration("down")?, scene);
    }
    let down = downtime(arguments, scene);
    let target = node::read(arguments, Change::Restart, scene)?;
    if target == Target::All {
        warn_if_all_restart(arguments.span_of("broker"), scene);
    }
    Some(operation(&target, how?, down?))
}

/// How long nodes stay down. Kubernetes restarts a pod as soon as it can.
pub(super) fn downtime(arguments: &Fields<'_>, scene: &Scene<'_>) -> Option<Duration> {
    let down = arguments.duration("down")?;
    if scene.has_pods && arguments.has("down") && !down.is_zero() {
        let problem = Problem::error(arguments.span_of("down"), "Kubernetes restarts a pod by itself, so its downtime cannot be chosen");
        scene.report(problem.hint("remove `down`, or set it to \"0s\", for example with --set 'step.*.rolling.down=0s'"));
    }
    Some(if scene.has_pods { Duration::ZERO } else { down })
}

/// How nodes go down: `kill`, or `stop` with its grace.
pub(super) fn down_by(key: &str, arguments: &Fields<'_>, scene: &Scene<'_>) -> Option<Down> {
    let (how, grace) = (arguments.choice(key), arguments.duration("grace"));
    if how == Some("kill") && arguments.has("grace") {
        let problem = Problem::error(arguments.key_span("grace"), "`grace` applies to \"stop\", not to \"kill\"");
        scene.report(problem.hint(format!("set `{key} = \"stop\"`, or remove `grace`")));
    }
    match how? {
        "stop" => Some(Down::Stop { grace: grace? }),
        _ => Some(Down::Kill),
    }
}

/// All combined nodes down at once take the quorum along, if only for a while.
fn warn_if_all_restart(place: Range<usize>, scene: &Scene<'_>) {
    let combined = scene.layout.filter(|layout| layout.brokers() == layout.controllers() && layout.nodes().len() > 1);
    if combined.is_some() {
        let message = "restarting all nodes at once makes the metadata quorum unavailable";
        scene.report(Problem::warning(place, message).hint("use `rolling` to restart one node at a time"));
    }
}

pub(crate) fn operation(target: &Target, how: Down, down: Duration) -> Operation {
    let role = target.clone();
    let then = Arc::new(move |nodes: Vec<BrokerId>| {
        let target = node::pinned(&role, &nodes);
        Ok(Work::temporary(take_down(&target, how), down, start(&target)))
    });
    // The part that takes the node down records its roles.
    let work = Work::Resolve { targets: vec![target.clone()], is_fault: false, then };
    let operation = Operation::new(KIND.kind(), format!("{target}: {how}, {} down", show_duration(down)), work);
    restarting(operation, how, down).on(text::target(target)).public(target.released().map(|target| Action::Restart { target, how, down }))
}

/// Gives an operation the parts, details and length of one restart.
pub(super) fn restarting(operation: Operation, how: Down, down: Duration) -> Operation {
    let fault = take_down(&Target::All, how);
    let acknowledged = (fault.length)(1).acknowledged + Estimate::exactly(down);
    Operation { parts: vec![fault.kind, super::process::START.kind()], needs: fault.needs, ..operation }
        .details(format!("({}, down {})", fault.action(), text::duration(down)))
        .takes(Length { acknowledged, observed: acknowledged + Length::start().observed })
}
