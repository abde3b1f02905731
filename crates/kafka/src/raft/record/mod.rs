//! Decodes records of the metadata log (`__cluster_metadata`), following Kafka's definitions
//! (4.4.0).
//!
//! A value consists of three varints (frame version, record type, record version) and the body.
//! Types that the image needs are decoded in all versions, and others are skipped. A version newer
//! than the known ones is rejected, because its untagged fields cannot be parsed.

mod broker;
mod control;
mod fields;
#[cfg(test)]
mod tests;
mod topic;

use uuid::Uuid;

pub use broker::{
    BrokerChange, BrokerRegistration, ControllerRegistration, Endpoint, FeatureRange,
};
pub use control::ControlRecord;
pub use topic::{PartitionChangeRecord, PartitionRecord};

use self::fields::Fields;
use chaos_common::ids::{BrokerId, TopicId, TopicName};

/// The only released frame version. Version 0 was used by a preview.
const FRAME_VERSION: u32 = 1;

/// Why a record cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record is truncated.
    #[error("expected {needed} bytes, but only {left} remain")]
    Short {
        /// The number of bytes expected.
        needed: usize,
        /// The number of bytes remaining.
        left: usize,
    },
    /// A varint is unterminated or out of range.
    #[error("a number is too large")]
    Number,
    /// A string that is not UTF-8.
    #[error("a string is not UTF-8")]
    Text,
    /// A non-nullable field is null.
    #[error("a field that must not be null is null")]
    Null,
    /// Bytes follow the last field.
    #[error("{bytes} trailing bytes")]
    Surplus {
        /// The number of trailing bytes.
        bytes: usize,
    },
    /// The frame version is unsupported.
    #[error("unsupported frame version {version}, expected {FRAME_VERSION}")]
    Frame {
        /// The frame's version.
        version: u32,
    },
    /// A known record type has an unknown version.
    #[error(
        "unsupported version {version} of record type {api_key}; the latest supported version is \
         {newest}"
    )]
    Version {
        /// The record type.
        api_key: i16,
        /// Its version.
        version: i16,
        /// The latest supported version.
        newest: i16,
    },
}

/// A decoded record of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataRecord {
    /// A broker registered (type 0).
    RegisterBroker(BrokerRegistration),
    /// A broker was unregistered (type 1).
    UnregisterBroker {
        /// The broker's ID.
        broker: BrokerId,
        /// Its registration's epoch.
        broker_epoch: i64,
    },
    /// A topic was created (type 2).
    Topic {
        /// Its name.
        name: TopicName,
        /// Its id.
        id: TopicId,
    },
    /// A partition was created (type 3).
    Partition(PartitionRecord),
    /// A configuration property was set or removed (type 4).
    Config {
        /// Kafka's resource type ID.
        resource_type: i8,
        /// The name of the topic, broker or other resource.
        resource_name: String,
        /// The property name.
        name: String,
        /// The new value, or `None` if it was removed.
        value: Option<String>,
    },
    /// A partition changed (type 5).
    PartitionChange(PartitionChangeRecord),
    /// A broker was fenced (type 7). Not written since Kafka 3.3.
    FenceBroker {
        /// The broker's ID.
        broker: BrokerId,
        /// Its registration's epoch.
        broker_epoch: i64,
    },
    /// A broker was unfenced (type 8). Not written since Kafka 3.3.
    UnfenceBroker {
        /// The broker's ID.
        broker: BrokerId,
        /// Its registration's epoch.
        broker_epoch: i64,
    },
    /// A topic was deleted, with its partitions (type 9).
    RemoveTopic {
        /// The topic's ID.
        id: TopicId,
    },
    /// A feature level was set (type 12).
    FeatureLevel {
        /// The feature name.
        name: String,
        /// The new level. 0 means disabled.
        level: i16,
    },
    /// A broker's registration changed (type 17).
    BrokerRegistrationChange(BrokerChange),
    /// Shows that the active controller is alive (type 20).
    NoOp,
    /// Starts a metadata transaction, whose records apply atomically (type 23).
    BeginTransaction {
        /// An optional description.
        name: Option<String>,
    },
    /// Commits the transaction (type 24).
    EndTransaction,
    /// Aborts the transaction (type 25).
    AbortTransaction {
        /// An optional explanation.
        reason: Option<String>,
    },
    /// A controller registered (type 27).
    RegisterController(ControllerRegistration),
    /// Eligible leader replicas were cleared (type 28).
    ClearElr {
        /// The topic name, or empty for all topics.
        topic: String,
    },
    /// Any other record type.
    Other {
        /// Kafka's record type ID.
        api_key: i16,
    },
}

