//! The key numbers of a run, worded once for the terminal, Markdown and HTML.

use crate::analyze::apps::model::App;
use crate::analyze::findings::{Findings, GroupFinding};
use crate::analyze::groups::model::ConsumerGroup;
use crate::analyze::incident::model::Diagnosis;
use crate::analyze::summary;
use crate::analyze::workers::State;
use crate::digits::{bytes, grouped};
use crate::record::apps::APP_ENGINE;
use crate::record::groups::TransactionCounts;
use crate::report::text::format::{span_ms, span_us};
use crate::report::text::{apps, workers};

/// A record is worth a line if it waited twice as long as any outage, and this much more.
const SLOWEST_MARGIN_MS: i64 = 2_000;

#[derive(Debug)]
pub(crate) struct Headline {
    /// What the verdict rests on, such as `3 of 3 expectations`.
    pub(crate) qualifier: String,
    pub(crate) rows: Vec<Row>,
}

#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) label: &'static str,
    pub(crate) text: String,
    pub(crate) is_alarming: bool,
}

impl Headline {
    pub(crate) fn of(findings: &Findings, diagnosis: &Diagnosis) -> Self {
        let met = findings.expectations.iter().filter(|expectation| expectation.met == Some(true)).count();
        let qualifier = match findings.expectations.len() {
            0 => "the plan has no expectations".to_owned(),
            all => format!("{met} of {all} expectations"),
        };
        let is_damaged = |counts: crate::record::fact::AuditCounts| counts.lost + counts.duplicated + counts.out_of_order > 0;
        let is_incomplete = findings.groups.iter().any(|group| group.engine != APP_ENGINE && group.totals.ok < group.totals.due);
        let is_alarming = is_incomplete || findings.audit.as_ref().is_some_and(|audit| is_damaged(audit.totals));
        let has_partial_counts = diagnosis.workers.iter().any(|worker| worker.state != State::Finished);
        let text = summary::records(findings) + if has_partial_counts { "; the audit covers only the workers that finished" } else { "" };
        let records = (!summary::has_only_apps(findings)).then_some(Row { label: "Records", text, is_alarming });
        let rows = [
            groups(&diagnosis.consumer_groups),
            transactions(diagnosis),
            stuck(diagnosis).or_else(|| slowest(findings, diagnosis)),
            throughput(findings, diagnosis),
            Some(metadata(findings, diagnosis)),
            consumers(findings, diagnosis),
            workers::sentence(&diagnosis.workers).map(|text| Row { label: "Workers", text, is_alarming: has_partial_counts }),
        ];
        Self { qualifier, rows: records.into_iter().chain(diagnosis.apps.iter().flat_map(app)).chain(rows.into_iter().flatten()).collect() }
    }
}

/// A group behind the proxy has its counts in the other rows.
fn app(app: &App) -> Vec<Row> {
    let (text, is_alarming) = apps::sentence(app);
    let resumed = apps::resumed(app).map(|text| Row { label: "Offsets", text, is_alarming: false });
    let own = [Row { label: "Application", text, is_alarming }].into_iter().chain(resumed).filter(|_| app.is_process());
    own.chain(app.bugs.iter().map(|bug| Row { label: "Client bug", text: bug.evidence.clone(), is_alarming: true })).collect()
}

fn stuck(diagnosis: &Diagnosis) -> Option<Row> {
    let incident = diagnosis.by_severity().into_iter().find(|incident| incident.is_partial)?;
    let (partition, time) = (incident.partition.as_ref()?, span_ms(incident.longest_outage_ms));
    let text = format!("a batch for {partition} was retried for {time} while later ones passed ({})", incident.cause.code());
    Some(Row { label: "Stuck", text, is_alarming: true })
}

/// Shows a record that was left behind whatever the reason, also of a client that reports no retries.
fn slowest(findings: &Findings, diagnosis: &Diagnosis) -> Option<Row> {
    let longest_us = |group: &GroupFinding| {
        let windows = [&group.latency.baseline, &group.latency.after];
        windows.into_iter().flat_map(|window| [window.response, window.response_bad]).flatten().map(|times| times.max_us).max()
    };
    let (waited_us, group) = findings.groups.iter().filter_map(|group| Some((longest_us(group)?, &group.name))).max()?;
    let whole = diagnosis.incidents.iter().filter_map(|incident| incident.overlap.as_ref()).map(|overlap| overlap.outage_ms);
    let outage_ms = diagnosis
        .incidents
        .iter()
        .filter(|incident| !incident.is_of_group())
        .map(|incident| incident.longest_outage_ms)
        .chain(whole)
        .max()
        .unwrap_or(0);
    let text = format!("a record of `{group}` waited {} while others were acknowledged", span_us(waited_us));
    (waited_us / 1_000 > (2 * outage_ms + SLOWEST_MARGIN_MS).unsigned_abs()).then_some(Row { label: "Slowest", text, is_alarming: true })
}

