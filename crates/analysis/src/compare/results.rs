//! The results of a comparison as plain values, for the tables and `compare.json`.
//!
//! Field names are an interface: `docs/reference/compare.md` lists them.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::compare::harm::HarmFinding;
use crate::compare::runs::MetricName;
use crate::compare::values::value;
use crate::count::Count;
use crate::findings::Verdict;
use chaos_model::Unit;

/// All findings of a comparison.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ComparisonFindings {
    /// The findings in sentences, most important first.
    pub summary: Vec<String>,
    /// Why metrics may not be comparable, and whether the machine drifted.
    pub warnings: Vec<String>,
    /// What counts as one observation.
    pub basis: Basis,
    /// The family-wise error rate: the probability of reporting any difference when there is none.
    pub significance: f64,
    /// The number of tests (one per metric and pair of variants) in the multiple-comparison
    /// correction.
    pub tests: usize,
    /// The size of the permutation test. `None` if none was needed.
    pub deals: Option<Permutations>,
    /// The runs per variant needed to detect a difference of two standard deviations in a main
    /// metric with 95 % power. `None` if no main metric was compared across runs.
    pub runs_suggested: Option<usize>,
    /// The variants in order, baseline first, without controls.
    #[serde(rename = "cells")]
    pub variants: Vec<VariantFinding>,
    /// Each kind of harm that any run had, the worst first.
    pub harms: Vec<HarmFinding>,
    /// All runs, in the order in which they ran.
    pub runs: Vec<RunFinding>,
    /// Whether the variants' runs alternate, so that machine drift affects them all equally.
    pub is_interleaved: bool,
    /// The metrics that drifted. Also empty if there were too few runs to test.
    pub drift: Vec<DriftFinding>,
    /// The metrics in the order in which the runs list them, main metrics first.
    #[serde(rename = "figures")]
    pub metrics: Vec<MetricFinding>,
}

impl ComparisonFindings {
    /// A metric over all groups, under any of its names.
    pub fn metric(&self, metric: &str, window: &str) -> Option<&MetricFinding> {
        self.metrics.iter().find(|found| {
            found.is_called(|name| {
                name.metric == metric && name.window == window && name.group.is_none()
            })
        })
    }

    /// The keys that have more than one value.
    pub fn varied_keys(&self) -> Vec<&str> {
        let settings = self
            .variants
            .first()
            .into_iter()
            .flat_map(|baseline| &baseline.settings);
        let varied = settings.filter(|setting| {
            self.variants
                .iter()
                .any(|variant| !variant.settings.contains(setting))
        });
        varied.map(|(key, _)| key.as_str()).collect()
    }

    /// The runs of a variant, with its controls.
    pub fn runs_of<'a>(
        &'a self,
        variant: &'a VariantFinding,
    ) -> impl Iterator<Item = &'a RunFinding> {
        self.runs.iter().filter(|run| run.variant == variant.name)
    }

    /// PASS if all usable runs passed, and FAIL if one of them failed or hung.
    pub fn verdict_of(&self, variant: &VariantFinding) -> Verdict {
        let usable = self.runs_of(variant).filter(|run| run.left_out.is_none());
        let verdicts = Vec::from_iter(usable.map(|run| run.verdict));
        if verdicts.contains(&Verdict::Fail) || verdicts.contains(&Verdict::Hang) {
            Verdict::Fail
        } else if variant.runs == 0 || verdicts.contains(&Verdict::Unknown) {
            Verdict::Unknown
        } else {
            Verdict::Pass
        }
    }

    /// The verdict that all variants have.
    pub fn common_verdict(&self) -> Option<Verdict> {
        let mut verdicts = self.variants.iter().map(|variant| self.verdict_of(variant));
        let first = verdicts.next()?;
        verdicts.all(|verdict| verdict == first).then_some(first)
    }

    /// PASS if any variant passed, and otherwise FAIL if any failed.
    pub fn best_verdict(&self) -> Verdict {
        let is_found = |verdict: &Verdict| {
            self.variants
                .iter()
                .any(|variant| self.verdict_of(variant) == *verdict)
        };
        [Verdict::Pass, Verdict::Fail]
            .into_iter()
            .find(is_found)
            .unwrap_or(Verdict::Unknown)
    }

    /// The worst verdict of the variants after the baseline. Without any, that of the baseline.
    pub fn verdict_after_baseline(&self) -> Verdict {
        let judged = match &self.variants[..] {
            [] => return Verdict::Unknown,
            [_, later @ ..] if !later.is_empty() => later,
            baseline => baseline,
        };
        let verdicts = Vec::from_iter(judged.iter().map(|variant| self.verdict_of(variant)));
        [Verdict::Fail, Verdict::Unknown]
            .into_iter()
            .find(|verdict| verdicts.contains(verdict))
            .unwrap_or(Verdict::Pass)
    }
}

