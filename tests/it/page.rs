//! Tests `report.html` and `compare.html` in a real browser: every chart is drawn, responds to
//! mouse and keyboard, and fits a phone and paper. Nothing is fetched, and no name is executed as
//! script. The pages' text is tested where it is generated.
//!
//! Needs `CHAOS_TEST_BROWSER`, set to 1 (as `make test` does) or to the browser's executable.
//! Otherwise these tests are skipped.

mod browser;
mod compare;
mod facts;
mod first_screen;
mod overview;
mod reading;

use std::path::PathBuf;

use serde_json::json;

use self::browser::Browser;
use self::facts::{BIG, ORDINARY, Shape};
use crate::program::chaos;

/// Names that would inject markup if they were not escaped.
const HOSTILE: Shape = Shape {
    plan: "</script><script>window.hacked = 1</script>",
    groups: &[
        "\"><img src=x onerror=\"window.hacked = 1\">",
        "' onmouseover='window.hacked = 1",
    ],
    topic: "<svg onload=window.hacked=1>",
    text: "--></title></style></script><script>window.hacked = 1; alert(1)</script>",
    ..ORDINARY
};

/// A run's page in a temporary folder.
struct Page {
    folder: tempfile::TempDir,
}

impl Page {
    fn of(shape: Shape) -> Self {
        let folder = tempfile::tempdir().unwrap();
        facts::write(shape, folder.path());
        Self::report(folder)
    }

    fn recorded(name: &str) -> Self {
        Self::report(crate::released::unpack(&format!("runs/{name}")))
    }

    fn report(folder: tempfile::TempDir) -> Self {
        let report = chaos(&["report", folder.path().to_str().unwrap()])
            .output()
            .unwrap();
        // A release may have given the run another verdict.
        let warnings = String::from_utf8_lossy(&report.stderr);
        assert!(
            warnings
                .lines()
                .all(|line| line.starts_with("note: the run.json in")),
            "{warnings}"
        );
        Self { folder }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("report.html")
    }
}

/// A browser showing the page of such a run, with all charts drawn; `None` if browser tests are
/// disabled.
fn opened(shape: Shape, width: u32) -> Option<Browser> {
    let mut browser = Browser::start()?;
    let page = Page::of(shape);
    browser.resize(width);
    browser.open(&page.path());
    draw_all(&mut browser);
    Some(browser)
}

/// Expands every folded section and waits for the charts to take their size.
fn draw_all(browser: &mut Browser) {
    browser.run(
        "document.querySelectorAll('details.fold').forEach((details) => { details.open = true; });
         await new Promise(requestAnimationFrame);
         await new Promise(requestAnimationFrame);",
    );
}

/// Lists each chart's name, its number of non-blank canvases, and its number of visible SVG shapes.
const INVENTORY: &str = "
    const colours = (canvas) => {
      const pixels = new Uint32Array(canvas.getContext('2d').getImageData(0, 0, canvas.width, \
                         canvas.height).data.buffer);
      return new Set(pixels).size;
    };
    return [...document.querySelectorAll('figure.chart')].map((figure) => ({
      name: figure.dataset.chart,
      height: figure.querySelector('.plot').clientHeight,
      canvases: figure.querySelectorAll('canvas').length,
      drawn: [...figure.querySelectorAll('canvas')].filter((canvas) => canvas.width > 100 && \
                         canvas.height > 50 && colours(canvas) > 3).length,
      shapes: [...figure.querySelectorAll('.bar rect, .bar line')].filter((shape) => \
                         shape.getBoundingClientRect().height > 0).length,
      failed: figure.textContent.includes('could not be drawn'),
    }));";

/// The visible range of every time-series chart, in milliseconds.
const VIEWS: &str = "return [...document.querySelectorAll('.canvas[data-from-ms]')].map((chart) \
                     => [+chart.dataset.fromMs, +chart.dataset.toMs]);";

const CHARTS: [&str; 12] = [
    "records",
    "in-flight",
    "metadata-requests",
    "latency",
    "percentiles",
    "outages",
    "layers",
    "replicas",
    "brokers",
    "caches",
    "first-ack",
    "generator",
];

