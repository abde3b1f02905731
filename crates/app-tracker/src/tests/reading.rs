//! Whole runs that compare broken consumers with healthy ones. The steps end at 60 s.

use super::*;
use crate::{LeaderPoll, LogOffsets};

const UNKNOWN_MEMBER_ID: ErrorCode = ErrorCode(25);

/// The behaviour of a consumer of `orders/0` and of its input, as functions of the time in
/// milliseconds.
#[derive(Clone, Copy)]
struct Consumer {
    partitions: fn(u64) -> i32,
    end: fn(u64) -> i64,
    /// The offset after the last fetched record. `None` if it sends no Fetch request.
    fetches: fn(u64) -> Option<i64>,
    commits: fn(u64) -> Option<i64>,
    commit_fails: fn(u64) -> bool,
    loses_leader_ms: Option<u64>,
}

/// 20 records per second.
pub(super) fn input(ms: u64) -> i64 {
    ms.cast_signed() / 50
}

const HEALTHY: Consumer = Consumer {
    partitions: |_| 1,
    end: input,
    fetches: |ms| Some(input(ms)),
    commits: |ms| (ms % 5_000 == 0).then(|| input(ms)),
    commit_fails: |_| false,
    loses_leader_ms: None,
};

impl Script {
    pub(super) fn poll_leader(&mut self, ms: u64, partitions: i32, end: i64) {
        let offsets = LogOffsets {
            start: Some(0),
            last_stable: end,
            high_watermark: end,
        };
        let offsets = (0..partitions)
            .map(|index| (chaos_common::ids::orders(index), offsets))
            .collect();
        self.apply(
            ms,
            Input::Leader(LeaderPoll {
                topics: vec![("orders".into(), None, partitions as usize)],
                offsets,
            }),
        );
    }

    pub(super) fn read(&mut self, ms: u64, offsets: std::ops::Range<i64>) {
        self.read_from(ms, partition(), offsets);
    }

    pub(super) fn read_from(
        &mut self,
        ms: u64,
        partition: TopicPartition,
        offsets: std::ops::Range<i64>,
    ) {
        let fetch = Fetch {
            max_wait: Duration::from_millis(500),
            offsets: vec![(partition.clone(), Some(offsets.start))],
            ..Fetch::default()
        };
        let call = self.request(1, call(ms, ApiKey::Fetch as i16, Body::Fetch(fetch)));
        let end = (!offsets.is_empty()).then_some(offsets.end);
        let reply = PartitionReply {
            offset: end,
            data_end: end,
            records: offsets.count() as u64,
            ..partition_reply(partition, None)
        };
        self.respond(ms, 1, &call, &reply_with(reply));
    }
}

impl Consumer {
    fn run(self) -> Outcome {
        let mut position = 0;
        Script::member(None).run(60_000, |script, ms| {
            script.poll_leader(ms, (self.partitions)(ms), (self.end)(ms));
            if self.loses_leader_ms == Some(ms) {
                script.lose(ms, 1);
                script.observe(ms, 1, ProxyEvent::Opened);
            }
            if let Some(until) = (self.fetches)(ms) {
                script.read(ms, position..until);
                position = until;
            }
            if let Some(offset) = (self.commits)(ms) {
                let error = (self.commit_fails)(ms).then_some(UNKNOWN_MEMBER_ID);
                script.exchange(ms, ApiKey::OffsetCommit, commit(offset), error);
            }
        })
    }
}

#[test]
fn a_lost_leader_does_not_stall_a_consumer_that_works_on_what_it_has_fetched() {
    let slow = Consumer {
        commits: |ms| (ms % 2_000 == 0).then(|| input(ms) / 3),
        ..HEALTHY
    };
    let prompt = Consumer {
        commits: |ms| {
            (ms % 2_000 == 0).then(|| {
                input(if (30_000..45_000).contains(&ms) {
                    30_000
                } else {
                    ms
                })
            })
        },
        ..HEALTHY
    };
    for (consumer, longest_ms) in [(slow, 0..=2_000), (prompt, 14_750..=14_750)] {
        let fetches = |ms| (!(30_250..45_000).contains(&ms)).then(|| input(ms));
        let outcome = Consumer {
            fetches,
            loses_leader_ms: Some(30_250),
            ..consumer
        }
        .run();
        let longest = outcome
            .gaps
            .iter()
            .map(|(from, until)| until.unwrap() - from)
            .max()
            .unwrap_or(0);
        assert!(longest_ms.contains(&longest), "{:?}", outcome.gaps);
    }
}

