//! Tests of client phases, recovery and the detectors that rules enable. Each compares a broken
//! client with a healthy one.

use super::*;
use crate::input::OnWire;
use chaos_common::ids::ClientPhase;
use chaos_model::{RequestFault, RuleAction, RuleSpec};

fn with_rule(spec: &Settings) -> Script {
    let fault = RequestFault {
        api: "Produce".to_owned(),
        phase: None,
        nth: 1,
        times: 1,
        action: RuleAction::Reset,
        error: None,
        delay_ms: None,
        for_ms: None,
        wait_ms: None,
    };
    let rule = RuleSpec {
        name: "first".to_owned(),
        app: "app".to_owned(),
        after: None,
        within: Duration::from_secs(15),
        fault,
    };
    Script::of(
        Role::App,
        &Settings {
            rules: Some(vec![rule]),
            ..spec.clone()
        },
    )
}

impl Script {
    fn fire(&mut self, ms: u64) {
        self.apply(ms, Input::Wire(1, OnWire::Fired(0)));
    }

    /// Produces a batch. The hashes are those of the records that it sends again, and of those that
    /// the broker rejects.
    fn produce(&mut self, ms: u64, resent: &[u64], rejected: &[u64], error: Option<ErrorCode>) {
        let batch = BatchHeader {
            records: 2,
            timestamp_ms: ms.cast_signed(),
            fingerprint: ms,
            ..BatchHeader::default()
        };
        let produce = Produce {
            acks: -1,
            batches: vec![(partition(), batch)],
            resent: resent.to_vec(),
            ..Produce::default()
        };
        let call = self.request(1, call(ms, 0, Body::Produce(produce)));
        self.respond(
            ms,
            1,
            &call,
            &reply_with(PartitionReply {
                rejected: rejected.to_vec(),
                ..partition_reply(partition(), error)
            }),
        );
    }
}

fn fired(outcome: &Outcome) -> Option<u64> {
    outcome.events.iter().rev().find_map(|event| {
        if let AppEvent::Rule { fired, .. } = event {
            Some(*fired)
        } else {
            None
        }
    })
}

#[test]
fn a_writer_passes_through_the_phases() {
    let mut script = with_rule(&service());
    let mut phases = Vec::new();
    for ms in (250..5_000).step_by(250) {
        match ms {
            3_000 => script.fire(ms),
            4_500 => script.apply(ms, Input::Process(0, ProcessState::Stopping)),
            _ => script.produce(ms, &[], &[], None),
        }
        phases.push((ms, script.tracker.phase(at(ms), 0)));
    }
    phases.dedup_by_key(|(_, phase)| *phase);
    use ClientPhase::*;
    assert_eq!(
        phases,
        [
            (250, StartUp),
            (1_750, Steady),
            (3_000, Recovery),
            (3_500, Steady),
            (4_500, Shutdown)
        ]
    );
}

#[test]
fn the_run_waits_for_a_rule_and_then_for_a_whole_recovery_phase() {
    let run = |fires_ms| {
        with_rule(&service()).run(1_000, |script, ms| {
            if ms == fires_ms {
                script.fire(ms);
            } else {
                script.produce(ms, &[], &[], None);
            }
        })
    };
    assert_eq!(
        [2_000, 12_000, 99_000]
            .map(run)
            .map(|outcome| (outcome.ended_ms, fired(&outcome))),
        [(7_000, Some(1)), (17_000, Some(1)), (16_000, Some(0))]
    );
}

#[test]
fn a_process_that_never_works_after_a_rule_hangs_unless_it_may_be_silent() {
    let run = |spec: Settings, resumes_ms| {
        let outcome = with_rule(&spec).run(1_000, |script, ms| match ms {
            250 => script.fire(ms),
            _ if ms >= resumes_ms => script.produce(ms, &[], &[], None),
            _ => {}
        });
        outcome.symptoms()
    };
    assert_eq!(run(service(), u64::MAX), [StallKind::NotResumed]);
    assert_eq!(run(service(), 31_000), []);
    assert_eq!(
        run(
            Settings {
                writes_irregularly: true,
                ..service()
            },
            u64::MAX
        ),
        []
    );
}

