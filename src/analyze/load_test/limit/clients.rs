//! Limits on the clients' side: their CPU, their settings, and how they spread their records.

use super::{EXHAUSTED, Evidence, FEW_IN_FLIGHT, OFTEN, from_to, percent};
use crate::analyze::incident::advice::{entry, topic_path};
use crate::analyze::load_test::model::{Limit, LimitKind};
use crate::analyze::load_test::observed::CpuTime;
use crate::analyze::settings::{MAX_IN_FLIGHT, property};
use crate::digits::{counted, grouped};
use crate::model::Load;

/// A process can be the limit from this share of a core.
const BUSY_PROCESS: f64 = 0.7;
/// Consumers that read less than this share of what is written are behind.
const KEEPS_UP: f64 = 0.8;
/// Advice raises `batch.size` up to this.
const BATCH_BYTES_MAX: i64 = 256 << 10;

impl Evidence<'_> {
    pub(super) fn unread(&self) -> Option<Limit> {
        let (written, read) = (self.test.written_per_second?, self.test.read_per_second?);
        if read >= KEEPS_UP * written && !self.only_consumers_are_behind {
            return None;
        }
        let [written, read] = [written, read].map(|rate| grouped(rate.round() as u64));
        // With acks=all, every acknowledged record is readable.
        if let Some(limit) = self.replication()
            && !self.analysis.settings.waits_for_followers(&self.group.name)
        {
            return Some(Limit { evidence: format!("{}, and only {read} of {written} records/s were read", limit.evidence), ..limit });
        }
        let (name, _) = self.analysis.load_test.followers.first()?;
        let (path, options) = (entry("consumers", name), self.plan.options_of(name));
        let is_small = |name: &&str| options.config.get(*name).and_then(|value| value.parse().ok()).is_some_and(|size: u64| size < 1 << 20);
        let small = ["max.partition.fetch.bytes", "fetch.max.bytes"].into_iter().find(is_small);
        let larger = small.map(|name| from_to(format!("{path}.config.\"{name}\""), &options.config[name], 4 << 20));
        let change = larger.unwrap_or_else(|| from_to(format!("{path}.count"), options.count, 2 * options.count));
        let evidence = format!("they read {read} of the {written} records/s that were written");
        let texts = ["Raise it, so that more records are fetched at a time.", "The consumers need more memory."];
        Some(self.found(LimitKind::Consumers, evidence, small.unwrap_or("consumers"), &[change], texts).probable())
    }

    pub(super) fn generator(&self) -> Option<Limit> {
        let group = self.group;
        let observed = self.observed();
        let cores = observed.generators.values().filter_map(|time| time.cores()).reduce(f64::max).filter(|cores| *cores >= BUSY_PROCESS)?;
        let blocked = observed.is_blocked.values().filter(|is_blocked| **is_blocked).count() as f64;
        // A producer that is busy reads its responses late, so its requests only seem to wait for the broker.
        let busy = self.requests().and_then(|requests| requests.busy_us).map(|us| us as f64 / 1e6 / self.test.seconds / self.clients());
        let sign = match (busy, self.in_flight()) {
            (Some(share), _) if share >= EXHAUSTED => format!("the producers were busy for {} of the time", percent(share.min(1.0))),
            (_, Some((_, share))) if share < FEW_IN_FLIGHT => format!("only {} of the allowed requests were in flight", percent(share)),
            _ if blocked < OFTEN * observed.is_blocked.len() as f64 => "its buffers did not fill".to_owned(),
            _ => return None,
        };
        let (key, count) = self.plan.profile(&group.name).per_topic.map_or(("count", group.count), |count| ("per-topic", count.get()));
        // At a fixed rate, more producers would also raise the load.
        let more = (group.load == Load::Max).then(|| from_to(format!("{}.{key}", entry("producers", &group.name)), count, 2 * count));
        let texts = ["Add producers, or --workers on other machines.", "More producers send smaller batches."];
        Some(
            self.found(LimitKind::Generator, format!("it used {cores:.2} cores, and {sign}"), "producers", more.as_slice(), texts)
                .suggesting(LimitKind::Generator, None),
        )
    }

    /// Never confirmed: the JIT compilers of new brokers keep the cores busy at any load.
    pub(super) fn machine_cpu(&self) -> Option<Limit> {
        let observed = self.observed();
        let exhausted = observed.machine.iter().filter(|(busy, all)| *busy as f64 >= EXHAUSTED * *all as f64).count();
        if (exhausted as f64) < OFTEN * observed.machine.len() as f64 {
            return None;
        }
        let used = observed.machine_use()?;
        let users =
            [("the brokers", observed.brokers.values().copied().collect()), ("chaos", observed.generators.values().copied().collect())];
        let share = |(name, times): (&str, Vec<CpuTime>)| {
            Some(format!("; {name} used {:.2}", times.into_iter().filter_map(CpuTime::cores).reduce(|sum, cores| sum + cores)?))
        };
        let shares = String::from_iter(users.into_iter().filter_map(share));
        // A lower average does not show why the CPU is named.
        let peaks = if (100.0 * used).round() < (100.0 * EXHAUSTED).round() {
            format!(", but at least {} in {exhausted} of {}", percent(EXHAUSTED), counted(observed.machine.len(), "second"))
        } else {
            String::new()
        };
        let evidence = format!("its cores were {} busy{peaks}{shares}", percent(used));
        Some(self.with_larger_batches(Limit::of(LimitKind::MachineCpu, evidence).probable()))
    }

    pub(super) fn hot_partition(&self) -> Option<Limit> {
        let group = self.group;
        let acknowledged = &self.analysis.load_test.acknowledged;
        let (partition, records) = acknowledged.iter().max_by_key(|(_, records)| **records)?;
        let share = *records as f64 / acknowledged.values().sum::<u64>() as f64;
        let partitions = self.analysis.settings.topic(partition.topic.as_str()).map_or(acknowledged.len() as u32, |topic| topic.partitions);
        let is_skewed = share >= 0.5 && share * f64::from(partitions) >= 2.0;
        if !is_skewed {
            return None;
        }
        let keys = group.record.keys?;
        let path = format!("{}.record", entry("producers", &group.name));
        let change = match self.plan.profile(&group.name).hot_key_ratio {
            Some(ratio) => from_to(format!("{path}.hot-key-ratio"), ratio, 0),
            None => from_to(format!("{path}.keys"), keys, 100 * u64::from(partitions)),
        };
        let evidence = format!("{partition} got {} of the records", percent(share));
        let texts = ["Choose keys that spread the records.", "Records that no longer share a key lose their order."];
        Some(self.found(LimitKind::HotPartition, evidence, "keys", &[change], texts).probable())
    }

    pub(super) fn few_partitions(&self) -> Option<Limit> {
        let group = self.group;
        let (settings, brokers) = (&self.analysis.settings, self.plan.cluster.layout.brokers().len());
        let [topic] = &group.topics[..] else { return None };
        let partitions = settings.topic(topic.as_str())?.partitions as usize;
        let change = from_to(format!("{}.partitions", topic_path(settings, topic.as_str())), partitions, 2 * brokers);
        let evidence = format!("{} cannot use all {brokers} brokers as leaders", counted(partitions, "partition"));
        let texts = ["Give every broker some partitions to lead.", "Adding partitions later moves keys to other partitions."];
        (partitions < brokers).then(|| self.found(LimitKind::FewPartitions, evidence, "partitions", &[change], texts).probable())
    }

    pub(super) fn own_cpu_limit(&self) -> Option<Limit> {
        let (cpus, cores) = (self.analysis.load_test.configuration.own_cpus?, self.observed().generators.get(&(0, None))?.cores()?);
        let evidence = format!("it used {cores:.2} cores, and its cgroup allows {cpus}");
        let texts = ["Give chaos more CPU time, or add --workers on other machines.", "The load on the cluster then rises."];
        (cores >= EXHAUSTED * cpus).then(|| self.found(LimitKind::Generator, evidence, "CPU limit", &[], texts))
    }

    /// It helps against any slow response, so it says nothing about the cause.
    pub(super) fn with_larger_batches(&self, limit: Limit) -> Limit {
        let Limit { advice, changes, client_remedy, .. } = self.batching(String::new());
        let can_help = !changes.is_empty() && self.in_flight().is_none_or(|(_, share)| share >= FEW_IN_FLIGHT);
        Limit { advice: if can_help { advice } else { None }, client_remedy, ..limit }
    }

    pub(super) fn batching(&self, evidence: String) -> Limit {
        let (settings, name) = (&self.analysis.settings, &self.group.name);
        let path = |property: &str| format!("{}.config.\"{property}\"", entry("producers", name));
        let largest = self.test.allowed.batch_bytes.map_or(BATCH_BYTES_MAX, |(_, limit)| limit.cast_signed().min(BATCH_BYTES_MAX));
        let Some(size) = settings.of_group(name, property("batch.size", 16_384)).filter(|size| *size < largest) else {
            let texts = ["Add producers, each of which has its own requests in flight.", "More producers send smaller batches."];
            return self.found(LimitKind::Batching, evidence, "producers", &[], texts).suggesting(LimitKind::Generator, None);
        };
        let mut changes = vec![from_to(path("batch.size"), size, (16 * size).max(65_536).min(largest))];
        let in_flight = settings.of_group(name, MAX_IN_FLIGHT).filter(|allowed| *allowed < MAX_IN_FLIGHT.default);
        changes.extend(in_flight.map(|allowed| from_to(path(MAX_IN_FLIGHT.name), allowed, MAX_IN_FLIGHT.default)));
        let texts = ["Raise it, so that each request carries more records.", "A producer reserves that much memory for each partition."];
        self.found(LimitKind::Batching, evidence, "batch.size", &changes, texts).suggesting(LimitKind::Batching, None)
    }
}
