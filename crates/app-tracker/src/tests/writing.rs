//! Whole runs that compare broken producers with healthy ones.

use super::*;
use chaos_recording::groups::GroupEvent;

const COORDINATOR_NOT_AVAILABLE: ErrorCode = ErrorCode(15);

fn writer(spec: &Settings, writes_at: impl Fn(u64) -> bool) -> Outcome {
    Script::of(Role::App, spec).run(20_000, |script, ms| {
        if writes_at(ms) {
            script.write(ms - 5, 1, ms.cast_signed() - 5);
        }
    })
}

/// Opens a transaction every second from `first_ms` on. Its EndTxn requests fail during `failing`.
fn transactional(first_ms: u64, failing: std::ops::Range<u64>) -> Outcome {
    let mut is_open = false;
    Script::new(Role::App).run(20_000, |script, ms| {
        if is_open {
            is_open = failing.contains(&ms);
            let end = Body::EndTransaction {
                id: "copier".to_owned(),
                commits: true,
            };
            script.exchange(
                ms,
                ApiKey::EndTxn,
                end,
                is_open.then_some(COORDINATOR_NOT_AVAILABLE),
            );
        } else if ms >= first_ms && ms % 1_000 == 0 {
            let call = script.send_in(ms, 1, ms.cast_signed(), Some("copier".to_owned()));
            script.respond(ms, 1, &call, &result(None));
            is_open = true;
        }
    })
}

#[test]
fn a_regular_writer_that_falls_silent_hangs_after_the_grace_period() {
    let silent = writer(&service(), |ms| ms <= 10_000);
    assert_eq!(
        (silent.gaps, silent.stalls[0].symptom, silent.ended_ms),
        (vec![(10_000, None)], StallKind::Silent, 55_250)
    );

    let declared = writer(
        &Settings {
            writes_irregularly: true,
            ..service()
        },
        |ms| ms <= 10_000,
    );
    assert_eq!(
        (declared.gaps, declared.stalls, declared.ended_ms),
        (vec![], vec![], 25_250)
    );
}

/// Writes every 250 ms. A step kills it at each of `kills_ms`; a new process starts 1 s later, and
/// writes 3 s after the kill.
fn killed(spec: &Settings, kills_ms: &[u64], is_removed: bool) -> Outcome {
    Script::of(Role::App, spec).run(20_000, |script, ms| {
        match kills_ms
            .iter()
            .rfind(|kill_ms| **kill_ms <= ms)
            .map(|kill| ms - kill)
        {
            Some(0) => {
                if is_removed {
                    script.apply(ms, Input::Resized(0));
                }
                script.kill(ms);
            }
            Some(1_000) => script.start(ms),
            Some(1..3_000) => {}
            _ => script.write(ms - 5, 1, ms.cast_signed() - 5),
        }
    })
}

#[test]
fn the_downtime_of_a_writer_lasts_until_its_next_process_writes() {
    assert_eq!(
        killed(&service(), &[10_000], false).gaps,
        [(10_000, Some(13_000))]
    );
    assert_eq!(
        killed(&service(), &[750], false).gaps,
        [(750, Some(3_750))],
        "before there is a rhythm"
    );
    assert_eq!(
        killed(&service(), &[10_000, 12_000], false).gaps,
        [(10_000, Some(15_000))],
        "killed again while it starts"
    );

    assert_eq!(killed(&service(), &[10_000], true).gaps, []);
    assert_eq!(
        killed(
            &Settings {
                writes_irregularly: true,
                ..service()
            },
            &[10_000],
            false
        )
        .gaps,
        []
    );
}

#[test]
fn a_writer_that_does_not_return_after_a_kill_is_stalled_from_the_kill() {
    for (is_started, hangs) in [(false, 0), (true, 1)] {
        let outcome = Script::new(Role::App).run(20_000, |script, ms| match ms {
            ..10_000 => script.write(ms - 5, 1, ms.cast_signed() - 5),
            10_000 => script.kill(ms),
            11_000 if is_started => script.start(ms),
            _ => {}
        });
        assert_eq!(
            (outcome.gaps, outcome.stalls.len()),
            (vec![(10_000, None)], hangs)
        );
    }
}

#[test]
fn a_stall_that_a_restart_interrupts_is_one_stall() {
    let mut script = Script::regular(0);
    script.send(1_050, 1, 1_050);
    script.kill(5_000);
    script.start(6_000);
    script.write(8_000, 1, 8_000);
    assert_eq!(script.gaps(8_010), [(1_050, Some(8_005))]);
}

