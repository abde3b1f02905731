//! Queries and changes the state of one node's container, whether ours or the user's.

use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerStateStatusEnum;
use bollard::query_parameters::{KillContainerOptionsBuilder, StopContainerOptionsBuilder};

use crate::daemon::{Daemon, engine_error, if_exists, status_of};
use crate::{ClusterError, NodeState};
use chaos_common::ids::BrokerId;

/// Maximum retries of a pause, and the delay before each.
const FREEZE_RETRIES_MAX: u32 = 10;
const FREEZE_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(crate) struct ContainerHandle {
    pub(crate) daemon: Daemon,
    pub(crate) container: String,
    pub(crate) node: BrokerId,
}

impl ContainerHandle {
    pub(crate) async fn kill(&self) -> Result<(), ClusterError> {
        let options = KillContainerOptionsBuilder::new().signal("SIGKILL").build();
        action_result(
            self.node,
            "killed",
            self.daemon
                .client()
                .kill_container(&self.container, Some(options))
                .await,
        )
    }

    pub(crate) async fn stop(&self, grace: Duration) -> Result<(), ClusterError> {
        // The engine reports success for a stop or a start that changes nothing.
        if matches!(
            self.state().await?,
            NodeState::Exited { .. } | NodeState::NotStarted
        ) {
            return Err(ClusterError::refused(
                self.node,
                "stopped",
                "it is not running",
            ));
        }
        // The engine takes whole seconds. Round up, so that a node gets at least its grace period.
        let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::new().t(seconds).build();
        let stopped = self
            .daemon
            .client_with_extra_timeout(grace)
            .stop_container(&self.container, Some(options))
            .await;
        action_result(self.node, "stopped", stopped)
    }

    pub(crate) async fn start(&self) -> Result<(), ClusterError> {
        match self.state().await? {
            NodeState::Running | NodeState::Disconnected => Err(ClusterError::refused(
                self.node,
                "started",
                "it is already running",
            )),
            NodeState::Paused => Err(ClusterError::refused(
                self.node,
                "started",
                "it is paused, not stopped",
            )),
            _ => action_result(
                self.node,
                "started",
                self.daemon
                    .client()
                    .start_container(&self.container, None)
                    .await,
            ),
        }
    }

    pub(crate) async fn pause(&self) -> Result<(), ClusterError> {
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

    pub(crate) async fn unpause(&self) -> Result<(), ClusterError> {
        action_result(
            self.node,
            "unpaused",
            self.daemon
                .client()
                .unpause_container(&self.container)
                .await,
        )
    }

    /// Never returns `Disconnected`, because networks are not inspected.
    pub(crate) async fn state(&self) -> Result<NodeState, ClusterError> {
        let Some(container) = if_exists(self.daemon.inspect(&self.container).await)? else {
            return Ok(NodeState::Absent);
        };
        let state = container.state.unwrap_or_default();
        Ok(match state.status {
            Some(ContainerStateStatusEnum::PAUSED) => NodeState::Paused,
            Some(ContainerStateStatusEnum::CREATED) => NodeState::NotStarted,
            _ if state.running == Some(true) => NodeState::Running,
            _ => NodeState::Exited {
                code: state.exit_code.unwrap_or_default(),
            },
        })
    }
}

/// On a busy machine, the kernel may not freeze all processes before the engine gives up.
fn is_freeze_timeout(error: &Error) -> bool {
    matches!(
        error,
        Error::DockerResponseServerError {
            status_code: 500, message
        } if message.contains("unable to freeze")
    )
}

/// Converts the engine's response to an action on a node. An action that the node's state does not
/// allow is `ClusterError::Refused`.
pub(super) fn action_result(
    node: BrokerId,
    action: &'static str,
    outcome: Result<(), Error>,
) -> Result<(), ClusterError> {
    match outcome {
        Err(Error::DockerResponseServerError {
            status_code: 409,
            message,
        }) => Err(ClusterError::refused(node, action, message)),
        Err(error) if status_of(&error) == Some(404) => Err(ClusterError::refused(
            node,
            action,
            "its container no longer exists",
        )),
        other => other.map_err(engine_error(format!(
            "change the state of node {node} to {action}"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_freeze_timeout_is_retried() {
        let output =
            "Cannot pause container c9: OCI runtime pause failed: unable to freeze: unknown";
        let error = |status_code, message: &str| Error::DockerResponseServerError {
            status_code,
            message: message.to_owned(),
        };
        assert!(is_freeze_timeout(&error(500, output)));
        assert!(!is_freeze_timeout(&error(409, output)));
        assert!(!is_freeze_timeout(&error(
            500,
            "Container c9 is already paused"
        )));
    }
}
