//! Polls a cluster until a condition holds or a timeout expires.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, select_ok};
use tokio::time::{sleep_until, timeout_at};

use chaos_cluster::{Cluster, ClusterError, Node, NodeState};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_kafka::admin::{Admin, AdminError, ClusterView, QuorumView};

/// The pause after a poll is as long as the poll, up to this limit, so that polling does not load a
/// slow cluster.
const PAUSE_MAX: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) enum PollResult<T> {
    Met(T),
    NotYet(String),
    Never(String),
}

impl<T> PollResult<T> {
    /// Inspects the result of a query. A failed query yields `NotYet`.
    pub(crate) async fn after<V, L>(
        query: impl Future<Output = Result<V, impl ToString>>,
        poll: impl FnOnce(V) -> L,
    ) -> Self
    where
        L: Future<Output = Self>,
    {
        match query.await.map_err(|error| error.to_string()) {
            Ok(value) => poll(value).await,
            Err(why) => Self::NotYet(why),
        }
    }
}

impl<T> From<Result<T, String>> for PollResult<T> {
    fn from(checked: Result<T, String>) -> Self {
        checked.map_or_else(Self::NotYet, Self::Met)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Poller {
    pub(crate) cluster: Arc<dyn Cluster>,
    /// An admin client with a short timeout and no retries.
    pub(crate) probe: Arc<Admin>,
    /// The same for the listeners of dedicated controllers.
    pub(crate) controller_probe: Arc<Admin>,
    pub(crate) clock: Clock,
}

impl Poller {
    /// Polls until the condition holds, and returns the end time and value of that poll. Otherwise
    /// returns the last reason.
    pub(crate) async fn until<T, F, L>(
        &self,
        every: Duration,
        within: Duration,
        mut poll: F,
    ) -> Result<(Moment, T), String>
    where
        F: FnMut() -> L,
        L: Future<Output = PollResult<T>>,
    {
        let deadline = self.clock.now() + within;
        let mut why = "the first check did not complete".to_owned();
        loop {
            let began = self.clock.now();
            match timeout_at(self.clock.instant_of(deadline), poll()).await {
                Ok(PollResult::Met(what)) => return Ok((self.clock.now(), what)),
                Ok(PollResult::Never(reason)) => return Err(reason),
                Ok(PollResult::NotYet(reason)) => why = reason,
                Err(_) => return Err(why),
            }
            let now = self.clock.now();
            if now >= deadline {
                return Err(why);
            }
            let pause = now.since(began).clamp(every, PAUSE_MAX.max(every));
            sleep_until(self.clock.instant_of((now + pause).min(deadline))).await;
        }
    }

    /// Checks every running broker's own metadata for a topic; all must pass.
    pub(crate) async fn poll_topic(
        &self,
        topic: &TopicName,
        mut check: impl FnMut(&ClusterView) -> Result<(), String>,
    ) -> PollResult<String> {
        self.poll_metadata(Some(std::slice::from_ref(topic)), |_, view| check(view))
            .await
    }

    /// Like [`Poller::poll_topic`], for the given topics (`None`: all). `check` also receives the
    /// running brokers.
    pub(crate) async fn poll_metadata(
        &self,
        topics: Option<&[TopicName]>,
        mut check: impl FnMut(&[BrokerId], &ClusterView) -> Result<(), String>,
    ) -> PollResult<String> {
        let running = match self.running_brokers().await {
            Ok(running) if running.is_empty() => {
                return PollResult::NotYet("no broker is running".to_owned());
            }
            Ok(running) => running,
            Err(error) => return PollResult::NotYet(error.to_string()),
        };
        let ids: Vec<_> = running.iter().map(|(id, _)| *id).collect();
        let views = join_all(
            running
                .iter()
                .map(|(_, listener)| self.probe.metadata_of(listener, topics)),
        )
        .await;
        for (id, view) in ids.iter().zip(views) {
            let checked = view
                .map_err(|error| error.to_string())
                .and_then(|view| check(&ids, &view));
            if let Err(why) = checked {
                return PollResult::NotYet(format!("broker {id}: {why}"));
            }
        }
        PollResult::Met(format!(
            "seen by broker {}",
            chaos_model::describe::join(&ids)
        ))
    }

    pub(crate) async fn running_brokers(&self) -> Result<Vec<(BrokerId, &HostPort)>, ClusterError> {
        running_brokers(&*self.cluster).await
    }

    /// The metadata of all topics from the first broker that responds.
    pub(crate) async fn any_view(&self, brokers: &[(BrokerId, &HostPort)]) -> Option<ClusterView> {
        first_response(brokers.iter().map(|(_, listener)| {
            Box::pin(self.probe.metadata_of(listener, None)) as BoxFuture<'_, _>
        }))
        .await
    }

    pub(crate) async fn any_quorum(&self, brokers: &[(BrokerId, &HostPort)]) -> Option<QuorumView> {
        first_response(
            brokers
                .iter()
                .map(|(_, listener)| Box::pin(self.probe.quorum_of(listener)) as BoxFuture<'_, _>),
        )
        .await
    }
}

/// All nodes with their states according to the container engine.
pub(super) async fn states(cluster: &dyn Cluster) -> Result<Vec<(&Node, NodeState)>, ClusterError> {
    let nodes = cluster.nodes();
    let states = join_all(nodes.iter().map(|node| cluster.state(node.id))).await;
    nodes
        .iter()
        .zip(states)
        .map(|(node, state)| Ok((node, state?)))
        .collect()
}

/// The nodes that the container engine reports as running.
pub(crate) async fn running(cluster: &dyn Cluster) -> Result<Vec<&Node>, ClusterError> {
    let states = states(cluster).await?;
    Ok(states
        .into_iter()
        .filter(|(_, state)| *state == NodeState::Running)
        .map(|(node, _)| node)
        .collect())
}

pub(crate) async fn running_brokers(
    cluster: &dyn Cluster,
) -> Result<Vec<(BrokerId, &HostPort)>, ClusterError> {
    let running = running(cluster).await?;
    Ok(running
        .into_iter()
        .filter_map(|node| Some((node.id, node.client_listener.as_ref()?)))
        .collect())
}

pub(super) async fn first_response<'a, T>(
    requests: impl Iterator<Item = BoxFuture<'a, Result<T, AdminError>>>,
) -> Option<T> {
    let requests: Vec<_> = requests.collect();
    if requests.is_empty() {
        return None;
    }
    select_ok(requests).await.ok().map(|(response, _)| response)
}
