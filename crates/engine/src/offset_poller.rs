//! Polls coordinators and leaders for the state of consumers, independently of the consumers and
//! bypassing any proxy.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::select_ok;

use chaos_cluster::Cluster;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, AdminError, ClusterView, End, InEpoch, KeyType};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// An offset that has not been confirmed for this long is unknown.
pub(super) const STALE_AFTER: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ends {
    pub(super) high_watermark: i64,
    pub(super) last_stable: i64,
}

/// Each task has its own instance, and therefore its own connections.
#[derive(Debug)]
pub(super) struct OffsetPoller {
    pub(super) admin: Admin,
    pub(super) brokers: BTreeMap<BrokerId, HostPort>,
    pub(super) clock: Clock,
}

impl OffsetPoller {
    pub(super) fn new(cluster: &dyn Cluster, clock: &Clock) -> Self {
        let admin = Admin::new(
            Vec::new(),
            cluster.access().clients.named("chaos-groups"),
            clock.clone(),
        )
        .with_call_timeout(STALE_AFTER);
        let brokers = cluster
            .nodes()
            .iter()
            .filter_map(|node| Some((node.id, node.client_listener.clone()?)))
            .collect_tree();
        Self {
            admin,
            brokers,
            clock: clock.clone(),
        }
    }

    pub(super) async fn find_coordinator(
        &self,
        key_type: KeyType,
        key: &str,
    ) -> Result<(BrokerId, &HostPort), AdminError> {
        let requests: Vec<_> = self
            .brokers
            .values()
            .map(|broker| Box::pin(self.admin.coordinator_of(broker, key_type, key)))
            .collect();
        let node = select_ok(requests).await?.0;
        Ok((
            node,
            self.brokers.get(&node).ok_or(AdminError::NoBootstrap)?,
        ))
    }

    /// A broker's view of the topics, and the ends of the partitions that it leads.
    pub(super) async fn poll_leader(
        &self,
        broker: BrokerId,
        topics: &[TopicName],
        reads_committed: bool,
    ) -> Result<(ClusterView, BTreeMap<TopicPartition, Ends>), AdminError> {
        let listener = &self.brokers[&broker];
        let view = self.admin.metadata_of(listener, Some(topics)).await?;
        let mut led = Vec::<InEpoch>::new();
        for topic in &view.topics {
            let led_partitions = topic
                .partitions
                .iter()
                .filter(|view| view.leader == Some(broker));
            led.extend(led_partitions.map(|view| {
                (
                    TopicPartition {
                        topic: topic.name.clone(),
                        partition: view.partition,
                    },
                    view.leader_epoch,
                )
            }));
        }
        // In this order, records that arrive between the requests do not look like an open
        // transaction.
        let high = self
            .admin
            .ends_of(listener, End::HighWatermark, &led)
            .await?;
        let stable = if reads_committed && !led.is_empty() {
            self.admin.stable_ends_of(listener, &led).await?
        } else {
            high.clone()
        };
        let ends = |(name, high_watermark)| {
            Some((
                Ends {
                    high_watermark,
                    last_stable: *stable.get(&name)?,
                },
                name,
            ))
        };
        Ok((
            view,
            high.into_iter()
                .filter_map(ends)
                .map(|(ends, name)| (name, ends))
                .collect_tree(),
        ))
    }
}
