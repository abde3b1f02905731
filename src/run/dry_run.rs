//! Makes the checks of a run's start without starting or changing anything, for every command with
//! `--dry-run`, and for a command that would otherwise put load on the cluster before it comes to
//! that run.

use super::contents::{self, Samples};
use super::disk::DiskUse;
use super::{Permissions, RunError, Site, check_cluster, started};
use crate::ui::Screen;
use chaos_cluster::existing::{Topology, Waiting};
use chaos_plan::Scenario;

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
    /// It does not need `--allow-exec`, because it is how the user reviews the programs.
    ///
    /// # Errors
    /// The plan is invalid, wherever it runs.
    pub(crate) async fn of(
        plan: &Scenario,
        site: Site<'_>,
        permissions: Permissions,
    ) -> Result<Self, RunError> {
        Self::check(plan, site, permissions, None).await
    }

    /// Fails if a run of this plan would not start. Like that run, it waits for replicas to catch
    /// up.
    pub(crate) async fn require(
        plan: &Scenario,
        site: Site<'_>,
        permissions: Permissions,
        screen: &Screen,
    ) -> Result<(), RunError> {
        let found = Self::check(
            plan,
            site,
            permissions,
            Some(&|why| screen.stage(&format!("waiting: {why}"))),
        )
        .await;
        screen.clear();
        found?.rejection.map_or(Ok(()), Err)
    }

    async fn check(
        plan: &Scenario,
        site: Site<'_>,
        permissions: Permissions,
        waiting: Option<Waiting<'_>>,
    ) -> Result<Self, RunError> {
        let mut found = Self::default();
        let workloads = started::workloads(plan, &mut found.warnings)?;
        let contents = contents::load(plan)?;
        found.samples = contents::samples_of(&contents, plan.seed);
        found.disk = DiskUse::of(plan, &contents, site).await;
        found.warnings.extend(found.disk.warnings());
        if let Some(existing) = site.existing {
            let preflight = existing.preflight(plan, waiting).await?;
            found.warnings.extend(preflight.warnings);
            found.topology = Some(preflight.topology);
            let forbidden = check_cluster(
                Some(existing),
                Permissions {
                    node_commands: true,
                    ..permissions
                },
                plan,
            )
            .err();
            // In the order of a run.
            match forbidden.or(found.disk.rejection()).or(preflight.rejection) {
                Some(error) => found.rejection = Some(error.into()),
                None => match existing.check_topics(plan).await {
                    Ok(warnings) => found.warnings.extend(warnings),
                    Err(error) => found.rejection = Some(error),
                },
            }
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
                Err(error) => {
                    found.rejection.get_or_insert(error.into());
                }
            }
        }
        Ok(found)
    }
}
