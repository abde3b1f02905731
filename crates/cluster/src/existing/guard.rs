//! The safety check before node faults. It reads the cluster state that `tolerance` needs, and
//! verifies that every partition is visible. Read-only.
//!
//! Metadata responses omit the topics that the user may not describe. DescribeLogDirs lists all of
//! them, so the two are compared.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use kafka_protocol::messages::ApiKey;

use super::lease::Lease;
use super::ownership::{has_checksum, run_of};
use super::survey::{ClusterEndpoint, Survey};
use super::tolerance::{Blocker, Candidate, Health};
use crate::ClusterError;
use chaos_common::digits::counted;
use chaos_common::ids::{BrokerId, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, AdminError, ClusterView, ErrorCode, RpcError};

const SAFETY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time to try the other brokers after one that does not respond.
const RETRY_TIMEOUT: Duration = Duration::from_secs(6);

/// Limits the topics per request, because brokers log each denial.
const REQUESTED_BY_NAME_MAX: usize = 100;

const REQUIRED_ACLS: &str =
    "node faults need Describe on the cluster, and Describe and DescribeConfigs on all topics";

const REDPANDA: &str = "redpanda.";

fn missing_acl(what: &str) -> Blocker {
    Blocker::Final(format!("an ACL is missing: {what}\n  {REQUIRED_ACLS}"))
}

