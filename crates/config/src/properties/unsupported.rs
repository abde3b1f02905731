//! The properties that the native clients lack, and that would change what a run measures.
//!
//! A plan with one of them is still read, so that its stored runs open. It does not run.

use std::collections::BTreeMap;

use chaos_model::{ConsumerEngine, ConsumerSpec, EngineKind, ProducerSpec};

/// Java's default, at which it uses the same compressor as the native producer.
const LZ4_LEVEL: &str = "9";

pub fn by_native_consumer(name: &str, value: &str) -> bool {
    match name {
        "isolation.level" => value.eq_ignore_ascii_case("read_committed"),
        "client.rack" => !value.is_empty(),
        // -1 leaves the size to the operating system, as the native consumer does.
        "receive.buffer.bytes" => !["", "-1"].contains(&value),
        _ => false,
    }
}

fn by_native_producer(name: &str, value: &str, config: &BTreeMap<String, String>) -> bool {
    match name {
        "partitioner.class" => !value.is_empty(),
        "partitioner.rack.aware" => value.eq_ignore_ascii_case("true"),
        "compression.lz4.level" => {
            value != LZ4_LEVEL
                && config
                    .get("compression.type")
                    .is_some_and(|codec| codec == "lz4")
        }
        _ => false,
    }
}

/// Why these groups cannot run, if one of them has such a property.
pub fn refusal(producers: &[ProducerSpec], consumers: &[ConsumerSpec]) -> Option<String> {
    let message = |clients: &str, group: &str, name: &str| {
        format!(
            "{clients} `{group}`: the native client cannot apply `{name}`, which would change the \
             result\n  use the Java client (`engine = \"java\"` in a plan, or --engine java in a \
             benchmark), or remove the property"
        )
    };
    for group in producers {
        for (name, value) in &group.config {
            if group.engine == EngineKind::Native && by_native_producer(name, value, &group.config)
            {
                return Some(message("producers", &group.name, name));
            }
        }
    }
    for group in consumers {
        for (name, value) in &group.config {
            if group.engine == ConsumerEngine::Native && by_native_consumer(name, value) {
                return Some(message("consumers", &group.name, name));
            }
        }
    }
    None
}
