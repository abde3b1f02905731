//! An application's history: the tracker's inputs as compressed JSON lines, from which its events can be derived again.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use super::input::Input;
use super::{Role, Tracker};
use crate::clock::Moment;
use crate::engine::recorder::lock;
use crate::record::apps::{AppEvent, owner_of};
use crate::record::event::{Event, TimedEvent};

/// The recording ends at this compressed size.
const BYTES_MAX: u64 = 64 << 20;

/// The recording also ends if this many inputs wait for a slow disk.
const WAITING_MAX: usize = 200_000;

/// Bounds the memory for reading a damaged file.
const LINE_BYTES_MAX: u64 = 256 << 20;

const WRITE_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn path_of(folder: &Path, app: &str) -> PathBuf {
    folder.join("apps").join(format!("{app}.history.jsonl.gz"))
}

/// The inputs that have not been written yet.
#[derive(Debug, Default)]
pub(super) struct History {
    /// `None`: nothing is recorded.
    waiting: Option<Vec<(u64, Input)>>,
    pub(super) inputs: u64,
}

impl History {
    pub(super) fn new(is_recorded: bool) -> Self {
        Self { waiting: is_recorded.then(Vec::new), inputs: 0 }
    }

    pub(super) fn push(&mut self, at: Moment, input: Input) {
        self.inputs += 1;
        self.waiting.take_if(|waiting| waiting.len() >= WAITING_MAX);
        if let Some(waiting) = &mut self.waiting {
            waiting.push((at.0, input));
        }
    }
}

/// Writes a history on a thread of its own. Dropping it completes the file.
#[derive(Debug)]
pub(super) struct HistoryWriter {
    stop: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl HistoryWriter {
    pub(super) fn start(path: &Path, tracker: Arc<Mutex<Tracker>>) -> io::Result<Self> {
        let file = File::create(path)?;
        let (stop, stopped) = mpsc::channel();
        let work = move || {
            let take = || {
                let is_last = stopped.recv_timeout(WRITE_INTERVAL) != Err(RecvTimeoutError::Timeout);
                let inputs = lock(&tracker).history.waiting.as_mut().map(std::mem::take);
                (inputs.unwrap_or_default(), is_last)
            };
            if let Err(error) = write(file, BYTES_MAX, take) {
                tracing::warn!("cannot write the history of an application: {error}");
            }
            lock(&tracker).history.waiting = None;
        };
        Ok(Self { stop, thread: Some(thread::Builder::new().name("chaos-history".to_owned()).spawn(work)?) })
    }
}

impl Drop for HistoryWriter {
    fn drop(&mut self) {
        // The thread may have ended at the limit, and the panic hook has reported any panic.
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// `take` returns the next inputs, and whether they are the last.
fn write(file: File, bytes_max: u64, mut take: impl FnMut() -> (Vec<(u64, Input)>, bool)) -> io::Result<()> {
    let mut lines = BufWriter::with_capacity(64 << 10, GzEncoder::new(file, Compression::new(2)));
    loop {
        let (inputs, is_last) = take();
        for input in &inputs {
            serde_json::to_writer(&mut lines, input)?;
            lines.write_all(b"\n")?;
        }
        if is_last || lines.get_ref().get_ref().metadata()?.len() >= bytes_max {
            return lines.into_inner()?.finish().map(drop);
        }
    }
}

/// The events of one application, derived from its history by this version's rules.
#[derive(Debug)]
pub(crate) struct Rejudged {
    app: String,
    /// Each with the number of inputs up to the one that gave it.
    events: VecDeque<(u64, TimedEvent)>,
}

impl Rejudged {
    /// `None` if the history ends before the run does.
    pub(crate) fn read(file: impl Read) -> io::Result<Option<Self>> {
        let mut lines = BufReader::new(GzDecoder::new(file));
        let mut line = Vec::new();
        let mut next = || -> io::Result<Option<(u64, Input)>> {
            line.clear();
            match lines.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line) {
                Ok(0) => Ok(None),
                Ok(_) => Ok(Some(serde_json::from_slice(&line)?)),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
                Err(error) => Err(error),
            }
        };
        let Some((at, Input::Created(settings))) = next()? else { return Ok(None) };
        let mut this = Self { app: settings.name.clone(), events: VecDeque::new() };
        let mut tracker = Tracker::new(*settings, Role::App, Moment(at), false);
        let mut is_finished = false;
        while let Some((at, input)) = next()? {
            let is_last = is_finished && matches!(input, Input::Second { .. });
            is_finished |= matches!(input, Input::Finished);
            tracker.apply(Moment(at), input);
            let events = tracker.outbox.take().into_iter().filter(|(_, event)| !matches!(event, Event::FactsLost { .. }));
            this.events.extend(events.map(|(time_us, fact)| (tracker.history.inputs, TimedEvent { time_us, worker: 0, fact })));
            if is_last {
                return Ok(Some(this));
            }
        }
        Ok(None)
    }

    /// If the tracker derived this stored event during the run, returns those that take its place.
    pub(crate) fn replace(&mut self, stored: &Event) -> Option<Vec<TimedEvent>> {
        use Event::*;
        let group = match stored {
            App(of) if of.app == self.app => match of.event {
                AppEvent::History { inputs } => {
                    let count = self.events.partition_point(|(input, _)| *input <= inputs);
                    return Some(self.events.drain(..count).map(|(_, event)| event).collect());
                }
                AppEvent::Audit(_) => return None,
                _ => &of.app,
            },
            ConsumerGroup(of) => &of.group,
            Second(second) => &second.group,
            LeaderSeen { group, .. }
            | RouteChanged { group, .. }
            | DeliveredAfterChange { group, .. }
            | BatchError { group, .. }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_ends_at_its_limit_however_long_the_run_is() {
        const LIMIT: u64 = 200_000;
        let size = |batches: u64| {
            let (file, mut taken) = (tempfile::NamedTempFile::new().unwrap(), 0);
            let take = || {
                taken += 1;
                (
                    (0..1_000u64).map(|at| ((taken * 1_000 + at).wrapping_mul(0x9e37_79b9_7f4a_7c15), Input::Tick)).collect(),
                    taken == batches,
                )
            };
            write(file.reopen().unwrap(), LIMIT, take).unwrap();
            assert!(Rejudged::read(file.reopen().unwrap()).unwrap().is_none());
            file.as_file().metadata().unwrap().len()
        };
        assert!(size(10) < LIMIT);
        assert!((LIMIT..2 * LIMIT).contains(&size(100)));
        assert_eq!(size(100), size(1_000));
    }
}
