//! A round of requests in progress. It queries the bootstrap addresses, and then every broker that
//! a response names.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::observation::{
    AddressResponses, FailureKind, ProbeFailure, ProbeResult, TraceRound, View,
};
use super::requests::{Deadlines, QuorumResponse, TraceClient, ViewResponse, most_listed_address};
use super::shared_topics::SharedTopics;
use chaos_common::ids::HostPort;
use chaos_kafka::admin::{ClusterDescription, ClusterView, QuorumView};
use chaos_kafka::raft::image::Image;

pub(super) const ADDRESSES_MAX: usize = 100;

pub(super) struct Round<'a> {
    client: &'a TraceClient,
    /// The metadata log as it was before the round.
    log: Option<&'a Image>,
    deadlines: Deadlines,
    views: FuturesUnordered<BoxFuture<'a, ViewResponse>>,
    quorums: FuturesUnordered<BoxFuture<'a, QuorumResponse>>,
    pub(super) queried: BTreeSet<HostPort>,
    skipped: BTreeSet<HostPort>,
    view_results: BTreeMap<HostPort, (ProbeResult<View>, ProbeResult<ClusterDescription>)>,
    quorum_results: BTreeMap<HostPort, ProbeResult<QuorumView>>,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        client: &'a TraceClient,
        log: Option<&'a Image>,
        deadlines: Deadlines,
    ) -> Self {
        Self {
            client,
            log,
            deadlines,
            views: FuturesUnordered::new(),
            quorums: FuturesUnordered::new(),
            queried: BTreeSet::new(),
            skipped: BTreeSet::new(),
            view_results: BTreeMap::new(),
            quorum_results: BTreeMap::new(),
        }
    }

    pub(super) fn query_all(&mut self, addresses: impl IntoIterator<Item = HostPort>) {
        for address in addresses {
            if self.queried.contains(&address) {
                continue;
            }
            if self.queried.len() >= ADDRESSES_MAX {
                self.skipped.insert(address);
                continue;
            }
            self.queried.insert(address.clone());
            self.views.push(
                self.client
                    .view(address.clone(), self.log, self.deadlines)
                    .boxed(),
            );
            self.quorums.push(
                self.client
                    .quorum(address, self.deadlines.forwarding, self.deadlines.quorum)
                    .boxed(),
            );
        }
    }

    /// Collects Metadata responses until none is in flight, and queries the brokers that they name.
    pub(super) async fn collect_views(&mut self, topics: &mut SharedTopics) {
        while !self.views.is_empty() {
            tokio::select! {
                Some((address, view, cluster)) = self.views.next() => {
                    self.query_all(named_addresses(view.as_ref().ok(), cluster.as_ref().ok()));
                    self.view_results.insert(
                        address, (view.map(|view| topics.share(view)), cluster)
                    );
                }
                Some((address, result)) = self.quorums.next() => self.store_quorum(address, result),
            }
        }
    }

    /// Repeats DescribeQuorum if a node timed out. Whether it has fetched since then distinguishes
    /// a dead node from one that only this host cannot reach.
    pub(super) fn repeat_quorum_query(&mut self, observation: &TraceRound) {
        let is_silent = |responses: &AddressResponses| {
            matches!(
                &responses.view, Err(failure) if failure.why == FailureKind::Silent
            )
        };
        if observation.responses.iter().any(is_silent)
            && let Some(address) = most_listed_address(observation)
        {
            self.quorums.push(
                self.client
                    .quorum(address.clone(), self.deadlines.retry, self.deadlines.round)
                    .boxed(),
            );
        }
    }

    pub(super) async fn collect_quorums(&mut self) {
        while let Some((address, result)) = self.quorums.next().await {
            self.store_quorum(address, result);
        }
    }

    /// Keeps the later of two results, except that a failure never replaces a response.
    fn store_quorum(&mut self, address: HostPort, result: ProbeResult<QuorumView>) {
        if result.is_ok() || !self.quorum_results.contains_key(&address) {
            self.quorum_results.insert(address, result);
        }
    }

    pub(super) fn observation(&mut self, bootstrap: &[HostPort]) -> TraceRound {
        let not_yet = || ProbeFailure::not_asked("not queried yet");
        let view_results = mem::take(&mut self.view_results).into_iter();
        let addresses = view_results.map(|(address, (view, cluster))| AddressResponses {
            address,
            view,
            cluster,
            quorum: Err(not_yet()),
        });
        TraceRound {
            scope: self.client.scope.clone(),
            ended_at: Duration::ZERO,
            took: Duration::ZERO,
            bootstrap: bootstrap.to_vec(),
            responses: addresses.collect(),
            controllers: Vec::new(),
            log: Err(not_yet()),
            log_before: None,
            served: BTreeMap::new(),
            eligible: Err(not_yet()),
            topics_left_out: 0,
            brokers_left_out: self.skipped.len(),
            partitions_left_out: 0,
            znodes: None,
        }
    }

    /// Adds the DescribeQuorum responses, once all have arrived.
    pub(super) fn add_quorums(&mut self, observation: &mut TraceRound) {
        for responses in &mut observation.responses {
            if let Some(result) = self.quorum_results.remove(&responses.address) {
                responses.quorum = result;
            }
        }
    }
}

fn named_addresses(
    view: Option<&ClusterView>,
    cluster: Option<&ClusterDescription>,
) -> Vec<HostPort> {
    let listed = view.into_iter().flat_map(|view| &view.brokers);
    let registered = cluster.into_iter().flat_map(|cluster| &cluster.brokers);
    listed
        .chain(registered)
        .map(|broker| broker.listener.clone())
        .collect()
}
