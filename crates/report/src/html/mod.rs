//! `report.html`: a run as one self-contained page with text, tables and charts.
//!
//! ```text
//! RunStarted, Findings, SeriesFinding, ErrorLedger -> sections (a Document)  \
//!                                                  -> data (JSON)             > frame -> the page
//!                             assets (CSS, JavaScript, embedded) -----------> /
//! ```
//!
//! The output is deterministic and bounded in size. Every name from the plan or the cluster is
//! escaped, and a Content-Security-Policy allows only the embedded scripts. The scripts in
//! `assets/` draw the charts. The comparison report (`compare::html`) uses the same frame, tables
//! and assets.

pub(super) mod about;
pub(super) mod apps;
pub(crate) mod assets;
pub(crate) mod bars;
pub(crate) mod chart;
pub(super) mod consumer_groups;
mod data;
pub(crate) mod frame;
pub(crate) mod head;
pub(super) mod incidents;
pub(crate) mod inline_code;
pub(super) mod layers;
pub(super) mod load_test;
pub(super) mod overview;
pub(super) mod plot;
pub(super) mod problems;
pub(super) mod sections;
pub(super) mod steps;
pub(crate) mod table;
mod time_chart;

#[cfg(test)]
pub(super) mod tests;

use self::assets::RUN_SCRIPTS;
use self::frame::Frame;
use self::sections::{FIRST_COLLAPSED, Input};
use crate::document::{Document, Head};
use crate::headline::Headline;
use crate::problem::{WIDTH, with_verification};
use crate::text;
use chaos_analysis::Findings;
use chaos_analysis::series::charts::SeriesFinding;
use chaos_recording::error_sums::ErrorLedger;
use chaos_recording::event::RunStarted;

/// Name of the page in a run's folder.
pub const REPORT: &str = "report.html";

/// The input of the page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Content<'a> {
    /// The run's first event.
    pub(crate) run: &'a RunStarted,
    /// The results of the analysis.
    pub(crate) findings: &'a Findings,
    /// Metrics over time.
    pub(crate) series: &'a SeriesFinding,
    /// Record and batch errors.
    pub(crate) errors: &'a ErrorLedger,
}

/// The whole page.
pub(crate) fn page(content: Content<'_>) -> Result<String, serde_json::Error> {
    let Content { run, findings, .. } = content;
    let rows = findings.incident_rows();
    let problems = with_verification(
        findings.problems.clone(),
        findings.repetition.as_ref(),
        None,
    );
    let input = Input {
        content,
        problems: &problems,
        headline: &Headline::of(findings),
        incidents: &rows,
    };
    let document = Document {
        head: Head {
            about: vec![text::head::about(run)],
            ..input.headline.head(&run.plan, findings)
        },
        sections: sections::chapters(input),
        width: WIDTH,
    };
    Ok(document.page(&Frame {
        title: format!("{}: {}", run.plan, findings.verdict.word()),
        version: head::version(run, "chaos"),
        open_sections: FIRST_COLLAPSED,
        footer: head::footer(run),
        data: &data::json(content)?,
        scripts: RUN_SCRIPTS,
    }))
}
