//! The layer that delayed each step, as text, a table of stages and a chart.

use maud::{Markup, html};

use super::Content;
use super::chart::placeholder;
use super::inline_code::with_code;
use super::steps::link;
use super::table::{more, table, truncated};
use crate::text::layers::{caches, delay_text, most_delayed, rows, title};
use crate::text::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::layers::results::{LayerFinding, Waterfall};
use chaos_recording::layer_events::Layer;

/// Maximum number of steps shown. Those with the longest delays are chosen.
const SHOWN_MAX: usize = 25;

/// Maximum number of stages, and of segments of the longest wait, drawn per step. Enough for more
/// than a dozen nodes and as many groups.
pub(super) const STAGES_MAX: usize = 60;

/// Maximum number of stage rows, and of remarks, per step. Nodes that saw the change at about the
/// same time share a row.
const ROWS_MAX: usize = 30;

pub(crate) fn section(content: Content<'_>) -> Markup {
    let findings = content.findings;
    let shown = shown(findings);
    html! {
        @if shown.iter().any(|layers| layers.waterfall.is_some()) {
            (
                placeholder(
                    "layers", "Propagation from the step to the first acknowledgement", "layers.csv"
                )
            )
        }
        @for layers in &shown { (step(findings, layers)) }
        (more(findings.layers.len() - shown.len(), "steps with shorter delays"))
    }
}

/// The findings to show, in step order.
pub(super) fn shown(findings: &Findings) -> Vec<&LayerFinding> {
    most_delayed(findings, SHOWN_MAX)
}

fn step(findings: &Findings, layers: &LayerFinding) -> Markup {
    let stages = layers
        .waterfall
        .iter()
        .flat_map(|waterfall| &waterfall.stages);
    let cache_notes = stages
        .filter(|stage| stage.layer == Layer::ClientCache)
        .map(caches);
    let notes: Vec<String> = cache_notes.chain(layers.remarks.iter().cloned()).collect();
    html! {
        article class="step-layers" id={ "layers-" (layers.step) } {
            h3 { (link(findings, layers.step, &with_code(&truncated(&title(findings, layers))))) }
            p class={ "held " (delay_class(layers)) } {
                (with_code(&truncated(&delay_text(layers))))
            }
            @if let Some(waterfall) = &layers.waterfall { (stages_of(layers, waterfall)) }
            @if !notes.is_empty() {
                ul class="remarks" {
                    @for note in notes.iter().take(ROWS_MAX) {
                        li { (with_code(&truncated(note))) }
                    }
                }
                (more(notes.len().saturating_sub(ROWS_MAX), "notes"))
            }
        }
    }
}

fn stages_of(layers: &LayerFinding, waterfall: &Waterfall) -> Markup {
    let rows = rows(layers, waterfall);
    html! {
        details class="stages" {
            summary { "Stages" }
            (
                table(
                    &Titled::new(
                        "Time from the step until each layer showed the change", without_bars(&rows)
                    ),
                    None
                )
            )
            (more(rows.rows().len().saturating_sub(ROWS_MAX), "stages"))
        }
    }
}

fn delay_class(layers: &LayerFinding) -> &'static str {
    match &layers.bottleneck {
        Some(held) if held.is_stuck => "held-stuck",
        Some(_) => "held-up",
        None if layers.unexplained > 0 => "held-unknown",
        None => "held-nothing",
    }
}

/// The bars are the last column, for which this table has no title.
fn without_bars(bars: &Table) -> Table {
    let mut table = Table::new(&["<layer", "<ID or group", "<event", "after", "uncertainty"]);
    for row in bars.rows().iter().take(ROWS_MAX) {
        table.push(row.clone());
    }
    table
}
