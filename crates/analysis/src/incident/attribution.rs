//! Assigns each part of each outage to the episode during which it happened. That is no claim that
//! the episode caused it.
//!
//! A part belongs to the fault that was active on its origin node. Otherwise it continues the
//! previous part, or belongs to the latest episode from which the cluster had not yet settled. Any
//! other part belongs to no step.

use std::collections::BTreeMap;
use std::ops::Range;

use super::episodes::{self, Episode};
use super::outage::WholeOutages;
use crate::Analysis;
use crate::evidence::proof::IDLE_MIN_US;
use crate::layers::path::OutageExplainer;
use crate::outage::{GroupBasis, OutageInterval, OutageIntervals, StepOutage};
use crate::window::StepWindow;
use chaos_causes::Cause;
use chaos_causes::{Origin, OutageSegment, Why};
use chaos_common::clock::SECOND_US;
use chaos_common::ordering::Order;
use chaos_recording::apps::{app_of_reader, owner_of};
use chaos_recording::files::millis;
use chaos_recording::step::StepRecord;
use chaos_recording::steps::Subject;

/// A step, or a broker's return to the cluster, can cause stalls for this long.
const SETTLES_US: i64 = 20 * SECOND_US;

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
    pub(crate) fn new(analysis: &Analysis) -> Self {
        let Analysis {
            intervals, steps, ..
        } = analysis;
        let basis: Vec<GroupBasis> = intervals
            .groups
            .iter()
            .map(|(_, name)| analysis.basis(name))
            .collect();
        let outages = intervals.outages(&basis, analysis.end_us());
        let explainer = &OutageExplainer::new(analysis, &outages);
        let windows = crate::window::step_windows(steps);
        let episodes = episodes::from_steps(steps, &windows);
        let settled_us = |episode: &Episode| match episode.end_us {
            Some(end_us) => end_us + SETTLES_US,
            None if episode.is_degradation() => i64::MAX,
            None => episode.start_us() + SETTLES_US,
        };
        let unsettled_until_us = episodes.iter().map(settled_us).collect();
        let recovered_us = episodes.iter().map(|episode| episode.end_us).collect();
        let mut attribution = Self {
            windows,
            basis,
            outages: Vec::new(),
            step_outages: Vec::new(),
            episodes,
            shares: Vec::new(),
            shares_by_outage: BTreeMap::new(),
            unsettled_until_us,
            recovered_us,
        };
        for outage in &outages {
            let interval = &intervals.intervals[*outage];
            let mut shares = attribution.divide(*outage, intervals, explainer);
            // An application's outage begins with its last success, and so with its ordinary wait
            // for the next record or commit.
            if let [first, second, ..] = &mut shares[..]
                && explainer.is_application(interval)
                && first.episode.is_none()
                && first.for_us() < IDLE_MIN_US
            {
                first.episode = second.episode;
            }
            if app_of_reader(intervals.groups.name(interval.pair.group)).is_some() {
                attribution.move_to_fault_after_last_commit(&mut shares);
            }
            let shares =
                merge_short_shares(shares, attribution.basis[interval.pair.group].threshold_us);
            // The time to a producer's first acknowledgement in the warm-up has metrics of its own.
            let is_start_up = interval.last_ok_us.is_none()
                && interval.first_ok_us.is_some()
                && interval.first_due_us < 0;
            if !is_start_up || shares.iter().any(|share| share.episode.is_some()) {
                attribution.record(interval, &shares);
            }
        }
        Self {
            outages,
            ..attribution
        }
    }

    fn divide(
        &self,
        interval: usize,
        intervals: &OutageIntervals,
        explainer: &OutageExplainer<'_>,
    ) -> Vec<OutageShare> {
        let outage = &intervals.intervals[interval];
        let group = intervals.groups.name(outage.pair.group);
        let mut shares: Vec<OutageShare> = Vec::new();
        for segment in explainer.explain(outage) {
            let OutageSegment {
                from_us, until_us, ..
            } = *segment;
            let episode = self
                .fault_behind(&segment, group)
                .or_else(|| self.step_on_app(&segment, group, &shares))
                .or_else(|| self.earlier_episode(&segment, &shares, outage, group, explainer));
            shares.push(OutageShare {
                interval,
                episode,
                from_us,
                until_us,
            });
            if segment.reason.cause == Cause::Unknown {
                // Without evidence, each further fault takes over from its start.
                let is_within = |episode: &Episode| {
                    (from_us + 1..until_us).contains(&episode.start_us()) && episode.is_fault()
                };
                for (at, fault) in self
                    .episodes
                    .iter()
                    .enumerate()
                    .filter(|(_, episode)| is_within(episode))
                {
                    let before = shares.len() - 1;
                    shares[before].until_us = fault.start_us();
                    shares.push(OutageShare {
                        interval,
                        episode: Some(at),
                        from_us: fault.start_us(),
                        until_us,
                    });
                }
            }
        }
        joined(shares)
    }

    /// The episode for a segment that no fault or step explains directly: that of the previous
    /// share if it can still be the cause, or else the latest one whose effects can still last.
    /// `earlier` are the outage's shares before the segment.
    fn earlier_episode(
        &self,
        segment: &OutageSegment,
        earlier: &[OutageShare],
        outage: &OutageInterval,
        group: &str,
        explainer: &OutageExplainer<'_>,
    ) -> Option<usize> {
        let origin = segment.origin;
        let is_client_behaviour = segment.reason.is_blank()
            || matches!(
                segment.reason.why,
                Why::Loop(_)
                    | Why::Repeats(..)
                    | Why::InTransaction
                    | Why::FormerCoordinator
                    | Why::OldAddress
            );
        let continues = is_client_behaviour || segment.reason.cause == Cause::Rebalance;

        if let Some(previous) = earlier.last().and_then(|share| share.episode)
            && (continues || self.can_cause(previous, origin))
        {
            // A slow link explains its own delay, but not the effects of a later change to the
            // application's topic.
            let is_on_topic = |first: &StepRecord| {
                first.subject.topic().is_some()
                    && explainer.targets(&first.subject, outage) == Some(true)
            };
            if self.episodes[previous]
                .first
                .subject
                .linked_clients()
                .is_some()
                && let Some(on_topic) = self.latest(segment, is_on_topic)
            {
                return Some(on_topic.max(previous));
            }
            return Some(previous);
        }

        let on_app = self.latest(segment, |first| {
            is_client_behaviour
                && first
                    .subject
                    .members()
                    .is_some_and(|(name, _)| name == owner_of(group))
        });
        self.unsettled_among(origin, &|subject| {
            explainer.targets(subject, outage) != Some(false)
        })
        .max(on_app)
    }

    /// A reader's outage counts from its last commit, so it can begin just before its fault, while
    /// an earlier episode is still settling. That episode does not keep the outage if it was over
    /// by then.
    fn move_to_fault_after_last_commit(&self, shares: &mut [OutageShare]) {
        let (Some(first), Some(last)) = (shares.first(), shares.last()) else {
            return;
        };
        let from_us = first.from_us;
        let before_next_commit =
            from_us..(from_us + COMMIT_INTERVAL_US).min(last.until_us - SECOND_US);
        let is_next_fault = |episode: &Episode| {
            episode.is_fault() && before_next_commit.contains(&episode.start_us())
        };
        let Some(fault) = self.episodes.iter().position(is_next_fault) else {
            return;
        };
        for share in shares {
            let end_us = share
                .episode
                .and_then(|episode| self.episodes[episode].end_us);
            if end_us.is_some_and(|end_us| end_us < from_us) {
                share.episode = Some(fault);
            }
        }
    }

    /// The fault on the segment's node: the latest one in force at its start, or else the first one
    /// during it.
    fn fault_behind(&self, segment: &OutageSegment, group: &str) -> Option<usize> {
        let node = segment.origin.node?;
        let cause = segment.reason.cause;
        let can_be_link = matches!(
            cause,
            Cause::UnreachableLeader
                | Cause::SlowBroker
                | Cause::StaleClientMetadata
                | Cause::UnansweredRequest
                | Cause::BufferFull
                | Cause::Unknown
        );
        let mut faults = self.episodes.iter().enumerate().filter(|(_, episode)| {
            let is_active = episode.start_us() < segment.until_us
                && episode
                    .end_us
                    .is_none_or(|end_us| end_us >= segment.origin.time_us);
            let reaches = || {
                episode.first.subject.linked_clients().is_none_or(|only| {
                    can_be_link && only.is_none_or(|only| only == owner_of(group))
                })
            };
            is_active && episode.nodes.contains(&node) && episode.is_fault() && reaches()
        });
        let earlier = faults
            .clone()
            .rfind(|(_, episode)| episode.start_us() <= segment.from_us + IN_FLIGHT_US);
        match earlier {
            Some((at, _)) => Some(at),
            // `divide` splits a segment without evidence at each later fault.
            None if cause == Cause::Unknown => None,
            None => faults.next().map(|(at, _)| at),
        }
    }

    /// The latest step that acted on the application itself, if the segment is of the kind that
    /// such a step causes. `earlier` are the outage's shares before the segment.
    fn step_on_app(
        &self,
        segment: &OutageSegment,
        group: &str,
        earlier: &[OutageShare],
    ) -> Option<usize> {
        let app = owner_of(group);
        match segment.reason.cause {
            Cause::ProtocolFault => self.latest(segment, |first| {
                matches!(
                    &first.subject,
                    Subject::Protocol { group } if group.as_ref().is_none_or(|only| only == app)
                )
            }),
            Cause::Rebalance | Cause::MemberDown | Cause::MemberSessionTimeout => {
                let step = self.latest(segment, |first| {
                    first.subject.members().is_some_and(|(name, _)| name == app)
                })?;
                if earlier.iter().any(|share| share.episode == Some(step)) {
                    return Some(step);
                }
                // A fault of the cluster also makes members rejoin and sessions expire.
                Some(self.fault_since_recovery(step, segment).unwrap_or(step))
            }
            _ => None,
        }
    }

    /// The latest fault before the segment that began after the clients had recovered from
    /// `episode`.
    fn fault_since_recovery(&self, episode: usize, segment: &OutageSegment) -> Option<usize> {
        let recovered_us = self.recovered_us[episode]?;
        let since_recovery = recovered_us..=segment.from_us + IN_FLIGHT_US;
        self.episodes
            .iter()
            .rposition(|later| later.is_fault() && since_recovery.contains(&later.start_us()))
    }

    /// The latest matching episode that can still have effects at the segment's start.
    fn latest(
        &self,
        segment: &OutageSegment,
        predicate: impl Fn(&StepRecord) -> bool,
    ) -> Option<usize> {
        let is_recent = |at: usize| {
            segment.from_us <= self.unsettled_until_us[at]
                && self.episodes[at].start_us() <= segment.from_us + IN_FLIGHT_US
        };
        (0..self.episodes.len()).rfind(|at| is_recent(*at) && predicate(&self.episodes[*at].first))
    }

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

    /// An outage is listed at the first step of each episode with a share, and at the episode's
    /// later steps while it lasts.
    fn record(&mut self, interval: &OutageInterval, shares: &[OutageShare]) {
        let outage_us = shares.iter().map(OutageShare::for_us).sum();
        let mut step_outages: Vec<StepOutage> = Vec::new();
        for share in shares {
            let windows = share
                .episode
                .map_or(&[][..], |at| &self.episodes[at].windows);
            let first_step = StepOutage {
                window: windows.first().copied(),
                interval: share.interval,
                outage_us,
                share: Some((share.from_us, share.until_us)),
                began_before: share.from_us > interval.first_due_us,
            };
            let later = windows
                .iter()
                .skip(1)
                .filter(|at| self.windows[**at].overlaps(share.from_us, share.until_us));
            step_outages.push(first_step);
            step_outages.extend(later.map(|at| StepOutage {
                window: Some(*at),
                share: None,
                began_before: true,
                ..first_step
            }));
            if let Some(episode) = share.episode {
                self.unsettled_until_us[episode] =
                    self.unsettled_until_us[episode].max(share.until_us + BACKLOG_US);
                if let Some(recovered_us) = &mut self.recovered_us[episode] {
                    *recovered_us = share.until_us.max(*recovered_us);
                }
            }
        }
        step_outages.order_by_key(|step_outage| step_outage.window);
        step_outages.dedup_by_key(|step_outage| step_outage.window);
        self.step_outages.extend(step_outages);
        if let Some(first) = shares.first() {
            self.shares_by_outage.insert(
                first.interval,
                self.shares.len()..self.shares.len() + shares.len(),
            );
        }
        self.shares.extend(shares);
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

/// Joins consecutive shares of one episode.
fn joined(mut shares: Vec<OutageShare>) -> Vec<OutageShare> {
    shares.dedup_by(|next, share| {
        let is_same_episode = next.episode == share.episode;
        if is_same_episode {
            share.until_us = next.until_us;
        }
        is_same_episode
    });
    shares
}

/// A share too short to be an outage by itself goes to its longer neighbour.
fn merge_short_shares(mut shares: Vec<OutageShare>, threshold_us: i64) -> Vec<OutageShare> {
    loop {
        shares = joined(shares);
        let shortest = (0..shares.len())
            .min_by_key(|at| shares[*at].for_us())
            .filter(|at| shares[*at].for_us() <= threshold_us);
        let Some(at) = shortest else { return shares };
        let neighbours = [at.checked_sub(1), Some(at + 1)]
            .into_iter()
            .filter_map(|at| shares.get(at?));
        let Some(episode) = neighbours
            .max_by_key(|share| share.for_us())
            .map(|share| share.episode)
        else {
            return shares;
        };
        shares[at].episode = episode;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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
