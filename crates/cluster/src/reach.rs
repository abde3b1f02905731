//! Checks that this process and the engine's containers can reach each other's ports and files, so
//! that a platform that cannot work is not mistaken for a broken broker or application.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use bollard::query_parameters::InspectNetworkOptions;
use tokio::net::{TcpListener, TcpStream};

use super::daemon::{Daemon, engine_error, if_exists};
use super::proxy::AppSubnet;
use super::{ClusterError, ports};
use chaos_common::retry::{self, Attempt, Limits};

/// An engine in a virtual machine forwards a port shortly after its container has started.
pub(super) const PUBLISH_LIMITS: Limits = Limits {
    retry_for: Duration::from_secs(4),
    timeout: Duration::from_secs(10),
};

/// The shell's exit code for a missing command.
const NOT_FOUND: i64 = 127;

impl Daemon {
    /// Fails if the engine runs on this kernel, but its default bridge is not among this process's
    /// interfaces. It starts no container, and passes where the bridge proves nothing.
    pub async fn check_same_network(&self) -> Result<(), ClusterError> {
        let info = self.info().await?;
        let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let is_rootless = info
            .security_options
            .iter()
            .flatten()
            .any(|option| option == "name=rootless");
        // These have a network of their own, from which they forward published ports.
        if is_rootless
            || info.operating_system.as_deref() == Some("Docker Desktop")
            || info.kernel_version.as_deref() != Some(kernel.trim())
        {
            return Ok(());
        }
        match self.default_gateway().await? {
            // Only this machine's own addresses can be bound. Nothing is sent.
            Some(gateway) if UdpSocket::bind((gateway, 0)).is_err() => {
                Err(ClusterError::OtherNetwork {
                    evidence: format!("its bridge {gateway} is not an address here"),
                })
            }
            _ => Ok(()),
        }
    }

    async fn default_gateway(&self) -> Result<Option<Ipv4Addr>, ClusterError> {
        let found = self
            .client()
            .inspect_network("bridge", None::<InspectNetworkOptions>)
            .await
            .map_err(engine_error("inspect its default network"));
        let Some(network) = if_exists(found)? else {
            return Ok(None);
        };
        // Podman lacks this option, and its bridge exists only while a container uses it.
        let options = network.options.unwrap_or_default();
        if !options.contains_key("com.docker.network.bridge.default_bridge") {
            return Ok(None);
        }
        let configs = network.ipam.and_then(|ipam| ipam.config);
        let subnet = configs.iter().flatten().find_map(|config| {
            AppSubnet::parse(config.subnet.as_deref()?, config.gateway.as_deref())
        });
        Ok(subnet.map(|subnet| subnet.gateway))
    }

    /// Fails if the engine would see an empty directory in place of this one.
    pub async fn check_sees(&self, directory: &Path) -> Result<(), ClusterError> {
        if !directory.starts_with("/tmp") && !directory.starts_with("/var/tmp") {
            return Ok(());
        }
        let root = self.info().await?.docker_root_dir.as_deref();
        if root.is_some_and(|root| root.starts_with("/var/snap/")) {
            return Err(ClusterError::PrivateTmp);
        }
        Ok(())
    }

    /// Whether a container can connect to this machine at its network's gateway. `None`: its image
    /// has no program to try that with.
    pub(super) async fn reaches_gateway(
        &self,
        container: &str,
        gateway: Ipv4Addr,
    ) -> Result<Option<bool>, ClusterError> {
        let no_listener = |source| ClusterError::LinkProxy { source };
        let listener = TcpListener::bind((gateway, 0)).await.map_err(no_listener)?;
        let port = listener.local_addr().map_err(no_listener)?.port();
        let script = format!(
            "command -v nc && exec nc -w 3 {gateway} {port} </dev/null; \
             exec timeout 3 bash -c ': </dev/tcp/{gateway}/{port}'"
        );
        is_reached(listener, self.shell(container, None, &script)).await
    }
}

/// The listener decides, because the variants of `nc` differ in their exit codes.
async fn is_reached(
    listener: TcpListener,
    probe: impl Future<Output = Result<(i64, Vec<u8>), ClusterError>>,
) -> Result<Option<bool>, ClusterError> {
    let (code, _) = tokio::select! {
        Ok(_) = listener.accept() => return Ok(Some(true)),
        finished = probe => finished?,
    };
    if code == NOT_FOUND {
        return Ok(None);
    }
    // The probe may have connected and exited before the runtime saw the connection.
    let queued = listener.into_std().and_then(|listener| listener.accept());
    Ok(Some(queued.is_ok()))
}

