//! Encodes JSON values with a schema, in Confluent's framing: a zero byte, the schema ID, and the
//! value in the schema's format.

use super::imports::SchemaFile;
use super::{ContentError, PlanFiles, avro, json_schema, protobuf};
use chaos_model::{SchemaFormat, SchemaSpec};

/// The length of the framing.
pub const FRAMING_BYTES: usize = 5;

#[derive(Debug)]
pub(super) enum FormatEncoder {
    Avro(Box<avro::Encoder>),
    Protobuf(protobuf::Encoder),
    Json(Box<json_schema::Validator>),
}

#[derive(Debug)]
pub(super) struct Encoder {
    pub(super) format: FormatEncoder,
    /// Each file follows those that it refers to, so the schema itself is the last.
    pub(super) files: Vec<SchemaFile>,
}

impl Encoder {
    pub(super) fn load(spec: &SchemaSpec, files: &PlanFiles) -> Result<Self, ContentError> {
        let (format, files) = match &spec.format {
            SchemaFormat::Avro => {
                let encoder = avro::Encoder::load(spec, files)?;
                let path = spec.schema_file.clone();
                let text = encoder.text().to_owned();
                (
                    FormatEncoder::Avro(Box::new(encoder)),
                    vec![SchemaFile {
                        name: path.clone(),
                        path,
                        text,
                        references: Vec::new(),
                    }],
                )
            }
            SchemaFormat::Protobuf(message) => {
                let (encoder, files) = protobuf::Encoder::load(spec, message.as_deref(), files)?;
                (FormatEncoder::Protobuf(encoder), files)
            }
            SchemaFormat::Json => {
                let (validator, files) = json_schema::Validator::load(spec, files)?;
                (FormatEncoder::Json(Box::new(validator)), files)
            }
        };
        Ok(Self { format, files })
    }

    /// What to do about a record that does not match.
    pub(super) fn hint(&self) -> &'static str {
        match self.format {
            FormatEncoder::Avro(_) => avro::HINT,
            FormatEncoder::Protobuf(_) => {
                "make the record match the message, in Protobuf's JSON mapping"
            }
            FormatEncoder::Json(_) => "make the record match the schema",
        }
    }

    /// Like `encode`, but it also does the checks that would be too slow during the load.
    pub(super) fn check(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        if let FormatEncoder::Json(validator) = &self.format {
            validator.check(json)?;
        }
        self.encode(json, 0, out)
    }

    /// Replaces the content of `out`.
    pub(super) fn encode(&self, json: &[u8], id: u32, out: &mut Vec<u8>) -> Result<(), String> {
        out.clear();
        out.push(0);
        out.extend(id.to_be_bytes());
        match &self.format {
            FormatEncoder::Avro(encoder) => encoder.encode(json, out)?,
            FormatEncoder::Protobuf(encoder) => encoder.encode(json, out)?,
            FormatEncoder::Json(_) => out.extend_from_slice(json),
        }
        Ok(())
    }
}
