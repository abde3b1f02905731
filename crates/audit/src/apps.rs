//! Audits applications. No I/O.
//!
//! Each batch acknowledged on the wire must be in the log at its offset. If the application prints
//! verifiable-client lines, each reported value must be in the log exactly once, and a consumer
//! must have reported every offset between its first and its last.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::ops::Range;

use parking_lot::Mutex;
use roaring::RoaringTreemap;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::batch_header::BatchHeader;
use chaos_kafka::wire::log::LogBatch;
use chaos_recording::apps::{AppAudit, AppEvent};
use chaos_recording::event::Event;

/// Maximum batches and reported values stored per application: about 250 MB.
const STORED_MAX: usize = 5_000_000;

/// Maximum records per application that are checked for duplicates: 400 MB.
const RECORDS_MAX: u64 = 50_000_000;

fn is_commit_marker(batch: &LogBatch) -> bool {
    batch
        .records()
        .flatten()
        .next()
        .is_some_and(|marker| marker.commits() == Some(true))
}

/// Counts the records of `selected` with the same key and value as another one in their topic.
fn identical(seen: &[(&TopicName, &AppRecords)], selected: impl Fn(&Hashes) -> Vec<&[u64]>) -> u64 {
    let of_topic = |logs: &[(&TopicName, &AppRecords)]| {
        let lists = logs.iter().flat_map(|(_, seen)| selected(&seen.records));
        let mut hashes = Vec::from_iter(lists.flatten().copied());
        hashes.sort_unstable();
        hashes.windows(2).filter(|pair| pair[0] == pair[1]).count() as u64
    };
    seen.chunk_by(|previous, next| previous.0 == next.0)
        .map(of_topic)
        .sum()
}

fn value_hash(value: &[u8]) -> u64 {
    FxBuildHasher.hash_one(value)
}

/// The acknowledgements that one application received, and the outcomes that it reported.
#[derive(Debug, Default)]
pub struct AppClaims {
    partitions: BTreeMap<TopicPartition, PartitionClaims>,
    /// By topic, then by the hash of the value.
    reported: BTreeMap<TopicName, FxHashMap<u64, ReportedValue>>,
    /// Whether a value was reported twice, in which case copies in the log prove nothing.
    has_repeats: bool,
    reprocessed: Option<u64>,
    stored: usize,
    /// Number of acknowledged records.
    records: u64,
}

#[derive(Debug, Default)]
struct PartitionClaims {
    /// Record count and content checksum, keyed by base offset and fingerprint, because offsets are
    /// reused after a truncation.
    acknowledged: FxHashMap<(i64, u64), (u32, u32)>,
    /// Records of batches that repeated the sequence numbers of another. The broker acknowledges
    /// those as retries, and stores nothing.
    displaced: u64,
    /// Fingerprints of batches that were rejected or got no response.
    indeterminate: FxHashSet<u64>,
    /// Fingerprint and content checksum of the idempotent batches in `indeterminate`.
    indeterminate_contents: FxHashSet<(u64, u32)>,
    /// The base offset and fingerprint of the first acknowledged batch.
    first: Option<(i64, u64)>,
    /// Hash of the key and value of each record that got no response, and was not sent again.
    abandoned: FxHashSet<u64>,
    consumed: RoaringTreemap,
}

impl PartitionClaims {
    fn is_acknowledged(&self, batch: &LogBatch) -> bool {
        self.acknowledged
            .contains_key(&(batch.base_offset, batch.fingerprint))
    }

    fn has_sent(&self, batch: &LogBatch) -> bool {
        self.is_acknowledged(batch) || self.indeterminate.contains(&batch.fingerprint)
    }

    /// Whether the log has a failed batch in place of the acknowledged one with this content, which
    /// reused its sequence numbers.
    fn is_displaced_by(&self, batch: &LogBatch, content: u32) -> bool {
        let stored = self
            .indeterminate
            .contains(&batch.fingerprint)
            .then(|| batch.records_crc());
        stored.is_some_and(|stored| {
            stored != content
                && self
                    .indeterminate_contents
                    .contains(&(batch.fingerprint, stored))
        })
    }
}

