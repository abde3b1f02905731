//! Queries every layer once: all nodes concurrently, with a timeout per request and a deadline for
//! the round.
//!
//! Responses determine which nodes are queried next. A request that times out is reported, not
//! retried.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::comparison;
use super::log::MetadataLogReader;
use super::membership::ClusterMembers;
use super::observation::{Scope, TraceRound};
use super::requests::{Deadlines, TraceClient};
use super::round::{ADDRESSES_MAX, Round};
use super::shared_topics::SharedTopics;
use super::zookeeper::{ZnodeReader, Znodes};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_kafka::admin::{InEpoch, PartitionView, Security};
use chaos_kafka::zookeeper::Ensemble;

const SERVED_MAX: usize = 10_000;
const ELIGIBLE_TOPICS_MAX: usize = 100;

/// Observes one cluster on demand. It keeps its connections and the discovered brokers between
/// rounds.
#[derive(Debug)]
pub struct Tracer {
    client: TraceClient,
    bootstrap: Vec<HostPort>,
    controllers: Vec<HostPort>,
    security: Security,
    /// Addresses that earlier rounds discovered, in case the bootstrap servers have failed since.
    known: BTreeSet<HostPort>,
    topics: SharedTopics,
    /// Reads the metadata log from the first round on. `None` if no controller listener was given.
    log: Option<MetadataLogReader>,
    zookeeper: Option<ZnodeReader>,
}

impl Tracer {
    /// Creates a tracer from bootstrap brokers and optional controller listeners, which share one
    /// security configuration.
    pub fn new(
        bootstrap: Vec<HostPort>,
        controllers: Vec<HostPort>,
        scope: Scope,
        security: Security,
        clock: Clock,
    ) -> Self {
        let client = TraceClient::new(scope, &security, clock);
        Self {
            client,
            bootstrap,
            controllers,
            security,
            known: BTreeSet::new(),
            topics: SharedTopics::default(),
            log: None,
            zookeeper: None,
        }
    }

    /// Starts to read the controller's layers from ZooKeeper. Must be called on a Tokio runtime.
    pub fn with_zookeeper(mut self, ensemble: Option<Ensemble>) -> Self {
        self.zookeeper = ensemble.map(|ensemble| ZnodeReader::start(ensemble, &self.client.scope));
        self
    }

    /// Renews the OAuth token, if necessary, outside the time limit of a round.
    pub async fn prefetch_token(&self) {
        self.security.prefetch_token().await;
    }

    /// Runs one round, which ends in time even if nodes do not respond.
    pub async fn observe(&mut self, within: Duration) -> TraceRound {
        let Self {
            client,
            bootstrap,
            controllers,
            security,
            known,
            topics,
            log,
            zookeeper,
        } = self;
        let read_znodes =
            async |until| Some(zookeeper.as_ref()?.current(&client.clock, until).await);
        let began = client.clock.now();
        let deadlines = Deadlines::of(began, within);
        if log.is_none() && !controllers.is_empty() {
            *log = Some(MetadataLogReader::start(
                controllers.clone(),
                security,
                client.clock.clone(),
            ));
        }
        // Read first, because a later reading could include commits made after a broker responded,
        // which would make it look stale.
        let log_before = client
            .log(log.as_ref(), deadlines.log_before)
            .await
            .ok()
            .map(|log| log.image);
        let before = read_znodes(deadlines.log_before).await.and_then(Result::ok);
        let log_before =
            log_before.or_else(|| before.as_ref().map(|metadata| Arc::new(metadata.image())));
        let mut round = Round::new(client, log_before.as_deref(), deadlines);
        round.query_all(bootstrap.iter().chain(known.iter()).cloned());
        let controller_results = join_all(
            controllers
                .iter()
                .map(|address| client.quorum(address.clone(), deadlines.request, deadlines.views)),
        );
        let ((), controller_results) =
            tokio::join!(round.collect_views(topics), controller_results);
        topics.end_round();

        let mut observation = round.observation(bootstrap);
        round.repeat_quorum_query(&observation);
        let (by_leader, partitions_left_out) = partitions_to_query(&observation);
        // ZooKeeper mode has no eligible leader replicas.
        let (elr_topics, topics_left_out) = if zookeeper.is_some() {
            (Vec::new(), 0)
        } else {
            topics_needing_elr(&observation)
        };
        let (served, eligible, ()) = tokio::join!(
            client.served(&observation, by_leader, deadlines),
            client.eligible(&observation, &elr_topics, deadlines),
            round.collect_quorums()
        );
        // Read again last, because the first reading may be older than a broker's response.
        let log = client.log(log.as_ref(), deadlines.quorum).await;
        let znodes = zookeeper.as_ref().zip(read_znodes(deadlines.quorum).await);
        let znodes = znodes.map(|(reader, after)| Znodes {
            ensemble: reader.ensemble.clone(),
            before,
            after,
        });
        round.add_quorums(&mut observation);
        let room = ADDRESSES_MAX.saturating_sub(known.len());
        known.extend(round.queried.into_iter().take(room));
        let ended = client.clock.now();
        let mut observation = TraceRound {
            ended_at: client.clock.unix_time_of(ended),
            took: ended.since(began),
            controllers: controller_results,
            log,
            log_before: log_before.clone(),
            served,
            eligible,
            topics_left_out,
            partitions_left_out,
            ..observation
        };
        observation.add_znodes(znodes);
        observation
    }
}