/// The size of the permutation test for the pair of variants with the most permutations.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Permutations {
    /// The number of possible permutations.
    pub ways: f64,
    /// The number evaluated: all of them, or a random sample.
    #[serde(rename = "looked_at")]
    pub evaluated: f64,
    /// The smallest p-value that the test can give, however large the difference.
    pub p_min: f64,
}

/// What counts as one observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    /// A run: the difference between variants is compared with the variation between runs.
    Runs,
    /// A second, because each variant has only one run. Run-to-run variation is not measured.
    Seconds,
}

/// One run and its role in the comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RunFinding {
    /// Its position in the sequence of runs, from 1.
    pub order: u32,
    /// The name of its directory.
    pub name: String,
    /// The name of its variant.
    #[serde(rename = "cell")]
    pub variant: String,
    /// Whether it is a control run. Controls do not contribute to any variant's metrics.
    pub is_control: bool,
    /// Start of its baseline, RFC 3339 in UTC.
    pub started_at: String,
    /// Its verdict.
    pub verdict: Verdict,
    /// Why it is excluded from all metrics. `None` if it is used.
    pub left_out: Option<String>,
}

/// The runs and settings of one variant.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct VariantFinding {
    /// The variant's name.
    pub name: String,
    /// The varied keys and their values in this variant.
    pub settings: Vec<(String, String)>,
    /// The number of usable runs.
    pub runs: usize,
    /// The excluded runs, with reasons.
    pub left_out: Vec<LeftOutRun>,
    /// The number of runs with each verdict.
    pub verdicts: BTreeMap<String, usize>,
    /// Latency by percentile: the median over its runs.
    pub latencies: Vec<VariantLatency>,
    /// The longest outage of each incident: the median over its runs.
    #[serde(skip)]
    pub outages_ms: Vec<Count>,
}

/// A run whose metrics cannot be trusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LeftOutRun {
    /// The name of its directory.
    pub name: String,
    /// Its verdict.
    pub verdict: Verdict,
    /// Why it is excluded: an UNKNOWN or INTERRUPTED verdict, or a step that did not have the
    /// planned effect.
    pub why: String,
}

/// One variant's latency by percentile.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct VariantLatency {
    /// The group and window that it covers.
    pub name: MetricName,
    /// The percentile, then the median, minimum and maximum over the runs, in milliseconds.
    pub points: Vec<[f64; 4]>,
}

/// One metric across all variants.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MetricFinding {
    /// The metric, group and window.
    pub name: MetricName,
    /// Aliases: metrics with identical values in all runs are tested and listed once.
    pub also: Vec<MetricName>,
    /// The unit of its values.
    pub unit: Unit,
    /// Whether it is a main metric, which has more weight in the tests.
    pub is_main: bool,
    /// A short description.
    pub about: String,
    /// Its statistics in each variant, in order.
    #[serde(rename = "cells")]
    pub variants: Vec<VariantMetric>,
    /// Each later variant compared with the first, in order.
    pub differences: Vec<DifferenceFinding>,
    /// The drift detected. Also empty for a secondary metric, or with too few runs to test.
    pub drift: Vec<Drift>,
}

impl MetricFinding {
    /// Whether its name or one of its aliases matches.
    pub fn is_called(&self, predicate: impl Fn(&MetricName) -> bool) -> bool {
        predicate(&self.name) || self.also.iter().any(predicate)
    }
}

