//! The results of the layer analysis as plain values, for the run's findings and `run.json`.
//!
//! Field names are an interface: `docs/reference/output.md` lists them. Times are in milliseconds
//! since the start of `steady`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::spread::Spread;
use chaos_recording::layer_events::Layer;

/// How one step's change propagated through the layers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LayerFinding {
    /// The step's number.
    pub step: u32,
    /// When the step was requested, which counts as the time of the fault.
    pub began_ms: i64,
    /// Partitions that changed in the metadata log because of it.
    pub partitions: u64,
    /// Those with a new leader or leader epoch.
    pub(crate) leaders_changed: u64,
    /// Producer-partition pairs with an outage attributed to this step.
    pub waits: u64,
    /// Those that cannot be explained because their partition was not probed.
    pub unexplained: u64,
    /// The bottleneck on the path to the latest first acknowledgement. `None` if no layer took
    /// unusually long.
    #[serde(rename = "held")]
    pub bottleneck: Option<Bottleneck>,
    /// The bottleneck on the path to the median first acknowledgement of the stalled pairs.
    #[serde(rename = "held_median")]
    pub(crate) bottleneck_median: Option<Bottleneck>,
    /// The layers of the partition that was served last.
    pub waterfall: Option<Waterfall>,
    /// Each layer's delay since the fault, over all partitions and, for client layers, all
    /// producers.
    pub(crate) spreads: Vec<LayerSpread>,
    /// Notes such as how long brokers disagreed, or leaders that flapped.
    pub remarks: Vec<String>,
}

/// A bottleneck: the layer that delayed a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bottleneck {
    /// The layer that caused the delay.
    pub layer: Layer,
    /// The node, if the delay is specific to one.
    pub node: Option<i32>,
    /// The producer group, if the delay is in its clients.
    pub(crate) group: Option<String>,
    /// The partition, such as `orders/3`, if the delay is specific to one.
    pub(crate) partition: Option<String>,
    /// When the delay began.
    pub(crate) since_ms: i64,
    /// Its duration, up to the end of the run if it is stuck.
    pub for_ms: i64,
    /// The total time from the fault (or the first delayed record) to the acknowledgement.
    pub(crate) of_ms: i64,
    /// The layer had not caught up by the end of the run.
    pub is_stuck: bool,
    /// A description of the delay.
    pub in_words: String,
}

/// The propagation of one change through the layers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Waterfall {
    /// The partition. `None` if the change concerns no partition.
    pub partition: Option<String>,
    /// A description of the change, such as `leader 2 -> 3, epoch 4 -> 5`.
    pub change: String,
    /// The offset of its record in the metadata log.
    pub(crate) offset: i64,
    /// The latest first acknowledgement after it. `None` if there was none, or nothing was sent.
    pub last_ack_ms: Option<i64>,
    /// Its stages, each after those that it depends on.
    pub stages: Vec<StageFinding>,
    /// The wait for that acknowledgement divided among the layers, in order. Empty if no record
    /// waited.
    pub segments: Vec<SegmentFinding>,
}

/// The `what` of a leader that was not probed. [`StageFinding`] has no other field for that.
pub const NOT_PROBED: &str = "not asked";

/// A stage of a change: a layer, at a node or for a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StageFinding {
    /// The stage's layer.
    pub layer: Layer,
    /// The node, if the stage is specific to one.
    pub node: Option<i32>,
    /// The producer group, for a client layer.
    pub group: Option<String>,
    /// A description of what was observed.
    pub what: String,
    /// A lower bound: the last poll that saw the old state, or the bound of the preceding stage.
    /// `None` if there is none.
    pub not_before_ms: Option<i64>,
    /// The first poll that saw the new state; for a group, when the last producer reached it.
    /// `None` if it was not observed.
    pub time_ms: Option<i64>,
    /// It was observed only after a stage that depends on it, so it has that stage's time.
    pub is_pulled_in: bool,
    /// The node was down when the record was written.
    pub is_down: bool,
    /// For a group: the time since the fault, over the producers that reached this stage.
    pub after_ms: Option<Spread>,
    /// For a group: the producers that never reached it.
    pub never: u64,
    /// For a client cache: producers by the reason for their Metadata request (`leader_hint`: from
    /// a Produce response).
    pub by_reason: BTreeMap<String, u64>,
    /// For a client cache: producers by the broker from which they learned of the change.
    pub by_node: BTreeMap<i32, u64>,
}

/// The part of a wait that is attributed to one layer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentFinding {
    /// The responsible layer.
    pub layer: Layer,
    /// The node, if the part is specific to one.
    pub node: Option<i32>,
    /// The producer group, for a client layer.
    pub group: Option<String>,
    /// When the part began.
    pub since_ms: i64,
    /// Its duration.
    pub for_ms: i64,
}

/// One layer's delays over all partitions of a step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LayerSpread {
    /// The layer measured.
    pub(crate) layer: Layer,
    /// The node, if the layer is measured per node.
    pub(crate) node: Option<i32>,
    /// The producer group, for a client layer.
    pub(crate) group: Option<String>,
    /// The distribution of the time since the fault.
    pub(crate) after_ms: Option<Spread>,
    /// Partitions (or producer-partition pairs) for which the change was not observed.
    pub(crate) not_seen: u64,
}

/// The cost of probing the layers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ProbeFinding {
    /// Request counts by API name.
    pub requests: BTreeMap<String, u64>,
    /// Bytes sent.
    pub request_bytes: u64,
    /// Bytes received.
    pub response_bytes: u64,
    /// CPU in percent of one core, over the seconds without fast polling. `None` if unknown, or if
    /// there were no such seconds.
    pub quiet_cpu_percent: Option<f64>,
    /// The same over the seconds with fast polling.
    pub fast_cpu_percent: Option<f64>,
    /// The number of seconds with fast polling.
    pub fast_seconds: u64,
    /// What the layers still disagreed on when fast polling timed out, with the time. At most the
    /// first ten.
    pub gave_up: Vec<String>,
}
