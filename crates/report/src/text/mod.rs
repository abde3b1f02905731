//! The full tables of a run, which `--details` prints after the one-screen `summary`.
//!
//! Plain text, at most 120 characters wide, with colour only if the caller enables it. Other
//! commands also use `table`, `format` and `style`, and `report::html` renders the same tables.

pub(crate) mod apps;
pub(crate) mod audit;
pub(super) mod by_setting;
pub(crate) mod consumer_groups;
pub(crate) mod consumers;
pub(crate) mod flows;
pub mod format;
pub(crate) mod groups;
pub(crate) mod head;
pub(crate) mod layers;
pub(crate) mod requesters;
pub(crate) mod steps;
pub(crate) mod storm;
pub mod style;
pub mod table;
pub(crate) mod workers;

use std::path::Path;

use crate::document::Block;
use crate::sections::{SECTIONS, Section};
use chaos_analysis::Findings;
use chaos_recording::event::RunStarted;

/// Where a run's files are.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    /// The run's directory.
    pub folder: &'a Path,
    /// Whether the directory contains the HTML report.
    pub has_page: bool,
}

/// `run` is `None` if the run's first event is missing.
pub(crate) fn details(run: Option<&RunStarted>, findings: &Findings) -> Vec<Block> {
    let mut blocks = Vec::from_iter(run.map(head::identity));
    for section in SECTIONS {
        match section {
            Section::Terminal(build) => blocks.push(build(findings)),
            _ => blocks.extend(section.common_blocks(findings)),
        }
    }
    blocks
}

#[cfg(test)]
mod tests;
