//! Tests of the whole page: content, escaping and size limits.

mod bounds;
mod incidents;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use chaos_analysis::Analysis;
use chaos_recording::event::Event;
use chaos_recording::sample::Sample;
use chaos_recording::sample::scenarios::killed;

fn page_of(stream: &Sample) -> String {
    page_with(stream, |_| {})
}

fn page_with(stream: &Sample, change: impl FnOnce(&mut Findings)) -> String {
    let analysis = Analysis::of_sample(stream);
    let mut findings = analysis.finish();
    let series = analysis.series();
    change(&mut findings);
    let content = Content {
        run: analysis.run().unwrap(),
        findings: &findings,
        series: &series,
        errors: analysis.errors(),
    };
    page(content).unwrap()
}

/// The page without its own styles and scripts.
fn markup(page: &str) -> String {
    assets::RUN_SCRIPTS
        .iter()
        .chain(&assets::STYLES)
        .fold(page.to_owned(), |page, asset| page.replace(asset, ""))
}

pub(crate) fn data(page: &str) -> Value {
    let (_, rest) = page.split_once("id=\"chaos-data\">").unwrap();
    serde_json::from_str(rest.split_once("</script>").unwrap().0).unwrap()
}

fn lost(group: &str, text: &str) -> Event {
    Event::RecordErrors {
        group: group.to_owned(),
        outcome: "failed".to_owned(),
        kind: "TimeoutException".to_owned(),
        code: Some(7),
        text: text.to_owned(),
        count: 1_234,
        first_us: 11_000_000,
        last_us: 12_000_000,
    }
}

#[test]
fn the_page_is_readable_without_javascript() {
    let stream = killed()
        .expect("records.failed", "==", 0.0)
        .at(12_000, lost("steady", "no answer"))
        .generator(-2, 40, 900)
        .end(40_000);
    let page = page_of(&stream);
    let markup = markup(&page);
    for part in [
        "<h1>sample</h1><p class=\"verdict verdict-pass\">PASS</p>",
        "<dt>Records</dt><dd><strong>4,200</strong> acknowledged",
        "<li>Records: 4,200 acknowledged",
        "<a href=\"#incident-1\">kill broker 2</a>",
        "<tr id=\"step-1\"><th scope=\"row\" class=\"number\">1</th>",
        "<th scope=\"row\" class=\"text\">records.failed == 0</th><td class=\"text met\">met</td>",
        "<p class=\"held held-up\">delayed in detected: <code>orders/0</code>: 9.0 of 9.3 s \
         because broker 2 stayed",
        "<td class=\"text\">TimeoutException</td><td class=\"number\">7</td><td \
         class=\"number\">1,234</td><td class=\"number\">11.0 s</td>",
        "<figure class=\"chart\" id=\"fig-replicas\" data-chart=\"replicas\">",
        "<pre class=\"plan\"><code>name = &quot;sample&quot;",
        "<dt>seed</dt><dd>7</dd>",
    ] {
        assert!(markup.contains(part), "{part} is not in {markup}");
    }
    assert_eq!(page, page_of(&stream), "the same events give another page");
    // A blocked script does not trigger `noscript`, so the note is ordinary markup that the script
    // hides.
    let charts = markup.matches("<figure ").count();
    let notes = markup
        .matches("<p class=\"note without-script\">This chart requires JavaScript. Its data is in ")
        .count();
    assert!(
        charts > 8 && notes == charts && !markup.contains("<noscript"),
        "{notes} of {charts}"
    );
    assert!(assets::STYLES[1].contains("html.js .without-script { display: none; }"));
    assert!(
        !markup.contains("class=\"js"),
        "nothing is hidden before the script runs"
    );
}

#[test]
fn each_table_notes_its_omitted_windows() {
    let stream = Sample::new(&[("steady", 1)])
        .load("steady", -2, 10)
        .requesters("storm", -2, 10, |_| {});
    let stream = (0..20).fold(stream, |stream, step| {
        let second = 10 + i64::from(step);
        let stream = stream.step(step + 1, "kill", "1", 1_000 * second);
        stream
            .load("steady", second, second + 1)
            .requesters("storm", second, second + 1, |_| {})
    });
    let page = markup(&page_of(&stream.end(40_000)));
    // The tables of requests and of round trips. There is no CPU table, because the nodes' CPU was
    // not sampled.
    assert_eq!(page.matches("later windows are in run.json").count(), 2);
}

