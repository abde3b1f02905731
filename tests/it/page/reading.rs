//! The page on a phone, in dark mode, in print and without JavaScript, and its notes on missing
//! data.

use serde_json::json;

use super::browser::Browser;
use super::facts::{ORDINARY, Shape};
use super::{CHARTS, Page, draw_all, opened};

#[test]
fn a_note_counts_the_clients_that_reported_their_caches() {
    let Some(mut browser) = opened(
        Shape {
            producers: 6,
            ..ORDINARY
        },
        1280,
    ) else {
        return;
    };
    let notes = browser.run(
        "return [...document.querySelectorAll('#fig-caches .note')].map((note) => \
         note.textContent);",
    );
    let expected = json!("4 of the 6 clients in steady reported cached leaders.");
    assert!(notes.as_array().unwrap().contains(&expected), "{notes}");
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn a_stale_cache_has_a_row_beside_the_updated_ones() {
    let Some(mut browser) = opened(ORDINARY, 1280) else {
        return;
    };
    let notes = browser.run(
        "return [...document.querySelectorAll('#fig-caches .note')].map((note) => \
         note.textContent).join(' ');",
    );
    assert!(
        !notes.as_str().unwrap().contains("partitions throughout"),
        "all showed one topic, which grew: {notes}"
    );
    browser.run("document.querySelector('#fig-caches .canvas').focus();");
    browser.press("End");
    let mut rows = Vec::new();
    for _ in 0..ORDINARY.producers {
        rows.push(
            browser
                .run("return document.querySelector('#fig-caches .said').textContent;")
                .to_string(),
        );
        browser.press("ArrowDown");
    }
    assert!(
        rows.iter()
            .any(|row| row.contains("steady 3 orders: 6 partitions, refresh reason: start")),
        "{rows:?}"
    );
    assert!(
        rows.iter()
            .any(|row| row.contains("steady 2 orders: 7 partitions, refresh reason: age")),
        "{rows:?}"
    );
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn a_chosen_cell_of_a_wide_heat_map_is_in_view() {
    let Some(mut browser) = opened(
        Shape {
            partitions: 100,
            ..ORDINARY
        },
        390,
    ) else {
        return;
    };
    let scrolled = "return document.querySelector('#fig-outages .heat').scrollLeft;";
    browser.run("document.querySelector('#fig-outages canvas').focus();");
    assert_eq!(browser.run(scrolled), json!(0));
    for _ in 0..100 {
        browser.press("ArrowRight");
    }
    let at_the_end = "const heat = document.querySelector('#fig-outages .heat'); return \
                      heat.scrollWidth - heat.clientWidth - heat.scrollLeft;";
    assert!(
        browser.run(at_the_end).as_f64().unwrap().abs() <= 1.0,
        "{}",
        browser.run(at_the_end)
    );
    assert!(browser.run(scrolled).as_f64() > Some(0.0));
    for _ in 0..100 {
        browser.press("ArrowLeft");
    }
    assert_eq!(browser.run(scrolled), json!(0));
}

/// Some browsers and mail clients run no scripts.
#[test]
fn without_its_script_the_page_points_to_the_data_of_each_chart() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let page = Page::of(ORDINARY);
    let text = std::fs::read_to_string(page.path()).unwrap();
    std::fs::write(page.path(), text.split_once("<script>").unwrap().0).unwrap();
    browser.open(&page.path());
    draw_all(&mut browser);
    let charts = browser.run(
        "return [...document.querySelectorAll('figure.chart')].map((figure) =>
           [figure.querySelector('.without-script').clientHeight > 0, \
         figure.querySelector('.plot').clientHeight]);",
    );
    let charts = charts.as_array().unwrap();
    assert!(
        charts.len() >= CHARTS.len() && charts.iter().all(|chart| *chart == json!([true, 0])),
        "{charts:?}"
    );
}

#[test]
fn a_phone_scrolls_down_and_never_sideways() {
    let Some(mut browser) = opened(ORDINARY, 390) else {
        return;
    };
    let wide = browser.run(
        "document.querySelectorAll('details').forEach((details) => { details.open = true; });
         await new Promise(requestAnimationFrame);
         const scrolls = (node) => node !== null && (getComputedStyle(node).overflowX !== \
         'visible' || scrolls(node.parentElement));
         const { scrollWidth, clientWidth } = document.documentElement;
         return [innerWidth, scrollWidth - clientWidth, [...document.querySelectorAll('main *')]
           .filter((node) => node.getBoundingClientRect().right > innerWidth + 1 && \
         !scrolls(node.parentElement))
           .map((node) => node.outerHTML.slice(0, 120))];",
    );
    assert_eq!(wide, json!([390, 0, []]));
    assert_eq!(browser.complaints(), [""; 0]);
}

#[test]
fn dark_mode_redraws_and_print_has_every_chart_on_white() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let page = Page::of(ORDINARY);
    browser.open(&page.path());
    draw_all(&mut browser);
    browser.run("window.inLight = document.querySelector('#fig-records canvas').toDataURL();");
    browser.call(
        "Emulation.setEmulatedMedia",
        &json!({"features": [{"name": "prefers-color-scheme", "value": "dark"}]}),
    );
    browser
        .wait_until("document.querySelector('#fig-records canvas').toDataURL() !== window.inLight");
    assert_eq!(browser.complaints(), [""; 0]);

    // Reload, so that the sections are folded again.
    browser.open(&page.path());
    browser.run(
        "addEventListener('beforeprint', () => {
           const style = getComputedStyle(document.documentElement);
           const folded = [...document.querySelectorAll('main \
         details:not([open])')].filter((details) => details.closest('.plot') === null);
           window.paper = [
             style.backgroundColor,
             [...document.querySelectorAll('figure.chart')].every((figure) => figure.dataset.drawn \
         !== undefined),
             folded.length,
           ];
         });",
    );
    browser.call("Page.printToPDF", &json!({"printBackground": true}));
    assert_eq!(
        browser.run("return window.paper;"),
        json!(["rgb(255, 255, 255)", true, 0])
    );
    assert!(
        browser
            .run("return document.querySelectorAll('main details.stages:not([open])').length;")
            .as_u64()
            > Some(0),
        "stays unfolded"
    );
    assert_ne!(
        browser.run("return getComputedStyle(document.documentElement).backgroundColor;"),
        "rgb(255, 255, 255)"
    );
    assert_eq!(browser.complaints(), [""; 0]);
}
