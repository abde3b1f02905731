//! Creates the run's network with a known subnet, and disconnects and reconnects nodes.
//!
//! A disconnected node keeps running, but its anchor loses its address and published ports. Clients
//! on this machine use the published port, so their connections are closed and new ones refused.
//! Only peers see timeouts.

use std::collections::{BTreeSet, HashMap};
use std::sync::OnceLock;

use bollard::models::{
    Ipam, IpamConfig, NetworkConnectRequest, NetworkCreateRequest, NetworkDisconnectRequest,
};
use bollard::query_parameters::InspectNetworkOptions;
use parking_lot::{Mutex, MutexGuard};

use super::{DockerCluster, UpOptions, action_result, container};
use crate::daemon::{engine_error, if_exists};
use crate::properties::{INTERNAL_PORT, Wiring};
use crate::proxy::{AppSubnet, LinkProxy, ProxiedBroker};
use crate::subnet::Subnet;
use crate::{ClusterError, Progress};
use chaos_common::ids::BrokerId;

/// Maximum subnets tried. Any cluster that starts at the same time can take one first.
const SUBNET_ATTEMPTS: u32 = 32;
/// Part of the engine's error message if the subnet was taken in the meantime.
const OVERLAP_ERROR: &str = "overlaps";

/// Cached state of a run's network. Empty on the host network.
#[derive(Debug, Default)]
pub(super) struct RunNetwork {
    subnet: OnceLock<Subnet>,
    pub(super) replication_proxy: OnceLock<LinkProxy>,
    /// Nodes that this process disconnected. Only these need to be inspected.
    disconnected: Mutex<BTreeSet<BrokerId>>,
}

impl RunNetwork {
    pub(super) fn disconnected(&self) -> MutexGuard<'_, BTreeSet<BrokerId>> {
        self.disconnected.lock()
    }
}

impl DockerCluster {
    /// Creates the run's network. The engine knows which subnets are free, but containers can have
    /// static addresses only in an explicitly configured one. So the network is created once to
    /// obtain a subnet, and then recreated with it.
    pub(super) async fn set_up_network(
        &self,
        labels: HashMap<String, String>,
    ) -> Result<Subnet, ClusterError> {
        let name = self.run.network_name();
        let mut attempt = 1;
        loop {
            self.create_network(labels.clone(), None)
                .await
                .map_err(engine_error(format!("create the network {name}")))?;
            let subnet = self.subnet_in_use().await?;
            self.daemon
                .client()
                .remove_network(&name)
                .await
                .map_err(engine_error(format!("remove the network {name}")))?;
            match self.create_network(labels.clone(), Some(subnet)).await {
                Ok(()) => return Ok(*self.network.subnet.get_or_init(|| subnet)),
                Err(error)
                    if attempt < SUBNET_ATTEMPTS && error.to_string().contains(OVERLAP_ERROR) =>
                {
                    attempt += 1;
                }
                Err(error) => {
                    return Err(engine_error(format!("create the network {name}"))(error));
                }
            }
        }
    }

    /// Starts a proxy on the network's gateway, and makes the brokers advertise it to each other.
    pub(super) fn proxy_replication(
        &self,
        subnet: Subnet,
        wirings: &mut [Wiring],
        options: &UpOptions,
    ) -> Result<(), ClusterError> {
        let leg = |node: &Wiring| ProxiedBroker {
            broker: node.id,
            port: 0,
            target: (subnet.address_of(node.id), INTERNAL_PORT).into(),
        };
        let legs = Vec::from_iter(wirings.iter().filter(|node| node.client.is_some()).map(leg));
        let started = LinkProxy::start_in(
            AppSubnet::parse(&subnet.to_string(), None),
            &legs,
            &options.clock,
            options.seed,
        );
        let proxy = started.map_err(|error| {
            let hint = "slow links between brokers need a container engine that shares this \
                        machine's network";
            ClusterError::LinkProxy {
                source: std::io::Error::other(format!("{error}; {hint}")),
            }
        })?;
        for node in wirings {
            node.replication_proxy = proxy
                .listener(node.id)
                .map(|listener| (subnet.address_of(BrokerId(0)), listener.port).into());
        }
        self.network.replication_proxy.get_or_init(|| proxy);
        Ok(())
    }

