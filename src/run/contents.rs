//! Reads the templates, files and schemas of a plan's records before anything starts.

use std::sync::Arc;

use super::{RunError, registry};
use crate::engine::{EngineError, contents};
use crate::ids::ProducerIndex;
use crate::load::content::{Content, Contents, PlanFiles, SAMPLE_UNIX_MS, Writer};
use crate::model::template::Template;
use crate::plan::Scenario;

const SAMPLES: u64 = 3;
const SAMPLE_CHARS_MAX: usize = 300;

/// Loads the record contents and resolves their schema IDs in the registries.
pub(super) async fn resolved(plan: &Scenario) -> Result<Contents, RunError> {
    let mut resolved = Contents::new();
    for (group, mut content) in contents::load(plan, &contents::files(plan))? {
        if let Some((spec, schema)) = plan.contents[&group].registry().zip(content.schema()) {
            let id = registry::schema_id(spec, schema).await;
            content.schema_id = id.map_err(|reason| EngineError::Process { group: group.clone(), source: reason.into() })?;
        }
        resolved.insert(group, Arc::new(content));
    }
    Ok(resolved)
}

/// Whether the file has placeholders, and is short enough for a template.
pub(crate) fn is_template_file(path: &str) -> bool {
    PlanFiles::default().text(path).is_ok_and(|text| Template::is_in(&text))
}

/// The first records of a group's first producer, before any Avro encoding.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Samples {
    pub(crate) group: String,
    pub(crate) records: Option<u64>,
    pub(crate) samples: Vec<Sample>,
}

/// Bytes that are not printable text are escaped.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Sample {
    pub(crate) key: Option<String>,
    pub(crate) headers: Vec<(String, Option<String>)>,
    pub(crate) value: Option<String>,
}

/// Checks the files without contacting a registry.
pub(crate) fn samples(plan: &Scenario) -> Result<Vec<Samples>, RunError> {
    let of_group = |(group, content): (String, Content)| Samples { group, records: content.records(), samples: first(&content, plan.seed) };
    Ok(contents::load(plan, &contents::files(plan))?.into_iter().map(of_group).collect())
}

fn first(content: &Content, seed: u64) -> Vec<Sample> {
    let [mut plain, mut encoded] = [(); 2].map(|()| Writer::new(content, seed, ProducerIndex(0)));
    let sample = |sequence| {
        let value = printable(plain.text(sequence, SAMPLE_UNIX_MS).ok()?);
        encoded.write(sequence, SAMPLE_UNIX_MS, None).ok()?;
        let written = encoded.written();
        let headers = written.extras.headers.iter().map(|(name, value)| (printable(name), value.map(printable))).collect();
        Some(Sample { key: written.key.map(printable), headers, value: Some(value).filter(|_| !written.extras.is_tombstone) })
    };
    (0..SAMPLES).filter_map(sample).collect()
}

fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() { text.extend(character.escape_default()) } else { text.push(character) }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    let text = crate::model::secret::mask_text(&text);
    text.char_indices().nth(SAMPLE_CHARS_MAX).map_or_else(|| text.clone(), |(end, _)| format!("{}...", &text[..end]))
}
