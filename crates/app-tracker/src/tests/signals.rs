//! The evidence of each second, and the records that were rejected for good.

use super::*;
use chaos_common::ids::AccessEvent;
use chaos_kafka::admin::GroupView;
use chaos_kafka::proxy::Handshake;
use chaos_recording::evidence::{Observation, Signal, Source, Stage};
use chaos_recording::steps::RunEvent;

impl Script {
    /// The observations up to this time, apart from responses: the signal, broker, count, longest
    /// time in milliseconds, and text.
    fn signals(&mut self, ms: u64) -> Vec<(Signal, i32, u64, u64, String)> {
        let all = self
            .observations(ms)
            .into_iter()
            .filter(|observation| !matches!(observation.signal, Signal::Responses { .. }));
        all.map(|observation| {
            (
                observation.signal,
                observation.node.unwrap().0,
                observation.count,
                observation.max_us / 1_000,
                observation.text.into(),
            )
        })
        .collect()
    }

    fn observations(&mut self, ms: u64) -> Vec<Observation> {
        self.apply(
            ms,
            Input::Second {
                second: 7,
                is_refusing: false,
            },
        );
        let mut all = Vec::new();
        for (_, event) in self.tracker.outbox.take() {
            if let Some(RunEvent::Evidence(evidence)) = RunEvent::of(&event) {
                assert_eq!(
                    (&evidence.source, evidence.second),
                    (&Source::Wire("app".to_owned()), 7)
                );
                all.extend(evidence.observations.clone());
            }
        }
        all
    }

    /// Sends a batch with the records in `resent`, and gets this error for those in `rejected`.
    fn reject(&mut self, ms: u64, resent: &[u64], error: Option<ErrorCode>, rejected: &[u64]) {
        let call = self.send_batch(ms, 1, resent);
        self.respond_to_batch(ms + 5, 1, &call, (error, None), rejected);
    }

    /// A batch of three records.
    fn send_batch(&mut self, ms: u64, node: i32, resent: &[u64]) -> Call {
        let batches = vec![(
            partition(),
            BatchHeader {
                records: 3,
                fingerprint: ms,
                ..BatchHeader::default()
            },
        )];
        self.request(
            node,
            call(
                ms,
                0,
                Body::Produce(Produce {
                    acks: -1,
                    batches,
                    resent: resent.to_vec(),
                    ..Produce::default()
                }),
            ),
        )
    }

    fn respond_to_batch(
        &mut self,
        ms: u64,
        node: i32,
        call: &Call,
        (error, offset): (Option<ErrorCode>, Option<i64>),
        rejected: &[u64],
    ) {
        let content = Content::Partitions(vec![PartitionReply {
            rejected: rejected.to_vec(),
            offset,
            ..partition_reply(partition(), error)
        }]);
        let messages = Vec::from_iter(error.map(|code| (code, "too\nlarge".into())));
        self.respond(
            ms,
            node,
            call,
            &Reply {
                content,
                messages,
                ..Reply::default()
            },
        );
    }

    /// Broker 2 acknowledges a batch at this offset.
    fn write_at(&mut self, ms: u64, resent: &[u64], offset: i64) {
        let call = self.send_batch(ms, 2, resent);
        self.respond_to_batch(ms + 5, 2, &call, (None, Some(offset)), &[]);
    }

    fn failed_count(self, end_ms: u64) -> u64 {
        self.failed_records(end_ms)
            .iter()
            .map(|(_, count, ..)| count)
            .sum()
    }

    fn failed_records(self, end_ms: u64) -> Vec<(i16, u64, i64, String)> {
        let failed = |event| {
            let Event::RecordErrors {
                code,
                count,
                first_us,
                text,
                ..
            } = event
            else {
                return None;
            };
            Some((code?, count, first_us / 1_000, text))
        };
        self.all_events(end_ms)
            .into_iter()
            .filter_map(failed)
            .collect()
    }
}

