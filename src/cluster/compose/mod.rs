//! Runs a service of the user's Compose file as an application, in a project of its own.
//!
//! Compose creates the network, the volumes, the other services and one container that never starts. Each instance is a copy of that
//! container with the instance's bootstrap servers. Everything carries the project's name as its run label, so the janitor removes it too.

mod file;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use bollard::models::{ContainerCreateBody, EndpointSettings, HostConfig, NetworkingConfig};
use bollard::query_parameters::{InspectContainerOptions, InspectNetworkOptions};
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::guest::{Guest, GuestRequest};
use super::owner::Owner;
use super::proxy::AppSubnet;
use super::remove::LastResort;
use super::{ClusterError, GuestHost, RunId, inventory, labels};
use crate::model::{ComposeService, secret};

/// Includes the health checks of the other services.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
const SERVICE_LABEL: &str = "com.docker.compose.service";

#[derive(Debug)]
struct Cleanup(LastResort);

impl Drop for Cleanup {
    fn drop(&mut self) {
        // The janitor removes anything that remains.
        let _ = self.0.fire();
    }
}

#[derive(derive_more::Debug)]
// The template holds the service's environment.
#[debug("Project({subnet:?})")]
pub(crate) struct Project {
    host: GuestHost,
    template: ContainerCreateBody,
    /// `None`: the service is on the host's network.
    pub(crate) subnet: Option<AppSubnet>,
    _cleanup: Cleanup,
}

struct Compose {
    program: &'static [&'static str],
    engine: String,
    directory: PathBuf,
}

impl Compose {
    async fn find(engine: &str, directory: &Path) -> Result<Self, String> {
        for program in [&["docker", "compose"][..], &["docker-compose"]] {
            let compose = Self { program, engine: engine.to_owned(), directory: directory.to_owned() };
            if compose.run(&["version", "--short"], "").await.is_ok_and(|version| !version.starts_with(b"1.")) {
                return Ok(compose);
            }
        }
        Err("Docker Compose 2 or later was not found; install `docker compose`, or put `docker-compose` on the path".to_owned())
    }

    /// Returns its standard output.
    async fn run(&self, arguments: &[&str], input: &str) -> Result<Vec<u8>, String> {
        let mut command = Command::new(self.program[0]);
        command.args(&self.program[1..]).args(arguments).current_dir(&self.directory).env("DOCKER_HOST", &self.engine);
        // Each instance fills these in when it starts.
        command.envs([("KAFKA_BOOTSTRAP_SERVERS", "{bootstrap}"), ("CHAOS_INSTANCE", "{instance}"), ("CHAOS_PREFIX", "{prefix}")]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
        let ran = async {
            let mut child = command.spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                // If Compose has already exited, its own error is more useful.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
            child.wait_with_output().await
        };
        let timed_out = |_| format!("Compose did not finish within {} s", COMMAND_TIMEOUT.as_secs());
        let output =
            tokio::time::timeout(COMMAND_TIMEOUT, ran).await.map_err(timed_out)?.map_err(|error| format!("cannot run Compose: {error}"))?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let last = errors.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default().replace(char::is_control, " ");
        Err(format!("Compose failed: {}", secret::mask_text(last.trim())))
    }
}

impl Project {
    /// The name of the project of a run's application.
    pub(crate) fn name(run: &RunId, index: usize) -> String {
        format!("chaos-{run}-app{index}")
    }

    /// Starts the other services and waits until they are healthy. With `listens`, the broker's host name resolves to the proxy.
    pub(crate) async fn create(host: &GuestHost, name: &str, spec: &ComposeService, file: &Path, listens: bool) -> Result<Self, String> {
        let daemon = host.daemon();
        let file = std::path::absolute(file).map_err(|error| error.to_string())?;
        let compose = Compose::find(daemon.address(), file.parent().unwrap_or(&file)).await?;
        let model = compose.run(&["--file", &file.to_string_lossy(), "--profile", "*", "config", "--format", "json"], "").await?;
        let model: Value = serde_json::from_slice(&model).map_err(|error| format!("Compose printed no valid model: {error}"))?;
        let run = RunId::new(name.trim_start_matches("chaos-")).map_err(|error| error.to_string())?;
        let (private, is_on_host) = file::private_model(&model, spec, &labels::of_run(&run, &Owner::current()))?;
        for image in
            private["services"].as_object().into_iter().flat_map(|services| services.values()).filter_map(|of| of["image"].as_str())
        {
            let missing = |_| format!("the image {image} is not available; run `docker compose build` or `docker compose pull` first");
            daemon.client().inspect_image(image).await.map_err(missing)?;
        }
        let cleanup = Cleanup(LastResort::armed(daemon.address(), &run));
        let up = ["--project-name", name, "--project-directory", ".", "--file", "-", "up"];
        let private = private.to_string();
        compose.run(&[&up[..], &["--no-start"]].concat(), &private).await?;
        if !spec.with.is_empty() {
            let others = Vec::from_iter(spec.with.iter().map(String::as_str));
            compose.run(&[&up[..], &["--wait", "--"], &others].concat(), &private).await?;
        }
        let host = GuestHost::new(daemon.clone(), run.clone());
        let mut project = Self { template: template(&host, &run, &spec.service).await?, host, subnet: None, _cleanup: cleanup };
        if !is_on_host {
            project.subnet = Some(project.subnet_of(&format!("{name}_default")).await?);
        }
        let address = project.subnet.map_or(std::net::Ipv4Addr::LOCALHOST, |subnet| subnet.gateway);
        let hosts = project.template.host_config.get_or_insert_default().extra_hosts.get_or_insert_default();
        hosts.extend(listens.then(|| format!("{}:{address}", spec.kafka_host)));
        Ok(project)
    }

