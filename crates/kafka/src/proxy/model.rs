//! What the proxy observes of a connection. It holds no record contents.
//!
//! An application's history stores these types, so their field names are an interface.

use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::protocol::StrBytes;
use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::errors::{Effect, Reaction, broker_error};
use super::fault::Fault;
use super::namespace::{Denial, Namespace, NamespaceSpec};
pub use crate::wire::batch_header::BatchHeader;
use crate::wire::error::ErrorCode;
use crate::wire::log::RecordEntry;
use chaos_common::clock::{Moment, as_micros};
use chaos_common::ids::{
    AccessEvent, BrokerId, GroupProtocol, LeaderEpoch, PartitionIndex, Precondition, TopicId,
    TopicName, TopicPartition,
};
use chaos_common::masking::Masked;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionSource {
    /// `None`: the clients of a group share their listeners.
    pub instance: Option<u32>,
    pub connection: u64,
    pub node: BrokerId,
    pub is_bootstrap: bool,
}

/// The run in which a user's program has a proxy. Called on the proxy's thread.
pub trait ProxyOwner: std::fmt::Debug + Send + Sync {
    fn denied(&self, _denial: &Denial) {}

    /// The proxy has closed this connection without reading from it.
    fn refused(&self, _connection: &str) {}

    /// A broker has returned this authorization error.
    fn unauthorized(&self, _api: i16, _code: ErrorCode) {}

    /// A client has sent a Produce request of this size.
    fn produced(&self, _bytes: usize) {}

    /// The configuration of a group outlives the group. Returns whether it will be removed; if not,
    /// the namespace denies the change.
    fn will_remove_group_config(&self, _group: &str) -> bool {
        false
    }

    /// A producer is about to get this transactional ID. Returns whether that is safe; if not, the
    /// namespace closes its connection.
    fn admits_transactional_id(&self, _id: &str) -> bool {
        true
    }

