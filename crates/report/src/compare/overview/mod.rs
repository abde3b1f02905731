//! The opening of every report of a comparison: the answer, and one table of what differs.
//!
//! Holds unescaped text. `summary` and `html` lay it out.

mod answer;
mod harm;
mod rows;
mod sentence;

use std::collections::{BTreeMap, BTreeSet};

use self::rows::OverviewRow;
use crate::text::table::Table;
use chaos_analysis::compare::harm::HarmFinding;
use chaos_analysis::compare::results::{Basis, ComparisonFindings, Judgement, VariantFinding};
use chaos_analysis::settings::setting_name;
use chaos_common::digits::{capitalize, counted, joined, listed};
use chaos_common::ordering::CollectTree;

/// With more incidents, only the longest outage has a row.
const INCIDENTS_MAX: usize = 6;

const TOO_FEW_RUNS: &str = "too few runs to tell";

#[derive(Debug)]
pub(super) struct Overview<'a> {
    findings: &'a ComparisonFindings,
    /// The first line.
    pub(super) answer: String,
    /// What the answer and the table call each variant.
    pub(super) titles: Vec<String>,
    /// The harm first, beginning with the worst.
    pub(super) figures: Vec<Figure>,
    /// The position of the figure that the answer is about.
    pub(super) leading_figure: usize,
    /// What the table omits, and how to read it.
    notes: Vec<String>,
}

/// A row of the table.
#[derive(Debug)]
pub(super) struct Figure {
    pub(super) label: String,
    pub(super) is_harm: bool,
    pub(super) cells: Vec<Cell>,
    /// The second of two variants against the first.
    result: &'static str,
}

#[derive(Debug)]
pub(super) struct Cell {
    pub(super) text: String,
    /// The largest count, or the median of a measurement.
    pub(super) value: Option<f64>,
    is_significant: bool,
}

impl<'a> Overview<'a> {
    pub(super) fn of(findings: &'a ComparisonFindings) -> Self {
        let titles = titles(findings);
        let too_few = sentence::too_few_runs(findings);
        let (rows, unchanged) = rows::select(findings, too_few.is_some());
        let mut trade_off = sentence::trade_off(findings, &rows, &titles, too_few.is_some());
        let leading_harm = answer::leading_harm(findings, trade_off.is_some());

        let verdicts = answer::describe_verdicts(findings, &titles);
        let finding = if let Some(harm) = leading_harm {
            answer::describe_harm(findings, harm, &titles)
        } else if let Some(trade_off) = trade_off.take() {
            format!("{trade_off}; {verdicts}")
        } else if titles.len() == 1 {
            verdicts
        } else if too_few.is_none() {
            format!("{verdicts}, and no measurement differs significantly")
        } else if let Some(seen) = answer::as_seen(findings, &rows, &titles) {
            format!("{verdicts}; {seen}, in too few runs to tell a difference from noise")
        } else {
            format!("{verdicts}; there are too few runs to tell whether a measurement differs")
        };
        let keys = Vec::from_iter(findings.varied_keys().into_iter().map(setting_name));
        let runs = answer::runs(findings);
        let answer = match (titles.len(), keys.len()) {
            (0, _) => "There is nothing to compare".to_owned(),
            (_, 0) => format!("{} ({runs})", capitalize(&finding)),
            _ => format!("{}: {finding} ({runs})", listed(&keys)),
        };

        let mut figures = Vec::from_iter(findings.harms.iter().map(Figure::of_harm));
        for row in rows.iter().filter(|row| row.has_own_row()) {
            // Beside harm, what may be noise would only distract.
            if leading_harm.is_none() || row.differs() || row.metric == "outage.max" {
                figures.push(Figure::of_measurement(row));
            }
        }
        if too_few.is_some() {
            figures.extend(incidents(findings));
        }

        let mut notes = Vec::from_iter(trade_off.map(|text| format!("{}.", capitalize(&text))));
        notes.extend(renamed_variants(findings, &titles));
        notes.extend(too_few);
        notes.extend(legend(findings, &rows));
        if !unchanged.is_empty() {
            let labels = joined(unchanged.iter().map(|row| &row.label), ", ");
            notes.push(format!("No significant difference: {labels}."));
        }
        notes.extend(without_failures(findings));
        let is_leading = |harm| leading_harm == Some(harm);
        Self {
            findings,
            answer,
            titles,
            figures,
            leading_figure: findings
                .harms
                .iter()
                .position(is_leading)
                .unwrap_or(findings.harms.len()),
            notes,
        }
    }

    pub(super) fn all_notes(&self) -> Vec<String> {
        self.audit()
            .into_iter()
            .chain(self.notes.iter().cloned())
            .collect()
    }

