//! `upgrade`: restarts nodes one at a time on another Kafka release, with their data.

use super::plan_state::release;
use super::prelude::*;
use super::process::{GRACE, start_as, take_down};
use super::restart::{DOWN, restarting};
use super::wait::{self, CONDITION, WITHIN};
use super::{node, rolling};
use chaos_cluster::Replacement;

static KEYS: Table = arguments(
    "`upgrade`",
    "upgrade",
    "Restarts nodes one at a time on another Kafka version, with their data.",
    &[
        key(
            "kafka",
            KAFKA_VERSION,
            Required,
            "kafka = \"4.3.0\"",
            "Kafka version to install. An older one is a rollback.",
        ),
        KAFKA_IMAGE,
        key(
            "nodes",
            Kind::Brokers,
            Default("all"),
            "nodes = [1, 2]",
            "Nodes in upgrade order. \"all\" begins with dedicated controllers.",
        ),
        GRACE,
        DOWN,
        key(
            "then",
            CONDITION,
            Default("isr-full"),
            "then = \"clients-recovered\"",
            "Condition to wait for after each broker.",
        ),
        WITHIN,
    ],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Group,
    Footprint::OWN,
    read,
    "upgrade = { kafka = \"4.3.0\" }",
);

#[derive(Debug)]
pub struct Releases {
    pub(super) initial: Release,
    upgraded: BTreeMap<BrokerId, Release>,
    /// Every release that a step has installed.
    pub installed: Vec<Release>,
}

impl Releases {
    pub(crate) fn new(initial: Release) -> Self {
        Self {
            initial,
            upgraded: BTreeMap::new(),
            installed: Vec::new(),
        }
    }

    fn of(&self, node: BrokerId) -> &Release {
        self.upgraded.get(&node).unwrap_or(&self.initial)
    }
}

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let kafka = release::kafka(arguments);
    let image = release::image(arguments);
    let grace = arguments.duration("grace");
    let down = arguments.duration("down");
    let within = arguments.duration("within");
    let then = wait::condition("then", arguments, plan_state);
    let listed = arguments.ids_or_all("nodes");
    let release = Release {
        kafka: kafka?,
        image: image.map(str::to_owned),
    };
    let nodes = match listed {
        Some(ids) => node::listed("nodes", &ids, PlanState::node, arguments, plan_state),
        // "all" completes an upgrade that began with a few nodes.
        None => all_nodes(plan_state)
            .filter(|node| *plan_state.releases.of(*node) != release)
            .collect(),
    };
    let unchanged = nodes
        .iter()
        .find(|node| *plan_state.releases.of(**node) == release)
        .map(|node| format!("node {node}"));
    if let Some(which) = unchanged.or((nodes.is_empty()
        && plan_state.layout.is_some()
        && !arguments.is_list("nodes"))
    .then(|| "every node".into()))
    {
        let message = format!("{which} already runs {release} at this step");
        plan_state.error(
            arguments.span_of("kafka"),
            message,
            "set the initial version in [cluster], such as `kafka = \"3.9\"`",
        );
    }
    if release.image.is_none() && plan_state.releases.initial.image.is_some() {
        let problem = Problem::warning(
            arguments.span.clone(),
            "the upgrade replaces the plan's own image with the default one",
        );
        plan_state.report(problem.hint("set `image` here too"));
    }
    rolling::roll(&nodes, arguments.span_of("nodes"), plan_state);
    plan_state
        .releases
        .upgraded
        .extend(nodes.iter().map(|node| (*node, release.clone())));
    if !plan_state.releases.installed.contains(&release) {
        plan_state.releases.installed.push(release.clone());
    }
    let nodes: Vec<_> = nodes
        .into_iter()
        .map(|node| (node, plan_state.is_broker(node)))
        .collect();
    Some(operation(
        &nodes,
        &release,
        (Down::Stop { grace: grace? }, down?),
        (&then?, within?),
    ))
}

fn all_nodes<'s>(plan_state: &'s PlanState<'_>) -> impl Iterator<Item = BrokerId> + 's {
    let brokers = plan_state.nodes.brokers();
    plan_state
        .layout
        .into_iter()
        .flat_map(Layout::controllers)
        .filter(|node| !brokers.contains(node))
        .chain(brokers.iter().copied())
}

/// `nodes` also says whether each is a broker.
fn operation(
    nodes: &[(BrokerId, bool)],
    release: &Release,
    (how, down): (Down, Duration),
    (then, within): (&Condition, Duration),
) -> Operation {
    let mut parts = Vec::new();
    let mut total = Estimate::default();
    let stop = take_down(&Target::All, how);
    let startup = StepDuration::start().observed;
    for (&(node, is_broker), round) in nodes.iter().zip(1..) {
        // ISRs say nothing about a dedicated controller.
        let until = if is_broker {
            then
        } else {
            &Condition::CaughtUp
        };
        let waits = rolling::waits(Some(until), within);
        let waited = wait::estimate(
            until,
            startup.expected + rolling::ISR_AFTER_STOP,
            within * waits.len() as u32,
        );
        total = total + (stop.length)(1).acknowledged + Estimate::exactly(down) + waited;
        let restart = [
            (None, take_down(&Target::Node(node), how)),
            (Some(down), start(node, release.clone())),
        ];
        let all = restart
            .into_iter()
            .chain(waits.into_iter().map(|wait| (None, wait)));
        parts.extend(all.map(|(after, operation)| Part {
            after,
            round: Some(round),
            operation,
        }));
    }
    let target = text::nodes(&nodes.iter().map(|(node, _)| *node).collect::<Vec<_>>());
    let summary = format!(
        "nodes {target} to {release}: {how}, {} down, then {}",
        show_duration(down),
        wait::describe(then, within)
    );
    let operation = Operation::new(
        KIND.kind(),
        summary,
        Work::Parts(Arc::new(move |_| parts.clone())),
    );
    restarting(operation.details(format!("to {release}")), how, down)
        .on(target)
        .needs(Capability::Upgrade)
        .takes(StepDuration::both(total))
}

fn start(node: BrokerId, release: Release) -> Operation {
    let details = format!("({release})");
    node::each(
        super::process::START.kind(),
        &Target::Node(node),
        "",
        move |node| Call::new(perform, (node, release.clone())),
    )
    .details(details)
}

async fn perform(step: Attempt, (node, release): (BrokerId, Release)) -> Confirmed {
    let replacement = Replacement {
        release: Some(release.clone()),
        ..Replacement::default()
    };
    let runs_release = async |_| match step
        .poller
        .features_of(node)
        .await
        .map(|features| features.check_release(&release.kafka))
    {
        Ok(Ok(detail)) => PollResult::Met(format!("node {node} {detail}")),
        Ok(Err(why)) => PollResult::Never(format!("node {node} {why}")),
        Err(why) => PollResult::NotYet(why),
    };
    start_as(&step, node, Some(&replacement), runs_release).await
}
