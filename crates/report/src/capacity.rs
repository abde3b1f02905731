//! The results of `chaos capacity`: the summary, `capacity.json`, `capacity.csv` and
//! `capacity.html`.

use std::path::Path;

use maud::{Markup, html};
use serde_json::json;

use super::document::{Block, Document, Emphasis, Head, LabelledRow, Name, Section, Statement};
use super::html::frame::Frame;
use super::html::inline_code::with_code;
use super::html::table::table;
use super::problem::WIDTH;
use super::text::style::Style;
use super::text::table::{Table, Titled};
use chaos_analysis::capacity::{Outcome, Search, SearchRun};
use chaos_causes::code;
use chaos_common::digits::{grouped, span_ms, span_us};
use chaos_common::ordering::Order;
use chaos_recording::error::Result;
use chaos_recording::files::{cell, replace, replace_table};
use chaos_recording::run::UNOPTIMISED;

const PAGE: &str = "capacity.html";
const COLUMNS: &str = "run,load,outcome,records_per_second,latency_p99_us,longest_outage_ms";

/// The size of a chart, and its plot area.
const SIZE: [f64; 2] = [640.0, 250.0];
const X: [f64; 2] = [80.0, 610.0];
const Y: [f64; 2] = [205.0, 15.0];

pub fn label(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Passed => "passed",
        Outcome::Failed => "failed",
        Outcome::GeneratorLimit => "generator limit",
        Outcome::Unknown => "unknown",
    }
}

fn runs(search: &Search) -> Titled {
    let mut table = Table::new(&[
        "run",
        search.raised.unit(),
        "<outcome",
        "baseline records/s",
        "baseline p99",
        "longest outage",
    ]);
    let mut numbered: Vec<(usize, &SearchRun)> = search.runs.iter().enumerate().collect();
    numbered.order_by_key(|(_, point)| point.load);
    for (index, point) in numbered {
        table.row([
            (index + 1).to_string(),
            grouped(point.load),
            label(point.outcome).to_owned(),
            point
                .records_per_second
                .map_or_else(|| "unknown".to_owned(), |rate| grouped(rate.round() as u64)),
            point
                .latency_p99_us
                .map_or_else(|| "unknown".to_owned(), span_us),
            if point.longest_outage_ms == 0 {
                "-".to_owned()
            } else {
                span_ms(point.longest_outage_ms)
            },
        ]);
    }
    Titled::new("Runs by load", table)
}

fn head(search: &Search, answer: String) -> Head {
    Head {
        statement: Some(Statement::Answer(answer)),
        ..Head::new(Name::Plan(search.plan.clone()))
    }
}

pub fn text(search: &Search, folder: &Path, style: Style) -> String {
    let [conclusion, detail] = search.conclusion();
    let build = search
        .is_unoptimised
        .then(|| LabelledRow::new("Build", UNOPTIMISED.to_owned()));
    let blocks = vec![
        Block::paragraph(Emphasis::Plain, detail),
        Block::UntitledTable(runs(search), None),
        Block::Group(vec![
            Block::Rows(Vec::from_iter(build)),
            Block::Path("Report", folder.join(PAGE)),
        ]),
    ];
    let document = Document {
        head: head(search, format!("capacity: {conclusion}")),
        sections: vec![Section::new("overview", "Overview", blocks)],
        width: WIDTH,
    };
    document.text(style.colour)
}

pub fn json(search: &Search) -> String {
    let mut document = json!(search);
    let (passed, limit) = search.bounds();
    document["format"] = 1.into();
    document["is_complete"] = search.next().is_none().into();
    document["highest_passed"] = passed.into();
    document["limit"] = json!(limit.map(
        |limit| json!({ "load": limit.load, "outcome": limit.outcome, "reason": limit.reason })
    ));
    format!("{document:#}\n")
}

/// Replaces all three files.
pub fn write(search: &Search, folder: &Path) -> Result<()> {
    let row = |point: &SearchRun| {
        let rate = cell(point.records_per_second);
        let latency = cell(point.latency_p99_us);
        [
            point.run.clone(),
            point.load.to_string(),
            code(point.outcome),
            rate,
            latency,
            point.longest_outage_ms.to_string(),
        ]
    };
    replace_table(
        &folder.join("capacity.csv"),
        COLUMNS,
        search.runs.iter().map(row),
    )?;
    replace(&folder.join("capacity.json"), json(search).as_bytes())?;
    replace(&folder.join(PAGE), page(search).as_bytes())
}

fn page(search: &Search) -> String {
    let [conclusion_text, detail] = search.conclusion();
    let texts = search
        .runs
        .first()
        .into_iter()
        .flat_map(|first| &first.expectations)
        .map(|expectation| &expectation.text);
    let curves = html! {
        p class="note" {
            "● passed  ✕ failed  ○ generator limit or unknown. A dashed line is the expectation's \
             threshold."
        }
        @for (at, text) in texts.enumerate() {
            (
                chart(
                    search,
                    text,
                    search.thresholds.get(at).copied(),
                    &|point| point.expectations.get(at)?.value
                )
            )
        }
        (
            chart(
                search,
                "Acknowledged records/s in the baseline",
                None,
                &|point| point.records_per_second
            )
        )
        (
            chart(
                search,
                "p99 latency in the baseline, ms",
                None,
                &|point| Some(point.latency_p99_us? as f64 / 1e3)
            )
        )
    };
    let links = html! {
        (table(&runs(search), Some("table-runs")))
        ol class="lines" { @for point in &search.runs { li {
            a href={ (point.run) "/report.html" } { (search.raised.describe(point.load)) }
            @if let Some(reason) = &point.reason { ": " (with_code(reason)) }
        } } }
    };
    let mut about = vec![detail];
    about.extend(search.is_unoptimised.then(|| UNOPTIMISED.to_owned()));
    let document = Document {
        head: Head {
            about,
            ..head(search, conclusion_text)
        },
        sections: vec![
            Section::figure("curves", "Curves", curves),
            Section::figure("runs", "Runs", links),
        ],
        width: WIDTH,
    };
    let remark = html! { "Each point is one run, so the limit varies between searches." };
    let title = format!("{}: capacity", search.plan);
    document.page(&Frame::without_scripts(title, &remark))
}

