//! The classes of reasons. A run, a suite, a hunt, a capacity search and the gate all judge by the
//! class, never by the code.

use serde::{Serialize, Serializer};

use crate::findings::Verdict;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// A condition of the plan ended the run.
    Aborted,
    Interrupted,
    /// A client did not recover.
    Hang,
    /// A crash, harm to records or a client bug. It holds even if the measurements are incomplete.
    Damage,
    /// chaos ran out of file descriptors or queue space, so the measurements are incomplete.
    GeneratorLimit,
    /// The measurements are incomplete for another reason, or the experiment was not the planned
    /// one.
    Invalid,
    /// The measurements of one application are incomplete. Other clients are not affected.
    AppInvalid,
    /// The times of the plan's own clients cannot be trusted. Applications are measured on the
    /// wire, and are not affected.
    GeneratorLate,
    /// No client's times can be trusted.
    Unreliable,
    /// An application did no work.
    NotTested,
    /// Sends failed, or an application dropped rejected records. An overloaded generator can cause
    /// that.
    NotWritten,
    /// An expectation was not met, or a helper failed.
    NotMet,
    /// A step or the action of a rule did not have the planned effect.
    NotInjected,
    /// An expectation, flow or command has no result, but the rest of the run is sound.
    NotMeasured,
    /// The run left something out, and its report says what: records were not audited, a fault met
    /// no work, or a rule never fired.
    NotCovered,
}

/// In order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Any other problem is a consequence of the early end.
    Aborted,
    Interrupted,
    Hang,
    Damage,
    Invalid,
    Unreliable,
    Fail,
    Unmeasured,
}

impl Class {
    /// Its precedence in a run that has the reasons `all`. A lost event or an unplanned broker exit
    /// can look like a hang.
    pub(super) fn rank(self, all: &[Self]) -> Rank {
        match self {
            Self::Aborted => Rank::Aborted,
            Self::Interrupted => Rank::Interrupted,
            Self::Hang if all.iter().any(|class| class.invalidates()) => Rank::Unreliable,
            Self::Hang => Rank::Hang,
            Self::Damage => Rank::Damage,
            Self::GeneratorLimit | Self::Invalid | Self::AppInvalid => Rank::Invalid,
            Self::GeneratorLate | Self::Unreliable | Self::NotTested => Rank::Unreliable,
            Self::NotWritten | Self::NotMet | Self::NotInjected => Rank::Fail,
            Self::NotMeasured | Self::NotCovered => Rank::Unmeasured,
        }
    }

    /// The verdict of a run whose first reason has this class.
    pub(crate) fn verdict(self) -> Verdict {
        match self.rank(&[]) {
            Rank::Interrupted => Verdict::Interrupted,
            Rank::Invalid | Rank::Unreliable | Rank::Unmeasured => Verdict::Unknown,
            Rank::Hang => Verdict::Hang,
            Rank::Aborted | Rank::Damage | Rank::Fail => Verdict::Fail,
        }
    }

    /// Whether the run proves nothing but damage about the clients that such a reason concerns.
    pub fn invalidates(self) -> bool {
        self.invalidates_run() || self == Self::AppInvalid
    }

    /// Whether such a reason concerns every client.
    pub fn invalidates_run(self) -> bool {
        matches!(self, Self::GeneratorLimit | Self::Invalid)
    }

    /// Whether it is a failure of a client or an expectation, and not one of the experiment.
    pub fn blames_client(self) -> bool {
        matches!(
            self,
            Self::Aborted | Self::Hang | Self::Damage | Self::NotWritten | Self::NotMet
        )
    }

    /// Whether it blames a client, and takes precedence over every reason for UNKNOWN in `all`.
    pub fn is_proven(self, all: &[Self]) -> bool {
        let mut doubts = all
            .iter()
            .filter(|class| class.verdict() == Verdict::Unknown);
        self.blames_client() && doubts.all(|doubt| self.rank(all) < doubt.rank(all))
    }
}

/// The stable code of a reason, with its class. It is serialised as the code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReasonCode {
    pub name: &'static str,
    pub class: Class,
}

impl Serialize for ReasonCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name)
    }
}

pub fn classes(codes: &[ReasonCode]) -> Vec<Class> {
    codes.iter().map(|code| code.class).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_outranks_every_doubt_and_other_failures_only_some() {
        // A doubt, and whether lost records, a hang and an unmet expectation are proven beside it.
        for (doubt, expected) in [
            ("events_lost", [true, false, false]),
            ("unplanned_fault", [true, false, false]),
            ("plan_unreadable", [true, false, false]),
            ("app_not_decoded", [true, false, false]),
            ("a_code_of_a_later_version", [true, false, false]),
            ("generator_late", [true, true, false]),
            ("no_baseline", [true, true, false]),
            ("app_idle", [true, true, false]),
            ("flow_unknown", [true, true, true]),
            ("not_audited", [true, true, true]),
        ] {
            let failures = ["records_lost", "not_recovered", "expectation_not_met"].map(Class::of);
            assert_eq!(
                failures.map(|failure| failure.is_proven(&[failure, Class::of(doubt)])),
                expected,
                "{doubt}"
            );
        }
    }
}
