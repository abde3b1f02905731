//! The free space of a broker, the reserve that a command leaves there, and whether a load may go
//! on. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::demand::{Demand, UNLIMITED_BYTES_PER_SECOND};
use chaos_common::digits::bytes;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::LogDir;

/// A load is assumed to go on for this long after the last poll that allowed it.
pub(super) const STOP_TIME: Duration = Duration::from_secs(2);

/// For the broker's own files. Even a load at its highest possible rate leaves this much.
const RESERVE_BYTES_MIN: u64 = 16_000_000;

/// The reserve of a volume whose tenth is less, if it has twice as much free.
const USUAL_RESERVE_BYTES: u64 = 1_000_000_000;

/// The free space of each log directory when a command first saw it. All its runs share this, so
/// they cannot lower the reserve.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskBudget(Arc<Mutex<BTreeMap<(BrokerId, String), u64>>>);

/// Of a broker's fullest volume, because the broker may put any replica there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    pub(super) total: u64,
    pub(super) free: u64,
    /// At the start of the command.
    pub(super) first_free: u64,
}

impl DiskBudget {
    /// `None` if no directory has its sizes.
    pub(super) fn space(&self, broker: BrokerId, directories: &[LogDir]) -> Option<Space> {
        let mut first = self.0.lock();
        let space = |directory: &LogDir| {
            let (total, free) = directory.total_bytes.zip(directory.usable_bytes)?;
            Some(Space {
                total,
                free,
                first_free: *first
                    .entry((broker, directory.path.clone()))
                    .or_insert(free),
            })
        };
        directories
            .iter()
            .filter_map(space)
            .min_by_key(|space| i128::from(space.free) - i128::from(space.reserve()))
    }
}

impl Space {
    pub(super) fn reserve(self) -> u64 {
        (self.total / 10)
            .max(USUAL_RESERVE_BYTES)
            .min(self.first_free / 2)
            .max(RESERVE_BYTES_MIN)
    }

    /// What the load may still use.
    pub(super) fn available(self) -> u64 {
        self.free.saturating_sub(self.reserve())
    }

    /// Whether the whole load fits, and what it writes in this much more time.
    pub(super) fn has_room_for(self, demand: Demand, extra: Duration) -> bool {
        let bytes = demand.expected_bytes + demand.bytes_per_second_max * extra.as_secs_f64();
        bytes.min(demand.bytes_max) <= self.available() as f64
    }

    pub(super) fn describe(self) -> String {
        format!(
            "{} are free, and the reserve is {}",
            bytes(self.free),
            bytes(self.reserve())
        )
    }

    /// Whether a load that has written this much could still be stopped in time at its highest
    /// rate.
    pub(super) fn can_stop(self, demand: Demand, written: u64) -> bool {
        let burst = demand.bytes_per_second_max.min(UNLIMITED_BYTES_PER_SECOND)
            * STOP_TIME.max(demand.unsupervised).as_secs_f64();
        self.free >= RESERVE_BYTES_MIN + burst.min(demand.bytes_max - written as f64) as u64
    }

    /// Why a load must not start, as the end of a sentence about the broker's disk.
    pub(super) fn shortage(self, demand: Demand) -> Option<String> {
        let space = self.describe();
        let expected = demand.expected_bytes as u64;
        if expected > self.available() {
            return Some(format!(
                "it writes about {} there, {space}; write less, or free some space",
                bytes(expected)
            ));
        }
        let hint = "lower the rate, or limit the number of records";
        (!self.can_stop(demand, 0))
            .then(|| format!("it can write faster than it could be stopped, {space}; {hint}"))
    }
}
