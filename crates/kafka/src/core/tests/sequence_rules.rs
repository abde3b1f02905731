//! Sequence numbers on the wire: how they advance, how failures affect them and which batches they
//! block.

use super::lab::{Lab, SentRequest, cluster_metadata, ms, partition, topic_metadata};
use crate::event::{ClientEvent, Outcome};
use chaos_common::ids::BrokerId;

const PRODUCE: i16 = 0;
const NO_LINGER: [(&str, &str); 1] = [("linger.ms", "0")];
const SHORT_TIMEOUTS: [(&str, &str); 3] = [
    ("linger.ms", "0"),
    ("request.timeout.ms", "3000"),
    ("delivery.timeout.ms", "3000"),
];

fn next_written(lab: &mut Lab) -> Vec<SentRequest> {
    for _ in 0..2_000 {
        lab.tick_serving_metadata();
        let written = lab.take_written(PRODUCE);
        if !written.is_empty() {
            return written;
        }
    }
    panic!("nothing is written")
}

fn next_numbers(lab: &mut Lab) -> Vec<(i32, i16, i32, usize)> {
    next_written(lab)
        .iter()
        .flat_map(SentRequest::numbers)
        .collect()
}

fn bumps(lab: &Lab) -> Vec<i16> {
    lab.select_events(|event| match event {
        ClientEvent::ProducerEpochBumped { producer } => Some(producer.epoch),
        _ => None,
    })
}

fn marks(lab: &mut Lab) -> Vec<u64> {
    lab.take_outcomes()
        .into_iter()
        .map(|(mark, _)| mark)
        .collect()
}

#[test]
fn each_partition_counts_its_own_records() {
    let mut lab = Lab::warmed_up(&NO_LINGER);
    lab.append(0, 1);
    lab.append(0, 2);
    lab.append(1, 3);
    lab.run_silent(ms(1));
    let mut numbers: Vec<_> = lab
        .take_written(PRODUCE)
        .iter()
        .flat_map(SentRequest::numbers)
        .collect();
    numbers.sort_unstable();
    assert_eq!(
        numbers,
        [(0, 0, 1, 2), (1, 0, 1, 1)],
        "behind one record each"
    );
    assert_eq!(
        lab.send_record(0, 4).numbers(),
        [(0, 0, 3, 1)],
        "while the others are in flight"
    );
}

#[test]
fn retries_keep_their_sequence_and_are_sent_one_at_a_time() {
    let mut lab = Lab::warmed_up(&NO_LINGER);
    let requests = [1, 2, 3].map(|mark| lab.send_record(0, mark));
    assert_eq!(
        requests.clone().map(|request| request.numbers()[0].2),
        [1, 2, 3]
    );
    // A new record waits behind them.
    lab.append(0, 4);
    lab.respond_produce(&requests[0], 19);
    lab.respond_produce(&requests[1], 45);
    lab.respond_produce(&requests[2], 45);
    for expected in [1, 2] {
        let written = next_written(&mut lab);
        assert_eq!(
            written
                .iter()
                .flat_map(SentRequest::numbers)
                .collect::<Vec<_>>(),
            [(0, 0, expected, 1)]
        );
        lab.run_silent(ms(300));
        assert!(
            lab.take_written(PRODUCE).is_empty(),
            "{expected} goes alone"
        );
        lab.respond_ok(&written[0]);
    }
    assert_eq!(
        next_numbers(&mut lab),
        [(0, 0, 3, 1), (0, 0, 4, 1)],
        "behind the last retry new ones follow at once"
    );
    assert_eq!(marks(&mut lab), [1, 2]);
    assert_eq!(
        bumps(&lab),
        [0_i16; 0],
        "45 behind a failed batch is no gap"
    );
}

/// Record 1 is in flight to node 1, and node 2 now leads both partitions. Node 2 has rejected
/// record 2 with a retriable error.
fn split_over_two_leaders() -> (Lab, SentRequest) {
    let mut lab = Lab::warmed_up(&[("linger.ms", "0"), ("metadata.max.age.ms", "1000")]);
    let first = lab.send_record(0, 1);
    lab.cluster = cluster_metadata(
        2,
        vec![topic_metadata(
            "orders",
            7,
            vec![partition(0, 2, 6), partition(1, 2, 5)],
        )],
    );
    for _ in 0..1_100 {
        lab.tick_serving_metadata();
    }
    let second = lab.send_record(0, 2);
    let other = lab.send_record(1, 3);
    assert_eq!([second.node, other.node], [BrokerId(2); 2]);
    lab.respond_produce(&second, 19);
    lab.respond_ok(&other);
    lab.run_silent(ms(150));
    (lab, first)
}

