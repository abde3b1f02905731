//! `scorecard.html`: a self-contained page with the frame and styles of a run's report. It needs no
//! scripts.

use std::cmp::Reverse;

use maud::{Markup, html};

use super::Scorecard;
use super::tables::{LEGEND, OUTAGES};
use crate::html::bars::{Bar, bars};
use crate::html::frame::static_page;
use crate::html::head::{badge, warning_count};
use crate::html::inline_code::{list, with_code};
use crate::html::problems::block;
use crate::html::table::{TableAttrs, table};
use chaos_analysis::findings::Verdict;
use chaos_common::digits::joined;
use chaos_common::ordering::Order;

impl Scorecard {
    /// The whole page. It links to the runs' reports by relative paths.
    pub fn html(&self) -> String {
        let runs = html! {
            @if !self.runs.is_empty() {
                ul class="lines" {
                    @for run in &self.runs { li { a href={ (run) "/report.html" } { (run) } } }
                }
            }
        };
        let legend = html! {
            ul class="lines" {
                @for fault in &self.faults {
                    li { strong { (fault.name) } ": " (fault.description) }
                }
            }
            @for note in LEGEND { p class="note" { (with_code(note)) } }
        };
        let header = html! { h1 { "Scorecard" } (badge(self.verdict))
        @if let Some(worst) = self.worst() {
            p class="worst" { @if self.verdict == Verdict::Pass { "but " } (with_code(&worst)) }
        }
        @if let Some(remark) = self.unchecked_losses() {
            p class="qualifier" { (with_code(&remark)) }
        }
        (warning_count(self.all_warnings().len()))
        p class="facts" { (self.subtitle()) } };
        let problems = Vec::from_iter(self.blocks());
        let overview = html! {
            @match problems.first() {
                Some(worst) => (block(worst, false, &self.outage_bars(worst.clients.first()))),
                None => (self.outage_bars(None)),
            }
            (self.outage_table())
        };
        let others = html! {
            @for problem in problems.iter().skip(1) { (block(problem, true, &Markup::default())) }
        };
        let sections = vec![
            ("overview", "Overview", overview),
            ("problems", "Other problems", others),
            ("totals", "Totals", table(&self.totals(), TableAttrs::NONE)),
            ("findings", "Findings", list("lines", &self.findings())),
            (
                "warnings",
                "Warnings",
                list("warnings", &self.all_warnings()),
            ),
            ("legend", "Legend", legend),
            ("runs", "Runs", runs),
        ];
        let remark =
            html! { "Run " code { "chaos suite --report" } " on this directory to regenerate it." };
        static_page(
            format!("Scorecard: {}", self.verdict.word()),
            header,
            sections,
            Some(remark),
        )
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

    fn outage_table(&self) -> Markup {
        html! {
            @if !self.apps.is_empty() {
                div class="scroll" tabindex="0" role="region" aria-label=(OUTAGES) {
                    table class="figures" {
                        caption { (OUTAGES) }
                        thead { tr {
                            th scope="col" class="text" { "application" }
                            th scope="col" class="text" { "verdict" }
                            @for fault in &self.faults {
                                th scope="col" class="number" title=(fault.description) { (fault.name) }
                            }
                        } }
                        tbody { @for app in &self.apps { tr {
                            th scope="row" class="text" { (app.name) }
                            td class={
                                "text " (tone(Some(app.verdict)).unwrap_or("met"))
                            } { (app.verdict.word()) }
                            @for cell in &app.faults {
                                @let detail = cell.detail(app.trusted_runs);
                                td class={ "number " (tone(cell.verdict).unwrap_or("")) } {
                                    (cell.summary(app.trusted_runs))
                                    @if !detail.is_empty() {
                                        span class="about-figure" { (detail) }
                                    }
                                }
                            }
                        } } }
                    }
                }
            }
        }
    }
}

/// The class of a cell that did not pass.
fn tone(verdict: Option<Verdict>) -> Option<&'static str> {
    match verdict {
        Some(Verdict::Pass) => None,
        Some(Verdict::Fail | Verdict::Hang) => Some("bad"),
        _ => Some("unknown"),
    }
}
