//! Reads the templates, files and schemas of a plan's records before anything starts.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;

use super::{RunError, registry};
use chaos_audit::flow::has_id;
use chaos_common::bounded::{self, Failure, Task};
use chaos_common::ids::ProducerIndex;
use chaos_engine::{EngineError, contents};
use chaos_load::content::{Content, Contents, PlanFiles, SAMPLE_UNIX_MS, Writer};
use chaos_load::payload;
use chaos_model::{ContentSpec, FileFormat, HelperRole, IdSource, ProducerSpec, ValueSpec};
use chaos_plan::Scenario;

const SAMPLES: u64 = 3;
const ID_SAMPLES: u64 = 100;
const SAMPLE_CHARS_MAX: usize = 300;

/// Loads the record contents, and checks that the flows can find their IDs in them.
pub(super) fn load(plan: &Scenario) -> Result<Contents, RunError> {
    let loaded = read(plan)?;
    for (flow, group) in plan
        .effects
        .flows
        .iter()
        .flat_map(|flow| plan.producers.iter().map(move |group| (flow, group)))
    {
        if flow
            .from
            .topic()
            .is_none_or(|from| !group.topics.contains(from))
        {
            continue;
        }
        let content = loaded.get(&group.name).map(Arc::as_ref);
        let has_pointer = flow
            .condition
            .as_ref()
            .is_some_and(|condition| matches!(condition.place, IdSource::Pointer(_)));
        let problem = match missing_id(&flow.input_id, group, content, plan.seed) {
            Some(hint) => format!("cannot find an ID in these records\n  {hint}"),
            None if has_pointer && content.is_none_or(Content::is_binary) => {
                "cannot apply `when` to these records\n  a JSON pointer needs JSON values; name \
                 the key or a header"
                    .to_owned()
            }
            None => continue,
        };
        return Err(EngineError::Config {
            group: group.name.clone(),
            source: format!("the flow `{}` {problem}", flow.name).into(),
        }
        .into());
    }
    Ok(loaded)
}

/// The records of a group as the plan describes them, and the state of their files.
#[derive(PartialEq)]
struct Definition {
    directory: PathBuf,
    content: ContentSpec,
    /// The size and the time of the last change. `None` for a file that cannot be read.
    files: Vec<Option<(u64, SystemTime)>>,
}

impl Definition {
    fn of(plan: &Scenario, content: &ContentSpec) -> Self {
        let directory = plan.directory();
        let values = match &content.value {
            ValueSpec::Template(_) => None,
            ValueSpec::TemplateFile(path) | ValueSpec::File(path, _) => Some(path),
        };
        let schema = content.schema.as_ref().map(|schema| &schema.schema_file);
        let state = |path: &String| {
            let metadata = directory.join(path).metadata().ok()?;
            Some((metadata.len(), metadata.modified().ok()?))
        };
        Self {
            files: values.into_iter().chain(schema).map(state).collect(),
            content: content.clone(),
            directory,
        }
    }
}

/// All that the content of a group is made from.
#[derive(PartialEq)]
struct Source {
    definition: Definition,
    group: String,
    producers: u32,
    topics: usize,
    keys: Option<NonZeroU32>,
}

/// The plans of one command mostly have the same records, so it keeps the contents that it read
/// last.
static LAST_READ: Mutex<Option<(Vec<Source>, Contents)>> = Mutex::new(None);

/// What a child process has validated for this command.
static VALIDATED: Mutex<Vec<Definition>> = Mutex::new(Vec::new());

fn read(plan: &Scenario) -> Result<Contents, EngineError> {
    let sources = Vec::from_iter(plan.contents().map(|(group, content)| Source {
        definition: Definition::of(plan, content),
        group: group.name.clone(),
        producers: group.count,
        topics: group.topics.len(),
        keys: group.record.keys,
    }));
    if let Some((known, contents)) = &*LAST_READ.lock()
        && *known == sources
    {
        return Ok(contents.clone());
    }
    let files = PlanFiles {
        are_records_valid: try_schemas(plan)?,
        ..contents::files(plan)
    };
    let mut loaded = Contents::new();
    for (group, content) in contents::load(plan, &files)? {
        loaded.insert(group, Arc::new(content));
    }
    *LAST_READ.lock() = Some((sources, loaded.clone()));
    Ok(loaded)
}

