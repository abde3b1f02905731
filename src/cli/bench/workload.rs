//! The options of `chaos bench` that describe its load.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;

use crate::cli::{UsageError, count};
use chaos_common::bounded::{self, Failure, Task};
use chaos_model::{EngineKind, units};
use chaos_plan::bench::{TotalRate, Workload};
use chaos_plan::{omb, read_text};

const TOTAL_RATE_MAX: f64 = 1e9;
/// Fewer seconds cannot show whether a queue grows.
const DURATION_MIN: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
pub(super) struct WorkloadArgs {
    /// The size of each value [default: 1KiB]
    #[arg(long, value_parser = size)]
    size: Option<u64>,
    /// Send the lines of this file as the values, in a loop
    #[arg(long, value_name = "FILE", conflicts_with_all = ["size", "backlog"])]
    payload_file: Option<String>,
    /// Give the records this many distinct keys [default: no key]
    #[arg(long, value_name = "N", value_parser = count::between(1, u32::MAX))]
    keys: Option<u32>,
    /// The total records per second, such as 50k, or `max` [default: search for the highest that is
    /// sustained]
    #[arg(long, value_parser = rate, allow_negative_numbers = true)]
    rate: Option<TotalRate>,
    /// How long the result is held, such as 1h for a soak test; with --rate, the measured time
    #[arg(long = "for", value_parser = duration)]
    duration: Option<Duration>,
    /// Send this many records, without a warm-up
    #[arg(long, value_name = "N", value_parser = count::between(1, i64::MAX.unsigned_abs()))]
    records: Option<u64>,
    /// Let a backlog of this size build up, such as 10GiB, and measure its drain
    #[arg(long, value_name = "SIZE", value_parser = size)]
    backlog: Option<u64>,
    /// The partitions of each topic [default: 2 for each broker]
    #[arg(
        long, value_name = "N", conflicts_with = "topic", value_parser = count::between(0, u32::MAX)
    )]
    partitions: Option<u32>,
    /// The producers of each topic; 0 only reads --topic [default: 1]
    #[arg(long, value_name = "N", value_parser = count::between(0, u32::MAX))]
    producers: Option<u32>,
    /// The consumers that divide a topic's partitions; 0 only writes [default: 1]
    #[arg(long, value_name = "N", value_parser = count::between(0, u32::MAX))]
    consumers: Option<u32>,
    /// The independent sets of those consumers, each of which reads every record [default: 1]
    #[arg(long, value_name = "N", value_parser = count::between(0, u32::MAX))]
    groups: Option<u32>,
    /// The client library; `java` also reads with the Java consumer
    #[arg(long, default_value = "native", value_parser = ["native", "librdkafka", "java"])]
    engine: String,
    /// A client property, or with `topic.` before its name one of the topic; repeat for more
    #[arg(short = 'X', value_name = "NAME=VALUE")]
    properties: Vec<String>,
    /// Use this existing topic; writing to it requires --allow-writes, and reading commits nothing
    #[arg(
        long,
        value_name = "NAME",
        requires = "bootstrap",
        conflicts_with = "omb"
    )]
    topic: Option<String>,
    /// A workload file of the OpenMessaging Benchmark; the other options override it
    #[arg(long, value_name = "FILE")]
    omb: Option<PathBuf>,
    /// A Kafka driver file of the OpenMessaging Benchmark
    #[arg(long, value_name = "FILE")]
    omb_driver: Option<PathBuf>,
}

/// The task that tries a file, and the function that reads it.
type OmbReader = (
    fn(String) -> Task,
    fn(&str, &mut Workload) -> Result<Vec<String>, String>,
);

