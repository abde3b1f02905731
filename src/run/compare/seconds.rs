//! Per-second series of a few metrics in the baseline window. They are the only samples available
//! when each variant has a single run.
//!
//! A series is named after its metric. One that lacks any second is dropped, because the statistics
//! (`analysis::compare`) need consecutive samples.

use std::collections::BTreeMap;
use std::path::Path;

use super::CompareError;
use chaos_analysis::compare::runs::{MetricName, RunSeries};
use chaos_common::ids::BrokerId;
use chaos_model::Unit;
use chaos_recording::broker_second::{BrokerSecond, Usage};
use chaos_recording::event::{Event, GroupSecond, TimedEvent};
use chaos_recording::event_reader::EventReader;
use chaos_recording::histogram::LatencyHistogram;
use chaos_report::replay::ReplayError;

/// The series of a stored run.
pub(super) fn read_series(folder: &Path) -> Result<Vec<RunSeries>, CompareError> {
    let no_events = |source| ReplayError::NoEvents {
        folder: folder.to_owned(),
        source,
    };
    let mut seconds = BaselineSeconds::default();
    for timed in EventReader::open(folder).map_err(no_events)? {
        seconds.fold(&timed.map_err(no_events)?);
    }
    Ok(seconds.series())
}

/// The seconds of the baseline.
#[derive(Debug, Default)]
struct BaselineSeconds {
    /// The number of whole seconds in the baseline.
    length: i64,
    latencies: BTreeMap<i64, LatencyHistogram>,
    /// Summed over groups; `None` if a client does not report its requests.
    requests: BTreeMap<i64, Option<u64>>,
    /// In percent of one core, for each node with two consecutive readings.
    cpu: BTreeMap<i64, Vec<f64>>,
    last_usage: BTreeMap<BrokerId, (i64, Usage)>,
}

impl BaselineSeconds {
    fn fold(&mut self, timed: &TimedEvent) {
        match &timed.event {
            Event::RunStarted(run) => self.length = run.phases_us[1] / 1_000_000,
            Event::Second(second) if self.is_in(second.second) => self.group(second),
            Event::Broker(sample) => self.broker(sample),
            _ => {}
        }
    }

    fn is_in(&self, second: i64) -> bool {
        (0..self.length).contains(&second)
    }

    fn group(&mut self, sample: &GroupSecond) {
        // An unreadable histogram leaves a gap, like an empty one.
        if let Ok(Some(histogram)) = sample.histogram("response_ok") {
            let sum = self.latencies.entry(sample.second).or_default();
            if sum.merge(&histogram).is_err() {
                self.latencies.remove(&sample.second);
            }
        }
        let requests = sample
            .metadata_requests
            .as_ref()
            .map(|by_reason| by_reason.values().sum::<u64>());
        let sum = self.requests.entry(sample.second).or_insert(Some(0));
        *sum = sum.zip(requests).map(|(sum, more)| sum + more);
    }

    fn broker(&mut self, sample: &BrokerSecond) {
        let Some(usage) = sample.usage else { return };
        let before = self
            .last_usage
            .insert(sample.node, (sample.second, usage))
            .filter(|(second, _)| second + 1 == sample.second);
        if let Some((_, before)) = before
            && self.is_in(sample.second)
            && let Some((used_us, passed_us)) = usage.cpu_since(&before)
        {
            self.cpu
                .entry(sample.second)
                .or_default()
                .push(100.0 * used_us as f64 / passed_us as f64);
        }
    }

    /// The conversions are exact, because per-second values are far below 2^53.
    fn series(&self) -> Vec<RunSeries> {
        let quantile_ms = |second: &i64, quantile| {
            Some(self.latencies.get(second)?.quantile_us(quantile)? as f64 / 1_000.0)
        };
        let mean_cpu = |second: &i64| {
            self.cpu
                .get(second)
                .map(|nodes| nodes.iter().sum::<f64>() / nodes.len() as f64)
        };
        let all = [
            self.of_each("latency.p50", Unit::Ms, |second| quantile_ms(second, 0.5)),
            self.of_each("latency.p99", Unit::Ms, |second| quantile_ms(second, 0.99)),
            self.of_each("metadata-requests.per-second", Unit::PerSecond, |second| {
                self.requests.get(second)?.map(|count| count as f64)
            }),
            // The first second of a baseline without a warm-up has no reading before it.
            self.of_each("broker.cpu-percent", Unit::Percent, mean_cpu),
        ];
        all.into_iter().flatten().collect()
    }

    /// A series with a value for each second; `None` if any is missing.
    fn of_each(
        &self,
        metric: &str,
        unit: Unit,
        value: impl Fn(&i64) -> Option<f64>,
    ) -> Option<RunSeries> {
        let seconds: Option<Vec<f64>> = (0..self.length).map(|second| value(&second)).collect();
        let name = MetricName {
            metric: metric.to_owned(),
            group: None,
            window: "baseline".to_owned(),
        };
        seconds
            .filter(|seconds| !seconds.is_empty())
            .map(|seconds| RunSeries {
                name,
                unit,
                seconds,
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_model::{MetricId, Window};
    use chaos_recording::sample::Sample;

    /// Series of a run whose baseline lasts 10 s; by name.
    fn series_of(sample: Sample) -> BTreeMap<String, Vec<f64>> {
        let mut seconds = BaselineSeconds::default();
        for event in &sample.end(20_000).events {
            seconds.fold(event);
        }
        seconds
            .series()
            .into_iter()
            .map(|series| (series.name.metric, series.seconds))
            .collect()
    }

    fn node(stream: Sample, node: i32, second: i64, cpu_ms: u64) -> Sample {
        stream.broker(node, second, |sample| {
            let usage = Usage {
                read_at_us: (second + 1) * 1_000_000,
                cpu_us_total: Some(cpu_ms * 1_000),
                ..Usage::default()
            };
            sample.usage = Some(usage);
        })
    }

    #[test]
    fn seconds_of_the_baseline_are_those_of_all_groups_and_nodes() {
        let mut stream = Sample::new(&[("a", 1), ("b", 1)])
            .load("a", -2, 12)
            .load("b", -2, 12);
        for second in -1..12 {
            stream = node(stream, 1, second, 5_000 + 100 * (second + 1).unsigned_abs());
            stream = node(stream, 2, second, 7_000 + 300 * (second + 1).unsigned_abs());
        }
        let series = series_of(stream);
        assert_eq!(series["broker.cpu-percent"], [20.0; 10]);
        assert_eq!(series["latency.p99"].len(), 10);
        assert_eq!(series["metadata-requests.per-second"], [0.0; 10]);
    }

    #[test]
    fn a_series_with_a_gap_is_left_out() {
        let series = series_of(Sample::new(&[("a", 1)]).load("a", -2, 5).load("a", 6, 12));
        assert!(
            !series.contains_key("latency.p99") && !series.contains_key("broker.cpu-percent"),
            "{series:?}"
        );
    }

    #[test]
    fn series_are_named_after_existing_metrics() {
        let stream = Sample::new(&[("a", 1)]).load("a", -2, 12);
        for metric in series_of(stream).keys() {
            assert!(
                MetricId::find(metric)
                    .unwrap()
                    .info()
                    .windows
                    .know(&Window::Baseline),
                "{metric}"
            );
        }
    }
}
