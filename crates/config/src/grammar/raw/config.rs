//! Reads tables of properties, whose names the grammar does not list.

use std::ops::Range;

use toml::de::{DeInteger, DeTable, DeValue};

use super::{Fields, found};
use crate::grammar::problem::Problem;
use chaos_common::ordering::Order;

/// One property of a `config` table, with numbers and booleans converted to text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    pub key: String,
    /// For an unquoted dotted name, the span of its last part.
    pub key_span: Range<usize>,
    pub value: String,
    pub value_span: Range<usize>,
}

impl Fields<'_> {
    /// The properties in source order; empty if the key is absent.
    pub fn config(&self, key: &str) -> Vec<Property> {
        let Some((rule, Some(value))) = self.lookup(key) else {
            return Vec::new();
        };
        let DeValue::Table(entries) = value.get_ref() else {
            return self
                .wrong_type(rule.name, &rule.kind, value)
                .unwrap_or_default();
        };
        let mut properties = Vec::new();
        self.flatten("", entries, &mut properties);
        properties.order_by_key(|property| property.key_span.start);
        properties
    }

    /// TOML reads `linger.ms = 5` as a nested table.
    fn flatten(&self, prefix: &str, entries: &DeTable<'_>, properties: &mut Vec<Property>) {
        for (name, value) in entries {
            let key = format!("{prefix}{}", name.get_ref());
            let text = match value.get_ref() {
                DeValue::String(text) => text.to_string(),
                DeValue::Boolean(flag) => flag.to_string(),
                DeValue::Float(number) => number.as_str().to_owned(),
                DeValue::Integer(number) => decimal(number),
                DeValue::Table(nested) if !nested.is_empty() => {
                    self.flatten(&format!("{key}."), nested, properties);
                    continue;
                }
                DeValue::Table(_) | DeValue::Array(_) | DeValue::Datetime(_) => {
                    let message = format!(
                        "a property value must be a string, a number or a boolean, not {}",
                        found(value)
                    );
                    self.problems.push(
                        Problem::error(value.span(), message)
                            .hint("write a list as a comma-separated string"),
                    );
                    continue;
                }
            };
            properties.push(Property {
                key,
                key_span: name.span(),
                value: text,
                value_span: value.span(),
            });
        }
    }
}

/// Converts an integer of any base to decimal. One that is too large for any property is left
/// unchanged and rejected later.
fn decimal(number: &DeInteger<'_>) -> String {
    i128::from_str_radix(number.as_str(), number.radix())
        .map_or_else(|_| number.to_string(), |number| number.to_string())
}