#[test]
fn every_role_reports_responses_errors_and_throttles() {
    for role in [Role::App, Role::ForeignProducers, Role::Complete] {
        let mut script = Script::new(role);
        script.reject(0, &[], Some(ErrorCode::MESSAGE_TOO_LARGE), &[]);
        let call = script.send(100, 1, 100);
        script.respond(
            130,
            1,
            &call,
            &Reply {
                throttle_ms: Some(700),
                ..result(None)
            },
        );
        let found = script.observations(1_000).into_iter().map(|observation| {
            (
                observation.signal,
                observation.count,
                observation.max_us,
                observation.text,
            )
        });
        let expected = [
            (Signal::Responses { api: Some(0) }, 2, 30_000, "".into()),
            (
                Signal::Error {
                    api: Some(0),
                    code: 10,
                },
                1,
                0,
                "too large".into(),
            ),
            (Signal::Throttled { api: Some(0) }, 1, 700_000, "".into()),
        ];
        assert_eq!(Vec::from_iter(found), expected);
        assert_eq!(script.observations(2_000), []);
    }
}

#[test]
fn a_step_of_the_protocol_is_no_error_but_a_partition_without_a_leader_is() {
    let mut script = Script::new(Role::App);
    script.exchange(0, ApiKey::JoinGroup, Body::Other, Some(ErrorCode(79)));
    script.exchange(0, ApiKey::Heartbeat, Body::Other, Some(ErrorCode(27)));
    script.exchange(
        0,
        ApiKey::ApiVersions,
        Body::Other,
        Some(ErrorCode::UNSUPPORTED_VERSION),
    );
    let leaders = vec![(PartitionIndex(0), PartitionLeader::default())];
    let content = Content::Metadata(vec![TopicMetadata {
        name: "orders".into(),
        id: None,
        error: None,
        leaders,
    }]);
    let call = script.request(2, call(10, 3, Body::Metadata(Some(1))));
    script.respond(
        10,
        2,
        &call,
        &Reply {
            content,
            ..Reply::default()
        },
    );
    assert_eq!(
        script.signals(1_000),
        [(
            Signal::Error {
                api: Some(3),
                code: 5
            },
            2,
            1,
            0,
            String::new()
        )]
    );
}

#[test]
fn a_long_poll_is_a_wait_and_a_client_that_ends_it_has_no_failed_connection() {
    let mut script = Script::new(Role::App);
    let call = script.fetch(0, 2, 0);
    assert_eq!(script.signals(900), []);
    assert_eq!(
        script.signals(2_000),
        [(Signal::Waiting { api: Some(1) }, 2, 1, 2_000, String::new())]
    );
    script.observe(3_000, 2, ProxyEvent::Unanswered(&call));
    script.observe(3_000, 2, ProxyEvent::Closed { by_client: true });
    assert_eq!(
        script.signals(4_000),
        [(
            Signal::Unanswered {
                api: 1,
                by_client: true
            },
            2,
            1,
            3_000,
            String::new()
        )]
    );
}

#[test]
fn an_error_is_the_proxys_only_in_the_response_that_it_made_or_changed() {
    let mut script = Script::new(Role::App);
    let calls = [script.send(0, 1, 0), script.send(10, 1, 10)];
    script.observe(10, 1, ProxyEvent::Injected(Duration::ZERO));
    let changed = script.send(20, 1, 20);
    script.respond(30, 1, &calls[0], &result(Some(ErrorCode(6))));
    script.respond(30, 1, &calls[1], &result(Some(ErrorCode(19))));
    script.observe(40, 1, ProxyEvent::Injected(Duration::ZERO));
    script.respond(40, 1, &changed, &result(Some(ErrorCode(20))));
    let injected = |code| Signal::InjectedError { api: 0, code };
    let signals = Vec::from_iter(script.signals(900).into_iter().map(|(signal, ..)| signal));
    assert_eq!(
        signals,
        [
            Signal::Error {
                api: Some(0),
                code: 6
            },
            injected(19),
            injected(20)
        ]
    );
}

