//! Formats nodes, partitions and ages for messages.

use std::fmt::Display;

use chaos_common::digits::{counted, grouped, joined, named};
use chaos_common::ids::{BrokerId, TopicPartition};

use super::comparison::PartitionVersion;

/// `broker 3`, `brokers 1 and 3`.
pub(super) fn brokers<T: Display>(ids: &[T]) -> String {
    named("broker", ids)
}

/// `controller 3`, `controllers 1 and 3`.
pub(super) fn controllers<T: Display>(ids: &[T]) -> String {
    named("controller", ids)
}

/// `orders/0`, `orders/0 and 1 other partition`.
pub(super) fn partitions(first: &TopicPartition, count: usize) -> String {
    match count.saturating_sub(1) {
        0 => first.to_string(),
        others => format!("{first} and {}", counted(others, "other partition")),
    }
}

/// `0.4 s`, `12 s`.
pub(super) fn age(ms: i64) -> String {
    if ms < 10_000 {
        format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
    } else {
        format!("{} s", grouped(u64::try_from(ms / 1_000).unwrap_or(0)))
    }
}

/// Formats an offset or a count, which is signed only because the protocol's type is.
pub(super) fn number(value: i64) -> String {
    u64::try_from(value).map_or_else(|_| value.to_string(), grouped)
}

/// `1,2,3`, or `none` for an empty list.
pub(super) fn ids(nodes: &[BrokerId]) -> String {
    if nodes.is_empty() {
        "none".to_owned()
    } else {
        joined(nodes, ",")
    }
}

/// The parts in which one version of a partition differs from another: `leader 1 in epoch 5`,
/// `ISR 1,2`.
pub(super) fn version(this: &PartitionVersion<'_>, other: &PartitionVersion<'_>) -> String {
    let Some(view) = this.view else {
        return "no such partition".to_owned();
    };
    let leader = view.leader.map_or_else(
        || "no leader".to_owned(),
        |leader| format!("leader {leader}"),
    );
    let leader = match view.leader_epoch {
        Some(epoch) => format!("{leader} in epoch {}", epoch.0),
        None => leader,
    };
    let Some(seen) = other.view else {
        return leader;
    };
    let id = this
        .topic_id
        .map_or_else(|| "none".to_owned(), |id| id.0.to_string());
    let parts = [
        (this.topic_id != other.topic_id, format!("topic id {id}")),
        (
            (view.leader, view.leader_epoch) != (seen.leader, seen.leader_epoch),
            leader,
        ),
        (
            view.replicas != seen.replicas,
            format!("replicas {}", ids(&view.replicas)),
        ),
        (view.isr != seen.isr, format!("ISR {}", ids(&view.isr))),
        (
            view.offline != seen.offline,
            format!("offline {}", ids(&view.offline)),
        ),
        (
            view.error != seen.error,
            format!(
                "error {}",
                view.error
                    .map_or_else(|| "none".to_owned(), |code| code.to_string())
            ),
        ),
    ];
    let different: Vec<String> = parts
        .into_iter()
        .filter(|(differs, _)| *differs)
        .map(|(_, part)| part)
        .collect();
    different.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::digits::listed;

    #[test]
    fn lists_counts_and_ages_are_formatted_for_messages() {
        assert_eq!(
            [&[][..], &[1], &[1, 2], &[1, 2, 3]].map(listed::<i32>),
            ["", "1", "1 and 2", "1, 2 and 3"]
        );
        assert_eq!(
            [brokers(&[3]), brokers(&[1, 3])],
            ["broker 3", "brokers 1 and 3"]
        );
        assert_eq!(
            [0, 1, 6_000].map(|count| counted(count, "partition")),
            ["0 partitions", "1 partition", "6,000 partitions"]
        );
        assert_eq!(
            [0, 450, 9_960, 12_345, 7_200_000].map(age),
            ["0.0 s", "0.4 s", "9.9 s", "12 s", "7,200 s"]
        );
        let first = TopicPartition {
            topic: "orders".into(),
            partition: chaos_common::ids::PartitionIndex(0),
        };
        assert_eq!(
            [1, 2, 13].map(|count| partitions(&first, count)),
            [
                "orders/0",
                "orders/0 and 1 other partition",
                "orders/0 and 12 other partitions"
            ]
        );
    }
}
