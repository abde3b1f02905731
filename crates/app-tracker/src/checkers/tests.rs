//! Each checker on constructed counts of a broken client, and on similar harmless ones.

use super::*;
use chaos_causes::Cause;
use chaos_causes::{Origin, Reason, Why};
use chaos_common::ids::PartitionIndex;
use chaos_recording::apps::{ProcessState, Resources, WireCounts};
use chaos_recording::layer_events::Layer;

/// A run of 60 s with its first step at 10 s, and optionally a stall from 20 s to 50 s.
fn found(
    change: impl Fn(&mut AppSecond),
    stall: Option<(Cause, Why)>,
    misrouted: &[Misrouted],
) -> Vec<BugKind> {
    found_with(&ProcessFacts::default(), change, stall, misrouted)
}

fn found_with(
    processes: &ProcessFacts,
    change: impl Fn(&mut AppSecond),
    stall: Option<(Cause, Why)>,
    misrouted: &[Misrouted],
) -> Vec<BugKind> {
    let mut seconds: Vec<_> = (-5..60)
        .map(|second| AppSecond {
            second,
            established: 3,
            ..AppSecond::default()
        })
        .collect();
    for second in &mut seconds {
        change(second);
    }
    let stall = stall.map(|(cause, why)| {
        let reason = Reason {
            cause,
            layer: Layer::ClientCache,
            node: None,
            why,
        };
        let from_us = 20 * SECOND_US;
        let segment = OutageSegment {
            reason,
            origin: Origin::at(None, from_us),
            from_us,
            until_us: 50 * SECOND_US,
        };
        StallSegment {
            instance: Some(0),
            partition: "t/0".to_owned(),
            began_us: from_us,
            segment,
        }
    });
    bugs(&BugEvidence {
        misrouted,
        stalls: stall.as_slice(),
        ..evidence(&seconds, processes)
    })
}

/// A run without stalls, whose faults last from 10 s to its end at 60 s.
fn evidence<'a>(seconds: &'a [AppSecond], processes: &'a ProcessFacts) -> BugEvidence<'a> {
    let faults = Some(10 * SECOND_US..60 * SECOND_US);
    BugEvidence {
        app: "a",
        clients: 1,
        seconds,
        misrouted: &[],
        stalls: &[],
        loops: &[],
        steps_us: &[],
        faults,
        processes,
    }
}

fn bugs(evidence: &BugEvidence<'_>) -> Vec<BugKind> {
    find_bugs(evidence).iter().map(|bug| bug.bug).collect()
}

#[test]
fn each_bug_is_distinguished_from_similar_harmless_behaviour() {
    use BugKind::*;
    let stale = Some((Cause::StaleClientMetadata, Why::NotRefreshed));
    let unreachable = Some((Cause::UnreachableLeader, Why::ConnectionsFailed));
    let is_cut_off = |second: &mut AppSecond| second.established = u64::from(second.second < 20);
    type Row = (
        &'static str,
        Box<dyn Fn(&mut AppSecond)>,
        Option<(Cause, Why)>,
        &'static [BugKind],
    );
    let rows: [Row; 14] = [
        (
            "storm",
            Box::new(|second| {
                second.counts.metadata_requests = 50 * u64::from((20..22).contains(&second.second));
            }),
            None,
            &[MetadataStorm],
        ),
        (
            "backoffs",
            Box::new(|second| {
                second.counts.metadata_requests = 49 * u64::from((20..22).contains(&second.second));
            }),
            None,
            &[],
        ),
        (
            "burst",
            Box::new(|second| {
                second.counts.metadata_requests = 500 * u64::from(second.second == 20);
            }),
            None,
            &[],
        ),
        (
            "start-up",
            Box::new(|second| {
                second.counts.metadata_requests = 500 * u64::from(second.second < -3);
            }),
            None,
            &[],
        ),
        (
            "endless",
            Box::new(|second| second.counts.metadata_requests = u64::from(second.second > 20)),
            None,
            &[EndlessRefresh],
        ),
        (
            "low max.age",
            Box::new(|second| second.counts.metadata_requests = 1),
            None,
            &[],
        ),
        (
            "still failing",
            Box::new(|second| {
                second.counts.metadata_requests = u64::from(second.second > 20);
                second.counts.lost_connections = 1;
            }),
            None,
            &[],
        ),
        (
            "no backoff",
            Box::new(|second| second.failed_connections_max = 50),
            None,
            &[NoReconnectBackoff],
        ),
        (
            "backoff",
            Box::new(|second| second.failed_connections_max = 20),
            None,
            &[],
        ),
        (
            "no refresh",
            Box::new(|second| second.counts.lost_connections = u64::from(second.second == 20)),
            stale,
            &[NoRefresh],
        ),
        ("no sign of trouble", Box::new(|_| {}), stale, &[]),
        (
            "no rebootstrap",
            Box::new(is_cut_off),
            unreachable,
            &[NoRebootstrap],
        ),
        (
            "no leader",
            Box::new(is_cut_off),
            Some((Cause::NoLiveReplica, Why::NoLeader)),
            &[],
        ),
        (
            "tries",
            Box::new(|second| {
                second.established = 0;
                second.counts.bootstrap_connections = u64::from(second.second % 10 == 0);
            }),
            unreachable,
            &[],
        ),
    ];
    for (name, change, stall, expected) in rows {
        assert_eq!(found(change, stall, &[]), expected, "{name}");
    }
    for (requests, duration, expected) in [(3, 3, &[WrongLeader][..]), (2, 9, &[]), (9, 2, &[])] {
        let partition = TopicPartition {
            topic: "t".into(),
            partition: PartitionIndex(0),
        };
        let during = 0..duration * SECOND_US;
        let misrouted = Misrouted {
            instance: 0,
            partition,
            node: BrokerId(1),
            leader: BrokerId(2),
            known_since_us: 0,
            during,
            requests,
        };
        assert_eq!(found(|_| {}, None, &[misrouted]), expected);
    }
}

