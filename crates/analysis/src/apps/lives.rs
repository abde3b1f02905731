//! Each process of an application: when it ran, how it ended, and what it last did and printed.

use chaos_common::masking::Masked;
use chaos_recording::apps::{AppEvent, Exit, LastActivity, ProcessState};
use chaos_recording::evidence::log;

/// A crash loop can start processes without end. Those after this many are not judged one by one.
const PROCESSES_MAX: usize = 10_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessLife {
    pub(crate) instance: u32,
    /// When it started, or last went on after a pause.
    pub(crate) running_since_us: i64,
    pub(crate) is_paused: bool,
    /// A step or a rule has signalled it.
    pub(crate) was_stopped: bool,
    /// With the time of the report. Runs without a history have none.
    pub(crate) activity: Option<(i64, LastActivity)>,
    /// Its last lines before it was signalled, or before it exited by itself.
    pub(crate) output: Vec<Masked>,
    /// The first line of its last series of errors, and when that series ended, if that is known.
    pub(crate) logged_error: Option<(Masked, Option<i64>)>,
    pub(crate) exit: Option<(i64, Exit)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessLives {
    /// In the order of their starts.
    all: Vec<ProcessLife>,
}

impl ProcessLives {
    pub(super) fn fold(&mut self, time_us: i64, event: &AppEvent, is_draining: bool) {
        match event {
            AppEvent::Process { instance, state } => {
                self.set_state(time_us, *instance, *state, is_draining);
            }
            AppEvent::LastActivity(activity) => {
                if let Some(life) = self.current(activity.instance) {
                    life.activity = Some((time_us, (**activity).clone()));
                }
            }
            AppEvent::LastOutput {
                instance,
                lines,
                error,
                error_ago_us,
            } => {
                if let Some(life) = self.current(*instance) {
                    let logged_us = error_ago_us.map(|ago_us| time_us - ago_us);
                    life.output.clone_from(lines);
                    life.logged_error = error.clone().map(|error| (error, logged_us));
                }
            }
            AppEvent::Exit(exit) => {
                if let Some(life) = self.current(exit.instance) {
                    if !exit.is_planned {
                        life.output.clone_from(&exit.last_output);
                        let error = exit.logged_error.clone();
                        life.logged_error = error.map(|error| (error, Some(time_us)));
                    }
                    life.exit = Some((time_us, exit.clone()));
                }
            }
            _ => {}
        }
    }

    fn set_state(&mut self, time_us: i64, instance: u32, state: ProcessState, is_draining: bool) {
        if self.current(instance).is_none() && self.all.len() < PROCESSES_MAX {
            self.all.push(ProcessLife {
                instance,
                running_since_us: time_us,
                ..ProcessLife::default()
            });
        }
        let Some(life) = self.current(instance).filter(|_| !is_draining) else {
            return;
        };
        match state {
            ProcessState::Running if !life.was_stopped => {
                life.running_since_us = time_us;
                life.is_paused = false;
            }
            ProcessState::Paused => life.is_paused = true,
            ProcessState::Stopping => life.was_stopped = true,
            _ => {}
        }
    }

    fn current(&mut self, instance: u32) -> Option<&mut ProcessLife> {
        let mut lives = self.all.iter_mut();
        let last = lives.rfind(|life| life.instance == instance)?;
        last.exit.is_none().then_some(last)
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, ProcessLife> {
        self.all.iter()
    }

    pub(crate) fn has_several_instances(&self) -> bool {
        self.all.iter().any(|life| life.instance > 0)
    }

    /// The lines that its processes printed last, also while they were stopping.
    pub(crate) fn last_lines(&self) -> impl Iterator<Item = &Masked> {
        self.all.iter().flat_map(|life| {
            let at_exit = life.exit.iter().flat_map(|(_, exit)| &exit.last_output);
            life.output.iter().chain(at_exit)
        })
    }
}

impl ProcessLife {
    /// Whether it still ran at the end of the load.
    pub(crate) fn has_lasted(&self) -> bool {
        !self.was_stopped && self.own_exit().is_none()
    }

    /// Its exit, unless it had been signalled.
    pub(crate) fn own_exit(&self) -> Option<(i64, &Exit)> {
        let (at_us, exit) = self.exit.as_ref()?;
        (!exit.is_planned).then_some((*at_us, exit))
    }

    /// The last error among its last lines. Where a stack trace or other lines have pushed that
    /// out, the first of its last errors.
    pub(crate) fn last_error(&self) -> Option<&Masked> {
        let is_error = |line: &&Masked| log::warning(line).is_some() && log::is_error(line);
        let in_output = self.output.iter().rfind(is_error);
        in_output.or(self.logged_error.as_ref().map(|(line, _)| line))
    }
}
