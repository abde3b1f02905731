//! Time series for a run's charts: load, nodes, partitions, metadata caches and the outage map.
//! `report::html` renders them.
//!
//! Memory is bounded. Long runs get wider buckets (`scale`), and if there are too many lanes, the
//! most active ones are kept. Dropped data is counted in `left_out`.

mod caches;
pub mod charts;
mod finding;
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

use lines::Lines;
use scale::Scale;

use crate::histograms::Histograms;
use chaos_common::ids::BrokerId;
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::files::millis;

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
}
