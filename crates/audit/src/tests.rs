//! Each test builds a log and a ledger with one planted anomaly, and checks that exactly that
//! anomaly is found.

use bytes::{Bytes, BytesMut};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use super::apps::{AppAuditor, AppClaims};
use super::check::{EPOCHS_MAX, PartitionCheck, PartitionFindings};
use super::ledger::{Index, Ledger, NO_PARTITION, Outcomes, PairOutcomes, ProducerEntry};
use chaos_common::ids::{LeaderEpoch, PartitionIndex, ProducerIndex, orders};
use chaos_kafka::raft::sample::topic_id;
use chaos_kafka::wire::batch_header::BatchHeader;
use chaos_kafka::wire::log::next_unpacked;
use chaos_load::payload::Payload;
use chaos_recording::apps::{AppAudit, AppEvent};
use chaos_recording::audit::{AuditCounts, LostPlace};
use chaos_recording::event::Event;

const GROUP: &str = "steady";

/// The value of a producer's record. Records are due 1 ms apart.
fn value(producer: u32, number: u32) -> Vec<u8> {
    Payload::new(100, GROUP, ProducerIndex(producer), 7)
        .write(u64::from(number), i64::from(number) * 1_000)
        .to_vec()
}

#[derive(Default)]
struct Log {
    bytes: BytesMut,
    next: i64,
    epoch: i32,
    is_compacted: bool,
}

impl Log {
    fn values(mut self, values: Vec<Vec<u8>>, is_control: bool) -> Self {
        let record = |(offset, value): (i64, Vec<u8>)| Record {
            transactional: is_control,
            control: is_control,
            delete_horizon: false,
            partition_leader_epoch: self.epoch,
            producer_id: -1,
            producer_epoch: -1,
            timestamp_type: TimestampType::Creation,
            offset,
            sequence: offset as i32,
            timestamp: 1_000 + offset,
            key: None,
            value: Some(Bytes::from(value)),
            headers: Default::default(),
        };
        let records: Vec<Record> = (self.next..).zip(values).map(record).collect();
        let options = RecordEncodeOptions {
            version: 2,
            compression: Compression::None,
        };
        RecordBatchEncoder::encode(&mut self.bytes, &records, &options).unwrap();
        self.next += records.len() as i64;
        self
    }

    /// A batch of a producer's records.
    fn batch(self, producer: u32, numbers: impl IntoIterator<Item = u32>) -> Self {
        self.values(
            numbers
                .into_iter()
                .map(|number| value(producer, number))
                .collect(),
            false,
        )
    }

    fn epoch(self, epoch: i32) -> Self {
        Self { epoch, ..self }
    }

    /// Skips offsets.
    fn gap(self, offsets: i64) -> Self {
        Self {
            next: self.next + offsets,
            ..self
        }
    }

    /// Audits the log from `start` against the reported outcomes.
    fn check_from(self, start: i64, reported: &[(u32, i32, Outcomes)]) -> PartitionFindings {
        self.check_against(start, &index(reported))
    }

    fn check_against(self, start: i64, index: &Index) -> PartitionFindings {
        let mut check = PartitionCheck::new(orders(0), start).with_topic_id(topic_id(2));
        check.is_compacted = self.is_compacted;
        let mut bytes = self.bytes.freeze();
        let end = self.next;
        while let Some(batch) = next_unpacked(&mut bytes).unwrap() {
            check.batch(&batch, index);
        }
        check.finish(end, index, 100)
    }

    fn check(self, reported: &[(u32, i32, Outcomes)]) -> PartitionFindings {
        self.check_from(0, reported)
    }
}

