//! Reads the workload and Kafka driver files of the OpenMessaging Benchmark (OMB). Pure.
//!
//! Each function returns what it cannot honour, as sentences.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::bench::{TotalRate, Workload};
use chaos_common::digits::grouped;
use chaos_config::properties::consumer_config;
use chaos_kafka::properties;
use chaos_model::secret::mask_text;

const KAFKA_DRIVER: &str = "io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver";
/// A plan's limit for the `count` of topics and of consumers.
const COUNT_MAX: u64 = 10_000;
/// The number of keys that OMB's key distributors choose from.
const KEYS: u32 = 10_000;
/// OMB's workloads ask for this rate to mean "as fast as possible".
const RATE_WITHOUT_LIMIT: f64 = 10_000_000.0;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WorkloadFile {
    name: Option<String>,
    topics: u32,
    partitions_per_topic: u32,
    key_distributor: Option<KeyDistributor>,
    message_size: u64,
    #[serde(default)]
    use_randomized_payloads: bool,
    #[serde(default)]
    random_bytes_ratio: f64,
    randomized_payload_pool_size: Option<u64>,
    payload_file: Option<String>,
    #[serde(default)]
    subscriptions_per_topic: u32,
    producers_per_topic: u32,
    #[serde(default)]
    consumer_per_subscription: u32,
    #[serde(default)]
    producer_rate: f64,
    #[serde(default, rename = "consumerBacklogSizeGB")]
    consumer_backlog_size_gb: u32,
    backlog_drain_ratio: Option<f64>,
    test_duration_minutes: u32,
    warmup_duration_minutes: Option<u32>,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum KeyDistributor {
    NoKey,
    KeyRoundRobin,
    RandomNano,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DriverFile {
    #[serde(rename = "name")]
    _name: Option<IgnoredAny>,
    driver_class: String,
    replication_factor: Option<usize>,
    topic_config: Option<String>,
    common_config: Option<String>,
    producer_config: Option<String>,
    consumer_config: Option<String>,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let message = |error: yaml_serde::Error| match error.to_string() {
        // This message quotes the whole file, which may be one of credentials.
        text if text.starts_with("invalid type") => "this is not a YAML file with lines such as \
                                                     `name: ...`; name a workload or driver file \
                                                     of the OpenMessaging Benchmark"
            .to_owned(),
        text => mask_text(&text).chars().take(300).collect(),
    };
    yaml_serde::from_str(text).map_err(message)
}

fn unknown_keys(others: &BTreeMap<String, IgnoredAny>) -> impl Iterator<Item = String> {
    others
        .keys()
        .map(|key| format!("`{key}` is not known, and has no effect"))
}

pub fn read_workload(text: &str, workload: &mut Workload) -> Result<Vec<String>, String> {
    let file: WorkloadFile = parse(text)?;
    let consumers = u64::from(file.topics) * u64::from(file.consumer_per_subscription);
    for (what, count) in [
        ("topics", u64::from(file.topics)),
        ("consumers in a subscription", consumers),
    ] {
        if count > COUNT_MAX {
            return Err(format!(
                "it has {} {what}, and a benchmark has at most {}",
                grouped(count),
                grouped(COUNT_MAX)
            ));
        }
    }
    let minutes = |minutes: u32| Duration::from_secs(60 * u64::from(minutes));
    let name = file
        .name
        .as_deref()
        .unwrap_or_default()
        .split(|character: char| !character.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    workload.name = std::iter::once("omb")
        .chain(name)
        .collect::<Vec<_>>()
        .join("-")
        .to_lowercase()
        .chars()
        .take(60)
        .collect();
    workload.topics = file.topics;
    workload.partitions = Some(file.partitions_per_topic);
    workload.producers = file.producers_per_topic;
    workload.groups = file.subscriptions_per_topic;
    workload.consumers = file.consumer_per_subscription;
    workload.size_bytes = file.message_size;
    workload.keys = file
        .key_distributor
        .filter(|keys| *keys != KeyDistributor::NoKey)
        .map(|_| KEYS);
    workload.compression_ratio =
        Some(file.random_bytes_ratio).filter(|ratio| file.use_randomized_payloads && *ratio < 1.0);
    workload.rate = match file.producer_rate {
        0.0 => None,
        RATE_WITHOUT_LIMIT.. => Some(TotalRate::Max),
        rate if rate > 0.0 => Some(TotalRate::PerSecond(rate)),
        rate => return Err(format!("producerRate: {rate} is no rate")),
    };
    workload.has_given_counts = [true; 2];
    // The file's backlog is the sum over a topic's subscriptions.
    let backlog_bytes =
        (u64::from(file.consumer_backlog_size_gb) << 30) / u64::from(workload.groups.max(1));
    workload.backlog_bytes = Some(backlog_bytes).filter(|bytes| *bytes > 0);
    let is_timed = workload.backlog_bytes.is_none() && workload.rate.is_some();
    workload.duration = is_timed.then(|| minutes(file.test_duration_minutes));
    workload.warmup = workload
        .rate
        .is_some()
        .then(|| minutes(file.warmup_duration_minutes.unwrap_or(1)));
    let remarks = [
        (
            file.producer_rate >= RATE_WITHOUT_LIMIT,
            "this `producerRate` is taken as the maximum rate, so latency is measured from \
             `send()`",
        ),
        (
            workload.rate.is_none(),
            "`producerRate: 0` starts a search whose length is that of --for, and not \
             `testDurationMinutes`",
        ),
        (
            workload.backlog_bytes.is_some(),
            "the run ends when the backlog is drained, and not `testDurationMinutes` later",
        ),
        (
            workload.backlog_bytes.is_some(),
            "the backlog builds up from the start of the warm-up, and not from its end",
        ),
        (
            file.backlog_drain_ratio.is_some_and(|ratio| ratio != 1.0),
            "`backlogDrainRatio` has no effect: the whole backlog is drained",
        ),
        (
            file.payload_file.is_some() && !file.use_randomized_payloads,
            "`payloadFile` is not read: values are random, and do not compress",
        ),
        (
            file.use_randomized_payloads,
            "`randomBytesRatio` is taken as the compression ratio of a batch",
        ),
        (
            file.randomized_payload_pool_size.is_some(),
            "`randomizedPayloadPoolSize` has no effect: no two values are equal",
        ),
        (
            file.key_distributor == Some(KeyDistributor::RandomNano),
            "the keys of `RANDOM_NANO` are used in turn, not at random",
        ),
        (
            workload.groups > 0,
            "a subscription is no consumer group: its consumers divide the partitions, and commit \
             nothing",
        ),
    ];
    Ok(remarks
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, text)| text.to_owned())
        .chain(unknown_keys(&file.others))
        .collect())
}

pub fn read_driver(text: &str, workload: &mut Workload) -> Result<Vec<String>, String> {
    let file: DriverFile = parse(text)?;
    if file.driver_class != KAFKA_DRIVER {
        return Err(format!("driverClass: only {KAFKA_DRIVER} is supported"));
    }
    workload.replicas = file.replication_factor;
    let mut remarks = Vec::from_iter(unknown_keys(&file.others));
    let entries = |text: &Option<String>| properties::parse(text.as_deref().unwrap_or_default());
    let mut all = Vec::new();
    for entry in entries(&file.common_config) {
        let is_of_consumers = consumer_config::exists(&entry.name);
        let is_of_producers = workload.producers_have(&entry.name) || !is_of_consumers;
        let owners = [("producer", is_of_producers), ("consumer", is_of_consumers)]
            .into_iter()
            .filter(|(_, has_it)| *has_it);
        all.extend(owners.map(|(owner, _)| (owner, entry.name.clone(), entry.value.clone())));
    }
    for (owner, text) in [
        ("topic", &file.topic_config),
        ("producer", &file.producer_config),
        ("consumer", &file.consumer_config),
    ] {
        all.extend(
            entries(text)
                .into_iter()
                .map(|entry| (owner, entry.name, entry.value)),
        );
    }
    for (owner, name, value) in all {
        // Some of OMB's own files have a stray `#` after a number.
        let value = value
            .strip_suffix('#')
            .filter(|number| number.parse::<u64>().is_ok())
            .unwrap_or(&value);
        remarks.extend(
            workload
                .set_property(&format!("{owner}.{name}"), value)
                .err(),
        );
    }
    remarks.dedup();
    Ok(remarks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_model::Load;

    const WORKLOAD: &str = "name: 4 writers / 2 topics\r\ntopics: 2\r\npartitionsPerTopic: 8\r\nmessageSize: \
         512\r\nuseRandomizedPayloads: true\nrandomBytesRatio: 0.25\nsubscriptionsPerTopic: \
         3\nconsumerPerSubscription: 2\nproducersPerTopic: 4\nproducerRate: \
         8000\ntestDurationMinutes: 2\nkeyDistributor: \"RANDOM_NANO\"\ncolour: blue\n";

    fn driver(class: &str) -> String {
        format!(
            "name: K\ndriverClass: {class}\nreplicationFactor: 2\ntopicConfig: |\n  \
             min.insync.replicas=2\ncommonConfig: |\n  bootstrap.servers=k:9092\n  \
             request.timeout.ms=5000\n  ssl.key.password=hunter2\nproducerConfig: |\n  \
             linger.ms=1\nconsumerConfig: |\n  max.partition.fetch.bytes=2048\n"
        )
    }

    #[test]
    fn every_key_reaches_the_plan_or_is_named() {
        let mut workload = Workload::default();
        let remarks = [
            read_workload(WORKLOAD, &mut workload),
            read_driver(&driver(KAFKA_DRIVER), &mut workload),
        ]
        .map(Result::unwrap)
        .concat();
        let text = workload.text(3, workload.rate.unwrap(), workload.phases(), false);
        let plan = crate::read("p.toml", &text)
            .unwrap_or_else(|problems| panic!("{problems}"))
            .plan;
        let group = &plan.producers[0];
        let options = &plan.consumers[0];
        assert_eq!(
            (
                plan.name.as_str(),
                plan.topics.len(),
                plan.topics[1].partitions
            ),
            ("omb-4-writers-2-topics", 2, 8)
        );
        assert!(
            matches!(
                group.load,
                Load::Open {
                    rate_per_second: 1_000.0,
                    ..
                }
            ) && group.count == 8
                && group.record.size_bytes == 512
        );
        assert_eq!(
            (
                options.count,
                options.fan_out,
                group.profile.compression_ratio
            ),
            (4, 3, Some(0.25))
        );
        assert_eq!(
            [
                plan.phases.warmup.as_secs(),
                plan.phases.steady.as_secs(),
                plan.topics[0].replication.count() as u64
            ],
            [60, 120, 2]
        );
        assert_eq!(
            [
                &group.config["request.timeout.ms"],
                &options.config["max.partition.fetch.bytes"]
            ],
            ["5000", "2048"]
        );
        for name in [
            "`colour`",
            "`RANDOM_NANO`",
            "`bootstrap.servers`",
            "`ssl.key.password`",
            "commit nothing",
        ] {
            assert_eq!(
                remarks
                    .iter()
                    .filter(|remark| remark.contains(name))
                    .count(),
                1,
                "{name}: {remarks:?}"
            );
        }
        assert!(!(text + &remarks.concat()).contains("hunter2"));
    }

    #[test]
    fn a_backlog_is_divided_among_the_subscriptions_and_keeps_the_warmup() {
        let mut workload = Workload::default();
        read_workload(
            &format!("{WORKLOAD}consumerBacklogSizeGB: 6\nwarmupDurationMinutes: 3"),
            &mut workload,
        )
        .unwrap();
        assert_eq!(
            (workload.backlog_bytes, workload.phases()[0].as_secs()),
            (Some(2 << 30), 180)
        );
    }

    #[test]
    fn a_wrong_file_is_refused_with_the_key() {
        let workload = &mut Workload::default();
        assert!(
            read_driver(&driver("org.example.PulsarDriver"), workload)
                .unwrap_err()
                .starts_with("driverClass: only")
        );
        assert!(
            read_driver("token hunter2", workload)
                .unwrap_err()
                .starts_with("this is not a YAML file")
        );
        assert!(
            read_workload(&driver(KAFKA_DRIVER), workload)
                .unwrap_err()
                .contains("missing field `topics`")
        );
        assert!(
            read_workload(&WORKLOAD.replace("topics: 2", "topics: many"), workload)
                .unwrap_err()
                .starts_with("topics: invalid type")
        );
        assert!(
            read_workload(&WORKLOAD.replace("8000", "-1"), workload)
                .unwrap_err()
                .starts_with("producerRate")
        );
    }
}
