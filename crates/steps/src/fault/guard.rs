//! Tracks active faults so that they can be undone, in reverse order, when a run ends early.
//!
//! Undoing calls the container engine, so it cannot happen in `drop`: the owner of the [`Guards`]
//! must call [`Guards::undo_all`] on every exit path. Containers that are kept are fully restored.
//! Those about to be removed are only unpaused, because a paused process does not react to `stop`.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};

use chaos_cluster::{Cluster, ClusterError};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, TopicName};
use chaos_kafka::admin::{Acl, AdminError, ConfigChange};

/// Identifies an action that undoes a fault. Its text completes "cannot".
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum UndoKey {
    #[display("unpause node {_0}")]
    Unpause(BrokerId),
    #[display("start node {_0}")]
    Start(BrokerId),
    #[display("connect node {_0}")]
    Connect(BrokerId),
    #[display("restore the links of the clients")]
    ClientLinks,
    #[display("restore the links between brokers")]
    ReplicationLinks,
    #[display("restore the link from node {from} to node {to}")]
    Link { from: BrokerId, to: BrokerId },
    #[display("restore the limits of node {_0}")]
    Limits(BrokerId),
    #[display("lift the disk limit of node {_0}")]
    DiskLimit(BrokerId),
    /// `back` restores the previous values.
    #[display("restore the properties of broker {broker}")]
    Properties {
        broker: BrokerId,
        back: ConfigChange,
    },
    #[display("remove the quotas")]
    Quotas,
    #[display("remove the throttle of {_0}")]
    Throttle(TopicName),
    #[display(
        "delete the ACL {:?} {:?} of {} on the {:?} {}",
        _0.permission,
        _0.operation,
        _0.principal,
        _0.resource,
        _0.name
    )]
    Acl(Acl),
}

/// Why a fault could not be undone.
#[derive(Debug, thiserror::Error)]
pub enum UndoError {
    /// The container engine failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The admin request to the broker failed.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

type UndoFuture<'a> = BoxFuture<'a, Result<(), UndoError>>;
type UndoCall = dyn for<'a> Fn(&'a dyn Cluster, &'a Clock) -> UndoFuture<'a> + Send + Sync;

#[derive(Clone, derive_more::Debug, derive_more::Display)]
#[debug("{key:?}")]
#[display("{key}")]
pub struct Undo {
    key: UndoKey,
    before_teardown: bool,
    call: Arc<UndoCall>,
}

impl Undo {
    pub(crate) fn new(
        key: UndoKey,
        call: impl for<'a> Fn(&'a dyn Cluster, &'a Clock) -> UndoFuture<'a> + Send + Sync + 'static,
    ) -> Self {
        Self {
            key,
            before_teardown: false,
            call: Arc::new(call),
        }
    }

    /// Also runs if the cluster is about to be removed.
    pub(crate) fn before_teardown(self) -> Self {
        Self {
            before_teardown: true,
            ..self
        }
    }
}

/// The active faults. Outlives the [`super::StepRunner`] that fills it, which may be dropped
/// mid-step.
#[derive(Debug, Default)]
pub struct Guards {
    held: Mutex<Vec<Undo>>,
    /// Held while the faults are undone, so that two callers do not both undo one, and both report
    /// its failure.
    undoing: tokio::sync::Mutex<()>,
}

impl Guards {
    /// The actions that would undo the active faults, latest fault first.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn in_force(&self) -> Vec<UndoKey> {
        self.lock()
            .iter()
            .rev()
            .map(|undo| undo.key.clone())
            .collect()
    }

    /// Undoes the active faults, latest first. Unless the cluster `is_kept`, only those that would
    /// hinder its teardown are undone. Continues after a failure, forgets all faults and returns
    /// the failures.
    pub async fn undo_all(
        &self,
        cluster: &dyn Cluster,
        clock: &Clock,
        is_kept: bool,
    ) -> Vec<(Undo, UndoError)> {
        let _one_at_a_time = self.undoing.lock().await;
        let mut failed = Vec::new();
        // Release each fault only after undoing it, so that a cancelled caller can call again and
        // resume.
        while let Some(undo) = self.latest() {
            let undone = if is_kept || undo.before_teardown {
                (undo.call)(cluster, clock).await
            } else {
                Ok(())
            };
            self.release(&undo);
            failed.extend(undone.err().map(|source| (undo, source)));
        }
        failed
    }

    /// Call this before injecting the fault, so that a step that is dropped in mid-call is still
    /// undone.
    pub(crate) fn hold(&self, undo: Undo) {
        self.release(&undo);
        self.lock().push(undo);
    }

    /// Forgets a fault that is no longer active.
    pub(crate) fn release(&self, undo: &Undo) {
        self.lock().retain(|held| held.key != undo.key);
    }

    fn latest(&self) -> Option<Undo> {
        self.lock().last().cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Undo>> {
        self.held.lock()
    }
}
