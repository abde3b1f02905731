//! Per-node connection state: backoffs, timeouts, in-flight requests and the choice of the least
//! loaded node.
//!
//! Java's counterparts: `ClusterConnectionStates`, `InFlightRequests`,
//! `NetworkClient.leastLoadedNode`. Sockets are in `net`.

use std::collections::VecDeque;
use std::time::Duration;

use kafka_protocol::protocol::Request;
use rand::{Rng, RngExt};

use crate::core::backoff::ExponentialBackoff;
use crate::core::config::ProducerConfig;
use crate::wire::versions::BrokerVersions;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::sorted_map::SortedMap;

/// Identifies a connection attempt and the resulting connection. Never reused, so that stale events
/// can be recognized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ConnectionId(pub(crate) u64);

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    /// No connection.
    Disconnected,
    /// TCP (and TLS) is being set up.
    Connecting,
    /// Waiting for the ApiVersions response.
    CheckingApiVersions,
    /// Can carry requests.
    Ready,
}

/// A request of kind `K` that awaits its response.
#[derive(Debug)]
pub(crate) struct InFlightRequest<K> {
    /// Matches the response; responses arrive in order.
    pub(crate) correlation_id: i32,
    /// When it was passed to the driver.
    pub(crate) sent_at: Moment,
    /// How long the broker has throttled the connection since then. Extends the request timeout.
    pub(crate) throttled: Duration,
    /// The caller's data for the request.
    pub(crate) kind: K,
}

/// A node's connection.
#[derive(Debug)]
pub(crate) struct Connection<K> {
    /// Its state.
    pub(crate) state: ConnectionState,
    /// The current attempt.
    pub(crate) id: ConnectionId,
    /// The broker's address.
    pub(crate) address: HostPort,
    /// The broker's supported API versions; `Some` once `Ready`.
    pub(crate) versions: Option<BrokerVersions>,
    /// Requests without a response, oldest first.
    pub(crate) in_flight: VecDeque<InFlightRequest<K>>,
    /// Number of frames passed to the driver and not yet written to the socket.
    pub(crate) unwritten: usize,
    /// Start of the last attempt, or the last disconnect.
    pub(crate) last_attempt: Moment,
    /// The time of the last state change, read or write.
    pub(crate) last_active: Moment,
    attempts: u32,
    failures: u32,
    reconnect_wait: Duration,
    setup_failures: u32,
    setup_timeout: Duration,
    throttled_until: Option<Moment>,
}

/// All connections of a client.
#[derive(Debug)]
pub(crate) struct Connections<K> {
    nodes: SortedMap<BrokerId, Connection<K>>,
    next_id: u64,
    reconnect_backoff: ExponentialBackoff,
    setup_backoff: ExponentialBackoff,
    in_flight_max: usize,
}

/// A connection attempt that the caller must make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConnectAttempt {
    /// Its id.
    pub(crate) id: ConnectionId,
    /// The node to connect to.
    pub(crate) node: BrokerId,
    /// The node's address.
    pub(crate) address: HostPort,
    /// Number of earlier attempts to this node. Each attempt uses the host's next IP address.
    pub(crate) attempt: u32,
}

/// The result of choosing the least loaded node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeastLoaded {
    /// A node that is usable, connecting or connectable, if any.
    pub(crate) node: Option<BrokerId>,
    /// Whether any node has a ready connection, full or not.
    pub(crate) any_ready: bool,
}

impl<K> Connections<K> {
    /// Creates the state without any connections.
    pub(crate) fn new(config: &ProducerConfig) -> Self {
        Self {
            nodes: SortedMap::default(),
            next_id: 0,
            reconnect_backoff: ExponentialBackoff::new(
                config.reconnect_backoff,
                config.reconnect_backoff_max,
            ),
            setup_backoff: ExponentialBackoff::new(config.setup_timeout, config.setup_timeout_max),
            in_flight_max: config.in_flight_max,
        }
    }

    /// A node's connection, if there ever was one.
    pub(crate) fn get(&self, node: BrokerId) -> Option<&Connection<K>> {
        self.nodes.get(&node)
    }

    /// Mutable access to a node's connection.
    pub(crate) fn get_mut(&mut self, node: BrokerId) -> Option<&mut Connection<K>> {
        self.nodes.get_mut(&node)
    }

