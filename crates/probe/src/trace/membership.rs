//! Merges all responses into the state of each node: its address, which brokers list it, whether it
//! is fenced, and how far it has fetched the metadata log. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use serde::Serialize;

use super::advertised::Advertised;
use super::observation::{AddressResponses, FailureKind, TraceRound};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{BrokerView, ErrorCode, QuorumView, ReplicaView};
use chaos_kafka::raft::image::Broker;

/// A node has stopped if it has not fetched the metadata log for this long. A healthy node fetches
/// at least every 500 ms.
pub(super) const FETCH_AGE_MS_MAX: i64 = 3_000;
/// A node that has fetched within this time was alive a moment ago.
pub(super) const FETCH_AGE_MS_ALIVE: i64 = 1_500;
/// A node is lagging if it fetches but has not caught up for this long.
pub(super) const CAUGHT_UP_AGE_MS_MAX: i64 = 10_000;

/// The source of a response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, derive_more::Display)]
#[serde(untagged)]
pub enum Responder {
    /// A broker at its own listener.
    Node(BrokerId),
    /// An address that no broker advertises, such as a load balancer's, or that several do.
    Address(Arc<str>),
}

/// A node's role in the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The active controller.
    Active,
    /// A standby controller.
    Voter,
    /// Fetches the log without voting.
    Observer,
}

/// How closely a node follows the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchState {
    /// It fetches, and was recently caught up.
    CaughtUp,
    /// It fetches, but has not been caught up for a long time.
    Lagging,
    /// It does not fetch.
    Stopped,
}

/// How far a node has fetched the metadata log, according to the active controller and its clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogProgress {
    /// Its log end offset, if the controller knows it.
    pub(super) offset: Option<i64>,
    /// The number of records that it lags behind the active controller.
    pub(super) behind: Option<i64>,
    /// Time since its last fetch; `None`: it has not fetched from this controller.
    pub(super) fetched_ms_ago: Option<i64>,
    /// Time since it was last caught up. `None` if this controller has never seen it caught up.
    pub(super) caught_up_ms_ago: Option<i64>,
}

/// A node's state, merged from all responses.
#[derive(Clone, Debug)]
pub(super) struct TracedNode<'a> {
    pub(super) id: BrokerId,
    /// Its advertised client listener, if any broker reports one.
    pub(super) address: Option<&'a HostPort>,
    /// The responses from its address. `None` if it was not queried, or has a `successor`.
    pub(super) responses: Option<&'a AddressResponses>,
    /// The brokers that advertise its address, including itself, if there are several. A response
    /// does not show which of them sent it.
    pub(super) sharing: Vec<BrokerId>,
    /// It is fenced, and clients are directed to this other broker at its address.
    pub(super) successor: Option<BrokerId>,
    /// The sources that list it in Metadata, including itself.
    pub(super) listed_by: Vec<Responder>,
    /// The sources that responded without listing it.
    pub(super) omitted_by: Vec<Responder>,
    /// Whether it is fenced, according to the metadata log or else to most other brokers. `None` if
    /// unknown.
    pub(super) is_fenced: Option<bool>,
    /// Its registration in the metadata log. `None` if it has none, or the log was not read.
    pub(super) registration: Option<&'a Broker>,
    pub(super) is_replica: bool,
    /// Its role in the quorum. `None` if it has none, or the role is unknown.
    pub(super) role: Option<Role>,
    /// Its progress in the metadata log. `None` if the quorum is unknown, or the active controller
    /// does not list the node.
    pub(super) log: Option<LogProgress>,
}

