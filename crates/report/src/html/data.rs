//! The data for the page's charts, as one JSON object.

use serde::Serialize;

use super::Content;
use super::frame::escape_for_script;
use super::incidents::by_severity;
use super::layers::{STAGES_MAX, shown};
use super::table::truncated;
use crate::text::steps::step_label;
use chaos_analysis::Findings;
use chaos_analysis::Spread;
use chaos_analysis::findings::GroupFinding;
use chaos_analysis::incident::model::Incident;
use chaos_analysis::layers::results::{LayerFinding, SegmentFinding, StageFinding};
use chaos_analysis::series::charts::{
    Caches, Lanes, NodeLines, OutageCell, OutageColumn, OutageMap, OutageRow, PercentileCurve,
    PhaseSpan, Points, SeriesFinding, Timeline,
};
use chaos_recording::layer_events::Layer;

pub(super) const BANDS_MAX: usize = 500;

const FIRST_ACK_MAX: usize = 100;

#[derive(Debug, Serialize)]
struct ChartData<'a> {
    from_ms: i64,
    to_ms: i64,
    phases: &'a [PhaseSpan],
    bands: Vec<Band>,
    bands_left_out: usize,
    timeline: &'a Timeline,
    brokers: &'a NodeLines,
    /// The nodes that are not brokers, and what they are called.
    controllers: Vec<i32>,
    controller_noun: &'static str,
    percentiles: &'a [PercentileCurve],
    partitions: &'a Lanes,
    caches: &'a Caches,
    layers: Vec<StepLayers<'a>>,
    layers_left_out: usize,
    outages: Outages<'a>,
    first_ack: Vec<FirstAck<'a>>,
    first_ack_left_out: usize,
}

/// The time during which a fault or admin change is in force.
#[derive(Debug, Serialize)]
pub(super) struct Band {
    pub(super) label: String,
    pub(super) from_ms: i64,
    /// `None`: until the end of the run.
    pub(super) to_ms: Option<i64>,
}

#[derive(Debug, Serialize)]
struct StepLayers<'a> {
    step: u32,
    label: String,
    began_ms: i64,
    partition: Option<&'a str>,
    change: Option<&'a str>,
    last_ack_ms: Option<i64>,
    stages: Vec<LayerStage<'a>>,
    stages_left_out: usize,
    segments: &'a [SegmentFinding],
    segments_left_out: usize,
    #[serde(rename = "held")]
    bottleneck: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct LayerStage<'a> {
    layer: Layer,
    node: Option<i32>,
    group: Option<&'a str>,
    what: &'a str,
    not_before_ms: Option<i64>,
    time_ms: Option<i64>,
    is_down: bool,
    never: u64,
}

#[derive(Debug, Serialize)]
struct Outages<'a> {
    rows: &'a [OutageRow],
    rows_left_out: u64,
    columns: &'a [OutageColumn],
    columns_left_out: u64,
    first_due_ms: &'a [Points<i64>],
    steps: Vec<OutageStep<'a>>,
    steps_left_out: u64,
    left_out: u64,
}

#[derive(Debug, Serialize)]
struct OutageStep<'a> {
    step: u32,
    label: String,
    requested_ms: i64,
    until_ms: Option<i64>,
    cells: &'a [OutageCell],
}

#[derive(Debug, Serialize)]
struct FirstAck<'a> {
    group: &'a str,
    stages: Vec<FirstAckStage>,
}

#[derive(Debug, Serialize)]
struct FirstAckStage {
    stage: &'static str,
    ms: Option<Spread>,
}

