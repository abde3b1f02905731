//! The data for the page's charts, as one JSON object.

use serde::Serialize;

use super::VARIANTS_MAX;
use crate::compare::json::{CurvePoint, curve};
use crate::html::frame::escape_for_script;
use chaos_analysis::compare::results::ComparisonFindings;

/// Maximum number of percentile curves. There is one per variant, group and window.
const CURVES_MAX: usize = 2_000;

/// Windows whose percentiles are drawn, as on the page of a run.
const WINDOWS: [&str; 2] = ["baseline", "after"];

#[derive(Debug, Serialize)]
struct ChartData<'a> {
    #[serde(rename = "cells")]
    variants: Vec<&'a str>,
    curve: Vec<CurvePoint<'a>>,
    latencies: Vec<LatencyCurve<'a>>,
    latencies_left_out: usize,
}

#[derive(Debug, Serialize)]
pub(super) struct LatencyCurve<'a> {
    #[serde(rename = "cell")]
    variant: usize,
    /// `None`: all groups.
    group: Option<&'a str>,
    window: &'a str,
    /// The percentile, then the median, minimum and maximum over runs, in milliseconds.
    points: &'a [[f64; 4]],
}

/// The data as JSON that is safe inside a `script` element.
pub(super) fn json(findings: &ComparisonFindings) -> Result<String, serde_json::Error> {
    let mut points = curve(findings);
    points.truncate(VARIANTS_MAX);
    let data = ChartData {
        variants: findings
            .variants
            .iter()
            .take(VARIANTS_MAX)
            .map(|variant| variant.name.as_str())
            .collect(),
        curve: points,
        latencies: latencies(findings).take(CURVES_MAX).collect(),
        latencies_left_out: latencies(findings).count().saturating_sub(CURVES_MAX),
    };
    Ok(escape_for_script(&serde_json::to_string(&data)?))
}

pub(super) fn latencies(findings: &ComparisonFindings) -> impl Iterator<Item = LatencyCurve<'_>> {
    let variants = findings.variants.iter().take(VARIANTS_MAX).enumerate();
    let all = variants
        .flat_map(|(cell, finding)| finding.latencies.iter().map(move |latency| (cell, latency)));
    all.filter(|(_, latency)| {
        WINDOWS.contains(&latency.name.window.as_str()) && !latency.points.is_empty()
    })
    .map(|(cell, latency)| LatencyCurve {
        variant: cell,
        group: latency.name.group.as_deref(),
        window: &latency.name.window,
        points: &latency.points,
    })
}
