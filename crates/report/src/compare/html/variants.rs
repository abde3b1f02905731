//! The variants: their settings, runs and verdicts, and the trade-off curve.

use maud::{Markup, html};

use super::VARIANTS_MAX;
use crate::compare::json::{MedianEstimate, curve as points};
use crate::compare::tables::used_runs;
use crate::html::chart::placeholder;
use crate::html::table::{more, table};
use crate::text::table::{Table, Titled};
use chaos_analysis::compare::results::{ComparisonFindings, VariantFinding};
use chaos_analysis::compare::runs::Unit;
use chaos_analysis::compare::values::value;

const EXCLUDED_NAMED_MAX: usize = 5;

pub(super) fn section(findings: &ComparisonFindings) -> Markup {
    let mut rows = Table::new(&[
        "<variant",
        "<settings",
        "runs used",
        "<verdicts",
        "<excluded",
    ]);
    for variant in findings.variants.iter().take(VARIANTS_MAX) {
        rows.row([
            variant.name.clone(),
            settings(variant),
            used_runs(variant),
            verdicts(variant),
            excluded_runs(variant),
        ]);
    }
    html! {
        (
            table(
                &Titled::new("Settings and runs; the first variant is the baseline", rows),
                Some("table-cells")
            )
        )
        (more_variants(findings))
    }
}

pub(super) fn more_variants(findings: &ComparisonFindings) -> Markup {
    more(
        findings.variants.len().saturating_sub(VARIANTS_MAX),
        "variants",
    )
}

fn settings(variant: &VariantFinding) -> String {
    variant
        .settings
        .iter()
        .map(|(key, value)| format!("{key} = {value}"))
        .collect::<Vec<_>>()
        .join(", ")
}

fn verdicts(variant: &VariantFinding) -> String {
    variant
        .verdicts
        .iter()
        .map(|(verdict, count)| format!("{count} {verdict}"))
        .collect::<Vec<_>>()
        .join(", ")
}

fn excluded_runs(variant: &VariantFinding) -> String {
    let named = variant
        .left_out
        .iter()
        .take(EXCLUDED_NAMED_MAX)
        .map(|run| format!("{} {}", run.name, run.why));
    let more = variant.left_out.len().saturating_sub(EXCLUDED_NAMED_MAX);
    named
        .chain((more > 0).then(|| format!("{more} more")))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Each variant's cost against its benefit; empty if no variant has both values.
pub(super) fn curve(findings: &ComparisonFindings) -> Markup {
    let points = points(findings);
    let has_points = points.iter().any(|point| {
        let costs = [
            &point.metadata_requests_per_second_per_1000_clients,
            &point.broker_cpu_percent,
        ];
        costs.iter().any(|cost| cost.is_some())
            && (point.seen_ms.is_some() || point.outage_ms.is_some())
    });
    let mut rows = Table::new(&[
        "<variant",
        "requests per 1,000 clients",
        "broker CPU",
        "time to see a change",
        "longest outage",
    ]);
    for point in points.iter().take(VARIANTS_MAX) {
        rows.row([
            point.variant.to_owned(),
            with_interval(
                Unit::PerSecond,
                point.metadata_requests_per_second_per_1000_clients.as_ref(),
            ),
            with_interval(Unit::Percent, point.broker_cpu_percent.as_ref()),
            with_interval(Unit::Ms, point.seen_ms.as_ref()),
            with_interval(Unit::Ms, point.outage_ms.as_ref()),
        ]);
    }
    html! {
        @if has_points {
            p class="note" {
                "Each point is a variant: left is cheaper, lower is faster. If the baseline \
                 window is too short, the request rate is "
                "calculated from metadata.max.age.ms. Whiskers and brackets are 99 % confidence \
                 intervals; the "
                a href="#figures" { "metrics" } " show which differences are significant."
            }
            (
                placeholder(
                    "curve",
                    "Metadata request rate against outage and time to see a change",
                    "compare.json"
                )
            )
            (table(&Titled::new("Medians over runs", rows), Some("table-curve")))
            (more_variants(findings))
        }
    }
}

fn with_interval(unit: Unit, estimate: Option<&MedianEstimate>) -> String {
    let Some(MedianEstimate { median, low, high }) = estimate else {
        return "unknown".to_owned();
    };
    let bounds = low.zip(*high).map_or_else(String::new, |(low, high)| {
        format!(" [{}, {}]", value(unit, low), value(unit, high))
    });
    format!("{}{bounds}", value(unit, *median))
}
