//! The individual requests of a trace, each with its own timeout. `round` and `tracer` choose their
//! targets.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;
use tokio::time::timeout_at;

use super::hidden;
use super::log::MetadataLogReader;
use super::membership::ClusterMembers;
use super::observation::{
    ControllerLog, HighWatermarks, ProbeFailure, ProbeResult, Scope, TraceRound,
};
use crate::CLIENT_ID;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, TopicName, TopicPartition};
use chaos_kafka::admin::{
    Admin, AdminError, ClusterDescription, ClusterView, EligibleReplicas, InEpoch, QuorumView,
    Security,
};
use chaos_kafka::raft::image::Image;

/// The limit on concurrent requests. DescribeQuorum has a separate limit, because brokers may hold
/// it back.
const IN_FLIGHT_MAX: usize = 32;
/// Longer than any round, so that only [`Deadlines`] end a request.
const CALL_TIMEOUT: Duration = Duration::from_secs(3_600);

/// An address's responses to Metadata and DescribeCluster, and to DescribeQuorum.
pub(super) type ViewResponse = (
    HostPort,
    ProbeResult<ClusterView>,
    ProbeResult<ClusterDescription>,
);
pub(super) type QuorumResponse = (HostPort, ProbeResult<QuorumView>);

#[derive(Debug)]
pub(super) struct TraceClient {
    admin: Admin,
    pub(super) clock: Clock,
    pub(super) scope: Scope,
    permits: Semaphore,
    quorum_permits: Semaphore,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Deadlines {
    /// Brokers are not queried until the metadata log has been read, or until this time.
    pub(super) log_before: Moment,
    pub(super) request: Duration,
    pub(super) views: Moment,
    pub(super) retry: Duration,
    /// The timeout of DescribeQuorum through a broker, which holds the request while it knows no
    /// active controller.
    pub(super) forwarding: Duration,
    pub(super) quorum: Moment,
    /// The deadline of the round.
    pub(super) round: Moment,
}

impl Deadlines {
    pub(super) fn of(began: Moment, within: Duration) -> Self {
        let percent = |share: u32| within * share / 100;
        Self {
            log_before: began + percent(10),
            request: percent(45),
            views: began + percent(75),
            retry: percent(30),
            forwarding: percent(60),
            quorum: began + percent(80),
            round: began + within,
        }
    }
}

impl TraceClient {
    pub(super) fn new(scope: Scope, security: &Security, clock: Clock) -> Self {
        let admin = Admin::new(Vec::new(), security.named(CLIENT_ID), clock.clone())
            .with_call_timeout(CALL_TIMEOUT);
        Self {
            admin,
            clock,
            scope,
            permits: Semaphore::new(IN_FLIGHT_MAX),
            quorum_permits: Semaphore::new(IN_FLIGHT_MAX),
        }
    }

    /// Sends a request that a broker handles itself. `timeout` starts once a permit is free, and
    /// `until` is the overall deadline.
    async fn send<T>(
        &self,
        timeout: Duration,
        until: Moment,
        request: impl Future<Output = Result<T, AdminError>>,
    ) -> ProbeResult<T> {
        self.send_with(&self.permits, timeout, until, request).await
    }

    async fn send_with<T>(
        &self,
        permits: &Semaphore,
        timeout: Duration,
        until: Moment,
        request: impl Future<Output = Result<T, AdminError>>,
    ) -> ProbeResult<T> {
        let Ok(_permit) = timeout_at(self.clock.instant_of(until), permits.acquire()).await else {
            return Err(ProbeFailure::not_asked(
                "skipped because too many other requests were pending",
            ));
        };
        let began = self.clock.now();
        let deadline = until.min(began + timeout);
        match timeout_at(self.clock.instant_of(deadline), request).await {
            Ok(result) => result.map_err(ProbeFailure::from),
            Err(_) => Err(ProbeFailure::silent(deadline.since(began))),
        }
    }

