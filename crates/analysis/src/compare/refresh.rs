//! Whether a plan's windows can measure periodic metadata refreshes, and the long-run request rate
//! where they cannot.
//!
//! A client refreshes once per `metadata.max.age.ms`. A 3 s window holds two refreshes of a 2 s
//! period or one, depending on its phase, and every run of a plan has the same phase. Repeating
//! runs therefore does not remove the error. Pure; called by `cli::compare`.

use std::collections::BTreeMap;

use super::checks::is_usable;
use super::results::{
    ComparisonFindings, DifferenceFinding, Judgement, MetricFinding, VariantMetric,
};
use super::runs::{MetricName, Unit, VariantRuns};
use super::sample::{float, summary_statistics};
use super::text;
use chaos_model::ProducerSpec;
use chaos_plan::Scenario;

/// The calculated rate. A comparison has this metric only if its measured rates depend on the phase
/// of their windows.
pub const LONG_RUN_RATE: &str = "metadata-requests.long-run-per-1000-clients";

const WINDOW_RATES: [&str; 3] = [
    "metadata-requests.per-second",
    "metadata-requests.per-second-per-1000-clients",
    "metadata-requests.response-bytes-per-second",
];

/// A window must be this many times as long as its worst phase error, which keeps a rate within 10
/// %.
const WINDOW_FACTOR: f64 = 10.0;

/// Clients are in step if their refreshes deviate from even spacing by more than this fraction of a
/// period.
const IN_PHASE: f64 = 0.25;

/// When the producers of one plan refresh their metadata. Times are in seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    groups: Vec<RefreshGroup>,
    steady: f64,
    recovery: f64,
    has_steps: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct RefreshGroup {
    pub(crate) clients: f64,
    pub(crate) period: f64,
    /// Deviation of the refreshes from even spacing, as a fraction of the period: 0 is even, nearly
    /// 1 is simultaneous.
    bunching: f64,
    starts_in_warmup: bool,
}

impl RefreshGroup {
    /// `None` if the group does not refresh periodically.
    pub(crate) fn of(group: &ProducerSpec, warmup: f64) -> Option<Self> {
        let setting = |key: &str| group.config.get(key)?.trim().parse::<f64>().ok();
        let age_ms = setting("topic.metadata.refresh.interval.ms")
            .or_else(|| setting("metadata.max.age.ms"))
            .unwrap_or(300_000.0);
        // Kafka's producer never refreshes sooner than its retry backoff.
        let period = age_ms
            .max(setting("retry.backoff.ms").unwrap_or(100.0))
            .max(1.0)
            / 1_000.0;
        let first_producers = (0..group.count)
            .filter(|producer| group.share.is_none_or(|share| *producer % share == 0));
        let starts: Vec<f64> = first_producers
            .map(|at| group.ramp.as_secs_f64() * f64::from(at) / f64::from(group.count))
            .collect();
        let starts_in_warmup = group.active.from.as_secs_f64() + starts.last()? <= warmup;
        let mut phases: Vec<f64> = starts
            .iter()
            .map(|start| (start / period).fract())
            .collect();
        phases.sort_by(f64::total_cmp);
        let clients = float(phases.len());
        let offsets = || {
            phases
                .iter()
                .enumerate()
                .map(|(at, phase)| phase - float(at) / clients)
        };
        let bunching = offsets().reduce(f64::max)? - offsets().reduce(f64::min)?;
        (age_ms >= 0.0).then_some(Self {
            clients,
            period,
            bunching,
            starts_in_warmup,
        })
    }

    /// The shortest baseline that measures the group's rate.
    pub(crate) fn window_needed(&self) -> f64 {
        let error = if self.starts_in_warmup {
            self.bunching + 1.0 / self.clients
        } else {
            1.0
        };
        whole_seconds(WINDOW_FACTOR * self.period * error)
    }
}

impl Schedule {
    pub fn of(plan: &Scenario) -> Self {
        let [warmup, steady, recovery] =
            [plan.phases.warmup, plan.phases.steady, plan.phases.recovery]
                .map(|phase| phase.as_secs_f64());
        Self {
            groups: plan
                .producers
                .iter()
                .filter_map(|group| RefreshGroup::of(group, warmup))
                .collect(),
            steady,
            recovery,
            has_steps: !plan.steps.is_empty(),
        }
    }

    /// Periodic requests per second per 1,000 clients.
    fn long_run_rate(&self) -> Option<f64> {
        let clients: f64 = self.groups.iter().map(|group| group.clients).sum();
        (clients > 0.0).then(|| {
            self.groups
                .iter()
                .map(|group| group.clients / clients * 1_000.0 / group.period)
                .sum()
        })
    }

    fn is_too_short(&self) -> bool {
        self.groups
            .iter()
            .any(|group| self.steady < group.window_needed())
    }

    fn periods(&self) -> impl Iterator<Item = f64> {
        self.groups.iter().map(|group| group.period)
    }
}

/// Rounds up, ignoring floating-point noise.
fn whole_seconds(seconds: f64) -> f64 {
    (seconds - 1e-6).ceil()
}

