//! Runs a service of the user's Compose file as an application, in a project of its own.
//!
//! Compose creates the network, the volumes, the other services and one container that never
//! starts. Each instance is a copy of that container with the instance's bootstrap servers.
//! Everything carries the project's name as its run label, so the janitor removes it too.

mod definition;
mod file;
mod inline;
mod mounts;
mod program;
mod secrets;
mod services;

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, EndpointSettings, HostConfig,
    NetworkCreateRequest, NetworkingConfig,
};
use bollard::query_parameters::InspectNetworkOptions;

pub use self::definition::{Definition, Unusable};
use self::inline::InlineFile;
pub(crate) use self::services::CreatedServices;
pub use self::services::{CreatedService, ServiceAccess};
use self::services::{inspect, invocation_of};
use super::daemon::{Daemon, engine_error};
use super::guest::{Guest, GuestRequest, share};
use super::owner::Owner;
use super::proxy::name_server::{DNS_PORT, NameServer};
use super::proxy::{AppSubnet, KafkaProxy};
use super::remove::{CleanupGuard, LastResort};
use super::{ClusterError, GuestHost, RunId, labels};
use crate::confinement::addresses::{BrokerFinder, Invocation};
use chaos_common::ordering::Tree;
use chaos_model::ComposeService;

/// A dead address, the first one, and two to move to.
const NAMED_ADDRESSES: usize = 4;

/// Starts the proxy through which the other services reach Kafka, on the gateway of their network
/// or on loopback.
pub type StartProxy<'a> =
    &'a (dyn Fn(Option<AppSubnet>) -> std::io::Result<(KafkaProxy, Box<dyn ServiceAccess>)> + Sync);

#[derive(derive_more::Debug)]
// The template holds the service's environment.
#[debug("Project({subnet:?})")]
pub struct Project {
    host: GuestHost,
    template: ContainerCreateBody,
    inline_files: Vec<InlineFile>,
    /// The values of the `secrets:` of all its services.
    declared_secrets: Vec<String>,
    /// `None`: the service is on the host's network.
    pub subnet: Option<AppSubnet>,
    pub names: Option<Arc<NameServer>>,
    run: RunId,
    /// The other services, except those that only run once.
    services: Vec<String>,
    _cleanup: CleanupGuard,
    proxy: Option<(KafkaProxy, Box<dyn ServiceAccess>)>,
}

impl Project {
    /// The label of the project of a run's application.
    pub fn run_id(run: &RunId, index: usize) -> Result<RunId, ClusterError> {
        RunId::new(&format!("{run}-app{index}"))
    }

    /// The name of that project.
    pub fn name(run: &RunId, index: usize) -> String {
        format!("chaos-{run}-app{index}")
    }

