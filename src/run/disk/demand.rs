//! Estimates what a plan's load puts on each broker's disk. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::run::scope;
use chaos_common::ids::{BrokerId, ProducerIndex, TopicName};
use chaos_common::ordering::Tree;
use chaos_load::content::{Content, Contents, SAMPLE_UNIX_MS, Writer};
use chaos_model::{Load, ProducerSpec, Replication};
use chaos_plan::Scenario;
use chaos_plan::forecast::{Forecast, GroupForecast};
use chaos_steps::fault::footprint::Change;
use chaos_steps::fault::operation::flatten;

const SIZE_SAMPLES: u64 = 100;

/// A generated key, the record's header, and the header of a batch that has no other record.
const RECORD_OVERHEAD_BYTES: f64 = 100.0;

/// A segment has up to eight files and directories, and each takes a block of the file system.
const SEGMENT_OVERHEAD_BYTES: f64 = 8.0 * 4_096.0;

/// What one volume is assumed to take from a load without a rate.
pub(super) const UNLIMITED_BYTES_PER_SECOND: f64 = 1e9;

/// A producer that waits for each acknowledgement is slower than this.
const CLOSED_LOOP_PER_SECOND: f64 = 10_000.0;

/// A group without a rate is faster than this.
const SLOW_PER_SECOND: f64 = 1_000.0;

/// For each broker, a watch without an end may write this much: under 1 GB in a day. The load of
/// `chaos watch` is an eighth of it.
const ENDLESS_BYTES_PER_SECOND_MAX: f64 = 10_000.0;

/// Each topic property that decides a log's size, the broker property that gives its default, and
/// Kafka's default for that.
pub(super) const LOG_PROPERTIES: [(&str, &str, f64); 3] = [
    ("segment.bytes", "log.segment.bytes", 1_073_741_824.0),
    (
        "file.delete.delay.ms",
        "log.segment.delete.delay.ms",
        60_000.0,
    ),
    ("", "log.retention.check.interval.ms", 300_000.0),
];

#[derive(Debug, Default)]
pub(super) struct ClusterLayout {
    pub(super) brokers: Vec<BrokerId>,
    /// The replicas of each partition of the plan's `existing-topics`.
    pub(super) existing: BTreeMap<TopicName, Vec<Vec<BrokerId>>>,
    /// Those of [`LOG_PROPERTIES`] that a broker has reported.
    pub(super) config: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Demand {
    /// With evenly used partitions. A group without a known number of records adds nothing.
    pub(super) expected_bytes: f64,
    /// If the broker gets every record, uncompressed. Infinite unless every group has `records`.
    pub(super) bytes_max: f64,
    pub(super) bytes_per_second_max: f64,
    /// The segments that the logs roll, beside their first ones.
    pub(super) segments: f64,
    /// For how long other processes go on writing when chaos is suspended.
    pub(super) unsupervised: Duration,
}

/// Why a plan sets no bound on what a group of producers writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unbounded {
    Rate,
    Backlog,
    Watch,
}

#[derive(Debug, Default)]
pub(super) struct Estimate {
    pub(super) brokers: BTreeMap<BrokerId, Demand>,
    /// The values of all replicas that stay.
    pub(super) value_bytes: f64,
    /// The largest record on disk.
    pub(super) record_bytes_max: f64,
    /// The values that the producers send, before compression. Infinite if one sends as fast as it
    /// can until the run ends.
    pub(super) sent_bytes: f64,
    /// The producers go on beyond `sent_bytes` until a backlog is drained.
    pub(super) has_backlog: bool,
    /// The first such group.
    pub(super) unbounded: Option<(String, Unbounded)>,
    pub(super) has_programs: bool,
    /// Programs or consumer groups write an unknown amount.
    pub(super) has_other_writers: bool,
    /// The topics that the run may write, with their numbers of partitions.
    pub(super) topics: Vec<(TopicName, u32)>,
    pub(super) segment_bytes: BTreeMap<TopicName, u64>,
}

/// What the producers write to one topic.
#[derive(Clone, Copy, Debug, Default)]
struct TopicLoad {
    value_bytes: f64,
    records: f64,
    /// At the highest and at the lowest rate.
    seconds: f64,
    seconds_max: f64,
    bytes_max: f64,
    bytes_per_second_max: f64,
}

