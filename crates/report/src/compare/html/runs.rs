//! The runs in order, each linked to its report if that is stored with the comparison.

use maud::{Markup, html};

use super::Content;
use crate::html::REPORT;
use crate::html::head::to_the_second;
use crate::html::table::{ROWS_MAX, more, truncated};
use chaos_analysis::compare::results::RunFinding;
use chaos_analysis::findings::Verdict;
use chaos_common::digits::url_segment;

pub(super) fn section(content: Content<'_>) -> Markup {
    let runs = &content.findings.runs;
    html! {
        @if !runs.is_empty() {
            div class="scroll" tabindex="0" role="region" aria-label="All runs" {
                table class="figures" id="table-runs" {
                    caption { "All runs in chronological order" }
                    thead {
                        tr {
                            th scope="col" class="number" { "order" }
                            @for title in [
                                "run", "variant", "verdict", "excluded", "baseline start (UTC)"
                            ] { th scope="col" class="text" { (title) } }
                        }
                    }
                    tbody { @for run in runs.iter().take(ROWS_MAX) { (row(run, content.runs)) } }
                }
            }
            (more(runs.len().saturating_sub(ROWS_MAX), "runs"))
        }
    }
}

fn row(run: &RunFinding, folder: Option<&str>) -> Markup {
    let verdict = match run.verdict {
        Verdict::Pass => "text met",
        Verdict::Fail | Verdict::Hang => "text bad",
        Verdict::Unknown | Verdict::Interrupted => "text unknown",
    };
    html! {
        tr {
            th scope="row" class="number" { (run.order) }
            td class="text" {
                @match folder {
                    Some(folder) => a href={
                        (folder) "/" (url_segment(&run.name)) "/" (REPORT)
                    } { (truncated(&run.name)) },
                    None => (truncated(&run.name)),
                }
            }
            td class="text" { (truncated(&run.variant)) @if run.is_control { " (control)" } }
            td class=(verdict) { (run.verdict.word()) }
            td class="text" { (truncated(run.left_out.as_deref().unwrap_or_default())) }
            td class="text" { (truncated(&to_the_second(&run.started_at))) }
        }
    }
}
