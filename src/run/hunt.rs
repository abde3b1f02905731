//! Runs the trials of a hunt on one cluster. Each is an ordinary run in a namespace of its own.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::conductor::up_options;
use super::existing::{self, Existing, run_on_existing};
use super::{Permissions, RunError, RunOptions, Series, Site, Stop, StopCause, run_at};
use crate::ui::colour::Tone;
use crate::ui::{Screen, Style};
use chaos_common::clock::Moment;
use chaos_common::ids::TopicName;
use chaos_common::masking::{Masked, Masker};
use chaos_common::subprocess::{self, Capture, Finished};
use chaos_engine::EngineError;
use chaos_hunt::{Budget, Outcome, Search, Trial};
use chaos_model::secret;
use chaos_plan::Parsed;
use chaos_recording::steps::EndCause;
use chaos_report::hunt::{trial_folder, trial_namespace};

const RESET_WITHIN: Duration = Duration::from_secs(60);
const RESET_LINE_CHARS_MAX: usize = 300;

/// The time of a hunt that runs until its list is complete.
const UNLIMITED: Duration = Duration::from_secs(365 * 86_400);

const PARALLEL_HINT: &str = "it has no file open for writing, and connects only to Kafka; unless \
                             it keeps other state, --parallel 4 is faster";

/// What the trials of a hunt share.
pub(crate) struct Hunt<'a> {
    /// The plan of a trial in a namespace.
    pub(crate) plan: &'a dyn Fn(&Trial, &str) -> anyhow::Result<Parsed>,
    /// A plan with the `[cluster]` of all trials.
    pub(crate) base: &'a Parsed,
    /// `None`: the hunt starts a cluster.
    pub(crate) existing: Option<&'a Existing>,
    /// Saves the results so far.
    pub(crate) save: &'a dyn Fn(&Search) -> anyhow::Result<()>,
    pub(crate) folder: &'a Path,
    /// `None`: until the list is complete.
    pub(crate) time: Option<Duration>,
    pub(crate) parallel: usize,
    /// A shell command that precedes each trial.
    pub(crate) reset: Option<&'a str>,
    pub(crate) series: &'a Series<'a>,
}