impl TracedNode<'_> {
    pub(super) fn responds(&self) -> bool {
        self.responses
            .is_some_and(|responses| responses.view.is_ok())
    }

    pub(super) fn is_broker(&self) -> bool {
        self.address.is_some() || self.is_replica || self.registration.is_some()
    }

    /// Whether clients are directed to it: another source lists it, or it lists itself and no other
    /// source responds.
    pub(super) fn is_listed(&self) -> bool {
        let has_other = |sources: &[Responder]| {
            sources
                .iter()
                .any(|source| *source != Responder::Node(self.id))
        };
        has_other(&self.listed_by) || (!self.listed_by.is_empty() && !has_other(&self.omitted_by))
    }

    /// How it follows the metadata log. `None` if the quorum's state is unknown.
    pub(super) fn fetch_state(&self, is_quorum_known: bool) -> Option<FetchState> {
        let Some(log) = self.log else {
            return is_quorum_known.then_some(FetchState::Stopped);
        };
        let is_recent = log
            .fetched_ms_ago
            .is_some_and(|age| age <= FETCH_AGE_MS_MAX);
        let is_caught_up = log
            .caught_up_ms_ago
            .is_none_or(|age| age <= CAUGHT_UP_AGE_MS_MAX);
        Some(match (is_recent, is_caught_up) {
            (false, _) => FetchState::Stopped,
            (true, false) => FetchState::Lagging,
            (true, true) => FetchState::CaughtUp,
        })
    }

    /// Whether it has fetched very recently.
    pub(super) fn was_alive(&self) -> bool {
        self.log
            .and_then(|log| log.fetched_ms_ago)
            .is_some_and(|age| age <= FETCH_AGE_MS_ALIVE)
    }

    /// Whether requests that it forwards reach an active controller. `None` if unknown.
    pub(super) fn reaches_controller(&self) -> Option<bool> {
        let responses = self.responses.filter(|responses| responses.view.is_ok())?;
        match &responses.quorum {
            Ok(_) => Some(true),
            Err(failure) => match failure.why {
                // A broker without a controller waits or returns an error. A closed connection may
                // be caused by a gateway.
                FailureKind::Silent => Some(false),
                FailureKind::Refused(code) if is_without_controller(code) => Some(false),
                // The controller authorizes forwarded requests, so a denial shows that it was
                // reached.
                FailureKind::Denied => Some(true),
                _ => None,
            },
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct ClusterMembers<'a> {
    nodes: Vec<TracedNode<'a>>,
    responders: HashMap<&'a HostPort, Responder>,
    /// The addresses of all brokers, including fenced ones.
    registered: HashSet<&'a HostPort>,
}

impl<'a> ClusterMembers<'a> {
    pub(super) fn of(observation: &'a TraceRound) -> Self {
        let addresses = addresses(observation);
        let owners: HashMap<&HostPort, BrokerId> = addresses
            .iter()
            .flat_map(|(id, of_node)| of_node.iter().map(|address| (*address, *id)))
            .collect();
        let advertised = Advertised::of(observation);
        let responder = |address: &'a HostPort| {
            let owner = owners
                .get(address)
                .filter(|_| advertised.sharing(address).is_empty());
            // A fenced broker's registration keeps its address when another broker takes that over.
            let owner = owner.map(|owner| {
                advertised
                    .listed_at(address)
                    .min_by_key(|id| id != owner)
                    .unwrap_or(*owner)
            });
            (
                address,
                owner.map_or_else(
                    || Responder::Address(Arc::from(address.to_string())),
                    Responder::Node,
                ),
            )
        };
        let responders: HashMap<_, _> = observation
            .responses
            .iter()
            .map(|responses| responder(&responses.address))
            .collect();
        let replicas = replicas(observation);
        let in_quorum = observation
            .quorum()
            .into_iter()
            .flat_map(QuorumView::replicas)
            .map(|replica| replica.id);
        // Before Kafka 4.0, brokers do not report fenced brokers. One without replicas is known
        // only to the controllers.
        let registered = observation
            .log
            .iter()
            .flat_map(|log| log.image.brokers().keys().copied());
        let known = addresses.keys().chain(&replicas).copied();
        let ids: BTreeSet<BrokerId> = known.chain(in_quorum).chain(registered).collect_tree();
        let own_addresses = |id| addresses.get(&id).map_or(&[][..], Vec::as_slice);
        let node = |id| {
            traced_node(
                observation,
                (&responders, &advertised),
                id,
                own_addresses(id),
                replicas.contains(&id),
            )
        };
        Self {
            nodes: ids.into_iter().map(node).collect(),
            responders,
            registered: owners.into_keys().collect(),
        }
    }

    pub(super) fn nodes(&self) -> &[TracedNode<'a>] {
        &self.nodes
    }

    pub(super) fn ids(&self, is_wanted: impl Fn(&TracedNode<'a>) -> bool) -> Vec<BrokerId> {
        self.nodes
            .iter()
            .filter(|node| is_wanted(node))
            .map(|node| node.id)
            .collect()
    }

    pub(super) fn node(&self, id: BrokerId) -> Option<&TracedNode<'a>> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// The only broker that advertises an address, or else the address itself.
    pub(super) fn responder(&self, address: &HostPort) -> Responder {
        self.responders
            .get(address)
            .cloned()
            .unwrap_or_else(|| Responder::Address(Arc::from(address.to_string())))
    }

    pub(super) fn is_unadvertised(&self, address: &HostPort) -> bool {
        !self.registered.contains(address)
    }
}

fn addresses(observation: &TraceRound) -> BTreeMap<BrokerId, Vec<&HostPort>> {
    let mut addresses: BTreeMap<BrokerId, Vec<&HostPort>> = BTreeMap::new();
    for responses in &observation.responses {
        let listed = responses.view.iter().flat_map(|view| &view.brokers);
        let registered = responses
            .cluster
            .iter()
            .flat_map(|cluster| &cluster.brokers);
        for BrokerView { id, listener, .. } in listed.chain(registered) {
            let of_node = addresses.entry(*id).or_default();
            if !of_node.contains(&listener) {
                of_node.push(listener);
            }
        }
    }
    addresses
}

fn replicas(observation: &TraceRound) -> HashSet<BrokerId> {
    let mut seen = HashSet::new();
    let topics = observation
        .views()
        .flat_map(|(_, view)| &view.topics)
        .filter(|topic| seen.insert(Arc::as_ptr(topic)));
    topics
        .flat_map(|topic| &topic.partitions)
        .flat_map(|partition| partition.replicas.iter().copied())
        .collect()
}

fn traced_node<'a>(
    observation: &'a TraceRound,
    (responders, advertised): (&HashMap<&HostPort, Responder>, &Advertised),
    id: BrokerId,
    addresses: &[&'a HostPort],
    is_replica: bool,
) -> TracedNode<'a> {
    let is_own_address = |responses: &&AddressResponses| addresses.contains(&&responses.address);
    let responses = observation
        .responses
        .iter()
        .filter(is_own_address)
        .max_by_key(|responses| responses.view.is_ok());
    let (listed_by, omitted_by): (Vec<_>, Vec<_>) = observation
        .views()
        .partition(|(_, view)| view.brokers.iter().any(|broker| broker.id == id));
    let named = |voices: Vec<(&HostPort, _)>| {
        let names: BTreeSet<Responder> = voices
            .into_iter()
            .filter_map(|(address, _)| responders.get(address).cloned())
            .collect_tree();
        names.into_iter().collect()
    };
    let address = responses
        .map(|responses| &responses.address)
        .or_else(|| addresses.first().copied());
    let registration = observation
        .log
        .as_ref()
        .ok()
        .and_then(|log| log.image.brokers().get(&id));
    let listed_by: Vec<Responder> = named(listed_by);
    // Fenced brokers are not listed to clients.
    let by_list = listed_by
        .iter()
        .any(|responder| *responder != Responder::Node(id))
        .then_some(false);
    let is_fenced = registration
        .map(|registration| registration.is_fenced)
        .or_else(|| is_fenced(observation, id, addresses))
        .or(by_list);
    let sharing = address
        .map(|address| advertised.sharing(address))
        .filter(|sharing| sharing.contains(&id))
        .unwrap_or_default();
    let others = address
        .filter(|_| is_fenced == Some(true) && sharing.is_empty())
        .map(|address| advertised.listed_at(address));
    let successor = others.into_iter().flatten().find(|other| *other != id);
    let quorum = observation.quorum();
    TracedNode {
        id,
        address,
        responses: responses.filter(|_| successor.is_none()),
        sharing,
        successor,
        listed_by,
        omitted_by: named(omitted_by),
        is_fenced,
        registration,
        is_replica,
        role: quorum.and_then(|quorum| role(quorum, id)),
        log: quorum.and_then(|quorum| log_progress(quorum, id)),
    }
}

