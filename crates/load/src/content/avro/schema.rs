//! Reads a schema and the files that it imports, and joins them into one schema.

use std::collections::{HashMap, HashSet};

use apache_avro::Schema;
use apache_avro::schema::{Name, ResolvedSchema};
use serde_json::Value as Json;

use crate::content::files::TEXT_BYTES_MAX;
use crate::content::json::without_comments;
use crate::content::scan::RECORD_BYTES_MAX;
use crate::content::{ContentError, PlanFiles, json_problem};
use chaos_model::SchemaSpec;

/// The attribute that holds a field's default. The library would expand every default, without a
/// limit, and rejects those of decimals.
pub(super) const DEFAULT: &str = "chaos-default";

/// The most levels of types within types.
const DEPTH_MAX: usize = 64;

const HINT: &str = "give an Avro schema, as in an .avsc file";

#[derive(Debug)]
pub(super) struct LinkedSchema {
    pub(super) text: String,
    pub(super) root: Schema,
    pub(super) names: HashMap<Name, Schema>,
    pub(super) has_decimals: bool,
}

impl LinkedSchema {
    pub(super) fn load(spec: &SchemaSpec, files: &PlanFiles) -> Result<Self, ContentError> {
        let path = &spec.schema_file;
        let (text, mut json) = read(path, files)?;
        let mut linker = Linker::default();
        let mut bytes = text.len();
        for import in spec.imports.iter().filter(|import| *import != path) {
            let (text, mut json) = read(import, files)?;
            bytes += text.len();
            if bytes as u64 > TEXT_BYTES_MAX {
                return Err(ContentError::new(
                    import,
                    "the schema files exceed the limit of 1 MiB in all",
                    "import only those in use",
                ));
            }
            linker.import(&mut json, "").map_err(|why| {
                ContentError::new(import, why, "import only one definition of each type")
            })?;
        }
        linker
            .link(&mut json, "", 0)
            .map_err(|why| ContentError::new(path, why, "use a smaller schema"))?;
        let text = if spec.imports.is_empty() {
            text
        } else {
            json.to_string()
        };
        hide_defaults(&mut json);
        let invalid = |error| match &linker.undefined {
            Some(name) => {
                let hint = "name the files that define its types, as in `imports = \
                            [\"address.avsc\"]` beside `schema`";
                ContentError::new(
                    path,
                    format!("the type `{}` is not defined", name.escape_debug()),
                    hint,
                )
            }
            None => ContentError::new(path, format!("invalid Avro schema: {error}"), HINT),
        };
        let root = Schema::parse(&json).map_err(invalid)?;
        let resolved = ResolvedSchema::try_from(&root).map_err(invalid)?;
        let names = resolved
            .get_names()
            .iter()
            .map(|(name, schema)| (name.clone(), (*schema).clone()))
            .collect();
        Ok(Self {
            text,
            root,
            names,
            has_decimals: linker.has_decimals,
        })
    }
}

/// Avro's Java parser accepts comments.
fn read(path: &str, files: &PlanFiles) -> Result<(String, Json), ContentError> {
    let text = without_comments(&files.text(path)?);
    let json = serde_json::from_str(&text).map_err(|error| {
        ContentError::new(
            format!("{path}:{}:{}", error.line(), error.column()),
            format!("invalid JSON: {}", json_problem(&error)),
            HINT,
        )
    })?;
    Ok((text, json))
}

