//! Every check that decides the verdict of a run.

use std::collections::BTreeSet;

use super::class::Class::{self, *};
use super::class::ReasonCode;
use super::{CheckSubject, Evidence, Unrecovered, apps, harm, step_name, untested};
use crate::Analysis;
use crate::apps::model::App;
use crate::effects::Flow;
use crate::findings::{ExpectationFinding, GroupFinding, Verdict};
use crate::groups::model::{ConsumerGroup, TimedFailure};
use crate::lateness::STALL_MAX_US;
use crate::parts::RunPart;
use crate::problems::model::Problem;
use crate::summary::pairs;
use crate::workers::Worker;
use chaos_recording::apps::{APP_ENGINE, owner_of};
use chaos_recording::effects::CommandKind;
use chaos_recording::event::StepOutcome;
use chaos_recording::groups::FailureKind;
use chaos_recording::step::StepRecord;
use chaos_recording::steps::EndCause;

pub(crate) const NOT_EXPOSED: ReasonCode = ReasonCode {
    name: "app_not_exposed",
    class: NotTested,
};
pub const NAMESPACE_DENIED: ReasonCode = ReasonCode {
    name: "namespace_denied",
    class: NotTested,
};
pub const NOT_AUDITED: ReasonCode = ReasonCode {
    name: "not_audited",
    class: NotCovered,
};
pub(crate) const RECORDS_FAILED: ReasonCode = ReasonCode {
    name: "records_failed",
    class: NotWritten,
};
pub(crate) const DRAIN_CUT_SHORT: ReasonCode = ReasonCode {
    name: "drain_cut_short",
    class: NotMeasured,
};

pub(crate) const FAULT_NOT_TESTED: ReasonCode = ReasonCode {
    name: "fault_not_tested",
    class: NotCovered,
};
pub const APP_CRASHED: ReasonCode = damage("app_crashed");
pub const APP_EXITED: ReasonCode = damage("app_exited");
pub const FLOW_BROKEN: ReasonCode = damage("flow_broken");
pub const CHECK_FAILED: ReasonCode = damage("check_failed");
pub const RECORDS_LOST: ReasonCode = damage("records_lost");
pub const RECORDS_SKIPPED: ReasonCode = damage("records_skipped");
pub const CLIENT_BUG: ReasonCode = damage("client_bug");
/// An expectation about lost, duplicated, reordered, skipped or hanging records was not met.
pub const DAMAGE_EXCEEDED: ReasonCode = damage("expectation_not_met");

const fn damage(name: &'static str) -> ReasonCode {
    ReasonCode {
        name,
        class: Damage,
    }
}

