//! A node's configuration: listeners, properties and logging. Pure.
//!
//! Generated properties are environment variables, as `apache/kafka` defines them: `KAFKA_` and the
//! name in capitals, `.` as `_`, `-` as `___`, `_` as `__`. The plan's properties are a file,
//! because the image mangles backslashes and some names in variables.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use sha2::{Digest, Sha256};

use super::{ClusterError, Node, RunId};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_kafka::properties::property_line;
use chaos_model::{
    ClusterConfig, NetworkMode, RESERVED_PROPERTIES, SecuritySpec, is_script_setting,
};

/// Port of the listener between brokers, inside the cluster's own network.
pub(crate) const INTERNAL_PORT: u16 = 9092;
/// Port of the controller's listener, inside the cluster's own network.
pub(crate) const CONTROLLER_PORT: u16 = 9093;
/// Port of the clients' listener inside the container; it is advertised as the published one.
pub(crate) const CLIENT_PORT: u16 = 9094;

/// Where a node keeps its data: in an anonymous volume, which a replacement can take over and which
/// is removed with its last container.
pub(crate) const LOG_DIR: &str = "/var/lib/kafka/data";
pub(super) const CONFIG_DIR: &str = "/mnt/shared/config";
/// Mount point of the small disk. The metadata log stays in the first log directory.
pub(crate) const SMALL_DISK: &str = "/tmp/kafka-small-disk";

/// A node and the ports of 127.0.0.1 that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wiring {
    pub(crate) id: BrokerId,
    /// The client listener, published or (on the host network) bound; `None` for a dedicated
    /// controller.
    pub(crate) client: Option<u16>,
    /// The controller's listener, published or bound; `None` for a node that is broker only.
    pub(crate) controller: Option<u16>,
    /// The inter-broker listener, on the host network only.
    pub(crate) internal: Option<u16>,
    /// Whether it is started by a step.
    pub(crate) joins_later: bool,
    /// The proxy's listener for this broker, if any. The broker then advertises it.
    pub(crate) proxy: Option<u16>,
    /// What it advertises to the other brokers, if that is not its own listener.
    pub(crate) replication_proxy: Option<std::net::SocketAddr>,
}

impl Wiring {
    pub(crate) fn ports(&self) -> Vec<u16> {
        [self.client, self.controller, self.internal, self.proxy]
            .into_iter()
            .flatten()
            .collect()
    }

    /// `process.roles`.
    pub(crate) fn roles(&self) -> &'static str {
        match (self.client.is_some(), self.controller.is_some()) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            (false, _) => "controller",
        }
    }

    pub(crate) fn node(&self) -> Node {
        Node {
            id: self.id,
            is_broker: self.client.is_some(),
            is_controller: self.controller.is_some(),
            client_listener: self.client.map(|port| HostPort::new("127.0.0.1", port)),
            proxy_listener: self.proxy.map(|port| HostPort::new("127.0.0.1", port)),
            controller_listener: self
                .controller
                .map(|port| (Ipv4Addr::LOCALHOST, port).into()),
            joins_later: self.joins_later,
        }
    }
}

pub fn ports_needed(spec: &ClusterConfig) -> usize {
    let brokers = spec.layout.brokers().len() + usize::from(spec.joining);
    let internal = if spec.network == NetworkMode::Host {
        brokers
    } else {
        0
    };
    let proxy = if spec.links.clients { brokers } else { 0 };
    brokers + spec.layout.controllers().len() + internal + proxy
}

/// Assigns ports to the nodes. `ports` must have [`ports_needed`] entries.
pub(crate) fn wire(spec: &ClusterConfig, ports: &[u16]) -> Vec<Wiring> {
    let brokers = spec.layout.brokers();
    let controllers = spec.layout.controllers();
    let joiners = spec.joiners();
    let mut ports = ports.iter().copied();
    let mut next_if = |needed: bool| if needed { ports.next() } else { None };
    spec.layout
        .nodes()
        .into_iter()
        .chain(joiners.iter().copied())
        .map(|id| {
            let joins_later = joiners.contains(&id);
            let is_broker = joins_later || brokers.contains(&id);
            Wiring {
                id,
                client: next_if(is_broker),
                controller: next_if(controllers.contains(&id)),
                internal: next_if(is_broker && spec.network == NetworkMode::Host),
                joins_later,
                proxy: next_if(is_broker && spec.links.clients),
                replication_proxy: None,
            }
        })
        .collect()
}

