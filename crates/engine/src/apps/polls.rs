//! The [`OffsetPoller`]'s polls for applications. It polls the topics and groups that the proxy has seen
//! so far.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use kafka_protocol::messages::InitProducerIdRequest;
use kafka_protocol::protocol::StrBytes;
use tokio::time::sleep;

use super::app::App;
use crate::offset_poller::{Ends, OffsetPoller, POLL_INTERVAL};
use chaos_app_tracker::{Input, LeaderPoll, LogOffsets};
use chaos_common::ids::{BrokerId, GroupProtocol, HostPort, TopicName};
use chaos_common::ordering::Tree;
use chaos_kafka::admin::{AdminError, End, GroupView, KeyType, TopicView};
use chaos_kafka::wire::error::ErrorCode;

/// A new cluster must first create and load `__consumer_offsets` and `__transaction_state`.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// Their hashes are consecutive, so they fall on as many different partitions of an internal topic.
/// Reading offsets creates no group.
const PROBE_IDS: [&str; 5] = [
    "chaos-ready-0",
    "chaos-ready-1",
    "chaos-ready-2",
    "chaos-ready-3",
    "chaos-ready-4",
];

impl OffsetPoller {
    /// Waits until these brokers issue producer IDs, and groups and transactions have coordinators.
    /// A client that meets a cluster which is still loading takes other paths than it does in
    /// production.
    pub(super) async fn ready(&self, brokers: &[HostPort]) -> Result<(), String> {
        let deadline = self.clock.now() + READY_TIMEOUT;
        loop {
            let ids = try_join_all(
                brokers
                    .iter()
                    .map(|broker| self.issues_producer_id(broker, None)),
            );
            let reason = match tokio::join!(
                ids,
                self.coordinates_groups(),
                self.coordinates_transactions()
            ) {
                (Ok(_), Ok(()), Ok(())) => return Ok(()),
                (Err(reason), ..) => format!("the cluster issues no producer IDs: {reason}"),
                (_, Err(reason), _) => format!("the cluster coordinates no groups: {reason}"),
                (.., Err(reason)) => format!("the cluster coordinates no transactions: {reason}"),
            };
            if self.clock.now() >= deadline {
                return Err(reason);
            }
            sleep(POLL_INTERVAL / 2).await;
        }
    }

    async fn coordinates_groups(&self) -> Result<(), AdminError> {
        for id in PROBE_IDS {
            let (_, coordinator) = self.find_coordinator(KeyType::Group, id).await?;
            self.admin.committed(coordinator, id).await?;
        }
        Ok(())
    }

    async fn coordinates_transactions(&self) -> Result<(), String> {
        for id in PROBE_IDS {
            let (_, coordinator) = self
                .find_coordinator(KeyType::Transaction, id)
                .await
                .map_err(|error| error.to_string())?;
            self.issues_producer_id(coordinator, Some(id)).await?;
        }
        Ok(())
    }

    async fn issues_producer_id(
        &self,
        broker: &HostPort,
        transactional_id: Option<&'static str>,
    ) -> Result<(), String> {
        let id = transactional_id.map(|id| StrBytes::from_static_str(id).into());
        let request = InitProducerIdRequest::default()
            .with_transactional_id(id)
            .with_transaction_timeout_ms(1_000);
        let response = self
            .admin
            .send(broker, &request)
            .await
            .map_err(|error| error.to_string())?;
        ErrorCode::from_wire(response.error_code).map_or(Ok(()), |code| Err(code.to_string()))
    }

    pub(super) async fn follow_inputs(self, broker: BrokerId, apps: Vec<Arc<App>>) {
        let mut has_versions = false;
        loop {
            if !has_versions
                && let Ok(versions) = self.admin.versions_of(&self.brokers[&broker]).await
            {
                for app in &apps {
                    app.wire.apply(Input::Versions(broker, versions.clone()));
                }
                has_versions = true;
            }
            let (topics, are_committed): (Vec<_>, Vec<bool>) = apps
                .iter()
                .map(|app| app.wire.tracker().polled_topics())
                .unzip();
            let all = Vec::from_iter(BTreeSet::of(topics.iter().flatten().cloned()));
            if !all.is_empty() {
                match self
                    .poll_logs(broker, &all, are_committed.contains(&true))
                    .await
                {
                    Ok(poll) => {
                        for app in &apps {
                            app.wire.apply(Input::Leader(poll.clone()));
                        }
                    }
                    // It may return as another version.
                    Err(_) => has_versions = false,
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll_logs(
        &self,
        broker: BrokerId,
        topics: &[TopicName],
        reads_committed: bool,
    ) -> Result<LeaderPoll, AdminError> {
        let (view, ends) = self.poll_leader(broker, topics, reads_committed).await?;
        let led = Vec::from_iter(ends.keys().map(|name| (name.clone(), None)));
        let starts = self
            .admin
            .ends_of(&self.brokers[&broker], End::Start, &led)
            .await?;
        let offsets = |(
            name,
            Ends {
                high_watermark,
                last_stable,
            },
        )| {
            let start = starts.get(&name).copied();
            (
                name,
                LogOffsets {
                    start,
                    last_stable,
                    high_watermark,
                },
            )
        };
        let topic = |topic: TopicView| {
            (
                topic.name,
                topic.id,
                if topic.error.is_none() {
                    topic.partitions.len()
                } else {
                    0
                },
            )
        };
        Ok(LeaderPoll {
            topics: view.topics.into_iter().map(topic).collect(),
            offsets: ends.into_iter().map(offsets).collect(),
        })
    }

    /// A failed poll is an observation: the coordinator is unavailable.
    pub(super) async fn follow_groups(self, app: Arc<App>) {
        let mut coordinators = BTreeMap::new();
        loop {
            let groups = app.wire.tracker().polled_groups();
            for group in &groups {
                let requested_at = self.clock.now();
                let coordinator = match coordinators.remove(&group.id) {
                    Some(known) => Some(known),
                    None => self.find_coordinator(KeyType::Group, &group.id).await.ok(),
                };
                let mut found = None;
                if let Some((node, listener)) = coordinator {
                    found = self
                        .poll_group(&app, listener, &group.id, group.protocol)
                        .await
                        .ok()
                        .map(|view| (node, view));
                    // A share group has no request here that would show that its coordinator has
                    // moved.
                    let is_confirmed =
                        found.is_some() && group.protocol != Some(GroupProtocol::Share);
                    if is_confirmed {
                        coordinators.insert(group.id.clone(), (node, listener));
                    }
                }
                if group.protocol.is_some() {
                    app.wire.apply(Input::Group {
                        requested_at,
                        group: Some(group.id.clone()),
                        found,
                    });
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll_group(
        &self,
        app: &App,
        at: &HostPort,
        id: &str,
        protocol: Option<GroupProtocol>,
    ) -> Result<Option<GroupView>, AdminError> {
        let view = match protocol {
            Some(GroupProtocol::Share) => return Ok(None),
            Some(GroupProtocol::Classic) => {
                Some(self.admin.describe_group_of_classic_member(at, id).await?)
            }
            Some(GroupProtocol::Consumer) => Some(self.admin.describe_group(at, id, true).await?),
            Some(GroupProtocol::Streams) | None => None,
        };
        let requested_at = self.clock.now();
        let offsets = self.admin.committed(at, id).await?;
        app.wire.apply(Input::Committed {
            requested_at,
            group: id.to_owned(),
            offsets: offsets.into_iter().collect(),
        });
        Ok(view)
    }
}
