use serde_json::{Value, json};

use super::score::sanitize;
use super::{Run, Scorecard};
use chaos_analysis::compare::gate::{Gate, Tolerance};
use chaos_analysis::findings::Verdict;

/// A clean run with one application. Fault N is incident N + 1 and starts at N * 40 s. Step 2 is a
/// part of step 1.
fn run() -> Value {
    let actions = [
        "restart",
        "stop",
        "restart",
        "pause",
        "elect-leaders",
        "elect-leaders",
        "link",
        "protocol",
        "protocol",
        "protocol",
    ];
    let slots = [0, 0, 1, 2, 3, 3, 4, 5, 6, 7];
    let step = |at: usize| {
        let parent = (at == 1).then_some(1);
        json!(
            {
                "step": at + 1,
                "parent": parent,
                "action": actions[at],
                "outcome": "done",
                "requested_ms": slots[at] * 40_000
            }
        )
    };
    let first_steps = [2, 3, 4, 6, 7, 8, 9, 10];
    let incident = |at: usize| {
        json!(
            {"incident": at + 1, "steps": [first_steps[at]], "start_ms": at * 40_000}
        )
    };
    let impact = |at: usize| {
        json!(
            {"incident": at + 1, "longest_outage_ms": 0, "never_recovered": 0, "is_active": true}
        )
    };
    let steps: Vec<Value> = (0..10).map(step).collect();
    let (incidents, impacts): (Vec<Value>, Vec<Value>) =
        (0..8).map(|at| (incident(at), impact(at))).unzip();
    let app = json!({
        "name": "app", "kind": "process", "clients": [
            {"software": "sarama", "version": "1.0"}
        ], "connections": 3, "acknowledged": 1200,
        "fetched": 0, "metadata_requests": 9, "failed": null, "lost": 0, "duplicated": null, "written_without_ack": 4, "incidents": impacts
    });
    json!({
        "verdict": "PASS", "versions": {"kafka": "4.3.0"}, "machine": {
            "cores": "2", "cpu": "Test CPU"
        },
        "steps": steps, "incidents": incidents, "apps": [app]
    })
}

/// Sets one of the application's keys.
fn with_app(mut run: Value, key: &str, value: Value) -> Value {
    run["apps"][0][key] = value;
    run
}

fn with_outage(fault: usize, outage_ms: i64) -> Value {
    let mut run = run();
    run["apps"][0]["incidents"][fault]["longest_outage_ms"] = json!(outage_ms);
    run
}

fn with_reason(code: &str, reason: &str) -> Value {
    let mut run = run();
    run["reason_codes"] = json!([code]);
    run["reasons"] = json!([reason]);
    run
}

fn score(runs: &[Value]) -> Scorecard {
    Scorecard::of(
        &(1..)
            .zip(runs)
            .map(|(number, run)| Run::parse(number, &run.to_string()).unwrap())
            .collect::<Vec<_>>(),
    )
}

fn first_row(table: &crate::text::table::Table) -> Vec<&str> {
    table.rows()[0]
        .cells
        .iter()
        .map(|cell| cell.text.as_str())
        .collect()
}

fn row(scorecard: &Scorecard) -> String {
    first_row(&scorecard.outages().table)[1..].join("|")
}

/// Tests, failures, errors and skipped cases.
fn junit_counts(scorecard: &Scorecard) -> [usize; 4] {
    let xml = scorecard.junit();
    let document = roxmltree::Document::parse(&xml).unwrap();
    ["tests", "failures", "errors", "skipped"].map(|name| {
        document
            .root_element()
            .attribute(name)
            .unwrap()
            .parse()
            .unwrap()
    })
}

#[test]
fn outages_are_medians_and_unknown_counts_stay_unknown() {
    let scorecard = score(&[9_000, 12_000, 30_000].map(|outage_ms| with_outage(0, outage_ms)));
    assert_eq!(row(&scorecard), "PASS|12.0 s|0|0|0|0|0|0|0");
    assert_eq!(
        first_row(&scorecard.totals().table).join("|"),
        "app|sarama 1.0||1,200||unknown|0|unknown|9|none"
    );
    assert!(
        scorecard.document(None).html().contains("9.00 s to 30.0 s")
            && scorecard
                .document(None)
                .html()
                .contains("href=\"run-3/report.html\"")
    );
    assert!(
        scorecard
            .document(None)
            .markdown()
            .contains("Kafka 4.3.0, 3 runs, 2 cores, Test CPU")
    );
    assert_eq!(junit_counts(&scorecard), [11, 0, 0, 0]);
}

