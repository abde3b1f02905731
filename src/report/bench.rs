//! The results of `chaos bench`: the summary, `bench.json` and `bench.html`.

use std::path::Path;

use maud::{Markup, html};
use serde_json::json;

use super::headline::{HeadlineRow, traffic};
use super::html::frame::{HtmlPage, HtmlSection, document};
use super::html::plot::{Line, Stroke};
use super::html::table::{TableAttrs, table};
use super::html::{about, load_test, overview, summary};
use super::summary::{labelled, limit_lines};
use super::text::format::span_us;
use super::text::style::Style;
use super::text::table::{Table, Titled};
use crate::analyze::bench::{Bench, BenchRun, Goal};
use crate::analyze::findings::Quantiles;
use crate::analyze::load_test::model::LoadTest;
use crate::digits::grouped;
use crate::record::error::Result;
use crate::record::files::replace;
use crate::record::run::RunStarted;

const PAGE: &str = "bench.html";

type Latency = fn(&LoadTest) -> Option<Quantiles>;
const LATENCIES: [(&str, Latency); 2] = [("Produce", |test| test.latency), ("End to end", |test| test.end_to_end)];

pub(crate) struct Report<'a> {
    pub(crate) bench: &'a Bench,
    pub(crate) first: &'a RunStarted,
    /// What the options or files asked for without effect.
    pub(crate) warnings: &'a [String],
    /// The records of one run that fit on the brokers' disks.
    pub(crate) record_limit: Option<u64>,
}

fn p99_us(run: &BenchRun, latency: Latency) -> Option<u64> {
    latency(run.load_test.as_ref()?)?.reliable_p99_us()
}

fn rates(test: &LoadTest) -> String {
    let rate = |rate: f64| traffic::per_second(rate, test.value_bytes.map(|bytes| (bytes * rate) as u64));
    let rates = [(test.written_per_second, "written"), (test.read_per_second, "read")];
    rates.into_iter().filter_map(|(of, verb)| Some(format!("{} {verb}", rate(of?)))).collect::<Vec<_>>().join(", ")
}

