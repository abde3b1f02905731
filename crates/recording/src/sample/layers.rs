//! Builders of observations of the metadata layers: three combined broker/controller nodes and the
//! topic `orders`. Times are in milliseconds.

use super::{Pair, Sample};
use crate::broker_second::LogEnd;
use crate::event::Event;
use crate::layer_events::{
    BrokerReport, BrokerState, ControllerChange, ControllerImage, ControllerRecord, PartitionState,
    ProbeSecond,
};
use chaos_common::ids::{
    BrokerId, LeaderEpoch, PartitionIndex, ProducerIndex, TopicId, TopicName, UpdateVersion,
};

/// The time between the last observation of an old state and the first observation of the new one.
pub(crate) const POLL_MS: i64 = 10;

/// A partition's state: index, leader (0: none), epoch, ISR.
#[derive(Clone, Copy, Debug)]
pub struct PartitionSpec(pub i32, pub i32, pub i32, pub &'static [i32]);

impl PartitionSpec {
    pub fn state(self) -> PartitionState {
        PartitionState {
            topic: TopicName::from("orders"),
            topic_id: topic_id(),
            partition: PartitionIndex(self.0),
            leader: some_node(self.1),
            leader_epoch: LeaderEpoch(self.2),
            partition_epoch: self.2 * 10 + i32::try_from(self.3.len()).unwrap(),
            replicas: nodes(&[1, 2, 3]),
            isr: nodes(self.3),
            elr: Vec::new(),
            is_unclean: false,
        }
    }

    pub fn created(self) -> ControllerChange {
        ControllerChange::PartitionCreated(self.state())
    }

    pub fn changed(self) -> ControllerChange {
        ControllerChange::PartitionChanged(self.state())
    }
}

pub fn topic_id() -> TopicId {
    TopicId(uuid::Uuid::from_u128(7))
}

pub fn nodes(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn some_node(node: i32) -> Option<BrokerId> {
    (node > 0).then_some(BrokerId(node))
}

fn broker_state(broker: i32, broker_epoch: i64, is_fenced: bool) -> BrokerState {
    BrokerState {
        broker: BrokerId(broker),
        broker_epoch,
        is_fenced,
        in_controlled_shutdown: false,
    }
}

pub fn fenced(broker: i32) -> ControllerChange {
    ControllerChange::BrokerChanged(broker_state(broker, 5, true))
}

/// A broker is unfenced after it has registered again.
pub fn unfenced(broker: i32) -> ControllerChange {
    ControllerChange::BrokerChanged(broker_state(broker, 311, false))
}

pub fn stopping(broker: i32) -> ControllerChange {
    ControllerChange::BrokerChanged(BrokerState {
        in_controlled_shutdown: true,
        ..broker_state(broker, 5, false)
    })
}

/// A broker has registered again.
pub fn registered(broker: i32) -> ControllerChange {
    ControllerChange::BrokerRegistered(broker_state(broker, 311, true))
}

impl Sample {
    /// The initial image of the metadata log: brokers 1 to 3, these partitions, offset 500,
    /// controller 1.
    pub fn image(self, specs: &[PartitionSpec], at_ms: i64) -> Self {
        let image = ControllerImage {
            offset: 500,
            controller: Some(BrokerId(1)),
            brokers: (1..=3)
                .map(|broker| broker_state(broker, 5, false))
                .collect(),
            partitions: specs.iter().map(|spec| spec.state()).collect(),
        };
        let stream = self
            .followed(Some(1), at_ms)
            .at(at_ms, Event::ControllerImage(Box::new(image)));
        (1..=3).fold(stream, |stream, node| stream.fetched(node, 500, at_ms))
    }

    /// A metadata record that arrives 5 ms after the controller wrote it.
    pub fn record(self, offset: i64, change: ControllerChange, at_ms: i64) -> Self {
        self.late_record(offset, change, at_ms - 5, at_ms)
    }

    pub fn late_record(
        self,
        offset: i64,
        change: ControllerChange,
        written_ms: i64,
        at_ms: i64,
    ) -> Self {
        let record = ControllerRecord {
            offset,
            controller_epoch: LeaderEpoch(3),
            controller_time_us: written_ms * 1000,
            change,
        };
        self.at(at_ms, Event::ControllerRecord(Box::new(record)))
    }

    /// The record at this offset is committed.
    pub fn committed(self, offset: i64, at_ms: i64) -> Self {
        self.at(
            at_ms,
            Event::ControllerCommitted {
                high_watermark: offset + 1,
                not_before_us: Some((at_ms - POLL_MS) * 1000),
            },
        )
    }

    pub fn followed(self, node: Option<i32>, at_ms: i64) -> Self {
        let event = Event::ControllerFollowed {
            node: node.map(BrokerId),
            epoch: node.map(|_| LeaderEpoch(3)),
            detail: if node.is_some() {
                "it claims leadership".to_owned()
            } else {
                "no controller responds".to_owned()
            },
        };
        self.at(at_ms, event)
    }

    /// A node has the record at this offset.
    pub fn fetched(self, node: i32, offset: i64, at_ms: i64) -> Self {
        let not_before_us = Some((at_ms - POLL_MS) * 1000);
        self.at(
            at_ms,
            Event::NodeFetched {
                node: BrokerId(node),
                is_voter: true,
                log_end_offset: offset + 1,
                not_before_us,
            },
        )
    }

    pub fn report(self, node: i32, report: BrokerReport, at_ms: i64) -> Self {
        self.at(
            at_ms,
            Event::BrokerReported {
                node: BrokerId(node),
                not_before_us: Some((at_ms - POLL_MS) * 1000),
                report,
            },
        )
    }

    /// A broker stops responding to the probes.
    pub fn silent(self, node: i32, at_ms: i64) -> Self {
        self.report(
            node,
            BrokerReport::Nothing {
                why: "timed out".to_owned(),
                is_timeout: false,
            },
            at_ms,
        )
    }

    pub fn reports_partition(self, node: i32, spec: PartitionSpec, at_ms: i64) -> Self {
        let state = spec.state();
        let report = BrokerReport::Partition {
            topic: state.topic,
            topic_id: Some(state.topic_id),
            partition: state.partition,
            leader: state.leader,
            leader_epoch: Some(state.leader_epoch),
            isr: state.isr,
            offline: Vec::new(),
            error: None,
        };
        self.report(node, report, at_ms)
    }

    pub fn reports_count(self, node: i32, partition_count: u32, at_ms: i64) -> Self {
        let topic_id = Some(topic_id());
        self.report(
            node,
            BrokerReport::Topic {
                topic: TopicName::from("orders"),
                topic_id,
                partition_count,
                error: None,
            },
            at_ms,
        )
    }

    pub fn serves(self, node: i32, spec: PartitionSpec, error: Option<i16>, at_ms: i64) -> Self {
        let event = Event::Servable {
            node: BrokerId(node),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(spec.0),
            leader_epoch: LeaderEpoch(spec.2),
            not_before_us: Some((at_ms - POLL_MS) * 1000),
            error,
            high_watermark: None,
        };
        self.at(at_ms, event)
    }

    /// A producer's cache shows this leader and epoch, received from `from_node`.
    pub fn learned(
        self,
        pair: Pair,
        spec: PartitionSpec,
        from_node: i32,
        version: u64,
        at_ms: i64,
    ) -> Self {
        let event = Event::LeaderSeen {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(spec.0),
            topic_id: Some(topic_id()),
            from: None,
            to: some_node(spec.1),
            epoch: Some(LeaderEpoch(spec.2)),
            node: some_node(from_node),
            update_version: UpdateVersion(version),
        };
        self.at(at_ms, event)
    }

    /// The partition count of `orders` in a producer's cache changes from `counts.0` to `counts.1`.
    pub fn counted(
        self,
        pair: Pair,
        counts: (u32, u32),
        reason: &str,
        version: u64,
        at_ms: i64,
    ) -> Self {
        let event = Event::PartitionCount {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            topic_id: Some(topic_id()),
            from: counts.0,
            to: counts.1,
            node: Some(BrokerId(1)),
            reason: Some(reason.to_owned()),
            update_version: Some(UpdateVersion(version)),
        };
        self.at(at_ms, event)
    }

    pub fn requested(self, pair: Pair, requested: CompletedRequest, at_ms: i64) -> Self {
        let mut stream = self.request(pair.0, pair.1, requested.reason, at_ms);
        if let Some(Event::MetadataRequest {
            node,
            outcome,
            round_trip_us,
            update_version,
            ..
        }) = stream.events.last_mut().map(|timed| &mut timed.event)
        {
            *node = BrokerId(requested.node);
            requested.outcome.clone_into(outcome);
            *round_trip_us = requested.took_ms * 1000;
            *update_version = UpdateVersion(requested.version);
        }
        stream
    }

    pub fn routed(self, pair: Pair, to: i32, at_ms: i64) -> Self {
        let event = Event::RouteChanged {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(pair.2),
            from: None,
            to: BrokerId(to),
        };
        self.at(at_ms, event)
    }

    /// A connection closes with `in_flight` requests outstanding.
    pub fn disconnected(
        self,
        pair: Pair,
        node: i32,
        (cause, in_flight): (&str, u32),
        at_ms: i64,
    ) -> Self {
        let event = Event::Disconnected {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            node: BrokerId(node),
            cause: cause.to_owned(),
            in_flight,
            metadata_in_flight: false,
            not_ready_us: None,
        };
        self.at(at_ms, event)
    }

    /// A connection closes with its client, which had tried to use it for `for_ms`.
    pub fn never_ready(self, pair: Pair, node: i32, for_ms: u64, at_ms: i64) -> Self {
        let mut stream = self.disconnected(pair, node, ("closing", 1), at_ms);
        if let Some(Event::Disconnected { not_ready_us, .. }) =
            stream.events.last_mut().map(|timed| &mut timed.event)
        {
            *not_ready_us = Some(for_ms * 1000);
        }
        stream
    }

    pub fn rejected(self, pair: Pair, node: i32, code: i16, at_ms: i64) -> Self {
        let event = Event::BatchError {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(pair.2),
            node: BrokerId(node),
            code,
            retried: true,
            records: 1,
        };
        self.at(at_ms, event)
    }

    pub fn delivered(self, pair: Pair, node: i32, due_ms: i64, at_ms: i64) -> Self {
        let event = Event::DeliveredAfterChange {
            group: pair.0.to_owned(),
            producer: ProducerIndex(pair.1),
            topic: TopicName::from("orders"),
            partition: PartitionIndex(pair.2),
            node: some_node(node),
            due_us: due_ms * 1000,
        };
        self.at(at_ms, event)
    }

    /// Seconds `from..until` of probing, each with this number of Metadata requests and this CPU
    /// time.
    pub fn probes(
        mut self,
        from: i64,
        until: i64,
        requests: u64,
        cpu_us: u64,
        fast_ms: u64,
    ) -> Self {
        for second in from..until {
            let metrics = ProbeSecond {
                second,
                requests: [("Metadata".to_owned(), requests)].into(),
                request_bytes: requests * 40,
                response_bytes: requests * 400,
                cpu_us: Some(cpu_us),
                fast_ms,
                unsettled: None,
            };
            self = self.at((second + 1) * 1000, Event::ProbeSecond(Box::new(metrics)));
        }
        self
    }
}

#[derive(Clone, Copy, Debug)]
pub struct CompletedRequest {
    pub node: i32,
    pub reason: &'static str,
    pub outcome: &'static str,
    pub took_ms: u64,
    pub version: u64,
}

/// A request that succeeded in 1 ms.
pub fn succeeded(node: i32, reason: &'static str, version: u64) -> CompletedRequest {
    CompletedRequest {
        node,
        reason,
        outcome: "updated",
        took_ms: 1,
        version,
    }
}

impl LogEnd {
    /// Of `orders`, without an epoch or a replica count.
    pub fn sample(
        partition: i32,
        high_watermark: Option<i64>,
        log_end_offset: Option<i64>,
    ) -> Self {
        let topic = "orders".into();
        Self {
            topic,
            partition: PartitionIndex(partition),
            leader_epoch: None,
            replicas: None,
            high_watermark,
            log_end_offset,
        }
    }
}
