//! The released view of a schedule and of running steps.

use std::fmt::{self, Debug};
use std::sync::Arc;

use super::action::{Step, Target};
use super::primitive::Primitive;
use super::step::from_released;
use crate::clock::{Clock, Moment};
use crate::cluster::Cluster;
use crate::fault::schedule::{Schedule, Turn};
use crate::fault::target::TargetError;
use crate::fault::{Guards, NumberedStep, Observer, Outcome, ResolvedNode, Scope, StepRunner};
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
    /// Down, a while, up again.
    Restart,
    /// Processes frozen.
    Pause,
    /// Processes thawed.
    Unpause,
    /// A node leaves its network.
    Disconnect,
    /// It comes back.
    Connect,
    /// What a node may use.
    Limit,
    /// A broker joins.
    AddBroker,
    /// Restarts one after the other.
    Rolling,
    /// A link is cut, hurt or mended.
    Link,
    /// A topic grows.
    AddPartitions,
    /// A topic appears.
    CreateTopic,
    /// A topic goes.
    DeleteTopic,
    /// A topic goes and comes back.
    RecreateTopic,
    /// Partitions get leaders.
    ElectLeaders,
    /// Partitions move.
    Reassign,
    /// Properties of a topic or a broker change.
    Config,
    /// Nothing is done until a condition holds.
    Wait,
    /// Steps, several times.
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

/// A step that has its number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepInfo {
    /// Its number.
    pub number: StepNumber,
    /// Where it belongs.
    pub scope: Scope,
    /// Its kind.
    pub what: What,
    /// Whether it only holds other steps together (`rolling`, `restart`, `repeat`, a fault on several nodes): its children do the work, and
    /// counting both would count twice.
    pub is_group: bool,
    /// What is done, in a plan's words, without the target.
    pub action: String,
    /// To whom, in a plan's words; empty if there is no target.
    pub target: String,
    /// Line of the plan, from 1.
    pub line: usize,
}

/// A kind that `What` lacks passes as `Config`; `action` has its name.
pub(crate) fn info(step: &NumberedStep) -> StepInfo {
    let NumberedStep { number, scope, is_group, line, ref operation } = *step;
    let what = NAMES.iter().find(|(_, name)| *name == operation.kind.name).map_or(What::Config, |(what, _)| *what);
    StepInfo { number, scope, what, is_group, action: operation.action(), target: operation.target.clone(), line }
}

/// Something happened to a step. For one step they come in this order; `Acknowledged` and `Observed` are missing where it did not get that
/// far, and `Finished` always comes unless the run is cut off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepEvent {
    /// It is asked for: the moment just before the call to the engine or the broker (of a group: when its first part came up).
    Requested {
        /// The step.
        step: StepInfo,
        /// The nodes that its target stood for at that moment; empty for a step on topics or a wait.
        nodes: Vec<ResolvedNode>,
        /// When.
        at: Moment,
    },
    /// The call returned (of a group: of its last part; of a wait: the condition held).
    Acknowledged {
        /// The step's number.
        step: StepNumber,
        /// When.
        at: Moment,
    },
    /// It was seen from outside. Groups have none.
    Observed {
        /// The step's number.
        step: StepNumber,
        /// When: the end of the first look that showed it.
        at: Moment,
        /// What was seen.
        detail: String,
    },
    /// Nothing more will be heard of it.
    Finished {
        /// The step's number.
        step: StepNumber,
        /// When.
        at: Moment,
        /// How it ended.
        outcome: Outcome,
    },
}

/// Is told what happens to steps. Called from several tasks; must return at once.
pub trait StepSink: Debug + Send + Sync {
    /// Something happened.
    fn on_step(&self, event: StepEvent);
}

#[derive(Debug)]
struct Sink(Arc<dyn StepSink>);

impl Observer for Sink {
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

/// What became of a plan's steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepsSummary {
    /// Steps that are not done, each fails the run. Groups are left out: their parts are here.
    pub failed: Vec<FailedStep>,
    /// Steps that did not fire because one before them failed; `rolling` and `repeat` that never began count once.
    pub dropped: usize,
    /// When the last action was acknowledged; `None`: there was none.
    pub last_acknowledged: Option<Moment>,
}

