//! Resolves host names as the Java client does: the JVM caches each result, and the client tries a
//! host's addresses in turn.
//!
//! Java never uses the IPv6 addresses of a host that also has IPv4. Here they come last, until a
//! connection has shown the broker's family, so that the producer reaches every broker that the
//! admin client reaches.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, Question, TYPE};
use tokio::net::UdpSocket;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{DNS_CACHE_SECONDS, DNS_CACHE_TTL, HostPort};

/// The JVM's defaults for a successful and for a failed lookup.
const DEFAULT_TTL: Duration = Duration::from_secs(DNS_CACHE_SECONDS);
const NEGATIVE_TTL: Duration = Duration::from_secs(10);

const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The plan check has accepted the value.
pub fn cache_ttl(config: &BTreeMap<String, String>) -> Option<i64> {
    config.get(DNS_CACHE_TTL)?.trim().parse().ok()
}

/// The time and the result of a host's last lookup. The lock makes concurrent clients share one
/// lookup.
type CacheEntry = Arc<tokio::sync::Mutex<Option<(Moment, Vec<SocketAddr>)>>>;

/// The producers of a group share one, like those of one JVM.
#[derive(Debug)]
pub struct NameCache {
    clock: Clock,
    ttl: Duration,
    /// Replaces the system's resolver.
    name_server: Option<SocketAddr>,
    hosts: Mutex<BTreeMap<Arc<str>, CacheEntry>>,
}

impl NameCache {
    pub fn new(clock: Clock, ttl_seconds: Option<i64>, name_server: Option<SocketAddr>) -> Self {
        let ttl = ttl_seconds.map_or(DEFAULT_TTL, |seconds| {
            u64::try_from(seconds).map_or(Duration::MAX, Duration::from_secs)
        });
        Self {
            clock,
            ttl,
            name_server,
            hosts: Mutex::default(),
        }
    }

    /// The addresses, with port 0. Empty if the lookup has failed.
    async fn addresses(&self, host: &Arc<str>) -> Vec<SocketAddr> {
        let entry = Arc::clone(self.hosts.lock().entry(Arc::clone(host)).or_default());
        let mut entry = entry.lock().await;
        if let Some((at, addresses)) = &*entry
            && self.clock.now().since(*at)
                < if addresses.is_empty() {
                    NEGATIVE_TTL
                } else {
                    self.ttl
                }
        {
            return addresses.clone();
        }
        let found = match self.name_server {
            Some(server) => query(Ipv4Addr::LOCALHOST.into(), server, host)
                .await
                .map(|found| found.into_iter().map(|ip| (ip, 0).into()).collect()),
            None => look_up(host, 0).await,
        };
        let addresses = found
            .inspect_err(super::exhausted::record)
            .unwrap_or_default();
        entry.insert((self.clock.now(), addresses)).1.clone()
    }
}

#[derive(Debug, Default)]
struct Attempts {
    untried: VecDeque<SocketAddr>,
    last: Option<SocketAddr>,
    /// The address of the last connection that was established.
    connected: Option<SocketAddr>,
}

/// Chooses the address of each connection attempt of one client.
#[derive(Debug)]
pub(super) struct Resolver {
    cache: Arc<NameCache>,
    brokers: Mutex<BTreeMap<HostPort, Attempts>>,
}

impl Resolver {
    pub(super) fn new(cache: Arc<NameCache>) -> Self {
        Self {
            cache,
            brokers: Mutex::default(),
        }
    }

    pub(super) async fn next(&self, broker: &HostPort) -> io::Result<SocketAddr> {
        if let Ok(address) = broker.host.parse() {
            return Ok(SocketAddr::new(address, broker.port));
        }
        let mut attempts = self.brokers.lock().remove(broker).unwrap_or_default();
        if attempts.untried.is_empty() {
            attempts.untried = self.cache.addresses(&broker.host).await.into();
            let has_same_family = |address: &SocketAddr| {
                attempts
                    .connected
                    .is_some_and(|known| known.is_ipv4() == address.is_ipv4())
            };
            if attempts.untried.iter().any(has_same_family) {
                attempts.untried.retain(has_same_family);
            }
            if attempts.untried.len() > 1 && attempts.untried.front() == attempts.last.as_ref() {
                attempts.untried.pop_front();
            }
        }
        let mut address = attempts
            .untried
            .pop_front()
            .ok_or_else(|| unresolved(broker))?;
        self.brokers.lock().insert(
            broker.clone(),
            Attempts {
                last: Some(address),
                ..attempts
            },
        );
        address.set_port(broker.port);
        Ok(address)
    }

    /// The next attempt follows the loss of this connection, and resolves the name again.
    pub(super) fn connected(&self, broker: &HostPort) {
        if let Some(attempts) = self.brokers.lock().get_mut(broker) {
            attempts.untried.clear();
            attempts.connected = attempts.last;
        }
    }
}

pub(super) fn unresolved(broker: &HostPort) -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        format!("{broker} did not resolve to an IP address"),
    )
}

/// The system's addresses for a host, in the JVM's order. An error of the lookup itself has the
/// kind `NotFound`.
pub(super) async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let not_found = |error: io::Error| {
        if error.raw_os_error().is_some() {
            error
        } else {
            io::Error::new(io::ErrorKind::NotFound, error)
        }
    };
    Ok(ipv4_first(
        tokio::net::lookup_host((host, port))
            .await
            .map_err(not_found)?,
    ))
}

