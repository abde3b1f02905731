//! Checks JSON values against a JSON Schema.

use jsonschema::{Retrieve, Uri};
use serde_json::{Map, Value};

use super::imports::{self, Language, SchemaFile};
use super::{ContentError, PlanFiles, json_problem, pattern};
use chaos_model::SchemaSpec;

const HINT: &str = "give a JSON Schema of draft 4 to 2020-12";

const LANGUAGE: Language = Language {
    references: referenced,
    declares: has_id,
    is_built_in: |_| false,
};

/// The digits in the name of each draft, and the only spelling of its `$schema` that the library
/// knows.
const DRAFTS: [(&str, &str); 5] = [
    ("4", "http://json-schema.org/draft-04/schema#"),
    ("6", "http://json-schema.org/draft-06/schema#"),
    ("7", "http://json-schema.org/draft-07/schema#"),
    ("201909", "https://json-schema.org/draft/2019-09/schema"),
    ("202012", "https://json-schema.org/draft/2020-12/schema"),
];

/// The values of these keywords are data, in which `$ref` has no meaning.
const DATA_KEYWORDS: [&str; 4] = ["const", "default", "enum", "examples"];

/// The keys of these keywords' objects are names, which can be those of keywords.
const NAMING_KEYWORDS: [&str; 6] = [
    "properties",
    "patternProperties",
    "definitions",
    "$defs",
    "dependencies",
    "dependentSchemas",
];

#[derive(Debug)]
pub(super) struct Validator(jsonschema::Validator);

/// The schemas that have been read, by their names.
struct Imported(Vec<(String, Value)>);

impl Retrieve for Imported {
    fn retrieve(
        &self,
        uri: &Uri<String>,
    ) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let ending = |name: &str| {
            name.trim_start_matches("../")
                .trim_start_matches("./")
                .to_owned()
        };
        let matching = self
            .0
            .iter()
            .filter(|(name, _)| uri.as_str().ends_with(&ending(name)));
        matching
            .max_by_key(|(name, _)| ending(name).len())
            .map(|(_, schema)| schema.clone())
            .ok_or_else(|| "list it in `imports`".into())
    }
}

fn parse(path: &str, text: &str) -> Result<Value, ContentError> {
    let invalid = |error: serde_json::Error| {
        ContentError::new(
            format!("{path}:{}:{}", error.line(), error.column()),
            format!("invalid JSON: {}", json_problem(&error)),
            HINT,
        )
    };
    let mut schema = serde_json::from_str(text).map_err(invalid)?;
    for_each_schema(&mut schema, &mut respell_draft);
    Ok(schema)
}

/// Visits a schema and all those in it.
fn for_each_schema(schema: &mut Value, visit: &mut dyn FnMut(&mut Map<String, Value>)) {
    match schema {
        Value::Object(keywords) => {
            visit(keywords);
            for (name, inner) in keywords
                .iter_mut()
                .filter(|(name, _)| !DATA_KEYWORDS.contains(&name.as_str()))
            {
                match inner {
                    Value::Object(named) if NAMING_KEYWORDS.contains(&name.as_str()) => {
                        for inner in named.values_mut() {
                            for_each_schema(inner, visit);
                        }
                    }
                    _ => for_each_schema(inner, visit),
                }
            }
        }
        Value::Array(items) => {
            for item in items.iter_mut() {
                for_each_schema(item, visit);
            }
        }
        _ => {}
    }
}

/// A `$schema` that names no draft means draft 7, as it does for Confluent's registry. An unknown
/// draft stays, and is an error.
fn respell_draft(schema: &mut Map<String, Value>) {
    if let Some(Value::String(uri)) = schema.get_mut("$schema") {
        let digits = String::from_iter(
            uri.to_lowercase()
                .split_once("/draft")
                .map_or("7", |(_, name)| name)
                .chars()
                .filter(char::is_ascii_digit),
        );
        if let Some((_, known)) = DRAFTS
            .iter()
            .find(|(name, _)| *name == digits.trim_start_matches('0'))
        {
            *uri = (*known).to_owned();
        }
    }
}

/// Whether a reference, which may be relative, leads to this `$id`.
fn leads_to(reference: &str, id: &str) -> bool {
    let ending = reference.trim_start_matches(['.', '/']);
    id.trim_end_matches('#')
        .strip_suffix(ending)
        .is_some_and(|base| base.is_empty() || base.ends_with('/'))
}

/// Draft 4 calls it `id`.
fn has_id(text: &str, reference: &str) -> bool {
    let schema: Value = serde_json::from_str(text).unwrap_or_default();
    ["$id", "id"]
        .iter()
        .filter_map(|keyword| schema[keyword].as_str())
        .any(|id| leads_to(reference, id))
}

/// The values of a keyword, at any depth and without their fragments.
fn values_of(schema: &mut Value, keyword: &str) -> Vec<String> {
    let mut found = Vec::new();
    for_each_schema(schema, &mut |keywords| {
        found.extend(
            keywords
                .get(keyword)
                .and_then(|value| value.as_str()?.split('#').next())
                .map(str::to_owned),
        );
    });
    found
}

/// The other files that a schema refers to.
fn referenced(path: &str, text: &str) -> Result<Vec<String>, ContentError> {
    let mut schema = parse(path, text)?;
    let [mut names, ids] = ["$ref", "$id"].map(|keyword| values_of(&mut schema, keyword));
    let is_own = |name: &String| {
        ids.contains(name) || (!name.starts_with("../") && ids.iter().any(|id| leads_to(name, id)))
    };
    names.retain(|name| !name.is_empty() && !name.contains("://json-schema.org/") && !is_own(name));
    names.sort();
    names.dedup();
    Ok(names)
}

impl Validator {
    pub(super) fn load(
        spec: &SchemaSpec,
        files: &PlanFiles,
    ) -> Result<(Self, Vec<SchemaFile>), ContentError> {
        let files = imports::read(spec, files, &LANGUAGE)?;
        let schemas = files
            .iter()
            .map(|file| Ok((file.name.clone(), parse(&file.path, &file.text)?)));
        let mut schemas = schemas.collect::<Result<Vec<_>, ContentError>>()?;
        let can_rename = !files
            .iter()
            .any(|file| file.text.contains("/patternProperties/"));
        for (_, schema) in &mut schemas {
            for_each_schema(schema, &mut |keywords| {
                pattern::prepare(keywords, can_rename);
            });
        }
        let main_schema = schemas[schemas.len() - 1].1.clone();
        let mut options =
            pattern::with_keyword(jsonschema::options()).with_retriever(Imported(schemas));
        if main_schema["$schema"].is_null() {
            // Confluent's default.
            options = options.with_draft(jsonschema::Draft::Draft7);
        }
        let validator = options.build(&main_schema).map_err(|error| {
            ContentError::new(
                &spec.schema_file,
                format!("invalid JSON Schema at #{}: {error}", error.instance_path),
                HINT,
            )
        })?;
        Ok((Self(validator), files))
    }

    pub(super) fn check(&self, json: &[u8]) -> Result<(), String> {
        let value = serde_json::from_slice(json)
            .map_err(|error| format!("invalid JSON: {}", json_problem(&error)))?;
        self.0.validate(&value).map_err(|error| {
            let field = error.instance_path.as_str();
            format!(
                "{} does not match the JSON Schema: {}",
                if field.is_empty() {
                    "the record"
                } else {
                    field
                },
                error.masked()
            )
        })
    }
}
