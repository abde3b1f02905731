//! The errors that a broker can return to a correct, authorized client, by API.
//!
//! The rows follow Kafka's response classes, the error mapping of its coordinators, and the Java
//! client's handlers. Within an API, the errors that a restart or an election causes most often
//! come first.

use self::Effect::{NotApplied, Unknown};
use self::Origin::{Eviction, Injected, LeaderMove};
use self::Reaction::{FindCoordinator, MayStop, NewSession, Refresh, Rejoin, Retry};
use chaos_common::ids::Precondition::{self, *};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    NotApplied,
    /// It may have taken effect.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    Retry,
    Refresh,
    FindCoordinator,
    Rejoin,
    NewSession,
    /// The error is fatal by design. The client may stop, but it must not lose or skip records.
    MayStop,
}

/// How a hunt causes the error. If an injected error would contradict the brokers' state, the hunt
/// changes the real state instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Injected,
    LeaderMove,
    Eviction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerError {
    pub name: &'static str,
    pub effect: Effect,
    pub reaction: Reaction,
    pub origin: Origin,
    pub precondition: Option<Precondition>,
}

impl BrokerError {
    const fn only(self, precondition: Precondition) -> Self {
        Self {
            precondition: Some(precondition),
            ..self
        }
    }

    /// Its cause, such as an election or a coordinator that is loading, outlasts one request.
    pub fn outlasts_request(&self) -> bool {
        matches!(self.reaction, Retry | Refresh | FindCoordinator)
    }
}

const fn row(name: &'static str, effect: Effect, reaction: Reaction) -> BrokerError {
    BrokerError {
        name,
        effect,
        reaction,
        origin: Injected,
        precondition: None,
    }
}

const NOT_LEADER: BrokerError = BrokerError {
    origin: LeaderMove,
    ..row("NOT_LEADER_OR_FOLLOWER", NotApplied, Refresh)
};
const FENCED_EPOCH: BrokerError = BrokerError {
    origin: LeaderMove,
    ..row("FENCED_LEADER_EPOCH", NotApplied, Refresh).only(LeaderEpoch)
};
const UNKNOWN_EPOCH: BrokerError = row("UNKNOWN_LEADER_EPOCH", NotApplied, Retry).only(LeaderEpoch);
const STORAGE: BrokerError = row("KAFKA_STORAGE_ERROR", NotApplied, Refresh);
const UNKNOWN_TOPIC: BrokerError = row("UNKNOWN_TOPIC_OR_PARTITION", NotApplied, Refresh);
const UNKNOWN_ID: BrokerError = row("UNKNOWN_TOPIC_ID", NotApplied, Refresh).only(TopicId);
const FENCED_MEMBER: BrokerError = row("FENCED_MEMBER_EPOCH", NotApplied, Rejoin).only(Member);
const STALE_MEMBER: BrokerError =
    row("STALE_MEMBER_EPOCH", NotApplied, Rejoin).only(ConsumerMember);
const NO_SHARE_SESSION: BrokerError = row("SHARE_SESSION_NOT_FOUND", NotApplied, NewSession);
const UNKNOWN_MEMBER: BrokerError = BrokerError {
    origin: Eviction,
    ..row("UNKNOWN_MEMBER_ID", NotApplied, Rejoin)
};
const OLD_GENERATION: BrokerError = row("ILLEGAL_GENERATION", NotApplied, Rejoin);
const REBALANCING: BrokerError = row("REBALANCE_IN_PROGRESS", NotApplied, Rejoin);
const LOADING: BrokerError = row("COORDINATOR_LOAD_IN_PROGRESS", NotApplied, Retry);
const MOVED: BrokerError = row("NOT_COORDINATOR", NotApplied, FindCoordinator);
const UNAVAILABLE: BrokerError = row("COORDINATOR_NOT_AVAILABLE", NotApplied, FindCoordinator);
const CONCURRENT: BrokerError = row("CONCURRENT_TRANSACTIONS", NotApplied, Retry);
const UNEXPECTED: BrokerError = row("UNKNOWN_SERVER_ERROR", NotApplied, MayStop);

/// A coordinator also returns these errors when its write to the internal topic was not confirmed.
const fn after_write(error: BrokerError) -> BrokerError {
    BrokerError {
        effect: Unknown,
        ..error
    }
}