fn index(reported: &[(u32, i32, Outcomes)]) -> Index {
    let ledger = Ledger::new(1_000_000);
    let mut producers: Vec<u32> = reported.iter().map(|(producer, ..)| *producer).collect();
    producers.dedup();
    for producer in producers {
        let pair_outcomes = |(_, partition, outcomes): &(u32, i32, Outcomes)| PairOutcomes {
            topic: "orders".into(),
            partition: PartitionIndex(*partition),
            outcomes: outcomes.clone(),
        };
        let pairs: Vec<PairOutcomes> = reported
            .iter()
            .filter(|(sender, ..)| *sender == producer)
            .map(pair_outcomes)
            .collect();
        let sent = pairs.iter().map(|pair| pair.outcomes.len()).sum();
        ledger.enter(ProducerEntry {
            group: GROUP.to_owned(),
            producer: ProducerIndex(producer),
            sent,
            pairs,
        });
    }
    ledger.take()
}

fn acknowledged(numbers: impl IntoIterator<Item = u32>) -> Outcomes {
    let mut outcomes = Outcomes::default();
    outcomes.acknowledged.extend(numbers);
    outcomes
}

fn counts(findings: &PartitionFindings, producer: u32) -> AuditCounts {
    findings
        .pairs
        .iter()
        .find(|pair| pair.producer == ProducerIndex(producer))
        .unwrap()
        .counts
}

#[test]
fn a_clean_history_passes() {
    let log = Log::default()
        .batch(0, 0..50)
        .batch(1, [0, 2, 4])
        .batch(0, 50..100)
        .values(vec![vec![0; 6]], true);
    let findings = log.check(&[
        (0, 0, acknowledged(0..100)),
        (1, 0, acknowledged([0, 2, 4])),
    ]);
    assert_eq!(
        counts(&findings, 0),
        AuditCounts {
            acknowledged: 100,
            found: 100,
            ..AuditCounts::default()
        }
    );
    assert_eq!(
        counts(&findings, 1),
        AuditCounts {
            acknowledged: 3,
            found: 3,
            ..AuditCounts::default()
        }
    );
    let log = &findings.partition;
    assert_eq!(
        (
            log.records,
            log.control_records,
            log.missing_offsets,
            log.foreign,
            log.corrupt
        ),
        (103, 1, 0, 0, 0)
    );
    assert_eq!(log.end_offset, 104);
    assert!(findings.lost.is_empty() && findings.lost_unlisted == 0);
}

#[test]
fn records_truncated_by_a_new_leader_are_lost_at_its_first_offset() {
    let log = Log::default().batch(0, 0..10).epoch(3).batch(0, 15..20);
    let findings = log.check(&[(0, 0, acknowledged(0..20))]);
    assert_eq!(
        counts(&findings, 0),
        AuditCounts {
            acknowledged: 20,
            found: 15,
            lost: 5,
            ..AuditCounts::default()
        }
    );
    let [lost] = &findings.lost[..] else {
        panic!("{:?}", findings.lost)
    };
    assert_eq!(
        (lost.first_sequence, lost.last_sequence, lost.records),
        (10, 14, 5)
    );
    assert_eq!(
        (lost.due_after_us, lost.due_before_us),
        (Some(9_000), Some(15_000))
    );
    assert_eq!(
        lost.place,
        LostPlace::LeaderChange {
            epoch_before: Some(LeaderEpoch(0)),
            epoch: LeaderEpoch(3),
            start_offset: 10
        }
    );
}

