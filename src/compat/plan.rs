//! The released form of a plan, and the public functions that take or return it.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use super::action::Step;
use super::cluster::ClusterSpec;
use super::metric::Expectation;
use super::step;
use crate::ids::{BrokerId, HostPort};
use crate::model::{
    self, AuditSpec, BootstrapServer, ConsumerGroup, Estimate, Phases, PlanSource, ProducerGroup, ProducerSpec, RequesterGroup, TopicSpec,
};
use crate::plan::forecast::Forecast;
use crate::plan::timeline::Times;
use crate::plan::vary::{self, Change, Setting, Variant, VaryError};
use crate::plan::{self, Parsed, PlanError, Problems, Scenario, show};

/// Stands in for the source of a plan that was built in code.
const EMPTY: &str = "name = 'empty'\nproducers = []";

/// A whole plan.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Short name; part of the run's folder name.
    pub name: String,
    /// What the plan shows, in a sentence or two.
    pub about: String,
    /// Seed of everything random in the run.
    pub seed: u64,
    /// The cluster to start.
    pub cluster: ClusterSpec,
    /// Topics created before the load begins (`count` already expanded).
    pub topics: Vec<TopicSpec>,
    /// Producer groups, in file order.
    pub producers: Vec<ProducerGroup>,
    /// Requester groups, in file order.
    pub requesters: Vec<RequesterGroup>,
    /// Consumers, in file order.
    pub consumers: Vec<ConsumerGroup>,
    /// Lengths of the phases around the steps.
    pub phases: Phases,
    /// Steps in order of `at`; equal times keep file order.
    ///
    /// A step that `Action` cannot express is an opaque placeholder with the step's name and description. It can be moved, copied and
    /// removed. A run restores it from `source`; if it is not found there, the step fails.
    pub steps: Vec<Step>,
    /// Conditions that decide the verdict.
    pub expectations: Vec<Expectation>,
    /// Whether the topics are read back.
    pub audit: AuditSpec,
    /// The text that the plan was read from.
    pub source: PlanSource,
}

impl Plan {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let Scenario { name, about, seed, topics, requesters, consumers, phases, audit, source, .. } = scenario.clone();
        Self {
            name,
            about,
            seed,
            cluster: ClusterSpec::of(&scenario.cluster),
            topics,
            producers: scenario.producers.iter().map(released_group).collect(),
            requesters,
            consumers,
            phases,
            steps: step::to_released(&scenario.steps),
            expectations: scenario.expectations.iter().map(model::Expectation::released).collect(),
            audit,
            source,
        }
    }

    /// The fields take precedence, since a program may have edited them. Settings that they cannot express are read from `source`, if it is
    /// valid.
    #[allow(clippy::expect_used, reason = "a test reads it")]
    pub(super) fn scenario(&self) -> Scenario {
        let parsed = plan::read(&self.source.path, &self.source.text);
        let is_built_in_code = parsed.is_err();
        let rest = parsed.or_else(|_| plan::read("", EMPTY)).expect("the empty plan is valid").plan;
        let Self { name, about, seed, cluster, topics, producers, requesters, consumers, phases, steps, expectations, audit, source } =
            self.clone();
        Scenario {
            name,
            about,
            seed,
            cluster: cluster.over(rest.cluster),
            topics,
            producers: producers.into_iter().map(internal_group).collect(),
            requesters,
            consumers,
            phases,
            steps: step::from_released(&steps, &rest.steps),
            expectations: expectations.iter().map(Expectation::internal).collect(),
            audit,
            source,
            is_built_in_code,
            ..rest
        }
    }
}

/// A broker in a bootstrap list is released as the host `broker(ID)` with port 0, which a plan cannot write.
fn released_group(spec: &ProducerSpec) -> ProducerGroup {
    let address = |server: &BootstrapServer| match server {
        BootstrapServer::Address(address) => address.clone(),
        BootstrapServer::Broker(_) => HostPort::new(&server.to_string(), 0),
    };
    ProducerGroup { bootstrap: spec.bootstrap.as_ref().map(|list| list.iter().map(address).collect()), ..spec.group.clone() }
}

