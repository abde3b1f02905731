//! The causes of damage. Only this module makes a [`DamageProof`] with a cause, each from the
//! events that show it.

mod apps;
pub(super) mod flows;
pub(super) mod loss;

use super::model::DamageCause;
use super::skips::Skipped;
use crate::Analysis;
use chaos_model::problem::Kind;

#[derive(Clone, Debug)]
pub(super) struct DamageProof {
    cause: DamageCause,
    /// The rest of a sentence after "because". Without a cause, an observation or nothing.
    why: String,
}

impl DamageProof {
    pub(super) const UNKNOWN: Self = Self {
        cause: DamageCause::Unknown,
        why: String::new(),
    };

    fn new(cause: DamageCause, why: impl Into<String>) -> Self {
        let why = why.into();
        Self { cause, why }
    }

    pub(super) fn cause(&self) -> DamageCause {
        self.cause
    }

    pub(super) fn why(&self) -> &str {
        &self.why
    }

    /// A built-in producer was seen to retry, and not to use a producer ID.
    pub(super) fn from_retries(kind: Kind, group: &str, analysis: &Analysis) -> Self {
        let has_retried = analysis.audit.retries_of(group).next().is_some();
        if has_retried && !analysis.signals.shows_producer_id(group) {
            Self::retried(kind)
        } else {
            Self::UNKNOWN
        }
    }

    fn retried(kind: Kind) -> Self {
        if kind == Kind::Duplicated {
            Self::new(
                DamageCause::RetryWithoutIdempotence,
                "the producer retried batches, and a leader wrote them a second time",
            )
        } else {
            Self::new(
                DamageCause::RequestsInFlight,
                "the producer retried a batch, and a leader wrote later batches before it",
            )
        }
    }

    pub(super) fn from_skipped(skipped: &Skipped) -> Self {
        let why = match skipped.cause {
            DamageCause::CommittedBeforeProcessing => {
                "a member committed their offsets and ended before it had processed them"
            }
            DamageCause::OffsetReset => RESET,
            DamageCause::Retention => {
                "retention or DeleteRecords removed them before the group had processed them"
            }
            _ => "",
        };
        Self::new(skipped.cause, why)
    }
}

const RESET: &str =
    "a member began to read after them, as it does without a valid committed offset";
