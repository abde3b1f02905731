//! A property test against a model quorum: after any sequence of writes, commits, elections,
//! truncations and fetches, the reported events reproduce the log.

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;

use super::recorder::EventRecorder;
use super::*;
use crate::raft::fetch::{FetchResult, SnapshotChunk};
use crate::raft::image::Image;
use crate::raft::local_log::OffsetAndEpoch;
use crate::raft::record::{ControlRecord, MetadataRecord};
use crate::raft::sample::{batch, control_batch, topic};
use chaos_common::clock::Clock;

/// The active controller's log. A `None` record is the leader change that starts an epoch.
#[derive(Debug, Default)]
struct ModelQuorum {
    log: Vec<(i32, Option<MetadataRecord>)>,
    epoch: i32,
    high_watermark: usize,
    /// The log start offset. Earlier records are in a snapshot.
    start: usize,
}

#[derive(Clone, Debug)]
enum Step {
    Write(u8),
    Commit(prop::sample::Index),
    /// Another controller takes over and keeps this much of the uncommitted log.
    Elect(prop::sample::Index),
    /// A snapshot replaces the start of the log.
    Snapshot(prop::sample::Index),
    Fetch,
    Lose,
}

impl ModelQuorum {
    fn apply(&mut self, step: &Step) {
        match step {
            Step::Write(number) if self.epoch > 0 => {
                self.log.push((
                    self.epoch,
                    Some(topic(
                        &format!("topic-{}-{number}", self.log.len()),
                        self.log.len() as u128,
                    )),
                ));
            }
            Step::Commit(index) => {
                self.high_watermark += index.index(self.log.len() - self.high_watermark + 1);
            }
            Step::Elect(index) => self
                .elect(self.high_watermark + index.index(self.log.len() - self.high_watermark + 1)),
            Step::Snapshot(index) => {
                self.start += index.index(self.high_watermark - self.start + 1);
            }
            _ => {}
        }
    }

    /// Elects another controller, whose log has `kept` records.
    fn elect(&mut self, kept: usize) {
        self.log.truncate(kept);
        self.epoch += 1;
        self.log.push((self.epoch, None));
    }

    /// The end of the largest epoch that is at most `epoch`, like Java's `endOffsetForEpoch`.
    fn end_of(&self, epoch: i32) -> OffsetAndEpoch {
        let end = self
            .log
            .iter()
            .position(|(record_epoch, _)| *record_epoch > epoch)
            .unwrap_or(self.log.len());
        OffsetAndEpoch {
            offset: end as i64,
            epoch: if end == 0 { 0 } else { self.log[end - 1].0 },
        }
    }

    fn epoch_before(&self, offset: usize) -> i32 {
        if offset == 0 {
            0
        } else {
            self.log[offset - 1].0
        }
    }

    /// Follows Java's `validateOffsetAndEpoch` and its use in `KafkaRaftClient`.
    fn fetch(&self, params: &FetchParams) -> FetchResult {
        let high_watermark = Some(self.high_watermark as i64);
        let from = params.from;
        let earliest = OffsetAndEpoch {
            offset: self.start as i64,
            epoch: self.epoch_before(self.start),
        };
        let is_before = from.offset < earliest.offset
            || (from.offset == earliest.offset && from.epoch != earliest.epoch);
        if self.start > 0 && (is_before || from.epoch < earliest.epoch) {
            return FetchResult {
                snapshot: Some(earliest),
                high_watermark,
                ..FetchResult::default()
            };
        }
        if from.offset > 0 {
            let end = self.end_of(from.epoch);
            if end.epoch != from.epoch || end.offset < from.offset {
                return FetchResult {
                    diverging: Some(end),
                    high_watermark,
                    ..FetchResult::default()
                };
            }
        }
        let mut records = BytesMut::new();
        for (offset, (epoch, record)) in self
            .log
            .iter()
            .enumerate()
            .skip(from.offset as usize)
            .take(4)
        {
            records.extend_from_slice(&batch_of(offset, *epoch, record.as_ref()));
        }
        FetchResult {
            records: records.freeze(),
            high_watermark,
            ..FetchResult::default()
        }
    }

