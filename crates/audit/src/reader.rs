//! Reads every partition from its leader and checks it against the ledger. `run` calls it after the
//! load has ended and all faults are undone.
//!
//! There is one task per leader, reading one partition at a time, so a partition's contents are in
//! memory only during its read. A log is complete when its high watermark equals its log end offset
//! and it gains only foreign records while the others are read. A partition that cannot be read in
//! time is reported as unread, with the reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;

use super::check::{PartitionCheck, PartitionFindings};
use super::ledger::Index;
use super::log::{CheckContext, LeaderReader, LogReadError, ReadTarget};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, TopicPartition};
use chaos_kafka::admin::{
    Admin, AdminError, ClusterView, ErrorCode, NO_TOPIC_ID, Security, Traffic,
};

/// The reader's `client.id`, as shown in broker logs.
pub(crate) const CLIENT_ID: &str = "chaos-audit";
/// Delay between passes over the partitions that could not be read yet.
const PASS_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum ranges of lost records reported per partition. All lost records are counted.
pub(super) const LOST_MAX: usize = 1_000;

/// The scope and time limit of an audit.
#[derive(Clone, Debug)]
pub struct Job {
    /// The run's clock.
    pub clock: Clock,
    /// Security settings of the brokers' listeners.
    pub security: Security,
    /// Where to find the leaders.
    pub brokers: Brokers,
    /// Topics to read, in addition to those in the ledger.
    pub topics: BTreeSet<TopicName>,
    /// Time limit for the whole read.
    pub within: Duration,
}

/// The brokers that an audit may read from.
#[derive(Clone, Debug)]
pub enum Brokers {
    /// Each one's address, which need not be the advertised one.
    Known(BTreeMap<BrokerId, HostPort>),
    /// Those that Metadata lists, because maintenance may have replaced the ones that the run began
    /// with.
    Advertised {
        /// A broker that has left may have passed its address on to another cluster.
        cluster_id: String,
        /// Where to ask for Metadata.
        servers: Vec<HostPort>,
    },
}

/// Progress counters of an audit.
#[derive(Debug, Default)]
pub struct Progress {
    /// Records read so far.
    pub records: AtomicU64,
    /// Partitions read to their end.
    pub partitions_read: AtomicU64,
    /// Total number of known partitions.
    pub partitions: AtomicU64,
}

/// The result of reading all partitions.
#[derive(Debug, Default)]
pub struct Reading {
    /// Partitions that were read to their end or no longer exist.
    pub(crate) read: BTreeMap<TopicPartition, PartitionFindings>,
    /// Partitions that could not be read, with the reason.
    pub(crate) unread: BTreeMap<TopicPartition, String>,
    /// Response bytes received.
    pub(crate) bytes: u64,
}

#[derive(Debug, Default)]
struct Classified {
    by_leader: BTreeMap<BrokerId, Vec<ReadTarget>>,
    gone: Vec<TopicPartition>,
    waiting: BTreeMap<TopicPartition, String>,
}

/// Reads and checks all partitions of the job.
pub async fn read(job: &Job, index: &Arc<Index>, progress: &Arc<Progress>) -> Reading {
    let traffic = Traffic::default();
    let identity = job.security.named(CLIENT_ID);
    let admin = match &job.brokers {
        Brokers::Known(addresses) => Admin::new(
            addresses.values().cloned().collect(),
            identity,
            job.clock.clone(),
        ),
        Brokers::Advertised {
            cluster_id,
            servers,
        } => Admin::new(servers.clone(), identity, job.clock.clone()).in_cluster(cluster_id),
    };
    let admin = admin
        .with_traffic(traffic.clone())
        .with_retry_timeout(job.within);
    let deadline = job.clock.now() + job.within;
    let context = CheckContext {
        index: Arc::clone(index),
        progress: Arc::clone(progress),
        admin: Arc::new(admin),
    };
    let mut audit = AuditRead {
        job,
        context: &context,
        traffic: &traffic,
        deadline,
        reading: Reading::default(),
    };
    audit.until_read().await;
    audit.reading.bytes = traffic.take().response_bytes;
    audit.reading
}

struct AuditRead<'a> {
    job: &'a Job,
    context: &'a CheckContext,
    traffic: &'a Traffic,
    deadline: Moment,
    reading: Reading,
}

