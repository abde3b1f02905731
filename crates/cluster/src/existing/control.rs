//! Acts on the nodes of an existing cluster: through their containers or pods, or through the
//! user's commands.

use std::collections::{BTreeMap, HashMap};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use bollard::models::{ContainerInspectResponse, MountType};
use bollard::query_parameters::ListContainersOptionsBuilder;
use tokio::process::Command;

use crate::daemon::{Daemon, engine_error, if_exists};
use crate::docker::ContainerHandle;
use crate::kubernetes::brokers::BrokerPods;
use crate::{ClusterError, NodeState};
use chaos_common::ids::BrokerId;
use chaos_common::subprocess::{self, Capture, Finished};
use chaos_model::{NodeAction, NodeControl, NodeMap, secret};

/// Timeout of a command, in addition to the grace period of a stop.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// EX_NOPERM of `sysexits.h`, and a shell's exit codes for a program that it may not run or cannot
/// find.
const DENIAL_CODES: [i32; 3] = [77, 126, 127];
const PROJECT_LABEL: &str = "com.docker.compose.project";
/// The variables from which the Apache, Confluent and Bitnami images read their node ID.
const ID_VARIABLES: [&str; 4] = [
    "KAFKA_NODE_ID",
    "KAFKA_CFG_NODE_ID",
    "KAFKA_BROKER_ID",
    "KAFKA_CFG_BROKER_ID",
];

pub(super) fn has_containers(map: &NodeMap) -> bool {
    map.compose.is_some()
        || map
            .nodes
            .values()
            .any(|control| matches!(control, NodeControl::Container(_)))
}

#[derive(Debug)]
pub(super) struct NodeContainer {
    /// Journals store the ID, so that they never act on a later container of the same name.
    pub(super) id: String,
    pub(super) name: String,
    /// Its tmpfs mounts.
    pub(super) in_memory: Vec<String>,
}

/// The container of each node that has one. `[[node]]` takes precedence over the Compose project.
pub(super) async fn containers(
    map: &NodeMap,
    daemon: &Daemon,
) -> Result<BTreeMap<BrokerId, NodeContainer>, ClusterError> {
    let mut controls = map.nodes.clone();
    if let Some(project) = &map.compose {
        for (node, container) in project_containers(daemon, project).await? {
            controls
                .entry(node)
                .or_insert(NodeControl::Container(container));
        }
    }
    let mut containers = BTreeMap::new();
    for (node, control) in controls {
        if let NodeControl::Container(name) = control {
            containers.insert(
                node,
                usable(node, &name, if_exists(daemon.inspect(&name).await)?)
                    .map_err(ClusterError::misuse)?,
            );
        }
    }
    Ok(containers)
}

/// The running containers of a Compose project that have a node ID.
async fn project_containers(
    daemon: &Daemon,
    project: &str,
) -> Result<BTreeMap<BrokerId, String>, ClusterError> {
    let filters = HashMap::from([("label", vec![format!("{PROJECT_LABEL}={project}")])]);
    let listed = daemon
        .client()
        .list_containers(Some(
            ListContainersOptionsBuilder::new()
                .filters(&filters)
                .build(),
        ))
        .await;
    let mut nodes = BTreeMap::new();
    for id in listed
        .map_err(engine_error("list the containers"))?
        .into_iter()
        .filter_map(|container| container.id)
    {
        let Some(container) = if_exists(daemon.inspect(&id).await)? else {
            continue;
        };
        let Some(node) = node_id(&container) else {
            continue;
        };
        if nodes
            .insert(
                node,
                container
                    .name
                    .map_or(id, |name| name.trim_start_matches('/').to_owned()),
            )
            .is_some()
        {
            let reason = format!(
                "the Compose project `{project}` has several containers with node ID {node}; map \
                 the nodes with [[node]]"
            );
            return Err(ClusterError::misuse(reason));
        }
    }
    if nodes.is_empty() {
        let hint = "check the name with `docker compose ls`, or map the nodes with [[node]]";
        return Err(ClusterError::misuse(format!(
            "the Compose project `{project}` has no running container with KAFKA_NODE_ID; {hint}"
        )));
    }
    Ok(nodes)
}

fn node_id(container: &ContainerInspectResponse) -> Option<BrokerId> {
    let variables = container.config.as_ref()?.env.as_ref()?;
    let value = |name: &str| {
        variables
            .iter()
            .find_map(|variable| variable.strip_prefix(name)?.strip_prefix('='))
    };
    ID_VARIABLES
        .into_iter()
        .find_map(|name| value(name)?.trim().parse().ok())
        .map(BrokerId)
}

