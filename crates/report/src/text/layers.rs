//! How each step's change propagated through the metadata layers: the layer that delayed it, and a
//! waterfall of when each layer showed it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::steps::step_label;
use super::table::{Table, Titled};
use crate::document::{Block, Emphasis};
use chaos_analysis::Findings;
use chaos_analysis::layers::results::{
    LayerFinding, NOT_PROBED, ProbeFinding, StageFinding, Waterfall,
};
use chaos_common::digits::{bytes, grouped, joined, moment_ms, span_ms};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::layer_events::Layer;

/// Maximum number of waterfalls drawn. Those with the longest delays are chosen; `run.json` has
/// all.
const SHOWN_MAX: usize = 8;

/// The width of a bar in characters.
const BAR_WIDTH: i64 = 34;

/// Nodes that show the change within this time of the first share a row.
const MERGE_WITHIN_MS: i64 = 100;

pub(crate) fn layers(findings: &Findings) -> Block {
    let shown = most_delayed(findings, SHOWN_MAX);
    let mut blocks = Vec::from_iter(shown.iter().map(|layers| step(findings, layers)));
    let mut notes = Vec::new();
    if findings.layers.len() > SHOWN_MAX {
        let more = findings.layers.len() - SHOWN_MAX;
        notes.push(format!("{more} more steps are in run.json"));
    }
    if shown.iter().any(|layers| layers.waterfall.is_some()) {
        notes.push("=: waiting; ~: the change occurred between two probes".to_owned());
    }
    blocks.push(Block::Paragraphs(Emphasis::Faint, notes));
    Block::Headed("Layers, from the fault to the first ack".to_owned(), blocks)
}

/// At most `limit` steps, in step order: those that are stuck, then those with the longest delays.
pub(crate) fn most_delayed(findings: &Findings, limit: usize) -> Vec<&LayerFinding> {
    let mut order: Vec<&LayerFinding> = findings.layers.iter().collect();
    order.order_by_key(|layers| {
        Reverse(
            layers
                .bottleneck
                .as_ref()
                .map_or((false, -1), |delay| (delay.is_stuck, delay.for_ms)),
        )
    });
    let steps: BTreeSet<u32> = order
        .into_iter()
        .take(limit)
        .map(|layers| layers.step)
        .collect_tree();
    findings
        .layers
        .iter()
        .filter(|layers| steps.contains(&layers.step))
        .collect()
}

fn step(findings: &Findings, layers: &LayerFinding) -> Block {
    let emphasis = match &layers.bottleneck {
        Some(delay) if delay.is_stuck => Emphasis::Alarming,
        _ => Emphasis::Plain,
    };
    let mut blocks = vec![Block::paragraph(emphasis, delay_text(layers))];
    let mut remarks = Vec::new();
    if let Some(waterfall) = &layers.waterfall {
        let table = Titled::new("Layers", rows(layers, waterfall));
        blocks.push(Block::UntitledTable(table, None));
        let stages = waterfall.stages.iter();
        remarks.extend(
            stages
                .filter(|stage| stage.layer == Layer::ClientCache)
                .map(caches),
        );
    }
    remarks.extend(layers.remarks.iter().cloned());
    blocks.push(Block::List(Emphasis::Plain, remarks));
    Block::Headed(title(findings, layers), blocks)
}

pub(crate) fn delay_text(layers: &LayerFinding) -> String {
    match (&layers.bottleneck, layers.unexplained) {
        (Some(delay), _) => {
            format!(
                "{} in {}: {}",
                if delay.is_stuck { "stuck" } else { "delayed" },
                layer_label(delay.layer),
                delay.in_words
            )
        }
        (None, 0) => "no unusual delay".to_owned(),
        (None, count) => {
            format!(
                "unknown: {} of {} outages were on partitions that were not probed",
                grouped(count),
                grouped(layers.waits)
            )
        }
    }
}

/// `kill broker 2 at 10.0 s: orders/0, leader 2 -> 3, epoch 4 -> 5 (the slowest of 6 partitions)`.
pub(crate) fn title(findings: &Findings, layers: &LayerFinding) -> String {
    let step = findings.steps.iter().find(|step| step.step == layers.step);
    let what = step.map_or_else(|| "a step".to_owned(), |step| step_label(findings, step));
    let at = moment_ms(layers.began_ms);
    let Some(waterfall) = &layers.waterfall else {
        return format!("{what} at {at}: the metadata log shows no leader or ISR change");
    };
    let subject = waterfall
        .partition
        .as_ref()
        .map_or_else(String::new, |partition| format!("{partition}, "));
    let others = if layers.partitions > 1 {
        format!(
            " (the slowest of {} partitions)",
            grouped(layers.partitions)
        )
    } else {
        String::new()
    };
    format!("{what} at {at}: {subject}{}{others}", waterfall.change)
}

