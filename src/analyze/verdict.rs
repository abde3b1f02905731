//! The verdict: reasons against PASS, each with its weight; the weightiest decides.
//!
//! Distrust comes before accusation: figures of a run that lost facts or sent late prove nothing, so UNKNOWN outranks HANG and FAIL. An
//! expectation that merely could not be measured ranks below FAIL: the rest of such a run is sound.

use crate::analyze::apps::model::App;
use crate::analyze::expect::Expected;
use crate::analyze::findings::{Check, CheckFinding, ExpectationFinding, Findings, GeneratorFinding, GroupFinding, Verdict};
use crate::analyze::groups::model::{ConsumerGroup, Failure};
use crate::analyze::outage::ABOVE_BASELINE_US;
use crate::analyze::summary::pairs;
use crate::analyze::workers::Worker;
use crate::record::apps::APP_ENGINE;
use crate::record::course::EndCause;
use crate::record::fact::StepOutcome;
use crate::record::files::millis;
use crate::record::groups::FailureKind;
use crate::record::step::{StepLedger, StepRecord};

/// Lateness that voids a run: p99 in the baseline.
pub(super) const LATENESS_P99_MAX_US: u64 = 20_000;

/// Lateness that voids a run: of any record in the baseline or after it, or of the whole process. A client that stood still for so long
/// through our fault would be told as an outage.
pub(super) const LATENESS_MAX_US: u64 = ABOVE_BASELINE_US.unsigned_abs();

/// Weight of a reason, weightiest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// Whatever else is wrong with the run follows from its early end.
    Aborted,
    Interrupted,
    Distrust,
    Hang,
    Fail,
    Unmeasured,
}

/// What has been checked so far, each with what speaks against PASS.
#[derive(Debug, Default)]
pub(crate) struct Reasons(Vec<Checked>);

#[derive(Debug)]
struct Checked {
    check: Check,
    name: String,
    for_ms: Option<i64>,
    reasons: Vec<(Weight, &'static str, String)>,
}

impl Reasons {
    /// The run was stopped, or its facts end before it did.
    pub(crate) fn interruption(&mut self, ended: bool, interrupted: Option<&str>, cause: Option<EndCause>) {
        self.begin(Check::End, "the run came to its end".to_owned());
        match (ended, interrupted) {
            (_, Some(by)) if cause == Some(EndCause::AbortIf) => self.add(Weight::Aborted, "aborted", format!("the run was {by}")),
            (_, Some(by)) => self.add(Weight::Interrupted, "interrupted", format!("the run was interrupted: {by}")),
            (false, None) => {
                self.add(
                    Weight::Interrupted,
                    "incomplete_recording",
                    "the recording is incomplete: chaos was killed or could not write".to_owned(),
                );
            }
            (true, None) => {}
        }
    }

