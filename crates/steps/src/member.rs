//! The forms of `kill`, `stop`, `start`, `pause`, `unpause`, `restart` and `rolling` that act on
//! consumer group members and applications.
//!
//! They need no undo, because every member ends with the load.

use super::prelude::*;
use super::restart::restarting;
use super::wait;
use chaos_member::control::{Act, ActError, Members};

const NAME_OF_MEMBER: Kind = Kind::Text {
    what: "GROUP/NUMBER in quotes",
    pattern: "^[A-Za-z0-9._-]+/[0-9]+$",
};
pub(super) const MEMBER: Key = key(
    "member",
    NAME_OF_MEMBER,
    Optional,
    "member = \"billing/0\"",
    "Consumer group member or application instance.",
);
pub(super) const NODE_OR_MEMBER: &[OneOf] = &[OneOf {
    keys: &["broker", "node", "member"],
    required: true,
}];

/// The usual time for a group to become stable after a restart.
const REBALANCE: Duration = Duration::from_secs(4);

#[derive(Clone)]
pub(super) struct Member {
    pub(super) group: String,
    pub(super) index: u32,
}

pub(super) fn take_down(how: Down) -> Act {
    if let Down::Stop { grace } = how {
        Act::Stop(grace)
    } else {
        Act::Kill
    }
}

fn kind_of(act: Act) -> StepKind {
    match act {
        Act::Kill => super::process::KILL.kind(),
        Act::Stop(_) => super::process::STOP.kind(),
        Act::Start => super::process::START.kind(),
        Act::Pause => super::pause::PAUSE.kind(),
        Act::Unpause => super::pause::UNPAUSE.kind(),
    }
}

pub(super) fn read(
    arguments: &Fields<'_>,
    act: Act,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    Some(operation(&named(arguments, &[act], plan_state)?, act))
}

/// Reads `member` and applies the acts to the plan state.
fn named(arguments: &Fields<'_>, acts: &[Act], plan_state: &mut PlanState<'_>) -> Option<Member> {
    let At { value, span } = arguments.text("member")?;
    let Some((group, index)) = value
        .split_once('/')
        .and_then(|(group, index)| Some((group, index.parse().ok()?)))
    else {
        return plan_state.reject(
            span,
            format!("\"{value}\" is not a member"),
            "write GROUP/NUMBER, such as \"billing/0\"",
        );
    };
    let count = plan_state
        .group(&At {
            value: group,
            span: span.clone(),
        })?
        .len();
    if index as usize >= count {
        let hint = format!(
            "the group's size is {count}, and members are numbered from 0; `scale` adds members"
        );
        return plan_state.reject(
            span,
            format!("member `{value}` does not exist at this step"),
            hint,
        );
    }
    let member = Member {
        group: group.to_owned(),
        index,
    };
    for act in acts {
        apply(&member, *act, &span, plan_state);
    }
    Some(member)
}

pub(super) fn apply(
    Member { group, index }: &Member,
    act: Act,
    span: &Range<usize>,
    plan_state: &mut PlanState<'_>,
) {
    if act == Act::Kill {
        plan_state.members.killed.insert(group.clone());
    }
    let Some(state) = plan_state
        .members
        .groups
        .get_mut(group)
        .and_then(|states| states.get_mut(*index as usize))
    else {
        return;
    };
    let (found, hint) = match (
        act,
        std::mem::replace(state, kind_of(act).effect.on_nodes()),
    ) {
        (Act::Start, NodeEffect::Exited) | (Act::Unpause | Act::Kill, NodeEffect::Paused) => return,
        (Act::Kill | Act::Stop(_) | Act::Pause, NodeEffect::Running) => return,
        (_, NodeEffect::Exited) => ("down", "start it in an earlier step"),
        (_, NodeEffect::Paused) => ("paused", "unpause it in an earlier step"),
        _ => (
            "already running",
            "remove the step; a step that has no effect fails the run",
        ),
    };
    plan_state.error(
        span.clone(),
        format!("member `{group}/{index}` is {found} at this step"),
        hint,
    );
}

fn operation(member: &Member, act: Act) -> Operation {
    let target = format!("member {}/{}", member.group, member.index);
    let work = Work::Call(Call::new(
        perform,
        (member.group.clone(), vec![member.index], act),
    ));
    let grace = if let Act::Stop(grace) = act {
        grace
    } else {
        Duration::ZERO
    };
    let arguments = if grace.is_zero() {
        target.clone()
    } else {
        format!("{target}, grace {}", show_duration(grace))
    };
    let subject = Subject::Members {
        group: member.group.clone(),
        member: Some(member.index),
    };
    Operation::new(kind_of(act), arguments, work)
        .about(subject)
        .on(target)
        .takes(StepDuration::background(Duration::from_secs(1), grace))
}

