//! Stores an input's lists of partitions as their changes.
//!
//! A Fetch request, its response and each poll name thousands of partitions, of which a few have
//! changed. The writer and the reader both remember each partition's last entry, and which
//! partition followed it. A list is then stored as its [`Edit`]s against that prediction, which
//! also holds when a client rotates its partitions or names only some of them.

use std::hash::Hash;
use std::io;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::input::{Input, LogOffsets, OnWire};
use chaos_common::ids::{PartitionIndex, TopicId, TopicName, TopicPartition};
use chaos_kafka::proxy::{Body, Content, PartitionLeader, PartitionReply};

/// Lists of up to this many partitions compress well as they are, and people can read them.
const WHOLE_KEYS_MAX: usize = 32;

/// Bounds the memory for reading a damaged file. A longer list is stored whole.
const ENTRIES_MAX: usize = 1 << 22;

/// An entry's offsets and counts.
type Numbers = Vec<Option<i64>>;

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Edit {
    /// This many entries are as predicted.
    Unchanged(usize),
    /// The predicted entry, with these differences from the last value that each number had.
    Changed(Numbers),
    /// Moves the prediction by this many slots.
    Seek { seek: isize },
    /// A new entry, or one in which more than the numbers have changed.
    Whole { entry: serde_json::Value },
}

trait Entry: Clone + PartialEq + Serialize + DeserializeOwned {
    type Key: Clone + Eq + Hash;

    fn key(&self) -> &Self::Key;

    fn numbers(&self) -> Numbers {
        Vec::new()
    }

    /// `None` if it cannot hold these.
    fn with_numbers(&self, _numbers: &[Option<i64>]) -> Option<Self> {
        None
    }
}

impl Entry for TopicPartition {
    type Key = Self;

    fn key(&self) -> &Self {
        self
    }
}

impl Entry for (TopicName, Option<TopicId>, usize) {
    type Key = TopicName;

    fn key(&self) -> &TopicName {
        &self.0
    }
}

impl Entry for (PartitionIndex, PartitionLeader) {
    type Key = PartitionIndex;

    fn key(&self) -> &PartitionIndex {
        &self.0
    }
}

impl Entry for (TopicPartition, i64) {
    type Key = TopicPartition;

    fn key(&self) -> &TopicPartition {
        &self.0
    }

    fn numbers(&self) -> Numbers {
        vec![Some(self.1)]
    }

    fn with_numbers(&self, numbers: &[Option<i64>]) -> Option<Self> {
        let &[Some(offset)] = numbers else {
            return None;
        };
        Some((self.0.clone(), offset))
    }
}

impl Entry for (TopicPartition, Option<i64>) {
    type Key = TopicPartition;

    fn key(&self) -> &TopicPartition {
        &self.0
    }

    fn numbers(&self) -> Numbers {
        vec![self.1]
    }

    fn with_numbers(&self, numbers: &[Option<i64>]) -> Option<Self> {
        let &[offset] = numbers else {
            return None;
        };
        Some((self.0.clone(), offset))
    }
}

impl Entry for (TopicPartition, LogOffsets) {
    type Key = TopicPartition;

    fn key(&self) -> &TopicPartition {
        &self.0
    }

    fn numbers(&self) -> Numbers {
        let log = self.1;
        vec![log.start, Some(log.last_stable), Some(log.high_watermark)]
    }

    fn with_numbers(&self, numbers: &[Option<i64>]) -> Option<Self> {
        let &[start, Some(last_stable), Some(high_watermark)] = numbers else {
            return None;
        };
        let log = LogOffsets {
            start,
            last_stable,
            high_watermark,
        };
        Some((self.0.clone(), log))
    }
}

impl Entry for PartitionReply {
    type Key = TopicPartition;

    fn key(&self) -> &TopicPartition {
        &self.partition
    }

    fn numbers(&self) -> Numbers {
        vec![self.offset, Some(self.records.cast_signed()), self.data_end]
    }

    fn with_numbers(&self, numbers: &[Option<i64>]) -> Option<Self> {
        let &[offset, Some(records), data_end] = numbers else {
            return None;
        };
        Some(Self {
            offset,
            records: records.cast_unsigned(),
            data_end,
            ..self.clone()
        })
    }
}

struct Slot<T> {
    entry: T,
    /// The last value of each number. A response without records has no offset, and the next one
    /// continues from the offset before it.
    bases: Vec<i64>,
    /// The slot that followed this one most recently.
    next: usize,
}

impl<T: Entry> Slot<T> {
    fn set(&mut self, entry: T) {
        let numbers = entry.numbers();
        self.bases.resize(numbers.len(), 0);
        for (base, number) in self.bases.iter_mut().zip(numbers) {
            *base = number.unwrap_or(*base);
        }
        self.entry = entry;
    }

