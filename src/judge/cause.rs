//! The causes of outages. Their codes are an interface: `run.json` and `incidents.csv` hold them.

use serde::Serialize;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Cause {
    SessionTimeout,
    ControllerElection,
    NoQuorum,
    NoLiveReplica,
    NotEnoughReplicas,
    FollowerLag,
    StaleBroker,
    LeaderNotReady,
    StaleClientMetadata,
    UnreachableLeader,
    SlowBroker,
    StorageError,
    SequenceStuck,
    NotAuthorized,
    MemberSessionTimeout,
    MemberDown,
    Rebalance,
    StateLoad,
    MaxPollInterval,
    SlowProcessing,
    CoordinatorUnavailable,
    NoReadableRecords,
    OpenTransaction,
    FetchStalled,
    CommittedBeforeProcessing,
    OffsetReset,
    ProtocolFault,
    RequestLoop,
    UnansweredRequest,
    ApplicationStalled,
    UnsupportedVersion,
    TlsFailed,
    SaslFailed,
    StaleAddress,
    BatchTooLarge,
    Throttled,
    DnsFailed,
    Reassignment,
    ReplicaCatchUp,
    BufferFull,
    #[default]
    None,
    Unknown,
}

impl Cause {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::SessionTimeout => "session timeout",
            Self::ControllerElection => "controller election",
            Self::NoQuorum => "no quorum",
            Self::NoLiveReplica => "no live replica",
            Self::NotEnoughReplicas => "not enough replicas",
            Self::FollowerLag => "follower lag",
            Self::StaleBroker => "stale broker",
            Self::LeaderNotReady => "leader not ready",
            Self::StaleClientMetadata => "stale client metadata",
            Self::UnreachableLeader => "unreachable leader",
            Self::SlowBroker => "slow broker",
            Self::StorageError => "storage error",
            Self::SequenceStuck => "sequence stuck",
            Self::NotAuthorized => "not authorized",
            Self::MemberSessionTimeout => "member session timeout",
            Self::MemberDown => "member down",
            Self::Rebalance => "rebalance",
            Self::StateLoad => "state load",
            Self::MaxPollInterval => "max poll interval",
            Self::SlowProcessing => "slow processing",
            Self::CoordinatorUnavailable => "coordinator unavailable",
            Self::NoReadableRecords => "no readable records",
            Self::OpenTransaction => "open transaction",
            Self::FetchStalled => "fetch stalled",
            Self::CommittedBeforeProcessing => "committed before processing",
            Self::OffsetReset => "offset reset",
            Self::ProtocolFault => "protocol fault",
            Self::RequestLoop => "request loop",
            Self::UnansweredRequest => "unanswered request",
            Self::ApplicationStalled => "application stalled",
            Self::UnsupportedVersion => "unsupported version",
            Self::TlsFailed => "TLS failed",
            Self::SaslFailed => "SASL exchange",
            Self::StaleAddress => "stale address",
            Self::BatchTooLarge => "batch too large",
            Self::Throttled => "throttled",
            Self::DnsFailed => "DNS failed",
            Self::Reassignment => "reassignment",
            Self::ReplicaCatchUp => "replica catch-up",
            Self::BufferFull => "buffer full",
            Self::None => "none",
            Self::Unknown => "unknown",
        }
    }

    /// Whether it says at most how a client stalled, and leaves open why.
    pub(crate) fn is_symptom(self) -> bool {
        matches!(
            self,
            Self::Unknown
                | Self::ApplicationStalled
                | Self::SlowBroker
                | Self::UnreachableLeader
                | Self::RequestLoop
                | Self::UnansweredRequest
                | Self::FetchStalled
                | Self::NoReadableRecords
                | Self::CoordinatorUnavailable
                | Self::Rebalance
                | Self::MemberDown
                | Self::OpenTransaction
        )
    }

    /// Why a group did not process a partition, as the rest of a sentence after "because".
    pub(crate) fn of_group(self) -> Option<&'static str> {
        Some(match self {
            Self::MemberSessionTimeout => "the coordinator waited for a silent member's session to expire",
            Self::MemberDown => "its member was down or starting, and no other member took over",
            Self::Rebalance => "it was being reassigned",
            Self::StateLoad => "its owner was loading state",
            Self::MaxPollInterval => "a member exceeded max.poll.interval.ms and lost its partitions",
            Self::SlowProcessing => "its owner was busy with other partitions",
            Self::CoordinatorUnavailable => "a commit or rebalance waited for the coordinator",
            Self::NoReadableRecords => "its leader had no new records, or could not be reached",
            Self::OpenTransaction => "an open transaction held back the last stable offset",
            Self::StaleClientMetadata => "the group had not discovered the new partition",
            Self::FetchStalled => "its owner was polling but did not receive the records that the leader had",
            _ => return None,
        })
    }

    pub(crate) fn code(self) -> String {
        code(self)
    }
}

/// The name under which a code such as a trigger is serialised.
pub(crate) fn code(value: impl Serialize) -> String {
    serde_json::to_value(value).ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}
