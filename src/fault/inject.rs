//! The means by which steps change a cluster: runtime calls with a timeout, the admin client, and the freshest view of a topic.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout_at;

use super::watch::running_brokers;
use super::{Guards, Outcome};
use crate::audit::Ledger;
use crate::clock::Clock;
use crate::cluster::runtime::Deployment;
use crate::cluster::{Cluster, ClusterError};
use crate::ids::{BrokerId, HostPort, TopicId, TopicName};
use crate::kafka::admin::{Admin, AdminError, ClusterView, TopicView};
use crate::member::control::Control;

/// Timeout for the container engine, in addition to the grace period of a stop.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(60);
/// How far the metadata of a healthy broker may lag behind the controller.
const LAG_MAX: Duration = Duration::from_secs(2);
/// Pause between polls of a broker's metadata.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// Acts on one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Hands {
    pub(crate) cluster: Arc<dyn Cluster>,
    /// The same cluster. `None` for a program that uses the library with a cluster of its own.
    pub(crate) deployment: Option<Arc<dyn Deployment>>,
    pub(crate) admin: Arc<Admin>,
    pub(crate) guards: Arc<Guards>,
    pub(crate) clock: Clock,
    pub(crate) members: Control,
    /// The results reported by the run's producers.
    pub(crate) ledger: Arc<Ledger>,
    /// Ids of the topics that were deleted by recreation, by name.
    pub(crate) gone: Arc<Mutex<BTreeMap<TopicName, Vec<TopicId>>>>,
}

