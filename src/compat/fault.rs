//! The released view of a schedule and of running steps.

use std::fmt::{self, Debug};
use std::sync::Arc;

use super::action::{Step, Target};
use super::primitive::Primitive;
use super::step::from_released;
use crate::clock::{Clock, Moment};
use crate::cluster::Cluster;
use crate::fault::schedule::{Instruction, Schedule};
use crate::fault::target::TargetError;
use crate::fault::{Guards, NumberedStep, Outcome, ResolvedNode, Scope, StepObserver, StepRunner};
use crate::ids::{BrokerId, StepNumber};

/// Kind of a step, named as in plans.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum What {
    /// SIGKILL to a node.
    Kill,
    /// SIGTERM to a node.
    Stop,
    /// Start of a node.
    Start,
    /// A node goes down and is started again.
    Restart,
    /// Processes frozen.
    Pause,
    /// Processes resumed.
    Unpause,
    /// A node leaves its network.
    Disconnect,
    /// A node rejoins its network.
    Connect,
    /// A node's CPU or memory limit changes.
    Limit,
    /// A broker joins.
    AddBroker,
    /// Restarts one after the other.
    Rolling,
    /// A link is cut, degraded or restored.
    Link,
    /// Partitions are added to a topic.
    AddPartitions,
    /// A topic is created.
    CreateTopic,
    /// A topic is deleted.
    DeleteTopic,
    /// A topic is deleted and created again.
    RecreateTopic,
    /// Leaders are elected.
    ElectLeaders,
    /// Partitions are reassigned.
    Reassign,
    /// Properties of a topic or a broker change.
    Config,
    /// A wait for a condition.
    Wait,
    /// Repeated steps.
    Repeat,
}

const NAMES: [(What, &str); 21] = [
    (What::Kill, "kill"),
    (What::Stop, "stop"),
    (What::Start, "start"),
    (What::Restart, "restart"),
    (What::Pause, "pause"),
    (What::Unpause, "unpause"),
    (What::Disconnect, "disconnect"),
    (What::Connect, "connect"),
    (What::Limit, "limit"),
    (What::AddBroker, "add-broker"),
    (What::Rolling, "rolling"),
    (What::Link, "link"),
    (What::AddPartitions, "add-partitions"),
    (What::CreateTopic, "create-topic"),
    (What::DeleteTopic, "delete-topic"),
    (What::RecreateTopic, "recreate-topic"),
    (What::ElectLeaders, "elect-leaders"),
    (What::Reassign, "reassign"),
    (What::Config, "config"),
    (What::Wait, "wait"),
    (What::Repeat, "repeat"),
];

impl What {
    /// The name in plans.
    #[must_use]
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(what, _)| *what == self).map_or("", |(_, name)| name)
    }
}

impl fmt::Display for What {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A numbered step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepInfo {
    /// Its number.
    pub number: StepNumber,
    /// Where it belongs.
    pub scope: Scope,
    /// Its kind.
    pub what: What,
    /// Whether it only contains other steps (`rolling`, `restart`, `repeat`, a fault on several nodes). Its children do the work, so do not
    /// count both.
    pub is_group: bool,
    /// The action in plan syntax, without the target.
    pub action: String,
    /// The target in plan syntax; empty if there is none.
    pub target: String,
    /// Line of the plan, from 1.
    pub line: usize,
}

/// A kind that `What` lacks is reported as `Config`; `action` has its name.
pub fn info(step: &NumberedStep) -> StepInfo {
    let NumberedStep { number, scope, is_group, line, ref operation } = *step;
    let what = NAMES.iter().find(|(_, name)| *name == operation.kind.name).map_or(What::Config, |(what, _)| *what);
    StepInfo { number, scope, what, is_group, action: operation.action(), target: operation.target.clone(), line }
}

/// An event in a step's lifecycle, in the order of the variants. `Acknowledged` and `Observed` are skipped if the step does not get that
/// far. `Finished` is always emitted unless the run is aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepEvent {
    /// Emitted just before the call to the engine or the broker. For a group: when its first part is due.
    Requested {
        /// The step.
        step: StepInfo,
        /// The nodes that its target resolved to; empty for a topic step or a wait.
        nodes: Vec<ResolvedNode>,
        /// The time of the request.
        at: Moment,
    },
    /// The call returned. For a group: its last part's call. For a wait: the condition was met.
    Acknowledged {
        /// The step's number.
        step: StepNumber,
        /// The time of the acknowledgement.
        at: Moment,
    },
    /// The step's effect was observed. Not emitted for groups.
    Observed {
        /// The step's number.
        step: StepNumber,
        /// The end of the first poll that showed the effect.
        at: Moment,
        /// A description of the observation.
        detail: String,
    },
    /// The step's last event.
    Finished {
        /// The step's number.
        step: StepNumber,
        /// The time at which it finished.
        at: Moment,
        /// How it ended.
        outcome: Outcome,
    },
}

/// Receives step events. Called from several tasks; must not block.
pub trait StepSink: Debug + Send + Sync {
    /// Handles one event.
    fn on_step(&self, event: StepEvent);
}

