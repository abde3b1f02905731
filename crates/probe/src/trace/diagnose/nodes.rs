//! Checks each broker: whether it responds, whether clients are directed to it, and whether it
//! follows the metadata log.

use std::collections::BTreeMap;

use super::Case;
use super::controller::{is_none_active, is_some_active};
use super::remedies::bring_back;
use crate::trace::comparison::hidden_topics;
use crate::trace::diagnosis::{Cause, Finding};
use crate::trace::membership::{
    CAUGHT_UP_AGE_MS_MAX, FETCH_AGE_MS_MAX, FetchState, LogProgress, Role, TracedNode,
};
use crate::trace::observation::FailureKind;
use crate::trace::text::{age, brokers, number};
use chaos_common::digits::capitalize;
use chaos_common::ids::BrokerId;

const DESCRIBED_MAX: usize = 4;

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    if case.observation.views().next().is_none() {
        return vec![];
    }
    let mut by_cause: BTreeMap<Cause, Vec<&TracedNode<'_>>> = BTreeMap::new();
    for (cause, node) in case
        .members
        .nodes()
        .iter()
        .filter_map(|node| Some((cause_of(case, node)?, node)))
    {
        by_cause.entry(cause).or_default().push(node);
    }
    by_cause
        .into_iter()
        .map(|(cause, nodes)| finding(case, cause, &nodes))
        .collect()
}

fn cause_of(case: &Case<'_>, node: &TracedNode<'_>) -> Option<Cause> {
    if !node.is_broker() {
        return None;
    }
    let fetch_state = node.fetch_state(case.quorum.is_some());
    let is_in_service = node.is_listed() && node.is_fenced != Some(true);
    match (node.responds(), is_in_service) {
        (false, _) if node.successor.is_some() && node.was_alive() => Some(Cause::Fenced),
        (false, _) if node.successor.is_some() => (!is_retired(case, node)).then_some(Cause::Down),
        // A broker that was not queried is unknown, not silent. If no broker reports its address it
        // is fenced, unless the log says otherwise.
        (false, _)
            if !was_queried(node) && (node.address.is_some() || node.is_fenced == Some(false)) =>
        {
            None
        }
        (false, true) if node.was_alive() => Some(Cause::OutOfReachFromHere),
        (false, true) => Some(Cause::Undetected),
        (false, false) => (!is_retired(case, node)).then_some(Cause::Down),
        (true, _) if fetch_state == Some(FetchState::Stopped) => Some(Cause::NotFetching),
        (true, _) if fetch_state == Some(FetchState::Lagging) => Some(Cause::Lagging),
        // An unlisted broker is fenced. If the metadata log says otherwise, some broker's cache is
        // stale instead.
        (true, false) if node.is_fenced != Some(false) => Some(Cause::Fenced),
        (true, true) if node.reaches_controller() == Some(false) && !is_none_active(case) => {
            Some(Cause::ControllerOutOfReach)
        }
        (true, _) => None,
    }
}

/// Whether a broker is gone and nothing depends on it. Kafka keeps its registration until an
/// operator removes it. This requires seeing every topic, and some replicas on other brokers.
pub(super) fn is_retired(case: &Case<'_>, node: &TracedNode<'_>) -> bool {
    let is_unused = !node.is_replica && !matches!(node.role, Some(Role::Active | Role::Voter));
    (is_unused && node.is_fenced == Some(true) && !node.responds() && !node.was_alive())
        && case.observation.scope.topic.is_none()
        && case.members.nodes().iter().any(|other| other.is_replica)
        && hidden_topics(case.observation) == 0
}

fn was_queried(node: &TracedNode<'_>) -> bool {
    node.responses.is_some_and(|responses| {
        !matches!(
            &responses.view, Err(failure) if failure.why == FailureKind::NotAsked
        )
    })
}