/// The generated properties of a node that the plan does not override.
///
/// # Errors
/// [`ClusterError::ReservedProperty`] if the plan sets a property that the wiring depends on.
pub(super) fn generated(
    spec: &ClusterConfig,
    run: &RunId,
    all: &[Wiring],
    node: &Wiring,
) -> Result<BTreeMap<String, String>, ClusterError> {
    let mut properties = own_properties(spec, run, all, node);
    for name in spec.config.keys() {
        if RESERVED_PROPERTIES.contains(&name.as_str()) {
            return Err(ClusterError::ReservedProperty { name: name.clone() });
        }
        // The environment would override the file.
        properties.remove(&name.to_lowercase());
    }
    let mut brokers = all
        .iter()
        .filter(|other| other.client.is_some())
        .zip(spec.racks.iter().cycle());
    properties.extend(
        brokers
            .find(|(broker, _)| broker.id == node.id)
            .map(|(_, rack)| ("broker.rack".into(), rack.clone())),
    );
    Ok(properties)
}

/// The environment of one node's container in KRaft mode. It fails as [`generated`] does.
pub(crate) fn environment(
    spec: &ClusterConfig,
    run: &RunId,
    all: &[Wiring],
    node: &Wiring,
    request_log: bool,
) -> Result<BTreeMap<String, String>, ClusterError> {
    let mut environment = script_environment(spec, request_log);
    environment.extend(
        generated(spec, run, all, node)?
            .into_iter()
            .map(|(name, value)| (variable_of(&name), value)),
    );
    environment.insert("CLUSTER_ID".into(), cluster_id(run));
    Ok(environment)
}

/// With this variable, the start script of Kafka 4 replaces the root logger by one without an
/// appender. [`logging`] sets the level instead.
const ROOT_LEVEL: &str = "KAFKA_LOG4J_ROOT_LOGLEVEL";

pub(super) fn script_environment(
    spec: &ClusterConfig,
    request_log: bool,
) -> BTreeMap<String, String> {
    let settings = spec
        .config
        .iter()
        .filter(|(name, _)| is_script_setting(name));
    let mut environment: BTreeMap<String, String> = settings
        .map(|(name, value)| (variable_of(name), value.clone()))
        .collect_tree();
    environment.remove(ROOT_LEVEL);
    let heap_mib = spec.heap_bytes >> 20;
    // Use the serial collector: with several nodes on few cores, parallel collectors compete for
    // CPU and need extra memory.
    let jvm = "-server -XX:+UseSerialGC -Djava.awt.headless=true";
    environment.insert(
        "KAFKA_HEAP_OPTS".into(),
        format!("-Xms{heap_mib}m -Xmx{heap_mib}m"),
    );
    environment.insert("KAFKA_JVM_PERFORMANCE_OPTS".into(), jvm.into());
    if request_log {
        environment.insert(
            "KAFKA_LOG4J_LOGGERS".into(),
            "kafka.request.logger=DEBUG".into(),
        );
    }
    environment
}

/// The plan's properties, as lines of `server.properties`.
pub(crate) fn file(spec: &ClusterConfig) -> String {
    let properties = spec
        .config
        .iter()
        .filter(|(name, _)| !is_script_setting(name));
    properties
        .map(|(name, value)| property_line(&name.to_lowercase(), value))
        .collect()
}

/// Name and content of the logging configuration. The image's own keeps controller, authorizer and
/// request logs inside the container.
pub(crate) fn logging(spec: &ClusterConfig, kafka: &str) -> (&'static str, String) {
    let level = spec
        .config
        .iter()
        .find(|(name, _)| variable_of(name) == ROOT_LEVEL)
        .map_or("INFO", |(_, level)| level.trim());
    let level: String = level.chars().filter(char::is_ascii_alphabetic).collect();
    let (name, template) = if kafka.starts_with("3.") {
        ("log4j.properties", include_str!("logging/log4j.properties"))
    } else {
        ("log4j2.yaml", include_str!("logging/log4j2.yaml"))
    };
    (name, template.replace("@LEVEL@", &level))
}

