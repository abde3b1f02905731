//! `link`: network faults between nodes, or between clients and brokers. With `for`, the step has two parts: the fault and its repair.

pub(crate) mod clients;
pub(crate) mod nodes;

use super::prelude::*;
use crate::plan::raw::IdOrText;

/// `link`.
static LINK: Table = Table {
    name: "`link`",
    id: "link",
    about: "Hurts the links from a node to others, or from clients to brokers, or mends them.",
    keys: KEYS,
    choices: &[OneOf { keys: &["fault", "delay"], required: false }, OneOf { keys: &["fault", "rate"], required: false }],
    later: &[],
};

pub(super) static KIND: Definition =
    define(&LINK, Effect::Fault(NodeEffect::Unchanged), read, "link = { from = 2, to = 4, fault = \"black-hole\", for = \"12s\" }")
        .about("Hurts the links between nodes, or between clients and brokers, or mends them.");

/// Keys of `link`.
const KEYS: &[Key] = &[
    key(
        "from",
        Kind::Sender,
        Required,
        "from = 2",
        "Whose packets are dropped: a node's id, controllers included, or a role that is resolved when the step fires. \"clients\": the link between clients and brokers.",
    ),
    key(
        "to",
        Kind::Target,
        Required,
        "to = 4",
        "On their way to whom: a node's id or a role; \"all\": to every other node, from clients to every broker.",
    ),
    key("group", NAME, Optional, "group = \"steady\"", "From clients: which group's. Absent: all clients'."),
    key(
        "fault",
        Kind::Choice { words: &["black-hole", "reset", "half-open", "none"], later: &[] },
        Optional,
        "fault = \"black-hole\"",
        "What is done: nothing passes; from clients also: connections are reset, or lose their broker without being told. \"none\": the link is whole again.",
    ),
    key("delay", Kind::Duration, Optional, "delay = \"50ms\"", "From clients: so long all bytes are under way, in each direction."),
    key("jitter", Kind::Duration, Optional, "jitter = \"10ms\"", "With `delay`: by so much at most it varies, both ways."),
    key(
        "rate",
        Kind::Text { what: "bytes per second in quotes", pattern: BYTE_RATE_PATTERN },
        Optional,
        "rate = \"64 KiB/s\"",
        "From clients: so much passes in each direction, over all connections of the link together.",
    ),
    key("for", Kind::Duration, Optional, "for = \"12s\"", "Mended after so long. Absent: it stays until a later step mends it."),
];

/// Reads a `link`.
fn read(arguments: &Fields<'_>, scene: &mut Scene<'_>) -> Option<Operation> {
    let (fault, lasts) = (arguments.choice("fault"), duration(arguments, scene));
    if scene.network == NetworkMode::Host {
        let problem =
            Problem::error(arguments.span.clone(), "on the host's network there is nothing between nodes or clients that could be hurt");
        scene.report(problem.hint("`network = \"bridge\"` gives the nodes one of their own"));
    }
    if fault == Some("none") && arguments.has("for") {
        let problem = Problem::error(arguments.key_span("for"), "`for` says how long a fault lasts, and \"none\" is none");
        scene.report(problem.hint("leave it out"));
    }
    if arguments.target("from").is_some_and(|from| from.value == IdOrText::Text("clients")) {
        return clients::read(fault, lasts, arguments, scene);
    }
    nodes::read(fault, lasts, arguments, scene)
}

/// How long the fault lasts; `None`: until a later step.
fn duration(arguments: &Fields<'_>, scene: &Scene<'_>) -> Option<Duration> {
    let lasts = arguments.has("for").then(|| arguments.duration("for")).flatten();
    if lasts == Some(Duration::ZERO) {
        let problem = Problem::error(arguments.span_of("for"), "a fault that lasts no time does nothing");
        scene.report(problem.hint("for instance `for = \"12s\"`"));
    }
    lasts
}

/// What both sorts of link share.
fn operation(ends: &str, fault: &str, lasts: Option<Duration>, needs: Capability, work: Work) -> Operation {
    let time = lasts.map_or_else(String::new, |lasts| format!(" for {}", show_duration(lasts)));
    Operation { needs: Some(needs), ..Operation::new(StepKind::Link, format!("from {ends}: {fault}{time}"), work) }
        .details(lasts.map_or_else(|| fault.to_owned(), |lasts| format!("{fault} (for {})", text::duration(lasts))))
        .takes(Length::both(Estimate::exactly(lasts.unwrap_or_default())))
}
