//! JUnit XML for results that are plain lists of named cases.

use super::xml::{Element, document};

pub(crate) const FAILURE: &str = "failure";
pub(crate) const ERROR: &str = "error";
pub(crate) const SKIPPED: &str = "skipped";

/// A test case's name, and its element and message unless it passed. Names identify cases in CI systems and must not change.
pub(crate) type Case<'a> = (&'a str, Option<(&'static str, String)>);

/// The whole document, with a suite for each name.
pub(crate) fn suites(suites: &[(&str, Vec<Case<'_>>)]) -> String {
    let all: Vec<Case<'_>> = suites.iter().flat_map(|(_, cases)| cases.clone()).collect();
    let root = counted(Element::new("testsuites").attribute("name", "chaos"), &all);
    document(&suites.iter().fold(root, |root, (name, cases)| root.child(suite(name, cases))))
}

fn suite(class: &str, cases: &[Case<'_>]) -> Element {
    let mut suite = counted(Element::new("testsuite").attribute("name", class), cases);
    for (name, outcome) in cases {
        let mut case = Element::new("testcase").attribute("classname", class).attribute("name", name);
        if let Some((kind, text)) = outcome {
            case = case.child(Element::new(kind).attribute("message", text.lines().next().unwrap_or("")).text(text));
        }
        suite = suite.child(case);
    }
    suite
}

fn counted(element: Element, cases: &[Case<'_>]) -> Element {
    let count = |wanted: &str| cases.iter().filter(|(_, outcome)| outcome.as_ref().is_some_and(|(kind, _)| *kind == wanted)).count();
    let counts = [("tests", cases.len()), ("failures", count(FAILURE)), ("errors", count(ERROR)), ("skipped", count(SKIPPED))];
    counts.into_iter().fold(element, |element, (name, count)| element.attribute(name, &count.to_string()))
}