#[test]
fn the_grace_period_ends_with_the_recovery_or_at_its_limit() {
    let late = writer(&service(), |ms| !(10_001..40_000).contains(&ms));
    assert_eq!(
        (late.gaps, late.stalls, late.ended_ms),
        (vec![(10_000, Some(40_000))], vec![], 40_000)
    );

    let limited = writer(
        &Settings {
            grace: Duration::from_secs(3),
            ..service()
        },
        |ms| ms <= 10_000,
    );
    assert_eq!((limited.stalls.len(), limited.ended_ms), (1, 28_000));
}

#[test]
fn a_rare_writer_is_not_stalled_between_its_records() {
    let rare = writer(&service(), |ms| ms % 9_000 == 250);
    assert_eq!((rare.gaps, rare.stalls), (vec![], vec![]));
}

#[test]
fn a_transaction_that_cannot_end_is_a_stall_even_if_it_is_the_first() {
    assert_eq!(transactional(1_000, 0..0).gaps, []);
    assert_eq!(
        transactional(1_000, 5_000..20_000).gaps,
        [(5_000, Some(20_000))]
    );
    assert_eq!(
        transactional(5_000, 5_000..20_000).gaps,
        [(5_250, Some(20_000))]
    );

    let stuck = transactional(1_000, 5_000..u64::MAX);
    assert_eq!(
        (stuck.gaps, stuck.stalls[0].symptom),
        (vec![(5_000, None)], StallKind::InTransaction)
    );
}

#[test]
fn a_late_acknowledgement_is_no_recovery_until_its_transaction_ends() {
    for (ends, expected) in [(false, &[StallKind::InTransaction][..]), (true, &[])] {
        let id = || "copier".to_owned();
        let mut pending = None;
        let outcome = Script::new(Role::App).run(5_000, |script, ms| {
            let is_working = ms < 5_000 || (ends && ms > 15_000);
            if is_working || ms == 5_000 {
                pending = Some(script.send_in(ms, 1, ms.cast_signed(), Some(id())));
            }
            if is_working || ms == 15_000 {
                script.respond(ms, 1, pending.as_ref().unwrap(), &result(None));
            }
            if is_working {
                script.exchange(
                    ms,
                    ApiKey::EndTxn,
                    Body::EndTransaction {
                        id: id(),
                        commits: true,
                    },
                    None,
                );
            }
        });
        assert_eq!(outcome.symptoms(), expected);
    }
}

#[test]
fn an_exit_with_0_is_giving_up_only_after_an_error() {
    for error in [None, Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)] {
        let mut script = Script::regular(0);
        let call = script.send(1_050, 1, 1_050);
        script.respond(1_055, 1, &call, &result(error));
        script.exit(1_100, 0);
        assert_eq!(
            script
                .events(5_000)
                .contains(&AppEvent::GaveUp { instance: 0 }),
            error.is_some()
        );
    }
}

#[test]
fn a_different_batch_at_an_acknowledged_offset_is_no_retry() {
    for (content, expected) in [(1, 2), (2, 4)] {
        let mut script = Script::new(Role::App);
        for (ms, content) in [(0, 1), (100, content)] {
            let batches = vec![(
                partition(),
                BatchHeader {
                    records: 2,
                    records_crc: content,
                    ..BatchHeader::default()
                },
            )];
            let call = script.request(
                1,
                call(
                    ms,
                    0,
                    Body::Produce(Produce {
                        acks: -1,
                        batches,
                        ..Produce::default()
                    }),
                ),
            );
            script.respond(ms, 1, &call, &result(None));
        }
        assert_eq!(script.tracker.instance(0).counts.acknowledged, expected);
    }
}

#[test]
fn a_producer_that_never_gets_its_id_hangs_although_it_has_no_rhythm() {
    for (retries, expected) in [(false, &[StallKind::CannotWrite][..]), (true, &[])] {
        let outcome = Script::new(Role::App).run(20_000, |script, ms| match ms {
            1_000 => script.exchange(
                ms,
                ApiKey::InitProducerId,
                Body::Other,
                Some(ErrorCode::REQUEST_TIMED_OUT),
            ),
            2_000 if retries => script.exchange(ms, ApiKey::InitProducerId, Body::Other, None),
            _ => {}
        });
        assert_eq!(outcome.symptoms(), expected);
    }
}

#[test]
fn a_producer_that_keeps_looking_for_a_broker_hangs_although_it_has_no_rhythm() {
    for (every_ms, expected) in [(250, &[StallKind::CannotWrite][..]), (1_000, &[])] {
        let outcome = Script::new(Role::App).run(20_000, |script, ms| {
            if ms == 250 {
                script.write(ms, 1, 0);
            } else if ms % every_ms == 0 {
                script.learn(ms, 1, 0);
            }
            if ms % 1_000 == 0 {
                script.apply(
                    ms,
                    Input::Second {
                        second: 0,
                        is_refusing: false,
                    },
                );
            }
        });
        assert_eq!(outcome.symptoms(), expected);
    }
}

