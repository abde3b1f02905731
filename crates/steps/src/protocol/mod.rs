//! `protocol`: a fault in the requests or responses of applications and observed groups. With
//! `for`, it has two parts, as `link` has.
//!
//! It needs no undo, because the proxies end with the load. Its repair fails the run if the fault
//! never applied to a request.

mod access;

use super::node::BROKER;
use super::prelude::*;
use chaos_kafka::proxy::errors::error_apis;
use chaos_kafka::proxy::{Fault, Rule};
use chaos_kafka::wire::names;

const NAME_IN_QUOTES: Kind = Kind::Text {
    what: "a name in quotes",
    pattern: "^[A-Za-z_]+$",
};
const DEAD: Kind = Kind::Choice {
    words: &["refuses", "silent"],
};
const FAULTS: &[&str] = &[
    "error",
    "drop-ack",
    "reject",
    "delay",
    "throttle",
    "stale-metadata",
    "wrong-leader-hint",
    "corrupt-fetch",
    "new-addresses",
    "reset",
    "none",
    "dns-move",
    "dns-failure",
    "dns-dead-first",
    "auth-failure",
    "token-expiry",
    "new-password",
    "new-certificate",
    "new-ca",
];

static KEYS: Table = arguments(
    "`protocol`",
    "protocol",
    "Injects or removes a fault of requests, names or credentials for applications and groups \
     with `observe = \"wire\"`.",
    &[
        key(
            "fault",
            Kind::Choice { words: FAULTS },
            Required,
            "fault = \"drop-ack\"",
            "The fault. One that can have `for` replaces an earlier one.",
        ),
        key(
            "group",
            NAME,
            Optional,
            "group = \"app\"",
            "Affected application or group. Default: all behind the proxy.",
        ),
        key(
            "api",
            NAME_IN_QUOTES,
            Optional,
            "api = \"Produce\"",
            "API of `error` or `delay`.",
        ),
        key(
            "error",
            NAME_IN_QUOTES,
            Optional,
            "error = \"NOT_ENOUGH_REPLICAS\"",
            "Kafka error that `error` returns.",
        ),
        key(
            "delay",
            Kind::Duration,
            Optional,
            "delay = \"2s\"",
            "Time by which `delay` holds a response, or the time of `throttle`.",
        ),
        key(
            "share",
            Kind::Ratio,
            Optional,
            "share = 0.1",
            "Probability that a request is affected. Default: 1.",
        ),
        key(
            "times",
            Kind::Integer {
                min: 1,
                max: u32::MAX as u64,
            },
            Optional,
            "times = 3",
            "Number of requests of each client after which the fault affects no more. Default: no limit.",
        ),
        key(
            "for",
            Kind::Duration,
            Optional,
            "for = \"10s\"",
            "Duration of the fault. Default: until a step removes it.",
        ),
        Key {
            about: "The broker whose name a DNS fault affects. Default: all.",
            ..BROKER
        },
        key(
            "dead",
            DEAD,
            Default("refuses"),
            "dead = \"silent\"",
            "What the old or dead address of a DNS fault does with connections.",
        ),
        key(
            "overlap",
            Kind::Duration,
            Optional,
            "overlap = \"30s\"",
            "How long the old password or CA stays in use. Default: not at all.",
        ),
        key(
            "unchanged",
            Kind::Choice {
                words: &["fail", "continue"],
            },
            Default("fail"),
            "unchanged = \"continue\"",
            "What the run does if the fault that ends has applied to no request.",
        ),
    ],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Fault(NodeEffect::Unchanged),
    Footprint::OWN,
    read,
    "protocol = { fault = \"drop-ack\", share = 0.1, for = \"10s\" }",
);

/// The target of a step without `group`.
const ALL_CLIENTS: &str = "all clients";

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let name = arguments.choice("fault")?;
    let group = arguments.text("group");
    let is_known = check_group(group.as_ref(), arguments, plan_state);
    let has_keys = check_keys(name, arguments, plan_state);
    let share = arguments.ratio("share");
    let duration = arguments.duration("for");
    let delay = arguments.duration("delay");
    for (key, is_zero) in [
        ("share", share == Some(0.0)),
        ("for", duration == Some(Duration::ZERO)),
        ("delay", delay == Some(Duration::ZERO)),
    ] {
        if is_zero {
            plan_state.error(
                arguments.span_of(key),
                format!("`{key}` must be greater than 0"),
                "to remove a fault, use fault = \"none\"",
            );
        }
    }
    (is_known && has_keys).then_some(())?;
    let group = group.map(|group| group.value.to_owned());
    let may_change_nothing = arguments.choice("unchanged") == Some("continue");
    let mut once = match access::fault_named(name, arguments) {
        Some(fault) => access::read((name, fault), group.clone(), arguments, plan_state)?,
        None => request_operation(name, group.clone(), arguments, plan_state)?,
    };
    let Some(duration) = duration else {
        once.may_change_nothing = may_change_nothing;
        return Some(once);
    };
    let repair = Operation {
        may_change_nothing,
        ..with_rule(group, None, "none")
    };
    Some(once.for_a_time(duration, repair))
}

