//! Selects the topics to probe, so that probing stays cheap however large the plan is.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::digits::counted;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_plan::Scenario;
use chaos_probe::WatchedTopic;
use chaos_steps::fault::operation;

/// Maximum number of partitions whose leaders are watched. Each broker lists all of them once a
/// second.
const WATCHED_MAX: u32 = 1_000;
const PROBED_MAX: u32 = 64;
/// Maximum number of partitions traced through the controller and brokers. During a change, each
/// broker lists all of them up to 100 times a second.
const TRACED_MAX: u32 = 2_000;

/// The topics to watch, within the limits, and a warning about any omissions. They are in plan
/// order, with topics created by steps last.
pub(super) fn watched(plan: &Scenario) -> (Vec<WatchedTopic>, Option<String>) {
    let sizes = sizes(plan);
    let mut watched = Vec::new();
    let mut watched_partitions = 0_u32;
    let mut probed_partitions = 0;
    for (name, partitions) in &sizes {
        if watched_partitions.saturating_add(*partitions) > WATCHED_MAX {
            continue;
        }
        let probed = (*partitions).min(PROBED_MAX - probed_partitions);
        watched_partitions += partitions;
        probed_partitions += probed;
        watched.push(WatchedTopic {
            name: name.clone(),
            probed,
        });
    }
    let all: u64 = sizes
        .iter()
        .map(|(_, partitions)| u64::from(*partitions))
        .sum();
    let is_all = all == u64::from(probed_partitions);
    let warning = format!(
        "brokers.csv is partial: of {} with {all} partitions, it covers leaders and \
         under-replication for {} with {watched_partitions} partitions, and offsets for \
         {probed_partitions} partitions",
        counted(sizes.len(), "topic"),
        counted(watched.len(), "topic"),
    );
    (watched, (!is_all).then_some(warning))
}

/// The topics to trace through all layers, in the same order and within `TRACED_MAX`, and a warning
/// about any omissions.
pub(super) fn traced(plan: &Scenario) -> (Vec<TopicName>, Option<String>) {
    let sizes = sizes(plan);
    let mut traced = Vec::new();
    let mut left = TRACED_MAX;
    for (name, partitions) in &sizes {
        if *partitions <= left {
            left -= partitions;
            traced.push(name.clone());
        }
    }
    let left_out: Vec<&(TopicName, u32)> = sizes
        .iter()
        .filter(|(name, _)| !traced.contains(name))
        .collect();
    let warning = left_out.first().map(|(first, _)| {
        let partitions: u64 = left_out
            .iter()
            .map(|(_, partitions)| u64::from(*partitions))
            .sum();
        let count = left_out.len();
        format!(
            "layers: {count} of {} topics ({partitions} partitions) are not traced, starting with \
             {first}",
            sizes.len()
        )
    });
    (traced, warning)
}

/// Every topic that the plan names.
pub(super) fn topics(plan: &Scenario) -> BTreeSet<TopicName> {
    sizes(plan).into_iter().map(|(name, _)| name).collect_tree()
}

