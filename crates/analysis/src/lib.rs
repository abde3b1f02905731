//! Analyses a run's events with incremental folds. A live run and `chaos report`, which replays the
//! file, get the same result.
//!
//! Pure: no clock, no files. Each fold accepts events in any order in which a run can write them,
//! and keeps only what its metrics need (outage intervals and pairs, not records). Read by `report`
//! (findings) and `ui` ([`live`]).
//!
//! ```text
//! TimedEvent -> steps     \
//!            -> intervals  \
//!            -> loads       > finish -> Findings (metrics, incidents, problems, verdict)
//!            -> requests   /
//!            -> ...       /
//! ```
//!
//! It uses `recording`, `causes`, `app-tracker` and `plan`, and never `engine` or `probe`: it knows
//! a run only from its events.

mod abort;
pub mod account;
pub mod apps;
pub mod audit;
pub mod bench;
pub mod by_setting;
pub mod capacity;
pub mod compare;
pub mod consumers;
pub mod count;
mod coverage;
pub mod effects;
mod ending;
pub(crate) mod errors;
mod evidence;
mod expect;
pub mod explanation;
pub mod findings;
mod first_ack;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod forecast;
mod generator;
pub mod groups;
mod growth;
mod histograms;
pub mod incident;
mod known;
pub mod labels;
pub(crate) mod lateness;
pub mod layers;
pub mod live;
mod load;
pub mod load_test;
pub mod maintenance;
pub mod meters;
pub mod metrics;
mod outage;
mod parts;
mod peak;
pub mod problems;
mod processes;
mod replication;
mod requesters;
mod requests;
mod retention;
pub(crate) mod roles;
pub mod series;
pub mod settings;
mod spread;
pub mod storm;
pub mod summary;
mod unplanned;
pub mod verdict;
mod warnings;
mod window;
pub mod workers;

pub use expect::expected;
pub use load::P99_COUNT_MIN;
pub(crate) use outage::ABOVE_BASELINE_US;
pub use spread::Spread;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crate::expect::Expected;
use crate::findings::{ExpectationFinding, Findings, GroupFinding, StepFinding};
use crate::incident::attribution::Attribution;
use crate::layers::path::OutageExplainer;
use crate::metrics::MetricSource;
use crate::outage::{GroupBasis, OutageIntervals, OutageReport};
use crate::parts::RunPart;
use chaos_app_tracker::bug::BugKind;
use chaos_common::ids::{BrokerId, TopicName};
use chaos_model::ProducerSpec;
use chaos_recording::apps::app_of_reader;
use chaos_recording::error_sums::ErrorLedger;
use chaos_recording::event::{Event, GroupInfo, Phase, RunStarted, TimedEvent, Totals};
use chaos_recording::files::{RecoveryRow, millis};
use chaos_recording::step::{StepLedger, StepRecord};
use chaos_recording::steps::{DeniedRequests, RunEvent, Watched};

/// The limit on rows for pairs that a step did not affect. Beyond it, only outages are written.
pub(crate) const ZERO_ROWS_MAX: usize = 100_000;

/// All folds of a run.
#[derive(Clone, Debug, Default)]
pub struct Analysis {
    run: Option<Box<RunStarted>>,
    settings: settings::Settings,
    expected: Vec<Expected>,
    steps: StepLedger,
    parts: parts::RunParts,
    intervals: OutageIntervals,
    loads: load::Loads,
    replication: replication::Replication,
    load_test: load_test::LoadTestFold,
    requests: requests::Requests,
    requesters: requesters::Requesters,
    consumers: consumers::Consumers,
    groups: groups::Groups,
    apps: apps::Apps,
    effects: effects::FlowResults,
    storm: storm::Storm,
    growth: growth::Growth,
    first_acks: first_ack::FirstAcks,
    generator: generator::Generator,
    workers: workers::Workers,
    processes: processes::Processes,
    layers: layers::Layers,
    signals: evidence::Signals,
    audit: audit::Audit,
    unplanned: unplanned::Unplanned,
    series: series::Series,
    errors: ErrorLedger,
    group_warnings: BTreeMap<String, BTreeSet<String>>,
    program_warnings: Vec<String>,
    /// In the order of their last times.
    denials: Vec<DeniedRequests>,
    watched: Option<Watched>,
    /// A kill of these nodes begins with SIGTERM.
    unkillable: Vec<BrokerId>,
    machine_busy_percent: Option<u64>,
    events_lost: u64,
    proxy_refused: u64,
    last_us: i64,
    /// The time after which no record was awaited any more.
    load_ended_us: Option<i64>,
    ending: ending::Ending,
    labels: labels::Labels,
    /// Computed on first use, and invalidated by the next event.
    attribution: OnceLock<Attribution>,
    group_results: OnceLock<Vec<groups::model::ConsumerGroup>>,
    results: OnceLock<Box<Findings>>,
}