#[test]
fn a_blocked_partition_ends_the_drain_of_its_node_and_needs_no_timer() {
    let (mut lab, first) = split_over_two_leaders();
    lab.append(1, 4);
    lab.run_silent(ms(300));
    assert!(
        lab.take_written(PRODUCE).is_empty(),
        "2 waits for 1, and partition 1 with it"
    );
    assert!(
        lab.next.is_none_or(|next| next > lab.now + ms(100)),
        "only a response ends that"
    );
    lab.respond_ok(&first);
    let mut numbers = next_numbers(&mut lab);
    numbers.sort_unstable();
    assert_eq!(numbers, [(0, 0, 2, 1), (1, 0, 2, 1)]);
}

#[test]
fn retries_that_come_back_out_of_order_are_queued_in_the_order_of_their_numbers() {
    let (mut lab, first) = split_over_two_leaders();
    lab.respond_produce(&first, 6);
    for expected in [1, 2] {
        let written = next_written(&mut lab);
        assert_eq!(
            (written[0].node, written[0].numbers()),
            (BrokerId(2), vec![(0, 0, expected, 1)])
        );
        lab.respond_ok(&written[0]);
    }
}

/// Sends three records to a broker that rejects the first request and then, having no producer
/// state, accepts any sequence number. Returns each record's outcome and the whole seconds after
/// which it was reported.
fn after_a_rejected_first_batch(in_flight: &str) -> Vec<(u64, Outcome, u64)> {
    let mut lab = Lab::warmed_up(&[
        ("linger.ms", "0"),
        ("request.timeout.ms", "3000"),
        ("delivery.timeout.ms", "10000"),
        ("max.in.flight.requests.per.connection", in_flight),
    ]);
    let began = lab.now;
    let first = lab.send_record(0, 1);
    lab.append(0, 2);
    lab.run_silent(ms(1));
    lab.respond_produce(&first, 6);
    lab.append(0, 3);
    let mut outcomes = Vec::new();
    let mut expected = None;
    for _ in 0..12_000 {
        lab.tick_serving_metadata();
        for written in lab.take_written(PRODUCE) {
            let (_, _, sequence, records) = written.numbers()[0];
            let is_accepted = expected.is_none_or(|expected| expected == sequence);
            if is_accepted {
                expected = Some(sequence + i32::try_from(records).unwrap());
            }
            lab.respond_produce(&written, if is_accepted { 0 } else { 45 });
        }
        let seconds = lab.now.since(began).as_secs();
        outcomes.extend(
            lab.take_outcomes()
                .into_iter()
                .map(|(mark, outcome)| (mark, outcome, seconds)),
        );
    }
    assert_eq!(bumps(&lab), [0_i16; 0], "the producer sees no gap");
    outcomes
}

/// As in Java 4.3.0 (KAFKA-14359): `TransactionManager.canRetry` bumps the epoch only for the batch
/// after the last acknowledged one.
#[test]
fn an_overtaken_first_batch_is_retried_until_the_delivery_timeout() {
    let outcomes = after_a_rejected_first_batch("5");
    assert!(
        matches!(
            &outcomes[..],
            [
                (2, Outcome::Ok { .. }, 0),
                (3, Outcome::Ok { .. }, 0),
                (1, Outcome::Indeterminate(_), 10)
            ]
        ),
        "{outcomes:?}"
    );
}

#[test]
fn with_one_request_in_flight_the_first_batch_is_not_overtaken() {
    let outcomes = after_a_rejected_first_batch("1");
    assert!(
        matches!(
            &outcomes[..],
            [
                (1, Outcome::Ok { .. }, 0),
                (2, Outcome::Ok { .. }, 0),
                (3, Outcome::Ok { .. }, 0)
            ]
        ),
        "{outcomes:?}"
    );
}