impl Hunt<'_> {
    /// Returns when the time is up, nothing is left to try, or a signal has come. The cluster is
    /// removed in any case.
    pub(crate) async fn run(&self, search: &mut Search) -> anyhow::Result<()> {
        let began = self.series.clock.now();
        let workloads = super::started::workloads(&self.base.plan, &mut Vec::new())?;
        workloads
            .iter()
            .try_for_each(|workload| workload.check_ports())
            .map_err(RunError::from)?;
        let outcome = self.series.execute(self.trials(search, began)).await;
        if let Some(StopCause::Panic(text)) = self.series.stop.cause() {
            return Err(RunError::Panicked(text.clone()).into());
        }
        outcome
    }

    /// After an error, the running trials are stopped in order, so that their processes end.
    async fn trials(&self, search: &mut Search, began: Moment) -> anyhow::Result<()> {
        if self.existing.is_none() {
            self.series
                .start_cluster(&self.base.plan, self.folder)
                .await?;
        }
        let earlier = search.elapsed;
        let total = self.time.unwrap_or(UNLIMITED);
        let deadline = began + total;
        let mut running = FuturesUnordered::new();
        let mut failure = None;
        loop {
            while running.len() < self.parallel
                && self.series.may_continue()
                && self.series.clock.now() < deadline
            {
                let remaining = deadline.since(self.series.clock.now());
                let budget = Budget {
                    total,
                    remaining,
                    parallel: self.parallel,
                    uses_spare_time: self.time.is_some(),
                };
                let Some(trial) = search.start(budget) else {
                    break;
                };
                let left = if self.time.is_some() {
                    format!("{} s", remaining.as_secs())
                } else {
                    search.faults_left().to_string()
                };
                let counts = format!(
                    "{} tried, {} found, {left} left",
                    search.faults_tried(),
                    search.findings()
                );
                self.series.screen.stage(&format!(
                    "trial {} ({counts}): {}",
                    trial.number,
                    trial.describe()
                ));
                running.push(async move {
                    let began = self.series.clock.now();
                    let outcome = self.trial(&trial, deadline).await;
                    (trial, outcome, self.series.clock.now().since(began))
                });
            }
            let Some((trial, outcome, took)) = running.next().await else {
                return failure.map_or(Ok(()), Err);
            };
            search.elapsed = earlier + self.series.clock.now().since(began);
            match &outcome {
                Ok(Some(outcome)) => {
                    if let Some(line) = &search.record(&trial, outcome, took) {
                        self.series.screen.note(Tone::Plain, line);
                    }
                }
                _ => search.cancel(&trial),
            }
            if trial.is_clean_run()
                && search.seems_stateless()
                && self.parallel == 1
                && self.reset.is_none()
            {
                self.series.screen.note(Tone::Plain, PARALLEL_HINT);
            }
            if let Err(error) = outcome.and_then(|_| (self.save)(search)) {
                self.series.stop.abort(EndCause::Error, error.to_string());
                failure.get_or_insert(error);
            }
        }
    }

    /// `None`: it was cut short.
    async fn trial(&self, trial: &Trial, deadline: Moment) -> anyhow::Result<Option<Outcome>> {
        let mut namespace = trial_namespace(trial.number);
        let folder = self.folder.join(trial_folder(trial.number));
        // A hunt that was killed may have begun a trial with this number.
        let _ = std::fs::remove_dir_all(&folder);
        let permissions = Permissions {
            programs: true,
            ..Permissions::default()
        };
        let site = Site {
            existing: self.existing,
            workers: None,
        };
        let mut options = RunOptions::new(
            &(self.plan)(trial, &namespace)?,
            site,
            permissions,
            Some(folder.clone()),
        );
        options.shared_cluster = self.series.cluster();
        let on_existing = match self.existing {
            None => None,
            // Each trial is a run with a prefix and a journal of its own, and removes what it has
            // created.
            Some(cluster) => {
                let id = existing::check(Some(cluster), permissions, &options.plan)
                    .and_then(|()| cluster.run_id())
                    .map_err(RunError::from)?;
                namespace = chaos_cluster::existing::prefix_of(id.as_str());
                Some((cluster, id))
            }
        };
        let stop = Stop::without_panic_hook();
        let screen = Screen::new(Style::Quiet, false, self.series.clock.clone());
        let cut_short = || async {
            let _ = tokio::time::timeout_at(
                self.series.clock.instant_of(deadline),
                self.series.stop.requested(),
            )
            .await;
        };
        tokio::select! {
            () = cut_short() => return Ok(None),
            reset = self.reset_state() => reset?,
        }
        let mut run = std::pin::pin!(self.series.track(async {
            match on_existing {
                Some((cluster, id)) => {
                    Box::pin(run_on_existing(
                        cluster,
                        id,
                        &options,
                        &screen,
                        &self.series.clock,
                        &stop,
                    ))
                    .await
                }
                None => Box::pin(run_at(&options, &screen, &self.series.clock, &stop)).await,
            }
        }));
        let ended = tokio::select! {
            ended = &mut run => ended?,
            () = cut_short() => {
                stop.abort(EndCause::Error, "the hunt has ended".to_owned());
                // Its result proves nothing.
                let _ = run.await;
                let _ = std::fs::remove_dir_all(&folder);
                return Ok(None);
            }
        };
        // A process that printed nothing has an empty file, and one that did not start has none.
        let log = Masked::new(&String::from_utf8_lossy(
            &std::fs::read(folder.join("apps/app-0.log")).unwrap_or_default(),
        ));
        let fed = Vec::from_iter(
            self.base
                .plan
                .producers
                .iter()
                .flat_map(|group| &group.topics)
                .map(TopicName::as_str),
        );
        let outcome = Outcome::of(trial, &ended.results.findings, &log, &namespace, &fed);
        if !outcome.is_worth_keeping() && !trial.is_clean_run() {
            let _ = std::fs::remove_dir_all(&folder);
        }
        tokio::select! {
            () = cut_short() => {}
            cleaned = self.clean_up(trial, &namespace) => cleaned?,
        }
        Ok(Some(outcome))
    }

    async fn clean_up(&self, trial: &Trial, namespace: &str) -> anyhow::Result<()> {
        let Some(cluster) = self.series.cluster() else {
            return Ok(());
        };
        if trial.kills_broker() {
            cluster
                .reset(
                    &self.base.plan.cluster,
                    &up_options(&self.series.screen.for_subtask(), &self.series.clock),
                )
                .await
                .map_err(RunError::from)?;
        }
        Ok(self.series.delete_topics(namespace).await?)
    }

    async fn reset_state(&self) -> anyhow::Result<()> {
        let Some(script) = self.reset else {
            return Ok(());
        };
        let mut command = tokio::process::Command::new("sh");
        command.args(["-c", script]);
        let failed = |reason| {
            RunError::from(EngineError::App {
                app: "app".to_owned(),
                reason,
                is_plan_fault: true,
            })
        };
        let finished = subprocess::run(command, "", Capture::Stderr, RESET_WITHIN).await;
        let Finished { status, output } = finished
            .map_err(|error| failed(format!("the command of --reset did not start: {error}")))?;
        let reason = match status {
            Some(status) if status.success() => return Ok(()),
            Some(status) => format!(
                "the command of --reset failed ({status}); it must also succeed when there is \
                 nothing to reset"
            ),
            None => format!(
                "the command of --reset did not end within {} s",
                RESET_WITHIN.as_secs()
            ),
        };
        let mut masker = Masker::new(secret::secrets_in_invocation(
            &[script.to_owned()],
            &BTreeMap::new(),
        ));
        let last = masker.mask(&output).last_line(RESET_LINE_CHARS_MAX);
        let reason = reason
            + &last
                .map(|line| format!("\n  its last error: {line}"))
                .unwrap_or_default();
        Err(failed(reason).into())
    }
}
