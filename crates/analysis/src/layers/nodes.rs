//! Tracks when each node was down and when it had settled again, so that a dead node is not
//! reported as a stuck layer.
//!
//! The sources are steps on nodes and the container engine's per-second state. An existing cluster
//! has no container state.

use std::collections::BTreeMap;

use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::step::StepLedger;
use chaos_recording::steps::NodeEffect;

/// A started or unpaused node is assumed to have caught up after this time, even without an
/// unfencing record.
const SETTLED_AFTER_US: i64 = 15 * SECOND_US;

#[derive(Clone, Copy, Debug)]
struct StateChange {
    time_us: i64,
    is_up: bool,
    /// Only a step can undo what a step took down, because the container engine does not know that
    /// a running node is disconnected.
    is_by_step: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeStates {
    changes: BTreeMap<BrokerId, Vec<StateChange>>,
    /// When a broker was unfenced.
    unfenced: BTreeMap<BrokerId, Vec<i64>>,
}

impl NodeStates {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, steps: &StepLedger) {
        match &timed.event {
            Event::StepRequested { step, nodes, .. } => {
                let is_up = match steps
                    .get(*step)
                    .map_or(NodeEffect::Unchanged, |step| step.effect.on_nodes())
                {
                    NodeEffect::Exited | NodeEffect::Paused | NodeEffect::Disconnected => false,
                    NodeEffect::Running | NodeEffect::Connected => true,
                    NodeEffect::Unchanged => return,
                };
                for node in nodes {
                    self.change(
                        *node,
                        StateChange {
                            time_us: timed.time_us,
                            is_up,
                            is_by_step: true,
                        },
                    );
                }
            }
            Event::Broker(seen) => {
                if let Some(state) = &seen.state {
                    let time_us = (seen.second + 1) * SECOND_US;
                    let is_up = state == "running";
                    self.change(
                        seen.node,
                        StateChange {
                            time_us,
                            is_up,
                            is_by_step: false,
                        },
                    );
                }
            }
            _ => {}
        }
    }

    pub(crate) fn unfenced(&mut self, node: BrokerId, time_us: i64) {
        self.unfenced.entry(node).or_default().push(time_us);
    }

    /// Keeps only changes, because a running node is reported every second.
    fn change(&mut self, node: BrokerId, change: StateChange) {
        let changes = self.changes.entry(node).or_default();
        let at = changes.partition_point(|known| known.time_us <= change.time_us);
        let before = at.checked_sub(1).map(|before| changes[before]);
        let is_taken_down = before.is_some_and(|before| before.is_by_step && !before.is_up);
        if before.is_none_or(|before| before.is_up) != change.is_up
            && (change.is_by_step || !is_taken_down)
        {
            changes.insert(at, change);
        }
    }

    /// Whether the node was down (or frozen) then.
    pub(crate) fn is_down(&self, node: BrokerId, time_us: i64) -> bool {
        self.last_change(node, time_us)
            .is_some_and(|change| !change.is_up)
    }

    pub(crate) fn has_returned(&self, node: BrokerId, time_us: i64) -> bool {
        self.last_change(node, time_us)
            .is_some_and(|change| change.is_up)
    }

    /// Whether it was down (or frozen) at any time in the interval.
    pub(crate) fn was_down(&self, node: BrokerId, from_us: i64, until_us: i64) -> bool {
        let is_within =
            |change: &StateChange| !change.is_up && (from_us..=until_us).contains(&change.time_us);
        self.is_down(node, from_us) || self.changes.get(&node).into_iter().flatten().any(is_within)
    }

    /// Whether it was running at that time, and had caught up since it last came up.
    pub(crate) fn is_settled(&self, node: BrokerId, time_us: i64) -> bool {
        match self.last_change(node, time_us) {
            None => true,
            Some(StateChange { is_up: false, .. }) => false,
            Some(StateChange {
                time_us: since_us, ..
            }) => {
                let is_unfenced = self
                    .unfenced
                    .get(&node)
                    .is_some_and(|at| at.iter().any(|at| (since_us..=time_us).contains(at)));
                is_unfenced || time_us - since_us > SETTLED_AFTER_US
            }
        }
    }

    fn last_change(&self, node: BrokerId, time_us: i64) -> Option<StateChange> {
        let changes = self.changes.get(&node)?;
        changes
            .partition_point(|change| change.time_us <= time_us)
            .checked_sub(1)
            .map(|last| changes[last])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    const NODE: BrokerId = BrokerId(2);

    fn nodes(stream: &Sample) -> NodeStates {
        let mut nodes = NodeStates::default();
        stream.replay(|event, steps| nodes.fold(event, steps));
        nodes
    }

    #[test]
    fn a_node_is_down_by_a_step_or_by_its_container_state() {
        let state = |name: &'static str| {
            move |seen: &mut chaos_recording::broker_second::BrokerSecond| {
                seen.state = Some(name.to_owned());
            }
        };
        let by_steps = Sample::new(&[])
            .step(1, "kill", "2", 10_000)
            .step(2, "start", "2", 14_000);
        let by_container = Sample::new(&[])
            .broker(2, 8, state("running"))
            .broker(2, 9, state("paused"))
            .broker(2, 13, state("running"));
        let cut_off = Sample::new(&[])
            .step(1, "disconnect", "2", 10_000)
            .broker(2, 11, state("running"))
            .step(2, "connect", "2", 14_000);
        for stream in [by_steps, by_container, cut_off] {
            let nodes = nodes(&stream);
            let down: Vec<bool> = [9_000, 10_000, 13_999, 14_000, 20_000]
                .iter()
                .map(|ms: &i64| nodes.is_down(NODE, ms * 1000))
                .collect();
            assert_eq!(down, [false, true, true, false, false]);
            assert!(!nodes.is_down(BrokerId(3), 12_000_000));
            assert!(
                nodes.was_down(NODE, 9_000_000, 11_000_000)
                    && !nodes.was_down(NODE, 14_000_000, 20_000_000)
            );
        }
    }

    #[test]
    fn a_node_has_settled_when_it_is_unfenced_or_after_a_while() {
        let mut nodes = nodes(
            &Sample::new(&[])
                .step(1, "kill", "2", 10_000)
                .step(2, "start", "2", 14_000),
        );
        let settled = |nodes: &NodeStates| {
            [9, 12, 18, 20, 30].map(|s: i64| nodes.is_settled(NODE, s * SECOND_US))
        };
        assert_eq!(settled(&nodes), [true, false, false, false, true]);
        nodes.unfenced(NODE, 19 * SECOND_US);
        assert_eq!(settled(&nodes), [true, false, false, true, true]);
    }
}