#[test]
fn the_gate_accepts_the_problems_of_the_baseline_and_no_others() {
    let subjects = |runs: &[Value]| {
        super::gate::subjects(&Vec::from_iter(
            runs.iter()
                .map(|run| Run::parse(1, &run.to_string()).unwrap()),
        ))
    };
    let lossy = |outage_ms| with_app(with_outage(1, outage_ms), "lost", json!(5));
    let baseline = subjects(&[9_900, 10_000, 10_100].map(lossy));
    let gate = |run: Value| {
        Gate::of(
            &baseline,
            &subjects(&[run]),
            &[Tolerance::parse("outage.max=20%").unwrap()],
        )
    };
    let mut hung = lossy(10_000);
    hung["apps"][0]["incidents"][7]["never_recovered"] = json!(6);
    assert_eq!(gate(lossy(11_000)).verdict(), Verdict::Pass);
    assert!(
        gate(lossy(13_000))
            .to_string()
            .contains("worse    app: outage.max at kill went from 10.0 s to 13.0 s")
    );
    assert!(
        gate(hung)
            .to_string()
            .contains("worse    app (new): hangs at addresses")
    );
    assert_eq!(
        gate(with_reason("events_lost", "events were lost")).verdict(),
        Verdict::Unknown
    );
    assert_eq!(
        Gate::of(&subjects(&[run()]), &subjects(&[lossy(0)]), &[]).verdict(),
        Verdict::Fail
    );
    assert!(
        super::gate::GATED_METRICS
            .iter()
            .all(|name| Tolerance::parse(&format!("{name}=1%")).is_ok())
    );
}

#[test]
fn the_crash_of_an_added_instance_does_not_hide_an_early_exit() {
    let exits = json!([{"at_ms": 5, "instance": 1, "code": 1, "is_crash": true}]);
    let mut run = with_app(run(), "exits", exits);
    run["groups"] = json!([{"name": "app", "producers": 1}]);
    run["reason_codes"] = json!(["app_crashed", "app_exited"]);
    run["reasons"] = json!(["crashed", "left records unread"]);
    run["problems"] = Value::from_iter([0, 1].map(|position| {
        json!({
            "kind": "crash", "clients": ["app"], "effect": run["reasons"][position],
            "observations": [], "fixes": [], "reasons": [position]
        })
    }));
    let problems = score(&[run]).problems;
    let effects = problems.iter().map(|listed| listed.problem.effect.as_str());
    assert_eq!(Vec::from_iter(effects), ["left records unread"]);
}

#[test]
fn every_format_names_the_option_that_checks_losses() {
    let unknown = json!({"at_least": 0, "is_exact": false});
    let mut run = run();
    run["accounts"] = json!([{
        "client": "app", "records": null, "lost": unknown, "duplicated": unknown, "failed": unknown,
        "to_check": "--flow orders:invoices"
    }]);
    let scorecard = score(&[run]);
    for text in [
        scorecard.document(None).text(false),
        scorecard.document(None).markdown(),
        scorecard.document(None).html(),
        scorecard.junit(),
    ] {
        assert!(
            text.contains("not checked: add --flow orders:invoices"),
            "{text}"
        );
    }
}

#[test]
fn a_loss_that_is_known_only_in_part_stays_a_lower_bound() {
    for (is_exact, lost, verdict) in [
        (true, "5", Verdict::Pass),
        (false, "at least 5", Verdict::Unknown),
    ] {
        let mut lossy = run();
        lossy["problems"] = json!([{
            "kind": "lost", "clients": ["app"], "records": {"at_least": 5, "is_exact": is_exact},
            "effect": "", "observations": [], "fixes": [], "reasons": []
        }]);
        let subjects = super::gate::subjects(&[Run::parse(1, &lossy.to_string()).unwrap()]);
        assert_eq!(first_row(&score(&[lossy]).totals().table)[6], lost);
        assert_eq!(Gate::of(&subjects, &subjects, &[]).verdict(), verdict);
    }
}

