//! Ends a run that would fill a disk, has lost its cluster or was suspended, and disconnects its programs on every exit.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio_util::task::AbortOnDropHandle;

use super::Run;
use crate::cluster::ClusterError;
use crate::cluster::runtime::Deployment;
use crate::member::heartbeat;
use crate::record::course::EndCause;
use crate::run::intake::RunResults;
use crate::run::{RunError, disk};

impl Run<'_> {
    /// A run that a guard stops writes its results, and then returns the reason as an error, which also ends any series of runs.
    pub(super) async fn measure_guarded(&self, cluster: &Arc<dyn Deployment>) -> Result<RunResults, RunError> {
        let plan = &self.options.plan;
        let mut measuring = Box::pin(self.measure(cluster));
        let reason = tokio::select! {
            biased;
            Some(reason) = self.until_suspended() => reason,
            Some(reason) = disk::watch(plan, &self.contents, &**cluster, (self.options.site, &self.disk), self.clock) => reason,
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

    /// After a suspension, the writers in other processes have stopped, and those in this one would send all their overdue records at once.
    async fn until_suspended(&self) -> Option<String> {
        let writes_elsewhere = self.options.site.writes_elsewhere(&self.options.plan);
        if !writes_elsewhere && !self.is_existing {
            return None;
        }
        loop {
            let lapse = AbortOnDropHandle::new(tokio::spawn(heartbeat::until_lapse(self.clock.clone()))).await.ok()?;
            let why = if writes_elsewhere {
                "its clients in other processes must not write while it cannot watch the brokers' disks"
            } else if self.disk.has_room_for(lapse) {
                continue;
            } else {
                "the overdue records could fill a broker's disk"
            };
            return Some(format!("chaos was suspended for {:.1} s, so the load was stopped: {why}", lapse.as_secs_f64()));
        }
    }

    /// Returns the warnings about the user's programs.
    pub(super) async fn tear_down(&self, cluster: &dyn Deployment) -> BTreeSet<String> {
        for workload in &self.workloads {
            workload.tear_down(self.setting(cluster)).await;
        }
        self.program_warnings.take()
    }
}