#[test]
fn a_gap_bumps_the_epoch_and_renumbers_in_flight_batches_from_0() {
    let mut lab = Lab::warmed_up(&NO_LINGER);
    let requests = [1, 2].map(|mark| lab.send_record(0, mark));
    lab.append(1, 3);
    lab.respond_produce(&requests[0], 45);
    lab.step();
    assert_eq!(bumps(&lab), [1], "1 follows what is acknowledged");
    lab.respond_produce(&requests[1], 45);
    lab.run_silent(ms(1));
    assert_eq!(bumps(&lab), [1], "the second got a new sequence meanwhile");
    for other in lab.take_written(PRODUCE) {
        assert_eq!(other.numbers()[0].0, 1);
        lab.respond_ok(&other);
    }
    for expected in [(0, 1, 0, 1), (0, 1, 1, 1)] {
        let written = next_written(&mut lab);
        assert_eq!(written[0].numbers(), [expected]);
        lab.respond_ok(&written[0]);
    }
    lab.run(ms(10));
    assert_eq!(marks(&mut lab), [3, 1, 2]);
}

#[test]
fn other_partitions_switch_to_the_new_epoch_when_their_older_batches_complete() {
    let mut lab = Lab::warmed_up(&NO_LINGER);
    let older = lab.send_record(1, 1);
    let fenced = lab.send_record(0, 2);
    lab.respond_produce(&fenced, 47);
    lab.append(1, 3);
    lab.run_silent(ms(200));
    assert!(matches!(
        &lab.take_outcomes()[..],
        [(2, Outcome::Failed(_))]
    ));
    assert_eq!(bumps(&lab), [1]);
    assert!(
        lab.take_written(PRODUCE).is_empty(),
        "3 waits for 1, which is older"
    );
    lab.respond_ok(&older);
    assert_eq!(next_numbers(&mut lab), [(1, 1, 0, 1)]);
    assert_eq!(
        lab.send_record(0, 4).numbers(),
        [(0, 1, 0, 1)],
        "and the partition that failed restarts its sequence too"
    );
}

#[test]
fn a_duplicate_is_a_success_without_an_offset() {
    let mut lab = Lab::warmed_up(&NO_LINGER);
    let request = lab.send_record(0, 1);
    lab.respond_produce(&request, 46);
    lab.step();
    assert!(matches!(
        &lab.take_outcomes()[..],
        [(1, Outcome::Ok { base_offset: -1 })]
    ));
    assert_eq!(
        lab.send_record(0, 2).numbers(),
        [(0, 0, 2, 1)],
        "the sequence goes on"
    );
}

#[test]
fn an_unknown_producer_is_retried_and_restarts_if_the_log_start_offset_is_known() {
    for (log_start_offset, expected) in [(-1, (0, 0, 1, 1)), (40, (0, 1, 0, 1))] {
        let mut lab = Lab::warmed_up(&NO_LINGER);
        let request = lab.send_record(0, 1);
        lab.respond_produce_with_start(&request, 59, log_start_offset);
        assert_eq!(
            next_numbers(&mut lab),
            [expected],
            "log start {log_start_offset}"
        );
    }
}

#[test]
fn exhausted_epochs_lead_to_a_new_id() {
    let mut lab = Lab::new(&NO_LINGER);
    lab.core.use_topic(&super::lab::topic("orders"), lab.now);
    lab.run_silent(ms(1));
    for _ in 0..400 {
        lab.tick_serving_metadata();
        for init in &lab.take_written(22) {
            lab.respond_producer_id(init, 0, i16::MAX);
        }
    }
    lab.append(0, 1);
    let request = next_written(&mut lab).remove(0);
    assert_eq!(request.numbers(), [(0, i16::MAX, 0, 1)]);
    lab.respond_produce(&request, 45);
    lab.run_silent(ms(200));
    assert!(lab.take_written(PRODUCE).is_empty());
    let init = lab.take_written(22);
    lab.respond_producer_id(&init[0], 0, 0);
    assert_eq!(next_numbers(&mut lab), [(0, 0, 0, 1)]);
}

