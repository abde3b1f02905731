//! JUnit XML for CI systems: one suite per run, and one case per check that the verdict depends on.
//!
//! FAIL and HANG are failures. UNKNOWN and INTERRUPTED are errors, because they show no defect. The
//! format has no standard; this is the subset that Jenkins, GitLab and GitHub's reporters all read.
//! Times are in seconds, and a case without a duration has no `time`.

pub(super) mod cases;
pub(super) mod xml;

use std::path::Path;

use self::cases::{ERROR, FAILURE};
use self::xml::Element;
use super::problem::{Detail, block_lines};
use super::summary::{Summary, View};
use super::text::Place;
use chaos_analysis::Findings;
use chaos_analysis::findings::{CheckFinding, Verdict};
use chaos_recording::event::RunStarted;

/// A run to report as a test suite.
#[derive(Clone, Copy, Debug)]
pub struct Suite<'a> {
    /// The run's first event; `None` if it is missing.
    pub run: Option<&'a RunStarted>,
    /// The results of the analysis.
    pub findings: &'a Findings,
    /// The run's directory.
    pub folder: &'a Path,
}

impl Suite<'_> {
    /// Renders the suite into a value that no longer borrows from the run.
    #[must_use]
    pub fn render(&self) -> RenderedSuite {
        RenderedSuite {
            element: suite(self),
        }
    }
}

/// A rendered suite.
#[derive(Clone, Debug)]
pub struct RenderedSuite {
    element: Element,
}

/// The document for these suites, ending with a newline.
#[must_use]
pub fn document(suites: impl IntoIterator<Item = RenderedSuite>) -> String {
    let root = Element::new("testsuites").attribute("name", "chaos");
    xml::document(&counted(
        suites
            .into_iter()
            .fold(root, |root, suite| root.child(suite.element)),
    ))
}

/// The document for a run that did not finish or never started: one case, with an error that gives
/// the reason.
pub fn unfinished(plan: &str, reason: &str) -> String {
    let error = Element::new("error")
        .attribute("message", reason)
        .attribute("type", Verdict::Interrupted.word())
        .text(reason);
    let case = Element::new("testcase")
        .attribute("classname", plan)
        .attribute("name", "the run came to its end")
        .child(error);
    document([RenderedSuite {
        element: counted(
            Element::new("testsuite")
                .attribute("name", plan)
                .child(case),
        ),
    }])
}

fn suite(suite: &Suite<'_>) -> Element {
    let Suite {
        run,
        findings,
        folder,
    } = *suite;
    let name = run.map_or("(unnamed run)", |run| run.plan.as_str());
    let mut element = Element::new("testsuite")
        .attribute("name", name)
        .child(properties(run, findings, folder));
    for check in &findings.checks {
        element = element.child(case(name, check, findings));
    }
    element = counted(element);
    if let Some(length_ms) = findings
        .ended_ms
        .zip(run)
        .map(|(ended_ms, run)| ended_ms + run.phases_us[0] / 1000)
    {
        element = element.attribute("time", &seconds(length_ms));
    }
    if let Some(began_at) = run.and_then(|run| super::json::after_steady(run, -run.phases_us[0])) {
        // Strict parsers accept neither fractional seconds nor a time zone. The time is UTC.
        element = element.attribute(
            "timestamp",
            &began_at.strftime("%Y-%m-%dT%H:%M:%S").to_string(),
        );
    }
    let summary = Summary {
        run,
        findings,
        location: Place {
            folder,
            has_page: false,
        },
        view: View::Details,
    };
    element.child(Element::new("system-out").text(&summary.render(false)))
}

fn properties(run: Option<&RunStarted>, findings: &Findings, folder: &Path) -> Element {
    let property = |name: &str, value: &str| {
        Element::new("property")
            .attribute("name", name)
            .attribute("value", value)
    };
    let mut properties =
        Element::new("properties").child(property("verdict", findings.verdict.word()));
    properties = properties.child(property("results", &folder.display().to_string()));
    let Some(run) = run else { return properties };
    properties = properties
        .child(property("run_id", &run.run_id))
        .child(property("plan_path", &run.plan_path));
    properties = properties
        .child(property("plan_sha256", &run.plan_sha256))
        .child(property("seed", &run.seed.to_string()));
    run.versions
        .iter()
        .fold(properties, |properties, (name, version)| {
            properties.child(property(&format!("version.{name}"), version))
        })
}

/// A case that did not pass has the blocks of its problems.
fn case(plan: &str, check: &CheckFinding, findings: &Findings) -> Element {
    let problems = Vec::from_iter(
        check
            .problems
            .iter()
            .map(|position| &findings.problems[*position]),
    );
    let class = format!("{plan}.{}", check.check.name());
    let mut case = Element::new("testcase")
        .attribute("classname", &class)
        .attribute("name", &check.name);
    if let Some(for_ms) = check.for_ms {
        case = case.attribute("time", &seconds(for_ms));
    }
    let kind = match check.verdict {
        Verdict::Pass => return case,
        Verdict::Fail | Verdict::Hang => FAILURE,
        Verdict::Unknown | Verdict::Interrupted => ERROR,
    };
    let message = problems
        .first()
        .map(|problem| &problem.effect)
        .or(check.reasons.first())
        .map_or("", String::as_str);
    let blocks = Vec::from_iter(problems.iter().flat_map(|problem| {
        [problem.effect.clone()]
            .into_iter()
            .chain(block_lines(problem, Detail::FULL))
    }));
    let failure = Element::new(kind)
        .attribute("message", message)
        .attribute("type", check.verdict.word());
    case.child(
        failure.text(
            &if blocks.is_empty() {
                &check.reasons
            } else {
                &blocks
            }
            .join("\n"),
        ),
    )
}

/// Adds the counts of the test cases that the element holds.
fn counted(element: Element) -> Element {
    let [tests, failures, errors] =
        ["testcase", FAILURE, ERROR].map(|name| element.count(name).to_string());
    element
        .attribute("tests", &tests)
        .attribute("failures", &failures)
        .attribute("errors", &errors)
}

fn seconds(ms: i64) -> String {
    let ms = ms.max(0);
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

#[cfg(test)]
mod tests;
