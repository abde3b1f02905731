//! The Kubernetes objects of a run's workers. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use chaos_cluster::kubernetes::{self, KubeTarget, RbacRule, STREAM_VERBS};
use chaos_common::ordering::CollectTree;
use chaos_plan::Scenario;

/// The argument of a worker in a pod.
pub(super) const IN_POD: &str = "pod";
/// A worker listens only on the pod's loopback interface, which the API server reaches by port
/// forwarding.
pub(super) const PORT: u16 = 7477;
pub(super) const CREDENTIALS_FILE: &str = "/var/run/secrets/chaos/credentials.json";
const RUN_LABEL: &str = "io.kafka-chaos.run";

/// After a pod is scheduled, this covers pulling its image.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(300);

/// Kubernetes removes a finished Job after this delay, which lets the coordinator read why a pod
/// failed.
const KEPT_SECONDS: u32 = 10;

/// An evicted worker is not replaced, so Karpenter and the Cluster Autoscaler must leave it alone.
const NO_EVICTION: [(&str, &str); 2] = [
    ("karpenter.sh/do-not-disrupt", "true"),
    ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
];

/// Events explain why a Job creates no pods.
pub(super) const RULES: [RbacRule; 5] = [
    ("batch", "jobs", &["create", "delete"]),
    ("", "secrets", &["create"]),
    ("", "pods", &["list"]),
    ("", "pods/portforward", STREAM_VERBS),
    ("", "events", &["list"]),
];

#[derive(Clone, Debug, Default)]
pub struct JobSettings {
    pub target: KubeTarget,
    pub image: String,
    pub pull_secrets: Vec<String>,
    pub cpu: String,
    pub memory: String,
    pub node_selector: BTreeMap<String, String>,
    pub tolerations: Vec<Toleration>,
    pub annotations: BTreeMap<String, String>,
    /// How long a pod may be unschedulable.
    pub schedule_within: Duration,
}

/// A taint that the pods tolerate. Without a value or an effect, any matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Toleration {
    pub key: String,
    pub value: Option<String>,
    pub effect: Option<String>,
}

impl Toleration {
    fn manifest(&self) -> Value {
        let operator = if self.value.is_some() {
            "Equal"
        } else {
            "Exists"
        };
        let fields = [
            ("key", Some(self.key.as_str())),
            ("operator", Some(operator)),
            ("value", self.value.as_deref()),
            ("effect", self.effect.as_deref()),
        ];
        fields
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect()
    }
}

/// Names the Job and its Secret.
pub(super) fn name(run: &str) -> String {
    format!("chaos-{run}-workers")
}

pub(super) fn selector(run: &str) -> String {
    format!("{RUN_LABEL}={run}")
}

impl JobSettings {
    /// The Role, the Job and its Secret without the credentials.
    pub fn preview(&self, count: u32, plan: &Scenario) -> [Value; 3] {
        let role = kubernetes::role("chaos-workers", self.target.namespace.as_deref(), &RULES);
        [
            role,
            self.job(count, plan, "RUN"),
            self.secret("RUN", "UID", "********"),
        ]
    }

    fn metadata(&self, run: &str) -> Value {
        let mut metadata = kubernetes::metadata(&name(run), self.target.namespace.as_deref());
        metadata["labels"] = json!({ "app.kubernetes.io/name": "chaos-worker", RUN_LABEL: run });
        metadata
    }

    pub(super) fn job(&self, count: u32, plan: &Scenario, run: &str) -> Value {
        let (folder, _) = CREDENTIALS_FILE.rsplit_once('/').unwrap_or_default();
        let container = json!({
            "name": "worker",
            "image": self.image,
            "args": ["worker", "--", IN_POD],
            // A CPU limit would throttle the worker and make its records late.
            "resources": {
                "requests": { "cpu": self.cpu, "memory": self.memory },
                "limits": { "memory": self.memory }
            },
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": { "drop": ["ALL"] }
            },
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{ "name": "credentials", "mountPath": folder, "readOnly": true }],
        });
        let pod = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 5,
            "securityContext": {
                "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" }
            },
            "nodeSelector": self.node_selector,
            "tolerations": self.tolerations.iter().map(Toleration::manifest).collect::<Vec<_>>(),
            "imagePullSecrets": self.pull_secrets.iter().map(
                |name| json!({ "name": name })
            ).collect::<Vec<_>>(),
            "containers": [container],
            "volumes": [{ "name": "credentials", "secret": { "secretName": name(run) } }],
        });
        // The deadline ends pods that never start once the coordinator is gone. A running worker
        // detects a lost coordinator itself.
        let deadline = plan
            .timeline()
            .end_at
            .most
            .saturating_add(self.schedule_within + START_TIMEOUT + Duration::from_secs(3_600));
        let given = self
            .annotations
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()));
        let annotations: BTreeMap<&str, &str> = NO_EVICTION.into_iter().chain(given).collect_tree();
        let spec = json!({
            "completionMode": "Indexed",
            "completions": count,
            "parallelism": count,
            // A failed worker is not replaced and does not fail the other workers.
            "backoffLimitPerIndex": 0,
            "activeDeadlineSeconds": deadline.as_secs().min(u32::MAX.into()),
            "ttlSecondsAfterFinished": KEPT_SECONDS,
            "template": {
                "metadata": { "labels": self.metadata(run)["labels"], "annotations": annotations },
                "spec": pod
            },
        });
        json!(
            {
                "apiVersion": "batch/v1",
                "kind": "Job",
                "metadata": self.metadata(run),
                "spec": spec
            }
        )
    }

    /// The Job owns the Secret, so both are removed together. `credentials` are in Base64.
    pub(super) fn secret(&self, run: &str, job_uid: &str, credentials: &str) -> Value {
        let mut metadata = self.metadata(run);
        let (_, file) = CREDENTIALS_FILE.rsplit_once('/').unwrap_or_default();
        metadata["ownerReferences"] =
            json!([{ "apiVersion": "batch/v1", "kind": "Job", "name": name(run), "uid": job_uid }]);
        json!(
            {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": metadata,
                "immutable": true,
                "data": { file: credentials }
            }
        )
    }
}
