//! Creates and deletes topics and adds partitions.
//!
//! A request whose response was lost may have been applied. On a retry, errors such as
//! TOPIC_ALREADY_EXISTS therefore count as success; on the first attempt they are failures.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{
    BrokerId as WireBrokerId, CreatePartitionsRequest, CreatePartitionsResponse,
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    TopicName as WireTopicName,
};
use kafka_protocol::protocol::{Request, StrBytes};
use uuid::Uuid;

use super::attempts::Attempts;
use super::describe::{text, wire_name};
use super::{
    Admin, AdminError, AttemptError, Placement, TopicFailure, is_transient, rejects_placement,
};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{TopicId, TopicName};

/// A controller rejects a request that would write over 10,000 metadata records. Far fewer keep its
/// response within the call timeout.
const RECORDS_PER_REQUEST: usize = 1_000;

/// The longest wait for the controller's quota (KIP-599): twice the period of MSK Serverless's
/// limit on partition changes.
pub const THROTTLE_MAX: Duration = Duration::from_secs(600);

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: TopicName,
    /// Where its replicas go.
    pub placement: Placement,
    /// Topic properties.
    pub config: BTreeMap<String, String>,
}

impl NewTopic {
    /// The topic to try after this error, if its assignment is only preferred.
    fn fallback(&self, code: ErrorCode) -> Option<Self> {
        if !matches!(self.placement, Placement::Preferred(_)) || !rejects_placement(code) {
            return None;
        }
        let (partitions, replication_factor) = self.placement.counts();
        Some(Self {
            placement: Placement::Counted {
                partitions,
                replication_factor,
            },
            ..self.clone()
        })
    }
}

pub(super) trait TopicOperation: Sync {
    type Message: Request + Sync;
    const ALREADY_APPLIED: ErrorCode;
    const API: &'static str;
    /// It is retried for this long even by a client without retries.
    const RETRY_TIMEOUT_MIN: Duration = Duration::ZERO;

    /// The metadata records that it writes.
    fn records(&self) -> usize {
        1
    }

    fn topic(&self) -> &TopicName;
    fn request(changes: &[&Self], timeout_ms: i32, version: i16) -> Self::Message;
    /// The results, and the throttle time in milliseconds.
    fn results(response: <Self::Message as Request>::Response) -> (Vec<TopicOutcome>, i32);
}

pub(super) struct TopicOutcome {
    name: WireTopicName,
    pub(super) code: i16,
    message: Option<StrBytes>,
    /// All zeros if the response has no topic id.
    id: Uuid,
}

struct PartitionIncrease {
    topic: TopicName,
    to: u32,
}

impl Admin {
    /// Creates topics.
    ///
    /// # Errors
    /// [`AdminError::Topics`] lists the topics that failed (others may have been created); another
    /// error if no broker responded in time.
    pub async fn create_topics(&self, topics: &[NewTopic]) -> Result<(), AdminError> {
        self.change_or_count(topics, |topic| topic).await
    }

    /// Deletes topics.
    ///
    /// # Errors
    /// [`AdminError::Topics`] lists the topics that failed (the others were deleted); another error
    /// if no broker responded in time.
    pub async fn delete_topics(&self, topics: &[TopicName]) -> Result<(), AdminError> {
        self.change(topics).await.map(|_| ())
    }

    /// Deletes a topic and returns its id as reported by the controller. `None` if the response
    /// with the id was lost.
    ///
    /// # Errors
    /// As [`Self::delete_topics`].
    pub async fn delete_topic(&self, topic: &TopicName) -> Result<Option<TopicId>, AdminError> {
        Ok(self.change(std::slice::from_ref(topic)).await?.pop())
    }

    /// Grows a topic to `to` partitions; Kafka places the new ones.
    ///
    /// # Errors
    /// [`AdminError::Topics`] if Kafka rejects the request (code 37: the topic already has that
    /// many); another error if no broker responded in time.
    pub async fn create_partitions(&self, topic: &TopicName, to: u32) -> Result<(), AdminError> {
        self.change(&[PartitionIncrease {
            topic: topic.clone(),
            to,
        }])
        .await
        .map(|_| ())
    }

    /// How long the controller's quota has delayed this client's changes of topics, including the
    /// rest of a current wait.
    pub fn throttled(&self) -> Duration {
        Duration::from_millis(self.throttled_ms.load(Ordering::Relaxed))
    }

