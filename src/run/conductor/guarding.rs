//! Ends a run that would fill a disk or has lost its cluster, and disconnects its programs on every exit.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Run;
use crate::cluster::ClusterError;
use crate::cluster::runtime::Deployment;
use crate::record::course::EndCause;
use crate::run::intake::RunResults;
use crate::run::{RunError, disk};

impl Run<'_> {
    /// A run that a guard stops writes its results, and then returns the reason as an error, which also ends any series of runs.
    pub(super) async fn measure_guarded(&self, cluster: &Arc<dyn Deployment>) -> Result<RunResults, RunError> {
        let plan = &self.options.plan;
        let existing = self.options.site.existing.map(|existing| (existing, &self.disk));
        let mut measuring = Box::pin(self.measure(cluster));
        let reason = tokio::select! {
            biased;
            Some(reason) = disk::watch(plan, &self.contents, &**cluster, existing, self.clock) => reason,
            // An outage of any length is what a watch measures.
            Some(reason) = cluster.until_lost(), if plan.watch.is_none() => reason,
            measured = &mut measuring => return measured,
        };
        if self.stop.cause().is_some() {
            return measuring.await;
        }
        self.stop.abort(EndCause::Error, reason.clone());
        let saved = measuring.await.map(|_| format!("\n  the results so far are in {}", self.folder.path().display()));
        Err(ClusterError::unusable(reason + &saved.unwrap_or_else(|error| format!("\n  {error}"))).into())
    }

    /// Returns the warnings about the user's programs.
    pub(super) async fn tear_down(&self, cluster: &dyn Deployment) -> BTreeSet<String> {
        for workload in &self.workloads {
            workload.tear_down(self.setting(cluster)).await;
        }
        self.program_warnings.take()
    }
}
