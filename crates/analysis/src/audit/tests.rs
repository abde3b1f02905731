use super::findings::{AuditFinding, LostFinding};
use crate::findings::Verdict;
use crate::{Analysis, Findings};
use chaos_common::ids::LeaderEpoch;
use chaos_recording::audit::{AuditCounts, LostPlace};
use chaos_recording::event::Event;
use chaos_recording::sample::Sample;
use chaos_recording::sample::layers::PartitionSpec;

fn steady_run() -> Sample {
    Sample::new(&[("steady", 1), ("burst", 1)])
        .pairs("steady", 1, 2)
        .pairs("burst", 1, 2)
        .load("steady", -2, 20)
        .load("burst", -2, 20)
}

fn clean(acknowledged: u64) -> AuditCounts {
    AuditCounts {
        acknowledged,
        found: acknowledged,
        ..AuditCounts::default()
    }
}

fn findings(sample: Sample) -> Findings {
    Analysis::of_sample(&sample.end(22_000)).finish()
}

fn audit(sample: Sample) -> AuditFinding {
    findings(sample).audit.unwrap()
}

const CHANGE: LostPlace = LostPlace::LeaderChange {
    epoch_before: Some(LeaderEpoch(0)),
    epoch: LeaderEpoch(1),
    start_offset: 780,
};

#[test]
fn counts_are_summed_by_group_and_in_total() {
    let sample = steady_run()
        .audited(21_000, 0, "steady", clean(10))
        .audited(21_000, 1, "steady", clean(5))
        .audited(21_000, 1, "burst", clean(7));
    let found = audit(sample.audit_ended(21_000, |ended| {
        ended.sent = 22;
        ended.outcomes = 22;
    }));
    assert_eq!(
        (
            found.totals,
            found.counts(Some("steady")),
            found.counts(Some("burst"))
        ),
        (clean(22), clean(15), clean(7))
    );
    assert_eq!((found.partitions, found.sent, found.outcomes), (2, 22, 22));
    assert!(found.is_complete(None) && found.lost.is_empty());
}

#[test]
fn a_loss_is_reported_with_the_election_that_caused_it() {
    let sample = steady_run()
        .step(1, "kill", "2", 12_000)
        .record(40, PartitionSpec(0, 3, 1, &[3]).changed(), 12_500)
        .audited(
            21_000,
            0,
            "steady",
            AuditCounts {
                acknowledged: 20,
                found: 12,
                lost: 8,
                ..AuditCounts::default()
            },
        )
        .lost(21_000, 0, "steady", 5, (11_000, 12_600), CHANGE)
        .lost(21_000, 0, "burst", 2, (10_900, 12_700), CHANGE)
        .lost(
            21_000,
            0,
            "steady",
            1,
            (1_000, 2_000),
            LostPlace::WithinEpoch {
                epoch: LeaderEpoch(0),
            },
        )
        .audit_ended(21_000, |_| {});
    let found = findings(sample);
    let lost = found.audit.as_ref().unwrap().lost.clone();
    let expected = LostFinding {
        topic: "orders".to_owned(),
        partition: 0,
        records: 7,
        producers: 2,
        due_after_ms: Some(10_900),
        due_before_ms: Some(12_700),
        truncated_at: Some(780),
        leader_epoch: Some(1),
        leader: Some(3),
        elected_ms: Some(12_500),
        is_unclean: Some(false),
        step: Some(1),
        in_words: "broker 3 became the leader (epoch 1) and overwrote records of epoch 0 from \
                   offset 780"
            .to_owned(),
    };
    assert_eq!(lost[0], expected);
    assert_eq!(
        (lost[1].records, lost[1].in_words.as_str()),
        (1, "missing within leader epoch 0")
    );
    let summary = found.summary.join(" ");
    assert!(
        summary.contains(
            "8 acknowledged records were lost, most (7) in orders/0: broker 3 became the leader"
        ),
        "{summary}"
    );
    assert!(summary.contains("0 failed, 8 lost"), "{summary}");
}

#[test]
fn every_loss_position_has_a_description() {
    let rows = [
        (
            CHANGE,
            "a new leader was elected (epoch 1) and overwrote records of epoch 0 from offset 780",
        ),
        (
            LostPlace::BeforeStart {
                log_start_offset: 9,
            },
            "removed by retention or DeleteRecords; the log starts at offset 9",
        ),
        (
            LostPlace::SinceEpoch {
                epoch: LeaderEpoch(999),
            },
            "in epoch 999 or later; the log has more leader epochs than the audit tracks",
        ),
        (
            LostPlace::AtEnd {
                epoch: LeaderEpoch(2),
                end_offset: 50,
            },
            "the log ends at offset 50, in epoch 2",
        ),
        (
            LostPlace::Nowhere,
            "the log has no record from their producer",
        ),
        (LostPlace::NoPartition, "the partition no longer exists"),
    ];
    for (place, fragment) in rows {
        let lost = steady_run()
            .lost(21_000, 0, "steady", 1, (0, 1), place)
            .audit_ended(21_000, |_| {});
        let description = &audit(lost).lost[0].in_words;
        assert!(description.contains(fragment), "{description}");
    }
}