#[test]
fn every_anchor_resolves_and_every_id_is_unique() {
    assert_links_resolve(&markup(&page_of(&killed().end(40_000))));
}

pub(crate) fn assert_links_resolve(page: &str) {
    let values = |before: &str| {
        page.split(before)
            .skip(1)
            .map(|rest| rest.split('"').next().unwrap())
            .collect::<Vec<_>>()
    };
    let ids = values(" id=\"");
    for link in values("href=\"#") {
        assert!(ids.contains(&link), "{link} leads nowhere");
    }
    assert_eq!(
        BTreeSet::from_iter(&ids).len(),
        ids.len(),
        "an id is there twice"
    );
}

pub(crate) const HOSTILE: &str =
    "</script></style></title><img src=x onerror=alert(1)>\"'><svg onload=alert(2)><!--\u{2028}";

pub(crate) fn assert_no_injected_tags(markup: &str) {
    for tag in ["<img", "<svg onload", "<!--"] {
        assert!(!markup.contains(tag), "{tag} in the page");
    }
    assert_eq!(
        ["<script", "</script", "<style", "</style", "</title"]
            .map(|tag| markup.matches(tag).count()),
        [3, 3, 2, 2, 1]
    );
}

#[test]
fn hostile_names_stay_text() {
    let stream = Sample::new(&[(HOSTILE, 1)])
        .load(HOSTILE, -2, 30)
        .step(1, HOSTILE, HOSTILE, 10_000)
        .requesters(HOSTILE, 0, 2, |second| {
            _ = second.errors.insert(HOSTILE.to_owned(), 1);
        })
        .at(11_000, lost(HOSTILE, HOSTILE))
        .at(
            0,
            Event::GroupStarted {
                group: HOSTILE.to_owned(),
                warnings: vec![HOSTILE.to_owned()],
            },
        )
        .at(
            30_000,
            Event::RunEnded {
                interrupted: Some(HOSTILE.to_owned()),
                cause: Default::default(),
            },
        );
    let stream = stream.started(|run| {
        for text in [
            &mut run.plan,
            &mut run.plan_text,
            &mut run.plan_path,
            &mut run.steady_at,
            &mut run.run_id,
            &mut run.plan_sha256,
        ] {
            HOSTILE.clone_into(text);
        }
        run.versions = [("kafka", HOSTILE), (HOSTILE, HOSTILE)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        run.machine = [(HOSTILE.to_owned(), HOSTILE.to_owned())].into();
        run.warnings = vec![HOSTILE.to_owned()];
    });
    let page = page_of(&stream);
    let markup = markup(&page);
    assert_no_injected_tags(&markup);
    assert!(markup.contains("&lt;img src=x onerror=alert(1)&gt;"));
    assert_eq!(data(&page)["timeline"]["groups"][0]["name"], HOSTILE);
}

#[test]
fn the_security_policy_allows_only_embedded_assets() {
    assert_strict_policy(&page_of(&Sample::new(&[]).end(1_000)));
}

pub(crate) fn assert_strict_policy(page: &str) {
    let (_, policy) = page
        .split_once("http-equiv=\"Content-Security-Policy\" content=\"")
        .unwrap();
    let policy = policy.split_once('"').unwrap().0;
    assert!(
        policy.starts_with("default-src 'none'; script-src 'sha256-") && !policy.contains("unsafe"),
        "{policy}"
    );
    let first = page.find("Content-Security-Policy").unwrap();
    assert!(
        first < page.find("<style").unwrap() && first < page.find("<script").unwrap(),
        "the policy comes too late"
    );
}

#[test]
fn the_data_have_the_keys_that_the_script_reads() {
    let stream = killed()
        .step(2, "start", "2", 14_000)
        .generator(-2, 40, 900)
        .end(40_000);
    let stream = stream.started(|run| run.groups[0].producers = 3);
    let data = data(&page_of(&stream));
    let keys = |pointer: &str| {
        let value = data
            .pointer(pointer)
            .unwrap_or_else(|| panic!("no {pointer}"));
        let mut keys: Vec<&str> = value
            .as_object()
            .unwrap()
            .keys()
            .map(String::as_str)
            .collect();
        keys.sort_unstable();
        keys.join(" ")
    };
    let table = [
        (
            "",
            "bands bands_left_out brokers caches controller_noun controllers first_ack \
             first_ack_left_out from_ms layers layers_left_out outages partitions percentiles \
             phases timeline to_ms",
        ),
        ("/phases/0", "from_ms name to_ms"),
        ("/bands/0", "from_ms label to_ms"),
        (
            "/timeline",
            "bucket_ms generator groups groups_left_out requesters requesters_left_out time_ms",
        ),
        (
            "/timeline/groups/0",
            "due failed in_flight indeterminate name ok requests response_max_us response_p50_us \
             response_p99_us service_max_us service_p50_us service_p99_us stalled_pairs",
        ),
        (
            "/timeline/generator",
            "cpu_percent lateness_max_us lateness_p50_us lateness_p99_us rss_bytes",
        ),
        ("/brokers", "bucket_ms left_out nodes time_ms"),
        ("/percentiles/0", "count group kind points window"),
        ("/partitions", "left_out topics"),
        (
            "/partitions/topics/0",
            "events events_left_out high_watermark known_until_ms partition topic",
        ),
        (
            "/caches",
            "counts counts_left_out counts_refused leaders leaders_left_out leaders_refused untold",
        ),
        (
            "/caches/counts/0",
            "events events_left_out group known_until_ms producer topic",
        ),
        (
            "/caches/leaders/0",
            "events events_left_out group known_until_ms partition producer topic",
        ),
        ("/caches/untold/0", "clients counts group leaders"),
        (
            "/layers/0",
            "began_ms change held label last_ack_ms partition segments segments_left_out stages \
             stages_left_out step",
        ),
        (
            "/layers/0/stages/0",
            "group is_down layer never node not_before_ms time_ms what",
        ),
        ("/layers/0/segments/0", "for_ms group layer node since_ms"),
        (
            "/outages",
            "columns columns_left_out first_due_ms left_out rows rows_left_out steps \
             steps_left_out",
        ),
        ("/outages/rows/0", "due_until_ms group producer"),
        ("/outages/columns/0", "partition topic"),
        ("/outages/steps/0", "cells label requested_ms step until_ms"),
    ];
    for (pointer, expected) in table {
        assert_eq!(keys(pointer), expected, "{pointer}");
    }
    assert_script_and_data_keys_match(&data);
    assert_eq!(data["bands"][0]["label"], "kill broker 2");
    assert_eq!(
        data["outages"]["steps"][0]["cells"][0],
        json!([0, 0, 9_280, true])
    );
    assert_eq!(
        data["timeline"]["generator"]["cpu_percent"][0],
        Value::Null,
        "what was not measured"
    );
}

fn assert_script_and_data_keys_match(data: &Value) {
    let mut written = BTreeSet::new();
    keys_of(data, &mut written);
    // Scans only our script, not the library. Request reasons are dynamic keys, which the script
    // does not name.
    let mut before = ' ';
    let mut words = BTreeSet::new();
    let mut read = BTreeSet::new();
    for word in assets::RUN_SCRIPTS[1]
        .split_inclusive(|character: char| !character.is_ascii_alphanumeric() && character != '_')
    {
        let name = word.trim_end_matches(|character: char| {
            !character.is_ascii_alphanumeric() && character != '_'
        });
        words.insert(name);
        if before == '.'
            && name.contains('_')
            && name
                .chars()
                .all(|character| !character.is_ascii_uppercase())
        {
            read.insert(name);
        }
        before = word.chars().next_back().unwrap_or(' ');
    }
    let unread: Vec<_> = written
        .iter()
        .filter(|key| !words.contains(key.as_str()))
        .collect();
    let unwritten: Vec<_> = read.iter().filter(|key| !written.contains(**key)).collect();
    assert!(
        unread.is_empty() && unwritten.is_empty(),
        "never read: {unread:?}; never written: {unwritten:?}"
    );
}

fn keys_of(value: &Value, keys: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => {
            for item in items {
                keys_of(item, keys);
            }
        }
        Value::Object(fields) => {
            for (key, field) in fields {
                keys.insert(key.clone());
                if key != "requests" {
                    keys_of(field, keys);
                }
            }
        }
        _ => {}
    }
}

