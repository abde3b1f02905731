//! The lifecycle that all kinds of clients share: check, prepare, describe, start, then
//! [`GroupHandle`].
//!
//! `run` drives it without knowing the kinds. A kind is a module that implements [`Workload`], and
//! one entry in [`KINDS`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::{
    EngineContext, EngineError, GroupHandle, apps, consumers, members, producers, requesters,
};
use chaos_app_tracker::Ending;
use chaos_cluster::RunId;
use chaos_cluster::runtime::{Capability, Deployment};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::masking::Masked;
use chaos_common::ordering::Order;
use chaos_member::control::Control;
use chaos_member::launch::Remote;
use chaos_plan::Scenario;
use chaos_recording::channel::EventSink;
use chaos_recording::event::RunStarted;
use chaos_recording::steps::DeniedRequests;

/// Every kind, in start order. Readers come first, so that they see the first record arrive.
const KINDS: &[fn(&Scenario) -> Workloads<'_>] = &[
    consumers::workloads,
    members::workloads,
    apps::workloads,
    producers::workloads,
    requesters::workloads,
];

/// Workloads of a plan, with an error in place of each one that this build cannot run.
pub type Workloads<'a> = Vec<Result<Box<dyn Workload + 'a>, EngineError>>;

pub type Starting<'a> = BoxFuture<'a, Result<Box<dyn GroupHandle>, EngineError>>;

/// Displays the progress of a long task.
pub type Progress<'a> = &'a (dyn Fn(&str) + Sync);

/// The resources that a workload may use before the start time of the load is fixed.
#[derive(Clone, Copy)]
pub struct SetupContext<'a> {
    pub cluster: &'a dyn Deployment,
    pub clock: &'a Clock,
    pub run: &'a RunId,
    pub folder: &'a Path,
    /// Runs group members, if the run has workers.
    pub workers: Option<&'a Arc<dyn Remote>>,
    pub warnings: &'a Warnings,
    /// The bytes of the programs' Produce requests so far.
    pub produced_bytes: &'a Arc<AtomicU64>,
    /// Whether programs may write to the plan's `existing-topics`.
    pub allows_writes: bool,
}

/// Distinct warnings about the user's programs. They can arise before the event stream exists, so
/// the run records them at its end.
#[derive(Clone, Debug, Default)]
pub struct Warnings {
    texts: Arc<Mutex<BTreeSet<String>>>,
    denials: Arc<Mutex<Denials>>,
}

/// For each program and kind of request, the first and the last time that it was denied.
type Denials = BTreeMap<(String, String), (Moment, Moment)>;

impl Warnings {
    const MAX: usize = 200;

    pub(crate) fn add(&self, warning: String) {
        let mut all = self.texts.lock();
        let is_kept = all.len() < Self::MAX || all.contains(&warning);
        all.insert(if is_kept {
            warning
        } else {
            format!(
                "only the first {} warnings about programs are listed",
                Self::MAX
            )
        });
    }

    pub fn take(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.texts.lock())
    }

    /// Each denial has a warning too, so [`Self::add`] reports an overflow.
    pub(super) fn add_denial(&self, program: &str, what: String, now: Moment) {
        let mut denials = self.denials.lock();
        let key = (program.to_owned(), what);
        if denials.len() < Self::MAX || denials.contains_key(&key) {
            denials.entry(key).or_insert((now, now)).1 = now;
        }
    }

    /// In the order of their last times.
    pub fn take_denials(&self, events: &EventSink) -> Vec<DeniedRequests> {
        let mut all = Vec::new();
        for ((program, what), (first, last)) in std::mem::take(&mut *self.denials.lock()) {
            all.push(DeniedRequests {
                program,
                what: Masked::new(&what),
                first_us: events.time_us(first),
                last_us: events.time_us(last),
            });
        }
        all.order_by_key(|denied| denied.last_us);
        all
    }
}

