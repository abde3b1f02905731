//! Queries every layer once: all nodes concurrently, with a timeout per request and a deadline for the round.
//!
//! Responses determine which nodes are queried next. A request that times out is reported, not retried.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::ask::{Asker, Bounds};
use super::log::LogReader;
use super::roll::Roll;
use super::round::{ADDRESSES_MAX, Round};
use super::share::SharedTopics;
use super::sighting::{Scope, Sighting};
use super::survey;
use super::zookeeper::{Observation, Reader, Znodes};
use crate::clock::Clock;
use crate::ids::{BrokerId, HostPort, TopicName};
use crate::kafka::admin::{InEpoch, Security};
use crate::kafka::zookeeper::Ensemble;

/// The maximum number of partitions queried per leader.
const SERVED_MAX: usize = 10_000;
/// The maximum number of topics whose eligible leader replicas are queried.
const ELIGIBLE_TOPICS_MAX: usize = 100;

/// Observes one cluster on demand. It keeps its connections and the discovered brokers between rounds.
#[derive(Debug)]
pub struct Tracer {
    asker: Asker,
    bootstrap: Vec<HostPort>,
    controllers: Vec<HostPort>,
    /// The security settings of all listeners.
    security: Security,
    /// Addresses that earlier rounds discovered, in case the bootstrap servers have failed since.
    known: BTreeSet<HostPort>,
    topics: SharedTopics,
    /// Reads the metadata log from the first round on. `None` if no controller listener was given.
    log: Option<LogReader>,
    zookeeper: Option<Reader>,
}

impl Tracer {
    /// Creates a tracer from bootstrap brokers and optional controller listeners, which share one security configuration.
    #[must_use]
    pub fn new(bootstrap: Vec<HostPort>, controllers: Vec<HostPort>, scope: Scope, security: Security, clock: Clock) -> Self {
        let asker = Asker::new(scope, &security, clock);
        Self {
            asker,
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
    pub(crate) fn with_zookeeper(mut self, ensemble: Option<Ensemble>) -> Self {
        self.zookeeper = ensemble.map(|ensemble| Reader::start(ensemble, &self.asker.scope));
        self
    }

    /// Renews the OAuth token, if necessary, outside the time limit of a round.
    pub(crate) async fn prefetch_token(&self) {
        self.security.prefetch_token().await;
    }

    /// Runs one round, which ends in time even if nodes do not respond.
    pub async fn look(&mut self, within: Duration) -> Sighting {
        self.observe(within).await.sighting
    }

    /// Runs one round, including the znodes.
    pub(crate) async fn observe(&mut self, within: Duration) -> Observation {
        let Self { asker, bootstrap, controllers, security, known, topics, log, zookeeper } = self;
        let read_znodes = async |until| Some(zookeeper.as_ref()?.current(&asker.clock, until).await);
        let began = asker.clock.now();
        let bounds = Bounds::of(began, within);
        if log.is_none() && !controllers.is_empty() {
            *log = Some(LogReader::start(controllers.clone(), security, asker.clock.clone()));
        }
        // Read first, because a later reading could include commits made after a broker responded, which would make it look stale.
        let log_before = asker.log(log.as_ref(), bounds.log_before).await.ok().map(|log| log.image);
        let before = read_znodes(bounds.log_before).await.and_then(Result::ok);
        let log_before = log_before.or_else(|| before.as_ref().map(|metadata| Arc::new(metadata.image())));
        let mut round = Round::new(asker, log_before.as_deref(), bounds);
        round.ask_all(bootstrap.iter().chain(known.iter()).cloned());
        let told_by_controllers = join_all(controllers.iter().map(|address| asker.quorum(address.clone(), bounds.question, bounds.views)));
        let ((), told_by_controllers) = tokio::join!(round.hear_views(topics), told_by_controllers);
        topics.end_round();

        let mut sighting = round.sighting(bootstrap);
        round.ask_again_behind(&sighting);
        let (questions, partitions_left_out) = questions(&sighting);
        // ZooKeeper mode has no eligible leader replicas.
        let (worth, topics_left_out) = if zookeeper.is_some() { (Vec::new(), 0) } else { topics_worth(&sighting) };
        let (served, eligible, ()) =
            tokio::join!(asker.served(&sighting, questions, bounds), asker.eligible(&sighting, &worth, bounds), round.hear_quorums());
        // Read again last, because the first reading may be older than a broker's response.
        let log = asker.log(log.as_ref(), bounds.quorum).await;
        let znodes = zookeeper.as_ref().zip(read_znodes(bounds.quorum).await);
        let znodes = znodes.map(|(reader, after)| Znodes { ensemble: reader.ensemble.clone(), before, after });
        round.add_quorums(&mut sighting);
        let room = ADDRESSES_MAX.saturating_sub(known.len());
        known.extend(round.asked.into_iter().take(room));
        let ended = asker.clock.now();
        let sighting = Sighting {
            ended_at: asker.clock.unix_time_of(ended),
            took: ended.since(began),
            controllers: told_by_controllers,
            log,
            log_before: log_before.clone(),
            served,
            eligible,
            topics_left_out,
            partitions_left_out,
            ..sighting
        };
        Observation::new(sighting, znodes)
    }
}

/// The partitions to query on each leader, and the number skipped because of the limit.
fn questions(sighting: &Sighting) -> (BTreeMap<BrokerId, Vec<InEpoch>>, usize) {
    let mut questions = survey::led(sighting, &Roll::of(sighting));
    let mut left_out = 0;
    for partitions in questions.values_mut() {
        left_out += partitions.len().saturating_sub(SERVED_MAX);
        partitions.truncate(SERVED_MAX);
    }
    (questions, left_out)
}

/// The topics whose eligible leader replicas are needed: the requested one, or those with a notable partition. Also returns the number
/// skipped because of the limit.
fn topics_worth(sighting: &Sighting) -> (Vec<TopicName>, usize) {
    let roll = Roll::of(sighting);
    let notable = survey::partitions(sighting, &roll).filter(|surveyed| sighting.scope.topic.is_some() || surveyed.is_notable(sighting));
    let mut names: Vec<TopicName> = notable.map(|surveyed| surveyed.partition.topic).collect();
    names.dedup();
    let left_out = names.len().saturating_sub(ELIGIBLE_TOPICS_MAX);
    names.truncate(ELIGIBLE_TOPICS_MAX);
    (names, left_out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::trace::tests::world::{healthy, partition, topic, view_of};

    #[test]
    fn topics_beyond_the_bound_are_counted() {
        let mut sighting = healthy();
        let unhealthy = |index: usize| {
            let mut view = partition(0);
            view.isr.pop();
            topic(&format!("topic-{index:03}"), vec![view])
        };
        view_of(&mut sighting, 1).topics.extend((0..ELIGIBLE_TOPICS_MAX + 7).map(|index| unhealthy(index).into()));
        let (worth, left_out) = topics_worth(&sighting);
        assert_eq!((worth.len(), left_out, worth[0].to_string()), (ELIGIBLE_TOPICS_MAX, 7, "topic-000".to_owned()));
        sighting.scope.topic = Some("orders".into());
        view_of(&mut sighting, 1).topics.truncate(1);
        assert_eq!(topics_worth(&sighting), (vec!["orders".into()], 0));
    }
}
