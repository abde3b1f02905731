//! `bench.html`.

use maud::{Markup, html};

use super::{LATENCIES, Report, p99_spread_us, p99_us};
use crate::document::{Block, Document, Emphasis, Head, Name, Section, Statement};
use crate::html::frame::Frame;
use crate::html::plot::{Line, Scale, Stroke, plot};
use crate::html::table::table;
use crate::html::{about, load_test};
use crate::problem::WIDTH;
use crate::text::table::{Table, Titled};
use chaos_analysis::bench::{BenchRun, Goal};
use chaos_common::digits::{grouped, span_us};

impl Report<'_> {
    pub(super) fn page(&self) -> String {
        let rows = self.rows();
        let answer = rows.first().map(|first| first.text.to_string());
        let mut overview = vec![Block::Rows(rows)];
        overview.extend(self.results.limit.clone().map(Block::from));
        let advice = Vec::from_iter(self.workers_advice());
        overview.push(Block::Paragraphs(Emphasis::Plain, advice));
        overview.push(Block::Figure(self.curves()));
        let main = self
            .bench
            .runs
            .first()
            .and_then(|run| run.load_test.as_ref());
        let about = html! {
            @if let Some(test) = main { (load_test::settings(test)) }
            (about::run_details(self.first, None))
        };
        let warnings = [self.option_warnings, &self.first.warnings, &self.warnings].concat();
        let mut facts = Vec::from_iter(self.first.cluster());
        let settings = self.settings().into_iter();
        facts.extend(settings.map(|(label, text)| format!("{label}: {text}")));
        let document = Document {
            head: Head {
                statement: answer.map(Statement::Answer),
                about: facts,
                ..Head::new(Name::Plan(self.bench.plan.clone()))
            },
            sections: vec![
                Section::new("overview", "Overview", overview),
                Section::warnings(warnings),
                Section::figure("runs", "Runs", self.runs()),
                Section::figure("about", "Starting settings, plan and environment", about),
            ],
            width: WIDTH,
        };
        document.page(&Frame::of_stored_result(format!(
            "{}: benchmark",
            self.bench.plan
        )))
    }

    fn curves(&self) -> Markup {
        if self.bench.goal == Goal::Run {
            let tests = self
                .bench
                .runs
                .iter()
                .filter_map(|run| run.load_test.as_ref());
            return load_test::charts(&Vec::from_iter(
                tests.map(|test| (String::new(), &test.curves)),
            ));
        }
        let curves = self.latency_curves();
        let held = self
            .results
            .cluster
            .held
            .as_ref()
            .and_then(|held| held.runs.first()?.load_test.as_ref());
        html! {
            div class="line-charts" {
                (self.timeline()) @if !curves.is_empty() { (self.latencies()) }
            }
            (table(&self.levels(), Some("table-levels")))
            @if let Some(test) = held {
                @let curves = [(String::new(), &test.curves)];
                h3 { "The first run at the cluster's sustained rate" }
                div class="line-charts" {
                    (load_test::percentiles(&curves)) (load_test::timeline(&curves))
                }
            }
        }
    }

    /// The throughput of all runs on one time axis.
    fn timeline(&self) -> Markup {
        // The first release with benchmarks did not store when each run began.
        if self.bench.runs.iter().all(|run| run.start_ms == 0) {
            return Markup::default();
        }
        let line = |(side, name): (usize, &str)| {
            let mut points = Vec::new();
            for run in &self.bench.runs {
                // The first second of a run is shared with the run before.
                for point in run
                    .load_test
                    .iter()
                    .flat_map(|test| &test.curves.timeline)
                    .skip(1)
                {
                    let rate = [point.written_per_second, point.read_per_second][side];
                    points.extend(
                        rate.map(|rate| (run.start_ms as f64 / 1e3 + point.second as f64, rate)),
                    );
                }
            }
            Line {
                name: name.to_owned(),
                colour: side,
                stroke: [Stroke::Solid, Stroke::Dashed][side],
                points,
            }
        };
        let lines = ["written", "read"]
            .into_iter()
            .enumerate()
            .map(line)
            .collect();
        plot(
            "Throughput of all runs",
            ("s", Scale::Linear),
            ("records/s", Scale::Linear),
            lines,
        )
    }

    /// A line through the medians, and a point for each run.
    fn latencies(&self) -> Markup {
        let point = |runs: &[&BenchRun], latency| {
            Some((
                runs[0].variation.rate? as f64,
                p99_spread_us(runs, latency)?[1] as f64 / 1e3,
            ))
        };
        let mut lines = Vec::new();
        for (colour, (settings, levels)) in self.latency_curves().into_iter().enumerate() {
            for ((name, latency), stroke) in
                LATENCIES.into_iter().zip([Stroke::Solid, Stroke::Dashed])
            {
                let points = levels
                    .iter()
                    .filter_map(|(_, runs)| point(runs, latency))
                    .collect();
                lines.push(Line {
                    name: format!("{settings}: {}", name.to_lowercase()),
                    colour,
                    stroke,
                    points,
                });
            }
            let points = levels
                .iter()
                .flat_map(|(_, runs)| *runs)
                .filter_map(|run| point(&[run], LATENCIES[0].1))
                .collect();
            lines.push(Line {
                name: format!("{settings}: produce, each run"),
                colour,
                stroke: Stroke::None,
                points,
            });
        }
        load_test::by_throughput(lines)
    }

    fn runs(&self) -> Markup {
        let mut rows = Table::new(&[
            "run",
            "<load",
            "written/s",
            "read/s",
            "produce p99",
            "end-to-end p99",
            "<remark",
        ]);
        for (number, run) in (1_u32..).zip(&self.bench.runs) {
            let test = run.load_test.as_ref();
            let rates = test.map_or([None; 2], |test| {
                [test.written_per_second, test.read_per_second]
            });
            let rates = rates.map(|rate| rate.map(|rate| grouped(rate.round() as u64)));
            // At the maximum rate, the latency only shows the size of the producers' buffers.
            let times = LATENCIES.map(|(_, latency)| {
                p99_us(run, latency)
                    .filter(|_| run.is_sustained().is_some())
                    .map(span_us)
            });
            let remark = run
                .problem
                .clone()
                .or_else(|| test?.shortfall.clone())
                .or_else(|| test?.errors.clone());
            let cells = rates
                .into_iter()
                .chain(times)
                .chain([remark])
                .map(Option::unwrap_or_default);
            rows.row(
                [number.to_string(), run.variation.describe()]
                    .into_iter()
                    .chain(cells),
            );
        }
        html! {
            (
                table(
                    &Titled::new("In the order in which they ran", rows),
                    Some("table-runs")
                )
            )
            p { "Reports of the runs:" @for (at, run) in self.bench.runs.iter().enumerate() {
                @if let Some(directory) = &run.run {
                    " " a href={ (directory) "/report.html" } { (at + 1) }
                }
            } }
        }
    }
}
