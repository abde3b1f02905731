//! Reads a topic as a `read_committed` consumer does, one partition after the other, holding one
//! response at a time.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use rustc_hash::{FxHashMap, FxHashSet};

use super::reader::CLIENT_ID;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, TopicPartition};
use chaos_kafka::admin::{
    Admin, Caller, End, ErrorCode, FetchBounds, FetchFrom, FetchPosition, FetchedBatches,
    NO_TOPIC_ID, Security, TopicView, Traffic,
};
use chaos_kafka::wire::log::{LogBatch, LogError, RecordEntry, next_unpacked};

const FETCH_LIMITS: FetchBounds = FetchBounds {
    partition_bytes: 4 << 20,
    bytes: 4 << 20,
    wait: Duration::from_millis(100),
};
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// Receives each committed record, and may end the read.
pub type Visit<'a> = dyn FnMut(&TopicPartition, &RecordEntry<'_>) -> ControlFlow<()> + Send + 'a;

#[derive(Clone, Debug)]
pub struct CommittedReader {
    pub clock: Clock,
    pub security: Security,
    pub brokers: BTreeMap<BrokerId, HostPort>,
    /// How long a read may go without progress.
    pub stall_timeout: Duration,
}

/// How much of a topic's history was available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    Complete,
    /// Retention, compaction or DeleteRecords has removed records.
    Trimmed,
    NoTopic,
}

struct ReadCursor {
    partition: TopicPartition,
    /// `None` before the log's start is known.
    next_offset: Option<i64>,
    is_trimmed: bool,
    is_cancelled: bool,
    /// The offsets behind an open transaction. `None`: those are an error.
    hidden: Option<Range<i64>>,
}

/// The base offsets of transactional batches.
#[derive(Default)]
struct Transactions {
    /// By producer ID.
    open: FxHashMap<i64, Vec<i64>>,
    aborted: FxHashSet<i64>,
}

impl Transactions {
    fn note(&mut self, batch: &LogBatch) {
        let Some(producer) = batch.txn_producer_id else {
            return;
        };
        if !batch.is_control {
            return self
                .open
                .entry(producer)
                .or_default()
                .push(batch.base_offset);
        }
        let ended = self.open.remove(&producer).unwrap_or_default();
        if batch
            .records()
            .flatten()
            .any(|marker| marker.commits() == Some(false))
        {
            self.aborted.extend(ended);
        }
    }
}

impl CommittedReader {
    /// Returns the reason as an error if the topic cannot be read to its end.
    pub async fn read(&self, topic: &TopicName, visit: &mut Visit<'_>) -> Result<Extent, String> {
        self.read_with_hidden(topic, visit, None).await
    }

    /// `hidden` receives the records behind an open transaction, except aborted ones. Without it,
    /// the read waits for the transaction.
    pub async fn read_with_hidden(
        &self,
        topic: &TopicName,
        visit: &mut Visit<'_>,
        mut hidden: Option<&mut Visit<'_>>,
    ) -> Result<Extent, String> {
        let admin = self.admin();
        let Some(view) = describe(&admin, topic)
            .await
            .map_err(|why| format!("{topic} could not be read: {why}"))?
        else {
            return Ok(Extent::NoTopic);
        };
        let mut extent = Extent::Complete;
        for index in 0..view.partitions.len() as i32 {
            let partition = TopicPartition {
                topic: topic.clone(),
                partition: PartitionIndex(index),
            };
            let mut cursor = ReadCursor {
                partition,
                next_offset: None,
                is_trimmed: false,
                is_cancelled: false,
                hidden: hidden.is_some().then_some(0..0),
            };
            self.read_with_retries(&admin, &mut cursor, visit).await?;
            if let Some((offsets, visit)) = cursor
                .hidden
                .take()
                .filter(|offsets| !offsets.is_empty())
                .zip(hidden.as_mut())
            {
                self.read_hidden(&admin, &cursor.partition, offsets, visit)
                    .await
                    .map_err(|why| format!("{} could not be read: {why}", cursor.partition))?;
            }
            if cursor.is_trimmed {
                extent = Extent::Trimmed;
            }
            if cursor.is_cancelled {
                break;
            }
        }
        Ok(extent)
    }

