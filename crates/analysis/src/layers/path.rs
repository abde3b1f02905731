//! Divides an outage into segments, each with the observed reason why records were not
//! acknowledged.
//!
//! Each source gives evidence for the time that it has observed, and `Proof::from_candidates` takes
//! the strongest for each moment:
//!
//! - `blocks`: the partition could not accept writes from any client.
//! - `propagation`: its last change had not reached a broker or the client.
//! - `delivery`: the leader's responses and its log.
//! - `behaviour` and `interruptions`: an application's processes and requests.
//! - `observed`: the client's own errors, waits and connections.
//!
//! Steps only help to date a failure; their kind is never read.

pub(crate) mod behaviour;
mod blocks;
mod delivery;
mod failures;
mod observed;
mod other_blocks;
mod propagation;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use self::behaviour::AppBehaviour;
use self::failures::ControllerGap;
use self::other_blocks::OtherBlocks;
use super::Layers;
use super::index::{PartitionKey, ProducerKey};
use super::log::{ChangeKind, PartitionChange};
use super::stuck::{LOOP_MIN_US, StuckBatch, retry_loops};
use crate::Analysis;
use crate::evidence::Signals;
use crate::evidence::client::ClientEvidence;
use crate::evidence::proof::{CandidateReason, Proof, Rank};
use crate::outage::{OutageInterval, OutageIntervals};
use crate::replication::Replication;
use crate::settings::Settings;
use chaos_causes::{Origin, OutageSegment, Reason, Why};
use chaos_common::ids::{BrokerId, PartitionIndex, TopicName};
use chaos_recording::step::StepLedger;

/// An outage of a producer on an observed partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wait {
    pub(crate) producer_key: ProducerKey,
    pub(crate) partition: PartitionKey,
    /// When the first record that waited was due.
    pub(crate) from_us: i64,
    /// The next acknowledgement or, without one, the time when the client was last observed.
    pub(crate) until_us: i64,
    pub(crate) has_ended: bool,
}

impl Wait {
    pub(crate) fn ended_us(&self) -> Option<i64> {
        self.has_ended.then_some(self.until_us)
    }
}

/// How much of these waits lies between two times.
fn stalled_us(waits: &[&Wait], from_us: i64, until_us: i64) -> i64 {
    waits
        .iter()
        .map(|wait| (wait.until_us.min(until_us) - wait.from_us.max(from_us)).max(0))
        .sum()
}

/// A partition, and whether its followers matter.
type BlocksKey = (PartitionKey, bool);

#[derive(Debug)]
pub(crate) struct OutageExplainer<'a> {
    layers: &'a Layers,
    signals: &'a Signals,
    replication: &'a Replication,
    settings: &'a Settings,
    steps: &'a StepLedger,
    intervals: &'a OutageIntervals,
    end_us: i64,
    controller_gaps: Vec<ControllerGap>,
    /// The outages of each producer, in the order of their start.
    waits: BTreeMap<ProducerKey, Vec<Wait>>,
    /// By application.
    other_blocks: RefCell<BTreeMap<String, Rc<OtherBlocks>>>,
    blocks: RefCell<BTreeMap<BlocksKey, Rc<[OutageSegment]>>>,
    /// By application.
    behaviours: BTreeMap<String, AppBehaviour>,
    /// By client.
    evidence: RefCell<BTreeMap<String, Rc<ClientEvidence>>>,
}

impl<'a> OutageExplainer<'a> {
    /// `outages` are indices into the intervals, in the order of their start.
    pub(crate) fn new(analysis: &'a Analysis, outages: &[usize]) -> Self {
        let Analysis {
            layers,
            signals,
            replication,
            settings,
            steps,
            intervals,
            ..
        } = analysis;
        let end_us = analysis.end_us();
        let controller_gaps = failures::controller_gaps(layers, settings, steps, end_us);
        let mut this = Self {
            layers,
            signals,
            replication,
            settings,
            steps,
            intervals,
            end_us,
            controller_gaps,
            waits: BTreeMap::new(),
            other_blocks: RefCell::default(),
            blocks: RefCell::default(),
            behaviours: analysis.behaviours(),
            evidence: RefCell::default(),
        };
        for outage in outages {
            if let Some(wait) = this.wait(&intervals.intervals[*outage]) {
                this.waits.entry(wait.producer_key).or_default().push(wait);
            }
        }
        this
    }

    /// `None`: nothing was observed of the partition.
    pub(crate) fn wait(&self, interval: &OutageInterval) -> Option<Wait> {
        let index = &self.layers.index;
        let pair = interval.pair;
        let partition = index.find_partition(
            &TopicName::from(self.intervals.topics.name(pair.topic)),
            PartitionIndex(pair.partition),
        )?;
        let producer_key = ProducerKey {
            group: index
                .groups
                .find(&self.intervals.groups.name(pair.group).to_owned())?,
            producer: pair.producer,
        };
        Some(Wait {
            producer_key,
            partition,
            from_us: interval.first_due_us,
            until_us: interval.during(self.end_us).end,
            has_ended: interval.first_ok_us.is_some(),
        })
    }

