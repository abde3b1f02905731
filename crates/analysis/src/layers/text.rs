//! Describes layer findings in text, for the screen and `run.json`.

use super::Layers;
use super::log::{ChangeKind, EventKind, LeaderAndIsr, LogEvent, PartitionChange};
use chaos_common::ids::{BrokerId, LeaderEpoch};

pub(super) fn nodes(nodes: &[BrokerId]) -> String {
    if nodes.is_empty() {
        "none".to_owned()
    } else {
        nodes
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    }
}

pub fn leader(leader: Option<BrokerId>) -> String {
    leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string())
}

/// Formats a broker's view of a partition, such as `leader 2, epoch 4`.
pub(crate) fn describe_leader(leader: Option<BrokerId>, epoch: Option<LeaderEpoch>) -> String {
    let leader = leader.map_or_else(
        || "no leader".to_owned(),
        |leader| format!("leader {leader}"),
    );
    epoch.map_or_else(
        || leader.clone(),
        |epoch| format!("{leader}, epoch {}", epoch.0),
    )
}

/// `leader 3, epoch 5`.
pub(super) fn leader_and_epoch(state: LeaderAndIsr) -> String {
    describe_leader(state.leader, Some(state.epoch))
}

pub(super) fn state(layers: &Layers, change: &PartitionChange) -> String {
    match change.kind {
        ChangeKind::Created => format!("created: {}", leader_and_epoch(change.after)),
        ChangeKind::NewEpoch => leader_and_epoch(change.after),
        ChangeKind::IsrShrunk | ChangeKind::Other => {
            format!("ISR {}", nodes(layers.index.nodes(change.after.isr)))
        }
    }
}

/// What changed: `leader 2 -> 3, epoch 4 -> 5`.
pub(super) fn change(layers: &Layers, change: &PartitionChange) -> String {
    let after = change.after;
    match change.before {
        Some(before) if change.kind == ChangeKind::NewEpoch => {
            format!(
                "leader {} -> {}, epoch {} -> {}",
                leader(before.leader),
                leader(after.leader),
                before.epoch.0,
                after.epoch.0
            )
        }
        Some(before) if change.kind != ChangeKind::Created => {
            let isr = |state: LeaderAndIsr| nodes(layers.index.nodes(state.isr));
            format!("ISR {} -> {}", isr(before), isr(after))
        }
        _ => state(layers, change),
    }
}

pub(super) fn describe_event(layers: &Layers, event: &LogEvent) -> String {
    match &event.kind {
        EventKind::Fenced if layers.uses_zookeeper => "ZooKeeper session ended".to_owned(),
        EventKind::Fenced => "fenced".to_owned(),
        EventKind::Unfenced => "unfenced".to_owned(),
        EventKind::Stopping => "in controlled shutdown".to_owned(),
        EventKind::Registered { broker_epoch } => {
            format!("registered, broker epoch {broker_epoch}")
        }
        EventKind::Unregistered => "unregistered".to_owned(),
        EventKind::Elected => "active controller".to_owned(),
        EventKind::TopicRemoved { topic, .. } => format!("topic {topic} deleted"),
        EventKind::Other(description) => description.clone(),
    }
}
