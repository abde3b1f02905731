//! Tests of the causes that concern nodes and addresses, alone and combined.

use super::{check, diagnosed};
use crate::trace::diagnose;
use crate::trace::diagnosis::{Cause, NoLeader, Outcome};
use crate::trace::fixtures::*;
use crate::trace::observation::{FailureKind, ProbeFailure, TraceRound, View};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::ErrorCode;
use chaos_recording::layer_events::Layer;

#[test]
fn a_healthy_cluster_points_to_the_client() {
    let diagnosis = diagnose(&healthy());
    assert_eq!(
        (diagnosis.outcome, diagnosis.layer()),
        (Outcome::Healthy, None),
        "{:#?}",
        diagnosis.findings
    );
    assert_eq!(
        diagnosis.sentence,
        "Metadata is consistent on brokers 1, 2 and 3, controller 1 is active, and leaders are \
         serving 3 partitions in 1 topic."
    );
    assert!(
        diagnosis.next.contains("on the client's host") && diagnosis.unknown.is_empty(),
        "{diagnosis:#?}"
    );
}

#[test]
fn down_isolated_and_undetected_nodes_are_diagnosed() {
    check(&[
        (
            "paused: silent, and the controller has not noticed",
            |s| {
                time_out(s, &[3]);
                last_fetch(s, 3, 4_200);
            },
            Cause::Undetected,
            &[3],
            "Broker 3 is not responding (timed out at b3:9092, last fetch 4.2 s ago at offset \
             492, lag 8). Clients are still routed to it",
        ),
        (
            "its advertised address is out of reach from here",
            |s| time_out(s, &[3]),
            Cause::OutOfReachFromHere,
            &[3],
            "Broker 3 is unreachable from this host (timed out at b3:9092, last fetch 0.3 s ago \
             at offset 500)",
        ),
        (
            "down, and noticed",
            |s| lose_third(s, 60_000),
            Cause::Down,
            &[3],
            "Broker 3 is down (timed out at b3:9092, fenced)",
        ),
        (
            "down, and noticed, before Kafka 4.0",
            |s| {
                time_out(s, &[3]);
                unlist(s, &[1, 2], 3);
                last_fetch(s, 3, 60_000);
            },
            Cause::Down,
            &[3],
            "Broker 3 is either down or running but fenced (no broker lists it); the cluster is \
             operating without it.",
        ),
        (
            "it responds, and its link to the controller is cut",
            |s| {
                last_fetch(s, 3, 12_000);
                fence(s, &[1, 2], 3);
                no_quorum(s, &[3], FailureKind::Silent);
            },
            Cause::NotFetching,
            &[3],
            "Broker 3 no longer fetches the metadata log (last fetch 12 s ago at offset 476, lag \
             24, fenced)",
        ),
        (
            "the active controller of a new epoch has never heard of it",
            |s| {
                edit_quorum(s, |quorum| {
                    quorum.voters.retain(|voter| voter.id != BrokerId(3));
                });
            },
            Cause::NotFetching,
            &[3],
            "the active controller has received no fetch from it",
        ),
        (
            "it fetches, but does not keep up",
            |s| {
                edit_quorum(s, |quorum| {
                    quorum.voters[2].last_caught_up_ms = Some(NOW_MS - 11_000);
                });
            },
            Cause::Lagging,
            &[3],
            "Broker 3 is fetching the metadata log but lagging (last fetch 0.3 s ago at offset \
             500, last caught up 11 s ago)",
        ),
        (
            "fenced, though it is up",
            |s| fence(s, &[1, 2, 3], 3),
            Cause::Fenced,
            &[3],
            "Broker 3 is running but fenced",
        ),
        (
            "only its own requests do not reach the controller",
            |s| no_quorum(s, &[3], FailureKind::Silent),
            Cause::ControllerOutOfReach,
            &[3],
            "Broker 3 cannot forward requests to an active controller",
        ),
        (
            "two at once",
            |s| {
                time_out(s, &[2, 3]);
                edit_quorum(s, |quorum| quorum.voters.truncate(1));
            },
            Cause::Undetected,
            &[2, 3],
            "Brokers 2 and 3 are not responding (2: timed out at b2:9092, the active controller \
             has received no fetch from it; 3:",
        ),
    ]);
}

