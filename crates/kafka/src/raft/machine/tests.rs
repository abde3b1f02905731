//! Tests the state machine through elections, leader loss and log divergence.

use bytes::Bytes;

use super::recorder::EventRecorder;
use super::*;
use crate::raft::fetch::{FetchResult, SnapshotChunk};
use crate::raft::local_log::OffsetAndEpoch;
use crate::raft::record::{ControlRecord, MetadataRecord};
use crate::raft::sample::{batch, control_batch, leads, topic};
use crate::wire::error::ErrorCode;
use chaos_common::clock::Clock;

struct TailFixture {
    clock: Clock,
    machine: TailMachine,
    recorder: EventRecorder,
}

impl TailFixture {
    fn new(emits_history: bool) -> Self {
        let clock = Clock::manual();
        Self {
            machine: TailMachine::new(3, emits_history, clock.now()),
            clock,
            recorder: EventRecorder::default(),
        }
    }

    /// Follows node 1 in epoch 1, at address 0.
    fn following() -> Self {
        let mut test = Self::new(false);
        test.claims_leadership(0, 1, 1);
        assert_eq!(test.lines(), ["follows 1 in epoch 1"]);
        test
    }

    fn claims_leadership(&mut self, address: usize, node: i32, epoch: i32) {
        self.machine.on_leader_claim(
            self.clock.now(),
            address,
            BrokerId(node),
            LeaderEpoch(epoch),
            &self.recorder,
        );
    }

    fn responds(&mut self, response: FetchResult) {
        self.machine
            .on_fetch(self.clock.now(), response, &self.recorder);
    }

    /// Delivers a Fetch response with these records and this high watermark.
    fn sends(&mut self, records: Bytes, high_watermark: i64) {
        self.responds(FetchResult {
            records,
            high_watermark: Some(high_watermark).filter(|offset| *offset >= 0),
            ..FetchResult::default()
        });
    }

    fn next(&self) -> TailAction {
        self.machine.next(self.clock.now())
    }

    /// The next Fetch as (address, offset, last fetched epoch).
    fn fetches(&self) -> (usize, i64, i32) {
        match self.next() {
            TailAction::Fetch(address, params) => (address, params.from.offset, params.from.epoch),
            other => panic!("{other:?}"),
        }
    }

    fn lines(&self) -> Vec<String> {
        self.recorder.lines()
    }

    fn advance(&self, ms: u64) {
        self.clock.advance(Duration::from_millis(ms));
    }
}

fn elected(offset: i64, epoch: i32, node: i32) -> Bytes {
    control_batch(
        offset,
        epoch,
        &ControlRecord::LeaderChange {
            leader: BrokerId(node),
        },
    )
}

fn topics(offset: i64, epoch: i32, names: &[&str]) -> Bytes {
    let records: Vec<_> = (0..)
        .zip(names)
        .map(|(number, name)| topic(name, offset as u128 * 10 + number))
        .collect();
    batch(offset, epoch, &records)
}

fn joined(parts: &[Bytes]) -> Bytes {
    parts.concat().into()
}

#[test]
fn existing_records_are_emitted_as_one_image_and_later_ones_individually() {
    let mut test = TailFixture::new(false);
    assert_eq!(test.next(), TailAction::FindLeader);
    test.claims_leadership(2, 3, 5);
    assert_eq!(test.fetches(), (2, 0, 0));
    test.sends(joined(&[elected(0, 5, 3), topics(1, 5, &["a", "b"])]), 40);
    assert_eq!(test.lines(), ["follows 3 in epoch 5"], "more is to come");
    assert_eq!(test.fetches(), (2, 3, 5));
    test.sends(joined(&[topics(3, 5, &["c"]), topics(4, 5, &["d"])]), 4);
    assert_eq!(
        test.lines(),
        [
            "image First to 3 from 3: 3 topics",
            "record 4 of epoch 5: topic d"
        ]
    );
    test.sends(Bytes::new(), 5);
    assert_eq!(test.lines(), ["committed 5"]);
    test.sends(topics(5, 5, &["e"]), 6);
    assert_eq!(
        test.lines(),
        ["record 5 of epoch 5: topic e", "committed 6"]
    );
    assert_eq!(test.recorder.image().topics().len(), 5);
}

