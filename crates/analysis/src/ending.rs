//! When a run ended, and why if that was early.

use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::steps::EndCause;

#[derive(Clone, Debug, Default)]
pub(super) enum Ending {
    #[default]
    Running,
    Ended {
        time_us: i64,
        early: Option<(EndCause, String)>,
    },
}

impl Ending {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        if let Event::RunEnded { interrupted, cause } = &timed.event {
            *self = Self::Ended {
                time_us: timed.time_us,
                early: interrupted.as_ref().map(|text| (*cause, text.clone())),
            };
        }
    }

    pub(super) fn time_us(&self) -> Option<i64> {
        if let Self::Ended { time_us, .. } = self {
            Some(*time_us)
        } else {
            None
        }
    }

    /// The cause and description of an early end.
    pub(super) fn early(&self) -> Option<&(EndCause, String)> {
        if let Self::Ended { early, .. } = self {
            early.as_ref()
        } else {
            None
        }
    }
}