fn own_properties(
    spec: &ClusterConfig,
    run: &RunId,
    all: &[Wiring],
    node: &Wiring,
) -> BTreeMap<String, String> {
    let brokers = spec.layout.brokers().len();
    let replication = brokers.min(3).to_string();
    let in_sync_min = brokers.min(2).to_string();
    let protocol = spec
        .security
        .as_ref()
        .map_or("PLAINTEXT", SecuritySpec::protocol);
    let voters: Vec<String> = all
        .iter()
        .filter_map(|voter| {
            Some(format!(
                "{}@{}",
                voter.id,
                controller_address(spec.network, run, voter)?
            ))
        })
        .collect();
    let mut properties: BTreeMap<String, String> = [
        ("node.id", node.id.to_string()),
        ("process.roles", node.roles().into()),
        ("controller.quorum.voters", voters.join(",")),
        ("controller.listener.names", "CONTROLLER".into()),
        (
            "listener.security.protocol.map",
            format!("INTERNAL:PLAINTEXT,CONTROLLER:{protocol},CLIENT:{protocol}"),
        ),
        ("inter.broker.listener.name", "INTERNAL".into()),
        (
            "listeners",
            listeners(spec.network, run, node, ListenerKind::Bound),
        ),
        (
            "log.dirs",
            if has_small_disk(spec, node) {
                format!("{LOG_DIR},{SMALL_DISK}")
            } else {
                LOG_DIR.into()
            },
        ),
        ("offsets.topic.replication.factor", replication.clone()),
        (
            "transaction.state.log.replication.factor",
            replication.clone(),
        ),
        ("transaction.state.log.min.isr", in_sync_min.clone()),
        (
            "share.coordinator.state.topic.replication.factor",
            replication,
        ),
        ("share.coordinator.state.topic.min.isr", in_sync_min),
        ("group.initial.rebalance.delay.ms", "0".into()),
        // Producing to a misspelled topic must fail instead of creating it.
        ("auto.create.topics.enable", "false".into()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into();
    if node.client.is_some() {
        properties.insert(
            "advertised.listeners".into(),
            listeners(spec.network, run, node, ListenerKind::Advertised),
        );
    }
    if !spec.racks.is_empty() {
        properties.insert(
            "replica.selector.class".into(),
            "org.apache.kafka.common.replica.RackAwareReplicaSelector".into(),
        );
    }
    properties
}

pub(crate) fn has_small_disk(spec: &ClusterConfig, node: &Wiring) -> bool {
    spec.disk.is_some_and(|disk| disk.broker == node.id)
}

#[derive(Clone, Copy, PartialEq)]
enum ListenerKind {
    Bound,
    Advertised,
}

/// `listeners` or `advertised.listeners`. The controller's listener is not advertised: the voters'
/// list says where it is.
fn listeners(network: NetworkMode, run: &RunId, node: &Wiring, side: ListenerKind) -> String {
    let name = run.container_name(node.id);
    let on_host = |port: u16| format!("127.0.0.1:{port}");
    let mut entries = Vec::new();
    if let Some(client) = node.client {
        // Advertise the proxy, so that clients still go through it after a metadata refresh.
        let client = node
            .proxy
            .filter(|_| side == ListenerKind::Advertised)
            .unwrap_or(client);
        let (internal, client) = match (network, side) {
            (NetworkMode::Host, _) => (on_host(node.internal.unwrap_or_default()), on_host(client)),
            (NetworkMode::Bridge, ListenerKind::Bound) => {
                (format!(":{INTERNAL_PORT}"), format!(":{CLIENT_PORT}"))
            }
            (NetworkMode::Bridge, ListenerKind::Advertised) => (
                node.replication_proxy.map_or_else(
                    || format!("{name}:{INTERNAL_PORT}"),
                    |proxy| proxy.to_string(),
                ),
                on_host(client),
            ),
        };
        entries.extend([
            format!("INTERNAL://{internal}"),
            format!("CLIENT://{client}"),
        ]);
    }
    if let (Some(controller), ListenerKind::Bound) = (node.controller, side) {
        let address = if network == NetworkMode::Host {
            on_host(controller)
        } else {
            format!(":{CONTROLLER_PORT}")
        };
        entries.push(format!("CONTROLLER://{address}"));
    }
    entries.join(",")
}

pub(super) fn controller_address(
    network: NetworkMode,
    run: &RunId,
    node: &Wiring,
) -> Option<String> {
    let port = node.controller?;
    Some(match network {
        NetworkMode::Host => format!("127.0.0.1:{port}"),
        NetworkMode::Bridge => format!("{}:{CONTROLLER_PORT}", run.container_name(node.id)),
    })
}

/// The variable that carries a property.
fn variable_of(property: &str) -> String {
    let name = property
        .replace('_', "__")
        .replace('-', "___")
        .replace('.', "_")
        .to_uppercase();
    format!("KAFKA_{name}")
}

/// The cluster's id: 16 bytes from the run's id, in Kafka's base64 (URL-safe, no padding).
fn cluster_id(run: &RunId) -> String {
    let mut digest = Sha256::digest(format!("cluster {run}").as_bytes());
    // A leading dash would be parsed as a command-line option. Kafka avoids it too.
    digest[0] &= 0x7f;
    BASE64_URL_SAFE_NO_PAD.encode(&digest[..16])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::spec;
    use chaos_model::Layout;

    fn run() -> RunId {
        RunId::new("r1").unwrap()
    }

    fn environment_of(spec: &ClusterConfig, node: usize) -> BTreeMap<String, String> {
        let ports: Vec<u16> = (20_001..).take(ports_needed(spec)).collect();
        let all = wire(spec, &ports);
        environment(spec, &run(), &all, &all[node - 1], false).unwrap()
    }

    #[test]
    fn a_broker_that_joins_is_wired_like_the_others_and_has_no_vote() {
        for (layout, network, expected) in [
            (
                Layout::Combined { nodes: 1 },
                NetworkMode::Bridge,
                "INTERNAL://chaos-r1-2:9092,CLIENT://127.0.0.1:20003",
            ),
            (
                Layout::Combined { nodes: 1 },
                NetworkMode::Host,
                "INTERNAL://127.0.0.1:20005,CLIENT://127.0.0.1:20004",
            ),
        ] {
            let spec = ClusterConfig {
                joining: 1,
                ..spec(layout, network)
            };
            let first = environment_of(&spec, 1);
            let joiner = environment_of(&spec, 2);
            assert_eq!(joiner["KAFKA_ADVERTISED_LISTENERS"], expected);
            assert_eq!(
                (
                    joiner["KAFKA_NODE_ID"].as_str(),
                    joiner["KAFKA_PROCESS_ROLES"].as_str()
                ),
                ("2", "broker")
            );
            for shared in [
                "KAFKA_CONTROLLER_QUORUM_VOTERS",
                "CLUSTER_ID",
                "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR",
            ] {
                assert_eq!(joiner[shared], first[shared]);
            }
            assert!(
                !first["KAFKA_CONTROLLER_QUORUM_VOTERS"].contains("2@"),
                "{first:?}"
            );
        }
    }

    #[test]
    fn listeners_of_clients_and_controllers_are_secured_alike_and_nothing_secret_is_in_the_environment()
     {
        let security = SecuritySpec {
            tls: true,
            login: None,
            valid: None,
        };
        for (security, protocol) in [(None, "PLAINTEXT"), (Some(security), "SSL")] {
            let spec = ClusterConfig {
                security,
                ..spec(Layout::Combined { nodes: 1 }, NetworkMode::Bridge)
            };
            let environment = environment_of(&spec, 1);
            let expected = format!("INTERNAL:PLAINTEXT,CONTROLLER:{protocol},CLIENT:{protocol}");
            assert_eq!(
                environment["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"],
                expected
            );
            assert!(
                environment
                    .keys()
                    .all(|name| !name.contains("SSL") && !name.contains("SASL")),
                "{environment:?}"
            );
        }
    }

    #[test]
    fn racks_are_assigned_in_turn_and_enable_follower_fetching() {
        let spec = ClusterConfig {
            racks: vec!["a".into(), "b".into()],
            ..spec(Layout::Combined { nodes: 3 }, NetworkMode::Bridge)
        };
        for (node, rack) in [(1, "a"), (2, "b"), (3, "a")] {
            let environment = environment_of(&spec, node);
            assert_eq!(
                (
                    environment["KAFKA_BROKER_RACK"].as_str(),
                    environment.get("KAFKA_RACKS")
                ),
                (rack, None)
            );
            assert!(
                environment["KAFKA_REPLICA_SELECTOR_CLASS"].ends_with("RackAwareReplicaSelector")
            );
        }
    }

    #[test]
    fn listeners_and_voters_follow_layout_and_network() {
        let combined = Layout::Combined { nodes: 2 };
        let apart = Layout::Dedicated {
            brokers: 1,
            controllers: 1,
        };
        let cases = [
            (
                spec(combined, NetworkMode::Bridge),
                2,
                "broker,controller",
                "INTERNAL://:9092,CLIENT://:9094,CONTROLLER://:9093",
                Some("INTERNAL://chaos-r1-2:9092,CLIENT://127.0.0.1:20003"),
                "1@chaos-r1-1:9093,2@chaos-r1-2:9093",
            ),
            (
                spec(combined, NetworkMode::Host),
                1,
                "broker,controller",
                "INTERNAL://127.0.0.1:20003,CLIENT://127.0.0.1:20001,CONTROLLER://127.0.0.1:20002",
                Some("INTERNAL://127.0.0.1:20003,CLIENT://127.0.0.1:20001"),
                "1@127.0.0.1:20002,2@127.0.0.1:20005",
            ),
            (
                spec(apart, NetworkMode::Bridge),
                1,
                "broker",
                "INTERNAL://:9092,CLIENT://:9094",
                Some("INTERNAL://chaos-r1-1:9092,CLIENT://127.0.0.1:20001"),
                "2@chaos-r1-2:9093",
            ),
            (
                spec(apart, NetworkMode::Bridge),
                2,
                "controller",
                "CONTROLLER://:9093",
                None,
                "2@chaos-r1-2:9093",
            ),
            (
                spec(apart, NetworkMode::Host),
                2,
                "controller",
                "CONTROLLER://127.0.0.1:20003",
                None,
                "2@127.0.0.1:20003",
            ),
        ];
        for (spec, node, roles, bound, advertised, voters) in cases {
            let environment = environment_of(&spec, node);
            let name = format!("node {node} of {spec:?}");
            assert_eq!(environment["KAFKA_PROCESS_ROLES"], roles, "{name}");
            assert_eq!(environment["KAFKA_LISTENERS"], bound, "{name}");
            assert_eq!(
                environment
                    .get("KAFKA_ADVERTISED_LISTENERS")
                    .map(String::as_str),
                advertised,
                "{name}"
            );
            assert_eq!(
                environment["KAFKA_CONTROLLER_QUORUM_VOTERS"], voters,
                "{name}"
            );
        }
    }

    #[test]
    fn a_proxied_broker_advertises_the_proxy_port_and_binds_its_own() {
        let mut spec = spec(Layout::Combined { nodes: 2 }, NetworkMode::Bridge);
        spec.links.clients = true;
        let environment = environment_of(&spec, 2);
        assert_eq!(
            environment["KAFKA_LISTENERS"],
            "INTERNAL://:9092,CLIENT://:9094,CONTROLLER://:9093"
        );
        assert_eq!(
            environment["KAFKA_ADVERTISED_LISTENERS"],
            "INTERNAL://chaos-r1-2:9092,CLIENT://127.0.0.1:20006"
        );
    }

    #[test]
    fn internal_topics_fit_the_brokers() {
        for (brokers, replication, in_sync_min) in
            [(1, "1", "1"), (2, "2", "2"), (3, "3", "2"), (5, "3", "2")]
        {
            let environment = environment_of(
                &spec(
                    Layout::Dedicated {
                        brokers,
                        controllers: 1,
                    },
                    NetworkMode::Bridge,
                ),
                1,
            );
            assert_eq!(
                environment["KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR"],
                replication
            );
            assert_eq!(
                environment["KAFKA_TRANSACTION_STATE_LOG_MIN_ISR"],
                in_sync_min
            );
        }
    }

    #[test]
    fn the_plan_overrides_all_but_reserved_properties() {
        let mut spec = spec(Layout::Combined { nodes: 1 }, NetworkMode::Bridge);
        spec.config
            .insert("auto.create.topics.enable".into(), "true".into());
        spec.config
            .insert("broker.session.timeout.ms".into(), "9000".into());
        let environment = environment_of(&spec, 1);
        assert_eq!(environment.get("KAFKA_AUTO_CREATE_TOPICS_ENABLE"), None);
        assert_eq!(
            file(&spec),
            "auto.create.topics.enable=true\nbroker.session.timeout.ms=9000\n"
        );

        for name in RESERVED_PROPERTIES {
            let spec = ClusterConfig {
                config: BTreeMap::from([(name.into(), "x".into())]),
                ..spec.clone()
            };
            let all = wire(&spec, &[20_001, 20_002]);
            let error = super::environment(&spec, &run(), &all, &all[0], false).unwrap_err();
            assert!(
                error.is_request_fault() && error.to_string().contains(name),
                "{error}"
            );
        }
    }

    #[test]
    fn the_plans_properties_are_escaped_in_a_file_and_script_settings_are_variables() {
        let config = [
            ("kafka.metrics.reporters", "a"),
            ("rules", r"s/\d//"),
            ("opts", "-Da=b"),
            ("log4j.loggers", "x=WARN"),
        ];
        let config = config
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let spec = ClusterConfig {
            config,
            ..spec(Layout::Combined { nodes: 1 }, NetworkMode::Bridge)
        };
        assert_eq!(file(&spec), "kafka.metrics.reporters=a\nrules=s/\\\\d//\n");
        let environment = environment_of(&spec, 1);
        assert_eq!(
            (
                environment["KAFKA_OPTS"].as_str(),
                environment["KAFKA_LOG4J_LOGGERS"].as_str()
            ),
            ("-Da=b", "x=WARN")
        );
        assert!(
            environment
                .keys()
                .all(|name| !name.contains("METRICS") && !name.contains("RULES")),
            "{environment:?}"
        );
    }

    #[test]
    fn the_heap_and_the_request_log_have_variables_of_their_own() {
        let spec = spec(Layout::Combined { nodes: 1 }, NetworkMode::Bridge);
        let all = wire(&spec, &[20_001, 20_002]);
        let environment = super::environment(&spec, &run(), &all, &all[0], true).unwrap();
        assert_eq!(environment["KAFKA_HEAP_OPTS"], "-Xms384m -Xmx384m");
        assert_eq!(
            environment["KAFKA_LOG4J_LOGGERS"],
            "kafka.request.logger=DEBUG"
        );
    }

    #[test]
    fn property_names_become_variables_as_the_image_reads_them() {
        for (property, variable) in [
            ("node.id", "KAFKA_NODE_ID"),
            ("log.segment.bytes", "KAFKA_LOG_SEGMENT_BYTES"),
            ("a_b.c-d", "KAFKA_A__B_C___D"),
        ] {
            assert_eq!(variable_of(property), variable);
        }
    }

    #[test]
    fn cluster_ids_are_valid_kafka_uuids() {
        let first = cluster_id(&RunId::new("r1").unwrap());
        let second = cluster_id(&RunId::new("r2").unwrap());
        assert_ne!(first, second);
        for id in [&first, &second] {
            assert_eq!(id.len(), 22);
            assert!(!id.starts_with('-'));
            assert!(
                id.chars()
                    .all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_'),
                "{id}"
            );
            // The last digit carries two bits only.
            assert!("AQgw".contains(id.chars().last().unwrap()), "{id}");
        }
    }

    #[test]
    fn ports_are_assigned_without_gaps() {
        for (layout, network, wanted) in [
            (Layout::Combined { nodes: 3 }, NetworkMode::Bridge, 6),
            (Layout::Combined { nodes: 3 }, NetworkMode::Host, 9),
            (
                Layout::Dedicated {
                    brokers: 3,
                    controllers: 1,
                },
                NetworkMode::Bridge,
                4,
            ),
            (
                Layout::Dedicated {
                    brokers: 3,
                    controllers: 1,
                },
                NetworkMode::Host,
                7,
            ),
        ] {
            let mut spec = spec(layout, network);
            assert_eq!(ports_needed(&spec), wanted);
            spec.links.clients = true;
            let wanted = wanted + 3;
            assert_eq!(ports_needed(&spec), wanted, "the proxy has one per broker");
            let ports: Vec<u16> = (20_001..).take(wanted).collect();
            let used: Vec<u16> = wire(&spec, &ports).iter().flat_map(Wiring::ports).collect();
            assert_eq!(used, ports, "{spec:?}");
        }
    }

    #[test]
    fn the_root_log_level_is_in_the_file_and_not_in_the_environment() {
        let spec = ClusterConfig {
            config: [("log4j.root.loglevel".to_owned(), "WARN".to_owned())].into(),
            ..ClusterConfig::default()
        };
        assert!(!script_environment(&spec, false).contains_key(ROOT_LEVEL));
        assert!(
            logging(&spec, "4.3.0").1.contains("level: \"WARN\"")
                && logging(&spec, "3.9.2")
                    .1
                    .contains("rootLogger=WARN, stdout")
        );
    }
}
