//! The key numbers of a run, worded once for the terminal, Markdown and HTML.

pub(super) mod traffic;

use crate::document::{Head, LabelledRow, Name, Phrase, Statement};
use crate::problem::{unchecked_losses, worst};
use crate::text::{apps, by_setting, flows, workers};
use chaos_analysis::Findings;
use chaos_analysis::apps::model::{App, RuleResult};
use chaos_analysis::count::Count;
use chaos_analysis::effects::Flow;
use chaos_analysis::findings::Verdict;
use chaos_analysis::groups::model::ConsumerGroup;
use chaos_analysis::load_test::model::LoadTest;
use chaos_analysis::summary;
use chaos_analysis::workers::State;
use chaos_common::digits::{bytes, counted, grouped, joined, span_ms, span_us};
use chaos_recording::apps::APP_ENGINE;
use chaos_recording::effects::CommandKind;
use chaos_recording::groups::TransactionCounts;
use chaos_recording::steps::Watched;

/// The limit on the rules that an application lists.
const RULES_MAX: usize = 3;

#[derive(Debug)]
pub(crate) struct Headline {
    /// What follows the verdict.
    statement: Statement,
    /// Whether that is the effect of the first problem.
    pub(crate) states_first_problem: bool,
    pub(crate) flows: Vec<LabelledRow>,
    /// The rows of each application.
    pub(crate) apps: Vec<Vec<LabelledRow>>,
    /// The checks and helpers that succeeded.
    pub(crate) commands: Vec<LabelledRow>,
    /// The figures of writers that are not the subject: of producers that only feed an application,
    /// and of applications once there is a problem to report.
    pub(crate) feeder: Vec<LabelledRow>,
    pub(crate) rows: Vec<LabelledRow>,
    /// What the file of `--command-config` changed.
    pub(crate) file_settings: Option<LabelledRow>,
}

impl Headline {
    pub(crate) fn head(&self, plan: &str, findings: &Findings) -> Head {
        Head {
            verdict: Some(findings.verdict),
            statement: Some(self.statement.clone()),
            qualifier: unchecked_losses(findings),
            ..Head::new(Name::Plan(plan.to_owned()))
        }
    }

    /// The rows that are about the whole run.
    pub(crate) fn figures(&self) -> Vec<LabelledRow> {
        self.rows
            .iter()
            .chain(&self.file_settings)
            .cloned()
            .collect()
    }

