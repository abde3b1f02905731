//! Masks the secrets in text from an application, a command or a broker. Pure.
//!
//! Such text becomes [`Masked`] where it enters, and events and reports hold only that type. A
//! secret is recognised by its form (`forms`), and by its value if chaos has handed it over. Both
//! also work through JSON, URL and XML escapes (`escapes`). Nearly every line that a process prints
//! is masked, so the time must be linear in the length of the text (`pattern`).

mod addresses;
mod escapes;
mod fields;
mod forms;
mod gaps;
mod keys;
pub mod names;
mod options;
mod pattern;
mod prose;
#[cfg(test)]
mod tests;
mod values;
mod words;

use std::borrow::Cow;
use std::ops::{Deref, Range};

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use memchr::memmem::Finder;
use serde::{Deserialize, Deserializer, Serialize};

use self::escapes::Unescaped;
use self::forms::Scanner;
pub use self::gaps::Skipped;
use self::options::Options;
pub use self::words::is_placeholder;
use crate::ordering::Order;

/// Replaces a value whose length need not be preserved.
pub const MASK: &str = "********";

/// Only its owner can read a saved log, because it can hold a secret in a form that is not
/// recognised.
pub const LOG_MODE: u32 = 0o600;

/// A shorter value is masked only where it is a whole word.
const VALUE_BYTES_MIN: usize = 4;

/// A shorter value of a variable such as `PARTITION_KEY` is more likely the name of a field.
const KEY_BYTES_MIN: usize = 10;

/// The default passwords of common servers are no secrets, and logs have the same words as the
/// names of hosts and users.
const DEFAULT_PASSWORDS: [&str; 12] = [
    "admin",
    "guest",
    "root",
    "test",
    "postgres",
    "mysql",
    "mongo",
    "redis",
    "rabbitmq",
    "elastic",
    "cassandra",
    "kafka",
];

/// A shorter piece of Base64 can occur by chance.
const BASE64_CHARS_MIN: usize = 7;

/// Text without secrets and colour codes. Deserializing masks it too, because runs before 1.2.0
/// stored some secrets.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, derive_more::Display,
)]
pub struct Masked(String);

impl Masked {
    /// For a source to which chaos has given no secret. Otherwise use a [`Masker`].
    pub fn new(text: &str) -> Self {
        Masker::default().mask(text)
    }

    /// At most this many characters from a byte offset on, with spaces for control characters.
    pub fn excerpt(&self, start: usize, chars_max: usize) -> Self {
        // Masking it again makes it equal to what is read back later, wherever the cut was.
        Self::new(&String::from_iter(
            self.0[start..]
                .chars()
                .take(chars_max)
                .map(|char| if char.is_control() { ' ' } else { char }),
        ))
    }

    /// An excerpt of the last line that is not blank.
    pub fn last_line(&self, chars_max: usize) -> Option<Self> {
        let text = self.0.trim_end();
        let line = text.rsplit('\n').next()?.trim_start();
        (!line.is_empty()).then(|| Self(line.to_owned()).excerpt(0, chars_max))
    }
}

impl Deref for Masked {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl std::borrow::Borrow<str> for Masked {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl From<Masked> for String {
    fn from(text: Masked) -> Self {
        text.0
    }
}

impl<'de> Deserialize<'de> for Masked {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from).map(|text| Self::new(&text))
    }
}

/// Deserializes a `String` field that can quote such text.
pub fn read_masked<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Masked::deserialize(from).map(String::from)
}

/// Masks the output of one source. It remembers a secret that continues on the next line.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Masker")]
pub struct Masker {
    /// The secrets that the source was given, and their encodings.
    values: Vec<Finder<'static>>,
    scanner: Scanner,
}

impl Masker {
    pub fn new(secrets: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut values = Vec::new();
        for secret in secrets {
            for line in secret
                .as_ref()
                .lines()
                .map(str::trim)
                .filter(|line| !line.is_empty() && !DEFAULT_PASSWORDS.contains(line))
            {
                values.extend([line.to_owned(), line.replace(' ', "+")]);
                values.extend(
                    (0..3)
                        .map(|offset| in_base64(line, offset))
                        .filter(|encoded| encoded.len() >= BASE64_CHARS_MIN),
                );
            }
        }
        values.order_by(String::cmp);
        values.dedup();
        Self {
            values: values
                .iter()
                .map(|value| Finder::new(value).into_owned())
                .collect(),
            scanner: Scanner::default(),
        }
    }

