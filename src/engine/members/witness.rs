//! Polls coordinators and leaders about the groups, independently of their members and past any proxy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_ok;
use tokio::time::sleep;

use super::POLL_EVERY;
use super::group::Group;
use super::partition::{Ends, STALE_AFTER};
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::ids::{BrokerId, HostPort, TopicName, TopicPartition};
use crate::kafka::admin::{Admin, AdminError, ClusterView, End, InEpoch, KeyType};

/// A new cluster must first create and load `__consumer_offsets`.
const COORDINATOR_WITHIN: Duration = Duration::from_secs(60);

/// Each task has its own, and with it its own connections.
#[derive(Debug)]
pub(super) struct Witness {
    admin: Admin,
    brokers: BTreeMap<BrokerId, HostPort>,
    clock: Clock,
}

impl Witness {
    pub(super) fn new(cluster: &dyn Cluster, clock: &Clock) -> Self {
        let admin = Admin::new(Vec::new(), cluster.access().clients.named("chaos-groups"), clock.clone()).with_call_timeout(STALE_AFTER);
        let brokers = cluster.nodes().iter().filter_map(|node| Some((node.id, node.client_listener.clone()?))).collect();
        Self { admin, brokers, clock: clock.clone() }
    }

    async fn find(&self, group: &str) -> Result<(BrokerId, &HostPort), AdminError> {
        let requests: Vec<_> =
            self.brokers.values().map(|broker| Box::pin(self.admin.coordinator_of(broker, KeyType::Group, group))).collect();
        let node = select_ok(requests).await?.0;
        Ok((node, self.brokers.get(&node).ok_or(AdminError::NoBootstrap)?))
    }

    /// Chooses the group ID and commits offset 0, so that the group starts like one that has been running.
    ///
    /// On a reused cluster, members of an earlier run can remain until their sessions expire. The ID then gets a suffix.
    pub(super) async fn establish(&self, name: &str, partitions: &[TopicPartition]) -> Result<String, AdminError> {
        let (give_up_at, mut number) = (self.clock.now() + COORDINATOR_WITHIN, 1);
        loop {
            let id = if number == 1 { name.to_owned() } else { format!("{name}+{number}") };
            match self.claim(&id, partitions).await {
                Ok(true) => return Ok(id),
                Ok(false) => number += 1,
                Err(error) if error.is_authorization() || self.clock.now() >= give_up_at => return Err(error),
                Err(_) => sleep(POLL_EVERY).await,
            }
        }
    }

    async fn claim(&self, id: &str, partitions: &[TopicPartition]) -> Result<bool, AdminError> {
        let (_, coordinator) = self.find(id).await?;
        // Kafka 3.9 has no consumer protocol.
        let modern = self.admin.describe_group(coordinator, id, true).await;
        let view = if let Ok(view) = modern { view } else { self.admin.describe_group(coordinator, id, false).await? };
        if view.members.is_empty() && !partitions.is_empty() {
            self.admin.commit_start(coordinator, id, partitions).await?;
        }
        Ok(view.members.is_empty())
    }

    /// A failed poll is an observation: the coordinator is unavailable.
    pub(super) async fn follow_coordinator(self, group: Arc<Group>) {
        let mut coordinator = None;
        loop {
            let (asked, mut described) = (self.clock.now(), None);
            if coordinator.is_none() {
                coordinator = self.find(&group.id).await.ok();
            }
            if let Some((node, listener)) = coordinator {
                let view = self.admin.describe_group(listener, &group.id, group.spec.uses_consumer_protocol()).await;
                described = view.ok().map(|view| (node, view));
            }
            coordinator = coordinator.filter(|_| described.is_some());
            group.tracker().observe_group((asked, self.clock.now()), described);
            if let Some((_, listener)) = coordinator
                && let Ok(offsets) = self.admin.committed(listener, &group.id).await
            {
                group.tracker().observe_committed(self.clock.now(), &offsets);
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// After failed polls, the offsets of the broker's partitions become unknown.
    pub(super) async fn follow_leader(self, broker: BrokerId, groups: Vec<Arc<Group>>) {
        let has_transactions = groups.iter().any(|group| group.has_transactions);
        let mut topics: Vec<TopicName> = groups.iter().flat_map(|group| group.spec.topics.clone()).collect();
        topics.sort();
        topics.dedup();
        loop {
            if let Ok(view) = self.admin.metadata_of(&self.brokers[&broker], Some(&topics)).await
                && let Ok(ends) = self.ends(broker, &view, has_transactions).await
            {
                for group in &groups {
                    group.tracker().observe_ends(self.clock.now(), &ends);
                    group.tracker().observe_topics(self.clock.now(), &view);
                }
            }
            sleep(POLL_EVERY).await;
        }
    }

    async fn ends(
        &self,
        broker: BrokerId,
        view: &ClusterView,
        has_transactions: bool,
    ) -> Result<BTreeMap<TopicPartition, Ends>, AdminError> {
        let (listener, mut led) = (&self.brokers[&broker], Vec::<InEpoch>::new());
        for topic in &view.topics {
            let own = topic.partitions.iter().filter(|view| view.leader == Some(broker));
            led.extend(own.map(|view| (TopicPartition { topic: topic.name.clone(), partition: view.partition }, view.leader_epoch)));
        }
        // In this order, records that arrive between the requests do not look like an open transaction.
        let high = self.admin.ends_of(listener, End::HighWatermark, &led).await?;
        let stable = if has_transactions && !led.is_empty() { self.admin.stable_ends_of(listener, &led).await? } else { high.clone() };
        let ends = |(name, high_watermark)| Some((Ends { high_watermark, last_stable: *stable.get(&name)? }, name));
        Ok(high.into_iter().filter_map(ends).map(|(ends, name)| (name, ends)).collect())
    }
}
