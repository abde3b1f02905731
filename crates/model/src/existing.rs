//! What a plan says about a cluster that chaos did not start.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use chaos_common::ids::BrokerId;

/// `[existing]`: the cluster as it described itself. Chaos adds the table to a plan that runs with
/// `--bootstrap`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExistingSpec {
    pub cluster_id: String,
    pub brokers: Vec<BrokerId>,
    /// The voters of the metadata quorum. Empty if the cluster did not report them.
    pub controllers: Vec<BrokerId>,
    pub reads_log: bool,
    /// The command-line options that select the cluster.
    pub options: Vec<String>,
    /// The prefix of the run's topic and group names. Empty until a run starts.
    pub prefix: String,
}

/// `[compose]`, `[pods]` and `[[node]]`: how faults reach the nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeMap {
    /// The Compose project in which the remaining nodes are looked up.
    pub compose: Option<String>,
    pub pods: Option<PodSelector>,
    pub nodes: BTreeMap<BrokerId, NodeControl>,
}

/// `[pods]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSelector {
    pub selector: String,
    pub namespace: Option<String>,
}

/// A namespace becomes part of the path of a request.
pub fn check_kubernetes_name(name: &str) -> Result<(), &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_valid = (1..=63).contains(&name.len())
        && name.bytes().all(is_allowed)
        && name.trim_matches('-') == name;
    is_valid
        .then_some(())
        .ok_or("use up to 63 lower-case letters, digits and inner hyphens")
}

impl NodeMap {
    pub fn is_empty(&self) -> bool {
        self.compose.is_none() && self.pods.is_none() && self.nodes.is_empty()
    }
}

/// How one node is controlled. Journals store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeControl {
    Container(String),
    Pod(String),
    Commands {
        commands: BTreeMap<NodeAction, Vec<String>>,
        /// Runs a script from its standard input on the node's machine. Empty if there is none.
        #[serde(default)]
        shell: Vec<String>,
        /// The parts of the commands that must appear in no output.
        secrets: Vec<String>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeAction {
    Kill,
    Stop,
    Start,
    Pause,
    Unpause,
}

impl NodeAction {
    pub const ALL: [Self; 5] = [
        Self::Kill,
        Self::Stop,
        Self::Start,
        Self::Pause,
        Self::Unpause,
    ];

    /// The name of its step, and of its key in `[[node]]`.
    pub fn name(self) -> &'static str {
        ["kill", "stop", "start", "pause", "unpause"][self as usize]
    }

    /// The action that undoes it; `None` if it is itself a repair.
    pub fn repair(self) -> Option<Self> {
        match self {
            Self::Kill | Self::Stop => Some(Self::Start),
            Self::Pause => Some(Self::Unpause),
            Self::Start | Self::Unpause => None,
        }
    }
}

/// `[watch]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchSpec {
    /// `None` means until the first signal.
    pub duration: Option<Duration>,
}
