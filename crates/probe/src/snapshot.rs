//! The current state of all metadata layers: the leaders that each one reports, and whether they
//! agree. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::fetch_progress::{Advance, FetchProgress};
use super::serving::{Leadership, Serving};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{ClusterView, PartitionView, QuorumView, TopicView};
use chaos_recording::layer_events::{
    BrokerState, ControllerChange, ControllerImage, ControllerRecord, PartitionState,
};

#[derive(Debug, Default)]
pub(super) struct LayerSnapshot {
    /// The metadata log as far as the tail has read it, committed or not. `None` until an image is
    /// loaded.
    image: Option<WatchedImage>,
    /// Offsets of emitted records that are not known to be committed.
    uncommitted: BTreeSet<i64>,
    progress: FetchProgress,
    brokers: BTreeMap<BrokerId, PolledBroker>,
    /// Incremented by every update that can affect the comparison.
    version: u64,
    /// The cached result of the comparison, with its version.
    compared: Option<(u64, Option<String>)>,
}

#[derive(Debug, Default)]
struct WatchedImage {
    brokers: BTreeMap<BrokerId, BrokerState>,
    topics: BTreeMap<TopicName, BTreeMap<PartitionIndex, PartitionState>>,
}

#[derive(Debug, Default)]
struct PolledBroker {
    /// Its latest metadata. `None` if it does not respond.
    metadata: Option<ClusterView>,
    /// Whether the controller has unfenced it since its last response, so that clients will be
    /// directed to it.
    is_awaited: bool,
    serving: Serving,
    /// The version at which it was known to serve all its partitions.
    confirmed_at: Option<u64>,
}

impl LayerSnapshot {
    /// Loads a complete image of the metadata log. `is_committed` means that all of its records are
    /// committed.
    pub(super) fn load(&mut self, image: &ControllerImage, is_committed: bool) {
        let mut loaded = WatchedImage {
            brokers: image
                .brokers
                .iter()
                .map(|broker| (broker.broker, broker.clone()))
                .collect_tree(),
            ..WatchedImage::default()
        };
        for partition in &image.partitions {
            loaded.put(partition);
        }
        self.image = Some(loaded);
        self.progress.note_emitted(image.offset);
        if is_committed {
            self.uncommitted = self.uncommitted.split_off(&(image.offset + 1));
        }
        self.version += 1;
    }

    pub(super) fn apply(&mut self, record: &ControllerRecord) {
        self.uncommitted.insert(record.offset);
        self.progress.note_emitted(record.offset);
        self.version += 1;
        let Some(image) = &mut self.image else { return };
        match &record.change {
            ControllerChange::BrokerRegistered(after) | ControllerChange::BrokerChanged(after) => {
                let before = image.brokers.insert(after.broker, after.clone());
                if let Some(broker) = self.brokers.get_mut(&after.broker) {
                    let was_fenced = before.is_some_and(|before| before.is_fenced);
                    broker.is_awaited = !after.is_fenced
                        && broker.metadata.is_none()
                        && (was_fenced || broker.is_awaited);
                }
            }
            ControllerChange::BrokerUnregistered { broker } => {
                image.brokers.remove(broker);
            }
            ControllerChange::TopicRemoved { topic, .. } => {
                image.topics.remove(topic);
            }
            ControllerChange::PartitionCreated(partition)
            | ControllerChange::PartitionChanged(partition) => image.put(partition),
            ControllerChange::TopicCreated { .. }
            | ControllerChange::Config { .. }
            | ControllerChange::FeatureLevel { .. }
            | ControllerChange::ControllerElected { .. }
            | ControllerChange::NotTakenIn { .. } => {}
        }
    }

    /// Advances the high watermark of the metadata log. Returns whether that commits any emitted
    /// record.
    pub(super) fn committed(&mut self, high_watermark: i64) -> bool {
        let rest = self.uncommitted.split_off(&high_watermark);
        let covered = std::mem::replace(&mut self.uncommitted, rest);
        self.version += u64::from(!covered.is_empty());
        !covered.is_empty()
    }