#[test]
fn every_location_of_lost_records_is_reported() {
    let change = |before: Option<i32>, epoch, start_offset| LostPlace::LeaderChange {
        epoch_before: before.map(LeaderEpoch),
        epoch: LeaderEpoch(epoch),
        start_offset,
    };
    let rows: [(&str, Log, i64, LostPlace); 6] = [
        (
            "within",
            Log::default().epoch(2).batch(0, (0..10).chain(15..20)),
            0,
            LostPlace::WithinEpoch {
                epoch: LeaderEpoch(2),
            },
        ),
        (
            "deleted",
            Log::default().gap(5).batch(0, 5..20),
            5,
            LostPlace::BeforeStart {
                log_start_offset: 5,
            },
        ),
        (
            "at the end",
            Log::default().batch(0, 0..10),
            0,
            LostPlace::AtEnd {
                epoch: LeaderEpoch(0),
                end_offset: 10,
            },
        ),
        (
            "cut off for good",
            Log::default().batch(0, 0..10).epoch(1).batch(1, 0..3),
            0,
            change(Some(0), 1, 10),
        ),
        (
            "at the beginning",
            Log::default().epoch(4).batch(0, 10..20),
            0,
            change(None, 4, 0),
        ),
        (
            "a new topic",
            Log::default().batch(0, 10..20),
            0,
            LostPlace::Nowhere,
        ),
    ];
    for (name, log, start, place) in rows {
        let findings = log.check_from(start, &[(0, 0, acknowledged(0..20))]);
        assert_eq!(findings.lost[0].place, place, "{name}");
    }
    let gone = PartitionCheck::new(orders(0), 0)
        .finish_deleted(&index(&[(0, 0, acknowledged(0..20))]), 100);
    assert_eq!(
        (gone.lost[0].place, gone.lost[0].records),
        (LostPlace::NoPartition, 20)
    );
}

#[test]
fn duplicates_are_counted_and_are_not_out_of_order() {
    let findings = Log::default()
        .batch(0, 0..10)
        .batch(0, 5..10)
        .batch(0, 10..20)
        .check(&[(0, 0, acknowledged(0..20))]);
    let expected = AuditCounts {
        acknowledged: 20,
        found: 20,
        duplicated: 5,
        ..AuditCounts::default()
    };
    assert_eq!(counts(&findings, 0), expected);
    assert_eq!(findings.partition.records, 25);
}

#[test]
fn records_after_a_higher_sequence_are_out_of_order() {
    let findings =
        Log::default()
            .batch(0, [0, 1, 4, 5, 2, 3, 6])
            .check(&[(0, 0, acknowledged(0..7))]);
    assert_eq!(
        counts(&findings, 0),
        AuditCounts {
            acknowledged: 7,
            found: 7,
            out_of_order: 2,
            ..AuditCounts::default()
        }
    );
}

#[test]
fn a_corrupt_record_is_unattributed_and_the_original_is_lost() {
    let mut corrupt = value(0, 1);
    corrupt[60] ^= 0x10;
    let log = Log::default()
        .batch(0, [0])
        .values(vec![corrupt], false)
        .batch(0, [2]);
    let findings = log.check(&[(0, 0, acknowledged(0..3))]);
    assert_eq!(findings.partition.corrupt, 1);
    assert_eq!(
        counts(&findings, 0),
        AuditCounts {
            acknowledged: 3,
            found: 2,
            lost: 1,
            ..AuditCounts::default()
        }
    );
    assert_eq!(findings.lost[0].first_sequence, 1);
}

#[test]
fn records_of_unknown_producers_are_foreign() {
    let foreign = Payload::new(100, "other", ProducerIndex(0), 7)
        .write(0, 0)
        .to_vec();
    let unknown = value(9, 0);
    let log = Log::default()
        .values(vec![foreign, unknown, b"{}".to_vec(), Vec::new()], false)
        .batch(0, [0]);
    let findings = log.check(&[(0, 0, acknowledged([0]))]);
    assert_eq!(findings.partition.foreign, 4);
    assert_eq!(counts(&findings, 0).found, 1);
}

#[test]
fn failed_and_indeterminate_records_are_compared_with_the_log() {
    let mut reported = acknowledged(0..2);
    reported.failed_mut().extend([2, 3]);
    reported.indeterminate_mut().extend([4, 5, 6]);
    let mut unassigned = Outcomes::default();
    unassigned.failed_mut().extend([7, 8]);
    let log = Log::default().batch(0, [0, 1, 2, 4, 5, 7, 30]);
    let findings = log.check(&[(0, 0, reported), (0, NO_PARTITION.0, unassigned)]);
    let expected = AuditCounts {
        acknowledged: 2,
        found: 7,
        failed: 2,
        failed_found: 2,
        indeterminate: 3,
        indeterminate_found: 2,
        unreported_found: 1,
        ..AuditCounts::default()
    };
    assert_eq!(counts(&findings, 0), expected);
}

