//! Polls the brokers' free space during a run, and finds the moment at which its load must stop.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::demand::{Demand, Estimate, UNLIMITED_BYTES_PER_SECOND};
use super::space::{DiskBudget, STOP_TIME, Space};
use super::unknown::HOW_TO_ALLOW;
use super::{DiskUse, too_many_segments};
use chaos_common::clock::{Clock, Moment};
use chaos_common::digits::bytes;
use chaos_common::ids::{BrokerId, TopicName};
use chaos_kafka::admin::{Admin, AdminError, RpcError};

const INTERVAL_MIN: Duration = Duration::from_millis(50);
const INTERVAL_MAX: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// An unlimited load takes at most this share of the available space between two polls.
const SHARE_PER_POLL: f64 = 0.25;

/// Each poll lists the sizes of at most this many partitions.
const PARTITIONS_MAX: u32 = 10_000;

type Sizes = BTreeMap<(TopicName, i32), u64>;

#[derive(Debug)]
struct Broker {
    demand: Demand,
    space: Space,
    /// At the start of the run.
    first_free: u64,
    first_sizes: Sizes,
    /// Of each replica since then.
    growth: Sizes,
    /// The free space at the polls of the last [`STOP_TIME`].
    recent: VecDeque<(Moment, u64)>,
}

/// The latest responses of the brokers. Pure.
#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    has_other_writers: bool,
    segment_bytes: BTreeMap<TopicName, u64>,
    brokers: BTreeMap<BrokerId, Broker>,
}

impl DiskWatch {
    pub(super) fn of(estimate: &Estimate) -> Self {
        Self {
            has_other_writers: estimate.has_other_writers,
            segment_bytes: estimate.segment_bytes.clone(),
            brokers: BTreeMap::new(),
        }
    }

    pub(super) fn observe(
        &mut self,
        at: Moment,
        (id, demand): (BrokerId, Demand),
        space: Space,
        mut sizes: Sizes,
    ) {
        let first = || Broker {
            demand,
            space,
            first_free: space.free,
            first_sizes: sizes.clone(),
            growth: Sizes::new(),
            recent: VecDeque::new(),
        };
        let broker = self.brokers.entry(id).or_insert_with(first);
        for (replica, size) in &mut sizes {
            *size = size.saturating_sub(broker.first_sizes.get(replica).copied().unwrap_or(0));
        }
        broker.space = space;
        broker.growth = sizes;
        broker
            .recent
            .retain(|(earlier, _)| at.since(*earlier) <= STOP_TIME);
        broker.recent.push_back((at, space.free));
    }

    /// What a follower has yet to fetch. It does so even after the load has stopped, or when it has
    /// restarted.
    fn lag(&self, watched: &Broker) -> u64 {
        let longest = |replica| {
            self.brokers
                .values()
                .filter_map(|broker| broker.growth.get(replica))
                .max()
        };
        watched
            .growth
            .iter()
            .map(|(replica, grown)| longest(replica).unwrap_or(grown) - grown)
            .sum()
    }

    pub(super) fn reason_to_stop(&self) -> Option<String> {
        self.brokers.iter().find_map(|(id, broker)| {
            let segments = broker
                .growth
                .iter()
                .filter_map(|((topic, _), bytes)| Some(bytes / self.segment_bytes.get(topic)?))
                .sum();
            if let Some(excess) = too_many_segments(*id, segments) {
                return Some(format!("the load was stopped at {excess}"));
            }
            let lag = self.lag(broker);
            let space = Space {
                free: broker.space.free.saturating_sub(lag),
                ..broker.space
            };
            let written = broker.first_free.saturating_sub(space.free);
            let left = if self.has_other_writers {
                u64::MAX
            } else {
                (broker.demand.bytes_max - written as f64) as u64
            };
            let recent = broker
                .recent
                .iter()
                .map(|(_, free)| free.saturating_sub(broker.space.free))
                .max()
                .unwrap_or(0);
            if space.free >= space.reserve() + recent.min(left)
                && space.can_stop(broker.demand, written)
            {
                return None;
            }
            let behind = if lag > 0 {
                format!(" it has {} left to replicate,", bytes(lag))
            } else {
                String::new()
            };
            let space = broker.space.describe();
            Some(format!(
                "the load was stopped to protect the disk of broker {id}:{behind} {space}; write \
                 less, or free some space"
            ))
        })
    }

    /// The same for all brokers, because a leader's response shows what a follower has yet to
    /// write.
    fn interval(&self) -> Duration {
        let available = self
            .brokers
            .values()
            .map(|broker| broker.space.available().saturating_sub(self.lag(broker)))
            .min()
            .unwrap_or(0);
        Duration::from_secs_f64(available as f64 * SHARE_PER_POLL / UNLIMITED_BYTES_PER_SECOND)
            .clamp(INTERVAL_MIN, INTERVAL_MAX)
    }
}

impl DiskUse {
    /// Returns why the load must stop. `None`: no broker reports its space.
    pub(super) async fn watch(
        &self,
        admin: &Admin,
        budget: &DiskBudget,
        clock: &Clock,
    ) -> Option<String> {
        let mut left = PARTITIONS_MAX;
        let listed = self.estimate.topics.iter().map(|(name, partitions)| {
            let listed = left.min(*partitions);
            left -= listed;
            (name.clone(), listed)
        });
        let topics = &Vec::from_iter(listed.filter(|(_, partitions)| *partitions > 0));
        let poll = |index: usize, after| async move {
            tokio::time::sleep(after).await;
            (
                index,
                admin
                    .log_dirs_with(&self.brokers[index].listener, Some(topics))
                    .await,
            )
        };
        let mut polls = FuturesUnordered::from_iter(
            (0..self.brokers.len()).map(|index| poll(index, Duration::ZERO)),
        );
        let mut watch = DiskWatch::of(&self.estimate);
        let began = clock.now();
        while let Some((index, response)) = polls.next().await {
            let broker = &self.brokers[index];
            let directories = match response {
                Ok(directories) => directories,
                // The broker will never report any.
                Err(AdminError::Rpc(RpcError::Unsupported { .. })) => Vec::new(),
                Err(error) if error.is_authorization() => Vec::new(),
                Err(_) => {
                    polls.push(poll(index, RETRY_BACKOFF));
                    continue;
                }
            };
            let Some(space) = budget.space(broker.id, &directories) else {
                if self.depends_on_watch() {
                    let stopped = format!(
                        "the load was stopped, because broker {} no longer reports its free disk \
                         space",
                        broker.id
                    );
                    return Some(format!(
                        "{stopped}\n  bound the load with a number of records\n  {HOW_TO_ALLOW}"
                    ));
                }
                continue;
            };
            let sizes = chaos_kafka::admin::LogDir::largest_local_sizes(directories);
            watch.observe(clock.now(), (broker.id, broker.demand), space, sizes);
            if let Some(reason) = watch.reason_to_stop() {
                return Some(reason);
            }
            // The fullest broker may not have responded yet.
            polls.push(poll(
                index,
                watch
                    .interval()
                    .min(INTERVAL_MIN + clock.now().since(began)),
            ));
        }
        None
    }
}