#[test]
fn history_is_emitted_record_by_record() {
    let mut test = TailFixture::new(true);
    test.claims_leadership(0, 1, 1);
    test.sends(joined(&[elected(0, 1, 1), topics(1, 1, &["a"])]), 1);
    let expected = [
        "follows 1 in epoch 1",
        "image First to -1 from 1: 0 topics",
        "record 0 of epoch 1: 1 elected",
        "record 1 of epoch 1: topic a",
    ];
    assert_eq!(
        test.lines(),
        [&expected[..], &["committed 1 (first response)"]].concat()
    );
}

/// Otherwise their absence from the image would go unnoticed.
#[test]
fn rejected_records_are_emitted_even_before_the_image() {
    let mut test = TailFixture::following();
    test.sends(
        joined(&[topics(0, 1, &["a"]), batch(1, 1, &[leads(9, 0, 1)])]),
        2,
    );
    let lines = test.lines();
    assert!(
        lines.len() == 2
            && lines[0].starts_with("record 1 of epoch 1: ")
            && lines[0].contains("refused"),
        "{lines:?}"
    );
    assert_eq!(lines[1], "image First to 1 from 1: 1 topics");
}

#[test]
fn a_snapshot_is_fetched_in_chunks_and_then_the_log() {
    let header = control_batch(
        0,
        0,
        &ControlRecord::SnapshotHeader {
            last_contained_timestamp_ms: 5,
        },
    );
    let snapshot = joined(&[
        header,
        topics(1, 0, &["a", "b"]),
        control_batch(3, 0, &ControlRecord::SnapshotFooter),
    ]);
    let size = snapshot.len() as i64;
    for emits_history in [false, true] {
        let mut test = TailFixture::new(emits_history);
        test.claims_leadership(0, 1, 7);
        let at = OffsetAndEpoch {
            offset: 900,
            epoch: 6,
        };
        test.responds(FetchResult {
            snapshot: Some(at),
            high_watermark: Some(950),
            ..FetchResult::default()
        });
        let mut position = 0;
        for chunk in snapshot.chunks(50) {
            assert_eq!(
                test.next(),
                TailAction::Snapshot(
                    0,
                    SnapshotParams {
                        leader_epoch: 7,
                        at,
                        position
                    }
                )
            );
            let response = SnapshotChunk {
                error: None,
                position,
                size,
                bytes: Bytes::copy_from_slice(chunk),
            };
            test.machine
                .on_snapshot_chunk(test.clock.now(), &response, &test.recorder);
            position += chunk.len() as i64;
        }
        assert_eq!(test.fetches(), (0, 900, 6));
        test.sends(topics(900, 7, &["c"]), 901);
        let (image, last) = if emits_history {
            (
                "image Snapshot to 899 from 1: 2 topics",
                [
                    "record 900 of epoch 7: topic c",
                    "committed 901 (first response)",
                ]
                .as_slice(),
            )
        } else {
            ("image Snapshot to 900 from 1: 3 topics", [].as_slice())
        };
        assert_eq!(
            test.lines(),
            [&["follows 1 in epoch 7", image], last].concat()
        );
    }
}

