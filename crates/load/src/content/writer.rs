//! Generates the records of one producer, reusing the same buffers.

use std::ops::Deref;
use std::sync::Arc;

use super::replay::{FileRecord, ReplayCursor};
use super::{Content, ValueSource, render};
use crate::id::{self, ID_BYTES, ID_HEADER, ProducerKey, RecordId};
use crate::keys::Keys;
use crate::payload::mix;
use crate::seed::{Purpose, group_hash, producer_seed_u64};
use chaos_common::ids::ProducerIndex;
use chaos_kafka::wire::headers::{HeaderBuffer, Headers};

#[derive(Clone, Copy, Debug)]
pub struct Written<'a> {
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
    /// `None` if the plan turns the ID header off.
    pub id: Option<&'a [u8; ID_BYTES]>,
}

#[derive(Debug)]
pub struct Writer<C = Arc<Content>> {
    content: C,
    author: ProducerKey,
    producer: ProducerIndex,
    seed: u64,
    keys: Option<Keys>,
    cursor: Option<ReplayCursor>,
    id: [u8; ID_BYTES],
    /// The current record, unless that is one of a file's decoded records.
    own_record: FileRecord,
    /// A generated key, which replaces that of the file.
    own_key: Option<Vec<u8>>,
    own_headers: Vec<Vec<u8>>,
    encoded: Vec<u8>,
    headers: HeaderBuffer,
}

/// The cursor's record with the CRC-32C of its value, if it was decoded when its file was opened.
#[inline]
fn decoded<'a>(
    content: &'a Content,
    cursor: Option<&ReplayCursor>,
) -> Option<&'a (FileRecord, u32)> {
    let ValueSource::Replay(replay) = &content.values else {
        return None;
    };
    Some(&replay.decoded[cursor?.decoded_at?])
}

impl<C: Deref<Target = Content>> Writer<C> {
    pub fn new(content: C, plan_seed: u64, producer: ProducerIndex) -> Self {
        let seed = producer_seed_u64(plan_seed, &content.group, producer, Purpose::Payload);
        Self {
            author: ProducerKey::new(group_hash(&content.group), plan_seed, producer),
            producer,
            seed,
            keys: content.keys.map(|count| Keys::new(count, seed)),
            cursor: None,
            id: [0; ID_BYTES],
            own_record: FileRecord::default(),
            own_key: None,
            own_headers: vec![Vec::new(); content.spec.headers.len()],
            encoded: Vec::new(),
            headers: HeaderBuffer::default(),
            content,
        }
    }

    /// Generates a record without encoding it, and returns its value. Sequence numbers must be
    /// consecutive from 0.
    #[inline]
    pub fn text(&mut self, sequence: u64, unix_ms: i64) -> Result<&[u8], String> {
        let Content {
            spec,
            producers,
            topics,
            values,
            ..
        } = &*self.content;
        if let ValueSource::Replay(replay) = values {
            self.cursor
                .get_or_insert_with(|| replay.cursor(self.producer.0, *producers))
                .next(replay, &mut self.own_record)?;
        }
        let shared = decoded(&self.content, self.cursor.as_ref()).map(|(record, _)| record);
        self.id = RecordId {
            author: self.author,
            sequence,
        }
        .text();
        let counter = sequence * u64::from(*producers) + u64::from(self.producer.0);
        let mut placeholders = render::Placeholders {
            id: &self.id,
            counter,
            unix_ms,
            random: mix(self.seed ^ mix(sequence)),
        };
        if let Some(template) = &spec.key {
            placeholders.render(template, &[], self.own_key.get_or_insert_default());
        } else if let Some(keys) = &mut self.keys {
            keys.key(sequence / topics)
                .clone_into(self.own_key.get_or_insert_default());
        }
        let key = self
            .own_key
            .as_deref()
            .or(shared
                .map_or(&self.own_record.key, |record| &record.key)
                .as_deref())
            .unwrap_or_default();
        if let ValueSource::Template(template) = values {
            placeholders.render(template, key, &mut self.own_record.value);
        }
        for ((_, template), value) in spec.headers.iter().zip(&mut self.own_headers) {
            placeholders.render(template, key, value);
        }
        Ok(&shared.unwrap_or(&self.own_record).value)
    }

    /// Generates a complete record. Without `due_us`, the caller adds the ID header. The error
    /// never quotes the record.
    #[inline]
    pub fn write(
        &mut self,
        sequence: u64,
        unix_ms: i64,
        due_us: Option<i64>,
    ) -> Result<(), String> {
        self.text(sequence, unix_ms)?;
        let Content { spec, encoder, .. } = &*self.content;
        let shared = decoded(&self.content, self.cursor.as_ref());
        let record = shared.map_or(&self.own_record, |(record, _)| record);
        let mut value = &record.value;
        let mut value_crc = shared.map(|(_, crc)| *crc);
        if let Some(encoder) = encoder.as_ref()
            && !record.is_tombstone
        {
            encoder.encode(value, self.content.schema_id(), &mut self.encoded)?;
            value = &self.encoded;
            value_crc = None;
        }
        let due_us = due_us.filter(|_| spec.has_id_header);
        self.headers
            .begin(record.headers.len() + spec.headers.len() + usize::from(due_us.is_some()));
        for (name, value) in &record.headers {
            self.headers.push(name, value.as_deref());
        }
        for ((name, _), value) in spec.headers.iter().zip(&self.own_headers) {
            self.headers.push(name.as_bytes(), Some(value));
        }
        if let Some(due_us) = due_us {
            let header = id::header(
                &self.id,
                due_us,
                value_crc.unwrap_or_else(|| crc32c::crc32c(value)),
            );
            self.headers.push(ID_HEADER.as_bytes(), Some(&header));
        }
        Ok(())
    }

    #[inline]
    pub fn written(&self) -> Written<'_> {
        let shared = decoded(&self.content, self.cursor.as_ref());
        let FileRecord {
            key,
            value,
            is_tombstone,
            ..
        } = shared.map_or(&self.own_record, |(record, _)| record);
        let value = if self.content.encoder.is_some() && !is_tombstone {
            &self.encoded
        } else {
            value
        };
        let value = if *is_tombstone {
            None
        } else {
            Some(value.as_slice())
        };
        let key = self.own_key.as_deref().or(key.as_deref());
        Written {
            key,
            value,
            headers: self.headers.headers(),
            id: Some(&self.id).filter(|_| self.content.spec.has_id_header),
        }
    }
}