fn failed(doing: &'static str) -> impl Fn(AdminError) -> Blocker {
    move |error| match error {
        _ if error.is_authorization() => missing_acl("Describe on the cluster"),
        AdminError::Rpc(RpcError::Unsupported { .. }) => {
            Blocker::Final(format!("cannot {doing}: {error}"))
        }
        _ => Blocker::Passing(format!("cannot {doing}: {error}")),
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SafetyCheck<'a> {
    pub(super) endpoint: &'a ClusterEndpoint,
    pub(super) survey: &'a Survey,
    /// The prefix of the run's own topics, which the plan may take offline.
    pub(super) prefix: &'a str,
}

/// The nodes that have a fault of this run, and whether one of them is being repaired.
pub(super) type ActiveFaults = (BTreeSet<BrokerId>, bool);

/// Receives the reason for which a fault cannot be admitted yet.
pub type Waiting<'a> = &'a (dyn Fn(String) + Sync);

impl SafetyCheck<'_> {
    /// For a dry run, which does not wait.
    pub(super) async fn check_now(self, candidates: &[Candidate]) -> Result<(), ClusterError> {
        self.check(candidates, &BTreeSet::new())
            .await
            .map_err(|blocker| {
                ClusterError::unusable(match blocker {
                    Blocker::Passing(why) => format!(
                        "{why}\n  a run would wait up to {} s for this to change",
                        SAFETY_TIMEOUT.as_secs()
                    ),
                    Blocker::Final(why) => why,
                })
            })
    }

    /// Checks that the cluster can tolerate a fault on each candidate, one at a time.
    async fn check(
        self,
        candidates: &[Candidate],
        down: &BTreeSet<BrokerId>,
    ) -> Result<(), Blocker> {
        let health = health(self, candidates, down)
            .await
            .map_err(|obstacle| obstacle.with_context("node faults are refused"))?;
        let check = |candidate: &Candidate| {
            health.check(candidate, down).map_err(|why| {
                why.with_context(&format!("a fault on node {} is refused", candidate.node))
            })
        };
        for candidate in candidates {
            check(candidate)?;
        }
        Ok(())
    }

    /// Waits until the check passes, giving replicas time to catch up and repairs time to finish.
    pub(super) async fn wait_until_safe(
        self,
        candidates: &[Candidate],
        faults: &(dyn Fn() -> ActiveFaults + Sync),
        waiting: Waiting<'_>,
    ) -> Result<(), ClusterError> {
        let deadline = self.endpoint.clock.now() + SAFETY_TIMEOUT;
        loop {
            let (down, is_repairing) = faults();
            let why = match self.check(candidates, &down).await {
                Ok(()) => return Ok(()),
                Err(Blocker::Final(why)) if !is_repairing => {
                    return Err(ClusterError::unusable(why));
                }
                Err(Blocker::Passing(why) | Blocker::Final(why)) => why,
            };
            if self.endpoint.clock.now() >= deadline {
                let waited = SAFETY_TIMEOUT.as_secs();
                return Err(ClusterError::unusable(format!(
                    "{why}\n  this did not change in {waited} s; repair the cluster first"
                )));
            }
            waiting(why);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

async fn health(
    SafetyCheck {
        endpoint,
        survey,
        prefix,
    }: SafetyCheck<'_>,
    candidates: &[Candidate],
    down: &BTreeSet<BrokerId>,
) -> Result<Health, Blocker> {
    let up = Vec::from_iter(
        survey
            .brokers
            .iter()
            .filter(|broker| !down.contains(&broker.id)),
    );
    // Allowing faults on the only broker implies accepting an outage, but not the loss of its data.
    // Without the registrations, a hidden topic could have another broker.
    let is_only_broker = survey.brokers.len() == 1 && survey.missing.is_empty();
    let mut volatile = candidates.iter().filter(|candidate| candidate.loses_data);
    if up.is_empty() {
        // The last broker passed this check earlier, but perhaps only for a pause.
        return match volatile.find(|candidate| down.contains(&candidate.node)) {
            Some(candidate) => Err(Blocker::Passing(format!(
                "broker {} is not back, so its partitions are unknown",
                candidate.node
            ))),
            None => Ok(Health::default()),
        };
    }
    if is_only_broker
        && survey.lists_fenced
        && survey.retired.is_empty()
        && volatile.next().is_none()
    {
        return Ok(Health::default());
    }
    if survey.cluster_id.starts_with(REDPANDA) && !is_only_broker {
        return Err(Blocker::Final(
            "Redpanda reports every replica as in sync, so a replica that lags cannot be seen"
                .to_owned(),
        ));
    }
    let admin = endpoint
        .admin(up.iter().map(|broker| broker.listener.clone()).collect())
        .with_retry_timeout(RETRY_TIMEOUT);
    let mut view = admin
        .metadata(None)
        .await
        .map_err(failed("list the topics"))?;
    if view.cluster_id.as_ref() != Some(&survey.cluster_id) {
        return Err(Blocker::Final(
            "another cluster now responds at the brokers' addresses".to_owned(),
        ));
    }
    if let Some(missing) = up.iter().find(|broker| !view.lists(broker.id)) {
        return Err(Blocker::Passing(format!(
            "broker {} is not in the cluster",
            missing.id
        )));
    }
    view.brokers.retain(|broker| !down.contains(&broker.id));
    check_visibility(&admin, &view, prefix).await?;
    // Where topics cannot be deleted, one with a single replica that an earlier run has left would
    // block the faults for good.
    let is_leftover = |name: &TopicName| {
        survey.is_deletion_disabled
            && run_of(name.as_str()).is_some_and(|run| has_checksum(run, &survey.cluster_id))
    };
    view.topics.retain(|topic| {
        !topic.name.as_str().starts_with(prefix)
            && !Lease::includes(&topic.name)
            && !is_leftover(&topic.name)
    });
    if view.topics.is_empty() || is_only_broker {
        return Ok(Health {
            topics: view.topics,
            accepts_outage: is_only_broker,
            ..Health::default()
        });
    }
    let min_isr = min_isr(&admin, &view).await?;
    let quorum = if survey.voters.is_empty() {
        None
    } else {
        Some(
            admin
                .describe_quorum()
                .await
                .map_err(failed("describe the metadata quorum"))?,
        )
    };
    let can_list = up.iter().any(|broker| {
        survey.versions.get(&broker.id).is_some_and(|versions| {
            versions
                .range(ApiKey::ListPartitionReassignments as i16)
                .is_some()
        })
    });
    let adding = if can_list
        && view
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|partition| !partition.is_full())
    {
        // Without the list, a replica that is being added counts as one that lags.
        admin
            .adding_replicas()
            .await
            .unwrap_or_default()
            .into_iter()
            .collect_tree()
    } else {
        BTreeSet::new()
    };
    Ok(Health {
        topics: view.topics,
        adding,
        min_isr,
        brokers: survey.broker_ids().into_iter().collect_tree(),
        quorum,
        accepts_outage: false,
    })
}

/// Every broker in the view must respond, which also detects a failed broker that is not fenced
/// yet.
async fn check_visibility(admin: &Admin, view: &ClusterView, prefix: &str) -> Result<(), Blocker> {
    let requests = view
        .brokers
        .iter()
        .map(|broker| admin.log_dirs_of(&broker.listener, true));
    let directories = try_join_all(requests)
        .await
        .map_err(failed("list the replicas of a broker"))?;
    let listed: BTreeSet<&TopicName> = view.topics.iter().map(|topic| &topic.name).collect_tree();
    let stored = directories
        .iter()
        .flatten()
        .flat_map(|directory| &directory.topics);
    let omitted: BTreeSet<&TopicName> = stored
        .filter(|topic| !listed.contains(topic) && !topic.as_str().starts_with(prefix))
        .collect_tree();
    for names in Vec::from_iter(omitted.iter().copied().cloned()).chunks(REQUESTED_BY_NAME_MAX) {
        for topic in admin
            .metadata(Some(names))
            .await
            .map_err(failed("list the topics"))?
            .topics
        {
            match topic.error {
                // The topic was deleted, and its replicas remain briefly.
                Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                    return Err(missing_acl(&format!(
                        "Describe on the topic {} ({} hidden)",
                        topic.name,
                        counted(omitted.len(), "topic")
                    )));
                }
                _ => {
                    return Err(Blocker::Passing(format!(
                        "the topic {} is being created",
                        topic.name
                    )));
                }
            }
        }
    }
    Ok(())
}

async fn min_isr(admin: &Admin, view: &ClusterView) -> Result<BTreeMap<TopicName, usize>, Blocker> {
    const NAME: &str = "min.insync.replicas";
    let names = Vec::from_iter(view.topics.iter().map(|topic| topic.name.clone()));
    let mut values = admin
        .property_of_topics(&names, NAME)
        .await
        .map_err(failed("describe the topics"))?;
    let of_topic = |topic: TopicName| match values
        .remove(&topic)
        .map(|value| value.map(|text| text.trim().parse()))
    {
        Some(Ok(Ok(value))) => Ok((topic, value)),
        Some(Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)) => Err(missing_acl(&format!(
            "DescribeConfigs on the topic {topic}"
        ))),
        _ => Err(Blocker::Passing(format!(
            "the cluster does not report the {NAME} of {topic}"
        ))),
    };
    names.into_iter().map(of_topic).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use chaos_kafka::admin::fake::one_broker;

    #[tokio::test(start_paused = true)]
    async fn the_only_broker_may_go_offline_but_not_lose_the_users_data() {
        let (state, broker) = one_broker().await;
        state.lock().unwrap().log_dirs_version = Some(4);
        state.lock().unwrap().has_log_dir = true;
        let endpoint = &fixtures::endpoint(vec![broker.host_port()]);
        for (topic, loses_data, is_refused) in [
            ("orders", true, true),
            ("orders", false, false),
            ("chaos-1a2b3c4d-t", true, false),
        ] {
            state.lock().unwrap().topics = [(topic.to_owned(), vec![vec![1]])].into();
            for lists_fenced in [false, true] {
                let survey = &Survey {
                    lists_fenced,
                    ..endpoint.survey().await.unwrap()
                };
                let guard = SafetyCheck {
                    endpoint,
                    survey,
                    prefix: "chaos-1a2b3c4d-",
                };
                let candidate = Candidate::new(BrokerId(1), loses_data);
                let refusal = guard.check_now(&[candidate]).await.err();
                let expected = "a fault on node 1 is refused: it would lose its replica of \
                                orders/0; put its log directory on a persistent volume";
                assert_eq!(
                    refusal.map(|error| error.to_string()).as_deref(),
                    is_refused.then_some(expected),
                    "{topic}, {loses_data}, {lists_fenced}"
                );
            }
        }
    }
}
