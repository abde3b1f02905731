//! The key numbers of a run, worded once for the terminal, Markdown and HTML.

pub(super) mod traffic;

use std::collections::BTreeMap;

use crate::analyze::apps::model::{App, RuleResult};
use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::effects::Flow;
use crate::analyze::findings::{Findings, GroupFinding, Verdict};
use crate::analyze::groups::model::ConsumerGroup;
use crate::analyze::incident::damage::model::Harm;
use crate::analyze::summary;
use crate::analyze::verdict::{Class, Damage};
use crate::analyze::workers::State;
use crate::digits::{bytes, counted, grouped};
use crate::record::apps::APP_ENGINE;
use crate::record::course::Watched;
use crate::record::effects::CommandKind;
use crate::record::groups::TransactionCounts;
use crate::report::text::format::{span_ms, span_us};
use crate::report::text::{apps, flows, workers};

/// The slowest record is reported if it waited longer than twice the longest outage plus this margin.
const SLOWEST_MARGIN_MS: i64 = 2_000;

/// Maximum number of an application's reasons, rules and last output lines.
const LINES_MAX: usize = 3;

pub(crate) const ERRORS: &str = "Errors";

#[derive(Debug)]
pub(crate) struct Headline {
    /// The basis of the verdict, such as `3 of 3 expectations`.
    pub(crate) qualifier: String,
    /// The result of a flow is the application's real result, so it comes first. Runs without a history have it among the other rows.
    pub(crate) flows: Vec<HeadlineRow>,
    /// The rows of each application. They come before the other rows.
    pub(crate) apps: Vec<Vec<HeadlineRow>>,
    pub(crate) rows: Vec<HeadlineRow>,
    /// The verdict's reasons that are not already in an application's rows.
    pub(crate) reasons: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct HeadlineRow {
    pub(crate) label: &'static str,
    pub(crate) text: String,
    pub(crate) is_alarming: bool,
}

impl Headline {
    pub(crate) fn of(findings: &Findings, diagnosis: &Diagnosis) -> Self {
        let met = findings.expectations.iter().filter(|expectation| expectation.met == Some(true)).count();
        let mut parts = match findings.expectations.len() {
            0 => Vec::new(),
            all => vec![format!("{met} of {all} expectations")],
        };
        let checks = diagnosis.commands.iter().filter(|command| command.result.kind == CommandKind::Check);
        parts.extend(share_passed(diagnosis.flows.iter().map(|flow| flow.verdict).collect(), "flow"));
        parts.extend(share_passed(checks.map(|check| check.verdict).collect(), "check"));
        let mut qualifier = if parts.is_empty() { "the plan has no expectations".to_owned() } else { parts.join(", ") };
        if findings.verdict == Verdict::Pass {
            qualifier.extend([Harm::Lost, Harm::Skipped].into_iter().filter_map(|harm| unexpected(diagnosis, harm)));
            let rejected = diagnosis.apps.iter().flat_map(|app| &app.rejected_records).filter(|one| !one.is_retriable);
            let rejected = rejected.map(|one| one.records).reduce(u64::saturating_add);
            qualifier.extend(rejected.map(|records| format!("; {} rejected", counted(records as usize, "record"))));
        }
        qualifier.extend(diagnosis.watch.iter().filter(|watch| watch.is_early()).map(|_| "; it ended early"));
        let is_damaged = |counts: crate::record::event::AuditCounts| counts.lost + counts.duplicated + counts.out_of_order > 0;
        let is_incomplete = findings.groups.iter().any(|group| group.engine != APP_ENGINE && group.totals.ok < group.totals.due);
        let is_alarming = is_incomplete || findings.audit.as_ref().is_some_and(|audit| is_damaged(audit.totals));
        let has_partial_counts = diagnosis.workers.iter().any(|worker| worker.state != State::Finished);
        let text = summary::records(findings) + if has_partial_counts { "; the audit covers only the workers that finished" } else { "" };
        let label = if diagnosis.has_feeder { "Feeder" } else { "Records" };
        let only_reads = findings.groups.is_empty() && !diagnosis.backlogs.is_empty();
        let records = (!summary::has_only_apps(findings) && !only_reads).then_some(HeadlineRow { label, text, is_alarming });
        let [throughput, next_to_throughput] = traffic::rows(findings, diagnosis);
        let has_throughput = throughput.is_some() || next_to_throughput.is_some() || !diagnosis.backlogs.is_empty();
        let rows = [
            groups(&diagnosis.consumer_groups),
            lag(&diagnosis.consumer_groups),
            transactions(diagnosis),
            stuck(diagnosis).or_else(|| slowest(findings, diagnosis)),
            throughput,
            next_to_throughput,
            diagnosis.load_test.as_ref().and_then(traffic::lost_brokers),
            (has_throughput && diagnosis.is_unoptimised).then(traffic::unoptimised),
            diagnosis.load_test.as_ref().and_then(traffic::shortfall),
            (!only_reads).then(|| metadata(findings, diagnosis)),
            consumers(findings, diagnosis),
            workers::sentence(&diagnosis.workers).map(|text| HeadlineRow { label: "Workers", text, is_alarming: has_partial_counts }),
        ];
        let (processes, observed): (Vec<&App>, Vec<&App>) = diagnosis.apps.iter().partition(|app| app.is_process());
        let flows: Vec<HeadlineRow> = diagnosis.flows.iter().map(flow).collect();
        let is_given = |reason: &&String| processes.iter().flat_map(|app| &app.work).any(|work| work.reasons.contains(reason));
        Self {
            qualifier,
            reasons: findings.reasons.iter().filter(|reason| !is_given(reason)).cloned().collect(),
            flows,
            rows: (diagnosis.watch.iter().map(watched))
                .chain(commands(diagnosis))
                .chain(records)
                .chain(diagnosis.errors().map(|text| HeadlineRow { label: ERRORS, text, is_alarming: true }))
                .chain(observed.into_iter().flat_map(bugs))
                .chain(rows.into_iter().flatten())
                .chain(diagnosis.backlogs.iter().map(traffic::backlog))
                .collect(),
            apps: processes.into_iter().map(app).collect(),
        }
    }
}

fn share_passed(verdicts: Vec<Verdict>, noun: &str) -> Option<String> {
    let all = verdicts.len();
    (all > 0).then(|| format!("{} of {}", verdicts.into_iter().filter(|verdict| *verdict == Verdict::Pass).count(), counted(all, noun)))
}

fn watched(watch: &Watched) -> HeadlineRow {
    let mut text = span_us(1_000 * watch.duration_ms);
    if let Some(signal) = &watch.ended_by {
        text.extend(watch.planned_ms.map(|ms| format!(" of the planned {}", span_us(1_000 * ms))));
        text += &format!(", until {signal}");
    }
    HeadlineRow { label: "Watched", text, is_alarming: watch.is_early() }
}

fn flow(flow: &Flow) -> HeadlineRow {
    HeadlineRow { label: "Flow", text: flows::sentence(flow), is_alarming: flow.verdict != Verdict::Pass }
}

/// A check or helper that did not pass appears among the reasons instead.
fn commands(diagnosis: &Diagnosis) -> impl Iterator<Item = HeadlineRow> {
    let passed = diagnosis.commands.iter().filter(|command| command.verdict == Verdict::Pass);
    passed.map(|command| HeadlineRow { label: "Command", text: command.summary.clone(), is_alarming: false })
}

/// A loss that no expectation covers leaves the verdict at PASS, so it is shown next to the verdict.
fn unexpected(diagnosis: &Diagnosis, harm: Harm) -> Option<String> {
    let mut by_client: BTreeMap<Option<&str>, u64> = BTreeMap::new();
    for damage in diagnosis.damage.iter().filter(|damage| damage.kind == harm && !damage.is_expected) {
        // Several readers can skip the same records, so their counts do not add up.
        *by_client.entry(damage.group.as_deref().filter(|_| harm == Harm::Skipped)).or_default() += damage.records;
    }
    let records = counted(*by_client.values().max()? as usize, "record");
    Some(match by_client.len() {
        1 => format!("; {records} {}", harm.word()),
        readers => format!("; {readers} readers skipped up to {records} each"),
    })
}

fn app(app: &App) -> Vec<HeadlineRow> {
    let alarm = |label, text| HeadlineRow { label, text, is_alarming: true };
    let note = |label, text| HeadlineRow { label, text, is_alarming: false };
    let (text, is_damaged) = apps::sentence(app);
    let has_failed = app.work.as_ref().is_some_and(|work| work.verdict != Verdict::Pass);
    let mut rows = vec![HeadlineRow { label: "Application", text, is_alarming: is_damaged || has_failed }];
    let reasons = app.work.iter().flat_map(|work| work.reasons.iter().zip(&work.reason_codes));
    let reasons = reasons.filter(|(_, code)| code.class != Class::Damage(Damage::ClientBug));
    rows.extend(reasons.clone().take(LINES_MAX).map(|(reason, _)| alarm("Reason", reason.clone())));
    rows.extend(
        reasons.count().checked_sub(LINES_MAX).filter(|more| *more > 0).map(|more| alarm("Reason", format!("{more} more in run.json"))),
    );
    if let Some(stall) = app.stalls().iter().max_by_key(|stall| stall.duration_ms) {
        rows.extend((!stall.evidence.is_empty()).then(|| note("Evidence", stall.evidence.join("; "))));
        let last = &stall.last_output[stall.last_output.len().saturating_sub(LINES_MAX)..];
        rows.extend(stall.logged_error.iter().filter(|line| !last.contains(line)).map(|line| note("Logged", line.trim().to_owned())));
        let mut distinct = Vec::from_iter(last.iter().map(|line| line.trim()));
        distinct.dedup();
        rows.extend((!distinct.is_empty()).then(|| note("Last output", distinct.join(" | "))));
    }
    let fired = |rule: &RuleResult| format!("`{}` fired {}: {}", rule.name, counted(rule.fired as usize, "time"), rule.description);
    rows.extend(app.rules.iter().take(LINES_MAX).map(|rule| note("Rule", fired(rule))));
    rows.extend(
        app.rules.len().checked_sub(LINES_MAX).filter(|more| *more > 0).map(|more| note("Rule", format!("{more} more in run.json"))),
    );
    if let Some(failures) = app.work.as_ref().and_then(|work| work.commit_failures.as_ref()) {
        rows.push(alarm("Commits", failures.explanation.clone()));
        rows.extend(
            failures.advice.iter().map(|advice| note("Advice", format!("{}: {} {}", advice.setting, advice.change, advice.trade_off))),
        );
    }
    rows.extend(apps::logged(app).map(|text| note("Logged", text)));
    rows.extend(apps::lag(app).map(|text| note("Lag", text)));
    rows.extend(apps::resumed(app).filter(|_| app.replaced_group.is_none()).map(|text| note("Offsets", text)));
    rows.extend(bugs(app));
    rows
}

fn bugs(app: &App) -> impl Iterator<Item = HeadlineRow> {
    app.bugs.iter().map(|bug| HeadlineRow { label: "Client bug", text: bug.evidence.clone(), is_alarming: true })
}

fn stuck(diagnosis: &Diagnosis) -> Option<HeadlineRow> {
    let incident = diagnosis.by_severity().into_iter().find(|incident| incident.is_partial)?;
    let partition = incident.partition.as_ref()?;
    let time = span_ms(incident.longest_outage_ms);
    let text = format!("a batch for {partition} was retried for {time} while later ones passed ({})", incident.cause.code());
    Some(HeadlineRow { label: "Stuck", text, is_alarming: true })
}

/// Reports a record that was delayed for any reason, even if its client reports no retries.
fn slowest(findings: &Findings, diagnosis: &Diagnosis) -> Option<HeadlineRow> {
    let longest_us = |group: &GroupFinding| {
        let windows = [&group.latency.baseline, &group.latency.after];
        windows.into_iter().flat_map(|window| [window.response, window.response_bad]).flatten().map(|times| times.max_us).max()
    };
    let (waited_us, group) = findings.groups.iter().filter_map(|group| Some((longest_us(group)?, &group.name))).max()?;
    let overlapping = diagnosis.incidents.iter().filter_map(|incident| incident.overlap.as_ref()).map(|overlap| overlap.outage_ms);
    let outage_ms = diagnosis
        .incidents
        .iter()
        .filter(|incident| !incident.is_of_group())
        .map(|incident| incident.longest_outage_ms)
        .chain(overlapping)
        .max()
        .unwrap_or(0);
    let text = format!("a record of `{group}` waited {} while others were acknowledged", span_us(waited_us));
    (waited_us / 1_000 > (2 * outage_ms + SLOWEST_MARGIN_MS).unsigned_abs()).then_some(HeadlineRow {
        label: "Slowest",
        text,
        is_alarming: true,
    })
}

fn metadata(findings: &Findings, diagnosis: &Diagnosis) -> HeadlineRow {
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
    HeadlineRow { label: "Metadata", text, is_alarming: false }
}

fn consumers(findings: &Findings, diagnosis: &Diagnosis) -> Option<HeadlineRow> {
    let readers = findings.consumers.iter().filter(|reader| diagnosis.consumer_groups.iter().all(|group| group.name != reader.name));
    let all = Some(readers.collect::<Vec<_>>()).filter(|all| !all.is_empty())?;
    let mut text = format!("{} records read", grouped(all.iter().map(|consumer| consumer.records).sum()));
    let rate = diagnosis.load_test.as_ref().and_then(|test| test.read_per_second);
    text.extend(rate.map(|rate| format!("; they followed at {}", traffic::per_second(rate, None))));
    let truncations: u64 = all.iter().filter_map(|consumer| consumer.errors.get("LOG_TRUNCATION")).sum();
    text.extend((truncations > 0).then(|| format!("; log truncations after reading: {}", grouped(truncations))));
    Some(HeadlineRow { label: "Consumers", text, is_alarming: truncations > 0 })
}

/// Skipped and reprocessed records always appear; the rarer findings only when there are some.
fn groups(all: &[ConsumerGroup]) -> Option<HeadlineRow> {
    let sum =
        |of: fn(&ConsumerGroup) -> Option<u64>| all.iter().filter(|group| !group.is_app).filter_map(of).reduce(|sum, count| sum + count);
    let mut text = format!("{} processed", grouped(sum(|group| Some(group.totals.processed))?));
    // The count, its name, whether zero is shown, and whether more than zero is alarming.
    let findings = [
        (sum(|group| group.totals.skipped), "skipped", true, true),
        (sum(|group| group.totals.reprocessed), "reprocessed", true, false),
        (sum(|group| group.output_lost), "lost in output", true, true),
        (sum(|group| group.output_duplicated), "duplicated in output", true, true),
        (sum(|group| group.totals.out_of_order), "out of order", false, true),
        (sum(|group| group.totals.truncated), "read and later truncated", false, true),
        (sum(|group| group.totals.two_owners), "processed by a former owner", false, true),
        (sum(|group| group.totals.aborted_seen), "read from aborted transactions", false, true),
        (sum(|group| Some(group.totals.uncertain_reports)), "batches uncertain after a kill", false, true),
    ];
    for (count, name, is_always_shown, _) in findings {
        text.extend(count.filter(|count| is_always_shown || *count > 0).map(|count| format!(", {} {name}", grouped(count))));
    }
    let unaudited: Vec<&str> =
        all.iter().filter(|group| !group.is_app && group.not_audited.is_some()).map(|group| group.name.as_str()).collect();
    text.extend((!unaudited.is_empty()).then(|| format!("; skipped and reprocessed unknown for {} (not audited)", unaudited.join(", "))));
    Some(HeadlineRow {
        label: "Groups",
        text,
        is_alarming: findings.iter().any(|&(count, .., is_alarming)| is_alarming && count > Some(0)),
    })
}

/// Of the groups that fell behind, the one with the most lag.
fn lag(all: &[ConsumerGroup]) -> Option<HeadlineRow> {
    let (_, text) = all.iter().filter_map(|group| Some((group.totals.max_lag, group.growing_lag.clone()?))).max()?;
    Some(HeadlineRow { label: "Lag", text, is_alarming: false })
}

fn transactions(diagnosis: &Diagnosis) -> Option<HeadlineRow> {
    let sum = |of: fn(&TransactionCounts) -> Option<u64>| diagnosis.transactions.values().filter_map(of).reduce(|sum, count| sum + count);
    let committed = sum(|counts| Some(counts.committed))?;
    let aborted = sum(|counts| Some(counts.aborted))?;
    let mut text = format!("{} transactions committed, {} aborted", grouped(committed), grouped(aborted));
    text.extend(
        sum(|counts| Some(counts.indeterminate)).filter(|count| *count > 0).map(|count| format!(", {} indeterminate", grouped(count))),
    );
    let not_atomic = sum(|counts| counts.not_atomic);
    text.extend(not_atomic.map(|count| format!(", {} not atomic", grouped(count))));
    let blocked_ms = diagnosis.consumer_groups.iter().map(|group| group.totals.longest_blocked_ms).max().filter(|ms| *ms > 0);
    text.extend(blocked_ms.map(|ms| format!("; readers blocked for up to {}", span_ms(ms))));
    Some(HeadlineRow { label: "Atomicity", text, is_alarming: not_atomic > Some(0) })
}