#[test]
fn a_hang_or_crash_in_one_run_fails() {
    let mut hung = run();
    let mut crashed = run();
    hung["apps"][0]["incidents"][7]["never_recovered"] = json!(6);
    crashed["apps"][0]["exits"] =
        json!([{"at_ms": 41_000, "code": 1, "is_crash": true, "last_output": ["panic", ""]}]);
    let scorecard = score(&[run(), hung, crashed]);
    assert_eq!(row(&scorecard), "FAIL|0|crash 1/3|0|0|0|0|0|hang 1/3");
    assert_eq!(
        scorecard.findings(),
        ["app: run-3: crashed at 41.0 s during `kill` with exit code 1; last output: panic"]
    );
    assert_eq!(junit_counts(&scorecard), [11, 2, 0, 0]);
}

#[test]
fn loss_or_an_early_crash_fails() {
    for (key, value) in [
        ("lost", json!(1)),
        (
            "exits",
            json!([{"at_ms": -15_000, "code": null, "is_crash": true}]),
        ),
    ] {
        let run = with_app(run(), key, value);
        let scorecard = score(&[run.clone(), run]);
        assert_eq!(
            (scorecard.verdict(), junit_counts(&scorecard)),
            (Verdict::Fail, [11, 1, 0, 0]),
            "{key}"
        );
    }
}

#[test]
fn a_bug_without_harm_fails_only_a_strict_suite() {
    let bugs = json!([{"bug": "no_refresh", "at_ms": 5, "evidence": "no Metadata request"}]);
    let run = with_app(with_app(run(), "verdict", json!("PASS")), "bugs", bugs);
    let strict = with_app(run.clone(), "reason_codes", json!(["client_bug"]));
    let strict = with_app(strict, "reasons", json!(["`app` has a client bug"]));
    for (run, expected) in [
        (run, (Verdict::Pass, [11, 0, 0, 1])),
        (strict, (Verdict::Fail, [11, 1, 0, 0])),
    ] {
        let scorecard = score(&[run.clone(), run]);
        assert_eq!((scorecard.verdict(), junit_counts(&scorecard)), expected);
        assert_eq!(
            scorecard
                .document(None)
                .text(false)
                .matches("no Metadata request")
                .count(),
            1
        );
    }
}

#[test]
fn damage_outranks_doubt_and_a_hang_does_not() {
    let subjects = |run: &Value| super::gate::subjects(&[Run::parse(1, &run.to_string()).unwrap()]);
    let bug = json!([{"bug": "no_refresh", "at_ms": 5, "evidence": "no Metadata request"}]);
    for (code, key, value, verdict) in [
        ("records_lost", "lost", json!(3), Verdict::Fail),
        ("client_bug", "bugs", bug, Verdict::Fail),
        ("flow_broken", "lost", json!(0), Verdict::Fail),
        ("records_skipped", "lost", json!(0), Verdict::Fail),
        ("not_recovered", "lost", json!(0), Verdict::Unknown),
    ] {
        for doubt in [
            "events_lost",
            "outcomes_missing",
            "plan_unreadable",
            "a_code_of_a_later_version",
        ] {
            let mut doubted = with_app(with_reason(doubt, "why"), key, value.clone());
            doubted["apps"][0]["reason_codes"] = json!([code, doubt]);
            let scorecard = score(std::slice::from_ref(&doubted));
            let gate = Gate::of(&subjects(&run()), &subjects(&doubted), &[]);
            let expected = (verdict, verdict, usize::from(verdict == Verdict::Fail));
            assert_eq!(
                (
                    scorecard.verdict(),
                    gate.verdict(),
                    junit_counts(&scorecard)[1]
                ),
                expected,
                "{code} with {doubt}"
            );
            assert_eq!(
                scorecard.apps[0].lost,
                (code == "records_lost").then_some(3),
                "{code} with {doubt}"
            );
        }
    }
}

