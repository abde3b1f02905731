//! Scenarios in which one layer is stuck, or none.

use super::{bottleneck, elected, finding, outline, rejecting};
use chaos_recording::broker_second::{LedPartitions, LogEnd};
use chaos_recording::event::StepOutcome;
use chaos_recording::evidence::{Signal, Stage};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::layer_events::{BrokerReport, ControllerChange, Layer};
use chaos_recording::sample::layers::{
    CompletedRequest, PartitionSpec, fenced, registered, succeeded, topic_id, unfenced,
};
use chaos_recording::sample::scenarios::{MOVED, STEADY, cluster, propagated};
use chaos_recording::sample::{Pair, Sample};
use chaos_recording::second::GroupSecond;

/// No controller is active, and then a broker is killed.
#[test]
fn without_a_majority_nothing_is_committed() {
    let stream = cluster()
        .followed(None, 9_000)
        .step(1, "kill", "2", 10_000)
        .silent(2, 10_050)
        .gap(STEADY, 10_020, None)
        .end(40_000);
    let bottleneck = bottleneck(&stream, 1);
    let text = "orders/0: from 10.0 s to the end of the run because no controller was active, so \
                no leader or ISR could change";
    assert_eq!(
        outline(&bottleneck),
        (Layer::Committed, None, None, true, text)
    );
    assert_eq!((bottleneck.for_ms, bottleneck.of_ms), (29_980, 29_980));
}

/// The same with an admin request that no record waits for, and with a record that was written but
/// never committed.
#[test]
fn without_a_majority_an_administrators_change_is_not_committed_either() {
    let request = |stream: Sample| {
        stream
            .child(1, None, None, "add-partitions", "orders 3 -> 6", 10_000)
            .done(1, 39_000, StepOutcome::Failed)
    };
    let lost = cluster().followed(None, 9_000);
    let text = "no controller was active from 10.0 s to the end of the run";
    assert_eq!(
        outline(&bottleneck(&request(lost).end(40_000), 1)),
        (Layer::Committed, None, None, true, text)
    );
    let written = request(cluster())
        .record(501, PartitionSpec(3, 1, 0, &[1, 2, 3]).created(), 10_030)
        .followed(None, 13_000);
    let text = "no controller was active from 13.0 s to the end of the run";
    assert_eq!(
        outline(&bottleneck(&written.end(40_000), 1)),
        (Layer::Committed, None, None, true, text)
    );
}

/// Broker 2 cannot reach the controllers, so it is fenced and loses its leaderships.
#[test]
fn a_broker_that_is_cut_off_from_the_controllers_is_named() {
    let cut = || {
        cluster()
            .step(1, "link", "2 -> controllers", 10_000)
            .record(501, fenced(2), 19_000)
            .record(502, MOVED.changed(), 19_001)
    };
    // Its clients keep sending to it, and it accepts their records.
    let waiting = propagated(cut(), &[1, 3], 19_012)
        .gap(STEADY, 19_010, None)
        .end(40_000);
    let text = "orders/0: from 19.0 s to the end of the run because broker 2 had stale metadata \
                and still acted as the leader";
    assert_eq!(
        outline(&bottleneck(&waiting, 1)),
        (Layer::Fetched, Some(2), None, true, text)
    );
    // No record waits, but its Metadata responses are still stale.
    let finding = finding(&propagated(cut(), &[1, 3], 19_012).end(40_000), 1);
    let text = "broker 2 never fetched offset 502 of the metadata log, written at 19.0 s; it still \
                reported leader 2, epoch 4 for orders/0";
    assert_eq!(
        outline(finding.bottleneck.as_ref().unwrap()),
        (Layer::Fetched, Some(2), None, true, text)
    );
    let remark = "Brokers disagreed on the leader of orders/0 for 21.0 s, until the end: after \
                  broker 1 had the change, broker 2 still returned leader 2, epoch 4.";
    assert_eq!(finding.remarks, [remark]);
}

