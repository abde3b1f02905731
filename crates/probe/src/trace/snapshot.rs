//! An observation and its diagnosis as rows, for output as a table or as JSON.
//!
//! The field names are a public interface (docs/reference/trace.md).

use std::collections::BTreeMap;

use serde::Serialize;

use super::comparison::{self, ComparedPartition, PartitionVersion};
use super::diagnosis::{Diagnosis, Finding, Outcome};
use super::membership::{ClusterMembers, TracedNode};
use super::observation::{AddressResponses, FailureKind, ProbeFailure, ProbeResult, TraceRound};
use super::rows::{
    AddressRow, ControllerRow, FindingRow, LoggedRow, NodeRow, PartitionRow, QuorumRow, VersionRow,
};
use super::text::brokers;
use super::zookeeper::ZooKeeperRow;
use chaos_common::clock::millis;
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_kafka::admin::{ErrorCode, PartitionView, QuorumView};
use chaos_recording::layer_events::Layer;

const PARTITIONS_MAX: usize = 200;

/// A cluster snapshot: the complete output for one observation.
#[derive(Clone, Debug, Serialize)]
pub struct ClusterSnapshot {
    /// When the round ended, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// The duration of the round.
    pub took_ms: u64,
    /// The overall result.
    pub outcome: Outcome,
    /// The layer that is stuck.
    pub layer: Option<Layer>,
    /// A summary of the diagnosis.
    pub sentence: String,
    /// Advice on what to check next.
    pub next: String,
    /// All problems, root causes first.
    pub findings: Vec<FindingRow>,
    /// The checks that could not be made.
    pub unknown: Vec<String>,
    /// The cluster ID.
    pub cluster_id: Option<String>,
    /// The metadata quorum; `None`: unknown.
    pub quorum: Option<QuorumRow>,
    /// The offset of the last metadata log record that was read. `None` if the log was not read.
    pub controller_log_offset: Option<i64>,
    /// The nodes, sorted by ID.
    pub nodes: Vec<NodeRow>,
    /// Bootstrap addresses that no broker advertises.
    pub addresses: Vec<AddressRow>,
    /// The specified controller listeners.
    pub controllers: Vec<ControllerRow>,
    /// The requested topic. `None` means all topics.
    pub topic: Option<TopicName>,
    /// The number of topics examined.
    pub topics: usize,
    /// The number of partitions examined.
    pub partitions_seen: usize,
    /// The number of those that are inconsistent or unhealthy.
    pub partitions_notable: usize,
    /// All partitions of the requested topic. Without one, the notable partitions, with unavailable
    /// or inconsistent ones first.
    pub partitions: Vec<PartitionRow>,
    /// The number of partitions omitted because of the limit.
    pub partitions_left_out: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<ZooKeeperRow>,
}

impl ClusterSnapshot {
    /// Builds the rows for an observation.
    pub fn of(observation: &TraceRound, diagnosis: &Diagnosis) -> Self {
        let members = ClusterMembers::of(observation);
        let table = PartitionTable::of(observation, &members);
        let node = |node: &TracedNode<'_>| {
            node_row(
                node,
                observation,
                table.leads.get(&node.id).copied().unwrap_or(0),
                diagnosis,
            )
        };
        let mut nodes: Vec<NodeRow> = members.nodes().iter().map(node).collect();
        let mut controller_log_offset = observation.log.as_ref().ok().map(|log| log.offset);
        let zookeeper = observation.zookeeper_row();
        if zookeeper.is_some() {
            // ZooKeeper has no log offset, no record of a controlled shutdown, and no epoch for a
            // broker without a session.
            controller_log_offset = None;
            for node in &mut nodes {
                node.stopping = None;
                if node.fenced != Some(false) {
                    node.broker_epoch = None;
                }
            }
        }
        let topics = table.topics;
        let partitions_seen = table.seen;
        let partitions_notable = table.notable;
        let (partitions, partitions_left_out) = table.rows();
        Self {
            time_ms: millis(observation.ended_at),
            took_ms: millis(observation.took),
            outcome: diagnosis.outcome,
            layer: diagnosis.layer(),
            sentence: diagnosis.sentence.clone(),
            next: diagnosis.next.clone(),
            findings: diagnosis.findings.iter().map(finding_row).collect(),
            unknown: diagnosis.unknown.clone(),
            cluster_id: observation
                .views()
                .find_map(|(_, view)| view.cluster_id.clone()),
            quorum: observation.quorum().map(quorum_row),
            controller_log_offset,
            nodes,
            addresses: observation
                .responses
                .iter()
                .filter(|responses| members.is_unadvertised(&responses.address))
                .map(address_row)
                .collect(),
            controllers: observation
                .controllers
                .iter()
                .map(|(address, result)| controller_row(address, result))
                .collect(),
            topic: observation.scope.topic.clone(),
            topics,
            partitions_seen,
            partitions_notable,
            partitions,
            partitions_left_out,
            zookeeper,
        }
    }
}

