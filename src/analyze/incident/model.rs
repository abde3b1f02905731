//! Incidents as plain values. Field names and codes are an interface: `run.json` and `incidents.csv` hold them.
//!
//! Times are in milliseconds since the start of `steady`.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;

use super::damage::model::Damage;
use crate::analyze::apps::model::App;
use crate::analyze::consumers::ConsumerError;
use crate::analyze::effects::{Command, Flow};
use crate::analyze::groups::model::{ConsumerGroup, GroupTotals, code};
use crate::analyze::labels::Labelled;
use crate::analyze::load_test::model::{Backlog, LoadTest, Overload};
use crate::analyze::metrics::traffic::Traffic;
use crate::analyze::verdict::ReasonCode;
use crate::analyze::workers::Worker;
use crate::ids::TopicName;
use crate::record::groups::TransactionCounts;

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
            Self::None => "none",
            Self::Unknown => "unknown",
        }
    }

    /// Why a group did not process a partition, as the rest of a sentence after "because".
    pub(crate) fn of_group(self) -> Option<&'static str> {
        Some(match self {
            Self::MemberSessionTimeout => "the coordinator waited for a silent member's session to expire",
            Self::MemberDown => "its member was down and no other member took over",
            Self::Rebalance => "it was being reassigned",
            Self::StateLoad => "its owner was loading state",
            Self::MaxPollInterval => "a member exceeded max.poll.interval.ms and lost its partitions",
            Self::SlowProcessing => "its owner was busy with other partitions",
            Self::CoordinatorUnavailable => "a commit or rebalance waited for the coordinator",
            Self::NoReadableRecords => "nothing new was readable: its leader was down, or writes were delayed",
            Self::OpenTransaction => "an open transaction held back the last stable offset",
            Self::StaleClientMetadata => "the group had not discovered the new partition",
            Self::FetchStalled => "its owner was polling but did not receive the records that the leader had",
            Self::ApplicationStalled => "the application did not continue, although its leader and coordinator were running",
            _ => return None,
        })
    }

    pub(crate) fn code(self) -> String {
        code(self)
    }
}

/// Results beyond the public [`Findings`](crate::analyze::findings::Findings), which cannot gain fields.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Diagnosis {
    /// One for each of the verdict's reasons, in their order.
    pub(crate) reason_codes: Vec<ReasonCode>,
    /// The worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) damage: Vec<Damage>,
    /// In order of time.
    pub(crate) incidents: Vec<Incident>,
    pub(crate) traffic: Traffic,
    pub(crate) consumer_errors: Vec<ConsumerError>,
    pub(crate) consumer_groups: Vec<ConsumerGroup>,
    pub(crate) apps: Vec<App>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) flows: Vec<Flow>,
    /// Checks and helpers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) commands: Vec<Command>,
    /// By producer group or consumer group.
    pub(crate) transactions: BTreeMap<String, TransactionCounts>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) workers: Vec<Worker>,
    /// The steps that ran, by the plan's `label`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) step_labels: BTreeMap<String, Labelled>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) load_test: Option<LoadTest>,
    #[serde(skip)]
    pub(crate) overload: Option<Overload>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) backlogs: Vec<Backlog>,
    /// The most frequent error of the records that failed or are indeterminate.
    #[serde(skip)]
    pub(crate) main_error: Option<String>,
    /// The plan's producers write what an application reads.
    #[serde(skip)]
    pub(crate) has_feeder: bool,
    /// Those of the run's warnings that a hunt repeats.
    #[serde(skip)]
    pub(crate) program_warnings: Vec<String>,
    #[serde(skip)]
    pub(crate) deleted_topics: BTreeMap<TopicName, u32>,
}

impl Diagnosis {
    /// With [`Incident::rows`] in place of each incident.
    pub(crate) fn in_rows(&self) -> Self {
        Self { incidents: self.incidents.iter().flat_map(Incident::rows).collect(), ..self.clone() }
    }

    /// The incidents that affected clients, the worst first.
    pub(crate) fn by_severity(&self) -> Vec<&Incident> {
        let mut incidents: Vec<&Incident> = self.incidents.iter().filter(|incident| incident.cause != Cause::None).collect();
        incidents.sort_by_key(|incident| (!incident.has_skips(), incident.never_recovered == 0, -incident.longest_outage_ms));
        incidents
    }
}