impl ClusterLayout {
    /// The values of [`LOG_PROPERTIES`] for a topic.
    pub(super) fn log_properties(&self, topic: &BTreeMap<String, String>) -> [f64; 3] {
        LOG_PROPERTIES.map(|(of_topic, of_broker, default)| {
            number(topic, of_topic)
                .or(number(&self.config, of_broker))
                .unwrap_or(default)
        })
    }

    /// The share of a partition's bytes that is on disk at one time. Kafka deletes only whole
    /// segments, and only at intervals.
    fn kept_share(&self, config: &BTreeMap<String, String>, bytes: f64, seconds: f64) -> f64 {
        let [segment_bytes, delete_delay_ms, check_interval_ms] = self.log_properties(config);
        let bytes_per_ms = bytes / (seconds * 1e3).max(1.0);
        let segment_bytes = number(config, "segment.ms")
            .map_or(segment_bytes, |ms| segment_bytes.min(ms * bytes_per_ms));
        let policy = config
            .get("cleanup.policy")
            .map_or("delete", String::as_str);
        let is_tiered = config
            .get("remote.storage.enable")
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let limit = |name: &str| {
            number(config, &format!("local.{name}"))
                .filter(|_| is_tiered)
                .or(number(config, name))
        };
        let retained = [
            limit("retention.bytes"),
            limit("retention.ms").map(|ms| ms * bytes_per_ms),
        ];
        // What compaction leaves depends on the keys, so only the watch can judge it.
        let limits = retained
            .into_iter()
            .flatten()
            .filter(|_| policy.contains("delete"))
            .chain(policy.contains("compact").then_some(0.0));
        let kept = limits.fold(f64::INFINITY, f64::min)
            + segment_bytes
            + (delete_delay_ms + check_interval_ms) * bytes_per_ms;
        if kept < bytes { kept / bytes } else { 1.0 }
    }

    /// The size at which a segment rolls. It also does when its time index, with 12 bytes for each
    /// entry, is full.
    fn segment_bytes(&self, config: &BTreeMap<String, String>) -> f64 {
        let indexed = number(config, "segment.index.bytes")
            .map(|size| size / 12.0 * number(config, "index.interval.bytes").unwrap_or(4_096.0));
        self.log_properties(config)[0]
            .min(indexed.unwrap_or(f64::INFINITY))
            .max(1.0)
    }

    /// The number of segments that one partition rolls.
    fn rolls(&self, config: &BTreeMap<String, String>, bytes: f64, seconds: f64) -> f64 {
        let roll_ms = ["segment.ms", "max.compaction.lag.ms"]
            .iter()
            .filter_map(|name| number(config, name))
            .fold(f64::INFINITY, f64::min);
        (bytes / self.segment_bytes(config))
            .max(seconds * 1e3 / roll_ms.max(1.0))
            .floor()
    }
}

/// `None` for a negative value, which means no limit of its own.
fn number(config: &BTreeMap<String, String>, name: &str) -> Option<f64> {
    config
        .get(name)?
        .trim()
        .parse()
        .ok()
        .filter(|value| *value >= 0.0)
}

