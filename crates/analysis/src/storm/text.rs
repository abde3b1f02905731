//! Formats the Metadata storm findings as sentences, without further analysis.

use super::findings::{ClientFinding, StormFinding};
use crate::Findings;
use crate::findings::{RequesterFinding, StepFinding};
use chaos_common::digits::{self, grouped};

/// A peak below this many requests per second, or below twice the baseline peak, is not a storm.
const STORM_MIN: u64 = 10;

const NAMED_MAX: usize = 4;

/// Describes the producers' request peak, response sizes and the effect on requesters.
pub fn sentences(findings: &Findings) -> Vec<String> {
    [
        producers(findings),
        sizes(&findings.requesters),
        round_trips(findings),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The group and step with the highest request rate.
fn producers(findings: &Findings) -> Option<String> {
    let steps = findings.storm.iter().filter(|part| part.step.is_some());
    let of_groups = steps.flat_map(|part| {
        part.clients
            .iter()
            .filter(|client| !client.is_requesters)
            .map(move |client| (part, client))
    });
    let (part, client, peak) = of_groups
        .filter_map(|(part, client)| Some((part, client, client.requests_per_second_max?)))
        .max_by_key(|(part, _, peak)| (*peak, std::cmp::Reverse(part.step)))?;
    let before = baseline(findings, client)?;
    let before_peak = before.requests_per_second_max?;
    if peak < STORM_MIN.max(before_peak * 2) {
        return None;
    }
    let in_a_second = |requests, client: &ClientFinding| {
        let bytes = client
            .response_bytes_per_second_max
            .map_or_else(String::new, |bytes| {
                format!(" with {}/s of responses", digits::bytes(bytes))
            });
        format!("{} requests/s{bytes}", grouped(requests))
    };
    let each = client.per_client.map_or_else(String::new, |each| {
        let median = grouped(each.median.unsigned_abs());
        let max = grouped(each.max.unsigned_abs());
        format!(", {median} per producer (median; {max} at most)")
    });
    Some(format!(
        "After {}, `{}` sent {} Metadata requests in {} s{each}; the peak was {} (baseline {}).",
        step_of(findings, part)?,
        client.group,
        grouped(client.requests?),
        part.seconds,
        in_a_second(peak, client),
        in_a_second(before_peak, before),
    ))
}

fn sizes(requesters: &[RequesterFinding]) -> Option<String> {
    let mut distinct: Vec<_> = requesters
        .iter()
        .filter_map(|group| {
            Some((
                group.topics_max?,
                group.partitions_max?,
                group.bytes_per_response?,
            ))
        })
        .collect();
    distinct.sort_unstable_by(|a, b| b.cmp(a));
    distinct.dedup_by_key(|(topics, partitions, _)| (*topics, *partitions));
    let describe = |(topics, partitions, bytes): &(u32, u32, u64)| {
        let topics = match topics {
            0 => "for no topics".to_owned(),
            1 => format!("for 1 topic ({} partitions)", grouped((*partitions).into())),
            _ => format!(
                "for {} topics ({} partitions)",
                grouped((*topics).into()),
                grouped((*partitions).into())
            ),
        };
        format!("{} {topics}", digits::bytes(*bytes))
    };
    (distinct.len() > 1).then(|| {
        format!(
            "A Metadata response had {}.",
            distinct
                .iter()
                .take(NAMED_MAX)
                .map(describe)
                .collect::<Vec<_>>()
                .join(", ")
        )
    })
}

/// Requesters' round-trip times during the step with the worst p99.
fn round_trips(findings: &Findings) -> Option<String> {
    let p99 = |client: &ClientFinding| {
        client
            .round_trip
            .filter(|_| client.is_requesters)
            .map(|times| times.p99_us)
    };
    let steps = findings.storm.iter().filter(|part| part.step.is_some());
    let worst = steps.max_by_key(|part| {
        (
            part.clients.iter().filter_map(p99).max(),
            std::cmp::Reverse(part.step),
        )
    })?;
    let clause = |client: &ClientFinding| {
        let after_us = p99(client)?;
        let before_us = baseline(findings, client).and_then(p99)?;
        Some(format!(
            "`{}` {} to {} ms",
            client.group,
            tenths(before_us),
            tenths(after_us)
        ))
    };
    let clauses: Vec<String> = worst
        .clients
        .iter()
        .filter_map(clause)
        .take(NAMED_MAX)
        .collect();
    let step = step_of(findings, worst)?;
    (!clauses.is_empty()).then(|| {
        format!(
            "Requesters' p99 round-trip time from the baseline to {step}: {}.",
            clauses.join(", ")
        )
    })
}

fn baseline<'a>(findings: &'a Findings, finding: &ClientFinding) -> Option<&'a ClientFinding> {
    let part = findings.storm.iter().find(|part| part.part == "baseline")?;
    part.clients.iter().find(|client| {
        (&client.group, client.is_requesters) == (&finding.group, finding.is_requesters)
    })
}

/// For example, `the kill of broker 2`.
fn step_of(findings: &Findings, part: &StormFinding) -> Option<String> {
    let StepFinding {
        action,
        target,
        nodes,
        ..
    } = findings
        .steps
        .iter()
        .find(|step| Some(step.step) == part.step)?;
    Some(findings.roles.step_phrase(action, target, nodes))
}

/// Milliseconds with one decimal.
fn tenths(us: u64) -> String {
    let tenths = (us + 50) / 100;
    format!("{}.{}", tenths / 10, tenths % 10)
}
