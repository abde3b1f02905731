//! The format version of stored runs and comparisons. Readers check it before they parse anything else.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::record::error::{RecordError, Result};
use crate::record::files::{FACTS, RUN};

/// The format that this version writes, and the newest that it reads.
pub(crate) const FORMAT: u32 = 1;

/// The one field that all formats share.
#[derive(serde::Deserialize)]
pub(crate) struct Versioned {
    #[serde(default = "unversioned")]
    pub(crate) format: u32,
}

/// The format of a file that names none.
pub(crate) fn unversioned() -> u32 {
    1
}

/// Rejects a run of a newer format. Missing and damaged files pass: their readers report them.
pub(crate) fn check_run(folder: &Path) -> Result<()> {
    let first_fact = File::open(folder.join(FACTS)).ok().and_then(|file| BufReader::new(file).lines().next()?.ok());
    for (name, json) in [(FACTS, first_fact), (RUN, fs::read_to_string(folder.join(RUN)).ok())] {
        match json.and_then(|json| serde_json::from_str(&json).ok()) {
            Some(Versioned { format }) if format > FORMAT => return Err(RecordError::Format { path: folder.join(name), found: format }),
            _ => {}
        }
    }
    Ok(())
}
