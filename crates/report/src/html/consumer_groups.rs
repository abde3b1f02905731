//! Partition ownership and lag of each consumer group, over the page's time range. Static SVG, so
//! it needs no script and prints as it is.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::ops::Range;

use maud::{Markup, html};

use super::data::{BANDS_MAX, Band, bands};
use super::sections::Input;
use super::table::{more, truncated};
use chaos_analysis::groups::model::{ConsumerGroup, History, length_ms};
use chaos_causes::code;
use chaos_common::digits::{grouped, span_ms};
use chaos_common::ordering::CollectTree;
use chaos_recording::groups::Sample;

const GROUPS_MAX: usize = 10;
const PARTITIONS_MAX: usize = 48;

/// Maximum number of assignments, of pauses and of rebalances in one chart.
const MARKS_MAX: usize = 1_500;
const POINTS_MAX: usize = 1_000;
const COLOURS: u32 = 8;

const WIDTH: f64 = 1_200.0;
const LEFT: f64 = 130.0;
const LANE: usize = 15;
const LAG_HEIGHT: usize = 90;
const GAP: usize = 16;

pub(crate) fn section(Input { content, .. }: Input<'_>) -> Markup {
    let findings = content.findings;
    let shown = content.series.from_ms * 1_000..content.series.to_ms * 1_000;
    let faults = bands(&findings.incidents);
    html! {
        @for group in findings.consumer_groups.iter().take(GROUPS_MAX) {
            (group_chart(group, shown.clone(), &faults))
        }
        (more(findings.consumer_groups.len().saturating_sub(GROUPS_MAX), "groups"))
    }
}

struct Chart<'a> {
    history: &'a History,
    shown: Range<i64>,
    /// The bottom of the lag panel.
    base: usize,
    peak: u64,
}

fn group_chart(
    ConsumerGroup {
        name,
        history,
        totals,
        ..
    }: &ConsumerGroup,
    shown: Range<i64>,
    faults: &[Band],
) -> Markup {
    let base = history.owners.len().min(PARTITIONS_MAX) * LANE + GAP + LAG_HEIGHT;
    let chart = Chart {
        history,
        shown,
        base,
        peak: totals
            .max_lag
            .max(totals.max_committed_lag)
            .unwrap_or(0)
            .max(1),
    };
    let members: BTreeSet<u32> = history
        .owners
        .values()
        .take(PARTITIONS_MAX)
        .flatten()
        .map(|(member, _)| *member)
        .collect_tree();
    let title = format!("{}: partition owners and lag", truncated(name));
    let marks = [
        history
            .owners
            .values()
            .take(PARTITIONS_MAX)
            .map(Vec::len)
            .sum(),
        history.pauses.len(),
        history.rebalances.len(),
    ];
    html! {
        div class="group" {
            h3 { (title) }
            svg role="img" aria-label=(title) viewBox={ "0 0 " (WIDTH + 20.0) " " (base + GAP + 4) } { (chart.axes()) (chart.faults(faults)) (chart.lanes()) (chart.lag()) }
            ul class="key" {
                @for member in members.iter().take(COLOURS as usize) {
                    li { span class={ "swatch member-" (member % COLOURS) } {} "member " (member) }
                }
                @for (class, label) in [
                    ("band", "fault"),
                    ("pause", "paused"),
                    ("rebalance", "rebalance"),
                    ("lag", "lag by position"),
                    ("committed", "lag by committed offset")
                ] {
                    li { span class={ "swatch " (class) } {} (label) }
                }
            }
            (more(history.owners.len().saturating_sub(PARTITIONS_MAX), "partitions"))
            (
                more(
                    marks.iter().map(|count| count.saturating_sub(MARKS_MAX)).sum(),
                    "assignments, pauses and rebalances"
                )
            )
        }
    }
}