    /// Runs `work`, and describes each of this client's waits for the controller's quota within a
    /// second of its start.
    pub async fn reporting_throttling<T>(
        &self,
        work: impl Future<Output = T>,
        mut report: impl FnMut(String),
    ) -> T {
        let mut work = std::pin::pin!(work);
        let mut reported = self.throttled();
        loop {
            if let Ok(result) = tokio::time::timeout(Duration::from_secs(1), &mut work).await {
                return result;
            }
            let total = self.throttled();
            if let seconds @ 1.. = (total - std::mem::replace(&mut reported, total)).as_secs() {
                report(format!(
                    "{seconds} s for the controller's quota on partition changes \
                     (controller_mutation_rate)"
                ));
            }
        }
    }

    /// Sends the `operation` for each topic, and again with counts for those whose preferred
    /// assignment was rejected.
    pub(super) async fn change_or_count<C: TopicOperation>(
        &self,
        topics: &[NewTopic],
        operation: fn(NewTopic) -> C,
    ) -> Result<(), AdminError> {
        let changes: Vec<C> = topics.iter().cloned().map(operation).collect();
        let failed = match self.change(&changes).await {
            Ok(_) => return Ok(()),
            Err(AdminError::Topics { failed }) => failed,
            Err(error) => return Err(error),
        };
        let mut counted = Vec::new();
        let mut rejected = Vec::new();
        for failure in failed {
            let topic = topics.iter().find(|topic| topic.name == failure.topic);
            match topic.and_then(|topic| topic.fallback(failure.code)) {
                Some(topic) => counted.push(operation(topic)),
                None => rejected.push(failure),
            }
        }
        if !rejected.is_empty() {
            return Err(AdminError::Topics { failed: rejected });
        }
        self.change(&counted).await.map(|_| ())
    }

    /// Returns the topic ids that were reported.
    async fn change<C: TopicOperation>(&self, changes: &[C]) -> Result<Vec<TopicId>, AdminError> {
        let mut ids = Vec::new();
        let mut rejected = Vec::new();
        let mut rest = changes;
        while !rest.is_empty() {
            let mut records = 0;
            let fitting = rest.iter().take_while(|change| {
                records += change.records();
                records <= RECORDS_PER_REQUEST
            });
            let (batch, later) = rest.split_at(fitting.count().max(1));
            self.change_batch(batch, &mut ids, &mut rejected).await?;
            rest = later;
        }
        if rejected.is_empty() {
            Ok(ids)
        } else {
            Err(AdminError::Topics { failed: rejected })
        }
    }

    /// Retries until every change has a final result or the retry timeout expires. Throttle times
    /// do not count toward that.
    async fn change_batch<C: TopicOperation>(
        &self,
        changes: &[C],
        ids: &mut Vec<TopicId>,
        rejected: &mut Vec<TopicFailure>,
    ) -> Result<(), AdminError> {
        let mut attempts = Attempts::new(self, self.retry_timeout.max(C::RETRY_TIMEOUT_MIN))?;
        let timeout_ms = to_wire_ms(self.call_timeout);
        let mut pending: Vec<&C> = changes.iter().collect();
        // Whether an earlier attempt may have applied the pending changes.
        let mut sent_before = false;
        let mut throttled = Duration::ZERO;
        while !pending.is_empty() {
            let failure = match self
                .send_fresh(attempts.broker(), |version| {
                    C::request(&pending, timeout_ms, version)
                })
                .await
            {
                Ok(response) => {
                    attempts.prefer_current();
                    let (results, throttle_ms) = C::results(response);
                    let throttle = Duration::from_millis(throttle_ms.try_into().unwrap_or(0));
                    ids.extend(
                        results
                            .iter()
                            .filter(|result| !result.id.is_nil())
                            .map(|result| TopicId(result.id)),
                    );
                    let transient = apply_results(results, &mut pending, sent_before, rejected);
                    // Topics that are missing from the response may also have been changed.
                    let is_omitted = pending.len() > transient.len();
                    sent_before |= is_omitted
                        || transient
                            .iter()
                            .any(|failure| failure.code == ErrorCode::REQUEST_TIMED_OUT);
                    if transient
                        .iter()
                        .any(|failure| failure.code == ErrorCode::THROTTLING_QUOTA_EXCEEDED)
                    {
                        throttled += throttle;
                        if throttled > THROTTLE_MAX || self.retry_timeout.is_zero() {
                            return Err(AdminError::Topics { failed: transient });
                        }
                        self.throttled_ms
                            .fetch_add(chaos_common::clock::millis(throttle), Ordering::Relaxed);
                        attempts.extend_deadline(throttle);
                        tokio::time::sleep(throttle).await;
                    }
                    match (pending.is_empty(), transient.is_empty()) {
                        (true, _) => break,
                        (false, false) => {
                            AttemptError::Transient(AdminError::Topics { failed: transient })
                        }
                        (false, true) => AttemptError::Transient(AdminError::Incomplete {
                            asked: C::API,
                            missing: "topic",
                        }),
                    }
                }
                Err(error) => {
                    sent_before |= error.is_ambiguous();
                    AttemptError::from(error)
                }
            };
            attempts.retry(failure).await?;
        }
        Ok(())
    }
}