/// The expectation's verdict, and why it could not be measured.
fn expected(sample: Sample, metric: &str) -> (Verdict, String) {
    let found = findings(sample.expect(metric, "==", 0.0));
    (
        found.verdict,
        found.expectations[0].unknown.clone().unwrap_or_default(),
    )
}

#[test]
fn no_loss_in_an_incomplete_audit_is_unknown() {
    let whole = || steady_run().audited(21_000, 0, "steady", clean(10));
    assert_eq!(
        expected(whole().audit_ended(21_000, |_| {}), "records.lost").0,
        Verdict::Pass
    );
    let two = whole().audited(
        21_000,
        1,
        "steady",
        AuditCounts {
            lost: 1,
            ..clean(3)
        },
    );
    assert_eq!(
        expected(two.audit_ended(21_000, |_| {}), "records.lost").0,
        Verdict::Fail
    );
    let unread = whole()
        .unread(21_000, 1, "it has no leader")
        .audit_ended(21_000, |_| {});
    let rows = [
        (
            unread,
            "the audit is incomplete: 1 of 2 partitions could not be read: orders/1: it has no \
             leader",
        ),
        (
            whole().audit_ended(21_000, |ended| ended.refused = 4),
            "the audit is incomplete: 4 records were not audited",
        ),
        (
            whole().audit_ended(21_000, |ended| {
                ended.unidentified = vec!["steady".to_owned()];
            }),
            "the audit is incomplete: records of group",
        ),
        (
            whole(),
            "the topics were not read back: the run ended before that",
        ),
        (
            whole().at(
                21_000,
                Event::AuditSkipped {
                    why: "the plan disables it".to_owned(),
                },
            ),
            "the topics were not read back: the plan disables it",
        ),
    ];
    for (sample, why) in rows {
        let (verdict, unknown) = expected(sample, "records.lost");
        assert_eq!(verdict, Verdict::Unknown, "{why}");
        assert!(unknown.starts_with(why), "{unknown}");
    }
}

#[test]
fn missing_record_outcomes_make_the_verdict_unknown() {
    let sample = steady_run()
        .audited(21_000, 0, "steady", clean(10))
        .audit_ended(21_000, |ended| {
            ended.sent = 12;
            ended.outcomes = 10;
        });
    let found = findings(sample);
    assert_eq!(found.verdict, Verdict::Unknown);
    assert_eq!(
        found.reasons,
        ["clients reported the outcome of 10 records, but 12 were sent"]
    );
}

#[test]
fn a_loss_beyond_the_election_limit_is_reported_without_its_election() {
    let late = LostPlace::LeaderChange {
        epoch_before: Some(LeaderEpoch(1_200)),
        epoch: LeaderEpoch(1_201),
        start_offset: 9,
    };
    let elected = |stream: Sample, epoch: i32| {
        stream.record(
            i64::from(epoch),
            PartitionSpec(0, epoch % 3 + 1, epoch, &[3]).changed(),
            12_500,
        )
    };
    let sample = (1..=1_300)
        .fold(steady_run(), elected)
        .lost(21_000, 0, "steady", 5, (11_000, 12_600), late)
        .audit_ended(21_000, |_| {});
    let [lost] = &findings(sample).audit.unwrap().lost[..] else {
        panic!()
    };
    assert_eq!((lost.records, lost.leader), (5, None));
}

#[test]
fn a_truncated_election_is_discarded() {
    let lost = |end_offset: i64| {
        let sample = steady_run()
            .record(40, PartitionSpec(0, 2, 1, &[2]).changed(), 12_400)
            .at(
                12_500,
                Event::ControllerTruncated {
                    end_offset,
                    records: 1,
                },
            )
            .record(41, PartitionSpec(0, 3, 1, &[3]).changed(), 12_600)
            .lost(21_000, 0, "steady", 5, (11_000, 12_600), CHANGE)
            .audit_ended(21_000, |_| {});
        findings(sample).audit.unwrap().lost[0].leader
    };
    assert_eq!((lost(40), lost(41)), (Some(3), Some(2)));
}

#[test]
fn an_indeterminate_record_is_reported_as_absent_only_after_a_complete_audit() {
    let counts = AuditCounts {
        found: 12,
        indeterminate: 3,
        indeterminate_found: 2,
        ..clean(10)
    };
    let read = |counts| steady_run().audited(21_000, 0, "steady", counts);
    let remarks = |sample: Sample| {
        let all = super::remarks(&audit(sample.audit_ended(21_000, |_| {})));
        all.into_iter()
            .filter(|remark| remark.contains("indeterminate"))
            .collect::<Vec<_>>()
    };
    let present = "2 indeterminate records are in the log";
    assert_eq!(
        remarks(read(counts)),
        [present, "1 indeterminate record is not in the log"]
    );
    assert_eq!(
        remarks(read(counts).unread(21_000, 1, "it has no leader")),
        [present]
    );
    assert_eq!(
        remarks(read(AuditCounts {
            found: 13,
            unreported_found: 1,
            ..counts
        })),
        [present]
    );
}
