//! The full tables of a comparison: the metrics of all variants side by side, and their differences.
//!
//! Shows the main metrics and any others that differ. `compare.csv` and `differences.csv` have all
//! of them.

use console::measure_text_width;

use crate::text::table::{Table, Titled};
use chaos_analysis::compare::refresh::{LONG_RUN_RATE, is_superseded};
use chaos_analysis::compare::results::{
    Basis, ComparisonFindings, DifferenceFinding, Interval, Judgement, MetricFinding, Permutations,
    Statistic, VariantFinding, VariantMetric,
};
use chaos_analysis::compare::runs::Unit;
use chaos_analysis::compare::text::{drift_tags, repeat};
use chaos_analysis::compare::values::{probability, value};
use chaos_common::digits::counted;
use chaos_common::ordering::Order;

/// Maximum line width. Metric names are long, and several variants appear side by side.
const WIDTH: usize = 140;

const SHOWN_MAX: usize = 40;

const NAMES_MAX: usize = 8;

const NAME_WIDTH: usize = 60;

/// The full tables, each with its notes.
pub(super) fn tables(findings: &ComparisonFindings) -> Vec<Titled> {
    let mut shown: Vec<&MetricFinding> = findings
        .metrics
        .iter()
        .filter(|metric| is_shown(findings, metric))
        .collect();
    shown.order_by_key(|metric| !metric.is_main && metric.name.metric != LONG_RUN_RATE);
    shown.truncate(SHOWN_MAX);
    if shown.is_empty() {
        return Vec::new();
    }
    let mut tables: Vec<Titled> = blocks(findings, &shown)
        .iter()
        .map(|variants| medians(findings, &shown, variants))
        .collect();
    if let Some(last) = tables.last_mut() {
        last.notes
            .extend(notes(&shown).map(str::to_owned).chain(alias_notes(&shown)));
        let omitted = findings.metrics.len() - shown.len();
        if omitted > 0 {
            last.notes.push(format!(
                "compare.csv and differences.csv have {}",
                counted(omitted, "more metric")
            ));
        }
    }
    if findings.variants.len() > 1 {
        tables.push(differences(findings, &shown));
    }
    tables
}

fn medians(findings: &ComparisonFindings, shown: &[&MetricFinding], variants: &[usize]) -> Titled {
    let mut table = Table::new(&["<metric"]).within(WIDTH);
    for variant in variants {
        table.column(findings.variants[*variant].name.clone());
    }
    table.row(
        std::iter::once("usable runs".to_owned()).chain(
            variants
                .iter()
                .map(|variant| used_runs(&findings.variants[*variant])),
        ),
    );
    for metric in shown {
        table.row(
            std::iter::once(metric.name.to_string())
                .chain(variants.iter().map(|variant| median_text(metric, *variant))),
        );
    }
    Titled::new("Median over runs, with 99 % confidence interval", table)
}

/// Main metrics that were measured, and others that differ. The long-run Metadata rate replaces the
/// rates of short windows.
pub(super) fn is_shown(findings: &ComparisonFindings, metric: &MetricFinding) -> bool {
    let differs = metric
        .differences
        .iter()
        .any(|difference| difference.judgement == Judgement::Difference);
    let is_main = metric.is_main || metric.name.metric == LONG_RUN_RATE;
    (differs || is_main && metric.variants.iter().any(VariantMetric::is_measured))
        && !is_superseded(findings, metric)
}

/// Splits the variants into blocks that fit side by side. Each block starts with the baseline.
fn blocks(findings: &ComparisonFindings, shown: &[&MetricFinding]) -> Vec<Vec<usize>> {
    let width = |variant: usize| {
        let widest = shown
            .iter()
            .map(|metric| measure_text_width(&median_text(metric, variant)))
            .max()
            .unwrap_or(0);
        2 + widest.max(measure_text_width(&findings.variants[variant].name))
    };
    let mut blocks: Vec<Vec<usize>> = Vec::new();
    let mut left = 0;
    for variant in 0..findings.variants.len() {
        match blocks.last_mut() {
            Some(block) if block.len() < 2 || width(variant) <= left => block.push(variant),
            None => blocks.push(vec![variant]),
            Some(_) => {
                blocks.push(vec![0, variant]);
                left = (WIDTH - NAME_WIDTH).saturating_sub(width(0));
            }
        }
        if variant == 0 {
            left = WIDTH - NAME_WIDTH;
        }
        left = left.saturating_sub(width(variant));
    }
    blocks
}

/// `7 of 8`: the number of a variant's runs that are used.
pub(super) fn used_runs(variant: &VariantFinding) -> String {
    format!(
        "{} of {}",
        variant.runs,
        variant.runs + variant.left_out.len()
    )
}

/// `12.6 s [9.01 s, 13.1 s]`, followed by the number of runs without a value.
pub(super) fn median_text(metric: &MetricFinding, variant: usize) -> String {
    let VariantMetric {
        median,
        interval,
        unknown,
        ..
    } = &metric.variants[variant];
    let Some(median) = median else {
        return metric.variants[variant].bound_text(metric.unit);
    };
    let interval = interval.map_or_else(String::new, |interval| {
        format!(" {}", range(metric, interval))
    });
    let unknown = if *unknown > 0 {
        format!(", {unknown} unknown")
    } else {
        String::new()
    };
    format!("{}{interval}{unknown}", value(metric.unit, *median))
}

