//! The scorecard of `chaos suite`: how each application fared in each standard fault, over one or more runs.
//!
//! ```text
//! run.json -> input (one run) -> score (all runs) -> tables -> text, Markdown, html
//!                                                 \-> junit, JSON
//! ```
//!
//! Everything here is pure. Scorecards get published, so text from a run loses its control characters and absolute paths. Called by `cli`.

mod html;
mod input;
mod junit;
mod score;
mod tables;
mod text;

#[cfg(test)]
mod tests;

use serde::Serialize;

pub(crate) use self::input::Run;
use crate::analyze::findings::Verdict;

/// A standard fault. `plan::suite` writes its steps.
#[derive(Debug, Serialize)]
struct Fault {
    name: &'static str,
    description: &'static str,
    #[serde(skip)]
    action: &'static str,
    /// Which top-level step with this action it is, from 0; `None`: all of them.
    #[serde(skip)]
    occurrence: Option<usize>,
}

const fn fault(name: &'static str, action: &'static str, occurrence: Option<usize>, description: &'static str) -> Fault {
    Fault { name, description, action, occurrence }
}

static FAULTS: [Fault; 8] = [
    fault("restart", "restart", Some(0), "Broker 1 shuts down cleanly and stays down for 5 s."),
    fault("kill", "restart", Some(1), "Broker 2 is killed and stays down for 15 s."),
    fault("pause", "pause", Some(0), "Broker 3 freezes for 15 s with its connections open."),
    fault("election", "elect-leaders", None, "Leadership moves back to the preferred replicas."),
    fault("black-hole", "link", Some(0), "All traffic between clients and broker 1 is dropped for 15 s."),
    fault("drop-ack", "protocol", Some(0), "For 8 s, 10% of Produce requests are written but not acknowledged."),
    fault("error", "protocol", Some(1), "For 5 s, Produce requests fail with NOT_ENOUGH_REPLICAS."),
    fault("addresses", "protocol", Some(2), "Every broker moves to a new address; only the bootstrap addresses still work."),
];

/// The content of `scorecard.json`. Field names are an interface.
#[derive(Debug, Serialize)]
pub(crate) struct Scorecard {
    format: u32,
    verdict: Verdict,
    chaos: Option<String>,
    kafka: Option<String>,
    cores: Option<String>,
    cpu: Option<String>,
    /// Directories of the finished runs.
    runs: Vec<String>,
    /// Runs that are left out.
    unfinished_runs: Vec<String>,
    faults: &'static [Fault],
    apps: Vec<Score>,
    warnings: Vec<String>,
}

/// One application over all runs that can be trusted for it.
#[derive(Debug, Serialize)]
struct Score {
    name: String,
    kind: String,
    verdict: Verdict,
    /// Software names with versions.
    clients: Vec<String>,
    trusted_runs: usize,
    /// In the order of [`FAULTS`].
    faults: Vec<Cell>,
    /// This and the next two are medians.
    acknowledged: Option<i64>,
    fetched: Option<i64>,
    metadata_requests: Option<i64>,
    /// This and the next three are from the worst run.
    failed: Option<u64>,
    lost: Option<u64>,
    duplicated: Option<u64>,
    written_without_ack: Option<u64>,
    bugs: Vec<BugScore>,
    /// The first crash of each run, trusted or not.
    crashes: Vec<String>,
    /// Runs in which it crashed or hung before the first fault.
    early_failures: usize,
    /// Why some results are unknown.
    unknown: Vec<String>,
}

/// One application in one fault.
#[derive(Debug, Serialize)]
struct Cell {
    fault: &'static str,
    /// `None`: not measured.
    verdict: Option<Verdict>,
    /// The longest outage of each run that was measured and recovered.
    outage_ms: Option<Spread>,
    hangs: usize,
    crashes: usize,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct Spread {
    median: i64,
    min: i64,
    max: i64,
    runs: usize,
}

/// A known client bug, with the evidence from the first run that showed it.
#[derive(Debug, Serialize)]
struct BugScore {
    bug: String,
    runs: usize,
    run: String,
    at_ms: i64,
    evidence: String,
}

impl Scorecard {
    /// PASS, FAIL or UNKNOWN.
    pub(crate) fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// `scorecard.json`.
    ///
    /// # Errors
    /// If serialization fails.
    pub(crate) fn json(&self) -> Result<String, serde_json::Error> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }
}
