//! Checks the documents with an XML parser.

use proptest::prelude::*;
use roxmltree::{Document, Node};

use super::*;
use chaos_analysis::Analysis;
use chaos_recording::event::Event;
use chaos_recording::sample::{Pair, Sample};

fn xml_of(stream: &Sample) -> String {
    let analysis = Analysis::of_sample(stream);
    let findings = analysis.finish();
    document([Suite {
        run: analysis.run(),
        findings: &findings,
        folder: Path::new("results/a run"),
    }
    .render()])
}

fn killed() -> Sample {
    Sample::new(&[("steady", 1)])
        .expect("records.failed", "==", 0.0)
        .expect("outage.max", "<", 1_000.0)
        .expect("partitions.cached.min", "==", 6.0)
        .pairs("steady", 1, 2)
        .load("steady", -2, 20)
        .step(1, "kill", "2", 12_000)
        .gap(Pair("steady", 0, 0), 12_000, Some(17_000))
}

/// Each case's class, name and time, and the name, type and message of its failure or error.
fn cases<'a>(document: &'a Document<'a>) -> Vec<(&'a str, &'a str, Option<&'a str>, String)> {
    let describe = |case: Node<'a, 'a>| {
        let failure = case
            .first_element_child()
            .map_or_else(String::new, |failure| {
                let attribute = |name| failure.attribute(name).unwrap_or_default();
                format!(
                    "{} {}: {}",
                    failure.tag_name().name(),
                    attribute("type"),
                    attribute("message")
                )
            });
        (
            case.attribute("classname").unwrap(),
            case.attribute("name").unwrap(),
            case.attribute("time"),
            failure,
        )
    };
    document
        .descendants()
        .filter(|node| node.has_tag_name("testcase"))
        .map(describe)
        .collect()
}

fn counts<'a>(node: Node<'a, 'a>) -> [&'a str; 3] {
    ["tests", "failures", "errors"].map(|name| node.attribute(name).unwrap())
}

#[test]
fn each_check_behind_the_verdict_is_a_test_case() {
    let text = xml_of(&killed().end(20_000));
    let document = Document::parse(&text).unwrap();
    let none = String::new;
    let expected = [
        ("sample.end", "the run came to its end", None, none()),
        ("sample.trust", "the figures can be trusted", None, none()),
        (
            "sample.recovery",
            "no hang in group `steady` but what the plan allows",
            None,
            none(),
        ),
        (
            "sample.expect",
            "no harm to the records of `steady` but what the plan allows",
            None,
            none(),
        ),
        ("sample.step", "step 1 `kill 2`", Some("0.200"), none()),
        ("sample.expect", "records.failed == 0", None, none()),
        (
            "sample.expect",
            "outage.max < 1000 ms",
            None,
            "failure FAIL: expected outage.max < 1000 ms, but it is 5000 ms".to_owned(),
        ),
        (
            "sample.expect",
            "partitions.cached.min == 6",
            None,
            "error UNKNOWN: expected partitions.cached.min == 6, but it could not be measured: \
             the client does not report it"
                .to_owned(),
        ),
    ];
    assert_eq!(cases(&document), expected);
    let suite = document.root_element().first_element_child().unwrap();
    assert_eq!(
        (counts(document.root_element()), counts(suite)),
        (["8", "1", "1"], ["8", "1", "1"])
    );
    let attributes = ["name", "time", "timestamp"].map(|name| suite.attribute(name));
    assert_eq!(
        attributes,
        ["sample", "22.000", "2026-11-29T10:00:00"].map(Some)
    );
    let properties: Vec<_> = suite
        .descendants()
        .filter(|node| node.has_tag_name("property"))
        .collect();
    let property = |name: &str| {
        properties
            .iter()
            .find(|node| node.attribute("name") == Some(name))
            .unwrap()
            .attribute("value")
    };
    assert_eq!(
        (
            property("verdict"),
            property("seed"),
            property("version.kafka")
        ),
        (Some("FAIL"), Some("7"), Some("4.3.0"))
    );
    let out = suite
        .children()
        .find(|node| node.has_tag_name("system-out"))
        .unwrap();
    assert!(
        out.text()
            .unwrap()
            .starts_with("sample  FAIL: expected outage.max"),
        "{:?}",
        out.text()
    );
}

