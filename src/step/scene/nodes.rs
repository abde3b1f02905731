//! The statically known state of each node at a point of the plan: up, down, paused or disconnected.
//!
//! A step without effect fails the run, so steps that are certain to have none are rejected here. After a step that targets a role, the
//! state of every node that it may have hit is unknown, and an unknown state passes every check.

use std::collections::BTreeMap;

use crate::ids::BrokerId;
use crate::model::{Ceiling, Layout, LimitChange, Target};

/// The known state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Known {
    process: Process,
    link: Link,
    limits: Limits,
}

/// A node's resource limits; `None` if unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limits {
    cpu_thousandths: Option<Ceiling>,
    memory_bytes: Option<Ceiling>,
}

/// The state of a node before any step.
const WELL: Known = Known {
    process: Process::Up,
    link: Link::On,
    limits: Limits { cpu_thousandths: Some(Ceiling::Usual), memory_bytes: Some(Ceiling::Usual) },
};
/// The state of a node about which nothing is known.
const ANYHOW: Known =
    Known { process: Process::Unknown, link: Link::Unknown, limits: Limits { cpu_thousandths: None, memory_bytes: None } };

/// The state of a node's process, with the line of the step that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Process {
    Up,
    Down { line: usize },
    Paused { line: usize },
    Unknown,
}

/// A node's network connectivity, with the line of the step that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    On,
    Off { line: usize },
    Unknown,
}

/// What a step does to its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    TakeDown,
    Start,
    Restart,
    Pause,
    Unpause,
    Disconnect,
    Connect,
    Limit(LimitChange),
}

impl Change {
    /// Whether this is a repair. A repair cannot target a role, because roles select only healthy nodes.
    pub(crate) fn is_undoing(self) -> bool {
        matches!(self, Self::Start | Self::Unpause | Self::Connect)
    }
}

/// The nodes' states.
#[derive(Debug)]
pub(crate) struct Nodes {
    states: BTreeMap<BrokerId, Known>,
    brokers: Vec<BrokerId>,
    controllers: Vec<BrokerId>,
    /// If set, `controllers` are ZooKeeper servers, and the active controller is a broker.
    pub(crate) uses_zookeeper: bool,
    /// Whether every step so far was valid. If not, any node may be in any state.
    certain: bool,
}

/// Why a step would have no effect, with a hint.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoEffect {
    pub(crate) message: String,
    pub(crate) hint: String,
}

impl Nodes {
    pub(crate) fn new(layout: Option<Layout>) -> Self {
        let ids = |of: fn(Layout) -> Vec<BrokerId>| layout.map(of).unwrap_or_default();
        Self::of(ids(Layout::brokers), ids(Layout::controllers))
    }

    pub(crate) fn of(brokers: Vec<BrokerId>, controllers: Vec<BrokerId>) -> Self {
        let states = brokers.iter().chain(&controllers).map(|node| (*node, WELL)).collect();
        Self { states, brokers, controllers, uses_zookeeper: false, certain: true }
    }

    pub(crate) fn with_zookeeper(self, uses_zookeeper: bool) -> Self {
        Self { uses_zookeeper, ..self }
    }

