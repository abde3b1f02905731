//! The first screen of `report.html` as it is after loading, without scrolling or clicking; folded
//! sections; and the printed page.

use serde_json::json;

use super::browser::Browser;
use super::facts::{ORDINARY, Shape};
use super::{INVENTORY, Page, VIEWS};

/// Records the text drawn on each canvas, and which charts had been drawn when the load event
/// fired.
const RECORDER: &str = "
    const { fillText } = CanvasRenderingContext2D.prototype;
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
      (this.canvas.texts ??= new Map()).set(text, x);
      fillText.call(this, text, x, y);
    };
    addEventListener('load', () => {
      window.drawnAtLoad = [...document.querySelectorAll('canvas')].filter((canvas) => \
                        canvas.texts).map((canvas) => canvas.closest('figure').id);
    });";

fn start() -> Option<Browser> {
    let mut browser = Browser::start()?;
    browser.resize(1300);
    browser.call(
        "Page.addScriptToEvaluateOnNewDocument",
        &json!({"source": RECORDER}),
    );
    Some(browser)
}

fn count(browser: &mut Browser, selector: &str) -> u64 {
    browser
        .run(&format!(
            "return document.querySelectorAll('{selector}').length;"
        ))
        .as_u64()
        .unwrap()
}

fn assert_fits(browser: &mut Browser, name: &str) {
    let outside = browser.run(
        "return ['.verdict', '.key-numbers', '#fig-records canvas', \
         '#overview'].flatMap((selector) => {
           const { height, right, bottom } = \
         document.querySelector(selector).getBoundingClientRect();
           return height > 0 && right <= 1300 && bottom <= 900 ? [] : [[selector, right, bottom]];
         });",
    );
    assert_eq!(outside, json!([]), "{name}");
    assert_eq!(browser.complaints(), [""; 0], "{name}");
}

#[test]
fn recorded_runs_fit_the_first_screen_with_one_bar_per_incident() {
    let Some(mut browser) = start() else { return };
    for (name, bars) in [
        ("rolling-kill", 3),
        ("lag-then-half-open", 2),
        ("stuck-record", 2),
        ("two-groups", 1),
        ("throughput", 0),
    ] {
        let page = Page::recorded(name);
        browser.open(&page.path());
        assert_fits(&mut browser, name);
        assert_eq!(count(&mut browser, "#overview .stack"), bars, "{name}");
        assert_eq!(
            count(&mut browser, "#causes .explanations dt"),
            bars,
            "{name}"
        );
        assert_eq!(
            count(&mut browser, "#overview .problem #fig-records"),
            u64::from(bars > 0),
            "{name}"
        );
        assert_eq!(
            count(&mut browser, "#overview #fig-latency"),
            u64::from(bars == 0),
            "{name}"
        );
    }
}

