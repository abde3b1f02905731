//! Turns events into progress lines for the screen: steps, warnings and recoveries. `analysis`
//! detects the recoveries.

use std::collections::BTreeMap;

use crate::ui::colour::Tone;
use chaos_analysis::Analysis;
use chaos_analysis::live::Recovered;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::moment_ms;
use chaos_common::ids::StepNumber;
use chaos_recording::detected::Detected;
use chaos_recording::event::{Event, StepOutcome, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::groups::GroupEvent;
use chaos_recording::steps::RunEvent;
use chaos_recording::workers::WorkerEvent;
use chaos_report::results::LIVE_ROWS_MAX;

/// A pair reports an outage with its next acknowledgement, so the line for a recovery waits this
/// long for the last reports.
const OUTAGES_REPORTED_US: i64 = 2 * SECOND_US;

/// Keeps the state from earlier events that later lines refer to.
#[derive(Debug, Default)]
pub(super) struct Narrator {
    steps: BTreeMap<StepNumber, KnownStep>,
    /// The step of each group's last reported recovery.
    recovered_from: BTreeMap<String, StepNumber>,
    /// Recoveries that have no line yet, with their times.
    pending: Vec<(i64, Recovered)>,
    latest_us: i64,
}

#[derive(Debug)]
struct KnownStep {
    /// Such as `kill broker 2`. A line has no number, because the stored one is not the plan's.
    what: String,
    requested_us: i64,
    acknowledged_us: Option<i64>,
}

impl Narrator {
    pub(super) fn line(
        &mut self,
        timed: &TimedEvent,
        analysis: &Analysis,
    ) -> Option<(Tone, String)> {
        let time_us = timed.time_us;
        self.latest_us = self.latest_us.max(time_us);
        if let Some(RunEvent::StillStarting { node, seconds }) = RunEvent::of(&timed.event) {
            let line = format!("node {node} is still starting after {seconds} s");
            return Some((Tone::Warning, at(time_us, &line)));
        }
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
                let nodes = Vec::from_iter(nodes.iter().map(|node| node.0));
                let what = analysis.roles().step_label(action, target, &nodes);
                let role = if *was_controller == Some(true) {
                    " (active controller)"
                } else {
                    ""
                };
                let line = format!("{what}{role} requested");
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
                    "{} done in {}",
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
                    at(
                        time_us,
                        &format!("{} observed{after}: {detail}", known.what),
                    ),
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
        Some((tone, format!("{what} {ended}: {detail}")))
    }

    /// Notes a group's recovery for [`Self::recoveries`].
    pub(super) fn recovered(&mut self, time_us: i64, recovered: Recovered) {
        // A recovered group may stall again while the cluster settles. The status line shows that,
        // and the summary has the longest outage.
        let previous = self
            .recovered_from
            .insert(recovered.group.clone(), recovered.step);
        if previous != Some(recovered.step) {
            self.pending.push((time_us, recovered));
        }
    }

    /// The lines for the recoveries whose outages are reported, or for all if the run has ended.
    /// They are measured together, because every event discards what the analysis has computed.
    pub(super) fn recoveries(&mut self, analysis: &Analysis, has_ended: bool) -> Vec<String> {
        let latest_us = self.latest_us;
        let due = self.pending.extract_if(.., |(time_us, _)| {
            has_ended || latest_us - *time_us >= OUTAGES_REPORTED_US
        });
        let mut lines = Vec::new();
        for (time_us, recovered) in due {
            let mut line = format!("{}: recovered", recovered.group);
            // Measuring more outages than this would delay the events.
            if analysis.stretches() <= LIVE_ROWS_MAX
                && let Some(outage) =
                    analysis.latest_outage(&recovered.group, recovered.requested_us..time_us)
            {
                line += &format!("; longest outage {}", moment_ms(outage.longest_ms));
                if let Some(step) = outage.step {
                    line += &format!(", during {step}");
                }
            }
            lines.push(at(time_us, &line));
        }
        lines
    }
}

fn at(time_us: i64, line: &str) -> String {
    format!("{:>7}  {line}", seconds(time_us))
}

fn seconds(span_us: i64) -> String {
    moment_ms(millis(span_us))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::live::Live;
    use chaos_common::ids::BrokerId;
    use chaos_common::ordering::Order;
    use chaos_recording::sample::scenarios::{STEADY, cluster};
    use chaos_recording::sample::{Pair, Sample};

    fn line_of(narrator: &mut Narrator, time_ms: i64, event: Event) -> Option<String> {
        narrator
            .line(
                &TimedEvent {
                    time_us: time_ms * 1_000,
                    worker: 0,
                    event,
                },
                &Analysis::new(),
            )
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
        let (effect, subject) = chaos_recording::migrate::step(action, target);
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
            "10.0 s  kill broker 2 (active controller) requested"
        );
        assert_eq!(
            line_of(narrator, 10_210, Event::StepAcknowledged { step }).unwrap(),
            "10.2 s  kill broker 2 done in 0.2 s"
        );
        let observed = Event::StepObserved {
            step,
            detail: "exited with 137".into(),
        };
        assert_eq!(
            line_of(narrator, 10_510, observed).unwrap(),
            "10.5 s  kill broker 2 observed 0.3 s later: exited with 137"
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
            "0.0 s  kill broker 2 changed nothing: it has ended already"
        );
    }

    /// The lines for the recoveries in a stream, if they are requested after every event.
    fn recoveries(stream: &Sample) -> Vec<String> {
        let mut narrator = Narrator::default();
        let mut live = Live::default();
        let mut analysis = Analysis::new();
        let mut events = stream.events.clone();
        events.order_by_key(|timed| timed.time_us);
        let mut lines = Vec::new();
        for timed in &events {
            analysis.fold(timed);
            narrator.line(timed, &analysis);
            if let Some(recovered) = live.fold(timed) {
                narrator.recovered(timed.time_us, recovered);
            }
            lines.extend(narrator.recoveries(&analysis, false));
        }
        lines.extend(narrator.recoveries(&analysis, true));
        let without_time = |line: &String| line.split_once(" s  ").unwrap().1.to_owned();
        lines.iter().map(without_time).collect()
    }

    /// Delays the report of the stream's last event.
    fn reported_at(mut stream: Sample, at_ms: i64) -> Sample {
        stream.events.last_mut().unwrap().time_us = at_ms * 1_000;
        stream
    }

    #[test]
    fn a_recovery_has_the_outage_of_the_summary_although_pairs_report_late() {
        let stream = cluster()
            .step(1, "kill", "2", 10_000)
            .step(2, "start", "2", 14_000)
            .gap(STEADY, 10_000, Some(22_100))
            .gap(Pair("steady", 1, 0), 10_000, Some(22_100));
        // This pair's next acknowledgement comes only after the second kill.
        let stream = reported_at(stream, 33_300)
            .step(3, "kill", "3", 25_000)
            .step(4, "start", "3", 29_000)
            .gap(STEADY, 25_100, Some(33_300))
            .gap(Pair("steady", 1, 0), 25_000, Some(33_450));
        // The longest outage is reported after the first second without a stall.
        let stream = reported_at(stream, 35_000).end(40_000);
        assert_eq!(
            recoveries(&stream),
            [
                "steady: recovered; longest outage 12.1 s, during the kill of broker 2",
                "steady: recovered; longest outage 8.5 s, during the kill of broker 3"
            ]
        );
        let analysis = Analysis::of_sample(&stream);
        let incidents = analysis.findings().incidents.iter();
        assert_eq!(
            Vec::from_iter(incidents.map(|incident| moment_ms(incident.overall.longest_outage_ms))),
            ["12.1 s", "8.5 s"]
        );
    }

    #[test]
    fn a_stall_without_a_fault_is_no_recovery_from_one() {
        let stream = cluster().gap(STEADY, 10_000, Some(12_000));
        assert_eq!(recoveries(&stream), [""; 0]);
    }

    #[test]
    fn a_recovery_does_not_name_a_step_that_was_long_over() {
        let stream = cluster()
            .step(1, "kill", "2", 1_000)
            .step(2, "start", "2", 2_000)
            .gap(STEADY, 35_000, Some(36_200));
        assert_eq!(
            recoveries(&stream),
            ["steady: recovered; longest outage 1.2 s"]
        );
    }
}
