//! Converts the tail of the KRaft metadata log into events, limited to brokers and watched topics.

use std::collections::BTreeSet;

use super::state::ProbeState;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicName};
use chaos_config::properties::server_config;
use chaos_kafka::raft::image::{
    Broker, Change, ConfigKind, ConfigResource, Image, Partition, PartitionKey,
};
use chaos_kafka::raft::{ImageReason, TailEvent, TailObserver};
use chaos_recording::event::Event;
use chaos_recording::layer_events::{
    BrokerState, ControllerChange, ControllerImage, ControllerRecord, PartitionState,
};
use chaos_recording::steps::{InternalTopic, RunEvent};

impl TailObserver for ProbeState {
    fn event(&self, at: Moment, event: &TailEvent<'_>) {
        match event {
            TailEvent::Image {
                image,
                offset,
                controller,
                why,
            } => {
                for topic in image.topics().values() {
                    self.adopt(&topic.name);
                    for (index, state) in &topic.partitions {
                        self.internal_isr(at, &topic.name, *index, state);
                    }
                }
                let image = ControllerImage {
                    offset: *offset,
                    controller: Some(*controller),
                    ..image_of(image, &self.watched().set)
                };
                self.image(at, image, *why);
            }
            TailEvent::Record(record) => {
                match &record.change {
                    Change::TopicCreated { topic, .. } => self.adopt(topic),
                    Change::PartitionCreated { key, after } => {
                        self.internal_isr(at, &key.topic, key.partition, after);
                    }
                    Change::PartitionChanged(step) => {
                        self.internal_isr(at, &step.key.topic, step.key.partition, &step.after);
                    }
                    _ => {}
                }
                let written_us = us_from(&self.clock, record.timestamp_ms, self.events.origin());
                self.record(
                    at,
                    (record.offset, record.controller_epoch),
                    written_us,
                    &record.change,
                );
            }
            TailEvent::Committed {
                high_watermark,
                not_before,
            } => self.committed(at, *high_watermark, *not_before),
            TailEvent::Truncated { to_offset, records } => {
                self.events.emit(
                    at,
                    Event::ControllerTruncated {
                        end_offset: *to_offset,
                        records: *records,
                    },
                );
                self.state().snapshot.truncated(*to_offset);
            }
            TailEvent::Followed {
                controller,
                epoch,
                detail,
            } => self.on_controller(at, *controller, *epoch, detail),
        }
        self.changed.notify_waiters();
    }
}

impl ProbeState {
    fn internal_isr(&self, at: Moment, name: &TopicName, index: PartitionIndex, state: &Partition) {
        if let Some(topic) = InternalTopic::ALL
            .into_iter()
            .find(|topic| topic.name() == name.as_str())
        {
            let event = RunEvent::InternalIsr {
                topic,
                partition: index.0.unsigned_abs(),
                replicas: state.replicas.len(),
                isr: state.isr.len(),
            };
            self.events.emit(at, event.into_event());
        }
    }

    pub(super) fn on_controller(
        &self,
        at: Moment,
        controller: Option<BrokerId>,
        epoch: Option<LeaderEpoch>,
        detail: &str,
    ) {
        self.events.emit(
            at,
            Event::ControllerFollowed {
                node: controller,
                epoch,
                detail: detail.to_owned(),
            },
        );
        let mut state = self.state();
        state.controller = controller;
        state.cadence.changed(at);
        state.compare(at);
    }

    pub(super) fn image(&self, at: Moment, image: ControllerImage, why: ImageReason) {
        let mut state = self.state();
        state.snapshot.load(&image, why != ImageReason::Truncated);
        state.compare(at);
        self.events
            .emit(at, Event::ControllerImage(Box::new(image)));
    }