#[test]
fn healthy_consumers_do_not_stall() {
    let consumers = [
        ("commits every 5 s", HEALTHY),
        (
            "commits every 30 s",
            Consumer {
                commits: |ms| (ms % 30_000 == 0).then(|| input(ms)),
                ..HEALTHY
            },
        ),
        (
            "commits every 30 s, and its input begins late",
            Consumer {
                end: |ms| input(ms.saturating_sub(20_000)),
                fetches: |ms| Some(input(ms.saturating_sub(20_000))),
                commits: |ms| (ms % 30_000 == 0).then(|| input(ms - 20_000)),
                ..HEALTHY
            },
        ),
        (
            "never commits",
            Consumer {
                commits: |_| None,
                ..HEALTHY
            },
        ),
        (
            "commits the last offset",
            Consumer {
                commits: |ms| (ms % 5_000 == 0).then(|| input(ms) - 1),
                ..HEALTHY
            },
        ),
        (
            "is slower than its input",
            Consumer {
                commits: |ms| (ms % 2_000 == 0).then(|| input(ms) / 3),
                ..HEALTHY
            },
        ),
        (
            "has a sparse input",
            Consumer {
                end: |ms| input(ms) / 500,
                fetches: |ms| Some(input(ms) / 500),
                commits: |ms| (ms % 25_000 == 3_000).then(|| input(ms) / 500),
                ..HEALTHY
            },
        ),
        (
            "leaves a remainder uncommitted when its input ends",
            Consumer {
                end: |ms| input(ms).min(450),
                fetches: |ms| Some(input(ms).min(450)),
                commits: |ms| (ms % 5_000 == 0 && ms <= 20_000).then(|| input(ms)),
                ..HEALTHY
            },
        ),
    ];
    for (name, consumer) in consumers {
        let outcome = consumer.run();
        assert_eq!((outcome.gaps, outcome.stalls), (vec![], vec![]), "{name}");
    }
}

#[test]
fn a_consumer_that_stops_for_good_hangs_with_its_symptom() {
    let consumers = [
        (
            Consumer {
                commits: |ms| (ms % 5_000 == 0 && ms <= 50_000).then(|| input(ms)),
                ..HEALTHY
            },
            StallKind::CommitsStopped,
            50_250,
        ),
        (
            Consumer {
                fetches: |ms| Some(input(ms.min(50_000))),
                commits: |_| None,
                ..HEALTHY
            },
            StallKind::FetchesNothing,
            50_250,
        ),
        (
            Consumer {
                fetches: |ms| (ms <= 50_000).then(|| input(ms)),
                commits: |_| None,
                ..HEALTHY
            },
            StallKind::FetchesStopped,
            50_000,
        ),
        // It reads on for 40 s after its last commit, as rsyslog does when it has lost its
        // coordinator.
        (
            Consumer {
                fetches: |ms| (ms <= 90_000).then(|| input(ms)),
                commits: |ms| (ms % 5_000 == 0 && ms <= 50_000).then(|| input(ms)),
                ..HEALTHY
            },
            StallKind::CommitsStopped,
            50_250,
        ),
        (
            Consumer {
                partitions: |ms| if ms < 50_000 { 1 } else { 2 },
                ..HEALTHY
            },
            StallKind::NeverFetched,
            50_000,
        ),
    ];
    for (consumer, symptom, from_ms) in consumers {
        let outcome = consumer.run();
        assert_eq!(outcome.symptoms(), [symptom]);
        assert_eq!(outcome.gaps, [(from_ms, None)], "{symptom:?}");
        // The run has waited for the session timeout of 45 s.
        assert!(outcome.ended_ms >= 110_000, "{outcome:?}");
    }
}

