//! Leader elections and partition reassignments. Any broker forwards them to the active controller.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    BrokerId as WireBrokerId, ElectLeadersRequest, ElectLeadersResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use kafka_protocol::protocol::{Request, StrBytes};

use super::attempts::Attempts;
use super::describe::wire_name;
use super::topics::to_wire_ms;
use super::{Admin, AdminError, AttemptError, PartitionFailure, is_transient};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, TopicPartition};

/// ELECTION_NOT_NEEDED
const NOT_NEEDED: ErrorCode = ErrorCode(84);

/// How a leader is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The first replica, if it is in sync.
    Preferred,
    /// Any live replica of a partition that has no leader, at the risk of losing records.
    Unclean,
}

/// Replicas of one partition, preferred leader first.
pub type Replicas = (PartitionIndex, Vec<BrokerId>);

type PartitionOutcome = (i32, i16, Option<StrBytes>);

trait PartitionOperation: Sync {
    type Message: Request + Sync;
    const API: &'static str;
    const ALREADY_APPLIED: Option<ErrorCode>;

    fn request(
        &self,
        topic: &TopicName,
        partitions: &[PartitionIndex],
        timeout_ms: i32,
    ) -> Self::Message;
    /// The results, or the error of the whole request.
    fn results(
        response: <Self::Message as Request>::Response,
    ) -> Result<Vec<PartitionOutcome>, AttemptError>;
}

impl Admin {
    /// Elects leaders for these partitions. Returns those whose leader changed; the others needed
    /// no election.
    ///
    /// # Errors
    /// [`AdminError::Partitions`] for partitions without a suitable candidate; another error if no
    /// broker responded in time.
    pub async fn elect_leaders(
        &self,
        election: Election,
        topic: &TopicName,
        partitions: &[PartitionIndex],
    ) -> Result<Vec<PartitionIndex>, AdminError> {
        self.change_partitions(&election, topic, partitions.to_vec())
            .await
    }

    /// Reassigns partitions to these replicas. Returns once the controller has accepted the
    /// request, before the data has moved.
    ///
    /// # Errors
    /// [`AdminError::Partitions`] for partitions that Kafka rejects; another error if no broker
    /// responded in time.
    pub async fn reassign(
        &self,
        topic: &TopicName,
        replicas: &[Replicas],
    ) -> Result<(), AdminError> {
        let partitions = replicas.iter().map(|(partition, _)| *partition).collect();
        self.change_partitions(replicas, topic, partitions)
            .await
            .map(|_| ())
    }

    /// The partitions that are being reassigned. Queries this broker without retries; it forwards
    /// the request to the controller.
    ///
    /// # Errors
    /// No response within the call timeout, or the broker did not reach the active controller.
    pub async fn reassigning(
        &self,
        broker: &HostPort,
        topic: &TopicName,
        partitions: &[PartitionIndex],
    ) -> Result<Vec<PartitionIndex>, AdminError> {
        let requested = ListPartitionReassignmentsTopics::default()
            .with_name(wire_name(topic))
            .with_partition_indexes(partitions.iter().map(|partition| partition.0).collect());
        let request = ListPartitionReassignmentsRequest::default()
            .with_topics(Some(vec![requested]))
            .with_timeout_ms(to_wire_ms(self.call_timeout));
        let ongoing =
            read_ongoing(self.send(broker, &request).await?).map_err(AttemptError::into_error)?;
        Ok(ongoing
            .into_iter()
            .map(|(partition, _)| partition.partition)
            .collect())
    }

    /// The replicas that all running reassignments are adding.
    pub async fn adding_replicas(&self) -> Result<Vec<(TopicPartition, BrokerId)>, AdminError> {
        let request = ListPartitionReassignmentsRequest::default()
            .with_topics(None)
            .with_timeout_ms(to_wire_ms(self.call_timeout));
        let ongoing = self.send_any(&request, read_ongoing).await?;
        Ok(ongoing
            .iter()
            .flat_map(|(partition, adding)| {
                adding
                    .iter()
                    .map(|replica| (partition.clone(), BrokerId(replica.0)))
            })
            .collect())
    }

    /// Retries until every partition has a final result or the retry timeout expires. Returns the
    /// changed partitions.
    async fn change_partitions<C: PartitionOperation + ?Sized>(
        &self,
        change: &C,
        topic: &TopicName,
        mut pending: Vec<PartitionIndex>,
    ) -> Result<Vec<PartitionIndex>, AdminError> {
        let mut attempts = Attempts::new(self, self.retry_timeout)?;
        let timeout_ms = to_wire_ms(self.call_timeout);
        let mut done = FinalResults::default();
        while !pending.is_empty() {
            let failure = match self
                .send_fresh(attempts.broker(), |_| {
                    change.request(topic, &pending, timeout_ms)
                })
                .await
            {
                Ok(response) => {
                    attempts.prefer_current();
                    match C::results(response) {
                        Ok(results) => done.take::<C>(topic, results, &mut pending),
                        Err(failure) => {
                            done.sent_before |= matches!(
                                &failure,
                                AttemptError::Transient(error) if error.code() == Some(
                                    ErrorCode::REQUEST_TIMED_OUT
                                )
                            );
                            Some(failure)
                        }
                    }
                }
                Err(error) => {
                    done.sent_before |= error.is_ambiguous();
                    Some(AttemptError::from(error))
                }
            };
            if let Some(failure) = failure {
                attempts.retry(failure).await?;
            }
        }
        if done.rejected.is_empty() {
            Ok(done.changed)
        } else {
            Err(AdminError::Partitions {
                failed: done.rejected,
            })
        }
    }
}

