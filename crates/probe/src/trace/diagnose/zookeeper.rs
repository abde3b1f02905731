//! Findings and advice for ZooKeeper mode, where a broker is the controller and sends its changes
//! to the others.

use super::Case;
use crate::trace::diagnosis::{Cause, Finding};
use crate::trace::membership::TracedNode;
use crate::trace::text::brokers;
use crate::trace::zookeeper::{ZnodeError, Znodes};
use chaos_common::digits::capitalize;
use chaos_kafka::zookeeper::{Metadata, ReadError};

const BLOCKED: &str = "Running leaders keep serving clients, but leader elections, ISR changes \
                       and topic changes are blocked.";

const STALE_ADVICE: &str = "Retry in a second, because the controller sends a change to the \
                            brokers after writing it to ZooKeeper. If this persists, check \
                            controller.log and state-change.log on the controller, and its \
                            connectivity to each broker's inter-broker listener.";

pub(super) fn findings(case: &Case<'_>, znodes: &Znodes) -> Vec<Finding> {
    let ensemble = &znodes.ensemble;
    let found = match &znodes.after {
        Err(ZnodeError::OtherCluster(id)) => Some(Finding::new(
            Cause::TwoClusters,
            format!(
                "ZooKeeper at {ensemble} holds the cluster {id}, but the brokers belong to \
                 another."
            ),
            "Give --zookeeper the brokers' value of zookeeper.connect, including its chroot path.",
        )),
        Err(ZnodeError::Read(ReadError::NoQuorum)) => Some(Finding::new(
            Cause::NoMajority,
            format!("ZooKeeper at {ensemble} is running but has no quorum. {BLOCKED}"),
            "Start the ZooKeeper servers that are down, or restore the network between them. If \
             only some servers were given, the others may have a quorum.",
        )),
        // Any other error is no finding. The diagnosis lists it among its unknown checks.
        Err(_) => None,
        Ok(after) => controller_finding(case, znodes.before.as_deref(), after),
    };
    found.into_iter().collect()
}

fn controller_finding(
    case: &Case<'_>,
    before: Option<&Metadata>,
    after: &Metadata,
) -> Option<Finding> {
    let Some(controller) = after.controller() else {
        let sentence = format!(
            "There is no active controller: no broker has created /controller in ZooKeeper. \
             {BLOCKED}"
        );
        let next = "Check that brokers are running and can reach ZooKeeper, then check their \
                    controller.log for a failed election.";
        return Some(Finding::new(Cause::NoActiveController, sentence, next));
    };
    // Brokers cannot know of an election that took place while they were queried.
    before.filter(|before| {
        (before.controller(), before.controller_epoch) == (Some(controller), after.controller_epoch)
    })?;
    // During a migration the controller is a KRaft node, and brokers name a random broker instead.
    let names_another = |node: &TracedNode<'_>| {
        let cluster = node
            .responses
            .and_then(|responses| responses.cluster.as_ref().ok());
        after.is_registered(controller)
            && cluster.is_some_and(|cluster| cluster.controller != Some(controller))
    };
    let nodes = case.members.ids(names_another);
    let subject = capitalize(&brokers(&nodes));
    let verb = if nodes.len() == 1 { "does" } else { "do" };
    let sentence = format!("{subject} {verb} not know that broker {controller} is the controller.");
    (!nodes.is_empty()).then(|| Finding {
        nodes,
        ..Finding::new(Cause::BrokersDisagree, sentence, STALE_ADVICE)
    })
}

/// Replaces the advice that assumes KRaft.
pub(super) fn adapt(finding: &mut Finding, znodes: &Znodes) {
    let who = brokers(&finding.nodes);
    match finding.cause {
        Cause::Undetected => {
            if let Some(controller) = znodes
                .controller()
                .filter(|controller| finding.nodes.contains(controller))
            {
                finding.sentence += &format!(" Broker {controller} is also the controller.");
            }
            finding.next = format!(
                "Check the process, host and disk of {who}. If it has failed, leaders are elected \
                 when its ZooKeeper session expires (zookeeper.session.timeout.ms, default 18 s). \
                 If this lasts longer, check advertised.listeners, DNS and firewalls."
            );
        }
        Cause::BrokersBehind
        | Cause::BrokersDisagree
        | Cause::NotLeader
        | Cause::FencedEpoch
        | Cause::UnknownEpoch => {
            STALE_ADVICE.clone_into(&mut finding.next);
        }
        _ => {}
    }
}

/// What would let the next attempt read the znodes.
pub(super) fn how_to_read(znodes: &Znodes) -> Option<&'static str> {
    Some(match znodes.after.as_ref().err()? {
        ZnodeError::Read(ReadError::NoKafka | ReadError::Malformed { .. }) => {
            "Give --zookeeper the brokers' value of zookeeper.connect, including its chroot path, \
             such as HOST:2181/kafka."
        }
        ZnodeError::Read(ReadError::Denied(_)) => {
            "chaos does not authenticate to ZooKeeper, so Kafka's znodes must be world-readable."
        }
        ZnodeError::Read(_) => {
            "Check that --zookeeper names a plaintext client port of ZooKeeper 3.6 or later. If \
             ZooKeeper is down, leader elections are blocked until it returns."
        }
        ZnodeError::Incomplete | ZnodeError::OtherCluster(_) | ZnodeError::KRaft => return None,
    })
}
