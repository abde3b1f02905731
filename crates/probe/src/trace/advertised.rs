//! Which brokers clients are directed to at each address. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::observation::TraceRound;
use chaos_common::ids::{BrokerId, HostPort};

/// An address, without the differences in spelling that lead to the same socket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Endpoint(String, u16);

impl Endpoint {
    fn of(address: &HostPort) -> Self {
        let host = address.host.trim_end_matches('.').to_ascii_lowercase();
        Self(
            if host == "localhost" {
                "127.0.0.1".to_owned()
            } else {
                host
            },
            address.port,
        )
    }
}

/// The brokers that Metadata responses list, by address.
#[derive(Clone, Debug, Default)]
pub(super) struct Advertised {
    listed: BTreeMap<Endpoint, BTreeSet<BrokerId>>,
    /// Those that one response lists together. Different responses may be from before and after an
    /// address changed hands.
    shared: BTreeMap<Endpoint, BTreeSet<BrokerId>>,
}

impl Advertised {
    pub(super) fn of(observation: &TraceRound) -> Self {
        let mut this = Self::default();
        for (_, view) in observation.views() {
            let mut listed: BTreeMap<Endpoint, BTreeSet<BrokerId>> = BTreeMap::new();
            for broker in &view.brokers {
                listed
                    .entry(Endpoint::of(&broker.listener))
                    .or_default()
                    .insert(broker.id);
            }
            for (endpoint, ids) in listed {
                if ids.len() > 1 {
                    this.shared
                        .entry(endpoint.clone())
                        .or_default()
                        .extend(&ids);
                }
                this.listed.entry(endpoint).or_default().extend(ids);
            }
        }
        this
    }

    pub(super) fn listed_at(&self, address: &HostPort) -> impl Iterator<Item = BrokerId> {
        self.listed
            .get(&Endpoint::of(address))
            .into_iter()
            .flatten()
            .copied()
    }

    /// Empty unless several brokers advertise this address at the same time.
    pub(super) fn sharing(&self, address: &HostPort) -> Vec<BrokerId> {
        self.shared
            .get(&Endpoint::of(address))
            .into_iter()
            .flatten()
            .copied()
            .collect()
    }
}
