//! Which parts of a Metadata response are accepted: epochs, topic ids, leaders and merges.

use super::lab::{START, cluster_metadata, partition, topic, topic_error, topic_metadata};
use super::machine::MetadataLab;
use crate::core::metadata::Accepted;
use crate::event::UpdateReason;
use crate::wire::error::ErrorCode;
use crate::wire::producer_messages::{DecodedMetadata, DecodedTopic};
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex};

struct Cache(MetadataLab);

impl Cache {
    fn new() -> Self {
        let mut lab = MetadataLab::new(&[]);
        lab.machine.add_topic(&topic("orders"), lab.now);
        Self(lab)
    }

    fn update(&mut self, response: DecodedMetadata) -> Vec<UpdateReason> {
        self.0.machine.request_update(UpdateReason::Disconnect);
        let request = self.0.machine.next_request(self.0.now);
        match self.0.accept(&request, response) {
            Accepted::Updated { raised, .. } => raised,
            other => panic!("{other:?}"),
        }
    }

    fn update_partial(&mut self, response: DecodedMetadata) {
        let request = self.0.machine.next_request(self.0.now);
        assert!(!request.full);
        self.0.accept(&request, response);
    }

    fn leader(&self, index: i32) -> Option<(i32, Option<i32>)> {
        let (leader, epoch) = self
            .0
            .machine
            .snapshot()
            .leader(&topic("orders"), PartitionIndex(index))?;
        Some((leader.0, epoch.map(|LeaderEpoch(epoch)| epoch)))
    }
}

fn orders(id: u128, leader: i32, epoch: i32) -> DecodedTopic {
    topic_metadata("orders", id, vec![partition(0, leader, epoch)])
}

#[test]
fn the_epoch_rule() {
    let rows = [
        ("higher epoch", 7, 2, 6, Some((2, Some(6)))),
        (
            "equal epoch may change the leader",
            7,
            2,
            5,
            Some((2, Some(5))),
        ),
        (
            "lower epoch is stale: the cached leader stays",
            7,
            2,
            4,
            Some((1, Some(5))),
        ),
        (
            "another topic id: accepted even if lower",
            8,
            2,
            1,
            Some((2, Some(1))),
        ),
        (
            "no epoch: accepted, epoch unknown",
            7,
            2,
            -1,
            Some((2, None)),
        ),
    ];
    for (what, id, leader, epoch, expected) in rows {
        let mut cache = Cache::new();
        cache.update(cluster_metadata(2, vec![orders(7, 1, 5)]));
        cache.update(cluster_metadata(2, vec![orders(id, leader, epoch)]));
        assert_eq!(cache.leader(0), expected, "{what}");
    }
}

#[test]
fn epochs_of_old_versions_are_not_trusted() {
    let mut cache = Cache::new();
    cache.update(cluster_metadata(2, vec![orders(0, 1, 5)]));
    cache.update(DecodedMetadata {
        version: 8,
        ..cluster_metadata(2, vec![orders(0, 2, 3)])
    });
    assert_eq!(cache.leader(0), Some((2, None)));
    cache.update(cluster_metadata(2, vec![orders(0, 1, 1)]));
    assert_eq!(
        cache.leader(0),
        Some((1, Some(1))),
        "what had been seen is forgotten"
    );
}

#[test]
fn epochs_are_compared_per_partition() {
    let mut cache = Cache::new();
    cache.update(cluster_metadata(
        2,
        vec![topic_metadata(
            "orders",
            7,
            vec![partition(0, 1, 5), partition(1, 1, 5)],
        )],
    ));
    cache.update(cluster_metadata(
        2,
        vec![topic_metadata(
            "orders",
            7,
            vec![partition(0, 2, 4), partition(1, 2, 6)],
        )],
    ));
    assert_eq!(
        (cache.leader(0), cache.leader(1)),
        (Some((1, Some(5))), Some((2, Some(6))))
    );
}

#[test]
fn after_a_rebootstrap_a_lower_epoch_is_accepted_for_a_topic_with_an_id() {
    let mut cache = Cache::new();
    cache.update(cluster_metadata(2, vec![orders(7, 1, 5)]));
    cache.0.machine.rebootstrap();
    assert_eq!(cache.0.machine.snapshot().nodes[0].0, BrokerId(-1));
    cache.update(cluster_metadata(2, vec![orders(7, 2, 4)]));
    assert_eq!(cache.leader(0), Some((2, Some(4))));
}