#[derive(Default)]
struct PartitionTable {
    topics: usize,
    seen: usize,
    notable: usize,
    /// The urgent rows, then the others.
    rows: [Vec<PartitionRow>; 2],
    omitted: usize,
    leads: BTreeMap<BrokerId, usize>,
}

impl PartitionTable {
    fn of(observation: &TraceRound, members: &ClusterMembers<'_>) -> Self {
        let mut table = Self::default();
        let mut last: Option<TopicName> = None;
        for compared in comparison::partitions(observation, members) {
            table.seen += 1;
            if last.as_ref() != Some(&compared.partition.topic) {
                table.topics += 1;
                last = Some(compared.partition.topic.clone());
            }
            if let Some(leader) = compared.newest().and_then(|view| view.leader) {
                *table.leads.entry(leader).or_default() += 1;
            }
            let is_notable = compared.is_notable(observation);
            table.notable += usize::from(is_notable);
            if is_notable || observation.scope.topic.is_some() {
                let is_urgent =
                    observation.scope.topic.is_none() && compared.is_urgent(observation);
                let rows = &mut table.rows[usize::from(!is_urgent)];
                if rows.len() < PARTITIONS_MAX {
                    rows.push(partition_row(&compared, observation, is_notable));
                } else {
                    table.omitted += 1;
                }
            }
        }
        table
    }

    /// The rows, and the number omitted.
    fn rows(self) -> (Vec<PartitionRow>, usize) {
        let mut rows: Vec<PartitionRow> = self.rows.into_iter().flatten().collect();
        let beyond = rows.len().saturating_sub(PARTITIONS_MAX);
        rows.truncate(PARTITIONS_MAX);
        (rows, self.omitted + beyond)
    }
}

fn finding_row(finding: &Finding) -> FindingRow {
    FindingRow {
        cause: finding.cause.name(),
        layer: finding.cause.layer(),
        nodes: finding.nodes.clone(),
        partitions: finding.partitions.iter().map(ToString::to_string).collect(),
        partition_count: finding.partition_count,
        sentence: finding.sentence.clone(),
        next: finding.next.clone(),
    }
}

fn quorum_row(quorum: &QuorumView) -> QuorumRow {
    QuorumRow {
        leader: quorum.leader,
        leader_epoch: quorum.leader_epoch.0,
        high_watermark: quorum.high_watermark,
        voters: quorum.voters.iter().map(|voter| voter.id).collect(),
    }
}

