//! What a client was doing in each second of a stall, from its own requests, errors and connections.

use std::collections::BTreeSet;
use std::ops::Range;

use super::client::{DELAY_MIN_US, RECONNECT_US, is_fetch, is_long_poll};
use super::compare::{FETCH_WAIT_US, SLOW_MIN_US};
use super::describe::{self, Found};
use super::{BREAK_SECONDS, Key, Reporter, Sample, Series, Signals, What, seconds_of};
use crate::analyze::explanation::model::{State, WaitState};
use crate::clock::SECOND_US;
use crate::digits::listed;
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::names::api_name;
use crate::ordering::CollectTree;
use crate::record::evidence::Stage;

/// The state that a sample shows, and the seconds that it covers.
fn shown(key: &Key, series: &Series, sample: &Sample, stall_second: i64) -> Option<(State, Range<i64>)> {
    let own = sample.second..sample.second + 1;
    match key.what {
        What::Failed(Stage::Timeout) => Some((State::WaitingForResponse, own)),
        What::Failed(Stage::Established) => Some((State::GettingErrors, own)),
        What::Failed(_) => Some((State::FailingToConnect, own)),
        What::Error(code, api) => (!ErrorCode(code).is_routine(api)).then_some((State::GettingErrors, own)),
        What::Unanswered { .. } => {
            let seconds = (sample.max_us / SECOND_US.unsigned_abs()).cast_signed();
            Some((State::WaitingForResponse, own.start - seconds..own.end))
        }
        What::Responses(api) | What::Throttled(api) => {
            // A leader holds a Fetch request for as long as the client has asked it to.
            let polled_us = || series.within(&(i64::MIN..stall_second)).iter().map(|sample| 2 * sample.max_us).max().unwrap_or(0);
            let is_late = sample.max_us >= DELAY_MIN_US
                && (!(api.is_none() || is_fetch(api)) || sample.max_us > polled_us().max(FETCH_WAIT_US + SLOW_MIN_US));
            let seconds = (sample.max_us / SECOND_US.unsigned_abs()).cast_signed();
            let covered = if matches!(key.what, What::Throttled(_)) { own.start..own.end + seconds } else { own.start - seconds..own.end };
            is_late.then_some((State::WaitingForResponse, covered))
        }
        _ => None,
    }
}

/// A sentence on these samples of a series.
fn described(client: &str, key: &Key, series: &Series, samples: &[Sample]) -> Option<String> {
    let texts = vec![series.text_at(samples.first()?.second).to_owned()];
    let found = Found { texts, ..Found::of(describe::kind(&key.what), key, 0..0, samples) };
    Some(describe::change(Some(client), &[found]).description)
}

