//! The released form of a cluster's configuration and credentials.
//!
//! `ClusterSpec` is closed, so the settings that it lacks are released as entries of its `config`. Stored `[existing]` tables and the
//! digests of kept clusters contain the same entries.

use std::collections::BTreeMap;

use crate::cluster::{AccessParts, ClusterError, DockerCluster, RunId, UpOptions, labels};
use crate::ids::BrokerId;
use crate::kafka::net::security::Secret;
use crate::model::{ClusterConfig, Layout, LinkNeeds, NetworkMode, Release, SecuritySpec, SmallDisk};

/// Joined with commas.
const RACKS: &str = "racks";
const INTERNAL_PREFIX: &str = "chaos:";
const IMAGE: &str = "chaos:image";
/// `VERSION` or `VERSION=IMAGE`, joined with commas.
const UPGRADES: &str = "chaos:upgrades";
const SINGLE_USE: (&str, &str) = ("chaos:single-use", "true");
const ZOOKEEPER: (&str, &str) = ("chaos:metadata", "zookeeper");

/// Prefix of `AccessParts::authority` if host names are not verified.
const ANY_HOST: &str = "# Host names are not verified.\n";

/// The cluster section.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterSpec {
    /// Kafka's version, which names the image.
    pub kafka: String,
    /// The nodes and their roles.
    pub layout: Layout,
    /// Properties for every node's `server.properties`.
    pub config: BTreeMap<String, String>,
    /// Memory limit per node, in bytes.
    pub memory_bytes: u64,
    /// JVM heap per node, in bytes.
    pub heap_bytes: u64,
    /// How nodes reach the host's network.
    pub network: NetworkMode,
    /// The number of brokers that steps add. They are created with the other nodes and have the highest IDs.
    pub joining: u16,
    /// The kinds of link fault that the cluster must support.
    pub links: LinkNeeds,
    /// A disk that can be filled.
    pub disk: Option<SmallDisk>,
    /// How its listeners are secured; `None`: not at all.
    pub security: Option<SecuritySpec>,
}

/// The prefix that keeps a plan from using this name for a broker property.
pub fn reserved_prefix(name: &str) -> Option<&'static str> {
    name.starts_with(INTERNAL_PREFIX).then_some(INTERNAL_PREFIX)
}

/// The broker properties with the racks, as `chaos plan show` lists them.
pub fn shown_properties(cluster: &ClusterConfig) -> BTreeMap<String, String> {
    let mut config = cluster.config.clone();
    config.extend((!cluster.racks.is_empty()).then(|| (RACKS.to_owned(), cluster.racks.join(","))));
    config
}

/// The broker properties with all entries.
pub fn encode(cluster: &ClusterConfig) -> BTreeMap<String, String> {
    let entry = |Release { kafka, image }: &Release| image.as_ref().map_or_else(|| kafka.clone(), |image| format!("{kafka}={image}"));
    let upgrades = cluster.upgrades.iter().map(entry).collect::<Vec<_>>().join(",");
    let entries = [
        cluster.image.as_deref().map(|image| (IMAGE, image)),
        (!cluster.upgrades.is_empty()).then_some((UPGRADES, &upgrades)),
        cluster.is_single_use.then_some(SINGLE_USE),
        cluster.uses_zookeeper.then_some(ZOOKEEPER),
    ];
    let mut config = shown_properties(cluster);
    config.extend(entries.into_iter().flatten().map(|(name, value)| (name.to_owned(), value.to_owned())));
    config
}

/// The inverse of [`encode`]: replaces the broker properties, and every setting that can be an entry.
pub fn decode(mut config: BTreeMap<String, String>, cluster: &mut ClusterConfig) {
    let release = |entry: &str| match entry.split_once('=') {
        Some((kafka, image)) => Release { kafka: kafka.to_owned(), image: Some(image.to_owned()) },
        None => Release { kafka: entry.to_owned(), image: None },
    };
    cluster.image = config.remove(IMAGE);
    cluster.racks = config.remove(RACKS).iter().flat_map(|list| list.split(',')).map(str::to_owned).collect();
    cluster.upgrades = config.remove(UPGRADES).iter().flat_map(|list| list.split(',')).map(release).collect();
    let mut take = |(name, value): (&str, &str)| config.get(name).is_some_and(|found| found == value) && config.remove(name).is_some();
    cluster.is_single_use = take(SINGLE_USE);
    cluster.uses_zookeeper = take(ZOOKEEPER);
    cluster.config = config;
}

impl ClusterSpec {
    /// Ids of the brokers that steps add, in order.
    #[must_use]
    pub fn joiners(&self) -> Vec<BrokerId> {
        self.internal().joiners()
    }

    pub(super) fn of(cluster: &ClusterConfig) -> Self {
        let ClusterConfig { kafka, layout, memory_bytes, heap_bytes, network, joining, links, disk, security, .. } = cluster.clone();
        Self { kafka, layout, config: encode(cluster), memory_bytes, heap_bytes, network, joining, links, disk, security }
    }

    /// `rest` has the settings that this cannot express.
    pub(super) fn over(&self, rest: ClusterConfig) -> ClusterConfig {
        let Self { kafka, layout, config, memory_bytes, heap_bytes, network, joining, links, disk, security } = self.clone();
        let mut cluster = ClusterConfig { kafka, layout, memory_bytes, heap_bytes, network, joining, links, disk, security, ..rest };
        decode(config, &mut cluster);
        cluster
    }

    fn internal(&self) -> ClusterConfig {
        self.over(ClusterConfig::default())
    }
}

/// Digest of the settings that define a cluster.
#[must_use]
pub fn spec_digest(spec: &ClusterSpec, request_log: bool) -> String {
    labels::digest(&spec.internal(), request_log)
}

impl DockerCluster {
    /// Starts a cluster and waits until it is ready. Removes the resources of dead runs first.
    ///
    /// Cancel-safe: dropping the future blocks until everything created so far is removed.
    ///
    /// # Errors
    /// No engine, image or free ports, a node that exited, or a readiness timeout. Nothing is left behind.
    pub async fn up(spec: &ClusterSpec, run: &RunId, options: &UpOptions) -> Result<Self, ClusterError> {
        Self::create(&spec.internal(), run, options).await
    }

    /// Attaches to the newest kept cluster that has an equal spec and is not owned by another live process; `None` if there is none.
    /// Starts, unpauses and reconnects its nodes, resets their limits, and waits until it is ready. The cluster stays kept.
    ///
    /// # Errors
    /// No engine, or a cluster that was found but cannot be made ready; it is left as it is.
    pub async fn attach(spec: &ClusterSpec, options: &UpOptions) -> Result<Option<Self>, ClusterError> {
        Self::find_kept(&spec.internal(), options).await
    }

    /// Resets a used cluster to its initial state, as [`Self::attach`] does with a kept one, and restores cut links.
    ///
    /// # Errors
    /// As [`Self::attach`]; an added, upgraded or moved broker cannot be undone, and is [`ClusterError::NotAsStarted`].
    pub async fn make_whole(&self, spec: &ClusterSpec, options: &UpOptions) -> Result<(), ClusterError> {
        self.restore(&spec.internal(), options).await
    }
}

impl AccessParts {
    /// The Java client's security properties. Some are secret.
    #[must_use]
    pub fn java_properties(&self) -> Vec<(&'static str, Secret)> {
        match self.authority.as_deref().and_then(|pem| pem.strip_prefix(ANY_HOST)) {
            Some(pem) => Self { authority: Some(pem.to_owned()), ..self.clone() }.for_java(false),
            None => self.for_java(true),
        }
    }
}
