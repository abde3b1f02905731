//! The controller's layers in ZooKeeper mode, as the same events that the metadata log gives.
//!
//! Offsets count the observed changes. A znode is visible only once its write is committed, and
//! brokers fetch nothing: the controller sends them its changes.

use std::sync::Arc;

use super::log::{image_of, us_from};
use super::state::ProbeState;
use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch};
use chaos_kafka::raft::ImageReason;
use chaos_kafka::zookeeper::{self, Ensemble, Metadata, ReadError, ZnodeScope};
use chaos_recording::layer_events::ControllerImage;

pub(super) async fn watch(shared: Arc<ProbeState>, servers: Vec<HostPort>) {
    let scope = ZnodeScope {
        topics: Some(shared.watched().set.clone()),
        configs: true,
    };
    let mut recorder = ZnodeRecorder::default();
    zookeeper::follow(
        Ensemble {
            servers,
            chroot: String::new(),
        },
        scope,
        move |reading| recorder.observe(&shared, reading.as_deref()),
    )
    .await;
}

#[derive(Default)]
struct ZnodeRecorder {
    last: Option<Metadata>,
    offset: i64,
    /// The controller and epoch that were reported last; the outer `None`: none was reported yet.
    reported: Option<Option<(BrokerId, Option<LeaderEpoch>)>>,
}

impl ZnodeRecorder {
    fn observe(&mut self, shared: &ProbeState, reading: Result<&Metadata, &ReadError>) {
        let at = shared.clock.now();
        let controller = reading
            .ok()
            .and_then(|metadata| Some((metadata.controller()?, metadata.controller_epoch)));
        if self.reported.replace(controller) != Some(controller) {
            let detail = match (reading, controller) {
                (Err(error), _) => format!("ZooKeeper cannot be read: {error}"),
                (Ok(_), None) => "/controller does not exist".to_owned(),
                (Ok(_), Some(_)) => "owns /controller".to_owned(),
            };
            shared.on_controller(
                at,
                controller.map(|(node, _)| node),
                controller.and_then(|(_, epoch)| epoch),
                &detail,
            );
        }
        if let Ok(metadata) = reading {
            match self.last.replace(metadata.clone()) {
                Some(before) => self.record(shared, &before, metadata),
                None => {
                    let image = ControllerImage {
                        controller: metadata.controller(),
                        ..image_of(&metadata.image(), &shared.watched().set)
                    };
                    shared.image(at, image, ImageReason::First);
                }
            }
        }
        shared.changed.notify_waiters();
    }

    fn record(&mut self, shared: &ProbeState, before: &Metadata, after: &Metadata) {
        let at = shared.clock.now();
        let epoch = after.controller_epoch.unwrap_or(LeaderEpoch(0));
        for (write, change) in zookeeper::changes(before, after) {
            self.offset += 1;
            let written_us = write.map_or(shared.events.time_us(at), |write| {
                us_from(&shared.clock, write.unix_ms, shared.events.origin())
            });
            shared.record(at, (self.offset, epoch), written_us, &change);
        }
        shared.committed(at, self.offset + 1, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::clock::Clock;
    use chaos_recording::channel;
    use chaos_recording::event::Event;
    use chaos_recording::layer_events::ControllerChange;

    fn summary(event: Event) -> String {
        match event {
            Event::ControllerFollowed { node, detail, .. } => {
                format!("{:?}: {detail}", node.map(|node| node.0))
            }
            Event::ControllerImage(image) => format!(
                "{} brokers, {} partitions",
                image.brokers.len(),
                image.partitions.len()
            ),
            Event::ControllerCommitted { high_watermark, .. } => {
                format!("committed below {high_watermark}")
            }
            Event::ControllerRecord(record) => match record.change {
                ControllerChange::BrokerChanged(state) if state.is_fenced => {
                    format!("{}: {} is fenced", record.offset, state.broker)
                }
                ControllerChange::ControllerElected { node } => format!(
                    "{}: {node} in epoch {}",
                    record.offset, record.controller_epoch.0
                ),
                ControllerChange::PartitionChanged(state) => {
                    format!("{}: leader epoch {}", record.offset, state.leader_epoch.0)
                }
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_failover_and_an_outage_become_the_events_of_a_metadata_log() {
        let clock = Clock::manual();
        let (events, mut source) = channel::channel(clock.now(), 0, 64);
        let shared = ProbeState::new(vec!["orders".into()], clock, events);
        let mut recorder = ZnodeRecorder::default();
        let healthy = Metadata::sample();
        let expired = healthy
            .clone()
            .delete("/brokers/ids/1")
            .delete("/controller");
        let elected = expired
            .clone()
            .elect(30, 2, 8)
            .state(31, 0, (2, 5), &[2, 3]);
        for reading in [
            Ok(&healthy),
            Ok(&expired),
            Ok(&elected),
            Err(&ReadError::Disconnected),
            Err(&ReadError::NoQuorum),
            Ok(&elected),
        ] {
            recorder.observe(&shared, reading);
        }
        let events: Vec<String> = std::iter::from_fn(|| source.try_next())
            .map(|timed| summary(timed.event))
            .collect();
        let expected = [
            "Some(1): owns /controller",
            "3 brokers, 3 partitions",
            "None: /controller does not exist",
            "1: 1 is fenced",
            "committed below 2",
            "Some(2): owns /controller",
            "2: 2 in epoch 8",
            "3: leader epoch 5",
            "committed below 4",
            "None: ZooKeeper cannot be read: the connection was lost",
            "Some(2): owns /controller",
        ];
        assert_eq!(events, expected);
    }
}
