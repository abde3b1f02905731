//! Encodes JSON as a Protobuf message, after the indexes that locate the message in its file.

use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::encode_varint;
use prost_reflect::{DynamicMessage, FileDescriptor, MessageDescriptor};
use protox::file::{File, FileResolver, GoogleFileResolver};
use serde::de::DeserializeSeed as _;

use super::imports::{self, SchemaFile};
use super::{ContentError, PlanFiles, json_problem};
use crate::digits::joined;
use crate::model::SchemaSpec;

const HINT: &str = "give a .proto file that protoc accepts";

/// The parser calls itself for each level of braces.
const DEPTH_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Encoder {
    message: MessageDescriptor,
    /// Encoded.
    indexes: Vec<u8>,
}

struct Resolver(Vec<SchemaFile>);

impl FileResolver for Resolver {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.iter().find(|file| file.name == name) {
            Some(file) => File::from_source(name, &file.text),
            None => GoogleFileResolver::new().open_file(name),
        }
    }
}

/// Only the library's `Debug` has the place of an error: `NAME:LINE:COLUMN: PROBLEM`.
fn invalid(error: &protox::Error, path: &str) -> ContentError {
    let text = format!("{error:?}");
    let position = error.file().and_then(|name| text.strip_prefix(name)?.split_once(": ")).map_or("", |(position, _)| position);
    ContentError::new(format!("{path}{position}"), format!("invalid Protobuf schema: {error}"), HINT)
}

/// Google's well-known types are built in, as they are in a registry.
fn imported(path: &str, text: &str) -> Result<Vec<String>, ContentError> {
    let mut depths = text.bytes().scan(0_usize, |depth, byte| {
        *depth = (*depth + usize::from(byte == b'{')).saturating_sub(usize::from(byte == b'}'));
        Some(*depth)
    });
    if depths.any(|depth| depth > DEPTH_MAX) {
        return Err(ContentError::new(path, format!("the schema exceeds the limit of {DEPTH_MAX} levels"), "use a smaller schema"));
    }
    let file = File::from_source(path, text).map_err(|error| invalid(&error, path))?;
    let names = file.file_descriptor_proto().dependency.iter();
    Ok(names.filter(|name| GoogleFileResolver::new().open_file(name).is_err()).cloned().collect())
}

/// Every message of the file, with its index at each level.
fn messages(file: &FileDescriptor) -> Vec<(MessageDescriptor, Vec<u64>)> {
    let mut all = Vec::from_iter(file.messages().zip(0..).map(|(message, index)| (message, vec![index])));
    let mut next = 0;
    while let Some((parent, indexes)) = all.get(next).cloned() {
        // The indexes count the messages in the schema's text, which has none for the entries of a map.
        let nested = parent.child_messages().filter(|message| !message.is_map_entry());
        all.extend(nested.zip(0..).map(|(message, index)| (message, [&indexes[..], &[index]].concat())));
        next += 1;
    }
    all
}

impl Encoder {
    pub(super) fn load(spec: &SchemaSpec, name: Option<&str>, files: &PlanFiles) -> Result<(Self, Vec<SchemaFile>), ContentError> {
        let files = imports::read(spec, files, &imported)?;
        let own = &files[files.len() - 1];
        let mut compiler = protox::Compiler::with_file_resolver(Resolver(files.clone()));
        compiler.open_file(&own.name).map_err(|error| {
            let file = files.iter().find(|file| Some(file.name.as_str()) == error.file()).unwrap_or(own);
            invalid(&error, &file.path)
        })?;
        let all = compiler.descriptor_pool().get_file_by_name(&own.name).as_ref().map(messages).unwrap_or_default();
        let is_named = |message: &MessageDescriptor, name: &str| format!(".{}", message.full_name()).ends_with(&format!(".{name}"));
        let Some((message, path)) = all.iter().find(|(message, _)| name.is_none_or(|name| is_named(message, name))) else {
            let known = joined(all.iter().map(|(message, _)| message.full_name()), ", ");
            let problem = name.map_or_else(|| "it has no message".to_owned(), |name| format!("it has no message {name:?}, only: {known}"));
            return Err(ContentError::new(&own.path, problem, "name the file that defines the records' message, and that `message`"));
        };
        // A count and the indexes, as zigzag varints. The usual case of the first message is a count of 0.
        let path: &[u64] = if *path == [0] { &[] } else { path };
        let mut indexes = Vec::new();
        [path.len() as u64].iter().chain(path).for_each(|number| encode_varint(2 * number, &mut indexes));
        Ok((Self { message: message.clone(), indexes }, files))
    }

    pub(super) fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let message = DynamicMessage::deserialize(self.message.clone(), &mut deserializer).map_err(|_| self.mismatch(json))?;
        deserializer.end().map_err(|error| format!("invalid JSON: {}", json_problem(&error)))?;
        out.extend_from_slice(&self.indexes);
        message.encode(out).map_err(|error| error.to_string())
    }

    /// Reads the record again to find the field. The library's message can quote a value, so only a part of it is used.
    fn mismatch(&self, json: &[u8]) -> String {
        let (mut deserializer, mut track) = (serde_json::Deserializer::from_slice(json), serde_path_to_error::Track::new());
        let problem = match self.message.clone().deserialize(serde_path_to_error::Deserializer::new(&mut deserializer, &mut track)) {
            Err(error) if !error.is_data() => return format!("invalid JSON: {}", json_problem(&error)),
            other => other.err().as_ref().map(json_problem).unwrap_or_default(),
        };
        let problem = match problem.rsplit_once(", expected ") {
            Some((_, expected)) => format!("expected {expected}"),
            None if problem.starts_with("unrecognized field") => problem,
            None => "its value does not fit its type".to_owned(),
        };
        let field = track.path().to_string();
        format!("{} does not match {}: {problem}", if field == "." { "the record" } else { &field }, self.message.full_name())
    }
}
