//! Keeps an application from reaching the brokers of an existing cluster without its proxy, where
//! no namespace would confine it.
//!
//! The kernel blocks the brokers' ports for a command, where that is possible. For the other cases,
//! such as a container, chaos watches the application's connections and ends the run at the first
//! one to a broker.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use procfs_core::net::{TcpNetEntries, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};

use super::app::App;
use super::resources::Processes;
use crate::cluster::proxy::Launcher;
use crate::ids::HostPort;
use crate::model::AppSpec;

const INTERVAL: Duration = Duration::from_millis(250);

/// Ports below this one belong to other protocols too. Brokers behind an ingress have 443, which
/// the application may need for HTTPS.
const FIRST_REGISTERED_PORT: u16 = 1024;

/// The ports that the kernel can block for this application. Landlock knows no addresses, so a port
/// is blocked for every host.
pub(super) fn blockable_ports(spec: &AppSpec, brokers: &[HostPort]) -> BTreeSet<u16> {
    if spec.is_container() || !Launcher::can_block() {
        return BTreeSet::new();
    }
    let ports = brokers.iter().map(|broker| broker.port);
    ports
        .filter(|port| *port >= FIRST_REGISTERED_PORT && spec.listen != Some(*port))
        .collect()
}

/// Kills an application that has a connection to a broker, and records the address in it.
pub(super) async fn watch(apps: Vec<Arc<App>>, brokers: Vec<HostPort>) {
    let mut addresses = BTreeSet::new();
    for broker in &brokers {
        // A broker whose name cannot be resolved is out of the application's reach too.
        addresses.extend(
            tokio::net::lookup_host((&*broker.host, broker.port))
                .await
                .into_iter()
                .flatten(),
        );
    }
    loop {
        tokio::time::sleep(INTERVAL).await;
        let processes = Processes::read();
        for app in &apps {
            for root in app.pids().into_values() {
                if let Some(broker) = connection_to(&addresses, root, &processes.descendants(root))
                {
                    app.kill_all();
                    let _ = app.bypassed_to.set(broker);
                }
            }
        }
    }
}

/// The first of `addresses` to which one of the processes is connected. They share the network
/// namespace of `root`.
fn connection_to(addresses: &BTreeSet<SocketAddr>, root: i32, pids: &[i32]) -> Option<SocketAddr> {
    let mut sockets = BTreeSet::new();
    for pid in pids {
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd"))
            .into_iter()
            .flatten()
            .flatten();
        sockets.extend(descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok()));
    }
    // Of these, the tables of sockets depend only on the byte order.
    let system = ExplicitSystemInfo {
        boot_time_secs: 0,
        ticks_per_second: 0,
        page_size: 0,
        is_little_endian: cfg!(target_endian = "little"),
    };
    for table in ["tcp", "tcp6"] {
        let Ok(TcpNetEntries(entries)) =
            TcpNetEntries::from_file(format!("/proc/{root}/net/{table}"), &system)
        else {
            continue;
        };
        for entry in entries {
            // A JVM reaches IPv4 addresses through IPv6 sockets.
            let remote = SocketAddr::new(
                entry.remote_address.ip().to_canonical(),
                entry.remote_address.port(),
            );
            let is_own =
                || sockets.contains(std::path::Path::new(&format!("socket:[{}]", entry.inode)));
            if entry.state == TcpState::Established && addresses.contains(&remote) && is_own() {
                return Some(remote);
            }
        }
    }
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::net::{TcpListener, TcpStream};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_the_applications_own_connection_to_a_broker_is_found() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [broker, database] = listeners
            .each_ref()
            .map(|listener| listener.local_addr().unwrap());
        let _of_the_proxy = TcpStream::connect(broker).unwrap();
        for (target, expected) in [(database, None), (broker, Some(broker))] {
            let child = format!(
                "exec 3<>/dev/tcp/127.0.0.1/{}; echo; read -r _",
                target.port()
            );
            let mut command = Command::new("bash");
            command
                .args(["-c", "bash -c \"$0\"; true", &child])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped());
            let mut shell = command.spawn().unwrap();
            BufReader::new(shell.stdout.as_mut().unwrap())
                .read_line(&mut String::new())
                .unwrap();
            let root = shell.id().cast_signed();
            assert_eq!(
                connection_to(&[broker].into(), root, &Processes::read().descendants(root)),
                expected
            );
            drop(shell.stdin.take());
            shell.wait().unwrap();
        }
    }

    #[test]
    fn https_and_the_port_of_the_proxy_stay_open() {
        let brokers = [443, 9092, 9093].map(|port| HostPort::new("kafka", port));
        let command = AppSpec {
            listen: Some(9092),
            ..AppSpec::default()
        };
        let expected = if Launcher::can_block() {
            BTreeSet::from([9093])
        } else {
            BTreeSet::new()
        };
        assert_eq!(blockable_ports(&command, &brokers), expected);
        assert!(
            blockable_ports(
                &AppSpec {
                    image: Some("a".to_owned()),
                    ..command
                },
                &brokers
            )
            .is_empty()
        );
    }
}