    /// A firewall such as ufw drops connections from containers to the gateway. The cluster would
    /// still become ready, and then never replicate.
    pub(super) async fn check_gateway(
        &self,
        subnet: Subnet,
        from: BrokerId,
        options: &UpOptions,
    ) -> Result<(), ClusterError> {
        let gateway = subnet.address_of(BrokerId(0));
        let anchor = self.run.anchor_name(from);
        match self.daemon.reaches_gateway(&anchor, gateway).await? {
            Some(true) => {}
            Some(false) => {
                return Err(ClusterError::GatewayBlocked {
                    gateway,
                    subnet: subnet.to_string(),
                });
            }
            None => (options.progress)(Progress::EngineWarning {
                message: format!(
                    "cannot check that brokers reach their proxy at {gateway}: the image has \
                     neither nc nor bash"
                ),
            }),
        }
        Ok(())
    }

    async fn create_network(
        &self,
        labels: HashMap<String, String>,
        subnet: Option<Subnet>,
    ) -> Result<(), bollard::errors::Error> {
        let ipam = subnet.map(|subnet| {
            let config = IpamConfig {
                subnet: Some(subnet.to_string()),
                ip_range: Some(subnet.upper_half().to_string()),
                gateway: Some(subnet.address_of(BrokerId(0)).to_string()),
                ..IpamConfig::default()
            };
            Ipam {
                config: Some(vec![config]),
                ..Ipam::default()
            }
        });
        let request = NetworkCreateRequest {
            name: self.run.network_name(),
            labels: Some(labels),
            ipam,
            ..NetworkCreateRequest::default()
        };
        self.daemon
            .client()
            .create_network(request)
            .await
            .map(|_| ())
    }

    async fn subnet_in_use(&self) -> Result<Subnet, ClusterError> {
        let network = self.run.network_name();
        let response = self
            .daemon
            .client()
            .inspect_network(&network, None::<InspectNetworkOptions>)
            .await;
        let response = response.map_err(engine_error(format!("inspect the network {network}")))?;
        let configs = response
            .ipam
            .and_then(|ipam| ipam.config)
            .unwrap_or_default();
        let subnets: Vec<String> = configs
            .into_iter()
            .filter_map(|config| config.subnet)
            .collect();
        let fitting = subnets.iter().find_map(|subnet| subnet.parse().ok());
        fitting.ok_or_else(|| ClusterError::TooFewAddresses {
            network,
            subnets: subnets.join(", "),
        })
    }

    /// The subnet of the run's network; `None` if the nodes use the host network.
    pub(super) async fn subnet(&self) -> Result<Option<Subnet>, ClusterError> {
        if let Some(subnet) = self.network.subnet.get() {
            return Ok(Some(*subnet));
        }
        Ok(if_exists(self.subnet_in_use().await)?
            .map(|subnet| *self.network.subnet.get_or_init(|| subnet)))
    }

    pub(super) async fn disconnect_node(&self, node: BrokerId) -> Result<(), ClusterError> {
        if self.subnet().await?.is_none() {
            return Err(ClusterError::refused(
                node,
                "disconnected",
                "it uses the host network",
            ));
        }
        if !self.is_on_network(node).await? {
            return Err(ClusterError::refused(
                node,
                "disconnected",
                "it is already disconnected",
            ));
        }
        let request = NetworkDisconnectRequest {
            container: self.run.anchor_name(node),
            force: None,
        };
        // Set before the call, because an interrupted call may have taken effect.
        self.network.disconnected().insert(node);
        action_result(
            node,
            "disconnected",
            self.daemon
                .client()
                .disconnect_network(&self.run.network_name(), request)
                .await,
        )
    }

    /// Reconnects a node with its original address, name and ports.
    pub(super) async fn reconnect_node(&self, node: BrokerId) -> Result<(), ClusterError> {
        let Some(subnet) = self.subnet().await? else {
            return Err(ClusterError::refused(
                node,
                "connected",
                "it uses the host network",
            ));
        };
        if self.is_on_network(node).await? {
            return Err(ClusterError::refused(
                node,
                "connected",
                "it is already connected",
            ));
        }
        let endpoint = container::endpoint(&self.run, node, subnet);
        let request = NetworkConnectRequest {
            container: self.run.anchor_name(node),
            endpoint_config: Some(endpoint),
        };
        action_result(
            node,
            "connected",
            self.daemon
                .client()
                .connect_network(&self.run.network_name(), request)
                .await,
        )?;
        self.network.disconnected().remove(&node);
        Ok(())
    }

    /// Whether the engine reports the node as connected. A node without an anchor is on the host
    /// network.
    pub(super) async fn is_on_network(&self, node: BrokerId) -> Result<bool, ClusterError> {
        self.container(node)?;
        let Some(anchor) = if_exists(self.daemon.inspect(&self.run.anchor_name(node)).await)?
        else {
            return Ok(true);
        };
        let networks = anchor
            .network_settings
            .and_then(|settings| settings.networks)
            .unwrap_or_default();
        Ok(networks.contains_key(&self.run.network_name()))
    }
}
