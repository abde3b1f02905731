//! Regular expressions, and the two ways of using them that keep masking linear.
//!
//! A search ([`Pattern::find`]) can read a whole line, so its caller continues after the match.
//! Every other test reads only a window of [`WINDOW_BYTES`].

use std::borrow::Cow;
use std::ops::Range;
use std::sync::OnceLock;

use regex::bytes::{Regex, RegexBuilder};

const WINDOW_BYTES: usize = 200;

/// The syntax is that of the `regex` crate, with ASCII classes and insignificant whitespace. A
/// match must not split a character.
pub(super) struct Pattern {
    source: Cow<'static, str>,
    regex: OnceLock<Regex>,
}

impl Pattern {
    pub(super) const fn new(source: &'static str) -> Self {
        Self {
            source: Cow::Borrowed(source),
            regex: OnceLock::new(),
        }
    }

    pub(super) fn from_string(source: String) -> Self {
        Self {
            source: Cow::Owned(source),
            regex: OnceLock::new(),
        }
    }

    fn regex(&self) -> &Regex {
        let compile = || {
            RegexBuilder::new(&self.source)
                .unicode(false)
                .ignore_whitespace(true)
                .build()
        };
        self.regex.get_or_init(|| {
            compile().expect("the patterns are constants, and tests use each of them")
        })
    }

    /// The first match from this offset on.
    pub(super) fn find(&self, text: &str, from: usize) -> Option<Range<usize>> {
        let found = self
            .regex()
            .find_at(text.as_bytes(), from)
            .map(|found| found.range());
        #[cfg(test)]
        super::tests::count_searched(found.as_ref().map_or(text.len(), |found| found.end) - from);
        found
    }

    /// The text after a match in its [`head`]. The pattern begins with `^`.
    pub(super) fn strip_from<'a>(&self, text: &'a str) -> Option<&'a str> {
        self.find(head(text), 0).map(|found| &text[found.end..])
    }

    /// Whether the [`head`] of the text has a match.
    pub(super) fn is_in_head(&self, text: &str) -> bool {
        self.find(head(text), 0).is_some()
    }

    /// Whether the [`tail`] of the text has a match.
    pub(super) fn is_in_tail(&self, text: &str) -> bool {
        self.find(tail(text), 0).is_some()
    }
}

/// The window at the start of a text.
pub(super) fn head(text: &str) -> &str {
    let mut end = text.len().min(WINDOW_BYTES);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// The window at the end of a text.
pub(super) fn tail(text: &str) -> &str {
    let mut start = text.len().saturating_sub(WINDOW_BYTES);
    while !text.is_char_boundary(start) {
        start += 1;
    }
    &text[start..]
}
