//! The charts and settings of load tests, for the pages of a run, a benchmark and a comparison.

use maud::{Markup, html};

use super::incidents::advice_card;
use super::inline_code::with_code;
use super::plot::{Line, Scale, Stroke, plot};
use super::table::table;
use super::time_chart::{Unit, time_chart};
use crate::text::table::{Table, Titled};
use chaos_analysis::load_test::model::{Curves, Limit, LoadTest, TimePoint};

const MS: (&str, Scale) = ("ms", Scale::Logarithmic);
const RATE: (&str, Scale) = ("records/s", Scale::Linear);
const TIME: (&str, Scale) = ("s after the warm-up", Scale::Linear);

/// The curves of one run, under a name. The name is empty if there is only one.
pub(crate) type Named<'a> = (String, &'a Curves);

/// A solid line for the producers and a dashed one for the consumers. Several runs get a colour
/// each.
fn pairs(
    runs: &[Named<'_>],
    names: [&str; 2],
    points: impl Fn(&Curves, usize) -> Vec<(f64, f64)>,
) -> Vec<Line> {
    let line = |(at, side): (usize, usize)| Line {
        name: format!("{} {}", runs[at].0, names[side]).trim().to_owned(),
        colour: if runs.len() == 1 { side } else { at },
        stroke: [Stroke::Solid, Stroke::Dashed][side],
        points: points(runs[at].1, side),
    };
    (0..runs.len())
        .flat_map(|at| [(at, 0), (at, 1)])
        .map(line)
        .collect()
}

fn over_time(curves: &Curves, value: impl Fn(&TimePoint) -> Option<f64>) -> Vec<(f64, f64)> {
    curves
        .timeline
        .iter()
        .filter_map(|point| Some((point.second as f64, value(point)?)))
        .collect()
}

pub(crate) fn percentiles(runs: &[Named<'_>]) -> Markup {
    let lines = pairs(runs, ["produce", "end to end"], |curves, side| {
        [&curves.latency, &curves.end_to_end][side].clone()
    });
    plot(
        "Latency by percentile",
        ("percentile", Scale::Nines),
        MS,
        lines,
    )
}

/// Each second after the warm-up is a point.
pub(crate) fn latency_by_throughput(runs: &[Named<'_>]) -> Markup {
    let point = |point: &TimePoint| {
        point
            .written_per_second
            .zip(point.latency_p99_ms)
            .filter(|_| point.second >= 0)
    };
    let line = |(colour, (name, curves)): (usize, &Named<'_>)| Line {
        name: format!("{name} produce, each second").trim().to_owned(),
        colour,
        stroke: Stroke::None,
        points: curves.timeline.iter().filter_map(point).collect(),
    };
    by_throughput(runs.iter().enumerate().map(line).collect())
}

pub(crate) fn by_throughput(lines: Vec<Line>) -> Markup {
    plot("p99 latency against throughput", RATE, MS, lines)
}

/// Throughput and latency over time, and the spread over the partitions.
pub(crate) fn timeline(runs: &[Named<'_>]) -> Markup {
    let rates = pairs(runs, ["written", "read"], |curves, side| {
        over_time(curves, |at| {
            [at.written_per_second, at.read_per_second][side]
        })
    });
    let times = pairs(runs, ["produce", "end to end"], |curves, side| {
        over_time(curves, |at| [at.latency_p99_ms, at.end_to_end_p99_ms][side])
    });
    html! {
        (
            plot("Throughput over time", TIME, RATE, rates)
        ) (plot("p99 latency over time", TIME, MS, times)) (spread(runs))
    }
}

fn spread(runs: &[Named<'_>]) -> Markup {
    let shares = |curves: &Curves, side| {
        (1..)
            .map(f64::from)
            .zip(curves.partition_percent.clone())
            .filter(|_| side == 0)
            .collect()
    };
    let partitions = ("partitions, the busiest first", Scale::Linear);
    plot(
        "Spread over partitions",
        partitions,
        ("% of the records", Scale::Linear),
        pairs(runs, ["acknowledged", ""], shares),
    )
}

pub(crate) fn charts(runs: &[Named<'_>]) -> Markup {
    html! {
        @if !runs.is_empty() {
            div class="line-charts" {
                (percentiles(runs)) (latency_by_throughput(runs)) (timeline(runs))
            }
        }
    }
}

pub(crate) fn limit(limit: &Limit) -> Markup {
    html! {
        p { strong { "Limit: " } (with_code(&limit.sentence())) "." }
        @if let Some(advice) = &limit.advice { (advice_card(advice)) }
    }
}

pub(crate) fn settings(test: &LoadTest) -> Markup {
    let mut rows = Table::new(&["<property", "<value"]);
    for (name, value) in &test.settings {
        rows.row([name.clone(), value.clone()]);
    }
    table(
        &Titled::new("Effective settings", rows),
        Some("table-settings"),
    )
}

/// On the page of a run, the charts over time share its axis.
pub(crate) fn section(test: Option<&LoadTest>) -> Markup {
    let Some(test) = test else {
        return Markup::default();
    };
    let values = |field: fn(&TimePoint) -> Option<f64>| {
        test.curves
            .timeline
            .iter()
            .filter_map(|at| Some((at.second * 1_000, field(at)?)))
            .collect()
    };
    let rates = [
        ("written per second", values(|at| at.written_per_second)),
        ("read per second", values(|at| at.read_per_second)),
    ];
    let times = [
        ("produce", values(|at| at.latency_p99_ms)),
        ("end to end", values(|at| at.end_to_end_p99_ms)),
    ];
    let runs = [(String::new(), &test.curves)];
    html! {
        @if let Some(found) = &test.limit { (limit(found)) }
        (time_chart("Throughput over time", Unit::Count, "run.json", &rates))
        (time_chart("p99 latency over time", Unit::Milliseconds, "run.json", &times))
        div class="line-charts" {
            (percentiles(&runs)) (latency_by_throughput(&runs)) (spread(&runs))
        }
        (settings(test))
    }
}
