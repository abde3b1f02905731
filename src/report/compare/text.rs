//! `chaos compare --details`: the overview, the metrics of all variants side by side, their differences, and every warning.
//!
//! Shows the main metrics and any others that differ. `compare.csv` and `differences.csv` have all of them.

use super::overview::Overview;
use super::screen;
use crate::analyze::compare::findings::{
    Basis, CellFigure, CellFinding, ComparisonFindings, Deals, DifferenceFinding, FigureFinding, Interval, Judgement, Middle,
};
use crate::analyze::compare::model::Unit;
use crate::analyze::compare::refresh::{LONG_RUN_RATE, is_superseded};
use crate::analyze::compare::values::{probability, value};
use crate::analyze::compare::words::{drift_tags, repeat};
use crate::digits::counted;
use crate::report::text::format::wrapped;
use crate::report::text::style::Style;
use crate::report::text::table::{Table, Titled};

/// Maximum line width. Metric names are long, and several variants appear side by side.
const WIDTH: usize = 140;

/// Maximum number of metrics shown.
const SHOWN_MAX: usize = 40;

/// Maximum number of aliases shown per metric.
const NAMES_MAX: usize = 8;

/// Width reserved for the metric's name.
const NAME_WIDTH: usize = 60;

/// Renders the page. It is at most 140 characters wide unless variant names are unusually long.
#[must_use]
pub fn render(findings: &ComparisonFindings, colour: bool) -> String {
    with_alerts(findings, &findings.released_alerts(), colour)
}

pub(crate) fn with_alerts(findings: &ComparisonFindings, alerts: &[String], colour: bool) -> String {
    let style = Style { colour };
    let overview = Overview::of(findings, alerts);
    let mut lines = screen::opening(findings, &overview, style);
    for Titled { title, table, notes } in tables(findings) {
        part(&mut lines, style, title, table.lines(style));
        lines.extend(notes.iter().flat_map(|note| hanging(note)).map(|line| style.faint(&line)));
    }
    let warnings = findings.warnings.iter().flat_map(|warning| hanging(warning)).map(|line| style.warning(&line));
    part(&mut lines, style, "Warnings", warnings.collect());
    lines.join("\n") + "\n"
}

/// The full tables, each with its notes.
pub(super) fn tables(findings: &ComparisonFindings) -> Vec<Titled> {
    let mut shown: Vec<&FigureFinding> = findings.figures.iter().filter(|figure| is_shown(findings, figure)).collect();
    shown.sort_by_key(|figure| !figure.is_main && figure.name.metric != LONG_RUN_RATE);
    shown.truncate(SHOWN_MAX);
    if shown.is_empty() {
        return Vec::new();
    }
    let mut tables: Vec<Titled> = blocks(findings, &shown).iter().map(|cells| medians(findings, &shown, cells)).collect();
    if let Some(last) = tables.last_mut() {
        last.notes.extend(notes(&shown).map(str::to_owned).chain(same(&shown)));
        let omitted = findings.figures.len() - shown.len();
        last.notes.extend((omitted > 0).then(|| format!("compare.csv and differences.csv have {}", counted(omitted, "more metric"))));
    }
    tables.extend((findings.cells.len() > 1).then(|| differences(findings, &shown)));
    tables
}

fn medians(findings: &ComparisonFindings, shown: &[&FigureFinding], cells: &[usize]) -> Titled {
    let mut table = Table::new(&["<metric"]).within(WIDTH);
    cells.iter().for_each(|cell| table.column(findings.cells[*cell].name.clone()));
    table.row(std::iter::once("usable runs".to_owned()).chain(cells.iter().map(|cell| used(&findings.cells[*cell]))));
    for figure in shown {
        table.row(std::iter::once(figure.name.to_string()).chain(cells.iter().map(|cell| of_cell(figure, *cell))));
    }
    Titled::new("Median over runs, with 99 % confidence interval", table)
}

