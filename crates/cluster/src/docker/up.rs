//! Starts a cluster: obtains the image, creates the network and containers, and waits until it is
//! ready. A failed start is cleaned up.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::{ContainerCreateBody, VolumeCreateRequest};
use futures_util::future::try_join_all;

use super::DockerCluster;
use super::container::{self, ContainerSettings};
use super::network::RunNetwork;
use crate::daemon::{Daemon, engine_error};
use crate::inventory::RunObjects;
use crate::owner::Owner;
use crate::properties::{self, CONFIG_DIR, Wiring};
use crate::remove::{self, CleanupGuard, LastResort};
use crate::security::{Secrets, tarball};
use crate::subnet::Subnet;
use crate::temporary::Leftover;
use crate::{
    ClusterError, LinkProxy, Progress, ProgressFn, RunId, image, inventory, janitor, labels, ports,
    reach, ready, zookeeper,
};
use chaos_common::clock::Clock;
use chaos_common::ordering::CollectTree;
use chaos_model::{ClusterConfig, NODES_MAX, NetworkMode, supports_zookeeper};

const PORT_ATTEMPTS: u32 = 5;

/// Options for starting a cluster.
pub struct UpOptions {
    /// The clock for timeouts and durations.
    pub clock: Clock,
    /// Called for each startup step.
    pub progress: Arc<ProgressFn>,
    /// Whether the cluster outlives this process.
    pub keep: bool,
    /// Whether brokers log each request, with client ID and API.
    pub request_log: bool,
    /// Timeout for the cluster to become ready, once its brokers have started.
    pub ready_within: Duration,
    /// Timeout for pulling an image.
    pub pull_within: Duration,
    /// Random seed of the proxy, if there is one.
    pub seed: u64,
    /// Directory for the nodes' logs if the start fails. With `None`, only the excerpt in the error
    /// remains.
    pub logs_on_failure: Option<PathBuf>,
}

impl UpOptions {
    /// The defaults: not kept, 90 s to become ready, 5 minutes to pull the image.
    #[must_use]
    pub fn new(clock: Clock, progress: Arc<ProgressFn>) -> Self {
        Self {
            clock,
            progress,
            keep: false,
            request_log: false,
            ready_within: Duration::from_secs(90),
            pull_within: image::PULL_TIMEOUT,
            seed: 1,
            logs_on_failure: None,
        }
    }
}

impl std::fmt::Debug for UpOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("UpOptions")
            .field("keep", &self.keep)
            .field("request_log", &self.request_log)
            .finish_non_exhaustive()
    }
}

