//! Restores the broker properties of a run, and deletes its topics and groups. The end of a run and `chaos clean` both use it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::journal::{ConfigRestore, Journal};
use super::lease::Lease;
use super::ownership::{prefix_of, run_of};
use super::repair::{RESTORE_TIMEOUT, check_rejoined};
use super::survey::ClusterEndpoint;
use crate::clock::Moment;
use crate::cluster::ClusterError;
use crate::ids::{BrokerId, HostPort, TopicName};
use crate::kafka::admin::{Admin, AdminError, ClusterView, ConfigChange, RpcError, THROTTLE_MAX};
use crate::ordering::{CollectTree, Tree};

const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The time for a task after an earlier one has used up [`RESTORE_TIMEOUT`].
const LATE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Leftovers {
    pub(super) topics: Vec<TopicName>,
    /// Each with its coordinator.
    pub(super) groups: Vec<(String, HostPort)>,
}

struct Failure(String, bool);

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        // TOPIC_DELETION_DISABLED, and THROTTLING_QUOTA_EXCEEDED, which comes only after the admin client's longest wait.
        let is_final = error.is_authorization() || error.code().is_some_and(|code| matches!(code.0, 73 | 89));
        Self(error.to_string(), !is_final)
    }
}

/// Requests to a cluster that may be recovering.
pub(super) struct Restorer<'a> {
    endpoint: &'a ClusterEndpoint,
    admin: Admin,
    /// All its tasks share it.
    deadline: Moment,
}

impl<'a> Restorer<'a> {
    /// `endpoint` should have every broker as a bootstrap server.
    pub(super) fn new(endpoint: &'a ClusterEndpoint) -> Self {
        let admin = endpoint.admin(endpoint.bootstrap.clone()).with_patience(Duration::from_secs(10));
        Self { endpoint, admin, deadline: endpoint.clock.now() + RESTORE_TIMEOUT }
    }

