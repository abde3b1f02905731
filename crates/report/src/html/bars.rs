//! Bar charts as SVG, which need no script.

use maud::{Markup, html};

use super::table::truncated;

/// More bars do not fit the first screen. The table beside the chart has all values.
const BARS_MAX: usize = 8;

#[derive(Debug)]
pub(crate) struct Bar {
    pub(crate) label: String,
    /// `None` if it is unknown.
    pub(crate) value: Option<f64>,
    /// The value with its unit.
    pub(crate) text: String,
    /// Whether it shows harm, and not a measurement.
    pub(crate) is_harm: bool,
}

/// Horizontal bars that begin at 0. Empty if no value is positive.
pub(crate) fn bars(title: &str, bars: &[Bar]) -> Markup {
    let shown = &bars[..bars.len().min(BARS_MAX)];
    let largest = shown.iter().filter_map(|bar| bar.value).fold(0.0, f64::max);
    let width = |bar: &Bar| {
        format!(
            "{:.1}%",
            100.0 * bar.value.unwrap_or(0.0).max(0.0) / largest
        )
    };
    html! {
        @if largest > 0.0 {
            figure class="bars" {
                figcaption { (truncated(title)) }
                @for bar in shown {
                    span class="name" { (truncated(&bar.label)) }
                    svg class=(
                        if bar.is_harm { "ink-bad" } else { "ink-series-0" }
                    ) aria-hidden="true" {
                        rect class="area" width=(width(bar)) height="100%" rx="3" {}
                    }
                    span { (bar.text) }
                }
                @if bars.len() > shown.len() {
                    p class="note" { "The first " (shown.len()) " of " (bars.len()) "." }
                }
            }
        }
    }
}