/// Processes one response: removes applied and rejected changes from `pending`, and returns the
/// transient failures.
fn apply_results<C: TopicOperation>(
    results: Vec<TopicOutcome>,
    pending: &mut Vec<&C>,
    sent_before: bool,
    rejected: &mut Vec<TopicFailure>,
) -> Vec<TopicFailure> {
    let mut transient = Vec::new();
    for TopicOutcome {
        name,
        code,
        message,
        ..
    } in results
    {
        // In ZooKeeper mode a deleted topic keeps its name until its replicas are gone. Only the
        // message says so.
        let is_being_deleted = code == NewTopic::ALREADY_APPLIED.0
            && message
                .as_ref()
                .is_some_and(|text| text.contains("marked for deletion"));
        let is_done =
            |code: &ErrorCode| sent_before && *code == C::ALREADY_APPLIED && !is_being_deleted;
        let failure = ErrorCode::from_wire(code)
            .filter(|code| !is_done(code))
            .map(|code| TopicFailure {
                topic: TopicName::from(name.as_str()),
                code,
                message: message.map(|text| text.to_string()),
            });
        match failure {
            Some(failure) if is_transient(failure.code) || is_being_deleted => {
                transient.push(failure);
                continue;
            }
            Some(failure) => rejected.push(failure),
            None => {}
        }
        pending.retain(|change| change.topic().as_str() != name.as_str());
    }
    transient
}

impl TopicOperation for NewTopic {
    type Message = CreateTopicsRequest;
    const ALREADY_APPLIED: ErrorCode = ErrorCode::TOPIC_ALREADY_EXISTS;
    const API: &'static str = "CreateTopics";

    fn records(&self) -> usize {
        let (partitions, _) = self.placement.counts();
        1 + partitions as usize + self.config.len()
    }

    fn topic(&self) -> &TopicName {
        &self.name
    }

    fn request(changes: &[&Self], timeout_ms: i32, _: i16) -> CreateTopicsRequest {
        CreateTopicsRequest::default()
            .with_topics(changes.iter().map(|topic| creatable(topic)).collect())
            .with_timeout_ms(timeout_ms)
    }

    fn results(response: CreateTopicsResponse) -> (Vec<TopicOutcome>, i32) {
        let outcome = |result: CreatableTopicResult| TopicOutcome {
            name: result.name,
            code: result.error_code,
            message: result.error_message,
            id: result.topic_id,
        };
        (
            response.topics.into_iter().map(outcome).collect(),
            response.throttle_time_ms,
        )
    }
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let configs = topic.config.iter().map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    let creatable = CreatableTopic::default()
        .with_name(wire_name(&topic.name))
        .with_configs(configs.collect());
    match &topic.placement {
        Placement::Counted {
            partitions,
            replication_factor,
        } => creatable
            .with_num_partitions(i32::try_from(*partitions).unwrap_or(i32::MAX))
            .with_replication_factor(i16::try_from(*replication_factor).unwrap_or(i16::MAX)),
        // With an assignment both counts must be -1.
        Placement::Assigned(replicas) | Placement::Preferred(replicas) => {
            let assigned = replicas.iter().zip(0..).map(|(brokers, index)| {
                CreatableReplicaAssignment::default()
                    .with_partition_index(index)
                    .with_broker_ids(
                        brokers
                            .iter()
                            .map(|broker| WireBrokerId(broker.0))
                            .collect(),
                    )
            });
            creatable
                .with_num_partitions(-1)
                .with_replication_factor(-1)
                .with_assignments(assigned.collect())
        }
    }
}

