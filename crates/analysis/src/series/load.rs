//! Groups and requesters over time: records, Metadata requests, latencies.

use std::collections::{BTreeMap, BTreeSet};

use super::charts::{GroupLines, Points, RequesterLines};
use super::number::Number;
use super::sample_count::SampleCount;
use super::scale::{Line, Merge, Scale};
use super::sketch::Sketch;
use crate::histograms::Histograms;
use crate::known::Known;
use chaos_common::ordering::CollectTree;
use chaos_recording::counts::add_all;
use chaos_recording::event::{GroupSecond, RequesterSecond, Totals};

type ByReason = BTreeMap<String, u64>;

/// The highest value of each worker.
#[derive(Clone, Debug, Default)]
struct Gauge(BTreeMap<u32, u64>);

impl Gauge {
    fn of(worker: u32, value: Option<u64>) -> Self {
        Self(
            value
                .map(|value| (worker, value))
                .into_iter()
                .collect_tree(),
        )
    }

    fn total(&self) -> Option<u64> {
        self.0.values().copied().reduce(|sum, value| sum + value)
    }
}

impl Merge for Gauge {
    fn merge(&mut self, later: Self) {
        for (worker, value) in later.0 {
            let max = self.0.entry(worker).or_default();
            *max = value.max(*max);
        }
    }
}

#[derive(Clone, Debug, Default)]
struct GroupBucket {
    samples: SampleCount,
    counts: Totals,
    in_flight: Gauge,
    stalled_pairs: Gauge,
    requests: Known<ByReason>,
    response: Sketch,
    service: Sketch,
}

impl Merge for GroupBucket {
    fn merge(&mut self, later: Self) {
        self.samples.merge(later.samples);
        self.counts.add(&later.counts);
        self.in_flight.merge(later.in_flight);
        self.stalled_pairs.merge(later.stalled_pairs);
        self.requests.add(later.requests.get(), add_all);
        self.response.merge(later.response);
        self.service.merge(later.service);
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct GroupSeries {
    line: Line<GroupBucket>,
}

impl GroupSeries {
    pub(super) fn add(
        &mut self,
        bucket: i64,
        worker: u32,
        second: &GroupSecond,
        histograms: &Histograms,
    ) {
        let mut requests = Known::default();
        requests.add(second.metadata_requests.clone(), |sum, by_reason| {
            *sum = by_reason;
        });
        let load = GroupBucket {
            samples: SampleCount::once(worker),
            counts: second.counts,
            in_flight: Gauge::of(worker, Some(second.in_flight)),
            stalled_pairs: Gauge::of(worker, second.stalled_pairs),
            requests,
            response: Sketch::of(histograms.response_ok.as_ref()),
            service: Sketch::of(histograms.service_ok.as_ref()),
        };
        self.line.add(bucket, load);
    }

    pub(super) fn halve(&mut self) {
        self.line.halve();
    }

    pub(super) fn finding(&self, name: &str, scale: Scale) -> GroupLines {
        let rate = |count: fn(&Totals) -> u64| {
            self.line.values(scale, |load| {
                Number::rate(count(&load.counts), load.samples.seconds())
            })
        };
        let quantile = |field: fn(&GroupBucket) -> &Sketch, at: usize| -> Points<u64> {
            self.line.values(scale, |load| {
                field(load).quantiles().map(|quantiles| quantiles[at])
            })
        };
        let [response, service]: [fn(&GroupBucket) -> &Sketch; 2] =
            [|load| &load.response, |load| &load.service];
        GroupLines {
            name: name.to_owned(),
            due: rate(|counts| counts.due),
            ok: rate(|counts| counts.ok),
            failed: rate(|counts| counts.failed),
            indeterminate: rate(|counts| counts.indeterminate),
            in_flight: self.line.values(scale, |load| load.in_flight.total()),
            stalled_pairs: self.line.values(scale, |load| load.stalled_pairs.total()),
            requests: self.requests(scale),
            response_p50_us: quantile(response, 0),
            response_p99_us: quantile(response, 1),
            response_max_us: quantile(response, 2),
            service_p50_us: quantile(service, 0),
            service_p99_us: quantile(service, 1),
            service_max_us: quantile(service, 2),
        }
    }

    /// Request rate per reason; `None` if no bucket has a count.
    fn requests(&self, scale: Scale) -> Option<BTreeMap<String, Points<Number>>> {
        let counted = || {
            scale
                .buckets()
                .filter_map(|bucket| self.line.get(bucket)?.requests.get())
        };
        counted().next()?;
        let reasons: BTreeSet<&String> = counted().flat_map(BTreeMap::keys).collect_tree();
        let rate = |load: &GroupBucket, reason: &str| {
            let count = load.requests.get()?.get(reason).copied().unwrap_or(0);
            Number::rate(count, load.samples.seconds())
        };
        Some(
            reasons
                .into_iter()
                .map(|reason| {
                    (
                        reason.clone(),
                        self.line.values(scale, |load| rate(load, reason)),
                    )
                })
                .collect_tree(),
        )
    }
}

#[derive(Clone, Debug, Default)]
struct RequesterBucket {
    samples: SampleCount,
    sent: u64,
    failed: u64,
}

impl Merge for RequesterBucket {
    fn merge(&mut self, later: Self) {
        self.samples.merge(later.samples);
        self.sent += later.sent;
        self.failed += later.failed;
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct RequesterSeries {
    line: Line<RequesterBucket>,
}

impl RequesterSeries {
    pub(super) fn add(&mut self, bucket: i64, worker: u32, second: &RequesterSecond) {
        self.line.add(
            bucket,
            RequesterBucket {
                samples: SampleCount::once(worker),
                sent: second.sent,
                failed: second.failed,
            },
        );
    }

    pub(super) fn halve(&mut self) {
        self.line.halve();
    }

    pub(super) fn finding(&self, name: &str, scale: Scale) -> RequesterLines {
        let rate = |count: fn(&RequesterBucket) -> u64| {
            self.line.values(scale, |value| {
                Number::rate(count(value), value.samples.seconds())
            })
        };
        RequesterLines {
            name: name.to_owned(),
            sent: rate(|requests| requests.sent),
            failed: rate(|requests| requests.failed),
        }
    }
}
