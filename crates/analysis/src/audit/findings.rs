//! The audit's results as plain values. Field names are an interface: `docs/reference/output.md`
//! lists them.

use serde::{Deserialize, Serialize};

use chaos_recording::audit::AuditCounts;

/// The contents of the topics, compared with the outcomes that clients reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditFinding {
    /// How long reading took.
    pub(crate) took_ms: u64,
    /// Partitions that the audit tried to read.
    pub(crate) partitions: u64,
    /// Records that were read.
    pub(crate) records: u64,
    /// Control records that were read. They are not included in `records`.
    pub(crate) control_records: u64,
    /// Offsets that have no record.
    pub(crate) missing_offsets: u64,
    /// Records from no producer of this run.
    pub(crate) foreign: u64,
    /// Records with a broken checksum.
    pub(crate) corrupt: u64,
    /// Records too short for a checksum.
    pub(crate) unchecked: u64,
    /// Records that producers passed to `send()`.
    pub(crate) sent: u64,
    /// Record outcomes that clients reported.
    pub(crate) outcomes: u64,
    /// Records whose outcomes exceeded the audit's tracking limit.
    pub(crate) refused: u64,
    /// Counts over all producers.
    pub totals: AuditCounts,
    /// Counts by group.
    pub groups: Vec<AuditedGroup>,
    /// Groups whose records are too short to identify their producer.
    pub(crate) unidentified: Vec<String>,
    /// Partitions that could not be read.
    pub(crate) unread: Vec<UnreadFinding>,
    /// Where acknowledged records were lost, largest loss first.
    pub lost: Vec<LostFinding>,
    /// Lost records that are not listed in `lost` because there were too many ranges.
    #[serde(rename = "lost_untold")]
    pub lost_unlisted: u64,
}

/// The audit counts of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditedGroup {
    /// The group's name.
    pub name: String,
    /// Its record counts.
    #[serde(flatten)]
    pub counts: AuditCounts,
}

/// A partition that could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnreadFinding {
    /// The topic.
    pub(crate) topic: String,
    /// The partition.
    pub(crate) partition: i32,
    /// Why reading failed.
    pub(crate) why: String,
}

/// Acknowledged records that were lost at one position in a partition's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostFinding {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The number of lost records.
    pub records: u64,
    /// The number of affected producers.
    pub producers: u64,
    /// The records were due after this time, in ms since the start of `steady`. `None` if unknown.
    pub due_after_ms: Option<i64>,
    /// The records were due before this time.
    pub due_before_ms: Option<i64>,
    /// The first offset written by the leader of `leader_epoch`, where the other replicas
    /// truncated. `None` if no leader change caused the loss.
    pub truncated_at: Option<i64>,
    /// That leader's epoch.
    pub leader_epoch: Option<i32>,
    /// That leader. `None` if its election was not observed.
    pub leader: Option<i32>,
    /// When the controller recorded the election.
    pub elected_ms: Option<i64>,
    /// Whether the election was unclean. `None` if unknown.
    pub is_unclean: Option<bool>,
    /// The last step before the election.
    pub step: Option<u32>,
    /// A description of where the records were lost.
    pub in_words: String,
}

impl AuditFinding {
    /// Whether the audit covered all records of `group`, or of all groups if `None`.
    pub(crate) fn is_complete(&self, group: Option<&str>) -> bool {
        let is_identified = !self
            .unidentified
            .iter()
            .any(|name| group.is_none_or(|group| name == group));
        self.unread.is_empty() && self.refused == 0 && is_identified
    }

    /// How many indeterminate records are not in the log. `None` if one could be among the records
    /// that were not read or not identified.
    pub(crate) fn indeterminate_absent(&self, group: Option<&str>) -> Option<u64> {
        let counts = self.counts(group);
        let is_known = self.is_complete(group) && self.corrupt == 0 && counts.unreported_found == 0;
        is_known.then(|| {
            counts
                .indeterminate
                .saturating_sub(counts.indeterminate_found)
        })
    }

    /// What the audit left out. `None` if it is complete.
    pub(crate) fn gap(&self, group: Option<&str>) -> Option<String> {
        if self.is_complete(group) {
            None
        } else {
            super::remarks(self).pop()
        }
    }

    /// The counts of `group`, or the totals if `None`.
    pub(crate) fn counts(&self, group: Option<&str>) -> AuditCounts {
        match group {
            None => self.totals,
            Some(name) => self
                .groups
                .iter()
                .find(|group| group.name == name)
                .map_or_else(AuditCounts::default, |group| group.counts),
        }
    }
}