    /// What the audit could not check, or that it found nothing.
    fn audit(&self) -> Option<String> {
        let known_in = |metric| {
            Some(
                self.findings
                    .metric(metric, "run")?
                    .variants
                    .iter()
                    .map(|variant| variant.runs)
                    .sum::<usize>(),
            )
        };
        let unknown_in = |metric| self.runs().saturating_sub(known_in(metric).unwrap_or(0));
        let in_runs = |count| counted(count, "run");
        if unknown_in("records.lost") > 0 {
            let runs = in_runs(unknown_in("records.lost"));
            return Some(format!(
                "Loss, duplicates and reordering are unknown in {runs} without a complete audit."
            ));
        }
        // A flow counts the duplicates that the audit cannot tell from an application's identical
        // records.
        let has_flows = known_in("flow.missing").is_some();
        let duplicates = if has_flows {
            "flow.duplicated"
        } else {
            "records.duplicated"
        };
        if has_flows && unknown_in("flow.missing") > 0 {
            Some(format!(
                "Whether every input had an output is unknown in {}.",
                in_runs(unknown_in("flow.missing"))
            ))
        } else if unknown_in(duplicates) > 0 {
            Some(format!(
                "Duplicates are unknown in {}.",
                in_runs(unknown_in(duplicates))
            ))
        } else {
            (self.runs() > 0 && !self.findings.harms.iter().any(HarmFinding::is_of_records))
                .then(|| "No records were lost, duplicated or reordered in these runs.".to_owned())
        }
    }

    fn runs(&self) -> usize {
        self.findings
            .variants
            .iter()
            .map(|variant| variant.runs)
            .sum()
    }

    /// The number of measurements in which a variant differs significantly from the first.
    pub(super) fn differences(&self, variant: usize) -> usize {
        let cells = self.figures.iter().map(|figure| &figure.cells[variant]);
        cells.filter(|cell| cell.is_significant).count()
    }

    /// The table with a column for each of the first `limit` variants.
    pub(super) fn table(&self, limit: usize) -> Table {
        self.table_of(&Vec::from_iter(
            self.titles.iter().cloned().enumerate().take(limit),
        ))
    }

    /// The table with these columns: a variant's index and its title.
    pub(super) fn table_of(&self, columns: &[(usize, String)]) -> Table {
        let is_pair = self.titles.len() == 2;
        let mut table = Table::new(&["<"]);
        if columns.is_empty() {
            return table;
        }
        let mut verdicts = vec!["Verdict".to_owned()];
        for (variant, title) in columns {
            table.column(title.clone());
            verdicts.push(self.verdicts(&self.findings.variants[*variant]));
        }
        if is_pair {
            table.column("Difference".to_owned());
        }
        table.row(verdicts);
        for figure in &self.figures {
            let mut row = vec![figure.label.clone()];
            for (variant, _) in columns {
                let cell = &figure.cells[*variant];
                let mark = if cell.is_significant && !is_pair {
                    "*"
                } else {
                    ""
                };
                row.push(format!("{mark}{}", cell.text));
            }
            if is_pair {
                row.push(figure.result.to_owned());
            }
            table.row(row);
        }
        table
    }

    /// `PASS`, or `1 FAIL, 5 PASS`.
    fn verdicts(&self, variant: &VariantFinding) -> String {
        let mut counts = BTreeMap::<&str, usize>::new();
        for run in self.findings.runs_of(variant) {
            *counts.entry(run.verdict.word()).or_default() += 1;
        }
        match counts.len() {
            0 => "no run".to_owned(),
            1 => joined(counts.keys(), ""),
            _ => joined(
                counts.iter().map(|(word, count)| format!("{count} {word}")),
                ", ",
            ),
        }
    }
}

impl Figure {
    fn of_harm(finding: &HarmFinding) -> Self {
        let cells = finding.variants.iter().map(|variant| Cell {
            text: harm::cell(finding.kind, *variant),
            value: Some(variant.max as f64),
            is_significant: false,
        });
        Self {
            label: harm::label(finding.kind).to_owned(),
            is_harm: true,
            cells: cells.collect(),
            result: "",
        }
    }

    fn of_measurement(row: &OverviewRow<'_>) -> Self {
        let cells = row
            .finding
            .variants
            .iter()
            .enumerate()
            .map(|(variant, values)| Cell {
                text: row.median(variant),
                value: values.median,
                is_significant: is_marked(row, variant),
            });
        Self {
            label: row.title.clone(),
            is_harm: false,
            cells: cells.collect(),
            result: result(row),
        }
    }
}

