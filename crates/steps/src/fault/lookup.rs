//! Queries the state of the cluster just before a step fires.
//!
//! This happens before the step's `requested` timestamp. Queries that the step does not depend on
//! get a short timeout, because a controller lookup blocks for seconds while there is no active
//! controller.

use std::time::Duration;

use tokio::time::timeout_at;

use super::poll::{PollResult, Poller, first_response, states};
use super::target::{Sight, TargetError};
use chaos_cluster::{Node, NodeState};
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::KeyType;
use chaos_member::control::Control;
use chaos_model::{Coordinator, Target};

/// Timeout for a query that only describes a node's roles.
const OPTIONAL_QUERY_TIMEOUT: Duration = Duration::from_millis(500);
const REQUIRED_QUERY_TIMEOUT: Duration = Duration::from_secs(5);

impl Poller {
    /// Replaces a coordinator role by the broker that has it. Other targets are returned unchanged.
    pub(super) async fn find_coordinator(
        &self,
        target: Target,
        members: &Control,
    ) -> Result<Target, TargetError> {
        let Target::Coordinator(role) = &target else {
            return Ok(target);
        };
        let (key_type, key) = match role {
            Coordinator::Group(name) => (
                KeyType::Group,
                members
                    .groups
                    .get(name)
                    .map_or(Some(name.clone()), |group| group.id()),
            ),
            Coordinator::Transaction(name, index) => {
                let of_producer = || Some(format!("{}{name}-{index}", members.prefix));
                (
                    KeyType::Transaction,
                    members
                        .groups
                        .get(name)
                        .map_or_else(of_producer, |group| group.transactional_id(*index)),
                )
            }
        };
        let key = key.ok_or_else(|| TargetError::NotUsed(target.to_string()))?;
        let find = || async {
            let brokers = self.running_brokers().await.unwrap_or_default();
            let requests = brokers.iter().map(|(_, listener)| {
                Box::pin(self.probe.coordinator_of(listener, key_type, &key)) as _
            });
            first_response(requests.collect::<Vec<_>>().into_iter())
                .await
                .map_or(PollResult::NotYet(String::new()), PollResult::Met)
        };
        let found = self
            .until(Duration::from_millis(100), REQUIRED_QUERY_TIMEOUT, find)
            .await;
        found
            .map(|(_, node)| Target::Node(node))
            .map_err(|_| TargetError::NoCoordinator(key.clone()))
    }

    /// The coordinators of those of the run's groups that have one.
    pub(super) async fn group_coordinators(&self, members: &Control) -> Vec<BrokerId> {
        let mut coordinators = Vec::new();
        for name in members.groups.keys() {
            let role = Target::Coordinator(Coordinator::Group(name.clone()));
            if let Ok(Target::Node(node)) = self.find_coordinator(role, members).await {
                coordinators.push(node);
            }
        }
        coordinators
    }

    /// Takes a snapshot with the data that `target` needs. For a fault it also includes the node's
    /// roles, if they arrive quickly.
    pub(super) async fn snapshot(&self, target: &Target, is_fault: bool) -> Sight {
        let states = states(&*self.cluster).await.unwrap_or_default();
        let (nodes, brokers) = members(self.cluster.nodes(), &states);
        let running = states
            .iter()
            .filter(|(_, state)| *state == NodeState::Running)
            .map(|(node, _)| *node);
        let up: Vec<_> = running
            .filter_map(|node| Some((node.id, node.client_listener.as_ref()?)))
            .collect();
        let limit = |is_needed| match (is_needed, is_fault) {
            (true, _) => REQUIRED_QUERY_TIMEOUT,
            (false, true) => OPTIONAL_QUERY_TIMEOUT,
            (false, false) => Duration::ZERO,
        };
        let until = |span| self.clock.instant_of(self.clock.now() + span);
        let controllers = up
            .iter()
            .map(|(_, listener)| Box::pin(self.probe.controller_of(listener)) as _);
        let controller = first_response(controllers.collect::<Vec<_>>().into_iter());
        let (view, controller) = tokio::join!(
            timeout_at(until(limit(target.needs_metadata())), self.any_view(&up)),
            timeout_at(until(limit(*target == Target::Controller)), controller),
        );
        Sight {
            nodes,
            brokers,
            running: up.iter().map(|(id, _)| *id).collect(),
            controller: controller.ok().flatten(),
            view: view.ok().flatten(),
            coordinators: Vec::new(),
        }
    }
}

/// Ids of the current nodes, and of the brokers among them. Only the container engine knows whether
/// a late-joining node has started.
fn members(nodes: &[Node], states: &[(&Node, NodeState)]) -> (Vec<BrokerId>, Vec<BrokerId>) {
    let has_joined = |node: &Node| {
        states
            .iter()
            .any(|(known, state)| known.id == node.id && *state != NodeState::NotStarted)
    };
    let members: Vec<&Node> = nodes
        .iter()
        .filter(|node| !node.joins_later || has_joined(node))
        .collect();
    (
        members.iter().map(|node| node.id).collect(),
        members
            .iter()
            .filter(|node| node.is_broker)
            .map(|node| node.id)
            .collect(),
    )
}
