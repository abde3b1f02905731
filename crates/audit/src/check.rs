//! Compares one partition's log with the ledger. No I/O: `reader` supplies the batches.
//!
//! A record's payload identifies its producer (`load::payload`). A record with a bad checksum
//! cannot be attributed, so the original counts as missing.

use std::ops::Range;

use rustc_hash::FxHashMap;

use super::consumed::shape::LogShape;
use super::ledger::{Index, Outcomes};
use super::lost::{self, EpochSpans, FoundRecord};
use super::sequences::Sequences;
use chaos_common::ids::{LeaderEpoch, TopicId, TopicPartition};
use chaos_common::ordering::Order;
use chaos_kafka::wire::log::{LogBatch, RecordEntry};
use chaos_load::payload;
use chaos_recording::audit::{
    AuditCounts, AuditPair, AuditPartition, EpochStart, LostPlace, LostRecords,
};

/// Maximum leader epochs stored per log. Later epochs count as the last stored one.
pub(super) const EPOCHS_MAX: usize = 1_000;

/// The incremental audit of one partition's log.
#[derive(Debug)]
pub(crate) struct PartitionCheck {
    partition: TopicPartition,
    topic_id: Option<TopicId>,
    next_offset: i64,
    summary: AuditPartition,
    /// Keyed by the producer's position in the index.
    found: FxHashMap<usize, ProducerRecords>,
    /// Only if the run has consumer groups or transactions.
    shape: Option<LogShape>,
    /// Whether the plan's producers have used the partition; known from the first batch on.
    has_producers: Option<bool>,
    /// Whether compaction explains the offsets without a record.
    pub(super) is_compacted: bool,
}

#[derive(Debug, Default)]
struct ProducerRecords {
    sequences: Sequences,
    highest: Option<u32>,
    duplicated: u64,
    out_of_order: u64,
    segments: EpochSpans,
    /// The sequence numbers between two neighbours in the log, with the number of offsets without a
    /// record between them.
    gaps: Vec<(Range<u32>, u64)>,
    /// The offsets without a record before its latest record.
    missing_offsets: u64,
}

/// The audit result of a partition.
#[derive(Debug)]
pub(crate) struct PartitionFindings {
    /// Summary of the log.
    pub(crate) partition: AuditPartition,
    /// Producers that wrote to the partition or reported outcomes for it.
    pub(crate) pairs: Vec<AuditPair>,
    /// Ranges of lost records, up to the requested limit.
    pub(crate) lost: Vec<LostRecords>,
    /// Number of lost records outside those ranges.
    pub(crate) lost_unlisted: u64,
    /// `None` unless a consumer group or a transaction is audited against the partition.
    pub(super) shape: Option<LogShape>,
}

impl PartitionCheck {
    /// Starts the audit of a log that begins at `log_start_offset`.
    pub(crate) fn new(partition: TopicPartition, log_start_offset: i64) -> Self {
        let summary = AuditPartition::empty(partition.clone(), log_start_offset);
        Self {
            partition,
            topic_id: None,
            next_offset: log_start_offset,
            summary,
            found: FxHashMap::default(),
            shape: None,
            has_producers: None,
            is_compacted: false,
        }
    }

    /// Identifies the topic, so that records which the plan deleted from it do not count as lost.
    pub(super) fn with_topic_id(self, id: TopicId) -> Self {
        Self {
            topic_id: Some(id),
            ..self
        }
    }

    /// Also collects what the audit of consumer groups and transactions needs.
    pub(super) fn with_shape(self, index: &Index) -> Self {
        Self {
            shape: index
                .claims
                .sampled_offsets(&self.partition)
                .map(LogShape::new),
            ..self
        }
    }

    /// The first offset not yet seen. Earlier records are ignored.
    pub(crate) fn next_offset(&self) -> i64 {
        self.next_offset
    }

    pub(super) fn has_gaps(&self) -> bool {
        self.summary.missing_offsets > 0
    }

