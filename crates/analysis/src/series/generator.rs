//! The load generator over time.

use std::collections::BTreeMap;

use super::charts::GeneratorLines;
use super::number::Number;
use super::scale::{Line, Merge, Scale};
use super::sketch::Sketch;
use crate::histograms::Histograms;
use chaos_recording::event::GeneratorSecond;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CpuTime {
    pub(super) cpu_us: u64,
    /// Length of the interval; 0 if not measured.
    pub(super) elapsed_us: u64,
}

impl CpuTime {
    /// In percent of one core; `None`: not measured.
    pub(super) fn percent(self) -> Option<Number> {
        Number::rate(self.cpu_us.saturating_mul(100), self.elapsed_us)
    }
}

impl Merge for CpuTime {
    fn merge(&mut self, later: Self) {
        self.cpu_us = self.cpu_us.saturating_add(later.cpu_us);
        self.elapsed_us = self.elapsed_us.saturating_add(later.elapsed_us);
    }
}

#[derive(Clone, Debug, Default)]
struct GeneratorBucket {
    lateness: Sketch,
    cpu: CpuTime,
    rss_bytes: u64,
}

impl Merge for GeneratorBucket {
    fn merge(&mut self, later: Self) {
        self.lateness.merge(later.lateness);
        self.cpu.merge(later.cpu);
        self.rss_bytes = self.rss_bytes.max(later.rss_bytes);
    }
}

/// Combines all workers: mean CPU and maximum memory.
#[derive(Clone, Debug, Default)]
pub(super) struct GeneratorSeries {
    line: Line<GeneratorBucket>,
    /// Each worker's latest second and cumulative CPU time.
    last: BTreeMap<u32, (i64, u64)>,
}

impl GeneratorSeries {
    pub(super) fn add(
        &mut self,
        bucket: i64,
        worker: u32,
        second: &GeneratorSecond,
        histograms: &Histograms,
    ) {
        let before = self
            .last
            .insert(worker, (second.second, second.cpu_us_total));
        let cpu = before.and_then(|(at, cpu_us)| {
            let elapsed_us = u64::try_from(second.second.checked_sub(at)?)
                .ok()?
                .saturating_mul(1_000_000);
            Some(CpuTime {
                cpu_us: second.cpu_us_total.checked_sub(cpu_us)?,
                elapsed_us,
            })
        });
        let sample = GeneratorBucket {
            lateness: Sketch::of(histograms.lateness.as_ref()),
            cpu: cpu.unwrap_or_default(),
            rss_bytes: second.rss_bytes,
        };
        self.line.add(bucket, sample);
    }

    pub(super) fn halve(&mut self) {
        self.line.halve();
    }

    pub(super) fn finding(&self, scale: Scale) -> GeneratorLines {
        let lateness = |at: usize| {
            self.line.values(scale, |sample| {
                sample.lateness.quantiles().map(|quantiles| quantiles[at])
            })
        };
        GeneratorLines {
            lateness_p50_us: lateness(0),
            lateness_p99_us: lateness(1),
            lateness_max_us: lateness(2),
            cpu_percent: self.line.values(scale, |sample| sample.cpu.percent()),
            rss_bytes: self.line.values(scale, |sample| Some(sample.rss_bytes)),
        }
    }
}
