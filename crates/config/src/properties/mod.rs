//! The spellings of Kafka properties, and which properties a run sets itself. Pure.
//!
//! A plan stores each property under its Java name.

mod client_catalog;
pub mod command_config;
pub mod consumer_config;
mod merge;
pub mod names;
pub mod producer_config;
pub mod server_config;
pub mod unsupported;

pub use merge::{Context, Files, inline, merged, validated, values};

use self::client_catalog::Client;
use self::names::Owner;
use self::producer_config::librdkafka_names;
use crate::grammar::problem::Problem;
use crate::grammar::raw::{Fields, Property};
use chaos_model::{EngineKind, RESERVED_PROPERTIES, units};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Broker,
    Topic,
    Producer(EngineKind),
    Consumer(EngineKind),
}

const LOADS_NO_PLUGINS: &str = "chaos loads no plug-ins into this client";

/// Client properties that a run sets itself, with the reason.
pub const SET_FOR_CLIENTS: [(&[&str], &str); 8] = [
    (
        &["bootstrap.servers", "metadata.broker.list"],
        "clients connect to the run's cluster",
    ),
    (
        &["client.id", "group.id"],
        "it is derived from the group's `name`",
    ),
    (
        &["key.serializer", "value.serializer"],
        "chaos generates the records; configure them with `record`",
    ),
    (
        &["key.deserializer", "value.deserializer"],
        "chaos reads records as bytes",
    ),
    (
        &["partitioner"],
        "every engine maps keys to partitions as the Java producer does",
    ),
    (
        &[
            "enable.auto.offset.store",
            "enable.partition.eof",
            "offset.store.method",
            "offset.store.path",
            "share.acknowledgement.mode",
        ],
        "chaos tracks the offsets",
    ),
    (&["plugin.library.paths"], LOADS_NO_PLUGINS),
    (
        &[
            "debug",
            "log_level",
            "statistics.interval.ms",
            "delivery.report.only.error",
            "enabled_events",
            "internal.termination.signal",
            "log.queue",
        ],
        "chaos sets it to measure the client",
    ),
];

/// Whether a name is written as an environment variable, such as `KAFKA_NUM_IO_THREADS`.
pub fn is_variable(name: &str) -> bool {
    !name.contains(|c: char| c == '.' || c.is_lowercase())
}

/// The name in lower case with dots. An environment variable is translated as Kafka's container
/// images do.
pub(crate) fn dotted(name: &str) -> String {
    let name = name.trim();
    if !is_variable(name) {
        return name.to_lowercase();
    }
    let name = name
        .strip_prefix("KAFKA_CFG_")
        .or_else(|| name.strip_prefix("KAFKA_"))
        .unwrap_or(name);
    name.to_lowercase()
        .replace('_', ".")
        .replace("...", "-")
        .replace("..", "_")
}

pub fn is_security(name: &str) -> bool {
    const PREFIXES: [&str; 9] = [
        "security.",
        "ssl.",
        "sasl.",
        "enable.ssl.",
        "enable.sasl.",
        "https.ca.",
        "listener.name.",
        "authorizer.",
        "principal.builder.",
    ];
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || server_config::AUTHORIZER_PROPERTIES.contains(&name)
}

impl Scope {
    /// The property under its Java name, with its value trimmed, in that name's unit and in Kafka's
    /// letter case.
    pub fn canonical(self, name: &str, value: &str) -> (String, String) {
        let name = dotted(name);
        let value = value.trim();
        match self {
            Self::Broker | Self::Topic => {
                let value = server_config::respelled(self, &name, value);
                (name, value)
            }
            Self::Producer(engine) => {
                let name = name.strip_prefix("producer.").unwrap_or(&name);
                let value = client_catalog::long_form(engine, Client::Producer, name, value);
                let (name, value) = librdkafka_names::to_java(name, value, engine);
                (name.to_owned(), producer_config::respelled(name, value))
            }
            Self::Consumer(engine) => {
                let name = name.strip_prefix("consumer.").unwrap_or(&name);
                let value = client_catalog::long_form(engine, Client::Consumer, name, value);
                let (name, value) = consumer_config::to_java(name, value);
                (name.to_owned(), value.to_owned())
            }
        }
    }

