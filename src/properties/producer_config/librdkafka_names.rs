//! librdkafka's own names for producer properties: aliases of Java's, and properties that only
//! librdkafka has. Pure.
//!
//! Names and limits are those of librdkafka 2.12.1's `CONFIGURATION.md`.

use super::Value::{self, Text, Truth, Whole, Word};
use super::{Setting, Support};
use crate::model::EngineKind;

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

const fn setting(name: &'static str, value: Value) -> Setting {
    Setting {
        name,
        value,
        support: Support::Honoured,
    }
}

/// Passed to librdkafka unchanged. Two are also aliases, for the other engines: their Java
/// counterparts set more than one property here.
const OWN: &[Setting] = &[
    setting("allow.auto.create.topics", Truth),
    setting(
        "api.version.fallback.ms",
        Whole {
            min: 0,
            max: 604_800_000,
        },
    ),
    setting("api.version.request", Truth),
    setting(
        "api.version.request.timeout.ms",
        Whole {
            min: 1,
            max: 300_000,
        },
    ),
    setting(
        "batch.num.messages",
        Whole {
            min: 1,
            max: 1_000_000,
        },
    ),
    setting(
        "broker.address.family",
        Word {
            words: &["any", "v4", "v6"],
            any_case: true,
        },
    ),
    setting(
        "broker.address.ttl",
        Whole {
            min: 0,
            max: 86_400_000,
        },
    ),
    setting("broker.version.fallback", Text),
    setting("client.rack", Text),
    setting("compression.level", Whole { min: -1, max: 12 }),
    setting("enable.gapless.guarantee", Truth),
    setting("log.connection.close", Truth),
    setting(
        "message.copy.max.bytes",
        Whole {
            min: 0,
            max: 1_000_000_000,
        },
    ),
    setting(
        "queue.buffering.backpressure.threshold",
        Whole {
            min: 1,
            max: 1_000_000,
        },
    ),
    setting(
        "queue.buffering.max.kbytes",
        Whole {
            min: 1,
            max: INT_MAX,
        },
    ),
    setting(
        "queue.buffering.max.messages",
        Whole {
            min: 0,
            max: INT_MAX,
        },
    ),
    setting(
        "receive.message.max.bytes",
        Whole {
            min: 1_000,
            max: INT_MAX,
        },
    ),
    setting("socket.keepalive.enable", Truth),
    setting(
        "socket.max.fails",
        Whole {
            min: 0,
            max: 1_000_000,
        },
    ),
    setting("socket.nagle.disable", Truth),
    setting(
        "socket.timeout.ms",
        Whole {
            min: 10,
            max: 300_000,
        },
    ),
    setting(
        "sticky.partitioning.linger.ms",
        Whole {
            min: 0,
            max: 900_000,
        },
    ),
    setting(
        "topic.metadata.propagation.max.ms",
        Whole {
            min: 0,
            max: 3_600_000,
        },
    ),
    setting(
        "topic.metadata.refresh.fast.interval.ms",
        Whole {
            min: 1,
            max: 60_000,
        },
    ),
    setting("topic.metadata.refresh.sparse", Truth),
];

/// The property, if the librdkafka engine takes it unchanged.
pub(crate) fn own(name: &str) -> Option<&'static Setting> {
    OWN.iter().find(|setting| setting.name == name)
}

/// Every name that is librdkafka's alone.
pub(crate) fn all() -> impl Iterator<Item = &'static str> {
    ALIASES
        .iter()
        .map(|(alias, _)| *alias)
        .chain(OWN.iter().map(|setting| setting.name))
}

/// An alias as Java's property, in Java's unit. Any other property is unchanged.
pub(crate) fn to_java<'n>(name: &'n str, value: &str, engine: EngineKind) -> (&'n str, String) {
    let is_own = engine == EngineKind::Librdkafka && own(name).is_some();
    let Some((_, java)) = ALIASES.iter().find(|(alias, _)| *alias == name && !is_own) else {
        return (name, value.to_owned());
    };
    let converted = match (name, value.parse::<i64>()) {
        // In librdkafka, 0 means no timeout, or the system's buffer size.
        ("message.timeout.ms", Ok(0)) => INT_MAX.to_string(),
        ("socket.receive.buffer.bytes" | "socket.send.buffer.bytes", Ok(0)) => "-1".to_owned(),
        ("queue.buffering.max.kbytes", Ok(kibibytes)) => {
            kibibytes.saturating_mul(1_024).to_string()
        }
        _ => value.to_owned(),
    };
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
        assert_eq!(
            all().find(|name| producer_config::setting(name).is_some()),
            None
        );
    }
}
