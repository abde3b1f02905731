//! Puts the differences that a comparison has found into words.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{Key, MEMBER_IDS_MAX, Reporter, Sample, What};
use crate::explanation::model::{Change, ChangeKind};
use crate::explanation::phrases::{api_prefix, span};
use chaos_common::digits::{counted, grouped, joined, listed};
use chaos_common::ids::BrokerId;
use chaos_common::ordering::Tree;
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::evidence::{Stage, log};
use chaos_recording::files::millis;

const NAMES_MAX: usize = 5;

/// A difference in one series.
#[derive(Clone, Debug)]
pub(super) struct Difference {
    pub(super) kind: ChangeKind,
    pub(super) what: What,
    pub(super) nodes: Vec<BrokerId>,
    pub(super) counts_records: bool,
    pub(super) is_injected: bool,
    pub(super) during_us: Range<i64>,
    /// The number of unusual seconds. `count` and `max_us` cover only these seconds.
    pub(super) seconds: usize,
    pub(super) count: u64,
    pub(super) max_us: u64,
    /// The value in healthy time.
    pub(super) usual: Option<u64>,
    /// The first message, or the first member IDs.
    pub(super) texts: Vec<String>,
}

impl Difference {
    /// The sums of these samples, without a usual value and texts.
    pub(super) fn from_samples(
        kind: ChangeKind,
        key: &Key,
        during_us: Range<i64>,
        samples: &[Sample],
    ) -> Self {
        Self {
            kind,
            what: key.what.clone(),
            nodes: Vec::from_iter(key.node),
            counts_records: key.reporter == Reporter::Records,
            is_injected: key.is_injected,
            during_us,
            seconds: samples.len(),
            count: samples.iter().map(|sample| sample.count).sum(),
            max_us: samples
                .iter()
                .map(|sample| sample.max_us)
                .max()
                .unwrap_or(0),
            usual: None,
            texts: Vec::new(),
        }
    }
}

pub(super) fn kind(what: &What) -> ChangeKind {
    match what {
        What::Responses(_) | What::Unanswered { .. } => ChangeKind::Slowed,
        What::Delivered => ChangeKind::Late,
        What::Error(..) => ChangeKind::Error,
        What::Throttled(_) => ChangeKind::Throttled,
        What::Failed(_) => ChangeKind::ConnectionFailed,
        What::BufferFull => ChangeKind::BufferFull,
        What::Refetched => ChangeKind::Refetched,
        What::MemberJoined | What::MemberLeft | What::Rebalanced => ChangeKind::Member,
        What::Logged(_) => ChangeKind::Logged,
        What::RecordsFailed(_) => ChangeKind::RecordsFailed,
        What::Exited => ChangeKind::Exited,
        What::Cpu => ChangeKind::Cpu,
        What::Behind => ChangeKind::FollowerBehind,
    }
}

fn code(what: &What) -> Option<String> {
    match what {
        What::Error(code, _) => Some(ErrorCode(*code).name().to_string()),
        What::Failed(stage) => Some(stage.to_string()),
        _ => None,
    }
}

/// `broker 2`, `brokers 1 and 2`, or the number of many. `None` without any.
fn brokers(nodes: &[BrokerId]) -> Option<String> {
    match nodes {
        [] => None,
        [node] => Some(format!("broker {node}")),
        _ if nodes.len() <= NAMES_MAX => Some(format!("brokers {}", listed(nodes))),
        _ => Some(counted(nodes.len(), "broker")),
    }
}

fn times(count: u64) -> String {
    if count == 1 {
        "once".to_owned()
    } else {
        format!("{} times", grouped(count))
    }
}

