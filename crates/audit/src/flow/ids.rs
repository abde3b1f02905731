//! Extracts IDs from records and from a command's output lines. No I/O.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hasher};

use rustc_hash::FxHashSet;
use serde_json::Value;

use chaos_common::ids::TopicPartition;
use chaos_common::masking::names::has_secret_ending;
use chaos_common::masking::{MASK, Masked, Masker};
use chaos_kafka::wire::log::RecordEntry;
use chaos_load::content::{FRAMING_BYTES, Written};
use chaos_load::id::{ID_HEADER, RecordId};
use chaos_load::payload;
use chaos_model::IdSource;

const TEXT_CHARS_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Id {
    Generated(RecordId),
    /// The hash of its text.
    Named(u64),
}

pub(super) fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// A client can copy the ID header from the record that it was processing to the output of another.
/// So that header counts only in a record without any other ID.
pub fn generated_ids(seed: u64, entry: &RecordEntry<'_>, found: &mut dyn FnMut(RecordId)) {
    let headers = || {
        entry
            .headers
            .iter()
            .map(|(name, value)| (name == ID_HEADER.as_bytes(), value.unwrap_or_default()))
    };
    let others = headers().filter_map(|(is_id_header, value)| (!is_id_header).then_some(value));
    let mut count = 0;
    for part in [entry.value(), entry.record.key.unwrap_or_default()]
        .into_iter()
        .chain(others)
    {
        count += RecordId::all_in(part).map(&mut *found).count();
    }
    if count == 0 {
        let of_header = headers()
            .find(|(is_id_header, _)| *is_id_header)
            .and_then(|(_, value)| RecordId::all_in(value).next());
        if let Some(item) = of_header.or_else(|| RecordId::of(payload::parse(entry.value())?, seed))
        {
            found(item);
        }
    }
}

/// The ID that `chaos` gave an input. A replayed value can hold the IDs of an earlier run, so here
/// the header comes first.
pub fn generated_id(seed: u64, entry: &RecordEntry<'_>) -> Option<RecordId> {
    let mut id = entry
        .headers
        .get(ID_HEADER)
        .and_then(|header| RecordId::all_in(header).next());
    if id.is_none() {
        generated_ids(seed, entry, &mut |found| _ = id.get_or_insert(found));
    }
    id
}

/// A number and the same number in quotes are one ID.
fn pointed<'a>(pointer: &str, json: &[u8]) -> Option<Cow<'a, [u8]>> {
    // JSON with a schema follows Confluent's framing.
    let json = if json.starts_with(&[0]) {
        json.get(FRAMING_BYTES..)?
    } else {
        json
    };
    match serde_json::from_slice::<Value>(json)
        .ok()?
        .pointer_mut(pointer)?
        .take()
    {
        Value::Null => None,
        Value::String(text) => Some(text.into_bytes().into()),
        other => Some(other.to_string().into_bytes().into()),
    }
}

pub(super) fn named<'a>(
    source: &IdSource,
    partition: &TopicPartition,
    entry: &RecordEntry<'a>,
) -> Option<Cow<'a, [u8]>> {
    match source {
        IdSource::Generated => None,
        IdSource::Key => entry.record.key.map(Cow::from),
        IdSource::Value => entry.record.value.map(Cow::from),
        IdSource::Header(name) => entry.headers.get(name).map(Cow::from),
        IdSource::Pointer(pointer) => pointed(pointer, entry.value()),
        IdSource::Offset => Some(
            format!("{}/{}", partition.partition, entry.record.offset)
                .into_bytes()
                .into(),
        ),
    }
}

/// Whether [`input_id`] would find an ID in a record that has not been sent yet.
pub fn has_id(source: &IdSource, record: &Written<'_>) -> bool {
    let headers = record.headers;
    let value = record.value.unwrap_or_default();
    match source {
        IdSource::Generated => {
            let mut parts = headers
                .iter()
                .filter_map(|(_, value)| value)
                .chain(record.key)
                .chain([value]);
            parts.any(|part| RecordId::all_in(part).next().is_some())
                || payload::parse(value).is_some()
        }
        IdSource::Key => record.key.is_some(),
        IdSource::Value | IdSource::Offset => true,
        IdSource::Header(name) => headers.get(name).is_some(),
        IdSource::Pointer(pointer) => pointed(pointer, value).is_some(),
    }
}

