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

use crate::sections::{SECTIONS, Section};
use chaos_analysis::Findings;
use chaos_recording::event::RunStarted;
use style::Style;
use table::{Titled, push_section};

/// Where a run's files are.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    /// The run's directory.
    pub folder: &'a Path,
    /// Whether the directory contains the HTML report.
    pub has_page: bool,
}

/// `run` is `None` if the run's first event is missing.
pub(crate) fn details(run: Option<&RunStarted>, findings: &Findings, style: Style) -> Vec<String> {
    let mut page = TextPage {
        style,
        lines: Vec::new(),
    };
    head::identity(&mut page, run);
    for section in SECTIONS {
        match section {
            Section::Table(_, _, build) => page.table(&build(findings)),
            Section::Tables(_, build) => {
                for (_, table) in &build(findings) {
                    page.table(table);
                }
            }
            Section::Text(write) => write(&mut page, findings),
            Section::Html(..) | Section::Chart(..) => {}
        }
    }
    page.lines
}

#[derive(Debug)]
pub(crate) struct TextPage {
    style: Style,
    lines: Vec<String>,
}

impl TextPage {
    /// A part with a heading; left out if it has no lines.
    fn section(&mut self, title: &str, lines: Vec<String>) {
        push_section(&mut self.lines, title, lines, self.style);
    }

    pub(super) fn list(&mut self, title: &str, items: &[String]) {
        self.section(
            title,
            items.iter().map(|item| format!("  {item}")).collect(),
        );
    }

    pub(super) fn table(&mut self, titled: &Titled) {
        let mut lines = titled.table.lines(self.style);
        if !lines.is_empty() {
            lines.extend(
                titled
                    .notes
                    .iter()
                    .map(|note| self.style.faint(&format!("  {note}"))),
            );
        }
        self.section(titled.title, lines);
    }
}

#[cfg(test)]
mod tests;
