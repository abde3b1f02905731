//! The means by which steps change a cluster: runtime calls with a timeout, the admin client, and
//! the freshest view of a topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::timeout_at;

use super::poll::running_brokers;
use super::{Guards, Outcome};
use chaos_audit::Ledger;
use chaos_cluster::runtime::Deployment;
use chaos_cluster::{Cluster, ClusterError};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort, TopicId, TopicName};
use chaos_kafka::admin::{Admin, AdminError, ClusterView, TopicView};
use chaos_member::control::Control;

/// Timeout for the container engine, in addition to the grace period of a stop.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(60);
/// How far the metadata of a healthy broker may lag behind the controller.
const LAG_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Acts on one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Injector {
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
    pub(crate) deleted_ids: Arc<Mutex<BTreeMap<TopicName, Vec<TopicId>>>>,
    pub(crate) hung_apps: Arc<HungApps>,
}

/// The applications for which a wait has given up, and that have not been seen to recover since.
#[derive(Debug, Default)]
pub(crate) struct HungApps(Mutex<BTreeSet<String>>);

impl HungApps {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock()
    }

    pub(crate) fn add(&self, apps: impl Iterator<Item = String>) {
        self.lock().extend(apps);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    /// Forgets those that have recovered, and removes the others from `apps`.
    pub(crate) fn remove_from(&self, apps: &mut Vec<String>, is_stalled: impl Fn(&String) -> bool) {
        let mut hung = self.lock();
        hung.retain(is_stalled);
        apps.retain(|app| !hung.contains(app));
    }
}

