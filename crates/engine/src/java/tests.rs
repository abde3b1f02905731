//! The engine without a JVM: driver lines and the metrics that result.

use std::time::Duration;

use super::collector::LineCollector;
use super::*;
use crate::fixtures;
use chaos_common::clock::{Clock, Moment};
use chaos_model::{Arrivals, EngineKind, Load};
use chaos_recording::channel::{self, EventSource};
use chaos_recording::event::{Event, GroupSecond, TimedEvent, Totals};

pub(crate) fn group(load: Load) -> ProducerSpec {
    ProducerSpec {
        name: "steady".into(),
        count: 2,
        engine: EngineKind::Java,
        load,
        ..fixtures::group()
    }
}

/// When the group becomes active; second 0 begins then too. It is later than a manual clock's first
/// reading.
const START: Moment = Moment(100_000_000_000);

const OPEN: Load = Load::Open {
    rate_per_second: 10.0,
    arrivals: Arrivals::Constant,
};

fn collector(load: Load) -> (LineCollector, EngineContext, EventSource) {
    let group = group(load);
    let (events, source) = channel::channel(START, 0, 256);
    let context = fixtures::context(&Clock::manual(), START, events);
    (
        LineCollector::new(&group, supported_metrics(&group, (true, true)), &context),
        context,
        source,
    )
}

fn feed(collector: &mut LineCollector, lines: &[&str]) -> Result<(), DriverError> {
    for text in lines {
        collector.process_line(line::parse(text.as_bytes()).unwrap())?;
    }
    Ok(())
}

/// The events that these lines cause. If the collector is closed at that second, also the clients'
/// final events.
fn collect(load: Load, lines: &[&str], close_at: Option<u64>) -> (Vec<TimedEvent>, Vec<Event>) {
    let (mut collector, _, mut source) = collector(load);
    feed(&mut collector, lines).unwrap();
    let last = close_at.map(|second| collector.close(START + Duration::from_secs(second)));
    (
        std::iter::from_fn(|| source.try_next()).collect(),
        last.unwrap_or_default(),
    )
}

fn seconds(events: &[TimedEvent]) -> Vec<GroupSecond> {
    let second = |event: &TimedEvent| {
        if let Event::Second(second) = &event.event {
            Some(GroupSecond::clone(second))
        } else {
            None
        }
    };
    events.iter().filter_map(second).collect()
}

fn totals(events: &[Event]) -> Vec<Totals> {
    let totals_in = |event: &Event| {
        if let Event::ProducerTotals { totals, .. } = event {
            Some(*totals)
        } else {
            None
        }
    };
    events.iter().filter_map(totals_in).collect()
}

#[test]
fn driver_output_becomes_the_groups_metrics() {
    let lines = [
        r#"{"made":[[0,0]],"sent":[[0,1]],"late":[[5,1]],"blocked":[[0,0,0]],"clients":[[0,null,100]],"process":[10000,900,5],"t":[1000,1000]}"#,
        r#"{"metadata":[["sent",0,2000,-1,[]],["updated",0,5000,2,[[0,3]]]],"waits":[[0,0,6000,5900,1]],"t":[7000,7000]}"#,
        r#"{"sent":[[0,1]],"records":[[0,0,2,0,10,20000,0,0]]}"#,
        r#"{"errors":[[1,"indeterminate","TimeoutException",null,"x"],[2,"failed","TimeoutException",null,"y"]],"made":[[1,50000]],
            "sent":[[0,3],[1,2]],"records":[[0,0,1,100000,100010,300000,1,0],[1,0,-1,50000,50010,310000,2,0],[0,0,2,200000,200010,320000,0,0],
            [1,0,0,150000,150010,320000,0,0]],"metadata":[["sent",0,330000,2,[]],["cut_off",0,340000,0,[]]],"blocked":[],"end":250000,"t":[400000,400000]}"#,
        r#"{"t":[1000000,1000000]}"#,
    ];
    let (events, last) = collect(OPEN, &lines, Some(1));
    let second = &seconds(&events)[0];
    assert_eq!(
        second.counts,
        Totals {
            due: 5,
            sent: 5,
            ok: 3,
            failed: 1,
            indeterminate: 1
        }
    );
    assert_eq!(second.metadata_requests.as_ref().unwrap()["unknown"], 2);
    assert_eq!(
        (second.blocked_metadata, second.blocked_memory),
        (Some(1), Some(0))
    );
    assert_eq!(
        (
            second.buffer_free_bytes,
            second.metadata_request_bytes,
            second.stalled_pairs
        ),
        (None, None, None),
        "not every client reports them"
    );
    let requests: Vec<(&str, u64, i32)> = events
        .iter()
        .filter_map(|event| match &event.event {
            Event::MetadataRequest {
                outcome,
                round_trip_us,
                node,
                reason,
                full: None,
                ..
            } if reason == "unknown" => Some((outcome.as_str(), *round_trip_us, node.0)),
            _ => None,
        })
        .collect();
    assert_eq!(
        requests,
        [("updated", 3_000, -1), ("disconnected", 10_000, 2)]
    );
    let growth = |event: &TimedEvent| {
        matches!(
            &event.event,
            Event::PartitionCount { from: 0, to: 3, reason: None, .. } if event.time_us == 5_000
        )
    };
    assert_eq!(events.iter().filter(|event| growth(event)).count(), 1);
    assert!(events.iter().any(
        |event| matches!(&event.event, Event::ClientProcess(process) if process.rss_bytes == 900)
    ));
    let first = Totals {
        due: 3,
        sent: 3,
        ok: 2,
        failed: 0,
        indeterminate: 1,
    };
    assert_eq!(
        totals(&last),
        [
            first,
            Totals {
                due: 2,
                sent: 2,
                ok: 1,
                failed: 1,
                indeterminate: 0
            }
        ]
    );
}