/// One change for differences that are alike. `client` is `None` for those of nodes.
pub(super) fn change(client: Option<&str>, differences: &[Difference]) -> Change {
    let first = &differences[0];
    let nodes = Vec::from_iter(BTreeSet::of(
        differences
            .iter()
            .flat_map(|difference| difference.nodes.iter().copied()),
    ));
    let starts = differences
        .iter()
        .map(|difference| difference.during_us.start);
    let ends = differences
        .iter()
        .map(|difference| difference.during_us.end);
    // Requests of all these APIs had stopped only in the time that they share.
    let (from_us, until_us) = if first.kind == ChangeKind::Stopped {
        (starts.max(), ends.min())
    } else {
        (starts.min(), ends.max())
    };
    let (from_us, until_us) = (
        from_us.unwrap_or_default(),
        until_us.max(from_us).unwrap_or_default(),
    );
    let sum = Difference {
        count: differences.iter().map(|difference| difference.count).sum(),
        max_us: differences
            .iter()
            .map(|difference| difference.max_us)
            .max()
            .unwrap_or(0),
        during_us: from_us..until_us,
        nodes: nodes.clone(),
        ..first.clone()
    };
    let mut texts = Vec::from_iter(
        differences
            .iter()
            .flat_map(|difference| &difference.texts)
            .filter(|text| !text.is_empty())
            .cloned(),
    );
    texts.truncate(if first.what.is_membership() {
        MEMBER_IDS_MAX
    } else {
        1
    });
    if first.kind == ChangeKind::Logged {
        texts = texts.iter().map(|line| log::message(line)).collect();
    }
    if first.what.is_membership() && sum.count > texts.len() as u64 {
        texts.push(format!("{} more", grouped(sum.count - texts.len() as u64)));
    }
    let subject = client.map_or_else(
        || brokers(&nodes).unwrap_or_default(),
        |client| format!("`{client}`"),
    );
    let statement = if first.kind == ChangeKind::Stopped {
        stopped(&subject, differences)
    } else {
        statement(&subject, &sum)
    };
    Change {
        kind: first.kind,
        code: code(&first.what),
        client: client.map(str::to_owned),
        nodes: nodes.iter().map(|node| node.0).collect(),
        start_ms: millis(from_us),
        end_ms: millis(until_us),
        description: if texts.is_empty() {
            statement
        } else {
            format!("{statement}: {}", listed(&texts))
        },
    }
}

fn stopped(subject: &str, differences: &[Difference]) -> String {
    let apis = Vec::from_iter(differences.iter().filter_map(|difference| {
        if let What::Responses(api) = difference.what {
            api.map(api_name)
        } else {
            None
        }
    }));
    let apis = match &apis[..] {
        [] => String::new(),
        [only] => format!("{only} "),
        [first @ .., last] => format!("{} or {last} ", joined(first, ", ")),
    };
    let on =
        brokers(&differences[0].nodes).map_or_else(String::new, |brokers| format!(" on {brokers}"));
    format!("{subject} completed no {apis}request{on}")
}

/// ` to broker 1` for the word `to`, or nothing.
fn brokers_after(word: &str, difference: &Difference) -> String {
    brokers(&difference.nodes).map_or_else(String::new, |brokers| format!(" {word} {brokers}"))
}

fn usually(difference: &Difference, text: fn(u64) -> String) -> String {
    difference.usual.map_or_else(String::new, |usual| {
        format!(" (usually up to {})", text(usual))
    })
}

fn repeated_requests(subject: &str, api: Option<i16>, difference: &Difference) -> String {
    let usual = usually(difference, |usual| format!("{}/s", grouped(usual.max(1))));
    let rate = grouped(difference.count / difference.seconds.max(1) as u64);
    let bursts = if super::seconds_of(&difference.during_us).count() > difference.seconds {
        " in bursts"
    } else {
        ""
    };
    format!(
        "{subject} sent {}requests{}{bursts} at {rate}/s{usual}",
        api_prefix(api),
        brokers_after("to", difference)
    )
}

