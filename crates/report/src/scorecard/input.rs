//! The part of `run.json` that a scorecard needs, and what one run shows about each fault.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::FAULTS;
use crate::problem::one_line;
use chaos_analysis::account::Account;
use chaos_analysis::apps::model::Exposure;
use chaos_analysis::count::Count;
use chaos_analysis::findings::{CheckFinding, Verdict};
use chaos_analysis::incident::outage::WholeOutages;
use chaos_analysis::labels::Labelled;
use chaos_analysis::problems::{Kind, Problem};
use chaos_analysis::summary::saturation;
use chaos_analysis::verdict::{
    APP_CRASHED, APP_EXITED, CLIENT_BUG, Class, NAMESPACE_DENIED, RECORDS_LOST, app_setup_case,
};
use chaos_common::masking::Masked;
use chaos_model::suite::FaultSet;

/// The steps of 0.1.0 had no labels. For each of its faults: the name, the action, and which
/// top-level step with that action it is, or `None` for all.
const UNLABELLED: [(&str, &str, Option<usize>); 8] = [
    ("restart", "restart", Some(0)),
    ("kill", "restart", Some(1)),
    ("pause", "pause", Some(0)),
    ("election", "elect-leaders", None),
    ("black-hole", "link", Some(0)),
    ("drop-ack", "protocol", Some(0)),
    ("error", "protocol", Some(1)),
    ("addresses", "protocol", Some(2)),
];

/// The period before an incident that `is_active` covers.
const ACTIVITY_MS: i64 = 10_000;

#[derive(Debug)]
pub struct Run {
    pub(super) number: u32,
    /// `None` if the run did not finish.
    pub(super) file: Option<RunFile>,
}

impl Run {
    /// Reads the text of a `run.json`.
    pub fn parse(number: u32, json: &str) -> Result<Self, serde_json::Error> {
        let mut file: RunFile = serde_json::from_str(json)?;
        super::stored::add_counts(&mut file);
        for app in &mut file.apps {
            let mut accounts = file.accounts.iter();
            match accounts.find(|account| account.client == app.name) {
                Some(account) => app.take_counts(account),
                None => super::stored::take_counts(app, &file.problems, &file.flows),
            }
        }
        Ok(Self {
            number,
            file: (file.verdict != Verdict::Interrupted).then_some(file),
        })
    }

    pub fn missing(number: u32) -> Self {
        Self { number, file: None }
    }

    pub fn folder(number: u32) -> String {
        format!("run-{number}")
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct RunFile {
    verdict: Verdict,
    #[serde(flatten)]
    reasons: Reasons,
    /// Runs before 1.2.0 have none.
    #[serde(default)]
    pub(super) problems: Vec<Problem>,
    /// Runs before 3.0.0 have none.
    #[serde(default)]
    accounts: Vec<Account>,
    machine_busy_percent: Option<u64>,
    #[serde(default)]
    checks: Vec<CheckFinding>,
    #[serde(default)]
    pub(super) versions: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) machine: BTreeMap<String, String>,
    #[serde(default)]
    steps: Vec<Step>,
    #[serde(default)]
    step_labels: BTreeMap<String, Labelled>,
    #[serde(default)]
    groups: Vec<Group>,
    #[serde(default)]
    incidents: Vec<Incident>,
    #[serde(default)]
    pub(super) apps: Vec<App>,
    #[serde(default)]
    pub(super) flows: Vec<Flow>,
}

/// The reasons for the verdict of a run or an application.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Reasons {
    reasons: Vec<String>,
    reason_codes: Vec<String>,
}

impl Reasons {
    /// The code and the text of each reason whose class is wanted.
    fn with(&self, is_wanted: impl Fn(Class) -> bool) -> Vec<(&str, &str)> {
        let codes = self
            .reason_codes
            .iter()
            .enumerate()
            .filter(|(_, code)| is_wanted(Class::of(code)));
        codes
            .map(|(at, code)| (code.as_str(), self.reasons.get(at).unwrap_or(code).as_str()))
            .collect()
    }

