use super::cursor::Cursor;
use super::metrics::{Arrival, SharedMetrics};
use super::positions::Positions;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, LeaderEpoch, TopicId, TopicName, TopicPartition, orders};
use chaos_kafka::admin::{
    AdminError, ClusterView, Divergence, ErrorCode, FetchPosition, PartitionView, TopicView,
};

const ORDERS: u128 = 7;

/// A view of `orders` with this topic ID, and the leader and epoch of each partition.
fn view(id: u128, partitions: &[(i32, i32)]) -> ClusterView {
    let partition = |(index, (leader, epoch)): (i32, &(i32, i32))| {
        PartitionView::sample(index, Some(*epoch), &[*leader], &[*leader])
    };
    let topic = TopicView {
        id: Some(TopicId(uuid::Uuid::from_u128(id))),
        ..TopicView::orders((0..).zip(partitions).map(partition).collect())
    };
    ClusterView {
        topics: vec![topic],
        ..ClusterView::default()
    }
}

fn apply(positions: &Positions, view: &ClusterView) {
    positions.apply_metadata(view, &[TopicName::from("orders")]);
}

fn advance(
    positions: &Positions,
    key: &TopicPartition,
    requested: &FetchPosition,
    next: i64,
    end: i64,
) -> bool {
    positions
        .update(key, requested, end, |cursor| {
            cursor.advance(LeaderEpoch(0), next);
        })
        .is_some()
}

/// The partitions that a broker leads, with their offsets.
fn led_by(positions: &Positions, node: i32) -> Vec<(i32, i64)> {
    positions
        .led_by(BrokerId(node), 0, 1, 0)
        .iter()
        .map(|(key, requested)| (key.partition.0, requested.from.offset))
        .collect()
}

#[test]
fn each_partition_is_fetched_from_its_leader_at_its_position() {
    let positions = Positions::default();
    assert!(positions.needs_refresh(), "nothing is known yet");
    apply(&positions, &view(ORDERS, &[(1, 0), (2, 0), (1, 0)]));
    assert_eq!(
        (led_by(&positions, 1), led_by(&positions, 2)),
        (vec![(0, 0), (2, 0)], vec![(1, 0)])
    );
    let (key, from) = positions.led_by(BrokerId(2), 0, 1, 0).remove(0);
    assert!(advance(&positions, &key, &from, 40, 50));
    assert!(
        !advance(&positions, &key, &from, 60, 60),
        "an obsolete response is ignored"
    );
    assert_eq!(
        (led_by(&positions, 2), positions.lag()),
        (vec![(1, 40)], (Some(10), 0))
    );
}

#[test]
fn a_failed_leader_stays_invalid_until_metadata_names_another() {
    let positions = Positions::default();
    apply(&positions, &view(ORDERS, &[(1, 4)]));
    let (key, from) = positions.led_by(BrokerId(1), 0, 1, 0).remove(0);
    positions.invalidate_leader(&key, &from);
    assert!(positions.needs_refresh() && led_by(&positions, 1).is_empty());
    assert_eq!(positions.lag(), (None, 1));
    apply(&positions, &view(ORDERS, &[(3, 3)]));
    assert!(positions.needs_refresh(), "an older epoch is not believed");
    apply(&positions, &view(ORDERS, &[(2, 5)]));
    assert_eq!(
        (led_by(&positions, 2), positions.needs_refresh()),
        (vec![(0, 0)], false)
    );
    // An error from an earlier epoch is ignored.
    positions.invalidate_leader(&key, &from);
    assert!(!positions.needs_refresh());
}

#[test]
fn added_partitions_and_recreated_topics_are_read_from_the_beginning() {
    let positions = Positions::default();
    apply(&positions, &view(ORDERS, &[(1, 9)]));
    let (key, from) = positions.led_by(BrokerId(1), 0, 1, 0).remove(0);
    assert!(advance(&positions, &key, &from, 40, 40));
    apply(&positions, &view(ORDERS, &[(1, 9), (1, 0)]));
    assert_eq!(led_by(&positions, 1), [(0, 40), (1, 0)]);
    let old = positions.led_by(BrokerId(1), 0, 1, 0).remove(0).1;
    apply(&positions, &view(ORDERS + 1, &[(1, 0)]));
    assert_eq!(
        led_by(&positions, 1),
        [(0, 0)],
        "the new topic has no second partition"
    );
    assert!(
        !advance(&positions, &orders(0), &old, 50, 50),
        "what the old topic gave does not count"
    );
}

