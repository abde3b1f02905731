//! Adaptive partitioning (KIP-794): weights partitions by their queue lengths and detects
//! unavailable nodes.
//!
//! Java's counterparts: `BuiltInPartitioner.updatePartitionLoadStats`,
//! `RecordAccumulator.NodeLatencyStats`. The weights are recomputed in reused buffers on each check
//! for ready batches. They are read only when the sticky partition changes, not per record.

use std::time::Duration;

use rand::{Rng, RngExt};
use rustc_hash::FxHashMap;

use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex};

#[derive(Debug, Default)]
pub(super) struct LoadStats {
    partitions: Vec<PartitionIndex>,
    /// Queue lengths during collection, then cumulative weights.
    table: Vec<u32>,
    /// Number of queues, including those that are excluded or have no leader.
    queues: usize,
}

impl LoadStats {
    /// Clears the weights, which makes the choice uniform.
    pub(super) fn clear(&mut self) {
        self.partitions.clear();
        self.table.clear();
    }

    /// Starts collecting the lengths of `queues` queues.
    pub(super) fn begin(&mut self, queues: usize) {
        self.clear();
        self.queues = queues;
    }

    /// Adds a partition that has a leader, with its number of queued batches.
    pub(super) fn add(&mut self, partition: PartitionIndex, waiting: usize) {
        self.partitions.push(partition);
        self.table
            .push(u32::try_from(waiting).unwrap_or(u32::MAX / 2));
    }

    /// Converts the lengths to weights: longest + 1 - own. The choice stays uniform with fewer than
    /// two queues, with no eligible queue, or if all are eligible and equally long.
    pub(super) fn finish(&mut self) {
        let (Some(longest), Some(shortest)) = (
            self.table.iter().max().copied(),
            self.table.iter().min().copied(),
        ) else {
            return;
        };
        if self.queues < 2 || (longest == shortest && self.table.len() == self.queues) {
            return self.clear();
        }
        let mut sum = 0_u32;
        for entry in &mut self.table {
            sum = sum.saturating_add(longest + 1 - *entry);
            *entry = sum;
        }
    }

    /// A partition by weight; `None`: choose uniformly.
    pub(super) fn pick(&self, random: &mut impl Rng) -> Option<PartitionIndex> {
        let sum = *self.table.last()?;
        let drawn = random.random_range(0..sum);
        self.partitions
            .get(self.table.partition_point(|entry| *entry <= drawn))
            .copied()
    }
}

/// Tracks how long each node has had data that could not be sent.
#[derive(Debug)]
pub(super) struct NodeLatencies {
    /// `partitioner.availability.timeout.ms`; `None`: off.
    timeout: Option<Duration>,
    /// When each node last had data waiting, and when it last could accept data.
    nodes: FxHashMap<BrokerId, (Moment, Moment)>,
}

impl NodeLatencies {
    /// A timeout of zero disables the tracking.
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout: (!timeout.is_zero()).then_some(timeout),
            nodes: FxHashMap::default(),
        }
    }

    /// Notes that a node has data waiting, and whether it can be sent now (`can_send`).
    pub(super) fn note(&mut self, node: BrokerId, can_send: bool, now: Moment) {
        if self.timeout.is_some() {
            let (ready_at, drained_at) = self.nodes.entry(node).or_insert((now, now));
            *ready_at = now;
            if can_send {
                *drained_at = now;
            }
        }
    }

    /// Whether a node has left data waiting for too long.
    pub(super) fn is_slow(&self, node: BrokerId) -> bool {
        let waited = || {
            self.nodes
                .get(&node)
                .map(|(ready_at, drained_at)| ready_at.since(*drained_at))
        };
        self.timeout
            .is_some_and(|timeout| waited().is_some_and(|waited| waited > timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    /// Each partition's share of 8,000 draws, in thousands, for these (partition, length) pairs.
    /// `None` if the choice is uniform.
    fn shares(queues: usize, lengths: &[(i32, usize)]) -> Option<Vec<(i32, usize)>> {
        let mut stats = LoadStats::default();
        stats.begin(queues);
        for (partition, length) in lengths {
            stats.add(PartitionIndex(*partition), *length);
        }
        stats.finish();
        let mut random = ChaCha8Rng::seed_from_u64(3);
        let draws: Option<Vec<_>> = (0..8_000).map(|_| stats.pick(&mut random)).collect();
        draws.map(|draws| {
            let share = |partition| {
                (draws
                    .iter()
                    .filter(|drawn| **drawn == PartitionIndex(partition))
                    .count()
                    + 500)
                    / 1_000
            };
            lengths
                .iter()
                .map(|(partition, _)| (*partition, share(*partition)))
                .collect()
        })
    }

    #[test]
    fn short_queues_weigh_more() {
        assert_eq!(
            shares(3, &[(0, 0), (1, 3), (2, 1)]),
            Some(vec![(0, 4), (1, 1), (2, 3)])
        );
        assert_eq!(shares(2, &[(4, 0), (9, 6)]), Some(vec![(4, 7), (9, 1)]));
    }

    #[test]
    fn equal_queue_lengths_give_a_uniform_choice() {
        for (queues, lengths) in [
            (3, vec![(0, 2), (1, 2), (2, 2)]),
            (1, vec![(0, 5)]),
            (3, Vec::new()),
        ] {
            assert_eq!(shares(queues, &lengths), None, "{queues} {lengths:?}");
        }
    }

    #[test]
    fn an_excluded_partition_is_never_chosen_even_if_the_others_are_equal() {
        assert_eq!(shares(3, &[(0, 1), (2, 1)]), Some(vec![(0, 4), (2, 4)]));
        assert_eq!(shares(2, &[(1, 9)]), Some(vec![(1, 8)]));
    }

    #[test]
    fn new_lengths_replace_the_old_ones() {
        let mut stats = LoadStats::default();
        for _ in 0..3 {
            stats.begin(2);
            stats.add(PartitionIndex(0), 0);
            stats.add(PartitionIndex(1), 1);
            stats.finish();
        }
        assert_eq!(stats.table, [2, 3]);
        stats.clear();
        assert_eq!(stats.pick(&mut ChaCha8Rng::seed_from_u64(1)), None);
    }

    #[test]
    fn a_node_is_slow_if_data_waited_longer_than_the_timeout() {
        let node = BrokerId(1);
        let start = Moment(1_000_000);
        let after = |ms| start + Duration::from_millis(ms);
        let mut latencies = NodeLatencies::new(Duration::from_millis(100));
        latencies.note(node, true, start);
        latencies.note(node, false, after(100));
        assert!(
            !latencies.is_slow(node),
            "exactly the timeout is not longer"
        );
        latencies.note(node, false, after(101));
        assert!(latencies.is_slow(node));
        latencies.note(node, true, after(102));
        assert!(!latencies.is_slow(node));
        let mut off = NodeLatencies::new(Duration::ZERO);
        off.note(node, false, start);
        off.note(node, false, after(9_000));
        assert!(!off.is_slow(node));
    }
}
