//! Tests of the causes that concern partitions.

use super::{check, check_first, diagnosed};
use crate::trace::diagnosis::{Cause, NoLeader, Outcome};
use crate::trace::fixtures::*;
use crate::trace::observation::TraceRound;
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex};
use chaos_kafka::admin::ErrorCode;

#[test]
fn leaderless_partitions_are_diagnosed() {
    const BY_ALL: &[i32] = &[1, 2, 3];
    check(&[
        (
            "its only replica is down",
            |s| {
                edit(s, BY_ALL, 0, |p| {
                    p.leader = None;
                    p.error = Some(ErrorCode::LEADER_NOT_AVAILABLE);
                    p.replicas = ids(&[2]);
                    p.isr = ids(&[2]);
                    p.offline = ids(&[2]);
                });
            },
            Cause::NoLeader(NoLeader::AllReplicasDown),
            &[2],
            "orders/0 has no leader: its only replica is down (replicas 2, offline 2, ISR 2, \
             eligible unknown).",
        ),
        (
            "the leader has no such listener",
            |s| {
                edit(s, BY_ALL, 0, |p| {
                    p.leader = None;
                    p.error = Some(ErrorCode::LISTENER_NOT_FOUND);
                });
            },
            Cause::ListenerNotFound,
            &[],
            "orders/0 has a leader that does not advertise the listener used for this request \
             (LISTENER_NOT_FOUND (72))",
        ),
    ]);
}

#[test]
fn the_reason_for_a_missing_leader_depends_on_the_isr_and_the_elr() {
    use NoLeader::{AllReplicasDown, IsrDown, IsrEmpty, IsrEmptyElrUnknown, NotElected};
    /// The ISR, the offline replicas and the ELR if it is known; then the reason and its text.
    type Row = (
        &'static [i32],
        &'static [i32],
        Option<&'static [i32]>,
        NoLeader,
        &'static str,
    );
    let no_elr = "the ISR is empty and there are no eligible leader replicas (replicas 1,2,3, \
                  offline 1, ISR none, eligible none)";
    let unknown_elr = "the eligible leader replicas (ELR) could not be queried (replicas 1,2,3, \
                       offline 1, ISR none, eligible unknown)";
    let rows: [Row; 6] = [
        (
            &[1],
            &[1, 2, 3],
            None,
            AllReplicasDown,
            "orders/0 has no leader: all replicas are down",
        ),
        (&[], &[1], Some(&[]), IsrEmpty, no_elr),
        (&[], &[1], None, IsrEmptyElrUnknown, unknown_elr),
        (
            &[],
            &[1],
            Some(&[1]),
            IsrDown,
            "all eligible replicas are down, and the running replicas may lack committed records",
        ),
        (&[1], &[1], None, IsrDown, "ISR 1, eligible unknown"),
        (
            &[2, 3],
            &[],
            None,
            NotElected,
            "an eligible replica is running but has not been elected",
        ),
    ];
    for (isr, offline, elr, why, text) in rows {
        let diagnosis = diagnosed(|s| {
            edit(s, &[1, 2, 3], 0, |p| {
                p.leader = None;
                p.isr = ids(isr);
                p.offline = ids(offline);
            });
            if let Some(elr) = elr {
                eligible(s, 0, elr);
            }
        });
        check_first(text, &diagnosis, Cause::NoLeader(why), &[1, 2, 3], text);
    }
}

#[test]
fn leader_errors_are_diagnosed() {
    check(&[
        (
            "not the leader",
            |s| reject(s, 1, 0, 6),
            Cause::NotLeader,
            &[1],
            "broker 1 returns NOT_LEADER_OR_FOLLOWER (6) for leader epoch 4",
        ),
        (
            "fenced epoch",
            |s| reject(s, 1, 0, 74),
            Cause::FencedEpoch,
            &[1],
            "Brokers report a stale leader epoch for orders/0",
        ),
        (
            "unknown epoch",
            |s| reject(s, 1, 0, 75),
            Cause::UnknownEpoch,
            &[1],
            "so it has not applied that epoch yet",
        ),
        (
            "storage error",
            |s| reject(s, 1, 0, 56),
            Cause::StorageError,
            &[1],
            "orders/0 is unavailable because of a disk failure",
        ),
        (
            "no listener there",
            |s| reject(s, 1, 0, 72),
            Cause::ListenerNotFound,
            &[1],
            "LISTENER_NOT_FOUND (72)",
        ),
        (
            "not committed yet",
            |s| reject(s, 1, 0, 78),
            Cause::NotYetServed,
            &[1],
            "high watermark has not caught up yet",
        ),
        (
            "another code",
            |s| reject(s, 1, 0, 3),
            Cause::Unserved(ErrorCode(3)),
            &[1],
            "returns UNKNOWN_TOPIC_OR_PARTITION (3)",
        ),
    ]);
}