impl Signals {
    /// Consecutive states that cover the stall. `down_us` has the periods without a running process, if those are known.
    pub(in crate::analyze) fn wait_states(&self, client: &str, stall_ms: &Range<i64>, down_us: Option<&[Range<i64>]>) -> Vec<WaitState> {
        let (all, seconds) = (self.of(client), seconds_of(&(stall_ms.start * 1_000..stall_ms.end * 1_000)));
        let reports_requests = all.iter().any(|(key, _)| matches!(key.what, What::Responses(Some(_))));
        let quiet = |second: i64| match down_us.unwrap_or_default().iter().any(|down| down.contains(&(second * SECOND_US + SECOND_US / 2)))
        {
            true => State::NotRunning,
            false if reports_requests && self.is_complete(second) => State::NotAsking,
            false => State::Unobserved,
        };
        let mut states = Vec::from_iter(seconds.clone().map(|second| (second, quiet(second))));
        let mut observed = Vec::new();
        for (at, (key, series)) in all.iter().enumerate() {
            for sample in series.within(&(seconds.start..seconds.end + BREAK_SECONDS)) {
                let Some((state, covered)) = shown(key, series, sample, seconds.start) else { continue };
                for second in covered.start.max(seconds.start)..covered.end.min(seconds.end) {
                    let (_, known) = &mut states[(second - seconds.start) as usize];
                    *known = state.max(*known);
                }
                observed.push((at, state, covered, *sample));
            }
        }
        let mut periods: Vec<(Range<i64>, State)> = Vec::new();
        for (second, state) in states {
            let backoff_max = if state == State::GettingErrors { RECONNECT_US / SECOND_US } else { BREAK_SECONDS };
            match &mut periods[..] {
                [.., (last, of)] if *of == state => last.end = second + 1,
                // The backoff between two attempts belongs to them.
                [.., (earlier, of), (pause, State::Unobserved | State::NotAsking)]
                    if *of == state && pause.end - pause.start < backoff_max =>
                {
                    earlier.end = second + 1;
                    periods.pop();
                }
                _ => periods.push((second..second + 1, state)),
            }
        }
        let wait_state = |(during, state): (Range<i64>, State)| {
            let own =
                observed.iter().filter(|(_, of, covered, _)| *of == state && covered.start < during.end && during.start < covered.end);
            let own = Vec::from_iter(own.map(|(at, _, _, sample)| (*at, *sample)));
            let weight = |same: &&[(usize, Sample)]| {
                (same.iter().map(|(_, sample)| sample.max_us).max(), same.iter().map(|(_, sample)| sample.count).sum::<u64>())
            };
            let main = own.chunk_by(|one, next| one.0 == next.0).max_by_key(weight);
            let says_who_ended = main.is_some_and(|same| matches!(all[same[0].0].0.what, What::Unanswered { .. }));
            let main = main.and_then(|same| {
                let (key, series) = all[same[0].0];
                described(client, key, series, &Vec::from_iter(same.iter().map(|(_, sample)| *sample)))
            });
            // The first and the last second of a stall also have its last and its next success.
            let inner = during.start.max(seconds.start + 1)..during.end.min(seconds.end - 1);
            let inner = if inner.is_empty() { &during } else { &inner };
            let mut description = main.unwrap_or_else(|| quiet_text(client, &all, state, inner, down_us.is_some()));
            // Who ended the requests that got no response.
            let ended = all.iter().filter(|(key, _)| matches!(key.what, What::Failed(Stage::Established | Stage::Timeout)));
            let mut ended =
                ended.filter_map(|(key, series)| described(client, key, series, series.within(&(during.start..during.end + 1))));
            if state == State::WaitingForResponse
                && !says_who_ended
                && let Some(text) = ended.find(|text| *text != description)
            {
                description += &format!("; {text}");
            }
            let start_ms = (during.start * 1_000).max(stall_ms.start);
            WaitState { instance: None, state, start_ms, duration_ms: (during.end * 1_000).min(stall_ms.end) - start_ms, description }
        };
        periods.into_iter().map(wait_state).collect()
    }

    /// An upper bound for the share of the load in which a client waited for a response, other than that to a long poll.
    pub(in crate::analyze) fn waited_per_second(&self, client: &str) -> Option<f64> {
        let requests = self.of(client).into_iter().filter(|(key, _)| key.reporter == Reporter::Wire);
        let requests = requests.filter(|(key, _)| matches!(key.what, What::Responses(api) if !is_long_poll(api)));
        let samples = Vec::from_iter(requests.flat_map(|(_, series)| series.within(&(0..i64::MAX))));
        let seconds = (0..=samples.iter().map(|sample| sample.second).max()?).filter(|second| self.is_complete(*second)).count();
        let waited_us: u64 = samples.iter().map(|sample| sample.count.max(1).saturating_mul(sample.max_us)).sum();
        Some(waited_us as f64 / SECOND_US as f64 / seconds.max(1) as f64)
    }
}

/// For a time without errors and late responses.
fn quiet_text(client: &str, all: &[(&Key, &Series)], state: State, during: &Range<i64>, is_running: bool) -> String {
    let requests =
        || all.iter().filter_map(|(key, series)| if let What::Responses(Some(api)) = key.what { Some((api, *series)) } else { None });
    let sent: BTreeSet<_> = requests().filter(|(_, series)| !series.within(during).is_empty()).map(|(api, _)| api_name(api)).collect_tree();
    let last = requests().filter_map(|(api, series)| Some((series.within(&(i64::MIN..during.start)).last()?.second, api))).max();
    let process = if is_running { ", although its process was running" } else { "" };
    match (state, last) {
        (State::NotRunning, _) => format!("the process of `{client}` was down or paused"),
        (State::Unobserved, _) => format!("`{client}` reported no error, and its requests were not observed"),
        _ if !sent.is_empty() => format!("`{client}` sent only {} requests", listed(&Vec::from_iter(sent))),
        (_, Some((second, api))) => format!("`{client}` completed no request after {} at {second} s{process}", api_name(api)),
        (_, None) => format!("`{client}` completed no request{process}"),
    }
}