impl Estimate {
    pub(super) fn of(plan: &Scenario, contents: &Contents, cluster: &ClusterLayout) -> Self {
        let has_programs = !plan.apps.is_empty() || plan.effects.programs().next().is_some();
        let mut this = Self {
            has_programs,
            has_other_writers: has_programs
                || plan.groups.iter().any(|group| group.output.is_some()),
            ..Self::default()
        };
        let mut loads = BTreeMap::new();
        // A watch takes the place of the steps, so the timeline lacks its time.
        let watched = plan
            .watch
            .and_then(|watch| watch.duration)
            .unwrap_or_default();
        for (group, forecast) in plan
            .producers
            .iter()
            .zip(Forecast::until(plan, plan.timeline().end_at.expected + watched).groups)
        {
            this.add_group(
                plan,
                (group, &forecast),
                cluster.brokers.len(),
                contents.get(&group.name).map(|content| &**content),
                &mut loads,
            );
        }
        let existing = cluster
            .existing
            .iter()
            .filter(|(name, _)| loads.contains_key(*name));
        this.topics = scope::sizes(plan)
            .into_iter()
            .chain(existing.map(|(name, rows)| (name.clone(), rows.len() as u32)))
            .collect();
        let specs = BTreeMap::of(plan.topics.iter().map(|topic| (&topic.name, topic)));
        let moves_replicas = flatten(&plan.steps)
            .iter()
            .any(|step| step.operation.kind.footprint.change == Change::MovedReplicas);
        for (name, partitions) in this.topics.clone() {
            let spec = specs.get(&name);
            let load = loads.get(&name).copied().unwrap_or_default();
            let existing = cluster
                .existing
                .get(&name)
                .map(|rows| Replication::Assignment(rows.clone()));
            // For a topic that a step or a broker creates.
            let usual = Replication::Factor(cluster.brokers.len().min(3) as u16);
            let replication = spec
                .map(|spec| &spec.replication)
                .or(existing.as_ref())
                .unwrap_or(&usual);
            let config = spec.map(|spec| spec.config.clone()).unwrap_or_default();
            let partitions = f64::from(partitions.max(1));
            let bytes = load.value_bytes / partitions;
            let kept = cluster.kept_share(&config, bytes, load.seconds);
            let segments = cluster
                .rolls(&config, bytes, load.seconds_max)
                .min(load.records / partitions)
                * kept;
            this.segment_bytes.insert(
                name,
                cluster.segment_bytes(&config).max(this.record_bytes_max) as u64,
            );
            this.value_bytes += load.value_bytes * kept * replication.count() as f64;
            for broker in &cluster.brokers {
                let replicas = match replication {
                    _ if moves_replicas => partitions,
                    Replication::Assignment(rows) => {
                        rows.iter().filter(|row| row.contains(broker)).count() as f64
                    }
                    Replication::Factor(factor) => share(
                        partitions * f64::from(*factor),
                        cluster.brokers.len(),
                        this.topics.len(),
                    ),
                };
                let demand = this.brokers.entry(*broker).or_default();
                if replicas > 0.0 {
                    let overhead = replicas * (1.0 + segments) * SEGMENT_OVERHEAD_BYTES;
                    demand.expected_bytes += replicas * bytes * kept + overhead;
                    demand.bytes_max += load.bytes_max + overhead;
                    demand.bytes_per_second_max += load.bytes_per_second_max;
                    demand.segments += replicas * segments;
                }
            }
        }
        this
    }

    /// Leaves the rates, so that the watch still stops the load in time.
    pub(super) fn forget_amounts(&mut self) {
        for demand in self.brokers.values_mut() {
            demand.expected_bytes = 0.0;
        }
    }