    /// The metadata log was truncated: records from this offset on are discarded. A new image
    /// follows.
    pub(super) fn truncated(&mut self, end: i64) {
        drop(self.uncommitted.split_off(&end));
        self.progress.truncated(end);
        self.version += 1;
    }

    /// Applies a DescribeQuorum response. Returns the nodes that have fetched past emitted records.
    pub(super) fn on_quorum_response(
        &mut self,
        quorum: &QuorumView,
        sent_at: Moment,
    ) -> Vec<Advance> {
        // End offsets rise constantly, but cannot change the comparison while the layers agree.
        if !matches!(self.compared, Some((_, None))) {
            self.version += 1;
        }
        self.progress.on_response(quorum, sent_at)
    }

    pub(super) fn metadata(&self, broker: BrokerId) -> Option<&ClusterView> {
        self.brokers.get(&broker)?.metadata.as_ref()
    }

    pub(super) fn is_silent(&self, broker: BrokerId) -> bool {
        self.brokers
            .get(&broker)
            .is_some_and(|broker| broker.metadata.is_none())
    }

    /// Replaces a broker's metadata. `None` means that it does not respond.
    pub(super) fn set_metadata(&mut self, broker: BrokerId, view: Option<ClusterView>) {
        let broker = self.brokers.entry(broker).or_default();
        if view.is_none() {
            broker.serving.clear();
        }
        broker.metadata = view;
        broker.is_awaited = false;
        self.version += 1;
    }

    /// Partitions that a broker should lead but is not yet known to serve.
    pub(super) fn unconfirmed_leaderships(
        &mut self,
        id: BrokerId,
    ) -> Vec<(TopicPartition, Leadership)> {
        let version = self.version;
        let is_confirmed = |broker: &PolledBroker| {
            broker.metadata.is_none() || broker.confirmed_at == Some(version)
        };
        if self.brokers.get(&id).is_none_or(is_confirmed) {
            return Vec::new();
        }
        let unserved = self.unserved(id);
        if let Some(broker) = self.brokers.get_mut(&id)
            && unserved.is_empty()
        {
            broker.confirmed_at = Some(version);
        }
        unserved
    }

    /// A broker's ListOffsets results, for updating.
    pub(super) fn serving(&mut self, broker: BrokerId) -> &mut Serving {
        self.version += 1;
        &mut self.brokers.entry(broker).or_default().serving
    }

    /// Describes the first difference between layers. `None` if all that respond agree.
    pub(super) fn difference(&mut self) -> Option<&str> {
        if self
            .compared
            .as_ref()
            .is_none_or(|(version, _)| *version != self.version)
        {
            self.compared = Some((self.version, self.compare()));
        }
        self.compared.as_ref()?.1.as_deref()
    }

    fn compare(&self) -> Option<String> {
        if let Some(first) = self.uncommitted.first() {
            return Some(format!(
                "offset {first} of the metadata log is not committed"
            ));
        }
        if let Some((node, end)) = self.progress.lagging() {
            return Some(format!(
                "node {node} has fetched the metadata log up to offset {end}"
            ));
        }
        if let Some((id, _)) = self.brokers.iter().find(|(_, broker)| broker.is_awaited) {
            return Some(format!("broker {id} is unfenced but not responding yet"));
        }
        self.metadata_mismatch().or_else(|| {
            let (id, (partition, leadership)) = self
                .live()
                .find_map(|(id, _)| Some((id, self.unserved(id).into_iter().next()?)))?;
            Some(format!(
                "broker {id} does not serve {partition} in epoch {} yet",
                leadership.epoch.0
            ))
        })
    }

    /// Brokers that respond and that the controller has not fenced.
    fn live(&self) -> impl Iterator<Item = (BrokerId, &ClusterView)> {
        let is_live = |id: &BrokerId| {
            self.image.as_ref().is_none_or(|image| {
                image
                    .brokers
                    .get(id)
                    .is_some_and(|broker| !broker.is_fenced)
            })
        };
        self.brokers
            .iter()
            .filter(move |(id, _)| is_live(id))
            .filter_map(|(id, broker)| Some((*id, broker.metadata.as_ref()?)))
    }

