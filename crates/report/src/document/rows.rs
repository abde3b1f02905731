//! A sentence beside a label: a line in a terminal, and a tile on a page.

use std::fmt;
use std::ops::{Add, AddAssign};

use super::Emphasis;

#[derive(Clone, Debug)]
pub(crate) struct LabelledRow {
    pub(crate) label: String,
    pub(crate) text: Phrase,
    pub(crate) emphasis: Emphasis,
}

impl LabelledRow {
    pub(crate) fn new(label: impl Into<String>, text: impl Into<Phrase>) -> Self {
        Self {
            label: label.into(),
            text: text.into(),
            emphasis: Emphasis::Plain,
        }
    }

    pub(crate) fn warning(text: String) -> Self {
        Self {
            emphasis: Emphasis::Warning,
            ..Self::new("Warning", text)
        }
    }

    pub(crate) fn alarming_if(mut self, is_alarming: bool) -> Self {
        if is_alarming {
            self.emphasis = Emphasis::Alarming;
        }
        self
    }
}

/// Text with at most one main figure, which a page sets in large type.
#[derive(Clone, Debug, Default)]
pub(crate) struct Phrase {
    pub(super) before: String,
    pub(super) figure: String,
    pub(super) after: String,
}

impl Phrase {
    pub(crate) fn figure(figure: String) -> Self {
        Self {
            figure,
            ..Self::default()
        }
    }

    /// Puts words such as `at least ` before it.
    pub(crate) fn preceded_by(mut self, words: &str) -> Self {
        self.before.insert_str(0, words);
        self
    }
}

impl From<String> for Phrase {
    fn from(after: String) -> Self {
        Self {
            after,
            ..Self::default()
        }
    }
}

impl AddAssign<&str> for Phrase {
    fn add_assign(&mut self, text: &str) {
        self.after += text;
    }
}

impl Add<&str> for Phrase {
    type Output = Self;

    fn add(mut self, text: &str) -> Self {
        self += text;
        self
    }
}

impl Extend<String> for Phrase {
    fn extend<I: IntoIterator<Item = String>>(&mut self, parts: I) {
        self.after.extend(parts);
    }
}

impl fmt::Display for Phrase {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}{}", self.before, self.figure, self.after)
    }
}
