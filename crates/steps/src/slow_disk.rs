//! `limit` with `disk`: throttles a node's disk, confirmed by the time that a write in its
//! container takes.

use super::node;
use super::prelude::*;
use chaos_common::digits::bytes;

/// A lower limit can hold up the journal of the file system, and with it the whole machine. The
/// probe for a higher one would be too large.
const RATES: std::ops::RangeInclusive<u64> = 100_000..=200_000_000;

/// The probe writes what the limit allows in half a second. The kernel lets a fifth of that pass at
/// once.
const PROBE_TIME_MIN: Duration = Duration::from_millis(350);

pub(super) fn read(arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Operation> {
    for key in ["cpus", "memory"]
        .into_iter()
        .filter(|key| arguments.has(key))
    {
        plan_state.error(
            arguments.key_span(key),
            format!("`{key}` cannot be combined with `disk`"),
            "use two steps",
        );
    }
    let (target, rate) =
        targets::read(arguments, plan_state).zip(arguments.byte_rate_or_none("disk"))?;
    if rate.is_some_and(|rate| !RATES.contains(&rate)) {
        let message = "`disk` must be between \"100 kB/s\" and \"200 MB/s\"";
        plan_state.error(
            arguments.span_of("disk"),
            message,
            "for a disk that does not respond at all, use `pause`",
        );
    }
    let what = rate.map_or_else(
        || "no disk limit".to_owned(),
        |rate| format!("disk {}/s", bytes(rate)),
    );
    let operation = node::each(
        super::limit::KIND.kind(),
        &target,
        &format!(": {what}"),
        move |node| Call::new(perform, (node, rate)),
    );
    Some(
        operation
            .needs(Capability::SlowDisk)
            .repairs_if(rate.is_none())
            .details(format!("({what})")),
    )
}

async fn perform(step: Attempt, (node, rate): (BrokerId, Option<u64>)) -> Confirmed {
    let Injector {
        deployment,
        guards,
        clock,
        ..
    } = &step.injector;
    let deployment = deployment
        .clone()
        .ok_or_else(|| Outcome::Failed("this cluster cannot slow a disk".to_owned()))?;
    let owner = Arc::clone(&deployment);
    let undo = Undo::new(UndoKey::DiskLimit(node), move |_, _| {
        let owner = Arc::clone(&owner);
        async move { Ok(owner.limit_disk(node, None).await?) }.boxed()
    });
    // The limit is written after the call's last wait, so a call that fails or is cancelled has
    // changed nothing.
    let limited = step
        .injector
        .call_runtime(deployment.limit_disk(node, rate))
        .inspect_ok(|()| guards.hold(undo.before_teardown()));
    step.inject(limited).await?;
    let size = rate.unwrap_or(*RATES.start()) / 2;
    let began = clock.now();
    step.injector
        .call_runtime(deployment.write_to_disk(node, size))
        .await?;
    let took = clock.now().since(began);
    let detail = format!(
        "a direct write of {} on node {node} took {} ms",
        bytes(size),
        took.as_millis()
    );
    if rate.is_some() && took < PROBE_TIME_MIN {
        Err(Outcome::NotObserved(detail))
    } else {
        Ok((clock.now(), detail))
    }
}
