//! Maps each node that a plan may act on to its container, pod or commands, and verifies that they
//! belong to the cluster at `--bootstrap`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::future::{join_all, try_join_all};
use serde::Serialize;

use super::control::{self, ControlledNode, RuntimeClients};
use super::identity::{Storage, script};
use super::survey::{ClusterEndpoint, Survey};
use crate::ClusterError;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_model::describe::join;
use chaos_model::{NodeControl, NodeMap};

const ADVICE: &str =
    "check --bootstrap against --compose, --node-map, or --context, --namespace and --broker-pods";

/// The cluster and nodes that a run acts on, shown for the user to verify.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Topology {
    cluster_id: String,
    bootstrap: String,
    /// The Kubernetes context or the container engine.
    context: Option<String>,
    nodes: Vec<MappedNode>,
}

#[derive(Clone, Debug, Serialize)]
struct MappedNode {
    node: BrokerId,
    /// `None`: a dedicated controller.
    listener: Option<String>,
    mapped_to: Option<String>,
}

impl Topology {
    pub fn lines(&self) -> Vec<String> {
        let ids = Vec::from_iter(self.nodes.iter().map(|node| node.node));
        let cluster = format!(
            "cluster {} at {}, with nodes {}",
            self.cluster_id.escape_debug(),
            self.bootstrap,
            join(&ids)
        );
        let nodes = self.nodes.iter().filter_map(
            |MappedNode {
                 node,
                 listener,
                 mapped_to,
             }| {
                Some(format!(
                    "node {node} ({}): {}",
                    listener.as_deref().unwrap_or("controller"),
                    mapped_to.as_ref()?
                ))
            },
        );
        std::iter::once(cluster)
            .chain(self.context.clone())
            .chain(nodes)
            .collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Mapping {
    pub(super) controls: BTreeMap<BrokerId, NodeControl>,
    pub(super) clients: RuntimeClients,
    /// The nodes whose log directory does not survive a restart.
    pub(super) volatile: BTreeSet<BrokerId>,
    /// Such as `the container kafka-1`.
    names: BTreeMap<BrokerId, String>,
    cluster_id: String,
    directories: BTreeSet<String>,
}

impl Mapping {
    pub(super) fn unkillable_nodes(&self) -> Vec<BrokerId> {
        let Some(pods) = &self.clients.pods else {
            return Vec::new();
        };
        let unkillable = self.controls.iter().filter(
            |(_, control)| matches!(control, NodeControl::Pod(name) if !pods.can_kill(name)),
        );
        unkillable.map(|(node, _)| *node).collect()
    }

    /// Changes nothing, and runs none of the user's commands. `targets` are the nodes that the plan
    /// may act on.
    pub(super) async fn resolve(
        map: &NodeMap,
        clients: RuntimeClients,
        endpoint: &ClusterEndpoint,
        survey: &Survey,
        targets: &BTreeSet<BrokerId>,
    ) -> Result<Self, ClusterError> {
        let admin = endpoint.admin(Vec::new());
        let brokers = survey.brokers.iter().filter(|_| !targets.is_empty());
        // Ignore errors: the directories are only a fallback, and the guard reports a missing ACL.
        let reported = join_all(brokers.map(|broker| admin.log_dirs_of(&broker.listener, false)))
            .await
            .into_iter()
            .flatten()
            .flatten();
        let directories = reported.map(|directory| directory.path).collect_tree();
        let mut this = Self {
            controls: map.nodes.clone(),
            clients,
            cluster_id: survey.cluster_id.clone(),
            directories,
            ..Self::default()
        };
        this.names = map
            .nodes
            .keys()
            .map(|node| (*node, "the commands of its [[node]]".to_owned()))
            .collect_tree();
        if let Some(daemon) = this.clients.daemon.clone() {
            for (node, container) in control::containers(map, &daemon).await? {
                this.controls
                    .insert(node, NodeControl::Container(container.id));
                this.names
                    .insert(node, format!("the container {}", container.name));
                if targets.contains(&node) {
                    let storage = this.storage_of(node, None).await?;
                    let is_in_memory = |directory: &String| {
                        container
                            .in_memory
                            .iter()
                            .any(|mount| Path::new(directory).starts_with(mount))
                    };
                    if storage
                        .iter()
                        .flat_map(|storage| &storage.directories)
                        .any(is_in_memory)
                    {
                        this.volatile.insert(node);
                    }
                }
            }
        }
        this.map_pods(survey).await?;
        Ok(this)
    }

    /// A pod's node ID is read from its disk, because the ordinal in its name may differ.
    async fn map_pods(&mut self, survey: &Survey) -> Result<(), ClusterError> {
        let Some(pods) = &self.clients.pods else {
            return Ok(());
        };
        let script = script(None, &self.directories);
        let outputs = try_join_all(pods.names().map(|name| pods.shell(name, &script))).await?;
        for (name, output) in pods.names().zip(outputs) {
            let wrong = |why: String| {
                ClusterError::misuse(format!(
                    "the pod {name} {why}\n  it is in the {}\n  {ADVICE}",
                    pods.context()
                ))
            };
            let Storage {
                node, directories, ..
            } = Storage::read(&output, &self.cluster_id).map_err(wrong)?;
            if survey.nodes().iter().all(|known| known.id != node) {
                return Err(wrong(format!(
                    "runs node {node}, which the cluster at --bootstrap does not report"
                )));
            }
            if let Some(other) = self.names.insert(node, format!("the pod {name}")) {
                return Err(wrong(format!("runs node {node}, and so does {other}")));
            }
            self.controls
                .insert(node, NodeControl::Pod(name.to_owned()));
            if directories
                .iter()
                .any(|directory| !pods.is_persistent(name, directory))
            {
                self.volatile.insert(node);
            }
        }
        Ok(())
    }

    pub(super) fn controlled(&self, node: BrokerId) -> Option<ControlledNode<'_>> {
        Some(ControlledNode {
            node,
            control: self.controls.get(&node)?,
            clients: &self.clients,
            directory: Path::new("."),
        })
    }

    pub(super) fn mismatch(&self, node: BrokerId, why: &str) -> ClusterError {
        let context = self
            .clients
            .context()
            .map_or_else(String::new, |context| format!("\n  it is in the {context}"));
        ClusterError::misuse(format!(
            "node {node} is mapped to {}, which {why}{context}\n  {ADVICE}",
            self.names[&node]
        ))
    }

    /// Checks the cluster ID and the node ID. `None`: the node has commands without `shell`.
    pub(super) async fn storage_of(
        &self,
        node: BrokerId,
        marker: Option<&str>,
    ) -> Result<Option<Storage>, ClusterError> {
        let controlled = self
            .controlled(node)
            .ok_or(ClusterError::NoSuchNode(node))?;
        let Some(output) = controlled.shell(&script(marker, &self.directories)).await? else {
            return Ok(None);
        };
        match Storage::read(&output, &self.cluster_id) {
            Ok(storage) if storage.node == node => Ok(Some(storage)),
            Ok(storage) => Err(self.mismatch(node, &format!("runs node {}", storage.node))),
            Err(why) => Err(self.mismatch(node, &why)),
        }
    }

    /// The targets that cannot be identified.
    pub(super) fn unverified(&self, targets: &BTreeSet<BrokerId>) -> Vec<BrokerId> {
        let lacks_shell = |node: &BrokerId| {
            matches!(
                self.controls.get(node), Some(NodeControl::Commands { shell, .. }) if shell.is_empty()
            )
        };
        targets.iter().copied().filter(lacks_shell).collect()
    }

    pub(super) fn topology(&self, endpoint: &ClusterEndpoint, survey: &Survey) -> Topology {
        let mapped = |node: crate::Node| MappedNode {
            node: node.id,
            listener: node.client_listener.map(|listener| listener.to_string()),
            mapped_to: self.names.get(&node.id).cloned(),
        };
        Topology {
            cluster_id: survey.cluster_id.clone(),
            bootstrap: endpoint
                .bootstrap
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(","),
            context: self.clients.context(),
            nodes: survey.nodes().into_iter().map(mapped).collect(),
        }
    }
}