#[test]
fn offset_gaps_are_counted() {
    let log = Log::default().batch(0, 0..5).gap(3).batch(0, 5..10).gap(2);
    let findings = log.check(&[(0, 0, acknowledged(0..10))]);
    assert_eq!(
        (
            findings.partition.records,
            findings.partition.missing_offsets,
            findings.partition.end_offset
        ),
        (10, 5, 15)
    );
    assert_eq!(counts(&findings, 0).lost, 0);
}

#[test]
fn repeated_batches_and_records_before_the_log_start_are_skipped() {
    let log = Log::default().batch(0, 0..10).batch(0, 10..20);
    let again = [&log.bytes[..], &log.bytes[..]].concat();
    let log = Log {
        bytes: BytesMut::from(&again[..]),
        ..log
    };
    let findings = log.check_from(4, &[(0, 0, acknowledged(0..20))]);
    let expected = AuditCounts {
        acknowledged: 20,
        found: 16,
        lost: 4,
        ..AuditCounts::default()
    };
    assert_eq!(counts(&findings, 0), expected);
    assert_eq!(
        (
            findings.partition.log_start_offset,
            findings.partition.records
        ),
        (4, 16)
    );
}

#[test]
fn lost_ranges_beyond_the_limit_are_counted() {
    let index = index(&[(0, 0, acknowledged(0..100))]);
    let mut check = PartitionCheck::new(orders(0), 0);
    let mut bytes = Log::default().batch(0, (0..100).step_by(2)).bytes.freeze();
    check.batch(&next_unpacked(&mut bytes).unwrap().unwrap(), &index);
    let findings = check.finish(50, &index, 3);
    assert_eq!(
        (
            counts(&findings, 0).lost,
            findings.lost.len(),
            findings.lost_unlisted
        ),
        (50, 3, 47)
    );
}

#[test]
fn a_lost_range_spans_sequences_sent_to_other_partitions() {
    // Odd numbers went to another partition.
    let reported = acknowledged((0..20).filter(|number| number % 2 == 0));
    let findings = Log::default()
        .batch(0, [0, 2, 4])
        .epoch(1)
        .batch(0, [14, 16, 18])
        .check(&[(0, 0, reported)]);
    let [lost] = &findings.lost[..] else {
        panic!("{:?}", findings.lost)
    };
    assert_eq!(
        (lost.first_sequence, lost.last_sequence, lost.records),
        (6, 12, 4)
    );
}

#[test]
fn a_partition_beyond_the_epoch_limit_is_still_counted_in_full() {
    let written = (0..1_500_u32).filter(|number| *number != 1_250);
    let log = written.fold(Log::default(), |log, number| {
        log.epoch(i32::try_from(number).unwrap()).batch(0, [number])
    });
    let findings = log.check(&[(0, 0, acknowledged(0..1_500))]);
    assert_eq!(
        counts(&findings, 0),
        AuditCounts {
            acknowledged: 1_500,
            found: 1_499,
            lost: 1,
            ..AuditCounts::default()
        }
    );
    assert_eq!(findings.partition.epochs.len(), EPOCHS_MAX);
    // The epoch in which it was lost is beyond the limit, so it is unknown.
    let [lost] = &findings.lost[..] else {
        panic!("{:?}", findings.lost)
    };
    assert_eq!(
        (lost.first_sequence, lost.place),
        (
            1_250,
            LostPlace::SinceEpoch {
                epoch: LeaderEpoch(999)
            }
        )
    );
}

