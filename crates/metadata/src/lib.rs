//! A client's cluster metadata: an immutable snapshot, and the cell that publishes it.
//!
//! Reads take no lock, and a snapshot is replaced as a whole, so no reader sees a partial update.
//! `kafka::core::metadata` decides when to refresh it.
//!
//! It uses only `common`, so that `benches/snapshot_swap` builds without the Kafka client.

mod cell;
mod changes;
#[cfg(test)]
mod loom_tests;
mod pool;
mod snapshot;

pub use cell::SnapshotCell;
pub use changes::{CountChange, LeaderChange, SnapshotChanges};
pub use pool::ViewPool;
pub use snapshot::{PartitionView, Snapshot, TopicMap, TopicView};

/// The cell's synchronization primitives. The loom test in `loom_tests` substitutes its own.
mod parts {
    pub(super) use arc_swap::{ArcSwap, Guard};
    pub(super) use tokio::sync::watch;
}