/// Main metrics that were measured, and others that differ. The long-run Metadata rate replaces the rates of short windows.
pub(super) fn is_shown(findings: &ComparisonFindings, figure: &FigureFinding) -> bool {
    let differs = figure.differences.iter().any(|difference| difference.judgement == Judgement::Difference);
    let is_main = figure.is_main || figure.name.metric == LONG_RUN_RATE;
    (differs || is_main && figure.cells.iter().any(|cell| cell.median.is_some())) && !is_superseded(findings, figure)
}

/// Splits the variants into blocks that fit side by side. Each block starts with the baseline.
fn blocks(findings: &ComparisonFindings, shown: &[&FigureFinding]) -> Vec<Vec<usize>> {
    let width = |cell: usize| {
        let widest = shown.iter().map(|figure| of_cell(figure, cell).chars().count()).max().unwrap_or(0);
        2 + widest.max(findings.cells[cell].name.chars().count())
    };
    let mut blocks: Vec<Vec<usize>> = Vec::new();
    let mut left = 0;
    for cell in 0..findings.cells.len() {
        match blocks.last_mut() {
            Some(block) if block.len() < 2 || width(cell) <= left => block.push(cell),
            None => blocks.push(vec![cell]),
            Some(_) => {
                blocks.push(vec![0, cell]);
                left = (WIDTH - NAME_WIDTH).saturating_sub(width(0));
            }
        }
        if cell == 0 {
            left = WIDTH - NAME_WIDTH;
        }
        left = left.saturating_sub(width(cell));
    }
    blocks
}

/// `7 of 8`: the number of a variant's runs that are used.
pub(super) fn used(cell: &CellFinding) -> String {
    format!("{} of {}", cell.runs, cell.runs + cell.left_out.len())
}

/// `12.6 s [9.01 s, 13.1 s]`, followed by the number of runs without a value.
pub(super) fn of_cell(figure: &FigureFinding, cell: usize) -> String {
    let CellFigure { median, interval, unknown, .. } = &figure.cells[cell];
    let Some(median) = median else { return "unknown".to_owned() };
    let interval = interval.map_or_else(String::new, |interval| format!(" {}", range(figure, interval)));
    let unknown = if *unknown > 0 { format!(", {unknown} unknown") } else { String::new() };
    format!("{}{interval}{unknown}", value(figure.unit, *median))
}

/// `[9.01 s, 13.1 s]`, marked if it is the interval of a mean. The bounds of a difference are signed: `(-1.05 ms to +120 us)`.
pub(super) fn range(figure: &FigureFinding, interval: Interval) -> String {
    if interval.of == Middle::Difference {
        return format!("({} to {})", signed(figure, interval.low), signed(figure, interval.high));
    }
    let mark = if interval.of == Middle::Mean { "*" } else { "" };
    format!("[{}, {}]{mark}", value(figure.unit, interval.low), value(figure.unit, interval.high))
}

fn notes(shown: &[&FigureFinding]) -> impl Iterator<Item = &'static str> {
    let intervals = || shown.iter().flat_map(|figure| &figure.cells).filter_map(|cell| cell.interval);
    let of_mean = intervals().any(|interval| interval.of == Middle::Mean);
    of_mean.then_some("* marks an interval of the mean, by Student's t, truncated at 0; an interval of the median needs 8 runs").into_iter()
}

/// A note for each metric that has aliases: other metrics with the same value in every run.
fn same(shown: &[&FigureFinding]) -> Vec<String> {
    let with_others = shown.iter().filter(|figure| !figure.also.is_empty());
    with_others.map(|figure| format!("{} has the same values as {}", figure.name, other_names(figure))).collect()
}

/// A metric's first `NAMES_MAX` aliases.
pub(super) fn other_names(figure: &FigureFinding) -> String {
    let mut names: Vec<String> = figure.also.iter().take(NAMES_MAX).map(ToString::to_string).collect();
    let more = figure.also.len() - names.len();
    names.extend((more > 0).then(|| format!("{more} more")));
    names.join(", ")
}

