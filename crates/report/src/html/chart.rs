//! Placeholders for charts, which the page's script fills in.

use maud::{Markup, html};

/// A chart placeholder. The script hides the note that JavaScript is required; `noscript` would not
/// appear if the script were merely blocked.
pub(crate) fn placeholder(name: &str, caption: &str, file: &str) -> Markup {
    html! {
        figure class="chart" id={ "fig-" (name) } data-chart=(name) {
            figcaption { (caption) }
            div class="plot" {}
            p class="note without-script" {
                "This chart requires JavaScript. Its data is in " (file) "."
            }
        }
    }
}
