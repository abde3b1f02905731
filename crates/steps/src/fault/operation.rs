//! A checked step, in the form that `plan` and `fault` use without knowing its kind.

use std::fmt::{Debug, Display};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};

use super::footprint::{Change, Footprint};
use super::{Attempt, Confirmed};
use crate::fault::target::TargetError;
use chaos_cluster::runtime::Capability;
use chaos_common::ids::BrokerId;
use chaos_model::{PropertyChange, StepDuration, Target, TopicSpec, Usage};
use chaos_recording::steps::{Effect, NodeEffect, Subject};

type Function<A, R> = Arc<dyn Fn(A) -> R + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepKind {
    /// Its key in plans, and its `action` in results.
    pub name: &'static str,
    pub effect: Effect,
    pub footprint: Footprint,
}

/// A step of the plan. `at` counts from the end of the baseline, or from the start of its round.
#[derive(Clone, Debug)]
pub struct TimedStep {
    pub at: Duration,
    pub line: usize,
    pub operation: Operation,
}

#[derive(Clone, derive_more::Debug)]
#[debug("{summary}")]
pub struct Operation {
    pub kind: StepKind,
    pub subject: Subject,
    /// Whether it ends a fault of its own kind.
    pub is_repair: bool,
    /// Its description in timelines, with all arguments.
    pub summary: String,
    /// Its description in a run's results, after the kind's name. Only for display.
    pub target: String,
    pub details: String,
    /// Its estimated duration, by the number of brokers.
    pub length: Function<usize, StepDuration>,
    /// The kinds of its parts that `[[expect]]` can name as windows.
    pub parts: Vec<StepKind>,
    pub needs: Option<Capability>,
    /// The partition count that it gives its topic.
    pub partitions: Option<u32>,
    /// The topic that it creates.
    pub new_topic: Option<TopicSpec>,
    pub broker_properties: Option<PropertyChange>,
    pub topic_properties: Option<PropertyChange>,
    pub label: Option<String>,
    /// The schedule skips it unless this holds when it is due.
    pub only_if: Option<Usage>,
    /// A no-op neither fails the run nor drops the later steps.
    pub may_change_nothing: bool,
    pub work: Work,
}

#[derive(Clone)]
pub enum Work {
    Call(Call),
    /// One call for each node of the target, all at once.
    EachNode(Target, Function<BrokerId, Call>),
    /// One call for the next broker that can join.
    Join(fn(BrokerId) -> Call),
    /// Resolves the targets in order and continues with their nodes. `is_fault`: record the roles
    /// that the nodes had.
    Resolve {
        targets: Vec<Target>,
        is_fault: bool,
        then: Function<Vec<BrokerId>, Result<Self, TargetError>>,
    },

    /// Parts in sequence, given the cluster's current brokers.
    Parts(Function<Vec<BrokerId>, Vec<Part>>),
    Repeat(u32, Vec<TimedStep>),
}

#[derive(Clone)]
pub struct Part {
    /// Starts this long after the previous part was acknowledged, but not before that part is
    /// confirmed. `None`: immediately.
    pub(crate) after: Option<Duration>,
    pub(crate) round: Option<u32>,
    pub operation: Operation,
}

/// Injects one change and confirms it.
#[derive(Clone)]
pub struct Call {
    pub(crate) perform: Function<Attempt, BoxFuture<'static, Confirmed>>,
}

impl Operation {
    /// An operation that takes no time and needs nothing special; `arguments` follow the kind's
    /// name in its summary.
    pub(crate) fn new(kind: StepKind, arguments: impl Display, work: Work) -> Self {
        Self {
            kind,
            subject: Subject::Cluster,
            is_repair: false,
            summary: format!("{} {arguments}", kind.name).trim_end().to_owned(),
            target: String::new(),
            details: String::new(),
            length: Arc::new(|_| StepDuration::default()),
            parts: Vec::new(),
            needs: None,
            partitions: None,
            new_topic: None,
            broker_properties: None,
            topic_properties: None,
            label: None,
            only_if: None,
            may_change_nothing: false,
            work,
        }
    }

