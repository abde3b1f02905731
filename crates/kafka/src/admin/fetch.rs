//! Fetches records from given offsets, without a consumer group or a fetch session.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use uuid::Uuid;

use super::describe::wire_name;
use super::{AdminError, AttemptError, Caller, End, RpcError};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition};

/// Placeholder ID for a topic whose brokers report none.
pub const NO_TOPIC_ID: TopicId = TopicId(Uuid::nil());

/// The last version that names topics, and the first that validates a position.
const LAST_BY_NAME: i16 = 12;

/// A batch that is larger than a whole quota window is never returned.
const THROTTLE_MAX: Duration = Duration::from_secs(60);

/// The position from which to read a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchFrom {
    /// The topic's ID.
    pub topic: TopicId,
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The current leader epoch, if known. A broker with a different epoch rejects the fetch.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The first offset to read.
    pub offset: i64,
}

/// Size and time limits of a Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchBounds {
    /// Maximum bytes per partition.
    pub partition_bytes: i32,
    /// Maximum bytes per response; a single larger batch may exceed it.
    pub bytes: i32,
    /// How long the broker may wait for records.
    pub wait: Duration,
}

/// The fetch result for one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    /// The partition's error code, if any.
    pub error: Option<ErrorCode>,
    /// The first offset in the log.
    pub(crate) log_start_offset: i64,
    /// First offset that consumers cannot read yet.
    pub high_watermark: i64,
    /// Record batches. The first may begin before the requested offset, and the last may be
    /// truncated.
    pub records: Bytes,
}

/// The leader's log differs from what the consumer has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The leader's latest epoch that is not after the last one read.
    pub epoch: LeaderEpoch,
    /// Where that epoch ends in the leader's log.
    pub end_offset: i64,
}

/// A fetch position that the leader validates against its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    /// It identifies the topic if the broker's Fetch version has no topic IDs, or if the ID is
    /// [`NO_TOPIC_ID`].
    pub name: TopicName,
    pub from: FetchFrom,
    /// The leader epoch of the last batch read. `None` skips the validation.
    pub last_epoch: Option<LeaderEpoch>,
}

#[derive(Debug)]
pub struct FetchedBatches {
    pub log: Bytes,
    /// The first offset and the producer ID of each aborted transaction in them.
    pub aborted: Vec<(i64, i64)>,
}

impl Caller {
    /// Waits for each throttle time, and repeats a request that the quota has left without
    /// partitions.
    async fn send_within_quota(
        &mut self,
        request: &FetchRequest,
        version_max: i16,
    ) -> Result<FetchResponse, AdminError> {
        let mut waited = Duration::ZERO;
        loop {
            let response = self.send_up_to(request, version_max).await?;
            waited += throttle_time(&response);
            if waited > THROTTLE_MAX {
                let message = Some(format!(
                    "a quota allows no records within {} s",
                    THROTTLE_MAX.as_secs()
                ));
                return Err(AdminError::Refused {
                    asked: "Fetch",
                    code: ErrorCode::THROTTLING_QUOTA_EXCEEDED,
                    message,
                });
            }
            if response.throttle_time_ms > 0 {
                tokio::time::sleep(throttle_time(&response)).await;
            }
            if !is_over_quota(&response) {
                return Ok(response);
            }
        }
    }

    /// Fetches from these partitions in one request. The broker waits for `min_bytes`, and a
    /// partition that was truncated below its position returns a divergence. The caller must wait
    /// for the returned throttle time. Over a quota, there are no results.
    pub async fn fetch_at_least(
        &mut self,
        min_bytes: i32,
        from: &[FetchPosition],
        bounds: FetchBounds,
    ) -> Result<(Vec<(Fetched, Option<Divergence>)>, Duration), AdminError> {
        let version_max = version_max(from);
        let request = |validates| request(from, bounds, validates).with_min_bytes(min_bytes);
        let response = match self.send_up_to(&request(true), version_max).await {
            Err(RpcError::Unsendable { .. }) => self.send_up_to(&request(false), version_max).await,
            other => other,
        }?;
        let throttle = throttle_time(&response);
        if is_over_quota(&response) {
            return Ok((Vec::new(), throttle));
        }
        Ok((
            read(response, from).map_err(AttemptError::into_error)?,
            throttle,
        ))
    }

