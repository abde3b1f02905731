//! The result of `diagnose`: which layer is stuck, where, why, and what to check next.
//!
//! A finding's text is for people. Programs should use its cause, nodes and partitions.

use serde::Serialize;

use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_kafka::admin::ErrorCode;
use chaos_recording::layer_events::Layer;

/// Why a partition has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NoLeader {
    /// Every replica is down.
    AllReplicasDown,
    /// The ISR is empty, and there are no eligible leader replicas.
    IsrEmpty,
    /// The ISR is empty, and the eligible leader replicas are unknown.
    IsrEmptyElrUnknown,
    /// All in-sync replicas are down. Others are running, but may lack committed records.
    IsrDown,
    /// An eligible replica is running, but has not been elected.
    NotElected,
}

/// The cause of a finding. Variants are in reporting order: root causes come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// No address responds as a broker.
    NoResponse,
    /// The addresses lead to different clusters.
    TwoClusters,
    /// No responding broker or controller knows an active controller.
    NoActiveController,
    /// The active controller has lost the majority of the voters.
    NoMajority,
    /// Neither the brokers nor the metadata log have the requested topic.
    UnknownTopic,
    /// The requested topic has no such partition.
    UnknownPartition,
    /// Clients are directed to a broker that neither responds nor fetches the metadata log.
    Undetected,
    /// A live broker cannot be reached at its advertised address, which does not respond to this
    /// host or is also another broker's.
    OutOfReachFromHere,
    /// A broker responds, but no longer fetches the metadata log.
    NotFetching,
    /// A broker fetches the metadata log, but has lagged for a long time.
    Lagging,
    /// A broker cannot forward requests to an active controller, and other brokers can or their
    /// state is unknown.
    ControllerOutOfReach,
    /// A partition has no leader.
    NoLeader(NoLeader),
    /// The leader does not advertise the listener that the request arrived on.
    ListenerNotFound,
    /// The leader's disk has failed.
    StorageError,
    /// The metadata log has a newer state than any broker reports.
    BrokersBehind,
    /// Brokers report different metadata.
    BrokersDisagree,
    /// The broker that the metadata names as leader responds that it is not.
    NotLeader,
    /// The leader is in a newer epoch than brokers report.
    FencedEpoch,
    /// The leader is in an older epoch than brokers report.
    UnknownEpoch,
    /// The new leader's high watermark has not caught up yet.
    NotYetServed,
    /// The leader returns another error code.
    Unserved(ErrorCode),
    /// A broker responds, but the controller has fenced it.
    Fenced,
    /// A broker is down, and the cluster has detected it.
    Down,
    /// A voter does not fetch from the active controller, but a majority does.
    VoterDown,
    /// Replicas are not in sync.
    OutOfSync,
    /// A bootstrap address does not respond, and no broker advertises it.
    BootstrapSilent,
}

impl Cause {
    /// The layer that is stuck. `None` if the cluster has done all that it can.
    pub(crate) fn layer(self) -> Option<Layer> {
        match self {
            Self::NoResponse
            | Self::TwoClusters
            | Self::OutOfReachFromHere
            | Self::BootstrapSilent
            | Self::ListenerNotFound => Some(Layer::Route),
            Self::NoActiveController | Self::NoMajority | Self::NoLeader(_) => {
                Some(Layer::Committed)
            }
            Self::Undetected | Self::ControllerOutOfReach | Self::Fenced => Some(Layer::Detected),
            Self::NotFetching | Self::Lagging | Self::VoterDown => Some(Layer::Fetched),
            Self::BrokersBehind | Self::BrokersDisagree | Self::FencedEpoch => {
                Some(Layer::BrokerCache)
            }
            Self::NotLeader
            | Self::UnknownEpoch
            | Self::NotYetServed
            | Self::StorageError
            | Self::Unserved(_) => Some(Layer::Servable),
            Self::OutOfSync => Some(Layer::Delivery),
            Self::UnknownTopic | Self::UnknownPartition | Self::Down => None,
        }
    }

