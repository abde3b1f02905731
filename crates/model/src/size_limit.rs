//! The limits that producers and brokers put on the size of a record.

use std::collections::BTreeMap;
use std::fmt;

use super::{EngineKind, ProducerSpec};
use chaos_common::digits::grouped;

const BATCH_HEADER_BYTES: u64 = 61;
/// What each client reserves for a record's framing when it checks the size.
const JAVA_RECORD_OVERHEAD_BYTES: u64 = 21;
const LIBRDKAFKA_RECORD_OVERHEAD_BYTES: u64 = 36;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SizeLimit {
    JavaRequest,
    JavaBuffer,
    Librdkafka,
    Topic,
    /// It applies to the topics without a limit of their own.
    Brokers,
}

impl SizeLimit {
    pub fn property(self) -> &'static str {
        match self {
            Self::JavaRequest => "max.request.size",
            Self::JavaBuffer => "buffer.memory",
            Self::Librdkafka | Self::Brokers => "message.max.bytes",
            Self::Topic => "max.message.bytes",
        }
    }

    /// Its value in the properties of its owner, if it is set there.
    pub fn set_in(self, config: &BTreeMap<String, String>) -> Option<&str> {
        // A plan stores the properties of librdkafka under Java's names.
        let name = match self {
            Self::Librdkafka => Self::JavaRequest.property(),
            _ => self.property(),
        };
        config.get(name).map(String::as_str)
    }

    /// Its value in the properties of its owner, or else its default. `None` for a value that is
    /// not a number, such as a placeholder.
    pub fn bytes(self, config: &BTreeMap<String, String>) -> Option<u64> {
        match (self.set_in(config), self) {
            (Some(value), _) => value.parse().ok(),
            (None, Self::JavaRequest) => Some(1_048_576),
            (None, Self::JavaBuffer) => Some(33_554_432),
            (None, Self::Librdkafka) => Some(1_000_000),
            (None, Self::Topic | Self::Brokers) => Some(1_048_588),
        }
    }

    pub fn of_engine(engine: EngineKind) -> &'static [Self] {
        match engine {
            EngineKind::Librdkafka => &[Self::Librdkafka],
            _ => &[Self::JavaRequest, Self::JavaBuffer],
        }
    }

    /// The size that is compared with this limit, for an uncompressed record of the group with a
    /// binary value of `value_bytes` and the longest key.
    pub fn record_bytes(self, group: &ProducerSpec, value_bytes: usize) -> u64 {
        let key = match group.record.keys {
            Some(keys) => format!("key-{}", keys.get() - 1).len() as u64,
            None => 0,
        };
        let value = value_bytes as u64;
        // The last byte is the number of headers.
        let fields = varint_bytes(key) + key + varint_bytes(value) + value + 1;
        match self {
            Self::JavaRequest | Self::JavaBuffer => {
                BATCH_HEADER_BYTES + JAVA_RECORD_OVERHEAD_BYTES + fields
            }
            Self::Librdkafka => LIBRDKAFKA_RECORD_OVERHEAD_BYTES + key + value,
            Self::Topic | Self::Brokers => {
                // The attributes, timestamp and offset of a batch's first record take a byte each.
                let record = 3 + fields;
                BATCH_HEADER_BYTES + varint_bytes(record) + record
            }
        }
    }

    /// Such as "the producer's max.request.size (1,048,576 bytes)".
    pub fn describe(self, bytes: Option<u64>) -> String {
        match bytes {
            Some(bytes) => format!("{self} ({} bytes)", grouped(bytes)),
            None => self.to_string(),
        }
    }
}

impl fmt::Display for SizeLimit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let owner = match self {
            Self::JavaRequest | Self::JavaBuffer | Self::Librdkafka => "the producer's",
            Self::Topic => "the topic's",
            Self::Brokers => "the brokers'",
        };
        write!(formatter, "{owner} {}", self.property())
    }
}

/// A length is stored with a sign bit, in seven bits for each byte.
fn varint_bytes(length: u64) -> u64 {
    u64::from((2 * length + 1).ilog2() / 7 + 1)
}
