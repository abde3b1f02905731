//! The end offsets and the open transactions of the fake cluster. As in Kafka 4, the first write of
//! a transaction opens it.

use std::collections::BTreeMap;

use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::list_transactions_response::TransactionState;
use kafka_protocol::messages::*;

use chaos_fake_broker::messages::text;

const CONCURRENT_TRANSACTIONS: i16 = 51;
const READ_COMMITTED: i8 = 1;
/// Where a record batch has the number of its records.
const COUNT_POSITION: usize = 57;

/// A topic and the index of a partition.
type Partition = (String, i32);

#[derive(Default)]
pub(super) struct Logs {
    ends: BTreeMap<Partition, i64>,
    /// By transactional ID: the first offset in each partition.
    open: BTreeMap<String, BTreeMap<Partition, i64>>,
}

impl Logs {
    pub(super) fn append(&mut self, request: &ProduceRequest) {
        for topic in &request.topic_data {
            for data in &topic.partition_data {
                let partition = (topic.name.to_string(), data.index);
                let end = self.ends.entry(partition.clone()).or_default();
                if let Some(id) = &request.transactional_id {
                    let first_offsets = self.open.entry(id.to_string()).or_default();
                    first_offsets.entry(partition).or_insert(*end);
                }
                let count = &data.records.as_ref().unwrap()[COUNT_POSITION..][..4];
                *end += i64::from(i32::from_be_bytes(count.try_into().unwrap()));
            }
        }
    }

    /// Writes the markers. Returns whether the transaction was open.
    fn end_transaction(&mut self, id: &str) -> bool {
        let Some(first_offsets) = self.open.remove(id) else {
            return false;
        };
        for partition in first_offsets.into_keys() {
            *self.ends.entry(partition).or_default() += 1;
        }
        true
    }

    /// Like Kafka, it aborts an open transaction, and makes the client try again.
    pub(super) fn init(&mut self, request: &InitProducerIdRequest) -> InitProducerIdResponse {
        if let Some(id) = &request.transactional_id
            && self.end_transaction(id)
        {
            return InitProducerIdResponse::default().with_error_code(CONCURRENT_TRANSACTIONS);
        }
        InitProducerIdResponse::default()
            .with_producer_id(ProducerId(1))
            .with_producer_epoch(0)
    }

    pub(super) fn transactions(&self) -> ListTransactionsResponse {
        let states = self.open.keys().map(|id| {
            TransactionState::default()
                .with_transactional_id(TransactionalId(text(id)))
                .with_transaction_state(text("Ongoing"))
        });
        ListTransactionsResponse::default().with_transaction_states(states.collect())
    }

    fn end(&self, partition: &Partition, isolation_level: i8) -> i64 {
        let first_open = self
            .open
            .values()
            .filter_map(|first_offsets| first_offsets.get(partition))
            .min();
        match first_open {
            Some(offset) if isolation_level == READ_COMMITTED => *offset,
            _ => self.ends.get(partition).copied().unwrap_or(0),
        }
    }

    pub(super) fn offsets(&self, request: ListOffsetsRequest) -> ListOffsetsResponse {
        let mut response = ListOffsetsResponse::default();
        for topic in request.topics {
            let mut partitions = Vec::new();
            for requested in &topic.partitions {
                let partition = (topic.name.to_string(), requested.partition_index);
                partitions.push(
                    ListOffsetsPartitionResponse::default()
                        .with_partition_index(requested.partition_index)
                        .with_offset(self.end(&partition, request.isolation_level)),
                );
            }
            response.topics.push(
                ListOffsetsTopicResponse::default()
                    .with_name(topic.name)
                    .with_partitions(partitions),
            );
        }
        response
    }
}