#[test]
fn the_unread_records_of_a_stalled_consumer_include_those_that_it_prefetched() {
    let outcome = Consumer {
        commits: |ms| (ms % 5_000 == 0 && ms <= 50_000).then(|| input(ms)),
        ..HEALTHY
    }
    .run();
    assert_eq!(
        outcome.stalls[0].unread.map(u64::cast_signed),
        Some(input(outcome.ended_ms) - input(50_000))
    );
}

#[test]
fn a_consumer_none_of_whose_commits_succeeds_hangs() {
    let outcome = Consumer {
        commit_fails: |_| true,
        ..HEALTHY
    }
    .run();
    assert_eq!(outcome.symptoms(), [StallKind::CommitsStopped]);
}

#[test]
fn a_pause_is_measured_and_ends_the_grace_period_when_it_is_over() {
    let outcome = Consumer {
        commits: |ms| (ms % 5_000 == 0 && !(50_001..80_000).contains(&ms)).then(|| input(ms)),
        ..HEALTHY
    }
    .run();
    assert_eq!(
        (outcome.gaps, outcome.stalls, outcome.ended_ms),
        (vec![(50_250, Some(80_000))], vec![], 80_000)
    );
}

#[test]
fn a_commit_that_goes_back_is_recorded_unless_the_consumer_went_back_first() {
    let is_rewind = |event: &AppEvent| {
        matches!(
            event,
            AppEvent::CommitRewound {
                from: 1_200,
                to: 100,
                ..
            }
        )
    };
    let commits = |ms| {
        if ms < 65_000 {
            (HEALTHY.commits)(ms)
        } else {
            Some(100)
        }
    };
    assert!(
        Consumer { commits, ..HEALTHY }
            .run()
            .events
            .iter()
            .any(is_rewind)
    );

    let fetches = |ms| Some(if ms == 62_000 { 100 } else { input(ms) });
    assert!(
        !Consumer {
            commits,
            fetches,
            ..HEALTHY
        }
        .run()
        .events
        .iter()
        .any(is_rewind)
    );
}

#[test]
fn a_member_that_keeps_going_back_to_one_record_hangs_although_it_never_commits() {
    let stuck = Consumer {
        fetches: |ms| {
            Some(if ms > 10_000 && ms % 1_000 == 0 {
                200
            } else {
                input(ms)
            })
        },
        commits: |_| None,
        ..HEALTHY
    };
    assert_eq!(stuck.run().symptoms(), [StallKind::FetchesNothing]);

    let fetches = |ms| {
        Some(if (10_001..20_000).contains(&ms) && ms % 1_000 == 0 {
            200
        } else {
            input(ms)
        })
    };
    assert_eq!(Consumer { fetches, ..stuck }.run().stalls, []);
}

#[test]
fn slow_progress_on_one_partition_excuses_another_that_queues_but_not_one_that_is_retried() {
    for (is_retried, expected) in [(false, vec![]), (true, vec![chaos_common::ids::orders(1)])] {
        let mut script = Script::new(Role::App);
        script.tracker.reads.subscribe(&partition().topic);
        let outcome = script.run(60_000, |script, ms| {
            script.poll_leader(ms, 2, input(ms));
            let new = input(ms - 250)..input(ms);
            script.read(ms, new.clone());
            script.read_from(
                ms,
                chaos_common::ids::orders(1),
                if is_retried && ms % 500 == 0 {
                    0..new.end
                } else {
                    new
                },
            );
            if ms % 2_000 == 0 {
                script.exchange(ms, ApiKey::OffsetCommit, commit(input(ms) / 3), None);
            }
        });
        assert_eq!(
            Vec::from_iter(
                outcome
                    .stalls
                    .into_iter()
                    .flat_map(|stall| stall.partitions)
            ),
            expected
        );
    }
}

#[test]
fn one_advance_after_the_steps_does_not_clear_a_consumer_with_a_backlog() {
    let slow = Consumer {
        commits: |ms| (ms % 4_000 == 0).then(|| input(ms) / 3),
        ..HEALTHY
    };
    assert_eq!((slow.run().stalls, slow.run().ended_ms), (vec![], 68_000));

    let stopped = Consumer {
        commits: |ms| (ms % 4_000 == 0 && ms <= 64_000).then(|| input(ms) / 3),
        ..HEALTHY
    };
    assert_eq!(stopped.run().gaps, [(64_000, None)]);
}