    /// The name for a node that is not a broker.
    pub(crate) fn dedicated_role(&self) -> &'static str {
        if self.uses_zookeeper { "ZooKeeper server" } else { "dedicated controller" }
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
        self.states.insert(next, WELL);
        self.brokers.push(next);
        next
    }

    /// The id of the next broker that joins.
    pub(crate) fn next(&self) -> BrokerId {
        BrokerId(self.states.keys().last().map_or(0, |last| last.0).saturating_add(1))
    }

    /// The number of nodes at this point.
    pub(crate) fn count(&self) -> usize {
        self.states.len()
    }

    /// Applies a step, and returns the reason if it is certain to have no effect.
    pub(crate) fn apply(&mut self, change: Change, target: &Target, line: usize) -> Option<NoEffect> {
        match target {
            Target::All => self.apply_to_all(change, line),
            _ if target.is_fixed() => {
                self.named(target).into_iter().fold(None, |first, node| first.or(self.apply_to_node(change, node, line)))
            }
            Target::Controller if !self.uses_zookeeper => {
                self.forget(&self.controllers.clone(), change);
                None
            }
            _ => {
                self.forget(&self.brokers.clone(), change);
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

    fn apply_to_node(&mut self, change: Change, node: BrokerId, line: usize) -> Option<NoEffect> {
        let known = self.states.get_mut(&node)?;
        let refusal = no_effect(change, node, *known);
        *known = known.after(change, line);
        refusal
    }

    /// `all` means every broker, so the step fails if it has no effect on any one of them.
    fn apply_to_all(&mut self, change: Change, line: usize) -> Option<NoEffect> {
        let mut refusal = None;
        for node in self.brokers.clone() {
            // An earlier step by role hit only one node, so a repair of all nodes has no effect on the others.
            let is_one_of_several =
                self.certain && change.is_undoing() && self.states.get(&node).is_some_and(|known| known.may_suit(change));
            let of_node = self.apply_to_node(change, node, line).or_else(|| is_one_of_several.then(|| some_are_well(change)));
            refusal = refusal.or(of_node);
        }
        refusal
    }

    /// Marks all states as unknown, because an invalid step may have changed anything.
    pub(crate) fn forget_all(&mut self) {
        self.certain = false;
        for known in self.states.values_mut() {
            *known = ANYHOW;
        }
    }

    /// A role may select any candidate, so each state that the change could affect becomes unknown.
    fn forget(&mut self, candidates: &[BrokerId], change: Change) {
        for node in candidates {
            let Some(known) = self.states.get_mut(node) else { continue };
            match change {
                Change::TakeDown | Change::Pause if known.process == Process::Up => known.process = Process::Unknown,
                Change::Disconnect if known.link == Link::On => known.link = Link::Unknown,
                Change::Limit(limit) => known.limits = known.limits.perhaps(limit),
                _ => {}
            }
        }
    }

    /// The controllers known to be unavailable and the quorum's size, if the rest are not a majority. `also` lists nodes that a step takes
    /// down temporarily.
    pub(crate) fn lost_quorum(&self, also: &[BrokerId]) -> Option<(Vec<BrokerId>, usize)> {
        let out = |node: &BrokerId| also.contains(node) || self.states.get(node).is_some_and(|known| known.is_out());
        let lost: Vec<BrokerId> = self.controllers.iter().copied().filter(out).collect();
        let total = self.controllers.len();
        // A single-node cluster obviously loses its quorum with the node, which needs no warning.
        (self.states.len() > 1 && (total - lost.len()) * 2 <= total).then_some((lost, total))
    }
}

impl Known {
    fn after(self, change: Change, line: usize) -> Self {
        match change {
            Change::TakeDown => Self { process: Process::Down { line }, ..self },
            Change::Start | Change::Restart | Change::Unpause => Self { process: Process::Up, ..self },
            Change::Pause => Self { process: Process::Paused { line }, ..self },
            Change::Disconnect => Self { link: Link::Off { line }, ..self },
            Change::Connect => Self { link: Link::On, ..self },
            Change::Limit(limit) => Self { limits: self.limits.after(limit), ..self },
        }
    }

    /// Whether the state that this repair depends on is unknown.
    fn may_suit(self, change: Change) -> bool {
        if change == Change::Connect { self.link == Link::Unknown } else { self.process == Process::Unknown }
    }

    fn is_out(self) -> bool {
        matches!(self.process, Process::Down { .. } | Process::Paused { .. }) || matches!(self.link, Link::Off { .. })
    }
}

impl Limits {
    fn after(self, limit: LimitChange) -> Self {
        Self { cpu_thousandths: limit.cpu_thousandths.or(self.cpu_thousandths), memory_bytes: limit.memory_bytes.or(self.memory_bytes) }
    }

    /// The limits after a change that may have hit another node. A value stays known only if it is the same either way.
    fn perhaps(self, limit: LimitChange) -> Self {
        let after = self.after(limit);
        Self {
            cpu_thousandths: self.cpu_thousandths.filter(|known| after.cpu_thousandths == Some(*known)),
            memory_bytes: self.memory_bytes.filter(|known| after.memory_bytes == Some(*known)),
        }
    }
}

fn some_are_well(change: Change) -> NoEffect {
    let (state, hint) = match change {
        Change::Connect => ("disconnected", "use the node ID in both steps"),
        _ => ("down", "use `restart` to stop and start a node by role"),
    };
    NoEffect { message: format!("not every broker is {state} at this step, because a role selects only one broker"), hint: hint.to_owned() }
}

fn no_effect(change: Change, node: BrokerId, known: Known) -> Option<NoEffect> {
    let said = |message: String, first: &str| Some(NoEffect { message, hint: format!("{first}; a step that has no effect fails the run") });
    match (change, known.process, known.link) {
        (Change::Limit(limit), ..) if known.limits.after(limit) == known.limits => {
            said(format!("node {node} already has these limits: {limit}"), "set a different limit, or remove one with \"none\"")
        }
        (Change::Limit(_), ..) => None,
        (Change::Disconnect, _, Link::On | Link::Unknown) | (Change::Connect, _, Link::Off { .. } | Link::Unknown) => None,
        (Change::Disconnect, _, Link::Off { line }) => {
            said(format!("node {node} was already disconnected by the step on line {line}"), "connect it first")
        }
        (Change::Connect, _, Link::On) => said(format!("node {node} is not disconnected at this step"), "disconnect it first"),
        (_, Process::Unknown, _)
        | (Change::TakeDown | Change::Restart | Change::Pause, Process::Up, _)
        | (Change::Start, Process::Down { .. }, _)
        | (Change::Unpause, Process::Paused { .. }, _) => None,
        (Change::TakeDown | Change::Restart | Change::Pause, Process::Down { line }, _) => {
            said(format!("node {node} is already down after the step on line {line}"), "start it first")
        }
        (Change::TakeDown | Change::Restart | Change::Pause, Process::Paused { line }, _) => {
            said(format!("node {node} was paused by the step on line {line}"), "unpause it first")
        }
        (Change::Start, Process::Up, _) => said(format!("node {node} is not down at this step"), "kill or stop it first"),
        (Change::Start, Process::Paused { line }, _) => {
            said(format!("node {node} is not down; it was paused by the step on line {line}"), "use `unpause` instead")
        }
        (Change::Unpause, Process::Up | Process::Down { .. }, _) => {
            said(format!("node {node} is not paused at this step"), "pause it first")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Nodes {
        Nodes::new(Some(Layout::Combined { nodes: 3 }))
    }

    #[test]
    fn a_second_kill_has_no_effect_until_a_start() {
        let mut nodes = three();
        let two = Target::Node(BrokerId(2));
        assert_eq!(nodes.apply(Change::TakeDown, &two, 5), None);
        assert!(nodes.apply(Change::TakeDown, &two, 6).unwrap().message.contains("line 5"));
        assert_eq!(nodes.apply(Change::Start, &two, 7), None);
        assert!(nodes.apply(Change::Start, &two, 8).is_some());
    }

    #[test]
    fn a_role_leaves_every_node_that_it_may_have_hit_unknown() {
        let mut nodes = three();
        assert_eq!(nodes.apply(Change::TakeDown, &Target::Random, 5), None);
        assert_eq!(nodes.apply(Change::Start, &Target::Node(BrokerId(1)), 6), None);
        assert!(nodes.apply(Change::Start, &Target::Node(BrokerId(1)), 7).is_some(), "node 1 is surely up now");
    }

    #[test]
    fn all_must_suit_every_broker() {
        let mut nodes = three();
        nodes.apply(Change::TakeDown, &Target::Node(BrokerId(3)), 5);
        assert!(nodes.apply(Change::Start, &Target::All, 6).unwrap().message.contains("node 1 is not down"));
        assert_eq!(nodes.apply(Change::TakeDown, &Target::All, 7), None);
        assert_eq!(nodes.apply(Change::Start, &Target::All, 8), None);
        nodes.apply(Change::TakeDown, &Target::Random, 9);
        assert_eq!(nodes.apply(Change::Start, &Target::All, 10), Some(some_are_well(Change::Start)));
        nodes.forget_all();
        assert_eq!(nodes.apply(Change::Start, &Target::All, 11), None);
    }

    #[test]
    fn the_network_and_the_process_are_two_things() {
        let mut nodes = three();
        let two = Target::Node(BrokerId(2));
        assert!(nodes.apply(Change::Connect, &two, 4).unwrap().message.contains("is not disconnected"));
        assert_eq!(nodes.apply(Change::Disconnect, &two, 5), None);
        assert!(nodes.apply(Change::Disconnect, &two, 6).unwrap().message.contains("line 5"));
        assert_eq!(nodes.apply(Change::TakeDown, &two, 7), None, "also off the network a process can be killed");
        assert_eq!(nodes.apply(Change::Start, &two, 8), None);
        assert_eq!(nodes.apply(Change::Connect, &two, 9), None);
        nodes.apply(Change::Disconnect, &Target::Random, 10);
        assert_eq!(nodes.apply(Change::Connect, &Target::All, 11), Some(some_are_well(Change::Connect)));
    }

    #[test]
    fn a_limit_that_is_there_already_has_no_effect() {
        let mut nodes = three();
        let two = Target::Node(BrokerId(2));
        let cpus = |ceiling| Change::Limit(LimitChange { cpu_thousandths: Some(ceiling), memory_bytes: None });
        let half = Ceiling::AtMost(500);
        assert!(nodes.apply(cpus(Ceiling::Usual), &two, 4).is_some());
        assert_eq!(nodes.apply(cpus(half), &two, 5), None);
        assert!(nodes.apply(cpus(half), &two, 6).is_some());
        let both = Change::Limit(LimitChange { cpu_thousandths: Some(half), memory_bytes: Some(Ceiling::AtMost(1 << 29)) });
        assert_eq!(nodes.apply(both, &two, 7), None, "the memory is new");
        nodes.apply(cpus(Ceiling::Usual), &Target::Random, 8);
        assert_eq!(nodes.apply(cpus(half), &two, 9), None, "it may have been node 2 that was freed");
        assert!(nodes.apply(cpus(Ceiling::Usual), &Target::Node(BrokerId(1)), 10).is_some(), "node 1 was free all the time");
    }

    #[test]
    fn a_broker_that_joins_is_one_of_all() {
        let mut nodes = three();
        assert!(!nodes.has(BrokerId(4)));
        assert_eq!(nodes.join(), BrokerId(4));
        assert!(nodes.has(BrokerId(4)) && nodes.brokers().len() == 4);
        nodes.apply(Change::TakeDown, &Target::All, 5);
        assert_eq!(nodes.apply(Change::Start, &Target::Node(BrokerId(4)), 6), None);
        assert!(Nodes::new(None).has(BrokerId(9)), "nothing is known of a broken section");
    }

    #[test]
    fn two_of_three_take_the_quorum_with_them() {
        let mut nodes = three();
        nodes.apply(Change::TakeDown, &Target::Node(BrokerId(3)), 5);
        assert_eq!(nodes.lost_quorum(&[]), None);
        assert_eq!(nodes.lost_quorum(&[BrokerId(2)]), Some((vec![BrokerId(2), BrokerId(3)], 3)));
        nodes.apply(Change::Pause, &Target::Node(BrokerId(1)), 6);
        assert_eq!(nodes.lost_quorum(&[]), Some((vec![BrokerId(1), BrokerId(3)], 3)));
        nodes.apply(Change::Unpause, &Target::Node(BrokerId(1)), 7);
        nodes.apply(Change::Disconnect, &Target::Node(BrokerId(2)), 8);
        assert_eq!(nodes.lost_quorum(&[]), Some((vec![BrokerId(2), BrokerId(3)], 3)));
        assert_eq!(Nodes::new(None).lost_quorum(&[]), None);
    }
}
