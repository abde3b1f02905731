//! A round of requests in progress. It queries the bootstrap addresses, and then every broker that a response names.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::ask::{Asker, Bounds, QuorumAnswer, ViewAnswer, trusted};
use super::share::SharedTopics;
use super::sighting::{Heard, Sighting, Silence, Unheard, View, Voice};
use crate::ids::HostPort;
use crate::kafka::admin::{ClusterDescription, ClusterView, QuorumView};
use crate::kafka::raft::image::Image;

/// The maximum number of addresses queried in one round.
pub(super) const ADDRESSES_MAX: usize = 100;

pub(super) struct Round<'a> {
    asker: &'a Asker,
    /// The metadata log as it was before the round.
    log: Option<&'a Image>,
    bounds: Bounds,
    views: FuturesUnordered<BoxFuture<'a, ViewAnswer>>,
    quorums: FuturesUnordered<BoxFuture<'a, QuorumAnswer>>,
    pub(super) asked: BTreeSet<HostPort>,
    left_out: BTreeSet<HostPort>,
    heard: BTreeMap<HostPort, (Heard<View>, Heard<ClusterDescription>)>,
    told: BTreeMap<HostPort, Heard<QuorumView>>,
}

impl<'a> Round<'a> {
    pub(super) fn new(asker: &'a Asker, log: Option<&'a Image>, bounds: Bounds) -> Self {
        Self {
            asker,
            log,
            bounds,
            views: FuturesUnordered::new(),
            quorums: FuturesUnordered::new(),
            asked: BTreeSet::new(),
            left_out: BTreeSet::new(),
            heard: BTreeMap::new(),
            told: BTreeMap::new(),
        }
    }

    /// Queries the addresses that have not been queried yet.
    pub(super) fn ask_all(&mut self, addresses: impl IntoIterator<Item = HostPort>) {
        for address in addresses {
            if self.asked.contains(&address) {
                continue;
            }
            if self.asked.len() >= ADDRESSES_MAX {
                self.left_out.insert(address);
                continue;
            }
            self.asked.insert(address.clone());
            self.views.push(self.asker.view(address.clone(), self.log, self.bounds).boxed());
            self.quorums.push(self.asker.quorum(address, self.bounds.forwarding, self.bounds.quorum).boxed());
        }
    }

    /// Collects Metadata responses until none is in flight, and queries the brokers that they name.
    pub(super) async fn hear_views(&mut self, topics: &mut SharedTopics) {
        while !self.views.is_empty() {
            tokio::select! {
                Some((address, view, cluster)) = self.views.next() => {
                    self.ask_all(named(view.as_ref().ok(), cluster.as_ref().ok()));
                    self.heard.insert(address, (view.map(|view| topics.share(view)), cluster));
                }
                Some((address, told)) = self.quorums.next() => self.hear_quorum(address, told),
            }
        }
    }

    /// Repeats DescribeQuorum if a node timed out. Whether it has fetched since then distinguishes a dead node from one that only this host
    /// cannot reach.
    pub(super) fn ask_again_behind(&mut self, sighting: &Sighting) {
        let is_silent = |voice: &Voice| matches!(&voice.view, Err(unheard) if unheard.why == Silence::Silent);
        if sighting.voices.iter().any(is_silent)
            && let Some(address) = trusted(sighting)
        {
            self.quorums.push(self.asker.quorum(address.clone(), self.bounds.again, self.bounds.whole).boxed());
        }
    }

    pub(super) async fn hear_quorums(&mut self) {
        while let Some((address, told)) = self.quorums.next().await {
            self.hear_quorum(address, told);
        }
    }

    /// Keeps the later of two results, except that a failure never replaces a response.
    fn hear_quorum(&mut self, address: HostPort, told: Heard<QuorumView>) {
        if told.is_ok() || !self.told.contains_key(&address) {
            self.told.insert(address, told);
        }
    }

    /// The observation so far.
    pub(super) fn sighting(&mut self, bootstrap: &[HostPort]) -> Sighting {
        let not_yet = || Unheard::not_asked("not queried yet");
        let heard = mem::take(&mut self.heard).into_iter();
        let voices = heard.map(|(address, (view, cluster))| Voice { address, view, cluster, quorum: Err(not_yet()) });
        Sighting {
            scope: self.asker.scope.clone(),
            ended_at: Duration::ZERO,
            took: Duration::ZERO,
            bootstrap: bootstrap.to_vec(),
            voices: voices.collect(),
            controllers: Vec::new(),
            log: Err(not_yet()),
            log_before: None,
            served: BTreeMap::new(),
            eligible: Err(not_yet()),
            topics_left_out: 0,
            brokers_left_out: self.left_out.len(),
            partitions_left_out: 0,
        }
    }

    /// Adds the DescribeQuorum responses, once all have arrived.
    pub(super) fn add_quorums(&mut self, sighting: &mut Sighting) {
        for voice in &mut sighting.voices {
            if let Some(told) = self.told.remove(&voice.address) {
                voice.quorum = told;
            }
        }
    }
}

/// The addresses that a broker's responses name.
fn named(view: Option<&ClusterView>, cluster: Option<&ClusterDescription>) -> Vec<HostPort> {
    let shown = view.into_iter().flat_map(|view| &view.brokers);
    let registered = cluster.into_iter().flat_map(|cluster| &cluster.brokers);
    shown.chain(registered).map(|broker| broker.listener.clone()).collect()
}
