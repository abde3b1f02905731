//! The inputs of a flow in log order, with an index from ID to input. No I/O.

use std::ops::{ControlFlow, Range};

use rustc_hash::FxHashMap;

use super::ids::{self, Id};
use super::readers::{ReadPosition, Readers};
use chaos_common::ids::TopicPartition;
use chaos_load::id::{ProducerKey, RecordId};

/// The time of an input that a command has printed.
pub(super) const NO_TIME: i32 = i32::MIN;

pub(super) const INPUTS_MAX: usize = 200_000_000;

/// Generated IDs are counters, so pages of consecutive ones are full.
const PAGE: u64 = 256;
const NO_SLOT: u32 = u32::MAX;
const NO_KEY: u16 = u16::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InputState {
    BeforeStart,
    /// The application has committed a later offset. If it commits none, a later input of the
    /// partition has an output.
    Passed,
    Unread,
    /// An application that commits no offsets has received it.
    Fetched,
    /// No reader of its topic was seen on the wire.
    Unseen,
    /// The application read other partitions of the topic, so this input is not waiting for it.
    Unassigned,
    /// The application has passed it on to a topic of its own, where it still waits.
    Deferred,
    DeadLettered,
    /// It does not meet the flow's condition.
    Filtered,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Input {
    at_ms: i32,
    key: u16,
    /// Saturates; the overflow is in [`Inputs::more_outputs`].
    outputs: u8,
    pub(super) state: InputState,
}

impl Input {
    pub(super) fn time_ms(self) -> Option<i32> {
        (self.at_ms != NO_TIME).then_some(self.at_ms)
    }

    /// `None` if it has no key, or one that is not tracked.
    pub(super) fn key(self) -> Option<u16> {
        Some(self.key).filter(|key| *key != NO_KEY)
    }
}

/// The records that share an ID and each require an output.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sends {
    pub(super) all: u64,
    pub(super) passed: u64,
}

