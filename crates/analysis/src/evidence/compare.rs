//! Compares a period with the healthy time before it. A series is compared in the same way whatever
//! it measures. Only the times of a change depend on its kind.

use std::collections::BTreeMap;
use std::ops::Range;

use super::describe::Difference;
use super::{
    BREAK_SECONDS, HEALTHY_SECONDS_MAX, Key, MEMBER_IDS_MAX, Reporter, Sample, Series, Signals,
    What, seconds_of,
};
use crate::explanation::model::{Change, ChangeKind};
use chaos_common::clock::SECOND_US;
use chaos_common::ordering::Order;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::evidence::WAITING_AFTER;
use chaos_recording::files::millis;

/// A change can begin this long before the period, and end this long after it.
const MARGIN_US: i64 = 3 * SECOND_US;

/// A second is unusual if its value exceeds this multiple of the healthy seconds' 75th percentile.
/// Unusual seconds are reported as a change if they are also this many times as frequent as in
/// healthy time.
const FACTOR: u64 = 4;

/// Lower values are never unusual: a round trip, requests in a second, and the CPU time in a
/// second.
pub(super) const SLOW_MIN_US: u64 = 250_000;
const REPEATED_MIN: u64 = 5;
const CPU_MIN_US: u64 = 500_000;

/// By default, a leader holds a Fetch request for this long while it has no new records.
pub(super) const FETCH_WAIT_US: u64 = 500_000;

/// With fewer healthy seconds, or fewer requests in them, no rate is known.
const HEALTHY_MIN: usize = 3;

/// A client connects and joins its group in its first seconds.
const START_UP_SECONDS: i64 = 3;

/// A problem outside any incident is reported if it occurs in this many seconds, close together.
const LASTING_SECONDS: usize = 3;

const CHANGES_MAX: usize = 10;
/// A summary shows this many changes.
const SHOWN: usize = 3;

/// A period, and the seconds that it is compared with.
#[derive(Clone, Debug)]
pub(crate) struct Comparison<'a> {
    signals: &'a Signals,
    during_us: Range<i64>,
    /// The period with `MARGIN_US` on each side.
    pub(crate) around_us: Range<i64>,
    /// The time of the load, until the clients began to stop.
    load_us: Range<i64>,
    /// The healthy seconds before the period, in order.
    healthy: Vec<i64>,
    /// The period lasted until the end of the load, so its end matches nothing in particular.
    is_open: bool,
}

impl Signals {
    /// `load_us` is the time of the whole load, and `unhealthy` has the periods in it with a fault
    /// or a stall.
    pub(crate) fn compare(
        &self,
        during_us: Range<i64>,
        load_us: &Range<i64>,
        unhealthy: &[Range<i64>],
    ) -> Comparison<'_> {
        let end_us = self
            .closing_us
            .map_or(load_us.end, |closing_us| {
                closing_us.div_euclid(SECOND_US) * SECOND_US
            })
            .max(during_us.start + 1);
        let during_us = during_us.start..during_us.end.min(end_us);
        let around_us = during_us.start - MARGIN_US..(during_us.end + MARGIN_US).min(end_us);
        let is_healthy = |second: &i64| {
            let from_us = second * SECOND_US;
            let until_us = (second + 1) * SECOND_US;
            self.is_complete(*second)
                && !unhealthy
                    .iter()
                    .any(|period| period.start < until_us && from_us < period.end + MARGIN_US)
        };
        let earlier = load_us.start.div_euclid(SECOND_US)..around_us.start.div_euclid(SECOND_US);
        let mut healthy =
            Vec::from_iter(earlier.rev().filter(is_healthy).take(HEALTHY_SECONDS_MAX));
        healthy.reverse();
        Comparison {
            signals: self,
            is_open: during_us.end >= end_us,
            during_us,
            around_us,
            load_us: load_us.start..end_us,
            healthy,
        }
    }

    /// The times in which a client kept having a problem. A warning, or an error that a retry can
    /// cure, is routine if the warm-up had it too.
    pub(crate) fn lasting_problems(&self, client: &str) -> Vec<Range<i64>> {
        let mut problems = Vec::new();
        for (key, series) in self
            .best_series(client)
            .into_iter()
            .filter(|(key, _)| key.reporter >= Reporter::Client)
        {
            let may_be_routine = match key.what {
                What::Error(code, api) if ErrorCode(code).is_routine(api) => continue,
                What::Error(code, _) => ErrorCode(code).is_retriable(),
                What::Logged(_) => true,
                _ if key.what.is_problem() => false,
                _ => continue,
            };
            if may_be_routine && series.samples.first().is_some_and(|first| first.second < 0) {
                continue;
            }
            let runs = series
                .samples
                .chunk_by(|sample, next| next.second - sample.second <= 2 * BREAK_SECONDS);
            let lasting = runs.filter(|run| run.len() >= LASTING_SECONDS);
            problems.extend(
                lasting.map(|run| {
                    run[0].second * SECOND_US..(run[run.len() - 1].second + 1) * SECOND_US
                }),
            );
        }
        problems
    }
}