/// The stable code, the class and the rule of each check. Reasons of equal precedence and subject
/// are listed in this order.
pub(super) const CHECKS: &[(&str, Class, Rule)] = &[
    ("aborted", Aborted, Rule::End(aborted)),
    ("interrupted", Interrupted, Rule::End(interrupted)),
    (
        "incomplete_recording",
        Interrupted,
        Rule::End(incomplete_recording),
    ),
    ("worker_lost", Invalid, Rule::Worker(worker_lost)),
    (
        "plan_unreadable",
        Invalid,
        Rule::Measurements(plan_unreadable),
    ),
    (
        "events_lost",
        GeneratorLimit,
        Rule::Measurements(events_lost),
    ),
    (
        "proxy_file_limit",
        GeneratorLimit,
        Rule::Measurements(proxy_file_limit),
    ),
    (
        "tracking_limit",
        GeneratorLimit,
        Rule::Measurements(tracking_limit),
    ),
    (
        "client_file_limit",
        GeneratorLimit,
        Rule::Measurements(client_file_limit),
    ),
    (
        "unreadable_histogram",
        Unreliable,
        Rule::Measurements(unreadable_histogram),
    ),
    (
        "generator_late",
        GeneratorLate,
        Rule::Measurements(generator_late),
    ),
    (
        "generator_stalled",
        GeneratorLate,
        Rule::Measurements(generator_stalled),
    ),
    ("worker_clock", Unreliable, Rule::Worker(worker_clock)),
    (
        "unplanned_fault",
        Invalid,
        Rule::Measurements(|run| {
            run.findings
                .unplanned
                .iter()
                .map(|fault| fault.describe(&run.findings.roles))
                .collect()
        }),
    ),
    ("nothing_sent", Unreliable, Rule::Measurements(nothing_sent)),
    (
        "outcomes_missing",
        Invalid,
        Rule::Measurements(outcomes_missing),
    ),
    ("no_baseline", Unreliable, Rule::Measurements(no_baseline)),
    (
        "member_crashed",
        Invalid,
        Rule::Member(FailureKind::Crashed),
    ),
    (
        "member_unresponsive",
        Invalid,
        Rule::Member(FailureKind::Unresponsive),
    ),
    (
        "member_invalid_output",
        Invalid,
        Rule::Member(FailureKind::InvalidOutput),
    ),
    (
        NAMESPACE_DENIED.name,
        NAMESPACE_DENIED.class,
        Rule::Replacement,
    ),
    (
        "app_never_connected",
        NotTested,
        Rule::AppSetup(apps::never_connected),
    ),
    (
        "app_unknown_topic",
        NotTested,
        Rule::AppInRun(apps::unknown_topic),
    ),
    ("app_idle", NotTested, Rule::AppSetup(apps::idle)),
    (
        "app_input_unknown",
        NotTested,
        Rule::AppSetup(apps::input_unknown),
    ),
    (
        "app_resolver_lost",
        AppInvalid,
        Rule::AppSetup(apps::resolver_lost),
    ),
    (
        "app_tls_failed",
        AppInvalid,
        Rule::AppSetup(apps::tls_failed),
    ),
    (
        "app_not_decoded",
        AppInvalid,
        Rule::AppSetup(apps::not_decoded),
    ),
    (
        "app_undecided",
        NotMeasured,
        Rule::AppSetup(apps::undecided),
    ),
    (
        "app_behind_transaction",
        NotMeasured,
        Rule::AppRecovery(apps::behind_transaction),
    ),
    (NOT_EXPOSED.name, NOT_EXPOSED.class, Rule::OfAppOnly),
    (
        "app_unsupported_version",
        Hang,
        Rule::AppRecovery(apps::unsupported_version),
    ),
    (
        "transaction_left_open",
        Hang,
        Rule::AppRecovery(apps::left_transaction_open),
    ),
    (
        "instance_not_recovered",
        Hang,
        Rule::Problem(apps::lost_member),
    ),
    ("not_recovered", Hang, Rule::Producers(not_recovered)),
    (
        DRAIN_CUT_SHORT.name,
        DRAIN_CUT_SHORT.class,
        Rule::Producers(drain_cut_short),
    ),
    (
        "records_not_sent",
        NotCovered,
        Rule::Measurements(records_not_sent),
    ),
    (
        "nothing_acknowledged",
        Hang,
        Rule::Producers(nothing_acknowledged),
    ),
    (
        "group_not_resumed",
        Hang,
        Rule::ConsumerGroup(group_not_resumed),
    ),
    (
        APP_CRASHED.name,
        APP_CRASHED.class,
        Rule::Problem(apps::crashed),
    ),
    (
        APP_EXITED.name,
        APP_EXITED.class,
        Rule::Problem(apps::exited),
    ),
    (
        FLOW_BROKEN.name,
        FLOW_BROKEN.class,
        Rule::Problem(harm::broken_flow),
    ),
    (
        CHECK_FAILED.name,
        CHECK_FAILED.class,
        Rule::Command(CommandKind::Check, Verdict::Fail),
    ),
    (
        "helper_failed",
        NotMet,
        Rule::Command(CommandKind::Helper, Verdict::Fail),
    ),
    (
        RECORDS_LOST.name,
        RECORDS_LOST.class,
        Rule::Problem(harm::lost),
    ),
    (
        RECORDS_SKIPPED.name,
        RECORDS_SKIPPED.class,
        Rule::Problem(harm::skipped),
    ),
    ("records_corrupt", Damage, Rule::Audit(harm::corrupt)),
    (
        "transactions_not_atomic",
        Damage,
        Rule::Records(harm::not_atomic),
    ),
    ("records_reordered", Damage, Rule::Problem(harm::reordered)),
    (
        "records_duplicated",
        Damage,
        Rule::Problem(harm::duplicated),
    ),
    (
        CLIENT_BUG.name,
        CLIENT_BUG.class,
        Rule::Problem(harm::client_bug),
    ),
    (
        RECORDS_FAILED.name,
        RECORDS_FAILED.class,
        Rule::Problem(harm::failed),
    ),
    (
        "records_rejected",
        NotWritten,
        Rule::Problem(harm::rejected),
    ),
    ("rule_failed", NotInjected, Rule::Rules(apps::rule_failed)),
    (
        "step_no_op",
        NotInjected,
        Rule::Step(Some(StepOutcome::NoOp), "changed nothing"),
    ),
    (
        "step_failed",
        NotInjected,
        Rule::Step(Some(StepOutcome::Failed), "failed"),
    ),
    (
        "step_not_observed",
        NotInjected,
        Rule::Step(Some(StepOutcome::NotObserved), "was not confirmed in time"),
    ),
    (
        "step_cancelled",
        NotInjected,
        Rule::Step(
            Some(StepOutcome::Cancelled),
            "was cancelled: the run ended first",
        ),
    ),
    (
        "step_unfinished",
        NotInjected,
        Rule::Step(None, "did not end"),
    ),
    (
        "expectation_not_met",
        NotMet,
        Rule::Expectation(expectation_not_met),
    ),
    (
        "rule_not_fired",
        NotCovered,
        Rule::Rules(apps::rule_not_fired),
    ),
    (
        "flow_unknown",
        NotMeasured,
        Rule::Flow(|flow| {
            flow.unknown
                .iter()
                .map(|why| format!("flow `{}`: {why}", flow.name))
                .collect()
        }),
    ),
    (
        "check_unknown",
        NotMeasured,
        Rule::Command(CommandKind::Check, Verdict::Unknown),
    ),
    (
        "helper_unknown",
        NotMeasured,
        Rule::Command(CommandKind::Helper, Verdict::Unknown),
    ),
    (
        NOT_AUDITED.name,
        NOT_AUDITED.class,
        Rule::Records(harm::not_audited),
    ),
    (
        "step_without_work",
        NotCovered,
        Rule::DoneStep(untested::step_without_work),
    ),
    (
        "kill_not_a_crash",
        NotCovered,
        Rule::DoneStep(untested::kill_not_a_crash),
    ),
    (
        "app_without_work",
        NotCovered,
        Rule::AppInRun(untested::app_without_work),
    ),
    (
        FAULT_NOT_TESTED.name,
        FAULT_NOT_TESTED.class,
        Rule::AppRecovery(untested::faults_not_tested),
    ),
    (
        "expectation_not_measured",
        NotMeasured,
        Rule::Expectation(expectation_not_measured),
    ),
];