    /// Reads one partition from this offset on.
    pub async fn read_from(
        &self,
        partition: &TopicPartition,
        offset: i64,
        visit: &mut Visit<'_>,
    ) -> Result<(), String> {
        let mut cursor = ReadCursor {
            partition: partition.clone(),
            next_offset: Some(offset),
            is_trimmed: false,
            is_cancelled: false,
            hidden: Some(0..0),
        };
        self.read_with_retries(&self.admin(), &mut cursor, visit)
            .await
    }

    fn admin(&self) -> Admin {
        let admin = Admin::new(
            self.brokers.values().cloned().collect(),
            self.security.named(CLIENT_ID),
            self.clock.clone(),
        );
        admin.with_retry_timeout(self.stall_timeout)
    }

    async fn read_with_retries(
        &self,
        admin: &Admin,
        cursor: &mut ReadCursor,
        visit: &mut Visit<'_>,
    ) -> Result<(), String> {
        let mut reached = cursor.next_offset;
        let mut advanced_at = self.clock.now();
        while let Err(why) = self.read_from_leader(admin, cursor, visit).await {
            if std::mem::replace(&mut reached, cursor.next_offset) != cursor.next_offset {
                advanced_at = self.clock.now();
            } else if self.clock.now().since(advanced_at) > self.stall_timeout {
                return Err(format!("{} could not be read: {why}", cursor.partition));
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Ok(())
    }

    /// A connection to the leader, and a position at offset 0.
    async fn leader_of(
        &self,
        admin: &Admin,
        topic_partition: &TopicPartition,
    ) -> Result<(Caller, FetchPosition), String> {
        let TopicPartition {
            topic: name,
            partition,
        } = topic_partition.clone();
        let view = describe(admin, &name)
            .await?
            .ok_or("its topic was deleted")?;
        let led = view
            .partition(partition)
            .and_then(|state| Some((self.brokers.get(&state.leader?)?, state.leader_epoch)));
        let (leader, leader_epoch) = led.ok_or("it has no leader")?;
        let caller = Caller::new(
            leader.clone(),
            self.security.named(CLIENT_ID),
            REQUEST_TIMEOUT,
            self.clock.clone(),
            Traffic::default(),
        );
        let from = FetchFrom {
            topic: view.id.unwrap_or(NO_TOPIC_ID),
            partition,
            leader_epoch,
            offset: 0,
        };
        Ok((
            caller,
            FetchPosition {
                name,
                from,
                last_epoch: None,
            },
        ))
    }

    /// A broker lists aborted transactions only up to the last stable offset, so a first pass finds
    /// them from their markers.
    async fn read_hidden(
        &self,
        admin: &Admin,
        topic_partition: &TopicPartition,
        offsets: Range<i64>,
        visit: &mut Visit<'_>,
    ) -> Result<(), String> {
        let (mut caller, mut position) = self.leader_of(admin, topic_partition).await?;
        let mut transactions = Transactions::default();
        for is_first_pass in [true, false] {
            position.from.offset = offsets.start;
            while position.from.offset < offsets.end {
                let before = position.from.offset;
                let mut log = caller
                    .fetch_one(&position, FETCH_LIMITS, false)
                    .await
                    .map_err(|error| error.to_string())?
                    .log;
                while let Some(batch) =
                    next_unpacked(&mut log).map_err(|error| error.to_string())?
                {
                    position.from.offset = batch.next_offset;
                    if is_first_pass {
                        transactions.note(&batch);
                    } else if !batch.is_control
                        && !transactions.aborted.contains(&batch.base_offset)
                    {
                        for entry in batch.entries().flatten() {
                            let _ = visit(topic_partition, &entry);
                        }
                    }
                }
                if position.from.offset <= before {
                    return Err(format!(
                        "its leader returned no records from offset {before} on"
                    ));
                }
            }
        }
        Ok(())
    }

    async fn read_from_leader(
        &self,
        admin: &Admin,
        cursor: &mut ReadCursor,
        visit: &mut Visit<'_>,
    ) -> Result<(), String> {
        let (mut caller, mut position) = self.leader_of(admin, &cursor.partition).await?;
        let start = caller
            .end_of(End::Start, &cursor.partition)
            .await
            .map_err(|error| error.to_string())?;
        cursor.is_trimmed |= start > cursor.next_offset.unwrap_or(0);
        let mut offset = start.max(cursor.next_offset.unwrap_or(0));
        // Fix the end offset now, so that another writer cannot prolong the read. A new leader
        // rejects this request until its high watermark is current.
        let end = caller
            .end_of(End::HighWatermark, &cursor.partition)
            .await
            .map_err(|error| error.to_string())?;
        while offset < end && !cursor.is_cancelled {
            position.from.offset = offset;
            let fetched = caller.fetch_one(&position, FETCH_LIMITS, true).await;
            let taken = cursor.take(
                fetched.map_err(|error| error.to_string())?,
                &mut offset,
                visit,
            );
            cursor.next_offset = Some(offset);
            taken.map_err(|error| error.to_string())?;
            if offset == position.from.offset && !cursor.is_cancelled {
                *cursor.hidden.as_mut().ok_or_else(|| {
                    format!("an open transaction hides the offsets from {offset} on")
                })? = offset..end;
                break;
            }
        }
        Ok(())
    }
}

/// `None`: the topic does not exist.
async fn describe(admin: &Admin, topic: &TopicName) -> Result<Option<TopicView>, String> {
    let view = admin
        .metadata(Some(std::slice::from_ref(topic)))
        .await
        .map_err(|error| error.to_string())?;
    let view = view
        .topics
        .into_iter()
        .find(|view| view.name == *topic)
        .ok_or("it is missing from the Metadata response")?;
    match view.error {
        None => Ok(Some(view)),
        Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
        Some(code) => Err(format!("the Metadata request failed with {code}")),
    }
}

impl ReadCursor {
    /// Visits the committed records of a response, and moves `offset` past all that it has seen.
    fn take(
        &mut self,
        FetchedBatches {
            mut log,
            mut aborted,
        }: FetchedBatches,
        offset: &mut i64,
        visit: &mut Visit<'_>,
    ) -> Result<(), LogError> {
        aborted.sort_unstable_by(|first, other| other.cmp(first));
        let mut aborting = FxHashSet::default();
        while let Some(batch) = next_unpacked(&mut log)? {
            aborting.extend(
                std::iter::from_fn(|| {
                    aborted.pop_if(|(first_offset, _)| *first_offset < batch.next_offset)
                })
                .map(|(_, id)| id),
            );
            let is_visible = !batch.is_control
                && batch
                    .txn_producer_id
                    .is_none_or(|producer| !aborting.contains(&producer));
            for entry in batch.entries() {
                let entry = entry?;
                if batch.is_control
                    && entry.record.commits() == Some(false)
                    && let Some(producer) = &batch.txn_producer_id
                {
                    aborting.remove(producer);
                }
                if entry.record.offset >= *offset {
                    self.is_trimmed |= entry.record.offset > *offset;
                    *offset = entry.record.offset + 1;
                    if is_visible && visit(&self.partition, &entry).is_break() {
                        self.is_cancelled = true;
                        return Ok(());
                    }
                }
            }
            self.is_trimmed |= batch.next_offset > *offset;
            *offset = batch.next_offset.max(*offset);
        }
        Ok(())
    }
}