impl Report<'_> {
    fn title(&self) -> String {
        format!("{}  {}", self.bench.plan, self.first.cluster().unwrap_or_default())
    }

    fn rows(&self) -> Vec<HeadlineRow> {
        let row = |label, text, is_alarming| HeadlineRow { label, text, is_alarming };
        let (bench, mut rows) = (self.bench, Vec::new());
        let Some(main) = bench.main_run() else { return rows };
        match bench.sustained().and_then(|run| run.variation.rate.zip(run.load_test.as_ref())) {
            Some((rate, test)) => {
                let text = traffic::per_second(rate as f64, test.value_bytes.map(|bytes| (bytes * rate as f64) as u64));
                rows.push(row("Sustained", text + if test.read_per_second.is_some() { " written and read" } else { " written" }, false));
            }
            None if bench.goal == Goal::SustainedRate => rows.push(row("Sustained", "no such rate was found".to_owned(), true)),
            None => {}
        }
        if let Some(test) = main.load_test.as_ref().filter(|test| test.written_per_second.is_some()) {
            rows.push(row(if bench.goal == Goal::Run { "Throughput" } else { "Maximum" }, rates(test), false));
            let latencies = LATENCIES.into_iter().filter(|_| bench.goal != Goal::SustainedRate);
            rows.extend(latencies.filter_map(|(label, of)| Some(row(label, traffic::distribution(of(test)?), false))));
            rows.extend(traffic::shortfall(test));
        }
        rows.extend(main.backlogs.iter().map(traffic::backlog));
        rows.extend(main.problem.clone().map(|problem| row("Problem", problem, true)));
        rows
    }

    /// The cells of the latency at each share of the sustained rate, row by row.
    fn levels(&self) -> Vec<(String, Vec<String>)> {
        let levels = Vec::from_iter(self.bench.levels());
        let mut rows = vec![("Load".to_owned(), Vec::from_iter(levels.iter().map(|(percent, _)| format!("{percent} %"))))];
        for (label, (_, latency)) in ["Produce p99", "End to end"].into_iter().zip(LATENCIES) {
            let cells = Vec::from_iter(levels.iter().map(|(_, run)| p99_us(run, latency).map(span_us)));
            let is_known = cells.iter().any(Option::is_some);
            rows.extend(is_known.then(|| (label.to_owned(), cells.into_iter().map(|cell| cell.unwrap_or("unknown".to_owned())).collect())));
        }
        if rows.len() > 1 { rows } else { Vec::new() }
    }

    fn all_warnings(&self) -> Vec<String> {
        let shown = || self.bench.levels().map(|(_, run)| run).chain(self.bench.runs.first().filter(|_| self.bench.goal == Goal::Run));
        let late = Vec::from_iter(shown().filter(|run| run.is_late).map(|run| run.variation.describe()));
        let late = (!late.is_empty()).then(|| format!("the load generator sent late, which the latency includes: {}", late.join(", ")));
        let overloaded = self.bench.levels().filter_map(|(percent, run)| {
            Some(format!("at {percent} %, {}", run.problem.as_ref().or(run.load_test.as_ref()?.shortfall.as_ref())?))
        });
        let limit = self.record_limit.filter(|_| self.bench.runs.iter().any(|run| run.load_test.is_none()));
        let limit = limit.map(|records| format!("the brokers' free disk space limits each run to {} records", grouped(records)));
        late.into_iter().chain(overloaded).chain(limit).chain(self.bench.next().map(|_| "the benchmark is incomplete".to_owned())).collect()
    }

    pub(crate) fn text(&self, folder: &Path, style: Style) -> String {
        let mut lines = vec![style.heading(&self.title())];
        for row in self.rows() {
            lines.extend(labelled(row.label, &row.text).map(|line| if row.is_alarming { style.bad(&line) } else { line }));
        }
        let cells = |cells: Vec<String>| String::from_iter(cells.iter().map(|cell| format!("{cell:10}")));
        lines.extend(self.levels().into_iter().map(|(label, row)| format!("{label:12}{}", cells(row)).trim_end().to_owned()));
        lines.extend(self.bench.limit().iter().flat_map(limit_lines));
        lines.extend(self.all_warnings().iter().flat_map(|warning| labelled("Warning", warning)).map(|line| style.warning(&line)));
        lines.push(format!("Report      {}", folder.join(PAGE).display()));
        lines.join("\n") + "\n"
    }

    pub(crate) fn json(&self) -> String {
        let Self { bench, first, warnings, .. } = self;
        let level = |(percent, run): (u64, &BenchRun)| {
            let [produce, end_to_end] = LATENCIES.map(|(_, latency)| p99_us(run, latency));
            json!({ "percent": percent, "rate": run.variation.rate, "latency_p99_us": produce, "end_to_end_p99_us": end_to_end })
        };
        let document = json!({
            "format": 1,
            "plan": bench.plan,
            "is_complete": bench.next().is_none(),
            "records_per_second": bench.main_run().and_then(BenchRun::records_per_second),
            "sustained_per_second": bench.sustained().and_then(|run| run.variation.rate),
            "levels": bench.levels().map(level).collect::<Vec<_>>(),
            "limit": bench.limit(),
            "warnings": ([warnings, &self.all_warnings()[..]].concat()),
            "versions": first.versions,
            "machine": first.machine,
            "runs": bench.runs,
        });
        format!("{document:#}\n")
    }

    /// Replaces both files.
    pub(crate) fn write(&self, folder: &Path) -> Result<()> {
        replace(&folder.join("bench.json"), self.json().as_bytes())?;
        replace(&folder.join(PAGE), self.page().as_bytes())
    }

    fn page(&self) -> String {
        let section = |id, title, body| HtmlSection { id, title, body };
        let overview = html! {
            dl class="key-numbers" { @for row in &self.rows() { (overview::key_number(row)) } }
            (load_test::limit(self.bench.limit().as_ref()))
        };
        let main = self.bench.main_run().and_then(|run| run.load_test.as_ref());
        let about = html! { @if let Some(test) = main { (load_test::settings(test)) } (about::of_run(self.first, None)) };
        let warnings = [self.warnings, &self.first.warnings, &self.all_warnings()].concat();
        let page = HtmlPage {
            title: format!("{}: benchmark", self.bench.plan),
            version: env!("CARGO_PKG_VERSION"),
            header: html! { h1 { (self.bench.plan) } p class="facts" { (self.first.cluster().unwrap_or_default()) } },
            sections: vec![
                section("overview", "Overview", overview),
                section("curves", "Curves", self.curves()),
                section("warnings", "Warnings", summary::list("warnings", &warnings, "warnings")),
                section("runs", "Runs", self.runs()),
                section("about", "Settings, plan and environment", about),
            ],
            collapsed: Vec::new(),
            footer: html! { "Generated by chaos " (env!("CARGO_PKG_VERSION")) ". Each figure is from one run; " code { "chaos compare" } " repeats runs." },
            data: "{}",
            scripts: ["", ""],
        };
        document(page).into_string()
    }

    fn curves(&self) -> Markup {
        let bench = self.bench;
        let runs = Vec::from_iter(bench.levels().chain(bench.sustained().map(|run| (100, run))));
        let Some(main) = bench.sustained().or(bench.main_run()).and_then(|run| run.load_test.as_ref()) else { return Markup::default() };
        let main = [(String::new(), &main.curves)];
        if runs.len() < 2 {
            return load_test::charts(&main);
        }
        let named = runs.iter().filter_map(|(percent, run)| Some((format!("{percent} %"), &run.load_test.as_ref()?.curves)));
        let line = |(colour, (name, latency)): (usize, (&str, Latency))| {
            let point = |(_, run): &(u64, &BenchRun)| Some((run.records_per_second()?, p99_us(run, latency)? as f64 / 1e3));
            Line {
                name: name.to_lowercase(),
                colour,
                stroke: [Stroke::Solid, Stroke::Dashed][colour],
                points: runs.iter().filter_map(point).collect(),
            }
        };
        html! {
            div class="line-charts" {
                (load_test::by_throughput(LATENCIES.into_iter().enumerate().map(line).collect()))
                (load_test::percentiles(&Vec::from_iter(named)))
            }
            h3 { "At the sustained rate" }
            div class="line-charts" { (load_test::course(&main)) }
        }
    }

    fn runs(&self) -> Markup {
        let mut rows = Table::new(&["run", "<load", "written/s", "read/s", "produce p99", "end-to-end p99", "<remark"]);
        for (number, run) in (1_u32..).zip(&self.bench.runs) {
            let test = run.load_test.as_ref();
            let rates = test.map_or([None; 2], |test| [test.written_per_second, test.read_per_second]);
            let rates = rates.map(|rate| rate.map(|rate| grouped(rate.round() as u64)));
            let times = LATENCIES.map(|(_, latency)| p99_us(run, latency).map(span_us));
            let remark = run.problem.clone().or_else(|| test?.shortfall.clone());
            let cells = rates.into_iter().chain(times).chain([remark]).map(Option::unwrap_or_default);
            rows.row([number.to_string(), run.variation.describe()].into_iter().chain(cells));
        }
        html! {
            (table(&Titled::new("In the order in which they ran", rows), TableAttrs::with_id("table-runs")))
            p { "Reports of the runs:" @for (at, run) in self.bench.runs.iter().enumerate() { " " a href={ (run.run) "/report.html" } { (at + 1) } } }
        }
    }
}
