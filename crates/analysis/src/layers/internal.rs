//! The ISRs of the topics that coordinators write to. Below their minimum, commits fail although
//! every other partition works.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Layers;
use super::index::Quota;
use crate::settings::{MIN_ISR, Settings, property};
use chaos_causes::Cause;
use chaos_causes::{Reason, Why, reason};
use chaos_recording::layer_events::Layer;
use chaos_recording::steps::{InternalTopic, RunEvent};

#[derive(Clone, Copy, Debug)]
struct IsrSize {
    at_us: i64,
    replicas: usize,
    isr: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct InternalIsrs {
    changes: BTreeMap<InternalTopic, BTreeMap<u32, Vec<IsrSize>>>,
    pub(super) quota: Quota<1_000_000>,
}

impl InternalIsrs {
    pub(super) fn fold(&mut self, at_us: i64, event: Option<&RunEvent>) {
        if let Some(&RunEvent::InternalIsr {
            topic,
            partition,
            replicas,
            isr,
        }) = event
            && self.quota.take()
        {
            self.changes
                .entry(topic)
                .or_default()
                .entry(partition)
                .or_default()
                .push(IsrSize {
                    at_us,
                    replicas,
                    isr,
                });
        }
    }
}

/// Kafka takes the absolute value of Java's `String.hashCode`.
fn partition_of(key: &str, count: usize) -> u32 {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(unit.into())
    });
    hash.checked_abs().unwrap_or(0).unsigned_abs() % count as u32
}

fn configured_min_isr(topic: InternalTopic, settings: &Settings) -> Option<usize> {
    let brokers = settings.plan.as_ref()?.cluster.layout.brokers().len() as i64;
    let property = match topic {
        InternalTopic::Offsets => MIN_ISR,
        InternalTopic::Transactions => property("transaction.state.log.min.isr", brokers.min(2)),
    };
    settings.of_brokers(property)?.try_into().ok()
}

impl Layers {
    /// The replication factor that the metadata log has.
    pub(crate) fn internal_replicas(&self, topic: InternalTopic) -> Option<usize> {
        self.internal
            .changes
            .get(&topic)?
            .values()
            .filter_map(|changes| Some(changes.last()?.replicas))
            .min()
    }

    /// When the partition of a group or transactional ID had no replica in sync, or fewer than its
    /// known minimum.
    pub(crate) fn coordinator_blocks(
        &self,
        topic: InternalTopic,
        key: &str,
        settings: &Settings,
    ) -> Vec<(Range<i64>, Reason)> {
        let Some(partitions) = self.internal.changes.get(&topic) else {
            return Vec::new();
        };
        let partition = partition_of(key, partitions.len());
        let changes = partitions.get(&partition).map_or(&[][..], Vec::as_slice);
        let ends = changes
            .iter()
            .skip(1)
            .map(|next| next.at_us)
            .chain([i64::MAX]);
        let mut periods = Vec::new();
        for (
            &IsrSize {
                at_us,
                replicas,
                isr,
            },
            until_us,
        ) in changes.iter().zip(ends)
        {
            let min_isr = configured_min_isr(topic, settings)
                .map_or(0, |configured| configured.min(replicas));
            let is_reconfigured = self
                .log
                .min_isr(topic.name(), until_us)
                .is_some_and(|(set_us, _)| set_us >= 0);
            if isr == 0 {
                let why = Why::InternalOffline {
                    topic,
                    partition,
                    replicas,
                };
                periods.push((
                    at_us..until_us,
                    reason(Cause::NoLiveReplica, Layer::Delivery, None, why),
                ));
            } else if (1..min_isr).contains(&isr) && !is_reconfigured {
                let why = Why::InternalBelowMinIsr {
                    topic,
                    partition,
                    isr,
                    min_isr,
                };
                periods.push((
                    at_us..until_us,
                    reason(Cause::NotEnoughReplicas, Layer::Delivery, None, why),
                ));
            }
        }
        periods
    }
}

#[test]
fn a_key_has_the_partition_of_its_java_hash() {
    // Their hashes are 99,162,322, -862,545,276 and the lowest integer.
    assert_eq!(
        ["hello", "Hello World", "polygenelubricants"].map(|key| partition_of(key, 50)),
        [22, 26, 0]
    );
}
