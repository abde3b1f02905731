//! Limits on the clients' side: their CPU, their settings, and how they spread their records.

use super::{EXHAUSTED, Evidence, FEW_IN_FLIGHT, OFTEN, from_to, percent};
use crate::incident::advice::entry;
use crate::load_test::model::{Limit, LimitKind, is_hot_partition};
use crate::load_test::observed::CpuTime;
use crate::settings::property;
use chaos_common::digits::{counted, grouped};

/// A process can be the limit from this share of a core.
const BUSY_PROCESS: f64 = 0.7;
/// A process that wants a core gets at least this share of one, even on a crowded machine.
const FAIR_SHARE: f64 = 0.05;
/// Consumers that read less than this share of what is written are behind.
const KEEPS_UP: f64 = 0.8;
/// Advice raises `batch.size` up to this.
const BATCH_BYTES_MAX: i64 = 256 << 10;

impl Evidence<'_> {
    pub(super) fn unread(&self) -> Option<Limit> {
        let written = self.test.written_per_second?;
        let read = self.test.read_per_second?;
        if read >= KEEPS_UP * written && !self.only_consumers_are_behind {
            return None;
        }
        let [written, read] = [written, read].map(|rate| grouped(rate.round() as u64));
        // With acks=all, every acknowledged record is readable.
        if let Some(limit) = self.replication()
            && !self.analysis.settings.waits_for_followers(&self.group.name)
        {
            return Some(Limit {
                evidence: format!(
                    "{}, and only {read} of {written} records/s were read",
                    limit.evidence
                ),
                ..limit
            });
        }
        let evidence = format!("they read {read} of the {written} records/s that were written");
        Some(Limit::of(LimitKind::Consumers, evidence).probable())
    }

    pub(super) fn generator(&self) -> Option<Limit> {
        let observed = self.observed();
        let cores = observed
            .generators
            .values()
            .filter_map(|time| time.cores())
            .reduce(f64::max)
            .filter(|cores| *cores >= BUSY_PROCESS)?;
        let blocked = observed
            .is_blocked
            .values()
            .filter(|is_blocked| **is_blocked)
            .count() as f64;
        // A producer that is busy reads its responses late, so its requests only seem to wait for
        // the broker.
        let busy = self
            .requests()
            .and_then(|requests| requests.busy_us)
            .map(|us| us as f64 / 1e6 / self.test.seconds / self.clients());
        let sign = match (busy, self.in_flight()) {
            (Some(share), _) if share >= EXHAUSTED => format!(
                "the producers were busy for {} of the time",
                percent(share.min(1.0))
            ),
            (_, Some((_, share))) if share < FEW_IN_FLIGHT => format!(
                "only {} of the allowed requests were in flight",
                percent(share)
            ),
            _ if blocked < OFTEN * observed.is_blocked.len() as f64 => {
                "its buffers did not fill".to_owned()
            }
            _ => return None,
        };
        Some(Limit::of(
            LimitKind::Generator,
            format!("it used {cores:.2} cores, and {sign}"),
        ))
    }

    /// Never confirmed: the JIT compilers of new brokers keep the cores busy at any load.
    pub(super) fn machine_cpu(&self) -> Option<Limit> {
        let observed = self.observed();
        let exhausted = observed
            .machine
            .iter()
            .filter(|(busy, all)| *busy as f64 >= EXHAUSTED * *all as f64)
            .count();
        if (exhausted as f64) < OFTEN * observed.machine.len() as f64 {
            return None;
        }
        let used = observed.machine_use()?;
        let users: [(&str, Vec<CpuTime>); 2] = [
            ("the brokers", observed.brokers.values().copied().collect()),
            ("chaos", observed.generators.values().copied().collect()),
        ];
        let mut shares = String::new();
        let mut own_cores = None;
        for (name, times) in users {
            if let Some(cores) = times
                .into_iter()
                .filter_map(CpuTime::cores)
                .reduce(|sum, cores| sum + cores)
            {
                shares += &format!("; {name} used {cores:.2}");
                *own_cores.get_or_insert(0.0) += cores;
            }
        }
        // Other programs keep the machine busy, while the test waits for something else.
        if own_cores.is_some_and(|cores: f64| cores < FAIR_SHARE) {
            return None;
        }
        // A lower average does not show why the CPU is named.
        let peaks = if (100.0 * used).round() < (100.0 * EXHAUSTED).round() {
            format!(
                ", but at least {} in {exhausted} of {}",
                percent(EXHAUSTED),
                counted(observed.machine.len(), "second")
            )
        } else {
            String::new()
        };
        let evidence = format!("its cores were {} busy{peaks}{shares}", percent(used));
        Some(Limit::of(LimitKind::MachineCpu, evidence).probable())
    }

    pub(super) fn hot_partition(&self) -> Option<Limit> {
        let acknowledged = &self.analysis.load_test.acknowledged;
        let (partition, records) = acknowledged.iter().max_by_key(|(_, records)| **records)?;
        let share = *records as f64 / acknowledged.values().sum::<u64>() as f64;
        let partitions = self
            .analysis
            .settings
            .topic(partition.topic.as_str())
            .map_or(acknowledged.len(), |topic| topic.partitions as usize);
        let is_skewed = is_hot_partition(share, partitions) && self.group.record.keys.is_some();
        is_skewed.then(|| {
            Limit::of(
                LimitKind::HotPartition,
                format!("{partition} got {} of the records", percent(share)),
            )
            .probable()
        })
    }

    pub(super) fn few_partitions(&self) -> Option<Limit> {
        let [topic] = &self.group.topics[..] else {
            return None;
        };
        let partitions = self.analysis.settings.topic(topic.as_str())?.partitions as usize;
        let brokers = self.plan.cluster.layout.brokers().len();
        let evidence = format!(
            "{} cannot use all {brokers} brokers as leaders",
            counted(partitions, "partition")
        );
        (partitions < brokers).then(|| Limit::of(LimitKind::FewPartitions, evidence).probable())
    }

    pub(super) fn own_cpu_limit(&self) -> Option<Limit> {
        let cpus = self.analysis.load_test.configuration.own_cpus?;
        let cores = self.observed().generators.get(&(0, None))?.cores()?;
        let evidence = format!("it used {cores:.2} cores, and its cgroup allows {cpus}");
        (cores >= EXHAUSTED * cpus).then(|| Limit::of(LimitKind::Generator, evidence))
    }

    pub(super) fn batching(&self, evidence: String) -> Limit {
        let settings = &self.analysis.settings;
        let name = &self.group.name;
        let path = format!("{}.config.\"batch.size\"", entry("producers", name));
        let largest = self
            .test
            .allowed
            .batch_bytes
            .map_or(BATCH_BYTES_MAX, |(_, limit)| {
                limit.cast_signed().min(BATCH_BYTES_MAX)
            });
        let Some(size) = settings
            .of_group(name, property("batch.size", 16_384))
            .filter(|size| *size < largest)
        else {
            return Limit::of(LimitKind::Batching, evidence);
        };
        let change = from_to(path, size, (16 * size).max(65_536).min(largest));
        let texts = [
            "Raise it, so that each request carries more records.",
            "A producer reserves that much memory for each partition.",
        ];
        self.found(
            LimitKind::Batching,
            evidence,
            "batch.size",
            &[change],
            texts,
        )
    }
}
