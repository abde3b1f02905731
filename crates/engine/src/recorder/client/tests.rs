use super::*;
use crate::fixtures::group;
use crate::recorder::supported::SupportedMetrics;
use chaos_audit::Ledger;
use chaos_common::ids::{LeaderEpoch, UpdateVersion};
use chaos_recording::channel;

#[test]
fn the_first_ack_after_a_leader_or_route_change_is_reported_once() {
    let (events, mut source) = channel::channel(Moment(0), 0, 64);
    let group = Arc::new(GroupRecorder::new(
        &group(),
        events,
        Arc::new(Ledger::new(0)),
        SupportedMetrics::ALL,
    ));
    let client = ClientRecorder::new(group, ProducerIndex(0), 1, Moment(0));
    let at = |ms: u64| Moment(ms * 1_000);
    let orders = TopicPartition {
        topic: "orders".into(),
        partition: PartitionIndex(0),
    };
    let ack = |ms| {
        let records = [RecordTag {
            mark: mark::pack(0, at(ms - 3)),
            number: 0,
            sent_at: at(ms - 3),
        }];
        let topic = &orders.topic;
        let outcome = &Outcome::Ok { base_offset: 0 };
        client.delivered(
            at(ms),
            &BatchDelivery {
                topic,
                partition: orders.partition,
                records: &records,
                outcome,
                sends: 1,
            },
        );
    };
    let leader = |ms, to| {
        let partition = orders.clone();
        let node = Some(BrokerId(1));
        let update_version = UpdateVersion(2);
        let from = Some(BrokerId(1));
        let to = Some(BrokerId(to));
        let epoch = Some(LeaderEpoch(1));
        client.event(
            at(ms),
            &ClientEvent::LeaderChanged {
                partition,
                topic_id: None,
                from,
                to,
                epoch,
                node,
                update_version,
            },
        );
    };
    leader(5, 1);
    ack(10);
    ack(20);
    leader(30, 2);
    client.event(
        at(35),
        &ClientEvent::RouteChanged {
            partition: orders.clone(),
            from: Some(BrokerId(1)),
            to: BrokerId(2),
        },
    );
    ack(40);
    ack(50);
    leader(60, 3);
    ack(70);
    let reported: Vec<_> = std::iter::from_fn(|| source.try_next())
        .filter_map(|timed| match timed.event {
            Event::DeliveredAfterChange { node, due_us, .. } => Some((
                timed.time_us / 1_000,
                node.map(|node| node.0),
                due_us / 1_000,
            )),
            _ => None,
        })
        .collect();
    // A change before the first ack is not reported. The last change leaves the route unchanged.
    assert_eq!(reported, [(40, Some(2), 37), (70, Some(2), 67)]);
}

#[test]
fn a_sequence_number_beyond_the_audits_limit_is_counted_as_refused() {
    let (events, _source) = channel::channel(Moment(0), 0, 64);
    let ledger = Arc::new(Ledger::new(10));
    let client = ClientRecorder::new(
        Arc::new(GroupRecorder::native(&group(), events, Arc::clone(&ledger))),
        ProducerIndex(0),
        1,
        Moment(0),
    );
    let tag = |number| RecordTag {
        mark: mark::pack(0, Moment(1)),
        number,
        sent_at: Moment(1),
    };
    let records = [tag(u64::from(u32::MAX)), tag(u64::from(u32::MAX) + 1)];
    let topic = &"orders".into();
    let outcome = &Outcome::Ok { base_offset: 0 };
    client.delivered(
        Moment(2),
        &BatchDelivery {
            topic,
            partition: PartitionIndex(0),
            records: &records,
            outcome,
            sends: 1,
        },
    );
    client.finish(Moment(3), &[(2, 2)], None);
    let index = ledger.take();
    let kept = &index.producers().next().unwrap().pairs[0]
        .outcomes
        .acknowledged;
    assert_eq!(
        (ledger.refused(), kept.len(), kept.contains(u32::MAX)),
        (1, 1, true)
    );
}
