//! Decides when each step fires: a state machine without a clock, a cluster or randomness.
//!
//! The caller gets an instruction from [`Schedule::next`], executes it and reports the result
//! ([`Schedule::resolved`], [`Schedule::acknowledged`], [`Schedule::finished`]). Steps run in
//! order: each starts when it is due and the previous one is acknowledged. Observing an effect does
//! not delay the next step. `rolling`, `restart` and `repeat` expand into child steps when they
//! start.
//!
//! No step fires after the first failure, because the cluster is then not in the state that the
//! plan assumes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::time::Duration;

use super::operation::{Call, Operation, Part, TimedStep, Work};
use crate::fault::event::{NumberedStep, Outcome, Scope};
use crate::fault::target::{ResolvedNode, TargetError};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, StepNumber};
use chaos_model::{Target, Usage};
use chaos_recording::steps::Effect;

pub(crate) enum Instruction {
    /// Find the target's nodes, and pass them to [`Schedule::resolved`] before anything else.
    /// `is_fault`: their roles matter too.
    Resolve {
        target: Target,
        is_fault: bool,
    },
    Begin {
        step: NumberedStep,
        nodes: Vec<ResolvedNode>,
    },
    /// Report that a step has failed, because its target has no node.
    Unresolved {
        step: NumberedStep,
        error: TargetError,
    },
    /// Make the call, then call [`Schedule::acknowledged`] and [`Schedule::finished`].
    Fire(NumberedStep, Call, Vec<ResolvedNode>),
    GroupAcknowledged(StepNumber),
    GroupFinished(StepNumber, Outcome),
    /// Wait for this moment, unless a step ends first.
    Until(Moment),
    /// Wait until a step is acknowledged or ends.
    Idle,
    Done,
}

enum QueueItem {
    Step(Due, Box<Pending>),
    /// One round of a `repeat`: its steps' due times count from when it is taken.
    Round(Scope, Vec<TimedStep>),
    /// All parts of a group are acknowledged.
    End(StepNumber),
}

/// When an item may start, once all earlier items are acknowledged.
#[derive(Clone, Copy, Debug)]
enum Due {
    Now,
    At(Moment),
    /// This long after the previous acknowledgement, and only once all earlier parts of the same
    /// scope are finished, because a node that is still shutting down cannot be started.
    AfterDown(Duration),
}

/// A step that has no number yet, with the nodes that are resolved so far.
#[derive(Clone)]
struct Pending {
    scope: Scope,
    operation: Operation,
    nodes: Vec<ResolvedNode>,
}

/// A composite step. It is finished when its last part is acknowledged and all its parts are
/// finished.
#[derive(Default)]
struct Group {
    /// All parts have begun and are acknowledged.
    is_acknowledged: bool,
    has_failed: bool,
}

fn item(due: Due, scope: Scope, operation: Operation) -> QueueItem {
    QueueItem::Step(
        due,
        Box::new(Pending {
            scope,
            operation,
            nodes: Vec::new(),
        }),
    )
}

/// Converts steps to queue items whose due times count from `origin`.
fn items(
    steps: &[TimedStep],
    origin: Moment,
    scope: Scope,
) -> impl DoubleEndedIterator<Item = QueueItem> {
    steps
        .iter()
        .map(move |step| item(Due::At(origin + step.at), scope, step.operation.clone()))
}

/// The steps of a plan and their progress.
pub(crate) struct Schedule {
    brokers: Vec<BrokerId>,
    /// Brokers that can still join, next first.
    joiners: VecDeque<BrokerId>,
    queue: VecDeque<QueueItem>,
    /// Instructions to return before the queue advances.
    outbox: VecDeque<Instruction>,
    /// The step that waits for [`Schedule::resolved`].
    resolving: Option<Pending>,
    last_number: u32,
    /// Steps that have fired but are not yet acknowledged. They block the queue.
    acting: BTreeSet<StepNumber>,
    /// Steps and groups that have begun and are not finished.
    unfinished: BTreeMap<StepNumber, Scope>,
    groups: BTreeMap<StepNumber, Group>,
    acknowledged_at: Moment,
    dropped: usize,
}

impl fmt::Debug for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schedule")
            .field("queued", &self.queue.len())
            .field("unfinished", &self.unfinished)
            .finish_non_exhaustive()
    }
}

