//! `[[apps]]`.

use std::collections::BTreeMap;
use std::time::Duration;

/// A program that is run as it is, and measured from the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AppSpec {
    pub(crate) name: String,
    pub(crate) count: u32,
    /// The program and its arguments. Empty: the image's own.
    pub(crate) command: Vec<String>,
    pub(crate) image: Option<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) start_within: Duration,
    /// The parts of `command` and `env` that must appear in no output.
    pub(crate) secrets: Vec<String>,
}
