//! The description of a run, which is its first event.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::consumers::ConsumerInfo;
use crate::requesters::RequesterInfo;

/// The entry of [`RunStarted::versions`] that an existing cluster has instead of `kafka`: its ID.
pub const EXISTING_CLUSTER: &str = "cluster";

/// The entry of [`RunStarted::versions`] that only an unoptimised build has: its optimisation
/// level.
pub const OPT_LEVEL: &str = "opt_level";

/// It stands beside each throughput that such a build has measured.
pub const UNOPTIMISED: &str =
    "chaos is not optimised; to measure throughput, use `cargo install --locked --path .`";

/// Describes a run, so that its event stream is self-contained.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunStarted {
    /// The run's id; also in the containers' labels.
    pub run_id: String,
    /// The plan's name.
    pub plan: String,
    /// The plan's text.
    pub plan_text: String,
    /// Its SHA-256.
    pub plan_sha256: String,
    /// The file it came from.
    pub plan_path: String,
    /// The seed that was used.
    pub seed: u64,
    /// Wall-clock time of the start of `steady`, RFC 3339 in UTC.
    pub steady_at: String,
    /// Versions of `chaos`, `kafka`, `image`, `docker`, `kernel`, and third-party engines such as
    /// `librdkafka`.
    pub versions: BTreeMap<String, String>,
    /// Machine: `cores`, `memory_bytes`, `cpu`.
    pub machine: BTreeMap<String, String>,
    /// Lengths of warm-up, steady and recovery in microseconds.
    pub phases_us: [i64; 3],
    /// Groups in plan order: name, engine, producers.
    pub groups: Vec<GroupInfo>,
    /// Requester groups in plan order.
    #[serde(default)]
    pub requesters: Vec<RequesterInfo>,
    /// Consumers in plan order.
    #[serde(default)]
    pub consumers: Vec<ConsumerInfo>,
    /// Warnings that did not stop the run.
    pub warnings: Vec<String>,
    /// The settings of the plan's topics that an existing cluster did not apply, or did not report.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unapplied: Vec<super::unapplied::Unapplied>,
    /// The mean size of the values in each producer group's file, where it is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub file_value_bytes: BTreeMap<String, f64>,
}

impl RunStarted {
    /// `Kafka 4.3.0`, or the ID of an existing cluster, whose version is unknown.
    pub fn cluster(&self) -> Option<String> {
        let named = |key, label| Some(format!("{label} {}", self.versions.get(key)?));
        named("kafka", "Kafka").or_else(|| named(EXISTING_CLUSTER, "existing cluster"))
    }

    pub fn is_unoptimised(&self) -> bool {
        self.versions.contains_key(OPT_LEVEL)
    }

    /// The time of day of a moment of the run, in UTC.
    pub fn time_of_day(&self, time_us: i64) -> Option<String> {
        let steady: jiff::Timestamp = self.steady_at.parse().ok()?;
        Some(
            steady
                .checked_add(jiff::SignedDuration::from_micros(time_us))
                .ok()?
                .strftime("%H:%M:%S UTC")
                .to_string(),
        )
    }
}

/// A producer group's description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// Its name.
    pub name: String,
    /// The client implementation.
    pub engine: String,
    /// The number of producers.
    pub producers: u32,
    /// The number of producers per client; the last client may have fewer. `None` if each has its
    /// own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<NonZeroU32>,
}

impl GroupInfo {
    /// The number of clients that its producers send through.
    pub fn clients(&self) -> u32 {
        self.share
            .map_or(self.producers, |share| self.producers.div_ceil(share.get()))
    }
}
