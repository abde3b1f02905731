//! Applications: the fetch position of each reader against its committed offset. Static SVG, as for consumer groups.

use std::fmt::Write;

use maud::{Markup, html};

use super::table::{more, shortened};
use crate::analyze::apps::model::{App, Offsets};
use crate::analyze::incident::model::Diagnosis;
use crate::ids::TopicPartition;

const APPS_MAX: usize = 10;
const POINTS_MAX: usize = 1_000;

const WIDTH: f64 = 1_200.0;
const LEFT: f64 = 130.0;
const TOP: f64 = 10.0;
const BASE: f64 = 170.0;

pub(crate) fn section(diagnosis: &Diagnosis) -> Markup {
    let readers: Vec<&App> = diagnosis.apps.iter().filter(|app| app.is_process() && !app.offsets.is_empty()).collect();
    html! {
        @for app in readers.iter().take(APPS_MAX) {
            // The partition on which a restart moved the position furthest, or else the first.
            @let moved = app.resumed.iter().max_by_key(|one| one.what.offset.abs_diff(one.what.previous_position));
            @let shown = moved.and_then(|one| app.offsets.get_key_value(&one.what.partition)).or(app.offsets.first_key_value());
            @if let Some((partition, samples)) = shown { (figure(&app.name, partition, samples)) }
        }
        (more(readers.len().saturating_sub(APPS_MAX), "applications"))
    }
}

fn figure(app: &str, partition: &TopicPartition, samples: &[Offsets]) -> Markup {
    let bounds = |values: Vec<i64>| (values.iter().copied().min().unwrap_or(0), values.iter().copied().max().unwrap_or(0));
    let (from_ms, until_ms) = bounds(samples.iter().map(|one| one.at_ms).collect());
    let (low, high) = bounds(samples.iter().flat_map(|one| [one.position, one.committed]).flatten().collect());
    let x = |at_ms: i64| LEFT + (WIDTH - LEFT) * (at_ms - from_ms) as f64 / (until_ms - from_ms).max(1) as f64;
    let y = |offset: i64| BASE - (BASE - TOP) * offset.abs_diff(low) as f64 / high.abs_diff(low).max(1) as f64;
    let line = |of: fn(&Offsets) -> Option<i64>| {
        let points = samples.iter().step_by(samples.len().div_ceil(POINTS_MAX).max(1)).filter_map(|one| Some((x(one.at_ms), y(of(one)?))));
        points.fold(String::new(), |mut path, (x, y)| {
            // Writing to a string cannot fail.
            let _ = if path.is_empty() { write!(path, "M{x:.1} {y:.1}") } else { write!(path, "H{x:.1}V{y:.1}") };
            path
        })
    };
    let title = format!("{}: fetch position and committed offset of {}", shortened(app), shortened(&partition.to_string()));
    html! {
        div class="group" {
            h3 { (title) }
            svg role="img" aria-label=(title) viewBox={ "0 0 " (WIDTH + 30.0) " " (BASE + 20.0) } {
                @for at_ms in (0..=4).map(|tick| from_ms + (until_ms - from_ms) * tick / 4) {
                    line x1=(x(at_ms).round()) x2=(x(at_ms).round()) y1=(TOP) y2=(BASE) {}
                    text x=(x(at_ms).round()) y=(BASE + 16.0) text-anchor="middle" { (at_ms / 1_000) " s" }
                }
                @for offset in [low, high] { text x=(LEFT - 6.0) y=(y(offset).round() + 4.0) text-anchor="end" { "offset " (offset) } }
                path class="committed" d=(line(|one| one.committed)) {}
                path class="lag" d=(line(|one| one.position)) {}
            }
            ul class="key" {
                @for (class, label) in [("lag", "fetch position"), ("committed", "committed offset")] { li { span class={ "swatch " (class) } {} (label) } }
            }
        }
    }
}
