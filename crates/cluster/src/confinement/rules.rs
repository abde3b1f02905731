//! Where one program may connect. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::delegation::{self, Delegation};

/// Kafka's default, the ports that its Compose examples publish, and those of Amazon MSK.
pub const USUAL_PORTS: [u16; 7] = [9092, 9093, 9094, 9096, 9098, 19092, 29092];

/// Ports below this one belong to other protocols too. Brokers behind an ingress have 443, which a
/// program may need for HTTPS.
pub const FIRST_REGISTERED_PORT: u16 = 1024;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

impl Destination {
    /// One form for all spellings of an address. A JVM reaches IPv4 addresses through IPv6 sockets,
    /// and the unspecified address leads to loopback.
    pub fn canonical(address: SocketAddr) -> SocketAddr {
        let host = match address.ip().to_canonical() {
            host if host.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
            host => host,
        };
        SocketAddr::new(host, address.port())
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Rules {
    /// What the brokers' names resolve to.
    pub brokers: BTreeSet<SocketAddr>,
    /// A broker can have further addresses, so these count on every host.
    pub ports: BTreeSet<u16>,
    /// The fixed addresses of proxies, and what the user has allowed.
    pub allowed: BTreeSet<Destination>,
    /// On an existing cluster, all work must stay in the program's own processes.
    pub refuses_delegation: bool,
    /// The socket of `DOCKER_HOST`, which can have any name.
    pub engine_socket: Option<PathBuf>,
    /// The run's own Compose projects.
    pub projects: Vec<String>,
}

/// A process that is connecting.
#[derive(Debug, Default)]
pub(crate) struct Caller {
    pub(crate) command: Vec<String>,
    /// Its `COMPOSE_PROJECT_NAME`.
    pub(crate) project: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Violation {
    Broker(SocketAddr),
    Delegation(Delegation, Destination),
}

impl Rules {
    /// Whether a connection would reach a broker without a proxy. `is_own_listener` says whether a
    /// process of the run listens there, such as a database that happens to have a usual port.
    pub fn is_broker(&self, address: SocketAddr, is_own_listener: impl FnOnce() -> bool) -> bool {
        if self.allowed.contains(&Destination::Tcp(address)) {
            return false;
        }
        self.brokers.contains(&address)
            || (self.ports.contains(&address.port()) && !is_own_listener())
    }

    /// Where the connection would let the caller do its work, if that is refused.
    pub(crate) fn delegation(
        &self,
        destination: &Destination,
        caller: &Caller,
    ) -> Option<Delegation> {
        if !self.refuses_delegation || self.allowed.contains(destination) {
            return None;
        }
        if let Destination::Unix(path) = destination {
            let is_engine =
                delegation::is_engine_socket(path) || self.engine_socket.as_ref() == Some(path);
            if is_engine && !delegation::is_engine_client(&caller.command) {
                return Some(Delegation::ContainerEngine);
            }
            // Any program looks names up through sockets, and Compose talks to its `docker`.
            let is_auxiliary = delegation::is_engine_client(&caller.command) || is_lookup(path);
            if !is_engine && is_auxiliary {
                return None;
            }
        }
        let is_own_project = |named: Option<&str>| {
            let project = named.or(caller.project.as_deref());
            self.projects
                .iter()
                .any(|allowed| Some(allowed.as_str()) == project)
        };
        delegation::find_delegation(&caller.command, &is_own_project)
    }
}

fn is_lookup(socket: &Path) -> bool {
    let services = ["nscd", "resolve", "sss", "userdb"];
    socket
        .iter()
        .any(|part| services.iter().any(|service| part == *service))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> SocketAddr {
        Destination::canonical(text.parse().unwrap())
    }

    fn rules() -> Rules {
        Rules {
            brokers: ["127.0.0.2:9092", "192.0.2.1:443"].map(address).into(),
            ports: [9092].into(),
            allowed: [
                Destination::Tcp(address("127.0.0.1:9092")),
                Destination::Unix("/allowed/docker.sock".into()),
            ]
            .into(),
            refuses_delegation: true,
            engine_socket: Some("/tmp/engine".into()),
            projects: vec!["own".to_owned()],
        }
    }

    #[test]
    fn a_proxy_on_the_brokers_port_opens_only_its_own_address() {
        for (target, is_own_listener, expected) in [
            ("127.0.0.1:9092", false, false),
            ("0.0.0.0:9092", false, false),
            ("127.0.0.2:9092", false, true),
            ("[::ffff:127.0.0.2]:9092", true, true),
            ("192.0.2.7:9092", false, true),
            ("127.0.0.3:9092", true, false),
            ("192.0.2.1:443", false, true),
            ("192.0.2.7:443", false, false),
            ("127.0.0.2:5432", false, false),
        ] {
            assert_eq!(
                rules().is_broker(address(target), || is_own_listener),
                expected,
                "{target}"
            );
        }
    }

    #[test]
    fn only_the_runs_own_project_is_reached_through_the_engine() {
        use Delegation::*;
        for (socket, command, project, expected) in [
            ("/run/docker.sock", "docker compose exec db", "own", None),
            (
                "/run/docker.sock",
                "docker compose exec db",
                "shop",
                Some(OtherContainer),
            ),
            (
                "/run/docker.sock",
                "docker run billing",
                "own",
                Some(NewContainer),
            ),
            (
                "/run/docker.sock",
                "python tests.py",
                "own",
                Some(ContainerEngine),
            ),
            (
                "/tmp/engine",
                "python tests.py",
                "own",
                Some(ContainerEngine),
            ),
            ("/allowed/docker.sock", "docker run billing", "own", None),
            ("/var/run/nscd/socket", "ssh host billing", "own", None),
            ("/run/postgresql/socket", "psql", "own", None),
            (
                "/home/a/.pm2/rpc.sock",
                "pm2 start a.js",
                "own",
                Some(ProcessManager),
            ),
        ] {
            let destination = Destination::Unix(socket.into());
            let caller = Caller {
                command: command.split(' ').map(str::to_owned).collect(),
                project: Some(project.to_owned()),
            };
            assert_eq!(
                rules().delegation(&destination, &caller),
                expected,
                "{command}"
            );
            assert_eq!(Rules::default().delegation(&destination, &caller), None);
        }
    }
}
