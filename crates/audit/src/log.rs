//! Reads the logs of one leader from start to end. `reader` selects the logs and handles retries.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::check::{PartitionCheck, PartitionFindings};
use super::ledger::Index;
use super::reader::{CLIENT_ID, Job, LOST_MAX, Progress};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, LeaderEpoch, TopicId, TopicName, TopicPartition};
use chaos_kafka::admin::{
    Admin, AdminError, Caller, End, ErrorCode, FetchBounds, FetchFrom, FetchPosition, Traffic,
};
use chaos_kafka::wire::log::{LogError, next_unpacked};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The leader must not wait for data: it would do so for every empty partition.
const FETCH_LIMITS: FetchBounds = FetchBounds {
    partition_bytes: 4 << 20,
    bytes: 4 << 20,
    wait: Duration::ZERO,
};
/// Delay before checking again whether the leader's whole log is committed.
const COMMIT_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
pub(super) enum LogReadError {
    #[error(transparent)]
    Request(#[from] AdminError),
    #[error("the leader rejected the fetch: {0}")]
    Rejected(ErrorCode),
    #[error("{0}")]
    Corrupt(#[from] LogError),
    /// A batch is too large, or the leader returned none although the log continues.
    #[error("the leader returned no records at offset {offset}, below the end offset {end}")]
    NoRecords { offset: i64, end: i64 },
    /// The end of the log is not committed.
    #[error("offsets {from} to {to} are not committed: an in-sync replica is not fetching them")]
    Uncommitted { from: i64, to: i64 },
    #[error("the audit timed out at offset {offset}")]
    TimedOut { offset: i64 },
    #[error(
        "the audit timed out at offset {offset}, because a quota throttled it; raise \
         `audit.within`"
    )]
    Throttled { offset: i64 },
}

impl LogReadError {
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Rejected(code) => !matches!(
                *code,
                ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            ),
            Self::Corrupt(_) => false,
            Self::Request(_)
            | Self::NoRecords { .. }
            | Self::Uncommitted { .. }
            | Self::TimedOut { .. }
            | Self::Throttled { .. } => true,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct ReadTarget {
    pub(super) partition: TopicPartition,
    pub(super) topic: TopicId,
    pub(super) leader_epoch: Option<LeaderEpoch>,
}

#[derive(Debug)]
pub(super) struct LeaderReader {
    caller: Caller,
    clock: Clock,
    deadline: Moment,
    is_throttled: bool,
}

/// The ledger index that logs are compared with, and the shared progress counters.
#[derive(Clone, Debug)]
pub(super) struct CheckContext {
    pub(super) index: Arc<Index>,
    pub(super) progress: Arc<Progress>,
    pub(super) admin: Arc<Admin>,
}

impl CheckContext {
    async fn is_compacted(&self, topic: &TopicName) -> Result<bool, AdminError> {
        const POLICY: &str = "cleanup.policy";
        let configs = self.admin.topic_configs(topic, Some(&[POLICY])).await?;
        Ok(configs
            .get(POLICY)
            .and_then(|policy| policy.value.as_ref())
            .is_some_and(|policy| policy.contains("compact")))
    }
}

impl LeaderReader {
    pub(super) fn new(listener: HostPort, job: &Job, traffic: Traffic, deadline: Moment) -> Self {
        let caller = Caller::new(
            listener,
            job.security.named(CLIENT_ID),
            REQUEST_TIMEOUT,
            job.clock.clone(),
            traffic,
        );
        Self {
            caller,
            clock: job.clock.clone(),
            deadline,
            is_throttled: false,
        }
    }

    /// Reads a log from its start. Returns `None` if it still ends at `known_end`.
    pub(super) async fn read(
        &mut self,
        target: &ReadTarget,
        known_end: Option<i64>,
        context: &CheckContext,
    ) -> Result<Option<PartitionFindings>, LogReadError> {
        if known_end.is_some() && known_end == Some(self.end(End::LogEnd, target).await?) {
            return Ok(None);
        }
        let start = self.end(End::Start, target).await?;
        let mut check = PartitionCheck::new(target.partition.clone(), start)
            .with_topic_id(target.topic)
            .with_shape(&context.index);
        let mut apps = context.index.claims.apps.check(&target.partition, start);
        let mut bytes = 0;
        loop {
            let offset = check.next_offset();
            if self.clock.now() >= self.deadline {
                return Err(if self.is_throttled {
                    LogReadError::Throttled { offset }
                } else {
                    LogReadError::TimedOut { offset }
                });
            }
            let ReadTarget {
                partition,
                topic,
                leader_epoch,
            } = target;
            let from = FetchFrom {
                topic: *topic,
                partition: partition.partition,
                leader_epoch: *leader_epoch,
                offset,
            };
            let position = FetchPosition {
                name: partition.topic.clone(),
                from,
                last_epoch: None,
            };
            let (mut results, throttle) = self
                .caller
                .fetch_at_least(1, &[position], FETCH_LIMITS)
                .await?;
            if !throttle.is_zero() {
                self.is_throttled = true;
                self.clock
                    .sleep_until(Some(self.deadline.min(self.clock.now() + throttle)))
                    .await;
            }
            let Some((fetched, _)) = results.pop() else {
                continue;
            };
            if let Some(code) = fetched.error {
                return Err(LogReadError::Rejected(code));
            }
            let committed = fetched.high_watermark;
            let mut log = fetched.records;
            let mut left = log.len();
            while let Some(batch) = next_unpacked(&mut log)? {
                if batch.next_offset > check.next_offset() {
                    apps.batch(&batch);
                    bytes += (left - log.len()) as u64;
                }
                left = log.len();
                check.batch(&batch, &context.index);
            }
            context.progress.records.fetch_add(
                (check.next_offset() - offset).unsigned_abs(),
                Ordering::Relaxed,
            );
            if check.next_offset() >= committed {
                if self.is_complete(target, check.next_offset()).await? {
                    check.is_compacted =
                        check.has_gaps() && context.is_compacted(&partition.topic).await?;
                    apps.finish(check.is_compacted);
                    let mut findings = check.finish(committed, &context.index, LOST_MAX);
                    findings.partition.bytes = Some(bytes);
                    return Ok(Some(findings));
                }
            } else if check.next_offset() == offset {
                return Err(LogReadError::NoRecords {
                    offset,
                    end: committed,
                });
            }
        }
    }

    /// Whether the log ends at `read_to`. If uncommitted records follow, waits briefly before
    /// returning.
    async fn is_complete(
        &mut self,
        target: &ReadTarget,
        read_to: i64,
    ) -> Result<bool, LogReadError> {
        let end = self.end(End::LogEnd, target).await?;
        if end <= read_to {
            return Ok(true);
        }
        if self.clock.now() + COMMIT_PAUSE >= self.deadline {
            return Err(LogReadError::Uncommitted {
                from: read_to,
                to: end - 1,
            });
        }
        tokio::time::sleep(COMMIT_PAUSE).await;
        Ok(false)
    }

    async fn end(&mut self, end: End, target: &ReadTarget) -> Result<i64, LogReadError> {
        let offsets = self
            .caller
            .ends(end, &[(target.partition.clone(), target.leader_epoch)])
            .await?;
        offsets
            .into_values()
            .next()
            .unwrap_or(Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
            .map_err(LogReadError::Rejected)
    }
}
