//! `--command-config FILE`: reads the TLS and SASL settings of an existing cluster from a client
//! properties file.
//!
//! Secrets are never arguments, which other users can list. `kafka::net::security` interprets the
//! properties.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context as _, anyhow};

use super::Output;
use super::exit::UsageError;
use crate::files;
use crate::kafka::net::security::Security;

/// The size limit for the properties file and for each key or trust store.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Reads the file and the stores that it names. As with Kafka's tools, their paths are relative to
/// the working directory. Warns of security settings that have no effect.
///
/// # Errors
/// A file cannot be read, or a setting is invalid.
pub(super) fn read(path: &Path) -> anyhow::Result<Security> {
    let shown = path.display();
    let text = read_file(path)
        .and_then(|bytes| files::decode(&bytes))
        .with_context(|| UsageError(format!("{shown}: cannot be read")))?;
    // The message already includes its source.
    let security = Security::of_client_properties(&text, &|store| read_file(Path::new(store)))
        .map_err(|error| anyhow!("{error}"));
    let security =
        security.with_context(|| UsageError(format!("{shown}: invalid client configuration")))?;
    for warning in security.ignored_in(&text) {
        writeln!(Output::stderr(), "warning: {shown}: {warning}")?;
    }
    Ok(security)
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    files::read_up_to(File::open(path)?, FILE_BYTES_MAX)
}
