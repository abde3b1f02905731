//! Tests of what the metadata log adds to the brokers' responses.

use super::{check_first, diagnosed};
use crate::trace::diagnosis::{Cause, Outcome};
use crate::trace::fixtures::*;
use crate::trace::observation::TraceRound;
use chaos_common::ids::{BrokerId, PartitionIndex};
use chaos_kafka::admin::ErrorCode;

#[test]
fn replicas_that_a_reassignment_adds_are_not_missing() {
    let adds_3 = |s: &mut TraceRound, offline: &[i32]| {
        edit(s, &[1, 2, 3], 0, |p| {
            p.isr = ids(&[1, 2]);
            p.offline = ids(offline);
        });
        logged(s, |p| {
            p.isr = ids(&[1, 2]);
            p.adding = ids(&[3]);
        });
    };
    let diagnosis = diagnosed(|s| adds_3(s, &[]));
    assert_eq!(
        (diagnosis.outcome, diagnosis.findings.len()),
        (Outcome::Healthy, 0),
        "{diagnosis:#?}"
    );
    assert!(
        diagnosis
            .sentence
            .ends_with("serving 3 partitions in 1 topic; 1 partition is being reassigned."),
        "{}",
        diagnosis.sentence
    );
    assert_eq!(
        diagnosed(|s| adds_3(s, &[3])).findings[0].cause,
        Cause::OutOfSync,
        "it is down"
    );

    let ended = diagnosed(|s| {
        adds_3(s, &[]);
        logged(s, |_| {});
        logged_before(s, |p| {
            p.isr = ids(&[1, 2]);
            p.adding = ids(&[3]);
        });
    });
    assert_eq!(
        ended.outcome,
        Outcome::Healthy,
        "it has ended since the brokers responded: {ended:#?}"
    );

    let unread = diagnosed(|s| edit(s, &[1, 2, 3], 0, |p| p.isr = ids(&[1, 2])));
    assert!(
        unread
            .next
            .contains("A reassignment may also be adding these replicas"),
        "{}",
        unread.next
    );
}