#[test]
fn an_invalid_snapshot_is_reported_and_restarts_the_search() {
    let at = OffsetAndEpoch {
        offset: 900,
        epoch: 6,
    };
    let whole = topics(0, 0, &["a"]);
    let size = whole.len() as i64;
    let response = |position, size, chunk: &Bytes| SnapshotChunk {
        error: None,
        position,
        size,
        bytes: chunk.clone(),
    };
    let rows = [
        (
            SnapshotChunk {
                error: Some(ErrorCode(98)),
                ..SnapshotChunk::default()
            },
            "node 1 responded to FetchSnapshot with",
        ),
        (
            response(3, size, &whole),
            "received data at position 3, expected 0",
        ),
        (
            response(0, size, &Bytes::new()),
            "received no data at position 0",
        ),
        (
            response(0, size, &whole),
            "ends at 95 bytes without a footer",
        ),
        (
            response(0, 200, &Bytes::from_static(&[0; 80])),
            "has an invalid length of 0 bytes",
        ),
        (
            response(0, size, &batch(0, 0, &[leads(9, 0, 1)])),
            "invalid snapshot record: there is no topic",
        ),
    ];
    for (response, text) in rows {
        let mut test = TailFixture::following();
        test.responds(FetchResult {
            snapshot: Some(at),
            ..FetchResult::default()
        });
        test.machine
            .on_snapshot_chunk(test.clock.now(), &response, &test.recorder);
        let lines = test.lines();
        assert!(
            lines.len() == 1
                && lines[0].starts_with("no leader: node 1")
                && lines[0].contains(text),
            "{text}: {lines:?}"
        );
        assert_eq!(test.next(), TailAction::FindLeader);
        assert_eq!(
            test.machine.log.end(),
            OffsetAndEpoch::default(),
            "nothing of it is kept"
        );
    }
}

#[test]
fn a_failover_truncates_records_that_the_new_controller_lacks() {
    let mut test = TailFixture::following();
    test.sends(
        joined(&[
            elected(0, 1, 1),
            topics(1, 1, &["a"]),
            topics(2, 1, &["b", "c"]),
        ]),
        2,
    );
    test.lines();
    test.machine
        .on_leader_lost(test.clock.now(), "it closed the connection", &test.recorder);
    assert_eq!(test.next(), TailAction::FindLeader);
    test.claims_leadership(0, 1, 0);
    assert_eq!(
        test.next(),
        TailAction::FindLeader,
        "an old epoch does not count"
    );
    test.claims_leadership(1, 2, 3);
    assert_eq!(test.fetches(), (1, 4, 1));
    // Node 2 has epoch 1 only up to offset 3, followed by its own epoch.
    test.responds(FetchResult {
        diverging: Some(OffsetAndEpoch {
            offset: 3,
            epoch: 1,
        }),
        ..FetchResult::default()
    });
    assert_eq!(test.fetches(), (1, 3, 1));
    test.sends(elected(3, 3, 2), -1);
    test.sends(Bytes::new(), 1);
    test.sends(Bytes::new(), 4);
    let expected = [
        "no leader: it closed the connection",
        "follows 2 in epoch 3",
        "truncated 1 from 3 on",
        "image Truncated to 2 from 2: 2 topics",
        "record 3 of epoch 3: 2 elected",
        "committed 4",
    ];
    assert_eq!(test.lines(), expected);
}

#[test]
fn an_epoch_unknown_to_the_leader_is_truncated_at_its_start() {
    // Ours: epoch 1 up to 2, epoch 2 up to 4. The other controller knows epoch 1 up to 5 and no
    // epoch 2.
    let mut test = TailFixture::following();
    test.sends(
        joined(&[
            elected(0, 1, 1),
            topics(1, 1, &["a"]),
            elected(2, 2, 2),
            topics(3, 2, &["b"]),
        ]),
        1,
    );
    test.lines();
    test.responds(FetchResult {
        diverging: Some(OffsetAndEpoch {
            offset: 5,
            epoch: 1,
        }),
        ..FetchResult::default()
    });
    assert_eq!(
        test.lines(),
        [
            "truncated 2 from 2 on",
            "image Truncated to 1 from 1: 1 topics"
        ]
    );
    assert_eq!(test.fetches(), (0, 2, 1));
}

