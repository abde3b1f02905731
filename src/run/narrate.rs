//! Turns events into progress lines for the screen: steps, warnings and recoveries. `analyze`
//! detects the recoveries.

use std::collections::BTreeMap;

use crate::analyze::live::Recovered;
use crate::ids::{BrokerId, StepNumber};
use crate::record::detected::Detected;
use crate::record::event::{Event, StepOutcome, TimedEvent};
use crate::record::groups::GroupEvent;
use crate::record::workers::WorkerEvent;
use crate::ui::colour::Tone;

/// Keeps the state from earlier events that later lines refer to.
#[derive(Debug, Default)]
pub(super) struct Narrator {
    steps: BTreeMap<StepNumber, KnownStep>,
    /// The step of each group's last reported recovery.
    recovered_from: BTreeMap<String, StepNumber>,
}

#[derive(Debug)]
struct KnownStep {
    /// Such as `kill node 2`.
    what: String,
    requested_us: i64,
    acknowledged_us: Option<i64>,
}

impl Narrator {
    pub(super) fn line(&mut self, timed: &TimedEvent) -> Option<(Tone, String)> {
        let time_us = timed.time_us;
        match &timed.event {
            Event::StepRequested {
                step,
                action,
                target,
                nodes,
                was_controller,
                ..
            } => {
                if let Some(kind) = Detected::named(action) {
                    return Some((Tone::Step, at(time_us, &kind.describe(target))));
                }
                let what = format!("{action} {}", subject(target, nodes));
                let what = what.trim_end().to_owned();
                let role = if *was_controller == Some(true) {
                    " (active controller)"
                } else {
                    ""
                };
                let line = format!("step {step}: {what}{role} requested");
                self.steps.insert(
                    *step,
                    KnownStep {
                        what,
                        requested_us: time_us,
                        acknowledged_us: None,
                    },
                );
                Some((Tone::Step, at(time_us, &line)))
            }
            Event::StepAcknowledged { step } => {
                let known = self.steps.get_mut(step)?;
                known.acknowledged_us = Some(time_us);
                let line = format!(
                    "step {step}: {} done in {}",
                    known.what,
                    seconds(time_us - known.requested_us)
                );
                Some((Tone::Step, at(time_us, &line)))
            }
            // A timed wait has nothing to observe.
            Event::StepObserved { detail, .. } if detail.is_empty() => None,
            Event::StepObserved { step, detail } => {
                let known = self.steps.get(step)?;
                let after = known.acknowledged_us.map_or(String::new(), |done| {
                    format!(" {} later", seconds(time_us - done))
                });
                Some((
                    Tone::Step,
                    at(time_us, &format!("step {step}: observed{after}: {detail}")),
                ))
            }
            Event::StepFinished {
                step,
                outcome,
                detail,
            } => self
                .finished(*step, *outcome, detail)
                .map(|(tone, line)| (tone, at(time_us, &line))),
            Event::GroupStarted { group, warnings } if !warnings.is_empty() => {
                Some((Tone::Warning, format!("{group}: {}", warnings.join("; "))))
            }
            Event::ConsumerGroup(event) => match &event.event {
                GroupEvent::Failed(failure) => {
                    Some((Tone::Bad, at(time_us, &failure.describe(&event.group))))
                }
                GroupEvent::Coordinator {
                    view: Some(view), ..
                } if time_us >= 0 && view.state == "Stable" => Some((
                    Tone::Faint,
                    at(
                        time_us,
                        &format!("{}: stable, members: {}", event.group, view.processes.len()),
                    ),
                )),
                _ => None,
            },
            Event::Worker(event) => match &event.event {
                WorkerEvent::Lost { reason } => Some((
                    Tone::Bad,
                    at(
                        time_us,
                        &format!("worker {} was lost: {reason}", timed.worker),
                    ),
                )),
                _ => None,
            },
            Event::EventsLost { count } => Some((
                Tone::Bad,
                at(
                    time_us,
                    &format!("{count} events were dropped because the event queue was full"),
                ),
            )),
            _ => None,
        }
    }

