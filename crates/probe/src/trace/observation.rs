//! An observation: the uninterpreted results of one round of requests to a cluster. Each request
//! has a response or the reason for its failure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::zookeeper::Znodes;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicId, TopicName, TopicPartition};
use chaos_kafka::admin::{
    AdminError, BrokerView, ClusterDescription, EligibleReplicas, ErrorCode, QuorumView, RpcError,
    TopicView,
};
use chaos_kafka::raft::image::{Image, Partition};

/// A response, or the reason that there is none.
pub(crate) type ProbeResult<T> = Result<T, ProbeFailure>;

/// A leader's ListOffsets result for each partition: the high watermark or an error code.
pub(crate) type HighWatermarks = BTreeMap<TopicPartition, Result<i64, ErrorCode>>;

/// The topics and partitions to examine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Only this topic; `None`: all.
    pub topic: Option<TopicName>,
    /// Only this partition of it; `None`: all.
    pub partition: Option<PartitionIndex>,
}

/// The results of one round of concurrent requests.
#[derive(Clone, Debug)]
pub struct TraceRound {
    /// The requested topic and partition.
    pub scope: Scope,
    /// When the round ended, since 1970.
    pub ended_at: Duration,
    /// The duration of the round.
    pub took: Duration,
    /// The bootstrap addresses.
    pub(crate) bootstrap: Vec<HostPort>,
    /// The responses of every address that was queried as a broker, sorted by address.
    pub responses: Vec<AddressResponses>,
    /// The specified controller listeners, each with its DescribeQuorum result.
    pub controllers: Vec<(HostPort, ProbeResult<QuorumView>)>,
    /// The metadata log. It is read only if a controller listener was specified.
    pub(crate) log: ProbeResult<ControllerLog>,
    /// The metadata log before any broker was queried. `None` if it had not been read by then.
    pub(crate) log_before: Option<Arc<Image>>,
    /// Each leader's ListOffsets results for the partitions that the metadata assigns to it.
    pub(crate) served: BTreeMap<BrokerId, ProbeResult<HighWatermarks>>,
    /// The eligible leader replicas of the partitions that needed them.
    pub(crate) eligible: ProbeResult<BTreeMap<TopicPartition, EligibleReplicas>>,
    /// The number of topics whose eligible leader replicas were not queried because of the limit.
    pub(crate) topics_left_out: usize,
    /// The number of brokers that were not queried because of the limit.
    pub(crate) brokers_left_out: usize,
    /// The number of partitions whose leader was not queried because of the limit.
    pub(crate) partitions_left_out: usize,
    /// `None` unless ZooKeeper was read.
    pub(crate) znodes: Option<Znodes>,
}

/// The committed state of the KRaft metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ControllerLog {
    /// The cluster's metadata after replaying the records.
    pub(crate) image: Arc<Image>,
    /// The offset of the last record in the image.
    pub(crate) offset: i64,
    /// The active controller that it was read from.
    pub(crate) controller: BrokerId,
    /// The number of later records not yet known to be committed. Brokers may already have applied
    /// them.
    pub(crate) pending: usize,
}

/// The responses from one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressResponses {
    /// The queried address.
    pub address: HostPort,
    /// Its own Metadata.
    pub(crate) view: ProbeResult<View>,
    /// Its own DescribeCluster.
    pub(crate) cluster: ProbeResult<ClusterDescription>,
    /// The active controller's DescribeQuorum response, forwarded through this address.
    pub(crate) quorum: ProbeResult<QuorumView>,
}

/// One broker's own Metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The cluster ID.
    pub(crate) cluster_id: Option<String>,
    /// The brokers that it lists to clients, sorted by ID.
    pub brokers: Vec<BrokerView>,
    /// The known or requested topics, sorted by name. Equal ones are shared between brokers and
    /// rounds.
    pub topics: Vec<Arc<TopicView>>,
}

/// Why a request has no usable response.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{detail}")]
pub struct ProbeFailure {
    /// The kind of failure.
    pub(crate) why: FailureKind,
    /// A description of the failure.
    pub(crate) detail: String,
}

/// The kinds of request failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The request was not sent.
    NotAsked,
    /// The request timed out.
    Silent,
    /// No connection: refused, no route, or a name that does not resolve.
    Unreachable,
    /// The TLS or SASL handshake failed.
    Insecure,
    /// The peer accepted the connection and closed it.
    Closed,
    /// The peer does not support the request.
    Unsupported,
    /// Authorization or authentication failed.
    Denied,
    /// The response has an error code.
    Refused(ErrorCode),
    /// The response could not be decoded.
    Malformed,
}

/// TOPIC_, GROUP_ and CLUSTER_AUTHORIZATION_FAILED, SASL_AUTHENTICATION_FAILED
const DENIAL_CODES: [i16; 4] = [29, 30, 31, 58];

impl ProbeFailure {
    /// A request that was skipped, with the reason.
    pub(crate) fn not_asked(detail: &str) -> Self {
        Self {
            why: FailureKind::NotAsked,
            detail: detail.to_owned(),
        }
    }

    /// A request that timed out.
    pub(crate) fn silent(within: Duration) -> Self {
        Self {
            why: FailureKind::Silent,
            detail: format!("no response within {:.1} s", within.as_secs_f64()),
        }
    }

