//! Leader hints in Produce responses.

use bytes::Bytes;
use kafka_protocol::messages::produce_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{BrokerId as CodecBroker, ProduceRequest, ProduceResponse};
use kafka_protocol::protocol::StrBytes;

use super::lab::{Lab, SentRequest, ms, response, topic};
use crate::event::{ClientEvent, UpdateReason};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch, PartitionIndex, UpdateVersion};

#[derive(Clone, Copy)]
pub(super) struct Hint {
    pub(super) code: i16,
    pub(super) leader: i32,
    pub(super) epoch: i32,
    pub(super) endpoints: &'static [(i32, &'static str, i32)],
}

const MOVED: Hint = Hint {
    code: 6,
    leader: 2,
    epoch: 6,
    endpoints: &[(2, "127.0.0.1", 9002)],
};

/// A Produce response with this hint for each partition of the request.
pub(super) fn hinting_frame(written: &SentRequest, leader_hint: Hint) -> Bytes {
    let request: ProduceRequest = written.call.request();
    let hint = LeaderIdAndEpoch::default()
        .with_leader_id(CodecBroker(leader_hint.leader))
        .with_leader_epoch(leader_hint.epoch);
    let responses = request.topic_data.into_iter().map(|topic| {
        let partition = |index| {
            PartitionProduceResponse::default()
                .with_index(index)
                .with_error_code(leader_hint.code)
                .with_current_leader(hint.clone())
        };
        let partitions = topic
            .partition_data
            .iter()
            .map(|data| partition(data.index))
            .collect();
        TopicProduceResponse::default()
            .with_name(topic.name)
            .with_partition_responses(partitions)
    });
    let endpoints = leader_hint.endpoints.iter().map(|(id, host, port)| {
        NodeEndpoint::default()
            .with_node_id(CodecBroker(*id))
            .with_host(StrBytes::from_static_str(host))
            .with_port(*port)
    });
    let body = ProduceResponse::default()
        .with_responses(responses.collect())
        .with_node_endpoints(endpoints.collect());
    response(written, &body)
}

fn respond(lab: &mut Lab, written: &SentRequest, leader_hint: Hint) {
    lab.core.on_frame(
        written.node,
        written.connection,
        hinting_frame(written, leader_hint),
        lab.now,
    );
}

/// A lab in which broker 1 has responded to a record for `orders-0` with this hint.
fn hinted(leader_hint: Hint) -> Lab {
    let mut lab = Lab::warmed_up(&[("linger.ms", "0")]);
    let written = lab.send_record(0, 1);
    respond(&mut lab, &written, leader_hint);
    lab
}

fn leader_of(lab: &Lab) -> Option<(BrokerId, Option<LeaderEpoch>)> {
    lab.core
        .snapshot()
        .leader(&topic("orders"), PartitionIndex(0))
}

#[test]
fn a_newer_leader_is_accepted_and_the_retry_goes_there_without_backoff() {
    let mut lab = hinted(MOVED);
    assert_eq!(leader_of(&lab), Some((BrokerId(2), Some(LeaderEpoch(6)))));
    lab.step();
    assert!(lab.events.iter().any(|event| matches!(
        event,
        ClientEvent::LeaderChanged {
            from: Some(BrokerId(1)),
            to: Some(BrokerId(2)),
            node: Some(BrokerId(1)),
            ..
        }
    )));
    assert_eq!(
        lab.take_written(3).len(),
        1,
        "the error still triggers a refresh"
    );
    let redirected = lab.take_written(0);
    assert_eq!(
        redirected.len(),
        1,
        "in the same pass, because that refresh is in flight"
    );
    assert_eq!(redirected[0].node, BrokerId(2));
}

