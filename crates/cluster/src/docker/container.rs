//! Builds the container definitions of a node: image, environment, labels, limits and published
//! ports. No I/O.
//!
//! On a bridge network a node is two containers. The *anchor* only holds the node's address, name
//! and published ports, and Kafka runs in a second container in the anchor's network namespace. A
//! kill therefore ends the process but not the host: peers get an immediate connection refusal
//! instead of a timeout, and the node returns with the same address. Without anchors the engine
//! reassigns addresses, so two nodes that were down together could swap them, and peers with cached
//! addresses would reach the wrong node.

use std::collections::{BTreeMap, HashMap};

use bollard::models::{
    ContainerCreateBody, EndpointIpamConfig, EndpointSettings, HostConfig, HostConfigLogConfig,
    NetworkingConfig, PortBinding,
};

use crate::properties::{self, Wiring};
use crate::subnet::Subnet;
use crate::{RunId, labels};
use chaos_common::digits::joined;
use chaos_common::ids::BrokerId;
use chaos_model::{ClusterConfig, NetworkMode};

/// The engine keeps four log files of this size per node.
const LOG_FILE_SIZE: &str = "64m";
const LOG_FILES: &str = "4";
/// Memory limit of an anchor, which runs only a sleeping shell.
const ANCHOR_MEMORY_BYTES: i64 = 64 << 20;
const START_SCRIPT: &str = "/etc/kafka/docker/run";
/// Formats the log directory `$2` like `$1`, if that one is formatted. A tmpfs is empty after a
/// restart, and the start script formats either all directories or none. Kafka generates the
/// missing directory id, and so treats the disk as a replacement.
const FORMAT_EMPTY_DISK: &str = r#"if [ -f "$1/meta.properties" ]; then grep -v '^directory.id=' "$1/meta.properties" >"$2/meta.properties"; fi"#;

pub(super) struct ContainerSettings<'a> {
    pub(super) spec: &'a ClusterConfig,
    pub(super) run: &'a RunId,
    pub(super) image: &'a str,
    pub(super) labels: HashMap<String, String>,
}

/// The request that creates a node's anchor. Any image with a shell would do, and Kafka's is
/// already present.
pub(super) fn anchor(
    common: &ContainerSettings<'_>,
    node: &Wiring,
    subnet: Subnet,
) -> ContainerCreateBody {
    let run = common.run;
    let name = common.run.container_name(node.id);
    let bindings = published(node);
    let own_labels = [
        (labels::ANCHOR_OF, node.id.to_string()),
        (labels::PORTS, joined(node.ports(), ",")),
    ];
    ContainerCreateBody {
        image: Some(common.image.to_owned()),
        hostname: Some(name),
        entrypoint: Some(vec!["/bin/sh".to_owned(), "-c".to_owned()]),
        cmd: Some(vec!["while :; do sleep 3600; done".to_owned()]),
        labels: Some(with(common.labels.clone(), own_labels)),
        exposed_ports: Some(bindings.keys().cloned().collect()),
        host_config: Some(HostConfig {
            memory: Some(ANCHOR_MEMORY_BYTES),
            // Routes are changed in the anchor, so the Kafka container does not need this
            // capability.
            cap_add: common
                .spec
                .links
                .nodes
                .then(|| vec!["NET_ADMIN".to_owned()]),
            network_mode: Some(run.network_name()),
            port_bindings: Some(bindings),
            ..HostConfig::default()
        }),
        networking_config: Some(NetworkingConfig {
            endpoints_config: Some(HashMap::from([(
                run.network_name(),
                endpoint(run, node.id, subnet),
            )])),
        }),
        ..ContainerCreateBody::default()
    }
}

/// A node's endpoint on the run's network. Peers use the Kafka container's name, so the anchor gets
/// it as an alias.
pub(super) fn endpoint(run: &RunId, node: BrokerId, subnet: Subnet) -> EndpointSettings {
    let address = EndpointIpamConfig {
        ipv4_address: Some(subnet.address_of(node).to_string()),
        ..EndpointIpamConfig::default()
    };
    EndpointSettings {
        aliases: Some(vec![run.container_name(node)]),
        ipam_config: Some(address),
        ..EndpointSettings::default()
    }
}

