//! Records from templates and files. [`Content::load`] reads and checks the files, and a [`Writer`]
//! generates one producer's records.

mod avro;
mod compression;
mod console;
mod encoder;
mod files;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod imports;
mod json;
mod json_schema;
mod kcat;
mod layout;
#[cfg(test)]
mod layout_tests;
mod pattern;
mod protobuf;
mod render;
mod replay;
mod scan;
#[cfg(test)]
mod schema_tests;
mod table;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

pub use self::encoder::FRAMING_BYTES;
use self::encoder::{Encoder, FormatEncoder};
pub use self::files::PlanFiles;
pub use self::imports::SchemaFile;
use self::replay::Replay;
pub use self::writer::{Writer, Written};
use chaos_common::bounded::{allow_record, limited};
use chaos_common::ids::ProducerIndex;
use chaos_model::template::Template;
use chaos_model::{ContentSpec, FileFormat, ProducerSpec, SchemaId, ValueSpec};

/// The number of template records that are validated before a run. It almost certainly covers a
/// choice of up to 100 values.
const SAMPLES: u64 = 1_000;

/// Fewer are validated if they exceed this size in all.
const SAMPLE_BYTES_MAX: usize = 16 << 20;

/// A time for samples: 2026-01-01.
pub const SAMPLE_UNIX_MS: i64 = 1_767_225_600_000;

/// A problem with a group's record source, with its location and a hint.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {problem}\n  {hint}")]
pub struct ContentError {
    place: String,
    problem: String,
    hint: &'static str,
}

impl ContentError {
    pub fn problem(&self) -> &str {
        &self.problem
    }

    fn new(
        place: impl std::fmt::Display,
        problem: impl std::fmt::Display,
        hint: &'static str,
    ) -> Self {
        Self {
            place: place.to_string(),
            problem: problem.to_string(),
            hint,
        }
    }
}

/// By the name of the producer group.
pub type Contents = BTreeMap<String, Arc<Content>>;

#[derive(Debug)]
enum ValueSource {
    Template(Template),
    Replay(Replay),
}

#[derive(Debug)]
pub struct Content {
    group: String,
    producers: u32,
    topics: u64,
    keys: Option<NonZeroU32>,
    spec: ContentSpec,
    values: ValueSource,
    encoder: Option<Encoder>,
    /// Zero until it is fetched from a schema registry, unless the plan fixes it.
    schema_id: AtomicU32,
}

impl Content {
    pub fn load(
        group: &ProducerSpec,
        spec: &ContentSpec,
        files: &PlanFiles,
    ) -> Result<Self, ContentError> {
        let encoder = spec
            .schema
            .as_ref()
            .map(|schema| limited(|| Encoder::load(schema, files)))
            .transpose()?;
        let template = |location: &str, text: &str| {
            let template = Template::parse(text).map_err(|error| {
                let before = &text[..error.span.start];
                let column = before
                    .rsplit('\n')
                    .next()
                    .unwrap_or_default()
                    .chars()
                    .count()
                    + 1;
                ContentError::new(
                    format!("{location}:{}:{column}", before.matches('\n').count() + 1),
                    error.message,
                    error.hint,
                )
            })?;
            let is_json = encoder.is_some()
                || location.to_ascii_lowercase().ends_with(".json")
                || looks_like_json(text);
            Ok::<_, ContentError>((
                ValueSource::Template(template),
                is_json.then(|| location.to_owned()),
            ))
        };
        let (values, json_location) = match &spec.value {
            ValueSpec::Template(text) => template("record.template", text)?,
            ValueSpec::TemplateFile(path) => {
                template(path, files.text(path)?.trim_end_matches('\n'))?
            }
            ValueSpec::File(path, format) => (
                ValueSource::Replay(Replay::open(path, *format, files.open(path)?)?),
                Some(path.clone()),
            ),
        };
        let schema_id = spec
            .schema
            .as_ref()
            .map_or(0, |schema| {
                if let SchemaId::Fixed(id) = schema.id {
                    id
                } else {
                    0
                }
            })
            .into();
        let producers = group.count;
        let topics = group.topics.len().max(1) as u64;
        let keys = group.record.keys;
        let mut content = Self {
            group: group.name.clone(),
            producers,
            topics,
            keys,
            spec: spec.clone(),
            values,
            encoder: None,
            schema_id,
        };
        if let Some(location) = json_location {
            content.check_template(&location)?;
            content.encoder = encoder
                .map(|encoder| limited(|| content.checked_encoder(&location, encoder, files)))
                .transpose()?;
        }
        Ok(content)
    }

    #[inline]
    pub fn schema_id(&self) -> u32 {
        self.schema_id.load(Ordering::Relaxed)
    }

    pub fn set_schema_id(&self, id: u32) {
        self.schema_id.store(id, Ordering::Relaxed);
    }

