//! A member's settings and the events that it reports. `crates/member/src/PROTOCOL.md` specifies the
//! events.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};

use chaos_common::ids::{PartitionIndex, TopicName, TopicPartition};
use chaos_model::{Commit, TransactionSpec};
use chaos_recording::evidence::Observation;
use chaos_recording::groups::TransactionOutcome;

/// The first line of a member's standard input. It holds credentials, so it has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Settings {
    pub group: String,
    pub topics: Vec<TopicName>,
    pub process: Duration,
    pub on_assign: Duration,
    pub commit: Commit,
    pub output: Option<TopicName>,
    pub transaction: Option<TransactionSpec>,
    pub consumer: BTreeMap<String, String>,
    /// The properties of the producer that writes to `output`.
    pub producer: BTreeMap<String, String>,
}

impl Settings {
    /// The Java program has no JSON parser. It reads `NAME:BASE64` words, and every name comes from
    /// a fixed list.
    pub(super) fn for_java(&self) -> String {
        let mut settings = vec![
            ("group", self.group.clone()),
            (
                "topics",
                self.topics
                    .iter()
                    .map(TopicName::as_str)
                    .collect::<Vec<_>>()
                    .join(","),
            ),
            ("process", self.process.as_nanos().to_string()),
            ("on-assign", self.on_assign.as_nanos().to_string()),
            ("commit", self.commit.name().to_owned()),
        ];
        settings.extend(
            self.output
                .as_ref()
                .map(|topic| ("output", topic.to_string())),
        );
        settings.extend(self.transaction.iter().flat_map(java_transaction));
        let word = |prefix: &str, name: &str, value: &String| {
            format!("{prefix}{name}:{} ", BASE64_STANDARD.encode(value))
        };
        let consumer = self
            .consumer
            .iter()
            .map(|(name, value)| word("consumer.", name, value));
        let producer = self
            .producer
            .iter()
            .map(|(name, value)| word("producer.", name, value));
        settings
            .iter()
            .map(|(name, value)| word("", name, value))
            .chain(consumer)
            .chain(producer)
            .collect()
    }
}

/// The settings that the Java class `Transactions` reads.
pub fn java_transaction(spec: &TransactionSpec) -> [(&'static str, String); 3] {
    [
        ("transaction.duration", spec.duration.as_nanos().to_string()),
        ("transaction.abort-ratio", format!("{:?}", spec.abort_ratio)),
        ("transaction.timeout", spec.timeout.as_millis().to_string()),
    ]
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Line {
    #[serde(flatten)]
    pub event: MemberEvent,
    /// A monotonic clock with any origin.
    pub clock_us: Option<i64>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    tag = "name",
    rename_all = "snake_case",
    rename_all_fields = "camelCase"
)]
pub enum MemberEvent {
    StartupComplete {
        version: Option<String>,
    },
    PartitionsAssigned {
        partitions: Vec<TopicPartition>,
        /// `state_loaded` follows.
        #[serde(default)]
        loading: bool,
    },
    PartitionsRevoked {
        partitions: Vec<TopicPartition>,
    },
    RecordsConsumed {
        count: u64,
        partitions: Vec<Consumed>,
    },
    OffsetsCommitted {
        success: bool,
        error: Option<String>,
        #[serde(default)]
        offsets: Vec<Position>,
        /// How long the commit blocked the member.
        duration_us: Option<u64>,
    },
    ShutdownComplete,
    Heartbeat {
        /// How long the commit in progress has been blocking.
        commit_us: Option<u64>,
    },
    GroupJoined {
        generation: i32,
    },
    StateLoaded,
    PollTimeout,
    Positions {
        offsets: Vec<Position>,
        from_followers: Option<u64>,
    },
    TransactionEnded {
        outcome: TransactionOutcome,
        duration_us: u64,
    },
    ClientError {
        error: String,
    },
    Observed {
        #[serde(default)]
        observations: Vec<Observation>,
        /// The number and the first of each kind of log line.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        warnings: Vec<(u64, String)>,
    },
    #[serde(other)]
    Unknown,
}

/// Consecutive offsets of one partition that a member has finished processing.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Consumed {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub min_offset: i64,
    pub max_offset: i64,
    #[serde(default)]
    pub bytes: u64,
    /// The fingerprints of the first and last record. See `payload::fingerprint`.
    pub fingerprints: Option<[u32; 2]>,
    /// Scheduled send times, each with the number of consecutive records that share it.
    #[serde(default)]
    pub due_us: Vec<(i64, u32)>,
}

