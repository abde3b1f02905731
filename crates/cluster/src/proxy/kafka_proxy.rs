//! The protocol-aware proxy of one application or group: its handle and its thread.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, watch};
use tokio::task::LocalSet;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::connection::ThreadState;
use super::listeners::Listeners;
use super::peers::Peers;
use super::refusal_detector::RefusalDetector;
use super::{AppSubnet, Issuer, LinkProxy, NameServer, listen};
use crate::{Cluster, Node};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{AccessEvent, BrokerId, ClientPhase, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_kafka::net::security::{Security, ServerTls};
use chaos_kafka::proxy::{
    ConnectionSource, Fault, LoginPolicy, NamespaceSpec, ProxyEvent, ProxyHost, ProxyOwner,
    ProxyView, Rule, Rules,
};
use chaos_model::ClientLinks;

/// Larger than any application's instance count.
const COMMANDS_MAX: usize = 1_024;

/// Its connections confirm steps. They are not observed, and no rule applies to them.
pub(super) const PROBE_INSTANCE: Option<u32> = Some(u32::MAX);

/// Called on the proxy's thread, so it must not block.
pub trait Observer: Debug + Send + Sync {
    fn observe(&self, at: Moment, source: ConnectionSource, observation: ProxyEvent<'_>);

    /// A change or a lookup of a broker's name.
    fn observe_name(&self, _: Moment, _: BrokerId, _: AccessEvent) {}

    fn phase(&self, _: Moment, _: ConnectionSource) -> ClientPhase {
        ClientPhase::Steady
    }
}

/// A rule with [`Fault::Action`] has fired.
#[derive(Debug)]
pub struct Trigger {
    pub rule: usize,
    pub instance: u32,
    /// The request reaches the broker when this is dropped.
    pub request: DropGuard,
}

#[derive(Clone, Debug, Default)]
pub struct ProxyConfig {
    /// The group name that link faults refer to.
    pub group: String,
    pub bootstrap: Vec<(BrokerId, HostPort)>,
    /// Brokers that are not reached at the address that they advertise.
    pub direct: BTreeMap<BrokerId, HostPort>,
    /// For the connections to the brokers.
    pub security: Security,
    /// For its clients.
    pub tls: Option<ServerTls>,
    /// Its clients may also connect without `tls` and `login`.
    pub allows_plaintext: bool,
    /// `None`: its clients authenticate to the brokers, unless `security` does.
    pub login: Option<Arc<LoginPolicy>>,
    /// The source of `tls` and `login`, unless its clients use the cluster's credentials.
    pub issuer: Option<Arc<Issuer>>,
    /// The brokers are advertised by the names that it serves.
    pub names: Option<Arc<NameServer>>,
    pub links: Option<watch::Receiver<Arc<ClientLinks>>>,
    pub seed: u64,
    /// It listens on the gateway of this network, and serves only its containers. `None`: on
    /// loopback.
    pub subnet: Option<AppSubnet>,
    /// Other accounts of this machine cannot use it.
    pub is_private: bool,
    /// The port of the first bootstrap server, for a single instance.
    pub port: Option<u16>,
    /// `None`: its clients reach everything.
    pub namespace: Option<NamespaceSpec>,
    pub owner: Option<Arc<dyn ProxyOwner>>,
    /// Active from the first connection.
    pub rules: Vec<Rule>,
    pub triggers: Option<mpsc::UnboundedSender<Trigger>>,
    /// Requests get the hashes of their records, and their preconditions.
    pub follows_rules: bool,
}

impl ProxyConfig {
    pub fn host(&self) -> Ipv4Addr {
        self.subnet
            .map_or(Ipv4Addr::LOCALHOST, |subnet| subnet.gateway)
    }

    /// Where a broker's listeners are now.
    pub(super) fn address_of(&self, broker: BrokerId) -> Ipv4Addr {
        self.names
            .as_ref()
            .map_or(self.host(), |names| names.zone.borrow().address_of(broker))
    }

    fn advertised(&self) -> ProxyHost {
        if self.names.is_some() {
            ProxyHost::Names
        } else {
            ProxyHost::Address(self.host())
        }
    }

    pub fn of(cluster: &dyn Cluster, group: &str, seed: u64) -> Self {
        let listeners = || {
            cluster
                .nodes()
                .iter()
                .filter_map(|node| Some((node, node.client_listener.clone()?)))
        };
        Self {
            group: group.to_owned(),
            bootstrap: listeners()
                .filter(|(node, _)| !node.joins_later)
                .map(|(node, listener)| (node.id, listener))
                .collect(),
            // These advertise the cluster's proxy. This proxy bypasses it and applies its faults
            // itself.
            direct: listeners()
                .filter(|(node, _)| node.proxy_listener.is_some())
                .map(|(node, listener)| (node.id, listener))
                .collect_tree(),
            security: cluster.access().clients.split().0,
            links: cluster
                .link_proxy()
                .map(|proxy: &LinkProxy| proxy.links.subscribe()),
            seed,
            is_private: cluster.is_existing(),
            ..Self::default()
        }
    }
}

#[derive(Debug)]
struct Unobserved;

impl Observer for Unobserved {
    fn observe(&self, _: Moment, _: ConnectionSource, _: ProxyEvent<'_>) {}
}

impl LinkProxy {
    /// The address and security settings that reach a broker under a group's link faults. A broker
    /// that does not advertise the cluster's proxy gets a temporary `KafkaProxy` like the group's
    /// own, which ends when it is dropped.
    pub fn route_to(
        cluster: &dyn Cluster,
        node: &Node,
        group: Option<&str>,
        clock: &Clock,
    ) -> io::Result<(HostPort, Security, Option<KafkaProxy>)> {
        let security = cluster.access().clients;
        if let Some(listener) = cluster
            .link_proxy()
            .and_then(|proxy| proxy.listener(node.id))
        {
            return Ok((listener, security, None));
        }
        let mut config = ProxyConfig::of(cluster, group.unwrap_or_default(), 0);
        config.bootstrap.retain(|(id, _)| *id == node.id);
        let proxy = KafkaProxy::start(config, Arc::new(Unobserved), clock)?;
        let listener = proxy
            .bootstrap(None)?
            .pop()
            .ok_or_else(|| io::Error::other("it is not a broker"))?;
        Ok((listener, security.split().1, Some(proxy)))
    }
}

#[derive(Debug, Default)]
pub(super) struct ProxyFaults {
    rules: Mutex<Rules>,
    /// Faults injected since the last `protocol` step.
    pub(super) hits: AtomicU64,
    /// The number of listeners that refuse connections.
    pub(super) closed_listeners: AtomicU64,
    /// The lookups and logins that a temporary fault has affected.
    pub(super) access_hits: AtomicU64,
    pub(super) has_new_authority: AtomicBool,
    /// Each entry closes the connections to these brokers, or to all, that are older than it.
    pub(super) disconnects: watch::Sender<Vec<Option<Vec<BrokerId>>>>,
}

impl ProxyFaults {
    pub(super) fn count(&self, event: AccessEvent) {
        if matches!(
            event,
            AccessEvent::LookupFailed | AccessEvent::DeadAddressFirst | AccessEvent::LoginFailed
        ) {
            self.access_hits.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn rules(&self) -> MutexGuard<'_, Rules> {
        self.rules.lock()
    }
}

#[derive(Debug)]
pub(super) struct ProxyState {
    pub(super) config: ProxyConfig,
    pub(super) links: watch::Receiver<Arc<ClientLinks>>,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) faults: Arc<ProxyFaults>,
    pub(super) thread: Rc<ThreadState>,
    pub(super) view: RefCell<ProxyView>,
    pub(super) connections: Cell<u64>,
    pub(super) peers: Peers,
    pub(super) sentinels: RefCell<BTreeMap<HostPort, Rc<RefusalDetector>>>,
}

#[derive(Debug)]
enum Command {
    /// One socket for each bootstrap server.
    Open(Option<u32>, Vec<std::net::TcpListener>),
    NewAddresses,
}

/// Dropping it ends all its connections.
#[derive(Debug)]
pub struct KafkaProxy {
    pub(super) config: ProxyConfig,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) clock: Clock,
    bootstrap: Mutex<BTreeMap<Option<u32>, Vec<HostPort>>>,
    commands: mpsc::Sender<Command>,
    pub(super) faults: Arc<ProxyFaults>,
    refused: Arc<AtomicU64>,
    end: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl KafkaProxy {
    pub fn start(
        config: ProxyConfig,
        observer: Arc<dyn Observer>,
        clock: &Clock,
    ) -> io::Result<Self> {
        let (commands, received) = mpsc::channel(COMMANDS_MAX);
        let faults = Arc::new(ProxyFaults {
            rules: Mutex::new(Rules::new(&config.rules)),
            ..ProxyFaults::default()
        });
        let refused = Arc::<AtomicU64>::default();
        let end = CancellationToken::new();
        let mut proxy = Self {
            // The receiver of the triggers ends with the proxy's thread.
            config: ProxyConfig {
                triggers: None,
                ..config.clone()
            },
            observer: Arc::clone(&observer),
            clock: clock.clone(),
            bootstrap: Mutex::default(),
            commands,
            faults: Arc::clone(&faults),
            refused: Arc::clone(&refused),
            end: end.clone(),
            thread: None,
        };
        let clock = clock.clone();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let work = move || {
            // Connections end when the sender of their link faults does.
            let (_sender, no_faults) = watch::channel(Arc::default());
            let links = config.links.clone().unwrap_or(no_faults);
            let thread = Rc::new(ThreadState::new(
                clock,
                refused,
                watch::channel(BTreeSet::new()).1,
            ));
            let view = RefCell::new(ProxyView::new(
                config.advertised(),
                config.namespace.clone(),
                config.owner.clone(),
                config.follows_rules,
            ));
            let shared = ProxyState {
                config,
                links,
                observer,
                faults,
                thread,
                view,
                connections: Cell::default(),
                peers: Peers::default(),
                sentinels: RefCell::default(),
            };
            LocalSet::new().block_on(
                &runtime,
                end.run_until_cancelled(handle_commands(Rc::new(shared), received)),
            );
        };
        proxy.thread = Some(
            std::thread::Builder::new()
                .name("chaos-proxy".to_owned())
                .spawn(work)?,
        );
        Ok(proxy)
    }

    /// For a program that is not measured.
    pub fn unobserved(config: ProxyConfig, clock: &Clock) -> io::Result<Self> {
        Self::start(config, Arc::new(Unobserved), clock)
    }

    /// Whether `localhost` would lead to a proxy on this port, and to nothing else.
    pub fn check_port(port: u16) -> io::Result<()> {
        listen(Ipv4Addr::LOCALHOST, port)?;
        let in_use = std::net::TcpListener::bind((Ipv6Addr::LOCALHOST, port))
            .err()
            .filter(|error| error.kind() == io::ErrorKind::AddrInUse);
        in_use.map_or(Ok(()), Err)
    }

    /// The bootstrap servers of an instance. They listen from the first call on, and are never
    /// advertised.
    pub fn bootstrap(&self, instance: Option<u32>) -> io::Result<Vec<HostPort>> {
        let mut known = self.bootstrap.lock();
        if let Some(servers) = known.get(&instance) {
            return Ok(servers.clone());
        }
        let config = &self.config;
        let mut fixed_port = if instance == PROBE_INSTANCE {
            None
        } else {
            config.port
        };
        let mut sockets = Vec::new();
        let mut servers = Vec::new();
        for (broker, _) in &config.bootstrap {
            let (socket, host) = match fixed_port.take() {
                Some(port) => (
                    listen(config.host(), port)?,
                    ProxyHost::Address(config.host()),
                ),
                None => (listen(config.address_of(*broker), 0)?, config.advertised()),
            };
            servers.push(HostPort::new(
                &host.of(*broker),
                socket.local_addr()?.port(),
            ));
            sockets.push(socket);
        }
        self.send(Command::Open(instance, sockets))?;
        known.insert(instance, servers.clone());
        Ok(servers)
    }

    pub fn name_server(&self) -> Option<std::net::SocketAddr> {
        self.config.names.as_ref().map(|names| names.address)
    }

    /// Replaces the rule of the last `protocol` step. If there was one, returns how often it was
    /// applied.
    pub fn inject(&self, rule: Option<Rule>) -> io::Result<Option<u64>> {
        if rule.is_some_and(|rule| rule.fault == Fault::NewAddresses) {
            return self.send(Command::NewAddresses).map(|()| None);
        }
        let fired = self.faults.rules().replace_step_rule(rule);
        let hits = self.faults.hits.swap(0, Ordering::Relaxed);
        // A rule can fire on a response that it does not change, and the plan's rules have hits of
        // their own.
        Ok(fired.map(|fired| fired.min(hits)))
    }

    /// The rule of the last `protocol` step, and how often a fault was applied since.
    pub fn step_rule(&self) -> Option<(Rule, u64)> {
        let rule = self.faults.rules().step_rule()?;
        Some((rule, self.faults.hits.load(Ordering::Relaxed)))
    }

    /// Whether no protocol fault or link fault is active.
    pub fn is_undisturbed(&self) -> bool {
        self.faults.rules().step_rule().is_none()
            && self
                .config
                .links
                .as_ref()
                .is_none_or(|links| links.borrow().is_whole())
    }

    /// Whether a client can try to connect without the proxy seeing it.
    pub fn is_refusing(&self) -> bool {
        self.faults.closed_listeners.load(Ordering::Relaxed) > 0
    }

    /// Ends all its connections, and accepts no more.
    pub fn close(&self) {
        self.end.cancel();
    }

    /// See [`LinkProxy::refused`].
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    fn send(&self, command: Command) -> io::Result<()> {
        self.commands
            .try_send(command)
            .map_err(|_| io::Error::other("the proxy's thread does not respond"))
    }
}

impl Drop for KafkaProxy {
    fn drop(&mut self) {
        self.close();
        // The panic hook has reported any panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

async fn handle_commands(shared: Rc<ProxyState>, mut commands: mpsc::Receiver<Command>) {
    if let Some(names) = shared.config.names.clone() {
        tokio::task::spawn_local(names.serve(Rc::clone(&shared)));
    }
    let mut all = Vec::new();
    while let Some(command) = commands.recv().await {
        match command {
            Command::Open(instance, sockets) => {
                all.push(Listeners::open(Rc::clone(&shared), instance, sockets));
            }
            Command::NewAddresses => {
                for listeners in &all {
                    listeners.retire();
                }
            }
        }
    }
}