    /// A node's connection, if `id` is its current attempt and it is not disconnected.
    pub(crate) fn current_mut(
        &mut self,
        node: BrokerId,
        id: ConnectionId,
    ) -> Option<&mut Connection<K>> {
        self.nodes.get_mut(&node).filter(|connection| {
            connection.id == id && connection.state != ConnectionState::Disconnected
        })
    }

    /// All nodes with their connections.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (BrokerId, &Connection<K>)> {
        self.nodes
            .iter()
            .map(|(node, connection)| (*node, connection))
    }

    /// All requests that await their responses.
    pub(crate) fn in_flight_mut(&mut self) -> impl Iterator<Item = &mut InFlightRequest<K>> {
        self.nodes
            .values_mut()
            .flat_map(|connection| &mut connection.in_flight)
    }

    /// Whether a request can be sent now.
    pub(crate) fn can_send(&self, node: BrokerId, now: Moment) -> bool {
        self.nodes.get(&node).is_some_and(|connection| {
            connection.is_ready(now) && connection.has_room(self.in_flight_max)
        })
    }

    /// Whether an attempt to connect may begin now.
    pub(crate) fn can_connect(&self, node: BrokerId, now: Moment) -> bool {
        self.nodes.get(&node).is_none_or(|connection| {
            connection.state == ConnectionState::Disconnected
                && now >= connection.last_attempt + connection.reconnect_wait
        })
    }

    /// The remaining backoff or throttle time of a node that cannot take a request. `None`: wait
    /// for an event.
    pub(crate) fn poll_delay(&self, node: BrokerId, now: Moment) -> Option<Duration> {
        let Some(connection) = self.nodes.get(&node) else {
            return Some(Duration::ZERO);
        };
        match connection.state {
            ConnectionState::Disconnected => {
                Some((connection.last_attempt + connection.reconnect_wait).since(now))
            }
            ConnectionState::Ready => connection
                .throttled_until
                .filter(|until| *until > now)
                .map(|until| until.since(now)),
            _ => None,
        }
    }

    /// The highest version of this request that both sides support.
    pub(crate) fn version_for<R: Request>(&self, node: BrokerId) -> Option<i16> {
        self.get(node)?.versions.as_ref()?.highest_common::<R>()
    }

    /// Begins a connection attempt.
    pub(crate) fn begin(
        &mut self,
        node: BrokerId,
        address: &HostPort,
        now: Moment,
        random: &mut impl Rng,
    ) -> ConnectAttempt {
        self.next_id += 1;
        let id = ConnectionId(self.next_id);
        let setup_backoff = self.setup_backoff;
        let connection = self.nodes.get_or_insert_with(node, || {
            Connection::new(address.clone(), setup_backoff.wait(0, random))
        });
        if connection.address.host != address.host {
            // A different host with the same id is a different node, so reset its state.
            *connection = Connection::new(address.clone(), setup_backoff.wait(0, random));
        }
        connection.address = address.clone();
        connection.id = id;
        connection.state = ConnectionState::Connecting;
        connection.last_attempt = now;
        connection.last_active = now;
        let attempt = connection.attempts;
        connection.attempts = connection.attempts.wrapping_add(1);
        ConnectAttempt {
            id,
            node,
            address: address.clone(),
            attempt,
        }
    }

    /// TCP (and TLS) is up.
    pub(crate) fn established(&mut self, node: BrokerId, now: Moment, random: &mut impl Rng) {
        let setup_timeout = self.setup_backoff.wait(0, random);
        if let Some(connection) = self.nodes.get_mut(&node) {
            connection.state = ConnectionState::CheckingApiVersions;
            connection.setup_failures = 0;
            connection.setup_timeout = setup_timeout;
            connection.last_active = now;
        }
    }

    /// Records the ApiVersions response.
    pub(crate) fn ready(&mut self, node: BrokerId, versions: BrokerVersions, now: Moment) {
        if let Some(connection) = self.nodes.get_mut(&node) {
            connection.state = ConnectionState::Ready;
            connection.versions = Some(versions);
            connection.failures = 0;
            connection.reconnect_wait = Duration::ZERO;
            connection.last_active = now;
        }
    }

    /// Records a lost connection or a failed attempt. Returns the requests that were in flight,
    /// oldest first.
    pub(crate) fn disconnected(
        &mut self,
        node: BrokerId,
        now: Moment,
        random: &mut impl Rng,
    ) -> VecDeque<InFlightRequest<K>> {
        let Some(connection) = self.nodes.get_mut(&node) else {
            return VecDeque::new();
        };
        if connection.state == ConnectionState::Connecting {
            connection.setup_failures += 1;
            connection.setup_timeout = self.setup_backoff.wait(connection.setup_failures, random);
        } else {
            connection.setup_failures = 0;
            connection.setup_timeout = self.setup_backoff.wait(0, random);
        }
        connection.state = ConnectionState::Disconnected;
        connection.versions = None;
        connection.unwritten = 0;
        connection.last_attempt = now;
        connection.reconnect_wait = self.reconnect_backoff.wait(connection.failures, random);
        connection.failures += 1;
        std::mem::take(&mut connection.in_flight)
    }

    /// Applies a throttle time from the broker.
    pub(crate) fn throttle(&mut self, node: BrokerId, throttle_time: Duration, now: Moment) {
        if let Some(connection) = self.nodes.get_mut(&node) {
            // The end never moves back, and outlives a disconnect.
            connection.throttled_until = connection.throttled_until.max(Some(now + throttle_time));
            for request in &mut connection.in_flight {
                request.throttled += throttle_time;
            }
        }
    }

    /// The nodes whose connection setup has timed out, and those with a request older than
    /// `request_timeout` plus its throttle time.
    pub(crate) fn overdue(
        &self,
        now: Moment,
        request_timeout: Duration,
    ) -> (Vec<BrokerId>, Vec<BrokerId>) {
        let nodes_where = |is_overdue: &dyn Fn(&Connection<K>) -> bool| {
            let mut nodes: Vec<_> = self
                .iter()
                .filter(|(_, connection)| is_overdue(connection))
                .map(|(node, _)| node)
                .collect();
            nodes.sort_unstable();
            nodes
        };
        let setup = nodes_where(&|connection| {
            connection
                .setup_deadline()
                .is_some_and(|deadline| now >= deadline)
        });
        let requests = nodes_where(&|connection| {
            connection
                .request_deadline(request_timeout)
                .is_some_and(|deadline| now >= deadline)
        });
        (setup, requests)
    }

    /// The earliest time at which [`Connections::overdue`] or [`Connections::idle`] would return a
    /// node.
    pub(crate) fn next_deadline(
        &self,
        request_timeout: Duration,
        idle_max: Option<Duration>,
    ) -> Option<Moment> {
        self.nodes
            .values()
            .flat_map(|connection| {
                [
                    connection.setup_deadline(),
                    connection.request_deadline(request_timeout),
                    connection.idle_deadline(idle_max),
                ]
            })
            .flatten()
            .min()
    }

    /// A node whose connection has had no traffic for `idle_max`, even if it is connecting or has
    /// requests in flight.
    pub(crate) fn idle(&self, now: Moment, idle_max: Option<Duration>) -> Option<BrokerId> {
        self.iter()
            .filter(|(_, connection)| {
                connection
                    .idle_deadline(idle_max)
                    .is_some_and(|deadline| now >= deadline)
            })
            .min_by_key(|(node, connection)| (connection.last_active, *node))
            .map(|(node, _)| node)
    }

    /// Whether any of these nodes is connecting. As in Java, nodes that have left the snapshot do
    /// not count.
    pub(crate) fn is_any_connecting(&self, nodes: &[(BrokerId, HostPort)]) -> bool {
        let is_connecting = |node| {
            self.nodes
                .get(node)
                .is_some_and(|connection| connection.state == ConnectionState::Connecting)
        };
        nodes.iter().any(|(node, _)| is_connecting(node))
    }

    /// Prefers the usable node with the fewest requests in flight, then a connecting node, then the
    /// connectable node with the oldest attempt.
    pub(crate) fn least_loaded(
        &self,
        nodes: &[(BrokerId, HostPort)],
        now: Moment,
        random: &mut impl Rng,
    ) -> LeastLoaded {
        let mut any_ready = false;
        let mut usable: Option<(usize, BrokerId)> = None;
        let mut connecting = None;
        let mut connectable: Option<(Option<Moment>, BrokerId)> = None;
        let offset = if nodes.is_empty() {
            0
        } else {
            random.random_range(0..nodes.len())
        };
        for (node, _) in nodes.iter().cycle().skip(offset).take(nodes.len()) {
            let connection = self.nodes.get(node);
            any_ready |= connection.is_some_and(|connection| connection.is_ready(now));
            if self.can_send(*node, now) {
                let load = connection.map_or(0, |connection| connection.in_flight.len());
                if load == 0 {
                    return LeastLoaded {
                        node: Some(*node),
                        any_ready: true,
                    };
                }
                if usable.is_none_or(|(least, _)| load < least) {
                    usable = Some((load, *node));
                }
            } else if connection.is_some_and(Connection::is_being_set_up) {
                connecting = Some(*node);
            } else if self.can_connect(*node, now) {
                let last_attempt = connection.map(|connection| connection.last_attempt);
                if connectable.is_none_or(|(oldest, _)| last_attempt < oldest) {
                    connectable = Some((last_attempt, *node));
                }
            }
        }
        let node = usable
            .map(|(_, node)| node)
            .or(connecting)
            .or(connectable.map(|(_, node)| node));
        LeastLoaded { node, any_ready }
    }
}

