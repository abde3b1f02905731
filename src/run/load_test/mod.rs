//! Observes what can limit a load test: this machine, the links, and what the brokers show from
//! outside. It changes nothing.

mod exporters;
mod link;
mod machine;
mod prometheus;
mod storage;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;

pub(super) use self::machine::{MachineUse, watch_machine};
pub(crate) use self::prometheus::MetricsEndpoints;
pub(super) use self::storage::StorageCheck;
use chaos_cluster::load_listeners;
use chaos_cluster::runtime::Deployment;
use chaos_common::clock::{Clock, micros};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, Caller, ConfigResource, LogDir, Traffic};
use chaos_model::ProducerSpec;
use chaos_plan::Scenario;
use chaos_recording::channel::EventSink;
use chaos_recording::load_test::{Configuration, FOLLOWER_DELAY, LoadEvent};
use chaos_recording::second::second_of;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses between ApiVersions requests. They vary, so that they do not follow the period of a
/// CPU quota.
const PAUSES_MS: [u64; 8] = [31, 143, 57, 119, 71, 105, 83, 193];
const COMPARISON_INTERVAL: Duration = Duration::from_millis(700);
/// The replicas of this many partitions of the first topic are compared.
const COMPARED_PARTITIONS: u32 = 1_000;
/// Steps can change the configuration.
const CONFIGURATION_INTERVAL: Duration = Duration::from_secs(3);
const TOPIC_PROPERTIES: [&str; 5] = [
    "compression.type",
    "flush.messages",
    "flush.ms",
    "max.message.bytes",
    "segment.bytes",
];
const BROKER_PROPERTIES: [&str; 3] = [
    "socket.receive.buffer.bytes",
    "max.connections",
    "max.connections.per.ip",
];

pub(super) struct Observer<'a> {
    pub(super) plan: &'a Scenario,
    pub(super) group: &'a ProducerSpec,
    pub(super) cluster: &'a dyn Deployment,
    pub(super) metrics: &'a MetricsEndpoints,
    pub(super) clock: &'a Clock,
    pub(super) events: &'a EventSink,
}

