//! The statically known state of each node at a point of the plan: up, down, paused or
//! disconnected.
//!
//! A step without effect fails the run, so steps that are certain to have none are rejected here.
//! After a step that targets a role, the state of every node that it may have hit is unknown, and
//! an unknown state passes every check.

use std::collections::BTreeMap;

use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_model::{Ceiling, Layout, LimitChange, Target};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KnownState {
    process: ProcessState,
    link: NetworkState,
    limits: KnownLimits,
}

/// A node's resource limits; `None` if unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KnownLimits {
    cpu_thousandths: Option<Ceiling>,
    memory_bytes: Option<Ceiling>,
}

const HEALTHY: KnownState = KnownState {
    process: ProcessState::Up,
    link: NetworkState::Connected,
    limits: KnownLimits {
        cpu_thousandths: Some(Ceiling::Usual),
        memory_bytes: Some(Ceiling::Usual),
    },
};
const UNKNOWN: KnownState = KnownState {
    process: ProcessState::Unknown,
    link: NetworkState::Unknown,
    limits: KnownLimits {
        cpu_thousandths: None,
        memory_bytes: None,
    },
};

/// The state of a node's process, with the line of the step that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProcessState {
    Up,
    Down { line: usize },
    Paused { line: usize },
    Unknown,
}

/// A node's network connectivity, with the line of the step that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NetworkState {
    Connected,
    Disconnected { line: usize },
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeChange {
    TakeDown,
    Start,
    Restart,
    Pause,
    Unpause,
    Disconnect,
    Connect,
    Limit(LimitChange),
}

impl NodeChange {
    /// Whether this is a repair. A repair cannot target a role, because roles select only healthy
    /// nodes.
    pub(crate) fn is_repair(self) -> bool {
        matches!(self, Self::Start | Self::Unpause | Self::Connect)
    }
}

#[derive(Debug)]
pub struct NodeStates {
    states: BTreeMap<BrokerId, KnownState>,
    brokers: Vec<BrokerId>,
    controllers: Vec<BrokerId>,
    /// If set, `controllers` are ZooKeeper servers, and the active controller is a broker.
    pub(crate) uses_zookeeper: bool,
    /// Whether every step so far was valid. If not, any node may be in any state.
    certain: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoEffect {
    pub(crate) message: String,
    pub(crate) hint: String,
}

impl NodeStates {
    pub(crate) fn new(layout: Option<Layout>) -> Self {
        let ids = |select: fn(Layout) -> Vec<BrokerId>| layout.map(select).unwrap_or_default();
        Self::of(ids(Layout::brokers), ids(Layout::controllers))
    }

    pub fn of(brokers: Vec<BrokerId>, controllers: Vec<BrokerId>) -> Self {
        let states = brokers
            .iter()
            .chain(&controllers)
            .map(|node| (*node, HEALTHY))
            .collect_tree();
        Self {
            states,
            brokers,
            controllers,
            uses_zookeeper: false,
            certain: true,
        }
    }

    pub fn with_zookeeper(self, uses_zookeeper: bool) -> Self {
        Self {
            uses_zookeeper,
            ..self
        }
    }

    pub(crate) fn dedicated_role(&self) -> &'static str {
        if self.uses_zookeeper {
            "ZooKeeper server"
        } else {
            "dedicated controller"
        }
    }

    /// Whether the node exists at this point. Without a layout, any ID is accepted.
    pub(crate) fn has(&self, node: BrokerId) -> bool {
        self.states.is_empty() || self.states.contains_key(&node)
    }

    /// The brokers at this point; empty without a layout.
    pub(crate) fn brokers(&self) -> &[BrokerId] {
        &self.brokers
    }

    /// Adds a broker and returns its ID.
    pub(crate) fn join(&mut self) -> BrokerId {
        let next = self.next();
        self.states.insert(next, HEALTHY);
        self.brokers.push(next);
        next
    }

