//! Saves the brokers' logs after a run, and counts the requests in them.

use super::Run;
use crate::run::intake::{PendingResults, RunResults};
use crate::run::requests::{self, REQUESTS};
use crate::run::stop::StopCause;
use crate::ui::colour::Tone;
use chaos_cluster::runtime::Deployment;
use chaos_cluster::{SavedLog, SavedLogs};

/// Why requests cannot be counted on a reused cluster.
pub(super) const REUSED_CLUSTER_NOTE: &str =
    "the broker logs include requests from earlier runs; run without --reuse to count requests";

pub(in crate::run) const LOGS: &str = "logs";

impl Run<'_> {
    /// The verdict decides that, so this waits for the results, unless the stop is hurried.
    pub(super) async fn save_logs_if_needed(
        &self,
        cluster: &dyn Deployment,
        mut pending: PendingResults,
    ) -> PendingResults {
        let results = tokio::select! {
            biased;
            () = self.stop.hurried() => return pending,
            results = &mut pending => results,
        };
        let is_panic = matches!(self.stop.cause(), Some(StopCause::Panic(_)));
        if is_panic
            || self.options.request_log
            || results.as_ref().map_or(true, RunResults::is_failure)
        {
            self.save_logs(cluster).await;
        }
        Box::pin(async { results })
    }

    async fn save_logs(&self, cluster: &dyn Deployment) {
        let folder = self.folder.file(LOGS);
        self.screen.stage("saving broker logs");
        let cancelled = async {
            // If the run was not already stopping, the first stop request cancels the collection.
            if self.stop.cause().is_some() {
                self.stop.hurried().await;
            } else {
                self.stop.requested().await;
            }
        };
        let collect = async {
            if !self.options.request_log {
                return cluster.collect_logs(&folder).await;
            }
            let (saved, is_complete) =
                requests::collect(cluster, &self.options.plan.cluster, &folder, self.clock).await?;
            if !is_complete {
                self.screen.note(
                    Tone::Warning,
                    &format!("a broker's log is behind; {REQUESTS} may lack the last requests"),
                );
            }
            Ok(saved)
        };
        tokio::select! {
            () = cancelled => {}
            saved = collect => match saved {
                Ok(SavedLogs { logs, failed }) => {
                    for error in &failed {
                        self.screen.note(
                            Tone::Warning, &format!("a node's log could not be saved: {error}")
                        );
                    }
                    if !logs.is_empty() {
                        self.screen.note(
                            Tone::Plain, &format!("broker logs are in {}", folder.display())
                        );
                    }
                    self.count_requests(cluster, failed.is_empty().then_some(&logs));
                }
                Err(error) => self.screen.note(
                    Tone::Warning, &format!("broker logs could not be saved: {error}")
                ),
            },
        }
    }

    /// Counts the requests in the brokers' request logs, if enabled. `logs` is `None` if a node's
    /// log is missing.
    fn count_requests(&self, cluster: &dyn Deployment, logs: Option<&Vec<SavedLog>>) {
        if !self.options.request_log {
            return;
        }
        let written = logs
            .map(|logs| requests::write(&self.folder.file(REQUESTS), logs))
            .transpose();
        let reason = match written {
            Ok(Some(true)) => return,
            Ok(None) => "a node's log is missing".to_owned(),
            Ok(Some(false)) if cluster.is_attached() => REUSED_CLUSTER_NOTE.to_owned(),
            Ok(Some(false)) => "a node's log has lost its beginning or contains no requests, so \
                                they cannot be counted"
                .to_owned(),
            Err(error) => error.to_string(),
        };
        self.screen.note(
            Tone::Warning,
            &format!("{REQUESTS} was not written: {reason}"),
        );
    }
}
