//! Checks JSON values against a JSON Schema.

use std::panic::AssertUnwindSafe;

use jsonschema::{Retrieve, Uri};
use serde_json::Value;

use super::imports::{self, SchemaFile};
use super::{ContentError, PlanFiles, json_problem};
use crate::model::SchemaSpec;

const HINT: &str = "give a JSON Schema of draft 4 to 2020-12";

/// The values of these keywords are data, in which `$ref` has no meaning.
const DATA_KEYWORDS: [&str; 4] = ["const", "default", "enum", "examples"];

/// A released type that is unwind safe holds this one. A check does not change the schema.
#[derive(Debug)]
pub(super) struct Validator(AssertUnwindSafe<jsonschema::Validator>);

/// The schemas that have been read, by their names.
struct Imported(Vec<(String, Value)>);

impl Retrieve for Imported {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let ending = |name: &str| name.trim_start_matches("../").trim_start_matches("./").to_owned();
        let matching = self.0.iter().filter(|(name, _)| uri.as_str().ends_with(&ending(name)));
        matching.max_by_key(|(name, _)| ending(name).len()).map(|(_, schema)| schema.clone()).ok_or_else(|| "list it in `imports`".into())
    }
}

fn parse(path: &str, text: &str) -> Result<Value, ContentError> {
    let invalid = |error: serde_json::Error| {
        ContentError::new(format!("{path}:{}:{}", error.line(), error.column()), format!("invalid JSON: {}", json_problem(&error)), HINT)
    };
    serde_json::from_str(text).map_err(invalid)
}

/// Adds the values of a keyword, at any depth and without their fragments.
fn collect(schema: &Value, keyword: &str, found: &mut Vec<String>) {
    found.extend(schema[keyword].as_str().and_then(|value| value.split('#').next()).map(str::to_owned));
    for (name, inner) in schema.as_object().into_iter().flatten().filter(|(name, _)| !DATA_KEYWORDS.contains(&name.as_str())) {
        // A property can have the name of a keyword.
        match inner.as_object().filter(|_| name == "properties") {
            Some(properties) => properties.values().for_each(|property| collect(property, keyword, found)),
            None => collect(inner, keyword, found),
        }
    }
    schema.as_array().into_iter().flatten().for_each(|item| collect(item, keyword, found));
}

/// The other files that a schema refers to.
fn referenced(path: &str, text: &str) -> Result<Vec<String>, ContentError> {
    let (schema, mut names, mut own) = (parse(path, text)?, Vec::new(), Vec::new());
    collect(&schema, "$ref", &mut names);
    collect(&schema, "$id", &mut own);
    names.retain(|name| !name.is_empty() && !name.contains("://json-schema.org/") && !own.contains(name));
    names.sort();
    names.dedup();
    Ok(names)
}

impl Validator {
    pub(super) fn load(spec: &SchemaSpec, files: &PlanFiles) -> Result<(Self, Vec<SchemaFile>), ContentError> {
        let files = imports::read(spec, files, &referenced)?;
        let schemas = files.iter().map(|file| Ok((file.name.clone(), parse(&file.path, &file.text)?)));
        let schemas = schemas.collect::<Result<Vec<_>, ContentError>>()?;
        let own = schemas[schemas.len() - 1].1.clone();
        let mut options = jsonschema::options().with_retriever(Imported(schemas));
        if own["$schema"].is_null() {
            // Confluent's default.
            options = options.with_draft(jsonschema::Draft::Draft7);
        }
        let validator = options.build(&own).map_err(|error| {
            ContentError::new(&spec.schema_file, format!("invalid JSON Schema at #{}: {error}", error.instance_path), HINT)
        })?;
        Ok((Self(AssertUnwindSafe(validator)), files))
    }

    pub(super) fn check(&self, json: &[u8]) -> Result<(), String> {
        let value = serde_json::from_slice(json).map_err(|error| format!("invalid JSON: {}", json_problem(&error)))?;
        self.0.validate(&value).map_err(|error| {
            let field = error.instance_path.as_str();
            format!("{} does not match the JSON Schema: {}", if field.is_empty() { "the record" } else { field }, error.masked())
        })
    }
}