#[test]
fn brokers_that_lag_behind_the_metadata_log_are_diagnosed() {
    type Row = (&'static str, fn(&mut TraceRound), &'static str);
    let rows: [Row; 6] = [
        (
            "another leader",
            |s| {
                logged(s, |p| {
                    p.leader = BrokerId(2);
                    p.leader_epoch = 5;
                    p.isr = ids(&[2, 3]);
                });
            },
            "All brokers lag behind the metadata log for orders/0: the log has leader 2 in epoch \
             5, ISR 2,3; brokers report leader 1 in epoch 4, ISR 1,2,3.",
        ),
        (
            "another ISR in the same epoch",
            |s| logged(s, |p| p.isr = ids(&[1, 2])),
            "the log has ISR 1,2; brokers report ISR 1,2,3",
        ),
        (
            "a created topic",
            |s| {
                logged(s, |_| {});
                for id in [1, 2, 3] {
                    view_of(s, id).topics.clear();
                }
            },
            "All brokers lag behind the metadata log for orders/0 and 2 other partitions: for \
             orders/0, the log has leader 1 in epoch 4; brokers report no such partition.",
        ),
        (
            "the requested topic",
            |s| {
                logged(s, |_| {});
                scope_to(s, "orders", Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            },
            "All brokers lag behind the metadata log for orders/0 and 2 other partitions",
        ),
        (
            "the requested partition",
            |s| {
                logged(s, |_| {});
                scope_to(s, "orders", None);
                s.scope.partition = Some(PartitionIndex(2));
                for id in [1, 2, 3] {
                    drop(
                        std::sync::Arc::make_mut(&mut view_of(s, id).topics[0])
                            .partitions
                            .pop(),
                    );
                }
            },
            "All brokers lag behind the metadata log for orders/2: the log has leader 3 in epoch \
             4; brokers report no such",
        ),
        (
            "a recreated topic",
            |s| {
                logged(s, |_| {});
                report_old_topic(s, &[1, 2, 3]);
            },
            "orders/0 and 2 other partitions: for orders/0, the log has topic id \
             00000000-0000-0000-0000-000000000007",
        ),
    ];
    for (name, inject, text) in rows {
        check_first(name, &diagnosed(inject), Cause::BrokersBehind, &[], text);
    }
    // Neither a different ISR order nor a log that is older than the brokers' view is a problem.
    for inject in [
        |s: &mut TraceRound| logged(s, |p| p.isr = ids(&[3, 1, 2])),
        |s: &mut TraceRound| {
            logged(s, |p| {
                p.leader = BrokerId(2);
                p.leader_epoch = 3;
            });
        },
    ] {
        assert_eq!(diagnosed(inject).outcome, Outcome::Healthy);
    }
}

#[test]
fn brokers_are_not_behind_while_records_are_pending() {
    // Brokers may learn of a commit first, such as a new ISR in the same epoch or a deleted topic.
    let shrunk = |s: &mut TraceRound| edit(s, &[1, 2, 3], 0, |p| p.isr = ids(&[1, 2]));
    let gone = |s: &mut TraceRound| {
        for id in [1, 2, 3] {
            view_of(s, id).topics.clear();
        }
    };
    for change in [&shrunk as &dyn Fn(&mut TraceRound), &gone] {
        let is_behind = |pending: usize| {
            let diagnosis = diagnosed(|s| {
                logged(s, |_| {});
                s.log.as_mut().unwrap().pending = pending;
                change(s);
            });
            diagnosis
                .findings
                .iter()
                .any(|finding| finding.cause == Cause::BrokersBehind)
        };
        assert_eq!([0, 1].map(is_behind), [true, false]);
    }
}

#[test]
fn brokers_are_not_behind_a_change_during_the_round() {
    // An election, and an ISR change within one epoch, whose order cannot be determined.
    for inject in [
        |s: &mut TraceRound| {
            logged(s, |p| {
                p.leader = BrokerId(2);
                p.leader_epoch = 5;
                p.isr = ids(&[2, 3]);
            });
        },
        |s: &mut TraceRound| logged(s, |p| p.isr = ids(&[1, 2])),
    ] {
        let diagnosis = diagnosed(|s| {
            inject(s);
            logged_before(s, |_| {});
        });
        assert_eq!(diagnosis.outcome, Outcome::Healthy, "{diagnosis:#?}");
        assert_eq!(
            diagnosed(inject).findings[0].cause,
            Cause::BrokersBehind,
            "it was there before"
        );
        let diagnosis = diagnosed(|s| {
            inject(s);
            s.log_before = None;
        });
        assert_eq!(
            diagnosis.outcome,
            Outcome::Healthy,
            "the earlier state is unknown: {diagnosis:#?}"
        );
        assert_eq!(
            diagnosis.unknown,
            ["whether brokers lag behind the metadata log (it was read after they were queried)"]
        );
    }
}

#[test]
fn a_fenced_broker_without_replicas_is_known_from_the_metadata_log() {
    // Before Kafka 4.0, no broker reports it.
    let spare = |s: &mut TraceRound| {
        unlist(s, &[1, 2, 3], 3);
        s.responses.pop();
        edit_quorum(s, |quorum| {
            quorum.voters.retain(|voter| voter.id != BrokerId(3));
        });
        for index in 0..3 {
            edit(s, &[1, 2], index, |p| {
                p.leader = Some(BrokerId(1));
                p.replicas = ids(&[1, 2]);
                p.isr = ids(&[1, 2]);
            });
        }
    };
    assert!(
        !diagnosed(spare)
            .findings
            .iter()
            .any(|finding| finding.nodes.contains(&BrokerId(3))),
        "no broker knows it"
    );
    let diagnosis = diagnosed(|s| {
        spare(s);
        logged(s, |_| {});
        // Without --topic, it would be only a remark.
        s.scope.topic = Some("orders".into());
    });
    let down = diagnosis
        .findings
        .iter()
        .find(|finding| finding.cause == Cause::Down)
        .unwrap();
    assert_eq!(
        down.sentence,
        "Broker 3 is either down or running but fenced (fenced); the cluster is operating without \
         it."
    );
    assert_eq!(down.nodes, ids(&[3]));
}

#[test]
fn a_broker_found_only_in_the_metadata_log_is_unknown_unless_fenced() {
    let diagnosed = |is_fenced: bool| {
        diagnosed(|s| {
            logged(s, |_| {});
            logged_broker(s, 4, is_fenced);
        })
    };
    let unfenced = diagnosed(false);
    assert_eq!(
        (unfenced.outcome, unfenced.findings.len()),
        (Outcome::Unknown, 0),
        "{unfenced:#?}"
    );
    assert_eq!(
        unfenced.unknown,
        ["broker 4 (found only in the metadata log)"]
    );
    let fenced = diagnosed(true);
    assert_eq!(
        (fenced.outcome, fenced.unknown.len()),
        (Outcome::Healthy, 0),
        "{fenced:#?}"
    );
    assert!(
        fenced
            .sentence
            .contains("Registered but down, with no replicas: broker 4"),
        "{fenced:#?}"
    );
}

#[test]
fn the_metadata_log_supplies_fencing_and_eligible_replicas() {
    let diagnosis = diagnosed(|s| {
        unlist(s, &[1, 2, 3], 3);
        logged(s, |p| {
            p.leader = BrokerId(-1);
            p.isr = vec![];
            p.elr = Some(ids(&[2]));
        });
        edit(s, &[1, 2, 3], 0, |p| {
            p.leader = None;
            p.isr = vec![];
            p.offline = ids(&[2]);
        });
    });
    assert!(
        diagnosis.sentence.contains("ISR none, eligible 2"),
        "{}",
        diagnosis.sentence
    );
    let fenced = diagnosis
        .findings
        .iter()
        .find(|finding| finding.cause == Cause::Down)
        .unwrap();
    assert!(
        fenced
            .sentence
            .starts_with("Broker 3 is either down or running but fenced (fenced)"),
        "{}",
        fenced.sentence
    );
    assert_eq!(
        (fenced.nodes.as_slice(), diagnosis.unknown.len()),
        (&[BrokerId(3)][..], 0),
        "{diagnosis:#?}"
    );
}