    pub(crate) fn of(findings: &Findings) -> Self {
        let (statement, states_first_problem) = if let Some(answer) = by_setting::answer(findings) {
            (Statement::Answer(answer), false)
        } else if let Some((text, is_effect)) = worst(findings) {
            (Statement::Worst(text), is_effect)
        } else {
            (Statement::Passed(passed(findings)), false)
        };
        let is_damaged = |counts: chaos_recording::event::AuditCounts| {
            counts.lost + counts.duplicated + counts.out_of_order > 0
        };
        let is_incomplete = findings
            .groups
            .iter()
            .any(|group| group.engine != APP_ENGINE && group.totals.ok < group.totals.due);
        let is_alarming = is_incomplete
            || findings
                .audit
                .as_ref()
                .is_some_and(|audit| is_damaged(audit.totals));
        let has_partial_counts = findings
            .workers
            .iter()
            .any(|worker| worker.state != State::Finished);
        let (acknowledged, outcomes) = summary::records(findings);
        let text = Phrase::figure(grouped(acknowledged))
            + " "
            + &outcomes
            + if has_partial_counts {
                "; the audit covers only the workers that finished"
            } else {
                ""
            };
        let label = if findings.has_feeder {
            "Feeder"
        } else {
            "Records"
        };
        let only_reads = findings.groups.is_empty() && !findings.backlogs.is_empty();
        let records = (!summary::has_only_apps(findings) && !only_reads)
            .then_some(LabelledRow::new(label, text).alarming_if(is_alarming));
        let [throughput, next_to_throughput] = traffic::rows(findings);
        let has_throughput =
            throughput.is_some() || next_to_throughput.is_some() || !findings.backlogs.is_empty();
        let latency = [
            throughput,
            next_to_throughput,
            (has_throughput && findings.is_unoptimised).then(traffic::unoptimised),
        ];
        let mut rows = Vec::from_iter(findings.watch.iter().map(watched));
        let mut feeder = Vec::new();
        let are_writers_detail = findings.has_feeder
            || (summary::has_only_apps(findings) && !findings.problems.is_empty());
        let mut add = |is_of_producers: bool, row: Option<LabelledRow>| {
            if is_of_producers && are_writers_detail {
                feeder.extend(row);
            } else {
                rows.extend(row);
            }
        };
        add(true, records);
        add(false, groups(&findings.consumer_groups));
        add(false, transactions(findings));
        for row in latency {
            add(true, row);
        }
        add(
            false,
            findings.load_test.as_ref().and_then(traffic::lost_brokers),
        );
        let overload = findings
            .load_test
            .as_ref()
            .filter(|test| test.limit.is_some())
            .and_then(LoadTest::describe_shortfall);
        add(
            false,
            overload.map(|text| LabelledRow::new("Overload", text).alarming_if(true)),
        );
        add(true, (!only_reads).then(|| metadata(findings)));
        add(false, consumers(findings));
        add(
            false,
            workers::sentence(&findings.workers)
                .map(|text| LabelledRow::new("Workers", text).alarming_if(has_partial_counts)),
        );
        let file_settings = (!findings.file_settings.is_empty())
            .then(|| LabelledRow::new("Settings", joined(&findings.file_settings, "; ")));
        rows.extend(findings.backlogs.iter().map(traffic::backlog));
        rows.extend(findings.apps.iter().flat_map(rules));
        Self {
            statement,
            states_first_problem,
            flows: findings.flows.iter().map(flow).collect(),
            apps: findings
                .apps
                .iter()
                .filter(|app| app.is_process())
                .map(|process| app(process, findings))
                .collect(),
            commands: commands(findings).collect(),
            feeder,
            rows,
            file_settings,
        }
    }
}

/// Such as `3 of 3 expectations, 1 of 1 flow`.
fn passed(findings: &Findings) -> String {
    let met = findings
        .expectations
        .iter()
        .filter(|expectation| expectation.met == Some(true))
        .count();
    let mut parts = match findings.expectations.len() {
        0 => Vec::new(),
        all => vec![format!("{met} of {all} expectations")],
    };
    let checks = findings
        .commands
        .iter()
        .filter(|command| command.result.kind == CommandKind::Check);
    parts.extend(share_passed(
        findings.flows.iter().map(|flow| flow.verdict).collect(),
        "flow",
    ));
    parts.extend(share_passed(
        checks.map(|check| check.verdict).collect(),
        "check",
    ));
    if parts.is_empty() {
        "the plan has no expectations".to_owned()
    } else {
        parts.join(", ")
    }
}

fn share_passed(verdicts: Vec<Verdict>, noun: &str) -> Option<String> {
    let all = verdicts.len();
    (all > 0).then(|| {
        format!(
            "{} of {}",
            verdicts
                .into_iter()
                .filter(|verdict| *verdict == Verdict::Pass)
                .count(),
            counted(all, noun)
        )
    })
}

fn watched(watch: &Watched) -> LabelledRow {
    let mut text = Phrase::figure(span_us(1_000 * watch.duration_ms));
    if let Some(signal) = &watch.ended_by {
        text.extend(
            watch
                .planned_ms
                .map(|ms| format!(" of the planned {}", span_us(1_000 * ms))),
        );
        text += &format!(", until {signal}");
    }
    LabelledRow::new("Watched", text).alarming_if(watch.is_early())
}

fn flow(flow: &Flow) -> LabelledRow {
    LabelledRow::new("Flow", flows::sentence(flow)).alarming_if(flow.verdict != Verdict::Pass)
}

