//! Assigns each part of each outage to the episode during which it happened. That is no claim that
//! the episode caused it.
//!
//! A part belongs to the fault that was active on its origin node. Otherwise it continues the
//! previous part, or belongs to the latest episode from which the cluster had not yet settled. Any
//! other part belongs to no step.

mod divide;

use std::collections::BTreeMap;
use std::ops::Range;

use super::episodes::Episode;
use super::outage::WholeOutages;
use crate::outage::{GroupBasis, OutageIntervals, StepOutage};
use crate::window::StepWindow;
use chaos_causes::Origin;
use chaos_common::clock::SECOND_US;
use chaos_recording::apps::owner_of;
use chaos_recording::files::millis;
use chaos_recording::steps::Subject;

/// A stall that begins this soon after another one ended is its backlog.
pub(super) const BACKLOG_US: i64 = 5 * SECOND_US;

/// A record that was due this long before a step can be the first one that the step delays.
const IN_FLIGHT_US: i64 = SECOND_US / 2;

/// The usual interval of automatic commits, with a margin. A reader's outage can begin this long
/// before the fault that stops its commits.
const COMMIT_INTERVAL_US: i64 = 5 * SECOND_US + SECOND_US / 2;

#[derive(Clone, Copy, Debug)]
pub(crate) struct OutageShare {
    pub(super) interval: usize,
    /// `None`: no step explains it.
    pub(super) episode: Option<usize>,
    pub(super) from_us: i64,
    pub(super) until_us: i64,
}