fn throughput(findings: &Findings, diagnosis: &Diagnosis) -> Option<Row> {
    let traffic = &diagnosis.traffic;
    let rate = traffic.records_per_second?;
    let mut text = if rate < 10.0 { format!("{rate:.1} records/s") } else { format!("{} records/s", grouped(rate.round() as u64)) };
    text.extend(traffic.bytes_per_second.map(|rate| format!(" ({}/s)", bytes(rate))));
    let latency = match (traffic.baseline_latency, traffic.after_latency) {
        (Some(before), Some(during)) if !findings.steps.is_empty() => {
            Some(format!("; p99 latency {} before faults, {} during", span_us(before.p99_us), span_us(during.p99_us)))
        }
        _ => traffic
            .latency
            .map(|all| format!("; latency p50 {}, p99 {}, max {}", span_us(all.p50_us), span_us(all.p99_us), span_us(all.max_us))),
    };
    text.extend(latency);
    Some(Row { label: "Throughput", text, is_alarming: false })
}

fn metadata(findings: &Findings, diagnosis: &Diagnosis) -> Row {
    let total: Option<u64> = findings.groups.iter().map(|group| group.metadata_requests.total).sum();
    let mut text = total.map_or_else(
        || "request count unknown".to_owned(),
        |total| format!("{} request{}", grouped(total), if total == 1 { "" } else { "s" }),
    );
    text.extend(total.and(diagnosis.traffic.metadata_requests_per_second_max).map(|peak| format!(", peak {}/s", grouped(peak))));
    if !findings.requesters.is_empty() {
        let (sent, received) = findings.requesters.iter().fold((0, 0), |sum, group| (sum.0 + group.sent, sum.1 + group.response_bytes));
        text += &format!("; requesters sent {} more and received {}", grouped(sent), bytes(received));
    }
    Row { label: "Metadata", text, is_alarming: false }
}

fn consumers(findings: &Findings, diagnosis: &Diagnosis) -> Option<Row> {
    let readers = findings.consumers.iter().filter(|reader| diagnosis.consumer_groups.iter().all(|group| group.name != reader.name));
    let all = Some(readers.collect::<Vec<_>>()).filter(|all| !all.is_empty())?;
    let mut text = format!("{} records read", grouped(all.iter().map(|consumer| consumer.records).sum()));
    let worst_us = all.iter().filter_map(|consumer| consumer.after.or(consumer.baseline)).map(|times| times.p99_us).max();
    text.extend(worst_us.map(|p99_us| format!(", end-to-end p99 {}", span_us(p99_us))));
    let truncations: u64 = all.iter().filter_map(|consumer| consumer.errors.get("LOG_TRUNCATION")).sum();
    text.extend((truncations > 0).then(|| format!("; log truncations after reading: {}", grouped(truncations))));
    Some(Row { label: "Consumers", text, is_alarming: truncations > 0 })
}

/// Skipped and reprocessed records always appear; the rarer findings only when there are some.
fn groups(all: &[ConsumerGroup]) -> Option<Row> {
    let sum = |of: fn(&ConsumerGroup) -> Option<u64>| all.iter().filter_map(of).reduce(|sum, count| sum + count);
    let mut text = format!("{} processed", grouped(sum(|group| Some(group.totals.processed))?));
    // The count, its name, whether zero is shown, and whether more than zero is alarming.
    let findings = [
        (sum(|group| group.totals.skipped), "skipped", true, true),
        (sum(|group| group.totals.reprocessed), "reprocessed", true, false),
        (sum(|group| group.output_lost), "lost in output", true, true),
        (sum(|group| group.output_duplicated), "duplicated in output", true, true),
        (sum(|group| group.totals.out_of_order), "out of order", false, true),
        (sum(|group| group.totals.truncated), "read and later truncated", false, true),
        (sum(|group| Some(group.totals.two_owners)), "processed by a former owner", false, true),
        (sum(|group| group.totals.aborted_seen), "read from aborted transactions", false, true),
        (sum(|group| Some(group.totals.uncertain_reports)), "batches uncertain after a kill", false, true),
    ];
    for (count, name, is_always_shown, _) in findings {
        text.extend(count.filter(|count| is_always_shown || *count > 0).map(|count| format!(", {} {name}", grouped(count))));
    }
    let unaudited: Vec<&str> = all.iter().filter(|group| group.not_audited.is_some()).map(|group| group.name.as_str()).collect();
    text.extend((!unaudited.is_empty()).then(|| format!("; skipped and reprocessed unknown for {} (not audited)", unaudited.join(", "))));
    Some(Row { label: "Groups", text, is_alarming: findings.iter().any(|&(count, .., is_alarming)| is_alarming && count > Some(0)) })
}

fn transactions(diagnosis: &Diagnosis) -> Option<Row> {
    let sum = |of: fn(&TransactionCounts) -> Option<u64>| diagnosis.transactions.values().filter_map(of).reduce(|sum, count| sum + count);
    let (committed, aborted) = (sum(|counts| Some(counts.committed))?, sum(|counts| Some(counts.aborted))?);
    let mut text = format!("{} transactions committed, {} aborted", grouped(committed), grouped(aborted));
    text.extend(
        sum(|counts| Some(counts.indeterminate)).filter(|count| *count > 0).map(|count| format!(", {} indeterminate", grouped(count))),
    );
    let not_atomic = sum(|counts| counts.not_atomic);
    text.extend(not_atomic.map(|count| format!(", {} not atomic", grouped(count))));
    let blocked_ms = diagnosis.consumer_groups.iter().map(|group| group.totals.longest_blocked_ms).max().filter(|ms| *ms > 0);
    text.extend(blocked_ms.map(|ms| format!("; readers blocked for up to {}", span_ms(ms))));
    Some(Row { label: "Atomicity", text, is_alarming: not_atomic > Some(0) })
}
