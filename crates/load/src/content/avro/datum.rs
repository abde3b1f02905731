//! Writes a JSON value in Avro's binary encoding. A value that its type cannot hold exactly is an
//! error.

use std::borrow::Cow;

use apache_avro::Schema;
use apache_avro::schema::{InnerDecimalSchema, RecordSchema, SchemaKind, UuidSchema};
use serde_json::{Map, Value as Json};

use super::number::{self, DIGITS_MAX, Decimal};
use super::schema::{DEFAULT, LinkedSchema};
use crate::content::scan::RECORD_BYTES_MAX;
use chaos_common::varint;

/// The values that defaults and the attempts at the types of unions may add to a record, beyond a
/// share for each byte of its JSON.
const VALUES_MAX: usize = 100_000;
const VALUES_PER_BYTE: usize = 8;

/// Only a default that contains itself gets this deep, because JSON has at most 128 levels.
const DEPTH_MAX: usize = 400;

/// Where a value violates the schema, as a JSON pointer, and why. It never quotes the value.
struct Mismatch {
    pointer: String,
    why: Cow<'static, str>,
}

impl Mismatch {
    fn new(why: impl Into<Cow<'static, str>>) -> Self {
        Self {
            pointer: String::new(),
            why: why.into(),
        }
    }

    fn within(self, name: impl std::fmt::Display) -> Self {
        Self {
            pointer: format!("/{name}{}", self.pointer),
            ..self
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Place {
    depth: usize,
    /// The value comes from the schema.
    is_default: bool,
    /// The value is tried against a type of a union that it does not name.
    is_attempt: bool,
}

pub(super) struct DatumWriter<'a> {
    schema: &'a LinkedSchema,
    /// Each number of the record is an index into these.
    numbers: &'a [&'a str],
    decimal_strings_are_bytes: bool,
    out: &'a mut Vec<u8>,
    values_left: usize,
    /// Once a limit is exceeded, everything fails.
    exceeded: Option<String>,
    pub(super) has_decimal_bytes: bool,
}

impl<'a> DatumWriter<'a> {
    pub(super) fn new(
        schema: &'a LinkedSchema,
        numbers: &'a [&'a str],
        json_bytes: usize,
        decimal_strings_are_bytes: bool,
        out: &'a mut Vec<u8>,
    ) -> Self {
        let values_left = VALUES_MAX + VALUES_PER_BYTE * json_bytes;
        Self {
            schema,
            numbers,
            decimal_strings_are_bytes,
            out,
            values_left,
            exceeded: None,
            has_decimal_bytes: false,
        }
    }

    pub(super) fn write_record(&mut self, json: &Json) -> Result<(), String> {
        let written = self
            .write(&self.schema.root, json, Place::default())
            .and_then(|()| self.check_limits(Place::default()));
        written.map_err(|Mismatch { pointer, why }| {
            let what = if pointer.is_empty() {
                "the record"
            } else {
                &pointer
            };
            self.exceeded
                .take()
                .unwrap_or_else(|| format!("{what} does not match the Avro schema: {why}"))
        })
    }

    fn check_limits(&mut self, place: Place) -> Result<(), Mismatch> {
        if self.values_left == 0 || place.depth > DEPTH_MAX {
            self.exceeded.get_or_insert_with(|| {
                format!(
                    "the schema's defaults and unions expand the record by over {VALUES_MAX} \
                     values"
                )
            });
        } else if self.out.len() > RECORD_BYTES_MAX {
            self.exceeded.get_or_insert_with(|| {
                format!(
                    "the record exceeds the limit of {} MiB in Avro",
                    RECORD_BYTES_MAX >> 20
                )
            });
        }
        if self.exceeded.is_some() {
            Err(Mismatch::new(""))
        } else {
            Ok(())
        }
    }