impl Schedule {
    pub(crate) fn new(
        steps: &[TimedStep],
        brokers: Vec<BrokerId>,
        joiners: Vec<BrokerId>,
        zero: Moment,
    ) -> Self {
        Self {
            brokers,
            joiners: joiners.into(),
            queue: items(steps, zero, Scope::default()).collect(),
            outbox: VecDeque::new(),
            resolving: None,
            last_number: 0,
            acting: BTreeSet::new(),
            unfinished: BTreeMap::new(),
            groups: BTreeMap::new(),
            acknowledged_at: zero,
            dropped: 0,
        }
    }

    /// `holds` decides the `if` condition of a step that is due.
    pub(crate) fn next(&mut self, now: Moment, holds: &dyn Fn(&Usage) -> bool) -> Instruction {
        loop {
            if let Some(instruction) = self.outbox.pop_front() {
                return instruction;
            }
            if self.resolving.is_some() || !self.acting.is_empty() {
                break Instruction::Idle;
            }
            let due = match self.queue.front() {
                Some(QueueItem::Step(Due::At(moment), _)) => *moment,
                Some(QueueItem::Step(Due::AfterDown(_), step))
                    if self.unfinished.values().any(|scope| *scope == step.scope) =>
                {
                    break Instruction::Idle;
                }
                Some(QueueItem::Step(Due::AfterDown(span), _)) => self.acknowledged_at + *span,
                _ => now,
            };
            if due > now {
                break Instruction::Until(due);
            }
            match self.queue.pop_front() {
                None => {
                    break if self.unfinished.is_empty() {
                        Instruction::Done
                    } else {
                        Instruction::Idle
                    };
                }
                Some(QueueItem::Step(_, pending))
                    if pending
                        .operation
                        .only_if
                        .as_ref()
                        .is_some_and(|usage| !holds(usage)) => {}
                Some(QueueItem::Step(_, pending)) => self.start_step(*pending),
                Some(QueueItem::Round(scope, steps)) => {
                    for item in items(&steps, now, scope).rev() {
                        self.queue.push_front(item);
                    }
                }
                Some(QueueItem::End(group)) => {
                    self.outbox.push_back(Instruction::GroupAcknowledged(group));
                    self.groups
                        .entry(group)
                        .and_modify(|group| group.is_acknowledged = true);
                    self.finish_if_over(group);
                }
            }
        }
    }

    /// Supplies the result of [`Instruction::Resolve`].
    pub(crate) fn resolved(&mut self, nodes: Result<Vec<ResolvedNode>, TargetError>) {
        let Some(mut pending) = self.resolving.take() else {
            return;
        };
        match nodes {
            Ok(nodes) => pending.nodes.extend(nodes),
            Err(error) => return self.unresolved(&pending, error),
        }
        let Work::EachNode(_, call) = &pending.operation.work else {
            return self.start_step(pending);
        };
        if let [node] = pending.nodes[..] {
            return self.fire(&pending, call(node.id));
        }
        // Several nodes: fire one child step per node, all at once.
        let scope = Scope {
            parent: Some(self.begin(&pending)),
            round: None,
        };
        for node in &pending.nodes {
            self.fire_at(
                Pending {
                    scope,
                    ..pending.clone()
                },
                *node,
                call(node.id),
            );
        }
    }

    fn unresolved(&mut self, pending: &Pending, error: TargetError) {
        let step = self.open(pending);
        let number = step.number;
        self.outbox
            .push_back(Instruction::Unresolved { step, error });
        self.finished(number, false);
    }

    /// Records that a fired step's call has returned.
    pub(crate) fn acknowledged(&mut self, step: StepNumber, now: Moment) {
        if self.acting.remove(&step) {
            self.acknowledged_at = now;
        }
    }

    /// Records that a fired step was observed or has failed.
    pub(crate) fn finished(&mut self, step: StepNumber, is_done: bool) {
        self.acting.remove(&step);
        if !is_done {
            self.drop_queued();
        }
        self.close(step, is_done);
    }

    /// Number of steps skipped after a failure. Children of `rolling` and `repeat` count only if
    /// they were already expanded.
    pub(crate) fn dropped(&self) -> usize {
        self.dropped
    }

