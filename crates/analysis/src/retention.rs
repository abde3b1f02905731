//! Whether the plan's own retention settings can have removed a partition's oldest records.
//!
//! The audit accounts for `delete-records` steps itself, offset by offset. If no setting of the
//! plan applies either, somebody else has moved the start of the log, and the records are lost.

use std::collections::BTreeMap;

use super::settings::Settings;
use chaos_model::PropertyChange;
use chaos_plan::Scenario;
use chaos_recording::steps::Subject;

/// A topic's property, and the broker's properties that it overrides, each with its unit. The first
/// of those that is set counts.
struct Limit {
    of_topic: &'static str,
    of_brokers: &'static [(&'static str, i64)],
}

const AGE_MS: Limit = Limit {
    of_topic: "retention.ms",
    of_brokers: &[
        ("log.retention.ms", 1),
        ("log.retention.minutes", 60_000),
        ("log.retention.hours", 3_600_000),
    ],
};

const BYTES: Limit = Limit {
    of_topic: "retention.bytes",
    of_brokers: &[("log.retention.bytes", 1)],
};

/// A partition at the end of the audit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Log<'a> {
    pub(super) topic: &'a str,
    /// The age of the run's first record.
    pub(super) oldest_ms: i64,
    /// The size of what is left. Runs before 2.0.0 did not record it.
    pub(super) bytes: Option<u64>,
}

pub(super) fn can_remove_records(settings: &Settings, log: Log<'_>) -> bool {
    let Some(plan) = &settings.plan else {
        return false;
    };
    let values = |limit| values_in_force(plan, log.topic, limit);
    // Kafka deletes a segment only if the rest of the log still has the size of the limit.
    let is_left = |limit: &i64| log.bytes.is_none_or(|bytes| bytes >= limit.unsigned_abs());
    values(&AGE_MS).iter().any(|limit| *limit < log.oldest_ms) || values(&BYTES).iter().any(is_left)
}

/// Each value that the limit has for this topic during the run. A negative value is no limit.
fn values_in_force(plan: &Scenario, topic: &str, limit: &Limit) -> Vec<i64> {
    let mut specs = Vec::from_iter(&plan.topics);
    let mut topic_changes: Vec<&PropertyChange> = Vec::new();
    let mut broker_configs = Vec::new();
    // The properties of an existing cluster are not the plan's.
    if plan.existing.is_none() {
        broker_configs.push(&plan.cluster.config);
    }
    for operation in plan.operations() {
        specs.extend(&operation.new_topic);
        if let Some(change) = &operation.broker_properties {
            broker_configs.push(&change.set);
        }
        if matches!(&operation.subject, Subject::Topic { name, .. } if name.as_str() == topic) {
            topic_changes.extend(&operation.topic_properties);
        }
    }
    specs.retain(|spec| spec.name.as_str() == topic);

    let mut values = Vec::new();
    let initial = specs.iter().map(|spec| &spec.config);
    for config in initial.chain(topic_changes.iter().map(|change| &change.set)) {
        values.extend(number(config, limit.of_topic));
    }
    let is_always_overridden = !specs.is_empty()
        && specs
            .iter()
            .all(|spec| spec.config.contains_key(limit.of_topic))
        && !topic_changes
            .iter()
            .any(|change| change.unset.contains(limit.of_topic));
    if !is_always_overridden {
        for config in broker_configs {
            let mut names = limit.of_brokers.iter();
            values.extend(
                names.find_map(|(name, unit)| Some(number(config, name)?.saturating_mul(*unit))),
            );
        }
    }
    values.retain(|value| *value >= 0);
    values
}

fn number(config: &BTreeMap<String, String>, name: &str) -> Option<i64> {
    config.get(name)?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use chaos_recording::sample::Sample;

    #[test]
    fn only_a_limit_that_is_in_force_and_was_reached_removes_records() {
        let step = |arguments| format!("step = [{{ at = '1s', config = {{ {arguments} }} }}]");
        let brokers = |properties| format!("cluster = {{ config = {{ {properties} }} }}");
        let week = "'retention.ms' = 604800000";
        let short_on_brokers = brokers("'log.retention.minutes' = 1");
        let unset = step("topic = 'orders', unset = ['retention.ms']");
        let repeated = "step = [{ at = '1s', repeat = { times = 2, steps = [{ at = '0s', config = \
                        { topic = 'orders', set = { retention.ms = 1000 } } }] } }]";
        // The log is 90 s old, and 5,000 bytes of it are left.
        for (of_orders, rest, expected) in [
            ("", String::new(), false),
            ("'retention.ms' = 2000", String::new(), true),
            (week, String::new(), false),
            ("'retention.ms' = -1", String::new(), false),
            ("'retention.bytes' = 5000", String::new(), true),
            ("'retention.bytes' = 5001", String::new(), false),
            ("'delete.retention.ms' = 1", String::new(), false),
            ("", short_on_brokers.clone(), true),
            (week, short_on_brokers.clone(), false),
            ("'retention.ms' = -1", short_on_brokers.clone(), false),
            (week, format!("{short_on_brokers}\n{unset}"), true),
            ("", brokers("'log.retention.hours' = 1"), false),
            (
                "",
                brokers("'log.retention.ms' = -1, 'log.retention.minutes' = 1"),
                false,
            ),
            ("", brokers("'log.retention.bytes' = 1000"), true),
            (
                "",
                brokers("'log.retention.check.interval.ms' = 500"),
                false,
            ),
            (
                week,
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
            (
                week,
                step("broker = 1, set = { 'log.retention.ms' = 1000 }"),
                false,
            ),
            ("", repeated.to_owned(), true),
        ] {
            let text = format!(
                "name = 'p'\nproducers = []\n{rest}\n[[topic]]\nname = 'orders'\npartitions = \
                 1\nreplication = 1\nconfig = {{ {of_orders} }}\n[[topic]]\nname = \
                 'short'\npartitions = 1\nreplication = 1\nconfig = {{ 'retention.ms' = 1 }}"
            );
            let sample = Sample::new(&[]).started(|run| run.plan_text = text);
            let settings = Analysis::of_sample(&sample).settings;
            assert_eq!(settings.error(), None, "{rest}");
            let log = Log {
                topic: "orders",
                oldest_ms: 90_000,
                bytes: Some(5_000),
            };
            assert_eq!(
                can_remove_records(&settings, log),
                expected,
                "{of_orders} {rest}"
            );
        }
    }
}
