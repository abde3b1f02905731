//! Discovers an existing cluster's nodes and settings, and checks that this client can use it.
//! Read-only.
//!
//! Every check has a short timeout, so that a wrong address, credential or ACL is reported within
//! seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use super::lease::Lease;
use crate::{ClusterError, Node};
use chaos_common::clock::Clock;
use chaos_common::digits::listed;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{
    Admin, AdminError, BrokerView, ClusterView, ConfigResource, RpcError, Security, ValidatedTopics,
};
use chaos_kafka::wire::versions::BrokerVersions;
use chaos_model::ClusterConfig;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

/// The metadata of all topics can have many megabytes.
pub(super) const ALL_TOPICS_TIMEOUT: Duration = Duration::from_secs(30);

/// A bootstrap server that is down must not hold up a command.
const OTHER_SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The broker properties that the plan's checks and the diagnosis use.
const BROKER_PROPERTIES: [&str; 6] = [
    "min.insync.replicas",
    "replica.lag.time.max.ms",
    "replica.fetch.backoff.ms",
    "group.min.session.timeout.ms",
    "group.max.session.timeout.ms",
    "transaction.max.timeout.ms",
];
/// Read only from a voter, because a broker-only node's values do not apply to the controllers.
const CONTROLLER_PROPERTIES: [&str; 3] = [
    "broker.session.timeout.ms",
    "broker.heartbeat.interval.ms",
    "controller.quorum.fetch.timeout.ms",
];

/// The first is set only in ZooKeeper mode.
const ZOOKEEPER_PROPERTIES: [&str; 2] = ["zookeeper.connect", "zookeeper.session.timeout.ms"];

#[derive(Clone, Debug)]
pub struct ClusterEndpoint {
    pub bootstrap: Vec<HostPort>,
    pub controllers: Vec<HostPort>,
    pub security: Security,
    pub clock: Clock,
}

#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub cluster_id: String,
    /// Those that the cluster lists as live. All of them have responded.
    pub brokers: Vec<BrokerView>,
    /// The other brokers that have a replica.
    pub missing: Vec<BrokerId>,
    /// The other brokers that are registered. A broker that was shut down for good stays so until
    /// it is unregistered.
    pub retired: Vec<BrokerId>,
    /// The runs that claim the lease on changing the brokers.
    pub leases: Vec<Lease>,
    /// Whether the cluster reports the registrations of fenced brokers, as it does from Kafka 4.0.
    pub lists_fenced: bool,
    /// Empty under ZooKeeper, or without the Describe ACL on the cluster.
    pub voters: Vec<BrokerId>,
    /// Empty without the DescribeConfigs ACL on the cluster.
    pub config: ClusterConfig,
    pub versions: BTreeMap<BrokerId, BrokerVersions>,
    /// The time that the slowest broker took to accept and authenticate a connection.
    pub connect_time: Duration,
    /// Only the checks before a run that creates topics find this out.
    pub is_deletion_disabled: bool,
    /// The topics that the controller has since said it would create.
    pub validated: ValidatedTopics,
}

impl ClusterEndpoint {
    /// A client that tries each request once.
    pub fn admin(&self, brokers: Vec<HostPort>) -> Admin {
        let admin = Admin::new(
            brokers,
            self.security.named("chaos-admin"),
            self.clock.clone(),
        );
        admin
            .with_call_timeout(RESPONSE_TIMEOUT)
            .with_retry_timeout(Duration::ZERO)
    }

    /// Adds bootstrap servers, in case the user's are down.
    pub(super) fn with_brokers(&self, brokers: &[HostPort]) -> Self {
        let others = brokers
            .iter()
            .filter(|broker| !self.bootstrap.contains(broker));
        Self {
            bootstrap: self.bootstrap.iter().chain(others).cloned().collect(),
            ..self.clone()
        }
    }

