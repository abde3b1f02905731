//! The individual requests of a trace, each with its own timeout. `round` and `tracer` choose their targets.
//!
//! Not here: who is asked (`round`, `tracer`), what an answer means.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;
use tokio::time::timeout_at;

use super::hidden;
use super::log::LogReader;
use super::roll::Roll;
use super::sighting::{ControllerLog, Heard, Scope, Served, Sighting, Unheard};
use crate::clock::{Clock, Moment};
use crate::ids::{BrokerId, HostPort, TopicName, TopicPartition};
use crate::kafka::admin::{Admin, AdminError, ClusterDescription, ClusterView, EligibleReplicas, InEpoch, QuorumView, Security};
use crate::kafka::raft::image::Image;
use crate::probe::CLIENT_ID;

/// The limit on concurrent requests. DescribeQuorum has a separate limit, because brokers may hold it back.
const QUESTIONS_MAX: usize = 32;
/// Longer than any round, so that only [`Bounds`] end a request.
const CALL_TIMEOUT: Duration = Duration::from_secs(3_600);

/// An address's responses to Metadata and DescribeCluster, and to DescribeQuorum.
pub(super) type ViewAnswer = (HostPort, Heard<ClusterView>, Heard<ClusterDescription>);
pub(super) type QuorumAnswer = (HostPort, Heard<QuorumView>);

/// Sends the requests of a trace.
#[derive(Debug)]
pub(super) struct Asker {
    admin: Admin,
    pub(super) clock: Clock,
    pub(super) scope: Scope,
    permits: Semaphore,
    quorum_permits: Semaphore,
}

/// The deadlines and timeouts of one round.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Brokers are not queried until the metadata log has been read, or until this time.
    pub(super) log_before: Moment,
    /// The timeout of one request.
    pub(super) question: Duration,
    /// The deadline for Metadata and DescribeCluster requests.
    pub(super) views: Moment,
    /// The timeout of the repeated DescribeQuorum request.
    pub(super) again: Duration,
    /// The timeout of DescribeQuorum through a broker, which holds the request while it knows no active controller.
    pub(super) forwarding: Duration,
    /// The deadline for those DescribeQuorum requests.
    pub(super) quorum: Moment,
    /// The deadline of the round.
    pub(super) whole: Moment,
}

impl Bounds {
    pub(super) fn of(began: Moment, within: Duration) -> Self {
        let percent = |share: u32| within * share / 100;
        Self {
            log_before: began + percent(10),
            question: percent(45),
            views: began + percent(75),
            again: percent(30),
            forwarding: percent(60),
            quorum: began + percent(80),
            whole: began + within,
        }
    }
}

impl Asker {
    pub(super) fn new(scope: Scope, security: &Security, clock: Clock) -> Self {
        let admin = Admin::new(Vec::new(), security.named(CLIENT_ID), clock.clone()).with_call_timeout(CALL_TIMEOUT);
        Self { admin, clock, scope, permits: Semaphore::new(QUESTIONS_MAX), quorum_permits: Semaphore::new(QUESTIONS_MAX) }
    }

    /// Sends a request that a broker handles itself. `bound` starts once a permit is free, and `until` is the overall deadline.
    async fn hear<T>(&self, bound: Duration, until: Moment, question: impl Future<Output = Result<T, AdminError>>) -> Heard<T> {
        self.hear_with(&self.permits, bound, until, question).await
    }

    async fn hear_with<T>(
        &self,
        permits: &Semaphore,
        bound: Duration,
        until: Moment,
        question: impl Future<Output = Result<T, AdminError>>,
    ) -> Heard<T> {
        let Ok(_permit) = timeout_at(self.clock.instant_of(until), permits.acquire()).await else {
            return Err(Unheard::not_asked("skipped because too many other requests were pending"));
        };
        let began = self.clock.now();
        let give_up_at = until.min(began + bound);
        match timeout_at(self.clock.instant_of(give_up_at), question).await {
            Ok(told) => told.map_err(Unheard::from),
            Err(_) => Err(Unheard::silent(give_up_at.since(began))),
        }
    }