    /// The format of its file, whether the plan states it or not.
    pub fn format(&self) -> Option<FileFormat> {
        if let ValueSource::Replay(replay) = &self.values {
            Some(replay.layout.format)
        } else {
            None
        }
    }

    /// What was assumed about a file that can be read in two ways, and how to choose the other.
    pub fn remark(&self) -> Option<&'static str> {
        if let ValueSource::Replay(replay) = &self.values {
            replay.layout.remark
        } else {
            None
        }
    }

    /// The files that the schema refers to, and then the schema. Empty without one.
    pub fn schema_files(&self) -> &[SchemaFile] {
        self.encoder.as_ref().map_or(&[], |encoder| &encoder.files)
    }

    /// Whether its values are encoded as Avro or Protobuf.
    pub fn is_binary(&self) -> bool {
        self.encoder
            .as_ref()
            .is_some_and(|encoder| !matches!(encoder.format, FormatEncoder::Json(_)))
    }

    pub fn records(&self) -> Option<u64> {
        if let ValueSource::Replay(replay) = &self.values {
            Some(replay.records)
        } else {
            None
        }
    }

    /// The mean size of the values in its file. `None` if a schema changes them.
    pub fn mean_value_bytes(&self) -> Option<f64> {
        match &self.values {
            ValueSource::Replay(replay) if self.encoder.is_none() => {
                Some(replay.value_bytes as f64 / replay.records as f64)
            }
            _ => None,
        }
    }

    /// The size of the longest record in its file.
    pub fn record_bytes_max(&self) -> Option<usize> {
        if let ValueSource::Replay(replay) = &self.values {
            Some(replay.bytes_max)
        } else {
            None
        }
    }

    /// Calls `check` with every value of a file, or with samples of a template.
    fn check_values(
        &self,
        location: &str,
        hint: &'static str,
        mut check: impl FnMut(&[u8]) -> Result<usize, String>,
    ) -> Result<(), ContentError> {
        match &self.values {
            ValueSource::Replay(replay) => {
                replay.check_values(location, hint, |value| check(value).map(drop))
            }
            ValueSource::Template(_) => self.check_samples(location, |text| {
                check(text).map_err(|why| ContentError::new(location, why, hint))
            }),
        }
    }

    /// `check` returns the size of the record.
    fn check_samples(
        &self,
        location: &str,
        mut check: impl FnMut(&[u8]) -> Result<usize, ContentError>,
    ) -> Result<(), ContentError> {
        let mut writer = Writer::new(self, 1, ProducerIndex(0));
        let mut bytes = 0;
        for sequence in 0..SAMPLES {
            let text = writer
                .text(sequence, SAMPLE_UNIX_MS)
                .map_err(|why| ContentError::new(location, why, "check the template"))?;
            allow_record(text.len());
            bytes += check(text)?;
            if bytes > SAMPLE_BYTES_MAX {
                break;
            }
        }
        Ok(())
    }

    fn check_template(&self, location: &str) -> Result<(), ContentError> {
        let invalid = |error: serde_json::Error| {
            let hint = "put quotes around a placeholder that is text, as in \"{id}\", and check \
                        the commas";
            ContentError::new(
                format!("{location}:{}", error.line()),
                format!("invalid JSON: {}", json_problem(&error)),
                hint,
            )
        };
        match self.values {
            ValueSource::Replay(_) => Ok(()),
            ValueSource::Template(_) => self.check_samples(location, |text| {
                serde_json::from_slice::<serde::de::IgnoredAny>(text)
                    .map(|_| text.len())
                    .map_err(invalid)
            }),
        }
    }

    /// Finds out how the values write Avro's decimals, and checks that they match the schema.
    fn checked_encoder(
        &self,
        location: &str,
        mut encoder: Encoder,
        files: &PlanFiles,
    ) -> Result<Encoder, ContentError> {
        let hint = encoder.hint();
        if let FormatEncoder::Avro(avro) = &mut encoder.format
            && avro.has_decimals()
        {
            let mut are_bytes = false;
            // An error ends this pass early. The next one reports it, unless it is only that of
            // reading a number as bytes.
            let _ = self.check_values(location, hint, |value| {
                are_bytes = are_bytes || avro.has_decimal_bytes(value)?;
                Ok(value.len())
            });
            avro.decimal_strings_are_bytes = are_bytes;
        }
        if files.are_records_valid {
            return Ok(encoder);
        }
        let mut encoded = Vec::new();
        self.check_values(location, hint, |value| {
            encoder
                .check(value, &mut encoded)
                .map(|()| encoded.len().max(value.len()))
        })?;
        Ok(encoder)
    }
}

fn looks_like_json(text: &str) -> bool {
    text.trim_start()
        .strip_prefix('{')
        .is_some_and(|rest| rest.trim_start().starts_with('"'))
}

/// The error message without its position, which refers to one record and not to the file.
fn json_problem(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.split(" at line ")
        .next()
        .unwrap_or_default()
        .to_owned()
}