#[derive(Clone, Copy, Debug)]
struct ReportedValue {
    /// How often the value was reported as acknowledged. A restarted process can use its values
    /// again.
    acknowledged: u32,
    /// The process and the numeric value, if values count up as in Kafka's verifiable producer.
    sequence: Option<(u32, u64)>,
}

impl AppClaims {
    fn reserve(&mut self) -> bool {
        self.stored += 1;
        self.stored <= STORED_MAX
    }

    pub fn acknowledged(&mut self, partition: &TopicPartition, offset: i64, batch: &BatchHeader) {
        self.records += u64::from(batch.records);
        if self.reserve() {
            let claims = self.partitions.entry(partition.clone()).or_default();
            claims.first.get_or_insert((offset, batch.fingerprint));
            let (_, content) = *claims
                .acknowledged
                .entry((offset, batch.fingerprint))
                .or_insert((batch.records, batch.records_crc));
            claims.displaced += if content == batch.records_crc {
                0
            } else {
                u64::from(batch.records)
            };
        }
    }

    pub fn indeterminate(&mut self, partition: &TopicPartition, batch: &BatchHeader) {
        if self.reserve() {
            let claims = self.partitions.entry(partition.clone()).or_default();
            claims.indeterminate.insert(batch.fingerprint);
            if batch.records_crc != 0 {
                claims
                    .indeterminate_contents
                    .insert((batch.fingerprint, batch.records_crc));
            }
        }
    }

    /// `record` is the hash of its key and value.
    pub fn abandoned(&mut self, partition: &TopicPartition, record: u64) {
        let claims = self.partitions.entry(partition.clone()).or_default();
        claims.abandoned.insert(record);
    }

    pub fn reported(&mut self, process: u32, topic: TopicName, value: &str, is_acknowledged: bool) {
        let sequence = value
            .rsplit('.')
            .next()
            .and_then(|number| number.parse().ok())
            .map(|number| (process, number));
        if self.reserve() {
            let report = self
                .reported
                .entry(topic)
                .or_default()
                .entry(value_hash(value.as_bytes()))
                .and_modify(|_| self.has_repeats = true);
            report
                .or_insert(ReportedValue {
                    acknowledged: 0,
                    sequence,
                })
                .acknowledged += u32::from(is_acknowledged);
        }
    }

    pub fn consumed(&mut self, partition: TopicPartition, offsets: Range<u64>) {
        let count = offsets.end.saturating_sub(offsets.start);
        let new = self
            .partitions
            .entry(partition)
            .or_default()
            .consumed
            .insert_range(offsets);
        *self.reprocessed.get_or_insert(0) += count - new;
    }
}

#[derive(Debug, Default)]
pub struct AppAuditor {
    pub claims: BTreeMap<String, AppClaims>,
    /// For each partition, in the order of `claims`.
    seen: Mutex<BTreeMap<TopicPartition, Vec<AppRecords>>>,
}

#[derive(Debug, Default)]
struct AppRecords {
    found: u64,
    written_without_ack: u64,
    /// The abandoned records that the log does not have.
    never_written: u64,
    /// The log still has the first acknowledged batch, so no deletion has removed a later one.
    has_first: bool,
    /// See [`PartitionClaims::is_displaced_by`].
    displaced: u64,
    /// Records outside transactions or in committed ones.
    records: Hashes,
    /// Records in a transaction whose marker has not been read yet, by producer ID.
    pending: FxHashMap<i64, Hashes>,
    /// The highest number of each process so far.
    highest: FxHashMap<u32, u64>,
    first_copies: FxHashSet<u64>,
    /// The fingerprint and content checksum of its acknowledged batches.
    batches: FxHashSet<(u64, u32)>,
    out_of_order: u64,
    skipped: u64,
    has_transactions: bool,
    is_trimmed: bool,
}

