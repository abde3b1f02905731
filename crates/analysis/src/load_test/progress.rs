//! What the clients of a load test have done in its latest seconds, while it runs. Pure.

use std::collections::BTreeMap;

use crate::histograms::{Histograms, merge};
use chaos_common::digits::{grouped, span_us};
use chaos_recording::event::Event;
use chaos_recording::histogram::LatencyHistogram;

/// As in Kafka's perf tests.
const INTERVAL_SECONDS: i64 = 5;

#[derive(Debug, Default)]
pub struct Progress {
    /// The first second of the interval that has not been reported yet.
    from: Option<i64>,
    latencies: Option<LatencyHistogram>,
    written: Option<Count>,
    unacknowledged: u64,
    /// By consumer.
    read: BTreeMap<String, Count>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    in_interval: u64,
    total: u64,
}

impl Count {
    fn add(&mut self, records: u64) {
        self.in_interval += records;
        self.total += records;
    }

    /// Also begins the next interval.
    fn report(&mut self, verb: &str, seconds: i64) -> String {
        let rate = std::mem::take(&mut self.in_interval) as f64 / seconds as f64;
        let rate = grouped(rate.round() as u64);
        format!("{} {verb} ({rate}/s)", grouped(self.total))
    }
}

impl Progress {
    /// Returns a line when the first event after an interval arrives.
    pub fn fold(&mut self, event: &Event) -> Option<String> {
        let second = match event {
            Event::Second(producers) => producers.second,
            Event::ConsumerSecond(consumer) => consumer.second,
            _ => return None,
        };
        let seconds = second - *self.from.get_or_insert(second);
        let line = (seconds >= INTERVAL_SECONDS).then(|| self.report(second, seconds));
        match event {
            Event::Second(producers) => {
                let counts = &producers.counts;
                self.written.get_or_insert_default().add(counts.ok);
                self.unacknowledged += counts.failed + counts.indeterminate;
                // The analysis counts a histogram that cannot be merged.
                let _ = merge(&mut self.latencies, Histograms::of(event).response_ok);
            }
            Event::ConsumerSecond(consumer) => {
                let count = self.read.entry(consumer.group.clone()).or_default();
                count.add(consumer.records);
            }
            _ => {}
        }
        line
    }

    fn report(&mut self, until: i64, seconds: i64) -> String {
        self.from = Some(until);
        let mut parts = Vec::new();
        if let Some(written) = &mut self.written {
            parts.push(written.report("written", seconds));
        }
        if self.unacknowledged > 0 {
            parts.push(format!(
                "{} failed or indeterminate",
                grouped(self.unacknowledged)
            ));
        }
        for count in self.read.values_mut() {
            parts.push(count.report("read", seconds));
        }
        if let Some(times) = self.latencies.take()
            && let Some(mean_us) = times.mean_us()
        {
            let (mean, max) = (span_us(mean_us), span_us(times.max_us()));
            parts.push(format!("latency mean {mean}, max {max}"));
        }
        let phase = if until <= 0 {
            "warm-up"
        } else {
            &format!("{until} s")
        };
        format!("{phase}: {}", parts.join(", "))
    }
}

#[test]
fn a_line_has_the_totals_and_the_rates_of_its_interval() {
    // Each second has 100 records, of which 99 take 2 ms and one takes 3 ms.
    let mut sample = chaos_recording::sample::Sample::new(&[("g", 1)]);
    for second in -5..=5 {
        let failed = u64::from(second == 2);
        sample = sample
            .second("g", second, |metrics| metrics.counts.failed = failed)
            .consumer("c", second, second + 1, |metrics| metrics.records = 40);
    }
    let mut progress = Progress::default();
    let mut lines = Vec::new();
    sample.replay(|timed, _| lines.extend(progress.fold(&timed.event)));
    assert_eq!(
        lines,
        [
            "warm-up: 500 written (100/s), 200 read (40/s), latency mean 2.01 ms, max 3.00 ms",
            "5 s: 1,000 written (100/s), 1 failed or indeterminate, 400 read (40/s), latency mean \
             2.01 ms, max 3.00 ms"
        ]
    );
}
