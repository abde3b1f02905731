//! Decides when a run must undo its faults at once: another node has failed, or the run has lost
//! its lease. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::lease::Lease;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::ClusterView;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A broker that closed one connection accepts the next sooner than this.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// A broker's metadata can lag for this long.
const STALE_MAX: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(super) enum Danger {
    #[display("broker {_0} stopped responding during a fault of this run")]
    Silent(BrokerId),
    #[display("broker {_0} left the cluster during a fault of this run")]
    Unlisted(BrokerId),
    #[display("controller {_0} stopped running during a fault of this run")]
    ControllerDown(BrokerId),
    #[display("the run's lease on changing the brokers was removed, as by `chaos clean` elsewhere")]
    LeaseLost,
}

/// What the nodes without a fault of the run have shown.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) began: Moment,
    /// Whether the run has a node down, or a broker property changed.
    pub(super) has_fault: bool,
    /// Each broker's metadata of the lease's topics. `None`: it did not respond.
    pub(super) views: BTreeMap<BrokerId, Option<ClusterView>>,
    /// The dedicated controllers whose containers were running earlier, and are not now.
    pub(super) stopped_controllers: BTreeSet<BrokerId>,
}

impl Poll {
    fn dangers(&self, lease: &Lease) -> Vec<Danger> {
        let views = || {
            self.views
                .iter()
                .filter_map(|(broker, view)| Some((*broker, view.as_ref()?)))
        };
        let of_broker = |(broker, view): (&BrokerId, &Option<ClusterView>)| {
            // A broker that is cut off from the controller still lists itself.
            let mut others = views().filter(|(other, _)| other != broker).peekable();
            let is_unlisted =
                others.peek().is_some() && others.all(|(_, view)| !view.lists(*broker));
            if view.is_none() {
                Some(Danger::Silent(*broker))
            } else {
                is_unlisted.then_some(Danger::Unlisted(*broker))
            }
        };
        let of_nodes = self.views.iter().filter_map(of_broker).chain(
            self.stopped_controllers
                .iter()
                .copied()
                .map(Danger::ControllerDown),
        );
        let is_lost = views().next().is_some() && views().all(|(_, view)| !lease.is_held_in(view));
        of_nodes
            .filter(|_| self.has_fault)
            .chain(is_lost.then_some(Danger::LeaseLost))
            .collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct FaultWatch {
    since: BTreeMap<Danger, Moment>,
}

impl FaultWatch {
    /// A danger counts from its second poll on, because a suspension of this process lets one poll
    /// time out.
    pub(super) fn observe(&mut self, poll: &Poll, lease: &Lease) -> Option<Danger> {
        let earlier = std::mem::take(&mut self.since);
        self.since.extend(
            poll.dangers(lease)
                .into_iter()
                .map(|danger| (danger, earlier.get(&danger).copied().unwrap_or(poll.began))),
        );
        let limit = |danger: &Danger| {
            if matches!(danger, Danger::Unlisted(_) | Danger::LeaseLost) {
                STALE_MAX
            } else {
                SILENCE_MAX
            }
        };
        self.since
            .iter()
            .find(|(danger, since)| poll.began.since(**since) >= limit(danger))
            .map(|(danger, _)| *danger)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::HostPort;
    use chaos_kafka::admin::{BrokerView, TopicView};

    fn lease() -> Lease {
        Lease::of_this_process("1a2b3c4d")
    }

    fn view(listed: &[i32], has_lease: bool) -> Option<ClusterView> {
        let broker = |id: &i32| BrokerView {
            id: BrokerId(*id),
            listener: HostPort::new("k", 1),
            rack: None,
            is_fenced: false,
        };
        let topics = Vec::from_iter(has_lease.then(|| TopicView {
            name: lease().topic(),
            ..TopicView::orders(Vec::new())
        }));
        Some(ClusterView {
            brokers: listed.iter().map(broker).collect(),
            topics,
            ..ClusterView::default()
        })
    }

    /// The first danger and its time in ms, from polls of the brokers 1 and 3 in ten seconds.
    fn first(
        has_fault: bool,
        views_at: impl Fn(u64) -> [Option<ClusterView>; 2],
    ) -> Option<(Danger, u64)> {
        let mut watch = FaultWatch::default();
        (0..10_000).step_by(500).find_map(|ms| {
            let views = [1, 3].map(BrokerId).into_iter().zip(views_at(ms)).collect();
            let poll = Poll {
                began: Moment(ms * 1_000),
                has_fault,
                views,
                stopped_controllers: BTreeSet::new(),
            };
            Some((watch.observe(&poll, &lease())?, ms))
        })
    }

    #[test]
    fn only_a_lasting_failure_during_a_fault_is_a_danger() {
        let healthy = || view(&[1, 3], true);
        let dies = |ms| [healthy(), healthy().filter(|_| ms < 2_000)];
        assert_eq!(
            [first(true, dies), first(false, dies)],
            [Some((Danger::Silent(BrokerId(3)), 3_000)), None]
        );
        assert_eq!(
            first(true, |ms| [
                healthy(),
                healthy().filter(|_| ms % 1_500 == 0)
            ]),
            None
        );
        assert_eq!(
            first(true, |_| [view(&[1], true), healthy()]),
            Some((Danger::Unlisted(BrokerId(3)), 3_000))
        );
        assert_eq!(
            first(true, |ms| [
                if ms < 2_600 {
                    view(&[1], true)
                } else {
                    healthy()
                },
                healthy()
            ]),
            None
        );
    }

    #[test]
    fn the_lease_is_lost_once_no_broker_lists_it() {
        assert_eq!(
            first(false, |_| [view(&[1, 3], false), view(&[1, 3], true)]),
            None
        );
        assert_eq!(
            first(false, |_| [view(&[1, 3], false), None]),
            Some((Danger::LeaseLost, 3_000))
        );
        assert_eq!(first(false, |_| [None, None]), None);
    }

    #[test]
    fn the_lease_is_lost_once_it_is_released() {
        let topics = Vec::from(lease().deciding_topics().map(|name| TopicView {
            name,
            ..TopicView::orders(Vec::new())
        }));
        let released = || {
            Some(ClusterView {
                topics: topics.clone(),
                ..view(&[1, 3], false)?
            })
        };
        assert_eq!(
            first(false, |_| [released(), released()]),
            Some((Danger::LeaseLost, 3_000))
        );
    }
}
