//! Checks that each partition is known, consistent across brokers, led, served and in sync.
//!
//! Partitions with the same problem form one finding, which uses the first as its example.

use std::collections::{BTreeMap, BTreeSet};

use super::remedies::{bring_back, is_view_complete};
use super::{Case, PartitionCounts, addresses};
use crate::trace::comparison::{self, ComparedPartition, PartitionVersion};
use crate::trace::diagnosis::{Cause, Finding, NoLeader};
use crate::trace::membership::{Responder, TracedNode};
use crate::trace::text::{self, brokers, ids, partitions};
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_kafka::admin::{EligibleReplicas, ErrorCode, PartitionView};

pub(super) const NAMED_MAX: usize = 5;

#[derive(Default)]
struct PartitionProblem {
    first: Vec<TopicPartition>,
    count: usize,
    nodes: BTreeSet<BrokerId>,
    /// Describes the first partition, as a phrase that follows its name.
    example: String,
}

type PartitionProblems = BTreeMap<Cause, PartitionProblem>;

pub(super) fn findings(case: &Case<'_>) -> (Vec<Finding>, PartitionCounts) {
    let mut problems = PartitionProblems::new();
    let mut counts = PartitionCounts::default();
    let mut topics = BTreeSet::new();
    for compared in comparison::partitions(case.observation, &case.members) {
        counts.partitions += 1;
        counts.topics += usize::from(topics.insert(compared.partition.topic.clone()));
        check_partition(case, &compared, &mut problems, &mut counts);
    }
    let mut findings: Vec<Finding> = problems
        .into_iter()
        .map(|(cause, problem)| finding(case, cause, problem))
        .collect();
    if !findings
        .iter()
        .any(|finding| finding.cause == Cause::BrokersDisagree)
    {
        findings.extend(different_lists(case));
    }
    findings.extend(unknown_name(case, &counts));
    (findings, counts)
}

fn check_partition(
    case: &Case<'_>,
    compared: &ComparedPartition<'_>,
    problems: &mut PartitionProblems,
    counts: &mut PartitionCounts,
) {
    let mut add = |cause: Cause, nodes: &[BrokerId], example: &dyn Fn() -> String| {
        let problem = problems.entry(cause).or_insert_with(|| PartitionProblem {
            example: example(),
            ..PartitionProblem::default()
        });
        problem.count += 1;
        problem.nodes.extend(nodes);
        if problem.first.len() < NAMED_MAX {
            problem.first.push(compared.partition.clone());
        }
    };
    if compared.differs() {
        let behind: Vec<BrokerId> = compared
            .versions
            .iter()
            .skip(1)
            .flat_map(|version| node_ids(&version.responders))
            .collect();
        add(Cause::BrokersDisagree, &behind, &|| disagreement(compared));
    }
    if compared.is_behind_log(case.observation) {
        add(Cause::BrokersBehind, &[], &|| behind_log(case, compared));
    }
    let Some(view) = compared.newest() else {
        return;
    };
    match (view.leader, view.error) {
        (None, Some(ErrorCode::LISTENER_NOT_FOUND)) => {
            add(Cause::ListenerNotFound, &[], &String::new);
        }
        (None, _) => {
            let eligible = case.observation.eligible(&compared.partition);
            add(
                Cause::NoLeader(why_no_leader(view, eligible.as_ref())),
                &view.replicas,
                &|| replicas(view, eligible.as_ref()),
            );
        }
        (Some(leader), _) => {
            match case.observation.served(leader, &compared.partition) {
                // The finding about the address has this partition.
                Some(Err(code)) if addresses::is_misrouted(case, leader, code) => {}
                Some(Err(code)) => add(cause_of_error(code), &[leader], &|| {
                    describe_error(leader, view, code)
                }),
                Some(Ok(_)) => {}
                None => {
                    counts.unreported += usize::from(
                        case.observation
                            .served
                            .get(&leader)
                            .is_some_and(Result::is_ok),
                    );
                }
            }
            counts.reassigned += usize::from(compared.is_reassigned(case.observation));
            let missing = compared.missing(case.observation);
            if !missing.is_empty() {
                add(Cause::OutOfSync, &missing, &|| {
                    format!("replicas {}, ISR {}", ids(&view.replicas), ids(&view.isr))
                });
            }
        }
    }
}

fn node_ids(responders: &[Responder]) -> impl Iterator<Item = BrokerId> {
    responders.iter().filter_map(|responder| match responder {
        Responder::Node(id) => Some(*id),
        Responder::Address(_) => None,
    })
}

