//! One record of a `kcat -J` dump. kcat writes binary data into its strings as it is, so they need not be UTF-8.

use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Visitor};
use serde_json::Value;

use super::replay::FileRecord;

/// A string, as bytes.
struct Raw(Vec<u8>);

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RawVisitor;

        impl Visitor<'_> for RawVisitor {
            type Value = Raw;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Raw, E> {
                Ok(Raw(bytes.to_vec()))
            }
        }

        deserializer.deserialize_bytes(RawVisitor)
    }
}

/// Text, or what kcat has deserialised with `-s`.
impl From<Value> for Raw {
    fn from(value: Value) -> Self {
        Self(if let Value::String(text) = value { text } else { value.to_string() }.into_bytes())
    }
}

#[derive(Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
#[expect(dead_code, reason = "the topic and offset distinguish a dump from other JSON")]
struct Dump<T> {
    topic: String,
    offset: i64,
    key: Option<T>,
    #[serde(deserialize_with = "Option::deserialize")]
    payload: Option<T>,
    /// Alternating names and values.
    #[serde(default)]
    headers: Vec<Option<T>>,
}

impl<T: Into<Raw>> Dump<T> {
    fn stored(self) -> FileRecord {
        let bytes = |field: Option<T>| field.map(|field| field.into().0);
        let mut parts = self.headers.into_iter().map(bytes);
        let headers = std::iter::from_fn(|| Some((parts.next()?.unwrap_or_default(), parts.next()?))).collect();
        let value = bytes(self.payload);
        FileRecord { key: bytes(self.key), is_tombstone: value.is_none(), value: value.unwrap_or_default(), headers }
    }
}

/// `None` if this is not such a record.
pub(super) fn read(json: &[u8]) -> Option<FileRecord> {
    let as_bytes = serde_json::from_slice::<Dump<Raw>>(json).map(Dump::stored);
    as_bytes.or_else(|_| serde_json::from_slice::<Dump<Value>>(json).map(Dump::stored)).ok()
}
