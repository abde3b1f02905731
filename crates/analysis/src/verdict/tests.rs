//! Each rule on a harmed run, and on its healthy twin.

use super::{Class, Judgement, Reason, ReasonCode};
use crate::Analysis;
use crate::count::Count;
use crate::expect::expected;
use crate::findings::Verdict;
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicPartition};
use chaos_model::problem::Kind;
use chaos_recording::audit::{AuditCounts, AuditPartition, LostPlace};
use chaos_recording::event::Event;
use chaos_recording::groups::{GroupAudit, GroupEvent, TransactionCounts};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::sample::Sample;
use chaos_recording::steps::RunEvent;

const PLAN: &str = "name = 'p'\ntopic = [{ name = 'orders', partitions = 1, replication = 1 }]\n";
const IDEMPOTENT: &str = "producers = [{ name = 'g', topics = ['orders'], rate = '100/s' }]\n";
const PLAIN: &str =
    "producers = [{ name = 'g', topics = ['orders'], rate = '100/s', config = { acks = 1 } }]\n";

const WITHIN_EPOCH: LostPlace = LostPlace::WithinEpoch {
    epoch: LeaderEpoch(0),
};

/// A load of 100 records/s until that second, with the plan's expectations.
fn run(plan: &str, until_second: i64) -> Sample {
    let text = format!("{PLAN}{plan}");
    let expectations = chaos_plan::read("p.toml", &text).unwrap().plan.expectations;
    let mut sample = Sample::new(&[("g", 1)]).started(|run| run.plan_text = text);
    for expectation in &expectations {
        sample = sample.at(-2_000, expected(expectation));
    }
    sample.pairs("g", 1, 1).load("g", -2, until_second)
}

fn audited(sample: Sample, counts: AuditCounts) -> Sample {
    sample
        .audited(21_000, 0, "g", counts)
        .audit_ended(21_000, |_| {})
}

fn result(sample: Sample) -> (Verdict, Vec<&'static str>) {
    let analysis = Analysis::of_sample(&sample.end(22_000));
    (
        analysis.finish().verdict,
        analysis
            .findings()
            .reason_codes
            .iter()
            .map(|code| code.name)
            .collect(),
    )
}

fn expecting(metric: &str, is: &str) -> String {
    format!("{IDEMPOTENT}expect = [{{ metric = '{metric}', is = '{is}' }}]\n")
}

const PASS: (Verdict, Vec<&str>) = (Verdict::Pass, Vec::new());

#[test]
fn each_harm_fails_unless_an_expectation_on_its_metric_allows_it() {
    let healthy = AuditCounts {
        acknowledged: 2_200,
        found: 2_200,
        ..AuditCounts::default()
    };
    assert_eq!(result(audited(run(IDEMPOTENT, 20), healthy)), PASS);
    for (counts, metric, code) in [
        (
            AuditCounts {
                found: 2_195,
                lost: 5,
                ..healthy
            },
            "records.lost",
            "records_lost",
        ),
        (
            AuditCounts {
                duplicated: 5,
                ..healthy
            },
            "records.duplicated",
            "records_duplicated",
        ),
        (
            AuditCounts {
                out_of_order: 5,
                ..healthy
            },
            "records.out-of-order",
            "records_reordered",
        ),
        (
            AuditCounts {
                indeterminate: 7,
                indeterminate_found: 2,
                ..healthy
            },
            "records.failed",
            "records_failed",
        ),
    ] {
        let with = |plan: &str| result(audited(run(plan, 20), counts));
        assert_eq!(with(IDEMPOTENT), (Verdict::Fail, vec![code]));
        assert_eq!(
            with(&expecting("records.foreign", "== 0")),
            (Verdict::Fail, vec![code])
        );
        assert_eq!(with(&expecting(metric, "<= 5")), PASS, "{metric}");
        assert_eq!(
            with(&expecting(metric, "<= 4")),
            (Verdict::Fail, vec!["expectation_not_met"]),
            "{metric}"
        );
    }
}

#[test]
fn only_an_expectation_that_limits_the_acknowledged_records_allows_failed_ones() {
    let with = |is: &str| {
        let plan = format!(
            "{IDEMPOTENT}expect = [{{ metric = 'records.ok', group = 'g', is = '{is}' }}]\n"
        );
        result(audited(
            run(&plan, 20),
            AuditCounts {
                indeterminate: 5,
                ..AuditCounts::default()
            },
        ))
    };
    assert_eq!(with("> 100"), (Verdict::Fail, vec!["records_failed"]));
    assert_eq!(with("<= 2200"), PASS);
}

#[test]
fn a_corrupt_record_fails() {
    let with = |plan: &str| {
        let log = AuditPartition {
            corrupt: 1,
            ..AuditPartition::empty(
                TopicPartition {
                    topic: "orders".into(),
                    partition: PartitionIndex(0),
                },
                0,
            )
        };
        result(
            run(plan, 20)
                .at(21_000, Event::AuditPartition(Box::new(log)))
                .audit_ended(21_000, |_| {}),
        )
    };
    assert_eq!(with(IDEMPOTENT), (Verdict::Fail, vec!["records_corrupt"]));
    assert_eq!(with(&expecting("records.corrupt", "<= 1")), PASS);
}

