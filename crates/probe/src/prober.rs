//! The thread that polls all metadata layers during a run.
//!
//! It is a dedicated thread, so that polling delays no record and its CPU cost can be measured.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::state::ProbeState;
use super::{CLIENT_ID, broker, cost, quorum, zookeeper};
use chaos_common::clock::{Clock, micros, millis};
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Security, Traffic, TrafficCounts};
use chaos_kafka::raft::{Tail, TailConfig};
use chaos_recording::channel::EventSink;
use chaos_recording::event::Event;
use chaos_recording::layer_events::ProbeSecond;
use chaos_recording::second::each_second;

/// The timeout for shutdown. Nothing on the thread blocks for long.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A node to probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbedNode {
    /// The node's ID.
    pub id: BrokerId,
    /// Its client listener. `None` if it is not a broker.
    pub client_listener: Option<HostPort>,
    /// Its controller listener. `None` if it is not a controller, or is unreachable from here.
    pub controller_listener: Option<HostPort>,
}

/// The targets of the probes. Without a reachable controller, the metadata log and the nodes' fetch
/// progress are not reported.
#[derive(Clone, Debug)]
pub struct ProbeConfig {
    /// The nodes to probe.
    pub nodes: Vec<ProbedNode>,
    /// The topics to watch, which need not exist.
    pub topics: Vec<TopicName>,
    /// The security settings of the brokers' listeners.
    pub clients: Security,
    /// The security settings of the controllers' listeners.
    pub controllers: Security,
    /// Receives the probes' events.
    pub events: EventSink,
    /// If there are servers, the controller's layers are read from them, and controller listeners
    /// are ignored.
    pub zookeeper: Vec<HostPort>,
    /// Topics in the metadata log whose names begin with this are probed too.
    pub adopted_prefix: Option<String>,
}

/// A handle to the running probes, which stop when it is dropped.
#[derive(Debug)]
pub struct Prober {
    shared: Arc<ProbeState>,
    traffic: Traffic,
    stop: DropGuard,
    ended: oneshot::Receiver<()>,
}

/// Notifies the probes of steps, from any thread. Has no effect once they have stopped.
#[derive(Clone, Debug)]
pub struct StepNudge(Arc<ProbeState>);

impl StepNudge {
    /// Signals that a step has started, so the layers may change.
    pub fn step_fired(&self) {
        self.0.state().cadence.step_fired(self.0.clock.now());
        self.0.changed.notify_waiters();
    }

    /// Signals that a step has completed. Overdue requests are retried, because the step may have
    /// healed a link and TCP is slow to notice.
    pub fn step_done(&self) {
        self.0.step_completed.notify_waiters();
    }
}

impl Prober {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the thread or its runtime cannot be created.
    pub fn start(config: ProbeConfig, clock: &Clock) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (prober, work) = Self::split(config, clock);
        thread::Builder::new()
            .name("chaos-probes".to_owned())
            .spawn(move || runtime.block_on(work))?;
        Ok(prober)
    }

    /// The handle, and the future that runs the probes.
    pub(super) fn split(
        config: ProbeConfig,
        clock: &Clock,
    ) -> (Self, impl Future<Output = ()> + use<>) {
        let mut shared =
            ProbeState::new(config.topics.clone(), clock.clone(), config.events.clone());
        shared.adopted_prefix.clone_from(&config.adopted_prefix);
        let shared = Arc::new(shared);
        let stop = CancellationToken::new();
        let (tx, ended) = oneshot::channel();
        let traffic = Traffic::default();
        let probes = run(Arc::clone(&shared), config, traffic.clone(), stop.clone());
        let work = async move {
            probes.await;
            // The receiver may have been dropped.
            let _ = tx.send(());
        };
        (
            Self {
                shared,
                traffic,
                stop: stop.drop_guard(),
                ended,
            },
            work,
        )
    }

    /// A handle through which steps notify the probes.
    pub fn nudge(&self) -> StepNudge {
        StepNudge(Arc::clone(&self.shared))
    }

    /// The probes' request counters, to be shared with other users of their client ID.
    pub fn traffic(&self) -> Traffic {
        self.traffic.clone()
    }

    /// Stops the thread after it has reported the last, partial second. No events follow.
    pub async fn finish(self) {
        drop(self.stop);
        let _ = timeout(SHUTDOWN_TIMEOUT, self.ended).await;
    }
}

async fn run(
    shared: Arc<ProbeState>,
    config: ProbeConfig,
    traffic: Traffic,
    until: CancellationToken,
) {
    let zookeeper = config.zookeeper.clone();
    let broker_identity = config.clients.named(CLIENT_ID);
    let controller_identity = config.controllers.named(CLIENT_ID);
    let mut tasks = JoinSet::new();
    for node in &config.nodes {
        if let Some(listener) = &node.client_listener {
            tasks.spawn(broker::watch(
                Arc::clone(&shared),
                node.id,
                listener.clone(),
                broker_identity.clone(),
                traffic.clone(),
            ));
        }
    }
    let uses_kraft = zookeeper.is_empty();
    if !uses_kraft {
        tasks.spawn(zookeeper::watch(Arc::clone(&shared), zookeeper));
    }
    let reachable = |node: &ProbedNode| {
        Some((
            node.id,
            node.controller_listener.clone().filter(|_| uses_kraft)?,
        ))
    };
    let controllers: BTreeMap<BrokerId, HostPort> =
        config.nodes.iter().filter_map(reachable).collect_tree();
    let clock = &shared.clock;
    let tail = (!controllers.is_empty()).then(|| {
        let controllers = controllers.values().cloned().collect();
        let config = TailConfig {
            controllers,
            client: controller_identity.clone(),
            reports_history: false,
        };
        Tail::start(
            config,
            clock.clone(),
            traffic.clone(),
            Arc::<ProbeState>::clone(&shared),
        )
    });
    tasks.spawn(quorum::watch(
        Arc::clone(&shared),
        controllers,
        controller_identity,
        traffic.clone(),
    ));
    let mut cpu_before = cost::thread_cpu();
    let mut last_second = 0;
    let mut report_cost = |second, at| {
        let cpu = cost::thread_cpu();
        let cpu_us = cpu
            .zip(std::mem::replace(&mut cpu_before, cpu))
            .map(|(now, before)| micros(now.saturating_sub(before)));
        let (fast, unsettled) = shared.take_fast_time(at);
        let TrafficCounts {
            requests,
            request_bytes,
            response_bytes,
        } = traffic.take();
        let cost = ProbeSecond {
            second,
            requests,
            request_bytes,
            response_bytes,
            cpu_us,
            fast_ms: millis(fast),
            unsettled,
        };
        shared.events.emit(at, Event::ProbeSecond(Box::new(cost)));
    };
    // The last second is reported after the tasks have ended, so that it includes all their
    // requests.
    let report = |second, at, is_last| {
        if is_last {
            last_second = second;
        } else {
            report_cost(second, at);
        }
    };
    each_second(clock, clock.now(), shared.events.origin(), &until, report).await;
    if let Some(tail) = tail {
        tail.stop().await;
    }
    tasks.shutdown().await;
    report_cost(last_second, clock.now());
}
