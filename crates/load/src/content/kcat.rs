//! One record of a `kcat -J` dump. kcat writes binary data into its strings as it is, so they need
//! not be UTF-8.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, Visitor};

use super::json;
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

/// A string's bytes, or the text of what kcat has deserialised with `-s`. `None` for null.
fn content(json: &[u8]) -> Option<Vec<u8>> {
    serde_json::from_slice::<Option<Raw>>(json)
        .map_or_else(|_| Some(json.to_vec()), |raw| raw.map(|raw| raw.0))
}

/// kcat writes these when it cannot deserialise a record, with null in place of the content.
const ERRORS: [&str; 2] = ["key_error", "payload_error"];

/// The other fields that kcat writes.
const FIELDS: [&str; 11] = [
    "topic",
    "partition",
    "offset",
    "tstype",
    "ts",
    "broker",
    "headers",
    "key",
    "payload",
    "key_schema_id",
    "value_schema_id",
];

/// The JSON text of each field.
pub(super) struct Dump<'a>(BTreeMap<String, &'a [u8]>);

impl<'a> Dump<'a> {
    /// `None` unless it has a topic, an offset and a payload.
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        serde_json::from_slice::<IgnoredAny>(text)
            .ok()
            .filter(|_| text.trim_ascii_start().starts_with(b"{"))?;
        let field =
            |[name, value]: &[&'a [u8]; 2]| Some((serde_json::from_slice(name).ok()?, *value));
        let fields: BTreeMap<String, &[u8]> = json::parts(text)
            .as_chunks()
            .0
            .iter()
            .map(field)
            .collect::<Option<_>>()?;
        serde_json::from_slice::<i64>(fields.get("offset")?).ok()?;
        (fields.get("topic")?.starts_with(b"\"") && fields.contains_key("payload"))
            .then_some(Self(fields))
    }

    /// Whether kcat can have written it. Other programs wrap records too, and their fields must not
    /// be dropped.
    pub(super) fn is_from_kcat(&self) -> bool {
        self.0.contains_key("key")
            && self
                .0
                .keys()
                .all(|name| FIELDS.contains(&name.as_str()) || ERRORS.contains(&name.as_str()))
    }

    pub(super) fn record(&self) -> Result<FileRecord, String> {
        if let Some(name) = ERRORS.iter().find(|name| self.0.contains_key(**name)) {
            return Err(format!(
                "kcat could not deserialise this record, and wrote `{name}` in its place"
            ));
        }
        let headers = self
            .0
            .get("headers")
            .copied()
            .filter(|headers| *headers != b"null")
            .unwrap_or(b"[]");
        let headers = json::parts(headers);
        let (headers, []) = headers.as_chunks() else {
            return Err("a header has no value".to_owned());
        };
        let headers = headers
            .iter()
            .map(|[name, value]| (content(name).unwrap_or_default(), content(value)))
            .collect();
        let [key, value] = ["key", "payload"].map(|name| content(self.0.get(name)?));
        Ok(FileRecord {
            key,
            is_tombstone: value.is_none(),
            value: value.unwrap_or_default(),
            headers,
        })
    }
}
