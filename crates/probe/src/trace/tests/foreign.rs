//! Clusters that `chaos` did not start: retired brokers, replaced disks, missing ACLs and other
//! implementations.

use std::sync::Arc;

use super::{check, diagnosed};
use crate::trace::diagnosis::{Cause, Outcome};
use crate::trace::fixtures::*;
use crate::trace::hidden;
use crate::trace::observation::{AddressResponses, FailureKind, ProbeFailure, TraceRound};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::{BrokerView, ClusterView, ErrorCode, ReplicaView, TopicView};

/// Broker 4 is registered, fenced and unreachable.
pub(super) fn retire(observation: &mut TraceRound) {
    for cluster in observation
        .responses
        .iter_mut()
        .filter_map(|responses| responses.cluster.as_mut().ok())
    {
        cluster.brokers.push(BrokerView {
            id: BrokerId(4),
            listener: address(4),
            rack: None,
            is_fenced: true,
        });
    }
    let gone = || failure(FailureKind::Unreachable);
    observation.responses.push(AddressResponses {
        address: address(4),
        view: Err(gone()),
        cluster: Err(gone()),
        quorum: Err(gone()),
    });
}

#[test]
fn a_retired_broker_is_a_remark_unless_something_may_depend_on_it() {
    let diagnosis = diagnosed(retire);
    assert_eq!(diagnosis.outcome, Outcome::Healthy, "{diagnosis:#?}");
    assert!(
        diagnosis
            .sentence
            .ends_with("no replicas in the topics that this user may describe: broker 4."),
        "{diagnosis:#?}"
    );
    let dependencies: [fn(&mut TraceRound); 4] = [
        |s| edit(s, &[1, 2, 3], 0, |p| p.replicas.push(BrokerId(4))),
        |s| {
            edit_quorum(s, |quorum| {
                quorum.voters.push(ReplicaView {
                    last_fetch_ms: None,
                    ..replica(4)
                });
            });
        },
        |s| scope_to(s, "orders", None),
        |s| omit_topics(s, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
    ];
    for depend in dependencies {
        let diagnosis = diagnosed(|s| {
            retire(s);
            depend(s);
        });
        assert_eq!(
            (diagnosis.findings[0].cause, &diagnosis.findings[0].nodes),
            (Cause::Down, &ids(&[4])),
            "{diagnosis:#?}"
        );
    }
}

#[test]
fn after_a_disk_replacement_the_latest_fetch_counts() {
    for is_stale_first in [true, false] {
        let diagnosis = diagnosed(|s| {
            last_fetch(s, 3, 60_000);
            edit_quorum(s, |quorum| {
                quorum.observers = vec![quorum.voters.remove(2)];
                quorum
                    .observers
                    .insert(usize::from(is_stale_first), replica(3));
            });
        });
        assert_eq!(diagnosis.outcome, Outcome::Healthy, "{diagnosis:#?}");
    }
    let lost_vote = |s: &mut TraceRound| {
        last_fetch(s, 3, 60_000);
        edit_quorum(s, |quorum| quorum.observers.push(replica(3)));
    };
    check(&[(
        "a voter that is now only an observer",
        lost_vote,
        Cause::VoterDown,
        &[3],
        "Controller 3 is not fetching",
    )]);
}

#[test]
fn the_advice_depends_on_why_the_quorum_is_unknown() {
    let rows = [
        (
            FailureKind::Denied,
            "Grant this user the Describe ACL on the cluster.",
        ),
        (
            FailureKind::Unsupported,
            "The cluster does not serve DescribeQuorum",
        ),
        (
            FailureKind::Closed,
            "The cluster does not serve DescribeQuorum",
        ),
        (FailureKind::Malformed, "Retry with a longer --timeout"),
    ];
    for (why, advice) in rows {
        let diagnosis = diagnosed(|s| no_quorum(s, &[1, 2, 3], why));
        assert!(
            diagnosis.outcome == Outcome::Unknown && diagnosis.next.starts_with(advice),
            "{diagnosis:#?}"
        );
    }
    let blocked = diagnosed(|s| {
        no_quorum(s, &[1, 2], FailureKind::Denied);
        time_out(s, &[3]);
    });
    assert!(
        blocked.findings[0].cause == Cause::Undetected
            && blocked.next.starts_with("Check advertised.listeners"),
        "{blocked:#?}"
    );
}

/// Brokers list no topics, and return `code` for those requested by name.
pub(super) fn omit_topics(observation: &mut TraceRound, code: ErrorCode) {
    let cluster = |topics| ClusterView {
        cluster_id: None,
        controller: None,
        brokers: vec![],
        topics,
    };
    let mut view = cluster(vec![]);
    let suspects = hidden::suspects(&view, observation.log_before.as_deref());
    let sample = cluster(vec![TopicView {
        error: Some(code),
        id: None,
        ..topic(suspects[0].as_str(), vec![])
    }]);
    hidden::mark(&mut view, suspects, &sample);
    for id in [1, 2, 3] {
        view_of(observation, id).topics = view.topics.iter().cloned().map(Arc::new).collect();
    }
    observation.served.clear();
}

#[test]
fn topics_hidden_by_acls_are_unknown_rather_than_absent_or_stale() {
    for reads_log in [false, true] {
        let with = |code| {
            diagnosed(|s| {
                if reads_log {
                    logged(s, |_| {});
                }
                omit_topics(s, code);
            })
        };
        let denied = with(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        assert_eq!(
            (denied.outcome, &*denied.next),
            (
                Outcome::Unknown,
                "Grant this user the Describe ACL on the topics."
            ),
            "{denied:#?}"
        );
        let absent = with(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let expected = if reads_log {
            (Outcome::Stuck, Some(Cause::BrokersBehind))
        } else {
            (Outcome::Healthy, None)
        };
        assert_eq!(
            (
                absent.outcome,
                absent.findings.first().map(|finding| finding.cause)
            ),
            expected,
            "{absent:#?}"
        );
    }
}

#[test]
fn a_failed_handshake_is_explained_in_the_first_sentence() {
    let diagnosis = diagnosed(|s| {
        s.responses.truncate(1);
        s.responses[0].view = Err(ProbeFailure {
            why: FailureKind::Insecure,
            detail: "b1:9092 rejected the credentials".into(),
        });
    });
    assert!(
        diagnosis
            .sentence
            .ends_with("(handshake failed). b1:9092 rejected the credentials."),
        "{diagnosis:#?}"
    );
    assert!(
        diagnosis.next.contains("--command-config"),
        "{diagnosis:#?}"
    );
}