fn finding(case: &Case<'_>, cause: Cause, nodes: &[&TracedNode<'_>]) -> Finding {
    let ids: Vec<BrokerId> = nodes.iter().map(|node| node.id).collect();
    let (is, it) = if ids.len() == 1 {
        ("is", "it")
    } else {
        ("are", "them")
    };
    let who = brokers(&ids);
    let subject = capitalize(&who);
    let details = described(cause, nodes, case.quorum.is_some());
    let is_registration_known = case.znodes.is_some_and(|znodes| znodes.after.is_ok());
    let (sentence, next) = match cause {
        Cause::Fenced if is_registration_known => (
            format!(
                "{subject} {is} running but not registered in ZooKeeper. Clients that still use \
                 {it} may receive stale metadata."
            ),
            format!(
                "Check connectivity from {who} to ZooKeeper, and check the broker log for an \
                 expired session."
            ),
        ),
        Cause::Down if is_registration_known => (
            format!(
                "{subject} {is} down or cut off from ZooKeeper; the cluster is operating without \
                 {it}."
            ),
            format!(
                "{} A running broker may have lost its ZooKeeper session.",
                bring_back(case, &ids, brokers)
            ),
        ),
        Cause::Undetected if case.quorum.is_none() => (
            format!(
                "{subject} {is} not responding to this host{details}, and clients are still \
                 routed to {it}."
            ),
            format!(
                "Check advertised.listeners, DNS and firewalls, then the process, host and disk \
                 of {who}. Without DescribeQuorum, a blocked route cannot be distinguished from a \
                 hung broker. On a slow network, raise --timeout."
            ),
        ),
        Cause::Undetected => (
            format!(
                "{subject} {is} not responding{details}. Clients are still routed to {it} because \
                 no controller has fenced {it}."
            ),
            format!(
                "Check the process, host, disk and garbage collection of {who}; a paused or hung \
                 process has these symptoms. The active controller fences {it} and elects new \
                 leaders when broker.session.timeout.ms (default 9 s) expires."
            ),
        ),
        Cause::OutOfReachFromHere => (
            format!(
                "{subject} {is} unreachable from this host{details}: either the process has just \
                 stopped or the network path is blocked."
            ),
            "Retry in a few seconds. If this persists, the broker is running but its advertised \
             address is wrong or blocked, which also affects clients on this host. Check \
             advertised.listeners, DNS and firewalls. On a slow network, raise --timeout."
                .to_owned(),
        ),
        Cause::NotFetching => (
            format!(
                "{subject} no longer {} the metadata log{details}, so clients receive stale \
                 metadata from {it}.",
                if ids.len() == 1 { "fetches" } else { "fetch" }
            ),
            format!(
                "Check connectivity from {who} to the controller listeners, then check the broker \
                 log for metadata loader and Raft client errors. If the network is healthy, \
                 restart the broker."
            ),
        ),
        Cause::Lagging => (
            format!(
                "{subject} {is} fetching the metadata log but lagging{details}, so clients \
                 receive stale metadata from {it}."
            ),
            format!(
                "This is normal after a restart, so retry first. If the lag does not shrink, \
                 check the CPU, disk and network of {who}."
            ),
        ),
        Cause::ControllerOutOfReach => (
            format!("{subject} cannot forward requests to an active controller{details}."),
            unreachable_advice(case, &who),
        ),
        Cause::Fenced => (
            format!(
                "{subject} {is} running but fenced{details}. A fenced broker leads no partitions \
                 and is not advertised to clients."
            ),
            format!(
                "The broker may still be starting. If this persists, its heartbeats are being \
                 lost or rejected; check the logs of {who} and the active controller."
            ),
        ),
        // Before Kafka 4.0, the address of a fenced broker is not reported, so it cannot be
        // queried.
        _ if nodes.iter().any(|node| node.address.is_none()) => (
            format!(
                "{subject} {is} either down or running but fenced{details}; the cluster is \
                 operating without {it}."
            ),
            format!(
                "{} A running broker stays fenced if its heartbeats are lost or rejected.",
                bring_back(case, &ids, brokers)
            ),
        ),
        _ => (
            format!(
                "{subject} {is} down{details}; the cluster has detected this and is operating \
                 without {it}."
            ),
            match (
                nodes.iter().any(|node| node.is_replica),
                bring_back(case, &ids, brokers),
            ) {
                (true, remedy) => format!(
                    "{remedy} While replicas are offline, another failure may leave partitions \
                     without a leader."
                ),
                (false, remedy) => remedy,
            },
        ),
    };
    Finding {
        cause,
        nodes: ids,
        partitions: vec![],
        partition_count: 0,
        sentence,
        next,
    }
}

