//! The health of each worker, and the effect of a lost worker on the run.

use std::collections::BTreeMap;

use serde::Serialize;

use super::generator::Generator;
use chaos_recording::event::{Event, TimedEvent, Totals};
use chaos_recording::files::millis;
use chaos_recording::workers::WorkerEvent;

/// An entry of `workers` in `run.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Worker {
    pub worker: u32,
    pub name: String,
    pub state: State,
    pub lost_at_ms: Option<i64>,
    pub(crate) lost_reason: Option<String>,
    pub producers: u32,
    pub requesters: u32,
    pub members: u32,
    pub totals: Totals,
    pub clock_error_us: u64,
    pub(crate) system_clock_offset_us: i64,
    #[serde(flatten)]
    pub usage: Usage,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The run ended before its results arrived.
    #[default]
    Unfinished,
    Finished,
    Lost,
}

/// Resource usage and send lateness of one process. `None` if not reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Usage {
    pub baseline_cpu_percent: Option<f64>,
    pub rss_bytes_max: Option<u64>,
    pub baseline_lateness_p99_us: Option<u64>,
    pub lateness_max_us: Option<u64>,
}

impl Worker {
    /// `worker 2 (pod NAME)`.
    pub(crate) fn title(&self) -> String {
        format!("worker {} ({})", self.worker, self.name)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Workers(BTreeMap<u32, Worker>);

impl Workers {
    pub(super) fn fold(
        &mut self,
        TimedEvent {
            time_us,
            worker,
            event,
        }: &TimedEvent,
    ) {
        match event {
            Event::Second(second) => {
                if let Some(known) = self.0.get_mut(worker) {
                    known.totals.add(&second.counts);
                }
            }
            Event::Worker(event) => {
                let known = self.0.entry(*worker).or_default();
                known.worker = *worker;
                known.clock_error_us = event.clock_error_us;
                match event.event.clone() {
                    WorkerEvent::Started {
                        name,
                        producers,
                        requesters,
                        members,
                        system_clock_offset_us,
                    } => {
                        *known = Worker {
                            name,
                            producers,
                            requesters,
                            members,
                            system_clock_offset_us,
                            ..known.clone()
                        };
                    }
                    WorkerEvent::Finished => known.state = State::Finished,
                    WorkerEvent::Lost { reason } => {
                        known.state = State::Lost;
                        known.lost_at_ms = Some(millis(*time_us));
                        known.lost_reason = Some(reason);
                    }
                }
            }
            _ => {}
        }
    }

    /// The first worker with incomplete results. If there is one, metrics across all clients are
    /// unknown.
    pub(super) fn incomplete(&self) -> Option<&Worker> {
        self.0
            .values()
            .find(|worker| worker.state != State::Finished)
    }

    pub(super) fn findings(&self, generator: &Generator) -> Vec<Worker> {
        self.0
            .values()
            .map(|worker| Worker {
                usage: generator.usage_of(worker.worker),
                ..worker.clone()
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use crate::findings::Verdict;
    use chaos_recording::sample::Sample;
    use chaos_recording::workers::WorkerEnvelope;

    /// Analyzes a run without faults whose only worker ends with `end`.
    fn analysed(end: WorkerEvent, clock_error_us: u64) -> Analysis {
        let started = WorkerEvent::Started {
            name: "pod w".to_owned(),
            producers: 2,
            requesters: 0,
            members: 0,
            system_clock_offset_us: 0,
        };
        let of_worker = |event| TimedEvent {
            time_us: 4_200_000,
            worker: 1,
            event: Event::Worker(Box::new(WorkerEnvelope {
                event,
                clock_error_us,
            })),
        };
        let run = Sample::new(&[("g", 1)])
            .expect("records.failed", "==", 0.0)
            .load("g", -2, 20)
            .generator(-2, 20, 1_000);
        let mut events = run.end(20_000).events;
        events.splice(1..1, [of_worker(started), of_worker(end)]);
        Analysis::of_sample(&Sample { events })
    }

    #[test]
    fn a_lost_worker_is_named_and_no_expectation_counts_as_met() {
        let finished = analysed(WorkerEvent::Finished, 300).finish();
        assert_eq!(
            (finished.verdict, finished.expectations[0].met),
            (Verdict::Pass, Some(true)),
            "{:?}",
            finished.reasons
        );
        let analysis = analysed(
            WorkerEvent::Lost {
                reason: "the pod was deleted".to_owned(),
            },
            300,
        );
        let lost = analysis.finish();
        assert_eq!(
            (lost.verdict, lost.expectations[0].met),
            (Verdict::Unknown, None)
        );
        let codes: Vec<&str> = analysis
            .findings()
            .reason_codes
            .iter()
            .map(|code| code.name)
            .collect();
        assert_eq!(codes, ["worker_lost", "expectation_not_measured"]);
        assert!(
            lost.reasons[0].starts_with("worker 1 (pod w) was lost at 4.2 s: the pod was deleted"),
            "{:?}",
            lost.reasons
        );
    }

    #[test]
    fn a_clock_error_first_warns_and_then_invalidates_the_run() {
        let outcome = |error_us| {
            let findings = analysed(WorkerEvent::Finished, error_us).finish();
            (
                findings.verdict,
                findings
                    .warnings
                    .iter()
                    .any(|warning| warning.contains("clock")),
            )
        };
        assert_eq!(
            [50_000, 50_001, 500_001].map(outcome),
            [
                (Verdict::Pass, false),
                (Verdict::Pass, true),
                (Verdict::Unknown, true)
            ]
        );
    }
}
