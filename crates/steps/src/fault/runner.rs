//! Runs a plan's steps against a cluster in real time and reports their progress.
//!
//! [`Schedule`] makes the decisions; this module does the I/O. Each step runs in its own task, so
//! the next one can fire while it is still being confirmed. Dropping the future of
//! [`StepRunner::run`] cancels all tasks; the [`Guards`] keep the faults that are still active.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::event::{NumberedStep, Outcome, StepObserver};
use super::guard::Guards;
use super::inject::Injector;
use super::operation::{Call, TimedStep};
use super::poll::{PollResult, Poller};
use super::schedule::{Instruction, Schedule};
use super::target::{self, ResolvedNode};
use chaos_audit::Ledger;
use chaos_cluster::runtime::Deployment;
use chaos_cluster::{Cluster, Node, NodeState};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, StepNumber};
use chaos_kafka::admin::{Admin, AdminError, ErrorCode};
use chaos_member::control::Control;

pub(crate) const ADMIN_CLIENT_ID: &str = "chaos-admin";
pub(crate) const PROBE_CLIENT_ID: &str = "chaos-observer";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// On a slow network, the probe timeout is the time needed to open this many connections.
const CONNECTIONS_PER_PROBE: u32 = 3;
/// How long an admin change is retried until a broker accepts it.
const CHANGE_RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for observing a step's effect.
const OBSERVE_TIMEOUT: Duration = Duration::from_secs(60);
const CONFIRM_INTERVAL: Duration = Duration::from_millis(20);
/// How often a node that is still starting is reported.
const STARTING_INTERVAL: Duration = Duration::from_secs(30);
const REPORTS_MAX: usize = 64;
/// A separate random stream for targets, so that they are independent of other uses of the plan's
/// seed.
const RANDOM_STREAM: u64 = 0x7461_7267;

/// Runs steps on a cluster.
#[derive(Debug)]
pub struct StepRunner {
    seed: u64,
    context: StepContext,
}

#[derive(Clone, Debug)]
struct StepContext {
    injector: Injector,
    poller: Poller,
    observer: Arc<dyn StepObserver>,
    observe_within: Duration,
    /// It has a receiver for each node that is starting.
    starts: watch::Sender<()>,
}

enum StepReport {
    Acknowledged(StepNumber, Moment),
    Finished(Box<NumberedStep>, Outcome),
}

#[derive(Debug, Default)]
pub struct StepResults {
    /// Lists the failed parts of a group, not the group itself.
    pub failed: Vec<(NumberedStep, Outcome)>,
    pub(crate) dropped: usize,
    pub(crate) last_acknowledged: Option<Moment>,
}