impl WorkloadArgs {
    /// Also returns what has no effect.
    pub(super) fn workload(&self) -> anyhow::Result<(Workload, Vec<String>)> {
        let mut workload = Workload::default();
        let mut warnings = Vec::new();
        workload.engine = EngineKind::of_name(&self.engine).unwrap_or(workload.engine);
        let readers: [OmbReader; 2] = [
            (Task::OmbWorkload, omb::read_workload),
            (Task::OmbDriver, omb::read_driver),
        ];
        for (path, read) in [&self.omb, &self.omb_driver].into_iter().zip(readers) {
            warnings.extend(
                path.as_deref()
                    .map(|path| read_omb(path, read, &mut workload))
                    .transpose()?
                    .into_iter()
                    .flatten(),
            );
        }
        workload.producers = self.producers.unwrap_or(workload.producers);
        for property in &self.properties {
            let (name, value) = property
                .split_once('=')
                .ok_or_else(|| usage("-X takes NAME=VALUE, such as -X acks=all"))?;
            workload
                .set_property(name.trim(), value.trim())
                .map_err(|why| usage(&format!("-X: {why}")))?;
        }
        workload.size_bytes = self.size.unwrap_or(workload.size_bytes);
        workload.payload_file.clone_from(&self.payload_file);
        workload.keys = self.keys.or(workload.keys);
        workload.consumers = self.consumers.unwrap_or(workload.consumers);
        workload.has_given_counts[0] |= self.producers.is_some();
        workload.has_given_counts[1] |= self.consumers.is_some();
        workload.groups = self.groups.unwrap_or(workload.groups);
        workload.rate = self.rate.or(workload.rate);
        workload.duration = self.duration.or(workload.duration);
        // A shortened workload does not keep its warm-up of minutes.
        workload.warmup = workload.warmup.filter(|_| self.duration.is_none());
        workload.backlog_bytes = self.backlog.or(workload.backlog_bytes);
        workload.partitions = self.partitions.or(workload.partitions);
        workload.records = self.records;
        workload.existing_topic = self.topic.clone();
        self.check(&workload)?;
        warnings.extend(
            workload
                .unused_properties()
                .map(|name| format!("`{name}` has no effect: the run has no such client or topic")),
        );
        Ok((workload, warnings))
    }

    fn check(&self, workload: &Workload) -> Result<(), UsageError> {
        let has_consumers = workload.consumers > 0 && workload.groups > 0;
        let sets_load = self.rate.is_some()
            || self.payload_file.is_some()
            || self.keys.is_some()
            || self.records.or(self.size).or(self.backlog).is_some();
        let backlog_records = workload
            .backlog_bytes
            .map(|bytes| bytes / workload.size_bytes.max(1));
        Err(usage(match workload.producers {
            0 if self.topic.is_none() || !has_consumers => {
                "without producers, the run needs consumers and an existing --topic to read"
            }
            0 if sets_load => {
                "--rate, --size, --payload-file, --keys, --records and --backlog need producers; \
                 consumers alone read the whole topic, or until --for ends"
            }
            _ if backlog_records.is_some() && !has_consumers => {
                "a backlog needs consumers that drain it"
            }
            _ if backlog_records
                .zip(self.records)
                .is_some_and(|(backlog, all)| all < backlog) =>
            {
                "--records are too few for the backlog"
            }
            _ if backlog_records.is_some()
                && workload.records.is_none()
                && !matches!(workload.rate, Some(TotalRate::PerSecond(_))) =>
            {
                "consumers may never catch up with producers at their maximum rate; give a backlog \
                 a --rate, or --records"
            }
            _ => return Ok(()),
        }))
    }
}

fn usage(text: &str) -> UsageError {
    UsageError(text.to_owned())
}

fn read_omb(
    path: &Path,
    (task, read): OmbReader,
    workload: &mut Workload,
) -> anyhow::Result<Vec<String>> {
    let name = path.display();
    let text = read_text(path).with_context(|| UsageError(format!("{name}: cannot be read")))?;
    let exceeded = bounded::try_first(&task(text.clone()))
        .err()
        .and_then(Failure::exceeded);
    let remarks = exceeded
        .map_or_else(|| read(&text, workload), Err)
        .map_err(|why| UsageError(format!("{name}: {why}")))?;
    Ok(remarks
        .iter()
        .map(|remark| format!("{name}: {remark}"))
        .collect())
}

/// A bare number is in bytes, as in Kafka's tools.
fn size(text: &str) -> Result<u64, String> {
    text.parse()
        .or_else(|_| units::size(text))
        .map_err(|error| format!("{error}; {}", error.hint()))
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = units::duration(text).map_err(|error| format!("{error}; {}", error.hint()))?;
    if duration < DURATION_MIN {
        Err("a run must measure at least 3s".to_owned())
    } else {
        Ok(duration)
    }
}

fn rate(text: &str) -> Result<TotalRate, &'static str> {
    // Kafka's producer perf test writes the maximum as -1.
    if text.eq_ignore_ascii_case("max") || text == "-1" {
        return Ok(TotalRate::Max);
    }
    let (count, factor) = units::split_factor(text.strip_suffix("/s").unwrap_or(text));
    let rate = count
        .parse()
        .ok()
        .map(|count: f64| count * f64::from(factor))
        .filter(|rate| *rate > 0.0 && *rate <= TOTAL_RATE_MAX);
    rate.map(TotalRate::PerSecond)
        .ok_or("write the records per second, such as 50000 or 50k, or `max`")
}
