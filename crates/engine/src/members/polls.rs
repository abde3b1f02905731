//! The [`OffsetPoller`]'s polls for `[[consumer-groups]]`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::group::Group;
use crate::offset_poller::{OffsetPoller, POLL_INTERVAL};
use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_kafka::admin::{AdminError, KeyType};

/// A new cluster must first create and load `__consumer_offsets`.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(60);

impl OffsetPoller {
    /// Chooses the group ID and commits offset 0, so that the group starts like one that has been
    /// running.
    ///
    /// On a reused cluster, members of an earlier run can remain until their sessions expire. The
    /// ID then gets a suffix.
    pub(super) async fn establish(
        &self,
        name: &str,
        partitions: &[TopicPartition],
    ) -> Result<String, AdminError> {
        let deadline = self.clock.now() + COORDINATOR_TIMEOUT;
        let mut number = 1;
        loop {
            let id = if number == 1 {
                name.to_owned()
            } else {
                format!("{name}+{number}")
            };
            match self.claim(&id, partitions).await {
                Ok(true) => return Ok(id),
                Ok(false) => number += 1,
                Err(error) if error.is_authorization() || self.clock.now() >= deadline => {
                    return Err(error);
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn claim(&self, id: &str, partitions: &[TopicPartition]) -> Result<bool, AdminError> {
        let (_, coordinator) = self.find_coordinator(KeyType::Group, id).await?;
        // Kafka 3.9 has no consumer protocol.
        let modern = self.admin.describe_group(coordinator, id, true).await;
        let view = if let Ok(view) = modern {
            view
        } else {
            self.admin.describe_group(coordinator, id, false).await?
        };
        if view.members.is_empty() && !partitions.is_empty() {
            self.admin.commit_start(coordinator, id, partitions).await?;
        }
        Ok(view.members.is_empty())
    }

    /// A failed poll is an observation: the coordinator is unavailable.
    pub(super) async fn follow_coordinator(self, group: Arc<Group>) {
        let mut coordinator = None;
        loop {
            let requested_at = self.clock.now();
            let mut described = None;
            if coordinator.is_none() {
                coordinator = self.find_coordinator(KeyType::Group, &group.id).await.ok();
            }
            if let Some((node, listener)) = coordinator {
                let view = self
                    .admin
                    .describe_group(listener, &group.id, group.spec.uses_consumer_protocol())
                    .await;
                described = view.ok().map(|view| (node, view));
            }
            coordinator = coordinator.filter(|_| described.is_some());
            group
                .tracker()
                .observe_group((requested_at, self.clock.now()), described);
            if let Some((_, listener)) = coordinator
                && let Ok(offsets) = self.admin.committed(listener, &group.id).await
            {
                group
                    .tracker()
                    .observe_committed(self.clock.now(), &offsets);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// After failed polls, the offsets of the broker's partitions become unknown.
    pub(super) async fn follow_leader(self, broker: BrokerId, groups: Vec<Arc<Group>>) {
        // A producer outside the plan can leave a transaction open too.
        let reads_committed = groups.iter().any(|group| group.spec.reads_committed());
        let mut topics: Vec<TopicName> = groups
            .iter()
            .flat_map(|group| group.spec.topics.clone())
            .collect();
        topics.sort();
        topics.dedup();
        loop {
            if let Ok((view, ends)) = self.poll_leader(broker, &topics, reads_committed).await {
                for group in &groups {
                    group.tracker().observe_ends(self.clock.now(), &ends);
                    group.tracker().observe_topics(self.clock.now(), &view);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