/// What to change in the plans. A period that is the same in every variant affects them all alike.
pub fn warnings(schedules: &[Schedule]) -> Vec<String> {
    let varies = |at: usize, group: &RefreshGroup| {
        schedules.iter().any(|other| {
            other
                .periods()
                .nth(at)
                .is_some_and(|period| period.total_cmp(&group.period).is_ne())
        })
    };
    let mut relevant = Vec::new();
    for plan in schedules {
        for (at, group) in plan.groups.iter().enumerate() {
            if varies(at, group) {
                relevant.push((plan, group));
            }
        }
    }
    let longest = |field: fn(&RefreshGroup) -> f64| {
        whole_seconds(
            relevant
                .iter()
                .map(|(_, group)| field(group))
                .fold(0.0, f64::max),
        )
    };
    let period = longest(|group| group.period);
    let mut warnings = Vec::new();
    if relevant
        .iter()
        .any(|(plan, group)| plan.steady < group.window_needed())
    {
        let needed = longest(RefreshGroup::window_needed);
        let spread = longest(|group| WINDOW_FACTOR * group.period / group.clients);
        let with_ramp = if spread < needed {
            format!(" ({spread}s with a ramp of one max.age)")
        } else {
            String::new()
        };
        warnings.push(format!(
            "the baseline window is too short for metadata.max.age.ms to measure the long-run \
             Metadata rate. Set phases.steady to at least {needed}s{with_ramp}"
        ));
    }
    if relevant.iter().any(|(_, group)| group.bunching > IN_PHASE) {
        warnings.push(format!(
            "clients refresh metadata in step, which biases rates and the time to see a change. \
             Set each group's ramp to its max.age (--along) and phases.warmup to at least \
             {period}s"
        ));
    }
    if relevant
        .iter()
        .any(|(plan, group)| plan.has_steps && plan.recovery <= group.period)
    {
        warnings.push(format!(
            "the recovery window is too short for metadata.max.age.ms: a run can end before \
             clients see a change. Set phases.recovery to more than {period}s"
        ));
    }
    warnings
}

/// Adds the warnings and, if a baseline is too short, the long-run rate. `schedules` are keyed by
/// the SHA-256 of their plans.
pub fn annotate(
    findings: &mut ComparisonFindings,
    variant_runs: &[VariantRuns],
    schedules: &BTreeMap<String, Schedule>,
) {
    let of_runs = |variant: &VariantRuns| {
        variant
            .runs
            .iter()
            .filter(|run| is_usable(run))
            .map(|run| schedules.get(&run.plan_sha256))
            .collect()
    };
    let variants: Vec<Vec<Option<&Schedule>>> = variant_runs
        .iter()
        .filter(|variant| !variant.is_control)
        .map(of_runs)
        .collect();
    let mut used: Vec<Schedule> = variants
        .iter()
        .flatten()
        .flatten()
        .copied()
        .cloned()
        .collect();
    used.dedup();
    findings.warnings.extend(warnings(&used));
    if variants.iter().flatten().any(Option::is_none) {
        findings.warnings.push(
            "a run's stored plan does not parse, so its windows were not checked against \
             metadata.max.age.ms"
                .into(),
        );
    }
    if !used.iter().any(Schedule::is_too_short) {
        return;
    }
    for metric in findings
        .metrics
        .iter_mut()
        .filter(|metric| WINDOW_RATES.contains(&metric.name.metric.as_str()))
    {
        metric
            .about
            .push_str("; valid for this window only, not a long-run rate");
    }
    let metric = long_run_metric(findings, &variants);
    findings.metrics.push(metric);
    findings.summary = text::summary(findings);
}

/// The rate is calculated, so it has no confidence interval and is not tested.
fn long_run_metric(
    findings: &ComparisonFindings,
    variants: &[Vec<Option<&Schedule>>],
) -> MetricFinding {
    let of_variant = |runs: &Vec<Option<&Schedule>>| {
        let rates: Vec<f64> = runs
            .iter()
            .flatten()
            .filter_map(|schedule| schedule.long_run_rate())
            .collect();
        let unknown = runs.len() - rates.len();
        VariantMetric {
            interval: None,
            ..summary_statistics(rates, unknown, Unit::PerSecond)
        }
    };
    let metrics: Vec<VariantMetric> = variants.iter().map(of_variant).collect();
    let differences = findings
        .variants
        .iter()
        .zip(&metrics)
        .skip(1)
        .map(|(variant, rate)| DifferenceFinding {
            variant: variant.name.clone(),
            basis: findings.basis,
            difference: rate
                .median
                .zip(metrics[0].median)
                .map(|(to, from)| to - from),
            interval: None,
            p: None,
            p_adjusted: None,
            p_permutation: None,
            judgement: Judgement::NotMeasured,
        });
    MetricFinding {
        name: MetricName {
            metric: LONG_RUN_RATE.to_owned(),
            group: None,
            window: "run".to_owned(),
        },
        also: Vec::new(),
        unit: Unit::PerSecond,
        is_main: false,
        about: "periodic Metadata requests per second per 1,000 clients, calculated from \
                metadata.max.age.ms"
            .to_owned(),
        differences: differences.collect(),
        variants: metrics,
        drift: Vec::new(),
    }
}

/// Whether `metric` is a measured Metadata rate that the long-run rate replaces in reports.
pub fn is_superseded(findings: &ComparisonFindings, metric: &MetricFinding) -> bool {
    WINDOW_RATES.contains(&metric.name.metric.as_str())
        && findings.metric(LONG_RUN_RATE, "run").is_some()
}
