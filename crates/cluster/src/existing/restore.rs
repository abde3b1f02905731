//! Removes the containers of a run, restores its broker properties, aborts its transactions, and
//! deletes its groups and topics. The end of a run and `chaos clean` both use it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::journal::{ConfigRestore, Journal};
use super::lease::{Lease, Signals, refuses_deletion};
use super::ownership::{PREFIX_START, prefix_of, run_of};
use super::repair::{RESTORE_TIMEOUT, check_rejoined};
use super::survey::ClusterEndpoint;
use super::transactions::{self, OpenTransactions};
use crate::daemon::Daemon;
use crate::{ClusterError, remove};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_common::ordering::{CollectTree, Tree};
use chaos_kafka::admin::{
    Admin, AdminError, ClusterView, ConfigChange, ErrorCode, RpcError, THROTTLE_MAX,
    rejects_placement,
};

const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The time for a task after an earlier one has used up [`RESTORE_TIMEOUT`].
const LATE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Leftovers {
    pub(super) topics: Vec<TopicName>,
    /// Each with its coordinator.
    pub(super) groups: Vec<(String, HostPort)>,
    /// The IDs of the open transactions.
    pub(super) transactions: Vec<String>,
}

/// What is still on the cluster after a run's topics and groups were deleted as far as possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remains {
    Nothing,
    /// The brokers have yet to be restored.
    Lease,
    /// The cluster does not delete topics.
    Topics,
}

pub(super) struct Failure {
    reason: String,
    /// No other attempt can succeed.
    is_final: bool,
}

impl Failure {
    pub(super) fn passing(reason: String) -> Self {
        Self {
            reason,
            is_final: false,
        }
    }
}

/// The outcome of an attempt with independent parts.
#[derive(Default)]
pub(super) struct Failures(Option<Failure>);

impl Failures {
    /// A final failure counts last, so that it does not end the retries of the other parts.
    pub(super) fn add(&mut self, outcome: Result<(), Failure>) {
        if let Err(failure) = outcome
            && self.0.as_ref().is_none_or(|earlier| earlier.is_final)
        {
            self.0 = Some(failure);
        }
    }

    pub(super) fn into_result(self) -> Result<(), Failure> {
        self.0.map_or(Ok(()), Err)
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        // THROTTLING_QUOTA_EXCEEDED comes only after the admin client's longest wait.
        let is_final =
            error.is_authorization() || error.code() == Some(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        Self {
            reason: error.to_string(),
            is_final,
        }
    }
}

/// Removes the containers of the run's clients and applications. Those of the nodes do not have its
/// label.
pub(super) async fn remove_containers(
    daemon: Option<&Daemon>,
    journal: &mut Journal,
) -> Result<(), ClusterError> {
    if !journal.has_containers {
        return Ok(());
    }
    let daemon = match daemon {
        Some(daemon) => daemon.clone(),
        None => Daemon::connect().await?,
    };
    remove::with_projects(&daemon, &journal.run).await?;
    journal.note(|journal| journal.has_containers = false);
    Ok(())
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
        let admin = endpoint
            .admin(endpoint.bootstrap.clone())
            .with_retry_timeout(Duration::from_secs(10));
        Self {
            endpoint,
            admin,
            deadline: endpoint.clock.now() + RESTORE_TIMEOUT,
        }
    }

