//! Whether the plan's own retention settings can have removed a topic's oldest records.
//!
//! The audit accounts for `delete-records` steps itself, offset by offset. If no setting of the
//! plan applies either, somebody else has moved the start of the log, and the records are lost.

use super::settings::Settings;

/// The properties that limit a record's age, with their unit in milliseconds.
const AGE_LIMITS: [(&str, i64); 3] = [
    ("retention.ms", 1),
    ("retention.minutes", 60_000),
    ("retention.hours", 3_600_000),
];

/// `oldest_ms` is the age of the run's first record at the end of the audit.
pub(super) fn can_remove_records(settings: &Settings, topic: &str, oldest_ms: i64) -> bool {
    let Some(plan) = &settings.plan else {
        return false;
    };
    let mut properties = Vec::new();
    if let Some(spec) = settings.topic(topic) {
        properties.extend(spec.config.clone());
    }
    // The properties of an existing cluster are not the plan's.
    if settings.existing().is_none() {
        properties.extend(plan.cluster.config.clone());
    }
    if let Some(steps) = settings.written.get("step") {
        let written_name = topic.strip_prefix(&plan.prefix()).unwrap_or(topic);
        add_set_by_steps(steps, written_name, &mut properties);
    }
    properties
        .iter()
        .any(|(name, value)| is_reachable_limit(name, value, oldest_ms))
}

/// Adds the properties that steps set for this topic or for a broker, also within other steps.
fn add_set_by_steps(value: &toml::Value, topic: &str, properties: &mut Vec<(String, String)>) {
    match value {
        toml::Value::Array(steps) => {
            for step in steps {
                add_set_by_steps(step, topic, properties);
            }
        }
        toml::Value::Table(keys) => {
            let named = keys
                .get("topic")
                .or_else(|| keys.get("name"))
                .and_then(toml::Value::as_str);
            if named.is_some_and(|named| named != topic) {
                return;
            }
            for (key, value) in keys {
                match value {
                    // `retention.ms` without quotes is a nested table.
                    toml::Value::Table(units) if key == "retention" => {
                        properties.extend(
                            units
                                .iter()
                                .map(|(unit, limit)| (format!("retention.{unit}"), text_of(limit))),
                        );
                    }
                    toml::Value::Array(_) | toml::Value::Table(_) => {
                        add_set_by_steps(value, topic, properties);
                    }
                    _ => properties.push((key.clone(), text_of(value))),
                }
            }
        }
        _ => {}
    }
}

fn text_of(value: &toml::Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// A negative limit is none. The `local.` limits of tiered storage leave the start of the log where
/// it is.
fn is_reachable_limit(name: &str, value: &str, oldest_ms: i64) -> bool {
    let name = name.strip_prefix("log.").unwrap_or(name);
    let Ok(limit @ 0..) = value.trim().parse::<i64>() else {
        return false;
    };
    name == "retention.bytes"
        || AGE_LIMITS
            .iter()
            .any(|(key, unit_ms)| name == *key && limit.saturating_mul(*unit_ms) < oldest_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::sample::Sample;

    #[test]
    fn only_a_limit_that_the_topic_can_reach_within_the_run_removes_its_records() {
        let step =
            |arguments: &str| format!("step = [{{ at = '1s', config = {{ {arguments} }} }}]");
        for (of_orders, rest, expected) in [
            ("", String::new(), false),
            ("'retention.ms' = 2000", String::new(), true),
            ("'retention.ms' = 604800000", String::new(), false),
            ("'retention.ms' = -1", String::new(), false),
            ("'retention.bytes' = 1000", String::new(), true),
            ("'delete.retention.ms' = 1", String::new(), false),
            (
                "",
                "cluster = { config = { 'log.retention.minutes' = 1 } }".to_owned(),
                true,
            ),
            (
                "",
                "cluster = { config = { 'log.retention.hours' = 1 } }".to_owned(),
                false,
            ),
            (
                "",
                "cluster = { config = { 'log.retention.check.interval.ms' = 500 } }".to_owned(),
                false,
            ),
            (
                "",
                step("topic = 'orders', set = { 'retention.ms' = 1000 }"),
                true,
            ),
            (
                "",
                step("topic = 'short', set = { 'retention.ms' = 1000 }"),
                false,
            ),
            (
                "",
                step("broker = 1, set = { 'log.retention.ms' = 1000 }"),
                true,
            ),
        ] {
            let text = format!(
                "name = 'p'\nproducers = []\n{rest}\n[[topic]]\nname = 'orders'\npartitions = \
                 1\nreplication = 1\nconfig = {{ {of_orders} }}\n[[topic]]\nname = \
                 'short'\npartitions = 1\nreplication = 1\nconfig = {{ 'retention.ms' = 1 }}"
            );
            let settings = crate::analyze::Analysis::of_sample(
                &Sample::new(&[]).started(|run| run.plan_text = text),
            )
            .settings;
            assert_eq!(settings.error(), None);
            assert_eq!(
                can_remove_records(&settings, "orders", 90_000),
                expected,
                "{of_orders}{rest}"
            );
        }
    }
}