/// The container, if faults on it can be undone.
fn usable(
    node: BrokerId,
    name: &str,
    container: Option<ContainerInspectResponse>,
) -> Result<NodeContainer, String> {
    let unusable =
        |why: &str| format!("node {node} is mapped to the container {name}, which {why}");
    let container =
        container.ok_or_else(|| unusable("does not exist; check the name with `docker ps`"))?;
    if container
        .state
        .as_ref()
        .is_none_or(|state| state.running != Some(true) || state.paused == Some(true))
    {
        return Err(unusable("is not running; start it first"));
    }
    if container
        .host_config
        .as_ref()
        .is_some_and(|host| host.auto_remove == Some(true))
    {
        return Err(unusable(
            "would be removed when it stops; create it without --rm",
        ));
    }
    if let Some(other) = node_id(&container).filter(|id| *id != node) {
        return Err(unusable(&format!("runs node {other}; correct [[node]]")));
    }
    let host = container.host_config.unwrap_or_default();
    let mounts = host
        .mounts
        .into_iter()
        .flatten()
        .filter(|mount| mount.typ == Some(MountType::TMPFS))
        .filter_map(|mount| mount.target);
    let in_memory = host
        .tmpfs
        .unwrap_or_default()
        .into_keys()
        .chain(mounts)
        .collect();
    Ok(NodeContainer {
        id: container.id.ok_or_else(|| unusable("has no ID"))?,
        name: name.to_owned(),
        in_memory,
    })
}

/// The connections through which a run acts on nodes. A cleanup after the run has none.
#[derive(Debug, Default)]
pub(super) struct RuntimeClients {
    pub(super) daemon: Option<Daemon>,
    pub(super) pods: Option<BrokerPods>,
}

impl RuntimeClients {
    /// Describes the engine or Kubernetes context, worded to follow "in the".
    pub(super) fn context(&self) -> Option<String> {
        let engine = || {
            self.daemon
                .as_ref()
                .map(|daemon| format!("container engine at {}", daemon.address()))
        };
        self.pods.as_ref().map(BrokerPods::context).or_else(engine)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ControlledNode<'a> {
    pub(super) node: BrokerId,
    pub(super) control: &'a NodeControl,
    pub(super) clients: &'a RuntimeClients,
    pub(super) directory: &'a Path,
}

impl ControlledNode<'_> {
    async fn handle(&self, container: &str) -> Result<ContainerHandle, ClusterError> {
        let daemon = if let Some(daemon) = &self.clients.daemon {
            daemon.clone()
        } else {
            Daemon::connect().await?
        };
        Ok(ContainerHandle {
            daemon,
            container: container.to_owned(),
            node: self.node,
        })
    }

    pub(super) async fn state(&self) -> Result<Option<NodeState>, ClusterError> {
        let NodeControl::Container(container) = self.control else {
            return Ok(None);
        };
        self.handle(container).await?.state().await.map(Some)
    }

    /// The output of a script that runs beside the node's process. `None`: the node has commands
    /// without `shell`.
    pub(super) async fn shell(&self, script: &str) -> Result<Option<String>, ClusterError> {
        Ok(Some(match (self.control, &self.clients.pods) {
            (NodeControl::Container(container), _) => {
                let (_, output) = self
                    .handle(container)
                    .await?
                    .daemon
                    .shell(container, None, script)
                    .await?;
                String::from_utf8_lossy(&output).into_owned()
            }
            (NodeControl::Pod(name), Some(pods)) => pods.shell(name, script).await?,
            (NodeControl::Commands { shell, secrets, .. }, _) if !shell.is_empty() => {
                run(shell, script, self.directory, COMMAND_TIMEOUT, secrets)
                    .await
                    .map_err(|failure| failure.into_error("shell", self.node))?
            }
            _ => return Ok(None),
        }))
    }

    /// Returns when the action is complete. Repairs are idempotent.
    pub(super) async fn perform(
        &self,
        action: NodeAction,
        grace: Duration,
    ) -> Result<(), ClusterError> {
        let (commands, secrets) = match self.control {
            NodeControl::Commands {
                commands, secrets, ..
            } => (commands, secrets),
            // Kubernetes repairs a pod without a connection to it.
            NodeControl::Pod(name) => {
                let Some(pods) = &self.clients.pods else {
                    return Ok(());
                };
                return pods.perform(name, action, grace).await;
            }
            NodeControl::Container(container) => {
                let handle = self.handle(container).await?;
                return match action {
                    NodeAction::Kill => handle.kill().await,
                    NodeAction::Stop => handle.stop(grace).await,
                    NodeAction::Pause => handle.pause().await,
                    NodeAction::Start
                        if matches!(handle.state().await?, NodeState::Exited { .. }) =>
                    {
                        handle.start().await
                    }
                    NodeAction::Unpause if handle.state().await? == NodeState::Paused => {
                        handle.unpause().await
                    }
                    NodeAction::Start | NodeAction::Unpause => Ok(()),
                };
            }
        };
        let words = commands.get(&action).map_or(&[][..], Vec::as_slice);
        run(words, "", self.directory, grace + COMMAND_TIMEOUT, secrets)
            .await
            .map(drop)
            .map_err(|failure| failure.into_error(action.name(), self.node))
    }
}