    /// The id of the next broker that joins.
    pub(crate) fn next(&self) -> BrokerId {
        BrokerId(
            self.states
                .keys()
                .last()
                .map_or(0, |last| last.0)
                .saturating_add(1),
        )
    }

    /// The number of nodes at this point.
    pub(crate) fn count(&self) -> usize {
        self.states.len()
    }

    /// Applies a step, and returns the reason if it is certain to have no effect.
    pub(crate) fn apply(
        &mut self,
        change: NodeChange,
        target: &Target,
        line: usize,
    ) -> Option<NoEffect> {
        match target {
            Target::All => self.apply_to_all(change, line),
            _ if target.is_fixed() => self.named(target).into_iter().fold(None, |first, node| {
                first.or(self.apply_to_node(change, node, line))
            }),
            _ => {
                self.forget(target, change);
                None
            }
        }
    }

    /// The nodes of a target that is an ID or a rack; otherwise none.
    pub(crate) fn named(&self, target: &Target) -> Vec<BrokerId> {
        match target {
            Target::Node(node) => vec![*node],
            Target::Rack(rack) => rack.select(&self.brokers),
            _ => Vec::new(),
        }
    }

    /// The nodes of a target. For a role, one of those that can have it: if possible, one that is
    /// no controller.
    pub(crate) fn example_of(&self, target: &Target) -> Vec<BrokerId> {
        if target.is_fixed() {
            return self.named(target);
        }
        let available = self.candidates(target).iter().filter(|node| {
            self.states
                .get(node)
                .is_none_or(|known| !known.is_unavailable())
        });
        Vec::from_iter(
            available
                .min_by_key(|node| self.controllers.contains(node))
                .copied(),
        )
    }

    /// The nodes that can have a role.
    fn candidates(&self, role: &Target) -> &[BrokerId] {
        if *role == Target::Controller && !self.uses_zookeeper {
            &self.controllers
        } else {
            &self.brokers
        }
    }

    fn apply_to_node(
        &mut self,
        change: NodeChange,
        node: BrokerId,
        line: usize,
    ) -> Option<NoEffect> {
        let known = self.states.get_mut(&node)?;
        let rejection = no_effect(change, node, *known);
        *known = known.after(change, line);
        rejection
    }

    /// `all` means every broker, so the step fails if it has no effect on any one of them.
    fn apply_to_all(&mut self, change: NodeChange, line: usize) -> Option<NoEffect> {
        let mut rejection = None;
        for node in self.brokers.clone() {
            // An earlier step by role hit only one node, so a repair of all nodes has no effect on
            // the others.
            let is_one_of_several = self.certain
                && change.is_repair()
                && self
                    .states
                    .get(&node)
                    .is_some_and(|known| known.is_unknown_for(change));
            let of_node = self
                .apply_to_node(change, node, line)
                .or_else(|| is_one_of_several.then(|| some_are_healthy(change)));
            rejection = rejection.or(of_node);
        }
        rejection
    }

    /// Marks all states as unknown, because an invalid step may have changed anything.
    pub(crate) fn forget_all(&mut self) {
        self.certain = false;
        for known in self.states.values_mut() {
            *known = UNKNOWN;
        }
    }

    /// A role may select any candidate, so each state that the change could affect becomes unknown.
    fn forget(&mut self, role: &Target, change: NodeChange) {
        for node in &self.candidates(role).to_vec() {
            let Some(known) = self.states.get_mut(node) else {
                continue;
            };
            match change {
                NodeChange::TakeDown | NodeChange::Pause if known.process == ProcessState::Up => {
                    known.process = ProcessState::Unknown;
                }
                NodeChange::Disconnect if known.link == NetworkState::Connected => {
                    known.link = NetworkState::Unknown;
                }
                NodeChange::Limit(limit) => known.limits = known.limits.after_uncertain(limit),
                _ => {}
            }
        }
    }

