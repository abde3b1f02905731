//! The options that select a Kubernetes cluster, and those that move the load to workers.

use std::path::PathBuf;
use std::time::Duration;

use super::{UsageError, count};
use chaos_cluster::kubernetes::KubeTarget;
use chaos_common::ordering::CollectTree;
use chaos_engine::worker::{JobSettings, Toleration, Workers};
use chaos_model::{check_kubernetes_name, units};

const WORKERS_MAX: u32 = 1_000;

/// The image that was published with this binary. The release workflow sets it through `make dist`.
const RELEASED_WORKER_IMAGE: Option<&str> = option_env!("CHAOS_DEFAULT_WORKER_IMAGE");

#[derive(Debug, clap::Args)]
pub(super) struct KubernetesArgs {
    /// The kubeconfig file [default: $KUBECONFIG, ~/.kube/config, or the pod's service account]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The kubeconfig context [default: the current one]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// The namespace [default: the context's]
    #[arg(long, value_name = "NAME", value_parser = name)]
    namespace: Option<String>,
}

impl KubernetesArgs {
    pub(super) fn target(&self) -> KubeTarget {
        KubeTarget {
            kubeconfig: self.kubeconfig.clone(),
            context: self.context.clone(),
            namespace: self.namespace.clone(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum WorkerLocation {
    Local,
    Kubernetes,
}

#[derive(Debug, clap::Args)]
pub(super) struct WorkerArgs {
    /// Divide the producers, requesters and group members among N worker processes
    #[arg(long, value_name = "N", value_parser = count::between(1, WORKERS_MAX))]
    workers: Option<u32>,
    /// Where the workers run [default: local]
    #[arg(long, value_name = "PLACE", value_enum, requires = "workers")]
    on: Option<WorkerLocation>,
    /// The pods' image: this version of chaos, with chaos as its entry point [default in a release
    /// archive: its published image]
    #[arg(long, value_name = "IMAGE", env = "CHAOS_WORKER_IMAGE")]
    worker_image: Option<String>,
    /// Each pod's CPU request [default: 1]
    #[arg(long, value_name = "QUANTITY", value_parser = quantity)]
    worker_cpu: Option<String>,
    /// Each pod's memory request and limit [default: 1Gi]
    #[arg(long, value_name = "QUANTITY", value_parser = quantity)]
    worker_memory: Option<String>,
    /// Run the pods on nodes with this label; repeat for more
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = label)]
    node_selector: Vec<(String, String)>,
    /// Let the pods run on nodes with this taint; repeat for more
    #[arg(long, value_name = "KEY[=VALUE][:EFFECT]", value_parser = toleration)]
    toleration: Vec<Toleration>,
    /// An annotation of the pods; repeat for more
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    worker_annotation: Vec<(String, String)>,
    /// A Secret for pulling the image; repeat for more
    #[arg(long, value_name = "NAME")]
    image_pull_secret: Vec<String>,
    /// How long a pod may be unschedulable, such as 5m with an autoscaler [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = units::duration)]
    schedule_within: Option<Duration>,
}

impl WorkerArgs {
    /// `has_cluster` is true if pods can reach the brokers, or if nothing will be started.
    pub(super) fn workers(
        &self,
        target: KubeTarget,
        has_cluster: bool,
    ) -> Result<Option<Workers>, UsageError> {
        let usage = |text: &str| UsageError(text.to_owned());
        if self.on != Some(WorkerLocation::Kubernetes) {
            let options = [
                ("--worker-cpu", self.worker_cpu.is_some()),
                ("--worker-memory", self.worker_memory.is_some()),
                ("--node-selector", !self.node_selector.is_empty()),
                ("--toleration", !self.toleration.is_empty()),
                ("--worker-annotation", !self.worker_annotation.is_empty()),
                ("--image-pull-secret", !self.image_pull_secret.is_empty()),
                ("--schedule-within", self.schedule_within.is_some()),
                (
                    "--worker-image",
                    self.worker_image.is_some()
                        && std::env::var("CHAOS_WORKER_IMAGE").ok() != self.worker_image,
                ),
            ];
            return match options.iter().find(|(_, is_given)| *is_given) {
                Some((option, _)) => Err(UsageError(format!(
                    "{option} applies to pods; add --workers N --on kubernetes"
                ))),
                None => Ok(self.workers.map(|count| Workers { count, job: None })),
            };
        }
        if !has_cluster {
            return Err(usage(
                "--on kubernetes requires --bootstrap: pods cannot reach a cluster that chaos \
                 starts on this machine",
            ));
        }
        let image = worker_image(self.worker_image.as_deref(), RELEASED_WORKER_IMAGE);
        let job = JobSettings {
            target,
            image: image.ok_or_else(|| {
                usage(
                    "--on kubernetes requires --worker-image: build the Dockerfile of chaos, and \
                     push the image",
                )
            })?,
            pull_secrets: self.image_pull_secret.clone(),
            cpu: self.worker_cpu.clone().unwrap_or_else(|| "1".to_owned()),
            memory: self
                .worker_memory
                .clone()
                .unwrap_or_else(|| "1Gi".to_owned()),
            node_selector: self.node_selector.iter().cloned().collect_tree(),
            tolerations: self.toleration.clone(),
            annotations: self.worker_annotation.iter().cloned().collect_tree(),
            schedule_within: self.schedule_within.unwrap_or(Duration::from_secs(10)),
        };
        Ok(self.workers.map(|count| Workers {
            count,
            job: Some(job),
        }))
    }

    pub(super) fn is_given(&self) -> bool {
        self.workers.is_some()
    }
}

/// The first of the two images that is not blank.
fn worker_image(given: Option<&str>, released: Option<&str>) -> Option<String> {
    [given, released]
        .into_iter()
        .flatten()
        .find(|image| !image.trim().is_empty())
        .map(str::to_owned)
}

pub(super) fn name(text: &str) -> Result<String, &'static str> {
    check_kubernetes_name(text).map(|()| text.to_owned())
}

fn quantity(text: &str) -> Result<String, &'static str> {
    let number = text.trim_end_matches(|character: char| character.is_ascii_alphabetic());
    let is_unit =
        ["", "m", "k", "M", "G", "T", "Ki", "Mi", "Gi", "Ti"].contains(&&text[number.len()..]);
    let is_valid = is_unit && number.parse().is_ok_and(|number: f64| number > 0.0);
    is_valid
        .then(|| text.to_owned())
        .ok_or("expected a Kubernetes quantity, such as 2, 500m, 512Mi or 2Gi")
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text
        .split_once('=')
        .filter(|(key, _)| !key.trim().is_empty())
        .ok_or("expected KEY=VALUE, such as pool=load")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

fn toleration(text: &str) -> Result<Toleration, &'static str> {
    let (taint, effect) = text
        .trim()
        .split_once(':')
        .map_or((text.trim(), None), |(taint, effect)| (taint, Some(effect)));
    let (key, value) = taint
        .split_once('=')
        .map_or((taint, None), |(key, value)| (key, Some(value)));
    if key.is_empty()
        || effect.is_some_and(|effect| {
            !["NoSchedule", "PreferNoSchedule", "NoExecute"].contains(&effect)
        })
    {
        return Err(
            "expected a taint such as pool=load:NoSchedule; the effects are NoSchedule, \
             PreferNoSchedule and NoExecute",
        );
    }
    Ok(Toleration {
        key: key.to_owned(),
        value: value.map(str::to_owned),
        effect: effect.map(str::to_owned),
    })
}

#[test]
fn the_released_worker_image_is_only_a_default() {
    assert_eq!(
        worker_image(Some("own"), Some("released")).as_deref(),
        Some("own")
    );
    assert_eq!(
        worker_image(Some(" "), Some("released")).as_deref(),
        Some("released")
    );
    assert_eq!(worker_image(None, Some("")), None);
}