    /// Why the run ignores the plan's value, if it sets this property itself.
    pub fn set_by_run(self, name: &str) -> Option<&'static str> {
        match (self, name) {
            (Self::Topic, _) => None,
            (Self::Broker, "heap.opts") => Some("`heap` in [cluster] sets the heap"),
            (Self::Broker, "jvm.performance.opts") => {
                Some("chaos chooses the JVM's options; add others with `KAFKA_OPTS`")
            }
            (Self::Broker, _) => (RESERVED_PROPERTIES.contains(&name)
                || name == "security.inter.broker.protocol")
                .then_some("chaos derives it from the nodes and ports of each run"),
            (
                Self::Consumer(_),
                "config.providers" | "interceptor.classes" | "metric.reporters",
            ) => Some(LOADS_NO_PLUGINS),
            _ => SET_FOR_CLIENTS
                .iter()
                .find(|(names, _)| names.contains(&name))
                .map(|(_, reason)| *reason),
        }
    }

    /// Whether any client of this kind has the property. `name` is canonical.
    fn client_has(self, name: &str) -> bool {
        match self {
            Self::Producer(_) => producer_config::exists(name),
            Self::Consumer(_) => consumer_config::exists(name),
            Self::Broker | Self::Topic => false,
        }
    }

    /// A message and a hint if the engine or Kafka version has no such property.
    pub fn unavailable(self, name: &str, kafka: &str) -> Option<(String, String)> {
        match self {
            Self::Broker | Self::Topic => server_config::unavailable(self, name, kafka),
            Self::Producer(engine) => producer_config::unavailable(name, engine)
                .map(|finding| (finding.message, finding.hint)),
            Self::Consumer(engine) => consumer_config::unavailable(name, engine)
                .map(|rejection| (rejection.message, rejection.hint)),
        }
    }
}

/// The properties that take effect in a group of producers or consumers.
pub fn client_properties(fields: &Fields<'_>, scope: Scope, context: Context<'_>) -> Vec<Property> {
    let mut properties = merged(fields, scope, context);
    drop_those_of_other_clients(fields, scope, &mut properties);
    warn_of_other_releases(fields, scope, context.kafka, &properties);
    properties
}

/// The Java client silently ignores a property that only its other releases have.
pub(crate) fn warn_of_other_releases(
    fields: &Fields<'_>,
    scope: Scope,
    kafka: &str,
    properties: &[Property],
) {
    let client = match scope {
        Scope::Producer(EngineKind::Java) => Client::Producer,
        Scope::Consumer(EngineKind::Java) => Client::Consumer,
        _ => return,
    };
    for Property { key, key_span, .. } in properties {
        if let Some(definition) = client_catalog::find(EngineKind::Java, client, key)
            && !server_config::is_among(kafka, definition.releases)
        {
            let message = format!("`{key}` is ignored: the Java client of Kafka {kafka} lacks it");
            let hint = format!(
                "remove it, or set `kafka` in [cluster] to a release that has it: {}",
                definition.releases.replace(',', ", ")
            );
            fields
                .problems
                .push(Problem::warning(key_span.clone(), message).hint(hint));
        }
    }
}

/// Producers and consumers often share their properties, and each ignores the other's with a
/// warning.
pub fn drop_those_of_other_clients(
    fields: &Fields<'_>,
    scope: Scope,
    properties: &mut Vec<Property>,
) {
    properties.retain(|Property { key, key_span, .. }| {
        let other = match scope {
            Scope::Producer(_) => Owner::Consumer,
            _ => Owner::Producer,
        };
        // These are errors that name the table to use.
        let has_table = is_security(key) || key.starts_with("transaction");
        if scope.client_has(key) || has_table || !other.has(key) {
            return true;
        }
        let message = format!("`{key}` is ignored: it is {}", other.property());
        let problem = Problem::warning(key_span.clone(), message);
        fields.problems.push(problem.hint(other.where_to_set()));
        false
    });
}

