//! The load generator's self-monitoring: how late it sends records, and its resource usage.
//!
//! All groups of a process share one [`Generator`]. Senders record their lateness in it, and its
//! watch emits an event once a second. The thresholds are in `analysis`.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::recorder::metrics::{shard_count, thread_number};
use chaos_cluster::process_usage::ProcessUsage;
use chaos_common::clock::{Clock, Moment};
use chaos_kafka::net::exhausted;
use chaos_recording::channel::EventSink;
use chaos_recording::event::{Event, GeneratorSecond};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::second::each_second;

/// Collects the process's own health.
#[derive(Debug)]
pub struct Generator {
    /// One shard per core, like a group's metrics.
    lateness: Box<[Mutex<LatencyHistogram>]>,
    /// The count of connections that had failed for lack of resources before this generator was
    /// created.
    refused_before: u64,
}

impl Default for Generator {
    fn default() -> Self {
        Self::new()
    }
}

/// Reports the generator's health once a second until it is finished or dropped.
#[derive(Debug)]
pub struct GeneratorWatch {
    stop: CancellationToken,
    task: AbortOnDropHandle<()>,
}

impl Generator {
    /// A generator that has sent nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self {
            lateness: (0..shard_count()).map(|_| Mutex::default()).collect(),
            refused_before: exhausted::refused(),
        }
    }

    /// Records how many microseconds after their due times records were sent. Exclude sends that
    /// waited behind a blocked one: that delay is the client's backpressure and shows in the
    /// response times.
    pub(crate) fn late(&self, lateness_us: &[u64]) {
        let mut histogram = self.lateness[thread_number() % self.lateness.len()].lock();
        for value in lateness_us {
            histogram.record(*value);
        }
    }

    /// Starts reporting on the current tokio runtime, beginning with the current second.
    pub fn watch(self: &Arc<Self>, clock: Clock, events: EventSink) -> GeneratorWatch {
        let stop = CancellationToken::new();
        let task = tokio::spawn(report_seconds(
            Arc::clone(self),
            clock,
            events,
            stop.clone(),
        ));
        GeneratorWatch {
            stop,
            task: AbortOnDropHandle::new(task),
        }
    }

    pub(crate) fn take_second(&self, second: i64, sum: &mut LatencyHistogram) -> GeneratorSecond {
        sum.reset();
        for shard in &self.lateness {
            let mut shard = shard.lock();
            // Both histograms have the same bounds, so the merge cannot fail.
            let _ = sum.merge(&shard);
            shard.reset();
        }
        let usage = ProcessUsage::read("/proc/self").unwrap_or_default();
        let mut metrics = GeneratorSecond {
            second,
            cpu_us_total: usage.cpu_us,
            rss_bytes: usage.rss_bytes,
            threads: usage.threads,
            refused_connections: exhausted::refused() - self.refused_before,
            ..GeneratorSecond::default()
        };
        // Encoding into memory cannot fail. If it did, the histogram would be reported as missing.
        let _ = metrics.put_lateness(sum);
        metrics
    }
}

impl GeneratorWatch {
    /// Reports the last, incomplete second.
    pub async fn finish(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }
}

async fn report_seconds(
    generator: Arc<Generator>,
    clock: Clock,
    events: EventSink,
    stop: CancellationToken,
) {
    let mut sum = LatencyHistogram::new();
    let report = |second, at: Moment, _| {
        let now = clock.now();
        let mut metrics = generator.take_second(second, &mut sum);
        metrics.wall_set_by_us = clock.wall_set_by_us();
        // Cannot saturate: `u64::MAX` microseconds are 500,000 years.
        metrics.reported_late_us = u64::try_from(now.since(at).as_micros()).unwrap_or(u64::MAX);
        events.emit(at, Event::Generator(Box::new(metrics)));
    };
    each_second(&clock, clock.now(), events.origin(), &stop, report).await;
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use chaos_recording::channel;

    #[tokio::test(start_paused = true)]
    async fn each_second_is_reported_with_its_own_lateness() {
        let clock = Clock::real();
        let (events, mut source) =
            channel::channel(clock.now() + Duration::from_millis(1_500), 0, 64);
        let generator = Arc::new(Generator::new());
        let watch = generator.watch(clock, events);
        tokio::time::sleep(Duration::from_millis(100)).await;
        generator.late(&[1_000, 7_001]);
        tokio::time::sleep(Duration::from_millis(1_900)).await;
        watch.finish().await;
        let mut metrics = Vec::new();
        while let Some(event) = source.try_next() {
            let Event::Generator(second) = event.event else {
                panic!()
            };
            metrics.push((
                second.second,
                second.lateness.is_some(),
                second.lateness_max_us,
            ));
        }
        assert_eq!(metrics, [(-2, true, 7_001), (-1, false, 0), (0, false, 0)]);
    }
}