#[test]
fn truncating_committed_records_rereads_the_log() {
    let mut test = TailFixture::following();
    test.sends(joined(&[elected(0, 1, 1), topics(1, 1, &["a"])]), 2);
    test.lines();
    test.responds(FetchResult {
        diverging: Some(OffsetAndEpoch {
            offset: 1,
            epoch: 1,
        }),
        ..FetchResult::default()
    });
    assert_eq!(test.fetches(), (0, 0, 0));
    test.sends(joined(&[elected(0, 1, 1), topics(1, 1, &["b"])]), 2);
    assert_eq!(
        test.lines(),
        [
            "truncated 1 from 1 on",
            "image Reread to 1 from 1: 1 topics"
        ]
    );
}

#[test]
fn an_invalid_fetch_response_is_reported_and_restarts_the_search() {
    let whole = topics(0, 1, &["a"]);
    let mut corrupt = whole.to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    let rows = [
        (
            FetchResult {
                error: Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                ..FetchResult::default()
            },
            "node 1 responded to Fetch with",
        ),
        (
            FetchResult {
                records: corrupt.into(),
                ..FetchResult::default()
            },
            "checksum mismatch",
        ),
        (
            FetchResult {
                records: whole.slice(..70),
                ..FetchResult::default()
            },
            "no complete new record in 70 bytes",
        ),
        (
            FetchResult {
                records: topics(4, 1, &["a"]),
                ..FetchResult::default()
            },
            "a batch begins at offset 4, expected 0",
        ),
        (
            FetchResult {
                diverging: Some(OffsetAndEpoch {
                    offset: 3,
                    epoch: 0,
                }),
                ..FetchResult::default()
            },
            "divergence at offset 3, at or beyond the local end offset 0",
        ),
    ];
    for (response, text) in rows {
        let mut test = TailFixture::following();
        test.responds(response);
        let lines = test.lines();
        assert!(
            lines.len() == 1 && lines[0].starts_with("no leader:") && lines[0].contains(text),
            "{text}: {lines:?}"
        );
        assert_eq!(test.next(), TailAction::FindLeader);
    }
}

#[test]
fn an_invalid_record_is_reported_and_skipped() {
    let mut test = TailFixture::following();
    let invalid = batch(
        1,
        1,
        &[
            leads(9, 0, 1),
            MetadataRecord::Other { api_key: 14 },
            MetadataRecord::NoOp,
        ],
    );
    test.sends(elected(0, 1, 1), 1);
    test.lines();
    test.sends(invalid, 4);
    let no_topic =
        "record 1 of epoch 1: refused, there is no topic 00000000-0000-0000-0000-000000000009";
    let expected = [
        no_topic,
        "record 2 of epoch 1: nothing",
        "record 3 of epoch 1: nothing",
        "committed 4",
    ];
    assert_eq!(test.lines(), expected);
    assert_eq!(
        test.machine.skipped(),
        &Skipped {
            by_kind: [(14, 1)].into(),
            refused: 1
        }
    );
}

#[test]
fn an_aborted_transaction_is_rolled_back() {
    let mut test = TailFixture::following();
    test.sends(joined(&[elected(0, 1, 1), topics(1, 1, &["a"])]), 2);
    test.lines();
    let transaction = [
        MetadataRecord::BeginTransaction { name: None },
        topic("b", 9),
        MetadataRecord::AbortTransaction { reason: None },
    ];
    test.sends(
        joined(&[batch(2, 1, &transaction), topics(5, 1, &["c"])]),
        4,
    );
    let expected = [
        "record 2 of epoch 1: nothing",
        "record 3 of epoch 1: topic b",
        "record 4 of epoch 1: TransactionAborted",
        "record 5 of epoch 1: topic c",
        "image Truncated to 5 from 1: 2 topics",
        "committed 4",
    ];
    assert_eq!(test.lines(), expected);
}

