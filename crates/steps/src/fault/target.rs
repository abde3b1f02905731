//! Resolves a step's target to node ids when the step fires.
//!
//! Pure: `lookup` queries the brokers and passes in the result.

use rand::RngExt;
use rand_chacha::ChaCha12Rng;

use chaos_common::ids::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use chaos_kafka::admin::{ClusterView, PartitionView};
use chaos_model::{Rack, Target};

/// A snapshot of the cluster just before a step fires.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sight {
    /// Ids of all nodes.
    pub(crate) nodes: Vec<BrokerId>,
    /// Ids of the nodes that are brokers, in order.
    pub(crate) brokers: Vec<BrokerId>,
    /// Brokers that the container engine reports as running, in order.
    pub(crate) running: Vec<BrokerId>,
    /// The active controller, if one could be found.
    pub(crate) controller: Option<BrokerId>,
    /// A running broker's metadata for all topics, if one responded.
    pub(crate) view: Option<ClusterView>,
    /// The coordinator of each of the run's consumer groups, if the target depends on them.
    pub(crate) coordinators: Vec<BrokerId>,
}

/// A node that a target resolved to, and its roles just before the step fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedNode {
    /// The node id.
    pub id: BrokerId,
    /// Whether it was the active controller. `None` if the query timed out or was not needed, as
    /// for a start.
    pub was_controller: Option<bool>,
    /// Number of partitions that it led. `None` if the query timed out or was not needed.
    pub led: Option<usize>,
}

/// Why a target resolves to no node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// No node has this id.
    #[error("node {0} does not exist")]
    NoSuchNode(BrokerId),
    /// No running broker responded.
    #[error("cannot resolve {0}: no running broker responded")]
    NoResponse(String),
    /// The partition does not exist.
    #[error("partition {0} does not exist")]
    NoSuchPartition(TopicPartition),
    /// The partition has no leader.
    #[error("partition {0} has no leader")]
    NoLeader(TopicPartition),
    /// The partition's ISR contains no follower.
    #[error("partition {0} has no follower in its ISR")]
    NoFollower(TopicPartition),
    /// No running broker reports an active controller.
    #[error("no running broker reports an active controller")]
    NoController,
    /// A link from a node to itself.
    #[error("node {0} has no link to itself")]
    NoLinkToItself(BrokerId),
    /// No broker is running.
    #[error("no broker is running")]
    NobodyRuns,
    /// All spare brokers have already joined.
    #[error("no spare broker is left to add to the cluster")]
    NobodyJoins,
    /// FindCoordinator fails for this group ID or transactional ID.
    #[error("no running broker reports a coordinator for `{0}`")]
    NoCoordinator(String),
    /// No broker is in this rack.
    #[error("rack `{0}` has no broker")]
    EmptyRack(String),
    /// The cluster and the plan disagree on whether this broker is in this rack.
    #[error("the cluster and the plan's `racks` disagree on whether broker {0} is in rack `{1}`")]
    WrongRack(BrokerId, String),
    /// An application has used no group ID or transactional ID.
    #[error("cannot resolve {0}: the application has not used such a coordinator")]
    NotUsed(String),
}

/// Resolves `target` to at least one node. A coordinator target must already have been replaced by
/// its node.
pub(crate) fn nodes_of(
    target: &Target,
    snapshot: &Sight,
    rng: &mut ChaCha12Rng,
) -> Result<Vec<ResolvedNode>, TargetError> {
    let ids = match target {
        Target::Node(node) if snapshot.nodes.contains(node) => vec![*node],
        Target::Node(node) => return Err(TargetError::NoSuchNode(*node)),
        Target::LeaderOf(partition) => {
            let view = partition_of(partition, snapshot)?;
            vec![
                view.leader
                    .ok_or_else(|| TargetError::NoLeader(partition.clone()))?,
            ]
        }
        Target::LeaderIn(topic) => vec![leader_in(topic, snapshot)?],
        Target::FollowerOf(partition) => {
            let view = partition_of(partition, snapshot)?;
            let mut followers = view
                .replicas
                .iter()
                .filter(|replica| view.isr.contains(replica) && Some(**replica) != view.leader);
            vec![
                *followers
                    .next()
                    .ok_or_else(|| TargetError::NoFollower(partition.clone()))?,
            ]
        }
        Target::Controller => vec![snapshot.controller.ok_or(TargetError::NoController)?],
        Target::Random if snapshot.running.is_empty() => return Err(TargetError::NobodyRuns),
        Target::Random => vec![snapshot.running[rng.random_range(0..snapshot.running.len())]],
        Target::All if snapshot.brokers.is_empty() => return Err(TargetError::NobodyRuns),
        Target::All => snapshot.brokers.clone(),
        Target::Rack(rack) => brokers_in(rack, snapshot)?,
        Target::Coordinator(_) => return Err(TargetError::NoCoordinator(target.to_string())),
    };
    Ok(ids.into_iter().map(|id| describe(id, snapshot)).collect())
}

