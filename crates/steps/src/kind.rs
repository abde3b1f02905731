//! The definition of a kind of step, independent of its arguments.

use super::prelude::*;

/// Checks a step's arguments and applies the step to the plan state. `None`: a problem was reported.
type Read = fn(&Fields<'_>, &mut PlanState<'_>) -> Option<Operation>;

pub struct Definition {
    arguments: &'static Table,
    effect: Effect,
    footprint: Footprint,
    pub(crate) read: Read,
    example: &'static str,
    about: &'static str,
}

/// Defines the kind that is named by the id of `arguments`.
pub(super) const fn define(
    arguments: &'static Table,
    effect: Effect,
    footprint: Footprint,
    read: Read,
    example: &'static str,
) -> Definition {
    Definition {
        arguments,
        effect,
        footprint,
        read,
        example,
        about: arguments.about,
    }
}

impl Definition {
    /// Sets the help of the key in `[[step]]`, where it differs from that of the arguments.
    pub(super) const fn about(self, about: &'static str) -> Self {
        Self { about, ..self }
    }

    pub const fn kind(&self) -> StepKind {
        StepKind {
            name: self.arguments.id,
            effect: self.effect,
            footprint: self.footprint,
        }
    }

    pub(super) const fn key(&self) -> Key {
        key(
            self.arguments.id,
            Kind::Table(self.arguments),
            Optional,
            self.example,
            self.about,
        )
    }
}

impl Operation {
    /// This fault, and its repair a while later.
    pub(super) fn for_a_time(self, duration: Duration, repair: Self) -> Self {
        let summary = format!("{} for {}", self.summary, show_duration(duration));
        let work = Work::temporary(self.clone(), duration, repair);
        Self {
            summary,
            work,
            ..self
        }
        .details(format!("(for {})", text::duration(duration)))
        .takes(StepDuration::both(Estimate::exactly(duration)))
    }
}

pub(super) const AT: Key = key(
    "at",
    Kind::Duration,
    Required,
    "at = \"0s\"",
    "Start time, relative to the end of `steady` or to the start of the `repeat` iteration. A \
     running step delays the next one.",
);

pub(super) const LABEL: Key = key(
    "label",
    NAME,
    Optional,
    "label = \"failover\"",
    "Groups steps in `step_labels` of run.json.",
);

pub(super) const IF: Key = key(
    "if",
    Kind::Text {
        what: "a condition",
        pattern: r"^(uses-group|subscribes|uses-transactions|writes|only-reads|was-rejected)\(.+\)$",
    },
    Optional,
    "if = \"uses-group(service)\"",
    "Skips the step unless the wire has shown this of an application: uses-group(APP), \
     subscribes(APP), uses-transactions(APP), writes(APP), only-reads(APP) or was-rejected(APP). \
     With several names, separated by commas, one is enough.",
);

pub(super) const HOLD: Key = key(
    "hold",
    Kind::Duration,
    Optional,
    "hold = \"30s\"",
    "Keeps the fault in force until every application has met it, for at most this long. Its \
     `for` or `down` begins then.",
);

/// Generates `KINDS` and the grammar of `[[step]]` from the list of definitions.
macro_rules! table {
    ($($definition:path,)*) => {
        pub static KINDS: &[&Definition] = &[$(&$definition,)*];

        /// `[[step]]`.
        pub static STEP: Table = Table {
            name: "a step",
            id: "step",
            about: "A step consists of `at` and exactly one action.",
            keys: &[kind::AT, kind::LABEL, kind::IF, kind::HOLD, $($definition.key(),)*],
            choices: &[OneOf { keys: &[$($definition.key().name,)*], required: true }],
        };
    };
}
pub(super) use table;