/// The statistics of one metric in one variant.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct VariantMetric {
    /// Runs in which it is known.
    pub runs: usize,
    /// Runs in which it is unknown.
    pub unknown: usize,
    /// A lower bound of the median, if a run has only a lower bound. All runs are then unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_least: Option<f64>,
    /// Median over runs. This and the following are `None` without values.
    pub median: Option<f64>,
    /// Mean over runs.
    pub mean: Option<f64>,
    /// Standard deviation over runs. Also `None` with a single value.
    pub standard_deviation: Option<f64>,
    /// Minimum over runs.
    pub min: Option<f64>,
    /// Maximum over runs.
    pub max: Option<f64>,
    /// Confidence interval of the median or mean.
    pub interval: Option<Interval>,
    /// The fitted linear change from the variant's first run to its last, significant or not.
    /// `None` with fewer than three values.
    pub trend: Option<f64>,
    /// Values in the order of the runs.
    pub(crate) values: Vec<f64>,
}

impl VariantMetric {
    /// Whether it has a median, or a bound for it.
    pub fn is_measured(&self) -> bool {
        self.median.is_some() || self.at_least.is_some()
    }

    /// What to show in place of a missing median.
    pub fn bound_text(&self, unit: Unit) -> String {
        match self.at_least {
            Some(bound) => format!("at least {}", value(unit, bound)),
            None => "unknown".to_owned(),
        }
    }
}

/// A 99 % confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Interval {
    /// The statistic that it estimates.
    pub of: Statistic,
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
}

/// The statistic that a confidence interval estimates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Statistic {
    /// The median, bounded by two order statistics. Needs at least eight values.
    Median,
    /// The mean, by Student's t.
    Mean,
    /// The difference of two means, by Welch's t.
    Difference,
}

/// One metric in one variant, compared with the baseline variant.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DifferenceFinding {
    /// The variant's name.
    #[serde(rename = "cell")]
    pub variant: String,
    /// What counts as one observation.
    pub basis: Basis,
    /// The variant's mean minus the baseline's. `None` if either is unknown.
    pub difference: Option<f64>,
    /// The unadjusted confidence interval of the difference. `None` with too few observations.
    pub interval: Option<Interval>,
    /// The unadjusted p-value.
    pub p: Option<f64>,
    /// The p-value adjusted for all tests (Holm).
    pub p_adjusted: Option<f64>,
    /// The permutation test's p-value (Westfall and Young). `None` if the t-test found no
    /// difference for this pair, or seconds are compared.
    pub p_permutation: Option<f64>,
    /// The conclusion of the tests.
    pub judgement: Judgement,
}

/// The conclusion about a difference.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum Judgement {
    /// The difference is significant.
    Difference,
    /// The difference is not significant, which does not prove that there is none.
    NoDifferenceShown {
        /// The smallest difference that this comparison would detect with 95 % power.
        smallest_detectable: f64,
    },
    /// There are too few runs for any difference to be significant.
    TooFewRuns {
        /// The runs needed in each of the two variants.
        needed: usize,
        /// Whether all values of one variant lie above all values of the other.
        is_apart: bool,
    },
    /// Each variant has one run, and there is no per-second series to compare.
    OneRunEach,
    /// All runs of both variants have exactly the same value.
    SameInEveryRun,
    /// One of the variants has no value.
    NotMeasured,
    /// One of the variants has only a lower bound.
    LowerBound,
    /// The metric is unknown in more than half of one variant's runs, so the known values may not
    /// be representative.
    KnownInFewRuns {
        /// That variant's runs in which the metric is known.
        known: usize,
        /// That variant's usable runs.
        of: usize,
    },
}

/// A metric that changed during the comparison, independently of the setting.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DriftFinding {
    /// The metric, group and window.
    pub name: MetricName,
    /// The unit of its values.
    pub unit: Unit,
    /// How the drift was detected.
    pub seen: Drift,
}

/// How drift was detected.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "by")]
pub enum Drift {
    /// A control run is an outlier among the first variant's runs.
    Control {
        /// The name of the control's directory.
        run: String,
        /// Its position in the sequence of runs.
        order: u32,
        /// The control's value.
        value: f64,
        /// The mean of the first variant's runs.
        mean: f64,
    },
    /// Values rise or fall over the sequence of runs.
    Trend {
        /// The change from the first run to the last.
        change: f64,
    },
    /// One variant has a trend, but there is no trend common to all variants.
    #[serde(rename = "trend-of-cell")]
    TrendOfVariant {
        /// The variant's name.
        #[serde(rename = "cell")]
        variant: String,
        /// The change from the variant's first run to its last.
        change: f64,
    },
}