#[test]
fn a_loss_is_one_problem_with_its_unmet_expectation_and_fails_both_cases() {
    let sample = run(&expecting("records.lost", "== 0"), 20).lost(
        21_000,
        0,
        "g",
        5,
        (0, 1_000),
        WITHIN_EPOCH,
    );
    let analysis = Analysis::of_sample(
        &audited(
            sample,
            AuditCounts {
                lost: 5,
                ..AuditCounts::default()
            },
        )
        .end(22_000),
    );
    let findings = analysis.findings();
    let [problem] = &findings.problems[..] else {
        panic!("{:#?}", findings.problems)
    };
    assert_eq!(
        (problem.kind, problem.records, &problem.reasons[..]),
        (Kind::Lost, Some(Count::exactly(5)), &[0][..])
    );
    let failed = findings
        .checks
        .iter()
        .filter(|check| check.verdict == Verdict::Fail)
        .map(|check| check.name.as_str());
    assert_eq!(
        Vec::from_iter(failed),
        [
            "no harm to the records of `g` but what the plan allows",
            "records.lost == 0"
        ]
    );
}

#[test]
fn what_the_settings_allow_and_what_arrived_after_a_timeout_pass() {
    let counts = AuditCounts {
        duplicated: 5,
        out_of_order: 5,
        indeterminate: 7,
        indeterminate_found: 7,
        ..AuditCounts::default()
    };
    assert_eq!(result(audited(run(PLAIN, 20), counts)), PASS);
}

#[test]
fn a_strict_run_accepts_no_loss_but_what_its_own_retention_has_deleted() {
    let with = |plan: &str, place| {
        let sample = run(plan, 20).lost(21_000, 0, "g", 5, (0, 1_000), place);
        result(audited(
            sample,
            AuditCounts {
                lost: 5,
                ..AuditCounts::default()
            },
        ))
    };
    let strict = format!("checks = 'strict'\n{}", expecting("records.lost", ">= 0"));
    assert_eq!(
        with(&strict, WITHIN_EPOCH),
        (Verdict::Fail, vec!["records_lost"])
    );
    let before_start = LostPlace::BeforeStart {
        log_start_offset: 5,
    };
    for plan in [&strict, IDEMPOTENT, &expecting("records.lost", "== 0")] {
        let with_retention =
            format!("{plan}cluster = {{ config = {{ 'log.retention.ms' = 2000 }} }}\n");
        assert_eq!(with(&with_retention, before_start), PASS);
        // The plan did not remove them.
        assert_eq!(with(plan, before_start).0, Verdict::Fail);
    }
}

#[test]
fn a_transaction_that_is_not_atomic_fails_the_run() {
    for (not_atomic, expected) in [
        (0, PASS),
        (1, (Verdict::Fail, vec!["transactions_not_atomic"])),
    ] {
        let counts = TransactionCounts {
            committed: 20,
            not_atomic: Some(not_atomic),
            ..TransactionCounts::default()
        };
        let sample = run(IDEMPOTENT, 20).at(21_000, GroupEvent::Transactions(counts).of("g"));
        assert_eq!(result(audited(sample, AuditCounts::default())), expected);
    }
}

#[test]
fn duplicated_output_fails_only_a_group_with_transactions() {
    let has_reason = |keys: &str, duplicated| {
        let plan = format!(
            "{IDEMPOTENT}consumer-groups = [{{ name = 'copy', engine = 'java', topics = \
             ['orders'], output = 'copies'{keys} }}]\n"
        );
        let topics = PLAN.replace(
            "}]",
            "}, { name = 'copies', partitions = 1, replication = 1 }]",
        );
        let mut sample =
            run(IDEMPOTENT, 20).started(|run| run.plan_text = format!("{topics}{plan}"));
        let audit = GroupAudit {
            output_duplicated: Some(duplicated),
            output_lost: Some(0),
            ..GroupAudit::default()
        };
        sample = sample.at(
            -2_000,
            GroupEvent::Formed {
                group_id: "copy".to_owned(),
            }
            .of("copy"),
        );
        sample = sample.at(21_000, GroupEvent::Audited(audit).of("copy"));
        if !keys.is_empty() {
            sample = sample.at(
                21_000,
                GroupEvent::Transactions(TransactionCounts::default()).of("copy"),
            );
        }
        result(audited(sample, AuditCounts::default()))
            .1
            .contains(&"records_duplicated")
    };
    let transactions = ", transaction = { duration = '1s' }";
    assert!(has_reason(transactions, 3));
    assert!(!has_reason(transactions, 0));
    assert!(!has_reason("", 3));
}

