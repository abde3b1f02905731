//! Handles the active controller's responses: records, commits, divergence and snapshot chunks.

use bytes::Bytes;

use super::{ActiveController, TailMachine, TailState};
use crate::raft::event::{ImageReason, TailEvent, TailObserver, TailRecord};
use crate::raft::fetch::{FetchResult, SnapshotChunk};
use crate::raft::image::Change;
use crate::raft::local_log::{LocalLog, OffsetAndEpoch};
use crate::raft::snapshot::SnapshotReader;
use crate::wire::log::next_batch;
use chaos_common::clock::Moment;

/// The limit on uncommitted records. An active controller that has lost its quorum resigns long
/// before reaching it.
const PENDING_MAX: usize = 200_000;

impl TailMachine {
    pub(in crate::raft) fn on_fetch(
        &mut self,
        now: Moment,
        response: FetchResult,
        observer: &dyn TailObserver,
    ) {
        let TailState::Fetching(leader) = self.state else {
            return;
        };
        if let Some(code) = response.error {
            return self.on_leader_lost(
                now,
                &format!("node {} responded to Fetch with {code}", leader.node),
                observer,
            );
        }
        if let Some(at) = response.snapshot {
            self.state = TailState::Loading(leader, Box::new(SnapshotReader::new(at)));
            return;
        }
        if let Some(diverging) = response.diverging {
            return self.on_divergence(now, leader, diverging, observer);
        }
        if let Err(why) = self.append(now, leader, response.records, observer) {
            return self.on_leader_lost(
                now,
                &format!("node {} sent invalid log data: {why}", leader.node),
                observer,
            );
        }
        self.failures = 0;
        if let Some(high_watermark) = response.high_watermark {
            self.commit(now, leader, high_watermark, observer);
        }
        self.last_response_at = Some(now);
        self.uncommitted_since =
            (self.log.pending() > 0).then(|| self.uncommitted_since.unwrap_or(now));
        if self.log.pending() > PENDING_MAX {
            self.reset();
            self.on_leader_lost(
                now,
                &format!(
                    "node {} has sent more than {PENDING_MAX} records without committing one",
                    leader.node
                ),
                observer,
            );
        }
    }

    fn append(
        &mut self,
        now: Moment,
        leader: ActiveController,
        mut records: Bytes,
        observer: &dyn TailObserver,
    ) -> Result<(), String> {
        let response_bytes = records.len();
        let end = self.log.end();
        if self.emits_history && self.image_due.is_some() {
            self.emit_image(now, leader, observer);
        }
        let is_emitting = self.image_due.is_none();
        let mut is_aborted = false;
        let mut emit = |record: &TailRecord| {
            // A rejected record is missing from the image that follows, so it is reported even
            // before that image.
            if is_emitting || matches!(record.change, Change::Refused { .. }) {
                observer.event(now, &TailEvent::Record(record));
                is_aborted |= record.change == Change::TransactionAborted;
            }
        };
        while let Some(batch) = next_batch(&mut records).map_err(|error| error.to_string())? {
            self.log
                .append(&batch, &mut emit)
                .map_err(|error| error.to_string())?;
        }
        if is_aborted {
            self.emit_latest(now, leader, observer);
        }
        if response_bytes > 0 && self.log.end() == end {
            return Err(format!("no complete new record in {response_bytes} bytes"));
        }
        Ok(())
    }

    /// A newly elected controller may report a lower high watermark than its predecessor. The
    /// higher one is kept.
    fn commit(
        &mut self,
        now: Moment,
        leader: ActiveController,
        high_watermark: i64,
        observer: &dyn TailObserver,
    ) {
        let has_advanced = self.log.commit(high_watermark);
        if self.image_due.is_none() && has_advanced {
            self.uncommitted_since = None;
            let high_watermark = self.log.committed_to();
            observer.event(
                now,
                &TailEvent::Committed {
                    high_watermark,
                    not_before: self.last_response_at,
                },
            );
        } else if self.image_due.is_some() && self.log.end().offset >= high_watermark {
            self.emit_image(now, leader, observer);
        }
    }

