//! `recovery.csv`: outages by step, producer and partition, as computed by `analysis`.

use std::path::Path;

use super::replace::replace_table;
use super::{cell, millis};
use crate::error::Result;
use chaos_common::ids::{PartitionIndex, ProducerIndex, StepNumber, TopicName};

pub(super) const COLUMNS: &str = "step,worker,group,producer,topic,partition,last_ok_ms,\
                                  first_due_unserved_ms,first_error_ms,first_ok_ms,outage_ms,\
                                  recovered";

/// What a step did to one producer's partition. Times in microseconds since the start of `steady`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryRow {
    /// The step. `None` if no step was close in time.
    pub step: Option<StepNumber>,
    /// The load-generating process.
    pub worker: u32,
    /// The group.
    pub group: String,
    /// The producer.
    pub producer: ProducerIndex,
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The last acknowledgement before the outage.
    pub last_ok_us: Option<i64>,
    /// The scheduled send time of the first record after it. `None` if there was no outage.
    pub first_due_us: Option<i64>,
    /// The first batch error during the outage.
    pub first_error_us: Option<i64>,
    /// The acknowledgement that ended it.
    pub first_ok_us: Option<i64>,
    /// The outage's duration, up to the end of the data if it did not end. 0 means no outage.
    pub outage_us: i64,
    /// Whether acknowledgements resumed.
    pub recovered: bool,
}

/// Replaces the table.
///
/// # Errors
/// If it cannot be written.
pub fn write_recovery(path: &Path, rows: &[RecoveryRow]) -> Result<()> {
    write_recovery_rows(path, rows.iter().cloned())
}

pub fn write_recovery_rows(path: &Path, rows: impl Iterator<Item = RecoveryRow>) -> Result<()> {
    replace_table(path, COLUMNS, rows.map(|row| cells(&row)))
}

fn cells(row: &RecoveryRow) -> [String; 12] {
    [
        cell(row.step),
        row.worker.to_string(),
        row.group.clone(),
        row.producer.0.to_string(),
        row.topic.to_string(),
        row.partition.to_string(),
        cell(row.last_ok_us.map(millis)),
        cell(row.first_due_us.map(millis)),
        cell(row.first_error_us.map(millis)),
        cell(row.first_ok_us.map(millis)),
        millis(row.outage_us).to_string(),
        row.recovered.to_string(),
    ]
}
