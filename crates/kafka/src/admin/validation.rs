//! Asks the controller whether it would create a topic.
//!
//! A KRaft controller charges a validation to the quota on partition changes, as if it had created
//! the topic. [`ValidatedTopics`] therefore keeps a command from asking the same twice.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use parking_lot::{Mutex, MutexGuard};

use super::topics::{TopicOperation, TopicOutcome};
use super::{Admin, AdminError, ErrorCode, NewTopic, Placement, THROTTLE_MAX};
use chaos_common::ids::TopicName;

/// The replication factors that a policy may require, the most common first.
const REPLICATION_FACTORS: [u16; 5] = [3, 2, 4, 5, 1];

struct Validation(NewTopic);

impl TopicOperation for Validation {
    type Message = CreateTopicsRequest;
    const ALREADY_APPLIED: ErrorCode = NewTopic::ALREADY_APPLIED;
    const API: &'static str = NewTopic::API;
    /// A validation predicts a creation, which is retried.
    const RETRY_TIMEOUT_MIN: Duration = Duration::from_secs(10);

    fn topic(&self) -> &TopicName {
        &self.0.name
    }

    fn request(changes: &[&Self], timeout_ms: i32, version: i16) -> CreateTopicsRequest {
        let topics: Vec<&NewTopic> = changes.iter().map(|validation| &validation.0).collect();
        NewTopic::request(&topics, timeout_ms, version).with_validate_only(true)
    }

    fn results(response: CreateTopicsResponse) -> (Vec<TopicOutcome>, i32) {
        let (mut outcomes, throttle_ms) = NewTopic::results(response);
        let would_wait = Duration::from_millis(throttle_ms.try_into().unwrap_or(0)) <= THROTTLE_MAX;
        for outcome in &mut outcomes {
            // Kafka checks the quota last, and a creation would only wait for it.
            if outcome.code == ErrorCode::THROTTLING_QUOTA_EXCEEDED.0 && would_wait {
                outcome.code = 0;
            }
        }
        (outcomes, throttle_ms)
    }
}

impl Admin {
    /// Returns the error that creating the topic would, and leaves no topic behind.
    ///
    /// Invariant: no other process creates a topic of this name. Some services ignore
    /// `validateOnly`, so one that appears is deleted.
    pub async fn validate_topic(&self, topic: &NewTopic) -> Result<(), AdminError> {
        let existed = self.lists(&topic.name).await?;
        let outcome = self
            .change_or_count(std::slice::from_ref(topic), Validation)
            .await;
        let is_rejected = outcome.as_ref().is_err_and(|error| {
            error
                .code()
                .is_some_and(|code| code != ErrorCode::REQUEST_TIMED_OUT)
        });
        if !existed && !is_rejected && self.lists(&topic.name).await? {
            let deleted = self.delete_topic(&topic.name).await;
            deleted.map_err(|error| AdminError::CreatedByValidation {
                topic: topic.name.clone(),
                source: Box::new(error),
            })?;
        }
        outcome
    }

    /// For a topic that was rejected: a replication factor with which the controller would create
    /// it, if there is one.
    pub async fn accepted_replication(&self, topic: &NewTopic, brokers: usize) -> Option<u16> {
        let (partitions, own_factor) = topic.placement.counts();
        let mut factors = REPLICATION_FACTORS.to_vec();
        factors.retain(|factor| *factor != own_factor && usize::from(*factor) <= brokers);
        // Only the assignment may have been rejected.
        if matches!(topic.placement, Placement::Assigned(_)) {
            factors.insert(0, own_factor);
        }
        for replication_factor in factors {
            let counted = NewTopic {
                placement: Placement::Counted {
                    partitions,
                    replication_factor,
                },
                ..topic.clone()
            };
            if self.validate_topic(&counted).await.is_ok() {
                return Some(replication_factor);
            }
        }
        None
    }

    async fn lists(&self, name: &TopicName) -> Result<bool, AdminError> {
        let view = self.metadata(Some(std::slice::from_ref(name))).await?;
        let is_absent = |code| {
            matches!(
                code,
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_TOPIC_EXCEPTION
            )
        };
        let is_listed = |error: Option<ErrorCode>| {
            error.is_none_or(|code| !is_absent(code) && !code.is_authorization())
        };
        Ok(view
            .topics
            .iter()
            .any(|topic| topic.name == *name && is_listed(topic.error)))
    }
}

/// The topics that have passed a validation, by their names without the run's ID. Clones share
/// them.
#[derive(Clone, Debug, Default)]
pub struct ValidatedTopics(Arc<Mutex<Vec<NewTopic>>>);

impl ValidatedTopics {
    /// As [`Admin::validate_topic`], unless the same topic has passed already, for this run or
    /// another. A policy can be about names, but one of the topics that differ only in a final
    /// number stands for all.
    pub async fn validate(
        &self,
        admin: &Admin,
        run: &str,
        topic: &NewTopic,
    ) -> Result<(), AdminError> {
        let name = topic.name.as_str().replace(run, "");
        let key = NewTopic {
            name: name
                .trim_end_matches(|letter: char| letter.is_ascii_digit())
                .into(),
            ..topic.clone()
        };
        if self.passed().contains(&key) {
            return Ok(());
        }
        admin.validate_topic(topic).await?;
        self.passed().push(key);
        Ok(())
    }

    fn passed(&self) -> MutexGuard<'_, Vec<NewTopic>> {
        self.0.lock()
    }
}