impl DockerCluster {
    /// Starts a cluster and waits until it is ready. Leaves nothing behind if it fails or is
    /// cancelled.
    pub async fn create(
        spec: &ClusterConfig,
        run: &RunId,
        options: &UpOptions,
    ) -> Result<Self, ClusterError> {
        check(spec, run)?;
        if options.keep && spec.security.is_some() {
            return Err(ClusterError::SecuredCannotStay);
        }
        if options.keep && spec.proxies_replication {
            return Err(ClusterError::Unsupported(
                "keep a cluster whose brokers replicate through this process".to_owned(),
            ));
        }
        let now = options.clock.unix_time_of(options.clock.now());
        let secrets = spec
            .security
            .as_ref()
            .map(|security| Secrets::prepare(security, now))
            .transpose()?;
        let daemon = Daemon::connect().await?;
        daemon.check_local().await?;
        // On a bridge network, the anchors' published ports give a surer answer.
        if spec.network == NetworkMode::Host {
            daemon.check_same_network().await?;
        }
        let swept = janitor::sweep(&daemon).await?;
        if !swept.removed.is_empty() {
            (options.progress)(Progress::Swept {
                runs: swept.removed,
            });
        }
        for (run, error) in swept.left {
            (options.progress)(Progress::NotSwept {
                run,
                message: error.to_string(),
            });
        }
        for leftover in Leftover::all() {
            if let Err(error) = leftover.remove() {
                (options.progress)(Progress::NotSwept {
                    run: leftover.run,
                    message: error.to_string(),
                });
            }
        }
        if inventory::objects_of_run(&daemon, run.as_str()).await? != RunObjects::default() {
            return Err(ClusterError::RunExists(run.to_string()));
        }
        let image = super::release::obtain_images(&daemon, spec, options).await?;
        let mut last = String::new();
        for attempt in 0..PORT_ATTEMPTS {
            let mut wirings = assign_ports(&daemon, spec, &format!("{run} {attempt}")).await?;
            let nodes: Vec<_> = wirings.iter().map(Wiring::node).collect();
            let proxy = match LinkProxy::before(&nodes, &options.clock, options.seed) {
                Ok(proxy) => proxy,
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                    last = error.to_string();
                    continue;
                }
                Err(source) => return Err(ClusterError::LinkProxy { source }),
            };
            let cluster = Self {
                daemon: daemon.clone(),
                run: run.clone(),
                image: image.clone(),
                nodes,
                is_kept: options.keep,
                is_reused: false,
                spec: spec.clone(),
                network: RunNetwork::default(),
                recreated: Default::default(),
                proxy,
                access: secrets
                    .as_ref()
                    .map(|secrets| secrets.access.clone())
                    .unwrap_or_default(),
                cleanup: CleanupGuard(LastResort::armed(daemon.address(), run)),
            };
            match cluster
                .provision(&mut wirings, secrets.as_ref(), options)
                .await
            {
                Ok(()) => return Ok(cluster),
                Err(error) => last = cluster.clean_up_failed_start(error, options).await?,
            }
            (options.progress)(Progress::PortsTaken {
                message: last.clone(),
            });
        }
        Err(ClusterError::PortsTaken {
            attempts: PORT_ATTEMPTS,
            message: last,
        })
    }

    /// Creates the network and containers, starts them and waits until they are ready.
    async fn provision(
        &self,
        wirings: &mut [Wiring],
        secrets: Option<&Secrets>,
        options: &UpOptions,
    ) -> Result<(), ClusterError> {
        let spec = &self.spec;
        let began = options.clock.now();
        let ports = wirings.iter().flat_map(Wiring::ports).collect();
        (options.progress)(Progress::PortsChosen { ports });
        let mut labels = labels::run_labels(&self.run, &Owner::current());
        labels.insert(labels::KAFKA.to_owned(), spec.kafka.clone());
        labels.insert(labels::IMAGE.to_owned(), self.image.clone());
        labels.insert(
            labels::SPEC.to_owned(),
            labels::digest(spec, options.request_log),
        );
        let common = ContainerSettings {
            spec,
            run: &self.run,
            image: &self.image,
            labels,
        };
        if spec.network == NetworkMode::Bridge {
            let subnet = self.set_up_network(common.labels.clone()).await?;
            self.create_anchors(&common, wirings, subnet).await?;
            if let Some(port) = wirings.iter().find_map(|node| node.client) {
                reach::check_published(port, reach::PUBLISH_LIMITS).await?;
            }
            if spec.proxies_replication {
                self.proxy_replication(subnet, wirings, options)?;
                self.check_gateway(subnet, wirings[0].id, options).await?;
            }
        }
        let wirings = &*wirings;
        let nodes: Vec<String> = wirings
            .iter()
            .map(|node| self.run.container_name(node.id))
            .collect();
        let mut warnings = BTreeSet::new();
        for (node, name) in wirings.iter().zip(&nodes) {
            let (request, properties, logging) =
                node_container(&common, wirings, node, options.request_log)?;
            warnings.extend(self.daemon.create(name, request).await?);
            // A ZooKeeper server would log the properties that it does not know.
            let secrets = secrets.filter(|_| node.client.is_some() || !spec.uses_zookeeper);
            let security = secrets
                .map(|secrets| secrets.server_properties(&self.run, node.id))
                .transpose()?;
            // The plan's properties come last, and so override the generated ones.
            let file = [
                security.as_ref().map_or("", |lines| lines.expose()),
                &properties,
            ]
            .concat();
            for (file_name, content) in [
                ("server.properties", &file),
                (properties::logging(spec, &spec.kafka).0, &logging),
            ] {
                self.upload(name, file_name, content).await?;
            }
        }
        for message in warnings {
            (options.progress)(Progress::EngineWarning { message });
        }
        try_join_all(
            wirings
                .iter()
                .zip(&nodes)
                .filter(|(node, _)| !node.joins_later)
                .map(async |(node, name)| {
                    self.daemon.start(name).await?;
                    (options.progress)(Progress::Started { node: node.id });
                    Ok::<_, ClusterError>(())
                }),
        )
        .await?;
        if let Some(credentials) = secrets.and_then(Secrets::scram_user) {
            ready::create_user(self, credentials, &options.clock).await?;
        }
        self.ready(options).await?;
        self.verify_own_image(options).await?;
        (options.progress)(Progress::Ready {
            after: options.clock.now().since(began),
        });
        if options.keep {
            self.mark_as_kept(common.labels).await
        } else {
            Ok(())
        }
    }

    /// Lets the cluster outlive this process. Called only once it is ready, so that a killed start
    /// is cleaned up even with `--keep`.
    async fn mark_as_kept(&self, mut labels: HashMap<String, String>) -> Result<(), ClusterError> {
        labels.insert(labels::KEEP.to_owned(), "true".to_owned());
        let request = VolumeCreateRequest {
            name: Some(self.run.keep_mark_name()),
            labels: Some(labels),
            ..VolumeCreateRequest::default()
        };
        self.daemon
            .client()
            .create_volume(request)
            .await
            .map_err(engine_error("mark the cluster as kept"))?;
        self.cleanup.0.disarm();
        Ok(())
    }

    /// Creates and starts the anchors. All are created before any starts, so that another process
    /// that looks for free ports sees all of them in the labels.
    async fn create_anchors(
        &self,
        common: &ContainerSettings<'_>,
        wirings: &[Wiring],
        subnet: Subnet,
    ) -> Result<(), ClusterError> {
        let names: Vec<String> = wirings
            .iter()
            .map(|node| self.run.anchor_name(node.id))
            .collect();
        for (node, name) in wirings.iter().zip(&names) {
            self.daemon
                .create(name, container::anchor(common, node, subnet))
                .await?;
        }
        try_join_all(names.iter().map(|name| self.daemon.start(name)))
            .await
            .map(|_| ())
    }

    /// Copies a configuration file into a container that has not run yet. Unlike the environment,
    /// files are hidden from `docker inspect`.
    pub(super) async fn upload(
        &self,
        name: &str,
        file_name: &str,
        content: &str,
    ) -> Result<(), ClusterError> {
        let archive = tarball(
            &format!("{}/{file_name}", CONFIG_DIR.trim_start_matches('/')),
            content.as_bytes(),
        )
        .map_err(Into::into);
        self.daemon
            .upload(
                name,
                archive.map_err(engine_error(format!("pack files for the container {name}")))?,
            )
            .await
    }

    /// Waits until the cluster is ready: every node has caught up with the metadata log, every
    /// broker lists all brokers, and every ISR is full.
    ///
    /// # Errors
    /// [`ClusterError::NodeEnded`] if a node is down, [`ClusterError::NotReady`] on timeout. Both
    /// include log excerpts.
    pub async fn ready(&self, options: &UpOptions) -> Result<(), ClusterError> {
        ready::wait(
            self,
            &options.clock,
            options.ready_within,
            &*options.progress,
        )
        .await
    }

    /// Removes the resources of a failed attempt. Returns `Ok` with the reason if other ports may
    /// help, otherwise the original error.
    async fn clean_up_failed_start(
        self,
        error: ClusterError,
        options: &UpOptions,
    ) -> Result<String, ClusterError> {
        let taken = port_taken(&error);
        if let (None, Some(folder)) = (&taken, &options.logs_on_failure) {
            // Ignore a failure to save the logs: the startup error matters more.
            let _ = self.save_logs(folder).await;
        }
        // If this fails, the drop guard retries, and so does the janitor at the next start.
        if remove::run(&self.daemon, self.run.as_str()).await.is_ok() {
            self.cleanup.0.disarm();
        }
        taken.ok_or(error)
    }
}

