//! Checks that no two brokers advertise the same address.

use std::collections::BTreeSet;

use super::Case;
use crate::trace::diagnosis::{Cause, Finding};
use crate::trace::membership::TracedNode;
use crate::trace::text::{brokers, partitions};
use chaos_common::digits::{capitalize, counted, listed};
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::ErrorCode;

/// What a broker returns for a partition that it does not lead.
const OF_WRONG_BROKER: [ErrorCode; 2] = [
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
];

/// Whether this error for a leader's partition came from another broker at its address.
pub(super) fn is_misrouted(case: &Case<'_>, leader: BrokerId, code: ErrorCode) -> bool {
    OF_WRONG_BROKER.contains(&code)
        && case
            .members
            .node(leader)
            .is_some_and(|node| is_conflict(case, &node.sharing))
}

/// An address that serves the partitions of several leaders is a gateway that routes by partition.
fn is_conflict(case: &Case<'_>, sharing: &[BrokerId]) -> bool {
    !sharing.is_empty() && serving(case, sharing).len() < 2
}

fn results<'a>(
    case: &Case<'a>,
    leader: BrokerId,
) -> impl Iterator<Item = (&'a TopicPartition, &'a Result<i64, ErrorCode>)> + use<'a> {
    case.observation
        .served
        .get(&leader)
        .and_then(|served| served.as_ref().ok())
        .into_iter()
        .flatten()
}

fn serving(case: &Case<'_>, sharing: &[BrokerId]) -> Vec<BrokerId> {
    sharing
        .iter()
        .copied()
        .filter(|id| results(case, *id).any(|(_, result)| result.is_ok()))
        .collect()
}

/// One finding for each address.
pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    let is_first = |node: &&TracedNode<'_>| {
        node.sharing.first() == Some(&node.id) && is_conflict(case, &node.sharing)
    };
    case.members
        .nodes()
        .iter()
        .filter(is_first)
        .map(|node| finding(case, &node.sharing))
        .collect()
}

fn finding(case: &Case<'_>, sharing: &[BrokerId]) -> Finding {
    let spellings: BTreeSet<String> = sharing
        .iter()
        .filter_map(|id| Some(case.members.node(*id)?.address?.to_string()))
        .collect_tree();
    let rejected = |id: &BrokerId| {
        results(case, *id)
            .filter(|(_, result)| result.is_err_and(|code| OF_WRONG_BROKER.contains(&code)))
    };
    let rejected: Vec<&TopicPartition> = sharing
        .iter()
        .flat_map(rejected)
        .map(|(partition, _)| partition)
        .collect();
    let (reached, wrong) = match serving(case, sharing)[..] {
        [owner] => (
            format!("only broker {owner}"),
            sharing.iter().copied().filter(|id| *id != owner).collect(),
        ),
        _ => (
            format!("at most one of the {}", counted(sharing.len(), "broker")),
            sharing.to_vec(),
        ),
    };
    let unavailable = rejected.first().map_or_else(String::new, |first| {
        format!(
            ", so {} {} unavailable",
            partitions(first, rejected.len()),
            if rejected.len() == 1 { "is" } else { "are" }
        )
    });
    let sentence = format!(
        "{} advertise the same address, {}. Clients reach {reached} there{unavailable}.",
        capitalize(&brokers(sharing)),
        listed(&Vec::from_iter(spellings))
    );
    Finding {
        cause: Cause::OutOfReachFromHere,
        nodes: sharing.to_vec(),
        partitions: rejected
            .iter()
            .take(super::partitions::NAMED_MAX)
            .map(|partition| (*partition).clone())
            .collect(),
        partition_count: rejected.len(),
        sentence,
        next: format!(
            "Check advertised.listeners of {}: each broker needs an address of its own.",
            brokers(&wrong)
        ),
    }
}