/// A fault or admin change, its repair and everything it caused; or a stall that no step explains.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Incident {
    /// Its number, from 1.
    pub(crate) incident: u32,
    pub(crate) name: String,
    /// The fault or change, then its repair.
    pub(crate) steps: Vec<u32>,
    pub(crate) start_ms: i64,
    /// `None`: in force until the end of the run.
    pub(crate) end_ms: Option<i64>,
    /// The cause with the largest part of the longest outage. The next four fields say where it was.
    pub(crate) cause: Cause,
    pub(crate) layer: Option<String>,
    pub(crate) node: Option<i32>,
    pub(crate) group: Option<String>,
    pub(crate) partition: Option<String>,
    pub(crate) stalled_pairs: u64,
    pub(crate) total_pairs: u64,
    pub(crate) never_recovered: u64,
    /// Of an outage that spans several incidents, only this incident's share counts.
    pub(crate) longest_outage_ms: i64,
    /// Single batches were stuck while later ones were acknowledged, so `recovery.csv` has no outage for it.
    pub(crate) is_partial: bool,
    pub(crate) overlap: Option<Overlap>,
    /// Consecutive parts of the longest outage.
    pub(crate) breakdown: Vec<CauseSegment>,
    pub(crate) explanation: String,
    pub(crate) advice: Vec<Advice>,
    /// The longest pause first. If no producer was affected, the fields above describe the first, and `layer` is [`GROUP_LAYER`].
    pub(crate) consumer_groups: Vec<GroupImpact>,
    /// The incident as each affected application, or group behind the proxy, saw it. `run.json` has this in `apps`.
    #[serde(skip)]
    pub(crate) apps: BTreeMap<String, Self>,
    /// For an entry of `apps`: whether it is an application rather than a group.
    #[serde(skip)]
    pub(crate) is_of_app: bool,
    /// The group that the step acts on, which `name` therefore mentions.
    #[serde(skip)]
    pub(crate) named_group: Option<String>,
}

pub(crate) const GROUP_LAYER: &str = "consumer_group";

#[derive(Clone, Debug, Serialize)]
pub(crate) struct GroupImpact {
    pub(crate) name: String,
    pub(crate) cause: Cause,
    pub(crate) partition: Option<String>,
    pub(crate) total_partitions: u64,
    #[serde(flatten)]
    pub(crate) totals: GroupTotals,
    /// The parts of the longest pause.
    pub(crate) breakdown: Vec<CauseSegment>,
    pub(crate) explanation: String,
    pub(crate) advice: Vec<Advice>,
    #[serde(skip)]
    pub(crate) during: Range<i64>,
    /// The group belongs to an application, whose outages the incident already includes.
    #[serde(skip)]
    pub(crate) is_of_app: bool,
}

impl Incident {
    pub(crate) fn is_of_group(&self) -> bool {
        self.layer.as_deref() == Some(GROUP_LAYER)
    }

    /// Lost records outweigh any delay.
    pub(crate) fn has_skips(&self) -> bool {
        self.consumer_groups.iter().any(|impact| self.group.as_ref() == Some(&impact.name) && impact.totals.skipped > Some(0))
    }

    /// The incident as one group saw it: pairs are its partitions, and outages its pauses.
    pub(super) fn seen_by(&self, impact: &GroupImpact) -> Self {
        let GroupImpact { name, cause, partition, total_partitions, totals, breakdown, explanation, advice, .. } = impact.clone();
        Self {
            cause,
            layer: Some(GROUP_LAYER.to_owned()),
            node: None,
            group: Some(name),
            partition,
            stalled_pairs: totals.paused_partitions,
            total_pairs: total_partitions,
            never_recovered: totals.paused_at_end,
            longest_outage_ms: totals.longest_pause_ms,
            overlap: None,
            breakdown,
            explanation,
            advice,
            ..self.clone()
        }
    }

    /// Rows for a report: the incident as the worst affected application saw it, or else as the producers did; then each affected group.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Self> {
        let groups = self.consumer_groups.iter().filter(|impact| !impact.is_of_app).map(|impact| {
            let is_named = self.named_group.as_ref() == Some(&impact.name);
            Self { name: if is_named { self.name.clone() } else { format!("{}: {}", impact.name, self.name) }, ..self.seen_by(impact) }
        });
        let worst = self.apps.values().filter(|own| own.is_of_app).max_by_key(|own| (own.never_recovered > 0, own.longest_outage_ms));
        let of_app = worst.map(|own| Self { incident: self.incident, overlap: self.overlap.clone(), ..own.clone() });
        of_app.or_else(|| (!self.is_of_group()).then(|| self.clone())).into_iter().chain(groups)
    }

    /// The breakdown summed by cause, in order of first appearance.
    pub(crate) fn by_cause(&self) -> Vec<(Cause, i64)> {
        let mut sums: Vec<(Cause, i64)> = Vec::new();
        for segment in &self.breakdown {
            match sums.iter_mut().find(|(cause, _)| *cause == segment.cause) {
                Some((_, sum)) => *sum += segment.duration_ms,
                None => sums.push((segment.cause, segment.duration_ms)),
            }
        }
        sums
    }
}

/// The longest outage that an incident shares with others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Overlap {
    pub(crate) incidents: Vec<u32>,
    pub(crate) outage_ms: i64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct CauseSegment {
    pub(crate) cause: Cause,
    pub(crate) layer: Option<String>,
    pub(crate) node: Option<i32>,
    pub(crate) start_ms: i64,
    pub(crate) duration_ms: i64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Advice {
    pub(crate) setting: String,
    /// Its value in this run; `None`: unknown.
    pub(crate) value: Option<String>,
    pub(crate) change: String,
    pub(crate) trade_off: String,
    /// A shell command that measures the change. `None` if the plan cannot vary the setting.
    pub(crate) command: Option<String>,
}