    /// The controllers known to be unavailable and the quorum's size, if the rest are not a
    /// majority. `also` lists nodes that a step takes down temporarily.
    pub(crate) fn lost_quorum(&self, also: &[BrokerId]) -> Option<(Vec<BrokerId>, usize)> {
        let out = |node: &BrokerId| {
            also.contains(node)
                || self
                    .states
                    .get(node)
                    .is_some_and(|known| known.is_unavailable())
        };
        let lost: Vec<BrokerId> = self.controllers.iter().copied().filter(out).collect();
        let total = self.controllers.len();
        // A single-node cluster obviously loses its quorum with the node, which needs no warning.
        // Without controllers, they are unknown.
        (self.states.len() > 1 && total > 0 && (total - lost.len()) * 2 <= total)
            .then_some((lost, total))
    }
}

impl KnownState {
    fn after(self, change: NodeChange, line: usize) -> Self {
        match change {
            NodeChange::TakeDown => Self {
                process: ProcessState::Down { line },
                ..self
            },
            NodeChange::Start | NodeChange::Restart | NodeChange::Unpause => Self {
                process: ProcessState::Up,
                ..self
            },
            NodeChange::Pause => Self {
                process: ProcessState::Paused { line },
                ..self
            },
            NodeChange::Disconnect => Self {
                link: NetworkState::Disconnected { line },
                ..self
            },
            NodeChange::Connect => Self {
                link: NetworkState::Connected,
                ..self
            },
            NodeChange::Limit(limit) => Self {
                limits: self.limits.after(limit),
                ..self
            },
        }
    }

    /// Whether the state that this repair depends on is unknown.
    fn is_unknown_for(self, change: NodeChange) -> bool {
        if change == NodeChange::Connect {
            self.link == NetworkState::Unknown
        } else {
            self.process == ProcessState::Unknown
        }
    }

    fn is_unavailable(self) -> bool {
        matches!(
            self.process,
            ProcessState::Down { .. } | ProcessState::Paused { .. }
        ) || matches!(self.link, NetworkState::Disconnected { .. })
    }
}

impl KnownLimits {
    fn after(self, limit: LimitChange) -> Self {
        Self {
            cpu_thousandths: limit.cpu_thousandths.or(self.cpu_thousandths),
            memory_bytes: limit.memory_bytes.or(self.memory_bytes),
        }
    }

    /// The limits after a change that may have hit another node. A value stays known only if it is
    /// the same either way.
    fn after_uncertain(self, limit: LimitChange) -> Self {
        let after = self.after(limit);
        Self {
            cpu_thousandths: self
                .cpu_thousandths
                .filter(|known| after.cpu_thousandths == Some(*known)),
            memory_bytes: self
                .memory_bytes
                .filter(|known| after.memory_bytes == Some(*known)),
        }
    }
}

fn some_are_healthy(change: NodeChange) -> NoEffect {
    let (state, hint) = match change {
        NodeChange::Connect => ("disconnected", "use the node ID in both steps"),
        _ => ("down", "use `restart` to stop and start a node by role"),
    };
    NoEffect {
        message: format!(
            "not every broker is {state} at this step, because a role selects only one broker"
        ),
        hint: hint.to_owned(),
    }
}

