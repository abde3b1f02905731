//! Follows a cluster's brokers as they are replaced, and notices that it has died, or that a
//! bootstrap server belongs to another one. Read-only.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::select_ok;
use parking_lot::Mutex;

use super::survey::{ClusterEndpoint, Survey};
use crate::ClusterError;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, TopicName};
use chaos_common::ordering::Tree;
use chaos_kafka::admin::{Admin, AdminError, ClusterView};

/// A cluster is lost once no broker has responded for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The time for a bootstrap server to list a topic that every advertised broker lists.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
const LISTING_POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Contact {
    admin: Admin,
    /// Those that the cluster listed last.
    brokers: Mutex<Vec<HostPort>>,
    /// The brokers at the start, and the bootstrap servers. Not empty.
    first_servers: Vec<HostPort>,
    clock: Clock,
    silent_since: Mutex<Option<Moment>>,
}

impl Contact {
    pub(super) fn new(endpoint: &ClusterEndpoint, survey: &Survey) -> Self {
        Self {
            admin: endpoint.admin(Vec::new()).in_cluster(&survey.cluster_id),
            brokers: Mutex::new(survey.listeners()),
            first_servers: [survey.listeners(), endpoint.bootstrap.clone()].concat(),
            clock: endpoint.clock.clone(),
            silent_since: Mutex::default(),
        }
    }

    /// Not empty. The advertised brokers come first: they have the run's topics even if a bootstrap
    /// server is in another cluster.
    pub(super) fn servers(&self) -> Vec<HostPort> {
        let mut servers = self.brokers.lock().clone();
        for server in &self.first_servers {
            if !servers.contains(server) {
                servers.push(server.clone());
            }
        }
        servers
    }

    /// Asks all of these servers, which are not empty, and returns the first response.
    async fn first_view(&self, servers: &[HostPort]) -> Result<ClusterView, AdminError> {
        let requests = Vec::from_iter(
            servers
                .iter()
                .map(|server| Box::pin(self.admin.own_brokers_at(server))),
        );
        Ok(select_ok(requests).await?.0)
    }

    async fn update_brokers(&self) -> Result<(), AdminError> {
        let servers = self.servers();
        // Cancelled requests close their connections, so the others are asked only if the first
        // does not respond.
        let view = match self.first_view(&servers[..1]).await {
            Ok(view) => view,
            Err(_) => self.first_view(&servers).await?,
        };
        *self.brokers.lock() = view
            .brokers
            .into_iter()
            .map(|broker| broker.listener)
            .collect();
        Ok(())
    }

    /// Returns whether a server responds. The error says that none has for too long.
    async fn poll(&self, is_silence_planned: bool) -> Result<bool, String> {
        let began = self.clock.now();
        let error = self.update_brokers().await.err();
        let mut since = self.silent_since.lock();
        *since = since
            .or(Some(began))
            .filter(|_| error.is_some() && !is_silence_planned);
        match error {
            Some(error)
                if since.is_some_and(|since| self.clock.now().since(since) >= SILENCE_MAX) =>
            {
                Err(format!(
                    "no broker has responded for {} s: {error}",
                    SILENCE_MAX.as_secs()
                ))
            }
            error => Ok(error.is_none()),
        }
    }

