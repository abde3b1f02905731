//! The events of consumer groups and transactions.
//!
//! A *member* is a position in a group, and a *process* is one incarnation of a member, numbered
//! from 0 in start order.

use serde::{Deserialize, Serialize};

use super::event::Event;
use super::evidence::log;
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_common::masking::Masked;

/// An observation of a consumer group or of transactional producers. Read it through its serialised
/// form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GroupEnvelope {
    pub group: String,
    #[serde(flatten)]
    pub event: GroupEvent,
}

/// A field named `for_us` is the length of a period that ends at the event's time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum GroupEvent {
    /// The group is stable for the first time. Rebalances are measured from here until `Closing`.
    Formed {
        group_id: String,
    },
    Closing,
    Process {
        process: usize,
        member: u32,
        state: ProcessState,
    },
    Failed(MemberFailure),
    Joined {
        process: usize,
        generation: i32,
    },
    Assigned {
        process: usize,
        partitions: Vec<TopicPartition>,
    },
    Revoked {
        process: usize,
        partitions: Vec<TopicPartition>,
    },
    StateLoaded {
        process: usize,
        for_us: i64,
    },
    /// The process exceeded `max.poll.interval.ms`.
    PollTimeout {
        process: usize,
    },
    /// A member of an application has told the coordinator that it leaves.
    Left {
        process: usize,
    },
    /// The session of a member ID has expired. In this period, another member of the same process
    /// was waiting for its partitions.
    SessionExpired {
        process: usize,
        for_us: i64,
    },
    SlowCommit {
        process: usize,
        for_us: i64,
    },
    /// The coordinator's view changed within the period. `None`: it does not respond.
    Coordinator {
        for_us: i64,
        view: Option<CoordinatorView>,
    },
    Sample(Sample),
    Pause(Pause),
    /// The last stable offset stayed below the high watermark without moving.
    Blocked {
        partition: TopicPartition,
        for_us: i64,
    },
    PartitionAdded {
        partition: TopicPartition,
    },
    /// The first record was consumed from a partition that was added during the run.
    FirstConsumed {
        partition: TopicPartition,
    },
    FinalOffsets {
        partitions: Vec<FinalOffsets>,
    },
    Anomaly(Anomaly),
    Audited(GroupAudit),
    /// The totals of a consumer group or a producer group.
    Transactions(TransactionCounts),
}

impl GroupEvent {
    pub fn of(self, group: &str) -> Event {
        Event::ConsumerGroup(Box::new(GroupEnvelope {
            group: group.to_owned(),
            event: self,
        }))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    #[default]
    Starting,
    Running,
    Paused,
    /// SIGTERM was sent.
    Stopping,
    /// SIGKILL was sent.
    Killed,
    Exited,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberFailure {
    pub member: u32,
    pub kind: FailureKind,
    pub detail: String,
    pub last_output: Vec<Masked>,
}

/// Each kind needs an entry in `analysis::verdict::checks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    Crashed,
    Unresponsive,
    InvalidOutput,
}

impl MemberFailure {
    pub fn describe(&self, group: &str) -> String {
        // Its other lines are the events of the protocol.
        let logged = Vec::from_iter(
            self.last_output
                .iter()
                .filter(|line| !line.starts_with('{'))
                .map(|line| log::message(line)),
        );
        let output = match &logged[logged.len().saturating_sub(3)..] {
            [] => String::new(),
            lines => format!("; last output: {}", lines.join(" | ")),
        };
        format!("member `{group}/{}` {}{output}", self.member, self.detail)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoordinatorView {
    pub node: BrokerId,
    pub state: String,
    pub epoch: Option<i32>,
    /// Sorted.
    pub processes: Vec<usize>,
}

impl CoordinatorView {
    pub fn is_rebalancing(&self) -> bool {
        !matches!(self.state.as_str(), "Stable" | "Empty" | "Dead")
    }
}

/// Current lags, and counts since the previous sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    pub lag: Option<u64>,
    pub committed_lag: Option<u64>,
    pub from_followers: Option<u64>,
    pub processed: u64,
    /// Records below the highest offset processed before them.
    pub reread: u64,
    pub two_owners: u64,
    pub commits: u64,
    pub commit_failures: u64,
    /// The time that members were blocked in commits. Applications and runs before 1.1.0 do not
    /// report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit_us: Option<u64>,
    /// Lines cut short by the end of their process.
    pub cut_reports: u64,
    /// The longest wait behind an open transaction that was too short for `Blocked`.
    pub blocked_us: i64,
}

/// A period in which a partition had a record due and none was processed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    pub partition: TopicPartition,
    pub for_us: i64,
    /// From its start: until the leader last was unreachable or had nothing to read.
    pub unavailable_us: i64,
    /// From its start: until an open transaction last hid all unread records.
    pub blocked_us: i64,
    /// The time that its last owner spent on other partitions.
    pub busy_us: i64,
    /// Whether its last owner's poll loop was running at the end.
    pub was_polling: bool,
    pub resumed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalOffsets {
    #[serde(flatten)]
    pub partition: TopicPartition,
    pub high_watermark: Option<i64>,
    pub position: i64,
    pub committed: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnomalyKind {
    Skipped,
    Reprocessed,
    OutOfOrder,
    Truncated,
    AbortedSeen,
}

/// Records that the audit flagged. Offsets between the first and the last may be transaction
/// markers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anomaly {
    pub kind: AnomalyKind,
    pub partition: TopicPartition,
    pub first_offset: u64,
    pub last_offset: u64,
    pub records: u64,
    /// When the group read them, or moved past them.
    pub at_us: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupAudit {
    /// Why the counts are unknown.
    pub incomplete: Option<String>,
    pub unread: u64,
    pub output_duplicated: Option<u64>,
    pub output_lost: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransactionOutcome {
    Committed,
    Aborted,
    Indeterminate,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionCounts {
    pub committed: u64,
    pub aborted: u64,
    pub indeterminate: u64,
    pub longest_ms: u64,
    /// Known only for producers, after a complete audit.
    pub not_atomic: Option<u64>,
    /// The records in the committed ones. Known only for producers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed_records: Option<u64>,
}

impl TransactionCounts {
    pub fn add(&mut self, outcome: TransactionOutcome, duration_us: u64) {
        *match outcome {
            TransactionOutcome::Committed => &mut self.committed,
            TransactionOutcome::Aborted => &mut self.aborted,
            TransactionOutcome::Indeterminate => &mut self.indeterminate,
        } += 1;
        self.longest_ms = self.longest_ms.max(duration_us / 1_000);
    }
}
