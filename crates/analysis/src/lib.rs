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
mod finish;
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
pub use findings::run::Findings;
pub use load::P99_COUNT_MIN;
pub(crate) use outage::ABOVE_BASELINE_US;
pub use spread::Spread;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crate::expect::Expected;
use crate::incident::attribution::Attribution;
use crate::outage::{GroupBasis, OutageIntervals};
use chaos_common::ids::BrokerId;
use chaos_model::ProducerSpec;
use chaos_recording::apps::app_of_reader;
use chaos_recording::error_sums::ErrorLedger;
use chaos_recording::event::{Event, Phase, RunStarted, TimedEvent};
use chaos_recording::step::StepLedger;
use chaos_recording::steps::{DeniedRequests, RunEvent, Watched};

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
    apps: apps::fold::Apps,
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
                    .extend(generator::cpu_pressure_warning(*percent)),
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
