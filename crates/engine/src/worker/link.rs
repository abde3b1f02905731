//! The coordinator's end of one worker's stream.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncBufRead, AsyncWrite, BufReader};
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval};

use super::Platform;
use super::members::Pipes;
use super::offset::{ClockOffset, ClockSample};
use super::protocol::{self, Command, Connection, WorkerReport};
use crate::share::{ClientKind, Share};
use chaos_audit::Ledger;
use chaos_audit::service::GroupService;
use chaos_common::clock::{Clock, Moment};
use chaos_recording::channel::EventSink;
use chaos_recording::event::Event;
use chaos_recording::workers::{WorkerEnvelope, WorkerEvent};

/// The ping interval before the load starts. Afterwards, only every tenth ping is sent.
const PING_INTERVAL: Duration = Duration::from_millis(100);

const SAMPLES_MIN: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkerStage {
    Starting,
    Ready,
    Drained,
    Done,
    Lost(String),
}

#[derive(Debug)]
pub(super) struct WorkerLink {
    pub(super) worker: u32,
    pub(super) share: Share,
    pub(super) stage: watch::Sender<WorkerStage>,
    pub(super) pipes: Pipes,
    name: OnceLock<String>,
    clock: Clock,
    commands: mpsc::UnboundedSender<Command>,
    unsent: Mutex<Option<mpsc::UnboundedReceiver<Command>>>,
    offset: Mutex<ClockOffset>,
    /// Set when the load starts.
    results: OnceLock<(EventSink, Arc<Ledger>)>,
}

impl WorkerLink {
    /// Commands wait until the worker is connected.
    pub(super) fn new(worker: u32, share: Share, clock: Clock) -> Self {
        let (commands, unsent) = mpsc::unbounded_channel();
        let (pipes, name, offset, results) = Default::default();
        let stage = watch::Sender::new(WorkerStage::Starting);
        Self {
            worker,
            share,
            stage,
            pipes,
            name,
            clock,
            commands,
            unsent: Mutex::new(Some(unsent)),
            offset,
            results,
        }
    }

    /// `worker 2 (pod NAME)`.
    pub(super) fn title(&self) -> String {
        format!(
            "worker {}{}",
            self.worker,
            self.name
                .get()
                .map_or_else(String::new, |name| format!(" ({name})"))
        )
    }

    /// The command is dropped if the worker is lost.
    pub(super) fn send(&self, command: Command) {
        let _ = self.commands.send(command);
    }