impl Hands {
    /// Polls until `poll` finds something. A broker's metadata may lag behind a change that was just acknowledged, so `None` is returned
    /// only after `LAG_MAX`.
    pub(crate) async fn to_do<T, F, L>(&self, mut look: F) -> Result<Option<T>, Outcome>
    where
        F: FnMut() -> L,
        L: Future<Output = Result<Option<T>, Outcome>>,
    {
        let give_up_at = self.clock.now() + LAG_MAX;
        loop {
            if let Some(found) = look().await? {
                return Ok(Some(found));
            }
            if self.clock.now() >= give_up_at {
                return Ok(None);
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Awaits a runtime call with a timeout.
    pub(crate) async fn answer<T>(&self, call: impl Future<Output = Result<T, ClusterError>>) -> Result<T, Outcome> {
        self.answer_after(Duration::ZERO, call).await
    }

    /// Awaits a runtime call with a timeout that is extended by `grace`.
    pub(crate) async fn answer_after<T>(&self, grace: Duration, call: impl Future<Output = Result<T, ClusterError>>) -> Result<T, Outcome> {
        let bound = grace + ENGINE_TIMEOUT;
        let answer = timeout_at(self.clock.instant_of(self.clock.now() + bound), call).await;
        let answer = answer.map_err(|_| Outcome::Failed(format!("the container engine did not respond within {bound:?}")))?;
        answer.map_err(|error| Outcome::Failed(error.to_string()))
    }

    /// The running brokers and their listeners.
    pub(crate) async fn running_brokers(&self) -> Result<Vec<(BrokerId, &HostPort)>, Outcome> {
        self.answer(running_brokers(&*self.cluster)).await
    }

    /// The freshest view of a topic among the running brokers, and the brokers listed in that view. A broker that lags or is cut off from
    /// the controller has stale metadata.
    pub(crate) async fn topic(&self, name: &TopicName) -> Result<(TopicView, Vec<BrokerId>), Outcome> {
        let found = self.to_do(|| async {
            let brokers = self.running_brokers().await?;
            let asked = Some(std::slice::from_ref(name));
            let views = join_all(brokers.iter().map(|(_, listener)| self.admin.metadata_of(listener, asked))).await;
            Ok(freshest(name, views.into_iter().flatten(), &self.gone(name)))
        });
        found.await?.ok_or_else(|| Outcome::Failed(format!("no responding broker reports topic {name}")))
    }

    /// Ids of topics of this name that were deleted.
    fn gone(&self, name: &TopicName) -> Vec<TopicId> {
        self.gone.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned().unwrap_or_default()
    }

    /// Remembers the id of a deleted topic. Returns all deleted ids for this name, the latest last.
    pub(crate) fn is_gone(&self, name: &TopicName, id: Option<TopicId>) -> Vec<TopicId> {
        let mut gone = self.gone.lock().unwrap_or_else(PoisonError::into_inner);
        let ids = gone.entry(name.clone()).or_default();
        ids.extend(id);
        ids.clone()
    }
}

/// A failed request fails the step.
impl From<AdminError> for Outcome {
    fn from(error: AdminError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The view with the most partitions and then the highest leader epochs, ignoring deleted topics.
fn freshest(name: &TopicName, views: impl Iterator<Item = ClusterView>, gone: &[TopicId]) -> Option<(TopicView, Vec<BrokerId>)> {
    let shown = views.filter_map(|view| {
        let brokers = view.brokers.iter().map(|broker| broker.id).collect();
        let topic = view.topics.into_iter().find(|topic| topic.name == *name && topic.error.is_none())?;
        topic.id.is_none_or(|id| !gone.contains(&id)).then_some((topic, brokers))
    });
    let epochs =
        |topic: &TopicView| topic.partitions.iter().filter_map(|view| view.leader_epoch).map(|epoch| i64::from(epoch.0)).sum::<i64>();
    shown.max_by_key(|(topic, brokers): &(_, Vec<BrokerId>)| (topic.partitions.len(), epochs(topic), brokers.len()))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::kafka::admin::{self, PartitionView};

    pub(crate) fn ids(of: &[i32]) -> Vec<BrokerId> {
        of.iter().copied().map(BrokerId).collect()
    }

    pub(crate) fn partition(index: i32, replicas: &[i32], leader: Option<i32>, epoch: i32) -> PartitionView {
        PartitionView { leader: leader.map(BrokerId), ..PartitionView::sample(index, (epoch >= 0).then_some(epoch), replicas, &[]) }
    }

    #[test]
    fn of_several_views_the_freshest_counts_and_none_of_a_topic_that_is_gone() {
        let view = |broker: i32, id: u128, epochs: &[i32]| {
            let partitions = epochs.iter().enumerate().map(|(index, epoch)| partition(index as i32, &[1, 2], Some(1), *epoch));
            let topic = TopicView { id: Some(TopicId(uuid::Uuid::from_u128(id))), ..TopicView::orders(partitions.collect()) };
            let listener = crate::ids::HostPort::new("localhost", 9092);
            let brokers = vec![admin::BrokerView { id: BrokerId(broker), listener, rack: None, is_fenced: false }];
            ClusterView { topics: vec![topic], brokers, ..ClusterView::default() }
        };
        let gone = [TopicId(uuid::Uuid::from_u128(1))];
        let told_by = |views: Vec<ClusterView>| freshest(&"orders".into(), views.into_iter(), &gone).map(|(_, brokers)| brokers[0].0);
        assert_eq!(told_by(vec![view(1, 2, &[4, 4]), view(2, 2, &[4, 5]), view(3, 2, &[4, 4])]), Some(2), "an election");
        assert_eq!(told_by(vec![view(1, 2, &[4, 5]), view(2, 2, &[4, 5, 0])]), Some(2), "a partition more");
        assert_eq!(told_by(vec![view(1, 1, &[9, 9]), view(2, 2, &[0, 0])]), Some(2), "made anew");
        assert_eq!(told_by(vec![view(1, 1, &[9, 9])]), None);
        let mut joined = view(4, 2, &[4, 4]);
        joined.brokers.extend(view(1, 2, &[]).brokers);
        assert_eq!(told_by(vec![joined, view(1, 2, &[4, 4])]), Some(4), "a broker that has joined");
    }
}