    /// `None` unless these restore the entry exactly.
    fn differences(&self, entry: &T) -> Option<Numbers> {
        let differences: Numbers = (entry.numbers().into_iter().zip(&self.bases))
            .map(|(number, base)| Some(number?.wrapping_sub(*base)))
            .collect();
        (self.changed(&differences)? == *entry).then_some(differences)
    }

    fn changed(&self, differences: &[Option<i64>]) -> Option<T> {
        let numbers: Numbers = (differences.iter().zip(&self.bases))
            .map(|(difference, base)| difference.map(|by| base.wrapping_add(by)))
            .collect();
        self.entry.with_numbers(&numbers)
    }
}

/// The last entries of one kind of list, in the order in which they first appeared.
struct Table<T: Entry> {
    slots: Vec<Slot<T>>,
    slot_by_key: FxHashMap<T::Key, usize>,
    /// The first slot of the latest list.
    first: usize,
    /// The latest slot of the current list.
    previous: Option<usize>,
    /// The keys of the lists that the writer has left whole.
    whole_keys: FxHashSet<T::Key>,
}

impl<T: Entry> Default for Table<T> {
    fn default() -> Self {
        Self {
            slots: Vec::new(),
            slot_by_key: FxHashMap::default(),
            first: 0,
            previous: None,
            whole_keys: FxHashSet::default(),
        }
    }
}

impl<T: Entry> Table<T> {
    fn predicted(&self) -> usize {
        self.previous
            .map_or(self.first, |previous| self.slots[previous].next)
    }

    fn visit(&mut self, slot: usize) {
        match self.previous.replace(slot) {
            Some(previous) => self.slots[previous].next = slot,
            None => self.first = slot,
        }
    }

    /// Closes the list to a ring, so that its rotation needs only one seek.
    fn end_list(&mut self) {
        if let Some(last) = self.previous.take() {
            self.slots[last].next = self.first;
        }
    }

    fn store(&mut self, entry: &T) -> usize {
        let slot = *self
            .slot_by_key
            .entry(entry.key().clone())
            .or_insert(self.slots.len());
        if slot == self.slots.len() {
            self.slots.push(Slot {
                entry: entry.clone(),
                bases: Vec::new(),
                next: 0,
            });
        }
        self.slots[slot].set(entry.clone());
        slot
    }

    /// Replaces the list with its edits, or leaves it whole and returns none.
    fn pack(&mut self, list: &mut Vec<T>) -> io::Result<Vec<Edit>> {
        if self.whole_keys.len() <= WHOLE_KEYS_MAX {
            let keys = list.iter().map(|entry| entry.key().clone());
            self.whole_keys.extend(keys);
        }
        let mut edits = Vec::new();
        if self.whole_keys.len() <= WHOLE_KEYS_MAX || list.len() > ENTRIES_MAX {
            return Ok(edits);
        }
        for entry in list.drain(..) {
            let slot = self.pack_entry(entry, &mut edits)?;
            self.visit(slot);
        }
        self.end_list();
        Ok(edits)
    }

    fn pack_entry(&mut self, entry: T, edits: &mut Vec<Edit>) -> io::Result<usize> {
        let predicted = self.predicted();
        let known = match self.slots.get(predicted) {
            Some(slot) if slot.entry.key() == entry.key() => Some(predicted),
            _ => self.slot_by_key.get(entry.key()).copied(),
        };
        if let Some(slot) = known {
            if slot != predicted {
                edits.push(Edit::Seek {
                    seek: slot.wrapping_sub(predicted).cast_signed(),
                });
            }
            if self.slots[slot].entry == entry {
                match edits.last_mut() {
                    Some(Edit::Unchanged(count)) => *count += 1,
                    _ => edits.push(Edit::Unchanged(1)),
                }
                return Ok(slot);
            }
            if let Some(differences) = self.slots[slot].differences(&entry) {
                edits.push(Edit::Changed(differences));
                self.slots[slot].set(entry);
                return Ok(slot);
            }
        }
        edits.push(Edit::Whole {
            entry: serde_json::to_value(&entry)?,
        });
        Ok(self.store(&entry))
    }

    /// `None` if the edits do not fit the earlier lists.
    fn unpack(&mut self, edits: Vec<Edit>, list: &mut Vec<T>) -> Option<()> {
        let mut slot = self.predicted();
        for edit in edits {
            let count = match edit {
                Edit::Seek { seek } => {
                    slot = slot.wrapping_add_signed(seek);
                    0
                }
                Edit::Unchanged(count) => count,
                Edit::Changed(differences) => {
                    let changed = self.slots.get(slot)?.changed(&differences)?;
                    self.slots[slot].set(changed);
                    1
                }
                Edit::Whole { entry } => {
                    slot = self.store(&serde_json::from_value::<T>(entry).ok()?);
                    1
                }
            };
            if list.len().saturating_add(count) > ENTRIES_MAX && count > 0 {
                return None;
            }
            for _ in 0..count {
                list.push(self.slots.get(slot)?.entry.clone());
                self.visit(slot);
                slot = self.predicted();
            }
        }
        self.end_list();
        Some(())
    }
}