#[test]
fn snapshots_report_only_changes() {
    let lines = [
        r#"{"made":[[0,0]],"metadata":[["updated",0,1000,1,[[0,3]]],["updated",0,2000,2,[]],["updated",0,3000,3,[[0,6]]]]}"#,
        r#"{"metadata":[["updated",0,4000,4,[[0,0]]],["updated",0,5000,5,[]],["updated",0,6000,6,[[0,2]]]]}"#,
    ];
    let (events, last) = collect(Load::Max, &lines, Some(1));
    let change = |event: &TimedEvent| match event.event {
        Event::PartitionCount { from, to, .. } => Some((event.time_us, from, to)),
        _ => None,
    };
    let changes: Vec<_> = events.iter().filter_map(change).collect();
    assert_eq!(
        changes,
        [(1_000, 0, 3), (3_000, 3, 6), (4_000, 6, 0), (6_000, 0, 2)]
    );
    let cached = |event: &Event| {
        if let Event::ProducerTotals {
            cached_partitions, ..
        } = event
        {
            cached_partitions.clone()
        } else {
            None
        }
    };
    assert_eq!(last.iter().find_map(cached).unwrap()["orders"], 2);
}

#[test]
fn an_abandoned_record_counts_once() {
    let lines = [
        r#"{"made":[[0,0]],"sent":[[0,1]],"records":[[0,0,-1,0,0,1000000,-1,0]],"t":[1000001,1000001]}"#,
        r#"{"sent":[[0,2]],"records":[[0,0,2,0,0,1500000,0,0],[0,0,2,1000001,1000001,1500000,0,0]],"t":[1500001,1500001]}"#,
    ];
    let (events, last) = collect(
        Load::Closed {
            wait: Duration::from_secs(1),
            every: Duration::ZERO,
        },
        &lines,
        Some(2),
    );
    assert_eq!(
        totals(&last),
        [Totals {
            due: 2,
            sent: 2,
            ok: 1,
            failed: 0,
            indeterminate: 1
        }]
    );
    let late = |event: &TimedEvent| {
        matches!(
            &event.event, Event::RecordErrors { outcome, count: 1, .. } if outcome == "late_ok"
        )
    };
    assert!(events.iter().any(late), "{events:?}");
}

#[test]
fn seconds_are_reported_when_complete_and_a_pause_skips_none() {
    let (events, _) = collect(
        Load::Max,
        &[
            r#"{"t":[-300,-300]}"#,
            r#"{"t":[999999,999999]}"#,
            r#"{"t":[3100000,3100000]}"#,
        ],
        None,
    );
    assert_eq!(
        seconds(&events)
            .iter()
            .map(|second| second.second)
            .collect::<Vec<_>>(),
        [0, 1, 2]
    );
}

