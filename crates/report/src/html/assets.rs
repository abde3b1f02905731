//! The styles and scripts embedded in every page. `assets/` holds the files and their attribution.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// Style sheets in order.
pub(crate) const STYLES: [&str; 2] = [
    include_str!("assets/uplot.min.css"),
    concat!(
        include_str!("assets/report.css"),
        include_str!("assets/overview.css")
    ),
];

/// A page's scripts in order: the chart library, then ours.
pub(crate) type Scripts = [&'static str; 2];

pub(super) const RUN_SCRIPTS: Scripts = [
    UPLOT,
    concat!(
        include_str!("assets/js/common.js"),
        include_str!("assets/js/frame.js"),
        include_str!("assets/js/time.js"),
        include_str!("assets/js/bands.js"),
        include_str!("assets/js/lines.js"),
        include_str!("assets/js/lanes.js"),
        include_str!("assets/js/cluster.js"),
        include_str!("assets/js/percentiles.js"),
        include_str!("assets/js/waterfall.js"),
        include_str!("assets/js/heatmap.js"),
        include_str!("assets/js/page.js"),
        include_str!("assets/js/report.js"),
    ),
];

pub(crate) const COMPARE_SCRIPTS: Scripts = [
    UPLOT,
    concat!(
        include_str!("assets/js/common.js"),
        include_str!("assets/js/frame.js"),
        include_str!("assets/js/percentiles.js"),
        include_str!("assets/js/axes.js"),
        include_str!("assets/js/curve.js"),
        include_str!("assets/js/page.js"),
        include_str!("assets/js/compare.js"),
    ),
];

const UPLOT: &str = include_str!("assets/uplot.iife.min.js");

/// The Content-Security-Policy. It allows only these scripts and styles, and no network access.
pub(super) fn policy(scripts: Scripts) -> String {
    let [scripts, styles] = [scripts, STYLES].map(|texts| texts.map(source).join(" "));
    format!(
        "default-src 'none'; script-src {scripts}; style-src {styles}; img-src data:; base-uri \
         'none'; form-action 'none'"
    )
}

/// The hash source that allows `text` in a policy.
fn source(text: &str) -> String {
    format!(
        "'sha256-{}'",
        STANDARD.encode(Sha256::digest(text.as_bytes()))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_named_by_its_hash() {
        // The example of the Content Security Policy specification.
        assert_eq!(
            source("alert('Hello, world.');"),
            "'sha256-qznLcsROx4GACP2dm0UCKCzCG+HiZ1guq6ZZDob/Tng='"
        );
    }

    #[test]
    fn assets_neither_close_their_element_nor_load_anything() {
        for asset in STYLES.iter().chain(&RUN_SCRIPTS).chain(&COMPARE_SCRIPTS) {
            let text = asset.to_lowercase();
            for forbidden in [
                "</script",
                "</style",
                "<!--",
                "@import",
                "eval(",
                "new function",
                "xmlhttprequest",
                "fetch(",
            ] {
                assert!(!text.contains(forbidden), "{forbidden} in an asset");
            }
        }
        // The SVG namespace is never fetched.
        let own_assets = [STYLES[1], RUN_SCRIPTS[1], COMPARE_SCRIPTS[1]]
            .join("\n")
            .replace("http://www.w3.org/2000/svg", "");
        assert!(
            !own_assets.contains("http://www") && !own_assets.contains("https://"),
            "the page refers to the outside"
        );
    }
}
