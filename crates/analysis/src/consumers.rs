//! Consumer throughput, errors and end-to-end latency.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::coverage::Coverage;
use crate::findings::ConsumerFinding;
use crate::histograms::merge;
use crate::load::quantiles;
use crate::parts::{RunPart, RunParts};
use crate::window::Window;
use chaos_kafka::wire::error::ErrorCode;
use chaos_model::Window as NamedWindow;
use chaos_recording::counts::add_all;
use chaos_recording::event::{ConsumerInfo, ConsumerSecond, Event, TimedEvent};
use chaos_recording::histogram::{HistogramError, LatencyHistogram};

/// All consumers, in plan order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Consumers {
    all: Vec<Consumer>,
    steady_us: i64,
    /// The reported seconds in which the load ran to their end.
    pub(crate) under_load: Coverage,
    /// Histograms that could not be decoded, because the file is damaged or from another program.
    pub(crate) unreadable: u64,
}

#[derive(Clone, Debug, serde::Serialize)]
pub struct ConsumerError {
    pub consumer: String,
    pub window: &'static str,
    pub error: String,
    pub count: u64,
}

pub fn error_name(kind: &str) -> String {
    kind.parse()
        .map_or_else(|_| kind.to_owned(), |code| ErrorCode(code).name())
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Consumer {
    pub(crate) name: String,
    finding: ConsumerFinding,
    /// Record counts, end-to-end latencies and errors, each for warm-up, baseline and after.
    records: [u64; 3],
    /// Received in the seconds of [`Consumers::under_load`].
    pub(crate) records_under_load: BTreeMap<RunPart, u64>,
    times: [Option<LatencyHistogram>; 3],
    errors: [BTreeMap<String, u64>; 3],
    /// By kind, the count and the seconds from the first error to the last.
    pub(super) error_times: BTreeMap<String, (u64, Range<i64>)>,
    /// The last second in which it received a record.
    pub(super) last_read: Option<i64>,
}

impl Consumers {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, parts: &RunParts) {
        match &timed.event {
            Event::RunStarted(run) => {
                self.steady_us = run.phases_us[1];
                self.all.extend(run.consumers.iter().map(Consumer::new));
            }
            Event::ConsumerSecond(second) => {
                let Some(consumer) = self
                    .all
                    .iter_mut()
                    .find(|consumer| consumer.name == second.group)
                else {
                    return;
                };
                if parts.is_under_load(second.second) {
                    let part = parts.of(second.second);
                    self.under_load
                        .add(part, parts.covered_us(second.second, timed.time_us));
                    *consumer.records_under_load.entry(part).or_default() += second.records;
                }
                if consumer.add(second, self.steady_us).is_err() {
                    self.unreadable += 1;
                }
            }
            _ => {}
        }
    }

    pub(crate) fn findings(&self) -> Vec<ConsumerFinding> {
        self.all.iter().map(Consumer::finding).collect()
    }

    pub(crate) fn errors(&self) -> Vec<ConsumerError> {
        let mut all = Vec::new();
        for Consumer { name, errors, .. } in &self.all {
            for (window, errors) in ["warm-up", "baseline", "after"].into_iter().zip(errors) {
                all.extend(errors.iter().map(|(kind, &count)| ConsumerError {
                    consumer: name.clone(),
                    window,
                    error: error_name(kind),
                    count,
                }));
            }
        }
        all
    }

    /// The consumer with this name, or all if `None`.
    pub(crate) fn named<'a>(&'a self, name: Option<&'a str>) -> impl Iterator<Item = &'a Consumer> {
        self.all
            .iter()
            .filter(move |consumer| name.is_none_or(|name| consumer.name == name))
    }
}

impl Consumer {
    fn new(info: &ConsumerInfo) -> Self {
        let finding = ConsumerFinding {
            name: info.name.clone(),
            topics: info.topics.clone(),
            ..ConsumerFinding::default()
        };
        Self {
            name: info.name.clone(),
            finding,
            ..Self::default()
        }
    }

    fn add(&mut self, second: &ConsumerSecond, steady_us: i64) -> Result<(), HistogramError> {
        let finding = &mut self.finding;
        finding.records += second.records;
        finding.undated += second.undated;
        finding.bytes += second.bytes;
        finding.behind_max = finding.behind_max.max(second.behind);
        finding.behind_at_end = second.behind;
        add_all(&mut finding.errors, &second.errors);
        let index = Window::of(second.second, steady_us) as usize;
        add_all(&mut self.errors[index], &second.errors);
        for (kind, count) in &second.errors {
            let (sum, seconds) = self
                .error_times
                .entry(kind.clone())
                .or_insert((0, second.second..second.second));
            *sum += count;
            *seconds = seconds.start.min(second.second)..seconds.end.max(second.second + 1);
        }
        self.last_read = self
            .last_read
            .max((second.records > 0).then_some(second.second));
        self.records[index] += second.records;
        merge(&mut self.times[index], second.times()?)
    }

    fn finding(&self) -> ConsumerFinding {
        let [warmup, baseline, after] =
            self.times.each_ref().map(|times| quantiles(times.as_ref()));
        ConsumerFinding {
            warmup,
            baseline,
            after,
            ..self.finding.clone()
        }
    }

    fn window_indices(window: &NamedWindow) -> &'static [usize] {
        match window {
            NamedWindow::Baseline => &[Window::Baseline as usize],
            NamedWindow::After => &[Window::After as usize],
            NamedWindow::Run => &[
                Window::Warmup as usize,
                Window::Baseline as usize,
                Window::After as usize,
            ],
            _ => &[],
        }
    }

    /// The latency histograms that make up a window.
    pub(crate) fn times(&self, window: &NamedWindow) -> impl Iterator<Item = &LatencyHistogram> {
        Self::window_indices(window)
            .iter()
            .filter_map(|index| self.times[*index].as_ref())
    }

    pub(crate) fn records(&self, window: &NamedWindow) -> u64 {
        Self::window_indices(window)
            .iter()
            .map(|index| self.records[*index])
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    #[test]
    fn a_consumer_is_summarised_by_window() {
        let sample = Sample::new(&[]).consumer("reader", -1, 12, |second| {
            if second.second == 11 {
                second.behind = Some(40);
                second.errors.insert("6".to_owned(), 3);
            }
        });
        let mut consumers = Consumers::default();
        for event in &sample.events {
            consumers.fold(event, &RunParts::default());
        }
        let [reader] = &consumers.findings()[..] else {
            panic!()
        };
        assert_eq!(
            (reader.records, reader.undated, reader.bytes),
            (1_300, 13, 260_000)
        );
        assert_eq!(
            (reader.behind_max, reader.behind_at_end, reader.errors["6"]),
            (Some(40), Some(40), 3)
        );
        assert_eq!(
            [reader.warmup, reader.baseline, reader.after].map(|window| window.unwrap().count),
            [99, 990, 198]
        );
        let records_in = |window| consumers.named(None).next().unwrap().records(&window);
        assert_eq!(
            [NamedWindow::Baseline, NamedWindow::After, NamedWindow::Run].map(records_in),
            [1_000, 200, 1_300]
        );
        assert_eq!(
            (
                consumers.unreadable,
                consumers.named(Some("unknown")).count()
            ),
            (0, 0)
        );
    }
}
