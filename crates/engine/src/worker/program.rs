//! `chaos worker`: runs a share of a plan's clients for one coordinator, and exits when that is
//! gone.
//!
//! The stream and the events are handled on the main thread, so they do not delay the runtime
//! threads that send records.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use tokio::io::{AsyncBufRead, AsyncWrite, BufReader};
use tokio::net::{TcpListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::manifests::{CREDENTIALS_FILE, IN_POD, PORT};
use super::members;
use super::protocol::{
    self, Assignment, Command, GREETING, LoadCommand, ProducerReport, Stream, WorkerReport,
};
use crate::EngineContext;
use crate::generator::Generator;
use chaos_audit::Ledger;
use chaos_audit::ledger::RECORDS_MAX;
use chaos_audit::service::GroupService;
use chaos_cluster::{Access, Node, load_bootstrap, load_listeners};
use chaos_common::clock::{Clock, Moment};
use chaos_kafka::admin::Admin;
use chaos_kafka::net::security::ClientFiles;
use chaos_member::heartbeat;
use chaos_member::launch::signal_named;
use chaos_recording::channel::{self, EventSource};
use chaos_recording::event::{Event, TimedEvent};

/// The coordinator connects as soon as a pod runs.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

const EVENTS_MAX: usize = 1 << 20;
const REPORTS_MAX: usize = 1_024;

const BROKER_TIMEOUT: Duration = Duration::from_secs(8);

/// `placement` is the argument from the coordinator: the worker's number, or `IN_POD`.
pub async fn run(placement: &str) -> io::Result<()> {
    // Exit on any panic. Otherwise the producers of a panicked task would stop unnoticed.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        hook(panic);
        std::process::exit(101);
    }));
    // The first process of a container has no default action for signals.
    let mut terminate = signal(SignalKind::terminate())?;
    let work = async {
        if placement != IN_POD {
            let stream =
                std::os::unix::net::UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
            stream.local_addr().map_err(|_| {
                io::Error::other("this command is started by `chaos run --workers`")
            })?;
            stream.set_nonblocking(true)?;
            return serve(Box::new(UnixStream::from_std(stream)?), None, Clock::real()).await;
        }
        let unreadable = |_| io::Error::other(format!("{CREDENTIALS_FILE} cannot be read"));
        let credentials =
            serde_json::from_slice(&std::fs::read(CREDENTIALS_FILE).unwrap_or_default())
                .map_err(unreadable)?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).await?;
        let (stream, _) = timeout(CONNECT_TIMEOUT, listener.accept())
            .await
            .map_err(|_| io::Error::other("no coordinator connected"))??;
        drop(listener);
        stream.set_nodelay(true)?;
        serve(Box::new(stream), Some(credentials), Clock::real()).await
    };
    tokio::select! {
        outcome = work => outcome,
        _ = terminate.recv() => Err(io::Error::other("terminated by SIGTERM")),
    }
}

struct Worker {
    clock: Clock,
    credentials: Option<ClientFiles>,
    access: OnceLock<Access>,
    /// Has priority over `results`, so that a backlog of events delays neither pings nor members.
    urgent: mpsc::Sender<WorkerReport>,
    results: mpsc::Sender<WorkerReport>,
}

/// Returns when the stream ends. That is an error unless the worker has sent its last report.
pub(super) async fn serve(
    stream: Box<dyn Stream>,
    credentials: Option<ClientFiles>,
    clock: Clock,
) -> io::Result<()> {
    let (reader, mut writer) = tokio::io::split(stream);
    let (urgent, urgent_reports) = mpsc::channel(REPORTS_MAX);
    let (results, result_reports) = mpsc::channel(REPORTS_MAX);
    let worker = Worker {
        clock,
        credentials,
        access: OnceLock::new(),
        urgent,
        results,
    };
    let (commands, load_commands) = mpsc::unbounded_channel();
    let mut reader = BufReader::new(reader);
    let is_over = OnceLock::new();
    let load = async {
        let last = worker
            .load(load_commands)
            .await
            .unwrap_or_else(WorkerReport::Failed);
        is_over.get_or_init(|| ());
        let _ = worker.results.send(last).await;
        // The coordinator closes the stream once it has everything. Members may run until then.
        std::future::pending().await
    };
    let Err(error) = tokio::select! {
        failed = worker.read(&mut reader, commands) => failed,
        failed = write(&mut writer, urgent_reports, result_reports) => failed,
        failed = load => failed,
    };
    is_over
        .get()
        .copied()
        .ok_or_else(|| io::Error::other(format!("the coordinator is gone: {error}")))
}

