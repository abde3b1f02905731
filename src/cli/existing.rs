//! The options that select an existing cluster, for every command that can use one.

use std::path::{Path, PathBuf};

use anyhow::Context;

use super::command_config::CommandConfig;
use super::kubernetes::{self, KubernetesArgs};
use super::{UsageError, command_config};
use crate::run::{DiskBudget, Existing, Permissions};
use chaos_cluster::existing::ClusterEndpoint;
use chaos_cluster::kubernetes::KubeTarget;
use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;
use chaos_model::{ClusterConfig, ExistingSpec, PodSelector};
use chaos_plan::config_files::ClientSettings;
use chaos_plan::existing::{Additions, node_tables};
use chaos_plan::{Parsed, PlanError};

/// How the cluster is reached.
#[derive(Debug, clap::Args)]
pub(super) struct BootstrapArgs {
    /// Use the existing cluster that these brokers belong to
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = super::host_port)]
    bootstrap: Vec<HostPort>,
    /// Client properties file, as for Kafka's tools: TLS, SASL and the built-in clients' settings
    #[arg(long, value_name = "FILE", requires = "bootstrap")]
    command_config: Option<PathBuf>,
}

/// The same, and what is observed there.
#[derive(Debug, clap::Args)]
pub(super) struct ObservedArgs {
    #[command(flatten)]
    brokers: BootstrapArgs,
    /// All controller listeners, for reading the KRaft metadata log
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = super::host_port)]
    #[arg(requires = "bootstrap")]
    controller: Vec<HostPort>,
    /// Start a load that may not fit on the brokers' disks; those that report their space are still
    /// watched
    #[arg(long, requires = "bootstrap")]
    no_disk_estimate: bool,
}

/// The same, and what steps may do there.
#[derive(Debug, clap::Args)]
pub(super) struct ExistingArgs {
    #[command(flatten)]
    observed: ObservedArgs,
    /// Allow node faults and changes of broker properties
    #[arg(long, requires = "bootstrap")]
    allow_faults: bool,
    /// Allow producers and applications to write to the existing topics that are named
    #[arg(long, requires = "bootstrap")]
    allow_writes: bool,
    /// Apply node faults to the containers of this Compose project
    #[arg(long, value_name = "PROJECT", requires = "bootstrap")]
    compose: Option<String>,
    /// Apply node faults through the [[node]] tables in this TOML file
    #[arg(long = "node-map", value_name = "FILE", requires = "bootstrap")]
    nodes: Option<PathBuf>,
    /// Apply node faults to the Kubernetes pods that match this label selector
    #[arg(
        long,
        value_name = "SELECTOR",
        requires = "bootstrap",
        conflicts_with_all = ["compose", "nodes"]
    )]
    broker_pods: Option<String>,
    /// The namespace of those pods [default: --namespace]
    #[arg(long, value_name = "NAME", requires = "broker_pods", value_parser = kubernetes::name)]
    broker_namespace: Option<String>,
    #[command(flatten)]
    pub(super) kubernetes: KubernetesArgs,
}

impl BootstrapArgs {
    /// `None` without `--bootstrap`.
    pub(super) fn endpoint(&self) -> anyhow::Result<Option<ClusterEndpoint>> {
        Ok(self.read()?.map(|(endpoint, _)| endpoint))
    }

    fn read(&self) -> anyhow::Result<Option<(ClusterEndpoint, ClientSettings)>> {
        if self.bootstrap.is_empty() {
            return Ok(None);
        }
        let CommandConfig { security, clients } = self
            .command_config
            .as_deref()
            .map(command_config::read)
            .transpose()?
            .unwrap_or_default();
        let endpoint = ClusterEndpoint {
            bootstrap: self.bootstrap.clone(),
            controllers: Vec::new(),
            security,
            clock: Clock::real(),
        };
        Ok(Some((endpoint, clients)))
    }
}

impl ObservedArgs {
    /// Connects to the cluster and queries its topology. `None` without `--bootstrap`.
    pub(super) async fn connect(&self) -> anyhow::Result<Option<Existing>> {
        let Some((endpoint, clients)) = self.brokers.read()? else {
            return Ok(None);
        };
        if let Some(path) = &self.brokers.command_config {
            command_config::report_unused(path, &clients)?;
        }
        let endpoint = ClusterEndpoint {
            controllers: self.controller.clone(),
            ..endpoint
        };
        let survey = endpoint.survey().await?;
        let list = |servers: &[HostPort]| {
            (!servers.is_empty()).then(|| chaos_common::digits::joined(servers, ","))
        };
        let options = to_arguments([
            ("--bootstrap", list(&endpoint.bootstrap)),
            (
                "--command-config",
                self.brokers.command_config.as_deref().map(path_text),
            ),
            ("--controller", list(&endpoint.controllers)),
        ]);
        let cluster_id = survey.cluster_id.clone();
        let brokers = survey.broker_ids();
        let controllers = survey.voters.clone();
        let cluster = ExistingSpec {
            cluster_id,
            brokers,
            controllers,
            options,
            ..ExistingSpec::default()
        };
        // A comma would shift the list, and `rack(NAME)` would then select the wrong brokers.
        let racks: Option<Vec<String>> = survey
            .brokers
            .iter()
            .map(|broker| broker.rack.clone().filter(|rack| !rack.contains(',')))
            .collect();
        let config = ClusterConfig {
            racks: racks.unwrap_or_default(),
            ..survey.config.clone()
        };
        let additions = Additions {
            cluster,
            config,
            command_config: clients.copy,
            ..Additions::default()
        };
        let kubernetes = KubeTarget::default();
        let disk_budget = DiskBudget::default();
        Ok(Some(Existing {
            endpoint,
            survey,
            additions,
            kubernetes,
            disk_budget,
            skips_disk_estimate: self.no_disk_estimate,
            has_one_run: false,
        }))
    }
}