fn errors(subject: &str, code: ErrorCode, api: Option<i16>, difference: &Difference) -> String {
    let error = code.name();
    if difference.counts_records {
        let records = counted(difference.count as usize, "record");
        return format!("{records} of {subject} failed with {error}");
    }
    let place = api.map_or_else(String::new, |api| {
        format!(" in {} responses", api_name(api))
    });
    let source = if difference.is_injected {
        ", injected by the proxy".to_owned()
    } else {
        brokers_after("from", difference)
    };
    format!(
        "{subject} got {error} {}{place}{source}",
        times(difference.count)
    )
}

/// What failed, the preposition before its broker, and the verb.
fn failure_words(stage: Stage) -> (&'static str, &'static str, &'static str) {
    match stage {
        Stage::Lookup => ("DNS lookup", "for", "failed"),
        Stage::Connect => ("connection attempt", "to", "failed"),
        Stage::Tls => ("TLS handshake", "with", "failed"),
        Stage::Login => ("SASL login", "to", "failed"),
        Stage::Established => ("connection", "to", "ended unexpectedly"),
        Stage::Timeout => ("connection", "to", "ended with a request timeout"),
    }
}

fn statement(subject: &str, difference: &Difference) -> String {
    let Difference { count, max_us, .. } = *difference;
    let with = |word: &str| brokers_after(word, difference);
    let number_of = |noun: &str| counted(count as usize, noun);
    let before = |text| usually(difference, text);
    let percent: fn(u64) -> String = |us| format!("{} %", us / 10_000);
    let duration: fn(u64) -> String = |us| span(us.cast_signed());
    match &difference.what {
        What::Responses(api) if difference.kind == ChangeKind::Repeated => {
            repeated_requests(subject, *api, difference)
        }
        What::Responses(api) => {
            format!(
                "{subject} waited up to {} for {}responses{}{}",
                duration(max_us),
                api_prefix(*api),
                with("from"),
                before(duration)
            )
        }
        What::Unanswered { api, by_client } => {
            let requests = number_of(&format!("{} request", api_name(*api)));
            let end = if *by_client {
                "it closed the connection"
            } else {
                "the other side closed the connection"
            };
            format!(
                "{subject} got no response to {requests}{}, and {end} after up to {}",
                with("to"),
                duration(max_us)
            )
        }
        What::Error(code, api) => errors(subject, ErrorCode(*code), *api, difference),
        What::RecordsFailed(kind) => format!(
            "{} of {subject} got no acknowledgement, with {kind}",
            number_of("record")
        ),
        What::Throttled(api) => {
            format!(
                "the {}requests of {subject} were throttled{}, for up to {} each",
                api_prefix(*api),
                with("by"),
                duration(max_us)
            )
        }
        What::Failed(stage) => {
            let (noun, word, end) = failure_words(*stage);
            format!("{} of {subject}{} {end}", number_of(noun), with(word))
        }
        What::BufferFull => format!(
            "the buffer of {subject} was full{}",
            with("mostly of records for").replacen(' ', ", ", 1)
        ),
        What::Delivered => format!(
            "records reached {subject} up to {} after they were due{}",
            duration(max_us),
            before(duration)
        ),
        What::Refetched => format!(
            "{subject} fetched offsets that it had already received, at least {}",
            times(count)
        ),
        What::MemberJoined => format!("a member joined the group of {subject} {}", times(count)),
        What::MemberLeft => format!("a member left the group of {subject} {}", times(count)),
        What::Rebalanced => format!("{subject} completed {} in its group", number_of("join")),
        What::Exited => format!(
            "a process of {subject} exited{}",
            if count > 1 {
                format!(", {}", times(count))
            } else {
                String::new()
            }
        ),
        What::Logged(_) if count == 1 => format!("{subject} logged"),
        What::Logged(_) => format!(
            "{subject} logged at least {} lines like this",
            grouped(count)
        ),
        What::Cpu => format!(
            "{subject} used up to {} of a core{}",
            percent(max_us),
            before(percent)
        ),
        What::Behind => format!(
            "a replica on {subject} was behind its leader in {}",
            counted(difference.seconds, "second")
        ),
    }
}
