//! Describes the audit's results in text.

use super::findings::AuditFinding;
use super::lost::Election;
use chaos_common::digits::grouped;
use chaos_common::ids::LeaderEpoch;
use chaos_recording::audit::LostPlace;

pub(super) fn loss_position(
    loss_position: LostPlace,
    election: Option<Election>,
    is_deleted: bool,
) -> String {
    match loss_position {
        LostPlace::LeaderChange {
            epoch_before,
            epoch,
            start_offset,
        } => {
            let LeaderEpoch(epoch) = epoch;
            let elected = match election {
                Some(Election {
                    leader,
                    is_unclean: true,
                    ..
                }) => {
                    format!(
                        "broker {leader} was elected (epoch {epoch}) although it was not in sync"
                    )
                }
                Some(Election { leader, .. }) => {
                    format!("broker {leader} became the leader (epoch {epoch})")
                }
                None => format!("a new leader was elected (epoch {epoch})"),
            };
            let replaced = match epoch_before {
                Some(LeaderEpoch(before)) => format!("records of epoch {before}"),
                None => "earlier records".to_owned(),
            };
            format!("{elected} and overwrote {replaced} from offset {start_offset}")
        }
        LostPlace::BeforeStart { log_start_offset } => {
            format!(
                "removed by retention or DeleteRecords; the log starts at offset \
                 {log_start_offset}"
            )
        }
        LostPlace::WithinEpoch {
            epoch: LeaderEpoch(epoch),
        } => format!("missing within leader epoch {epoch}"),
        LostPlace::SinceEpoch {
            epoch: LeaderEpoch(epoch),
        } => {
            format!(
                "in epoch {epoch} or later; the log has more leader epochs than the audit tracks"
            )
        }
        LostPlace::AtEnd {
            epoch: LeaderEpoch(epoch),
            end_offset,
        } => {
            format!(
                "the log ends at offset {end_offset}, in epoch {epoch}; later records are missing"
            )
        }
        LostPlace::Nowhere | LostPlace::NoPartition if is_deleted => {
            "the topic was deleted".to_owned()
        }
        LostPlace::NoPartition => "the partition no longer exists".to_owned(),
        LostPlace::Nowhere => "the log has no record from their producer".to_owned(),
    }
}

/// Summarises the loss of acknowledged records. `None` if a complete audit found them all.
pub(crate) fn sentence(audit: &AuditFinding) -> Option<String> {
    let lost = audit.totals.lost;
    let rest = if audit.is_complete(None) {
        ""
    } else {
        " in the audited data"
    };
    match audit.lost.first() {
        _ if lost == 0 && rest.is_empty() => None,
        _ if lost == 0 => Some(format!(
            "The audit found no loss, but is incomplete: {}.",
            remarks(audit).pop().unwrap_or_default()
        )),
        None => Some(format!("{}{rest}.", lost_count(lost))),
        Some(place) => {
            let most = if place.records == lost {
                String::new()
            } else {
                format!("most ({}) ", grouped(place.records))
            };
            Some(format!(
                "{}{rest}, {most}in {}/{}: {}.",
                lost_count(lost),
                place.topic,
                place.partition,
                place.in_words
            ))
        }
    }
}

fn lost_count(lost: u64) -> String {
    if lost == 1 {
        "1 acknowledged record was lost".to_owned()
    } else {
        format!("{} acknowledged records were lost", grouped(lost))
    }
}

/// One line for each other notable audit result.
pub fn remarks(audit: &AuditFinding) -> Vec<String> {
    let mut remarks = count_remarks(audit);
    let unread = audit.unread.len();
    if let Some(first) = audit.unread.first() {
        let topic = &first.topic;
        let partition = first.partition;
        let why = &first.why;
        remarks.push(format!(
            "{unread} of {} partitions could not be read: {topic}/{partition}: {why}",
            audit.partitions
        ));
    }
    for group in &audit.unidentified {
        remarks.push(format!(
            "records of group `{group}` have no ID and were not audited; increase `record.size`, \
             or keep `id-header`"
        ));
    }
    remarks
}

fn count_remarks(audit: &AuditFinding) -> Vec<String> {
    let mut remarks = Vec::new();
    let totals = &audit.totals;
    let mut remark = |count: u64, singular: &str, many: &str, text: &str| {
        if count > 0 {
            remarks.push(format!(
                "{} {} {text}",
                grouped(count),
                if count == 1 { singular } else { many }
            ));
        }
    };
    let not_acknowledged =
        totals.failed_found + totals.indeterminate_found + totals.unreported_found;
    let deleted =
        (totals.acknowledged + not_acknowledged).saturating_sub(totals.found + totals.lost);
    let how = if audit.missing_offsets > 0 {
        "compacted, or deleted by the plan"
    } else {
        "deleted by the plan"
    };
    remark(
        deleted,
        "acknowledged record was",
        "acknowledged records were",
        &format!("{how} (not counted as lost)"),
    );
    remark(
        totals.indeterminate_found,
        "indeterminate record is",
        "indeterminate records are",
        "in the log",
    );
    if let Some(absent) = audit.indeterminate_absent(None) {
        remark(
            absent,
            "indeterminate record is",
            "indeterminate records are",
            "not in the log",
        );
    }
    remark(
        totals.duplicated,
        "duplicate is",
        "duplicates are",
        "in the log",
    );
    remark(
        totals.out_of_order,
        "record was",
        "records were",
        "reordered: written after a later record of the same producer and partition",
    );
    remark(
        totals.failed_found,
        "record is",
        "records are",
        "in the log although the producer reported a definite failure",
    );
    remark(
        audit.corrupt,
        "record is",
        "records are",
        "corrupt (checksum mismatch)",
    );
    remark(
        audit.foreign,
        "record was",
        "records were",
        "not written by a producer of this run",
    );
    remark(
        totals.unreported_found,
        "record is",
        "records are",
        "in the log without a reported outcome for that partition",
    );
    remark(
        audit.missing_offsets,
        "offset has",
        "offsets have",
        "no record, because of compaction or a gap",
    );
    remark(
        audit.refused,
        "record was",
        "records were",
        "not audited because the audit reached its record limit",
    );
    remarks
}
