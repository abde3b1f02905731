//! Synthetic steps in which one layer is stuck. The analysis must identify it from the observations
//! alone.

use super::results::{Bottleneck, LayerFinding};
use crate::tests::findings;
use chaos_recording::event::Event;
use chaos_recording::layer_events::{BrokerReport, ControllerChange, Layer};
use chaos_recording::sample::layers::{
    PartitionSpec, fenced, registered, stopping, succeeded, unfenced,
};
use chaos_recording::sample::scenarios::{
    BEFORE, MOVED, STEADY, cluster, detected_kill, killed, propagated,
};
use chaos_recording::sample::{Pair, Sample};
use chaos_recording::steps::{Effect, NodeEffect};

fn finding(stream: &Sample, step: u32) -> LayerFinding {
    findings(stream)
        .layers
        .into_iter()
        .find(|finding| finding.step == step)
        .unwrap()
}

fn bottleneck(stream: &Sample, step: u32) -> Bottleneck {
    let finding = finding(stream, step);
    finding
        .bottleneck
        .unwrap_or_else(|| panic!("there is no bottleneck: {:?}", finding.waterfall))
}

/// The layer, node, group, whether it is stuck, and the description.
fn outline(bottleneck: &Bottleneck) -> (Layer, Option<i32>, Option<&str>, bool, &str) {
    (
        bottleneck.layer,
        bottleneck.node,
        bottleneck.group.as_deref(),
        bottleneck.is_stuck,
        &bottleneck.in_words,
    )
}

/// An election moves `orders/0` to broker 3, and these brokers apply that.
fn elected(nodes: &[i32]) -> Sample {
    propagated(
        cluster()
            .step(1, "elect-leaders", "orders", 10_000)
            .record(503, MOVED.changed(), 10_020),
        nodes,
        10_030,
    )
}

/// All brokers have applied the election, but the new leader returns this error.
fn rejecting(code: i16) -> Sample {
    let mut stream = elected(&[1, 2, 3]);
    stream
        .events
        .retain(|timed| !matches!(timed.event, Event::Servable { .. }));
    stream.serves(3, MOVED, Some(code), 10_050)
}

mod scenarios;
mod zookeeper;

#[test]
fn the_bottleneck_of_a_kill_is_the_session_timeout() {
    let finding = finding(&killed().end(40_000), 1);
    let bottleneck = finding.bottleneck.as_ref().unwrap();
    let text = "orders/0: 9.0 of 9.3 s because broker 2 stayed in the ISR until its session \
                expired and the controller fenced it";
    assert_eq!(
        outline(bottleneck),
        (Layer::Detected, Some(2), None, false, text)
    );
    assert_eq!(
        (bottleneck.since_ms, bottleneck.for_ms, bottleneck.of_ms),
        (10_020, 8_976, 9_280)
    );
    assert_eq!(
        (finding.partitions, finding.leaders_changed, finding.waits),
        (2, 1, 2)
    );
    let median = finding.bottleneck_median.unwrap();
    assert_eq!(
        (median.layer, median.partition.as_deref()),
        (Layer::Detected, Some("orders/1"))
    );
}

