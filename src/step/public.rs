//! The public [`Step`] and [`Action`] on top of operations.
//!
//! `Action` is closed. A step that it cannot express keeps its place in `Plan::steps` as a placeholder: a wait for a topic with an illegal
//! name, which holds the step's description. The step is restored from the plan's source; without that it fails when it fires.

use std::fmt;

use super::{wait::Until, *};

/// Begins the topic name of a placeholder.
const PLACEHOLDER: &str = "see Plan::source: ";

impl Timed {
    pub(crate) fn to_public(&self) -> Step {
        let action = self.operation.public.clone().unwrap_or_else(|| {
            let partition = words::partition(&format!("{PLACEHOLDER}{}", self.operation.summary), self.line as u32);
            Action::Wait { until: Condition::LeaderOf { partition, is: None }, within: Duration::ZERO }
        });
        Step { at: self.at, action, line: self.line }
    }
}

/// Public steps as operations. `restore` finds the operation behind a placeholder.
pub(crate) fn from_public(steps: &[Step], restore: &dyn Fn(&Action) -> Option<Operation>) -> Vec<Timed> {
    steps.iter().map(|step| Timed { at: step.at, line: step.line, operation: operation(&step.action, restore) }).collect()
}

fn operation(action: &Action, restore: &dyn Fn(&Action) -> Option<Operation>) -> Operation {
    if let Some(failing) = placeholder(action) {
        return restore(action).unwrap_or(failing);
    }
    match action.clone() {
        Action::Kill { target } => process::take_down(target, Down::Kill),
        Action::Stop { target, grace } => process::take_down(target, Down::Stop { grace }),
        Action::Start { target } => process::start(target),
        Action::Restart { target, how, down } => restart::operation(target, how, down),
        Action::Pause { target } => pause::pause(target),
        Action::Unpause { target } => pause::unpause(target),
        Action::Disconnect { target } => network::disconnect(target),
        Action::Connect { target } => network::connect(target),
        Action::Limit { target, change } => limit::operation(target, change),
        Action::AddBroker => add_broker::operation(),
        Action::Rolling { brokers, how, down, then, within } => rolling::operation(brokers, how, down, then.map(Until::Public), within),
        Action::AddPartitions { topic, to } => add_partitions::operation(topic, to),
        Action::CreateTopic { topic } => create_topic::operation(topic),
        Action::DeleteTopic { topic } => delete_topic::operation(topic),
        Action::NodeLink { from, to, act, lasts } => link::nodes::operation(from, to, act, lasts),
        Action::ClientLink { to, group, fault, lasts } => link::clients::operation(to, group, fault, lasts),
        Action::RecreateTopic { topic, shape } => recreate_topic::operation(topic, shape),
        Action::ElectLeaders { topic, partition, election } => elect_leaders::operation(topic, partition, election),
        Action::Reassign { topic, to, within } => reassign::operation(topic, to, within),
        Action::ConfigureTopic { topic, change } => config::of_topic(topic, change),
        Action::ConfigureBroker { target, change } => config::of_broker(target, change),
        Action::Wait { until, within } => wait::operation(&Until::Public(until), within),
        Action::Repeat { times, steps } => repeat::operation(times, from_public(&steps, restore)),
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
    Some(Operation::new(StepKind::named(name)?, arguments, Work::Call(call)))
}

impl Action {
    /// The action's word in plans.
    #[must_use]
    pub fn name(&self) -> &'static str {
        operation(self, &|_| None).kind.name()
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&operation(self, &|_| None).summary)
    }
}