/// The same, healed before the end.
#[test]
fn a_broker_that_was_cut_off_for_a_while_is_named_too() {
    let stream = cluster()
        .step(1, "link", "2 -> controllers", 10_000)
        .record(501, fenced(2), 19_000)
        .record(502, MOVED.changed(), 19_001);
    let stream = propagated(stream, &[1, 3], 19_012)
        .fetched(2, 510, 31_000)
        .reports_partition(2, MOVED, 31_010)
        .end(40_000);
    let bottleneck = bottleneck(&stream, 1);
    assert_eq!(
        (
            bottleneck.layer,
            bottleneck.node,
            bottleneck.is_stuck,
            bottleneck.for_ms
        ),
        (Layer::Fetched, Some(2), false, 11_999)
    );
    // Clients that kept sending to it waited for it.
    let waited = stream
        .requested(STEADY, succeeded(2, "produce_error", 4), 31_040)
        .learned(STEADY, MOVED, 2, 4, 31_040)
        .gap(STEADY, 19_020, Some(31_100));
    let finding = finding(&waited, 1);
    let text = "orders/0: 12.0 of 12.1 s because broker 2 had stale metadata and still acted as \
                the leader";
    assert_eq!(
        outline(finding.bottleneck.as_ref().unwrap()),
        (Layer::Fetched, Some(2), None, false, text)
    );
}

#[test]
fn a_broker_that_fetched_but_did_not_apply_a_change_is_stuck_in_its_cache() {
    let stream = elected(&[1, 3]).fetched(2, 503, 10_040).end(40_000);
    let text = "broker 2 fetched offset 503 at 10.0 s but never applied it; it still reported \
                leader 2, epoch 4 for orders/0";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::BrokerCache, Some(2), None, true, text)
    );
}

#[test]
fn a_leader_that_rejects_requests_is_stuck_in_serving() {
    let bottleneck = bottleneck(&rejecting(56).end(40_000), 1);
    let text = "leader 3 never served orders/0: it returns KAFKA_STORAGE_ERROR (56)";
    assert_eq!(
        outline(&bottleneck),
        (Layer::Servable, Some(3), None, true, text)
    );
}

/// `orders` grows to four partitions, and all brokers have applied the change.
fn grown() -> Sample {
    let new = PartitionSpec(3, 1, 0, &[1, 2, 3]);
    let stream = cluster()
        .step(1, "add-partitions", "orders 3 -> 4", 10_000)
        .record(501, new.created(), 10_020)
        .committed(501, 10_030);
    let stream = (1..=3).fold(stream, |stream, node| {
        stream
            .fetched(node, 501, 10_032)
            .reports_count(node, 4, 10_040)
            .reports_partition(node, new, 10_040)
    });
    stream.serves(1, new, None, 10_045)
}

/// A topic grows while clients have a metadata.max.age.ms of 600 s.
#[test]
fn caches_that_never_refresh_are_stuck() {
    let bottleneck = bottleneck(
        &grown()
            .counted(Pair("steady", 1, 0), (3, 4), "disconnect", 3, 14_000)
            .end(40_000),
        1,
    );
    let text = "1 of 2 producers of `steady` had not discovered orders/3 after 30.0 s";
    assert_eq!(
        outline(&bottleneck),
        (Layer::ClientCache, None, Some("steady"), true, text)
    );
    assert_eq!(bottleneck.for_ms, 29_960);
}

#[test]
fn partition_growth_has_a_bottleneck_only_if_caches_refresh_late() {
    let seen = |at_ms: i64| {
        let stream = (0..2).fold(grown(), |stream, producer| {
            stream.counted(Pair("steady", producer, 0), (3, 4), "age", 3, at_ms)
        });
        stream
            .first_used(Pair("steady", 0, 3), at_ms + 10)
            .end(40_000)
    };
    assert_eq!(finding(&seen(11_900), 1).bottleneck, None);
    let bottleneck = bottleneck(&seen(39_000), 1);
    let text = "the producers of `steady` took up to 29.0 s to discover orders/3";
    assert_eq!(
        outline(&bottleneck),
        (Layer::ClientCache, None, Some("steady"), false, text)
    );
}

/// Adds a sample of the log of `orders/0` on broker 3.
fn log_of_new_leader(stream: Sample, second: i64, end: i64, high_watermark: i64) -> Sample {
    stream.broker(3, second, |seen| {
        let partition = LogEnd::sample(0, Some(high_watermark), Some(end));
        seen.led = Some(LedPartitions {
            leaders: 2,
            under_replicated: 0,
            probed: vec![partition],
        });
    })
}