    /// Consecutive parts that cover the whole outage.
    pub(crate) fn explain(&self, interval: &OutageInterval) -> Vec<Proof> {
        let outage = interval.during(self.end_us);
        let group = self.intervals.groups.name(interval.pair.group);
        let wait = self.wait(interval);
        let mut candidates = Vec::new();
        if let Some(wait) = wait {
            for segment in self.walk(wait) {
                candidates.extend(CandidateReason::from_segment(
                    rank_on_path(segment.reason),
                    segment,
                    &outage,
                ));
            }
            candidates.extend(self.closed_connections(wait, &outage));
        }
        candidates.extend(self.application_candidates(interval, &outage));
        candidates.extend(self.client_candidates(
            group,
            &outage,
            wait.and_then(|wait| self.last_leader(wait)),
        ));
        Proof::from_candidates(&outage, candidates)
    }

    /// Whether a periodic refresh gave the client a new leader during the outage.
    pub(crate) fn learned_by_age(&self, interval: &OutageInterval) -> bool {
        let Layers {
            log,
            clients,
            index,
            ..
        } = self.layers;
        let Some(wait) = self.wait(interval) else {
            return false;
        };
        let moves = log
            .changes_of(wait.partition)
            .filter(|change| change.moves_leader());
        let mut learned = moves.filter_map(|change| {
            clients.learned_by(clients.client_of(wait.producer_key)?, change, index)
        });
        let during = wait.from_us..=wait.until_us;
        learned
            .any(|learned| during.contains(&learned.time_us) && learned.reason_name(index) == "age")
    }

    /// The broker behind an application's only bootstrap address, if it did not respond in any of
    /// this time.
    pub(crate) fn silent_bootstrap(&self, group: &str, during: &Range<i64>) -> Option<BrokerId> {
        let (node, _) = self.layers.interruptions.only_bootstrap(group)?;
        let silences = self.layers.health.silences(node, during);
        silences
            .iter()
            .any(|silence| silence.during.start <= during.start && during.end <= silence.during.end)
            .then_some(node)
    }

    /// Whether the outage ended when the client's request timeout first expired on a connection.
    pub(crate) fn ended_by_timeout(&self, interval: &OutageInterval) -> bool {
        let clients = &self.layers.clients;
        let Some((wait, until_us)) = self.wait(interval).zip(interval.first_ok_us) else {
            return false;
        };
        let ended = clients.connections_ended(
            clients
                .client_of(wait.producer_key)
                .unwrap_or(wait.producer_key),
            wait.from_us..=until_us,
        );
        let timeouts = Vec::from_iter(ended.filter(|ended| ended.is_timeout));
        let last = timeouts
            .split_last()
            .filter(|(last, _)| until_us - last.time_us <= 2 * delivery::BACKOFF_US);
        last.is_some_and(|(last, earlier)| earlier.iter().all(|timeout| timeout.node != last.node))
    }

    /// The retry loops that no outage shows.
    pub(crate) fn stuck_batches(&self) -> Vec<StuckBatch> {
        let mut waits_by_pair: BTreeMap<_, Vec<&Wait>> = BTreeMap::new();
        for wait in self.waits.values().flatten() {
            let pair = (wait.partition, wait.producer_key);
            waits_by_pair.entry(pair).or_default().push(wait);
        }
        let mut stuck = Vec::new();
        for (partition, producer_key) in self.layers.clients.pairs_with_errors() {
            let waits = waits_by_pair
                .get(&(partition, producer_key))
                .map_or(&[][..], Vec::as_slice);
            for retries in retry_loops(&self.layers.clients, partition, producer_key) {
                let (from_us, until_us) = retries.during.clone().into_inner();
                if until_us - from_us - stalled_us(waits, from_us, until_us) > LOOP_MIN_US {
                    let group = self.layers.index.group_name(producer_key.group).to_owned();
                    let partition = self.layers.index.partition_name(partition);
                    stuck.push(StuckBatch {
                        group,
                        producer: producer_key.producer,
                        partition,
                        retries,
                    });
                }
            }
        }
        stuck
    }

    fn blocks(&self, partition: PartitionKey, needs_followers: bool) -> Rc<[OutageSegment]> {
        let mut known = self.blocks.borrow_mut();
        Rc::clone(
            known
                .entry((partition, needs_followers))
                .or_insert_with(|| {
                    blocks::partition_blocks(self, partition, needs_followers).into()
                }),
        )
    }

    fn needs_followers(&self, group: &str) -> bool {
        self.settings.waits_for_followers(group)
            && !self.layers.interruptions.needs_only_leader(group)
    }

    /// The broker that the client had to reach for its outage to end.
    fn last_leader(&self, wait: Wait) -> Option<BrokerId> {
        self.layers
            .log
            .state_at(wait.partition, wait.until_us)?
            .leader
    }

