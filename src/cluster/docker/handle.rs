//! Queries and changes the state of one node's container, whether ours or the user's.

use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerStateStatusEnum;
use bollard::query_parameters::{InspectContainerOptions, KillContainerOptionsBuilder, StartContainerOptions, StopContainerOptionsBuilder};

use crate::cluster::daemon::{Daemon, engine_error, status_of};
use crate::cluster::{ClusterError, NodeState};
use crate::ids::BrokerId;

/// Maximum retries of a pause, and the delay before each.
const FREEZE_RETRIES_MAX: u32 = 10;
const FREEZE_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(in crate::cluster) struct ContainerHandle {
    pub(in crate::cluster) daemon: Daemon,
    pub(in crate::cluster) container: String,
    pub(in crate::cluster) node: BrokerId,
}

impl ContainerHandle {
    pub(in crate::cluster) async fn kill(&self) -> Result<(), ClusterError> {
        let options = KillContainerOptionsBuilder::new().signal("SIGKILL").build();
        action_result(self.node, "killed", self.daemon.client().kill_container(&self.container, Some(options)).await)
    }

    pub(in crate::cluster) async fn stop(&self, grace: Duration) -> Result<(), ClusterError> {
        self.reject_if("stopped", already_stopped).await?;
        // The engine takes whole seconds. Round up, so that a node gets at least its grace period.
        let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::new().t(seconds).build();
        action_result(
            self.node,
            "stopped",
            self.daemon.client_with_extra_timeout(grace).stop_container(&self.container, Some(options)).await,
        )
    }

    pub(in crate::cluster) async fn start(&self) -> Result<(), ClusterError> {
        self.reject_if("started", already_running).await?;
        action_result(self.node, "started", self.daemon.client().start_container(&self.container, None::<StartContainerOptions>).await)
    }

    pub(in crate::cluster) async fn pause(&self) -> Result<(), ClusterError> {
        let mut outcome = self.daemon.client().pause_container(&self.container).await;
        for _ in 0..FREEZE_RETRIES_MAX {
            if !outcome.as_ref().is_err_and(is_freeze_timeout) {
                break;
            }
            tokio::time::sleep(FREEZE_BACKOFF).await;
            outcome = self.daemon.client().pause_container(&self.container).await;
        }
        action_result(self.node, "paused", outcome)
    }

    pub(in crate::cluster) async fn unpause(&self) -> Result<(), ClusterError> {
        action_result(self.node, "unpaused", self.daemon.client().unpause_container(&self.container).await)
    }

    /// Never returns `Disconnected`, because networks are not inspected.
    pub(in crate::cluster) async fn state(&self) -> Result<NodeState, ClusterError> {
        let state = match self.daemon.client().inspect_container(&self.container, None::<InspectContainerOptions>).await {
            Ok(response) => response.state.unwrap_or_default(),
            Err(error) if status_of(&error) == Some(404) => return Ok(NodeState::Absent),
            Err(error) => return Err(engine_error(format!("inspect the container {}", self.container))(error)),
        };
        Ok(match state.status {
            Some(ContainerStateStatusEnum::PAUSED) => NodeState::Paused,
            Some(ContainerStateStatusEnum::CREATED) => NodeState::NotStarted,
            _ if state.running == Some(true) => NodeState::Running,
            _ => NodeState::Exited { code: state.exit_code.unwrap_or_default() },
        })
    }

    /// Rejects an action that would change nothing, for which the engine would report success.
    async fn reject_if(&self, action: &'static str, no_op: fn(NodeState) -> Option<&'static str>) -> Result<(), ClusterError> {
        match no_op(self.state().await?) {
            Some(because) => Err(ClusterError::Refused { node: self.node, action, because: because.to_owned() }),
            None => Ok(()),
        }
    }
}

/// On a busy machine, the kernel may not freeze all processes before the engine gives up.
fn is_freeze_timeout(error: &Error) -> bool {
    matches!(error, Error::DockerResponseServerError { status_code: 500, message } if message.contains("unable to freeze"))
}

/// Converts the engine's response to an action on a node. An action that the node's state does not allow is `ClusterError::Refused`.
pub(super) fn action_result(node: BrokerId, action: &'static str, outcome: Result<(), Error>) -> Result<(), ClusterError> {
    match outcome {
        Err(Error::DockerResponseServerError { status_code: 409, message }) => {
            Err(ClusterError::Refused { node, action, because: message })
        }
        Err(error) if status_of(&error) == Some(404) => {
            Err(ClusterError::Refused { node, action, because: "its container no longer exists".to_owned() })
        }
        other => other.map_err(engine_error(format!("change the state of node {node} to {action}"))),
    }
}

fn already_stopped(state: NodeState) -> Option<&'static str> {
    matches!(state, NodeState::Exited { .. } | NodeState::NotStarted).then_some("it is not running")
}

fn already_running(state: NodeState) -> Option<&'static str> {
    match state {
        NodeState::Running | NodeState::Disconnected => Some("it is already running"),
        NodeState::Paused => Some("it is paused, not stopped"),
        NodeState::Exited { .. } | NodeState::NotStarted | NodeState::Absent => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_freeze_timeout_is_retried() {
        let output = "Cannot pause container c9: OCI runtime pause failed: unable to freeze: unknown";
        let error = |status_code, message: &str| Error::DockerResponseServerError { status_code, message: message.to_owned() };
        assert!(is_freeze_timeout(&error(500, output)));
        assert!(!is_freeze_timeout(&error(409, output)));
        assert!(!is_freeze_timeout(&error(500, "Container c9 is already paused")));
    }
}