    pub(super) fn offset(&self) -> MutexGuard<'_, ClockOffset> {
        self.offset.lock()
    }

    /// Waits for a stage or a later one, and returns the reason if the worker is lost.
    pub(super) async fn reached(&self, wanted: WorkerStage) -> Option<String> {
        let _ = self
            .stage
            .subscribe()
            .wait_for(|stage| *stage >= wanted)
            .await;
        self.loss()
    }

    pub(super) fn loss(&self) -> Option<String> {
        if let WorkerStage::Lost(reason) = &*self.stage.borrow() {
            Some(reason.clone())
        } else {
            None
        }
    }

    /// Connects the worker to the run's results.
    pub(super) fn begin(&self, events: &EventSink, ledger: &Arc<Ledger>) {
        self.results
            .get_or_init(|| (events.of_worker(self.worker), Arc::clone(ledger)));
        for (group, _) in self.share.groups(ClientKind::Producers) {
            ledger
                .service
                .report_of(self.worker, group, GroupService::default());
        }
        let [producers, requesters, members] = self.share.counts();
        let name = self.name.get().cloned().unwrap_or_default();
        let system_clock_offset_us = self.offset().fix().system_offset_us;
        self.emit(WorkerEvent::Started {
            name,
            producers,
            requesters,
            members,
            system_clock_offset_us,
        });
    }

    pub(super) fn emit(&self, event: WorkerEvent) {
        if let Some((events, _)) = self.results.get() {
            let clock_error_us = self.offset().error_us();
            events.emit(
                self.clock.now(),
                Event::Worker(Box::new(WorkerEnvelope {
                    event,
                    clock_error_us,
                })),
            );
        }
    }

    /// Serves the stream until it fails, then reports the worker as lost. The stream is closed
    /// first, which stops a worker that is still running.
    pub(super) async fn serve(
        self: Arc<Self>,
        Connection { name, stream }: Connection,
        platform: Arc<dyn Platform>,
    ) {
        self.name.get_or_init(|| name);
        let Some(commands) = self.unsent.lock().take() else {
            return;
        };
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = BufReader::new(reader);
        let writing = async {
            // The reader notices the failure too, after the messages that have already arrived.
            let _ = self.write(&mut writer, commands).await;
            std::future::pending().await
        };
        let Err(error) = tokio::select! {
            failed = self.read(&mut reader) => failed, failed = writing => failed
        };
        drop((reader, writer));
        let explained = platform.explain(self.worker).await;
        let reason = explained.map_or_else(
            || error.to_string(),
            |explained| format!("{error}; {explained}"),
        );
        self.pipes.close(&format!("{} was lost", self.title()));
        if let Some((_, ledger)) = self.results.get() {
            ledger.service.remove_worker(self.worker);
        }
        self.emit(WorkerEvent::Lost {
            reason: reason.clone(),
        });
        self.stage.send_replace(WorkerStage::Lost(reason));
    }

    async fn write(
        &self,
        writer: &mut (dyn AsyncWrite + Send + Unpin),
        mut commands: mpsc::UnboundedReceiver<Command>,
    ) -> io::Result<()> {
        let mut ticks = interval(PING_INTERVAL);
        let mut count = 0_u64;
        let mut buffer = Vec::new();
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let command = tokio::select! {
                Some(command) = commands.recv() => command,
                _ = ticks.tick() => {
                    count += 1;
                    if self.offset().is_fixed() && !count.is_multiple_of(10) {
                        continue;
                    }
                    Command::Ping(self.clock.now().0)
                }
            };
            protocol::encode(&command, &mut buffer)?;
            protocol::send(writer, &mut buffer).await?;
        }
    }

    async fn read(&self, reader: &mut (dyn AsyncBufRead + Send + Unpin)) -> io::Result<Infallible> {
        let mut line = Vec::new();
        let mut is_prepared = false;
        loop {
            let results = || {
                self.results
                    .get()
                    .ok_or_else(|| io::Error::other("it sent results before the load began"))
            };
            match protocol::receive(reader, &mut line, protocol::SILENCE_MAX).await? {
                WorkerReport::Pong {
                    ping,
                    clock,
                    unix_us,
                } => {
                    let now = self.clock.now();
                    self.offset().add(ClockSample::new(
                        Moment(ping),
                        (clock, unix_us),
                        (now, self.clock.unix_us_of(now)),
                    ));
                    if is_prepared && self.offset().samples() >= SAMPLES_MIN {
                        self.advance(WorkerStage::Ready);
                    }
                }
                WorkerReport::Ready => is_prepared = true,
                WorkerReport::Failed(reason) => return Err(io::Error::other(reason)),
                WorkerReport::Event(event) => results()?.0.forward(event).await,
                WorkerReport::Service {
                    group,
                    at,
                    is_idle,
                    stalled_pairs,
                    overdue,
                    sent_after,
                } => {
                    let [at, sent_after] =
                        [at, sent_after].map(|time| time.map(|time| self.offset().local(time)));
                    results()?.1.service.report_of(
                        self.worker,
                        &group,
                        GroupService {
                            at,
                            is_idle,
                            stalled_pairs,
                            overdue,
                            sent_after,
                        },
                    );
                }
                WorkerReport::Drained => self.advance(WorkerStage::Drained),
                WorkerReport::Producer(producer) => {
                    let mut entry = producer.into_entry()?;
                    let ledger = &results()?.1;
                    if !ledger.admit(entry.pairs.iter().map(|pair| pair.outcomes.len()).sum()) {
                        entry.pairs.clear();
                    }
                    ledger.enter(entry);
                }
                WorkerReport::Done {
                    refused,
                    transactions,
                } => {
                    results()?.1.refuse(refused);
                    results()?.1.claims().transactions.merge(transactions);
                    self.advance(WorkerStage::Done);
                }
                WorkerReport::Member(id, report) => self.pipes.deliver(id, report),
            }
        }
    }

    fn advance(&self, next: WorkerStage) {
        if *self.stage.borrow() < next {
            self.stage.send_replace(next);
        }
    }
}
