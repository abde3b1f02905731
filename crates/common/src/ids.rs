//! Identifiers shared by all modules. Each has its own type, so that a broker id cannot be mistaken
//! for a partition index.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The values of `security.protocol`.
pub const SECURITY_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// How long a JVM caches a name's addresses, in seconds, and its default. A negative value means
/// forever.
pub const DNS_CACHE_TTL: &str = "networkaddress.cache.ttl";
pub const DNS_CACHE_SECONDS: u64 = 30;

pub fn security_protocol(has_tls: bool, has_sasl: bool) -> &'static str {
    SECURITY_PROTOCOLS[2 * usize::from(has_sasl) + usize::from(has_tls)]
}

/// `node.id` of a Kafka node: a broker, a controller or both. Bootstrap entries have negative ids
/// (-1, -2, ...), as in the Java client.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[serde(transparent)]
pub struct BrokerId(pub i32);

/// Index of a partition within its topic, from 0.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[serde(transparent)]
pub struct PartitionIndex(pub i32);

/// Name of a topic; cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicName(pub Arc<str>);

impl TopicName {
    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for TopicName {
    fn from(name: &str) -> Self {
        Self(Arc::from(name))
    }
}

impl std::borrow::Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One partition of one topic, written `topic/partition` in plans and reports.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display,
)]
#[display("{topic}/{partition}")]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition's index.
    pub partition: PartitionIndex,
}

/// A topic's id (KIP-516); the all-zero id means "unknown" on the wire and is never stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicId(pub uuid::Uuid);

/// Leader epoch of a partition (KIP-320), which increases by one at each election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LeaderEpoch(pub i32);

/// A client's own count of accepted metadata changes; not comparable between clients.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct UpdateVersion(pub u64);

/// Identifies an idempotent producer to brokers (KIP-98). The epoch increases whenever sequence
/// numbers restart.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[display("{id} in epoch {epoch}")]
pub struct ProducerIdAndEpoch {
    /// The id, from 0.
    pub id: i64,
    /// The epoch, from 0.
    pub epoch: i16,
}

impl ProducerIdAndEpoch {
    /// Whether a broker can have assigned it; -1 means none.
    pub fn is_valid(self) -> bool {
        self.id >= 0 && self.epoch >= 0
    }
}

/// Index of a producer within its group, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ProducerIndex(pub u32);

/// Number of a step that ran, from 1 in firing order. Children of `rolling` and `repeat` have their
/// own numbers.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[serde(transparent)]
pub struct StepNumber(pub u32);

/// The advertised host and port of a listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HostPort {
    /// Host name or address, without brackets.
    pub host: Arc<str>,
    /// TCP port.
    pub port: u16,
}

impl HostPort {
    /// A listener's address from its parts.
    #[must_use]
    pub fn new(host: &str, port: u16) -> Self {
        Self {
            host: Arc::from(host),
            port,
        }
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> Self {
        Self::new(&address.ip().to_string(), address.port())
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GroupProtocol {
    Classic,
    /// KIP-848.
    Consumer,
    Streams,
    Share,
}

/// What an application's process is doing when it sends a request. The first one that applies
/// counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientPhase {
    Shutdown,
    StartUp,
    Rebalance,
    /// A Produce request repeats records of the request that fired the rule named in `after`. Only
    /// that rule can detect this, so it is never the phase of a process.
    Retry,
    /// From the firing of a rule until the application works again.
    Recovery,
    Transaction,
    Steady,
}

/// A property of a request, without which a broker never returns some errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Precondition {
    AcksAll,
    /// It continues a fetch session or a share session.
    Session,
    /// It has the leader epoch that the client knows.
    LeaderEpoch,
    /// ListOffsets from version 5, unless it asks for the earliest offset.
    OffsetNearEnd,
    TopicId,
    TransactionalId,
    /// A transactional Produce request that also adds its partitions to the transaction (KIP-890).
    AddsPartitions,
    /// It comes from a member that has joined its group, with any protocol.
    Member,
    ClassicMember,
    /// A member with the consumer protocol (KIP-848).
    ConsumerMember,
    /// OffsetFetch that waits for the offsets of open transactions.
    StableOffsets,
    /// Fetch from version 6. Earlier versions get NOT_LEADER_OR_FOLLOWER instead of
    /// KAFKA_STORAGE_ERROR.
    StorageErrors,
    /// TxnOffsetCommit from version 2. Earlier versions get COORDINATOR_NOT_AVAILABLE instead of
    /// COORDINATOR_LOAD_IN_PROGRESS.
    LoadingErrors,
}

/// Something that decides whether a client gets a working connection to a broker. Events and
/// histories hold these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessEvent {
    /// The broker's name has a new address.
    Moved,
    /// The client has sent a request to the old address, which is silent.
    SentToOldAddress,
    /// That connection has ended.
    OldConnectionClosed,
    LookedUp,
    LookupFailed,
    DeadAddressFirst,
    WrongPassword,
    ExpiredToken,
    /// The server could not check any credentials.
    LoginFailed,
    /// The client got a certificate from a new CA, and closed the connection before its first
    /// request.
    UntrustedCertificate,
    /// A connection has had its first response after the handshakes.
    Served,
}

impl ClientPhase {
    pub const NAMES: [&str; 7] = [
        "shutdown",
        "start-up",
        "rebalance",
        "retry",
        "recovery",
        "transaction",
        "steady",
    ];
    const ALL: [Self; 7] = [
        Self::Shutdown,
        Self::StartUp,
        Self::Rebalance,
        Self::Retry,
        Self::Recovery,
        Self::Transaction,
        Self::Steady,
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|phase| phase.name() == name)
    }
}

/// For tests: a partition of the topic `orders`.
#[cfg(any(test, feature = "fixtures"))]
pub fn orders(partition: i32) -> TopicPartition {
    TopicPartition {
        topic: "orders".into(),
        partition: PartitionIndex(partition),
    }
}
