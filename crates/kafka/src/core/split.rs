//! Splits a batch that a broker rejects as too large.
//!
//! Java's counterparts: `ProducerBatch.split`, `RecordAccumulator.splitAndReenqueue`. The parts
//! keep the record order and the batch's creation time, start with zero attempts, take over its
//! sequence numbers and reserve no `buffer.memory`. They are sized before compression, as in Java
//! after it resets its estimated ratio.

use crate::core::batch::{Batch, BatchSize};
use crate::core::client::ProducerCore;
use crate::wire::batch::{Packing, single_record_bytes_max};
use crate::wire::log::{RecordEntry, next_unpacked};

impl ProducerCore {
    /// Replaces a closed batch with its parts at the front of its queue. Returns false, without
    /// splitting, if its records cannot be decoded.
    pub(super) fn split_and_reenqueue(&mut self, batch: &Batch) -> bool {
        let packing = self.accumulator.packing_after_split(batch);
        let Some(mut parts) = parts_of(batch, self.config.batch_bytes, packing) else {
            return false;
        };
        self.output.memory_granted |= self.accumulator.memory.give_back(batch.reserved_bytes);
        if let Some(ticket) = batch.ticket {
            let counts: Vec<usize> = parts.iter().map(|part| part.tags.len()).collect();
            let tickets = self
                .accumulator
                .queue_of(batch)
                .1
                .sequences
                .split(ticket, &counts);
            for (part, ticket) in parts.iter_mut().zip(tickets) {
                part.ticket = Some(ticket);
            }
        }
        for part in parts.into_iter().rev() {
            self.accumulator.put_back(part);
        }
        true
    }
}

/// Splits a closed batch into parts of up to `batch_bytes`. A batch that is already a part is
/// halved by size, or by record count if that does not divide it, so that splitting terminates
/// (Java would resend it forever).
fn parts_of(batch: &Batch, batch_bytes: usize, packing: Option<Packing>) -> Option<Vec<Batch>> {
    let written = next_unpacked(&mut batch.content()).ok()??;
    let records = written
        .entries()
        .collect::<Result<Vec<_>, _>>()
        .ok()
        .filter(|records| records.len() == batch.tags.len())?;
    let target_bytes = if batch.is_part {
        records
            .iter()
            .map(record_bytes_max)
            .max()?
            .max(batch.bytes() / 2)
    } else {
        batch_bytes
    };
    let parts = divide(batch, &records, target_bytes, records.len(), packing);
    let is_divided = parts.len() > 1 || !batch.is_part;
    Some(if is_divided {
        parts
    } else {
        divide(
            batch,
            &records,
            target_bytes,
            records.len().div_ceil(2),
            packing,
        )
    })
}

