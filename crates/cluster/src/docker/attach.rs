//! Reuses a kept cluster: finds it by the digest of its configuration, undoes its faults and waits
//! until it is ready.

use std::str::FromStr;

use super::network::RunNetwork;
use super::{DockerCluster, UpOptions};
use crate::daemon::Daemon;
use crate::inventory::{self, Container, RunObjects};
use crate::janitor::{self, Fate};
use crate::properties::Wiring;
use crate::remove::{CleanupGuard, LastResort};
use crate::{Cluster, ClusterError, LinkProxy, Node, NodeState, Progress, RunId, labels};
use chaos_common::ids::BrokerId;
use chaos_model::ClusterConfig;

impl DockerCluster {
    /// Attaches to the newest unused kept cluster with the same configuration, and undoes its
    /// faults.
    pub async fn find_kept(
        spec: &ClusterConfig,
        options: &UpOptions,
    ) -> Result<Option<Self>, ClusterError> {
        let daemon = Daemon::connect().await?;
        let began = options.clock.now();
        let digest = labels::digest(spec, options.request_log);
        let runs = inventory::all(&daemon).await?;
        let Some((run, objects)) = runs
            .into_iter()
            .filter(|(_, objects)| is_attachable(objects, spec, &digest))
            .max_by_key(|(_, run)| age_key(run))
        else {
            return Ok(None);
        };
        (options.progress)(Progress::Attached { run: run.clone() });
        let cluster = Self::from_objects(daemon, &run, &objects, spec.clone(), options)?;
        cluster.restore_nodes(&objects, options).await?;
        cluster.ready(options).await?;
        (options.progress)(Progress::Ready {
            after: options.clock.now().since(began),
        });
        Ok(Some(cluster))
    }

    /// Undoes the faults of a run. Fails if the run may have added, upgraded or moved a broker.
    pub(crate) async fn restore(
        &self,
        spec: &ClusterConfig,
        options: &UpOptions,
    ) -> Result<(), ClusterError> {
        if !spec.is_reusable() {
            return Err(ClusterError::NotAsStarted(self.run.to_string()));
        }
        self.restore_nodes(
            &inventory::objects_of_run(&self.daemon, self.run.as_str()).await?,
            options,
        )
        .await?;
        if let Some(proxy) = self.link_proxy() {
            proxy.heal();
        }
        if spec.links.nodes {
            for node in self.nodes() {
                let cut = self.links_cut(node.id).await?;
                if !cut.is_empty() {
                    self.restore_links(node.id, &cut).await?;
                }
            }
        }
        self.ready(options).await
    }

    fn from_objects(
        daemon: Daemon,
        run: &str,
        objects: &RunObjects,
        spec: ClusterConfig,
        options: &UpOptions,
    ) -> Result<Self, ClusterError> {
        let run = RunId::new(run)?;
        let cleanup = CleanupGuard(LastResort::armed(daemon.address(), &run));
        // The cluster was kept on purpose, so this process must not remove it.
        cleanup.0.disarm();
        let nodes = objects
            .nodes()
            .map(|container| node_of(&run, container))
            .collect::<Result<Vec<_>, _>>()?;
        let proxy = LinkProxy::before(&nodes, &options.clock, options.seed)
            .map_err(|source| ClusterError::LinkProxy { source })?;
        let image = objects.label(labels::IMAGE).unwrap_or_default().to_owned();
        let network = RunNetwork::default();
        Ok(Self {
            daemon,
            run,
            image,
            nodes,
            is_kept: true,
            is_reused: true,
            spec,
            network,
            recreated: Default::default(),
            proxy,
            access: Default::default(),
            cleanup,
        })
    }

    /// Starts the anchors, then reconnects every node, resets its limits and resumes it.
    async fn restore_nodes(
        &self,
        objects: &RunObjects,
        options: &UpOptions,
    ) -> Result<(), ClusterError> {
        for anchor in objects.anchors().filter(|anchor| anchor.state != "running") {
            self.daemon.start(&anchor.name).await?;
        }
        for node in self.nodes() {
            if !self.is_connected(node.id).await? {
                self.connect(node.id).await?;
            }
            if self.limits(node.id).await? != self.usual_limits() {
                self.limit(node.id, self.usual_limits()).await?;
            }
            match self.state(node.id).await? {
                NodeState::Running | NodeState::Disconnected => {}
                NodeState::Paused => self.unpause(node.id).await?,
                NodeState::Exited { .. } | NodeState::NotStarted | NodeState::Absent => {
                    self.start(node.id).await?;
                    (options.progress)(Progress::Started { node: node.id });
                }
            }
        }
        Ok(())
    }
}

/// Whether a run's objects are a complete, unused and resettable kept cluster with this
/// configuration.
fn is_attachable(objects: &RunObjects, spec: &ClusterConfig, digest: &str) -> bool {
    let is_complete = objects.nodes().count() == spec.layout.nodes().len();
    is_complete
        && spec.is_reusable()
        && objects.label(labels::SPEC) == Some(digest)
        && janitor::fate_of(objects) == Fate::Kept
}

