//! Random event sequences, with the invariants of `world` checked after each event.

use std::time::Duration;

use proptest::prelude::*;

use super::lab::{partition, topic_metadata};
use super::world::{BROKERS, Reply, World};
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex};

/// A random event. Its indexes select among the existing items, modulo their count.
#[derive(Clone, Debug)]
enum SimEvent {
    Send {
        topic: usize,
        partition: Option<i32>,
        bytes: usize,
    },
    Memory {
        abandon: bool,
    },
    Connect {
        which: usize,
        succeeds: bool,
    },
    Disconnect(usize),
    Write(usize),
    Reply {
        which: usize,
        reply: Reply,
    },
    LateResponse,
    Advance(u64),
    AdvanceToNext,
    Elect {
        partition: usize,
        leader: i32,
    },
    Recreate,
    Grow,
    Unlist(i32),
    List,
}

fn reply() -> impl Strategy<Value = Reply> {
    prop_oneof![
        12 => Just(Reply::Normal),
        2 => (1_usize..6).prop_map(Reply::Stale),
        2 => prop::sample::select(
            vec![6_i16, 3, 5, 10, 19, 7, 45, 59, 100, 87, -1]
        ).prop_map(Reply::Code),
        2 => (1..=BROKERS, 0..12).prop_map(|(leader, epoch)| Reply::Hint { leader, epoch }),
        1 => Just(Reply::NoBrokers),
        1 => Just(Reply::Garbage),
        1 => Just(Reply::WrongId),
    ]
}

fn event() -> impl Strategy<Value = SimEvent> {
    let which = || 0_usize..6;
    prop_oneof![
        10 => (
            prop_oneof![5 => Just(0_usize), 1 => Just(1)],
            prop::option::of(0_i32..4),
            prop_oneof![1_usize..40, 1_000_usize..3_000]
        )
            .prop_map(|(topic, partition, bytes)| SimEvent::Send { topic, partition, bytes }),
        1 => any::<bool>().prop_map(|abandon| SimEvent::Memory { abandon }),
        6 => (which(), prop::bool::weighted(0.8)).prop_map(
            |(which, succeeds)| SimEvent::Connect { which, succeeds }
        ),
        1 => which().prop_map(SimEvent::Disconnect),
        8 => which().prop_map(SimEvent::Write),
        12 => (which(), reply()).prop_map(|(which, reply)| SimEvent::Reply { which, reply }),
        1 => Just(SimEvent::LateResponse),
        3 => prop_oneof![3 => 0_u64..30, 1 => 30_u64..1_500].prop_map(SimEvent::Advance),
        6 => Just(SimEvent::AdvanceToNext),
        2 => (0_usize..3, -1..=BROKERS).prop_map(
            |(partition, leader)| SimEvent::Elect { partition, leader }
        ),
        1 => Just(SimEvent::Recreate),
        1 => Just(SimEvent::Grow),
        1 => (1..=BROKERS).prop_map(SimEvent::Unlist),
        1 => Just(SimEvent::List),
    ]
}