impl Analysis {
    /// An empty analysis. The plan's expectations arrive as events.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies an event.
    pub fn fold(&mut self, timed: &TimedEvent) {
        self.attribution.take();
        self.results.take();
        self.group_results.take();
        let histograms = histograms::Histograms::of(&timed.event);
        self.series.fold(timed, &histograms);
        self.generator.fold(timed, &histograms);
        // This must precede the folds that look up a requested step.
        self.steps.fold(timed);
        self.parts.fold(timed, &self.steps);
        self.load_test.fold(timed, &histograms, &self.parts);
        self.replication.fold(timed, &histograms);
        self.loads.fold(timed, histograms, &self.parts);
        if !self.apps.is_unmeasured_gap(&timed.event) {
            self.intervals.fold(timed);
        }
        self.errors.fold(timed);
        self.requests.fold(timed);
        self.requesters.fold(timed);
        self.consumers.fold(timed, &self.parts);
        self.groups.fold(timed);
        self.apps.fold(timed);
        self.storm.fold(timed, &self.parts);
        self.growth.fold(timed, &self.steps);
        self.first_acks.fold(timed);
        self.workers.fold(timed);
        self.processes.fold(timed);
        self.layers.fold(timed, &self.steps);
        self.signals.fold(timed);
        self.audit.fold(timed);
        self.unplanned.fold(timed, &self.steps);
        self.ending.fold(timed);
        self.effects.fold(&timed.event);
        self.labels.fold(&timed.event);
        self.expected.extend(Expected::from_event(&timed.event));
        self.last_us = self.last_us.max(timed.time_us);
        match &timed.event {
            Event::RunStarted(run) => {
                self.run = Some(run.clone());
                self.settings = settings::Settings::of(run);
                self.load_test = self
                    .settings
                    .plan
                    .as_deref()
                    .map(load_test::LoadTestFold::of)
                    .unwrap_or_default();
                self.layers.uses_zookeeper = self.settings.uses_zookeeper();
                self.layers.infers_log = self
                    .settings
                    .existing()
                    .is_some_and(|cluster| !cluster.reads_log);
            }
            Event::GroupStarted { group, warnings } => {
                self.group_warnings
                    .entry(group.clone())
                    .or_default()
                    .extend(warnings.iter().cloned());
            }
            Event::Run(run) => match &run.event {
                RunEvent::Criteria(criteria) => self.settings.criteria = Some(criteria.clone()),
                RunEvent::CpuPressure { percent, .. } => self
                    .program_warnings
                    .extend(warnings::cpu_pressure_warning(*percent)),
                RunEvent::MachineBusy { percent } => self.machine_busy_percent = Some(*percent),
                RunEvent::Unkillable { nodes } => self.unkillable.clone_from(nodes),
                RunEvent::Watched(watched) => self.watched = Some(watched.clone()),
                RunEvent::Denied(denied) => self.denials.push(denied.clone()),
                RunEvent::ProgramWarning { text } => self.program_warnings.push(text.to_string()),
                _ => {}
            },
            Event::EventsLost { count } => self.events_lost += count,
            Event::ProxyRefused { connections } => self.proxy_refused += connections,
            Event::PhaseStarted { phase: Phase::End } => self.load_ended_us = Some(timed.time_us),
            _ => {}
        }
    }

    /// The run's `RunStarted` event, once it has arrived.
    #[must_use]
    pub fn run(&self) -> Option<&RunStarted> {
        self.run.as_deref()
    }

    /// `None` for a template, and for a file whose sizes the run did not record.
    fn mean_value_bytes(&self, group: &ProducerSpec) -> Option<f64> {
        let of_file = || self.run()?.file_value_bytes.get(&group.name).copied();
        group.mean_value_bytes().or_else(of_file)
    }

