//! A checked step, in the form that `plan` and `fault` use without knowing its kind.

use std::fmt::Display;
use std::panic::RefUnwindSafe;

use futures_util::future::BoxFuture;

use super::prelude::*;
use crate::fault::target::TargetError;

/// The auto traits of the public `Schedule`, which holds operations.
pub(crate) trait Shared: Send + Sync + RefUnwindSafe + 'static {}
impl<T: Send + Sync + RefUnwindSafe + 'static> Shared for T {}

type Function<A, R> = Arc<dyn Fn(A) -> R + Send + Sync + RefUnwindSafe>;

/// An operation with its time and its line in the plan.
#[derive(Clone)]
pub(crate) struct Timed {
    pub(crate) at: Duration,
    pub(crate) line: usize,
    pub(crate) operation: Operation,
}

/// What a step does.
#[derive(Clone)]
pub(crate) struct Operation {
    pub(crate) kind: StepKind,
    /// Its description in time lines, with all arguments.
    pub(crate) summary: String,
    /// Its description in a run's results: what is done, and to what.
    pub(crate) action: String,
    pub(crate) target: String,
    /// Its estimated duration, by the number of brokers.
    pub(crate) length: Function<usize, Length>,
    /// The kinds of its parts that `[[expect]]` can name as windows.
    pub(crate) parts: Vec<StepKind>,
    /// What it needs of the runtime beyond the Kafka protocol.
    pub(crate) needs: Option<Capability>,
    /// A topic that it creates or resizes, with the partition count.
    pub(crate) topic: Option<(TopicName, u32)>,
    pub(crate) work: Work,
    /// Its form in `Plan::steps`, if `Action` can express it.
    pub(crate) public: Option<Action>,
}

/// How the schedule carries an operation out.
#[derive(Clone)]
pub(crate) enum Work {
    Call(Call),
    /// One call for each node of the target, all at once.
    EachNode(Target, Function<BrokerId, Call>),
    /// One call for the next broker that can join.
    Join(fn(BrokerId) -> Call),
    /// Resolves the targets in order and continues with their nodes. `is_fault`: record the roles that the nodes had.
    Resolve {
        targets: Vec<Target>,
        is_fault: bool,
        then: Function<Vec<BrokerId>, Result<Self, TargetError>>,
    },
    /// Parts in sequence, given the cluster's current brokers.
    Parts(Function<Vec<BrokerId>, Vec<Part>>),
    Repeat(u32, Vec<Timed>),
}

/// A part of a composite step.
#[derive(Clone)]
pub(crate) struct Part {
    /// Starts this long after the previous part was acknowledged, and once that is confirmed. `None`: at once.
    pub(crate) after: Option<Duration>,
    pub(crate) round: Option<u32>,
    pub(crate) operation: Operation,
}

/// Injects one change and confirms it.
#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) perform: Function<Attempt, BoxFuture<'static, Confirmed>>,
    /// Its form in `Schedule::next`, if `Primitive` can express it.
    pub(crate) public: Option<Primitive>,
}

impl Operation {
    /// An operation that takes no time and needs nothing special; `arguments` follow the kind's name in its summary.
    pub(super) fn new(kind: StepKind, arguments: impl Display, work: Work) -> Self {
        let summary = format!("{} {arguments}", kind.name()).trim_end().to_owned();
        let (action, target, length) = (kind.name().to_owned(), String::new(), Arc::new(|_| Length::default()));
        Self { kind, summary, action, target, length, parts: Vec::new(), needs: None, topic: None, work, public: None }
    }

    /// One admin request about `target`; `more` ends its summary.
    pub(super) fn admin(kind: StepKind, target: impl Display, more: impl Display, call: Call) -> Self {
        Self::new(kind, format!("{target}{more}"), Work::Call(call)).on(target).takes(Length::admin_change())
    }

    pub(crate) fn on(self, target: impl Display) -> Self {
        Self { target: target.to_string(), ..self }
    }

    /// Appends to [`Self::action`].
    pub(super) fn details(self, details: impl Display) -> Self {
        Self { action: format!("{} {details}", self.action), ..self }
    }

    pub(super) fn needs(self, capability: Capability) -> Self {
        Self { needs: Some(capability), ..self }
    }

    pub(super) fn takes(self, length: Length) -> Self {
        Self { length: Arc::new(move |_| length), ..self }
    }

    pub(super) fn public(self, action: impl Into<Option<Action>>) -> Self {
        Self { public: action.into(), ..self }
    }
}

impl Work {
    /// A fault and, a while later, its repair.
    pub(super) fn temporary(fault: Operation, lasts: Duration, repair: Operation) -> Self {
        let parts = [(None, fault), (Some(lasts), repair)].map(|(after, operation)| Part { after, round: None, operation });
        Self::Parts(Arc::new(move |_| parts.to_vec()))
    }
}

impl Call {
    pub(super) fn new<A: Clone + Shared, F>(perform: fn(Attempt, A) -> F, arguments: A) -> Self
    where
        F: Future<Output = Confirmed> + Send + 'static,
    {
        Self { perform: Arc::new(move |attempt| perform(attempt, arguments.clone()).boxed()), public: None }
    }

    pub(super) fn public(self, primitive: impl Into<Option<Primitive>>) -> Self {
        Self { public: primitive.into(), ..self }
    }
}

/// The steps, with each `repeat` replaced by its body.
pub(crate) fn flatten(steps: &[Timed]) -> Vec<&Timed> {
    steps.iter().flat_map(|step| if let Work::Repeat(_, body) = &step.operation.work { flatten(body) } else { vec![step] }).collect()
}

/// How many brokers steps add.
pub(crate) fn joining(steps: &[Timed]) -> u32 {
    let of = |step: &Timed| match &step.operation.work {
        Work::Join(_) => 1,
        Work::Repeat(times, steps) => joining(steps).saturating_mul(*times),
        _ => 0,
    };
    steps.iter().map(of).fold(0, u32::saturating_add)
}