#[test]
fn a_topic_with_an_error_vanishes_but_its_epochs_stay() {
    let mut cache = Cache::new();
    cache.update(cluster_metadata(2, vec![orders(0, 1, 5)]));
    let raised = cache.update(cluster_metadata(2, vec![topic_error("orders", 5)]));
    assert_eq!(
        raised,
        [UpdateReason::MetadataError(ErrorCode::LEADER_NOT_AVAILABLE)]
    );
    assert_eq!(
        cache.0.machine.snapshot().partition_count(&topic("orders")),
        None
    );
    assert_eq!(
        cache.0.machine.error_of(&topic("orders")),
        Some(ErrorCode::LEADER_NOT_AVAILABLE)
    );
    cache.update(cluster_metadata(2, vec![orders(0, 2, 4)]));
    assert_eq!(cache.leader(0), None, "stale, and nothing is cached");
    assert_eq!(
        cache.0.machine.snapshot().partition_count(&topic("orders")),
        Some(0)
    );
}

#[test]
fn a_leaderless_partition_counts_but_is_not_available() {
    let mut cache = Cache::new();
    let raised = cache.update(cluster_metadata(
        2,
        vec![topic_metadata(
            "orders",
            7,
            vec![partition(0, 1, 5), partition(1, -1, 5), partition(2, 9, 5)],
        )],
    ));
    assert!(raised.is_empty());
    let view = cache
        .0
        .machine
        .snapshot()
        .topic(&topic("orders"))
        .cloned()
        .unwrap();
    assert_eq!(view.partition_count(), 3);
    assert_eq!(
        view.available,
        [PartitionIndex(0)],
        "broker 9 is not in the response's list"
    );
    assert_eq!((cache.leader(1), cache.leader(2)), (None, None));
}

#[test]
fn a_partial_response_replaces_the_node_list_for_old_topics_too() {
    let mut cache = Cache::new();
    cache.update(cluster_metadata(2, vec![orders(7, 2, 5)]));
    cache.0.machine.add_topic(&topic("more"), START);
    cache.update_partial(cluster_metadata(
        1,
        vec![topic_metadata("more", 8, vec![partition(0, 1, 0)])],
    ));
    assert_eq!(
        cache.0.machine.snapshot().partition_count(&topic("orders")),
        Some(1),
        "kept"
    );
    assert_eq!(
        cache.leader(0),
        None,
        "its leader's node is gone from the list"
    );
    assert!(
        cache
            .0
            .machine
            .snapshot()
            .topic(&topic("orders"))
            .unwrap()
            .available
            .is_empty()
    );
}

#[test]
fn a_topic_stays_rejected_until_a_response_includes_it_or_is_full() {
    let mut cache = Cache::new();
    cache.update(cluster_metadata(2, vec![topic_error("orders", 17)]));
    assert!(cache.0.machine.is_invalid(&topic("orders")));
    cache.0.machine.add_topic(&topic("late"), START);
    cache.update_partial(cluster_metadata(2, vec![topic_error("late", 3)]));
    assert!(
        cache.0.machine.is_invalid(&topic("orders")),
        "a partial response about another topic"
    );
    assert_eq!(
        cache.0.machine.take_recoverable_error(&topic("orders")),
        Some(ErrorCode::INVALID_TOPIC_EXCEPTION),
        "and is reported again"
    );
    cache.update(cluster_metadata(
        2,
        vec![topic_metadata("orders", 7, vec![partition(0, 1, 5)])],
    ));
    assert!(!cache.0.machine.is_invalid(&topic("orders")));
}

#[test]
fn recoverable_errors_are_reported_once_to_the_first_caller() {
    let mut cache = Cache::new();
    cache.0.machine.add_topic(&topic("secret"), START);
    cache.update(cluster_metadata(
        2,
        vec![topic_error("orders", 17), topic_error("secret", 29)],
    ));
    assert_eq!(
        cache.0.machine.take_recoverable_error(&topic("other")),
        None
    );
    assert_eq!(
        cache.0.machine.take_recoverable_error(&topic("orders")),
        None,
        "the first question cleared all"
    );
    cache.update(cluster_metadata(2, vec![topic_error("orders", 17)]));
    assert_eq!(
        cache.0.machine.take_recoverable_error(&topic("orders")),
        Some(ErrorCode::INVALID_TOPIC_EXCEPTION)
    );
}
