//! Control records, which the Raft layer writes in control batches between the metadata records.

use super::RecordError;
use super::fields::Fields;
use chaos_common::ids::BrokerId;

/// A control record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlRecord {
    /// A node has become the active controller: the first record of its epoch (type 2).
    LeaderChange {
        /// The new active controller.
        leader: BrokerId,
    },
    /// Begins a snapshot (type 3).
    SnapshotHeader {
        /// The append time of the last record in the snapshot.
        last_contained_timestamp_ms: i64,
    },
    /// Ends a snapshot (type 4).
    SnapshotFooter,
    /// The `kraft.version` feature level (type 5).
    KRaftVersion {
        /// The new feature level.
        level: i16,
    },
    /// The set of voters (type 6).
    Voters,
    /// Any other type.
    Other {
        /// Kafka's control record type ID.
        kind: i16,
    },
}

impl ControlRecord {
    /// Decodes a control record from its key (version and type) and its value. Unused fields are
    /// not read.
    ///
    /// # Errors
    /// The key or value is truncated.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, RecordError> {
        let mut key = Fields::new(key);
        let _version = key.i16()?;
        let kind = key.i16()?;
        let mut value = Fields::new(value);
        let mut body = || {
            let _version = value.i16()?;
            Ok::<_, RecordError>(value)
        };
        Ok(match kind {
            2 => Self::LeaderChange {
                leader: body()?.broker()?,
            },
            3 => Self::SnapshotHeader {
                last_contained_timestamp_ms: body()?.i64()?,
            },
            4 => Self::SnapshotFooter,
            5 => Self::KRaftVersion {
                level: body()?.i16()?,
            },
            6 => Self::Voters,
            other => Self::Other { kind: other },
        })
    }
}