    /// Whether the figures can be trusted. `needs_baseline`: there are steps, and records were due before them.
    pub(crate) fn trust(&mut self, findings: &Findings, unreadable: u64, needs_baseline: bool) {
        self.begin(Check::Trust, "the figures can be trusted".to_owned());
        if findings.facts_lost > 0 {
            self.add(Weight::Distrust, "events_lost", format!("{} events were lost: the writer could not keep up", findings.facts_lost));
        }
        if findings.relay_refused > 0 {
            let text = "connections: too many open files (`chaos doctor` shows the limit)";
            self.add(
                Weight::Distrust,
                "proxy_file_limit",
                format!("the proxy could not accept or forward {} {text}", findings.relay_refused),
            );
        }
        if findings.stretches_not_kept > 0 {
            let text =
                "producer-partition pairs or outages exceeded the tracking limit; use fewer producers or partitions, or shorten the run";
            self.add(Weight::Distrust, "tracking_limit", format!("{} {text}", findings.stretches_not_kept));
        }
        if findings.generator.refused_connections > 0 {
            let text = "connections to brokers failed: too many open files (`chaos doctor` shows the limit)";
            self.add(Weight::Distrust, "client_file_limit", format!("{} {text}", findings.generator.refused_connections));
        }
        if unreadable > 0 {
            self.add(Weight::Distrust, "unreadable_histogram", format!("{unreadable} histograms cannot be read"));
        }
        if let Some(lateness) = findings.generator.baseline_lateness.filter(|lateness| lateness.p99_us > LATENESS_P99_MAX_US) {
            let (late, limit) = (lateness.p99_us / 1000, LATENESS_P99_MAX_US / 1000);
            let text = format!("the load generator was late: p99 {late} ms in the baseline, the limit is {limit} ms");
            self.add(Weight::Distrust, "generator_late", text);
        }
        self.standstill(&findings.generator);
        findings.unplanned.iter().for_each(|found| self.add(Weight::Distrust, "unplanned_fault", found.words()));
        for group in findings.groups.iter().filter(|group| group.engine != APP_ENGINE && (group.totals.due == 0 || group.totals.sent == 0))
        {
            self.add(Weight::Distrust, "nothing_sent", format!("group `{}` never sent", group.name));
        }
        // A bound that was reached is told of where figures depend on it.
        if let Some(audit) = findings.audit.as_ref().filter(|audit| audit.outcomes != audit.sent && audit.refused == 0) {
            let (told, sent) = (audit.outcomes, audit.sent);
            self.add(Weight::Distrust, "outcomes_missing", format!("clients reported the outcome of {told} records, but {sent} were sent"));
        }
        let has_baseline = findings.groups.iter().any(|group| group.latency.baseline.response.or(group.latency.baseline.service).is_some());
        if needs_baseline && !has_baseline {
            let text = "no record was acknowledged in the baseline: outages cannot be distinguished from normal latency";
            self.add(Weight::Distrust, "no_baseline", text.to_owned());
        }
    }

    /// The pooled send delay would hide one late worker among many.
    pub(crate) fn workers(&mut self, workers: &[Worker]) {
        if !workers.is_empty() {
            self.begin(Check::Trust, "every worker finished on time".to_owned());
        }
        for worker in workers {
            let title = worker.title();
            if let Some((at_ms, reason)) = worker.lost_at_ms.zip(worker.lost_reason.as_ref()) {
                let text = format!("{title} was lost at {:.1} s: {reason}; its records are not audited", at_ms as f64 / 1e3);
                self.add(Weight::Distrust, "worker_lost", text);
            }
            if let Some(late_us) = worker.usage.baseline_lateness_p99_us.filter(|late_us| *late_us > LATENESS_P99_MAX_US) {
                let text = format!("the load generator was late on {title}: p99 {} ms in the baseline; add workers or CPU", late_us / 1000);
                self.add(Weight::Distrust, "generator_late", text);
            }
            if worker.clock_error_us > LATENESS_MAX_US {
                let text =
                    format!("the times of {title} can be off by {} ms, too much to match outages to causes", worker.clock_error_us / 1000);
                self.add(Weight::Distrust, "worker_clock", text);
            }
        }
    }

    /// Whether one stall of the generator's own may pass for an outage.
    fn standstill(&mut self, generator: &GeneratorFinding) {
        let windows = [generator.baseline_lateness, generator.after_lateness];
        let record_us = windows.iter().flatten().map(|lateness| lateness.max_us).max().unwrap_or(0);
        let late_us = record_us.max(generator.standstill_max_us);
        if late_us > LATENESS_MAX_US {
            let (late, limit) = (late_us / 1000, LATENESS_MAX_US / 1000);
            let text = format!("the load generator was late: it stalled for {late} ms (limit {limit} ms), which can look like an outage");
            self.add(Weight::Distrust, "generator_stalled", text);
        }
    }

