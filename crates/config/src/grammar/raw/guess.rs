//! Reports the keys that a table does not have, with what to write instead.

use std::ops::Range;

use toml::de::{DeTable, DeValue};

use super::{Fields, Value};
use crate::grammar::problem::{Problem, nearest};
use crate::grammar::{Kind, Presence, Table};

/// A name that a table does not have.
#[derive(Clone, Copy, Debug)]
pub struct Guess<'a> {
    pub table: &'static Table,
    /// With its dots, such as `linger.ms`.
    pub name: &'a str,
    pub value: Option<&'a DeValue<'a>>,
    /// All entries of the table.
    pub entries: &'a DeTable<'a>,
}

#[derive(Debug)]
pub struct Correction {
    pub hint: String,
    /// The key that the guess stands for, which is then not reported as missing.
    pub meant: Option<&'static str>,
}

/// The grammar knows neither Kafka's properties nor other tools' words, so its caller supplies this.
pub(crate) type Correct = fn(Guess<'_>) -> Option<Correction>;

/// Each correction searches all of Kafka's properties.
const DOTTED_NAMES_MAX: usize = 100;

type Leaf<'p> = (String, Range<usize>, &'p Value<'p>);

impl<'p> Fields<'p> {
    pub(super) fn check_key(&mut self, key: &str, span: Range<usize>, value: &'p Value<'p>) {
        let rule = self.grammar.key(key);
        let is_table =
            |kind: &Kind| matches!(kind, Kind::Table(_) | Kind::Tables(_) | Kind::Config { .. });
        if rule.is_some_and(|rule| is_table(&rule.kind)) {
            return;
        }
        // TOML reads `linger.ms = 5` as a table `linger`.
        let mut leaves = Vec::new();
        add_leaves(key, value, &mut leaves);
        let is_dotted = leaves
            .iter()
            .any(|(name, _, value)| self.correction(name, Some(*value)).is_some());
        if is_dotted {
            self.shadowed.extend(rule.map(|rule| rule.name));
            for (name, span, value) in leaves {
                self.report_unknown(&name, span, value);
            }
        } else if rule.is_none() {
            self.report_unknown(key, span, value);
        }
    }

    pub(super) fn correction(&self, name: &str, value: Option<&Value<'p>>) -> Option<Correction> {
        (self.correct)(Guess {
            table: self.grammar,
            name,
            value: value.map(Value::get_ref),
            entries: self.entries,
        })
    }

    fn report_unknown(&mut self, key: &str, span: Range<usize>, value: &Value<'p>) {
        let table = self.grammar;
        let message = format!("{} has no key `{key}`", table.name);
        let problem = Problem::error(span, message).label("unknown key");
        let problem = if let Some(correction) = self.correction(key, Some(value)) {
            self.misspelt.extend(correction.meant);
            problem.hint(correction.hint)
        } else if table.keys.is_empty() {
            problem.hint("this table has no keys; write `{}`")
        } else {
            self.misspelt.extend(self.intended_keys(key));
            problem.did_you_mean(key, table.names())
        };
        self.problems.push(problem);
    }

    /// The keys that an unknown key may have meant: the most similar one, or else those of the
    /// table's only choice if it covers all optional keys.
    fn intended_keys(&self, key: &str) -> Vec<&'static str> {
        if let Some(near) = nearest(key, &self.grammar.names()) {
            return vec![near];
        }
        let mut open = self
            .grammar
            .keys
            .iter()
            .filter(|key| matches!(key.presence, Presence::Optional))
            .map(|key| key.name);
        match self.grammar.choices {
            [choice] if open.all(|key| choice.keys.contains(&key)) => choice.keys.to_vec(),
            _ => Vec::new(),
        }
    }
}

/// The values in a table and its nested tables, under their dotted names.
fn add_leaves<'p>(prefix: &str, value: &'p Value<'p>, leaves: &mut Vec<Leaf<'p>>) {
    let DeValue::Table(entries) = value.get_ref() else {
        return;
    };
    for (key, value) in entries {
        if leaves.len() == DOTTED_NAMES_MAX {
            return;
        }
        let name = format!("{prefix}.{}", key.get_ref());
        if value.get_ref().is_table() {
            add_leaves(&name, value, leaves);
        } else {
            leaves.push((name, key.span(), value));
        }
    }
}
