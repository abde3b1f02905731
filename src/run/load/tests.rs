//! The load with a fake workload, under paused time.

use std::sync::{Arc, Mutex};

use super::*;
use crate::run::stop::StopCause;
use crate::ui::Style;
use chaos_common::clock::Clock;
use chaos_engine::fixtures;
use chaos_engine::workload::Starting;
use chaos_recording::channel::{self, EventSource};
use chaos_recording::event::RunStarted;

/// The calls that the fake group received, each with its second since the start of the load.
type Calls = Arc<Mutex<Vec<(u64, String)>>>;

#[derive(Clone, Debug)]
struct FakeGroup {
    calls: Calls,
    /// How long outcomes keep coming after the last record.
    outstanding: Duration,
    /// When the group fails, since its start.
    fails_after: Option<Duration>,
    clock: Clock,
    load_start: Moment,
}

impl FakeGroup {
    fn note(&self, what: String) {
        self.calls
            .lock()
            .unwrap()
            .push((seconds(self.clock.now(), self.load_start), what));
    }
}

impl Workload for FakeGroup {
    fn describe(&self, _: &mut RunStarted) {}

    fn start<'a>(&'a self, _: &'a [(BrokerId, HostPort)], _: &'a EngineContext) -> Starting<'a> {
        Box::pin(async { Ok(Box::new(self.clone()) as _) })
    }
}

impl GroupHandle for FakeGroup {
    fn stop_sending(&self, end: Moment) {
        self.note(format!("stop at {}", seconds(end, self.load_start)));
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        async move {
            self.note(format!("finish within {}", drain.as_secs()));
            tokio::time::sleep(self.outstanding.min(drain)).await;
            self.note("closed".to_owned());
        }
        .boxed()
    }

    fn failed(&self) -> BoxFuture<'static, EngineError> {
        let fails_after = self.fails_after;
        async move {
            match fails_after {
                Some(after) => tokio::time::sleep(after).await,
                None => std::future::pending().await,
            }
            EngineError::NotAvailable {
                engine: "fake",
                hint: "it has failed",
            }
        }
        .boxed()
    }
}

fn seconds(at: Moment, start: Moment) -> u64 {
    at.since(start).as_secs_f64().round() as u64
}

type Outcome = (Result<(), RunError>, Vec<(u64, String)>, Vec<(u64, Phase)>);

/// Runs a load of 2 s warm-up, 3 s steady, optional steps and 4 s recovery. It is stopped after
/// `stop_after_s`, and its group fails after `fails_after_s`. Also returns the group's calls and
/// the phases that began, each with its second.
async fn run(
    steps_s: Option<u64>,
    outstanding_s: u64,
    stop_after_s: Option<f64>,
    fails_after_s: Option<u64>,
) -> Outcome {
    let clock = Clock::real();
    let stop = Stop::default();
    let load_start = clock.now();
    let plan = chaos_model::Phases {
        warmup: Duration::from_secs(2),
        steady: Duration::from_secs(3),
        recovery: Duration::from_secs(4),
    };
    let phases = PhaseMachine::start(plan, steps_s.is_some(), load_start);
    let (events, mut source) = channel::channel(load_start, 0, 64);
    let calls = Calls::default();
    let outstanding = Duration::from_secs(outstanding_s);
    let fails_after = fails_after_s.map(Duration::from_secs);
    let workloads = [&FakeGroup {
        calls: Arc::clone(&calls),
        outstanding,
        fails_after,
        clock: clock.clone(),
        load_start,
    } as _];
    let context = fixtures::context(&clock, load_start, events);
    let screen = Screen::new(Style::Quiet, false, clock);
    let load = Load {
        screen: &screen,
        stop: &stop,
        phases,
        workloads: &workloads,
        brokers: vec![],
        context: &context,
    };
    let steps =
        async { tokio::time::sleep(Duration::from_secs(steps_s.unwrap_or_default())).await };
    let never = tokio_util::sync::CancellationToken::new();
    let stopper = async {
        if let Some(after) = stop_after_s {
            tokio::time::sleep(Duration::from_secs_f64(after)).await;
            stop.request(StopCause::Signal("SIGINT"));
        }
    };
    let (outcome, ()) = tokio::join!(load.run_until(steps, &never), stopper);
    let calls = calls.lock().unwrap().clone();
    (outcome, calls, phases_of(&mut source))
}

fn phases_of(source: &mut EventSource) -> Vec<(u64, Phase)> {
    let events = std::iter::from_fn(|| source.try_next());
    events
        .filter_map(|timed| match timed.event {
            Event::PhaseStarted { phase } => {
                Some(((timed.time_us as f64 / 1e6).round() as u64, phase))
            }
            _ => None,
        })
        .collect()
}

fn as_strs(calls: &[(u64, String)]) -> Vec<(u64, &str)> {
    calls
        .iter()
        .map(|(second, what)| (*second, what.as_str()))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn sending_stops_where_recovery_ends_and_the_drain_ends_when_all_is_known() {
    let (outcome, calls, phases) = run(Some(6), 1, None, None).await;
    outcome.unwrap();
    let expected = [
        (0, Phase::Warmup),
        (2, Phase::Steady),
        (5, Phase::Steps),
        (11, Phase::Recovery),
        (15, Phase::Drain),
        (16, Phase::End),
    ];
    assert_eq!(phases, expected);
    assert_eq!(
        as_strs(&calls),
        [(11, "stop at 15"), (15, "finish within 10"), (16, "closed")]
    );
}

#[tokio::test(start_paused = true)]
async fn without_steps_the_end_is_known_from_the_start() {
    let (outcome, calls, phases) = run(None, 0, None, None).await;
    outcome.unwrap();
    assert_eq!(
        phases,
        [
            (0, Phase::Warmup),
            (2, Phase::Steady),
            (5, Phase::Recovery),
            (9, Phase::Drain),
            (9, Phase::End)
        ]
    );
    assert_eq!(
        as_strs(&calls),
        [(0, "stop at 9"), (9, "finish within 10"), (9, "closed")]
    );
}

#[tokio::test(start_paused = true)]
async fn a_stop_closes_the_groups_at_once() {
    let (outcome, calls, phases) = run(Some(60), 5, Some(7.0), None).await;
    outcome.unwrap();
    assert_eq!(phases.last(), Some(&(7, Phase::End)));
    assert_eq!(as_strs(&calls), [(7, "finish within 0"), (7, "closed")]);
}

#[tokio::test(start_paused = true)]
async fn a_stop_during_the_drain_waits_a_bounded_time() {
    let (outcome, calls, phases) = run(None, 10, Some(10.0), None).await;
    outcome.unwrap();
    assert_eq!(phases.last(), Some(&(10, Phase::End)));
    assert_eq!(as_strs(&calls), [(0, "stop at 9"), (9, "finish within 10")]);
}

#[tokio::test(start_paused = true)]
async fn a_group_that_fails_ends_the_run_with_its_error_also_while_it_drains() {
    for (fails_after_s, expected) in [
        (7, vec![(7, "finish within 0"), (7, "closed")]),
        (10, vec![(0, "stop at 9"), (9, "finish within 10")]),
    ] {
        let steps_s = (fails_after_s == 7).then_some(60);
        let (outcome, calls, phases) = run(steps_s, 5, None, Some(fails_after_s)).await;
        let error = outcome.unwrap_err();
        assert!(
            matches!(error, RunError::Engine(_)) && !error.is_request_fault(),
            "{error}"
        );
        assert_eq!(phases.last(), Some(&(fails_after_s, Phase::End)));
        assert_eq!(as_strs(&calls), expected);
    }
}
