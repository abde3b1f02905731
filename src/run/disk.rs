//! Compares the bytes that a plan's load writes with the brokers' free disk space.

use super::Existing;
use crate::cluster::{ClusterError, runtime};
use crate::digits::bytes;
use crate::ids::ProducerIndex;
use crate::load::content::{Content, Contents, SAMPLE_UNIX_MS, Writer};
use crate::model::{Load, LoadProfile, ProducerSpec, TopicSpec};
use crate::plan::Scenario;
use crate::plan::forecast::Forecast;

const SIZE_SAMPLES: u64 = 100;

/// With one of these, a topic can be much smaller than what was written to it.
const SHRINKING: [&str; 4] = ["retention.bytes", "retention.ms", "cleanup.policy", "compression.type"];

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct DiskUse {
    /// The values of all replicas. It leaves out what may be deleted or compressed, so the run writes at least this much.
    pub(crate) needed_bytes: u64,
    /// A group writes as fast as it can.
    pub(crate) is_unlimited: bool,
    pub(crate) free_bytes: Option<u64>,
}

impl DiskUse {
    /// The brokers that a run starts use the container engine's disk, unless they have one of a fixed size.
    pub(super) async fn of(plan: &Scenario, contents: &Contents, existing: Option<&Existing>) -> Self {
        let free_bytes = match existing {
            Some(existing) => existing.endpoint.usable_bytes(&existing.survey).await,
            None if plan.cluster.disk.is_some() => None,
            None => runtime::DEFAULT.free_bytes().await,
        };
        Self { free_bytes, ..Self::needed(plan, contents) }
    }

    fn needed(plan: &Scenario, contents: &Contents) -> Self {
        let replicas = |topic: &TopicSpec| match SHRINKING.iter().any(|name| topic.config.contains_key(*name)) {
            true => (topic.name.clone(), 0),
            false => (topic.name.clone(), topic.replication.count()),
        };
        let replicas = std::collections::BTreeMap::from_iter(plan.topics.iter().map(replicas));
        let mut total = Self::default();
        for (group, forecast) in plan.producers.iter().zip(Forecast::of_scenario(plan).groups) {
            let copies =
                group.topics.iter().map(|topic| replicas.get(topic).unwrap_or(&1)).sum::<usize>() as f64 / group.topics.len() as f64;
            let value_bytes = value_bytes(group, &plan.profile(&group.name), contents.get(&group.name).map(|content| &**content));
            total.needed_bytes = total.needed_bytes.saturating_add((forecast.records.unwrap_or(0.0) * value_bytes * copies) as u64);
            total.is_unlimited |= group.load == Load::Max && forecast.records.is_none() && copies > 0.0;
        }
        total
    }

    /// Why the load does not fit, if it does not.
    pub(super) fn shortage(self) -> Option<String> {
        let (needed, free) = (bytes(self.needed_bytes), bytes(self.free_bytes.filter(|free| *free < self.needed_bytes)?));
        Some(format!(
            "the load would fill the brokers' disks: it writes at least {needed} with its replicas, and {free} are free; lower the rate, \
             shorten the run, or give the topics `retention.bytes`"
        ))
    }

    /// A full disk on an existing cluster stops the user's own topics too.
    pub(super) fn refuse_shortage(self) -> Result<(), ClusterError> {
        self.shortage().map_or(Ok(()), |why| Err(ClusterError::unusable(why)))
    }
}

/// The plan says how far binary values compress. Others count only if the producer does not compress them.
fn value_bytes(group: &ProducerSpec, profile: &LoadProfile, content: Option<&Content>) -> f64 {
    let Some(content) = content else {
        return profile.mean_size_bytes(group.record.size_bytes) * profile.compression_ratio.filter(|_| group.compresses()).unwrap_or(1.0);
    };
    if group.compresses() {
        return 0.0;
    }
    let mut writer = Writer::new(content, 1, ProducerIndex(0));
    let size = |sequence| writer.write(sequence, SAMPLE_UNIX_MS, None).map_or(0, |()| writer.written().value.len());
    (0..SIZE_SAMPLES).map(size).sum::<usize>() as f64 / SIZE_SAMPLES as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_need_is_the_values_of_all_replicas_that_are_certain_to_stay() {
        // 100 records/s for 45 s, and three replicas.
        for (topic, group, expected) in [
            ("", "record.size = '1 kB'", 4_500 * 1_000 * 3),
            ("", "record.template = '{id}'", 4_500 * 36 * 3),
            ("", "record.template = '{id}'\nconfig.compression.type = 'lz4'", 0),
            ("config.retention.bytes = 9", "", 0),
        ] {
            let text = format!(
                "name = 'p'\n[[topic]]\nname = 't'\npartitions = 2\nreplication = 3\n{topic}\n\
                 [[producers]]\nname = 'g'\ntopics = ['t']\nrate = '100/s'\n{group}"
            );
            let plan = crate::plan::read("p.toml", &text).unwrap().plan;
            let needed = DiskUse::needed(&plan, &crate::run::contents::load(&plan).unwrap());
            assert_eq!(needed.needed_bytes, expected, "{topic}{group}");
            let is_short = [None, Some(expected), Some(0)].map(|free_bytes| DiskUse { free_bytes, ..needed }.shortage().is_some());
            assert_eq!(is_short, [false, false, expected > 0]);
        }
    }
}
