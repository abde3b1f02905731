//! An application's totals agree with the incidents and flows of the same run.

use super::model::App;
use crate::Analysis;
use chaos_recording::apps::{APP_ENGINE, AppAudit, AppEvent, AppKind, AppSecond, WireCounts};
use chaos_recording::effects::{FlowCounts, FlowOutcome, FlowResult};
use chaos_recording::run::GroupInfo;
use chaos_recording::sample::{Pair, Sample};
use chaos_recording::steps::RunEvent;

/// An application that has written during the warm-up.
fn started() -> Sample {
    let counts = WireCounts {
        requests: [("Produce".to_owned(), 1)].into(),
        ..WireCounts::default()
    };
    Sample::new(&[("app", 1)])
        .started(|run| APP_ENGINE.clone_into(&mut run.groups[0].engine))
        .at(
            -10_000,
            AppEvent::Started {
                kind: AppKind::Process,
                tracks_progress: true,
                has_history: true,
            }
            .of("app"),
        )
        .at(
            -9_000,
            AppEvent::Second(Box::new(AppSecond {
                second: -10,
                counts,
                ..AppSecond::default()
            }))
            .of("app"),
        )
}

fn flow(duplicated: u64) -> FlowResult {
    FlowResult {
        is_inferred: false,
        name: "copy".to_owned(),
        from: Some("in".into()),
        to: Some("out".into()),
        dead_letter: None,
        is_exactly_once: false,
        keeps_order: false,
        apps: vec!["app".to_owned()],
        may_be_filter: false,
        outcome: FlowOutcome {
            counts: FlowCounts {
                duplicated: Some(duplicated),
                ..FlowCounts::default()
            },
            ..FlowOutcome::default()
        },
        took_ms: 0,
    }
}

/// The application, and the number of incidents.
fn analyse(events: impl FnOnce(Sample) -> Sample) -> (App, usize) {
    let analysis = Analysis::of_sample(&events(started()).end(30_000));
    (
        analysis.findings().apps[0].clone(),
        analysis.findings().incidents.len(),
    )
}

#[test]
fn a_wait_from_the_warm_up_is_an_outage_only_if_it_is_an_incident() {
    for (until_ms, expected) in [(2_000, (0, 0)), (12_000, (20_000, 1))] {
        let (app, incidents) = analyse(|run| run.gap(Pair("app", 0, 0), -8_000, Some(until_ms)));
        assert_eq!((app.longest_outage_ms, incidents), expected);
    }
}

#[test]
fn records_that_all_differ_are_not_called_free_of_duplicates_if_a_flow_finds_some() {
    for (duplicated, expected) in [(0, Some(0)), (9, None)] {
        let audit = AppEvent::Audit(AppAudit {
            duplicated: Some(0),
            identical: Some(0),
            ..AppAudit::default()
        })
        .of("app");
        let flow = RunEvent::Flow(Box::new(flow(duplicated))).into_event();
        for [first, second] in [[audit.clone(), flow.clone()], [flow, audit]] {
            assert_eq!(
                analyse(|run| run.at(20_000, first).at(20_000, second))
                    .0
                    .audit
                    .duplicated,
                expected
            );
        }
    }
}

#[test]
fn an_application_that_was_idle_from_the_first_step_on_was_not_tested() {
    let reasons = |last_second: i64| {
        let counts = WireCounts {
            connections: 1,
            requests: [("Produce".to_owned(), 1)].into(),
            ..WireCounts::default()
        };
        let second = AppSecond {
            second: last_second,
            counts,
            ..AppSecond::default()
        };
        let run = started()
            .at(
                (last_second + 1) * 1_000,
                AppEvent::Second(Box::new(second)).of("app"),
            )
            .step(1, "pause", "1", 12_000);
        Vec::from_iter(
            Analysis::of_sample(&run.end(30_000))
                .findings()
                .reason_codes
                .iter()
                .map(|code| code.name),
        )
    };
    assert!(reasons(5).contains(&"app_without_work"));
    assert!(!reasons(15).contains(&"app_without_work"));
}

#[test]
fn only_a_flow_with_an_order_shows_that_no_records_were_reordered() {
    let verdict = |keeps_order| {
        let flow = FlowResult {
            keeps_order,
            ..flow(0)
        };
        let run = started()
            .started(|run| {
                let built_in = GroupInfo {
                    name: "g".to_owned(),
                    engine: "native".to_owned(),
                    ..run.groups[0].clone()
                };
                run.groups.push(built_in);
            })
            .expect("records.out-of-order", "==", 0.0)
            .at(29_000, RunEvent::Flow(Box::new(flow)).into_event());
        let analysis = Analysis::of_sample(&run.audit_ended(29_000, |_| {}).end(30_000));
        analysis.findings().expectations[0].met
    };
    assert_eq!([true, false].map(verdict), [Some(true), None]);
}