    /// Follows a wait from its start to its end. Each moment is explained by a block of the
    /// partition, or else by an interruption of the application, or else by the propagation of the
    /// last change, and finally by the delivery to the leader.
    fn walk(&self, wait: Wait) -> Vec<OutageSegment> {
        let end_us = wait.until_us;
        let group = self.layers.index.group_name(wait.producer_key.group);
        let needs_followers = self.needs_followers(group);
        let interruptions = self.layers.interruptions.during_outage(
            (group, wait.producer_key.producer),
            self.last_leader(wait),
            &(wait.from_us..end_us),
        );
        let blocks = self.blocks(wait.partition, needs_followers);
        let mut walk = Walk {
            explainer: self,
            layers: self.layers,
            wait,
            client: self.layers.clients.client_of(wait.producer_key),
            needs_followers,
            at_us: wait.from_us,
            limit_us: end_us,
            end_us,
            segments: Vec::new(),
        };
        while walk.at_us < end_us {
            let (past, coming) =
                blocks.split_at(blocks.partition_point(|block| block.until_us <= walk.at_us));
            walk.limit_us = end_us;
            if let Some(block) = coming.first().filter(|block| block.from_us <= walk.at_us) {
                walk.advance(block.reason, block.origin, block.until_us);
                continue;
            }
            let later = interruptions
                .iter()
                .map(|(during, _)| during.start)
                .filter(|start_us| *start_us > walk.at_us);
            if let Some(block) = coming.first() {
                walk.limit_us = walk.limit_us.min(block.from_us);
            }
            walk.limit_us = later.fold(walk.limit_us, i64::min);
            if let Some((during, reason)) = interruptions
                .iter()
                .find(|(during, _)| during.contains(&walk.at_us))
            {
                walk.advance(
                    *reason,
                    Origin::at(None, during.start.max(walk.at_us)),
                    during.end,
                );
                continue;
            }
            let changes = self
                .layers
                .log
                .changes_of(wait.partition)
                .filter(|change| change.kind != ChangeKind::Other);
            let next_change_us = changes
                .map(|change| change.written.earliest_us())
                .find(|written_us| *written_us > walk.at_us);
            if let Some(next_change_us) = next_change_us {
                walk.limit_us = walk.limit_us.min(next_change_us);
            }
            let last = walk.propagate(past);
            walk.deliver(last);
        }
        walk.segments
    }
}

/// The strength of a reason that the walk has found. A reason that is not listed here is only a
/// `PathState`.
fn rank_on_path(reason: Reason) -> Rank {
    use Why::*;
    match reason.why {
        Fenced | NotFenced | ControllerElection | NoMajority | NoController | NoZooKeeper
        | Electing | NoLeader | Gone | BelowMinIsr | RemovedFromIsr | LogDirectory
        | Injected(_) | Access(_) => Rank::Blocked,
        Rebalancing => Rank::Rebalancing,
        Unobserved | NotAppended | ProcessDown => Rank::Unobserved,
        Uncommitted | StaleLeader | NotApplied | InFlight | NotServing | NotRouted
        | Rejected(_) | OutOfSequence | NotReplicated
            if !reason.is_wait_state() =>
        {
            Rank::Propagation
        }
        _ => Rank::PathState,
    }
}

/// A change and what led to it.
#[derive(Clone, Copy)]
struct Update<'a> {
    change: &'a PartitionChange,
    origin: Origin,
}

impl Update<'_> {
    fn written_us(self) -> i64 {
        self.change.written.earliest_us()
    }

    fn former_leader(self) -> Option<BrokerId> {
        self.change
            .before?
            .leader
            .filter(|former| Some(*former) != self.change.after.leader)
    }
}

/// A position in a wait, and the segments before it.
struct Walk<'a> {
    explainer: &'a OutageExplainer<'a>,
    layers: &'a Layers,
    wait: Wait,
    /// `None`: the client does not report its metadata cache.
    client: Option<ProducerKey>,
    needs_followers: bool,
    /// Everything before this is explained.
    at_us: i64,
    /// The partition's next change or block.
    limit_us: i64,
    end_us: i64,
    segments: Vec<OutageSegment>,
}

impl Walk<'_> {
    /// Assigns the unexplained time before `to_us` to a reason.
    fn advance(&mut self, reason: Reason, origin: Origin, to_us: i64) {
        let until_us = to_us.min(self.limit_us);
        if until_us > self.at_us {
            let origin = Origin {
                time_us: origin.time_us.min(self.at_us),
                ..origin
            };
            OutageSegment {
                reason,
                origin,
                from_us: self.at_us,
                until_us,
            }
            .append_to(&mut self.segments);
            self.at_us = until_us;
        }
    }

    /// Like `advance`, for a problem that originates now at the reason's own node.
    fn blame(&mut self, reason: Reason, to_us: i64) {
        self.advance(reason, Origin::at(reason.node, self.at_us), to_us);
    }
}

#[cfg(test)]
mod tests;
