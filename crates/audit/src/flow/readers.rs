//! The applications' positions in their input when they stopped, used to distinguish lag from loss.
//! No I/O.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::topics::is_changelog;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_load::id::RecordId;
use chaos_recording::effects::{AppTopics, LossEvent, upstream_of};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadPosition {
    /// The first offset that the application had to process.
    pub start: i64,
    /// `None` if it commits no offsets.
    pub committed: Option<i64>,
    pub fetched: i64,
}

#[derive(Clone, Debug, Default)]
pub struct AppProgress {
    pub positions: BTreeMap<TopicPartition, ReadPosition>,
    /// Topics that still had old unprocessed records.
    pub behind: BTreeSet<TopicName>,
    /// The topics that it has written to.
    pub outputs: BTreeSet<TopicName>,
    /// The first offset that waits in each partition that it both writes and reads.
    pub read_back: BTreeMap<TopicPartition, i64>,
    /// The offsets that it had committed when a process ended, each with that time in milliseconds of the run.
    pub commits_at_exits: BTreeMap<TopicPartition, BTreeMap<i64, i64>>,
    /// When an output of each input last got an error, or was sent with `acks=1`.
    pub send_events: FxHashMap<RecordId, LossEvent>,
}

impl AppProgress {
    pub fn reads(&self, topic: &TopicName) -> bool {
        self.positions
            .keys()
            .any(|partition| partition.topic == *topic)
    }
}

/// Leaves out the applications that only share a flow's input. If no reader of it is seen to feed
/// `to`, any of them may have had to.
pub fn on_path(
    from: Option<&TopicName>,
    to: &TopicName,
    all: &BTreeMap<String, AppProgress>,
) -> BTreeMap<String, AppProgress> {
    let mut apps = Vec::new();
    for (name, progress) in all {
        let inputs = progress
            .positions
            .keys()
            .map(|partition| &partition.topic)
            .collect_tree();
        apps.push(AppTopics {
            name,
            inputs,
            outputs: &progress.outputs,
        });
    }
    let upstream = upstream_of(to, &apps);
    let mut on_path = all.clone();
    if apps
        .iter()
        .any(|app| upstream.contains(app.name) && from.is_none_or(|from| app.inputs.contains(from)))
    {
        on_path.retain(|name, _| upstream.contains(name.as_str()));
    }
    on_path
}

#[derive(Clone, Debug, Default)]
pub struct Readers {
    pub apps: Vec<String>,
    /// The positions of the slowest reader.
    pub positions: BTreeMap<TopicPartition, ReadPosition>,
    /// Intermediate topics, such as repartition topics, that still had old unprocessed records.
    pub(crate) behind: BTreeSet<TopicName>,
    /// The topics that a reader both writes and reads, such as retry topics, with the first offset
    /// that still waits in each partition.
    pub deferred: BTreeMap<TopicPartition, i64>,
    /// The topics that a reader writes and does not read, apart from the flow's own.
    pub other_outputs: BTreeSet<TopicName>,
    /// See [`AppProgress`] for these two.
    pub(crate) commits_at_exits: BTreeMap<TopicPartition, BTreeMap<i64, i64>>,
    pub(crate) send_events: FxHashMap<RecordId, LossEvent>,
}

impl Readers {
    /// `only` is the application that the flow names. `is_end` identifies topics that cannot be
    /// intermediate.
    pub fn of(
        from: &TopicName,
        only: Option<&str>,
        all: &BTreeMap<String, AppProgress>,
        is_end: impl Fn(&TopicName) -> bool,
    ) -> Self {
        let behind = all
            .values()
            .flat_map(|progress| &progress.behind)
            .filter(|topic| *topic != from && !is_end(topic))
            .cloned()
            .collect_tree();
        let mut readers = Self {
            behind,
            ..Self::default()
        };
        for (app, progress) in all
            .iter()
            .filter(|(app, _)| only.is_none_or(|only| only == *app))
        {
            let topic_positions = Vec::from_iter(
                progress
                    .positions
                    .iter()
                    .filter(|(partition, _)| partition.topic == *from),
            );
            if !topic_positions.is_empty() {
                readers.apps.push(app.clone());
                readers.add_side_topics(from, progress, &is_end);
            }
            for (partition, position) in topic_positions {
                let slowest = readers
                    .positions
                    .entry(partition.clone())
                    .or_insert(*position);
                slowest.start = slowest.start.max(position.start);
                slowest.committed = slowest.committed.min(position.committed);
                slowest.fetched = slowest.fetched.min(position.fetched);
            }
        }
        readers
    }

    fn add_side_topics(
        &mut self,
        from: &TopicName,
        progress: &AppProgress,
        is_end: impl Fn(&TopicName) -> bool,
    ) {
        for topic in progress
            .outputs
            .iter()
            .filter(|topic| *topic != from && !is_end(topic) && !is_changelog(topic))
        {
            let mut read_back = progress.read_back.clone();
            read_back.retain(|partition, _| partition.topic == *topic);
            if read_back.is_empty() {
                self.other_outputs.insert(topic.clone());
            }
            self.deferred.append(&mut read_back);
        }
        for (partition, commits) in &progress.commits_at_exits {
            self.commits_at_exits
                .entry(partition.clone())
                .or_default()
                .extend(commits);
        }
        self.send_events.extend(&progress.send_events);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::PartitionIndex;

    fn app(name: &str, input: &str, output: Option<&str>, fetched: i64) -> (String, AppProgress) {
        let partition = TopicPartition {
            topic: input.into(),
            partition: PartitionIndex(0),
        };
        let positions = [(
            partition,
            ReadPosition {
                fetched,
                ..ReadPosition::default()
            },
        )]
        .into();
        (
            name.to_owned(),
            AppProgress {
                positions,
                outputs: output.into_iter().map(TopicName::from).collect_tree(),
                ..AppProgress::default()
            },
        )
    }

    #[test]
    fn a_flow_has_only_the_readers_that_feed_its_output() {
        let all = BTreeMap::from([
            app("enrich", "orders", Some("enriched"), 90),
            app("bill", "enriched", Some("invoices"), 80),
            app("ship", "orders", Some("parcels"), 70),
            app("archive", "orders", None, 10),
        ]);
        let from = TopicName::from("orders");
        for (to, apps, fetched) in [
            ("parcels", &["ship"][..], 70),
            ("invoices", &["enrich"], 90),
            ("never-written", &["archive", "enrich", "ship"], 10),
        ] {
            let readers = Readers::of(&from, None, &on_path(Some(&from), &to.into(), &all), |_| {
                true
            });
            assert_eq!(readers.apps, apps, "{to}");
            assert_eq!(
                readers.positions.values().next().unwrap().fetched,
                fetched,
                "{to}"
            );
        }
    }
}
