//! Records the progress of steps as events.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use procfs_core::{CpuPressure, FromRead};

use super::repair_watch::RepairWatch;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, StepNumber};
use chaos_common::masking::Masked;
use chaos_probe::StepNudge;
use chaos_recording::channel::EventSink;
use chaos_recording::event::{Event, StepOutcome};
use chaos_recording::steps::{Effect, RunEvent};
use chaos_steps::fault::{NumberedStep, Outcome, ResolvedNode, StepObserver};

#[derive(Debug)]
pub(super) struct StepRecorder {
    sink: EventSink,
    /// Makes the probes poll faster from the request of each step that may change something.
    nudge: Option<StepNudge>,
    repairs: Option<RepairWatch>,
    open: Mutex<BTreeSet<StepNumber>>,
}

impl StepRecorder {
    pub(super) fn new(
        sink: EventSink,
        nudge: Option<StepNudge>,
        repairs: Option<RepairWatch>,
    ) -> Self {
        Self {
            sink,
            nudge,
            repairs,
            open: Mutex::default(),
        }
    }

    pub(super) fn cancel_open(&self, now: Moment) {
        let open = std::mem::take(&mut *self.open());
        for step in open {
            let detail = "the run ended first".to_owned();
            self.sink.emit(
                now,
                Event::StepFinished {
                    step,
                    outcome: StepOutcome::Cancelled,
                    detail,
                },
            );
        }
    }

    fn open(&self) -> MutexGuard<'_, BTreeSet<StepNumber>> {
        self.open.lock()
    }
}

impl StepObserver for StepRecorder {
    fn requested(&self, step: &NumberedStep, nodes: Vec<ResolvedNode>, at: Moment) {
        if let Some(repairs) = &self.repairs {
            repairs.requested(step);
        }
        let operation = &step.operation;
        let effect = operation.effect();
        if effect != Effect::Wait
            && let Some(item) = &self.nudge
        {
            item.step_fired();
        }
        let was_controller = nodes
            .iter()
            .map(|node| node.was_controller)
            .reduce(|any, was_controller| any.zip(was_controller).map(|(a, b)| a || b))
            .flatten();
        let request = Event::StepRequested {
            step: step.number,
            parent: step.scope.parent,
            round: step.scope.round,
            action: operation.kind.name.to_owned(),
            target: format!("{} {}", operation.target, operation.details)
                .trim()
                .to_owned(),
            nodes: nodes.into_iter().map(|node| node.id).collect(),
            was_controller,
            effect,
            subject: operation.subject.clone(),
        };
        // The lock keeps another step's declaration from coming between the two events.
        let mut open = self.open();
        open.insert(step.number);
        if let Some(label) = operation.label.clone() {
            self.sink.emit(
                at,
                RunEvent::Label {
                    step: step.number,
                    label,
                }
                .into_event(),
            );
        }
        if operation.may_change_nothing {
            self.sink.emit(
                at,
                RunEvent::MayChangeNothing { step: step.number }.into_event(),
            );
        }
        self.sink.emit(
            at,
            RunEvent::Step {
                step: step.number,
                effect,
                subject: operation.subject.clone(),
            }
            .into_event(),
        );
        self.sink.emit(at, request);
    }

    fn acknowledged(&self, step: StepNumber, at: Moment) {
        if let Some(item) = &self.nudge {
            item.step_done();
        }
        self.sink.emit(at, Event::StepAcknowledged { step });
    }

    fn observed(&self, step: StepNumber, at: Moment, detail: String) {
        self.sink.emit(at, Event::StepObserved { step, detail });
    }

    fn removed_data(&self, node: BrokerId, is_whole_disk: bool, at: Moment) {
        self.sink.emit(
            at,
            RunEvent::DataRemoved {
                node,
                is_whole_disk,
            }
            .into_event(),
        );
    }

    fn still_starting(&self, node: BrokerId, elapsed: Duration, at: Moment) {
        let seconds = elapsed.as_secs();
        self.sink
            .emit(at, RunEvent::StillStarting { node, seconds }.into_event());
    }

    fn finished(&self, step: StepNumber, at: Moment, outcome: Outcome) {
        if let Some(repairs) = &self.repairs {
            repairs.finished(step, &outcome);
        }
        let detail = Masked::new(outcome.reason()).into();
        let outcome = match outcome {
            Outcome::Done => StepOutcome::Done,
            Outcome::NoOp(_) => StepOutcome::NoOp,
            Outcome::Failed(_) => StepOutcome::Failed,
            Outcome::NotObserved(_) => StepOutcome::NotObserved,
        };
        if outcome == StepOutcome::NotObserved
            && let Ok(pressure) = CpuPressure::from_file("/proc/pressure/cpu")
        {
            self.sink.emit(
                at,
                RunEvent::CpuPressure {
                    step,
                    percent: pressure.some.avg10 as u32,
                }
                .into_event(),
            );
        }
        self.open().remove(&step);
        self.sink.emit(
            at,
            Event::StepFinished {
                step,
                outcome,
                detail,
            },
        );
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use chaos_model::{Down, Target};
    use chaos_recording::channel;
    use chaos_recording::step::StepLedger;
    use chaos_recording::steps::{NodeEffect, Subject};
    use chaos_steps::process::take_down;

    fn stop_of(target: &Target, number: u32) -> NumberedStep {
        let operation = take_down(
            target,
            Down::Stop {
                grace: Duration::from_secs(30),
            },
        );
        NumberedStep {
            number: StepNumber(number),
            scope: Default::default(),
            operation,
        }
    }

    #[test]
    fn a_step_is_declared_before_its_request_and_cancelled_by_the_end_of_the_run() {
        let (sink, mut source) = channel::channel(Moment(1_000_000), 0, 16);
        let events = StepRecorder::new(sink, None, None);
        let node = ResolvedNode {
            id: BrokerId(2),
            was_controller: Some(true),
            led: None,
        };
        let at = Moment(1_500_000);
        events.requested(&stop_of(&Target::Controller, 1), vec![node], at);
        events.requested(&stop_of(&Target::Node(BrokerId(3)), 2), vec![], at);
        events.finished(StepNumber(1), at, Outcome::NoOp("down already".into()));
        events.cancel_open(Moment(3_000_000));
        events.cancel_open(Moment(3_000_000));
        let events: Vec<_> = std::iter::from_fn(|| source.try_next()).collect();
        let declared = RunEvent::Step {
            step: StepNumber(1),
            effect: Effect::Fault(NodeEffect::Exited),
            subject: Subject::Cluster,
        };
        assert_eq!(events[0].event, declared.into_event());
        assert_eq!(
            events
                .iter()
                .map(|event| event.time_us / 1_000)
                .collect::<Vec<_>>(),
            [500, 500, 500, 500, 500, 2_000]
        );
        let mut ledger = StepLedger::default();
        for event in &events {
            ledger.fold(event);
        }
        let first = ledger.get(StepNumber(1)).unwrap();
        assert_eq!(
            (first.action.as_str(), first.target.as_str()),
            ("stop", "controller (grace 30s)")
        );
        assert_eq!(
            (&first.nodes[..], first.was_controller),
            (&[BrokerId(2)][..], Some(true))
        );
        assert_eq!(
            ledger.steps().map(|step| step.outcome).collect::<Vec<_>>(),
            [Some(StepOutcome::NoOp), Some(StepOutcome::Cancelled)]
        );
    }
}
