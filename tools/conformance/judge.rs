//! Compares the native producer with Java's, metric by metric: within the tolerance set by Java's
//! own variation, outside it, or unknown. Pure.
//!
//! All producers of a run see the same fault, so only values of the same run are paired. Both the
//! median and the 95th percentile of the native-Java differences are checked, so that a few
//! outliers are not hidden. An event that never occurred has no value; the share of such producers
//! is checked separately.

use std::collections::BTreeMap;

use crate::rows::{Metric, MetricRow, MetricValue, RunRow, Store, run_key_of};
use crate::stats::Spread;
use crate::variant::{CONTROL, NATIVE, REFERENCE};

/// Metrics on which the native producer is compared with Java's.
const JUDGED: [Metric; 7] = [
    Metric::MetadataRequests,
    Metric::Failed,
    Metric::Indeterminate,
    Metric::OutageLongest,
    Metric::OutageMean,
    Metric::PartitionsStalled,
    Metric::FirstUseAfterRefresh,
];
/// Metrics that are shown but not judged, because they depend on where in a client's refresh period
/// the topic grew.
const SHOWN: [Metric; 1] = [Metric::FirstUse];

/// Minimum number of pairs on either side. With fewer, two Java producers that agree by chance
/// would fail the native one.
pub(crate) const PAIRS_MIN: usize = 3;
/// How many times the tolerance the p95 of the native-Java differences may be. With 1, identical
/// clients would fail more than half of all comparisons: with three native producers among nine,
/// one of the two extremes is usually native.
pub(crate) const P95_FACTOR_MAX: f64 = 2.0;

/// Allowance for floating-point rounding when shares are compared.
const SHARE_ROUNDING: f64 = 1e-9;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    Within,
    /// The median difference is below the tolerance, or fewer producers have `never`.
    Below,
    /// The median difference is above the tolerance, or more producers have `never`.
    Above,
    /// The median is within the tolerance, but the p95 is too high.
    Scattered,
    /// One side has too few values.
    Unknown,
    /// Shown only.
    NotJudged,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ComparisonKey {
    pub(crate) plan: String,
    pub(crate) kafka: String,
    pub(crate) group: String,
    pub(crate) metric: Metric,
    /// The step; empty: the whole run.
    pub(crate) step: String,
}

/// The number of one client's producers with each kind of value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ValueCounts {
    pub(crate) numbers: usize,
    /// Producers for which the event never occurred.
    pub(crate) nevers: usize,
    pub(crate) unknown: usize,
}

/// The measurements and the verdict for one subject.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) subject: ComparisonKey,
    /// By client, over all producers and runs, with `never` as infinity. A client without a known
    /// value is absent.
    pub(crate) clients: BTreeMap<String, Spread>,
    /// By client, over all runs.
    pub(crate) value_counts: BTreeMap<String, ValueCounts>,
    /// Native minus Java, over all pairs of numbers from the same run.
    pub(crate) ours: Option<Spread>,
    /// The 95th percentile of their absolute differences; `None` with too few pairs.
    pub(crate) p95_difference: Option<f64>,
    /// The second Java group minus the first, likewise.
    pub(crate) control: Option<Spread>,
    /// The 95th percentile of the absolute differences between Java producers; `None` with too few
    /// pairs.
    pub(crate) tolerance: Option<f64>,
    pub(crate) verdict: Verdict,
}

/// Compares all subjects of the usable runs, in subject order.
pub(crate) fn compare(store: &Store) -> Vec<Comparison> {
    let used = BTreeMap::from_iter(store.used().map(|run| (run.run_key(), run)));
    let is_usable = |row: &MetricRow| {
        used.get(&run_key_of(row))
            .is_some_and(|run| !run.hides(row.metric))
    };
    let mut subjects: BTreeMap<ComparisonKey, Vec<&MetricRow>> = BTreeMap::new();
    let is_compared = |metric| JUDGED.contains(metric) || SHOWN.contains(metric);
    for row in store
        .metrics
        .iter()
        .filter(|row| is_compared(&row.metric) && is_usable(row))
    {
        let subject = ComparisonKey {
            plan: row.plan.clone(),
            kafka: row.kafka.clone(),
            group: row.group.clone(),
            metric: row.metric,
            step: row.step.clone(),
        };
        subjects.entry(subject).or_default().push(row);
    }
    subjects
        .into_iter()
        .map(|(subject, rows)| comparison(subject, &rows))
        .collect()
}

