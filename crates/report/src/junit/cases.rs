//! JUnit XML for results that are plain lists of named cases.

use super::xml::{Element, document};

pub(crate) const FAILURE: &str = "failure";
pub(crate) const ERROR: &str = "error";
pub(crate) const SKIPPED: &str = "skipped";

/// A test case's name, and its element and message unless it passed. Names identify cases in CI
/// systems and must not change.
pub(crate) type Case<'a> = (&'a str, Option<(&'static str, String)>);

/// The whole document, with a suite for each name.
pub(crate) fn suites(suites: &[(&str, Vec<Case<'_>>)]) -> String {
    let root = Element::new("testsuites").attribute("name", "chaos");
    document(&counted_with_skipped(
        suites
            .iter()
            .fold(root, |root, (name, cases)| root.child(suite(name, cases))),
    ))
}

fn suite(class: &str, cases: &[Case<'_>]) -> Element {
    // These cases have no durations, but some readers show a missing time as NaN.
    let mut suite = Element::new("testsuite")
        .attribute("name", class)
        .attribute("time", "0");
    for (name, outcome) in cases {
        let mut case = Element::new("testcase")
            .attribute("classname", class)
            .attribute("name", name);
        if let Some((kind, text)) = outcome {
            case = case.child(
                Element::new(kind)
                    .attribute("message", text.lines().next().unwrap_or(""))
                    .text(text),
            );
        }
        suite = suite.child(case);
    }
    counted_with_skipped(suite)
}

fn counted_with_skipped(element: Element) -> Element {
    let skipped = element.count(SKIPPED);
    super::counted(element).attribute("skipped", &skipped.to_string())
}

#[test]
fn every_suite_has_a_time() {
    let xml = suites(&[("app", vec![("kill", None)])]);
    assert!(xml.contains(r#"<testsuite name="app" time="0""#), "{xml}");
}