fn internal_group(mut group: ProducerGroup) -> ProducerSpec {
    let server = |address: HostPort| match BootstrapServer::broker_in(&address.host) {
        Some(id) if address.port == 0 => BootstrapServer::Broker(BrokerId(id.into())),
        _ => BootstrapServer::Address(address),
    };
    ProducerSpec { bootstrap: group.bootstrap.take().map(|list| list.into_iter().map(server).collect()), group }
}

/// A valid plan and its warnings.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The plan.
    pub plan: Plan,
    /// Problems that do not prevent a run.
    pub warnings: Problems,
}

fn checked(Parsed { plan, warnings }: Parsed) -> Checked {
    Checked { plan: Plan::of(&plan), warnings }
}

/// Reads and checks the plan in a file. Before the text is hashed, secrets in comments are masked and each `config-file` is copied in.
///
/// # Errors
/// If the file cannot be read or the plan has errors.
pub fn load(path: &Path) -> Result<Checked, PlanError> {
    plan::read_file(path).map(checked)
}

/// Checks the text of a plan. `path` names it in diagnostics.
///
/// # Errors
/// If the plan has errors. All problems are returned, in source order.
pub fn parse(path: &str, text: &str) -> Result<Checked, Problems> {
    plan::read(path, text).map(checked)
}

/// The plan as text, with a trailing newline.
#[must_use]
pub fn text(plan: &Plan) -> String {
    show::to_text(&plan.scenario())
}

/// The plan as JSON, for scripts. Times are milliseconds from the start of the load, sizes are bytes.
#[must_use]
pub fn json(plan: &Plan) -> Value {
    show::to_json(&plan.scenario())
}

impl Forecast {
    /// The forecast of a plan.
    #[must_use]
    pub fn of(plan: &Plan) -> Self {
        Self::of_scenario(&plan.scenario())
    }
}

/// A plan's timeline, relative to the start of the load.
#[derive(Clone, Debug)]
pub struct Timeline<'p> {
    /// End of the warm-up.
    pub steady_at: Duration,
    /// End of the baseline; steps count from here.
    pub steps_at: Duration,
    /// Each step with the time at which it fires.
    pub steps: Vec<(Estimate, &'p Step)>,
    /// When the last step's effect has been observed.
    pub recovery_at: Estimate,
    /// End of the load.
    pub end_at: Estimate,
}

impl<'p> Timeline<'p> {
    /// Lays out a plan.
    #[must_use]
    pub fn of(plan: &'p Plan) -> Self {
        let scenario = plan.scenario();
        let Times { steady_at, steps_at, steps, recovery_at, end_at } = scenario.timeline();
        Self { steady_at, steps_at, steps: steps.into_iter().map(|(at, _)| at).zip(&plan.steps).collect(), recovery_at, end_at }
    }
}

/// A variant: a plan with one value for each key that varies.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The values of the independently varied keys, joined with `, `; empty if it is the only variant.
    pub name: String,
    /// Every key that varies, in the order of the command line.
    pub settings: Vec<Setting>,
    /// The plan.
    pub checked: Checked,
}

/// One variant for each combination of values; the last key of the command line changes fastest. If nothing varies, the plan is the only
/// variant. `plan_path` names it in diagnostics.
///
/// # Errors
/// Invalid arguments, or all problems of the resulting plans.
pub fn cells(plan_path: &str, text: &str, changes: &[Change]) -> Result<Vec<Cell>, VaryError> {
    vary::variants(plan_path, text, changes).map(to_cells)
}

pub(super) fn to_cells(variants: Vec<Variant>) -> Vec<Cell> {
    variants.into_iter().map(|Variant { name, settings, checked: parsed }| Cell { name, settings, checked: checked(parsed) }).collect()
}

pub(super) fn to_variants(cells: &[Cell]) -> Vec<Variant> {
    let variant = |Cell { name, settings, checked: Checked { plan, warnings } }| Variant {
        name,
        settings,
        checked: Parsed { plan: plan.scenario(), warnings },
    };
    cells.iter().cloned().map(variant).collect()
}
