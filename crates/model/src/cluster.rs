//! The `[cluster]` section, and what the plan's steps require of the cluster.

pub mod stored;

use std::collections::BTreeMap;
use std::fmt;

use super::{LinkNeeds, SecuritySpec};
use chaos_common::ids::BrokerId;

#[derive(Clone, Debug, PartialEq)]
pub struct ClusterConfig {
    pub kafka: String,
    /// `None` selects the version's default image.
    pub image: Option<String>,
    pub layout: Layout,
    /// If so, the layout is `Dedicated`, and its controllers are the ZooKeeper servers.
    pub uses_zookeeper: bool,
    /// Assigned to the brokers round-robin.
    pub racks: Vec<String>,
    /// Properties for every node's `server.properties`.
    pub config: BTreeMap<String, String>,
    pub memory_bytes: u64,
    pub heap_bytes: u64,
    pub network: NetworkMode,
    pub disk: Option<SmallDisk>,
    pub security: Option<SecuritySpec>,
    /// The number of brokers that steps add. They are created with the others, and have the next
    /// IDs.
    pub joining: u16,
    pub links: LinkNeeds,
    /// The releases that steps install.
    pub upgrades: Vec<Release>,
    /// Whether steps change the cluster irreversibly.
    pub is_single_use: bool,
    /// The brokers reach each other through a proxy, which can slow their replication.
    pub proxies_replication: bool,
}

/// Three combined nodes. The version and the memory have their defaults in the grammar.
impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            kafka: String::new(),
            image: None,
            layout: Layout::Combined { nodes: 3 },
            uses_zookeeper: false,
            racks: Vec::new(),
            config: BTreeMap::new(),
            memory_bytes: 0,
            heap_bytes: 0,
            network: NetworkMode::Bridge,
            disk: None,
            security: None,
            joining: 0,
            links: LinkNeeds::default(),
            upgrades: Vec::new(),
            is_single_use: false,
            proxies_replication: false,
        }
    }
}

impl ClusterConfig {
    /// The IDs of the brokers that steps add, in order.
    pub fn joiners(&self) -> Vec<BrokerId> {
        (self.layout.first_free().0..)
            .take(self.joining.into())
            .map(BrokerId)
            .collect()
    }

    pub fn release(&self) -> Release {
        Release {
            kafka: self.kafka.clone(),
            image: self.image.clone(),
        }
    }

    /// Whether it can be reset to its initial state for another run.
    pub fn is_reusable(&self) -> bool {
        self.joining == 0 && !self.is_single_use
    }

    /// The first image that the plan itself names. Running it needs the user's permission.
    pub fn own_image(&self) -> Option<&String> {
        self.image.as_ref().or_else(|| {
            self.upgrades
                .iter()
                .find_map(|release| release.image.as_ref())
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Release {
    pub kafka: String,
    /// `None` selects the version's default image.
    pub image: Option<String>,
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kafka {}", self.kafka)?;
        if let Some(image) = &self.image {
            write!(f, " from image {image}")?;
        }
        Ok(())
    }
}

/// Whether this Kafka version can run with ZooKeeper. Kafka 4.0 removed the mode.
pub fn supports_zookeeper(kafka: &str) -> bool {
    kafka.starts_with("3.")
}

/// A second log directory for one broker, on a separate disk that is small enough to fill. It is in
/// memory and is emptied when the container starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SmallDisk {
    /// The broker that has the disk.
    pub broker: BrokerId,
    /// The disk's capacity.
    pub size_bytes: u64,
}

/// The maximum number of nodes in a cluster, including those that join later.
pub const NODES_MAX: usize = 100;

/// A cluster's initial nodes. Brokers have IDs 1 to n, and dedicated controllers follow from n + 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Every node is broker and controller.
    Combined {
        /// The number of nodes.
        nodes: u16,
    },
    /// Brokers and controllers are separate nodes.
    Dedicated {
        /// Broker nodes.
        brokers: u16,
        /// Controller nodes.
        controllers: u16,
    },
}

impl Layout {
    /// Ids of the nodes that are brokers.
    pub fn brokers(self) -> Vec<BrokerId> {
        let count = match self {
            Self::Combined { nodes } => nodes,
            Self::Dedicated { brokers, .. } => brokers,
        };
        (1..=i32::from(count)).map(BrokerId).collect()
    }

    /// Ids of the nodes that vote in the metadata quorum.
    pub fn controllers(self) -> Vec<BrokerId> {
        match self {
            Self::Combined { .. } => self.brokers(),
            Self::Dedicated {
                brokers,
                controllers,
            } => (1..=i32::from(controllers))
                .map(|offset| BrokerId(i32::from(brokers) + offset))
                .collect(),
        }
    }

    /// Ids of all nodes, in order.
    pub fn nodes(self) -> Vec<BrokerId> {
        match self {
            Self::Combined { .. } => self.brokers(),
            Self::Dedicated { .. } => self
                .brokers()
                .into_iter()
                .chain(self.controllers())
                .collect(),
        }
    }

    /// The first unused node ID.
    pub fn first_free(self) -> BrokerId {
        BrokerId(1 + self.nodes().last().map_or(0, |last| last.0))
    }
}

/// How containers are networked with the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkMode {
    /// A dedicated network for the run, with listeners published on 127.0.0.1.
    Bridge,
    /// The host's network (Linux): no proxy and no address translation, for high rates.
    Host,
}