    async fn subnet_of(&self, network: &str) -> Result<AppSubnet, String> {
        let found = self.host.daemon().client().inspect_network(network, None::<InspectNetworkOptions>).await;
        let configs = found.map_err(|error| format!("cannot inspect the network {network}: {error}"))?.ipam.and_then(|ipam| ipam.config);
        let subnet = configs.iter().flatten().find_map(|config| AppSubnet::parse(config.subnet.as_deref()?, config.gateway.as_deref()));
        subnet.ok_or_else(|| format!("the network {network} has no IPv4 subnet"))
    }

    pub(crate) fn secrets(&self) -> Vec<String> {
        let variables = self.template.env.iter().flatten().filter_map(|variable| variable.split_once('='));
        let env: BTreeMap<String, String> = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        secret::of_invocation(&self.template.cmd.clone().unwrap_or_default(), &env)
    }

    /// The request's environment overrides the service's. `command` replaces its entry point, and `fill` replaces the placeholders.
    pub(crate) async fn start(
        &self,
        request: &GuestRequest,
        command: &[String],
        fill: &(dyn Fn(&str) -> String + Sync),
    ) -> Result<Guest, ClusterError> {
        let (mut body, guest) = (self.template.clone(), self.host.body(request));
        for words in [&mut body.env, &mut body.cmd, &mut body.entrypoint] {
            words.iter_mut().flatten().for_each(|word| *word = fill(word));
        }
        let name = |variable: &str| variable.split('=').next().unwrap_or_default().to_owned();
        let variables = body.env.iter().flatten().chain(&request.environment).map(|variable| (name(variable), variable.clone()));
        body.env = Some(BTreeMap::from_iter(variables).into_values().collect());
        if !command.is_empty() {
            (body.entrypoint, body.cmd) = (Some(command.to_vec()), None);
        }
        body.labels.get_or_insert_default().extend(guest.labels.clone().unwrap_or_default());
        let own = guest.host_config.clone().unwrap_or_default();
        let host_config =
            HostConfig { auto_remove: own.auto_remove, log_config: own.log_config, ..body.host_config.take().unwrap_or_default() };
        let ContainerCreateBody { attach_stdin, attach_stdout, attach_stderr, open_stdin, stdin_once, .. } = guest;
        let body = ContainerCreateBody { attach_stdin, attach_stdout, attach_stderr, open_stdin, stdin_once, tty: Some(false), ..body };
        self.host.create(request, ContainerCreateBody { host_config: Some(host_config), ..body }).await
    }
}

/// The request that creates a container like the one that Compose has created for the service.
async fn template(host: &GuestHost, run: &RunId, service: &str) -> Result<ContainerCreateBody, String> {
    let all = inventory::of_run(host.daemon(), run.as_str()).await.map_err(|error| error.to_string())?.containers;
    let own = all.iter().find(|container| container.labels.get(SERVICE_LABEL).is_some_and(|name| name == service));
    let id = &own.ok_or_else(|| format!("Compose created no container for `{service}`"))?.id;
    let found = host.daemon().client().inspect_container(id, None::<InspectContainerOptions>).await.map_err(|error| error.to_string())?;
    let config = serde_json::to_value(found.config).and_then(serde_json::from_value::<ContainerCreateBody>);
    let mut body = config.map_err(|error| format!("cannot copy the container of `{service}`: {error}"))?;
    body.hostname.take_if(|name| id.starts_with(name.as_str()));
    let networks = found.network_settings.and_then(|settings| settings.networks).unwrap_or_default().into_iter();
    let endpoint = |(name, of): (String, EndpointSettings)| (name, EndpointSettings { aliases: of.aliases, ..EndpointSettings::default() });
    body.networking_config = Some(NetworkingConfig { endpoints_config: Some(HashMap::from_iter(networks.map(endpoint))) });
    Ok(ContainerCreateBody { host_config: found.host_config, ..body })
}
