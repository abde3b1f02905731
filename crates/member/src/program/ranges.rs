//! Conversions between librdkafka's records and lists and the protocol's ranges and positions.
//! Pure.

use std::collections::BTreeMap;

use rdkafka::error::KafkaResult;
use rdkafka::message::Headers;
use rdkafka::topic_partition_list::TopicPartitionListElem;
use rdkafka::{Message, Offset, TopicPartitionList};

use crate::protocol::{Consumed, Position};
use chaos_common::ids::{PartitionIndex, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_load::payload;

/// Scheduled send times this close are reported as one, which keeps lines short at high rates.
const DUE_RESOLUTION_US: u64 = 250;

/// The next offset to read, by partition.
pub(super) type Offsets = BTreeMap<TopicPartition, i64>;

pub(super) fn ranges<M: Message>(records: &[M]) -> Vec<Consumed> {
    let follows = |previous: &M, next: &M| {
        previous.offset() + 1 == next.offset()
            && previous.partition() == next.partition()
            && previous.topic() == next.topic()
    };
    let range = |run: &[M]| {
        let first = &run[0];
        let last = &run[run.len() - 1];
        let mut bytes = 0;
        let mut due_us = Vec::<(i64, u32)>::new();
        for record in run {
            let value = record.payload().unwrap_or_default();
            bytes += value.len() as u64;
            let headers = record
                .headers()
                .into_iter()
                .flat_map(Headers::iter)
                .map(|header| (header.key, header.value));
            match (payload::due_us(value, headers), due_us.last_mut()) {
                (Some(us), Some((shared_us, count)))
                    if us.abs_diff(*shared_us) <= DUE_RESOLUTION_US =>
                {
                    *count += 1;
                }
                (us, _) => due_us.extend(us.map(|us| (us, 1))),
            }
        }
        let fingerprints = Some(
            [first, last].map(|record| payload::fingerprint(record.payload().unwrap_or_default())),
        );
        let topic = first.topic().into();
        let partition = PartitionIndex(first.partition());
        Consumed {
            topic,
            partition,
            min_offset: first.offset(),
            max_offset: last.offset(),
            bytes,
            fingerprints,
            due_us,
        }
    };
    records.chunk_by(follows).map(range).collect()
}

pub(super) fn next_offsets(ranges: &[Consumed]) -> Offsets {
    ranges
        .iter()
        .map(|range| (range.name(), range.max_offset + 1))
        .collect_tree()
}

pub(super) fn first_offsets(ranges: &[Consumed]) -> Offsets {
    ranges
        .iter()
        .rev()
        .map(|range| (range.name(), range.min_offset))
        .collect_tree()
}

pub(super) fn list(offsets: &Offsets) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::with_capacity(offsets.len());
    for (TopicPartition { topic, partition }, offset) in offsets {
        list.add_partition(topic.as_str(), partition.0)
            .set_offset(Offset::Offset(*offset))?;
    }
    Ok(list)
}

pub(super) fn partition(entry: &TopicPartitionListElem<'_>) -> TopicPartition {
    TopicPartition {
        topic: entry.topic().into(),
        partition: PartitionIndex(entry.partition()),
    }
}

pub(super) fn positions(list: &TopicPartitionList) -> Vec<Position> {
    let position = |entry| {
        Some(Position {
            partition: partition(entry),
            offset: entry.offset().to_raw().filter(|offset| *offset >= 0)?,
        })
    };
    list.elements().iter().filter_map(position).collect()
}

#[cfg(test)]
mod tests {
    use rdkafka::Timestamp;
    use rdkafka::message::OwnedMessage;

    use super::*;
    use chaos_common::ids::ProducerIndex;

    #[test]
    fn a_range_ends_at_a_gap_or_another_partition() {
        let mut values = payload::Payload::new(40, "g", ProducerIndex(0), 1);
        let records = [
            ("a", 0, 5, 0),
            ("a", 0, 6, 250),
            ("a", 0, 7, 251),
            ("a", 0, 9, 0),
            ("a", 1, 10, 0),
            ("b", 1, 11, 0),
        ];
        let found = ranges(&records.map(|(topic, partition, offset, due_us)| {
            let value = Some(values.write(0, due_us).to_vec());
            OwnedMessage::new(
                value,
                None,
                topic.to_owned(),
                Timestamp::NotAvailable,
                partition,
                offset,
                None,
            )
        }));
        assert_eq!(
            found
                .iter()
                .map(|range| (range.min_offset, range.max_offset))
                .collect::<Vec<_>>(),
            [(5, 7), (9, 9), (10, 10), (11, 11)]
        );
        assert_eq!(
            (found[0].bytes, &found[0].due_us[..]),
            (120, &[(0, 2), (251, 1)][..])
        );
        assert_eq!(
            next_offsets(&found).into_values().collect::<Vec<_>>(),
            [10, 11, 12]
        );
    }
}
