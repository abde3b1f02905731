//! Completes stored events with the details that precede them in the file, or that `migrate`
//! derives for runs without them.

use std::collections::BTreeSet;

use super::event::Event;
use super::layer_events::BrokerReport;
use super::migrate;
use super::steps::{Effect, EndCause, RunEvent, Subject};
use chaos_common::ids::{BrokerId, StepNumber};

/// The details that wait for their event.
#[derive(Debug, Default)]
pub(super) struct PendingDetails {
    step: Option<(StepNumber, Effect, Subject)>,
    end_cause: Option<EndCause>,
    timed_out: BTreeSet<BrokerId>,
}

impl PendingDetails {
    /// Takes every event, in the stored order.
    pub(super) fn complete(&mut self, event: &mut Event) {
        match event {
            Event::Run(envelope) => match &envelope.event {
                RunEvent::Step {
                    step,
                    effect,
                    subject,
                } => self.step = Some((*step, *effect, subject.clone())),
                RunEvent::Stopped { cause } => self.end_cause = Some(*cause),
                RunEvent::BrokerTimedOut { node } => {
                    self.timed_out.insert(*node);
                }
                _ => {}
            },
            Event::StepRequested {
                step,
                action,
                target,
                effect,
                subject,
                ..
            } => {
                (*effect, *subject) = match self.step.take_if(|(declared, ..)| declared == step) {
                    Some((_, effect, subject)) => (effect, subject),
                    None => migrate::step(action, target),
                };
            }
            Event::RunEnded {
                interrupted: Some(text),
                cause,
            } => {
                *cause = self
                    .end_cause
                    .take()
                    .unwrap_or_else(|| migrate::end_cause(text));
            }
            Event::BrokerReported {
                node,
                report: BrokerReport::Nothing { is_timeout, .. },
                ..
            } => {
                *is_timeout = self.timed_out.remove(node);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::NodeEffect;

    /// The last of these stored events, once it is complete.
    fn last_of(details: Option<RunEvent>, line: &str) -> Event {
        let mut pending = PendingDetails::default();
        if let Some(details) = details {
            pending.complete(&mut details.into_event());
        }
        let mut event = serde_json::from_str(line).unwrap();
        pending.complete(&mut event);
        event
    }

    #[test]
    fn a_step_gets_its_own_details_or_else_those_of_its_description() {
        let line = r#"{"fact":"step_requested","step":2,"action":"kill","target":"1","nodes":[1]}"#;
        for (declared, expected) in [(2, Effect::Wait), (1, Effect::Fault(NodeEffect::Exited))] {
            let details = RunEvent::Step {
                step: StepNumber(declared),
                effect: Effect::Wait,
                subject: Subject::Cluster,
            };
            assert!(matches!(
                last_of(Some(details), line),
                Event::StepRequested { effect, .. } if effect == expected
            ));
        }
    }

    #[test]
    fn an_early_end_gets_its_cause() {
        let line = r#"{"fact":"run_ended","interrupted":"interrupted by SIGINT"}"#;
        let stopped = RunEvent::Stopped {
            cause: EndCause::AppStart,
        };
        assert!(matches!(
            last_of(Some(stopped), line),
            Event::RunEnded {
                cause: EndCause::AppStart,
                ..
            }
        ));
        assert!(matches!(
            last_of(None, line),
            Event::RunEnded {
                cause: EndCause::Signal,
                ..
            }
        ));
    }

    #[test]
    fn only_the_broker_that_timed_out_has_a_timeout() {
        let report = BrokerReport::Nothing {
            why: String::new(),
            is_timeout: false,
        };
        let line = serde_json::to_string(&Event::BrokerReported {
            node: BrokerId(2),
            not_before_us: None,
            report,
        })
        .unwrap();
        for (node, expected) in [(2, true), (3, false)] {
            let event = last_of(
                Some(RunEvent::BrokerTimedOut {
                    node: BrokerId(node),
                }),
                &line,
            );
            assert!(matches!(
                event,
                Event::BrokerReported {
                    report: BrokerReport::Nothing { is_timeout, .. }, ..
                } if is_timeout == expected
            ));
        }
    }
}
