//! Healthy applications that a simpler rule would call stalled, and broken ones that it would miss.

use super::reading::input;
use super::*;

fn output() -> TopicPartition {
    TopicPartition {
        topic: "invoices".into(),
        ..partition()
    }
}

fn member() -> Script {
    Script::member(Some(vec![partition()]))
}

/// It fetches whatever its input has, and commits and writes as these functions of the time say.
fn pipeline(
    end: fn(u64) -> i64,
    commits: impl Fn(u64) -> Option<i64>,
    writes: impl Fn(u64) -> bool,
) -> Outcome {
    member().run(60_000, |script, ms| {
        script.poll_leader(ms, 1, end(ms));
        script.read(ms, if ms == 250 { 0 } else { end(ms - 250) }..end(ms));
        if writes(ms) {
            script.write_to(ms, output());
        }
        if let Some(offset) = commits(ms) {
            script.exchange(ms, ApiKey::OffsetCommit, commit(offset), None);
        }
    })
}

#[test]
fn a_reader_that_writes_only_at_its_start_may_then_be_silent() {
    for (until_ms, expected) in [(4_000, vec![]), (20_000, vec![StallKind::Silent])] {
        assert_eq!(
            pipeline(input, |ms| Some(input(ms)), |ms| ms <= until_ms).symptoms(),
            expected
        );
    }
}

#[test]
fn a_filter_may_drop_its_last_inputs() {
    let end = |ms: u64| input(ms.min(20_500));
    assert_eq!(
        pipeline(end, |ms| Some(end(ms)), |ms| ms <= 20_000).stalls,
        []
    );
}

#[test]
fn writes_that_work_off_a_backlog_end_with_it() {
    assert_eq!(
        pipeline(|_| 400, |ms| Some(input(ms).min(400)), |ms| ms <= 20_000).stalls,
        []
    );
}

#[test]
fn a_long_batch_of_a_backlog_is_lag_and_no_outage() {
    let commits = |ms| (ms % 1_000 == 0 && !(30_001..40_000).contains(&ms)).then(|| input(ms) / 3);
    assert_eq!(pipeline(input, commits, |_| false).gaps, []);
}

#[test]
fn a_consumer_may_commit_the_offset_of_its_last_record() {
    let end = |ms: u64| (ms / 1_000).min(20).cast_signed();
    assert_eq!(
        pipeline(end, |ms| (ms % 1_000 == 0).then(|| end(ms) - 1), |_| false).stalls,
        []
    );
}

#[test]
fn records_that_were_truncated_do_not_wait() {
    let outcome = member().run(60_000, |script, ms| {
        script.poll_leader(ms, 1, if ms < 5_000 { 100 } else { 50 });
        script.read(ms, if ms == 250 { 0..100 } else { 50..50 });
        if [500, 750].contains(&ms) {
            script.exchange(
                ms,
                ApiKey::OffsetCommit,
                commit(ms.cast_signed() / 15),
                None,
            );
        }
    });
    assert_eq!(outcome.stalls, []);
}

#[test]
fn a_commit_on_giving_up_partitions_does_not_show_that_it_commits_as_it_works() {
    let outcome = member().run(60_000, |script, ms| {
        script.poll_leader(ms, 1, input(ms));
        script.read(ms, input(ms - 250)..input(ms));
        if ms == 10_000 {
            script.exchange(
                ms,
                ApiKey::Heartbeat,
                Body::Other,
                Some(REBALANCE_IN_PROGRESS),
            );
            script.exchange(ms, ApiKey::OffsetCommit, commit(input(ms)), None);
        }
    });
    assert_eq!(outcome.stalls, []);
}

#[test]
fn a_member_need_not_write_to_a_partition_after_a_rebalance() {
    let outcome = member().run(20_000, |script, ms| {
        if ms == 5_000 {
            let call = script.send(ms, 1, 5_000);
            script.respond(
                ms,
                1,
                &call,
                &result(Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)),
            );
            script.heartbeat(ms, "billing", "orders", Some(Vec::new()));
        }
        script.write_to(ms, output());
    });
    assert_eq!(outcome.stalls, []);
}

