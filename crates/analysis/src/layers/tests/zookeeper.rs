//! In ZooKeeper mode no node fetches a log, a session ends before its consequences, and a
//! controlled shutdown leaves no record.

use super::*;

const PLAN: &str =
    "name = 'p'\nproducers = []\ncluster = { kafka = '3.9', metadata = 'zookeeper' }";

fn with_zookeeper() -> Sample {
    let mut stream = cluster().started(|run| PLAN.clone_into(&mut run.plan_text));
    stream
        .events
        .retain(|timed| !matches!(timed.event, Event::NodeFetched { .. }));
    stream
}

/// `orders/0` moves to broker 3, and a record that was due at `due_ms` is acknowledged 300 ms
/// later.
fn moved(stream: Sample, offset: i64, due_ms: i64, at_ms: i64) -> Sample {
    let stream = stream
        .record(offset, MOVED.changed(), at_ms)
        .committed(offset, at_ms);
    let stream = stream
        .reports_partition(1, MOVED, at_ms + 10)
        .reports_partition(3, MOVED, at_ms + 10)
        .serves(3, MOVED, None, at_ms + 15);
    let stream = stream
        .requested(STEADY, succeeded(1, "no_leader", 4), at_ms + 40)
        .learned(STEADY, MOVED, 1, 4, at_ms + 40);
    stream
        .routed(STEADY, 3, at_ms + 45)
        .delivered(STEADY, 3, due_ms, at_ms + 300)
        .gap(STEADY, due_ms, Some(at_ms + 300))
}

#[test]
fn a_slow_failover_is_still_traced_to_the_expired_session() {
    let stream = with_zookeeper()
        .step(1, "kill", "2", 10_000)
        .silent(2, 10_050)
        .followed(None, 28_000)
        .record(501, fenced(2), 28_000);
    let stream = stream.followed(Some(1), 28_020).record(
        502,
        ControllerChange::ControllerElected {
            node: chaos_common::ids::BrokerId(1),
        },
        28_020,
    );
    let finding = finding(&moved(stream, 503, 10_020, 30_000).end(40_000), 1);
    let bottleneck = finding.bottleneck.unwrap();
    assert_eq!(
        (bottleneck.layer, bottleneck.node),
        (Layer::Detected, Some(2))
    );
    assert!(
        bottleneck
            .in_words
            .ends_with("stayed in the ISR until its session expired and the controller fenced it"),
        "{}",
        bottleneck.in_words
    );
    let stages = finding.waterfall.unwrap().stages;
    let first: Vec<&str> = stages
        .iter()
        .take(4)
        .map(|stage| stage.what.as_str())
        .collect();
    assert_eq!(
        first,
        [
            "ZooKeeper session ended",
            "active controller",
            "leader 3, epoch 5",
            "visible in ZooKeeper"
        ]
    );
    assert!(stages.iter().all(|stage| stage.layer != Layer::Fetched));
}

#[test]
fn a_session_that_ends_after_the_leader_moved_did_not_time_out() {
    let stream = moved(
        with_zookeeper().step(1, "stop", "2", 10_000),
        501,
        10_020,
        13_000,
    );
    let finding = finding(&stream.record(502, fenced(2), 13_500).end(40_000), 1);
    let segments = finding.waterfall.unwrap().segments;
    assert!(
        !segments.is_empty()
            && segments
                .iter()
                .all(|segment| segment.layer != Layer::Detected),
        "{segments:?}"
    );
}

#[test]
fn a_failure_during_a_zookeeper_outage_waits_for_zookeeper() {
    let stream = with_zookeeper()
        .followed(None, 9_000)
        .step(1, "kill", "2", 10_000)
        .silent(2, 10_050)
        .followed(Some(1), 30_000);
    let bottleneck = bottleneck(
        &moved(stream.record(501, fenced(2), 34_000), 502, 10_020, 34_050).end(40_000),
        1,
    );
    assert_eq!(bottleneck.layer, Layer::Committed);
    assert!(
        bottleneck
            .in_words
            .ends_with("because ZooKeeper was unavailable, so no leader or ISR could change"),
        "{}",
        bottleneck.in_words
    );
}

#[test]
fn a_partition_with_live_replicas_but_no_leader_waits_for_the_election() {
    let leaderless = chaos_recording::layer_events::PartitionState {
        leader: None,
        ..MOVED.state()
    };
    let stream = with_zookeeper()
        .step(1, "kill", "2", 10_000)
        .silent(2, 10_050)
        .record(501, fenced(2), 12_000);
    let stream = stream.record(502, ControllerChange::PartitionChanged(leaderless), 12_100);
    let bottleneck = bottleneck(&moved(stream, 503, 10_020, 30_000).end(40_000), 1);
    assert!(
        bottleneck
            .in_words
            .ends_with("had removed the failed leader but not yet elected another"),
        "{}",
        bottleneck.in_words
    );
}
