//! Tests of the changes that watch mode reports.

use crate::trace::fixtures::*;
use crate::trace::observation::{FailureKind, TraceRound};
use crate::trace::{Change, changes, diagnose};
use chaos_common::ids::{BrokerId, LeaderEpoch};

/// The change lines from a healthy cluster to this one, without the overall diagnosis.
fn lines(inject: impl Fn(&mut TraceRound)) -> Vec<String> {
    let before = healthy();
    let mut after = healthy();
    inject(&mut after);
    between(&before, &after)
}

fn between(before: &TraceRound, after: &TraceRound) -> Vec<String> {
    let found = changes((before, &diagnose(before)), (after, &diagnose(after)));
    let lines = found.iter().map(Change::line);
    lines.filter(|line| !line.starts_with("now: ")).collect()
}

#[test]
fn every_kind_of_change_has_its_line() {
    type Row = (fn(&mut TraceRound), &'static [&'static str]);
    let rows: [Row; 9] = [
        (|_| {}, &[]),
        (
            |s| {
                edit_quorum(s, |quorum| {
                    quorum.leader = BrokerId(2);
                    quorum.leader_epoch = LeaderEpoch(8);
                });
            },
            &["active controller 1 -> 2, epoch 7 -> 8"],
        ),
        (
            |s| no_quorum(s, &[1, 2, 3], FailureKind::Silent),
            &[
                "active controller 1 -> unknown, epoch 7 -> unknown",
                "node 1: fetching the metadata log yes -> unknown",
                "node 2: fetching the metadata log yes -> unknown",
                "node 3: fetching the metadata log yes -> unknown",
            ],
        ),
        (
            |s| lose_third(s, 20_000),
            &[
                "node 3: responds yes -> timed out, fenced no -> yes, fetching the metadata log \
                 yes -> no",
                "brokers 1 and 2 report brokers 1,2,3 -> 1,2",
            ],
        ),
        (
            |s| {
                edit(s, &[1, 3], 0, |p| {
                    p.leader = Some(BrokerId(2));
                    p.leader_epoch = Some(LeaderEpoch(5));
                    p.isr = ids(&[2, 3]);
                    p.offline = ids(&[1]);
                });
            },
            &[
                "brokers 1 and 3 report orders/0: leader 1 in epoch 4, ISR 1,2,3, offline none -> \
                 leader 2 in epoch 5, ISR 2,3, offline 1",
            ],
        ),
        (
            |s| view_of(s, 2).topics.clear(),
            &["broker 2 reports orders: deleted"],
        ),
        (
            |s| {
                for id in [1, 2, 3] {
                    view_of(s, id)
                        .topics
                        .push(topic("payments", vec![partition(0)]).into());
                }
            },
            &["brokers 1, 2 and 3 report payments: created with 1 partition"],
        ),
        (
            |s| {
                for id in [1, 2] {
                    view_of(s, id).topics =
                        vec![topic("orders", [0, 1, 2, 3].map(partition).to_vec()).into()];
                }
            },
            &["brokers 1 and 2 report orders: partitions 3 -> 4"],
        ),
        (
            |s| reject(s, 1, 0, 75),
            &["orders/0: broker 1 returns UNKNOWN_LEADER_EPOCH (75)"],
        ),
    ];
    for (inject, expected) in rows {
        assert_eq!(lines(inject), expected);
    }
}

#[test]
fn the_end_of_an_error_is_reported_only_if_the_leader_serves() {
    let mut rejected = healthy();
    reject(&mut rejected, 1, 0, 6);
    assert_eq!(
        between(&rejected, &healthy()),
        ["orders/0: available again"]
    );
    let mut silent = healthy();
    time_out(&mut silent, &[1]);
    assert!(
        !between(&rejected, &silent)
            .iter()
            .any(|line| line.contains("available"))
    );
}

#[test]
fn offsets_and_ages_are_not_changes_and_the_diagnosis_is_reported_once() {
    let mut early = healthy();
    let mut late = healthy();
    for (observation, ms) in [(&mut early, 5_000), (&mut late, 9_000)] {
        time_out(observation, &[3]);
        last_fetch(observation, 3, ms);
        edit_quorum(observation, |quorum| quorum.high_watermark += ms);
    }
    assert_ne!(diagnose(&early).sentence, diagnose(&late).sentence);
    assert_eq!(
        changes((&early, &diagnose(&early)), (&late, &diagnose(&late))),
        []
    );
    let found = changes(
        (&healthy(), &diagnose(&healthy())),
        (&early, &diagnose(&early)),
    );
    assert!(
        found
            .last()
            .unwrap()
            .text
            .starts_with("now: Broker 3 is not responding"),
        "{found:?}"
    );
}

#[test]
fn changes_beyond_the_limit_are_only_counted() {
    let many = |epoch| {
        let mut observation = healthy();
        let partitions: Vec<_> = (0..3_000)
            .map(|index| chaos_kafka::admin::PartitionView {
                leader: Some(BrokerId(1)),
                leader_epoch: Some(LeaderEpoch(epoch)),
                ..partition(index)
            })
            .collect();
        let shared = std::sync::Arc::new(topic("many", partitions));
        for id in [1, 2, 3] {
            view_of(&mut observation, id).topics = vec![std::sync::Arc::clone(&shared)];
        }
        observation
    };
    let found = between(&many(1), &many(2));
    assert_eq!(found.len(), 51);
    assert_eq!(found[50], "and 2,950 similar changes");
}