    /// Creates the containers of the other services, with their proxy in place of the brokers that
    /// `finder` recognises. With `listens`, the broker's host name resolves to the proxy.
    pub async fn create(
        host: GuestHost,
        run: &RunId,
        (spec, definition): (&ComposeService, Definition),
        listens: bool,
        start_proxy: StartProxy<'_>,
        finder: &BrokerFinder,
    ) -> Result<(Self, CreatedServices), String> {
        let daemon = host.daemon();
        let name = run.network_name();
        let Definition {
            compose,
            original,
            mut private,
            inline_files,
            declared_secrets,
            ..
        } = definition;
        let cleanup = CleanupGuard(LastResort::armed(daemon.address(), run));
        compose
            .apply(&name, &private, &["up", "--no-start"])
            .await?;
        let has_network = |service: &serde_json::Value| service["network_mode"].is_null();
        let subnet = if file::services(&private).any(|(_, service)| has_network(service)) {
            Some(subnet_of(daemon, &format!("{name}_default")).await?)
        } else {
            None
        };
        let no_proxy =
            |error| format!("cannot give the other services a bootstrap server: {error}");
        let proxy = (!spec.with.is_empty())
            .then(|| start_proxy(subnet))
            .transpose()
            .map_err(no_proxy)?;
        let mut created = Vec::new();
        if let Some((proxy, access)) = &proxy {
            if let Some(directory) = access.shared_directory() {
                daemon
                    .check_sees(directory)
                    .await
                    .map_err(|error| error.to_string())?;
            }
            let servers = proxy.bootstrap(None).map_err(no_proxy)?;
            // Only the containers show what the images add to the file.
            let mut invocations = Vec::new();
            for other in &spec.with {
                let invocation = invocation_of(&inspect(daemon, run, other).await?);
                let redirected = finder.redirect(&invocation, &servers);
                file::apply(&mut private["services"][other], &redirected);
                invocations.push(invocation);
            }
            let servers = Vec::from_iter(servers.iter().map(ToString::to_string));
            file::connect_to_kafka(&mut private, spec, &servers);
            services::give_access(&mut private, spec, &**access);
            // Compose would replace their containers by itself, but the new ones would not own
            // their anonymous volumes.
            for command in [
                &["rm", "--force", "--volumes", "--"][..],
                &["up", "--no-start", "--"],
            ] {
                let others = Vec::from_iter(spec.with.iter().map(String::as_str));
                let command = [command, &others].concat();
                compose.apply(&name, &private, &command).await?;
            }
            for (other, invocation) in spec.with.iter().zip(invocations) {
                let id = inspect(daemon, run, other).await?.id.unwrap_or_default();
                created.push(CreatedService {
                    name: other.clone(),
                    invocation,
                    container: host.remover_of(id),
                    is_one_off: file::is_one_off(&original, other),
                });
            }
        }
        let mut template = template(inspect(daemon, run, &spec.service).await?, &spec.service)?;
        let subnet = subnet.filter(|_| has_network(&private["services"][&spec.service]));
        let address = subnet.map_or(std::net::Ipv4Addr::LOCALHOST, |subnet| subnet.gateway);
        let hosts = template
            .host_config
            .get_or_insert_default()
            .extra_hosts
            .get_or_insert_default();
        if listens {
            hosts.push(format!("{}:{address}", spec.kafka_host));
        }
        let services = spec
            .with
            .iter()
            .filter(|other| !file::is_one_off(&original, other))
            .cloned()
            .collect();
        let project = Self {
            host,
            template,
            inline_files,
            declared_secrets,
            subnet,
            names: None,
            run: run.clone(),
            services,
            _cleanup: cleanup,
            proxy,
        };
        let services = CreatedServices {
            created,
            compose,
            model: private,
        };
        Ok((project, services))
    }

    /// Gives the service a name server. Its containers reach this machine only at gateways, so each
    /// address takes an empty network.
    pub async fn serve_names(&mut self) -> Result<(), String> {
        let server = if let Some(subnet) = self.subnet {
            let daemon = self.host.daemon();
            let mut addresses = Vec::new();
            for name in (0..NAMED_ADDRESSES)
                .map(|number| format!("{}-address-{number}", self.run.network_name()))
            {
                let labels = Some(labels::run_labels(&self.run, &Owner::current()));
                let created = daemon.client().create_network(NetworkCreateRequest {
                    name: name.clone(),
                    labels,
                    ..Default::default()
                });
                created
                    .await
                    .map_err(|error| format!("cannot create the network {name}: {error}"))?;
                addresses.push(subnet_of(daemon, &name).await?.gateway);
            }
            NameServer::bind(subnet.gateway, DNS_PORT, addresses)
        } else {
            NameServer::on_loopback(DNS_PORT)
        };
        let server = self
            .names
            .insert(Arc::new(server.map_err(|error| error.to_string())?));
        self.template.host_config.get_or_insert_default().dns =
            Some(vec![server.address.ip().to_string()]);
        Ok(())
    }

    /// Closes the proxy of the other services, and describes each one that has exited by now.
    pub async fn disconnect_services(&self) -> Vec<String> {
        let mut exits = Vec::new();
        for service in &self.services {
            let daemon = self.host.daemon();
            exits.extend(
                services::exit_of(daemon, &self.run, service, &self.declared_secrets).await,
            );
        }
        if let Some((proxy, _)) = &self.proxy {
            proxy.close();
        }
        exits
    }

    /// The service's own command and variables.
    pub fn invocation(&self) -> Invocation {
        Invocation::of_container(
            self.template.entrypoint.as_deref(),
            self.template.cmd.as_deref(),
            self.template.env.as_deref(),
        )
    }

