//! Lists of sentences, and the verdict's reasons and expectations.

use maud::{Markup, html};

use super::inline_code::with_code;
use super::table::{more, truncated};
use chaos_analysis::Findings;
use chaos_analysis::findings::ExpectationFinding;

const SHOWN_MAX: usize = 200;

pub(crate) fn list(class: &str, items: &[String], what: &str) -> Markup {
    html! {
        @if !items.is_empty() {
            ul class=(class) {
                @for item in items.iter().take(SHOWN_MAX) { li { (with_code(&truncated(item))) } }
            }
            (more(items.len().saturating_sub(SHOWN_MAX), what))
        }
    }
}

pub(crate) fn verdict(findings: &Findings) -> Markup {
    html! {
        (list("reasons", &findings.reasons, "reasons"))
        @if !findings.expectations.is_empty() {
            div class="scroll" tabindex="0" role="region" aria-label="Expectations" {
                table class="figures" id="table-expectations" {
                    caption { "Expectations" }
                    thead {
                        tr {
                            th scope="col" class="text" { "expected" }
                            th scope="col" class="text" { "outcome" }
                            th scope="col" class="text" { "measured" }
                        }
                    }
                    tbody {
                        @for expectation in findings.expectations.iter().take(SHOWN_MAX) {
                            (expectation_row(expectation))
                        }
                    }
                }
            }
            (more(findings.expectations.len().saturating_sub(SHOWN_MAX), "expectations"))
        }
    }
}

fn expectation_row(expectation: &ExpectationFinding) -> Markup {
    let (class, word) = match expectation.met {
        Some(true) => ("met", "met"),
        Some(false) => ("not-met", "not met"),
        None => ("unknown", "unknown"),
    };
    html! {
        tr class=(class) {
            th scope="row" class="text" { (expectation.text) }
            td class={ "text " (class) } { (word) }
            td class="text" { (expectation.value_in_words) }
        }
    }
}
