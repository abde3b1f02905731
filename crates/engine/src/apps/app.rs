//! A running application: supervises each instance from launch to exit, and applies the actions of
//! steps.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join_all};
use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::output::{LINE_BYTES_MAX, OutputLog};
use super::{failed, verifiable};
use crate::EngineError;
use crate::effects::Flows;
use crate::launcher::{LaunchEnv, Process, ProcessHandle};
use crate::program_proxy::DeniedWrite;
use crate::sent_outputs::SentOutputs;
use crate::traffic::Wire;
use chaos_app_tracker::Input;
use chaos_audit::committed::CommittedReader;
use chaos_audit::flow::AppProgress;
use chaos_common::clock::{Clock, Moment};
use chaos_common::digits::counted;
use chaos_common::ordering::CollectTree;
use chaos_kafka::proxy::{Fault, Membership, Rule};
use chaos_member::control::{Act, ActError, Confirmation, Members};
use chaos_model::{AppSpec, Feature};
use chaos_recording::apps::{Exit, ProcessState};
use chaos_recording::effects::LossEvent;

const ACTS_MAX: usize = 16;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A daemon that the program has used can keep the output open.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the exit of a process waits for all of its output to be saved. A step or a restart can
/// be waiting too.
const SAVE_TIMEOUT: Duration = Duration::from_millis(100);

/// The proxy sees the connections of a process close within this time of its end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// From the exit of a supervised process to the start of the next.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Receives the evidence that an action took effect, or why it did not.
type Reply = oneshot::Sender<Result<String, String>>;

#[derive(Debug)]
pub(super) struct App {
    pub(super) spec: AppSpec,
    pub(super) wire: Wire,
    env: LaunchEnv,
    output: PathBuf,
    clock: Clock,
    runtime: Handle,
    supervisors: Mutex<BTreeMap<u32, mpsc::Sender<(Act, Reply)>>>,
    /// By instance.
    pids: Mutex<BTreeMap<u32, i32>>,
    size: AtomicU32,
    launches: AtomicU32,
    is_ending: AtomicBool,
    /// Of the logs of all its processes that have ended.
    lines_left_out: AtomicU64,
    /// A line of a verifiable client was too long to be counted.
    has_cut_event: AtomicBool,
    /// Gets the group member that a restarted process has left behind.
    pub(super) abandoned_members: OnceLock<mpsc::UnboundedSender<Membership>>,
    denied_write: Arc<DeniedWrite>,
    outputs: Arc<SentOutputs>,
    /// Known once the load has started.
    pub(super) flow_search: OnceLock<FlowSearch>,
}

/// What an application needs to find its flows during the run.
#[derive(Debug)]
pub(super) struct FlowSearch {
    pub(super) flows: Arc<Flows>,
    pub(super) reader: CommittedReader,
    pub(super) steady: Moment,
    /// A flow belongs to those of them that write its output.
    pub(super) apps: Vec<(String, Wire)>,
}

impl App {
    pub(super) fn new(
        spec: AppSpec,
        wire: Wire,
        env: LaunchEnv,
        output: &Path,
        (denied_write, outputs): (Arc<DeniedWrite>, Arc<SentOutputs>),
        clock: &Clock,
        runtime: &Handle,
    ) -> Self {
        Self {
            size: spec.count.into(),
            spec,
            wire,
            env,
            output: output.to_owned(),
            clock: clock.clone(),
            runtime: runtime.clone(),
            supervisors: Mutex::default(),
            pids: Mutex::default(),
            launches: AtomicU32::new(0),
            is_ending: AtomicBool::new(false),
            lines_left_out: AtomicU64::new(0),
            has_cut_event: AtomicBool::new(false),
            abandoned_members: OnceLock::new(),
            denied_write,
            outputs,
            flow_search: OnceLock::new(),
        }
    }

