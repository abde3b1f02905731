//! Fragments of step descriptions.

use super::prelude::*;
pub(super) use chaos_model::describe::join as nodes;

/// A target as a plan writes it.
pub(super) fn target(target: &Target) -> String {
    if let Target::Node(node) = target {
        node.to_string()
    } else {
        target.to_string()
    }
}

/// A topic, or one partition of it.
pub(super) fn partitions(topic: &TopicName, partition: Option<PartitionIndex>) -> String {
    partition.map_or_else(
        || topic.to_string(),
        |partition| format!("{topic}/{partition}"),
    )
}

/// Formats a duration in seconds if that is exact, and otherwise in milliseconds.
pub(super) fn duration(span: Duration) -> String {
    let ms = span.as_millis();
    if ms.is_multiple_of(1000) {
        format!("{}s", ms / 1000)
    } else {
        format!("{ms}ms")
    }
}
