//! Transaction calls on a librdkafka producer, with the retries that its documentation prescribes.
//! Blocking.
//!
//! Used by members and by the librdkafka producer engine. Another thread must serve the producer's
//! delivery reports.

use std::time::Duration;

use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::producer::{Producer, ProducerContext};

use chaos_recording::groups::TransactionOutcome;

/// A call that times out continues in the background, and the next one resumes it.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

const BACKOFF: Duration = Duration::from_millis(1);

pub fn retry(gives_up: &dyn Fn() -> bool, call: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    loop {
        match call() {
            Err(KafkaError::Flush(_)) if !gives_up() => {}
            Err(KafkaError::Transaction(error)) if error.is_retriable() && !gives_up() => {}
            result => return result,
        }
        std::thread::sleep(BACKOFF);
    }
}

/// Commits or aborts. It flushes first, so that aborted records reach the log. After an error the
/// producer is unusable.
pub fn end<C: ProducerContext>(
    producer: &impl Producer<C>,
    commits: bool,
    gives_up: &dyn Fn() -> bool,
) -> KafkaResult<TransactionOutcome> {
    // With a timeout, `flush` would wait in steps of 100 ms.
    retry(gives_up, || producer.flush(Duration::ZERO))?;
    if commits {
        match retry(gives_up, || producer.commit_transaction(ATTEMPT_TIMEOUT)) {
            Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => {}
            result => return result.map(|()| TransactionOutcome::Committed),
        }
    }
    retry(gives_up, || producer.abort_transaction(ATTEMPT_TIMEOUT))
        .map(|()| TransactionOutcome::Aborted)
}
