//! Reads a line whose level and message are named fields: JSON, or `name=value` pairs (logfmt).

use serde_json::{Map, Value};

use super::level::Level;

/// Where common formats have the level, the message and an error. Monolog has both of the first
/// two.
const LEVEL_FIELDS: [&str; 11] = [
    "/level_name",
    "/level",
    "/severity",
    "/log.level",
    "/log/level",
    "/levelname",
    "/@l",
    "/@level",
    "/Level",
    "/LogLevel",
    "/record/level/name",
];
const MESSAGE_FIELDS: [&str; 10] = [
    "/message",
    "/msg",
    "/fields/message",
    "/record/message",
    "/event",
    "/@m",
    "/@mt",
    "/@message",
    "/Message",
    "/MessageTemplate",
];
const ERROR_FIELDS: [&str; 10] = [
    "/error",
    "/err",
    "/error/message",
    "/err/message",
    "/error.message",
    "/exception",
    "/@x",
    "/stack",
    "/stack_trace",
    "/error.stack_trace",
];

/// Every line of a logger has these, so they cannot stand in for its message.
const ROUTINE_FIELDS: [&str; 7] = [
    "time",
    "ts",
    "timestamp",
    "@timestamp",
    "pid",
    "hostname",
    "v",
];

/// Always an object.
pub(super) struct Fields(Value);

impl Fields {
    /// The end of the line can be missing.
    pub(super) fn parse(line: &str) -> Option<Self> {
        if line.starts_with('{') {
            return serde_json::from_str(line)
                .ok()
                .map(Self)
                .or_else(|| Self::from_fragment(line));
        }
        Self::from_pairs(line)
    }

    /// The known fields in a piece of JSON. It can have been cut anywhere, and masking a number
    /// makes it invalid.
    pub(super) fn from_fragment(text: &str) -> Option<Self> {
        let mut fields = Map::new();
        for path in LEVEL_FIELDS
            .iter()
            .chain(&MESSAGE_FIELDS)
            .chain(&ERROR_FIELDS)
        {
            let name = &path[1..];
            if let Some((_, rest)) = text.split_once(&format!("\"{name}\":"))
                && let Some((value, _)) = json_value(rest)
            {
                fields.insert(name.to_owned(), value);
            }
        }
        (!fields.is_empty()).then_some(Self(fields.into()))
    }

    /// Other lines begin with pairs too, so it must have a level.
    fn from_pairs(line: &str) -> Option<Self> {
        let mut fields = Map::new();
        let mut rest = line;
        while let Some((name, after)) = rest
            .split_once('=')
            .filter(|(name, _)| !name.contains(char::is_whitespace))
        {
            let (value, after) = pair_value(after);
            fields.entry(name).or_insert(value);
            rest = after.trim_start();
        }
        let fields = Self(fields.into());
        // Plain text after the pairs would be lost.
        (fields.level().is_some() && (rest.is_empty() || fields.text_of(&MESSAGE_FIELDS).is_some()))
            .then_some(fields)
    }

    /// A name that is unknown is not that of a warning.
    pub(super) fn level(&self) -> Option<Level> {
        match LEVEL_FIELDS.iter().find_map(|path| self.0.pointer(path))? {
            Value::Number(number) => number.as_u64().map(Level::from_number),
            Value::String(name) => Some(Level::from_name(name).unwrap_or(Level::Info)),
            _ => None,
        }
    }

    /// Its message alone.
    pub(super) fn message(&self) -> Option<&str> {
        self.text_of(&MESSAGE_FIELDS)
    }

    /// Its message and its error, on one line. Without either, its other fields.
    pub(super) fn text(&self) -> String {
        let error = self
            .text_of(&ERROR_FIELDS)
            .and_then(|error| error.lines().next());
        let text = match (self.message(), error) {
            (Some(message), Some(error)) if !message.contains(error) => {
                format!("{message}: {error}")
            }
            (Some(text), _) | (None, Some(text)) => text.to_owned(),
            (None, None) => self.other_fields(),
        };
        text.replace(char::is_control, " ")
    }

    fn other_fields(&self) -> String {
        let mut pairs = Vec::new();
        for (name, value) in self.0.as_object().into_iter().flatten() {
            if !ROUTINE_FIELDS.contains(&name.as_str())
                && !LEVEL_FIELDS.iter().any(|path| path[1..] == **name)
            {
                pairs.push(format!(
                    "{name}={}",
                    value
                        .as_str()
                        .map_or_else(|| value.to_string(), str::to_owned)
                ));
            }
        }
        pairs.join(" ")
    }

    fn text_of(&self, paths: &[&str]) -> Option<&str> {
        paths.iter().find_map(|path| {
            self.0
                .pointer(path)?
                .as_str()
                .filter(|text| !text.is_empty())
        })
    }
}

/// The value at the start of the text after an equals sign, and the rest of that text.
fn pair_value(text: &str) -> (Value, &str) {
    if text.starts_with('"')
        && let Some(value_and_rest) = json_value(text)
    {
        return value_and_rest;
    }
    let (value, rest) = match text.strip_prefix('\'') {
        Some(quoted) => quoted
            .split_once("' ")
            .unwrap_or((quoted.trim_end_matches('\''), "")),
        None => text.split_once(' ').unwrap_or((text, "")),
    };
    (value.into(), rest)
}

/// The JSON value at the start of a text, and the text after it. The end of a string can be
/// missing.
fn json_value(text: &str) -> Option<(Value, &str)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    if let Ok(value) = values.next()? {
        return Some((value, &text[values.byte_offset()..]));
    }
    let closed = format!("{}\"", text.trim_end_matches('\\'));
    Some((serde_json::from_str(&closed).ok()?, ""))
}