/// The first failure that a workload's tasks send, for [`GroupHandle::failed`].
#[derive(Debug)]
pub(super) struct FirstFailure(Mutex<Option<mpsc::Receiver<EngineError>>>);

impl FirstFailure {
    pub(super) fn channel() -> (mpsc::Sender<EngineError>, Self) {
        let (sender, receiver) = mpsc::channel(1);
        (sender, Self(Mutex::new(Some(receiver))))
    }

    /// Never resolves if the tasks end without a failure.
    pub(super) fn wait(&self) -> BoxFuture<'static, EngineError> {
        let failures = self.0.lock().take();
        Box::pin(async move {
            if let Some(mut failures) = failures
                && let Some(error) = failures.recv().await
            {
                return error;
            }
            std::future::pending().await
        })
    }
}

/// A client that has not recovered, and its deadline for doing so.
#[derive(Clone, Debug)]
pub struct Awaited {
    pub name: String,
    pub until: Moment,
}

#[derive(Debug, Default)]
pub struct Remarks {
    /// Shown only at the start.
    pub notes: Vec<String>,
    pub warnings: Vec<String>,
}

pub trait Workload: Debug + Send + Sync {
    /// Validates the configuration without starting anything, and returns warnings.
    fn check(&self) -> Result<Vec<String>, EngineError> {
        Ok(Vec::new())
    }

    /// Checks what it needs from other programs on this machine, without starting or changing
    /// anything.
    fn inspect(&self) -> BoxFuture<'_, Result<Remarks, EngineError>> {
        Box::pin(async { Ok(Remarks::default()) })
    }

    /// Checks that the local ports it needs are free. Skipped in a dry run.
    fn check_ports(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn needs(&self) -> &[Capability] {
        &[]
    }

    /// Starts services that other workloads depend on. Called for one workload at a time, before
    /// any `prepare`. May be cancelled.
    fn set_up<'a>(&'a self, _context: SetupContext<'a>) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }

    /// Does slow set-up before the start time of the load is fixed. May be cancelled.
    fn prepare<'a>(&'a self, _context: SetupContext<'a>) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }

    /// Adds itself to the run's first event. An interrupted run calls this without
    /// [`Self::prepare`].
    fn describe(&self, run: &mut RunStarted);

    /// Makes its processes available to steps. Called after `prepare`.
    fn register(&self, _control: &mut Control) {}

    /// Starts the clients. `brokers` are the listeners that they use.
    fn start<'a>(
        &'a self,
        brokers: &'a [(BrokerId, HostPort)],
        context: &'a EngineContext,
    ) -> Starting<'a>;

    /// Whether it can request a grace period. The next two methods are called only if it can.
    fn can_extend(&self) -> bool {
        false
    }

    /// The clients for which the load should go on past its planned end.
    fn awaited(&self, _now: Moment, _ending: Ending) -> Vec<Awaited> {
        Vec::new()
    }

    /// Called just before the load ends. A client that has not recovered by then counts as hung.
    fn conclude(&self, _now: Moment, _ending: Ending) {}

    /// Extra time that the drain may take because of this workload.
    fn longer_drain(&self) -> Duration {
        Duration::ZERO
    }

    /// Verifies results after the audit, while the cluster is up. May be cancelled.
    fn verify<'a>(
        &'a self,
        _context: SetupContext<'a>,
        _events: &'a EventSink,
        _progress: Progress<'a>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Resolves with the error once one of its programs has tried to leave its confinement.
    fn violation(&self) -> BoxFuture<'_, String> {
        Box::pin(std::future::pending())
    }

    /// Ends its programs, so that they create no topic, group or transaction while those of the run
    /// are removed.
    fn tear_down<'a>(&'a self, _context: SetupContext<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

/// All workloads of a plan, in start order. Does no I/O.
pub fn workloads_of(plan: &Scenario) -> Workloads<'_> {
    KINDS.iter().flat_map(|kind| kind(plan)).collect()
}