    /// Processes the log's next batch.
    pub(crate) fn batch(&mut self, batch: &LogBatch, index: &Index) {
        if batch.next_offset <= self.next_offset {
            return;
        }
        let epoch = LeaderEpoch(batch.leader_epoch);
        self.epoch(epoch, batch.base_offset.max(self.next_offset));
        let mut seen = 0_u64;
        let has_producers = *self
            .has_producers
            .get_or_insert_with(|| index.on(&self.partition).next().is_some());
        let is_forwarded = index
            .claims
            .apps
            .has_written(&self.partition, batch, has_producers);
        for entry in batch.entries() {
            match entry {
                // The first batch of a response, or of a log whose start was deleted, may begin
                // before the requested offset.
                Ok(RecordEntry { record, .. }) if record.offset < self.next_offset => {}
                Ok(entry @ RecordEntry { record, .. }) => {
                    self.count_gap(record.offset);
                    self.next_offset = record.offset + 1;
                    seen += 1;
                    match &mut self.shape {
                        Some(shape) if batch.is_control => {
                            shape.marker(&record, batch.txn_producer_id);
                        }
                        Some(shape) => shape.record(&entry, batch.txn_producer_id),
                        None => {}
                    }
                    if !batch.is_control && is_forwarded {
                        self.summary.foreign += 1;
                    } else if !batch.is_control
                        && record.key.and_then(payload::source_of_copy).is_none()
                    {
                        self.record(payload::identity(&entry), record.offset, epoch, index);
                    }
                }
                // The batch checksum is valid, so a client wrote it malformed. The remaining
                // records cannot be parsed.
                Err(_) => {
                    let rest = batch.next_offset - self.next_offset;
                    self.summary.corrupt += rest.unsigned_abs();
                    seen += rest.unsigned_abs();
                    self.next_offset = batch.next_offset;
                }
            }
        }
        *if batch.is_control {
            &mut self.summary.control_records
        } else {
            &mut self.summary.records
        } += seen;
        self.count_gap(batch.next_offset);
        self.next_offset = batch.next_offset;
    }

    /// Counts the offsets up to `offset` as gaps.
    fn count_gap(&mut self, offset: i64) {
        self.summary.missing_offsets += u64::try_from(offset - self.next_offset).unwrap_or(0);
        self.next_offset = self.next_offset.max(offset);
    }

    fn epoch(&mut self, epoch: LeaderEpoch, start_offset: i64) {
        let epochs = &mut self.summary.epochs;
        if epochs.last().is_none_or(|last| last.epoch != epoch) && epochs.len() < EPOCHS_MAX {
            epochs.push(EpochStart {
                epoch,
                start_offset,
            });
        }
    }

    fn record(
        &mut self,
        identity: Option<payload::Identity>,
        offset: i64,
        epoch: LeaderEpoch,
        index: &Index,
    ) {
        let Some(identity) = identity else {
            self.summary.foreign += 1;
            return;
        };
        match identity.is_intact {
            Some(true) => {}
            Some(false) => {
                self.summary.corrupt += 1;
                return;
            }
            None => self.summary.unchecked += 1,
        }
        let number = identity
            .sequence
            .and_then(|sequence| u32::try_from(sequence).ok());
        let author = identity.group_hash.map(|hash| (hash, identity.producer));
        let known = author.and_then(|author| index.place_of(author)).zip(number);
        let Some((position, sequence)) = known else {
            self.summary.foreign += 1;
            return;
        };
        let found = self.found.entry(position).or_default();
        found.note_gap(sequence, self.summary.missing_offsets);
        found.add(
            sequence,
            epoch,
            FoundRecord {
                sequence,
                offset,
                due_us: identity.due_us,
            },
        );
    }

    /// Ends the log at `end_offset` and compares it with the reported outcomes. Returns at most
    /// `lost_max` ranges of lost records.
    pub(crate) fn finish(
        mut self,
        end_offset: i64,
        index: &Index,
        lost_max: usize,
    ) -> PartitionFindings {
        self.count_gap(end_offset);
        self.summary.end_offset = self.next_offset;
        let shape = self.shape.take().map(|shape| {
            let offsets =
                self.summary.log_start_offset.unsigned_abs()..self.next_offset.unsigned_abs();
            let epochs = self
                .summary
                .epochs
                .iter()
                .map(|epoch| epoch.start_offset.unsigned_abs())
                .collect();
            shape.finish(offsets, epochs)
        });
        let mut pairs = Vec::new();
        let mut lost = Vec::new();
        let mut lost_unlisted = 0;
        // Each offset that the plan deleted accounts for at most one record that precedes its
        // producer's first remaining record.
        let deleted_before = self
            .topic_id
            .and_then(|id| index.deleted.get(&(id, self.partition.partition)));
        let mut deletable = deleted_before.map_or(0, |before| {
            self.summary.log_start_offset.min(*before) as usize
        });
        let mut compactable = if self.is_compacted {
            self.summary.missing_offsets as usize
        } else {
            0
        };
        for (position, outcomes) in index.on(&self.partition) {
            let mut found = self.found.remove(&position).unwrap_or_default();
            found.note_gap(u32::MAX, self.summary.missing_offsets);
            let missing = outcomes.acknowledged.without(&found.sequences);
            let first = found
                .sequences
                .ranges()
                .next()
                .map_or(u32::MAX, |range| *range.start());
            let deleted: Sequences = missing
                .ranges()
                .flatten()
                .take_while(|sequence| *sequence < first)
                .take(deletable)
                .collect();
            deletable -= deleted.len() as usize;
            let missing = missing.without(&deleted);
            let compacted: Sequences = found.in_gaps(&missing).take(compactable).collect();
            compactable -= compacted.len() as usize;
            let missing = missing.without(&compacted);
            let producer = index.producer(position);
            let ranges =
                lost::lost_ranges(producer, &missing, outcomes, &found.segments, &self.summary)
                    .take(lost_max - lost.len());
            let reported: Vec<LostRecords> = ranges.collect();
            lost_unlisted += missing.len()
                - reported
                    .iter()
                    .map(|lost_range| lost_range.records)
                    .sum::<u64>();
            lost.extend(reported);
            pairs.push(self.pair(position, outcomes, &found, missing.len(), index));
        }
        // Producers that have records here but reported no outcomes.
        for (position, found) in std::mem::take(&mut self.found) {
            pairs.push(self.pair(position, &Outcomes::default(), &found, 0, index));
        }
        pairs.shrink_to_fit();
        pairs.order_by(|left, right| {
            (&left.group, left.producer).cmp(&(&right.group, right.producer))
        });
        PartitionFindings {
            partition: self.summary,
            pairs,
            lost,
            lost_unlisted,
            shape,
        }
    }