#[test]
fn a_waterfall_begins_at_the_fault_and_no_stage_precedes_what_it_depends_on() {
    let finding = finding(&killed().end(40_000), 1);
    let waterfall = finding.waterfall.unwrap();
    let name = |node: Option<i32>, group: Option<&str>| {
        node.map_or_else(|| group.unwrap_or("").to_owned(), |node| node.to_string())
    };
    let stages: Vec<_> = waterfall
        .stages
        .iter()
        .map(|stage| {
            let whose = name(stage.node, stage.group.as_deref());
            (
                stage.layer.name(),
                whose,
                stage.not_before_ms.unwrap_or(-1),
                stage.time_ms.unwrap_or(-1),
                stage.what.as_str(),
            )
        })
        .collect();
    let expected = [
        ("detected", "2", 18_996, 19_001, "fenced"),
        ("detected", "", 18_996, 19_001, "leader 3, epoch 5"),
        ("committed", "", 19_002, 19_012, "offset 502"),
        ("fetched", "1", 19_004, 19_014, "offset 502"),
        ("fetched", "2", 18_996, -1, "offset 502"),
        ("fetched", "3", 19_004, 19_014, "offset 502"),
        ("broker_cache", "1", 19_010, 19_020, "Metadata response"),
        ("broker_cache", "2", 19_002, -1, "Metadata response"),
        ("broker_cache", "3", 19_010, 19_020, "Metadata response"),
        ("servable", "3", 19_017, 19_027, "accepts requests"),
        ("client_cache", "steady", 19_040, 19_040, "metadata cache"),
        ("route", "3", 19_045, 19_045, "first request"),
        ("delivery", "steady", 19_300, 19_300, "first ack"),
    ];
    let expected: Vec<_> = expected
        .into_iter()
        .map(|(layer, whose, from, until, what)| (layer, whose.to_owned(), from, until, what))
        .collect();
    assert_eq!(stages, expected);
    assert_eq!(
        (waterfall.change.as_str(), waterfall.last_ack_ms),
        ("leader 2 -> 3, epoch 4 -> 5", Some(19_300))
    );
    let down: Vec<i32> = waterfall
        .stages
        .iter()
        .filter(|stage| stage.is_down)
        .filter_map(|stage| stage.node)
        .collect();
    assert_eq!(down, [2, 2]);
    let client = waterfall
        .stages
        .iter()
        .find(|stage| stage.layer == Layer::ClientCache)
        .unwrap();
    assert_eq!(
        (
            client.never,
            client.by_reason.clone(),
            client.by_node.clone()
        ),
        (1, [("no_leader".to_owned(), 1)].into(), [(1, 1)].into())
    );
    let charged: Vec<_> = waterfall
        .segments
        .iter()
        .map(|segment| (segment.layer.name(), segment.for_ms))
        .collect();
    let expected = [
        ("detected", 8_976),
        ("committed", 16),
        ("fetched", 2),
        ("broker_cache", 6),
        ("client_cache", 20),
    ];
    assert_eq!(charged[..5], expected);
    assert_eq!(charged[5..], [("route", 5), ("delivery", 255)]);
}

#[test]
fn a_killed_controller_adds_an_election_before_detection() {
    let stream = killed()
        .followed(None, 10_050)
        .followed(Some(3), 13_000)
        .end(40_000);
    let finding = finding(&stream, 1);
    let sum = |layer: Layer| {
        let segments = &finding.waterfall.as_ref().unwrap().segments;
        segments
            .iter()
            .filter(|segment| segment.layer == layer)
            .map(|segment| segment.for_ms)
            .sum::<i64>()
    };
    assert_eq!(
        (sum(Layer::Committed), sum(Layer::Detected)),
        (2_950 + 16, 9_000 - 24 - 2_950)
    );
    assert_eq!(finding.bottleneck.unwrap().layer, Layer::Detected);
}

#[test]
fn a_start_without_leader_changes_or_waits_has_no_bottleneck() {
    let stream = killed()
        .step(2, "start", "2", 24_000)
        .record(510, registered(2), 29_000)
        .committed(510, 29_010)
        .fetched(1, 510, 29_010)
        .fetched(2, 511, 30_500)
        .record(512, unfenced(2), 31_000)
        .record(513, PartitionSpec(0, 3, 5, &[1, 2, 3]).changed(), 31_500)
        .committed(513, 31_520);
    let stream = [1, 2, 3].iter().fold(stream, |stream, node| {
        stream.fetched(*node, 513, 31_520).reports_partition(
            *node,
            PartitionSpec(0, 3, 5, &[1, 2, 3]),
            31_530,
        )
    });
    let finding = finding(&stream.end(40_000), 2);
    assert_eq!(finding.bottleneck, None);
    let waterfall = finding.waterfall.unwrap();
    let detected: Vec<_> = waterfall
        .stages
        .iter()
        .filter(|stage| stage.layer == Layer::Detected)
        .map(|stage| stage.what.as_str())
        .collect();
    assert_eq!(
        detected,
        [
            "registered, broker epoch 311",
            "caught up to its registration",
            "unfenced",
            "ISR 1 2 3"
        ]
    );
}

#[test]
fn a_wait_on_an_unprobed_partition_counts_as_unexplained() {
    let finding = finding(
        &cluster()
            .step(1, "kill", "2", 10_000)
            .gap(Pair("steady", 0, 7), 10_020, Some(19_000))
            .end(40_000),
        1,
    );
    assert_eq!(
        (finding.bottleneck, finding.waits, finding.unexplained),
        (None, 1, 1)
    );
}

