//! Injects faults into brokers in pods. Kubernetes restarts a broker by itself, so a start only
//! waits for that.
//!
//! Deleting a pod always sends SIGTERM first, even with a grace period of 0, which triggers a
//! controlled shutdown. A kill is therefore sent from inside the container. That is impossible if
//! the JVM is PID 1, which the kernel protects.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{Kube, KubeTarget, RbacRule, STREAM_VERBS, is_deleted, items, name_of, text};
use crate::ClusterError;
use chaos_common::ordering::CollectTree;
use chaos_model::{NodeAction, PodSelector};

/// Time for Kubernetes to schedule a pod again, attach its volume and start its container.
pub(crate) const RESTART_TIMEOUT: Duration = Duration::from_secs(300);

/// Time for the API server to show that a container has ended, on top of the grace period.
const EXIT_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Sets `pid` to the broker's JVM.
const FIND_JVM: &str = "for p in /proc/[0-9]*; do read -r name <$p/comm && [ \"$name\" = java ] \
                        && grep -q kafka.Kafka $p/cmdline && pid=${p#/proc/}; done";

/// The RBAC rules that broker faults need. `pods/exec` is used to identify each pod's node and to
/// send SIGKILL.
pub const RULES: [RbacRule; 2] = [
    ("", "pods", &["delete", "get", "list"]),
    ("", "pods/exec", STREAM_VERBS),
];

#[derive(Debug)]
pub(crate) struct BrokerPods {
    kube: Kube,
    /// By name, as they were at the start of the run.
    pods: BTreeMap<String, Value>,
    /// The pods whose JVM cannot be sent SIGKILL directly.
    unkillable: BTreeSet<String>,
}

impl BrokerPods {
    /// Finds and checks the pods, without changing anything.
    pub(crate) async fn find(
        target: &KubeTarget,
        pods: &PodSelector,
        kills: bool,
    ) -> Result<Self, ClusterError> {
        let target = KubeTarget {
            namespace: pods.namespace.clone().or_else(|| target.namespace.clone()),
            ..target.clone()
        };
        let kube = Kube::connect(&target, &RULES).await?;
        let found = kube.list("pods", ("labelSelector", &pods.selector)).await?;
        check(&found).map_err(|why| {
            ClusterError::misuse(format!(
                "the pods `{}` in the {}: {why}",
                pods.selector,
                kube.context()
            ))
        })?;
        let probe = format!("{FIND_JVM}; echo $pid");
        let probes = found.iter().filter(|_| kills).map(async |pod| {
            let pid = kube.shell(name_of(pod), container_of(pod), &probe).await?;
            Ok::<_, ClusterError>(
                (!pid.trim().parse().is_ok_and(|pid: u32| pid > 1))
                    .then(|| name_of(pod).to_owned()),
            )
        });
        let unkillable = try_join_all(probes)
            .await?
            .into_iter()
            .flatten()
            .collect_tree();
        Ok(Self {
            pods: found
                .into_iter()
                .map(|pod| (name_of(&pod).to_owned(), pod))
                .collect_tree(),
            kube,
            unkillable,
        })
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.pods.keys().map(String::as_str)
    }

    pub(crate) fn context(&self) -> String {
        self.kube.context()
    }

    /// The output of a script in Kafka's container. `name` is one of [`Self::names`].
    pub(crate) async fn shell(&self, name: &str, script: &str) -> Result<String, ClusterError> {
        self.kube
            .shell(name, container_of(&self.pods[name]), script)
            .await
    }

    pub(crate) fn is_persistent(&self, name: &str, directory: &str) -> bool {
        is_persistent(&self.pods[name], directory)
    }

    pub(crate) fn can_kill(&self, name: &str) -> bool {
        !self.unkillable.contains(name)
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let pod = self.unkillable.first()?;
        Some(format!(
            "`kill` cannot send SIGKILL to Kafka in the pod {pod}, and deletes the pod with a \
             grace period of 1 s instead. The broker may hand over its partitions first, so \
             outages can be shorter than in a crash. To kill it directly, set \
             `shareProcessNamespace: true`"
        ))
    }

    /// A fault returns when the container has exited, and a start when its replacement is running.
    pub(crate) async fn perform(
        &self,
        name: &str,
        action: NodeAction,
        grace: Duration,
    ) -> Result<(), ClusterError> {
        if action == NodeAction::Start {
            return self
                .until(name, RESTART_TIMEOUT, "restarted", |pod| {
                    running(pod).is_some() && !is_deleted(pod)
                })
                .await;
        }
        let pod = self.kube.get("pods", name).await?;
        let before = running(&pod)
            .filter(|_| !is_deleted(&pod))
            .ok_or_else(|| ClusterError::unusable(format!("the pod {name} is not running")))?;
        if action == NodeAction::Kill && self.can_kill(name) {
            self.kube
                .shell(
                    name,
                    container_of(&pod),
                    &format!("{FIND_JVM}; kill -9 $pid"),
                )
                .await?;
        } else {
            // With 0, the API server would forget the pod while its broker still runs, and a second
            // one could start on the same volume.
            let seconds = grace.as_millis().div_ceil(1_000).max(1);
            self.kube
                .delete(
                    "pods",
                    name,
                    &json!(
                        {
                            "gracePeriodSeconds": seconds,
                            "preconditions": { "uid": pod["metadata"]["uid"] }
                        }
                    ),
                )
                .await?;
        }
        self.until(name, grace + EXIT_TIMEOUT, "ended", |pod| {
            running(pod) != Some(before)
        })
        .await
    }