    fn start_step(&mut self, mut pending: Pending) {
        match pending.operation.work.clone() {
            Work::Call(call) => self.fire(&pending, call),
            Work::EachNode(target, _) => self.resolve(
                target,
                matches!(pending.operation.kind.effect, Effect::Fault(_)),
                pending,
            ),
            Work::Resolve {
                mut targets,
                is_fault,
                then,
            } if !targets.is_empty() => {
                let target = targets.remove(0);
                pending.operation.work = Work::Resolve {
                    targets,
                    is_fault,
                    then,
                };
                self.resolve(target, is_fault, pending);
            }
            Work::Resolve { then, .. } => {
                match then(pending.nodes.iter().map(|node| node.id).collect()) {
                    Ok(work) => self.start_step(Pending {
                        operation: Operation {
                            work,
                            ..pending.operation
                        },
                        ..pending
                    }),
                    Err(error) => self.unresolved(&pending, error),
                }
            }
            Work::Join(call) => {
                let Some(id) = self.joiners.pop_front() else {
                    return self.unresolved(&pending, TargetError::NobodyJoins);
                };
                self.brokers.push(id);
                self.fire_at(
                    pending,
                    ResolvedNode {
                        id,
                        was_controller: None,
                        led: None,
                    },
                    call(id),
                );
            }
            Work::Parts(parts) => {
                let parent = Some(self.begin(&pending));
                for Part {
                    after,
                    round,
                    operation,
                } in parts(self.brokers.clone()).into_iter().rev()
                {
                    self.queue.push_front(item(
                        after.map_or(Due::Now, Due::AfterDown),
                        Scope { parent, round },
                        operation,
                    ));
                }
            }
            Work::Repeat(times, steps) => {
                let parent = Some(self.begin(&pending));
                for round in (1..=times).rev() {
                    self.queue.push_front(QueueItem::Round(
                        Scope {
                            parent,
                            round: Some(round),
                        },
                        steps.clone(),
                    ));
                }
            }
        }
    }

    fn resolve(&mut self, target: Target, is_fault: bool, pending: Pending) {
        self.outbox
            .push_back(Instruction::Resolve { target, is_fault });
        self.resolving = Some(pending);
    }

    /// Assigns a step its number and marks it as unfinished.
    fn open(&mut self, pending: &Pending) -> NumberedStep {
        self.last_number += 1;
        let Pending {
            scope, operation, ..
        } = pending.clone();
        let step = NumberedStep {
            number: StepNumber(self.last_number),
            scope,
            operation,
        };
        self.unfinished.insert(step.number, step.scope);
        step
    }

    /// Starts a group. The caller pushes its parts onto the front of the queue.
    fn begin(&mut self, pending: &Pending) -> StepNumber {
        let step = self.open(pending);
        let number = step.number;
        self.groups.insert(number, Group::default());
        self.queue.push_front(QueueItem::End(number));
        self.outbox.push_back(Instruction::Begin {
            step,
            nodes: pending.nodes.clone(),
        });
        number
    }

    fn fire_at(&mut self, pending: Pending, node: ResolvedNode, call: Call) {
        self.fire(
            &Pending {
                operation: pending.operation.on(node.id),
                nodes: vec![node],
                ..pending
            },
            call,
        );
    }

    fn fire(&mut self, pending: &Pending, call: Call) {
        let step = self.open(pending);
        self.acting.insert(step.number);
        self.outbox
            .push_back(Instruction::Fire(step, call, pending.nodes.clone()));
    }

    /// Drops all queued steps. Groups that have begun still finish.
    fn drop_queued(&mut self) {
        let before = self.queue.len();
        self.queue.retain(|item| matches!(item, QueueItem::End(_)));
        self.dropped += before - self.queue.len();
    }

    /// Marks a step as finished, and also its group if it was the last part.
    fn close(&mut self, step: StepNumber, is_done: bool) {
        let Some(parent) = self.unfinished.remove(&step).and_then(|scope| scope.parent) else {
            return;
        };
        if let Some(group) = self.groups.get_mut(&parent)
            && !is_done
        {
            group.has_failed = true;
        }
        self.finish_if_over(parent);
    }

    fn finish_if_over(&mut self, group: StepNumber) {
        if let Some(&Group {
            is_acknowledged: true,
            has_failed,
        }) = self.groups.get(&group)
            && self
                .unfinished
                .values()
                .all(|scope| scope.parent != Some(group))
        {
            self.groups.remove(&group);
            let outcome = if has_failed {
                Outcome::Failed("one of its parts failed".to_owned())
            } else {
                Outcome::Done
            };
            self.outbox
                .push_back(Instruction::GroupFinished(group, outcome));
            self.close(group, !has_failed);
        }
    }
}