fn differences(findings: &ComparisonFindings, shown: &[&FigureFinding]) -> Titled {
    let mut table =
        Table::new(&["<metric", "<variant", "difference", "<99 % interval", "p", "<significant", "<detectable", "<drift"]).within(WIDTH);
    for figure in shown {
        for (at, difference) in figure.differences.iter().enumerate() {
            let name = if at == 0 { figure.name.to_string() } else { String::new() };
            let amount = difference.difference.map_or_else(String::new, |by| signed(figure, by));
            let interval = difference.interval.map_or_else(String::new, |interval| range(figure, interval));
            let (shown, from) = said(figure, difference);
            let drift = drift_tags(figure, &[&findings.cells[0].name, &difference.cell]);
            table.row([name, difference.cell.clone(), amount, interval, p(difference), shown.to_owned(), from, drift]);
        }
    }
    let title = match findings.basis {
        Basis::Runs => "Differences of the means over runs",
        Basis::Seconds => "Differences of the means over per-second samples",
    };
    let mut notes = Vec::new();
    if findings.tests > 0 {
        notes.push(format!("p is adjusted for {}; intervals are not. Detectable: with 95 % power.", counted(findings.tests, "test")));
    }
    notes.extend(findings.deals.iter().map(dealt).chain(repeat(findings)));
    Titled { title, table, notes }
}

/// The number of permutations tested, and the smallest p-value that it allows.
pub(super) fn dealt(deals: &Deals) -> String {
    let (ways, looked_at) = (value(Unit::Count, deals.ways), value(Unit::Count, deals.looked_at));
    let how = if deals.looked_at < deals.ways { format!("{looked_at} of the {ways}") } else { format!("all {ways}") };
    format!("The permutation test used {how} permutations; the smallest possible p is {}.", probability(deals.p_min))
}

/// `+3.10 s`, `-198/s`.
pub(super) fn signed(figure: &FigureFinding, by: f64) -> String {
    let sign = if by > 0.0 { "+" } else { "" };
    format!("{sign}{}", value(figure.unit, by))
}

/// The larger of the adjusted p-value and the permutation p-value. Both must be significant.
pub(super) fn p(difference: &DifferenceFinding) -> String {
    let decides = difference.p_adjusted.map(|p| p.max(difference.p_permutation.unwrap_or(0.0)));
    decides.map_or_else(String::new, probability)
}

/// The test result and, if it is not significant, the detectable difference or the number of runs needed.
fn said(figure: &FigureFinding, difference: &DifferenceFinding) -> (&'static str, String) {
    match difference.judgement {
        _ if figure.name.metric == LONG_RUN_RATE => ("calculated", String::new()),
        Judgement::Difference if difference.difference.is_some_and(|by| by > 0.0) => ("higher", String::new()),
        Judgement::Difference => ("lower", String::new()),
        Judgement::NoDifferenceShown { smallest_detectable } => ("no", value(figure.unit, smallest_detectable)),
        Judgement::TooFewRuns { needed, is_apart: true } => ("no, no overlap", format!("{needed} runs")),
        Judgement::TooFewRuns { needed, .. } => ("no", format!("{needed} runs")),
        Judgement::OneRunEach => ("one run each", String::new()),
        Judgement::SameInEveryRun => ("identical", String::new()),
        Judgement::NotMeasured => ("not measured", String::new()),
        Judgement::KnownInFewRuns { known, of } => ("not compared", format!("known in {known} of {of} runs")),
    }
}

fn part(lines: &mut Vec<String>, style: Style, title: &str, of_part: Vec<String>) {
    if !of_part.is_empty() {
        lines.extend([String::new(), style.heading(title)]);
        lines.extend(of_part);
    }
}

fn hanging(sentence: &str) -> Vec<String> {
    let lines = wrapped(sentence, WIDTH - 4).into_iter().enumerate();
    lines.map(|(at, line)| format!("{}{line}", if at == 0 { "  - " } else { "    " })).collect()
}