    /// Returns when each instance has connected or exited. One that does neither is left to the
    /// verdict.
    pub(super) async fn start_all(self: &Arc<Self>) {
        for instance in 0..self.spec.count {
            drop(Arc::clone(self).act(instance, Act::Start));
        }
        let is_starting = |instance| !self.wire.tracker().has_connected(instance);
        let started = async {
            while self.live_instances().into_iter().any(is_starting) {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(self.spec.start_within, started).await;
    }

    /// Without its name server it cannot resolve any broker, which would look like a hang.
    pub(super) async fn watch_resolver(self: Arc<Self>) {
        if let Some(resolver) = &self.env.resolver {
            resolver.until_lost().await;
            self.wire.apply(Input::ResolverLost);
        }
    }

    /// Paused instances are killed.
    pub(super) async fn stop_all(self: &Arc<Self>, grace: Duration) {
        self.is_ending.store(true, Ordering::Relaxed);
        let stop = |instance| {
            Arc::clone(self)
                .act(instance, Act::Stop(grace))
                .or_else(|_| Arc::clone(self).act(instance, Act::Kill))
                .ok()
        };
        join_all(self.live_instances().into_iter().filter_map(stop)).await;
    }

    /// Resolves if it tries to reach what the user has not allowed.
    pub(super) async fn refusal(&self) -> EngineError {
        let topic = self.denied_write.wait().await;
        let what = format!("its write to the existing topic `{topic}` was denied");
        let hint = "to allow that, add --allow-writes; to give the run a topic of that name, move \
                    it from `existing-topics` to a [[topic]]";
        failed(&self.spec, format!("{what}\n  {hint}"), true)
    }

    pub(super) fn is_running(&self) -> bool {
        !self.live_instances().is_empty()
    }

    /// Its times count from `steady`.
    pub(super) fn progress(&self, steady: Moment) -> AppProgress {
        let run_ms = |at: Moment| at.micros_from(steady) / 1_000;
        let send_events = self
            .outputs
            .last_events()
            .into_iter()
            .map(|(id, (event, at))| {
                (
                    id,
                    LossEvent {
                        event,
                        at_ms: run_ms(at),
                    },
                )
            })
            .collect();
        let tracker = self.wire.tracker();
        let mut commits_at_exits = BTreeMap::new();
        for (partition, commits) in tracker.commits_at_exits() {
            let commits = commits.into_iter().map(|(offset, at)| (offset, run_ms(at)));
            commits_at_exits.insert(partition, commits.collect_tree());
        }
        AppProgress {
            positions: tracker.positions(),
            outputs: tracker.outputs(),
            read_back: tracker.read_back(),
            commits_at_exits,
            send_events,
            ..AppProgress::default()
        }
    }

    pub(super) fn size(&self) -> u32 {
        self.size.load(Ordering::Relaxed)
    }

    pub(super) fn pids(&self) -> BTreeMap<u32, i32> {
        self.pids.lock().clone()
    }

    /// Warnings about the output that was not saved or not counted.
    pub(super) fn output_warnings(&self) -> Vec<String> {
        let name = &self.spec.name;
        let mut warnings = Vec::new();
        let left_out = self.lines_left_out.load(Ordering::Relaxed);
        if left_out > 0 {
            let lines = counted(left_out as usize, "line");
            warnings.push(format!(
                "`{name}` printed faster than its log could be saved, so {lines} of it were left \
                 out"
            ));
        }
        if self.has_cut_event.load(Ordering::Relaxed) {
            let limit_mib = LINE_BYTES_MAX >> 20;
            warnings.push(format!(
                "`{name}` printed a verifiable-client line of more than {limit_mib} MiB, which \
                 was not counted"
            ));
        }
        warnings
    }

    fn live_instances(&self) -> Vec<u32> {
        let instances: Vec<u32> = self.supervisors.lock().keys().copied().collect();
        instances
            .into_iter()
            .filter(|instance| self.wire.tracker().state(*instance) != ProcessState::Exited)
            .collect()
    }

    /// `delay` applies to a start. The instance counts as running meanwhile, so that its work stays
    /// pending.
    fn act_after(
        self: Arc<Self>,
        instance: u32,
        act: Act,
        delay: Duration,
    ) -> Result<Confirmation, ActError> {
        use ProcessState::*;
        let (reply, replied) = oneshot::channel();
        let mut supervisors = self.supervisors.lock();
        let mut tracker = self.wire.tracker();
        let next = match (act, tracker.state(instance)) {
            (Act::Start, Exited) | (Act::Unpause, Paused) => Running,
            (Act::Kill, Running | Paused | Stopping) | (Act::Stop(_), Running) => Stopping,
            (Act::Pause, Running) => Paused,
            (_, Exited) => {
                return Err(ActError::NoOp(format!(
                    "`{}/{instance}` is not running",
                    self.spec.name
                )));
            }
            (_, state) => {
                return Err(ActError::NoOp(format!(
                    "`{}/{instance}` is {}",
                    self.spec.name,
                    format!("{state:?}").to_lowercase()
                )));
            }
        };
        if act == Act::Start {
            let (tx, acts) = mpsc::channel(ACTS_MAX);
            supervisors.insert(instance, tx);
            self.runtime
                .spawn(Arc::clone(&self).supervise(instance, delay, reply, acts));
        } else {
            let busy = |_| {
                ActError::Failed(
                    "the process is exiting or has not reacted to earlier steps".to_owned(),
                )
            };
            supervisors[&instance]
                .try_send((act, reply))
                .map_err(busy)?;
        }
        tracker.apply(self.clock.now(), Input::Process(instance, next));
        Ok(Box::pin(async {
            replied
                .await
                .unwrap_or_else(|_| Err("the process exited first".to_owned()))
                .map_err(ActError::Failed)
        }))
    }

    async fn supervise(
        self: Arc<Self>,
        instance: u32,
        delay: Duration,
        started: Reply,
        acts: mpsc::Receiver<(Act, Reply)>,
    ) {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let path = self
            .output
            .join(format!("{}-{instance}.log", self.spec.name));
        let log = OutputLog::new(
            path,
            self.env.masker(&self.spec.program),
            Some(Arc::clone(&self.wire.printed)),
        );
        let mut on_exit = Vec::new();
        let launch = self.launches.fetch_add(1, Ordering::Relaxed);
        let launched = match self.wire.bootstrap(Some(instance)) {
            Ok(bootstrap) => Process::of_app(&self.spec, &self.env, (instance, launch), &bootstrap)
                .await
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        // A step that was cancelled no longer listens.
        let _ = started.send(
            launched
                .as_ref()
                .map(|_| "the process has started".to_owned())
                .map_err(Clone::clone),
        );
        let may_restart = self.spec.is_supervised && launched.is_ok();
        let code = match launched {
            Ok(process) => {
                self.monitor(instance, process, acts, &log, &mut on_exit)
                    .await
            }
            Err(reason) => {
                log.note(
                    self.clock.now(),
                    &format!("chaos: cannot start the application: {reason}"),
                );
                None
            }
        };
        let output = log.finish(self.clock.now(), SAVE_TIMEOUT).await;
        self.lines_left_out
            .fetch_add(output.lines_left_out, Ordering::Relaxed);
        let is_planned = self.wire.tracker().state(instance) == ProcessState::Stopping;
        let is_finished =
            (self.spec.is_job && code == Some(0)) || self.is_ending.load(Ordering::Relaxed);
        let is_restarted = may_restart && !is_planned && !is_finished;
        // An application may stop after a send that can never succeed, as Kafka Streams does.
        let is_planned = is_planned || (!is_restarted && self.wire.tracker().may_stop(instance));
        let logged_error = output
            .recent
            .hidden_error(self.clock.now())
            .filter(|_| !is_planned);
        self.wire.apply(Input::Exited(Exit {
            instance,
            code,
            is_planned,
            is_restarted,
            last_output: output.last_lines(),
            logged_error,
        }));
        if is_restarted {
            return self.restart(instance);
        }
        let ending = code.map_or_else(
            || "the process has ended".to_owned(),
            |code| format!("exited with code {code}"),
        );
        let confirmed = if is_planned {
            self.await_disconnect(instance, ending).await
        } else {
            Ok(ending)
        };
        for reply in on_exit {
            let _ = reply.send(confirmed.clone());
        }
    }

    fn restart(self: Arc<Self>, instance: u32) {
        if let Some((members, member)) = self
            .abandoned_members
            .get()
            .zip(self.wire.tracker().member(instance))
        {
            // The receiver ends with the load.
            let _ = members.send(member);
        }
        // It fails only if a step has just started the instance.
        let _ = self.act_after(instance, Act::Start, RESTART_DELAY);
    }

    /// A command can be a wrapper, such as `docker compose up`, whose end leaves the application
    /// running.
    async fn await_disconnect(&self, instance: u32, ending: String) -> Result<String, String> {
        let deadline = self.clock.now() + CLOSE_TIMEOUT;
        loop {
            let open = self
                .wire
                .tracker()
                .open_connections(self.clock.now(), instance);
            if open == 0 {
                return Ok(ending);
            }
            if !self.wire.is_undisturbed() {
                return Ok(format!(
                    "{ending}; a fault hides whether its connections have closed"
                ));
            }
            if self.clock.now() >= deadline {
                return Err(format!(
                    "the process has ended, but {open} of its connections are still open; make \
                     the command the application itself, or use `image` or `compose`"
                ));
            }
            sleep(POLL_INTERVAL / 5).await;
        }
    }

    /// Returns the exit code.
    async fn monitor(
        &self,
        instance: u32,
        Process {
            output: mut chunks,
            handle,
        }: Process,
        acts: mpsc::Receiver<(Act, Reply)>,
        log: &OutputLog,
        on_exit: &mut Vec<Reply>,
    ) -> Option<i64> {
        // The output is read while an action waits for the container engine, too.
        let mut reading = pin!(async {
            while let Some(chunk) = chunks.next().await {
                let now = self.clock.now();
                log.write(now, &chunk, |lines| {
                    if !verifiable::read(lines, &self.env.namespace, (now, instance), &self.wire) {
                        self.has_cut_event.store(true, Ordering::Relaxed);
                    }
                });
                // More output can always be ready, and the steps of all applications share this
                // thread.
                tokio::task::yield_now().await;
            }
        });
        let mut exit = pin!(self.control(instance, handle, acts, log, on_exit));
        tokio::select! {
            () = &mut reading => exit.await,
            code = &mut exit => {
                let _ = timeout(LAST_OUTPUT_TIMEOUT, reading).await;
                code
            }
        }
    }

    /// Applies actions until its processes have ended, and returns the exit code.
    async fn control(
        &self,
        instance: u32,
        mut handle: ProcessHandle,
        mut acts: mpsc::Receiver<(Act, Reply)>,
        log: &OutputLog,
        on_exit: &mut Vec<Reply>,
    ) -> Option<i64> {
        let pid = handle.pid().await;
        self.pids.lock().extend(pid.map(|pid| (instance, pid)));
        let mut kill_at = None;
        let mut grace_period = Duration::ZERO;
        let code = loop {
            tokio::select! {
                code = handle.exit_code() => break code,
                Some((act, reply)) = acts.recv() => {
                    if matches!(act, Act::Kill | Act::Stop(_)) {
                        let recent = log.recent();
                        let (error, error_at) = recent.logged_error().unzip();
                        self.wire.apply(
                            Input::Output { instance, lines: recent.last_lines(), error, error_at }
                        );
                    }
                    let applied = handle.apply(act).await;
                    if let Act::Stop(grace) = act {
                        kill_at = Some(self.clock.now() + grace);
                        grace_period = grace;
                    }
                    if matches!(
                        act, Act::Kill | Act::Stop(_)
                    ) { on_exit.push(reply) } else { _ = reply.send(applied) }
                }
                () = self.clock.sleep_until(kill_at) => {
                    kill_at = None;
                    self.wire.apply(Input::GraceExpired(instance, grace_period));
                    // It fails only if the process has just exited.
                    let _ = handle.apply(Act::Kill).await;
                }
            }
        };
        self.pids.lock().remove(&instance);
        code
    }
}

impl Members for App {
    fn id(&self) -> Option<String> {
        self.wire
            .tracker()
            .polled_groups()
            .into_iter()
            .next()
            .map(|group| group.id)
    }

    fn transactional_id(&self, instance: u32) -> Option<String> {
        self.wire.tracker().transactional_id(instance)
    }

    fn uses(&self, feature: Feature) -> bool {
        self.wire.tracker().has_used(feature)
    }

    fn has_committed(&self) -> Result<(), String> {
        let is_running = self.is_running();
        match self.wire.tracker().uncommitted_partition() {
            Some(partition) if is_running => {
                Err(format!("has committed no offset for {partition}"))
            }
            _ => Ok(()),
        }
    }

    fn has_met_fault(&self, since: Moment) -> Result<(), String> {
        if !self.is_running() {
            return Ok(());
        }
        // The proxy takes the tracker's lock while it holds that of its rules.
        let step_rule = self.wire.step_rule();
        let tracker = self.wire.tracker();
        let can_hit = |rule: &Rule| match rule.only_api() {
            _ if rule.fault == Fault::Reject && !self.outputs.has_flow_topics() => false,
            Some(api) if api == ApiKey::Produce as i16 && tracker.has_used(Feature::OnlyReads) => {
                false
            }
            api => api.is_none_or(|api| tracker.has_sent(api)),
        };
        match step_rule {
            Some((rule, 0)) if can_hit(&rule) => {
                Err("has sent no request that the fault applies to".to_owned())
            }
            Some((_, 1..)) => Ok(()),
            _ if tracker.has_worked_since(since) => Ok(()),
            _ => Err("has had no work".to_owned()),
        }
    }

    fn find_flow_topics(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let Some(FlowSearch {
                flows,
                reader,
                steady,
                apps,
            }) = self.flow_search.get()
            else {
                return;
            };
            let name = &self.spec.name;
            let mut readings = BTreeMap::new();
            for (app, wire) in apps {
                let tracker = wire.tracker();
                let progress = AppProgress {
                    positions: tracker.positions(),
                    outputs: tracker.outputs(),
                    read_back: tracker.read_back(),
                    ..AppProgress::default()
                };
                readings.insert(app.clone(), progress);
            }
            flows
                .infer(
                    name,
                    &readings,
                    reader,
                    self.clock.unix_us_of(*steady) / 1_000,
                )
                .await;
            self.outputs
                .set_flow_topics(flows.outputs_of(name, &readings));
        })
    }

    fn act(self: Arc<Self>, instance: u32, act: Act) -> Result<Confirmation, ActError> {
        self.act_after(instance, act, Duration::ZERO)
    }

    fn resize(&self, size: u32) -> (u32, Vec<u32>) {
        self.wire.apply(Input::Resized(size));
        (
            self.size.swap(size, Ordering::Relaxed),
            self.live_instances(),
        )
    }

    /// Only its processes count. An application that has never connected is left to the verdict.
    fn stable_since(&self, _: Moment) -> Result<(), String> {
        let live_instances = self.live_instances();
        let tracker = self.wire.tracker();
        let starting = live_instances
            .into_iter()
            .find(|instance| tracker.has_ever_connected() && !tracker.has_connected(*instance));
        starting.map_or(Ok(()), |instance| {
            Err(format!("instance {instance} has not connected"))
        })
    }
}
