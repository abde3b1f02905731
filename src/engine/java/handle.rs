//! The handle of a running Java group: reads the driver's output, sends it commands and shuts it down.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use crate::clock::{Clock, Moment};
use crate::cluster::guest::{GuestEnd, GuestRemover};
use crate::engine::java::collector::LineCollector;
use crate::engine::java::driver::{DriverError, DriverInput, DriverOutput, JavaDriver};
use crate::engine::java::supply::Supply;
use crate::engine::recorder::lock;
use crate::engine::{EngineError, GroupHandle};
use crate::member::heartbeat;
use crate::record::bulk;
use crate::record::channel::EventSink;

/// Capacity of the command queue. A group gets only a few commands.
const COMMANDS_MAX: usize = 16;
/// Extra time after the drain for the driver to close and write its last line.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(4);

const SUPPLY_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct StartParams {
    pub(super) group: String,
    pub(super) clock: Clock,
    pub(super) events: EventSink,
    /// First moment at which a record may be due.
    pub(super) active_from: Moment,
    pub(super) steady: Moment,
    /// No record is due at or after it; `None`: until it is stopped.
    pub(super) end: Option<Moment>,
}

#[derive(derive_more::Debug)]
#[debug("JavaHandle({start:?})")]
pub(super) struct JavaHandle {
    start: StartParams,
    commands: mpsc::Sender<String>,
    reader: AbortOnDropHandle<Option<LineCollector>>,
    remover: GuestRemover,
    _writer: AbortOnDropHandle<()>,
    failure: Arc<FailureReporter>,
    failed: Mutex<Option<oneshot::Receiver<EngineError>>>,
}

#[derive(Debug)]
struct FailureReporter {
    group: String,
    sender: Mutex<Option<oneshot::Sender<EngineError>>>,
}

impl FailureReporter {
    fn report(&self, source: DriverError) {
        if let Some(sender) = lock(&self.sender).take() {
            // The receiver is gone if the run has ended.
            let _ = sender.send(EngineError::Process { group: self.group.clone(), source: Box::new(source) });
        }
    }
}

impl JavaHandle {
    /// Starts the group in the driver, with tasks on the current tokio runtime. The command `profile` is sent first.
    pub(super) fn start(driver: JavaDriver, collector: LineCollector, supply: Option<Supply>, profile: &str, start: StartParams) -> Self {
        let (sender, failed) = oneshot::channel();
        let failure = Arc::new(FailureReporter { group: start.group.clone(), sender: Mutex::new(Some(sender)) });
        let (commands, queued) = mpsc::channel(COMMANDS_MAX);
        let first = format!(
            "{profile}{}start {} {} {}\n{}",
            if supply.is_some() { "supplied\n" } else { "" },
            driver.offset.nanos_of(start.active_from),
            start.active_from.micros_from(start.steady),
            start.end.map_or(i64::MAX, |end| end.micros_from(start.active_from)),
            heartbeat_command()
        );
        let remover = driver.end.remover();
        let writer = tokio::spawn(write(driver.writer, first, queued, supply, Arc::clone(&failure)));
        let reader = tokio::spawn(read(driver.reader, driver.end, collector, Arc::clone(&failure)));
        Self {
            start,
            commands,
            reader: AbortOnDropHandle::new(reader),
            remover,
            _writer: AbortOnDropHandle::new(writer),
            failure,
            failed: Mutex::new(Some(failed)),
        }
    }

    fn send_command(&self, command: String) {
        // This fails only if the driver has failed, which is reported elsewhere.
        let _ = self.commands.try_send(command);
    }

    async fn end(mut self, drain: Duration) {
        self.send_command(format!("finish {}\n", drain.as_millis()));
        let within = drain + CLOSE_TIMEOUT;
        match tokio::time::timeout(within, &mut self.reader).await {
            Ok(Ok(Some(collector))) => {
                let at = self.start.clock.now();
                bulk::emit_all(&self.start.events, at, collector.close(at)).await;
            }
            // The reader has reported the failure.
            Ok(_) => {}
            Err(_) => self.failure.report(DriverError::NotFinished { within }),
        }
        // If the removal fails, the container is removed with the run, whose label it has.
        let _ = self.remover.remove().await;
    }
}

impl GroupHandle for JavaHandle {
    fn stop_sending(&self, end: Moment) {
        self.send_command(format!("stop {}\n", end.micros_from(self.start.active_from)));
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.end(drain))
    }

    fn failed(&self) -> BoxFuture<'static, EngineError> {
        let failed = lock(&self.failed).take();
        async move {
            match failed {
                Some(failed) => match failed.await {
                    Ok(error) => error,
                    // The group ended without a failure.
                    Err(_) => std::future::pending().await,
                },
                None => std::future::pending().await,
            }
        }
        .boxed()
    }
}

async fn write(
    mut writer: DriverInput,
    first: String,
    mut commands: mpsc::Receiver<String>,
    mut supply: Option<Supply>,
    failure: Arc<FailureReporter>,
) {
    let mut command = Some(first);
    while let Some(text) = command {
        if let Err(error) = writer.send(&text).await {
            // If the driver has died, the reader has the better error, so let it report first.
            tokio::time::sleep(CLOSE_TIMEOUT).await;
            return failure.report(error);
        }
        command = loop {
            tokio::select! {
                biased;
                command = commands.recv() => break command,
                lines = next_records(supply.as_mut()) => break Some(lines),
                // This fails once the driver has exited, and the reader knows whether that is a failure.
                () = tokio::time::sleep(heartbeat::INTERVAL / 2) => drop(writer.send(&heartbeat_command()).await),
            }
        };
    }
}

fn heartbeat_command() -> String {
    format!("heartbeat {}\n", heartbeat::SILENCE_MAX.as_millis())
}

/// Cancel-safe.
async fn next_records(supply: Option<&mut Supply>) -> String {
    let Some(supply) = supply else { return std::future::pending().await };
    loop {
        match supply.lines() {
            lines if lines.is_empty() => tokio::time::sleep(SUPPLY_INTERVAL).await,
            lines => return lines,
        }
    }
}

/// Processes the driver's lines up to the last one. `None`: it failed, and the failure was reported.
async fn read(
    mut reader: DriverOutput,
    mut guest: GuestEnd,
    mut collector: LineCollector,
    failure: Arc<FailureReporter>,
) -> Option<LineCollector> {
    loop {
        let processed = match reader.next(&mut guest).await {
            Ok(line) => {
                let is_last = line.last.is_some();
                collector.process_line(line).map(|()| is_last)
            }
            Err(error) => Err(error),
        };
        match processed {
            Ok(true) => return Some(collector),
            // Yield, so that a burst of lines does not starve the other tasks on this thread.
            Ok(false) => tokio::task::yield_now().await,
            Err(error) => {
                failure.report(error);
                return None;
            }
        }
    }
}
