//! The services in `with`: their access to Kafka, their readiness and their exits.

use std::path::Path;
use std::time::Duration;

use bollard::models::{ContainerInspectResponse, HealthStatusEnum};
use bollard::query_parameters::{InspectContainerOptions, LogsOptionsBuilder};
use futures_util::TryStreamExt;
use serde_json::{Value, json};

use super::Project;
use super::definition::Definition;
use super::file::change_strings;
use super::program::{COMMAND_TIMEOUT, Compose, unescaped};
use crate::confinement::addresses::Invocation;
use crate::daemon::Daemon;
use crate::guest::GuestRemover;
use crate::{RunId, inventory};
use chaos_common::masking::Masker;
use chaos_common::ordering::CollectTree;
use chaos_model::{ComposeService, secret};

const SERVICE_LABEL: &str = "com.docker.compose.service";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const INSPECT_TIMEOUT: Duration = Duration::from_secs(3);
const LINE_CHARS_MAX: usize = 300;

/// What a service needs for the TLS and SASL of its proxy.
pub trait ServiceAccess: Send + Sync {
    /// The variables to set. `variable` returns one that the service has.
    fn environment(&self, variable: &dyn Fn(&str) -> Option<String>)
    -> Vec<(&'static str, String)>;
    /// A container needs it at the same path.
    fn shared_directory(&self) -> Option<&Path>;
    /// Replaces the placeholders for the files in that directory.
    fn with_paths(&self, text: String) -> String;
}

/// A service whose container has not started yet.
#[derive(Debug)]
pub struct CreatedService {
    pub name: String,
    /// As the user has defined it.
    pub invocation: Invocation,
    pub container: GuestRemover,
    pub(super) is_one_off: bool,
}

/// It has no `Debug`, because the model holds the services' environment.
pub struct CreatedServices {
    pub created: Vec<CreatedService>,
    pub(super) compose: Compose,
    pub(super) model: Value,
}

impl CreatedServices {
    /// Starts them, and waits until they are ready.
    pub async fn start(self, project: &Project) -> Result<(), String> {
        if self.created.is_empty() {
            return Ok(());
        }
        // New containers would not be the ones that are watched.
        let mut command = vec!["up", "--detach", "--no-recreate", "--"];
        command.extend(self.created.iter().map(|service| service.name.as_str()));
        let name = project.run.network_name();
        self.compose.apply(&name, &self.model, &command).await?;
        for CreatedService {
            name, is_one_off, ..
        } in &self.created
        {
            let daemon = project.host.daemon();
            let secrets = &project.declared_secrets;
            let ready = until_ready(daemon, &project.run, name, *is_one_off, secrets);
            let seconds = COMMAND_TIMEOUT.as_secs();
            tokio::time::timeout(COMMAND_TIMEOUT, ready)
                .await
                .map_err(|_| format!("the service `{name}` is not ready after {seconds} s"))??;
        }
        Ok(())
    }
}

pub(super) fn invocation_of(container: &ContainerInspectResponse) -> Invocation {
    let config = container.config.clone().unwrap_or_default();
    Invocation::of_container(
        config.entrypoint.as_deref(),
        config.cmd.as_deref(),
        config.env.as_deref(),
    )
}

fn variable(service: &Value, name: &str) -> Option<String> {
    service["environment"][name].as_str().map(unescaped)
}

impl Definition {
    /// From the first of these services that has it.
    pub fn variable_of_any(&self, services: &[String], name: &str) -> Option<String> {
        services
            .iter()
            .find_map(|service| variable(&self.private["services"][service], name))
    }
}

pub(super) fn give_access(model: &mut Value, spec: &ComposeService, access: &dyn ServiceAccess) {
    let with_paths =
        |value: &mut Value| change_strings(value, &|text| access.with_paths(text.to_owned()));
    if let Some(item) = model.get_mut("configs") {
        with_paths(item);
    }
    for name in &spec.with {
        let service = &mut model["services"][name];
        with_paths(service);
        for (name, value) in access.environment(&|name| variable(service, name)) {
            service["environment"][name] = value.replace('$', "$$").into();
        }
        if let Some(directory) = access.shared_directory().map(Path::to_string_lossy) {
            // Without `create_host_path`, Compose uses the engine's mount API, which cannot relabel
            // for SELinux.
            let mount = json!({
                "type": "bind",
                "source": directory,
                "target": directory,
                "read_only": true,
                "bind": { "selinux": "z", "create_host_path": true }
            });
            service["volumes"] = service["volumes"]
                .as_array()
                .into_iter()
                .flatten()
                .cloned()
                .chain([mount])
                .collect();
        }
    }
}

/// The container that Compose has created for a service.
pub(super) async fn inspect(
    daemon: &Daemon,
    run: &RunId,
    service: &str,
) -> Result<ContainerInspectResponse, String> {
    let all = inventory::objects_of_run(daemon, run.as_str())
        .await
        .map_err(|error| error.to_string())?
        .containers;
    let service_container = all.iter().find(|container| {
        container
            .labels
            .get(SERVICE_LABEL)
            .is_some_and(|name| name == service)
    });
    let id = &service_container
        .ok_or_else(|| format!("Compose created no container for `{service}`"))?
        .id;
    daemon
        .client()
        .inspect_container(id, None::<InspectContainerOptions>)
        .await
        .map_err(|error| error.to_string())
}

/// Waits until a service has exited with 0, or else runs and is healthy. `compose up --wait` would
/// fail at any exit.
async fn until_ready(
    daemon: &Daemon,
    run: &RunId,
    service: &str,
    is_one_off: bool,
    declared_secrets: &[String],
) -> Result<(), String> {
    loop {
        let container = inspect(daemon, run, service).await?;
        let state = container.state.clone().unwrap_or_default();
        match (
            state.running == Some(true),
            state.health.and_then(|health| health.status),
        ) {
            (false, _) if state.exit_code == Some(0) => return Ok(()),
            (false, _) => {
                return Err(describe_exit(daemon, service, container, declared_secrets).await);
            }
            (true, Some(HealthStatusEnum::UNHEALTHY)) if !is_one_off => {
                return Err(format!(
                    "the service `{service}` is unhealthy; `docker compose up {service}` may show \
                     why"
                ));
            }
            (true, health) if !is_one_off && health != Some(HealthStatusEnum::STARTING) => {
                return Ok(());
            }
            (true, _) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// `None` if it is running.
pub(super) async fn exit_of(
    daemon: &Daemon,
    run: &RunId,
    service: &str,
    declared_secrets: &[String],
) -> Option<String> {
    let found = tokio::time::timeout(INSPECT_TIMEOUT, inspect(daemon, run, service)).await;
    match found.unwrap_or_else(|_| Err("the container engine did not respond".to_owned())) {
        Ok(container)
            if container
                .state
                .as_ref()
                .is_some_and(|state| state.running == Some(true)) =>
        {
            None
        }
        Ok(container) => Some(describe_exit(daemon, service, container, declared_secrets).await),
        Err(why) => Some(format!(
            "it is unknown whether the service `{service}` still ran: {why}"
        )),
    }
}

async fn describe_exit(
    daemon: &Daemon,
    service: &str,
    container: ContainerInspectResponse,
    declared_secrets: &[String],
) -> String {
    let code = container
        .state
        .and_then(|state| state.exit_code)
        .unwrap_or(-1);
    let options = LogsOptionsBuilder::new()
        .stdout(true)
        .stderr(true)
        .tail("5")
        .build();
    let log = daemon
        .client()
        .logs(&container.id.unwrap_or_default(), Some(options))
        .map_ok(|chunk| chunk.to_string());
    let log = tokio::time::timeout(INSPECT_TIMEOUT, log.try_collect::<String>())
        .await
        .ok()
        .and_then(Result::ok)
        .unwrap_or_default();
    let config = container.config.unwrap_or_default();
    let secrets = secrets(config.cmd.as_deref(), config.env.as_deref());
    let last = Masker::new(secrets.iter().chain(declared_secrets))
        .mask(&log)
        .last_line(LINE_CHARS_MAX)
        .map(|line| format!(": {line}"));
    format!(
        "the service `{service}` exited with code {code}{}",
        last.unwrap_or_default()
    )
}

/// The secrets in a container's command and environment.
pub(super) fn secrets(command: Option<&[String]>, environment: Option<&[String]>) -> Vec<String> {
    let variables = environment
        .into_iter()
        .flatten()
        .filter_map(|variable| variable.split_once('='));
    secret::secrets_in_invocation(
        command.unwrap_or_default(),
        &variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect_tree(),
    )
}
