//! The verdict: applies the [`CHECKS`] to each subject of a run. The [`Class`] of each reason gives
//! its precedence.

mod apps;
mod checks;
pub(super) mod class;
mod harm;
mod namespace;
#[cfg(test)]
mod tests;
mod untested;

pub use self::checks::{
    APP_CRASHED, APP_EXITED, CHECK_FAILED, CLIENT_BUG, DAMAGE_EXCEEDED, FLOW_BROKEN,
    NAMESPACE_DENIED, NOT_AUDITED, RECORDS_LOST, RECORDS_SKIPPED,
};
use self::checks::{CHECKS, Rule};
pub(crate) use self::checks::{DRAIN_CUT_SHORT, NOT_EXPOSED, RECORDS_FAILED};
pub use self::class::{Class, ReasonCode, classes};
use super::Analysis;
use super::apps::model::App;
use super::effects::{Command, Flow};
use super::expect::Expected;
use super::findings::{Check, CheckFinding, ExpectationFinding, GroupFinding, Verdict};
use super::groups::model::{ConsumerGroup, TimedFailure};
use super::metrics::MetricSource;
use super::outage::metrics::OutageReport;
use super::problems::model::{Key, Problem};
use super::workers::Worker;
use crate::Findings;
use chaos_common::digits::moment_ms;
use chaos_common::ordering::Order;
use chaos_recording::effects::CommandKind;
use chaos_recording::files::millis;
use chaos_recording::step::StepRecord;
use chaos_recording::steps::EndCause;

pub(super) struct Evidence<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) findings: &'a Findings,
    pub(super) outages: &'a OutageReport,
    pub(super) workers: &'a [Worker],
    pub(super) apps: &'a [App],
    pub(super) flows: &'a [Flow],
    pub(super) commands: &'a [Command],
    /// Those of [`problems::find`](super::problems::find).
    pub(super) problems: &'a [Problem],
}

