//! Decides whether the partitions that the run did not create can tolerate the loss of a node. No
//! I/O.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_kafka::admin::{PartitionView, QuorumView, TopicView};
use chaos_model::describe::join;

/// A voter that has not fetched for this long is lagging. Voters normally fetch twice a second.
const FETCH_LAG_MAX_MS: i64 = 5_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Blocker {
    Passing(String),
    Final(String),
}

impl Blocker {
    pub(super) fn with_context(self, what: &str) -> Self {
        match self {
            Self::Passing(why) => Self::Passing(format!("{what}: {why}")),
            Self::Final(why) => Self::Final(format!("{what}: {why}")),
        }
    }
}

/// The state of the topics that the run did not create.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    pub(super) topics: Vec<TopicView>,
    /// The replicas that reassignments are adding.
    pub(super) adding: BTreeSet<(TopicPartition, BrokerId)>,
    pub(super) min_isr: BTreeMap<TopicName, usize>,
    pub(super) brokers: BTreeSet<BrokerId>,
    /// `None` in ZooKeeper mode.
    pub(super) quorum: Option<QuorumView>,
    /// The cluster has one broker, so any fault takes its partitions offline.
    pub(super) accepts_outage: bool,
}

/// A node that is about to get a fault.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) node: BrokerId,
    /// Whether the fault destroys its log directory.
    pub(super) loses_data: bool,
    /// The nodes that the plan will have taken down by then.
    pub(super) also_down: BTreeSet<BrokerId>,
}

impl Candidate {
    pub(super) fn new(node: BrokerId, loses_data: bool) -> Self {
        Self {
            node,
            loses_data,
            also_down: BTreeSet::new(),
        }
    }
}