/// The majority view of the other brokers, or the node's own if no other reports it.
fn is_fenced(observation: &TraceRound, id: BrokerId, addresses: &[&HostPort]) -> Option<bool> {
    let reports = observation.responses.iter().filter_map(|responses| {
        let cluster = responses
            .cluster
            .as_ref()
            .ok()
            .filter(|cluster| cluster.includes_fenced)?;
        let broker = cluster.brokers.iter().find(|broker| broker.id == id)?;
        Some((addresses.contains(&&responses.address), broker.is_fenced))
    });
    let (own_reports, others): (Vec<_>, Vec<_>) = reports.partition(|(is_own, _)| *is_own);
    let votes = if others.is_empty() {
        own_reports
    } else {
        others
    };
    let fenced = votes.iter().filter(|(_, is_fenced)| *is_fenced).count();
    (!votes.is_empty()).then_some(fenced * 2 >= votes.len())
}

fn role(quorum: &QuorumView, id: BrokerId) -> Option<Role> {
    let is_in = |replicas: &[ReplicaView]| replicas.iter().any(|replica| replica.id == id);
    match id == quorum.leader {
        true => Some(Role::Active),
        false if is_in(&quorum.voters) => Some(Role::Voter),
        false => is_in(&quorum.observers).then_some(Role::Observer),
    }
}