#[test]
fn what_was_not_measured_is_never_zero() {
    let mut run = run();
    run["apps"][0]["incidents"][1]["is_active"] = json!(false);
    run["steps"][4]["outcome"] = json!("no_op");
    run["steps"][7]["outcome"] = json!("no_op");
    run["apps"][0]["lost"] = Value::Null;
    let scorecard = score(std::slice::from_ref(&run));
    assert_eq!(
        (row(&scorecard).as_str(), junit_counts(&scorecard)),
        ("PASS|0|-|0|0|0|-|0|0", [11, 0, 0, 3])
    );
    run["steps"][6]["outcome"] = json!("failed");
    assert_eq!(row(&score(&[run])), "UNKNOWN|0|-|0|0|-|-|0|0");
}

#[test]
fn a_fault_of_another_application_is_not_measured() {
    let mut run = run();
    run["steps"] = json!([{"step": 1, "action": "restart", "outcome": "done", "requested_ms": 0}]);
    run["step_labels"] = json!({"app-kill": {"steps": [1], "is_conditional": false}});
    run["incidents"] = json!([{"incident": 1, "steps": [1], "start_ms": 0}]);
    let scorecard = score(std::slice::from_ref(&run));
    assert_eq!(row(&scorecard), "UNKNOWN|-");
    assert!(
        scorecard.apps[0].unknown[0].contains("none of the selected faults applied"),
        "{:?}",
        scorecard.apps[0].unknown
    );
    assert_eq!(
        row(&score(&[with_app(run.clone(), "kind", json!("group"))])),
        "PASS|0"
    );
    run["apps"][0]["exits"] =
        json!([{"at_ms": 20, "code": 137, "is_crash": false, "is_planned": true}]);
    assert_eq!(row(&score(&[run])), "PASS|0");
}

#[test]
fn the_outages_of_a_writer_without_acks_are_not_measured() {
    let run = with_app(with_outage(0, 2_000), "sent_without_acks", json!(500));
    assert_eq!(row(&score(&[run])), "UNKNOWN|-|-|-|-|-|-|-|-");
}

#[test]
fn a_missing_audit_prevents_a_pass_and_keeps_the_outages() {
    let mut run = with_outage(0, 2_000);
    run["apps"][0]["reason_codes"] = json!(["not_audited"]);
    run["apps"][0]["reasons"] = json!(["orders/0 could not be read"]);
    assert_eq!(row(&score(&[run])), "UNKNOWN|2.00 s|0|0|0|0|0|0|0");
}

#[test]
fn the_first_error_of_a_series_is_not_called_the_last() {
    let run = with_app(
        run(),
        "exits",
        json!([{"at_ms": 1_000, "code": 1, "is_crash": true, "logged_error": "ERROR fenced"}]),
    );
    let text = serde_json::to_string(&score(&[run])).unwrap();
    assert!(
        text.contains("the first of its last errors: ERROR fenced"),
        "{text}"
    );
}

#[test]
fn a_crashed_application_has_no_outage_in_later_faults() {
    let mut run = with_app(
        with_outage(2, 60_000),
        "exits",
        json!([{"at_ms": 1_000, "code": 1, "is_crash": true}]),
    );
    for fault in 1..8_usize {
        run["apps"][0]["incidents"][fault]["is_active"] = json!(false);
    }
    assert_eq!(row(&score(&[run])), "FAIL|crash|-|-|-|-|-|-|-");
}

#[test]
fn faults_that_did_not_run_are_named_together() {
    let mut run = run();
    run["steps"].as_array_mut().unwrap().truncate(8);
    assert_eq!(
        score(&[run]).apps[0].unknown,
        ["the faults `error`, `addresses` could not be injected"]
    );
}

#[test]
fn an_application_that_is_always_idle_is_unknown() {
    let mut run = run();
    for fault in 0..8_usize {
        run["apps"][0]["incidents"][fault]["is_active"] = json!(false);
    }
    assert_eq!(row(&score(&[run])), "UNKNOWN|-|-|-|-|-|-|-|-");
}

#[test]
fn an_outage_that_spans_faults_is_whole_under_the_one_that_began_it() {
    for (is_open, expected) in [
        (false, "PASS|0|55.0 s|-|0|0|0|0|0"),
        (true, "FAIL|0|hang|-|0|0|0|0|0"),
    ] {
        let mut run = with_outage(1, 40_000);
        let impacts = &mut run["apps"][0]["incidents"];
        impacts[1]["whole_outages"] =
            json!({"longest_ms": 55_000, "is_open": is_open, "continues_earlier": false});
        impacts[2]["longest_outage_ms"] = json!(15_000);
        impacts[2]["never_recovered"] = json!(u64::from(is_open));
        impacts[2]["whole_outages"] =
            json!({"longest_ms": 0, "is_open": false, "continues_earlier": true});
        assert_eq!(row(&score(&[run])), expected);
    }
}

