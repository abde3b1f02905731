//! Converts layer events to the cells of `layers.csv`.

use super::{cell, millis};
use crate::event::{Event, TimedEvent};
use crate::layer_events::{
    BrokerReport, BrokerState, ControllerChange, ControllerImage, ControllerRecord, Layer,
    PartitionState,
};
use chaos_common::digits::joined;
use chaos_common::ids::{
    BrokerId, LeaderEpoch, PartitionIndex, ProducerIndex, StepNumber, TopicId, TopicName,
};

/// The source of a layer's observations.
fn source(layer: Layer) -> &'static str {
    match layer {
        Layer::Detected | Layer::Committed => "controller_log",
        Layer::Fetched => "describe_quorum",
        Layer::BrokerCache => "metadata",
        Layer::Servable => "list_offsets",
        Layer::ClientCache | Layer::Route | Layer::Delivery => "client",
    }
}

/// One observation. A field is `None` if it does not apply or was not reported.
#[derive(Debug)]
pub(super) struct Row<'a> {
    pub(super) time_us: i64,
    pub(super) layer: Layer,
    not_before_us: Option<i64>,
    controller_time_us: Option<i64>,
    node: Option<BrokerId>,
    group: &'a str,
    producer: Option<ProducerIndex>,
    topic: Option<&'a TopicName>,
    topic_id: Option<TopicId>,
    partition: Option<PartitionIndex>,
    partition_count: Option<u32>,
    offset: Option<i64>,
    leader: Option<BrokerId>,
    leader_epoch: Option<LeaderEpoch>,
    partition_epoch: Option<i32>,
    isr: &'a [BrokerId],
    elr: &'a [BrokerId],
    what: String,
}

impl<'a> Row<'a> {
    fn new(time_us: i64, layer: Layer) -> Self {
        Self {
            time_us,
            layer,
            not_before_us: None,
            controller_time_us: None,
            node: None,
            group: "",
            producer: None,
            topic: None,
            topic_id: None,
            partition: None,
            partition_count: None,
            offset: None,
            leader: None,
            leader_epoch: None,
            partition_epoch: None,
            isr: &[],
            elr: &[],
            what: String::new(),
        }
    }

    /// An observation by a producer.
    fn of_client(
        time_us: i64,
        layer: Layer,
        group: &'a str,
        producer: ProducerIndex,
        topic: &'a TopicName,
    ) -> Self {
        Self {
            group,
            producer: Some(producer),
            topic: Some(topic),
            ..Self::new(time_us, layer)
        }
    }

    fn partition(self, state: &'a PartitionState) -> Self {
        Self {
            topic: Some(&state.topic),
            topic_id: Some(state.topic_id),
            partition: Some(state.partition),
            leader: state.leader,
            leader_epoch: Some(state.leader_epoch),
            partition_epoch: Some(state.partition_epoch),
            isr: &state.isr,
            elr: &state.elr,
            ..self
        }
    }

    fn put_metadata(&mut self, report: &'a BrokerReport) {
        let error_text =
            |error: &Option<i16>| error.map_or_else(String::new, |code| format!(": error {code}"));
        match report {
            BrokerReport::Nothing { why, .. } => self.what = format!("no answer: {why}"),
            BrokerReport::Brokers { brokers } => {
                self.what = format!("brokers {}", joined(brokers, " "));
            }
            BrokerReport::Topic {
                topic,
                topic_id,
                partition_count,
                error,
            } => {
                self.topic = Some(topic);
                self.topic_id = *topic_id;
                self.partition_count = Some(*partition_count);
                self.what = format!("topic{}", error_text(error));
            }
            BrokerReport::Partition {
                topic,
                topic_id,
                partition,
                leader,
                leader_epoch,
                isr,
                offline,
                error,
            } => {
                self.topic = Some(topic);
                self.topic_id = *topic_id;
                self.partition = Some(*partition);
                self.leader = *leader;
                self.leader_epoch = *leader_epoch;
                self.isr = isr;
                let offline = if offline.is_empty() {
                    String::new()
                } else {
                    format!(", offline {}", joined(offline, " "))
                };
                self.what = format!("partition{offline}{}", error_text(error));
            }
        }
    }

    pub(super) fn cells(&self, step: Option<StepNumber>) -> [String; 20] {
        [
            cell(step),
            millis(self.time_us).to_string(),
            cell(self.not_before_us.map(millis)),
            cell(self.controller_time_us.map(millis)),
            self.layer.name().to_owned(),
            source(self.layer).to_owned(),
            cell(self.node),
            self.group.to_owned(),
            cell(self.producer.map(|producer| producer.0)),
            cell(self.topic),
            cell(self.topic_id.map(|id| id.0)),
            cell(self.partition),
            cell(self.partition_count),
            cell(self.offset),
            cell(self.leader),
            cell(self.leader_epoch.map(|epoch| epoch.0)),
            cell(self.partition_epoch),
            joined(self.isr, " "),
            joined(self.elr, " "),
            self.what.clone(),
        ]
    }
}

