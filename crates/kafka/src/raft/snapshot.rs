//! Reads a metadata snapshot (header, records, footer) from fetched chunks.
//!
//! A chunk can end anywhere. Each batch is replayed as soon as it is complete, so at most one is
//! buffered.

use bytes::{Bytes, BytesMut};

use super::event::LogEntry;
use super::image::{Change, Image};
use super::local_log::{OffsetAndEpoch, Skipped, apply_entry, decode_entry};
use super::record::{ControlRecord, MetadataRecord};
use crate::wire::log::{LogError, next_batch};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SnapshotError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("received data at position {reported}, expected {requested}")]
    Position { requested: i64, reported: i64 },
    #[error("received no data at position {position} of {size}")]
    Empty { position: i64, size: i64 },
    #[error("the snapshot ends at {size} bytes without a footer")]
    NoFooter { size: i64 },
    #[error("invalid snapshot record: {reason}")]
    InvalidRecord { reason: String },
}

#[derive(Debug)]
pub(super) struct SnapshotReader {
    pub(super) at: OffsetAndEpoch,
    pub(super) position: i64,
    rest: BytesMut,
    pub(super) image: Image,
    pub(super) skipped: Skipped,
    has_footer: bool,
}

impl SnapshotReader {
    /// Starts reading the snapshot that ends at this point.
    pub(super) fn new(at: OffsetAndEpoch) -> Self {
        Self {
            at,
            position: 0,
            rest: BytesMut::new(),
            image: Image::default(),
            skipped: Skipped::default(),
            has_footer: false,
        }
    }

    /// Adds a chunk and returns whether it was the last.
    pub(super) fn push(
        &mut self,
        position: i64,
        size: i64,
        chunk: &Bytes,
    ) -> Result<bool, SnapshotError> {
        if position != self.position {
            return Err(SnapshotError::Position {
                requested: self.position,
                reported: position,
            });
        }
        if chunk.is_empty() {
            return Err(SnapshotError::Empty { position, size });
        }
        self.position += chunk.len() as i64;
        self.rest.extend_from_slice(chunk);
        let mut rest = std::mem::take(&mut self.rest).freeze();
        while let Some(batch) = next_batch(&mut rest)? {
            for record in batch.records() {
                self.replay(&decode_entry(batch.is_control, &record?))?;
            }
        }
        self.rest = BytesMut::from(rest);
        match self.position < size {
            true => Ok(false),
            false if self.has_footer && self.rest.is_empty() => Ok(true),
            false => Err(SnapshotError::NoFooter { size }),
        }
    }

    /// One record that cannot be applied invalidates the whole snapshot.
    fn replay(&mut self, entry: &LogEntry) -> Result<(), SnapshotError> {
        match entry {
            LogEntry::Control(ControlRecord::SnapshotFooter) => self.has_footer = true,
            LogEntry::Metadata(MetadataRecord::Other { api_key }) => {
                *self.skipped.by_kind.entry(*api_key).or_default() += 1;
            }
            _ => {}
        }
        match apply_entry(&mut self.image, entry) {
            Change::Refused { reason } => Err(SnapshotError::InvalidRecord { reason }),
            _ => Ok(()),
        }
    }
}
