//! Security settings in a form that another process can use: a client properties file, and the
//! files that it names.

use std::collections::BTreeMap;
use std::io;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};

use super::{PropertiesError, Security};

/// It holds secrets, so `Debug` shows nothing of it.
#[derive(Clone, Default, Serialize, Deserialize, derive_more::Debug)]
#[debug("ClientFiles {{ .. }}")]
pub struct ClientFiles {
    properties: String,
    /// Base64 contents, keyed by the path in the properties.
    files: BTreeMap<String, String>,
}

impl ClientFiles {
    /// Properties that name no file.
    pub fn inline(properties: String) -> Self {
        Self {
            properties,
            files: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, path: &str, content: &[u8]) {
        self.files
            .insert(path.to_owned(), BASE64_STANDARD.encode(content));
    }

    pub fn security(&self) -> Result<Security, PropertiesError> {
        let read = |path: &str| {
            BASE64_STANDARD
                .decode(self.files.get(path).ok_or(io::ErrorKind::NotFound)?)
                .map_err(io::Error::other)
        };
        Security::of_client_properties(&self.properties, &read)
    }
}
