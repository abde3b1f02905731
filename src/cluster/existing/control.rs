//! Acts on the nodes of an existing cluster: through their containers or pods, or through the user's commands.

use std::collections::{BTreeMap, HashMap};
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use bollard::models::ContainerInspectResponse;
use bollard::query_parameters::{InspectContainerOptions, ListContainersOptionsBuilder};
use tokio::process::Command;

use crate::cluster::daemon::{Daemon, could_not, status_of};
use crate::cluster::docker::Handle;
use crate::cluster::kubernetes::brokers::BrokerPods;
use crate::cluster::{ClusterError, NodeState};
use crate::ids::BrokerId;
use crate::model::{NodeAction, NodeControl, NodeMap};

/// A command may take this long, on top of the grace period of a stop.
const COMMAND_WITHIN: Duration = Duration::from_secs(60);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
const PROJECT_LABEL: &str = "com.docker.compose.project";
/// Where the Apache, Confluent and Bitnami images take their node ID.
const ID_VARIABLES: [&str; 4] = ["KAFKA_NODE_ID", "KAFKA_CFG_NODE_ID", "KAFKA_BROKER_ID", "KAFKA_CFG_BROKER_ID"];

/// Whether the map needs a container engine.
pub(super) fn has_containers(map: &NodeMap) -> bool {
    map.compose.is_some() || map.nodes.values().any(|control| matches!(control, NodeControl::Container(_)))
}

/// The control of each mapped node. Containers are named by ID, so that a journal never acts on a later container of the same name.
pub(super) async fn resolve(map: &NodeMap, daemon: &Daemon) -> Result<BTreeMap<BrokerId, NodeControl>, ClusterError> {
    let mut controls = map.nodes.clone();
    if let Some(project) = &map.compose {
        for (node, container) in of_project(daemon, project).await? {
            controls.entry(node).or_insert(NodeControl::Container(container));
        }
    }
    for (node, control) in &mut controls {
        if let NodeControl::Container(name) = control {
            *name = usable(*node, name, inspect(daemon, name).await?).map_err(ClusterError::misuse)?;
        }
    }
    Ok(controls)
}

async fn inspect(daemon: &Daemon, container: &str) -> Result<Option<ContainerInspectResponse>, ClusterError> {
    match daemon.client().inspect_container(container, None::<InspectContainerOptions>).await {
        Err(error) if status_of(&error) == Some(404) => Ok(None),
        response => response.map(Some).map_err(could_not(format!("inspect the container {container}"))),
    }
}

/// The running containers of a Compose project that have a node ID.
async fn of_project(daemon: &Daemon, project: &str) -> Result<BTreeMap<BrokerId, String>, ClusterError> {
    let filters = HashMap::from([("label", vec![format!("{PROJECT_LABEL}={project}")])]);
    let listed = daemon.client().list_containers(Some(ListContainersOptionsBuilder::new().filters(&filters).build())).await;
    let mut nodes = BTreeMap::new();
    for id in listed.map_err(could_not("list the containers"))?.into_iter().filter_map(|container| container.id) {
        let Some(container) = inspect(daemon, &id).await? else { continue };
        let Some(node) = node_id(&container) else { continue };
        if nodes.insert(node, container.name.map_or(id, |name| name.trim_start_matches('/').to_owned())).is_some() {
            let reason = format!("the Compose project `{project}` has several containers with node ID {node}; map the nodes with [[node]]");
            return Err(ClusterError::misuse(reason));
        }
    }
    if nodes.is_empty() {
        let hint = "check the name with `docker compose ls`, or map the nodes with [[node]]";
        return Err(ClusterError::misuse(format!("the Compose project `{project}` has no running container with KAFKA_NODE_ID; {hint}")));
    }
    Ok(nodes)
}

fn node_id(container: &ContainerInspectResponse) -> Option<BrokerId> {
    let variables = container.config.as_ref()?.env.as_ref()?;
    let value = |name: &str| variables.iter().find_map(|variable| variable.strip_prefix(name)?.strip_prefix('='));
    ID_VARIABLES.into_iter().find_map(|name| value(name)?.trim().parse().ok()).map(BrokerId)
}

/// The container's ID, if faults on it can be undone.
fn usable(node: BrokerId, name: &str, container: Option<ContainerInspectResponse>) -> Result<String, String> {
    let unusable = |why: &str| format!("node {node} is mapped to the container {name}, which {why}");
    let container = container.ok_or_else(|| unusable("does not exist; check the name with `docker ps`"))?;
    if container.state.as_ref().is_none_or(|state| state.running != Some(true) || state.paused == Some(true)) {
        return Err(unusable("is not running; start it first"));
    }
    if container.host_config.as_ref().is_some_and(|host| host.auto_remove == Some(true)) {
        return Err(unusable("would be removed when it stops; create it without --rm"));
    }
    match node_id(&container).filter(|id| *id != node) {
        Some(other) => Err(unusable(&format!("runs node {other}; correct [[node]]"))),
        None => container.id.ok_or_else(|| unusable("has no ID")),
    }
}

/// The connections through which a run acts on nodes. A cleanup after the run has none.
#[derive(Debug, Default)]
pub(super) struct Clients {
    pub(super) daemon: Option<Daemon>,
    pub(super) pods: Option<BrokerPods>,
}

/// One node, ready to be acted on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Controlled<'a> {
    pub(super) node: BrokerId,
    pub(super) control: &'a NodeControl,
    pub(super) clients: &'a Clients,
    /// The working directory of commands.
    pub(super) directory: &'a Path,
}

