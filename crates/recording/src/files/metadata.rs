//! `metadata.csv`: one row per Metadata request of a producer, up to a limit per second.

use std::collections::BTreeMap;

use super::{cell, millis};
use crate::event::{Event, TimedEvent};

pub(super) const COLUMNS: &str = "time_ms,worker,group,producer,reason,full,topics,request_bytes,\
                                  response_bytes,round_trip_us,node,update_version,outcome";

/// The row limit per group and second. Further requests are counted in `seconds.csv` and recorded
/// in full in `facts.jsonl`. The same limit applies per layer in `layers.csv`.
pub(crate) const ROWS_PER_SECOND_MAX: u32 = 1_000;

/// Limits the rows for requests or layer observations. The result depends only on the events and
/// their order.
#[derive(Debug, Default)]
pub struct RowBudget {
    /// The current second and its row count, per group or layer.
    seen: BTreeMap<String, (i64, u32)>,
    left_out: u64,
}

impl RowBudget {
    /// Whether a row of that group (or layer) is written.
    pub fn admits(&mut self, group: &str, time_us: i64) -> bool {
        let second = time_us.div_euclid(1_000_000);
        let (at, rows) = self.seen.entry(group.to_owned()).or_default();
        *rows = if *at == second { *rows + 1 } else { 1 };
        *at = second;
        let admitted = *rows <= ROWS_PER_SECOND_MAX;
        self.left_out += u64::from(!admitted);
        admitted
    }

    /// The number of rows omitted.
    pub fn left_out(&self) -> u64 {
        self.left_out
    }
}

/// `None` for other events, and beyond the budget.
pub(super) fn row(timed: &TimedEvent, budget: &mut RowBudget) -> Option<[String; 13]> {
    let Event::MetadataRequest {
        group,
        producer,
        reason,
        code: _,
        full,
        topics,
        request_bytes,
        response_bytes,
        round_trip_us,
        node,
        update_version,
        outcome,
    } = &timed.event
    else {
        return None;
    };
    if !budget.admits(group, timed.time_us) {
        return None;
    }
    Some([
        millis(timed.time_us).to_string(),
        timed.worker.to_string(),
        group.clone(),
        producer.0.to_string(),
        reason.clone(),
        cell(*full),
        cell(*topics),
        cell(*request_bytes),
        cell(*response_bytes),
        round_trip_us.to_string(),
        node.to_string(),
        update_version.0.to_string(),
        outcome.clone(),
    ])
}