    fn write(&mut self, schema: &'a Schema, json: &Json, place: Place) -> Result<(), Mismatch> {
        self.check_limits(place)?;
        // A long string is as much work as many values.
        self.values_left = self
            .values_left
            .saturating_sub(1 + json.as_str().map_or(0, str::len) / 1_024);
        let inner = Place {
            depth: place.depth + 1,
            ..place
        };
        match (self.resolved(schema), json) {
            (Schema::Record(record), Json::Object(fields)) => self.record(record, fields, inner),
            (Schema::Array(array), Json::Array(items)) => {
                self.block(items.iter().enumerate(), |writer, (index, item)| {
                    writer
                        .write(&array.items, item, inner)
                        .map_err(|mismatch| mismatch.within(index))
                })
            }
            (Schema::Map(map), Json::Object(entries)) => {
                self.block(entries.iter(), |writer, (key, value)| {
                    put_bytes(writer.out, key.as_bytes());
                    writer.write(&map.types, value, inner)
                })
            }
            (Schema::Union(union), _) => self.variant(union.variants(), json, inner),
            (schema, _) => self
                .scalar(schema, json, place)
                .ok_or_else(|| expected(schema)),
        }
    }

    fn resolved(&self, schema: &'a Schema) -> &'a Schema {
        if let Schema::Ref { name } = schema {
            self.schema.names.get(name).unwrap_or(schema)
        } else {
            schema
        }
    }

    fn block<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result<(), Mismatch>,
    ) -> Result<(), Mismatch> {
        if items.len() > 0 {
            put_long(self.out, items.len() as i64);
        }
        for item in items {
            write(self, item)?;
        }
        put_long(self.out, 0);
        Ok(())
    }

    fn record(
        &mut self,
        schema: &'a RecordSchema,
        given: &Map<String, Json>,
        place: Place,
    ) -> Result<(), Mismatch> {
        let is_field = |name: &String| {
            schema
                .lookup
                .get(name)
                .is_some_and(|index| schema.fields[*index].name == *name)
        };
        if let Some(unknown) = given.keys().find(|name| !is_field(name)) {
            return Err(Mismatch::new("the schema has no such field").within(unknown));
        }
        for field in &schema.fields {
            let written = match (given.get(&field.name), field.custom_attributes.get(DEFAULT)) {
                (Some(value), _) => self.write(&field.schema, value, place),
                (None, Some(default)) => self.write(
                    &field.schema,
                    default,
                    Place {
                        is_default: true,
                        ..place
                    },
                ),
                (None, None) => Err(Mismatch::new("it is missing, and has no default")),
            };
            written.map_err(|mismatch| mismatch.within(&field.name))?;
        }
        Ok(())
    }

    /// The first variant that fits. Avro's own JSON encoding wraps the value in an object with the
    /// name of its type.
    fn variant(
        &mut self,
        variants: &'a [Schema],
        json: &Json,
        place: Place,
    ) -> Result<(), Mismatch> {
        let wrapped = json
            .as_object()
            .filter(|object| object.len() == 1 && !place.is_default)
            .and_then(|object| object.iter().next());
        let named = wrapped.and_then(|(name, inner)| {
            let is_named = |schema: &Schema| {
                encoded_name(schema) == *name || kind(schema).eq_ignore_ascii_case(name)
            };
            let index = variants.iter().position(is_named)?;
            Some((index, inner, place, encoded_name(&variants[index]) == *name))
        });
        let attempts = (0..variants.len()).map(|index| {
            (
                index,
                json,
                Place {
                    is_attempt: true,
                    ..place
                },
                false,
            )
        });
        let start = self.out.len();
        let mut deepest = Mismatch::new("it fits no type of the union");
        for (index, json, place, is_encoded) in named.into_iter().chain(attempts) {
            put_long(self.out, index as i64);
            let are_bytes = self.decimal_strings_are_bytes;
            self.decimal_strings_are_bytes |= is_encoded && json.is_string();
            let written = self.write(&variants[index], json, place);
            self.decimal_strings_are_bytes = are_bytes;
            match written {
                Ok(()) => return Ok(()),
                Err(mismatch) if mismatch.pointer.len() > deepest.pointer.len() => {
                    deepest = mismatch;
                }
                Err(_) => {}
            }
            self.out.truncate(start);
        }
        Err(deepest)
    }

