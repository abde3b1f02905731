//! `compare.json`: all findings, and the trade-off curve of cost against benefit.
//!
//! The field names are an interface, listed in `docs/reference/compare.md`.

use serde::Serialize;

use super::overview::Overview;
use chaos_analysis::compare::refresh::LONG_RUN_RATE;
use chaos_analysis::compare::results::{ComparisonFindings, VariantMetric};

#[derive(Debug, Serialize)]
struct CompareFile<'a> {
    answer: String,
    #[serde(flatten)]
    findings: &'a ComparisonFindings,
    curve: Vec<CurvePoint<'a>>,
}

/// One variant on the curve.
#[derive(Debug, Serialize)]
pub(super) struct CurvePoint<'a> {
    #[serde(rename = "cell")]
    pub(super) variant: &'a str,
    settings: &'a [(String, String)],
    /// Time until the last producer's cache showed a change.
    pub(super) seen_ms: Option<MedianEstimate>,
    pub(super) outage_ms: Option<MedianEstimate>,
    /// Measured in the baseline window, or calculated if that is too short.
    pub(super) metadata_requests_per_second_per_1000_clients: Option<MedianEstimate>,
    /// Mean over brokers in the baseline window, in percent of one core.
    pub(super) broker_cpu_percent: Option<MedianEstimate>,
}

#[derive(Debug, Serialize)]
pub(super) struct MedianEstimate {
    pub(super) median: f64,
    pub(super) low: Option<f64>,
    pub(super) high: Option<f64>,
}

/// The content of `compare.json`, ending with a new line.
///
/// # Errors
/// If serialization fails.
pub fn compare_json(findings: &ComparisonFindings) -> Result<String, serde_json::Error> {
    Ok(serde_json::to_string_pretty(&CompareFile {
        answer: Overview::of(findings).answer,
        findings,
        curve: curve(findings),
    })? + "\n")
}

/// Each variant's cost and benefit.
pub(super) fn curve(findings: &ComparisonFindings) -> Vec<CurvePoint<'_>> {
    (0..findings.variants.len())
        .map(|variant| point(findings, variant))
        .collect()
}

fn point(findings: &ComparisonFindings, variant: usize) -> CurvePoint<'_> {
    let value =
        |metric: &str, window: &str| estimate(&findings.metric(metric, window)?.variants[variant]);
    let rate = findings
        .metric(LONG_RUN_RATE, "run")
        .or_else(|| findings.metric("metadata-requests.per-second-per-1000-clients", "baseline"));
    CurvePoint {
        variant: &findings.variants[variant].name,
        settings: &findings.variants[variant].settings,
        seen_ms: value(propagation_metric(findings), "steps"),
        outage_ms: value("outage.max", "steps"),
        metadata_requests_per_second_per_1000_clients: rate
            .and_then(|rate| estimate(&rate.variants[variant])),
        broker_cpu_percent: value("broker.cpu-percent", "baseline"),
    }
}

/// The metric for the time to see a change. All variants must use the same one to form a curve.
/// Partition growth takes precedence.
fn propagation_metric(findings: &ComparisonFindings) -> &'static str {
    let is_known = |metric: &str| {
        let matching = findings.metrics.iter().filter(|finding| {
            finding.is_called(|name| name.metric == metric && name.window == "steps")
        });
        matching
            .flat_map(|finding| &finding.variants)
            .any(VariantMetric::is_measured)
    };
    ["growth.cached.max", "layer.client-cache.max"]
        .into_iter()
        .find(|metric| is_known(metric))
        .unwrap_or("growth.cached.max")
}

fn estimate(stats: &VariantMetric) -> Option<MedianEstimate> {
    let [low, high] = [
        stats.interval.map(|interval| interval.low),
        stats.interval.map(|interval| interval.high),
    ];
    Some(MedianEstimate {
        median: stats.median?,
        low,
        high,
    })
}
