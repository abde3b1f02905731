//! When metadata is requested, and which pending updates a response clears.

use std::time::Duration;

use super::lab::{START, cluster_metadata, ms, partition, topic, topic_error, topic_metadata};
use super::machine::{MetadataLab, orders};
use crate::core::metadata::Accepted;
use crate::event::UpdateReason;
use crate::wire::producer_messages::DecodedMetadata;
use chaos_common::ids::UpdateVersion;

#[test]
fn a_new_client_has_version_one_and_at_once_requests_only_brokers() {
    let mut lab = MetadataLab::new(&[]);
    assert_eq!(lab.machine.update_version(), UpdateVersion(1));
    assert_eq!(lab.waits(), (ms(0), ms(0)));
    let request = lab.machine.next_request(lab.now);
    assert!(request.full && request.topics.is_empty());
    assert_eq!(request.reason, UpdateReason::Start);
}

#[test]
fn a_full_update_requested_while_one_is_in_flight_is_lost() {
    let mut lab = MetadataLab::warmed_up(&[]);
    lab.machine.request_update(UpdateReason::Disconnect);
    let request = lab.machine.next_request(lab.now);
    lab.machine.request_update(UpdateReason::NoLeader);
    lab.accept(&request, cluster_metadata(2, vec![orders(7, 2, 5)]));
    lab.now = lab.now + Duration::from_secs(2);
    assert!(
        lab.waits().0 > Duration::from_secs(290),
        "only the age is left"
    );
}

#[test]
fn a_full_update_requested_while_a_partial_one_is_in_flight_survives() {
    let mut lab = MetadataLab::warmed_up(&[]);
    lab.machine.add_topic(&topic("more"), lab.now);
    let request = lab.machine.next_request(lab.now);
    assert!(!request.full);
    assert_eq!(request.topics, [topic("more")]);
    lab.machine.request_update(UpdateReason::Disconnect);
    lab.accept(
        &request,
        cluster_metadata(2, vec![topic_metadata("more", 8, vec![partition(0, 1, 0)])]),
    );
    lab.now = lab.now + ms(120);
    assert_eq!(lab.waits(), (ms(0), ms(0)));
    assert!(lab.machine.next_request(lab.now).full);
    assert_eq!(
        lab.machine.snapshot().partition_count(&topic("orders")),
        Some(2),
        "a partial response keeps what it does not name"
    );
}

#[test]
fn a_new_topic_is_due_at_once_but_waits_one_backoff_if_a_request_was_in_flight() {
    let mut lab = MetadataLab::warmed_up(&[]);
    lab.machine.add_topic(&topic("more"), lab.now);
    assert_eq!(
        lab.waits(),
        (ms(0), ms(0)),
        "in spite of the backoff after the last response"
    );
    let request = lab.machine.next_request(lab.now);
    lab.machine.add_topic(&topic("third"), lab.now);
    lab.accept(
        &request,
        cluster_metadata(2, vec![topic_metadata("more", 8, vec![partition(0, 1, 0)])]),
    );
    let (shortest, longest) = lab.waits();
    assert!(
        shortest >= ms(80) && longest <= ms(119),
        "{shortest:?} {longest:?}"
    );
    assert_eq!(lab.machine.next_request(lab.now).topics, [topic("third")]);
}

#[test]
fn a_partial_response_keeps_the_age_and_max_age_is_inclusive() {
    let mut lab = MetadataLab::warmed_up(&[("metadata.max.age.ms", "10000")]);
    lab.now = START + ms(6_000);
    lab.machine.add_topic(&topic("more"), lab.now);
    assert!(
        !lab.exchange(vec![topic_metadata("more", 8, vec![partition(0, 1, 0)])])
            .full
    );
    lab.now = START + ms(9_999);
    assert_eq!(lab.waits(), (ms(1), ms(1)));
    lab.now = START + ms(10_000);
    assert_eq!(lab.waits(), (ms(0), ms(0)));
    let request = lab.machine.next_request(lab.now);
    assert!(request.full);
    assert_eq!(request.reason, UpdateReason::Age);
}

#[test]
fn polling_for_a_missing_topic_backs_off_until_progress() {
    let mut lab = MetadataLab::warmed_up(&[]);
    lab.machine.add_topic(&topic("typo"), lab.now);
    for (round, (min_ms, max_ms)) in [
        (0, (80, 119)),
        (1, (160, 239)),
        (2, (320, 479)),
        (3, (640, 959)),
        (4, (800, 1000)),
    ] {
        lab.now = lab.now + Duration::from_secs(1);
        lab.machine.request_update(UpdateReason::NewTopic);
        lab.exchange(vec![orders(7, 2, 5), topic_error("typo", 3)]);
        let (shortest, longest) = lab.waits();
        assert!(
            shortest >= ms(min_ms) && longest <= ms(max_ms),
            "{round}: {shortest:?} {longest:?}"
        );
    }
    lab.exchange(vec![orders(7, 2, 6)]);
    let shortest = lab.machine.request_update(UpdateReason::NewTopic);
    let longest = lab.waits().1;
    assert!(
        longest <= ms(119),
        "a higher epoch is progress: {shortest:?} {longest:?}"
    );
}

#[test]
fn an_idle_topic_expires_only_on_a_response_and_max_idle_is_inclusive() {
    for (idle_ms, kept) in [(4_999, true), (5_000, false)] {
        let mut lab = MetadataLab::warmed_up(&[("metadata.max.idle.ms", "5000")]);
        lab.now = START + ms(idle_ms);
        lab.machine.request_update(UpdateReason::Disconnect);
        lab.exchange(vec![orders(7, 2, 5)]);
        assert_eq!(
            lab.machine.snapshot().topic(&topic("orders")).is_some(),
            kept,
            "after {idle_ms} ms"
        );
    }
    let mut lab = MetadataLab::new(&[("metadata.max.idle.ms", "5000")]);
    lab.machine.add_topic(&topic("orders"), lab.now);
    lab.now = START + ms(60_000);
    lab.exchange(vec![orders(7, 2, 5)]);
    assert!(
        lab.machine.snapshot().topic(&topic("orders")).is_some(),
        "never before its first response"
    );
}

#[test]
fn an_empty_broker_list_is_a_failed_attempt() {
    let mut lab = MetadataLab::warmed_up(&[]);
    lab.machine.request_update(UpdateReason::Disconnect);
    let request = lab.machine.next_request(lab.now);
    assert!(matches!(
        lab.accept(&request, cluster_metadata(0, Vec::new())),
        Accepted::Empty
    ));
    assert!(lab.machine.snapshot().topic(&topic("orders")).is_some());
    assert!(lab.machine.next_request(lab.now).full, "still wanted");
}

#[test]
fn rebootstrap_required_is_neither_an_update_nor_a_failure() {
    let mut lab = MetadataLab::warmed_up(&[]);
    let request = lab.machine.next_request(lab.now);
    // One attempt has failed before: a second would double the wait.
    lab.machine.failed_update(lab.now);
    let response = DecodedMetadata {
        error: crate::wire::error::ErrorCode::from_wire(129),
        ..cluster_metadata(2, Vec::new())
    };
    let before = lab.machine.update_version();
    assert!(matches!(
        lab.accept(&request, response),
        Accepted::RebootstrapRequired
    ));
    assert_eq!(lab.machine.update_version(), before);
    lab.machine.request_update(UpdateReason::Disconnect);
    assert!(lab.waits().1 <= ms(119), "no failed attempt");
}
