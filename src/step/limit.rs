//! `limit`: caps a node's CPU or memory, or lifts the cap.

use super::node::{self, BROKER, NODE, ONE_TARGET};
use super::prelude::*;
use crate::cluster::Limits;

static KEYS: Table = arguments(
    "`limit`",
    "limit",
    "Limits what a node may use; at least one of `cpus` and `memory`.",
    &[
        BROKER,
        NODE,
        key("cpus", Kind::CpusOrNone, Optional, "cpus = 0.5", "So many cores at most; \"none\": all of them. Absent: as before."),
        key(
            "memory",
            Kind::SizeOrNone { min: 64 << 20, max: 64 << 30 },
            Optional,
            "memory = \"512 MiB\"",
            "So much memory at most; \"none\": what [cluster] says. Absent: as before.",
        ),
    ],
    ONE_TARGET,
);

pub(super) static KIND: Definition = define(&KEYS, Effect::Fault(NodeEffect::Unchanged), read, "limit = { broker = 2, cpus = 0.5 }")
    .about("Limits what a node may use, or takes such a limit away.");

fn read(arguments: &Fields<'_>, scene: &mut Scene<'_>) -> Option<Operation> {
    let change = LimitChange { cpu_thousandths: arguments.cpus_or_none("cpus"), memory_bytes: arguments.size_or_none("memory") };
    if !arguments.has("cpus") && !arguments.has("memory") {
        let problem = Problem::error(arguments.span.clone(), "`limit` limits nothing: it takes `cpus`, `memory` or both");
        scene.report(problem.hint("for instance `cpus = 0.5`").absent());
    }
    if let Some(Ceiling::AtMost(memory)) = change.memory_bytes
        && memory <= scene.heap_bytes
    {
        let message = format!("a heap of {} does not fit into {}", show_size(scene.heap_bytes), show_size(memory));
        let hint = "the kernel may end the node, or refuse the limit; if that is not meant, leave room for the heap and half as much more";
        scene.report(Problem::warning(arguments.span_of("memory"), message).hint(hint));
    }
    let is_read = change.cpu_thousandths.is_some() == arguments.has("cpus") && change.memory_bytes.is_some() == arguments.has("memory");
    if !is_read || change == (LimitChange { cpu_thousandths: None, memory_bytes: None }) {
        scene.nodes.forget_all();
        return None;
    }
    node::read(arguments, Change::Limit(change), scene).map(|target| operation(target, change))
}

pub(super) fn operation(target: Target, change: LimitChange) -> Operation {
    let call = move |node| Call::new(perform, (node, change)).public(Primitive::Node { act: NodeAct::Limit(change), node });
    let operation = node::each(StepKind::Limit, &target, &format!(": {change}"), call).needs(Capability::Limit);
    operation.details(format!("({change})")).public(Action::Limit { target, change })
}

async fn perform(step: Attempt, (node, change): (BrokerId, LimitChange)) -> Confirmed {
    let cluster = step.cluster();
    let wanted = |now: Limits| now.after(change, cluster.usual_limits());
    let now = step.hands.answer(cluster.limits(node)).await?;
    if wanted(now) == now {
        return Err(Outcome::NoOp(format!("node {node} may use {now} already")));
    }
    // Never released: an earlier limit may still be in force, and undoing none does no harm.
    let undo = Undo::new(&Heal::Limits(node), move |cluster, _| cluster.limit(node, cluster.usual_limits()).err_into().boxed());
    step.hands.guards.hold(undo);
    step.inject(step.hands.answer(cluster.limit(node, wanted(now)))).await?;
    let look = async |now| (if wanted(now) == now { Look::Seen } else { Look::NotYet })(format!("the engine says {now}"));
    step.confirm(|| Look::after(cluster.limits(node), look)).await
}