pub(super) fn node(
    common: &ContainerSettings<'_>,
    node: &Wiring,
    environment: BTreeMap<String, String>,
) -> ContainerCreateBody {
    let memory = i64::try_from(common.spec.memory_bytes).unwrap_or(i64::MAX);
    let network = match common.spec.network {
        NetworkMode::Host => "host".to_owned(),
        NetworkMode::Bridge => format!("container:{}", common.run.anchor_name(node.id)),
    };
    let log_options = [("max-size", LOG_FILE_SIZE), ("max-file", LOG_FILES)]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let has_small_disk = properties::has_small_disk(common.spec, node);
    let script = format!("{FORMAT_EMPTY_DISK} && exec {START_SCRIPT}");
    let command = [
        "/bin/sh",
        "-c",
        &script,
        "sh",
        properties::LOG_DIR,
        properties::SMALL_DISK,
    ];
    ContainerCreateBody {
        image: Some(common.image.to_owned()),
        cmd: has_small_disk.then(|| command.map(str::to_owned).into()),
        // On a restart, runc 1.1.5 ignores the mode of a tmpfs and lets only root write to it. The
        // official image has another user.
        user: has_small_disk.then(|| "0".to_owned()),
        env: Some(
            environment
                .into_iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
        ),
        labels: Some(with(common.labels.clone(), labels_of(node))),
        // A replacement container inherits these volumes, even if the image does not declare them.
        volumes: Some(vec![
            properties::LOG_DIR.to_owned(),
            properties::CONFIG_DIR.to_owned(),
        ]),
        host_config: Some(HostConfig {
            memory: Some(memory),
            // No swap: a swapping node would measure the disk.
            memory_swap: Some(memory),
            network_mode: Some(network),
            tmpfs: small_disk(common.spec, node),
            log_config: Some(HostConfigLogConfig {
                typ: Some("json-file".to_owned()),
                config: Some(log_options.into()),
            }),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    }
}

/// A tmpfs that any user in the image can write to.
fn small_disk(spec: &ClusterConfig, node: &Wiring) -> Option<HashMap<String, String>> {
    let size_bytes = spec
        .disk
        .filter(|_| properties::has_small_disk(spec, node))?
        .size_bytes;
    Some(HashMap::from([(
        properties::SMALL_DISK.to_owned(),
        format!("size={size_bytes},mode=1777"),
    )]))
}

fn with(
    mut labels: HashMap<String, String>,
    extra_labels: impl IntoIterator<Item = (&'static str, String)>,
) -> HashMap<String, String> {
    labels.extend(
        extra_labels
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value)),
    );
    labels
}

fn labels_of(node: &Wiring) -> Vec<(&'static str, String)> {
    let ports = joined(node.ports(), ",");
    let mut labels = vec![
        (labels::NODE, node.id.to_string()),
        (labels::ROLES, node.roles().to_owned()),
        (labels::PORTS, ports),
    ];
    labels.extend(
        node.client
            .map(|port| (labels::CLIENT_PORT, port.to_string())),
    );
    labels.extend(
        node.proxy
            .map(|port| (labels::PROXY_PORT, port.to_string())),
    );
    labels.extend(
        node.controller
            .map(|port| (labels::CONTROLLER_PORT, port.to_string())),
    );
    labels
}

/// The node's ports that are published on 127.0.0.1.
fn published(node: &Wiring) -> HashMap<String, Option<Vec<PortBinding>>> {
    let ports = [
        (properties::CLIENT_PORT, node.client),
        (properties::CONTROLLER_PORT, node.controller),
    ];
    let binding = |port: u16| PortBinding {
        host_ip: Some("127.0.0.1".to_owned()),
        host_port: Some(port.to_string()),
    };
    ports
        .into_iter()
        .filter_map(|(inside, outside)| {
            Some((format!("{inside}/tcp"), Some(vec![binding(outside?)])))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_model::Layout;

    fn wiring(
        id: i32,
        client: Option<u16>,
        controller: Option<u16>,
        internal: Option<u16>,
    ) -> Wiring {
        Wiring {
            id: BrokerId(id),
            client,
            controller,
            internal,
            proxy: None,
            replication_proxy: None,
            joins_later: false,
        }
    }

    /// A node's anchor and its Kafka container.
    fn requests(network: NetworkMode, node: &Wiring) -> (ContainerCreateBody, ContainerCreateBody) {
        let spec = crate::fixtures::spec(Layout::Combined { nodes: 1 }, network);
        let labels = HashMap::from([(labels::RUN.to_owned(), "r1".to_owned())]);
        let run = RunId::new("r1").unwrap();
        let common = ContainerSettings {
            spec: &spec,
            run: &run,
            image: "apache/kafka:4.3.0",
            labels,
        };
        (
            anchor(&common, node, "172.19.0.0/16".parse().unwrap()),
            super::node(&common, node, BTreeMap::from([("A".into(), "b".into())])),
        )
    }

    #[test]
    fn the_anchor_holds_name_and_ports_and_kafka_joins_it() {
        let node = wiring(1, Some(20_001), Some(20_002), None);
        let (anchor, kafka) = requests(NetworkMode::Bridge, &node);
        let host = anchor.host_config.unwrap();
        let bindings = host.port_bindings.unwrap();
        for (inside, outside) in [("9094/tcp", "20001"), ("9093/tcp", "20002")] {
            let binding = &bindings[inside].as_ref().unwrap()[0];
            assert_eq!(
                (binding.host_ip.as_deref(), binding.host_port.as_deref()),
                (Some("127.0.0.1"), Some(outside))
            );
        }
        assert_eq!(bindings.len(), 2);
        assert_eq!(anchor.hostname.as_deref(), Some("chaos-r1-1"));
        let endpoints = anchor.networking_config.unwrap().endpoints_config.unwrap();
        let endpoint = &endpoints["chaos-r1"];
        assert_eq!(
            endpoint.aliases.as_deref(),
            Some(["chaos-r1-1".to_owned()].as_slice())
        );
        assert_eq!(
            endpoint
                .ipam_config
                .as_ref()
                .unwrap()
                .ipv4_address
                .as_deref(),
            Some("172.19.0.2")
        );

        let host = kafka.host_config.unwrap();
        assert_eq!(
            host.network_mode.as_deref(),
            Some("container:chaos-r1-1-anchor")
        );
        assert_eq!(
            (host.memory, host.memory_swap),
            (Some(768 << 20), Some(768 << 20))
        );
        assert_eq!(
            host.auto_remove, None,
            "a killed node must come back with its data"
        );
    }

    #[test]
    fn an_empty_disk_is_formatted_on_a_restart_only_and_gets_no_directory_id() {
        let data = tempfile::tempdir().unwrap();
        let disk = tempfile::tempdir().unwrap();
        let start = || {
            let status = std::process::Command::new("/bin/sh")
                .args(["-c", FORMAT_EMPTY_DISK, "sh"])
                .args([data.path(), disk.path()])
                .status();
            assert!(status.unwrap().success());
            std::fs::read_to_string(disk.path().join("meta.properties")).ok()
        };
        assert_eq!(start(), None);
        std::fs::write(
            data.path().join("meta.properties"),
            "node.id=2\ndirectory.id=d\nversion=1\ncluster.id=c\n",
        )
        .unwrap();
        assert_eq!(
            start().as_deref(),
            Some("node.id=2\nversion=1\ncluster.id=c\n")
        );
    }

    #[test]
    fn on_the_hosts_network_nothing_is_published() {
        let node = wiring(1, Some(20_001), None, Some(20_003));
        let (_, kafka) = requests(NetworkMode::Host, &node);
        let host = kafka.host_config.unwrap();
        assert_eq!(
            (host.port_bindings, kafka.hostname, kafka.exposed_ports),
            (None, None, None)
        );
        assert_eq!(host.network_mode.as_deref(), Some("host"));
        assert_eq!(kafka.labels.unwrap()[labels::PORTS], "20001,20003");
    }

    #[test]
    fn labels_contain_everything_that_a_later_process_needs() {
        let node = wiring(4, None, Some(20_002), None);
        let (anchor, kafka) = requests(NetworkMode::Bridge, &node);
        let labels = kafka.labels.unwrap();
        assert_eq!(labels[labels::RUN], "r1");
        assert_eq!(labels[labels::NODE], "4");
        assert_eq!(labels[labels::ROLES], "controller");
        assert_eq!(labels[labels::CONTROLLER_PORT], "20002");
        assert!(!labels.contains_key(labels::CLIENT_PORT));
        let labels = anchor.labels.unwrap();
        assert_eq!(
            (
                labels[labels::RUN].as_str(),
                labels[labels::ANCHOR_OF].as_str()
            ),
            ("r1", "4")
        );
        assert!(!labels.contains_key(labels::NODE));
    }
}
