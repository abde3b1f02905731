//! Why a built-in consumer group skipped records, from the owners of their partition, its commits
//! and the start of its log.

use std::collections::BTreeMap;

use super::model::DamageCause;
use crate::Analysis;
use crate::groups::model::{ConsumerGroup, Source};
use chaos_common::ids::TopicPartition;
use chaos_recording::groups::{AnomalyKind, Sample};

pub(in crate::incident) struct Skipped {
    pub(in crate::incident) cause: DamageCause,
    pub(in crate::incident) records: u64,
    /// The one with most of them.
    pub(super) partition: Option<TopicPartition>,
}

/// One entry for each cause.
pub(in crate::incident) fn by_cause(
    analysis: &Analysis,
    group: &ConsumerGroup,
    keep: &dyn Fn(Source) -> bool,
) -> Vec<Skipped> {
    let mut sums: BTreeMap<DamageCause, BTreeMap<&TopicPartition, u64>> = BTreeMap::new();
    for (_, skip) in group
        .history
        .anomalies
        .iter()
        .flatten()
        .filter(|(at, anomaly)| anomaly.kind == AnomalyKind::Skipped && keep(*at))
    {
        let owners = group
            .history
            .owners
            .get(&skip.partition)
            .map_or(&[][..], Vec::as_slice);
        let left_us = owners
            .iter()
            .map(|(_, during)| during.end)
            .filter(|end_us| *end_us <= skip.at_us)
            .max();
        let is_commit_ahead = |(source, sample): &(Source, Sample)| {
            left_us.is_some_and(|left_us| (left_us..skip.at_us).contains(&source.at_us))
                && sample
                    .committed_lag
                    .is_some_and(|committed_lag| Some(committed_lag) < sample.lag)
        };
        let in_log = (skip.last_offset + 1)
            .saturating_sub(
                analysis
                    .audit
                    .log_start_offset(&skip.partition)
                    .unwrap_or(0),
            )
            .min(skip.records);
        // Without an earlier owner, no member can have committed the offset, so it came from an
        // offset reset.
        let cause = match left_us {
            None => DamageCause::OffsetReset,
            Some(_) if group.history.samples.iter().any(is_commit_ahead) => {
                DamageCause::CommittedBeforeProcessing
            }
            Some(_) => DamageCause::Unknown,
        };
        // The start of the log is known only at the end, so retention may have come after a skip
        // with another cause.
        let is_ambiguous =
            cause == DamageCause::CommittedBeforeProcessing || skip.first_offset == 0;
        let removed_cause = if is_ambiguous {
            DamageCause::Unknown
        } else {
            DamageCause::Retention
        };
        for (cause, records) in [(cause, in_log), (removed_cause, skip.records - in_log)]
            .into_iter()
            .filter(|(_, records)| *records > 0)
        {
            *sums
                .entry(cause)
                .or_default()
                .entry(&skip.partition)
                .or_default() += records;
        }
    }
    let skipped = |(cause, counts): (DamageCause, BTreeMap<&TopicPartition, u64>)| Skipped {
        cause,
        records: counts.values().sum(),
        partition: counts
            .iter()
            .max_by_key(|(_, records)| **records)
            .map(|(partition, _)| (*partition).clone()),
    };
    sums.into_iter().map(skipped).collect()
}