/// The node's latest fetch. After a disk is replaced, the controller lists the node once per
/// directory ID for five minutes.
fn log_progress(quorum: &QuorumView, id: BrokerId) -> Option<LogProgress> {
    let replica = quorum
        .replicas()
        .filter(|replica| replica.id == id)
        .max_by_key(|replica| replica.last_fetch_ms)?;
    Some(progress_of(quorum, replica))
}

/// Ages are by the active controller's clock.
fn progress_of(quorum: &QuorumView, replica: &ReplicaView) -> LogProgress {
    let leader = quorum
        .replicas()
        .find(|replica| replica.id == quorum.leader);
    let less = |this: Option<i64>, leaders: Option<i64>| Some((leaders? - this?).max(0));
    LogProgress {
        offset: replica.log_end_offset,
        behind: less(
            replica.log_end_offset,
            leader.and_then(|leader| leader.log_end_offset),
        ),
        fetched_ms_ago: less(replica.last_fetch_ms, quorum.leader_time_ms()),
        caught_up_ms_ago: less(replica.last_caught_up_ms, quorum.leader_time_ms()),
    }
}

/// Time since a voter's last fetch. Its fetches as an observer, from a new disk, do not count.
pub(super) fn fetched_ms_ago(quorum: &QuorumView, id: BrokerId) -> Option<i64> {
    progress_of(quorum, quorum.voters.iter().find(|voter| voter.id == id)?).fetched_ms_ago
}

/// Whether a majority of voters fetch from the active controller, so that it can commit. `None` if
/// their fetch times are unknown.
pub(super) fn has_majority(quorum: &QuorumView) -> Option<bool> {
    fetched_ms_ago(quorum, quorum.leader)?;
    let is_fetching = |voter: &&ReplicaView| {
        fetched_ms_ago(quorum, voter.id).is_some_and(|age| age <= FETCH_AGE_MS_MAX)
    };
    Some(quorum.voters.iter().filter(is_fetching).count() * 2 > quorum.voters.len())
}

/// Whether a code means that the broker knows of no active controller to forward to.
pub(super) fn is_without_controller(code: ErrorCode) -> bool {
    // REQUEST_TIMED_OUT, BROKER_NOT_AVAILABLE, NOT_CONTROLLER, NOT_LEADER_OR_FOLLOWER,
    // NETWORK_EXCEPTION, and -1, which a broker returns when forwarding fails.
    matches!(code.0, -1 | 6 | 7 | 8 | 13 | 41)
}
