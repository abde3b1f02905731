//! The Java driver's output format: one JSON object per line.
//!
//! Times are microseconds since the group became active, on the driver's clock.

use serde::Deserialize;

use crate::evidence::Warning;
use chaos_audit::consumed::transactions::Transaction;
use chaos_recording::evidence::Observation;

type Latencies = Vec<(u64, u32)>;

/// Maximum line length, far above what the driver writes.
pub(super) const LINE_BYTES_MAX: usize = 16 << 20;

/// One line. Absent fields are empty.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Line {
    /// The driver is ready: client version, JVM, heap limit in bytes, and whether (0 or 1) the
    /// client reports the time that sends wait for metadata and for memory.
    pub(super) ready: Option<(String, String, u64, u8, u8)>,
    pub(super) refused: Option<String>,
    /// The response to `clock N`: N, and `System.nanoTime`.
    pub(super) clock: Option<(u64, i64)>,
    /// Total sends by producer.
    pub(super) sent: Vec<(u32, u64)>,
    /// Errors that records in this and later lines refer to by number.
    pub(super) errors: Vec<ErrorLine>,
    /// Created clients and their creation times. Includes clients whose creation failed, because
    /// their records have outcomes.
    #[serde(rename = "made")]
    pub(super) created: Vec<(usize, i64)>,
    pub(super) metadata: Vec<MetadataLine>,
    /// Metadata events dropped because the driver's buffer was full.
    pub(super) metadata_lost: u64,
    /// Sends that were blocked and have returned.
    pub(super) waits: Vec<WaitLine>,
    /// Send lateness in microseconds, with counts.
    pub(super) late: Vec<(i64, u32)>,
    pub(super) records: Vec<RecordLine>,
    /// Outcomes dropped because the driver's buffer was full.
    #[serde(rename = "untold")]
    pub(super) unreported: u64,
    /// A producer and one of its transactions.
    pub(super) transaction: Option<(u32, Transaction)>,
    /// Records blocked in `send`: producer, topic index, due time. `None`: not reported in this
    /// line.
    pub(super) blocked: Option<Vec<(u32, usize, i64)>>,
    /// Clients: age of the metadata in milliseconds, free bytes of `buffer.memory`.
    pub(super) clients: Vec<(usize, Option<u64>, Option<u64>)>,
    /// The highest recent throttle time of any client, in milliseconds.
    pub(super) throttle: Option<u64>,
    /// The evidence of all clients since it was last reported.
    pub(super) observations: Vec<Observation>,
    pub(super) warnings: Vec<Warning>,
    /// For consumers, since the previous line: records without a due time, bytes of values, and
    /// each latency with its count.
    pub(super) read: Option<(u64, u64, Latencies)>,
    /// For consumers: the sum of their positions, and their lag if it is known.
    pub(super) position: Option<(u64, Option<u64>)>,
    /// The JVM's CPU time in microseconds, resident bytes, threads.
    pub(super) process: Option<(u64, u64, u64)>,
    /// The group is closed, and this is the driver's last line.
    pub(super) last: Option<u8>,
    /// The new end time: no record is due at or after it.
    pub(super) end: Option<i64>,
    /// Everything up to the first time has been reported, and nothing after the second.
    pub(super) t: Option<(i64, i64)>,
}

/// A kind of error: number, `failed` or `indeterminate`, class, code, first message.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct ErrorLine(
    pub(super) i64,
    pub(super) ErrorOutcome,
    pub(super) String,
    pub(super) Option<i16>,
    pub(super) String,
);

/// Whether an error means that the records were certainly not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ErrorOutcome {
    Failed,
    Indeterminate,
}

/// A metadata event: kind, client, time, the node or update version, and the index and new
/// partition count of each changed topic.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct MetadataLine(
    pub(super) MetadataKind,
    pub(super) usize,
    pub(super) i64,
    pub(super) i32,
    pub(super) Vec<(usize, u32)>,
);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MetadataKind {
    Sent,
    Updated,
    /// A Metadata request failed because of a disconnect.
    CutOff,
}

/// A wait: client, 0 for metadata or 1 for memory, end time, duration, and whether it succeeded (0
/// or 1).
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct WaitLine(
    pub(super) usize,
    pub(super) u8,
    pub(super) i64,
    pub(super) u64,
    pub(super) u8,
);

/// A record: producer, topic index, partition (-1: not accepted by the client), due, send and
/// completion times, error (0: none, -1: abandoned by its sender), and its sequence number from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct RecordLine(
    pub(super) u32,
    pub(super) usize,
    pub(super) i32,
    pub(super) i64,
    pub(super) i64,
    pub(super) i64,
    pub(super) i64,
    pub(super) u64,
);

/// The error number of an acknowledged record.
pub(super) const OK: i64 = 0;
/// The error number of a record whose sender stopped waiting.
pub(super) const ABANDONED: i64 = -1;

pub(super) fn parse(text: &[u8]) -> Result<Line, serde_json::Error> {
    serde_json::from_slice(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_parsed_and_absent_fields_are_empty() {
        let text = br#"{"errors":[[1,"indeterminate","TimeoutException",null,"Expiring \"1\""]],"made":[[0,5261]],
            "metadata":[["sent",0,311727,-2,[]],["updated",0,348808,2,[[0,6]]],["cut_off",0,400000,0,[]]],"waits":[[0,0,394874,289497,1]],
            "sent":[[0,1]],"records":[[0,0,3,0,173,823742,0,9]],"late":[[173,2]],"blocked":[],"clients":[[0,null,33554432]],
            "process":[830000,84803584,24],"last":1,"t":[-5,-4]}"#;
        let line = parse(text).unwrap();
        assert_eq!(
            line.errors[0],
            ErrorLine(
                1,
                ErrorOutcome::Indeterminate,
                "TimeoutException".into(),
                None,
                "Expiring \"1\"".into()
            )
        );
        assert_eq!(
            line.metadata[1],
            MetadataLine(MetadataKind::Updated, 0, 348_808, 2, vec![(0, 6)])
        );
        assert_eq!(line.records, [RecordLine(0, 0, 3, 0, 173, 823_742, OK, 9)]);
        assert_eq!(
            (line.blocked.as_deref(), line.clients[0], line.t),
            (
                Some([].as_slice()),
                (0, None, Some(33_554_432)),
                Some((-5, -4))
            )
        );
        assert_eq!(
            parse(br#"{"t":[7,9]}"#).unwrap(),
            Line {
                t: Some((7, 9)),
                ..Line::default()
            }
        );
    }

    #[test]
    fn malformed_truncated_and_unknown_input_is_rejected() {
        let good = br#"{"records":[[0,0,3,0,173,823742,0,9]],"t":[1,2]}"#;
        assert!(
            (0..good.len()).all(|length| parse(&good[..length]).is_err()),
            "a part of a line is no line"
        );
        for bad in [
            r#"{"records":[[0,0,3,0,173,823742,0]]}"#,
            r#"{"records":[[0,0,3,0,173,823742,0,0,0]]}"#,
            r#"{"records":[[-1,0,3,0,173,823742,0,9]]}"#,
            r#"{"records":[[0,0,3,0,173,1e99,0,9]]}"#,
            r#"{"errors":[[1,"perhaps","X",null,""]]}"#,
            r#"{"metadata":[["seen",0,1,1,[]]]}"#,
            r#"{"surprise":1}"#,
            r#"{"t":1}"#,
            r#"{"t":[1,1]}{"t":[2,2]}"#,
            "Exception in thread \"main\"",
        ] {
            assert!(parse(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