fn request_operation(
    name: &str,
    group: Option<String>,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Operation> {
    let share = arguments.ratio("share");
    let delay = arguments.duration("delay");
    let (fault, what) = match name {
        "error" => {
            let api = api(arguments, true, plan_state);
            let code = error(arguments, plan_state);
            let (api, code) = api.zip(code)?;
            (
                Some(Fault::Error { api, code }),
                format!("{} {}", names::api_name(api), code.name()),
            )
        }
        "delay" => {
            let (api, delay) = api(arguments, false, plan_state).zip(delay)?;
            (
                Some(Fault::Delay { api, delay }),
                format!("delay {} by {}", names::api_name(api), show_duration(delay)),
            )
        }
        "throttle" => (
            Some(Fault::Throttle(delay?)),
            format!("throttle {}", show_duration(delay?)),
        ),
        "drop-ack" => (Some(Fault::LoseResponse(Duration::ZERO)), name.to_owned()),
        "reject" => (Some(Fault::Reject), name.to_owned()),
        "reset" => (Some(Fault::LoseRequest(Duration::ZERO)), name.to_owned()),
        "stale-metadata" => (Some(Fault::StaleMetadata), name.to_owned()),
        "wrong-leader-hint" => (Some(Fault::WrongLeaderHint), name.to_owned()),
        "corrupt-fetch" => (Some(Fault::CorruptFetch), name.to_owned()),
        "new-addresses" => (Some(Fault::NewAddresses), name.to_owned()),
        _ => (None, name.to_owned()),
    };
    let api = names::api_key("Produce").filter(|_| name == "drop-ack");
    let times = arguments.integer("times");
    let injection = fault.map(|fault| Rule {
        api,
        times: times.unwrap_or(u64::MAX),
        share: share.unwrap_or(1.0),
        ..Rule::always(fault)
    });
    let mut what = what;
    if let Some(share) = share {
        what += &format!(", share {share}");
    }
    if let Some(times) = times {
        what += &format!(
            ", {}",
            chaos_common::digits::counted(times as usize, "time")
        );
    }
    Some(with_rule(group, injection, &what))
}

fn with_rule(group: Option<String>, injection: Option<Rule>, what: &str) -> Operation {
    operation(
        group.clone(),
        what,
        Work::Call(Call::new(perform, (group, injection))),
    )
    .repairs_if(injection.is_none())
}

fn operation(group: Option<String>, what: &str, work: Work) -> Operation {
    let target = format!("{}:", group.as_deref().unwrap_or(ALL_CLIENTS));
    Operation::new(KIND.kind(), format!("{target} {what}"), work)
        .about(Subject::Protocol { group })
        .on(target)
        .details(what)
}

fn check_group(
    group: Option<&At<&str>>,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> bool {
    let problem = match group {
        Some(At { value, span }) if !plan_state.proxied.iter().any(|name| name == value) => {
            let problem = Problem::error(
                span.clone(),
                format!("`{value}` is not an application or a group with `observe = \"wire\"`"),
            );
            if plan_state.proxied.is_empty() {
                problem
            } else {
                problem.did_you_mean(value, plan_state.proxied.iter().map(String::as_str))
            }
        }
        None if plan_state.proxied.is_empty() => Problem::error(
            arguments.span.clone(),
            "`protocol` requires clients behind the proxy",
        ),
        _ => return true,
    };
    plan_state.report(
        problem.hint(
            "give a command after `--`, add [[apps]], or set `observe = \"wire\"` in a group",
        ),
    );
    false
}

fn check_keys(fault: &str, arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> bool {
    const OF_REQUESTS: &[&str] = &["share", "times", "for"];
    let (required, optional): (&[&str], &[&str]) = match fault {
        "error" => (&["api", "error"], OF_REQUESTS),
        "delay" => (&["api", "delay"], OF_REQUESTS),
        "throttle" => (&["delay"], OF_REQUESTS),
        "dns-move" => (&[], &["broker", "dead"]),
        "dns-failure" => (&[], &["broker", "for"]),
        "dns-dead-first" => (&[], &["broker", "dead", "for"]),
        "auth-failure" => (&[], &["for"]),
        "new-password" | "new-ca" => (&[], &["overlap"]),
        "new-addresses" | "token-expiry" | "new-certificate" | "none" => (&[], &[]),
        _ => (&[], OF_REQUESTS),
    };
    let mut is_valid = true;
    for key in [
        "api", "error", "delay", "share", "times", "for", "broker", "dead", "overlap",
    ] {
        if required.contains(&key) && !arguments.has(key) {
            let example = KEYS.key(key).map_or("", |key| key.example);
            plan_state.report(
                Problem::error(
                    arguments.span.clone(),
                    format!("`{fault}` requires `{key}`"),
                )
                .hint(format!("for example `{example}`"))
                .absent(),
            );
            is_valid = false;
        } else if arguments.has(key) && !required.contains(&key) && !optional.contains(&key) {
            plan_state.error(
                arguments.key_span(key),
                format!("`{key}` does not apply to `{fault}`"),
                "remove this key",
            );
            is_valid = false;
        }
    }
    is_valid
}

pub fn api(arguments: &Fields<'_>, for_errors: bool, plan_state: &PlanState<'_>) -> Option<i16> {
    let At { value, span } = arguments.text("api")?;
    let Some(key) = names::api_key(value) else {
        plan_state.report(
            Problem::error(span, format!("unknown API `{value}`"))
                .did_you_mean(value, names::api_names().iter().map(String::as_str)),
        );
        return None;
    };
    if for_errors && !error_apis().any(|api| api == names::api_name(key)) {
        let hint = format!(
            "use one of {}",
            chaos_common::digits::joined(error_apis(), ", ")
        );
        return plan_state.reject(span, format!("`error` is not available for {value}"), hint);
    }
    Some(key)
}

pub fn error(arguments: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<ErrorCode> {
    let At { value, span } = arguments.text("error")?;
    let code = names::error_named(value);
    if code.is_none() {
        plan_state.report(
            Problem::error(span, format!("unknown error `{value}`"))
                .did_you_mean(value, names::error_names().iter().map(String::as_str)),
        );
    }
    code
}

async fn perform(step: Attempt, (group, injection): (Option<String>, Option<Rule>)) -> Confirmed {
    let proxies = step
        .injector
        .members
        .proxies
        .iter()
        .filter(|(name, _)| group.as_ref().is_none_or(|group| group == *name));
    if injection.is_some_and(|rule| rule.fault == Fault::Reject) {
        let apps = proxies
            .clone()
            .filter_map(|(name, _)| step.injector.members.groups.get(name));
        join_all(
            apps.map(|app| Arc::clone(app).find_flow_topics())
                .collect::<Vec<_>>(),
        )
        .await;
    }
    step.request();
    let replaces = injection.is_none_or(|rule| rule.fault != Fault::NewAddresses);
    let of_access = proxies
        .clone()
        .filter_map(|(_, proxy)| replaces.then(|| proxy.restore_access())?)
        .reduce(|sum, hits| sum + hits);
    let former: Vec<_> = proxies
        .map(|(_, proxy)| proxy.inject(injection))
        .collect::<Result<_, _>>()
        .map_err(|error| Outcome::Failed(error.to_string()))?;
    let detail = match (
        injection,
        former
            .iter()
            .flatten()
            .copied()
            .reduce(|sum, hits| sum + hits),
    ) {
        _ if former.is_empty() => {
            return Err(Outcome::Failed("no client is behind the proxy".to_owned()));
        }
        (Some(_), _) => "the proxy reports that the fault is in force".to_owned(),
        // A client whose cache outlasts a DNS fault has passed the test.
        (None, None) => match of_access {
            Some(hits) => format!("the fault applied to {hits} lookups or logins"),
            None => return Err(Outcome::NoOp("no protocol fault was in force".to_owned())),
        },
        (None, Some(0)) => return Err(Outcome::NoOp("the fault applied to no request".to_owned())),
        (None, Some(hits)) => format!("the proxy applied the fault to {hits} requests"),
    };
    step.acknowledge(step.injector.clock.now()).await;
    Ok((step.injector.clock.now(), detail))
}