/// A consumer whose coordinator is cut off may stop working before it writes to that broker.
fn leader_in(topic: &TopicName, snapshot: &Sight) -> Result<BrokerId, TargetError> {
    let first = TopicPartition {
        topic: topic.clone(),
        partition: PartitionIndex(0),
    };
    partition_of(&first, snapshot)?;
    let topics = snapshot.view.iter().flat_map(|view| &view.topics);
    let partitions = topics
        .filter(|view| view.name == *topic)
        .flat_map(|view| &view.partitions);
    let groups_of = |broker: &BrokerId| {
        snapshot
            .coordinators
            .iter()
            .filter(|coordinator| *coordinator == broker)
            .count()
    };
    partitions
        .filter_map(|partition| partition.leader)
        .min_by_key(groups_of)
        .ok_or(TargetError::NoLeader(first))
}

fn brokers_in(rack: &Rack, snapshot: &Sight) -> Result<Vec<BrokerId>, TargetError> {
    let ids = rack.select(&snapshot.brokers);
    let mut listed = snapshot.view.iter().flat_map(|view| &view.brokers);
    if let Some(broker) = listed
        .find(|broker| ids.contains(&broker.id) != (broker.rack.as_deref() == Some(&rack.name)))
    {
        return Err(TargetError::WrongRack(broker.id, rack.name.clone()));
    }
    if ids.is_empty() {
        Err(TargetError::EmptyRack(rack.name.clone()))
    } else {
        Ok(ids)
    }
}

fn partition_of<'a>(
    partition: &TopicPartition,
    snapshot: &'a Sight,
) -> Result<&'a PartitionView, TargetError> {
    let view = snapshot
        .view
        .as_ref()
        .ok_or_else(|| TargetError::NoResponse(partition.to_string()))?;
    view.partition(partition)
        .ok_or_else(|| TargetError::NoSuchPartition(partition.clone()))
}