const TABLE: &[(&str, &[BrokerError])] = &[
    (
        "Produce",
        &[
            after_write(NOT_LEADER),
            row("NOT_ENOUGH_REPLICAS", NotApplied, Retry).only(AcksAll),
            STORAGE,
            row("REQUEST_TIMED_OUT", Unknown, Retry).only(AcksAll),
            row("NOT_ENOUGH_REPLICAS_AFTER_APPEND", Unknown, Retry).only(AcksAll),
            UNKNOWN_TOPIC,
            UNKNOWN_ID,
            CONCURRENT.only(AddsPartitions),
            after_write(UNEXPECTED),
        ],
    ),
    (
        "Fetch",
        &[
            NOT_LEADER,
            FENCED_EPOCH,
            UNKNOWN_EPOCH,
            STORAGE.only(StorageErrors),
            UNKNOWN_TOPIC,
            row("FETCH_SESSION_ID_NOT_FOUND", NotApplied, NewSession).only(Session),
            UNKNOWN_ID,
            UNEXPECTED,
        ],
    ),
    (
        "Metadata",
        &[
            row("LEADER_NOT_AVAILABLE", NotApplied, Retry),
            row("UNKNOWN_TOPIC_OR_PARTITION", NotApplied, MayStop),
        ],
    ),
    (
        "ListOffsets",
        &[
            NOT_LEADER,
            FENCED_EPOCH,
            row("OFFSET_NOT_AVAILABLE", NotApplied, Retry).only(OffsetNearEnd),
            UNKNOWN_EPOCH,
            STORAGE,
            UNKNOWN_TOPIC,
            UNEXPECTED,
        ],
    ),
    (
        "OffsetForLeaderEpoch",
        &[
            NOT_LEADER,
            FENCED_EPOCH,
            UNKNOWN_EPOCH,
            STORAGE,
            UNKNOWN_TOPIC,
            UNEXPECTED,
        ],
    ),
    (
        "FindCoordinator",
        &[row("COORDINATOR_NOT_AVAILABLE", NotApplied, Retry)],
    ),
    (
        "OffsetCommit",
        &[
            UNKNOWN_MEMBER.only(Member),
            OLD_GENERATION.only(ClassicMember),
            STALE_MEMBER,
            after_write(MOVED),
            REBALANCING.only(ClassicMember),
            after_write(UNAVAILABLE),
            LOADING,
            after_write(UNEXPECTED),
        ],
    ),
    (
        "OffsetFetch",
        &[
            UNAVAILABLE,
            MOVED,
            LOADING,
            row("UNSTABLE_OFFSET_COMMIT", NotApplied, Retry).only(StableOffsets),
            UNKNOWN_MEMBER.only(ConsumerMember),
            STALE_MEMBER,
            UNEXPECTED,
        ],
    ),
    (
        "JoinGroup",
        &[UNKNOWN_MEMBER.only(Member), MOVED, LOADING, UNAVAILABLE],
    ),
    (
        "SyncGroup",
        &[
            UNKNOWN_MEMBER,
            REBALANCING,
            MOVED,
            OLD_GENERATION,
            UNAVAILABLE,
        ],
    ),
    (
        "Heartbeat",
        &[
            UNKNOWN_MEMBER,
            MOVED,
            REBALANCING,
            OLD_GENERATION,
            UNAVAILABLE,
        ],
    ),
    ("LeaveGroup", &[MOVED, UNAVAILABLE, LOADING]),
    (
        "ConsumerGroupHeartbeat",
        &[
            UNKNOWN_MEMBER.only(Member),
            MOVED,
            FENCED_MEMBER,
            UNAVAILABLE,
            LOADING,
        ],
    ),
    (
        "ShareGroupHeartbeat",
        &[MOVED, FENCED_MEMBER, UNAVAILABLE, LOADING],
    ),
    ("ShareFetch", &[NOT_LEADER, NO_SHARE_SESSION.only(Session)]),
    ("ShareAcknowledge", &[NOT_LEADER, NO_SHARE_SESSION]),
    // Older KRaft brokers time out while they wait for a block of producer IDs. Newer ones report
    // that they are loading.
    (
        "InitProducerId",
        &[
            LOADING,
            row("REQUEST_TIMED_OUT", NotApplied, Retry),
            CONCURRENT.only(TransactionalId),
            after_write(MOVED).only(TransactionalId),
            after_write(UNAVAILABLE).only(TransactionalId),
            UNEXPECTED,
        ],
    ),
    (
        "AddPartitionsToTxn",
        &[
            CONCURRENT,
            after_write(MOVED),
            after_write(UNAVAILABLE),
            LOADING,
            after_write(UNEXPECTED),
        ],
    ),
    (
        "AddOffsetsToTxn",
        &[
            CONCURRENT,
            after_write(MOVED),
            after_write(UNAVAILABLE),
            LOADING,
            after_write(UNEXPECTED),
        ],
    ),
    (
        "TxnOffsetCommit",
        &[
            UNKNOWN_MEMBER.only(Member),
            OLD_GENERATION.only(Member),
            after_write(MOVED),
            after_write(UNAVAILABLE),
            LOADING.only(LoadingErrors),
            after_write(UNEXPECTED),
        ],
    ),
    (
        "EndTxn",
        &[
            after_write(MOVED),
            CONCURRENT,
            after_write(UNAVAILABLE),
            LOADING,
            after_write(UNEXPECTED),
        ],
    ),
    // The request's own timeout has expired, so an admin client does not retry it.
    (
        "CreateTopics",
        &[row("REQUEST_TIMED_OUT", Unknown, MayStop)],
    ),
];

pub fn error_apis() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(api, _)| *api)
}

pub fn errors_of(api: &str) -> &'static [BrokerError] {
    TABLE
        .iter()
        .find(|(name, _)| *name == api)
        .map_or(&[], |(_, errors)| errors)
}

pub fn broker_error(api: &str, error: &str) -> Option<&'static BrokerError> {
    errors_of(api).iter().find(|known| known.name == error)
}
