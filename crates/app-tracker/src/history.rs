//! An application's history: the tracker's inputs as compressed JSON lines, from which its events
//! can be derived again.

mod changes;
mod file;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use self::file::Reader;
pub use self::file::Writer;
use super::{Input, Role, Tracker};
use chaos_common::clock::Moment;
use chaos_recording::apps::{AppEvent, owner_of};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::evidence::Source;
use chaos_recording::steps::RunEvent;

/// The recording also ends if this many inputs wait for a slow disk.
const WAITING_MAX: usize = 200_000;

pub fn path_of(folder: &Path, app: &str) -> PathBuf {
    folder.join("apps").join(format!("{app}.history.jsonl.gz"))
}

/// The inputs that have not been written yet.
#[derive(Debug, Default)]
pub struct History {
    /// `None`: nothing is recorded.
    pub waiting: Option<Vec<(u64, Input)>>,
    pub inputs: u64,
}

impl History {
    pub(super) fn new(is_recorded: bool) -> Self {
        Self {
            waiting: is_recorded.then(Vec::new),
            inputs: 0,
        }
    }

    pub(super) fn push(&mut self, at: Moment, input: Input) {
        self.inputs += 1;
        self.waiting.take_if(|waiting| waiting.len() >= WAITING_MAX);
        if let Some(waiting) = &mut self.waiting {
            waiting.push((at.0, input));
        }
    }
}

/// The events of one application, derived from its history by this version's rules.
#[derive(Debug)]
pub struct Rejudged {
    app: String,
    /// Each with the number of inputs up to the one that gave it.
    events: VecDeque<(u64, TimedEvent)>,
}

impl Rejudged {
    /// `None` if the history ends before the run does.
    pub fn read(file: impl Read) -> io::Result<Option<Self>> {
        let mut reader = Reader::new(file);
        if reader.is_known_incomplete() {
            return Ok(None);
        }
        let Some((at, Input::Created(settings))) = reader.read()? else {
            return Ok(None);
        };
        let mut this = Self {
            app: settings.name.clone(),
            events: VecDeque::new(),
        };
        let mut tracker = Tracker::new(*settings, Role::App, Moment(at), false);
        let mut is_finished = false;
        while let Some((at, input)) = reader.read()? {
            let is_last = is_finished && matches!(input, Input::Second { .. });
            is_finished |= matches!(input, Input::Finished);
            tracker.apply(Moment(at), input);
            let events = tracker
                .outbox
                .take()
                .into_iter()
                .filter(|(_, event)| !matches!(event, Event::EventsLost { .. }));
            this.events.extend(events.map(|(time_us, event)| {
                (
                    tracker.history.inputs,
                    TimedEvent {
                        time_us,
                        worker: 0,
                        event,
                    },
                )
            }));
            if is_last {
                return Ok(Some(this));
            }
        }
        Ok(None)
    }

    /// The events that take the place of a stored one, which must be passed in the stored order.
    /// `None` keeps it, because the tracker did not derive it. An empty list drops it. A `History`
    /// event marks how many inputs the tracker had read, and is replaced by the new events up to
    /// there.
    pub fn replace(&mut self, stored: &Event) -> Option<Vec<TimedEvent>> {
        use Event::*;
        let group = match stored {
            App(envelope) if envelope.app == self.app => match envelope.event {
                AppEvent::History { inputs } => {
                    let count = self.events.partition_point(|(input, _)| *input <= inputs);
                    return Some(self.events.drain(..count).map(|(_, event)| event).collect());
                }
                // The audit reads the logs, and does not come from the history.
                AppEvent::Audit(_) => return None,
                _ => &envelope.app,
            },
            ConsumerGroup(envelope) => &envelope.group,
            Run(_) => match RunEvent::of(stored)? {
                RunEvent::Evidence(evidence)
                    if matches!(
                        &evidence.source, Source::Wire(name) if *name == self.app
                    ) =>
                {
                    &self.app
                }
                _ => return None,
            },
            Second(second) => &second.group,
            LeaderSeen { group, .. }
            | RouteChanged { group, .. }
            | DeliveredAfterChange { group, .. }
            | BatchError { group, .. }
            | RecordErrors { group, .. }
            | Disconnected { group, .. }
            | Gap { group, .. }
            | PartitionFirstUsed { group, .. }
            | PartitionCount { group, .. }
            | MetadataRequest { group, .. } => group,
            _ => return None,
        };
        (owner_of(group) == self.app).then(Vec::new)
    }
}
