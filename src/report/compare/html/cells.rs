//! The variants: their settings, runs and verdicts, and the trade-off curve.

use maud::{Markup, html};

use super::CELLS_MAX;
use crate::analyze::compare::findings::{CellFinding, ComparisonFindings};
use crate::analyze::compare::model::Unit;
use crate::analyze::compare::values::value;
use crate::report::compare::json::{Value, curve as points};
use crate::report::compare::text::used;
use crate::report::html::figure::figure;
use crate::report::html::table::{Look, more, table};
use crate::report::text::table::{Table, Titled};

/// Maximum number of excluded runs named per variant.
const LEFT_OUT_NAMED_MAX: usize = 5;

/// One row per variant.
pub(super) fn section(findings: &ComparisonFindings) -> Markup {
    let mut rows = Table::new(&["<variant", "<settings", "runs used", "<verdicts", "<excluded"]);
    for cell in findings.cells.iter().take(CELLS_MAX) {
        rows.row([cell.name.clone(), settings(cell), used(cell), verdicts(cell), left_out(cell)]);
    }
    html! {
        (table(&Titled::new("Settings and runs; the first variant is the baseline", rows), Look::plain("table-cells")))
        (more_cells(findings))
    }
}

/// A note on the variants that the page omits.
pub(super) fn more_cells(findings: &ComparisonFindings) -> Markup {
    more(findings.cells.len().saturating_sub(CELLS_MAX), "variants")
}

fn settings(cell: &CellFinding) -> String {
    cell.settings.iter().map(|(key, value)| format!("{key} = {value}")).collect::<Vec<_>>().join(", ")
}

fn verdicts(cell: &CellFinding) -> String {
    cell.verdicts.iter().map(|(verdict, count)| format!("{count} {verdict}")).collect::<Vec<_>>().join(", ")
}

fn left_out(cell: &CellFinding) -> String {
    let named = cell.left_out.iter().take(LEFT_OUT_NAMED_MAX).map(|run| format!("{} {}", run.name, run.why));
    let more = cell.left_out.len().saturating_sub(LEFT_OUT_NAMED_MAX);
    named.chain((more > 0).then(|| format!("{more} more"))).collect::<Vec<_>>().join(", ")
}

/// Each variant's cost against its benefit; empty if no variant has both values.
pub(super) fn curve(findings: &ComparisonFindings) -> Markup {
    let points = points(findings);
    let has_place = points.iter().any(|point| {
        let costs = [&point.metadata_requests_per_second_per_1000_clients, &point.broker_cpu_percent];
        costs.iter().any(|cost| cost.is_some()) && (point.seen_ms.is_some() || point.outage_ms.is_some())
    });
    let mut rows = Table::new(&["<variant", "requests per 1,000 clients", "broker CPU", "time to see a change", "longest outage"]);
    for point in points.iter().take(CELLS_MAX) {
        rows.row([
            point.cell.to_owned(),
            with_ends(Unit::PerSecond, point.metadata_requests_per_second_per_1000_clients.as_ref()),
            with_ends(Unit::Percent, point.broker_cpu_percent.as_ref()),
            with_ends(Unit::Ms, point.seen_ms.as_ref()),
            with_ends(Unit::Ms, point.outage_ms.as_ref()),
        ]);
    }
    html! {
        @if has_place {
            p class="note" {
                "Each point is a variant: left is cheaper, lower is faster. If the baseline window is too short, the request rate is "
                "calculated from metadata.max.age.ms. Whiskers and brackets are 99 % confidence intervals; the "
                a href="#figures" { "metrics" } " show which differences are significant."
            }
            (figure("curve", "Metadata request rate against outage and time to see a change", "compare.json"))
            (table(&Titled::new("Medians over runs", rows), Look::plain("table-curve")))
            (more_cells(findings))
        }
    }
}

fn with_ends(unit: Unit, of: Option<&Value>) -> String {
    let Some(Value { median, low, high }) = of else { return "unknown".to_owned() };
    let ends = low.zip(*high).map_or_else(String::new, |(low, high)| format!(" [{}, {}]", value(unit, low), value(unit, high)));
    format!("{}{ends}", value(unit, *median))
}
