//! The causes of outages. Their codes are an interface: `run.json` and `incidents.csv` hold them.

use serde::Serialize;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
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
    /// Whether it says why a client stalled, and not only what it was doing. Every variant is
    /// listed, so that a new one is no cause by default.
    pub(super) fn is_mechanism(self) -> bool {
        match self {
            Self::SessionTimeout
            | Self::ControllerElection
            | Self::NoQuorum
            | Self::NoLiveReplica
            | Self::NotEnoughReplicas
            | Self::FollowerLag
            | Self::StaleBroker
            | Self::LeaderNotReady
            | Self::StaleClientMetadata
            | Self::UnreachableLeader
            | Self::SlowBroker
            | Self::StorageError
            | Self::SequenceStuck
            | Self::NotAuthorized
            | Self::MemberSessionTimeout
            | Self::MemberDown
            | Self::Rebalance
            | Self::StateLoad
            | Self::MaxPollInterval
            | Self::SlowProcessing
            | Self::CoordinatorUnavailable
            | Self::OpenTransaction
            | Self::CommittedBeforeProcessing
            | Self::OffsetReset
            | Self::ProtocolFault
            | Self::RequestLoop
            | Self::UnansweredRequest
            | Self::UnsupportedVersion
            | Self::TlsFailed
            | Self::SaslFailed
            | Self::StaleAddress
            | Self::BatchTooLarge
            | Self::Throttled
            | Self::DnsFailed
            | Self::Reassignment
            | Self::ReplicaCatchUp
            | Self::BufferFull => true,
            Self::Unknown
            | Self::ApplicationStalled
            | Self::FetchStalled
            | Self::NoReadableRecords
            | Self::None => false,
        }
    }

    pub fn label(self) -> String {
        match self {
            Self::TlsFailed => "TLS failed".to_owned(),
            Self::SaslFailed => "SASL exchange".to_owned(),
            Self::DnsFailed => "DNS failed".to_owned(),
            Self::ReplicaCatchUp => "replica catch-up".to_owned(),
            _ => self.code().replace('_', " "),
        }
    }

    /// Why a group did not process a partition, as the rest of a sentence after "because".
    pub fn of_group(self) -> Option<&'static str> {
        Some(match self {
            Self::MemberSessionTimeout => {
                "the coordinator waited for a silent member's session to expire"
            }
            Self::MemberDown => "its member was down or starting, and no other member took over",
            Self::Rebalance => "the group was rebalancing",
            Self::StateLoad => "its owner was loading state",
            Self::MaxPollInterval => {
                "a member exceeded max.poll.interval.ms and lost its partitions"
            }
            Self::SlowProcessing => "its owner was processing or committing other records",
            Self::CoordinatorUnavailable => "a commit or rebalance waited for the coordinator",
            Self::NoReadableRecords => "its leader had no new records, or could not be reached",
            Self::OpenTransaction => "an open transaction held back the last stable offset",
            Self::StaleClientMetadata => "the group had not discovered the new partition",
            Self::FetchStalled => {
                "its owner was polling but did not receive the records that the leader had"
            }
            _ => return None,
        })
    }

    pub fn code(self) -> String {
        code(self)
    }
}

/// The name under which a code such as a trigger is serialised.
pub fn code(value: impl Serialize) -> String {
    serde_json::to_value(value)
        .ok()
        .and_then(|value| value.as_str().map(str::to_owned))
        .unwrap_or_default()
}
