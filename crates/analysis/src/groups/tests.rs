//! Causes of pauses, and rebalances, from the events of a classic group with two members.

use super::model::{ConsumerGroup, length_ms};
use crate::Analysis;
use chaos_causes::code;
use chaos_common::ids::{BrokerId, orders};
use chaos_recording::groups::GroupEvent::{
    self, Assigned, Closing, Coordinator, Formed, Joined, PollTimeout, Revoked, SlowCommit,
};
use chaos_recording::groups::ProcessState::{self, Killed, Running, Stopping};
use chaos_recording::groups::{CoordinatorView, Pause};
use chaos_recording::sample::Sample;

const PLAN: &str = "name = 'p'\ncluster = { nodes = 1 }\ntopic = [{ name = 'orders', partitions = \
                    2, replication = 1 }]\nproducers = [{ name = 'steady', topics = ['orders'], \
                    rate = '1/s' }]\nconsumer-groups = [{ name = 'g', count = 2, topics = \
                    ['orders'] }]";

/// Each with its time in milliseconds.
type Events = Vec<(i64, GroupEvent)>;

fn process(process: usize, state: ProcessState) -> GroupEvent {
    GroupEvent::Process {
        process,
        member: process as u32,
        state,
    }
}

fn view(state: &str, processes: &[usize]) -> GroupEvent {
    let view = CoordinatorView {
        node: BrokerId(1),
        state: state.to_owned(),
        epoch: None,
        processes: processes.to_vec(),
    };
    Coordinator {
        for_us: 0,
        view: Some(view),
    }
}

/// Forms a generation, in which partition 0 goes to process 0 and partition 1 to `second`.
fn generation(at_ms: i64, generation: i32, second: usize, listed: &[usize]) -> Events {
    let assigned = |process, partition| {
        (
            at_ms,
            Assigned {
                process,
                partitions: vec![orders(partition)],
            },
        )
    };
    vec![
        (
            at_ms,
            Joined {
                process: 0,
                generation,
            },
        ),
        assigned(0, 0),
        assigned(second, 1),
        (at_ms, view("Stable", listed)),
    ]
}

/// Process 0 gives up its partition at 10 s, and generation 2 is formed at 14.5 s.
fn rebalance(before: Events, second: usize, listed: &[usize]) -> Events {
    [
        before,
        vec![(
            10_000,
            Revoked {
                process: 0,
                partitions: vec![orders(0)],
            },
        )],
        generation(14_500, 2, second, listed),
    ]
    .concat()
}

/// The group is stable from before the load until these events.
fn analyse(events: Events) -> ConsumerGroup {
    let started = vec![(-1_800, process(0, Running)), (-1_800, process(1, Running))];
    let formed = vec![(
        -1_000,
        Formed {
            group_id: "g".to_owned(),
        },
    )];
    let events = [
        started,
        generation(-1_500, 1, 1, &[0, 1]),
        formed,
        events,
        vec![(30_000, Closing)],
    ]
    .concat();
    let run = Sample::new(&[("steady", 1)]).started(|run| PLAN.clone_into(&mut run.plan_text));
    let run = events
        .into_iter()
        .fold(run, |run, (at_ms, event)| run.at(at_ms, event.of("g")))
        .end(31_000);
    Analysis::of_sample(&run).consumer_groups()[0].clone()
}

