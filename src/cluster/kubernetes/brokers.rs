//! Faults on brokers in pods. Kubernetes restarts a broker by itself, so a start only waits for that.
//!
//! Deleting a pod always sends SIGTERM first, even with a grace period of 0, and Kafka then hands over its partitions. A kill is therefore
//! sent from inside the container. That is impossible if the JVM is the container's first process, which the kernel protects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{Kube, Rule, STREAM_VERBS, Target, is_deleted, items, name_of, text};
use crate::cluster::{ClusterError, Node};
use crate::ids::BrokerId;
use crate::model::{NodeAction, PodSelector};

/// Time for Kubernetes to schedule a pod again, attach its volume and start its container.
pub(crate) const RESTART_WITHIN: Duration = Duration::from_secs(300);

/// Time for the API server to show that a container has ended, on top of the grace period.
const END_WITHIN: Duration = Duration::from_secs(45);
const POLL_EVERY: Duration = Duration::from_millis(200);

/// Sets `pid` to the broker's JVM.
const FIND_JVM: &str = "for p in /proc/[0-9]*; do read -r name <$p/comm && [ \"$name\" = java ] && grep -q kafka.Kafka $p/cmdline && \
                        pid=${p#/proc/}; done";

/// What faults on brokers need. Only a kill runs a command.
pub(crate) fn rules(kills: bool) -> Vec<Rule> {
    [("", "pods", &["delete", "get", "list"][..])].into_iter().chain(kills.then_some(("", "pods/exec", STREAM_VERBS))).collect()
}

#[derive(Debug)]
pub(crate) struct BrokerPods {
    kube: Kube,
    /// The name of each node's pod.
    pub(crate) names: BTreeMap<BrokerId, String>,
    /// The pods whose JVM cannot be sent SIGKILL directly.
    unkillable: BTreeSet<String>,
}

impl BrokerPods {
    /// Changes nothing.
    pub(crate) async fn find(target: &Target, pods: &PodSelector, nodes: &[Node], kills: bool) -> Result<Self, ClusterError> {
        let target = Target { namespace: pods.namespace.clone().or_else(|| target.namespace.clone()), ..target.clone() };
        let kube = Kube::connect(&target, &rules(kills)).await?;
        let found = kube.list("pods", ("labelSelector", &pods.selector)).await?;
        let context = |why| ClusterError::misuse(format!("the pods `{}` in the namespace `{}`: {why}", pods.selector, kube.namespace));
        let mapped = map(&found, nodes).map_err(context)?;
        let probe = format!("{FIND_JVM}; echo $pid");
        let probes = mapped.values().filter(|_| kills).map(async |pod| {
            let pid = kube.shell(name_of(pod), container_of(pod), &probe).await?;
            Ok::<_, ClusterError>((!pid.trim().parse().is_ok_and(|pid: u32| pid > 1)).then(|| name_of(pod).to_owned()))
        });
        let unkillable = try_join_all(probes).await?.into_iter().flatten().collect();
        Ok(Self { names: mapped.into_iter().map(|(node, pod)| (node, name_of(pod).to_owned())).collect(), kube, unkillable })
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let pod = self.unkillable.first()?;
        Some(format!(
            "`kill` cannot send SIGKILL to Kafka in the pod {pod}, and deletes the pod with a grace period of 1 s instead. The broker may \
             hand over its partitions first, so outages can be shorter than in a crash. To kill it directly, give its image a shell and set \
             `shareProcessNamespace: true`"
        ))
    }

    /// A fault returns when the container has ended, and a start when the next one runs.
    pub(crate) async fn perform(&self, name: &str, action: NodeAction, grace: Duration) -> Result<(), ClusterError> {
        if action == NodeAction::Start {
            return self.until(name, RESTART_WITHIN, "restarted", |pod| running(pod).is_some() && !is_deleted(pod)).await;
        }
        let pod = self.kube.get("pods", name).await?;
        let before =
            running(&pod).filter(|_| !is_deleted(&pod)).ok_or_else(|| ClusterError::unusable(format!("the pod {name} is not running")))?;
        if action == NodeAction::Kill && !self.unkillable.contains(name) {
            self.kube.shell(name, container_of(&pod), &format!("{FIND_JVM}; kill -9 $pid")).await?;
        } else {
            // With 0, the API server would forget the pod while its broker still runs, and a second one could start on the same volume.
            let seconds = grace.as_millis().div_ceil(1_000).max(1);
            self.kube
                .delete("pods", name, &json!({ "gracePeriodSeconds": seconds, "preconditions": { "uid": pod["metadata"]["uid"] } }))
                .await?;
        }
        self.until(name, grace + END_WITHIN, "ended", |pod| running(pod) != Some(before)).await
    }

    async fn until(&self, name: &str, within: Duration, what: &str, holds: impl Fn(&Value) -> bool) -> Result<(), ClusterError> {
        let mut problem = String::new();
        let polls = async {
            loop {
                match self.kube.get("pods", name).await {
                    Ok(pod) if holds(&pod) => return,
                    Ok(_) => problem = format!("see `kubectl describe pod {name}`"),
                    Err(error) => problem = error.to_string(),
                }
                sleep(POLL_EVERY).await;
            }
        };
        let outcome = timeout(within, polls).await;
        outcome.map_err(|_| {
            ClusterError::unusable(format!("the container of the pod {name} has not {what} after {} s; {problem}", within.as_secs()))
        })
    }
}

