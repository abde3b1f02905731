//! The released entry points for runs and comparisons. They grant no permissions, so they never run a plan's own programs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::plan::{Cell, Plan, to_cells, to_variants};
use crate::clock::Clock;
use crate::cluster;
use crate::plan::vary::Change;
use crate::run::compare::{CompareError, ComparisonRunner, Manifest, Opened};
use crate::run::{Ended, Permissions, RunError, RunOptions, Site, Stop, run_at, warnings};
use crate::ui::Screen;

/// What to run, and how.
#[derive(Debug)]
pub struct Request {
    /// The plan, with command-line overrides applied.
    pub plan: Plan,
    /// The plan's warnings.
    pub warnings: Vec<String>,
    /// The results directory; `None`: a new one in `results/`.
    pub out: Option<PathBuf>,
    /// Leave the cluster up.
    pub keep: bool,
    /// Use a matching kept cluster, if there is one.
    pub reuse: bool,
    /// Use this cluster, which was started from the plan's `[cluster]`. The caller removes it.
    pub lent: Option<Arc<cluster::DockerCluster>>,
    /// Enable the brokers' request logs, always save their logs, and count requests by client.
    pub request_log: bool,
    /// Serve live metrics to Prometheus at this address.
    pub metrics: Option<SocketAddr>,
}

/// Runs a plan.
///
/// # Errors
/// If the environment or the plan prevents the run, or results cannot be written. Measurements up to that point are in the results
/// directory.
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
        handover: None,
    };
    run_at(&options, screen, clock, stop).await
}

/// The warnings that a run would print before it starts: properties that an engine ignores, and topics beyond the monitoring limit.
///
/// # Errors
/// If a group's configuration is invalid or this build cannot run it.
pub fn remarks(plan: &Plan) -> Result<Vec<String>, RunError> {
    warnings(&plan.scenario())
}

/// The expected duration of a plan's load.
#[must_use]
pub fn load_of(plan: &Plan) -> Duration {
    plan.scenario().timeline().end_at.expected
}

/// The parameters of a comparison.
#[derive(Clone, Copy, Debug)]
pub struct Design<'a> {
    /// The base plan.
    pub plan: &'a Plan,
    /// The keys that vary, and their values.
    pub changes: &'a [Change],
    /// The number of runs per variant.
    pub repeats: u32,
    /// Seed of the run order; `None`: the plan's.
    pub seed: Option<u64>,
}

impl Manifest {
    /// The manifest of a new comparison.
    #[must_use]
    pub fn new(design: Design<'_>, cells: &[Cell]) -> Self {
        Self::of(&design.plan.scenario(), design.changes, design.repeats, design.seed, &to_variants(cells))
    }

    /// The variants of its plan.
    ///
    /// # Errors
    /// If the stored plan has changed, or if this version of `chaos` cannot vary it in the same way.
    pub fn cells_of(&self, folder: &Path) -> Result<Vec<Cell>, CompareError> {
        self.variants(folder).map(to_cells)
    }
}

impl Opened {
    /// The variants of the manifest's plan.
    ///
    /// # Errors
    /// As [`Manifest::cells_of`].
    pub fn cells(&self) -> Result<Vec<Cell>, CompareError> {
        self.manifest.cells_of(&self.path)
    }
}

/// The runs of a comparison, ready to execute.
#[derive(Debug)]
pub struct Series<'a> {
    /// The comparison's folder.
    pub folder: &'a Path,
    /// The comparison's manifest.
    pub manifest: &'a Manifest,
    /// Its variants, in the manifest's order.
    pub cells: &'a [Cell],
    /// Whether to repeat finished runs that are unusable for the comparison.
    pub again: bool,
    /// Receives the output. The routine progress of single runs is omitted.
    pub screen: &'a Screen,
    /// The clock.
    pub clock: &'a Clock,
    /// The request to stop.
    pub stop: &'a Stop,
}

impl Series<'_> {
    /// Executes all unfinished runs and removes the cluster. Returns early, without an error, when stopped.
    ///
    /// # Errors
    /// If a run cannot be executed or the cluster cannot be removed.
    pub async fn carry_out(&self) -> Result<(), CompareError> {
        let Self { folder, manifest, cells, again, screen, clock, stop } = *self;
        let variants = &to_variants(cells);
        ComparisonRunner {
            folder,
            manifest,
            variants,
            repeat_unusable: again,
            site: Site::default(),
            permissions: Permissions::default(),
            series: &crate::run::Series::new(screen.clone(), clock, stop.clone()),
        }
        .execute()
        .await
    }
}
