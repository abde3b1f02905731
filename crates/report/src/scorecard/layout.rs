//! The order of a scorecard's parts, in every format.

use std::cmp::Reverse;
use std::path::Path;

use maud::{Markup, html};

use super::Scorecard;
use super::tables::LEGEND;
use crate::document::{Block, Document, Emphasis, Head, Name, ProblemBlock, Section, Statement};
use crate::html::bars::{Bar, bars};
use crate::problem::{ANY_FOLDER, with_verification};
use crate::text::table::WIDTH;
use chaos_analysis::findings::Verdict;
use chaos_analysis::incident::Repetition;
use chaos_common::digits::joined;
use chaos_common::ordering::Order;

/// The name of the suite's plan in its directory.
pub const PLAN: &str = "suite.toml";

impl Scorecard {
    /// The commands that verify a fix name the suite's `folder`. Files that get published have no
    /// paths.
    pub fn document(&self, folder: Option<&Path>) -> Document {
        let plan = folder.unwrap_or(Path::new(ANY_FOLDER)).join(PLAN);
        let problems = with_verification(self.blocks(), Some(&Repetition::of_suite(&plan)), folder);
        let worst = self.worst();
        let mut overview = Vec::new();
        for problem in problems {
            let mut block = ProblemBlock::new(problem);
            if overview.is_empty() {
                block.is_stated = worst.as_ref() == Some(&block.problem.effect);
                block.chart = self.outage_bars(block.problem.clients.first());
            }
            overview.push(block.into());
        }
        if overview.is_empty() {
            overview.push(Block::Figure(self.outage_bars(None)));
        }
        overview.push(Block::Table(self.outages(), None));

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
        let totals = Block::Table(self.totals(), None);
        Document {
            head: Head {
                name: Name::Kind("Scorecard"),
                verdict: Some(self.verdict),
                statement: worst.map(Statement::Worst),
                qualifier: self.unchecked_losses(),
                about: vec![self.subtitle()],
            },
            sections: vec![
                Section::new("overview", "Overview", overview),
                Section::new("totals", "Totals", vec![totals]),
                Section::list("findings", "Findings", self.findings()),
                Section::warnings(self.all_warnings()),
                Section::new(
                    "legend",
                    "Legend",
                    vec![Block::List(Emphasis::Faint, legend)],
                ),
                Section::figure("runs", "Runs", runs),
            ],
            width: WIDTH,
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
