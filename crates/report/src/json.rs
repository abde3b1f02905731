//! `run.json`: the run's identity and its findings, for programs.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use chaos_analysis::Findings;
use chaos_recording::event::RunStarted;

/// The file's content. The field names are an interface.
#[derive(Debug, Serialize)]
struct RunFile<'a> {
    format: u32,
    run_id: &'a str,
    plan: &'a str,
    plan_path: &'a str,
    plan_sha256: &'a str,
    seed: u64,
    versions: &'a BTreeMap<String, String>,
    machine: &'a BTreeMap<String, String>,
    /// Start of the load.
    started_at: Option<String>,
    /// Start of the baseline: time 0 of every other file.
    steady_at: &'a str,
    ended_at: Option<String>,
    #[serde(flatten)]
    findings: &'a Findings,
    #[serde(flatten)]
    left_out: LeftOut,
    plan_text: String,
}

/// Rows omitted from the CSV files because too many arrived in one second.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct LeftOut {
    /// Metadata requests without a row in `metadata.csv`.
    pub(crate) metadata_rows_left_out: u64,
    /// Observations without a row in `layers.csv`.
    pub(crate) layer_rows_left_out: u64,
}

/// The content of `run.json`, ending with a new line.
pub(super) fn document(
    run: &RunStarted,
    findings: &Findings,
    left_out: LeftOut,
) -> Result<String, serde_json::Error> {
    let text = |time_us| after_steady(run, time_us).map(|at| format!("{at:.3}"));
    let file = RunFile {
        format: chaos_recording::format::FORMAT,
        run_id: &run.run_id,
        plan: &run.plan,
        plan_path: &run.plan_path,
        plan_sha256: &run.plan_sha256,
        seed: run.seed,
        versions: &run.versions,
        machine: &run.machine,
        started_at: text(-run.phases_us[0]),
        steady_at: &run.steady_at,
        ended_at: findings.ended_ms.and_then(|ms| text(ms * 1000)),
        findings,
        left_out,
        // Earlier releases stored node commands.
        plan_text: chaos_model::secret::mask_plan(&run.plan_text),
    };
    Ok(serde_json::to_string_pretty(&file)? + "\n")
}

/// The wall-clock time `time_us` after the start of `steady`; `None` if the run recorded no valid
/// start.
pub(super) fn after_steady(run: &RunStarted, time_us: i64) -> Option<Timestamp> {
    run.steady_at
        .parse::<Timestamp>()
        .ok()?
        .checked_add(SignedDuration::from_micros(time_us))
        .ok()
}