/// What a check is applied to.
#[derive(Clone, Copy)]
enum CheckSubject<'a> {
    End,
    Worker(&'a Worker),
    Measurements,
    Producers(&'a GroupFinding, Unrecovered),
    Member(&'a ConsumerGroup, &'a TimedFailure),
    ConsumerGroup(&'a ConsumerGroup),
    AppSetup(&'a App),
    App(&'a App),
    Rules(&'a App),
    /// Those of a producer group, a consumer group or an application.
    Records(&'a str),
    Audit,
    Flow(&'a Flow),
    Command(&'a Command),
    Step(&'a StepRecord),
    Expectation(&'a ExpectationFinding, &'a Expected),
}

/// A group's outages that never ended.
#[derive(Clone, Copy)]
struct Unrecovered {
    pairs: u64,
    /// A benchmark cut the drain short, and each open outage began after the measured time or was
    /// throttled.
    is_cut_short: bool,
}

/// An entry of `checks` in `run.json`. Its name identifies a JUnit test case and must not change.
struct Case<'a> {
    kind: Check,
    name: String,
    subjects: Vec<CheckSubject<'a>>,
}

impl<'a> Case<'a> {
    fn new(kind: Check, name: impl Into<String>, subject: CheckSubject<'a>) -> Self {
        Self {
            kind,
            name: name.into(),
            subjects: vec![subject],
        }
    }
}

/// The name of the case whose reasons mean that an application was not tested. Scorecards look it
/// up.
pub fn app_setup_case(app: &str) -> String {
    format!("`{app}` used the cluster")
}

/// Whether the audit is all that a run with these reason codes lacks. Its other measurements can
/// then be compared.
pub fn lacks_only_audit<'a>(mut codes: impl ExactSizeIterator<Item = &'a str>) -> bool {
    codes.len() > 0 && codes.all(|code| code == NOT_AUDITED.name)
}

fn cases<'a>(evidence: &Evidence<'a>) -> Vec<Case<'a>> {
    let Evidence {
        analysis,
        findings,
        workers,
        ..
    } = *evidence;
    let mut cases = vec![Case::new(
        Check::End,
        "the run came to its end",
        CheckSubject::End,
    )];
    let processes = evidence.apps.iter().filter(|app| app.is_process());
    // Nothing else was measured.
    if analysis
        .ending
        .early()
        .is_some_and(|(cause, _)| *cause == EndCause::AppStart)
    {
        cases.extend(processes.filter(|app| app.has_crashed()).map(crash_case));
        return cases;
    }
    if !workers.is_empty() {
        cases.push(Case {
            kind: Check::Trust,
            name: "every worker finished on time".to_owned(),
            subjects: workers.iter().map(CheckSubject::Worker).collect(),
        });
    }
    cases.push(Case::new(
        Check::Trust,
        "the figures can be trusted",
        CheckSubject::Measurements,
    ));
    cases.extend(group_cases(evidence));
    cases.extend(processes.flat_map(app_cases));
    cases.extend(record_cases(evidence));
    for command in evidence.commands {
        let name = format!(
            "{} `{}` succeeded",
            command.result.kind.label(),
            command.result.name
        );
        cases.push(Case::new(
            Check::Expect,
            name,
            CheckSubject::Command(command),
        ));
    }
    for step in analysis.steps.steps() {
        // CI systems track a test case by its name, so this one keeps the stored number.
        let name = format!("step {} `{} {}`", step.step, step.action, step.target);
        cases.push(Case::new(Check::Step, name, CheckSubject::Step(step)));
    }
    for (expectation, expected) in findings.expectations.iter().zip(&analysis.expected) {
        let subject = CheckSubject::Expectation(expectation, expected);
        cases.push(Case::new(Check::Expect, &expectation.text, subject));
    }
    cases
}

/// The producer and consumer groups of the plan.
fn group_cases<'a>(evidence: &Evidence<'a>) -> Vec<Case<'a>> {
    let mut cases = Vec::new();
    for group in &evidence.findings.groups {
        let name = format!("no hang in group `{}` but what the plan allows", group.name);
        let subject = CheckSubject::Producers(group, evidence.unrecovered(group));
        cases.push(Case::new(Check::Recovery, name, subject));
    }
    let groups = evidence.analysis.consumer_groups();
    for group in groups.iter().filter(|group| !group.is_app) {
        let failures = group
            .failures
            .iter()
            .map(|failure| CheckSubject::Member(group, failure));
        cases.push(Case {
            kind: Check::Trust,
            name: format!("no member of `{}` failed", group.name),
            subjects: failures.collect(),
        });
        let name = format!("consumer group `{}` resumed", group.name);
        cases.push(Case::new(
            Check::Recovery,
            name,
            CheckSubject::ConsumerGroup(group),
        ));
    }
    cases
}

fn crash_case(app: &App) -> Case<'_> {
    let name = format!("`{}` did not crash", app.name);
    Case::new(Check::Recovery, name, CheckSubject::App(app))
}

fn app_cases(app: &App) -> Vec<Case<'_>> {
    let setup = Case::new(
        Check::Trust,
        app_setup_case(&app.name),
        CheckSubject::AppSetup(app),
    );
    let mut cases = vec![setup, crash_case(app)];
    if !app.rules.is_empty() {
        let name = format!("every rule of `{}` fired", app.name);
        cases.push(Case::new(Check::Step, name, CheckSubject::Rules(app)));
    }
    cases
}

/// What happened to the records of each client, in the log, and in each flow.
fn record_cases<'a>(evidence: &Evidence<'a>) -> Vec<Case<'a>> {
    let mut cases = Vec::new();
    for name in evidence.findings.clients() {
        let case = if evidence.analysis.settings.is_strict() {
            format!("no lost or skipped record and no client bug was found in `{name}`")
        } else {
            format!("no harm to the records of `{name}` but what the plan allows")
        };
        cases.push(Case::new(Check::Expect, case, CheckSubject::Records(name)));
    }
    if evidence.findings.audit.is_some() {
        let name = "no corrupt record but what the plan allows";
        cases.push(Case::new(Check::Expect, name, CheckSubject::Audit));
    }
    for flow in evidence.flows {
        let name = format!("flow `{}` kept its guarantee", flow.name);
        cases.push(Case::new(Check::Expect, name, CheckSubject::Flow(flow)));
    }
    cases
}

/// By its time, because the stored number also counts the parts of earlier steps.
fn step_name(run: &Evidence<'_>, step: &StepRecord) -> String {
    let roles = &run.findings.roles;
    let nodes = Vec::from_iter(step.nodes.iter().map(|node| node.0));
    let phrase = roles.step_phrase(&step.action, &step.target, &nodes);
    format!("{phrase} at {}", moment_ms(millis(step.requested_us)))
}

