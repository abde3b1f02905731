//! Events from tailing the metadata log: records, commits and controller changes. Their times come
//! from the clock that the tail was given.

use std::fmt::Debug;

use super::image::{Change, Image};
use super::record::{ControlRecord, MetadataRecord};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, LeaderEpoch};

/// Receives the events of one tail. It runs on the tail's task, so it must be quick.
pub trait TailObserver: Debug + Send + Sync {
    /// Handles an event. `at` is when the response that caused it arrived.
    fn event(&self, at: Moment, event: &TailEvent<'_>);
}

/// An event from the metadata log tail.
#[derive(Clone, Debug)]
pub enum TailEvent<'a> {
    /// The complete metadata at one offset. Later records are reported individually.
    Image {
        /// The cluster metadata.
        image: &'a Image,
        /// The offset of the last record in the image, or -1 if there is none.
        offset: i64,
        /// The active controller that it was read from.
        controller: BrokerId,
        /// Why it is reported.
        why: ImageReason,
    },
    /// A record arrived, possibly uncommitted. Before the first image, only records that cannot be
    /// applied are reported.
    Record(&'a TailRecord),
    /// The high watermark advanced.
    Committed {
        /// First offset that is not committed.
        high_watermark: i64,
        /// When the previous response, with a lower high watermark, arrived.
        not_before: Option<Moment>,
    },
    /// Records reported as uncommitted were withdrawn: the new active controller lacks them, or its
    /// snapshot does not show whether it has them. An image without them follows.
    Truncated {
        /// The first removed offset.
        to_offset: i64,
        /// The number of removed records.
        records: u64,
    },
    /// The tail switched to another active controller, or lost the current one.
    Followed {
        /// The active controller, or `None` if no controller claims leadership.
        controller: Option<BrokerId>,
        /// Its epoch.
        epoch: Option<LeaderEpoch>,
        /// A human-readable explanation.
        detail: &'a str,
    },
}

/// Why an image is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageReason {
    /// The log has been read for the first time.
    First,
    /// The start of the log was deleted before it was read, so the image is based on a snapshot.
    Snapshot,
    /// Records were truncated or a transaction was aborted. This image includes uncommitted
    /// records.
    Truncated,
    /// Committed records were truncated, so the whole log was read again.
    Reread,
}

/// A record of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TailRecord {
    /// Its offset.
    pub offset: i64,
    /// Epoch of the active controller that wrote it.
    pub controller_epoch: LeaderEpoch,
    /// The batch timestamp in Unix milliseconds, by the controller's clock. It is taken when the
    /// batch is created, before it is written.
    pub timestamp_ms: i64,
    /// The decoded content.
    pub entry: LogEntry,
    /// Its effect on the image.
    pub change: Change,
}

/// The decoded content of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEntry {
    /// A metadata record.
    Metadata(MetadataRecord),
    /// A Raft control record.
    Control(ControlRecord),
    /// A record that cannot be decoded.
    Unreadable {
        /// The decoding error.
        reason: String,
    },
}