/// A check or helper that did not pass appears among the reasons instead.
fn commands(findings: &Findings) -> impl Iterator<Item = LabelledRow> {
    let passed = findings
        .commands
        .iter()
        .filter(|command| command.verdict == Verdict::Pass);
    passed.map(|command| LabelledRow::new("Command", command.summary.clone()))
}

fn app(app: &App, findings: &Findings) -> Vec<LabelledRow> {
    let Some(account) = findings.account(&app.name) else {
        return Vec::new();
    };
    let (text, is_damaged) = apps::sentence(app, account);
    let has_failed = app
        .work
        .as_ref()
        .is_some_and(|work| work.verdict != Verdict::Pass);
    let resumed = apps::resumed(app).filter(|_| app.replaced_group.is_none());
    let resumed = resumed.map(|text| LabelledRow::new("Offsets", text));
    [LabelledRow::new("Application", text).alarming_if(is_damaged || has_failed)]
        .into_iter()
        .chain(resumed)
        .collect()
}

fn rules(app: &App) -> impl Iterator<Item = LabelledRow> {
    let fired = |rule: &RuleResult| {
        format!(
            "`{}` fired {}: {}",
            rule.name,
            counted(rule.fired as usize, "time"),
            rule.description
        )
    };
    let more = app
        .rules
        .len()
        .checked_sub(RULES_MAX)
        .filter(|more| *more > 0)
        .map(|more| format!("{more} more in run.json"));
    app.rules
        .iter()
        .take(RULES_MAX)
        .map(fired)
        .chain(more)
        .map(|text| LabelledRow::new("Rule", text))
}

fn metadata(findings: &Findings) -> LabelledRow {
    let total: Option<u64> = findings
        .groups
        .iter()
        .map(|group| group.metadata_requests.total)
        .sum();
    let mut text = match total {
        Some(1) => Phrase::figure(grouped(1)) + " request",
        Some(total) => Phrase::figure(grouped(total)) + " requests",
        None => Phrase::from("request count unknown".to_owned()),
    };
    text.extend(
        total
            .and(findings.traffic.metadata_requests_per_second_max)
            .map(|peak| format!(", peak {}/s", grouped(peak))),
    );
    if !findings.requesters.is_empty() {
        let (sent, received) = findings.requesters.iter().fold((0, 0), |sum, group| {
            (sum.0 + group.sent, sum.1 + group.response_bytes)
        });
        text += &format!(
            "; requesters sent {} more and received {}",
            grouped(sent),
            bytes(received)
        );
    }
    LabelledRow::new("Metadata", text)
}

fn consumers(findings: &Findings) -> Option<LabelledRow> {
    let readers = findings.consumers.iter().filter(|reader| {
        findings
            .consumer_groups
            .iter()
            .all(|group| group.name != reader.name)
    });
    let all = Some(readers.collect::<Vec<_>>()).filter(|all| !all.is_empty())?;
    let records = all.iter().map(|consumer| consumer.records).sum();
    let mut text = Phrase::figure(grouped(records)) + " records read";
    let rate = findings
        .load_test
        .as_ref()
        .and_then(|test| test.read_per_second);
    text.extend(rate.map(|rate| format!("; they followed at {}", traffic::per_second(rate, None))));
    let truncations: u64 = all
        .iter()
        .filter_map(|consumer| consumer.errors.get("LOG_TRUNCATION"))
        .sum();
    if truncations > 0 {
        text += &format!("; log truncations after reading: {}", grouped(truncations));
    }
    Some(LabelledRow::new("Consumers", text).alarming_if(truncations > 0))
}