impl CheckSubject<'_> {
    fn has(self, problem: &Problem) -> bool {
        match (self, &problem.key) {
            (Self::Records(name), Key::Records(_, client) | Key::Bug(client, _)) => name == client,
            (Self::Flow(flow), Key::Flow(name, _)) => flow.name == *name,
            (Self::App(app), Key::Crash(name) | Key::Exit(name, _)) => app.name == *name,
            (Self::Producers(group, _), Key::LostMember(name, _)) => group.name == *name,
            _ => false,
        }
    }

    /// The position of the largest problem that an unmet expectation limits.
    fn limited_problem(self, evidence: &Evidence<'_>) -> Option<usize> {
        let Self::Expectation(finding, expected) = self else {
            return None;
        };
        if finding.met != Some(false) || !expected.is_upper_bound() {
            return None;
        }
        let is_limited = |problem: &Problem| {
            let Some(metric) = problem
                .key
                .metric()
                .filter(|metric| expected.is_on(*metric))
            else {
                return false;
            };
            match expected.group() {
                Some(group) => problem.concerns(group),
                None => problem
                    .clients
                    .iter()
                    .all(|client| evidence.is_in_total(metric, client)),
            }
        };
        let limited = evidence
            .problems
            .iter()
            .enumerate()
            .filter(|(_, problem)| is_limited(problem));
        limited
            .max_by_key(|(_, problem)| problem.proven_records())
            .map(|(position, _)| position)
    }

    fn clients(self, evidence: &Evidence<'_>) -> Vec<String> {
        let name = match self {
            Self::Producers(group, _) => Some(group.name.as_str()),
            Self::AppSetup(app) | Self::App(app) | Self::Rules(app) => Some(app.name.as_str()),
            Self::Records(name) => Some(name),
            Self::ConsumerGroup(group) => Some(group.name.as_str()),
            Self::Flow(flow) => return flow.apps.clone(),
            // The failure of a helper is not that of an application.
            Self::Command(command) if command.result.kind == CommandKind::Helper => None,
            Self::Command(_) => {
                return evidence
                    .apps
                    .iter()
                    .filter(|app| app.is_process())
                    .map(|app| app.name.clone())
                    .collect();
            }
            Self::Expectation(finding, expected)
                if expected.group().is_none() && finding.met == Some(false) =>
            {
                let measured = MetricSource::of(evidence.analysis, evidence.findings);
                return evidence
                    .apps
                    .iter()
                    .map(|app| app.name.clone())
                    .filter(|name| expected.is_exceeded_by(name, &measured))
                    .collect();
            }
            Self::Expectation(_, expected) => expected.group(),
            Self::End
            | Self::Worker(_)
            | Self::Measurements
            | Self::Audit
            | Self::Member(..)
            | Self::Step(_) => None,
        };
        Vec::from_iter(name.map(str::to_owned))
    }
}

impl Case<'_> {
    fn reasons(&self, number: usize, evidence: &Evidence<'_>) -> Vec<Reason> {
        let mut all = Vec::new();
        for subject in &self.subjects {
            let mut reasons = Vec::new();
            let is_about_damage = matches!(
                subject, CheckSubject::Expectation(_, expected) if expected.is_about_damage()
            );
            for &(name, class, rule) in CHECKS {
                let class = if class == Class::NotMet && is_about_damage {
                    Class::Damage
                } else {
                    class
                };
                let mut found = Vec::new();
                if let Rule::Problem(judge) = rule {
                    for (position, problem) in evidence
                        .problems
                        .iter()
                        .enumerate()
                        .filter(|(_, problem)| subject.has(problem))
                    {
                        found.extend(
                            judge(evidence, problem)
                                .into_iter()
                                .map(|text| (text, Some(position))),
                        );
                    }
                } else {
                    found.extend(
                        rule.apply(evidence, *subject)
                            .into_iter()
                            .map(|text| (text, subject.limited_problem(evidence))),
                    );
                }
                for (text, problem) in found {
                    let code = ReasonCode { name, class };
                    let clients = subject.clients(evidence);
                    reasons.push(Reason {
                        code,
                        text,
                        clients,
                        problem,
                        check: self.name.clone(),
                        cases: vec![number],
                    });
                }
            }
            all.extend(namespace::excuse(reasons, *subject, evidence));
        }
        all
    }

    /// Whether it is the case of a client's records, and a flow or an expectation has found them
    /// harmed.
    fn shares(&self, reason: &Reason, evidence: &Evidence<'_>) -> bool {
        let ([CheckSubject::Records(client)], Some(position)) =
            (&self.subjects[..], reason.problem)
        else {
            return false;
        };
        let problem = &evidence.problems[position];
        problem.records.is_some() && problem.concerns(client)
    }

    fn finding(&self, mut reasons: Vec<Reason>) -> CheckFinding {
        let mut verdict = apply_precedence(&mut reasons);
        let mut reasons = Vec::from_iter(reasons.into_iter().map(|reason| reason.text));
        // The crash or hang that kept a flow from its inputs is the reason of another case.
        if let [CheckSubject::Flow(flow)] = self.subjects[..]
            && verdict == Verdict::Pass
            && flow.verdict == Verdict::Unknown
        {
            verdict = Verdict::Unknown;
            reasons.push(flow.summary.clone());
        }
        CheckFinding {
            check: self.kind,
            for_ms: self.duration_ms(),
            name: self.name.clone(),
            verdict,
            reasons,
            problems: Vec::new(),
        }
    }

    fn duration_ms(&self) -> Option<i64> {
        let [CheckSubject::Step(step)] = self.subjects[..] else {
            return None;
        };
        step.observed_us
            .max(step.acknowledged_us)
            .map(|ended_us| millis(ended_us - step.requested_us))
    }
}