fn divide(
    batch: &Batch,
    records: &[RecordEntry<'_>],
    target_bytes: usize,
    records_max: usize,
    packing: Option<Packing>,
) -> Vec<Batch> {
    let mut parts: Vec<Batch> = Vec::new();
    for (record, tag) in records.iter().zip(&batch.tags) {
        let append = |part: &mut Batch| {
            part.try_append(
                record.record.timestamp_ms,
                record.record.key,
                record.record.value,
                record.headers,
                *tag,
            )
        };
        if !parts
            .last_mut()
            .filter(|part| part.tags.len() < records_max)
            .is_some_and(append)
        {
            let mut part = part_of(batch, target_bytes.max(record_bytes_max(record)));
            if let Some(packing) = packing {
                part.pack_with(packing);
            }
            append(&mut part);
            parts.push(part);
        }
    }
    // The parts take over assigned sequence numbers, so no record may be appended to them.
    for part in &mut parts {
        part.close(None);
    }
    parts
}

/// The maximum size of a batch that holds only this record.
fn record_bytes_max(entry: &RecordEntry<'_>) -> usize {
    single_record_bytes_max(entry.record.key, entry.record.value, entry.headers)
}

fn part_of(batch: &Batch, limit_bytes: usize) -> Batch {
    let mut part = Batch::new(
        batch.topic.clone(),
        batch.partition,
        limit_bytes,
        BatchSize::default(),
        0,
        batch.created_at,
    );
    part.is_part = true;
    part.sends = batch.sends;
    part.may_be_written = batch.may_be_written;
    part
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::RecordTag;
    use crate::wire::batch::single_record_bytes_max;
    use crate::wire::compression::Codec;
    use crate::wire::headers::Headers;
    use crate::wire::records::records_of;
    use chaos_common::clock::Moment;
    use chaos_common::ids::{PartitionIndex, TopicName};
    use proptest::prelude::*;

    fn batch_of(sizes: &[usize]) -> Batch {
        let mut batch = Batch::new(
            TopicName::from("orders"),
            PartitionIndex(3),
            usize::MAX,
            BatchSize::default(),
            0,
            Moment(40),
        );
        for (mark, size) in (0..).zip(sizes) {
            assert!(batch.try_append(
                1_000,
                Some(b"key"),
                Some(&vec![7; *size]),
                Headers::default(),
                RecordTag {
                    mark,
                    number: mark,
                    sent_at: Moment(mark)
                }
            ));
        }
        batch.close(None);
        batch
    }

    proptest! {
        #[test]
        fn parts_hold_all_records_in_order_and_keep_the_size(
            sizes in prop::collection::vec(0_usize..400, 2..40), batch_bytes in 1_usize..3_000
        ) {
            let batch = batch_of(&sizes);
            let parts = parts_of(&batch, batch_bytes, None).unwrap();
            let tags: Vec<RecordTag> = parts.iter().flat_map(|part| part.tags.clone()).collect();
            prop_assert_eq!(&tags, &batch.tags);
            let all = |parts: &[Batch]| {
                parts
                    .iter()
                    .flat_map(|part| records_of(part.content()).unwrap())
                    .collect::<Vec<_>>()
            };
            prop_assert_eq!(all(&parts), all(std::slice::from_ref(&batch)));
            for part in &parts {
                prop_assert!(
                    part.tags.len() == 1
                        || part.bytes()
                            <= batch_bytes.max(single_record_bytes_max(
                                Some(b"key"),
                                Some(&[7; 400]),
                                Headers::default()
                            ))
                );
                prop_assert!(part.is_full() && part.is_part && part.created_at == batch.created_at);
            }
        }

        #[test]
        fn a_compressed_batch_is_divided_into_compressed_parts(
            sizes in prop::collection::vec(0_usize..400, 2..40), batch_bytes in 1_usize..3_000
        ) {
            let packing = Packing {
                codec: Codec::Snappy,
                expected_ratio: 1.0,
            };
            let mut batch = Batch::new(
                TopicName::from("orders"),
                PartitionIndex(3),
                usize::MAX,
                BatchSize::default(),
                0,
                Moment(40),
            );
            batch.pack_with(packing);
            for (mark, size) in (0..).zip(&sizes) {
                let tag = RecordTag {
                    mark,
                    number: mark,
                    sent_at: Moment(mark),
                };
                prop_assert!(batch.try_append(
                    1_000,
                    None,
                    Some(&vec![7; *size]),
                    Headers::default(),
                    tag
                ));
            }
            batch.close(None);
            let parts = parts_of(&batch, batch_bytes, Some(packing)).unwrap();
            let read: Vec<usize> = parts
                .iter()
                .flat_map(|part| records_of(part.content()).unwrap())
                .map(|record| record.value.len())
                .collect();
            prop_assert_eq!(read, sizes);
            prop_assert!(
                parts.iter().all(|part| part.content()[22] == 2),
                "the codec's number"
            );
        }

        #[test]
        fn repeated_splitting_ends_with_single_records(
            sizes in prop::collection::vec(0_usize..400, 2..40)
        ) {
            let mut left = vec![batch_of(&sizes)];
            for _ in 0..20 {
                let is_alone = |batch: &Batch| batch.tags.len() == 1;
                left = left
                    .into_iter()
                    .flat_map(|batch| {
                        if is_alone(&batch) {
                            vec![batch]
                        } else {
                            parts_of(&batch, 4_000, None).unwrap()
                        }
                    })
                    .collect();
            }
            prop_assert_eq!(left.len(), sizes.len());
        }
    }
}