#[test]
fn offsets_are_jumped_over_only_if_no_response_holds_them() {
    for (is_delivered, expected) in [(true, 0), (false, 1)] {
        let mut script = Script::new(Role::App);
        script.read(0, 0..10);
        script.exchange(10, ApiKey::OffsetCommit, commit(10), None);
        let earlier = script.fetch(20, 1, 10);
        script.fetch(30, 2, 50);
        if is_delivered {
            let reply = PartitionReply {
                offset: Some(50),
                records: 40,
                ..partition_reply(partition(), None)
            };
            script.respond(40, 1, &earlier, &reply_with(reply));
        }
        assert_eq!(
            script
                .events(100)
                .iter()
                .filter(|event| matches!(
                    event,
                    AppEvent::Jumped {
                        from: 10,
                        to: 50,
                        ..
                    }
                ))
                .count(),
            expected
        );
    }
}

#[test]
fn a_member_may_not_jump_before_its_first_commit_either() {
    for (is_member, has_received, has_rejoined, expected) in [
        (true, true, false, 1),
        (true, true, true, 0),
        (true, false, false, 0),
        (false, true, false, 0),
    ] {
        let mut script = Script::new(Role::App);
        if is_member {
            script.tracker.reads.subscribe(&partition().topic);
        }
        if has_received {
            script.read(0, 0..10);
        }
        script.fetch(20, 1, 10);
        if has_rejoined {
            let lookup = script.request(2, call(25, ApiKey::OffsetFetch as i16, Body::Other));
            let without_offset = PartitionReply {
                offset: None,
                ..partition_reply(partition(), None)
            };
            script.respond(25, 2, &lookup, &reply_with(without_offset));
        }
        script.fetch(30, 1, 50);
        assert_eq!(
            script
                .events(100)
                .iter()
                .filter(|event| matches!(
                    event,
                    AppEvent::Jumped {
                        from: 10,
                        to: 50,
                        ..
                    }
                ))
                .count(),
            expected
        );
    }
}

impl Script {
    /// The skipped offsets with whether they reach to the end of the log, and whether that is a
    /// client bug.
    fn skips(self, end_ms: u64) -> (Vec<(i64, i64, bool)>, bool) {
        let mut skips = Vec::new();
        let mut is_bug = false;
        for event in self.events(end_ms) {
            match event {
                AppEvent::Skipped {
                    from,
                    to,
                    is_to_end,
                    ..
                } => skips.push((from, to, is_to_end)),
                AppEvent::Jumped { .. } => is_bug = true,
                _ => {}
            }
        }
        (skips, is_bug)
    }
}

#[test]
fn starting_a_new_partition_at_its_end_skips_records_and_is_no_bug() {
    for (offset, expected) in [(49, vec![(0, 49, true)]), (0, vec![])] {
        let mut script = Script::member(None);
        script.apply(
            100,
            Input::Leader(LeaderPoll {
                topics: vec![("orders".into(), None, 0)],
                offsets: Vec::new(),
            }),
        );
        script.poll_leader(5_000, 1, 49);
        script.exchange(5_100, ApiKey::ListOffsets, Body::Other, None);
        script.read(5_200, offset..50);
        assert_eq!(script.skips(6_000), (expected, false));
    }
}

#[test]
fn a_new_process_without_a_committed_offset_skips_what_lies_after_its_predecessors_records() {
    for (offset, expected) in [(30, vec![(10, 30, true)]), (11, vec![]), (0, vec![])] {
        let mut script = Script::new(Role::App);
        script.read(0, 0..10);
        script.apply(100, Input::Process(0, ProcessState::Stopping));
        script.read(110, 10..11);
        script.apply(
            120,
            Input::Exited(Exit {
                instance: 0,
                code: Some(137),
                is_planned: true,
                ..Exit::default()
            }),
        );
        script.start(2_000);
        script.poll_leader(2_000, 1, 30);
        script.exchange(2_100, ApiKey::ListOffsets, Body::Other, None);
        script.read(2_200, offset..31);
        assert_eq!(script.skips(3_000), (expected, false), "{offset}");
    }
}

