//! What a client was doing in each second of a stall, from its own requests, errors and
//! connections.

use std::collections::BTreeSet;
use std::ops::Range;

use super::client::{DELAY_MIN_US, RECONNECT_US, is_fetch, is_long_poll};
use super::compare::{FETCH_WAIT_US, SLOW_MIN_US};
use super::describe::{self, Difference};
use super::{BREAK_SECONDS, Key, Reporter, Sample, Series, Signals, What, seconds_of};
use crate::explanation::model::{State, WaitState};
use chaos_common::clock::SECOND_US;
use chaos_common::digits::listed;
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::evidence::Stage;

/// The state that a sample shows, and the seconds that it covers.
fn shown(
    key: &Key,
    series: &Series,
    sample: &Sample,
    stall_second: i64,
) -> Option<(State, Range<i64>)> {
    let second = sample.second..sample.second + 1;
    match key.what {
        What::Failed(Stage::Timeout) => Some((State::WaitingForResponse, second)),
        What::Failed(Stage::Established) => Some((State::GettingErrors, second)),
        What::Failed(_) => Some((State::FailingToConnect, second)),
        What::Error(code, api) => {
            (!ErrorCode(code).is_routine(api)).then_some((State::GettingErrors, second))
        }
        What::Unanswered { .. } => {
            let seconds = (sample.max_us / SECOND_US.unsigned_abs()).cast_signed();
            Some((
                State::WaitingForResponse,
                second.start - seconds..second.end,
            ))
        }
        What::Responses(api) | What::Throttled(api) => {
            // A leader holds a Fetch request for as long as the client has asked it to.
            let polled_us = || {
                series
                    .within(&(i64::MIN..stall_second))
                    .iter()
                    .map(|sample| 2 * sample.max_us)
                    .max()
                    .unwrap_or(0)
            };
            let is_late = sample.max_us >= DELAY_MIN_US
                && (!(api.is_none() || is_fetch(api))
                    || sample.max_us > polled_us().max(FETCH_WAIT_US + SLOW_MIN_US));
            let seconds = (sample.max_us / SECOND_US.unsigned_abs()).cast_signed();
            let covered = if matches!(key.what, What::Throttled(_)) {
                second.start..second.end + seconds
            } else {
                second.start - seconds..second.end
            };
            is_late.then_some((State::WaitingForResponse, covered))
        }
        _ => None,
    }
}

/// A sentence on these samples of a series.
fn described(client: &str, key: &Key, series: &Series, samples: &[Sample]) -> Option<String> {
    let texts = vec![series.text_at(samples.first()?.second).to_owned()];
    let found = Difference {
        texts,
        ..Difference::from_samples(describe::kind(&key.what), key, 0..0, samples)
    };
    Some(describe::change(Some(client), &[found]).description)
}

/// Joins the states of consecutive seconds.
fn periods_of(states: Vec<(i64, State)>) -> Vec<(Range<i64>, State)> {
    let mut periods: Vec<(Range<i64>, State)> = Vec::new();
    for (second, state) in states {
        let backoff_max = if state == State::GettingErrors {
            RECONNECT_US / SECOND_US
        } else {
            BREAK_SECONDS
        };
        match &mut periods[..] {
            [.., (last, known_state)] if *known_state == state => last.end = second + 1,
            // The backoff between two attempts belongs to them.
            [
                ..,
                (earlier, known_state),
                (pause, State::Unobserved | State::NotAsking),
            ] if *known_state == state && pause.end - pause.start < backoff_max => {
                earlier.end = second + 1;
                periods.pop();
            }
            _ => periods.push((second..second + 1, state)),
        }
    }
    periods
}

/// How the client's connections ended in these seconds.
fn connection_ends(
    client: &str,
    client_series: &[(&Key, &Series)],
    during: &Range<i64>,
) -> impl Iterator<Item = String> {
    let ended = client_series
        .iter()
        .filter(|(key, _)| matches!(key.what, What::Failed(Stage::Established | Stage::Timeout)));
    ended.filter_map(move |(key, series)| {
        described(
            client,
            key,
            series,
            series.within(&(during.start..during.end + 1)),
        )
    })
}

