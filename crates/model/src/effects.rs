//! `[[flow]]`, `[[check]]` and `[[helper]]`: what the applications must achieve, and the programs
//! around them.

use std::time::Duration;

use super::{InputCondition, Program};
use chaos_common::ids::TopicName;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlowsAndCommands {
    pub flows: Vec<FlowSpec>,
    pub checks: Vec<CheckSpec>,
    pub helpers: Vec<HelperSpec>,
    /// How long the applications may keep working after the load ends. Zero if nothing verifies
    /// their results.
    pub settle: Duration,
}

impl FlowsAndCommands {
    pub fn is_empty(&self) -> bool {
        self.flows.is_empty() && self.checks.is_empty() && self.helpers.is_empty()
    }

    /// Every program, with the name of its table.
    pub fn programs(&self) -> impl Iterator<Item = (&str, &Program)> {
        let of_flows = self.flows.iter().flat_map(|flow| {
            flow.before
                .iter()
                .chain(flow.from.command())
                .chain(flow.to.command())
                .map(|program| (flow.name.as_str(), program))
        });
        let of_checks = self
            .checks
            .iter()
            .map(|check| (check.name.as_str(), &check.program));
        of_flows.chain(of_checks).chain(
            self.helpers
                .iter()
                .map(|helper| (helper.name.as_str(), &helper.program)),
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowSpec {
    pub name: String,
    pub from: FlowEnd,
    pub to: FlowEnd,
    pub dead_letter: Option<TopicName>,
    pub guarantee: Guarantee,
    /// Outputs that are out of order for their key break the guarantee.
    pub keeps_order: bool,
    /// Inputs that meet it must have an output, and the others must not.
    pub condition: Option<InputCondition>,
    pub input_id: IdSource,
    pub output_id: IdSource,
    /// `None` means every application that reads `from`.
    pub app: Option<String>,
    /// Runs before the applications start.
    pub before: Option<Program>,
    /// The time limit of each command, and of a read that does not advance.
    pub within: Duration,
}

/// Where the inputs or the outputs of a flow are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FlowEnd {
    Topic(TopicName),
    /// It prints one line for each.
    Command(Program),
}

impl FlowEnd {
    pub fn command(&self) -> Option<&Program> {
        if let Self::Command(program) = self {
            Some(program)
        } else {
            None
        }
    }

    pub fn topic(&self) -> Option<&TopicName> {
        if let Self::Topic(topic) = self {
            Some(topic)
        } else {
            None
        }
    }

    pub fn name(&self) -> &str {
        self.topic().map_or("a command", TopicName::as_str)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

impl Guarantee {
    pub fn name(self) -> &'static str {
        match self {
            Self::AtLeastOnce => "at-least-once",
            Self::ExactlyOnce => "exactly-once",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdSource {
    /// An ID of `chaos`, anywhere in the record.
    Generated,
    Key,
    Value,
    Header(String),
    /// A JSON pointer into the value.
    Pointer(String),
    /// `PARTITION/OFFSET`.
    Offset,
}

impl IdSource {
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "generated" => Self::Generated,
            "key" => Self::Key,
            "value" => Self::Value,
            "offset" => Self::Offset,
            _ if text.starts_with('/') => Self::Pointer(text.to_owned()),
            _ => Self::Header(
                text.strip_prefix("header:")
                    .filter(|name| !name.is_empty())?
                    .to_owned(),
            ),
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckSpec {
    pub name: String,
    pub program: Program,
    /// The topics whose records it gets in a file.
    pub topics: Vec<TopicName>,
    pub within: Duration,
}

/// A process that is not measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HelperSpec {
    pub name: String,
    pub program: Program,
    pub role: HelperRole,
    pub within: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HelperRole {
    /// It starts before the applications, which wait until it is ready, and it stops after the
    /// checks.
    Service(Readiness),
    /// It runs for the time of the load, which waits until this local port accepts connections.
    Driver(Option<u16>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    Port(u16),
    /// It has printed a line with this text.
    Output(String),
}
