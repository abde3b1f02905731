//! Aggregates a group's errors by kind, so that an error storm produces only a few events per
//! second.

use std::collections::{BTreeMap, HashMap};

use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ProducerIndex, TopicPartition};
use chaos_common::masking::Masked;
use chaos_kafka::event::Failure;
use chaos_recording::channel::EventSink;
use chaos_recording::event::Event;

/// The kinds of a record's timeout in Java and the native producer, and in librdkafka.
const TIMEOUTS: [&str; 2] = ["TimeoutException", "MessageTimedOut"];

/// Unsuccessful records in the current second, by outcome, kind and code.
#[derive(Debug, Default)]
pub(crate) struct RecordErrorCounts(BTreeMap<(&'static str, String, Option<i16>), Entry>);

#[derive(Debug)]
struct Entry {
    text: String,
    count: u64,
    first: Moment,
    last: Moment,
}

impl RecordErrorCounts {
    pub(crate) fn add(&mut self, at: Moment, outcome: &'static str, failure: &Failure, count: u64) {
        let key = (
            outcome,
            failure.kind.clone(),
            failure.code.map(|code| code.0),
        );
        let entry = self.0.entry(key).or_insert_with(|| Entry {
            text: failure.text.clone(),
            count: 0,
            first: at,
            last: at,
        });
        entry.count += count;
        entry.first = entry.first.min(at);
        entry.last = entry.last.max(at);
    }

    /// The message of a timeout does not say what went wrong, so `recent_error` is appended to it.
    pub(crate) fn flush(&mut self, group: &str, events: &EventSink, recent_error: Option<&str>) {
        for ((outcome, kind, code), mut entry) in std::mem::take(&mut self.0) {
            if let Some(recent) = recent_error
                && TIMEOUTS.contains(&kind.as_str())
            {
                entry.text = format!("{}. {recent}", entry.text.trim_end_matches('.'));
            }
            let event = Event::RecordErrors {
                group: group.to_owned(),
                outcome: outcome.to_owned(),
                kind,
                code,
                text: Masked::new(&entry.text).into(),
                count: entry.count,
                first_us: events.time_us(entry.first),
                last_us: events.time_us(entry.last),
            };
            events.emit(entry.last, event);
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BatchErrorKey {
    pub(crate) producer: ProducerIndex,
    pub(crate) partition: TopicPartition,
    pub(crate) node: BrokerId,
    pub(crate) code: i16,
    pub(crate) retried: bool,
}

/// Batch errors in the current second. The first of each kind is emitted at once to keep its
/// timestamp; the rest are summed.
#[derive(Debug, Default)]
pub(crate) struct BatchErrorCounts(HashMap<BatchErrorKey, (u64, Moment)>);

impl BatchErrorCounts {
    /// Adds the error of a batch. Returns whether it is the first of its kind, which the caller
    /// must emit.
    pub(crate) fn add(&mut self, at: Moment, key: BatchErrorKey, records: usize) -> bool {
        let mut is_first = false;
        let (sum, last) = self.0.entry(key).or_insert_with(|| {
            is_first = true;
            (0, at)
        });
        if !is_first {
            *sum += records as u64;
            *last = at;
        }
        is_first
    }

    pub(crate) fn flush(&mut self, group: &str, events: &EventSink) {
        for (key, (records, last)) in self.0.drain().filter(|(_, (records, _))| *records > 0) {
            events.emit(last, batch_error(group, key, records));
        }
    }
}

pub(crate) fn batch_error(group: &str, key: BatchErrorKey, records: u64) -> Event {
    Event::BatchError {
        group: group.to_owned(),
        producer: key.producer,
        topic: key.partition.topic,
        partition: key.partition.partition,
        node: key.node,
        code: key.code,
        retried: key.retried,
        records: u32::try_from(records).unwrap_or(u32::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::{PartitionIndex, TopicName};
    use chaos_recording::channel;

    #[test]
    fn an_error_storm_is_one_event_per_kind() {
        let (events, mut source) = channel::channel(Moment(0), 0, 8);
        let failure = Failure {
            kind: "TimeoutException".into(),
            code: None,
            text: "first".into(),
        };
        let mut counts = RecordErrorCounts::default();
        counts.add(Moment(10), "failed", &failure, 3);
        counts.add(
            Moment(30),
            "failed",
            &Failure {
                text: "second".into(),
                ..failure
            },
            4,
        );
        counts.flush("g", &events, None);
        counts.flush("g", &events, None);
        let Event::RecordErrors {
            text,
            count,
            first_us,
            last_us,
            ..
        } = source.try_next().unwrap().event
        else {
            panic!()
        };
        assert_eq!(
            (text.as_str(), count, first_us, last_us),
            ("first", 7, 10, 30)
        );
        assert!(source.try_next().is_none());
    }

    #[test]
    fn the_first_batch_error_is_emitted_at_once_and_the_rest_as_a_sum() {
        let (events, mut source) = channel::channel(Moment(0), 0, 8);
        let key = BatchErrorKey {
            producer: ProducerIndex(0),
            partition: TopicPartition {
                topic: TopicName::from("t"),
                partition: PartitionIndex(1),
            },
            node: BrokerId(2),
            code: 6,
            retried: true,
        };
        let mut counts = BatchErrorCounts::default();
        assert!(counts.add(Moment(1), key.clone(), 5));
        assert!(!counts.add(Moment(2), key.clone(), 7));
        assert!(!counts.add(Moment(3), key.clone(), 8));
        counts.flush("g", &events);
        let event = source.try_next().unwrap();
        assert_eq!(
            (event.time_us, event.event),
            (3, batch_error("g", key.clone(), 15))
        );
        assert!(counts.add(Moment(4), key, 5));
    }
}
