//! Ends a run that would fill a disk, endangers or has lost its cluster, or was suspended, and
//! disconnects its programs on every exit.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio_util::task::AbortOnDropHandle;

use super::Run;
use crate::run::intake::PendingResults;
use crate::run::{RunError, disk};
use crate::ui::colour::Tone;
use chaos_cluster::ClusterError;
use chaos_cluster::runtime::Deployment;
use chaos_member::heartbeat;
use chaos_recording::steps::EndCause;
use chaos_steps::fault::UndoError;

impl Run<'_> {
    /// A run that a guard stops writes its results, and then returns the reason as an error, which
    /// also ends any series of runs.
    pub(super) async fn measure_guarded(
        &self,
        cluster: &Arc<dyn Deployment>,
    ) -> Result<PendingResults, RunError> {
        let plan = &self.options.plan;
        // A claim that was cancelled could take effect after the teardown.
        tokio::select! {
            taken = cluster.take_lease() => taken?,
            () = self.stop.hurried() => {}
        }
        let mut measuring = Box::pin(self.measure(cluster));
        let reason = tokio::select! {
            biased;
            Some(danger) = cluster.until_unsafe() => format!(
                "{danger}, so the run ended early to undo its faults"
            ),
            reason = self.late_repair.wait() => reason.clone(),
            reason = self.until_violation() => reason,
            Some(reason) = self.until_suspended() => reason,
            Some(reason) = disk::watch(
                plan, &self.contents, &**cluster, (self.options.site, &self.disk), self.clock
            ) => reason,
            Some(reason) = self.disk.watch_programs(&self.program_bytes) => reason,
            Some(reason) = cluster.until_lost() => reason,
            measured = &mut measuring => return measured,
        };
        if !self.stop.abort(EndCause::Error, reason.clone()) {
            return measuring.await;
        }
        // The steps end first. The clients can take seconds to close, and the faults must not wait
        // for that.
        let (measured, ()) = tokio::join!(
            biased;
            measuring,
            self.undo_lasting_faults(&**cluster)
        );
        let folder = self.folder.path().to_owned();
        Ok(Box::pin(async move {
            let outcome = match async { measured?.await }.await {
                Ok(_) => format!("the results so far are in {}", folder.display()),
                Err(error) => error.to_string(),
            };
            Err(ClusterError::unusable(format!("{reason}\n  {outcome}")).into())
        }))
    }

    /// Undoes the faults on brokers that others use.
    pub(super) async fn undo_lasting_faults(&self, cluster: &dyn Deployment) {
        if cluster.needs_lease() {
            self.undo_faults(cluster, true).await;
        }
    }

    /// Unless the cluster `stays`, only what would block its removal is undone.
    pub(super) async fn undo_faults(&self, cluster: &dyn Deployment, stays: bool) {
        for (undo, failure) in self.guards.undo_all(cluster, self.clock, stays).await {
            self.is_healed.store(false, Ordering::Relaxed);
            let is_denied = matches!(&failure, UndoError::Cluster(error) if error.is_denial());
            let retry = if self.is_existing && !is_denied {
                "; chaos will try again"
            } else {
                ""
            };
            self.screen
                .note(Tone::Warning, &format!("cannot {undo}: {failure}{retry}"));
        }
    }

    /// Resolves once a program has tried to leave its confinement.
    async fn until_violation(&self) -> String {
        let violations = self.workloads.iter().map(|workload| workload.violation());
        match FuturesUnordered::from_iter(violations).next().await {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// After a suspension, the writers in other processes have stopped, and those in this one would
    /// send all their overdue records at once.
    async fn until_suspended(&self) -> Option<String> {
        let writes_elsewhere = self.options.site.writes_elsewhere(&self.options.plan);
        if !writes_elsewhere && !self.is_existing {
            return None;
        }
        loop {
            let lapse =
                AbortOnDropHandle::new(tokio::spawn(heartbeat::until_lapse(self.clock.clone())))
                    .await
                    .ok()?;
            let why = if writes_elsewhere {
                "its clients in other processes must not write while it cannot watch the brokers' \
                 disks"
            } else if self.disk.has_room_for(lapse) {
                continue;
            } else {
                "the overdue records could fill a broker's disk"
            };
            return Some(format!(
                "chaos was suspended for {:.1} s, so the load was stopped: {why}",
                lapse.as_secs_f64()
            ));
        }
    }

    /// Ends the user's programs, unless that is done. Returns the new warnings about them.
    pub(super) async fn tear_down(&self, cluster: &dyn Deployment) -> BTreeSet<String> {
        if self.are_programs_ended.load(Ordering::Relaxed) {
            return BTreeSet::new();
        }
        for workload in &self.workloads {
            workload.tear_down(self.setting(cluster)).await;
        }
        self.are_programs_ended.store(true, Ordering::Relaxed);
        self.program_warnings.take()
    }
}