#[test]
fn a_connection_fails_once_at_its_most_specific_stage() {
    let stages = |act: fn(&mut Script), by_client| {
        let mut script = Script::new(Role::App);
        act(&mut script);
        script.observe(3_000, 1, ProxyEvent::Closed { by_client });
        let stage = |(signal, _, count, _, _)| {
            if let Signal::Failed { stage } = signal {
                Some((stage, count))
            } else {
                None
            }
        };
        Vec::from_iter(script.signals(4_000).into_iter().filter_map(stage))
    };
    assert_eq!(stages(|_| {}, false), [(Stage::Connect, 1)]);
    assert_eq!(
        stages(|script| script.write(0, 1, 0), false),
        [(Stage::Established, 1)]
    );
    assert_eq!(stages(|script| script.write(0, 1, 0), true), []);
    assert_eq!(
        stages(
            |script| script.observe(0, 1, ProxyEvent::Access(AccessEvent::WrongPassword)),
            false
        ),
        [(Stage::Login, 1)]
    );
    assert_eq!(
        stages(
            |script| script.observe(0, 1, ProxyEvent::TlsFailed("expired")),
            false
        ),
        [(Stage::Tls, 1)]
    );
    assert_eq!(
        stages(
            |script| script.apply(0, Input::Name(BrokerId(1), AccessEvent::LookupFailed)),
            true
        ),
        [(Stage::Lookup, 1)]
    );
    let denied = |script: &mut Script| {
        script.observe(0, 1, ProxyEvent::HandshakeFailed(Handshake::Sasl, "denied"));
        script.observe(0, 1, ProxyEvent::TlsFailed("denied"));
    };
    assert_eq!(stages(denied, false), [(Stage::Login, 1)]);
    let timed_out = |script: &mut Script| {
        let call = script.send(0, 1, 0);
        script.observe(3_000, 1, ProxyEvent::Unanswered(&call));
    };
    assert_eq!(stages(timed_out, true), [(Stage::Timeout, 1)]);
}

#[test]
fn only_offsets_that_were_received_before_are_refetched() {
    let mut script = Script::new(Role::App);
    for (offset, end) in [(0, 10), (10, 20), (10, 20), (12, 20), (20, 30)] {
        let call = script.fetch(100, 1, offset);
        let reply = PartitionReply {
            offset: Some(end),
            records: 10,
            ..partition_reply(partition(), None)
        };
        script.respond(100, 1, &call, &reply_with(reply));
    }
    assert_eq!(
        script.signals(1_000),
        [(
            Signal::Refetched,
            1,
            2,
            0,
            "orders/0 at offset 10".to_owned()
        )]
    );
}

#[test]
fn members_join_and_leave_by_their_ids() {
    let mut script = Script::new(Role::App);
    let mut poll = |member: Option<&str>| {
        let view = member.map(|id| GroupView {
            members: [(id.to_owned(), String::new())].into(),
            ..GroupView::default()
        });
        let found = view.map(|view| (BrokerId(1), Some(view)));
        script.apply(
            0,
            Input::Group {
                requested_at: at(0),
                group: Some("billing".to_owned()),
                found,
            },
        );
        Vec::from_iter(script.signals(0).into_iter().map(|(signal, ..)| signal))
    };
    let joined = |id: &str| Signal::MemberJoined {
        member: id.to_owned(),
    };
    assert_eq!(
        [poll(Some("a")), poll(None), poll(Some("a"))],
        [vec![joined("a")], vec![], vec![]]
    );
    assert_eq!(
        poll(Some("b")),
        [
            joined("b"),
            Signal::MemberLeft {
                member: "a".to_owned()
            }
        ]
    );
}

#[test]
fn rejected_records_have_failed_unless_they_are_sent_again() {
    let mut script = Script::new(Role::App);
    script.reject(1_000, &[], Some(ErrorCode::MESSAGE_TOO_LARGE), &[1, 2, 3]);
    // The client splits the batch, and one record is too large by itself.
    script.reject(1_010, &[1, 2], None, &[]);
    script.reject(1_020, &[3], Some(ErrorCode::MESSAGE_TOO_LARGE), &[3]);
    script.reject(2_000, &[], Some(ErrorCode::MESSAGE_TOO_LARGE), &[4, 5]);
    assert_eq!(
        script.failed_records(3_000),
        [(10, 3, 1_025, "too large".to_owned())]
    );
}

#[test]
fn an_unanswered_record_is_abandoned_only_if_its_process_went_on_without_it() {
    let abandoned = |then: fn(&mut Script)| {
        let mut script = Script::new(Role::App);
        let call = script.send_batch(1_000, 1, &[]);
        script.observe(1_500, 1, ProxyEvent::Unanswered(&call));
        script.observe(
            1_500,
            1,
            ProxyEvent::UnansweredRecords(&partition(), &[1, 2]),
        );
        then(&mut script);
        script.apply(9_000, Input::Finished);
        script.tracker.rejections.abandoned().count()
    };
    assert_eq!(abandoned(|script| script.write(5_000, 1, 5_000)), 2);
    assert_eq!(abandoned(|script| script.reject(5_000, &[1], None, &[])), 1);
    assert_eq!(
        abandoned(|script| script.reject(5_000, &[1, 2], None, &[])),
        0
    );
    assert_eq!(abandoned(|_| {}), 0);
    let successor_writes = |script: &mut Script| {
        script.kill(2_000);
        script.start(3_000);
        script.write(5_000, 1, 5_000);
    };
    assert_eq!(abandoned(successor_writes), 0);
}

