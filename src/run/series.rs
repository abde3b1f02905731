//! What the runs of a suite, a capacity search, a benchmark, a hunt or a comparison share: the
//! cluster, the stop and the teardown.
//!
//! Each of those decides only which run comes next.

#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::conductor::{LOGS, up_options};
use super::existing::run_with;
use super::{Ended, RunError, RunOptions, Stop, topics};
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_cluster::runtime::{self, Deployment, Runtime};
use chaos_cluster::{ClusterError, RunId};
use chaos_common::clock::Clock;
use chaos_kafka::admin::Admin;
use chaos_plan::Scenario;

pub(crate) struct Series<'a> {
    runtime: &'a dyn Runtime,
    pub(crate) screen: Screen,
    pub(super) clock: Clock,
    pub(crate) stop: Stop,
    resources: Mutex<Resources>,
}

#[derive(Default)]
struct Resources {
    cluster: Option<Arc<dyn Deployment>>,
    /// What could not be removed or restored.
    left_behind: Vec<ClusterError>,
}

impl Series<'_> {
    pub(crate) fn new(screen: Screen, clock: &Clock, stop: Stop) -> Self {
        Self {
            runtime: runtime::DEFAULT,
            screen,
            clock: clock.clone(),
            stop,
            resources: Mutex::default(),
        }
    }

    /// A series that SIGINT, SIGTERM and SIGHUP stop.
    pub(crate) fn with_signals(screen: Screen, clock: &Clock) -> std::io::Result<Self> {
        let stop = Stop::default();
        stop.listen_to_signals()?;
        Ok(Self::new(screen, clock, stop))
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.stop
            .cause()
            .is_some_and(|cause| cause.signal().is_some())
    }

    /// Whether another run may start.
    pub(super) fn may_continue(&self) -> bool {
        self.stop.cause().is_none() && self.resources().left_behind.is_empty()
    }

    /// Awaits the runs, and then removes the shared cluster. The first error is returned, and every
    /// other is printed.
    pub(super) async fn execute<E: From<ClusterError>>(
        &self,
        runs: impl Future<Output = Result<(), E>>,
    ) -> Result<(), E> {
        self.stop.catch_panics();
        let mut outcome = runs.await;
        let removed = self.remove_cluster().await;
        self.screen.clear();
        let left_behind = std::mem::take(&mut self.resources().left_behind);
        for error in left_behind.into_iter().chain(removed.err()) {
            match outcome {
                Ok(()) => outcome = Err(error.into()),
                Err(_) => self.screen.error(&error.to_string()),
            }
        }
        outcome
    }

    pub(super) async fn run(
        &self,
        options: &RunOptions<'_>,
        screen: &Screen,
    ) -> Result<Ended, RunError> {
        self.track(run_with(
            self.runtime,
            options,
            screen,
            &self.clock,
            &self.stop,
        ))
        .await
    }

    /// Awaits a run. If it leaves something behind, no other run starts, and the series ends with
    /// that error.
    pub(super) async fn track(
        &self,
        run: impl Future<Output = Result<Ended, RunError>>,
    ) -> Result<Ended, RunError> {
        let mut ended = Box::pin(run).await?;
        self.resources()
            .left_behind
            .extend(ended.left_behind.take());
        Ok(ended)
    }

    pub(super) fn cluster(&self) -> Option<Arc<dyn Deployment>> {
        self.resources().cluster.clone()
    }

    /// The shared cluster, which is started if necessary. `None` if a stop was requested meanwhile.
    pub(super) async fn start_cluster(
        &self,
        plan: &Scenario,
        folder: &Path,
    ) -> Result<Option<Arc<dyn Deployment>>, RunError> {
        if let Some(cluster) = self.cluster() {
            return Ok(Some(cluster));
        }
        // No run directory exists yet to hold the logs. Those of an earlier start are stale.
        let logs = folder.join(LOGS);
        let are_logs_new = !logs.exists() || std::fs::remove_dir_all(&logs).is_ok();
        let mut options = up_options(&self.screen, &self.clock);
        options.seed = plan.seed;
        options.logs_on_failure = Some(logs.clone());
        let id = RunId::fresh(&self.clock);
        let started = tokio::select! {
            biased;
            () = self.stop.requested() => return Ok(None),
            started = self.runtime.start(&plan.cluster, &id, &options) => started,
        };
        if started.is_err() && are_logs_new && logs.exists() {
            self.screen.note(
                Tone::Warning,
                &format!(
                    "the cluster did not start; the broker logs are in {}",
                    logs.display()
                ),
            );
        }
        self.resources().cluster = Some(started?);
        Ok(self.cluster())
    }

    /// Deletes the topics of one run from the shared cluster.
    pub(super) async fn delete_topics(&self, namespace: &str) -> Result<(), RunError> {
        let Some(cluster) = self.cluster() else {
            return Ok(());
        };
        let admin = Admin::new(
            chaos_cluster::bootstrap(cluster.nodes()),
            cluster.access().clients.named("chaos-admin"),
            self.clock.clone(),
        );
        topics::delete_all(&admin, cluster.nodes(), namespace).await
    }

    /// Removes the shared cluster, so that the next run can start another one.
    pub(super) async fn discard_cluster(&self) {
        if let Err(error) = self.remove_cluster().await {
            self.screen.error(&error.to_string());
        }
    }

    async fn remove_cluster(&self) -> Result<(), ClusterError> {
        let Some(cluster) = self.resources().cluster.take() else {
            return Ok(());
        };
        self.screen.stage("removing the cluster");
        cluster.teardown().await
    }

    fn resources(&self) -> MutexGuard<'_, Resources> {
        self.resources.lock()
    }
}
