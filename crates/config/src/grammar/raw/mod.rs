//! Reads a parsed TOML tree according to the grammar. Reports unknown, missing and mutually
//! exclusive keys, wrong types and bad units.
//!
//! Serde is not used because it stops at the first error. `check` reads every section through
//! [`Fields`] and validates the relations between values.

mod config;
mod guess;
mod limits;
mod partitions;
mod values;

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::problem::{Collector, Problem, list};
use super::{Key, Kind, Presence, Table};
use chaos_common::ordering::Order;

pub use config::Property;
pub(crate) use guess::Correct;
pub use guess::{Correction, Guess};
pub use partitions::OneOrEach;
pub use values::{IdOrText, TextsOrText};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct At<T> {
    pub value: T,
    pub span: Range<usize>,
}

type Value<'p> = Spanned<DeValue<'p>>;

#[derive(Debug)]
pub struct Fields<'p> {
    grammar: &'static Table,
    entries: &'p DeTable<'p>,
    /// The header of a section, or the whole of an inline table.
    pub span: Range<usize>,
    pub problems: &'p Collector,
    /// Keys that an unknown key is probably a misspelling of. They are not also reported as
    /// missing.
    misspelt: Vec<&'static str>,
    /// Keys that only begin a longer name, as `bootstrap` does in `bootstrap.servers`. That name
    /// has been reported, so their values are not read.
    shadowed: Vec<&'static str>,
    correct: Correct,
}

impl<'p> Fields<'p> {
    /// Wraps a table and reports its unknown, missing and mutually exclusive keys.
    pub fn new(
        grammar: &'static Table,
        entries: &'p DeTable<'p>,
        span: Range<usize>,
        problems: &'p Collector,
    ) -> Self {
        Self::with_corrections(grammar, entries, span, problems, |_| None)
    }

    /// The same, with hints from `correct` for the unknown keys of this table and all nested ones.
    pub fn with_corrections(
        grammar: &'static Table,
        entries: &'p DeTable<'p>,
        span: Range<usize>,
        problems: &'p Collector,
        correct: Correct,
    ) -> Self {
        let mut fields = Self {
            grammar,
            entries,
            span,
            problems,
            misspelt: Vec::new(),
            shadowed: Vec::new(),
            correct,
        };
        for (key, value) in entries.iter().take_while(|_| !problems.is_full()) {
            fields.check_key(key.get_ref(), key.span(), value);
        }
        for key in grammar
            .keys
            .iter()
            .filter(|key| matches!(key.presence, Presence::Required))
        {
            fields.require(key.name);
        }
        fields.report_choices();
        fields
    }

    pub fn require(&self, key: &'static str) {
        if !self.has(key) && !self.misspelt.contains(&key) {
            let message = format!("{} requires `{key}`", self.grammar.name);
            self.problems.push(
                Problem::error(self.span.clone(), message)
                    .hint(self.example_hint(key))
                    .absent(),
            );
        }
    }

    fn report_choices(&self) {
        for choice in self.grammar.choices {
            let mut present: Vec<&str> = choice
                .keys
                .iter()
                .copied()
                .filter(|key| self.has(key))
                .collect();
            present.order_by_key(|key| self.key_span(key).start);
            if let [first, rest @ ..] = present.as_slice() {
                for other in rest {
                    let message = format!("`{other}` and `{first}` are mutually exclusive");
                    self.problems.push(
                        Problem::error(self.key_span(other), message)
                            .hint(format!("remove one of them from {}", self.grammar.name)),
                    );
                }
            } else if choice.required && !choice.keys.iter().any(|key| self.misspelt.contains(key))
            {
                let message = format!(
                    "{} requires one of {}",
                    self.grammar.name,
                    list(choice.keys)
                );
                self.problems.push(
                    Problem::error(self.span.clone(), message)
                        .hint(self.example_hint(choice.keys[0]))
                        .absent(),
                );
            }
        }
    }

    /// Whether the key is present, even with an invalid value.
    pub fn has(&self, key: &str) -> bool {
        self.entries.contains_key(key)
    }

    pub fn is_list(&self, key: &str) -> bool {
        self.entries
            .get(key)
            .is_some_and(|value| value.get_ref().is_array())
    }

    /// The span of the key's value, or of the table if the key is absent.
    pub fn span_of(&self, key: &str) -> Range<usize> {
        self.entries
            .get(key)
            .map_or_else(|| self.span.clone(), Spanned::span)
    }

    /// The span of the key, or of the table if the key is absent.
    pub fn key_span(&self, key: &str) -> Range<usize> {
        self.entries
            .get_key_value(key)
            .map_or_else(|| self.span.clone(), |(key, _)| key.span())
    }

    /// Reports an error at the key's value.
    pub fn reject(&self, key: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.problems
            .push(Problem::error(self.span_of(key), message).hint(hint));
    }

    /// Reports an error at the key itself.
    pub fn reject_key(&self, key: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.problems
            .push(Problem::error(self.key_span(key), message).hint(hint));
    }

    /// The key's rule, and its value if present. Looking up a key that the grammar lacks is a bug.
    fn lookup(&self, key: &str) -> Option<(&'static Key, Option<&'p Value<'p>>)> {
        let rule = self.grammar.key(key);
        debug_assert!(
            rule.is_some(),
            "the grammar of {} has no `{key}`",
            self.grammar.name
        );
        let is_read = !self.problems.is_full() && !self.shadowed.contains(&key);
        Some((rule?, self.entries.get(key).filter(|_| is_read)))
    }

    fn example_hint(&self, key: &str) -> String {
        format!(
            "for example `{}`",
            self.grammar.key(key).map_or("", |rule| rule.example)
        )
    }

    /// Reports the value, and returns `None` in its place.
    fn wrong_type<T>(&self, key: &str, kind: &Kind, value: &Value<'p>) -> Option<T> {
        let found = found(value);
        let problem = Problem::error(
            value.span(),
            format!("`{key}` must be {}, not {found}", kind.what()),
        )
        .label(format!("found {found}"));
        self.problems.push(problem.hint(self.example_hint(key)));
        None
    }

    /// The same for a value that is not within `bounds`, such as "at least 1".
    fn out_of_bounds<T>(&self, key: &str, span: Range<usize>, bounds: &str) -> Option<T> {
        self.problems.push(
            Problem::error(span, format!("`{key}` must be {bounds}")).hint(self.example_hint(key)),
        );
        None
    }
}

/// The name of a value's type, with an article.
fn found(value: &Value<'_>) -> &'static str {
    match value.get_ref() {
        DeValue::String(_) => "a string",
        DeValue::Integer(_) => "an integer",
        DeValue::Float(_) => "a float",
        DeValue::Boolean(_) => "a boolean",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}
