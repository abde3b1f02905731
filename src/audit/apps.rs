//! Audits applications. Pure.
//!
//! From the wire, each acknowledged batch must be in the log at its offset. If the application prints verifiable-client lines, each reported
//! value must be there exactly once, and a consumer must have reported every offset between its first and its last.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use roaring::RoaringTreemap;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use crate::ids::{TopicName, TopicPartition};
use crate::kafka::wire::log::LogBatch;
use crate::record::apps::{AppAudit, AppEvent};
use crate::record::fact::Fact;

/// Batches and reported values that are kept for one application: about 250 MB.
const KEPT_MAX: usize = 5_000_000;

fn value_hash(value: &[u8]) -> u64 {
    FxBuildHasher.hash_one(value)
}

/// The acknowledgements that one application received, and the outcomes that it reported.
#[derive(Debug, Default)]
pub(crate) struct AppClaims {
    partitions: BTreeMap<TopicPartition, PartitionClaims>,
    /// By topic, then by the hash of the value.
    reported: BTreeMap<TopicName, FxHashMap<u64, Report>>,
    /// Whether it reported one value twice, so that copies of it prove nothing.
    has_repeats: bool,
    reprocessed: Option<u64>,
    kept: usize,
}

#[derive(Debug, Default)]
struct PartitionClaims {
    /// By base offset and fingerprint, which a truncated log can reuse: the number of records.
    acknowledged: FxHashMap<(i64, u64), u32>,
    /// Fingerprints of batches that were rejected or got no response.
    doubtful: FxHashSet<u64>,
    consumed: RoaringTreemap,
}

#[derive(Clone, Copy, Debug)]
struct Report {
    is_acknowledged: bool,
    /// The process, and the value if it counts up as those of Kafka's verifiable producer do.
    sequence: Option<(u32, u64)>,
}

impl AppClaims {
    fn has_room(&mut self) -> bool {
        self.kept += 1;
        self.kept <= KEPT_MAX
    }

    pub(crate) fn acknowledged(&mut self, partition: &TopicPartition, offset: i64, fingerprint: u64, records: u32) {
        if self.has_room() {
            self.partitions.entry(partition.clone()).or_default().acknowledged.insert((offset, fingerprint), records);
        }
    }

    pub(crate) fn doubtful(&mut self, partition: &TopicPartition, fingerprint: u64) {
        if self.has_room() {
            self.partitions.entry(partition.clone()).or_default().doubtful.insert(fingerprint);
        }
    }

    pub(crate) fn reported(&mut self, process: u32, topic: TopicName, value: &str, is_acknowledged: bool) {
        let sequence = value.rsplit('.').next().and_then(|number| number.parse().ok()).map(|number| (process, number));
        if self.has_room() {
            let report = Report { is_acknowledged, sequence };
            self.has_repeats |= self.reported.entry(topic).or_default().insert(value_hash(value.as_bytes()), report).is_some();
        }
    }

    pub(crate) fn consumed(&mut self, partition: TopicPartition, offsets: Range<u64>) {
        let count = offsets.end.saturating_sub(offsets.start);
        let new = self.partitions.entry(partition).or_default().consumed.insert_range(offsets);
        *self.reprocessed.get_or_insert(0) += count - new;
    }
}

/// The claims of all applications, and what the logs showed.
#[derive(Debug, Default)]
pub(crate) struct Apps {
    pub(crate) claims: BTreeMap<String, AppClaims>,
    /// For each partition, in the order of `claims`.
    seen: Mutex<BTreeMap<TopicPartition, Vec<Seen>>>,
}

/// What one log holds of one application.
#[derive(Debug, Default)]
struct Seen {
    found: u64,
    written_without_ack: u64,
    /// The hash of each record whose value it has reported.
    values: Vec<u64>,
    /// The highest number of each process so far.
    highest: FxHashMap<u32, u64>,
    first_copies: FxHashSet<u64>,
    out_of_order: u64,
    skipped: u64,
    has_transactions: bool,
    is_trimmed: bool,
}

/// One pass over one log.
#[derive(Debug)]
pub(super) struct LogCheck<'a> {
    apps: &'a Apps,
    partition: &'a TopicPartition,
    start: i64,
    seen: Vec<Seen>,
}

impl LogCheck<'_> {
    pub(super) fn batch(&mut self, batch: &LogBatch) {
        for (claims, seen) in self.apps.claims.values().zip(&mut self.seen) {
            let (of_partition, reported) = (claims.partitions.get(self.partition), claims.reported.get(&self.partition.topic));
            seen.has_transactions |= batch.transaction_of.is_some();
            if batch.is_control {
                continue;
            }
            if let Some(claims) = of_partition {
                match claims.acknowledged.get(&(batch.base_offset, batch.fingerprint)) {
                    Some(records) => seen.found += u64::from(*records) * u64::from(batch.base_offset >= self.start),
                    None if claims.doubtful.contains(&batch.fingerprint) => {
                        seen.written_without_ack += (batch.next_offset - batch.base_offset).unsigned_abs();
                    }
                    None => {}
                }
            }
            let consumed = of_partition.and_then(|claims| Some((&claims.consumed, claims.consumed.min()?..claims.consumed.max()?)));
            for record in batch.records().flatten().take_while(|_| reported.is_some() || consumed.is_some()) {
                let offset = record.offset.unsigned_abs();
                seen.skipped += u64::from(consumed.as_ref().is_some_and(|(read, span)| span.contains(&offset) && !read.contains(offset)));
                let hash = record.value.map(value_hash);
                let Some((hash, report)) = hash.zip(reported).and_then(|(hash, all)| Some((hash, all.get(&hash)?))) else { continue };
                seen.values.push(hash);
                if let Some((process, number)) = report.sequence.filter(|_| seen.first_copies.insert(hash)) {
                    let highest = seen.highest.entry(process).or_insert(number);
                    seen.out_of_order += u64::from(number < *highest);
                    *highest = number.max(*highest);
                }
            }
        }
    }

    /// Batches before the start of the log were removed by retention or DeleteRecords, not lost.
    pub(super) fn finish(mut self) {
        for (claims, seen) in self.apps.claims.values().zip(&mut self.seen) {
            let batches = claims.partitions.get(self.partition).into_iter().flat_map(|claims| &claims.acknowledged);
            seen.found += batches.filter(|((offset, _), _)| *offset < self.start).map(|(_, records)| u64::from(*records)).sum::<u64>();
            (seen.first_copies, seen.is_trimmed) = (FxHashSet::default(), self.start > 0);
        }
        self.apps.seen.lock().unwrap_or_else(PoisonError::into_inner).insert(self.partition.clone(), self.seen);
    }
}

