//! Names what kept the rate of a load test from being higher. `docs/benchmark.md` lists the rules.
//!
//! Some limits can be observed: a throttle time, a saturated CPU, a full link. The others all look alike, as requests that wait for their
//! responses. They are suspects until a run without them is faster.

use std::fmt::Display;

use super::model::{Limit, LimitKind, LoadTest};
use super::observed::{CpuTime, Observed, Throttle};
use crate::analyze::Analysis;
use crate::analyze::incident::advice::{Trial, change, entry, planned, topic_path};
use crate::analyze::settings::{MAX_IN_FLIGHT, property};
use crate::digits::{bytes, counted, grouped};
use crate::ids::BrokerId;
use crate::model::{Load, ProducerSpec, units};
use crate::plan::Scenario;
use crate::record::load_test::ProduceCounts;

/// A condition that holds in this share of the seconds governs the rate.
const OFTEN: f64 = 1.0 / 3.0;
/// A resource is exhausted from this share of its capacity.
const EXHAUSTED: f64 = 0.85;
/// A process can be the limit from this share of a core.
const BUSY_PROCESS: f64 = 0.7;
/// Consumers that read less than this share of what is written are behind.
const KEEPS_UP: f64 = 0.8;
/// The link is full if the load is within these multiples of what the probe carried.
const FULL_LINK: std::ops::Range<f64> = 0.7..1.3;
/// Below this share of the allowed requests in flight, the producers do not wait for the brokers.
const FEW_IN_FLIGHT: f64 = 0.3;
const BATCH_BYTES_MAX: i64 = 512 << 10;

pub(super) struct Evidence<'a> {
    pub(super) analysis: &'a Analysis,
    pub(super) plan: &'a Scenario,
    pub(super) test: &'a LoadTest,
    /// The producers sustained a fixed rate, and the consumers' lag grew.
    pub(super) only_consumers_are_behind: bool,
}

/// A key of the plan with its value, and a value that lifts a limit.
struct Change(String, String, String);

fn from_to(path: String, from: impl Display, to: impl Display) -> Change {
    Change(path, from.to_string(), to.to_string())
}

fn percent(share: f64) -> String {
    format!("{:.0} %", 100.0 * share)
}

fn clients(group: &ProducerSpec) -> f64 {
    group.share.map_or(group.count, |share| group.count.div_ceil(share.get())).into()
}

