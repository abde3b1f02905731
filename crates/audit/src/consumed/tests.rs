//! Each test plants an anomaly in a small history and checks that exactly that anomaly is found.

use proptest::prelude::*;

use super::transactions::Transaction;
use super::*;
use chaos_common::ids::{PartitionIndex, ProducerIndex};
use chaos_kafka::wire::headers::Headers;
use chaos_kafka::wire::log::{LogRecord, RecordEntry};
use chaos_load::payload::{COPY_KEY_PREFIX, Payload, fingerprint};
use chaos_recording::groups::AnomalyKind::{self, *};
use chaos_recording::groups::TransactionOutcome::{self, Aborted, Committed, Indeterminate};

fn partition(topic: &str, index: i32) -> TopicPartition {
    TopicPartition {
        topic: topic.into(),
        partition: PartitionIndex(index),
    }
}

fn value(number: u64) -> Vec<u8> {
    Payload::new(40, "p", ProducerIndex(0), 1)
        .write(number, 0)
        .to_vec()
}

/// One character per offset: `.` a record, `t` a transactional record, `C` and `A` markers, `n` a
/// record of a new leader, `-` deleted, and a digit a transactional copy of that input offset.
fn log(text: &str) -> LogShape {
    let mut shape = LogShape::new((0..100).collect());
    for (offset, kind) in (0..).zip(text.chars()) {
        let value = value(if kind == 'n' { offset + 1_000 } else { offset });
        let key = format!("{COPY_KEY_PREFIX}g/in/0/{kind}");
        let record = LogRecord {
            offset: offset as i64,
            timestamp_ms: 0,
            key: None,
            value: Some(&value),
        };
        let entry = |record| RecordEntry {
            record,
            headers: Headers::default(),
        };
        match kind {
            '-' => {}
            '.' | 'n' => shape.record(&entry(record), None),
            't' => shape.record(&entry(record), Some(7)),
            'C' | 'A' => shape.marker(
                &LogRecord {
                    key: Some(&[0, 0, 0, u8::from(kind == 'C')]),
                    ..record
                },
                Some(7),
            ),
            _ => shape.record(
                &entry(LogRecord {
                    key: Some(key.as_bytes()),
                    ..record
                }),
                Some(7),
            ),
        }
    }
    let start = text.matches('-').count() as u64;
    shape.finish(
        start..text.len() as u64,
        [start]
            .into_iter()
            .chain(text.find('n').map(|at| at as u64))
            .collect(),
    )
}

fn history(read: &[(u64, u64)], committed: u64) -> PartitionHistory {
    let segment = |(at, &(start, end)): (i64, &(u64, u64))| ProcessedRange {
        offsets: start..end,
        fingerprints: Some([start, end - 1].map(|offset| fingerprint(&value(offset)))),
        times_us: [at * 5_000_000; 2],
    };
    PartitionHistory {
        segments: (0..).zip(read).map(segment).collect(),
        committed: Some(committed),
        ..PartitionHistory::default()
    }
}

/// Kind, first offset and count of each anomaly; and the unread records.
fn check(
    text: &str,
    history: &PartitionHistory,
    reads_committed: bool,
) -> (Vec<(AnomalyKind, u64, u64)>, u64) {
    let checked = offsets::check(&partition("in", 0), history, &log(text), reads_committed);
    (
        checked
            .anomalies
            .iter()
            .map(|found| (found.kind, found.first_offset, found.records))
            .collect(),
        checked.unread,
    )
}

#[test]
fn planted_anomalies_are_found() {
    let plain = |read: &[_], committed| check("..........", &history(read, committed), true);
    assert_eq!(plain(&[(0, 4), (4, 10)], 10), (vec![], 0));
    assert_eq!(plain(&[(0, 6)], 2), (vec![], 4), "unread records are lag");
    assert_eq!(plain(&[(0, 4), (7, 10)], 10), (vec![(Skipped, 4, 3)], 0));
    assert_eq!(plain(&[(3, 10)], 10), (vec![(Skipped, 0, 3)], 0));
    assert_eq!(
        plain(&[(0, 4)], 6),
        (vec![(Skipped, 4, 2)], 4),
        "committed before processing"
    );
    assert_eq!(
        plain(&[(0, 6), (2, 10)], 10),
        (vec![(Reprocessed, 2, 4)], 0)
    );
    assert_eq!(
        plain(&[(0, 4), (7, 10), (4, 7)], 10),
        (vec![(OutOfOrder, 4, 3)], 0)
    );
    assert_eq!(
        check("-----.....", &history(&[(0, 2), (5, 10)], 10), true),
        (vec![(Skipped, 2, 3)], 0),
        "deleted before it was read"
    );
}

#[test]
fn markers_and_aborted_records_are_not_skipped() {
    let committed_only = history(&[(0, 2), (6, 8)], 9);
    assert_eq!(check("ttCttAttC", &committed_only, true), (vec![], 0));
    assert_eq!(
        check("ttCttAttC", &committed_only, false),
        (vec![(Skipped, 3, 2)], 0)
    );
    assert_eq!(
        check("ttCttAttC", &history(&[(0, 2), (3, 5), (6, 8)], 9), true),
        (vec![(AbortedSeen, 3, 2)], 0)
    );
}