#[test]
fn uncommitted_records_cause_a_leader_check_once_a_second() {
    let mut test = TailFixture::following();
    test.sends(elected(0, 1, 1), 1);
    test.sends(topics(1, 1, &["a"]), 1);
    let checks = |test: &mut TailFixture| test.machine.take_leader_check(test.clock.now());
    test.advance(999);
    assert!(!checks(&mut test));
    test.advance(1);
    assert!(checks(&mut test) && !checks(&mut test), "once");
    test.claims_leadership(0, 1, 1);
    test.machine
        .on_not_leader(test.clock.now(), 1, "not I".to_owned(), &test.recorder);
    assert!(test.machine.still_fetches(0, 1), "it still leads");
    test.advance(1_000);
    assert!(checks(&mut test));
    test.lines();
    test.claims_leadership(2, 3, 2);
    assert!(!test.machine.still_fetches(0, 1));
    assert_eq!(
        (test.fetches(), test.lines()),
        ((2, 2, 1), vec!["follows 3 in epoch 2".to_owned()])
    );
    // A commit restarts the one-second wait for the remaining records.
    test.advance(900);
    test.sends(topics(2, 2, &["b"]), 2);
    test.advance(900);
    assert!(!checks(&mut test));
}

#[test]
fn a_leaderless_quorum_is_reported_after_all_controllers_are_queried() {
    let mut test = TailFixture::new(false);
    let not_leader = |test: &mut TailFixture, address| {
        test.machine.on_not_leader(
            test.clock.now(),
            address,
            format!("{address} does not"),
            &test.recorder,
        );
    };
    for address in [0, 1, 1] {
        not_leader(&mut test, address);
    }
    assert_eq!(
        (test.next(), test.lines().len()),
        (TailAction::FindLeader, 0)
    );
    not_leader(&mut test, 2);
    not_leader(&mut test, 0);
    assert_eq!(
        test.lines(),
        ["no leader: the quorum has no leader: 0 does not; 1 does not; 2 does not"]
    );
    test.claims_leadership(1, 2, 4);
    test.machine
        .on_leader_lost(test.clock.now(), "gone", &test.recorder);
    test.claims_leadership(0, 1, 3);
    not_leader(&mut test, 1);
    not_leader(&mut test, 2);
    assert_eq!(
        test.lines(),
        ["follows 2 in epoch 4", "no leader: gone"],
        "the loss was already reported"
    );
}

#[test]
fn a_leader_that_rejects_fetches_is_retried_with_exponential_backoff() {
    let mut test = TailFixture::following();
    let mut pauses = Vec::new();
    for _ in 0..10 {
        test.responds(FetchResult {
            error: Some(ErrorCode::FENCED_LEADER_EPOCH),
            ..FetchResult::default()
        });
        if let TailAction::Pause(until) = test.next() {
            let pause = until.since(test.clock.now());
            pauses.push(pause.as_millis());
            test.clock.advance(pause);
        }
        assert_eq!(test.next(), TailAction::FindLeader);
        test.claims_leadership(0, 1, 1);
    }
    assert_eq!(
        pauses,
        [50, 100, 200, 400, 800, 1_600, 3_200, 6_400, 6_400],
        "the first loss is no reason to pause"
    );
    test.sends(elected(0, 1, 1), 1);
    test.machine
        .on_leader_lost(test.clock.now(), "gone", &test.recorder);
    assert_eq!(
        test.next(),
        TailAction::FindLeader,
        "something good came between"
    );
}

#[test]
fn the_number_of_uncommitted_records_is_limited() {
    let mut test = TailFixture::following();
    let mut offset = 0;
    for round in 0..21 {
        let names: Vec<String> = (0..10_000)
            .map(|number| format!("topic-{round}-{number}"))
            .collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        assert!(
            !test
                .lines()
                .iter()
                .any(|line| line.starts_with("no leader")),
            "after {offset} records"
        );
        test.sends(topics(offset, 1, &names), -1);
        offset += 10_000;
    }
    let last = test.lines().pop().unwrap();
    assert!(
        last.starts_with("no leader:")
            && last.contains("more than 200000 records without committing one"),
        "{last}"
    );
    assert_eq!(test.next(), TailAction::FindLeader);
}