fn unreachable_advice(case: &Case<'_>, who: &str) -> String {
    if is_some_active(case) {
        format!(
            "Heartbeats use the same path, so the broker may be fenced soon. Check connectivity \
             from {who} to the active controller, and check the broker log for controller channel \
             errors."
        )
    } else {
        format!(
            "Use --controller to find out whether a controller is active, then check connectivity \
             from {who} to that controller."
        )
    }
}

/// Details of the first few nodes, in parentheses.
fn described(cause: Cause, nodes: &[&TracedNode<'_>], is_quorum_known: bool) -> String {
    let is_one = nodes.len() == 1;
    let described: Vec<String> = nodes
        .iter()
        .take(DESCRIBED_MAX)
        .filter_map(|node| {
            let text = node_details(cause, node, is_quorum_known);
            (!text.is_empty()).then(|| {
                if is_one {
                    text
                } else {
                    format!("{}: {text}", node.id)
                }
            })
        })
        .collect();
    if described.is_empty() {
        String::new()
    } else {
        format!(" ({})", described.join("; "))
    }
}

fn node_details(cause: Cause, node: &TracedNode<'_>, is_quorum_known: bool) -> String {
    let failure_text = node
        .responses
        .and_then(|responses| responses.view.as_ref().err())
        .map(|failure| format!("{} at {}", failure.summary(), address(node)));
    let reused = node.successor.map(|other| {
        format!(
            "its address {} now belongs to broker {other}",
            address(node)
        )
    });
    let fenced = match (node.is_fenced, node.is_listed()) {
        (Some(true), _) => Some("fenced".to_owned()),
        (_, false) => Some(
            if node.responds() {
                "no other broker lists it"
            } else {
                "no broker lists it"
            }
            .to_owned(),
        ),
        _ => None,
    };
    let controller = node
        .responses
        .and_then(|responses| responses.quorum.as_ref().err())
        .map(ToString::to_string);
    let parts = match cause {
        Cause::Undetected | Cause::OutOfReachFromHere => vec![
            failure_text,
            is_quorum_known.then(|| fetch_summary(node.log)),
        ],
        Cause::NotFetching | Cause::Lagging => vec![Some(fetch_summary(node.log)), fenced],
        Cause::ControllerOutOfReach => vec![controller],
        Cause::Fenced => vec![reused, fenced.filter(|text| text != "fenced")],
        _ => vec![failure_text, reused, fenced],
    };
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn address(node: &TracedNode<'_>) -> String {
    node.address
        .map_or_else(|| "an unknown address".to_owned(), ToString::to_string)
}

fn fetch_summary(log: Option<LogProgress>) -> String {
    let Some(log) = log else {
        return "the active controller has received no fetch from it".to_owned();
    };
    let last = log.fetched_ms_ago.map_or_else(
        || "it has not fetched from this controller".to_owned(),
        |ms| format!("last fetch {} ago", age(ms)),
    );
    let offset = log
        .offset
        .map(|offset| format!(" at offset {}", number(offset)))
        .unwrap_or_default();
    let is_recent = log
        .fetched_ms_ago
        .is_some_and(|age| age <= FETCH_AGE_MS_MAX);
    let caught_up = log
        .caught_up_ms_ago
        .filter(|age| is_recent && *age > CAUGHT_UP_AGE_MS_MAX);
    let caught_up = caught_up
        .map(|ms| format!(", last caught up {} ago", age(ms)))
        .unwrap_or_default();
    let behind = log
        .behind
        .filter(|behind| *behind > 0)
        .map(|behind| format!(", lag {}", number(behind)))
        .unwrap_or_default();
    format!("{last}{offset}{behind}{caught_up}")
}