/// What the writer or the reader does with each list of an input.
trait Visitor {
    fn list<T: Entry>(&mut self, table: &mut Table<T>, list: &mut Vec<T>) -> io::Result<()>;
}

struct Pack(Vec<Vec<Edit>>);

impl Visitor for Pack {
    fn list<T: Entry>(&mut self, table: &mut Table<T>, list: &mut Vec<T>) -> io::Result<()> {
        self.0.push(table.pack(list)?);
        Ok(())
    }
}

struct Unpack(std::vec::IntoIter<Vec<Edit>>);

impl Visitor for Unpack {
    fn list<T: Entry>(&mut self, table: &mut Table<T>, list: &mut Vec<T>) -> io::Result<()> {
        let edits = self.0.next().unwrap_or_default();
        table.unpack(edits, list).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "a list of changes does not fit the lines before it",
            )
        })
    }
}

#[derive(Default)]
struct ConnectionTables {
    fetches: Table<(TopicPartition, Option<i64>)>,
    commits: Table<(TopicPartition, i64)>,
    replies: Table<PartitionReply>,
}

#[derive(Default)]
struct GroupTables {
    committed: Table<(TopicPartition, i64)>,
    assignments: Table<TopicPartition>,
}

/// What the earlier lines of a history have listed.
#[derive(Default)]
pub(super) struct Tables {
    connections: FxHashMap<u64, ConnectionTables>,
    groups: FxHashMap<String, GroupTables>,
    leaders: FxHashMap<TopicName, Table<(PartitionIndex, PartitionLeader)>>,
    topics: Table<(TopicName, Option<TopicId>, usize)>,
    logs: Table<(TopicPartition, LogOffsets)>,
}

impl Tables {
    /// Empties the input's long lists, and returns the edits of each list up to the last of those.
    pub(super) fn pack(&mut self, input: &mut Input) -> io::Result<Vec<Vec<Edit>>> {
        let mut pack = Pack(Vec::new());
        self.visit(input, &mut pack)?;
        let Pack(mut edits) = pack;
        while edits.last().is_some_and(Vec::is_empty) {
            edits.pop();
        }
        Ok(edits)
    }

    /// Reverses [`Self::pack`]. It must get every input, in order.
    pub(super) fn unpack(&mut self, input: &mut Input, edits: Vec<Vec<Edit>>) -> io::Result<()> {
        self.visit(input, &mut Unpack(edits.into_iter()))
    }

    /// Stored histories depend on which lists this visits, in which order and with which table.
    fn visit(&mut self, input: &mut Input, visitor: &mut impl Visitor) -> io::Result<()> {
        match input {
            Input::Wire(connection, OnWire::Request(call)) => {
                let tables = self.connections.entry(*connection).or_default();
                match &mut Arc::make_mut(call).body {
                    Body::Fetch(fetch) => visitor.list(&mut tables.fetches, &mut fetch.offsets)?,
                    Body::Commit(commit) => {
                        visitor.list(&mut tables.commits, &mut commit.offsets)?;
                    }
                    _ => {}
                }
            }
            Input::Wire(connection, OnWire::Response(_, _, reply)) => match &mut reply.content {
                Content::Partitions(partitions) => {
                    let tables = self.connections.entry(*connection).or_default();
                    visitor.list(&mut tables.replies, partitions)?;
                }
                Content::Metadata(topics) => {
                    for topic in topics {
                        let table = self.leaders.entry(topic.name.clone()).or_default();
                        visitor.list(table, &mut topic.leaders)?;
                    }
                }
                _ => {}
            },
            Input::Wire(connection, OnWire::Closed { .. }) => {
                self.connections.remove(connection);
            }
            Input::Leader(poll) => {
                visitor.list(&mut self.topics, &mut poll.topics)?;
                visitor.list(&mut self.logs, &mut poll.offsets)?;
            }
            Input::Committed { group, offsets, .. } => {
                let tables = self.groups.entry(group.clone()).or_default();
                visitor.list(&mut tables.committed, offsets)?;
            }
            Input::Group {
                group: Some(group),
                found: Some((_, Some(view))),
                ..
            } => {
                let tables = self.groups.entry(group.clone()).or_default();
                for partitions in view.assignments.values_mut() {
                    visitor.list(&mut tables.assignments, partitions)?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