    fn texts(&self, is_wanted: impl Fn(Class) -> bool) -> Vec<&str> {
        self.with(is_wanted)
            .into_iter()
            .map(|(_, text)| text)
            .collect()
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Flow {
    pub(super) summary: String,
    #[serde(default)]
    pub(super) apps: Vec<String>,
    pub(super) missing: Option<u64>,
    pub(super) findings: Vec<FlowFinding>,
}

#[derive(Debug, Deserialize)]
pub(super) struct FlowFinding {
    #[serde(flatten)]
    pub(super) records: chaos_recording::effects::FlowFinding,
    pub(super) incident: Option<u32>,
}

#[derive(Debug, Deserialize)]
struct Group {
    name: String,
    /// For an application, its number of instances at the start.
    producers: u32,
}

#[derive(Debug, Deserialize)]
struct Step {
    step: u32,
    parent: Option<u32>,
    action: String,
    outcome: Option<String>,
    requested_ms: i64,
}

impl Step {
    /// A step that had nothing to change is not a failure.
    fn has_succeeded(&self) -> bool {
        matches!(self.outcome.as_deref(), Some("done" | "no_op"))
    }
}

#[derive(Debug, Deserialize)]
struct Incident {
    incident: u32,
    steps: Vec<u32>,
    start_ms: i64,
}

#[derive(Debug, Deserialize)]
pub(super) struct App {
    pub(super) name: String,
    pub(super) kind: String,
    #[serde(default)]
    pub(super) clients: Vec<Client>,
    #[serde(default)]
    pub(super) acks: Vec<i16>,
    connections: u64,
    pub(super) acknowledged: u64,
    #[serde(default)]
    sent_without_acks: u64,
    pub(super) fetched: u64,
    pub(super) metadata_requests: u64,
    pub(super) failed: Option<u64>,
    pub(super) lost: Option<u64>,
    pub(super) duplicated: Option<u64>,
    pub(super) written_without_ack: Option<u64>,
    pub(super) identical: Option<u64>,
    /// Those of `lost` and `duplicated` that are known only in part.
    #[serde(skip)]
    pub(super) lower_bounds: Vec<Kind>,
    /// See [`Account::to_check`].
    #[serde(skip)]
    pub(super) to_check: Option<String>,
    /// Groups, and runs before 3.0.0, have none.
    #[serde(default)]
    faults: BTreeMap<String, Exposure>,
    /// Groups, and the runs of 0.1.0, have none.
    verdict: Option<Verdict>,
    #[serde(flatten)]
    reasons: Reasons,
    #[serde(default)]
    pub(super) exits: Vec<Exit>,
    #[serde(default)]
    pub(super) bugs: Vec<Bug>,
    #[serde(default)]
    incidents: Vec<Impact>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Client {
    pub(super) software: Option<String>,
    pub(super) version: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Exit {
    pub(super) at_ms: i64,
    pub(super) code: Option<i64>,
    pub(super) is_crash: bool,
    #[serde(default)]
    instance: u32,
    #[serde(default)]
    is_planned: bool,
    #[serde(default)]
    pub(super) last_output: Vec<Masked>,
    pub(super) logged_error: Option<Masked>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Bug {
    pub(super) bug: String,
    pub(super) at_ms: i64,
    pub(super) evidence: String,
}

#[derive(Debug, Deserialize)]
struct Impact {
    incident: u32,
    longest_outage_ms: i64,
    never_recovered: u64,
    is_active: bool,
    /// Absent if no outage spans several incidents, and in runs before 2.0.0.
    whole_outages: Option<WholeOutages>,
}

impl Impact {
    /// The outages that began in this incident, at their full length.
    fn outages(&self) -> WholeOutages {
        let unshared = WholeOutages {
            longest_ms: self.longest_outage_ms,
            is_open: self.never_recovered > 0,
            continues_earlier: false,
        };
        self.whole_outages.unwrap_or(unshared)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FaultSample {
    /// `None` if it was not measured, or never ended.
    pub(super) outage_ms: Option<i64>,
    pub(super) is_hang: bool,
    pub(super) is_crash: bool,
}

impl App {
    fn take_counts(&mut self, account: &Account) {
        self.set_count(Kind::Lost, account.lost);
        self.set_count(Kind::Duplicated, account.duplicated);
        self.failed = Some(account.failed)
            .filter(|count| *count != Count::UNKNOWN)
            .map(|count| count.at_least);
        self.to_check.clone_from(&account.to_check);
    }

    /// Of its lost or duplicated records.
    pub(super) fn set_count(&mut self, kind: Kind, count: Count) {
        let field = if kind == Kind::Lost {
            &mut self.lost
        } else {
            &mut self.duplicated
        };
        *field = (count != Count::UNKNOWN).then_some(count.at_least);
        if field.is_some() && !count.is_exact {
            self.lower_bounds.push(kind);
        }
    }

    pub(super) fn exposure(&self, fault: usize) -> Option<Exposure> {
        self.faults.get(FAULTS[fault].name).copied()
    }

    /// Whether the run was strict, and has found a client bug. Every suite of 0.1.0 was strict.
    pub(super) fn fails_for_bugs(&self) -> bool {
        if self.verdict.is_none() {
            return self.kind == "process" && !self.bugs.is_empty();
        }
        self.reasons
            .reason_codes
            .iter()
            .any(|code| code == CLIENT_BUG.name)
    }

    /// The code and text of the proven failures that no other part of its score shows.
    pub(super) fn failures(&self) -> Vec<(&str, &str)> {
        let all: Vec<Class> = self
            .reasons
            .reason_codes
            .iter()
            .map(|code| Class::of(code))
            .collect();
        let shown = [APP_CRASHED.name, RECORDS_LOST.name, CLIENT_BUG.name];
        let mut failures = self.reasons.with(|class| class.is_proven(&all));
        failures.retain(|(code, _)| !shown.contains(code));
        failures
    }

    /// The reasons that say that the namespace has stopped it.
    fn denials(&self) -> impl Iterator<Item = &str> {
        let reasons = self.reasons.with(|_| true).into_iter();
        reasons.filter_map(|(code, text)| (code == NAMESPACE_DENIED.name).then_some(text))
    }

    pub(super) fn first_reason(&self) -> Option<&str> {
        self.reasons.reasons.first().map(String::as_str)
    }

    /// Reasons that prevent a PASS but leave the measured outages valid.
    pub(super) fn unknown_reasons(&self) -> Vec<&str> {
        self.reasons
            .texts(|class| matches!(class, Class::NotMeasured | Class::NotCovered))
    }
}

impl RunFile {
    /// The problem that stands for a reason, or else that reason.
    pub(super) fn describe(&self, reason: &str) -> String {
        let is_own = |problem: &&Problem| {
            problem
                .reasons
                .first()
                .and_then(|at| self.reasons.reasons.get(*at))
                .is_some_and(|known| known == reason)
        };
        self.problems
            .iter()
            .find(is_own)
            .map_or_else(|| reason.to_owned(), one_line)
    }

    /// The crashes of the instances that the application was started with, and those of an instance
    /// that the suite added. The second kind says nothing about Kafka: two instances on one machine
    /// often need the same port or directory. A crash that the namespace has caused is neither.
    pub(super) fn crashes<'a>(&self, app: &'a App) -> (Vec<&'a Exit>, Vec<&'a Exit>) {
        let count = self
            .groups
            .iter()
            .find(|group| group.name == app.name)
            .map_or(u32::MAX, |group| group.producers);
        let is_excused = app.denials().next().is_some();
        let is_blamed = !is_excused
            || app
                .reasons
                .reason_codes
                .iter()
                .any(|code| code == APP_CRASHED.name);
        app.exits
            .iter()
            .filter(|exit| exit.is_crash && is_blamed)
            .partition(|exit| exit.instance < count)
    }

    /// The run's own verdict of the application, unless that includes the crash of an added
    /// instance.
    pub(super) fn verdict_of(&self, app: &App) -> Option<Verdict> {
        if self.crashes(app).1.is_empty() {
            app.verdict
        } else {
            None
        }
    }

    /// Whether the fault was selected, and was not left out because it applied to no application.
    pub(super) fn includes(&self, fault: usize) -> bool {
        if self.step_labels.is_empty() {
            return UNLABELLED
                .iter()
                .any(|(name, ..)| *name == FAULTS[fault].name);
        }
        let was_cut_short = self.steps.iter().any(|step| !step.has_succeeded());
        self.step_labels
            .get(FAULTS[fault].name)
            .is_some_and(|label| !label.is_conditional || !label.steps.is_empty() || was_cut_short)
    }

    /// Why this run proves nothing about the application; empty if it can be trusted.
    pub(super) fn invalid_reasons(&self, app: &App) -> Vec<String> {
        let setup = self
            .checks
            .iter()
            .filter(|check| check.name == app_setup_case(&app.name));
        let mut setup_reasons: Vec<&str> = setup
            .flat_map(|check| &check.reasons)
            .map(String::as_str)
            .collect();
        for denial in app.denials() {
            if !setup_reasons.contains(&denial) {
                setup_reasons.push(denial);
            }
        }
        if setup_reasons.is_empty() && app.connections == 0 {
            setup_reasons.push("the application never connected");
        }
        let of_run = self
            .reasons
            .texts(|class| class.invalidates_run() || class == Class::Unreliable);
        of_run
            .into_iter()
            .chain(setup_reasons)
            .map(str::to_owned)
            .collect()
    }

    /// Reasons that leave the results of the applications valid.
    pub(super) fn warnings(&self) -> Vec<String> {
        let reasons = self
            .reasons
            .texts(|class| matches!(class, Class::GeneratorLate | Class::NotInjected));
        reasons
            .into_iter()
            .map(str::to_owned)
            .chain(saturation(self.machine_busy_percent))
            .collect()
    }

    /// The top-level steps that inject a fault.
    fn steps_of(&self, fault: usize) -> Vec<&Step> {
        let steps = self.steps.iter().filter(|step| step.parent.is_none());
        let name = FAULTS[fault].name;
        if !self.step_labels.is_empty() {
            let Some(label) = self.step_labels.get(name) else {
                return Vec::new();
            };
            return steps
                .filter(|step| label.steps.contains(&step.step) && step.action != "wait")
                .collect();
        }
        match UNLABELLED.iter().find(|(known, ..)| *known == name) {
            Some((_, action, Some(nth))) => steps
                .filter(|step| step.action == *action)
                .skip(*nth)
                .take(1)
                .collect(),
            Some((_, action, None)) => steps.filter(|step| step.action == *action).collect(),
            None => Vec::new(),
        }
    }

    pub(super) fn has_failed(&self, fault: usize) -> bool {
        let steps = self.steps_of(fault);
        self.includes(fault) && (steps.is_empty() || !steps.iter().all(|step| step.has_succeeded()))
    }

    pub(super) fn is_injected(&self, app: &App, fault: usize) -> bool {
        if let Some(exposure) = app.exposure(fault) {
            return exposure == Exposure::Tested;
        }
        let has_stopped_it = || {
            app.exits
                .iter()
                .any(|exit| exit.is_planned && self.fault_at(exit.at_ms) == Some(fault))
        };
        // The reference producer is the control of every fault.
        let applies =
            FAULTS[fault].set != Some(FaultSet::App) || app.kind == "group" || has_stopped_it();
        applies
            && !self.has_failed(fault)
            && self
                .steps_of(fault)
                .iter()
                .any(|step| step.outcome.as_deref() == Some("done"))
    }

    /// The last fault whose first step satisfies `is_before`.
    fn last_fault(&self, is_before: impl Fn(&Step) -> bool) -> Option<usize> {
        let firsts =
            (0..FAULTS.len()).filter_map(|fault| Some((*self.steps_of(fault).first()?, fault)));
        firsts
            .filter(|(first, _)| is_before(first))
            .max_by_key(|(first, _)| first.step)
            .map(|(_, fault)| fault)
    }

    /// The fault whose time slot contains the moment; `None` before the first fault.
    pub(super) fn fault_at(&self, at_ms: i64) -> Option<usize> {
        self.last_fault(|first| first.requested_ms <= at_ms)
    }

    fn fault_of(&self, incident: &Incident) -> Option<usize> {
        let find = |number: u32| self.steps.iter().find(|step| step.step == number);
        let first = incident.steps.first().and_then(|number| find(*number));
        // The bound guards against a cycle in a damaged file.
        match std::iter::successors(first, |step| find(step.parent?))
            .take(self.steps.len())
            .last()
        {
            Some(root) => self.last_fault(|first| first.step <= root.step),
            None => self.fault_at(incident.start_ms),
        }
    }

    pub(super) fn fault_of_incident(&self, number: u32) -> Option<usize> {
        self.fault_of(
            self.incidents
                .iter()
                .find(|incident| incident.incident == number)?,
        )
    }

    /// The records that the application lost during a fault.
    pub(super) fn lost_during(&self, app: &App, fault: usize) -> u64 {
        let during = |problem: &Problem| -> u64 {
            let shares = problem
                .incidents
                .iter()
                .filter(|share| self.fault_of_incident(share.incident) == Some(fault));
            shares.filter_map(|share| share.records).sum()
        };
        self.problems
            .iter()
            .filter(|problem| problem.kind == Kind::Lost && problem.concerns(&app.name))
            .map(during)
            .max()
            .unwrap_or(0)
    }

    /// Whether one of its reasons is a failure of a client, and not one of the experiment.
    pub(super) fn blames_client(&self, problem: &Problem) -> bool {
        self.reason_codes(problem)
            .any(|code| Class::of(code).blames_client())
    }

    /// Whether it is about an exit with code 0 that left work undone.
    pub(super) fn is_early_exit(&self, problem: &Problem) -> bool {
        self.reason_codes(problem)
            .any(|code| code == APP_EXITED.name)
    }

    fn reason_codes<'a>(&'a self, problem: &'a Problem) -> impl Iterator<Item = &'a String> {
        problem
            .reasons
            .iter()
            .filter_map(|position| self.reasons.reason_codes.get(*position))
    }

    /// The application's incidents during a fault, or before the first fault.
    fn impacts<'a>(
        &'a self,
        app: &'a App,
        fault: Option<usize>,
    ) -> Vec<(&'a Incident, &'a Impact)> {
        let incidents = self
            .incidents
            .iter()
            .filter(|incident| self.fault_of(incident) == fault);
        incidents
            .filter_map(|incident| {
                Some((
                    incident,
                    app.incidents
                        .iter()
                        .find(|impact| impact.incident == incident.incident)?,
                ))
            })
            .collect()
    }

    /// What happened during a fault, or before the first fault.
    pub(super) fn sample(&self, app: &App, fault: Option<usize>) -> FaultSample {
        let impacts = self.impacts(app, fault);
        let is_hang = impacts.iter().any(|(_, impact)| impact.outages().is_open);
        let (crashes, added_crashes) = self.crashes(app);
        let is_crash = crashes
            .iter()
            .any(|exit| self.fault_at(exit.at_ms) == fault);
        let is_confounded = added_crashes
            .iter()
            .any(|exit| self.fault_at(exit.at_ms) == fault);
        let longest_ms = impacts
            .iter()
            .map(|(_, impact)| impact.outages().longest_ms)
            .max()
            .unwrap_or(0);
        // A fault that finds the application stalled by an earlier one has not shown that it is
        // harmless.
        let is_hidden = longest_ms == 0
            && impacts
                .iter()
                .any(|(_, impact)| impact.outages().continues_earlier);
        // An application that exited just before the fault still counts as active in `run.json`.
        let has_just_exited = |at_ms: i64| {
            app.exits.iter().any(|exit| {
                !exit.is_planned && (0..=ACTIVITY_MS).contains(&at_ms.saturating_sub(exit.at_ms))
            })
        };
        let first = impacts
            .iter()
            .find(|(incident, _)| !incident.steps.is_empty());
        let is_tested = fault.and_then(|fault| app.exposure(fault)) == Some(Exposure::Tested);
        let is_active = is_tested
            || first.is_some_and(|(incident, impact)| {
                impact.is_active && !has_just_exited(incident.start_ms)
            });
        // Records that wait for a crashed application do not count as an outage of a later fault.
        let is_down = first
            .is_some_and(|(incident, _)| crashes.iter().any(|exit| exit.at_ms < incident.start_ms));
        let is_visible = app.sent_without_acks == 0 && (is_active || (longest_ms > 0 && !is_down));
        let is_measured = fault.is_some_and(|fault| self.is_injected(app, fault))
            && is_visible
            && !is_confounded
            && !is_hidden;
        FaultSample {
            outage_ms: (is_measured && !is_hang && !is_crash).then_some(longest_ms),
            is_hang,
            is_crash,
        }
    }
}
