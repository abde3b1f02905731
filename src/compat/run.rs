//! The released entry points for runs and comparisons. They grant no permissions, so they never run a plan's own programs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::plan::{Cell, Plan, to_cells, to_variants};
use crate::clock::Clock;
use crate::cluster;
use crate::plan::vary::Change;
use crate::run::compare::{CompareError, Manifest, Opened, Runs};
use crate::run::{Ended, Permissions, RunError, RunOptions, Site, Stop, run_at, warnings};
use crate::ui::Screen;

/// What to run, and how.
#[derive(Debug)]
pub struct Request {
    /// The plan, with whatever the command line overrides.
    pub plan: Plan,
    /// Problems of the plan that forbid nothing.
    pub warnings: Vec<String>,
    /// Exactly this folder; `None`: a new one in `results/`.
    pub out: Option<PathBuf>,
    /// Leave the cluster up.
    pub keep: bool,
    /// Use a kept cluster that fits, if there is one.
    pub reuse: bool,
    /// Use this cluster, which was started from the plan's own `[cluster]`, and leave it: whoever lends it removes it.
    pub lent: Option<Arc<cluster::DockerCluster>>,
    /// Let the brokers log each request, save their logs in any case, and count requests by client.
    pub request_log: bool,
    /// Serve live figures to Prometheus at this address.
    pub metrics: Option<SocketAddr>,
}

/// Runs a plan.
///
/// # Errors
/// The environment or the plan does not allow it, or results could not be written. What was measured until then is in the folder.
pub async fn run(request: &Request, screen: &Screen, clock: &Clock, stop: &Stop) -> Result<Ended, RunError> {
    let Request { keep, reuse, request_log, metrics, .. } = *request;
    let options = RunOptions {
        plan: request.plan.scenario(),
        warnings: request.warnings.clone(),
        site: Site::default(),
        permissions: Permissions::default(),
        out: request.out.clone(),
        keep,
        reuse,
        lent: request.lent.clone().map(|cluster| cluster as _),
        request_log,
        metrics,
    };
    run_at(&options, screen, clock, stop).await
}

/// What a run of this plan would remark before it starts anything: properties without effect in an engine, and topics beyond what is watched.
///
/// # Errors
/// A group could not be started with its configuration, or by this build.
pub fn remarks(plan: &Plan) -> Result<Vec<String>, RunError> {
    warnings(&plan.scenario())
}

/// How long a plan's load will be.
#[must_use]
pub fn load_of(plan: &Plan) -> Duration {
    plan.scenario().timeline().end_at.expected
}

/// How a comparison is to be made.
#[derive(Clone, Copy, Debug)]
pub struct Design<'a> {
    /// The plan, before anything varied.
    pub plan: &'a Plan,
    /// What varies.
    pub changes: &'a [Change],
    /// How often each cell is run.
    pub repeats: u32,
    /// Seed of the order; `None`: the plan's.
    pub seed: Option<u64>,
}

impl Manifest {
    /// Of a comparison that has not begun.
    #[must_use]
    pub fn new(design: Design<'_>, cells: &[Cell]) -> Self {
        Self::of(&design.plan.scenario(), design.changes, design.repeats, design.seed, &to_variants(cells))
    }

    /// The cells, made from its plan.
    ///
    /// # Errors
    /// Its plan is not the one that it was made of, or cannot be varied so any more: it was with another version of `chaos`.
    pub fn cells_of(&self, folder: &Path) -> Result<Vec<Cell>, CompareError> {
        self.variants(folder).map(to_cells)
    }
}

impl Opened {
    /// The cells, made from the manifest's plan.
    ///
    /// # Errors
    /// As [`Manifest::cells_of`].
    pub fn cells(&self) -> Result<Vec<Cell>, CompareError> {
        self.manifest.cells_of(&self.path)
    }
}

/// What is to be carried out, and with what.
#[derive(Debug)]
pub struct Series<'a> {
    /// The comparison's folder.
    pub folder: &'a Path,
    /// What the comparison is.
    pub manifest: &'a Manifest,
    /// Its cells, in the manifest's order.
    pub cells: &'a [Cell],
    /// Whether finished runs that no comparison uses are made anew.
    pub again: bool,
    /// Where it is told; of the runs themselves only what is no ordinary progress.
    pub screen: &'a Screen,
    /// The clock.
    pub clock: &'a Clock,
    /// The request to stop.
    pub stop: &'a Stop,
}

impl Series<'_> {
    /// Carries out all runs that are not finished. Ends early, without an error, when it is stopped. The cluster is gone afterwards.
    ///
    /// # Errors
    /// A run could not be carried out, or the cluster not be removed.
    pub async fn carry_out(&self) -> Result<(), CompareError> {
        let Self { folder, manifest, cells, again, screen, clock, stop } = *self;
        let cells = &to_variants(cells);
        Runs { folder, manifest, cells, again, site: Site::default(), permissions: Permissions::default(), screen, clock, stop }
            .carry_out()
            .await
    }
}
