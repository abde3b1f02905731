//! Encodes JSON as a Protobuf message, after the indexes that locate the message in its file.

use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::encode_varint;
use prost_reflect::{
    Cardinality, DynamicMessage, FileDescriptor, MessageDescriptor, ReflectMessage, Value,
};
use protox::file::{File, FileResolver, GoogleFileResolver};
use serde::de::DeserializeSeed as _;

use super::imports::{self, Language, SchemaFile};
use super::json::without_comments;
use super::{ContentError, PlanFiles, json_problem};
use chaos_common::digits::joined;
use chaos_model::SchemaSpec;

const HINT: &str = "give a .proto file that protoc accepts";

const LANGUAGE: Language = Language {
    references: imported,
    declares: |_, _| false,
    is_built_in: |name| built_in(name).is_some(),
};

#[derive(Debug)]
pub(super) struct Encoder {
    message: MessageDescriptor,
    /// Encoded.
    indexes: Vec<u8>,
    has_required_fields: bool,
}

struct Resolver(Vec<SchemaFile>);

impl FileResolver for Resolver {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.iter().find(|file| file.name == name) {
            Some(file) => File::from_source(name, &file.text),
            None => built_in(name).map_or_else(
                || GoogleFileResolver::new().open_file(name),
                |text| File::from_source(name, &text),
            ),
        }
    }
}

/// The text of a file in `google/type` or `confluent`.
fn built_in(name: &str) -> Option<String> {
    let mut files = include_str!("registry_types.txt").split("\n== ").skip(1);
    let body = files.find_map(|file| file.strip_prefix(name)?.strip_prefix('\n'))?;
    Some(format!(
        "syntax = \"proto3\";\npackage {};\n{body}",
        name.rsplit_once('/')?.0.replace('/', ".")
    ))
}

/// The path of the first `required` field that a message, or one within it, lacks.
fn missing_field(message: &DynamicMessage) -> Option<String> {
    let descriptor = message.descriptor();
    let missing = descriptor
        .fields()
        .find(|field| field.cardinality() == Cardinality::Required && !message.has_field(field));
    let within = || {
        message
            .fields()
            .find_map(|(field, value)| Some(format!("{}.{}", field.name(), missing_within(value)?)))
    };
    missing.map(|field| field.name().to_owned()).or_else(within)
}

fn missing_within(value: &Value) -> Option<String> {
    match value {
        Value::Message(message) => missing_field(message),
        Value::List(items) => items.iter().find_map(missing_within),
        Value::Map(entries) => entries.values().find_map(missing_within),
        _ => None,
    }
}

/// Only the library's `Debug` has the place of an error: `NAME:LINE:COLUMN: PROBLEM`.
fn invalid(error: &protox::Error, path: &str) -> ContentError {
    let text = format!("{error:?}");
    let position = error
        .file()
        .and_then(|name| text.strip_prefix(name)?.split_once(": "))
        .map_or("", |(position, _)| position);
    ContentError::new(
        format!("{path}{position}"),
        format!("invalid Protobuf schema: {error}"),
        HINT,
    )
}

/// Google's well-known types are built in, as they are in a registry.
fn imported(path: &str, text: &str) -> Result<Vec<String>, ContentError> {
    let file = File::from_source(path, text).map_err(|error| {
        if without_comments(text).trim_start().starts_with("edition") {
            let hint = "use a copy with `syntax = \"proto3\"` and the same field numbers, and set \
                        `id` to the ID of the real schema";
            return ContentError::new(path, "Protobuf editions are not supported", hint);
        }
        invalid(&error, path)
    })?;
    let names = file.file_descriptor_proto().dependency.iter();
    Ok(names
        .filter(|name| GoogleFileResolver::new().open_file(name).is_err())
        .cloned()
        .collect())
}

