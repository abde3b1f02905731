//! Ends the load when an `[[abort-if]]` holds, or its work is done.
//!
//! It has a thread and a copy of the events to itself, so that neither the result files nor the
//! analysis of incidents can delay it.

use std::thread;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::RunError;
use super::stop::Stop;
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_analysis::Analysis;
use chaos_analysis::live::Live;
use chaos_analysis::maintenance::Detector;
use chaos_model::Expectation;
use chaos_plan::Scenario;
use chaos_recording::channel::{CAPACITY, EventSink, EventSource};
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::steps::EndCause;

const COMPLETION_INTERVAL: Duration = Duration::from_millis(250);
const ABORT_INTERVAL: Duration = Duration::from_secs(1);

/// What the events so far say about the conditions. Pure.
#[derive(Debug, Default)]
struct Conditions {
    abort_if: Vec<Expectation>,
    analysis: Analysis,
    live: Live,
    /// Finds the steps of a watch, which some metrics need.
    detector: Option<Detector>,
    phase: Option<Phase>,
    lost_events: u64,
}

impl Conditions {
    fn fold(&mut self, timed: &TimedEvent) {
        self.analysis.fold(timed);
        self.live.fold(timed);
        match timed.event {
            Event::PhaseStarted { phase } => self.phase = Some(phase),
            Event::EventsLost { count } => self.lost_events += count,
            _ => {}
        }
        for detected in self
            .detector
            .as_mut()
            .map(|detector| detector.fold(timed))
            .unwrap_or_default()
        {
            self.fold(&detected);
        }
    }

    fn abort_reason(&self) -> Option<(EndCause, String)> {
        let is_checked = self
            .phase
            .is_some_and(|phase| (Phase::Steady..=Phase::Recovery).contains(&phase));
        if self.abort_if.is_empty() || !is_checked {
            return None;
        }
        if let Some(reason) = self
            .analysis
            .abort_reason(&self.abort_if, self.live.groups())
        {
            return Some((EndCause::AbortIf, reason));
        }
        if self.lost_events > 0 {
            let reason = "[[abort-if]] cannot be checked, because events came faster than they \
                          were read; use fewer clients or partitions";
            return Some((EndCause::Error, reason.to_owned()));
        }
        None
    }
}

/// Makes `events` send a copy to a new thread, if the plan has such a condition. That cancels
/// `completed` when the work is done, and ends when the result is dropped.
pub(super) fn start(
    plan: &Scenario,
    events: &mut EventSink,
    completed: CancellationToken,
    stop: Stop,
    screen: Screen,
) -> Result<DropGuard, RunError> {
    let ended = CancellationToken::new();
    if plan.abort_if.is_empty() && !plan.ends_with_its_work() {
        return Ok(ended.drop_guard());
    }
    let conditions = Conditions {
        abort_if: plan.abort_if.clone(),
        detector: plan.watch.map(|_| Detector::default()),
        ..Conditions::default()
    };
    let source = events.add_reader(CAPACITY);
    let until = ended.clone();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .map_err(RunError::Thread)?;
    let work = move || {
        let reason = runtime
            .block_on(until.run_until_cancelled(check(conditions, source, &completed)))
            .flatten();
        if let Some((cause, reason)) = reason
            && !until.is_cancelled()
            && stop.abort(cause, reason.clone())
        {
            screen.note(Tone::Bad, &reason);
        }
    };
    thread::Builder::new()
        .name("chaos-abort-if".to_owned())
        .spawn(work)
        .map_err(RunError::Thread)?;
    Ok(ended.drop_guard())
}

/// Returns why the run must stop. `None`: there are no more events.
async fn check(
    mut conditions: Conditions,
    mut source: EventSource,
    completed: &CancellationToken,
) -> Option<(EndCause, String)> {
    let mut completion = interval(COMPLETION_INTERVAL);
    let mut abort = interval(ABORT_INTERVAL);
    completion.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = completion.tick() => {
                if conditions.analysis.has_completed_its_work() {
                    completed.cancel();
                }
            }
            _ = abort.tick() => {
                if let Some(reason) = conditions.abort_reason() {
                    return Some(reason);
                }
                // However long a check takes, the events get their turn.
                abort.reset();
            }
            event = source.next() => conditions.fold(&event?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::Style;
    use chaos_common::clock::{Clock, Moment};
    use chaos_recording::channel::channel;
    use chaos_recording::sample::Sample;

    fn plan() -> Scenario {
        let text =
            "name = 'p'\nproducers = []\nabort-if = [{ metric = 'records.ok', is = '> 250' }]";
        chaos_plan::read("p.toml", text).unwrap().plan
    }

    /// 100 records in each second.
    fn load(seconds: i64) -> Vec<TimedEvent> {
        Sample::new(&[("steady", 1)])
            .load("steady", 0, seconds)
            .events
    }

    #[tokio::test]
    async fn a_condition_stops_a_run_whose_other_reader_takes_no_events() {
        let (mut events, _unread) = channel(Moment(0), 0, 1);
        let stop = Stop::default();
        let screen = Screen::new(Style::Quiet, false, Clock::real());
        let _checking = start(
            &plan(),
            &mut events,
            CancellationToken::new(),
            stop.clone(),
            screen,
        )
        .unwrap();
        for timed in load(3) {
            events.emit_us(timed.time_us, timed.event);
        }
        stop.requested().await;
        assert_eq!(
            stop.end_cause(),
            Some((
                EndCause::AbortIf,
                "aborted by abort-if records.ok > 250; it was 300".to_owned()
            ))
        );
    }

    #[test]
    fn conditions_count_only_under_load_and_lost_events_stop_the_run() {
        for (seconds, last, expected) in [
            (
                2,
                Event::PhaseStarted {
                    phase: Phase::Recovery,
                },
                None,
            ),
            (
                3,
                Event::PhaseStarted {
                    phase: Phase::Recovery,
                },
                Some(EndCause::AbortIf),
            ),
            (
                3,
                Event::PhaseStarted {
                    phase: Phase::Drain,
                },
                None,
            ),
            (2, Event::EventsLost { count: 1 }, Some(EndCause::Error)),
        ] {
            let mut conditions = Conditions {
                abort_if: plan().abort_if,
                ..Conditions::default()
            };
            for timed in load(seconds).into_iter().chain([TimedEvent {
                time_us: 3_000_000,
                worker: 0,
                event: last,
            }]) {
                conditions.fold(&timed);
            }
            assert_eq!(conditions.abort_reason().map(|(cause, _)| cause), expected);
        }
    }
}
