//! The cluster that every client sends to: three nodes on the host network, with a new topic for
//! each run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use chaos_cluster::{DockerCluster, RunId, UpOptions};
use chaos_common::clock::Clock;
use chaos_common::ids::TopicName;
use chaos_kafka::admin::{Admin, NewTopic, PartitionView, Placement};

pub(crate) const PARTITIONS: u32 = 6;
pub(crate) const REPLICATION_FACTOR: u16 = 3;
/// The timeout for every broker to report a new topic with full ISRs.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A running cluster, which is removed on drop.
#[derive(Debug)]
pub(crate) struct BenchCluster {
    docker: DockerCluster,
    admin: Admin,
    clock: Clock,
    topics_created: u32,
}

impl BenchCluster {
    pub(crate) async fn up(kafka: &str) -> anyhow::Result<Self> {
        let text = format!(
            "name = 'bench'\n[cluster]\nkafka = '{kafka}'\nnodes = 3\nnetwork = 'host'\nmemory = \
             '1536 MiB'\nheap = '768 MiB'\n[[topic]]\nname = 'x'\npartitions = 1\nreplication = \
             1\n[[producers]]\nname = 'x'\ntopics = ['x']\nrate = 'max'\n"
        );
        let plan = chaos_plan::read("bench", &text)
            .map_err(|problems| anyhow::anyhow!("{}", problems.render(false)))?
            .plan;
        let clock = Clock::real();
        let options = UpOptions::new(clock.clone(), Arc::new(|_| {}));
        let docker = DockerCluster::create(&plan.cluster, &RunId::fresh(&clock), &options)
            .await
            .context("cannot start the cluster")?;
        let admin = Admin::new(docker.bootstrap(), "bench-admin", clock.clone());
        Ok(Self {
            docker,
            admin,
            clock,
            topics_created: 0,
        })
    }

    /// Returns the listeners, comma-separated.
    pub(crate) fn bootstrap(&self) -> String {
        self.docker
            .bootstrap()
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(",")
    }

    pub(crate) fn image(&self) -> &str {
        self.docker.image()
    }

    /// Returns the run ID, which labels all of the cluster's resources.
    pub(crate) fn run_id(&self) -> &str {
        self.docker.run_id().as_str()
    }

    /// Creates an empty topic and waits until every broker reports it.
    pub(crate) async fn fresh_topic(&mut self) -> anyhow::Result<TopicName> {
        self.topics_created += 1;
        let name = TopicName::from(format!("bench-{}", self.topics_created).as_str());
        let placement = Placement::Counted {
            partitions: PARTITIONS,
            replication_factor: REPLICATION_FACTOR,
        };
        // By default, a deleted topic's segments stay on disk for a minute.
        let config = [
            ("min.insync.replicas", "2"),
            ("file.delete.delay.ms", "1000"),
        ];
        let config: BTreeMap<_, _> = config
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        self.admin
            .create_topics(&[NewTopic {
                name: name.clone(),
                placement,
                config,
            }])
            .await?;
        let deadline = self.clock.now() + PROPAGATION_TIMEOUT;
        while !self.is_known_everywhere(&name).await {
            ensure!(
                self.clock.now() < deadline,
                "topic {name} did not reach every broker within {} s",
                PROPAGATION_TIMEOUT.as_secs()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(name)
    }

    async fn is_known_everywhere(&self, name: &TopicName) -> bool {
        for broker in self.docker.bootstrap() {
            let Ok(view) = self.admin.metadata_of(&broker, None).await else {
                return false;
            };
            let is_full = view.topic(name).is_some_and(|topic| {
                topic.partitions.len() == PARTITIONS as usize
                    && topic.partitions.iter().all(PartitionView::is_full)
            });
            if !is_full {
                return false;
            }
        }
        true
    }

    /// Deletes a topic so that the disk does not fill up.
    pub(crate) async fn delete_topic(&self, name: TopicName) -> anyhow::Result<()> {
        self.admin
            .delete_topics(&[name])
            .await
            .context("cannot delete the topic")
    }

    pub(crate) async fn down(self) -> anyhow::Result<()> {
        self.docker
            .down()
            .await
            .context("cannot remove the cluster; run `chaos clean`")
    }
}