    /// The first bootstrap server that responds, and its metadata without topics.
    pub(super) async fn first_response(&self) -> Result<(&HostPort, ClusterView), ClusterError> {
        self.security.prefetch_token().await;
        let admin = &self.admin(Vec::new());
        let request = |server| async move {
            admin
                .metadata_of(server, Some(&[]))
                .await
                .map(|view| (server, view))
        };
        let mut requests = self
            .bootstrap
            .iter()
            .map(request)
            .collect::<FuturesUnordered<_>>();
        let mut errors = Vec::new();
        while let Some(response) = requests.next().await {
            match response {
                Ok(found) => return Ok(found),
                Err(error) => errors.push(error),
            }
        }
        if errors
            .iter()
            .any(|error| matches!(error, AdminError::Rpc(RpcError::Unsendable { .. })))
        {
            return Err(failures(
                "the cluster is too old",
                &errors,
                "Metadata version 4 is needed, as in Kafka 0.11 and later",
            ));
        }
        let is_insecure = |error: &AdminError| {
            !matches!(
                error,
                AdminError::Rpc(RpcError::Connect { .. } | RpcError::TimedOut { .. })
            )
        };
        let hint = if errors.iter().any(is_insecure) {
            format!(
                "check the TLS and SASL settings in --command-config, and the broker's connection \
                 limits; the protocol in use is {}",
                self.security.protocol()
            )
        } else {
            "check the address in --bootstrap, and that the broker is running".to_owned()
        };
        Err(failures("no bootstrap server can be used", &errors, &hint))
    }

    /// Checks that every advertised broker and bootstrap server that responds is in the cluster of
    /// `server`.
    pub(super) async fn check_one_cluster(
        &self,
        server: &HostPort,
        cluster_id: &str,
        brokers: &[BrokerView],
    ) -> Result<(), ClusterError> {
        let advertised = brokers.iter().map(|broker| {
            let hint = format!(
                "{server} advertises it for broker {}; check that broker's `advertised.listeners`",
                broker.id
            );
            (&broker.listener, RESPONSE_TIMEOUT, hint)
        });
        let others = self.bootstrap.iter().filter(|other| {
            *other != server && brokers.iter().all(|broker| broker.listener != **other)
        });
        let others = others.map(|other| {
            (
                other,
                OTHER_SERVER_TIMEOUT,
                "give --bootstrap the brokers of one cluster".to_owned(),
            )
        });
        let check = async |(address, timeout, hint): (&HostPort, Duration, String)| {
            let view = self
                .admin(Vec::new())
                .with_call_timeout(timeout)
                .metadata_of(address, Some(&[]))
                .await;
            let other = view
                .ok()
                .map(|view| view.cluster_id.unwrap_or_default())
                .filter(|id| id != cluster_id)?;
            let other = other.escape_debug();
            let expected_id = cluster_id.escape_debug();
            Some(ClusterError::unusable(format!(
                "{address} is in the cluster {other}, but {server} is in {expected_id}\n  {hint}"
            )))
        };
        let checks = Vec::from_iter(advertised.chain(others).map(check));
        join_all(checks)
            .await
            .into_iter()
            .flatten()
            .next()
            .map_or(Ok(()), Err)
    }

    /// # Errors
    /// A bootstrap server, an advertised listener or every controller is unreachable, or rejects
    /// this client.
    pub async fn survey(&self) -> Result<Survey, ClusterError> {
        let (server, view) = self.first_response().await?;
        let admin = self.admin(Vec::new());
        let cluster_id = view
            .cluster_id
            .ok_or_else(|| ClusterError::unusable(format!("{server} reports no cluster ID")))?;
        let began = self.clock.now();
        let ((listeners, connect_time), controllers, (voters, config)) = tokio::join!(
            join_all(
                view.brokers
                    .iter()
                    .map(|broker| admin.api_versions(&broker.listener))
            )
            .map(|all| (all, self.clock.now().since(began))),
            join_all(
                self.controllers
                    .iter()
                    .map(|controller| admin.quorum_of(controller))
            ),
            settings(&admin, server, &view.brokers),
        );
        let versions = view
            .brokers
            .iter()
            .zip(&listeners)
            .filter_map(|(broker, found)| Some((broker.id, found.as_ref().ok()?.clone())));
        let versions = versions.collect_tree();
        let unreachable: Vec<AdminError> = listeners.into_iter().filter_map(Result::err).collect();
        if !unreachable.is_empty() || view.brokers.is_empty() {
            let lease = admin
                .metadata_of(server, None)
                .await
                .ok()
                .and_then(|view| Lease::all_in(&view).pop());
            let hint = lease.map_or(
                "check the brokers' `advertised.listeners`, and that all brokers are running"
                    .to_owned(),
                |lease| lease.hint(),
            );
            return Err(failures(
                &format!("{server} advertises brokers that cannot be used from here"),
                &unreachable,
                &hint,
            ));
        }
        // Only the active controller describes the quorum, and the metadata log is read from it.
        if !controllers.is_empty() && controllers.iter().all(Result::is_err) {
            let errors: Vec<AdminError> = controllers.into_iter().filter_map(Result::err).collect();
            let hint = "list every controller listener in --controller, or omit it; they must \
                        accept the settings of --command-config";
            return Err(failures(
                "the active controller cannot be used",
                &errors,
                hint,
            ));
        }
        self.check_one_cluster(server, &cluster_id, &view.brokers)
            .await?;
        let mut survey = Survey {
            cluster_id,
            brokers: view.brokers,
            voters,
            config,
            versions,
            connect_time,
            ..Survey::default()
        };
        let found = self.find_absent_brokers(&mut survey).await;
        found.map_err(|error| {
            failures(
                "cannot find out which brokers the cluster should have",
                &[error],
                "check that broker",
            )
        })?;
        Ok(survey)
    }

