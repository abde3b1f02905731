//! Resource usage of external client processes. It counts towards the client under test, not the
//! load generator.

use std::collections::BTreeMap;

use crate::findings::ProcessFinding;
use chaos_recording::event::{ClientProcess, Event, TimedEvent};

#[derive(Clone, Debug, Default)]
pub(crate) struct Processes {
    groups: BTreeMap<String, ClientProcess>,
}

impl Processes {
    pub(crate) fn fold(&mut self, timed: &TimedEvent) {
        let Event::ClientProcess(seen) = &timed.event else {
            return;
        };
        let peak = self.groups.entry(seen.group.clone()).or_default();
        peak.cpu_us_total = peak.cpu_us_total.max(seen.cpu_us_total);
        peak.rss_bytes = peak.rss_bytes.max(seen.rss_bytes);
        peak.threads = peak.threads.max(seen.threads);
    }

    /// `None` if the group has no process of its own.
    pub(crate) fn finding(&self, group: &str) -> Option<ProcessFinding> {
        let peak = self.groups.get(group)?;
        Some(ProcessFinding {
            cpu_seconds: (peak.cpu_us_total / 10_000) as f64 / 100.0,
            rss_bytes_max: peak.rss_bytes,
            threads_max: peak.threads,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_maximum_of_each_metric_is_kept() {
        let mut processes = Processes::default();
        for (cpu_us_total, rss_bytes, threads) in
            [(10_000, 500, 7), (1_230_000, 900, 9), (1_250_000, 800, 8)]
        {
            let seen = ClientProcess {
                group: "java".into(),
                second: 0,
                cpu_us_total,
                rss_bytes,
                threads,
            };
            processes.fold(&TimedEvent {
                time_us: 0,
                worker: 0,
                event: Event::ClientProcess(Box::new(seen)),
            });
        }
        assert_eq!(
            processes.finding("java"),
            Some(ProcessFinding {
                cpu_seconds: 1.25,
                rss_bytes_max: 900,
                threads_max: 9
            })
        );
        assert_eq!(processes.finding("native"), None);
    }
}