/// The final results collected so far for the partitions of a change.
#[derive(Debug, Default)]
struct FinalResults {
    changed: Vec<PartitionIndex>,
    rejected: Vec<PartitionFailure>,
    /// Whether an earlier attempt may have applied the pending changes. If so, `ALREADY_APPLIED`
    /// counts as success.
    sent_before: bool,
}

impl FinalResults {
    /// Processes one response and removes partitions with a final result from `pending`. Returns
    /// the reason to retry the rest.
    fn take<C: PartitionOperation + ?Sized>(
        &mut self,
        topic: &TopicName,
        results: Vec<PartitionOutcome>,
        pending: &mut Vec<PartitionIndex>,
    ) -> Option<AttemptError> {
        let mut transient = Vec::new();
        for (partition, code, message) in results {
            let partition = PartitionIndex(partition);
            if !pending.contains(&partition) {
                continue;
            }
            match ErrorCode::from_wire(code) {
                None => self.changed.push(partition),
                Some(code) if Some(code) == C::ALREADY_APPLIED => {
                    if self.sent_before {
                        self.changed.push(partition);
                    }
                }
                Some(code) => {
                    let partition = TopicPartition {
                        topic: topic.clone(),
                        partition,
                    };
                    let failure = PartitionFailure {
                        partition,
                        code,
                        message: message.map(|text| text.to_string()),
                    };
                    if is_transient(code) {
                        transient.push(failure);
                        continue;
                    }
                    self.rejected.push(failure);
                }
            }
            pending.retain(|known| *known != partition);
        }
        if pending.is_empty() {
            return None;
        }
        // Partitions that are missing from the response may also have been changed.
        let is_omitted = pending.len() > transient.len();
        self.sent_before |= is_omitted
            || transient
                .iter()
                .any(|failure| failure.code == ErrorCode::REQUEST_TIMED_OUT);
        Some(AttemptError::Transient(if transient.is_empty() {
            AdminError::Incomplete {
                asked: C::API,
                missing: "partition",
            }
        } else {
            AdminError::Partitions { failed: transient }
        }))
    }
}

impl PartitionOperation for Election {
    type Message = ElectLeadersRequest;
    const API: &'static str = "ElectLeaders";
    const ALREADY_APPLIED: Option<ErrorCode> = Some(NOT_NEEDED);

    fn request(
        &self,
        topic: &TopicName,
        partitions: &[PartitionIndex],
        timeout_ms: i32,
    ) -> ElectLeadersRequest {
        let named = TopicPartitions::default()
            .with_topic(wire_name(topic))
            .with_partitions(partitions.iter().map(|partition| partition.0).collect());
        ElectLeadersRequest::default()
            .with_election_type(match self {
                Self::Preferred => 0,
                Self::Unclean => 1,
            })
            .with_topic_partitions(Some(vec![named]))
            .with_timeout_ms(timeout_ms)
    }

    fn results(response: ElectLeadersResponse) -> Result<Vec<PartitionOutcome>, AttemptError> {
        AttemptError::check(Self::API, response.error_code, None)?;
        let results = response
            .replica_election_results
            .into_iter()
            .flat_map(|topic| topic.partition_result);
        Ok(results
            .map(|result| (result.partition_id, result.error_code, result.error_message))
            .collect())
    }
}

impl PartitionOperation for [Replicas] {
    type Message = AlterPartitionReassignmentsRequest;
    const API: &'static str = "AlterPartitionReassignments";
    const ALREADY_APPLIED: Option<ErrorCode> = None;

    fn request(
        &self,
        topic: &TopicName,
        partitions: &[PartitionIndex],
        timeout_ms: i32,
    ) -> AlterPartitionReassignmentsRequest {
        let moved = self
            .iter()
            .filter(|(partition, _)| partitions.contains(partition))
            .map(|(partition, replicas)| {
                ReassignablePartition::default()
                    .with_partition_index(partition.0)
                    .with_replicas(Some(
                        replicas
                            .iter()
                            .map(|broker| WireBrokerId(broker.0))
                            .collect(),
                    ))
            });
        let moved = ReassignableTopic::default()
            .with_name(wire_name(topic))
            .with_partitions(moved.collect());
        AlterPartitionReassignmentsRequest::default()
            .with_topics(vec![moved])
            .with_timeout_ms(timeout_ms)
    }

    fn results(
        response: AlterPartitionReassignmentsResponse,
    ) -> Result<Vec<PartitionOutcome>, AttemptError> {
        AttemptError::check(
            Self::API,
            response.error_code,
            response.error_message.as_ref(),
        )?;
        let results = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions);
        Ok(results
            .map(|result| {
                (
                    result.partition_index,
                    result.error_code,
                    result.error_message,
                )
            })
            .collect())
    }
}

/// The replicas that are being added to each partition with a running reassignment.
fn read_ongoing(
    response: ListPartitionReassignmentsResponse,
) -> Result<Vec<(TopicPartition, Vec<WireBrokerId>)>, AttemptError> {
    AttemptError::check(
        "ListPartitionReassignments",
        response.error_code,
        response.error_message.as_ref(),
    )?;
    let mut all = Vec::new();
    for topic in response.topics {
        let partition = |index| TopicPartition {
            topic: topic.name.as_str().into(),
            partition: PartitionIndex(index),
        };
        all.extend(
            topic
                .partitions
                .into_iter()
                .map(|ongoing| (partition(ongoing.partition_index), ongoing.adding_replicas)),
        );
    }
    Ok(all)
}