    /// The first broker that disagrees with the controller, or with another broker if the
    /// controller's state is unknown.
    fn metadata_mismatch(&self) -> Option<String> {
        match &self.image {
            Some(image) => self.live().find_map(|(id, view)| {
                image
                    .difference_in(view)
                    .map(|what| format!("broker {id} disagrees with the controller about {what}"))
            }),
            None => {
                let mut live = self.live();
                let (first, first_view) = live.next()?;
                let (other, _) = live.find(|(_, view)| *view != first_view)?;
                Some(format!(
                    "brokers {first} and {other} report different metadata"
                ))
            }
        }
    }

    /// Partitions that a broker leads but is not known to serve. Leadership comes from the
    /// controller, or from the broker if its epoch is newer.
    fn unserved(&self, id: BrokerId) -> Vec<(TopicPartition, Leadership)> {
        let Some(broker) = self.brokers.get(&id) else {
            return Vec::new();
        };
        let mut leaderships = BTreeMap::new();
        for partition in self
            .image
            .iter()
            .flat_map(|image| image.topics.values())
            .flat_map(BTreeMap::values)
        {
            if partition.leader == Some(id) {
                leaderships.insert(
                    (&partition.topic, partition.partition),
                    Leadership {
                        topic_id: Some(partition.topic_id),
                        epoch: partition.leader_epoch,
                    },
                );
            }
        }
        for topic in broker.metadata.iter().flat_map(|view| &view.topics) {
            for (partition, epoch) in topic
                .partitions
                .iter()
                .filter_map(|view| Some((view.partition, own_epoch(view, id)?)))
            {
                let leadership = Leadership {
                    topic_id: topic.id,
                    epoch,
                };
                if self
                    .image
                    .as_ref()
                    .is_none_or(|image| image.is_older(topic, partition, leadership))
                {
                    leaderships.insert((&topic.name, partition), leadership);
                }
            }
        }
        let named = leaderships
            .into_iter()
            .map(|((topic, partition), leadership)| {
                (
                    TopicPartition {
                        topic: topic.clone(),
                        partition,
                    },
                    leadership,
                )
            });
        named
            .filter(|(partition, leadership)| !broker.serving.serves(partition, *leadership))
            .collect()
    }
}

/// The leader epoch, if the broker reports itself as the leader.
fn own_epoch(view: &PartitionView, id: BrokerId) -> Option<LeaderEpoch> {
    view.leader_epoch.filter(|_| view.leader == Some(id))
}

impl WatchedImage {
    fn put(&mut self, partition: &PartitionState) {
        let topic = self.topics.entry(partition.topic.clone()).or_default();
        // A recreated topic keeps none of its old partitions.
        if topic
            .values()
            .next()
            .is_some_and(|known| known.topic_id != partition.topic_id)
        {
            topic.clear();
        }
        let mut partition = partition.clone();
        // Sorted, like the responses that it is compared with.
        partition.isr.sort_unstable();
        topic.insert(partition.partition, partition);
    }

    /// Whether a broker knows a later leadership of a partition than this image does.
    fn is_older(
        &self,
        topic: &TopicView,
        partition: PartitionIndex,
        leadership: Leadership,
    ) -> bool {
        let known = self
            .topics
            .get(&topic.name)
            .and_then(|partitions| partitions.get(&partition));
        known.is_some_and(|known| {
            Some(known.topic_id) == topic.id && known.leader_epoch < leadership.epoch
        })
    }