impl<K> Connection<K> {
    fn new(address: HostPort, setup_timeout: Duration) -> Self {
        Self {
            state: ConnectionState::Disconnected,
            id: ConnectionId(0),
            address,
            versions: None,
            in_flight: VecDeque::new(),
            unwritten: 0,
            last_attempt: Moment(0),
            last_active: Moment(0),
            attempts: 0,
            failures: 0,
            reconnect_wait: Duration::ZERO,
            setup_failures: 0,
            setup_timeout,
            throttled_until: None,
        }
    }

    fn is_ready(&self, now: Moment) -> bool {
        self.state == ConnectionState::Ready
            && self.throttled_until.is_none_or(|until| now >= until)
    }

    fn is_being_set_up(&self) -> bool {
        matches!(
            self.state,
            ConnectionState::Connecting | ConnectionState::CheckingApiVersions
        )
    }

    fn has_room(&self, in_flight_max: usize) -> bool {
        self.unwritten == 0 && self.in_flight.len() < in_flight_max
    }

    fn setup_deadline(&self) -> Option<Moment> {
        // Java compares with a strict "greater than" in whole milliseconds.
        (self.state == ConnectionState::Connecting)
            .then(|| self.last_attempt + self.setup_timeout + Duration::from_millis(1))
    }

    fn request_deadline(&self, request_timeout: Duration) -> Option<Moment> {
        let deadline = |request: &InFlightRequest<K>| {
            request.sent_at + request_timeout + request.throttled + Duration::from_millis(1)
        };
        self.in_flight.iter().map(deadline).min()
    }