/// A value over the load, which is on a logarithmic axis. A value that is always 0 takes only a
/// line.
fn chart(
    search: &Search,
    title: &str,
    threshold: Option<f64>,
    value: &dyn Fn(&SearchRun) -> Option<f64>,
) -> Markup {
    let points: Vec<(&SearchRun, f64)> = search
        .last_runs()
        .into_iter()
        .filter_map(|point| Some((point, value(point)?)))
        .collect();
    let (Some((first, _)), Some((last, _))) = (points.first(), points.last()) else {
        return html! { p { (title) ": not measured" } };
    };
    let max_value = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    if max_value <= 0.0 {
        return html! { p { (title) ": 0 wherever it was measured" } };
    }
    let max_value = max_value.max(threshold.unwrap_or(0.0));
    let magnitude = 10_f64.powf((max_value / 4.0).log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0]
        .map(|factor| factor * magnitude)
        .into_iter()
        .find(|step| 4.0 * step >= max_value)
        .unwrap_or(max_value);
    let span = (last.load as f64 / first.load as f64).ln();
    let x = |load: u64| {
        (X[0]
            + (X[1] - X[0])
                * if span > 0.0 {
                    (load as f64 / first.load as f64).ln() / span
                } else {
                    0.5
                })
        .round()
    };
    let y = |value: f64| (Y[0] + (Y[1] - Y[0]) * value / (4.0 * step)).round();
    let line: Vec<String> = points
        .iter()
        .map(|(point, value)| format!("{},{}", x(point.load), y(*value)))
        .collect();
    let mut labelled: Vec<u64> = points.iter().map(|(point, _)| point.load).collect();
    labelled.dedup_by(|load, kept| x(*load) - x(*kept) < 60.0);
    let number = |value: f64| {
        if step >= 1.0 {
            grouped(value.round() as u64)
        } else {
            format!("{value:.0$}", -magnitude.log10() as usize)
        }
    };
    html! {
        h3 { (title) }
        svg class="curve" viewBox={
            "0 0 " (SIZE[0]) " " (SIZE[1])
        } role="img" aria-label={ (title) " by load" } {
            @for tick in (0..=4).map(|tick| f64::from(tick) * step) {
                line class="grid" x1=(X[0]) x2=(X[1]) y1=(y(tick)) y2=(y(tick)) {}
                text x=(X[0] - 12.0) y=(y(tick) + 4.0) text-anchor="end" { (number(tick)) }
            }
            @for load in labelled {
                text x=(x(load)) y=(Y[0] + 20.0) text-anchor="middle" { (grouped(load)) }
            }
            text x=(X[1]) y=(SIZE[1] - 6.0) text-anchor="end" {
                (search.raised.unit()) " (logarithmic)"
            }
            @if let Some(threshold) = threshold {
                line class="threshold" x1=(X[0]) x2=(X[1]) y1=(y(threshold)) y2=(y(threshold)) {}
            }
            polyline points=(line.join(" ")) {}
            @for (point, value) in &points {
                g transform={ "translate(" (x(point.load)) " " (y(*value)) ")" } {
                    title {
                        (
                            search.raised.describe(point.load)
                        ) ": " (value) ", " (label(point.outcome))
                    }
                    @match point.outcome {
                        Outcome::Passed => circle class="passed" r="4" {},
                        Outcome::Failed => path class="failed" d="M-5 -5L5 5M-5 5L5 -5" {},
                        Outcome::GeneratorLimit | Outcome::Unknown => circle r="4" {},
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::fixtures::run_search;

    #[test]
    fn the_files_agree_and_the_page_plots_each_load_against_the_threshold() {
        let search = run_search(|load, _| {
            if load <= 500 {
                Outcome::Passed
            } else {
                Outcome::Failed
            }
        });
        let folder = tempfile::tempdir().unwrap();
        write(&search, folder.path()).unwrap();
        let [csv, json, page] = ["capacity.csv", "capacity.json", PAGE]
            .map(|name| std::fs::read_to_string(folder.path().join(name)).unwrap());
        assert_eq!(csv.lines().nth(4), Some("runs/3,800,failed,800,,0"));
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(
            json!([
                json["highest_passed"],
                json["limit"]["load"],
                json["is_complete"]
            ]),
            json!([500, 550, true])
        );
        assert!(
            page.contains("<h1>&lt;p&gt;</h1><p class=\"worst\">500 records/s</p>")
                && page.contains("p99 latency in the baseline, ms: not measured")
        );
        assert_eq!(
            (
                page.matches("class=\"passed\"").count(),
                page.matches("class=\"failed\"").count()
            ),
            (8, 6)
        );
        // 15,000 on an axis up to 40,000, which is also the value at 500 records/s.
        assert!(
            page.contains("class=\"threshold\" x1=\"80\" x2=\"610\" y1=\"134\"")
                && page.contains("translate(490 134)"),
            "{page}"
        );
    }
}