    fn snapshot(&self, params: &SnapshotParams) -> SnapshotChunk {
        let mut whole = control_batch(
            0,
            0,
            &ControlRecord::SnapshotHeader {
                last_contained_timestamp_ms: 1,
            },
        )
        .to_vec();
        for (epoch, record) in self.log[..params.at.offset as usize]
            .iter()
            .filter(|(_, record)| record.is_some())
        {
            whole.extend_from_slice(&batch_of(1, *epoch, record.as_ref()));
        }
        whole.extend_from_slice(&control_batch(2, 0, &ControlRecord::SnapshotFooter));
        let from = params.position as usize;
        let size = whole.len() as i64;
        let bytes = Bytes::copy_from_slice(&whole[from..whole.len().min(from + 100)]);
        SnapshotChunk {
            error: None,
            position: params.position,
            size,
            bytes,
        }
    }

    fn image(&self) -> Image {
        let mut image = Image::default();
        for record in self.log.iter().filter_map(|(_, record)| record.as_ref()) {
            drop(image.replay(record).unwrap());
        }
        image
    }
}

fn batch_of(offset: usize, epoch: i32, record: Option<&MetadataRecord>) -> Bytes {
    match record {
        Some(record) => batch(offset as i64, epoch, std::slice::from_ref(record)),
        None => control_batch(
            offset as i64,
            epoch,
            &ControlRecord::LeaderChange {
                leader: BrokerId(epoch),
            },
        ),
    }
}

/// Performs the machine's next action. The leader's node ID equals its epoch, and there is only one
/// address.
fn serve(quorum: &ModelQuorum, machine: &mut TailMachine, clock: &Clock, recorder: &EventRecorder) {
    let now = clock.now();
    match machine.next(now) {
        TailAction::FindLeader if quorum.epoch > 0 => {
            machine.on_leader_claim(
                now,
                0,
                BrokerId(quorum.epoch),
                LeaderEpoch(quorum.epoch),
                recorder,
            );
        }
        TailAction::FindLeader => {
            machine.on_not_leader(now, 0, "no leader yet".to_owned(), recorder);
        }
        TailAction::Pause(until) => clock.advance(until.since(now)),
        TailAction::Fetch(_, params) if params.leader_epoch != quorum.epoch => {
            machine.on_leader_lost(now, "it leads no more", recorder);
        }
        TailAction::Snapshot(_, params) if params.leader_epoch != quorum.epoch => {
            machine.on_leader_lost(now, "it leads no more", recorder);
        }
        TailAction::Fetch(_, params) => machine.on_fetch(now, quorum.fetch(&params), recorder),
        TailAction::Snapshot(_, params) => {
            machine.on_snapshot_chunk(now, &quorum.snapshot(&params), recorder);
        }
    }
    clock.advance(Duration::from_millis(1));
}

fn step() -> impl Strategy<Value = Step> {
    let index = any::<prop::sample::Index>;
    prop_oneof![
        4 => any::<u8>().prop_map(Step::Write),
        3 => index().prop_map(Step::Commit),
        1 => index().prop_map(Step::Elect),
        1 => index().prop_map(Step::Snapshot),
        8 => Just(Step::Fetch),
        1 => Just(Step::Lose),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    fn the_emitted_events_reproduce_the_log(
        steps in prop::collection::vec(step(), 0..120), emits_history in any::<bool>()
    ) {
        let clock = Clock::manual();
        let recorder = EventRecorder::default();
        let mut quorum = ModelQuorum::default();
        let mut machine = TailMachine::new(1, emits_history, clock.now());
        for step in &steps {
            quorum.apply(step);
            match step {
                Step::Fetch => serve(&quorum, &mut machine, &clock, &recorder),
                Step::Lose => {
                    machine.on_leader_lost(clock.now(), "the connection broke", &recorder);
                }
                _ => {}
            }
        }
        quorum.elect(quorum.log.len());
        quorum.high_watermark = quorum.log.len();
        for _ in 0..300 {
            serve(&quorum, &mut machine, &clock, &recorder);
        }
        prop_assert_eq!(machine.log.end().offset as usize, quorum.log.len());
        prop_assert_eq!(&recorder.image(), &quorum.image());
        prop_assert_eq!(machine.log.committed(), &quorum.image());
        for record in recorder.records() {
            let (epoch, expected) = &quorum.log[record.offset as usize];
            prop_assert_eq!(record.controller_epoch.0, *epoch);
            match expected {
                Some(expected) => prop_assert_eq!(
                    &record.entry,
                    &crate::raft::LogEntry::Metadata(expected.clone())
                ),
                None => prop_assert!(matches!(
                    record.entry,
                    crate::raft::LogEntry::Control(_)
                )),
            }
        }
        prop_assert_eq!(recorder.committed() as usize, quorum.log.len());
    }
}