/// The partitions to query on each leader according to the newest versions, and the number skipped
/// because of the limit.
fn partitions_to_query(observation: &TraceRound) -> (BTreeMap<BrokerId, Vec<InEpoch>>, usize) {
    let mut by_leader: BTreeMap<BrokerId, Vec<InEpoch>> = BTreeMap::new();
    let mut skipped = 0;
    for compared in comparison::partitions(observation, &ClusterMembers::of(observation)) {
        let Some(PartitionView {
            leader: Some(leader),
            leader_epoch,
            ..
        }) = compared.newest()
        else {
            continue;
        };
        match by_leader.entry(*leader).or_default() {
            led if led.len() < SERVED_MAX => led.push((compared.partition, *leader_epoch)),
            _ => skipped += 1,
        }
    }
    (by_leader, skipped)
}

/// The topics whose eligible leader replicas are needed: the requested one, or those with a notable
/// partition. Also returns the number skipped because of the limit.
fn topics_needing_elr(observation: &TraceRound) -> (Vec<TopicName>, usize) {
    let members = ClusterMembers::of(observation);
    let notable = comparison::partitions(observation, &members)
        .filter(|compared| observation.scope.topic.is_some() || compared.is_notable(observation));
    let mut names: Vec<TopicName> = notable.map(|compared| compared.partition.topic).collect();
    names.dedup();
    let skipped = names.len().saturating_sub(ELIGIBLE_TOPICS_MAX);
    names.truncate(ELIGIBLE_TOPICS_MAX);
    (names, skipped)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::fixtures::{healthy, partition, topic, view_of};

    #[test]
    fn topics_beyond_the_limit_are_counted() {
        let mut observation = healthy();
        let unhealthy = |index: usize| {
            let mut view = partition(0);
            view.isr.pop();
            topic(&format!("topic-{index:03}"), vec![view])
        };
        view_of(&mut observation, 1)
            .topics
            .extend((0..ELIGIBLE_TOPICS_MAX + 7).map(|index| unhealthy(index).into()));
        let (elr_topics, skipped) = topics_needing_elr(&observation);
        assert_eq!(
            (elr_topics.len(), skipped, elr_topics[0].to_string()),
            (ELIGIBLE_TOPICS_MAX, 7, "topic-000".to_owned())
        );
        observation.scope.topic = Some("orders".into());
        view_of(&mut observation, 1).topics.truncate(1);
        assert_eq!(topics_needing_elr(&observation), (vec!["orders".into()], 0));
    }
}