impl StepRunner {
    /// `seed` is the plan's.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn new(
        cluster: Arc<dyn Cluster>,
        clock: Clock,
        seed: u64,
        guards: Arc<Guards>,
        observer: Arc<dyn StepObserver>,
    ) -> Self {
        Self::build(cluster, None, clock, seed, guards, observer)
    }

    pub fn on(
        deployment: &Arc<dyn Deployment>,
        clock: Clock,
        seed: u64,
        guards: Arc<Guards>,
        observer: Arc<dyn StepObserver>,
    ) -> Self {
        Self::build(
            Arc::clone(deployment) as _,
            Some(Arc::clone(deployment)),
            clock,
            seed,
            guards,
            observer,
        )
    }

    fn build(
        cluster: Arc<dyn Cluster>,
        deployment: Option<Arc<dyn Deployment>>,
        clock: Clock,
        seed: u64,
        guards: Arc<Guards>,
        observer: Arc<dyn StepObserver>,
    ) -> Self {
        let probe_timeout = deployment
            .iter()
            .map(|deployment| CONNECTIONS_PER_PROBE * deployment.connect_time())
            .fold(PROBE_TIMEOUT, Duration::max);
        // In ZooKeeper mode only the controller accepts changes, and an added broker can become the
        // controller.
        let are_forwarded = cluster.zookeeper().is_empty();
        let listeners: Vec<HostPort> = cluster
            .nodes()
            .iter()
            .filter(|node| !(node.joins_later && are_forwarded))
            .filter_map(|node| node.client_listener.clone())
            .collect();
        let security = cluster.access().clients;
        let admin = Admin::new(
            listeners.clone(),
            security.named(ADMIN_CLIENT_ID),
            clock.clone(),
        )
        .with_retry_timeout(CHANGE_RETRY_TIMEOUT);
        let [probe, controller_probe] = [security, cluster.access().controllers].map(|security| {
            let probe = Admin::new(
                listeners.clone(),
                security.named(PROBE_CLIENT_ID),
                clock.clone(),
            );
            Arc::new(
                probe
                    .with_call_timeout(probe_timeout)
                    .with_retry_timeout(Duration::ZERO),
            )
        });
        let poller = Poller {
            cluster: Arc::clone(&cluster),
            probe,
            controller_probe,
            clock: clock.clone(),
        };
        let admin = Arc::new(admin);
        let ledger = Arc::new(Ledger::new(0));
        let injector = Injector {
            cluster,
            deployment,
            admin,
            guards,
            clock,
            members: Control::default(),
            ledger,
            deleted_ids: Arc::default(),
            hung_apps: Arc::default(),
        };
        Self {
            seed,
            context: StepContext {
                injector,
                poller,
                observer,
                observe_within: OBSERVE_TIMEOUT,
                starts: watch::Sender::new(()),
            },
        }
    }

    /// Sets the timeout for observing a step's effect (default 60 s).
    #[cfg(test)]
    pub(crate) fn with_observe_within(mut self, within: Duration) -> Self {
        self.context.observe_within = within;
        self
    }

    /// Connects the steps to the run's producers.
    pub fn with_ledger(mut self, ledger: Arc<Ledger>) -> Self {
        self.context.injector.ledger = ledger;
        self
    }

    pub fn with_members(mut self, members: Control) -> Self {
        self.context.injector.members = members;
        self
    }

    /// Runs steps, whose times count from `zero`, until all are finished. After the first failure,
    /// no more start.
    pub async fn run(&self, steps: &[TimedStep], zero: Moment) -> StepResults {
        let brokers = self
            .context
            .injector
            .cluster
            .nodes()
            .iter()
            .filter(|node| node.is_broker);
        let (joiners, brokers): (Vec<&Node>, Vec<&Node>) =
            brokers.partition(|node| node.joins_later);
        let ids = |nodes: Vec<&Node>| nodes.into_iter().map(|node| node.id).collect();
        let mut event_loop = EventLoop::new(
            self.context.clone(),
            Schedule::new(steps, ids(brokers), ids(joiners), zero),
            self.seed,
        );
        while event_loop.advance().await {}
        event_loop.summary.dropped = event_loop.schedule.dropped();
        event_loop.summary
    }
}

struct EventLoop {
    context: StepContext,
    schedule: Schedule,
    rng: ChaCha12Rng,
    tasks: JoinSet<()>,
    reports: mpsc::Receiver<StepReport>,
    reporter: mpsc::Sender<StepReport>,
    summary: StepResults,
}

impl EventLoop {
    fn new(context: StepContext, schedule: Schedule, seed: u64) -> Self {
        let mut rng = ChaCha12Rng::seed_from_u64(seed);
        rng.set_stream(RANDOM_STREAM);
        let (reporter, reports) = mpsc::channel(REPORTS_MAX);
        Self {
            context,
            schedule,
            rng,
            tasks: JoinSet::new(),
            reports,
            reporter,
            summary: StepResults::default(),
        }
    }