#[test]
fn a_record_that_timed_out_may_have_been_deleted_since() {
    let log = AuditPartition::empty(
        TopicPartition {
            topic: "orders".into(),
            partition: PartitionIndex(0),
        },
        5,
    );
    let sample = run(IDEMPOTENT, 20).audited(
        21_000,
        0,
        "g",
        AuditCounts {
            indeterminate: 1,
            ..AuditCounts::default()
        },
    );
    assert_eq!(
        result(
            sample
                .at(21_000, Event::AuditPartition(Box::new(log)))
                .audit_ended(21_000, |_| {})
        ),
        PASS
    );
}

#[test]
fn an_audit_that_was_planned_must_finish() {
    let unread = run(IDEMPOTENT, 20)
        .unread(21_000, 0, "no leader")
        .audit_ended(21_000, |_| {});
    assert_eq!(result(unread), (Verdict::Unknown, vec!["not_audited"]));
    let without = format!("{IDEMPOTENT}audit = {{ read = 'none' }}\n");
    assert_eq!(result(run(&without, 20)), PASS);
    assert_eq!(
        result(run(&format!("checks = 'strict'\n{without}"), 20)),
        (Verdict::Unknown, vec!["not_audited"])
    );
}

#[test]
fn a_fault_after_the_last_record_is_not_tested() {
    let with_load_until = |second| {
        let sample = run(IDEMPOTENT, second).step(1, "pause", "1", 12_000);
        result(audited(sample, AuditCounts::default()))
    };
    assert_eq!(
        with_load_until(10),
        (Verdict::Unknown, vec!["step_without_work"])
    );
    assert_eq!(with_load_until(20), PASS);
}

#[test]
fn a_kill_that_began_with_sigterm_did_not_test_a_crash() {
    let with = |action: &str, node: &str| {
        let sample = run(IDEMPOTENT, 20).at(
            -2_000,
            RunEvent::Unkillable {
                nodes: vec![BrokerId(1)],
            }
            .into_event(),
        );
        result(audited(
            sample.step(1, action, node, 12_000),
            AuditCounts::default(),
        ))
    };
    assert_eq!(
        with("kill", "1"),
        (Verdict::Unknown, vec!["kill_not_a_crash"])
    );
    assert_eq!(with("kill", "2"), PASS);
    assert_eq!(with("stop", "1"), PASS);
}

#[test]
fn a_latency_without_a_window_must_also_hold_after_the_baseline() {
    let with = |keys: &str, slowest_us| {
        let plan =
            format!("{IDEMPOTENT}expect = [{{ metric = 'latency.max', is = '< 100ms'{keys} }}]\n");
        let mut latency = LatencyHistogram::new();
        latency.record_n(slowest_us, 100);
        let sample = run(&plan, 19)
            .step(1, "pause", "1", 12_000)
            .second("g", 19, |second| {
                second
                    .histograms
                    .insert("response_ok".to_owned(), latency.encode().unwrap());
                second
                    .histogram_max_us
                    .insert("response_ok".to_owned(), slowest_us);
            });
        result(audited(sample, AuditCounts::default()))
    };
    assert_eq!(
        with("", 243_000),
        (Verdict::Fail, vec!["expectation_not_met"])
    );
    assert_eq!(with("", 90_000), PASS);
    assert_eq!(with(", window = 'baseline'", 243_000), PASS);
}

#[test]
fn the_missing_measurements_of_one_application_cast_doubt_only_on_its_own_hang() {
    let reason = |name, client: &str| Reason {
        code: ReasonCode {
            name,
            class: Class::of(name),
        },
        text: String::new(),
        clients: vec![client.to_owned()],
        problem: None,
        check: String::new(),
        cases: Vec::new(),
    };
    for (doubt, hanging, expected) in [
        ("app_not_decoded", "legacy", Verdict::Unknown),
        ("app_not_decoded", "billing", Verdict::Hang),
        ("app_tls_failed", "legacy", Verdict::Unknown),
        ("app_tls_failed", "billing", Verdict::Hang),
        ("events_lost", "billing", Verdict::Unknown),
    ] {
        let doubt = reason(doubt, "legacy");
        assert_eq!(doubt.concerns(hanging), expected == Verdict::Unknown);
        assert_eq!(
            Judgement::of(vec![doubt, reason("not_recovered", hanging)]).verdict,
            expected,
            "{hanging}"
        );
    }
}

#[test]
fn a_run_that_ends_before_its_records_are_sent_is_unknown() {
    // 22 s at 100 records/s.
    let with_records = |records: u64| {
        let plan = IDEMPOTENT.replace(" }]", &format!(", records = {records} }}]"));
        result(audited(run(&plan, 20), AuditCounts::default()))
    };
    assert_eq!(with_records(2_200), (Verdict::Pass, vec![]));
    assert_eq!(
        with_records(2_201),
        (Verdict::Unknown, vec!["records_not_sent"])
    );
}