/// The C library puts IPv6 first, and repeats an address that a hosts file has twice.
fn ipv4_first(found: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut addresses = Vec::new();
    for address in found {
        if !addresses.contains(&address) {
            let position = if address.is_ipv4() {
                addresses.partition_point(SocketAddr::is_ipv4)
            } else {
                addresses.len()
            };
            addresses.insert(position, address);
        }
    }
    addresses
}

/// Sends one DNS message over UDP, and returns the response.
pub async fn exchange(source: IpAddr, server: SocketAddr, message: &[u8]) -> io::Result<Vec<u8>> {
    let socket = UdpSocket::bind((source, 0)).await?;
    socket.connect(server).await?;
    socket.send(message).await?;
    let mut response = Vec::with_capacity(u16::MAX.into());
    tokio::time::timeout(QUERY_TIMEOUT, socket.recv_buf(&mut response)).await??;
    Ok(response)
}

/// The A records of a host. Empty if the server returns an error.
pub async fn query(source: IpAddr, server: SocketAddr, host: &str) -> io::Result<Vec<IpAddr>> {
    let mut packet = Packet::new_query(0);
    packet.questions.push(Question::new(
        Name::new(host).map_err(io::Error::other)?,
        TYPE::A.into(),
        CLASS::IN.into(),
        false,
    ));
    let response = exchange(
        source,
        server,
        &packet.build_bytes_vec().map_err(io::Error::other)?,
    )
    .await?;
    let records = Packet::parse(&response).map_err(io::Error::other)?.answers;
    let address = |data: &RData<'_>| {
        if let RData::A(a) = data {
            Some(Ipv4Addr::from_bits(a.address).into())
        } else {
            None
        }
    };
    Ok(records
        .iter()
        .filter_map(|record| address(&record.rdata))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cache in which `localhost` had these last octets, this long ago.
    fn cached(ttl_seconds: Option<i64>, octets: &[u8], age_seconds: u64) -> NameCache {
        with_addresses(
            ttl_seconds,
            octets
                .iter()
                .map(|octet| ([10, 0, 0, *octet], 0).into())
                .collect(),
            age_seconds,
        )
    }

    fn with_addresses(
        ttl_seconds: Option<i64>,
        addresses: Vec<SocketAddr>,
        age_seconds: u64,
    ) -> NameCache {
        let cache = NameCache::new(Clock::manual(), ttl_seconds, None);
        let entry = Some((cache.clock.now(), addresses));
        cache.clock.advance(Duration::from_secs(age_seconds));
        cache
            .hosts
            .lock()
            .insert("localhost".into(), Arc::new(entry.into()));
        cache
    }

    #[tokio::test]
    async fn a_result_is_kept_for_its_ttl_and_a_failure_for_ten_seconds() {
        let rows: [(_, &[u8], _, _); 6] = [
            (None, &[1], 29, true),
            (None, &[1], 30, false),
            (Some(0), &[1], 0, false),
            (Some(-1), &[1], 31, true),
            (Some(0), &[], 9, true),
            (None, &[], 10, false),
        ];
        for (ttl, octets, age, is_kept) in rows {
            let addresses = cached(ttl, octets, age)
                .addresses(&"localhost".into())
                .await;
            assert_eq!(
                !addresses.iter().any(|address| address.ip().is_loopback()),
                is_kept,
                "{ttl:?} {octets:?} {age}"
            );
        }
    }

    #[tokio::test]
    async fn addresses_are_tried_in_turn_and_a_lost_one_is_skipped() {
        let resolver = Resolver::new(Arc::new(cached(Some(-1), &[1, 2, 3], 0)));
        let broker = HostPort::new("localhost", 9);
        for (octet, connects) in [
            (1, false),
            (2, true),
            (1, true),
            (2, false),
            (3, false),
            (1, false),
        ] {
            assert_eq!(
                resolver.next(&broker).await.unwrap(),
                SocketAddr::from(([10, 0, 0, octet], 9))
            );
            if connects {
                resolver.connected(&broker);
            }
        }
    }

    #[tokio::test]
    async fn ipv4_is_tried_first_and_the_family_that_connects_is_kept() {
        const V4: &str = "127.0.0.1:9";
        const V6: &str = "[::1]:9";
        let rows: [(&[_], &[_]); 4] = [
            (&[V6, V4, V4], &[(V4, true), (V4, false), (V4, false)]),
            (
                &[V6, V4],
                &[
                    (V4, false),
                    (V6, false),
                    (V4, false),
                    (V6, true),
                    (V6, false),
                    (V6, false),
                ],
            ),
            (
                &[V6, "127.0.0.2:9", V4],
                &[("127.0.0.2:9", false), (V4, false), (V6, false)],
            ),
            (
                &["[fe80::1%2]:9"],
                &[("[fe80::1%2]:9", true), ("[fe80::1%2]:9", false)],
            ),
        ];
        for (found, attempts) in rows {
            let addresses = ipv4_first(found.iter().map(|address| address.parse().unwrap()));
            let resolver = Resolver::new(Arc::new(with_addresses(Some(-1), addresses, 0)));
            let broker = HostPort::new("localhost", 9);
            for (expected, connects) in attempts {
                assert_eq!(
                    resolver.next(&broker).await.unwrap().to_string(),
                    *expected,
                    "{found:?}"
                );
                if *connects {
                    resolver.connected(&broker);
                }
            }
        }
    }
}
