//! Divides each outage among the episodes, by the cause of each of its segments.

use std::collections::BTreeMap;

use super::{Attribution, BACKLOG_US, COMMIT_INTERVAL_US, IN_FLIGHT_US, OutageShare};
use crate::Analysis;
use crate::evidence::proof::IDLE_MIN_US;
use crate::incident::episodes::{self, Episode};
use crate::layers::path::OutageExplainer;
use crate::outage::{GroupBasis, OutageInterval, OutageIntervals, StepOutage};
use chaos_causes::{Cause, OutageSegment, Why};
use chaos_common::clock::SECOND_US;
use chaos_common::ordering::Order;
use chaos_recording::apps::{app_of_reader, owner_of};
use chaos_recording::step::StepRecord;
use chaos_recording::steps::Subject;

/// A step, or a broker's return to the cluster, can cause stalls for this long.
const SETTLES_US: i64 = 20 * SECOND_US;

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