#[test]
fn a_controlled_shutdown_has_no_bottleneck() {
    let stream = cluster()
        .step(1, "stop", "2", 10_000)
        .record(501, stopping(2), 10_200)
        .record(502, MOVED.changed(), 10_210)
        .committed(503, 10_230);
    let stream = propagated(stream, &[1, 2, 3], 10_230)
        .requested(STEADY, succeeded(1, "produce_error", 4), 10_400)
        .learned(STEADY, MOVED, 1, 4, 10_400)
        .routed(STEADY, 3, 10_405)
        .gap(STEADY, 10_215, Some(10_800))
        .end(40_000);
    assert_eq!(finding(&stream, 1).bottleneck, None);
}

#[test]
fn a_wait_that_a_later_step_ends_is_explained_by_that_steps_records() {
    // The node returns before its session expires, so its new registration moves its leaderships.
    let stream = cluster()
        .step(1, "kill", "2", 10_000)
        .step(2, "start", "2", 12_000)
        .record(501, registered(2), 17_000)
        .record(502, MOVED.changed(), 17_001);
    let stream = propagated(stream, &[1, 3], 17_010)
        .gap(STEADY, 10_020, Some(17_300))
        .end(40_000);
    let kill = finding(&stream, 1);
    let text = "orders/0: 7.0 of 7.3 s because broker 2 stayed in the ISR until its session \
                expired and the controller fenced it";
    assert_eq!(
        outline(kill.bottleneck.as_ref().unwrap()),
        (Layer::Detected, Some(2), None, false, text)
    );
    let waterfall = kill.waterfall.unwrap();
    assert_eq!(
        (
            waterfall.partition.as_deref(),
            waterfall.offset,
            waterfall.last_ack_ms
        ),
        (Some("orders/0"), 502, Some(17_300))
    );
    assert_eq!((kill.partitions, finding(&stream, 2).bottleneck), (0, None));
}

#[test]
fn a_leaders_error_is_named_only_if_the_client_got_it_and_not_just_the_probe() {
    for (code, why) in [
        (78, "broker 3 returned OFFSET_NOT_AVAILABLE (78)"),
        (
            6,
            "the new leader, broker 3, did not serve the partition yet",
        ),
    ] {
        let stream = rejecting(78)
            .requested(STEADY, succeeded(1, "produce_error", 4), 10_200)
            .learned(STEADY, MOVED, 1, 4, 10_200)
            .routed(STEADY, 3, 10_210)
            .rejected(STEADY, 3, code, 10_220)
            .serves(3, MOVED, None, 13_000)
            .gap(STEADY, 10_030, Some(13_020));
        let text = format!("orders/0: 2.8 of 3.0 s because {why}");
        assert_eq!(
            outline(&bottleneck(&stream.end(40_000), 1)),
            (Layer::Servable, Some(3), None, false, text.as_str())
        );
    }
}

#[test]
fn a_topic_deletion_propagates_to_brokers_and_clients() {
    use chaos_recording::layer_events::ControllerChange;
    use chaos_recording::sample::layers::topic_id;
    let removed = ControllerChange::TopicRemoved {
        topic: "orders".into(),
        topic_id: topic_id(),
    };
    let gone = || BrokerReport::Topic {
        topic: "orders".into(),
        topic_id: None,
        partition_count: 0,
        error: Some(3),
    };
    let stream = cluster()
        .step(1, "delete-topic", "orders", 10_000)
        .record(501, removed, 10_020)
        .committed(501, 10_030);
    let stream = [1, 2, 3].iter().fold(stream, |stream, node| {
        stream
            .fetched(*node, 501, 10_032)
            .report(*node, gone(), 10_040 + i64::from(*node))
    });
    let stream = stream
        .counted(STEADY, (3, 0), "metadata_error", 3, 10_100)
        .end(40_000);
    let finding = finding(&stream, 1);
    let text = "1 of 2 producers of `steady` had not discovered the change after 30.0 s";
    assert_eq!(
        outline(finding.bottleneck.as_ref().unwrap()),
        (Layer::ClientCache, None, Some("steady"), true, text)
    );
    let waterfall = finding.waterfall.unwrap();
    let seen: Vec<_> = waterfall
        .stages
        .iter()
        .map(|stage| (stage.layer.name(), stage.time_ms))
        .collect();
    let fetched = [("fetched", Some(10_032)); 3];
    let mut expected = vec![("detected", Some(10_020)), ("committed", Some(10_030))];
    expected.extend(fetched);
    expected.extend([1, 2, 3].map(|node| ("broker_cache", Some(10_040 + node))));
    expected.push(("client_cache", Some(10_100)));
    assert_eq!(
        (seen, waterfall.change.as_str()),
        (expected, "topic orders deleted")
    );
}