fn why_no_leader(view: &PartitionView, eligible: Option<&EligibleReplicas>) -> NoLeader {
    let is_down = |replica: &BrokerId| view.offline.contains(replica);
    let elr = eligible.map_or(&[][..], |eligible| &eligible.elr);
    match (
        view.replicas.iter().all(is_down),
        view.isr.is_empty() && elr.is_empty(),
    ) {
        (true, _) => NoLeader::AllReplicasDown,
        (_, true) if eligible.is_none() => NoLeader::IsrEmptyElrUnknown,
        (_, true) => NoLeader::IsrEmpty,
        _ if view.isr.iter().chain(elr).all(is_down) => NoLeader::IsrDown,
        _ => NoLeader::NotElected,
    }
}

fn cause_of_error(code: ErrorCode) -> Cause {
    match code {
        ErrorCode::NOT_LEADER_OR_FOLLOWER => Cause::NotLeader,
        ErrorCode::FENCED_LEADER_EPOCH => Cause::FencedEpoch,
        ErrorCode::UNKNOWN_LEADER_EPOCH => Cause::UnknownEpoch,
        ErrorCode::KAFKA_STORAGE_ERROR => Cause::StorageError,
        ErrorCode::LISTENER_NOT_FOUND => Cause::ListenerNotFound,
        ErrorCode::OFFSET_NOT_AVAILABLE | ErrorCode::LEADER_NOT_AVAILABLE => Cause::NotYetServed,
        other => Cause::Unserved(other),
    }
}

fn describe_error(leader: BrokerId, view: &PartitionView, code: ErrorCode) -> String {
    let epoch = view.leader_epoch.map_or_else(
        || "a request without an epoch".to_owned(),
        |epoch| format!("leader epoch {}", epoch.0),
    );
    format!("broker {leader} returns {code} for {epoch}")
}

fn replicas(view: &PartitionView, eligible: Option<&EligibleReplicas>) -> String {
    let elr = eligible.map_or_else(|| "unknown".to_owned(), |eligible| ids(&eligible.elr));
    format!(
        "replicas {}, offline {}, ISR {}, eligible {elr}",
        ids(&view.replicas),
        ids(&view.offline),
        ids(&view.isr)
    )
}

/// Contrasts the newest version with the next one.
fn disagreement(compared: &ComparedPartition<'_>) -> String {
    let [newest, other, ..] = compared.versions.as_slice() else {
        return String::new();
    };
    let reports = |responders: &[Responder]| {
        format!(
            "{} {}",
            brokers(responders),
            if responders.len() == 1 {
                "reports"
            } else {
                "report"
            }
        )
    };
    let here = text::version(newest, other);
    let there = text::version(other, newest);
    format!(
        "{} {here}; {} {there}",
        reports(&newest.responders),
        reports(&other.responders)
    )
}

/// Contrasts the metadata log with the brokers' view.
fn behind_log(case: &Case<'_>, compared: &ComparedPartition<'_>) -> String {
    let (Some(reported), Some((id, logged))) = (
        compared.versions.first(),
        case.observation.logged(&compared.partition),
    ) else {
        return String::new();
    };
    let of_log = PartitionView {
        partition: compared.partition.partition,
        error: reported.view.and_then(|view| view.error),
        leader: logged.leader,
        leader_epoch: Some(logged.leader_epoch),
        replicas: logged.replicas.clone(),
        isr: logged.isr.clone(),
        offline: reported
            .view
            .map(|view| view.offline.clone())
            .unwrap_or_default(),
    };
    let of_log = PartitionVersion {
        responders: [].into(),
        topic_id: Some(id),
        view: Some(&of_log),
    };
    let store = if case.znodes.is_some() {
        "ZooKeeper"
    } else {
        "the log"
    };
    format!(
        "{store} has {}; brokers report {}",
        text::version(&of_log, reported),
        text::version(reported, &of_log)
    )
}

const BEHIND_ADVICE: &str = "Retry in a second, because brokers apply metadata shortly after \
                             fetching it. If this persists, compare the nodes' metadata log \
                             offsets. If they lag, check the controllers and connectivity to \
                             them; otherwise check the broker logs for metadata loader errors.";

