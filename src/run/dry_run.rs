//! Makes the checks of a run's start without starting or changing anything, for every command with `--dry-run`.

use super::contents::{self, Samples};
use super::disk::DiskUse;
use super::{Existing, Permissions, RunError, check_cluster, started};
use crate::cluster::existing::Topology;
use crate::plan::Scenario;

#[derive(Debug, Default)]
pub(crate) struct DryRun {
    pub(crate) samples: Vec<Samples>,
    /// What the user should know, though it is no problem.
    pub(crate) notes: Vec<String>,
    pub(crate) warnings: Vec<String>,
    pub(crate) topology: Option<Topology>,
    pub(crate) disk: DiskUse,
    /// Why the run would not start. The rest is still worth showing.
    pub(crate) rejection: Option<RunError>,
}

impl DryRun {
    /// It does not need `--allow-exec`, because it is how the user reviews the commands.
    ///
    /// # Errors
    /// The plan is invalid, wherever it runs.
    pub(crate) async fn of(plan: &Scenario, existing: Option<&Existing>, permissions: Permissions) -> Result<Self, RunError> {
        let mut found = Self::default();
        let workloads = started::workloads(plan, &mut found.warnings)?;
        let contents = contents::load(plan)?;
        found.samples = contents::samples_of(&contents, plan.seed);
        found.disk = DiskUse::of(plan, &contents, existing).await;
        found.warnings.extend(found.disk.warnings());
        if let Some(existing) = existing {
            let preflight = existing.preflight(plan).await?;
            found.warnings.extend(preflight.warnings);
            found.topology = Some(preflight.topology);
            let forbidden = check_cluster(Some(existing), Permissions { node_commands: true, ..permissions }, plan).err();
            // In the order of a run.
            found.rejection = match forbidden.or(found.disk.rejection()).or(preflight.rejection) {
                Some(error) => Some(error.into()),
                None => existing.check_topics(plan).await.err(),
            };
        }
        if let Err(error) = super::capabilities::check_machine(plan).await {
            found.rejection.get_or_insert(error.into());
        }
        for workload in &workloads {
            match workload.inspect().await {
                Ok(remarks) => {
                    found.notes.extend(remarks.notes);
                    found.warnings.extend(remarks.warnings);
                }
                Err(error) => _ = found.rejection.get_or_insert(error.into()),
            }
        }
        Ok(found)
    }
}