#[test]
fn the_cause_is_unknown_if_the_client_reports_no_leaders() {
    let stream = Sample::new(&[("steady", 1)])
        .image(&BEFORE, -1_500)
        .pairs("steady", 1, 1)
        .load("steady", -2, 40);
    let stream = stream.counted(STEADY, (0, 3), "unknown", 0, -1_300).step(
        1,
        "elect-leaders",
        "orders",
        10_000,
    );
    let stream = propagated(
        stream.record(503, MOVED.changed(), 10_020),
        &[1, 2, 3],
        10_030,
    )
    .gap(STEADY, 10_030, None)
    .end(40_000);
    let bottleneck = bottleneck(&stream, 1);
    assert_eq!(
        (bottleneck.layer, bottleneck.node, bottleneck.is_stuck),
        (Layer::Delivery, Some(3), true)
    );
    let text = "orders/0: from 10.0 s to the end of the run";
    assert_eq!(bottleneck.in_words, text);
}

#[test]
fn a_client_that_got_current_metadata_is_not_said_to_lack_a_refresh() {
    for (has_refreshed, is_blamed) in [(false, true), (true, false)] {
        let mut stream = elected(&[1, 2, 3]);
        if has_refreshed {
            stream = stream.requested(STEADY, succeeded(1, "produce_error", 4), 10_200);
        }
        let text = bottleneck(&stream.gap(STEADY, 10_030, None).end(40_000), 1).in_words;
        assert_eq!(text.contains("had not refreshed"), is_blamed, "{text}");
    }
}

/// The brokers have the new leader from 19.0 s. The former one is back at 40 s, and the run ends at
/// 45 s.
#[test]
fn stale_metadata_ends_with_the_former_leaders_return_unless_it_rejects_a_request() {
    const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    let returned =
        || propagated(detected_kill(), &[1, 3], 19_012).reports_partition(2, MOVED, 40_000);
    let text =
        |stream: Sample| bottleneck(&stream.gap(STEADY, 10_020, None).end(45_000), 1).in_words;
    assert_eq!(
        text(returned()),
        "orders/0: from 40.0 s to the end of the run"
    );
    let rejected = text(returned().rejected(STEADY, 2, NOT_LEADER_OR_FOLLOWER, 40_100));
    assert!(rejected.contains("had not refreshed"), "{rejected}");
}

#[test]
fn a_client_that_waited_for_its_only_bootstrap_address_is_not_said_to_lack_a_refresh() {
    for (first_address, why) in [
        (2, "used only one bootstrap address, that of broker 2"),
        (1, "had not refreshed its metadata"),
    ] {
        let bootstrapped = |node| {
            chaos_recording::apps::AppEvent::Bootstrapped {
                node: chaos_common::ids::BrokerId(node),
            }
            .of("steady")
        };
        let stream = propagated(detected_kill(), &[1, 3], 19_012)
            .at(-1_400, bootstrapped(first_address))
            .reports_partition(2, MOVED, 39_900)
            .at(40_030, bootstrapped(2))
            .requested(STEADY, succeeded(2, "disconnect", 4), 40_040)
            .learned(STEADY, MOVED, 2, 4, 40_040)
            .routed(STEADY, 3, 40_045)
            .gap(STEADY, 10_020, Some(40_300))
            .end(45_000);
        let text = bottleneck(&stream, 1).in_words;
        assert!(text.contains(why), "{text}");
    }
}