#[test]
fn unreachable_and_foreign_addresses_are_diagnosed() {
    check(&[
        (
            "no broker responds",
            |s| time_out(s, &[1, 2, 3]),
            Cause::NoResponse,
            &[],
            "None of the 3 addresses responds as a broker: b1:9092 (timed out), b2:9092",
        ),
        (
            "a controller's listener",
            |s| {
                s.responses.truncate(1);
                s.responses[0].view = Err(failure(FailureKind::Unsupported));
            },
            Cause::NoResponse,
            &[],
            "The address does not respond as a broker: b1:9092 (unsupported request)",
        ),
        (
            "one of those given",
            |s| extra_bootstrap(s, Err(failure(FailureKind::Closed))),
            Cause::BootstrapSilent,
            &[],
            "A bootstrap address does not respond as a broker: lb:9092 (connection closed).",
        ),
        (
            "another cluster",
            |s| {
                extra_bootstrap(
                    s,
                    Ok(View {
                        cluster_id: Some("test".into()),
                        ..View::default()
                    }),
                );
            },
            Cause::TwoClusters,
            &[],
            "b1:9092, b2:9092 and b3:9092 to prod and lb:9092 to test",
        ),
    ]);
    let hint = diagnosed(|s| {
        for responses in &mut s.responses {
            responses.view = Err(failure(FailureKind::Unsupported));
        }
    })
    .next;
    assert!(hint.contains("Pass it to --controller"), "{hint}");
}

#[test]
fn a_failed_query_makes_the_outcome_unknown() {
    type Unknown = (&'static str, fn(&mut TraceRound), &'static str);
    let rows: [Unknown; 5] = [
        (
            "is not authorized",
            |s| no_quorum(s, &[1, 2, 3], FailureKind::Denied),
            "the metadata quorum (Denied)",
        ),
        (
            "a leader does not say",
            |s| {
                drop(
                    s.served
                        .insert(BrokerId(2), Err(failure(FailureKind::Silent))),
                );
            },
            "whether broker 2 serves the partitions it leads",
        ),
        (
            "nor of one partition",
            |s| drop(s.served.insert(BrokerId(2), Ok([].into()))),
            "the availability of 1 partition (missing from the leaders' responses)",
        ),
        (
            "too many partitions",
            |s| s.partitions_left_out = 12_000,
            "the availability of 12,000 partitions (query limit exceeded)",
        ),
        (
            "too many brokers",
            |s| s.brokers_left_out = 3,
            "3 brokers (query limit exceeded)",
        ),
    ];
    for (name, inject, text) in rows {
        let diagnosis = diagnosed(inject);
        assert_eq!(
            (diagnosis.outcome, diagnosis.findings.len()),
            (Outcome::Unknown, 0),
            "{name}: {diagnosis:#?}"
        );
        assert!(
            diagnosis.sentence.contains(text) && diagnosis.unknown[0].contains(text),
            "{name}: {diagnosis:#?}"
        );
    }
    // A broker beyond the query limit is unknown, whether or not it is fenced.
    let fenced = diagnosed(|s| {
        fence(s, &[1, 2, 3], 3);
        for index in 0..3 {
            edit(s, &[1, 2, 3], index, |p| p.leader = Some(BrokerId(1)));
        }
        s.served = [(
            BrokerId(1),
            Ok([0, 1, 2].map(|index| (orders(index), Ok(90))).into()),
        )]
        .into();
        s.responses.pop();
        s.brokers_left_out = 1;
    });
    assert_eq!(
        (fenced.outcome, fenced.findings.len()),
        (Outcome::Unknown, 0),
        "{fenced:#?}"
    );
    assert_eq!(fenced.unknown, ["1 broker (query limit exceeded)"]);
    let bound = diagnosed(|s| {
        edit(s, &[1, 2, 3], 0, |p| p.isr = ids(&[1, 2]));
        s.topics_left_out = 7;
    });
    assert_eq!(
        bound.unknown,
        ["eligible leader replicas of 7 topics (query limit exceeded)"]
    );
    // Skipping optional checks still allows a healthy outcome.
    let diagnosis = diagnosed(|s| {
        for responses in &mut s.responses {
            responses.cluster.as_mut().unwrap().includes_fenced = false;
        }
        s.eligible = Err(ProbeFailure {
            why: FailureKind::Unsupported,
            detail: "too old".into(),
        });
    });
    assert_eq!(
        (diagnosis.outcome, diagnosis.unknown.len()),
        (Outcome::Healthy, 2),
        "{diagnosis:#?}"
    );
}

