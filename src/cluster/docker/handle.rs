//! Queries and changes the state of one node's container, whether ours or the user's.

use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerStateStatusEnum;
use bollard::query_parameters::{InspectContainerOptions, KillContainerOptionsBuilder, StartContainerOptions, StopContainerOptionsBuilder};

use crate::cluster::daemon::{Daemon, could_not, status_of};
use crate::cluster::{ClusterError, NodeState};
use crate::ids::BrokerId;

/// Maximum retries of a pause, and the delay before each.
const FREEZE_RETRIES_MAX: u32 = 10;
const FREEZE_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(in crate::cluster) struct Handle {
    pub(in crate::cluster) daemon: Daemon,
    pub(in crate::cluster) container: String,
    pub(in crate::cluster) node: BrokerId,
}

impl Handle {
    pub(in crate::cluster) async fn kill(&self) -> Result<(), ClusterError> {
        let options = KillContainerOptionsBuilder::new().signal("SIGKILL").build();
        acted(self.node, "killed", self.daemon.client().kill_container(&self.container, Some(options)).await)
    }

    pub(in crate::cluster) async fn stop(&self, grace: Duration) -> Result<(), ClusterError> {
        self.refuse_if("stopped", ended_already).await?;
        // The engine takes whole seconds. Round up, so that a node gets at least its grace period.
        let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::new().t(seconds).build();
        acted(self.node, "stopped", self.daemon.patient_client(grace).stop_container(&self.container, Some(options)).await)
    }

    pub(in crate::cluster) async fn start(&self) -> Result<(), ClusterError> {
        self.refuse_if("started", runs_already).await?;
        acted(self.node, "started", self.daemon.client().start_container(&self.container, None::<StartContainerOptions>).await)
    }

    pub(in crate::cluster) async fn pause(&self) -> Result<(), ClusterError> {
        let mut outcome = self.daemon.client().pause_container(&self.container).await;
        for _ in 0..FREEZE_RETRIES_MAX {
            if !outcome.as_ref().is_err_and(could_not_freeze) {
                break;
            }
            tokio::time::sleep(FREEZE_BACKOFF).await;
            outcome = self.daemon.client().pause_container(&self.container).await;
        }
        acted(self.node, "paused", outcome)
    }

    pub(in crate::cluster) async fn unpause(&self) -> Result<(), ClusterError> {
        acted(self.node, "unpaused", self.daemon.client().unpause_container(&self.container).await)
    }

    /// Never returns `Disconnected`, because networks are not inspected.
    pub(in crate::cluster) async fn state(&self) -> Result<NodeState, ClusterError> {
        let state = match self.daemon.client().inspect_container(&self.container, None::<InspectContainerOptions>).await {
            Ok(response) => response.state.unwrap_or_default(),
            Err(error) if status_of(&error) == Some(404) => return Ok(NodeState::Absent),
            Err(error) => return Err(could_not(format!("inspect the container {}", self.container))(error)),
        };
        Ok(match state.status {
            Some(ContainerStateStatusEnum::PAUSED) => NodeState::Paused,
            Some(ContainerStateStatusEnum::CREATED) => NodeState::NotStarted,
            _ if state.running == Some(true) => NodeState::Running,
            _ => NodeState::Exited { code: state.exit_code.unwrap_or_default() },
        })
    }

    /// Rejects an action that would change nothing, for which the engine would report success.
    async fn refuse_if(&self, action: &'static str, no_op: fn(NodeState) -> Option<&'static str>) -> Result<(), ClusterError> {
        match no_op(self.state().await?) {
            Some(because) => Err(ClusterError::Refused { node: self.node, action, because: because.to_owned() }),
            None => Ok(()),
        }
    }
}

/// On a busy machine, the kernel may not freeze all processes before the engine gives up.
fn could_not_freeze(error: &Error) -> bool {
    matches!(error, Error::DockerResponseServerError { status_code: 500, message } if message.contains("unable to freeze"))
}

/// Converts the engine's response to an action on a node. An action that the node's state does not allow is `ClusterError::Refused`.
pub(super) fn acted(node: BrokerId, action: &'static str, outcome: Result<(), Error>) -> Result<(), ClusterError> {
    match outcome {
        Err(Error::DockerResponseServerError { status_code: 409, message }) => {
            Err(ClusterError::Refused { node, action, because: message })
        }
        Err(error) if status_of(&error) == Some(404) => {
            Err(ClusterError::Refused { node, action, because: "its container no longer exists".to_owned() })
        }
        other => other.map_err(could_not(format!("change the state of node {node} to {action}"))),
    }
}

fn ended_already(state: NodeState) -> Option<&'static str> {
    matches!(state, NodeState::Exited { .. } | NodeState::NotStarted).then_some("it is not running")
}

fn runs_already(state: NodeState) -> Option<&'static str> {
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
    fn only_a_freeze_that_came_too_late_is_tried_again() {
        let said = "Cannot pause container c9: OCI runtime pause failed: unable to freeze: unknown";
        let error = |status_code, message: &str| Error::DockerResponseServerError { status_code, message: message.to_owned() };
        assert!(could_not_freeze(&error(500, said)));
        assert!(!could_not_freeze(&error(409, said)));
        assert!(!could_not_freeze(&error(500, "Container c9 is already paused")));
    }
}