/// Fails if a port that a running container publishes does not exist on this loopback interface.
pub(super) async fn check_published(port: u16, limits: Limits) -> Result<(), ClusterError> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let is_missing = retry::run(limits, || async move {
        // Without its userland proxy, Docker holds the port, but connections are refused until the
        // broker listens.
        let is_missing = TcpStream::connect(address).await.is_err() && ports::is_free(port);
        Attempt::new(is_missing, is_missing)
    })
    .await;
    if is_missing == Some(true) {
        return Err(ClusterError::OtherNetwork {
            evidence: format!("it has published {address}, but nothing listens there"),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use serde_json::{Value, json};

    use super::*;
    use crate::fake::FakeEngine;

    /// An engine on this kernel, unless `info` names another.
    async fn engine(mut info: Value, gateway: &'static str) -> (FakeEngine, Daemon) {
        if info["KernelVersion"].is_null() {
            let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
            info["KernelVersion"] = kernel.trim().into();
        }
        let bridge = json!({
            "Options": { "com.docker.network.bridge.default_bridge": "true" },
            "IPAM": { "Config": [{ "Subnet": format!("{gateway}/24"), "Gateway": gateway }] }
        });
        let engine = FakeEngine::start(move |path| match path.split('?').next() {
            Some("/info") => Some(("200 OK", info.to_string())),
            Some("/networks/bridge") => Some(("200 OK", bridge.to_string())),
            _ => None,
        });
        let daemon = Daemon::connect_to(&engine.address()).await.unwrap();
        (engine, daemon)
    }

    #[tokio::test]
    async fn a_mounted_socket_is_distinguished_from_an_engine_that_forwards_ports() {
        const ELSEWHERE: &str = "203.0.113.1";
        for (info, gateway, works) in [
            (json!({}), "127.0.0.1", true),
            (json!({}), ELSEWHERE, false),
            (json!({ "KernelVersion": "other" }), ELSEWHERE, true),
            (
                json!({ "OperatingSystem": "Docker Desktop" }),
                ELSEWHERE,
                true,
            ),
            (
                json!({ "SecurityOptions": ["name=rootless"] }),
                ELSEWHERE,
                true,
            ),
        ] {
            let (_engine, daemon) = engine(info.clone(), gateway).await;
            match daemon.check_same_network().await {
                Ok(()) => assert!(works, "{info}"),
                Err(error) => assert!(
                    !works && error.to_string().contains("--network host"),
                    "{info}: {error}"
                ),
            }
        }
    }

    #[tokio::test]
    async fn a_snap_sees_no_files_in_tmp() {
        const SNAP: &str = "/var/snap/docker/common/var-lib-docker";
        for (root, directory, is_seen) in [
            (SNAP, "/tmp/files", false),
            (SNAP, "/home/ann/tmp/files", true),
            ("/var/lib/docker", "/tmp/files", true),
        ] {
            let (_engine, daemon) = engine(json!({ "DockerRootDir": root }), "127.0.0.1").await;
            match daemon.check_sees(Path::new(directory)).await {
                Ok(()) => assert!(is_seen, "{root} {directory}"),
                Err(error) => assert!(!is_seen && error.to_string().contains("TMPDIR"), "{error}"),
            }
        }
    }

    #[tokio::test]
    async fn a_published_port_must_exist_here() {
        let once = Limits {
            retry_for: Duration::ZERO,
            timeout: Duration::from_secs(120),
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        check_published(port, once).await.unwrap();

        let (_held, refusing) = chaos_common::clock::loopback::closed_port();
        check_published(refusing.port, once).await.unwrap();

        // Nothing can listen on port 0, and it can always be bound.
        let error = check_published(0, once).await.unwrap_err();
        assert!(error.to_string().contains("--network host"), "{error}");
    }

    #[tokio::test]
    async fn only_a_connection_proves_that_the_gateway_is_reached() {
        let listen = || TcpListener::bind("127.0.0.1:0");
        for (connects, code, expected) in [
            (true, 1, Some(true)),
            (false, 1, Some(false)),
            (false, 0, Some(false)),
            (false, NOT_FOUND, None),
        ] {
            let listener = listen().await.unwrap();
            let address = listener.local_addr().unwrap();
            let _stream = connects.then(|| std::net::TcpStream::connect(address).unwrap());
            let reached = is_reached(listener, ready(Ok((code, Vec::new())))).await;
            assert_eq!(reached.unwrap(), expected, "{connects} {code}");
        }
        let listener = listen().await.unwrap();
        let _stream = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert_eq!(is_reached(listener, pending()).await.unwrap(), Some(true));
    }
}