/// The load waits for the first connection, and then for the positions of whatever has connected.
#[test]
fn an_application_has_connected_before_its_first_request() {
    let mut tracker = Tracker::new(service(), Role::App, at(0), false);
    assert!(!tracker.has_ever_connected());
    let source = ConnectionSource {
        instance: Some(0),
        connection: 1,
        node: BrokerId(1),
        is_bootstrap: true,
    };
    tracker.apply(at(5), Input::Opened(source));
    assert!(tracker.has_connected(0) && tracker.has_ever_connected());
}

#[test]
fn a_retriable_rejection_counts_only_if_the_process_went_on_without_the_records() {
    let failed = |then: fn(&mut Script)| {
        let mut script = Script::new(Role::App);
        script.reject(1_000, &[], Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), &[1, 2]);
        then(&mut script);
        script.failed_count(9_000)
    };
    assert_eq!(
        [
            failed(|_| {}),
            failed(|script| script.kill(5_000)),
            failed(|script| script.reject(5_000, &[1, 2], None, &[]))
        ],
        [0; 3]
    );
    assert_eq!(
        [
            failed(|script| script.write(5_000, 1, 5_000)),
            failed(|script| script.exit(5_000, 1))
        ],
        [2; 2]
    );
}

#[test]
fn records_that_a_former_leader_had_appended_count_once_their_offsets_are_reused() {
    // The next batch of the new leader: the rejected records in it, and its offset.
    for (resent, offset, expected) in [
        (&[][..], 82, 3),
        (&[], 85, 0),
        (&[1], 82, 2),
        (&[1, 2, 3], 82, 0),
    ] {
        let mut script = Script::new(Role::App);
        let call = script.send_batch(1_000, 1, &[]);
        script.respond_to_batch(
            1_200,
            1,
            &call,
            (Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), Some(82)),
            &[1, 2, 3],
        );
        script.write_at(1_300, resent, offset);
        script.write_at(5_000, &[], offset + 3);
        assert_eq!(
            script.failed_count(9_000),
            expected,
            "{resent:?} at {offset}"
        );
    }
}

#[test]
fn a_client_may_retry_before_a_late_rejection_arrives() {
    for (has_sent_meanwhile, expected) in [(true, 0), (false, 3)] {
        let mut script = Script::new(Role::App);
        let call = script.send_batch(1_000, 1, &[]);
        if has_sent_meanwhile {
            script.write_at(6_000, &[], 82);
        }
        script.respond_to_batch(
            16_000,
            1,
            &call,
            (Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), None),
            &[1, 2, 3],
        );
        script.write_at(18_000, &[], 85);
        assert_eq!(script.failed_count(20_000), expected);
    }
}

#[test]
fn silence_after_a_failure_is_claimed_only_if_every_attempt_would_have_been_seen() {
    let silence_ms = |then: fn(&mut Script)| {
        let mut script = Script::regular(0);
        script.lose(1_020, 1);
        then(&mut script);
        let last = script
            .tracker
            .signals
            .attempts
            .last_failure(Some(0), at(0), at(31_020))
            .unwrap();
        assert_eq!(last.ago_us, 30_000_000);
        last.silent_us.map(|us| us / 1_000)
    };
    assert_eq!(silence_ms(|_| {}), Some(30_000));
    assert_eq!(silence_ms(|script| script.learn(5_000, 1, 1)), None);
    assert_eq!(
        silence_ms(|script| script.observe(5_000, 1, ProxyEvent::Opened)),
        None
    );
    assert_eq!(
        silence_ms(|script| script.apply(5_000, Input::Name(BrokerId(1), AccessEvent::LookedUp))),
        None
    );
    assert_eq!(
        silence_ms(|script| script.apply(
            5_000,
            Input::Second {
                second: 4,
                is_refusing: true
            }
        )),
        None
    );
}
