//! Attribution and causes on constructed runs. Recorded runs are in `tests/it`.

use super::model::Incident;
use crate::Analysis;
use chaos_causes::Cause;
use chaos_recording::event::AuditCounts;
use chaos_recording::sample::layers::{PartitionSpec, fenced, stopping};
use chaos_recording::sample::scenarios::{STEADY, cluster, killed};
use chaos_recording::sample::{Pair, Sample};

const PLAN: &str = r#"
name = "sample"
cluster = { nodes = 3, config = { "broker.session.timeout.ms" = 7000 } }
topic = [{ name = "orders", partitions = 3, replication = 3, config = { "min.insync.replicas" = 3 } }]
producers = [{ name = "steady", topics = ["orders"], rate = "1/s", config = { acks = "all" } }]
"#;

fn analysis(stream: Sample) -> Analysis {
    Analysis::of_sample(&stream.end(90_000))
}

fn incidents(stream: Sample) -> Vec<Incident> {
    analysis(stream).findings().incidents.clone()
}

fn outline(stream: Sample) -> Vec<(Vec<u32>, Cause, i64)> {
    incidents(stream)
        .into_iter()
        .map(|incident| {
            (
                incident.steps,
                incident.overall.cause,
                incident.overall.longest_outage_ms,
            )
        })
        .collect()
}

fn planned(stream: Sample, plan: &str) -> Sample {
    stream.started(|run| plan.clone_into(&mut run.plan_text))
}

#[test]
fn a_stall_that_begins_after_later_steps_belongs_to_the_fault_that_caused_it() {
    let stream = killed()
        .step(2, "start", "2", 14_000)
        .step(3, "config", "orders", 15_000)
        .gap(Pair("steady", 1, 0), 16_000, Some(19_300));
    let analysis = analysis(stream);
    let stalled: Vec<_> = analysis
        .findings()
        .incidents
        .iter()
        .map(|incident| (&incident.steps[..], incident.overall.stalled_pairs))
        .collect();
    assert_eq!(stalled, [(&[1, 2][..], 3), (&[3][..], 0)]);
    let counts: Vec<_> = analysis
        .finish()
        .steps
        .iter()
        .map(|step| step.outages[0].own_ms.map(|spread| spread.count))
        .collect();
    assert_eq!(counts, [Some(3), None, None]);
}

#[test]
fn a_stall_long_after_the_last_step_is_unexplained_and_still_fails_an_expectation() {
    let stream = || {
        killed()
            .expect("outage.max", "<", 10_000.0)
            .gap(STEADY, 60_000, Some(72_000))
    };
    assert_eq!(
        outline(stream()),
        [
            (vec![1], Cause::SessionTimeout, 9_280),
            (vec![], Cause::Unknown, 12_000)
        ]
    );
    assert_eq!(
        Vec::from_iter(
            analysis(stream())
                .findings()
                .reason_codes
                .iter()
                .map(|code| code.name)
        ),
        ["expectation_not_met"]
    );
}

#[test]
fn a_crash_is_not_blamed_on_a_step_on_another_node() {
    let stream = cluster()
        .step(1, "config", "orders", 10_000)
        .silent(2, 11_000)
        .gap(STEADY, 11_000, Some(15_000));
    assert_eq!(
        outline(stream),
        [
            (vec![1], Cause::None, 0),
            (vec![], Cause::SessionTimeout, 4_000)
        ]
    );
}

#[test]
fn a_kill_without_evidence_has_an_unknown_cause_and_no_advice() {
    let [incident] = &incidents(cluster().step(1, "kill", "2", 10_000).gap(
        STEADY,
        10_000,
        Some(19_000),
    ))[..] else {
        panic!()
    };
    assert_eq!(
        (
            incident.overall.cause,
            &incident.overall.layer,
            incident.overall.advice.len()
        ),
        (Cause::Unknown, &None, 0)
    );
}

#[test]
fn a_repair_without_a_fault_is_an_incident_only_if_writes_stall() {
    let started = || cluster().step(1, "start", "2", 10_000);
    assert_eq!(outline(started()), []);
    assert_eq!(
        outline(started().gap(STEADY, 12_000, Some(13_000))),
        [(vec![1], Cause::Unknown, 1_000)]
    );
}

#[test]
fn simultaneous_faults_are_one_incident_that_lasts_until_the_last_repair() {
    let down = || {
        cluster()
            .step(1, "pause", "2", 10_000)
            .step(2, "pause", "3", 10_300)
            .step(3, "unpause", "2", 20_000)
    };
    let spans = |stream| {
        incidents(stream)
            .into_iter()
            .map(|incident| (incident.name, incident.end_ms))
            .collect::<Vec<_>>()
    };
    assert_eq!(spans(down()), [("pause brokers 2, 3".to_owned(), None)]);
    assert_eq!(
        spans(down().step(4, "unpause", "3", 30_000)),
        [("pause brokers 2, 3".to_owned(), Some(30_200))]
    );
}

#[test]
fn a_link_is_repaired_only_for_the_clients_that_the_repair_names() {
    let links = [
        "clients of a -> 1 reset",
        "clients of b -> 1 reset",
        "2 -> 1 black-hole",
        "clients of a -> 1 none",
        "clients -> 1 none",
    ];
    let stream = (1..).zip(links).fold(cluster(), |stream, (step, link)| {
        stream.step(step, "link", link, 10_000 + i64::from(step) * 300)
    });
    assert_eq!(
        incidents(stream)
            .into_iter()
            .map(|incident| incident.steps)
            .collect::<Vec<_>>(),
        [vec![1, 4], vec![2, 5], vec![3]]
    );
}