    /// Where the service reaches its proxy.
    pub fn proxy_host(&self) -> std::net::Ipv4Addr {
        self.subnet
            .map_or(std::net::Ipv4Addr::LOCALHOST, |subnet| subnet.gateway)
    }

    pub fn secrets(&self) -> Vec<String> {
        let mut secrets =
            services::secrets(self.template.cmd.as_deref(), self.template.env.as_deref());
        secrets.extend_from_slice(&self.declared_secrets);
        secrets
    }

    /// The request's environment overrides the service's. `command` replaces its entry point, and
    /// `fill` replaces the placeholders.
    pub async fn start(
        &self,
        request: &GuestRequest,
        command: &[String],
        shared: Option<&Path>,
        fill: &(dyn Fn(&str) -> String + Sync),
    ) -> Result<Guest, ClusterError> {
        let mut body = self.template.clone();
        let guest = self.host.body(request);
        share(self.host.daemon(), &mut body, shared).await?;
        for words in [&mut body.env, &mut body.cmd, &mut body.entrypoint] {
            for word in words.iter_mut().flatten() {
                *word = fill(word);
            }
        }
        let name = |variable: &str| variable.split('=').next().unwrap_or_default().to_owned();
        let variables = body
            .env
            .iter()
            .flatten()
            .chain(&request.environment)
            .map(|variable| (name(variable), variable.clone()));
        body.env = Some(BTreeMap::of(variables).into_values().collect());
        if !command.is_empty() {
            body.entrypoint = Some(command.to_vec());
            body.cmd = None;
        }
        body.labels
            .get_or_insert_default()
            .extend(guest.labels.clone().unwrap_or_default());
        let guest_config = guest.host_config.clone().unwrap_or_default();
        let host_config = HostConfig {
            auto_remove: guest_config.auto_remove,
            log_config: guest_config.log_config,
            ..body.host_config.take().unwrap_or_default()
        };
        let ContainerCreateBody {
            attach_stdin,
            attach_stdout,
            attach_stderr,
            open_stdin,
            stdin_once,
            ..
        } = guest;
        let body = ContainerCreateBody {
            attach_stdin,
            attach_stdout,
            attach_stderr,
            open_stdin,
            stdin_once,
            tty: Some(false),
            ..body
        };
        let files = (!self.inline_files.is_empty())
            .then(|| inline::archive(&self.inline_files, fill))
            .transpose();
        let files = files.map_err(|error| {
            engine_error("pack the service's configs and secrets")(error.into())
        })?;
        self.host
            .create(
                request,
                ContainerCreateBody {
                    host_config: Some(host_config),
                    ..body
                },
                files,
            )
            .await
    }
}

async fn subnet_of(daemon: &Daemon, network: &str) -> Result<AppSubnet, String> {
    let found = daemon
        .client()
        .inspect_network(network, None::<InspectNetworkOptions>)
        .await;
    let configs = found
        .map_err(|error| format!("cannot inspect the network {network}: {error}"))?
        .ipam
        .and_then(|ipam| ipam.config);
    let subnet = configs
        .iter()
        .flatten()
        .find_map(|config| AppSubnet::parse(config.subnet.as_deref()?, config.gateway.as_deref()));
    subnet.ok_or_else(|| format!("the network {network} has no IPv4 subnet"))
}

/// The request that creates a container like this one.
fn template(found: ContainerInspectResponse, service: &str) -> Result<ContainerCreateBody, String> {
    let id = found.id.unwrap_or_default();
    let config =
        serde_json::to_value(found.config).and_then(serde_json::from_value::<ContainerCreateBody>);
    let mut body =
        config.map_err(|error| format!("cannot copy the container of `{service}`: {error}"))?;
    body.hostname.take_if(|name| id.starts_with(name.as_str()));
    let networks = found
        .network_settings
        .and_then(|settings| settings.networks)
        .unwrap_or_default()
        .into_iter();
    let endpoint = |(name, settings): (String, EndpointSettings)| {
        (
            name,
            EndpointSettings {
                aliases: settings.aliases,
                ..EndpointSettings::default()
            },
        )
    };
    body.networking_config = Some(NetworkingConfig {
        endpoints_config: Some(HashMap::from_iter(networks.map(endpoint))),
    });
    Ok(ContainerCreateBody {
        host_config: found.host_config,
        ..body
    })
}