    /// Producers that never came back, and groups that never got anywhere, unless the plan itself says what is right of that very group.
    pub(crate) fn recovery(&mut self, group: &GroupFinding, never: usize, expected: &[Expected]) {
        self.begin(Check::Recovery, format!("no hang in group `{}` but what the plan allows", group.name));
        let got_nothing = group.totals.sent > 0 && group.totals.ok == 0;
        let speaks_of_acks = expected.iter().any(|expected| expected.speaks_of_acks(&group.name));
        let speaks_of_hangs = expected.iter().any(|expected| expected.speaks_of_hangs(&group.name));
        if got_nothing && speaks_of_acks {
            return;
        }
        if never > 0 && !speaks_of_hangs {
            let text = format!("{} of group `{}` had not recovered by the end", pairs(never as u64), group.name);
            self.add(Weight::Hang, "not_recovered", text);
        }
        if never == 0 && got_nothing {
            self.add(Weight::Hang, "nothing_acknowledged", format!("no record of group `{}` was acknowledged", group.name));
        }
    }

    /// A member that fails by itself spoils the experiment. A group that is merely behind, or has no members, does not hang.
    pub(crate) fn consumer_group(&mut self, group: &ConsumerGroup, expected: &[Expected]) {
        self.begin(Check::Trust, format!("no member of `{}` failed", group.name));
        for Failure { at_ms, failure } in &group.failures {
            let code = match failure.kind {
                FailureKind::Crashed => "member_crashed",
                FailureKind::Unresponsive => "member_unresponsive",
                FailureKind::InvalidOutput => "member_invalid_output",
            };
            self.add(Weight::Distrust, code, format!("at {:.1} s, {}", *at_ms as f64 / 1e3, failure.describe(&group.name)));
        }
        self.begin(Check::Recovery, format!("consumer group `{}` resumed", group.name));
        let stuck = group.history.pauses.iter().filter(|(_, pause)| pause.is_hang()).count();
        if stuck > 0 && !expected.iter().any(|expected| expected.speaks_of_hangs(&group.name)) {
            let text = format!("consumer group `{}` had not resumed {stuck} of its partitions by the end", group.name);
            self.add(Weight::Hang, "group_not_resumed", text);
        }
    }

    /// A crash is a finding about the application. One that never got to work was not tested.
    pub(crate) fn app(&mut self, app @ App { name, counts, .. }: &App) {
        self.begin(Check::Trust, format!("`{name}` used the cluster"));
        if counts.responses == 0 {
            let text = match app.protocol_errors.first() {
                Some(why) => format!("`{name}` connected, but the proxy closed the connection: {why}"),
                None if counts.connections > 0 => format!("`{name}` connected, but no request of it got a response; see apps/{name}-0.log"),
                None => format!(
                    "`{name}` never connected; make it read KAFKA_BOOTSTRAP_SERVERS, or pass {{bootstrap}} in its arguments, and see apps/{name}-0.log"
                ),
            };
            self.add(Weight::Distrust, "app_never_connected", text);
        } else if let Some(topic) = app.unknown_topics.first().filter(|_| app.topics.is_empty()) {
            let text =
                format!("`{name}` asked for the topic {:?}, which does not exist; create it with --topic or [[topic]]", topic.as_str());
            self.add(Weight::Distrust, "app_unknown_topic", text);
        }
        self.begin(Check::Recovery, format!("`{name}` did not crash"));
        for crash in app.exits.iter().filter(|exit| exit.what.is_crash) {
            self.add(Weight::Fail, "app_crashed", format!("at {:.1} s, {}", crash.at_ms as f64 / 1e3, crash.what.describe(name)));
        }
    }

