//! Stores the outcome that clients reported for each record, by sequence number, until the audit.
//!
//! While a group runs, its recorder holds each producer's [`Outcomes`] per partition, and they move
//! here when it ends. [`Ledger::admit`] bounds the total: records beyond the limit are only
//! counted, and the audit reports them as unknown. Counts and latencies are in `engine::recorder`.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};

use super::consumed::Claims;
use super::sequences::Sequences;
use super::service::ServiceReports;
use chaos_common::ids::{PartitionIndex, ProducerIndex, TopicId, TopicName, TopicPartition};
use chaos_load::seed::group_hash;

/// Default limit on records whose outcomes are stored. Each takes up to 16 bits, about 400 MB in
/// the worst case.
pub const RECORDS_MAX: u64 = 200_000_000;

/// Placeholder for records that failed or are waiting before a partition was assigned.
pub const NO_PARTITION: PartitionIndex = PartitionIndex(-1);

/// The outcomes that a client reported for one producer's records on one partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcomes {
    /// Sequence numbers of acknowledged records.
    pub acknowledged: Sequences,
    /// Failed and indeterminate records. Boxed because most partitions have none.
    unacknowledged: Option<Box<Unacknowledged>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Unacknowledged {
    failed: Sequences,
    indeterminate: Sequences,
}

static NONE: std::sync::LazyLock<Unacknowledged> =
    std::sync::LazyLock::new(Unacknowledged::default);

impl Outcomes {
    /// Records that are definitely not in the log, according to the client.
    pub fn failed(&self) -> &Sequences {
        &self.unacknowledged.as_deref().unwrap_or(&NONE).failed
    }

    /// Records that may be in the log.
    pub fn indeterminate(&self) -> &Sequences {
        &self
            .unacknowledged
            .as_deref()
            .unwrap_or(&NONE)
            .indeterminate
    }

    /// The set to which failed records are added.
    pub fn failed_mut(&mut self) -> &mut Sequences {
        &mut self.unacknowledged.get_or_insert_default().failed
    }

    /// The set to which indeterminate records are added.
    pub fn indeterminate_mut(&mut self) -> &mut Sequences {
        &mut self.unacknowledged.get_or_insert_default().indeterminate
    }

    /// Total number of outcomes.
    pub fn len(&self) -> u64 {
        self.acknowledged.len() + self.failed().len() + self.indeterminate().len()
    }

    /// Whether no outcome was reported.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A producer's outcomes with the partition that they belong to.
#[derive(Clone, Debug, PartialEq)]
pub struct PairOutcomes {
    /// Topic name.
    pub topic: TopicName,
    /// Partition index, or -1 if none had been assigned.
    pub partition: PartitionIndex,
    /// The reported outcomes.
    pub outcomes: Outcomes,
}

/// The outcomes of a producer that has stopped.
#[derive(Clone, Debug, PartialEq)]
pub struct ProducerEntry {
    /// Group name.
    pub group: String,
    /// Index within the group.
    pub producer: ProducerIndex,
    /// Number of records passed to the client. Their sequence numbers start at 0.
    pub sent: u64,
    /// Outcomes by partition.
    pub pairs: Vec<PairOutcomes>,
}

/// The store of outcomes, shared by all groups of a run.
#[derive(Debug)]
pub struct Ledger {
    records_max: u64,
    admitted: AtomicU64,
    refused: AtomicU64,
    producers: Mutex<BTreeMap<(String, ProducerIndex), ProducerEntry>>,
    deleted: Mutex<BTreeMap<(TopicId, PartitionIndex), i64>>,
    /// Kept even when the audit is off.
    pub service: ServiceReports,
    claims: Mutex<Claims>,
}

impl Ledger {
    /// Creates a ledger for at most `records_max` outcomes. 0 disables it: nothing is stored or
    /// counted as rejected.
    #[must_use]
    pub fn new(records_max: u64) -> Self {
        Self {
            records_max,
            admitted: AtomicU64::default(),
            refused: AtomicU64::default(),
            producers: Mutex::default(),
            deleted: Mutex::default(),
            service: ServiceReports::default(),
            claims: Mutex::default(),
        }
    }

    /// Whether outcomes are stored for an audit.
    pub(crate) fn is_kept(&self) -> bool {
        self.records_max > 0
    }

    /// Reserves capacity for a batch's outcomes. Returns `false` if they must not be stored.
    pub fn admit(&self, records: u64) -> bool {
        if !self.is_kept() {
            return false;
        }
        let fits =
            self.admitted.fetch_add(records, Ordering::Relaxed) + records <= self.records_max;
        if !fits {
            self.refuse(records);
        }
        fits
    }

    /// Counts records whose outcomes are not stored.
    pub fn refuse(&self, records: u64) {
        self.refused.fetch_add(records, Ordering::Relaxed);
    }

    /// Number of records whose outcomes did not fit.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Stores the outcomes of a producer that has stopped.
    pub fn enter(&self, entry: ProducerEntry) {
        if self.is_kept() {
            let key = (entry.group.clone(), entry.producer);
            self.producers.lock().insert(key, entry);
        }
    }

    /// Adds a producer whose outcomes were lost with its worker, so that the audit still recognises
    /// its records.
    pub fn add_unknown(&self, group: &str, producer: ProducerIndex) {
        let unknown = || ProducerEntry {
            group: group.to_owned(),
            producer,
            sent: 0,
            pairs: Vec::new(),
        };
        self.producers
            .lock()
            .entry((group.to_owned(), producer))
            .or_insert_with(unknown);
    }

    pub fn take_producers(&self) -> impl Iterator<Item = ProducerEntry> + use<> {
        std::mem::take(&mut *self.producers.lock()).into_values()
    }