#[test]
fn hangs_are_failures_and_aborted_runs_are_errors() {
    let hanging = xml_of(&killed().gap(Pair("steady", 0, 1), 13_000, None).end(20_000));
    let document = Document::parse(&hanging).unwrap();
    let failure: Vec<String> = cases(&document)
        .into_iter()
        .map(|(.., failure)| failure)
        .filter(|failure| failure.contains("HANG"))
        .collect();
    assert_eq!(
        failure,
        [
            "failure HANG: 1 producer-partition pair of group `steady` had not recovered by the \
             end"
        ]
    );
    let text = xml_of(&killed());
    let document = Document::parse(&text).unwrap();
    assert!(
        cases(&document)[0]
            .3
            .starts_with("error INTERRUPTED: the recording is incomplete"),
        "{text}"
    );
    assert_eq!(
        document
            .root_element()
            .first_element_child()
            .unwrap()
            .attribute("time"),
        None
    );
}

#[test]
fn a_run_without_a_result_is_reported_as_an_error() {
    let text = unfinished(
        "broker-kill",
        "no container engine at <unix:///no-such.sock>",
    );
    let document = Document::parse(&text).unwrap();
    let expected = "error INTERRUPTED: no container engine at <unix:///no-such.sock>".to_owned();
    assert_eq!(
        cases(&document),
        [("broker-kill", "the run came to its end", None, expected)]
    );
    assert_eq!(counts(document.root_element()), ["1", "0", "1"]);
}

#[test]
fn several_runs_are_several_suites() {
    let analysis = Analysis::of_sample(&killed().end(20_000));
    let findings = analysis.finish();
    let suite = Suite {
        run: analysis.run(),
        findings: &findings,
        folder: Path::new("results"),
    };
    let text = document([suite.render(), suite.render()]);
    let document = Document::parse(&text).unwrap();
    assert_eq!(
        document
            .root_element()
            .children()
            .filter(Node::is_element)
            .count(),
        2
    );
    assert_eq!(counts(document.root_element()), ["16", "2", "2"]);
    assert_eq!(
        super::document([suite.render(), suite.render()]),
        text,
        "the same bytes each time"
    );
}

proptest! {
    /// The document parses whatever the names contain, and preserves every name that XML can
    /// represent.
    #[test]
    fn hostile_names_do_not_break_the_document(
        plan in any::<String>(), target in any::<String>(), why in any::<String>()
    ) {
        let stream = Sample::new(&[("steady", 1)])
            .child(2, None, None, "kill", &target, 14_000)
            .started(|run| {
                run.plan.clone_from(&plan);
                run.versions.insert(why.clone(), target.clone());
            });
        let text = xml_of(&stream.at(
            20_000,
            Event::RunEnded {
                interrupted: Some(why.clone()),
                cause: Default::default(),
            },
        ));
        let document = Document::parse(&text).unwrap();
        let allowed: String = plan
            .chars()
            .filter(|character| !character.is_control() || matches!(character, '\t' | '\n' | '\r'))
            .collect();
        if allowed == plan && !plan.contains(['\u{fffe}', '\u{ffff}']) {
            let suite = document.root_element().first_element_child().unwrap();
            prop_assert_eq!(suite.attribute("name").unwrap(), plan);
        }
        let failure = cases(&document);
        prop_assert!(
            failure[0]
                .3
                .starts_with("error INTERRUPTED: the run was interrupted: ")
        );
    }
}

#[test]
fn control_characters_are_dropped_and_markup_is_escaped() {
    let why = "a\u{0}b\u{8}c\u{b}d]]>e<f>&amp;\"'\u{1b}[31m\u{fffe}\nnext\tline\r";
    let text = unfinished("<plan a=\"b\">", why);
    let document = Document::parse(&text).unwrap();
    let clean = "abcd]]>e<f>&amp;\"'[31m\nnext\tline\r";
    let error = document
        .descendants()
        .find(|node| node.has_tag_name("error"))
        .unwrap();
    assert_eq!(
        (error.attribute("message"), error.text()),
        (Some(clean), Some(clean))
    );
}