    /// Reads one partition; with `is_committed`, only up to its last stable offset. An error of the
    /// partition is an error here.
    pub async fn fetch_one(
        &mut self,
        from: &FetchPosition,
        bounds: FetchBounds,
        is_committed: bool,
    ) -> Result<FetchedBatches, AdminError> {
        let from = std::slice::from_ref(from);
        let response = self
            .send_within_quota(
                &request(from, bounds, false).with_isolation_level(is_committed.into()),
                version_max(from),
            )
            .await?;
        AttemptError::check("Fetch", response.error_code, None)
            .map_err(AttemptError::into_error)?;
        let partition = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next();
        let partition = partition.ok_or(AdminError::Incomplete {
            asked: "Fetch",
            missing: "partition",
        })?;
        AttemptError::check("Fetch", partition.error_code, None)
            .map_err(AttemptError::into_error)?;
        let aborted = partition
            .aborted_transactions
            .iter()
            .flatten()
            .map(|transaction| (transaction.first_offset, transaction.producer_id.0))
            .collect();
        Ok(FetchedBatches {
            log: partition.records.unwrap_or_default(),
            aborted,
        })
    }

    pub async fn end_of(
        &mut self,
        end: End,
        partition: &TopicPartition,
    ) -> Result<i64, AdminError> {
        let offset = self
            .ends(end, &[(partition.clone(), None)])
            .await?
            .remove(partition);
        let offset = offset.ok_or(AdminError::Incomplete {
            asked: "ListOffsets",
            missing: "partition",
        })?;
        offset.map_err(|code| AdminError::Refused {
            asked: "ListOffsets",
            code,
            message: None,
        })
    }
}

fn throttle_time(response: &FetchResponse) -> Duration {
    Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0))
}

/// A broker sends a client that is over its quota a throttle time in place of the partitions
/// (KIP-219).
fn is_over_quota(response: &FetchResponse) -> bool {
    response.throttle_time_ms > 0 && response.error_code == 0 && response.responses.is_empty()
}

fn version_max(from: &[FetchPosition]) -> i16 {
    if from
        .iter()
        .any(|position| position.from.topic == NO_TOPIC_ID)
    {
        LAST_BY_NAME
    } else {
        i16::MAX
    }
}

fn request(from: &[FetchPosition], bounds: FetchBounds, validates: bool) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for FetchPosition {
        name,
        from: wanted,
        last_epoch,
    } in from
    {
        let partition = FetchPartition::default()
            .with_partition(wanted.partition.0)
            .with_current_leader_epoch(wanted.leader_epoch.map_or(-1, |epoch| epoch.0))
            .with_fetch_offset(wanted.offset)
            .with_last_fetched_epoch(last_epoch.filter(|_| validates).map_or(-1, |epoch| epoch.0))
            .with_partition_max_bytes(bounds.partition_bytes);
        match topics.last_mut().filter(|topic| {
            topic.topic_id == wanted.topic.0 && topic.topic.as_str() == name.as_str()
        }) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(
                FetchTopic::default()
                    .with_topic(wire_name(name))
                    .with_topic_id(wanted.topic.0)
                    .with_partitions(vec![partition]),
            ),
        }
    }
    FetchRequest::default()
        .with_max_wait_ms(i32::try_from(bounds.wait.as_millis()).unwrap_or(i32::MAX))
        .with_min_bytes(1)
        .with_max_bytes(bounds.bytes)
        .with_topics(topics)
}