/// The request that creates a node's container, its `server.properties` without secrets, and its
/// logging configuration.
fn node_container(
    common: &ContainerSettings<'_>,
    all: &[Wiring],
    node: &Wiring,
    request_log: bool,
) -> Result<(ContainerCreateBody, String, String), ClusterError> {
    let ContainerSettings { spec, run, .. } = common;
    if !spec.uses_zookeeper {
        let request = container::node(
            common,
            node,
            properties::environment(spec, run, all, node, request_log)?,
        );
        return Ok((
            request,
            properties::file(spec),
            properties::logging(spec, &spec.kafka).1,
        ));
    }
    let launch = zookeeper::launch(spec, run, all, node, request_log)?;
    let mut request = ContainerCreateBody {
        cmd: Some(launch.command),
        ..container::node(common, node, launch.environment)
    };
    if node.client.is_none() {
        request
            .labels
            .get_or_insert_default()
            .insert(labels::ROLES.to_owned(), "zookeeper".to_owned());
    }
    Ok((request, launch.properties, launch.logging))
}

fn check(spec: &ClusterConfig, run: &RunId) -> Result<(), ClusterError> {
    let brokers = spec.layout.brokers().len();
    let controllers = spec.layout.controllers().len();
    if brokers == 0
        || controllers == 0
        || spec.layout.nodes().len() + usize::from(spec.joining) > NODES_MAX
    {
        return Err(ClusterError::BadLayout {
            brokers,
            controllers,
            max: NODES_MAX,
        });
    }
    if spec.uses_zookeeper && !supports_zookeeper(&spec.kafka) {
        return Err(ClusterError::NoZooKeeperMode(spec.kafka.clone()));
    }
    // Plan validation ensures this, but `chaos cluster up --broker-config` can also select the
    // mode.
    if spec.uses_zookeeper && spec.layout.brokers() == spec.layout.controllers() {
        return Err(ClusterError::Unsupported(
            "run ZooKeeper on combined nodes".to_owned(),
        ));
    }
    let wirings = properties::wire(spec, &vec![1; properties::ports_needed(spec)]);
    properties::environment(spec, run, &wirings, &wirings[0], false).map(|_| ())
}

