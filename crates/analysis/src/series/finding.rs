//! Assembles the charts of a run from its series.

use super::charts::{NodeLines, PhaseSpan, SeriesFinding, Timeline};
use super::{Series, outages, percentiles};
use crate::Analysis;
use crate::outage::Pair;
use chaos_recording::event::Phase;
use chaos_recording::files::millis;

impl Series {
    pub(crate) fn finding(&self, analysis: &Analysis) -> SeriesFinding {
        let scale = self.scale;
        let time_ms: Vec<i64> = scale
            .buckets()
            .map(|bucket| scale.begin_ms(bucket))
            .collect();
        let to_ms = millis(analysis.end_us());
        let begins = time_ms
            .first()
            .into_iter()
            .chain(self.phases.first().map(|(_, begin_ms)| begin_ms));
        let longest = outages::longest(&analysis.intervals, &analysis.attribution().step_outages);
        SeriesFinding {
            from_ms: begins.copied().min().unwrap_or(0),
            to_ms,
            phases: self.spans(to_ms),
            timeline: Timeline {
                bucket_ms: scale.width_ms(),
                groups: self
                    .groups
                    .iter()
                    .map(|(name, group)| group.finding(name, scale))
                    .collect(),
                groups_left_out: self.groups.left_out(),
                requesters: self
                    .requesters
                    .iter()
                    .map(|(name, group)| group.finding(name, scale))
                    .collect(),
                requesters_left_out: self.requesters.left_out(),
                generator: self.generator.finding(scale),
                time_ms: time_ms.clone(),
            },
            brokers: NodeLines {
                time_ms,
                bucket_ms: scale.width_ms(),
                nodes: self
                    .nodes
                    .in_order()
                    .into_iter()
                    .map(|(node, line)| line.finding(node.0, scale))
                    .collect(),
                left_out: self.nodes.left_out(),
            },
            percentiles: self
                .groups
                .iter()
                .filter_map(|(name, _)| Some(percentiles::curves(name, analysis.loads.get(name)?)))
                .flatten()
                .collect(),
            partitions: self.lanes.finding(scale),
            caches: self.caches.finding(&|group, producer, topic, partition| {
                let pair = analysis
                    .intervals
                    .groups
                    .find(group)
                    .zip(analysis.intervals.topics.find(topic));
                let pair = pair.map(|(group, topic)| Pair {
                    group,
                    producer,
                    topic,
                    partition,
                });
                pair.and_then(|pair| longest.get(&pair).copied())
                    .unwrap_or(0)
            }),
            outages: outages::map(analysis),
        }
    }

    /// Each phase lasts until the next one starts, and the last until `end_ms`.
    fn spans(&self, end_ms: i64) -> Vec<PhaseSpan> {
        let ends = self
            .phases
            .iter()
            .skip(1)
            .map(|(_, begin_ms)| *begin_ms)
            .chain([end_ms]);
        let named = self
            .phases
            .iter()
            .zip(ends)
            .filter_map(|((phase, from_ms), to_ms)| Some((phase_name(*phase)?, *from_ms, to_ms)));
        named
            .map(|(name, from_ms, to_ms)| PhaseSpan {
                name,
                from_ms,
                to_ms,
            })
            .collect()
    }
}

/// The display name of a phase; `None` for the end marker.
fn phase_name(phase: Phase) -> Option<&'static str> {
    match phase {
        Phase::Warmup => Some("warm-up"),
        Phase::Steady => Some("steady"),
        Phase::Steps => Some("steps"),
        Phase::Recovery => Some("recovery"),
        Phase::Drain => Some("drain"),
        Phase::End => None,
    }
}
