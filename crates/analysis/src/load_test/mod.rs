//! A load test: a run that measures a cluster in one state. It has rates, a judgement whether they
//! were sustained, and a limit.
//!
//! ```text
//! events -> seconds   -> results: rates, queue growth, curves
//!                     -> window: when a run of a benchmark has measured enough
//!        -> observed  -> limit: what kept the rate from being higher
//!        -> backlogs     also in runs with faults
//! ```

mod backlogs;
mod completion;
mod limit;
pub(crate) mod lost_brokers;
pub mod model;
mod observed;
pub mod progress;
mod results;
#[cfg(test)]
mod tests;
pub mod window;

use std::collections::BTreeMap;
use std::ops::Range;

use self::backlogs::Backlogs;
use self::lost_brokers::LostBrokers;
use self::model::{Backlog, Storage};
use self::observed::{Observed, second_of};
use crate::histograms::Histograms;
use crate::parts::RunParts;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_plan::Scenario;
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::load_test::{BrokerMetrics, Configuration, LinkProbe, LoadEvent};

#[derive(Clone, Debug, Default)]
pub(super) struct LoadTestFold {
    /// Runs of 0.3.0 and before lack the observations, so they are no load tests.
    is_load_test: bool,
    /// A benchmark has chosen the window. It can also do so in a run with faults.
    has_chosen_window: bool,
    baseline: Range<i64>,
    /// The seconds that are measured, as far as the load lasts.
    window: Range<i64>,
    recovery_us: Option<i64>,
    producers: Vec<String>,
    /// The consumers that follow the producers, each with the number of times that it reads a
    /// record.
    followers: Vec<(String, u32)>,
    seconds: BTreeMap<i64, Second>,
    observed: Observed,
    acknowledged: BTreeMap<TopicPartition, u64>,
    configuration: Configuration,
    links: BTreeMap<BrokerId, LinkProbe>,
    /// Each broker's first and latest metrics under load, with their times in microseconds.
    metrics: BTreeMap<BrokerId, [(i64, BrokerMetrics); 2]>,
    /// In any second, measured or not.
    was_throttled: bool,
    last_ack_us: Option<i64>,
    last_arrival_us: Option<i64>,
    backlogs: Backlogs,
    lost_brokers: LostBrokers,
    /// The records of all producers that count as acknowledged, measured or not.
    sent: u64,
    storage: Option<Storage>,
}

/// One second under load, over all groups and workers.
#[derive(Clone, Debug, Default)]
struct Second {
    /// By the index of the producer group: the records that became due, and those that got an
    /// outcome.
    queues: Vec<(u64, u64)>,
    ok: u64,
    /// Failed or indeterminate.
    bad: u64,
    /// By the index of the follower.
    read: Vec<u64>,
    latency_p99_us: Option<u64>,
    end_to_end_p99_us: Option<u64>,
}

impl LoadTestFold {
    pub(super) fn of(plan: &Scenario) -> Self {
        let written = std::collections::BTreeSet::from_iter(
            plan.producers.iter().flat_map(|group| &group.topics),
        );
        let follower = |consumer: &chaos_model::ConsumerSpec| {
            let reads_all =
                std::collections::BTreeSet::from_iter(&consumer.topics).is_superset(&written);
            (reads_all && consumer.backlog_records.is_none())
                .then(|| (consumer.name.clone(), consumer.fan_out))
        };
        let has_steps = !plan.steps.is_empty();
        Self {
            baseline: 0..plan.phases.steady.as_secs().cast_signed(),
            window: 0..if has_steps {
                0
            } else {
                plan.phases.steady.as_secs().cast_signed()
            },
            recovery_us: has_steps.then_some(plan.phases.recovery.as_micros() as i64),
            producers: plan
                .producers
                .iter()
                .map(|group| group.name.clone())
                .collect(),
            followers: plan.consumers.iter().filter_map(follower).collect(),
            backlogs: Backlogs::of(plan),
            ..Self::default()
        }
    }