#[derive(Debug)]
struct CommandFailure {
    /// Worded to follow "the command".
    why: String,
    is_denied: bool,
}

impl CommandFailure {
    fn into_error(self, name: &str, node: BrokerId) -> ClusterError {
        let reason = format!("the `{name}` command of node {node} {}", self.why);
        if self.is_denied {
            ClusterError::Denied(reason)
        } else {
            ClusterError::unusable(reason)
        }
    }
}

/// Runs a command and returns its output.
async fn run(
    words: &[String],
    input: &str,
    directory: &Path,
    within: Duration,
    secrets: &[String],
) -> Result<String, CommandFailure> {
    let (program, arguments) = words.split_first().ok_or_else(|| CommandFailure {
        why: "is missing".to_owned(),
        is_denied: true,
    })?;
    let mut command = Command::new(program);
    // Its own process group keeps the terminal's Ctrl-C from interrupting it half-way.
    command
        .args(arguments)
        .current_dir(directory)
        .process_group(0);
    let finished = subprocess::run(command, input, Capture::StdoutAndStderr, within).await;
    let Finished { status, output } = finished.map_err(|error| CommandFailure {
        why: format!("cannot be started: {error}"),
        is_denied: matches!(
            error.kind(),
            ErrorKind::PermissionDenied | ErrorKind::NotFound
        ),
    })?;
    let problem = match status {
        Some(status) if status.success() => return Ok(output),
        Some(status) => format!("failed ({status})"),
        None => format!("did not exit within {} s", within.as_secs()),
    };
    let last = secret::mask_node_output(&output, words, secrets).last_line(300);
    let code = status.and_then(|status| status.code());
    Err(CommandFailure {
        why: last.map_or_else(|| problem.clone(), |line| format!("{problem}: {line}")),
        is_denied: code.is_some_and(|code| DENIAL_CODES.contains(&code)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_container_that_survives_a_fault_and_runs_that_node_is_usable() {
        for (json, expected) in [
            (
                r#"{"Id":"c9","State":{"Running":true},"Config":{"Env":["KAFKA_NODE_ID_X=5","KAFKA_CFG_NODE_ID=2"]}}"#,
                "c9",
            ),
            (r#"{"Id":"c9","State":{"Running":true}}"#, "c9"),
            (
                r#"{"Id":"c9","State":{"Running":true},"Config":{"Env":["KAFKA_NODE_ID=3"]}}"#,
                "runs node 3",
            ),
            (
                r#"{"Id":"c9","State":{"Running":true},"HostConfig":{"AutoRemove":true}}"#,
                "without --rm",
            ),
            (
                r#"{"Id":"c9","State":{"Running":true,"Paused":true}}"#,
                "is not running",
            ),
            ("null", "does not exist"),
        ] {
            let outcome = usable(BrokerId(2), "k", serde_json::from_str(json).unwrap())
                .map(|container| container.id);
            assert_eq!(outcome.is_ok(), expected == "c9", "{json}");
            assert!(
                outcome.unwrap_or_else(|why| why).contains(expected),
                "{json}"
            );
        }
    }

    #[tokio::test]
    async fn a_failed_command_shows_its_last_line_without_secrets() {
        let words = [
            "sh",
            "-c",
            "echo first; echo denied for \"$0\" >&2; exit 3",
            "made-up; true",
        ]
        .map(str::to_owned);
        let error = run(
            &words,
            "",
            Path::new("."),
            COMMAND_TIMEOUT,
            &["made-up; true".to_owned()],
        )
        .await
        .unwrap_err();
        assert_eq!(error.why, "failed (exit status: 3): denied for ********");
        assert!(
            run(
                &["./no-such-program".to_owned()],
                "",
                Path::new("."),
                COMMAND_TIMEOUT,
                &[]
            )
            .await
            .unwrap_err()
            .why
            .contains("cannot be started")
        );
    }
}
