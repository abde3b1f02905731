//! Runs a benchmark on one cluster. Each of its runs is an ordinary run, with topics of its own.

use std::path::Path;
use std::sync::Arc;

use super::compare::RUNS;
use super::conductor::up_options;
use super::disk::DiskUse;
use super::logs::LOGS;
use super::{Permissions, RunError, RunOptions, Site, Stop, capabilities, check_cluster, run_at};
use crate::analyze::bench::{Bench, BenchRun, Variation};
use crate::analyze::findings::Verdict;
use crate::clock::Clock;
use crate::cluster::RunId;
use crate::cluster::runtime::{self, Deployment};
use crate::digits::grouped;
use crate::plan::{Parsed, Scenario};
use crate::record::run::RunStarted;
use crate::ui::Screen;
use crate::ui::colour::Tone;

/// A run may fill this share of the space above the reserve. The brokers delete the topics of the one before it with a delay.
const DISK_SHARE: f64 = 0.4;

pub(crate) struct BenchRunner<'a> {
    pub(crate) plan: &'a dyn Fn(&Variation) -> anyhow::Result<Parsed>,
    /// Saves the results so far, with the description of the first run.
    pub(crate) save: &'a dyn Fn(&Bench, &RunStarted) -> anyhow::Result<()>,
    pub(crate) site: Site<'a>,
    pub(crate) permissions: Permissions,
    pub(crate) folder: &'a Path,
    pub(crate) screen: &'a Screen,
    pub(crate) clock: &'a Clock,
    pub(crate) stop: &'a Stop,
}

impl BenchRunner<'_> {
    /// Rejects a plan that could not run, before anything starts.
    pub(crate) fn check(plan: &Scenario, site: Site<'_>, permissions: Permissions) -> Result<(), RunError> {
        permissions.check_programs(plan)?;
        check_cluster(site.existing, permissions, plan)?;
        if site.existing.is_none() {
            capabilities::check(plan, |capability| runtime::DEFAULT.supports(&plan.cluster, capability))?;
        }
        super::warnings(plan).map(drop)
    }

    /// The number of records that a run may write without filling the brokers' disks, if their free space is known.
    pub(crate) async fn records_that_fit(plan: &Scenario, site: Site<'_>) -> Result<Option<u64>, RunError> {
        let disk = DiskUse::of(plan, &super::contents::load(plan)?, site.existing).await;
        Ok(disk.records_that_fit().map(|records| ((DISK_SHARE * records) as u64).max(1)))
    }

    /// Returns when the benchmark is complete, or a signal has come. The cluster is removed in any case.
    pub(crate) async fn run(&self, bench: &mut Bench) -> anyhow::Result<()> {
        let spec = (self.plan)(&Variation::PLAN)?.plan.cluster;
        // Each run on an existing cluster restores it. Some clusters cannot be reset.
        if self.site.existing.is_some() || !spec.is_reusable() {
            return self.runs(None, bench).await;
        }
        self.stop.catch_panics();
        let mut options = up_options(self.screen, self.clock);
        options.logs_on_failure = Some(self.folder.join(LOGS));
        let id = RunId::fresh(self.clock);
        let cluster = tokio::select! {
            biased;
            () = self.stop.requested() => return Ok(()),
            cluster = runtime::DEFAULT.start(&spec, &id, &options) => cluster.map_err(RunError::from)?,
        };
        let outcome = self.runs(Some(&cluster), bench).await;
        self.screen.stage("removing the cluster");
        let removed = cluster.teardown().await;
        outcome.and(removed.map_err(|error| RunError::from(error).into()))
    }

    async fn runs(&self, cluster: Option<&Arc<dyn Deployment>>, bench: &mut Bench) -> anyhow::Result<()> {
        let mut first = None;
        while let Some(variation) = bench.next().filter(|_| self.stop.cause().is_none()) {
            let number = bench.runs.len() + 1;
            let (name, head) = (format!("{RUNS}/{number:02}"), format!("run {number}, {}", variation.describe()));
            self.screen.note(Tone::Plain, &format!("{head}: starting"));
            let mut options = RunOptions::new(&(self.plan)(&variation)?, self.site, self.permissions, Some(self.folder.join(&name)));
            options.lent = cluster.cloned();
            let ended = run_at(&options, &self.screen.of_a_part(), self.clock, self.stop).await?;
            if ended.taken.findings.verdict != Verdict::Interrupted {
                let run = BenchRun::of(name, variation, &ended.taken.findings, ended.taken.diagnosis());
                let shortfall = run.problem.as_ref().or(run.load_test.as_ref().and_then(|test| test.shortfall.as_ref()));
                let rate =
                    format!("{} records/s", run.records_per_second().map_or_else(|| "unknown".to_owned(), |rate| grouped(rate as u64)));
                let (tone, why) = shortfall.map_or((Tone::Good, String::new()), |why| (Tone::Warning, format!("; {why}")));
                self.screen.note(tone, &format!("{head}: {rate}{why}"));
                bench.runs.push(run);
                first = first.or_else(|| ended.taken.started().cloned());
                first.iter().try_for_each(|first| (self.save)(bench, first))?;
            }
            ended.left_behind.map_or(Ok(()), Err)?;
        }
        Ok(())
    }
}
