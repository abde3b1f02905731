//! Node properties that `chaos` sets itself. Plan validation drops them with a note, and the
//! cluster rejects them.

/// Properties derived from the run's layout and ports. Overriding one would break the cluster.
pub const RESERVED_PROPERTIES: [&str; 15] = [
    "node.id",
    "broker.id",
    "cluster.id",
    "process.roles",
    "listeners",
    "advertised.listeners",
    "advertised.host.name",
    "controller.listener.names",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
];

/// Whether the image's start scripts read this setting from the environment, as `opts` from
/// `KAFKA_OPTS`.
pub fn is_script_setting(name: &str) -> bool {
    let name = name.to_lowercase();
    name == "opts"
        || name.ends_with(".opts")
        || ["log4j.", "tools.log4j.", "jmx."]
            .iter()
            .any(|prefix| name.starts_with(prefix))
}
