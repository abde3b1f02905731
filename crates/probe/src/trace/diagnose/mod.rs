//! Derives a diagnosis from an observation. Pure.
//!
//! Each submodule checks one kind of problem, and the order of [`Cause`] decides which is reported
//! first. A missing response is never taken as evidence of anything else.

mod addresses;
mod controller;
mod nodes;
mod partitions;
mod reachability;
mod remedies;
mod zookeeper;

use super::comparison::{hidden_topics, topic_error};
use super::diagnosis::{Cause, Diagnosis, Finding, Outcome};
use super::membership::{ClusterMembers, TracedNode};
use super::observation::{FailureKind, TraceRound};
use super::text::brokers;
use super::zookeeper::ZnodeError;
use super::zookeeper::Znodes;
use chaos_common::digits::counted;
use chaos_common::ordering::Order;
use chaos_kafka::admin::{ErrorCode, QuorumView};

struct Case<'a> {
    observation: &'a TraceRound,
    members: ClusterMembers<'a>,
    quorum: Option<&'a QuorumView>,
    /// `None`: the cluster is taken to run in KRaft mode.
    znodes: Option<&'a Znodes>,
}

impl Case<'_> {
    /// Where the controller keeps the metadata.
    fn store(&self) -> &'static str {
        if self.znodes.is_some() {
            "ZooKeeper"
        } else {
            "the metadata log"
        }
    }
}

#[derive(Debug, Default)]
struct PartitionCounts {
    topics: usize,
    partitions: usize,
    /// Partitions that were missing from their leader's response.
    unreported: usize,
    reassigned: usize,
}

/// Diagnoses an observation.
pub fn diagnose(observation: &TraceRound) -> Diagnosis {
    let znodes = observation.znodes();
    let case = Case {
        observation,
        members: ClusterMembers::of(observation),
        quorum: observation.quorum(),
        znodes,
    };
    let mut findings = reachability::findings(&case);
    findings.extend(znodes.map_or_else(
        || controller::findings(&case),
        |znodes| zookeeper::findings(&case, znodes),
    ));
    findings.extend(addresses::findings(&case));
    findings.extend(nodes::findings(&case));
    let (of_partitions, counts) = partitions::findings(&case);
    findings.extend(of_partitions);
    if let Some(znodes) = znodes {
        for finding in &mut findings {
            zookeeper::adapt(finding, znodes);
        }
    }
    findings.order_by_key(|finding| finding.cause);
    let mut diagnosis = conclude(&case, findings, &counts);
    if observation.znodes.is_some() && znodes.is_none() {
        diagnosis
            .unknown
            .push(format!("ZooKeeper ({})", ZnodeError::KRaft));
    }
    diagnosis
}

fn conclude(case: &Case<'_>, findings: Vec<Finding>, counts: &PartitionCounts) -> Diagnosis {
    let (mut required, optional) = skipped_checks(case, counts);
    if let Some(znodes) = case.znodes {
        required.extend(
            znodes
                .after
                .as_ref()
                .err()
                .map(|why| format!("ZooKeeper at {} ({why})", znodes.ensemble)),
        );
    } else if case.quorum.is_none()
        && !findings
            .iter()
            .any(|finding| finding.cause == Cause::NoActiveController)
    {
        required.extend(unknown_quorum(case));
    }
    let is_unreachable = findings
        .first()
        .is_some_and(|finding| finding.cause == Cause::NoResponse);
    let outcome = match (is_unreachable, findings.is_empty(), required.is_empty()) {
        (true, ..) => Outcome::Unreachable,
        (_, false, _) => Outcome::Stuck,
        (_, _, false) => Outcome::Unknown,
        _ => Outcome::Healthy,
    };
    let (sentence, next) = match (findings.first(), required.first()) {
        (Some(first), _) => (first.sentence.clone(), first.next.clone()),
        (None, Some(reason)) => (
            format!("No problem was found, but the following could not be checked: {reason}."),
            how_to_check(case),
        ),
        (None, None) => (healthy_summary(case, counts), CLIENT_ADVICE.to_owned()),
    };
    Diagnosis {
        outcome,
        sentence,
        next,
        findings,
        unknown: required.into_iter().chain(optional).collect(),
    }
}

/// What would let the next attempt check more.
fn how_to_check(case: &Case<'_>) -> String {
    let observation = case.observation;
    let quorum_is = |why| {
        case.quorum.is_none()
            && observation.responses.iter().any(|responses| {
                responses
                    .quorum
                    .as_ref()
                    .is_err_and(|error| error.why == why)
            })
    };
    let is_topic_denied = hidden_topics(observation) > 0
        || topic_error(observation) == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let advice = [
        (
            quorum_is(FailureKind::Denied),
            "Grant this user the Describe ACL on the cluster.",
        ),
        (
            is_topic_denied,
            "Grant this user the Describe ACL on the topics.",
        ),
        (
            case.znodes.is_none()
                && (quorum_is(FailureKind::Unsupported) || quorum_is(FailureKind::Closed)),
            "The cluster does not serve DescribeQuorum, as with Redpanda and some gateways, so \
             only brokers and partitions can be checked. If it runs in ZooKeeper mode, add \
             --zookeeper with the value of zookeeper.connect.",
        ),
    ];
    let advice = advice
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, text)| text);
    let advice: Vec<&str> = case
        .znodes
        .and_then(zookeeper::how_to_read)
        .into_iter()
        .chain(advice)
        .collect();
    if advice.is_empty() {
        "Retry with a longer --timeout, or narrow the query with --topic.".to_owned()
    } else {
        advice.join(" ")
    }
}

