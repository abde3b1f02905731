//! Tracks active faults so that they can be undone, in reverse order, when a run ends early.
//!
//! Undoing calls the container engine, so it cannot happen in `drop`: the owner of the [`Guards`] must call [`Guards::heal_all`] on every
//! exit path. Containers that are kept are fully restored. Those about to be removed are only unpaused, because a paused process does not
//! react to `stop`.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;

use crate::clock::Clock;
use crate::cluster::{Cluster, ClusterError};
use crate::ids::BrokerId;
use crate::kafka::admin::{AdminError, ConfigChange};

/// An action that undoes a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heal {
    /// Resume a paused node.
    Unpause(BrokerId),
    /// Start a node that was killed or stopped.
    Start(BrokerId),
    /// Reconnect a node to its network.
    Connect(BrokerId),
    /// Remove all faults from the links between clients and brokers.
    ClientLinks,
    /// Restore a node's resource limits.
    Limits(BrokerId),
    /// Restore a broker's configuration.
    Properties {
        /// The broker to reconfigure.
        broker: BrokerId,
        /// The change that restores the previous values.
        back: ConfigChange,
    },
    /// Restore the link from one node to another.
    MendLink {
        /// The sending node.
        from: BrokerId,
        /// The receiving node.
        to: BrokerId,
    },
}

/// A fault that could not be undone.
#[derive(Debug, thiserror::Error)]
#[error("{heal:?} failed: {source}")]
pub struct HealError {
    /// The action that failed.
    pub heal: Heal,
    /// Why it failed.
    pub source: HealFailure,
}

/// Why a fault could not be undone.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HealFailure {
    /// The container engine failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The admin request to the broker failed.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

type UndoFuture<'a> = BoxFuture<'a, Result<(), HealFailure>>;
type UndoCall = dyn for<'a> Fn(&'a dyn Cluster, &'a Clock) -> UndoFuture<'a> + Send + Sync;

#[derive(Clone, derive_more::Debug)]
#[debug("{name}")]
pub struct Undo {
    name: String,
    public: Option<Heal>,
    before_teardown: bool,
    call: Arc<UndoCall>,
}

impl Undo {
    /// The debug form of `key` identifies it. Unless it is a [`Heal`], it is text that describes the action.
    /// The public methods of [`Guards`] list the keys that are a [`Heal`].
    pub fn new(
        key: &(impl Any + fmt::Debug),
        call: impl for<'a> Fn(&'a dyn Cluster, &'a Clock) -> UndoFuture<'a> + Send + Sync + 'static,
    ) -> Self {
        Self { name: format!("{key:?}"), public: (key as &dyn Any).downcast_ref().cloned(), before_teardown: false, call: Arc::new(call) }
    }

    /// Also runs if the cluster is about to be removed.
    pub fn before_teardown(self) -> Self {
        Self { before_teardown: true, ..self }
    }
}

/// Completes "cannot".
impl fmt::Display for Undo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.public {
            Some(Heal::Unpause(node)) => write!(f, "unpause node {node}"),
            Some(Heal::Start(node)) => write!(f, "start node {node}"),
            Some(Heal::Connect(node)) => write!(f, "connect node {node}"),
            Some(Heal::ClientLinks) => f.write_str("restore the links of the clients"),
            Some(Heal::Limits(node)) => write!(f, "restore the limits of node {node}"),
            Some(Heal::Properties { broker, .. }) => write!(f, "restore the properties of broker {broker}"),
            Some(Heal::MendLink { from, to }) => write!(f, "restore the link from node {from} to node {to}"),
            None => f.write_str(self.name.trim_matches('"')),
        }
    }
}

/// The active faults. Outlives the [`super::StepRunner`] that fills it, which may be dropped mid-step.
#[derive(Debug, Default)]
pub struct Guards {
    held: Mutex<Vec<Undo>>,
    /// Held while the faults are undone, so that two callers do not both undo one, and both report its failure.
    undoing: tokio::sync::Mutex<()>,
}

impl Guards {
    /// The actions that would undo the active faults, latest fault first.
    #[must_use]
    pub fn in_force(&self) -> Vec<Heal> {
        self.lock().iter().rev().filter_map(|undo| undo.public.clone()).collect()
    }

    /// Undoes the active faults, latest first. Unless the cluster `is_kept`, only pauses are undone. Continues after a failure, forgets all
    /// faults and returns the failures.
    pub async fn heal_all(&self, cluster: &dyn Cluster, clock: &Clock, is_kept: bool) -> Vec<HealError> {
        let failed = self.undo_all(cluster, clock, is_kept).await;
        failed.into_iter().filter_map(|(undo, source)| Some(HealError { heal: undo.public?, source })).collect()
    }

    /// Like [`Self::heal_all`], but also returns the failures that have no `Heal`.
    pub async fn undo_all(&self, cluster: &dyn Cluster, clock: &Clock, is_kept: bool) -> Vec<(Undo, HealFailure)> {
        let _one_at_a_time = self.undoing.lock().await;
        let mut failed = Vec::new();
        // Release each fault only after undoing it, so that a cancelled caller can call again and resume.
        while let Some(undo) = self.latest() {
            let undone = if is_kept || undo.before_teardown { (undo.call)(cluster, clock).await } else { Ok(()) };
            self.release(&undo);
            failed.extend(undone.err().map(|source| (undo, source)));
        }
        failed
    }

    /// Call this before injecting the fault, so that a step that is dropped in mid-call is still undone.
    pub fn hold(&self, undo: Undo) {
        self.release(&undo);
        self.lock().push(undo);
    }

    /// Forgets a fault that is no longer active.
    pub fn release(&self, undo: &Undo) {
        self.lock().retain(|held| held.name != undo.name);
    }

    fn latest(&self) -> Option<Undo> {
        self.lock().last().cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Undo>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