/// Passes each row of an event to `take`. Events that are not about layers have none.
pub(super) fn rows_of<'a>(timed: &'a TimedEvent, mut take: impl FnMut(&Row<'a>)) {
    let time_us = timed.time_us;
    match &timed.event {
        Event::ControllerImage(image) => image_rows(time_us, image, take),
        Event::ControllerRecord(record) => take(&record_row(time_us, record)),
        Event::ControllerCommitted {
            high_watermark,
            not_before_us,
        } => take(&Row {
            not_before_us: *not_before_us,
            offset: Some(high_watermark - 1),
            what: "committed up to here".to_owned(),
            ..Row::new(time_us, Layer::Committed)
        }),
        Event::ControllerTruncated {
            end_offset,
            records,
        } => take(&Row {
            offset: Some(*end_offset),
            what: format!("gone from here on: {records} records that were not committed"),
            ..Row::new(time_us, Layer::Detected)
        }),
        Event::ControllerFollowed {
            node,
            epoch,
            detail,
        } => {
            let found = node.map_or_else(
                || "no active controller".to_owned(),
                |node| format!("active controller {node}"),
            );
            let epoch = epoch.map_or_else(String::new, |epoch| format!(" in epoch {}", epoch.0));
            let detail = if detail.is_empty() {
                String::new()
            } else {
                format!(": {detail}")
            };
            take(&Row {
                node: *node,
                what: format!("{found}{epoch}{detail}"),
                ..Row::new(time_us, Layer::Committed)
            });
        }
        Event::NodeFetched {
            node,
            is_voter,
            log_end_offset,
            not_before_us,
        } => take(&Row {
            not_before_us: *not_before_us,
            node: Some(*node),
            offset: Some(log_end_offset - 1),
            what: if *is_voter {
                "voter has up to here"
            } else {
                "observer has up to here"
            }
            .to_owned(),
            ..Row::new(time_us, Layer::Fetched)
        }),
        Event::BrokerReported {
            node,
            not_before_us,
            report,
        } => {
            let mut row = Row::new(time_us, Layer::BrokerCache);
            row.node = Some(*node);
            row.not_before_us = *not_before_us;
            row.put_metadata(report);
            take(&row);
        }
        Event::Servable {
            node,
            topic,
            partition,
            leader_epoch,
            not_before_us,
            error,
            high_watermark,
        } => {
            let high_watermark =
                high_watermark.map_or_else(String::new, |at| format!(", high watermark {at}"));
            let result = error.map_or_else(
                || "serves".to_owned(),
                |code| format!("refuses: error {code}"),
            );
            take(&Row {
                not_before_us: *not_before_us,
                node: Some(*node),
                topic: Some(topic),
                partition: Some(*partition),
                leader_epoch: Some(*leader_epoch),
                what: format!("{result}{high_watermark}"),
                ..Row::new(time_us, Layer::Servable)
            });
        }
        _ => client_rows(timed, take),
    }
}

fn image_rows<'a>(time_us: i64, image: &'a ControllerImage, mut take: impl FnMut(&Row<'a>)) {
    let row = || Row {
        offset: Some(image.offset),
        ..Row::new(time_us, Layer::Detected)
    };
    for state in &image.brokers {
        take(&Row {
            node: Some(state.broker),
            what: format!("image: {}", broker_text(state)),
            ..row()
        });
    }
    for state in &image.partitions {
        take(
            &Row {
                what: format!("image{}", remarks(state)),
                ..row()
            }
            .partition(state),
        );
    }
}