/// `orders/0` moves to broker 3, all brokers and the client learn of it, and records of `steady`
/// wait from then on.
fn moved_and_known() -> Sample {
    moved_and_known_until(None)
}

fn moved_and_known_until(ok_ms: Option<i64>) -> Sample {
    elected(&[1, 2, 3])
        .requested(STEADY, succeeded(1, "produce_error", 4), 10_200)
        .learned(STEADY, MOVED, 1, 4, 10_200)
        .gap(STEADY, 10_050, ok_ms)
}

/// The clients' link to the new leader is a black hole: requests go out on an open connection and
/// get no response.
#[test]
fn requests_that_do_not_reach_the_new_leader_are_stuck_on_their_route() {
    let stream = log_of_new_leader(log_of_new_leader(moved_and_known(), 12, 70, 70), 30, 70, 70);
    let text = "orders/0: from 10.2 s to the end of the run; meanwhile, samples of the log on the \
                leader, broker 3, showed no new record";
    assert_eq!(
        outline(&bottleneck(
            &stream.routed(STEADY, 3, 10_205).end(40_000),
            1
        )),
        (Layer::Route, Some(3), Some("steady"), true, text)
    );
    // Without a connection they cannot even be sent, and the log is not sampled.
    let stream = moved_and_known().disconnected(STEADY, 3, ("setup_timeout", 0), 38_400);
    let stream = (0..3)
        .fold(stream, |stream, _| {
            stream.disconnected(STEADY, 3, ("closing", 0), 39_900)
        })
        .end(40_000);
    let text = "orders/0: from 38.0 s to the end of the run; meanwhile, connections of `steady` \
                to the leader, broker 3, failed or ended";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Route, Some(3), Some("steady"), true, text)
    );
}

/// The same, and the client's Metadata request goes to the unreachable broker.
#[test]
fn a_metadata_request_without_a_response_is_stuck_on_its_route() {
    let unanswered = CompletedRequest {
        node: 3,
        reason: "produce_error",
        outcome: "unanswered",
        took_ms: 29_800,
        version: 2,
    };
    let stream = elected(&[1, 2, 3])
        .requested(STEADY, unanswered, 40_000)
        .gap(STEADY, 10_050, None)
        .end(40_000);
    let text = "orders/0: from 10.2 s to the end of the run because `steady` waited for metadata \
                from broker 3, which did not respond";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Route, Some(3), Some("steady"), true, text)
    );
}

/// The same, but the new connection for the Metadata request never becomes ready.
#[test]
fn a_connection_that_never_becomes_ready_is_stuck_on_its_route() {
    let stream = || elected(&[1, 2, 3]).gap(STEADY, 10_050, None);
    let text = "orders/0: from 10.1 s to the end of the run because `steady` waited for metadata \
                from broker 3, which did not respond";
    let found = bottleneck(
        &stream().never_ready(STEADY, 3, 33_000, 40_000).end(40_000),
        1,
    );
    assert_eq!(
        outline(&found),
        (Layer::Route, Some(3), Some("steady"), true, text)
    );
    // A client that sends a Metadata request on another connection is not blocked by the attempt.
    let requested = stream()
        .requested(STEADY, succeeded(1, "age", 2), 30_000)
        .never_ready(STEADY, 3, 33_000, 40_000)
        .end(40_000);
    assert_ne!(bottleneck(&requested, 1).layer, Layer::Route);
}

/// The link was a black hole already, and no leader moved.
#[test]
fn a_leader_that_clients_cannot_reach_is_named_without_any_change() {
    let stream = log_of_new_leader(
        log_of_new_leader(
            cluster().step(1, "link", "clients -> 2", 10_000),
            12,
            70,
            70,
        ),
        30,
        70,
        70,
    );
    let stream = stream.disconnected(STEADY, 2, ("request_timeout", 1), 39_900);
    let bottleneck = bottleneck(&stream.gap(STEADY, 10_050, None).end(40_000), 1);
    assert_eq!(
        (bottleneck.layer, bottleneck.node, bottleneck.is_stuck),
        (Layer::Route, Some(2), true)
    );
}