/// `[9.01 s, 13.1 s]`, marked if it is the interval of a mean. The bounds of a difference are
/// signed: `(-1.05 ms to +120 us)`.
pub(super) fn range(metric: &MetricFinding, interval: Interval) -> String {
    if interval.of == Statistic::Difference {
        return format!(
            "({} to {})",
            signed(metric, interval.low),
            signed(metric, interval.high)
        );
    }
    let mark = if interval.of == Statistic::Mean {
        "*"
    } else {
        ""
    };
    format!(
        "[{}, {}]{mark}",
        value(metric.unit, interval.low),
        value(metric.unit, interval.high)
    )
}

fn notes(shown: &[&MetricFinding]) -> impl Iterator<Item = &'static str> {
    let intervals = || {
        shown
            .iter()
            .flat_map(|metric| &metric.variants)
            .filter_map(|variant| variant.interval)
    };
    let of_mean = intervals().any(|interval| interval.of == Statistic::Mean);
    of_mean
        .then_some(
            "* marks an interval of the mean, by Student's t, truncated at 0; an interval of the \
             median needs 8 runs",
        )
        .into_iter()
}

/// A note for each metric that has aliases: other metrics with the same value in every run.
fn alias_notes(shown: &[&MetricFinding]) -> Vec<String> {
    let with_aliases = shown.iter().filter(|metric| !metric.also.is_empty());
    with_aliases
        .map(|metric| format!("{} has the same values as {}", metric.name, aliases(metric)))
        .collect()
}

/// A metric's first `NAMES_MAX` aliases.
pub(super) fn aliases(metric: &MetricFinding) -> String {
    let mut names: Vec<String> = metric
        .also
        .iter()
        .take(NAMES_MAX)
        .map(ToString::to_string)
        .collect();
    let more = metric.also.len() - names.len();
    if more > 0 {
        names.push(format!("{more} more"));
    }
    names.join(", ")
}

fn differences(findings: &ComparisonFindings, shown: &[&MetricFinding]) -> Titled {
    let mut table = Table::new(&[
        "<metric",
        "<variant",
        "difference",
        "<99 % interval",
        "p",
        "<significant",
        "<detectable",
        "<drift",
    ])
    .within(WIDTH);
    for metric in shown {
        for (at, difference) in metric.differences.iter().enumerate() {
            let name = if at == 0 {
                metric.name.to_string()
            } else {
                String::new()
            };
            let amount = difference
                .difference
                .map_or_else(String::new, |delta| signed(metric, delta));
            let interval = difference
                .interval
                .map_or_else(String::new, |interval| range(metric, interval));
            let (result, detectable) = test_result(metric, difference);
            let drift = drift_tags(metric, &[&findings.variants[0].name, &difference.variant]);
            table.row([
                name,
                difference.variant.clone(),
                amount,
                interval,
                p_value(difference),
                result.to_owned(),
                detectable,
                drift,
            ]);
        }
    }
    let title = match findings.basis {
        Basis::Runs => "Differences of the means over runs",
        Basis::Seconds => "Differences of the means over per-second samples",
    };
    let mut notes = Vec::new();
    if findings.tests > 0 {
        notes.push(format!(
            "p is adjusted for {}; intervals are not. Detectable: with 95 % power.",
            counted(findings.tests, "test")
        ));
    }
    notes.extend(
        findings
            .deals
            .iter()
            .map(permutation_note)
            .chain(repeat(findings)),
    );
    Titled {
        title,
        table,
        notes,
    }
}

/// The number of permutations tested, and the smallest p-value that it allows.
pub(super) fn permutation_note(permutations: &Permutations) -> String {
    let total = value(Unit::Count, permutations.ways);
    let tested = value(Unit::Count, permutations.evaluated);
    let how = if permutations.evaluated < permutations.ways {
        format!("{tested} of the {total}")
    } else {
        format!("all {total}")
    };
    format!(
        "The permutation test used {how} permutations; the smallest possible p is {}.",
        probability(permutations.p_min)
    )
}

/// `+3.10 s`, `-198/s`.
pub(super) fn signed(metric: &MetricFinding, delta: f64) -> String {
    let sign = if delta > 0.0 { "+" } else { "" };
    format!("{sign}{}", value(metric.unit, delta))
}

/// The larger of the adjusted p-value and the permutation p-value. Both must be significant.
pub(super) fn p_value(difference: &DifferenceFinding) -> String {
    let deciding_p = difference
        .p_adjusted
        .map(|p| p.max(difference.p_permutation.unwrap_or(0.0)));
    deciding_p.map_or_else(String::new, probability)
}

/// The test result and, if it is not significant, the detectable difference or the number of runs
/// needed.
fn test_result(metric: &MetricFinding, difference: &DifferenceFinding) -> (&'static str, String) {
    match difference.judgement {
        _ if metric.name.metric == LONG_RUN_RATE => ("calculated", String::new()),
        Judgement::Difference if difference.difference.is_some_and(|delta| delta > 0.0) => {
            ("higher", String::new())
        }
        Judgement::Difference => ("lower", String::new()),
        Judgement::NoDifferenceShown {
            smallest_detectable,
        } => ("no", value(metric.unit, smallest_detectable)),
        Judgement::TooFewRuns {
            needed,
            is_apart: true,
        } => ("no, no overlap", format!("{needed} runs")),
        Judgement::TooFewRuns { needed, .. } => ("no", format!("{needed} runs")),
        Judgement::OneRunEach => ("one run each", String::new()),
        Judgement::SameInEveryRun => ("identical", String::new()),
        Judgement::LowerBound => ("lower bound", String::new()),
        Judgement::NotMeasured => ("not measured", String::new()),
        Judgement::KnownInFewRuns { known, of } => {
            ("not compared", format!("known in {known} of {of} runs"))
        }
    }
}