async fn write(
    writer: &mut (dyn AsyncWrite + Send + Unpin),
    mut urgent: mpsc::Receiver<WorkerReport>,
    mut results: mpsc::Receiver<WorkerReport>,
) -> io::Result<Infallible> {
    let mut buffer = format!("{GREETING}\n").into_bytes();
    loop {
        protocol::send(writer, &mut buffer).await?;
        let mut next = tokio::select! {
            biased; report = urgent.recv() => report, report = results.recv() => report
        };
        while let Some(report) = next.take() {
            protocol::encode(&report, &mut buffer)?;
            if buffer.len() < protocol::BUFFER_BYTES {
                next = urgent.try_recv().or_else(|_| results.try_recv()).ok();
            }
        }
    }
}

impl Worker {
    async fn read(
        &self,
        reader: &mut (dyn AsyncBufRead + Send + Unpin),
        load: mpsc::UnboundedSender<LoadCommand>,
    ) -> io::Result<Infallible> {
        let mut line = Vec::new();
        let mut proxies = JoinSet::new();
        let mut signals = BTreeMap::new();
        let mut silence_max = protocol::SILENCE_MAX;
        loop {
            match protocol::receive(reader, &mut line, silence_max).await? {
                Command::Ping(ping) => {
                    let now = self.clock.now();
                    // Waiting for room would hide the silence of a coordinator that has stopped
                    // reading.
                    let _ = self.urgent.try_send(WorkerReport::Pong {
                        ping,
                        clock: now.0,
                        unix_us: self.clock.unix_us_of(now),
                    });
                }
                Command::Load(command) => {
                    if matches!(command, LoadCommand::Start { .. }) {
                        silence_max = heartbeat::SILENCE_MAX;
                    }
                    let _ = load.send(command);
                }
                Command::Launch {
                    id,
                    member,
                    mut settings,
                } => {
                    for (name, value) in self
                        .access
                        .get()
                        .map(Access::librdkafka_properties)
                        .unwrap_or_default()
                    {
                        settings
                            .consumer
                            .insert(name.to_owned(), value.expose().to_owned());
                        settings
                            .producer
                            .insert(name.to_owned(), value.expose().to_owned());
                    }
                    let (sender, receiver) = mpsc::unbounded_channel();
                    signals.insert(id, sender);
                    proxies.spawn(members::link_proxy(
                        id,
                        member,
                        settings,
                        receiver,
                        self.urgent.clone(),
                    ));
                }
                // A member that has exited needs no signal.
                Command::Signal { id, signal } => {
                    _ = signals
                        .get(&id)
                        .map(|member| member.send(signal_named(&signal)));
                }
            }
        }
    }