#[test]
fn a_long_backoff_is_no_bug_but_retries_without_a_refresh_are() {
    let stale = Some((Cause::StaleClientMetadata, Why::NotRefreshed));
    for (fails_at, expected) in [
        (&[20][..], &[][..]),
        (&[20, 21], &[]),
        (&[20, 25, 30, 35], &[BugKind::NoRefresh]),
    ] {
        let change = |second: &mut AppSecond| {
            second.counts.lost_connections = u64::from(fails_at.contains(&second.second));
            second.counts.metadata_requests = u64::from(second.second == 49);
        };
        assert_eq!(found(change, stale, &[]), expected, "{fails_at:?}");
    }
    let reconnects_late = |second: &mut AppSecond| {
        second.established = u64::from(!(20..49).contains(&second.second));
        second.counts.connections = u64::from(second.second == 49);
    };
    assert_eq!(
        found(
            reconnects_late,
            Some((Cause::UnreachableLeader, Why::ConnectionsFailed)),
            &[]
        ),
        []
    );
}

#[test]
fn silence_is_no_bug_while_a_listener_refuses_connections() {
    for established in [0, 1] {
        let change = |second: &mut AppSecond| {
            second.counts.lost_connections = u64::from(second.second == 20);
            if second.second >= 20 {
                second.established = established;
                second.is_refusing = true;
            }
        };
        assert_eq!(
            found(
                change,
                Some((Cause::StaleClientMetadata, Why::NotRefreshed)),
                &[]
            ),
            []
        );
    }
}

#[test]
fn an_error_that_was_followed_by_a_refresh_needs_no_other() {
    let change = |second: &mut AppSecond| {
        second.counts.lost_connections = u64::from(second.second == 20);
        second.counts.metadata_requests = u64::from(second.second == 30);
    };
    assert_eq!(
        found(
            change,
            Some((Cause::StaleClientMetadata, Why::NotRefreshed)),
            &[]
        ),
        []
    );
}

#[test]
fn rejected_heartbeats_without_a_rejoin_are_one_eviction() {
    for (rejoins, expected) in [(true, &[BugKind::EvictionLoop][..]), (false, &[])] {
        let change = |second: &mut AppSecond| match second.second % 5 {
            0 => {
                second.counts.errors = [(
                    "Heartbeat UNKNOWN_MEMBER_ID".to_owned().try_into().unwrap(),
                    1,
                )]
                .into();
            }
            1 if rejoins => second.counts.requests = [("JoinGroup".to_owned(), 1)].into(),
            _ => {}
        };
        assert_eq!(found(change, None, &[]), expected);
        let mut by_rule = ProcessFacts::default();
        by_rule
            .changes_us
            .extend((0..60).step_by(5).map(|second| second * SECOND_US));
        assert_eq!(found_with(&by_rule, change, None, &[]), []);
    }
}