fn age_key(objects: &RunObjects) -> i64 {
    objects
        .containers
        .iter()
        .map(|container| container.created_s)
        .max()
        .unwrap_or_default()
}

/// Rebuilds a node from its container's labels.
fn node_of(run: &RunId, container: &Container) -> Result<Node, ClusterError> {
    let bad = |label| ClusterError::BadLabels {
        run: run.to_string(),
        container: container.name.clone(),
        label,
    };
    let id = BrokerId(number(container, labels::NODE).ok_or_else(|| bad(labels::NODE))?);
    let [client, controller, proxy] = [
        labels::CLIENT_PORT,
        labels::CONTROLLER_PORT,
        labels::PROXY_PORT,
    ]
    .map(|port| number(container, port));
    if client.is_none() && controller.is_none() {
        return Err(bad(labels::CLIENT_PORT));
    }
    Ok(Wiring {
        id,
        client,
        controller,
        proxy,
        internal: None,
        joins_later: false,
        replication_proxy: None,
    }
    .node())
}

fn number<N: FromStr>(container: &Container, label: &str) -> Option<N> {
    container.labels.get(label)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::owner::Owner;
    use chaos_common::ids::HostPort;
    use chaos_model::{Layout, NetworkMode};

    fn spec() -> ClusterConfig {
        crate::fixtures::spec(
            Layout::Dedicated {
                brokers: 1,
                controllers: 1,
            },
            NetworkMode::Bridge,
        )
    }

    fn container(extra_labels: &[(&str, &str)], keep: &str, owner: &Owner) -> Container {
        let digest = labels::digest(&spec(), false);
        let shared = [(labels::KEEP, keep), (labels::SPEC, digest.as_str())];
        let mut all = labels::run_labels(&RunId::new("r1").unwrap(), owner);
        all.extend(
            shared
                .iter()
                .chain(extra_labels)
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        );
        Container {
            id: "c".into(),
            name: "chaos-r1-x".into(),
            state: "running".into(),
            status: "Up".into(),
            created_s: 7,
            labels: all,
        }
    }

    fn kept_by(keep: &str, owner: &Owner) -> RunObjects {
        let broker = container(
            &[(labels::NODE, "1"), (labels::CLIENT_PORT, "20001")],
            keep,
            owner,
        );
        let controller = container(
            &[(labels::NODE, "2"), (labels::CONTROLLER_PORT, "20002")],
            keep,
            owner,
        );
        RunObjects {
            containers: vec![broker, controller],
            ..RunObjects::default()
        }
    }

    #[test]
    fn only_a_complete_kept_cluster_with_the_same_spec_is_attachable() {
        let dead = Owner {
            start_ticks: 1,
            ..Owner::current()
        };
        let digest = labels::digest(&spec(), false);
        assert!(is_attachable(&kept_by("true", &dead), &spec(), &digest));
        assert!(
            !is_attachable(&kept_by("true", &Owner::current()), &spec(), &digest),
            "in use"
        );
        assert!(
            !is_attachable(&kept_by("false", &dead), &spec(), &digest),
            "not kept"
        );
        assert!(
            !is_attachable(
                &kept_by("true", &dead),
                &spec(),
                &labels::digest(&spec(), true)
            ),
            "other spec"
        );
        let joined = ClusterConfig {
            joining: 1,
            ..spec()
        };
        let mut with_joiner = kept_by("true", &dead);
        with_joiner.containers.push(container(
            &[(labels::NODE, "3"), (labels::CLIENT_PORT, "20003")],
            "true",
            &dead,
        ));
        assert!(
            !is_attachable(&with_joiner, &joined, &digest),
            "a broker may have joined it"
        );
        let mut half = kept_by("true", &dead);
        half.containers.pop();
        assert!(!is_attachable(&half, &spec(), &digest), "a node is missing");
    }

    #[test]
    fn nodes_are_rebuilt_from_labels() {
        let run = RunId::new("r1").unwrap();
        let owner = Owner::current();
        let [broker, controller] =
            <[Container; 2]>::try_from(kept_by("true", &owner).containers).unwrap();
        let broker = node_of(&run, &broker).unwrap();
        assert_eq!(
            broker.client_listener,
            Some(HostPort::new("127.0.0.1", 20_001))
        );
        assert!(broker.is_broker && !broker.is_controller);
        let controller = node_of(&run, &controller).unwrap();
        assert_eq!(
            controller.controller_listener,
            Some((Ipv4Addr::LOCALHOST, 20_002).into())
        );
        assert!(!controller.is_broker && controller.is_controller);

        let error = node_of(&run, &container(&[(labels::NODE, "1")], "true", &owner)).unwrap_err();
        assert!(
            matches!(
                error,
                ClusterError::BadLabels {
                    label: labels::CLIENT_PORT,
                    ..
                }
            ),
            "{error}"
        );
    }
}
