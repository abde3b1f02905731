//! Reads a table's values by their kind: text, numbers, units, lists and nested tables.
//!
//! Every method returns `None` for an absent or invalid value. An invalid value also records a
//! problem.

use std::num::NonZeroU64;
use std::time::Duration;

use toml::de::DeValue;

use super::{At, Fields, Value, found};
use crate::grammar::problem::Problem;
use crate::grammar::{Key, Kind, Presence, Table};
use chaos_model::units::{self, UnitError};

pub(super) const ID: Kind = Kind::Integer {
    min: 0,
    max: u32::MAX as u64,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdOrText<'p> {
    Id(u64),
    Text(&'p str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TextsOrText<'p> {
    Text(At<&'p str>),
    Texts(Vec<At<&'p str>>),
}

impl<'p> Fields<'p> {
    /// A string, or its default.
    pub fn text(&self, key: &str) -> Option<At<&'p str>> {
        let (rule, value) = self.lookup(key)?;
        match value {
            Some(value) => self.string(rule, value),
            None => default_of(rule).map(|text| At {
                value: text,
                span: self.span.clone(),
            }),
        }
    }

    /// Parses a string with a unit, or its default.
    fn unit<T>(&self, key: &str, parse: fn(&str) -> Result<T, UnitError>) -> Option<At<T>> {
        let text = self.text(key)?;
        match parse(text.value) {
            Ok(value) => Some(At {
                value,
                span: text.span,
            }),
            Err(error) => {
                let message = format!("`{key}` = \"{}\": {error}", text.value);
                self.problems
                    .push(Problem::error(text.span, message).hint(error.hint()));
                None
            }
        }
    }

    /// A duration, or its default.
    pub fn duration(&self, key: &str) -> Option<Duration> {
        self.unit(key, units::duration).map(|found| found.value)
    }

    pub fn rate(&self, key: &str) -> Option<At<units::Rate>> {
        self.unit(key, units::rate)
    }

    /// Bytes per second.
    pub fn byte_rate(&self, key: &str) -> Option<NonZeroU64> {
        self.unit(key, units::byte_rate).map(|found| found.value)
    }

    /// `Some(None)` for "none".
    pub fn byte_rate_or_none(&self, key: &str) -> Option<Option<u64>> {
        if self.text(key)?.value == "none" {
            Some(None)
        } else {
            self.byte_rate(key).map(|rate| Some(rate.get()))
        }
    }

    /// A size within the grammar's bounds, or its default.
    pub fn size(&self, key: &str) -> Option<u64> {
        let size = self.unit(key, units::size)?;
        let Some(Key {
            kind: Kind::Size { min, max },
            ..
        }) = self.grammar.key(key)
        else {
            return Some(size.value);
        };
        self.bounded_size(key, size, *min, *max)
    }

    pub(super) fn bounded_size(
        &self,
        key: &str,
        At { value, span }: At<u64>,
        min: u64,
        max: u64,
    ) -> Option<u64> {
        if (min..=max).contains(&value) {
            return Some(value);
        }
        self.out_of_bounds(
            key,
            span,
            &format!(
                "between \"{}\" and \"{}\"",
                units::show_size(min),
                units::show_size(max)
            ),
        )
    }

    /// One of the grammar's keywords, ignoring case, or the default.
    pub fn choice(&self, key: &str) -> Option<&'static str> {
        let At { value, span } = self.text(key)?;
        let Some(Key {
            kind: Kind::Choice { words },
            ..
        }) = self.grammar.key(key)
        else {
            return None;
        };
        if let Some(word) = words.iter().find(|word| word.eq_ignore_ascii_case(value)) {
            return Some(word);
        }
        let problem = Problem::error(span, format!("`{key}` cannot be \"{value}\""))
            .did_you_mean(value, words.iter().copied());
        // As in `fault = "latency"`, a keyword can be the name that another tool has for a key.
        self.problems.push(match self.correction(value, None) {
            Some(correction) if key == "fault" => problem.hint(correction.hint),
            _ => problem,
        });
        None
    }

    /// A whole number within the grammar's bounds, or its default.
    pub fn integer(&self, key: &str) -> Option<u64> {
        let (rule, value) = self.lookup(key)?;
        match value {
            Some(value) => self.bounded_integer(rule.name, &rule.kind, value),
            None => default_of(rule).and_then(|text| text.parse().ok()),
        }
    }

    pub fn target(&self, key: &str) -> Option<At<IdOrText<'p>>> {
        let (rule, value) = self.lookup(key)?;
        let value = value?;
        let found = match value.get_ref() {
            DeValue::Integer(_) => IdOrText::Id(self.bounded_integer(key, &ID, value)?),
            _ => IdOrText::Text(self.string(rule, value)?.value),
        };
        Some(At {
            value: found,
            span: value.span(),
        })
    }

    /// A list of ids; `None` for `"all"` or an absent key.
    pub fn ids_or_all(&self, key: &str) -> Option<Vec<At<u64>>> {
        let (rule, value) = self.lookup(key)?;
        let value = value?;
        match value.get_ref() {
            DeValue::Array(items) => Some(
                items
                    .iter()
                    .filter_map(|item| self.integer_at(key, &ID, item))
                    .collect(),
            ),
            DeValue::String(text) if text == "all" => None,
            _ => self.wrong_type(rule.name, &rule.kind, value),
        }
    }

    /// The unparsed items of a list.
    pub(crate) fn items(&self, rule: &Key, value: &'p Value<'p>) -> Option<&'p [Value<'p>]> {
        match value.get_ref() {
            DeValue::Array(items) => Some(items),
            _ => self.wrong_type(rule.name, &rule.kind, value),
        }
    }

    pub fn texts(&self, key: &str) -> Option<Vec<At<&'p str>>> {
        let (rule, value) = self.lookup(key)?;
        let Kind::List(kind) = &rule.kind else {
            return None;
        };
        let items = self.items(rule, value?)?;
        Some(
            items
                .iter()
                .filter_map(|item| self.string_of(rule.name, kind, item))
                .collect(),
        )
    }

    pub fn texts_or_text(&self, key: &str) -> Option<TextsOrText<'p>> {
        let (rule, value) = self.lookup(key)?;
        let value = value?;
        match value.get_ref() {
            DeValue::Array(items) => Some(TextsOrText::Texts(
                items
                    .iter()
                    .filter_map(|item| self.string(rule, item))
                    .collect(),
            )),
            _ => self.string(rule, value).map(TextsOrText::Text),
        }
    }

    /// A list of lists of integers, with the span of each inner list.
    pub fn integer_lists(&self, key: &str) -> Option<Vec<At<Vec<At<u64>>>>> {
        let (rule, value) = self.lookup(key)?;
        let Kind::List(Kind::List(number)) = &rule.kind else {
            return None;
        };
        self.items(rule, value?)?
            .iter()
            .map(|row| self.integers(rule, number, row))
            .collect()
    }

    /// A list whose items must all be integers of this kind.
    pub(super) fn integers(
        &self,
        rule: &Key,
        kind: &Kind,
        list: &'p Value<'p>,
    ) -> Option<At<Vec<At<u64>>>> {
        let numbers = self
            .items(rule, list)?
            .iter()
            .map(|item| self.integer_at(rule.name, kind, item));
        Some(At {
            value: numbers.collect::<Option<_>>()?,
            span: list.span(),
        })
    }

    pub(super) fn integer_at(
        &self,
        key: &str,
        kind: &Kind,
        value: &'p Value<'p>,
    ) -> Option<At<u64>> {
        Some(At {
            value: self.bounded_integer(key, kind, value)?,
            span: value.span(),
        })
    }

    pub fn table(&self, key: &str) -> Option<Self> {
        let (rule, value) = self.lookup(key)?;
        let Kind::Table(grammar) = rule.kind else {
            return None;
        };
        self.table_of(rule, grammar, value?)
    }

    /// A list of nested tables. Items that are not tables are reported and skipped.
    pub fn tables(&self, key: &str) -> Vec<Self> {
        let Some((rule, Some(value))) = self.lookup(key) else {
            return Vec::new();
        };
        let Kind::Tables(grammar) = rule.kind else {
            return Vec::new();
        };
        match value.get_ref() {
            DeValue::Array(items) => items
                .iter()
                .filter_map(|item| self.table_of(rule, grammar, item))
                .collect(),
            _ => {
                let message = format!("`{key}` must be {}, not {}", rule.kind.what(), found(value));
                let hint = if rule.example.starts_with("[[") {
                    format!("use double brackets in the header: `[[{key}]]`")
                } else {
                    self.example_hint(key)
                };
                self.problems
                    .push(Problem::error(value.span(), message).hint(hint));
                Vec::new()
            }
        }
    }

    /// A number from 0 to 1.
    pub fn ratio(&self, key: &str) -> Option<f64> {
        let value = self.lookup(key)?.1?;
        let number = value
            .get_ref()
            .as_float()
            .map(ToString::to_string)
            .or_else(|| value.get_ref().as_integer().map(ToString::to_string));
        let ratio = number
            .and_then(|number| number.parse().ok())
            .filter(|ratio| (0.0..=1.0).contains(ratio));
        ratio.or_else(|| self.out_of_bounds(key, value.span(), "a number from 0 to 1"))
    }

    fn table_of(&self, rule: &Key, grammar: &'static Table, value: &'p Value<'p>) -> Option<Self> {
        match value.get_ref() {
            DeValue::Table(entries) => Some(Self::with_corrections(
                grammar,
                entries,
                value.span(),
                self.problems,
                self.correct,
            )),
            _ => {
                let message = format!("`{}` must be a table, not {}", rule.name, found(value));
                self.problems.push(
                    Problem::error(value.span(), message)
                        .hint(format!("for example `{}`", rule.example)),
                );
                None
            }
        }
    }

    fn string(&self, rule: &Key, value: &'p Value<'p>) -> Option<At<&'p str>> {
        self.string_of(rule.name, &rule.kind, value)
    }

    fn string_of(&self, key: &str, kind: &Kind, value: &'p Value<'p>) -> Option<At<&'p str>> {
        match value.get_ref() {
            DeValue::String(text) => Some(At {
                value: text.as_ref(),
                span: value.span(),
            }),
            _ => self.wrong_type(key, kind, value),
        }
    }

    pub(crate) fn bounded_integer(
        &self,
        key: &str,
        kind: &Kind,
        value: &'p Value<'p>,
    ) -> Option<u64> {
        let DeValue::Integer(number) = value.get_ref() else {
            return self.wrong_type(key, kind, value);
        };
        let Kind::Integer { min, max } = kind else {
            return None;
        };
        let read = i128::from_str_radix(number.as_str(), number.radix())
            .ok()
            .and_then(|number| u64::try_from(number).ok());
        let is_open = *max == i64::MAX as u64 || *max == u64::from(u32::MAX);
        let bounds = || {
            if is_open {
                format!("at least {min}")
            } else {
                format!("between {min} and {max}")
            }
        };
        read.filter(|number| (*min..=*max).contains(number))
            .or_else(|| self.out_of_bounds(key, value.span(), &bounds()))
    }
}

fn default_of(rule: &Key) -> Option<&'static str> {
    match rule.presence {
        Presence::Default(text) => Some(text),
        Presence::Required | Presence::Optional => None,
    }
}
