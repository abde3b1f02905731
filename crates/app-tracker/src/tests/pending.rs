//! What is not pending work, each beside a case that is.

use super::reading::input;
use super::*;
use crate::{LeaderPoll, LogOffsets};
use chaos_common::ids::{TopicId, orders};
use chaos_recording::apps::SkipReason;

impl Script {
    pub(super) fn write_to(&mut self, ms: u64, partition: TopicPartition) {
        let batch = BatchHeader {
            records: 1,
            timestamp_ms: ms.cast_signed(),
            fingerprint: ms,
            ..BatchHeader::default()
        };
        let call = self.request(
            1,
            call(
                ms,
                0,
                Body::Produce(Produce {
                    acks: -1,
                    batches: vec![(partition.clone(), batch)],
                    ..Produce::default()
                }),
            ),
        );
        self.respond(ms, 1, &call, &reply_with(partition_reply(partition, None)));
    }

    fn poll_log(&mut self, ms: u64, id: u128, log: std::ops::Range<i64>) {
        let offsets = vec![(
            partition(),
            LogOffsets {
                start: Some(log.start),
                last_stable: log.end,
                high_watermark: log.end,
            },
        )];
        self.apply(
            ms,
            Input::Leader(LeaderPoll {
                topics: vec![("orders".into(), Some(TopicId(uuid::Uuid::from_u128(id))), 1)],
                offsets,
            }),
        );
    }
}

#[test]
fn a_partition_that_a_sticky_partitioner_has_left_is_not_pending_but_one_of_a_keyed_producer_is() {
    for (is_keyed, expected) in [(false, vec![]), (true, vec![StallKind::Silent])] {
        let outcome = Script::new(Role::App).run(20_000, |script, ms| {
            if ms == 10_000 {
                script.lose(ms, 1);
                script.observe(ms, 1, ProxyEvent::Opened);
            }
            if ms < 10_000 {
                script.write_to(ms, orders(0));
            }
            if is_keyed || ms >= 10_000 {
                script.write_to(ms, orders(1));
            }
        });
        assert_eq!(outcome.symptoms(), expected);
    }
}

#[test]
fn an_ignored_topic_may_stay_unread_or_fall_silent() {
    for (ignored, is_reader) in [
        ("orders", false),
        ("orders", true),
        ("others", false),
        ("others", true),
    ] {
        let outcome = Script::of(
            Role::App,
            &Settings {
                ignored_topics: vec![ignored.into()],
                ..service()
            },
        )
        .run(20_000, |script, ms| {
            if is_reader {
                script.poll_leader(ms, 1, input(ms));
            }
            match (is_reader, ms) {
                (true, ..10_000) => script.read(ms, input(ms - 250)..input(ms)),
                (false, ..10_000) => script.write_to(ms, partition()),
                _ => {}
            }
        });
        assert_eq!(
            outcome.stalls.is_empty(),
            ignored == "orders",
            "{is_reader}"
        );
    }
}

#[test]
fn a_topic_that_it_reads_back_is_its_work_only_if_it_has_no_other() {
    for has_other in [false, true] {
        let outcome = Script::new(Role::App).run(20_000, |script, ms| {
            script.poll_leader(ms, 1, input(ms));
            script.write_to(ms, partition());
            if has_other {
                script.write_to(
                    ms,
                    TopicPartition {
                        topic: "totals".into(),
                        ..partition()
                    },
                );
            }
            if ms < 2_000 {
                script.read(ms, input(ms - 250)..input(ms));
            }
        });
        assert_eq!(outcome.stalls.is_empty(), has_other);
    }
}

#[test]
fn the_allowance_covers_a_timeout_and_the_retry_after_it() {
    for (retries, expected) in [(true, vec![]), (false, vec![StallKind::Unacknowledged])] {
        let mut sent = None;
        let outcome = Script::new(Role::App).run(1_000, |script, ms| match ms {
            1_000 => sent = Some(script.send(ms, 1, 1_000)),
            62_000 => {
                script.observe(ms, 1, ProxyEvent::Unanswered(sent.as_ref().unwrap()));
                script.observe(ms, 1, ProxyEvent::Closed { by_client: true });
            }
            69_000.. if retries => script.write(ms - 5, 2, 1_000),
            _ => {}
        });
        assert_eq!(outcome.symptoms(), expected);
    }
}

