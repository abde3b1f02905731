//! The cell that publishes snapshots.
//!
//! Uses the primitives of `super::parts`, so that `loom_tests` can run the same code under loom.

use std::sync::Arc;

use super::Snapshot;
use super::parts::{ArcSwap, Guard, watch};
use chaos_common::ids::UpdateVersion;

/// Publishes snapshots: wait-free reads, and a version that waiters can wait on.
///
/// Invariant: the snapshot is stored before the version increases. A waiter that reads the version,
/// checks the snapshot and then waits for a higher version misses no update.
#[derive(Debug)]
pub struct SnapshotCell {
    current: ArcSwap<Snapshot>,
    version: watch::Sender<UpdateVersion>,
}

impl SnapshotCell {
    /// A cell that holds `snapshot`.
    #[must_use]
    pub fn new(snapshot: Snapshot) -> Self {
        let (version, _) = watch::channel(snapshot.update_version);
        Self {
            current: ArcSwap::from_pointee(snapshot),
            version,
        }
    }

    /// The current snapshot. Do not hold it across an await; use [`SnapshotCell::load_full`] for
    /// that.
    #[inline]
    #[must_use]
    pub fn load(&self) -> Guard<Arc<Snapshot>> {
        self.current.load()
    }

    /// An owned reference to the current snapshot.
    #[must_use]
    pub fn load_full(&self) -> Arc<Snapshot> {
        self.current.load_full()
    }

    /// Replaces the snapshot and wakes all waiters.
    pub fn publish(&self, snapshot: Arc<Snapshot>) {
        let version = snapshot.update_version;
        self.current.store(snapshot);
        self.version.send_replace(version);
    }

    /// Replaces the snapshot without waking waiters, as the Java client does on a rebootstrap.
    pub fn publish_silently(&self, snapshot: Arc<Snapshot>) {
        self.current.store(snapshot);
    }

    /// Watches the version.
    pub fn watch(&self) -> watch::Receiver<UpdateVersion> {
        self.version.subscribe()
    }
}