    fn idle_deadline(&self, idle_max: Option<Duration>) -> Option<Moment> {
        let idle_max = idle_max?;
        (self.state != ConnectionState::Disconnected).then(|| self.last_active + idle_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    const NOW: Moment = Moment(1_000_000_000);

    struct Lab {
        connections: Connections<()>,
        random: ChaCha8Rng,
        nodes: Vec<(BrokerId, HostPort)>,
    }

    impl Lab {
        fn new(nodes: i32) -> Self {
            Self {
                connections: Connections::new(&ProducerConfig::default()),
                random: ChaCha8Rng::seed_from_u64(3),
                nodes: (1..=nodes)
                    .map(|id| (BrokerId(id), HostPort::new("127.0.0.1", 9000)))
                    .collect(),
            }
        }

        fn begin(&mut self, node: i32, now: Moment) {
            let address = self.nodes[0].1.clone();
            self.connections
                .begin(BrokerId(node), &address, now, &mut self.random);
        }

        fn make_ready(&mut self, node: i32, in_flight: usize) {
            self.begin(node, NOW);
            self.connections
                .established(BrokerId(node), NOW, &mut self.random);
            self.connections
                .ready(BrokerId(node), BrokerVersions::default(), NOW);
            let connection = self.connections.get_mut(BrokerId(node)).unwrap();
            for correlation_id in 0..in_flight {
                connection.in_flight.push_back(InFlightRequest {
                    correlation_id: i32::try_from(correlation_id).unwrap(),
                    sent_at: NOW,
                    throttled: Duration::ZERO,
                    kind: (),
                });
            }
        }

        fn fail(&mut self, node: i32, now: Moment) {
            self.begin(node, now);
            self.connections
                .disconnected(BrokerId(node), now, &mut self.random);
        }

        fn least_loaded(&mut self, now: Moment) -> LeastLoaded {
            self.connections
                .least_loaded(&self.nodes.clone(), now, &mut self.random)
        }
    }

    #[test]
    fn a_node_that_can_take_a_request_is_preferred_and_the_least_loaded_wins() {
        let mut lab = Lab::new(4);
        lab.make_ready(1, 3);
        lab.make_ready(2, 2);
        lab.begin(3, NOW);
        for _ in 0..20 {
            assert_eq!(
                lab.least_loaded(NOW),
                LeastLoaded {
                    node: Some(BrokerId(2)),
                    any_ready: true
                }
            );
        }
    }

    #[test]
    fn a_full_connection_is_ready_but_takes_no_request() {
        let mut lab = Lab::new(1);
        lab.make_ready(1, 5);
        assert_eq!(
            lab.least_loaded(NOW),
            LeastLoaded {
                node: None,
                any_ready: true
            }
        );
    }

    #[test]
    fn connecting_comes_before_connectable_and_the_oldest_attempt_is_repeated() {
        let mut lab = Lab::new(3);
        lab.begin(2, NOW);
        assert_eq!(lab.least_loaded(NOW).node, Some(BrokerId(2)));
        let mut lab = Lab::new(3);
        lab.fail(1, NOW);
        lab.fail(2, NOW + Duration::from_millis(5));
        lab.fail(3, NOW + Duration::from_millis(9));
        assert_eq!(
            lab.least_loaded(NOW + Duration::from_secs(2)).node,
            Some(BrokerId(1))
        );
        lab.nodes
            .push((BrokerId(4), HostPort::new("127.0.0.1", 9000)));
        assert_eq!(
            lab.least_loaded(NOW + Duration::from_secs(2)).node,
            Some(BrokerId(4)),
            "never tried is oldest"
        );
        assert_eq!(
            lab.connections
                .least_loaded(&lab.nodes[..3], NOW, &mut lab.random),
            LeastLoaded {
                node: None,
                any_ready: false
            }
        );
    }

    #[test]
    fn reconnect_backoff_grows_from_the_disconnect_and_ends_at_ready() {
        let mut lab = Lab::new(1);
        let mut now = NOW;
        for (min_ms, max_ms) in [
            (40, 59),
            (80, 119),
            (160, 239),
            (320, 479),
            (640, 959),
            (800, 1000),
            (800, 1000),
        ] {
            lab.fail(1, now);
            assert!(
                !lab.connections
                    .can_connect(BrokerId(1), now + Duration::from_millis(min_ms - 1))
            );
            now = now + Duration::from_millis(max_ms);
            assert!(lab.connections.can_connect(BrokerId(1), now));
        }
        lab.make_ready(1, 0);
        lab.connections
            .disconnected(BrokerId(1), now, &mut lab.random);
        assert!(
            lab.connections
                .can_connect(BrokerId(1), now + Duration::from_millis(59))
        );
    }

    #[test]
    fn setup_and_request_timeouts_are_strict() {
        let mut lab = Lab::new(2);
        lab.begin(1, NOW);
        let early = NOW + Duration::from_millis(7_999);
        let late = NOW + Duration::from_millis(12_001);
        assert_eq!(
            lab.connections.overdue(early, Duration::from_secs(30)),
            (vec![], vec![])
        );
        assert_eq!(
            lab.connections.overdue(late, Duration::from_secs(30)),
            (vec![BrokerId(1)], vec![])
        );
        lab.make_ready(2, 1);
        let exactly = NOW + Duration::from_secs(2);
        assert!(
            lab.connections
                .overdue(exactly, Duration::from_secs(2))
                .1
                .is_empty()
        );
        assert_eq!(
            lab.connections
                .overdue(exactly + Duration::from_millis(1), Duration::from_secs(2))
                .1,
            [BrokerId(2)]
        );
        assert_eq!(
            lab.connections.next_deadline(Duration::from_secs(2), None),
            Some(exactly + Duration::from_millis(1))
        );
    }
}
