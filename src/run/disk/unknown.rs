//! What may be written to brokers whose free space is unknown: only a load with a bound.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::DiskUse;
use super::demand::{Estimate, Unbounded};
use chaos_cluster::ClusterError;
use chaos_common::digits::{bytes, listed};

/// No plan bounds what programs write, so they may write this much more than its producers do. An
/// ordinary test needs a few megabytes.
const PROGRAM_BYTES_MAX: u64 = 1_000_000_000;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl DiskUse {
    /// Names those brokers, and says why. `None` if there are none.
    fn describe_unknown_space(&self) -> Option<String> {
        let unknown = Vec::from_iter(self.brokers.iter().filter(|broker| broker.space.is_err()));
        let why = unknown.first()?.space.as_ref().err()?;
        let ids = listed(&Vec::from_iter(unknown.iter().map(|broker| broker.id)));
        let noun = if unknown.len() == 1 {
            "broker"
        } else {
            "brokers"
        };
        Some(format!(
            "the free disk space of {noun} {ids} is unknown ({why})"
        ))
    }

    /// Whether only the watch keeps the load from filling a disk, and the user has not waived that.
    pub(super) fn depends_on_watch(&self) -> bool {
        self.needs_bound && self.estimate.unbounded.is_some()
    }

    pub(crate) fn refusal_of_unbounded_load(&self) -> Option<ClusterError> {
        let (group, why) = self.estimate.unbounded.as_ref()?;
        let (how, bound) = match why {
            Unbounded::Rate => (
                "as fast as the brokers accept",
                "a rate that they can take, or a number of records",
            ),
            Unbounded::Backlog => (
                "until a backlog is drained, which may never happen",
                "a number of records",
            ),
            Unbounded::Watch => (
                "until the watch is ended",
                "`for` in [watch], or a number of records",
            ),
        };
        self.refusal_without_bound(&format!("`{group}` writes {how}"), bound)
    }

    /// For a command that raises this load by itself.
    pub(crate) fn refusal_of_unbounded_search(&self) -> Option<ClusterError> {
        self.refusal_without_bound("the search raises the load until a run fails", "--to")
    }

    fn refusal_without_bound(&self, load: &str, bound: &str) -> Option<ClusterError> {
        let unknown = self.describe_unknown_space().filter(|_| self.needs_bound)?;
        Some(ClusterError::unusable(format!(
            "the load could fill a broker's disk: {load}, and {unknown}\n  bound the load with \
             {bound}\n  {HOW_TO_ALLOW}"
        )))
    }

    /// `None` if the disks are watched, or the user has waived that.
    fn program_bytes_max(&self) -> Option<u64> {
        let is_limited = self.needs_bound
            && self.estimate.has_programs
            && self.describe_unknown_space().is_some();
        is_limited.then(|| PROGRAM_BYTES_MAX.saturating_add(self.estimate.sent_bytes as u64))
    }

    /// Returns why the load must stop. `None`: the programs have no limit.
    pub(in crate::run) async fn watch_programs(
        &self,
        produced_bytes: &AtomicU64,
    ) -> Option<String> {
        let (limit, unknown) = self
            .program_bytes_max()
            .zip(self.describe_unknown_space())?;
        while produced_bytes.load(Ordering::Relaxed) <= limit {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Some(format!(
            "the load was stopped, because its programs have written {}, and {unknown}\n  let \
             them write less\n  {HOW_TO_ALLOW}",
            bytes(limit)
        ))
    }

    pub(super) fn warning_of_unknown_space(&self) -> Option<String> {
        let unknown = self
            .describe_unknown_space()
            .filter(|_| !self.depends_on_watch())?;
        let Estimate {
            sent_bytes,
            has_backlog,
            has_other_writers,
            ..
        } = self.estimate;
        let mut amount = if sent_bytes.is_finite() {
            format!(
                "about {} of values before compression and replication",
                bytes(sent_bytes as u64)
            )
        } else {
            "as much as the brokers accept until it ends".to_owned()
        };
        if has_backlog {
            amount += ", and more until its backlog is drained";
        }
        if let Some(limit) = self.program_bytes_max() {
            amount += &format!(
                ", and stops when its programs have written {}",
                bytes(limit)
            );
        } else if has_other_writers {
            amount += ", and its programs an unknown amount";
        }
        Some(format!(
            "{unknown}, and is not watched while that lasts; the run writes {amount}"
        ))
    }
}

pub(super) const HOW_TO_ALLOW: &str = "or grant the ACL Describe on the cluster, so that chaos \
                                       can watch the disks (from Kafka 3.3)\n  or add \
                                       --no-disk-estimate if the disks cannot fill, as on a \
                                       service with elastic storage";