    fn add_group(
        &mut self,
        plan: &Scenario,
        (group, forecast): (&ProducerSpec, &GroupForecast),
        brokers: usize,
        content: Option<&Content>,
        loads: &mut BTreeMap<TopicName, TopicLoad>,
    ) {
        let profile = &group.profile;
        let size = group.record.size_bytes;
        let generated = (
            profile.mean_size_bytes(size),
            profile.max_size_bytes.unwrap_or(size) as f64,
        );
        let (uncompressed_bytes, record_bytes) = content.map_or(generated, sampled_sizes);
        let value_bytes = match content {
            _ if !group.compresses() => uncompressed_bytes,
            // The ratio is unknown, so only the watch can judge these.
            Some(_) => 0.0,
            None => uncompressed_bytes * profile.compression_ratio.unwrap_or(1.0),
        };
        let record_bytes = record_bytes + RECORD_OVERHEAD_BYTES;
        // Such a run ends when its backlog is drained, however long its phases are.
        let backlog = plan
            .consumers
            .iter()
            .filter_map(|consumer| consumer.backlog_records)
            .max();
        let backlog = backlog
            .filter(|_| plan.is_load_test() && plan.steps.is_empty() && profile.records.is_none());
        let records = forecast
            .records
            .into_iter()
            .chain(backlog.map(|all| all as f64 / plan.producers.len() as f64))
            .reduce(f64::min);
        let per_second = match (forecast.records_per_second, group.load) {
            (Some(rate), _) => {
                rate * profile
                    .schedule
                    .iter()
                    .map(|period| period.from.max(period.to))
                    .fold(1.0, f64::max)
            }
            (None, Load::Closed { .. }) => f64::from(group.count) * CLOSED_LOOP_PER_SECOND,
            (None, _) => UNLIMITED_BYTES_PER_SECOND / record_bytes,
        };
        let planned_seconds = forecast.sends_for.as_secs_f64();
        let seconds_at = |rate: f64| {
            records.map_or(planned_seconds, |records| {
                planned_seconds.min(records / rate)
            })
        };
        let sent = records.or(forecast
            .records_per_second
            .map(|rate| rate * planned_seconds));
        self.sent_bytes += sent.map_or(f64::INFINITY, |records| records * uncompressed_bytes);
        self.has_backlog |= backlog.is_some();
        if profile.records.is_none()
            && let Some(why) = unbounded(
                plan,
                (group, forecast),
                per_second * record_bytes,
                backlog.is_some(),
                brokers,
            )
        {
            self.unbounded.get_or_insert((group.name.clone(), why));
        }
        self.record_bytes_max = self.record_bytes_max.max(record_bytes);
        let records_max = profile.records.map_or(f64::INFINITY, |all| all as f64);
        let topics = group.topics.len() as f64;
        for topic in &group.topics {
            let load = loads.entry(topic.clone()).or_default();
            load.value_bytes += records.unwrap_or(0.0) * value_bytes / topics;
            load.records += records.unwrap_or(per_second * planned_seconds) / topics;
            load.seconds = load.seconds.max(seconds_at(per_second));
            load.seconds_max = load.seconds_max.max(seconds_at(
                forecast.records_per_second.unwrap_or(SLOW_PER_SECOND),
            ));
            load.bytes_max += records_max * record_bytes / topics;
            load.bytes_per_second_max += per_second * record_bytes / topics;
        }
    }
}

/// For a group without `records`.
fn unbounded(
    plan: &Scenario,
    (group, forecast): (&ProducerSpec, &GroupForecast),
    bytes_per_second: f64,
    has_backlog: bool,
    brokers: usize,
) -> Option<Unbounded> {
    let is_endless =
        plan.watch.is_some_and(|watch| watch.duration.is_none()) && group.active.until.is_none();
    // A rate that no volume reaches limits as little as none.
    if forecast.records_per_second.is_none()
        || bytes_per_second >= UNLIMITED_BYTES_PER_SECOND * brokers as f64
    {
        Some(Unbounded::Rate)
    } else if has_backlog {
        Some(Unbounded::Backlog)
    } else if is_endless && bytes_per_second > ENDLESS_BYTES_PER_SECOND_MAX * brokers as f64 {
        Some(Unbounded::Watch)
    } else {
        None
    }
}

/// The replicas of one of several topics on a broker. Any broker can be one that gets more than the
/// mean, which evens out over the topics.
fn share(replicas: f64, brokers: usize, topics: usize) -> f64 {
    (replicas * topics as f64 / brokers as f64).ceil() / topics as f64
}

/// The mean size of a value, and the largest size with its key and headers.
fn sampled_sizes(content: &Content) -> (f64, f64) {
    let mut writer = Writer::new(content, 1, ProducerIndex(0));
    let mut value_bytes = 0;
    let mut record_bytes = content.record_bytes_max().unwrap_or(0);
    for sequence in 0..SIZE_SAMPLES {
        if writer.write(sequence, SAMPLE_UNIX_MS, Some(0)).is_ok() {
            let record = writer.written();
            let headers: usize = record
                .headers
                .iter()
                .map(|(name, value)| name.len() + value.map_or(0, <[u8]>::len))
                .sum();
            value_bytes += record.value.map_or(0, <[u8]>::len);
            record_bytes = record_bytes.max(
                record.value.map_or(0, <[u8]>::len) + record.key.map_or(0, <[u8]>::len) + headers,
            );
        }
    }
    (
        value_bytes as f64 / SIZE_SAMPLES as f64,
        record_bytes as f64,
    )
}