impl TopicOperation for TopicName {
    type Message = DeleteTopicsRequest;
    const ALREADY_APPLIED: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    const API: &'static str = "DeleteTopics";

    fn topic(&self) -> &TopicName {
        self
    }

    fn request(changes: &[&Self], timeout_ms: i32, version: i16) -> DeleteTopicsRequest {
        if version < 6 {
            let names = changes.iter().map(|topic| wire_name(topic));
            return DeleteTopicsRequest::default()
                .with_topic_names(names.collect())
                .with_timeout_ms(timeout_ms);
        }
        let named = changes
            .iter()
            .map(|topic| DeleteTopicState::default().with_name(Some(wire_name(topic))));
        DeleteTopicsRequest::default()
            .with_topics(named.collect())
            .with_timeout_ms(timeout_ms)
    }

    fn results(response: DeleteTopicsResponse) -> (Vec<TopicOutcome>, i32) {
        let outcome = |result: DeletableTopicResult| TopicOutcome {
            name: result.name.unwrap_or_default(),
            // The controller looks the ID up first. An earlier attempt can delete the topic between
            // its two steps.
            code: if result.error_code == ErrorCode::UNKNOWN_TOPIC_ID.0 {
                Self::ALREADY_APPLIED.0
            } else {
                result.error_code
            },
            message: result.error_message,
            id: result.topic_id,
        };
        (
            response.responses.into_iter().map(outcome).collect(),
            response.throttle_time_ms,
        )
    }
}

impl TopicOperation for PartitionIncrease {
    type Message = CreatePartitionsRequest;
    const ALREADY_APPLIED: ErrorCode = ErrorCode::INVALID_PARTITIONS;
    const API: &'static str = "CreatePartitions";

    fn topic(&self) -> &TopicName {
        &self.topic
    }

    fn request(changes: &[&Self], timeout_ms: i32, _: i16) -> CreatePartitionsRequest {
        let grown = changes.iter().map(|increase| {
            CreatePartitionsTopic::default()
                .with_name(wire_name(&increase.topic))
                .with_count(i32::try_from(increase.to).unwrap_or(i32::MAX))
                .with_assignments(None)
        });
        CreatePartitionsRequest::default()
            .with_topics(grown.collect())
            .with_timeout_ms(timeout_ms)
    }

    fn results(response: CreatePartitionsResponse) -> (Vec<TopicOutcome>, i32) {
        let outcome = |result: CreatePartitionsTopicResult| TopicOutcome {
            name: result.name,
            code: result.error_code,
            message: result.error_message,
            id: Uuid::nil(),
        };
        (
            response.results.into_iter().map(outcome).collect(),
            response.throttle_time_ms,
        )
    }
}

/// The timeout to put in a request. It is below the call timeout, so that the response arrives
/// before the client gives up.
pub(super) fn to_wire_ms(call_timeout: Duration) -> i32 {
    i32::try_from((call_timeout * 4 / 5).as_millis()).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creation_is_retried_while_the_name_is_marked_for_deletion() {
        let topic = NewTopic {
            name: "a".into(),
            placement: Placement::Assigned(Vec::new()),
            config: BTreeMap::new(),
        };
        for sent_before in [false, true] {
            let message = Some(StrBytes::from_static_str(
                "Topic 'a' is marked for deletion.",
            ));
            let outcome = TopicOutcome {
                name: wire_name(&topic.name),
                code: NewTopic::ALREADY_APPLIED.0,
                message,
                id: Uuid::nil(),
            };
            let mut pending = vec![&topic];
            let mut rejected = Vec::new();
            let transient = apply_results(vec![outcome], &mut pending, sent_before, &mut rejected);
            assert_eq!((transient.len(), pending.len(), rejected.len()), (1, 1, 0));
        }
    }

    #[test]
    fn a_retried_deletion_that_finds_no_topic_id_has_succeeded() {
        let topic = TopicName::from("orders");
        let result = DeletableTopicResult::default()
            .with_name(Some(wire_name(&topic)))
            .with_error_code(ErrorCode::UNKNOWN_TOPIC_ID.0);
        let (results, _) =
            TopicName::results(DeleteTopicsResponse::default().with_responses(vec![result]));
        assert_eq!(
            results[0].code,
            <TopicName as TopicOperation>::ALREADY_APPLIED.0
        );
    }
}