/// A row for each of several incidents with an outage. The longest alone hides the others.
fn incidents(findings: &ComparisonFindings) -> Vec<Figure> {
    let counts = findings
        .variants
        .iter()
        .map(|variant| variant.outages_ms.len());
    let mut figures = Vec::new();
    for position in 0..counts.max().unwrap_or(0) {
        let cells = Vec::from_iter(findings.variants.iter().map(|variant| {
            let ms = variant.outages_ms.get(position).copied();
            Cell {
                text: ms.map_or_else(|| "unknown".to_owned(), answer::outage_text),
                value: ms.map(|ms| ms.at_least as f64),
                is_significant: false,
            }
        }));
        if cells.iter().any(|cell| cell.value > Some(0.0)) {
            figures.push(Figure {
                label: format!("Outage of incident {}", position + 1),
                is_harm: false,
                cells,
                result: TOO_FEW_RUNS,
            });
        }
    }
    if !(2..=INCIDENTS_MAX).contains(&figures.len()) {
        figures.clear();
    }
    figures
}

/// The values of the only varied key, if they tell the variants apart. Otherwise their names.
fn titles(findings: &ComparisonFindings) -> Vec<String> {
    let mut values = Vec::new();
    if let [key] = findings.varied_keys()[..] {
        for (path, value) in findings
            .variants
            .iter()
            .flat_map(|variant| &variant.settings)
        {
            if path == key && !values.contains(value) {
                values.push(value.clone());
            }
        }
    }
    if values.len() == findings.variants.len() {
        return values;
    }
    findings
        .variants
        .iter()
        .map(|variant| variant.name.clone())
        .collect()
}

/// Runs that were recorded separately are named after their directories.
fn renamed_variants(findings: &ComparisonFindings, titles: &[String]) -> Option<String> {
    let pairs = findings.variants.iter().zip(titles);
    if pairs.clone().all(|(variant, title)| variant.name == *title) {
        return None;
    }
    let values = pairs.map(|(variant, title)| format!("`{title}` in {}", variant.name));
    let key = *findings.varied_keys().first()?;
    Some(format!("{key} is {}.", listed(&Vec::from_iter(values))))
}

fn legend(findings: &ComparisonFindings, rows: &[OverviewRow<'_>]) -> Vec<String> {
    let variants = findings.variants.len();
    let mut notes = Vec::new();
    if findings.variants.iter().any(|variant| variant.runs > 1) && !rows.is_empty() {
        notes.push("Measurements are medians over the runs.".to_owned());
    }
    if variants > 2
        && rows
            .iter()
            .any(|row| (1..variants).any(|at| is_marked(row, at)))
    {
        notes.push("* marks a significant difference from the first variant.".to_owned());
    }
    if variants > 2 && rows.iter().any(OverviewRow::is_calculated) {
        notes.push("The long-run rate is calculated from metadata.max.age.ms.".to_owned());
    }
    notes
}

/// The wire does not show when an application gives up on a record.
fn without_failures(findings: &ComparisonFindings) -> Option<String> {
    let groups_with = |metric: &str| -> BTreeSet<&str> {
        let names = findings
            .metrics
            .iter()
            .flat_map(|found| std::iter::once(&found.name).chain(&found.also));
        names
            .filter(|name| name.metric == metric)
            .filter_map(|name| name.group.as_deref())
            .collect_tree()
    };
    let unknown = Vec::from_iter(&groups_with("records.ok") - &groups_with("records.failed"));
    (!unknown.is_empty()).then(|| {
        format!(
            "The number of failed records is unknown for {}.",
            listed(&unknown)
        )
    })
}

fn is_marked(row: &OverviewRow<'_>, variant: usize) -> bool {
    row.change(variant).is_some() && !row.is_calculated()
}

/// The second of two variants against the first.
fn result(row: &OverviewRow<'_>) -> &'static str {
    let Some(difference) = row.finding.differences.first() else {
        return "";
    };
    match difference.judgement {
        _ if row.is_calculated() => "calculated",
        Judgement::NotMeasured | Judgement::LowerBound | Judgement::KnownInFewRuns { .. } => {
            "not compared"
        }
        _ if difference.basis == Basis::Seconds => TOO_FEW_RUNS,
        Judgement::Difference if difference.difference.is_some_and(|delta| delta > 0.0) => "higher",
        Judgement::Difference => "lower",
        Judgement::NoDifferenceShown { .. } => "not significant",
        Judgement::TooFewRuns { .. } | Judgement::OneRunEach => TOO_FEW_RUNS,
        Judgement::SameInEveryRun => "identical",
    }
}