impl MetadataRecord {
    /// Decodes a record's value.
    ///
    /// # Errors
    /// The value is malformed or has an unsupported version.
    pub fn decode(value: &[u8]) -> Result<Self, RecordError> {
        let mut fields = Fields::new(value);
        let frame = fields.varint()?;
        if frame != FRAME_VERSION {
            return Err(RecordError::Frame { version: frame });
        }
        let [api_key, version] = [fields.varint()?, fields.varint()?]
            .map(|number| i16::try_from(number).map_err(|_| RecordError::Number));
        let api_key = api_key?;
        let version = version?;
        let Some(newest) = newest_version(api_key) else {
            return Ok(Self::Other { api_key });
        };
        if version > newest {
            return Err(RecordError::Version {
                api_key,
                version,
                newest,
            });
        }
        let record = Self::body(api_key, version, &mut fields)?;
        match fields.left() {
            0 => Ok(record),
            bytes => Err(RecordError::Surplus { bytes }),
        }
    }

    fn body(api_key: i16, version: i16, fields: &mut Fields<'_>) -> Result<Self, RecordError> {
        let record = match api_key {
            0 => return BrokerRegistration::read(version, fields).map(Self::RegisterBroker),
            3 => return PartitionRecord::read(version, fields).map(Self::Partition),
            5 => return PartitionChangeRecord::read(version, fields).map(Self::PartitionChange),
            17 => return BrokerChange::read(version, fields).map(Self::BrokerRegistrationChange),
            23 => return tagged_text(fields).map(|name| Self::BeginTransaction { name }),
            25 => return tagged_text(fields).map(|reason| Self::AbortTransaction { reason }),
            27 => return ControllerRegistration::read(fields).map(Self::RegisterController),
            1 => Self::UnregisterBroker {
                broker: fields.broker()?,
                broker_epoch: fields.i64()?,
            },
            2 => Self::Topic {
                name: TopicName::from(&*fields.text()?),
                id: topic_id(fields)?,
            },
            4 => Self::Config {
                resource_type: fields.i8()?,
                resource_name: fields.text()?,
                name: fields.text()?,
                value: fields.text_or_null()?,
            },
            7 => Self::FenceBroker {
                broker: fields.broker()?,
                broker_epoch: fields.i64()?,
            },
            8 => Self::UnfenceBroker {
                broker: fields.broker()?,
                broker_epoch: fields.i64()?,
            },
            9 => Self::RemoveTopic {
                id: topic_id(fields)?,
            },
            12 => Self::FeatureLevel {
                name: fields.text()?,
                level: fields.i16()?,
            },
            20 => Self::NoOp,
            24 => Self::EndTransaction,
            28 => Self::ClearElr {
                topic: fields.text()?,
            },
            other => return Ok(Self::Other { api_key: other }),
        };
        fields.no_tagged()?;
        Ok(record)
    }
}

/// The latest supported version of a record type, or `None` if the type is skipped.
fn newest_version(api_key: i16) -> Option<i16> {
    match api_key {
        0 => Some(4),
        17 => Some(3),
        3 | 5 => Some(2),
        1 | 2 | 4 | 7 | 8 | 9 | 12 | 20 | 23 | 24 | 25 | 27 | 28 => Some(0),
        _ => None,
    }
}

fn topic_id(fields: &mut Fields<'_>) -> Result<TopicId, RecordError> {
    fields.uuid().map(TopicId)
}

/// The only field of a record that has one tagged string.
fn tagged_text(fields: &mut Fields<'_>) -> Result<Option<String>, RecordError> {
    let mut text = None;
    fields.tagged(|tag, field| match tag {
        0 => field.text_or_null().map(|read| text = read).map(|()| true),
        _ => Ok(false),
    })?;
    Ok(text)
}

type DirectoryId = Uuid;