/// The data as JSON that is safe inside a `script` element.
pub(super) fn json(content: Content<'_>) -> Result<String, serde_json::Error> {
    let Content {
        findings, series, ..
    } = content;
    let SeriesFinding {
        from_ms,
        to_ms,
        phases,
        timeline,
        brokers,
        percentiles,
        partitions,
        caches,
        outages,
    } = series;
    let bands = bands(&findings.incidents);
    let shown = shown(findings);
    let with_first_ack = || {
        findings
            .groups
            .iter()
            .filter(|group| group.first_ack_stages_ms.acknowledged.is_some())
    };
    let data = ChartData {
        from_ms: *from_ms,
        to_ms: *to_ms,
        phases,
        bands_left_out: bands.len().saturating_sub(BANDS_MAX),
        bands: bands.into_iter().take(BANDS_MAX).collect(),
        timeline,
        brokers,
        controllers: findings.roles.controllers.iter().copied().collect(),
        controller_noun: findings.roles.controller_noun(),
        percentiles,
        partitions,
        caches,
        layers_left_out: findings.layers.len() - shown.len(),
        layers: shown
            .into_iter()
            .map(|layers| step_layers(findings, layers))
            .collect(),
        outages: outages_of(findings, outages),
        first_ack_left_out: with_first_ack().count().saturating_sub(FIRST_ACK_MAX),
        first_ack: with_first_ack()
            .take(FIRST_ACK_MAX)
            .map(first_ack)
            .collect(),
    };
    Ok(escape_for_script(&serde_json::to_string(&data)?))
}

/// Most severe first. Stuck records and stalls that no step explains are not faults and have no
/// band.
pub(super) fn bands(incidents: &[Incident]) -> Vec<Band> {
    let faults = incidents.iter().filter(|incident| incident.is_step());
    by_severity(&Vec::from_iter(faults.map(Incident::overall_row)))
        .into_iter()
        .map(|row| Band {
            label: truncated(&row.name),
            from_ms: row.incident.start_ms,
            to_ms: row.incident.end_ms,
        })
        .collect()
}

/// A step's label, or `#7` if the step is unknown.
fn label(findings: &Findings, number: u32) -> String {
    findings
        .steps
        .iter()
        .find(|step| step.step == number)
        .map_or_else(
            || format!("#{number}"),
            |step| truncated(&step_label(findings, step)),
        )
}

fn step_layers<'a>(findings: &Findings, layers: &'a LayerFinding) -> StepLayers<'a> {
    let waterfall = layers.waterfall.as_ref();
    let (stages, segments) = waterfall.map_or_else(Default::default, |waterfall| {
        (&waterfall.stages[..], &waterfall.segments[..])
    });
    StepLayers {
        step: layers.step,
        label: label(findings, layers.step),
        began_ms: layers.began_ms,
        partition: waterfall.and_then(|waterfall| waterfall.partition.as_deref()),
        change: waterfall.map(|waterfall| waterfall.change.as_str()),
        last_ack_ms: waterfall.and_then(|waterfall| waterfall.last_ack_ms),
        stages: stages.iter().take(STAGES_MAX).map(stage).collect(),
        stages_left_out: stages.len().saturating_sub(STAGES_MAX),
        segments: &segments[..segments.len().min(STAGES_MAX)],
        segments_left_out: segments.len().saturating_sub(STAGES_MAX),
        bottleneck: layers
            .bottleneck
            .as_ref()
            .map(|held| held.in_words.as_str()),
    }
}

fn stage(stage: &StageFinding) -> LayerStage<'_> {
    LayerStage {
        layer: stage.layer,
        node: stage.node,
        group: stage.group.as_deref(),
        what: &stage.what,
        not_before_ms: stage.not_before_ms,
        time_ms: stage.time_ms,
        is_down: stage.is_down,
        never: stage.never,
    }
}

fn outages_of<'a>(findings: &Findings, map: &'a OutageMap) -> Outages<'a> {
    let step = |step: &'a chaos_analysis::series::charts::OutageStep| OutageStep {
        step: step.step,
        label: label(findings, step.step),
        requested_ms: step.requested_ms,
        until_ms: step.until_ms,
        cells: &step.cells,
    };
    Outages {
        rows: &map.rows,
        rows_left_out: map.rows_left_out,
        columns: &map.columns,
        columns_left_out: map.columns_left_out,
        first_due_ms: &map.first_due_ms,
        steps: map.steps.iter().map(step).collect(),
        steps_left_out: map.steps_left_out,
        left_out: map.left_out,
    }
}

fn first_ack(group: &GroupFinding) -> FirstAck<'_> {
    let stages = &group.first_ack_stages_ms;
    let named = [
        ("connected", stages.connected),
        ("ready", stages.ready),
        ("metadata", stages.metadata),
        ("producer_id", stages.producer_id),
        ("acknowledged", stages.acknowledged),
    ];
    FirstAck {
        group: &group.name,
        stages: named
            .into_iter()
            .map(|(stage, ms)| FirstAckStage { stage, ms })
            .collect(),
    }
}
