//! `link`: network faults between nodes, or between clients and brokers. With `for`, the step has
//! two parts: the fault and its repair.

pub mod clients;
pub(crate) mod nodes;
pub mod replication;

use super::prelude::*;
use crate::fault::target::TargetError;
use chaos_config::grammar::raw::IdOrText;

static LINK: Table = Table {
    name: "`link`",
    id: "link",
    about: "Injects or removes a network fault between nodes, or between clients and brokers.",
    keys: KEYS,
    choices: &[
        OneOf {
            keys: &["fault", "delay"],
            required: false,
        },
        OneOf {
            keys: &["fault", "rate"],
            required: false,
        },
    ],
};

pub(super) static KIND: Definition = define(
    &LINK,
    Effect::Fault(NodeEffect::Unchanged),
    Footprint::of(Change::Limit),
    read,
    "link = { from = 2, to = 4, fault = \"black-hole\", for = \"12s\" }",
)
.about("Injects or removes a network fault.");

const KEYS: &[Key] = &[
    key(
        "from",
        Kind::Sender,
        Required,
        "from = 2",
        "Node (broker or controller) whose packets are dropped, or \"clients\" for client links.",
    ),
    key(
        "to",
        Kind::Target,
        Required,
        "to = 4",
        "Destination. \"all\" selects every other node, or every broker for client links.",
    ),
    key(
        "group",
        NAME,
        Optional,
        "group = \"steady\"",
        "Affected group. Client links only. Default: all clients.",
    ),
    key(
        "fault",
        Kind::Choice {
            words: &["black-hole", "reset", "half-open", "none"],
        },
        Optional,
        "fault = \"black-hole\"",
        "`black-hole` drops all traffic; `none` restores the link. Client links only: `reset` \
         resets connections; `half-open` silently drops their broker side.",
    ),
    key(
        "delay",
        Kind::Duration,
        Optional,
        "delay = \"50ms\"",
        "Latency added in each direction.",
    ),
    key(
        "jitter",
        Kind::Duration,
        Optional,
        "jitter = \"10ms\"",
        "Maximum deviation above or below `delay`.",
    ),
    key(
        "rate",
        Kind::Text {
            what: "bytes per second in quotes",
            pattern: BYTE_RATE_PATTERN,
        },
        Optional,
        "rate = \"64 KiB/s\"",
        "Bandwidth limit in each direction, shared by all connections of the link.",
    ),
    key(
        "for",
        Kind::Duration,
        Optional,
        "for = \"12s\"",
        "Duration of the fault. Default: until a step removes it.",
    ),
];

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let fault = arguments.choice("fault");
    let duration = duration(arguments, plan_state);
    if plan_state.network == NetworkMode::Host {
        plan_state.error(
            arguments.span.clone(),
            "link faults are not supported on the host network",
            "set `network = \"bridge\"` in [cluster]",
        );
    }
    if fault == Some("none") && arguments.has("for") {
        plan_state.error(
            arguments.key_span("for"),
            "`for` cannot be combined with `fault = \"none\"`",
            "remove this key",
        );
    }
    if arguments
        .target("from")
        .is_some_and(|from| from.value == IdOrText::Text("clients"))
    {
        return clients::read(fault, duration, arguments, plan_state);
    }
    if arguments.has("delay")
        || arguments.has("rate")
        || (fault == Some("none") && plan_state.links.has_been_slow)
    {
        return replication::read(fault, duration, arguments, plan_state);
    }
    nodes::read(fault, duration, arguments, plan_state)
}

/// The fault's duration; `None` if it lasts until a later step removes it.
pub(super) fn duration(arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Duration> {
    let duration = arguments
        .has("for")
        .then(|| arguments.duration("for"))
        .flatten();
    if duration == Some(Duration::ZERO) {
        plan_state.error(
            arguments.span_of("for"),
            "`for` must be greater than 0",
            "for example `for = \"12s\"`",
        );
    }
    duration
}

/// The parts of the operation that node links and client links share.
fn operation(
    ends: &str,
    fault: &str,
    duration: Option<Duration>,
    needs: Capability,
    work: Work,
) -> Operation {
    let time = duration.map_or_else(String::new, |duration| {
        format!(" for {}", show_duration(duration))
    });
    Operation {
        needs: Some(needs),
        ..Operation::new(KIND.kind(), format!("from {ends}: {fault}{time}"), work)
    }
    .details(duration.map_or_else(
        || fault.to_owned(),
        |duration| format!("{fault} (for {})", text::duration(duration)),
    ))
    .takes(StepDuration::both(Estimate::exactly(
        duration.unwrap_or_default(),
    )))
}

/// Resolves both ends of a link between nodes. `work` gets the sender and the receivers, which are
/// empty for "all".
fn between(
    from: &Target,
    to: &Target,
    is_fault: bool,
    work: impl Fn(BrokerId, &[BrokerId]) -> Work + Send + Sync + 'static,
) -> Work {
    let then = Arc::new(move |nodes: Vec<BrokerId>| {
        let (&from, to) = nodes.split_first().ok_or(TargetError::NobodyRuns)?;
        if to.contains(&from) {
            Err(TargetError::NoLinkToItself(from))
        } else {
            Ok(work(from, to))
        }
    });
    let targets = if *to == Target::All {
        vec![from.clone()]
    } else {
        vec![from.clone(), to.clone()]
    };
    Work::Resolve {
        targets,
        is_fault,
        then,
    }
}