/// Brokers that agree on all partitions may still report different broker lists.
fn different_lists(case: &Case<'_>) -> Option<Finding> {
    let mut lists: BTreeMap<Vec<BrokerId>, Vec<Responder>> = BTreeMap::new();
    for (address, view) in case.observation.views() {
        lists
            .entry(view.brokers.iter().map(|broker| broker.id).collect())
            .or_default()
            .push(case.members.responder(address));
    }
    if lists.len() < 2 {
        return None;
    }
    let most = lists.values().map(Vec::len).max()?;
    let minority = lists
        .values()
        .filter(|responders| responders.len() < most)
        .flat_map(|responders| node_ids(responders))
        .collect();
    let verb = |responders: &[Responder]| {
        if responders.len() == 1 {
            "lists"
        } else {
            "list"
        }
    };
    let descriptions: Vec<String> = lists
        .iter()
        .map(|(listed, who)| format!("{} {} {}", brokers(who), verb(who), ids(listed)))
        .collect();
    let sentence = format!(
        "Brokers disagree about cluster membership: {}.",
        descriptions.join("; ")
    );
    Some(Finding {
        nodes: minority,
        ..Finding::new(Cause::BrokersDisagree, sentence, DISAGREE_ADVICE)
    })
}

const DISAGREE_ADVICE: &str = "Retry in a second, because a change may still be propagating. If \
                               this persists, check the metadata log offset of the broker that \
                               reports the older state. If it has caught up, check its log for \
                               metadata loader errors and restart it.";

/// Reports a requested topic or partition that no broker knows.
fn unknown_name(case: &Case<'_>, counts: &PartitionCounts) -> Option<Finding> {
    let topic = case.observation.scope.topic.as_ref()?;
    let responding = case.members.ids(TracedNode::responds);
    let who = if responding.is_empty() {
        "any responding broker".to_owned()
    } else {
        brokers(&responding)
    };
    let (cause, sentence, next) = match comparison::topic_error(case.observation) {
        Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => return None,
        // The metadata log has the topic, so the brokers are behind.
        Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) if counts.partitions > 0 => return None,
        Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => (
            Cause::UnknownTopic,
            format!(
                "Topic `{topic}` was not found on {who} ({}).",
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            ),
            "Check the topic name and that this is the right cluster. If the topic was deleted, \
             the active controller's server log shows when.",
        ),
        Some(code) => (
            Cause::Unserved(code),
            format!("Brokers reject requests for topic `{topic}`: {code}."),
            "Check the topic name.",
        ),
        None if counts.partitions == 0 && case.observation.views().next().is_some() => (
            Cause::UnknownPartition,
            format!("Topic `{topic}` exists, but the partition was not found on {who}."),
            "Partitions are numbered from 0. If this one was just added, the controller has \
             rejected the change or not yet committed it. Omit --partition to list all partitions.",
        ),
        None => return None,
    };
    Some(Finding::new(cause, sentence, next))
}

fn finding(case: &Case<'_>, cause: Cause, problem: PartitionProblem) -> Finding {
    let PartitionProblem {
        first,
        count,
        nodes,
        example,
    } = problem;
    let nodes: Vec<BrokerId> = nodes.into_iter().collect();
    let example = if count > 1 {
        format!("for {}, {example}", first[0])
    } else {
        example
    };
    let which = partitions(&first[0], count);
    let who = brokers(&nodes);
    let (has, is) = if count == 1 {
        ("has", "is")
    } else {
        ("have", "are")
    };
    let (sentence, next) = match cause {
        Cause::BrokersDisagree => (
            format!("Brokers disagree about {which}: {example}."),
            DISAGREE_ADVICE.to_owned(),
        ),
        Cause::BrokersBehind => (
            format!(
                "All brokers lag behind {} for {which}: {example}.",
                case.store()
            ),
            BEHIND_ADVICE.to_owned(),
        ),
        Cause::NoLeader(why) => no_leader(case, why, (&which, has), &nodes, &example),
        Cause::ListenerNotFound => (
            format!(
                "{which} {has} a leader that does not advertise the listener used for this \
                 request ({}).",
                ErrorCode::LISTENER_NOT_FOUND
            ),
            "Give every broker the same listener names in advertised.listeners.".to_owned(),
        ),
        Cause::StorageError => (
            format!("{which} {is} unavailable because of a disk failure: {example}."),
            format!(
                "Find the offline log directory in the server log of {who}. Repair the disk and \
                 restart the broker."
            ),
        ),
        Cause::NotLeader => (
            format!(
                "{which} {is} unavailable: {example}, although metadata lists it as the leader."
            ),
            format!(
                "Retry in a second. If this persists, check that the advertised address of {who} \
                 does not lead to another broker. Then check the metadata log offset, and the \
                 broker log for replica manager errors."
            ),
        ),
        Cause::FencedEpoch => (
            format!(
                "Brokers report a stale leader epoch for {which}: {example}, so the leader has a \
                 newer one."
            ),
            "Requests with the stale epoch are rejected until the brokers' metadata catches up. \
             Compare the nodes' metadata log offsets and retry in a second."
                .to_owned(),
        ),
        Cause::UnknownEpoch => (
            format!("{which} {is} unavailable: {example}, so it has not applied that epoch yet."),
            format!(
                "Retry in a second. If this persists, check {who} for metadata log lag and for \
                 connectivity to the controllers."
            ),
        ),
        Cause::NotYetServed => (
            format!(
                "{which} {has} a new leader whose high watermark has not caught up yet: {example}."
            ),
            "Retry in a second, because the leader is waiting for its followers to fetch. If this \
             persists, check the followers in the ISR."
                .to_owned(),
        ),
        Cause::OutOfSync => (
            format!("{which} {is} under-replicated: {example}."),
            out_of_sync_advice(&who, case.observation.log.is_ok() || case.znodes.is_some()),
        ),
        _ => (
            format!("{which} {is} unavailable: {example}."),
            format!("Check the server log of {who} for this error."),
        ),
    };
    Finding {
        cause,
        nodes,
        partitions: first,
        partition_count: count,
        sentence,
        next,
    }
}

