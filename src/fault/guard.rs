//! What must be undone when a run ends early: faults still in force, healed in reverse order.
//!
//! Undoing talks to the engine, so it cannot happen in `drop`: whoever holds the [`Guards`] calls [`Guards::heal_all`] on every way out.
//! Containers that are about to be removed need only their pauses undone: a paused process does not react to `stop`. Those that stay are to be
//! as they were.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;

use crate::clock::Clock;
use crate::cluster::{Cluster, ClusterError};
use crate::ids::BrokerId;
use crate::kafka::admin::{AdminError, ConfigChange};

/// What undoes a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heal {
    /// Thaw a paused node.
    Unpause(BrokerId),
    /// Start a node that was killed or stopped.
    Start(BrokerId),
    /// Bring a node back onto its network.
    Connect(BrokerId),
    /// Take back whatever hurts the links between clients and brokers.
    ClientLinks,
    /// Let a node use what it used to.
    Limits(BrokerId),
    /// Give a broker back the properties that it had.
    Properties {
        /// Whom.
        broker: BrokerId,
        /// Which.
        back: ConfigChange,
    },
    /// Let a node send to another one again.
    MendLink {
        /// Who sends.
        from: BrokerId,
        /// To whom.
        to: BrokerId,
    },
}

/// A fault that could not be undone.
#[derive(Debug, thiserror::Error)]
#[error("{heal:?} failed: {source}")]
pub struct HealError {
    /// What was tried.
    pub heal: Heal,
    /// Why it failed.
    pub source: HealFailure,
}

/// Why a fault could not be undone.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HealFailure {
    /// The container engine could not do it.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The broker could not be asked for it.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

type Undoing<'a> = BoxFuture<'a, Result<(), HealFailure>>;
type UndoCall = dyn for<'a> Fn(&'a dyn Cluster, &'a Clock) -> Undoing<'a> + Send + Sync;

/// How to undo one fault. The step that injects the fault supplies it.
#[derive(Clone)]
pub(crate) struct Undo {
    name: String,
    public: Option<Heal>,
    before_teardown: bool,
    call: Arc<UndoCall>,
}

impl Undo {
    /// The debug form of `key` identifies it, also in messages. The public methods of [`Guards`] list the keys that are a [`Heal`].
    pub(crate) fn new(
        key: &(impl Any + fmt::Debug),
        call: impl for<'a> Fn(&'a dyn Cluster, &'a Clock) -> Undoing<'a> + Send + Sync + 'static,
    ) -> Self {
        Self { name: format!("{key:?}"), public: (key as &dyn Any).downcast_ref().cloned(), before_teardown: false, call: Arc::new(call) }
    }

    /// Also runs if the cluster is about to be removed.
    pub(crate) fn before_teardown(self) -> Self {
        Self { before_teardown: true, ..self }
    }
}

impl fmt::Debug for Undo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// Faults in force. Outlives the [`super::StepRunner`] that fills it, which may be dropped half-way.
#[derive(Debug, Default)]
pub struct Guards(Mutex<Vec<Undo>>);

impl Guards {
    /// What would undo the faults in force, latest fault first.
    #[must_use]
    pub fn in_force(&self) -> Vec<Heal> {
        self.lock().iter().rev().filter_map(|undo| undo.public.clone()).collect()
    }

    /// Undoes the faults in force, latest first; of a cluster that does not stay only the pauses. Returns what failed; all the others are
    /// tried all the same, and none is kept.
    pub async fn heal_all(&self, cluster: &dyn Cluster, clock: &Clock, stays: bool) -> Vec<HealError> {
        let failed = self.undo_all(cluster, clock, stays).await;
        failed.into_iter().filter_map(|(undo, source)| Some(HealError { heal: undo.public?, source })).collect()
    }

    /// [`Self::heal_all`], with the failures of every kind of step.
    pub(crate) async fn undo_all(&self, cluster: &dyn Cluster, clock: &Clock, stays: bool) -> Vec<(Undo, HealFailure)> {
        let mut failed = Vec::new();
        // One at a time, and each forgotten only afterwards: a caller that is dropped half-way can come back for it and the rest.
        while let Some(undo) = self.latest() {
            let undone = if stays || undo.before_teardown { (undo.call)(cluster, clock).await } else { Ok(()) };
            self.release(&undo);
            failed.extend(undone.err().map(|source| (undo, source)));
        }
        failed
    }

    /// Call this before injecting the fault, so that a step that is dropped in mid-call is still undone.
    pub(crate) fn hold(&self, undo: Undo) {
        self.release(&undo);
        self.lock().push(undo);
    }

    /// The fault is no longer in force.
    pub(crate) fn release(&self, undo: &Undo) {
        self.lock().retain(|held| held.name != undo.name);
    }

    fn latest(&self) -> Option<Undo> {
        self.lock().last().cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Undo>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