    pub(super) async fn until_lost(&self, is_silence_planned: impl Fn() -> bool) -> String {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Err(reason) = self.poll(is_silence_planned()).await {
                return reason;
            }
        }
    }

    /// Waits for a response, for what is left of [`SILENCE_MAX`].
    pub(super) async fn until_reached(&self) -> Result<(), String> {
        while !self.poll(false).await? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

impl ClusterEndpoint {
    /// Checks that each bootstrap server that responds lists the topic as the advertised brokers
    /// do. Cluster IDs are not unique. Without a topic, they must have one in common, unless
    /// neither has any.
    pub async fn check_lists(
        &self,
        survey: &Survey,
        topic: Option<&TopicName>,
    ) -> Result<(), ClusterError> {
        let admin = self.admin(Vec::new());
        let advertised = survey.listeners();
        let ids_in = |view: ClusterView| {
            BTreeSet::of(
                view.topics
                    .into_iter()
                    .filter(|topic| topic.error.is_none())
                    .map(|topic| (topic.name, topic.id)),
            )
        };
        let topics = topic.map(std::slice::from_ref);
        let subject = topic.map_or("the topics".to_owned(), |topic| {
            format!("the topic {topic}")
        });
        for server in self
            .bootstrap
            .iter()
            .filter(|server| !advertised.contains(server))
        {
            let broker = &advertised[0];
            let deadline = self.clock.now() + LISTING_TIMEOUT;
            let expected = admin
                .metadata_of(broker, topics)
                .await
                .map(ids_in)
                .map_err(|error| ClusterError::unusable(error.to_string()))?;
            let agrees = |found: BTreeSet<_>| found == expected || !found.is_disjoint(&expected);
            while admin
                .metadata_of(server, topics)
                .await
                .is_ok_and(|view| !agrees(ids_in(view)))
            {
                if self.clock.now() >= deadline {
                    return Err(ClusterError::unusable(format!(
                        "{server} does not list {subject} of the advertised broker {broker}, so \
                         they are in two clusters with one ID, or its metadata is stale\n  check \
                         --bootstrap, and the `advertised.listeners` of {server}"
                    )));
                }
                tokio::time::sleep(LISTING_POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::endpoint;
    use chaos_kafka::admin::fake::one_broker;

    #[tokio::test(start_paused = true)]
    async fn a_bootstrap_server_must_list_the_topic_of_the_advertised_brokers() {
        let (named_state, named) = one_broker().await;
        let (advertised_state, advertised) = one_broker().await;
        named_state
            .lock()
            .unwrap()
            .brokers
            .insert(1, advertised.host_port().port);
        advertised_state
            .lock()
            .unwrap()
            .topics
            .insert("new".into(), vec![vec![1]]);
        let endpoint = endpoint(vec![named.host_port()]);
        let survey = endpoint.survey().await.unwrap();
        let error = endpoint
            .check_lists(&survey, Some(&"new".into()))
            .await
            .unwrap_err();
        assert!(
            error.to_string().contains("two clusters with one ID") && !error.is_request_fault(),
            "{error}"
        );
        endpoint.check_lists(&survey, None).await.unwrap_err();
        named_state
            .lock()
            .unwrap()
            .topics
            .insert("new".into(), vec![vec![1]]);
        endpoint.check_lists(&survey, None).await.unwrap();
        endpoint
            .check_lists(&survey, Some(&"new".into()))
            .await
            .unwrap();
    }

    /// Runs in virtual time.
    #[tokio::test(start_paused = true)]
    async fn a_cluster_is_lost_after_a_minute_of_silence_that_the_run_has_not_caused() {
        let (_, broker) = one_broker().await;
        let endpoint = endpoint(vec![broker.host_port()]);
        let contact = Contact::new(&endpoint, &endpoint.survey().await.unwrap());
        let lost_within = async |seconds, is_planned| {
            tokio::time::timeout(
                Duration::from_secs(seconds),
                contact.until_lost(|| is_planned),
            )
            .await
        };
        assert!(lost_within(80, false).await.is_err());
        broker.freeze(true);
        assert!(lost_within(80, true).await.is_err() && lost_within(59, false).await.is_err());
        assert!(
            lost_within(20, false)
                .await
                .unwrap()
                .starts_with("no broker has responded for 60 s")
        );
        tokio::time::timeout(Duration::from_secs(10), contact.until_reached())
            .await
            .unwrap()
            .unwrap_err();
        broker.freeze(false);
        contact.until_reached().await.unwrap();
    }
}