    /// Executes the load commands and returns the last report.
    async fn load(
        &self,
        mut commands: mpsc::UnboundedReceiver<LoadCommand>,
    ) -> Result<WorkerReport, String> {
        let unexpected = || "a command arrived out of order".to_owned();
        let Some(LoadCommand::Prepare(assignment)) = commands.recv().await else {
            return Err(unexpected());
        };
        let Assignment {
            worker,
            plan,
            seed,
            share,
            contents,
            brokers,
            credentials,
        } = *assignment;
        let plan = chaos_plan::read("the plan", &plan)
            .map_err(|_| "it rejects the plan; it must be the same build as the coordinator")?
            .plan;
        let loaded_plan = plan.clone();
        let contents = tokio::task::spawn_blocking(move || contents.load(&loaded_plan))
            .await
            .map_err(|error| error.to_string())??;
        let credentials = credentials
            .or_else(|| self.credentials.clone())
            .ok_or("it has no credentials")?;
        let security = credentials
            .security()
            .map_err(|error| format!("its client configuration is invalid: {error}"))?;
        let access = self.access.get_or_init(|| Access::of(&security));
        let nodes: Vec<Node> = brokers
            .into_iter()
            .map(|(id, listener, joins_later)| Node {
                joins_later,
                ..Node::broker(id, listener)
            })
            .collect();
        let clients = crate::remote::Clients::of(&plan, &share, &nodes, access)
            .map_err(|error| error.to_string())?;
        let admin = Admin::new(
            Vec::new(),
            security.named("chaos-worker"),
            self.clock.clone(),
        );
        let brokers = load_listeners(&nodes);
        let admin = admin.with_call_timeout(BROKER_TIMEOUT);
        let reach = brokers.iter().map(async |(id, listener)| {
            let unreachable =
                |error| format!("it cannot reach broker {id} at its advertised listener: {error}");
            let Some(existing) = &plan.existing else {
                return admin
                    .api_versions(listener)
                    .await
                    .map(drop)
                    .map_err(unreachable);
            };
            // In a pod, the same name can lead to another cluster.
            let view = admin
                .metadata_of(listener, Some(&[]))
                .await
                .map_err(unreachable)?;
            let is_same = view.cluster_id.as_ref() == Some(&existing.cluster_id);
            if is_same {
                Ok(())
            } else {
                Err(format!(
                    "from there, the advertised listener of broker {id} leads to another cluster"
                ))
            }
        });
        try_join_all(reach).await?;
        drop(admin);
        let _ = self.urgent.send(WorkerReport::Ready).await;

        let Some(LoadCommand::Start { load_start, steady }) = commands.recv().await else {
            return Err(unexpected());
        };
        let (events, source) = channel::channel(Moment(steady), worker, EVENTS_MAX);
        let ledger = Arc::new(Ledger::new(if plan.audit.is_on { RECORDS_MAX } else { 0 }));
        let context = EngineContext {
            clock: self.clock.clone(),
            bootstrap: load_bootstrap(&nodes),
            security,
            load_start: Moment(load_start),
            steady: Moment(steady),
            seed,
            events: events.clone(),
            ledger: Arc::clone(&ledger),
            worker,
            generator: Arc::new(Generator::new()),
            share,
            contents,
            is_load_test: plan.is_load_test(),
        };
        let watch = context.generator.watch(self.clock.clone(), events);
        let handles = clients
            .start(&brokers, &context)
            .await
            .map_err(|error| error.to_string())?;
        let closed = CancellationToken::new();
        let drive = async {
            let drain = loop {
                match commands.recv().await {
                    // Records sent while the command was in flight must count as due.
                    Some(LoadCommand::StopSending(end)) => {
                        for handle in &handles {
                            handle.stop_sending(Moment(end).max(self.clock.now()));
                        }
                    }
                    Some(LoadCommand::Finish(drain)) => break drain,
                    _ => return Err(unexpected()),
                }
            };
            join_all(handles.into_iter().map(|handle| handle.finish(drain))).await;
            watch.finish().await;
            let _ = self.urgent.send(WorkerReport::Drained).await;
            closed.cancel();
            Ok(())
        };
        tokio::try_join!(drive, self.forward(source, &ledger, &closed))?;
        for entry in ledger.take_producers() {
            let _ = self
                .results
                .send(WorkerReport::Producer(ProducerReport::of(entry)))
                .await;
        }
        let transactions = std::mem::take(&mut ledger.claims().transactions);
        Ok(WorkerReport::Done {
            refused: ledger.refused(),
            transactions,
        })
    }

    /// Returns after the last event of the closed clients.
    async fn forward(
        &self,
        mut events: EventSource,
        ledger: &Ledger,
        closed: &CancellationToken,
    ) -> Result<(), String> {
        while let Some(event) = closed
            .run_until_cancelled(events.next())
            .await
            .unwrap_or_else(|| events.try_next())
        {
            if let TimedEvent {
                event: Event::Second(second),
                ..
            } = &event
            {
                let GroupService {
                    at,
                    is_idle,
                    stalled_pairs,
                    overdue,
                    sent_after,
                } = ledger.service.of(&second.group);
                let (group, at, sent_after) = (
                    second.group.clone(),
                    at.map(|at| at.0),
                    sent_after.map(|at| at.0),
                );
                let _ = self
                    .urgent
                    .send(WorkerReport::Service {
                        group,
                        at,
                        is_idle,
                        stalled_pairs,
                        overdue,
                        sent_after,
                    })
                    .await;
            }
            self.results
                .send(WorkerReport::Event(event))
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}