fn comparison(subject: ComparisonKey, rows: &[&MetricRow]) -> Comparison {
    let mut by_client: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let mut value_counts: BTreeMap<String, ValueCounts> = BTreeMap::new();
    let mut by_run: BTreeMap<u32, BTreeMap<&str, Vec<f64>>> = BTreeMap::new();
    for row in rows {
        let shown = row.values.0.iter().filter_map(|value| {
            if *value == MetricValue::Never {
                Some(f64::INFINITY)
            } else {
                number(value)
            }
        });
        by_client
            .entry(row.client.clone())
            .or_default()
            .extend(shown);
        for value in &row.values.0 {
            value_counts
                .entry(row.client.clone())
                .or_default()
                .count(*value);
        }
        let numbers = row.values.0.iter().filter_map(number);
        by_run
            .entry(row.repeat)
            .or_default()
            .entry(row.client.as_str())
            .or_default()
            .extend(numbers);
    }
    let mut ours = Vec::new();
    let mut pairs = Vec::new();
    let mut control = Vec::new();
    for clients in by_run.values() {
        let values_of = |client: &str| clients.get(client).map_or(&[][..], Vec::as_slice);
        let java = [values_of(REFERENCE), values_of(CONTROL)].concat();
        ours.extend(differences(values_of(NATIVE), &java));
        control.extend(differences(values_of(CONTROL), values_of(REFERENCE)));
        for (index, value) in java.iter().enumerate() {
            pairs.extend(java[index + 1..].iter().map(|other| (value - other).abs()));
        }
    }
    let clients = by_client
        .into_iter()
        .filter_map(|(client, values)| Some((client, Spread::of(values)?)))
        .collect();
    let p95_difference = p95(ours.iter().map(|difference| difference.abs()).collect());
    let tolerance = p95(pairs).map(|tolerance| tolerance.max(min_tolerance(subject.metric)));
    let ours = Spread::of(ours);
    let control = Spread::of(control);
    let verdict = if JUDGED.contains(&subject.metric) {
        verdict(&value_counts, ours, p95_difference, tolerance)
    } else {
        Verdict::NotJudged
    };
    Comparison {
        subject,
        clients,
        value_counts,
        ours,
        p95_difference,
        control,
        tolerance,
        verdict,
    }
}

/// The minimum tolerance: a periodic request can fit into the same interval once more or once less.
fn min_tolerance(metric: Metric) -> f64 {
    if metric == Metric::MetadataRequests {
        1.0
    } else {
        0.0
    }
}

fn verdict(
    value_counts: &BTreeMap<String, ValueCounts>,
    ours: Option<Spread>,
    p95_difference: Option<f64>,
    tolerance: Option<f64>,
) -> Verdict {
    let counts_of = |client: &str| value_counts.get(client).copied().unwrap_or_default();
    let nevers = judge_nevers(counts_of(NATIVE), counts_of(REFERENCE), counts_of(CONTROL));
    if nevers != Verdict::Within {
        return nevers;
    }
    if [NATIVE, REFERENCE, CONTROL]
        .map(counts_of)
        .iter()
        .all(|value_counts| value_counts.numbers == 0 && value_counts.nevers > 0)
    {
        return Verdict::Within;
    }
    judge_numbers(ours, p95_difference, tolerance)
}

/// Judges the numeric values. A non-finite input gives `Unknown`, never `Within`.
fn judge_numbers(
    ours: Option<Spread>,
    p95_difference: Option<f64>,
    tolerance: Option<f64>,
) -> Verdict {
    let (Some(ours), Some(p95_difference), Some(tolerance)) = (ours, p95_difference, tolerance)
    else {
        return Verdict::Unknown;
    };
    if ![ours.median, p95_difference, tolerance]
        .into_iter()
        .all(f64::is_finite)
    {
        return Verdict::Unknown;
    }
    if ours.median < -tolerance {
        Verdict::Below
    } else if ours.median > tolerance {
        Verdict::Above
    } else if p95_difference > tolerance * P95_FACTOR_MAX {
        Verdict::Scattered
    } else {
        Verdict::Within
    }
}

/// The native and Java shares of `never` may differ by as much as those of the two Java groups do.
fn judge_nevers(ours: ValueCounts, java: ValueCounts, control: ValueCounts) -> Verdict {
    if ours.nevers + java.nevers + control.nevers == 0 {
        return Verdict::Within;
    }
    if ours.known() * (java.known() + control.known()) < PAIRS_MIN {
        return Verdict::Unknown;
    }
    let (Some(our_share), Some(both)) = (ours.share(), java.and(control).share()) else {
        return Verdict::Unknown;
    };
    let (Some(java_share), Some(other)) = (java.share(), control.share()) else {
        return Verdict::Unknown;
    };
    let tolerance = (java_share - other).abs() + SHARE_ROUNDING;
    if our_share < both - tolerance {
        Verdict::Below
    } else if our_share > both + tolerance {
        Verdict::Above
    } else {
        Verdict::Within
    }
}