#[test]
fn a_search_for_a_coordinator_is_a_loop_only_after_the_failover() {
    use crate::loops::loops;
    for (duration, expected) in [(12, None), (40, Some(16 * SECOND_US))] {
        let mut seconds = Vec::new();
        for second in 0..duration {
            let mut counted = AppSecond {
                second,
                ..AppSecond::default()
            };
            counted.counts.requests = [("FindCoordinator".to_owned(), 700)].into();
            counted.counts.lost_connections = u64::from(second == 0);
            seconds.push(counted);
        }
        assert_eq!(
            loops(&seconds).first().map(|found| found.during.start),
            expected
        );
    }
}

/// A run of 60 s with its only step at 10 s. `used` gives the resources and whether it works, for
/// each second.
fn process_bugs(
    used: impl Fn(u64) -> (Resources, bool),
    others: &[(i64, AppEvent)],
) -> Vec<BugKind> {
    let mut facts = ProcessFacts::default();
    let mut seconds = Vec::new();
    let mut cpu_us = 0;
    facts.fold(
        0,
        &AppEvent::Process {
            instance: 0,
            state: ProcessState::Running,
        },
        None,
    );
    for second in 0..60 {
        let (used, works) = used(second);
        let mut counts = AppSecond {
            second: second.cast_signed(),
            established: 3,
            ..AppSecond::default()
        };
        counts.counts.fetched = works.into();
        cpu_us += used.cpu_us;
        let at_us = (counts.second + 1) * SECOND_US;
        facts.fold(at_us, &AppEvent::Second(Box::new(counts.clone())), None);
        facts.fold(
            at_us,
            &AppEvent::Resources {
                instance: 0,
                used: Resources { cpu_us, ..used },
            },
            None,
        );
        seconds.push(counts);
    }
    for (second, event) in others {
        match event {
            AppEvent::Second(more) => seconds[*second as usize].counts.add(&more.counts),
            _ => facts.fold(second * SECOND_US, event, None),
        }
    }
    facts.fold(60 * SECOND_US, &AppEvent::Recovered, Some(60 * SECOND_US));
    bugs(&BugEvidence {
        steps_us: &[10 * SECOND_US],
        ..evidence(&seconds, &facts)
    })
}

const USUAL: Resources = Resources {
    cpu_us: 50_000,
    cpu_wait_us: None,
    rss_bytes: 200 << 20,
    threads: 25,
    open_files: Some(40),
    has_outside_state: None,
};