/// Without the metadata log, replicas that a reassignment adds look like those that have fallen
/// behind.
fn out_of_sync_advice(who: &str, is_log_read: bool) -> String {
    let perhaps = if is_log_read {
        ""
    } else {
        " A reassignment may also be adding these replicas; use --controller to find out."
    };
    format!(
        "Check {who}: the replicas may be offline, slow or catching up after a restart.{perhaps} \
         Writes with acks=all are rejected when the ISR is smaller than min.insync.replicas."
    )
}

fn no_leader(
    case: &Case<'_>,
    why: NoLeader,
    (which, has): (&str, &str),
    nodes: &[BrokerId],
    example: &str,
) -> (String, String) {
    let is_absent = |id: &BrokerId| {
        case.members
            .node(*id)
            .is_none_or(|node| !node.responds() || !node.is_listed())
    };
    let absent: Vec<BrokerId> = nodes
        .iter()
        .copied()
        .filter(|id| why == NoLeader::AllReplicasDown || is_absent(id))
        .collect();
    let remedy = bring_back(case, &absent, brokers);
    let advice = |text: &str| format!("{remedy} {text}").trim().to_owned();
    // ZooKeeper mode has no eligible leader replicas.
    let is_elr_known = case.znodes.is_some()
        || case.observation.log.is_ok()
        || (case.observation.eligible.is_ok() && case.observation.topics_left_out == 0);
    let (because, next) = match why {
        NoLeader::AllReplicasDown if nodes.len() == 1 && has == "has" => {
            ("its only replica is down", advice(""))
        }
        NoLeader::AllReplicasDown => (
            "all replicas are down",
            advice("Begin with the last leader, which has all acknowledged records."),
        ),
        NoLeader::IsrEmpty => (
            "the ISR is empty and there are no eligible leader replicas",
            advice(
                "The last leader must return, because the other replicas may lack some of its \
                 records.",
            ),
        ),
        NoLeader::IsrEmptyElrUnknown => (
            "the ISR is empty and the eligible leader replicas (ELR) could not be queried",
            advice(
                "Retry with --topic to query the ELR, whose members can become leader without \
                 data loss.",
            ),
        ),
        NoLeader::IsrDown => (
            "all eligible replicas are down, and the running replicas may lack committed records",
            advice(if is_view_complete(case) && is_elr_known {
                "A replica in the ISR or ELR must return. Use an unclean election \
                 (kafka-leader-election.sh) only if none can be recovered, because it loses \
                 records."
            } else {
                "A replica in the ISR or ELR must return."
            }),
        ),
        NoLeader::NotElected => (
            "an eligible replica is running but has not been elected",
            "Retry in a second. If this persists, check the active controller's server log for \
             election errors."
                .to_owned(),
        ),
    };
    (
        format!("{which} {has} no leader: {because} ({example})."),
        next,
    )
}