/// The types directly within a type.
fn inner_types(json: &mut Json) -> Vec<&mut Json> {
    let mut inner = Vec::new();
    match json {
        Json::Array(variants) => inner.extend(variants),
        Json::Object(attributes) => {
            let kind = attributes
                .get("type")
                .and_then(Json::as_str)
                .unwrap_or_default()
                .to_owned();
            match kind.as_str() {
                "record" | "error" => {
                    let fields = attributes
                        .get_mut("fields")
                        .and_then(Json::as_array_mut)
                        .into_iter()
                        .flatten();
                    inner.extend(fields.filter_map(|field| field.get_mut("type")));
                }
                "array" => inner.extend(attributes.get_mut("items")),
                "map" => inner.extend(attributes.get_mut("values")),
                "enum" | "fixed" => {}
                _ => inner.extend(attributes.get_mut("type")),
            }
        }
        _ => {}
    }
    inner
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn namespace_of(full_name: &str) -> &str {
    full_name
        .rsplit_once('.')
        .map_or("", |(namespace, _)| namespace)
}

/// The full name of the type that `json` defines, if it defines one.
fn defined_name(json: &Json, enclosing: &str) -> Option<String> {
    let is_named = matches!(
        json["type"].as_str()?,
        "record" | "error" | "enum" | "fixed"
    );
    Some(full_name(
        json["name"].as_str().filter(|_| is_named)?,
        json["namespace"].as_str().unwrap_or(enclosing),
    ))
}

fn hide_defaults(json: &mut Json) {
    let fields = json
        .get_mut("fields")
        .and_then(Json::as_array_mut)
        .into_iter()
        .flatten();
    for field in fields.filter_map(Json::as_object_mut) {
        if let Some(default) = field.remove("default") {
            field.insert(DEFAULT.to_owned(), default);
        }
    }
    for item in inner_types(json) {
        hide_defaults(item);
    }
}

#[derive(Default)]
struct Linker {
    /// By full name. Each refers to other named types only by name.
    imported: HashMap<String, Json>,
    defined: HashSet<String>,
    /// The first name without a definition. The library decides whether that is an error, because
    /// it may be an alias.
    undefined: Option<String>,
    has_decimals: bool,
}

impl Linker {
    /// Moves every definition out of `json`, and leaves its name.
    fn import(&mut self, json: &mut Json, enclosing: &str) -> Result<(), String> {
        let name = defined_name(json, enclosing);
        let namespace = name.as_deref().map_or(enclosing, namespace_of);
        for inner in inner_types(json) {
            self.import(inner, namespace)?;
        }
        let Some(name) = &name else { return Ok(()) };
        json["namespace"] = namespace.into();
        let definition = std::mem::replace(json, name.as_str().into());
        match self.imported.insert(name.clone(), definition) {
            Some(other) if other != self.imported[name] => {
                Err(format!("it defines `{}` differently", name.escape_debug()))
            }
            _ => Ok(()),
        }
    }

    /// Replaces the first use of each imported type with its definition.
    fn link(&mut self, json: &mut Json, enclosing: &str, depth: usize) -> Result<(), String> {
        const PRIMITIVES: [&str; 8] = [
            "null", "boolean", "int", "long", "float", "double", "bytes", "string",
        ];
        if depth > DEPTH_MAX {
            return Err(format!(
                "its types are nested more than {DEPTH_MAX} levels deep"
            ));
        }
        let used = json
            .as_str()
            .filter(|name| !PRIMITIVES.contains(name))
            .map(|name| full_name(name, enclosing));
        if let Some(used) = used.filter(|name| !self.defined.contains(name)) {
            match self.imported.remove(&used) {
                Some(definition) => *json = definition,
                None => {
                    self.undefined.get_or_insert(used);
                }
            }
        }
        if json["type"] == "fixed" && json["size"].as_u64() > Some(RECORD_BYTES_MAX as u64) {
            return Err(format!(
                "a `fixed` has {} bytes, but a record may have only {} MiB",
                json["size"],
                RECORD_BYTES_MAX >> 20
            ));
        }
        self.has_decimals |= matches!(
            json["logicalType"].as_str(),
            Some("decimal" | "big-decimal")
        );
        let name = defined_name(json, enclosing);
        self.defined.extend(name.clone());
        let namespace = name.as_deref().map_or(enclosing, namespace_of);
        for inner in inner_types(json) {
            self.link(inner, namespace, depth + 1)?;
        }
        Ok(())
    }
}
