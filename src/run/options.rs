//! What to run, where, and with which permissions.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use super::handover::Handover;
use super::{Existing, RunError};
use chaos_cluster::ClusterError;
use chaos_cluster::runtime::Deployment;
use chaos_engine::EngineError;
use chaos_engine::worker::Workers;
use chaos_model::{ClusterConfig, EngineKind};
use chaos_plan::{Parsed, Scenario};

#[derive(Clone, Debug)]
pub struct RunOptions<'a> {
    /// With the command line's overrides.
    pub(crate) plan: Scenario,
    /// The plan's problems that do not prevent a run.
    pub(crate) warnings: Vec<String>,
    pub(crate) site: Site<'a>,
    pub(crate) permissions: Permissions,
    /// `None`: a new directory in `results/`.
    pub(crate) out: Option<PathBuf>,
    pub(crate) keep: bool,
    /// Use a kept cluster that matches, if there is one.
    pub(crate) reuse: bool,
    /// A cluster that was started from the plan's `[cluster]`. The run resets it, and its owner
    /// removes it.
    pub shared_cluster: Option<Arc<dyn Deployment>>,
    pub(crate) request_log: bool,
    pub(crate) metrics: Option<SocketAddr>,
    /// Set in the runs of a benchmark.
    pub(crate) handover: Option<Arc<Handover>>,
}

impl<'a> RunOptions<'a> {
    pub fn new(
        parsed: &Parsed,
        site: Site<'a>,
        permissions: Permissions,
        out: Option<PathBuf>,
    ) -> Self {
        let warnings = parsed.warnings.lines();
        Self {
            plan: parsed.plan.clone(),
            warnings,
            site,
            permissions,
            out,
            keep: false,
            reuse: false,
            shared_cluster: None,
            request_log: false,
            metrics: None,
            handover: None,
        }
    }
}

/// A plan, with the cluster and the permissions that the command line gives it.
pub(crate) struct Prepared {
    pub(crate) checked: Parsed,
    pub(crate) existing: Option<Existing>,
    pub(crate) permissions: Permissions,
}

impl Prepared {
    pub(crate) fn options<'a>(
        &'a self,
        workers: Option<&'a Workers>,
        out: Option<PathBuf>,
    ) -> RunOptions<'a> {
        RunOptions::new(&self.checked, self.site(workers), self.permissions, out)
    }

    pub(crate) fn site<'a>(&'a self, workers: Option<&'a Workers>) -> Site<'a> {
        Site {
            existing: self.existing.as_ref(),
            workers,
        }
    }
}

/// Where a run happens. By default, this process starts a cluster and runs all clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct Site<'a> {
    pub(crate) existing: Option<&'a Existing>,
    pub(crate) workers: Option<&'a Workers>,
}

impl<'a> Site<'a> {
    /// All clients run in this process.
    pub(crate) fn of(existing: Option<&'a Existing>) -> Self {
        Self {
            existing,
            workers: None,
        }
    }

    /// Whether another process writes to the brokers. The user's programs do not count, because
    /// they depend on this process's proxy.
    pub(super) fn writes_elsewhere(self, plan: &Scenario) -> bool {
        self.workers.is_some()
            || plan
                .producers
                .iter()
                .any(|group| group.engine == EngineKind::Java)
            || plan.groups.iter().any(|group| group.output.is_some())
    }
}

/// What the user has allowed. Plans get shared, so this never comes from a plan. The default allows
/// nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Permissions {
    /// Running the plan's applications and images on this machine.
    pub(crate) programs: bool,
    /// Running the commands of `[[node]]`.
    pub(crate) node_commands: bool,
    /// Node faults and changes of broker properties on an existing cluster.
    pub(crate) faults: bool,
    /// Writing to topics that the run has not created.
    pub(crate) writes: bool,
}

impl Permissions {
    pub(crate) fn check_images(self, cluster: &ClusterConfig) -> Result<(), ClusterError> {
        cluster
            .own_image()
            .filter(|_| !self.programs)
            .map_or(Ok(()), |image| {
                Err(ClusterError::ImageNotAllowed(image.clone()))
            })
    }

    pub(crate) fn check_programs(self, plan: &Scenario) -> Result<(), RunError> {
        self.check_images(&plan.cluster)?;
        let first = plan
            .other_program()
            .or(plan.apps.first().map(|app| app.name.as_str()));
        let Some(name) = first.filter(|_| !self.programs) else {
            return Ok(());
        };
        let what = if plan.content_of(name).is_some() {
            "registers a schema"
        } else {
            "runs a command or an image on this machine"
        };
        let reason = format!("the plan {what}; review it with --dry-run, then add --allow-exec");
        Err(EngineError::App {
            app: name.to_owned(),
            reason,
            is_plan_fault: true,
        }
        .into())
    }
}
