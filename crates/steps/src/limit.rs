//! `limit`: caps a node's CPU, memory or disk, or lifts the cap.

use super::node::{self, BROKER, NODE, ONE_TARGET};
use super::prelude::*;
use chaos_cluster::Limits;

static KEYS: Table = arguments(
    "`limit`",
    "limit",
    "Limits a node's resources. Requires `cpus`, `memory` or both, or else `disk`.",
    &[
        BROKER,
        NODE,
        key(
            "cpus",
            Kind::CpusOrNone,
            Optional,
            "cpus = 0.5",
            "CPU limit; \"none\" removes it. Default: unchanged.",
        ),
        key(
            "memory",
            Kind::SizeOrNone {
                min: 64 << 20,
                max: 64 << 30,
            },
            Optional,
            "memory = \"512 MiB\"",
            "Memory limit; \"none\" restores the [cluster] value. Default: unchanged.",
        ),
        key(
            "disk",
            BYTE_RATE_OR_NONE,
            Optional,
            "disk = \"1 MB/s\"",
            "Limit of its disk's reads and of its writes; \"none\" removes it.",
        ),
    ],
    ONE_TARGET,
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Fault(NodeEffect::Unchanged),
    Footprint::of(Change::Limit),
    read,
    "limit = { broker = 2, cpus = 0.5 }",
)
.about("Sets or removes a node's CPU, memory and disk limits.");

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if arguments.has("disk") {
        return super::slow_disk::read(arguments, plan_state);
    }
    let change = LimitChange {
        cpu_thousandths: arguments.cpus_or_none("cpus"),
        memory_bytes: arguments.size_or_none("memory"),
    };
    if !arguments.has("cpus") && !arguments.has("memory") {
        let problem = Problem::error(
            arguments.span.clone(),
            "`limit` requires `cpus`, `memory` or both, or else `disk`",
        );
        plan_state.report(problem.hint("for example `cpus = 0.5`").absent());
    }
    if let Some(Ceiling::AtMost(memory)) = change.memory_bytes
        && memory <= plan_state.heap_bytes
    {
        let message = format!(
            "a heap of {} does not fit in a memory limit of {}",
            show_size(plan_state.heap_bytes),
            show_size(memory)
        );
        let hint = "the kernel may kill the node or reject the limit; to avoid this, allow 1.5 \
                    times the heap size";
        plan_state.report(Problem::warning(arguments.span_of("memory"), message).hint(hint));
    }
    let is_read = change.cpu_thousandths.is_some() == arguments.has("cpus")
        && change.memory_bytes.is_some() == arguments.has("memory");
    if !is_read
        || change
            == (LimitChange {
                cpu_thousandths: None,
                memory_bytes: None,
            })
    {
        plan_state.nodes.forget_all();
        return None;
    }
    node::read(arguments, NodeChange::Limit(change), plan_state)
        .map(|target| operation(&target, change))
}

pub(crate) fn operation(target: &Target, change: LimitChange) -> Operation {
    let call = move |node| Call::new(perform, (node, change));
    let operation =
        node::each(KIND.kind(), target, &format!(": {change}"), call).needs(Capability::Limit);
    let is_lifted = [change.cpu_thousandths, change.memory_bytes]
        .into_iter()
        .flatten()
        .all(|ceiling| ceiling == Ceiling::Usual);
    operation
        .repairs_if(is_lifted)
        .details(format!("({change})"))
}

async fn perform(step: Attempt, (node, change): (BrokerId, LimitChange)) -> Confirmed {
    let cluster = step.cluster();
    let wanted = |now: Limits| now.after(change, cluster.usual_limits());
    let now = step.injector.call_runtime(cluster.limits(node)).await?;
    if wanted(now) == now {
        return Err(Outcome::NoOp(format!(
            "node {node} already has these limits: {now}"
        )));
    }
    // Never released: an earlier limit may still be in force, and the undo is harmless if none is.
    let undo = Undo::new(UndoKey::Limits(node), move |cluster, _| {
        cluster
            .limit(node, cluster.usual_limits())
            .err_into()
            .boxed()
    });
    step.injector.guards.hold(undo);
    step.inject(step.injector.call_runtime(cluster.limit(node, wanted(now))))
        .await?;
    let check = async |now| {
        (if wanted(now) == now {
            PollResult::Met
        } else {
            PollResult::NotYet
        })(format!("container limits: {now}"))
    };
    step.confirm(|| PollResult::after(cluster.limits(node), check))
        .await
}
