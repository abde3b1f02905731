//! When a run ended, and why if that was early.

use crate::record::course::{EndCause, RunEvent};
use crate::record::event::{Event, TimedEvent};
use crate::record::migrate;

#[derive(Clone, Debug, Default)]
pub(super) enum Ending {
    #[default]
    Running,
    /// The cause of an early end is recorded just before the end itself.
    Stopping(EndCause),
    Ended {
        time_us: i64,
        early: Option<(EndCause, String)>,
    },
}

impl Ending {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        if let Some(RunEvent::Stopped { cause }) = RunEvent::of(&timed.fact) {
            *self = Self::Stopping(*cause);
        } else if let Event::RunEnded { interrupted } = &timed.fact {
            let cause = |text: &str| if let Self::Stopping(cause) = *self { cause } else { migrate::end_cause(text) };
            *self = Self::Ended { time_us: timed.time_us, early: interrupted.as_ref().map(|text| (cause(text), text.clone())) };
        }
    }

    pub(super) fn time_us(&self) -> Option<i64> {
        if let Self::Ended { time_us, .. } = self { Some(*time_us) } else { None }
    }

    /// The cause and description of an early end.
    pub(super) fn early(&self) -> Option<&(EndCause, String)> {
        if let Self::Ended { early, .. } = self { early.as_ref() } else { None }
    }
}