    fn finished(
        &mut self,
        step: StepNumber,
        outcome: StepOutcome,
        detail: &str,
    ) -> Option<(Tone, String)> {
        let what = &self.steps.get(&step)?.what;
        let ended = match outcome {
            StepOutcome::Done => return None,
            StepOutcome::NoOp => "changed nothing",
            StepOutcome::Failed => "failed",
            StepOutcome::NotObserved => "was not observed",
            StepOutcome::Cancelled => "was cancelled",
        };
        let tone = if outcome == StepOutcome::Cancelled {
            Tone::Faint
        } else {
            Tone::Bad
        };
        Some((tone, format!("step {step}: {what} {ended}: {detail}")))
    }

    /// The line for a group's recovery, if it is worth showing.
    pub(super) fn recovered(
        &mut self,
        time_us: i64,
        recovered: &Recovered,
    ) -> Option<(Tone, String)> {
        let (step, _) = recovered.step.as_ref()?;
        let after = seconds(recovered.since_request_us?);
        // A watch detects a change only seconds after the stall that it causes, so the latest one
        // may not be the cause.
        let since = self
            .steps
            .get(step)
            .map(|known| format!(" {after} after {}", known.what));
        // A recovered group may stall again while the cluster settles. The status line shows that,
        // and the summary has the longest stall.
        if self.recovered_from.insert(recovered.group.clone(), *step) == Some(*step) {
            return None;
        }
        let line = format!(
            "{}: recovered{} (longest stall {})",
            recovered.group,
            since.unwrap_or_default(),
            seconds(recovered.longest_us)
        );
        Some((Tone::Good, at(time_us, &line)))
    }
}

/// A step's subject: `node 2`, `leader-of(orders/0) (node 2)`, or the target as written in the
/// plan.
fn subject(target: &str, nodes: &[BrokerId]) -> String {
    match nodes {
        [] => target.to_owned(),
        [node] => {
            let id = node.to_string();
            match target.strip_prefix(&id) {
                Some(rest) if !rest.starts_with(|next: char| next.is_ascii_digit()) => {
                    format!("node {target}")
                }
                _ => format!("{target} (node {id})"),
            }
        }
        several => {
            let ids: Vec<String> = several.iter().map(ToString::to_string).collect();
            let named = [ids.join(", "), ids.join(" -> ")]
                .iter()
                .any(|named| target.starts_with(named.as_str()));
            if named {
                format!("nodes {target}")
            } else {
                format!("{target} (nodes {})", ids.join(", "))
            }
        }
    }
}

fn at(time_us: i64, line: &str) -> String {
    format!("{:>7}  {line}", seconds(time_us))
}

