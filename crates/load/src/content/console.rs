//! One line of `kafka-console-consumer.sh` with keys, timestamps, partitions, offsets or headers,
//! which it separates with tabs. Pure.

use serde::de::IgnoredAny;

use super::replay::FileRecord;

/// The fields that come first, each followed by a number.
const LABELS: [&str; 6] = [
    "CreateTime:",
    "LogAppendTime:",
    "Partition:",
    "Offset:",
    "Delivery:",
    "Epoch:",
];
const NO_HEADERS: &[u8] = b"NO_HEADERS";
const NULL: &[u8] = b"null";

const LOG_LEVELS: [&str; 7] = [
    "TRACE", "DEBUG", "INFO", "WARN", "WARNING", "ERROR", "FATAL",
];

/// What `key.separator` is usually set to.
const SEPARATORS: &[u8] = b":|,;=-#>";

pub(super) struct Line<'a> {
    has_label: bool,
    headers: &'a [u8],
    /// Empty without one.
    key: &'a [u8],
    pub(super) value: &'a [u8],
}

fn split_at(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    memchr::memchr(separator, text).map(|at| (&text[..at], &text[at + 1..]))
}

fn is_label(field: &[u8]) -> bool {
    let is_number = |text: &[u8]| {
        text == b"NOT_PRESENT" || str::from_utf8(text).is_ok_and(|text| text.parse::<i64>().is_ok())
    };
    field == b"NO_TIMESTAMP"
        || LABELS
            .iter()
            .any(|label| field.strip_prefix(label.as_bytes()).is_some_and(is_number))
}

fn is_json(text: &[u8], starts: &[u8]) -> bool {
    text.first().is_some_and(|first| starts.contains(first))
        && serde_json::from_slice::<IgnoredAny>(text).is_ok()
}

/// Whether this is more likely the start of a log line than a key: it has a space, a log level or a
/// time of day.
fn begins_log_line(text: &[u8]) -> bool {
    let is_level = |word: &[u8]| {
        LOG_LEVELS
            .iter()
            .any(|level| word.eq_ignore_ascii_case(level.as_bytes()))
    };
    text.contains(&b' ')
        || text.split(|byte| b"[]:|".contains(byte)).any(is_level)
        || text.windows(7).any(|part| {
            matches!(
                part,
                [
                    b'0'..=b'9',
                    b':',
                    b'0'..=b'5',
                    b'0'..=b'9',
                    b':',
                    b'0'..=b'5',
                    b'0'..=b'9'
                ]
            )
        })
}

impl<'a> Line<'a> {
    /// `None` if it has no tab.
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        split_at(text, b'\t')?;
        let mut line = Self {
            has_label: false,
            headers: &[],
            key: &[],
            value: text,
        };
        while let Some((field, rest)) = split_at(line.value, b'\t') {
            line.value = rest;
            let can_be_headers = line.headers.is_empty()
                && field.contains(&b':')
                && !b"{[\"".contains(&field[0])
                && rest.contains(&b'\t');
            if is_label(field) {
                line.has_label = true;
            } else if field == NO_HEADERS || can_be_headers {
                line.has_label = line.has_label || !can_be_headers;
                line.headers = field;
            } else {
                line.key = field;
                break;
            }
        }
        Some(line)
    }

    /// Whether it is unlikely to be a line of a log or a table.
    pub(super) fn is_evident(&self) -> bool {
        let is_key =
            !self.key.is_empty() && (is_json(self.key, b"\"") || !begins_log_line(self.key));
        let has_dumped_value = self.value == NULL || is_json(self.value, b"{[");
        self.has_label
            || self.key == NULL
            || is_json(self.key, b"{")
            || (is_key && has_dumped_value && !begins_log_line(self.headers))
    }

    /// Whether it could be a key and a value of any kind.
    pub(super) fn is_possible(&self) -> bool {
        self.headers.is_empty() && !begins_log_line(self.key) && !self.value.contains(&b'\t')
    }

    pub(super) fn record(&self) -> FileRecord {
        let content = |text: &[u8]| (text != NULL).then(|| text.to_vec());
        let mut headers: Vec<(Vec<u8>, Option<Vec<u8>>)> = Vec::new();
        for part in self.headers.split(|byte| *byte == b',') {
            match (
                split_at(part, b':').filter(|_| !part.starts_with(b"\"")),
                headers.last_mut(),
            ) {
                (Some((name, value)), _) => headers.push((name.to_vec(), content(value))),
                // The comma is part of the value, as in a list or in JSON.
                (None, Some((_, value))) => value
                    .get_or_insert_with(|| NULL.to_vec())
                    .extend([b",", part].concat()),
                (None, None) => {}
            }
        }
        let key = content(self.key).filter(|key| !key.is_empty());
        let value = content(self.value);
        FileRecord {
            key,
            is_tombstone: value.is_none(),
            value: value.unwrap_or_default(),
            headers,
        }
    }
}

/// Whether the line is a JSON key and a JSON value, with any separator. Each would be taken for a
/// record.
pub(super) fn is_json_pair(line: &[u8]) -> bool {
    let mut values = serde_json::Deserializer::from_slice(line).into_iter::<IgnoredAny>();
    line.starts_with(b"{") && values.next().is_some_and(|key| key.is_ok()) && {
        let rest = &line[values.byte_offset()..];
        is_json(
            &rest[rest
                .iter()
                .take_while(|byte| **byte == b' ' || SEPARATORS.contains(byte))
                .count()..],
            b"{[\"",
        )
    }
}

/// Whether the line could be a plain key and a JSON value, with a separator other than a tab.
pub(super) fn has_other_separator(line: &[u8]) -> bool {
    let (before, value) = line.split_at(memchr::memchr(b'{', line).unwrap_or(0));
    before
        .trim_ascii_end()
        .split_last()
        .is_some_and(|(last, key)| {
            SEPARATORS.contains(last) && !begins_log_line(key.trim_ascii_end())
        })
        && is_json(value, b"{")
}