#[test]
fn the_root_cause_comes_first_and_other_findings_follow() {
    let diagnosis = diagnosed(|s| {
        lose_third(s, 60_000);
        for index in 0..3 {
            edit(s, &[1, 2], index, |p| {
                p.isr = ids(&[1, 2]);
                p.offline = ids(&[3]);
            });
        }
        edit(s, &[1, 2], 2, |p| {
            p.leader = None;
            p.isr = ids(&[3]);
        });
        s.served.remove(&BrokerId(3));
    });
    let causes: Vec<Cause> = diagnosis
        .findings
        .iter()
        .map(|finding| finding.cause)
        .collect();
    assert_eq!(
        causes,
        [
            Cause::NoLeader(NoLeader::IsrDown),
            Cause::Down,
            Cause::OutOfSync
        ]
    );
    assert_eq!(diagnosis.layer(), Some(Layer::Committed));
}

#[test]
fn only_transient_causes_call_for_another_round() {
    assert!(diagnosed(|s| reject(s, 1, 0, 6)).may_pass());
    assert!(!diagnosed(|s| reject(s, 1, 0, 56)).may_pass());
    assert!(!diagnose(&healthy()).may_pass());
}

#[test]
fn every_cause_is_documented() {
    use Cause::*;
    let all = [
        NoResponse,
        TwoClusters,
        NoActiveController,
        NoMajority,
        UnknownTopic,
        UnknownPartition,
        Undetected,
        OutOfReachFromHere,
        NotFetching,
        Lagging,
        ControllerOutOfReach,
        NoLeader(crate::trace::diagnosis::NoLeader::AllReplicasDown),
        NoLeader(crate::trace::diagnosis::NoLeader::IsrEmpty),
        NoLeader(crate::trace::diagnosis::NoLeader::IsrEmptyElrUnknown),
        NoLeader(crate::trace::diagnosis::NoLeader::IsrDown),
        NoLeader(crate::trace::diagnosis::NoLeader::NotElected),
        ListenerNotFound,
        StorageError,
        BrokersBehind,
        BrokersDisagree,
        NotLeader,
        FencedEpoch,
        UnknownEpoch,
        NotYetServed,
        Unserved(ErrorCode(3)),
        Fenced,
        Down,
        VoterDown,
        OutOfSync,
        BootstrapSilent,
    ];
    let page = include_str!("../../../../../docs/reference/trace.md");
    for cause in all {
        let row = page
            .lines()
            .find(|line| line.starts_with('|') && line.contains(&format!("`{}`", cause.name())));
        let layer = cause.layer().map_or_else(
            || "| |".to_owned(),
            |layer| format!("| `{}` |", layer.name()),
        );
        assert!(
            row.is_some_and(|row| row.contains(&layer)),
            "{cause:?} in {layer}: {row:?}"
        );
    }
}
