//! The scorecard of `chaos suite`: how each application fared in each standard fault, over one or
//! more runs.
//!
//! ```text
//! run.json -> input (one run) -> score, problems (all runs) -> tables, layout -> document
//!                                                           \-> junit, JSON
//! ```
//!
//! Everything here is pure. Scorecards get published, so text from a run loses its control
//! characters and absolute paths. Called by `cli`.

pub mod gate;
mod input;
mod junit;
mod layout;
mod problems;
mod score;
mod stored;
mod tables;

#[cfg(test)]
#[path = "../../../../tools/generated.rs"]
mod generated;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde::Serialize;

pub use self::input::Run;
pub use self::layout::PLAN;
use chaos_analysis::apps::model::Exposure;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::Kind;
use chaos_model::suite::{FAULTS, SuiteFault};

/// The content of `scorecard.json`. Field names are an interface.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub struct Scorecard {
    format: u32,
    verdict: Verdict,
    chaos: Option<String>,
    kafka: Option<String>,
    cores: Option<String>,
    cpu: Option<String>,
    /// Directories of the finished runs.
    runs: Vec<String>,
    /// Runs excluded from the scores.
    unfinished_runs: Vec<String>,
    /// The faults that were selected and applied to at least one application.
    #[serde(skip_deserializing)]
    faults: Vec<&'static SuiteFault>,
    /// The worst first.
    #[serde(default)]
    problems: Vec<problems::SuiteProblem>,
    apps: Vec<AppScore>,
    /// A sentence for each flow of each run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    flows: Vec<String>,
    warnings: Vec<String>,
}

/// One application over all runs. Its outages and medians are from the runs that can be trusted for
/// it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
struct AppScore {
    name: String,
    kind: String,
    verdict: Verdict,
    /// Software names with versions.
    clients: Vec<String>,
    /// The values in its Produce requests.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    acks: BTreeSet<i16>,
    #[serde(skip)]
    runs: usize,
    trusted_runs: usize,
    /// In the order of [`Scorecard::faults`].
    faults: Vec<FaultScore>,
    /// This and the next two are medians.
    acknowledged: Option<i64>,
    fetched: Option<i64>,
    metadata_requests: Option<i64>,
    /// This and the next four are from the worst run.
    failed: Option<u64>,
    lost: Option<u64>,
    duplicated: Option<u64>,
    written_without_ack: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    identical: Option<u64>,
    /// Those of `lost` and `duplicated` that some run knows only in part.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    lower_bounds: BTreeSet<Kind>,
    /// The option that would check the inputs that no flow covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to_check: Option<String>,
    bugs: Vec<BugScore>,
    /// A strict run has failed for them.
    #[serde(skip)]
    fails_for_bugs: bool,
    /// The first crash of each run, trusted or not.
    crashes: Vec<String>,
    /// From each run: stalls that never ended, exits that left input unread, and skipped records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    failures: Vec<String>,
    /// Runs in which it crashed or hung before the first fault.
    early_failures: usize,
    unknown: Vec<String>,
}

/// One application in one fault.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
struct FaultScore {
    #[serde(skip_deserializing)]
    fault: &'static str,
    /// `None`: not measured.
    verdict: Option<Verdict>,
    /// Whether the fault has tested the application, in any run. `None` if the runs do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exposure: Option<Exposure>,
    /// The longest outage of each run that was measured and recovered.
    outage_ms: Option<SummaryStats>,
    hangs: usize,
    crashes: usize,
    /// The records that it lost during this fault, in the worst run. `None` if no loss is
    /// attributed to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost: Option<u64>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
struct SummaryStats {
    median: i64,
    min: i64,
    max: i64,
    runs: usize,
}

/// A known client bug, with the evidence from the first run that showed it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
struct BugScore {
    bug: String,
    runs: usize,
    run: String,
    at_ms: i64,
    evidence: String,
}

impl Scorecard {
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// `scorecard.json`.
    pub fn json(&self) -> Result<String, serde_json::Error> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }
}