/// Returns whether a child process has validated the records of every group with a schema.
fn try_schemas(plan: &Scenario) -> Result<bool, EngineError> {
    let mut are_valid = true;
    for (group, content) in plan.contents() {
        let Some(schema) = &content.schema else {
            continue;
        };
        let definition = Definition::of(plan, content);
        if VALIDATED.lock().contains(&definition) {
            continue;
        }
        let task = Task::Records {
            plan: plan.source.text.clone(),
            directory: plan.directory().into_os_string().into_encoded_bytes(),
            group: group.name.clone(),
        };
        let was_tried = bounded::try_first(&task).map_err(|failure| {
            let reason = match failure {
                Failure::Invalid(reason) => reason,
                Failure::Exceeded(why) => format!("{}: {why}", schema.schema_file),
            };
            EngineError::Config {
                group: group.name.clone(),
                source: reason.into(),
            }
        })?;
        if was_tried {
            VALIDATED.lock().push(definition);
        }
        are_valid &= was_tried;
    }
    Ok(are_valid)
}

/// The work of that child.
pub(crate) fn validate_records(plan: &Scenario, group: &str) -> Result<(), String> {
    let found = plan.contents().find(|(spec, _)| spec.name == group);
    let (producers, content) = found.ok_or("the plan's text has no such group")?;
    Content::load(producers, content, &contents::files(plan))
        .map(drop)
        .map_err(|error| error.to_string())
}

/// What to do, if none of the group's first records has an ID at this place.
fn missing_id(
    source: &IdSource,
    group: &ProducerSpec,
    content: Option<&Content>,
    seed: u64,
) -> Option<&'static str> {
    let is_found = match content {
        Some(content) => {
            let mut writer = Writer::new(content, seed, ProducerIndex(0));
            (0..ID_SAMPLES).any(|sequence| {
                writer.write(sequence, SAMPLE_UNIX_MS, Some(0)).is_ok()
                    && has_id(source, &writer.written())
            })
        }
        None => match source {
            IdSource::Generated => group.record.size_bytes >= payload::IDENTITY,
            IdSource::Key => group.record.keys.is_some(),
            IdSource::Value | IdSource::Offset => true,
            IdSource::Header(_) | IdSource::Pointer(_) => false,
        },
    };
    let hint = match source {
        IdSource::Pointer(_) if content.is_none_or(Content::is_binary) => {
            "a JSON pointer needs JSON values, and these are binary; remove `id`, or name the key \
             or a header"
        }
        IdSource::Generated => {
            "give them `{id}`, the header `chaos-id` or a `size` of at least 20 B, or set the \
             flow's `id`"
        }
        _ => "compare the flow's `id` with the keys, headers and values of the records",
    };
    (!is_found).then_some(hint)
}

/// Whether a registry may be among the helpers or the Compose services, which start after the
/// cluster.
pub(super) fn awaits_services(plan: &Scenario) -> bool {
    let has_helper = plan
        .effects
        .helpers
        .iter()
        .any(|helper| matches!(helper.role, HelperRole::Service(_)));
    let has_service = plan
        .apps
        .iter()
        .filter_map(|app| app.compose.as_ref())
        .any(|compose| !compose.with.is_empty());
    (has_helper || has_service)
        && plan
            .contents()
            .any(|(_, content)| content.registry().is_some())
}

pub(super) async fn resolve_schema_ids(plan: &Scenario, loaded: &Contents) -> Result<(), RunError> {
    let limits = if awaits_services(plan) {
        registry::STARTING
    } else {
        registry::RUNNING
    };
    for (group, content) in loaded {
        if let Some((spec, schema)) = plan
            .content_of(group)
            .and_then(|planned| planned.registry().zip(planned.schema.as_ref()))
        {
            let files = content.schema_files();
            let id = registry::schema_id(spec, &schema.format, files, limits).await;
            content.set_schema_id(id.map_err(|reason| EngineError::Process {
                group: group.clone(),
                source: reason.into(),
            })?);
        }
    }
    Ok(())
}

