//! The order of a scorecard's parts, in every format.

use std::cmp::Reverse;
use std::path::Path;

use maud::{Markup, html};

use super::Scorecard;
use super::tables::LEGEND;
use crate::document::{Block, Document, ListKind, Section, Statement};
use crate::html::bars::{Bar, bars};
use crate::problem::with_verification;
use chaos_analysis::findings::Verdict;
use chaos_analysis::incident::Repetition;
use chaos_common::digits::joined;
use chaos_common::ordering::Order;

/// The name of the suite's plan in its directory.
pub const PLAN: &str = "suite.toml";

impl Scorecard {
    /// With the suite's `folder`, a fix has the commands that verify it. Files that get published
    /// have no paths.
    pub fn document(&self, folder: Option<&Path>) -> Document {
        let mut problems = self.blocks();
        if let Some(folder) = folder {
            let repetition = Repetition::of_suite(&folder.join(PLAN));
            problems = with_verification(problems, Some(&repetition), folder);
        }
        let mut overview = Vec::new();
        for problem in problems {
            let chart = if overview.is_empty() {
                self.outage_bars(problem.clients.first())
            } else {
                Markup::default()
            };
            overview.push(Block::Problem(Box::new(problem), chart));
        }
        if overview.is_empty() {
            overview.push(Block::Figure(self.outage_bars(None)));
        }
        overview.push(Block::Table(self.outages()));

        let mut legend = Vec::new();
        if !self.apps.is_empty() {
            let faults = self.faults.iter();
            legend.extend(faults.map(|fault| format!("{}: {}", fault.name, fault.description)));
            legend.extend(LEGEND.map(str::to_owned));
        }
        let runs = html! {
            @if !self.runs.is_empty() {
                ul class="lines" {
                    @for run in &self.runs { li { a href={ (run) "/report.html" } { (run) } } }
                }
            }
        };
        Document {
            name: "Scorecard",
            verdict: self.verdict,
            statement: self.worst().map(Statement::Worst),
            qualifier: self.unchecked_losses(),
            about: self.subtitle(),
            sections: vec![
                Section::new("overview", "Overview", overview),
                Section::new("totals", "Totals", vec![Block::Table(self.totals())]),
                Section::list("findings", "Findings", ListKind::Plain, self.findings()),
                Section::list(
                    "warnings",
                    "Warnings",
                    ListKind::Warnings,
                    self.all_warnings(),
                ),
                Section::list("legend", "Legend", ListKind::Legend, legend),
                Section::new("runs", "Runs", vec![Block::Figure(runs)]),
            ],
        }
    }

    /// The longest outages of this application, or else of the first.
    fn outage_bars(&self, name: Option<&String>) -> Markup {
        let named = self.apps.iter().find(|app| Some(&app.name) == name);
        let Some(app) = named.or(self.apps.first()) else {
            return Markup::default();
        };
        let mut all = Vec::from_iter(app.faults.iter().map(|cell| {
            Bar {
                label: cell.fault.to_owned(),
                value: cell.outage_ms.map(|outage| outage.median as f64),
                text: joined(
                    [
                        cell.summary(app.trusted_runs),
                        cell.detail(app.trusted_runs),
                    ]
                    .iter()
                    .filter(|text| !text.is_empty()),
                    ", ",
                ),
                is_harm: matches!(cell.verdict, Some(Verdict::Fail | Verdict::Hang)),
            }
        }));
        all.order_by_key(|bar| Reverse((bar.is_harm, bar.value.map(|ms| ms as i64))));
        bars(
            &format!("Outage of {} by fault, the worst first", app.name),
            &all,
        )
    }
}