#[test]
fn a_leak_is_distinguished_from_a_pool_a_cache_and_a_backlog() {
    type Row = (&'static str, fn(u64) -> Resources, bool);
    let rows: [Row; 10] = [
        (
            "files stay",
            |second| Resources {
                open_files: Some(if second > 15 { 300 } else { 40 }),
                ..USUAL
            },
            true,
        ),
        (
            "files are closed again",
            |second| Resources {
                open_files: Some(if (15..50).contains(&second) { 300 } else { 40 }),
                ..USUAL
            },
            false,
        ),
        (
            "it takes over a peer's work",
            |second| Resources {
                open_files: Some(if second > 15 { 80 } else { 40 }),
                ..USUAL
            },
            false,
        ),
        (
            "files are unknown",
            |_| Resources {
                open_files: None,
                ..USUAL
            },
            false,
        ),
        (
            "threads keep growing",
            |second| Resources {
                threads: 25 + 2 * second.saturating_sub(10),
                ..USUAL
            },
            true,
        ),
        (
            "a pool fills",
            |second| Resources {
                threads: 25 + 20 * second.saturating_sub(10).min(10),
                ..USUAL
            },
            false,
        ),
        (
            "memory keeps growing",
            |second| Resources {
                rss_bytes: (200 + 20 * second.saturating_sub(10)) << 20,
                ..USUAL
            },
            true,
        ),
        (
            "a cache fills",
            |second| Resources {
                rss_bytes: (200 + 50 * second.saturating_sub(10).min(20)) << 20,
                ..USUAL
            },
            false,
        ),
        (
            "a cache fills late",
            |second| Resources {
                rss_bytes: (100 + 30 * (second.clamp(10, 50) - 10)) << 20,
                ..USUAL
            },
            false,
        ),
        (
            "a JVM warms up",
            |second| Resources {
                rss_bytes: (60 + 6 * second) << 20,
                ..USUAL
            },
            false,
        ),
    ];
    for (name, used, is_leak) in rows {
        assert_eq!(
            process_bugs(|second| (used(second), true), &[]),
            Vec::from_iter(is_leak.then_some(BugKind::Leak)),
            "{name}"
        );
    }
}

#[test]
fn a_busy_process_spins_only_if_it_moves_no_records_and_was_not_always_busy() {
    for (busy, works, is_spin) in [
        (20..31, false, true),
        (20..28, false, false),
        (20..60, true, false),
        (0..60, false, false),
    ] {
        let used = |second| {
            if busy.contains(&second) {
                (
                    Resources {
                        cpu_us: 950_000,
                        ..USUAL
                    },
                    works || second < 10,
                )
            } else {
                (USUAL, true)
            }
        };
        assert_eq!(
            process_bugs(used, &[]),
            Vec::from_iter(is_spin.then_some(BugKind::Spin)),
            "{busy:?}"
        );
    }
}

#[test]
fn an_injected_fault_explains_a_rebalance_unless_it_is_a_short_delay() {
    for (short_delays, is_loop) in [(0, false), (1, true)] {
        let times = [30, 36, 42, 48, 54];
        let counts = WireCounts {
            injected_faults: 1,
            short_delays,
            ..WireCounts::default()
        };
        let second = |second| {
            AppEvent::Second(Box::new(AppSecond {
                second,
                counts: counts.clone(),
                ..AppSecond::default()
            }))
        };
        let events = times.map(|at| {
            [
                (
                    at,
                    AppEvent::Rebalance {
                        instance: 0,
                        took_us: 0,
                    },
                ),
                (at, second(at)),
            ]
        });
        assert_eq!(
            process_bugs(|_| (USUAL, true), events.as_flattened())
                .contains(&BugKind::RebalanceLoop),
            is_loop
        );
    }
}

#[test]
fn a_group_must_settle_but_may_take_several_rebalances_to_do_so() {
    let rows: [(&[i64], bool); 4] = [
        (&[30, 36, 42, 48, 54], true),
        (&[11, 13, 16, 19], false),
        (&[16, 20, 24, 28, 32], false),
        (&[52, 55, 58], false),
    ];
    for (times, is_loop) in rows {
        let rebalances = Vec::from_iter(times.iter().map(|second| {
            (
                *second,
                AppEvent::Rebalance {
                    instance: 0,
                    took_us: 0,
                },
            )
        }));
        assert_eq!(
            process_bugs(|_| (USUAL, true), &rebalances),
            Vec::from_iter(is_loop.then_some(BugKind::RebalanceLoop)),
            "{times:?}"
        );
        let rejoins = Vec::from_iter(times.iter().map(|second| (*second, AppEvent::Rejoined)));
        assert_eq!(
            process_bugs(|_| (USUAL, true), &rejoins).contains(&BugKind::RebalanceLoop),
            is_loop,
            "{times:?}"
        );
    }
}

#[test]
fn a_process_that_is_killed_after_its_grace_period_is_a_bug_unless_the_run_has_ended() {
    for is_at_end in [false, true] {
        let kill = AppEvent::GraceExpired {
            instance: 0,
            grace_us: 15 * SECOND_US,
            is_at_end,
        };
        assert_eq!(
            process_bugs(|_| (USUAL, true), &[(25, kill)]),
            Vec::from_iter((!is_at_end).then_some(BugKind::NoExit))
        );
    }
}

#[test]
fn a_process_that_is_always_runnable_spins_with_little_cpu_time() {
    for (waits_us, is_spin) in [(850_000, true), (200_000, false)] {
        let used = |second: u64| {
            let cpu_us = if second > 20 { 150_000 } else { 50_000 };
            (
                Resources {
                    cpu_us,
                    cpu_wait_us: Some(waits_us * second.saturating_sub(20)),
                    ..USUAL
                },
                second <= 20,
            )
        };
        assert_eq!(
            process_bugs(used, &[]),
            Vec::from_iter(is_spin.then_some(BugKind::Spin))
        );
    }
}