impl Apps {
    pub(super) fn check<'a>(&'a self, partition: &'a TopicPartition, start: i64) -> LogCheck<'a> {
        LogCheck { apps: self, partition, start, seen: self.claims.values().map(|_| Seen::default()).collect() }
    }

    pub(crate) fn topics(&self) -> BTreeSet<TopicName> {
        self.claims.values().flat_map(|claims| claims.partitions.keys()).map(|partition| partition.topic.clone()).collect()
    }

    /// `unread` says why a partition could not be read. A partition that is neither read nor unread no longer exists.
    pub(super) fn facts(&self, unread: &BTreeMap<TopicPartition, String>) -> Vec<Fact> {
        let logs = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let audit = |(at, (name, claims)): (usize, (&String, &AppClaims))| {
            let not_audited = match claims.partitions.keys().find_map(|partition| unread.get_key_value(partition)) {
                Some((partition, why)) => Some(format!("{partition} could not be read: {why}")),
                None if logs.is_empty() && !claims.partitions.is_empty() => Some("no partition could be read".to_owned()),
                None => (claims.kept > KEPT_MAX).then(|| format!("it has more than {KEPT_MAX} batches and reported values")),
            };
            let seen: Vec<_> = logs.iter().map(|(partition, seen)| (&partition.topic, &seen[at])).collect();
            let audit = if not_audited.is_some() { AppAudit { not_audited, ..AppAudit::default() } } else { self.audit(claims, &seen) };
            AppEvent::Audit(audit).of(name)
        };
        self.claims.iter().enumerate().map(audit).collect()
    }

    fn audit(&self, claims: &AppClaims, seen: &[(&TopicName, &Seen)]) -> AppAudit {
        let sum = |of: fn(&Seen) -> u64| seen.iter().map(|(_, seen)| of(seen)).sum::<u64>();
        let acknowledged: u64 =
            claims.partitions.values().flat_map(|one| one.acknowledged.values()).map(|records| u64::from(*records)).sum();
        let (found, written_without_ack) = (sum(|seen| seen.found), sum(|seen| seen.written_without_ack));
        let mut audit = AppAudit {
            found: Some(found),
            lost: Some(acknowledged.saturating_sub(found)),
            written_without_ack: Some(written_without_ack),
            // Without such records no retry can have made a copy.
            duplicated: (written_without_ack == 0).then_some(0),
            reprocessed: claims.reprocessed,
            // A consumer rightly passes over aborted records.
            skipped: claims.reprocessed.filter(|_| !seen.iter().any(|(_, seen)| seen.has_transactions)).map(|_| sum(|seen| seen.skipped)),
            ..AppAudit::default()
        };
        let others = || self.claims.values().filter(|other| !std::ptr::eq(*other, claims));
        let is_shared = |(topic, own): (&TopicName, &FxHashMap<u64, Report>)| {
            others().filter_map(|other| other.reported.get(topic)).any(|other| own.keys().any(|hash| other.contains_key(hash)))
        };
        if claims.reported.is_empty() || claims.has_repeats || claims.reported.iter().any(is_shared) {
            return audit;
        }
        let mut copies: FxHashMap<(&TopicName, u64), u64> = FxHashMap::default();
        seen.iter()
            .flat_map(|(topic, seen)| seen.values.iter().map(|hash| (*topic, *hash)))
            .for_each(|key| *copies.entry(key).or_default() += 1);
        let reports = || claims.reported.iter().flat_map(|(topic, all)| all.iter().map(move |(hash, report)| ((topic, *hash), report)));
        let count = |is_acknowledged, is_in_log| {
            reports().filter(|(key, report)| report.is_acknowledged == is_acknowledged && copies.contains_key(key) == is_in_log).count()
                as u64
        };
        // Values that were deleted with the start of a log cannot be distinguished from lost ones.
        if !seen.iter().any(|(_, seen)| seen.is_trimmed) {
            audit.lost = audit.lost.max(Some(count(true, false)));
        }
        audit.duplicated = Some(copies.values().map(|copies| copies - 1).sum());
        audit.failed_found = Some(count(false, true));
        audit.out_of_order = reports().all(|(_, report)| report.sequence.is_some()).then(|| sum(|seen| seen.out_of_order));
        audit
    }
}