    /// Executes the schedule's next instruction. Returns false when all steps are done.
    async fn advance(&mut self) -> bool {
        let Injector { clock, members, .. } = &self.context.injector;
        match self
            .schedule
            .next(clock.now(), &|usage| members.is_used(usage))
        {
            Instruction::Fire(step, call, nodes) => {
                self.tasks.spawn(self.context.clone().perform(
                    step,
                    call,
                    nodes,
                    self.reporter.clone(),
                ));
            }
            Instruction::Resolve { target, is_fault } => {
                let mut snapshot = self.context.poller.snapshot(&target, is_fault).await;
                if let chaos_model::Target::LeaderIn(_) = target {
                    snapshot.coordinators = self.context.poller.group_coordinators(members).await;
                }
                let target = self.context.poller.find_coordinator(target, members).await;
                self.schedule.resolved(
                    target.and_then(|target| target::nodes_of(&target, &snapshot, &mut self.rng)),
                );
            }
            Instruction::Begin { step, nodes } => self.context.requested(&step, nodes),
            Instruction::Unresolved { step, error } => {
                let outcome = Outcome::Failed(error.to_string());
                self.context.requested(&step, vec![]);
                self.context.finished(step.number, outcome.clone());
                self.summary.failed.push((step, outcome));
            }
            Instruction::GroupAcknowledged(step) => {
                self.context.observer.acknowledged(step, clock.now());
            }
            Instruction::GroupFinished(step, outcome) => self.context.finished(step, outcome),
            Instruction::Until(moment) => {
                let due = clock.instant_of(moment);
                // A timeout means that the step is due.
                let _ = tokio::time::timeout_at(due, self.receive_report()).await;
            }
            Instruction::Idle => self.receive_report().await,
            Instruction::Done => return false,
        }
        true
    }

    /// Waits for the next report from a step's task. Cancel-safe.
    async fn receive_report(&mut self) {
        tokio::select! {
            Some(report) = self.reports.recv() => self.on_report(report),
            Some(ended) = self.tasks.join_next() => {
                if let Err(error) = ended && error.is_panic() {
                    std::panic::resume_unwind(error.into_panic());
                }
            }
            else => std::future::pending().await,
        }
    }

    fn on_report(&mut self, report: StepReport) {
        match report {
            StepReport::Acknowledged(step, at) => {
                self.summary.last_acknowledged = self.summary.last_acknowledged.max(Some(at));
                self.schedule.acknowledged(step, at);
            }
            StepReport::Finished(step, outcome) => {
                let has_succeeded = outcome.is_done()
                    || (step.operation.may_change_nothing && matches!(outcome, Outcome::NoOp(_)));
                self.schedule.finished(step.number, has_succeeded);
                if !has_succeeded {
                    self.summary.failed.push((*step, outcome));
                }
            }
        }
    }
}

impl StepContext {
    async fn perform(
        self,
        step: NumberedStep,
        call: Call,
        nodes: Vec<ResolvedNode>,
        reports: mpsc::Sender<StepReport>,
    ) {
        let Self {
            injector,
            poller,
            observer,
            observe_within: confirm_within,
            starts,
        } = self.clone();
        let attempt = Attempt {
            injector,
            poller,
            confirm_within,
            observer,
            step,
            nodes,
            reports,
            requested: Arc::default(),
            starts,
        };
        let confirmed = (call.perform)(attempt.clone()).await;
        // A step that failed its precondition has not been reported yet.
        attempt.request();
        let step = attempt.step.number;
        let outcome = confirmed
            .map(|(at, detail)| self.observer.observed(step, at, detail))
            .err()
            .unwrap_or(Outcome::Done);
        self.finished(step, outcome.clone());
        // The receiver lives as long as this task does.
        let _ = attempt
            .reports
            .send(StepReport::Finished(Box::new(attempt.step), outcome))
            .await;
    }

    fn requested(&self, step: &NumberedStep, nodes: Vec<ResolvedNode>) {
        self.observer
            .requested(step, nodes, self.injector.clock.now());
    }

    fn finished(&self, step: StepNumber, outcome: Outcome) {
        self.observer
            .finished(step, self.injector.clock.now(), outcome);
    }
}

/// The time and details of a step's confirmation, or the outcome if it did not succeed.
pub(crate) type Confirmed = Result<(Moment, String), Outcome>;