#[test]
fn a_jump_past_the_committed_offset_is_a_bug_unless_that_offset_was_out_of_range() {
    for (error, is_bug) in [
        (ErrorCode::OFFSET_OUT_OF_RANGE, false),
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, true),
    ] {
        let mut script = Script::new(Role::App);
        script.read(0, 0..10);
        script.exchange(10, ApiKey::OffsetCommit, commit(10), None);
        let call = script.fetch(20, 1, 10);
        script.respond(25, 1, &call, &result(Some(error)));
        script.read(30, 50..51);
        assert_eq!(
            script.skips(100),
            (vec![(10, 50, false)], is_bug),
            "{error}"
        );
    }
}

#[test]
fn one_fetch_between_two_failures_does_not_divide_a_stall() {
    for (fetches_until_ms, expected) in [
        (23_000, vec![(20_500, Some(28_000))]),
        (25_000, vec![(20_500, Some(23_000)), (25_250, Some(28_000))]),
    ] {
        let mut position = 0;
        let outcome = Script::new(Role::App).run(60_000, |script, ms| {
            script.poll_leader(ms, 1, input(ms));
            if ms == 20_500 || ms == 25_250 {
                script.lose(ms, 1);
                script.observe(ms, 1, ProxyEvent::Opened);
            } else if !(20_500..23_000).contains(&ms)
                && !(fetches_until_ms + 1..28_000).contains(&ms)
            {
                script.read(ms, position..input(ms));
                position = input(ms);
            }
            if ms % 10_000 == 0 {
                script.exchange(ms, ApiKey::OffsetCommit, commit(position), None);
            }
        });
        assert_eq!(outcome.gaps, expected);
    }
}

#[test]
fn a_stall_of_commits_begins_with_the_disturbance_and_not_with_the_last_commit() {
    let mut position = 0;
    let outcome = Script::new(Role::App).run(80_000, |script, ms| {
        script.poll_leader(ms, 1, input(ms));
        script.read(ms, position..input(ms));
        position = input(ms);
        if ms == 53_000 {
            script.exchange(ms, ApiKey::Heartbeat, Body::Other, Some(UNKNOWN_MEMBER_ID));
        } else if ms % 5_000 == 0 && !(53_000..70_000).contains(&ms) {
            script.exchange(ms, ApiKey::OffsetCommit, commit(position), None);
        }
    });
    assert_eq!(outcome.gaps, [(53_000, Some(70_000))]);
}

#[test]
fn a_grace_period_that_is_too_short_to_judge_an_open_transaction_gives_no_pass() {
    // The planned end is at 25 s, so the block is shorter than the commit interval.
    for (blocked_from_ms, is_undecided) in [(24_000, true), (u64::MAX, false)] {
        let outcome = Script::of(
            Role::App,
            &Settings {
                grace: Duration::from_secs(1),
                ..service()
            },
        )
        .run(20_000, |script, ms| {
            let [from, stable] = [ms - 250, ms].map(|ms| input(ms.min(blocked_from_ms)));
            let offsets = vec![(
                partition(),
                LogOffsets {
                    start: Some(0),
                    last_stable: stable,
                    high_watermark: input(ms),
                },
            )];
            script.apply(
                ms,
                Input::Leader(LeaderPoll {
                    topics: vec![("orders".into(), None, 1)],
                    offsets,
                }),
            );
            let fetch = Fetch {
                max_wait: MAX_WAIT,
                reads_committed: true,
                offsets: vec![(partition(), Some(from))],
                ..Fetch::default()
            };
            let call = script.request(1, call(ms, ApiKey::Fetch as i16, Body::Fetch(fetch)));
            let end = (from < stable).then_some(stable);
            let reply = PartitionReply {
                offset: end,
                data_end: end,
                records: stable.abs_diff(from),
                ..partition_reply(partition(), None)
            };
            script.respond(ms, 1, &call, &reply_with(reply));
            if ms % 5_000 == 0 {
                script.exchange(ms, ApiKey::OffsetCommit, commit(stable), None);
            }
        });
        assert_eq!(
            outcome.events.contains(&AppEvent::Undecided),
            is_undecided,
            "{:?}",
            outcome.events
        );
    }
}