impl Signals {
    /// Consecutive states that cover the stall. `down_us` has the periods without a running
    /// process, if those are known.
    pub(crate) fn wait_states(
        &self,
        client: &str,
        stall_ms: &Range<i64>,
        down_us: Option<&[Range<i64>]>,
    ) -> Vec<WaitState> {
        let client_series = self.best_series(client);
        let seconds = seconds_of(&(stall_ms.start * 1_000..stall_ms.end * 1_000));
        let reports_requests = client_series
            .iter()
            .any(|(key, _)| matches!(key.what, What::Responses(Some(_))));
        // The state of a second in which the client had no error and no late response.
        let quiet = |second: i64| {
            let middle_us = second * SECOND_US + SECOND_US / 2;
            if down_us
                .unwrap_or_default()
                .iter()
                .any(|down| down.contains(&middle_us))
            {
                State::NotRunning
            } else if reports_requests && self.is_complete(second) {
                State::NotAsking
            } else {
                State::Unobserved
            }
        };
        let mut states = Vec::from_iter(seconds.clone().map(|second| (second, quiet(second))));
        let mut observed = Vec::new();
        for (at, (key, series)) in client_series.iter().enumerate() {
            for sample in series.within(&(seconds.start..seconds.end + BREAK_SECONDS)) {
                let Some((state, covered)) = shown(key, series, sample, seconds.start) else {
                    continue;
                };
                for second in covered.start.max(seconds.start)..covered.end.min(seconds.end) {
                    let (_, known) = &mut states[(second - seconds.start) as usize];
                    *known = state.max(*known);
                }
                observed.push((at, state, covered, *sample));
            }
        }
        let wait_state = |(during, state): (Range<i64>, State)| {
            // The series with the longest wait, or else the highest count, describes the period.
            let mut samples = Vec::new();
            for (at, sample_state, covered, sample) in &observed {
                if *sample_state == state
                    && covered.start < during.end
                    && during.start < covered.end
                {
                    samples.push((*at, *sample));
                }
            }
            let weight = |same: &&[(usize, Sample)]| {
                (
                    same.iter().map(|(_, sample)| sample.max_us).max(),
                    same.iter().map(|(_, sample)| sample.count).sum::<u64>(),
                )
            };
            let main = samples
                .chunk_by(|sample, next| sample.0 == next.0)
                .max_by_key(weight);
            let says_who_ended = main.is_some_and(|same| {
                matches!(client_series[same[0].0].0.what, What::Unanswered { .. })
            });
            let main = main.and_then(|same| {
                let (key, series) = client_series[same[0].0];
                described(
                    client,
                    key,
                    series,
                    &Vec::from_iter(same.iter().map(|(_, sample)| *sample)),
                )
            });
            // The first and the last second of a stall also have its last and its next success.
            let inner = during.start.max(seconds.start + 1)..during.end.min(seconds.end - 1);
            let inner = if inner.is_empty() { &during } else { &inner };
            let mut description = main.unwrap_or_else(|| {
                quiet_text(client, &client_series, state, inner, down_us.is_some())
            });
            // The description of a wait also says how the connection of the unanswered requests
            // ended.
            let mut ended = connection_ends(client, &client_series, &during);
            if state == State::WaitingForResponse
                && !says_who_ended
                && let Some(text) = ended.find(|text| *text != description)
            {
                description += &format!("; {text}");
            }
            let start_ms = (during.start * 1_000).max(stall_ms.start);
            WaitState {
                instance: None,
                state,
                start_ms,
                duration_ms: (during.end * 1_000).min(stall_ms.end) - start_ms,
                description,
            }
        };
        periods_of(states).into_iter().map(wait_state).collect()
    }

    /// An upper bound for the share of the load in which a client waited for a response, other than
    /// that to a long poll.
    pub(crate) fn waited_per_second(&self, client: &str) -> Option<f64> {
        let requests = self
            .best_series(client)
            .into_iter()
            .filter(|(key, _)| key.reporter == Reporter::Wire);
        let requests = requests
            .filter(|(key, _)| matches!(key.what, What::Responses(api) if !is_long_poll(api)));
        let samples =
            Vec::from_iter(requests.flat_map(|(_, series)| series.within(&(0..i64::MAX))));
        let seconds = (0..=samples.iter().map(|sample| sample.second).max()?)
            .filter(|second| self.is_complete(*second))
            .count();
        let waited_us: u64 = samples
            .iter()
            .map(|sample| sample.count.max(1).saturating_mul(sample.max_us))
            .sum();
        Some(waited_us as f64 / SECOND_US as f64 / seconds.max(1) as f64)
    }
}

/// For a time without errors and late responses.
fn quiet_text(
    client: &str,
    client_series: &[(&Key, &Series)],
    state: State,
    during: &Range<i64>,
    is_running: bool,
) -> String {
    let requests = || {
        client_series.iter().filter_map(|(key, series)| {
            if let What::Responses(Some(api)) = key.what {
                Some((api, *series))
            } else {
                None
            }
        })
    };
    let sent: BTreeSet<_> = requests()
        .filter(|(_, series)| !series.within(during).is_empty())
        .map(|(api, _)| api_name(api))
        .collect_tree();
    let last = requests()
        .filter_map(|(api, series)| {
            Some((series.within(&(i64::MIN..during.start)).last()?.second, api))
        })
        .max();
    let process = if is_running {
        ", although its process was running"
    } else {
        ""
    };
    match (state, last) {
        (State::NotRunning, _) => format!("the process of `{client}` was down or paused"),
        (State::Unobserved, _) => {
            format!("`{client}` reported no error, and its requests were not observed")
        }
        _ if !sent.is_empty() => format!(
            "`{client}` sent only {} requests",
            listed(&Vec::from_iter(sent))
        ),
        (_, Some((second, api))) => format!(
            "`{client}` completed no request after {} at {second} s{process}",
            api_name(api)
        ),
        (_, None) => format!("`{client}` completed no request{process}"),
    }
}
