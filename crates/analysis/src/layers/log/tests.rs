//! Replaying the metadata log.

use super::*;
use chaos_recording::event::Event;
use chaos_recording::layer_events::ControllerChange;
use chaos_recording::sample::Sample;
use chaos_recording::sample::layers::{
    PartitionSpec as Partition, fenced, registered, stopping, unfenced,
};

pub(crate) fn log(stream: &Sample) -> (MetadataLog, Index) {
    let mut log = MetadataLog::default();
    let mut index = Index::default();
    for timed in &stream.events {
        match &timed.event {
            Event::ControllerImage(image) => log.image(timed.time_us, image, &mut index),
            Event::ControllerRecord(record) => log.record(timed.time_us, record, &mut index),
            Event::ControllerTruncated { end_offset, .. } => log.truncated(*end_offset),
            _ => {}
        }
    }
    (log, index)
}

fn kinds(log: &MetadataLog) -> Vec<(i64, ChangeKind)> {
    log.changes()
        .iter()
        .map(|change| (change.offset, change.kind))
        .collect()
}

#[test]
fn changes_are_classified_by_what_differs() {
    let stream = Sample::new(&[])
        .image(&[Partition(0, 2, 4, &[1, 2, 3])], -1_000)
        .record(501, Partition(0, 3, 5, &[1, 3]).changed(), 9_000)
        .record(502, Partition(0, 3, 5, &[1]).changed(), 9_100)
        .record(503, Partition(0, 3, 5, &[1, 3]).changed(), 9_200)
        .record(504, Partition(0, 0, 6, &[]).changed(), 9_300)
        .record(505, Partition(1, 1, 0, &[1]).created(), 9_400);
    let (log, _) = log(&stream);
    let expected = [
        (501, ChangeKind::NewEpoch),
        (502, ChangeKind::IsrShrunk),
        (503, ChangeKind::Other),
        (504, ChangeKind::NewEpoch),
        (505, ChangeKind::Created),
    ];
    assert_eq!(kinds(&log), expected);
    let leader_at = |ms: i64| {
        log.state_at(0, ms * 1000)
            .and_then(|state| state.leader)
            .map(|leader| leader.0)
    };
    assert_eq!(
        [0, 8_994, 8_995, 9_299].map(leader_at),
        [Some(2), Some(2), Some(3), None]
    );
}

#[test]
fn unapplied_records_are_counted_once_unless_truncated() {
    let undecodable = || ControllerChange::NotTakenIn {
        reason: "it ends early".into(),
    };
    let before = Sample::new(&[])
        .record(480, undecodable(), -2_000)
        .image(&[Partition(0, 2, 4, &[1, 2, 3])], -1_000);
    let stream = before
        .record(501, undecodable(), 9_000)
        .record(501, undecodable(), 9_010)
        .record(502, undecodable(), 9_020);
    let (seen, _) = log(&stream);
    assert_eq!(
        (seen.unapplied(), seen.changes().len()),
        (3, 0),
        "the image is the first that is seen"
    );
    let cut = stream.at(
        9_100,
        Event::ControllerTruncated {
            end_offset: 502,
            records: 1,
        },
    );
    assert_eq!(log(&cut).0.unapplied(), 2);
}

#[test]
fn one_record_may_change_many_partitions() {
    let stream = Sample::new(&[])
        .image(
            &[
                Partition(0, 2, 4, &[1, 2]),
                Partition(1, 2, 4, &[1, 2]),
                Partition(2, 1, 4, &[1]),
            ],
            -1_000,
        )
        .record(501, Partition(0, 1, 5, &[1]).changed(), 9_000)
        .record(501, Partition(1, 1, 5, &[1]).changed(), 9_000)
        .record(501, Partition(2, 1, 4, &[1]).changed(), 9_000);
    assert_eq!(
        kinds(&log(&stream).0),
        [(501, ChangeKind::NewEpoch), (501, ChangeKind::NewEpoch)],
        "the third is as it was"
    );
}