#[test]
fn rejected_records_must_be_sent_again_in_any_batch() {
    let dropped = |error, resent_ms, resent: &'static [u64]| {
        let outcome = with_rule(&service()).run(1_000, |script, ms| match ms {
            3_000 => script.produce(ms, &[], &[1, 2], Some(error)),
            _ if ms == resent_ms => script.produce(ms, resent, &[], None),
            _ => script.produce(ms, &[], &[], None),
        });
        outcome.events.iter().find_map(|event| {
            if let AppEvent::NotResent { records, .. } = event {
                Some(*records)
            } else {
                None
            }
        })
    };
    assert_eq!(
        dropped(ErrorCode::KAFKA_STORAGE_ERROR, 3_250, &[7]),
        Some(2)
    );
    assert_eq!(
        dropped(ErrorCode::KAFKA_STORAGE_ERROR, 3_250, &[2]),
        Some(1)
    );
    assert_eq!(
        dropped(ErrorCode::KAFKA_STORAGE_ERROR, 3_250, &[7, 2, 1]),
        None
    );
    assert_eq!(
        dropped(ErrorCode::KAFKA_STORAGE_ERROR, 25_000, &[1, 2]),
        None,
        "after a long backoff"
    );
}

#[test]
fn a_producer_may_give_up_after_a_retry_or_on_a_broker_that_is_down() {
    for (is_retried, is_down, expected) in [
        (false, false, true),
        (true, false, false),
        (false, true, false),
    ] {
        let outcome = Script::new(Role::App).run(1_000, |script, ms| match ms {
            3_000 => script.produce(ms, &[], &[1], Some(ErrorCode::KAFKA_STORAGE_ERROR)),
            3_250 if is_retried => {
                script.produce(ms, &[1], &[1], Some(ErrorCode::KAFKA_STORAGE_ERROR));
            }
            3_250 if is_down => script.lose(ms, 2),
            _ => script.produce(ms, &[], &[], None),
        });
        assert_eq!(
            outcome
                .events
                .iter()
                .any(|event| matches!(event, AppEvent::NotResent { .. })),
            expected
        );
    }
}

#[test]
fn fetching_on_after_the_last_commit_of_a_rebalance_repeats_records() {
    let repeated = |advances: u64, commit_error, resumes_at| {
        let mut script = with_rule(&service());
        let fetch = script.fetch(100, 1, 0);
        let records = PartitionReply {
            records: 10,
            offset: Some(10),
            ..partition_reply(partition(), None)
        };
        script.respond(100, 1, &fetch, &reply_with(records));
        script.exchange(
            5_000,
            ApiKey::Heartbeat,
            Body::Other,
            Some(REBALANCE_IN_PROGRESS),
        );
        let commit = script.request(2, call(5_000, ApiKey::OffsetCommit as i16, commit(10)));
        for step in 1..=advances {
            script.fetch(5_000 + 100 * step, 1, 10 + step.cast_signed());
        }
        script.respond(6_000, 2, &commit, &result(commit_error));
        script.fetch(20_000, 1, resumes_at);
        script.events(21_000).iter().find_map(|event| {
            if let AppEvent::Refetched { from, to, .. } = event {
                Some(*from..*to)
            } else {
                None
            }
        })
    };
    assert_eq!(repeated(5, None, 10), Some(10..15));
    assert_eq!(repeated(2, None, 10), None, "prefetching");
    assert_eq!(repeated(5, None, 15), None, "it has kept the partition");
    assert_eq!(
        repeated(5, Some(REBALANCE_IN_PROGRESS), 10),
        None,
        "the commit failed"
    );
}
