//! Outages: intervals without service, by step, producer and partition.
//!
//! An interval runs from the due time of the first record after the last acknowledgement to the
//! next acknowledgement. It is an outage if it is longer than its group's threshold. It is the
//! *own* outage of the step that caused it (`incident::attribution`), and is also listed at that
//! step's repair.
//!
//! ```text
//!            kill 4 s        start 8 s                    service 14 s
//! ok ok ok ok |                |                            | ok ok ok
//!             [================= outage 10 s ===============]
//!   kill:      outage 10 s (own)                 from request to ok 10 s
//!   start:     outage 10 s (began before)        from request to ok  6 s
//! ```
//!
//! Mere gaps between acknowledgements do not count, because sparse keys cause them too. The emitter
//! of [`Event::Gap`] knows the due times.

pub(crate) mod metrics;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::layers::index::Names;
use crate::spread::Spread;
use chaos_common::ids::{PartitionIndex, ProducerIndex, TopicName};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::apps::owner_of;
use chaos_recording::event::{Event, TimedEvent};

/// An interval is an outage if it is this much longer than the baseline's p99.
pub(crate) const ABOVE_BASELINE_US: i64 = 500_000;

/// A higher p99 in the baseline can be the result of a stall.
pub(super) const USUAL_LATENCY_MAX_US: i64 = 2_000_000;

/// The limit on pairs, and on the intervals of all pairs together: about 300 MB.
const KEPT_MAX: usize = 2_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pair {
    pub(crate) group: usize,
    pub(crate) producer: u32,
    pub(crate) topic: usize,
    pub(crate) partition: i32,
}