fn node_row(
    node: &TracedNode<'_>,
    observation: &TraceRound,
    leads: usize,
    diagnosis: &Diagnosis,
) -> NodeRow {
    let is_own = |responses: &&AddressResponses| node.sharing.is_empty() || responses.view.is_err();
    let responses = node.responses.filter(is_own);
    let view = responses.and_then(|responses| responses.view.as_ref().ok());
    let (why, why_short) = match (responses.map(|responses| &responses.view), node.successor) {
        (Some(Err(failure)), _) => Some((failure.to_string(), failure.word())),
        (None, Some(other)) => Some((
            format!("its address now belongs to broker {other}"),
            "address reused".to_owned(),
        )),
        (None, None) if node.responds() => Some((
            format!("{} advertise this address", brokers(&node.sharing)),
            "shared address".to_owned(),
        )),
        _ => None,
    }
    .unzip();
    let known = view.map(|view| view.topics.iter().filter(|topic| topic.error.is_none()));
    NodeRow {
        node: node.id,
        is_broker: node.is_broker(),
        address: node.address.map(ToString::to_string),
        answers: responses.map(|responses| responses.view.is_ok()),
        why,
        why_short,
        listed_by: node.listed_by.clone(),
        listed_of: observation.views().count(),
        fenced: node.is_fenced,
        stopping: node
            .registration
            .map(|registration| registration.in_controlled_shutdown),
        broker_epoch: node.registration.map(|registration| registration.epoch),
        role: node.role,
        log_end_offset: node.log.and_then(|log| log.offset),
        behind: node.log.and_then(|log| log.behind),
        fetched_ms_ago: node.log.and_then(|log| log.fetched_ms_ago),
        caught_up_ms_ago: node.log.and_then(|log| log.caught_up_ms_ago),
        reaches_controller: responses.and(node.reaches_controller()),
        topics: known.clone().map(Iterator::count),
        partitions: known.map(|topics| topics.map(|topic| topic.partitions.len()).sum()),
        leads,
        is_marked: diagnosis
            .findings
            .iter()
            .any(|finding| finding.nodes.contains(&node.id)),
    }
}

fn address_row(responses: &AddressResponses) -> AddressRow {
    AddressRow {
        address: responses.address.to_string(),
        answers: responses.view.is_ok(),
        why: responses.view.as_ref().err().map(ToString::to_string),
    }
}

fn controller_row(address: &HostPort, result: &ProbeResult<QuorumView>) -> ControllerRow {
    let (active, why) = match result {
        Ok(_) => (Some(true), None),
        Err(ProbeFailure {
            why: FailureKind::Refused(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            ..
        }) => (Some(false), None),
        Err(failure) => (None, Some(failure.to_string())),
    };
    ControllerRow {
        address: address.to_string(),
        active,
        why,
    }
}

fn partition_row(
    compared: &ComparedPartition<'_>,
    observation: &TraceRound,
    is_marked: bool,
) -> PartitionRow {
    let eligible = observation.eligible(&compared.partition);
    let served = compared
        .newest()
        .and_then(|view| observation.served(view.leader?, &compared.partition));
    let refused = served.and_then(Result::err);
    PartitionRow {
        topic: compared.partition.topic.clone(),
        partition: compared.partition.partition,
        versions: compared.versions.iter().map(version_row).collect(),
        logged: logged_row(compared, observation),
        elr: eligible.as_ref().map(|eligible| eligible.elr.clone()),
        last_known_elr: eligible.map(|eligible| eligible.last_known),
        high_watermark: served.and_then(Result::ok),
        refused: refused.map(|code| code.0),
        refused_name: refused.map(ErrorCode::name),
        is_marked,
    }
}

fn logged_row(compared: &ComparedPartition<'_>, observation: &TraceRound) -> Option<LoggedRow> {
    let (topic_id, logged) = observation.logged(&compared.partition)?;
    Some(LoggedRow {
        topic_id,
        leader: logged.leader,
        leader_epoch: logged.leader_epoch.0,
        partition_epoch: logged.partition_epoch,
        replicas: logged.replicas.clone(),
        isr: logged.isr.clone(),
        is_newer: compared.is_behind_log(observation),
    })
}

fn version_row(version: &PartitionVersion<'_>) -> VersionRow {
    let view = version.view;
    let nodes =
        |field: fn(&PartitionView) -> &Vec<BrokerId>| view.map(field).cloned().unwrap_or_default();
    VersionRow {
        shown_by: version.responders.to_vec(),
        known: view.is_some(),
        topic_id: version.topic_id,
        leader: view.and_then(|view| view.leader),
        leader_epoch: view.and_then(|view| view.leader_epoch).map(|epoch| epoch.0),
        replicas: nodes(|view| &view.replicas),
        isr: nodes(|view| &view.isr),
        offline: nodes(|view| &view.offline),
        error: view.and_then(|view| view.error).map(|code| code.0),
    }
}
