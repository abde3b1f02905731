//! Divides one producer's records into transactions. A thread ends each one, and the sender waits
//! meanwhile, as an application would.

use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::error::KafkaResult;
use rdkafka::producer::{BaseProducer, Producer};

use super::context::Context;
use super::outcome;
use crate::recorder::client::ClientRecorder;
use chaos_audit::consumed::transactions::Transaction;
use chaos_common::clock::{Clock, Moment};
use chaos_kafka::event::{BlockedOn, Failure};
use chaos_kafka::net::producer::TrySendError;
use chaos_member::transaction::{ATTEMPT_TIMEOUT, end, retry};
use chaos_model::TransactionSpec;
use chaos_recording::groups::TransactionOutcome;

const CHECK_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct Transactions {
    spec: TransactionSpec,
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// Initialising, committing or aborting.
    Busy,
    /// With the time of its first record, once it has one.
    Open(Option<(Moment, Transaction)>),
    /// Closed, or after a fatal error such as fencing.
    Ended(Failure),
}

pub(super) struct ClientParts<'a> {
    pub(super) producer: &'a BaseProducer<Context>,
    pub(super) recorder: &'a ClientRecorder,
    pub(super) clock: &'a Clock,
    pub(super) is_closing: &'a dyn Fn() -> bool,
    pub(super) is_abandoned: &'a dyn Fn() -> bool,
}

impl Transactions {
    pub(super) fn new(spec: TransactionSpec) -> Self {
        Self {
            spec,
            state: Mutex::new(State::Busy),
        }
    }

    /// Sends a record within the open transaction.
    pub(super) fn send(
        &self,
        now: Moment,
        number: u64,
        send: impl FnOnce() -> Result<(), TrySendError>,
    ) -> Result<(), TrySendError> {
        match &mut *self.state.lock() {
            State::Busy => Err(TrySendError::WouldBlock(BlockedOn::Metadata)),
            State::Ended(failure) => Err(TrySendError::Failed(failure.clone())),
            State::Open(open) => send().map(|()| {
                let number = u32::try_from(number).unwrap_or(u32::MAX);
                let outcome = TransactionOutcome::Indeterminate;
                let (_, open) = open.get_or_insert((
                    now,
                    Transaction {
                        first: number,
                        last: number,
                        records: 0,
                        outcome,
                        duration_us: 0,
                    },
                ));
                open.last = number;
                open.records += 1;
            }),
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        matches!(*self.state.lock(), State::Busy)
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(*self.state.lock(), State::Ended(_))
    }

    pub(super) fn fail(&self, failure: Failure) {
        *self.state.lock() = State::Ended(failure);
    }

    pub(super) fn run(&self, client: &ClientParts<'_>) {
        let code = self
            .cycle(client)
            .err()
            .and_then(|error| error.rdkafka_error_code());
        self.fail(code.map_or_else(super::client::closed, outcome::failure));
    }

    fn cycle(&self, client: &ClientParts<'_>) -> KafkaResult<()> {
        let ClientParts {
            producer,
            recorder,
            clock,
            is_closing,
            is_abandoned,
        } = *client;
        retry(is_closing, || producer.init_transactions(ATTEMPT_TIMEOUT))?;
        for number in 0.. {
            // The broker learns of a transaction only with its first record.
            producer.begin_transaction()?;
            *self.state.lock() = State::Open(None);
            let is_due = || {
                matches!(
                    *self.state.lock(),
                    State::Open(Some((began, _))) if clock.now() >= began + self.spec.duration
                )
            };
            while !is_due() && !is_closing() {
                std::thread::sleep(CHECK_INTERVAL);
            }
            let State::Open(Some((began, open))) =
                std::mem::replace(&mut *self.state.lock(), State::Busy)
            else {
                break;
            };
            let enter = |outcome| {
                recorder.transaction(Transaction {
                    outcome,
                    duration_us: clock.now().0 - began.0,
                    ..open
                });
            };
            enter(TransactionOutcome::Indeterminate);
            enter(end(producer, !self.spec.aborts(number), is_abandoned)?);
        }
        Ok(())
    }
}