    /// Steps that were not what the plan wanted.
    pub(crate) fn steps(&mut self, steps: &StepLedger) {
        for step in steps.steps() {
            let name = format!("step {} `{} {}`", step.step, step.action, step.target);
            let ended_us = step.observed_us.max(step.acknowledged_us);
            self.begin(Check::Step, name.clone()).for_ms = ended_us.map(|ended_us| millis(ended_us - step.requested_us));
            if let Some((code, what)) = complaint(step) {
                let detail = if step.detail.is_empty() { String::new() } else { format!(" ({})", step.detail) };
                self.add(Weight::Fail, code, format!("{name} {what}{detail}"));
            }
        }
    }

    /// Expectations that are not met, or that could not be checked.
    pub(crate) fn expectation(&mut self, finding: &ExpectationFinding) {
        let (text, value) = (&finding.text, &finding.value_in_words);
        self.begin(Check::Expect, text.clone());
        match finding.met {
            Some(true) => {}
            Some(false) => self.add(Weight::Fail, "expectation_not_met", format!("expected {text}, but it is {value}")),
            None => {
                let why = finding.unknown.as_ref().map_or_else(String::new, |why| format!(": {why}"));
                self.add(Weight::Unmeasured, "expectation_not_measured", format!("expected {text}, but it could not be measured{why}"));
            }
        }
    }

    /// Reasons that are added from now on are this check's. Its name identifies a JUnit test case and must not change.
    fn begin(&mut self, check: Check, name: String) -> &mut Checked {
        self.0.push(Checked { check, name, for_ms: None, reasons: Vec::new() });
        let at = self.0.len() - 1;
        &mut self.0[at]
    }

    /// `code` is stable, unlike the text: `run.json` lists it in `reason_codes`.
    fn add(&mut self, weight: Weight, code: &'static str, text: String) {
        if let Some(checked) = self.0.last_mut() {
            checked.reasons.push((weight, code, text));
        }
    }

    /// Sets the verdict, the reasons (the weightiest first) and the checks. Returns the reasons' codes.
    pub(crate) fn decide(self, findings: &mut Findings) -> Vec<&'static str> {
        let mut reasons: Vec<(Weight, &'static str, String)> = self.0.iter().flat_map(|checked| checked.reasons.clone()).collect();
        reasons.sort_by_key(|(weight, ..)| *weight);
        findings.verdict = verdict(reasons.first().map(|(weight, ..)| *weight));
        findings.checks = self.0.into_iter().map(Checked::finding).collect();
        findings.reasons = reasons.iter().map(|(.., text)| text.clone()).collect();
        reasons.iter().map(|(_, code, _)| *code).collect()
    }
}

impl Checked {
    fn finding(mut self) -> CheckFinding {
        self.reasons.sort_by_key(|(weight, ..)| *weight);
        CheckFinding {
            check: self.check,
            name: self.name,
            verdict: verdict(self.reasons.first().map(|(weight, ..)| *weight)),
            reasons: self.reasons.into_iter().map(|(.., text)| text).collect(),
            for_ms: self.for_ms,
        }
    }
}

/// The verdict of the weightiest reason.
fn verdict(weightiest: Option<Weight>) -> Verdict {
    match weightiest {
        None => Verdict::Pass,
        Some(Weight::Interrupted) => Verdict::Interrupted,
        Some(Weight::Distrust | Weight::Unmeasured) => Verdict::Unknown,
        Some(Weight::Hang) => Verdict::Hang,
        Some(Weight::Fail | Weight::Aborted) => Verdict::Fail,
    }
}

fn complaint(step: &StepRecord) -> Option<(&'static str, &'static str)> {
    match step.outcome {
        Some(StepOutcome::Done) => None,
        Some(StepOutcome::NoOp) => Some(("step_no_op", "changed nothing")),
        Some(StepOutcome::Failed) => Some(("step_failed", "failed")),
        Some(StepOutcome::NotObserved) => Some(("step_not_observed", "was not confirmed in time")),
        Some(StepOutcome::Cancelled) => Some(("step_cancelled", "was cancelled: the run ended first")),
        None => Some(("step_unfinished", "did not end")),
    }
}
