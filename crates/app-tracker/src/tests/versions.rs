//! Produce requests of a version that the proxy does not decode, on brokers that serve it and on
//! those that reject it.

use super::*;
use chaos_recording::apps::ConnectionProblem;

/// The highest version of Produce. Both advertise it from version 0.
const KAFKA_3_9: i16 = 11;
const KAFKA_4_3: i16 = 13;

/// Whether the request was reported as not decoded, and the versions that a rejection names.
fn reported(
    highest: i16,
    expects_response: bool,
    end: impl Fn(&mut Script, &Call),
) -> (bool, Vec<(i16, i16, i16)>) {
    let mut script = Script::new(Role::App);
    script.apply(
        0,
        Input::Versions(BrokerId(1), vec![(ApiKey::Produce as i16, 0, highest)]),
    );
    let call = script.request(
        1,
        Call {
            version: 2,
            expects_response,
            ..call(2_000, ApiKey::Produce as i16, Body::Other)
        },
    );
    end(&mut script, &call);
    script.lose(2_010, 1);
    let events = script.events(3_000);
    let rejection = |event: &AppEvent| match *event {
        AppEvent::Problem {
            problem:
                ConnectionProblem::UnsupportedVersion {
                    version,
                    lowest,
                    highest,
                    ..
                },
            ..
        } => Some((version, lowest, highest)),
        _ => None,
    };
    (
        events
            .iter()
            .any(|event| matches!(event, AppEvent::NotDecoded { .. })),
        events.iter().filter_map(rejection).collect(),
    )
}

#[test]
fn only_kafka_4_rejects_the_old_produce_versions_that_it_advertises() {
    let unanswered =
        |script: &mut Script, call: &Call| script.observe(2_010, 1, ProxyEvent::Unanswered(call));
    assert_eq!(
        reported(KAFKA_4_3, true, unanswered),
        (false, vec![(2, 3, KAFKA_4_3)])
    );
    assert_eq!(reported(KAFKA_3_9, true, unanswered), (true, vec![]));
}

#[test]
fn a_request_with_acks_0_is_rejected_too() {
    assert_eq!(
        reported(KAFKA_4_3, false, |_, _| {}),
        (false, vec![(2, 3, KAFKA_4_3)])
    );
    assert_eq!(reported(KAFKA_3_9, false, |_, _| {}), (true, vec![]));
}

#[test]
fn a_response_overrules_the_versions_that_a_broker_had() {
    assert_eq!(
        reported(KAFKA_4_3, true, |script, call| script.respond(
            2_005,
            1,
            call,
            &Reply::default()
        )),
        (true, vec![])
    );
}
