//! The errors that a broker can return to a correct, authorized client, by API.
//!
//! The rows follow Kafka's response classes, the error mapping of its coordinators, and the Java client's handlers. Within an API, the errors
//! that a restart or an election causes most often come first.

use self::Effect::{NotApplied, Unknown};
use self::Origin::{Eviction, Injected, LeaderMove};
use self::Reaction::{FindCoordinator, MayStop, Refresh, Rejoin, Retry};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    NotApplied,
    /// It may have taken effect.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reaction {
    Retry,
    Refresh,
    FindCoordinator,
    Rejoin,
    /// The error is fatal by design. The client may stop, but it must not lose or skip records.
    MayStop,
}

/// How a hunt causes the error. If an injected error would contradict the brokers' state, the hunt changes the real state instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Injected,
    LeaderMove,
    Eviction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BrokerError {
    pub(crate) name: &'static str,
    pub(crate) effect: Effect,
    pub(crate) reaction: Reaction,
    pub(crate) origin: Origin,
}

const fn row(name: &'static str, effect: Effect, reaction: Reaction) -> BrokerError {
    BrokerError { name, effect, reaction, origin: Injected }
}

const NOT_LEADER: BrokerError = BrokerError { origin: LeaderMove, ..row("NOT_LEADER_OR_FOLLOWER", NotApplied, Refresh) };
const FENCED_EPOCH: BrokerError = BrokerError { origin: LeaderMove, ..row("FENCED_LEADER_EPOCH", NotApplied, Refresh) };
const UNKNOWN_EPOCH: BrokerError = row("UNKNOWN_LEADER_EPOCH", NotApplied, Retry);
const STORAGE: BrokerError = row("KAFKA_STORAGE_ERROR", NotApplied, Refresh);
const UNKNOWN_TOPIC: BrokerError = row("UNKNOWN_TOPIC_OR_PARTITION", NotApplied, Refresh);
const UNKNOWN_MEMBER: BrokerError = BrokerError { origin: Eviction, ..row("UNKNOWN_MEMBER_ID", NotApplied, Rejoin) };
const OLD_GENERATION: BrokerError = row("ILLEGAL_GENERATION", NotApplied, Rejoin);
const REBALANCING: BrokerError = row("REBALANCE_IN_PROGRESS", NotApplied, Rejoin);
const LOADING: BrokerError = row("COORDINATOR_LOAD_IN_PROGRESS", NotApplied, Retry);
const MOVED: BrokerError = row("NOT_COORDINATOR", NotApplied, FindCoordinator);
const UNAVAILABLE: BrokerError = row("COORDINATOR_NOT_AVAILABLE", NotApplied, FindCoordinator);
const CONCURRENT: BrokerError = row("CONCURRENT_TRANSACTIONS", NotApplied, Retry);
const UNEXPECTED: BrokerError = row("UNKNOWN_SERVER_ERROR", NotApplied, MayStop);

/// A coordinator also returns these errors when its write to the internal topic was not confirmed.
const fn after_write(error: BrokerError) -> BrokerError {
    BrokerError { effect: Unknown, ..error }
}

const TABLE: &[(&str, &[BrokerError])] = &[
    (
        "Produce",
        &[
            after_write(NOT_LEADER),
            row("NOT_ENOUGH_REPLICAS", NotApplied, Retry),
            STORAGE,
            row("REQUEST_TIMED_OUT", Unknown, Retry),
            row("NOT_ENOUGH_REPLICAS_AFTER_APPEND", Unknown, Retry),
            UNKNOWN_TOPIC,
            after_write(UNEXPECTED),
        ],
    ),
    (
        "Fetch",
        &[
            NOT_LEADER,
            FENCED_EPOCH,
            UNKNOWN_EPOCH,
            STORAGE,
            UNKNOWN_TOPIC,
            row("FETCH_SESSION_ID_NOT_FOUND", NotApplied, Retry),
            UNEXPECTED,
        ],
    ),
    ("Metadata", &[row("LEADER_NOT_AVAILABLE", NotApplied, Retry), row("UNKNOWN_TOPIC_OR_PARTITION", NotApplied, MayStop)]),
    (
        "ListOffsets",
        &[NOT_LEADER, FENCED_EPOCH, row("OFFSET_NOT_AVAILABLE", NotApplied, Retry), UNKNOWN_EPOCH, STORAGE, UNKNOWN_TOPIC, UNEXPECTED],
    ),
    ("OffsetForLeaderEpoch", &[NOT_LEADER, FENCED_EPOCH, UNKNOWN_EPOCH, STORAGE, UNKNOWN_TOPIC, UNEXPECTED]),
    ("FindCoordinator", &[row("COORDINATOR_NOT_AVAILABLE", NotApplied, Retry)]),
    (
        "OffsetCommit",
        &[UNKNOWN_MEMBER, OLD_GENERATION, after_write(MOVED), REBALANCING, after_write(UNAVAILABLE), LOADING, after_write(UNEXPECTED)],
    ),
    ("OffsetFetch", &[UNAVAILABLE, MOVED, LOADING, UNEXPECTED]),
    ("JoinGroup", &[UNKNOWN_MEMBER, MOVED, LOADING, UNAVAILABLE]),
    ("SyncGroup", &[UNKNOWN_MEMBER, REBALANCING, MOVED, OLD_GENERATION, UNAVAILABLE]),
    ("Heartbeat", &[UNKNOWN_MEMBER, MOVED, REBALANCING, OLD_GENERATION, UNAVAILABLE]),
    ("LeaveGroup", &[MOVED, UNAVAILABLE, LOADING]),
    ("ConsumerGroupHeartbeat", &[UNKNOWN_MEMBER, MOVED, UNAVAILABLE, LOADING]),
    ("ShareGroupHeartbeat", &[MOVED, UNAVAILABLE, LOADING]),
    // Older KRaft brokers time out while they wait for a block of producer IDs. Newer ones report that they are loading.
    ("InitProducerId", &[LOADING, row("REQUEST_TIMED_OUT", NotApplied, Retry), after_write(UNAVAILABLE), UNEXPECTED]),
    ("AddPartitionsToTxn", &[CONCURRENT, after_write(MOVED), after_write(UNAVAILABLE), LOADING, after_write(UNEXPECTED)]),
    ("AddOffsetsToTxn", &[CONCURRENT, after_write(MOVED), after_write(UNAVAILABLE), LOADING, after_write(UNEXPECTED)]),
    ("TxnOffsetCommit", &[UNKNOWN_MEMBER, after_write(MOVED), after_write(UNAVAILABLE), LOADING, after_write(UNEXPECTED)]),
    ("EndTxn", &[after_write(MOVED), CONCURRENT, after_write(UNAVAILABLE), LOADING, after_write(UNEXPECTED)]),
];

pub(crate) fn error_apis() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(api, _)| *api)
}

pub(crate) fn errors_of(api: &str) -> &'static [BrokerError] {
    TABLE.iter().find(|(name, _)| *name == api).map_or(&[], |(_, errors)| errors)
}

pub(crate) fn broker_error(api: &str, error: &str) -> Option<&'static BrokerError> {
    errors_of(api).iter().find(|one| one.name == error)
}