impl Chart<'_> {
    fn x(&self, at_us: i64) -> f64 {
        let Range { start, end } = self.shown;
        let share = ((at_us - start) as f64 / (end - start).max(1) as f64).clamp(0.0, 1.0);
        (LEFT + share * (WIDTH - LEFT)).round()
    }

    fn bar(
        &self,
        class: &str,
        during: &Range<i64>,
        (y, height): (usize, usize),
        title: &str,
    ) -> Markup {
        let x = self.x(during.start);
        html! {
            rect class=(class) x=(x) y=(y) width=(
                (self.x(during.end) - x).max(1.0)
            ) height=(height) { title { (title) } }
        }
    }

    fn axes(&self) -> Markup {
        let from_s = self.shown.start / 1_000_000;
        let until_s = self.shown.end / 1_000_000;
        let steps = (0..13).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_i64.pow(power)));
        let step = steps
            .into_iter()
            .find(|step| (until_s - from_s) / step <= 12)
            .unwrap_or(i64::MAX);
        html! {
            @for second in (from_s / step..=until_s / step).map(|tick| tick * step) {
                @let x = self.x(second * 1_000_000);
                line x1=(x) x2=(x) y1="0" y2=(self.base) {}
                text x=(x) y=(self.base + GAP) text-anchor="middle" { (second) " s" }
            }
            @for (y, lag) in [(self.base - LAG_HEIGHT, self.peak), (self.base, 0)] {
                line x1=(LEFT) x2=(WIDTH) y1=(y) y2=(y) {}
                text x=(LEFT - 6.0) y=(y + 4) text-anchor="end" { "lag " (grouped(lag)) }
            }
        }
    }

    fn faults(&self, faults: &[Band]) -> Markup {
        html! {
            @for Band { label, from_ms, to_ms } in faults.iter().take(BANDS_MAX) {
                @let during = from_ms * 1_000..to_ms.map_or(self.shown.end, |ms| ms * 1_000);
                (self.bar("band", &during, (self.base - LAG_HEIGHT - GAP, LAG_HEIGHT + GAP), label))
            }
        }
    }

    fn lanes(&self) -> Markup {
        let lanes = || {
            self.history
                .owners
                .iter()
                .take(PARTITIONS_MAX)
                .zip((0..).step_by(LANE))
        };
        html! {
            @for ((name, _), y) in lanes() {
                text x=(LEFT - 6.0) y=(y + 11) text-anchor="end" {
                    (console::truncate_str(name.topic.as_str(), 15, "..")) "/" (name.partition.0)
                }
            }
            @for (y, (member, during)) in lanes().flat_map(
                |((_, owners), y)| owners.iter().map(move |owner| (y, owner))
            ).take(MARKS_MAX) {
                (
                    self.bar(
                        &format!("member-{}", member % COLOURS),
                        during,
                        (y, LANE - 2),
                        &format!("member {member}")
                    )
                )
                @if self.x(during.end) - self.x(during.start) > 24.0 {
                    text class="owner" x=(self.x(during.start) + 4.0) y=(y + 10) { (member) }
                }
            }
            @for (_, pause) in self.history.pauses.iter().take(MARKS_MAX) {
                @if let Some((_, y)) = lanes().find(|((name, _), _)| **name == pause.partition) {
                    (
                        self.bar(
                            "pause",
                            &pause.during,
                            (y + 5, 4),
                            &format!(
                                "paused {}: {}",
                                span_ms(length_ms(&pause.during)),
                                pause.proof.reason.cause.label()
                            )
                        )
                    )
                }
            }
        }
    }

    fn lag(&self) -> Markup {
        html! {
            @for (_, rebalance) in self.history.rebalances.iter().take(MARKS_MAX) {
                (
                    self.bar(
                        "rebalance",
                        &rebalance.during,
                        (self.base - LAG_HEIGHT, LAG_HEIGHT),
                        &code(rebalance.trigger).replace('_', " ")
                    )
                )
            }
            path class="committed" d=(self.line(|sample| sample.committed_lag)) {}
            path class="lag" d=(self.line(|sample| sample.lag)) {}
        }
    }

    /// Unknown lag leaves a gap.
    fn line(&self, field: fn(&Sample) -> Option<u64>) -> String {
        let mut path = String::new();
        let mut command = 'M';
        let samples = &self.history.samples;
        for chunk in samples
            .chunks(samples.len().div_ceil(POINTS_MAX).max(1))
            .filter(|chunk| chunk[0].0.at_us <= self.history.measured.end)
        {
            let lag = chunk.iter().filter_map(|(_, sample)| field(sample)).max();
            if let Some(lag) = lag {
                let y = self.base as f64 - LAG_HEIGHT as f64 * lag as f64 / self.peak as f64;
                // Writing to a string cannot fail.
                let _ = write!(path, "{command}{} {y:.1}", self.x(chunk[0].0.at_us));
            }
            command = if lag.is_some() { 'L' } else { 'M' };
        }
        path
    }
}