/// A step that is not done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedStep {
    /// Which.
    pub step: StepInfo,
    /// Why.
    pub outcome: Outcome,
}

impl StepRunner {
    /// A runner for this cluster; `seed` is the plan's.
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>, clock: Clock, seed: u64, guards: Arc<Guards>, sink: Arc<dyn StepSink>) -> Self {
        Self::of(cluster, clock, seed, guards, Arc::new(Sink(sink)))
    }

    /// Runs steps, whose times count from `zero`, until all are finished, observations included. After the first that is not done, no more fire.
    pub async fn run(&self, steps: &[Step], zero: Moment) -> StepsSummary {
        let summary = self.run_timed(&from_released(steps, &[]), zero).await;
        let failed = summary.failed.into_iter().map(|(step, outcome)| FailedStep { step: info(&step), outcome }).collect();
        StepsSummary { failed, dropped: summary.dropped, last_acknowledged: summary.last_acknowledged }
    }
}

/// What the shell is to do now.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    /// Find out who this is, and say it to [`Schedule::resolved`] before anything else.
    Resolve {
        /// Whom the plan means.
        target: Target,
        /// Whether the node is about to be hurt, so that it matters what it was; a node that comes back need not wait for that.
        is_fault: bool,
    },
    /// A group of steps begins: tell.
    Begin {
        /// The group.
        step: StepInfo,
        /// Whom its target stands for.
        nodes: Vec<ResolvedNode>,
    },
    /// A target stands for nobody: tell. Nothing is done.
    Unresolved {
        /// The step that failed.
        step: StepInfo,
        /// Why.
        error: TargetError,
    },
    /// Do this now, then say [`Schedule::acknowledged`] and [`Schedule::finished`].
    Fire(Firing),
    /// The last part of a group was acknowledged: tell.
    GroupAcknowledged(StepNumber),
    /// Every part of a group is finished: tell.
    GroupFinished(StepNumber, Outcome),
    /// Nothing before this moment, unless a step's end comes first.
    Until(Moment),
    /// Nothing before a step's acknowledgement or end.
    Idle,
    /// All is done.
    Done,
}

/// A primitive to be executed now.
#[derive(Clone, Debug, PartialEq)]
pub struct Firing {
    /// Its step.
    pub step: StepInfo,
    /// What to do.
    pub primitive: Primitive,
    /// The nodes that it is done to or between, if any.
    pub nodes: Vec<ResolvedNode>,
}

impl Schedule {
    /// A schedule of `steps` (in order of `at`), counted from `zero`; `brokers` are those that an empty `rolling` means, and `joiners` those that
    /// steps add to them.
    #[must_use]
    pub fn new(steps: &[Step], brokers: Vec<BrokerId>, joiners: Vec<BrokerId>, zero: Moment) -> Self {
        Self::of(&from_released(steps, &[]), brokers, joiners, zero)
    }

    /// What to do now.
    pub fn next(&mut self, now: Moment) -> Next {
        match self.turn(now) {
            Turn::Resolve { target, is_fault } => match target.released() {
                Some(target) => Next::Resolve { target, is_fault },
                None => unreachable!("every target of an `Action` has a released form"),
            },
            Turn::Begin { step, nodes } => Next::Begin { step: info(&step), nodes },
            Turn::Unresolved { step, error } => Next::Unresolved { step: info(&step), error },
            Turn::Fire(step, call, nodes) => match call.public {
                Some(primitive) => Next::Fire(Firing { step: info(&step), primitive, nodes }),
                None => unreachable!("every `Action` consists of primitives"),
            },
            Turn::GroupAcknowledged(step) => Next::GroupAcknowledged(step),
            Turn::GroupFinished(step, outcome) => Next::GroupFinished(step, outcome),
            Turn::Until(moment) => Next::Until(moment),
            Turn::Idle => Next::Idle,
            Turn::Done => Next::Done,
        }
    }
}