/// A rolling restart: the new leader waits for a replica that is killed meanwhile, and acknowledges
/// when it returns without being fenced.
#[test]
fn a_dead_replica_in_the_isr_is_the_bottleneck() {
    let stream = |ok_ms| {
        log_of_new_leader(
            log_of_new_leader(moved_and_known_until(Some(ok_ms)), 12, 70, 60),
            18,
            90,
            60,
        )
    };
    let killed = |ok_ms| {
        stream(ok_ms)
            .step(2, "kill", "1", 11_600)
            .silent(1, 11_650)
            .step(3, "start", "1", 15_600)
    };
    let found = bottleneck(&killed(21_600).end(40_000), 2);
    let text =
        "orders/0: 10.0 of 10.0 s because broker 1 was down, but the controller had not fenced it";
    assert_eq!(
        outline(&found),
        (Layer::Detected, Some(1), None, false, text)
    );
    // Once the replica has left the ISR, the leader can proceed, so any further wait has another
    // cause.
    let shrunk = PartitionSpec(0, 3, 5, &[3]);
    let removed = killed(31_600)
        .record(504, shrunk.changed(), 13_000)
        .committed(504, 13_010);
    let applied = [2, 3].iter().fold(removed, |stream, node| {
        stream
            .fetched(*node, 504, 13_010)
            .reports_partition(*node, shrunk, 13_010)
    });
    let found = bottleneck(&applied.end(40_000), 2);
    assert_eq!((found.layer, found.for_ms), (Layer::Delivery, 18_590));
    // The leader does not wait for a dead node outside its ISR.
    let found = bottleneck(&stream(21_600).step(2, "kill", "2", 11_600).end(40_000), 1);
    assert_eq!(found.layer, Layer::Delivery);
}

#[test]
fn a_leader_that_appends_but_never_acknowledges_is_stuck_in_delivery() {
    let stream = log_of_new_leader(log_of_new_leader(moved_and_known(), 12, 70, 60), 30, 90, 60);
    let text = "orders/0: from 10.2 s to the end of the run because the leader had appended \
                records that broker 1 had not replicated";
    assert_eq!(
        outline(&bottleneck(
            &stream.routed(STEADY, 3, 10_205).end(40_000),
            1
        )),
        (Layer::Delivery, Some(1), Some("steady"), true, text)
    );
}

/// The topic was recreated without this partition.
#[test]
fn records_for_a_deleted_partition_wait_in_the_client() {
    let removed = ControllerChange::TopicRemoved {
        topic: "orders".into(),
        topic_id: topic_id(),
    };
    let stream = cluster()
        .step(1, "recreate-topic", "orders", 10_000)
        .record(503, removed, 10_020)
        .gap(STEADY, 10_050, None)
        .end(40_000);
    let text = "orders/0: from 10.1 s to the end of the run because the partition had been deleted";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Delivery, None, Some("steady"), true, text)
    );
}

#[test]
fn a_running_broker_that_does_not_respond_is_named() {
    let stream = elected(&[1, 3]).fetched(2, 503, 10_040).report(
        2,
        BrokerReport::Nothing {
            why: "timed out".into(),
            is_timeout: false,
        },
        11_000,
    );
    let text = "broker 2 did not respond to Metadata requests (timed out)";
    assert_eq!(
        outline(&bottleneck(&stream.end(40_000), 1)),
        (Layer::BrokerCache, Some(2), None, true, text)
    );
}