    fn number(&self, json: &Json, place: Place) -> Option<Cow<'a, str>> {
        let number = json.as_number()?;
        if place.is_default {
            Some(number.to_string().into())
        } else {
            Some(Cow::from(*self.numbers.get(number.as_u64()? as usize)?))
        }
    }

    fn scalar(&mut self, schema: &Schema, json: &Json, place: Place) -> Option<()> {
        let number = self.number(json, place);
        let special = json
            .as_str()
            .filter(|text| ["NaN", "Infinity", "-Infinity", "INF", "-INF"].contains(text));
        match schema {
            Schema::Null => json.as_null()?,
            Schema::Boolean => self.out.push(json.as_bool()?.into()),
            Schema::Float => self.out.extend(
                special
                    .map_or_else(|| number::float(&number?), |text| text.parse().ok())?
                    .to_le_bytes(),
            ),
            Schema::Double => self.out.extend(
                special
                    .map_or_else(|| number::double(&number?), |text| text.parse().ok())?
                    .to_le_bytes(),
            ),
            Schema::String => put_bytes(self.out, json.as_str()?.as_bytes()),
            Schema::Enum(schema) => put_long(
                self.out,
                schema.symbols.iter().position(|symbol| json == symbol)? as i64,
            ),
            Schema::Uuid(UuidSchema::String) => {
                put_bytes(
                    self.out,
                    json.as_str()
                        .filter(|text| uuid::Uuid::try_parse(text).is_ok())?
                        .as_bytes(),
                );
            }
            _ => match encoded_type(schema) {
                Encoded::Int => put_long(self.out, number?.parse::<i32>().ok()?.into()),
                Encoded::Long => put_long(self.out, number?.parse().ok()?),
                Encoded::Bytes => {
                    let bytes = self.binary(schema, json, place, None)?;
                    put_bytes(self.out, &bytes);
                }
                Encoded::Fixed(size) => {
                    let bytes = self
                        .binary(schema, json, place, Some(size))
                        .filter(|bytes| bytes.len() == size)?;
                    self.values_left = self.values_left.saturating_sub(size / 1_024);
                    self.out.extend(bytes);
                }
                Encoded::Other => return None,
            },
        }
        Some(())
    }

    /// The content of a `bytes` or `fixed`. A string has one byte for each code point, unless it
    /// spells a decimal or a UUID.
    fn binary(
        &mut self,
        schema: &Schema,
        json: &Json,
        place: Place,
        size: Option<usize>,
    ) -> Option<Vec<u8>> {
        let is_decimal = matches!(schema, Schema::Decimal(_) | Schema::BigDecimal);
        let spelled = json
            .as_str()
            .filter(|_| !self.decimal_strings_are_bytes && !place.is_default)
            .map(Cow::from);
        if let Some(text) = self.number(json, place).or(spelled)
            && is_decimal
        {
            return decimal(schema, Decimal::parse(&text)?, size);
        }
        let bytes: Vec<u8> = match json {
            Json::Array(items) if !is_decimal => items
                .iter()
                .map(|item| self.number(item, place)?.parse().ok())
                .collect::<Option<_>>()?,
            _ => json
                .as_str()?
                .chars()
                .map(|character| u8::try_from(character).ok())
                .collect::<Option<_>>()?,
        };
        let is_evidence = is_decimal && !place.is_default && !place.is_attempt;
        self.has_decimal_bytes |=
            is_evidence && bytes.iter().any(|byte| !(b' '..=b'~').contains(byte));
        match schema {
            Schema::Uuid(_) if bytes.len() != 16 => Some(
                uuid::Uuid::try_parse_ascii(&bytes)
                    .ok()?
                    .as_bytes()
                    .to_vec(),
            ),
            _ => Some(bytes),
        }
    }
}

