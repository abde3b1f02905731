//! `--command-config FILE`: reads the TLS and SASL settings of an existing cluster from a client properties file.
//!
//! Secrets are never arguments, which other users can list. `kafka::net::security` interprets the properties.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context as _, anyhow};

use super::Output;
use super::exit::UsageError;
use crate::files;
use crate::kafka::net::security::Security;
use crate::kafka::properties;

/// The size limit for the properties file and for each key or trust store.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Reads the file and the stores that it names. As with Kafka's tools, their paths are relative to the working directory. Warns of
/// security settings that have no effect.
///
/// # Errors
/// A file cannot be read, or a setting is invalid.
pub(super) fn read(path: &Path) -> anyhow::Result<Security> {
    let shown = path.display();
    let text = read_file(path).and_then(|bytes| decode(&bytes)).with_context(|| UsageError(format!("{shown}: cannot be read")))?;
    // The message already includes its source.
    let security = Security::of_client_properties(&text, &|store| read_file(Path::new(store))).map_err(|error| anyhow!("{error}"));
    let security = security.with_context(|| UsageError(format!("{shown}: invalid client configuration")))?;
    for warning in security.ignored_in(&text) {
        writeln!(Output::stderr(), "warning: {shown}: {warning}")?;
    }
    Ok(security)
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    files::read_up_to(File::open(path)?, FILE_BYTES_MAX)
}

fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = properties::decode(bytes);
    // A store given by mistake would otherwise be read as a file without security settings.
    if text.contains('\0') { Err(io::Error::other("it is binary, not a properties file")) } else { Ok(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_encodings_are_decoded() {
        let text = "\u{feff}a=ä";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in [text.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(decode(&bytes).unwrap(), text);
        }
        assert_eq!(decode(b"a=\xe4").unwrap(), "a=ä");
        assert_eq!(decode(b"\xfe\xed\xfe\xed\0\0").unwrap_err().to_string(), "it is binary, not a properties file");
    }
}
