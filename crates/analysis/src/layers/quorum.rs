//! The KRaft quorum: the metadata log's high watermark, each node's fetch progress, and periods
//! without an active controller.

use std::collections::{BTreeMap, BTreeSet};

use super::index::Quota;
use super::log::KEPT_MAX;
use super::order::TimeBounds;
use chaos_common::ids::BrokerId;
use chaos_recording::event::{Event, TimedEvent};

/// Observations of the quorum, one per event. The events cover only records that were reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quorum {
    /// Each high watermark, and when it was observed.
    committed: Vec<(i64, TimeBounds)>,
    /// Each node's log end offsets, and when they were observed.
    fetched: BTreeMap<BrokerId, Vec<(i64, TimeBounds)>>,
    /// The active controller from each time on, or `None` if there was none.
    followed: Vec<(i64, Option<BrokerId>)>,
    voters: BTreeSet<BrokerId>,
    pub(crate) quota: Quota<KEPT_MAX>,
}

impl Quorum {
    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        let time_us = timed.time_us;
        if !self.quota.take() {
            return;
        }
        match &timed.event {
            Event::ControllerCommitted {
                high_watermark,
                not_before_us,
            } => {
                self.committed.push((
                    *high_watermark,
                    TimeBounds {
                        not_before_us: *not_before_us,
                        time_us,
                    },
                ));
            }
            Event::NodeFetched {
                node,
                log_end_offset,
                not_before_us,
                is_voter,
            } => {
                if *is_voter {
                    self.voters.insert(*node);
                }
                let bounds = TimeBounds {
                    not_before_us: *not_before_us,
                    time_us,
                };
                self.fetched
                    .entry(*node)
                    .or_default()
                    .push((*log_end_offset, bounds));
            }
            Event::ControllerFollowed { node, .. } => self.followed.push((time_us, *node)),
            _ => {}
        }
    }

    /// When the record at this offset was observed as committed. `written_us` is the earliest time
    /// at which it may have been written.
    pub(crate) fn committed(&self, offset: i64, written_us: i64) -> Option<TimeBounds> {
        first_past(&self.committed, offset, written_us)
    }

    /// When a node was observed to have that record.
    pub(crate) fn fetched(
        &self,
        node: BrokerId,
        offset: i64,
        written_us: i64,
    ) -> Option<TimeBounds> {
        first_past(self.fetched.get(&node)?, offset, written_us)
    }

    /// The nodes known to fetch the log at that time. One that joins the cluster later has nothing
    /// to follow yet.
    pub(crate) fn nodes(&self, time_us: i64) -> impl Iterator<Item = BrokerId> {
        let known = self.fetched.iter().filter(move |(_, offsets)| {
            offsets
                .first()
                .is_some_and(|(_, bounds)| bounds.time_us <= time_us)
        });
        known.map(|(node, _)| *node)
    }

    pub(crate) fn is_reported(&self, node: BrokerId) -> bool {
        self.fetched.contains_key(&node)
    }

    /// The periods within the given interval in which no controller reported itself as active.
    pub(crate) fn without_controller(&self, from_us: i64, until_us: i64) -> Vec<(i64, i64)> {
        let mut periods = Vec::new();
        let mut lost_us = None;
        // The extra entry closes a period that is still open at the end.
        for (time_us, node) in self
            .followed
            .iter()
            .copied()
            .chain([(until_us, Some(BrokerId(-1)))])
        {
            match (node, lost_us) {
                (None, None) => lost_us = Some(time_us),
                (Some(_), Some(since_us)) => {
                    let period = (from_us.max(since_us), until_us.min(time_us));
                    if period.0 < period.1 {
                        periods.push(period);
                    }
                    lost_us = None;
                }
                _ => {}
            }
        }
        periods
    }

    pub(crate) fn voters(&self) -> &BTreeSet<BrokerId> {
        &self.voters
    }

    pub(crate) fn active_before(&self, time_us: i64) -> Option<BrokerId> {
        self.followed
            .iter()
            .rev()
            .find_map(|(at_us, node)| if *at_us < time_us { *node } else { None })
    }

    /// When the active controller was lost, if there was none at the end.
    pub(crate) fn lost_since_us(&self) -> Option<i64> {
        let lost = self
            .followed
            .iter()
            .rev()
            .take_while(|(_, node)| node.is_none());
        lost.last().map(|(time_us, _)| *time_us)
    }
}

/// Offsets can decrease when a log is truncated after a failover, so use the first higher offset
/// observed after the record was written.
fn first_past(offsets: &[(i64, TimeBounds)], offset: i64, written_us: i64) -> Option<TimeBounds> {
    let since = offsets.partition_point(|(_, bounds)| bounds.time_us < written_us);
    offsets[since..]
        .iter()
        .find(|(end, _)| *end > offset)
        .map(|(_, bounds)| *bounds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    fn quorum(stream: &Sample) -> Quorum {
        let mut quorum = Quorum::default();
        for event in &stream.events {
            quorum.fold(event);
        }
        quorum
    }

    #[test]
    fn a_record_is_committed_or_fetched_once_a_higher_offset_is_observed() {
        let quorum = quorum(
            &Sample::new(&[])
                .committed(510, 1_000)
                .committed(512, 1_030)
                .fetched(2, 511, 1_010)
                .fetched(2, 515, 1_200),
        );
        let at = |bounds: Option<TimeBounds>| {
            bounds.map(|bounds| (bounds.not_before_us.unwrap() / 1000, bounds.time_us / 1000))
        };
        assert_eq!(at(quorum.committed(510, 0)), Some((990, 1_000)));
        assert_eq!(at(quorum.committed(511, 0)), Some((1_020, 1_030)));
        assert_eq!(at(quorum.committed(513, 0)), None);
        assert_eq!(
            at(quorum.fetched(BrokerId(2), 512, 0)),
            Some((1_190, 1_200))
        );
        assert_eq!(
            (
                at(quorum.fetched(BrokerId(3), 500, 0)),
                quorum.is_reported(BrokerId(2)),
                quorum.is_reported(BrokerId(3))
            ),
            (None, true, false)
        );
        assert_eq!(
            (
                quorum.nodes(1_009_999).count(),
                quorum.nodes(1_010_000).count()
            ),
            (0, 1)
        );
        // An offset observed before the record was written belongs to a log that has since been
        // truncated.
        assert_eq!(at(quorum.committed(510, 1_001_000)), Some((1_020, 1_030)));
    }

    #[test]
    fn periods_without_an_active_controller_are_clipped_to_the_interval() {
        let quorum = quorum(
            &Sample::new(&[])
                .followed(Some(1), 0)
                .followed(None, 2_000)
                .followed(None, 2_500)
                .followed(Some(3), 5_000)
                .followed(None, 9_000),
        );
        let periods = |from: i64, until: i64| {
            let found = quorum.without_controller(from * 1000, until * 1000);
            found
                .iter()
                .map(|(from, until)| (from / 1000, until / 1000))
                .collect::<Vec<_>>()
        };
        assert_eq!(periods(0, 12_000), [(2_000, 5_000), (9_000, 12_000)]);
        assert_eq!(periods(3_000, 4_000), [(3_000, 4_000)]);
        assert_eq!(periods(5_000, 9_000), []);
        assert_eq!(quorum.lost_since_us(), Some(9_000_000));
    }
}