fn no_effect(change: NodeChange, node: BrokerId, known: KnownState) -> Option<NoEffect> {
    let reject = |message: String, first: &str| {
        Some(NoEffect {
            message,
            hint: format!("{first}; a step that has no effect fails the run"),
        })
    };
    match (change, known.process, known.link) {
        (NodeChange::Limit(limit), ..) if known.limits.after(limit) == known.limits => reject(
            format!("node {node} already has these limits: {limit}"),
            "set a different limit, or remove one with \"none\"",
        ),
        (NodeChange::Limit(_), ..) => None,
        (NodeChange::Disconnect, _, NetworkState::Connected | NetworkState::Unknown)
        | (NodeChange::Connect, _, NetworkState::Disconnected { .. } | NetworkState::Unknown) => {
            None
        }
        (NodeChange::Disconnect, _, NetworkState::Disconnected { line }) => reject(
            format!("node {node} was already disconnected by the step on line {line}"),
            "connect it first",
        ),
        (NodeChange::Connect, _, NetworkState::Connected) => reject(
            format!("node {node} is not disconnected at this step"),
            "disconnect it first",
        ),
        (_, ProcessState::Unknown, _)
        | (NodeChange::TakeDown | NodeChange::Restart | NodeChange::Pause, ProcessState::Up, _)
        | (NodeChange::Start, ProcessState::Down { .. }, _)
        | (NodeChange::Unpause, ProcessState::Paused { .. }, _) => None,
        (
            NodeChange::TakeDown | NodeChange::Restart | NodeChange::Pause,
            ProcessState::Down { line },
            _,
        ) => reject(
            format!("node {node} is already down after the step on line {line}"),
            "start it first",
        ),
        (
            NodeChange::TakeDown | NodeChange::Restart | NodeChange::Pause,
            ProcessState::Paused { line },
            _,
        ) => reject(
            format!("node {node} was paused by the step on line {line}"),
            "unpause it first",
        ),
        (NodeChange::Start, ProcessState::Up, _) => reject(
            format!("node {node} is not down at this step"),
            "kill or stop it first",
        ),
        (NodeChange::Start, ProcessState::Paused { line }, _) => reject(
            format!("node {node} is not down; it was paused by the step on line {line}"),
            "use `unpause` instead",
        ),
        (NodeChange::Unpause, ProcessState::Up | ProcessState::Down { .. }, _) => reject(
            format!("node {node} is not paused at this step"),
            "pause it first",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> NodeStates {
        NodeStates::new(Some(Layout::Combined { nodes: 3 }))
    }

    #[test]
    fn a_second_kill_has_no_effect_until_a_start() {
        let mut nodes = three();
        let two = Target::Node(BrokerId(2));
        assert_eq!(nodes.apply(NodeChange::TakeDown, &two, 5), None);
        assert!(
            nodes
                .apply(NodeChange::TakeDown, &two, 6)
                .unwrap()
                .message
                .contains("line 5")
        );
        assert_eq!(nodes.apply(NodeChange::Start, &two, 7), None);
        assert!(nodes.apply(NodeChange::Start, &two, 8).is_some());
    }

    #[test]
    fn a_role_leaves_every_node_that_it_may_have_hit_unknown() {
        let mut nodes = three();
        assert_eq!(nodes.apply(NodeChange::TakeDown, &Target::Random, 5), None);
        assert_eq!(
            nodes.apply(NodeChange::Start, &Target::Node(BrokerId(1)), 6),
            None
        );
        assert!(
            nodes
                .apply(NodeChange::Start, &Target::Node(BrokerId(1)), 7)
                .is_some(),
            "node 1 is surely up now"
        );
    }

    #[test]
    fn a_step_on_all_must_affect_every_broker() {
        let mut nodes = three();
        nodes.apply(NodeChange::TakeDown, &Target::Node(BrokerId(3)), 5);
        assert!(
            nodes
                .apply(NodeChange::Start, &Target::All, 6)
                .unwrap()
                .message
                .contains("node 1 is not down")
        );
        assert_eq!(nodes.apply(NodeChange::TakeDown, &Target::All, 7), None);
        assert_eq!(nodes.apply(NodeChange::Start, &Target::All, 8), None);
        nodes.apply(NodeChange::TakeDown, &Target::Random, 9);
        assert_eq!(
            nodes.apply(NodeChange::Start, &Target::All, 10),
            Some(some_are_healthy(NodeChange::Start))
        );
        nodes.forget_all();
        assert_eq!(nodes.apply(NodeChange::Start, &Target::All, 11), None);
    }

    #[test]
    fn network_and_process_states_are_independent() {
        let mut nodes = three();
        let two = Target::Node(BrokerId(2));
        assert!(
            nodes
                .apply(NodeChange::Connect, &two, 4)
                .unwrap()
                .message
                .contains("is not disconnected")
        );
        assert_eq!(nodes.apply(NodeChange::Disconnect, &two, 5), None);
        assert!(
            nodes
                .apply(NodeChange::Disconnect, &two, 6)
                .unwrap()
                .message
                .contains("line 5")
        );
        assert_eq!(
            nodes.apply(NodeChange::TakeDown, &two, 7),
            None,
            "also off the network a process can be killed"
        );
        assert_eq!(nodes.apply(NodeChange::Start, &two, 8), None);
        assert_eq!(nodes.apply(NodeChange::Connect, &two, 9), None);
        nodes.apply(NodeChange::Disconnect, &Target::Random, 10);
        assert_eq!(
            nodes.apply(NodeChange::Connect, &Target::All, 11),
            Some(some_are_healthy(NodeChange::Connect))
        );
    }

    #[test]
    fn a_limit_that_is_there_already_has_no_effect() {
        let mut nodes = three();
        let two = Target::Node(BrokerId(2));
        let cpus = |ceiling| {
            NodeChange::Limit(LimitChange {
                cpu_thousandths: Some(ceiling),
                memory_bytes: None,
            })
        };
        let half = Ceiling::AtMost(500);
        assert!(nodes.apply(cpus(Ceiling::Usual), &two, 4).is_some());
        assert_eq!(nodes.apply(cpus(half), &two, 5), None);
        assert!(nodes.apply(cpus(half), &two, 6).is_some());
        let both = NodeChange::Limit(LimitChange {
            cpu_thousandths: Some(half),
            memory_bytes: Some(Ceiling::AtMost(1 << 29)),
        });
        assert_eq!(nodes.apply(both, &two, 7), None, "the memory is new");
        nodes.apply(cpus(Ceiling::Usual), &Target::Random, 8);
        assert_eq!(
            nodes.apply(cpus(half), &two, 9),
            None,
            "it may have been node 2 that was freed"
        );
        assert!(
            nodes
                .apply(cpus(Ceiling::Usual), &Target::Node(BrokerId(1)), 10)
                .is_some(),
            "node 1 was free all the time"
        );
    }

    #[test]
    fn a_broker_that_joins_is_one_of_all() {
        let mut nodes = three();
        assert!(!nodes.has(BrokerId(4)));
        assert_eq!(nodes.join(), BrokerId(4));
        assert!(nodes.has(BrokerId(4)) && nodes.brokers().len() == 4);
        nodes.apply(NodeChange::TakeDown, &Target::All, 5);
        assert_eq!(
            nodes.apply(NodeChange::Start, &Target::Node(BrokerId(4)), 6),
            None
        );
        assert!(
            NodeStates::new(None).has(BrokerId(9)),
            "nothing is known of a broken section"
        );
    }

    #[test]
    fn losing_two_of_three_controllers_loses_the_quorum() {
        let mut nodes = three();
        nodes.apply(NodeChange::TakeDown, &Target::Node(BrokerId(3)), 5);
        assert_eq!(nodes.lost_quorum(&[]), None);
        assert_eq!(
            nodes.lost_quorum(&[BrokerId(2)]),
            Some((vec![BrokerId(2), BrokerId(3)], 3))
        );
        nodes.apply(NodeChange::Pause, &Target::Node(BrokerId(1)), 6);
        assert_eq!(
            nodes.lost_quorum(&[]),
            Some((vec![BrokerId(1), BrokerId(3)], 3))
        );
        nodes.apply(NodeChange::Unpause, &Target::Node(BrokerId(1)), 7);
        nodes.apply(NodeChange::Disconnect, &Target::Node(BrokerId(2)), 8);
        assert_eq!(
            nodes.lost_quorum(&[]),
            Some((vec![BrokerId(2), BrokerId(3)], 3))
        );
        assert_eq!(NodeStates::new(None).lost_quorum(&[]), None);
    }
}