/// The hint for a number that was written with a unit, such as "30s" or "64 KB".
fn without_unit(name: &str, value: &str) -> String {
    let number = match name.rsplit('.').next() {
        Some("ms") => units::duration(value).map(|time| time.as_millis()).ok(),
        Some("bytes" | "size" | "memory") => units::size(value).map(u128::from).ok(),
        _ => None,
    };
    match number {
        Some(number) => format!("write the number without a unit: `\"{name}\" = {number}`"),
        None => "write the number without a unit".to_owned(),
    }
}

/// Whether any broker or client could use the value of this property from a file. No other value is
/// read or stored.
pub fn is_read_from_files(name: &str) -> bool {
    let engines = [EngineKind::Java, EngineKind::Librdkafka];
    let mut scopes = engines
        .map(Scope::Producer)
        .into_iter()
        .chain(engines.map(Scope::Consumer))
        .chain([Scope::Broker]);
    scopes.any(|scope| {
        let (name, _) = scope.canonical(name, "");
        let exists = match scope {
            Scope::Broker | Scope::Topic => server_config::is_public(&name),
            Scope::Producer(_) | Scope::Consumer(_) => scope.client_has(&name),
        };
        let is_compared = matches!(name.as_str(), "security.protocol" | "sasl.mechanism");
        is_compared || exists && !is_security(&name) && scope.set_by_run(&name).is_none()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_leads_to_the_java_name() {
        let native = Scope::Producer(EngineKind::Native);
        let librdkafka = Scope::Producer(EngineKind::Librdkafka);
        for (scope, written, expected) in [
            (
                Scope::Broker,
                "KAFKA_NUM_IO_THREADS= 4 ",
                "num.io.threads=4",
            ),
            (
                Scope::Broker,
                "KAFKA_CFG_COMPRESSION_TYPE=ZSTD",
                "compression.type=zstd",
            ),
            (Scope::Broker, "KAFKA_A___B__C_D=X", "a-b_c.d=X"),
            (
                Scope::Broker,
                "KAFKA_PRODUCER_ID_EXPIRATION_MS=9",
                "producer.id.expiration.ms=9",
            ),
            (
                Scope::Topic,
                "cleanup.policy=Compact, DELETE",
                "cleanup.policy=compact,delete",
            ),
            (
                Scope::Topic,
                "message.timestamp.type=logappendtime",
                "message.timestamp.type=LogAppendTime",
            ),
            (native, "KAFKA_PRODUCER_ACKS=ALL", "acks=all"),
            (native, "compression.codec=LZ4", "compression.type=lz4"),
            (
                native,
                "message.timeout.ms=0",
                "delivery.timeout.ms=2147483647",
            ),
            (native, "socket.send.buffer.bytes=0", "send.buffer.bytes=-1"),
            (native, "queue.buffering.max.kbytes=2", "buffer.memory=2048"),
            (
                librdkafka,
                "queue.buffering.max.kbytes=2",
                "queue.buffering.max.kbytes=2",
            ),
            (
                Scope::Consumer(EngineKind::Java),
                "fetch.wait.max.ms=5",
                "fetch.max.wait.ms=5",
            ),
            (
                Scope::Consumer(EngineKind::Java),
                "auto.offset.reset=Smallest",
                "auto.offset.reset=earliest",
            ),
        ] {
            let (name, value) = written.split_once('=').unwrap();
            let (name, value) = scope.canonical(name, value);
            assert_eq!(format!("{name}={value}"), expected);
        }
    }
}
