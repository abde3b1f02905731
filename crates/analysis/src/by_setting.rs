//! Compares producer groups that differ in only one setting. They ran side by side, on the same
//! cluster and through the same faults.
//!
//! Field names are an interface: `docs/reference/output.md` lists them.

mod measure;

use serde::Serialize;

use super::count::Count;
use super::settings::MAX_AGE;

#[derive(Clone, Debug, Serialize)]
pub struct BySetting {
    /// A Kafka property, or a key of `[[producers]]`.
    pub setting: String,
    /// The action of the steps that stalled producers, if they all have the same.
    pub stalling_action: Option<String>,
    /// In the plan's order.
    pub groups: Vec<GroupRow>,
}

#[derive(Clone, Debug, Serialize)]
pub struct GroupRow {
    pub(crate) group: String,
    /// As the plan has it. `None`: the default.
    pub value: Option<String>,
    /// `None` unless a step added partitions, and the engine reports their use.
    pub new_partitions: Option<NewPartitions>,
    /// The longest outage after any other step. `None` if none was measured.
    pub stall: Option<Wait>,
    /// A shorter gap is no outage, so stalls that differ by less count as equal.
    #[serde(skip)]
    pub outage_threshold_ms: i64,
    /// `None` unless the groups refresh their metadata at different intervals.
    pub metadata_requests: Option<RequestRate>,
    /// In the baseline.
    pub latency_p99_us: Option<u64>,
    pub lost: Count,
    pub failed: Count,
    pub duplicated: Count,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Wait {
    pub ms: i64,
    /// Otherwise `ms` is a lower bound.
    pub has_ended: bool,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub struct NewPartitions {
    /// Until its last producer had an acknowledgement from one. The next step ends the wait,
    /// because it can make a producer refresh.
    pub used: Wait,
    /// Every producer learned of them from a periodic refresh.
    pub by_periodic_refresh: bool,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub struct RequestRate {
    pub per_second_per_1000_clients: f64,
    /// From the refresh interval, because the baseline is too short to measure it.
    pub is_calculated: bool,
}

impl BySetting {
    pub fn is_max_age(&self) -> bool {
        self.setting == MAX_AGE.name
    }
}