#[test]
fn broker_events_are_recorded_once() {
    let stream = Sample::new(&[])
        .image(&[], -1_000)
        .record(501, stopping(2), 1_000)
        .record(502, fenced(2), 2_000)
        .record(503, fenced(2), 2_100)
        .record(504, registered(2), 3_000)
        .record(505, unfenced(2), 4_000);
    let event_kinds: Vec<EventKind> = log(&stream)
        .0
        .events()
        .iter()
        .map(|event| event.kind.clone())
        .collect();
    assert_eq!(
        event_kinds,
        [
            EventKind::Stopping,
            EventKind::Fenced,
            EventKind::Registered { broker_epoch: 311 },
            EventKind::Unfenced
        ]
    );
}

#[test]
fn records_that_a_new_controller_overwrites_are_discarded() {
    let mut stream = Sample::new(&[])
        .image(&[Partition(0, 2, 4, &[1, 2, 3])], -1_000)
        .record(501, Partition(0, 3, 5, &[1, 3]).changed(), 1_000)
        .record(502, fenced(2), 1_001)
        .record(501, Partition(0, 1, 5, &[1, 3]).changed(), 5_000)
        .record(501, Partition(0, 1, 5, &[1, 3]).changed(), 5_001);
    for timed in &mut stream.events {
        if let Event::ControllerRecord(record) = &mut timed.event {
            record.controller_epoch = LeaderEpoch(if timed.time_us < 2_000_000 { 3 } else { 4 });
        }
    }
    let (log, _) = log(&stream);
    assert_eq!(
        (kinds(&log), log.events().len()),
        (vec![(501, ChangeKind::NewEpoch)], 0)
    );
    assert_eq!(
        log.state_at(0, 9_000_000).and_then(|state| state.leader),
        Some(BrokerId(1))
    );
}

#[test]
fn truncated_records_are_discarded_and_the_next_image_adds_no_change() {
    let before = [Partition(0, 2, 4, &[1, 2, 3])];
    let stream = Sample::new(&[])
        .image(&before, -1_000)
        .record(501, fenced(2), 1_000)
        .record(502, Partition(0, 3, 5, &[1, 3]).changed(), 1_001)
        .at(
            3_000,
            Event::ControllerTruncated {
                end_offset: 502,
                records: 1,
            },
        )
        .image(&before, 3_001)
        .record(502, Partition(0, 1, 5, &[1, 3]).changed(), 3_100);
    let (log, _) = log(&stream);
    assert_eq!(
        (kinds(&log), log.events().len()),
        (vec![(502, ChangeKind::NewEpoch)], 1)
    );
    assert_eq!(log.changes()[0].after.leader, Some(BrokerId(1)));
}

#[test]
fn an_image_that_differs_is_a_change_whose_time_is_not_known() {
    let stream = Sample::new(&[])
        .image(
            &[Partition(0, 2, 4, &[1, 2, 3]), Partition(1, 1, 4, &[1])],
            -1_000,
        )
        .image(
            &[Partition(0, 3, 5, &[1, 3]), Partition(1, 1, 4, &[1])],
            7_000,
        );
    let (log, _) = log(&stream);
    assert_eq!(kinds(&log), [(500, ChangeKind::NewEpoch)]);
    assert_eq!(
        log.changes()[0].written,
        TimeBounds {
            not_before_us: None,
            time_us: 7_000_000
        }
    );
}

#[test]
fn a_timestamp_from_another_clock_is_ignored() {
    let change = |epoch: i32| Partition(0, 1, epoch, &[1]).changed();
    let stream = Sample::new(&[])
        .late_record(1, change(1), 8_000, 9_000)
        .late_record(2, change(2), -9_000, 9_000)
        .late_record(3, change(3), 9_500, 9_000);
    let written: Vec<Option<i64>> = log(&stream)
        .0
        .changes()
        .iter()
        .map(|change| change.written.not_before_us)
        .collect();
    assert_eq!(written, [Some(8_000_000), None, None]);
}