impl Injector {
    /// Polls until `poll` finds something. A broker's metadata may lag behind a change that was
    /// just acknowledged, so `None` is returned only after `LAG_MAX`.
    pub(crate) async fn poll_until_some<T, F, L>(&self, mut poll: F) -> Result<Option<T>, Outcome>
    where
        F: FnMut() -> L,
        L: Future<Output = Result<Option<T>, Outcome>>,
    {
        let deadline = self.clock.now() + LAG_MAX;
        loop {
            if let Some(found) = poll().await? {
                return Ok(Some(found));
            }
            if self.clock.now() >= deadline {
                return Ok(None);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn call_runtime<T>(
        &self,
        call: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<T, Outcome> {
        self.call_with_grace(Duration::ZERO, call).await
    }

    /// Awaits a runtime call with a timeout that is extended by `grace`.
    pub(crate) async fn call_with_grace<T>(
        &self,
        grace: Duration,
        call: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<T, Outcome> {
        let limit = grace + ENGINE_TIMEOUT;
        let response = timeout_at(self.clock.instant_of(self.clock.now() + limit), call).await;
        let response = response.map_err(|_| {
            Outcome::Failed(format!(
                "the container engine did not respond within {limit:?}"
            ))
        })?;
        response.map_err(|error| Outcome::Failed(error.to_string()))
    }

    pub(crate) async fn running_brokers(&self) -> Result<Vec<(BrokerId, &HostPort)>, Outcome> {
        self.call_runtime(running_brokers(&*self.cluster)).await
    }

    /// The freshest view of a topic among the running brokers, and the brokers listed in that view.
    /// A broker that lags or is cut off from the controller has stale metadata.
    pub(crate) async fn topic(
        &self,
        name: &TopicName,
    ) -> Result<(TopicView, Vec<BrokerId>), Outcome> {
        let found = self.poll_until_some(|| async {
            let brokers = self.running_brokers().await?;
            let requested = Some(std::slice::from_ref(name));
            let views = join_all(
                brokers
                    .iter()
                    .map(|(_, listener)| self.admin.metadata_of(listener, requested)),
            )
            .await;
            Ok(freshest(
                name,
                views.into_iter().flatten(),
                &self.deleted_ids(name),
            ))
        });
        found
            .await?
            .ok_or_else(|| Outcome::Failed(format!("no responding broker reports topic {name}")))
    }

    fn deleted_ids(&self, name: &TopicName) -> Vec<TopicId> {
        self.deleted_ids
            .lock()
            .get(name)
            .cloned()
            .unwrap_or_default()
    }

    /// Remembers the id of a deleted topic. Returns all deleted ids for this name, the latest last.
    pub(crate) fn record_deleted(&self, name: &TopicName, id: Option<TopicId>) -> Vec<TopicId> {
        let mut deleted_ids = self.deleted_ids.lock();
        let ids = deleted_ids.entry(name.clone()).or_default();
        ids.extend(id);
        ids.clone()
    }
}

impl From<AdminError> for Outcome {
    fn from(error: AdminError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The view with the most partitions and then the highest leader epochs, ignoring deleted topics.
fn freshest(
    name: &TopicName,
    views: impl Iterator<Item = ClusterView>,
    deleted_ids: &[TopicId],
) -> Option<(TopicView, Vec<BrokerId>)> {
    let shown = views.filter_map(|view| {
        let brokers = view.brokers.iter().map(|broker| broker.id).collect();
        let topic = view
            .topics
            .into_iter()
            .find(|topic| topic.name == *name && topic.error.is_none())?;
        topic
            .id
            .is_none_or(|id| !deleted_ids.contains(&id))
            .then_some((topic, brokers))
    });
    let epochs = |topic: &TopicView| {
        topic
            .partitions
            .iter()
            .filter_map(|view| view.leader_epoch)
            .map(|epoch| i64::from(epoch.0))
            .sum::<i64>()
    };
    shown.max_by_key(|(topic, brokers): &(_, Vec<BrokerId>)| {
        (topic.partitions.len(), epochs(topic), brokers.len())
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use chaos_kafka::admin::{self, PartitionView};

    pub(crate) fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    pub(crate) fn partition(
        index: i32,
        replicas: &[i32],
        leader: Option<i32>,
        epoch: i32,
    ) -> PartitionView {
        PartitionView {
            leader: leader.map(BrokerId),
            ..PartitionView::sample(index, (epoch >= 0).then_some(epoch), replicas, &[])
        }
    }

    #[test]
    fn a_hung_application_is_waited_for_again_once_it_has_recovered() {
        let hung = HungApps::default();
        let waited_for = |is_stalled: bool| {
            let mut apps = vec!["billing".to_owned(), "shipping".to_owned()];
            hung.remove_from(&mut apps, |_| is_stalled);
            apps
        };
        hung.add(["billing".to_owned()].into_iter());
        assert_eq!(waited_for(true), ["shipping"]);
        assert_eq!(waited_for(false), ["billing", "shipping"]);
        assert_eq!(waited_for(true), ["billing", "shipping"]);
    }

    #[test]
    fn the_freshest_view_wins_and_deleted_topics_are_ignored() {
        let view = |broker: i32, id: u128, epochs: &[i32]| {
            let partitions = epochs
                .iter()
                .enumerate()
                .map(|(index, epoch)| partition(index as i32, &[1, 2], Some(1), *epoch));
            let topic = TopicView {
                id: Some(TopicId(uuid::Uuid::from_u128(id))),
                ..TopicView::orders(partitions.collect())
            };
            let listener = chaos_common::ids::HostPort::new("localhost", 9092);
            let brokers = vec![admin::BrokerView {
                id: BrokerId(broker),
                listener,
                rack: None,
                is_fenced: false,
            }];
            ClusterView {
                topics: vec![topic],
                brokers,
                ..ClusterView::default()
            }
        };
        let deleted_ids = [TopicId(uuid::Uuid::from_u128(1))];
        let chosen_broker = |views: Vec<ClusterView>| {
            freshest(&"orders".into(), views.into_iter(), &deleted_ids)
                .map(|(_, brokers)| brokers[0].0)
        };
        assert_eq!(
            chosen_broker(vec![
                view(1, 2, &[4, 4]),
                view(2, 2, &[4, 5]),
                view(3, 2, &[4, 4])
            ]),
            Some(2),
            "an election"
        );
        assert_eq!(
            chosen_broker(vec![view(1, 2, &[4, 5]), view(2, 2, &[4, 5, 0])]),
            Some(2),
            "a partition more"
        );
        assert_eq!(
            chosen_broker(vec![view(1, 1, &[9, 9]), view(2, 2, &[0, 0])]),
            Some(2),
            "a recreated topic"
        );
        assert_eq!(chosen_broker(vec![view(1, 1, &[9, 9])]), None);
        let mut joined = view(4, 2, &[4, 4]);
        joined.brokers.extend(view(1, 2, &[]).brokers);
        assert_eq!(
            chosen_broker(vec![joined, view(1, 2, &[4, 4])]),
            Some(4),
            "a broker that has joined"
        );
    }
}
