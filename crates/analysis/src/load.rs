//! Each group's record counts and latencies, from its per-second events and its producers' totals.

use std::collections::BTreeMap;

use crate::coverage::Coverage;
use crate::findings::{LatencyFinding, Quantiles, WindowFinding};
use crate::histograms::Histograms;
use crate::histograms::{merge, merged};
use crate::known::Known;
use crate::outage::USUAL_LATENCY_MAX_US;
use crate::parts::{RunPart, RunParts};
use crate::peak::PeakSecond;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::ProducerIndex;
use chaos_recording::event::{Event, GroupSecond, TimedEvent, Totals};
use chaos_recording::histogram::{HistogramError, LatencyHistogram};

/// The 99th percentile of fewer values is only their maximum.
pub const P99_COUNT_MIN: u64 = 100;

#[derive(Clone, Debug, Default)]
pub(crate) struct GroupLoad {
    /// The sum of its per-second counts.
    pub(crate) seconds: Totals,
    pub(crate) producers: BTreeMap<ProducerIndex, Totals>,
    /// End of the last second in which a record was due.
    pub(crate) due_until_us: i64,
    /// Values above the histograms' bound.
    pub(crate) out_of_range: u64,
    blocked_metadata_us: Known<u64>,
    blocked_memory_us: Known<u64>,
    /// The minimum and maximum partition count in any producer's cache at the end.
    pub(crate) cached_partitions: Known<Option<(u32, u32)>>,
    parts: BTreeMap<RunPart, PartLoad>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PartLoad {
    pub(crate) counts: Totals,
    /// Acknowledged in the seconds of [`Loads::under_load`].
    pub(crate) ok_under_load: u64,
    pub(crate) response_ok: Option<LatencyHistogram>,
    response_bad: Option<LatencyHistogram>,
    pub(crate) service_ok: Option<LatencyHistogram>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Loads {
    groups: BTreeMap<String, GroupLoad>,
    pub(crate) metadata_requests: PeakSecond,
    /// The reported seconds in which the load ran to their end.
    pub(crate) under_load: Coverage,
    /// Histograms that could not be decoded, because the file is damaged or from another program.
    pub(crate) unreadable: u64,
}

impl Loads {
    /// Applies an event with its histograms. `parts` must have applied it already.
    pub(crate) fn fold(&mut self, timed: &TimedEvent, histograms: Histograms, parts: &RunParts) {
        match &timed.event {
            Event::RunStarted(run) => {
                self.groups.extend(
                    run.groups
                        .iter()
                        .map(|group| (group.name.clone(), GroupLoad::default())),
                );
            }
            Event::Second(second) => {
                if let Some(requests) = &second.metadata_requests {
                    self.metadata_requests
                        .add(second.second, requests.values().sum());
                }
                let group = self.groups.entry(second.group.clone()).or_default();
                let part = parts.of(second.second);
                if parts.is_under_load(second.second) {
                    self.under_load
                        .add(part, parts.covered_us(second.second, timed.time_us));
                    group.parts.entry(part).or_default().ok_under_load += second.counts.ok;
                }
                let is_unreadable = histograms.is_unreadable;
                if group.add(second, histograms, part).is_err() || is_unreadable {
                    self.unreadable += 1;
                }
            }
            Event::ProducerTotals {
                group,
                producer,
                totals,
                blocked_metadata_us,
                blocked_memory_us,
                cached_partitions,
                ..
            } => {
                let group = self.groups.entry(group.clone()).or_default();
                group.producers.insert(*producer, *totals);
                group
                    .blocked_metadata_us
                    .add(*blocked_metadata_us, |sum, us| *sum += us);
                group
                    .blocked_memory_us
                    .add(*blocked_memory_us, |sum, us| *sum += us);
                group
                    .cached_partitions
                    .add(cached_partitions.as_ref(), |bounds, counts| {
                        for count in counts.values() {
                            widen(bounds, *count);
                        }
                    });
            }
            _ => {}
        }
    }

    pub(crate) fn get(&self, group: &str) -> Option<&GroupLoad> {
        self.groups.get(group)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &GroupLoad)> {
        self.groups.iter().map(|(name, load)| (name.as_str(), load))
    }
}

impl GroupLoad {
    fn add(
        &mut self,
        second: &GroupSecond,
        histograms: Histograms,
        part: RunPart,
    ) -> Result<(), HistogramError> {
        self.seconds.add(&second.counts);
        self.out_of_range += second.out_of_range;
        if second.counts.due > 0 {
            self.due_until_us = self.due_until_us.max((second.second + 1) * SECOND_US);
        }
        let part = self.parts.entry(part).or_default();
        part.counts.add(&second.counts);
        merge(&mut part.response_ok, histograms.response_ok)?;
        merge(&mut part.response_bad, histograms.response_bad)?;
        merge(&mut part.service_ok, histograms.service_ok)
    }

    /// The group's record counts: its producers' own totals if all `producers` reported them, else
    /// the sum of its seconds.
    pub(crate) fn totals(&self, producers: u32) -> Totals {
        if self.producers.len() < usize::try_from(producers).unwrap_or(usize::MAX).max(1) {
            return self.seconds;
        }
        let mut sum = Totals::default();
        for totals in self.producers.values() {
            sum.add(totals);
        }
        sum
    }

    /// How long its producers' sends waited for metadata. Also `None` if no producer has reported
    /// its totals.
    pub(crate) fn blocked_metadata_ms(&self) -> Option<u64> {
        self.lifetime_ms(&self.blocked_metadata_us)
    }

    /// The same for waits for memory.
    pub(crate) fn blocked_memory_ms(&self) -> Option<u64> {
        self.lifetime_ms(&self.blocked_memory_us)
    }

    fn lifetime_ms(&self, sum_us: &Known<u64>) -> Option<u64> {
        sum_us
            .get()
            .filter(|_| !self.producers.is_empty())
            .map(|us| us / 1000)
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = (RunPart, &PartLoad)> {
        self.parts.iter().map(|(part, load)| (*part, load))
    }

    /// Its record counts in one part of the run.
    pub(crate) fn counts(&self, part: RunPart) -> Totals {
        self.parts
            .get(&part)
            .map(|load| load.counts)
            .unwrap_or_default()
    }

    /// p99 of the response time in the baseline. An application has only a service time.
    pub(crate) fn baseline_p99_us(&self) -> Option<i64> {
        self.latency_us(RunPart::Baseline, 0.99)
    }

    /// A quantile of the acknowledged records' latency.
    pub(super) fn latency_us(&self, part: RunPart, quantile: f64) -> Option<i64> {
        let load = self.parts.get(&part)?;
        load.response_ok
            .as_ref()
            .or(load.service_ok.as_ref())?
            .quantile_us(quantile)
            .and_then(|us| i64::try_from(us).ok())
    }

    /// The latency that an outage must exceed. A stall in the baseline raises the p99 to its own
    /// length, and would hide itself. So a p99 above the limit counts only as far as the warm-up or
    /// the median was slow too.
    pub(super) fn usual_latency_us(&self) -> Option<i64> {
        let of_warm_up_us = self.latency_us(RunPart::Warmup, 0.99).unwrap_or(0);
        let median_us = self.latency_us(RunPart::Baseline, 0.5)?;
        Some(
            self.baseline_p99_us()?
                .min(USUAL_LATENCY_MAX_US.max(2 * of_warm_up_us.max(median_us))),
        )
    }

    pub(crate) fn latency(&self) -> LatencyFinding {
        let finding = |is_in: fn(RunPart) -> bool| {
            let loads = || {
                self.parts()
                    .filter(move |(part, _)| is_in(*part))
                    .map(|(_, load)| load)
            };
            WindowFinding {
                response: quantiles(
                    merged(loads().filter_map(|load| load.response_ok.as_ref())).as_deref(),
                ),
                service: quantiles(
                    merged(loads().filter_map(|load| load.service_ok.as_ref())).as_deref(),
                ),
                response_bad: quantiles(
                    merged(loads().filter_map(|load| load.response_bad.as_ref())).as_deref(),
                ),
            }
        };
        LatencyFinding {
            warmup: finding(|part| part == RunPart::Warmup),
            baseline: finding(|part| part == RunPart::Baseline),
            after: finding(RunPart::is_after),
        }
    }
}

fn widen(bounds: &mut Option<(u32, u32)>, count: u32) {
    let (min, max) = bounds.unwrap_or((count, count));
    *bounds = Some((min.min(count), max.max(count)));
}

impl Quantiles {
    /// The 99th percentile, if there are enough values to show it in a summary.
    pub fn reliable_p99_us(self) -> Option<u64> {
        (self.count >= P99_COUNT_MIN).then_some(self.p99_us)
    }
}

/// Whether a latency is three times that of the baseline, and 50 ms higher.
pub(crate) fn has_risen(latency_us: i64, baseline_us: i64) -> bool {
    latency_us >= (3 * baseline_us).max(baseline_us + 50_000)
}

/// The quantiles of a histogram, or `None` if it is empty.
pub(crate) fn quantiles(histogram: Option<&LatencyHistogram>) -> Option<Quantiles> {
    let histogram = histogram?;
    Some(Quantiles {
        count: histogram.count(),
        p50_us: histogram.quantile_us(0.5)?,
        p99_us: histogram.quantile_us(0.99)?,
        max_us: histogram.max_us(),
    })
}