impl OutageShare {
    pub(super) fn for_us(&self) -> i64 {
        self.until_us - self.from_us
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Attribution {
    pub(crate) windows: Vec<StepWindow>,
    pub(crate) basis: Vec<GroupBasis>,
    /// The indices of the intervals that are outages, in the order of their start.
    pub(crate) outages: Vec<usize>,
    pub(crate) step_outages: Vec<StepOutage>,
    pub(super) episodes: Vec<Episode>,
    /// The shares of one outage are consecutive.
    pub(super) shares: Vec<OutageShare>,
    /// The positions in `shares`, by the index of the interval.
    shares_by_outage: BTreeMap<usize, Range<usize>>,
    /// Until when each episode can explain a new stall.
    unsettled_until_us: Vec<i64>,
    /// When each episode and the outages that it has so far were over. `None`: its fault was never
    /// repaired.
    recovered_us: Vec<Option<i64>>,
}

impl Attribution {
    fn can_cause(&self, episode: usize, origin: Origin) -> bool {
        let Episode { first, nodes, .. } = &self.episodes[episode];
        first.subject.members().is_none()
            && (!origin.is_local || origin.node.is_some_and(|node| nodes.contains(&node)))
    }

    /// Of the episodes that could still have effects, the one with the most recent step.
    pub(super) fn unsettled(&self, origin: Origin) -> Option<usize> {
        self.unsettled_among(origin, &|_| true)
    }

    fn unsettled_among(
        &self,
        origin: Origin,
        is_candidate: &dyn Fn(&Subject) -> bool,
    ) -> Option<usize> {
        let last_step_us = |at: usize| {
            let requests = self.episodes[at]
                .windows
                .iter()
                .map(|window| self.windows[*window].requested_us);
            requests
                .filter(|requested_us| *requested_us <= origin.time_us + IN_FLIGHT_US)
                .max()
        };
        let candidates = (0..self.episodes.len()).filter(|at| {
            origin.time_us <= self.unsettled_until_us[*at] && self.can_cause(*at, origin)
        });
        candidates
            .filter(|at| is_candidate(&self.episodes[*at].first.subject))
            .filter_map(|at| Some((last_step_us(at)?, at)))
            .max()
            .map(|(_, at)| at)
    }

    /// The outages of `client` that began in the incident with these shares. `None` if that
    /// incident has the whole of each outage.
    pub(super) fn whole_outages(
        &self,
        intervals: &OutageIntervals,
        shares: &[OutageShare],
        client: &str,
    ) -> Option<WholeOutages> {
        let mut whole = WholeOutages::default();
        let mut is_any_split = false;
        for share in shares {
            let interval = &intervals.intervals[share.interval];
            if owner_of(intervals.groups.name(interval.pair.group)) != client {
                continue;
            }
            let parts = &self.shares[self.shares_by_outage[&share.interval].clone()];
            is_any_split |= parts.len() > 1;
            let began_us = beginning(parts)?.from_us;
            if share.from_us == began_us {
                whole.longest_ms = whole
                    .longest_ms
                    .max(millis(parts.iter().map(OutageShare::for_us).sum()));
                whole.is_open |= interval.first_ok_us.is_none();
            } else if share.from_us > began_us {
                whole.continues_earlier = true;
            }
        }
        is_any_split.then_some(whole)
    }
}

/// The share in which an outage began: the first that is too long for an ordinary wait, or else the
/// longest.
fn beginning(shares: &[OutageShare]) -> Option<&OutageShare> {
    let first_long = shares
        .iter()
        .find(|share| share.for_us() > COMMIT_INTERVAL_US);
    first_long.or_else(|| shares.iter().max_by_key(|share| share.for_us()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use chaos_recording::sample::Pair;
    use chaos_recording::sample::scenarios::{STEADY, cluster};

    /// The whole outages of two incidents, which begin with kills at 10 s and at `second_kill_ms`.
    /// One outage begins with the first.
    fn whole_outages(second_kill_ms: i64, until_ms: Option<i64>) -> Vec<Option<WholeOutages>> {
        let stream = cluster()
            .step(1, "kill", "2", 10_000)
            .step(2, "kill", "3", second_kill_ms)
            .gap(STEADY, 10_000, until_ms);
        let analysis = Analysis::of_sample(&stream.end(90_000));
        analysis
            .findings()
            .incidents
            .iter()
            .map(|incident| incident.outage_of("steady")?.whole_outages)
            .collect()
    }

    const CONTINUED: WholeOutages = WholeOutages {
        longest_ms: 0,
        is_open: false,
        continues_earlier: true,
    };

    #[test]
    fn an_outage_that_spans_two_faults_is_whole_under_the_first() {
        let whole = WholeOutages {
            longest_ms: 22_000,
            ..WholeOutages::default()
        };
        assert_eq!(
            whole_outages(20_000, Some(32_000)),
            [Some(whole), Some(CONTINUED)]
        );
    }

    #[test]
    fn a_hang_is_under_the_fault_that_began_it() {
        // The sample reports the open interval at 60 s, although its run lasts longer.
        let hang = WholeOutages {
            longest_ms: 50_000,
            is_open: true,
            continues_earlier: false,
        };
        assert_eq!(whole_outages(20_000, None), [Some(hang), Some(CONTINUED)]);
    }

    #[test]
    fn a_wait_of_less_than_a_commit_interval_does_not_begin_an_outage() {
        let whole = WholeOutages {
            longest_ms: 22_000,
            ..WholeOutages::default()
        };
        assert_eq!(
            whole_outages(13_000, Some(32_000)),
            [Some(WholeOutages::default()), Some(whole)]
        );
    }

    #[test]
    fn the_wait_since_a_readers_last_commit_belongs_to_the_fault_that_follows() {
        // The earlier step is over at 10.1 s, and the last commit is at 15 s.
        for (kill_ms, expected) in [
            (19_900, vec![(1, 15_000)]),
            (22_000, vec![(0, 7_000), (1, 8_000)]),
        ] {
            let stream = cluster()
                .step(1, "config", "orders", 10_000)
                .step(2, "kill", "2", kill_ms);
            let analysis = Analysis::of_sample(
                &stream
                    .gap(Pair("app/fetch", 0, 0), 15_000, Some(30_000))
                    .end(90_000),
            );
            let shares = analysis
                .attribution()
                .shares
                .iter()
                .map(|share| (share.episode.unwrap(), millis(share.for_us())));
            assert_eq!(Vec::from_iter(shares), expected);
        }
    }

    #[test]
    fn an_outage_within_one_incident_needs_no_second_figure() {
        assert_eq!(whole_outages(20_000, Some(18_000)), [None, None]);
    }
}
