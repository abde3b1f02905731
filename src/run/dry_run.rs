//! Makes the checks of a run's start without starting or changing anything, for every command with `--dry-run`.

use super::contents::{self, Samples};
use super::disk::DiskUse;
use super::{Existing, RunError, started};
use crate::cluster::existing::Topology;
use crate::digits::bytes;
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
    /// # Errors
    /// The plan is invalid, wherever it runs.
    pub(crate) async fn of(plan: &Scenario, existing: Option<&Existing>) -> Result<Self, RunError> {
        let mut found = Self::default();
        let workloads = started::workloads(plan, &mut found.warnings)?;
        let contents = contents::load(plan)?;
        found.samples = contents::samples_of(&contents, plan.seed);
        found.disk = DiskUse::of(plan, &contents, existing).await;
        if let Some(existing) = existing {
            let preflight = existing.preflight(plan).await?;
            found.warnings.extend(preflight.warnings);
            found.topology = Some(preflight.topology);
            found.rejection = preflight.rejection.or(found.disk.refuse_shortage().err()).map(RunError::from);
            let unlimited = |free| format!("`rate = \"max\"` has no limit but the run's length, and the brokers have {} free", bytes(free));
            found.warnings.extend(found.disk.free_bytes.filter(|_| found.disk.is_unlimited).map(unlimited));
        } else {
            // The brokers may never accept this load, and they are removed afterwards.
            found.warnings.extend(found.disk.shortage());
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
