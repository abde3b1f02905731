//! The broker properties that can be changed at runtime.
//!
//! The list follows `DynamicBrokerConfig` in Kafka 3.9 to 4.3, without the properties of encrypted
//! listeners. A name that is not listed is only a warning, because the broker has the final say,
//! except on an existing cluster.

use crate::prelude::*;
use chaos_config::properties;
use chaos_config::properties::Scope;

const LISTENER_PREFIX: &str = "listener.name.";

const DYNAMIC: &[&str] = &[
    "background.threads",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "log.cleaner.backoff.ms",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "log.cleaner.io.max.bytes.per.second",
    "log.cleaner.max.compaction.lag.ms",
    "log.cleaner.min.cleanable.ratio",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleaner.threads",
    "log.cleanup.policy",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.index.interval.bytes",
    "log.index.size.max.bytes",
    "log.local.retention.bytes",
    "log.local.retention.ms",
    "log.message.downconversion.enable",
    "log.message.timestamp.after.max.ms",
    "log.message.timestamp.before.max.ms",
    "log.message.timestamp.difference.max.ms",
    "log.message.timestamp.type",
    "log.preallocate",
    "log.retention.bytes",
    "log.retention.ms",
    "log.roll.jitter.ms",
    "log.roll.ms",
    "log.segment.bytes",
    "log.segment.delete.delay.ms",
    "max.connection.creation.rate",
    "max.connections",
    "max.connections.per.ip",
    "max.connections.per.ip.overrides",
    "message.max.bytes",
    "metric.reporters",
    "min.insync.replicas",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "producer.id.expiration.ms",
    "remote.fetch.max.wait.ms",
    "remote.list.offsets.request.timeout.ms",
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.copy.max.bytes.per.second",
    "remote.log.manager.fetch.max.bytes.per.second",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    "transaction.partition.verification.enable",
    "unclean.leader.election.enable",
];

/// Prefixes of the properties that delete, rewrite or weaken the records of every topic. Restoring
/// the value does not undo the damage.
const IRREVERSIBLE: &[&str] = &[
    "log.cleaner.delete.retention.",
    "log.cleaner.max.compaction.lag.",
    "log.cleaner.min.",
    "log.cleanup.policy",
    "log.index.size.max.bytes",
    "log.local.retention.",
    "log.message.timestamp.",
    "log.remote.",
    "log.retention.",
    "log.roll.",
    "log.segment.bytes",
    "producer.id.expiration.ms",
    "transaction.partition.verification.enable",
    "unclean.leader.election.enable",
];

/// Prefixes of the dynamic properties that can keep clients from connecting, load code, or exhaust
/// the heap at every start of the broker.
const BLOCKING: &[&str] = &[
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.io.buffer.size",
    "max.connection",
    "metric.reporters",
];

/// Why a broker property must not be changed on a cluster that others use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    Irreversible,
    /// The broker may not accept the request that restores it. That includes every unknown
    /// property, such as those of listeners.
    BlocksRepair,
}

pub fn risk_of(name: &str) -> Option<Risk> {
    let name = name.trim().to_ascii_lowercase();
    let is_in = |prefixes: &[&str]| prefixes.iter().any(|start| name.starts_with(start));
    if is_in(IRREVERSIBLE) {
        Some(Risk::Irreversible)
    } else {
        (is_in(BLOCKING) || !DYNAMIC.contains(&name.as_str())).then_some(Risk::BlocksRepair)
    }
}

pub(super) fn warn_of_static(arguments: &Fields<'_>, plan_state: &PlanState<'_>) {
    let is_static = |name: &str| !DYNAMIC.contains(&name) && !name.starts_with(LISTENER_PREFIX);
    let of_set = properties::inline(arguments, "set", Scope::Broker)
        .into_iter()
        .map(|property| (property.key, property.key_span));
    let of_unset = arguments
        .texts("unset")
        .unwrap_or_default()
        .into_iter()
        .map(|name| (name.value.to_owned(), name.span));
    for (name, span) in of_set.chain(of_unset).filter(|(name, _)| is_static(name)) {
        let message = format!("`{name}` is not a known dynamic broker property");
        let hint = "the step fails if the broker rejects the change; set static properties in \
                    `config` of [cluster]";
        plan_state.report(Problem::warning(span, message).hint(hint));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_sorted_and_holds_nothing_twice() {
        assert!(DYNAMIC.is_sorted_by(|left, right| left < right));
    }
}