/// The partition's only replica returns. The waits for its fencing and for its unfencing are in the
/// same layer.
#[test]
fn the_parts_of_a_wait_in_one_layer_are_summed() {
    let [lost, back] = [PartitionSpec(0, 0, 5, &[]), PartitionSpec(0, 2, 6, &[2])];
    let stream = cluster()
        .step(1, "kill", "2", 10_000)
        .record(501, lost.changed(), 20_000)
        .record(502, fenced(2), 20_000);
    let stream = stream
        .committed(502, 20_010)
        .step(2, "start", "2", 21_000)
        .record(510, registered(2), 22_000)
        .record(511, unfenced(2), 25_700);
    let stream = stream
        .record(512, back.changed(), 25_700)
        .committed(512, 25_710);
    let stream = [1, 3].iter().fold(stream, |stream, node| {
        let stream = stream
            .fetched(*node, 502, 20_010)
            .reports_partition(*node, lost, 20_020);
        stream
            .fetched(*node, 512, 25_710)
            .reports_partition(*node, back, 25_720)
    });
    let stream = stream.learned(STEADY, back, 1, 4, 25_750);
    let bottleneck = bottleneck(&stream.gap(STEADY, 10_000, Some(26_000)).end(40_000), 1);
    let text = "orders/0: 15.7 of 16.0 s because broker 2 stayed in the ISR until its session \
                expired and the controller fenced it";
    assert_eq!(
        outline(&bottleneck),
        (Layer::Detected, Some(2), None, false, text)
    );
}

/// The wait ended without a disconnection, and the leader committed other clients' records.
#[test]
fn a_wait_state_covers_only_the_time_in_which_it_was_observed() {
    let moved = || moved_and_known_until(Some(14_300)).routed(STEADY, 3, 10_205);
    let serving = || log_of_new_leader(log_of_new_leader(moved(), 11, 70, 70), 13, 90, 90);
    let stream = serving()
        .observed(
            14..15,
            &[(Signal::Responses { api: Some(0) }, 3, 1, 4_000, "")],
        )
        .end(40_000);
    let text = "orders/0: 4.1 of 4.3 s; meanwhile, `steady` waited for the response to its \
                Produce request to broker 3";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Route, Some(3), Some("steady"), false, text)
    );
    assert_eq!(
        bottleneck(&serving().end(40_000), 1).in_words,
        "orders/0: 4.1 of 4.3 s"
    );
    // A connection that ends at 14 s says nothing about the time from 10.2 s until then.
    assert_eq!(
        bottleneck(
            &serving()
                .disconnected(STEADY, 3, ("lost", 1), 14_000)
                .end(40_000),
            1
        )
        .in_words,
        "orders/0: 3.8 of 4.3 s"
    );
}

#[test]
fn a_producer_that_got_an_error_from_the_leader_has_reached_it() {
    let plan = "name = 's'\ntopic = [{ name = 'orders', partitions = 3, replication = 3 \
                }]\ncluster = { nodes = 3 }\nproducers = [{ name = 'steady', topics = ['orders'], \
                rate = '1/s' }]";
    let explained = |signal| {
        let moved = moved_and_known_until(Some(14_300))
            .routed(STEADY, 3, 10_205)
            .started(|run| plan.clone_into(&mut run.plan_text));
        let signals =
            [Signal::Responses { api: Some(0) }, signal].map(|signal| (signal, 3, 1, 5, ""));
        let idle = log_of_new_leader(log_of_new_leader(moved, 11, 70, 70), 13, 70, 70);
        bottleneck(&idle.observed(11..12, &signals).end(40_000), 1).in_words
    };
    assert_eq!(
        explained(Signal::Error {
            api: Some(0),
            code: 49
        }),
        "orders/0: 4.1 of 4.3 s"
    );
    let unreachable = "orders/0: 4.1 of 4.3 s; meanwhile, connections of `steady` to the leader, \
                       broker 3, failed or ended";
    assert_eq!(
        explained(Signal::Failed {
            stage: Stage::Connect
        }),
        unreachable
    );
}