/// Every topic that the plan names, with its highest partition count.
pub(super) fn sizes(plan: &Scenario) -> Vec<(TopicName, u32)> {
    let of_topics = plan
        .topics
        .iter()
        .map(|topic| (&topic.name, topic.partitions));
    let of_steps = operation::flatten(&plan.steps)
        .into_iter()
        .filter_map(|step| {
            step.operation
                .subject
                .topic()
                .zip(step.operation.partitions)
        });
    let mut sizes = Vec::<(TopicName, u32)>::new();
    let mut indices = BTreeMap::new();
    for (topic, partitions) in of_topics.chain(of_steps) {
        let index = *indices.entry(topic).or_insert(sizes.len());
        match sizes.get_mut(index) {
            Some((_, highest)) => *highest = partitions.max(*highest),
            None => sizes.push((topic.clone(), partitions)),
        }
    }
    // A broker may auto-create a topic that the plan does not create.
    let written = plan
        .producers
        .iter()
        .flat_map(|group| &group.topics)
        .filter(|topic| !plan.existing_topics.contains(*topic));
    let mut known: BTreeSet<&TopicName> = indices.into_keys().collect_tree();
    sizes.extend(
        written
            .filter(|topic| known.insert(topic))
            .map(|topic| (topic.clone(), 1)),
    );
    sizes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_of(topics: &[(&str, u32)], steps: &str, group: &str) -> Scenario {
        let topics: String = topics
            .iter()
            .map(|(name, partitions)| {
                format!(
                    "[[topic]]\nname = \"{name}\"\npartitions = {partitions}\nreplication = 1\n"
                )
            })
            .collect();
        let text = format!(
            "name = \"p\"\nabout = \"x\"\n[cluster]\nnodes = 1\n{topics}[[producers]]\nname = \
             \"g\"\n{group}\nrate = \"1/s\"\n{steps}"
        );
        chaos_plan::read("p.toml", &text).unwrap().plan
    }

    fn scope(topics: &[(&str, u32)], steps: &str) -> (Vec<(String, u32)>, Option<String>) {
        let (watched, warning) = watched(&plan_of(topics, steps, "topics = [\"a\"]"));
        (
            watched
                .into_iter()
                .map(|topic| (topic.name.to_string(), topic.probed))
                .collect(),
            warning,
        )
    }

    #[test]
    fn a_topic_counts_with_all_partitions_that_it_will_have() {
        let grow = "[[step]]\nat = \"0s\"\nadd-partitions = { topic = \"a\", to = 12 \
                    }\n[[step]]\nat = \"1s\"\nrecreate-topic = { topic = \"b\", partitions = 3 }\n";
        assert_eq!(
            scope(&[("a", 6), ("b", 1)], grow),
            (vec![("a".to_owned(), 12), ("b".to_owned(), 3)], None)
        );
    }

    fn traced_of(topics: &[(&str, u32)], group: &str) -> (Vec<String>, Option<String>) {
        let (traced, warning) = traced(&plan_of(topics, "", group));
        (traced.iter().map(ToString::to_string).collect(), warning)
    }

    /// Topics with partition counts, the group's topics, the traced topics, and the warning.
    type Row<'a> = (
        &'a [(&'a str, u32)],
        &'a str,
        &'a [&'a str],
        Option<&'a str>,
    );

    #[test]
    fn topics_that_fit_are_traced_and_the_rest_is_reported() {
        let rows: [Row<'_>; 4] = [
            (&[("a", 6), ("b", 1)], "topics = [\"a\"]", &["a", "b"], None),
            (
                &[("a", 6)],
                "topics = [\"typo\"]\nmissing = [\"typo\"]",
                &["a", "typo"],
                None,
            ),
            (
                &[("a", 1_999), ("b", 2), ("c", 1), ("d", 4)],
                "topics = [\"a\"]",
                &["a", "c"],
                Some("layers: 2 of 4 topics (6 partitions) are not traced, starting with b"),
            ),
            (
                &[("a", 10_000)],
                "topics = [\"a\"]",
                &[],
                Some("layers: 1 of 1 topics (10000 partitions) are not traced, starting with a"),
            ),
        ];
        for (topics, group, expected, warning) in rows {
            let (names, reported) = traced_of(topics, group);
            assert_eq!(
                (
                    names.iter().map(String::as_str).collect::<Vec<_>>(),
                    reported.as_deref()
                ),
                (expected.to_vec(), warning)
            );
        }
    }

    #[test]
    fn omitted_topics_and_partitions_are_reported() {
        let (watched, warning) = scope(&[("a", 60), ("b", 6), ("c", 990), ("d", 3)], "");
        assert_eq!(
            watched,
            [
                ("a".to_owned(), 60),
                ("b".to_owned(), 4),
                ("d".to_owned(), 0)
            ]
        );
        assert_eq!(
            warning.unwrap(),
            "brokers.csv is partial: of 4 topics with 1059 partitions, it covers leaders and \
             under-replication for 3 topics with 69 partitions, and offsets for 64 partitions"
        );
    }
}
