//! Infers the metadata log where it cannot be read: a change is dated to when the first broker
//! reports it.
//!
//! That is enough to explain outages. It says nothing about elections, commits or fetches, so
//! `is_seen` stays false.

use super::{EventKind, LeaderAndIsr, LogEvent, MetadataLog};
use crate::layers::health::Health;
use crate::layers::index::Index;
use crate::layers::order::TimeBounds;
use chaos_common::ids::BrokerId;
use chaos_recording::layer_events::BrokerReport;

impl MetadataLog {
    pub(in crate::layers) fn infer(
        &mut self,
        node: BrokerId,
        time_us: i64,
        report: &BrokerReport,
        health: &Health,
        index: &mut Index,
    ) {
        let written = TimeBounds {
            not_before_us: None,
            time_us,
        };
        self.last_offset += 1;
        match report {
            BrokerReport::Brokers { brokers } => {
                let is_silent = |id| !health.silences(id, &(time_us..time_us + 1)).is_empty();
                for id in brokers.iter().filter(|id| **id == node || !is_silent(**id)) {
                    self.brokers.insert(*id, (false, false));
                }
                // A broker that leaves while it still responds is shutting down, and nothing waited
                // for its session to end.
                for (id, (is_fenced, _)) in self
                    .brokers
                    .iter_mut()
                    .filter(|(id, _)| !brokers.contains(id) && is_silent(**id))
                {
                    if !std::mem::replace(is_fenced, true) && self.quota.take() {
                        self.events.push(LogEvent {
                            offset: self.last_offset,
                            written,
                            node: Some(*id),
                            kind: EventKind::Fenced,
                        });
                    }
                }
            }
            BrokerReport::Partition {
                topic,
                topic_id: Some(id),
                partition,
                leader,
                leader_epoch: Some(epoch),
                isr,
                ..
            } => {
                let key = index.partition_key(topic, *partition);
                let topic_id = index.topic_ids.intern(id);
                let state = LeaderAndIsr {
                    topic_id,
                    leader: *leader,
                    epoch: *epoch,
                    isr: index.set(isr),
                    is_unclean: false,
                };
                // Responses have no partition epoch, so within a leader epoch only the leader's own
                // responses are known to be in order.
                let is_newer = |known: &LeaderAndIsr| {
                    (topic_id, *epoch) > (known.topic_id, known.epoch)
                        || (state.epoch, topic_id, Some(node))
                            == (known.epoch, known.topic_id, known.leader)
                };
                match self.states.get(&key) {
                    None if time_us < 0 => {
                        self.states.insert(key, state);
                    }
                    known if known.is_none_or(is_newer) => {
                        self.changed(self.last_offset, written, key, state, index);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
}