#[derive(Debug)]
struct Sink(Arc<dyn StepSink>);

impl StepObserver for Sink {
    fn requested(&self, step: &NumberedStep, nodes: Vec<ResolvedNode>, at: Moment) {
        self.0.on_step(StepEvent::Requested { step: info(step), nodes, at });
    }

    fn acknowledged(&self, step: StepNumber, at: Moment) {
        self.0.on_step(StepEvent::Acknowledged { step, at });
    }

    fn observed(&self, step: StepNumber, at: Moment, detail: String) {
        self.0.on_step(StepEvent::Observed { step, at, detail });
    }

    fn finished(&self, step: StepNumber, at: Moment, outcome: Outcome) {
        self.0.on_step(StepEvent::Finished { step, at, outcome });
    }
}

/// The results of a plan's steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepsSummary {
    /// Steps that did not succeed; each fails the run. Groups are represented by their parts.
    pub failed: Vec<FailedStep>,
    /// Steps that did not fire because one before them failed; `rolling` and `repeat` that never began count once.
    pub dropped: usize,
    /// When the last action was acknowledged; `None`: there was none.
    pub last_acknowledged: Option<Moment>,
}

/// A step that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedStep {
    /// The step that failed.
    pub step: StepInfo,
    /// How it failed.
    pub outcome: Outcome,
}

impl StepRunner {
    /// A runner for this cluster; `seed` is the plan's.
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>, clock: Clock, seed: u64, guards: Arc<Guards>, sink: Arc<dyn StepSink>) -> Self {
        Self::of(cluster, clock, seed, guards, Arc::new(Sink(sink)))
    }

    /// Runs steps, with times relative to `zero`, until all have finished and been observed. No step fires after the first failure.
    pub async fn run(&self, steps: &[Step], zero: Moment) -> StepsSummary {
        let summary = self.run_timed(&from_released(steps, &[]), zero).await;
        let failed = summary.failed.into_iter().map(|(step, outcome)| FailedStep { step: info(&step), outcome }).collect();
        StepsSummary { failed, dropped: summary.dropped, last_acknowledged: summary.last_acknowledged }
    }
}

/// The next action for the code that drives a schedule.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    /// Resolve this target and pass the result to [`Schedule::resolved`] before anything else.
    Resolve {
        /// The target in the plan.
        target: Target,
        /// Whether a fault follows, so that the node's current role matters. A repair need not wait for the role.
        is_fault: bool,
    },
    /// Report that a group of steps begins.
    Begin {
        /// The group.
        step: StepInfo,
        /// The nodes that its target resolved to.
        nodes: Vec<ResolvedNode>,
    },
    /// Report that a target matches no node. The step is not executed.
    Unresolved {
        /// The step that failed.
        step: StepInfo,
        /// Why the target could not be resolved.
        error: TargetError,
    },
    /// Execute this now, then call [`Schedule::acknowledged`] and [`Schedule::finished`].
    Fire(Firing),
    /// Report that the last part of a group was acknowledged.
    GroupAcknowledged(StepNumber),
    /// Report that every part of a group has finished.
    GroupFinished(StepNumber, Outcome),
    /// Wait until this time, or until a step finishes.
    Until(Moment),
    /// Wait until a step is acknowledged or finishes.
    Idle,
    /// All steps have finished.
    Done,
}

/// A primitive to be executed now.
#[derive(Clone, Debug, PartialEq)]
pub struct Firing {
    /// Its step.
    pub step: StepInfo,
    /// What to do.
    pub primitive: Primitive,
    /// The nodes involved, if any.
    pub nodes: Vec<ResolvedNode>,
}

impl Schedule {
    /// A schedule of `steps` (ordered by `at`), relative to `zero`. An empty `rolling` means `brokers`, plus the `joiners` that steps have
    /// added.
    #[must_use]
    pub fn new(steps: &[Step], brokers: Vec<BrokerId>, joiners: Vec<BrokerId>, zero: Moment) -> Self {
        Self::of(&from_released(steps, &[]), brokers, joiners, zero)
    }

    /// What to do now.
    pub fn next(&mut self, now: Moment) -> Next {
        match self.next_instruction(now) {
            Instruction::Resolve { target, is_fault } => match target.released() {
                Some(target) => Next::Resolve { target, is_fault },
                None => unreachable!("every target of an `Action` has a released form"),
            },
            Instruction::Begin { step, nodes } => Next::Begin { step: info(&step), nodes },
            Instruction::Unresolved { step, error } => Next::Unresolved { step: info(&step), error },
            Instruction::Fire(step, call, nodes) => match call.public {
                Some(primitive) => Next::Fire(Firing { step: info(&step), primitive, nodes }),
                None => unreachable!("every `Action` consists of primitives"),
            },
            Instruction::GroupAcknowledged(step) => Next::GroupAcknowledged(step),
            Instruction::GroupFinished(step, outcome) => Next::GroupFinished(step, outcome),
            Instruction::Until(moment) => Next::Until(moment),
            Instruction::Idle => Next::Idle,
            Instruction::Done => Next::Done,
        }
    }
}