    /// A broker's Metadata, including the topics that it is found to deny.
    async fn metadata(
        &self,
        address: &HostPort,
        log: Option<&Image>,
    ) -> Result<ClusterView, AdminError> {
        let topics = self.scope.topic.as_ref().map(std::slice::from_ref);
        let mut view = self.admin.metadata_of(address, topics).await?;
        let suspects = if topics.is_none() {
            hidden::suspects(&view, log)
        } else {
            Vec::new()
        };
        if !suspects.is_empty() {
            let sample = self
                .admin
                .metadata_of(
                    address,
                    Some(&suspects[..suspects.len().min(hidden::SAMPLE_MAX)]),
                )
                .await?;
            hidden::mark(&mut view, suspects, &sample);
        }
        Ok(view)
    }

    /// A broker's Metadata and, if that succeeds, its DescribeCluster.
    pub(super) async fn view(
        &self,
        address: HostPort,
        log: Option<&Image>,
        deadlines: Deadlines,
    ) -> ViewResponse {
        let view = self
            .send(
                deadlines.request,
                deadlines.views,
                self.metadata(&address, log),
            )
            .await;
        let cluster = match &view {
            Ok(_) => {
                self.send(
                    deadlines.request,
                    deadlines.views,
                    self.admin.cluster_of(&address),
                )
                .await
            }
            Err(failure) => Err(failure.clone()),
        };
        (address, view, cluster)
    }

    pub(super) async fn quorum(
        &self,
        address: HostPort,
        timeout: Duration,
        until: Moment,
    ) -> QuorumResponse {
        let result = self
            .send_with(
                &self.quorum_permits,
                timeout,
                until,
                self.admin.quorum_of(&address),
            )
            .await;
        (address, result)
    }

    /// Checks which partitions each leader serves. Leaders that did not respond to Metadata are
    /// skipped.
    pub(super) async fn served(
        &self,
        observation: &TraceRound,
        by_leader: BTreeMap<BrokerId, Vec<InEpoch>>,
        deadlines: Deadlines,
    ) -> BTreeMap<BrokerId, ProbeResult<HighWatermarks>> {
        let members = ClusterMembers::of(observation);
        let in_flight = FuturesUnordered::new();
        let mut served = BTreeMap::new();
        for (leader, partitions) in by_leader {
            let node = members.node(leader);
            match node
                .and_then(|node| node.responses)
                .map(|responses| (&responses.address, &responses.view))
            {
                Some((address, Ok(_))) => in_flight.push(async move {
                    let result = self
                        .send(
                            deadlines.request,
                            deadlines.round,
                            self.admin.served_by(address, &partitions),
                        )
                        .await;
                    (leader, result)
                }),
                Some((_, Err(failure))) => drop(served.insert(leader, Err(failure.clone()))),
                None => drop(served.insert(
                    leader,
                    Err(ProbeFailure::not_asked("no broker reports its address")),
                )),
            }
        }
        served.extend(in_flight.collect::<Vec<_>>().await);
        served
    }

    /// The current metadata log. Waits if it has not been read to its end yet.
    pub(super) async fn log(
        &self,
        reader: Option<&MetadataLogReader>,
        until: Moment,
    ) -> ProbeResult<ControllerLog> {
        match reader {
            Some(reader) => reader.current(&self.clock, until).await,
            None => Err(ProbeFailure::not_asked("--controller was not specified")),
        }
    }

    pub(super) async fn eligible(
        &self,
        observation: &TraceRound,
        topics: &[TopicName],
        deadlines: Deadlines,
    ) -> ProbeResult<BTreeMap<TopicPartition, EligibleReplicas>> {
        match most_listed_address(observation).filter(|_| !topics.is_empty()) {
            Some(address) => {
                self.send(
                    deadlines.request,
                    deadlines.round,
                    self.admin.eligible_of(address, topics),
                )
                .await
            }
            None => Err(ProbeFailure::not_asked("not needed for any partition")),
        }
    }
}

/// The address of the responding broker that most others list. An isolated broker would return
/// stale metadata.
pub(super) fn most_listed_address(observation: &TraceRound) -> Option<&HostPort> {
    let members = ClusterMembers::of(observation);
    let most_listed = members
        .nodes()
        .iter()
        .filter(|node| node.responds())
        .max_by_key(|node| node.listed_by.len());
    most_listed
        .and_then(|node| node.address)
        .or_else(|| observation.views().next().map(|(address, _)| address))
}
