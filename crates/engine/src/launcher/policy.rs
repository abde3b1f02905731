//! What a plan and its cluster imply for each program: which addresses are brokers, and what is
//! refused before anything starts.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;

use crate::EngineError;
use crate::workload::SetupContext;
use chaos_cluster::compose::Project;
use chaos_cluster::confinement::addresses::{BrokerFinder, Invocation};
use chaos_cluster::confinement::delegation;
use chaos_cluster::confinement::rules::{Destination, FIRST_REGISTERED_PORT, Rules, USUAL_PORTS};
use chaos_common::ids::HostPort;
use chaos_model::{AllowedAddress, AppSpec, Program};
use chaos_plan::Scenario;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The brokers that a program must not use. `cluster` has the addresses of an existing one.
fn finder(plan: &Scenario, cluster: &[HostPort]) -> BrokerFinder {
    let mut allowed = Vec::new();
    for app in plan.apps.iter().filter(|app| app.compose.is_none()) {
        allowed.extend(app.listen.map(|port| HostPort::new("localhost", port)));
    }
    BrokerFinder {
        cluster: cluster.to_vec(),
        allowed,
        own_hosts: Vec::new(),
    }
}

/// The same for one program. `app` is the application that it is, or whose service it is.
fn finder_for(common: &BrokerFinder, program: &Program, app: Option<&AppSpec>) -> BrokerFinder {
    let mut finder = common.clone();
    for address in &program.allowed_addresses {
        if let AllowedAddress::Tcp(address) = address {
            finder.allowed.push(address.clone());
        }
    }
    if let Some(app) = app
        && let Some(compose) = &app.compose
    {
        let proxy = app
            .listen
            .map(|port| HostPort::new(&compose.kafka_host, port));
        finder.allowed.extend(proxy);
        finder.own_hosts.clone_from(&compose.with);
    }
    finder
}

fn invocation_of(program: &Program) -> Invocation {
    Invocation {
        command: program.command.clone(),
        variables: Vec::from_iter(program.env.clone()),
    }
}

/// Rejects a program that the plan itself sends to a broker, or whose work no rule would reach.
/// `cluster` has the addresses of an existing one. Pure.
pub fn check(plan: &Scenario, cluster: &[HostPort]) -> Result<(), EngineError> {
    let common = finder(plan, cluster);
    let apps = plan
        .apps
        .iter()
        .map(|app| (app.name.as_str(), &app.program, Some(app)));
    let others = plan
        .effects
        .programs()
        .map(|(name, program)| (name, program, None));
    for (name, program, app) in apps.chain(others) {
        let refused = |reason| EngineError::App {
            app: name.to_owned(),
            reason,
            is_plan_fault: true,
        };
        let finder = finder_for(&common, program, app);
        let is_container = app.is_some_and(AppSpec::is_container);
        // A command is blocked if it does connect to any other broker. A container cannot be.
        let broker = finder
            .brokers_in(&invocation_of(program))
            .into_iter()
            .find(|broker| is_container || finder.is_of_cluster(broker));
        if let Some(broker) = broker {
            return Err(refused(format!(
                "it is given the broker's own address {broker}, so it would use your real topics \
                 and groups\n  write {{bootstrap}} in its place, or add `allow-connect = \
                 [\"{broker}\"]` if it must reach that broker"
            )));
        }
        // Only its first connection shows whether it uses an address that the user has allowed.
        if cluster.is_empty() || is_container || !program.allowed_addresses.is_empty() {
            continue;
        }
        let has_project = plan.apps.iter().any(|app| app.compose.is_some())
            && !program.env.contains_key("COMPOSE_PROJECT_NAME");
        let is_own_project = |named: Option<&str>| has_project && named.is_none();
        if let Some(delegation) = delegation::find_delegation(&program.command, &is_own_project) {
            return Err(refused(format!("it {}", delegation.describe())));
        }
    }
    Ok(())
}

/// What the rules of all programs of a run have in common.
#[derive(Debug, Default)]
pub(super) struct Policy {
    finder: BrokerFinder,
    is_existing: bool,
    projects: Vec<String>,
    /// A sink is started every second, and a lookup can be slow.
    resolved: Mutex<BTreeMap<HostPort, Vec<SocketAddr>>>,
}

