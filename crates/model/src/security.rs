//! The security settings of a cluster's listeners. They contain no secrets, because a plan
//! specifies only where to find them.

use std::path::PathBuf;
use std::time::Duration;

/// The user that nodes authenticate to each other as. Clients cannot use it.
pub const NODE_USER: &str = "chaos-node";

pub const CLIENT_NAME: &str = "chaos";

/// The security of the client and controller listeners, and the identity of the run's clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecuritySpec {
    /// Whether connections use TLS. Without SASL, clients authenticate with certificates.
    pub tls: bool,
    /// The SASL user of all clients, or `None` without SASL.
    pub login: Option<Login>,
    /// How long the brokers' certificates are valid after the cluster is created. `None` means
    /// longer than any run.
    pub valid: Option<Duration>,
}

/// A SASL user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// Kafka's name of the mechanism.
    pub mechanism: &'static str,
    /// The user name.
    pub user: String,
    /// Where its password is found.
    pub password: PasswordSource,
}

/// Where a password is found when the run begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PasswordSource {
    /// A password is generated for each run.
    Generated,
    /// In this environment variable.
    Env(String),
    /// In this file.
    File(PathBuf),
}

impl SecuritySpec {
    pub fn client_principal(&self) -> String {
        self.login.as_ref().map_or_else(
            || format!("User:CN={CLIENT_NAME}"),
            |login| format!("User:{}", login.user),
        )
    }

    /// Kafka's name of the protocol.
    #[must_use]
    pub fn protocol(&self) -> &'static str {
        chaos_common::ids::security_protocol(self.tls, self.login.is_some())
    }
}