#[test]
fn a_hint_is_not_a_metadata_update() {
    let mut lab = Lab::warmed_up(&[("linger.ms", "0")]);
    let version = lab.core.snapshot().update_version;
    let refreshed = lab.core.last_successful_refresh();
    let written = lab.send_record(0, 1);
    respond(&mut lab, &written, MOVED);
    let output = lab.core.take_output();
    assert_eq!(output.publications.len(), 1);
    assert!(!output.publications[0].wake, "no sender is woken");
    assert_eq!(output.publications[0].snapshot.update_version, version);
    assert_eq!(lab.core.last_successful_refresh(), refreshed);
    assert!(output.events.iter().any(|(_, event)| matches!(
        event,
        ClientEvent::UpdateRequested {
            reason: UpdateReason::ProduceError(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        }
    )));
}

#[test]
fn an_endpoint_in_the_response_replaces_the_known_address() {
    let lab = hinted(Hint {
        leader: 7,
        endpoints: &[(7, "seven", 9007), (1, "one", 9001)],
        ..MOVED
    });
    assert_eq!(leader_of(&lab), Some((BrokerId(7), Some(LeaderEpoch(6)))));
    let snapshot = lab.core.snapshot();
    assert_eq!(
        snapshot.address_of(BrokerId(7)),
        Some(&HostPort::new("seven", 9007))
    );
    assert_eq!(
        snapshot.address_of(BrokerId(1)),
        Some(&HostPort::new("one", 9001))
    );
    assert_eq!(
        snapshot.address_of(BrokerId(2)),
        Some(&HostPort::new("127.0.0.1", 9002)),
        "the others stay"
    );
}

#[test]
fn a_stale_or_incomplete_hint_is_dropped() {
    let rows = [
        ("the same epoch", Hint { epoch: 5, ..MOVED }),
        ("an older epoch", Hint { epoch: 4, ..MOVED }),
        ("no epoch", Hint { epoch: -1, ..MOVED }),
        (
            "no leader",
            Hint {
                leader: -1,
                ..MOVED
            },
        ),
        (
            "a leader without an endpoint",
            Hint {
                leader: 7,
                endpoints: &[],
                ..MOVED
            },
        ),
        (
            "a leader without an address",
            Hint {
                leader: 7,
                endpoints: &[(7, "", 9007)],
                ..MOVED
            },
        ),
        (
            "an error that says nothing of leaders",
            Hint { code: 19, ..MOVED },
        ),
        ("an unknown partition", Hint { code: 3, ..MOVED }),
    ];
    for (what, leader_hint) in rows {
        let mut lab = hinted(leader_hint);
        assert_eq!(
            leader_of(&lab),
            Some((BrokerId(1), Some(LeaderEpoch(5)))),
            "{what}"
        );
        assert!(lab.core.take_output().publications.is_empty(), "{what}");
    }
}

#[test]
fn a_fenced_epoch_counts_and_a_known_node_needs_no_endpoint() {
    let lab = hinted(Hint {
        code: 74,
        endpoints: &[],
        ..MOVED
    });
    assert_eq!(leader_of(&lab), Some((BrokerId(2), Some(LeaderEpoch(6)))));
}

#[test]
fn a_hint_for_a_partition_that_the_snapshot_lost_is_dropped() {
    let mut lab = Lab::warmed_up(&[
        ("linger.ms", "0"),
        ("metadata.recovery.rebootstrap.trigger.ms", "0"),
    ]);
    let written = lab.send_record(0, 1);
    lab.cluster.topics.clear();
    lab.core.request_topic(&topic("orders"), lab.now);
    lab.now = lab.now + ms(200);
    lab.step();
    lab.serve(3);
    assert_eq!(lab.core.snapshot().partition_count(&topic("orders")), None);
    lab.core.take_output();
    respond(&mut lab, &written, MOVED);
    assert!(lab.core.take_output().publications.is_empty());
}

#[test]
fn metadata_older_than_a_hint_does_not_undo_it() {
    let mut lab = hinted(MOVED);
    lab.step();
    lab.serve(3);
    assert_eq!(
        leader_of(&lab),
        Some((BrokerId(2), Some(LeaderEpoch(6)))),
        "the epoch of the hint was remembered"
    );
    assert!(lab.core.snapshot().update_version > UpdateVersion(1));
}
