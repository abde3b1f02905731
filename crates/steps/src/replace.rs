//! `replace`: a broker goes down, and another with its ID starts with an empty disk or at a new
//! address.

use super::node::{self, BROKER};
use super::prelude::*;
use super::process::{GRACE, start_as, take_down};
use super::restart::{DOWN, HOW, restarting, shutdown_method};
use chaos_cluster::Replacement;

const DISK: Kind = Kind::Choice {
    words: &["empty", "same"],
};
const ADDRESS: Kind = Kind::Choice {
    words: &["same", "new"],
};
static KEYS: Table = arguments(
    "`replace`",
    "replace",
    "Replaces a broker by one with the same ID, and an empty disk or a new address. This is not \
     undone.",
    &[
        Key {
            presence: Required,
            about: "Target broker. A role is resolved when the step runs.",
            ..BROKER
        },
        key(
            "disk",
            DISK,
            Default("empty"),
            "disk = \"same\"",
            "Whether the replacement starts without data.",
        ),
        key(
            "address",
            ADDRESS,
            Default("same"),
            "address = \"new\"",
            "Whether the replacement advertises new listeners.",
        ),
        key(
            "how",
            HOW,
            Default("kill"),
            "how = \"stop\"",
            "Shutdown method.",
        ),
        GRACE,
        DOWN,
    ],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Group,
    Footprint::OWN,
    read,
    "replace = { broker = 2, address = \"new\" }",
);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let how = shutdown_method("how", arguments, plan_state);
    let down = arguments.duration("down");
    let disk = arguments.choice("disk");
    let address = arguments.choice("address");
    // The grammar has reported this key: only brokers can be replaced.
    if arguments.has("node") {
        return None;
    }
    let target = node::read(arguments, NodeChange::Restart, plan_state)?;
    let replacement = Replacement {
        release: None,
        has_empty_disk: disk? == "empty",
        has_new_address: address? == "new",
    };
    if let Some(problem) = unsupported(&replacement, arguments, plan_state) {
        plan_state.report(problem);
        return None;
    }
    if replacement.has_empty_disk && matches!(plan_state.layout, Some(Layout::Combined { .. })) {
        let problem = Problem::warning(
            arguments.span.clone(),
            "a combined node loses its metadata log and its votes along with its disk",
        );
        plan_state.report(problem.hint(
            "this can lose committed metadata; use dedicated controllers: `brokers = 3`, \
             `controllers = 1`",
        ));
    }
    if replacement.has_new_address && !plan_state.proxied.is_empty() {
        let problem = Problem::warning(
            arguments.span_of("address"),
            "the old address keeps working for applications and observed groups",
        );
        plan_state.report(
            problem.hint("for those, use a `protocol` step with `fault = \"new-addresses\"`"),
        );
    }
    Some(operation(&target, replacement, how?, down?))
}

fn unsupported(
    replacement: &Replacement,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Problem> {
    let (message, hint) = if !replacement.has_new_address {
        (!replacement.has_empty_disk).then_some((
            "the replacement has the same disk and address",
            "use `restart`, or `address = \"new\"`",
        ))?
    } else if plan_state.network == NetworkMode::Host {
        (
            "a new address is not supported on the host network",
            "set `network = \"bridge\"` in [cluster]",
        )
    } else {
        let has_tls = plan_state
            .security
            .as_ref()
            .is_some_and(|security| security.tls);
        has_tls.then_some((
            "a new address needs the client proxy, which does not support TLS",
            "use `protocol = \"SASL_PLAINTEXT\"`",
        ))?
    };
    Some(Problem::error(arguments.span_of("address"), message).hint(hint))
}

fn operation(target: &Target, replacement: Replacement, how: Down, down: Duration) -> Operation {
    let needs = if replacement.has_new_address {
        Capability::NewAddress
    } else {
        Capability::Replace
    };
    let changes = [
        (replacement.has_empty_disk, "empty disk"),
        (replacement.has_new_address, "new address"),
    ];
    let changes = changes
        .iter()
        .filter_map(|(applies, words)| applies.then_some(*words))
        .collect::<Vec<_>>()
        .join(", ");
    let summary = format!("{target}: {how}, {} down, {changes}", show_duration(down));
    let role = target.clone();
    let details = format!("({changes})");
    let then = Arc::new(move |nodes: Vec<BrokerId>| {
        let target = node::pinned(&role, &nodes);
        let replacement = replacement.clone();
        let start = node::each(super::process::START.kind(), &target, "", move |node| {
            Call::new(perform, (node, replacement.clone()))
        });
        Ok(Work::temporary(
            take_down(&target, how),
            down,
            start.details(&details),
        ))
    });
    let work = Work::Resolve {
        targets: vec![target.clone()],
        is_fault: false,
        then,
    };
    restarting(Operation::new(KIND.kind(), summary, work), how, down)
        .on(text::target(target))
        .needs(needs)
}

async fn perform(step: Attempt, (node, replacement): (BrokerId, Replacement)) -> Confirmed {
    let advertised = || {
        step.cluster()
            .link_proxy()
            .and_then(|proxy| proxy.listener(node))
    };
    let old = advertised().filter(|_| replacement.has_new_address);
    let has_moved = async |detail| {
        let Some((old, new)) = old.as_ref().zip(advertised()) else {
            return PollResult::Met(detail);
        };
        if step.poller.probe.api_versions(old).await.is_ok() {
            return PollResult::NotYet(format!("the old address {old} still responds"));
        }
        let lists = |_: &[BrokerId], view: &ClusterView| {
            let is_listed = view
                .brokers
                .iter()
                .any(|broker| broker.id == node && broker.listener == new);
            if is_listed {
                Ok(())
            } else {
                Err(format!("does not list broker {node} at {new}"))
            }
        };
        match step.poller.poll_metadata(Some(&[]), lists).await {
            PollResult::Met(detail) => {
                PollResult::Met(format!("moved from {old} to {new}, {detail}"))
            }
            other => other,
        }
    };
    start_as(&step, node, Some(&replacement), has_moved).await
}