impl Consumed {
    pub fn name(&self) -> TopicPartition {
        TopicPartition {
            topic: self.topic.clone(),
            partition: self.partition,
        }
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Position {
    #[serde(flatten)]
    pub partition: TopicPartition,
    pub offset: i64,
}

/// No real offset or time is this large, and sums of smaller ones cannot overflow.
const NUMBER_MAX: i64 = 1 << 56;

const RANGE_MAX: i64 = i32::MAX as i64;

impl Line {
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        let line: Self = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        let is_time = |us: i64| (-NUMBER_MAX..NUMBER_MAX).contains(&us);
        let is_range = |range: &Consumed| {
            (0..NUMBER_MAX).contains(&range.min_offset)
                && (range.min_offset..range.min_offset + RANGE_MAX).contains(&range.max_offset)
                && range.bytes < 1 << 40
                && range.due_us.iter().all(|(us, _)| is_time(*us))
        };
        let is_valid = match &line.event {
            MemberEvent::RecordsConsumed { partitions, .. } => partitions.iter().all(is_range),
            MemberEvent::Positions { offsets, .. } => offsets
                .iter()
                .all(|position| (0..NUMBER_MAX).contains(&position.offset)),
            MemberEvent::OffsetsCommitted {
                duration_us: Some(us),
                ..
            }
            | MemberEvent::Heartbeat {
                commit_us: Some(us),
            } => *us < NUMBER_MAX.unsigned_abs(),
            MemberEvent::Observed {
                observations,
                warnings,
            } => observations
                .iter()
                .map(|observation| observation.count)
                .chain(warnings.iter().map(|(count, _)| *count))
                .all(|count| count < 1 << 32),
            _ => true,
        };
        if is_valid && line.clock_us.is_none_or(is_time) {
            Ok(line)
        } else {
            Err("an offset, size or time is out of range".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(text: &str) -> Result<MemberEvent, String> {
        Line::parse(text.as_bytes()).map(|line| line.event)
    }

    #[test]
    fn the_events_of_verifiable_clients_need_no_further_fields() {
        let range = r#"{"topic":"t","partition":1,"count":3,"minOffset":4,"maxOffset":6}"#;
        let consumed = event(&format!(
            r#"{{"timestamp":1,"name":"records_consumed","count":3,"partitions":[{range}]}}"#
        ));
        assert!(matches!(
            consumed,
            Ok(MemberEvent::RecordsConsumed { partitions, .. }) if partitions[0].max_offset == 6
        ));
        assert_eq!(
            event(r#"{"name":"startup_complete"}"#),
            Ok(MemberEvent::StartupComplete { version: None })
        );
        assert_eq!(
            event(r#"{"name":"shutdown_complete","timestamp":1}"#),
            Ok(MemberEvent::ShutdownComplete)
        );
        assert_eq!(
            event(r#"{"name":"record_data","key":null}"#),
            Ok(MemberEvent::Unknown)
        );
    }

    #[test]
    fn impossible_ranges_and_other_text_are_rejected() {
        for (min, max) in [(5, 4), (-1, 3), (0, i64::MAX), (i64::MAX, i64::MAX)] {
            let range =
                format!(r#"{{"topic":"t","partition":1,"minOffset":{min},"maxOffset":{max}}}"#);
            assert!(
                event(&format!(
                    r#"{{"name":"records_consumed","count":1,"partitions":[{range}]}}"#
                ))
                .is_err(),
                "{range}"
            );
        }
        assert!(
            [
                "Segmentation fault",
                "{}",
                "[1]",
                r#"{"name":"group_joined"}"#
            ]
            .into_iter()
            .all(|text| event(text).is_err())
        );
    }
}