    async fn retry<T, F: Future<Output = Result<T, Failure>>>(&self, doing: &str, attempt: impl Fn() -> F) -> Result<T, ClusterError> {
        let deadline = self.deadline.max(self.endpoint.clock.now() + LATE_TIMEOUT);
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(Failure(_, true)) if self.endpoint.clock.now() < deadline + self.admin.throttled().min(THROTTLE_MAX) => {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                Err(Failure(why, _)) => return Err(ClusterError::unusable(format!("cannot {doing}: {why}"))),
            }
        }
    }

    pub(super) async fn view(&self) -> Result<ClusterView, ClusterError> {
        self.retry("reach the cluster", || async { Ok(self.admin.metadata(None).await?) }).await
    }

    /// Waits for the repaired brokers, restores broker properties and deletes the run's groups and topics. Each is tried even if another
    /// fails. The lease stays until the brokers are restored, and the journal until all has succeeded.
    pub(super) async fn finish(&self, journal: &mut Journal, report_wait: impl FnMut(String)) -> Result<(), ClusterError> {
        let mut outcome = self.retry("confirm that the repaired brokers are back", || self.check_all_rejoined(journal)).await;
        for broker in BTreeSet::of(journal.configs.iter().map(|restore| restore.broker)) {
            outcome = outcome.and(self.restore_properties(journal, broker).await);
        }
        outcome = outcome.and(self.remove_group_configs(journal).await);
        journal.note(|journal| journal.has_topics = false);
        let deleted = self.delete(&journal.run, journal.has_groups, journal.has_changed_brokers(), report_wait).await;
        outcome.and(deleted.map(|has_lease| journal.is_deleted = !has_lease))?;
        if journal.faults.is_empty() { journal.remove() } else { Ok(()) }
    }

    async fn remove_group_configs(&self, journal: &mut Journal) -> Result<(), ClusterError> {
        for group in journal.configured_groups.iter().filter(|group| run_of(group) == Some(&journal.run)) {
            let attempt = || async { Ok(self.admin.remove_group_config(group).await?) };
            self.retry(&format!("remove the configuration of the group {group:?}"), attempt).await?;
        }
        journal.configured_groups.clear();
        Ok(())
    }

    /// The latest change first.
    async fn restore_properties(&self, journal: &mut Journal, broker: BrokerId) -> Result<(), ClusterError> {
        while let Some(index) = journal.configs.iter().rposition(|restore| restore.broker == broker) {
            self.retry(&format!("restore the properties of broker {broker}"), || self.restore_config(&journal.configs[index])).await?;
            journal.note(|journal| drop(journal.configs.remove(index)));
        }
        Ok(())
    }

    async fn check_all_rejoined(&self, journal: &Journal) -> Result<(), Failure> {
        for node in journal.disturbed.iter().filter(|node| journal.faults.iter().all(|fault| fault.node != **node)) {
            check_rejoined(self.endpoint, &journal.cluster_id, *node, true).await.map_err(|why| Failure(why, true))?;
        }
        Ok(())
    }

    async fn restore_config(&self, ConfigRestore { broker, set, unset }: &ConfigRestore) -> Result<(), Failure> {
        let brokers = self.admin.metadata(Some(&[])).await?.brokers;
        let found = brokers.iter().find(|view| view.id == *broker).ok_or_else(|| Failure(format!("broker {broker} is down"), true))?;
        let change = ConfigChange { set: set.clone(), unset: unset.clone() };
        Ok(self.admin.restore_broker_configs(*broker, &found.listener, &change).await?)
    }

    /// All topics and groups that have the form of a run's prefix, by run ID, and why the groups of some brokers are missing.
    pub(super) async fn leftovers(&self) -> Result<(BTreeMap<String, Leftovers>, Vec<String>), ClusterError> {
        let (runs, errors) = self.retry("list the topics and groups", || self.list(true)).await?;
        Ok((runs, errors.iter().map(|(broker, error)| format!("the groups of broker {broker} are unknown: {error}")).collect()))
    }

    async fn list(&self, with_groups: bool) -> Result<(BTreeMap<String, Leftovers>, Vec<(BrokerId, AdminError)>), Failure> {
        let (view, mut runs, mut errors) = (self.admin.metadata(None).await?, BTreeMap::<String, Leftovers>::new(), Vec::new());
        for topic in view.topics {
            run_of(topic.name.as_str()).into_iter().for_each(|run| runs.entry(run.to_owned()).or_default().topics.push(topic.name.clone()));
        }
        for broker in view.brokers.iter().filter(|_| with_groups) {
            let groups = self.admin.groups_of(&broker.listener).await.unwrap_or_else(|error| {
                // A run with groups would not have started on a broker that cannot list them.
                errors.extend((!matches!(error, AdminError::Rpc(RpcError::Unsupported { .. }))).then_some((broker.id, error)));
                Vec::new()
            });
            for group in groups.into_iter().collect_tree::<BTreeSet<_>>() {
                let entry = (group.clone(), broker.listener.clone());
                run_of(&group).into_iter().for_each(|run| runs.entry(run.to_owned()).or_default().groups.push(entry.clone()));
            }
        }
        Ok((runs, errors))
    }

    /// Deletes a run's topics and groups, until the cluster lists none. Returns whether its lease was kept.
    pub(super) async fn delete(
        &self,
        run: &str,
        with_groups: bool,
        keeps_lease: bool,
        report_wait: impl FnMut(String),
    ) -> Result<bool, ClusterError> {
        let attempt = || async {
            let (mut runs, mut errors) = self.list(with_groups).await?;
            let Leftovers { topics, groups } = runs.remove(run).unwrap_or_default();
            let (kept, topics): (Vec<_>, Vec<_>) = topics.into_iter().partition(|topic| keeps_lease && Lease::of_topic(topic).is_some());
            if topics.is_empty() && groups.is_empty() {
                return errors.pop().map_or(Ok(!kept.is_empty()), |(_, error)| Err(error.into()));
            }
            self.admin.delete_topics(&topics).await?;
            for (group, coordinator) in &groups {
                self.admin.delete_group(coordinator, group).await?;
            }
            Err(Failure("the cluster still lists them".to_owned(), true))
        };
        let doing = format!("delete the topics and groups that begin with {}", prefix_of(run));
        self.admin.reporting_throttling(self.retry(&doing, attempt), report_wait).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::admin::ErrorCode;

    #[test]
    fn an_exhausted_wait_for_the_quota_is_not_repeated() {
        let is_retried = |code| Failure::from(AdminError::Refused { asked: "DeleteTopics", code, message: None }).1;
        assert!(!is_retried(ErrorCode::THROTTLING_QUOTA_EXCEEDED) && is_retried(ErrorCode::REQUEST_TIMED_OUT));
    }
}