/// The second producer wrote only in epochs beyond the limit, whose start offsets are not stored.
#[test]
fn start_offsets_beyond_the_epoch_limit_are_not_reported() {
    let log = (0..1_200_u32).fold(Log::default(), |log, number| {
        log.epoch(i32::try_from(number).unwrap()).batch(0, [number])
    });
    let log = log
        .epoch(1_300)
        .batch(1, [1, 2])
        .epoch(1_400)
        .batch(1, [5, 6]);
    let findings = log.check(&[(0, 0, acknowledged(0..1_200)), (1, 0, acknowledged(0..10))]);
    let places: Vec<_> = findings
        .lost
        .iter()
        .map(|lost| (lost.first_sequence, lost.last_sequence, lost.place))
        .collect();
    let since = |epoch| LostPlace::SinceEpoch {
        epoch: LeaderEpoch(epoch),
    };
    assert_eq!(
        places,
        [
            (0, 0, since(999)),
            (3, 4, since(1_300)),
            (7, 9, since(1_400))
        ]
    );
}

#[test]
fn records_that_the_plan_deleted_are_not_lost_and_hide_no_other_loss() {
    // Deleted before, log start offset, remaining records, lost.
    for (before, start, remaining, lost) in [
        (4, 4, 4..10, 0),
        (4, 6, 6..10, 2),
        (4, 4, 5..10, 1),
        (5, 5, 4..9, 1),
        (4, 0, 4..10, 4),
    ] {
        let mut index = index(&[(0, 0, acknowledged(0..10))]);
        index
            .deleted
            .insert((topic_id(2), PartitionIndex(0)), before);
        let findings = Log::default()
            .gap(start)
            .batch(0, remaining)
            .check_against(start, &index);
        assert_eq!(
            findings.pairs[0].counts.lost, lost,
            "deleted before {before}, log starts at {start}"
        );
    }
}

#[test]
fn a_deletion_before_the_topic_was_recreated_excuses_no_loss() {
    let mut index = index(&[(0, 0, acknowledged(0..10))]);
    index.deleted.insert((topic_id(1), PartitionIndex(0)), 4);
    assert_eq!(
        Log::default()
            .gap(4)
            .batch(0, 4..10)
            .check_against(4, &index)
            .pairs[0]
            .counts
            .lost,
        4
    );
}

/// Audits an application against a log of one-record batches. `claim` gets the offset and
/// fingerprint of each.
fn app_audit(
    values: &[&str],
    start: i64,
    claim: impl Fn(&mut AppClaims, &[(i64, u64)]),
) -> AppAudit {
    audit_of(
        values.iter().fold(Log::default(), |log, value| {
            log.values(vec![value.as_bytes().to_vec()], false)
        }),
        start,
        claim,
    )
}

fn audit_of(log: Log, start: i64, claim: impl Fn(&mut AppClaims, &[(i64, u64)])) -> AppAudit {
    let is_compacted = log.is_compacted;
    let mut log = log.bytes.freeze();
    let batches: Vec<_> = std::iter::from_fn(|| next_unpacked(&mut log).unwrap()).collect();
    let mut apps = AppAuditor::default();
    let partition = orders(0);
    claim(
        apps.claims.entry("app".to_owned()).or_default(),
        &batches
            .iter()
            .map(|batch| (batch.base_offset, batch.fingerprint))
            .collect::<Vec<_>>(),
    );
    let mut check = apps.check(&partition, start);
    for batch in batches.iter().filter(|batch| batch.base_offset >= start) {
        check.batch(batch);
    }
    check.finish(is_compacted);
    let [Event::App(event)] = &apps.events(&Default::default())[..] else {
        panic!("one event for one application")
    };
    let AppEvent::Audit(audit) = event.event.clone() else {
        panic!("{event:?}")
    };
    audit
}

