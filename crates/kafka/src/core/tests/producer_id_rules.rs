//! Obtaining a producer id, and the records that wait for it.

use super::lab::{Lab, ms, topic};
use crate::event::{ClientEvent, Outcome, UpdateReason};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{BrokerId, ProducerIdAndEpoch};

const INIT: i16 = 22;

/// A lab that knows `orders` and has one record queued; its first InitProducerId is on the wire.
fn awaiting_id(properties: &[(&str, &str)]) -> Lab {
    let mut lab = Lab::new(properties);
    lab.core.use_topic(&topic("orders"), lab.now);
    for _ in 0..300 {
        lab.tick_serving_metadata();
    }
    assert_eq!(
        lab.core.snapshot().partition_count(&topic("orders")),
        Some(2),
        "metadata goes on without an id"
    );
    assert!(lab.append(0, 1));
    lab
}

fn assigned_ids(lab: &Lab) -> Vec<Result<ProducerIdAndEpoch, ErrorCode>> {
    lab.select_events(|event| match event {
        ClientEvent::ProducerIdResponse { given, .. } => Some(*given),
        _ => None,
    })
}

#[test]
fn nothing_is_produced_before_there_is_an_id() {
    let mut lab = awaiting_id(&[]);
    lab.run_silent(ms(200));
    assert!(lab.take_written(0).is_empty());
    let requests = lab.take_written(INIT);
    assert_eq!(requests.len(), 1, "requested once");
    lab.respond_producer_id(&requests[0], 0, 3);
    lab.run(ms(30));
    assert!(matches!(
        &lab.take_outcomes()[..],
        [(1, Outcome::Ok { .. })]
    ));
    assert_eq!(
        assigned_ids(&lab),
        [Ok(ProducerIdAndEpoch {
            id: 7_000,
            epoch: 3
        })]
    );
}

#[test]
fn without_idempotence_no_id_is_requested_and_batches_have_no_sequence() {
    for properties in [[("enable.idempotence", "false")], [("acks", "1")]] {
        let mut lab = awaiting_id(&properties);
        lab.run_silent(ms(10));
        assert!(lab.take_written(INIT).is_empty());
        let written = lab.take_written(0);
        assert_eq!(written[0].batches()[0].producer, (-1, -1));
        assert_eq!(written[0].batches()[0].base_sequence, -1);
    }
}

#[test]
fn a_retriable_error_or_a_disconnect_is_retried_after_one_backoff() {
    for disconnects in [false, true] {
        let mut lab = awaiting_id(&[]);
        let requests = lab.take_written(INIT);
        if disconnects {
            lab.core
                .on_disconnected(requests[0].node, requests[0].connection, lab.now);
        } else {
            lab.respond_producer_id(&requests[0], 15, 0);
        }
        lab.run_silent(ms(99));
        assert!(lab.take_written(INIT).is_empty());
        lab.run_silent(ms(60));
        assert_eq!(lab.take_written(INIT).len(), 1);
    }
}

#[test]
fn a_silent_node_is_abandoned_after_the_request_timeout() {
    let mut lab = awaiting_id(&[("request.timeout.ms", "1000")]);
    lab.take_written(INIT);
    lab.run_silent(ms(700));
    assert!(lab.take_written(INIT).is_empty());
    lab.run_silent(ms(600));
    assert_eq!(lab.take_written(INIT).len(), 1);
}

#[test]
fn a_node_that_is_not_ready_causes_a_backoff_and_a_metadata_request() {
    let mut lab = Lab::new(&[]);
    lab.dead = vec![BrokerId(-1)];
    lab.run_silent(ms(99));
    let is_requested = |lab: &Lab| {
        lab.events.iter().any(|event| {
            matches!(
                event,
                ClientEvent::UpdateRequested {
                    reason: UpdateReason::ProducerId
                }
            )
        })
    };
    assert!(!is_requested(&lab));
    lab.run_silent(ms(2));
    assert!(is_requested(&lab));
    lab.dead.clear();
    lab.run(ms(2_000));
    assert_eq!(assigned_ids(&lab).len(), 1);
}

#[test]
fn a_fatal_error_fails_every_record_and_a_missing_acl_only_queued_ones() {
    for (code, kind, is_final) in [
        (-1, "KafkaException", true),
        (31, "ClusterAuthorizationException", false),
    ] {
        let mut lab = awaiting_id(&[]);
        let requests = lab.take_written(INIT);
        lab.respond_producer_id(&requests[0], code, 0);
        lab.run_silent(ms(1));
        let outcomes = lab.take_outcomes();
        assert!(
            matches!(&outcomes[..], [(1, Outcome::Failed(failure))] if failure.kind == kind),
            "{outcomes:?}"
        );
        lab.append(0, 2);
        lab.run(ms(300));
        let outcomes = lab.take_outcomes();
        if is_final {
            assert!(
                matches!(&outcomes[..], [(2, Outcome::Failed(_))]),
                "{outcomes:?}"
            );
        } else {
            assert!(
                matches!(&outcomes[..], [(2, Outcome::Ok { .. })]),
                "{outcomes:?}"
            );
        }
    }
}

#[test]
fn queued_records_fail_at_once_if_brokers_lack_init_producer_id() {
    let mut lab = awaiting_id(&[]);
    lab.has_producer_ids = false;
    lab.disconnect(-1);
    // Run the core only at the times that it returns.
    for _ in 0..100 {
        lab.step();
        lab.serve(3);
        if !lab.outcomes.is_empty() {
            break;
        }
        lab.now = lab
            .next
            .filter(|next| *next > lab.now)
            .expect("a moment to come");
    }
    let outcomes = lab.take_outcomes();
    assert!(
        matches!(
            &outcomes[..],
            [(1, Outcome::Failed(failure))] if failure.kind == "UnsupportedVersionException"
        ),
        "{outcomes:?}"
    );
    assert!(
        lab.now < super::lab::START + ms(5_000),
        "by the first moment at which it is known"
    );
    lab.append(0, 2);
    lab.step();
    assert!(
        matches!(&lab.take_outcomes()[..], [(2, Outcome::Failed(_))]),
        "and later records too"
    );
}

#[test]
fn an_invalid_id_is_requested_again() {
    let mut lab = awaiting_id(&[]);
    let requests = lab.take_written(INIT);
    lab.respond_producer_id(&requests[0], 0, -1);
    lab.run_silent(ms(50));
    assert!(lab.take_written(0).is_empty() && lab.take_outcomes().is_empty());
    lab.run(ms(300));
    assert!(matches!(
        &lab.take_outcomes()[..],
        [(1, Outcome::Ok { .. })]
    ));
}

#[test]
fn records_expire_while_there_is_no_id() {
    let mut lab = awaiting_id(&[
        ("request.timeout.ms", "60000"),
        ("delivery.timeout.ms", "60005"),
    ]);
    lab.run_silent(ms(60_006));
    assert!(
        matches!(&lab.take_outcomes()[..], [(1, Outcome::Failed(_))]),
        "never sent"
    );
}