#[derive(Debug, Default)]
struct Hashes {
    /// Hash of the key and value of each record that a broker acknowledged to the application.
    acknowledged: Vec<u64>,
    /// The same for the attempts that were written without an acknowledgement, or a second time.
    attempts: Vec<u64>,
    /// Hash of each value that the application reported.
    values: Vec<u64>,
}

impl Hashes {
    fn count_absent(&self, records: &FxHashSet<u64>) -> u64 {
        let mut absent = records.clone();
        for written in self.acknowledged.iter().chain(&self.attempts) {
            if absent.is_empty() {
                break;
            }
            absent.remove(written);
        }
        absent.len() as u64
    }
}

#[derive(Debug)]
pub(super) struct AppLogCheck<'a> {
    apps: &'a AppAuditor,
    partition: &'a TopicPartition,
    start: i64,
    next_offset: i64,
    /// The offsets of the batches that are absent or lack records.
    gaps: Vec<Range<i64>>,
    seen: Vec<AppRecords>,
}

impl AppLogCheck<'_> {
    pub(super) fn batch(&mut self, batch: &LogBatch) {
        let gap = self.next_offset..if batch.is_whole() {
            batch.base_offset
        } else {
            batch.next_offset
        };
        if !gap.is_empty() {
            self.gaps.push(gap);
        }
        self.next_offset = batch.next_offset;
        for (claims, seen) in self.apps.claims.values().zip(&mut self.seen) {
            let of_partition = claims.partitions.get(self.partition);
            let reported = claims.reported.get(&self.partition.topic);
            seen.has_transactions |= batch.txn_producer_id.is_some();
            if batch.is_control {
                let ended = batch
                    .txn_producer_id
                    .and_then(|producer| seen.pending.remove(&producer));
                if let Some(ended) = ended
                    && is_commit_marker(batch)
                {
                    seen.records.acknowledged.extend(ended.acknowledged);
                    seen.records.attempts.extend(ended.attempts);
                    seen.records.values.extend(ended.values);
                }
                continue;
            }
            let is_own = of_partition.is_some_and(|claims| claims.has_sent(batch))
                && claims.records <= RECORDS_MAX;
            // A client that loses its connection can also repeat a batch whose response it had not
            // read yet.
            let is_original = of_partition.is_some_and(|claims| {
                claims.is_acknowledged(batch)
                    && (claims.indeterminate.is_empty()
                        || seen
                            .batches
                            .insert((batch.fingerprint, batch.records_crc())))
            });
            let hashes = match batch.txn_producer_id {
                Some(producer) => seen.pending.entry(producer).or_default(),
                None => &mut seen.records,
            };
            if let Some(claims) = of_partition
                && batch.is_whole()
            {
                let key = (batch.base_offset, batch.fingerprint);
                seen.has_first |= claims.first == Some(key);
                let acknowledged = claims.acknowledged.get(&key);
                match acknowledged {
                    Some((records, content)) if claims.is_displaced_by(batch, *content) => {
                        seen.displaced += u64::from(*records);
                        seen.written_without_ack +=
                            (batch.next_offset - batch.base_offset).unsigned_abs();
                    }
                    Some((records, _)) => {
                        seen.found +=
                            u64::from(*records) * u64::from(batch.base_offset >= self.start);
                    }
                    None if claims.indeterminate.contains(&batch.fingerprint) => {
                        seen.written_without_ack +=
                            (batch.next_offset - batch.base_offset).unsigned_abs();
                    }
                    None => {}
                }
            }
            let consumed = of_partition.and_then(|claims| {
                Some((
                    &claims.consumed,
                    claims.consumed.min()?..claims.consumed.max()?,
                ))
            });
            for record in batch
                .records()
                .flatten()
                .take_while(|_| is_own || reported.is_some() || consumed.is_some())
            {
                if is_own {
                    let sent = if is_original {
                        &mut hashes.acknowledged
                    } else {
                        &mut hashes.attempts
                    };
                    sent.push(FxBuildHasher.hash_one((record.key, record.value)));
                }
                let offset = record.offset.unsigned_abs();
                seen.skipped +=
                    u64::from(consumed.as_ref().is_some_and(|(read, span)| {
                        span.contains(&offset) && !read.contains(offset)
                    }));
                let hash = record.value.map(value_hash);
                let Some((hash, report)) = hash
                    .zip(reported)
                    .and_then(|(hash, all)| Some((hash, all.get(&hash)?)))
                else {
                    continue;
                };
                hashes.values.push(hash);
                if let Some((process, number)) = report.sequence
                    && seen.first_copies.insert(hash)
                {
                    let highest = seen.highest.entry(process).or_insert(number);
                    seen.out_of_order += u64::from(number < *highest);
                    *highest = number.max(*highest);
                }
            }
        }
    }

    /// Batches before the start of the log were removed by retention or DeleteRecords, not lost. So
    /// were those in a compacted log's gaps.
    pub(super) fn finish(mut self, is_compacted: bool) {
        let is_removed = |offset: i64| {
            let gap = self
                .gaps
                .get(self.gaps.partition_point(|gap| gap.end <= offset));
            offset < self.start || (is_compacted && gap.is_some_and(|gap| gap.contains(&offset)))
        };
        for (claims, seen) in self.apps.claims.values().zip(&mut self.seen) {
            let batches = claims
                .partitions
                .get(self.partition)
                .into_iter()
                .flat_map(|claims| &claims.acknowledged);
            seen.found += batches
                .filter(|((offset, _), _)| is_removed(*offset))
                .map(|(_, (records, _))| u64::from(*records))
                .sum::<u64>();
            if let Some(of_partition) = claims.partitions.get(self.partition)
                && seen.has_first
                && !is_compacted
                && claims.records <= RECORDS_MAX
            {
                seen.never_written = seen.records.count_absent(&of_partition.abandoned);
            }
            seen.first_copies = FxHashSet::default();
            seen.batches = FxHashSet::default();
            seen.is_trimmed = self.start > 0 || is_compacted;
            seen.pending.clear();
        }
        self.apps
            .seen
            .lock()
            .insert(self.partition.clone(), self.seen);
    }
}

