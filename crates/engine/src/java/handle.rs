//! The handle of a running Java group: reads the driver's output, sends it commands and shuts it
//! down.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::compressibility;
use crate::java::collector::LineCollector;
use crate::java::driver::{DriverError, DriverInput, DriverOutput, JavaDriver};
use crate::java::supply::Supply;
use crate::java::{settings, supported_metrics};
use crate::workload::FirstFailure;
use crate::{EngineContext, EngineError, GroupHandle};
use chaos_cluster::guest::{GuestEnd, GuestRemover};
use chaos_common::clock::Moment;
use chaos_member::heartbeat;
use chaos_model::ProducerSpec;
use chaos_recording::bulk;
use chaos_recording::event::Event;

/// Capacity of the command queue. A group gets only a few commands.
const COMMANDS_MAX: usize = 16;
/// Extra time after the drain for the driver to close and write its last line.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(4);

const SUPPLY_INTERVAL: Duration = Duration::from_millis(20);

#[derive(derive_more::Debug)]
#[debug("JavaHandle")]
pub(super) struct JavaHandle {
    context: EngineContext,
    active_from: Moment,
    commands: mpsc::Sender<String>,
    reader: AbortOnDropHandle<Option<LineCollector>>,
    remover: GuestRemover,
    _writer: AbortOnDropHandle<()>,
    failure: FailureReporter,
    failed: FirstFailure,
}

#[derive(Clone)]
struct FailureReporter {
    group: String,
    sender: mpsc::Sender<EngineError>,
}

impl FailureReporter {
    fn report(&self, source: DriverError) {
        // Only the first failure is needed, and the receiver is gone if the run has ended.
        let _ = self.sender.try_send(EngineError::Process {
            group: self.group.clone(),
            source: Box::new(source),
        });
    }
}

impl JavaHandle {
    /// Starts the group in the driver, with tasks on the current tokio runtime.
    pub(super) fn start(driver: JavaDriver, group: &ProducerSpec, context: &EngineContext) -> Self {
        let JavaDriver {
            reader,
            writer,
            end,
            offset,
            version,
            java,
            heap_bytes,
            reports_waits,
        } = driver;
        tracing::info!(
            group = group.name,
            client = version,
            jvm = java,
            heap_bytes,
            "the Java driver starts"
        );
        let warnings = Vec::from_iter(offset.warning());
        context.events.emit(
            context.clock.now(),
            Event::GroupStarted {
                group: group.name.clone(),
                warnings,
            },
        );
        let collector = LineCollector::new(group, supported_metrics(group, reports_waits), context);
        let active_from = collector.active_from;
        let supply = context
            .contents
            .get(&group.name)
            .map(|content| Supply::new(content, group, &collector.senders, context));
        let (sender, failed) = FirstFailure::channel();
        let failure = FailureReporter {
            group: group.name.clone(),
            sender,
        };
        let (commands, queued) = mpsc::channel(COMMANDS_MAX);
        let first = format!(
            "{}{}start {} {} {}\n{}",
            settings::profile_command(&group.profile, compressibility::random_share(group)),
            if supply.is_some() { "supplied\n" } else { "" },
            offset.nanos_of(active_from),
            context.events.time_us(active_from),
            group
                .active
                .until
                .map_or(i64::MAX, |until| (context.load_start + until)
                    .micros_from(active_from)),
            heartbeat_command()
        );
        let remover = end.remover();
        let writer = AbortOnDropHandle::new(tokio::spawn(write(
            writer,
            first,
            queued,
            supply,
            failure.clone(),
        )));
        let of_reader = failure.clone();
        let reading = read(reader, end, collector)
            .map(move |ended| ended.map_err(|error| of_reader.report(error)).ok());
        let reader = AbortOnDropHandle::new(tokio::spawn(reading));
        Self {
            context: context.clone(),
            active_from,
            commands,
            reader,
            remover,
            _writer: writer,
            failure,
            failed,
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
                let at = self.context.clock.now();
                bulk::emit_all(&self.context.events, at, collector.close(at)).await;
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
        self.send_command(format!("stop {}\n", end.micros_from(self.active_from)));
    }

    fn finish(self: Box<Self>, drain: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.end(drain))
    }

    fn failed(&self) -> BoxFuture<'static, EngineError> {
        self.failed.wait()
    }
}

async fn write(
    mut writer: DriverInput,
    first: String,
    mut commands: mpsc::Receiver<String>,
    mut supply: Option<Supply>,
    failure: FailureReporter,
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
                // This fails once the driver has exited, and the reader knows whether that is a
                // failure.
                () = tokio::time::sleep(heartbeat::INTERVAL / 2) => drop(
                    writer.send(&heartbeat_command()).await
                ),
            }
        };
    }
}

fn heartbeat_command() -> String {
    format!("heartbeat {}\n", heartbeat::SILENCE_MAX.as_millis())
}

/// Cancel-safe.
async fn next_records(supply: Option<&mut Supply>) -> String {
    let Some(supply) = supply else {
        return std::future::pending().await;
    };
    loop {
        match supply.lines() {
            lines if lines.is_empty() => tokio::time::sleep(SUPPLY_INTERVAL).await,
            lines => return lines,
        }
    }
}

/// Processes the driver's lines up to the last one.
async fn read(
    mut reader: DriverOutput,
    mut guest: GuestEnd,
    mut collector: LineCollector,
) -> Result<LineCollector, DriverError> {
    loop {
        let line = reader.next(&mut guest).await?;
        let is_last = line.last.is_some();
        collector.process_line(line)?;
        if is_last {
            return Ok(collector);
        }
        // Yield, so that a burst of lines does not starve the other tasks on this thread.
        tokio::task::yield_now().await;
    }
}
