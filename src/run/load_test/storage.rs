//! Reads the end offsets around a benchmark's load with `acks=0`, whose producers do not learn that
//! a broker has dropped their records.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use chaos_cluster::runtime::Deployment;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_kafka::admin::{Admin, End};
use chaos_model::ProducerSpec;
use chaos_plan::Scenario;
use chaos_recording::channel::EventSink;
use chaos_recording::load_test::LoadEvent;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the end offsets may stand still or be unreadable. Under a quota, a broker can leave
/// records in a socket for its whole window of 11 s.
const QUIET_MAX: Duration = Duration::from_secs(12);
/// Other writers can keep the end offsets growing.
const WAIT_MAX: Duration = Duration::from_secs(120);

pub(in crate::run) struct StorageCheck {
    admin: Admin,
    clock: Clock,
    topics: Vec<TopicName>,
    /// The sum of the end offsets before the load.
    before: Option<u64>,
}

impl StorageCheck {
    /// Call it before the load. `None` unless the plan is a load test with `acks=0`.
    pub(in crate::run) async fn begin(
        plan: &Scenario,
        cluster: &dyn Deployment,
        clock: &Clock,
    ) -> Option<Self> {
        if !plan.is_load_test() || !plan.producers.iter().any(ProducerSpec::writes_without_acks) {
            return None;
        }
        let mut topics = Vec::from_iter(
            plan.producers
                .iter()
                .flat_map(|group| group.topics.iter().cloned()),
        );
        topics.sort_unstable();
        topics.dedup();
        let admin = Admin::new(
            chaos_cluster::bootstrap(cluster.nodes()),
            cluster.access().clients.named("chaos-observer"),
            clock.clone(),
        );
        let mut check = Self {
            admin,
            clock: clock.clone(),
            topics,
            before: None,
        };
        check.before = check.end_offsets().await;
        Some(check)
    }

    /// Call it after the load. It reports the growth of the end offsets until that accounts for
    /// every record, or has ended.
    pub(in crate::run) async fn finish(
        &self,
        events: &EventSink,
        mut is_all_stored: watch::Receiver<bool>,
    ) {
        let began = self.clock.now();
        let mut grown_at = began;
        let mut reported = None;
        loop {
            let ends = self.before.zip(self.end_offsets().await);
            let records = ends.map(|(before, after)| after.saturating_sub(before));
            let now = self.clock.now();
            if records.is_none() || records != reported {
                events.emit(now, LoadEvent::Stored { records }.into_event());
                reported = records;
                grown_at = now;
            }
            let is_stored = timeout(POLL_INTERVAL, is_all_stored.wait_for(|is_all| *is_all))
                .await
                .is_ok();
            let is_over = now.since(grown_at) >= QUIET_MAX || now.since(began) >= WAIT_MAX;
            if is_stored || is_over || records.is_none() {
                return;
            }
        }
    }

    /// The sum over all partitions. A new partition's leader may need a moment to serve it.
    async fn end_offsets(&self) -> Option<u64> {
        let read = async {
            loop {
                if let Some(sum) = self.read_end_offsets().await {
                    return sum;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(QUIET_MAX, read).await.ok()
    }

    async fn read_end_offsets(&self) -> Option<u64> {
        let view = self.admin.metadata(Some(&self.topics)).await.ok()?;
        let mut by_leader: BTreeMap<BrokerId, Vec<_>> = BTreeMap::new();
        for topic in &self.topics {
            for state in &view.topic(topic)?.partitions {
                let partition = TopicPartition {
                    topic: topic.clone(),
                    partition: state.partition,
                };
                let led = by_leader.entry(state.leader?).or_default();
                led.push((partition, state.leader_epoch));
            }
        }
        let mut sum = 0;
        for (leader, partitions) in by_leader {
            let broker = view.brokers.iter().find(|broker| broker.id == leader)?;
            let ends = self
                .admin
                .ends_of(&broker.listener, End::HighWatermark, &partitions)
                .await
                .ok()?;
            for (partition, _) in &partitions {
                sum += u64::try_from(*ends.get(partition)?).ok()?;
            }
        }
        Some(sum)
    }
}
