//! The replication throttle of a reassignment. Like Kafka's tool, it sets a rate on every broker
//! and marks the topic's replicas.

use super::prelude::*;
use crate::fault::ADMIN_CLIENT_ID;
use chaos_cluster::Cluster;
use chaos_kafka::admin::ConfigChange;

/// The time that brokers get to apply the throttle before the reassignment.
const APPLY_TIME: Duration = Duration::from_millis(500);

fn change(suffix: &str, value: Option<String>) -> ConfigChange {
    let names = ["leader", "follower"].map(|side| format!("{side}.replication.throttled.{suffix}"));
    match value {
        Some(value) => ConfigChange {
            set: names.map(|name| (name, value.clone())).into(),
            ..ConfigChange::default()
        },
        None => ConfigChange {
            unset: names.into(),
            ..ConfigChange::default()
        },
    }
}

/// Kafka never throttles a replica that is in sync, so all of the topic's can be marked.
async fn set(
    admin: &Admin,
    cluster: &dyn Cluster,
    topic: &TopicName,
    rate: Option<u64>,
) -> Result<(), AdminError> {
    for node in cluster.nodes() {
        if let (Some(listener), Ok(NodeState::Running)) =
            (&node.client_listener, cluster.state(node.id).await)
        {
            admin
                .alter_broker_configs(
                    node.id,
                    listener,
                    &change("rate", rate.map(|rate| rate.to_string())),
                )
                .await?;
        }
    }
    admin
        .alter_topic_configs(topic, &change("replicas", rate.map(|_| "*".to_owned())))
        .await
}

/// Does the work under the throttle.
pub(super) async fn during(
    step: &Attempt,
    topic: &TopicName,
    rate: u64,
    work: impl Future<Output = Confirmed>,
) -> Confirmed {
    let Injector { admin, guards, .. } = &step.injector;
    let name = topic.clone();
    let undo = Undo::new(UndoKey::Throttle(topic.clone()), move |cluster, clock| {
        let admin = Admin::new(
            chaos_cluster::bootstrap(cluster.nodes()),
            cluster.access().clients.named(ADMIN_CLIENT_ID),
            clock.clone(),
        );
        let topic = name.clone();
        async move { Ok(set(&admin, cluster, &topic, None).await?) }.boxed()
    });
    step.request();
    guards.hold(undo);
    set(admin, step.cluster(), topic, Some(rate)).await?;
    tokio::time::sleep(APPLY_TIME).await;
    let confirmed = work.await?;
    // The brokers keep their rate until the end of the run, because another reassignment may still
    // need it.
    admin
        .alter_topic_configs(topic, &change("replicas", None))
        .await?;
    Ok(confirmed)
}
