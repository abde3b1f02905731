//! The opening of every report of a comparison: data integrity, one table of what differs, and one
//! sentence on the trade-off.
//!
//! Holds unescaped text. `screen`, `markdown` and `html` lay it out.

mod rows;
mod sentence;

use std::collections::BTreeSet;

use self::rows::OverviewRow;
use crate::analyze::compare::results::{Basis, ComparisonFindings, Judgement};
use crate::analyze::compare::text;
use crate::digits::{counted, joined, listed};
use crate::ordering::CollectTree;
use crate::report::text::table::Table;

#[derive(Debug)]
pub(super) struct Overview<'a> {
    findings: &'a ComparisonFindings,
    rows: Vec<OverviewRow<'a>>,
    /// Lost, duplicated and reordered records.
    pub(super) alerts: &'a [String],
    pub(super) sentence: String,
    /// What the table omits, and how to read it.
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl<'a> Overview<'a> {
    pub(super) fn of(findings: &'a ComparisonFindings, alerts: &'a [String]) -> Self {
        let mut too_few = sentence::too_few_runs(findings);
        let (rows, unchanged) = rows::select(findings, too_few.is_some());
        let sentence =
            sentence::trade_off(findings, &rows, too_few.is_some()).or_else(|| too_few.take());
        let sentence = sentence.unwrap_or_else(|| sentence::no_difference(findings).to_owned());
        let mut notes: Vec<String> = too_few.into_iter().collect();
        if findings.variants.len() > 2 {
            if rows
                .iter()
                .any(|row| (1..findings.variants.len()).any(|variant| is_marked(row, variant)))
            {
                notes.push("* marks a significant difference from the first variant.".to_owned());
            }
            if rows.iter().any(OverviewRow::is_calculated) {
                notes.push("The long-run rate is calculated from metadata.max.age.ms.".to_owned());
            }
        }
        if !unchanged.is_empty() {
            notes.push(format!(
                "No significant difference: {}.",
                joined(unchanged.iter().map(|row| &row.label), ", ")
            ));
        }
        if rows
            .iter()
            .chain(&unchanged)
            .any(|row| row.metric == "records.failed")
        {
            notes.extend(without_failures(findings));
        }
        let warnings = findings
            .warnings
            .iter()
            .filter(|warning| !alerts.contains(warning))
            .cloned()
            .collect();
        Self {
            findings,
            rows,
            alerts,
            sentence,
            notes,
            warnings: with_drift_merged(findings, warnings),
        }
    }

    /// `2 variants of phases.steady, 12 runs`.
    pub(super) fn headline(&self) -> String {
        let variants = &self.findings.variants;
        let keys = self.findings.varied_keys();
        let of = if keys.is_empty() {
            String::new()
        } else {
            format!(" of {}", listed(&keys))
        };
        format!(
            "{}{of}, {}",
            counted(variants.len(), "variant"),
            counted(self.runs(), "run")
        )
    }

    /// The audit result apart from the alerts: clean or incomplete.
    pub(super) fn audit(&self) -> Option<String> {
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
            (self.runs() > 0 && self.alerts.is_empty())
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

    pub(super) fn differences(&self, variant: usize) -> usize {
        self.rows
            .iter()
            .filter(|row| row.change(variant).is_some())
            .count()
    }

    /// The table with a column for each of the first `limit` variants.
    pub(super) fn table(&self, limit: usize) -> Table {
        self.table_of(
            &self
                .findings
                .variants
                .iter()
                .map(|variant| variant.name.clone())
                .enumerate()
                .take(limit)
                .collect::<Vec<_>>(),
        )
    }

    /// The table with these columns: a variant's index and its title.
    pub(super) fn table_of(&self, columns: &[(usize, String)]) -> Table {
        let is_pair = self.findings.variants.len() == 2;
        let mut table = Table::new(&["<Median over runs"]);
        for (_, title) in columns {
            table.column(title.clone());
        }
        if is_pair {
            table.column("Result".to_owned());
        }
        for row in &self.rows {
            let mark = |variant: usize| {
                if !is_pair && is_marked(row, variant) {
                    "*"
                } else {
                    ""
                }
            };
            let medians = columns
                .iter()
                .map(|(variant, _)| format!("{}{}", mark(*variant), row.median(*variant)));
            table.row(
                std::iter::once(row.label.clone())
                    .chain(medians)
                    .chain(is_pair.then(|| result(row).to_owned())),
            );
        }
        table
    }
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
            "Failed records are unknown for {}, and not included.",
            listed(&unknown)
        )
    })
}

fn is_marked(row: &OverviewRow<'_>, variant: usize) -> bool {
    row.change(variant).is_some() && !row.is_calculated()
}

/// The second of two variants against the first.
fn result(row: &OverviewRow<'_>) -> &'static str {
    let difference = &row.finding.differences[0];
    match difference.judgement {
        _ if row.is_calculated() => "calculated",
        Judgement::NotMeasured | Judgement::KnownInFewRuns { .. } => "not compared",
        _ if difference.basis == Basis::Seconds => "too few runs",
        Judgement::Difference if difference.difference.is_some_and(|delta| delta > 0.0) => "higher",
        Judgement::Difference => "lower",
        Judgement::NoDifferenceShown { .. } => "not significant",
        Judgement::TooFewRuns { .. } | Judgement::OneRunEach => "too few runs",
        Judgement::SameInEveryRun => "identical",
    }
}

/// Replaces the drift warnings, one per metric, with a single one at the end.
fn with_drift_merged(findings: &ComparisonFindings, mut warnings: Vec<String>) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for drift in &findings.drift {
        let single = text::drift(
            &drift.name,
            drift.unit,
            &drift.seen,
            findings.is_interleaved,
        );
        warnings.retain(|warning| *warning != single);
        if !names.contains(&drift.name.to_string()) {
            names.push(drift.name.to_string());
        }
    }
    if !names.is_empty() {
        warnings.push(format!(
            "{} drifted between runs",
            text::list_names(&names.iter().map(String::as_str).collect::<Vec<_>>())
        ));
    }
    warnings
}