/// Assigns ports that are free and not reserved by any of our containers, running or not. A
/// different `seed` gives different ports.
async fn assign_ports(
    daemon: &Daemon,
    spec: &ClusterConfig,
    seed: &str,
) -> Result<Vec<Wiring>, ClusterError> {
    let taken = inventory::all(daemon)
        .await?
        .values()
        .flat_map(RunObjects::ports)
        .collect_tree();
    let chosen = ports::choose(
        properties::ports_needed(spec),
        &ports::usable_range(),
        &taken,
        seed,
        ports::is_free,
    )?;
    Ok(properties::wire(spec, &chosen))
}

/// The error line if an attempt failed because a port was taken. It comes from the engine, or from
/// Kafka on the host network.
fn port_taken(error: &ClusterError) -> Option<String> {
    let text = match error {
        ClusterError::Engine { source, .. } => source.to_string(),
        ClusterError::NodeEnded { log, .. } => log.clone(),
        _ => return None,
    };
    let patterns = ["port is already allocated", "address already in use"];
    text.lines()
        .find(|line| {
            patterns
                .iter()
                .any(|words| line.to_lowercase().contains(words))
        })
        .map(|line| line.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use bollard::errors::Error;

    use super::*;
    use chaos_common::ids::BrokerId;
    use chaos_model::Layout;

    fn engine_failure(message: &str) -> ClusterError {
        let source = Error::DockerResponseServerError {
            status_code: 500,
            message: message.to_owned(),
        };
        ClusterError::Engine {
            doing: "start".into(),
            source: Box::new(source),
        }
    }

    #[test]
    fn a_port_conflict_is_distinguished_from_other_failures() {
        let node = |log: &str| ClusterError::NodeEnded {
            node: BrokerId(1),
            code: 1,
            log: log.into(),
        };
        let cases = [
            (
                engine_failure(
                    "driver failed: Bind for 127.0.0.1:20001 failed: port is already allocated",
                ),
                true,
            ),
            (
                engine_failure(
                    "Error starting userland proxy: listen tcp4 127.0.0.1:20001: bind: address \
                     already in use",
                ),
                true,
            ),
            (engine_failure("no space left on device"), false),
            (
                node("  INFO x\n  Caused by: java.net.BindException: Address already in use\n"),
                true,
            ),
            (node("  java.lang.OutOfMemoryError"), false),
            (
                ClusterError::RunExists("address already in use".into()),
                false,
            ),
        ];
        for (error, expected) in cases {
            assert_eq!(port_taken(&error).is_some(), expected, "{error}");
        }
    }

    #[test]
    fn an_invalid_layout_is_rejected_before_anything_is_created() {
        let spec = |layout| crate::fixtures::spec(layout, NetworkMode::Bridge);
        let run = RunId::new("r1").unwrap();
        for layout in [
            Layout::Combined { nodes: 0 },
            Layout::Combined { nodes: 101 },
            Layout::Dedicated {
                brokers: 0,
                controllers: 1,
            },
            Layout::Dedicated {
                brokers: 3,
                controllers: 0,
            },
        ] {
            let error = check(&spec(layout), &run).unwrap_err();
            assert!(
                matches!(error, ClusterError::BadLayout { .. }) && error.is_request_fault(),
                "{layout:?}: {error}"
            );
        }
        assert!(check(&spec(Layout::Combined { nodes: 1 }), &run).is_ok());
    }

    #[test]
    fn an_overridden_version_must_have_zookeeper_mode() {
        let mut spec = crate::fixtures::spec(
            Layout::Dedicated {
                brokers: 1,
                controllers: 1,
            },
            NetworkMode::Bridge,
        );
        spec.uses_zookeeper = true;
        let checked = |kafka: &str| {
            check(
                &ClusterConfig {
                    kafka: kafka.into(),
                    ..spec.clone()
                },
                &RunId::new("r1").unwrap(),
            )
        };
        assert!(checked("3.9.2").is_ok());
        let error = checked("4.3.0").unwrap_err();
        assert!(
            error.is_request_fault()
                && error
                    .to_string()
                    .starts_with("Kafka 4.3.0 has no ZooKeeper mode"),
            "{error}"
        );
    }
}
