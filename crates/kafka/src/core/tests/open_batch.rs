//! An open batch gives the same requests as single appends.

use bytes::Bytes;
use proptest::prelude::*;

use super::lab::{Lab, ms, topic};
use crate::core::accumulator::Append;
use crate::event::RecordTag;
use crate::wire::headers::Headers;

const VALUE_BYTES_MAX: usize = 70;

/// The partition and the values of each batch that was sent, and the number of records that an open
/// batch took.
fn send(
    sizes: &[usize],
    batch_bytes: usize,
    uses_open_batch: bool,
) -> (Vec<(i32, Vec<Bytes>)>, usize) {
    let mut lab = Lab::warmed_up(&[("batch.size", &batch_bytes.to_string())]);
    let name = topic("orders");
    let mut sent = Vec::new();
    let mut taken = 0;
    for burst in sizes.chunks(37) {
        for (mark, size) in (0..).zip(burst) {
            let value = vec![mark as u8; *size];
            let tag = RecordTag {
                mark,
                number: 0,
                sent_at: lab.now,
            };
            if uses_open_batch
                && let Some(mut batch) = lab.core.open_batch(&name, VALUE_BYTES_MAX, lab.now)
                && batch.has_room()
            {
                batch.append(0, &value, tag);
                taken += 1;
            } else {
                let view = lab.core.snapshot().topic(&name).cloned().unwrap();
                lab.core.append(
                    &Append {
                        topic: &name,
                        partition: None,
                        key: None,
                        value: Some(&value),
                        headers: Headers::default(),
                        timestamp_ms: 0,
                        tag,
                    },
                    &view,
                    None,
                    lab.now,
                );
            }
        }
        for _ in 0..40 {
            lab.step();
            while let Some(request) = lab.written.pop_front() {
                if request.api_key == 0 {
                    sent.extend(
                        request
                            .batches()
                            .into_iter()
                            .map(|batch| (batch.partition, batch.values)),
                    );
                }
                lab.respond_ok(&request);
            }
            lab.now = lab.now + ms(1);
        }
    }
    (sent, taken)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn the_batches_and_their_partitions_are_the_same(
        sizes in prop::collection::vec(0..=VALUE_BYTES_MAX, 200), batch_bytes in 400_usize..2_000
    ) {
        let ((expected, _), (sent, taken)) = (
            send(&sizes, batch_bytes, false),
            send(&sizes, batch_bytes, true),
        );
        prop_assert_eq!(
            sent.iter().map(|(_, values)| values.len()).sum::<usize>(),
            sizes.len()
        );
        prop_assert_eq!(sent, expected);
        prop_assert!(taken > 0);
    }
}