/// One execution of a step: its access to the cluster, and the reporting of its progress.
#[derive(Clone)]
pub(crate) struct Attempt {
    pub(crate) injector: Injector,
    pub(crate) poller: Poller,
    pub(crate) confirm_within: Duration,
    observer: Arc<dyn StepObserver>,
    step: NumberedStep,
    nodes: Vec<ResolvedNode>,
    reports: mpsc::Sender<StepReport>,
    requested: Arc<OnceLock<()>>,
    starts: watch::Sender<()>,
}

impl Attempt {
    pub(crate) fn cluster(&self) -> &dyn Cluster {
        &*self.injector.cluster
    }

    pub(crate) fn report_removed_data(&self, node: BrokerId, is_whole_disk: bool) {
        self.observer
            .removed_data(node, is_whole_disk, self.injector.clock.now());
    }

    /// Reports the step as requested, once.
    pub(crate) fn request(&self) {
        self.requested.get_or_init(|| {
            self.observer
                .requested(&self.step, self.nodes.clone(), self.injector.clock.now());
        });
    }

    /// Reports the step as acknowledged, which lets the next one fire.
    pub(crate) async fn acknowledge(&self, at: Moment) {
        self.observer.acknowledged(self.step.number, at);
        let _ = self
            .reports
            .send(StepReport::Acknowledged(self.step.number, at))
            .await;
    }

    /// Makes the step's change, between its request and its acknowledgement.
    pub(crate) async fn inject<T>(
        &self,
        change: impl Future<Output = Result<T, Outcome>>,
    ) -> Result<T, Outcome> {
        self.request();
        let done = change.await?;
        self.acknowledge(self.injector.clock.now()).await;
        Ok(done)
    }

    /// Injects an admin request; `no_op` is Kafka's error code for "nothing to change".
    pub(crate) async fn change<T>(
        &self,
        request: impl Future<Output = Result<T, AdminError>>,
        no_op: ErrorCode,
    ) -> Result<T, Outcome> {
        let outcome = |error: AdminError| {
            if error.code() == Some(no_op) {
                Outcome::NoOp(error.to_string())
            } else {
                error.into()
            }
        };
        self.inject(async { request.await.map_err(outcome) }).await
    }

    /// Starts a node by `start`, and waits for as long as its process runs and `serves` is not met,
    /// up to the cluster's limit. The time to confirm the step begins only then.
    pub(crate) async fn boot<L: Future<Output = PollResult<String>>>(
        &self,
        node: BrokerId,
        start: impl Future<Output = Result<(), Outcome>>,
        serves: impl Fn() -> L,
    ) -> Result<(), Outcome> {
        // The next step can fire as soon as `start` is acknowledged.
        let _starting = self.starts.subscribe();
        start.await?;
        let Some(limit) = self.cluster().boot_time_max() else {
            return Ok(());
        };
        let has_started = async |state| match state {
            NodeState::Running => serves().await,
            // The confirmation reports what has become of it.
            _ => PollResult::Met(String::new()),
        };
        let started = self.poller.until(CONFIRM_INTERVAL, limit, || {
            PollResult::after(self.cluster().state(node), &has_started)
        });
        tokio::select! {
            started = started => started.map(drop).map_err(Outcome::NotObserved),
            never = self.report_starting(node) => match never {},
        }
    }

    async fn report_starting(&self, node: BrokerId) -> Infallible {
        let clock = &self.injector.clock;
        let began = clock.now();
        loop {
            tokio::time::sleep(STARTING_INTERVAL).await;
            let now = clock.now();
            self.observer.still_starting(node, now.since(began), now);
        }
    }

    /// Waits until no step is in [`Self::boot`].
    pub(crate) async fn await_starting_nodes(&self) {
        self.starts.closed().await;
    }

    /// Polls until the change is visible from outside.
    pub(crate) async fn confirm<L: Future<Output = PollResult<String>>>(
        &self,
        check: impl FnMut() -> L,
    ) -> Confirmed {
        self.poller
            .until(CONFIRM_INTERVAL, self.confirm_within, check)
            .await
            .map_err(Outcome::NotObserved)
    }
}