    /// The client is about to get an error for this record.
    fn got_error(&self, _record: &RecordEntry<'_>) {}

    /// Whether [`Self::sent_with_acks_1`] is worth decoding a request.
    fn follows_writes(&self) -> bool {
        false
    }

    fn sent_with_acks_1(&self, _record: &RecordEntry<'_>) {}

    /// Whether [`Fault::Reject`] may hit this record.
    fn may_reject(&self, _topic: &TopicName, _record: &RecordEntry<'_>) -> bool {
        false
    }
}

impl ProxyOwner for () {}

#[derive(Clone, Copy, Debug)]
pub enum ProxyEvent<'a> {
    Opened,
    Request(&'a Call),
    /// Passed on to the client.
    Response {
        call: &'a Call,
        reply: &'a Reply,
        bytes: usize,
    },
    /// A protocol fault was applied. It affects the client for at least this long.
    Injected(Duration),
    /// [`Fault::Reject`] was applied.
    RejectedForGood,
    /// The plan's rule at this position has fired on a request.
    Fired {
        rule: usize,
        fault: Fault,
    },
    /// Follows each request that is still in flight when its connection ends.
    Unanswered(&'a Call),
    /// Follows those, with the hashes of their records for one partition, outside transactions.
    /// [`Produce::resent`] has such a record if it comes again.
    UnansweredRecords(&'a TopicPartition, &'a [u64]),
    Closed {
        by_client: bool,
    },
    Access(AccessEvent),
    /// Why the proxy closes the connection.
    Violation(&'a str),
    /// The proxy's TLS handshake with the broker has failed for this reason.
    TlsFailed(&'a str),
    /// Precedes a `Violation` or `TlsFailed` that is the failure of a handshake with the client or
    /// the broker.
    HandshakeFailed(Handshake, &'a str),
    /// The connection is about to end because the broker has moved to another address.
    AddressChanged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Handshake {
    Tls,
    Sasl,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    pub api: i16,
    pub version: i16,
    pub correlation_id: i32,
    /// Only on the first request of a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    pub bytes: usize,
    #[serde(with = "as_micros")]
    pub sent_at: Moment,
    /// Produce with `acks=0` has none.
    pub expects_response: bool,
    pub body: Body,
    /// Empty unless the application has rules, or is in a hunt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preconditions: Vec<Precondition>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Body {
    /// An API or version that the proxy does not decode.
    Other,
    /// Holds the client's software name and version.
    ApiVersions(Option<(String, String)>),
    /// The number of requested topics, or `None` for all.
    Metadata(Option<usize>),
    Produce(Produce),
    /// Fetch or ShareFetch.
    Fetch(Fetch),
    /// The partitions for which it asks for the latest offset.
    ListOffsets(Vec<TopicPartition>),
    Commit(Commit),
    Member(Membership),
    /// InitProducerId with a transactional ID.
    InitTransactions {
        id: String,
        #[serde(with = "as_micros")]
        timeout: Duration,
    },
    EndTransaction {
        id: String,
        commits: bool,
    },
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Produce {
    pub acks: i16,
    #[serde(with = "as_micros")]
    pub timeout: Duration,
    pub transaction: Option<String>,
    pub batches: Vec<(TopicPartition, BatchHeader)>,
    /// For each batch, a hash of each record's key and value. Empty unless the [`ProxyView`] needs
    /// them.
    #[serde(skip)]
    pub records: Vec<Vec<u64>>,
    /// The hashes of its records that had got no response, or that a broker had rejected: see [`PartitionReply::rejected`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resent: Vec<u64>,
    /// [`Fault::Reject`] is in force, and may hit every one of its records.
    #[serde(skip)]
    pub may_be_rejected: bool,
}

/// OffsetCommit, or TxnOffsetCommit with its transactional ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub group: String,
    pub offsets: Vec<(TopicPartition, i64)>,
    pub transaction: Option<String>,
}

/// The group member fields of a request. Each API fills in those that it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub protocol: GroupProtocol,
    pub group: String,
    /// Empty until the coordinator has chosen it.
    pub member: String,
    pub epoch: Option<i32>,
    pub is_leaving: bool,
    pub is_static: bool,
    #[serde(with = "as_micros")]
    pub session_timeout: Option<Duration>,
    #[serde(with = "as_micros")]
    pub rebalance_timeout: Option<Duration>,
    /// The subscription, if the request repeats it.
    pub topics: Vec<TopicName>,
    pub owned: Option<Vec<TopicPartition>>,
    /// The first that a JoinGroup request offers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignor: Option<String>,
}

impl Membership {
    pub fn new(protocol: GroupProtocol, group: String, member: String) -> Self {
        Self {
            protocol,
            group,
            member,
            epoch: None,
            is_leaving: false,
            is_static: false,
            session_timeout: None,
            rebalance_timeout: None,
            topics: Vec::new(),
            owned: None,
            assignor: None,
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Fetch {
    #[serde(with = "as_micros")]
    pub max_wait: Duration,
    /// It changes the partitions of a fetch session instead of replacing them.
    pub is_incremental: bool,
    pub reads_committed: bool,
    /// A share consumer has no offsets.
    pub offsets: Vec<(TopicPartition, Option<i64>)>,
    pub forgotten: Vec<TopicPartition>,
}

/// A response, as the client receives it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reply {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorCode>,
    pub content: Content,
    /// Of a Produce, Fetch or ShareFetch response that exceeds a quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle_ms: Option<u32>,
    /// The broker's first message for each error, if the API has messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<(ErrorCode, Masked)>,
}

const MESSAGE_CHARS_MAX: usize = 300;

impl Reply {
    pub fn message(&self, code: ErrorCode) -> Option<&str> {
        self.messages
            .iter()
            .find(|(known, _)| *known == code)
            .map(|(_, message)| &**message)
    }

    pub(super) fn with_message(mut self, error_code: i16, message: Option<&StrBytes>) -> Self {
        let new = ErrorCode::from_wire(error_code)
            .zip(message)
            .filter(|(code, text)| !text.is_empty() && self.message(*code).is_none());
        self.messages.extend(
            new.map(|(code, text)| (code, Masked::new(text).excerpt(0, MESSAGE_CHARS_MAX))),
        );
        self
    }

    pub(super) fn throttled(self, throttle_time_ms: i32) -> Self {
        Self {
            throttle_ms: u32::try_from(throttle_time_ms).ok().filter(|ms| *ms > 0),
            ..self
        }
    }

    pub(super) fn authorization_error(&self) -> Option<ErrorCode> {
        let authorization = |error: Option<ErrorCode>| error.filter(|code| code.is_authorization());
        authorization(self.error).or_else(|| match &self.content {
            Content::Partitions(partitions) => partitions
                .iter()
                .find_map(|partition| authorization(partition.error)),
            // The namespace gives this error to the IDs of other topics.
            Content::Metadata(topics) => topics
                .iter()
                .filter(|topic| topic.id.is_none())
                .find_map(|topic| authorization(topic.error)),
            _ => None,
        })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Content {
    #[default]
    Other,
    /// The APIs whose versions were capped: key, the broker's highest version, the proxy's.
    Capped(Vec<(i16, i16, i16)>),
    Metadata(Vec<TopicMetadata>),
    /// From Produce, Fetch, OffsetCommit or OffsetFetch.
    Partitions(Vec<PartitionReply>),
    /// From JoinGroup.
    Joined {
        member: String,
        generation: i32,
    },
    /// The member has received its assignment. Only SyncGroup names the partitions.
    Assigned(Option<Vec<TopicPartition>>),
    /// From SaslAuthenticate. 0 if the broker does not limit the session.
    Authenticated {
        lifetime_ms: i64,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicMetadata {
    pub name: TopicName,
    pub id: Option<TopicId>,
    pub error: Option<ErrorCode>,
    pub leaders: Vec<(PartitionIndex, PartitionLeader)>,
}

impl TopicMetadata {
    pub fn lacks_leader(&self) -> bool {
        self.leaders.iter().any(|(_, leader)| leader.node.is_none())
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionLeader {
    pub node: Option<BrokerId>,
    pub epoch: Option<LeaderEpoch>,
}

impl PartitionLeader {
    pub(super) fn from_wire(node: i32, epoch: i32) -> Self {
        Self {
            node: (node >= 0).then_some(BrokerId(node)),
            epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)),
        }
    }

    pub(super) fn to_wire(self) -> (i32, i32) {
        (
            self.node.map_or(-1, |node| node.0),
            self.epoch.map_or(-1, |epoch| epoch.0),
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionReply {
    pub partition: TopicPartition,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorCode>,
    /// The base offset of a produced batch, the offset after the fetched batches, or the committed
    /// offset.
    pub offset: Option<i64>,
    pub records: u64,
    /// The offset after the last fetched record that the consumer must process: neither a marker
    /// nor aborted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_end: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<PartitionLeader>,
    /// A hash of the key and value of each record of a batch that was not written, or not
    /// replicated: see [`Self::appended_at`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejected: Vec<u64>,
}

impl PartitionReply {
    /// The rejected records that the client must send again.
    pub fn to_resend(&self) -> &[u64] {
        if !self.rejected.is_empty() && self.error.is_some_and(must_be_retried) {
            &self.rejected
        } else {
            &[]
        }
    }

    /// The base offset of a batch that a leader appended, and then rejected because it could not
    /// replicate it. A follower may have it.
    pub fn appended_at(&self) -> Option<i64> {
        match self.error? {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => self.offset,
            _ => None,
        }
    }
}

/// Errors after which the records may be in the log do not count: a producer that is not idempotent
/// has a reason not to retry those.
pub(super) fn must_be_retried(code: ErrorCode) -> bool {
    code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        || broker_error("Produce", &code.name()).is_some_and(|known| {
            known.effect == Effect::NotApplied && known.reaction != Reaction::MayStop
        })
}

/// The metadata that the proxy has forwarded to the clients of one application.
#[derive(Debug, Default)]
pub struct ProxyView {
    pub(super) names: HashMap<Uuid, TopicName>,
    pub(super) leaders: HashMap<TopicName, BTreeMap<PartitionIndex, PartitionLeader>>,
    /// As the brokers advertise themselves.
    pub(super) brokers: BTreeMap<i32, MetadataResponseBroker>,
    pub(super) host: ProxyHost,
    pub(super) namespace: Option<Namespace>,
    pub(super) owner: Option<Arc<dyn ProxyOwner>>,
    /// Requests get the hashes of their records, and their preconditions.
    pub(super) follows_rules: bool,
    /// The groups with the consumer protocol (KIP-848).
    pub(super) consumer_protocol_groups: FxHashSet<String>,
    /// Rejected records that have not been sent again.
    pub(super) rejected: FxHashSet<u64>,
}

/// `.test` is reserved, so no real host has such a name.
pub const DOMAIN: &str = "chaos.test";

/// How the proxy advertises its listeners.
#[derive(Clone, Copy, Debug)]
pub enum ProxyHost {
    Address(Ipv4Addr),
    Names,
}

impl Default for ProxyHost {
    fn default() -> Self {
        Self::Address(Ipv4Addr::LOCALHOST)
    }
}

impl ProxyHost {
    pub fn of(self, broker: BrokerId) -> String {
        match self {
            Self::Address(address) => address.to_string(),
            Self::Names => format!("broker-{broker}.{DOMAIN}"),
        }
    }
}

impl ProxyView {
    pub fn new(
        host: ProxyHost,
        namespace: Option<NamespaceSpec>,
        owner: Option<Arc<dyn ProxyOwner>>,
        follows_rules: bool,
    ) -> Self {
        let namespace = namespace
            .map(|spec| Namespace::new(spec, owner.clone().unwrap_or_else(|| Arc::new(()))));
        Self {
            host,
            namespace,
            owner,
            follows_rules,
            ..Self::default()
        }
    }

    /// A topic in a subscription or an assignment, which the namespace has not renamed.
    pub(super) fn embedded_topic(&self, name: &str) -> TopicName {
        self.namespace
            .as_ref()
            .map_or_else(|| name.into(), |namespace| namespace.spec.qualified(name))
    }

    /// Newer versions name a topic by its ID.
    pub(super) fn topic(&self, name: &str, id: Uuid) -> TopicName {
        if name.is_empty() {
            self.names
                .get(&id)
                .cloned()
                .unwrap_or_else(|| self.embedded_topic(&id.to_string()))
        } else {
            name.into()
        }
    }
}

pub(super) fn partition(topic: &TopicName, index: i32) -> TopicPartition {
    TopicPartition {
        topic: topic.clone(),
        partition: PartitionIndex(index),
    }
}
