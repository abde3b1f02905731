//! `compare.json`: all findings, and the trade-off curve of cost against benefit.
//!
//! The field names are an interface, listed in `docs/reference/compare.md`.

use serde::Serialize;

use crate::analyze::compare::findings::{CellFigure, ComparisonFindings};
use crate::analyze::compare::refresh::LONG_RUN_RATE;

#[derive(Debug, Serialize)]
struct CompareFile<'a> {
    #[serde(flatten)]
    findings: &'a ComparisonFindings,
    /// One point per variant.
    curve: Vec<Point<'a>>,
}

/// One variant on the curve.
#[derive(Debug, Serialize)]
pub(super) struct Point<'a> {
    pub(super) cell: &'a str,
    settings: &'a [(String, String)],
    /// Time until the last producer's cache showed a change.
    pub(super) seen_ms: Option<Value>,
    /// The longest outage.
    pub(super) outage_ms: Option<Value>,
    /// Measured in the baseline window, or calculated if that is too short.
    pub(super) metadata_requests_per_second_per_1000_clients: Option<Value>,
    /// Mean over brokers in the baseline window, in percent of one core.
    pub(super) broker_cpu_percent: Option<Value>,
}

/// The median and confidence interval over a variant's runs.
#[derive(Debug, Serialize)]
pub(super) struct Value {
    pub(super) median: f64,
    pub(super) low: Option<f64>,
    pub(super) high: Option<f64>,
}

/// The content of `compare.json`, ending with a new line.
///
/// # Errors
/// If serialization fails.
pub fn compare_json(findings: &ComparisonFindings) -> Result<String, serde_json::Error> {
    Ok(serde_json::to_string_pretty(&CompareFile { findings, curve: curve(findings) })? + "\n")
}

/// Each variant's cost and benefit.
pub(super) fn curve(findings: &ComparisonFindings) -> Vec<Point<'_>> {
    (0..findings.cells.len()).map(|cell| point(findings, cell)).collect()
}

fn point(findings: &ComparisonFindings, cell: usize) -> Point<'_> {
    let value = |metric: &str, window: &str| of_cell(&findings.figure(metric, window)?.cells[cell]);
    let rate =
        findings.figure(LONG_RUN_RATE, "run").or_else(|| findings.figure("metadata-requests.per-second-per-1000-clients", "baseline"));
    Point {
        cell: &findings.cells[cell].name,
        settings: &findings.cells[cell].settings,
        seen_ms: value(seen_by(findings), "steps"),
        outage_ms: value("outage.max", "steps"),
        metadata_requests_per_second_per_1000_clients: rate.and_then(|rate| of_cell(&rate.cells[cell])),
        broker_cpu_percent: value("broker.cpu-percent", "baseline"),
    }
}

/// The metric for the time to see a change. All variants must use the same one to form a curve. Partition growth takes precedence.
fn seen_by(findings: &ComparisonFindings) -> &'static str {
    let is_known = |metric: &str| {
        let figures = findings.figures.iter().filter(|figure| figure.is_called(|name| name.metric == metric && name.window == "steps"));
        figures.flat_map(|figure| &figure.cells).any(|cell| cell.median.is_some())
    };
    ["growth.cached.max", "layer.client-cache.max"].into_iter().find(|metric| is_known(metric)).unwrap_or("growth.cached.max")
}

fn of_cell(figure: &CellFigure) -> Option<Value> {
    let [low, high] = [figure.interval.map(|interval| interval.low), figure.interval.map(|interval| interval.high)];
    Some(Value { median: figure.median?, low, high })
}