/// A paused leader is fenced only when its session expires, and its clients wait even longer for
/// its response.
#[test]
fn a_client_that_waits_for_a_paused_leader_has_stale_metadata() {
    let mut stream = propagated(detected_kill(), &[1, 3], 19_012);
    for timed in &mut stream.events {
        if let Event::StepRequested { action, effect, .. } = &mut timed.event {
            *effect = Effect::Fault(NodeEffect::Paused);
            *action = "pause".to_owned();
        }
    }
    let stream = stream
        .requested(STEADY, succeeded(1, "disconnect", 4), 40_040)
        .learned(STEADY, MOVED, 1, 4, 40_040)
        .routed(STEADY, 3, 40_045)
        .gap(STEADY, 10_020, Some(40_300))
        .end(45_000);
    let text = "orders/0: 21.0 of 30.3 s because `steady` had not refreshed its metadata";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::ClientCache, None, Some("steady"), false, text)
    );
}

#[test]
fn the_bottleneck_of_an_unfenced_failure_is_detection() {
    let stream = cluster()
        .step(1, "pause", "2", 10_000)
        .silent(2, 10_100)
        .step(2, "unpause", "2", 16_000)
        .reports_count(2, 3, 16_050);
    let found = bottleneck(&stream.gap(STEADY, 10_020, Some(16_100)).end(40_000), 1);
    let text =
        "orders/0: 6.0 of 6.1 s because broker 2 was down, but the controller had not fenced it";
    assert_eq!(
        outline(&found),
        (Layer::Detected, Some(2), None, false, text)
    );
    let stream = cluster()
        .step(1, "kill", "2", 10_000)
        .silent(2, 10_100)
        .gap(STEADY, 10_020, None)
        .end(18_000);
    let text = "orders/0: from 10.0 s to the end of the run because broker 2 was down, but the \
                controller had not fenced it";
    assert_eq!(
        outline(&bottleneck(&stream, 1)),
        (Layer::Detected, Some(2), None, true, text)
    );
}

#[test]
fn a_partition_without_a_leader_waits_for_one() {
    let lost = PartitionSpec(0, 0, 5, &[]);
    let stream = cluster()
        .step(1, "kill", "2", 10_000)
        .record(501, fenced(2), 19_000)
        .record(502, lost.changed(), 19_001)
        .committed(502, 19_010);
    let text = "orders/0: from 19.0 s to the end of the run because broker 2 had gone down and no \
                other in-sync replica could lead";
    assert_eq!(
        outline(&bottleneck(
            &stream.gap(STEADY, 10_020, None).end(40_000),
            1
        )),
        (Layer::Detected, Some(2), None, true, text)
    );
}

#[test]
fn a_leader_hint_does_not_depend_on_a_broker_cache() {
    // Broker 2 names the new leader in a Produce response, before its Metadata responses are polled
    // again.
    let stream = elected(&[1, 2, 3])
        .learned(STEADY, MOVED, 2, 2, 10_033)
        .delivered(STEADY, 3, 10_030, 10_060)
        .end(40_000);
    let finding = finding(&stream, 1);
    let waterfall = finding.waterfall.unwrap();
    let stage = |layer: Layer, node: Option<i32>| {
        waterfall
            .stages
            .iter()
            .find(|stage| stage.layer == layer && stage.node == node)
            .unwrap()
    };
    assert_eq!(
        stage(Layer::ClientCache, None).by_reason,
        [("leader_hint".to_owned(), 1)].into()
    );
    // The broker cache stage is not pulled in to the hint.
    assert_eq!(stage(Layer::BrokerCache, Some(2)).time_ms, Some(10_038));
    assert_eq!(finding.bottleneck, None);
}

#[test]
fn a_late_observation_is_bounded_by_its_dependent_stages() {
    // The log reader sees the record and its commit only after it has found the new controller.
    let stream = cluster()
        .step(1, "kill", "2", 10_000)
        .late_record(502, MOVED.changed(), 19_000, 21_000)
        .committed(503, 21_000);
    let stream = (1..=3).step_by(2).fold(stream, |stream, node| {
        stream.reports_partition(node, MOVED, 19_030)
    });
    let stages = finding(&stream.end(40_000), 1).waterfall.unwrap().stages;
    let seen: Vec<_> = stages
        .iter()
        .filter(|stage| {
            !stage.is_down && stage.layer <= Layer::BrokerCache && stage.layer != Layer::Fetched
        })
        .map(|stage| {
            (
                stage.layer.name(),
                stage.not_before_ms,
                stage.time_ms,
                stage.is_pulled_in,
            )
        })
        .collect();
    let expected = [
        ("detected", Some(19_000), Some(19_030), true),
        ("committed", Some(19_030), Some(19_030), true),
        ("broker_cache", Some(19_030), Some(19_030), false),
        ("broker_cache", Some(19_030), Some(19_030), false),
    ];
    assert_eq!(seen, expected);
}

