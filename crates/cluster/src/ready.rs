//! Waits until a cluster is ready: every node has caught up with the metadata log, every broker
//! lists all brokers, and every ISR is full.
//!
//! A response alone is not enough: a broker responds before it has caught up, and omits brokers
//! that it does not know yet. Each broker is therefore queried separately. [`missing`] makes the
//! decision.

use std::fmt::Write as _;
use std::time::Duration;

use futures_util::future::join_all;

use super::docker::DockerCluster;
use super::{Cluster, ClusterError, Node, NodeState, Progress, ProgressFn};
use chaos_common::clock::Clock;
use chaos_common::digits::joined;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::{Admin, ClusterView, QuorumView};
use chaos_kafka::net::security::Credentials;
use chaos_kafka::zookeeper::{self, ServerStatus};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A starting node may accept a connection and never respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A JVM that starts in seconds can need minutes on a busy machine.
pub(crate) const BOOT_TIME_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
struct ReadinessPoll {
    /// The quorum, from any broker that responded.
    quorum: Option<QuorumView>,
    /// Each broker's own view; `None`: it did not respond.
    views: Vec<(BrokerId, Option<ClusterView>)>,
}

/// Creates a user as soon as the controllers accept requests.
///
/// # Errors
/// [`ClusterError::NodeEnded`] as soon as a node exits, [`ClusterError::NotReady`] if the request
/// is rejected or the controllers do not start in time. Both include the last log lines.
pub(crate) async fn create_user(
    cluster: &DockerCluster,
    user: &Credentials,
    clock: &Clock,
) -> Result<(), ClusterError> {
    let within = BOOT_TIME_MAX;
    let controllers = cluster
        .nodes()
        .iter()
        .filter_map(|node| node.controller_listener);
    let controllers = controllers.map(HostPort::from).collect();
    let client = cluster.access().controllers.named("chaos-admin");
    let admin = Admin::new(controllers, client, clock.clone())
        .with_call_timeout(RESPONSE_TIMEOUT)
        .with_retry_timeout(within);
    let exit = async {
        loop {
            if let Err(error) = members(cluster).await {
                return error;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let enrolled = tokio::select! {
        enrolled = admin.enrol(user) => enrolled,
        error = exit => return Err(error),
    };
    let Err(error) = enrolled else {
        return Ok(());
    };
    let missing = format!("could not create user {}: {error}", user.user);
    Err(ClusterError::NotReady {
        within,
        missing,
        log: all_log_excerpts(cluster).await,
    })
}

/// Waits until the cluster is ready. `within` counts from when no broker is still starting.
///
/// # Errors
/// [`ClusterError::NodeEnded`] as soon as a node exits, [`ClusterError::NotReady`] after `within`.
/// Both include the last log lines.
pub(crate) async fn wait(
    cluster: &DockerCluster,
    clock: &Clock,
    within: Duration,
    progress: &ProgressFn,
) -> Result<(), ClusterError> {
    let admin = Admin::new(
        cluster.bootstrap(),
        cluster.access().clients.named("chaos-admin"),
        clock.clone(),
    )
    .with_call_timeout(RESPONSE_TIMEOUT)
    .with_retry_timeout(Duration::ZERO);
    let began = clock.now();
    let mut limit = within;
    let mut target = None;
    let mut reported = String::new();
    loop {
        let members = members(cluster).await?;
        let responses = poll(&admin, &members).await;
        target = target.or_else(|| end_offset(&members, responses.quorum.as_ref()));
        let servers = join_all(cluster.zookeeper().iter().map(zookeeper::status)).await;
        let missing = if servers.is_empty() {
            missing(&members, target, &responses)
        } else {
            missing_with_zookeeper(&members, &servers, &responses)
        };
        let Some(missing) = missing else {
            return Ok(());
        };
        let elapsed = clock.now().since(began);
        limit = extended(limit, within, elapsed, &responses);
        if elapsed >= limit {
            return Err(ClusterError::NotReady {
                within: Duration::from_secs(limit.as_secs()),
                missing,
                log: all_log_excerpts(cluster).await,
            });
        }
        if missing != reported {
            progress(Progress::Waiting {
                missing: missing.clone(),
            });
            reported = missing;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The nodes that are part of the cluster. It fails if one of them has exited.
async fn members(cluster: &DockerCluster) -> Result<Vec<&Node>, ClusterError> {
    let mut members = Vec::new();
    for node in cluster.nodes() {
        match cluster.state(node.id).await? {
            NodeState::Exited { code } => {
                return Err(ClusterError::NodeEnded {
                    node: node.id,
                    code,
                    log: cluster.log_excerpt(node.id).await,
                });
            }
            // Not part of the cluster yet.
            NodeState::NotStarted if node.joins_later => {}
            _ => members.push(node),
        }
    }
    Ok(members)
}

/// The time that the cluster gets to become ready, after a poll at `elapsed`. A broker that runs
/// and does not respond is still starting.
fn extended(
    limit: Duration,
    within: Duration,
    elapsed: Duration,
    responses: &ReadinessPoll,
) -> Duration {
    if unresponsive(responses).is_none() {
        return limit;
    }
    limit.max((elapsed + within).min(BOOT_TIME_MAX))
}

async fn poll(admin: &Admin, nodes: &[&Node]) -> ReadinessPoll {
    let listeners = nodes
        .iter()
        .filter_map(|node| Some((node.id, node.client_listener.as_ref()?)));
    let view_of = async |(id, listener): (BrokerId, &HostPort)| {
        (id, admin.metadata_of(listener, None).await.ok())
    };
    let (quorum, views) = tokio::join!(admin.describe_quorum(), join_all(listeners.map(view_of)));
    ReadinessPoll {
        quorum: quorum.ok(),
        views,
    }
}

/// The metadata log's end offset once all nodes are listed, which every node must reach. The caller
/// keeps the first value, because the log grows twice a second even when idle and followers always
/// lag slightly.
fn end_offset(nodes: &[&Node], quorum: Option<&QuorumView>) -> Option<i64> {
    let quorum = quorum?;
    let all_listed = nodes
        .iter()
        .all(|node| quorum.replicas().any(|replica| replica.id == node.id));
    let leader = quorum
        .voters
        .iter()
        .find(|voter| voter.id == quorum.leader)?;
    if all_listed {
        leader.log_end_offset
    } else {
        None
    }
}

/// Describes the first unmet readiness condition; `None`: the cluster is ready.
fn missing(nodes: &[&Node], target: Option<i64>, responses: &ReadinessPoll) -> Option<String> {
    if let Some(unresponsive) = unresponsive(responses) {
        return Some(unresponsive);
    }
    let Some(quorum) = &responses.quorum else {
        return Some("no active controller".into());
    };
    let Some(target) = target else {
        let unseen = nodes
            .iter()
            .map(|node| node.id)
            .filter(|id| quorum.replicas().all(|replica| replica.id != *id));
        return Some(format!(
            "node {} is not yet known to the controller",
            joined(unseen, ", ")
        ));
    };
    let behind = quorum
        .replicas()
        .filter(|replica| replica.log_end_offset.is_none_or(|offset| offset < target));
    let behind: Vec<BrokerId> = behind
        .map(|replica| replica.id)
        .filter(|id| nodes.iter().any(|node| node.id == *id))
        .collect();
    if !behind.is_empty() {
        return Some(format!(
            "node {} has not reached offset {target} of the metadata log",
            joined(&behind, ", ")
        ));
    }
    responses.views.iter().find_map(|(broker, view)| {
        view.as_ref()
            .and_then(|view| missing_in(nodes, *broker, view))
    })
}

/// The same for ZooKeeper mode, which has no metadata log: all servers must serve, and all brokers
/// must report the same controller.
fn missing_with_zookeeper(
    nodes: &[&Node],
    servers: &[Result<ServerStatus, String>],
    responses: &ReadinessPoll,
) -> Option<String> {
    let ids = nodes
        .iter()
        .filter(|node| !node.is_broker)
        .map(|node| node.id);
    let down: Vec<BrokerId> = ids
        .zip(servers)
        .filter(|(_, status)| **status != Ok(ServerStatus::Serving))
        .map(|(id, _)| id)
        .collect();
    if !down.is_empty() {
        return Some(format!(
            "ZooKeeper server {} is not serving",
            joined(&down, ", ")
        ));
    }
    let views = || {
        responses
            .views
            .iter()
            .filter_map(|(broker, view)| Some((*broker, view.as_ref()?)))
    };
    let controller = views().find_map(|(_, view)| view.controller);
    let has_controller =
        views().all(|(_, view)| view.controller.is_some() && view.controller == controller);
    (unresponsive(responses))
        .or_else(|| (!has_controller).then(|| "no active controller".to_owned()))
        .or_else(|| views().find_map(|(broker, view)| missing_in(nodes, broker, view)))
}

fn unresponsive(responses: &ReadinessPoll) -> Option<String> {
    let unresponsive: Vec<BrokerId> = responses
        .views
        .iter()
        .filter(|(_, view)| view.is_none())
        .map(|(id, _)| *id)
        .collect();
    (!unresponsive.is_empty())
        .then(|| format!("no response from broker {}", joined(&unresponsive, ", ")))
}

/// The first unmet condition in one broker's view.
fn missing_in(nodes: &[&Node], broker: BrokerId, view: &ClusterView) -> Option<String> {
    let unlisted: Vec<BrokerId> = nodes
        .iter()
        .filter(|node| node.is_broker && !view.lists(node.id))
        .map(|node| node.id)
        .collect();
    if !unlisted.is_empty() {
        return Some(format!(
            "broker {broker} does not list broker {}",
            joined(&unlisted, ", ")
        ));
    }
    view.topics.iter().find_map(|topic| {
        let partition = topic
            .partitions
            .iter()
            .find(|partition| !partition.is_full())?;
        Some(format!(
            "{}/{} is under-replicated in broker {broker}'s view",
            topic.name, partition.partition
        ))
    })
}

async fn all_log_excerpts(cluster: &DockerCluster) -> String {
    let mut text = String::new();
    for node in cluster.nodes() {
        let _ = writeln!(
            text,
            "node {}:\n{}",
            node.id,
            cluster.log_excerpt(node.id).await
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::LeaderEpoch;
    use chaos_kafka::admin::{BrokerView, PartitionView, ReplicaView, TopicView};

    fn nodes() -> Vec<Node> {
        let node = |id, is_broker| Node {
            is_broker,
            is_controller: !is_broker,
            ..crate::fixtures::node(id, None)
        };
        vec![node(1, true), node(2, true), node(3, false)]
    }

    fn quorum(offsets: &[(i32, i64)]) -> QuorumView {
        let replica = |(id, offset): &(i32, i64)| ReplicaView::sample(*id, *offset, None);
        let (voters, observers): (Vec<_>, Vec<_>) = offsets
            .iter()
            .map(replica)
            .partition(|replica| replica.id == BrokerId(3));
        QuorumView {
            leader: BrokerId(3),
            leader_epoch: LeaderEpoch(1),
            high_watermark: 1,
            voters,
            observers,
        }
    }

    fn view(brokers: &[i32], isr: &[i32]) -> ClusterView {
        let partition = PartitionView {
            leader: Some(BrokerId(1)),
            ..PartitionView::sample(0, None, &[1, 2], isr)
        };
        let topic = TopicView::orders(vec![partition]);
        let broker = |id: &i32| BrokerView {
            id: BrokerId(*id),
            listener: HostPort::new("127.0.0.1", 1),
            rack: None,
            is_fenced: false,
        };
        ClusterView {
            cluster_id: None,
            controller: None,
            brokers: brokers.iter().map(broker).collect(),
            topics: vec![topic],
        }
    }

    #[test]
    fn the_first_unmet_condition_is_named() {
        let full = || Some(view(&[1, 2], &[1, 2]));
        let all = || Some(quorum(&[(1, 9), (2, 9), (3, 9)]));
        let cases = [
            (
                "silent broker",
                Some(9),
                all(),
                full(),
                None,
                Some("no response from broker 2"),
            ),
            (
                "no quorum",
                Some(9),
                None,
                full(),
                full(),
                Some("no active controller"),
            ),
            (
                "unknown node",
                None,
                Some(quorum(&[(1, 9), (3, 9)])),
                full(),
                full(),
                Some("node 2 is not yet known to the controller"),
            ),
            (
                "behind",
                Some(9),
                Some(quorum(&[(1, 9), (2, 8), (3, 12)])),
                full(),
                full(),
                Some("node 2 has not reached offset 9 of the metadata log"),
            ),
            (
                "unlisted",
                Some(9),
                all(),
                full(),
                Some(view(&[2], &[1, 2])),
                Some("broker 2 does not list broker 1"),
            ),
            (
                "ISR not full",
                Some(9),
                all(),
                Some(view(&[1, 2], &[1])),
                full(),
                Some("orders/0 is under-replicated in broker 1's view"),
            ),
            ("ready", Some(9), all(), full(), full(), None),
        ];
        for (name, target, quorum, first, second, expected) in cases {
            let responses = ReadinessPoll {
                quorum,
                views: vec![(BrokerId(1), first), (BrokerId(2), second)],
            };
            assert_eq!(
                missing(&nodes().iter().collect::<Vec<_>>(), target, &responses).as_deref(),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn in_zookeeper_mode_the_brokers_must_agree_on_a_controller() {
        let cases = [
            (
                Ok(ServerStatus::NotServing),
                [Some(1), Some(1)],
                Some("ZooKeeper server 3 is not serving"),
            ),
            (
                Ok(ServerStatus::Serving),
                [None, None],
                Some("no active controller"),
            ),
            (
                Ok(ServerStatus::Serving),
                [Some(1), Some(2)],
                Some("no active controller"),
            ),
            (Ok(ServerStatus::Serving), [Some(2), Some(2)], None),
        ];
        for (server, controllers, expected) in cases {
            let views = controllers.map(|controller| {
                Some(ClusterView {
                    controller: controller.map(BrokerId),
                    ..view(&[1, 2], &[1, 2])
                })
            });
            let responses = ReadinessPoll {
                quorum: None,
                views: [BrokerId(1), BrokerId(2)].into_iter().zip(views).collect(),
            };
            assert_eq!(
                missing_with_zookeeper(&nodes().iter().collect::<Vec<_>>(), &[server], &responses)
                    .as_deref(),
                expected
            );
        }
    }

    #[test]
    fn the_time_of_a_broker_that_is_still_starting_does_not_count() {
        let within = Duration::from_secs(90);
        let limit_at = |seconds, view| {
            let responses = ReadinessPoll {
                quorum: None,
                views: vec![(BrokerId(1), view)],
            };
            extended(within, within, Duration::from_secs(seconds), &responses).as_secs()
        };
        assert_eq!(limit_at(80, Some(view(&[1], &[1]))), 90);
        assert_eq!(limit_at(80, None), 80 + 90);
        assert_eq!(limit_at(299, None), 300);
    }

    #[test]
    fn the_target_is_the_leaders_end_once_all_nodes_are_listed() {
        let nodes = nodes();
        let nodes: Vec<&Node> = nodes.iter().collect();
        assert_eq!(end_offset(&nodes, None), None);
        assert_eq!(end_offset(&nodes, Some(&quorum(&[(1, 4), (3, 9)]))), None);
        assert_eq!(
            end_offset(&nodes, Some(&quorum(&[(1, 4), (2, -1), (3, 9)]))),
            Some(9)
        );
    }
}