    /// Describes the first difference between a broker's view and this image.
    fn difference_in(&self, view: &ClusterView) -> Option<String> {
        let unfenced = self
            .brokers
            .values()
            .filter(|broker| !broker.is_fenced)
            .map(|broker| broker.broker);
        if !unfenced.eq(view.brokers.iter().map(|broker| broker.id)) {
            return Some("the broker list".to_owned());
        }
        view.topics.iter().find_map(|topic| {
            let known = self.topics.get(&topic.name);
            if known.map_or(0, BTreeMap::len) != topic.partitions.len() {
                return Some(topic.name.to_string());
            }
            let differs = |view: &&PartitionView| {
                known
                    .and_then(|known| known.get(&view.partition))
                    .is_none_or(|known| !matches_view(known, topic, view))
            };
            topic
                .partitions
                .iter()
                .find(differs)
                .map(|view| format!("{}/{}", topic.name, view.partition))
        })
    }
}

/// Whether a broker's view of a partition matches the controller's. Both ISRs must be sorted.
fn matches_view(known: &PartitionState, topic: &TopicView, view: &PartitionView) -> bool {
    topic.id == Some(known.topic_id)
        && view.leader == known.leader
        && view.leader_epoch == Some(known.leader_epoch)
        && view.isr == known.isr
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata_diff::normalized;
    use crate::sample::{self, TopicSample};
    use chaos_kafka::admin::{ErrorCode, ReplicaView};

    const AT: Moment = Moment(1);
    const ONE: BrokerId = BrokerId(1);
    const TWO: BrokerId = BrokerId(2);
    /// Broker 1 leads `orders/0` in epoch 3, broker 2 `orders/1` in epoch 0.
    const ORDERS: TopicSample<'_> = ("orders", 7, &[(1, 3), (2, 0)]);

    fn image(brokers: &[i32], topics: &[TopicSample<'_>]) -> ControllerImage {
        ControllerImage {
            offset: 99,
            controller: None,
            brokers: sample::brokers(brokers),
            partitions: sample::partitions(topics),
        }
    }

    fn view(topics: &[TopicSample<'_>]) -> ClusterView {
        normalized(sample::view(&[1, 2], topics))
    }

    fn record(offset: i64, change: ControllerChange) -> ControllerRecord {
        ControllerRecord {
            offset,
            controller_epoch: LeaderEpoch(1),
            controller_time_us: 0,
            change,
        }
    }

    /// `orders/0` with this leader and epoch, as a record has it.
    fn moved(offset: i64, leader: i32, epoch: i32) -> ControllerRecord {
        let partition = sample::partitions(&[("orders", 7, &[(leader, epoch)])]).remove(0);
        record(offset, ControllerChange::PartitionChanged(partition))
    }

    fn quorum(ends: &[(i32, i64)]) -> QuorumView {
        let voter = |(id, end): &(i32, i64)| ReplicaView::sample(*id, *end, Some(1));
        let voters = ends.iter().map(voter).collect();
        QuorumView {
            leader: ONE,
            leader_epoch: LeaderEpoch(1),
            high_watermark: 1,
            voters,
            observers: Vec::new(),
        }
    }

    /// Responds with `result` for every unconfirmed partition of a broker.
    fn respond(
        snapshot: &mut LayerSnapshot,
        broker: BrokerId,
        result: Result<i64, ErrorCode>,
    ) -> Vec<String> {
        let requested = snapshot.unconfirmed_leaderships(broker);
        let results = requested
            .iter()
            .map(|(partition, _)| (partition.clone(), result))
            .collect();
        snapshot
            .serving(broker)
            .on_response(&requested, &results, AT);
        requested
            .iter()
            .map(|(partition, leadership)| format!("{partition} in {}", leadership.epoch.0))
            .collect()
    }

    /// All layers, in agreement.
    fn settled() -> LayerSnapshot {
        let mut snapshot = LayerSnapshot::default();
        snapshot.load(&image(&[1, 2], &[ORDERS]), true);
        snapshot.on_quorum_response(&quorum(&[(1, 100), (2, 100)]), AT);
        for broker in [ONE, TWO] {
            snapshot.set_metadata(broker, Some(view(&[ORDERS])));
            respond(&mut snapshot, broker, Ok(40));
        }
        assert_eq!(snapshot.difference(), None);
        snapshot
    }

    #[test]
    fn a_change_is_followed_through_all_layers() {
        let mut snapshot = settled();
        snapshot.apply(&moved(120, 2, 4));
        assert_eq!(
            snapshot.difference(),
            Some("offset 120 of the metadata log is not committed")
        );
        assert!(!snapshot.committed(120), "it is the first that is not");
        assert!(
            snapshot.committed(121) && !snapshot.committed(125),
            "reported once"
        );
        assert_eq!(
            snapshot.difference(),
            Some("node 1 has fetched the metadata log up to offset 100")
        );
        snapshot.on_quorum_response(&quorum(&[(1, 125), (2, 121)]), AT);
        assert_eq!(
            snapshot.difference(),
            Some("broker 1 disagrees with the controller about orders/0")
        );
        let moved = view(&[("orders", 7, &[(2, 4), (2, 0)])]);
        snapshot.set_metadata(ONE, Some(moved.clone()));
        assert_eq!(
            snapshot.difference(),
            Some("broker 2 disagrees with the controller about orders/0")
        );
        // The new leader is queried before its own metadata shows that it leads.
        assert_eq!(
            respond(&mut snapshot, TWO, Err(ErrorCode(75))),
            ["orders/0 in 4"]
        );
        snapshot.set_metadata(TWO, Some(moved));
        assert_eq!(
            snapshot.difference(),
            Some("broker 2 does not serve orders/0 in epoch 4 yet")
        );
        assert_eq!(respond(&mut snapshot, TWO, Ok(41)), ["orders/0 in 4"]);
        assert_eq!(snapshot.difference(), None);
        assert_eq!(respond(&mut snapshot, TWO, Ok(41)), [""; 0]);
        assert_eq!(
            respond(&mut snapshot, ONE, Ok(41)),
            [""; 0],
            "the old leader is not queried"
        );
    }

    #[test]
    fn a_fenced_or_unresponsive_broker_is_not_waited_for() {
        let mut snapshot = settled();
        snapshot.set_metadata(TWO, None);
        assert_eq!(
            (
                snapshot.is_silent(TWO),
                snapshot.is_silent(ONE),
                snapshot.is_silent(BrokerId(3))
            ),
            (true, false, false)
        );
        assert_eq!(
            snapshot.difference(),
            None,
            "it may be down, without having been fenced yet"
        );
        assert_eq!(respond(&mut snapshot, TWO, Ok(1)), [""; 0]);
        snapshot.apply(&record(
            120,
            ControllerChange::BrokerChanged(sample::brokers(&[-2]).remove(0)),
        ));
        snapshot.committed(121);
        snapshot.on_quorum_response(&quorum(&[(1, 121), (2, 121)]), AT);
        assert_eq!(
            snapshot.difference(),
            Some("broker 1 disagrees with the controller about the broker list")
        );
        snapshot.set_metadata(ONE, Some(normalized(sample::view(&[1], &[ORDERS]))));
        assert_eq!(snapshot.difference(), None);
        // It is back but fenced: its metadata is stale, and no client is directed to it.
        snapshot.set_metadata(TWO, Some(view(&[("orders", 7, &[(1, 2), (2, 0)])])));
        assert_eq!(snapshot.difference(), None);
        assert_eq!(
            respond(&mut snapshot, TWO, Ok(40)),
            ["orders/1 in 0"],
            "what it said before it was silent does not hold"
        );
    }

    #[test]
    fn a_broker_unfenced_before_it_responds_is_waited_for() {
        let mut snapshot = settled();
        snapshot.set_metadata(TWO, None);
        for (offset, id, expected) in [
            (120, -2, None),
            (121, -2, None),
            (122, 2, Some("broker 2 is unfenced but not responding yet")),
            // About to stop: the controller still has it unfenced.
            (123, 2, Some("broker 2 is unfenced but not responding yet")),
            (124, -2, None),
            (125, 2, Some("broker 2 is unfenced but not responding yet")),
        ] {
            snapshot.apply(&record(
                offset,
                ControllerChange::BrokerChanged(sample::brokers(&[id]).remove(0)),
            ));
            snapshot.committed(offset + 1);
            snapshot.on_quorum_response(&quorum(&[(1, offset + 1), (2, offset + 1)]), AT);
            let listed: &[i32] = if id > 0 { &[1, 2] } else { &[1] };
            snapshot.set_metadata(ONE, Some(normalized(sample::view(listed, &[ORDERS]))));
            assert_eq!(snapshot.difference(), expected, "{offset}");
        }
        snapshot.set_metadata(TWO, Some(view(&[ORDERS])));
        respond(&mut snapshot, TWO, Ok(40));
        assert_eq!(snapshot.difference(), None);
    }

    #[test]
    fn recreated_topics_are_compared_by_id_and_partitions() {
        let mut snapshot = settled();
        let removed = ControllerChange::TopicRemoved {
            topic: "orders".into(),
            topic_id: sample::topic_id(7),
        };
        let created = sample::partitions(&[("orders", 8, &[(1, 0)])]).remove(0);
        for (offset, change) in [
            (120, removed),
            (121, ControllerChange::PartitionCreated(created)),
        ] {
            snapshot.apply(&record(offset, change));
        }
        snapshot.committed(122);
        snapshot.on_quorum_response(&quorum(&[(1, 122), (2, 122)]), AT);
        let unknown: TopicSample<'_> = ("orders", 0, &[]);
        let recreated: TopicSample<'_> = ("orders", 8, &[(1, 0)]);
        snapshot.set_metadata(TWO, Some(view(&[recreated])));
        for (reported, expected) in [
            (
                ORDERS,
                Some("broker 1 disagrees with the controller about orders"),
            ),
            (
                unknown,
                Some("broker 1 disagrees with the controller about orders"),
            ),
            (
                ("orders", 7, &[(1, 0)]),
                Some("broker 1 disagrees with the controller about orders/0"),
            ),
            (
                recreated,
                Some("broker 1 does not serve orders/0 in epoch 0 yet"),
            ),
        ] {
            snapshot.set_metadata(ONE, Some(view(&[reported])));
            assert_eq!(snapshot.difference(), expected, "{reported:?}");
        }
        respond(&mut snapshot, ONE, Ok(0));
        assert_eq!(snapshot.difference(), None);
    }

    #[test]
    fn truncated_records_are_not_waited_for() {
        let mut snapshot = settled();
        snapshot.apply(&moved(120, 2, 4));
        snapshot.truncated(120);
        snapshot.load(
            &ControllerImage {
                offset: 119,
                ..image(&[1, 2], &[ORDERS])
            },
            false,
        );
        snapshot.on_quorum_response(&quorum(&[(1, 120), (2, 120)]), AT);
        assert_eq!(snapshot.difference(), None);
    }

    #[test]
    fn without_a_controller_brokers_are_compared_with_each_other() {
        let mut snapshot = LayerSnapshot::default();
        assert_eq!(snapshot.difference(), None);
        snapshot.set_metadata(ONE, Some(view(&[ORDERS])));
        snapshot.set_metadata(TWO, Some(view(&[("orders", 7, &[(1, 2), (2, 0)])])));
        assert_eq!(
            snapshot.difference(),
            Some("brokers 1 and 2 report different metadata")
        );
        snapshot.set_metadata(TWO, Some(view(&[ORDERS])));
        assert_eq!(
            snapshot.difference(),
            Some("broker 1 does not serve orders/0 in epoch 3 yet")
        );
        assert_eq!(
            respond(&mut snapshot, ONE, Ok(1)),
            ["orders/0 in 3"],
            "by its own word"
        );
        assert_eq!(respond(&mut snapshot, TWO, Ok(1)), ["orders/1 in 0"]);
        assert_eq!(snapshot.difference(), None);
    }

    #[test]
    fn a_broker_ahead_of_the_tail_is_queried_with_its_own_epoch() {
        let mut snapshot = settled();
        snapshot.set_metadata(ONE, Some(view(&[("orders", 7, &[(1, 5), (2, 0)])])));
        assert_eq!(respond(&mut snapshot, ONE, Ok(1)), ["orders/0 in 5"]);
    }
}
