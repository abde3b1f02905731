//! The client ID and security settings that every connection of a client needs.

use std::sync::Arc;

use super::Security;

/// A client ID with its security settings. Converting from a string gives a plaintext client.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Its `client.id`.
    pub(crate) client_id: Arc<str>,
    /// How its connections are secured.
    pub security: Security,
}

impl From<&str> for Identity {
    fn from(client_id: &str) -> Self {
        Self {
            client_id: Arc::from(client_id),
            security: Security::plaintext(),
        }
    }
}

impl Security {
    /// The identity of a client that uses these settings.
    #[must_use]
    pub fn named(&self, client_id: &str) -> Identity {
        Identity {
            client_id: Arc::from(client_id),
            security: self.clone(),
        }
    }
}
