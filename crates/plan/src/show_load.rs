//! Shows the profiles of producer groups and the options of consumers. A default adds nothing.

use serde_json::{Value, json};

use super::Scenario;
use super::show::properties;
use chaos_common::clock::millis;
use chaos_common::digits::{counted, grouped};
use chaos_model::secret::mask_properties;
use chaos_model::units::{show_duration, show_size};
use chaos_model::{ConsumerEngine, ConsumerSpec, LoadProfile, RatePeriod};

pub(super) fn profile_text(profile: &LoadProfile) -> Vec<String> {
    let period = |RatePeriod { duration, from, to }: &RatePeriod| {
        let level = if from == to {
            from.to_string()
        } else {
            format!("{from} to {to}")
        };
        format!("{level} for {}", show_duration(*duration))
    };
    let schedule = profile
        .schedule
        .iter()
        .map(period)
        .reduce(|first, second| format!("{first}, {second}"));
    let lines = [
        profile.per_topic.map(|count| {
            format!(
                "{} for each topic",
                counted(count.get() as usize, "producer")
            )
        }),
        profile
            .max_size_bytes
            .map(|bytes| format!("value sizes vary up to {}", show_size(bytes as u64))),
        profile
            .compression_ratio
            .map(|ratio| format!("batches compress to {ratio} of their size")),
        profile
            .hot_key_ratio
            .map(|ratio| format!("{ratio} of the records have one key")),
        schedule.map(|periods| format!("the rate is multiplied by {periods}, repeatedly")),
        profile
            .records
            .map(|records| format!("stops after {} records", grouped(records))),
        profile
            .has_backpressure
            .then(|| "slows down to what the applications keep up with".to_owned()),
    ];
    lines
        .into_iter()
        .flatten()
        .map(|line| format!("  {line}"))
        .collect()
}

pub(super) fn options_text(consumer: &ConsumerSpec) -> String {
    let clauses = [
        (consumer.engine != ConsumerEngine::Native)
            .then(|| format!("engine {}", consumer.engine.name())),
        (consumer.count > 1).then(|| format!("{} clients", consumer.count)),
        (consumer.fan_out > 1).then(|| format!("every record {} times", consumer.fan_out)),
        consumer
            .backlog_records
            .filter(|records| *records > 0)
            .map(|records| format!("after a backlog of {} records", grouped(records))),
        properties(&consumer.config),
    ];
    clauses
        .into_iter()
        .flatten()
        .map(|clause| format!(", {clause}"))
        .collect()
}

/// Adds to the entries of `producers` and `consumers` in the plan's JSON.
pub(super) fn add_json(plan: &Scenario, value: &mut Value) {
    for (at, group) in plan.producers.iter().enumerate() {
        let profile = &group.profile;
        let period = |period: &RatePeriod| {
            json!(
                { "for_ms": millis(period.duration), "level": period.from, "to": period.to }
            )
        };
        if *profile != LoadProfile::default() {
            value["producers"][at]["profile"] = json!({
                "per_topic": profile.per_topic,
                "max_size_bytes": profile.max_size_bytes,
                "compression_ratio": profile.compression_ratio,
                "hot_key_ratio": profile.hot_key_ratio,
                "schedule": profile.schedule.iter().map(period).collect::<Vec<_>>(),
                "records": profile.records,
                "backpressure": profile.has_backpressure,
            });
        }
    }
    for (at, consumer) in plan.consumers.iter().enumerate() {
        if *consumer != ConsumerSpec::new(consumer.name.clone(), consumer.topics.clone()) {
            value["consumers"][at]["options"] = json!({
                "engine": consumer.engine.name(),
                "count": consumer.count,
                "fan_out": consumer.fan_out,
                "backlog_records": consumer.backlog_records,
                "config": mask_properties(&consumer.config),
            });
        }
    }
}