impl Evidence<'_> {
    pub(super) fn limit(&self, group: &ProducerSpec) -> Limit {
        let (machine_cpu, link) = (self.machine_cpu(), self.link(group));
        // On a busy machine the probe may have measured the CPU, and a process may only have waited for a core.
        let is_idle = machine_cpu.is_none();
        let observed = (self.quota("produce", &self.observed().produce_throttle))
            .or_else(|| self.broker_cpu())
            .or_else(|| link.clone().filter(|_| is_idle))
            .or_else(|| self.consumers())
            .or_else(|| self.generator(group).filter(|_| is_idle));
        if let Some(limit) = observed {
            return limit;
        }
        let or_link = link.as_ref().map_or(String::new(), |link| format!("; it could also be the link, since {}", link.evidence));
        let link = link.filter(|link| !link.changes.is_empty());
        let suspects = [link, self.hot_partition(group), self.few_partitions(group), self.batching(group), self.replication(group)];
        let suspects = Vec::from_iter(suspects.into_iter().flatten().map(|suspect| Limit { is_confirmed: false, ..suspect }));
        let limit = match (machine_cpu, suspects.first()) {
            // The same CPU does more with less work per record.
            (Some(limit), first) => {
                Limit { evidence: limit.evidence + &or_link, advice: first.and_then(|first| first.advice.clone()), ..limit }
            }
            (None, Some(first)) if self.in_flight(group).is_some() => first.clone(),
            (None, first) => Limit { advice: first.and_then(|first| first.advice.clone()), ..self.unknown() },
        };
        Limit { suspects, ..limit }
    }

    fn observed(&self) -> &Observed {
        &self.analysis.load_test.observed
    }

    fn found(&self, kind: LimitKind, evidence: String, setting: &'static str, changes: &[Change], texts: [&str; 2]) -> Limit {
        let value = changes.first().map(|Change(_, from, _)| from.clone());
        let trial = Trial { setting, value, changes: changes.iter().map(|Change(path, from, to)| change(path, from, to)).collect() };
        let advice = Some(trial.advice(&self.analysis.settings, texts[0], texts[1]));
        let prefix = self.plan.prefix();
        let changes = changes.iter().map(|Change(path, _, to)| format!("{}={to}", path.replace(&prefix, ""))).collect();
        Limit { kind, is_confirmed: true, evidence, advice, changes, suspects: Vec::new() }
    }

    /// The steps of an action that have a key: their nodes, the key's path and its value.
    fn planned(&self, action: &'static str, key: &str) -> impl Iterator<Item = (&[BrokerId], String, &toml::Value)> {
        let Analysis { settings, steps, .. } = self.analysis;
        steps.steps().filter_map(move |step| {
            let (at, arguments) = planned(settings, steps, step.step, action)?;
            Some((&step.nodes[..], format!("step.{at}.{action}.{key}"), arguments.get(key)?))
        })
    }

    /// Four times the byte rate of the last step that sets one.
    fn higher_rate(&self, action: &'static str, key: &str) -> Vec<Change> {
        let change = |(_, path, value): (_, String, &toml::Value)| {
            let rate = value.as_str()?.replace(' ', "");
            let (count, unit) = rate.split_at(rate.find(|one: char| !one.is_ascii_digit())?);
            Some(from_to(path, &rate, format!("{}{unit}", count.parse::<u64>().ok()?.saturating_mul(4))))
        };
        Vec::from_iter(self.planned(action, key).filter_map(change).last())
    }

    fn quota(&self, key: &str, throttle: &Throttle) -> Option<Limit> {
        let (throttled, all) = (throttle.seconds.len() as f64, self.test.seconds.ceil());
        let (clients, setting) = if key == "produce" { ("producers", "producer_byte_rate") } else { ("consumers", "consumer_byte_rate") };
        let evidence = format!("brokers throttled the {clients} in {throttled} of {all} s, for up to {} ms", grouped(throttle.max_ms));
        let texts = ["Raise the quota, or request_percentage if that is set.", "These clients then take more from the others."];
        (throttled >= OFTEN * all.max(1.0)).then(|| self.found(LimitKind::Quota, evidence, setting, &self.higher_rate("quota", key), texts))
    }

    fn broker_cpu(&self) -> Option<Limit> {
        let limit_of = |node: &BrokerId| {
            let (_, path, cpus) = self.planned("limit", "cpus").filter(|(nodes, ..)| nodes.contains(node)).last()?;
            Some((path, cpus.clone().try_into::<f64>().ok()?))
        };
        let usages = self.observed().brokers.iter().filter_map(|(node, time)| Some((node, time.cores()?, limit_of(node)?)));
        let exhausted = Vec::from_iter(usages.filter(|(_, cores, (_, cpus))| *cores >= EXHAUSTED * cpus));
        let (node, cores, (_, cpus)) = exhausted.first()?;
        let evidence = format!("node {node} used {cores:.2} cores, and its limit is {cpus}");
        let mut changes = Vec::from_iter(exhausted.iter().map(|(.., (path, cpus))| from_to(path.clone(), cpus, 4.0 * cpus)));
        changes.dedup_by(|one, other| one.0 == other.0);
        let texts = ["Give it more CPU time, or send larger batches.", "Spare capacity is idle at a lower load."];
        Some(self.found(LimitKind::BrokerCpu, evidence, "broker CPU limit", &changes, texts))
    }

    fn link(&self, group: &ProducerSpec) -> Option<Limit> {
        let of_requests = self.requests(group).map(|requests| requests.bytes as f64 / self.test.seconds);
        let of_values = || Some(self.test.written_per_second? * self.test.value_bytes.filter(|_| !group.compresses())?);
        let sent = of_requests.or_else(of_values)?;
        let carried: u64 = self.analysis.load_test.link_bytes_per_second.iter().sum();
        let evidence = format!("the producers sent {}/s, and padding alone reached {}/s", bytes(sent as u64), bytes(carried));
        let texts = ["Add bandwidth, or compress the batches.", "Compression costs the clients CPU time."];
        let limit = || self.found(LimitKind::Link, evidence, "bandwidth", &self.higher_rate("link", "rate"), texts);
        FULL_LINK.contains(&(sent / carried as f64)).then(limit)
    }

    fn consumers(&self) -> Option<Limit> {
        let (written, read) = (self.test.written_per_second?, self.test.read_per_second?);
        (read < KEEPS_UP * written || self.only_consumers_are_behind).then_some(())?;
        if let Some(quota) = self.quota("fetch", &self.observed().fetch_throttle) {
            return Some(quota);
        }
        let missing = (written - read) * self.test.seconds;
        let [written, read] = [written, read].map(|rate| grouped(rate.round() as u64));
        // A consumer's lag ends at the high watermark.
        if self.observed().lags.values().max().is_some_and(|lag| (*lag as f64) < missing / 2.0) {
            let evidence =
                format!("only {read} of the {written} records/s that were written became readable; the consumers had little lag");
            let texts = ["Raise it, or the followers' bandwidth.", "Each fetcher is a thread and a connection on the follower."];
            let fetchers = self.analysis.settings.of_brokers(property("num.replica.fetchers", 1));
            let more = fetchers.map(|count| from_to("cluster.config.\"num.replica.fetchers\"".to_owned(), count, 4 * count));
            return Some(self.found(LimitKind::Replication, evidence, "num.replica.fetchers", more.as_slice(), texts));
        }
        let (name, _) = self.analysis.load_test.followers.first()?;
        let (path, options) = (entry("consumers", name), self.plan.options_of(name));
        let is_small = |name: &&str| options.config.get(*name).and_then(|value| value.parse().ok()).is_some_and(|size: u64| size < 1 << 20);
        let small = ["max.partition.fetch.bytes", "fetch.max.bytes"].into_iter().find(is_small);
        let larger = small.map(|name| from_to(format!("{path}.config.\"{name}\""), &options.config[name], 4 << 20));
        let change = larger.unwrap_or_else(|| from_to(format!("{path}.count"), options.count, 2 * options.count));
        let evidence = format!("they read {read} of the {written} records/s that were written");
        let texts = ["Raise it, so that more records are fetched at a time.", "The consumers need more memory."];
        Some(self.found(LimitKind::Consumers, evidence, small.unwrap_or("consumers"), &[change], texts))
    }

    fn generator(&self, group: &ProducerSpec) -> Option<Limit> {
        let observed = self.observed();
        let cores = observed.generators.values().filter_map(|time| time.cores()).reduce(f64::max).filter(|cores| *cores >= BUSY_PROCESS)?;
        let blocked = observed.is_blocked.values().filter(|is_blocked| **is_blocked).count() as f64;
        // A producer that is busy reads its responses late, so its requests only seem to wait for the broker.
        let busy =
            self.requests(group).and_then(|requests| requests.busy_us).map(|us| us as f64 / 1e6 / self.test.seconds / clients(group));
        let sign = match (busy, self.in_flight(group)) {
            (Some(share), _) if share >= EXHAUSTED => format!("the producers were busy for {} of the time", percent(share.min(1.0))),
            (_, Some((_, share))) if share < FEW_IN_FLIGHT => format!("only {} of the allowed requests were in flight", percent(share)),
            _ if blocked < OFTEN * observed.is_blocked.len() as f64 => "its buffers did not fill".to_owned(),
            _ => return None,
        };
        let (key, count) = self.plan.profile(&group.name).per_topic.map_or(("count", group.count), |count| ("per-topic", count.get()));
        // At a fixed rate, more producers would also raise the load.
        let more = (group.load == Load::Max).then(|| from_to(format!("{}.{key}", entry("producers", &group.name)), count, 2 * count));
        let texts = ["Add producers, or --workers on other machines.", "More producers send smaller batches."];
        Some(self.found(LimitKind::Generator, format!("it used {cores:.2} cores, and {sign}"), "producers", more.as_slice(), texts))
    }

    /// Never confirmed: the JIT compilers of new brokers keep the cores busy at any load.
    fn machine_cpu(&self) -> Option<Limit> {
        let observed = self.observed();
        let used = observed.machine_use().filter(|used| *used >= EXHAUSTED)?;
        let users =
            [("the brokers", observed.brokers.values().copied().collect()), ("chaos", observed.generators.values().copied().collect())];
        let share = |(name, times): (&str, Vec<CpuTime>)| {
            Some(format!("; {name} used {:.2}", times.into_iter().filter_map(CpuTime::cores).reduce(|sum, cores| sum + cores)?))
        };
        let shares = String::from_iter(users.into_iter().filter_map(share));
        let evidence = format!("its cores were {} busy{shares}", percent(used));
        Some(Limit { kind: LimitKind::MachineCpu, evidence, ..self.unknown() })
    }

    fn unknown(&self) -> Limit {
        let unseen = if self.observed().brokers.is_empty() { "; the brokers' CPU and disks are not visible from here" } else { "" };
        let evidence = format!("no quota, link or CPU was seen at its limit{unseen}");
        Limit { kind: LimitKind::Unknown, is_confirmed: false, evidence, advice: None, changes: Vec::new(), suspects: Vec::new() }
    }

    fn requests(&self, group: &ProducerSpec) -> Option<&ProduceCounts> {
        self.observed().requests.get(&group.name).filter(|requests| requests.batches > 0)
    }

    /// The broker with the most requests in flight, and their share of those that are allowed.
    fn in_flight(&self, group: &ProducerSpec) -> Option<(i32, f64)> {
        let (node, sum_us) = self.requests(group)?.round_trips_us.iter().max_by_key(|(_, sum_us)| **sum_us)?;
        let allowed = clients(group) * self.analysis.settings.of_group(&group.name, MAX_IN_FLIGHT)? as f64;
        Some((*node, (*sum_us as f64 / 1e6 / self.test.seconds / allowed).min(1.0)))
    }

    fn hot_partition(&self, group: &ProducerSpec) -> Option<Limit> {
        let acknowledged = &self.analysis.load_test.acknowledged;
        let (partition, records) = acknowledged.iter().max_by_key(|(_, records)| **records)?;
        let share = *records as f64 / acknowledged.values().sum::<u64>() as f64;
        let partitions = self.analysis.settings.topic(partition.topic.as_str()).map_or(acknowledged.len() as u32, |topic| topic.partitions);
        let keys = group.record.keys.filter(|_| share >= 0.5 && share * f64::from(partitions) >= 2.0)?;
        let path = format!("{}.record", entry("producers", &group.name));
        let change = match self.plan.profile(&group.name).hot_key_ratio {
            Some(ratio) => from_to(format!("{path}.hot-key-ratio"), ratio, 0),
            None => from_to(format!("{path}.keys"), keys, 100 * u64::from(partitions)),
        };
        let evidence = format!("{partition} got {} of the records", percent(share));
        let texts = ["Choose keys that spread the records.", "Records that no longer share a key lose their order."];
        Some(self.found(LimitKind::HotPartition, evidence, "keys", &[change], texts))
    }

    fn few_partitions(&self, group: &ProducerSpec) -> Option<Limit> {
        let (settings, brokers) = (&self.analysis.settings, self.plan.cluster.layout.brokers().len());
        let [topic] = &group.topics[..] else { return None };
        let partitions = settings.topic(topic.as_str())?.partitions as usize;
        let change = from_to(format!("{}.partitions", topic_path(settings, topic.as_str())), partitions, 2 * brokers);
        let evidence = format!("{} cannot use all {brokers} brokers as leaders", counted(partitions, "partition"));
        let texts = ["Give every broker some partitions to lead.", "Adding partitions later moves keys to other partitions."];
        (partitions < brokers).then(|| self.found(LimitKind::FewPartitions, evidence, "partitions", &[change], texts))
    }

    fn batching(&self, group: &ProducerSpec) -> Option<Limit> {
        let (settings, path) = (&self.analysis.settings, entry("producers", &group.name));
        let batch_bytes = settings.of_group(&group.name, property("batch.size", 16_384)).filter(|bytes| *bytes < BATCH_BYTES_MAX)?;
        let mut evidence = format!("batch.size is {}", units::show_size(batch_bytes.unsigned_abs()));
        if let Some((requests, (node, share))) = self.requests(group).zip(self.in_flight(group)) {
            (share >= FEW_IN_FLIGHT).then_some(())?;
            let mean = bytes(requests.bytes / requests.batches);
            evidence = format!("batches had {mean}, and {} of the allowed requests to broker {node} were in flight", percent(share));
        }
        let mut changes =
            vec![from_to(format!("{path}.config.\"batch.size\""), batch_bytes, (16 * batch_bytes).clamp(65_536, BATCH_BYTES_MAX))];
        let in_flight = settings.of_group(&group.name, MAX_IN_FLIGHT).filter(|allowed| *allowed < MAX_IN_FLIGHT.default);
        changes
            .extend(in_flight.map(|allowed| from_to(format!("{path}.config.\"{}\"", MAX_IN_FLIGHT.name), allowed, MAX_IN_FLIGHT.default)));
        let texts = ["Raise it, so that each request carries more records.", "A producer reserves that much memory for each partition."];
        Some(self.found(LimitKind::Batching, evidence, "batch.size", &changes, texts))
    }

    fn replication(&self, group: &ProducerSpec) -> Option<Limit> {
        let (settings, path) = (&self.analysis.settings, entry("producers", &group.name));
        let replicas = group.topics.first().and_then(|topic| settings.topic(topic.as_str())).map(|topic| topic.replication.count());
        let replicas = replicas.unwrap_or_else(|| self.plan.cluster.layout.brokers().len());
        (settings.waits_for_followers(&group.name) && replicas > 1 && !self.plan.transactions.contains_key(&group.name)).then_some(())?;
        let mut changes = vec![from_to(format!("{path}.config.acks"), "all", 1)];
        let idempotence = group.config.get("enable.idempotence").filter(|value| *value == "true");
        changes.extend(idempotence.map(|_| from_to(format!("{path}.config.\"enable.idempotence\""), true, false)));
        let texts = [
            "Compare with 1 to see the cost of the wait, and then check the followers' links and replica.fetch settings.",
            "With acks=1, a leader's failure loses acknowledged records.",
        ];
        Some(self.found(LimitKind::Replication, "each request waited for the followers".to_owned(), "acks", &changes, texts))
    }
}