impl Sends {
    fn one(state: InputState) -> Self {
        Self {
            all: 1,
            passed: u64::from(state == InputState::Passed),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Inputs {
    /// An input's index here is its slot.
    list: Vec<Input>,
    generated: FxHashMap<(ProducerKey, u64), Box<[u32; PAGE as usize]>>,
    named: FxHashMap<u64, u32>,
    /// Only for IDs with more than one record.
    sends: FxHashMap<u32, Sends>,
    more_outputs: FxHashMap<u32, u64>,
    /// The partition being read, with its position or else the state of all its inputs; and the
    /// first slot of each partition.
    partition: Option<(TopicPartition, Result<ReadPosition, InputState>)>,
    partition_starts: Vec<usize>,
    /// The numbers of the keys, by their hash. A key changes its partition when partitions are
    /// added.
    keys: FxHashMap<u64, u16>,
    has_untracked_keys: bool,
    pub(super) repeated: u64,
    /// The commits at exits that the partition being read has not reached yet, the lowest offset last.
    commits_ahead: Vec<(i64, i64)>,
    /// For each commit at an exit: the slots of its partition below it, and the time of the exit.
    committed_at_exits: Vec<(Range<usize>, i64)>,
}

impl Inputs {
    pub(super) fn len(&self) -> u64 {
        self.list.len() as u64
    }

    pub(super) fn is_full(&self) -> bool {
        self.list.len() >= INPUTS_MAX
    }

    pub(super) fn has_all_keys(&self) -> bool {
        !self.has_untracked_keys
    }

    /// Call this before [`Self::add`].
    pub(super) fn state_at(
        &mut self,
        readers: &Readers,
        partition: &TopicPartition,
        offset: i64,
    ) -> InputState {
        if self
            .partition
            .as_ref()
            .is_none_or(|(current, _)| current != partition)
        {
            let is_topic_read = readers
                .positions
                .keys()
                .any(|read| read.topic == partition.topic);
            let position = readers.positions.get(partition).ok_or(if is_topic_read {
                InputState::Unassigned
            } else {
                InputState::Unseen
            });
            self.pass_commits(i64::MAX);
            let commits = readers
                .commits_at_exits
                .get(partition)
                .into_iter()
                .flatten();
            self.commits_ahead = commits
                .rev()
                .map(|(offset, at_ms)| (*offset, *at_ms))
                .collect();
            self.partition = Some((partition.clone(), position.copied()));
            self.partition_starts.push(self.list.len());
        }
        self.pass_commits(offset);
        match self
            .partition
            .as_ref()
            .map_or(Err(InputState::Unseen), |(_, position)| *position)
        {
            Err(state) => state,
            Ok(ReadPosition { start, .. }) if offset < start => InputState::BeforeStart,
            Ok(ReadPosition {
                committed: Some(committed),
                ..
            }) if offset < committed => InputState::Passed,
            Ok(ReadPosition {
                committed: None,
                fetched,
                ..
            }) if offset < fetched => InputState::Fetched,
            Ok(_) => InputState::Unread,
        }
    }

    /// The inputs so far lie below the commits up to this offset.
    fn pass_commits(&mut self, offset: i64) {
        while let Some((_, at_ms)) = self.commits_ahead.pop_if(|(commit, _)| *commit <= offset) {
            let start = self.partition_starts.last().copied().unwrap_or(0);
            self.committed_at_exits
                .push((start..self.list.len(), at_ms));
        }
    }

    /// The inputs without an output that directly precede a commit at an exit, with the time of the
    /// first such exit. An application that drops superseded records keeps the last one.
    pub(super) fn unwritten_at_exits(&mut self) -> FxHashMap<u32, i64> {
        self.pass_commits(i64::MAX);
        let mut unwritten = FxHashMap::default();
        for (slots, at_ms) in &self.committed_at_exits {
            for slot in slots
                .clone()
                .rev()
                .take_while(|slot| self.list[*slot].outputs == 0)
            {
                let first_ms = unwritten.entry(slot as u32).or_insert(*at_ms);
                *first_ms = (*at_ms).min(*first_ms);
            }
        }
        unwritten
    }

    pub(super) fn defer(&mut self, slot: u32) {
        let input = &mut self.list[slot as usize];
        if matches!(input.state, InputState::Passed | InputState::Fetched) {
            input.state = InputState::Deferred;
        }
    }

    /// A copy requires no output of its own.
    pub(super) fn add(
        &mut self,
        id: Id,
        at_ms: i32,
        key: Option<&[u8]>,
        state: InputState,
        is_copy: bool,
    ) -> ControlFlow<()> {
        let slot = match id {
            Id::Generated(RecordId { author, sequence }) => &mut self
                .generated
                .entry((author, sequence / PAGE))
                .or_insert_with(|| Box::new([NO_SLOT; PAGE as usize]))[(sequence % PAGE) as usize],
            Id::Named(hash) => self.named.entry(hash).or_insert(NO_SLOT),
        };
        if *slot == NO_SLOT {
            *slot = self.list.len() as u32;
            let key = key.map_or(NO_KEY, |key| self.key_number(id, key));
            self.list.push(Input {
                at_ms,
                key,
                outputs: 0,
                state,
            });
        } else {
            self.repeated += 1;
            let first = &mut self.list[*slot as usize];
            if first.state == InputState::Filtered {
                first.state = state;
            } else if !is_copy && state != InputState::Filtered {
                let sends = self
                    .sends
                    .entry(*slot)
                    .or_insert(Sends::one(self.list[*slot as usize].state));
                sends.all += 1;
                sends.passed += u64::from(state == InputState::Passed);
            }
        }
        if self.is_full() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn key_number(&mut self, id: Id, key: &[u8]) -> u16 {
        let hash = ids::hash(key);
        // A key that contains the ID is unique to one input, so there is no order to check.
        if id == Id::Named(hash) || RecordId::all_in(key).any(|found| Id::Generated(found) == id) {
            return NO_KEY;
        }
        if let Some(number) = self.keys.get(&hash) {
            return *number;
        }
        let number = self.keys.len() as u16;
        if number == NO_KEY {
            self.has_untracked_keys = true;
        } else {
            self.keys.insert(hash, number);
        }
        number
    }

    /// The input partitions are numbered in the order in which they were read.
    pub(super) fn partition_of(&self, slot: u32) -> usize {
        self.partition_starts
            .partition_point(|start| *start <= slot as usize)
    }

    pub(super) fn find(&self, id: Id) -> Option<u32> {
        match id {
            Id::Generated(RecordId { author, sequence }) => {
                Some(self.generated.get(&(author, sequence / PAGE))?[(sequence % PAGE) as usize])
                    .filter(|slot| *slot != NO_SLOT)
            }
            Id::Named(hash) => self.named.get(&hash).copied(),
        }
    }

    /// Returns the input, and whether this is its first output.
    pub(super) fn count_output(&mut self, slot: u32) -> (Input, bool) {
        let input = &mut self.list[slot as usize];
        match input.outputs.checked_add(1) {
            Some(outputs) => input.outputs = outputs,
            None => *self.more_outputs.entry(slot).or_default() += 1,
        }
        (*input, input.outputs == 1)
    }

    fn outputs(&self, slot: u32) -> u64 {
        u64::from(self.list[slot as usize].outputs)
            + self.more_outputs.get(&slot).copied().unwrap_or(0)
    }

    /// Whether the input has more outputs so far than records with its ID.
    pub(super) fn has_output(&self, slot: u32) -> bool {
        self.list[slot as usize].outputs > 0
    }

    pub(super) fn has_surplus(&self, slot: u32) -> bool {
        self.outputs(slot) > self.sends.get(&slot).map_or(1, |sends| sends.all)
    }

    pub(super) fn set_state(&mut self, slot: u32, state: InputState) {
        let input = &mut self.list[slot as usize];
        if input.state != InputState::Filtered {
            input.state = state;
        }
    }

    /// Without committed offsets, an output shows that the reader has got past the earlier inputs
    /// of the partition.
    pub(super) fn infer_passed(&mut self) {
        let mut end = self.list.len();
        for &start in self.partition_starts.iter().rev() {
            let partition = &mut self.list[start..std::mem::replace(&mut end, start)];
            let last = partition
                .iter()
                .rposition(|input| input.outputs > 0)
                .unwrap_or(0);
            let has_no_commit = |state| {
                matches!(
                    state,
                    InputState::Fetched | InputState::Unseen | InputState::Unassigned
                )
            };
            for input in partition[..last]
                .iter_mut()
                .filter(|input| has_no_commit(input.state))
            {
                input.state = InputState::Passed;
            }
        }
    }

    pub(super) fn has_missing(&self) -> bool {
        self.list
            .iter()
            .any(|input| input.outputs == 0 && input.state == InputState::Passed)
    }

    /// Each input with its slot and its number of outputs.
    pub(super) fn all(&self) -> impl Iterator<Item = (u32, Input, u64, Sends)> {
        let sends = |slot, input: &Input| {
            self.sends
                .get(&slot)
                .copied()
                .unwrap_or(Sends::one(input.state))
        };
        (0..)
            .zip(&self.list)
            .map(move |(slot, input)| (slot, *input, self.outputs(slot), sends(slot, input)))
    }
}