fn describe(id: BrokerId, snapshot: &Sight) -> ResolvedNode {
    let led_in = |view: &ClusterView| {
        view.topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .filter(|partition| partition.leader == Some(id))
            .count()
    };
    ResolvedNode {
        id,
        was_controller: snapshot.controller.map(|controller| controller == id),
        led: snapshot.view.as_ref().map(led_in),
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::rand_core::SeedableRng;

    use super::*;
    use crate::fault::inject::tests::ids;
    use chaos_common::ids::{HostPort, orders};
    use chaos_kafka::admin::{BrokerView, TopicView};

    fn partition(index: i32, leader: Option<i32>, isr: &[i32]) -> PartitionView {
        PartitionView {
            leader: leader.map(BrokerId),
            ..PartitionView::sample(index, None, &[3, 1, 2], isr)
        }
    }

    fn snapshot() -> Sight {
        let partitions = vec![
            partition(0, Some(3), &[2, 3, 1]),
            partition(1, None, &[1]),
            partition(2, Some(3), &[3]),
        ];
        let orders = TopicView::orders(partitions);
        Sight {
            nodes: ids(&[1, 2, 3, 4]),
            brokers: ids(&[1, 2, 3]),
            running: ids(&[1, 3]),
            controller: Some(BrokerId(4)),
            coordinators: Vec::new(),
            view: Some(ClusterView {
                topics: vec![orders],
                ..ClusterView::default()
            }),
        }
    }

    fn resolved(target: &Target, snapshot: &Sight) -> Result<Vec<i32>, TargetError> {
        let nodes = nodes_of(target, snapshot, &mut ChaCha12Rng::seed_from_u64(7))?;
        Ok(nodes.iter().map(|node| node.id.0).collect())
    }

    #[test]
    fn a_role_becomes_a_node() {
        let rows = [
            (Target::Node(BrokerId(2)), vec![2]),
            (Target::LeaderOf(orders(0)), vec![3]),
            // Use replica order, not ISR order, so that the choice does not depend on which
            // follower rejoined last.
            (Target::FollowerOf(orders(0)), vec![1]),
            (Target::Controller, vec![4]),
            (Target::All, vec![1, 2, 3]),
        ];
        for (target, nodes) in rows {
            assert_eq!(resolved(&target, &snapshot()), Ok(nodes), "{target:?}");
        }
    }

    #[test]
    fn the_leader_in_a_topic_avoids_the_coordinators() {
        let partitions = vec![partition(0, Some(3), &[3]), partition(1, Some(1), &[1])];
        for (coordinators, leader) in [(&[][..], 3), (&[3], 1), (&[1], 3), (&[3, 1, 3], 1)] {
            let mut snapshot = Sight {
                coordinators: coordinators.iter().map(|id| BrokerId(*id)).collect(),
                ..snapshot()
            };
            snapshot.view.as_mut().unwrap().topics = vec![TopicView::orders(partitions.clone())];
            assert_eq!(
                resolved(&Target::LeaderIn("orders".into()), &snapshot),
                Ok(vec![leader])
            );
        }
    }

    #[test]
    fn a_rack_includes_its_stopped_brokers_and_must_match_the_cluster() {
        let rack = |name| {
            Target::Rack(Rack {
                name: String::from(name),
                all: vec!["a".into(), "b".into()],
            })
        };
        assert_eq!(
            (
                resolved(&rack("a"), &snapshot()),
                resolved(&rack("b"), &snapshot())
            ),
            (Ok(vec![1, 3]), Ok(vec![2]))
        );
        assert_eq!(
            resolved(&rack("c"), &snapshot()),
            Err(TargetError::EmptyRack("c".into()))
        );
        let mut snapshot = snapshot();
        let broker = BrokerView {
            id: BrokerId(3),
            listener: HostPort::new("127.0.0.1", 1),
            rack: Some("b".into()),
            is_fenced: false,
        };
        snapshot.view.as_mut().unwrap().brokers.push(broker);
        for name in ["a", "b"] {
            assert_eq!(
                resolved(&rack(name), &snapshot),
                Err(TargetError::WrongRack(BrokerId(3), name.into()))
            );
        }
    }

    #[test]
    fn a_target_without_a_node_is_an_error() {
        let full = snapshot();
        let empty = Sight {
            nodes: ids(&[1]),
            ..Sight::default()
        };
        let rows = [
            (
                Target::Node(BrokerId(9)),
                &full,
                TargetError::NoSuchNode(BrokerId(9)),
            ),
            (
                Target::LeaderOf(orders(7)),
                &full,
                TargetError::NoSuchPartition(orders(7)),
            ),
            (
                Target::LeaderOf(orders(1)),
                &full,
                TargetError::NoLeader(orders(1)),
            ),
            (
                Target::FollowerOf(orders(2)),
                &full,
                TargetError::NoFollower(orders(2)),
            ),
            (
                Target::LeaderOf(orders(0)),
                &empty,
                TargetError::NoResponse("orders/0".to_owned()),
            ),
            (Target::Controller, &empty, TargetError::NoController),
            (Target::Random, &empty, TargetError::NobodyRuns),
            (Target::All, &empty, TargetError::NobodyRuns),
        ];
        for (target, snapshot, error) in rows {
            assert_eq!(resolved(&target, snapshot), Err(error));
        }
    }

    #[test]
    fn random_takes_only_running_brokers_and_repeats_with_its_seed() {
        let draw = |seed| {
            let mut rng = ChaCha12Rng::seed_from_u64(seed);
            (0..32)
                .map(|_| {
                    nodes_of(&Target::Random, &snapshot(), &mut rng).unwrap()[0]
                        .id
                        .0
                })
                .collect::<Vec<_>>()
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
        assert!(draw(7).contains(&1) && draw(7).contains(&3) && !draw(7).contains(&2));
    }

    #[test]
    fn a_resolved_node_has_its_roles() {
        let mut rng = ChaCha12Rng::seed_from_u64(7);
        let node = nodes_of(&Target::Node(BrokerId(3)), &snapshot(), &mut rng).unwrap()[0];
        assert_eq!(
            node,
            ResolvedNode {
                id: BrokerId(3),
                was_controller: Some(false),
                led: Some(2)
            }
        );
        let empty = Sight {
            nodes: ids(&[3]),
            ..Sight::default()
        };
        let node = nodes_of(&Target::Node(BrokerId(3)), &empty, &mut rng).unwrap()[0];
        assert_eq!(
            node,
            ResolvedNode {
                id: BrokerId(3),
                was_controller: None,
                led: None
            }
        );
    }
}