    /// The reason as a short phrase for messages. The values of [`Self::word`] appear in JSON and
    /// cannot be reworded.
    pub(super) fn summary(&self) -> String {
        match self.why {
            FailureKind::NotAsked => "not queried".to_owned(),
            FailureKind::Silent => "timed out".to_owned(),
            FailureKind::Unreachable => "connection failed".to_owned(),
            FailureKind::Insecure => "handshake failed".to_owned(),
            FailureKind::Closed => "connection closed".to_owned(),
            FailureKind::Unsupported => "unsupported request".to_owned(),
            FailureKind::Denied => "access denied".to_owned(),
            FailureKind::Refused(code) => code.name(),
            FailureKind::Malformed => "malformed response".to_owned(),
        }
    }

    /// The failure in a word or two, as it appears in JSON.
    pub(crate) fn word(&self) -> String {
        match self.why {
            FailureKind::NotAsked => "not asked".to_owned(),
            FailureKind::Silent => "silent".to_owned(),
            FailureKind::Unreachable => "no connection".to_owned(),
            FailureKind::Insecure => "no handshake".to_owned(),
            FailureKind::Closed => "closes".to_owned(),
            FailureKind::Unsupported => "not known there".to_owned(),
            FailureKind::Denied => "denied".to_owned(),
            FailureKind::Refused(code) => code.name(),
            FailureKind::Malformed => "no Kafka answer".to_owned(),
        }
    }
}

impl From<AdminError> for ProbeFailure {
    fn from(error: AdminError) -> Self {
        let why = match &error {
            AdminError::Rpc(RpcError::Connect { .. }) => FailureKind::Unreachable,
            AdminError::Rpc(RpcError::Handshake { .. }) => FailureKind::Insecure,
            AdminError::Rpc(RpcError::TimedOut { .. }) => FailureKind::Silent,
            AdminError::Rpc(RpcError::Closed { .. }) => FailureKind::Closed,
            AdminError::Rpc(RpcError::Unsupported { .. } | RpcError::Unsendable { .. }) => {
                FailureKind::Unsupported
            }
            AdminError::Rpc(RpcError::Refused { code, .. }) | AdminError::Refused { code, .. }
                if DENIAL_CODES.contains(&code.0) =>
            {
                FailureKind::Denied
            }
            AdminError::Rpc(RpcError::Refused { code, .. }) | AdminError::Refused { code, .. } => {
                FailureKind::Refused(*code)
            }
            _ => FailureKind::Malformed,
        };
        Self {
            why,
            detail: error.to_string(),
        }
    }
}

impl TraceRound {
    /// The successful Metadata responses, with their addresses.
    pub(crate) fn views(&self) -> impl Iterator<Item = (&HostPort, &View)> {
        self.responses
            .iter()
            .filter_map(|responses| Some((&responses.address, responses.view.as_ref().ok()?)))
    }

    /// The most recent DescribeQuorum response from any source.
    pub(crate) fn quorum(&self) -> Option<&QuorumView> {
        let results = self
            .responses
            .iter()
            .map(|responses| &responses.quorum)
            .chain(self.controllers.iter().map(|(_, results)| results));
        results
            .filter_map(|result| result.as_ref().ok())
            .max_by_key(|view| (view.leader_epoch, view.leader_time_ms()))
    }

    /// A partition's state in the metadata log. `None` if it is absent, or the log was not read.
    pub(crate) fn logged(&self, partition: &TopicPartition) -> Option<(TopicId, &Partition)> {
        logged_in(&self.log.as_ref().ok()?.image, partition)
    }

    /// A partition's state in the metadata log before any broker was queried.
    pub(crate) fn logged_before(
        &self,
        partition: &TopicPartition,
    ) -> Option<(TopicId, &Partition)> {
        logged_in(self.log_before.as_ref()?, partition)
    }

    /// A partition's state in the log, if it did not change while brokers were queried. Only then
    /// is a broker that differs behind.
    pub(crate) fn logged_throughout(
        &self,
        partition: &TopicPartition,
    ) -> Option<(TopicId, &Partition)> {
        // A broker that has applied a pending record is ahead, not behind.
        self.log.as_ref().ok().filter(|log| log.pending == 0)?;
        let logged = self.logged(partition)?;
        (self.logged_before(partition) == Some(logged)).then_some(logged)
    }

    /// A partition's eligible leader replicas, from a broker or else from the metadata log. `None`
    /// if unknown.
    pub(crate) fn eligible(&self, partition: &TopicPartition) -> Option<EligibleReplicas> {
        let reported = self
            .eligible
            .as_ref()
            .ok()
            .and_then(|eligible| eligible.get(partition).cloned());
        let logged = |(_, logged): (TopicId, &Partition)| EligibleReplicas {
            elr: logged.elr.clone(),
            last_known: logged.last_known_elr.clone(),
        };
        reported.or_else(|| self.logged(partition).map(logged))
    }

    /// A leader's ListOffsets result for a partition. `None` if it was not queried, or did not
    /// respond.
    pub(crate) fn served(
        &self,
        leader: BrokerId,
        partition: &TopicPartition,
    ) -> Option<Result<i64, ErrorCode>> {
        self.served
            .get(&leader)?
            .as_ref()
            .ok()?
            .get(partition)
            .copied()
    }
}

fn logged_in<'a>(image: &'a Image, partition: &TopicPartition) -> Option<(TopicId, &'a Partition)> {
    let (id, topic) = image.topic(&partition.topic)?;
    Some((id, topic.partitions.get(&partition.partition)?))
}
