//! The producer's id and epoch, and the progress of obtaining them.
//!
//! Java's counterparts: `TransactionManager` without transactions,
//! `Sender.maybeSendAndPollTransactionalRequest`. The requests are in `producer_id_flow`.

use std::time::Duration;

use crate::event::Failure;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ProducerIdAndEpoch};

/// The current producer id and the state of obtaining a new one.
#[derive(Debug)]
pub(crate) struct ProducerIdState {
    current: Option<ProducerIdAndEpoch>,
    /// The progress of obtaining an id.
    pub(crate) phase: Phase,
}

/// The phases of obtaining a producer id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// No id is needed: the producer has one, or idempotence is off.
    Settled,
    /// A node must be chosen, after a backoff if the last attempt failed.
    Wanted {
        /// The end of the backoff.
        not_before: Option<Moment>,
        /// Whether to refresh metadata after the backoff, and then back off again.
        refresh_first: bool,
    },
    /// A node is chosen, and its connection is not ready yet.
    Awaiting {
        /// The chosen node.
        node: BrokerId,
        /// The deadline for its connection to become ready.
        until: Moment,
    },
    /// The request is in flight.
    Asked,
    /// The producer has failed fatally: every record fails with this error.
    Refused(Failure),
}

/// The result of an epoch bump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bumped {
    /// The new id and epoch.
    To(ProducerIdAndEpoch),
    /// The epochs are exhausted, so a new id is needed.
    Exhausted,
    /// There is no id yet, so no bump is needed.
    NotYet,
    /// The producer has failed fatally.
    Refused,
}

impl ProducerIdState {
    /// The state of a new producer.
    pub(crate) fn new(is_idempotent: bool) -> Self {
        let phase = if is_idempotent {
            Phase::Wanted {
                not_before: None,
                refresh_first: false,
            }
        } else {
            Phase::Settled
        };
        Self {
            current: None,
            phase,
        }
    }

    /// The current id and epoch.
    pub(crate) fn current(&self) -> Option<ProducerIdAndEpoch> {
        self.current
    }

    /// Whether batches may be sent.
    pub(crate) fn lets_produce(&self) -> bool {
        self.phase == Phase::Settled
    }

    /// Records the id that a broker assigned.
    pub(crate) fn given(&mut self, producer: ProducerIdAndEpoch) {
        if !self.is_fatal() {
            self.current = Some(producer);
            self.phase = Phase::Settled;
        }
    }

    /// Records a failed attempt. The next one starts after `backoff`.
    pub(crate) fn try_again(&mut self, backoff: Duration, refresh_first: bool, now: Moment) {
        if !self.is_fatal() {
            self.phase = Phase::Wanted {
                not_before: Some(now + backoff),
                refresh_first,
            };
        }
    }

    /// Enters the fatal state. It is final: later responses and failures do not change it.
    pub(crate) fn refuse(&mut self, failure: Failure) {
        if !self.is_fatal() {
            self.phase = Phase::Refused(failure);
        }
    }

    fn is_fatal(&self) -> bool {
        matches!(self.phase, Phase::Refused(_))
    }

    /// Bumps the epoch so that sequences can restart, which needs no request (KIP-360). If the
    /// epochs are exhausted, starts obtaining a new id.
    pub(crate) fn bump(&mut self) -> Bumped {
        match self.current {
            _ if self.is_fatal() => Bumped::Refused,
            None => Bumped::NotYet,
            Some(ProducerIdAndEpoch {
                epoch: i16::MAX, ..
            }) => {
                self.current = None;
                self.phase = Phase::Wanted {
                    not_before: None,
                    refresh_first: false,
                };
                Bumped::Exhausted
            }
            Some(ProducerIdAndEpoch { id, epoch }) => {
                let next = ProducerIdAndEpoch {
                    id,
                    epoch: epoch + 1,
                };
                self.current = Some(next);
                Bumped::To(next)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epochs_are_bumped_locally_until_a_new_id_is_needed() {
        let mut state = ProducerIdState::new(true);
        assert!(!state.lets_produce());
        assert_eq!(state.bump(), Bumped::NotYet);
        state.given(ProducerIdAndEpoch {
            id: 4,
            epoch: i16::MAX - 1,
        });
        assert!(state.lets_produce());
        assert_eq!(
            state.bump(),
            Bumped::To(ProducerIdAndEpoch {
                id: 4,
                epoch: i16::MAX
            })
        );
        assert!(state.lets_produce());
        assert_eq!(state.bump(), Bumped::Exhausted);
        assert!(!state.lets_produce() && state.current().is_none());
    }

    #[test]
    fn a_fatal_error_is_final() {
        let failure = |text: &str| Failure {
            kind: "KafkaException".to_owned(),
            code: None,
            text: text.to_owned(),
        };
        let last = ProducerIdAndEpoch {
            id: 4,
            epoch: i16::MAX,
        };
        let mut state = ProducerIdState::new(true);
        state.given(last);
        state.refuse(failure("first"));
        assert_eq!(state.bump(), Bumped::Refused);
        state.given(ProducerIdAndEpoch { id: 5, epoch: 0 });
        state.try_again(Duration::from_millis(1), false, Moment(0));
        state.refuse(failure("second"));
        assert_eq!(
            (state.phase.clone(), state.current()),
            (Phase::Refused(failure("first")), Some(last))
        );
    }

    #[test]
    fn without_idempotence_no_id_is_requested() {
        assert!(ProducerIdState::new(false).lets_produce());
    }
}