fn decimal(schema: &Schema, value: Decimal, size: Option<usize>) -> Option<Vec<u8>> {
    if let Schema::Decimal(schema) = schema {
        return value.rescaled(schema.scale, schema.precision)?.bytes(size);
    }
    // A big decimal has its own scale.
    let mut bytes = Vec::new();
    put_bytes(&mut bytes, &value.bytes(None)?);
    put_long(&mut bytes, i32::try_from(value.scale).ok()?.into());
    Some(bytes)
}

/// The type that a logical type annotates.
enum Encoded {
    Int,
    Long,
    Bytes,
    Fixed(usize),
    Other,
}

fn encoded_type(schema: &Schema) -> Encoded {
    match schema {
        Schema::Int | Schema::Date | Schema::TimeMillis => Encoded::Int,
        Schema::Long
        | Schema::TimeMicros
        | Schema::TimestampMillis
        | Schema::TimestampMicros
        | Schema::TimestampNanos => Encoded::Long,
        Schema::LocalTimestampMillis
        | Schema::LocalTimestampMicros
        | Schema::LocalTimestampNanos => Encoded::Long,
        Schema::Bytes | Schema::BigDecimal | Schema::Uuid(UuidSchema::Bytes) => Encoded::Bytes,
        Schema::Fixed(fixed) | Schema::Duration(fixed) | Schema::Uuid(UuidSchema::Fixed(fixed)) => {
            Encoded::Fixed(fixed.size)
        }
        Schema::Decimal(decimal) => match &decimal.inner {
            InnerDecimalSchema::Bytes => Encoded::Bytes,
            InnerDecimalSchema::Fixed(fixed) => Encoded::Fixed(fixed.size),
        },
        _ => Encoded::Other,
    }
}

fn kind(schema: &Schema) -> String {
    format!("{:?}", SchemaKind::from(schema)).to_lowercase()
}

/// The name of a union's type in Avro's JSON encoding.
fn encoded_name(schema: &Schema) -> String {
    match (schema.name(), encoded_type(schema)) {
        (Some(name), _) => name.fullname(None),
        (None, Encoded::Int) => "int".to_owned(),
        (None, Encoded::Long) => "long".to_owned(),
        (None, Encoded::Bytes) => "bytes".to_owned(),
        (None, _) if matches!(schema, Schema::Uuid(_)) => "string".to_owned(),
        (None, _) => kind(schema),
    }
}

fn expected(schema: &Schema) -> Mismatch {
    Mismatch::new(match schema {
        // Every nullable value fails this first.
        Schema::Null => return Mismatch::new("expected null"),
        Schema::Enum(schema) => format!(
            "expected one of {}",
            schema.symbols[..schema.symbols.len().min(20)].join(", ")
        ),
        Schema::Decimal(schema) => {
            format!(
                "expected a decimal with at most {} digits, {} after the point",
                schema.precision.min(DIGITS_MAX),
                schema.scale
            )
        }
        Schema::Float | Schema::Double => format!(
            "expected a number that a {} holds without rounding",
            kind(schema)
        ),
        Schema::Bytes => {
            "expected bytes, as a string of the characters \\u0000 to \\u00ff".to_owned()
        }
        Schema::Fixed(fixed) => format!(
            "expected {} bytes, as a string of the characters \\u0000 to \\u00ff",
            fixed.size
        ),
        _ => format!("expected {}", kind(schema)),
    })
}

fn put_long(out: &mut Vec<u8>, value: i64) {
    varint::encode(((value << 1) ^ (value >> 63)).cast_unsigned(), |byte| {
        out.push(byte);
    });
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_long(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}
