//! Reacts to a run's events: an application that dies at start-up, the changes that a watch
//! detects, and the measured time of a benchmark's run. Driven by `intake`.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::handover::Handover;
use chaos_analysis::Analysis;
use chaos_analysis::load_test::progress::Progress;
use chaos_analysis::load_test::window::{Decision, WindowChoice};
use chaos_analysis::maintenance::Detector;
use chaos_plan::Scenario;
use chaos_recording::apps::AppEvent;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::load_test::LoadEvent;

#[derive(Debug)]
pub(super) struct Supervisor {
    detector: Option<Detector>,
    failed_start: Option<String>,
    bench: Option<(WindowChoice, Arc<Handover>)>,
    /// Only a benchmark's run has it.
    progress: Option<Progress>,
}

impl Supervisor {
    pub(super) fn new(scenario: &Scenario, handover: Option<Arc<Handover>>) -> Self {
        Self {
            detector: scenario.watch.map(|_| Detector::default()),
            failed_start: None,
            progress: handover.is_some().then(Progress::default),
            bench: handover
                .and_then(|handover| Some((WindowChoice::new(handover.measurement?), handover))),
        }
    }

    /// The token that ends the load early.
    pub(super) fn end(&self) -> CancellationToken {
        self.bench
            .as_ref()
            .map(|(_, handover)| handover.end.clone())
            .unwrap_or_default()
    }

    /// An event that must be recorded before this one.
    pub(super) fn before(&mut self, timed: &TimedEvent, analysis: &Analysis) -> Option<TimedEvent> {
        let (choice, handover) = self.bench.as_mut()?;
        let Decision::Measure(window) = choice.before(timed, analysis)? else {
            if let Some(test) = analysis.load_test() {
                let _ = handover.result.set(test);
            }
            handover.measured.cancel();
            return None;
        };
        Some(TimedEvent {
            time_us: timed.time_us,
            worker: 0,
            event: LoadEvent::Window {
                from: window.start,
                until: window.end,
            }
            .into_event(),
        })
    }

    pub(super) fn fold(&mut self, timed: &TimedEvent) -> Vec<TimedEvent> {
        if let Event::App(event) = &timed.event
            && let AppEvent::Exit(exit) = &event.event
            && exit.is_crash()
            && timed.time_us <= 0
        {
            self.failed_start.get_or_insert_with(|| {
                format!("`{}/{}` failed at start-up", event.app, exit.instance)
            });
        }
        self.detector
            .as_mut()
            .map(|detector| detector.fold(timed))
            .unwrap_or_default()
    }

    /// A line with the recent rates of a benchmark's run, every few seconds.
    pub(super) fn progress(&mut self, timed: &TimedEvent) -> Option<String> {
        self.progress.as_mut()?.fold(&timed.event)
    }

    /// Why the run must stop, if an application has died at start-up.
    pub(super) fn take_failed_start(&mut self) -> Option<String> {
        self.failed_start.take()
    }
}