impl ExistingArgs {
    pub(super) fn is_given(&self) -> bool {
        !self.observed.brokers.bootstrap.is_empty()
    }

    /// Rejects a `--set` that could not take effect. `paths` are the full paths that were set.
    pub(super) fn check_assignments(&self, paths: &[String]) -> Result<(), UsageError> {
        // `cluster.kafka` also chooses the version of the Java clients.
        let is_of_brokers =
            |path: &&String| path.split('.').next() == Some("cluster") && *path != "cluster.kafka";
        match paths.iter().find(is_of_brokers) {
            Some(path) if self.is_given() => Err(UsageError(format!(
                "--set {path}: this does not apply to an existing cluster\n  omit --bootstrap, or \
                 change a dynamic property with a `config` step"
            ))),
            _ => Ok(()),
        }
    }

    pub(super) fn node_map(&self) -> Option<&Path> {
        self.nodes.as_deref()
    }

    /// `allows_exec` is the user's `--allow-exec`.
    pub(super) fn permissions(&self, allows_exec: bool) -> Permissions {
        Permissions {
            programs: allows_exec,
            node_commands: allows_exec,
            faults: self.allow_faults,
            writes: self.allow_writes,
        }
    }

    /// Connects to the cluster and adds the node mapping options. `None` without `--bootstrap`.
    pub(super) async fn connect(&self) -> anyhow::Result<Option<Existing>> {
        let nodes = self.nodes.as_deref().map(read_nodes).transpose()?;
        let Some(mut existing) = self.observed.connect().await? else {
            return Ok(None);
        };
        let options = &mut existing.additions.cluster.options;
        let kubernetes = self.kubernetes.target();
        options.extend(to_arguments([
            ("--compose", self.compose.clone()),
            ("--node-map", self.nodes.as_deref().map(path_text)),
            ("--broker-pods", self.broker_pods.clone()),
            ("--broker-namespace", self.broker_namespace.clone()),
            (
                "--kubeconfig",
                kubernetes.kubeconfig.as_deref().map(path_text),
            ),
            ("--context", kubernetes.context.clone()),
            ("--namespace", kubernetes.namespace.clone()),
        ]));
        let pods = self.broker_pods.clone().map(|selector| PodSelector {
            selector,
            namespace: self.broker_namespace.clone(),
        });
        let additions = Additions {
            compose: self.compose.clone(),
            pods,
            nodes,
            ..existing.additions
        };
        Ok(Some(Existing {
            additions,
            kubernetes,
            ..existing
        }))
    }
}

/// Checks a plan, with what an existing cluster adds to it. A plan that lacks only the cluster's
/// missing brokers is not at fault.
pub(super) fn read_plan(
    existing: Option<&Existing>,
    path: &str,
    text: &str,
) -> anyhow::Result<Parsed> {
    let Some(Existing {
        additions, survey, ..
    }) = existing
    else {
        return Ok(chaos_plan::read(path, text).map_err(PlanError::from)?);
    };
    let read = chaos_plan::read(path, &additions.apply(text));
    let absent = survey.absent_brokers();
    if read.is_err() && chaos_plan::read(path, &additions.with_brokers(&absent).apply(text)).is_ok()
    {
        return Err(survey
            .refused_without(&absent, "the cluster lacks brokers that the plan needs")
            .into());
    }
    Ok(read.map_err(PlanError::from)?)
}

fn path_text(path: &Path) -> String {
    path.display().to_string()
}

fn to_arguments<const N: usize>(options: [(&str, Option<String>); N]) -> Vec<String> {
    options
        .into_iter()
        .filter_map(|(name, value)| Some([name.to_owned(), value?]))
        .flatten()
        .collect()
}

fn read_nodes(path: &Path) -> anyhow::Result<String> {
    let text = chaos_plan::read_text(path)
        .with_context(|| UsageError(format!("{}: cannot be read", path.display())))?;
    Ok(node_tables(&path_text(path), &text).map_err(PlanError::from)?)
}
