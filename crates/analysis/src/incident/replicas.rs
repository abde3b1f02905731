//! What is known of the replicas of a partition that had too few.

use std::collections::BTreeSet;

use crate::Analysis;
use chaos_causes::{OutageSegment, Why};
use chaos_common::ids::TopicPartition;
use chaos_common::ordering::Tree;

/// An observation that helps to explain why too few replicas were left.
pub(super) fn remark(
    analysis: &Analysis,
    main: &OutageSegment,
    partition: &TopicPartition,
) -> Option<String> {
    match main.reason.why {
        Why::BelowMinIsr => early_stop(analysis, main, partition),
        Why::NoLeader => {
            early_stop(analysis, main, partition).or_else(|| only_rack(analysis, partition))
        }
        _ => None,
    }
}

/// A broker left the ISR while another replica had come back, and was not in it yet.
fn early_stop(
    analysis: &Analysis,
    main: &OutageSegment,
    partition: &TopicPartition,
) -> Option<String> {
    let stopped = main.origin.node?;
    let returned = analysis
        .layers
        .catching_up(partition, main.origin.time_us)
        .find(|node| *node != stopped)?;
    Some(format!(
        "broker {returned} had come back, but was not in the ISR when broker {stopped} left it"
    ))
}

/// Several replicas share one rack, although the cluster has others.
fn only_rack(analysis: &Analysis, partition: &TopicPartition) -> Option<String> {
    let plan = analysis.settings.plan.as_ref()?;
    let replicas = analysis.layers.replicas_of(partition);
    let brokers = plan.existing.as_ref().map_or_else(
        || plan.cluster.layout.brokers(),
        |existing| existing.brokers.clone(),
    );
    let racks = || {
        brokers
            .iter()
            .copied()
            .zip(plan.cluster.racks.iter().cycle())
    };
    let used = BTreeSet::of(
        racks()
            .filter(|(node, _)| replicas.contains(node))
            .map(|(_, rack)| rack),
    );
    let has_other_racks = racks().any(|(_, rack)| !used.contains(rack));
    if replicas.len() <= 1 || used.len() != 1 || !has_other_racks {
        return None;
    }
    let rack = used.first()?;
    Some(format!("all replicas of {partition} are in rack {rack}"))
}