    async fn retry<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        doing: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T, ClusterError> {
        let deadline = self.deadline.max(self.endpoint.clock.now() + LATE_TIMEOUT);
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(failure)
                    if !failure.is_final
                        && self.endpoint.clock.now()
                            < deadline + self.admin.throttled().min(THROTTLE_MAX) =>
                {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                Err(Failure { reason, .. }) => {
                    return Err(ClusterError::unusable(format!("cannot {doing}: {reason}")));
                }
            }
        }
    }

    pub(super) async fn view(&self) -> Result<ClusterView, ClusterError> {
        self.retry("reach the cluster", || async {
            Ok(self.admin.metadata(None).await?)
        })
        .await
    }

    /// Waits for the repaired brokers, restores broker properties, aborts the run's transactions
    /// and deletes its groups and topics. Each is tried even if another fails. The lease stays until
    /// the brokers are restored, and the journal until all has succeeded. The run's programs must
    /// have ended.
    pub(super) async fn finish(
        &self,
        journal: &mut Journal,
        report_wait: impl FnMut(String),
    ) -> Result<Remains, ClusterError> {
        let mut outcome = self
            .retry("confirm that the repaired brokers are back", || {
                self.check_all_rejoined(journal)
            })
            .await;
        for broker in BTreeSet::of(journal.configs.iter().map(|restore| restore.broker)) {
            outcome = outcome.and(self.restore_properties(journal, broker).await);
        }
        if journal.may_have_transactions() {
            let aborted = self
                .abort_transactions(&journal.run, journal.transactional_ids.as_ref())
                .await;
            if aborted.is_ok() {
                journal.note(|journal| journal.transactional_ids = Some(BTreeSet::new()));
            }
            outcome = outcome.and(aborted);
        }
        outcome = outcome.and(self.remove_group_configs(journal).await);
        journal.note(|journal| journal.has_topics = false);
        let deleted = self.delete(&journal.run, Some(journal), report_wait).await;
        journal.is_deleted = matches!(deleted, Ok(Remains::Nothing));
        let remains = outcome.and(deleted)?;
        if journal.faults.is_empty() && !journal.has_containers {
            journal.remove()?;
        }
        Ok(remains)
    }

    /// `recorded` has their IDs, if the brokers do not list them.
    pub(super) async fn abort_transactions(
        &self,
        run: &str,
        recorded: Option<&BTreeSet<String>>,
    ) -> Result<(), ClusterError> {
        let doing = format!(
            "abort the transactions whose IDs begin with {}",
            prefix_of(run)
        );
        self.retry(&doing, || transactions::abort(&self.admin, run, recorded))
            .await
    }

    pub(super) async fn open_transactions(&self) -> Result<OpenTransactions, ClusterError> {
        Ok(OpenTransactions::list(&self.admin, &self.view().await?.brokers).await)
    }

    async fn remove_group_configs(&self, journal: &mut Journal) -> Result<(), ClusterError> {
        for group in journal
            .configured_groups
            .iter()
            .filter(|group| run_of(group) == Some(&journal.run))
        {
            let attempt = || async { Ok(self.admin.remove_group_config(group).await?) };
            self.retry(
                &format!("remove the configuration of the group {group:?}"),
                attempt,
            )
            .await?;
        }
        journal.configured_groups.clear();
        Ok(())
    }

    /// The latest change first.
    async fn restore_properties(
        &self,
        journal: &mut Journal,
        broker: BrokerId,
    ) -> Result<(), ClusterError> {
        while let Some(index) = journal
            .configs
            .iter()
            .rposition(|restore| restore.broker == broker)
        {
            self.retry(
                &format!("restore the properties of broker {broker}"),
                || self.restore_config(&journal.configs[index]),
            )
            .await?;
            journal.note(|journal| drop(journal.configs.remove(index)));
        }
        Ok(())
    }

    async fn check_all_rejoined(&self, journal: &Journal) -> Result<(), Failure> {
        for node in journal
            .disturbed
            .iter()
            .filter(|node| journal.faults.iter().all(|fault| fault.node != **node))
        {
            check_rejoined(self.endpoint, &journal.cluster_id, *node, true)
                .await
                .map_err(Failure::passing)?;
        }
        Ok(())
    }

    async fn restore_config(
        &self,
        ConfigRestore { broker, set, unset }: &ConfigRestore,
    ) -> Result<(), Failure> {
        let brokers = self.admin.metadata(Some(&[])).await?.brokers;
        let found = brokers
            .iter()
            .find(|view| view.id == *broker)
            .ok_or_else(|| Failure::passing(format!("broker {broker} is down")))?;
        let change = ConfigChange {
            set: set.clone(),
            unset: unset.clone(),
        };
        Ok(self
            .admin
            .restore_broker_configs(*broker, &found.listener, &change)
            .await?)
    }

    /// All topics and groups that have the form of a run's prefix, by run ID, and why the groups of
    /// some brokers are missing.
    pub(super) async fn leftovers(
        &self,
    ) -> Result<(BTreeMap<String, Leftovers>, Vec<String>), ClusterError> {
        let (runs, errors) = self
            .retry("list the topics and groups", || self.list(true))
            .await?;
        Ok((
            runs,
            errors
                .iter()
                .map(|(broker, error)| {
                    format!("the groups of broker {broker} are unknown: {error}")
                })
                .collect(),
        ))
    }

    async fn list(
        &self,
        with_groups: bool,
    ) -> Result<(BTreeMap<String, Leftovers>, Vec<(BrokerId, AdminError)>), Failure> {
        let view = self.admin.metadata(None).await?;
        let mut runs = BTreeMap::<String, Leftovers>::new();
        let mut errors = Vec::new();
        for topic in view.topics {
            if let Some(run) = run_of(topic.name.as_str()) {
                runs.entry(run.to_owned())
                    .or_default()
                    .topics
                    .push(topic.name.clone());
            }
        }
        if with_groups {
            for broker in &view.brokers {
                let groups = self
                    .admin
                    .groups_of(&broker.listener)
                    .await
                    .unwrap_or_else(|error| {
                        // A run with groups would not have started on a broker that cannot list
                        // them.
                        if !matches!(error, AdminError::Rpc(RpcError::Unsupported { .. })) {
                            errors.push((broker.id, error));
                        }
                        Vec::new()
                    });
                for group in groups.into_iter().collect_tree::<BTreeSet<_>>() {
                    let entry = (group.clone(), broker.listener.clone());
                    if let Some(run) = run_of(&group) {
                        runs.entry(run.to_owned())
                            .or_default()
                            .groups
                            .push(entry.clone());
                    }
                }
            }
        }
        Ok((runs, errors))
    }

    /// Deletes a run's topics and groups, until the cluster lists none that it would delete.
    pub(super) async fn delete(
        &self,
        run: &str,
        journal: Option<&Journal>,
        report_wait: impl FnMut(String),
    ) -> Result<Remains, ClusterError> {
        let attempt = || async {
            let (mut runs, mut errors) = self
                .list(journal.is_none_or(|journal| journal.has_groups))
                .await?;
            let Leftovers {
                mut topics, groups, ..
            } = runs.remove(run).unwrap_or_default();
            let keeps_lease = journal.is_some_and(Journal::has_changed_brokers)
                && topics.iter().any(Lease::includes);
            if keeps_lease {
                topics.retain(|topic| !Lease::includes(topic));
            }
            let mut failures = Failures::default();
            for (group, coordinator) in &groups {
                failures.add(self.delete_group(coordinator, group).await);
            }
            if !topics.is_empty() {
                failures.add(self.delete_topics(&topics, journal).await);
            }
            failures.into_result()?;
            match errors.pop() {
                Some((_, error)) => Err(error.into()),
                None if keeps_lease => Ok(Remains::Lease),
                None if topics.is_empty() => Ok(Remains::Nothing),
                None => Ok(Remains::Topics),
            }
        };
        let doing = format!(
            "delete the topics and groups that begin with {}",
            prefix_of(run)
        );
        self.admin
            .reporting_throttling(self.retry(&doing, attempt), report_wait)
            .await
    }

    /// It fails even if the group is deleted, because only the next listing confirms that.
    async fn delete_group(&self, coordinator: &HostPort, group: &str) -> Result<(), Failure> {
        match self.admin.delete_group(coordinator, group).await {
            Ok(()) => Err(still_listed()),
            Err(error) if error.code() == Some(ErrorCode::NON_EMPTY_GROUP) => {
                let mut reason = format!("the group {group:?} still has members");
                // The session of a member that cannot be removed may yet expire.
                if let Err(error) = self.admin.remove_members(coordinator, group).await {
                    reason += &format!(", which cannot be removed: {error}");
                }
                Err(Failure::passing(reason))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Releases a lease among them whose deletion is refused. It succeeds only if nothing has
    /// changed, because the cluster deletes no topics.
    async fn delete_topics(
        &self,
        topics: &[TopicName],
        journal: Option<&Journal>,
    ) -> Result<(), Failure> {
        let Err(error) = self.admin.delete_topics(topics).await else {
            return Err(still_listed());
        };
        let AdminError::Topics { failed } = &error else {
            return Err(error.into());
        };
        let mut held = Lease::all_among(topics);
        held.retain(|lease| {
            failed
                .iter()
                .any(|failure| failure.topic == lease.topic() && refuses_deletion(failure.code))
        });
        for lease in &held {
            let signals = Signals {
                admin: &self.admin,
                lease,
                config: journal.and_then(|journal| journal.lease_config.as_ref()),
            };
            signals
                .release()
                .await
                .map_err(|failure| unreleased(&error, &failure))?;
        }
        if error.code() != Some(ErrorCode::TOPIC_DELETION_DISABLED) {
            return Err(error.into());
        }
        if held.is_empty() {
            Ok(())
        } else {
            Err(still_listed())
        }
    }
}

fn still_listed() -> Failure {
    Failure::passing("the cluster still lists them".to_owned())
}

fn unreleased(deletion: &AdminError, release: &AdminError) -> Failure {
    let is_rejected = release
        .code()
        .is_some_and(|code| code.is_authorization() || rejects_placement(code));
    let reason = format!(
        "{deletion}\n  nor can the topic be created that releases the lease instead: {release}\n  \
         that needs Create on the topics with the prefix `{PREFIX_START}`, and DescribeConfigs if \
         a topic policy requires properties"
    );
    Failure {
        reason,
        is_final: is_rejected,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_wait_for_the_quota_is_not_repeated() {
        let is_retried = |code| {
            !Failure::from(AdminError::Refused {
                asked: "DeleteTopics",
                code,
                message: None,
            })
            .is_final
        };
        assert!(
            !is_retried(ErrorCode::THROTTLING_QUOTA_EXCEEDED)
                && is_retried(ErrorCode::REQUEST_TIMED_OUT)
        );
    }
}