pub(super) fn read_restart(
    arguments: &Fields<'_>,
    how: Down,
    down: Duration,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    let member = named(arguments, &[take_down(how), Act::Start], plan_state)?;
    let mut fault = operation(&member, take_down(how));
    fault.may_change_nothing = arguments.choice("unchanged") == Some("continue");
    let Operation {
        subject, target, ..
    } = fault.clone();
    let work = Work::temporary(fault, down, operation(&member, Act::Start));
    let restart = restarting(
        Operation::new(
            super::restart::KIND.kind(),
            format!("{target}: {how}, {} down", show_duration(down)),
            work,
        ),
        how,
        down,
    );
    Some(
        Operation {
            needs: None,
            subject,
            ..restart
        }
        .on(target)
        .takes(StepDuration::both(Estimate::exactly(down))),
    )
}

pub(super) fn read_rolling(
    name: &At<&str>,
    (how, down): (Down, Duration),
    then: Option<(&Condition, Duration)>,
    plan_state: &mut PlanState<'_>,
) -> Option<Operation> {
    let count = plan_state.group(name)?.len() as u32;
    if count == 0 {
        plan_state.error(
            name.span.clone(),
            "the group has no members at this step",
            "add members with `scale`",
        );
    }
    let mut parts = Vec::new();
    for member in (0..count).map(|index| Member {
        group: name.value.to_owned(),
        index,
    }) {
        let round = Some(member.index + 1);
        for (after, act) in [(None, take_down(how)), (Some(down), Act::Start)] {
            apply(&member, act, &name.span, plan_state);
            parts.push(Part {
                after,
                round,
                operation: operation(&member, act),
            });
        }
        parts.extend(then.map(|(until, within)| Part {
            after: None,
            round,
            operation: wait::operation(until, within),
        }));
    }
    let after = then.map_or_else(String::new, |(until, within)| {
        format!(", then {}", wait::describe(until, within))
    });
    let waited = then.map_or_else(Estimate::default, |(until, within)| {
        wait::estimate(until, REBALANCE, within)
    });
    let summary = format!(
        "group {}: {how}, {} down{after}",
        name.value,
        show_duration(down)
    );
    let rolling = restarting(
        Operation::new(
            super::rolling::KIND.kind(),
            summary,
            Work::Parts(Arc::new(move |_| parts.clone())),
        ),
        how,
        down,
    );
    let length = StepDuration::both((Estimate::exactly(down) + waited).times(count));
    let subject = Subject::Members {
        group: name.value.to_owned(),
        member: None,
    };
    Some(
        Operation {
            needs: None,
            subject,
            ..rolling
        }
        .on(format!("group {}", name.value))
        .takes(length),
    )
}

pub(super) fn group_of(step: &Attempt, name: &str) -> Result<Arc<dyn Members>, Outcome> {
    step.injector
        .members
        .groups
        .get(name)
        .cloned()
        .ok_or_else(|| Outcome::Failed(format!("`{name}` is not running")))
}

/// The operating system confirms a signal; a member's first event confirms its start. Only a start
/// is acknowledged before it is confirmed.
pub(super) async fn perform(
    step: Attempt,
    (group, members, act): (String, Vec<u32>, Act),
) -> Confirmed {
    let outcome = |error| match error {
        ActError::NoOp(why) => Outcome::NoOp(why),
        ActError::Failed(why) => Outcome::Failed(why),
    };
    let group = group_of(&step, &group)?;
    step.request();
    let sent: Vec<_> = members
        .iter()
        .map(|member| Arc::clone(&group).act(*member, act))
        .collect::<Result<_, _>>()
        .map_err(outcome)?;
    let within = step.confirm_within
        + if let Act::Stop(grace) = act {
            grace
        } else {
            Duration::ZERO
        };
    let timed_out = |_| {
        Outcome::NotObserved(format!(
            "the member's state did not change within {within:?}"
        ))
    };
    let confirmed = tokio::time::timeout(within, join_all(sent)).map_err(timed_out);
    let details = if act == Act::Start {
        step.acknowledge(step.injector.clock.now()).await;
        confirmed.await?
    } else {
        step.inject(confirmed).await?
    };
    let details: BTreeSet<String> = details
        .into_iter()
        .collect::<Result<_, _>>()
        .map_err(outcome)?;
    Ok((
        step.injector.clock.now(),
        Vec::from_iter(details).join(", "),
    ))
}
