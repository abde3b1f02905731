//! Executes a comparison's remaining runs sequentially, in the manifest's order.
//!
//! ```text
//! start the cluster (once, if it can be shared) -> for each run: restore it, run, print the result -> remove the cluster
//! ```
//!
//! A run that ends with an error is retried once on a new cluster. If that fails too, the comparison stops and can be resumed.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::CompareError;
use super::line::run_line;
use super::manifest::{LOGS, Manifest, RUNS, RunEntry};
use super::order::Role;
use super::pace::{self, Pace};
use super::state::{State, set_aside, state_of, states};
use crate::clock::Clock;
use crate::cluster::RunId;
use crate::cluster::runtime::{self, Deployment};
use crate::plan::vary::Variant;
use crate::run::conductor::up_options;
use crate::run::{Ended, Permissions, RunError, RunOptions, Site, Stop, capabilities, existing};
use crate::ui::Screen;
use crate::ui::colour::Tone;

const ATTEMPTS: u32 = 2;

#[derive(Debug)]
pub(crate) struct ComparisonRunner<'a> {
    pub(crate) folder: &'a Path,
    pub(crate) manifest: &'a Manifest,
    /// In the manifest's order.
    pub(crate) variants: &'a [Variant],
    pub(crate) repeat_unusable: bool,
    /// Each run restores an existing cluster, and has its own workers.
    pub(crate) site: Site<'a>,
    pub(crate) permissions: Permissions,
    pub(crate) screen: &'a Screen,
    pub(crate) clock: &'a Clock,
    pub(crate) stop: &'a Stop,
}

/// The cluster that the runs share, if one is running.
type SharedCluster = Option<Arc<dyn Deployment>>;

