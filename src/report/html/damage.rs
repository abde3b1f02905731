//! Lost, skipped, duplicated and reordered records on a run's page. They come before any outage.

use maud::{Markup, html};

use super::inline_code::with_code;
use super::table::{more, truncated};
use crate::analyze::incident::damage::model::Damage;
use crate::digits::capitalize;

const SHOWN_MAX: usize = 20;

pub(crate) fn causes(damage: &[Damage]) -> Markup {
    html! {
        @if !damage.is_empty() {
            dl class="explanations damage" {
                @for one in damage.iter().take(SHOWN_MAX) {
                    div {
                        dt class="bad" { (capitalize(one.kind.word())) " records" }
                        dd { p { (with_code(&truncated(&one.explanation))) } }
                    }
                }
            }
            (more(damage.len().saturating_sub(SHOWN_MAX), "causes of damage"))
        }
    }
}
