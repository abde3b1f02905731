//! Measures clients from the wire: puts them behind a protocol-aware proxy, and passes its
//! observations to `app-tracker`.
//!
//! Applications are measured only like this. Producer and consumer groups opt in with
//! `observe = "wire"`.

mod access;
mod handle;
mod history;
mod printed;
mod rules;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

pub(super) use self::handle::observed;
use self::history::HistoryWriter;
pub(super) use self::printed::Printed;
pub(super) use self::rules::proxy_rules;
use super::EngineError;
use super::workload::SetupContext;
use chaos_app_tracker::history::path_of;
use chaos_app_tracker::{Input, Role, Settings, Tracker};
use chaos_cluster::Access;
use chaos_cluster::proxy::{KafkaProxy, Observer, ProxyConfig};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{AccessEvent, BrokerId, ClientPhase, HostPort};
use chaos_kafka::proxy::{ConnectionSource, NamespaceSpec, ProxyEvent, Rule};
use chaos_member::control::Control;
use chaos_model::EngineKind;
use chaos_plan::Scenario;

/// The proxy of one application or group, and what it has seen.
#[derive(Clone, Debug)]
pub(super) struct Wire {
    name: String,
    proxy: Arc<KafkaProxy>,
    tracker: Arc<Mutex<Tracker>>,
    history: Arc<Mutex<Option<HistoryWriter>>>,
    pub(super) printed: Arc<Mutex<Printed>>,
    clock: Clock,
}

/// Passes the proxy's observations to the tracker.
#[derive(Debug)]
struct TrackerObserver(Arc<Mutex<Tracker>>);

impl Observer for TrackerObserver {
    fn observe(&self, at: Moment, source: ConnectionSource, observation: ProxyEvent<'_>) {
        let input = Input::of(source, observation);
        self.0.lock().apply(at, input);
    }

    fn observe_name(&self, at: Moment, broker: BrokerId, event: AccessEvent) {
        self.0.lock().apply(at, Input::Name(broker, event));
    }

    fn phase(&self, at: Moment, source: ConnectionSource) -> ClientPhase {
        self.0.lock().phase(at, source.instance.unwrap_or(0))
    }
}

impl Wire {
    /// The proxy of an observed group, and the settings with which its clients connect.
    pub(super) fn of_group(
        plan: &Scenario,
        (name, engine): (&str, EngineKind),
        role: Role,
        SetupContext {
            cluster,
            clock,
            allows_writes,
            ..
        }: SetupContext<'_>,
    ) -> Result<(Self, Access), EngineError> {
        let start = || {
            let mut config = ProxyConfig::of(cluster, name, plan.seed);
            // Any process of the user can use the proxy, and with it the run's credentials.
            config.namespace = plan.existing.as_ref().map(|existing| NamespaceSpec {
                prefix: existing.prefix.clone(),
                existing_topics: plan.existing_topics.clone(),
                allows_writes,
                is_known_to_clients: true,
            });
            let access =
                access::set_up(&mut config, &cluster.access(), plan.access_of(name), engine)?;
            Ok((
                Self::with(config, role, Settings::default(), None, clock)?,
                access,
            ))
        };
        start().map_err(|error| no_proxy(name, &error))
    }

    pub(super) fn name_server(&self) -> Option<SocketAddr> {
        self.proxy.name_server()
    }

    /// Its history is written to the run's directory.
    pub(super) fn of_app(
        config: ProxyConfig,
        settings: Settings,
        folder: &Path,
        clock: &Clock,
    ) -> Result<Self, EngineError> {
        let name = config.group.clone();
        Self::with(
            config,
            Role::App,
            settings,
            Some(&path_of(folder, &name)),
            clock,
        )
        .map_err(|error| no_proxy(&name, &error))
    }

    fn with(
        config: ProxyConfig,
        role: Role,
        settings: Settings,
        history: Option<&Path>,
        clock: &Clock,
    ) -> io::Result<Self> {
        let name = config.group.clone();
        let now = clock.now();
        let config = ProxyConfig {
            seed: config.seed ^ u64::from(chaos_load::seed::group_hash(&name)),
            ..config
        };
        let mut settings = Settings {
            name: name.clone(),
            unix_us: clock.unix_us_of(now),
            ..settings
        };
        if let Some(namespace) = config
            .namespace
            .as_ref()
            .filter(|namespace| !namespace.is_known_to_clients)
        {
            settings.namespace = Some(namespace.prefix.clone());
            settings.existing_topics = namespace.existing_topics.clone();
        }
        let tracker = Arc::new(Mutex::new(Tracker::new(
            settings,
            role,
            now,
            history.is_some(),
        )));
        let history = history
            .map(|path| HistoryWriter::start(path, Arc::clone(&tracker)))
            .transpose()?;
        let observer = Arc::new(TrackerObserver(Arc::clone(&tracker)));
        let proxy = Arc::new(KafkaProxy::start(config, observer, clock)?);
        Ok(Self {
            name,
            proxy,
            tracker,
            history: Arc::new(Mutex::new(history)),
            printed: Arc::default(),
            clock: clock.clone(),
        })
    }

    pub(super) fn apply(&self, input: Input) {
        self.tracker().apply(self.clock.now(), input);
    }

    /// The bootstrap servers of one instance, or of all clients of a group.
    pub(super) fn bootstrap(&self, instance: Option<u32>) -> Result<Vec<HostPort>, EngineError> {
        self.proxy
            .bootstrap(instance)
            .map_err(|error| no_proxy(&self.name, &error))
    }

    pub(super) fn tracker(&self) -> MutexGuard<'_, Tracker> {
        self.tracker.lock()
    }

    /// See [`KafkaProxy::step_rule`].
    pub(super) fn step_rule(&self) -> Option<(Rule, u64)> {
        self.proxy.step_rule()
    }

    /// Whether no fault keeps the proxy from seeing a connection close.
    pub(super) fn is_undisturbed(&self) -> bool {
        self.proxy.is_undisturbed()
    }

    pub(super) fn register(&self, control: &mut Control) {
        control
            .proxies
            .insert(self.name.clone(), Arc::clone(&self.proxy));
    }
}

fn no_proxy(name: &str, error: &io::Error) -> EngineError {
    EngineError::App {
        app: name.to_owned(),
        reason: format!("cannot start its proxy: {error}"),
        is_plan_fault: false,
    }
}
