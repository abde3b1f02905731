//! Encodes JSON as Avro in Confluent's framing: a zero byte, the schema ID, and the datum.
//!
//! The library's own resolution drops unknown fields and does not say where a value fails, so the structure is converted here.

use std::collections::HashMap;

use apache_avro::schema::{DecimalSchema, Name, RecordSchema, ResolvedSchema, SchemaKind};
use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;
use apache_avro::{Decimal, Schema};
use serde_json::Value as Json;

use super::{ContentError, json_problem};

pub(super) const HINT: &str = "make the record match the schema; dates and timestamps are numbers";

#[derive(Debug)]
pub(super) struct Encoder {
    text: String,
    schema: Schema,
    names: HashMap<Name, Schema>,
}

/// Where a value violates the schema, as a JSON pointer, and why. It never quotes the value.
struct Mismatch {
    pointer: String,
    why: String,
}

impl Mismatch {
    fn new(why: impl std::fmt::Display) -> Self {
        Self { pointer: String::new(), why: why.to_string() }
    }

    fn within(self, name: impl std::fmt::Display) -> Self {
        Self { pointer: format!("/{name}{}", self.pointer), ..self }
    }
}

impl Encoder {
    pub(super) fn new(path: &str, text: &str) -> Result<Self, ContentError> {
        let hint = "give one complete Avro schema, as in an .avsc file";
        let json: Json = serde_json::from_str(text).map_err(|error| {
            ContentError::new(
                format!("{path}:{}:{}", error.line(), error.column()),
                format!("invalid JSON: {}", json_problem(&error)),
                hint,
            )
        })?;
        let invalid = |error| ContentError::new(path, format!("invalid Avro schema: {error}"), hint);
        let schema = Schema::parse(&json).map_err(invalid)?;
        let resolved = ResolvedSchema::try_from(&schema).map_err(invalid)?;
        let names = resolved.get_names().iter().map(|(name, schema)| (name.clone(), (*schema).clone())).collect();
        Ok(Self { text: text.to_owned(), schema, names })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Replaces the content of `out`.
    pub(super) fn encode(&self, json: &[u8], id: u32, out: &mut Vec<u8>) -> Result<(), String> {
        let json = serde_json::from_slice(json).map_err(|error| format!("invalid JSON: {}", json_problem(&error)))?;
        let value = self.convert(&self.schema, &json).map_err(|Mismatch { pointer, why }| {
            format!("{} does not match the Avro schema: {why}", if pointer.is_empty() { "the record" } else { &pointer })
        })?;
        out.clear();
        out.push(0);
        out.extend(id.to_be_bytes());
        let writer = GenericDatumWriter::builder(&self.schema).validate(false).build();
        let written = writer.and_then(|writer| writer.write_value_ref(out, &value));
        written.map(drop).map_err(|_| "the record cannot be encoded with the Avro schema".to_owned())
    }

    fn convert(&self, schema: &Schema, json: &Json) -> Result<Value, Mismatch> {
        let expected = || Mismatch::new(format!("expected {}", format!("{:?}", SchemaKind::from(schema)).to_lowercase()));
        match (schema, json) {
            (Schema::Ref { name }, _) => self.convert(self.names.get(name).ok_or_else(expected)?, json),
            (Schema::Record(record), Json::Object(fields)) => self.record(record, fields),
            (Schema::Array(array), Json::Array(items)) => {
                let item = |(at, item)| self.convert(&array.items, item).map_err(|mismatch| mismatch.within(at));
                items.iter().enumerate().map(item).collect::<Result<_, _>>().map(Value::Array)
            }
            (Schema::Map(map), Json::Object(entries)) => {
                let entry = |(key, value): (&String, _)| Ok((key.clone(), self.convert(&map.types, value)?));
                entries.iter().map(entry).collect::<Result<_, _>>().map(Value::Map)
            }
            (Schema::Union(union), _) => self.variant(union.variants(), json),
            (Schema::Enum(schema), Json::String(symbol)) => match schema.symbols.iter().position(|known| known == symbol) {
                Some(index) => Ok(Value::Enum(index as u32, symbol.clone())),
                None => Err(Mismatch::new(format!("expected one of {}", schema.symbols.join(", ")))),
            },
            (Schema::Decimal(schema), _) => decimal(schema, json).ok_or_else(|| {
                Mismatch::new(format!("expected a decimal with at most {} digits, {} after the point", schema.precision, schema.scale))
            }),
            (Schema::Record(_) | Schema::Array(_) | Schema::Map(_) | Schema::Enum(_), _) => Err(expected()),
            (Schema::Fixed(fixed), Json::String(text)) if text.len() != fixed.size => Err(expected()),
            _ => Value::try_from(json.clone()).and_then(|value| value.resolve(schema)).map_err(|_| expected()),
        }
    }

    fn record(&self, schema: &RecordSchema, given: &serde_json::Map<String, Json>) -> Result<Value, Mismatch> {
        if let Some(unknown) = given.keys().find(|name| !schema.lookup.contains_key(*name)) {
            return Err(Mismatch::new("the schema has no such field").within(unknown));
        }
        let mut fields = Vec::with_capacity(schema.fields.len());
        for field in &schema.fields {
            let json = given.get(&field.name).or(field.default.as_ref()).ok_or_else(|| Mismatch::new("it is missing, and has no default"));
            let value = json.and_then(|json| self.convert(&field.schema, json)).map_err(|mismatch| mismatch.within(&field.name))?;
            fields.push((field.name.clone(), value));
        }
        Ok(Value::Record(fields))
    }

    /// The first variant that fits. Avro's own JSON encoding wraps the value in an object with the name of its type.
    fn variant(&self, variants: &[Schema], json: &Json) -> Result<Value, Mismatch> {
        let mut deepest = Mismatch::new("it fits no type of the union");
        let wrapped = json.as_object().filter(|object| object.len() == 1).and_then(|object| object.iter().next());
        let is_named = |schema: &Schema, name: &str| match schema.name() {
            Some(own) => own.fullname(None) == name,
            None => format!("{:?}", SchemaKind::from(schema)).eq_ignore_ascii_case(name),
        };
        let named = wrapped.and_then(|(name, inner)| Some((variants.iter().position(|schema| is_named(schema, name))?, inner)));
        for (index, json) in named.into_iter().chain((0..variants.len()).map(|index| (index, json))) {
            match self.convert(&variants[index], json) {
                Ok(value) => return Ok(Value::Union(index as u32, Box::new(value))),
                Err(mismatch) if mismatch.pointer.len() > deepest.pointer.len() => deepest = mismatch,
                Err(_) => {}
            }
        }
        Err(deepest)
    }
}

/// Converts a JSON number or a numeric string.
fn decimal(schema: &DecimalSchema, json: &Json) -> Option<Value> {
    let text = json.as_str().map_or_else(|| json.to_string(), str::to_owned);
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let fraction = Some(fraction.trim_end_matches('0')).filter(|fraction| fraction.len() <= schema.scale)?;
    let unscaled: i128 = format!("{whole}{fraction:0<scale$}", scale = schema.scale).parse().ok().filter(|_| !whole.is_empty())?;
    let sign_bits = if unscaled < 0 { unscaled.leading_ones() } else { unscaled.leading_zeros() };
    let bytes = &unscaled.to_be_bytes()[(sign_bits as usize - 1) / 8..];
    (unscaled.unsigned_abs().to_string().len() <= schema.precision).then(|| Value::Decimal(Decimal::from(bytes)))
}
