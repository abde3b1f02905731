//! Finds the node faults that a plan injects while other nodes are down. Pure.
//!
//! It reports only what is certain. A fault on a role is left to the check before that fault.

use std::collections::BTreeSet;

use chaos_common::ids::BrokerId;
use chaos_model::Target;
use chaos_steps::fault::operation::{Operation, TimedStep, Work, flatten};

/// Each such node, with the nodes that are down by then.
pub(super) type Overlaps = BTreeSet<(BrokerId, BTreeSet<BrokerId>)>;

pub(super) fn find_overlaps(steps: &[TimedStep], brokers: &[BrokerId]) -> Overlaps {
    let mut walk = Walk {
        brokers,
        down: BTreeSet::new(),
        overlaps: Overlaps::new(),
    };
    for step in flatten(steps) {
        walk.visit(&step.operation, &step.operation.work);
    }
    walk.overlaps
}

struct Walk<'a> {
    brokers: &'a [BrokerId],
    down: BTreeSet<BrokerId>,
    overlaps: Overlaps,
}

impl Walk<'_> {
    fn fixed_nodes(&self, target: &Target) -> Option<Vec<BrokerId>> {
        match target {
            Target::Node(node) => Some(vec![*node]),
            Target::All => Some(self.brokers.to_vec()),
            Target::Rack(rack) => Some(rack.select(self.brokers)),
            _ => None,
        }
    }

    fn visit(&mut self, operation: &Operation, work: &Work) {
        match work {
            Work::Parts(parts) => {
                for part in &parts(self.brokers.to_vec()) {
                    self.visit(&part.operation, &part.operation.work);
                }
            }
            Work::Resolve { targets, then, .. } => {
                let nodes: Option<Vec<_>> = targets
                    .iter()
                    .map(|target| self.fixed_nodes(target))
                    .collect();
                if let Some(work) = &nodes.and_then(|nodes| then(nodes.concat()).ok()) {
                    self.visit(operation, work);
                }
            }
            Work::EachNode(target, _) => {
                let Some(action) = operation.kind.footprint.node_action() else {
                    return;
                };
                let is_fault = action.repair().is_some();
                for node in self.fixed_nodes(target).into_iter().flatten() {
                    self.down.remove(&node);
                    if is_fault && operation.only_if.is_none() {
                        if !self.down.is_empty() {
                            self.overlaps.insert((node, self.down.clone()));
                        }
                        self.down.insert(node);
                    }
                }
            }
            Work::Call(_) | Work::Join(_) | Work::Repeat(..) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_overlap_until_their_repair() {
        for (actions, expected) in [
            (
                &["restart = { broker = 'all' }"][..],
                "{(2, {1}), (3, {1, 2})}",
            ),
            (
                &[
                    "rolling = {}",
                    "restart = { broker = 1 }",
                    "restart = { broker = 2 }",
                ],
                "{}",
            ),
            (
                &[
                    "pause = { broker = 3 }",
                    "restart = { broker = 1, how = 'stop' }",
                    "unpause = { broker = 3 }",
                    "kill = { broker = 2 }",
                ],
                "{(1, {3})}",
            ),
            (
                &[
                    "kill = { broker = 2 }",
                    "repeat = { times = 2, steps = [{ at = '0s', restart = { broker = 3 } }] }",
                ],
                "{(3, {2})}",
            ),
            (
                &["kill = { broker = 2 }", "restart = { broker = 'random' }"],
                "{}",
            ),
        ] {
            let steps = String::from_iter(
                actions
                    .iter()
                    .map(|action| format!("[[step]]\nat = '0s'\n{action}\n")),
            );
            let plan = chaos_plan::read("p.toml", &format!("name = 'p'\nproducers = []\n{steps}"))
                .unwrap()
                .plan;
            let ids = |(node, down): (BrokerId, BTreeSet<BrokerId>)| {
                (node.0, BTreeSet::from_iter(down.iter().map(|node| node.0)))
            };
            let found = BTreeSet::from_iter(
                find_overlaps(&plan.steps, &[1, 2, 3].map(BrokerId))
                    .into_iter()
                    .map(ids),
            );
            assert_eq!(format!("{found:?}"), expected, "{actions:?}");
        }
    }
}