    pub(super) fn fold(&mut self, timed: &TimedEvent, histograms: &Histograms, parts: &RunParts) {
        self.backlogs.fold(timed, histograms, parts);
        self.lost_brokers.fold(timed);
        if let Some(LoadEvent::Produce { throttle_ms, .. } | LoadEvent::Fetch { throttle_ms, .. }) =
            LoadEvent::of(&timed.event)
        {
            self.was_throttled |= *throttle_ms > 0;
        }
        match (&timed.event, LoadEvent::of(&timed.event)) {
            (_, Some(LoadEvent::Started)) => self.is_load_test = true,
            (_, Some(LoadEvent::Window { from, until })) => {
                if *from != self.window.start {
                    self.observed = Observed::default();
                }
                self.window = *from..*until.max(from);
                self.recovery_us = None;
                self.has_chosen_window = true;
            }
            _ if !self.is_load_test => {}
            (Event::Second(of_group), _) if self.producers.contains(&of_group.group) => {
                self.sent += of_group.counts.ok;
            }
            (_, Some(LoadEvent::Stored { records })) => {
                self.storage = Some(Storage {
                    sent: self.sent,
                    stored: *records,
                });
            }
            (_, Some(LoadEvent::Configured(configuration))) => {
                self.configuration.clone_from(configuration);
            }
            (_, Some(LoadEvent::LinkProbed { node, link })) => {
                self.links.insert(*node, *link);
            }
            (_, Some(LoadEvent::Metrics { node, sample }))
                if parts.is_under_load(timed.time_us / SECOND_US - 1) =>
            {
                let reading = (timed.time_us, (**sample).clone());
                self.metrics
                    .entry(*node)
                    .and_modify(|both| both[1] = reading.clone())
                    .or_insert_with(|| [reading.clone(), reading]);
            }
            (
                _,
                Some(LoadEvent::Fetch {
                    last_arrival_us, ..
                }),
            ) => self.last_arrival_us = self.last_arrival_us.max(*last_arrival_us),
            (
                Event::AckRun {
                    topic,
                    partition,
                    last_ok_us,
                    records,
                    ..
                },
                _,
            ) => {
                *self
                    .acknowledged
                    .entry(TopicPartition {
                        topic: topic.clone(),
                        partition: *partition,
                    })
                    .or_default() += records;
                self.last_ack_us = self.last_ack_us.max(Some(*last_ok_us));
            }
            // The first third is left to the queues that the steps have changed.
            (
                Event::PhaseStarted {
                    phase: Phase::Recovery,
                },
                _,
            ) => {
                if let Some(recovery_us) = &self.recovery_us {
                    self.window = (timed.time_us + recovery_us / 3) / SECOND_US + 1..i64::MAX;
                }
            }
            _ => {}
        }
        if let Some(second) = second_of(&timed.event).filter(|second| parts.is_under_load(*second))
        {
            self.fold_second(second, timed, histograms);
        }
    }

    fn fold_second(&mut self, second: i64, timed: &TimedEvent, histograms: &Histograms) {
        if !self.has_window() && !self.baseline.contains(&second) {
            return;
        }
        let mut end_to_end = None;
        match &timed.event {
            // The consumers need not read what an application writes.
            Event::Second(of_group)
                if self.is_load_test || self.producers.contains(&of_group.group) =>
            {
                let sum = self.seconds.entry(second).or_default();
                if let Some(at) = self
                    .producers
                    .iter()
                    .position(|name| *name == of_group.group)
                {
                    sum.queues.resize(self.producers.len(), (0, 0));
                    sum.queues[at].0 += of_group.counts.due;
                    sum.queues[at].1 +=
                        of_group.counts.ok + of_group.counts.failed + of_group.counts.indeterminate;
                }
                sum.ok += of_group.counts.ok;
                sum.bad += of_group.counts.failed + of_group.counts.indeterminate;
                sum.latency_p99_us = sum.latency_p99_us.max(
                    histograms
                        .response_ok
                        .as_ref()
                        .and_then(|times| times.quantile_us(0.99)),
                );
            }
            Event::ConsumerSecond(of_consumer) => {
                let sum = self.seconds.entry(second).or_default();
                if let Some(at) = self
                    .followers
                    .iter()
                    .position(|(name, _)| *name == of_consumer.group)
                {
                    sum.read.resize(self.followers.len(), 0);
                    sum.read[at] += of_consumer.records;
                    // `Consumers` counts a histogram that cannot be decoded.
                    end_to_end = of_consumer.times().ok().flatten();
                    sum.end_to_end_p99_us = sum.end_to_end_p99_us.max(
                        end_to_end
                            .as_ref()
                            .and_then(|times| times.quantile_us(0.99)),
                    );
                }
            }
            _ => {}
        }
        if self.window.contains(&second) {
            self.observed.fold(timed, histograms, end_to_end.as_ref());
        }
    }

    fn has_window(&self) -> bool {
        self.is_load_test || self.has_chosen_window
    }

    /// The end of the measured time, if a benchmark has chosen it. Such a run does not wait for its
    /// buffers to empty.
    pub(super) fn chosen_end_us(&self) -> Option<i64> {
        self.has_chosen_window.then(|| self.window.end * SECOND_US)
    }

    pub(super) fn backlogs(&self) -> Vec<Backlog> {
        self.backlogs.findings()
    }
}