fn header(fingerprint: u64, records: u32) -> BatchHeader {
    BatchHeader {
        records,
        fingerprint,
        ..BatchHeader::default()
    }
}

#[test]
fn different_batches_that_were_acknowledged_at_one_offset_are_lost() {
    for (contents, lost) in [([1, 1, 1], 0), ([1, 2, 3], 2)] {
        let audit = app_audit(&["0"], 0, |claims, log| {
            for content in contents {
                claims.acknowledged(
                    &orders(0),
                    0,
                    &BatchHeader {
                        records_crc: content,
                        ..header(log[0].1, 1)
                    },
                );
            }
        });
        assert_eq!([audit.found, audit.lost], [Some(1), Some(lost)]);
        assert_eq!(audit.reused_sequence, lost);
    }
}

#[test]
fn duplicates_are_unknown_if_any_records_are_identical() {
    for (values, duplicated, identical) in
        [(["a", "b", "c"], Some(0), 0), (["a", "b", "a"], None, 1)]
    {
        let audit = app_audit(&values, 0, |claims, log| {
            for (offset, fingerprint) in log {
                claims.acknowledged(&orders(0), *offset, &header(*fingerprint, 1));
            }
        });
        assert_eq!(
            (audit.duplicated, audit.identical),
            (duplicated, Some(identical))
        );
    }
}

#[test]
fn a_copy_that_was_written_without_an_acknowledgement_is_a_duplicate() {
    for (values, duplicated) in [
        (["a", "a", "b"], Some(1)),
        (["a", "b", "c"], Some(0)),
        (["a", "b", "b"], None),
    ] {
        let audit = app_audit(&values, 0, |claims, log| {
            claims.indeterminate(&orders(0), &header(log[0].1, 1));
            for (offset, fingerprint) in &log[1..] {
                claims.acknowledged(&orders(0), *offset, &header(*fingerprint, 1));
            }
        });
        assert_eq!(audit.duplicated, duplicated, "{values:?}");
    }
}

#[test]
fn an_abandoned_record_was_never_written_if_the_whole_log_lacks_it() {
    let hash_of = |value: &str| {
        let mut log = Log::default()
            .values(vec![value.into()], false)
            .bytes
            .freeze();
        let batch = next_unpacked(&mut log).unwrap().unwrap();
        let record = batch.records().flatten().next().unwrap();
        std::hash::BuildHasher::hash_one(&rustc_hash::FxBuildHasher, (record.key, record.value))
    };
    // Once the start of the log is gone, an absent record can have been deleted.
    for (start, never_written) in [(0, 1), (1, 0)] {
        let audit = app_audit(&["first", "stored", "later"], start, |claims, log| {
            for (offset, fingerprint) in [log[0], log[2]] {
                claims.acknowledged(&orders(0), offset, &header(fingerprint, 1));
            }
            claims.indeterminate(&orders(0), &header(log[1].1, 1));
            for value in ["stored", "dropped"] {
                claims.abandoned(&orders(0), hash_of(value));
            }
        });
        assert_eq!(audit.never_written, never_written, "{start}");
    }
}

#[test]
fn an_applications_batches_must_be_where_they_were_acknowledged() {
    for start in [0, 1] {
        let audit = app_audit(&["0", "1", "1", "9"], start, |claims, log| {
            for (offset, fingerprint) in [log[0], log[2]] {
                claims.acknowledged(&orders(0), offset, &header(fingerprint, 1));
            }
            claims.indeterminate(&orders(0), &header(log[1].1, 1));
            // One is overwritten by another batch, and one is beyond the end of the log.
            claims.acknowledged(&orders(0), 3, &header(7, 1));
            claims.acknowledged(&orders(0), 4, &header(8, 5));
        });
        assert_eq!(
            [
                audit.found,
                audit.lost,
                audit.written_without_ack,
                audit.duplicated
            ],
            [Some(2), Some(6), Some(1), Some(1)],
            "{start}"
        );
    }
}

