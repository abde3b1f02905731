//! Writes the records of the `poison` and `resend` steps. A batch is sent once, so a lost response
//! cannot duplicate it.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

use super::describe::wire_name;
use super::{Admin, AdminError, Caller, End, ErrorCode, FetchBounds, FetchFrom, FetchPosition};
use crate::wire::batch::BatchBuilder;
use crate::wire::headers::{HeaderBuffer, Headers};
use crate::wire::log::next_unpacked;
use crate::wire::produce_request::FIRST_PRODUCE_VERSION_WITH_TOPIC_IDS;
use crate::wire::step_marker::{STEP_HEADER, StepMarker};
use chaos_common::ids::{HostPort, TopicId, TopicPartition};

/// Half of what a broker accepts by default.
const BATCH_BYTES: usize = 512 << 10;
const FETCH_LIMITS: FetchBounds = FetchBounds {
    partition_bytes: 4 << 20,
    bytes: 4 << 20,
    wait: Duration::ZERO,
};

/// How long a leader waits for its followers; below the admin client's timeout.
const TIMEOUT_MS: i32 = 4_000;

#[derive(Clone, Debug)]
pub struct LedPartition {
    pub partition: TopicPartition,
    pub topic_id: TopicId,
    pub leader: HostPort,
}

#[derive(Debug, Default)]
pub struct MarkedBatches {
    builders: Vec<BatchBuilder>,
    pub records: u64,
}

impl MarkedBatches {
    fn push(
        &mut self,
        mark: StepMarker,
        unix_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        original: Headers<'_>,
    ) {
        let mut headers = HeaderBuffer::default();
        headers.begin(original.iter().count() + 1);
        for (name, value) in original.iter() {
            headers.push(name, value);
        }
        headers.push(STEP_HEADER.as_bytes(), Some(mark.value()));
        let append =
            |batch: &mut BatchBuilder| batch.try_append(unix_ms, key, value, headers.headers());
        if !self.builders.last_mut().is_some_and(append) {
            let mut batch = BatchBuilder::new(BATCH_BYTES, 0);
            append(&mut batch);
            self.builders.push(batch);
        }
        self.records += 1;
    }

    pub fn finish(self) -> Vec<Bytes> {
        self.builders
            .into_iter()
            .map(|batch| batch.finish(None))
            .collect()
    }
}

impl Admin {
    fn unix_ms(&self) -> i64 {
        self.clock.unix_us_of(self.clock.now()) / 1_000
    }

    /// `None` is a tombstone.
    pub fn poison(&self, value: Option<&[u8]>) -> MarkedBatches {
        let mut batches = MarkedBatches::default();
        batches.push(
            StepMarker::Poison,
            self.unix_ms(),
            None,
            value,
            Headers::default(),
        );
        batches
    }

    /// Copies of the records at the partition's last offsets. Those of steps, and those of
    /// transactions, which may be aborted, are left out.
    pub async fn copies(
        &self,
        LedPartition {
            partition,
            topic_id,
            leader,
        }: &LedPartition,
        offsets: i64,
    ) -> Result<MarkedBatches, AdminError> {
        let mut caller = Caller::new(
            leader.clone(),
            self.identity.clone(),
            self.call_timeout,
            self.clock.clone(),
            self.traffic.clone(),
        );
        let end = caller.end_of(End::HighWatermark, partition).await?;
        let mut offset = caller
            .end_of(End::Start, partition)
            .await?
            .max(end - offsets);
        let mut copies = MarkedBatches::default();
        let unreadable = || AdminError::Incomplete {
            asked: "Fetch",
            missing: "readable batch",
        };
        while offset < end {
            let from = FetchFrom {
                topic: *topic_id,
                partition: partition.partition,
                leader_epoch: None,
                offset,
            };
            let mut log = caller
                .fetch_one(
                    &FetchPosition {
                        name: partition.topic.clone(),
                        from,
                        last_epoch: None,
                    },
                    FETCH_LIMITS,
                    false,
                )
                .await?
                .log;
            while let Some(batch) = next_unpacked(&mut log).map_err(|_| unreadable())? {
                if batch.txn_producer_id.is_none() {
                    for entry in batch.entries() {
                        let entry = entry.map_err(|_| unreadable())?;
                        if (offset..end).contains(&entry.record.offset)
                            && StepMarker::of(entry.headers).is_none()
                        {
                            copies.push(
                                StepMarker::Resent,
                                self.unix_ms(),
                                entry.record.key,
                                entry.record.value,
                                entry.headers,
                            );
                        }
                    }
                }
                offset = offset.max(batch.next_offset);
            }
            if offset == from.offset {
                return Err(unreadable());
            }
        }
        Ok(copies)
    }

    /// Returns the offset of the batch, once every in-sync replica has it.
    pub async fn produce(
        &self,
        LedPartition {
            partition,
            topic_id,
            leader,
        }: &LedPartition,
        batch: &Bytes,
    ) -> Result<i64, AdminError> {
        let request = |version| {
            let data = PartitionProduceData::default()
                .with_index(partition.partition.0)
                .with_records(Some(batch.clone()));
            let topic = TopicProduceData::default().with_partition_data(vec![data]);
            let topic = match version {
                FIRST_PRODUCE_VERSION_WITH_TOPIC_IDS.. => topic.with_topic_id(topic_id.0),
                _ => topic.with_name(wire_name(&partition.topic)),
            };
            ProduceRequest::default()
                .with_acks(-1)
                .with_timeout_ms(TIMEOUT_MS)
                .with_topic_data(vec![topic])
        };
        let response = self.send_fresh(leader, request).await?;
        let result = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses)
            .next();
        let result = result.ok_or(AdminError::Incomplete {
            asked: "Produce",
            missing: "partition",
        })?;
        let rejected = |code| {
            Err(AdminError::Refused {
                asked: "Produce",
                code,
                message: None,
            })
        };
        ErrorCode::from_wire(result.error_code).map_or(Ok(result.base_offset), rejected)
    }
}
