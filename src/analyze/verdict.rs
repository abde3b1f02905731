//! The verdict: applies the [`CHECKS`] to each subject of a run. The reason of the highest rank decides.

mod checks;

use self::checks::CHECKS;
use super::Analysis;
use super::apps::model::App;
use super::findings::{Check, CheckFinding, ExpectationFinding, Findings, GroupFinding, Verdict};
use super::groups::model::{ConsumerGroup, Failure};
use super::outage::{ABOVE_BASELINE_US, OutageReport};
use super::workers::Worker;
use crate::record::files::millis;
use crate::record::step::StepRecord;

/// Lateness that voids a run: p99 in the baseline.
pub(super) const LATENESS_P99_MAX_US: u64 = 20_000;

/// Lateness that voids a run: of any record in the baseline or after it, or of the whole process. A longer stall looks like an outage.
const LATENESS_MAX_US: u64 = ABOVE_BASELINE_US.unsigned_abs();

/// The precedence of reasons, highest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Whatever else is wrong with the run follows from its early end.
    Aborted,
    Interrupted,
    /// The measurements of a run that lost events or sent late prove nothing.
    Distrust,
    Hang,
    Fail,
    /// One expectation could not be measured, but the rest of the run is sound.
    Unmeasured,
}

impl Rank {
    fn verdict(self) -> Verdict {
        match self {
            Self::Interrupted => Verdict::Interrupted,
            Self::Distrust | Self::Unmeasured => Verdict::Unknown,
            Self::Hang => Verdict::Hang,
            Self::Fail | Self::Aborted => Verdict::Fail,
        }
    }
}

/// What the checks read.
pub(super) struct Evidence<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) findings: &'a Findings,
    pub(super) outages: &'a OutageReport,
    pub(super) workers: &'a [Worker],
}

/// What a check is applied to.
#[derive(Clone, Copy)]
enum Subject<'a> {
    End,
    Worker(&'a Worker),
    Measurements,
    Producers(&'a GroupFinding),
    Member(&'a ConsumerGroup, &'a Failure),
    ConsumerGroup(&'a ConsumerGroup),
    AppSetup(&'a App),
    App(&'a App),
    Step(&'a StepRecord),
    Expectation(&'a ExpectationFinding),
}

/// An entry of `checks` in `run.json`. Its name identifies a JUnit test case and must not change.
struct Case<'a> {
    kind: Check,
    name: String,
    subjects: Vec<Subject<'a>>,
}

/// The name of the case whose reasons mean that an application was not tested. Scorecards look it up.
pub(crate) fn app_setup_case(app: &str) -> String {
    format!("`{app}` used the cluster")
}

fn cases<'a>(&Evidence { analysis, findings, workers, .. }: &Evidence<'a>) -> Vec<Case<'a>> {
    let mut cases = Vec::new();
    let mut add = |kind, name, subjects| cases.push(Case { kind, name, subjects });
    add(Check::End, "the run came to its end".to_owned(), vec![Subject::End]);
    if !workers.is_empty() {
        add(Check::Trust, "every worker finished on time".to_owned(), workers.iter().map(Subject::Worker).collect());
    }
    add(Check::Trust, "the figures can be trusted".to_owned(), vec![Subject::Measurements]);
    for group in &findings.groups {
        add(Check::Recovery, format!("no hang in group `{}` but what the plan allows", group.name), vec![Subject::Producers(group)]);
    }
    for group in analysis.consumer_groups() {
        let failures = group.failures.iter().map(|failure| Subject::Member(group, failure));
        add(Check::Trust, format!("no member of `{}` failed", group.name), failures.collect());
        add(Check::Recovery, format!("consumer group `{}` resumed", group.name), vec![Subject::ConsumerGroup(group)]);
    }
    for app in analysis.apps.iter().filter(|app| app.is_process()) {
        add(Check::Trust, app_setup_case(&app.name), vec![Subject::AppSetup(app)]);
        add(Check::Recovery, format!("`{}` did not crash", app.name), vec![Subject::App(app)]);
    }
    for step in analysis.steps.steps() {
        add(Check::Step, step_name(step), vec![Subject::Step(step)]);
    }
    for expectation in &findings.expectations {
        add(Check::Expect, expectation.text.clone(), vec![Subject::Expectation(expectation)]);
    }
    cases
}

fn step_name(step: &StepRecord) -> String {
    format!("step {} `{} {}`", step.step, step.action, step.target)
}

impl Case<'_> {
    fn reasons(&self, evidence: &Evidence<'_>) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for subject in &self.subjects {
            for &(code, rank, rule) in CHECKS {
                reasons.extend(rule.apply(evidence, *subject).into_iter().map(|text| Reason { code, rank, text }));
            }
        }
        reasons
    }

    /// The time from a step's request until it was observed.
    fn duration_ms(&self) -> Option<i64> {
        let [Subject::Step(step)] = self.subjects[..] else { return None };
        step.observed_us.max(step.acknowledged_us).map(|ended_us| millis(ended_us - step.requested_us))
    }
}

struct Reason {
    code: &'static str,
    rank: Rank,
    text: String,
}

/// Sorts the reasons by precedence, keeping the order within a rank, and returns the verdict of the first.
fn apply_precedence(reasons: &mut [Reason]) -> Verdict {
    reasons.sort_by_key(|reason| reason.rank);
    reasons.first().map_or(Verdict::Pass, |reason| reason.rank.verdict())
}

pub(super) struct Decision {
    pub(super) verdict: Verdict,
    pub(super) reasons: Vec<String>,
    pub(super) reason_codes: Vec<&'static str>,
    pub(super) checks: Vec<CheckFinding>,
}

pub(super) fn decide(evidence: &Evidence<'_>) -> Decision {
    let mut all = Vec::new();
    let mut checks = Vec::new();
    for case in cases(evidence) {
        let mut own = case.reasons(evidence);
        let verdict = apply_precedence(&mut own);
        let reasons = own.iter().map(|reason| reason.text.clone()).collect();
        checks.push(CheckFinding { check: case.kind, for_ms: case.duration_ms(), name: case.name, verdict, reasons });
        all.extend(own);
    }
    let verdict = apply_precedence(&mut all);
    let (reason_codes, reasons) = all.into_iter().map(|reason| (reason.code, reason.text)).unzip();
    Decision { verdict, reasons, reason_codes, checks }
}