    /// Adds what the registrations and the list of all topics show.
    async fn find_absent_brokers(&self, survey: &mut Survey) -> Result<(), AdminError> {
        let admin = self.admin(Vec::new()).with_call_timeout(ALL_TOPICS_TIMEOUT);
        let broker = &survey.brokers[0].listener;
        let (registered, lists_fenced) = match admin.cluster_of(broker).await {
            Ok(cluster) => (cluster.brokers, cluster.includes_fenced),
            Err(error) if error.is_authorization() => (Vec::new(), false),
            Err(AdminError::Rpc(RpcError::Unsupported { .. })) => (Vec::new(), false),
            Err(error) => return Err(error),
        };
        let view = admin.metadata_of(broker, None).await?;
        let replicas = view
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .flat_map(|partition| partition.replicas.iter().copied());
        let (replicas, live): (BTreeSet<_>, _) = (replicas.collect_tree(), survey.broker_ids());
        survey.missing = replicas
            .iter()
            .copied()
            .filter(|id| id.0 >= 0 && !live.contains(id))
            .collect();
        survey.retired = registered
            .iter()
            .map(|broker| broker.id)
            .filter(|id| !live.contains(id) && !replicas.contains(id))
            .collect();
        survey.lists_fenced = lists_fenced;
        survey.leases = Lease::all_in(&view);
        Ok(())
    }
}

fn failures(what: &str, errors: &[AdminError], hint: &str) -> ClusterError {
    let lines: String = errors.iter().map(|error| format!("\n  {error}")).collect();
    ClusterError::unusable(format!("{what}:{lines}\n  {hint}"))
}

/// The quorum's voters and the broker properties, as far as the cluster reports them to this
/// client.
async fn settings(
    admin: &Admin,
    server: &HostPort,
    brokers: &[BrokerView],
) -> (Vec<BrokerId>, ClusterConfig) {
    let voters: Vec<BrokerId> = admin
        .quorum_of(server)
        .await
        .iter()
        .flat_map(|quorum| &quorum.voters)
        .map(|voter| voter.id)
        .collect();
    let voter = brokers.iter().find(|broker| voters.contains(&broker.id));
    let Some(broker) = voter.or(brokers.first()) else {
        return (voters, ClusterConfig::default());
    };
    let names = [
        &BROKER_PROPERTIES[..],
        if voter.is_some() {
            &CONTROLLER_PROPERTIES
        } else {
            &ZOOKEEPER_PROPERTIES
        },
    ]
    .concat();
    let reported = admin
        .configs_of(
            &broker.listener,
            &ConfigResource::Broker(broker.id),
            Some(&names),
        )
        .await
        .unwrap_or_default();
    let mut config: BTreeMap<_, _> = reported
        .into_iter()
        .filter_map(|(name, property)| Some((name, property.value?)))
        .collect_tree();
    let [connect, session_timeout] = ZOOKEEPER_PROPERTIES;
    let uses_zookeeper = config
        .remove(connect)
        .is_some_and(|servers| !servers.is_empty())
        && voters.is_empty();
    if !uses_zookeeper {
        config.remove(session_timeout);
    }
    (
        voters,
        ClusterConfig {
            uses_zookeeper,
            config,
            ..ClusterConfig::default()
        },
    )
}

/// Such as `broker 2 is down or fenced`.
fn describe_missing(brokers: &[BrokerId]) -> String {
    let (noun, verb) = if brokers.len() == 1 {
        ("broker", "is")
    } else {
        ("brokers", "are")
    };
    format!("{noun} {} {verb} down or fenced", listed(brokers))
}