impl Policy {
    pub(super) fn of(plan: &Scenario, context: SetupContext<'_>) -> Self {
        // The brokers of a cluster that chaos has started hold nothing of the user's.
        let mut cluster = Vec::new();
        if let Some(existing) = &plan.existing {
            for node in context.cluster.nodes() {
                cluster.extend(node.client_listener.clone());
            }
            cluster.extend(BrokerFinder::default().brokers_in(&Invocation {
                command: existing.options.clone(),
                variables: Vec::new(),
            }));
        }
        let mut projects = Vec::new();
        for (index, app) in plan.apps.iter().enumerate() {
            if app.compose.is_some() {
                projects.push(Project::name(context.run, index));
            }
        }
        Self {
            finder: finder(plan, &cluster),
            is_existing: plan.existing.is_some(),
            projects,
            resolved: Mutex::default(),
        }
    }

    /// The Compose project whose services the commands of the run reach by default.
    pub(super) fn first_project(&self) -> Option<&str> {
        self.projects.first().map(String::as_str)
    }

    pub(super) fn finder(&self, program: &Program, app: Option<&AppSpec>) -> BrokerFinder {
        finder_for(&self.finder, program, app)
    }

    /// `inherited` has the brokers that it would know of without chaos. `proxy` is the fixed
    /// address of a Compose service's proxy.
    pub(super) async fn rules(
        &self,
        program: &Program,
        finder: &BrokerFinder,
        inherited: Vec<HostPort>,
        proxy: Option<SocketAddr>,
    ) -> Rules {
        let mut rules = Rules {
            ports: USUAL_PORTS.into(),
            refuses_delegation: self.is_existing,
            engine_socket: engine_socket(),
            projects: self.projects.clone(),
            ..Rules::default()
        };
        let mut exact = finder.cluster.clone();
        for broker in [inherited, finder.brokers_in(&invocation_of(program))].concat() {
            if broker.port < FIRST_REGISTERED_PORT {
                exact.push(broker);
            } else {
                rules.ports.insert(broker.port);
            }
        }
        let ports = exact.iter().map(|broker| broker.port);
        rules
            .ports
            .extend(ports.filter(|port| *port >= FIRST_REGISTERED_PORT));
        rules.brokers.extend(self.resolve(&exact).await);

        let mut allowed = self.finder.allowed.clone();
        // Some clients try IPv6 first, and nothing listens there.
        for listener in &self.finder.allowed {
            allowed.push(HostPort::new("::1", listener.port));
        }
        for address in &program.allowed_addresses {
            match address {
                AllowedAddress::Tcp(address) => allowed.push(address.clone()),
                AllowedAddress::Unix(path) => {
                    let real = path.canonicalize().unwrap_or_else(|_| path.clone());
                    rules.allowed.insert(Destination::Unix(real));
                }
            }
        }
        let allowed = self.resolve(&allowed).await.into_iter().chain(proxy);
        rules.allowed.extend(allowed.map(Destination::Tcp));
        rules
    }

    /// A name that cannot be resolved has no address, for the program too.
    async fn resolve(&self, names: &[HostPort]) -> Vec<SocketAddr> {
        let resolve = async |name: &HostPort| {
            if let Some(known) = self.resolved.lock().get(name) {
                return known.clone();
            }
            let lookup = tokio::net::lookup_host((&*name.host, name.port));
            let found = match tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
                Ok(Ok(found)) => found.map(Destination::canonical).collect(),
                _ => Vec::new(),
            };
            self.resolved.lock().insert(name.clone(), found.clone());
            found
        };
        let mut lookups = Vec::new();
        for name in names {
            lookups.push(resolve(name));
        }
        join_all(lookups).await.concat()
    }
}

fn engine_socket() -> Option<PathBuf> {
    let host = std::env::var("DOCKER_HOST").ok()?;
    std::fs::canonicalize(host.strip_prefix("unix://")?).ok()
}