fn apply(world: &mut World, event: &SimEvent) {
    match *event {
        SimEvent::Send {
            topic,
            partition,
            bytes,
        } => world.send(topic, partition, bytes),
        SimEvent::Memory { abandon } => world.release_memory(abandon),
        SimEvent::Connect { which, succeeds } => world.connect(which, succeeds),
        SimEvent::Disconnect(which) => world.disconnect(which),
        SimEvent::Write(which) => world.write(which),
        SimEvent::Reply { which, reply } => world.reply(which, reply),
        SimEvent::LateResponse => world.late_response(),
        SimEvent::Advance(ms) => world.advance(Duration::from_millis(ms)),
        SimEvent::AdvanceToNext => world.advance_to_next(),
        SimEvent::Elect { partition, leader } => world.change(|cluster| {
            let partitions = &mut cluster.topics[0].partitions;
            let at = partition % partitions.len();
            partitions[at].leader = (leader > 0).then_some(BrokerId(leader));
            partitions[at].epoch = partitions[at].epoch.map(|epoch| LeaderEpoch(epoch.0 + 1));
        }),
        // A new topic with the same name, whose epochs restart.
        SimEvent::Recreate => world.change(|cluster| {
            let id = cluster.topics[0].id.map_or(7, |id| id.0.as_u128()) + 1;
            cluster.topics[0] =
                topic_metadata("orders", id, vec![partition(0, 1, 0), partition(1, 2, 0)]);
        }),
        SimEvent::Grow => world.change(|cluster| {
            let partitions = &mut cluster.topics[0].partitions;
            let index = i32::try_from(partitions.len()).unwrap();
            partitions.push(partition(index, 1 + index % BROKERS, 0));
            assert_eq!(partitions.last().unwrap().index, PartitionIndex(index));
        }),
        SimEvent::Unlist(node) => {
            world.change(|cluster| cluster.brokers.retain(|(id, _)| id.0 != node));
        }
        SimEvent::List => world.change(|cluster| {
            cluster.brokers = super::lab::cluster_metadata(BROKERS, Vec::new()).brokers;
        }),
    }
    world.take_output();
}

fn properties() -> impl Strategy<Value = Vec<(&'static str, &'static str)>> {
    let one_of = |key: &'static str, values: &[&'static str]| {
        prop::sample::select(values.to_vec()).prop_map(move |value| (key, value))
    };
    (
        one_of("max.in.flight.requests.per.connection", &["1", "2", "5"]),
        one_of("linger.ms", &["0", "5", "200"]),
        one_of("batch.size", &["1", "300", "16384"]),
        one_of("buffer.memory", &["6000", "40000", "33554432"]),
        one_of("acks", &["all", "all", "all", "0"]),
        one_of("retries", &["2147483647", "2147483647", "1"]),
        one_of("metadata.max.age.ms", &["300000", "400"]),
        one_of("metadata.recovery.strategy", &["rebootstrap", "none"]),
        one_of("connections.max.idle.ms", &["540000", "700"]),
        one_of("enable.idempotence", &["true", "false"]),
    )
        .prop_map(|(a, b, c, d, e, f, g, h, i, idempotence)| {
            // Java silently disables idempotence if it conflicts with other settings and was not
            // set explicitly.
            let may_be_idempotent = e.1 == "all";
            let idempotence = if may_be_idempotent {
                idempotence
            } else {
                ("enable.idempotence", "false")
            };
            let fixed = [
                ("request.timeout.ms", "1000"),
                ("delivery.timeout.ms", "3000"),
                idempotence,
            ];
            [a, b, c, d, e, f, g, h, i]
                .into_iter()
                .chain(fixed)
                .collect()
        })
}

proptest! {
    #![
        proptest_config(
            ProptestConfig { cases: 300, max_shrink_iters: 4_000, ..ProptestConfig::default() }
        )
    ]
    #[test]
    fn no_order_of_events_breaks_an_invariant(
        properties in properties(),
        seed in any::<u64>(),
        events in prop::collection::vec((event(), prop::bool::weighted(0.8)), 0..160),
        is_warmed_up in prop::bool::weighted(0.8),
        heals in prop::bool::weighted(0.8),
    ) {
        let mut world = World::new(&properties, seed);
        if is_warmed_up {
            world.warm_up();
        }
        for (event, then_step) in &events {
            apply(&mut world, event);
            if *then_step {
                world.step();
            }
        }
        if heals {
            world.heal();
        }
        world.shut_down();
    }
}

/// Checks that these event sequences can make progress.
#[test]
fn a_run_without_faults_appends_and_acknowledges() {
    let mut world = World::new(&[("linger.ms", "0"), ("enable.idempotence", "false")], 3);
    world.warm_up();
    assert_eq!(world.appended(), 3);
    world.heal();
    world.shut_down();
}