/// A reason why a verdict is not PASS.
#[derive(Clone)]
pub(super) struct Reason {
    pub(super) code: ReasonCode,
    pub(super) text: String,
    pub(super) clients: Vec<String>,
    /// The position in [`Evidence::problems`] of the problem that it judges.
    pub(super) problem: Option<usize>,
    /// The name of the case that found it.
    pub(super) check: String,
    /// The positions in [`Decision::checks`] of the cases that have it.
    pub(super) cases: Vec<usize>,
}

impl Reason {
    fn concerns(&self, client: &str) -> bool {
        self.code.class.invalidates_run()
            || self.clients.iter().any(|concerned| concerned == client)
    }
}

/// Sorts the reasons by precedence, keeping the order within a rank, and returns the verdict of the
/// first.
fn apply_precedence(reasons: &mut [Reason]) -> Verdict {
    let doubts = Vec::from_iter(
        reasons
            .iter()
            .filter(|reason| reason.code.class.invalidates())
            .cloned(),
    );
    reasons.order_by_key(|reason| {
        let applies = |doubt: &&Reason| {
            doubt.code.class.invalidates_run()
                || reason.clients.iter().any(|client| doubt.concerns(client))
        };
        reason.code.class.rank(&Vec::from_iter(
            doubts.iter().filter(applies).map(|doubt| doubt.code.class),
        ))
    });
    reasons
        .first()
        .map_or(Verdict::Pass, |reason| reason.code.class.verdict())
}

pub(super) struct Judgement {
    pub(super) verdict: Verdict,
    /// The most severe first.
    pub(super) reasons: Vec<Reason>,
}

impl Judgement {
    fn of(mut reasons: Vec<Reason>) -> Self {
        Self {
            verdict: apply_precedence(&mut reasons),
            reasons,
        }
    }

    pub(super) fn codes_and_texts(&self) -> (Vec<ReasonCode>, Vec<String>) {
        self.reasons
            .iter()
            .map(|reason| (reason.code, reason.text.clone()))
            .unzip()
    }
}

pub(super) struct Decision {
    pub(super) of_run: Judgement,
    /// In the order of [`Evidence::apps`].
    pub(super) of_apps: Vec<Judgement>,
    pub(super) checks: Vec<CheckFinding>,
}

pub(super) fn decide(evidence: &Evidence<'_>) -> Decision {
    let cases = cases(evidence);
    let mut all = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        all.extend(case.reasons(number, evidence));
    }
    let mut all = namespace::without_repetitions(all);
    let mut checks = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        for reason in &mut all {
            if !reason.cases.contains(&number) && case.shares(reason, evidence) {
                reason.cases.push(number);
            }
        }
        checks.push(
            case.finding(
                all.iter()
                    .filter(|reason| reason.cases.contains(&number))
                    .cloned()
                    .collect(),
            ),
        );
    }
    let of_apps = evidence
        .apps
        .iter()
        .map(|app| judge_app(evidence, &app.name, &all))
        .collect();
    Decision {
        of_run: Judgement::of(all),
        of_apps,
        checks,
    }
}

/// An application is measured on the wire, so a late generator does not affect it. It cannot pass
/// if a step failed or the run ended early, because it was not exposed to the whole plan.
fn judge_app(evidence: &Evidence<'_>, name: &str, all: &[Reason]) -> Judgement {
    let mut judgement = Judgement::of(
        all.iter()
            .filter(|reason| reason.concerns(name))
            .cloned()
            .collect(),
    );
    let is_cut_short =
        evidence.analysis.ending.early().is_some() || evidence.analysis.ending.time_us().is_none();
    if let Some(why) = apps::not_exposed(evidence)
        && (judgement.verdict == Verdict::Pass
            || (is_cut_short && judgement.verdict != Verdict::Fail))
    {
        judgement.verdict = Verdict::Unknown;
        let text = format!("`{name}` was not exposed to the whole plan: {why}");
        let clients = vec![name.to_owned()];
        judgement.reasons.insert(
            0,
            Reason {
                code: NOT_EXPOSED,
                text,
                clients,
                problem: None,
                check: String::new(),
                cases: Vec::new(),
            },
        );
    }
    judgement
}