/// A line for each file whose format the plan does not state.
pub(super) fn detected_formats(plan: &Scenario, loaded: &Contents) -> Vec<String> {
    let line = |(group, content): (&String, &Arc<Content>)| {
        let ValueSpec::File(path, None) = &plan.content_of(group)?.value else {
            return None;
        };
        let remark = content
            .remark()
            .map(|remark| format!(": {remark}"))
            .unwrap_or_default();
        Some(format!(
            "`{group}` reads {path:?} with format = {:?}{remark}",
            content.format()?.name()
        ))
    };
    loaded.iter().filter_map(line).collect()
}

pub(crate) fn is_template_file(path: &str) -> bool {
    PlanFiles::default().is_template(path)
}

/// The first records of a group's first producer, before any encoding with a schema.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Samples {
    pub(crate) group: String,
    pub(crate) records: Option<u64>,
    pub(crate) format: Option<&'static str>,
    /// What was assumed about a file whose format the plan does not state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) remark: Option<&'static str>,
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
    Ok(samples_of(&load(plan)?, plan.seed))
}

pub(super) fn samples_of(loaded: &Contents, seed: u64) -> Vec<Samples> {
    let of_group = |(group, content): (&String, &Arc<Content>)| Samples {
        group: group.clone(),
        records: content.records(),
        format: content.format().map(FileFormat::name),
        remark: content.remark(),
        samples: first(content, seed),
    };
    loaded.iter().map(of_group).collect()
}

fn first(content: &Content, seed: u64) -> Vec<Sample> {
    let [mut plain, mut encoded] = [(); 2].map(|()| Writer::new(content, seed, ProducerIndex(0)));
    let sample = |sequence| {
        let value = printable(plain.text(sequence, SAMPLE_UNIX_MS).ok()?);
        encoded.write(sequence, SAMPLE_UNIX_MS, None).ok()?;
        let written = encoded.written();
        let headers = written
            .headers
            .iter()
            .map(|(name, value)| (printable(name), value.map(printable)))
            .collect();
        Some(Sample {
            key: written.key.map(printable),
            headers,
            value: written.value.map(|_| value),
        })
    };
    (0..SAMPLES).filter_map(sample).collect()
}

fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() {
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    let text = chaos_model::secret::mask_text(&chaos_common::masking::Masked::new(&text));
    text.char_indices()
        .nth(SAMPLE_CHARS_MAX)
        .map_or_else(|| text.clone(), |(end, _)| format!("{}...", &text[..end]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flow_whose_id_is_in_no_record_is_rejected() {
        const JSON: &str = r#"template = '{"order":{counter}}'"#;
        const AVRO: &str = r#"template = '{"id":"{id}","price":1,"at":1,"tier":"GOLD","items":[]}', avro = { schema = 'order.avsc', id = 1 }"#;
        for (record, id, expected) in [
            (JSON, "/order", ""),
            (JSON, "/id", "compare the flow's `id`"),
            (JSON, "key", "compare the flow's `id`"),
            (&format!("{JSON}, headers.h = 'x'"), "header:h", ""),
            (JSON, "generated", ""),
            (
                &format!("{JSON}, id-header = 'off'"),
                "generated",
                "give them `{id}`",
            ),
            (&format!("{AVRO}, id-header = 'off'"), "generated", ""),
            (AVRO, "/id", "a JSON pointer needs JSON values"),
            ("size = '20 B'", "/id", "a JSON pointer needs JSON values"),
            ("size = '16 B'", "generated", "at least 20 B"),
            ("keys = 9", "key", ""),
        ] {
            let text = format!(
                "name = 'p'\ntopic = [{{ name = 't', partitions = 1, replication = 1 }}]\nflow = \
                 [{{ from = 't', to = 'u', id = '{id}' }}]\n[[producers]]\nname = 'g'\ntopics = \
                 ['t']\nrate = '1/s'\nrecord = {{ {record} }}"
            );
            let error = load(
                &chaos_plan::read("tests/data/flows/p.toml", &text)
                    .unwrap()
                    .plan,
            )
            .err()
            .map(|error| error.to_string());
            assert!(
                error
                    .as_ref()
                    .map_or(expected.is_empty(), |error| !expected.is_empty()
                        && error.contains(expected)),
                "{record}: {error:?}"
            );
        }
    }
}
