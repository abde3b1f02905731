//! Totals of record and batch errors, by group, kind and code. These errors are measurements, not
//! failures of this program.

use std::collections::BTreeMap;

use crate::event::{Event, TimedEvent};

/// The kind for batches that were retried after an error, so that no record failed.
const RETRIED: &str = "BatchRetried";

/// The key by which errors are totalled.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorKey {
    /// The group.
    pub group: String,
    /// As in [`Event::RecordErrors`]. Empty for retried batches.
    pub outcome: String,
    /// The Java client's exception class, or `BatchRetried`.
    pub kind: String,
    /// The Kafka error code, if there is one.
    pub code: Option<i16>,
}

/// The total for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorSum {
    /// The number of records, or of retried batches.
    pub count: u64,
    /// The time of the first error.
    pub first_us: i64,
    /// The time of the last error.
    pub last_us: i64,
    /// The first error's message.
    pub text: String,
}

impl ErrorKey {
    /// Whether its records failed or are indeterminate.
    pub fn is_failure(&self) -> bool {
        ["failed", "indeterminate"].contains(&self.outcome.as_str())
    }

    pub fn is_retry(&self) -> bool {
        self.outcome.is_empty()
    }
}

impl ErrorSum {
    /// The first message, without the outcome that `text` begins with.
    pub fn message(&self, key: &ErrorKey) -> &str {
        self.text
            .get(key.outcome.len() + ": ".len()..)
            .unwrap_or_default()
    }
}

/// The error totals of a run.
#[derive(Clone, Debug, Default)]
pub struct ErrorLedger {
    sums: BTreeMap<ErrorKey, ErrorSum>,
}

impl ErrorLedger {
    /// Adds an event. Returns whether it was an error.
    pub fn fold(&mut self, timed: &TimedEvent) -> bool {
        match &timed.event {
            Event::RecordErrors {
                group,
                outcome,
                kind,
                code,
                text,
                count,
                first_us,
                last_us,
            } => {
                let key = ErrorKey {
                    group: group.clone(),
                    outcome: outcome.clone(),
                    kind: kind.clone(),
                    code: *code,
                };
                let text = format!("{outcome}: {text}");
                self.add(
                    key,
                    ErrorSum {
                        count: *count,
                        first_us: *first_us,
                        last_us: *last_us,
                        text,
                    },
                );
            }
            Event::BatchError {
                group,
                node,
                code,
                retried: true,
                topic,
                partition,
                ..
            } => {
                let key = ErrorKey {
                    group: group.clone(),
                    outcome: String::new(),
                    kind: RETRIED.to_owned(),
                    code: Some(*code),
                };
                let text =
                    format!("retried; first occurred for {topic}/{partition} on node {node}");
                self.add(
                    key,
                    ErrorSum {
                        count: 1,
                        first_us: timed.time_us,
                        last_us: timed.time_us,
                        text,
                    },
                );
            }
            _ => return false,
        }
        true
    }

    /// All totals, sorted by key.
    pub fn sums(&self) -> impl ExactSizeIterator<Item = (&ErrorKey, &ErrorSum)> {
        self.sums.iter()
    }

    fn add(&mut self, key: ErrorKey, more: ErrorSum) {
        let sum = self
            .sums
            .entry(key)
            .or_insert(ErrorSum { count: 0, ..more });
        sum.count += more.count;
        sum.first_us = sum.first_us.min(more.first_us);
        sum.last_us = sum.last_us.max(more.last_us);
    }
}
