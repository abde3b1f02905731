//! Finds the loops, waits and repeated errors in an application's requests that explain why it made
//! no progress.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use kafka_protocol::error::ResponseError;

use super::failure;
use super::model::{App, AppHang};
use super::stall_evidence::{StallEvidence, Unanswered};
use crate::explanation::model::Subject;
use crate::groups::model::ConsumerGroup;
use crate::layers::path::behaviour::{AppBehaviour, IDLE, Periods};
use chaos_app_tracker::loops::{RequestLoop, by_instance, during, loops};
use chaos_app_tracker::timing::{ERRORS_BEFORE_STALL, FAILOVER_TIME, REQUEST_TIMEOUT};
use chaos_causes::{Cause, Reason, Why, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{grouped, seconds};
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::names::api_key;
use chaos_recording::apps::{AppSecond, ConnectionProblem, Response, Stall};
use chaos_recording::files::millis;
use chaos_recording::layer_events::Layer;

/// A failed connection explains the time until the next attempt, up to this.
const BACKOFF_AFTER_FAILURE: Duration = Duration::from_secs(10);
/// A connection problem can have begun this long before it was seen.
const PROBLEM_SEEN_AFTER: Duration = Duration::from_secs(2);
/// An error explains a stall if it occurs in this many consecutive seconds.
const ERROR_SECONDS: usize = 3;
/// After this time, a lost transaction coordinator has a successor.
const COORDINATOR_MOVED_AFTER: Duration = FAILOVER_TIME;
/// A framework writes within this time of its first connection.
const TASK_START_TIME: Duration = REQUEST_TIMEOUT;

/// Periods with an error that identifies the cause. Sequence errors briefly follow any other error,
/// so they count only if they persist.
fn repeated_errors(app: &App, wanted: &[ResponseError], cause: Cause) -> Periods {
    let mut periods = Vec::new();
    for key in app.counts.errors.keys().filter(|key| key.is_any(wanted)) {
        let Some((api, code)) = key.api.zip(key.code) else {
            continue;
        };
        let failing: Vec<&AppSecond> = app
            .seconds
            .iter()
            .filter(|second| second.counts.errors.contains_key(key))
            .collect();
        let runs = failing
            .chunk_by(|previous, next| next.second <= previous.second + 1)
            .filter(|run| run.len() >= ERROR_SECONDS);
        periods.extend(runs.map(|run| {
            (
                during(run),
                reason(cause, Layer::Delivery, None, Why::Repeats(api, code.0)),
            )
        }));
    }
    periods
}

/// Having no connection counts as lost contact only if the last connections were lost and the
/// application may be reconnecting.
fn lost_contact(app: &App) -> Vec<Range<i64>> {
    let mut periods = Vec::new();
    for seconds in by_instance(&app.seconds).values() {
        let mut is_cut_off = false;
        for second in seconds {
            is_cut_off =
                second.counts.lost_connections > 0 || (is_cut_off && second.established == 0);
            let is_trying = is_cut_off
                && (second.is_refusing
                    || second.counts.connections + second.counts.lost_connections > 0);
            match periods.last_mut() {
                _ if !is_trying => {}
                Some(Range { end, .. }) if *end == second.second * SECOND_US => *end += SECOND_US,
                _ => periods.push(during(&[second])),
            }
        }
    }
    periods
}

pub(super) fn app_behaviour(
    app: &App,
    waits: &StallEvidence,
    group: Option<&ConsumerGroup>,
) -> AppBehaviour {
    const COORDINATOR_ERRORS: [ResponseError; 3] = [
        ResponseError::CoordinatorNotAvailable,
        ResponseError::NotCoordinator,
        ResponseError::CoordinatorLoadInProgress,
    ];
    let mut behaviour = AppBehaviour {
        topics: &app.topics | &app.inputs,
        lost_contact: lost_contact(app),
        ..AppBehaviour::default()
    };
    add_connection_problems(&mut behaviour, waits);
    add_request_loops(&mut behaviour, app);
    add_unanswered_requests(&mut behaviour, waits);
    behaviour.common.extend(repeated_errors(
        app,
        &COORDINATOR_ERRORS,
        Cause::CoordinatorUnavailable,
    ));
    let silences = waits.stalls.iter().filter_map(|(at_us, stall)| {
        Some(at_us - stall.last_failure.as_ref()?.silent_us?..i64::MAX)
    });
    behaviour
        .common
        .extend(silences.map(|during| (during, IDLE)));
    behaviour.writes.extend(repeated_errors(
        app,
        &[ResponseError::OutOfOrderSequenceNumber],
        Cause::SequenceStuck,
    ));
    add_lost_coordinators(&mut behaviour, waits);
    add_downtime(&mut behaviour, app, waits);
    for requests in waits
        .misrouted
        .iter()
        .filter(|requests| requests.is_repeated())
    {
        let misrouted = reason(
            Cause::StaleClientMetadata,
            Layer::Route,
            Some(requests.node),
            Why::Misrouted,
        );
        behaviour
            .writes_by_instance
            .entry(requests.instance)
            .or_default()
            .push((requests.known_since_us..requests.during.end, misrouted));
    }
    let in_transaction = reason(
        Cause::OpenTransaction,
        Layer::Delivery,
        None,
        Why::InTransaction,
    );
    behaviour.writes.extend(
        waits
            .transactions
            .iter()
            .map(|during| (during.clone(), in_transaction)),
    );
    add_group_pauses(&mut behaviour, group);
    behaviour
}

fn add_connection_problems(behaviour: &mut AppBehaviour, waits: &StallEvidence) {
    for (during, node, problem) in &waits.problems {
        let (cause, why) = match *problem {
            ConnectionProblem::UnsupportedVersion {
                api,
                version,
                lowest,
                highest,
            } => (
                Cause::UnsupportedVersion,
                Why::UnsupportedVersion {
                    api,
                    version,
                    lowest,
                    highest,
                },
            ),
            // `analysis::evidence` has these for every kind of client.
            ConnectionProblem::Tls(_) | ConnectionProblem::Sasl(_) => continue,
            ConnectionProblem::Reauthentication => (Cause::SaslFailed, Why::Reauthenticating),
            ConnectionProblem::NewAddress => (Cause::StaleAddress, Why::OldAddress),
            ConnectionProblem::NewCoordinatorAddress => {
                (Cause::StaleAddress, Why::OldCoordinatorAddress)
            }
        };
        // A failure explains the backoff until the next attempt.
        let backoff_us = if during.is_empty() {
            BACKOFF_AFTER_FAILURE.as_micros() as i64
        } else {
            0
        };
        let during = during.start - PROBLEM_SEEN_AFTER.as_micros() as i64..during.end + backoff_us;
        let reason = reason(cause, Layer::Route, Some(*node), why);
        match behaviour
            .common
            .last_mut()
            .filter(|(last, known)| *known == reason && last.end >= during.start)
        {
            Some((last, _)) => last.end = during.end,
            None => behaviour.common.push((during, reason)),
        }
    }
}

fn add_request_loops(behaviour: &mut AppBehaviour, app: &App) {
    let looping = |request_loop: RequestLoop| {
        Some((
            request_loop.during,
            reason(
                Cause::RequestLoop,
                Layer::Delivery,
                None,
                Why::Loop(api_key(&request_loop.api)?),
            ),
        ))
    };
    let (slow, fast): (Vec<RequestLoop>, Vec<RequestLoop>) = loops(&app.seconds)
        .into_iter()
        .partition(|request_loop| request_loop.has_backoff);
    behaviour
        .common
        .extend(fast.into_iter().filter_map(looping));
    // A request that has been repeated since the warm-up is routine, such as a lag check.
    let routine: BTreeSet<String> = slow
        .iter()
        .filter(|request_loop| request_loop.during.start < 0)
        .map(|request_loop| request_loop.api.clone())
        .collect_tree();
    behaviour.while_idle.extend(
        slow.into_iter()
            .filter(|request_loop| !routine.contains(&request_loop.api))
            .filter_map(looping),
    );
}

fn add_unanswered_requests(behaviour: &mut AppBehaviour, waits: &StallEvidence) {
    for Unanswered {
        during,
        api,
        node,
        is_late,
        ..
    } in &waits.unanswered
    {
        let Some(key) = api_key(api) else { continue };
        let why = if *is_late {
            Why::LateResponse(key)
        } else {
            Why::NoResponse(key)
        };
        let waited = reason(Cause::UnansweredRequest, Layer::Route, Some(*node), why);
        if ["Produce", "Fetch", "ShareFetch", "Metadata", "ApiVersions"].contains(&api.as_str()) {
            behaviour.leader_waits.push((
                during.clone(),
                if *is_late {
                    waited
                } else {
                    Reason {
                        cause: Cause::UnreachableLeader,
                        ..waited
                    }
                },
            ));
        } else {
            behaviour.common.push((during.clone(), waited));
        }
    }
}

fn add_lost_coordinators(behaviour: &mut AppBehaviour, waits: &StallEvidence) {
    for (during, node) in &waits.lost_coordinators {
        let moved_us = during
            .end
            .min(during.start + COORDINATOR_MOVED_AFTER.as_micros() as i64);
        let lost = reason(
            Cause::CoordinatorUnavailable,
            Layer::Route,
            Some(*node),
            Why::NoCoordinator,
        );
        let stale = reason(
            Cause::ApplicationStalled,
            Layer::Route,
            Some(*node),
            Why::FormerCoordinator,
        );
        behaviour.writes.extend([
            (during.start..moved_us, lost),
            (moved_us..during.end, stale),
        ]);
    }
}

/// The periods in which an instance was down or starting, and the times of the final exits.
fn add_downtime(behaviour: &mut AppBehaviour, app: &App, waits: &StallEvidence) {
    for (instance, during) in &waits.down {
        let has_resumed = |second: &&AppSecond| {
            second.instance == *instance
                && second.counts.responses > 0
                && (second.second + 1) * SECOND_US > during.end
        };
        let resumed_us = app
            .seconds
            .iter()
            .find(has_resumed)
            .map_or(i64::MAX, |second| (second.second + 1) * SECOND_US);
        if resumed_us < i64::MAX {
            behaviour.starts.push(during.end..resumed_us);
        }
        let down = reason(Cause::MemberDown, Layer::Delivery, None, Why::WriterDown);
        behaviour
            .writes_by_instance
            .entry(*instance)
            .or_default()
            .push((during.start..resumed_us, down));
        // A framework connects long before it has started its tasks.
        let has_written =
            |second: &&AppSecond| has_resumed(second) && second.counts.acknowledged > 0;
        let written_us = app
            .seconds
            .iter()
            .find(has_written)
            .map(|second| (second.second + 1) * SECOND_US);
        let starting = written_us.map(|until_us| {
            resumed_us..until_us.min(resumed_us.saturating_add(TASK_START_TIME.as_micros() as i64))
        });
        behaviour
            .while_idle
            .extend(starting.map(|during| (during, down)));
    }
    let ended = waits
        .down
        .iter()
        .filter(|(_, during)| during.end == i64::MAX);
    behaviour.ended_us = ended
        .map(|(instance, during)| (*instance, during.start))
        .collect_tree();
    let have_all_ended = app
        .seconds
        .iter()
        .all(|second| behaviour.ended_us.contains_key(&second.instance));
    behaviour.all_ended_us = behaviour
        .ended_us
        .values()
        .copied()
        .max()
        .filter(|_| have_all_ended);
}

fn add_group_pauses(behaviour: &mut AppBehaviour, group: Option<&ConsumerGroup>) {
    for (_, pause) in group.iter().flat_map(|group| &group.history.pauses) {
        let periods = behaviour
            .reads
            .entry((
                pause.partition.topic.to_string(),
                pause.partition.partition.0,
            ))
            .or_default();
        for part in &pause.breakdown {
            if !matches!(
                part.cause,
                Cause::NoReadableRecords
                    | Cause::FetchStalled
                    | Cause::ApplicationStalled
                    | Cause::Unknown
            ) {
                let during =
                    part.start_ms * 1_000 - 1_000..(part.start_ms + part.duration_ms + 1) * 1_000;
                periods.push((
                    during,
                    reason(part.cause, Layer::Delivery, None, Why::OfGroup),
                ));
            }
        }
    }
}

/// `outage_of` gives the times of the outage that a stall is, so that it has one length in every
/// report.
pub(super) fn hangs(
    app: &App,
    waits: &StallEvidence,
    loops: &[RequestLoop],
    outage_of: impl Fn(&Stall, i64) -> Range<i64>,
) -> Vec<AppHang> {
    let hang = |(at_us, stall): &(i64, Stall)| {
        let during = at_us - stall.for_us..*at_us;
        let duration = |other: &Range<i64>| {
            other.end >= during.end && other.end - other.start > stall.for_us / 2
        };
        let waiting = waits
            .unanswered
            .iter()
            .filter(|request| duration(&request.during))
            .take(2)
            .map(
                |Unanswered {
                     during: other,
                     api,
                     node,
                     ..
                 }| {
                    format!(
                        "its {api} request to broker {node} has had no response since {} s",
                        seconds(other.start)
                    )
                },
            );
        let lost = waits
            .lost_coordinators
            .iter()
            .filter(|(other, _)| duration(other))
            .take(1)
            .map(|(other, node)| {
                format!(
                    "it lost its transaction coordinator, broker {node}, at {} s and has reached \
                     none since",
                    seconds(other.start)
                )
            });
        let mut lives = app.lives.iter().filter(|life| life.has_lasted());
        let life = lives.find(|life| stall.instance.is_none_or(|only| only == life.instance));
        let last_output = life.map(|life| life.output.clone()).unwrap_or_default();
        let from_us = during.start - ERRORS_BEFORE_STALL.as_micros() as i64;
        let logged_error = life
            .and_then(|life| life.logged_error.clone())
            .filter(|(_, logged_us)| logged_us.is_none_or(|logged_us| logged_us >= from_us))
            .map(|(line, _)| line);
        let outage = outage_of(stall, during.start);
        let gave_up = stall
            .last_failure
            .as_ref()
            .and_then(|last| failure::gave_up(last, *at_us));
        let mut requests = Vec::from_iter(waiting.map(|text| (Subject::Waiting, text)));
        requests.extend(lost.map(|text| (Subject::Other, text)));
        requests
            .extend(repeats(app, loops, stall, &during).map(|text| (Subject::RequestLoop, text)));
        let evidence = gave_up
            .into_iter()
            .chain(requests.iter().map(|(_, text)| text.clone()))
            .chain(responses(*at_us, &stall.responses));
        AppHang {
            symptom: stall.symptom,
            instance: stall.instance,
            start_ms: millis(outage.start),
            duration_ms: millis(outage.end - outage.start),
            partitions: stall.partitions.iter().map(ToString::to_string).collect(),
            unread: stall.unread,
            not_fetched: stall.not_fetched,
            evidence: evidence.collect(),
            requests,
            last_output,
            logged_error,
        }
    };
    waits.stalls.iter().map(hang).collect()
}

/// How often it sent the request of its largest loop during a stall.
fn repeats(app: &App, loops: &[RequestLoop], stall: &Stall, during: &Range<i64>) -> Option<String> {
    let concurrent = loops.iter().filter(|request_loop| {
        request_loop.lasts_within(during)
            && stall
                .instance
                .is_none_or(|only| only == request_loop.instance)
    });
    let RequestLoop { api, instance, .. } =
        concurrent.max_by_key(|request_loop| request_loop.requests)?;
    let seconds = app.seconds.iter().filter(|second| {
        second.instance == *instance && during.contains(&(second.second * SECOND_US))
    });
    let requests: u64 = seconds
        .filter_map(|second| second.counts.requests.get(api))
        .sum();
    Some(format!(
        "it sent {} {api} requests in that time",
        grouped(requests)
    ))
}

fn responses(at_us: i64, all: &[Response]) -> Vec<String> {
    let list = |are_errors: bool| {
        let kind = all
            .iter()
            .filter(|response| response.error.is_some() == are_errors);
        let mut seen = BTreeSet::new();
        let texts = kind
            .rev()
            .filter(|response| seen.insert((&response.api, &response.error)))
            .take(3)
            .map(
                |Response {
                     api, error, ago_us, ..
                 }| {
                    format!(
                        "{api}{} at {} s",
                        error
                            .as_ref()
                            .map_or_else(String::new, |error| format!(" {error}")),
                        seconds(at_us - ago_us)
                    )
                },
            );
        Some(texts.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
    };
    let errors = list(true).map(|text| format!("errors in or before the stall: {text}"));
    errors
        .into_iter()
        .chain(list(false).map(|text| format!("last successful responses: {text}")))
        .collect()
}
