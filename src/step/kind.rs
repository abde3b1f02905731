//! What is known of a kind of step regardless of its arguments.

use super::prelude::*;

/// What a step does to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Fault(NodeEffect),
    Repair(NodeEffect),
    AdminChange,
    Wait,
    /// Only its parts have effects.
    Group,
}

/// The state in which a fault or repair leaves its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeEffect {
    Running,
    Exited,
    Paused,
    Disconnected,
    Connected,
    Unchanged,
}

impl Effect {
    /// The effect of a recorded step. A kind that this version does not know counts as an admin change.
    pub(crate) fn of(action: &str, target: &str) -> Self {
        match StepKind::named(action) {
            Some(StepKind::Link | StepKind::Protocol) if target.ends_with(" none") => Self::Repair(NodeEffect::Unchanged),
            Some(StepKind::Acl) if target.ends_with(" granted") => Self::Repair(NodeEffect::Unchanged),
            Some(StepKind::Limit) if target.trim_end_matches(')').split(", ").all(|limit| limit.ends_with(" none")) => {
                Self::Repair(NodeEffect::Unchanged)
            }
            Some(kind) => kind.effect(),
            None => super::Detected::named(action).map_or(Self::AdminChange, super::Detected::effect),
        }
    }

    pub(crate) fn on_nodes(self) -> NodeEffect {
        match self {
            Self::Fault(effect) | Self::Repair(effect) => effect,
            Self::AdminChange | Self::Wait | Self::Group => NodeEffect::Unchanged,
        }
    }
}

/// Checks a step's arguments and applies the step to the scene. `None`: a problem was reported.
type Read = fn(&Fields<'_>, &mut Scene<'_>) -> Option<Operation>;

/// A kind's entry in the table.
pub(crate) struct Definition {
    arguments: &'static Table,
    effect: Effect,
    pub(crate) read: Read,
    example: &'static str,
    about: &'static str,
}

/// Defines the kind that is named by the id of `arguments`.
pub(super) const fn define(arguments: &'static Table, effect: Effect, read: Read, example: &'static str) -> Definition {
    Definition { arguments, effect, read, example, about: arguments.about }
}

impl Definition {
    /// Sets the help of the key in `[[step]]`, where it differs from that of the arguments.
    pub(super) const fn about(self, about: &'static str) -> Self {
        Self { about, ..self }
    }

    pub(super) const fn key(&self) -> Key {
        key(self.arguments.id, Kind::Table(self.arguments), Optional, self.example, self.about)
    }
}

impl StepKind {
    /// The kind with this name in plans and facts.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        self.definition().key().name
    }

    pub(crate) fn effect(self) -> Effect {
        self.definition().effect
    }
}

pub(super) const AT: Key = key(
    "at",
    Kind::Duration,
    Required,
    "at = \"0s\"",
    "Start time, relative to the end of `steady` or to the start of the `repeat` iteration. A running step delays the next one.",
);

/// Generates [`StepKind`] and the grammar of `[[step]]` from the list of definitions.
macro_rules! table {
    (public { $($public:ident = $of_public:path,)* } $($private:ident = $of_private:path,)*) => {
        /// A kind of step.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum StepKind { $($public,)* $($private,)* }

        impl StepKind {
            pub(crate) const ALL: &[Self] = &[$(Self::$public,)* $(Self::$private,)*];

            pub(crate) fn definition(self) -> &'static Definition {
                match self { $(Self::$public => &$of_public,)* $(Self::$private => &$of_private,)* }
            }

            /// The public kind. Kinds without one pass as `Config`; `StepInfo::action` has their name.
            pub(crate) fn what(self) -> What {
                match self { $(Self::$public => What::$public,)* $(Self::$private => What::Config,)* }
            }

            pub(crate) fn of(what: What) -> Self {
                match what { $(What::$public => Self::$public,)* }
            }
        }

        /// `[[step]]`.
        pub(crate) static STEP: Table = Table {
            name: "a step",
            id: "step",
            about: "A step consists of `at` and exactly one action.",
            keys: &[kind::AT, $($of_public.key(),)* $($of_private.key(),)*],
            choices: &[OneOf { keys: &[$($of_public.key().name,)* $($of_private.key().name,)*], required: true }],
            later: &[],
        };
    };
}
pub(super) use table;
