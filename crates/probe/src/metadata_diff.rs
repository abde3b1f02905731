//! Finds the changes between two Metadata responses of a broker. Pure.

use std::collections::BTreeMap;
use std::iter::once;

use chaos_common::ids::{PartitionIndex, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{ClusterView, PartitionView, TopicView};
use chaos_recording::layer_events::BrokerReport;

/// Normalises a response for comparison: drops the randomly chosen controller ID and sorts
/// unordered lists.
pub(super) fn normalized(mut view: ClusterView) -> ClusterView {
    view.controller = None;
    for partition in view
        .topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        partition.isr.sort_unstable();
        partition.offline.sort_unstable();
    }
    view
}

/// The parts of `now` that differ from `before`, or all of them if there is no `before`. Both must
/// be [`normalized`].
pub(super) fn changes(before: Option<&ClusterView>, now: &ClusterView) -> Vec<BrokerReport> {
    if before == Some(now) {
        return Vec::new();
    }
    let before: BTreeMap<_, _> = before.into_iter().flat_map(parts).collect_tree();
    parts(now)
        .filter(|(key, part)| before.get(key) != Some(part))
        .map(|(_, part)| part)
        .collect()
}

/// The topic and partition that a part describes, if any.
type Key<'a> = (Option<&'a TopicName>, Option<PartitionIndex>);

/// The broker list, and then each topic followed by its partitions.
fn parts(view: &ClusterView) -> impl Iterator<Item = (Key<'_>, BrokerReport)> {
    let brokers = BrokerReport::Brokers {
        brokers: view.brokers.iter().map(|broker| broker.id).collect(),
    };
    let topics = view.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter().map(move |partition| {
            (
                (Some(&topic.name), Some(partition.partition)),
                partition_of(topic, partition),
            )
        });
        once(((Some(&topic.name), None), topic_of(topic))).chain(partitions)
    });
    once(((None, None), brokers)).chain(topics)
}

fn topic_of(topic: &TopicView) -> BrokerReport {
    BrokerReport::Topic {
        topic: topic.name.clone(),
        topic_id: topic.id,
        partition_count: u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX),
        error: topic.error.map(|code| code.0),
    }
}

fn partition_of(topic: &TopicView, view: &PartitionView) -> BrokerReport {
    BrokerReport::Partition {
        topic: topic.name.clone(),
        topic_id: topic.id,
        partition: view.partition,
        leader: view.leader,
        leader_epoch: view.leader_epoch,
        isr: view.isr.clone(),
        offline: view.offline.clone(),
        error: view.error.map(|code| code.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{self, TopicSample};
    use chaos_common::ids::BrokerId;

    fn view(brokers: &[i32], topics: &[TopicSample<'_>]) -> ClusterView {
        normalized(sample::view(brokers, topics))
    }

    fn describe(before: Option<&ClusterView>, now: &ClusterView) -> Vec<String> {
        let short = |report: BrokerReport| match report {
            BrokerReport::Brokers { brokers } => format!("brokers {brokers:?}"),
            BrokerReport::Topic {
                topic,
                partition_count,
                error,
                ..
            } => format!("{topic} has {partition_count} {error:?}"),
            BrokerReport::Partition {
                topic,
                partition,
                leader,
                leader_epoch,
                ..
            } => {
                format!(
                    "{topic}/{partition} {:?} in {:?}",
                    leader.map(|leader| leader.0),
                    leader_epoch.map(|epoch| epoch.0)
                )
            }
            BrokerReport::Nothing { why, .. } => why,
        };
        changes(before, now).into_iter().map(short).collect()
    }

    #[test]
    fn the_first_response_is_reported_in_full_and_a_repeat_is_not() {
        let first = view(
            &[1, 2],
            &[("orders", 7, &[(1, 3), (2, 0)]), ("absent", 0, &[])],
        );
        let all = [
            "brokers [BrokerId(1), BrokerId(2)]",
            "absent has 0 Some(3)",
            "orders has 2 None",
            "orders/0 Some(1) in Some(3)",
        ];
        let initial = describe(None, &first);
        assert_eq!(initial[..4], all);
        assert_eq!(initial[4..], ["orders/1 Some(2) in Some(0)"]);
        assert_eq!(describe(Some(&first), &first), [""; 0]);
    }

    #[test]
    fn only_differences_are_reported() {
        let before = view(&[1, 2], &[("orders", 7, &[(1, 3), (2, 0)])]);
        let rows: [(&str, ClusterView, &[&str]); 5] = [
            (
                "a leader",
                view(&[1, 2], &[("orders", 7, &[(2, 4), (2, 0)])]),
                &["orders/0 Some(2) in Some(4)"],
            ),
            (
                "an epoch",
                view(&[1, 2], &[("orders", 7, &[(1, 5), (2, 0)])]),
                &["orders/0 Some(1) in Some(5)"],
            ),
            (
                "growth",
                view(&[1, 2], &[("orders", 7, &[(1, 3), (2, 0), (1, 0)])]),
                &["orders has 3 None", "orders/2 Some(1) in Some(0)"],
            ),
            (
                "another topic of that name",
                view(&[1, 2], &[("orders", 8, &[(1, 3), (2, 0)])]),
                &[
                    "orders has 2 None",
                    "orders/0 Some(1) in Some(3)",
                    "orders/1 Some(2) in Some(0)",
                ],
            ),
            (
                "a broker gone, a topic gone",
                view(&[2], &[("orders", 0, &[])]),
                &["brokers [BrokerId(2)]", "orders has 0 Some(3)"],
            ),
        ];
        for (name, now, expected) in rows {
            assert_eq!(describe(Some(&before), &now), expected, "{name}");
        }
    }

    #[test]
    fn list_order_and_the_random_controller_id_are_ignored() {
        let mut shuffled = sample::view(&[1, 2], &[("orders", 7, &[(1, 3)])]);
        let plain = normalized(shuffled.clone());
        shuffled.controller = Some(BrokerId(2));
        shuffled.topics[0].partitions[0].isr.reverse();
        assert_eq!(describe(Some(&plain), &normalized(shuffled)), [""; 0]);
        let mut shrunk = plain.clone();
        shrunk.topics[0].partitions[0].isr.pop();
        assert_eq!(
            describe(Some(&plain), &shrunk),
            ["orders/0 Some(1) in Some(3)"],
            "who is in sync is one"
        );
    }
}
