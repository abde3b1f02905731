//! ZooKeeper mode. The public `ClusterSpec` cannot gain a field, so the mode is an entry of its `config`.
//!
//! The layout is then always `Dedicated`, and its controllers are the ZooKeeper servers.

use super::ClusterSpec;

/// The entry of `ClusterSpec::config` that holds `metadata = "zookeeper"`. It is not passed to brokers.
pub(crate) const METADATA: &str = "chaos:metadata";
pub(crate) const ZOOKEEPER: &str = "zookeeper";

impl ClusterSpec {
    pub(crate) fn uses_zookeeper(&self) -> bool {
        self.config.get(METADATA).is_some_and(|mode| mode == ZOOKEEPER)
    }
}

/// Whether this Kafka version can run with ZooKeeper. Kafka 4.0 removed the mode.
pub(crate) fn supports_zookeeper(kafka: &str) -> bool {
    kafka.starts_with("3.")
}