/// Advice about the client's layers, which a trace cannot see.
const CLIENT_ADVICE: &str = "If a client still fails, run this command on the client's host, where broker addresses may \
     be blocked or resolve differently. The client's metadata may be stale: it is refreshed after \
     metadata.max.age.ms (default 5 minutes) or an error response, so wait or restart the client. \
     Then check its bootstrap.servers, security settings and topic name, and look for error codes \
     in its log.";

fn healthy_summary(case: &Case<'_>, counts: &PartitionCounts) -> String {
    let responding = case.members.ids(TracedNode::responds);
    let controller = case
        .quorum
        .map(|quorum| quorum.leader)
        .or_else(|| case.znodes?.controller());
    let controller = controller.map_or_else(String::new, |controller| {
        format!(", controller {controller} is active")
    });
    let who = if responding.is_empty() {
        counted(case.observation.views().count(), "address")
    } else {
        brokers(&responding)
    };
    let partitions = counted(counts.partitions, "partition");
    let topics = counted(counts.topics, "topic");
    let served = if counts.partitions == 0 {
        "there are no topics".to_owned()
    } else {
        format!("leaders are serving {partitions} in {topics}")
    };
    let reassigned = match counts.reassigned {
        0 => String::new(),
        count => format!(
            "; {} being reassigned",
            counted(count, "partition") + if count == 1 { " is" } else { " are" }
        ),
    };
    let retired = case.members.ids(|node| nodes::is_retired(case, node));
    let remark = match retired[..] {
        [] => String::new(),
        _ if remedies::may_unregister(case, &retired) => {
            format!(
                " Registered but down, with no replicas: {}; if retired, use `kafka-cluster.sh \
                 unregister`.",
                brokers(&retired)
            )
        }
        _ => format!(
            " Registered but down, with no replicas in the topics that this user may describe: {}.",
            brokers(&retired)
        ),
    };
    format!("Metadata is consistent on {who}{controller}, and {served}{reassigned}.{remark}")
}

fn unknown_quorum(case: &Case<'_>) -> Option<String> {
    let mut responding = case
        .observation
        .responses
        .iter()
        .filter(|responses| responses.view.is_ok())
        .peekable();
    responding.peek()?;
    let why = responding.find_map(|responses| responses.quorum.as_ref().err());
    Some(format!(
        "the metadata quorum ({})",
        why.map_or_else(|| "not queried".to_owned(), ToString::to_string)
    ))
}

/// The checks that could not be made: first those that a healthy outcome requires, then the rest.
fn skipped_checks(case: &Case<'_>, counts: &PartitionCounts) -> (Vec<String>, Vec<String>) {
    let observation = case.observation;
    let mut required = Vec::new();
    let mut optional = Vec::new();
    if observation.views().next().is_none() {
        return (required, optional);
    }
    if topic_error(observation).is_some_and(|code| code == ErrorCode::TOPIC_AUTHORIZATION_FAILED) {
        required.push(format!(
            "the topic ({})",
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
        ));
    }
    if let hidden @ 1.. = hidden_topics(observation) {
        let topics = if counts.topics == 0 {
            "the topics".to_owned()
        } else {
            counted(hidden, "topic")
        };
        required.push(format!(
            "{topics} ({})",
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
        ));
    }
    for (leader, served) in &observation.served {
        let responds = case.members.node(*leader).is_some_and(TracedNode::responds);
        if let (true, Err(failure)) = (responds, served) {
            required.push(format!(
                "whether broker {leader} serves the partitions it leads ({failure})"
            ));
        }
    }
    if counts.unreported > 0 {
        required.push(format!(
            "the availability of {} (missing from the leaders' responses)",
            counted(counts.unreported, "partition")
        ));
    }
    if observation.partitions_left_out > 0 {
        required.push(format!(
            "the availability of {} (query limit exceeded)",
            counted(observation.partitions_left_out, "partition")
        ));
    }
    if observation.brokers_left_out > 0 {
        required.push(format!(
            "{} (query limit exceeded)",
            counted(observation.brokers_left_out, "broker")
        ));
    }
    // No broker reports the address of these unfenced brokers, so they could not be queried.
    let only_logged = case
        .members
        .ids(|node| node.address.is_none() && node.is_fenced == Some(false));
    if !only_logged.is_empty() {
        required.push(format!(
            "{} (found only in {})",
            brokers(&only_logged),
            case.store()
        ));
    }
    let reports_fenced = observation
        .responses
        .iter()
        .filter_map(|responses| responses.cluster.as_ref().ok())
        .any(|cluster| cluster.includes_fenced);
    if !reports_fenced && observation.log.is_err() && case.znodes.is_none() {
        optional.push("which brokers are fenced (requires Kafka 4.0 or later)".to_owned());
    }
    if let Err(failure) = &observation.log
        && !observation.controllers.is_empty()
        && case.quorum.is_some()
    {
        optional.push(format!("the metadata log ({failure})"));
    }
    if observation.log.is_ok() && observation.log_before.is_none() {
        optional.push(format!(
            "whether brokers lag behind {} (it was read after they were queried)",
            case.store()
        ));
    }
    if let Err(failure) = &observation.eligible
        && failure.why != FailureKind::NotAsked
    {
        optional.push(format!("eligible leader replicas ({failure})"));
    }
    // The metadata log also contains the eligible leader replicas.
    if observation.topics_left_out > 0 && observation.log.is_err() {
        let topics = counted(observation.topics_left_out, "topic");
        optional.push(format!(
            "eligible leader replicas of {topics} (query limit exceeded)"
        ));
    }
    (required, optional)
}