    /// Moves all entries into a queryable index and leaves the ledger empty.
    pub fn take(&self) -> Index {
        let deleted = self.deleted.lock().clone();
        Index {
            deleted,
            claims: std::mem::take(&mut self.claims()),
            ..Index::new(self.take_producers())
        }
    }

    /// The audit inputs from consumer groups and transactional producers.
    pub fn claims(&self) -> MutexGuard<'_, Claims> {
        self.claims.lock()
    }

    /// The plan deletes the records before this offset, so the audit does not count them as lost.
    pub fn record_deletion(&self, topic: TopicId, partition: PartitionIndex, before: i64) {
        self.deleted.lock().insert((topic, partition), before);
    }
}

/// The producer that a record's payload names: hash of the group name, and producer index.
pub(crate) type Author = (u32, ProducerIndex);

/// All producers' outcomes, indexed by partition and by author.
#[derive(Debug, Default)]
pub struct Index {
    producers: Vec<ProducerEntry>,
    by_author: HashMap<Author, usize>,
    /// For each partition: positions in `producers` and in that producer's `pairs`.
    by_partition: BTreeMap<TopicPartition, Vec<(usize, usize)>>,
    /// The offset before which the plan deleted each partition's records. By topic id, because a
    /// recreated topic reuses offsets.
    pub(super) deleted: BTreeMap<(TopicId, PartitionIndex), i64>,
    pub(super) claims: Claims,
}

impl Index {
    fn new(entries: impl Iterator<Item = ProducerEntry>) -> Self {
        let mut index = Self::default();
        for entry in entries {
            let position = index.producers.len();
            let author = (group_hash(&entry.group), entry.producer);
            for (pair_position, pair) in entry.pairs.iter().enumerate() {
                let partition = TopicPartition {
                    topic: pair.topic.clone(),
                    partition: pair.partition,
                };
                index
                    .by_partition
                    .entry(partition)
                    .or_default()
                    .push((position, pair_position));
            }
            index.by_author.insert(author, position);
            index.producers.push(entry);
        }
        index
    }

    /// The position of the producer that a record names, for [`Index::producer`].
    pub(crate) fn place_of(&self, author: Author) -> Option<usize> {
        self.by_author.get(&author).copied()
    }

    /// All producers.
    pub fn producers(&self) -> impl ExactSizeIterator<Item = &ProducerEntry> {
        self.producers.iter()
    }

    /// The producer at this position.
    pub(crate) fn producer(&self, position: usize) -> &ProducerEntry {
        &self.producers[position]
    }

    /// The position and outcomes of each producer that reported records on this partition.
    pub(crate) fn on(
        &self,
        partition: &TopicPartition,
    ) -> impl Iterator<Item = (usize, &Outcomes)> {
        let pairs = self
            .by_partition
            .get(partition)
            .map_or(&[][..], Vec::as_slice);
        pairs
            .iter()
            .map(|(position, pair)| (*position, &self.producers[*position].pairs[*pair].outcomes))
    }

    /// The outcomes of a producer's records for `topic` that were never assigned a partition.
    pub(crate) fn without_partition(
        &self,
        position: usize,
        topic: &TopicName,
    ) -> Option<&Outcomes> {
        let pair = self.producers[position]
            .pairs
            .iter()
            .find(|pair| pair.partition == NO_PARTITION && pair.topic == *topic)?;
        Some(&pair.outcomes)
    }

    /// Partitions with outcomes, excluding the placeholder for unassigned records.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.by_partition
            .keys()
            .filter(|partition| partition.partition != NO_PARTITION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(group: &str, producer: u32, acknowledged: &[u32]) -> ProducerEntry {
        let outcomes = Outcomes {
            acknowledged: acknowledged.iter().copied().collect(),
            ..Outcomes::default()
        };
        let pairs = vec![PairOutcomes {
            topic: "orders".into(),
            partition: PartitionIndex(2),
            outcomes,
        }];
        ProducerEntry {
            group: group.to_owned(),
            producer: ProducerIndex(producer),
            sent: 5,
            pairs,
        }
    }

    #[test]
    fn records_beyond_the_limit_are_counted_but_not_stored() {
        let ledger = Ledger::new(10);
        assert!(ledger.admit(7));
        assert!(!ledger.admit(4));
        assert!(
            !ledger.admit(3),
            "what was refused once does not make room for others"
        );
        assert_eq!(ledger.refused(), 7);
    }

    #[test]
    fn a_disabled_ledger_stores_and_rejects_nothing() {
        let ledger = Ledger::new(0);
        assert!(!ledger.admit(7));
        ledger.enter(entry("steady", 0, &[1]));
        assert_eq!((ledger.refused(), ledger.take().producers().len()), (0, 0));
    }

    #[test]
    fn outcomes_are_found_by_author_and_by_partition() {
        let ledger = Ledger::new(RECORDS_MAX);
        ledger.enter(entry("steady", 0, &[0, 1]));
        ledger.enter(entry("steady", 1, &[3]));
        ledger.enter(entry("burst", 0, &[4]));
        let index = ledger.take();
        let position = index
            .place_of((group_hash("steady"), ProducerIndex(1)))
            .unwrap();
        assert_eq!(index.producer(position).group, "steady");
        assert_eq!(
            index.place_of((group_hash("other"), ProducerIndex(1))),
            None
        );
        let partition = TopicPartition {
            topic: "orders".into(),
            partition: PartitionIndex(2),
        };
        assert_eq!(index.partitions().collect::<Vec<_>>(), [&partition]);
        let counts: Vec<u64> = index
            .on(&partition)
            .map(|(_, outcomes)| outcomes.acknowledged.len())
            .collect();
        assert_eq!(counts, [1, 2, 1]);
    }
}