#[tokio::test]
async fn consumer_metrics_are_reported_once() {
    let metrics = SharedMetrics::default();
    metrics.arrived(
        Moment(5),
        &Arrival {
            latencies_us: vec![(4_000, 1), (9_000, 1)],
            undated: 1,
            value_bytes: 200,
        },
        300,
    );
    metrics.arrived(Moment(9), &Arrival::default(), 60);
    metrics.code(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    metrics.truncated();
    metrics.failed(&AdminError::NoBootstrap);
    assert_eq!(
        metrics.last_arrival(),
        Moment(5),
        "an empty response is not an arrival"
    );
    let counts = metrics.take();
    assert_eq!(
        (
            counts.records,
            counts.undated,
            counts.bytes,
            counts.end_to_end_max_us
        ),
        (3, 1, 360, 9_000)
    );
    assert_eq!(
        counts.errors,
        [
            ("6".to_owned(), 1),
            ("LOG_TRUNCATION".to_owned(), 1),
            ("refused".to_owned(), 1)
        ]
        .into()
    );
    assert_eq!(
        metrics.take(),
        chaos_recording::consumers::ConsumerSecond::default()
    );
}

#[test]
fn stale_metadata_of_a_recreated_topic_causes_no_record_to_be_read_twice() {
    let positions = Positions::default();
    let old = view(ORDERS, &[(1, 0)]);
    let new = view(ORDERS + 1, &[(1, 0)]);
    let [of_old, of_new] = [(&old, 40), (&new, 5)].map(|(view, next)| {
        apply(&positions, view);
        let (key, requested) = positions.led_by(BrokerId(1), 0, 1, 0).remove(0);
        assert!(advance(&positions, &key, &requested, next, next));
        requested
    });
    positions.invalidate_leader(&orders(0), &of_old);
    apply(&positions, &old);
    assert_eq!(
        led_by(&positions, 1),
        [(0, 5)],
        "errors and metadata of the old topic are ignored"
    );
    for (failed, view, offset) in [(of_new, &old, 40), (of_old, &new, 5)] {
        positions.invalidate_leader(&orders(0), &failed);
        apply(&positions, view);
        assert_eq!(led_by(&positions, 1), [(0, offset)]);
    }
}

/// Has read offsets 0 to 39 in epoch 1, and 40 to 99 in epoch 3.
fn cursor() -> Cursor {
    let mut cursor = Cursor::default();
    for (epoch, next) in [(1, 10), (1, 40), (3, 70), (3, 100)] {
        cursor.advance(LeaderEpoch(epoch), next);
    }
    cursor
}

#[test]
fn after_a_truncation_reading_resumes_where_the_logs_diverge() {
    // The leader's epoch and its end offset; then the new offset and the epoch to validate next.
    for (epoch, end_offset, offset, last) in [
        (3, 70, 70, Some(3)),
        (1, 10, 10, Some(1)),
        (1, 60, 40, Some(1)),
        (2, 500, 40, Some(1)),
        (0, 20, 0, None),
    ] {
        let mut cursor = cursor();
        cursor.rewind(Divergence {
            epoch: LeaderEpoch(epoch),
            end_offset,
        });
        assert_eq!(
            (cursor.offset, cursor.last_epoch()),
            (offset, last.map(LeaderEpoch)),
            "epoch {epoch} ends at {end_offset}"
        );
    }
}

#[test]
fn an_offset_out_of_range_moves_to_the_nearer_end_and_forgets_its_epoch() {
    for (start, end, offset) in [(150, 200, 150), (0, 80, 80), (0, 200, 100)] {
        let mut cursor = cursor();
        cursor.reset(start, end);
        assert_eq!((cursor.offset, cursor.last_epoch()), (offset, None));
    }
}

#[test]
fn clients_divide_the_partitions_and_begin_at_the_given_offsets() {
    let positions = Positions::starting_at(std::sync::Arc::new([(orders(2), 70)].into()));
    apply(&positions, &view(ORDERS, &[(1, 0), (1, 0), (1, 0), (2, 0)]));
    let of_client = |client| {
        Vec::from_iter(
            positions
                .led_by(BrokerId(1), client, 2, 0)
                .iter()
                .map(|(key, at)| (key.partition.0, at.from.offset)),
        )
    };
    assert_eq!(
        (of_client(0), of_client(1), positions.sum()),
        (vec![(0, 0), (2, 70)], vec![(1, 0)], 70)
    );
}

#[test]
fn each_partition_comes_first_in_turn() {
    let positions = Positions::default();
    apply(&positions, &view(ORDERS, &[(1, 0); 3]));
    assert_eq!(
        [0, 1, 2, 3].map(|turn| positions.led_by(BrokerId(1), 0, 1, turn)[0].0.partition.0),
        [0, 1, 2, 0]
    );
}
