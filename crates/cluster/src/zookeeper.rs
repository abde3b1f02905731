//! How brokers and ZooKeeper servers start in ZooKeeper mode. Pure.
//!
//! The start script of both Kafka 3.9 images supports only KRaft. Nodes therefore run
//! `kafka-run-class.sh`, and all their properties are in a file. A ZooKeeper server takes the place
//! of a dedicated controller, including its port.

use std::collections::BTreeMap;

use super::properties::{self, CONFIG_DIR, CONTROLLER_PORT, LOG_DIR, Wiring};
use super::{ClusterError, RunId};
use chaos_kafka::properties::property_line;
use chaos_model::{ClusterConfig, NetworkMode};

/// The shell command that runs a main class with Kafka's class path.
const RUN_CLASS: &str = "exec /opt/kafka/bin/kafka-run-class.sh";
const KRAFT_ONLY: [&str; 4] = [
    "node.id",
    "process.roles",
    "controller.quorum.voters",
    "controller.listener.names",
];

/// Sessions expire at the next tick. The bounds are wide so that ZooKeeper does not silently
/// replace `zookeeper.session.timeout.ms`.
const SERVER_PROPERTIES: &str = "tickTime=2000\ninitLimit=10\nsyncLimit=5\nminSessionTimeout=1000\nmaxSessionTimeout=3600000\n\
    maxClientCnxns=0\nadmin.enableServer=false\n4lw.commands.whitelist=srvr,dump\n";

/// A broker exits if the znode of its previous session still exists. In production a supervisor
/// restarts it until that session has expired; this script waits instead. `$1` is the znode, and
/// the other arguments are servers as `HOST PORT`.
const AWAIT_EXPIRY: &str = r#"trap 'exit 143' TERM; znode=$1; shift
exists() { for server in "$@"; do echo dump | nc -w 1 $server; done 2>/dev/null | grep -q "$znode\$"; }
if exists "$@"; then echo "waiting until the previous ZooKeeper session has released $znode"; fi
while exists "$@"; do sleep 0.25; done"#;

/// What differs from a KRaft node.
#[derive(Debug)]
pub(super) struct Launch {
    pub(super) command: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
    /// The content of `server.properties`, without secrets.
    pub(super) properties: String,
    pub(super) logging: String,
}

/// # Errors
/// [`ClusterError::ReservedProperty`] if the plan sets a property that the wiring depends on.
pub(super) fn launch(
    spec: &ClusterConfig,
    run: &RunId,
    all: &[Wiring],
    node: &Wiring,
    request_log: bool,
) -> Result<Launch, ClusterError> {
    let mut environment = properties::script_environment(spec, request_log);
    let logging = logging(spec, &environment);
    environment
        .entry("KAFKA_LOG4J_OPTS".into())
        .or_insert_with(|| format!("-Dlog4j.configuration=file:{CONFIG_DIR}/log4j.properties"));
    let shell = |script: String| {
        vec![
            "/bin/sh".to_owned(),
            "-c".to_owned(),
            script,
            "sh".to_owned(),
        ]
    };
    if node.client.is_none() {
        // The plan's JVM options are meant for brokers.
        environment.remove("KAFKA_OPTS");
        let main = format!(
            "{RUN_CLASS} org.apache.zookeeper.server.quorum.QuorumPeerMain \
             {CONFIG_DIR}/server.properties"
        );
        let command = shell(format!(
            "mkdir -p {LOG_DIR} && echo {} >{LOG_DIR}/myid && {main}",
            node.id
        ));
        return Ok(Launch {
            command,
            environment,
            properties: server_properties(spec, run, all, node),
            logging,
        });
    }
    // The fallback image then loads the broker's classes from its archive.
    environment.insert("CHAOS_CLASS_ARCHIVE".into(), "kafka".into());
    let servers: Vec<String> = all
        .iter()
        .filter_map(|server| properties::controller_address(spec.network, run, server))
        .collect();
    let mut command = shell(format!(
        "{AWAIT_EXPIRY}\n{RUN_CLASS} kafka.Kafka {CONFIG_DIR}/server.properties"
    ));
    command.push(format!("/brokers/ids/{}", node.id));
    command.extend(servers.iter().map(|server| server.replace(':', " ")));

    let mut generated = properties::generated(spec, run, all, node)?;
    generated.retain(|name, _| !KRAFT_ONLY.contains(&name.as_str()));
    generated.insert("broker.id".into(), node.id.to_string());
    // ZooKeeper starts at the same time.
    generated.insert("zookeeper.connection.timeout.ms".into(), "90000".into());
    let generated: String = generated
        .iter()
        .map(|(name, value)| property_line(name, value))
        .collect();
    // Of two lines with the same name, the later applies.
    let properties = [
        generated,
        properties::file(spec),
        property_line("zookeeper.connect", &servers.join(",")),
    ]
    .concat();
    Ok(Launch {
        command,
        environment,
        properties,
        logging,
    })
}