    /// Takes whole lines.
    pub fn mask(&mut self, text: &str) -> Masked {
        let text = if text.contains('\x1b') {
            console::strip_ansi_codes(text)
        } else {
            Cow::Borrowed(text)
        };
        let mut ranges = in_escapes(&text, |plain| {
            [
                self.scanner.clone().secrets_in(plain),
                self.values_in(plain),
            ]
            .concat()
        });
        ranges.extend(self.scanner.secrets_in(&text));
        ranges.extend(self.values_in(&text));
        Masked(replaced(&text, ranges))
    }

    /// Continues after lines that are neither masked nor kept.
    pub fn skip(&mut self, skipped: &Skipped) {
        let last_line = String::from_utf8_lossy(&skipped.last_line);
        self.scanner.resume(
            console::strip_ansi_codes(&last_line).trim_end(),
            skipped.ends_in_pem,
        );
    }

    fn values_in(&self, text: &str) -> Vec<Range<usize>> {
        let mut ranges = Vec::new();
        for value in &self.values {
            for start in value.find_iter(text.as_bytes()) {
                let end = start + value.needle().len();
                let is_word = !text[..start].ends_with(char::is_alphanumeric)
                    && !text[end..].starts_with(char::is_alphanumeric);
                if is_word || end - start >= VALUE_BYTES_MIN {
                    ranges.push(start..end);
                }
            }
        }
        ranges
    }
}

/// Reads the arguments of a command in order. Whether one is a secret can depend on the program,
/// and on the option before it.
#[derive(Clone, Debug, Default)]
pub struct Arguments(Options);

impl Arguments {
    /// Where the next argument has secrets, in order.
    pub fn secrets_in(&mut self, argument: &str) -> Vec<Range<usize>> {
        let mut ranges = secrets_in(argument);
        self.0.scan_argument(argument, &mut ranges);
        merged(ranges)
    }
}

/// Where a text has secrets by their form, in order.
fn secrets_in(text: &str) -> Vec<Range<usize>> {
    let of_form = |text: &str| Scanner::default().secrets_in(text);
    merged([of_form(text), in_escapes(text, of_form)].concat())
}

/// Where a line has secrets that need no name, in order: passwords in addresses, and tokens with a
/// known format.
pub fn unnamed_secrets_in(line: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    addresses::scan(line, &mut ranges);
    keys::scan_tokens(line, &mut ranges);
    merged(ranges)
}

/// The secrets in variables or properties.
pub fn secrets_of<'a>(variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let mut all = Vec::new();
    for (name, value) in variables {
        let is_secret = match names::kind_of_setting(name) {
            Some(kind) => value.len() >= VALUE_BYTES_MIN && !prose::is_harmless(name, kind, value),
            None => value.len() >= KEY_BYTES_MIN && names::may_be_secret(name),
        };
        if is_secret {
            all.push(value.to_owned());
        }
        all.extend(
            secrets_in(value)
                .into_iter()
                .map(|range| value[range].to_owned()),
        );
    }
    all
}

/// What `find` finds under each layer of escapes, as ranges of the text itself.
fn in_escapes(text: &str, find: impl Fn(&str) -> Vec<Range<usize>>) -> Vec<Range<usize>> {
    let in_layer = |layer: Unescaped| {
        Vec::from_iter(
            find(&layer.text)
                .into_iter()
                .map(|range| layer.original(&range)),
        )
    };
    Unescaped::layers(text).flat_map(in_layer).collect()
}

/// The Base64 characters that depend only on the value, if it follows this many bytes of a group of
/// three.
fn in_base64(value: &str, offset: usize) -> String {
    let encoded = BASE64_STANDARD_NO_PAD.encode([&[0; 2][..offset], value.as_bytes()].concat());
    encoded
        .get((offset * 4).div_ceil(3)..(offset + value.len()) * 4 / 3)
        .unwrap_or_default()
        .to_owned()
}

fn merged(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.retain(|range| !range.is_empty());
    ranges.order_by_key(|range| range.start);
    ranges.dedup_by(|next, range| {
        let is_joined = next.start <= range.end;
        if is_joined {
            range.end = range.end.max(next.end);
        }
        is_joined
    });
    ranges
}

fn replaced(text: &str, ranges: Vec<Range<usize>>) -> String {
    let mut masked = String::with_capacity(text.len());
    let mut end = 0;
    for range in merged(ranges) {
        masked.extend([&text[end..range.start], MASK]);
        end = range.end;
    }
    masked + &text[end..]
}

#[cfg(any(test, feature = "fixtures"))]
impl From<&str> for Masked {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl PartialEq<&str> for Masked {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}