    /// A stable, machine-readable name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NoResponse => "nobody_answers",
            Self::TwoClusters => "two_clusters",
            Self::NoActiveController => "no_active_controller",
            Self::NoMajority => "no_majority",
            Self::UnknownTopic => "unknown_topic",
            Self::UnknownPartition => "unknown_partition",
            Self::Undetected => "undetected",
            Self::OutOfReachFromHere => "out_of_reach_from_here",
            Self::NotFetching => "not_fetching",
            Self::Lagging => "lagging",
            Self::ControllerOutOfReach => "controller_out_of_reach",
            Self::NoLeader(NoLeader::AllReplicasDown) => "no_leader_all_replicas_down",
            Self::NoLeader(NoLeader::IsrEmpty) => "no_leader_isr_empty",
            Self::NoLeader(NoLeader::IsrEmptyElrUnknown) => "no_leader_isr_empty_elr_unknown",
            Self::NoLeader(NoLeader::IsrDown) => "no_leader_isr_down",
            Self::NoLeader(NoLeader::NotElected) => "no_leader_not_elected",
            Self::ListenerNotFound => "listener_not_found",
            Self::StorageError => "storage_error",
            Self::BrokersBehind => "brokers_behind",
            Self::BrokersDisagree => "brokers_disagree",
            Self::NotLeader => "not_leader",
            Self::FencedEpoch => "fenced_epoch",
            Self::UnknownEpoch => "unknown_epoch",
            Self::NotYetServed => "not_yet_served",
            Self::Unserved(_) => "unserved",
            Self::Fenced => "fenced",
            Self::Down => "down",
            Self::VoterDown => "voter_down",
            Self::OutOfSync => "out_of_sync",
            Self::BootstrapSilent => "bootstrap_silent",
        }
    }

    /// Whether a change in progress can cause this, so that another round may give a different
    /// result.
    pub(crate) fn may_pass(self) -> bool {
        matches!(
            self,
            Self::OutOfReachFromHere
                | Self::NoMajority
                | Self::VoterDown
                | Self::Fenced
                | Self::NotFetching
                | Self::Lagging
                | Self::NoLeader(NoLeader::NotElected)
                | Self::BrokersBehind
                | Self::BrokersDisagree
                | Self::NotLeader
                | Self::FencedEpoch
                | Self::UnknownEpoch
                | Self::NotYetServed
        )
    }
}

/// A problem and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    /// The kind of problem.
    pub(crate) cause: Cause,
    /// The affected nodes, sorted by ID.
    pub(crate) nodes: Vec<BrokerId>,
    /// The first few affected partitions.
    pub(crate) partitions: Vec<TopicPartition>,
    /// The total number of affected partitions.
    pub(crate) partition_count: usize,
    /// A description of the problem.
    pub(crate) sentence: String,
    /// Advice on what to check next.
    pub(crate) next: String,
}

impl Finding {
    /// A finding that concerns no particular node or partition.
    pub(super) fn new(cause: Cause, sentence: String, next: &str) -> Self {
        Self {
            cause,
            nodes: Vec::new(),
            partitions: Vec::new(),
            partition_count: 0,
            sentence,
            next: next.to_owned(),
        }
    }

    /// Whether both have the same cause, nodes and partitions. The text is ignored, because it can
    /// contain durations.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let key = |finding: &Self| (finding.cause, finding.partition_count);
        key(self) == key(other) && self.nodes == other.nodes && self.partitions == other.partitions
    }
}

/// The overall result of a diagnosis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Every layer agrees, and nothing is unhealthy.
    Healthy,
    /// Something is stuck, differs or is unhealthy.
    Stuck,
    /// No broker responded.
    Unreachable,
    /// No problem was found, but required checks could not be made.
    Unknown,
}

/// The interpretation of an observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnosis {
    /// The overall result.
    pub outcome: Outcome,
    /// A summary: the first finding's sentence, if there is one.
    pub(crate) sentence: String,
    /// Advice on what to check next.
    pub(crate) next: String,
    /// All problems, root causes first.
    pub(crate) findings: Vec<Finding>,
    /// Descriptions of the checks that could not be made.
    pub(crate) unknown: Vec<String>,
}

impl Diagnosis {
    /// The first finding's layer. `None` if no layer is stuck, or it is unknown.
    pub(crate) fn layer(&self) -> Option<Layer> {
        self.findings.first()?.cause.layer()
    }

    /// Whether any finding may be transient.
    pub fn may_pass(&self) -> bool {
        self.findings.iter().any(|finding| finding.cause.may_pass())
    }

    /// Whether both have the same outcome and findings, ignoring durations.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.outcome == other.outcome
            && self.findings.len() == other.findings.len()
            && self
                .findings
                .iter()
                .zip(&other.findings)
                .all(|(one, two)| one.is_same(two))
    }
}