#[test]
fn a_stepless_outage_belongs_to_its_time_slot() {
    let mut run = run();
    run["incidents"]
        .as_array_mut()
        .unwrap()
        .push(json!({"incident": 9, "steps": [], "start_ms": 119_000}));
    let impact =
        json!({"incident": 9, "longest_outage_ms": 2_000, "never_recovered": 0, "is_active": true});
    run["apps"][0]["incidents"]
        .as_array_mut()
        .unwrap()
        .push(impact);
    assert_eq!(row(&score(&[run])), "PASS|0|0|2.00 s|0|0|0|0|0");
}

#[test]
fn reasons_void_only_what_they_concern() {
    for (code, reason, expected) in [
        (
            "events_lost",
            "5 events were lost",
            [Verdict::Unknown, Verdict::Unknown],
        ),
        (
            "app_unknown_topic",
            "it shares a topic with `app`",
            [Verdict::Pass, Verdict::Unknown],
        ),
        (
            "generator_stalled",
            "the load generator was late",
            [Verdict::Pass, Verdict::Pass],
        ),
    ] {
        let mut run = with_reason(code, reason);
        let case = if code == "app_unknown_topic" {
            "`other` used the cluster"
        } else {
            "the figures can be trusted"
        };
        run["checks"] =
            json!([{"check": "trust", "name": case, "verdict": "UNKNOWN", "reasons": [reason]}]);
        let mut other = run["apps"][0].clone();
        other["name"] = json!("other");
        run["apps"].as_array_mut().unwrap().push(other);
        let scorecard = score(&[run]);
        assert_eq!(
            [scorecard.apps[0].verdict, scorecard.apps[1].verdict],
            expected,
            "{code}"
        );
        assert!(
            scorecard.document(None).text(false).contains(reason),
            "{code}"
        );
    }
}

#[test]
fn no_connection_or_an_unfinished_run_is_unknown() {
    let silent = with_app(run(), "connections", json!(0));
    let mut interrupted = run();
    interrupted["verdict"] = json!("INTERRUPTED");
    for (runs, counts) in [
        (vec![silent], [11, 0, 11, 0]),
        (vec![run(), interrupted], [12, 0, 1, 0]),
        (vec![], [1, 0, 1, 0]),
    ] {
        let scorecard = score(&runs);
        assert_eq!(
            (scorecard.verdict(), junit_counts(&scorecard)),
            (Verdict::Unknown, counts)
        );
    }
}

#[test]
fn hostile_text_stays_text_in_every_format() {
    let hostile = format!(
        "<img src=x>|\u{1b}[2J\n# /home/someone/app.py {}",
        "w".repeat(300)
    );
    let mut run = with_reason("generator_late", &hostile);
    run["apps"][0]["name"] = json!(hostile);
    run["apps"][0]["clients"][0]["software"] = json!(hostile);
    run["apps"][0]["bugs"] = json!([{"bug": hostile, "at_ms": 0, "evidence": hostile}]);
    run["apps"][0]["exits"] =
        json!([{"at_ms": 0, "code": 1, "is_crash": true, "last_output": [hostile]}]);
    let scorecard = score(&[run]);
    for text in [
        scorecard.document(None).text(false),
        scorecard.document(None).markdown(),
        scorecard.document(None).html(),
        scorecard.junit(),
        scorecard.json().unwrap(),
    ] {
        assert!(
            !text.contains('\u{1b}') && !text.contains("someone"),
            "{text}"
        );
    }
    assert!(
        !scorecard.document(None).html().contains("<img src=x")
            && !scorecard.document(None).markdown().contains("<img src=x>")
    );
    assert!(
        scorecard
            .document(None)
            .text(false)
            .lines()
            .all(|line| line.chars().count() <= 120)
    );
    assert_eq!(junit_counts(&scorecard)[1], 2);
}

