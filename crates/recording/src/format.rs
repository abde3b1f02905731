//! The format version of stored runs and comparisons. Readers check it before they parse anything
//! else.

use std::fs;
use std::io::BufRead;
use std::path::Path;

use crate::error::{RecordError, Result};
use crate::event_reader::open_events;
use crate::files::RUN;

/// The format that this version writes, and the newest that it reads.
pub const FORMAT: u32 = 1;

/// The one field that all formats share.
#[derive(serde::Deserialize)]
pub struct Versioned {
    #[serde(default = "unversioned")]
    pub format: u32,
}

/// The format of a file that names none.
pub fn unversioned() -> u32 {
    1
}

/// Rejects a run of a newer format. Missing and damaged files pass: their readers report them.
pub fn check_run(folder: &Path) -> Result<()> {
    let first_event = open_events(folder)
        .ok()
        .and_then(|(path, events)| Some((path, events.lines().next()?.ok()?)));
    let run = fs::read_to_string(folder.join(RUN))
        .ok()
        .map(|json| (folder.join(RUN), json));
    for (path, json) in first_event.into_iter().chain(run) {
        match serde_json::from_str(&json) {
            Ok(Versioned { format }) if format > FORMAT => {
                return Err(RecordError::Format {
                    path,
                    found: format,
                });
            }
            _ => {}
        }
    }
    Ok(())
}
