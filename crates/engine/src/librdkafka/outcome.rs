//! Derives a record's outcome from librdkafka's error code.
//!
//! librdkafka's per-message persistence status is only available through a raw pointer, and this
//! crate forbids `unsafe`. The error code describes only the last attempt, so a record has
//! certainly failed only if every attempt would have been rejected, or if it never had a partition.

use rdkafka::types::RDKafkaErrorCode as Code;

use chaos_kafka::event::{Failure, Outcome};
use chaos_kafka::wire::error::ErrorCode;
use chaos_member::librdkafka_errors::error_name;

/// The outcome of a record that was not acknowledged.
pub(super) fn outcome_of_error(code: Code, partition: i32) -> Outcome {
    let failure = failure(code);
    if partition < 0 || certainly_not_written(code) {
        Outcome::Failed(failure)
    } else {
        Outcome::Indeterminate(failure)
    }
}

pub(super) fn failure(code: Code) -> Failure {
    let number = i16::try_from(code as i32).ok().map(ErrorCode);
    Failure {
        kind: error_name(code),
        code: number,
        text: code.to_string(),
    }
}

/// Whether the client or broker rejects such a record on every attempt, before any append.
///
/// This excludes `PurgeQueue`, `UnknownTopic` and `UnknownPartition`, because records that await a
/// retry are in the queue too. It also excludes transient errors (leaders, ISR, storage): an
/// earlier attempt may have been disconnected after its append; with `acks=all`, a broker that
/// appends and then loses the partition returns `NotLeaderForPartition` or
/// `UnknownTopicOrPartition` (`DelayedProduce`, `ReplicaManager`); and a disk may fail during the
/// flush (`KafkaStorageError`).
fn certainly_not_written(code: Code) -> bool {
    matches!(
        code,
        Code::QueueFull
            | Code::InvalidArgument
            | Code::MessageSizeTooLarge
            | Code::InvalidTopic
            | Code::MessageBatchTooLarge
            | Code::InvalidRequiredAcks
            | Code::InvalidTimestamp
            | Code::UnsupportedVersion
            | Code::UnsupportedForMessageFormat
            | Code::PolicyViolation
            | Code::UnsupportedCompressionType
            | Code::InvalidRecord
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_that_were_certainly_not_written_have_failed() {
        for (code, partition, failed) in [
            (Code::MessageTimedOut, -1, true),
            (Code::MessageTimedOut, 3, false),
            (Code::PurgeQueue, -1, true),
            (Code::PurgeQueue, 3, false),
            (Code::PurgeInflight, 3, false),
            (Code::BrokerTransportFailure, 3, false),
            (Code::UnknownTopic, 3, false),
            (Code::UnknownPartition, 3, false),
            (Code::QueueFull, 3, true),
            (Code::InvalidArgument, 3, true),
            (Code::MessageSizeTooLarge, 3, true),
            (Code::InvalidRecord, 3, true),
            (Code::Unknown, 3, false),
            (Code::UnknownTopicOrPartition, 3, false),
            (Code::NotLeaderForPartition, 3, false),
            (Code::RequestTimedOut, 3, false),
            (Code::NotEnoughReplicas, 3, false),
            (Code::NotEnoughReplicasAfterAppend, 3, false),
            (Code::KafkaStorageError, 3, false),
        ] {
            assert_eq!(
                matches!(outcome_of_error(code, partition), Outcome::Failed(_)),
                failed,
                "{code:?}"
            );
        }
    }

    #[test]
    fn errors_keep_librdkafkas_names_and_messages() {
        let failure = failure(Code::MessageTimedOut);
        assert_eq!(
            (failure.kind.as_str(), failure.code.map(|code| code.0)),
            ("MessageTimedOut", Some(-192))
        );
        assert!(
            failure.text.contains("Local: Message timed out"),
            "{}",
            failure.text
        );
    }
}