#[test]
fn an_aborted_or_unstarted_run_has_a_page() {
    let cut = page_of(
        &Sample::new(&[("steady", 1)])
            .load("steady", -2, 5)
            .step(1, "kill", "1", 4_000),
    );
    assert!(
        cut.contains("<p class=\"verdict verdict-interrupted\">INTERRUPTED</p>")
            && cut.contains("<dd>not recorded: the run was aborted</dd>")
    );
    let stopped = Event::RunEnded {
        interrupted: Some("SIGINT".to_owned()),
        cause: Default::default(),
    };
    let nothing = page_of(&Sample::new(&[("steady", 1)]).at(-2_000, stopped));
    assert!(
        nothing.contains("INTERRUPTED") && !nothing.contains("<figure"),
        "there is nothing to draw"
    );
}

/// The state is from a hunt on the Java 3.8.0 consumer.
#[test]
fn a_stored_hunt_is_reported_and_the_applications_log_stays_text() {
    use crate::hunt;

    let state: serde_json::Value =
        serde_json::from_str(include_str!("../../../../tests/data/hunt/state.json")).unwrap();
    let search: chaos_hunt::Search = serde_json::from_value(state["search"].clone()).unwrap();
    let mut summary = search.summary(false);
    summary.findings[0]
        .evidence
        .log
        .push("<script>alert(1)</script>".into());
    summary.findings[0].detail.push_str("<b>");
    let folder = std::path::Path::new("my hunt");
    let none = hunt::Problems::default();
    let mut problems = hunt::Problems::default();
    let trial = summary.findings[0].trial;
    let problem = |kind: &str, effect: String| {
        let observations = [serde_json::json!({ "at_ms": 3_000, "text": "its log has: <b>" })];
        serde_json::json!(
            {
                "kind": kind,
                "clients": [],
                "effect": effect,
                "observations": observations,
                "fixes": [],
                "reasons": []
            }
        )
    };
    let all = [
        problem("lost", "another problem".to_owned()),
        problem("crash", format!("it exited on trial-{trial}-orders/0")),
    ];
    problems
        .add(trial, &serde_json::json!({ "problems": all }).to_string())
        .unwrap();
    let text = hunt::document(&summary, &problems, folder).text(false);
    assert!(
        text.starts_with("FAIL: found 1 problem in 7 trials")
            && text.contains("chaos run 'my hunt/finding-1.toml' --allow-exec"),
        "{text}"
    );
    assert!(
        text.contains("It exited on orders/0\n   3.0 s  its log has: <b>\n"),
        "{text}"
    );
    for (problems, has_problem) in [(&none, false), (&problems, true)] {
        for page in [
            hunt::document(&summary, problems, folder).html(),
            hunt::junit(&summary, problems),
        ] {
            assert!(page.contains("COORDINATOR_NOT_AVAILABLE") && page.contains("broke"));
            assert!(
                !page.contains("<b>")
                    && !page.contains("<script>alert")
                    && !page.contains("nother problem")
            );
            assert_eq!(page.contains("its log has: &lt;b&gt;"), has_problem);
        }
    }
    let finding = &serde_json::to_value(&summary).unwrap()["findings"][0];
    let expected = serde_json::json!(["crash", "COORDINATOR_NOT_AVAILABLE", "finding-1.toml"]);
    assert_eq!(
        serde_json::json!([
            finding["symptom"],
            finding["rules"][0]["error"],
            finding["plan"]
        ]),
        expected
    );
}
