//! The rule by which live tests repeat a run.

#[path = "../support/lateness.rs"]
mod rule;

use serde_json::{Value, json};

use self::rule::{Lateness, judge};

const LATE: &str = "generator_late";
const STALLED: &str = "generator_stalled";
const UNMET: &str = "expectation_not_met";

/// An undamaged run with these reason codes and unmet expectations.
fn run(codes: &[&str], unmet: &[&str]) -> Value {
    let zeros = |fields: &str| fields.split(' ').map(|field| (field, 0)).collect::<Value>();
    let group = zeros(
        "skipped reprocessed out_of_order truncated two_owners aborted_seen output_duplicated \
         output_lost",
    );
    let mut expectations = vec![json!({ "text": "outage.hang == 0", "met": true })];
    expectations.extend(
        unmet
            .iter()
            .map(|text| json!({ "text": text, "met": false })),
    );
    let lateness = if codes.contains(&STALLED) {
        json!({ "stall_us": 2_000_000 })
    } else if codes.contains(&LATE) {
        json!({ "delay_us": 21_000 })
    } else {
        Value::Null
    };
    json!({
        "reason_codes": codes,
        "lateness": lateness,
        "expectations": expectations,
        "totals": zeros("failed indeterminate"),
        "audit": {
            "totals": zeros("lost duplicated out_of_order failed_found untold_found"),
            "corrupt": 0, "foreign": 0, "refused": 0, "unread": [],
        },
        "consumer_groups": [group, group],
        "transactions": { "writer": { "not_atomic": null } },
        "apps": [zeros("lost duplicated out_of_order failed_found skipped reprocessed")],
    })
}

fn along_with(problem: &str) -> Lateness {
    Lateness::AlongWith([problem.to_owned()].into())
}

#[test]
fn a_run_is_repeated_only_if_lateness_explains_every_reason() {
    let rows: [(&[&str], &[&str], Lateness); 16] = [
        (&[], &[], Lateness::OnTime),
        (&[UNMET], &["latency.p99 < 50 ms"], Lateness::OnTime),
        (&["worker_clock"], &[], Lateness::OnTime),
        (&[LATE], &[], Lateness::OnlyProblem),
        (&[STALLED], &[], Lateness::OnlyProblem),
        (
            &[LATE, STALLED, UNMET],
            &["latency.p99 < 50 ms"],
            Lateness::OnlyProblem,
        ),
        (
            &[STALLED, UNMET],
            &["outage.max == 0 ms"],
            Lateness::OnlyProblem,
        ),
        (
            &[LATE, UNMET],
            &["outage.max <= 2000 ms"],
            along_with(UNMET),
        ),
        (
            &[STALLED, UNMET],
            &["outage.max >= 2000 ms"],
            along_with(UNMET),
        ),
        (&[STALLED, UNMET], &["outage.hang == 0"], along_with(UNMET)),
        (
            &[LATE, UNMET, UNMET],
            &["latency.p99 < 50 ms", "records.ok >= 100"],
            along_with(UNMET),
        ),
        (&[LATE, "not_recovered"], &[], along_with("not_recovered")),
        (&[LATE, "step_failed"], &[], along_with("step_failed")),
        (
            &[LATE, "outcomes_missing"],
            &[],
            along_with("outcomes_missing"),
        ),
        (&[LATE, "not_audited"], &[], along_with("not_audited")),
        (
            &[LATE, "a_code_of_the_future"],
            &[],
            along_with("a_code_of_the_future"),
        ),
    ];
    for (codes, unmet, expected) in rows {
        assert_eq!(
            judge(&run(codes, unmet), &[]),
            expected,
            "{codes:?} {unmet:?}"
        );
    }
}

#[test]
fn lateness_explains_an_unknown_time_and_no_unknown_count() {
    let with_unknown = |text: &str| {
        let mut late = run(&[LATE], &[]);
        late["reason_codes"] = json!(["expectation_not_measured"]);
        late["expectations"] = json!([{ "text": text, "met": null }]);
        judge(&late, &[])
    };
    assert_eq!(with_unknown("latency.p99 < 50 ms"), Lateness::OnlyProblem);
    assert_eq!(
        with_unknown("records.lost == 0"),
        along_with("expectation_not_measured")
    );
}

#[test]
fn damage_without_a_reason_code_prevents_a_repeat_unless_the_test_provokes_it() {
    for (path, value, name) in [
        ("/totals/failed", json!(1), "records.failed"),
        ("/totals/indeterminate", json!(1), "records.indeterminate"),
        ("/audit/totals/lost", json!(1), "records.lost"),
        ("/audit/totals/duplicated", json!(1), "records.duplicated"),
        (
            "/audit/totals/out_of_order",
            json!(1),
            "records.out-of-order",
        ),
        (
            "/audit/totals/failed_found",
            json!(1),
            "records.failed-found",
        ),
        ("/audit/corrupt", json!(1), "records.corrupt"),
        (
            "/audit/unread",
            json!([{ "topic": "orders" }]),
            "audit.unread",
        ),
        ("/consumer_groups/1/skipped", json!(1), "group.skipped"),
        (
            "/transactions/writer/not_atomic",
            json!(1),
            "transactions.not-atomic",
        ),
        ("/apps/0/lost", json!(1), "app.lost"),
    ] {
        let mut damaged = run(&[LATE], &[]);
        *damaged.pointer_mut(path).unwrap() = value;
        assert_eq!(judge(&damaged, &[]), along_with(name));
        assert_eq!(judge(&damaged, &["step_failed"]), along_with(name));
        assert_eq!(judge(&damaged, &[name]), Lateness::OnlyProblem, "{name}");
    }
}