#[test]
fn a_pause_is_divided_by_cause() {
    // From 10 s to 15 s.
    let pause = Pause {
        partition: orders(0),
        for_us: 5_000_000,
        unavailable_us: 0,
        blocked_us: 0,
        busy_us: 0,
        was_polling: true,
        resumed: true,
    };
    let slow_commit = |until_ms| {
        vec![(
            until_ms,
            SlowCommit {
                process: 0,
                for_us: 3_000_000,
            },
        )]
    };
    let lost = vec![(
        10_000,
        Coordinator {
            for_us: 0,
            view: None,
        },
    )];
    let revoked = (
        10_000,
        Revoked {
            process: 0,
            partitions: vec![orders(0)],
        },
    );
    let expelled = (14_000, view("Stable", &[1]));
    let rows: [(Events, Pause, &str); 17] = [
        (vec![], pause.clone(), "fetch_stalled 5000"),
        (
            vec![],
            Pause {
                for_us: 500_000,
                ..pause.clone()
            },
            "",
        ),
        (
            vec![],
            Pause {
                was_polling: false,
                ..pause.clone()
            },
            "unknown 5000",
        ),
        (
            vec![],
            Pause {
                busy_us: 2_500_000,
                ..pause.clone()
            },
            "slow_processing 5000",
        ),
        (
            vec![],
            Pause {
                unavailable_us: 4_700_000,
                ..pause.clone()
            },
            "no_readable_records 5000",
        ),
        (
            vec![],
            Pause {
                unavailable_us: 3_000_000,
                ..pause.clone()
            },
            "no_readable_records 3000, fetch_stalled 2000",
        ),
        (
            vec![],
            Pause {
                unavailable_us: 300_000,
                blocked_us: 5_000_000,
                ..pause.clone()
            },
            "open_transaction 5000",
        ),
        (
            slow_commit(13_000),
            pause.clone(),
            "coordinator_unavailable 3000, fetch_stalled 2000",
        ),
        (slow_commit(9_000), pause.clone(), "fetch_stalled 5000"),
        (
            rebalance(lost, 1, &[0, 1]),
            pause.clone(),
            "coordinator_unavailable 4500, rebalance 500",
        ),
        // The partition has no owner, or returns to it, but the coordinator stays stable.
        (vec![revoked.clone()], pause.clone(), "unknown 5000"),
        (
            vec![
                revoked.clone(),
                (
                    13_000,
                    Assigned {
                        process: 0,
                        partitions: vec![orders(0)],
                    },
                ),
            ],
            pause.clone(),
            "unknown 3000, fetch_stalled 2000",
        ),
        (
            rebalance(
                vec![(
                    14_000,
                    GroupEvent::SessionExpired {
                        process: 0,
                        for_us: 4_000_000,
                    },
                )],
                1,
                &[0, 1],
            ),
            pause.clone(),
            "member_session_timeout 4000, rebalance 1000",
        ),
        // The rebalance takes 0.1 s, and the owner reads nothing for 4.9 s more.
        (
            [vec![revoked], generation(10_100, 2, 1, &[0, 1])].concat(),
            pause.clone(),
            "rebalance 100, fetch_stalled 4900",
        ),
        // The owner's session expires. That ends the pause only if another member then takes over.
        (
            [vec![expelled.clone()], generation(14_500, 2, 1, &[0, 1])].concat(),
            pause.clone(),
            "fetch_stalled 4500, rebalance 500",
        ),
        (
            vec![
                expelled,
                (
                    14_500,
                    Joined {
                        process: 1,
                        generation: 2,
                    },
                ),
                (
                    14_500,
                    Assigned {
                        process: 1,
                        partitions: vec![orders(0)],
                    },
                ),
            ],
            pause.clone(),
            "member_session_timeout 4500, rebalance 500",
        ),
        (rebalance(vec![], 1, &[0, 1]), pause, "rebalance 5000"),
    ];
    for (row, (mut events, pause, expected)) in rows.into_iter().enumerate() {
        events.push((15_000, GroupEvent::Pause(pause)));
        let pauses = analyse(events).history.pauses;
        let parts = pauses
            .iter()
            .flat_map(|(_, pause)| &pause.breakdown)
            .map(|part| format!("{} {}", code(part.cause), part.duration_ms));
        assert_eq!(parts.collect::<Vec<_>>().join(", "), expected, "row {row}");
        let longest = expected
            .split(", ")
            .filter_map(|part| part.split_once(' '))
            .max_by_key(|(_, ms)| ms.parse::<i64>().unwrap());
        assert_eq!(
            pauses
                .first()
                .map(|(_, pause)| code(pause.proof.reason.cause))
                .as_deref(),
            longest.map(|(cause, _)| cause),
            "row {row}"
        );
    }
}

#[test]
fn a_rebalance_has_its_trigger_length_and_moved_partitions() {
    let after = |event, listed| vec![(8_000, event), (9_000, view("PreparingRebalance", listed))];
    let lost = Coordinator {
        for_us: 0,
        view: None,
    };
    let rows: [(Events, &str); 7] = [
        (
            vec![(8_000, lost.clone()), (9_000, view("Stable", &[0, 1]))],
            "",
        ),
        (
            rebalance(vec![(8_000, lost)], 1, &[0, 1]),
            "2 coordinator_changed: 4500 ms, revoked 1, moved 0",
        ),
        (
            rebalance(after(process(2, Running), &[0, 1, 2]), 2, &[0, 1, 2]),
            "2 member_joined: 5500 ms, revoked 1, moved 1",
        ),
        (
            rebalance(after(process(1, Stopping), &[0]), 0, &[0]),
            "2 member_left: 5500 ms, revoked 1, moved 1",
        ),
        (
            rebalance(after(process(1, Killed), &[0]), 0, &[0]),
            "2 session_timeout: 5500 ms, revoked 1, moved 1",
        ),
        (
            rebalance(after(PollTimeout { process: 1 }, &[0]), 0, &[0]),
            "2 poll_timeout: 5500 ms, revoked 1, moved 1",
        ),
        // The coordinator still waits for members when the run ends.
        (
            after(process(1, Killed), &[0]),
            "2 session_timeout: 21000 ms, revoked 0, moved 0",
        ),
    ];
    for (row, (events, expected)) in rows.into_iter().enumerate() {
        let group = analyse(events);
        let found = group.history.rebalances.iter().map(|(_, rebalance)| {
            format!(
                "{} {}: {} ms, revoked {}, moved {}",
                rebalance.generation,
                code(rebalance.trigger),
                length_ms(&rebalance.during),
                rebalance.revoked,
                rebalance.moved
            )
        });
        assert_eq!(found.collect::<Vec<_>>().join("; "), expected, "row {row}");
        assert_eq!(group.initial_generation, Some(1), "row {row}");
    }
}
