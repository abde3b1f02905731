//! Brokers that advertise the same address.

use super::{check, diagnosed};
use crate::trace::diagnosis::{Cause, Outcome};
use crate::trace::fixtures::*;
use crate::trace::observation::TraceRound;
use crate::trace::{ClusterSnapshot, Responder, diagnose};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::BrokerView;

fn advertise(observation: &mut TraceRound, node: i32, listener: &HostPort) {
    for responses in &mut observation.responses {
        let brokers = responses
            .view
            .as_mut()
            .unwrap()
            .brokers
            .iter_mut()
            .chain(&mut responses.cluster.as_mut().unwrap().brokers);
        for broker in brokers.filter(|broker| broker.id == BrokerId(node)) {
            broker.listener = listener.clone();
        }
    }
}

/// Broker 3 advertises the address of broker 1.
fn share(observation: &mut TraceRound) {
    observation.responses.pop();
    advertise(observation, 3, &address(1));
}

/// Broker 1 takes over the partition of broker 3.
fn lead_nothing(observation: &mut TraceRound) {
    edit(observation, &[1, 2], 2, |p| p.leader = Some(BrokerId(1)));
    observation.served.remove(&BrokerId(3));
    observation.served.insert(
        BrokerId(1),
        Ok([0, 2].map(|index| (orders(index), Ok(90))).into()),
    );
}

#[test]
fn a_shared_address_is_found_before_any_partition_depends_on_it() {
    check(&[
        (
            "broker 3 leads nothing",
            |s| {
                share(s);
                lead_nothing(s);
            },
            Cause::OutOfReachFromHere,
            &[1, 3],
            "Brokers 1 and 3 advertise the same address, b1:9092. Clients reach only broker 1 \
             there.",
        ),
        (
            "in two spellings, and without any leader",
            |s| {
                advertise(s, 1, &HostPort::new("127.0.0.1", 9092));
                advertise(s, 3, &HostPort::new("LocalHost", 9092));
                s.served.clear();
            },
            Cause::OutOfReachFromHere,
            &[1, 3],
            "the same address, 127.0.0.1:9092 and LocalHost:9092. Clients reach at most one of \
             the 2 brokers there.",
        ),
    ]);
}

#[test]
fn the_partitions_of_the_hidden_broker_are_blamed_on_the_address() {
    // Broker 1 is a follower of the partition, or does not have it.
    for code in [6, 3] {
        let mut observation = healthy();
        share(&mut observation);
        reject(&mut observation, 3, 2, code);
        let diagnosis = diagnose(&observation);
        let [finding] = &diagnosis.findings[..] else {
            panic!("{diagnosis:#?}")
        };
        assert_eq!(
            (finding.cause, &finding.partitions),
            (Cause::OutOfReachFromHere, &vec![orders(2)])
        );
        assert!(
            finding
                .next
                .starts_with("Check advertised.listeners of broker 3:"),
            "{finding:#?}"
        );
        let snapshot = ClusterSnapshot::of(&observation, &diagnosis);
        assert_eq!(
            Vec::from_iter(snapshot.nodes.iter().map(|node| node.answers)),
            [None, Some(true), None]
        );
        assert!(snapshot.addresses.is_empty(), "{:?}", snapshot.addresses);
    }
}

#[test]
fn a_gateway_that_serves_every_leader_at_one_address_is_healthy() {
    let diagnosis = diagnosed(share);
    assert_eq!(diagnosis.outcome, Outcome::Healthy, "{diagnosis:#?}");
}

#[test]
fn a_fenced_broker_does_not_respond_through_the_broker_that_has_its_address_now() {
    let mut observation = healthy();
    for cluster in observation
        .responses
        .iter_mut()
        .filter_map(|responses| responses.cluster.as_mut().ok())
    {
        cluster.brokers.push(BrokerView {
            id: BrokerId(4),
            listener: address(1),
            rack: None,
            is_fenced: true,
        });
    }
    let diagnosis = diagnose(&observation);
    assert_eq!(diagnosis.outcome, Outcome::Healthy, "{diagnosis:#?}");
    let nodes = ClusterSnapshot::of(&observation, &diagnosis).nodes;
    assert_eq!((nodes[0].answers, nodes[3].answers), (Some(true), None));
    assert_eq!(
        nodes[0].listed_by,
        [1, 2, 3].map(|id| Responder::Node(BrokerId(id)))
    );

    edit(&mut observation, &[1, 2, 3], 0, |p| {
        p.replicas.push(BrokerId(4));
    });
    let sentence = diagnose(&observation).sentence;
    assert!(
        sentence
            .starts_with("Broker 4 is down (its address b1:9092 now belongs to broker 1, fenced)"),
        "{sentence}"
    );
}