fn record_row(time_us: i64, record: &ControllerRecord) -> Row<'_> {
    let row = Row {
        offset: Some(record.offset),
        controller_time_us: Some(record.controller_time_us),
        ..Row::new(time_us, Layer::Detected)
    };
    match &record.change {
        ControllerChange::BrokerRegistered(state) => Row {
            node: Some(state.broker),
            what: format!("registered: {}", broker_text(state)),
            ..row
        },
        ControllerChange::BrokerChanged(state) => Row {
            node: Some(state.broker),
            what: broker_text(state),
            ..row
        },
        ControllerChange::BrokerUnregistered { broker } => Row {
            node: Some(*broker),
            what: "unregistered".to_owned(),
            ..row
        },
        ControllerChange::TopicCreated { topic, topic_id } => Row {
            topic: Some(topic),
            topic_id: Some(*topic_id),
            what: "topic made".to_owned(),
            ..row
        },
        ControllerChange::TopicRemoved { topic, topic_id } => Row {
            topic: Some(topic),
            topic_id: Some(*topic_id),
            what: "topic removed".to_owned(),
            ..row
        },
        ControllerChange::PartitionCreated(state) => Row {
            what: format!("partition made{}", remarks(state)),
            ..row
        }
        .partition(state),
        ControllerChange::PartitionChanged(state) => Row {
            what: format!("partition changed{}", remarks(state)),
            ..row
        }
        .partition(state),
        ControllerChange::Config {
            kind,
            name,
            key,
            value,
        } => {
            let value = value
                .as_deref()
                .map_or_else(|| "removed".to_owned(), |value| format!("= {value}"));
            Row {
                what: format!("{kind} {name}: {key} {value}"),
                ..row
            }
        }
        ControllerChange::FeatureLevel { feature, level } => Row {
            what: format!("feature {feature} at level {level}"),
            ..row
        },
        ControllerChange::ControllerElected { node } => {
            let what = format!("active controller in epoch {}", record.controller_epoch.0);
            Row {
                node: Some(*node),
                what,
                ..row
            }
        }
        ControllerChange::NotTakenIn { reason } => Row {
            what: format!("cannot be taken in: {reason}"),
            ..row
        },
    }
}

/// `fenced, broker epoch 311`.
fn broker_text(state: &BrokerState) -> String {
    let state_text = match (state.is_fenced, state.in_controlled_shutdown) {
        (true, false) => "fenced",
        (true, true) => "fenced, in controlled shutdown",
        (false, true) => "in controlled shutdown",
        (false, false) => "unfenced",
    };
    format!("{state_text}, broker epoch {}", state.broker_epoch)
}

/// Details that have no column of their own.
fn remarks(state: &PartitionState) -> &'static str {
    match (state.leader, state.is_unclean) {
        (None, _) => ", without a leader",
        (Some(_), true) => ", unclean",
        (Some(_), false) => "",
    }
}

fn client_rows<'a>(timed: &'a TimedEvent, mut take: impl FnMut(&Row<'a>)) {
    let time_us = timed.time_us;
    match &timed.event {
        Event::PartitionCount {
            group,
            producer,
            topic,
            topic_id,
            to,
            node,
            reason,
            ..
        } => {
            let by = reason
                .as_ref()
                .map_or_else(String::new, |reason| format!(", asked by {reason}"));
            take(&Row {
                topic_id: *topic_id,
                partition_count: Some(*to),
                node: *node,
                what: format!("partition count{by}"),
                ..Row::of_client(time_us, Layer::ClientCache, group, *producer, topic)
            });
        }
        Event::LeaderSeen {
            group,
            producer,
            topic,
            partition,
            topic_id,
            to,
            epoch,
            node,
            ..
        } => take(&Row {
            topic_id: *topic_id,
            partition: Some(*partition),
            leader: *to,
            leader_epoch: *epoch,
            node: *node,
            what: if node.is_some() {
                "leader"
            } else {
                "forgotten: back to the bootstrap list"
            }
            .to_owned(),
            ..Row::of_client(time_us, Layer::ClientCache, group, *producer, topic)
        }),
        Event::RouteChanged {
            group,
            producer,
            topic,
            partition,
            from,
            to,
        } => {
            let from = from.map_or_else(String::new, |from| format!(" from node {from}"));
            let what = format!("requests go here now{from}");
            let row = Row::of_client(time_us, Layer::Route, group, *producer, topic);
            take(&Row {
                partition: Some(*partition),
                node: Some(*to),
                what,
                ..row
            });
        }
        Event::DeliveredAfterChange {
            group,
            producer,
            topic,
            partition,
            node,
            due_us,
        } => {
            let what = format!("first ack after a change; due at {}", millis(*due_us));
            let row = Row::of_client(time_us, Layer::Delivery, group, *producer, topic);
            take(&Row {
                partition: Some(*partition),
                node: *node,
                what,
                ..row
            });
        }
        Event::PartitionFirstUsed {
            group,
            producer,
            topic,
            partition,
            due_us,
        } => {
            let what = format!("first ack of the partition; due at {}", millis(*due_us));
            take(&Row {
                partition: Some(*partition),
                what,
                ..Row::of_client(time_us, Layer::Delivery, group, *producer, topic)
            });
        }
        Event::Gap {
            group,
            producer,
            topic,
            partition,
            last_ok_us,
            first_due_us,
            first_ok_us,
            ..
        } => {
            let due = millis(*first_due_us);
            let what = match first_ok_us {
                Some(_) => format!("served again; a record has waited since {due}"),
                None => format!("not served again; a record has waited since {due}"),
            };
            let row = Row::of_client(
                first_ok_us.unwrap_or(time_us),
                Layer::Delivery,
                group,
                *producer,
                topic,
            );
            take(&Row {
                partition: Some(*partition),
                not_before_us: *last_ok_us,
                what,
                ..row
            });
        }
        _ => {}
    }
}