#[test]
fn a_chart_is_on_the_first_screen_and_those_of_applications_share_the_timeline_and_its_faults() {
    let Some(mut browser) = start() else { return };
    let page = Page::report(crate::figures::with_histories(
        "apps/histories/roll-missed-stall",
    ));
    browser.open(&page.path());
    assert_eq!(
        count(
            &mut browser,
            ":is(.problem, #application) figure[data-chart=lines] canvas"
        ),
        5
    );
    let found = browser.run(
        "const faults = (canvas) => [...canvas.texts.keys()].filter((text) => \
         Time.bands.some((band) => band.label === text));
         const timeline = document.querySelector('#fig-records canvas');
         const charts = [...document.querySelectorAll('#application canvas')];
         return [document.querySelector('canvas').getBoundingClientRect().bottom <= 900, \
         faults(timeline).length > 0, charts.every((chart) => faults(chart).length > 0)];",
    );
    assert_eq!(found, json!([true, true, true]));
    browser.run("Time.show(10000, 20000);");
    let views = browser.run(VIEWS);
    assert!(
        views.as_array().unwrap().len() > 5
            && views
                .as_array()
                .unwrap()
                .iter()
                .all(|view| *view == json!([10_000, 20_000])),
        "{views}"
    );
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn the_worst_problem_is_on_the_first_screen_beside_its_timeline() {
    let Some(mut browser) = start() else { return };
    for (name, words, has_fix) in [
        ("six-applications", "failed with NOT_ENOUGH_REPLICAS", false),
        ("missing-codec", "Snappy compression not implemented", false),
        ("offsets-one-replica", "has 1 replica", true),
    ] {
        let page = Page::report(crate::figures::with_histories(&format!(
            "apps/histories/{name}"
        )));
        for width in [1280, 390] {
            browser.resize(width);
            browser.open(&page.path());
            let found = browser.run(&format!(
                "const block = document.querySelector('#overview .problem');
                 const fact = [...block.querySelectorAll('dd')].find((one) => \
                 one.textContent.includes('{words}'));
                 const isShown = (element) => element.getBoundingClientRect().bottom <= 800;
                 return [isShown(document.querySelector('.worst')), isShown(fact), \
                 block.querySelector('.fix') !== null,
                         block.querySelector('canvas') !== null, \
                 document.documentElement.scrollWidth <= {width}];"
            ));
            assert_eq!(
                found,
                json!([true, true, has_fix, true, true]),
                "{name} at {width}"
            );
        }
    }
}

#[test]
fn hundreds_of_incidents_fit_the_first_screen_and_a_link_expands_the_rest() {
    let Some(mut browser) = start() else { return };
    let page = Page::of(Shape {
        producers: 1,
        partitions: 3,
        seconds: 1_620,
        step_every_s: 4,
        ..ORDINARY
    });
    browser.open(&page.path());
    assert_fits(&mut browser, "200 kills");
    assert_eq!(count(&mut browser, "#overview .stack"), 6);
    assert_eq!(count(&mut browser, "details[open]"), 0);
    assert_eq!(
        count(
            &mut browser,
            "table:not(.fold table), figure:not(.fold figure)"
        ),
        2,
        "only the timeline and the bars"
    );
    browser.run("document.querySelector('a[href=\"#other-incidents\"]').click();");
    assert_eq!(count(&mut browser, "details[open] .stack"), 94);
}

#[test]
fn bands_cover_the_kills_and_carry_their_names() {
    let Some(mut browser) = start() else { return };
    let page = Page::recorded("rolling-kill");
    browser.open(&page.path());
    let found = browser.run(
        "const { u } = [...Time.charts][0];
         const isShaded = (second) => {
           const [red, , blue] = u.ctx.getImageData(u.valToPos(second, 'x', true), u.bbox.top + 6, \
         1, 1).data;
           return red > blue + 100;
         };
         return {
           shaded: Array.from({ length: 60 }, (_, second) => second).filter((second) => \
         isShaded(second + 0.6)),
           names: [...u.ctx.canvas.texts].filter(([text]) => /kill|start|wait/.test(text))
             .map(([text, x]) => [text, Math.floor(u.posToVal(x - u.bbox.left, 'x'))]).sort(),
         };",
    );
    // The brokers were killed at 10.1, 25.0 and 37.9 s, and were confirmed to be back at 24.4, 36.8
    // and 52.4 s.
    assert_eq!(
        found["shaded"],
        json!((10..24).chain(25..37).chain(38..52).collect::<Vec<u32>>())
    );
    assert_eq!(
        found["names"],
        json!([
            ["kill broker 1", 10],
            ["kill broker 2", 25],
            ["kill broker 3", 38]
        ])
    );
}

/// `chromium --screenshot` and `--print-to-pdf` capture the page as soon as it has loaded.
#[test]
fn charts_are_drawn_when_the_page_has_loaded_and_appear_in_print() {
    let Some(mut browser) = start() else { return };
    let page = Page::of(ORDINARY);
    browser.open(&page.path());
    let canvases = count(&mut browser, "canvas");
    assert_eq!(
        browser.run("return [drawnAtLoad[0], drawnAtLoad.length];"),
        json!(["fig-records", canvases])
    );

    browser.run(&format!(
        "addEventListener('beforeprint', () => {{ window.printed ??= (() => {{ {INVENTORY} }})(); \
         }});"
    ));
    let print = |browser: &mut Browser| {
        browser.call("Page.printToPDF", &json!({}))["data"]
            .as_str()
            .unwrap()
            .len() as u64
    };
    let with_charts = print(&mut browser);
    assert_eq!(
        browser.run("return printed.reduce((sum, figure) => sum + figure.drawn, 0);"),
        canvases
    );
    // Chromium prints a canvas as an image or as vectors. Either way it adds to the size of the
    // PDF.
    browser.run(
        "document.querySelectorAll('canvas').forEach((canvas) => { canvas.style.visibility = \
         'hidden'; });",
    );
    let without = print(&mut browser);
    assert!(
        canvases > 12 && with_charts > without + 1_000 * canvases,
        "{with_charts} bytes with {canvases} charts, {without} without"
    );
    assert_eq!(browser.complaints(), [""; 0]);
}
