//! DescribeLogDirs: a broker's log directories, and the topics in them.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::DescribeLogDirsRequest;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;

use super::describe::wire_name;
use super::{Admin, AdminError, AttemptError, ErrorCode};
use chaos_common::ids::{HostPort, TopicName};
use chaos_common::ordering::{CollectTree, Tree};

const API: &str = "DescribeLogDirs";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDir {
    pub path: String,
    /// Listed regardless of the topics' ACLs.
    pub topics: BTreeSet<TopicName>,
    /// The free space of its volume. Reported since Kafka 3.3.
    pub usable_bytes: Option<u64>,
    pub total_bytes: Option<u64>,
    /// The bytes of each replica, by topic and partition.
    pub sizes: BTreeMap<(TopicName, i32), u64>,
}

impl LogDir {
    /// A replica is listed twice while it moves between directories. Redpanda also lists what it
    /// has uploaded, under `remote://`.
    pub fn largest_local_sizes(directories: Vec<Self>) -> BTreeMap<(TopicName, i32), u64> {
        let mut largest = BTreeMap::new();
        for (replica, size) in directories
            .into_iter()
            .filter(|directory| !directory.path.starts_with("remote://"))
            .flat_map(|directory| directory.sizes)
        {
            largest
                .entry(replica)
                .and_modify(|so_far| *so_far = size.max(*so_far))
                .or_insert(size);
        }
        largest
    }
}

impl Admin {
    /// Requires the Describe permission on the cluster.
    pub async fn log_dirs_of(
        &self,
        broker: &HostPort,
        with_topics: bool,
    ) -> Result<Vec<LogDir>, AdminError> {
        self.log_dirs_with(broker, (!with_topics).then_some(&[]))
            .await
    }

    /// Lists only these topics, each with its number of partitions. `None`: all.
    pub async fn log_dirs_with(
        &self,
        broker: &HostPort,
        topics: Option<&[(TopicName, u32)]>,
    ) -> Result<Vec<LogDir>, AdminError> {
        let topic = |(name, partitions): &(TopicName, u32)| {
            DescribableLogDirTopic::default()
                .with_topic(wire_name(name))
                .with_partitions((0..partitions.cast_signed()).collect())
        };
        let request = DescribeLogDirsRequest::default()
            .with_topics(topics.map(|topics| topics.iter().map(topic).collect()));
        let response = self.send(broker, &request).await?;
        AttemptError::check(API, response.error_code, None).map_err(AttemptError::into_error)?;
        if response.results.is_empty() {
            // Before version 3, the response has no error code, and a denial is an empty response.
            if self.version_of::<DescribeLogDirsRequest>(broker).await? < 3 {
                return Err(AdminError::Refused {
                    asked: API,
                    code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                    message: None,
                });
            }
            return Err(AdminError::Incomplete {
                asked: API,
                missing: "log directory",
            });
        }
        let directories = response.results.iter().map(|result| LogDir {
            path: result.log_dir.to_string(),
            topics: result
                .topics
                .iter()
                .map(|topic| topic.name.as_str().into())
                .collect_tree(),
            usable_bytes: result.usable_bytes.try_into().ok(),
            total_bytes: result.total_bytes.try_into().ok(),
            sizes: BTreeMap::of(result.topics.iter().flat_map(|topic| {
                let name = TopicName::from(topic.name.as_str());
                topic.partitions.iter().map(move |partition| {
                    (
                        (name.clone(), partition.partition_index),
                        partition.partition_size.try_into().unwrap_or(0),
                    )
                })
            })),
        });
        Ok(directories.collect())
    }
}

#[test]
fn neither_remote_storage_nor_a_future_replica_is_a_replicas_size() {
    let directory = |(path, size): (&str, u64)| LogDir {
        path: path.to_owned(),
        topics: BTreeSet::new(),
        usable_bytes: None,
        total_bytes: None,
        sizes: [(("t".into(), 0), size)].into(),
    };
    for other in [
        ("remote://bucket", 0),
        ("remote://bucket", 9_000),
        ("/second", 100),
    ] {
        assert_eq!(
            Vec::from_iter(
                LogDir::largest_local_sizes([("/first", 500), other].map(directory).into())
                    .into_values()
            ),
            [500]
        );
    }
}