impl Health {
    /// `down` are the nodes that have a fault of this run. The ISR can list them until their
    /// sessions expire.
    pub(super) fn check(
        &self,
        candidate: &Candidate,
        down: &BTreeSet<BrokerId>,
    ) -> Result<(), Blocker> {
        let down = &(down | &candidate.also_down);
        let partitions = || {
            self.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(move |partition| (&topic.name, partition))
            })
        };
        for (topic, partition) in partitions() {
            if !self.accepts_outage {
                self.check_replicas(topic, partition, candidate.node, down)?;
            }
            if candidate.loses_data && partition.replicas.contains(&candidate.node) {
                return Err(Blocker::Final(format!(
                    "it would lose its replica of {topic}/{}; put its log directory on a \
                     persistent volume",
                    partition.partition
                )));
            }
        }
        if self.accepts_outage {
            return Ok(());
        }
        if let Some((topic, error)) = self
            .topics
            .iter()
            .find_map(|topic| Some((&topic.name, topic.error?)))
        {
            return Err(Blocker::Passing(format!(
                "the topic {topic} has the error {error}"
            )));
        }
        for (topic, partition) in partitions() {
            self.check_in_sync(topic, partition, candidate.node, down)?;
        }
        if !self.topics.is_empty()
            && let Some(quorum) = &self.quorum
        {
            self.check_quorum(quorum, candidate.node, down)?;
        }
        Ok(())
    }

    /// As in Kafka, a replica that is being added does not make its partition under-replicated. It
    /// matters only if the fault reaches it.
    fn check_in_sync(
        &self,
        topic: &TopicName,
        view: &PartitionView,
        node: BrokerId,
        down: &BTreeSet<BrokerId>,
    ) -> Result<(), Blocker> {
        let PartitionView {
            partition,
            leader,
            replicas,
            isr,
            ..
        } = view;
        let is_being_added = |replica: &BrokerId| {
            self.adding.contains(&(
                TopicPartition {
                    topic: topic.clone(),
                    partition: *partition,
                },
                *replica,
            ))
        };
        let (added, lagging): (Vec<BrokerId>, Vec<BrokerId>) = replicas
            .iter()
            .filter(|replica| !isr.contains(replica) && !down.contains(replica))
            .partition(|replica| is_being_added(replica));
        if !lagging.is_empty()
            || (leader.is_none() && !replicas.iter().any(|replica| down.contains(replica)))
        {
            return Err(Blocker::Passing(format!(
                "{topic}/{partition} is under-replicated (ISR {} of {})",
                join(isr),
                join(replicas)
            )));
        }
        if !added.is_empty() && replicas.contains(&node) {
            let why = format!(
                "a reassignment is adding broker {} to {topic}/{partition}, and it is not in sync \
                 yet",
                join(&added)
            );
            return Err(Blocker::Passing(why));
        }
        Ok(())
    }

    fn check_replicas(
        &self,
        topic: &TopicName,
        PartitionView {
            partition,
            replicas,
            ..
        }: &PartitionView,
        node: BrokerId,
        down: &BTreeSet<BrokerId>,
    ) -> Result<(), Blocker> {
        if !replicas.contains(&node) {
            return Ok(());
        }
        let left = replicas
            .iter()
            .filter(|replica| **replica != node && !down.contains(replica))
            .count();
        let needed = self.min_isr.get(topic).copied().unwrap_or(1);
        let others = Vec::from_iter(
            replicas
                .iter()
                .copied()
                .filter(|replica| *replica != node && down.contains(replica)),
        );
        let (when, remedy) = if others.is_empty() {
            (String::new(), "add replicas to that topic first")
        } else {
            (
                format!(" while node {} is down", join(&others)),
                "repair one fault before the next, and wait for `isr-full`",
            )
        };
        Err(Blocker::Final(match left {
            0 => format!("{topic}/{partition} would go offline{when}; {remedy}"),
            _ if left < needed => format!(
                "{topic}/{partition} would fall below its min.insync.replicas of {needed}{when}; \
                 {remedy}"
            ),
            _ => return Ok(()),
        }))
    }

    /// Without a majority of the voters, no leader moves away from a broker that is down.
    fn check_quorum(
        &self,
        quorum: &QuorumView,
        node: BrokerId,
        down: &BTreeSet<BrokerId>,
    ) -> Result<(), Blocker> {
        let is_gone = |id: &BrokerId| *id == node || down.contains(id);
        if !self.brokers.iter().any(is_gone) {
            return Ok(());
        }
        let latest_ms = quorum
            .voters
            .iter()
            .filter_map(|voter| voter.last_fetch_ms)
            .max();
        let left = quorum.voters.iter().filter(|voter| !is_gone(&voter.id));
        let fetching = left.clone().filter(|voter| {
            voter.id == quorum.leader
                || voter
                    .last_fetch_ms
                    .zip(latest_ms)
                    .is_some_and(|(fetch_ms, latest)| latest - fetch_ms <= FETCH_LAG_MAX_MS)
        });
        let all = quorum.voters.len();
        let fetching = fetching.count();
        let why =
            format!("only {fetching} of {all} controllers would remain, so no leader could move");
        match (2 * left.count() > all, 2 * fetching > all) {
            (_, true) => Ok(()),
            (true, false) => Err(Blocker::Passing(why)),
            (false, false) => Err(Blocker::Final(why)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::LeaderEpoch;
    use chaos_kafka::admin::ReplicaView;

    fn health(replicas: &[i32], isr: &[i32], min_isr: usize) -> Health {
        Health {
            topics: vec![TopicView::orders(vec![PartitionView::sample(
                0, None, replicas, isr,
            )])],
            adding: BTreeSet::new(),
            min_isr: [("orders".into(), min_isr)].into(),
            brokers: [1, 2, 3].map(BrokerId).into(),
            quorum: None,
            accepts_outage: false,
        }
    }

    fn outcome(health: &Health, node: i32, down: &[i32]) -> String {
        let candidate = &Candidate::new(BrokerId(node), false);
        format!(
            "{:?}",
            health.check(candidate, &down.iter().copied().map(BrokerId).collect())
        )
    }

    #[test]
    fn a_partition_must_keep_its_minimum_isr() {
        for (health, down, expected) in [
            (health(&[1, 2, 3], &[1, 2, 3], 2), &[][..], "Ok"),
            (
                health(&[1, 2, 3], &[1, 2], 1),
                &[],
                "Passing(\"orders/0 is under-replicated",
            ),
            (
                health(&[2, 3], &[2], 1),
                &[],
                "Passing(\"orders/0 is under-replicated",
            ),
            (
                health(&[1], &[1], 1),
                &[],
                "Final(\"orders/0 would go offline;",
            ),
            (health(&[2], &[2], 1), &[], "Ok"),
            (
                health(&[1, 2], &[1, 2], 2),
                &[],
                "Final(\"orders/0 would fall below its min.insync.replicas of 2;",
            ),
            (health(&[1, 2, 3], &[1, 2], 1), &[3], "Ok"),
            // The ISR still lists the broker that was just killed.
            (
                health(&[1, 2, 3], &[1, 2, 3], 2),
                &[3],
                "Final(\"orders/0 would fall below its min.insync.replicas of 2 while node 3 is \
                 down",
            ),
        ] {
            let found = outcome(&health, 1, down);
            assert!(found.contains(expected), "{found}");
        }
    }

    #[test]
    fn a_reassignment_blocks_only_faults_on_its_own_brokers() {
        let partition = TopicPartition {
            topic: "orders".into(),
            partition: chaos_common::ids::PartitionIndex(0),
        };
        let moving = |isr| Health {
            adding: [(partition.clone(), BrokerId(3))].into(),
            ..health(&[1, 4, 3], isr, 1)
        };
        assert_eq!(outcome(&moving(&[1, 4]), 2, &[]), "Ok(())");
        assert!(
            outcome(&moving(&[1, 4]), 1, &[])
                .contains("Passing(\"a reassignment is adding broker 3 to orders/0")
        );
        assert!(outcome(&moving(&[1]), 2, &[]).contains("is under-replicated"));
    }

    #[test]
    fn faults_that_the_plan_overlaps_are_refused_before_either_happens() {
        let second = Candidate {
            also_down: [BrokerId(3)].into(),
            ..Candidate::new(BrokerId(1), false)
        };
        let check =
            |min_isr| health(&[1, 2, 3], &[1, 2, 3], min_isr).check(&second, &BTreeSet::new());
        assert!(
            matches!(check(2), Err(Blocker::Final(why)) if why.contains("while node 3 is down"))
        );
        assert_eq!(check(1), Ok(()));
    }

    #[test]
    fn a_node_without_persistent_storage_must_hold_no_replica() {
        let check = |node| {
            health(&[1, 2], &[1, 2], 1)
                .check(&Candidate::new(BrokerId(node), true), &BTreeSet::new())
        };
        assert!(matches!(check(1), Err(Blocker::Final(why)) if why.contains("persistent volume")));
        assert_eq!(check(3), Ok(()));
    }

    #[test]
    fn a_broker_goes_down_only_while_the_quorum_has_a_majority() {
        for (fetches_ms, node, down, expected) in [
            (&[(1, 9_000), (2, 9_000), (3, 9_000)][..], 1, &[][..], "Ok"),
            (
                &[(1, 9_000), (2, 9_000), (3, 1_000)],
                2,
                &[],
                "Passing(\"only 1 of 3 controllers",
            ),
            (&[(1, 9_000)], 1, &[], "Final(\"only 0 of 1 controllers"),
            (&[(7, 9_000)], 7, &[], "Ok"),
            (&[(7, 9_000)], 1, &[7], "Final(\"only 0 of 1 controllers"),
        ] {
            let voter = |(id, ms): &(i32, i64)| ReplicaView {
                id: BrokerId(*id),
                log_end_offset: None,
                last_fetch_ms: Some(*ms),
                last_caught_up_ms: None,
            };
            let voters: Vec<_> = fetches_ms.iter().map(voter).collect();
            let quorum = QuorumView {
                leader: voters[0].id,
                leader_epoch: LeaderEpoch(1),
                high_watermark: 0,
                voters,
                observers: Vec::new(),
            };
            let found = outcome(
                &Health {
                    quorum: Some(quorum),
                    ..health(&[1, 2, 3], &[1, 2, 3], 2)
                },
                node,
                down,
            );
            assert!(found.contains(expected), "{found}");
        }
    }
}