    /// The number of potential outages so far. It grows when [`Self::recovery_rows`] may have
    /// changed.
    pub fn stretches(&self) -> usize {
        self.intervals.intervals.len()
    }

    pub fn recovery_rows(&self, zeros: bool) -> impl Iterator<Item = RecoveryRow> {
        outage::rows(self, zeros && !self.too_many_zero_rows())
    }

    /// The findings from all events so far.
    #[must_use]
    pub fn finish(&self) -> Findings {
        self.findings().clone()
    }

    pub fn findings(&self) -> &Findings {
        self.results
            .get_or_init(|| Box::new(self.compute_findings()))
    }

    /// The findings that metrics are computed from, except the layers. It explains no outage, which
    /// is the slow part of a large run.
    fn measurements(&self) -> Findings {
        let groups: Vec<GroupFinding> = self
            .groups()
            .iter()
            .map(|group| self.group(group))
            .collect();
        let names: Vec<String> = groups.iter().map(|group| group.name.clone()).collect();
        let mut totals = Totals::default();
        for group in &groups {
            totals.add(&group.totals);
        }
        let generator = self.generator.finding();
        let workers = self.workers.findings(&self.generator);
        let mut findings = Findings {
            totals,
            lateness: lateness::Lateness::new(&generator, &workers),
            workers,
            requesters: self.requesters.findings(),
            consumers: self.consumers.findings(),
            storm: self.storm.findings(),
            growth: self.growth.findings(&self.steps, &names),
            probes: self.layers.probes(),
            audit: self.audit.finding(&self.steps),
            generator,
            stretches_not_kept: self.intervals.dropped
                + self.groups.dropped()
                + self.apps.dropped(),
            unplanned: self.unplanned.findings(),
            events_lost: self.events_lost,
            proxy_refused: self.proxy_refused,
            ended_ms: self.ending.time_us().map(millis),
            groups,
            ..Findings::default()
        };
        findings.accounts = account::all(self, &findings);
        findings
    }

    fn compute_findings(&self) -> Findings {
        let explainer = OutageExplainer::new(self, &self.attribution().outages);
        let outages = outage::report(self);
        let mut findings = Findings {
            steps: self
                .steps
                .steps()
                .map(|step| self.step(step, &outages))
                .collect(),
            outside_steps: outages.outside.clone(),
            warm_up_stalls: outages.warm_up.clone(),
            layers: layers::step_findings(self, &explainer),
            warnings: warnings::run_warnings(self),
            program_warnings: self.program_warnings.clone(),
            commands: self.effects.commands(),
            main_error: self.main_error(i64::MIN..i64::MAX),
            consumer_errors: self.consumers.errors(),
            consumer_groups: self.consumer_groups().to_vec(),
            transactions: self.groups.transactions.clone(),
            machine_busy_percent: self.machine_busy_percent,
            step_labels: self.labels.findings(&self.settings),
            load_test: self.load_test(),
            watch: self.watched.clone(),
            overload: self.load_test.overload(),
            backlogs: self.load_test.backlogs(),
            has_feeder: self.has_feeder(),
            file_settings: self.settings.file_settings().to_vec(),
            unacknowledged: self.settings.unacknowledged().map(str::to_owned).collect(),
            repetition: incident::Repetition::of_run(&self.settings),
            roles: self.roles(),
            is_unoptimised: self.run().is_some_and(RunStarted::is_unoptimised),
            deleted_topics: self.deleted_topics(),
            ..self.measurements()
        };
        findings.unaudited = findings
            .groups
            .iter()
            .map(|group| &group.name)
            .filter(|name| !self.is_audit_planned(name))
            .cloned()
            .collect();
        findings
            .warnings
            .extend(warnings::clock_warning(&findings.workers));
        findings.traffic = MetricSource::of(self, &findings).traffic();
        (findings.incidents, findings.other_changes) =
            incident::incidents(self, &explainer, &findings.layers);
        findings.apps = self.apps(&explainer, &findings, &findings.incidents);
        findings.flows = self
            .effects
            .flows(&findings.incidents, &findings.apps, &self.settings);
        self.add_exposures(&mut findings);
        findings.damage =
            incident::damage::find_all(self, &findings.incidents, &findings.apps, &findings.flows);
        findings.accounts = account::all(self, &findings);
        forget_made_up_errors(&mut findings);
        findings.expectations = self.check_expectations(&findings);
        self.judge(&mut findings, &outages);
        findings.summary = summary::sentences(&findings);
        findings
    }

