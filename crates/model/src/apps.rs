//! The `[[apps]]` section.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use chaos_common::ids::{HostPort, TopicName};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// The program and its arguments. If empty, the image's default command runs.
    pub command: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Relative to the plan. `None` means the current directory.
    pub directory: Option<String>,
    /// The parts of `command` and `env` that must appear in no output.
    pub secrets: Vec<String>,
    pub allowed_addresses: Vec<AllowedAddress>,
}

/// An entry of `allow-connect`, which the program reaches without its proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowedAddress {
    Tcp(HostPort),
    Unix(PathBuf),
}

impl fmt::Display for AllowedAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComposeService {
    /// Relative to the plan.
    pub file: String,
    /// Files that are merged into it. `None`: the one that Compose would find by itself.
    pub overrides: Option<Vec<String>>,
    pub service: String,
    /// The other services to start.
    pub with: Vec<String>,
    /// The host name that leads to `listen` in the container.
    pub kafka_host: String,
    /// Bind mounts that are replaced with new volumes, each by its path on the host or in the
    /// container.
    pub private_mounts: Vec<String>,
    /// Bind mounts that the run may write to while another container uses them.
    pub shared_mounts: Vec<String>,
}

/// What the proxy offers an application. It then authenticates to the cluster itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppSecurity {
    pub has_tls: bool,
    pub has_sasl: bool,
    /// PEM files with the proxy's certificate chain and key, relative to the plan. If empty, they
    /// are generated.
    pub certificate: Vec<String>,
    /// The lifetime of SASL sessions.
    pub session: Option<Duration>,
}

/// Which faults of names and credentials can apply to an application or an observed group, and
/// which of them the plan has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientAccess {
    /// It can be given a name server of its own.
    pub can_resolve: bool,
    pub has_sasl: bool,
    pub may_use_tokens: bool,
    pub has_generated_certificate: bool,
    /// Its proxy advertises the brokers by name.
    pub uses_names: bool,
    pub changes_credentials: bool,
    pub changes_password: bool,
}

impl AppSecurity {
    pub fn protocol(&self) -> &'static str {
        chaos_common::ids::security_protocol(self.has_tls, self.has_sasl)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppSpec {
    pub name: String,
    pub count: u32,
    pub program: Program,
    pub image: Option<String>,
    pub compose: Option<ComposeService>,
    /// The port of its first bootstrap server.
    pub listen: Option<u16>,
    /// `None`: plaintext, with the SASL of the cluster.
    pub security: Option<AppSecurity>,
    pub start_within: Duration,
    /// It exits by itself when its work is done.
    pub is_job: bool,
    /// A process that exits by itself is started again.
    pub is_supervised: bool,
    /// Periods without writes do not count as stalls.
    pub writes_irregularly: bool,
    /// Topics on which no work is expected of it.
    pub ignored_topics: Vec<String>,
    /// Topics of an existing cluster that it reaches by their own names.
    pub existing_topics: Vec<TopicName>,
    /// The longest extension of the run while it has not recovered.
    pub grace: Duration,
}

impl AppSpec {
    pub fn is_container(&self) -> bool {
        self.image.is_some() || self.compose.is_some()
    }
}

/// The `if` condition of a step: a feature that one of these applications must have used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Usage {
    pub apps: Vec<String>,
    pub feature: Feature,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// It has joined a group or committed offsets.
    Group,
    /// It has joined a group, so several instances share its partitions.
    Subscription,
    Transactions,
    /// It has sent a Produce request.
    Writes,
    /// It reads, and writes nothing but its own state.
    OnlyReads,
    /// The fault `reject` has hit it.
    Rejected,
}

impl Usage {
    const NAMES: [(&str, Feature); 6] = [
        ("uses-group", Feature::Group),
        ("subscribes", Feature::Subscription),
        ("uses-transactions", Feature::Transactions),
        ("writes", Feature::Writes),
        ("only-reads", Feature::OnlyReads),
        ("was-rejected", Feature::Rejected),
    ];

    pub fn forms() -> [String; 6] {
        Self::NAMES.map(|(name, _)| format!("{name}(APP)"))
    }

    pub fn parse(text: &str) -> Option<Self> {
        let (name, apps) = text.strip_suffix(')')?.split_once('(')?;
        let (_, feature) = Self::NAMES.into_iter().find(|(known, _)| *known == name)?;
        Some(Self {
            apps: apps.split(',').map(|app| app.trim().to_owned()).collect(),
            feature,
        })
    }
}
