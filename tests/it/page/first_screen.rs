//! Every kind of page has its answer on the first screen, on a laptop and on a phone.

use serde_json::json;

use super::browser::Browser;
use crate::program::{chaos, text};
use crate::released::unpack;

/// Width and height.
const SCREENS: [[u64; 2]; 2] = [[1280, 800], [390, 800]];

#[test]
fn the_answer_and_its_chart_come_first_and_a_comparison_is_at_most_three_screens_long() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    for (archive, arguments, page) in [
        ("runs/rolling-kill", &["report", "."][..], "report.html"),
        ("e4750a79/comparison", &["compare", "."], "compare.html"),
        (
            "0cbd7b34/suite",
            &["suite", "--report", "."],
            "scorecard.html",
        ),
    ] {
        let folder = unpack(archive);
        let output = chaos(arguments).current_dir(&folder).output().unwrap();
        assert!(
            matches!(output.status.code(), Some(0 | 1)),
            "{}",
            text(&output)
        );
        for [width, height] in SCREENS {
            browser.call(
                "Emulation.setDeviceMetricsOverride",
                &json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}),
            );
            browser.open(&folder.path().join(page));
            let found = browser.run(
                "const box = (selector) => \
                 document.querySelector(selector).getBoundingClientRect();
                 const root = document.documentElement;
                 const words = [...document.querySelectorAll('#overview .command span')];
                 return {
                   answer: box('.worst').bottom, chart: box('#overview figure').top,
                   length: root.scrollHeight, sideways: root.scrollWidth - root.clientWidth,
                   broken: words.filter((word) => word.getClientRects().length > 1).length,
                 };",
            );
            let pixels = |name: &str| found[name].as_f64().unwrap() as u64;
            let place = format!("{page} at {width}: {found}");
            assert!(pixels("answer") < height / 2, "{place}");
            assert!(pixels("chart") < height, "{place}");
            assert_eq!([pixels("sideways"), pixels("broken")], [0, 0], "{place}");
            assert!(
                page != "compare.html" || pixels("length") <= 3 * height,
                "{place}"
            );
        }
    }
}
