//! Time series for a run's charts: load, nodes, partitions, metadata caches and the outage map.
//! `report::html` renders them.
//!
//! Memory is bounded. Long runs get wider buckets (`scale`), and if there are too many lanes, the
//! most active ones are kept. Dropped data is counted in `left_out`.

mod caches;
pub mod charts;
mod generator;
mod lanes;
mod lines;
mod load;
mod nodes;
pub mod number;
mod outages;
mod percentiles;
mod sample_count;
mod scale;
mod sketch;

#[cfg(test)]
mod tests;

use crate::Analysis;
use crate::histograms::Histograms;
use crate::outage::Pair;
use chaos_common::ids::BrokerId;
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::files::millis;
use charts::{NodeLines, PhaseSpan, SeriesFinding, Timeline};
use lines::Lines;
use scale::Scale;

/// Each phase starts once, but a corrupt file may contain more.
const PHASES_MAX: usize = 100;

#[derive(Clone, Debug, Default)]
pub(crate) struct Series {
    scale: Scale,
    phases: Vec<(Phase, i64)>,
    groups: Lines<String, load::GroupSeries>,
    requesters: Lines<String, load::RequesterSeries>,
    generator: generator::GeneratorSeries,
    nodes: Lines<BrokerId, nodes::NodeSeries>,
    lanes: lanes::PartitionLanes,
    caches: caches::CacheSeries,
}

impl Series {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, histograms: &Histograms) {
        let worker = timed.worker;
        match &timed.event {
            Event::RunStarted(run) => {
                // Register the groups in plan order, regardless of which reports first.
                for group in &run.groups {
                    self.groups.line(&group.name);
                }
                for group in &run.requesters {
                    self.requesters.line(&group.name);
                }
                self.caches.fold(timed);
            }
            Event::PhaseStarted { phase } if self.phases.len() < PHASES_MAX => {
                self.phases.push((*phase, millis(timed.time_us)));
            }
            Event::Second(second) => {
                let bucket = self.bucket(second.second);
                if let Some(group) = self.groups.line(&second.group) {
                    group.add(bucket, worker, second, histograms);
                }
            }
            Event::RequesterSecond(second) => {
                let bucket = self.bucket(second.second);
                if let Some(group) = self.requesters.line(&second.group) {
                    group.add(bucket, worker, second);
                }
            }
            Event::Generator(second) => {
                let bucket = self.bucket(second.second);
                self.generator.add(bucket, worker, second, histograms);
            }
            Event::Broker(seen) => {
                let bucket = self.bucket(seen.second);
                if let Some(node) = self.nodes.line(&seen.node) {
                    node.add(bucket, seen);
                }
                self.lanes.add_watermarks(bucket, seen);
            }
            _ => {
                self.lanes.fold(timed);
                self.caches.fold(timed);
            }
        }
    }

    fn bucket(&mut self, second: i64) -> i64 {
        for _ in 0..self.scale.admit(second) {
            for group in self.groups.values_mut() {
                load::GroupSeries::halve(group);
            }
            for requester in self.requesters.values_mut() {
                load::RequesterSeries::halve(requester);
            }
            for node in self.nodes.values_mut() {
                nodes::NodeSeries::halve(node);
            }
            self.generator.halve();
            self.lanes.halve();
        }
        self.scale.bucket(second)
    }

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
