//! Tests that a lane is not drawn beyond the point up to which the run recorded it.

use super::series;
use crate::series::charts::{Lane, PartitionEvent, UnreportedCaches};
use chaos_recording::event::{Event, Totals};
use chaos_recording::layer_events::ControllerChange;
use chaos_recording::sample::layers::{PartitionSpec, topic_id};
use chaos_recording::sample::scenarios::{BEFORE, cluster};
use chaos_recording::sample::{Pair, Sample};

/// `orders/0`.
fn first_lane(stream: &Sample) -> Lane {
    series(stream).partitions.topics.swap_remove(0)
}

#[test]
fn a_partition_is_known_until_its_first_dropped_change() {
    let mut stream = cluster();
    for change in 0..2_010 {
        stream = stream.record(
            501 + i64::from(change),
            PartitionSpec(0, 1 + change % 2, 5 + change, &[1, 2]).changed(),
            1_000 + i64::from(change),
        );
    }
    let lane = first_lane(&stream.end(40_000));
    // The first event comes from the metadata image.
    assert_eq!(
        (lane.events.len(), lane.events_left_out, lane.known_until_ms),
        (2_000, 11, Some(2_999))
    );
}

#[test]
fn a_partition_is_known_only_while_the_metadata_log_is_followed() {
    assert_eq!(first_lane(&cluster().end(40_000)).known_until_ms, None);
    let lost = |at_ms| {
        cluster()
            .followed(None, at_ms)
            .followed(None, at_ms + 1_000)
    };
    assert_eq!(
        first_lane(&lost(20_000).end(40_000)).known_until_ms,
        Some(20_000)
    );
    assert_eq!(
        first_lane(&lost(20_000).followed(Some(2), 29_000).end(40_000)).known_until_ms,
        None
    );
}

#[test]
fn a_deleted_partition_has_neither_leader_nor_epoch() {
    let removed = ControllerChange::TopicRemoved {
        topic: "orders".into(),
        topic_id: topic_id(),
    };
    let gone: PartitionEvent = (20_000, None, None, Vec::new(), 0);
    let again: PartitionEvent = (25_000, Some(1), Some(0), vec![1, 2], 3);
    let deleted = first_lane(
        &cluster()
            .record(501, removed, 20_000)
            .record(502, PartitionSpec(0, 1, 0, &[1, 2]).created(), 25_000)
            .end(40_000),
    );
    assert_eq!(deleted.events[1..], [gone.clone(), again]);
    // An image lists all existing partitions.
    let unseen = series(&cluster().image(&BEFORE[1..], 20_000).end(40_000))
        .partitions
        .topics;
    assert_eq!(
        (unseen[0].events.last(), unseen[1].events.len()),
        (Some(&gone), 1)
    );
}

#[test]
fn a_cache_is_known_until_its_producer_stops_or_a_change_is_dropped() {
    let pair = Pair("steady", 0, 0);
    let mut stream = Sample::new(&[("steady", 2)]);
    for change in 0..503 {
        let at_ms = 1_000 + i64::from(change);
        stream = stream.learned(
            pair,
            PartitionSpec(0, 1 + change % 2, change, &[1]),
            1,
            2 + u64::try_from(change).unwrap(),
            at_ms,
        );
    }
    stream = stream.counted(pair, (0, 3), "start", 2, 900);
    let cut = series(&stream).caches;
    assert_eq!(
        (
            cut.leaders[0].events.len(),
            cut.leaders[0].events_left_out,
            cut.leaders[0].known_until_ms
        ),
        (500, 3, Some(1_500))
    );
    assert_eq!(cut.counts[0].known_until_ms, None);
    let ended = series(
        &stream
            .totals("steady", 0, Totals::default(), &[], 3)
            .end(70_000),
    )
    .caches;
    assert_eq!(
        (
            ended.leaders[0].known_until_ms,
            ended.counts[0].known_until_ms
        ),
        (Some(1_500), Some(60_000))
    );
}