fn seconds(span_us: i64) -> String {
    format!("{:.1} s", span_us as f64 / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line_of(narrator: &mut Narrator, time_ms: i64, event: Event) -> Option<String> {
        narrator
            .line(&TimedEvent {
                time_us: time_ms * 1_000,
                worker: 0,
                event,
            })
            .map(|(_, line)| line.trim_start().to_owned())
    }

    fn request(
        step: u32,
        action: &str,
        target: &str,
        node: i32,
        was_controller: Option<bool>,
    ) -> Event {
        let step = StepNumber(step);
        let nodes = vec![BrokerId(node)];
        let (effect, subject) = crate::record::migrate::step(action, target);
        Event::StepRequested {
            step,
            parent: None,
            round: None,
            action: action.into(),
            target: target.into(),
            nodes,
            was_controller,
            effect,
            subject,
        }
    }

    fn kill(step: u32, target: &str, node: i32, was_controller: bool) -> Event {
        request(step, "kill", target, node, Some(was_controller))
    }

    #[test]
    fn a_step_is_reported_from_request_to_observation() {
        let narrator = &mut Narrator::default();
        let step = StepNumber(1);
        assert_eq!(
            line_of(narrator, 10_000, kill(1, "2", 2, true)).unwrap(),
            "10.0 s  step 1: kill node 2 (active controller) requested"
        );
        assert_eq!(
            line_of(narrator, 10_210, Event::StepAcknowledged { step }).unwrap(),
            "10.2 s  step 1: kill node 2 done in 0.2 s"
        );
        let observed = Event::StepObserved {
            step,
            detail: "exited with 137".into(),
        };
        assert_eq!(
            line_of(narrator, 10_510, observed).unwrap(),
            "10.5 s  step 1: observed 0.3 s later: exited with 137"
        );
        let done = Event::StepFinished {
            step,
            outcome: StepOutcome::Done,
            detail: String::new(),
        };
        assert_eq!(line_of(narrator, 10_510, done), None);
    }

    #[test]
    fn a_step_that_changed_nothing_is_reported() {
        let narrator = &mut Narrator::default();
        line_of(narrator, 0, kill(4, "2", 2, false));
        let finished = Event::StepFinished {
            step: StepNumber(4),
            outcome: StepOutcome::NoOp,
            detail: "it has ended already".into(),
        };
        assert_eq!(
            line_of(narrator, 20, finished).unwrap(),
            "0.0 s  step 4: kill node 2 changed nothing: it has ended already"
        );
    }

    #[test]
    fn a_recovery_names_the_step_that_it_is_from() {
        let narrator = &mut Narrator::default();
        line_of(narrator, 10_000, kill(1, "leader-of(orders/0)", 2, false));
        let mut recovered = Recovered {
            group: "steady".into(),
            step: Some((StepNumber(1), "kill".into())),
            since_request_us: Some(9_100_000),
            stretches: 300,
            longest_us: 9_050_000,
        };
        let (_, line) = narrator.recovered(20_000_000, &recovered).unwrap();
        assert_eq!(
            line,
            " 20.0 s  steady: recovered 9.1 s after kill leader-of(orders/0) (node 2) (longest \
             stall 9.1 s)"
        );
        assert_eq!(
            narrator.recovered(22_000_000, &recovered),
            None,
            "a further stall after the recovery"
        );
        recovered.step = None;
        assert_eq!(
            narrator.recovered(20_000_000, &recovered),
            None,
            "a stall without a fault is no recovery from one"
        );
    }

    #[test]
    fn a_recovery_in_a_watch_blames_no_broker() {
        let narrator = &mut Narrator::default();
        line_of(
            narrator,
            10_000,
            request(1, Detected::Down.name(), "1", 1, None),
        )
        .unwrap();
        let step = Some((StepNumber(1), "down 1".into()));
        let recovered = Recovered {
            group: "canary".into(),
            step,
            since_request_us: Some(19_000_000),
            stretches: 1,
            longest_us: 1_200_000,
        };
        assert_eq!(
            narrator.recovered(30_000_000, &recovered).unwrap().1,
            " 30.0 s  canary: recovered (longest stall 1.2 s)"
        );
    }

    #[test]
    fn nodes_are_named_where_the_target_does_not() {
        let rows = [
            ("2", vec![2], "node 2"),
            ("2 (grace 30s)", vec![2], "node 2 (grace 30s)"),
            ("controller", vec![3], "controller (node 3)"),
            ("12", vec![1], "12 (node 1)"),
            ("1, 2, 3", vec![1, 2, 3], "nodes 1, 2, 3"),
            ("all", vec![1, 2], "all (nodes 1, 2)"),
            ("2 -> 4 black-hole", vec![2, 4], "nodes 2 -> 4 black-hole"),
            (
                "2 -> controller black-hole",
                vec![2, 4],
                "2 -> controller black-hole (nodes 2, 4)",
            ),
            ("2 -> all black-hole", vec![2], "node 2 -> all black-hole"),
            ("orders 3 -> 6", vec![], "orders 3 -> 6"),
        ];
        for (target, nodes, expected) in rows {
            let nodes: Vec<_> = nodes.into_iter().map(BrokerId).collect();
            assert_eq!(subject(target, &nodes), expected);
        }
    }
}
