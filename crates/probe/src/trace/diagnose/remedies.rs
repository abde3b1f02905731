//! Advice that changes the cluster, and the observations that it needs.

use super::Case;
use crate::trace::comparison::hidden_topics;
use crate::trace::membership::TracedNode;
use crate::trace::observation::FailureKind;
use chaos_common::digits::capitalize;
use chaos_common::ids::BrokerId;

/// What was observed of a node's process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Process {
    /// Its address accepts no connection or belongs to another broker, and it does not fetch the
    /// metadata log.
    Stopped,
    /// Requests time out, as they do if it is frozen.
    Silent,
    Running,
    Unknown,
}

fn process(node: &TracedNode<'_>) -> Process {
    match node
        .responses
        .and_then(|responses| responses.view.as_ref().err())
        .map(|failure| failure.why)
    {
        _ if node.responds() && node.sharing.is_empty() => Process::Running,
        // It has just stopped, or only this host cannot reach it.
        _ if node.was_alive() => Process::Unknown,
        Some(FailureKind::Unreachable) => Process::Stopped,
        Some(FailureKind::Silent) => Process::Silent,
        None if node.successor.is_some() => Process::Stopped,
        _ => Process::Unknown,
    }
}

/// How to bring these nodes back, in one sentence for each state of their processes. `named` words
/// a list of them.
pub(super) fn bring_back(
    case: &Case<'_>,
    ids: &[BrokerId],
    named: fn(&[BrokerId]) -> String,
) -> String {
    let sentence = |state: Process| {
        let is_in_state =
            |id: &BrokerId| case.members.node(*id).map_or(Process::Unknown, process) == state;
        let ids: Vec<BrokerId> = ids.iter().copied().filter(is_in_state).collect();
        let who = named(&ids);
        let is = if ids.len() == 1 { "is" } else { "are" };
        (!ids.is_empty()).then(|| match state {
            Process::Stopped => format!("Start {who}."),
            Process::Silent => format!(
                "Requests to {who} time out, so check for a frozen process, a failed host or a \
                 blocked network."
            ),
            Process::Running => format!(
                "{} {is} running, so check the server log for disk and connection errors.",
                capitalize(&who)
            ),
            Process::Unknown => format!(
                "Check whether {who} {is} running, and check the server log for connection errors."
            ),
        })
    };
    [
        Process::Stopped,
        Process::Silent,
        Process::Running,
        Process::Unknown,
    ]
    .into_iter()
    .filter_map(sentence)
    .collect::<Vec<_>>()
    .join(" ")
}

/// Whether nothing was filtered, denied or left out, the controller is known, and every broker in
/// service responded. Advice that can lose data needs this.
pub(super) fn is_view_complete(case: &Case<'_>) -> bool {
    let observation = case.observation;
    let is_missing = |node: &TracedNode<'_>| {
        (node.is_listed() || node.is_fenced == Some(false)) && !node.responds()
    };
    observation.scope.topic.is_none()
        && hidden_topics(observation)
            + observation.brokers_left_out
            + observation.partitions_left_out
            == 0
        && case.znodes.map_or(case.quorum.is_some(), |znodes| {
            znodes.controller().is_some()
        })
        && !case.members.nodes().iter().any(is_missing)
}

/// Metadata responses silently omit the topics that the user may not describe. Only the metadata
/// log proves that a broker has no replicas.
pub(super) fn may_unregister(case: &Case<'_>, ids: &[BrokerId]) -> bool {
    let Ok(log) = &case.observation.log else {
        return false;
    };
    let mut replicas = log
        .image
        .topics()
        .values()
        .flat_map(|topic| topic.partitions.values())
        .flat_map(|partition| &partition.replicas);
    case.znodes.is_none()
        && is_view_complete(case)
        && log.pending == 0
        && !replicas.any(|replica| ids.contains(replica))
}