/// The 75th percentile.
fn usual(values: impl Iterator<Item = u64>) -> Option<u64> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values.get(values.len().checked_sub(1)? * 3 / 4).copied()
}

impl Comparison<'_> {
    /// What changed on the nodes and in their logs, and in the configuration.
    pub(crate) fn node_changes(&self) -> Vec<Change> {
        let found = self
            .signals
            .nodes
            .iter()
            .filter_map(|(key, series)| self.series_difference(key, series, &self.healthy));
        let around_ms = millis(self.around_us.start)..millis(self.around_us.end);
        let moments = self
            .signals
            .moments
            .iter()
            .filter(|change| around_ms.contains(&change.start_ms))
            .cloned();
        self.described(None, found.collect())
            .into_iter()
            .chain(moments)
            .collect()
    }

    pub(crate) fn client_changes(&self, client: &str) -> Vec<Change> {
        let client_series = self.signals.best_series(client);
        let requests = || {
            client_series.iter().filter_map(|(key, series)| {
                if let What::Responses(api) = key.what {
                    Some((api, *key, *series))
                } else {
                    None
                }
            })
        };
        // The requests of a client's start-up are not typical, so those seconds do not count as
        // healthy.
        let started = requests()
            .filter_map(|(.., series)| series.samples.first())
            .map(|first| first.second + START_UP_SECONDS)
            .min();
        let healthy = &self.healthy[self
            .healthy
            .partition_point(|second| Some(*second) < started)..];
        let mut found = Vec::new();
        for (key, series) in &client_series {
            // A program prints the warnings of its start-up again whenever it starts.
            found.extend(self.series_difference(
                key,
                series,
                if matches!(key.what, What::Logged(_)) {
                    &self.healthy
                } else {
                    healthy
                },
            ));
        }
        let mut by_api: BTreeMap<Option<i16>, Series> = BTreeMap::new();
        for (api, _, series) in requests() {
            by_api
                .entry(api)
                .or_default()
                .samples
                .extend(series.samples.iter().filter(|sample| sample.count > 0));
        }
        for (api, mut total) in by_api {
            total.samples.order_by_key(|sample| sample.second);
            total.samples.dedup_by(|next, sample| {
                let is_same_second = next.second == sample.second;
                if is_same_second {
                    sample.count += next.count;
                }
                is_same_second
            });
            let series_by_node = || requests().filter(move |(request_api, ..)| *request_api == api);
            let whole = Key {
                what: What::Responses(api),
                node: None,
                reporter: Reporter::Client,
                is_injected: false,
            };
            if let Some(mut repeated) = self.repeated(&whole, &total, healthy) {
                let seconds = seconds_of(&repeated.during_us);
                let sum = |series: &Series| {
                    series
                        .within(&seconds)
                        .iter()
                        .map(|sample| sample.count)
                        .sum::<u64>()
                };
                let main =
                    series_by_node().filter(|(.., series)| FACTOR * sum(series) >= sum(&total));
                repeated.nodes = main.filter_map(|(_, key, _)| key.node).collect();
                found.push(repeated);
            }
            match self.stopped(&whole, &total, healthy) {
                Some(stopped) => found.push(stopped),
                None => found.extend(
                    series_by_node()
                        .filter_map(|(_, key, series)| self.stopped(key, series, healthy)),
                ),
            }
        }
        self.described(Some(client), found)
    }

    fn series_difference(&self, key: &Key, series: &Series, healthy: &[i64]) -> Option<Difference> {
        let before = || {
            healthy
                .iter()
                .map(|second| series.at(*second).copied().unwrap_or_default())
        };
        match key.what {
            What::Responses(_) | What::Delivered => {
                let usual_us = usual(before().map(|sample| sample.max_us).filter(|us| *us > 0));
                let limit_us = usual_us.map_or(WAITING_AFTER.as_micros() as u64, |us| {
                    (FACTOR * us).max(SLOW_MIN_US)
                });
                // librdkafka reports one round trip for all APIs, Fetch included.
                let may_poll = matches!(
                    key.what, What::Responses(api) if api.is_none() || super::client::is_fetch(api)
                );
                let limit_us = if may_poll {
                    limit_us.max(FETCH_WAIT_US + SLOW_MIN_US)
                } else {
                    limit_us
                };
                let found = self.unusual(
                    super::describe::kind(&key.what),
                    key,
                    series,
                    healthy,
                    &|sample| u64::from(sample.max_us > limit_us),
                )?;
                Some(Difference {
                    usual: usual_us,
                    ..found
                })
            }
            // The series of responses has these waits too.
            What::Unanswered { .. } => None,
            What::Cpu => {
                let usual_us = usual(
                    before()
                        .filter(|sample| sample.count > 0)
                        .map(|sample| sample.max_us),
                )?;
                let limit_us = (FACTOR * usual_us).max(CPU_MIN_US);
                let found = self.unusual(ChangeKind::Cpu, key, series, healthy, &|sample| {
                    u64::from(sample.max_us > limit_us)
                })?;
                if found.seconds > 1 {
                    Some(Difference {
                        usual: Some(usual_us),
                        ..found
                    })
                } else {
                    None
                }
            }
            _ => {
                let limit = FACTOR * usual(before().map(|sample| sample.count)).unwrap_or(0);
                let weight = |sample: &Sample| {
                    if sample.count > limit {
                        sample.count
                    } else {
                        0
                    }
                };
                let found = self.unusual(
                    super::describe::kind(&key.what),
                    key,
                    series,
                    healthy,
                    &weight,
                )?;
                // The probe can catch any follower just before its next fetch.
                (key.what != What::Behind || found.seconds > 1).then_some(found)
            }
        }
    }

    fn repeated(&self, key: &Key, series: &Series, healthy: &[i64]) -> Option<Difference> {
        if healthy.len() < HEALTHY_MIN {
            return None;
        }
        let before = usual(
            healthy
                .iter()
                .map(|second| series.at(*second).map_or(0, |sample| sample.count)),
        )?;
        let limit = (FACTOR * before).max(REPEATED_MIN);
        let found = self.unusual(ChangeKind::Repeated, key, series, healthy, &|sample| {
            u64::from(sample.count > limit)
        })?;
        if found.seconds > 1 {
            Some(Difference {
                usual: Some(before),
                ..found
            })
        } else {
            None
        }
    }

    /// The change of a series around the period, unless the `healthy` seconds have a similar rate.
    /// `weight` says how much a sample counts, such as 1 for a slow second or the number of its
    /// errors, and 0 for a normal one.
    fn unusual(
        &self,
        kind: ChangeKind,
        key: &Key,
        series: &Series,
        healthy: &[i64],
        weight: &dyn Fn(&Sample) -> u64,
    ) -> Option<Difference> {
        let samples = Vec::from_iter(
            series
                .within(&seconds_of(&self.around_us))
                .iter()
                .filter(|sample| weight(sample) > 0),
        );
        let within = samples.first()?.second..samples.last()?.second + 1;
        let healthy_weight: u64 = healthy
            .iter()
            .filter_map(|second| series.at(*second))
            .map(weight)
            .sum();
        let period_weight: u64 = samples.iter().map(|sample| weight(sample)).sum();
        let period_seconds = seconds_of(&self.during_us).count().max(1) as u64;
        // period_weight / period_seconds <= FACTOR * healthy_weight / healthy.len(), in integers.
        let is_usual = healthy_weight > 0
            && period_weight.saturating_mul(healthy.len() as u64)
                <= healthy_weight.saturating_mul(FACTOR * period_seconds);
        // While no record arrives, no second has a latency. A long stall then has few samples, and
        // only their size shows it.
        let longest_before_us = healthy
            .iter()
            .filter_map(|second| series.at(*second))
            .map(|sample| sample.max_us)
            .max()
            .unwrap_or(0);
        let is_far_later = kind == ChangeKind::Late
            && samples
                .iter()
                .any(|sample| sample.max_us / FACTOR > longest_before_us);
        if is_usual && !is_far_later {
            return None;
        }
        let seconds = self.extended(
            within,
            if healthy_weight == 0 {
                BREAK_SECONDS
            } else {
                1
            },
            &|second| series.at(second).is_some_and(|sample| weight(sample) > 0),
        );
        let samples = Vec::from_iter(
            series
                .within(&seconds)
                .iter()
                .copied()
                .filter(|sample| weight(sample) > 0),
        );
        let first = samples.first()?;
        let texts = if key.what.is_membership() {
            samples
                .iter()
                .filter_map(|sample| series.texts.get(&sample.second))
                .flatten()
                .take(MEMBER_IDS_MAX)
                .cloned()
                .collect()
        } else {
            vec![series.text_at(first.second).to_owned()]
        };
        let time_us = self.time_of_change(kind, &samples)?;
        if time_us.start > self.during_us.end {
            return None;
        }
        Some(Difference {
            texts,
            ..Difference::from_samples(kind, key, time_us, &samples)
        })
    }

    /// When the change that these samples show began and ended, within the load.
    fn time_of_change(&self, kind: ChangeKind, samples: &[Sample]) -> Option<Range<i64>> {
        let first = samples.first()?;
        let last = samples.last()?;
        // Stored samples can have any value, which must not overflow a time.
        let longest_us = |sample: &Sample| sample.max_us.min(i32::MAX as u64).cast_signed();
        let began_us = |sample: &Sample| match kind {
            // A wait ended in the second that reports it, so a long one began earlier.
            ChangeKind::Slowed | ChangeKind::Late => {
                sample.second * SECOND_US - (longest_us(sample) - SECOND_US).max(0)
            }
            _ => sample.second * SECOND_US,
        };
        let from_us = samples.iter().map(began_us).min()?.max(self.load_us.start);
        let until_us = if kind == ChangeKind::Throttled {
            // A throttle lasts beyond the second that reports it.
            (last.second + 1) * SECOND_US + longest_us(last)
        } else if first.second == last.second && from_us == first.second * SECOND_US {
            // A single sample is reported as a moment.
            from_us
        } else {
            (last.second + 1) * SECOND_US
        };
        Some(from_us..until_us.min(self.load_us.end).max(from_us))
    }

    /// Adds the seconds in which a condition also holds, as long as they are at most `step` apart:
    /// a change can reach beyond the margins.
    fn extended(
        &self,
        mut seconds: Range<i64>,
        step: i64,
        holds: &dyn Fn(i64) -> bool,
    ) -> Range<i64> {
        let load = seconds_of(&self.load_us).start..self.load_us.end.div_euclid(SECOND_US);
        let is_alike = |second: &i64| {
            load.contains(second) && self.signals.is_complete(*second) && holds(*second)
        };
        while let Some(earlier) = (seconds.start - step..seconds.start).find(is_alike) {
            seconds.start = earlier;
        }
        while let Some(later) = (seconds.end..seconds.end + step).rfind(is_alike) {
            seconds.end = later + 1;
        }
        seconds
    }

    /// The longest time in the period without a response, if it is more than twice as long as any
    /// in healthy time.
    fn stopped(&self, key: &Key, series: &Series, healthy: &[i64]) -> Option<Difference> {
        let has_response = |second: &i64| series.at(*second).is_some_and(|sample| sample.count > 0);
        let seconds = seconds_of(&self.around_us);
        let is_regular =
            healthy.iter().filter(|second| has_response(second)).count() >= HEALTHY_MIN;
        if !is_regular
            || !seconds
                .clone()
                .all(|second| self.signals.is_complete(second))
        {
            return None;
        }
        let usual = healthy.split(has_response).map(<[i64]>::len).max()? + 1;
        // The load can end within the last second.
        let whole =
            Vec::from_iter(seconds.filter(|second| (second + 1) * SECOND_US <= self.around_us.end));
        let overlaps = |gap: &&[i64]| {
            gap.iter()
                .any(|second| seconds_of(&self.during_us).contains(second))
        };
        let gap = whole
            .split(has_response)
            .filter(overlaps)
            .max_by_key(|gap| gap.len())
            .filter(|gap| gap.len() >= 2 * usual)?;
        let gap = self.extended(gap[0]..gap[gap.len() - 1] + 1, 1, &|second| {
            !has_response(&second)
        });
        let during_us = gap.start * SECOND_US..gap.end * SECOND_US;
        Some(Difference {
            seconds: gap.count(),
            ..Difference::from_samples(ChangeKind::Stopped, key, during_us, &[])
        })
    }

    /// The same observation on several nodes becomes one change, and so do the APIs that stopped
    /// together.
    fn described(&self, client: Option<&str>, mut differences: Vec<Difference>) -> Vec<Change> {
        differences.order_by_key(|difference| {
            (
                difference.kind,
                difference.what.clone(),
                std::cmp::Reverse(difference.max_us),
            )
        });
        // The followers of a slow leader are behind too, but less often than it is itself.
        let most = differences
            .iter()
            .filter(|difference| difference.what == What::Behind)
            .map(|difference| difference.seconds)
            .max()
            .unwrap_or(0);
        differences
            .retain(|difference| difference.what != What::Behind || difference.seconds == most);
        let mut groups: Vec<Vec<Difference>> = Vec::new();
        for difference in differences {
            let is_together = |group: &&mut Vec<Difference>| {
                let first = &group[0];
                let is_near = |left_us: i64, right_us: i64| {
                    left_us.abs_diff(right_us) <= self.tolerance_us().unsigned_abs()
                };
                let is_same_time = is_near(first.during_us.start, difference.during_us.start)
                    && is_near(first.during_us.end, difference.during_us.end);
                let is_alike = match difference.kind {
                    ChangeKind::Stopped => is_same_time && first.nodes == difference.nodes,
                    ChangeKind::Slowed | ChangeKind::Cpu => {
                        first.what == difference.what && 2 * difference.max_us > first.max_us
                    }
                    ChangeKind::BufferFull => false,
                    _ => {
                        first.what == difference.what && first.is_injected == difference.is_injected
                    }
                };
                first.kind == difference.kind && is_alike
            };
            match groups.iter_mut().find(is_together) {
                Some(group) => group.push(difference),
                None => groups.push(vec![difference]),
            }
        }
        groups
            .iter()
            .map(|group| super::describe::change(client, group))
            .collect()
    }

    /// Two times match if they are this close.
    fn tolerance_us(&self) -> i64 {
        (2 * SECOND_US).max((self.during_us.end - self.during_us.start) / 5)
    }

    /// The changes that begin and end with the period come first, then those that begin with it,
    /// and then those that end with it. Among equals, each kind of change gets a place before any
    /// gets a second one.
    pub(crate) fn ranked(&self, mut changes: Vec<Change>) -> Vec<Change> {
        // A cause can be in force long before a client stalls, so the time beyond the margins does
        // not count.
        let off_us = |ms: i64, us: i64| {
            ((ms * 1_000)
                .min(self.around_us.end)
                .max(self.around_us.start)
                - us)
                .abs()
        };
        let distance_us = |change: &Change| {
            off_us(change.start_ms, self.during_us.start)
                + off_us(change.end_ms, self.during_us.end)
        };
        // A lower class is a closer match with the period.
        let class = |change: &Change| {
            let begins = off_us(change.start_ms, self.during_us.start) <= self.tolerance_us();
            let ends = off_us(change.end_ms, self.during_us.end) <= self.tolerance_us();
            let is_moment = change.end_ms - change.start_ms < 1_000;
            let class = match (begins, ends) {
                (true, true) => 0,
                (true, false) => u8::from(!is_moment),
                (false, true) if !(self.is_open && is_moment) => 2,
                (false, _) => 3,
            };
            // Stopped requests and late records only restate the stall, so they rank one class
            // lower.
            class
                + u8::from(matches!(
                    change.kind,
                    ChangeKind::Stopped | ChangeKind::Late
                ))
        };
        changes.order_by_key(|change| (class(change), distance_us(change)));
        let mut places: BTreeMap<(ChangeKind, bool), u8> = BTreeMap::new();
        let mut placed = Vec::new();
        for change in changes {
            let place = places
                .entry((change.kind, change.client.is_some()))
                .or_default();
            placed.push((
                (
                    class(&change).saturating_add(*place),
                    *place,
                    change.kind,
                    change.client.is_none(),
                ),
                change,
            ));
            *place = place.saturating_add(1);
        }
        placed.order_by_key(|(place, _)| *place);
        // A client's first error is worth a place in the summary, even if routine changes match the
        // stall more closely.
        if let Some(at) = placed
            .iter()
            .position(|(_, change)| change.kind <= ChangeKind::BufferFull)
            .filter(|at| *at >= SHOWN)
        {
            placed[SHOWN - 1..=at].rotate_right(1);
        }
        placed
            .into_iter()
            .map(|(_, change)| change)
            .take(CHANGES_MAX)
            .collect()
    }
}
