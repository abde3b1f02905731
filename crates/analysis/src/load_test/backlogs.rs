//! Each backlog's drain, and the producers' throughput and latency before and during it.

use std::collections::BTreeSet;

use super::model::{Backlog, Drained, ProducerEffect};
use crate::histograms::Histograms;
use crate::histograms::add;
use crate::load::quantiles;
use crate::parts::RunParts;
use chaos_common::clock::SECOND_US;
use chaos_plan::Scenario;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::load_test::LoadEvent;

#[derive(Clone, Debug, Default)]
pub(super) struct Backlogs(Vec<Drain>);

#[derive(Clone, Debug, Default)]
struct Drain {
    consumer: String,
    /// The time, and the records that the topics held.
    started: Option<(i64, u64)>,
    drained: Option<Drained>,
    before: Writes,
    during: Writes,
}

#[derive(Clone, Debug, Default)]
struct Writes {
    seconds: BTreeSet<i64>,
    records: u64,
    latencies: Option<LatencyHistogram>,
}

impl Backlogs {
    pub(super) fn of(plan: &Scenario) -> Self {
        let waiting = plan
            .consumers
            .iter()
            .filter(|consumer| consumer.backlog_records.is_some());
        Self(
            waiting
                .map(|consumer| Drain {
                    consumer: consumer.name.clone(),
                    ..Drain::default()
                })
                .collect(),
        )
    }

    pub(super) fn fold(&mut self, timed: &TimedEvent, histograms: &Histograms, parts: &RunParts) {
        for drain in &mut self.0 {
            match (&timed.event, LoadEvent::of(&timed.event)) {
                (_, Some(LoadEvent::BacklogStarted { consumer, records }))
                    if *consumer == drain.consumer =>
                {
                    drain.started = Some((timed.time_us, *records));
                }
                (
                    _,
                    Some(LoadEvent::BacklogDrained {
                        consumer,
                        records,
                        bytes,
                    }),
                ) if *consumer == drain.consumer => {
                    let drained = |(start_us, _)| Drained {
                        duration_us: timed.time_us - start_us,
                        records: *records,
                        bytes: *bytes,
                    };
                    drain.drained = drain.started.map(drained);
                }
                (Event::Second(second), _)
                    if second.second >= 0 && parts.is_under_load(second.second) =>
                {
                    let Some(writes) = drain.writes_in(second.second) else {
                        continue;
                    };
                    writes.seconds.insert(second.second);
                    writes.records += second.counts.ok;
                    // `Loads` counts a histogram that cannot be merged.
                    if let Some(latencies) = &histograms.response_ok {
                        let _ = add(&mut writes.latencies, latencies);
                    }
                }
                _ => {}
            }
        }
    }

    /// `None` if there is no backlog.
    pub(super) fn are_drained(&self) -> Option<bool> {
        (!self.0.is_empty()).then(|| self.0.iter().all(|drain| drain.drained.is_some()))
    }

    pub(super) fn findings(&self) -> Vec<Backlog> {
        let finding = |drain: &Drain| Backlog {
            consumer: drain.consumer.clone(),
            records: drain.started.map(|(_, records)| records),
            start_ms: drain.started.map(|(start_us, _)| millis(start_us)),
            drained: drain.drained,
            producers_before: drain.before.effect(),
            producers_during: drain.during.effect(),
        };
        self.0.iter().map(finding).collect()
    }
}

impl Drain {
    /// A second that overlaps the drain belongs to it.
    fn writes_in(&mut self, second: i64) -> Option<&mut Writes> {
        match (self.started, self.drained) {
            (Some((start_us, _)), Some(drained))
                if second * SECOND_US >= start_us + drained.duration_us =>
            {
                None
            }
            (Some((start_us, _)), _) if (second + 1) * SECOND_US > start_us => {
                Some(&mut self.during)
            }
            _ => Some(&mut self.before),
        }
    }
}

impl Writes {
    fn effect(&self) -> Option<ProducerEffect> {
        let records_per_second = self.records as f64 / self.seconds.len() as f64;
        (!self.seconds.is_empty()).then(|| ProducerEffect {
            records_per_second,
            latency: quantiles(self.latencies.as_ref()),
        })
    }
}
