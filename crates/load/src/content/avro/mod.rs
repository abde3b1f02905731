//! Encodes JSON as an Avro datum.
//!
//! The library parses the schema. Its encoder is not used, because it rounds numbers, drops unknown
//! fields and has no limits.

mod datum;
mod number;
mod schema;
#[cfg(test)]
mod tests;

use self::datum::DatumWriter;
use self::schema::LinkedSchema;
use super::{ContentError, PlanFiles, json, json_problem};
use chaos_model::SchemaSpec;

pub(super) const HINT: &str = "make the record match the schema; dates and timestamps are numbers";

#[derive(Debug)]
pub(super) struct Encoder {
    schema: LinkedSchema,
    /// Avro's JSON encoding writes a decimal as its bytes, so there `"1"` is the byte 0x31.
    pub(super) decimal_strings_are_bytes: bool,
}

impl Encoder {
    pub(super) fn load(spec: &SchemaSpec, files: &PlanFiles) -> Result<Self, ContentError> {
        Ok(Self {
            schema: LinkedSchema::load(spec, files)?,
            decimal_strings_are_bytes: false,
        })
    }

    /// The schema with all its types, for a registry.
    pub(super) fn text(&self) -> &str {
        &self.schema.text
    }

    pub(super) fn has_decimals(&self) -> bool {
        self.schema.has_decimals
    }

    /// Whether the record writes a decimal with a character that no number has, and that only bytes
    /// would explain.
    pub(super) fn has_decimal_bytes(&self, json: &[u8]) -> Result<bool, String> {
        self.write(json, true, &mut Vec::new())
    }

    pub(super) fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        self.write(json, self.decimal_strings_are_bytes, out)
            .map(drop)
    }

    fn write(
        &self,
        json: &[u8],
        decimal_strings_are_bytes: bool,
        out: &mut Vec<u8>,
    ) -> Result<bool, String> {
        let invalid = |error| format!("invalid JSON: {}", json_problem(&error));
        serde_json::from_slice::<serde::de::IgnoredAny>(json).map_err(invalid)?;
        let (indexed, numbers) = json::index_numbers(json);
        let value = serde_json::from_slice(&indexed).map_err(invalid)?;
        let mut writer = DatumWriter::new(
            &self.schema,
            &numbers,
            json.len(),
            decimal_strings_are_bytes,
            out,
        );
        writer.write_record(&value)?;
        Ok(writer.has_decimal_bytes)
    }
}