#[test]
fn an_expired_retry_leaves_its_sequence_unresolved_until_later_batches_complete() {
    for (code, expected) in [
        (0, vec![(0, 0, 3, 1)]),
        (45, vec![(0, 1, 0, 1), (0, 1, 1, 1)]),
    ] {
        let mut lab = Lab::warmed_up(&SHORT_TIMEOUTS);
        let lost = lab.send_record(0, 1);
        lab.run_silent(ms(1_500));
        let later = lab.send_record(0, 2);
        lab.respond_produce(&lost, 20);
        assert_eq!(next_numbers(&mut lab), [(0, 0, 1, 1)]);
        lab.run_silent(ms(1_500));
        assert!(matches!(
            &lab.take_outcomes()[..],
            [(1, Outcome::Indeterminate(_))]
        ));
        lab.append(0, 3);
        lab.run_silent(ms(50));
        assert!(lab.take_written(PRODUCE).is_empty(), "nothing new goes out");
        lab.respond_produce(&later, code);
        assert_eq!(
            next_numbers(&mut lab),
            expected,
            "the second got error {code}"
        );
    }
}

#[test]
fn a_late_acknowledgement_of_an_expired_batch_reveals_a_gap_after_it() {
    for (code, expected) in [(0, vec![1]), (87, vec![])] {
        let mut lab = Lab::warmed_up(&SHORT_TIMEOUTS);
        // Delay the request, so that the delivery timeout expires before the request timeout.
        lab.dead = vec![BrokerId(1)];
        lab.disconnect(1);
        lab.append(0, 1);
        lab.run_silent(ms(1_000));
        lab.dead.clear();
        let lost = next_written(&mut lab).remove(0);
        let later = lab.send_record(0, 2);
        while lab.outcomes.is_empty() {
            lab.tick_serving_metadata();
        }
        assert!(matches!(
            &lab.take_outcomes()[..],
            [(1, Outcome::Indeterminate(_))]
        ));
        lab.respond_produce(&lost, code);
        lab.respond_produce(&later, 45);
        lab.step();
        assert_eq!(bumps(&lab), expected, "the first got error {code}");
    }
}

#[test]
fn an_expired_retry_without_later_batches_bumps_the_epoch() {
    let mut lab = Lab::warmed_up(&SHORT_TIMEOUTS);
    let lost = lab.send_record(0, 1);
    lab.respond_produce(&lost, 20);
    next_written(&mut lab);
    lab.run_silent(ms(3_000));
    assert_eq!((marks(&mut lab), bumps(&lab)), (vec![1], vec![1]));
    assert_eq!(lab.send_record(0, 2).numbers(), [(0, 1, 0, 1)]);
}

#[test]
fn an_idempotent_batch_rejected_after_a_disconnect_is_indeterminate() {
    let mut lab = Lab::warmed_up(&[("linger.ms", "0"), ("retries", "1")]);
    lab.send_record(0, 1);
    lab.disconnect(1);
    let again = next_written(&mut lab);
    lab.respond_produce(&again[0], 45);
    lab.step();
    assert!(matches!(
        &lab.take_outcomes()[..],
        [(1, Outcome::Indeterminate(failure))] if failure.kind == "OutOfOrderSequenceException"
    ));
    assert_eq!(bumps(&lab), [1], "and its partition restarts its sequence");
}

#[test]
fn a_batch_that_fails_at_its_deadline_does_not_renumber_later_batches() {
    let mut lab = Lab::warmed_up(&SHORT_TIMEOUTS);
    let expires_at = lab.now + ms(3_000);
    lab.send_record(0, 1);
    lab.run_silent(ms(1_500));
    lab.send_record(0, 2);
    lab.disconnect(1);
    assert_eq!(next_numbers(&mut lab), [(0, 0, 1, 1)]);
    lab.run_silent((expires_at - ms(1)).since(lab.now));
    // The disconnect is handled before the core checks for expiry.
    lab.now = expires_at;
    lab.disconnect(1);
    assert_eq!(
        next_numbers(&mut lab),
        [(0, 0, 2, 1)],
        "2 may be in the log under this number"
    );
    assert!(matches!(
        &lab.take_outcomes()[..],
        [(1, Outcome::Indeterminate(failure))] if failure.kind == "NetworkException"
    ));
    assert_eq!(bumps(&lab), [0_i16; 0]);
}
