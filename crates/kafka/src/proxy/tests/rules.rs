//! Which requests rules fire on, and the faults that end a connection.

use std::time::Duration;

use kafka_protocol::messages::*;

use super::samples::*;
use super::{ClientPhase, CloseReason, Connection, Fault, Rule, Rules};
use crate::wire::error::ErrorCode;

const SECOND: Duration = Duration::from_secs(1);

fn once(code: i16) -> Rule {
    Rule {
        times: 1,
        ..Rule::always(Fault::Error {
            api: ApiKey::Heartbeat as i16,
            code: ErrorCode(code),
        })
    }
}

fn with(rules: &[Rule]) -> Connection {
    Connection {
        rules: Rules::new(rules),
        ..Connection::new()
    }
}

fn codes(connection: &mut Connection, requests: usize) -> Vec<i16> {
    (0..requests)
        .map(|_| connection.sample::<HeartbeatRequest>(4).error_code)
        .collect()
}

#[test]
fn rules_follow_their_nth_times_and_after_settings() {
    let rows: [(&[Rule], [i16; 6]); 5] = [
        (&[once(16)], [16, 0, 0, 0, 0, 0]),
        (
            &[Rule {
                nth: 3,
                times: 2,
                ..once(16)
            }],
            [0, 0, 16, 16, 0, 0],
        ),
        (&[once(16), once(27)], [16, 27, 0, 0, 0, 0]),
        (
            &[
                Rule { nth: 2, ..once(16) },
                Rule {
                    after: Some(0),
                    nth: 2,
                    ..once(27)
                },
            ],
            [0, 16, 0, 27, 0, 0],
        ),
        (
            &[
                Rule {
                    api: Some(ApiKey::Produce as i16),
                    ..once(16)
                },
                Rule {
                    after: Some(0),
                    ..once(27)
                },
            ],
            [0; 6],
        ),
    ];
    for (rules, expected) in rows {
        let mut connection = with(rules);
        assert_eq!(codes(&mut connection, 6), expected, "{rules:?}");
        assert_eq!(
            connection.fired.len(),
            expected.iter().filter(|code| **code != 0).count()
        );
    }
}

#[test]
fn requests_of_other_phases_are_not_counted() {
    let mut connection = with(&[Rule {
        phase: Some(ClientPhase::Rebalance),
        nth: 2,
        ..once(16)
    }]);
    assert_eq!(codes(&mut connection, 3), [0, 0, 0]);
    connection.phase = ClientPhase::Rebalance;
    assert_eq!(codes(&mut connection, 3), [0, 16, 0]);
}

#[test]
fn a_step_replaces_only_the_rule_of_the_last_step() {
    let mut connection = with(&[Rule { nth: 2, ..once(16) }]);
    assert_eq!(
        connection.rules.replace_step_rule(Some(Rule {
            times: u64::MAX,
            ..once(27)
        })),
        None
    );
    assert_eq!(codes(&mut connection, 3), [27, 16, 27]);
    assert_eq!(
        (connection.rules.replace_step_rule(None), connection.fired),
        (Some(2), vec![0])
    );
}

#[test]
fn a_lost_request_takes_later_ones_with_it_and_ends_in_a_reset() {
    let mut connection = with(&[Rule {
        times: 1,
        ..Rule::always(Fault::LoseRequest(SECOND))
    }]);
    for id in [1, 2] {
        assert_eq!(
            connection.send(&request_frame(id, 4, &HeartbeatRequest::default())),
            Ok(None)
        );
    }
    assert_eq!(
        (connection.receive(None), connection.tap.in_flight().count()),
        (Ok(None), 2)
    );
    connection.now = connection.now + SECOND;
    assert_eq!(connection.receive(None), Err(CloseReason::Injected));
}

#[test]
fn an_error_lasts_in_every_phase_and_an_action_can_come_late_in_it() {
    let error = Rule {
        duration: 3 * SECOND,
        phase: Some(ClientPhase::Steady),
        ..once(16)
    };
    let action = Rule {
        after: Some(0),
        after_for: 2 * SECOND,
        times: 1,
        ..Rule::always(Fault::Action)
    };
    let mut connection = with(&[error, once(27), action]);
    let mut seconds = Vec::new();
    for _ in 0..5 {
        seconds.push((codes(&mut connection, 1)[0], connection.fired.pop()));
        connection.now = connection.now + SECOND;
        connection.phase = ClientPhase::Recovery;
    }
    assert_eq!(
        seconds,
        [
            (16, Some(0)),
            (16, None),
            (16, Some(2)),
            (27, Some(1)),
            (0, None)
        ]
    );
}

#[test]
fn an_error_does_not_fire_on_a_request_with_nothing_to_fail() {
    let rule = |api: ApiKey| {
        Rule::always(Fault::Error {
            api: api as i16,
            code: ErrorCode::KAFKA_STORAGE_ERROR,
        })
    };
    let mut connection = with(&[rule(ApiKey::Fetch), rule(ApiKey::Metadata)]);
    connection.exchange(12, &FetchRequest::default(), &FetchResponse::default());
    connection.exchange(
        12,
        &MetadataRequest::default().with_topics(Some(Vec::new())),
        &MetadataResponse::default(),
    );
    assert_eq!(connection.fired, [0; 0]);
}

#[test]
fn an_error_can_come_late() {
    let mut connection = with(&[Rule {
        wait: SECOND,
        ..once(16)
    }]);
    assert_eq!(
        connection.send(&request_frame(1, 4, &HeartbeatRequest::default())),
        Ok(None)
    );
    assert_eq!(connection.receive(None), Ok(None));
    connection.now = connection.now + SECOND;
    assert!(connection.receive(None).unwrap().is_some());
}

#[test]
fn a_lost_response_is_silence_and_then_a_reset() {
    let mut connection = with(&[Rule::always(Fault::LoseResponse(SECOND))]);
    assert!(
        connection
            .send(&request_frame(1, 4, &HeartbeatRequest::default()))
            .unwrap()
            .is_some()
    );
    assert_eq!(
        connection.receive(Some(response_frame(1, 4, &HeartbeatResponse::default()))),
        Ok(None)
    );
    connection.now = connection.now + SECOND;
    assert_eq!(
        (connection.receive(None), connection.replies.len()),
        (Err(CloseReason::Injected), 0)
    );
}

#[test]
fn an_error_does_not_fire_on_a_request_without_a_response() {
    let mut connection = with(&[Rule::always(Fault::Error {
        api: 0,
        code: ErrorCode::REQUEST_TIMED_OUT,
    })]);
    assert!(
        connection
            .send(&request_frame(
                1,
                9,
                &ProduceRequest::request(9).with_acks(0)
            ))
            .unwrap()
            .is_some()
    );
    assert_eq!(connection.fired, [0; 0]);
}
