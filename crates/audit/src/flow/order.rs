//! Finds outputs that come after that of a later input with the same key. No I/O.
//!
//! Within an input partition, the offsets give the order. A key is in several once partitions are
//! added, and there the timestamps give it. Inputs with equal timestamps in different partitions
//! have no order.

use rustc_hash::FxHashMap;

/// The place of an input.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) partition: usize,
    pub(super) slot: u32,
    pub(super) time_ms: i32,
}

/// Covers one output partition.
#[derive(Debug, Default)]
pub(super) struct KeyOrder {
    /// For each key number and input partition, the highest slot and time of the inputs with an
    /// output.
    latest: FxHashMap<u16, Vec<Position>>,
}

impl KeyOrder {
    /// Takes the first output of an input, and returns whether a later input already has one.
    pub(super) fn is_overtaken(&mut self, key: u16, input: Position) -> bool {
        let latest = self.latest.entry(key).or_default();
        let is_later = |other: &Position| {
            if other.partition == input.partition {
                other.slot > input.slot
            } else {
                other.time_ms > input.time_ms
            }
        };
        let is_overtaken = latest.iter().any(is_later);
        match latest
            .iter_mut()
            .find(|other| other.partition == input.partition)
        {
            Some(latest) => {
                latest.slot = latest.slot.max(input.slot);
                latest.time_ms = latest.time_ms.max(input.time_ms);
            }
            None => latest.push(input),
        }
        is_overtaken
    }
}