impl ValueCounts {
    fn count(&mut self, value: MetricValue) {
        match value {
            MetricValue::Number(_) => self.numbers += 1,
            MetricValue::Never => self.nevers += 1,
            MetricValue::Unknown => self.unknown += 1,
        }
    }

    /// The sum of both.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            numbers: self.numbers + other.numbers,
            nevers: self.nevers + other.nevers,
            unknown: self.unknown + other.unknown,
        }
    }

    /// Producers that had a value.
    pub(crate) fn known(self) -> usize {
        self.numbers + self.nevers
    }

    /// The share of `never`; `None` without values.
    fn share(self) -> Option<f64> {
        (self.known() > 0).then(|| self.nevers as f64 / self.known() as f64)
    }
}

/// The 95th percentile by nearest rank, which is the maximum for fewer than 20 values; `None` with
/// too few values.
fn p95(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * 95).div_ceil(100);
    if values.len() < PAIRS_MIN {
        None
    } else {
        values.get(rank - 1).copied()
    }
}

/// Each value minus each of the others.
fn differences(values: &[f64], from: &[f64]) -> Vec<f64> {
    values
        .iter()
        .flat_map(|value| from.iter().map(move |other| value - other))
        .collect()
}

fn number(value: &MetricValue) -> Option<f64> {
    match value {
        MetricValue::Number(number) => Some(*number),
        MetricValue::Never | MetricValue::Unknown => None,
    }
}

/// The brokers' and the client's count of one producer's Metadata requests in one run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RequestCounts {
    pub(crate) plan: String,
    pub(crate) kafka: String,
    /// The repetition, from 1.
    pub(crate) repeat: u32,
    pub(crate) client: String,
    pub(crate) group: String,
    /// The producer's index in its group.
    pub(crate) producer: usize,
    /// The count in the brokers' logs.
    pub(crate) brokers: f64,
    /// The client's own count, if it has one.
    pub(crate) own: Option<f64>,
    /// How many of `own` got no response, if the client reports that.
    pub(crate) cut_off: Option<f64>,
    /// Whether the counts agree; `None` if that cannot be determined.
    pub(crate) agree: Option<bool>,
}

/// Each producer's counts in each usable run. They are compared per producer, because errors could
/// cancel out in a sum.
///
/// The counts agree if they are equal or, in a run that takes nodes down, if brokers <= own <=
/// brokers + cut off.
pub(crate) fn counts(store: &Store) -> Vec<RequestCounts> {
    store.used().flat_map(|run| counts_of(store, run)).collect()
}

fn counts_of(store: &Store, run: &RunRow) -> Vec<RequestCounts> {
    let rows: Vec<&MetricRow> = store
        .metrics
        .iter()
        .filter(|row| run_key_of(row) == run.run_key())
        .collect();
    let mut all = Vec::new();
    for row in rows
        .iter()
        .filter(|row| row.metric == Metric::MetadataRequests)
    {
        let value_for = |metric, producer: usize| {
            let same = rows.iter().find(|other| {
                other.metric == metric && other.client == row.client && other.group == row.group
            })?;
            number(same.values.0.get(producer)?)
        };
        for (producer, brokers) in row.values.0.iter().enumerate() {
            let Some(brokers) = number(brokers) else {
                continue;
            };
            let own_requests = value_for(Metric::MetadataRequestsOwn, producer);
            let cut_off = value_for(Metric::MetadataRequestsCutOff, producer);
            let agree = match (own_requests, cut_off) {
                (Some(own_requests), _) if !run.takes_nodes_down || own_requests < brokers => {
                    Some(own_requests == brokers)
                }
                (Some(own_requests), Some(cut_off)) => Some(own_requests <= brokers + cut_off),
                _ => None,
            };
            let plan = run.plan.clone();
            let kafka = run.kafka.clone();
            let client = row.client.clone();
            let group = row.group.clone();
            all.push(RequestCounts {
                plan,
                kafka,
                repeat: run.repeat,
                client,
                group,
                producer,
                brokers,
                own: own_requests,
                cut_off,
                agree,
            });
        }
    }
    all
}

#[cfg(test)]
mod tests;
