//! Tests of the causes that concern controllers, including inconclusive responses.

use super::{check, diagnosed};
use crate::trace::diagnosis::{Cause, Diagnosis};
use crate::trace::fixtures::*;
use crate::trace::observation::{FailureKind, TraceRound};
use chaos_common::ids::HostPort;
use chaos_kafka::admin::ErrorCode;

#[test]
fn controllers_that_cannot_commit_are_diagnosed() {
    let controller = |port| HostPort::new("c", port);
    check(&[
        (
            "no broker reaches one",
            |s| no_quorum(s, &[1, 2, 3], FailureKind::Silent),
            Cause::NoActiveController,
            &[],
            "There is no active controller: brokers 1, 2 and 3 could not reach one",
        ),
        (
            "two of three nodes are paused",
            |s| {
                time_out(s, &[2, 3]);
                no_quorum(s, &[1], FailureKind::Refused(ErrorCode::REQUEST_TIMED_OUT));
            },
            Cause::NoActiveController,
            &[],
            "broker 1 could not reach one",
        ),
        (
            "the last one is alone, and does not know it yet",
            |s| {
                time_out(s, &[2, 3]);
                last_fetch(s, 2, 3_500);
                last_fetch(s, 3, 3_500);
            },
            Cause::NoMajority,
            &[2, 3],
            "Controller 1 is active in epoch 7 but has lost its majority: the quorum is down to 1 \
             of 3 voters",
        ),
        (
            "a dedicated controller is down",
            |s| {
                edit_quorum(s, |quorum| {
                    quorum.voters.push(replica(12));
                    quorum.voters[3].last_fetch_ms = Some(NOW_MS - 60_000);
                });
            },
            Cause::VoterDown,
            &[12],
            "Controller 12 is not fetching from active controller 1; the quorum still has a \
             majority and can lose 0 more.",
        ),
    ]);
    let diagnosis = diagnosed(|s| {
        no_quorum(s, &[1, 2, 3], FailureKind::Silent);
        s.controllers = vec![
            (
                controller(1),
                Err(failure(FailureKind::Refused(
                    ErrorCode::NOT_LEADER_OR_FOLLOWER,
                ))),
            ),
            (controller(2), Err(failure(FailureKind::Silent))),
            (controller(3), Err(failure(FailureKind::Unreachable))),
        ];
    });
    let text = "1 controller reported that it is not active; c:2 (timed out) and c:3 (connection \
                failed) did not respond";
    assert!(diagnosis.sentence.contains(text), "{}", diagnosis.sentence);
}

#[test]
fn one_broker_without_a_controller_does_not_prove_that_none_is_active() {
    let rows = [
        (
            FailureKind::Denied,
            "Check connectivity from broker 3 to the active controller",
        ),
        (
            FailureKind::Malformed,
            "Use --controller to find out whether a controller is active",
        ),
    ];
    for (others, next) in rows {
        let diagnosis = diagnosed(|s| {
            no_quorum(s, &[1, 2], others);
            no_quorum(s, &[3], FailureKind::Silent);
        });
        assert_eq!(
            (diagnosis.findings.len(), diagnosis.findings[0].cause),
            (1, Cause::ControllerOutOfReach),
            "{diagnosis:#?}"
        );
        assert_eq!(diagnosis.findings[0].nodes, ids(&[3]));
        assert_eq!(
            diagnosis.sentence,
            "Broker 3 cannot forward requests to an active controller (Silent)."
        );
        assert!(diagnosis.next.contains(next), "{}", diagnosis.next);
        assert!(
            diagnosis.unknown[0].contains("the metadata quorum"),
            "{diagnosis:#?}"
        );
    }
    let inactive = || {
        vec![(
            HostPort::new("c", 1),
            Err(failure(FailureKind::Refused(
                ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ))),
        )]
    };
    let first = |others: FailureKind, third: FailureKind| {
        let diagnosis = diagnosed(|s| {
            no_quorum(s, &[1, 2], others);
            no_quorum(s, &[3], third);
            s.controllers = inactive();
        });
        diagnosis.findings.first().map(|finding| finding.cause)
    };
    assert_eq!(
        first(FailureKind::Malformed, FailureKind::Silent),
        Some(Cause::NoActiveController),
        "a controller confirms it"
    );
    assert_eq!(
        first(FailureKind::Denied, FailureKind::Silent),
        Some(Cause::ControllerOutOfReach),
        "the others have reached one, which denied"
    );
    assert_eq!(
        first(FailureKind::Malformed, FailureKind::Malformed),
        None,
        "this one is not active; perhaps another is"
    );
}

#[test]
fn several_inactive_controllers_are_conclusive_without_a_broker() {
    let diagnosed = |not_active: u16, silent: u16, brokers: fn(&mut TraceRound)| {
        diagnosed(|s| {
            brokers(s);
            let why = |port| {
                if port <= not_active {
                    FailureKind::Refused(ErrorCode::NOT_LEADER_OR_FOLLOWER)
                } else {
                    FailureKind::Silent
                }
            };
            s.controllers = (1..=not_active + silent)
                .map(|port| (HostPort::new("c", port), Err(failure(why(port)))))
                .collect();
        })
    };
    let causes = |diagnosis: Diagnosis| {
        diagnosis
            .findings
            .into_iter()
            .map(|finding| finding.cause)
            .collect::<Vec<_>>()
    };
    let all_silent: fn(&mut TraceRound) = |s| time_out(s, &[1, 2, 3]);
    assert_eq!(
        causes(diagnosed(3, 0, all_silent)),
        [Cause::NoResponse, Cause::NoActiveController]
    );
    assert_eq!(
        causes(diagnosed(1, 0, all_silent)),
        [Cause::NoResponse],
        "another may be active"
    );
    assert_eq!(
        causes(diagnosed(2, 1, all_silent)),
        [Cause::NoResponse],
        "the silent one may be active"
    );
    assert_eq!(
        causes(diagnosed(3, 0, |s| no_quorum(
            s,
            &[1, 2, 3],
            FailureKind::Denied
        ))),
        [],
        "brokers have reached one, which denied"
    );

    let inconclusive = diagnosed(2, 0, |s| no_quorum(s, &[1, 2, 3], FailureKind::Malformed));
    assert_eq!(
        inconclusive.sentence,
        "None of the specified controllers is active: 2 controllers reported that they are not \
         active. Unless another controller is active, cluster metadata cannot change."
    );
}

#[test]
fn a_controller_that_no_broker_reaches_still_counts_as_active() {
    let diagnosis = diagnosed(|s| {
        let quorum = s.responses[0].quorum.clone();
        no_quorum(s, &[1, 2, 3], FailureKind::Silent);
        s.controllers = vec![(HostPort::new("c", 1), quorum)];
    });
    assert_eq!(diagnosis.findings[0].cause, Cause::ControllerOutOfReach);
    assert_eq!(diagnosis.findings[0].nodes, ids(&[1, 2, 3]));
}
