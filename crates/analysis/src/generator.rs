//! The load generator's health. If it sends late, its own delay distorts the results.

use std::collections::BTreeMap;

use crate::findings::GeneratorFinding;
use crate::histograms::{Histograms, add};
use crate::load::quantiles;
use crate::window::Window;
use crate::workers::Usage;
use chaos_common::clock::SECOND_US;
use chaos_model::Window as NamedWindow;
use chaos_recording::event::{Event, GeneratorSecond, TimedEvent};
use chaos_recording::histogram::LatencyHistogram;

#[derive(Clone, Debug, Default)]
struct WorkerHealth {
    /// Its cumulative CPU time.
    cpu_us: u64,
    /// The second and the cumulative CPU time at the start of the baseline.
    from: Option<(i64, u64)>,
    /// The same at the end of the baseline.
    to: Option<(i64, u64)>,
    clock_adjustment_us: Option<i64>,
    /// Connections that it could not open.
    refused: u64,
    rss_bytes_max: u64,
    baseline: Option<LatencyHistogram>,
    lateness_max_us: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Generator {
    steady_us: i64,
    all: Option<LatencyHistogram>,
    baseline: Option<LatencyHistogram>,
    after: Option<LatencyHistogram>,
    workers: BTreeMap<u32, WorkerHealth>,
    stall_max_us: u64,
    /// The largest wall-clock jump between two seconds.
    pub(crate) clock_step_max_us: u64,
    threads_max: u64,
    /// Histograms that could not be decoded.
    pub(crate) unreadable: u64,
}

impl Generator {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, histograms: &Histograms) {
        match &timed.event {
            Event::RunStarted(run) => self.steady_us = run.phases_us[1],
            Event::Generator(second) => self.second(timed.worker, second, histograms),
            _ => {}
        }
    }

    fn second(&mut self, worker: u32, second: &GeneratorSecond, histograms: &Histograms) {
        self.threads_max = self.threads_max.max(second.threads);
        let window = Window::of(second.second, self.steady_us);
        let worker = self.workers.entry(worker).or_default();
        worker.cpu_us = worker.cpu_us.max(second.cpu_us_total);
        worker.rss_bytes_max = worker.rss_bytes_max.max(second.rss_bytes);
        worker.refused = worker.refused.max(second.refused_connections);
        self.stall_max_us = self.stall_max_us.max(stall_us(second));
        if let Some(before) = worker.clock_adjustment_us.replace(second.wall_set_by_us) {
            self.clock_step_max_us = self
                .clock_step_max_us
                .max(second.wall_set_by_us.abs_diff(before));
        }
        let sample = Some((second.second, second.cpu_us_total));
        match window {
            Window::Warmup => worker.from = sample,
            Window::Baseline => {
                worker.from = worker.from.or(sample);
                worker.to = sample;
            }
            Window::After => {}
        }
        if histograms.is_unreadable {
            self.unreadable += 1;
        }
        let Some(lateness) = &histograms.lateness else {
            return;
        };
        worker.lateness_max_us = worker
            .lateness_max_us
            .max(Some(lateness.max_us()).filter(|_| window != Window::Warmup));
        let of_window = match window {
            Window::Baseline => {
                add(&mut self.baseline, lateness).and_then(|()| add(&mut worker.baseline, lateness))
            }
            Window::After => add(&mut self.after, lateness),
            Window::Warmup => Ok(()),
        };
        if of_window
            .and_then(|()| add(&mut self.all, lateness))
            .is_err()
        {
            self.unreadable += 1;
        }
    }

    /// Lateness in the baseline, after it, or over the whole load. `None` if nothing was sent, or
    /// for any other window.
    pub(crate) fn lateness(&self, window: &NamedWindow) -> Option<&LatencyHistogram> {
        match window {
            NamedWindow::Baseline => self.baseline.as_ref(),
            NamedWindow::After => self.after.as_ref(),
            NamedWindow::Run => self.all.as_ref(),
            _ => None,
        }
    }

    pub(super) fn usage_of(&self, worker: u32) -> Usage {
        self.workers
            .get(&worker)
            .map_or_else(Usage::default, |worker| Usage {
                baseline_cpu_percent: worker.baseline_percent(),
                rss_bytes_max: Some(worker.rss_bytes_max),
                baseline_lateness_p99_us: worker
                    .baseline
                    .as_ref()
                    .and_then(|lateness| lateness.quantile_us(0.99)),
                lateness_max_us: worker.lateness_max_us,
            })
    }

    pub(crate) fn finding(&self) -> GeneratorFinding {
        let all = quantiles(self.all.as_ref());
        let percents: Vec<f64> = self
            .workers
            .values()
            .filter_map(WorkerHealth::baseline_percent)
            .collect();
        GeneratorFinding {
            lateness_p50_us: all.map(|q| q.p50_us),
            lateness_p99_us: all.map(|q| q.p99_us),
            lateness_max_us: all.map(|q| q.max_us),
            cpu_seconds: self
                .workers
                .values()
                .map(|worker| seconds(worker.cpu_us))
                .sum(),
            rss_bytes_max: self
                .workers
                .values()
                .map(|worker| worker.rss_bytes_max)
                .max()
                .unwrap_or(0),
            threads_max: self.threads_max,
            baseline_lateness: quantiles(self.baseline.as_ref()),
            after_lateness: quantiles(self.after.as_ref()),
            standstill_max_us: self.stall_max_us,
            clock_step_max_us: self.clock_step_max_us,
            refused_connections: self.workers.values().map(|worker| worker.refused).sum(),
            baseline_cpu_percent: (!percents.is_empty()).then(|| percents.iter().sum()),
        }
    }
}

impl WorkerHealth {
    fn baseline_percent(&self) -> Option<f64> {
        let (from, cpu_from) = self.from?;
        let (to, cpu_to) = self.to?;
        let length = u32::try_from(to - from).ok().filter(|length| *length > 0)?;
        // One decimal: more would be noise.
        Some((seconds(cpu_to.saturating_sub(cpu_from)) / f64::from(length) * 1000.0).round() / 10.0)
    }
}

/// How long the process stalled after the end of a second, excluding the warm-up. A stall that
/// begins there may reach into the baseline.
fn stall_us(second: &GeneratorSecond) -> u64 {
    let end_us = (second.second + 1) * SECOND_US;
    second
        .reported_late_us
        .saturating_sub(u64::try_from(-end_us).unwrap_or(0))
}

fn seconds(us: u64) -> f64 {
    std::time::Duration::from_micros(us).as_secs_f64()
}

/// The share of the time in which a process waits for a CPU.
const OVERLOADED_PERCENT: u32 = 80;

pub(super) fn cpu_pressure_warning(percent: u32) -> Option<String> {
    (percent >= OVERLOADED_PERCENT).then(|| {
        format!(
            "this machine was overloaded when a step timed out: processes had waited for a \
             CPU in {percent} % of the last 10 s"
        )
    })
}