fn read(
    response: FetchResponse,
    from: &[FetchPosition],
) -> Result<Vec<(Fetched, Option<Divergence>)>, AttemptError> {
    AttemptError::check("Fetch", response.error_code, None)?;
    let mut results: HashMap<(Uuid, TopicName, i32), _> = HashMap::new();
    // A response has the ID of a topic or its name, and the default for the other.
    for topic in response.responses {
        let name = TopicName::from(topic.topic.as_str());
        for partition in topic.partitions {
            let fetched = Fetched {
                error: ErrorCode::from_wire(partition.error_code),
                log_start_offset: partition.log_start_offset,
                high_watermark: partition.high_watermark,
                records: partition.records.unwrap_or_default(),
            };
            let diverging = partition.diverging_epoch;
            let divergence = (diverging.end_offset >= 0).then_some(Divergence {
                epoch: LeaderEpoch(diverging.epoch),
                end_offset: diverging.end_offset,
            });
            results.insert(
                (topic.topic_id, name.clone(), partition.partition_index),
                (fetched, divergence),
            );
        }
    }
    let missing = || {
        (
            Fetched {
                error: Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
                ..Fetched::default()
            },
            None,
        )
    };
    let no_name = TopicName::from("");
    let take = |FetchPosition { name, from, .. }: &FetchPosition| {
        let by_id = results.remove(&(from.topic.0, no_name.clone(), from.partition.0));
        by_id
            .or_else(|| results.remove(&(Uuid::nil(), name.clone(), from.partition.0)))
            .unwrap_or_else(missing)
    };
    Ok(from.iter().map(take).collect())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};

    use super::*;
    use chaos_common::clock::Clock;
    use chaos_fake_broker::messages::api_versions;
    use chaos_fake_broker::{Call, Listener};

    /// Runs in virtual time. Only the fourth Fetch is within the quota.
    #[tokio::test(start_paused = true)]
    async fn a_throttled_fetch_is_no_error_and_is_repeated_after_its_throttle_time() {
        chaos_common::clock::loopback::pace_time();
        let mut fetches = 0;
        let handler = move |call: Call| {
            if call.api == ApiKey::ApiVersions {
                return call.negotiate(&api_versions(&[
                    (ApiKey::ApiVersions, 0, 4),
                    (ApiKey::Fetch, 4, 12),
                ]));
            }
            assert_eq!(
                call.request::<FetchRequest>().topics[0].partitions[0].fetch_offset,
                7
            );
            fetches += 1;
            let topic = FetchableTopicResponse::default().with_partitions(vec![
                PartitionData::default().with_records(Some("log".into())),
            ]);
            let response = FetchResponse::default();
            call.reply(&if fetches == 4 {
                response.with_responses(vec![topic])
            } else {
                response.with_throttle_time_ms(20_000)
            })
        };
        let broker = Listener::start(0, move || handler).await;
        let clock = Clock::real();
        let mut caller = Caller::new(
            broker.address.into(),
            "test",
            Duration::from_secs(5),
            clock.clone(),
            Default::default(),
        );
        let from = FetchFrom {
            topic: NO_TOPIC_ID,
            partition: PartitionIndex(0),
            leader_epoch: None,
            offset: 7,
        };
        let position = [FetchPosition {
            name: "t".into(),
            from,
            last_epoch: None,
        }];
        let bounds = FetchBounds {
            partition_bytes: 9,
            bytes: 9,
            wait: Duration::ZERO,
        };
        assert_eq!(
            caller.fetch_at_least(1, &position, bounds).await.unwrap(),
            (Vec::new(), Duration::from_secs(20))
        );
        let began = clock.now();
        assert_eq!(
            caller
                .fetch_one(&position[0], bounds, true)
                .await
                .unwrap()
                .log,
            "log"
        );
        assert!(clock.now().since(began) >= Duration::from_secs(40));
        assert_eq!(
            caller
                .fetch_one(&position[0], bounds, true)
                .await
                .unwrap_err()
                .code(),
            Some(ErrorCode::THROTTLING_QUOTA_EXCEEDED)
        );
    }
}