#[test]
fn under_replicated_partitions_are_diagnosed() {
    let out = |s: &mut TraceRound| {
        for index in 0..3 {
            edit(s, &[1, 2, 3], index, |p| p.isr = ids(&[1, 2]));
        }
    };
    let diagnosis = diagnosed(out);
    let finding = &diagnosis.findings[0];
    assert_eq!(
        (finding.cause, &finding.nodes, finding.partition_count),
        (Cause::OutOfSync, &ids(&[3]), 3)
    );
    assert_eq!(finding.partitions, [0, 1, 2].map(orders));
    assert_eq!(
        diagnosis.sentence,
        "orders/0 and 2 other partitions are under-replicated: for orders/0, replicas 1,2,3, ISR \
         1,2."
    );
}

#[test]
fn brokers_that_disagree_are_diagnosed() {
    type Row = (
        &'static str,
        fn(&mut TraceRound),
        &'static [i32],
        &'static str,
    );
    let rows: [Row; 6] = [
        (
            "one shows the leader before",
            |s| {
                edit(s, &[1, 2], 0, |p| {
                    p.leader = Some(BrokerId(2));
                    p.leader_epoch = Some(LeaderEpoch(5));
                });
            },
            &[3],
            "Brokers disagree about orders/0: brokers 1 and 2 report leader 2 in epoch 5; broker \
             3 reports leader 1 in epoch 4.",
        ),
        (
            "the newest is right, also where it is alone",
            |s| {
                edit(s, &[1], 0, |p| {
                    p.leader = Some(BrokerId(2));
                    p.leader_epoch = Some(LeaderEpoch(5));
                });
            },
            &[2, 3],
            "broker 1 reports leader 2 in epoch 5; brokers 2 and 3 report leader 1 in epoch 4",
        ),
        (
            "another ISR",
            |s| edit(s, &[2], 1, |p| p.isr = ids(&[1, 2])),
            &[2],
            "orders/1: brokers 1 and 3 report ISR 1,2,3; broker 2 reports ISR 1,2",
        ),
        (
            "one does not know the topic",
            |s| view_of(s, 2).topics.clear(),
            &[2],
            "orders/0 and 2 other partitions: for orders/0, brokers 1 and 3 report leader 1 in \
             epoch 4; broker 2 reports no such partition",
        ),
        (
            "one knows the topic that was there before",
            |s| report_old_topic(s, &[3]),
            &[3],
            "brokers 1 and 2 report topic id 00000000-0000-0000-0000-000000000007, leader 1 in \
             epoch 4; broker 3 reports topic id",
        ),
        (
            "only about who is there",
            |s| {
                view_of(s, 2)
                    .brokers
                    .retain(|broker| broker.id != BrokerId(3));
            },
            &[2],
            "Brokers disagree about cluster membership: broker 2 lists 1,2; brokers 1 and 3 list \
             1,2,3.",
        ),
    ];
    for (name, inject, nodes, text) in rows {
        check_first(
            name,
            &diagnosed(inject),
            Cause::BrokersDisagree,
            nodes,
            text,
        );
    }
}

#[test]
fn unknown_topics_and_partitions_are_diagnosed() {
    check(&[
        (
            "the topic",
            |s| scope_to(s, "ordrs", Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)),
            Cause::UnknownTopic,
            &[],
            "Topic `ordrs` was not found on brokers 1, 2 and 3 (UNKNOWN_TOPIC_OR_PARTITION (3)).",
        ),
        (
            "the partition",
            |s| {
                scope_to(s, "orders", None);
                s.scope.partition = Some(PartitionIndex(9));
            },
            Cause::UnknownPartition,
            &[],
            "Topic `orders` exists, but the partition was not found on brokers 1, 2 and 3.",
        ),
        (
            "no name at all",
            |s| scope_to(s, "a b", Some(ErrorCode::INVALID_TOPIC_EXCEPTION)),
            Cause::Unserved(ErrorCode::INVALID_TOPIC_EXCEPTION),
            &[],
            "Brokers reject requests for topic `a b`",
        ),
    ]);
    let denied = diagnosed(|s| {
        logged(s, |_| {});
        scope_to(s, "orders", Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    });
    assert_eq!(denied.outcome, Outcome::Unknown, "{denied:#?}");
}