#[test]
fn every_chart_is_drawn_without_requests_or_console_errors() {
    let Some(mut browser) = opened(ORDINARY, 1280) else {
        return;
    };
    let charts = browser.run(INVENTORY);
    let names: Vec<_> = charts
        .as_array()
        .unwrap()
        .iter()
        .map(|chart| chart["name"].as_str().unwrap().to_owned())
        .collect();
    for name in CHARTS {
        assert!(
            names.contains(&name.to_owned()),
            "no figure {name} among {names:?}"
        );
    }
    for chart in charts.as_array().unwrap() {
        assert_eq!(chart["failed"], false, "{chart}");
        assert_eq!(
            chart["drawn"], chart["canvases"],
            "a canvas is blank: {chart}"
        );
        assert!(
            chart["canvases"].as_u64() > Some(0) || chart["shapes"].as_u64() > Some(4),
            "nothing is drawn: {chart}"
        );
        assert!(chart["height"].as_u64() > Some(100), "{chart}");
    }
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn a_drag_zooms_every_chart_over_time_and_escape_or_a_double_click_shows_all() {
    let Some(mut browser) = opened(ORDINARY, 1280) else {
        return;
    };
    let all = browser.run(VIEWS);
    assert!(all.as_array().unwrap().len() >= 8, "{all}");
    drag_over_records(&mut browser);
    let zoomed = browser.run(VIEWS);
    for (before, after) in all
        .as_array()
        .unwrap()
        .iter()
        .zip(zoomed.as_array().unwrap())
    {
        assert_eq!(after, &zoomed[0], "charts differ");
        assert!(
            after[0].as_f64() > before[0].as_f64() && after[1].as_f64() < before[1].as_f64(),
            "{before} -> {after}"
        );
    }
    browser.run("document.querySelector('#fig-records .canvas').focus();");
    browser.press("Escape");
    assert_eq!(browser.run(VIEWS), all);

    drag_over_records(&mut browser);
    assert_ne!(browser.run(VIEWS), all);
    browser.run(
        "document.querySelector('#fig-latency .u-over').dispatchEvent(new MouseEvent('dblclick', \
         { bubbles: true }));",
    );
    assert_eq!(browser.run(VIEWS), all);
    assert_eq!(browser.complaints(), [""; 0]);
}

/// Drags from a quarter to three quarters of the first chart's width.
fn drag_over_records(browser: &mut Browser) {
    let bounds = browser.run(
        "const over = document.querySelector('#fig-records .u-over');
         over.scrollIntoView({ block: 'center', behavior: 'instant' });
         await new Promise(requestAnimationFrame);
         const box = over.getBoundingClientRect();
         return [box.left, box.top + box.height / 2, box.width];",
    );
    let [left, y, width] = [0, 1, 2].map(|at| bounds[at].as_f64().unwrap());
    browser.drag((left + width / 4.0, y), (left + width * 3.0 / 4.0, y));
    browser.run("await new Promise(requestAnimationFrame);");
}

#[test]
fn the_legends_buttons_hide_a_series_and_show_it_again() {
    let Some(mut browser) = opened(ORDINARY, 1280) else {
        return;
    };
    for chart in ["records", "metadata-requests", "latency", "percentiles"] {
        let toggle = format!(
            "const figure = document.querySelector('#fig-{chart}');
             const button = \
             figure.querySelector('button.series[aria-pressed=\"true\"]:last-of-type, \
             button.series[aria-pressed=\"true\"]');
             const canvas = figure.querySelector('canvas');
             const look = async () => {{ await new Promise(requestAnimationFrame); return \
             [button.getAttribute('aria-pressed'), canvas.toDataURL()]; }};
             const before = await look();
             button.click();
             const hidden = await look();
             button.click();
             const after = await look();
             return [before[0], hidden[0], after[0], before[1] === hidden[1], before[1] === \
             after[1]];"
        );
        assert_eq!(
            browser.run(&toggle),
            json!(["true", "false", "true", false, true]),
            "{chart}"
        );
    }
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn the_keyboard_moves_the_cursor_announces_values_and_zooms() {
    let Some(mut browser) = opened(ORDINARY, 1280) else {
        return;
    };
    let all = browser.run(VIEWS);
    let status = |browser: &mut Browser| {
        browser
            .run("return document.querySelector('[role=\"status\"]')?.textContent ?? '';")
            .as_str()
            .unwrap()
            .to_owned()
    };
    browser.run("document.querySelector('#fig-records .canvas').focus();");
    browser.press("ArrowRight");
    let first = status(&mut browser);
    assert!(
        first.contains("-10.0 s") && first.contains("warm-up") && first.contains("acknowledged "),
        "{first}"
    );
    browser.press("ArrowRight");
    assert_ne!(status(&mut browser), first);
    browser.press("+");
    let zoomed = browser.run(VIEWS);
    assert!(
        zoomed
            .as_array()
            .unwrap()
            .iter()
            .all(|view| view == &zoomed[0] && view != &all[0]),
        "{zoomed}"
    );
    browser.press("End");
    assert!(
        browser.run(VIEWS)[0][1].as_f64() > zoomed[0][1].as_f64(),
        "the view does not follow the cursor"
    );
    browser.press("Escape");
    assert_eq!(browser.run(VIEWS), all);

    browser.run("document.querySelector('#fig-replicas .canvas').focus();");
    browser.press("ArrowDown");
    assert!(
        status(&mut browser).contains("orders/"),
        "{}",
        status(&mut browser)
    );
    browser.run("document.querySelector('#fig-percentiles .canvas').focus();");
    browser.press("ArrowRight");
    assert!(
        status(&mut browser).contains(" %"),
        "{}",
        status(&mut browser)
    );
    // The longest curve ends at its maximum, so no record took longer.
    for _ in 0..80 {
        browser.press("ArrowRight");
    }
    assert!(
        status(&mut browser).contains("(maximum of ")
            && !status(&mut browser).contains("took longer"),
        "{}",
        status(&mut browser)
    );
    // The first producer finishes five seconds before the run ends.
    browser.run("document.querySelector('#fig-caches .canvas').focus();");
    browser.press("End");
    assert!(
        status(&mut browser).ends_with("steady 0 orders: unknown after 55.0 s"),
        "{}",
        status(&mut browser)
    );
    browser.run("document.querySelector('#fig-outages canvas').focus();");
    browser.press("ArrowRight");
    assert!(
        status(&mut browser).contains("steady 0, orders/"),
        "{}",
        status(&mut browser)
    );
    for _ in 1..ORDINARY.partitions {
        browser.press("ArrowRight");
    }
    assert_eq!(status(&mut browser), "steady 0, orders/5: never used");
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn names_that_are_markup_stay_text() {
    let Some(mut browser) = opened(HOSTILE, 1280) else {
        return;
    };
    let found = browser.run(
        "document.querySelectorAll('details').forEach((details) => { details.open = true; });
         document.querySelectorAll('.choice button, button.tool').forEach((button) => \
         button.click());
         document.querySelectorAll('main *').forEach((node) => node.dispatchEvent(new \
         MouseEvent('mouseover', { bubbles: true })));
         await new Promise((next) => setTimeout(next, 200));
         return {
           hacked: window.hacked ?? null,
           images: document.querySelectorAll('img').length,
           scripts: document.querySelectorAll('script').length,
           handlers: [...document.querySelectorAll('*')].filter((node) => \
         node.getAttributeNames().some((name) => name.startsWith('on'))).length,
           heading: document.querySelector('h1').textContent,
         };",
    );
    let wanted =
        json!({"hacked": null, "images": 0, "scripts": 3, "handlers": 0, "heading": HOSTILE.plan});
    assert_eq!(found, wanted);
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn the_page_of_a_big_run_is_drawn() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let page = Page::of(BIG);
    browser.resize(1280);
    browser.open(&page.path());
    draw_all(&mut browser);
    let failed = browser
        .run(INVENTORY)
        .as_array()
        .unwrap()
        .iter()
        .filter(|chart| chart["failed"] == true)
        .count();
    assert_eq!(failed, 0);
    assert_eq!(browser.complaints(), [""; 0]);
}