impl Pair {
    /// Sends that the client rejected before it chose a partition are recorded under partition -1.
    pub(crate) fn has_partition(self) -> bool {
        self.partition >= 0
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupBasis {
    /// A layer is an outage's bottleneck only if it took longer than this.
    pub(crate) bottleneck_us: i64,
    /// An outage is longer than this.
    pub(crate) threshold_us: i64,
    /// End of the last second in which a record was due.
    pub(crate) due_until_us: i64,
}

/// An outage, and one step that it is listed at.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StepOutage {
    /// Index into the windows; `None`: no step explains it.
    pub(crate) window: Option<usize>,
    /// Index into the intervals.
    pub(crate) interval: usize,
    /// Its whole length; until the end of the run if it did not end.
    pub(crate) outage_us: i64,
    /// The interval that the step caused; `None` at a repair.
    pub(crate) share: Option<(i64, i64)>,
    /// Whether another step started it.
    pub(crate) began_before: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PairUse {
    pub(crate) worker: u32,
    /// Due time of its first record.
    pub(crate) since_us: i64,
}

/// Whether a pair had been used by the end of an interval, and its group still sent at the start.
fn is_in_use(pair: Pair, usage: PairUse, during_us: Range<i64>, basis: &[GroupBasis]) -> bool {
    pair.has_partition()
        && usage.since_us < during_us.end
        && basis[pair.group].due_until_us > during_us.start
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct OutageInterval {
    pub(crate) pair: Pair,
    pub(crate) last_ok_us: Option<i64>,
    pub(crate) first_due_us: i64,
    pub(crate) first_error_us: Option<i64>,
    pub(crate) first_ok_us: Option<i64>,
    /// When its client or tracker reported it.
    reported_us: i64,
}

impl OutageInterval {
    /// An interval without an acknowledgement ends when its client was last observed. The run can
    /// last longer, because it waits for other clients.
    pub(crate) fn during(&self, run_end_us: i64) -> Range<i64> {
        let until_us = self.first_ok_us.unwrap_or(self.reported_us.min(run_end_us));
        self.first_due_us..until_us
    }
}

#[derive(Clone, Debug)]
pub(crate) struct OutageIntervals {
    pub(crate) groups: Names,
    pub(crate) topics: Names,
    pub(crate) pairs: BTreeMap<Pair, PairUse>,
    pub(crate) intervals: Vec<OutageInterval>,
    /// Pairs and intervals that exceeded the limit.
    pub(crate) dropped: u64,
    capacity: usize,
}

impl Default for OutageIntervals {
    fn default() -> Self {
        Self {
            groups: Names::default(),
            topics: Names::default(),
            pairs: BTreeMap::new(),
            intervals: Vec::new(),
            dropped: 0,
            capacity: KEPT_MAX,
        }
    }
}

impl OutageIntervals {
    /// The producer group or application of the interval at this position.
    pub(crate) fn client_of(&self, interval: usize) -> &str {
        owner_of(self.groups.name(self.intervals[interval].pair.group))
    }

    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        match &timed.event {
            Event::RunStarted(run) => {
                for group in &run.groups {
                    self.groups.intern(&group.name);
                }
            }
            Event::PartitionFirstUsed {
                group,
                producer,
                topic,
                partition,
                due_us,
            } => {
                let pair = self.pair(group, *producer, topic, *partition);
                self.dropped += u64::from(!self.used(pair, timed.worker, *due_us));
            }
            Event::Gap {
                group,
                producer,
                topic,
                partition,
                last_ok_us,
                first_due_us,
                first_error_us,
                first_ok_us,
            } => {
                let pair = self.pair(group, *producer, topic, *partition);
                let has_capacity = self.used(pair, timed.worker, *first_due_us)
                    && self.intervals.len() < self.capacity;
                if !has_capacity {
                    self.dropped += 1;
                    return;
                }
                self.intervals.push(OutageInterval {
                    pair,
                    last_ok_us: *last_ok_us,
                    first_due_us: *first_due_us,
                    first_error_us: *first_error_us,
                    first_ok_us: *first_ok_us,
                    reported_us: timed.time_us,
                });
            }
            _ => {}
        }
    }

    /// The indices of the intervals that are outages, ordered by start. Rejections that begin while
    /// one of the producer's partitions is stalled are a consequence of that outage, not another
    /// one.
    pub(crate) fn outages(&self, basis: &[GroupBasis], end_us: i64) -> Vec<usize> {
        let during = |at: usize| self.intervals[at].during(end_us);
        let pair = |at: usize| self.intervals[at].pair;
        let long = (0..self.intervals.len())
            .filter(|at| during(*at).end - during(*at).start > basis[pair(*at).group].threshold_us);
        let (mut outages, mut rejected): (Vec<usize>, Vec<usize>) =
            long.partition(|at| pair(*at).has_partition());
        outages.order_by_key(|at| pair(*at));
        rejected.retain(|rejection| {
            let later =
                outages[outages.partition_point(|at| pair(*at) < pair(*rejection))..].iter();
            let mut of_topic = later.take_while(|at| {
                Pair {
                    partition: pair(*rejection).partition,
                    ..pair(**at)
                } == pair(*rejection)
            });
            let is_open = |at: usize| self.intervals[at].first_ok_us.is_none();
            !of_topic.any(|at| {
                during(*at).contains(&during(*rejection).start)
                    && is_open(*at) >= is_open(*rejection)
            })
        });
        outages.extend(rejected);
        outages.order_by_key(|at| during(*at).start);
        outages
    }

    pub(crate) fn in_use(
        &self,
        from_us: i64,
        until_us: i64,
        basis: &[GroupBasis],
    ) -> impl Iterator<Item = Pair> {
        self.pairs
            .iter()
            .filter(move |(pair, usage)| is_in_use(**pair, **usage, from_us..until_us, basis))
            .map(|(pair, _)| *pair)
    }

    /// The pairs that outages of these pairs affect. Any acknowledgement ends an outage of rejected
    /// sends, so that one affects every partition of its topic that the producer has used by this
    /// time.
    pub(crate) fn affected(
        &self,
        stalled: impl Iterator<Item = Pair>,
        until_us: i64,
    ) -> BTreeSet<Pair> {
        let mut all: BTreeSet<Pair> = stalled.collect_tree();
        for rejected in Vec::from_iter(all.iter().copied().filter(|pair| !pair.has_partition())) {
            let of_topic = self.pairs.range(
                Pair {
                    partition: 0,
                    ..rejected
                }..=Pair {
                    partition: i32::MAX,
                    ..rejected
                },
            );
            for (pair, _) in of_topic.filter(|(_, usage)| usage.since_us < until_us) {
                all.remove(&rejected);
                all.insert(*pair);
            }
        }
        all
    }

    fn pair(
        &mut self,
        group: &str,
        producer: ProducerIndex,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Pair {
        Pair {
            group: self.groups.intern(group),
            producer: producer.0,
            topic: self.topics.intern(topic.as_str()),
            partition: partition.0,
        }
    }

    /// Records the use of a pair. Returns `false` if it exceeds the limit.
    fn used(&mut self, pair: Pair, worker: u32, due_us: i64) -> bool {
        if self.pairs.len() >= self.capacity && !self.pairs.contains_key(&pair) {
            return false;
        }
        let entry = self.pairs.entry(pair).or_insert(PairUse {
            worker,
            since_us: due_us,
        });
        entry.since_us = entry.since_us.min(due_us);
        true
    }
}

/// Outages of one group at one step. A *pair* is a producer and a partition that it uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutageMetrics {
    /// The group's name.
    pub group: String,
    /// Pairs in use at the time. For a step with children, pairs times rounds.
    pub pairs: u64,
    /// Pairs with an outage.
    pub stalled: u64,
    /// Pairs whose outage another step started.
    pub began_before: u64,
    /// The distribution of each pair's longest outage, counting 0 for pairs without one.
    pub outage_ms: Option<Spread>,
    /// This step's share of the outages that it started.
    pub(crate) own_ms: Option<Spread>,
    /// Time from the step's request to the acknowledgement that ended an outage, over the pairs
    /// that recovered.
    pub request_to_ok_ms: Option<Spread>,
    /// Pairs that had no acknowledgement afterwards.
    pub never_recovered: u64,
}

#[cfg(test)]
mod tests;
