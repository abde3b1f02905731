//! Reads a step's resource limits: a number, a size or `"none"`.
//!
//! As in `values`, `None` means absent or invalid, and an invalid value also records a problem.

use toml::de::DeValue;

use super::{At, Fields};
use crate::grammar::problem::Problem;
use crate::grammar::{CPU_CORES, CPU_THOUSANDTHS, Key, Kind};
use chaos_model::{Ceiling, units};

const NONE: &str = "none";

impl Fields<'_> {
    /// A size within the grammar's bounds, or "none".
    pub fn size_or_none(&self, key: &str) -> Option<Ceiling> {
        let Some((
            Key {
                kind: Kind::SizeOrNone { min, max },
                ..
            },
            Some(value),
        )) = self.lookup(key)
        else {
            return None;
        };
        let text = self.text(key)?;
        if text.value == NONE {
            return Some(Ceiling::Usual);
        }
        match units::size(text.value) {
            Ok(size) => self
                .bounded_size(
                    key,
                    At {
                        value: size,
                        span: value.span(),
                    },
                    *min,
                    *max,
                )
                .map(Ceiling::AtMost),
            Err(error) => {
                let message = format!("`{key}` = \"{}\": {error}", text.value);
                self.problems.push(
                    Problem::error(text.span, message)
                        .hint(format!("{}, or \"{NONE}\"", error.hint())),
                );
                None
            }
        }
    }

    /// A number of cores in thousandths, or "none".
    pub fn cpus_or_none(&self, key: &str) -> Option<Ceiling> {
        let (rule, value) = self.lookup(key)?;
        let value = value?;
        let number = match value.get_ref() {
            DeValue::String(text) if text == NONE => return Some(Ceiling::Usual),
            DeValue::Integer(number) => number.to_string().parse::<f64>().ok(),
            DeValue::Float(number) => number.as_str().parse::<f64>().ok(),
            _ => return self.wrong_type(rule.name, &rule.kind, value),
        };
        // The cast saturates and turns NaN into 0; both results are out of bounds.
        let thousandths = number
            .map(|cores| (cores * 1000.0).round() as u64)
            .filter(|cores| CPU_THOUSANDTHS.contains(cores));
        let [min, max] = CPU_CORES;
        thousandths
            .map(Ceiling::AtMost)
            .or_else(|| self.out_of_bounds(key, value.span(), &format!("between {min} and {max}")))
    }
}