    fn check_expectations(&self, findings: &Findings) -> Vec<ExpectationFinding> {
        let measured = MetricSource::of(self, findings);
        let mut expectations = Vec::from_iter(
            self.expected
                .iter()
                .map(|expected| expected.check(&measured)),
        );
        if let Some(worker) = self.workers.incomplete() {
            for expectation in &mut expectations {
                expect::invalidate(
                    expectation,
                    format!("the results of {} are incomplete", worker.title()),
                );
            }
        }
        expectations
    }

    /// Adds the problems, and the verdicts that follow from them.
    fn judge(&self, findings: &mut Findings, outages: &OutageReport) {
        let found = problems::find(findings);
        let decision = verdict::decide(&verdict::Evidence {
            analysis: self,
            findings,
            outages,
            workers: &findings.workers,
            apps: &findings.apps,
            flows: &findings.flows,
            commands: &findings.commands,
            problems: &found,
        });
        for (app, judgement) in findings.apps.iter_mut().zip(&decision.of_apps) {
            if let Some(work) = &mut app.work {
                work.verdict = judgement.verdict;
                (work.reason_codes, work.reasons) = judgement.codes_and_texts();
            }
        }
        findings.verdict = decision.of_run.verdict;
        (findings.reason_codes, findings.reasons) = decision.of_run.codes_and_texts();
        findings.checks = decision.checks;

        let reasons = &decision.of_run.reasons;
        findings.problems = problems::complete(found, reasons, self, findings);
        let is_reason = findings
            .reason_codes
            .iter()
            .any(|code| code.class == verdict::Class::GeneratorLate);
        if let Some(late) = findings.lateness.describe().filter(|_| !is_reason) {
            findings.warnings.insert(
                0,
                format!("{late}; times that this could have changed are unknown"),
            );
        }
        findings.by_setting = by_setting::BySetting::of(self, findings);
        for (position, problem) in findings.problems.iter().enumerate() {
            for case in problem
                .reasons
                .iter()
                .flat_map(|reason| &reasons[*reason].cases)
            {
                let problems = &mut findings.checks[*case].problems;
                if !problems.contains(&position) {
                    problems.push(position);
                }
            }
        }
    }

    /// The time series for the run's charts.
    pub fn series(&self) -> series::charts::SeriesFinding {
        self.series.finding(self)
    }

    /// Summed errors of records and batches.
    pub fn errors(&self) -> &ErrorLedger {
        &self.errors
    }

    fn attribution(&self) -> &Attribution {
        self.attribution.get_or_init(|| Attribution::new(self))
    }

    /// The end of the load, or the time of the last event. Later work, such as an audit that waits
    /// for partitions, lengthens no outage.
    fn end_us(&self) -> i64 {
        self.load_ended_us
            .or(self.ending.time_us())
            .unwrap_or(self.last_us)
    }

    fn basis(&self, group: &str) -> GroupBasis {
        let load = self.loads.get(group);
        let p99_us = load
            .and_then(load::GroupLoad::usual_latency_us)
            .unwrap_or(0);
        let planned_us = self.settings.outage_threshold_us();
        let threshold_us = planned_us.unwrap_or(p99_us + ABOVE_BASELINE_US);
        let bottleneck_us = layers::bottleneck_us(p99_us, planned_us);
        let due_until_us = load.map_or(
            if app_of_reader(group).is_some() {
                self.end_us()
            } else {
                i64::MIN
            },
            |load| load.due_until_us,
        );
        GroupBasis {
            bottleneck_us,
            threshold_us,
            due_until_us,
        }
    }

    fn is_load_test(&self) -> bool {
        self.settings
            .plan
            .as_ref()
            .is_some_and(|plan| plan.is_load_test())
    }

    /// Without steps and a recovery phase, only the drain follows the baseline.
    pub fn has_time_after_baseline(&self) -> bool {
        !self.steps.is_empty()
            || self
                .settings
                .plan
                .as_ref()
                .is_some_and(|plan| !plan.phases.recovery.is_zero())
    }

