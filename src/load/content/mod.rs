//! Records from templates and files. [`Content::load`] reads and checks the files, and a [`Writer`] generates one producer's records.

mod avro;
mod files;
mod kcat;
mod render;
mod replay;
mod scan;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use self::avro::Encoder;
pub(crate) use self::files::PlanFiles;
use self::replay::Replay;
pub(crate) use self::writer::{Writer, Written};
use crate::ids::ProducerIndex;
use crate::model::template::Template;
use crate::model::{ContentSpec, ProducerGroup, SchemaId, ValueSpec};

/// The number of template records that are validated before a run. It almost certainly covers a choice of up to 100 values.
const SAMPLES: u64 = 1_000;

/// A time for samples: 2026-01-01.
pub(crate) const SAMPLE_UNIX_MS: i64 = 1_767_225_600_000;

/// A problem with a group's record source, with its location and a hint.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {problem}\n  {hint}")]
pub(crate) struct ContentError {
    place: String,
    problem: String,
    hint: &'static str,
}

impl ContentError {
    fn new(place: impl std::fmt::Display, problem: impl std::fmt::Display, hint: &'static str) -> Self {
        Self { place: place.to_string(), problem: problem.to_string(), hint }
    }
}

/// By the name of the producer group.
pub(crate) type Contents = BTreeMap<String, Arc<Content>>;

#[derive(Debug)]
enum ValueSource {
    Template(Template),
    Replay(Replay),
}

#[derive(Debug)]
pub(crate) struct Content {
    group: String,
    producers: u32,
    topics: u64,
    keys: Option<NonZeroU32>,
    spec: ContentSpec,
    values: ValueSource,
    avro: Option<Encoder>,
    /// Zero until it is fetched from a schema registry, unless the plan fixes it.
    pub(crate) schema_id: u32,
}

impl Content {
    pub(crate) fn load(group: &ProducerGroup, spec: &ContentSpec, files: &PlanFiles) -> Result<Self, ContentError> {
        let avro = spec.avro.as_ref().map(|avro| Encoder::new(&avro.schema_file, &files.text(&avro.schema_file)?)).transpose()?;
        let template = |location: &str, text: &str| {
            let template = Template::parse(text).map_err(|error| {
                let before = &text[..error.span.start];
                let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
                ContentError::new(format!("{location}:{}:{column}", before.matches('\n').count() + 1), error.message, error.hint)
            })?;
            let is_json = avro.is_some() || location.to_ascii_lowercase().ends_with(".json") || looks_like_json(text);
            Ok::<_, ContentError>((ValueSource::Template(template), is_json.then(|| location.to_owned())))
        };
        let (values, json_location) = match &spec.value {
            ValueSpec::Template(text) => template("record.template", text)?,
            ValueSpec::TemplateFile(path) => template(path, files.text(path)?.trim_end_matches('\n'))?,
            ValueSpec::File(path, format) => (ValueSource::Replay(Replay::open(path, *format, files.open(path)?, avro.as_ref())?), None),
        };
        let schema_id = spec.avro.as_ref().map_or(0, |avro| if let SchemaId::Fixed(id) = avro.id { id } else { 0 });
        let (producers, topics, keys) = (group.count, group.topics.len().max(1) as u64, group.record.keys);
        let content = Self { group: group.name.clone(), producers, topics, keys, spec: spec.clone(), values, avro, schema_id };
        json_location.map_or(Ok(()), |location| content.check_samples(&location))?;
        Ok(content)
    }

    pub(crate) fn schema(&self) -> Option<&str> {
        self.avro.as_ref().map(Encoder::text)
    }

    pub(crate) fn records(&self) -> Option<u64> {
        if let ValueSource::Replay(replay) = &self.values { Some(replay.records) } else { None }
    }

    fn check_samples(&self, location: &str) -> Result<(), ContentError> {
        let mut writer = Writer::new(self, 1, ProducerIndex(0));
        for sequence in 0..SAMPLES {
            let text = writer.text(sequence, SAMPLE_UNIX_MS).map_err(|why| ContentError::new(location, why, "check the template"))?;
            if let Err(error) = serde_json::from_slice::<serde::de::IgnoredAny>(text) {
                let hint = "put quotes around a placeholder that is text, as in \"{id}\", and check the commas";
                return Err(ContentError::new(
                    format!("{location}:{}", error.line()),
                    format!("invalid JSON: {}", json_problem(&error)),
                    hint,
                ));
            }
            if let Some(avro) = &self.avro {
                avro.encode(text, 0, &mut Vec::new()).map_err(|why| ContentError::new(location, why, avro::HINT))?;
            }
        }
        Ok(())
    }
}

fn looks_like_json(text: &str) -> bool {
    text.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'))
}

/// The error message without its position, which refers to one record and not to the file.
fn json_problem(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.split(" at line ").next().unwrap_or_default().to_owned()
}