/// Every message of the file, with its index at each level.
fn messages(file: &FileDescriptor) -> Vec<(MessageDescriptor, Vec<u64>)> {
    let mut all = Vec::from_iter(
        file.messages()
            .zip(0..)
            .map(|(message, index)| (message, vec![index])),
    );
    let mut next = 0;
    while let Some((parent, indexes)) = all.get(next).cloned() {
        // The indexes count the messages in the schema's text, which has none for the entries of a
        // map.
        let nested = parent
            .child_messages()
            .filter(|message| !message.is_map_entry());
        all.extend(
            nested
                .zip(0..)
                .map(|(message, index)| (message, [&indexes[..], &[index]].concat())),
        );
        next += 1;
    }
    all
}

impl Encoder {
    pub(super) fn load(
        spec: &SchemaSpec,
        name: Option<&str>,
        files: &PlanFiles,
    ) -> Result<(Self, Vec<SchemaFile>), ContentError> {
        let files = imports::read(spec, files, &LANGUAGE)?;
        let main_file = &files[files.len() - 1];
        let mut compiler = protox::Compiler::with_file_resolver(Resolver(files.clone()));
        compiler.open_file(&main_file.name).map_err(|error| {
            let file = files
                .iter()
                .find(|file| Some(file.name.as_str()) == error.file())
                .unwrap_or(main_file);
            invalid(&error, &file.path)
        })?;
        let all = compiler
            .descriptor_pool()
            .get_file_by_name(&main_file.name)
            .as_ref()
            .map(messages)
            .unwrap_or_default();
        let is_named = |message: &MessageDescriptor, name: &str| {
            format!(".{}", message.full_name()).ends_with(&format!(".{name}"))
        };
        let Some((message, path)) = all
            .iter()
            .find(|(message, _)| name.is_none_or(|name| is_named(message, name)))
        else {
            let known = joined(all.iter().map(|(message, _)| message.full_name()), ", ");
            let problem = name.map_or_else(
                || "it has no message".to_owned(),
                |name| format!("it has no message {name:?}, only: {known}"),
            );
            return Err(ContentError::new(
                &main_file.path,
                problem,
                "name the file that defines the records' message, and that `message`",
            ));
        };
        // A count and the indexes, as zigzag varints. The usual case of the first message is a
        // count of 0.
        let path: &[u64] = if *path == [0] { &[] } else { path };
        let mut indexes = Vec::new();
        for number in [path.len() as u64].iter().chain(path) {
            encode_varint(2 * number, &mut indexes);
        }
        let requires = |message: MessageDescriptor| {
            message
                .fields()
                .any(|field| field.cardinality() == Cardinality::Required)
        };
        let has_required_fields = message.parent_pool().all_messages().any(requires);
        Ok((
            Self {
                message: message.clone(),
                indexes,
                has_required_fields,
            },
            files,
        ))
    }

    pub(super) fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let message = DynamicMessage::deserialize(self.message.clone(), &mut deserializer)
            .map_err(|_| self.mismatch(json))?;
        deserializer
            .end()
            .map_err(|error| format!("invalid JSON: {}", json_problem(&error)))?;
        if let Some(field) = self
            .has_required_fields
            .then(|| missing_field(&message))
            .flatten()
        {
            return Err(format!(
                "the record does not match {}: the required field `{field}` is missing",
                self.message.full_name()
            ));
        }
        out.extend_from_slice(&self.indexes);
        message.encode(out).map_err(|error| error.to_string())
    }

    /// Reads the record again to find the field. The library's message can quote a value, so only a
    /// part of it is used.
    fn mismatch(&self, json: &[u8]) -> String {
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let mut track = serde_path_to_error::Track::new();
        let problem =
            match self
                .message
                .clone()
                .deserialize(serde_path_to_error::Deserializer::new(
                    &mut deserializer,
                    &mut track,
                )) {
                Err(error) if !error.is_data() => {
                    return format!("invalid JSON: {}", json_problem(&error));
                }
                other => other.err().as_ref().map(json_problem).unwrap_or_default(),
            };
        let problem = match problem.rsplit_once(", expected ") {
            Some((_, expected)) => format!("expected {expected}"),
            None if problem.starts_with("unrecognized field") => problem,
            None => "its value does not fit its type".to_owned(),
        };
        let field = track.path().to_string();
        format!(
            "{} does not match {}: {problem}",
            if field == "." { "the record" } else { &field },
            self.message.full_name()
        )
    }
}