/// Skipped and reprocessed records always appear; the rarer findings only when there are some.
fn groups(all: &[ConsumerGroup]) -> Option<LabelledRow> {
    let sum = |field: fn(&ConsumerGroup) -> Option<u64>| {
        all.iter()
            .filter(|group| !group.is_app)
            .filter_map(field)
            .reduce(|sum, count| sum + count)
    };
    let is_exact = all
        .iter()
        .all(|group| group.is_app || group.not_audited.is_none());
    let processed = sum(|group| Some(group.totals.processed))?;
    let mut text = Phrase::figure(grouped(processed)) + " processed";
    // The count, its name, whether zero is shown, and whether more than zero is alarming.
    let findings = [
        (sum(|group| group.totals.skipped), "skipped", true, true),
        (
            sum(|group| group.totals.reprocessed),
            "reprocessed",
            true,
            false,
        ),
        (sum(|group| group.output_lost), "lost in output", true, true),
        (
            sum(|group| group.output_duplicated),
            "duplicated in output",
            true,
            true,
        ),
        (
            sum(|group| group.totals.out_of_order),
            "out of order",
            false,
            true,
        ),
        (
            sum(|group| group.totals.truncated),
            "read and later truncated",
            false,
            true,
        ),
        (
            sum(|group| group.totals.two_owners),
            "processed by a former owner",
            false,
            true,
        ),
        (
            sum(|group| group.totals.aborted_seen),
            "read from aborted transactions",
            false,
            true,
        ),
        (
            sum(|group| Some(group.totals.uncertain_reports)),
            "batches uncertain after a kill",
            false,
            true,
        ),
    ];
    for (count, name, is_always_shown, _) in findings {
        if let Some(at_least) = count.filter(|count| (is_always_shown && is_exact) || *count > 0) {
            text += &format!(", {}", Count { at_least, is_exact }.labelled(name));
        }
    }
    let unaudited: Vec<&str> = all
        .iter()
        .filter(|group| !group.is_app && group.not_audited.is_some())
        .map(|group| group.name.as_str())
        .collect();
    if !unaudited.is_empty() {
        text += &format!(
            "; skipped and reprocessed unknown for {} (not audited)",
            unaudited.join(", ")
        );
    }
    Some(
        LabelledRow::new("Groups", text).alarming_if(
            findings
                .iter()
                .any(|&(count, .., is_alarming)| is_alarming && count > Some(0)),
        ),
    )
}

fn transactions(findings: &Findings) -> Option<LabelledRow> {
    let sum = |field: fn(&TransactionCounts) -> Option<u64>| {
        findings
            .transactions
            .values()
            .filter_map(field)
            .reduce(|sum, count| sum + count)
    };
    let committed = sum(|counts| Some(counts.committed))?;
    let aborted = sum(|counts| Some(counts.aborted))?;
    let mut text = Phrase::figure(grouped(committed));
    text += &format!(" transactions committed, {} aborted", grouped(aborted));
    text.extend(
        sum(|counts| Some(counts.indeterminate))
            .filter(|count| *count > 0)
            .map(|count| format!(", {} indeterminate", grouped(count))),
    );
    // The audit checks only the transactions of built-in producers.
    let producers = findings
        .groups
        .iter()
        .filter(|group| group.engine != APP_ENGINE)
        .filter_map(|group| findings.transactions.get(&group.name));
    let not_atomic = producers
        .map(|counts| Count::from(counts.not_atomic))
        .reduce(|sum, count| sum + count);
    if let Some(count) = not_atomic {
        text += &format!(", {}", count.labelled("not atomic"));
    }
    if let Some(records) = sum(|counts| counts.committed_records) {
        text += &format!("; the producers committed {} records", grouped(records));
    }
    let blocked_ms = findings
        .consumer_groups
        .iter()
        .map(|group| group.totals.longest_blocked_ms)
        .max()
        .filter(|ms| *ms > 0);
    text.extend(blocked_ms.map(|ms| format!("; readers blocked for up to {}", span_ms(ms))));
    Some(
        LabelledRow::new("Atomicity", text)
            .alarming_if(not_atomic.is_some_and(|count| count.at_least > 0)),
    )
}