pub(super) fn input_id(
    source: &IdSource,
    seed: u64,
    partition: &TopicPartition,
    entry: &RecordEntry<'_>,
) -> Option<Id> {
    match source {
        IdSource::Generated => generated_id(seed, entry).map(Id::Generated),
        _ => Some(Id::Named(hash(&named(source, partition, entry)?))),
    }
}

pub(super) fn find_output_ids(
    source: &IdSource,
    seed: u64,
    partition: &TopicPartition,
    entry: &RecordEntry<'_>,
    found: &mut dyn FnMut(Id),
) {
    match source {
        IdSource::Generated => generated_ids(seed, entry, &mut |id| found(Id::Generated(id))),
        _ => {
            if let Some(item) = input_id(source, seed, partition, entry) {
                found(item);
            }
        }
    }
}

/// The whole line, unless the line is a JSON object and the source a pointer.
pub(super) fn named_in_line<'a>(source: &IdSource, line: &'a [u8]) -> Option<Cow<'a, [u8]>> {
    let line = line.trim_ascii();
    match source {
        IdSource::Pointer(pointer) if line.starts_with(b"{") => pointed(pointer, line),
        _ => Some(line.into()),
    }
}

pub(super) fn find_line_ids(source: &IdSource, line: &[u8], found: &mut dyn FnMut(Id)) {
    match source {
        IdSource::Generated => {
            for item in RecordId::all_in(line).map(Id::Generated) {
                found(item);
            }
        }
        _ => {
            if let Some(id) = named_in_line(source, line) {
                found(Id::Named(hash(&id)));
            }
        }
    }
}

/// The ID of an input that a command has printed.
pub(super) fn input_line_id(source: &IdSource, line: &[u8]) -> Option<Id> {
    let mut first = None;
    find_line_ids(source, line, &mut |id| _ = first.get_or_insert(id));
    first
}

/// Processes a line that a command printed before the run. Returns whether it has an ID that this
/// run can generate.
pub fn stale_ids(source: &IdSource, seed: u64, line: &[u8], named: &mut FxHashSet<u64>) -> bool {
    let mut is_stale = false;
    find_line_ids(source, line, &mut |id| match id {
        Id::Generated(id) => is_stale |= id.author.has_seed(seed),
        Id::Named(hash) => {
            named.insert(hash);
        }
    });
    is_stale
}

/// Turns IDs into the text that a result keeps. An ID can be the whole value of a record, so it is
/// masked before it is shortened.
#[derive(Debug)]
pub(super) struct IdPrinter {
    pub(super) seed: u64,
    pub(super) masker: Masker,
}

impl IdPrinter {
    pub(super) fn record(
        &self,
        source: &IdSource,
        partition: &TopicPartition,
        entry: &RecordEntry<'_>,
    ) -> Option<Masked> {
        if *source == IdSource::Generated {
            return generated_id(self.seed, entry).map(|id| Masked::new(&id.to_string()));
        }
        named(source, partition, entry).map(|id| self.named(source, &id))
    }

    pub(super) fn line(&self, source: &IdSource, line: &[u8]) -> Option<Masked> {
        if *source == IdSource::Generated {
            return RecordId::all_in(line)
                .next()
                .map(|id| Masked::new(&id.to_string()));
        }
        named_in_line(source, line).map(|id| self.named(source, &id))
    }

    fn named(&self, source: &IdSource, id: &[u8]) -> Masked {
        if let IdSource::Header(name) | IdSource::Pointer(name) = source
            && has_secret_ending(name)
        {
            return Masked::new(MASK);
        }
        let masked = self.masker.clone().mask(&String::from_utf8_lossy(id));
        let printable = |character: char| {
            if character.is_control() {
                char::REPLACEMENT_CHARACTER
            } else {
                character
            }
        };
        Masked::new(&String::from_iter(
            masked.chars().take(TEXT_CHARS_MAX).map(printable),
        ))
    }
}

#[test]
fn an_example_has_no_secret() {
    let printer = IdPrinter {
        seed: 0,
        masker: Masker::new(["handed-over"]),
    };
    let text = |source| {
        printer
            .line(
                &source,
                br#"{"user":"ann","password":"made-up","note":"handed-over"}"#,
            )
            .unwrap()
    };
    assert_eq!(
        text(IdSource::Value),
        r#"{"user":"ann","password":"********","note":"********"}"#
    );
    assert_eq!(
        [
            text(IdSource::Pointer("/user".into())),
            text(IdSource::Pointer("/password".into()))
        ],
        ["ann", MASK]
    );
}
