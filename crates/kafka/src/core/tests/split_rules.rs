//! Splitting batches that a broker rejects as too large.

use super::lab::{Lab, SentRequest, ms};
use crate::event::{ClientEvent, Outcome};

const TOO_LARGE: i16 = 10;

/// Queues records of 1000 bytes in one batch, and returns its request.
fn send_batch(lab: &mut Lab, marks: std::ops::RangeInclusive<u64>) -> SentRequest {
    for mark in marks {
        lab.append_value(0, mark, &[u8::try_from(mark).unwrap(); 1_000]);
    }
    lab.run_silent(ms(6));
    let mut written = lab.take_written(0);
    assert_eq!(written.len(), 1);
    written.remove(0)
}

fn first_bytes(written: &SentRequest) -> Vec<u8> {
    written
        .batches()
        .iter()
        .flat_map(|batch| batch.values.iter().map(|value| value[0]))
        .collect()
}

#[test]
fn an_oversized_batch_is_split_and_keeps_its_sequence_numbers() {
    for idempotence in ["true", "false"] {
        let mut lab = Lab::warmed_up(&[("enable.idempotence", idempotence)]);
        let free_bytes = lab.core.memory_bytes().1;
        let written = send_batch(&mut lab, 1..=8);
        // The first split uses `batch.size`, which this batch is within. It is resent whole and
        // halved the second time.
        lab.respond_produce(&written, TOO_LARGE);
        lab.run_silent(ms(1));
        let whole = lab.take_written(0).remove(0);
        assert_eq!(first_bytes(&whole), [1, 2, 3, 4, 5, 6, 7, 8]);
        lab.respond_produce(&whole, TOO_LARGE);
        let mut parts = Vec::new();
        for _ in 0..4 {
            lab.run_silent(ms(1));
            for part in lab.take_written(0) {
                lab.respond_ok(&part);
                parts.push((first_bytes(&part), part.numbers()[0].2));
            }
        }
        let bases = if idempotence == "true" {
            [1, 4, 7]
        } else {
            [-1; 3]
        };
        assert_eq!(
            parts,
            [
                (vec![1, 2, 3], bases[0]),
                (vec![4, 5, 6], bases[1]),
                (vec![7, 8], bases[2])
            ]
        );
        lab.run(ms(10));
        let outcomes = lab.take_outcomes();
        assert_eq!(
            outcomes.iter().map(|(mark, _)| *mark).collect::<Vec<_>>(),
            [1, 2, 3, 4, 5, 6, 7, 8]
        );
        assert!(
            outcomes
                .iter()
                .all(|(_, outcome)| matches!(outcome, Outcome::Ok { .. }))
        );
        assert_eq!(lab.core.memory_bytes().1, free_bytes);
        assert!(lab.events.iter().any(|event| matches!(
            event,
            ClientEvent::BatchError {
                retried: true,
                records: 8,
                ..
            }
        )));
    }
}

#[test]
fn a_single_oversized_record_fails_and_later_ones_are_sent() {
    let mut lab = Lab::warmed_up(&[]);
    let written = send_batch(&mut lab, 1..=1);
    lab.respond_produce(&written, TOO_LARGE);
    lab.run_silent(ms(1));
    let outcomes = lab.take_outcomes();
    assert!(
        matches!(
            &outcomes[..],
            [(1, Outcome::Failed(failure))] if failure.kind == "RecordTooLargeException"
        ),
        "{outcomes:?}"
    );
    assert_eq!(
        send_batch(&mut lab, 2..=2).numbers(),
        [(0, 1, 0, 1)],
        "its number is missing: the epoch rises"
    );
}

#[test]
fn new_records_queue_behind_the_parts() {
    let mut lab = Lab::warmed_up(&[("max.in.flight.requests.per.connection", "1")]);
    let written = send_batch(&mut lab, 1..=6);
    lab.append_value(0, 7, &[7; 1_000]);
    for _ in 0..2 {
        lab.run_silent(ms(1));
        let again = lab.take_written(0).pop().unwrap_or_else(|| written.clone());
        lab.respond_produce(&again, TOO_LARGE);
    }
    let mut seen = Vec::new();
    for _ in 0..20 {
        lab.run_silent(ms(1));
        for part in lab.take_written(0) {
            seen.extend(first_bytes(&part));
            lab.respond_ok(&part);
        }
    }
    assert_eq!(seen, [1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn parts_of_a_batch_split_after_a_disconnect_are_indeterminate() {
    let mut lab = Lab::warmed_up(&[]);
    send_batch(&mut lab, 1..=2);
    lab.disconnect(1);
    for code in [TOO_LARGE, TOO_LARGE, 87, 87] {
        for _ in 0..200 {
            lab.tick_serving_metadata();
            if let Some(written) = lab.take_written(0).first() {
                lab.respond_produce(written, code);
                break;
            }
        }
    }
    lab.run(ms(500));
    let outcomes = lab.take_outcomes();
    assert_eq!(outcomes.len(), 2);
    assert!(
        outcomes
            .iter()
            .all(|(_, outcome)| matches!(outcome, Outcome::Indeterminate(_))),
        "{outcomes:?}"
    );
}