    /// An operation that sends one admin request for `target`. `more` is appended to its summary.
    pub(crate) fn admin(
        kind: StepKind,
        target: impl Display,
        more: impl Display,
        call: Call,
    ) -> Self {
        Self::new(kind, format!("{target}{more}"), Work::Call(call))
            .on(target)
            .takes(StepDuration::admin_change())
    }

    pub(crate) fn on(self, target: impl Display) -> Self {
        Self {
            target: target.to_string(),
            ..self
        }
    }

    pub(crate) fn details(self, details: impl Display) -> Self {
        Self {
            details: format!("{} {details}", self.details)
                .trim_start()
                .to_owned(),
            ..self
        }
    }

    pub(crate) fn about(self, subject: Subject) -> Self {
        Self { subject, ..self }
    }

    /// For a kind that both injects and ends a fault. The analysis pairs the two by their subjects
    /// and nodes.
    pub(crate) fn repairs_if(self, is_repair: bool) -> Self {
        Self { is_repair, ..self }
    }

    pub fn effect(&self) -> Effect {
        if self.is_repair {
            Effect::Repair(NodeEffect::Unchanged)
        } else {
            self.kind.effect
        }
    }

    /// Whether it sets a limit that stays in force.
    pub fn sets_limit(&self) -> bool {
        self.kind.footprint.change == Change::Limit
            && !self.is_repair
            && (self.length)(1).acknowledged.least.is_zero()
    }

    /// The kind's name with the details.
    pub fn action(&self) -> String {
        format!("{} {}", self.kind.name, self.details)
            .trim_end()
            .to_owned()
    }

    pub(crate) fn needs(self, capability: Capability) -> Self {
        Self {
            needs: Some(capability),
            ..self
        }
    }

    pub(crate) fn takes(self, length: StepDuration) -> Self {
        Self {
            length: Arc::new(move |_| length),
            ..self
        }
    }
}

impl Work {
    /// A fault and, a while later, its repair.
    pub(crate) fn temporary(fault: Operation, duration: Duration, repair: Operation) -> Self {
        let parts = [(None, fault), (Some(duration), repair)].map(|(after, operation)| Part {
            after,
            round: None,
            operation,
        });
        Self::Parts(Arc::new(move |_| parts.to_vec()))
    }

    /// [`Self::temporary`] with `wait` between the fault and the start of its duration. `None` for
    /// work without parts.
    pub(crate) fn held(&self, wait: &Operation) -> Option<Self> {
        match self {
            Self::Parts(parts) => {
                let parts = Arc::clone(parts);
                let wait = Part {
                    after: None,
                    round: None,
                    operation: wait.clone(),
                };
                Some(Self::Parts(Arc::new(move |brokers| {
                    let mut parts = parts(brokers);
                    parts.insert(1, wait.clone());
                    parts
                })))
            }
            Self::Resolve {
                targets,
                is_fault,
                then,
            } => {
                let then = Arc::clone(then);
                let wait = wait.clone();
                Some(Self::Resolve {
                    targets: targets.clone(),
                    is_fault: *is_fault,
                    then: Arc::new(move |nodes| {
                        let work = then(nodes)?;
                        Ok(work.held(&wait).unwrap_or(work))
                    }),
                })
            }
            _ => None,
        }
    }
}

impl Call {
    pub(crate) fn new<A: Clone + Send + Sync + 'static, F>(
        perform: fn(Attempt, A) -> F,
        arguments: A,
    ) -> Self
    where
        F: Future<Output = Confirmed> + Send + 'static,
    {
        Self {
            perform: Arc::new(move |attempt| perform(attempt, arguments.clone()).boxed()),
        }
    }
}

/// The steps, with each `repeat` replaced by its body.
pub fn flatten(steps: &[TimedStep]) -> Vec<&TimedStep> {
    steps
        .iter()
        .flat_map(|step| {
            if let Work::Repeat(_, body) = &step.operation.work {
                flatten(body)
            } else {
                vec![step]
            }
        })
        .collect()
}

/// The number of brokers that the steps add.
pub fn joining(steps: &[TimedStep]) -> u32 {
    let joins_in = |step: &TimedStep| match &step.operation.work {
        Work::Join(_) => 1,
        Work::Repeat(times, steps) => joining(steps).saturating_mul(*times),
        _ => 0,
    };
    steps.iter().map(joins_in).fold(0, u32::saturating_add)
}