impl Controlled<'_> {
    async fn handle(&self, container: &str) -> Result<Handle, ClusterError> {
        let daemon = if let Some(daemon) = &self.clients.daemon { daemon.clone() } else { Daemon::connect().await? };
        Ok(Handle { daemon, container: container.to_owned(), node: self.node })
    }

    /// The state of its container, if it has one.
    pub(super) async fn state(&self) -> Result<Option<NodeState>, ClusterError> {
        let NodeControl::Container(container) = self.control else { return Ok(None) };
        self.handle(container).await?.state().await.map(Some)
    }

    /// Returns when the action is complete. Repairs are idempotent.
    pub(super) async fn perform(&self, action: NodeAction, grace: Duration) -> Result<(), ClusterError> {
        let (commands, secrets) = match self.control {
            NodeControl::Commands { commands, secrets } => (commands, secrets),
            // Kubernetes repairs a pod without a connection to it.
            NodeControl::Pod(name) => {
                let Some(pods) = &self.clients.pods else { return Ok(()) };
                return pods.perform(name, action, grace).await;
            }
            NodeControl::Container(container) => {
                let handle = self.handle(container).await?;
                return match action {
                    NodeAction::Kill => handle.kill().await,
                    NodeAction::Stop => handle.stop(grace).await,
                    NodeAction::Pause => handle.pause().await,
                    NodeAction::Start if matches!(handle.state().await?, NodeState::Exited { .. }) => handle.start().await,
                    NodeAction::Unpause if handle.state().await? == NodeState::Paused => handle.unpause().await,
                    NodeAction::Start | NodeAction::Unpause => Ok(()),
                };
            }
        };
        let words = commands.get(&action).map_or(&[][..], Vec::as_slice);
        run(words, self.directory, grace + COMMAND_WITHIN, secrets)
            .await
            .map_err(|why| ClusterError::unusable(format!("the `{}` command of node {} {why}", action.name(), self.node)))
    }
}

/// The error completes "the command".
async fn run(words: &[String], directory: &Path, within: Duration, secrets: &[String]) -> Result<(), String> {
    let (program, arguments) = words.split_first().ok_or("is missing")?;
    let not_started = |error| format!("cannot be started: {error}");
    // A file rather than a pipe: a daemon that the command starts may keep it open, and must be able to outlive chaos.
    let mut output = tempfile::tempfile().map_err(not_started)?;
    let (out, err) = (output.try_clone().map_err(not_started)?, output.try_clone().map_err(not_started)?);
    let mut command = Command::new(program);
    // Its own process group keeps the terminal's Ctrl-C from interrupting it half-way.
    command.args(arguments).current_dir(directory).process_group(0).stdin(Stdio::null()).stdout(out).stderr(err).kill_on_drop(true);
    let mut child = command.spawn().map_err(not_started)?;
    let problem = match tokio::time::timeout(within, child.wait()).await {
        Ok(Ok(status)) if status.success() => return Ok(()),
        Ok(Ok(status)) => format!("failed ({status})"),
        Ok(Err(error)) => format!("failed ({error})"),
        Err(_) => format!("did not exit within {} s", within.as_secs()),
    };
    let mut bytes = Vec::new();
    // The output only adds detail to the failure.
    let _ = output.seek(SeekFrom::Start(0)).and_then(|_| output.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes));
    let text = secrets
        .iter()
        .filter(|secret| !secret.is_empty())
        .fold(String::from_utf8_lossy(&bytes).into_owned(), |text, secret| text.replace(secret, "********"));
    let last = text.lines().rfind(|line| !line.trim().is_empty());
    let printable = |line: &str| line.chars().filter(|one| !one.is_control()).take(300).collect::<String>();
    Err(last.map_or_else(|| problem.clone(), |line| format!("{problem}: {}", printable(line))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_container_that_survives_a_fault_and_runs_that_node_is_usable() {
        for (json, expected) in [
            (r#"{"Id":"c9","State":{"Running":true},"Config":{"Env":["KAFKA_NODE_ID_X=5","KAFKA_CFG_NODE_ID=2"]}}"#, "c9"),
            (r#"{"Id":"c9","State":{"Running":true}}"#, "c9"),
            (r#"{"Id":"c9","State":{"Running":true},"Config":{"Env":["KAFKA_NODE_ID=3"]}}"#, "runs node 3"),
            (r#"{"Id":"c9","State":{"Running":true},"HostConfig":{"AutoRemove":true}}"#, "without --rm"),
            (r#"{"Id":"c9","State":{"Running":true,"Paused":true}}"#, "is not running"),
            ("null", "does not exist"),
        ] {
            let outcome = usable(BrokerId(2), "k", serde_json::from_str(json).unwrap());
            assert_eq!(outcome.is_ok(), expected == "c9", "{json}");
            assert!(outcome.unwrap_or_else(|why| why).contains(expected), "{json}");
        }
    }

    #[tokio::test]
    async fn a_failed_command_shows_its_last_line_without_secrets() {
        let words = ["sh", "-c", "echo first; echo denied for \"$0\" >&2; exit 3", "made-up; true"].map(str::to_owned);
        let error = run(&words, Path::new("."), COMMAND_WITHIN, &["made-up; true".to_owned()]).await.unwrap_err();
        assert_eq!(error, "failed (exit status: 3): denied for ********");
        assert!(
            run(&["./no-such-program".to_owned()], Path::new("."), COMMAND_WITHIN, &[]).await.unwrap_err().contains("cannot be started")
        );
    }
}