/// The end of the bars' scale: the last observed stage or the end of the last wait, whichever is
/// later.
fn end_of(layers: &LayerFinding, waterfall: &Waterfall) -> i64 {
    let seen = waterfall
        .stages
        .iter()
        .filter(|stage| !stage.is_down)
        .filter_map(|stage| stage.time_ms);
    let wait_ends = waterfall
        .segments
        .iter()
        .map(|segment| segment.since_ms + segment.for_ms);
    seen.chain(wait_ends)
        .max()
        .unwrap_or(layers.began_ms)
        .max(layers.began_ms + 1)
}

pub(crate) fn rows(layers: &LayerFinding, waterfall: &Waterfall) -> Table {
    let end_ms = end_of(layers, waterfall);
    let mut table = Table::new(&[
        "<layer",
        "<ID or group",
        "<event",
        "after",
        "within",
        "<timeline",
    ]);
    let mut reached_ms = layers.began_ms;
    let mut last_layer = None;
    let mut layer_ms = layers.began_ms;
    for row in merged(waterfall) {
        if last_layer != Some(row.layer) || row.layer == Layer::Detected {
            last_layer = Some(row.layer);
            reached_ms = reached_ms.max(layer_ms);
        }
        let after = row.time_ms.map_or_else(
            || "never".to_owned(),
            |time_ms| span_ms(time_ms - layers.began_ms),
        );
        let within = row
            .time_ms
            .zip(row.not_before_ms)
            .filter(|(time_ms, not_before_ms)| time_ms > not_before_ms);
        let within = within.map_or_else(String::new, |(time_ms, not_before_ms)| {
            span_ms(time_ms - not_before_ms)
        });
        let bar = bar(layers.began_ms, end_ms, reached_ms, &row);
        layer_ms = layer_ms.max(row.first_ms.unwrap_or(layer_ms));
        table.row([
            format!("{} {}", row.layer as u8, layer_label(row.layer)),
            row.subject,
            row.what,
            after,
            within,
            bar,
        ]);
    }
    table
}

struct WaterfallRow {
    layer: Layer,
    subject: String,
    what: String,
    not_before_ms: Option<i64>,
    time_ms: Option<i64>,
    /// When the row's first node or client showed the change. The next layer's bar may start then.
    first_ms: Option<i64>,
}

/// Merges the nodes of a layer that showed the change at about the same time into one row. The
/// layer's first row names nodes that are down.
fn merged(waterfall: &Waterfall) -> Vec<WaterfallRow> {
    let mut rows: Vec<WaterfallRow> = Vec::new();
    let mut first: BTreeMap<Layer, usize> = BTreeMap::new();
    let not_queried = |stage: &&StageFinding| {
        stage.layer == Layer::Servable && stage.time_ms.is_none() && stage.what == NOT_PROBED
    };
    for stage in waterfall
        .stages
        .iter()
        .filter(|stage| !stage.is_down && !not_queried(stage))
    {
        let is_of_nodes = matches!(stage.layer, Layer::Fetched | Layer::BrokerCache);
        let merge_target = first
            .get(&stage.layer)
            .copied()
            .filter(|_| is_of_nodes)
            .and_then(|at| rows.get_mut(at));
        let is_near = |row: &WaterfallRow| {
            row.first_ms
                .zip(stage.time_ms)
                .is_some_and(|(row, stage_ms)| (stage_ms - row).abs() <= MERGE_WITHIN_MS)
        };
        if let (Some(row), Some(node)) = (merge_target.filter(|row| is_near(row)), stage.node) {
            row.subject = format!("{}, {node}", row.subject);
            row.time_ms = row.time_ms.max(stage.time_ms);
            row.first_ms = row.first_ms.min(stage.time_ms);
            row.not_before_ms = row.not_before_ms.min(stage.not_before_ms);
            continue;
        }
        first.entry(stage.layer).or_insert(rows.len());
        rows.push(row_of(stage));
    }
    for (layer, at) in first {
        let down = waterfall
            .stages
            .iter()
            .filter(|stage| stage.layer == layer && stage.is_down)
            .filter_map(|stage| stage.node);
        let down = joined(down, ", ");
        if !down.is_empty() {
            rows[at].what = format!("{down} down");
        }
    }
    rows
}