#[test]
fn flaps_skipped_and_unclean_elections_and_ignored_responses_are_reported() {
    let none = PartitionSpec(0, 0, 5, &[2]);
    let back = PartitionSpec(0, 2, 6, &[2]);
    let mut unclean = PartitionSpec(2, 1, 5, &[1]).state();
    unclean.is_unclean = true;
    let stream = cluster()
        .step(1, "config", "orders", 10_000)
        .record(501, none.changed(), 10_020)
        .record(502, back.changed(), 10_040)
        .record(503, ControllerChange::PartitionChanged(unclean), 10_041)
        .committed(503, 10_050)
        .reports_partition(1, back, 10_060)
        .reports_partition(2, back, 10_900)
        .reports_partition(3, back, 10_100)
        .end(40_000);
    let remarks = finding(&stream, 1).remarks;
    let expected = [
        "Brokers disagreed on the leader of orders/0 for 840 ms: after broker 1 had the change, \
         broker 2 still returned leader 2, epoch 4.",
        "Leadership moved away and back on orders/0: leader 2 -> none -> 2 within 20 ms.",
        "Unclean election: orders/2 now has leader 1, epoch 5, ISR [1 2 3] -> [1].",
    ];
    for expected in expected {
        assert!(
            remarks.iter().any(|remark| remark.starts_with(expected)),
            "{expected}\nis not in\n{}",
            remarks.join("\n")
        );
    }
}

/// Broker 2 was frozen while the ISR of a partition that it does not lead shrank and grew again, so
/// it reports the same state throughout.
#[test]
fn a_broker_that_missed_a_reverted_change_is_not_stuck() {
    let full = PartitionSpec(2, 1, 4, &[1, 2, 3]);
    let small = PartitionSpec(2, 1, 4, &[1, 3]);
    let away = || {
        let stream = cluster()
            .reports_partition(2, full, 9_000)
            .step(1, "pause", "2", 10_000)
            .record(501, small.changed(), 19_000);
        let stream = [1, 3]
            .iter()
            .fold(stream.committed(501, 19_010), |stream, node| {
                stream
                    .fetched(*node, 501, 19_011)
                    .reports_partition(*node, small, 19_020)
            });
        stream
            .step(2, "unpause", "2", 40_000)
            .record(502, unfenced(2), 40_300)
            .fetched(2, 502, 40_600)
    };
    let grown = away()
        .record(503, full.changed(), 40_400)
        .committed(503, 40_410);
    let back = [1, 2, 3]
        .iter()
        .fold(grown, |stream, node| stream.fetched(*node, 503, 40_610));
    assert_eq!(finding(&back.end(60_000), 1).bottleneck, None);
    let bottleneck = bottleneck(&away().end(60_000), 1);
    let text = "broker 2 fetched offset 501 at 40.6 s but never applied it; it still reported \
                leader 1, epoch 4 for orders/2";
    assert_eq!(
        outline(&bottleneck),
        (Layer::BrokerCache, Some(2), None, true, text)
    );
}

#[test]
fn unapplied_records_cause_a_warning() {
    let unreadable = ControllerChange::NotTakenIn {
        reason: "it ends early".into(),
    };
    let stream = cluster()
        .step(1, "stop", "2", 10_000)
        .record(501, unreadable, 10_010)
        .record(503, MOVED.changed(), 10_020);
    let findings = findings(&stream.end(40_000));
    let reported = findings
        .warnings
        .iter()
        .find(|warning| warning.contains("metadata log"));
    assert!(
        reported.is_some_and(
            |warning| warning.starts_with("1 records of the metadata log could not be applied")
        ),
        "{reported:?}"
    );
}

#[test]
fn there_are_no_layer_findings_without_the_metadata_log() {
    let stream = Sample::new(&[("steady", 1)])
        .pairs("steady", 1, 1)
        .load("steady", -2, 20)
        .step(1, "kill", "2", 10_000);
    let findings = findings(&stream.gap(STEADY, 10_020, Some(19_000)).end(20_000));
    assert_eq!((findings.layers.len(), findings.probes), (0, None));
}