#[test]
fn producers_that_never_reported_their_caches_are_counted() {
    let pair = Pair("steady", 1, 0);
    let stream =
        Sample::new(&[("steady", 3), ("foreign", 2)]).counted(pair, (0, 3), "start", 2, 900);
    let unreported = series(&stream.learned(pair, BEFORE[0], 1, 2, 900).learned(
        Pair("steady", 2, 0),
        BEFORE[0],
        1,
        2,
        900,
    ))
    .caches
    .unreported;
    let caches_of = |group: &str, clients, counts, leaders| UnreportedCaches {
        group: group.to_owned(),
        clients,
        counts,
        leaders,
    };
    assert_eq!(
        unreported,
        [caches_of("steady", 3, 2, 1), caches_of("foreign", 2, 2, 2)]
    );

    // Four producers share two clients, and only the first producer of each client reports.
    let shared = Sample::new(&[("steady", 4)])
        .started(|run| run.groups[0].share = std::num::NonZeroU32::new(2));
    let shared = [0, 2].into_iter().fold(shared, |stream, producer| {
        stream.counted(Pair("steady", producer, 0), (0, 3), "start", 2, 900)
    });
    assert_eq!(
        series(&shared).caches.unreported,
        [caches_of("steady", 2, 0, 2)]
    );
}

/// The interesting caches are those that never learned of the new partitions.
#[test]
fn stale_caches_are_kept_at_the_limit() {
    let stream = (0..300).fold(Sample::new(&[("steady", 300)]), |stream, producer| {
        let pair = Pair("steady", producer, 0);
        let stream = stream.counted(pair, (0, 3), "start", 2, 900);
        if producer < 298 {
            stream.counted(pair, (3, 6), "age", 3, 12_000)
        } else {
            stream
        }
    });
    let caches = series(&stream.end(30_000)).caches;
    let behind: Vec<u32> = caches
        .counts
        .iter()
        .filter(|lane| lane.events.len() == 1)
        .map(|lane| lane.producer)
        .collect();
    assert_eq!(
        (caches.counts.len(), caches.counts_left_out, behind),
        (200, 100, vec![298, 299])
    );
}

/// A stale cache is visible only next to an updated one.
#[test]
fn updated_caches_get_half_of_the_limit_among_many_stale_ones() {
    let stream = (0..500).fold(Sample::new(&[("steady", 500)]), |stream, producer| {
        let pair = Pair("steady", producer, 0);
        let stream = stream.counted(pair, (0, 3), "start", 2, 900);
        match producer {
            300.. => stream.counted(pair, (3, 6), "age", 3, 12_000),
            // Stopped before the topic grew, so it is not stale.
            0..5 => stream.totals("steady", producer, Totals::default(), &[], 3),
            _ => stream,
        }
    });
    let mut stream = stream;
    for event in stream
        .events
        .iter_mut()
        .filter(|timed| matches!(timed.event, Event::ProducerTotals { .. }))
    {
        event.time_us = 5_000_000;
    }
    let caches = series(&stream.end(30_000)).caches;
    let count_where = |is: fn(usize) -> bool| {
        caches
            .counts
            .iter()
            .filter(|lane| is(lane.events.len()))
            .map(|lane| lane.producer)
            .collect::<Vec<_>>()
    };
    let behind = count_where(|events| events == 1);
    let followed = count_where(|events| events == 2);
    assert_eq!(
        (behind.len(), followed.len(), caches.counts_left_out),
        (100, 100, 300)
    );
    assert_eq!(
        behind[0], 5,
        "those that were over before did not stay behind"
    );
}

/// A killed run is drawn up to its last event, not to its planned end.
#[test]
fn a_killed_run_ends_with_its_last_event() {
    let stream = Sample::new(&[("steady", 1)])
        .load("steady", -2, 12)
        .at(12_500, Event::EventsLost { count: 1 });
    let found = series(&stream);
    assert_eq!(
        (found.to_ms, found.phases.last().map(|phase| phase.to_ms)),
        (12_500, Some(12_500))
    );
}
