//! The same cluster in ZooKeeper mode, with broker 1 as its controller.

use crate::trace::diagnosis::{Cause, Outcome};
use crate::trace::fixtures::{
    edit, healthy, ids, observed_with_zookeeper, time_out, unlist, with_znodes,
};
use crate::trace::observation::TraceRound;
use crate::trace::{ClusterSnapshot, changes, diagnose};
use chaos_common::ids::{BrokerId, LeaderEpoch};
use chaos_kafka::zookeeper::{Metadata, ReadError};

#[test]
fn a_healthy_cluster_names_its_controller() {
    let observation = observed_with_zookeeper(Ok(Metadata::sample()), |_| {});
    let diagnosis = diagnose(&observation);
    assert_eq!(
        (diagnosis.outcome, &diagnosis.unknown[..]),
        (Outcome::Healthy, &[][..]),
        "{}",
        diagnosis.sentence
    );
    assert!(
        diagnosis.sentence.contains("controller 1 is active"),
        "{}",
        diagnosis.sentence
    );
    let json = serde_json::to_value(ClusterSnapshot::of(&observation, &diagnosis)).unwrap();
    assert_eq!(
        json["zookeeper"],
        serde_json::json!(
            { "address": "zk:2181/kafka", "controller": 1, "controller_epoch": 7, "why": null }
        )
    );
    assert!(
        json["controller_log_offset"].is_null()
            && json["quorum"].is_null()
            && json["nodes"][1]["broker_epoch"] == 12,
        "{json}"
    );
}

#[test]
fn faults_are_named_without_kraft_advice() {
    type Row = (
        Result<Metadata, ReadError>,
        fn(&mut TraceRound),
        Cause,
        &'static [i32],
        &'static str,
    );
    let sample = Metadata::sample;
    let without_3 = || {
        Ok(sample()
            .delete("/brokers/ids/3")
            .state(30, 2, (1, 5), &[1, 2, 3]))
    };
    let moved: fn(&mut TraceRound) = |observation| {
        unlist(observation, &[1, 2], 3);
        edit(observation, &[1, 2], 2, |view| {
            view.leader = Some(BrokerId(1));
            view.leader_epoch = Some(LeaderEpoch(5));
        });
    };
    let rows: [Row; 7] = [
        (
            Ok(sample()),
            |observation| time_out(observation, &[1]),
            Cause::Undetected,
            &[1],
            "Broker 1 is also the controller.",
        ),
        (
            Ok(sample().delete("/controller")),
            |_| {},
            Cause::NoActiveController,
            &[],
            "no broker has created /controller",
        ),
        (
            Err(ReadError::NoQuorum),
            |_| {},
            Cause::NoMajority,
            &[],
            "zk:2181/kafka is running but has no quorum",
        ),
        (
            Ok(sample().write(30, "/cluster/id", r#"{"id":"test"}"#)),
            |_| {},
            Cause::TwoClusters,
            &[],
            "holds the cluster test",
        ),
        (
            Ok(sample().state(30, 0, (2, 5), &[2, 3])),
            |_| {},
            Cause::BrokersBehind,
            &[],
            "All brokers lag behind ZooKeeper for orders/0",
        ),
        (
            Ok(sample().elect(30, 2, 8)),
            |_| {},
            Cause::BrokersDisagree,
            &[1, 2, 3],
            "do not know that broker 2 is the controller",
        ),
        (
            without_3(),
            moved,
            Cause::Fenced,
            &[3],
            "Broker 3 is running but not registered in ZooKeeper",
        ),
    ];
    for (reading, inject, cause, nodes, expected) in rows {
        let diagnosis = diagnose(&observed_with_zookeeper(reading, inject));
        let finding = diagnosis
            .findings
            .iter()
            .find(|finding| finding.cause == cause)
            .unwrap_or_else(|| panic!("{diagnosis:#?}"));
        assert!(
            finding.nodes == ids(nodes) && finding.sentence.contains(expected),
            "{finding:#?}"
        );
        let text = format!("{diagnosis:#?}");
        assert!(
            ![
                "metadata log",
                "DescribeQuorum",
                "--controller",
                "heartbeat"
            ]
            .iter()
            .any(|term| text.contains(term)),
            "{text}"
        );
    }
}

#[test]
fn unread_znodes_are_unknown() {
    for (error, advice) in [
        (ReadError::NoKafka, "chroot"),
        (
            ReadError::Unreachable("refused".to_owned()),
            "plaintext client port",
        ),
    ] {
        let diagnosis = diagnose(&observed_with_zookeeper(Err(error.clone()), |_| {}));
        assert_eq!(
            (diagnosis.outcome, diagnosis.unknown),
            (
                Outcome::Unknown,
                vec![format!("ZooKeeper at zk:2181/kafka ({error})")]
            )
        );
        assert!(diagnosis.next.contains(advice), "{}", diagnosis.next);
    }
}

#[test]
fn the_znodes_of_a_migrated_cluster_are_ignored() {
    let observation = with_znodes(healthy(), Ok(Metadata::sample().delete("/brokers/ids/1")));
    let diagnosis = diagnose(&observation);
    assert_eq!(diagnosis.outcome, Outcome::Healthy);
    assert_eq!(
        diagnosis.unknown,
        ["ZooKeeper (not used, because the brokers run in KRaft mode)"]
    );
    assert_eq!(
        ClusterSnapshot::of(&observation, &diagnosis).zookeeper,
        None
    );
}

#[test]
fn a_watch_reports_a_new_controller() {
    let [before, after] = [Metadata::sample(), Metadata::sample().elect(30, 2, 8)]
        .map(|metadata| observed_with_zookeeper(Ok(metadata), |_| {}));
    let changes = changes((&before, &diagnose(&before)), (&after, &diagnose(&after)));
    assert_eq!(
        changes[0].line(),
        "active controller 1 in epoch 7 -> 2 in epoch 8"
    );
}
