//! Reads the fields of messages and versions that the codec lacks, or of which only the start is
//! needed.
//!
//! Every method returns `None` if the message ends early. Nothing is allocated ahead of the bytes
//! that it is read from.

use std::time::Duration;

use bytes::{Buf, Bytes};
use uuid::Uuid;

use chaos_common::ids::{PartitionIndex, TopicName, TopicPartition};

/// No client names this many topics and partitions in one message.
const ELEMENTS_MAX: usize = 500_000;

pub(crate) struct FieldReader {
    rest: Bytes,
    is_flexible: bool,
    elements_left: usize,
}

pub(crate) fn millis(ms: i32) -> Duration {
    Duration::from_millis(ms.max(0).unsigned_abs().into())
}

/// The partitions in an assignment of the classic consumer protocol. `topic` converts its topic
/// names.
pub(crate) fn assignment(
    bytes: Bytes,
    topic: impl Fn(&str) -> TopicName,
) -> Option<Vec<TopicPartition>> {
    let mut reader = FieldReader::new(bytes, false)?;
    reader
        .skip(2)
        .map_or(Some(Vec::new()), |()| reader.named_partitions(topic))
}

impl FieldReader {
    /// `rest` begins with the tagged fields of the header if the version is flexible, and else with
    /// the body.
    pub(crate) fn new(rest: Bytes, is_flexible: bool) -> Option<Self> {
        let mut reader = Self {
            rest,
            is_flexible,
            elements_left: ELEMENTS_MAX,
        };
        reader.tags().map(|()| reader)
    }

    pub(crate) fn skip(&mut self, bytes: usize) -> Option<()> {
        (bytes <= self.rest.len()).then(|| self.rest.advance(bytes))
    }

    pub(crate) fn flag(&mut self) -> Option<bool> {
        self.rest.try_get_u8().ok().map(|byte| byte != 0)
    }

    pub(crate) fn i16(&mut self) -> Option<i16> {
        self.rest.try_get_i16().ok()
    }

    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.rest.try_get_i32().ok()
    }

    pub(crate) fn i64(&mut self) -> Option<i64> {
        self.rest.try_get_i64().ok()
    }

    pub(crate) fn uuid(&mut self) -> Option<Uuid> {
        self.rest.try_get_u128().ok().map(Uuid::from_u128)
    }

    /// Null is read as empty.
    pub(crate) fn text(&mut self) -> Option<String> {
        let length = if self.is_flexible {
            self.varint()? - 1
        } else {
            self.i16()?.into()
        };
        self.take(length)
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Null is read as empty.
    pub(crate) fn bytes(&mut self) -> Option<Bytes> {
        let length = self.length()?;
        self.take(length)
    }

    /// Null is read as empty.
    pub(crate) fn array<T>(
        &mut self,
        element: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<Vec<T>> {
        let count = self.length()?;
        self.elements(count, element)
    }

    /// An array of structs, of which `fields` reads all but the tagged fields.
    pub(crate) fn structs<T>(
        &mut self,
        mut fields: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<Vec<T>> {
        self.array(|reader| fields(reader).filter(|_| reader.tags().is_some()))
    }

    /// An array of partition indexes.
    pub(crate) fn partitions_of(&mut self, topic: &TopicName) -> Option<Vec<TopicPartition>> {
        self.array(|reader| {
            Some(TopicPartition {
                topic: topic.clone(),
                partition: PartitionIndex(reader.i32()?),
            })
        })
    }

    /// An array of topic names, each with its partition indexes. `topic` converts the names.
    pub(crate) fn named_partitions(
        &mut self,
        topic: impl Fn(&str) -> TopicName,
    ) -> Option<Vec<TopicPartition>> {
        Some(
            self.array(|reader| {
                reader
                    .text()
                    .and_then(|name| reader.partitions_of(&topic(&name)))
            })?
            .concat(),
        )
    }

    /// Whether the array that comes next is null. Only for flexible versions.
    pub(crate) fn is_null(&self) -> bool {
        self.rest.first() == Some(&0)
    }

    fn elements<T>(
        &mut self,
        count: i64,
        mut element: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<Vec<T>> {
        let count = usize::try_from(count).unwrap_or(0);
        self.elements_left = self.elements_left.checked_sub(count)?;
        (0..count).map(|_| element(self)).collect()
    }

    fn tags(&mut self) -> Option<()> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        let field = |reader: &mut Self| {
            let length = reader.varint().and_then(|_| reader.varint())?;
            reader.take(length).map(drop)
        };
        self.elements(count, field).map(drop)
    }

    fn length(&mut self) -> Option<i64> {
        if self.is_flexible {
            Some(self.varint()? - 1)
        } else {
            self.i32().map(i64::from)
        }
    }

    fn take(&mut self, length: i64) -> Option<Bytes> {
        let length = usize::try_from(length).unwrap_or(0);
        (length <= self.rest.len()).then(|| self.rest.split_to(length))
    }

    fn varint(&mut self) -> Option<i64> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.rest.try_get_u8().ok()?;
            value |= i64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }
}