    /// `false` if the plan turns the audit off, or gives this client's records no ID.
    fn is_audit_planned(&self, client: &str) -> bool {
        self.settings
            .plan
            .as_ref()
            .is_some_and(|plan| plan.audit.is_on)
            && !self.audit.is_unidentified(client)
    }

    fn deleted_topics(&self) -> BTreeMap<TopicName, u32> {
        let mut deleted = BTreeMap::new();
        for topic in self
            .steps
            .steps()
            .filter(|step| step.acknowledged_us.is_some())
            .filter_map(|step| step.subject.deleted_topic())
        {
            *deleted.entry(topic.clone()).or_insert(0) += 1;
        }
        deleted
    }

    fn too_many_zero_rows(&self) -> bool {
        self.intervals.pairs.len() * self.attribution().windows.len() > ZERO_ROWS_MAX
    }

    /// The groups that the run declared, and any others that its events mention.
    fn groups(&self) -> Vec<GroupInfo> {
        let mut groups = self
            .run
            .as_ref()
            .map_or_else(Vec::new, |run| run.groups.clone());
        for (name, load) in self.loads.iter() {
            if !groups.iter().any(|group| group.name == name) {
                let producers = u32::try_from(load.producers.len()).unwrap_or(u32::MAX);
                groups.push(GroupInfo {
                    name: name.to_owned(),
                    engine: String::new(),
                    producers,
                    share: None,
                });
            }
        }
        groups
    }

    fn group(&self, info: &GroupInfo) -> GroupFinding {
        let nothing = load::GroupLoad::default();
        let load = self.loads.get(&info.name).unwrap_or(&nothing);
        let stages = self.first_acks.finding(&info.name);
        GroupFinding {
            name: info.name.clone(),
            engine: info.engine.clone(),
            producers: info.producers,
            totals: load.totals(info.producers),
            warmup_totals: load.counts(RunPart::Warmup),
            metadata_requests: self.requests.finding(&info.name),
            first_ack_ms: stages.acknowledged,
            first_ack_stages_ms: stages,
            latency: load.latency(),
            outage_threshold_ms: millis(self.basis(&info.name).threshold_us),
            blocked_metadata_ms: load.blocked_metadata_ms(),
            blocked_memory_ms: load.blocked_memory_ms(),
            process: self.processes.finding(&info.name),
            cached_partitions: load.cached_partitions.get().copied().flatten(),
            warnings: self
                .group_warnings
                .get(&info.name)
                .into_iter()
                .flatten()
                .cloned()
                .collect(),
        }
    }

    fn step(&self, step: &StepRecord, outages: &OutageReport) -> StepFinding {
        StepFinding {
            step: step.step.0,
            parent: step.parent.map(|parent| parent.0),
            round: step.round,
            action: step.action.clone(),
            target: step.target.clone(),
            nodes: step.nodes.iter().map(|node| node.0).collect(),
            was_controller: step.was_controller,
            requested_ms: millis(step.requested_us),
            acknowledged_ms: step.acknowledged_us.map(millis),
            observed_ms: step.observed_us.map(millis),
            outcome: step.outcome.map(|outcome| outcome.name().to_owned()),
            detail: step.detail.clone(),
            has_parts: self
                .steps
                .steps()
                .any(|other| other.parent == Some(step.step)),
            outages: outages.by_step.get(&step.step).cloned().unwrap_or_default(),
        }
    }
}

/// The wire takes a retry with other contents for a record that was never sent again. Where a flow
/// has shown otherwise, that suspicion appears nowhere.
fn forget_made_up_errors(findings: &mut Findings) {
    for account in findings
        .accounts
        .iter()
        .filter(|account| account.has_made_up_errors)
    {
        findings.main_error.remove(&account.client);
        for app in findings
            .apps
            .iter_mut()
            .filter(|app| app.name == account.client)
        {
            app.rejected_records.clear();
            app.bugs.retain(|bug| bug.bug != BugKind::NoRetry);
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl Analysis {
    pub fn of_sample(stream: &chaos_recording::sample::Sample) -> Self {
        let mut analysis = Self::new();
        for event in &stream.events {
            analysis.fold(event);
        }
        analysis
    }
}

#[cfg(test)]
mod tests;