    pub(super) fn record(
        &self,
        at: Moment,
        (offset, controller_epoch): (i64, LeaderEpoch),
        controller_time_us: i64,
        change: &Change,
    ) {
        let changes = changes_of(change, &self.watched().set);
        if changes.is_empty() {
            return;
        }
        let mut state = self.state();
        for change in changes {
            let entry = ControllerRecord {
                offset,
                controller_epoch,
                controller_time_us,
                change,
            };
            if !matches!(entry.change, ControllerChange::NotTakenIn { .. }) {
                state.snapshot.apply(&entry);
            }
            self.events
                .emit(at, Event::ControllerRecord(Box::new(entry)));
        }
        state.cadence.changed(at);
        state.compare(at);
    }

    pub(super) fn committed(&self, at: Moment, high_watermark: i64, not_before: Option<Moment>) {
        let mut state = self.state();
        if state.snapshot.committed(high_watermark) {
            let not_before_us = not_before.map(|moment| self.events.time_us(moment));
            self.events.emit(
                at,
                Event::ControllerCommitted {
                    high_watermark,
                    not_before_us,
                },
            );
            state.compare(at);
        }
    }
}

/// Converts a controller's wall-clock time to microseconds since `origin`, the time base of events.
pub(super) fn us_from(clock: &Clock, unix_ms: i64, origin: Moment) -> i64 {
    let origin_us = i64::try_from(clock.unix_time_of(origin).as_micros()).unwrap_or(i64::MAX);
    unix_ms.saturating_mul(1_000).saturating_sub(origin_us)
}

pub(super) fn image_of(image: &Image, watched: &BTreeSet<TopicName>) -> ControllerImage {
    let partitions = watched
        .iter()
        .filter_map(|name| Some((name, image.topic(name)?)))
        .flat_map(|(name, (topic_id, topic))| {
            topic.partitions.iter().map(move |(index, partition)| {
                let key = PartitionKey {
                    topic: name.clone(),
                    topic_id,
                    partition: *index,
                };
                partition_of(&key, partition)
            })
        });
    ControllerImage {
        brokers: image.brokers().values().map(broker_of).collect(),
        partitions: partitions.collect(),
        ..ControllerImage::default()
    }
}

fn changes_of(change: &Change, watched: &BTreeSet<TopicName>) -> Vec<ControllerChange> {
    let is_watched = |key: &PartitionKey| watched.contains(&key.topic);
    let relevant = match change {
        Change::BrokerRegistered { after, .. } => {
            Some(ControllerChange::BrokerRegistered(broker_of(after)))
        }
        Change::BrokerChanged { after, .. } => {
            Some(ControllerChange::BrokerChanged(broker_of(after)))
        }
        Change::BrokerUnregistered { before } => {
            Some(ControllerChange::BrokerUnregistered { broker: before.id })
        }
        Change::TopicCreated { topic, topic_id } => {
            watched
                .contains(topic)
                .then(|| ControllerChange::TopicCreated {
                    topic: topic.clone(),
                    topic_id: *topic_id,
                })
        }
        Change::TopicRemoved { topic, topic_id } => {
            watched
                .contains(topic)
                .then(|| ControllerChange::TopicRemoved {
                    topic: topic.clone(),
                    topic_id: *topic_id,
                })
        }
        Change::PartitionCreated { key, after } => {
            is_watched(key).then(|| ControllerChange::PartitionCreated(partition_of(key, after)))
        }
        Change::PartitionChanged(step) => is_watched(&step.key)
            .then(|| ControllerChange::PartitionChanged(partition_of(&step.key, &step.after))),
        Change::ElrCleared { partitions } => {
            let watched = partitions.iter().filter(|step| is_watched(&step.key));
            return watched
                .map(|step| {
                    ControllerChange::PartitionChanged(partition_of(&step.key, &step.after))
                })
                .collect();
        }
        Change::Config {
            resource,
            key,
            after,
            ..
        } => config_of(resource, key, after.as_deref(), watched),
        Change::FeatureLevel { feature, level } => Some(ControllerChange::FeatureLevel {
            feature: feature.clone(),
            level: *level,
        }),
        Change::ControllerElected { node } => {
            Some(ControllerChange::ControllerElected { node: *node })
        }
        Change::Refused { reason } => {
            tracing::warn!(%reason, "cannot apply a metadata log record");
            Some(ControllerChange::NotTakenIn {
                reason: reason.clone(),
            })
        }
        // Other records change nothing that the layers below would show.
        _ => None,
    };
    relevant.into_iter().collect()
}