/// The container that runs Kafka: the one with that name, or else the one that `kubectl` would choose.
fn container_of(pod: &Value) -> &str {
    let mut names = items(&pod["spec"]["containers"]).iter().map(|container| text(&container["name"]));
    let default = pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    names.clone().find(|name| *name == "kafka").or(default).or(names.next()).unwrap_or_default()
}

/// The ID of that container, while it runs. Every restart has a new one.
fn running(pod: &Value) -> Option<&str> {
    let status = items(&pod["status"]["containerStatuses"]).iter().find(|status| status["name"] == container_of(pod))?;
    status["containerID"].as_str().filter(|_| status["state"]["running"].is_object())
}

/// A pod runs the broker that advertises its name or IP address. Otherwise its name ends with the node ID, as with Strimzi and most
/// StatefulSets.
fn map<'p>(pods: &'p [Value], nodes: &[Node]) -> Result<BTreeMap<BrokerId, &'p Value>, String> {
    let mut mapped = BTreeMap::new();
    for pod in pods {
        let name = name_of(pod);
        let is_advertised =
            |host: &str| host.split('.').next() == Some(name) || (pod["status"]["podIP"] == host && pod["spec"]["hostNetwork"] != true);
        let advertised = nodes.iter().find(|node| node.client_listener.as_ref().is_some_and(|listener| is_advertised(&listener.host)));
        let numbered = || nodes.iter().find(|node| name.rsplit('-').next().and_then(|suffix| suffix.parse().ok()) == Some(node.id.0));
        let node = advertised.or_else(numbered).ok_or_else(|| {
            format!("no node has the address of {name}, or the ID that its name ends with; select only the pods of Kafka's nodes")
        })?;
        if let Some(other) = mapped.insert(node.id, pod) {
            return Err(format!(
                "both {} and {name} appear to run node {}; select only the pods of this cluster's brokers",
                name_of(other),
                node.id
            ));
        }
        if !items(&pod["metadata"]["ownerReferences"]).iter().any(|owner| ["StatefulSet", "StrimziPodSet"].contains(&text(&owner["kind"])))
        {
            return Err(format!("{name} belongs to no StatefulSet or StrimziPodSet, so it would not return under its name"));
        }
        if running(pod).is_none() || is_deleted(pod) {
            return Err(format!("{name} is not running; repair the cluster first"));
        }
    }
    if mapped.is_empty() { Err("there are none; check the selector with `kubectl get pods -l`".to_owned()) } else { Ok(mapped) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::HostPort;

    fn pod(name: &str, owner: &str, state: &str) -> Value {
        json!({
            "metadata": { "name": name, "ownerReferences": [{ "kind": owner }] },
            "spec": { "containers": [{ "name": "exporter" }, { "name": "kafka" }] },
            "status": { "podIP": format!("ip-of-{name}"), "containerStatuses": [
                { "name": "exporter", "containerID": "e", "state": { "running": {} } },
                { "name": "kafka", "containerID": "k", "state": { state: {} } },
            ] },
        })
    }

    fn mapped(pods: &[Value], brokers: &[(i32, &str)]) -> Result<Vec<(i32, String)>, String> {
        let nodes: Vec<Node> = brokers.iter().map(|(id, host)| Node::broker(BrokerId(*id), HostPort::new(host, 9092))).collect();
        Ok(map(pods, &nodes)?.into_iter().map(|(node, pod)| (node.0, name_of(pod).to_owned())).collect())
    }

    #[test]
    fn the_advertised_address_takes_precedence_over_the_number_in_the_name() {
        let pods = ["kafka-0", "kafka-1"].map(|name| pod(name, "StatefulSet", "running"));
        let expected = |first, second| Ok(vec![(first, "kafka-0".to_owned()), (second, "kafka-1".to_owned())]);
        assert_eq!(mapped(&pods, &[(1, "kafka-0.headless.svc"), (2, "ip-of-kafka-1")]), expected(1, 2));
        assert_eq!(mapped(&pods, &[(0, "balancer"), (1, "balancer")]), expected(0, 1));
        assert_eq!(mapped(&[pod("main-pool-7", "StrimziPodSet", "running")], &[(7, "route")]), Ok(vec![(7, "main-pool-7".to_owned())]));
    }

    #[test]
    fn pods_that_could_be_mistaken_or_would_not_return_are_rejected() {
        let set = |name| pod(name, "StatefulSet", "running");
        for (pods, expected) in [
            (vec![], "there are none"),
            (vec![set("kafka-0"), set("kafka-1")], "no node has the address of kafka-0"),
            (vec![set("kafka-1"), set("zookeeper-1")], "both kafka-1 and zookeeper-1"),
            (vec![pod("kafka-1", "ReplicaSet", "running")], "would not return"),
            (vec![pod("kafka-1", "StatefulSet", "waiting")], "is not running"),
        ] {
            let error = mapped(&pods, &[(1, "balancer"), (2, "balancer")]).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