    /// A broker's Metadata, including the topics that it is found to deny.
    async fn metadata(&self, address: &HostPort, log: Option<&Image>) -> Result<ClusterView, AdminError> {
        let topics = self.scope.topic.as_ref().map(std::slice::from_ref);
        let mut view = self.admin.metadata_of(address, topics).await?;
        let suspects = if topics.is_none() { hidden::suspects(&view, log) } else { Vec::new() };
        if !suspects.is_empty() {
            let sample = self.admin.metadata_of(address, Some(&suspects[..suspects.len().min(hidden::SAMPLE_MAX)])).await?;
            hidden::mark(&mut view, suspects, &sample);
        }
        Ok(view)
    }

    /// A broker's Metadata and, if that succeeds, its DescribeCluster.
    pub(super) async fn view(&self, address: HostPort, log: Option<&Image>, bounds: Bounds) -> ViewAnswer {
        let view = self.hear(bounds.question, bounds.views, self.metadata(&address, log)).await;
        let cluster = match &view {
            Ok(_) => self.hear(bounds.question, bounds.views, self.admin.cluster_of(&address)).await,
            Err(unheard) => Err(unheard.clone()),
        };
        (address, view, cluster)
    }

    pub(super) async fn quorum(&self, address: HostPort, bound: Duration, until: Moment) -> QuorumAnswer {
        let told = self.hear_with(&self.quorum_permits, bound, until, self.admin.quorum_of(&address)).await;
        (address, told)
    }

    /// Checks which partitions each leader serves. Leaders that did not respond to Metadata are skipped.
    pub(super) async fn served(
        &self,
        sighting: &Sighting,
        questions: BTreeMap<BrokerId, Vec<InEpoch>>,
        bounds: Bounds,
    ) -> BTreeMap<BrokerId, Heard<Served>> {
        let roll = Roll::of(sighting);
        let asking = FuturesUnordered::new();
        let mut served = BTreeMap::new();
        for (leader, partitions) in questions {
            let node = roll.node(leader);
            match node.and_then(|node| node.voice).map(|voice| (&voice.address, &voice.view)) {
                Some((address, Ok(_))) => asking.push(async move {
                    let told = self.hear(bounds.question, bounds.whole, self.admin.served_by(address, &partitions)).await;
                    (leader, told)
                }),
                Some((_, Err(unheard))) => drop(served.insert(leader, Err(unheard.clone()))),
                None => drop(served.insert(leader, Err(Unheard::not_asked("no broker reports its address")))),
            }
        }
        served.extend(asking.collect::<Vec<_>>().await);
        served
    }

    /// The current metadata log. Waits if it has not been read to its end yet.
    pub(super) async fn log(&self, reader: Option<&LogReader>, until: Moment) -> Heard<ControllerLog> {
        match reader {
            Some(reader) => reader.current(&self.clock, until).await,
            None => Err(Unheard::not_asked("--controller was not specified")),
        }
    }

    /// Queries one broker for the eligible leader replicas.
    pub(super) async fn eligible(
        &self,
        sighting: &Sighting,
        topics: &[TopicName],
        bounds: Bounds,
    ) -> Heard<BTreeMap<TopicPartition, EligibleReplicas>> {
        match trusted(sighting).filter(|_| !topics.is_empty()) {
            Some(address) => self.hear(bounds.question, bounds.whole, self.admin.eligible_of(address, topics)).await,
            None => Err(Unheard::not_asked("not needed for any partition")),
        }
    }
}

/// The address of the responding broker that most others list. An isolated broker would return stale metadata.
pub(super) fn trusted(sighting: &Sighting) -> Option<&HostPort> {
    let roll = Roll::of(sighting);
    let most_listed = roll.nodes().iter().filter(|node| node.is_heard()).max_by_key(|node| node.listed_by.len());
    most_listed.and_then(|node| node.address).or_else(|| sighting.views().next().map(|(address, _)| address))
}
