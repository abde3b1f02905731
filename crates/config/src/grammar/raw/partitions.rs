//! Reads the partitions and replica lists of steps.
//!
//! As in `values`, `None` means absent or invalid, and an invalid value also records a problem.

use toml::de::DeValue;

use super::values::ID;
use super::{At, Fields};
use crate::grammar::PARTITION;

/// Replicas of one partition, or of each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OneOrEach {
    One(At<Vec<At<u64>>>),
    Each(Vec<At<Vec<At<u64>>>>),
}

impl Fields<'_> {
    /// A partition index, or `Some(None)` for all partitions.
    pub fn partition_or_all(&self, key: &str) -> Option<Option<At<u64>>> {
        let (rule, value) = self.lookup(key)?;
        let Some(value) = value else {
            return Some(None);
        };
        match value.get_ref() {
            DeValue::String(text) if text == "all" => Some(None),
            DeValue::Integer(_) => self.integer_at(key, &PARTITION, value).map(Some),
            _ => self.wrong_type(rule.name, &rule.kind, value),
        }
    }

    pub fn one_or_each(&self, key: &str) -> Option<OneOrEach> {
        let (rule, value) = self.lookup(key)?;
        let value = value?;
        let items = self.items(rule, value)?;
        let is_each = items.iter().any(|item| item.get_ref().is_array());
        let row = |row| self.integers(rule, &ID, row);
        if is_each {
            items
                .iter()
                .map(row)
                .collect::<Option<Vec<_>>>()
                .map(OneOrEach::Each)
        } else {
            row(value).map(OneOrEach::One)
        }
    }
}
