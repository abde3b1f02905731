//! librdkafka's own names for producer properties: aliases of Java's, and properties that only
//! librdkafka has. Pure.

use super::librdkafka;
use crate::properties::client_catalog::{self, CATALOG, Client, Definition};
use crate::properties::is_security;
use chaos_model::EngineKind;

const INT_MAX: i64 = i32::MAX as i64;

/// librdkafka's name and Java's.
const ALIASES: [(&str, &str); 13] = [
    ("compression.codec", "compression.type"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("sasl.mechanisms", "sasl.mechanism"),
    ("socket.receive.buffer.bytes", "receive.buffer.bytes"),
    ("socket.send.buffer.bytes", "send.buffer.bytes"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// These aliases keep their name for librdkafka, because their Java counterparts set more than one
/// of its properties.
const NARROWER: [&str; 2] = ["queue.buffering.max.kbytes", "socket.timeout.ms"];

/// librdkafka's definition of a property. Security settings are left out: some of them run commands
/// or read files.
pub(super) fn definition(name: &str) -> Option<&'static Definition> {
    client_catalog::find(EngineKind::Librdkafka, Client::Producer, name)
        .filter(|_| !is_security(name))
}

/// Every name that is librdkafka's alone.
pub fn all() -> impl Iterator<Item = &'static str> {
    CATALOG
        .iter()
        .filter(|row| row.is_librdkafka && row.client == Client::Producer)
        .map(|row| row.name)
        .filter(|name| super::setting(name).is_none())
        .filter(|name| !is_security(name) || ALIASES.iter().any(|(alias, _)| alias == name))
}

/// An alias as Java's property, in Java's unit. Any other property is unchanged.
pub(crate) fn to_java<'n>(name: &'n str, value: &str, engine: EngineKind) -> (&'n str, String) {
    let is_librdkafka = engine == EngineKind::Librdkafka;
    // It is librdkafka's alias too, and has the same special value.
    let alias = match name {
        "delivery.timeout.ms" if is_librdkafka => "message.timeout.ms",
        _ => name,
    };
    let Some((_, java)) = ALIASES.iter().find(|(known, _)| *known == alias) else {
        return (name, value.to_owned());
    };
    let converted = match (alias, value.parse::<i64>()) {
        // In librdkafka, 0 means no timeout, or the system's buffer size.
        ("message.timeout.ms", Ok(0)) => INT_MAX.to_string(),
        ("socket.receive.buffer.bytes" | "socket.send.buffer.bytes", Ok(0)) => "-1".to_owned(),
        ("queue.buffering.max.kbytes", Ok(kibibytes)) => {
            kibibytes.saturating_mul(1_024).to_string()
        }
        _ => value.to_owned(),
    };
    // Java's name cannot express every value, such as -1 for no periodic refresh.
    let is_lost = !librdkafka::keeps_meaning(java, &converted)
        && definition(name).is_some_and(|definition| definition.check(value).is_ok());
    if is_librdkafka && (NARROWER.contains(&name) || is_lost) {
        return (name, value.to_owned());
    }
    (java, converted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::producer_config;

    #[test]
    fn aliases_lead_to_java_properties_and_hide_none() {
        assert!(
            ALIASES
                .iter()
                .all(|(_, java)| producer_config::setting(java).is_some())
        );
        for (alias, _) in ALIASES {
            assert!(all().any(|name| name == alias), "{alias}");
        }
    }
}
