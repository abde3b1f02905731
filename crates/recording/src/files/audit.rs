//! `audit.csv`, `audit-partitions.csv` and `lost.csv`: the topics' contents compared with the
//! clients' outcomes. Written only for audited runs.

use super::{cell, millis};
use crate::audit::{AuditPair, AuditPartition, EpochStart, LostPlace, LostRecords};

/// Name of the table of producers and partitions.
pub(crate) const AUDIT: &str = "audit.csv";
/// Name of the table of partitions.
pub(crate) const AUDIT_PARTITIONS: &str = "audit-partitions.csv";
/// Name of the table of lost records, which exists only if records were lost.
pub(crate) const LOST: &str = "lost.csv";

pub(super) const PAIR_COLUMNS: &str = "group,producer,topic,partition,acknowledged,found,lost,\
                                       duplicated,out_of_order,failed,failed_found,indeterminate,\
                                       indeterminate_found,untold_found";
pub(super) const PARTITION_COLUMNS: &str = "topic,partition,log_start_offset,end_offset,records,\
                                            control_records,missing_offsets,foreign,corrupt,\
                                            unchecked,epochs,unread";
pub(super) const LOST_COLUMNS: &str = "group,producer,topic,partition,first_sequence,\
                                       last_sequence,records,due_after_ms,due_before_ms,place,\
                                       epoch_before,epoch,offset";

pub(super) fn pair_row(pair: &AuditPair) -> Vec<String> {
    let AuditPair {
        group,
        producer,
        topic,
        partition,
        counts,
    } = pair;
    let mut row = vec![
        group.clone(),
        producer.0.to_string(),
        topic.to_string(),
        partition.to_string(),
    ];
    row.extend(counts.in_order().map(|count| count.to_string()));
    row
}

pub(super) fn partition_row(log: &AuditPartition) -> Vec<String> {
    let mut row = vec![log.topic.to_string(), log.partition.to_string()];
    if let Some(reason) = &log.unread {
        row.extend(std::iter::repeat_n(String::new(), 9));
        row.push(reason.clone());
        return row;
    }
    row.extend([log.log_start_offset, log.end_offset].map(|offset| offset.to_string()));
    let counts = [
        log.records,
        log.control_records,
        log.missing_offsets,
        log.foreign,
        log.corrupt,
        log.unchecked,
    ];
    row.extend(counts.map(|count| count.to_string()));
    let epoch = |start: &EpochStart| format!("{}@{}", start.epoch.0, start.start_offset);
    row.extend([
        log.epochs.iter().map(epoch).collect::<Vec<_>>().join(" "),
        String::new(),
    ]);
    row
}

pub(super) fn lost_row(lost: &LostRecords) -> Vec<String> {
    let (place, before, epoch, offset) = match lost.place {
        LostPlace::LeaderChange {
            epoch_before,
            epoch,
            start_offset,
        } => (
            "leader_change",
            epoch_before.map(|epoch| epoch.0),
            Some(epoch.0),
            Some(start_offset),
        ),
        LostPlace::BeforeStart { log_start_offset } => {
            ("before_start", None, None, Some(log_start_offset))
        }
        LostPlace::WithinEpoch { epoch } => ("within_epoch", None, Some(epoch.0), None),
        LostPlace::SinceEpoch { epoch } => ("since_epoch", None, Some(epoch.0), None),
        LostPlace::AtEnd { epoch, end_offset } => ("at_end", None, Some(epoch.0), Some(end_offset)),
        LostPlace::Nowhere => ("nowhere", None, None, None),
        LostPlace::NoPartition => ("no_partition", None, None, None),
    };
    vec![
        lost.group.clone(),
        lost.producer.0.to_string(),
        lost.topic.to_string(),
        lost.partition.to_string(),
        lost.first_sequence.to_string(),
        lost.last_sequence.to_string(),
        lost.records.to_string(),
        cell(lost.due_after_us.map(millis)),
        cell(lost.due_before_us.map(millis)),
        place.to_owned(),
        cell(before),
        cell(epoch),
        cell(offset),
    ]
}