#[test]
fn absolute_paths_lose_their_directories() {
    for (text, expected) in [
        ("File \"/home/a/b.py\", line 3", "File \".../b.py\", line 3"),
        ("at f (file:///srv/a/b.js:1:2)", "at f (file:.../b.js:1:2)"),
        (
            "orders/0 at 60/s, see https://example.org/a/b",
            "orders/0 at 60/s, see https://example.org/a/b",
        ),
    ] {
        assert_eq!(sanitize(text), expected);
    }
}

#[test]
fn the_acks_of_all_runs_are_shown() {
    let runs = [1, -1].map(|acks| with_app(run(), "acks", json!([acks])));
    assert!(
        score(&runs)
            .document(None)
            .markdown()
            .contains("| sarama 1.0 | all, 1 |")
    );
    assert!(
        !score(&[run()])
            .document(None)
            .markdown()
            .contains("| acks |")
    );
}

#[test]
fn the_published_page_matches_its_data() {
    let path = |name| super::generated::published("clients").join(name);
    let stored: Value =
        serde_json::from_str(&std::fs::read_to_string(path("scorecard.json")).unwrap()).unwrap();
    let is_included = |name: &str| {
        stored["faults"]
            .as_array()
            .unwrap()
            .iter()
            .any(|fault| fault["name"] == name)
    };
    let mut scorecard: Scorecard = serde_json::from_value(stored.clone()).unwrap();
    scorecard.faults = super::FAULTS
        .iter()
        .filter(|fault| is_included(fault.name))
        .collect();
    for app in &mut scorecard.apps {
        app.runs = scorecard.runs.len();
        // The introduction says so.
        let (acks, lost) = match app.name.as_str() {
            "sarama" => (1, 200..1_000),
            "kafkajs" => (-1, 1..200),
            _ => (-1, 0..1),
        };
        assert!(
            app.acks == [acks].into() && lost.contains(&app.lost.unwrap()),
            "update the introduction for {}",
            app.name
        );
    }
    let introduction =
        std::fs::read_to_string(path("../../examples/scorecard-introduction.md")).unwrap();
    super::generated::assert_current(
        &path("README.md"),
        &format!("{introduction}\n{}", scorecard.document(None).markdown()),
    );
}

#[test]
fn the_loss_of_a_flow_leads_and_has_one_count_under_its_faults() {
    let finding = |incident: u32, count: u64| {
        json!(
            {"kind": "missing", "count": count, "examples": [], "incident": incident}
        )
    };
    let mut stored = run();
    stored["flows"] = json!(
        [
            {
                "summary": "orders",
                "apps": ["app"],
                "missing": 118,
                "findings": [finding(2, 59), finding(7, 59)]
            }
        ]
    );
    let mut current = stored.clone();
    current["problems"] = json!([{
        "kind": "lost", "clients": ["app"], "records": {
            "at_least": 118, "is_exact": true
        }, "effect": "`app` lost 118 records",
        "incidents": [
            {"incident": 2, "records": 59}, {"incident": 7, "records": 59}
        ], "observations": [], "fixes": [], "reasons": []
    }]);
    for lossy in [stored, current] {
        let scorecard = score(std::slice::from_ref(&lossy));
        assert_eq!(row(&scorecard), "FAIL|0|lost 59|0|0|0|0|lost 59|0");
        assert_eq!(scorecard.apps[0].lost, Some(118));
        let text = scorecard.document(None).text(false);
        assert!(
            text.starts_with(
                "FAIL: `app` lost 118 records\n          59 during `kill`, 59 during `error`\n"
            ),
            "{text}"
        );
        assert!(
            scorecard
                .document(None)
                .markdown()
                .lines()
                .next()
                .unwrap()
                .ends_with("lost 118 records")
                && scorecard.document(None).html().contains("lost 118 records")
        );
        // The two faults, and the case of lost records.
        assert_eq!(junit_counts(&scorecard), [11, 3, 0, 0]);
        let gated = super::gate::subjects(&[Run::parse(1, &lossy.to_string()).unwrap()]);
        assert_eq!(gated[0].values[&("records.lost", String::new())], [118.0]);
    }
    assert!(
        score(&[run()])
            .document(None)
            .text(false)
            .starts_with("PASS\n")
    );
}