    async fn until(
        &self,
        name: &str,
        within: Duration,
        what: &str,
        holds: impl Fn(&Value) -> bool,
    ) -> Result<(), ClusterError> {
        let mut problem = String::new();
        let polls = async {
            loop {
                match self.kube.get("pods", name).await {
                    Ok(pod) if holds(&pod) => return,
                    Ok(_) => problem = format!("see `kubectl describe pod {name}`"),
                    Err(error) => problem = error.to_string(),
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let outcome = timeout(within, polls).await;
        outcome.map_err(|_| {
            ClusterError::unusable(format!(
                "the container of the pod {name} has not {what} after {} s; {problem}",
                within.as_secs()
            ))
        })
    }
}

/// The container that runs Kafka: the one with that name, or else the one that `kubectl` would
/// choose.
fn container_of(pod: &Value) -> &str {
    let mut names = items(&pod["spec"]["containers"])
        .iter()
        .map(|container| text(&container["name"]));
    let default =
        pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    names
        .clone()
        .find(|name| *name == "kafka")
        .or(default)
        .or(names.next())
        .unwrap_or_default()
}

/// The ID of Kafka's container while it runs. It changes with every restart.
fn running(pod: &Value) -> Option<&str> {
    let status = items(&pod["status"]["containerStatuses"])
        .iter()
        .find(|status| status["name"] == container_of(pod))?;
    status["containerID"]
        .as_str()
        .filter(|_| status["state"]["running"].is_object())
}

/// Whether a directory of Kafka's container outlives the pod.
fn is_persistent(pod: &Value, directory: &str) -> bool {
    let container = items(&pod["spec"]["containers"])
        .iter()
        .find(|container| container["name"] == container_of(pod));
    let mounts = container
        .into_iter()
        .flat_map(|container| items(&container["volumeMounts"]));
    let mounts = mounts.filter(|mount| Path::new(directory).starts_with(text(&mount["mountPath"])));
    let Some(mount) = mounts.max_by_key(|mount| text(&mount["mountPath"]).len()) else {
        return false;
    };
    let is_kept = |volume: &Value| {
        volume["name"] == mount["name"]
            && volume["emptyDir"].is_null()
            && volume["ephemeral"].is_null()
    };
    items(&pod["spec"]["volumes"]).iter().any(is_kept)
}

fn check(pods: &[Value]) -> Result<(), String> {
    for pod in pods {
        let name = name_of(pod);
        if !items(&pod["metadata"]["ownerReferences"])
            .iter()
            .any(|owner| ["StatefulSet", "StrimziPodSet"].contains(&text(&owner["kind"])))
        {
            return Err(format!(
                "{name} belongs to no StatefulSet or StrimziPodSet, so it would not return under \
                 its name"
            ));
        }
        if running(pod).is_none() || is_deleted(pod) {
            return Err(format!("{name} is not running; repair the cluster first"));
        }
    }
    if pods.is_empty() {
        Err("there are none; check the selector with `kubectl get pods -l`".to_owned())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, owner: &str, state: &str) -> Value {
        json!({
            "metadata": { "name": name, "ownerReferences": [{ "kind": owner }] },
            "spec": { "containers": [{ "name": "exporter" }, { "name": "kafka" }] },
            "status": { "containerStatuses": [
                { "name": "exporter", "containerID": "e", "state": { "running": {} } },
                { "name": "kafka", "containerID": "k", "state": { state: {} } },
            ] },
        })
    }

    #[test]
    fn pods_that_would_not_return_are_rejected() {
        assert_eq!(
            check(&[
                pod("kafka-0", "StatefulSet", "running"),
                pod("main-pool-7", "StrimziPodSet", "running")
            ]),
            Ok(())
        );
        for (pods, expected) in [
            (vec![], "there are none"),
            (
                vec![pod("kafka-1", "ReplicaSet", "running")],
                "would not return",
            ),
            (
                vec![pod("kafka-1", "StatefulSet", "waiting")],
                "is not running",
            ),
        ] {
            let error = check(&pods).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn only_the_innermost_volume_decides_whether_data_outlives_the_pod() {
        let mut pod = pod("kafka-0", "StatefulSet", "running");
        pod["spec"]["volumes"] = json!(
            [
                { "name": "claim", "persistentVolumeClaim": {} },
                { "name": "scratch", "emptyDir": {} }
            ]
        );
        pod["spec"]["containers"][1]["volumeMounts"] = json!(
            [
                { "name": "claim", "mountPath": "/data" },
                { "name": "scratch", "mountPath": "/data/tmp" }
            ]
        );
        assert_eq!(
            ["/data/kafka", "/data/tmp/kafka", "/data2"]
                .map(|directory| is_persistent(&pod, directory)),
            [true, false, false]
        );
    }
}