fn config_of(
    resource: &ConfigResource,
    key: &str,
    value: Option<&str>,
    watched: &BTreeSet<TopicName>,
) -> Option<ControllerChange> {
    let kind = match resource.kind {
        ConfigKind::Broker => "broker",
        ConfigKind::Topic if watched.contains(&TopicName::from(resource.name.as_str())) => "topic",
        _ => return None,
    };
    let value = value.map(|value| server_config::shown(key, value).to_owned());
    Some(ControllerChange::Config {
        kind: kind.to_owned(),
        name: resource.name.clone(),
        key: key.to_owned(),
        value,
    })
}

fn broker_of(broker: &Broker) -> BrokerState {
    BrokerState {
        broker: broker.id,
        broker_epoch: broker.epoch,
        is_fenced: broker.is_fenced,
        in_controlled_shutdown: broker.in_controlled_shutdown,
    }
}

fn partition_of(key: &PartitionKey, partition: &Partition) -> PartitionState {
    PartitionState {
        topic: key.topic.clone(),
        topic_id: key.topic_id,
        partition: key.partition,
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        replicas: partition.replicas.clone(),
        isr: partition.isr.clone(),
        elr: partition.elr.clone(),
        is_unclean: partition.is_recovering,
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use chaos_kafka::raft::image::PartitionStep;
    use chaos_kafka::raft::record::{MetadataRecord, PartitionRecord};
    use chaos_kafka::raft::sample::{partition_record, topic_id};
    use chaos_kafka::raft::{LogEntry, TailRecord};
    use chaos_recording::channel::{self, EventSource};

    fn partition(leader: Option<i32>) -> Partition {
        Partition {
            leader: leader.map(BrokerId),
            leader_epoch: LeaderEpoch(4),
            partition_epoch: 9,
            replicas: vec![BrokerId(2), BrokerId(1)],
            adding: Vec::new(),
            removing: Vec::new(),
            isr: vec![BrokerId(1)],
            elr: vec![BrokerId(2)],
            last_known_elr: Vec::new(),
            is_recovering: true,
        }
    }

    fn step(topic: &str) -> PartitionStep {
        let key = PartitionKey {
            topic: topic.into(),
            topic_id: topic_id(7),
            partition: PartitionIndex(3),
        };
        PartitionStep {
            key,
            before: partition(None),
            after: partition(Some(1)),
        }
    }

    fn broker(is_fenced: bool) -> Broker {
        Broker {
            id: BrokerId(2),
            epoch: 17,
            incarnation: Uuid::nil(),
            is_fenced,
            in_controlled_shutdown: false,
            rack: None,
        }
    }

    fn config(kind: ConfigKind, name: &str) -> Change {
        let resource = ConfigResource {
            kind,
            name: name.to_owned(),
        };
        Change::Config {
            resource,
            key: "retention.ms".to_owned(),
            before: None,
            after: Some("1".to_owned()),
        }
    }

    fn record(offset: i64, change: Change) -> TailRecord {
        TailRecord {
            offset,
            controller_epoch: LeaderEpoch(2),
            timestamp_ms: 0,
            entry: LogEntry::Metadata(MetadataRecord::NoOp),
            change,
        }
    }

    fn probe_state() -> (ProbeState, EventSource) {
        let clock = Clock::manual();
        let (events, source) = channel::channel(clock.now(), 0, 64);
        (
            ProbeState::new(vec!["orders".into()], clock, events),
            source,
        )
    }

    #[test]
    fn a_property_keeps_its_value_only_if_kafka_defines_it_as_no_secret() {
        let resource = ConfigResource {
            kind: ConfigKind::Broker,
            name: "1".to_owned(),
        };
        for (key, is_kept) in [
            ("message.max.bytes", true),
            ("leader.replication.throttled.rate", true),
            ("listener.name.clients.max.connections", true),
            ("listener.name.clients.ssl.keystore.password", false),
            ("listener.name.clients.plain.sasl.jaas.config", false),
            ("ssl.keystore.key", false),
            ("plugin.licence", false),
        ] {
            let event = format!(
                "{:?}",
                config_of(&resource, key, Some("271828"), &BTreeSet::new()).unwrap()
            );
            assert_eq!(event.contains("271828"), is_kept, "{event}");
        }
    }

    #[test]
    fn only_changes_visible_in_lower_layers_are_emitted() {
        let topic = |name: &str| Change::TopicCreated {
            topic: name.into(),
            topic_id: topic_id(7),
        };
        let rows = [
            (
                Change::BrokerRegistered {
                    before: None,
                    after: broker(true),
                },
                1,
            ),
            (
                Change::BrokerChanged {
                    before: broker(true),
                    after: broker(false),
                },
                1,
            ),
            (
                Change::BrokerUnregistered {
                    before: broker(true),
                },
                1,
            ),
            (topic("orders"), 1),
            (topic("others"), 0),
            (
                Change::TopicRemoved {
                    topic: "orders".into(),
                    topic_id: topic_id(7),
                },
                1,
            ),
            (
                Change::TopicRemoved {
                    topic: "others".into(),
                    topic_id: topic_id(7),
                },
                0,
            ),
            (Change::PartitionChanged(step("orders")), 1),
            (Change::PartitionChanged(step("others")), 0),
            (
                Change::PartitionCreated {
                    key: step("orders").key,
                    after: partition(Some(1)),
                },
                1,
            ),
            (
                Change::ElrCleared {
                    partitions: vec![step("orders"), step("others"), step("orders")],
                },
                2,
            ),
            (config(ConfigKind::Topic, "orders"), 1),
            (config(ConfigKind::Topic, "others"), 0),
            (config(ConfigKind::Broker, ""), 1),
            (config(ConfigKind::Group, "orders"), 0),
            (
                Change::FeatureLevel {
                    feature: "metadata.version".to_owned(),
                    level: 29,
                },
                1,
            ),
            (Change::ControllerElected { node: BrokerId(3) }, 1),
            (Change::TransactionAborted, 0),
            (Change::Nothing, 0),
            (
                Change::Refused {
                    reason: "nonsense".to_owned(),
                },
                1,
            ),
        ];
        let watched = [TopicName::from("orders")].into();
        for (change, expected) in rows {
            assert_eq!(changes_of(&change, &watched).len(), expected, "{change:?}");
        }
    }

    #[test]
    fn a_partition_is_emitted_with_its_state_in_the_log() {
        let watched = [TopicName::from("orders")].into();
        let changes = changes_of(&Change::PartitionChanged(step("orders")), &watched);
        let expected = PartitionState {
            topic: "orders".into(),
            topic_id: topic_id(7),
            partition: PartitionIndex(3),
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(4),
            partition_epoch: 9,
            replicas: vec![BrokerId(2), BrokerId(1)],
            isr: vec![BrokerId(1)],
            elr: vec![BrokerId(2)],
            is_unclean: true,
        };
        assert_eq!(changes, [ControllerChange::PartitionChanged(expected)]);
    }

    #[test]
    fn an_image_is_emitted_with_brokers_and_watched_topics() {
        let mut image = Image::default();
        for (name, id) in [("orders", 7), ("others", 8)] {
            let topic = topic_id(id);
            let created = PartitionRecord {
                replicas: vec![BrokerId(1)],
                isr: vec![BrokerId(1)],
                ..partition_record(id, 0)
            };
            for record in [
                MetadataRecord::Topic {
                    name: name.into(),
                    id: topic,
                },
                MetadataRecord::Partition(created),
            ] {
                image.replay(&record).unwrap();
            }
        }
        let (shared, mut source) = probe_state();
        let event = TailEvent::Image {
            image: &image,
            offset: 33,
            controller: BrokerId(3),
            why: ImageReason::First,
        };
        shared.event(shared.clock.now(), &event);
        let Some(Event::ControllerImage(emitted)) = source.try_next().map(|timed| timed.event)
        else {
            panic!("no image")
        };
        assert_eq!(
            (emitted.offset, emitted.controller, emitted.brokers.len()),
            (33, Some(BrokerId(3)), 0)
        );
        let partitions: Vec<_> = emitted
            .partitions
            .iter()
            .map(|state| (state.topic.as_str(), state.leader))
            .collect();
        assert_eq!(partitions, [("orders", Some(BrokerId(1)))]);
    }

    #[test]
    fn commits_and_truncations_are_reported_only_for_emitted_records() {
        let (shared, mut source) = probe_state();
        let now = shared.clock.now();
        let committed = |high_watermark| TailEvent::Committed {
            high_watermark,
            not_before: Some(now),
        };
        let change = record(40, Change::PartitionChanged(step("orders")));
        let nothing = record(41, Change::Nothing);
        let elected = record(43, Change::ControllerElected { node: BrokerId(3) });
        let rejected = record(
            44,
            Change::Refused {
                reason: "no such topic".into(),
            },
        );
        let events = [
            TailEvent::Followed {
                controller: Some(BrokerId(3)),
                epoch: Some(LeaderEpoch(2)),
                detail: "it claims leadership",
            },
            TailEvent::Record(&change),
            committed(40),
            TailEvent::Record(&nothing),
            committed(41),
            committed(42),
            TailEvent::Record(&elected),
            TailEvent::Truncated {
                to_offset: 43,
                records: 1,
            },
            committed(44),
            TailEvent::Record(&rejected),
        ];
        for event in &events {
            shared.event(now, event);
        }
        assert_eq!(shared.controller(), Some(BrokerId(3)));
        let mut emitted = std::iter::from_fn(|| source.try_next()).map(|timed| timed.event);
        let Some(Event::ControllerFollowed {
            node: Some(BrokerId(3)),
            detail,
            ..
        }) = emitted.next()
        else {
            panic!("not followed")
        };
        assert_eq!(detail, "it claims leadership");
        let Some(Event::ControllerRecord(first)) = emitted.next() else {
            panic!("no record")
        };
        // A manual clock treats its reading as the time since 1970.
        let since_1970_us = i64::try_from(now.0).unwrap();
        assert_eq!(
            (
                first.offset,
                first.controller_epoch,
                first.controller_time_us
            ),
            (40, LeaderEpoch(2), -since_1970_us)
        );
        let rest: Vec<_> = emitted.collect();
        assert_eq!(
            rest[0],
            Event::ControllerCommitted {
                high_watermark: 41,
                not_before_us: Some(0)
            },
            "{rest:?}"
        );
        assert!(
            matches!(&rest[1], Event::ControllerRecord(record) if record.offset == 43),
            "{rest:?}"
        );
        assert_eq!(
            rest[2],
            Event::ControllerTruncated {
                end_offset: 43,
                records: 1
            }
        );
        let Event::ControllerRecord(rejected) = &rest[3] else {
            panic!("{rest:?}")
        };
        assert_eq!(
            rejected.change,
            ControllerChange::NotTakenIn {
                reason: "no such topic".into()
            }
        );
        assert_eq!(rest.len(), 4);
    }
}