#[test]
fn a_poll_of_the_coordinator_does_not_undo_a_later_commit() {
    let mut script = member();
    script.read(100, 0..100);
    script.exchange(5_000, ApiKey::OffsetCommit, commit(100), None);
    script.exchange(6_000, ApiKey::OffsetCommit, commit(20), None);
    script.apply(
        6_100,
        Input::Committed {
            requested_at: at(5_900),
            group: "billing".to_owned(),
            offsets: vec![(partition(), 100)],
        },
    );
    assert!(script.events(7_000).iter().any(|event| matches!(
        event,
        AppEvent::CommitRewound {
            from: 100,
            to: 20,
            ..
        }
    )));
}

#[test]
fn a_writer_hangs_on_a_request_that_never_gets_its_response() {
    let mut script = Script::new(Role::App);
    script.request(2, call(100, ApiKey::InitProducerId as i16, Body::Other));
    assert_eq!(
        script.run(20_000, |_, _| {}).symptoms(),
        [StallKind::Unacknowledged]
    );
}

#[test]
fn a_writer_may_fall_silent_when_its_drivers_have_finished() {
    let outcome = Script::new(Role::App).run(20_000, |script, ms| match ms {
        ..10_000 => script.write_to(ms, output()),
        10_000 => script.apply(ms, Input::DriversFinished),
        _ => {}
    });
    assert_eq!((outcome.stalls, outcome.gaps), (vec![], vec![]));
}

#[test]
fn after_the_load_it_is_busy_until_it_has_committed() {
    let mut script = member();
    script.poll_leader(100, 1, 100);
    script.read(100, 0..100);
    script.exchange(1_000, ApiKey::OffsetCommit, commit(50), None);
    script.apply(1_500, Input::Closed);
    assert_eq!(
        [2_000, 60_000].map(|ms| script.tracker.is_busy(at(ms), None)),
        [true, false]
    );

    let batch = script.send_in(60_000, 1, 60_000, Some("job".to_owned()));
    script.respond(60_000, 1, &batch, &result(None));
    assert!(script.tracker.is_busy(at(100_000), None));
    script.exchange(
        100_000,
        ApiKey::EndTxn,
        Body::EndTransaction {
            id: "job".to_owned(),
            commits: true,
        },
        None,
    );
    assert!(!script.tracker.is_busy(at(100_000), None));
}

/// It has fetched all 300 records at 100 ms, and writes ten per second until 20 s.
fn slow_relay(commits: bool) -> Script {
    let mut script = member();
    script.poll_leader(100, 1, 300);
    script.read(100, 0..300);
    script.read(150, 300..300);
    if commits {
        script.exchange(150, ApiKey::OffsetCommit, commit(300), None);
    }
    script.apply(200, Input::Closed);
    for ms in (300..=20_000).step_by(100) {
        script.write_to(ms, output());
    }
    script
}

#[test]
fn after_the_load_a_reader_without_commits_is_busy_while_it_writes() {
    let is_busy = |script: &Script, ms, age_s: Option<u64>| {
        script
            .tracker
            .is_busy(at(ms), age_s.map(Duration::from_secs))
    };
    let mut relay = slow_relay(false);
    assert!(is_busy(&relay, 20_000, None));
    assert!(is_busy(&relay, 20_000, Some(10)));
    assert!(!is_busy(&relay, 22_000, None));

    // Another application keeps feeding it, so its outputs need not be for old records.
    relay.read(20_000, 300..301);
    assert!(!is_busy(&relay, 20_000, Some(10)));

    // Commits say how far it is, whatever else it writes.
    assert!(!is_busy(&slow_relay(true), 20_000, None));
}

#[test]
fn a_stall_ends_when_the_outputs_resume_and_not_at_the_commit_of_the_backlog() {
    let outcome = member().run(60_000, |script, ms| {
        script.poll_leader(ms, 1, input(ms));
        if !(20_250..35_000).contains(&ms) {
            script.read(
                ms,
                input(if ms == 35_000 { 20_000 } else { ms - 250 })..input(ms),
            );
            script.write_to(ms, output());
        }
        if ms % 1_000 == 0 && !(20_250..40_000).contains(&ms) {
            script.exchange(ms + 10, ApiKey::OffsetCommit, commit(input(ms)), None);
        }
    });
    assert!(
        matches!(outcome.gaps[..], [(20_250, Some(35_000..35_010))]),
        "{:?}",
        outcome.gaps
    );
}
