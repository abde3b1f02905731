//! `[[flow]]`, `[[check]]` and `[[helper]]`: what the applications must achieve, and the programs
//! around them.

use std::time::Duration;

use super::{InputCondition, Program};
use crate::ids::TopicName;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FlowsAndCommands {
    pub(crate) flows: Vec<FlowSpec>,
    pub(crate) checks: Vec<CheckSpec>,
    pub(crate) helpers: Vec<HelperSpec>,
    /// How long the applications may keep working after the load ends. Zero if nothing verifies
    /// their results.
    pub(crate) settle: Duration,
}

impl FlowsAndCommands {
    pub(crate) fn is_empty(&self) -> bool {
        self.flows.is_empty() && self.checks.is_empty() && self.helpers.is_empty()
    }

    /// Every program, with the name of its table.
    pub(crate) fn programs(&self) -> impl Iterator<Item = (&str, &Program)> {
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
pub(crate) struct FlowSpec {
    pub(crate) name: String,
    pub(crate) from: FlowEnd,
    pub(crate) to: FlowEnd,
    pub(crate) dead_letter: Option<TopicName>,
    pub(crate) guarantee: Guarantee,
    /// Outputs that are out of order for their key break the guarantee.
    pub(crate) keeps_order: bool,
    /// Inputs that meet it must have an output, and the others must not.
    pub(crate) condition: Option<InputCondition>,
    pub(crate) input_id: IdSource,
    pub(crate) output_id: IdSource,
    /// `None` means every application that reads `from`.
    pub(crate) app: Option<String>,
    /// Runs before the applications start.
    pub(crate) before: Option<Program>,
    /// The time limit of each command, and of a read that does not advance.
    pub(crate) within: Duration,
}

/// Where the inputs or the outputs of a flow are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FlowEnd {
    Topic(TopicName),
    /// It prints one line for each.
    Command(Program),
}

impl FlowEnd {
    pub(crate) fn command(&self) -> Option<&Program> {
        if let Self::Command(program) = self {
            Some(program)
        } else {
            None
        }
    }

    pub(crate) fn topic(&self) -> Option<&TopicName> {
        if let Self::Topic(topic) = self {
            Some(topic)
        } else {
            None
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.topic().map_or("a command", TopicName::as_str)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

impl Guarantee {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::AtLeastOnce => "at-least-once",
            Self::ExactlyOnce => "exactly-once",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum IdSource {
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
    pub(crate) fn parse(text: &str) -> Option<Self> {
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
pub(crate) struct CheckSpec {
    pub(crate) name: String,
    pub(crate) program: Program,
    /// The topics whose records it gets in a file.
    pub(crate) topics: Vec<TopicName>,
    pub(crate) within: Duration,
}

/// A process that is not measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HelperSpec {
    pub(crate) name: String,
    pub(crate) program: Program,
    pub(crate) role: HelperRole,
    pub(crate) within: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HelperRole {
    /// It starts before the applications, which wait until it is ready, and it stops after the
    /// checks.
    Service(Readiness),
    /// It runs for the time of the load, which waits until this local port accepts connections.
    Driver(Option<u16>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    Port(u16),
    /// It has printed a line with this text.
    Output(String),
}