impl AuditRead<'_> {
    async fn until_read(&mut self) {
        let CheckContext { index, admin, .. } = self.context;
        let mut topics = self.job.topics.clone();
        topics.extend(index.partitions().map(|partition| partition.topic.clone()));
        topics.extend(index.claims.apps.topics());
        let topics: Vec<TopicName> = topics.into_iter().collect();
        loop {
            let needs_pass = match admin.metadata(Some(&topics)).await {
                Ok(view) => self.pass(&classify(&view, &topics, index), &view).await,
                Err(error) => self.on_metadata_error(&error),
            };
            if !needs_pass || self.job.clock.now() + PASS_INTERVAL >= self.deadline {
                return;
            }
            tokio::time::sleep(PASS_INTERVAL).await;
        }
    }

    /// Reads the partitions that are unread or have grown. Returns whether another pass is needed.
    async fn pass(&mut self, classified: &Classified, view: &ClusterView) -> bool {
        let partitions = classified.by_leader.values().map(Vec::len).sum::<usize>()
            + classified.gone.len()
            + classified.waiting.len();
        self.context
            .progress
            .partitions
            .store(partitions as u64, Ordering::Relaxed);
        for partition in &classified.gone {
            let gone = PartitionCheck::new(partition.clone(), 0)
                .finish_deleted(&self.context.index, LOST_MAX);
            self.reading.read.insert(partition.clone(), gone);
            self.reading.unread.remove(partition);
        }
        self.reading.unread.extend(classified.waiting.clone());
        let mut needs_pass = !classified.waiting.is_empty();
        let mut leaders = JoinSet::new();
        for (leader, targets) in &classified.by_leader {
            let known = |target: &ReadTarget| {
                self.reading
                    .read
                    .get(&target.partition)
                    .map(|read| read.partition.end_offset)
            };
            let targets: Vec<(ReadTarget, Option<i64>)> = targets
                .iter()
                .map(|target| (target.clone(), known(target)))
                .collect();
            let listener = match &self.job.brokers {
                Brokers::Known(addresses) => addresses.get(leader),
                Brokers::Advertised { .. } => view
                    .brokers
                    .iter()
                    .find(|broker| broker.id == *leader)
                    .map(|broker| &broker.listener),
            };
            match listener {
                Some(listener) => {
                    let reader = LeaderReader::new(
                        listener.clone(),
                        self.job,
                        self.traffic.clone(),
                        self.deadline,
                    );
                    leaders.spawn(read_leader(reader, targets, self.context.clone()));
                }
                None => {
                    let why = format!("the address of its leader, node {leader}, is unknown");
                    needs_pass |= matches!(self.job.brokers, Brokers::Advertised { .. });
                    self.reading.unread.extend(
                        targets
                            .into_iter()
                            .map(|(target, _)| (target.partition, why.clone())),
                    );
                }
            }
        }
        while let Some(read) = leaders.join_next().await {
            // The panic hook has already reported a task that panicked.
            for (partition, outcome) in read.unwrap_or_default() {
                needs_pass |= self.store(partition, outcome);
            }
        }
        needs_pass
    }

    /// Stores a partition's result. Returns whether another pass is needed.
    fn store(
        &mut self,
        partition: TopicPartition,
        outcome: Result<Option<PartitionFindings>, LogReadError>,
    ) -> bool {
        match outcome {
            // The log has not grown.
            Ok(None) => false,
            Ok(Some(findings)) => {
                self.reading.unread.remove(&partition);
                // The others may have grown while this one was read. A service that still runs
                // would make it grow forever.
                let own_records = |read: &PartitionFindings| {
                    read.partition
                        .end_offset
                        .saturating_sub_unsigned(read.partition.foreign)
                };
                let has_grown = self.reading.read.get(&partition).map(own_records)
                    != Some(own_records(&findings));
                self.reading.read.insert(partition, findings);
                has_grown
            }
            Err(error) => {
                self.reading.read.remove(&partition);
                self.reading.unread.insert(partition, error.to_string());
                error.is_transient()
            }
        }
    }

    fn on_metadata_error(&mut self, error: &AdminError) -> bool {
        for partition in self.context.index.partitions() {
            self.reading
                .unread
                .entry(partition.clone())
                .or_insert_with(|| error.to_string());
        }
        true
    }
}

/// Groups the partitions of `topics` and of the ledger by leader.
fn classify(view: &ClusterView, topics: &[TopicName], index: &Index) -> Classified {
    let mut classified = Classified::default();
    for name in topics {
        let Some(topic) = view.topics.iter().find(|topic| topic.name == *name) else {
            continue;
        };
        let partition_of = |partition: PartitionIndex| TopicPartition {
            topic: name.clone(),
            partition,
        };
        for partition in &topic.partitions {
            match partition.leader {
                Some(leader) => classified
                    .by_leader
                    .entry(leader)
                    .or_default()
                    .push(ReadTarget {
                        partition: partition_of(partition.partition),
                        topic: topic.id.unwrap_or(NO_TOPIC_ID),
                        leader_epoch: partition.leader_epoch,
                    }),
                None => {
                    classified.waiting.insert(
                        partition_of(partition.partition),
                        "it has no leader".to_owned(),
                    );
                }
            }
        }
    }
    for partition in index.partitions() {
        let topic = view
            .topics
            .iter()
            .find(|topic| topic.name == partition.topic);
        match topic.map(|topic| (topic.error, topic.partition(partition.partition))) {
            Some((Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) | None, None)) => {
                classified.gone.push(partition.clone());
            }
            Some((Some(code), None)) => {
                classified.waiting.insert(
                    partition.clone(),
                    format!("the Metadata request failed with {code}"),
                );
            }
            None => {
                classified.waiting.insert(
                    partition.clone(),
                    "the topic is missing from the Metadata response".to_owned(),
                );
            }
            Some((_, Some(_))) => {}
        }
    }
    classified
}

type LeaderResults = Vec<(
    TopicPartition,
    Result<Option<PartitionFindings>, LogReadError>,
)>;

/// Reads one leader's partitions, skipping those that have not grown since the last pass.
async fn read_leader(
    mut reader: LeaderReader,
    targets: Vec<(ReadTarget, Option<i64>)>,
    context: CheckContext,
) -> LeaderResults {
    let mut outcomes = Vec::new();
    for (target, known_end) in targets {
        let outcome = reader.read(&target, known_end, &context).await;
        if matches!(outcome, Ok(Some(_))) && known_end.is_none() {
            context
                .progress
                .partitions_read
                .fetch_add(1, Ordering::Relaxed);
        }
        outcomes.push((target.partition, outcome));
    }
    outcomes
}