fn server_properties(spec: &ClusterConfig, run: &RunId, all: &[Wiring], node: &Wiring) -> String {
    let mut lines = format!("{SERVER_PROPERTIES}dataDir={LOG_DIR}\n");
    lines += &match node
        .controller
        .filter(|_| spec.network == NetworkMode::Host)
    {
        Some(port) => format!("clientPortAddress=127.0.0.1\nclientPort={port}\n"),
        None => format!("clientPort={CONTROLLER_PORT}\n"),
    };
    let servers: Vec<&Wiring> = all
        .iter()
        .filter(|server| server.controller.is_some())
        .collect();
    if servers.len() > 1 {
        // A server on its own runs standalone.
        lines.extend(servers.iter().map(|server| {
            format!(
                "server.{}={}:2888:3888\n",
                server.id,
                run.container_name(server.id)
            )
        }));
    }
    lines
}

/// The logging configuration with the levels that the images' start script would take from the
/// environment.
fn logging(spec: &ClusterConfig, environment: &BTreeMap<String, String>) -> String {
    let levels = environment
        .get("KAFKA_LOG4J_LOGGERS")
        .into_iter()
        .flat_map(|list| list.split(','))
        .filter_map(|item| item.split_once('='));
    let levels = levels.map(|(logger, level)| {
        property_line(&format!("log4j.logger.{}", logger.trim()), level.trim())
    });
    std::iter::once(properties::logging(spec, &spec.kafka).1)
        .chain(levels)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::spec;
    use chaos_kafka::properties::parse;
    use chaos_model::Layout;

    /// The launch of one node of two brokers and these servers, and its effective properties.
    fn launched(
        servers: u16,
        network: NetworkMode,
        node: usize,
    ) -> (Launch, BTreeMap<String, String>) {
        let config = [
            ("auto.create.topics.enable", "true"),
            ("zookeeper.connect", "other:1"),
            ("opts", "-Da=b"),
        ];
        let config = config
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let spec = ClusterConfig {
            kafka: "3.9.2".into(),
            uses_zookeeper: true,
            config,
            ..spec(
                Layout::Dedicated {
                    brokers: 2,
                    controllers: servers,
                },
                network,
            )
        };
        let all = properties::wire(
            &spec,
            &(20_001..)
                .take(properties::ports_needed(&spec))
                .collect::<Vec<_>>(),
        );
        let launch = launch(
            &spec,
            &RunId::new("r1").unwrap(),
            &all,
            &all[node - 1],
            true,
        )
        .unwrap();
        let properties = parse(&launch.properties)
            .into_iter()
            .map(|entry| (entry.name, entry.value))
            .collect();
        (launch, properties)
    }

    #[test]
    fn a_broker_connects_to_the_ensemble_and_has_no_kraft_property() {
        let (launch, properties) = launched(3, NetworkMode::Bridge, 2);
        assert_eq!(
            properties["zookeeper.connect"],
            "chaos-r1-3:9093,chaos-r1-4:9093,chaos-r1-5:9093"
        );
        assert_eq!(
            [
                &properties["broker.id"],
                &properties["auto.create.topics.enable"]
            ],
            ["2", "true"]
        );
        assert_eq!(properties["listeners"], "INTERNAL://:9092,CLIENT://:9094");
        assert!(
            KRAFT_ONLY
                .iter()
                .chain(&["opts"])
                .all(|name| !properties.contains_key(*name)),
            "{properties:?}"
        );
        assert_eq!(launch.command[4..6], ["/brokers/ids/2", "chaos-r1-3 9093"]);
        assert_eq!(launch.environment["KAFKA_OPTS"], "-Da=b");
        assert!(
            launch
                .logging
                .ends_with("\nlog4j.logger.kafka.request.logger=DEBUG\n"),
            "{}",
            launch.logging
        );
    }

    #[test]
    fn a_server_is_standalone_or_lists_its_peers() {
        let (launch, properties) = launched(3, NetworkMode::Bridge, 4);
        assert_eq!(
            [&properties["clientPort"], &properties["server.5"]],
            ["9093", "chaos-r1-5:2888:3888"]
        );
        assert!(
            launch.command[2].contains("echo 4 >")
                && !launch.environment.contains_key("KAFKA_OPTS"),
            "{launch:?}"
        );
        let (_, properties) = launched(1, NetworkMode::Host, 3);
        assert_eq!(
            [&properties["clientPortAddress"], &properties["clientPort"]],
            ["127.0.0.1", "20005"]
        );
        assert!(!properties.contains_key("server.3"));
        assert_eq!(
            launched(1, NetworkMode::Host, 1).1["zookeeper.connect"],
            "127.0.0.1:20005"
        );
    }
}