impl AppAuditor {
    pub(super) fn check<'a>(
        &'a self,
        partition: &'a TopicPartition,
        start: i64,
    ) -> AppLogCheck<'a> {
        AppLogCheck {
            apps: self,
            partition,
            start,
            next_offset: start,
            gaps: Vec::new(),
            seen: self
                .claims
                .values()
                .map(|_| AppRecords::default())
                .collect(),
        }
    }

    /// Whether an application wrote this batch, which may contain records forwarded from the plan's
    /// producers. Batches sent with acks=0 are not tracked, so on a partition that no producer
    /// uses, every batch counts.
    pub(super) fn has_written(
        &self,
        partition: &TopicPartition,
        batch: &LogBatch,
        has_producers: bool,
    ) -> bool {
        let has_sent = |claims: &AppClaims| {
            claims
                .partitions
                .get(partition)
                .is_some_and(|claims| claims.has_sent(batch))
        };
        self.claims
            .values()
            .any(|claims| !has_producers || has_sent(claims))
    }

    pub(crate) fn topics(&self) -> BTreeSet<TopicName> {
        self.claims
            .values()
            .flat_map(|claims| claims.partitions.keys())
            .map(|partition| partition.topic.clone())
            .collect_tree()
    }

    /// `unread` has the reason for each partition that could not be read. A partition that is
    /// neither read nor in `unread` no longer exists.
    pub(super) fn events(&self, unread: &BTreeMap<TopicPartition, String>) -> Vec<Event> {
        let logs = self.seen.lock();
        let audit = |(at, (name, claims)): (usize, (&String, &AppClaims))| {
            let not_audited = match claims
                .partitions
                .keys()
                .find_map(|partition| unread.get_key_value(partition))
            {
                Some((partition, why)) => Some(format!("{partition} could not be read: {why}")),
                None if logs.is_empty() && !claims.partitions.is_empty() => {
                    Some("no partition could be read".to_owned())
                }
                None => (claims.stored > STORED_MAX)
                    .then(|| format!("it has more than {STORED_MAX} batches and reported values")),
            };
            let seen: Vec<_> = logs
                .iter()
                .map(|(partition, seen)| (&partition.topic, &seen[at]))
                .collect();
            let audit = if not_audited.is_some() {
                AppAudit {
                    not_audited,
                    ..AppAudit::default()
                }
            } else {
                self.audit(claims, &seen)
            };
            AppEvent::Audit(audit).of(name)
        };
        self.claims.iter().enumerate().map(audit).collect()
    }

    fn audit(&self, claims: &AppClaims, seen: &[(&TopicName, &AppRecords)]) -> AppAudit {
        let sum =
            |field: fn(&AppRecords) -> u64| seen.iter().map(|(_, seen)| field(seen)).sum::<u64>();
        let acknowledged = |claims: &PartitionClaims| {
            claims
                .acknowledged
                .values()
                .map(|(records, _)| u64::from(*records))
                .sum::<u64>()
                + claims.displaced
        };
        let acknowledged: u64 = claims.partitions.values().map(acknowledged).sum();
        let identical_records = (claims.records <= RECORDS_MAX)
            .then(|| identical(seen, |hashes| vec![&hashes.acknowledged, &hashes.attempts]));
        let are_retries =
            |count: &u64| *count == 0 || identical(seen, |hashes| vec![&hashes.acknowledged]) == 0;
        let found = sum(|seen| seen.found);
        let written_without_ack = sum(|seen| seen.written_without_ack);
        let mut audit = AppAudit {
            found: Some(found),
            lost: Some(acknowledged.saturating_sub(found)),
            written_without_ack: Some(written_without_ack),
            never_written: sum(|seen| seen.never_written),
            // An application may write equal records on purpose. So the count is known only if
            // each further copy is another attempt to write a record.
            duplicated: identical_records.filter(are_retries),
            identical: identical_records,
            reused_sequence: sum(|seen| seen.displaced)
                + claims
                    .partitions
                    .values()
                    .map(|partition| partition.displaced)
                    .sum::<u64>(),
            reprocessed: claims.reprocessed,
            // A consumer is right to skip aborted records.
            skipped: claims
                .reprocessed
                .filter(|_| !seen.iter().any(|(_, seen)| seen.has_transactions))
                .map(|_| sum(|seen| seen.skipped)),
            ..AppAudit::default()
        };
        let others = || {
            self.claims
                .values()
                .filter(|other| !std::ptr::eq(*other, claims))
        };
        let is_shared = |(topic, values): (&TopicName, &FxHashMap<u64, ReportedValue>)| {
            others()
                .filter_map(|other| other.reported.get(topic))
                .any(|other| values.keys().any(|hash| other.contains_key(hash)))
        };
        let mut copies: FxHashMap<(&TopicName, u64), u64> = FxHashMap::default();
        for key in seen
            .iter()
            .flat_map(|(topic, seen)| seen.records.values.iter().map(|hash| (*topic, *hash)))
        {
            *copies.entry(key).or_default() += 1;
        }
        let reports = || {
            claims.reported.iter().flat_map(|(topic, all)| {
                all.iter()
                    .map(move |(hash, report)| ((topic, *hash), report))
            })
        };
        // Values that were deleted with the start of a log cannot be distinguished from lost ones.
        if !seen.iter().any(|(_, seen)| seen.is_trimmed) {
            let missing = reports().map(|(key, report)| {
                u64::from(report.acknowledged)
                    .saturating_sub(copies.get(&key).copied().unwrap_or(0))
            });
            audit.lost = audit.lost.max(Some(missing.sum()));
        }
        if claims.reported.is_empty() || claims.has_repeats || claims.reported.iter().any(is_shared)
        {
            return audit;
        }
        audit.duplicated = Some(copies.values().map(|copies| copies - 1).sum());
        audit.failed_found = Some(
            reports()
                .filter(|(key, report)| report.acknowledged == 0 && copies.contains_key(key))
                .count() as u64,
        );
        audit.out_of_order = reports()
            .all(|(_, report)| report.sequence.is_some())
            .then(|| sum(|seen| seen.out_of_order));
        audit
    }
}