impl ComparisonRunner<'_> {
    /// Executes all unfinished runs, unless stopped, and then removes the shared cluster.
    pub(crate) async fn execute(&self) -> Result<(), CompareError> {
        let mut shared = None;
        let outcome = self.runs(&mut shared).await;
        let down = match shared.take() {
            Some(cluster) => {
                self.screen.stage("removing the cluster");
                cluster.teardown().await
            }
            None => Ok(()),
        };
        self.screen.clear();
        match (outcome, down) {
            (Ok(()), down) => Ok(down?),
            (Err(error), Ok(())) => Err(error),
            (Err(error), Err(left_behind)) => {
                // Only one error can be returned, so the other is printed.
                self.screen.note(Tone::Bad, &left_behind.to_string());
                Err(error)
            }
        }
    }

    async fn runs(&self, shared: &mut SharedCluster) -> Result<(), CompareError> {
        for plan in self.variants.iter().map(|variant| &variant.checked.plan) {
            existing::check(self.site.existing, self.permissions, plan)?;
            self.site.workers.map(|workers| workers.divide(plan)).transpose()?;
            if self.site.existing.is_none() {
                capabilities::check(plan, |capability| runtime::DEFAULT.supports(&plan.cluster, capability))?;
            }
        }
        let missing = self.missing()?;
        let mut pace = Pace::new(self.manifest.one_cluster);
        let loads: Vec<_> = missing.iter().map(|run| self.variants[run.cell].checked.plan.timeline().end_at.expected).collect();
        for (index, run) in missing.iter().enumerate() {
            if self.stop.cause().is_some() {
                break;
            }
            let left = pace.expects(loads[index..].iter().copied(), shared.is_none() && self.site.existing.is_none());
            self.screen.note(Tone::Plain, &format!("{}: starting, about {} left", self.title(run), pace::words(left)));
            let Some((ended, took)) = self.run_with_retry(run, shared).await? else { break };
            pace.took(loads[index], took);
            let (tone, line) = run_line(&ended.taken.findings);
            self.screen.note(tone, &format!("{}: {line}", self.title(run)));
            if let Some(error) = ended.left_behind {
                return Err(error.into());
            }
            if !ended.is_healed {
                self.discard_cluster(shared).await;
            }
        }
        Ok(())
    }

    /// The runs still to execute. Results of earlier attempts are set aside.
    fn missing(&self) -> Result<Vec<&RunEntry>, CompareError> {
        let mut missing = Vec::new();
        for (run, state) in self.manifest.runs.iter().zip(states(self.folder, self.manifest)?) {
            if !state.is_missing(self.repeat_unusable) {
                continue;
            }
            if state != State::Missing {
                let what = if state.is_finished() { "is unusable" } else { "was interrupted" };
                let aside = set_aside(self.folder, &run.folder)?;
                let text = format!("{} {what} and will be repeated; its results were moved to {}", self.title(run), aside.display());
                self.screen.note(Tone::Warning, &text);
            }
            missing.push(run);
        }
        Ok(missing)
    }

    /// Executes a run, retrying once after an environment error. The returned duration excludes a failed attempt and the start of a shared
    /// cluster. `None` if it was stopped before it began.
    async fn run_with_retry(&self, run: &RunEntry, shared: &mut SharedCluster) -> Result<Option<(Ended, Duration)>, CompareError> {
        let folder = self.folder.join(RUNS).join(&run.folder);
        let mut attempt = 1;
        loop {
            let source = match self.attempt(run, &folder, shared).await {
                Ok(ended) => return Ok(ended),
                Err(source) => source,
            };
            if attempt == ATTEMPTS || self.site.existing.is_some() || source.is_request_fault() || self.stop.cause().is_some() {
                let finished = states(self.folder, self.manifest)?.iter().filter(|state| state.is_finished()).count();
                return Err(CompareError::Run { run: self.title(run), finished, folder: self.folder.to_owned(), source: Box::new(source) });
            }
            let text = format!("{} could not be completed: {source}\n  retrying once on a new cluster", self.title(run));
            self.screen.note(Tone::Warning, &text);
            if state_of(&folder)? != State::Missing {
                set_aside(self.folder, &run.folder)?;
            }
            self.discard_cluster(shared).await;
            attempt += 1;
        }
    }

    async fn attempt(&self, run: &RunEntry, folder: &Path, shared: &mut SharedCluster) -> Result<Option<(Ended, Duration)>, RunError> {
        let mut options = RunOptions::new(&self.variants[run.cell].checked, self.site, self.permissions, Some(folder.to_owned()));
        if self.manifest.one_cluster && self.site.existing.is_none() {
            let Some(cluster) = self.cluster(shared).await? else { return Ok(None) };
            options.lent = Some(cluster);
        }
        let began = self.clock.now();
        let ended = existing::run_at(&options, &self.screen.of_a_part(), self.clock, self.stop).await?;
        Ok(Some((ended, self.clock.now().since(began))))
    }

    /// The shared cluster, started if necessary; `None` if a stop was requested meanwhile.
    async fn cluster(&self, shared: &mut SharedCluster) -> Result<Option<Arc<dyn Deployment>>, RunError> {
        if shared.is_none() {
            let plan = &self.variants[0].checked.plan;
            let id = RunId::fresh(self.clock);
            let mut options = up_options(self.screen, self.clock);
            options.seed = plan.seed;
            // No run directory exists yet to hold the logs. Logs of an earlier start are stale, and are removed.
            let logs = self.folder.join(LOGS);
            let are_new = !logs.exists() || std::fs::remove_dir_all(&logs).is_ok();
            options.logs_on_failure = Some(logs);
            let up = runtime::DEFAULT.start(&plan.cluster, &id, &options);
            let cluster = tokio::select! {
                biased;
                () = self.stop.requested() => return Ok(None),
                cluster = up => cluster.inspect_err(|_| self.report_logs(are_new))?,
            };
            *shared = Some(cluster);
        }
        Ok(shared.clone())
    }

    /// Prints the location of the logs of a cluster that failed to start, unless they may be stale.
    fn report_logs(&self, are_new: bool) {
        let logs = self.folder.join(LOGS);
        if are_new && logs.exists() {
            self.screen.note(Tone::Warning, &format!("the cluster did not start; the broker logs are in {}", logs.display()));
        }
    }

    /// Removes the shared cluster, so that the next run starts another one.
    async fn discard_cluster(&self, shared: &mut SharedCluster) {
        if let Some(cluster) = shared.take()
            && let Err(error) = cluster.teardown().await
        {
            self.screen.note(Tone::Bad, &error.to_string());
        }
    }

    /// `run 3 of 12 (10s)`.
    fn title(&self, run: &RunEntry) -> String {
        let name = &self.manifest.cells[run.cell].name;
        let words = match (name.is_empty(), run.role) {
            (true, _) => String::new(),
            (false, Role::Control) => format!(" ({name}, control)"),
            (false, Role::Round(_)) => format!(" ({name})"),
        };
        format!("run {} of {}{words}", run.number, self.manifest.runs.len())
    }
}
