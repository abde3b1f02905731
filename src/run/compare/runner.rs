//! Executes a comparison's remaining runs sequentially, in the manifest's order.
//!
//! ```text
//! start the cluster (once, if it can be shared) -> for each run: restore it, run, print the result -> remove the cluster
//! ```
//!
//! A run that ends with an error is retried once on a new cluster. If that fails too, the
//! comparison stops and can be resumed.

use std::path::Path;
use std::time::Duration;

use super::CompareError;
use super::line::run_line;
use super::manifest::{Manifest, RUNS, RunEntry};
use super::order::Role;
use super::state::{State, set_aside, state_of, states};
use crate::run::{
    DryRun, Ended, Permissions, RunError, RunOptions, Series, Site, capabilities, existing,
};
use crate::ui::colour::Tone;
use chaos_analysis::compare::pace::{self, Pace};
use chaos_cluster::runtime;
use chaos_plan::vary::Variant;

const ATTEMPTS: u32 = 2;

pub(crate) struct ComparisonRunner<'a> {
    pub(crate) folder: &'a Path,
    pub(crate) manifest: &'a Manifest,
    /// In the manifest's order.
    pub(crate) variants: &'a [Variant],
    pub(crate) repeat_unusable: bool,
    /// Each run restores an existing cluster, and has its own workers.
    pub(crate) site: Site<'a>,
    pub(crate) permissions: Permissions,
    pub(crate) series: &'a Series<'a>,
}

impl ComparisonRunner<'_> {
    /// Executes all unfinished runs, unless stopped, and then removes the shared cluster.
    pub(crate) async fn execute(&self) -> Result<(), CompareError> {
        self.series.execute(self.runs()).await
    }

    /// On an existing cluster, no variant may put load on it if a later one would be refused.
    pub(crate) async fn admit(&self) -> anyhow::Result<()> {
        let states = states(self.folder, self.manifest)?;
        let has_runs =
            |index| {
                self.manifest.runs.iter().zip(&states).any(|(run, state)| {
                    run.variant == index && state.is_missing(self.repeat_unusable)
                })
            };
        for (index, variant) in self.variants.iter().enumerate() {
            if self.site.existing.is_some() && has_runs(index) {
                tokio::select! {
                    admitted = DryRun::require(
                        &variant.checked.plan, self.site, self.permissions, &self.series.screen
                    ) => admitted?,
                    () = self.series.stop.requested() => break,
                }
            }
        }
        Ok(())
    }

    async fn runs(&self) -> Result<(), CompareError> {
        for plan in self.variants.iter().map(|variant| &variant.checked.plan) {
            existing::check(self.site.existing, self.permissions, plan)?;
            self.site
                .workers
                .map(|workers| workers.divide(plan))
                .transpose()?;
            if self.site.existing.is_none() {
                capabilities::check(plan, |capability| {
                    runtime::DEFAULT.supports(&plan.cluster, capability)
                })?;
            }
        }
        let missing = self.missing()?;
        let mut pace = Pace::new(self.manifest.one_cluster);
        let loads: Vec<_> = missing
            .iter()
            .map(|run| {
                self.variants[run.variant]
                    .checked
                    .plan
                    .timeline()
                    .end_at
                    .expected
            })
            .collect();
        for (index, run) in missing.iter().enumerate() {
            if !self.series.may_continue() {
                break;
            }
            let left = pace.expects(
                loads[index..].iter().copied(),
                self.series.cluster().is_none() && self.site.existing.is_none(),
            );
            self.series.screen.note(
                Tone::Plain,
                &format!(
                    "{}: starting, about {} left",
                    self.title(run),
                    pace::describe_time(left)
                ),
            );
            let Some((ended, took)) = self.run_with_retry(run).await? else {
                break;
            };
            pace.took(loads[index], took);
            let (tone, line) = run_line(&ended.results.findings);
            self.series
                .screen
                .note(tone, &format!("{}: {line}", self.title(run)));
            if !ended.is_healed {
                self.series.discard_cluster().await;
            }
        }
        Ok(())
    }

    /// The runs still to execute. Results of earlier attempts are set aside.
    fn missing(&self) -> Result<Vec<&RunEntry>, CompareError> {
        let mut missing = Vec::new();
        for (run, state) in self
            .manifest
            .runs
            .iter()
            .zip(states(self.folder, self.manifest)?)
        {
            if !state.is_missing(self.repeat_unusable) {
                continue;
            }
            if state != State::Missing {
                let what = if state.is_finished() {
                    "is unusable"
                } else {
                    "was interrupted"
                };
                let aside = set_aside(self.folder, &run.folder)?;
                let text = format!(
                    "{} {what} and will be repeated; its results were moved to {}",
                    self.title(run),
                    aside.display()
                );
                self.series.screen.note(Tone::Warning, &text);
            }
            missing.push(run);
        }
        Ok(missing)
    }

    /// Executes a run, retrying once after an environment error. The returned duration excludes a
    /// failed attempt and the start of a shared cluster. `None` if it was stopped before it began.
    async fn run_with_retry(
        &self,
        run: &RunEntry,
    ) -> Result<Option<(Ended, Duration)>, CompareError> {
        let folder = self.folder.join(RUNS).join(&run.folder);
        let mut attempt = 1;
        loop {
            let source = match self.attempt(run, &folder).await {
                Ok(ended) => return Ok(ended),
                Err(source) => source,
            };
            if attempt == ATTEMPTS
                || self.site.existing.is_some()
                || source.is_request_fault()
                || !self.series.may_continue()
            {
                let finished = states(self.folder, self.manifest)?
                    .iter()
                    .filter(|state| state.is_finished())
                    .count();
                return Err(CompareError::Run {
                    run: self.title(run),
                    finished,
                    folder: self.folder.to_owned(),
                    source: Box::new(source),
                });
            }
            let text = format!(
                "{} could not be completed: {source}\n  retrying once on a new cluster",
                self.title(run)
            );
            self.series.screen.note(Tone::Warning, &text);
            if state_of(&folder)? != State::Missing {
                set_aside(self.folder, &run.folder)?;
            }
            self.series.discard_cluster().await;
            attempt += 1;
        }
    }

    async fn attempt(
        &self,
        run: &RunEntry,
        folder: &Path,
    ) -> Result<Option<(Ended, Duration)>, RunError> {
        let mut options = RunOptions::new(
            &self.variants[run.variant].checked,
            self.site,
            self.permissions,
            Some(folder.to_owned()),
        );
        if self.manifest.one_cluster && self.site.existing.is_none() {
            let Some(cluster) = self
                .series
                .start_cluster(&self.variants[0].checked.plan, self.folder)
                .await?
            else {
                return Ok(None);
            };
            options.shared_cluster = Some(cluster);
        }
        let began = self.series.clock.now();
        let ended = self
            .series
            .run(&options, &self.series.screen.for_subtask())
            .await?;
        Ok(Some((ended, self.series.clock.now().since(began))))
    }

    /// `run 3 of 12 (10s)`.
    fn title(&self, run: &RunEntry) -> String {
        let name = &self.manifest.variants[run.variant].name;
        let words = match (name.is_empty(), run.role) {
            (true, _) => String::new(),
            (false, Role::Control) => format!(" ({name}, control)"),
            (false, Role::Round(_)) => format!(" ({name})"),
        };
        format!("run {} of {}{words}", run.number, self.manifest.runs.len())
    }
}
