//! Interprets the status of a worker's pod. Pure.

use serde_json::Value;

use super::last_line;
use super::protocol::GREETING;
use chaos_cluster::kubernetes::{is_deleted, items, text};

/// Registry errors for which a retry cannot help.
const FINAL_PULL_ERRORS: [&str; 6] = [
    "not found",
    "manifest unknown",
    "does not exist",
    "denied",
    "unauthorized",
    "no such host",
];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum PodStatus {
    Starting,
    /// An autoscaler may still add a node.
    Unschedulable(String),
    /// The kubelet retries with backoff. The text continues a sentence that starts with "the pod".
    PullFailed(String),
    Running,
    /// The text continues a sentence that starts with "the pod".
    Failed(String),
}

/// The worker's number, from 1.
pub(super) fn worker_of(pod: &Value) -> Option<u32> {
    text(&pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"])
        .parse::<u32>()
        .ok()?
        .checked_add(1)
}

pub(super) fn status_of(pod: &Value) -> PodStatus {
    let status = &pod["status"];
    let condition = |kind: &str, holds: &str| {
        items(&status["conditions"])
            .iter()
            .find(|condition| condition["type"] == kind && condition["status"] == holds)
    };
    let container = items(&status["containerStatuses"])
        .iter()
        .find(|container| container["name"] == "worker");
    let state = container.map_or(&Value::Null, |container| &container["state"]);
    let message = |status: &Value| last_line(text(&status["message"]));
    let ended = &state["terminated"];
    let waiting = &state["waiting"];
    PodStatus::Failed(match text(&waiting["reason"]) {
        _ if is_deleted(pod) => condition("DisruptionTarget", "True").map_or_else(
            || "was deleted".to_owned(),
            |by| format!("was evicted: {}", message(by)),
        ),
        _ if ended["exitCode"] == 2 => {
            format!("has an image whose chaos has no workers; it must be {GREETING}")
        }
        _ if ended["reason"] == "OOMKilled" => {
            "ran out of memory; raise --worker-memory or --workers".to_owned()
        }
        _ if ended["reason"] == "StartError" => format!(
            "cannot start: {}; the image's entry point must be chaos",
            message(ended)
        ),
        _ if ended.is_object() => {
            format!("exited with code {}: {}", ended["exitCode"], message(ended))
                .trim_end_matches(": ")
                .to_owned()
        }
        _ if status["phase"] == "Failed" => format!("failed: {}", message(status)),
        reason @ ("ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull"
        | "InvalidImageName") => {
            let why = format!(
                "cannot pull its image ({reason}): {}; check --worker-image and \
                 --image-pull-secret",
                message(waiting)
            );
            let details = text(&waiting["message"]).to_lowercase();
            if matches!(reason, "ErrImagePull" | "ImagePullBackOff")
                && !FINAL_PULL_ERRORS
                    .iter()
                    .any(|error| details.contains(error))
            {
                return PodStatus::PullFailed(why);
            }
            why
        }
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            format!("cannot start: {}", message(waiting))
        }
        _ if state["running"].is_object() => return PodStatus::Running,
        _ => {
            return condition("PodScheduled", "False").map_or(PodStatus::Starting, |why| {
                PodStatus::Unschedulable(message(why))
            });
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_obstacle_is_named() {
        let container = |state: Value| {
            json!(
                { "status": { "containerStatuses": [{ "name": "worker", "state": state }] } }
            )
        };
        let unschedulable = json!(
            {
                "status": {
                    "conditions": [
                        { "type": "PodScheduled", "status": "False", "message": "0/1 nodes" }
                    ]
                }
            }
        );
        assert_eq!(
            status_of(&unschedulable),
            PodStatus::Unschedulable("0/1 nodes".to_owned())
        );
        assert_eq!(
            status_of(&container(
                json!({ "waiting": { "reason": "ContainerCreating" } })
            )),
            PodStatus::Starting
        );
        assert_eq!(
            status_of(&container(json!({ "running": {} }))),
            PodStatus::Running
        );
        for (reason, message) in [
            ("ErrImagePull", "pull QPS exceeded"),
            ("ImagePullBackOff", "Back-off pulling image"),
        ] {
            let status = status_of(&container(
                json!({ "waiting": { "reason": reason, "message": message } }),
            ));
            assert!(matches!(status, PodStatus::PullFailed(_)), "{status:?}");
        }
        for (pod, expected) in [
            (
                container(
                    json!({ "waiting": { "reason": "ErrImagePull", "message": "not found" } }),
                ),
                "(ErrImagePull): not found; check",
            ),
            (
                container(json!(
                    {
                        "waiting": {
                            "reason": "CreateContainerConfigError",
                            "message": "will run as root"
                        }
                    }
                )),
                "as root",
            ),
            (
                container(json!({ "terminated": { "exitCode": 2 } })),
                "has no workers",
            ),
            (
                container(json!({ "terminated": { "exitCode": 137, "reason": "OOMKilled" } })),
                "raise --worker-memory",
            ),
            (
                container(
                    json!({ "terminated": { "exitCode": 1, "message": "error: why\nmore\n" } }),
                ),
                "exited with code 1: error: why",
            ),
            (
                json!({ "metadata": { "deletionTimestamp": "now" } }),
                "was deleted",
            ),
            (
                json!({ "status": { "phase": "Failed", "message": "low on disk" } }),
                "failed: low on disk",
            ),
        ] {
            assert!(
                matches!(status_of(&pod), PodStatus::Failed(why) if why.contains(expected)),
                "{:?}",
                status_of(&pod)
            );
        }
    }
}
