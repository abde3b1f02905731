//! Everything that the tracker learns. A history is a list of these inputs with their times, so the
//! names are an interface.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use chaos_common::clock::{Moment, as_micros};
use chaos_common::ids::{AccessEvent, BrokerId, TopicId, TopicName, TopicPartition};
use chaos_common::masking::Masked;
use chaos_kafka::admin::GroupView;
use chaos_kafka::proxy::{Call, ConnectionSource, Handshake, NamespaceSpec, ProxyEvent, Reply};
use chaos_model::RuleSpec;
use chaos_recording::apps::{Exit, ProcessState, Resources};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    /// Always the first input.
    Created(Box<Settings>),
    /// The times of the run are fixed.
    LoadStarted {
        #[serde(with = "as_micros")]
        start: Moment,
        #[serde(with = "as_micros")]
        steady: Moment,
    },
    Opened(ConnectionSource),
    /// With the number of the connection.
    Wire(u64, OnWire),
    /// A change or a lookup of a broker's name.
    Name(BrokerId, AccessEvent),
    /// Its processes no longer have their private resolver files.
    ResolverLost,
    Leader(LeaderPoll),
    /// The lowest and the highest version of each API that a broker supports.
    Versions(BrokerId, Vec<(i16, i16, i16)>),
    /// A poll of a group's coordinator.
    Committed {
        #[serde(with = "as_micros")]
        requested_at: Moment,
        group: String,
        offsets: Vec<(TopicPartition, i64)>,
    },
    /// `found` is `None` if the coordinator did not respond.
    Group {
        #[serde(with = "as_micros")]
        requested_at: Moment,
        /// `None`: the main group. Histories up to 1.0.0 describe no other.
        #[serde(default)]
        group: Option<String>,
        found: Option<(BrokerId, Option<GroupView>)>,
    },
    /// The number in this and the following inputs is that of the instance.
    Process(u32, ProcessState),
    /// The process still ran at the end of its grace period, and gets SIGKILL.
    GraceExpired(u32, #[serde(with = "as_micros")] Duration),
    Resources(u32, Resources),
    /// A verifiable-client line has said whether a record was acknowledged.
    Reported(u32, bool),
    /// What an instance has printed before it is stopped.
    Output {
        instance: u32,
        lines: Vec<Masked>,
        error: Option<Masked>,
        #[serde(with = "as_micros")]
        error_at: Option<Moment>,
    },
    Exited(Exit),
    /// A `scale` step has set the number of instances.
    Resized(u32),
    /// The action of the rule at this position is over.
    Acted(usize, Result<(), String>),
    /// Every helper that drives the applications has exited.
    DriversFinished,
    Tick,
    /// This second of the run has ended.
    Second {
        second: i64,
        is_refusing: bool,
    },
    /// The steps are over, and the run asks whether it should wait for the application.
    Awaiting(Ending),
    /// The run waits no longer.
    Concluded(Ending),
    /// The load has ended.
    Closed,
    /// The processes have ended. Only the last second follows.
    Finished,
}

/// The parts of the plan that the tracker needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Settings {
    pub name: String,
    /// The time of this input, in microseconds since 1970.
    pub unix_us: i64,
    pub is_job: bool,
    pub writes_irregularly: bool,
    #[serde(with = "as_micros")]
    pub grace: Duration,
    /// Topics on which no work is expected of it.
    pub ignored_topics: Vec<TopicName>,
    /// `None` unless the application has rules, or is in a hunt.
    pub rules: Option<Vec<RuleSpec>>,
    /// The prefix that the proxy adds to its topics and groups.
    #[serde(default)]
    pub namespace: Option<String>,
    /// The topics that get no prefix.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub existing_topics: BTreeSet<TopicName>,
}

impl Settings {
    /// How the proxy renames its topics.
    pub(super) fn namespace(&self) -> NamespaceSpec {
        let prefix = self.namespace.as_deref().unwrap_or_default();
        NamespaceSpec {
            existing_topics: self.existing_topics.clone(),
            ..NamespaceSpec::with_prefix(prefix)
        }
    }
}

/// See [`ProxyEvent`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnWire {
    Request(Arc<Call>),
    /// With the correlation ID and the size.
    Response(i32, usize, Reply),
    /// With the correlation ID.
    Unanswered(i32),
    UnansweredRecords(TopicPartition, Vec<u64>),
    Closed {
        by_client: bool,
    },
    Injected(#[serde(with = "as_micros")] Duration),
    RejectedForGood,
    /// The rule at this position has fired.
    Fired(usize),
    Violation(String),
    TlsFailed(String),
    HandshakeFailed(Handshake, String),
    AddressChanged,
    Access(AccessEvent),
}

/// One broker's view of the topics that the application reads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LeaderPoll {
    /// A topic that does not exist has no partitions.
    pub topics: Vec<(TopicName, Option<TopicId>, usize)>,
    /// Of the partitions that it leads.
    pub offsets: Vec<(TopicPartition, LogOffsets)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogOffsets {
    pub start: Option<i64>,
    pub last_stable: i64,
    pub high_watermark: i64,
}

impl Input {
    pub fn of(source: ConnectionSource, event: ProxyEvent<'_>) -> Self {
        let observed = match event {
            ProxyEvent::Opened => return Self::Opened(source),
            ProxyEvent::Request(call) => OnWire::Request(Arc::new(call.clone())),
            ProxyEvent::Response { call, reply, bytes } => {
                OnWire::Response(call.correlation_id, bytes, reply.clone())
            }
            ProxyEvent::Unanswered(call) => OnWire::Unanswered(call.correlation_id),
            ProxyEvent::UnansweredRecords(partition, hashes) => {
                OnWire::UnansweredRecords(partition.clone(), hashes.to_vec())
            }
            ProxyEvent::Closed { by_client } => OnWire::Closed { by_client },
            ProxyEvent::Injected(duration) => OnWire::Injected(duration),
            ProxyEvent::RejectedForGood => OnWire::RejectedForGood,
            ProxyEvent::Fired { rule, .. } => OnWire::Fired(rule),
            ProxyEvent::Violation(detail) => OnWire::Violation(detail.to_owned()),
            ProxyEvent::TlsFailed(detail) => OnWire::TlsFailed(detail.to_owned()),
            ProxyEvent::HandshakeFailed(handshake, why) => {
                OnWire::HandshakeFailed(handshake, why.to_owned())
            }
            ProxyEvent::Access(event) => OnWire::Access(event),
            ProxyEvent::AddressChanged => OnWire::AddressChanged,
        };
        Self::Wire(source.connection, observed)
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Ending {
    #[serde(with = "as_micros")]
    pub steps_ended: Moment,
    /// The end of the plan's recovery phase.
    #[serde(with = "as_micros")]
    pub planned: Moment,
}
