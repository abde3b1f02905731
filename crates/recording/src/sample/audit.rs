//! Builders of audit events for the topic `orders`.

use super::Sample;
use crate::audit::{AuditCounts, AuditEnded, AuditPair, AuditPartition, LostPlace, LostRecords};
use crate::event::Event;
use chaos_common::ids::{ProducerIndex, TopicPartition, orders};

impl Sample {
    /// A partition that holds only the records of the group's first producer.
    pub fn audited(self, at_ms: i64, partition: i32, group: &str, counts: AuditCounts) -> Self {
        let records = counts.found + counts.duplicated;
        let end_offset = (counts.found + counts.duplicated) as i64;
        let log = AuditPartition {
            records,
            end_offset,
            ..AuditPartition::empty(orders(partition), 0)
        };
        let TopicPartition { topic, partition } = orders(partition);
        let pair = AuditPair {
            group: group.to_owned(),
            producer: ProducerIndex(0),
            topic,
            partition,
            counts,
        };
        self.at(at_ms, Event::AuditPartition(Box::new(log)))
            .at(at_ms, Event::AuditPair(Box::new(pair)))
    }

    pub fn unread(self, at_ms: i64, partition: i32, why: &str) -> Self {
        let log = AuditPartition {
            unread: Some(why.to_owned()),
            ..AuditPartition::empty(orders(partition), 0)
        };
        self.at(at_ms, Event::AuditPartition(Box::new(log)))
    }

    /// Lost records of the group's first producer. `due_ms` is the range of their due times.
    pub fn lost(
        self,
        at_ms: i64,
        partition: i32,
        group: &str,
        records: u64,
        due_ms: (i64, i64),
        place: LostPlace,
    ) -> Self {
        let TopicPartition { topic, partition } = orders(partition);
        let lost = LostRecords {
            group: group.to_owned(),
            producer: ProducerIndex(0),
            topic,
            partition,
            first_sequence: 100,
            last_sequence: 99 + u32::try_from(records).unwrap(),
            records,
            due_after_us: Some(due_ms.0 * 1_000),
            due_before_us: Some(due_ms.1 * 1_000),
            place,
        };
        self.at(at_ms, Event::LostRecords(Box::new(lost)))
    }

    pub fn audit_ended(self, at_ms: i64, change: impl FnOnce(&mut AuditEnded)) -> Self {
        let mut ended = AuditEnded {
            took_us: 250_000,
            ..AuditEnded::default()
        };
        change(&mut ended);
        self.at(at_ms, Event::AuditEnded(Box::new(ended)))
    }
}