    /// Reports the committed image, and then each uncommitted record.
    fn emit_image(&mut self, now: Moment, leader: ActiveController, observer: &dyn TailObserver) {
        let Some(why) = self.image_due.take() else {
            return;
        };
        let image = self.log.committed();
        let offset = self.log.committed_to() - 1;
        observer.event(
            now,
            &TailEvent::Image {
                image,
                offset,
                controller: leader.node,
                why,
            },
        );
        self.log
            .emit_pending(|record| observer.event(now, &TailEvent::Record(record)));
    }

    fn on_divergence(
        &mut self,
        now: Moment,
        leader: ActiveController,
        diverging: OffsetAndEpoch,
        observer: &dyn TailObserver,
    ) {
        let to_offset = self.log.divergence(diverging.epoch, diverging.offset);
        let end = self.log.end().offset;
        if to_offset >= end {
            let why = format!(
                "node {} reports log divergence at offset {to_offset}, at or beyond the local end \
                 offset {end}",
                leader.node
            );
            return self.on_leader_lost(now, &why, observer);
        }
        let is_emitting = self.image_due.is_none();
        let emit_truncation = |records: u64| {
            if is_emitting {
                observer.event(now, &TailEvent::Truncated { to_offset, records });
            }
        };
        if to_offset < self.log.committed_to() {
            emit_truncation(u64::try_from(end - to_offset).unwrap_or(0));
            return self.reset();
        }
        emit_truncation(self.log.truncate(to_offset));
        self.uncommitted_since = self.uncommitted_since.filter(|_| self.log.pending() > 0);
        if is_emitting {
            self.emit_latest(now, leader, observer);
        }
    }

    /// Reports the latest image after reported records were withdrawn.
    fn emit_latest(&self, now: Moment, leader: ActiveController, observer: &dyn TailObserver) {
        let image = self.log.latest();
        let offset = self.log.end().offset - 1;
        observer.event(
            now,
            &TailEvent::Image {
                image,
                offset,
                controller: leader.node,
                why: ImageReason::Truncated,
            },
        );
    }

    fn reset(&mut self) {
        self.log = LocalLog::default();
        self.image_due = Some(ImageReason::Reread);
        self.uncommitted_since = None;
    }

    pub(in crate::raft) fn on_snapshot_chunk(
        &mut self,
        now: Moment,
        response: &SnapshotChunk,
        observer: &dyn TailObserver,
    ) {
        let TailState::Loading(leader, snapshot) = &mut self.state else {
            return;
        };
        let leader = *leader;
        if let Some(code) = response.error {
            return self.on_leader_lost(
                now,
                &format!(
                    "node {} responded to FetchSnapshot with {code}",
                    leader.node
                ),
                observer,
            );
        }
        match snapshot.push(response.position, response.size, &response.bytes) {
            Ok(false) => {}
            Ok(true) => {
                if let TailState::Loading(_, snapshot) =
                    std::mem::replace(&mut self.state, TailState::Fetching(leader))
                {
                    self.withdraw_pending(now, observer);
                    self.log = LocalLog::loaded(snapshot.image, snapshot.at, snapshot.skipped);
                    self.image_due = Some(ImageReason::Snapshot);
                    self.uncommitted_since = None;
                }
            }
            Err(error) => self.on_leader_lost(
                now,
                &format!("node {} sent an invalid snapshot: {error}", leader.node),
                observer,
            ),
        }
    }

    /// Withdraws the reported uncommitted records, because a snapshot does not show which of them
    /// it contains.
    fn withdraw_pending(&self, now: Moment, observer: &dyn TailObserver) {
        let records = self.log.pending() as u64;
        if self.image_due.is_none() && records > 0 {
            observer.event(
                now,
                &TailEvent::Truncated {
                    to_offset: self.log.committed_to(),
                    records,
                },
            );
        }
    }
}