#[test]
fn records_that_replace_truncated_ones_are_new() {
    let mut read = history(&[(0, 8)], 8);
    assert_eq!(check(".....", &read, true), (vec![(Truncated, 5, 3)], 0));
    assert_eq!(
        check(".....nnnnn", &read, true),
        (vec![(Truncated, 5, 3), (Skipped, 5, 3)], 2)
    );
    assert_eq!(check("", &read, true), (vec![(Truncated, 0, 8)], 0));
    let fingerprints = Some([1_005, 1_009].map(|number| fingerprint(&value(number))));
    read.segments.push(ProcessedRange {
        offsets: 5..10,
        fingerprints,
        times_us: [9_000_000; 2],
    });
    assert_eq!(
        check(".....nnnnn", &read, true),
        (vec![(Truncated, 5, 3)], 0)
    );
}

fn audit(outputs: [&str; 2], unread: &BTreeMap<TopicPartition, String>) -> GroupAudit {
    let partitions = [(partition("in", 0), history(&[(0, 5)], 4))].into();
    let group = GroupHistory {
        name: "g".into(),
        output: Some("out".into()),
        partitions,
        ..GroupHistory::default()
    };
    let shapes = [
        (partition("in", 0), log("......")),
        (partition("out", 0), log(outputs[0])),
        (partition("out", 1), log(outputs[1])),
    ];
    let Some(GroupEvent::Audited(audit)) = group
        .audit(
            &Logs {
                shapes: &shapes.into(),
                unread,
            },
            &BTreeSet::new(),
        )
        .pop()
    else {
        panic!("no result")
    };
    audit
}

#[test]
fn every_committed_input_needs_exactly_one_committed_copy() {
    for (outputs, expected) in [
        (["01C", "23A23C4"], Some((0, 0))),
        (["01C", "123C"], Some((1, 0))),
        (["011C", "23C"], Some((1, 0))),
        (["01C", "23A"], Some((0, 2))),
        (["01C", "23"], Some((0, 0))),
        (["---", "23C"], None),
    ] {
        let found = audit(outputs, &BTreeMap::new());
        assert_eq!(
            found.output_duplicated.zip(found.output_lost),
            expected,
            "{outputs:?}"
        );
    }
    let found = audit(
        ["01C", ""],
        &[(partition("out", 1), "it has no leader".to_owned())].into(),
    );
    assert_eq!(
        (found.incomplete.as_deref(), found.output_lost),
        (Some("out/1 was not read: it has no leader"), None)
    );
}

#[test]
fn a_transaction_is_atomic_and_agrees_with_its_outcome() {
    let not_atomic = |second: &str, outcome: TransactionOutcome, first: &str| {
        let mut all = Transactions::default();
        for outcome in [Indeterminate, outcome] {
            all.record(
                "p",
                ProducerIndex(0),
                Transaction {
                    first: 0,
                    last: 3,
                    records: 4,
                    outcome,
                    duration_us: 0,
                },
            );
        }
        let events = all.events(Some((
            &[
                (partition("in", 0), log(first)),
                (partition("in", 1), log(second)),
            ]
            .into(),
            true,
        )));
        let counts = serde_json::to_value(&events[0]).unwrap();
        let committed_records = if outcome == Committed { 4 } else { 0 };
        assert_eq!(counts["committed_records"], committed_records);
        counts["not_atomic"].as_u64()
    };
    assert_eq!(
        not_atomic("..ttC", Committed, "---"),
        None,
        "deleted records prove nothing"
    );
    for (first, second, expected) in [
        ("ttC", "..ttC", [0, 1, 0]),
        ("ttA", "..ttA", [1, 0, 0]),
        ("ttC", "..ttA", [1, 1, 1]),
        ("ttC", "", [1, 1, 1]),
        ("ttC", "..tt", [0, 1, 0]),
    ] {
        assert_eq!(
            [Committed, Aborted, Indeterminate].map(|outcome| not_atomic(second, outcome, first)),
            expected.map(Some),
            "{first} {second}"
        );
    }
}

#[test]
fn deleted_topics_and_deleted_markers_make_the_audit_unknown() {
    let partitions = [(partition("in", 0), history(&[(0, 2), (3, 5)], 5))].into();
    let shapes = [(partition("in", 0), log("---ttC"))].into();
    let group = GroupHistory {
        partitions,
        ..GroupHistory::default()
    };
    let logs = Logs {
        shapes: &shapes,
        unread: &BTreeMap::new(),
    };
    assert_eq!(group.why_incomplete(&logs, &["other".into()].into()), None);
    assert_eq!(
        group.why_incomplete(&logs, &["in".into()].into()).unwrap(),
        "the plan deletes topic `in`"
    );
    assert!(
        GroupHistory {
            has_transactions: true,
            ..group
        }
        .why_incomplete(&logs, &BTreeSet::new())
        .unwrap()
        .contains("may have been markers")
    );
}

proptest! {
    #[test]
    fn every_record_is_processed_skipped_or_unread(
        read in prop::collection::vec((0..30_u64, 1..10_u64), 0..8), committed in 0..=40_u64
    ) {
        let ranges: Vec<_> = read
            .iter()
            .map(|(start, length)| (*start, start + length))
            .collect();
        let (found, unread) = check(&".".repeat(40), &history(&ranges, committed), true);
        let sum = |kind| {
            found
                .iter()
                .filter(|found| found.0 == kind)
                .map(|found| found.2)
                .sum::<u64>()
        };
        prop_assert_eq!(
            read.iter().map(|(_, length)| length).sum::<u64>() - sum(Reprocessed)
                + sum(Skipped)
                + unread,
            40
        );
    }
}
