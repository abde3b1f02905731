//! The part of a run in which records are due: starts the groups, advances the phases, runs the
//! steps and drains.
//!
//! The groups are always closed, and emit their last events before this returns, unless the stop is
//! hurried.

#[cfg(test)]
mod tests;

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all, select_all};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::RunError;
use super::phases::{PhaseInput, PhaseMachine};
use super::stop::Stop;
use crate::ui::Screen;
use crate::ui::colour::Tone;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_engine::workload::{Awaited, Workload};
use chaos_engine::{EngineContext, EngineError, GroupHandle};
use chaos_recording::event::{Event, Phase};

/// Timeout for closing the groups after a stop request.
const CLOSE_MAX: Duration = Duration::from_secs(5);

/// How long a drain continues after a stop request.
const DRAIN_CUT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Load<'a> {
    pub(super) screen: &'a Screen,
    pub(super) stop: &'a Stop,
    pub(super) phases: PhaseMachine,
    pub(super) workloads: &'a [&'a dyn Workload],
    /// The listeners that clients use, by broker.
    pub(super) brokers: Vec<(BrokerId, HostPort)>,
    pub(super) context: &'a EngineContext,
}

impl Load<'_> {
    /// Runs until the load is over, its work is `completed`, or the run is to stop. `steps` is
    /// started when their phase begins, and dropped if the run ends first.
    ///
    /// # Errors
    /// A group could not be started, or has failed. The other groups are ended.
    pub(super) async fn run_until(
        mut self,
        steps: impl Future<Output = ()>,
        completed: &CancellationToken,
    ) -> Result<(), RunError> {
        let mut handles = Vec::new();
        for workload in self.workloads {
            handles.push(workload.start(&self.brokers, self.context).await?);
        }
        let mut failed = first_failure(&handles);
        if self.workloads.iter().any(|workload| workload.can_extend()) {
            self.phases.hold();
        }
        self.phases.longer_drain = self
            .workloads
            .iter()
            .map(|workload| workload.longer_drain())
            .sum();
        let mut announced_until = None;
        self.announce_phase(self.phases.phase());
        let mut steps = std::pin::pin!(steps);
        let mut drain: BoxFuture<'_, ()> = std::future::pending().boxed();
        let mut failure = None;
        let mut announced_end = None;
        loop {
            self.decide_end(&mut announced_until);
            // Announce the end as soon as it is known, ahead of time, so that no extra record is
            // sent.
            if let Some(end) = self
                .phases
                .load_end()
                .filter(|end| announced_end != Some(*end))
            {
                for handle in &handles {
                    handle.stop_sending(end);
                }
                announced_end = Some(end);
            }
            let in_steps = self.phases.phase() == Phase::Steps;
            let until = self.phases.next_at();
            let input = tokio::select! {
                biased;
                () = self.stop.requested() => PhaseInput::Stop,
                error = &mut failed => {
                    failure = Some(error);
                    PhaseInput::Stop
                }
                () = &mut drain => PhaseInput::Settled,
                () = completed.cancelled(), if self.phases.phase() < Phase::Drain && !in_steps => PhaseInput::Completed,
                () = &mut steps, if in_steps => PhaseInput::StepsOver,
                () = self.context.clock.sleep_until(until) => PhaseInput::Tick,
            };
            let Some(phase) = self.phases.on(input, self.context.clock.now()) else {
                continue;
            };
            self.announce_phase(phase);
            match phase {
                Phase::Drain => {
                    if input == PhaseInput::Completed {
                        for handle in &handles {
                            handle.stop_sending(self.context.clock.now());
                        }
                    }
                    drain = finish(std::mem::take(&mut handles), self.phases.drain);
                }
                Phase::End => break,
                Phase::Warmup | Phase::Steady | Phase::Steps | Phase::Recovery => {}
            }
        }
        let limit = if !handles.is_empty() {
            drain = finish(handles, Duration::ZERO);
            CLOSE_MAX
        } else if self.stop.cause().is_some() || failure.is_some() {
            DRAIN_CUT_MAX
        } else {
            // A failure at the very end also invalidates the group's results.
            return failed
                .now_or_never()
                .map_or(Ok(()), |error| Err(error.into()));
        };
        tokio::select! {
            _ = timeout(limit, drain) => {}
            () = self.stop.hurried() => {}
        }
        failure.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Extends the load while an application may still recover, and shows for how long.
    fn decide_end(&mut self, announced_until: &mut Option<Moment>) {
        let now = self.context.clock.now();
        let Some(ending) = self.phases.undecided(now) else {
            return;
        };
        let awaited: Vec<Awaited> = self
            .workloads
            .iter()
            .flat_map(|workload| workload.awaited(now, ending))
            .collect();
        let Some(until) = awaited.iter().map(|workload| workload.until).max() else {
            for workload in self.workloads {
                workload.conclude(now, ending);
            }
            return self.phases.release(now);
        };
        self.phases.extend(now);
        if now > ending.planned && announced_until.is_none_or(|announced| announced < now) {
            let names: Vec<String> = awaited
                .iter()
                .map(|workload| format!("`{}`", workload.name))
                .collect();
            self.screen.note(
                Tone::Plain,
                &format!(
                    "extending the run to wait for progress of {}",
                    names.join(", ")
                ),
            );
            self.screen.phase("grace", Some(until.since(now)));
            *announced_until = Some(until);
        }
    }

    fn announce_phase(&self, phase: Phase) {
        let now = self.context.clock.now();
        self.context.events.emit(now, Event::PhaseStarted { phase });
        tracing::debug!(?phase, "phase started");
        let length = match phase {
            Phase::Drain => Some(self.phases.drain + self.phases.longer_drain),
            _ => self.phases.until().map(|until| until.since(now)),
        };
        if phase != Phase::End {
            self.screen.phase(name_of(phase), length);
        }
    }
}

/// Resolves with the first failure of any group; stays pending if none fails.
fn first_failure(handles: &[Box<dyn GroupHandle>]) -> BoxFuture<'static, EngineError> {
    if handles.is_empty() {
        return std::future::pending().boxed();
    }
    select_all(handles.iter().map(|handle| handle.failed()))
        .map(|(error, _, _)| error)
        .boxed()
}

fn finish(handles: Vec<Box<dyn GroupHandle>>, drain: Duration) -> BoxFuture<'static, ()> {
    join_all(handles.into_iter().map(|handle| handle.finish(drain)))
        .map(|_| ())
        .boxed()
}

fn name_of(phase: Phase) -> &'static str {
    match phase {
        Phase::Warmup => "warm-up",
        Phase::Steady => "steady",
        Phase::Steps => "steps",
        Phase::Recovery => "recovery",
        Phase::Drain => "drain",
        Phase::End => "end",
    }
}