#[test]
fn a_batch_that_reuses_the_sequence_numbers_of_a_failed_but_stored_one_is_lost() {
    let stored = next_unpacked(
        &mut Log::default()
            .values(vec![b"0".to_vec()], false)
            .bytes
            .freeze(),
    )
    .unwrap()
    .unwrap()
    .records_crc();
    let rows = [
        ("the failed batch was stored", stored, 7, 1),
        ("the failed batch was not stored", 7, stored, 0),
        ("the same batch was retried", stored, stored, 0),
        ("the broker compressed it again", 7, 8, 0),
    ];
    for (case, failed, acknowledged, lost) in rows {
        let audit = app_audit(&["0"], 0, |claims, log| {
            claims.indeterminate(
                &orders(0),
                &BatchHeader {
                    records_crc: failed,
                    ..header(log[0].1, 1)
                },
            );
            claims.acknowledged(
                &orders(0),
                0,
                &BatchHeader {
                    records_crc: acknowledged,
                    ..header(log[0].1, 1)
                },
            );
        });
        assert_eq!(
            [audit.lost, audit.written_without_ack],
            [Some(lost); 2],
            "{case}"
        );
    }
}

#[test]
fn reported_values_get_the_full_audit_unless_they_repeat() {
    let report = |claims: &mut AppClaims| {
        for value in ["0", "1", "2", "4"] {
            claims.reported(0, "orders".into(), value, true);
        }
        claims.reported(0, "orders".into(), "3", false);
        for offsets in [0..2, 1..2, 4..5] {
            claims.consumed(orders(0), offsets);
        }
    };
    let audit = app_audit(&["0", "2", "1", "1", "3"], 0, |claims, _| report(claims));
    assert_eq!(
        [
            audit.lost,
            audit.duplicated,
            audit.out_of_order,
            audit.failed_found,
            audit.reprocessed
        ],
        [Some(1); 5]
    );
    assert_eq!(audit.skipped, Some(2));
    let repeated = app_audit(&["0", "0"], 0, |claims, _| {
        for process in 0..2 {
            claims.reported(process, "orders".into(), "0", true);
        }
    });
    assert_eq!(
        [repeated.lost, repeated.duplicated, repeated.out_of_order],
        [Some(0), Some(0), None]
    );
    let missing = app_audit(&["0"], 0, |claims, _| {
        for process in 0..2 {
            claims.reported(process, "orders".into(), "0", true);
        }
    });
    assert_eq!(missing.lost, Some(1));
}

#[test]
fn compaction_accounts_only_for_records_whose_offsets_remain() {
    // 0, 1 and 4 were compacted. 7 and 8 were truncated, and the later gap is of another writer's
    // records.
    for (is_compacted, lost) in [(true, 2), (false, 5)] {
        let log = Log {
            is_compacted,
            ..Log::default()
        }
        .gap(2)
        .batch(0, [2, 3])
        .gap(1)
        .batch(0, [5, 6])
        .epoch(1)
        .batch(0, [9]);
        assert_eq!(
            counts(
                &log.gap(9)
                    .batch(0, [10])
                    .check(&[(0, 0, acknowledged(0..11))]),
                0
            )
            .lost,
            lost
        );
    }
}

#[test]
fn an_application_has_not_lost_the_batches_in_a_compacted_gap() {
    for (is_compacted, lost) in [(true, 1), (false, 4)] {
        let audit = audit_of(
            Log {
                is_compacted,
                ..Log::default()
            }
            .gap(3)
            .batch(0, [0]),
            0,
            |claims, log| {
                for (offset, fingerprint, records) in [(0, 1, 3), (3, log[0].1, 1), (4, 2, 1)] {
                    claims.acknowledged(&orders(0), offset, &header(fingerprint, records));
                }
            },
        );
        assert_eq!(audit.lost, Some(lost), "{audit:?}");
    }
}