/// A wait of 1.6 s is a bottleneck with a fast baseline, but not if the baseline's slowest records
/// take 300 ms.
#[test]
fn the_bottleneck_threshold_follows_the_baseline() {
    let moved = || {
        let stream = propagated(
            cluster()
                .step(1, "stop", "2", 10_000)
                .record(503, MOVED.changed(), 10_020),
            &[1, 3],
            10_030,
        );
        stream
            .learned(STEADY, MOVED, 1, 4, 10_060)
            .routed(STEADY, 3, 11_660)
            .gap(STEADY, 10_030, Some(11_670))
            .end(40_000)
    };
    let quick = bottleneck(&moved(), 1);
    let text = "orders/0: 1.6 of 1.6 s";
    assert_eq!(
        outline(&quick),
        (Layer::Delivery, Some(3), Some("steady"), false, text)
    );
    let slow = |metrics: &mut GroupSecond| {
        let mut latency = LatencyHistogram::new();
        latency.record_n(300_000, 100);
        metrics
            .histograms
            .insert("response_ok".to_owned(), latency.encode().unwrap());
        metrics
            .histogram_max_us
            .insert("response_ok".to_owned(), 300_000);
    };
    assert_eq!(
        finding(&moved().second("steady", 5, slow), 1).bottleneck,
        None
    );
    let planned = moved()
        .second("steady", 5, slow)
        .started(|run| "outage-threshold = '1s'".clone_into(&mut run.plan_text));
    assert_eq!(outline(&bottleneck(&planned, 1)), outline(&quick));
}

/// Batches for a new leader wait behind those in flight to the former one, which is either
/// partitioned and still acts as leader, or frozen.
#[test]
fn batches_behind_those_of_an_old_leader_wait_for_it() {
    let moved = |step: &str| {
        propagated(
            cluster()
                .step(1, step, "2", 10_000)
                .record(503, MOVED.changed(), 19_001),
            &[1, 3],
            19_012,
        )
    };
    let informed = |stream: Sample| {
        stream
            .learned(STEADY, MOVED, 1, 4, 19_040)
            .routed(STEADY, 3, 19_045)
            .rejected(STEADY, 3, 45, 19_050)
    };
    let ended = |stream: Sample| stream.gap(STEADY, 10_020, Some(39_000)).end(60_000);
    let knows_late = |stream: Sample| {
        stream
            .fetched(2, 503, 38_900)
            .reports_partition(2, MOVED, 38_950)
    };
    let text = "orders/0: 19.9 of 29.0 s because broker 2 had stale metadata and still acted as \
                the leader";
    let of_broker = (Layer::Fetched, Some(2), None, false, text);
    assert_eq!(
        outline(&bottleneck(&ended(knows_late(informed(moved("link")))), 1)),
        of_broker
    );
    // It responds to them once it has applied the change. Nothing was sent to the new leader until
    // then.
    let silent = knows_late(moved("link").learned(STEADY, MOVED, 1, 4, 19_040))
        .rejected(STEADY, 2, 6, 38_951)
        .routed(STEADY, 3, 38_960);
    assert_eq!(outline(&bottleneck(&ended(silent), 1)), of_broker);
    let text = "orders/0: 20.0 of 29.0 s because earlier batches were still in flight to the \
                former leader, broker 2";
    let of_clients = (Layer::Delivery, Some(2), Some("steady"), false, text);
    assert_eq!(
        outline(&bottleneck(
            &ended(informed(moved("pause").silent(2, 10_050))),
            1
        )),
        of_clients
    );
}

/// A leader appends records while a follower is disconnected. They are committed only after the
/// wait.
#[test]
fn samples_after_a_wait_do_not_explain_it() {
    let stream = log_of_new_leader(
        log_of_new_leader(moved_and_known_until(Some(30_000)), 12, 70, 60),
        28,
        90,
        60,
    );
    let stream = log_of_new_leader(stream.routed(STEADY, 3, 10_205), 33, 95, 95);
    let text = "orders/0: 19.8 of 20.0 s because the leader had appended records that broker 1 \
                had not replicated";
    assert_eq!(
        outline(&bottleneck(&stream.end(40_000), 1)),
        (Layer::Delivery, Some(1), Some("steady"), false, text)
    );
}

#[test]
fn the_cause_is_unknown_without_observations() {
    let stream = moved_and_known().routed(STEADY, 3, 10_205).end(40_000);
    let text = "orders/0: from 10.2 s to the end of the run";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Delivery, Some(3), Some("steady"), true, text)
    );
    let stream = moved_and_known()
        .routed(STEADY, 3, 10_205)
        .rejected(STEADY, 3, 19, 39_000)
        .end(40_000);
    let text = "orders/0: from 37.0 s to the end of the run because broker 3 returned \
                NOT_ENOUGH_REPLICAS to `steady`";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Delivery, Some(3), Some("steady"), true, text)
    );
}