fn row_of(stage: &StageFinding) -> WaterfallRow {
    let subject = match (stage.node, &stage.group) {
        (Some(node), None) => node.to_string(),
        (Some(node), Some(group)) => format!("{group} to {node}"),
        (None, Some(group)) => group.clone(),
        (None, None) => String::new(),
    };
    let what = match stage.layer {
        Layer::Detected | Layer::Committed => stage.what.clone(),
        Layer::Servable if stage.time_ms.is_none() => stage.what.clone(),
        Layer::ClientCache | Layer::Delivery => {
            let updated = stage.after_ms.map_or(0, |stats| stats.count);
            format!("{} of {}", grouped(updated), grouped(updated + stage.never))
        }
        _ => String::new(),
    };
    let first_ms = stage
        .after_ms
        .zip(stage.time_ms)
        .map(|(stats, time_ms)| time_ms - stats.max + stats.min)
        .or(stage.time_ms);
    let layer = stage.layer;
    let not_before_ms = stage.not_before_ms;
    let time_ms = stage.time_ms;
    WaterfallRow {
        layer,
        subject,
        what,
        not_before_ms,
        time_ms,
        first_ms,
    }
}

/// `    =====~~`: from the previous layer to the observation of the change.
fn bar(began_ms: i64, end_ms: i64, reached_ms: i64, row: &WaterfallRow) -> String {
    let length = end_ms - began_ms;
    let column =
        |ms: i64| ((ms.clamp(began_ms, end_ms) - began_ms) * BAR_WIDTH + length / 2) / length;
    let until_ms = row.time_ms.unwrap_or(end_ms);
    let from = column(reached_ms.min(until_ms));
    let until = column(until_ms);
    let uncertain_from = row
        .time_ms
        .map_or(until, |_| {
            column(row.not_before_ms.unwrap_or(reached_ms).max(reached_ms))
        })
        .clamp(from, until);
    let times = |character: &str, count: i64| character.repeat(usize::try_from(count).unwrap_or(0));
    let mut text =
        times(" ", from) + &times("=", uncertain_from - from) + &times("~", until - uncertain_from);
    if from == until {
        text.push('|');
    }
    if row.time_ms.is_none() {
        text.push_str(" ...");
    }
    text
}

/// `steady's caches: 120 ms / 900 ms / 1.20 s / 1.30 s (min / median / p99 / max); by age 3; from
/// broker 1 (2), 3 (1)`.
pub(crate) fn caches(stage: &StageFinding) -> String {
    let group = stage.group.as_deref().unwrap_or("");
    let Some(stats) = stage.after_ms else {
        return format!("caches of {group}: {} never updated", grouped(stage.never));
    };
    let spans = [stats.min, stats.median, stats.p99, stats.max]
        .map(span_ms)
        .join(" / ");
    let never = if stage.never > 0 {
        format!(", {} never", grouped(stage.never))
    } else {
        String::new()
    };
    let reasons: Vec<String> = stage
        .by_reason
        .iter()
        .map(|(reason, count)| format!("{reason} {}", grouped(*count)))
        .collect();
    let nodes: Vec<String> = stage
        .by_node
        .iter()
        .map(|(node, count)| format!("{node} ({})", grouped(*count)))
        .collect();
    let nodes = if nodes.is_empty() {
        String::new()
    } else {
        format!("; from broker {}", nodes.join(", "))
    };
    format!(
        "caches of {group}: {spans} (min / median / p99 / max){never}; refresh reasons: {}{nodes}",
        reasons.join(", ")
    )
}

fn layer_label(layer: Layer) -> String {
    layer.name().replace('_', " ")
}

pub(crate) fn probes(findings: &Findings) -> Block {
    let mut lines = Vec::new();
    if let Some(probes) = &findings.probes {
        lines.extend([cpu(probes), requests(probes)]);
        lines.extend(fast_poll_timeouts(probes));
    }
    Block::headed_list("Probes", lines)
}

fn fast_poll_timeouts(probes: &ProbeFinding) -> impl Iterator<Item = String> + '_ {
    probes
        .gave_up
        .iter()
        .map(|what| format!("stopped fast polling before the layers agreed {what}"))
}

fn cpu(probes: &ProbeFinding) -> String {
    let percent = |percent: Option<f64>| {
        percent.map_or_else(
            || "unknown CPU".to_owned(),
            |percent| format!("{percent:.1} % of one core"),
        )
    };
    let fast = if probes.fast_seconds > 0 {
        format!(
            ", {} in the {} s of fast polling",
            percent(probes.fast_cpu_percent),
            grouped(probes.fast_seconds)
        )
    } else {
        String::new()
    };
    format!(
        "{} in steady state{fast}",
        percent(probes.quiet_cpu_percent)
    )
}

fn requests(probes: &ProbeFinding) -> String {
    let all: u64 = probes.requests.values().sum();
    let by_name: Vec<String> = probes
        .requests
        .iter()
        .map(|(name, count)| format!("{name} {}", grouped(*count)))
        .collect();
    let sent = bytes(probes.request_bytes);
    let received = bytes(probes.response_bytes);
    format!(
        "{} requests ({}); {sent} sent, {received} received",
        grouped(all),
        by_name.join(", ")
    )
}
