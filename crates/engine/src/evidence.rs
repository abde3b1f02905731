//! Collects what the built-in clients observe in the common form of `recording::evidence`.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use chaos_common::ids::BrokerId;
use chaos_common::masking::Masked;
use chaos_kafka::core::problems::{FailedAt, Problem, ProblemKind, Problems};
use chaos_recording::evidence::{Observation, Observations, Signal, Stage};

/// A client in another process reports a kind of log line with its number of occurrences.
pub(super) type Warning = (u64, String);

pub(super) fn responded(
    into: &mut Observations,
    api: ApiKey,
    node: BrokerId,
    round_trip: Duration,
) {
    into.add(
        Signal::Responses {
            api: Some(api as i16),
        },
        Some(node),
        1,
        round_trip,
        String::new,
    );
}

pub(super) fn failed(at: FailedAt) -> Signal {
    let stage = match at {
        FailedAt::Lookup => Stage::Lookup,
        FailedAt::Connect => Stage::Connect,
        FailedAt::Tls => Stage::Tls,
        FailedAt::Login => Stage::Login,
        FailedAt::Established => Stage::Established,
        FailedAt::RequestTimeout => Stage::Timeout,
    };
    Signal::Failed { stage }
}

pub(super) fn problem_observations(problems: Problems) -> Vec<Observation> {
    let observation = |Problem {
                           kind,
                           node,
                           count,
                           longest,
                           message,
                       }| {
        let signal = match kind {
            ProblemKind::Error(api, code) => Signal::Error {
                api: Some(api as i16),
                code: code.0,
            },
            ProblemKind::Throttled(api) => Signal::Throttled {
                api: Some(api as i16),
            },
            ProblemKind::Waiting(api) => Signal::Waiting {
                api: Some(api as i16),
            },
            ProblemKind::Failed(at) => failed(at),
        };
        Observation {
            signal,
            node: Some(node),
            count,
            max_us: chaos_common::clock::micros(longest),
            text: Masked::new(&message),
        }
    };
    problems.0.into_iter().map(observation).collect()
}

pub(super) fn warning_observations(warnings: Vec<Warning>) -> impl Iterator<Item = Observation> {
    warnings.into_iter().flat_map(|(count, line)| {
        let mut logged = Observations::default();
        logged.add_line(&Masked::new(&line));
        logged
            .take_all()
            .into_iter()
            .map(move |observation| Observation {
                count,
                ..observation
            })
    })
}

/// The evidence of these events, added up over all seconds.
#[cfg(test)]
pub(super) fn sum_of(
    events: impl IntoIterator<Item = chaos_recording::event::TimedEvent>,
    name: &str,
) -> Vec<Observation> {
    use chaos_recording::evidence::Source;
    use chaos_recording::steps::RunEvent;
    let mut sum = Observations::default();
    for event in events {
        if let Some(RunEvent::Evidence(evidence)) = RunEvent::of(&event.event) {
            assert_eq!(evidence.source, Source::Client(name.to_owned()));
            sum.add_all(evidence.observations.clone());
        }
    }
    sum.take_all()
}
