//! Converts between the released [`Step`] and operations.
//!
//! `Action` is closed. A step that it cannot express keeps its place in `Plan::steps` as a placeholder: a wait for a topic with an illegal
//! name, which holds the step's description. The step is restored from the plan's source; without that it fails when it fires.

use std::fmt;
use std::time::Duration;

use super::action::{Action, Condition, Step};
use super::primitive::Primitive;
use crate::fault::Outcome;
use crate::fault::operation::{Call, Operation, Timed, Work, flatten};
use crate::grammar::words;
use crate::model::Down;
use crate::step::*;

const PLACEHOLDER: &str = "see Plan::source: ";

pub fn to_released(steps: &[Timed]) -> Vec<Step> {
    steps.iter().map(|step| Step { at: step.at, action: action(step), line: step.line }).collect()
}

fn action(Timed { operation, line, .. }: &Timed) -> Action {
    if let Work::Repeat(times, steps) = &operation.work {
        return Action::Repeat { times: *times, steps: to_released(steps) };
    }
    operation.public.clone().unwrap_or_else(|| {
        let partition = words::partition(&format!("{PLACEHOLDER}{}", operation.summary), *line as u32);
        Action::Wait { until: Condition::LeaderOf { partition, is: None }, within: Duration::ZERO }
    })
}

/// `source` has the steps that placeholders stand for.
pub fn from_released(steps: &[Step], source: &[Timed]) -> Vec<Timed> {
    let timed =
        |step: &Step| Timed { at: step.at, line: step.line, operation: operation(&step.action, source).public(step.action.clone()) };
    steps.iter().map(timed).collect()
}

fn operation(action: &Action, source: &[Timed]) -> Operation {
    if let Some(failing) = placeholder(action) {
        let restored = flatten(source).into_iter().find(|step| self::action(step) == *action);
        return restored.map_or(failing, |step| step.operation.clone());
    }
    match action.clone() {
        Action::Kill { target } => process::take_down(&target.internal(), Down::Kill),
        Action::Stop { target, grace } => process::take_down(&target.internal(), Down::Stop { grace }),
        Action::Start { target } => process::start(&target.internal()),
        Action::Restart { target, how, down } => restart::operation(&target.internal(), how, down),
        Action::Pause { target } => pause::pause(&target.internal()),
        Action::Unpause { target } => pause::unpause(&target.internal()),
        Action::Disconnect { target } => network::disconnect(&target.internal()),
        Action::Connect { target } => network::connect(&target.internal()),
        Action::Limit { target, change } => limit::operation(&target.internal(), change),
        Action::AddBroker => add_broker::operation(),
        Action::Rolling { brokers, how, down, then, within } => {
            rolling::operation(brokers, how, down, then.as_ref().map(Condition::internal), within)
        }
        Action::AddPartitions { topic, to } => add_partitions::operation(topic, to),
        Action::CreateTopic { topic } => create_topic::operation(topic),
        Action::DeleteTopic { topic } => delete_topic::operation(topic),
        Action::NodeLink { from, to, act, lasts } => link::nodes::operation(&from.internal(), &to.internal(), act, lasts),
        Action::ClientLink { to, group, fault, lasts } => link::clients::operation(&to.internal(), group, fault, lasts),
        Action::RecreateTopic { topic, shape } => recreate_topic::operation(topic, shape),
        Action::ElectLeaders { topic, partition, election } => elect_leaders::operation(topic, partition, election),
        Action::Reassign { topic, to, within } => reassign::operation(topic, to, within),
        Action::ConfigureTopic { topic, change } => config::of_topic(topic, change),
        Action::ConfigureBroker { target, change } => config::of_broker(&target.internal(), change),
        Action::Wait { until, within } => wait::operation(&until.internal(), within),
        Action::Repeat { times, steps } => repeat::operation(times, from_released(&steps, source)),
    }
}

/// If the action is a placeholder: an operation that has the step's description, and fails.
fn placeholder(action: &Action) -> Option<Operation> {
    let Action::Wait { until: until @ Condition::LeaderOf { partition, .. }, within } = action else { return None };
    let summary = partition.topic.as_str().strip_prefix(PLACEHOLDER)?;
    let (name, arguments) = summary.split_once(' ').unwrap_or((summary, ""));
    let why = format!("`{summary}` runs only through `run::run`, in a plan whose `source` contains it");
    let call = Call::new(|_, why| async { Err(Outcome::Failed(why)) }, why);
    let call = call.public(Primitive::Wait { until: until.clone(), within: *within });
    Some(Operation::new(KINDS.iter().map(|definition| definition.kind()).find(|kind| kind.name == name)?, arguments, Work::Call(call)))
}

impl Action {
    /// The action's word in plans.
    #[must_use]
    pub fn name(&self) -> &'static str {
        operation(self, &[]).kind.name
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&operation(self, &[]).summary)
    }
}