impl Class {
    /// The class of a stored code. One that this version does not know makes the run invalid.
    pub fn of(code: &str) -> Self {
        CHECKS
            .iter()
            .find(|(known, ..)| *known == code)
            .map_or(Self::Invalid, |(_, class, _)| *class)
    }
}

/// How a check finds its reasons, by the kind of [`CheckSubject`] that it applies to.
#[derive(Clone, Copy)]
pub(super) enum Rule {
    End(fn(&Evidence<'_>) -> Vec<String>),
    Worker(fn(&Worker) -> Vec<String>),
    Measurements(fn(&Evidence<'_>) -> Vec<String>),
    Producers(fn(&Evidence<'_>, &GroupFinding, Unrecovered) -> Vec<String>),
    /// A member had an unplanned failure of this kind, which invalidates the experiment.
    Member(FailureKind),
    ConsumerGroup(fn(&Evidence<'_>, &ConsumerGroup) -> Vec<String>),
    /// An application that never did any work was not tested.
    AppSetup(fn(&App) -> Vec<String>),
    /// The same, for a check that depends on the rest of the run.
    AppInRun(fn(&Evidence<'_>, &App) -> Vec<String>),
    /// Part of the case of an application's hangs.
    AppRecovery(fn(&Evidence<'_>, &App) -> Vec<String>),
    /// The `[[rule]]` tables of an application.
    Rules(fn(&App) -> Vec<String>),
    Records(fn(&Evidence<'_>, &str) -> Vec<String>),
    /// Judges each problem of the subject that is in the run's list.
    Problem(fn(&Evidence<'_>, &Problem) -> Vec<String>),
    Audit(fn(&Evidence<'_>) -> Vec<String>),
    Flow(fn(&Flow) -> Vec<String>),
    /// A command of this kind has this verdict.
    Command(CommandKind, Verdict),
    /// A step had this outcome, which the text describes.
    Step(Option<StepOutcome>, &'static str),
    DoneStep(fn(&Evidence<'_>, &StepRecord) -> Vec<String>),
    /// It explains an application's own verdict. The run has another reason for the same fact.
    OfAppOnly,
    /// It takes the place of the reasons that other checks have found.
    Replacement,
    Expectation(fn(&ExpectationFinding) -> Vec<String>),
}

impl Rule {
    pub(super) fn apply(self, run: &Evidence<'_>, subject: CheckSubject<'_>) -> Vec<String> {
        match (self, subject) {
            (Self::End(find), CheckSubject::End) => find(run),
            (Self::Worker(find), CheckSubject::Worker(worker)) => find(worker),
            (Self::Measurements(find), CheckSubject::Measurements) => find(run),
            (Self::Producers(find), CheckSubject::Producers(group, unrecovered)) => {
                find(run, group, unrecovered)
            }
            (Self::Member(kind), CheckSubject::Member(group, TimedFailure { at_ms, failure }))
                if failure.kind == kind =>
            {
                vec![format!(
                    "at {:.1} s, {}",
                    *at_ms as f64 / 1e3,
                    failure.describe(&group.name)
                )]
            }
            (Self::ConsumerGroup(find), CheckSubject::ConsumerGroup(group)) => find(run, group),
            (Self::AppSetup(find), CheckSubject::AppSetup(app))
            | (Self::Rules(find), CheckSubject::Rules(app)) => find(app),
            (Self::AppInRun(find), CheckSubject::AppSetup(app)) => find(run, app),
            (Self::AppRecovery(find), CheckSubject::Producers(group, _)) => run
                .app(&group.name)
                .map_or(Vec::new(), |app| find(run, app)),
            (Self::Records(find), CheckSubject::Records(name)) => find(run, name),
            (Self::Audit(find), CheckSubject::Audit) => find(run),
            (Self::DoneStep(find), CheckSubject::Step(step)) => find(run, step),
            (Self::Flow(find), CheckSubject::Flow(flow)) => find(flow),
            (Self::Command(kind, verdict), CheckSubject::Command(command)) => reason_if(
                (command.result.kind, command.verdict) == (kind, verdict),
                &command.summary,
            ),
            (Self::Step(outcome, what), CheckSubject::Step(step))
                if step.outcome == outcome && !run.allows(step) =>
            {
                let detail = if step.detail.is_empty() {
                    String::new()
                } else {
                    format!(" ({})", step.detail)
                };
                vec![format!("{} {what}{detail}", step_name(run, step))]
            }
            (Self::Expectation(find), CheckSubject::Expectation(expectation, _)) => {
                find(expectation)
            }
            _ => Vec::new(),
        }
    }
}

pub(super) fn reason_if(holds: bool, text: impl Into<String>) -> Vec<String> {
    if holds { vec![text.into()] } else { Vec::new() }
}

fn aborted(run: &Evidence<'_>) -> Vec<String> {
    let Some((cause, by)) = run.analysis.ending.early() else {
        return Vec::new();
    };
    reason_if(*cause == EndCause::AbortIf, format!("the run was {by}"))
}

fn interrupted(run: &Evidence<'_>) -> Vec<String> {
    let Some((cause, by)) = run.analysis.ending.early() else {
        return Vec::new();
    };
    reason_if(
        !matches!(cause, EndCause::AbortIf | EndCause::AppStart),
        format!("the run was interrupted: {by}"),
    )
}

fn incomplete_recording(run: &Evidence<'_>) -> Vec<String> {
    reason_if(
        run.analysis.ending.time_us().is_none(),
        "the recording is incomplete: chaos was killed or could not write",
    )
}

fn worker_lost(worker: &Worker) -> Vec<String> {
    let Some((at_ms, reason)) = worker.lost_at_ms.zip(worker.lost_reason.as_ref()) else {
        return Vec::new();
    };
    vec![format!(
        "{} was lost at {:.1} s: {reason}; its records are not audited",
        worker.title(),
        at_ms as f64 / 1e3
    )]
}

fn plan_unreadable(run: &Evidence<'_>) -> Vec<String> {
    let Some(why) = run.analysis.settings.error() else {
        return Vec::new();
    };
    vec![format!(
        "the run's plan cannot be read, so some checks are missing ({why}); use the version of \
         chaos that recorded the run"
    )]
}

fn events_lost(run: &Evidence<'_>) -> Vec<String> {
    let count = run.findings.events_lost;
    reason_if(
        count > 0,
        format!("{count} events were lost: the writer could not keep up"),
    )
}

const FILE_LIMIT: &str = "too many open files (`chaos doctor` shows the limit)";

fn proxy_file_limit(run: &Evidence<'_>) -> Vec<String> {
    let count = run.findings.proxy_refused;
    reason_if(
        count > 0,
        format!("the proxy could not accept or forward {count} connections: {FILE_LIMIT}"),
    )
}

fn tracking_limit(run: &Evidence<'_>) -> Vec<String> {
    let count = run.findings.stretches_not_kept;
    let advice = "use fewer producers or partitions, or shorten the run";
    reason_if(
        count > 0,
        format!(
            "{count} producer-partition pairs or outages exceeded the tracking limit; {advice}"
        ),
    )
}

fn client_file_limit(run: &Evidence<'_>) -> Vec<String> {
    let count = run.findings.generator.refused_connections;
    reason_if(
        count > 0,
        format!("{count} connections to brokers failed: {FILE_LIMIT}"),
    )
}

fn unreadable_histogram(Evidence { analysis, .. }: &Evidence<'_>) -> Vec<String> {
    let of_clients =
        analysis.loads.unreadable + analysis.requesters.unreadable + analysis.consumers.unreadable;
    let count = of_clients + analysis.storm.unreadable + analysis.generator.unreadable;
    reason_if(count > 0, format!("{count} histograms cannot be read"))
}

/// The times and rates of a load test are its result. In other runs, only the metrics that the
/// lateness could have changed are unknown.
fn generator_late(run: &Evidence<'_>) -> Vec<String> {
    Vec::from_iter(
        run.findings
            .lateness
            .describe_delay()
            .filter(|_| run.analysis.is_load_test()),
    )
}

/// Records can also expire in a client whose process stalls.
fn generator_stalled(run: &Evidence<'_>) -> Vec<String> {
    let mut groups = run
        .findings
        .groups
        .iter()
        .filter(|group| group.engine != APP_ENGINE);
    let has_failures = groups.any(|group| group.totals.failed + group.totals.indeterminate > 0);
    Vec::from_iter(
        run.findings
            .lateness
            .describe_stall()
            .filter(|_| run.analysis.is_load_test() || has_failures),
    )
}

fn worker_clock(worker: &Worker) -> Vec<String> {
    let error_ms = worker.clock_error_us / 1000;
    let text = format!(
        "the times of {} can be off by {error_ms} ms, too much to match outages to causes",
        worker.title()
    );
    reason_if(worker.clock_error_us > STALL_MAX_US, text)
}

fn nothing_sent(run: &Evidence<'_>) -> Vec<String> {
    let is_silent = |group: &&GroupFinding| {
        group.engine != APP_ENGINE && (group.totals.due == 0 || group.totals.sent == 0)
    };
    // The `run.json` that a killed run leaves was written before its first send.
    let text = if run.analysis.ending.time_us().is_some() {
        "never sent"
    } else {
        "has no recorded sends"
    };
    run.findings
        .groups
        .iter()
        .filter(is_silent)
        .map(|group| format!("group `{}` {text}", group.name))
        .collect()
}

/// In the runs whose length a benchmark chooses, `records` only protects the disks.
fn records_not_sent(run: &Evidence<'_>) -> Vec<String> {
    let analysis = run.analysis;
    let has_ended = analysis.ending.time_us().is_some() && analysis.ending.early().is_none();
    // The first benchmarks, recorded as 0.3.0, do not say that they chose the length of a run.
    let version = analysis.run().and_then(|run| run.versions.get("chaos"));
    let may_be_limit = analysis.load_test.chosen_end_us().is_some()
        || version.is_some_and(|version| version == "0.3.0");
    if !has_ended || may_be_limit {
        return Vec::new();
    }
    let shortfall = |GroupFinding { name, totals, .. }: &GroupFinding| {
        let planned = analysis.settings.group(name)?.profile.records?;
        let sent = totals
            .sent
            .max(totals.ok + totals.failed + totals.indeterminate);
        (sent < planned).then(|| {
            format!("the load ended when group `{name}` had sent {sent} of its {planned} `records`")
        })
    };
    run.findings.groups.iter().filter_map(shortfall).collect()
}

/// An audit that reached its own limit is reported by the metrics that depend on it.
fn outcomes_missing(run: &Evidence<'_>) -> Vec<String> {
    let Some(audit) = run
        .findings
        .audit
        .as_ref()
        .filter(|audit| audit.refused == 0)
    else {
        return Vec::new();
    };
    let text = format!(
        "clients reported the outcome of {} records, but {} were sent",
        audit.outcomes, audit.sent
    );
    reason_if(audit.outcomes != audit.sent, text)
}

fn no_baseline(
    Evidence {
        analysis, findings, ..
    }: &Evidence<'_>,
) -> Vec<String> {
    let is_needed = !analysis.steps.is_empty()
        && analysis
            .loads
            .iter()
            .any(|(_, load)| load.counts(RunPart::Baseline).due > 0);
    let exists = findings.groups.iter().any(|group| {
        group
            .latency
            .baseline
            .response
            .or(group.latency.baseline.service)
            .is_some()
    });
    reason_if(
        is_needed && !exists,
        "no record was acknowledged in the baseline: outages cannot be distinguished from normal \
         latency",
    )
}

impl Evidence<'_> {
    /// Finds an application, or a group that runs behind the proxy.
    pub(super) fn app(&self, name: &str) -> Option<&App> {
        self.apps.iter().find(|app| app.name == name)
    }

    /// Whether the step changed nothing, and the plan allows that.
    pub(super) fn allows(&self, step: &StepRecord) -> bool {
        step.outcome == Some(StepOutcome::NoOp)
            && self.analysis.labels.may_change_nothing.contains(&step.step)
    }

    pub(super) fn process(&self, name: &str) -> Option<&App> {
        self.app(name).filter(|app| app.is_process())
    }

    pub(super) fn consumer_group(&self, name: &str) -> Option<&ConsumerGroup> {
        self.analysis
            .consumer_groups()
            .iter()
            .find(|group| group.name == name)
    }

    pub(super) fn unrecovered(&self, group: &GroupFinding) -> Unrecovered {
        // Without a process, an outage never ends, but nothing hangs. Only a process that left
        // writes unacknowledged has given up.
        let down = self
            .app(&group.name)
            .filter(|app| app.ends_without_process());
        let counts = |name: &str| {
            down.is_none_or(|app| {
                name == app.name && app.exits.iter().any(|exit| exit.what.exit.is_done())
            })
        };
        let numbers = self
            .analysis
            .intervals
            .groups
            .iter()
            .filter(|(_, name)| owner_of(name) == group.name && counts(name));
        let pairs: usize = numbers
            .filter_map(|(number, _)| self.outages.never.get(&number))
            .map(BTreeSet::len)
            .sum();
        Unrecovered {
            pairs: pairs as u64,
            is_cut_short: self.has_not_waited_for(&group.name),
        }
    }

    fn has_not_waited_for(&self, group: &str) -> bool {
        let Analysis {
            load_test,
            intervals,
            signals,
            ..
        } = self.analysis;
        let open = intervals.intervals.iter().filter(|interval| {
            interval.first_ok_us.is_none() && intervals.groups.name(interval.pair.group) == group
        });
        let is_throttled =
            |from_us: i64| signals.is_throttled(group, &(from_us..self.analysis.end_us()));
        load_test.chosen_end_us().is_some_and(|end_us| {
            open.map(|outage| outage.first_due_us)
                .filter(|us| *us < end_us)
                .all(is_throttled)
        })
    }

    /// Whether an expectation decides what a hang of this group means.
    pub(super) fn expects_hangs(&self, group: &str) -> bool {
        self.analysis
            .expected
            .iter()
            .any(|expected| expected.covers_hangs(group))
    }

    /// Whether an expectation decides what it means if this group gets no acknowledgement.
    pub(super) fn expects_acks(&self, group: &str) -> bool {
        self.analysis
            .expected
            .iter()
            .any(|expected| expected.covers_acks(group))
    }
}

fn is_unacknowledged(group: &GroupFinding) -> bool {
    group.totals.sent > 0 && group.totals.ok == 0
}

fn not_recovered(
    run: &Evidence<'_>,
    group @ GroupFinding { name, .. }: &GroupFinding,
    open: Unrecovered,
) -> Vec<String> {
    let is_expected =
        run.expects_hangs(name) || (is_unacknowledged(group) && run.expects_acks(name));
    match run.app(name) {
        _ if is_expected || open.is_cut_short => Vec::new(),
        // A crash has its own check.
        Some(app) if app.has_crashed() || !app.stalls().is_empty() => app
            .stalls()
            .iter()
            .filter(|stall| !app.crash_explains(stall) && app.tls_failure_in(stall).is_none())
            .filter(|stall| !app.lost_members_explain(stall))
            .map(|stall| stall.describe(app))
            .collect(),
        _ => reason_if(
            open.pairs > 0,
            format!(
                "{} of group `{name}` had not recovered by the end",
                pairs(open.pairs)
            ),
        ),
    }
}

fn drain_cut_short(
    _: &Evidence<'_>,
    GroupFinding { name, .. }: &GroupFinding,
    open: Unrecovered,
) -> Vec<String> {
    reason_if(
        open.pairs > 0 && open.is_cut_short,
        format!(
            "the benchmark did not wait for {} of group `{name}`",
            pairs(open.pairs)
        ),
    )
}

fn nothing_acknowledged(
    run: &Evidence<'_>,
    group @ GroupFinding { name, .. }: &GroupFinding,
    open: Unrecovered,
) -> Vec<String> {
    let holds = is_unacknowledged(group)
        && open.pairs == 0
        && !run.expects_acks(name)
        && !run.app(name).is_some_and(App::has_crashed);
    reason_if(
        holds,
        format!("no record of group `{name}` was acknowledged"),
    )
}

/// A group that is merely behind, or has no members, does not hang.
fn group_not_resumed(
    run: &Evidence<'_>,
    ConsumerGroup { name, history, .. }: &ConsumerGroup,
) -> Vec<String> {
    let count = history
        .pauses
        .iter()
        .filter(|(_, pause)| pause.is_hang())
        .count();
    let text =
        format!("consumer group `{name}` had not resumed {count} of its partitions by the end");
    reason_if(count > 0 && !run.expects_hangs(name), text)
}

fn expectation_not_met(
    ExpectationFinding {
        text,
        met,
        value_in_words,
        ..
    }: &ExpectationFinding,
) -> Vec<String> {
    reason_if(
        *met == Some(false),
        format!("expected {text}, but it is {value_in_words}"),
    )
}

fn expectation_not_measured(
    ExpectationFinding {
        text, met, unknown, ..
    }: &ExpectationFinding,
) -> Vec<String> {
    let why = unknown
        .as_ref()
        .map_or_else(String::new, |why| format!(": {why}"));
    reason_if(
        met.is_none(),
        format!("expected {text}, but it could not be measured{why}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique_and_the_manual_lists_each_with_its_verdict() {
        let (_, section) = include_str!("../../../../docs/reference/output.md")
            .split_once("### Reason codes")
            .unwrap();
        let rows = section
            .lines()
            .take_while(|line| !line.starts_with('#'))
            .filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
        let listed = rows.flat_map(|(verdict, codes)| {
            codes
                .split('`')
                .skip(1)
                .step_by(2)
                .map(move |code| (code, verdict))
        });
        let table = CHECKS
            .iter()
            .map(|(code, class, _)| (*code, class.verdict().word()));
        assert_eq!(listed.collect::<BTreeSet<_>>(), table.collect());
        assert_eq!(
            CHECKS
                .iter()
                .map(|(code, ..)| code)
                .collect::<BTreeSet<_>>()
                .len(),
            CHECKS.len()
        );
    }
}