#[test]
fn a_first_transaction_may_stay_open_until_its_timeout() {
    for (timeout_s, expected) in [(600, vec![]), (20, vec![StallKind::InTransaction])] {
        let mut script = Script::new(Role::App);
        let id = || "job".to_owned();
        script.exchange(
            0,
            ApiKey::InitProducerId,
            Body::InitTransactions {
                id: id(),
                timeout: Duration::from_secs(timeout_s),
            },
            None,
        );
        let outcome = script.run(20_000, |script, ms| {
            let call = script.send_in(ms, 1, ms.cast_signed(), Some(id()));
            script.respond(ms, 1, &call, &result(None));
        });
        assert_eq!(outcome.symptoms(), expected);
    }
}

#[test]
fn a_topic_that_was_created_again_must_be_read_from_its_start() {
    // When the consumer first fetches from the new topic, and from where. The leader reports the
    // new ID at 2 s.
    for (fetches_ms, from, expected) in [
        (3_000, 0, vec![]),
        (1_900, 0, vec![]),
        (3_000, 100, vec![(0, 100, SkipReason::TopicRecreated)]),
    ] {
        let mut script = Script::new(Role::App);
        script.poll_log(0, 1, 0..100);
        script.read(100, 0..100);
        script.exchange(200, ApiKey::OffsetCommit, commit(100), None);
        script.fetch(300, 1, 100);
        script.poll_log(1_800, 1, 0..100);
        for ms in [1_900, 2_000, 3_000] {
            if ms == fetches_ms {
                script.read(ms, from..from + 5);
            } else if ms == 2_000 {
                script.poll_log(ms, 2, 0..120);
                // A broker with stale metadata.
                script.poll_log(ms, 1, 0..100);
            }
        }
        script.read(4_000, from + 5..120);
        let skipped = |event| {
            if let AppEvent::Skipped {
                from, to, reason, ..
            } = event
            {
                Some((from, to, reason))
            } else {
                None
            }
        };
        assert_eq!(
            Vec::from_iter(script.events(5_000).into_iter().filter_map(skipped)),
            expected,
            "{fetches_ms}"
        );
    }
}

#[test]
fn offsets_of_a_deleted_topic_are_no_progress_in_the_new_one() {
    for (follows, expected) in [(false, vec![(Some(300), Some(300))]), (true, vec![])] {
        let mut script = Script::new(Role::App);
        script.poll_log(0, 1, 0..100);
        script.read(100, 0..100);
        script.exchange(200, ApiKey::OffsetCommit, commit(100), None);
        let outcome = script.run(1_000, |script, ms| {
            script.poll_log(ms, 2, 0..300);
            if follows && ms >= 2_000 {
                script.read(ms, if ms == 2_000 { 0..300 } else { 300..300 });
                script.exchange(ms, ApiKey::OffsetCommit, commit(300), None);
            } else {
                let call = script.fetch(ms, 1, 100);
                script.respond(ms, 1, &call, &result(Some(ErrorCode(100))));
                script.exchange(ms, ApiKey::OffsetCommit, commit(100), None);
            }
        });
        assert_eq!(
            Vec::from_iter(
                outcome
                    .stalls
                    .iter()
                    .map(|stall| (stall.unread, stall.not_fetched))
            ),
            expected
        );
    }
}

#[test]
fn a_failed_sasl_exchange_is_recorded_once_per_second() {
    let mut script = Script::new(Role::App);
    for turn in 1..=20 {
        script.exchange(
            1_000 + turn * 100,
            ApiKey::SaslAuthenticate,
            Body::Other,
            Some(ErrorCode(58)),
        );
    }
    let is_failure = |event: &&AppEvent| {
        matches!(
            event,
            AppEvent::Problem {
                problem: chaos_recording::apps::ConnectionProblem::Sasl(58),
                ..
            }
        )
    };
    assert_eq!(script.events(4_000).iter().filter(is_failure).count(), 2);
}
