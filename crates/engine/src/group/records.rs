//! The records of one producer, in the form that its client takes.

use std::sync::Arc;

use crate::group::client::{Client, ClientFactory};
use crate::group::state::Group;
use crate::recorder::mark;
use chaos_common::clock::Moment;
use chaos_common::ids::{ProducerIndex, TopicName};
use chaos_kafka::event::{Failure, RecordTag};
use chaos_kafka::net::producer::Record;
use chaos_kafka::wire::headers::Headers;
use chaos_load::content::{Writer, Written};
use chaos_load::keys::Keys;
use chaos_load::payload::Payload;
use chaos_load::seed::{Purpose, producer_seed_u64};

enum RecordSource {
    Binary(Payload, Option<Keys>),
    /// The flag says whether the writer holds the current record. A file yields each record once,
    /// but a blocked record is requested twice.
    Content(Box<Writer>, bool),
}

pub(super) struct Records {
    slot: u32,
    pub(super) sequence: u64,
    /// The number of records after which the producer stops.
    limit: u64,
    /// `None`: topics are used round-robin.
    own_topic: Option<usize>,
    source: RecordSource,
    steady: Moment,
    steady_wall_us: i64,
}

impl Records {
    pub(super) fn new<M: ClientFactory>(
        group: &Group<M>,
        producer: ProducerIndex,
        slot: u32,
    ) -> Self {
        let name = &group.spec.name;
        let record = group.spec.record;
        let planned = &group.spec.profile;
        let random_share = group.random_share;
        let source = if let Some(content) = &group.content {
            RecordSource::Content(
                Box::new(Writer::new(Arc::clone(content), group.seed, producer)),
                false,
            )
        } else {
            let seed = producer_seed_u64(group.seed, name, producer, Purpose::Payload);
            let payload = Payload::new(record.size_bytes, name, producer, seed)
                .varied(planned.max_size_bytes, random_share);
            RecordSource::Binary(
                payload,
                record.keys.map(|count| {
                    Keys::new(count, seed).with_hot_key(planned.hot_key_ratio.unwrap_or(0.0))
                }),
            )
        };
        let steady = group.recorder.events.origin();
        let limit = planned.records_of(producer.0, group.spec.count);
        let own_topic = planned.topic_of(producer.0);
        Self {
            slot,
            sequence: 0,
            limit,
            own_topic,
            source,
            steady,
            steady_wall_us: group.clock.unix_us_of(steady),
        }
    }

    pub(super) fn remaining(&self) -> u64 {
        self.limit.saturating_sub(self.sequence)
    }

    pub(super) fn timestamp_ms(&self, now: Moment) -> i64 {
        (self.steady_wall_us + now.micros_from(self.steady)) / 1_000
    }

    #[inline(always)]
    pub(super) fn current<'a>(
        &'a mut self,
        topics: &'a [TopicName],
        timestamp_ms: i64,
        due: Moment,
    ) -> Result<Record<'a>, Failure> {
        let topic = &topics[self.topic_index(topics)];
        let due_us = due.micros_from(self.steady);
        let (key, value, headers) = match &mut self.source {
            RecordSource::Binary(payload, keys) => {
                // Most producers have one topic, and a division is slow.
                let round = if self.own_topic.is_some() || topics.len() <= 1 {
                    self.sequence
                } else {
                    self.sequence / topics.len() as u64
                };
                let key = keys.as_mut().map(|keys| keys.key(round));
                (
                    key,
                    Some(payload.write(self.sequence, due_us)),
                    Headers::default(),
                )
            }
            RecordSource::Content(writer, is_written) => {
                if !std::mem::replace(is_written, true) {
                    let written = writer.write(
                        self.sequence,
                        (self.steady_wall_us + due_us) / 1_000,
                        Some(due_us),
                    );
                    written.map_err(|text| Failure {
                        kind: "SerializationException".to_owned(),
                        code: None,
                        text,
                    })?;
                }
                let Written {
                    key,
                    value,
                    headers,
                    ..
                } = writer.written();
                (key, value, headers)
            }
        };
        Ok(Record {
            topic,
            partition: None,
            key,
            value,
            headers,
            timestamp_ms,
            mark: mark::pack(self.slot, due),
            number: self.sequence,
        })
    }

    /// Appends records to the client's open batch while `next_due` returns due times.
    pub(super) fn fill_open_batch(
        &mut self,
        client: &impl Client,
        topics: &[TopicName],
        now: Moment,
        mut next_due: impl FnMut() -> Option<Moment>,
    ) {
        let topic = &topics[self.topic_index(topics)];
        let timestamp_ms = self.timestamp_ms(now);
        let RecordSource::Binary(payload, None) = &mut self.source else {
            return;
        };
        if topics.len() > 1 && self.own_topic.is_none() {
            return;
        }
        client.fill_open_batch(now, topic, payload.size_bytes_max(), |mut batch| {
            while batch.has_room()
                && let Some(due) = next_due()
            {
                let tag = RecordTag {
                    mark: mark::pack(self.slot, due),
                    number: self.sequence,
                    sent_at: now,
                };
                batch.append(
                    timestamp_ms,
                    payload.write(self.sequence, due.micros_from(self.steady)),
                    tag,
                );
                self.sequence += 1;
            }
        });
    }

    #[inline]
    pub(super) fn topic_index(&self, topics: &[TopicName]) -> usize {
        // Most producers have one topic, and a division is slow.
        self.own_topic.unwrap_or_else(|| {
            if topics.len() <= 1 {
                0
            } else {
                (self.sequence % topics.len() as u64) as usize
            }
        })
    }

    #[inline]
    pub(super) fn advance(&mut self) {
        self.sequence += 1;
        if let RecordSource::Content(_, is_written) = &mut self.source {
            *is_written = false;
        }
    }
}