impl Observer<'_> {
    /// Observes the brokers until it is dropped. What a broker does not answer stays unknown.
    pub(super) async fn watch(&self) -> Infallible {
        let identity = self.cluster.access().clients.named("chaos-observer");
        let admin = Admin::new(
            chaos_cluster::bootstrap(self.cluster.nodes()),
            identity,
            self.clock.clone(),
        )
        .with_retry_timeout(Duration::ZERO);
        let round_trips = load_listeners(self.cluster.nodes())
            .into_iter()
            .map(|(node, listener)| self.round_trips(node, listener));
        let round_trips = join_all(Vec::from_iter(round_trips));
        tokio::join!(
            self.configuration(&admin),
            self.followers(&admin),
            round_trips,
            self.metrics.watch(self.clock, self.events)
        );
        std::future::pending().await
    }

    fn emit(&self, event: LoadEvent) {
        self.events.emit(self.clock.now(), event.into_event());
    }

    /// The latest second that has ended.
    fn second(&self) -> i64 {
        second_of(self.clock.now(), self.events.origin()) - 1
    }

    fn brokers(&self) -> Vec<(BrokerId, HostPort)> {
        self.cluster
            .nodes()
            .iter()
            .filter_map(|node| Some((node.id, node.client_listener.clone()?)))
            .collect()
    }

    /// A connection on the producers' path. The proxy finds the group's link by this client ID.
    fn caller(&self, listener: HostPort) -> Caller {
        let identity = self
            .cluster
            .access()
            .clients
            .named(&format!("{}-look", self.group.name));
        Caller::new(
            listener,
            identity,
            TIMEOUT,
            self.clock.clone(),
            Traffic::default(),
        )
    }

    async fn round_trip_us(&self, caller: &mut Caller) -> Option<u64> {
        caller.connect().await.ok()?;
        let began = self.clock.now();
        caller.send_padding(0).await.ok()?;
        Some(micros(self.clock.now().since(began)))
    }

    async fn round_trips(&self, node: BrokerId, listener: HostPort) {
        let mut caller = self.caller(listener);
        loop {
            let mut times_us = Vec::new();
            for pause_ms in PAUSES_MS {
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                match self.round_trip_us(&mut caller).await {
                    Some(time_us) => times_us.push(time_us),
                    None => tokio::time::sleep(TIMEOUT).await,
                }
            }
            self.emit(LoadEvent::RoundTrips {
                second: self.second(),
                node,
                times_us,
            });
        }
    }

    async fn configuration(&self, admin: &Admin) {
        let is_own = |id: &str| {
            let mut names = self
                .plan
                .producers
                .iter()
                .map(|group| &group.name)
                .chain(self.plan.consumers.iter().map(|group| &group.name));
            names.any(|name| {
                id == name
                    || id
                        .rsplit_once('-')
                        .is_some_and(|(group, index)| group == name && index.parse::<u32>().is_ok())
            })
        };
        let mut reported = None;
        loop {
            let mut found = Configuration {
                own_cpus: machine::own_cpus(),
                ..Configuration::default()
            };
            found.quotas = admin.quotas_of_clients(is_own).await.unwrap_or_default();
            found.properties = join_all(Vec::from_iter(
                self.brokers()
                    .into_iter()
                    .map(|broker| self.properties(admin, broker)),
            ))
            .await;
            for (node, _) in self.brokers() {
                let thousandths = self
                    .cluster
                    .limits(node)
                    .await
                    .ok()
                    .and_then(|limits| limits.cpu_thousandths);
                found
                    .broker_cpus
                    .extend(thousandths.map(|thousandths| (node, thousandths as f64 / 1e3)));
            }
            if reported
                .replace(found.clone())
                .is_none_or(|before| before != found)
            {
                self.emit(LoadEvent::Configured(found));
            }
            if self.plan.steps.is_empty() {
                return;
            }
            tokio::time::sleep(CONFIGURATION_INTERVAL).await;
        }
    }

    async fn properties(
        &self,
        admin: &Admin,
        (node, listener): (BrokerId, HostPort),
    ) -> (BrokerId, BTreeMap<String, String>) {
        let mut all = admin
            .configs_of(
                &listener,
                &ConfigResource::Broker(node),
                Some(&BROKER_PROPERTIES),
            )
            .await
            .unwrap_or_default();
        if let Some(topic) = self.group.topics.first() {
            all.extend(
                admin
                    .configs_of(
                        &listener,
                        &ConfigResource::Topic(topic.clone()),
                        Some(&TOPIC_PROPERTIES),
                    )
                    .await
                    .unwrap_or_default(),
            );
        }
        (
            node,
            all.into_iter()
                .filter_map(|(name, property)| Some((name, property.value?)))
                .collect_tree(),
        )
    }

    /// Compares each replica's size with the largest of a moment before, so that a late response
    /// cannot look like lag.
    async fn followers(&self, admin: &Admin) -> Option<()> {
        // Replicas that retention or compaction has reached differ in size without any lag.
        let is_cleaned = |name: &String| name.starts_with("retention.") || name == "cleanup.policy";
        let topic = self
            .plan
            .topics
            .iter()
            .find(|topic| self.group.topics.contains(&topic.name));
        let topic = topic.filter(|topic| {
            topic.replication.count() > 1 && !topic.config.keys().any(is_cleaned)
        })?;
        let topics = [(
            topic.name.clone(),
            topic.partitions.min(COMPARED_PARTITIONS),
        )];
        let brokers = self.brokers();
        let poll = || {
            join_all(Vec::from_iter(brokers.iter().map(|(_, listener)| {
                admin.log_dirs_with(listener, Some(&topics))
            })))
        };
        loop {
            tokio::time::sleep(COMPARISON_INTERVAL).await;
            let of_brokers: Vec<Vec<LogDir>> =
                poll().await.into_iter().collect::<Result<_, _>>().ok()?;
            let largest = LogDir::largest_local_sizes(of_brokers.concat());
            tokio::time::sleep(FOLLOWER_DELAY).await;
            let mut behind = Vec::new();
            for (response, (node, _)) in poll().await.into_iter().zip(&brokers) {
                let mut sizes = LogDir::largest_local_sizes(response.ok()?).into_iter();
                if sizes.any(|(replica, size)| largest.get(&replica) > Some(&size)) {
                    behind.push(*node);
                }
            }
            self.emit(LoadEvent::Followers {
                second: self.second(),
                behind,
            });
        }
    }
}
