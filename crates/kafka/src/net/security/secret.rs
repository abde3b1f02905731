//! A wrapper that keeps passwords and private keys out of all output.

use std::fmt;
use std::sync::Arc;

use secrecy::{ExposeSecret, SecretString};

use super::scram::{self, ScramError};

const HIDDEN: &str = "[hidden]";

/// A secret that `Debug` and `Display` hide and that cannot be serialised. Only [`Secret::expose`]
/// reads it, for use in a connection or a broker's container.
#[derive(Clone)]
pub struct Secret(Arc<SecretString>);

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.expose() == other.expose()
    }
}

impl Eq for Secret {}

impl Secret {
    /// Keeps a copy of the value, which is zeroed when the last clone is dropped.
    #[must_use]
    pub fn new(value: impl Into<Arc<str>>) -> Self {
        Self(Arc::new(SecretString::from(&*value.into())))
    }

    /// Generates a random password.
    ///
    /// # Errors
    /// The system random number generator failed.
    pub fn generated() -> Result<Self, ScramError> {
        scram::nonce().map(Self::new)
    }

    /// The secret value. Nothing derived from it may be logged or stored.
    #[must_use]
    pub fn expose(&self) -> &str {
        self.0.expose_secret()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_never_shown() {
        let secret = Secret::new("pencil");
        assert_eq!(
            format!("{secret} {secret:?} {:#?}", Some(&secret)),
            "[hidden] [hidden] Some(\n    [hidden],\n)"
        );
        assert_eq!(secret.expose(), "pencil");
    }
}
