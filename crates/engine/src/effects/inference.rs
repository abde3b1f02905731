//! Finds the flows that the plan does not declare, where the IDs of the records prove one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;

use super::flows;
use chaos_audit::committed::CommittedReader;
use chaos_audit::flow::{AppProgress, FlowSetup, Readers, names_dead_letters, on_path};
use chaos_common::clock::millis;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_model::{FlowEnd, FlowSpec, Guarantee, IdSource};
use chaos_plan::Scenario;

/// The progress of each application.
pub(super) type Readings = BTreeMap<String, AppProgress>;

/// The declared flows of a run, and those that have been inferred so far.
#[derive(Debug)]
pub(crate) struct Flows {
    declared: Vec<FlowSpec>,
    /// A flow that a fault has relied on stays known.
    inferred: Mutex<Vec<FlowSpec>>,
    /// The topics from which a flow can be inferred. Empty if the plan rules that out.
    inputs: BTreeSet<TopicName>,
    fed: BTreeSet<TopicName>,
    /// The user's own topics are read only if the plan names them in a flow.
    existing: BTreeSet<TopicName>,
    prefix: String,
    seed: u64,
    /// No step begins earlier.
    first_fault_ms: i64,
    within: Duration,
}

impl Flows {
    pub(crate) fn of_plan(plan: &Scenario) -> Self {
        let mut inputs = BTreeSet::new();
        if plan.audit.is_on && !plan.may_inject_at_start() {
            inputs.extend(plan.topics.iter().map(|topic| topic.name.clone()));
        }
        Self {
            declared: plan.effects.flows.clone(),
            inferred: Mutex::default(),
            inputs,
            fed: plan
                .producers
                .iter()
                .flat_map(|group| group.topics.iter().cloned())
                .collect_tree(),
            existing: plan.existing_topics_of_programs(),
            prefix: plan.prefix(),
            seed: plan.seed,
            first_fault_ms: if plan.steps.is_empty() {
                i64::MAX
            } else {
                millis(plan.phases.steady).cast_signed()
            },
            within: plan.audit.within,
        }
    }

    fn short_name<'a>(&self, topic: &'a TopicName) -> &'a str {
        topic
            .as_str()
            .strip_prefix(&self.prefix)
            .unwrap_or(topic.as_str())
    }

    pub(super) fn inferred(&self) -> Vec<FlowSpec> {
        self.inferred.lock().clone()
    }

    fn all(&self) -> Vec<FlowSpec> {
        [self.declared.clone(), self.inferred()].concat()
    }

    pub(super) fn readers(&self, spec: &FlowSpec, readings: &Readings) -> Readers {
        let Some(from) = spec.from.topic() else {
            return Readers::default();
        };
        let is_end = |topic: &TopicName| {
            self.fed.contains(topic)
                || [spec.to.topic(), spec.dead_letter.as_ref()].contains(&Some(topic))
        };
        let mut readers = match (&spec.app, spec.to.topic()) {
            (None, Some(to)) => Readers::of(from, None, &on_path(Some(from), to, readings), is_end),
            _ => Readers::of(from, spec.app.as_deref(), readings, is_end),
        };
        // The output of another flow does not stand in for that of this one.
        let flows = self.all();
        let is_output = |topic: &TopicName| flows.iter().any(|flow| flow.to.topic() == Some(topic));
        readers
            .other_outputs
            .retain(|topic| !self.existing.contains(topic) && !is_output(topic));
        readers
            .deferred
            .retain(|partition, _| !self.existing.contains(&partition.topic));
        readers
    }

    /// Without a sink's earlier IDs and without secrets. `origin_ms` is the start of `steady`.
    pub(super) fn setup(&self, spec: &FlowSpec, readings: &Readings, origin_ms: i64) -> FlowSetup {
        let readers = self.readers(spec, readings);
        let is_inferred = self.inferred.lock().contains(spec);
        let others = readers.other_outputs.iter();
        let set_aside =
            others.filter(|topic| is_inferred || names_dead_letters(self.short_name(topic)));
        FlowSetup {
            spec: spec.clone(),
            seed: self.seed,
            origin_ms,
            set_aside: set_aside.cloned().collect_tree(),
            readers,
            stale: Default::default(),
            masker: Default::default(),
        }
    }

    /// The known flows that this application answers for.
    fn of_app(&self, app: &str, readings: &Readings) -> Vec<FlowSpec> {
        let mut flows = self.all();
        flows.retain(|flow| match flow.from.topic() {
            Some(_) => self
                .readers(flow, readings)
                .apps
                .iter()
                .any(|reader| reader == app),
            None => flow.app.as_ref().is_none_or(|named| named == app),
        });
        flows
    }

    /// The inputs of an application that no known flow covers.
    pub(super) fn unchecked_inputs(&self, app: &str, readings: &Readings) -> Vec<TopicName> {
        let Some(progress) = readings.get(app) else {
            return Vec::new();
        };
        let flows = self.of_app(app, readings);
        let is_unchecked = |topic: &&TopicName| {
            progress.reads(topic)
                && !progress.outputs.contains(*topic)
                && flows.iter().all(|flow| flow.from.topic() != Some(*topic))
        };
        self.inputs.iter().filter(is_unchecked).cloned().collect()
    }

    /// The topics in which a flow would miss an output of this application.
    pub(crate) fn outputs_of(&self, app: &str, readings: &Readings) -> BTreeSet<TopicName> {
        let outputs = readings.get(app).map(|progress| &progress.outputs);
        let flows = self.all();
        let topics = flows.iter().filter_map(|flow| flow.to.topic());
        topics
            .filter(|topic| outputs.is_some_and(|outputs| outputs.contains(*topic)))
            .cloned()
            .collect_tree()
    }

    /// Adds the flows of this application that the topics prove.
    pub(crate) async fn infer(
        &self,
        app: &str,
        readings: &Readings,
        reader: &CommittedReader,
        origin_ms: i64,
    ) {
        for from in self.unchecked_inputs(app, readings) {
            let app_readers =
                Readers::of(&from, Some(app), readings, |topic| self.fed.contains(topic));
            for to in app_readers.other_outputs {
                if names_dead_letters(self.short_name(&to)) || self.existing.contains(&to) {
                    continue;
                }
                let spec = self.spec(&from, &to);
                if self.declared.iter().any(|flow| flow.name == spec.name) {
                    continue;
                }
                let setup = self.setup(&spec, readings, origin_ms);
                // A topic that cannot be read proves nothing, and its inputs stay unchecked.
                let Ok((mut check, _)) = flows::read(setup, None, reader, None, &|_| {}).await
                else {
                    continue;
                };
                if check.proves_flow(self.first_fault_ms) {
                    let mut inferred = self.inferred.lock();
                    if !inferred.contains(&spec) {
                        inferred.push(spec);
                    }
                }
            }
        }
    }

    fn spec(&self, from: &TopicName, to: &TopicName) -> FlowSpec {
        FlowSpec {
            name: format!("{}-to-{}", self.short_name(from), self.short_name(to)),
            from: FlowEnd::Topic(from.clone()),
            to: FlowEnd::Topic(to.clone()),
            dead_letter: None,
            guarantee: Guarantee::AtLeastOnce,
            keeps_order: false,
            condition: None,
            input_id: IdSource::Generated,
            output_id: IdSource::Generated,
            app: None,
            before: None,
            within: self.within,
        }
    }
}
