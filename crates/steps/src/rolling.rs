//! `rolling`: restarts brokers one after the other, with an optional wait after each.

use super::node::{listed_brokers, warn_of_lost_quorum};
use super::prelude::*;
use super::process::{GRACE, start, take_down};
use super::restart::{DOWN, HOW, downtime, restarting, shutdown_method};
use super::wait::{self, CONDITION, WITHIN};

static KEYS: Table = arguments(
    "`rolling`",
    "rolling",
    "Restarts brokers or group members one at a time.",
    &[
        key(
            "restart",
            HOW,
            Default("kill"),
            "restart = \"stop\"",
            "Shutdown method.",
        ),
        key(
            "brokers",
            Kind::Brokers,
            Default("all"),
            "brokers = [1, 2, 3]",
            "Brokers in restart order. \"all\" uses ID order.",
        ),
        key(
            "group",
            NAME,
            Optional,
            "group = \"billing\"",
            "Consumer group or application whose members restart, instead of brokers.",
        ),
        GRACE,
        DOWN,
        key(
            "then",
            CONDITION,
            Optional,
            "then = \"isr-full\"",
            "Condition to wait for after each restart. Default: no wait.",
        ),
        WITHIN,
    ],
    &[OneOf {
        keys: &["brokers", "group"],
        required: false,
    }],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Group,
    Footprint::OWN,
    read,
    "rolling = { restart = \"kill\", then = \"isr-full\" }",
);

/// Typical time from a broker's return to full ISRs, after a kill (which needs log recovery) and
/// after a stop.
const ISR_AFTER_KILL: Duration = Duration::from_secs(10);
pub(super) const ISR_AFTER_STOP: Duration = Duration::from_secs(4);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let how = shutdown_method("restart", arguments, plan_state);
    let down = if arguments.has("group") {
        arguments.duration("down")
    } else {
        downtime(arguments, plan_state)
    };
    let within = arguments.duration("within");
    let then = wait::condition("then", arguments, plan_state);
    let listed = arguments.ids_or_all("brokers");
    let brokers = listed
        .as_ref()
        .map(|ids| listed_brokers(ids, arguments, plan_state));
    if arguments.has("within")
        && (!arguments.has("then") || then.as_ref().and_then(Condition::time).is_some())
    {
        let message = "`within` requires a condition in `then`";
        plan_state.error(
            arguments.key_span("within"),
            message,
            "add `then = \"isr-full\"`, or remove `within`",
        );
    }
    if arguments.has("group") {
        return super::member::read_rolling(
            &arguments.text("group")?,
            (how?, down?),
            then.as_ref().zip(within),
            plan_state,
        );
    }
    let each = brokers
        .clone()
        .unwrap_or_else(|| plan_state.nodes.brokers().to_vec());
    roll(&each, arguments.span_of("brokers"), plan_state);
    Some(operation(
        &brokers.unwrap_or_default(),
        how?,
        down?,
        then.as_ref(),
        within?,
    ))
}

/// Applies a rolling restart to the plan state. Each broker must be running before its turn.
pub(super) fn roll(brokers: &[BrokerId], span: Range<usize>, plan_state: &mut PlanState<'_>) {
    let line = plan_state.line(&span);
    let mut risky = None;
    for broker in brokers {
        risky = risky.or_else(|| plan_state.nodes.lost_quorum(&[*broker]).map(|_| *broker));
        if let Some(no_effect) =
            plan_state
                .nodes
                .apply(NodeChange::Restart, &Target::Node(*broker), line)
        {
            plan_state.error(span, no_effect.message, no_effect.hint);
            return;
        }
    }
    if let Some(risky) = risky {
        warn_of_lost_quorum(&Target::Node(risky), span, plan_state);
    }
}

/// The waits after each broker's restart.
pub(super) fn waits(then: Option<&Condition>, within: Duration) -> Vec<Operation> {
    // Clients recover before the restarted broker is back, and taking the next one down then would
    // leave two down.
    let rejoined = matches!(
        then,
        Some(
            Condition::ClientsRecovered
                | Condition::AppsRecovered(_)
                | Condition::AppsCommitted(_)
                | Condition::AppsMet(_)
                | Condition::GroupsStable
        )
    )
    .then_some(Condition::IsrFull);
    rejoined
        .iter()
        .chain(then)
        .map(|until| wait::operation(until, within))
        .collect()
}

/// Empty `brokers` means all.
pub fn operation(
    brokers: &[BrokerId],
    how: Down,
    down: Duration,
    then: Option<&Condition>,
    within: Duration,
) -> Operation {
    let waits = waits(then, within);
    let listed = brokers.to_vec();
    let longest_wait = within * waits.len() as u32;
    let parts = Arc::new(move |all: Vec<BrokerId>| {
        let round = |(node, round): (&BrokerId, u32)| {
            let restart = [
                (None, take_down(&Target::Node(*node), how)),
                (Some(down), start(&Target::Node(*node))),
            ];
            let parts = restart
                .into_iter()
                .chain(waits.clone().into_iter().map(|wait| (None, wait)));
            parts.map(move |(after, operation)| Part {
                after,
                round: Some(round),
                operation,
            })
        };
        (if listed.is_empty() { &all } else { &listed })
            .iter()
            .zip(1..)
            .flat_map(round)
            .collect()
    });
    let target = if brokers.is_empty() {
        "all".to_owned()
    } else {
        text::nodes(brokers)
    };
    let subject = if brokers.is_empty() {
        "all brokers".to_owned()
    } else {
        format!("brokers {target}")
    };
    let after = then.map_or_else(String::new, |until| {
        format!(", then {}", wait::describe(until, within))
    });
    let summary = format!("{subject}: {how}, {} down{after}", show_duration(down));
    let operation = restarting(
        Operation::new(KIND.kind(), summary, Work::Parts(parts)),
        how,
        down,
    );

    let listed = brokers.len();
    let outage = (operation.length)(1).acknowledged;
    let startup = StepDuration::start().observed;
    let isr = if how == Down::Kill {
        ISR_AFTER_KILL
    } else {
        ISR_AFTER_STOP
    };
    let waited = then.map_or_else(Estimate::default, |until| {
        wait::estimate(until, startup.expected + isr, longest_wait)
    });
    let length = Arc::new(move |all| {
        let count = u32::try_from(if listed == 0 { all } else { listed }).unwrap_or(u32::MAX);
        let acknowledged = (outage + waited).times(count);
        StepDuration {
            acknowledged,
            observed: acknowledged.max(outage.times(count) + startup),
        }
    });
    Operation {
        length,
        ..operation
    }
    .on(target)
}
