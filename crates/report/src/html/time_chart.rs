//! Charts of lines on the page's time axis. Each figure carries its own data, and `js/lines.js`
//! draws it with the faults.

use maud::{Markup, html};
use serde_json::json;

const POINTS_MAX: usize = 600;

/// The name of a line, and its values by time in milliseconds. A value holds until the next one.
pub(super) type Line = (&'static str, Vec<(i64, f64)>);

/// What the values are. `js/lines.js` has a format for each.
#[derive(Clone, Copy, Debug, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Unit {
    Count,
    /// The axis need not begin at 0.
    Offset,
    Bytes,
    Percent,
    Milliseconds,
}

/// Empty without values. `file` has the data, for readers without JavaScript.
pub(super) fn time_chart(title: &str, unit: Unit, file: &str, lines: &[Line]) -> Markup {
    let thinned = |(name, points): &Line| {
        let step = points.len().div_ceil(POINTS_MAX).max(1);
        let kept = points
            .iter()
            .enumerate()
            .filter(|(at, _)| at % step == 0 || at + 1 == points.len());
        json!({"name": name, "points": Vec::from_iter(kept.map(|(_, point)| point))})
    };
    let lines = Vec::from_iter(
        lines
            .iter()
            .filter(|(_, points)| !points.is_empty())
            .map(thinned),
    );
    html! {
        @if !lines.is_empty() {
            figure class="chart" data-chart="lines" data-lines=(
                json!({"unit": unit, "lines": lines})
            ) {
                figcaption { (title) }
                div class="plot" {}
                p class="note without-script" {
                    "This chart requires JavaScript. Its data is in " (file) "."
                }
            }
        }
    }
}