#[test]
fn concurrent_transactions_do_not_hide_the_rhythm() {
    let outcome = Script::new(Role::App).run(20_000, |script, ms| {
        if !(5_001..15_000).contains(&ms) {
            script.exchange(
                ms - 20,
                ApiKey::AddPartitionsToTxn,
                Body::Other,
                Some(ErrorCode(51)),
            );
            script.exchange(ms - 10, ApiKey::AddPartitionsToTxn, Body::Other, None);
            script.write(ms - 5, 1, ms.cast_signed() - 5);
        }
    });
    assert_eq!(outcome.gaps, [(5_000, Some(15_000))]);
}

#[test]
fn the_records_of_a_commit_without_a_response_are_counted_apart() {
    for (is_committing, expected) in [
        (
            true,
            AppEvent::Uncommitted {
                records: 0,
                unknown: 2,
            },
        ),
        (
            false,
            AppEvent::Uncommitted {
                records: 2,
                unknown: 0,
            },
        ),
    ] {
        let mut script = Script::new(Role::App);
        let id = || "copier".to_owned();
        script.exchange(
            0,
            ApiKey::InitProducerId,
            Body::InitTransactions {
                id: id(),
                timeout: Duration::from_secs(60),
            },
            None,
        );
        let batch = script.send_in(10, 1, 10, Some(id()));
        script.respond(20, 1, &batch, &result(None));
        script.request(
            2,
            call(
                30,
                ApiKey::EndTxn as i16,
                Body::EndTransaction {
                    id: id(),
                    commits: is_committing,
                },
            ),
        );
        script.exit(40, 137);
        assert!(script.events(100).contains(&expected), "{expected:?}");
    }
}

#[test]
fn a_transaction_is_not_counted_as_aborted_while_it_is_open() {
    let init = || Body::InitTransactions {
        id: "copier".to_owned(),
        timeout: Duration::from_secs(60),
    };
    // The counts of aborted and indeterminate transactions.
    for (exits, has_successor, end_ms, expected) in [
        (false, false, 1_000, (0, 1)),
        (true, false, 1_000, (0, 1)),
        // Its timeout has passed, but the coordinator looks only every 10 s.
        (true, false, 65_000, (0, 1)),
        (true, false, 71_000, (1, 0)),
        (false, true, 1_000, (1, 0)),
    ] {
        let mut script = Script::new(Role::App);
        script.exchange(0, ApiKey::InitProducerId, init(), None);
        let batch = script.send_in(10, 1, 10, Some("copier".to_owned()));
        script.respond(20, 1, &batch, &result(None));
        if exits {
            script.exit(40, 137);
        }
        if has_successor {
            script.exchange(50, ApiKey::InitProducerId, init(), None);
        }
        let events = script.all_events(end_ms);
        let counts = events.iter().find_map(|event| match event {
            Event::ConsumerGroup(envelope) => match envelope.event {
                GroupEvent::Transactions(counts) => Some((counts.aborted, counts.indeterminate)),
                _ => None,
            },
            _ => None,
        });
        assert_eq!(counts, Some(expected), "{exits}, {has_successor}, {end_ms}");
    }
}

#[test]
fn the_stall_of_a_rare_writer_begins_with_its_request_and_not_with_its_last_write() {
    let mut script = Script::new(Role::App);
    for turn in 1..=12 {
        script.write(turn * 20_000, 1, turn.cast_signed() * 20_000);
    }
    let call = script.send(260_000, 1, 260_000);
    script.respond(275_000, 1, &call, &result(None));
    assert_eq!(script.gaps(275_010), [(260_000, Some(275_000))]);
}

#[test]
fn a_transaction_that_cannot_begin_is_a_stall_before_there_is_a_rhythm() {
    for (succeeds_ms, expected) in [(13_000, vec![(2_000, Some(13_000))]), (2_500, vec![])] {
        let mut script = Script::new(Role::App);
        script.write(1_000, 1, 1_000);
        script.exchange(
            2_000,
            ApiKey::AddPartitionsToTxn,
            Body::Other,
            Some(COORDINATOR_NOT_AVAILABLE),
        );
        script.exchange(succeeds_ms, ApiKey::AddPartitionsToTxn, Body::Other, None);
        script.write(succeeds_ms + 10, 1, succeeds_ms.cast_signed() + 10);
        assert_eq!(script.gaps(succeeds_ms + 100), expected);
    }
}