#[test]
fn the_reason_for_leaving_the_isr_decides_the_cause() {
    let shrunk = || {
        cluster()
            .step(1, "config", "x", 10_000)
            .record(501, PartitionSpec(0, 2, 4, &[1, 2]).changed(), 16_000)
            .gap(STEADY, 10_000, Some(16_000))
    };
    let cause = |stream| incidents(stream)[0].overall.cause;
    assert_eq!(cause(shrunk()), Cause::FollowerLag);
    assert_eq!(
        cause(shrunk().record(502, fenced(3), 16_000)),
        Cause::SessionTimeout
    );
    assert_eq!(
        cause(shrunk().record(502, stopping(3), 16_000)),
        Cause::Unknown
    );
    assert_eq!(cause(planned(shrunk(), PLAN)), Cause::NotEnoughReplicas);
    assert_eq!(
        cause(planned(shrunk(), &PLAN.replace("\"all\"", "1"))),
        Cause::Unknown,
        "acks=1 does not wait for followers"
    );
}

#[test]
fn sequence_errors_are_a_stuck_batch_only_if_they_persist_at_one_broker() {
    let stuck = |errors: &[(i32, i64)]| {
        outline(errors.iter().fold(cluster(), |stream, (node, ms)| {
            stream.rejected(STEADY, *node, 45, *ms)
        }))
    };
    assert_eq!(
        stuck(&[(2, 5_000), (2, 6_000), (2, 7_500), (2, 9_000)]),
        [(vec![], Cause::SequenceStuck, 4_000)]
    );
    assert_eq!(stuck(&[(2, 5_000), (2, 5_100), (2, 5_300), (2, 5_700)]), []);
    assert_eq!(stuck(&[(2, 5_000), (2, 6_000), (3, 7_500), (3, 9_000)]), []);
}

#[test]
fn sequence_errors_are_no_stuck_batch_if_every_record_was_acknowledged_in_order() {
    let stuck = |counts: AuditCounts| {
        let errors = [5_000, 6_000, 7_500, 9_000]
            .into_iter()
            .fold(cluster(), |stream, ms| stream.rejected(STEADY, 2, 45, ms));
        outline(errors.audited(
            80_000,
            STEADY.2,
            "steady",
            AuditCounts {
                acknowledged: 9,
                found: 9,
                ..counts
            },
        ))
        .len()
    };
    let clean = AuditCounts::default();
    assert_eq!(stuck(clean), 0);
    let left_behind = [
        AuditCounts { failed: 1, ..clean },
        AuditCounts {
            indeterminate: 1,
            ..clean
        },
        AuditCounts {
            out_of_order: 1,
            ..clean
        },
    ];
    assert_eq!(left_behind.map(stuck), [1; 3]);
}

#[test]
fn rejected_sends_are_an_outage_only_where_no_partition_stalled() {
    let counts = |stream| {
        incidents(stream)
            .iter()
            .map(|incident| (incident.overall.stalled_pairs, incident.overall.total_pairs))
            .collect::<Vec<_>>()
    };
    let rejected = || cluster().gap(Pair("steady", 0, -1), 5_000, Some(9_000));
    assert_eq!(
        counts(rejected()),
        [(3, 6)],
        "one of two producers can write to none of its three partitions"
    );
    assert_eq!(counts(rejected().gap(STEADY, 4_000, Some(9_000))), [(1, 6)]);
}

#[test]
fn a_later_stall_of_a_partition_does_not_hide_rejected_sends() {
    // Sends time out without metadata from 3 s on. Only the last one, due at 19 s, gets a
    // partition.
    let stream = || {
        cluster()
            .expect("outage.max", "<", 5_000.0)
            .step(1, "kill", "2", 2_900)
            .gap(STEADY, 19_000, Some(20_000))
    };
    let rejected = || stream().gap(Pair("steady", 0, -1), 3_000, Some(20_000));
    assert_eq!(
        incidents(rejected())
            .iter()
            .map(|incident| incident.overall.longest_outage_ms)
            .max(),
        Some(17_000)
    );
    let fails = |stream| {
        analysis(stream)
            .findings()
            .reason_codes
            .iter()
            .any(|code| code.name == "expectation_not_met")
    };
    assert_eq!([fails(rejected()), fails(stream())], [true, false]);
}

#[test]
fn the_plan_sets_the_outage_threshold() {
    let stalled = |threshold: &str| {
        planned(
            cluster().gap(STEADY, 5_000, Some(5_300)),
            &format!("outage-threshold = '{threshold}'{PLAN}"),
        )
    };
    assert_eq!(
        (
            outline(stalled("299ms")).len(),
            outline(stalled("300ms")).len()
        ),
        (1, 0)
    );
    assert_eq!(
        analysis(stalled("2s")).finish().groups[0].outage_threshold_ms,
        2_000
    );
}

#[test]
fn advice_has_the_value_of_the_run_and_quotes_the_path() {
    let stream = planned(killed(), &PLAN.replace("\" = 3", "\" = 2"))
        .started(|run| "it's $(x).toml".clone_into(&mut run.plan_path));
    let advice = incidents(stream).remove(0).overall.advice.remove(0);
    let command = r"chaos compare 'it'\''s $(x).toml' --vary broker.session.timeout.ms=7000,3500 --along broker.heartbeat.interval.ms=2000,875 --repeat 1";
    assert_eq!(
        (advice.value.as_deref(), advice.command.as_deref()),
        (Some("7000"), Some(command))
    );
    let unreadable = incidents(planned(killed(), "["))
        .remove(0)
        .overall
        .advice
        .remove(0);
    assert_eq!((unreadable.value, unreadable.command), (None, None));
}
