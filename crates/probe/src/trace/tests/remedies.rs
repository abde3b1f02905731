//! Advice that changes the cluster is given only if the observations support it.

use super::diagnosed;
use super::foreign::{omit_topics, retire};
use crate::trace::diagnosis::{Cause, NoLeader};
use crate::trace::fixtures::*;
use crate::trace::observation::{FailureKind, TraceRound};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::ErrorCode;

type Limit = (&'static str, fn(&mut TraceRound));

const PARTIAL_VIEWS: [Limit; 6] = [
    ("a topic filter", |s| scope_to(s, "orders", None)),
    ("a misspelt topic", |s| {
        scope_to(s, "ordres", Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    }),
    ("the partition limit", |s| s.partitions_left_out = 1),
    ("the broker limit", |s| s.brokers_left_out = 1),
    ("a denied quorum", |s| {
        no_quorum(s, &[1, 2, 3], FailureKind::Denied);
    }),
    ("a silent broker", |s| time_out(s, &[2])),
];

fn mentions(word: &str, inject: impl Fn(&mut TraceRound)) -> bool {
    format!("{:?}", diagnosed(inject)).contains(word)
}

#[test]
fn unregistering_needs_the_metadata_log_and_a_complete_view() {
    let suggested = |limit: fn(&mut TraceRound)| {
        mentions("unregister", |s| {
            retire(s);
            logged(s, |_| {});
            limit(s);
        })
    };
    assert!(suggested(|_| {}));
    let others: [Limit; 4] = [
        ("no metadata log", |s| {
            s.log = Err(failure(FailureKind::NotAsked));
        }),
        ("uncommitted records", |s| {
            s.log.as_mut().unwrap().pending = 1;
        }),
        ("a replica that only the log has", |s| {
            logged(s, |record| record.replicas.push(BrokerId(4)));
        }),
        ("denied topics", |s| {
            omit_topics(s, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }),
    ];
    for (name, limit) in PARTIAL_VIEWS.into_iter().chain(others) {
        assert!(!suggested(limit), "{name}");
    }
}

#[test]
fn an_unclean_election_needs_the_elr_and_a_complete_view() {
    let suggested = |limit: fn(&mut TraceRound)| {
        mentions("unclean", |s| {
            edit(s, &[1, 2, 3], 0, |p| {
                p.leader = None;
                p.isr = ids(&[1]);
                p.offline = ids(&[1]);
            });
            eligible(s, 0, &[]);
            limit(s);
        })
    };
    assert!(suggested(|_| {}));
    let unknown_elr: Limit = ("an unknown ELR", |s| {
        s.eligible = Err(failure(FailureKind::Denied));
    });
    for (name, limit) in PARTIAL_VIEWS.into_iter().chain([unknown_elr]) {
        assert!(!suggested(limit), "{name}");
    }
}

#[test]
fn only_a_broker_that_accepts_no_connection_is_to_be_started() {
    for (why, fetched_ms_ago, expected) in [
        (FailureKind::Unreachable, 60_000, "Start broker 3."),
        (
            FailureKind::Unreachable,
            500,
            "Check whether broker 3 is running",
        ),
        (
            FailureKind::Silent,
            60_000,
            "Requests to broker 3 time out, so check for a frozen process",
        ),
        (
            FailureKind::Closed,
            60_000,
            "Check whether broker 3 is running",
        ),
    ] {
        for (replicas, cause) in [
            (&[3][..], NoLeader::AllReplicasDown),
            (&[3, 1], NoLeader::IsrDown),
        ] {
            let diagnosis = diagnosed(|s| {
                lose_third(s, fetched_ms_ago);
                s.responses[2].view = Err(failure(why));
                edit(s, &[1, 2], 2, |p| {
                    p.leader = None;
                    p.replicas = ids(replicas);
                    p.isr = ids(&[3]);
                    p.offline = ids(&[3]);
                });
                s.served.remove(&BrokerId(3));
            });
            assert_eq!(
                Vec::from_iter(diagnosis.findings.iter().map(|finding| finding.cause)),
                [Cause::NoLeader(cause), Cause::Down]
            );
            assert!(
                diagnosis
                    .findings
                    .iter()
                    .all(|finding| finding.next.starts_with(expected)),
                "{diagnosis:#?}"
            );
            assert_eq!(
                format!("{diagnosis:?}").contains("Start"),
                expected.starts_with("Start"),
                "{diagnosis:#?}"
            );
        }
    }
}

#[test]
fn frozen_voters_are_not_to_be_started() {
    let diagnosis = diagnosed(|s| {
        time_out(s, &[2, 3]);
        for id in [2, 3] {
            last_fetch(s, id, 5_000);
        }
    });
    assert_eq!(diagnosis.findings[0].cause, Cause::NoMajority);
    assert!(
        diagnosis
            .next
            .starts_with("Requests to controllers 2 and 3 time out"),
        "{diagnosis:#?}"
    );
}