#[test]
fn unknown_ids_are_errors_and_dropped_events_are_counted() {
    for text in [
        r#"{"sent":[[2,1]]}"#,
        r#"{"made":[[2,0]]}"#,
        r#"{"metadata":[["sent",1,0,0,[]]]}"#,
        r#"{"made":[[0,0]],"metadata":[["updated",0,0,0,[[1,3]]]]}"#,
        r#"{"made":[[0,0]],"records":[[0,1,0,0,0,0,0,0]]}"#,
        r#"{"made":[[0,0]],"records":[[0,0,0,0,0,0,7,0]]}"#,
        r#"{"records":[[0,0,0,0,0,0,0,0]]}"#,
        r#"{"blocked":[[9,0,0]]}"#,
    ] {
        let (mut collector, _, _source) = collector(Load::Max);
        assert!(
            matches!(feed(&mut collector, &[text]), Err(DriverError::Unknown(_))),
            "{text}"
        );
    }
    let (events, _) = collect(
        Load::Max,
        &[r#"{"untold":3,"metadata_lost":1,"t":[5,5]}"#],
        None,
    );
    assert!(
        events
            .iter()
            .any(|event| matches!(event.event, Event::EventsLost { count: 4 }))
    );
}

#[test]
fn the_heap_has_room_for_every_clients_buffer() {
    let mut group = group(Load::Max);
    assert_eq!(heap_bytes(&group) >> 20, 256 + 2 * 34);
    group
        .config
        .insert("buffer.memory".into(), "1048576".into());
    group.count = 10;
    group.share = std::num::NonZeroU32::new(4);
    assert_eq!(heap_bytes(&group) >> 20, 256 + 3 * 3);
    group.count = PRODUCERS_MAX + 1;
    assert!(
        JavaEngine::default()
            .check(&group)
            .unwrap_err()
            .is_plan_fault()
    );
}

#[test]
fn records_sent_while_a_second_is_reported_count_as_due() {
    // Outcomes are complete until 1 s, but the producers have already sent the records due at 1 s
    // and 1.05 s.
    let (events, _) = collect(
        OPEN,
        &[r#"{"made":[[0,0],[1,0]],"sent":[[0,11],[1,11]],"t":[1000000,1060000]}"#],
        None,
    );
    let counts = seconds(&events)[0].counts;
    assert_eq!((counts.due, counts.sent), (22, 22));
}

#[test]
fn records_sent_before_a_late_stop_command_count_as_due() {
    // The stop command for 1 s arrives at 1.04 s.
    let lines = [
        r#"{"made":[[0,0],[1,0]],"sent":[[0,11],[1,10]],"t":[1030000,1030000]}"#,
        r#"{"end":1050000,"t":[1100000,1100000],"last":1}"#,
    ];
    let (events, last) = collect(OPEN, &lines, Some(2));
    assert_eq!(
        totals(&last)
            .iter()
            .map(|totals| (totals.due, totals.sent))
            .collect::<Vec<_>>(),
        [(11, 11), (10, 10)]
    );
    assert_eq!(
        seconds(&events)
            .iter()
            .map(|second| second.counts.due)
            .sum::<u64>(),
        21
    );
}

#[test]
fn records_fail_if_their_client_cannot_be_created() {
    let lines = [
        r#"{"errors":[[1,"failed","ConfigException",null,"No resolvable bootstrap urls"]],"sent":[[0,1]],"made":[[0,7]],
            "records":[[0,0,-1,0,7,9,1,0]]}"#,
        r#"{"end":1,"t":[1000000,1000000]}"#,
    ];
    let (events, last) = collect(OPEN, &lines, Some(1));
    assert_eq!(
        totals(&last),
        [Totals {
            due: 1,
            sent: 1,
            ok: 0,
            failed: 1,
            indeterminate: 0
        }]
    );
    assert!(events.iter().any(|event| matches!(
        &event.event, Event::RecordErrors { outcome, count: 1, .. } if outcome == "failed"
    )));
}

#[test]
fn an_outcome_dated_before_its_record_is_counted_as_early() {
    // Completed before its send time, before its due time, and exactly at both.
    let records = r#"{"made":[[0,0]],"sent":[[0,3]],"records":[[0,0,2,0,10,9,0,0],[0,0,2,12,10,11,0,0],[0,0,2,20,20,20,0,0]]}"#;
    let (events, _) = collect(Load::Max, &[records, r#"{"t":[1000000,1000000]}"#], None);
    let early = |event: &TimedEvent| {
        if let Event::RecordErrors { outcome, count, .. } = &event.event {
            Some((outcome.clone(), *count))
        } else {
            None
        }
    };
    assert_eq!(
        events.iter().filter_map(early).collect::<Vec<_>>(),
        [("early".to_owned(), 2)]
    );
    assert_eq!(seconds(&events)[0].counts.ok, 3);
}

#[test]
fn waits_are_unknown_if_the_client_is_shared_or_does_not_report_them() {
    let mut group = group(Load::Max);
    let waits = |group: &ProducerSpec, reports_waits| {
        let supported = supported_metrics(group, reports_waits);
        (supported.waits_for_metadata, supported.waits_for_memory)
    };
    assert_eq!(waits(&group, (true, true)), (true, true));
    assert_eq!(waits(&group, (false, true)), (false, true));
    group.share = std::num::NonZeroU32::new(2);
    assert_eq!(waits(&group, (true, true)), (false, false));
}

#[test]
fn clients_have_recovered_only_when_new_records_are_served_and_none_is_left_behind() {
    let (mut collector, EngineContext { ledger, .. }, _source) = collector(Load::Max);
    let seconds = [
        (
            r#""made":[[0,0]],"sent":[[0,1]],"records":[[0,0,0,0,0,9,0,0]]"#,
            Err("has not reported"),
        ),
        (
            r#""errors":[[1,"failed","TimeoutException",null,"x"]]"#,
            Err("has no result for a record sent during the wait"),
        ),
        (
            r#""sent":[[0,2]]"#,
            Err("has no result for a record sent during the wait"),
        ),
        // Partition 0 is served while record 1 is stuck on partition 1, and then fails.
        (
            r#""sent":[[0,3]],"records":[[0,0,0,3100000,3100000,3100009,0,2]]"#,
            Err("has 1 records without a response"),
        ),
        (
            r#""records":[[0,0,1,2100000,2100000,4100000,1,1]]"#,
            Err("has 1 stalled producer-partition pairs"),
        ),
        (
            r#""sent":[[0,5]],"records":[[0,0,1,5100000,5100000,5100009,0,3]]"#,
            Ok(()),
        ),
    ];
    let name = group(Load::Max).name;
    for ((line, expected), second) in seconds.into_iter().zip(1..) {
        feed(
            &mut collector,
            &[&format!(
                r#"{{{line},"t":[{second}000000,{second}000000]}}"#
            )],
        )
        .unwrap();
        let served = ledger
            .service
            .served_since(START + Duration::from_millis(1_500));
        assert_eq!(
            served.map(drop),
            expected.map_err(|why| format!("group `{name}` {why}")),
            "second {second}"
        );
    }
    feed(&mut collector, &[r#"{"records":[[0,0,1,5200000,5200000,6000009,0,4]],"end":6100000,"t":[7000000,7000000]}"#]).unwrap();
    assert_eq!(
        ledger.service.served_since(START + Duration::from_secs(6)),
        Err("no producer group is sending".to_owned())
    );
}

#[test]
fn the_drivers_observations_become_evidence_and_explain_timeouts() {
    let line = r#"{"errors":[[1,"indeterminate","TimeoutException",null,"Expiring 1 record(s)"]],"made":[[0,0]],"sent":[[0,1]],
        "records":[[0,0,1,0,10,300000,1,0]],"waits":[[0,1,6000,5900,1]],"warnings":[[3,"WARN Sender: batch 17 was split"]],"observations":[
        {"signal":"error","api":18,"code":35,"node":1,"count":1,"max_us":0,"text":""},
        {"signal":"failed","stage":"login","node":2,"count":4,"max_us":0,"text":"Invalid username or password"}],"t":[1000000,1000000]}"#;
    let (events, _) = collect(Load::Max, &[line], None);
    let explained =
        "Expiring 1 record(s). Recent connection error (broker 2): Invalid username or password";
    assert!(
        events.iter().any(
            |event| matches!(&event.event, Event::RecordErrors { text, .. } if text == explained)
        ),
        "{events:?}"
    );
    let expected = serde_json::json!([
        {
            "signal": "failed",
            "stage": "login",
            "node": 2,
            "count": 4,
            "text": "Invalid username or password"
        },
        { "signal": "buffer_full", "count": 1, "max_us": 5900 },
        {
            "signal": "logged",
            "kind": "WARN Sender batch was split",
            "count": 3,
            "text": "WARN Sender: batch 17 was split"
        },
    ]);
    assert_eq!(
        serde_json::to_value(crate::evidence::sum_of(events, "steady")).unwrap(),
        expected
    );
}
