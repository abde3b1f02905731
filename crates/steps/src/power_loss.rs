//! `power-loss`: a `kill` that also loses the page cache. `start` repairs it.

use super::node::{self, BROKER};
use super::prelude::*;
use super::process::{confirm_down, undo};
use chaos_cluster::ClusterError;
use chaos_cluster::runtime::Truncation;
use chaos_common::digits::{bytes, counted};
use chaos_common::ordering::CollectTree;

static KEYS: Table = arguments(
    "`power-loss`",
    "power-loss",
    "Kills a broker, and cuts from its partition logs everything that Kafka has not recorded as \
     flushed.",
    &[Key {
        presence: Required,
        ..BROKER
    }],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Fault(NodeEffect::Exited),
    Footprint::OWN,
    read,
    "power-loss = { broker = 2 }",
);

const TRUNCATION_TIME: Duration = Duration::from_secs(1);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    // The grammar has reported this key: a dedicated controller has no partition logs.
    if arguments.has("node") {
        return None;
    }
    node::read(arguments, NodeChange::TakeDown, plan_state)
        .as_ref()
        .map(operation)
}

pub(super) fn operation(target: &Target) -> Operation {
    node::each(KIND.kind(), target, "", |node| Call::new(inject, node))
        .needs(Capability::PowerLoss)
        .takes(StepDuration::both(Estimate::exactly(TRUNCATION_TIME)))
}

async fn inject(step: Attempt, node: BrokerId) -> Confirmed {
    let unsupported = || {
        Outcome::Failed(ClusterError::Unsupported(Capability::PowerLoss.to_string()).to_string())
    };
    let deployment = step.injector.deployment.as_ref().ok_or_else(unsupported)?;
    step.admit(node, NodeAction::Kill).await?;
    let flushed = always_flushed(&step, node).await?;
    let mut truncation = Truncation::default();
    let fault = async {
        step.cluster().kill(node).await?;
        while step.cluster().state(node).await? == NodeState::Running {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        deployment
            .truncate_unflushed(node, &flushed)
            .await
            .map(|found| truncation = found)
    };
    // The node is down even if its logs cannot be cut, so the undo stays.
    step.injector.guards.hold(undo(node));
    step.inject(step.injector.call_runtime(fault)).await?;
    if truncation.bytes > 0 {
        step.report_removed_data(node, false);
    }
    let (at, detail) = confirm_down(&step, node).await?;
    Ok((
        at,
        format!(
            "{detail}; cut {} from {}",
            bytes(truncation.bytes),
            counted(truncation.partitions, "partition log")
        ),
    ))
}

/// The topics that are flushed before every acknowledgement. Kafka records their recovery point
/// only once a minute.
async fn always_flushed(step: &Attempt, node: BrokerId) -> Result<BTreeSet<TopicName>, Outcome> {
    let listener = step
        .cluster()
        .nodes()
        .iter()
        .find(|known| known.id == node)
        .and_then(|known| known.client_listener.clone());
    let listener =
        listener.ok_or_else(|| Outcome::Failed(format!("node {node} is not a broker")))?;
    let admin = Admin::new(
        vec![listener],
        step.cluster()
            .access()
            .clients
            .named(crate::fault::ADMIN_CLIENT_ID),
        step.injector.clock.clone(),
    );
    let topics = Vec::from_iter(
        admin
            .metadata(None)
            .await?
            .topics
            .into_iter()
            .map(|topic| topic.name),
    );
    let values = admin.property_of_topics(&topics, "flush.messages").await?;
    Ok(values
        .into_iter()
        .filter(|(_, value)| value.as_deref() == Ok("1"))
        .map(|(topic, _)| topic)
        .collect_tree())
}