impl Survey {
    /// The error for something that cannot be done without these brokers.
    pub fn refused_without(&self, brokers: &[BrokerId], consequence: &str) -> ClusterError {
        let hint = self.leases.first().map_or(
            "repair the cluster first; `chaos trace` shows what is wrong with it".to_owned(),
            Lease::hint,
        );
        ClusterError::unusable(format!(
            "{}, so {consequence}\n  {hint}",
            describe_missing(brokers)
        ))
    }

    /// Fails with this consequence if a broker with replicas is missing.
    pub fn require_all_brokers(&self, consequence: &str) -> Result<(), ClusterError> {
        if self.missing.is_empty() {
            Ok(())
        } else {
            Err(self.refused_without(&self.missing, consequence))
        }
    }

    /// The controller can still place replicas on these.
    pub fn absent_brokers(&self) -> Vec<BrokerId> {
        [&self.missing[..], &self.retired].concat()
    }

    pub fn has_absent_brokers(&self) -> bool {
        !self.missing.is_empty() || !self.retired.is_empty()
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let missing = (!self.missing.is_empty()).then(|| {
            format!(
                "{}; the run uses only the other brokers",
                describe_missing(&self.missing)
            )
        });
        let retired = self.retired.iter().map(|id| {
            format!(
                "broker {id} is registered, but is not running and has no replica, so the run \
                 uses only the other brokers; if it is gone for good, run: kafka-cluster.sh \
                 unregister --bootstrap-server {} --id {id}",
                self.brokers[0].listener
            )
        });
        missing.into_iter().chain(retired).collect()
    }

    pub fn broker_ids(&self) -> Vec<BrokerId> {
        self.brokers.iter().map(|broker| broker.id).collect()
    }

    pub fn listeners(&self) -> Vec<HostPort> {
        self.brokers
            .iter()
            .map(|broker| broker.listener.clone())
            .collect()
    }

    pub(super) fn nodes(&self) -> Vec<Node> {
        let listener = |id| {
            self.brokers
                .iter()
                .find(|broker| broker.id == id)
                .map(|broker| broker.listener.clone())
        };
        let ids: BTreeSet<BrokerId> = self
            .broker_ids()
            .into_iter()
            .chain(self.voters.iter().copied())
            .collect_tree();
        ids.into_iter()
            .map(|id| Node::of(id, listener(id), self.voters.contains(&id)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::endpoint;
    use chaos_kafka::admin::fake::{FakeBroker, one_broker, shared};

    #[tokio::test(start_paused = true)]
    async fn a_broker_or_bootstrap_server_of_another_cluster_is_refused() {
        let (state, broker) = one_broker().await;
        let (other_state, other) = one_broker().await;
        other_state.lock().unwrap().cluster_id = Some("other");
        let survey = async |bootstrap| endpoint(bootstrap).survey().await;
        survey(vec![broker.host_port()]).await.unwrap();
        let mixed = survey(vec![broker.host_port(), other.host_port()])
            .await
            .unwrap_err();
        assert!(
            mixed
                .to_string()
                .ends_with("give --bootstrap the brokers of one cluster"),
            "{mixed}"
        );

        state
            .lock()
            .unwrap()
            .brokers
            .insert(1, other.host_port().port);
        let error = survey(vec![broker.host_port()]).await.unwrap_err();
        let expected = format!(
            "{} is in the cluster other, but {} is in fake",
            other.host_port(),
            broker.host_port()
        );
        assert!(
            error.to_string().starts_with(&expected) && !error.is_request_fault(),
            "{error}"
        );
    }

    /// Runs in virtual time.
    #[tokio::test(start_paused = true)]
    async fn a_silent_bootstrap_server_is_named_within_ten_seconds_and_delays_no_other() {
        let state = shared(2);
        let silent = FakeBroker::start(1, 0, &state).await;
        let live = FakeBroker::start(2, 0, &state).await;
        let clock = Clock::real();
        silent.freeze(true);
        let began = clock.now();
        assert_eq!(
            *endpoint(vec![silent.host_port(), live.host_port()])
                .first_response()
                .await
                .unwrap()
                .0,
            live.host_port()
        );
        let error = endpoint(vec![silent.host_port()])
            .survey()
            .await
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(&format!("{} did not respond", silent.host_port()))
                && error.contains("--bootstrap"),
            "{error}"
        );
        assert!(clock.now().since(began) < Duration::from_secs(10));
    }
}