    /// Finishes the audit of a partition that no longer exists.
    pub(super) fn finish_deleted(self, index: &Index, lost_max: usize) -> PartitionFindings {
        let mut findings = self.finish(0, index, lost_max);
        for lost in &mut findings.lost {
            lost.place = LostPlace::NoPartition;
        }
        findings
    }

    fn pair(
        &self,
        position: usize,
        outcomes: &Outcomes,
        found: &ProducerRecords,
        lost: u64,
        index: &Index,
    ) -> AuditPair {
        let producer = index.producer(position);
        // Records that failed before a partition was assigned may be on any partition.
        let unassigned = index.without_partition(position, &self.partition.topic);
        let failed_found = found.sequences.count_in(outcomes.failed())
            + unassigned.map_or(0, |failed| found.sequences.count_in(failed.failed()));
        let indeterminate_found = found.sequences.count_in(outcomes.indeterminate());
        let in_any =
            found.sequences.count_in(&outcomes.acknowledged) + failed_found + indeterminate_found;
        let counts = AuditCounts {
            acknowledged: outcomes.acknowledged.len(),
            found: found.sequences.len(),
            lost,
            duplicated: found.duplicated,
            out_of_order: found.out_of_order,
            failed: outcomes.failed().len(),
            failed_found,
            indeterminate: outcomes.indeterminate().len(),
            indeterminate_found,
            unreported_found: found.sequences.len().saturating_sub(in_any),
        };
        let TopicPartition { topic, partition } = self.partition.clone();
        AuditPair {
            group: producer.group.clone(),
            producer: producer.producer,
            topic,
            partition,
            counts,
        }
    }
}

impl ProducerRecords {
    fn note_gap(&mut self, next_sequence: u32, missing_offsets: u64) {
        let first = self.highest.map_or(0, |highest| highest.saturating_add(1));
        if missing_offsets > self.missing_offsets && next_sequence >= first {
            self.gaps
                .push((first..next_sequence, missing_offsets - self.missing_offsets));
            self.missing_offsets = missing_offsets;
        }
    }

    /// The missing records that each have an offset without a record in their place. Compaction
    /// leaves those, and truncation does not.
    fn in_gaps(&self, missing: &Sequences) -> impl Iterator<Item = u32> {
        let mut gaps = self.gaps.iter().cloned().peekable();
        missing.ranges().flatten().filter_map(move |sequence| {
            while gaps
                .next_if(|(sequences, offsets)| sequences.end <= sequence || *offsets == 0)
                .is_some()
            {}
            let (_, offsets) = gaps
                .peek_mut()
                .filter(|(sequences, _)| sequences.contains(&sequence))?;
            *offsets -= 1;
            Some(sequence)
        })
    }

    fn add(&mut self, sequence: u32, epoch: LeaderEpoch, record: FoundRecord) {
        if !self.sequences.insert(sequence) {
            self.duplicated += 1;
            return;
        }
        if self.highest.is_some_and(|highest| sequence < highest) {
            self.out_of_order += 1;
        }
        self.highest = self.highest.max(Some(sequence));
        self.segments.add(epoch, record);
    }
}
